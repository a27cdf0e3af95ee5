//! Tests that a node's background tasks resume their work after a panic, once the cause is gone.

use std::sync::atomic::Ordering;

use ids::DeviceId;

use super::test_bench::Bench;
use crate::start_tests::until;

fn panics_of(task: &str) -> u64 {
    let found = tasks::reports().into_iter().find(|report| report.task == task);
    found.map_or(0, |report| report.panics)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_task_of_a_disk_is_reported_and_restarted_after_a_panic() {
    let bench = Bench::start().await;
    // The ring does not name this disk, so only its own comparison removes a copy from it.
    let outside = DeviceId(4);
    bench.disks[&outside].panics.store(true, Ordering::SeqCst);
    until("it has panicked", async || {
        panics_of("comparison of copies on device 4") > 0
    })
    .await;
    let (stream, blob, primaries) = bench.blob();
    bench.store(&blob, &primaries).await;
    bench.store(&blob, &[outside]).await;
    bench.commit(&stream, &primaries, true).await;
    bench.disks[&outside].panics.store(false, Ordering::SeqCst);
    until("it works again", async || bench.is_gone(outside, blob.key).await).await;
    bench.end().await;
}
