//! Tickets, fencing, retries and statistics, over a cluster in memory.

use std::future::ready;

use axum::body::Body;
use nbd::{Access, Device, DeviceError};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tower::ServiceExt;

use super::device::Operation;
use super::*;
use crate::tests::{World, block};

const ATTACHMENT: Uuid = Uuid::from_u128(1);

/// A server, and a volume that is attached to host `a`.
async fn attached() -> (World, Arc<Exports>, Ticket) {
    let world = World::new().await;
    world
        .run(r#"202 admin POST /volumes {"volume":{"size":1}} -> $v"#)
        .await;
    let (volumes, id) = (world.service.clone(), world.id("$v"));
    volumes.settle().await.unwrap();
    volumes.reserve(id, ATTACHMENT, Uuid::nil(), None).await.unwrap();
    volumes.connect(id, ATTACHMENT, "a", 1).await.unwrap();
    let ticket = volumes
        .verify_ticket(id, &volumes.ticket(id, ATTACHMENT, "a", 0))
        .unwrap();
    (world, Exports::new(volumes, "https://one".into(), MEMORY_BYTES), ticket)
}

/// The client's socket after the handshake.
async fn serve(exports: &Arc<Exports>, connection: Connection) -> DuplexStream {
    let ((mut client, socket), exports) = (duplex(1024), exports.clone());
    tokio::spawn(async move { exports.serve(connection, socket).await });
    client.write_all(b"\0\0\0\x03IHAVEOPT\0\0\0\x01\0\0\0\0").await.unwrap();
    client.read_exact(&mut [0; 28]).await.unwrap();
    client
}

async fn is_closed(client: &mut DuplexStream) -> bool {
    matches!(timeout(Duration::from_secs(6), client.read(&mut [0])).await, Ok(Ok(0)))
}

#[tokio::test(start_paused = true)]
async fn sec_1_only_the_ticket_of_the_current_attachment_and_host_is_accepted() {
    let (world, exports, Ticket { volume, .. }) = attached().await;
    let status = async |ticket: &str| {
        let request = http::Request::get(format!("/export/v1/{volume}")).header("x-volume-ticket", ticket);
        exports
            .router()
            .oneshot(request.body(Body::empty()).unwrap())
            .await
            .unwrap()
            .status()
    };
    let (volumes, other) = (&world.service, Uuid::from_u128(2));
    let for_image = volumes
        .identity
        .image_tickets()
        .make("a", &format!("{volume}/{ATTACHMENT}"), u64::MAX);
    for wrong in [
        String::new(),
        format!("{ATTACHMENT}:{for_image}"),
        volumes.ticket(other, ATTACHMENT, "a", 0),
        volumes.ticket(volume, ATTACHMENT, "b", 0),
        volumes.ticket(volume, other, "a", 0),
        volumes
            .ticket(volume, other, "a", 0)
            .replace(&other.to_string(), &ATTACHMENT.to_string()),
    ] {
        assert_eq!(status(&wrong).await, 403, "{wrong}");
    }
    let ticket = volumes.ticket(volume, ATTACHMENT, "a", 0);
    assert_eq!(status(&ticket).await, 204);
    volumes.release(volume, ATTACHMENT).await.unwrap();
    assert_eq!(status(&ticket).await, 403);
}

#[tokio::test(start_paused = true)]
async fn the_former_host_cannot_write_wherever_the_move_interrupts_its_open() {
    for steps in 0..50 {
        let (world, exports, ticket) = attached().await;
        let mut opening = std::pin::pin!(futures::future::maybe_done(exports.open(ticket.clone())));
        for _ in 0..steps {
            _ = futures::poll!(&mut opening);
        }
        let was_open = opening.as_mut().output_mut().is_some();
        world.service.connect(ticket.volume, ATTACHMENT, "b", 2).await.unwrap();
        opening.as_mut().await;
        if let Some(Ok(late)) = opening.take_output() {
            assert!(
                matches!(late.write(0, block(1)).await, Err(DeviceError::Disconnect(_))),
                "{steps}"
            );
        }
        if was_open {
            assert!(steps > 4, "the store must yield at each request");
            return;
        }
    }
    panic!("the open never finished");
}

#[tokio::test(start_paused = true)]
async fn statistics_follow_the_latest_connection_and_fenced_ones_are_closed() {
    let (world, one, ticket) = attached().await;
    let another = Exports::new(world.service.clone(), "https://another".into(), MEMORY_BYTES);
    assert_eq!(one.publish(0).await.unwrap(), 0);
    let mut first = serve(&one, one.open(ticket.clone()).await.unwrap()).await;
    one.check(&ticket).await.unwrap();
    assert!(!is_closed(&mut first).await);
    one.publish(0).await.unwrap();

    let connection = another.open(ticket.clone()).await.unwrap();
    connection.write(0, block(1)).await.unwrap();
    let mut second = serve(&another, connection).await;
    another.publish(0).await.unwrap();
    let found = &world.service.statistics().await.unwrap()[&ticket.volume];
    assert_eq!((&*found.server, &*found.host), ("https://another", "a"));
    assert_eq!(
        (found.reads.count, found.writes.count, found.writes.bytes),
        (0, 1, 4096)
    );
    assert!(is_closed(&mut first).await && !is_closed(&mut second).await);

    world.service.release(ticket.volume, ATTACHMENT).await.unwrap();
    assert!(is_closed(&mut second).await);
    assert_eq!(
        (one.publish(1).await.unwrap(), another.publish(1).await.unwrap()),
        (0, 0)
    );
    assert!(world.service.statistics().await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn only_damage_is_an_io_error_and_a_long_outage_makes_the_relay_back_off() {
    let (_world, exports, ticket) = attached().await;
    let outage = async |connection: &Connection, error: fn(String) -> DiskError, seconds| {
        let end = Instant::now() + Duration::from_secs(seconds);
        let attempt = || ready((Instant::now() >= end).then_some(()).ok_or(error("why".into())));
        connection.run(Operation::Status, attempt).await
    };
    let disconnects = |result| matches!(result, Err(DeviceError::Disconnect(_)));
    let first = Arc::new(exports.open(ticket.clone()).await.unwrap());
    assert_eq!(outage(&first, DiskError::Unavailable, 9).await, Ok(()));
    assert_eq!(first.statistics.lock().waiting, None);
    assert_eq!(outage(&first, DiskError::Damaged, 1).await, Err(DeviceError::Io));
    assert!(disconnects(outage(&first, DiskError::Uncertain, 1).await));
    assert!(disconnects(outage(&first, DiskError::Unavailable, 15).await));

    exports.connections.lock().remove(&first, Instant::now());
    assert_eq!(exports.check(&ticket).await, Err(Refused::Failing));
    tokio::time::advance(Duration::from_secs(5)).await;
    assert_eq!(exports.check(&ticket).await, Ok(()));
    let second = exports.open(ticket).await.unwrap();
    assert!(disconnects(outage(&second, DiskError::Unavailable, 1).await));
    tokio::time::advance(Duration::from_secs(20)).await;
    assert_eq!(outage(&second, DiskError::Unavailable, 1).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn damage_is_published_while_requests_fail_for_it() {
    let (world, exports, ticket) = attached().await;
    let connection = exports.open(ticket.clone()).await.unwrap();
    let lost = || ready(Err::<(), _>(DiskError::Damaged("lost".into())));
    connection.run(Operation::Status, lost).await.unwrap_err();
    let _client = serve(&exports, connection).await;
    for damaged in [true, false] {
        exports.publish(0).await.unwrap();
        assert_eq!(
            world.service.statistics().await.unwrap()[&ticket.volume].damaged,
            damaged
        );
        tokio::time::advance(Duration::from_secs(16)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn every_restore_of_a_volumes_blocks_or_record_voids_its_ticket() {
    let (world, exports, mut ticket) = attached().await;
    let (volumes, volume) = (&world.service, world.volume("$v").await);
    let disks = (store::VOLUME_PROJECT, format!("disks-{}", volume.disk.family % 16));
    for (project, bucket) in [&disks, &disks, &(":volume", "volumes".into())] {
        assert_eq!(exports.check(&ticket).await, Ok(()));
        world.cluster.mark_restored(project, bucket).await;
        assert_eq!(exports.check(&ticket).await, Err(Refused::Restored));
        assert_eq!(exports.open(ticket.clone()).await.err(), Some(Refused::Restored));

        let timeline = volumes.timeline(&volume).await.unwrap();
        let old = volumes.ticket(volume.id, ATTACHMENT, "a", ticket.timeline);
        let edited = format!("{ATTACHMENT}/{timeline}:{}", old.split_once(':').unwrap().1);
        assert!(volumes.verify_ticket(volume.id, &edited).is_none());
        let new = volumes.ticket(volume.id, ATTACHMENT, "a", timeline);
        ticket = volumes.verify_ticket(volume.id, &new).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_ticket_of_release_0_3_works_until_the_first_restore() {
    let (world, _, Ticket { volume, .. }) = attached().await;
    let tickets = world.service.identity.image_tickets().for_volumes();
    let signed = tickets.make("a", &format!("{volume}/{ATTACHMENT}"), u64::MAX);
    assert_eq!(
        world.service.ticket(volume, ATTACHMENT, "a", 0),
        format!("{ATTACHMENT}:{signed}")
    );
}

#[tokio::test(start_paused = true)]
async fn a_connection_that_outlasts_a_restore_neither_reads_nor_writes() {
    let (world, exports, ticket) = attached().await;
    let disk = world.volume("$v").await.disk;
    let connection = exports.open(ticket).await.unwrap();
    connection.write(0, block(1)).await.unwrap();
    let outage = async || {
        tokio::time::sleep(Duration::from_secs(2)).await;
        let bucket = format!("disks-{}", disk.family % 16);
        world.cluster.mark_restored(store::VOLUME_PROJECT, &bucket).await;
        Ok(())
    };
    let is_ended = |result| matches!(result, Err(DeviceError::Disconnect(_)));
    assert!(is_ended(connection.run(Operation::Status, outage).await));
    assert!(is_ended(connection.read(0, 4096).await.map(drop)));
    assert!(is_ended(connection.write(0, block(2)).await));
    assert!(is_closed(&mut serve(&exports, connection).await).await);
    assert_eq!(world.open("$v").await.read(0, 4096).await.unwrap(), block(1));
}

#[tokio::test(start_paused = true)]
async fn a_standby_writes_only_after_the_move_and_never_after_a_newer_connection() {
    let (world, exports, ticket) = attached().await;
    let (volumes, id) = (&world.service, ticket.volume);
    let other = volumes
        .verify_ticket(id, &volumes.ticket(id, ATTACHMENT, "b", 0))
        .unwrap();
    let standby = async || Standby::new(&exports, &other, &exports.volume(&other).await.unwrap());
    let source = exports.open(ticket).await.unwrap();
    assert!(standby().await.is_none());
    volumes
        .set_destination(id, ATTACHMENT, Some((Uuid::max(), "b")))
        .await
        .unwrap();
    let (first, stalled) = (standby().await.unwrap(), standby().await.unwrap());
    assert!(first.read(0, 4096).await.is_err() && first.write(0, block(9)).await.is_err());
    source.write(0, block(1)).await.unwrap();
    volumes.connect(id, ATTACHMENT, "b", 2).await.unwrap();
    assert!(source.write(0, block(9)).await.is_err());
    assert_eq!(first.read(0, 4096).await.unwrap(), block(1));
    assert!(stalled.write(0, block(9)).await.is_err());
    first.write(0, block(2)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn limits_apply_from_the_open_and_follow_the_spec_and_the_type() {
    let (world, exports, ticket) = attached().await;
    let in_use = crate::AttachStatus::Attached;
    world
        .service
        .describe_attachment(ticket.volume, ATTACHMENT, in_use, None)
        .await
        .unwrap();
    let script = r#"
        200 admin POST /types {"volume_type": {"name": "other"}} -> $t
        200 admin POST /qos-specs {"qos_specs": {"name": "q", "read_bytes_sec": 1048576}}"#;
    world.run(script).await;
    let spec = format!("/qos-specs/{}", world.service.qos_specs().await.unwrap().row[0].id);
    world
        .run(&format!("202 admin GET {spec}/associate?vol_type_id=__DEFAULT__"))
        .await;
    let connection = Arc::new(exports.open(ticket).await.unwrap());
    exports.connections.lock().insert(&connection).unwrap();
    assert_eq!(connection.throttle(Access::Read, 8 << 20).as_secs(), 8);
    tokio::spawn(exports.run());
    for (change, seconds) in [
        (r#"200 admin PUT SPEC {"qos_specs": {"read_bytes_sec": 2097152}}"#, 3),
        (
            r#"202 admin POST /volumes/$v/action {"os-retype": {"new_type": "other"}}"#,
            0,
        ),
        ("202 admin GET SPEC/associate?vol_type_id=$t", 3),
        ("202 admin DELETE SPEC?force=True", 0),
    ] {
        world.run(&change.replace("SPEC", &spec)).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(
            connection.throttle(Access::Read, 8 << 20).as_secs(),
            seconds,
            "{change}"
        );
    }
}
