//! One project's share of the service's capacity, and what is logged about each request.

use std::io::Read;
use std::sync::Arc;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::StreamExt;
use http::{Method, Request, StatusCode};
use http_server::{ConnectionInfo, ServerOptions};
use tower::ServiceExt;

use super::{Shelf, World, world};
use crate::Service;

impl World {
    /// The answer to a request, its body unread.
    async fn head(&self, token: &str, path: &str) -> Response {
        let request = Request::get(path).header("x-auth-token", token);
        let request = request.body(Body::empty()).expect("a request");
        self.router.clone().oneshot(request).await.expect("infallible")
    }

    async fn status(&self, token: &str, path: &str) -> StatusCode {
        self.head(token, path).await.status()
    }
}

/// A list as long as its name.
fn list_of(bytes: usize) -> String {
    format!("/things/{}", "x".repeat(bytes - r#"{"id":""}"#.len()))
}

#[tokio::test]
async fn mem_1_slow_readers_of_one_project_leave_room_for_others() {
    for path in ["/things/1/file", "/things/1"] {
        let (world, mut slow) = (world(true), Vec::new());
        for _ in 0..4 {
            slow.push(world.head("owner", path).await);
        }
        let told: Vec<u16> = slow.iter().map(|answer| answer.status().as_u16()).collect();
        assert_eq!(told, [200, 200, 503, 503], "{path}");
        assert_eq!(world.status("stranger", "/").await, StatusCode::OK, "{path}");
        assert_eq!(world.status("nobody", "/").await, StatusCode::OK, "{path}");
        drop(slow);
        assert_eq!(world.status("owner", path).await, StatusCode::OK, "{path}");
    }
}

/// Hosts hold their polls on the same port.
#[test]
fn mem_1_requests_leave_a_quarter_of_a_port_to_others() {
    struct Plain;
    impl Service for Plain {
        const NAME: &'static str = "plain";
        fn routes() -> &'static [crate::Route<Self>] {
            &[]
        }
        fn refuse(&self, refusal: &crate::Refusal, _: &crate::Asked) -> Response {
            crate::document(refusal.status(), &serde_json::Value::Null)
        }
    }
    let connections = ServerOptions::default().connections_max as u64;
    assert!(Plain::REQUESTS_MAX / 2 * 3 <= connections / 4 * 3);
}

#[tokio::test]
async fn mem_1_strangers_take_nothing_of_who_is_known() {
    let world = world(true);
    let mut unread = Vec::new();
    for token in ["nobody", "nobody", "owner", "owner"] {
        unread.push(world.head(token, "/").await);
    }
    let told: Vec<u16> = unread.iter().map(|answer| answer.status().as_u16()).collect();
    assert_eq!(told, [200, 503, 200, 200]);
}

/// Slow ones kept hosts, which come with tickets, from their images.
#[tokio::test(start_paused = true)]
async fn a_strangers_body_is_not_waited_for_where_nothing_changes() {
    let world = world(true);
    let silent = Body::from_stream(futures::stream::pending::<Result<Bytes, std::io::Error>>());
    let mut request = World::request("GET", "/", silent);
    request.headers_mut().remove("x-auth-token");
    assert_eq!(world.send(request).await.0, StatusCode::OK);
}

#[tokio::test]
async fn mem_1_a_document_counts_for_what_it_becomes_until_its_handler_ends() {
    let world = world(true);
    world
        .abandon(World::request("POST", "/things/1", r#"{"slow":true}"#))
        .await;
    let nested = || World::request("POST", "/things/1", r#"{"a":{}}"#);
    assert_eq!(world.send(nested()).await.0, StatusCode::SERVICE_UNAVAILABLE);
    world.shelf.go.add_permits(1);
    world.ended().await;
    assert_eq!(world.send(nested()).await.0, StatusCode::ACCEPTED);
}

#[tokio::test]
async fn mem_1_a_list_counts_until_its_last_byte_is_gone() {
    let world = world(true);
    let (list, second) = (list_of(1500), list_of(400));
    let unread = world.head("owner", &list).await;
    assert_eq!(unread.status(), StatusCode::OK);
    assert_eq!(world.status("owner", &second).await, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(world.status("stranger", "/").await, StatusCode::OK);
    // The server takes the bytes, and lets go of the body before the client has them.
    let mut body = unread.into_body().into_data_stream();
    let piece: Bytes = body.next().await.expect("the list").expect("whole");
    drop(body);
    assert_eq!(piece.len(), 1500);
    assert_eq!(world.status("owner", &second).await, StatusCode::SERVICE_UNAVAILABLE);
    drop(piece);
    assert_eq!(world.status("owner", &second).await, StatusCode::OK);
}

/// Whoever repeats it would do it twice.
#[tokio::test]
async fn a_change_that_was_made_is_told_however_little_memory_is_left() {
    let world = world(true);
    let document = format!(r#"{{"a":"{}"}}"#, "x".repeat(900));
    assert!(2 * document.len() as u64 + 640 > Shelf::DOCUMENTS_BYTES_MAX);
    let answer = world.send(World::request("POST", "/things/1", document.clone())).await;
    assert_eq!((answer.0, answer.2), (StatusCode::ACCEPTED, document));
}

/// Whoever guessed passwords could not be found.
#[tokio::test]
async fn each_request_leaves_one_line_with_the_address_it_came_from_and_why_it_has_to_wait() {
    let (mut log, lines) = std::io::pipe().expect("a pipe");
    let lines = tracing_subscriber::fmt().with_ansi(false).with_writer(Arc::new(lines));
    let logging = tracing::subscriber::set_default(lines.finish());
    let world = world(true);
    let info = ConnectionInfo {
        peer: ([192, 0, 2, 7], 1234).into(),
        tls: false,
    };
    let requests = [
        ("GET", "/things/1", 200),
        ("GET", "/things/1/file", 200),
        ("HEAD", "/things/1", 200),
        ("POST", "/nowhere", 404),
        ("PUT", "/things", 405),
        ("GET", "/things/away", 503),
    ];
    for (method, path, _) in requests {
        let mut request = World::request(method, path, "");
        request.extensions_mut().insert(info);
        world.send(request).await;
    }
    drop(logging);
    let mut told = String::new();
    log.read_to_string(&mut told).expect("text");
    let told: Vec<&str> = told.lines().collect();
    assert_eq!(told.len(), requests.len(), "{told:?}");
    for (line, (method, path, status)) in told.iter().zip(requests) {
        let method = Method::from_bytes(method.as_bytes()).expect("a method");
        for part in [
            "shelf".to_owned(),
            "peer=192.0.2.7:1234".to_owned(),
            format!("method=\"{method}\""),
            format!("path=\"{path}\""),
            format!("status={status}"),
            "whole=true".to_owned(),
        ] {
            assert!(line.contains(" access: ") && line.contains(&part), "{part}: {line}");
        }
        assert_eq!(line.contains("shard 3 has no leader"), status == 503, "{line}");
    }
}
