//! Tests of the smaller endpoints: versions, flavors, key pairs and limits.

use axum::body::Body;
use http::{Request, StatusCode};
use serde_json::{Value, json};

use crate::ComputeOptions;
use crate::testing::{World, order};

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl me@home";

#[tokio::test(start_paused = true)]
async fn anybody_learns_the_versions() {
    let world = World::new(ComputeOptions::default());
    let get = async |path: &str| {
        world
            .send(Request::get(path).body(Body::empty()).expect("a request"))
            .await
    };
    let all = get("/").await;
    assert_eq!(
        (all.status, &all.body["versions"][0]["version"]),
        (StatusCode::OK, &json!("2.96"))
    );
    for path in ["/v2.1", "/v2.1/"] {
        let one = get(path).await;
        assert_eq!(one.body["version"]["links"][0]["href"], "http://h:8774/v2.1/", "{path}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_answer_says_its_version() {
    let world = World::new(ComputeOptions::default());
    let answer = world.ask_at(60, "p-reader", "GET", "/flavors", None).await;
    assert_eq!(answer.headers["openstack-api-version"], "compute 2.60");
    assert_eq!(answer.headers["x-openstack-nova-api-version"], "2.60");
    let refused = world.ask_at(97, "p-reader", "GET", "/flavors", None).await;
    assert_eq!(refused.status, StatusCode::NOT_ACCEPTABLE);
    assert!(
        refused.body["computeFault"]["message"]
            .as_str()
            .is_some_and(|text| text.contains("2.96"))
    );
}

#[tokio::test(start_paused = true)]
async fn the_zone_is_available_only_while_a_host_is_up() {
    let world = World::new(ComputeOptions::default());
    let available = async || {
        let zones = world.get("p-reader", "/os-availability-zone").await;
        zones.body["availabilityZoneInfo"][0]["zoneState"]["available"].as_bool()
    };
    assert_eq!(available().await, Some(false));
    world.host("a", 1).await;
    assert_eq!(available().await, Some(true));
    tokio::time::advance(std::time::Duration::from_secs(60)).await;
    assert_eq!(available().await, Some(false));
}

#[tokio::test(start_paused = true)]
async fn flavors_are_there_from_the_start() {
    let world = World::new(ComputeOptions::default());
    let all = world.get("p-reader", "/flavors/detail?is_public=None").await;
    let names: Vec<_> = all.body["flavors"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|flavor| &flavor["name"])
        .collect();
    assert_eq!(names, ["m1.tiny", "m1.small", "m1.medium", "m1.large", "m1.xlarge"]);
    assert_eq!(world.get("p-reader", "/flavors/1").await.body["flavor"]["ram"], 512);
    let by_name = world.get("p-reader", "/flavors/m1.tiny").await;
    assert_eq!(by_name.status, StatusCode::NOT_FOUND);
    let page = world.get("p-reader", "/flavors?limit=2&marker=1").await.body;
    assert_eq!(
        (
            page["flavors"].as_array().map(Vec::len),
            page["flavors"][0]["id"].as_str()
        ),
        (Some(2), Some("2"))
    );
    assert!(
        page["flavors_links"][0]["href"]
            .as_str()
            .is_some_and(|next| next.contains("marker=3"))
    );
}

#[tokio::test(start_paused = true)]
async fn key_pairs_belong_to_their_user() {
    let world = World::new(ComputeOptions::default());
    let body = |name: &str, key: &str| Some(json!({ "keypair": { "name": name, "public_key": key } }));
    let made = world
        .ask("p-member", "POST", "/os-keypairs", body("me@home.x", KEY))
        .await;
    assert_eq!(made.status, StatusCode::CREATED, "{made:?}");
    assert_eq!(made.body["keypair"]["public_key"], KEY);
    let again = world
        .ask("p-member", "POST", "/os-keypairs", body("me@home.x", KEY))
        .await;
    assert_eq!(again.status, StatusCode::CONFLICT);
    for wrong in [
        body("x", "no key"),
        body("a/b", KEY),
        Some(json!({ "keypair": { "name": "x" } })),
        None,
    ] {
        let answer = world.ask("p-member", "POST", "/os-keypairs", wrong.clone()).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{wrong:?}");
    }
    let shown = world.get("p-member", "/os-keypairs/me@home.x").await;
    assert_eq!(shown.body["keypair"]["user_id"], "p-member");
    assert_eq!(
        world.get("p-reader", "/os-keypairs/me@home.x").await.status,
        StatusCode::NOT_FOUND
    );
    assert_eq!(
        world.get("p-reader", "/os-keypairs?user_id=p-member").await.status,
        StatusCode::FORBIDDEN
    );
    let all = world.get("admin-admin", "/os-keypairs?user_id=p-member").await;
    assert_eq!(all.body["keypairs"][0]["keypair"]["name"], "me@home.x");
    let mut ordered = order("vm", (1, 1));
    ordered["server"]["key_name"] = json!("me@home.x");
    assert_eq!(
        world.ask("p-member", "POST", "/servers", Some(ordered)).await.status,
        StatusCode::ACCEPTED
    );
    for status in [StatusCode::NO_CONTENT, StatusCode::NOT_FOUND] {
        assert_eq!(
            world
                .ask("p-member", "DELETE", "/os-keypairs/me@home.x", None)
                .await
                .status,
            status
        );
    }
}

/// Terraform's provider lets the service make a key when it is given none.
#[tokio::test(start_paused = true)]
async fn older_clients_are_given_a_key() {
    let world = World::new(ComputeOptions::default());
    let body = json!({ "keypair": { "name": "made" } });
    let made = world.ask_at(1, "p-member", "POST", "/os-keypairs", Some(body)).await;
    assert_eq!(made.status, StatusCode::OK, "{made:?}");
    let private = made.body["keypair"]["private_key"].as_str().expect("the private half");
    assert!(private.starts_with("-----BEGIN OPENSSH PRIVATE KEY-----"));
    let shown = world.ask_at(1, "p-member", "GET", "/os-keypairs/made", None).await;
    assert_eq!(shown.body["keypair"]["public_key"], made.body["keypair"]["public_key"]);
    assert!(shown.body["keypair"].get("private_key").is_none());
}

#[tokio::test(start_paused = true)]
async fn limits_say_what_is_used() {
    let world = World::new(ComputeOptions::default());
    world
        .ask("p-member", "POST", "/servers", Some(order("vm", (2, 2))))
        .await;
    let limits = async |token: &str, path: &str| world.ask_at(1, token, "GET", path, None).await;
    let own = limits("p-reader", "/limits?reserved=False").await.body["limits"]["absolute"].clone();
    assert_eq!(
        (&own["totalInstancesUsed"], &own["totalRAMUsed"]),
        (&json!(2), &json!(1024))
    );
    assert_eq!(
        (&own["maxTotalInstances"], &own["maxPersonality"]),
        (&json!(10), &json!(0))
    );
    assert_eq!(
        limits("q-reader", "/limits?tenant_id=p").await.status,
        StatusCode::FORBIDDEN
    );
    assert_eq!(
        limits("admin-admin", "/limits?tenant_id=p").await.status,
        StatusCode::OK
    );
}

#[tokio::test(start_paused = true)]
async fn identitys_limits_count_where_there_are_any() {
    let world = World::new(ComputeOptions::default());
    for (resource, project, most) in [
        ("servers", None, 2),
        ("servers", Some("q"), 3),
        ("class:VCPU", None, -1),
        ("server_key_pairs", None, 1),
        ("server_metadata_items", None, 1000),
    ] {
        world.identity.limit("compute", resource, project, most).await;
    }
    for (project, servers) in [("p", 2_usize), ("q", 3)] {
        let limits = world.get(&format!("{project}-reader"), "/limits").await.body["limits"]["absolute"].clone();
        for (name, most) in [
            ("maxTotalInstances", json!(servers)),
            ("maxTotalCores", json!(-1)),
            ("maxTotalRAMSize", json!(51_200)),
            ("maxTotalKeypairs", json!(1)),
            ("maxServerMeta", json!(128)),
        ] {
            assert_eq!(limits[name], most, "{project}: {name}");
        }
        let token = format!("{project}-member");
        for (count, said) in [(servers + 1, StatusCode::FORBIDDEN), (servers, StatusCode::ACCEPTED)] {
            let made = world
                .ask(&token, "POST", "/servers", Some(order("vm", (count, count))))
                .await;
            assert_eq!(made.status, said, "{project}: {count}");
        }
    }
    for (name, said) in [("a", StatusCode::CREATED), ("b", StatusCode::FORBIDDEN)] {
        let body = json!({ "keypair": { "name": name, "public_key": KEY } });
        let made = world.ask("p-member", "POST", "/os-keypairs", Some(body)).await;
        assert_eq!(made.status, said, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn who_names_a_network_is_told_what_works() {
    let world = World::new(ComputeOptions::default());
    assert_eq!(
        world.ask_at(35, "p-member", "GET", "/os-networks", None).await.status,
        200
    );
    for path in ["/os-networks", "/os-networks/private"] {
        let answer = world.ask_at(36, "p-member", "GET", path, None).await;
        assert_eq!(answer.status, StatusCode::NOT_FOUND);
        let message: &Value = &answer.body["itemNotFound"]["message"];
        assert!(
            message
                .as_str()
                .is_some_and(|text| text.contains("Network or Block Storage API")),
            "{message}"
        );
    }
}
