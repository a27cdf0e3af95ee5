//! Quotas that are set through Swift apply to every kind of S3 write.

use crate::kit::{Call, Edge};

const EXCEEDED: &str = "403 QuotaExceeded";

fn copy(to: &str, from: &str) -> Call {
    Call::put(to).header("x-amz-copy-source", from)
}

async fn create(edge: &Edge) -> String {
    let created = Call::post("/bkt/k").query("uploads", "").send(edge).await;
    created.ok().element("UploadId")
}

fn part(id: &str, number: usize) -> Call {
    Call::put("/bkt/k")
        .query("partNumber", &number.to_string())
        .query("uploadId", id)
}

fn complete(id: &str, etag: &str) -> Call {
    let part = format!("<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>");
    let parts = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
    Call::post("/bkt/k").query("uploadId", id).body(parts)
}

/// Everything that brings bytes, in a place that has room for one more and not for ten.
async fn every_way_in_is_held_to_it(edge: &Edge) {
    Call::put("/bkt/b").body([b'x'; 10]).send(edge).await.is(EXCEEDED);
    copy("/bkt/b", "/bkt/a").send(edge).await.is(EXCEEDED);
    copy("/bkt/b", "/other-bucket/a").send(edge).await.is(EXCEEDED);
    let id = create(edge).await;
    part(&id, 1).body([b'x'; 10]).send(edge).await.is(EXCEEDED);
    let copied = part(&id, 1).header("x-amz-copy-source", "/bkt/a").send(edge).await;
    copied.is(EXCEEDED);
    let last = part(&id, 1).body("x").send(edge).await.ok();
    Call::put("/bkt/b").body("x").send(edge).await.ok();
    complete(&id, last.header("etag")).send(edge).await.is(EXCEEDED);
    let created = Call::post("/bkt/other").query("uploads", "").send(edge).await;
    created.is(EXCEEDED);
    Call::delete("/bkt/b").send(edge).await.ok();
    complete(&id, last.header("etag")).send(edge).await.ok();
}

async fn with_objects() -> Edge {
    let edge = Edge::with_bucket().await;
    Call::put("/bkt/a").body([b'x'; 10]).send(&edge).await.ok();
    Call::put("/other-bucket").send(&edge).await.ok();
    Call::put("/other-bucket/a").body([b'x'; 10]).send(&edge).await.ok();
    edge
}

#[tokio::test]
async fn a_buckets_quota_holds_for_every_way_in() {
    let edge = with_objects().await;
    edge.limit(Some(11), None).await;
    every_way_in_is_held_to_it(&edge).await;
}

#[tokio::test]
async fn a_projects_quota_holds_for_every_way_in() {
    let edge = with_objects().await;
    edge.limit_project(r#"{"x-account-quota-bytes": "21"}"#).await;
    every_way_in_is_held_to_it(&edge).await;
    edge.limit_project(r#"{"x-account-quota-count": "3"}"#).await;
    Call::put("/bkt/new").body("").send(&edge).await.is(EXCEEDED);
    Call::put("/bkt/a").body("").send(&edge).await.ok();
}

/// Members filled the cluster past their quota with parts that never became an object. Here is room for twenty bytes.
async fn unfinished_parts_take_the_room(edge: &Edge) {
    let ten = |id: &str, number| part(id, number).body([b'x'; 10]);
    let (first, second) = (create(edge).await, create(edge).await);
    let last = ten(&first, 1).send(edge).await.ok();
    part(&second, 1).body([b'x'; 11]).send(edge).await.is(EXCEEDED);
    ten(&second, 1).send(edge).await.ok();
    part(&first, 2).body("x").send(edge).await.is(EXCEEDED);
    let copied = part(&second, 2).header("x-amz-copy-source", "/bkt/a").send(edge).await;
    copied.is(EXCEEDED);
    let created = Call::post("/bkt/other").query("uploads", "").send(edge).await;
    created.is(EXCEEDED);
    complete(&first, last.header("etag")).send(edge).await.ok();
    part(&second, 2).body("x").send(edge).await.is(EXCEEDED);
    let aborted = Call::delete("/bkt/k").query("uploadId", &second).send(edge).await;
    aborted.ok();
    ten(&create(edge).await, 1).send(edge).await.ok();
}

#[tokio::test]
async fn unfinished_parts_take_room_in_a_bucket() {
    let edge = with_objects().await;
    edge.limit(Some(30), None).await;
    unfinished_parts_take_the_room(&edge).await;
}

#[tokio::test]
async fn unfinished_parts_take_room_in_a_project() {
    let edge = with_objects().await;
    edge.limit_project(r#"{"x-account-quota-bytes": "40"}"#).await;
    unfinished_parts_take_the_room(&edge).await;
}

#[tokio::test]
async fn a_long_body_is_refused_before_it_is_taken_and_a_short_one_costs_no_question() {
    let edge = Edge::with_bucket().await;
    edge.limit(Some(100 << 10), None).await;
    let asked = edge.cluster.metadata.queries();
    Call::put("/bkt/short").body("x").send(&edge).await.ok();
    assert_eq!(edge.cluster.metadata.queries(), asked);
    let long = Call::put("/bkt/long").body(vec![b'x'; 200 << 10]);
    long.send(&edge).await.is(EXCEEDED);
    assert_eq!(edge.copies().await, 0);
}
