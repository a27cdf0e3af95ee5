//! Expiring objects, which behave as in Swift.

use std::sync::Arc;

use clock::{SystemClock, SystemRng, WallClock};
use identity::token::StaticTokens;
use proxy::swift::{SwiftEdge, SwiftOptions};

use crate::kit::{Call, Edge};

const AFTER: (&str, &str) = ("x-delete-after", "100");

fn put(header: (&str, &str)) -> Call {
    Call::put("/bkt/k").header(header.0, header.1).body("x")
}

/// What is removed once the time is over, wherever it was written.
pub(crate) async fn swept(edge: &Edge) -> usize {
    let cluster = &edge.cluster;
    cluster.clock.set_ms(SystemClock.now_ms() + 1_000_000);
    let tokens = Arc::new(StaticTokens::default());
    let (clock, rng) = (Arc::new(cluster.clock.clone()), Arc::new(SystemRng));
    let iam = Arc::new(iam::Iam::for_tests(cluster.store.clone()));
    let swift = SwiftEdge::new(cluster.store.clone(), tokens, iam, clock, rng, SwiftOptions::default());
    swift.expirer().sweep_delete_at().await.expect("the store answers")
}

#[tokio::test]
async fn an_object_ends_when_its_put_says() {
    let edge = Edge::with_bucket().await;
    put(AFTER).send(&edge).await.ok();
    for method in [Call::get("/bkt/k"), Call::head("/bkt/k")] {
        let told = method.send(&edge).await.ok().header("x-amz-expiration").to_owned();
        let (date, rule) = told.split_once(", rule-id=").expect("a date and a rule");
        assert!(date.starts_with("expiry-date=\"") && date.ends_with(" GMT\""), "{told}");
        assert_eq!(rule, "\"swift-object-expiration\"");
    }
    assert_eq!(swept(&edge).await, 1);
    Call::get("/bkt/k").send(&edge).await.is("404 NoSuchKey");
}

#[tokio::test]
async fn copies_and_completed_uploads_end_too() {
    let edge = Edge::with_bucket().await;
    put(AFTER).send(&edge).await.ok();
    let copy = Call::put("/bkt/copy").header("x-amz-copy-source", "bkt/k");
    copy.send(&edge).await.ok();
    let began = Call::post("/bkt/parts").query("uploads", "").header(AFTER.0, AFTER.1);
    let id = began.send(&edge).await.ok().element("UploadId");
    let part = Call::put("/bkt/parts").query("partNumber", "1").query("uploadId", &id);
    let etag = part.body("x").send(&edge).await.ok().header("etag").to_owned();
    let document = format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    );
    let complete = Call::post("/bkt/parts").query("uploadId", &id).body(document);
    complete.send(&edge).await.ok();
    assert_eq!(swept(&edge).await, 3);
}

#[tokio::test]
async fn no_object_ends_before_it_is_there() {
    let edge = Edge::with_bucket().await;
    for (name, value, text) in [
        ("x-delete-at", "1", "X-Delete-At in past"),
        ("x-delete-at", "soon", "Non-integer X-Delete-At"),
        ("x-delete-after", "-1", "X-Delete-After in past"),
        ("x-delete-after", "soon", "Non-integer X-Delete-After"),
    ] {
        let refused = put((name, value)).send(&edge).await.is("400 InvalidArgument");
        assert_eq!(refused.element("Message"), text);
    }
    Call::get("/bkt/k").send(&edge).await.is("404 NoSuchKey");
}
