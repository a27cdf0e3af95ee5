//! Syncs that take longer than Raft's timers.

use std::time::Duration;

use ids::{NodeId, ShardId};
use metadata::command::Command;
use wire::status::ShardRole;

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

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_own_sync_is_slow_does_not_transfer_to_a_home_that_just_became_slow() {
    let (home, hour_ms) = (NodeId(1), 3_600_000);
    let cluster = Cluster::start(3, |options| {
        options.upkeep.interval = Duration::from_millis(50);
        options.upkeep.settle = Duration::from_millis(200);
    })
    .await;
    // A wrong clock keeps the shard away from its home, while the leader measures a fast disk there.
    cluster.set_clock(home, hour_ms);
    let leads = |node: NodeId| cluster.node(node).status().shards[0].role == ShardRole::Leader;
    let other = || [NodeId(2), NodeId(3)].into_iter().find(|node| leads(*node));
    let leader = cluster.until("another node leads", other).await;
    let mut index = 0;
    for _ in 0..10 {
        cluster.put("key", "value").await;
        index = cluster.applied_index(leader, SYSTEM).unwrap();
        cluster.applied(home, SYSTEM, index).await;
    }
    for node in [home, leader] {
        cluster.faults[&node].set_sync_delay(SYNC / 2);
    }
    cluster.set_clock(home, 0);
    // Each attempt to transfer begins with one entry.
    cluster.applied(home, SYSTEM, index + 3).await;
    assert!(!leads(home));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_third_voter_starts_no_election_while_the_leader_syncs_its_vote_for_a_successor() {
    let cluster = Cluster::start(3, |options| {
        options.key_shards = 1;
        options.upkeep.settle = Duration::from_secs(3600);
        options.upkeep.tick = Duration::from_secs(3600);
    })
    .await;
    cluster.put("key", "before").await;
    // The nodes measure their disks in another shard, because a replica's own syncs also delay its elections.
    cluster
        .faults
        .values()
        .for_each(|faults| faults.set_sync_delay(2 * SYNC));
    for _ in 0..5 {
        cluster.propose(ShardId(1), Command::Tick).await.unwrap();
    }
    // Within one term, the candidate with the higher id defeats the other.
    let old = cluster.leader(SYSTEM).await;
    let successor = cluster.running().into_iter().filter(|node| *node != old).min().unwrap();
    cluster.faults[&successor].set_sync_delay(Duration::ZERO);
    let term = || cluster.node(successor).status().shards[0].term;
    let before = term();
    assert!(cluster.node(old).hand_over(SYSTEM, successor).await.unwrap());
    cluster.put("key", "after").await;
    assert_eq!((cluster.leader(SYSTEM).await, term()), (successor, before + 1));
}
