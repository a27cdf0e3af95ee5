//! Tests of membership and leadership.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ids::{NodeId, ShardId};
use node::shard::LogLimits;
use wire::calls::{ReadFrom, ShardFault};

use crate::kit::{Cluster, SYSTEM, get_from, put_record};

#[tokio::test(flavor = "multi_thread")]
async fn a_member_is_replaced_by_another_node() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    cluster.put("key", "before").await;
    let leader = cluster.leader(SYSTEM).await;
    let leaving = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    let coming = NodeId(4);
    let fresh = cluster.open(coming).await;
    cluster.node(leader).add_learner(SYSTEM, coming).await.unwrap();
    let voters: BTreeSet<NodeId> = (1..=4).map(NodeId).filter(|node| *node != leaving).collect();
    cluster.node(leader).change_voters(SYSTEM, &voters).await.unwrap();
    cluster.stop(leaving).await;
    let seen = cluster
        .until_async("the new member hears of the leader", || async {
            get_from(&fresh, "key", ReadFrom::AnyReplica).await.ok()
        })
        .await;
    assert_eq!(seen, Some("before".into()));
    cluster.put("key", "after").await;
    let status = cluster.node(leader).status();
    assert_eq!(status.shards[0].voters.iter().copied().collect::<BTreeSet<_>>(), voters);
}

/// The cluster waited a day for the outcomes that a new one has at once.
#[tokio::test(flavor = "multi_thread")]
async fn a_founder_that_restarts_knows_that_its_cluster_is_new_until_that_is_acted_on() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    cluster.leader(SYSTEM).await;
    let founders = |cluster: &Cluster| {
        let mut running = cluster.running().into_iter();
        running.find(|node| cluster.node(*node).founded() == [SYSTEM])
    };
    let founder = founders(&cluster).unwrap();
    cluster.stop(founder).await;
    let restarted = cluster.open(founder).await;
    assert_eq!(restarted.founded(), [SYSTEM]);
    restarted.end_founding(SYSTEM).await.unwrap();
    drop(restarted);
    cluster.stop(founder).await;
    assert_eq!(cluster.open(founder).await.founded(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn leaders_are_spread_and_come_back_to_a_node_that_was_away() {
    let mut cluster = Cluster::start(3, |options| {
        options.key_shards = 5;
        options.upkeep.interval = Duration::from_millis(50);
        options.upkeep.settle = Duration::from_millis(1000);
    })
    .await;
    spread(&cluster).await;
    let away = NodeId(2);
    cluster.stop(away).await;
    for shard in (0..=5).map(ShardId) {
        cluster
            .until("the others lead everything", || {
                let leader = cluster.node(NodeId(1)).leader(shard)?;
                (leader != away && cluster.node(leader).leader(shard) == Some(leader)).then_some(())
            })
            .await;
    }
    cluster.open(away).await;
    spread(&cluster).await;
}

/// Waits until every node leads two of the six shards.
async fn spread(cluster: &Cluster) {
    cluster
        .until("leaders are spread evenly", || {
            let mut led: BTreeMap<NodeId, u64> = BTreeMap::new();
            for shard in (0..=5).map(ShardId) {
                let leader = cluster.node(NodeId(1)).leader(shard)?;
                if cluster.node(leader).leader(shard) == Some(leader) {
                    *led.entry(leader).or_default() += 1;
                }
            }
            (led.len() == 3 && led.values().all(|count| *count == 2)).then_some(())
        })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handover_loses_no_write() {
    // Otherwise the balancer returns the shard to its first leader while a slow writer is still busy.
    let cluster = Cluster::start(3, |options| options.upkeep.settle = Duration::from_secs(3600)).await;
    let cluster = std::sync::Arc::new(cluster);
    let old = cluster.leader(SYSTEM).await;
    // A leader's first lease must have passed before it votes for another.
    cluster
        .until("the leader is settled", || {
            cluster.node(old).status().shards[0].applied_index
        })
        .await;
    let writer = tokio::spawn({
        let cluster = std::sync::Arc::clone(&cluster);
        async move {
            for write in 0..300 {
                cluster.put("key", &write.to_string()).await;
            }
        }
    });
    let target = cluster.running().into_iter().find(|node| *node != old).unwrap();
    let handed = cluster
        .until_async("leadership is handed over", || async {
            cluster.node(old).hand_over(SYSTEM, target).await.ok()
        })
        .await;
    writer.await.unwrap();
    assert_eq!(cluster.get("key").await, Some("299".into()));
    if handed {
        assert_eq!(cluster.leader(SYSTEM).await, target);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_was_just_elected_hands_over_in_one_election() {
    let cluster = Cluster::start(3, |_| {}).await;
    // Busy cores may cause another election, so it is tried until it works.
    let hand_over_twice = || async {
        for _ in 0..2 {
            let old = cluster.leader(SYSTEM).await;
            let target = cluster.running().into_iter().find(|node| *node != old).unwrap();
            let term = |node| cluster.node(node).status().shards[0].term;
            let before = term(old);
            let handed = cluster.node(old).hand_over(SYSTEM, target).await.ok()?;
            (handed && term(target) == before + 1).then_some(())?;
        }
        Some(())
    };
    cluster.until_async("both handovers succeed", hand_over_twice).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_replica_or_leader_says_so() {
    let cluster = Cluster::start(3, |options| {
        options.log_limits = LogLimits::default();
    })
    .await;
    let node = cluster.node(NodeId(1));
    let envelope = metadata::command::Envelope {
        request: cluster.request(),
        command: put_record("key", "x"),
    };
    let refused = node.propose(ShardId(77), vec![envelope]).await;
    assert_eq!(refused, Err(ShardFault::NoSuchShard));
}
