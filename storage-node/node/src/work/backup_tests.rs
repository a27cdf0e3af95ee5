//! Tests of reclaim together with backups, on a complete node. Each test advances the clock, and so decides when a backup is due.

use std::time::Duration;

use blobs::{Blob, BlobKey};
use client::{MetadataPlane, chunk_key};
use clock::WallClock;
use ids::{DeviceId, NodeId, ShardId, WriteId};
use metadata::VOLUME_PROJECT;
use metadata::command::Command;
use metadata::model::Stored;
use metadata::query::{Found, Life, Query};
use metadata::reply::Done;
use wire::admin::{AdminAnswer, AdminCall};

use super::test_bench::{Bench, DEADLINE, tell};
use crate::backups::{BackupMode, backup_state};
use crate::start_tests::until;
use crate::{NodeConfig, WorkOptions};

type Copy = (DeviceId, BlobKey);

/// A node whose bucket is one of volumes.
async fn start(reclaim_delay_s: u64, interval_s: Option<u64>) -> Bench {
    let mut work = WorkOptions {
        idle_pause: Duration::from_millis(10),
        volume_reclaim_delay: Duration::ZERO,
        ..WorkOptions::default()
    };
    work.settings.reclaim_delay_s = reclaim_delay_s;
    let schedule = |config: &mut NodeConfig| {
        config.backups.metadata_backup_interval_s = interval_s.unwrap_or(0);
        config.backups.metadata_backup_mode = BackupMode::Files;
        config.backup_dir = config.shards.dir.parent().map(Into::into);
    };
    let mut bench = Bench::start_configured(work, schedule).await;
    let create = Command::CreateBucket {
        project: VOLUME_PROJECT.into(),
        name: "disks".into(),
        global: false,
        key_shards: 1,
    };
    let Done::Bucket { info, .. } = tell(bench.client(), ShardId::SYSTEM, create).await else {
        panic!("no bucket")
    };
    bench.bucket = info;
    bench
}

/// Overwrites the one object, by a writer whose clock is `ahead_ms` ahead of the shard.
pub(super) async fn overwrite(bench: &Bench, ahead_ms: u64) -> Copy {
    let (mut stream, blob, _) = bench.blob();
    let shard_ms = match bench.summary().await.time_ms {
        // A shard has no time before its first command.
        0 => bench.clock.now_ms(),
        time_ms => time_ms,
    };
    stream.write = WriteId::new(shard_ms + ahead_ms, stream.write.0);
    let blob = Blob::seal(chunk_key(&stream, 0), blob.header, blob.payload);
    let primaries = client::DataPlane::rings(bench.client(), stream.policy)
        .unwrap()
        .primaries(blob.key);
    bench.store(&blob, &primaries).await;
    let short = Vec::new();
    bench.put("block", Stored { stream, short }).await;
    (primaries[0], blob.key)
}

/// Overwrites twice, and waits until reclaim has passed the entry of what was there before.
async fn overwrite_and_reclaim(bench: &Bench, ahead_ms: u64) -> Copy {
    let (device, key) = overwrite(bench, ahead_ms).await;
    let live = overwrite(bench, ahead_ms).await;
    until("what no backup names is reclaimed", async || {
        bench.is_gone(device, key).await
    })
    .await;
    live
}

async fn scheduled_backup(bench: &Bench) {
    let begun_ms = bench.clock.now_ms();
    until("the last backup is recorded", async || {
        backup_state(bench.client(), begun_ms)
            .await
            .is_some_and(|state| state.newest.is_some())
    })
    .await;
    bench.clock.advance_ms(6000);
    until("a new backup is complete", async || {
        let state = backup_state(bench.client(), bench.clock.now_ms()).await;
        state
            .and_then(|state| state.newest)
            .is_some_and(|backup| backup.taken_ms > begun_ms)
    })
    .await;
}

async fn held_bytes(bench: &Bench) -> u64 {
    let details = bench.client().node_details(DEADLINE).await;
    details.values().flatten().map(|node| node.backup_held_bytes).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_3_what_the_newest_scheduled_backup_names_is_reclaimed_only_after_the_next() {
    // The walk of all entries, then that of volumes with a writer whose clock is ahead.
    let cases = [(0, 0), (3600, 600_000)].map(|(reclaim_delay_s, ahead_ms)| async move {
        let bench = start(reclaim_delay_s, Some(5)).await;
        let (device, key) = overwrite(&bench, ahead_ms).await;
        scheduled_backup(&bench).await;
        overwrite_and_reclaim(&bench, ahead_ms + 60_000).await;
        assert!(bench.holds(device, key).await);
        let copies = 3 * u64::from(super::test_bench::CHUNK);
        until("the held space is reported", async || {
            held_bytes(&bench).await == copies
        })
        .await;
        scheduled_backup(&bench).await;
        until("the next backup frees it", async || {
            bench.is_gone(device, key).await && held_bytes(&bench).await == 0
        })
        .await;
        bench.end().await;
    });
    futures::future::join_all(cases).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_3_a_late_condemn_leaves_an_ended_stream_to_reclaim() {
    let bench = start(3600, Some(5)).await;
    let (_, key) = overwrite(&bench, 0).await;
    scheduled_backup(&bench).await;
    overwrite(&bench, 0).await;
    let (shard, writes) = (bench.bucket.shard, vec![key.id.write]);
    tell(bench.client(), shard, Command::Condemn { writes: writes.clone() }).await;
    let lives = bench.client().query(shard, Query::Lives { writes }, DEADLINE).await;
    assert_eq!(lives.unwrap(), Ok(Found::Lives(vec![Life::Ending])));
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_3_a_manual_backup_holds_the_blocks_of_volumes() {
    let bench = start(3600, None).await;
    let (device, key) = overwrite_and_reclaim(&bench, 0).await;
    let folder = bench.dir.path().join("manual").display().to_string();
    let call = AdminCall::BackupMetadata { folder };
    let done = bench.client().admin(NodeId(1), &call, DEADLINE).await;
    assert!(
        matches!(&done, Ok(AdminAnswer::Done(text)) if !text.contains("does not protect")),
        "{done:?}"
    );
    overwrite_and_reclaim(&bench, 60_000).await;
    assert!(bench.holds(device, key).await);
    assert_eq!(held_bytes(&bench).await, 0, "a scheduled backup would not free it");
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_whose_file_is_lost_is_replaced_before_the_interval_ends() {
    let bench = start(3600, Some(120)).await;
    let newest = async || backup_state(bench.client(), bench.clock.now_ms()).await?.newest;
    until("the first backup is complete", async || newest().await.is_some()).await;
    let lost = newest().await.unwrap();
    std::fs::remove_file(&lost.path).unwrap();
    bench.clock.advance_ms(60_000);
    until("there is another", async || {
        newest().await.is_some_and(|backup| backup != lost)
    })
    .await;
    bench.end().await;
}
