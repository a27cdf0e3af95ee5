//! Per-user quotas on records, which every process keeps in memory (MEM-1).

use http::StatusCode;
use identity::registry::tables::{ACCESS_RULES, CREDENTIALS, TRUSTS};
use identity::registry::{CredentialRow, End, Owner, Trust};
use identity::token::AccessRule;
use serde_json::json;

use super::delegation::tenant_token;
use super::*;

/// The most of one kind.
const MOST: usize = 1000;

fn credential(kind: &str, blob: &str) -> Option<Value> {
    Some(json!({ "credential": { "type": kind, "blob": blob } }))
}

#[tokio::test(start_paused = true)]
async fn mem_1_credentials_of_one_user_are_counted() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let (_, user, token) = tenant_token(&service, &admin, "t").await;
    let (_, _, other) = tenant_token(&service, &admin, "other").await;
    let row = CredentialRow {
        kind: "cert".into(),
        user,
        project: None,
        blob: String::new(),
    };
    for number in 1..MOST {
        let key = number.to_string();
        let stored = service.identity.records().put(CREDENTIALS, &key, &row).await;
        stored.expect("stored");
    }
    for (token, wanted) in [
        (&token, StatusCode::CREATED),
        (&token, StatusCode::FORBIDDEN),
        (&other, StatusCode::CREATED),
    ] {
        let made = service.ask(token, "POST", "/v3/credentials", credential("cert", "c"));
        assert_eq!(made.await.status, wanted);
    }
}

#[tokio::test(start_paused = true)]
async fn mem_1_credentials_of_one_user_take_a_mebibyte_at_most() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let (_, _, token) = tenant_token(&service, &admin, "t").await;
    let long = "c".repeat(64 << 10);
    let small = service.ask(&token, "POST", "/v3/credentials", credential("cert", "c"));
    let small = format!("/v3/credentials/{}", small.await.id("credential"));
    let mut made = 0;
    while made < 16 {
        let answer = service.ask(&token, "POST", "/v3/credentials", credential("cert", &long));
        if answer.await.status != StatusCode::CREATED {
            break;
        }
        made += 1;
    }
    assert_eq!(made, 11, "as they are stored, which takes a third more");
    for (blob, wanted) in [(long.as_str(), StatusCode::FORBIDDEN), ("d", StatusCode::OK)] {
        let changed = json!({ "credential": { "blob": blob } });
        let changed = service.ask(&token, "PATCH", &small, Some(changed)).await;
        assert_eq!(changed.status, wanted, "{}", changed.body);
    }
}

#[tokio::test(start_paused = true)]
async fn mem_1_an_s3_key_that_is_brought_counts_as_well() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let (tenant, user, token) = tenant_token(&service, &admin, "t").await;
    for _ in 1..MOST {
        let owner = Owner {
            user: Some(user.clone()),
            ..Owner::default()
        };
        let key = service.identity.directory().create_key_of(&tenant, "", owner).await;
        key.expect("made");
    }
    for (access, wanted) in [("first", StatusCode::CREATED), ("second", StatusCode::FORBIDDEN)] {
        let blob = json!({ "access": access, "secret": "s3cret-words" }).to_string();
        let key = json!({ "credential": { "type": "ec2", "blob": blob, "project_id": tenant } });
        let brought = service.ask(&token, "POST", "/v3/credentials", Some(key)).await;
        assert_eq!(brought.status, wanted, "{}", brought.body);
    }
}

/// Trusts that have ended are removed by nobody, and must not use up what a user may have.
#[tokio::test(start_paused = true)]
async fn mem_1_trusts_of_one_user_are_counted_and_those_that_ended_make_room() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let (_, user, token) = tenant_token(&service, &admin, "t").await;
    for number in 0..MOST {
        let trust = Trust {
            trustor: user.clone(),
            trustee: user.clone(),
            project: None,
            impersonation: false,
            end: End::at_us((number == 0).then_some(1)),
            remaining_uses: None,
            roles: Vec::new(),
            redelegation_count: 0,
            allow_redelegation: false,
            redelegated_trust: None,
            made_with: None,
            deleted_ms: None,
        };
        let key = number.to_string();
        let stored = service.identity.records().put(TRUSTS, &key, &trust).await;
        stored.expect("stored");
    }
    let trust = json!({ "trust": { "trustor_user_id": user, "trustee_user_id": user, "impersonation": false } });
    for wanted in [StatusCode::CREATED, StatusCode::FORBIDDEN] {
        let made = service.ask(&token, "POST", "/v3/OS-TRUST/trusts", Some(trust.clone()));
        assert_eq!(made.await.status, wanted);
    }
    let kept = service
        .identity
        .records()
        .list::<Trust>(TRUSTS, "")
        .await
        .expect("listed");
    assert_eq!(kept.len(), MOST);
}

/// Somebody who makes a credential for each job, and removes it, is not locked out by what is left.
#[tokio::test(start_paused = true)]
async fn access_rules_that_no_credential_names_make_room() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let (_, user, token) = tenant_token(&service, &admin, "t").await;
    for number in 0..MOST {
        let rule = AccessRule {
            id: number.to_string(),
            service: "identity".to_owned(),
            method: "GET".to_owned(),
            path: format!("/{number}"),
        };
        let key = format!("{user}/{number}");
        let stored = service.identity.records().put(ACCESS_RULES, &key, &rule).await;
        stored.expect("stored");
    }
    let path = format!("/v3/users/{user}/application_credentials");
    let rules = json!([{ "id": "7" }, { "service": "identity", "method": "GET", "path": "/new" }, { "id": "8" }]);
    let credential = json!({ "application_credential": { "name": "job", "access_rules": rules } });
    let made = service.ask(&token, "POST", &path, Some(credential)).await;
    assert_eq!(made.status, StatusCode::CREATED, "{}", made.body);
    let left = service.identity.records().list::<AccessRule>(ACCESS_RULES, "").await;
    assert_eq!(
        left.expect("listed").len(),
        3,
        "the two that it names by id, and the new one"
    );
}

/// They outlive their credentials, so each credential with rules left some for good, also when its user was gone.
#[tokio::test(start_paused = true)]
async fn mem_1_access_rules_are_kept_once_and_go_with_their_user() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let (_, user, token) = tenant_token(&service, &admin, "t").await;
    let path = format!("/v3/users/{user}/application_credentials");
    for name in ["a", "b"] {
        let rules = json!([{ "service": "identity", "method": "GET", "path": "/v3/auth/projects" }]);
        let credential = json!({ "application_credential": { "name": name, "access_rules": rules } });
        let made = service.ask(&token, "POST", &path, Some(credential)).await;
        let one = format!("{path}/{}", made.id("application_credential"));
        let removed = service.ask(&token, "DELETE", &one, None).await;
        assert_eq!(removed.status, StatusCode::NO_CONTENT);
    }
    let rules = async || {
        let rules = service.identity.records().list::<AccessRule>(ACCESS_RULES, "").await;
        rules.expect("listed").len()
    };
    assert_eq!(rules().await, 1);
    let removed = service.ask(&admin, "DELETE", &format!("/v3/users/{user}"), None).await;
    assert_eq!((removed.status, rules().await), (StatusCode::NO_CONTENT, 0));
}

#[tokio::test(start_paused = true)]
async fn sec_1_the_records_of_other_tenants_block_no_revocation() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let mut last = Vec::new();
    for number in 0..12 {
        let name = format!("t{number}");
        let (project, user, token) = tenant_token(&service, &admin, &name).await;
        let create = async |token: &str, path: &str, kind: &str, body: Value| {
            let made = service.ask(token, "POST", path, Some(json!({ kind: body }))).await;
            format!("{path}/{}", made.id(kind))
        };
        let group = create(&admin, "/v3/groups", "group", json!({ "name": name })).await;
        service.ask(&admin, "PUT", &format!("{group}/users/{user}"), None).await;
        let cert = json!({ "type": "cert", "blob": "c" });
        create(&token, "/v3/credentials", "credential", cert).await;
        let blob = json!({ "access": format!("key{number}"), "secret": "a-long-secret" }).to_string();
        let key = json!({ "type": "ec2", "blob": blob, "project_id": project });
        let trust = json!({ "trustor_user_id": user, "trustee_user_id": user, "impersonation": false });
        let applications = format!("/v3/users/{user}/application_credentials");
        last = vec![
            create(&token, &applications, "application_credential", json!({ "name": name })).await,
            create(&token, "/v3/credentials", "credential", key).await,
            create(&token, "/v3/OS-TRUST/trusts", "trust", trust).await,
            group,
            format!("/v3/users/{user}"),
            format!("/v3/projects/{project}"),
        ];
    }
    service.identity.limit_listings(10);
    assert!(!service.get(&admin, "/v3/users").await.status.is_success());
    for path in last {
        let deleted = service.ask(&admin, "DELETE", &path, None).await;
        assert_eq!(deleted.status, StatusCode::NO_CONTENT, "{path}: {}", deleted.body);
    }
}
