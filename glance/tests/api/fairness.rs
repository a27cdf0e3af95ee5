//! One project's slow clients and web servers do not starve other projects.

use std::time::Duration;

use futures::stream::{self, FuturesUnordered, StreamExt};
use serde_json::json;
use store::testing::Shape;
use tokio::time::timeout;

use super::servers::Then;
use super::*;

const CHUNK_BYTES: u32 = 8 << 10;
/// More of anything than one project finds room for.
const MANY: usize = 60;

/// A service whose store has memory for few bodies.
fn small() -> Service {
    let mut shape = Shape::default();
    shape.options.chunk_bytes = CHUNK_BYTES;
    shape.options.small_chunk_bytes = CHUNK_BYTES;
    shape.options.write_pool_bytes = MANY * CHUNK_BYTES as usize;
    shape.options.read_pool_bytes = 1 << 20;
    Service::over(Cluster::new(shape))
}

#[tokio::test(start_paused = true)]
async fn slow_uploads_leave_other_projects_room() {
    let service = small();
    let Callers { owner, stranger, .. } = service.callers.clone();
    let mut slow = FuturesUnordered::new();
    for _ in 0..MANY {
        let made = service.make(&owner, "slow", json!({})).await;
        slow.push(service.send(service.uploading(&made, &[], chunked(stream::pending()))));
    }
    let refused = slow.next().await.expect("there are many");
    assert_eq!(refused.status, StatusCode::SERVICE_UNAVAILABLE, "{:?}", refused.bytes);
    let made = service.make(&stranger, "quick", json!({})).await;
    let body = chunked(stream::iter([Ok(Bytes::from_static(b"hello"))]));
    let taken = service.upload(&made, &[("x-auth-token", &stranger)], body).await;
    assert_eq!(taken.status, StatusCode::NO_CONTENT, "{:?}", taken.bytes);
}

#[tokio::test(start_paused = true)]
async fn slow_downloads_leave_other_projects_and_hosts_room() {
    let service = small();
    let Callers { owner, stranger, .. } = service.callers.clone();
    let made = service.make(ADMIN, "public", json!({ "visibility": "public" })).await;
    let data = vec![7; CHUNK_BYTES as usize];
    let taken = service.upload(&made, &[("x-auth-token", ADMIN)], data.into()).await;
    assert_eq!(taken.status, StatusCode::NO_CONTENT, "{:?}", taken.bytes);
    // The first bytes of a download, if there is memory for them. They hold it until they are dropped.
    let begin = async |path: String, header: &str, value: &str| {
        let request = Request::builder().uri(path).header(header, value);
        let request = request.body(Body::empty()).expect("a request");
        let answer = service.router.clone().oneshot(request).await.expect("infallible");
        assert_eq!(answer.status(), StatusCode::OK);
        let mut body = answer.into_body();
        timeout(Duration::from_secs(1), body.frame()).await.ok().flatten()?.ok()
    };
    let download = |token| begin(format!("/v2/images/{made}/file"), "x-auth-token", token);
    let mut held = Vec::new();
    while let Some(piece) = download(&owner).await {
        held.push(piece);
        assert!(held.len() < MANY, "one project has all memory");
    }
    assert!(download(&stranger).await.is_some(), "another project");
    let now_ms = clock::WallClock::now_ms(&service.clock);
    let ticket = service.identity.image_tickets().make("host-1", &made, now_ms);
    let boot = begin(format!("/hosts/images/{made}"), "x-image-ticket", &ticket).await;
    assert!(boot.is_some(), "a host");
}

#[tokio::test(start_paused = true)]
async fn slow_imports_leave_other_projects_seats() {
    let service = Service::start();
    let Callers { owner, stranger, .. } = service.callers.clone();
    service.servers.name("images.example", &["203.0.113.5"]);
    service.servers.answer("/slow", "200 OK", &[7; 1 << 20], Then::Silence);
    let import = async |token: &str| {
        let made = service.make(token, "disk", json!({})).await;
        let accepted = service.import_from(token, &made, "http://images.example/slow").await;
        accepted.status
    };
    let mut accepted = 0;
    while import(&owner).await == StatusCode::ACCEPTED {
        accepted += 1;
        assert!(accepted < MANY, "there is no bound");
    }
    assert!(
        accepted > 16,
        "one project alone has the use of most seats, not of {accepted}"
    );
    assert_eq!(import(&stranger).await, StatusCode::ACCEPTED);
}

/// All of them were put together at the same time, each with its page in memory and its reads at the shard.
#[tokio::test(start_paused = true)]
async fn mem_1_many_lists_of_one_project_take_turns_and_hold_up_no_other() {
    let service = Service::start();
    let Callers { owner, stranger, .. } = service.callers.clone();
    for _ in 0..20 {
        service.make(&owner, "one of some", json!({})).await;
    }
    let queries = || service.cluster.metadata.queries();
    let list = async |own: bool| {
        let token = if own { &owner } else { &stranger };
        let listed = service.get(token, "/v2/images").await;
        assert_eq!(listed.status, StatusCode::OK, "{:?}", listed.bytes);
        own
    };
    let before = queries();
    list(true).await;
    let (of_one, before) = (queries() - before, queries());
    let mut lists: FuturesUnordered<_> = (0..=MANY).map(|number| list(number < MANY)).collect();
    while lists.next().await.expect("the other project's is among them") {}
    assert!(lists.len() > MANY / 2, "it waited for all but {}", lists.len());
    lists.next().await.expect("there are many");
    let asked = queries() - before;
    assert!(asked < 12 * of_one, "{asked} questions, and one list has {of_one}");
    while lists.next().await.is_some() {}
}
