//! Tests of lists, pagination and visibility.

use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use serde_json::{Value, json};
use store::RecordCondition;
use uuid::Uuid;

use crate::entry::Entry;
use crate::rows::names;
use crate::testing::{World, order};
use crate::{ComputeOptions, Quota};

fn world() -> World {
    let quota = Quota {
        instances: 1000,
        cores: 1000,
        ram_mib: 1_000_000,
        ..Quota::default()
    };
    World::new(ComputeOptions {
        quota,
        ..ComputeOptions::default()
    })
}

async fn make(world: &World, token: &str, name: &str, count: usize) {
    let made = world
        .ask(token, "POST", "/servers", Some(order(name, (count, count))))
        .await;
    assert_eq!(made.status, StatusCode::ACCEPTED, "{made:?}");
    world.cluster.clock.advance_ms(1000);
}

fn names_in(body: &Value) -> Vec<&str> {
    let list = body["servers"].as_array().unwrap_or_else(|| panic!("{body}"));
    list.iter()
        .map(|server| server["name"].as_str().expect("a name"))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn pages_follow_each_other_to_the_end() {
    let world = world();
    make(&world, "p-member", "a", 3).await;
    make(&world, "q-member", "other", 2).await;
    make(&world, "p-member", "b", 2).await;
    let all = world.get("p-reader", "/servers").await;
    assert_eq!(names_in(&all.body), ["b-2", "b-1", "a-3", "a-2", "a-1"]);
    assert!(all.body.get("servers_links").is_none());
    let (mut path, mut seen) = ("/servers?limit=2&name=^[ab]".to_owned(), Vec::new());
    loop {
        let page = world.get("p-reader", &path).await.body;
        seen.extend(names_in(&page).into_iter().map(str::to_owned));
        let Some(next) = page["servers_links"][0]["href"].as_str() else {
            break;
        };
        path = next
            .strip_prefix("http://h:8774/v2.1")
            .expect("the service's own address")
            .to_owned();
    }
    assert_eq!(seen, ["b-2", "b-1", "a-3", "a-2", "a-1"]);
    let everybodys = world.get("admin-admin", "/servers?all_tenants=1&limit=6").await.body;
    assert_eq!(
        names_in(&everybodys),
        ["b-2", "b-1", "other-2", "other-1", "a-3", "a-2"]
    );
    assert!(everybodys["servers_links"][0]["href"].is_string());
    let one = world.get("p-reader", "/servers/detail?name=a-2&deleted=False").await;
    assert_eq!(names_in(&one.body), ["a-2"]);
    let nobody = world
        .get("p-reader", "/servers?marker=99999999-9999-4999-8999-999999999999")
        .await;
    assert_eq!(nobody.status, StatusCode::BAD_REQUEST);
}

#[tokio::test(start_paused = true)]
async fn another_projects_machines_are_not_there() {
    let world = world();
    make(&world, "p-member", "vm", 1).await;
    let id = world.get("p-member", "/servers").await.body["servers"][0]["id"]
        .as_str()
        .expect("an id")
        .to_owned();
    for path in [
        format!("/servers/{id}"),
        format!("/servers/{id}/os-instance-actions"),
        "/servers/vm".into(),
    ] {
        assert_eq!(
            world.get("q-admin", &path).await.status,
            StatusCode::NOT_FOUND,
            "{path}"
        );
    }
    let deleted = world.ask("q-admin", "DELETE", &format!("/servers/{id}"), None).await;
    assert_eq!(deleted.status, StatusCode::NOT_FOUND);
    assert_eq!(
        world.get("q-member", "/servers?all_tenants=1").await.status,
        StatusCode::FORBIDDEN
    );
    let first = "/servers?all_tenants=1&name=((a{999}){999}){999}";
    assert_eq!(
        world.get("q-member", first).await.status,
        StatusCode::FORBIDDEN,
        "who may not ask has nothing prepared"
    );
    let read_only = world.ask("p-reader", "DELETE", &format!("/servers/{id}"), None).await;
    assert_eq!(read_only.status, StatusCode::FORBIDDEN);
    // Whoever administers the cluster sees them, and where they are.
    let all = world.get("admin-admin", "/servers/detail?all_tenants=True").await;
    assert_eq!(names_in(&all.body), ["vm"]);
    let shown = world.get("admin-admin", &format!("/servers/{id}")).await.body;
    assert!(shown["server"].get("OS-EXT-SRV-ATTR:host").is_some());
    let shown = world.get("p-member", &format!("/servers/{id}")).await.body;
    assert!(shown["server"].get("OS-EXT-SRV-ATTR:host").is_none());
}

/// Spoils a machine's row, so that whoever reads it fails.
async fn spoil(world: &World, id: &str) {
    let id: Uuid = id.parse().expect("an id");
    let mut entry = Entry::default();
    entry.put_bytes(names::server(id), RecordCondition::Any, Bytes::from_static(b"?"));
    world.compute.commit(entry).await.expect("it is written");
}

/// A cluster has many machines, and each of them would be a question of its own.
#[tokio::test(start_paused = true)]
async fn a_list_of_one_project_or_host_reads_no_other_machines() {
    let world = world();
    for (host, project) in [("h1", "p"), ("h2", "q")] {
        let mut host = world.host(host, 3).await;
        let _held = tokio::time::timeout(Duration::from_millis(100), host.poll()).await;
        make(&world, &format!("{project}-member"), project, 3).await;
    }
    let path = "/servers?all_tenants=1&host=h2";
    let on_second = world.get("admin-admin", path).await.body;
    assert_eq!(names_in(&on_second), ["q-3", "q-2", "q-1"]);
    let page = world.get("admin-admin", &format!("{path}&limit=2")).await.body;
    assert_eq!(names_in(&page), ["q-3", "q-2"]);
    let next = page["servers_links"][0]["href"].as_str().expect("there is more");
    let next = next
        .strip_prefix("http://h:8774/v2.1")
        .expect("the service's own address");
    let page = world.get("admin-admin", next).await.body;
    assert_eq!((names_in(&page), page.get("servers_links")), (vec!["q-1"], None));

    let others = world.get("p-member", "/servers").await.body;
    spoil(&world, others["servers"][0]["id"].as_str().expect("an id")).await;
    let all = world.get("admin-admin", "/servers?all_tenants=1").await;
    assert_eq!(all.status, StatusCode::INTERNAL_SERVER_ERROR);
    for path in [
        path,
        "/servers?all_tenants=1&project_id=q",
        "/servers?all_tenants=1&tenant_id=q&host=h2",
    ] {
        let found = world.get("admin-admin", path).await;
        assert_eq!(found.status, StatusCode::OK, "{path}");
        assert_eq!(names_in(&found.body), ["q-3", "q-2", "q-1"], "{path}");
    }
    for nobodys in [
        "project_id=q/",
        "project_id=",
        "host=h",
        "host=h2/",
        "project_id=q&host=h1",
    ] {
        let found = world
            .get("admin-admin", &format!("/servers?all_tenants=1&{nobodys}"))
            .await;
        assert_eq!(found.status, StatusCode::OK, "{nobodys}");
        assert_eq!(names_in(&found.body), [""; 0], "{nobodys}");
    }
}

/// It often has passwords in it. Who reads the whole cluster's state needs none of them.
#[tokio::test(start_paused = true)]
async fn sec_1_user_data_is_shown_to_administrators_alone() {
    let world = world();
    let mut ordered = order("vm", (1, 1));
    ordered["server"]["user_data"] = json!("c2VjcmV0");
    let made = world.ask("p-member", "POST", "/servers", Some(ordered)).await;
    let path = format!("/servers/{}", made.server());
    for (who, seen) in [("admin-admin", Some(&json!("c2VjcmV0"))), ("system-reader", None)] {
        let shown = world.get(who, &path).await.body;
        let server = shown["server"].as_object().expect("a server");
        assert!(server.contains_key("OS-EXT-SRV-ATTR:host"), "{who}");
        assert_eq!(server.get("OS-EXT-SRV-ATTR:user_data"), seen, "{who}");
    }
}
