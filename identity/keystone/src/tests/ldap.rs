//! LDAP users, tested against Debian's slapd. If it is not installed, these tests print a notice and pass.

use std::sync::atomic::{AtomicUsize, Ordering};

use http::StatusCode;
use identity::token::TokenSource;
use identity::{KeySource, LdapBackends, LdapOptions};
use ldap3::Mod;
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};

use super::slapd::{Slapd, certificate, has_ipv6};
use super::*;

/// The service with the domain `corp`: itself, its admin's token, the domain's id.
async fn service_with(options: LdapOptions) -> (Service, String, String) {
    let ldap = LdapBackends::new(&[options]).expect("good settings");
    let service = Service::with(IdentityOptions {
        ldap,
        ..IdentityOptions::default()
    })
    .await;
    let admin = service.admin().await;
    let domain = json!({ "domain": { "name": "corp" } });
    let domain = service
        .ask(&admin, "POST", "/v3/domains", Some(domain))
        .await
        .id("domain");
    (service, admin, domain)
}

fn in_corp(user: &str, password: &str) -> Value {
    let user = json!({ "name": user, "domain": { "name": "corp" }, "password": password });
    json!({ "methods": ["password"], "password": { "user": user } })
}

/// The id of a user of the domain, found as clients find it: by name.
async fn user_named(service: &Service, admin: &str, domain: &str, name: &str) -> Option<String> {
    let name = percent_encoding::utf8_percent_encode(name, percent_encoding::NON_ALPHANUMERIC);
    let found = service
        .get(admin, &format!("/v3/users?name={name}&domain_id={domain}"))
        .await;
    assert_eq!(found.status, StatusCode::OK, "{}", found.body);
    found.body["users"][0]["id"].as_str().map(str::to_owned)
}

#[tokio::test]
async fn a_directorys_user_logs_in_with_the_roles_they_were_given() {
    let Some(slapd) = Slapd::start() else { return };
    let (service, admin, domain) = service_with(slapd.options()).await;
    // Roles before the first login: the user is found by name, the group too.
    let alice = user_named(&service, &admin, &domain, "alice").await.expect("found");
    let project_body = json!({ "project": { "name": "p" } });
    let tenant = service
        .ask(&admin, "POST", "/v3/projects", Some(project_body))
        .await
        .id("project");
    let (reader, member) = (
        service.role(&admin, "reader").await,
        service.role(&admin, "member").await,
    );
    let grant = format!("/v3/projects/{tenant}/users/{alice}/roles/{reader}");
    assert_eq!(
        service.ask(&admin, "PUT", &grant, None).await.status,
        StatusCode::NO_CONTENT
    );
    let groups = service
        .get(&admin, &format!("/v3/groups?name=writers&domain_id={domain}"))
        .await;
    let writers = groups.body["groups"][0]["id"].as_str().expect("found").to_owned();
    let grant = format!("/v3/projects/{tenant}/groups/{writers}/roles/{member}");
    assert_eq!(
        service.ask(&admin, "PUT", &grant, None).await.status,
        StatusCode::NO_CONTENT
    );

    let login = service
        .login(in_corp("alice", "alices-password"), Some(project(&tenant)))
        .await;
    assert_eq!(login.status, StatusCode::CREATED, "{}", login.body);
    assert_eq!(login.body["token"]["user"]["id"], alice.as_str());
    assert_eq!(login.body["token"]["user"]["domain"]["name"], "corp");
    let roles = login.body["token"]["roles"].as_array().map(Vec::len);
    assert_eq!(roles, Some(2), "member through the group, reader: {}", login.body);
    let shown = service.get(&admin, &format!("/v3/users/{alice}")).await;
    assert_eq!(shown.body["user"]["email"], "alice@example.org");

    // By id as well; and what is made with the token is an S3 key like any other.
    let by_id =
        json!({ "methods": ["password"], "password": { "user": { "id": alice, "password": "alices-password" } } });
    assert_eq!(service.login(by_id, None).await.status, StatusCode::CREATED);
    let path = format!("/v3/users/{alice}/credentials/OS-EC2");
    let key = service
        .ask(&login.token(), "POST", &path, Some(json!({ "tenant_id": tenant })))
        .await;
    let access = key.body["credential"]["access"].as_str().expect("made");
    assert!(
        service
            .identity
            .directory()
            .lookup(access)
            .await
            .expect("answered")
            .is_some()
    );

    // Out of the group in the directory: out of it here with the next login.
    let mut root = slapd.root().await;
    let nobody = std::collections::HashSet::from(["cn=nobody"]);
    let change = vec![Mod::Replace("member", nobody)];
    root.modify("cn=writers,ou=groups,dc=example,dc=org", change)
        .await
        .expect("answered")
        .success()
        .expect("done");
    let login = service
        .login(in_corp("alice", "alices-password"), Some(project(&tenant)))
        .await;
    assert_eq!(
        login.body["token"]["roles"].as_array().map(Vec::len),
        Some(1),
        "{}",
        login.body
    );
}

#[tokio::test]
async fn sec_1_wrong_proofs_are_refused() {
    let Some(slapd) = Slapd::start() else { return };
    let (service, admin, domain) = service_with(slapd.options()).await;
    for (user, password) in [
        ("alice", "wrong"),
        // A bind without a password would succeed.
        ("alice", ""),
        ("nobody", "alices-password"),
        ("*", "alices-password"),
        ("alice)(uid=*", "alices-password"),
        ("a*", "alices-password"),
        ("", "alices-password"),
        ("bob", "bobs-password"),
    ] {
        let answer = service.login(in_corp(user, password), None).await;
        assert_eq!(
            answer.status,
            StatusCode::UNAUTHORIZED,
            "{user} {password}: {}",
            answer.body
        );
    }
    // A name full of what filters are made of is found as it is.
    let answer = service.login(in_corp("bob (x)*", "bobs-password"), None).await;
    assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.body);
    assert!(user_named(&service, &admin, &domain, "bob (x)*").await.is_some());
    assert!(user_named(&service, &admin, &domain, "b*").await.is_none());
    // Locked after too many, whatever the directory would say.
    for _ in 0..10 {
        service.login(in_corp("alice", "wrong"), None).await;
    }
    let locked = service.login(in_corp("alice", "alices-password"), None).await;
    assert_eq!(locked.status, StatusCode::UNAUTHORIZED);
    service.pass(300_001);
    let again = service.login(in_corp("alice", "alices-password"), None).await;
    assert_eq!(again.status, StatusCode::CREATED, "{}", again.body);
}

/// A way to a directory that counts the connections through it.
async fn counted(port: u16) -> (u16, Arc<AtomicUsize>) {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.expect("a free port");
    let (own_port, count) = (
        listener.local_addr().expect("bound").port(),
        Arc::new(AtomicUsize::new(0)),
    );
    let seen = count.clone();
    tokio::spawn(async move {
        while let Ok((mut from, _)) = listener.accept().await {
            seen.fetch_add(1, Ordering::Relaxed);
            tokio::spawn(async move {
                let mut to = TcpStream::connect(("127.0.0.1", port)).await.expect("it listens");
                let _ = tokio::io::copy_bidirectional(&mut from, &mut to).await;
            });
        }
    });
    (own_port, count)
}

/// Each login has a connection of its own, so their number is what an answer's time can tell.
#[tokio::test]
async fn sec_1_a_locked_user_costs_the_directory_what_an_unknown_one_does() {
    let Some(slapd) = Slapd::start() else { return };
    let (port, connections) = counted(slapd.port).await;
    let options = LdapOptions {
        url: format!("ldap://127.0.0.1:{port}"),
        ..slapd.options()
    };
    let (service, _, _) = service_with(options).await;
    for _ in 0..10 {
        service.login(in_corp("alice", "wrong"), None).await;
    }
    for user in ["alice", "nobody"] {
        let before = connections.load(Ordering::Relaxed);
        let refused = service.login(in_corp(user, "alices-password"), None).await;
        assert_eq!(refused.status, StatusCode::UNAUTHORIZED);
        assert_eq!(connections.load(Ordering::Relaxed), before + 1, "{user}");
    }
}

#[tokio::test]
async fn a_directory_is_not_written_to() {
    let Some(slapd) = Slapd::start() else { return };
    let (service, admin, domain) = service_with(slapd.options()).await;
    let alice = user_named(&service, &admin, &domain, "alice").await.expect("found");
    let listed = service.get(&admin, &format!("/v3/groups?domain_id={domain}")).await;
    let group = listed.body["groups"][0]["id"].as_str().expect("found").to_owned();
    for (method, path, body) in [
        (
            "POST",
            "/v3/users".to_owned(),
            json!({ "user": { "name": "n", "domain_id": domain } }),
        ),
        (
            "PATCH",
            format!("/v3/users/{alice}"),
            json!({ "user": { "password": "new" } }),
        ),
        (
            "PATCH",
            format!("/v3/users/{alice}"),
            json!({ "user": { "name": "new" } }),
        ),
        (
            "POST",
            "/v3/groups".to_owned(),
            json!({ "group": { "name": "n", "domain_id": domain } }),
        ),
        (
            "PATCH",
            format!("/v3/groups/{group}"),
            json!({ "group": { "name": "new" } }),
        ),
        ("PUT", format!("/v3/groups/{group}/users/{alice}"), json!(null)),
        ("DELETE", format!("/v3/groups/{group}/users/{alice}"), json!(null)),
    ] {
        let body = (!body.is_null()).then_some(body);
        let answer = service.ask(&admin, method, &path, body).await;
        assert_eq!(answer.status, StatusCode::FORBIDDEN, "{method} {path}: {}", answer.body);
    }
    let body = json!({ "user": { "original_password": "alices-password", "password": "new" } });
    let changed = service
        .send("POST", &format!("/v3/users/{alice}/password"), &[], Some(body))
        .await;
    assert_eq!(changed.status, StatusCode::UNAUTHORIZED);
    for many in ["domains", "users", "groups"] {
        let names = service.restricted(&admin, many, "ldap").await;
        assert!(
            !names.is_empty() && !names.iter().any(|name| name == "admin" || name == "Default"),
            "{names:?}"
        );
    }
    // Other domains are as they were.
    let local = json!({ "user": { "name": "local", "password": PASSWORD } });
    assert_eq!(
        service.ask(&admin, "POST", "/v3/users", Some(local)).await.status,
        StatusCode::CREATED
    );
}

#[tokio::test]
async fn whoever_leaves_the_directory_is_shut_out() {
    let Some(mut slapd) = Slapd::start() else { return };
    let (service, _, _) = service_with(slapd.options()).await;
    let alice = service.login(in_corp("alice", "alices-password"), None).await.token();
    let bob = service.login(in_corp("bob (x)*", "bobs-password"), None).await.token();
    let mut root = slapd.root().await;
    let gone = root.delete("uid=alice,ou=people,dc=example,dc=org").await;
    gone.expect("answered").success().expect("removed");
    assert!(
        service.identity.validate_token(&alice).await.is_ok(),
        "not looked after yet"
    );
    for shut_out in [false, true] {
        service.identity.refresh_directories().await.expect("answered");
        let judged = service.identity.validate_token(&alice).await;
        assert_eq!(judged.is_err(), shut_out, "one pass may err");
    }
    assert!(service.identity.validate_token(&bob).await.is_ok());
    // A directory that is away is no reason to shut anybody out, and none to let anybody in.
    slapd.stop();
    assert!(service.identity.refresh_directories().await.is_err());
    assert!(service.identity.validate_token(&bob).await.is_ok());
    let answer = service.login(in_corp("bob (x)*", "bobs-password"), None).await;
    assert_eq!(answer.status, StatusCode::SERVICE_UNAVAILABLE, "{}", answer.body);
    assert!(answer.headers.contains_key("retry-after"));
}

#[tokio::test]
async fn sec_1_certificates_are_checked() {
    let Some(slapd) = Slapd::start() else { return };
    let trusted = std::fs::read(slapd.folder.path().join("certificate.pem")).expect("written");
    let other = tempfile::tempdir().expect("a temporary folder");
    let foreign = std::fs::read(certificate(other.path()).0).expect("written");
    let secure = format!("ldaps://localhost:{}", slapd.secure_port);
    let plain = format!("ldap://localhost:{}", slapd.port);
    let secure_6 = format!("ldaps://[::1]:{}", slapd.secure_port);
    let plain_6 = format!("ldap://[::1]:{}", slapd.port);
    let by_address = [
        (&secure_6, false, &trusted, StatusCode::CREATED),
        (&plain_6, true, &trusted, StatusCode::CREATED),
        (&secure_6, false, &foreign, StatusCode::SERVICE_UNAVAILABLE),
    ];
    let by_address = by_address.into_iter().filter(|_| has_ipv6());
    let by_name = [
        (&secure, false, &trusted, StatusCode::CREATED),
        (&plain, true, &trusted, StatusCode::CREATED),
        (&secure, false, &foreign, StatusCode::SERVICE_UNAVAILABLE),
        (&plain, true, &foreign, StatusCode::SERVICE_UNAVAILABLE),
    ];
    for (url, start_tls, ca, wanted) in by_name.into_iter().chain(by_address) {
        let options = LdapOptions {
            url: url.clone(),
            start_tls,
            ca_pem: Some(ca.clone()),
            ..slapd.options()
        };
        let (service, _, _) = service_with(options).await;
        let answer = service.login(in_corp("alice", "alices-password"), None).await;
        assert_eq!(answer.status, wanted, "{url} {start_tls}: {}", answer.body);
    }
}

/// Active Directory's ids are bytes: whoever has one is found again, by refreshes and by logins with the id.
#[tokio::test]
async fn a_user_with_a_binary_id_stays() {
    let guid = "dn: uid=carol,ou=people,dc=example,dc=org\nobjectClass: inetOrgPerson\nobjectClass: guided\nuid: carol\n\
        cn: Carol\nsn: C\nuserPassword: carols-password\nobjectGUID:: kDlfAJKqTUG8/xIAgP7/AA==\n";
    let Some(slapd) = Slapd::with(guid) else { return };
    let options = LdapOptions {
        user_id_attribute: "objectGUID".into(),
        user_filter: "(objectClass=guided)".into(),
        ..slapd.options()
    };
    let (service, _, _) = service_with(options).await;
    let login = service.login(in_corp("carol", "carols-password"), None).await;
    assert_eq!(login.status, StatusCode::CREATED, "{}", login.body);
    for _ in 0..3 {
        service.identity.refresh_directories().await.expect("answered");
        service
            .identity
            .validate_token(&login.token())
            .await
            .expect("still there");
    }
    let id = &login.body["token"]["user"]["id"];
    let by_id = json!({ "user": { "id": id, "password": "carols-password" } });
    let by_id = json!({ "methods": ["password"], "password": by_id });
    let again = service.login(by_id, None).await;
    assert_eq!(again.body["token"]["user"]["id"], *id, "{}", again.body);
}

/// Who may not see anybody is told the same as if there were nobody.
#[tokio::test]
async fn a_directory_that_shows_nobody_shuts_nobody_out() {
    let Some(mut slapd) = Slapd::start() else {
        return;
    };
    let (service, _, _) = service_with(slapd.as_searcher()).await;
    let alice = service.login(in_corp("alice", "alices-password"), None).await.token();
    slapd.stop();
    slapd.start_again(
        "access to attrs=userPassword by anonymous auth by * none\n\
         access to dn.children=\"ou=people,dc=example,dc=org\" by * none\naccess to * by * read",
    );
    for _ in 0..3 {
        service.identity.refresh_directories().await.expect("answered");
        assert!(service.identity.validate_token(&alice).await.is_ok());
    }
    let problems = service.identity.directory_problems().await.expect("read");
    assert!(
        matches!(&problems[..], [one] if one.contains("domain corp no longer returns any users")),
        "{problems:?}"
    );

    // Shown again, and alice has left meanwhile: the only one who is known here.
    slapd.stop();
    slapd.start_again("");
    let mut root = slapd.root().await;
    let gone = root.delete("uid=alice,ou=people,dc=example,dc=org").await;
    gone.expect("answered").success().expect("removed");
    service.identity.refresh_directories().await.expect("answered");
    assert!(service.identity.validate_token(&alice).await.is_ok());
    assert_eq!(
        service.identity.directory_problems().await.expect("read"),
        Vec::<String>::new()
    );
    // A pass that fails is none: the two must follow each other.
    slapd.stop();
    assert!(service.identity.refresh_directories().await.is_err());
    let problems = service.identity.directory_problems().await.expect("read");
    assert!(
        matches!(&problems[..], [one] if one.contains("is unavailable")),
        "{problems:?}"
    );
    slapd.start_again("");
    for shut_out in [false, true] {
        service.identity.refresh_directories().await.expect("answered");
        assert_eq!(service.identity.validate_token(&alice).await.is_err(), shut_out);
    }
}

/// An access list that hides the groups took every role that came by one, from everybody at the next refresh.
#[tokio::test]
async fn a_directory_that_hides_its_groups_takes_nobody_out_of_them() {
    let Some(mut slapd) = Slapd::start() else {
        return;
    };
    let (service, admin, _) = service_with(slapd.as_searcher()).await;
    let login = || service.login(in_corp("alice", "alices-password"), None);
    let alice = login().await.body["token"]["user"]["id"].clone();
    let groups = async || {
        let path = format!("/v3/users/{}/groups", alice.as_str().expect("logged in"));
        let told = service.get(&admin, &path).await;
        told.body["groups"].as_array().map(Vec::len)
    };
    assert_eq!(groups().await, Some(1));
    slapd.stop();
    slapd.start_again(
        "access to attrs=userPassword by anonymous auth by * none\n\
         access to dn.children=\"ou=groups,dc=example,dc=org\" by * none\naccess to * by * read",
    );
    for _ in 0..3 {
        service.identity.refresh_directories().await.expect("answered");
        assert_eq!(login().await.status, StatusCode::CREATED);
        assert_eq!(groups().await, Some(1));
    }
    let problems = service.identity.directory_problems().await.expect("read");
    assert!(
        matches!(&problems[..], [one] if one.contains("domain corp no longer returns any groups")),
        "{problems:?}"
    );

    // Shown again, and alice has left hers meanwhile.
    slapd.stop();
    slapd.start_again("");
    let mut root = slapd.root().await;
    let nobody = std::collections::HashSet::from(["cn=nobody"]);
    let change = vec![Mod::Replace("member", nobody)];
    let changed = root.modify("cn=writers,ou=groups,dc=example,dc=org", change).await;
    changed.expect("answered").success().expect("done");
    for left in [1, 0] {
        service.identity.refresh_directories().await.expect("answered");
        assert_eq!(groups().await, Some(left), "one pass may err");
    }
    let problems = service.identity.directory_problems().await.expect("read");
    assert_eq!(problems, Vec::<String>::new());
}

/// Only "wrong password" is one.
#[tokio::test]
async fn a_directory_that_is_away_or_refuses_everybody_locks_nobody() {
    let Some(mut slapd) = Slapd::start() else { return };
    let options = LdapOptions {
        bind_dn: None,
        bind_password: None,
        ..slapd.options()
    };
    let (service, _, _) = service_with(options).await;
    let first = service.login(in_corp("alice", "alices-password"), None).await;
    assert_eq!(first.status, StatusCode::CREATED, "{}", first.body);
    for (settings, wanted) in [
        (None, StatusCode::SERVICE_UNAVAILABLE),
        // It is unwilling to perform any bind with a password, as others are for locked accounts.
        (Some("restrict bind"), StatusCode::UNAUTHORIZED),
    ] {
        slapd.stop();
        if let Some(settings) = settings {
            slapd.start_again(settings);
        }
        for _ in 0..12 {
            let refused = service.login(in_corp("alice", "alices-password"), None).await;
            assert_eq!(refused.status, wanted, "{}", refused.body);
        }
        if settings.is_none() {
            slapd.start_again("");
        }
    }
    slapd.stop();
    slapd.start_again("");
    let again = service.login(in_corp("alice", "alices-password"), None).await;
    assert_eq!(again.status, StatusCode::CREATED, "{}", again.body);
}

/// Directories end an answer at a limit of their own, 500 entries as Debian's slapd comes.
#[tokio::test]
async fn a_listing_shows_all_whatever_one_answer_may_hold() {
    const PEOPLE: usize = 2000;
    let person = |number| {
        format!(
            "dn: uid=p{number},ou=people,dc=example,dc=org\nobjectClass: inetOrgPerson\nuid: p{number}\ncn: P\nsn: P\n\n"
        )
    };
    let Some(mut slapd) = Slapd::with(&(0..PEOPLE).map(person).collect::<String>()) else {
        return;
    };
    let options = LdapOptions {
        bind_dn: None,
        bind_password: None,
        entries_max: 3000,
        ..slapd.options()
    };
    // For one answer 500, for all pages together as many as there are.
    for (settings, least, most) in [
        (
            "limits * size.soft=500 size.hard=500 size.pr=500 size.prtotal=unlimited",
            PEOPLE,
            PEOPLE + 2,
        ),
        ("limits * size=300 size.prtotal=300", 1, 300),
    ] {
        slapd.stop();
        slapd.start_again(settings);
        let (service, admin, domain) = service_with(options.clone()).await;
        let listed = service.get(&admin, &format!("/v3/users?domain_id={domain}")).await;
        assert_eq!(listed.status, StatusCode::OK, "{}", listed.body);
        let listed = listed.body["users"].as_array().map_or(0, Vec::len);
        assert!((least..=most).contains(&listed), "{settings}: {listed}");
    }
    let few = LdapOptions {
        entries_max: 700,
        ..options
    };
    slapd.stop();
    slapd.start_again("limits * size=unlimited");
    let (service, admin, domain) = service_with(few).await;
    let listed = service.get(&admin, &format!("/v3/users?domain_id={domain}")).await;
    assert_eq!(listed.body["users"].as_array().map(Vec::len), Some(700));
}
