//! Tests that background checks finish their passes across restarts and leader changes, and within the configured time.

use std::time::Duration;

use clock::WallClock;
use node::work::passes::{self, Passes};
use node::{WorkOptions, WorkSettings};

use super::node_kit::{Cluster, DEADLINE, quick, until};

const HOUR: Duration = Duration::from_secs(3600);

async fn passes(cluster: &Cluster) -> Passes {
    passes::read(&cluster.client, DEADLINE).await.unwrap()
}

/// More streams than one step of the search takes, and fewer than two.
async fn fill(cluster: &Cluster) {
    let puts = (0..100).map(|number| async move { cluster.put(&number.to_string(), cluster.store(5000).await).await });
    futures::future::join_all(puts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_the_next_leader_continues_the_search_for_missing_copies() {
    let mut cluster = Cluster::start(quick()).await;
    let begun = cluster.clock.now_ms();
    until("the first pass has ended, an hour before the second", async || {
        passes(&cluster).await.search_ended_ms == Some(begun)
    })
    .await;
    fill(&cluster).await;
    for number in 0..3 {
        cluster.stop(number).await;
    }
    // From now on each leader makes one step only.
    cluster.work.missing_pause = HOUR;
    cluster.clock.advance_ms(3_600_000);
    for number in 0..3 {
        cluster.restart(number).await;
    }
    let key = format!("{:010}", cluster.shard().0);
    until("the first step is on record", async || {
        let record = cluster.client.record("missing_search", &key, DEADLINE).await.unwrap();
        !String::from_utf8_lossy(&record.unwrap().value).contains(&format!(r#""pass":null,"ended_ms":{begun}"#))
    })
    .await;
    let leader = cluster.leader(cluster.shard()).await;
    // The others restart too: one that led for a moment has made its step, and would pause for the hour.
    for number in 0..3 {
        cluster.stop(number).await;
    }
    for number in (0..3).filter(|number| *number != leader) {
        cluster.restart(number).await;
    }
    until("the pass has ended", async || {
        passes(&cluster).await.search_ended_ms == Some(cluster.clock.now_ms())
    })
    .await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_pass_s_overrides_the_usual_pace_of_search_and_scrub() {
    let settings = WorkSettings {
        scrub_bytes_per_s: 1,
        check_pass_s: 1,
        ..WorkSettings::default()
    };
    let cluster = Cluster::start(WorkOptions {
        settings,
        missing_pause: HOUR,
        ..quick()
    })
    .await;
    fill(&cluster).await;
    // The second round of passes has begun after the last write.
    for _ in 0..2 {
        cluster.clock.advance_ms(1);
        let now = Some(cluster.clock.now_ms());
        until("all passes have ended again", async || {
            let passes = passes(&cluster).await;
            let scrubbed = passes.scrub_ended_ms.values().filter(|ended| **ended == now);
            passes.search_ended_ms == now && scrubbed.count() == 3
        })
        .await;
    }
    cluster.end().await;
}
