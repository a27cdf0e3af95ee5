//! DUR-5: the replica of a shard that a node has left is removed once three others have replaced it.

use std::collections::BTreeSet;

use bytes::Bytes;
use ids::NodeId;
use metadata::APPLY_VERSION;
use metadata::command::Command;
use node::shard::StoreReport;
use wire::calls::{ReadFrom, WatchCall, WatchFrom};

use crate::kit::{Cluster, SYSTEM, get_from};
use crate::renewal::{one_has_left, written_to};

const JOINS: NodeId = NodeId(4);

/// Makes exactly these nodes the voters.
async fn set_voters(cluster: &Cluster, voters: &BTreeSet<NodeId>) {
    let changed = || async {
        let mut nodes = cluster.running().into_iter().map(|node| cluster.node(node));
        let leader = nodes.find(|node| node.status().shards[0].decides())?;
        for node in voters {
            leader.add_learner(SYSTEM, *node).await.ok()?;
        }
        leader.change_voters(SYSTEM, voters).await.ok()
    };
    cluster.until_async("the voters have changed", changed).await;
}

/// A cluster that release 0.1 cannot open, in which node 4 has taken the place of the leader or a follower. Returns the
/// node that left, and the voters.
async fn replaced(leader_leaves: bool) -> (Cluster, NodeId, BTreeSet<NodeId>) {
    let mut cluster = written_to().await;
    let version = APPLY_VERSION;
    let raised = cluster.propose(SYSTEM, Command::RaiseApplyVersion { version }).await;
    raised.unwrap();
    let leader = cluster.leader(SYSTEM).await;
    let mut nodes = cluster.running().into_iter();
    let left = nodes.find(|node| (*node == leader) == leader_leaves).unwrap();
    let raised_at = cluster.applied_index(leader, SYSTEM).unwrap();
    cluster.applied(left, SYSTEM, raised_at).await;
    cluster.open(JOINS).await;
    let voters = (1..=4).map(NodeId).filter(|node| *node != left).collect();
    set_voters(&cluster, &voters).await;
    cluster.put("key-0", "after").await;
    (cluster, left, voters)
}

/// Has a node look for departures until it has noted one; returns whether its replica is still there then.
async fn keeps_replica(cluster: &Cluster, node: NodeId) -> bool {
    let noted = || async {
        cluster.node(node).look_for_departures(&[]).await;
        let StoreReport::Read(survey) = cluster.node(node).survey().await else {
            return None;
        };
        match survey.replicas.get(&SYSTEM) {
            Some(replica) => replica.behind.map(|_| true),
            None => Some(false),
        }
    };
    cluster.until_async("the departure is noted", noted).await
}

async fn removed(cluster: &Cluster, node: NodeId) {
    let removed = || async { (!keeps_replica(cluster, node).await).then_some(()) };
    cluster.until_async("the replica is removed", removed).await;
    let shards = cluster.node(node);
    assert_eq!(get_from(&shards, "key-1", ReadFrom::Local).await, Ok(None));
    let line = shards.status().shards.remove(0);
    assert_eq!((line.last_index, line.fault), (None, None));
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_replica_stays_until_three_members_are_current_and_its_node_can_vote_again() {
    let (mut cluster, left, voters) = replaced(false).await;
    cluster.stop(JOINS).await;
    assert!(keeps_replica(&cluster, left).await, "only two members are running");
    cluster.open(JOINS).await;
    removed(&cluster, left).await;

    cluster.stop(left).await;
    let shards = cluster.open(left).await;
    shards.bootstrap(&BTreeSet::from([left])).await.unwrap();
    assert_eq!(shards.voters(SYSTEM), BTreeSet::new(), "it has founded a second shard");

    let stays = *voters.first().unwrap();
    set_voters(&cluster, &BTreeSet::from([left, stays])).await;
    cluster.put("key-2", "with its vote").await;
    let found = || async { get_from(&shards, "key-0", ReadFrom::AnyReplica).await.ok() };
    let found = cluster.until_async("it has caught up", found).await;
    assert_eq!(found.as_deref(), Some("after"));
}

/// It is a learner then, and stands for no election.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_has_removed_itself_loses_its_replica_and_continues_no_dump() {
    let (cluster, left, _) = replaced(true).await;
    let stepped_down = || (cluster.node(left).leader(SYSTEM) != Some(left)).then_some(());
    cluster.until("it no longer names itself as leader", stepped_down).await;
    removed(&cluster, left).await;
    let from = WatchFrom::Dump {
        index: 20,
        family: 0,
        key: Bytes::new(),
    };
    let call = WatchCall { from, wait_ms: 0 };
    let page = cluster.node(left).watch_system(call).await.unwrap();
    assert_eq!(page.next, WatchFrom::Nothing);
}

/// That release ignores the departure note: its empty replica would vote for any candidate.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_replica_stays_while_release_0_1_can_open_the_store() {
    let (cluster, left, leader) = one_has_left().await;
    let last = cluster.applied_index(leader, SYSTEM).unwrap();
    cluster.applied(JOINS, SYSTEM, last).await;
    assert!(keeps_replica(&cluster, left).await);
}
