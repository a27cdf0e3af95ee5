//! Attachments and new servers with volumes, against the real volume service.

use futures::future::join_all;
use volume::{NewSnapshot, NewVolume, Volume, Volumes};

use super::*;
use crate::testing::{IMAGE, audit, member};

impl Cloud {
    pub(super) fn cinder(&self) -> &Volumes {
        self.world.compute.volumes().unwrap()
    }

    /// A bootable volume of 1 GiB.
    pub(super) async fn new_volume(&self, project: &str) -> Uuid {
        let (id, new) = (
            self.world.compute.ledger.new_id(),
            NewVolume {
                size_gib: Some(1),
                ..NewVolume::default()
            },
        );
        let mut volume = self
            .cinder()
            .prepare_volume(&member(project, "member"), id, new)
            .await
            .unwrap();
        (volume.bootable, volume.image_metadata) = (true, [("image_id".into(), IMAGE.to_string())].into());
        self.cinder().create_volume(&volume).await.unwrap();
        self.cinder().settle().await.unwrap();
        id
    }

    pub(super) async fn sweep(&self) {
        self.world.compute.sweep_volumes().await.unwrap();
        self.cinder().settle().await.unwrap();
    }

    pub(super) async fn converge(&mut self) {
        self.sweep().await;
        for _ in 0..2 {
            self.settle().await;
            self.sweep().await;
        }
        audit(&self.world).await;
    }

    pub(super) async fn status(&self, volume: Uuid) -> &'static str {
        self.cinder()
            .volume(volume)
            .await
            .unwrap()
            .as_ref()
            .map_or("gone", Volume::status)
    }

    pub(super) async fn statuses(&self) -> Vec<&'static str> {
        self.cinder()
            .inventory()
            .await
            .unwrap()
            .iter()
            .map(|volume| volume.status)
            .collect()
    }

    pub(super) async fn attach(&self, id: Uuid, fields: Value) -> Reply {
        let path = format!("/servers/{id}/os-volume_attachments");
        self.world
            .ask(USER, "POST", &path, Some(json!({ "volumeAttachment": fields })))
            .await
    }

    pub(super) async fn detach(&self, id: Uuid, volume: Uuid) -> u16 {
        self.world
            .ask(USER, "DELETE", &path(id, volume), None)
            .await
            .status
            .as_u16()
    }

    pub(super) async fn boot(&self, image: Value, mappings: Value, count: (usize, usize)) -> Reply {
        let mut body = order("vm", count);
        body["server"]["imageRef"] = image;
        body["server"]["block_device_mapping_v2"] = mappings;
        self.world.ask(USER, "POST", "/servers", Some(body)).await
    }

    /// A running server and its root volume.
    pub(super) async fn with_root_volume() -> (Self, Uuid, Uuid) {
        let mut cloud = Self::new(Quota::default(), 16).await;
        let volume = cloud.new_volume("p").await;
        let id = cloud
            .boot(json!(""), json!([root(volume)]), (1, 1))
            .await
            .server()
            .parse()
            .unwrap();
        cloud.poll(0).await;
        assert!(cloud.hosts[0].machines.is_empty(), "its ticket would not work yet");
        assert_eq!(cloud.show(id).await["fault"]["code"], 503);
        cloud.converge().await;
        (cloud, id, volume)
    }
}

fn path(id: Uuid, volume: Uuid) -> String {
    format!("/servers/{id}/os-volume_attachments/{volume}")
}

pub(super) fn root(volume: Uuid) -> Value {
    json!({ "source_type": "volume", "uuid": volume, "boot_index": 0, "delete_on_termination": true })
}

fn blank(gib: u64) -> Value {
    json!({ "source_type": "blank", "destination_type": "volume", "volume_size": gib })
}

#[tokio::test(start_paused = true)]
async fn a_volume_is_attached_extended_and_detached_as_its_host_reports() {
    let (mut cloud, id) = Cloud::with_server().await;
    let volume = cloud.new_volume("p").await;
    let reply = cloud.attach(id, json!({ "volumeId": volume, "device": null })).await;
    assert_eq!(reply.body["volumeAttachment"]["id"], json!(volume), "{reply:?}");
    assert_eq!(cloud.status(volume).await, "attaching");
    cloud.converge().await;
    assert_eq!(cloud.status(volume).await, "in-use");
    let oldest = cloud.world.ask_at(1, USER, "GET", &path(id, volume), None).await.body;
    assert_eq!(
        oldest["volumeAttachment"],
        json!({ "id": volume, "volumeId": volume, "serverId": id, "device": "/dev/vdc" })
    );

    cloud.cinder().extend_volume(volume, 2, true).await.unwrap();
    cloud.sweep().await;
    let machine = cloud.desired(0, id).await;
    assert_eq!(machine.volumes[0].size_bytes, 2 << 30);
    assert_eq!(cloud.cinder().resized().await.unwrap(), []);

    for reason in [Some("the cluster is full".to_owned()), None] {
        cloud.hosts[0]
            .report(&machine, Event::Waiting { reason: reason.clone() })
            .await;
        assert_eq!(cloud.show(id).await["fault"]["message"], json!(reason));
    }

    let attachment = machine.volumes[0].attachment;
    assert_eq!(
        (cloud.detach(id, volume).await, cloud.status(volume).await),
        (202, "detaching")
    );
    cloud.hosts[0]
        .report(
            &machine,
            Event::DetachFailed {
                attachment,
                reason: "busy".into(),
            },
        )
        .await;
    cloud.hosts[0]
        .report(
            &machine,
            Event::AttachFailed {
                attachment,
                reason: "late".into(),
            },
        )
        .await;
    cloud.converge().await;
    assert_eq!(cloud.status(volume).await, "in-use");
    assert_eq!(cloud.last_action(id).await["message"], "busy");

    cloud.detach(id, volume).await;
    cloud.settle().await;
    assert_eq!(
        (cloud.detach(id, volume).await, cloud.status(volume).await),
        (404, "available")
    );
    cloud.converge().await;
}

#[tokio::test(start_paused = true)]
async fn a_refused_or_failed_attach_leaves_the_volume_available() {
    let (mut cloud, id) = Cloud::with_server().await;
    let (volume, foreign) = (cloud.new_volume("p").await, cloud.new_volume("q").await);
    for (fields, status) in [
        (json!({}), 400),
        (json!({ "volumeId": foreign }), 404),
        (json!({ "volumeId": volume, "tag": "a,b" }), 400),
        (json!({ "volumeId": volume, "device": "/dev/../x" }), 400),
        (json!({ "volumeId": volume, "device": "/dev/sda" }), 409),
    ] {
        assert_eq!(cloud.attach(id, fields.clone()).await.status, status, "{fields}");
    }
    cloud
        .attach(id, json!({ "volumeId": volume, "delete_on_termination": true }))
        .await;
    let machine = cloud.desired(0, id).await;
    let attachment = machine.volumes[0].attachment;
    cloud.hosts[0]
        .report(
            &machine,
            Event::AttachFailed {
                attachment,
                reason: "no slot".into(),
            },
        )
        .await;
    assert_eq!(cloud.last_action(id).await["message"], "no slot");

    cloud.hosts[0]
        .features
        .retain(|feature| feature != compute_protocol::VOLUMES_FEATURE);
    cloud.converge().await;
    assert_eq!(cloud.attach(id, json!({ "volumeId": volume })).await.status, 409);
    assert_eq!(cloud.statuses().await, ["available"; 2]);
    let unplaced = cloud.boot(json!(""), json!([root(volume)]), (1, 1)).await.server();
    assert_eq!(cloud.show(unplaced.parse().unwrap()).await["status"], "ERROR");
}

#[tokio::test(start_paused = true)]
async fn requests_that_saw_the_same_state_share_neither_a_volume_nor_a_device() {
    let (mut cloud, id) = Cloud::with_server().await;
    let other = cloud.create().await;
    cloud.settle().await;
    let (one, two) = (cloud.new_volume("p").await, cloud.new_volume("p").await);
    let origin = crate::servers::Origin {
        user: "u".into(),
        project: "p".into(),
        request: "req".into(),
        began_ms: 1,
        overrides_lock: false,
    };
    let (options, mut requests) = (Default::default(), Vec::new());
    for (server, volume) in [(id, one), (id, two), (other, one), (id, one)] {
        let volume = cloud.cinder().volume(volume).await.unwrap().unwrap();
        requests.push(
            cloud
                .world
                .compute
                .attach_volume(cloud.row(server).await, volume, &options, &origin),
        );
    }
    let won: Vec<_> = join_all(requests).await.iter().map(Result::is_ok).collect();
    assert_eq!(won, [true, true, false, false]);
    cloud.converge().await;
    assert_eq!(cloud.statuses().await, ["in-use"; 2]);
    assert_eq!(cloud.row(id).await.volumes[1].device, "/dev/vdd");
}

#[tokio::test(start_paused = true)]
async fn the_volumes_of_a_stalled_request_are_released_and_it_cannot_commit() {
    let (mut cloud, id) = Cloud::with_server().await;
    let existing = cloud.new_volume("p").await;
    let new = NewVolume {
        size_gib: Some(1),
        ..NewVolume::default()
    };
    let devices = [
        (cloud.cinder().volume(existing).await.unwrap().unwrap(), false),
        (
            cloud
                .cinder()
                .prepare_volume(&member("p", "member"), id, new)
                .await
                .unwrap(),
            true,
        ),
    ]
    .map(|(volume, is_new)| crate::volumes::BlockDevice {
        volume,
        is_new,
        device: "/dev/vdc".into(),
        tag: None,
        boot: false,
        delete_on_termination: true,
    });
    let reserved = cloud.world.compute.reserve(id, None, &devices, "req").await.unwrap();
    cloud.sweep().await;
    assert_eq!(cloud.statuses().await, ["reserved"; 2]);
    cloud.world.cluster.clock.advance_ms(121_000);
    cloud.converge().await;
    assert_eq!(
        (cloud.statuses().await.len(), cloud.status(existing).await),
        (1, "available")
    );
    let mut entry = crate::entry::Entry::default();
    reserved.add_to(&mut cloud.row(id).await, &mut entry);
    assert!(!cloud.world.compute.committed(entry).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_late_cancellation_keeps_a_new_volume_that_its_server_has_used() {
    let (mut cloud, id) = Cloud::with_server().await;
    let template = cloud.new_volume("p").await;
    let new = NewVolume {
        source: volume::Source::Volume(template),
        ..NewVolume::default()
    };
    let device = crate::volumes::BlockDevice {
        volume: cloud
            .cinder()
            .prepare_volume(&member("p", "member"), id, new)
            .await
            .unwrap(),
        is_new: true,
        device: "/dev/vdc".into(),
        tag: None,
        boot: false,
        delete_on_termination: false,
    };
    let compute = &cloud.world.compute;
    let reserved = compute.reserve(id, None, &[device], "req").await.unwrap();
    let before = compute.server(id).await.unwrap().unwrap();
    let (mut after, mut entry) = (before.row.clone(), crate::entry::Entry::default());
    reserved.add_to(&mut after, &mut entry);
    entry.change_server(&before, &after);
    // The request misses this response, and stalls.
    assert!(compute.committed(entry).await.unwrap());
    cloud.converge().await;
    let volume = after.volumes[0].volume;
    assert_eq!(cloud.detach(id, volume).await, 202);
    cloud.converge().await;
    cloud.world.compute.cancel_reservations(&[reserved]).await;
    assert_eq!(cloud.status(volume).await, "available");
}

#[tokio::test(start_paused = true)]
async fn servers_do_not_wait_in_line_for_their_volumes() {
    let mut took = Vec::new();
    for count in [1, 6] {
        let cloud = Cloud::new(Quota::default(), 16).await;
        let reply = cloud.boot(json!(IMAGE), json!([blank(1)]), (count, count)).await;
        assert_eq!(reply.status, 202);
        cloud
            .world
            .cluster
            .metadata
            .set_delay(std::time::Duration::from_millis(100));
        let begun = tokio::time::Instant::now();
        cloud.sweep().await;
        took.push(begun.elapsed());
        assert_eq!(cloud.statuses().await, vec!["attaching"; count]);
    }
    assert!(took[1] < took[0] * 2, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_refused_server_leaves_no_volume_and_a_range_is_cut_to_the_quota() {
    let mut cloud = Cloud::new(Quota::default(), 16).await;
    let (volume, foreign) = (cloud.new_volume("p").await, cloud.new_volume("q").await);
    let with = |mut mapping: Value, field: &str, value: Value| {
        mapping[field] = value;
        mapping
    };
    let named = with(blank(1), "device_name", json!("vdx"));
    for (mappings, status) in [
        (json!([blank(1)]), 400),
        (json!([root(foreign)]), 400),
        (json!([with(blank(1), "boot_index", json!(0))]), 400),
        (json!([with(root(volume), "disk_bus", json!("ide"))]), 400),
        (json!([root(volume), with(blank(1), "boot_index", json!("0"))]), 400),
        (json!([root(volume), blank(0)]), 400),
        (json!([root(volume), named, named]), 400),
        (
            json!([root(volume), blank(1), with(root(volume), "boot_index", json!(-1))]),
            400,
        ),
        (json!([root(volume), blank(600), blank(600)]), 403),
        (json!(vec![blank(1); 27]), 403),
    ] {
        let reply = cloud.boot(json!(""), mappings.clone(), (1, 1)).await;
        assert_eq!(reply.status, status, "{mappings}: {reply:?}");
        assert_eq!(cloud.statuses().await, ["available"; 2], "{mappings}");
    }
    assert_eq!(cloud.boot(json!(IMAGE), json!([blank(400)]), (3, 3)).await.status, 403);
    cloud.boot(json!(IMAGE), json!([blank(400)]), (1, 3)).await;
    cloud.converge().await;
    assert_eq!((audit(&cloud.world).await.len(), cloud.statuses().await.len()), (2, 4));
}

#[tokio::test(start_paused = true)]
async fn a_server_whose_volume_is_lost_before_it_starts_fails() {
    let mut cloud = Cloud::new(Quota::default(), 16).await;
    let id = cloud
        .boot(json!(IMAGE), json!([blank(1)]), (1, 1))
        .await
        .server()
        .parse()
        .unwrap();
    let mapping = cloud.row(id).await.volumes.remove(0);
    cloud
        .cinder()
        .release(mapping.volume, mapping.attachment)
        .await
        .unwrap();
    cloud.converge().await;
    assert!(
        cloud.show(id).await["fault"]
            .to_string()
            .contains("attachment was removed")
    );
    assert!(cloud.hosts[0].machines.is_empty());
    cloud.run(id, "forceDelete").await;
    cloud.converge().await;
    assert_eq!(audit(&cloud.world).await, []);
}

#[tokio::test(start_paused = true)]
async fn deleting_a_server_deletes_only_the_volumes_marked_for_it() {
    let (mut cloud, id, root) = Cloud::with_root_volume().await;
    assert_eq!(
        (cloud.detach(id, root).await, cloud.status(root).await),
        (400, "in-use")
    );
    let mut kept = [Uuid::nil(); 3];
    for volume in &mut kept {
        *volume = cloud.new_volume("p").await;
        cloud
            .attach(id, json!({ "volumeId": volume, "delete_on_termination": true }))
            .await;
    }
    cloud.converge().await;
    for (volume, status) in [(kept[1], 400), (kept[0], 202)] {
        let body = json!({ "volumeAttachment": { "volumeId": volume, "delete_on_termination": false } });
        assert_eq!(
            cloud
                .world
                .ask(USER, "PUT", &path(id, kept[0]), Some(body))
                .await
                .status,
            status
        );
    }
    let forced = NewSnapshot {
        force: true,
        ..NewSnapshot::default()
    };
    cloud.cinder().create_snapshot(id, kept[1], forced).await.unwrap();
    cloud.detach(id, kept[2]).await;
    cloud.run(id, "forceDelete").await;
    cloud.sweep().await;
    assert_eq!(cloud.status(root).await, "in-use", "the VM may still run");
    cloud.converge().await;
    assert_eq!(
        (cloud.status(root).await, cloud.statuses().await),
        ("gone", vec!["available"; 3])
    );
}

#[tokio::test(start_paused = true)]
async fn other_actions_keep_the_root_volume_and_its_image_boots_a_clone() {
    let (mut cloud, id, volume) = Cloud::with_root_volume().await;
    assert_eq!(
        (&cloud.show(id).await["image"], cloud.row(id).await.claim().disk_gib),
        (&json!(""), 0)
    );
    cloud
        .run(id, "resize . revert . rescue . unrescue . suspend . resume .")
        .await;
    cloud.assert_refused(id, body("rebuild"), 400, "Reimaging").await;
    let action = format!("/servers/{id}/action");
    let other_image = json!({ "rebuild": { "imageRef": crate::testing::UEFI_IMAGE } });
    for (body, status) in [(body("rescue"), 400), (other_image, 400), (body("rebuild"), 202)] {
        assert_eq!(
            cloud.world.ask_at(86, USER, "POST", &action, Some(body)).await.status,
            status
        );
    }
    cloud.converge().await;
    assert_eq!(cloud.desired(0, id).await.boot_volume().unwrap().id, volume);

    let image = cloud.act(USER, id, body("snapshot")).await.body["image_id"].take();
    let clone = cloud.boot(image, json!([]), (1, 1)).await.server().parse().unwrap();
    cloud.converge().await;
    assert_ne!(cloud.desired(0, clone).await.boot_volume().unwrap().id, volume);

    let failing = json!({ "createImage": { "name": "over the quota" } });
    cloud.assert_refused(clone, failing, 403, "image_count_total").await;
    cloud.run(clone, "forceDelete").await;
    cloud.converge().await;
    assert_eq!(
        cloud.statuses().await,
        ["in-use"],
        "no snapshot kept the clone's volume"
    );
}

#[tokio::test(start_paused = true)]
async fn an_attach_that_the_host_refuses_at_once_returns_the_reason() {
    let (mut cloud, id) = Cloud::with_server().await;
    let (volume, machine) = (cloud.new_volume("p").await, cloud.desired(0, id).await);
    let host = async {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        let server = cloud.world.compute.server(id).await.unwrap().unwrap().row;
        let (attachment, reason) = (server.volumes[0].attachment, "no slot".into());
        cloud.hosts[0]
            .report(&machine, Event::AttachFailed { attachment, reason })
            .await;
    };
    let (reply, ()) = tokio::join!(cloud.attach(id, json!({ "volumeId": volume })), host);
    assert!(
        reply.status == 409 && reply.body.to_string().contains("no slot"),
        "{reply:?}"
    );
    cloud.converge().await;
    assert_eq!(cloud.status(volume).await, "available");
}

#[tokio::test(start_paused = true)]
async fn a_server_that_waits_for_lost_data_names_the_damaged_volume() {
    let (mut cloud, id, volume) = Cloud::with_root_volume().await;
    let (machine, reason) = (cloud.desired(0, id).await, Some("requests fail".into()));
    cloud.hosts[0].report(&machine, Event::Waiting { reason }).await;
    let (cluster, rng) = (&cloud.world.cluster, std::sync::Arc::new(clock::SeededRng::new(99)));
    let records = ledger::Ledger::new(
        cluster.store.clone(),
        std::sync::Arc::new(cluster.clock.clone()),
        rng,
        (":volume", "volumes"),
    );
    for (damaged, expected) in [
        (false, "requests fail".into()),
        (true, format!("volume {volume} is damaged")),
    ] {
        let statistics = volume::export::Statistics {
            damaged,
            ..Default::default()
        };
        let report = json!({ "written_ms": records.now_ms(), "volumes": [[volume, 1, statistics]] });
        let mut changes = ledger::Changes::default();
        changes.put(b"export/0/a".to_vec(), store::RecordCondition::Any, &report);
        records.commit(changes).await.unwrap();
        let fault = cloud.show(id).await["fault"].to_string();
        assert!(fault.contains(&expected), "{fault}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_tag_reaches_the_host_and_names_one_volume_only() {
    let (mut cloud, id) = Cloud::with_server().await;
    let (one, two) = (cloud.new_volume("p").await, cloud.new_volume("p").await);
    for (volume, status) in [(one, 200), (two, 400)] {
        assert_eq!(
            cloud
                .attach(id, json!({ "volumeId": volume, "tag": "db" }))
                .await
                .status,
            status
        );
        cloud.converge().await;
    }
    let tagged = cloud.desired(0, id).await.tagged;
    assert_eq!(
        tagged
            .iter()
            .map(|one| (one.tag.as_str(), one.volume))
            .collect::<Vec<_>>(),
        [("db", Some(one))]
    );
    let mut mapping = blank(1);
    mapping["tag"] = json!("db");
    assert_eq!(
        cloud.boot(json!(IMAGE), json!([mapping, mapping]), (1, 1)).await.status,
        400
    );
    assert_eq!(cloud.statuses().await.len(), 2);
}
