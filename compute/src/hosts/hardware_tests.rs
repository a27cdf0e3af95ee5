//! Tests that a VM is placed only on hosts with the hardware that its image requires.

use std::time::Duration;

use compute_protocol::{Event, Firmware};
use serde_json::{Value, json};

use crate::ComputeOptions;
use crate::testing::{Agent, UEFI_IMAGE, World, audit};

const UEFI: &str = "hw_firmware_type=uefi";

/// Polls once with these features; there must be no news for the host.
async fn offer(host: &mut Agent, features: &[&str]) {
    host.features = features.iter().map(ToString::to_string).collect();
    let held = tokio::time::timeout(Duration::from_secs(1), host.poll()).await;
    assert!(held.is_err(), "{held:?}");
}

async fn create(world: &World) -> String {
    let order = json!({ "server": { "name": "vm", "imageRef": UEFI_IMAGE, "flavorRef": "1", "networks": "none" } });
    world.ask("p-member", "POST", "/servers", Some(order)).await.server()
}

async fn show(world: &World, id: &str) -> Value {
    world.get("p-member", &format!("/servers/{id}")).await.body["server"].take()
}

fn assert_failed_for_uefi(server: &Value) {
    assert_eq!(server["status"], "ERROR", "{server}");
    let fault = server["fault"]["message"].as_str().expect("a reason");
    assert!(fault.contains(UEFI), "{fault}");
}

#[tokio::test(start_paused = true)]
async fn a_host_without_the_feature_never_gets_the_vm() {
    let world = World::new(ComputeOptions::default());
    let mut old = world.host("old", 100).await;
    offer(&mut old, &[]).await;
    assert_failed_for_uefi(&show(&world, &create(&world).await).await);

    let mut new = world.host("new", 1).await;
    offer(&mut new, &[UEFI]).await;
    create(&world).await;
    let first = new.poll().await.machines.remove(0);
    assert_eq!(first.hardware.firmware, Firmware::Uefi);
    let full = show(&world, &create(&world).await).await;
    assert_eq!(full["status"], "ERROR", "only the old host has room");

    let failed = Event::Failed {
        reason: "no image".into(),
        again: true,
    };
    assert!(new.report(&first, failed).await.accepted);
    assert_eq!(new.poll().await.machines[0].generation, 2, "the retry stays there");
    offer(&mut old, &[]).await;
    audit(&world).await;
}

#[tokio::test(start_paused = true)]
async fn a_host_that_lost_the_feature_does_not_start_the_vm() {
    let world = World::new(ComputeOptions::default());
    let mut host = world.host("h", 9).await;
    offer(&mut host, &[UEFI]).await;
    let id = create(&world).await;
    host.features.clear();
    for _ in 0..crate::report::TRIES_MAX {
        host.step().await;
        assert!(host.running.is_empty());
    }
    assert_failed_for_uefi(&show(&world, &id).await);

    host.features = vec![UEFI.into()];
    let reboot = json!({ "reboot": { "type": "HARD" } });
    let action = format!("/servers/{id}/action");
    world.ask("p-member", "POST", &action, Some(reboot)).await;
    host.step().await;
    assert_eq!(show(&world, &id).await["status"], "ACTIVE");
}
