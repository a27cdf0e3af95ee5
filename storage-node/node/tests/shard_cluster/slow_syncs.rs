//! Syncs that take longer than Raft's timers.

use std::time::Duration;

use ids::NodeId;

use crate::kit::{Cluster, SYSTEM};

/// Longer than the deadline of a vote request was, and than an election timeout.
const SYNC: Duration = Duration::from_millis(900);

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_is_elected_and_commits_although_every_sync_is_slow() {
    let cluster = Cluster::start(3, |_| {}).await;
    cluster.put("key", "before").await;
    let old = cluster.leader(SYSTEM).await;
    cluster.faults.values().for_each(|faults| faults.set_sync_delay(SYNC));
    cluster.stop(old).await;
    cluster.put("key", "after").await;
    assert_eq!(cluster.get("key").await, Some("after".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_replica_with_the_longer_log_is_elected_by_a_fast_one() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let old = cluster.leader(SYSTEM).await;
    let others: Vec<NodeId> = cluster.running().into_iter().filter(|node| *node != old).collect();
    let (fast, slow) = (others[0], others[1]);
    cluster.put("key", "before").await;
    cluster.stop(fast).await;
    cluster.put("key", "missed").await;
    cluster.faults[&slow].set_sync_delay(SYNC);
    cluster.stop(old).await;
    cluster.open(fast).await;
    assert_eq!(cluster.get("key").await, Some("missed".into()));
}
