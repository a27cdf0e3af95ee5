//! Block device mappings as Terraform and Heat templates write them.

use super::*;
use crate::testing::IMAGE;

fn merged(mut object: Value, more: &Value) -> Value {
    object
        .as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    object
}

async fn create(cloud: &Cloud, fields: &Value) -> Reply {
    let body = json!({ "server": merged(order("vm", (1, 1))["server"].take(), fields) });
    cloud.world.ask(USER, "POST", "/servers", Some(body)).await
}

#[tokio::test(start_paused = true)]
async fn a_mapping_may_repeat_a_local_disk_but_not_change_it() {
    let cloud = Cloud::new(Quota::default(), 16).await;
    let flavor =
        json!({ "id": "f", "name": "f", "ram": 256, "vcpus": 1, "disk": 2, "swap": 4, "OS-FLV-EXT-DATA:ephemeral": 3 });
    let reply = cloud
        .world
        .ask(ADMIN, "POST", "/flavors", Some(json!({ "flavor": flavor })))
        .await;
    assert_eq!(reply.status, 200);
    let root = |more| {
        merged(
            json!({ "source_type": "image", "uuid": IMAGE, "destination_type": "local" }),
            &more,
        )
    };
    let blank = |more| {
        merged(
            json!({ "source_type": "blank", "destination_type": "local", "boot_index": -1 }),
            &more,
        )
    };
    let all = vec![
        root(
            json!({ "volume_size": 2, "device_name": "vda", "device_type": "disk", "disk_bus": "virtio", "tag": null }),
        ),
        blank(json!({ "volume_size": 4, "guest_format": "swap" })),
        blank(json!({ "volume_size": 3, "guest_format": "ext4" })),
    ];
    for (flavor, mappings, status) in [
        ("f", all, 202),
        ("f", vec![root(json!({ "volume_size": 3 }))], 400),
        ("f", vec![root(json!({ "disk_bus": "ide" }))], 400),
        ("f", vec![root(json!({ "device_name": "vdc" }))], 400),
        ("f", vec![root(json!({ "device_type": "cdrom" }))], 400),
        ("f", vec![blank(json!({ "guest_format": "xfs" }))], 400),
        ("f", vec![blank(json!({ "boot_index": 0 }))], 400),
        ("f", vec![blank(json!({})); 2], 400),
        ("1", vec![blank(json!({}))], 400),
    ] {
        let fields = json!({ "flavorRef": flavor, "block_device_mapping_v2": mappings });
        let reply = create(&cloud, &fields).await;
        assert_eq!(reply.status, status, "{fields}: {reply:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_boots_from_a_legacy_mapping() {
    let mut cloud = Cloud::new(Quota::default(), 16).await;
    let (root, data) = (cloud.new_volume("p").await, cloud.new_volume("p").await);
    let fields = json!({ "imageRef": "", "block_device_mapping_v2": [], "block_device_mapping": [
        { "device_name": "vdc", "volume_id": data },
        { "device_name": "vda", "volume_id": root, "volume_size": "", "delete_on_termination": "True" },
    ] });
    for bad in [
        json!({ "block_device_mapping_v2": [volumes::root(root)] }),
        json!({ "block_device_mapping": [{ "device_name": "vda", "volume_id": root, "snapshot_id": root }] }),
        json!({ "block_device_mapping": [{ "volume_id": root, "boot_index": 0 }] }),
        json!({ "block_device_mapping": [7] }),
    ] {
        assert_eq!(create(&cloud, &merged(fields.clone(), &bad)).await.status, 400, "{bad}");
    }
    let id = create(&cloud, &fields).await.server().parse().unwrap();
    cloud.converge().await;
    let mappings = cloud.row(id).await.volumes.into_iter();
    let found: Vec<_> = mappings
        .map(|one| (one.volume, one.boot, one.delete_on_termination))
        .collect();
    assert_eq!(found, [(root, true, true), (data, false, false)]);
    assert_eq!(cloud.statuses().await, ["in-use"; 2]);
}
