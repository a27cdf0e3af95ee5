//! Tests an unreadable row in the leader's metadata store.

use client::MetadataPlane;

use super::node_kit::{Cluster, DEADLINE, inline, object_query, quick, until};

/// Every read of the row failed for ever, and the status was "healthy".
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_5_a_row_that_its_leader_cannot_read_is_read_elsewhere_and_that_node_starts_over() {
    let cluster = Cluster::start(quick()).await;
    let shard = cluster.shard();
    cluster
        .put_as(cluster.client.request_id(shard), "in a bad place", inline("bytes"))
        .await;
    let ill = cluster.leader(shard).await;
    let shards = cluster.node(ill).shards();
    let damaged = shards.identity().unwrap().incarnation;
    cluster.faults[ill].damage(Some(b"in a bad place"));
    let query = || object_query(cluster.bucket.id, "in a bad place");
    cluster.client.query(shard, query(), DEADLINE).await.unwrap().unwrap();

    until("the damaged store takes no part", async || {
        shards.status().quarantine.is_some()
    })
    .await;
    // What the new store writes lies elsewhere on the disk.
    cluster.faults[ill].damage(None);
    until("the node is a member again, with another store", async || {
        let store = shards.identity().map(|store| store.incarnation);
        store.is_some_and(|store| store != damaged) && shards.votes_in().len() == 3
    })
    .await;
    cluster.client.query(shard, query(), DEADLINE).await.unwrap().unwrap();
    cluster.end().await;
}
