//! Tests that the repair of a disk that lacks whole partitions reports why it is blocked, and ends when the cause or the disk is
//! gone.

use std::sync::atomic::Ordering;
use std::time::Duration;

use ids::{DeviceId, PolicyId};

use super::compare_partitions::open_jobs;
use super::test_bench::{Bench, DEADLINE, Fragile};
use crate::WorkOptions;
use crate::start_tests::until;

/// A disk that is too full to receive the copy that it lacks.
async fn blocked_repair() -> (Bench, DeviceId) {
    let mut bench = Bench::start_with(WorkOptions {
        idle_pause: Duration::from_millis(20),
        repair_pause: Duration::ZERO,
        repair_queued_max: 0,
        ..WorkOptions::default()
    })
    .await;
    let (stream, blob, primaries) = bench.blob();
    bench.store(&blob, &primaries).await;
    bench.commit(&stream, &primaries, true).await;
    let disk = Fragile::new();
    disk.full.store(true, Ordering::SeqCst);
    bench.replace_with(primaries[0], disk);
    until("the job says why it waits", async || {
        let jobs = open_jobs(bench.client(), DEADLINE).await.unwrap();
        jobs.into_iter()
            .filter_map(|jobs| jobs.waiting)
            .any(|why| why.contains("85 % full"))
    })
    .await;
    (bench, primaries[0])
}

async fn no_job_is_open(bench: Bench) {
    let jobs = async || open_jobs(bench.client(), DEADLINE).await.unwrap();
    until("no job is open", async || jobs().await.is_empty()).await;
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blocked_repair_ends_when_the_disk_has_space() {
    let (bench, device) = blocked_repair().await;
    bench.disks[&device].full.store(false, Ordering::SeqCst);
    no_job_is_open(bench).await;
}

/// The status said "being repaired: wait" for ever, and no node could be stopped.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_repair_of_a_disk_that_is_lost_meanwhile_ends_with_its_failover() {
    let (bench, device) = blocked_repair().await;
    drop(bench.node.devices().remove(device));
    let failed = bench.client().device_failed(PolicyId(0), device, true, DEADLINE);
    failed.await.unwrap();
    no_job_is_open(bench).await;
}
