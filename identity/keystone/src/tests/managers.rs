//! Domain managers, and users with more rights than a manager.

use http::StatusCode;
use serde_json::json;

use super::*;

/// A manager of the default domain, where `halo up` has its administrator: token and id.
async fn manager(service: &Service, admin: &str) -> (String, String) {
    let user = json!({ "user": { "name": "manager", "password": PASSWORD } });
    let user = service.ask(admin, "POST", "/v3/users", Some(user)).await.id("user");
    give(service, admin, "domains/default", &user, "manager").await;
    let scope = json!({ "domain": { "id": "default" } });
    (service.token("manager", PASSWORD, scope).await, user)
}

async fn give(service: &Service, admin: &str, place: &str, user: &str, role: &str) {
    let role = service.role(admin, role).await;
    let path = format!("/v3/{place}/users/{user}/roles/{role}");
    let given = service.ask(admin, "PUT", &path, None).await;
    assert_eq!(given.status, StatusCode::NO_CONTENT, "{}", given.body);
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_domains_manager_takes_over_nobody_above() {
    let service = Service::start().await;
    let admin = service.admin().await;
    let (token, own) = manager(&service, &admin).await;
    let (tenant, member) = service.tenant(&admin, "member", "member").await;
    let (_, gateway) = service.tenant(&admin, "gateway", "service").await;
    let (_, auditor) = service.tenant(&admin, "auditor", "reader").await;
    give(&service, &admin, "system", &auditor, "reader").await;
    let (_, neighbour) = service.tenant(&admin, "neighbour", "member").await;
    let domain = json!({ "domain": { "name": "next" } });
    let domain = service
        .ask(&admin, "POST", "/v3/domains", Some(domain))
        .await
        .id("domain");
    give(&service, &admin, &format!("domains/{domain}"), &neighbour, "manager").await;
    let found = service.get(&admin, "/v3/users?name=admin").await;
    let administrator = found.body["users"][0]["id"].as_str().expect("there").to_owned();

    let group = |name: &str| Some(json!({ "group": { "name": name } }));
    let harmless = service
        .ask(&token, "POST", "/v3/groups", group("harmless"))
        .await
        .id("group");
    let admins = service
        .ask(&admin, "POST", "/v3/groups", group("admins"))
        .await
        .id("group");
    let role = service.role(&admin, "admin").await;
    let grant = format!("/v3/system/groups/{admins}/roles/{role}");
    assert_eq!(
        service.ask(&admin, "PUT", &grant, None).await.status,
        StatusCode::NO_CONTENT
    );

    let password = || Some(json!({ "user": { "password": "taken-over" } }));
    let disabled = |kind: &str| Some(json!({ kind: { "enabled": false } }));
    for above in [&administrator, &gateway, &auditor, &neighbour] {
        for (method, path, body) in [
            ("PATCH", format!("/v3/users/{above}"), password()),
            ("PATCH", format!("/v3/users/{above}"), disabled("user")),
            ("PUT", format!("/v3/groups/{harmless}/users/{above}"), None),
            ("DELETE", format!("/v3/users/{above}"), None),
        ] {
            let refused = service.ask(&token, method, &path, body).await;
            assert_eq!(
                refused.status,
                StatusCode::FORBIDDEN,
                "{method} {path}: {}",
                refused.body
            );
        }
    }
    for (method, path, body) in [
        ("PUT", format!("/v3/groups/{admins}/users/{own}"), None),
        ("PATCH", format!("/v3/groups/{admins}"), group("others")),
        ("DELETE", format!("/v3/groups/{admins}"), None),
        ("PATCH", "/v3/projects/default".to_owned(), disabled("project")),
        ("DELETE", "/v3/projects/default".to_owned(), None),
    ] {
        let refused = service.ask(&token, method, &path, body).await;
        assert_eq!(
            refused.status,
            StatusCode::FORBIDDEN,
            "{method} {path}: {}",
            refused.body
        );
    }
    service.admin().await;

    let (_, operator) = service.tenant(&admin, "operator", "member").await;
    service
        .ask(&admin, "PUT", &format!("/v3/groups/{admins}/users/{operator}"), None)
        .await;
    for (token, many, restriction, names) in [
        (
            &token,
            "users",
            "above_caller",
            "admin auditor gateway neighbour operator",
        ),
        (&token, "groups", "above_caller", "admins"),
        (&token, "projects", "admin_project", "default"),
        (&admin, "users", "above_caller", ""),
    ] {
        assert_eq!(service.restricted(token, many, restriction).await.join(" "), names);
    }

    // What a manager is for goes on.
    for (method, path, body) in [
        ("PATCH", format!("/v3/users/{member}"), password()),
        ("PUT", format!("/v3/groups/{harmless}/users/{member}"), None),
        ("DELETE", format!("/v3/groups/{harmless}/users/{member}"), None),
        ("PATCH", format!("/v3/groups/{harmless}"), group("others")),
        ("PATCH", format!("/v3/projects/{tenant}"), disabled("project")),
        ("DELETE", format!("/v3/users/{member}"), None),
        ("DELETE", format!("/v3/groups/{harmless}"), None),
        ("PATCH", format!("/v3/users/{own}"), password()),
    ] {
        let done = service.ask(&token, method, &path, body).await;
        assert!(done.status.is_success(), "{method} {path}: {}", done.body);
    }
}
