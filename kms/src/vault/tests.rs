//! Tests against a mock Vault on loopback, whose behaviour depends on the key's name.

use std::sync::Arc;

use axum::Router;
use http::{HeaderMap, Uri};
use store::testing::CLUSTER;
use store::{EncryptionMethod, StoreError};

use super::*;
use crate::tests::{Site, file_of, named};

async fn start() -> (Site, Arc<Mutex<Vec<String>>>) {
    let paths = Arc::new(Mutex::new(Vec::new()));
    let seen = paths.clone();
    let mock = Router::new().fallback(move |uri: Uri, headers: HeaderMap| async move {
        seen.lock().push(uri.to_string());
        assert_eq!(headers["x-vault-namespace"], "team");
        let key = json!({ "data": { "plaintext": BASE64_STANDARD.encode([1; 32]), "ciphertext": "vault:v1:x" } });
        match uri.path().rsplit_once('/').unwrap() {
            (_, "lookup-self") if headers["x-vault-token"] == "no-policy" => (StatusCode::OK, "{}".to_owned()),
            _ if headers["x-vault-token"] != "secret" => (StatusCode::FORBIDDEN, String::new()),
            ("/v1/auth/token", "lookup-self") => (StatusCode::OK, "{}".to_owned()),
            ("/v1/transit/decrypt", "write-only") => (StatusCode::FORBIDDEN, "secret".to_owned()),
            (_, "db" | "write-only") => (StatusCode::OK, key.to_string()),
            (_, "huge") => (StatusCode::OK, key.to_string() + &" ".repeat(1 << 20)),
            (_, "garbage") => (StatusCode::OK, "secret".to_owned()),
            (_, "hangs") => std::future::pending().await,
            _ => (
                StatusCode::BAD_REQUEST,
                r#"{"errors":["encryption key not found"]}"#.to_owned(),
            ),
        }
    });
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut site = Site::with(&file_of(CLUSTER)).await;
    let options = VaultOptions {
        address: format!("http://{}", listener.local_addr().unwrap()),
        token_file: site.folder.path().join("token"),
        namespace: Some("team".to_owned()),
        ..VaultOptions::default()
    };
    tokio::spawn(axum::serve(listener, mock).into_future());
    std::fs::write(&options.token_file, "secret\n").unwrap();
    site.kms.vault = Some(Vault::new(options).unwrap());
    (site, paths)
}

#[tokio::test]
async fn keys_are_cached_for_a_minute_and_the_token_is_not() {
    let ((site, paths), db) = (start().await, named("alias/db"));
    let (wrapped, _) = tokio::try_join!(site.write(&db), site.write(&db)).unwrap();
    assert!(site.reads(&db, &wrapped).await);
    assert_eq!(
        *paths.lock(),
        ["/v1/transit/datakey/plaintext/db", "/v1/transit/decrypt/db"]
    );
    tokio::time::pause();
    tokio::time::advance(CACHE_AGE_MAX).await;
    tokio::time::resume();
    for (token, works) in [("expired", false), ("secret", true)] {
        std::fs::write(site.folder.path().join("token"), token).unwrap();
        assert_eq!(
            (site.reads(&db, &wrapped).await, site.write(&db).await.is_ok()),
            (works, works)
        );
    }
}

#[tokio::test]
async fn bad_names_and_responses_are_errors() {
    let (site, paths) = start().await;
    for id in ["../db", "db?x", "db%2f", "typo"] {
        assert!(matches!(
            site.write(&named(id)).await,
            Err(StoreError::Key(KeyError::UnknownKey(_)))
        ));
    }
    assert_eq!(paths.lock().len(), 1);
    for (id, reason) in [
        ("huge", "longer than 16384 bytes"),
        ("garbage", "no valid key"),
        ("write-only", "denied decrypt"),
    ] {
        let error = site.write(&named(id)).await.unwrap_err().to_string();
        assert!(error.contains(reason) && !error.contains("secret"), "{error}");
    }
    assert_eq!(
        site.problems().await,
        "",
        "any client can name a key that the token may not use"
    );
}

#[tokio::test]
async fn an_expired_token_is_in_the_status_until_it_is_replaced() {
    let (site, _) = start().await;
    let token_file = site.folder.path().join("token");
    std::fs::write(&token_file, "expired").unwrap();
    site.write(&named("db")).await.unwrap_err();
    tokio::time::pause();
    tokio::time::advance(OUTAGE_AGE_MAX).await;
    tokio::time::resume();
    assert!(site.problems().await.contains("has expired"));
    std::fs::write(&token_file, "no-policy").unwrap();
    assert!(site.problems().await.contains("give it the policy"));
    std::fs::write(&token_file, "secret").unwrap();
    assert_eq!(site.problems().await, "");
}

#[tokio::test]
async fn during_an_outage_only_one_request_waits() {
    let ((site, _), hangs) = (start().await, named("hangs"));
    site.write(&hangs).await.unwrap_err();
    assert!(site.problems().await.contains("did not respond"));
    let others = async {
        (
            site.write(&hangs).await.is_ok(),
            site.write(&EncryptionMethod::Cluster).await.is_ok(),
        )
    };
    tokio::select! {
        biased;
        _ = site.write(&hangs) => panic!("the others waited"),
        worked = others => assert_eq!(worked, (false, true)),
    }
    site.write(&named("db")).await.unwrap();
    assert_eq!(site.problems().await, "");
}

#[test]
fn an_address_is_an_origin_with_tls_or_on_loopback() {
    for address in [
        "http://vault.invalid",
        "http://a:b@localhost",
        "http://localhost/v1",
        "localhost:1",
    ] {
        assert!(
            Vault::new(VaultOptions {
                address: address.to_owned(),
                ..VaultOptions::default()
            })
            .is_err()
        );
    }
}
