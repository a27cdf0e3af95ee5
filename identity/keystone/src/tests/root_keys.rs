//! Keystone gives no access to an account's root.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use identity::registry::Owner;
use identity::registry::tables::IAM_ENTITIES;

use super::*;

#[tokio::test(start_paused = true)]
async fn sec_1_a_system_reader_or_application_credential_sees_a_managers_key_without_its_secret() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let (tenant, manager) = service.tenant(&admin, "manager", "manager").await;
    let (_, auditor) = service.tenant(&admin, "auditor", "reader").await;
    let grant = format!(
        "/v3/system/users/{auditor}/roles/{}",
        service.role(&admin, "reader").await
    );
    service.ask(&admin, "PUT", &grant, None).await;
    let reader = service.token("auditor", PASSWORD, system()).await;
    let owner = service.token("manager", PASSWORD, project(&tenant)).await;
    let application = super::delegation::by_application(&service, &owner, &manager, true).await;

    let keys = format!("/v3/users/{manager}/credentials/OS-EC2");
    let created = service
        .ask(&owner, "POST", &keys, Some(json!({ "tenant_id": tenant })))
        .await
        .body;
    let [access, secret] = ["access", "secret"].map(|field| created["credential"][field].as_str().unwrap());
    let listed = service.get(&owner, "/v3/credentials").await.body;
    let id = listed["credentials"][0]["id"].as_str().unwrap();
    let own = service.ask(&application, "POST", &keys, Some(json!({ "tenant_id": tenant })));
    assert!(own.await.body["credential"]["secret"].is_string());
    for path in [
        format!("{keys}/{access}"),
        keys,
        "/v3/credentials".into(),
        format!("/v3/credentials/{id}"),
    ] {
        for (token, sees_secret) in [(&reader, false), (&application, false), (&owner, true), (&admin, true)] {
            let body = service.get(token, &path).await.body.to_string();
            assert_eq!(
                (body.contains(access), body.contains(secret)),
                (true, sees_secret),
                "{path}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_root_key_is_not_listed_gives_no_token_and_goes_with_its_project() {
    let service = Service::start().await;
    let (admin, directory) = (service.admin().await, service.identity.directory());
    let (tenant, user) = service.tenant(&admin, "shop", "member").await;
    for is_root in [false, true] {
        let owner = Owner {
            is_root,
            user: (!is_root).then(|| user.clone()),
            ..Owner::default()
        };
        let key = directory.create_key_of(&tenant, "", owner).await.unwrap();
        let mac = Hmac::<sha1::Sha1>::new_from_slice(key.secret.as_bytes()).unwrap();
        let signature = STANDARD.encode(mac.chain_update("GET").finalize().into_bytes());
        let signed = json!({ "access": key.access_key, "signature": signature, "token": STANDARD.encode("GET") });
        let issued = service
            .ask(&admin, "POST", "/v3/s3tokens", Some(json!({ "credentials": signed })))
            .await;
        assert_eq!(issued.status, if is_root { 401 } else { 200 });
        let listed = service.get(&admin, "/v3/credentials").await.body.to_string();
        assert_eq!(listed.contains(&key.access_key), !is_root);
    }
    let records = service.identity.records();
    for project in [tenant.clone(), format!("{tenant}2")] {
        records
            .put(IAM_ENTITIES, &format!("{project}/user/a"), &json!({}))
            .await
            .unwrap();
    }
    assert_eq!(directory.root_keys(&tenant).await.unwrap().len(), 1);
    service
        .ask(&admin, "DELETE", &format!("/v3/projects/{tenant}"), None)
        .await;
    assert_eq!(directory.root_keys(&tenant).await.unwrap(), []);
    assert_eq!(
        records.list(IAM_ENTITIES, "").await.unwrap(),
        [(format!("{tenant}2/user/a"), json!({}))]
    );
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_system_reader_sees_no_totp_seed() {
    const SEED: &str = "GEZDGNBVGY3TQOJQ";
    let service = Service::start().await;
    let admin = service.admin().await;
    let (tenant, _) = service.tenant(&admin, "owner", "member").await;
    let (_, auditor) = service.tenant(&admin, "auditor", "reader").await;
    let role = service.role(&admin, "reader").await;
    let grant = format!("/v3/system/users/{auditor}/roles/{role}");
    service.ask(&admin, "PUT", &grant, None).await;
    let reader = service.token("auditor", PASSWORD, system()).await;
    let owner = service.token("owner", PASSWORD, project(&tenant)).await;
    let body = json!({ "credential": { "type": "totp", "blob": SEED } });
    let created = service.ask(&owner, "POST", "/v3/credentials", Some(body)).await.body;
    let id = created["credential"]["id"].as_str().unwrap();
    for path in ["/v3/credentials".into(), format!("/v3/credentials/{id}")] {
        for (token, sees) in [(&owner, true), (&reader, false)] {
            let shown = service.get(token, &path).await.body.to_string();
            assert_eq!((shown.contains(id), shown.contains(SEED)), (true, sees), "{path}");
        }
    }
}
