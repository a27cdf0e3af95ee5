//! Application credentials: what they can create, and what is revoked with them.

use http::StatusCode;
use identity::KeySource;
use identity::policy::Action;
use serde_json::json;

use super::delegation::{by_credential, tenant_token};
use super::*;

/// A credential for reading became a key that writes, because keys and trusts got what the user may.
#[tokio::test(start_paused = true)]
async fn an_unrestricted_credential_makes_and_sees_nothing_worth_more_than_itself() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let (tenant, user, token) = tenant_token(&service, &admin, "t").await;
    let (_, trustee, _) = tenant_token(&service, &admin, "other").await;
    let keys = format!("/v3/users/{user}/credentials/OS-EC2");
    let key = || Some(json!({ "tenant_id": tenant }));
    let access = |made: &Answered| made.body["credential"]["access"].as_str().expect("a key").to_owned();
    let own = access(&service.ask(&token, "POST", &keys, key()).await);
    let credentials = format!("/v3/users/{user}/application_credentials");
    let reads = json!({ "name": "a", "secret": "s3cret-words", "unrestricted": true, "roles": [{ "name": "reader" }] });
    let reads = Some(json!({ "application_credential": reads }));
    let id = service
        .ask(&token, "POST", &credentials, reads)
        .await
        .id("application_credential");
    let narrow = service.login(by_credential(&id, "s3cret-words"), None).await.token();

    for path in [&keys, "/v3/credentials"] {
        let listed = service.get(&narrow, path).await;
        assert_eq!(listed.body["credentials"].as_array().map(Vec::len), Some(0), "{path}");
    }
    let gone = service.ask(&narrow, "DELETE", &format!("{keys}/{own}"), None).await;
    assert_eq!(gone.status, StatusCode::NOT_FOUND);
    let seed = json!({ "credential": { "type": "totp", "blob": "GEZDGNBVGY3TQOJQ" } });
    let seed = service.ask(&narrow, "POST", "/v3/credentials", Some(seed)).await;
    assert_eq!(seed.status, StatusCode::FORBIDDEN, "{}", seed.body);

    let made = service.ask(&narrow, "POST", &keys, key()).await;
    assert_eq!(made.status, StatusCode::CREATED, "{}", made.body);
    let made = access(&made);
    let directory = service.identity.directory();
    let may = async |access: &str| {
        let key = directory.lookup(access).await.expect("answered")?;
        Some([Action::S3ReadObject, Action::S3WriteObject].map(|action| key.may(action, &tenant)))
    };
    assert_eq!(may(&made).await, Some([true, false]));
    assert_eq!(may(&own).await, Some([true, true]));
    // A process of release 0.1 looks there only, and would give it all that the user may.
    let (store, cx) = (&service.cluster.store, service.cluster.request());
    assert!(store.record(&cx, "access-keys", &own).await.expect("read").is_some());
    assert!(store.record(&cx, "access-keys", &made).await.expect("read").is_none());

    let trust = |role: &str| {
        let trust = json!({ "trustor_user_id": user, "trustee_user_id": trustee, "project_id": tenant,
            "impersonation": true, "roles": [{ "name": role }] });
        Some(json!({ "trust": trust }))
    };
    for (role, wanted) in [("member", StatusCode::FORBIDDEN), ("reader", StatusCode::CREATED)] {
        let trust = service.ask(&narrow, "POST", "/v3/OS-TRUST/trusts", trust(role)).await;
        assert_eq!(trust.status, wanted, "{role}: {}", trust.body);
    }

    // With the credential its keys end.
    service
        .ask(&token, "DELETE", &format!("{credentials}/{id}"), None)
        .await;
    assert_eq!(may(&made).await, None);
    assert_eq!(may(&own).await, Some([true, true]));
}

/// Whoever had stolen a credential kept what they made with it.
#[tokio::test(start_paused = true)]
async fn sec_1_what_a_credential_made_ends_with_it() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let (tenant, user, token) = tenant_token(&service, &admin, "t").await;
    let (_, trustee, _) = tenant_token(&service, &admin, "other").await;
    let credentials = format!("/v3/users/{user}/application_credentials");
    let make = async |token: &str, name: &str| {
        let wanted = json!({ "name": name, "secret": "s3cret-words", "unrestricted": true });
        let wanted = Some(json!({ "application_credential": wanted }));
        let id = service.ask(token, "POST", &credentials, wanted).await;
        let id = id.id("application_credential");
        let token = service.login(by_credential(&id, "s3cret-words"), None).await.token();
        (id, token)
    };
    let trust = async |token: &str| {
        let trust = json!({ "trustor_user_id": user, "trustee_user_id": trustee, "project_id": tenant,
            "impersonation": true, "roles": [{ "name": "reader" }] });
        let made = service.ask(token, "POST", "/v3/OS-TRUST/trusts", Some(json!({ "trust": trust })));
        made.await.id("trust")
    };
    let (own, (first, by_first)) = (trust(&token).await, make(&token, "first").await);
    let (second, by_second) = make(&by_first, "second").await;
    let (third, _) = make(&by_second, "third").await;
    let (kept, _) = make(&token, "kept").await;
    let made = [trust(&by_first).await, trust(&by_second).await];

    let path = format!("{credentials}/{first}");
    let removed = service.ask(&token, "DELETE", &path, None).await;
    assert_eq!(removed.status, StatusCode::NO_CONTENT);
    for (id, status) in [(second, 401), (third, 401), (kept, 201)] {
        let login = service.login(by_credential(&id, "s3cret-words"), None).await;
        assert_eq!(login.status, status, "{id}");
    }
    for (id, status) in made.iter().map(|id| (id, 401)).chain([(&own, 201)]) {
        let scope = json!({ "OS-TRUST:trust": { "id": id } });
        let login = service.login(by_password("other", PASSWORD), Some(scope)).await;
        assert_eq!(login.status, status, "{id}");
    }
    // Their names are free again.
    make(&token, "third").await;
}

/// During an upgrade a process of release 0.1 removes a credential alone, since it does not know who made what.
#[tokio::test(start_paused = true)]
async fn what_has_lost_its_maker_opens_nothing() {
    use identity::registry::tables::APPLICATION_CREDENTIALS;
    let service = Service::start().await;
    let admin = service.admin().await;
    let (tenant, user, token) = tenant_token(&service, &admin, "t").await;
    let (_, trustee, _) = tenant_token(&service, &admin, "other").await;
    let credentials = format!("/v3/users/{user}/application_credentials");
    let mut chain = vec![(String::new(), token.clone())];
    for name in ["first", "second", "third"] {
        let wanted = json!({ "name": name, "secret": "s3cret-words", "unrestricted": true });
        let wanted = Some(json!({ "application_credential": wanted }));
        let made = service
            .ask(&chain[chain.len() - 1].1, "POST", &credentials, wanted)
            .await;
        let id = made.id("application_credential");
        let by_it = service.login(by_credential(&id, "s3cret-words"), None).await.token();
        chain.push((id, by_it));
    }
    let (last, by_last) = &chain[3];
    let trust = json!({ "trustor_user_id": user, "trustee_user_id": trustee, "project_id": tenant,
        "impersonation": true, "roles": [{ "name": "reader" }] });
    let trust = service.ask(by_last, "POST", "/v3/OS-TRUST/trusts", Some(json!({ "trust": trust })));
    let scope = json!({ "OS-TRUST:trust": { "id": trust.await.id("trust") } });
    let by_trust = async || service.login(by_password("other", PASSWORD), Some(scope.clone())).await;
    assert_eq!(by_trust().await.status, StatusCode::CREATED);

    let records = service.identity.records();
    records
        .remove(APPLICATION_CREDENTIALS, &chain[1].0)
        .await
        .expect("removed");
    records.settle().await;
    let login = service.login(by_credential(last, "s3cret-words"), None).await;
    assert_eq!(login.status, StatusCode::UNAUTHORIZED);
    assert_eq!(
        service.get(by_last, "/v3/auth/projects").await.status,
        StatusCode::UNAUTHORIZED
    );
    assert_eq!(by_trust().await.status, StatusCode::UNAUTHORIZED);
}

/// Each link of a chain of credentials is looked at for each token, so a chain has an end.
#[tokio::test(start_paused = true)]
async fn a_chain_of_application_credentials_has_an_end() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let (_, user, mut token) = tenant_token(&service, &admin, "t").await;
    let credentials = format!("/v3/users/{user}/application_credentials");
    let mut made = 0;
    loop {
        let wanted = json!({ "name": format!("c{made}"), "secret": "s3cret-words", "unrestricted": true });
        let wanted = Some(json!({ "application_credential": wanted }));
        let answered = service.ask(&token, "POST", &credentials, wanted).await;
        if answered.status != StatusCode::CREATED {
            assert_eq!(answered.status, StatusCode::FORBIDDEN, "{}", answered.body);
            break;
        }
        let id = answered.id("application_credential");
        token = service.login(by_credential(&id, "s3cret-words"), None).await.token();
        made += 1;
    }
    assert_eq!(made, identity::registry::rights::CREDENTIALS_DEPTH_MAX);
}

/// The `openstack` client sends an empty list where somebody wants no rules.
#[tokio::test(start_paused = true)]
async fn an_empty_list_of_access_rules_is_none() {
    use identity::registry::ApplicationCredential;
    use identity::registry::tables::APPLICATION_CREDENTIALS;
    let service = Service::start().await;
    let admin = service.admin().await;
    let (_, user, token) = tenant_token(&service, &admin, "t").await;
    let path = format!("/v3/users/{user}/application_credentials");
    let body = json!({ "application_credential": { "name": "a", "secret": "s3cret-words", "access_rules": [] } });
    let made = service.ask(&token, "POST", &path, Some(body)).await;
    assert_eq!(made.body["application_credential"].get("access_rules"), None);
    let id = made.id("application_credential");

    let records = service.identity.records();
    let found = records.get::<ApplicationCredential>(APPLICATION_CREDENTIALS, &id).await;
    let (version, mut row) = found.expect("records").expect("made");
    assert_eq!(row.access_rules, None);
    // As earlier releases stored it.
    row.access_rules = Some(Vec::new());
    let stored = records.replace(APPLICATION_CREDENTIALS, &id, version, &row).await;
    stored.expect("records");
    let free = service.login(by_credential(&id, "s3cret-words"), None).await.token();
    assert_eq!(service.get(&free, "/v3/auth/catalog").await.status, StatusCode::OK);
    let headers = [("x-auth-token", admin.as_str()), ("x-subject-token", free.as_str())];
    let judged = service.send("GET", "/v3/auth/tokens", &headers, None).await;
    assert_eq!(judged.status, StatusCode::OK);
    assert_eq!(judged.body["token"]["application_credential"].get("access_rules"), None);
}

/// What is made with access rules has the same ones, else they would bound nothing.
#[tokio::test(start_paused = true)]
async fn access_rules_and_ends_are_handed_on() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let (tenant, user, token) = tenant_token(&service, &admin, "t").await;
    let path = format!("/v3/users/{user}/application_credentials");
    let (keys, ends) = (
        format!("/v3/users/{user}/credentials/OS-EC2"),
        "2099-01-01T00:00:00.000000",
    );
    let rules = json!([
        { "service": "identity", "method": "POST", "path": path },
        { "service": "identity", "method": "POST", "path": keys },
    ]);
    let first = json!({ "name": "a", "secret": "s3cret-words", "unrestricted": true, "access_rules": rules,
        "expires_at": ends });
    let first = service
        .ask(&token, "POST", &path, Some(json!({ "application_credential": first })))
        .await;
    let id = first.id("application_credential");
    let bound = service.login(by_credential(&id, "s3cret-words"), None).await.token();
    for second in [json!({ "name": "b" }), json!({ "name": "d", "access_rules": [] })] {
        let second = Some(json!({ "application_credential": second }));
        let second = service.ask(&bound, "POST", &path, second).await;
        let second = &second.body["application_credential"];
        assert_eq!(second["access_rules"].as_array().map(Vec::len), Some(2), "{second}");
        assert_eq!(second["expires_at"], ends);
    }
    let free = json!({ "name": "c", "access_rules": [{ "service": "identity", "method": "GET", "path": "/**" }] });
    let free = service
        .ask(&bound, "POST", &path, Some(json!({ "application_credential": free })))
        .await;
    assert_eq!(free.status, StatusCode::FORBIDDEN);
    let key = service
        .ask(&bound, "POST", &keys, Some(json!({ "tenant_id": tenant })))
        .await;
    assert_eq!(key.status, StatusCode::FORBIDDEN);
}
