//! Login, renewal, and the ways in which a session ends.

use clock::WallClock;
use identity::IdentityOptions;
use identity::token::TokenSource;
use serde_json::{Value, json};

use crate::site::{HOUR_MS, PASSWORD, Site, string};

#[tokio::test(start_paused = true)]
async fn the_session_document_follows_the_users_roles() {
    let site = Site::start().await;
    assert_eq!(site.guest.get("/api/session").await.is(200).body, "null");
    let session = site.admin.get("/api/session").await.json();
    assert_eq!(
        session["services"],
        json!(["s3", "swift", "identity", "admin", "image", "volume"])
    );
    assert_eq!(session["s3"]["endpoint"], "http://s3.test");
    assert_eq!(session["ec2_url"], Value::Null);
    assert_eq!(session["admin"]["scope"], "p-default");

    site.keystone("POST", "projects", json!({ "project": { "name": "other" } }))
        .await;
    let (id, reader) = site.user("auditor", "reader").await;
    let session = reader.get("/api/session").await.json();
    assert_eq!(session["projects"][0]["scope"], "p-default");
    assert_eq!(
        (&session["admin"], &session["projects"][1]),
        (&Value::Null, &Value::Null)
    );
    let rights = reader.get("rights").await;
    assert!(rights.contains("s3:read_object") && !rights.contains("s3:write_object"));
    for (place, scope) in [("domains/default", "d-default"), ("system", "system")] {
        reader
            .get(&format!("/api/{scope}/rights"))
            .await
            .fails(403, "forbidden");
        site.role("PUT", &id, "reader", place).await;
        assert_eq!(reader.get("/api/session").await.json()["admin"]["scope"], scope);
    }
    site.role("DELETE", &id, "reader", "projects/default").await;
    reader.get("buckets").await.fails(403, "forbidden");
}

#[tokio::test(start_paused = true)]
async fn a_session_outlives_tokens_until_its_idle_or_absolute_limit() {
    let site = Site::start().await;
    let mut browser = site.elsewhere(&site.admin);
    for _ in 0..23 {
        site.cluster.clock.advance_ms(7 * HOUR_MS);
        browser = browser.keeping(&browser.get("identity/v3/users").await.is(200));
    }
    site.admin.get("rights").await.fails(401, "session_ended");
    site.cluster.clock.advance_ms(7 * HOUR_MS);
    browser.get("rights").await.fails(401, "session_ended");
}

#[tokio::test(start_paused = true)]
async fn sec_1_logout_ends_older_and_newer_cookies_in_every_process() {
    let site = Site::start().await;
    let oldest = site.guest.log_in("admin").await;
    let mut copies = vec![oldest.clone()];
    for _ in 0..2 {
        site.cluster.clock.advance_ms(HOUR_MS);
        copies.push(oldest.keeping(&oldest.get("rights").await));
    }
    assert!(
        copies[1]
            .send("DELETE", "/api/session", "")
            .await
            .is(204)
            .contains("Max-Age=0")
    );
    for copy in &copies {
        site.elsewhere(copy).get("buckets").await.fails(401, "session_ended");
    }
    site.admin.get("buckets").await.is(200);
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_new_password_or_disabling_ends_a_session_for_good() {
    let site = Site::start().await;
    for (name, change) in [
        ("backup", json!({ "password": "another" })),
        ("deploy", json!({ "enabled": false })),
    ] {
        let (id, browser) = site.user(name, "member").await;
        let browser = site.elsewhere(&browser);
        browser.get("buckets").await.is(200);
        for change in [change, json!({ "enabled": true })] {
            site.update_user(&id, change).await;
            browser.get("buckets").await.fails(401, "session_ended");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn sec_1_cookies_and_tokens_do_not_stand_in_for_each_other() {
    let site = Site::start().await;
    let sealed = site
        .admin
        .cookie()
        .strip_prefix("halo-c1=")
        .expect("the cluster's name");
    assert!(site.identity.validate_token(sealed).await.is_err());
    let token = string(&site.admin.get("/api/unscoped/image/v2/images").await.json()["headers"]["x-auth-token"]);
    for cookie in [
        format!("halo-c1={token}"),
        format!("halo-c2={sealed}"),
        format!("halo-c1={sealed}AA"),
    ] {
        site.guest
            .with("cookie", &cookie)
            .get("rights")
            .await
            .fails(401, "session_ended");
    }
}

#[tokio::test(start_paused = true)]
async fn a_planted_cookie_does_not_replace_the_users_session() {
    let site = Site::start().await;
    let (_, other) = site.user("deploy", "member").await;
    let after = |planted: &str| {
        site.guest
            .with("cookie", &format!("{planted}; {}", site.admin.cookie()))
    };
    after("name=é; halo-c1=junk").get("rights").await.is(200);
    after(other.cookie()).get("rights").await.fails(400, "several_sessions");
}

#[tokio::test(start_paused = true)]
async fn wrong_passwords_lock_the_clients_real_address() {
    let site = Site::start().await;
    let unknown = site
        .guest
        .try_login("nobody", "wrong")
        .await
        .fails(401, "wrong_credentials");
    for number in 0..10 {
        let forged = site.guest.with("x-forwarded-for", &format!("192.0.2.{number}"));
        assert_eq!(forged.try_login("admin", "wrong").await.body, unknown.body);
    }
    assert_eq!(site.guest.try_login("admin", PASSWORD).await.body, unknown.body);
    site.guest.at([192, 0, 2, 8], false).log_in("admin").await;
    let malformed = site
        .guest
        .send("POST", "/api/session", json!({ "user": "admin", "password": 314_159 }))
        .await;
    assert!(!malformed.is(400).contains("314159"));
    site.guest.try_login("admin", &"x".repeat(1 << 20)).await.is(400);
}

#[tokio::test(start_paused = true)]
async fn an_expired_password_is_replaced_and_still_needs_the_second_factor() {
    let options = IdentityOptions {
        password_days: 1,
        password_chars_min: 8,
        ..IdentityOptions::default()
    };
    let site = Site::with(options, |_| ()).await;
    let (id, _) = site.user("deploy", "member").await;
    let seed = json!({ "credential": { "type": "totp", "user_id": id, "blob": "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ" } });
    site.client().await.send("POST", "/v3/credentials", seed).await.is(201);
    let rules = json!({ "multi_factor_auth_enabled": true, "multi_factor_auth_rules": [["password", "totp"]] });
    site.update_user(&id, json!({ "options": rules })).await;
    site.cluster.clock.advance_ms(25 * HOUR_MS);
    let code = identity::testing::passcode(b"12345678901234567890", site.cluster.clock.now_ms() / 30_000);
    let attempt = async |password: &str, new: &str, code: &str| {
        let form = json!({ "user": "deploy", "domain": "Default", "password": password, "new_password": new, "passcode": code });
        site.guest.send("POST", "/api/session", form).await
    };
    attempt("wrong", "the new one", "")
        .await
        .fails(401, "wrong_credentials");
    attempt(PASSWORD, "", "").await.fails(401, "password_expired");
    assert!(attempt(PASSWORD, "short", "").await.is(400).contains("too short"));
    attempt(PASSWORD, "the new one", "")
        .await
        .fails(401, "passcode_required");
    attempt(PASSWORD, "the new one", "12345")
        .await
        .fails(401, "wrong_credentials");
    attempt(PASSWORD, "the new one", &code).await.is(200);
    attempt("the new one", "", &code).await.fails(401, "wrong_credentials");
}

#[tokio::test(start_paused = true)]
async fn sessions_are_validated_and_renewed_without_requests_to_other_nodes() {
    let site = Site::start().await;
    site.cluster.clock.advance_ms(HOUR_MS);
    let traffic = || (site.cluster.metadata.queries(), site.cluster.metadata.commands().len());
    let before = traffic();
    for path in ["/api/session", "rights", "admin/v1/overview"] {
        site.elsewhere(&site.admin).get(path).await.is(200);
    }
    site.guest.get("/share/invented").await.is(404);
    assert_eq!(traffic(), before);
}
