//! Tests that a node reports a hung metadata disk, although no operation fails.

use std::time::Duration;

use ids::NodeId;
use metadata::command::Envelope;
use wire::calls::ReadFrom;
use wire::status::DISK_HANGS;

use crate::kit::{Cluster, SYSTEM, get_from, put_record};

fn says_that_it_hangs(cluster: &Cluster, node: NodeId) -> bool {
    let fault = cluster.node(node).status().shards[0].fault.clone();
    fault.is_some_and(|why| why.contains(DISK_HANGS))
}

/// Status was "healthy" for hours, until the replica was 2,000 entries behind.
#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_disk_hangs_says_so_before_it_is_far_behind() {
    let cluster = Cluster::start(3, |options| options.hangs_after = Duration::ZERO).await;
    let leader = cluster.leader(SYSTEM).await;
    let hung = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    cluster.faults[&hung].hold_rows(true);
    cluster.put("key", "value").await;
    cluster
        .until("it says so", || says_that_it_hangs(&cluster, hung).then_some(()))
        .await;
    cluster.faults[&hung].hold_rows(false);
    cluster
        .until("it goes on", || (!says_that_it_hangs(&cluster, hung)).then_some(()))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_1_a_leader_replicates_during_its_sync_and_acts_on_no_commit_before_it() {
    let cluster = Cluster::start(3, |_| {}).await;
    cluster.put("key", "before").await;
    let old = cluster.leader(SYSTEM).await;
    let follower = cluster.running().into_iter().find(|node| *node != old).unwrap();
    let status = |node| cluster.node(node).status().shards.remove(0);
    let (term, entry) = (status(old).term, status(old).applied_index.map(|index| index + 1));

    cluster.faults[&old].hold_syncs(true);
    let envelope = Envelope {
        request: cluster.request(),
        command: put_record("key", "after"),
    };
    let node = cluster.node(old);
    let proposal = tokio::spawn(async move { node.propose(SYSTEM, vec![envelope]).await });
    let applied = || Some(status(follower)).filter(|status| status.applied_index >= entry);
    let applied_in_term = cluster.until("the follower applies it", applied).await.term;
    let applied_by_old = status(old).applied_index;
    let replicated = get_from(&cluster.node(follower), "key", ReadFrom::Local).await;
    let response = proposal.await.unwrap();
    cluster.faults[&old].hold_syncs(false);

    assert!(applied_in_term > term, "the old leader announced the commit");
    assert!(applied_by_old < entry && response.is_err(), "{response:?}");
    assert_eq!(replicated, Ok(Some("after".into())));
}
