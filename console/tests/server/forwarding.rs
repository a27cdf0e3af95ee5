//! Which routes and headers reach the OpenStack and admin APIs, and where.

use axum::Router;
use halo_console::Target;
use identity::token::TokenSource;
use serde_json::json;
use tokio::net::TcpSocket;

use crate::site::{Site, echo, string};

#[tokio::test(start_paused = true)]
async fn sec_1_routes_that_the_pages_do_not_use_are_not_forwarded() {
    let site = Site::start().await;
    site.admin.send("POST", "admin/v1/devices/3/drain", "").await.is(200);
    for path in [
        "admin/v1/bootstrap",
        "admin/v1/nodes",
        "admin/v1/keys",
        "admin/v1/metadata/backup",
        "admin/v1/access/explain",
        "admin/v1/endpoints/west",
        "admin/v1/imports/users",
        "admin/v1/replication/senders",
        "admin/metrics",
        "admin/v1/overview/../keys",
        "admin/v1/devices/a%2fb/drain",
        "identity/v3/auth/tokens",
        "identity/v3/auth/%74okens",
        "identity/v3/ec2tokens",
        "identity/v3/s3tokens",
        "identity/v3/users/../auth/tokens",
        "identity/v3/users/%2e%2e%2fauth/tokens",
        "image//v2/images",
        "image/v2/..%5chosts",
        "image/hosts/images/1",
        "compute/v2.1/servers",
        "volume/v3/qos-specs/0123/disassociate",
        "volume/v3/attachments",
        "volume/v3/0123/attachments",
    ] {
        for method in ["GET", "POST", "DELETE"] {
            site.admin.send(method, path, "").await.fails(404, "not_found");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn sec_1_an_api_gets_the_users_token_and_only_allowed_headers() {
    let site = Site::start().await;
    let (id, mut browser) = site.user("auditor", "reader").await;
    for name in [
        "authorization",
        "x-auth-token",
        "x-subject-token",
        "x-forwarded-for",
        "forwarded",
        "accept",
    ] {
        browser = browser.with(name, "sent");
    }
    let reply = browser.get("admin/v1/quota?project=a%26b").await.is(200);
    let seen = reply.json();
    let token = string(&seen["headers"]["x-auth-token"]);
    assert_eq!(seen["uri"], "/v1/quota?project=a%26b");
    assert_eq!(
        seen["headers"],
        json!({ "accept": "sent", "content-length": "0", "x-auth-token": token })
    );
    let user = site.identity.validate_token(&token).await.expect("a token");
    assert!(user.user.id == id && !user.is_admin());
    for name in ["set-cookie", "x-subject-token", "access-control-allow-origin"] {
        assert_eq!(reply.header(name), "");
    }
    site.guest
        .with("x-auth-token", &token)
        .get("admin/v1/quota")
        .await
        .is(401);
}

#[tokio::test]
async fn a_remote_service_fails_over_and_is_named_when_it_is_down() {
    // A bound socket that does not listen refuses connections, and keeps its port.
    let [(_down, down_url), (up, up_url)] = [(); 2].map(|()| {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");
        let url = format!("http://{}", socket.local_addr().expect("an address"));
        (socket, url)
    });
    let target = Target::remote(&[down_url, up_url.clone()], None).expect("URLs");
    let site = Site::with(Default::default(), |parts| parts.targets.image = Some(target)).await;
    assert!(
        site.admin
            .get("image/v2/images")
            .await
            .is(503)
            .contains("The image service cannot be reached")
    );
    tokio::spawn(axum::serve(up.listen(8).expect("a listener"), Router::new().fallback(echo)).into_future());
    let forged = site.admin.with("x-forwarded-for", "192.0.2.99");
    let seen = forged
        .send("PUT", "image/v2/images/1/file", "x".repeat(3 << 20))
        .await
        .is(200)
        .json();
    assert_eq!(seen["bytes"], 3 << 20);
    assert_eq!(seen["headers"]["x-forwarded-for"], "192.0.2.7");
    assert!(up_url.ends_with(&string(&seen["headers"]["host"])));
}

#[test]
fn a_target_is_a_scheme_a_host_and_a_port() {
    assert!(Target::remote(&[], None).is_err());
    for url in [
        "node.test:5000",
        "ftp://node.test",
        "http://user:secret@node.test",
        "http://node.test/v3",
    ] {
        assert!(
            Target::remote(&[url.into()], None).is_err_and(|error| !error.contains("secret")),
            "{url}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_keys_secret_passes_only_when_it_is_created() {
    let site = Site::start().await;
    let (id, user) = site.user("backup", "member").await;
    let keys = format!("identity/v3/users/{id}/credentials/OS-EC2");
    let key = user.send("POST", &keys, json!({ "tenant_id": "default" })).await.json();
    let [access, secret] = ["access", "secret"].map(|field| string(&key["credential"][field]));
    let listed = user.get(&format!("{keys}?nosecrets=true")).await;
    assert!(listed.contains(&access) && !listed.contains(&secret));
    for path in [
        &keys,
        &format!("{keys}/{access}?nosecrets=true"),
        &keys.replace("/cred", "/%63red"),
        &keys.replace("/cred", "%2Fcred"),
        "identity/v3/credentials",
    ] {
        user.get(path).await.fails(404, "not_found");
    }
    user.send("DELETE", &format!("{keys}/{access}"), "").await.is(204);
}
