//! Tests of `createImage`: the image that it creates, and that no image is left without data.

use compute_protocol::{Event, OperationKind, Power};
use serde_json::{Value, json};

use super::life::world;
use crate::testing::{Agent, IMAGE, Reply, UEFI_IMAGE, World, order};

async fn with_server() -> (World, Agent, String) {
    let (world, mut host) = world().await;
    host.features.push("hw_firmware_type=uefi".into());
    host.poll().await;
    let mut body = order("vm", (1, 1));
    body["server"]["imageRef"] = json!(UEFI_IMAGE);
    body["server"]["block_device_mapping_v2"][0]["uuid"] = json!(UEFI_IMAGE);
    let id = world.ask("p-member", "POST", "/servers", Some(body)).await.server();
    host.step().await;
    (world, host, format!("/servers/{id}"))
}

async fn snapshot(world: &World, server: &str, version: u16, body: Value) -> Reply {
    let body = Some(json!({ "createImage": body }));
    world
        .ask_at(version, "p-member", "POST", &format!("{server}/action"), body)
        .await
}

async fn queued_after_sweep(world: &World) -> usize {
    world.compute.sweep_snapshots().await.expect("the shard responds");
    world.images.queued.lock().len()
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_boots_like_its_server_whatever_became_of_the_image() {
    let (world, _host, server) = with_server().await;
    let changed = [
        ("os_distro", "debian"),
        ("hw_disk_bus", "sata"),
        ("hw_tpm_version", "2.0"),
        ("img_signature", "x"),
        ("kernel_id", &IMAGE.to_string()),
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()));
    world
        .images
        .active
        .lock()
        .get_mut(&UEFI_IMAGE)
        .expect("it exists")
        .properties = changed.into();
    let reply = snapshot(
        &world,
        &server,
        45,
        json!({ "name": "s", "metadata": { "colour": "blue" } }),
    )
    .await;
    let image = world.images.queued.lock()[0].clone();
    assert_eq!(reply.body["image_id"], image.fields["id"]);
    assert_eq!(image.fields["min_disk"], 1);
    for (name, value) in [
        ("colour", Some("blue")),
        ("os_distro", Some("debian")),
        ("hw_firmware_type", Some("uefi")),
        ("hw_disk_bus", Some("virtio")),
        ("hw_tpm_version", None),
        ("img_signature", None),
        ("kernel_id", None),
    ] {
        assert_eq!(image.properties.get(name).map(String::as_str), value, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_snapshot_says_why_and_loses_its_image() {
    let (world, mut host, server) = with_server().await;
    let reply = snapshot(&world, &server, 44, json!({ "name": "s" })).await;
    let machine = host.poll().await.machines.remove(0);
    let operation = machine.operation.clone().expect("the host is told");
    let OperationKind::Snapshot { upload } = operation.kind else {
        panic!("{operation:?}");
    };
    assert_eq!(
        reply.headers["location"],
        format!("http://127.0.0.1:9292/v2/images/{}", upload.image)
    );
    world.cluster.clock.advance_ms(3_600_000);
    assert_eq!(queued_after_sweep(&world).await, 1);
    let (id, reason, power) = (operation.id, "the disk is full".into(), Power::Running);
    assert!(
        host.report(&machine, Event::OperationFailed { id, reason, power })
            .await
            .accepted
    );
    assert_eq!(queued_after_sweep(&world).await, 0);
    assert_eq!(world.get("p-member", &server).await.body["server"]["status"], "ACTIVE");
    let actions = world.get("p-member", &format!("{server}/os-instance-actions")).await;
    assert!(actions.body.to_string().contains("disk is full"), "{actions:?}");
}

#[tokio::test(start_paused = true)]
async fn refusals_races_and_a_delete_leave_no_image() {
    let (world, mut host, server) = with_server().await;
    for (body, status) in [
        (json!(null), 400),
        (json!({}), 400),
        (json!({ "name": "s", "visibility": "public" }), 400),
        (json!({ "name": "s", "metadata": { "a": 1 } }), 400),
        (json!({ "name": "over the quota" }), 403),
    ] {
        assert_eq!(
            snapshot(&world, &server, 96, body.clone()).await.status,
            status,
            "{body}"
        );
    }
    let replies =
        futures::future::join_all((0..5).map(|_| snapshot(&world, &server, 96, json!({ "name": "s" })))).await;
    assert_eq!(replies.iter().filter(|reply| reply.status == 409).count(), 4);
    assert_eq!(world.images.queued.lock().len(), 1);
    world.ask("p-member", "DELETE", &server, None).await;
    host.step().await;
    assert_eq!(queued_after_sweep(&world).await, 0);
    assert!(
        world
            .compute
            .ledger
            .all(b"snapshot/", 10)
            .await
            .expect("the shard responds")
            .is_empty()
    );
}

#[tokio::test(start_paused = true)]
async fn the_image_of_a_request_that_died_is_deleted_later() {
    let (world, _host, server) = with_server().await;
    let request = snapshot(&world, &server, 96, json!({ "name": "never returns" }));
    drop(tokio::time::timeout(std::time::Duration::from_secs(5), request).await);
    assert_eq!(queued_after_sweep(&world).await, 1);
    world.cluster.clock.advance_ms(61_000);
    assert_eq!(queued_after_sweep(&world).await, 0);
}
