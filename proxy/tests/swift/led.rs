//! SEC-1: each object that a request refers to is authorized like a separate request: copies, manifests, links, bulk requests.

use crate::kit::{Call, Edge, call, delete, get, head, post, put, tar};

/// `/d/secret` beside `/c`, and the token `uploader`, whose credential may write and read below `/c` and POST to the
/// account.
async fn beside_a_secret() -> Edge {
    let edge = Edge::with_container().await;
    put("/d").send(&edge).await.is(201);
    put("/d/secret").body("hunter2").send(&edge).await.is(201);
    put("/c/o").body("bytes").send(&edge).await.is(201);
    edge
}

fn uploads(path: &str) -> Call {
    put(path).by("uploader")
}

#[tokio::test]
async fn sec_1_who_may_read_the_newest_version_copies_no_other() {
    let edge = Edge::with_container().await;
    let versioned = post("/c").header("x-versions-enabled", "true");
    versioned.header("x-container-read", "q:bob").send(&edge).await.is(204);
    let first = put("/c/o").body("key=abc").send(&edge).await.is(201);
    let first = first.header("x-object-version-id").to_owned();
    put("/c/o").body("clean").send(&edge).await.is(201);
    put("").target("/v1/AUTH_q/d").by("other").send(&edge).await.is(201);
    let into = |from: &str| {
        let copy = put("").target("/v1/AUTH_q/d/got").by("other");
        copy.header("x-copy-from-account", "AUTH_p").header("x-copy-from", from)
    };
    let old = format!("c/o?version-id={first}");
    into(&old).send(&edge).await.is(403);
    let copy = call("COPY", &format!("/{old}")).by("other");
    let copy = copy
        .header("destination", "d/got")
        .header("destination-account", "AUTH_q");
    copy.send(&edge).await.is(403);
    get("").target("/v1/AUTH_q/d/got").by("other").send(&edge).await.is(404);
    into("c/o").send(&edge).await.is(201);
    let got = get("").target("/v1/AUTH_q/d/got").by("other").send(&edge).await;
    assert_eq!(got.is(200).text(), "clean");
    // The owner copies what is the owner's.
    put("/c/back").header("x-copy-from", &old).send(&edge).await.is(201);
    assert_eq!(get("/c/back").send(&edge).await.text(), "key=abc");
}

#[tokio::test]
async fn sec_1_access_rules_hold_for_what_is_copied_and_put_together() {
    let edge = beside_a_secret().await;
    uploads("/d/n").body("x").send(&edge).await.is(403);
    uploads("/c/n")
        .header("x-copy-from", "d/secret")
        .send(&edge)
        .await
        .is(403);
    uploads("/c/n").header("x-copy-from", "c/o").send(&edge).await.is(201);
    let manifest = |segment: &str| {
        let manifest = uploads("/c/m?multipart-manifest=put");
        manifest.body(format!("[{{\"path\":\"{segment}\"}}]"))
    };
    let refused = manifest("/d/secret").send(&edge).await.is(400);
    assert!(refused.text().contains("403 Forbidden"), "{}", refused.text());
    manifest("/c/o").send(&edge).await.is(201);
    for (name, value) in [("x-object-manifest", "d/sec"), ("x-symlink-target", "d/secret")] {
        put("/c/led").header(name, value).send(&edge).await.is(201);
        assert_eq!(get("/c/led").send(&edge).await.is(200).text(), "hunter2", "{name}");
        get("/c/led").by("uploader").send(&edge).await.is(403);
    }
    put("/c/m?multipart-manifest=put")
        .body(r#"[{"path":"/d/secret"}]"#)
        .send(&edge)
        .await
        .is(201);
    get("/c/m").by("uploader").send(&edge).await.is(409);
}

/// A rule for containers opened objects by an encoded slash, and one for what lies in a container the container itself.
#[tokio::test]
async fn sec_1_access_rules_are_held_against_what_a_path_names() {
    let edge = beside_a_secret().await;
    for (path, status) in [
        ("/d", 200),
        ("/d/", 200),
        ("/d/secret", 403),
        ("/d%2Fsecret", 403),
        ("/d%2fsecret", 403),
        ("%2Fd/secret", 403),
    ] {
        get(path).by("lister").send(&edge).await.is(status);
    }
    for container in ["/c", "/c/", "/c%2F"] {
        let opened = put(container)
            .by("uploader")
            .header("x-container-read", ".r:*,.rlistings");
        opened.send(&edge).await.is(403);
    }
    uploads("/c/n").body("x").send(&edge).await.is(201);
}

#[tokio::test]
async fn sec_1_access_rules_hold_for_each_of_many_things() {
    let edge = beside_a_secret().await;
    let bulk = post("?bulk-delete").by("uploader").header("accept", "application/json");
    let told = bulk.body("d/secret\nc/o\nd\n").send(&edge).await.is(200).json();
    assert_eq!(told["Number Deleted"], 0, "{told}");
    assert_eq!(told["Errors"].as_array().map(Vec::len), Some(3), "{told}");
    head("/d/secret").send(&edge).await.is(200);
    let archive = uploads("/c/up?extract-archive=tar").header("accept", "application/json");
    let told = archive.body(tar("file", "x")).send(&edge).await.is(200).json();
    assert_eq!(told["Number Files Created"], 1, "{told}");
    // A manifest that may be deleted takes with it only what may be deleted alone.
    put("/c/m?multipart-manifest=put")
        .body(r#"[{"path":"/d/secret"}]"#)
        .send(&edge)
        .await
        .is(201);
    let whole = delete("/c/m?multipart-manifest=delete").by("cleaner");
    let told = whole
        .header("accept", "application/json")
        .send(&edge)
        .await
        .is(200)
        .json();
    assert_eq!(told["Errors"][0][1], "403 Forbidden", "{told}");
    head("/d/secret").send(&edge).await.is(200);
}
