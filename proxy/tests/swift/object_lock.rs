//! Swift's requests to a bucket with object lock (LOCK-1).

use store::object_lock::{BucketLock, Mode, Period};

use crate::kit::{Edge, delete, get, post, put};

/// An edge whose container `c` has object lock.
async fn locked(default: Option<(Mode, Period)>) -> Edge {
    let edge = Edge::with_container().await;
    let (store, cx) = (&edge.cluster.store, edge.cluster.request());
    // The kit has moved the clock to today, which is a jump for the shards.
    store
        .accept_clock(&edge.cluster.request())
        .await
        .expect("the shards are available");
    let bucket = store.bucket(&cx, "c").await.expect("the container exists");
    store.enable_lock(&cx, &bucket).await.expect("the cluster is new");
    let set = store.set_bucket_lock(&cx, &bucket, BucketLock { default }).await;
    set.expect("the bucket has object lock");
    edge
}

#[tokio::test]
async fn lock_1_a_version_stays_as_it_is_until_its_default_retention_ends() {
    let edge = locked(Some((Mode::Governance, Period::Days(1)))).await;
    let written = put("/c/o").body("backup").send(&edge).await.is(201);
    let version = format!("/c/o?version-id={}", written.header("x-object-version-id"));
    edge.pass_seconds(86_399);
    for (call, status) in [
        (delete(&version), 403),
        (post("/c/o").header("x-object-manifest", "c/other"), 403),
        (post("/c/o").header("x-delete-after", "60"), 403),
        (post("/c/o").header("content-encoding", "gzip"), 403),
        (post("/c").header("x-versions-enabled", "false"), 409),
        (put("/c").header("x-versions-enabled", "false"), 409),
        (put("/c/o").body("newer"), 201),
        (delete("/c/o"), 204),
        (delete(&version), 403),
        (delete("/c"), 409),
    ] {
        call.send(&edge).await.is(status);
        assert_eq!(get(&version).send(&edge).await.is(200).text(), "backup");
    }
    edge.pass_seconds(1);
    delete(&version).send(&edge).await.is(204);
}

#[tokio::test]
async fn lock_1_content_that_could_change_or_disappear_is_refused() {
    let edge = locked(None).await;
    let link = |path| put(path).header("x-symlink-target", "d/segment");
    for call in [
        put("/d"),
        put("/d/segment").body("elsewhere"),
        link("/d/link"),
        put("/c/o").body("here"),
    ] {
        call.send(&edge).await.is(201);
    }
    for call in [
        link("/c/o"),
        put("/c/o?symlink=get").header("x-copy-from", "d/link"),
        put("/c/o?multipart-manifest=put").body(r#"[{"path": "/d/segment"}]"#),
        put("/c/o").header("x-object-manifest", "d/seg"),
        post("/c/o").header("x-object-manifest", "d/seg"),
        put("/c/o").header("x-delete-after", "60"),
    ] {
        call.send(&edge).await.is(403);
        assert_eq!(get("/c/o").send(&edge).await.is(200).text(), "here");
    }
}

#[tokio::test]
async fn lock_1_a_refused_deletion_does_not_hide_the_object() {
    let edge = locked(Some((Mode::Compliance, Period::Days(1)))).await;
    put("/c/o").body("older").send(&edge).await.is(201);
    let written = put("/c/o").body("newer").send(&edge).await.is(201);
    let version = format!("/c/o?version-id={}", written.header("x-object-version-id"));
    delete(&version).send(&edge).await.is(403);
    assert_eq!(get("/c/o").send(&edge).await.is(200).text(), "newer");
}
