//! Servers with networks, ports and security groups, and the upgrade from the records of release 0.2.

use std::time::Duration;

use compute_protocol::plan;
use serde_json::{Value, json};
use store::testing::Outage;

use crate::ComputeOptions;
use crate::testing::{Agent, Reply, World, audit, order};

const USER: &str = "p-member";

async fn announce(host: &mut Agent) {
    tokio::time::timeout(Duration::from_secs(1), host.step()).await.ok();
}

async fn started() -> (World, Agent) {
    let world = World::new(ComputeOptions::default());
    let mut host = world.host("h", 200).await;
    announce(&mut host).await;
    (world, host)
}

pub(super) async fn make(world: &World, token: &str, kind: &str, body: Value) -> String {
    let reply = world
        .neutron(
            token,
            "POST",
            &format!("{}s", kind.replace('_', "-")),
            json!({ kind: body }),
        )
        .await;
    reply.body[kind]["id"]
        .as_str()
        .unwrap_or_else(|| panic!("{reply:?}"))
        .to_owned()
}

async fn network(world: &World, token: &str, body: Value, cidr: &str) -> String {
    let id = make(world, token, "network", body).await;
    make(world, token, "subnet", json!({ "network_id": id, "cidr": cidr })).await;
    id
}

pub(super) async fn public(world: &World) -> String {
    let body = json!({ "name": "public", "router:external": true, "provider:network_type": "flat", "provider:physical_network": "lan" });
    network(world, "admin-admin", body, "192.0.2.0/24").await
}

async fn list(world: &World, kind: &str, query: &str) -> Vec<Value> {
    let reply = world
        .neutron(USER, "GET", &format!("{}?{query}", kind.replace('_', "-")), json!({}))
        .await;
    reply.body[kind]
        .as_array()
        .unwrap_or_else(|| panic!("{reply:?}"))
        .clone()
}

async fn create(world: &World, fields: Value) -> Reply {
    let mut body = order("vm", (1, 1));
    body["server"]
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    world.ask(USER, "POST", "/servers", Some(body)).await
}

async fn show(world: &World, id: &str) -> Value {
    world.get(USER, &format!("/servers/{id}")).await.body["server"].take()
}

async fn delete(world: &World, host: &mut Agent, id: &str) {
    assert_eq!(
        world.ask(USER, "DELETE", &format!("/servers/{id}"), None).await.status,
        204
    );
    host.step().await;
}

async fn plan_of(host: &Agent, physical: &[&str]) -> plan::Plan {
    let response: plan::Response = host
        .send(plan::PATH, &json!({ "physical_networks": physical }))
        .await
        .unwrap();
    response.plan.unwrap()
}

#[tokio::test(start_paused = true)]
async fn auto_creates_a_routed_network_and_the_server_shows_its_floating_ip() {
    let (world, mut host) = started().await;
    let public = public(&world).await;
    let id = create(&world, json!({})).await.server();
    host.step().await;
    let port = plan_of(&host, &[]).await.ports[0].id;
    let ip = json!({ "floatingip": { "floating_network_id": public, "port_id": port } });
    assert_eq!(
        world.neutron(USER, "POST", "floatingips", ip.clone()).await.status,
        409,
        "the host has no uplink"
    );
    plan_of(&host, &["lan"]).await;
    let address = world.neutron(USER, "POST", "floatingips", ip).await.body["floatingip"]["floating_ip_address"].take();
    let shown = show(&world, &id).await["addresses"]["private"][1].take();
    assert_eq!(
        (&shown["addr"], &shown["OS-EXT-IPS:type"]),
        (&address, &json!("floating"))
    );
    assert_eq!(
        world.get(USER, "/servers?ip=192.0.2").await.body["servers"][0]["id"],
        id
    );

    delete(&world, &mut host, &id).await;
    assert_eq!(list(&world, "floatingips", "").await[0]["port_id"], Value::Null);
    assert_eq!(plan_of(&host, &["lan"]).await, plan::Plan::default());
    make(&world, USER, "network", json!({})).await;
    assert_eq!(create(&world, json!({})).await.status, 409);
    audit(&world).await;
}

#[tokio::test(start_paused = true)]
async fn the_host_follows_a_servers_interfaces_and_a_users_port_outlives_it() {
    let (world, mut host) = started().await;
    let net = network(&world, USER, json!({ "name": "n" }), "10.1.0.0/24").await;
    let port = make(
        &world,
        USER,
        "port",
        json!({ "network_id": net, "fixed_ips": [{ "ip_address": "10.1.0.7" }] }),
    )
    .await;
    let nics = json!([{ "uuid": net, "fixed_ip": "10.1.0.9" }, { "port": port }]);
    let id = create(&world, json!({ "networks": nics })).await.server();
    let path = format!("/servers/{id}/os-interface");
    let third = json!({ "interfaceAttachment": { "net_id": net, "fixed_ips": [{ "ip_address": "10.1.0.8" }] } });
    assert_eq!(
        world.ask(USER, "POST", &path, Some(third.clone())).await.status,
        409,
        "it is still building"
    );
    let mut nics = async || {
        host.step().await;
        let ports = &host.machines.values().next().unwrap().ports;
        ports
            .iter()
            .map(|port| (port.address.octets()[3], port.id))
            .unzip::<_, _, Vec<_>, Vec<_>>()
    };
    assert_eq!(nics().await.0, [9, 7]);
    assert_eq!(world.ask(USER, "POST", &path, Some(third)).await.status, 200);
    let (addresses, ports) = nics().await;
    assert_eq!(addresses, [9, 7, 8]);
    assert_eq!(
        world
            .ask(USER, "DELETE", &format!("{path}/{}", ports[0]), None)
            .await
            .status,
        202
    );
    assert_eq!(nics().await.0, [7, 8]);
    world
        .neutron(USER, "DELETE", &format!("ports/{}", ports[2]), json!({}))
        .await;
    assert_eq!(nics().await.0, [7]);

    make(&world, USER, "security_group", json!({ "name": "web" })).await;
    for (action, name, status) in [
        ("add", "web", 202),
        ("remove", "default", 202),
        ("remove", "default", 404),
        ("add", "x", 404),
    ] {
        let body = json!({ format!("{action}SecurityGroup"): { "name": name } });
        assert_eq!(
            world
                .ask(USER, "POST", &format!("/servers/{id}/action"), Some(body))
                .await
                .status,
            status
        );
    }
    assert_eq!(show(&world, &id).await["security_groups"], json!([{ "name": "web" }]));
    delete(&world, &mut host, &id).await;
    assert_eq!(
        list(&world, "ports", "device_owner=&fields=id").await,
        [json!({ "id": port })]
    );
    audit(&world).await;
}

#[tokio::test(start_paused = true)]
async fn a_refused_server_leaves_nothing() {
    let (world, _host) = started().await;
    let net = network(&world, USER, json!({}), "10.1.0.0/16").await;
    let (bare, public) = (make(&world, USER, "network", json!({})).await, public(&world).await);
    let port = make(&world, USER, "port", json!({ "network_id": net })).await;
    let theirs = network(&world, "q-member", json!({}), "10.1.0.0/24").await;
    let their_port = make(&world, "q-member", "port", json!({ "network_id": theirs })).await;
    let their_group = make(&world, "q-member", "security_group", json!({})).await;
    let (ours, before) = (json!({ "uuid": net }), list(&world, "ports", "").await);
    for (fields, status) in [
        (json!({ "networks": [ours, { "uuid": theirs }] }), 400),
        (json!({ "networks": [ours, { "port": their_port }] }), 400),
        (
            json!({ "networks": [ours], "security_groups": [{ "name": their_group }] }),
            400,
        ),
        (json!({ "networks": [ours, { "uuid": public }] }), 403),
        (json!({ "networks": [ours, { "uuid": bare }] }), 400),
        (
            json!({ "networks": [ours, { "uuid": net, "fixed_ip": "10.1.0.2" }] }),
            400,
        ),
        (
            json!({ "networks": [ours, { "uuid": net, "fixed_ip": "10.2.0.5" }] }),
            400,
        ),
        (json!({ "networks": [{ "port": port }, { "port": port }] }), 409),
        (json!({ "networks": [{ "port": port }], "max_count": 2 }), 400),
        (json!({ "networks": vec![&ours; 17] }), 400),
        (
            json!({ "networks": vec![&ours; 16], "min_count": 100, "max_count": 100 }),
            403,
        ),
    ] {
        assert_eq!(create(&world, fields.clone()).await.status, status, "{fields}");
    }
    assert_eq!(list(&world, "ports", "").await, before);
    assert!(audit(&world).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn nothing_is_placed_on_or_changed_for_a_host_that_cannot_filter() {
    let (world, mut host) = started().await;
    let id = create(&world, json!({})).await.server();
    host.step().await;
    announce(&mut host).await;
    host.features.clear();
    announce(&mut host).await;
    let refused = show(&world, &create(&world, json!({})).await.server()).await;
    assert!(refused["fault"]["message"].as_str().unwrap().contains(plan::FEATURE));
    let rule = list(&world, "security_group_rules", "").await.remove(0);
    let path = format!("security-group-rules/{}", rule["id"].as_str().unwrap());
    assert_eq!(world.neutron(USER, "DELETE", &path, json!({})).await.status, 409);
    assert_eq!(
        world
            .ask(USER, "POST", &format!("/servers/{id}/os-interface"), Some(json!({})))
            .await
            .status,
        409
    );
    let machine = host.machines.values().next().unwrap().clone();
    assert!(!host.make(&machine).await, "it would start unfiltered");
}

#[tokio::test(start_paused = true)]
async fn the_records_of_0_2_stay_until_the_upgrade_is_finished_and_then_migrate() {
    let world = World::new(ComputeOptions::default());
    world.cluster.metadata.reset(2);
    let mut host = world.host("h", 9).await;
    announce(&mut host).await;
    let (kept, gone) = (
        create(&world, json!({})).await.server(),
        create(&world, json!({})).await.server(),
    );
    host.step().await;
    delete(&world, &mut host, &gone).await;
    let count = async |prefix: &str| world.compute.ledger.all(prefix.as_bytes(), 99).await.unwrap().len();
    for (prefix, records) in [
        ("net/", 0),
        ("port/", 1),
        ("address/", 1),
        ("mac/", 1),
        ("auto/", 1),
        ("of/", 3),
    ] {
        assert_eq!(count(prefix).await, records, "{prefix}");
    }
    assert_eq!(
        world
            .neutron(USER, "POST", "routers", json!({ "router": {} }))
            .await
            .status,
        501
    );
    let seen = async |host: &Agent| {
        let lists = ["networks", "subnets", "ports", "security_groups"].map(|kind| list(&world, kind, ""));
        (
            plan_of(host, &[]).await,
            futures::future::join_all(lists).await,
            show(&world, &kept).await,
        )
    };
    let format = async || world.compute.ledger.record(b"host/h").await.unwrap().unwrap().value[0];
    let before = seen(&host).await;
    assert_eq!((before.0.groups[0].rules.len(), format().await), (2, b'1'));

    world.cluster.metadata.raise(3);
    world.cluster.metadata.set_outage(Outage::Full);
    assert_eq!((seen(&host).await, count("net/").await), (before.clone(), 0));
    world.cluster.metadata.set_outage(Outage::None);
    assert_eq!(seen(&host).await, before);
    host.room.vcpus += 1;
    announce(&mut host).await;
    assert_eq!(format().await, b'2', "a process of 0.2 can no longer use the host");
    make(&world, USER, "router", json!({})).await;
    host.features.clear();
    announce(&mut host).await;
    let machine = host.machines.values().next().unwrap().clone();
    assert!(
        !host.make(&machine).await,
        "the old agent is back, and would ignore changed rules"
    );
    audit(&world).await;
    delete(&world, &mut host, &kept).await;
    assert_eq!(list(&world, "ports", "").await.len(), 1, "the DHCP port");
}

#[tokio::test(start_paused = true)]
async fn without_an_external_network_auto_takes_the_shared_one() {
    let (world, mut host) = started().await;
    network(
        &world,
        "admin-admin",
        json!({ "name": "lan", "shared": true }),
        "10.1.0.0/24",
    )
    .await;
    let id = create(&world, json!({})).await.server();
    host.step().await;
    assert!(show(&world, &id).await["addresses"]["lan"].is_array());
}

#[tokio::test(start_paused = true)]
async fn tags_cannot_make_a_server_too_large_to_delete() {
    let (world, mut host) = started().await;
    let public = public(&world).await;
    create(&world, json!({})).await;
    let net = plan_of(&host, &["lan"]).await.ports[0].network;
    let tags = |count| (0..count).map(|at| format!("{at:255}")).collect::<Value>();
    let port = |count| json!({ "network_id": net, "tags": tags(count), "fixed_ips": [{}, {}] });
    assert_eq!(
        world
            .neutron(USER, "POST", "ports", json!({ "port": port(50) }))
            .await
            .status,
        400
    );
    let made = world
        .neutron(USER, "POST", "ports", json!({ "ports": vec![port(30); 16] }))
        .await;
    let ports = made.body["ports"].as_array().unwrap();
    let nics: Value = ports.iter().map(|port| json!({ "port": port["id"] })).collect();
    let id = create(&world, json!({ "networks": nics })).await.server();
    let mut statuses = Vec::new();
    for (port, at) in ports.iter().flat_map(|port| [(port, 0), (port, 1)]) {
        let fixed = &port["fixed_ips"][at]["ip_address"];
        let ip = json!({ "floating_network_id": public, "port_id": port["id"], "fixed_ip_address": fixed, "tags": tags(30) });
        statuses.push(
            world
                .neutron(USER, "POST", "floatingips", json!({ "floatingip": ip }))
                .await
                .status,
        );
    }
    statuses.dedup();
    assert_eq!(statuses, [201, 400]);
    delete(&world, &mut host, &id).await;
    assert_eq!(audit(&world).await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_range_of_servers_is_cut_to_the_quotas_and_an_oversized_request_is_refused() {
    let (world, _host) = started().await;
    let small = json!({ "uuid": network(&world, USER, json!({}), "10.1.0.0/28").await });
    let large = json!({ "uuid": network(&world, USER, json!({}), "10.2.0.0/16").await });
    for (project, ports, servers) in [(None, 2, 2), (Some("p"), -1, 10)] {
        world.identity.limit("network", "port", project, ports).await;
        create(&world, json!({ "networks": [small], "max_count": 20 }))
            .await
            .server();
        assert_eq!(audit(&world).await.len(), servers);
    }
    let refused = create(
        &world,
        json!({ "networks": vec![large; 16], "min_count": 100, "max_count": 100 }),
    )
    .await;
    assert!(
        refused.body["badRequest"]["message"]
            .to_string()
            .contains("fewer at once"),
        "{refused:?}"
    );
    assert_eq!(audit(&world).await.len(), 10);
}
