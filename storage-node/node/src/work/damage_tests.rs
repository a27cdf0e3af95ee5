//! Tests on a complete node that corrupt or unreadable copies are rewritten, and that no good copy is removed before that.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use blobs::{Blob, BlobStore};
use client::{ApplyOptions, DataPlane, MetadataPlane, Phase, PolicyKind, ReportedBy};
use ids::{DeviceId, PolicyId};
use metadata::APPLY_VERSION;
use metadata::command::Command;
use metadata::model::Stream;
use metadata::query::{Found, Query};

use super::test_bench::{Bench, DEADLINE, DEVICES, add_device, ring_builder, tell};
use crate::WorkOptions;
use crate::start_tests::until;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_a_copy_on_a_place_that_never_reads_is_written_anew() {
    let bench = Bench::start().await;
    let (stream, blob, primaries) = bench.blob();
    bench.store(&blob, &primaries).await;
    bench.commit(&stream, &primaries, true).await;
    bench.disks[&primaries[1]].unreadable.lock().insert(blob.key);
    assert!(!bench.holds(primaries[1], blob.key).await);
    // As a reader does who has met it.
    let met = Command::MarkShort {
        write: stream.write,
        first: 0,
        count: 1,
        devices: vec![primaries[0], primaries[2]],
    };
    tell(bench.client(), bench.bucket.shard, met).await;
    bench.queue_is_empty().await;
    assert!(bench.all_hold(&primaries, blob.key).await);
    bench.end().await;
}

/// The queue forgot the copy that a reader had found damaged in the middle of the chunk's repair.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_what_is_marked_while_a_chunk_is_repaired_is_repaired_after_it() {
    let bench = Bench::start().await;
    until("the shard tells what was marked since", async || {
        let version = bench.client().query(bench.bucket.shard, Query::ApplyVersion, DEADLINE);
        matches!(version.await, Ok(Ok(Found::ApplyVersion(APPLY_VERSION))))
    })
    .await;
    let (stream, blob, primaries) = bench.blob();
    let (read_first, lacking) = (primaries[0], &bench.disks[&primaries[2]]);
    bench.store(&blob, &primaries[..2]).await;
    let held = lacking.writable.write().await;
    bench.commit(&stream, &primaries[..2], false).await;
    until("the missing copy is being written", async || {
        lacking.writes_begun.load(Ordering::SeqCst) > 0
    })
    .await;
    // Repair has read this one and does not read it again.
    bench.rot(read_first, blob.key);
    let met = Command::MarkShort {
        write: stream.write,
        first: 0,
        count: 1,
        devices: vec![primaries[1]],
    };
    tell(bench.client(), bench.bucket.shard, met).await;
    drop(held);
    bench.queue_is_empty().await;
    assert!(bench.all_hold(&primaries, blob.key).await);
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_a_handoff_stays_until_rotten_primaries_are_written_anew() {
    let bench = Bench::start().await;
    for rotten in [0..2, 0..1, 1..2] {
        // The third was down while the chunk was written.
        let (stream, blob, primaries) = bench.blob();
        let mut others = (0..DEVICES - 1).map(DeviceId);
        let handoff = others.find(|device| !primaries.contains(device)).unwrap();
        let holders = [primaries[0], primaries[1], handoff];
        bench.store(&blob, &holders).await;
        for device in &primaries[rotten] {
            bench.rot(*device, blob.key);
            assert!(!bench.holds(*device, blob.key).await);
        }
        bench.commit(&stream, &holders, false).await;
        bench.queue_is_empty().await;
        assert!(bench.all_hold(&primaries, blob.key).await);
        until("the handoff's copy is gone", async || {
            bench.is_gone(handoff, blob.key).await
        })
        .await;
    }
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reb_1_copies_that_a_change_leaves_behind_go_only_after_all_primaries_were_read() {
    let bench = Bench::start().await;
    let mut stored = Vec::new();
    for _ in 0..16 {
        let (stream, blob, primaries) = bench.blob();
        bench.store(&blob, &primaries).await;
        bench.commit(&stream, &primaries, true).await;
        // Nobody has noticed it yet.
        bench.rot(primaries[0], blob.key);
        stored.push((blob.key, primaries));
    }
    let mut builder = ring_builder(DEVICES - 1);
    add_device(&mut builder, DEVICES - 1);
    builder.rebalance(2, 1).unwrap();
    let wider = builder.ring().unwrap();
    let options = ApplyOptions {
        min_part_hours: 0,
        accept_fewer_domains: false,
        dry_run: false,
    };
    let client = bench.client();
    client.apply_ring(PolicyId(0), &wider, options, DEADLINE).await.unwrap();
    until("the change is done", async || {
        let live = client.rings(PolicyId(0)).unwrap();
        live.state.phase == Phase::Settled && live.state.current.version == wider.version()
    })
    .await;
    let live = client.rings(PolicyId(0)).unwrap();
    let mut moved = 0;
    for (key, before) in stored {
        let primaries = live.primaries(key);
        for left in before.iter().filter(|device| !primaries.contains(device)) {
            moved += 1;
            until("the old copy is gone", async || bench.is_gone(*left, key).await).await;
            assert!(bench.all_hold(&primaries, key).await);
        }
    }
    assert!(moved > 0);
    bench.end().await;
}

/// A chunk of a new 2+1 policy that is not stored yet: its stream, its fragments with their homes, and a device that is no home.
async fn coded_chunk(bench: &Bench) -> (Stream, [(Blob, DeviceId); 3], DeviceId) {
    let kind = PolicyKind::ErasureCoded { data: 2, parity: 1 };
    let client = bench.client();
    let policy = client
        .create_policy(
            "ec-2-1",
            kind,
            None,
            client::PolicyOptions {
                accept_fewer_domains: true,
                no_inline: false,
            },
            DEADLINE,
        )
        .await
        .unwrap()
        .id();
    until("the policy and its ring are known", async || {
        client.rings(policy).is_some()
    })
    .await;
    let live = client.rings(policy).unwrap();
    let (stream, whole, homes) = bench.blob_of(policy);
    let pieces = kind.code().unwrap().split(&whole.payload);
    let fragments = [0, 1, 2].map(|number| {
        let (key, bytes) = (whole.key.piece(number), pieces[usize::from(number)].clone());
        (Blob::seal(key, whole.header, bytes), live.primaries(key)[0])
    });
    let mut others = (0..DEVICES - 1).map(DeviceId);
    (
        stream,
        fragments,
        others.find(|device| !homes.contains(device)).unwrap(),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_a_stray_fragment_stays_until_the_rotten_one_at_its_home_is_rebuilt() {
    let bench = Bench::start().await;
    let (stream, fragments, stray) = coded_chunk(&bench).await;
    for (blob, home) in &fragments {
        bench.store(blob, &[*home]).await;
    }
    let (first, home) = &fragments[0];
    bench.store(first, &[stray]).await;
    bench.rot(*home, first.key);
    // All are listed: nobody has noticed it yet.
    let holders: Vec<DeviceId> = fragments.iter().map(|(_, home)| *home).chain([stray]).collect();
    bench.commit(&stream, &holders, false).await;
    bench.queue_is_empty().await;
    for (blob, home) in &fragments {
        assert!(bench.holds(*home, blob.key).await);
    }
    until("the stray is gone", async || bench.is_gone(stray, first.key).await).await;
    bench.end().await;
}

/// A report of damage names only the homes, so the queue forgets a handoff.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_an_unlisted_fragment_is_found_when_another_cannot_be_read() {
    let bench = Bench::start_with(WorkOptions {
        idle_pause: Duration::from_millis(20),
        ..WorkOptions::default()
    })
    .await;
    let (stream, fragments, handoff) = coded_chunk(&bench).await;
    // A comparison would move the fragment to its home. The second is ten minutes away.
    let name = format!("repair of device {handoff}, policy {}", stream.policy.0);
    until("the first comparison has ended", async || {
        let lines = bench.node.status().work;
        lines
            .iter()
            .any(|line| line.name == name && line.state.starts_with("compared"))
    })
    .await;
    let [(away, _), (unreadable, damaged_home), (good, good_home)] = &fragments;
    for (blob, device) in [(away, handoff), (unreadable, *damaged_home), (good, *good_home)] {
        bench.store(blob, &[device]).await;
    }
    bench.disks[damaged_home].unreadable.lock().insert(unreadable.key);
    bench.commit(&stream, &[*good_home], false).await;
    bench.queue_is_empty().await;
    for (blob, home) in &fragments {
        assert!(bench.holds(*home, blob.key).await);
    }
    bench.end().await;
}

/// The only good copy of a quarter of all objects stayed alone until an operator had found out why.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_the_last_copy_is_copied_although_the_other_holders_are_silent() {
    let bench = Bench::start().await;
    let (stream, blob, primaries) = bench.blob();
    bench.store(&blob, &primaries).await;
    bench.commit(&stream, &primaries, true).await;
    let lost: BTreeSet<DeviceId> = primaries[..2].iter().copied().collect();
    for device in &lost {
        drop(bench.node.devices().remove(*device));
    }
    let client = bench.client();
    let failed = client.devices_failed(PolicyId(0), &lost, true, ReportedBy::Operator, DEADLINE);
    failed.await.unwrap();
    let mut others = (0..DEVICES - 1).map(DeviceId);
    let stands_in = others.find(|device| !primaries.contains(device)).unwrap();
    until("there is another copy", async || bench.holds(stands_in, blob.key).await).await;
    let change = async || client.ring_state(PolicyId(0), DEADLINE).await.unwrap().0;
    assert_eq!(
        change().await.phase,
        Phase::Copying,
        "too few old holders have answered"
    );

    // Empty disks in their places.
    for device in &lost {
        let empty = Arc::clone(&bench.disks[device]);
        empty.device.remove(vec![blob.key]).await.unwrap();
        bench.node.devices().insert(*device, empty);
    }
    let back = client.devices_failed(PolicyId(0), &lost, false, ReportedBy::Operator, DEADLINE);
    back.await.unwrap();
    until("the change is done", async || change().await.phase == Phase::Settled).await;
    assert!(bench.all_hold(&primaries, blob.key).await);
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reb_1_a_pass_that_began_before_a_drain_sends_nothing_to_the_drained_disk() {
    let bench = Bench::start().await;
    until(
        "the search for missing copies, which also sends them, has ended",
        async || {
            let passes = super::passes::read(bench.client(), DEADLINE).await.unwrap();
            passes.search_ended_ms.is_some()
        },
    )
    .await;
    let (client, outside) = (bench.client(), DeviceId(DEVICES - 1));
    let (stream, blob, primaries) = bench.blob();
    let (first, drained) = (&bench.disks[&primaries[0]], primaries[2]);
    let blocked = first.writable.write().await;
    bench.store(&blob, &[outside]).await;
    bench.commit(&stream, &[], true).await;
    until("the surplus copy is sent to its first primary", async || {
        first.writes_begun.load(Ordering::SeqCst) > 0
    })
    .await;

    let mut builder = ring_builder(DEVICES - 1);
    builder.set_weight(drained, 0.0).unwrap();
    builder.rebalance(2, 1).unwrap();
    let ring = builder.ring().unwrap();
    let options = ApplyOptions {
        min_part_hours: 0,
        accept_fewer_domains: true,
        dry_run: false,
    };
    client.apply_ring(PolicyId(0), &ring, options, DEADLINE).await.unwrap();
    until("the ring is known", async || {
        client.rings(PolicyId(0)).unwrap().state.current.version == ring.version()
    })
    .await;
    drop(blocked);
    until("the surplus copy is dropped", async || {
        bench.is_gone(outside, blob.key).await
    })
    .await;
    assert_eq!(bench.disks[&drained].writes_begun.load(Ordering::SeqCst), 0);
    bench.end().await;
}
