//! Tests of a VM's lifecycle, from creation to deletion.

use std::time::Duration;

use http::StatusCode;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::ComputeOptions;
use crate::testing::{Agent, LARGE_IMAGE, World, audit, order};

const TOKEN: &str = "p-member";

/// A world with one host that has room for seven machines.
pub(super) async fn world() -> (World, Agent) {
    let world = World::new(ComputeOptions::default());
    let mut host = world.host("h1", 7).await;
    // The first poll tells what it has room for.
    let empty = tokio::time::timeout(Duration::from_secs(1), host.poll()).await;
    assert!(empty.is_err(), "there is nothing for it yet");
    (world, host)
}

async fn show(world: &World, id: &str) -> Value {
    world.get(TOKEN, &format!("/servers/{id}")).await.body["server"].clone()
}

async fn act(world: &World, id: &str, action: Value) -> StatusCode {
    world
        .ask(TOKEN, "POST", &format!("/servers/{id}/action"), Some(action))
        .await
        .status
}

#[tokio::test(start_paused = true)]
async fn a_machine_lives_as_its_user_wants() {
    let (world, mut host) = world().await;
    let mut ordered = order("My VM", (1, 1));
    ordered["server"]["user_data"] = json!("aGk=");
    let made = world.ask(TOKEN, "POST", "/servers", Some(ordered)).await;
    assert_eq!(made.status, StatusCode::ACCEPTED, "{made:?}");
    let id = made.server();
    assert_eq!(made.headers["location"], format!("http://h:8774/v2.1/servers/{id}"));
    let building = show(&world, &id).await;
    assert_eq!(
        (&building["status"], &building["addresses"]),
        (&json!("BUILD"), &json!({}))
    );

    host.step().await;
    let told = host.machines.values().next().expect("it was told").clone();
    assert_eq!(told.id.to_string(), id);
    assert_eq!(
        (told.hostname.as_str(), told.user_data.as_deref()),
        ("my-vm", Some("aGk="))
    );
    assert_eq!(
        (told.vcpus, told.memory_mib, told.image.ticket.as_str()),
        (1, 512, "for h1")
    );
    let active = show(&world, &id).await;
    assert_eq!(active["status"], "ACTIVE");
    let address = &active["addresses"]["private"][0];
    assert_eq!(address["addr"], told.ports[0].address.to_string());
    assert_eq!(address["OS-EXT-IPS-MAC:mac_addr"], told.ports[0].mac.to_string());

    for (action, while_under_way, then) in [
        (json!({ "os-stop": null }), "ACTIVE", "SHUTOFF"),
        (json!({ "os-start": null }), "SHUTOFF", "ACTIVE"),
        (json!({ "reboot": { "type": "SOFT" } }), "REBOOT", "ACTIVE"),
        (json!({ "reboot": { "type": "HARD" } }), "HARD_REBOOT", "ACTIVE"),
    ] {
        assert_eq!(act(&world, &id, action.clone()).await, StatusCode::ACCEPTED, "{action}");
        assert_eq!(show(&world, &id).await["status"], while_under_way, "{action}");
        let again = act(&world, &id, json!({ "os-stop": null })).await;
        assert_eq!(again, StatusCode::CONFLICT, "one thing at a time");
        host.step().await;
        assert_eq!(show(&world, &id).await["status"], then, "{action}");
    }
    assert_eq!(
        act(&world, &id, json!({ "os-start": null })).await,
        StatusCode::CONFLICT
    );
    assert_eq!(
        act(&world, &id, json!({ "createBackup": null })).await,
        StatusCode::BAD_REQUEST
    );
    assert_eq!(act(&world, &id, json!({})).await, StatusCode::BAD_REQUEST);

    let path = format!("/servers/{id}/os-instance-actions");
    let actions = world.get(TOKEN, &path).await.body["instanceActions"].clone();
    let names: Vec<_> = actions
        .as_array()
        .expect("a list")
        .iter()
        .map(|action| action["action"].clone())
        .collect();
    assert_eq!(names, ["reboot", "reboot", "start", "stop", "create"]);
    let request = actions[4]["request_id"].as_str().expect("an id");
    let creation = world.get(TOKEN, &format!("{path}/{request}")).await.body["instanceAction"].clone();
    let events: Vec<_> = creation["events"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|event| &event["event"])
        .collect();
    assert_eq!(events, ["conductor_schedule", "compute_start_domain"]);

    audit(&world).await;
    let host = tokio::spawn(host.run());
    let gone = world.ask(TOKEN, "DELETE", &format!("/servers/{id}"), None).await;
    assert_eq!(gone.status, StatusCode::NO_CONTENT);
    assert_eq!(
        world.get(TOKEN, &format!("/servers/{id}")).await.status,
        StatusCode::NOT_FOUND
    );
    assert_eq!(audit(&world).await, []);
    host.abort();
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_machine_waits_for_its_host_but_not_for_ever() {
    let (world, mut host) = world().await;
    let id = world
        .ask(TOKEN, "POST", "/servers", Some(order("vm", (1, 1))))
        .await
        .server();
    host.step().await;
    let asked = Instant::now();
    let answer = world.ask(TOKEN, "DELETE", &format!("/servers/{id}"), None).await;
    assert_eq!((answer.status, asked.elapsed().as_secs()), (StatusCode::NO_CONTENT, 2));
    // Terraform accepts this status while it waits.
    let dying = show(&world, &id).await;
    assert_eq!(
        (&dying["status"], &dying["OS-EXT-STS:task_state"]),
        (&json!("ACTIVE"), &json!("deleting"))
    );
    assert_eq!(
        audit(&world).await.len(),
        1,
        "its address and its place stay until nothing is left of it"
    );
    host.step().await;
    assert_eq!(audit(&world).await, []);
}

#[tokio::test(start_paused = true)]
async fn without_room_a_machine_says_so_and_counts_until_it_is_deleted() {
    let (world, mut host) = world().await;
    let answer = world.ask(TOKEN, "POST", "/servers", Some(order("vm", (9, 9)))).await;
    assert_eq!(answer.status, StatusCode::ACCEPTED, "{answer:?}");
    host.step().await;
    let list = world.get(TOKEN, "/servers/detail").await.body["servers"].clone();
    let list = list.as_array().expect("a list");
    let names: Vec<_> = list
        .iter()
        .map(|server| server["name"].as_str().expect("a name"))
        .collect();
    assert_eq!(
        names,
        ["vm-9", "vm-8", "vm-7", "vm-6", "vm-5", "vm-4", "vm-3", "vm-2", "vm-1"]
    );
    let status = |status: &str| {
        list.iter()
            .filter(|server| server["status"] == status)
            .collect::<Vec<_>>()
    };
    assert_eq!((status("ACTIVE").len(), status("ERROR").len()), (7, 2));
    let lost = status("ERROR")[0];
    let fault = lost["fault"]["message"].as_str().expect("a reason");
    assert!(fault.starts_with("No valid host was found."), "{fault}");
    assert_eq!(lost["hostId"], "");
    audit(&world).await;
    // Two more than nine are too many, and one is not.
    let over = world.ask(TOKEN, "POST", "/servers", Some(order("more", (2, 2)))).await;
    assert_eq!(over.status, StatusCode::FORBIDDEN, "{over:?}");
    let some = world.ask(TOKEN, "POST", "/servers", Some(order("more", (1, 5)))).await;
    assert_eq!(some.status, StatusCode::ACCEPTED, "{some:?}");
    assert_eq!(audit(&world).await.len(), 10);
    let id = lost["id"].as_str().expect("an id");
    assert_eq!(
        act(&world, id, json!({ "reboot": { "type": "HARD" } })).await,
        StatusCode::CONFLICT
    );
    let asked = Instant::now();
    world.ask(TOKEN, "DELETE", &format!("/servers/{id}"), None).await;
    assert_eq!(asked.elapsed(), Duration::ZERO, "it is on no host");
    assert_eq!(audit(&world).await.len(), 9);
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_made_is_refused_whole() {
    let (world, _host) = world().await;
    let with = |field: &str, value: Value| {
        let mut order = order("vm", (1, 1));
        order["server"][field] = value;
        if field == "imageRef" {
            order["server"]["block_device_mapping_v2"] = json!([]);
        }
        order
    };
    let unknown = "99999999-9999-4999-8999-999999999999";
    for (body, word) in [
        (with("imageRef", json!(LARGE_IMAGE)), "too small"),
        (with("imageRef", json!(unknown)), "image"),
        (with("key_name", json!("nobody's")), "key_name"),
        (with("key_name", json!("ä".repeat(255))), "key_name"),
        (with("networks", json!([{ "uuid": unknown }])), "Network"),
    ] {
        let answer = world.ask(TOKEN, "POST", "/servers", Some(body)).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{answer:?}");
        let message = answer.body["badRequest"]["message"].as_str().expect("a sentence");
        assert!(message.contains(word), "{message}");
    }
    assert_eq!(audit(&world).await, []);
}

#[tokio::test(start_paused = true)]
async fn large_orders_are_taken_or_refused_whole() {
    let (world, _host) = world().await;
    let mut large = order("vm", (1, 1));
    large["server"]["user_data"] = json!("A".repeat(65_532));
    let items = (0..128).map(|n| (format!("{n:0>255}"), json!("\u{1}".repeat(255))));
    large["server"]["metadata"] = Value::Object(items.collect());
    let one = world.ask(TOKEN, "POST", "/servers", Some(large.clone())).await;
    assert_eq!(one.status, StatusCode::ACCEPTED, "{one:?}");
    large["server"]["max_count"] = json!(5);
    large["server"]["min_count"] = json!(5);
    let five = world.ask(TOKEN, "POST", "/servers", Some(large)).await;
    assert_eq!(five.status, StatusCode::BAD_REQUEST, "{five:?}");
    assert_eq!(audit(&world).await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_console_is_asked_of_the_host() {
    let (world, mut host) = world().await;
    let id = world
        .ask(TOKEN, "POST", "/servers", Some(order("vm", (1, 1))))
        .await
        .server();
    // It hears of the machine, and that it has run; then there is no more news.
    host.step().await;
    host.step().await;
    let path = format!("/servers/{id}/action");
    let asked = world.ask(
        TOKEN,
        "POST",
        &path,
        Some(json!({ "os-getConsoleOutput": { "length": 5 } })),
    );
    let (answer, ()) = tokio::join!(asked, host.step());
    assert_eq!(answer.body["output"], "READY\n", "{answer:?}");
    // Nobody answers: the client is not left waiting.
    let asked = Instant::now();
    let answer = world
        .ask(TOKEN, "POST", &path, Some(json!({ "os-getConsoleOutput": {} })))
        .await;
    assert_eq!((answer.status, asked.elapsed().as_secs()), (StatusCode::CONFLICT, 10));
}
