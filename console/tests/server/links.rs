//! Share links, and the console's audit log entries.

use std::sync::Arc;

use identity::links::{LINKS_MAX, Link};
use serde_json::{Value, json};

use crate::site::{Browser, HOUR_MS, Site, object, string};

fn request(valid_s: u64) -> Value {
    json!({ "bucket": "photos", "key": "a", "valid_s": valid_s })
}

/// Stores and shares an object. Returns the paths that open and revoke the link.
async fn share(browser: &Browser) -> (String, String) {
    browser.with("x-amz-meta-note", "private").put("a", "data").await;
    let link = browser.send("POST", "links", request(3600)).await.is(201).json();
    (string(&link["path"]), format!("links/{}", string(&link["id"])))
}

#[tokio::test(start_paused = true)]
async fn a_link_outlives_its_session_until_it_is_revoked() {
    let site = Site::start().await;
    let (id, owner) = site.user("deploy", "member").await;
    let (path, revoke) = share(&owner).await;
    assert_eq!(owner.get("links").await.json()["links"][0]["path"], path);
    assert!(!site.client().await.get("/v3/credentials").await.is(200).contains(&id));
    owner.send("DELETE", "/api/session", "").await.is(204);

    let guest = site.elsewhere(&site.guest).with("sec-fetch-site", "cross-site");
    let reply = guest.get(&format!("{path}?key=b&tagging&inline=1")).await.is(200);
    assert!(reply.body == "data" && !reply.contains("private"));
    assert_eq!(guest.with("range", "bytes=2-").get(&path).await.is(206).body, "ta");
    assert_eq!(guest.with("range", "bytes=9-").get(&path).await.is(416).body, "");
    guest.send("DELETE", &path, "").await.is(404);
    for at in "/share/".len()..path.len() {
        let other = if &path[at..=at] == "A" { "B" } else { "A" };
        guest
            .get(&format!("{}{other}{}", &path[..at], &path[at + 1..]))
            .await
            .is(404);
    }

    let (_, reader) = site.user("auditor", "reader").await;
    let listed = reader.get("links").await;
    assert!(listed.contains("deploy") && !listed.contains("/share/"));
    reader.send("POST", "links", request(60)).await.is(403);
    reader.send("DELETE", &revoke, "").await.is(403);
    site.admin.send("DELETE", &revoke, "").await.is(204);
    assert!(guest.get(&path).await.is(404).contains("Ask the sender"));
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_link_ends_with_its_creators_rights_and_with_its_bucket() {
    let site = Site::start().await;
    let (id, owner) = site.user("deploy", "member").await;
    let (path, _) = share(&owner).await;
    for (enabled, status) in [(false, 404), (true, 200)] {
        site.update_user(&id, json!({ "enabled": enabled })).await;
        site.guest.get(&path).await.is(status);
    }
    site.role("PUT", &id, "reader", "projects/default").await;
    for (method, status) in [("DELETE", 404), ("PUT", 200)] {
        site.role(method, &id, "member", "projects/default").await;
        site.guest.get(&path).await.is(status);
    }
    site.admin.send("DELETE", &object("s3", "a"), "").await.is(204);
    site.admin.send("POST", "links", request(60)).await.is(404);
    site.admin.send("DELETE", "s3?bucket=photos", "").await.is(204);
    site.admin.send("PUT", "s3?bucket=photos", "").await.is(200);
    site.admin.put("a", "not shared").await;
    site.guest.get(&path).await.is(404);
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_bucket_that_restricts_public_access_closes_its_links() {
    let site = Site::start().await;
    let (path, _) = share(&site.admin).await;
    for (restricts, opened, shared) in [(true, 404, 403), (false, 200, 201)] {
        let block = format!(
            "<PublicAccessBlockConfiguration><RestrictPublicBuckets>{restricts}</RestrictPublicBuckets></PublicAccessBlockConfiguration>"
        );
        let setting = "s3?bucket=photos&publicAccessBlock";
        site.admin.send("PUT", setting, block).await.is(200);
        site.guest.get(&path).await.is(opened);
        site.admin.send("POST", "links", request(60)).await.is(shared);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_link_works_before_the_copy_has_it_and_an_outage_is_not_its_end() {
    let site = Site::start().await;
    site.cluster.metadata.freeze_copy();
    let (path, _) = share(&site.admin).await;
    site.guest.get(&path).await.is(200);
    site.cluster.metadata.set_outage(store::testing::Outage::Unreachable);
    assert!(site.guest.get(&path).await.is(503).contains("Try again"));
    let logout = site.admin.send("DELETE", "/api/session", "").await;
    assert_eq!(logout.fails(503, "unavailable").header("set-cookie"), "");
}

#[tokio::test(start_paused = true)]
async fn mem_1_links_are_limited_expire_and_are_swept() {
    let site = Site::start().await;
    let (path, _) = share(&site.admin).await;
    for valid_s in [0, u64::MAX] {
        site.admin.send("POST", "links", request(valid_s)).await.is(400);
    }
    let records = site.identity.records();
    let stored = async || records.list::<Link<Value>>("share-links", "").await.expect("listed");
    let (key, link) = stored().await.remove(0);
    for number in 1..LINKS_MAX {
        records
            .put("share-links", &format!("{key}{number}"), &link)
            .await
            .expect("stored");
    }
    site.admin
        .send("POST", "links", request(60))
        .await
        .fails(409, "too_many_links");
    site.cluster.clock.advance_ms(HOUR_MS);
    site.guest.get(&path).await.is(404);
    assert_eq!(site.admin.get("links").await.json(), json!({ "links": [] }));
    let (path, _) = share(&site.admin).await;
    site.identity.sweep_links().await.expect("swept");
    assert_eq!(stored().await.len(), 1);
    site.guest.get(&path).await.is(200);
}

#[tokio::test(start_paused = true)]
async fn the_audit_log_has_user_and_address_but_no_secret() {
    let mut site = Site::start().await;
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("audit.log");
    let options = audit::AuditOptions {
        level: audit::Level::All,
        ..Default::default()
    };
    let writer = audit::Writer::start(file.clone(), options, Arc::new(site.cluster.clock.clone())).expect("a log");
    site.guest.extensions.insert(writer.log());
    let browser = site.guest.log_in("admin").await;
    let (path, revoke) = share(&browser).await;
    browser.send("DELETE", &revoke, "").await.is(204);
    browser.send("DELETE", "/api/session", "").await.is(204);
    drop(writer);

    let log = std::fs::read_to_string(file).expect("the log");
    assert!(!log.contains(&path["/share/".len()..]));
    let summary = |line| {
        let line: Value = serde_json::from_str(line).expect("JSON");
        assert!(line["user_name"] == "admin" && line["client"] == "192.0.2.7", "{line}");
        format!("{} {}", string(&line["action"]), string(&line["resource"]))
    };
    let expected = [
        "POST /v3/auth/tokens /v3/auth/tokens",
        "PutObject photos/a",
        "CreateShareLink photos/a",
        "RevokeShareLink photos/a",
        "Logout /api/session",
    ];
    assert_eq!(log.lines().map(summary).collect::<Vec<_>>(), expected);
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_link_cannot_be_redirected_to_another_object() {
    let site = Site::start().await;
    site.admin.put("private", "not shared").await;
    let client = site.client().await;
    for (writer, query, body) in [
        (client.with("x-symlink-target", "photos/private"), "", ""),
        (client.with("x-object-manifest", "photos/p"), "", ""),
        (client, "?multipart-manifest=put", r#"[{"path": "photos/private"}]"#),
    ] {
        let (path, _) = share(&site.admin).await;
        writer
            .send("PUT", &format!("/v1/AUTH_default/photos/a{query}"), body)
            .await
            .is(201);
        assert_eq!(site.admin.get(&object("download", "a")).await.body, "not shared");
        site.guest.get(&path).await.is(404);
        assert!(
            site.admin
                .send("POST", "links", request(60))
                .await
                .is(400)
                .contains("share the copy")
        );
        site.admin.with("x-amz-copy-source", "photos/a").put("copy", "").await;
        let copy = json!({ "bucket": "photos", "key": "copy", "valid_s": 60 });
        site.admin.send("POST", "links", copy).await.is(201);
    }
}
