//! Rate limits: waiting, 498, and `/info`.

use std::sync::Arc;

use bytes::Bytes;
use clock::SystemRng;
use http::Request;
use http_body_util::{BodyExt, Full};
use http_server::{AdmissionOptions, Known};
use identity::token::StaticTokens;
use proxy::swift::{RateLimits, SwiftEdge, SwiftOptions};
use store::testing::Cluster;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::kit::{Edge, delete, get, post, put};

#[tokio::test]
async fn who_writes_too_often_waits_and_then_is_refused() {
    let limits = RateLimits {
        account: 1,
        containers: vec![(1, 1)],
        listings: vec![(0, 1)],
        max_sleep_s: 0,
    };
    let options = SwiftOptions {
        rate_limits: limits,
        ..SwiftOptions::default()
    };
    let edge = Edge::start_with(options).await;
    let info = get("").target("/info").anonymous().send(&edge).await.is(200).json();
    assert_eq!(info["ratelimit"]["account_ratelimit"], 1);
    assert_eq!(info["ratelimit"]["container_ratelimits"], serde_json::json!([[1, 1]]));

    put("/c").send(&edge).await.is(201);
    put("/d").send(&edge).await.is(498);
    // Strangers take nothing of the account's rate.
    edge.pass_seconds(60);
    put("/d").by("other").send(&edge).await.is(403);
    put("/d").send(&edge).await.is(201);

    put("/c/a").body("x").send(&edge).await.is(201);
    put("/c/b").body("x").send(&edge).await.is(201);
    let refused = put("/c/e").body("x").send(&edge).await.is(498);
    assert_eq!(refused.text(), "Slow down");
    delete("/c/b").send(&edge).await.is(498);
    get("/c/a").send(&edge).await.is(200);
    put("/d/a").body("x").send(&edge).await.is(201);

    get("/c").send(&edge).await.is(200);
    get("/c").send(&edge).await.is(498);
    edge.pass_seconds(60);
    assert_eq!(get("/c").send(&edge).await.is(200).lines(), ["a", "b"]);
}

#[tokio::test]
async fn without_limits_nothing_is_told_and_nobody_waits() {
    let edge = Edge::with_container().await;
    let info = get("").target("/info").anonymous().send(&edge).await.is(200).json();
    assert!(info.get("ratelimit").is_none());
    for _ in 0..20 {
        put("/c/o").body("x").send(&edge).await.is(201);
    }
}

/// Connections of strangers have fewer places.
#[tokio::test]
async fn an_answer_tells_the_server_whether_it_is_for_a_stranger() {
    let edge = Edge::with_container().await;
    let public = ("x-container-read", ".r:*,.rlistings");
    post("/c").header(public.0, public.1).send(&edge).await.is(204);
    for (path, header, status, known) in [
        ("/v1/AUTH_p/c", ("x-auth-token", "owner"), 204, true),
        ("/v1/AUTH_p/absent", ("x-auth-token", "owner"), 404, true),
        ("/auth/v1.0", ("x-auth-user", "p:tester"), 200, true),
        ("/auth/v1.0", ("x-auth-user", "p:nobody"), 401, false),
        ("/v1/AUTH_p/c", ("x-auth-token", "forged"), 401, false),
        ("/v1/AUTH_p/c", ("accept", "*/*"), 204, false),
        ("/v1/AUTH_p", ("accept", "*/*"), 401, false),
        ("/info", ("accept", "*/*"), 200, false),
    ] {
        let request = Request::get(path).header(header.0, header.1);
        let request = request.header("x-auth-key", "testing").body(Full::<Bytes>::default());
        let answer = edge.edge.clone().serve(request.expect("a request")).await;
        let found = (answer.status().as_u16(), answer.extensions().get::<Known>().is_some());
        assert_eq!(found, (status, known), "{path} {header:?}");
    }
}

/// `swift -A` shows the status and the first 60 characters.
#[tokio::test]
async fn who_asks_for_an_old_token_where_there_are_none_is_told_what_is_off() {
    let cluster = Cluster::default();
    let (tokens, clock) = (Arc::new(StaticTokens::default()), Arc::new(cluster.clock.clone()));
    let options = SwiftOptions::default();
    let iam = Arc::new(iam::Iam::for_tests(cluster.store.clone()));
    let edge = SwiftEdge::new(cluster.store.clone(), tokens, iam, clock, Arc::new(SystemRng), options);
    let request = Request::get("/auth/v1.0").body(Full::<Bytes>::default());
    let answer = edge.serve(request.expect("a request")).await;
    assert_eq!(answer.status(), 412);
    let text = answer.into_body().collect().await.expect("a text").to_bytes();
    assert!(text[..60].starts_with(b"v1_access_keys is off"), "{text:?}");
}

/// A form is read before anybody knows whether it is signed.
#[tokio::test]
async fn mem_1_unsigned_forms_leave_room_however_many_accounts_they_name() {
    let admission = AdmissionOptions {
        requests_max: 10,
        bytes_max: 64 << 20,
    };
    let options = SwiftOptions {
        admission,
        ..SwiftOptions::default()
    };
    let edge = Edge::start_with(options).await;
    let mut forms = Vec::new();
    for number in 0..10 {
        let mut form = TcpStream::connect(edge.address).await.expect("the edge listens");
        let head = format!(
            "POST /v1/AUTH_{number}/c HTTP/1.1\r\nhost: h\r\ncontent-type: multipart/form-data; boundary=XX\r\n\
             content-length: 99\r\nexpect: 100-continue\r\n\r\n"
        );
        form.write_all(head.as_bytes()).await.expect("sent");
        // From here on it is read, or was refused.
        let mut status = [0; 12];
        form.read_exact(&mut status).await.expect("an answer");
        forms.push((form, status));
    }
    assert_eq!(&forms[0].1, b"HTTP/1.1 100");
    put("/c").send(&edge).await.is(201);
}

#[tokio::test]
async fn mem_1_anonymous_readers_leave_the_owner_its_share() {
    let mut options = SwiftOptions::default();
    options.admission.requests_max = 10;
    let edge = Edge::start_with(options).await;
    put("/c").header("x-container-read", ".r:*").send(&edge).await.is(201);
    put("/c/o").body("data").send(&edge).await.is(201);
    let mut unread = Vec::new();
    for _ in 0..11 {
        let request = Request::get("/v1/AUTH_p/c/o").body(Full::<Bytes>::default());
        unread.push(edge.edge.clone().serve(request.expect("a request")).await);
    }
    assert_eq!((unread[0].status().as_u16(), unread[10].status().as_u16()), (200, 503));
    put("/c/o").send(&edge).await.is(201);
}

/// Whoever says that another cluster sent them is admitted before a container's key is looked up.
#[tokio::test]
async fn mem_1_who_claims_to_be_container_sync_is_admitted_first() {
    let call = || {
        let call = put("/c/o")
            .anonymous()
            .header("x-container-sync-auth", "REALM nonce 00");
        call.header("x-timestamp", "1400000000.00000")
    };
    let edge = Edge::with_container().await;
    let before = edge.cluster.metadata.queries();
    call().send(&edge).await.is(401);
    assert_eq!(edge.cluster.metadata.queries(), before, "there is no such realm");

    let admission = AdmissionOptions {
        requests_max: 0,
        bytes_max: 64 << 20,
    };
    let options = SwiftOptions {
        admission,
        ..SwiftOptions::default()
    };
    call().send(&Edge::start_with(options).await).await.is(503);
}
