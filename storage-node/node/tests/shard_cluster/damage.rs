//! Tests that other nodes take over leadership from a store with an unreadable row.

use wire::calls::ReadFrom;

use crate::kit::{Cluster, SYSTEM, get_from};

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_cannot_read_a_row_hands_over_says_so_and_takes_nothing_back() {
    let cluster = Cluster::start(3, |_| {}).await;
    cluster.put("in a bad place", "value").await;
    let ill = cluster.leader(SYSTEM).await;
    cluster.faults[&ill].damage(Some(b"in a bad place"));
    // Whoever asks it meets the damage.
    cluster
        .until_async("another one leads", || async {
            let _ = get_from(&cluster.node(ill), "in a bad place", ReadFrom::Leader).await;
            (cluster.leader(SYSTEM).await != ill).then_some(())
        })
        .await;
    let leader = cluster.leader(SYSTEM).await;
    assert_eq!(cluster.get("in a bad place").await.as_deref(), Some("value"));
    let fault = cluster.node(ill).status().shards[0].fault.clone().unwrap_or_default();
    assert!(fault.contains("metadata store is damaged"), "{fault}");
    assert!(!cluster.node(leader).hand_over(SYSTEM, ill).await.unwrap());
}

/// Its process ended at each start.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_damage_that_shows_when_the_shards_start_quarantines_their_store() {
    /// What the system shard has applied, see `shard::layout`.
    const APPLIED: &[u8] = &[0x13, 0, 0, 0, 0, 0, 0, 0, 0];
    let mut cluster = Cluster::start(3, |_| {}).await;
    cluster.put("key", "value").await;
    let leader = cluster.leader(SYSTEM).await;
    let ill = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    cluster.stop(ill).await;
    cluster.faults[&ill].damage(Some(APPLIED));
    let said = cluster.open(ill).await.status().quarantine.unwrap_or_default();
    assert!(said.contains("is damaged"), "{said}");
}
