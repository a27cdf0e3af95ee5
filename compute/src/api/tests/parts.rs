//! Tests of the secondary resources that clients read along with VMs, flavors and key pairs.

use http::StatusCode;
use serde_json::json;

use super::life::world;
use crate::testing::order;

#[tokio::test(start_paused = true)]
async fn a_vm_is_read_in_parts_and_counts_for_its_project_and_host() {
    let (world, mut host) = world().await;
    let mut ordered = order("vm", (1, 1));
    ordered["server"]["metadata"] = json!({ "Role": " web\n" });
    ordered["server"]["tags"] = json!(["z", "A"]);
    let id = world.ask("p-member", "POST", "/servers", Some(ordered)).await.server();
    host.step().await;
    world.cluster.clock.advance_ms(2 * 3_600_000);
    world.identity.limit("compute", "servers", None, 5).await;
    world.identity.limit("compute", "servers", Some("p"), 3).await;
    let address = json!(host.machines.values().next().expect("it runs").ports[0].address);
    let usage = "/os-simple-tenant-usage/p?start=1970-01-01T00:00:00";
    for (path, pointer, wanted) in [
        ("/flavors/1/os-extra_specs", "/extra_specs", json!({})),
        ("/servers/ID/metadata", "/metadata", json!({ "Role": " web\n" })),
        ("/servers/ID/metadata/Role", "/meta/Role", json!(" web\n")),
        ("/servers/ID/tags", "/tags", json!(["z", "A"])),
        (
            "/servers/ID/ips/private",
            "/private",
            json!([{ "version": 4, "addr": address }]),
        ),
        (
            "/servers/ID/os-interface",
            "/interfaceAttachments/0/fixed_ips/0/ip_address",
            address,
        ),
        (
            "/servers/ID/os-security-groups",
            "/security_groups/0/name",
            json!("default"),
        ),
        ("/os-quota-sets/p", "/quota_set/instances", json!(3)),
        ("/os-quota-sets/p/defaults", "/quota_set/instances", json!(5)),
        ("/os-quota-sets/p/detail", "/quota_set/ram/in_use", json!(512)),
        (usage, "/tenant_usage/total_memory_mb_usage", json!(1024.0)),
    ] {
        let answer = world.get("p-reader", &path.replace("ID", &id)).await;
        assert_eq!(answer.body.pointer(pointer), Some(&wanted), "{path}: {answer:?}");
    }
    for path in [
        "/flavors/9/os-extra_specs",
        "/servers/ID/tags/a",
        "/servers/ID/metadata/role",
    ] {
        let answer = world.get("p-reader", &path.replace("ID", &id)).await;
        assert_eq!(answer.status, StatusCode::NOT_FOUND, "{path}");
    }
    for (path, pointer, wanted) in [
        ("/os-hypervisors/detail", "/hypervisors/0/memory_mb_used", json!(512)),
        (
            "/os-hypervisors?with_servers=true",
            "/hypervisors/0/servers/0/uuid",
            json!(id),
        ),
        (
            "/os-hypervisors/statistics",
            "/hypervisor_statistics/running_vms",
            json!(1),
        ),
        ("/os-services?binary=nova-compute", "/services/0/host", json!("h1")),
        (
            "/os-simple-tenant-usage/q",
            "/tenant_usage/total_vcpus_usage",
            json!(0.0),
        ),
        ("/os-services?host=h2", "/services", json!([])),
        ("/os-hosts/h1", "/host/0/resource/memory_mb", json!(7 * 512)),
    ] {
        let answer = world.ask_at(53, "system-reader", "GET", path, None).await;
        assert_eq!(answer.body.pointer(pointer), Some(&wanted), "{path}: {answer:?}");
        assert_eq!(world.get("p-admin", path).await.status, StatusCode::FORBIDDEN, "{path}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_pair_comes_back_as_given_and_its_vm_gets_each_key() {
    const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl";
    let (world, mut host) = world().await;
    let text = format!("# us\r\n{KEY} me\r\n{KEY} you\n");
    let body = json!({ "keypair": { "name": "team", "public_key": text } });
    world.ask("p-member", "POST", "/os-keypairs", Some(body)).await;
    let shown = world.get("p-member", "/os-keypairs/team").await;
    assert_eq!(shown.body["keypair"]["public_key"], text);
    let mut ordered = order("vm", (1, 1));
    ordered["server"]["key_name"] = json!("team");
    world.ask("p-member", "POST", "/servers", Some(ordered)).await;
    host.step().await;
    let keys = &host.machines.values().next().expect("it runs").keys;
    let keys: Vec<_> = keys.iter().map(|key| key.public.clone()).collect();
    assert_eq!(keys, [format!("{KEY} me"), format!("{KEY} you")]);
}
