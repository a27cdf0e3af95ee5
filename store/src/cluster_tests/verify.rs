//! Counting all copies when the devices are slow.

use std::time::Duration;

use ids::NodeId;

use super::*;
use crate::LocateDepth;
use crate::testing::Health;

/// Whoever asked had given up by then, and never got past the first large image.
#[tokio::test(start_paused = true)]
async fn heal_1_a_page_that_takes_long_ends_early_and_the_next_goes_on() {
    let cluster = Cluster::with_chunks_of(8192);
    let bucket = cluster.bucket("b").await;
    for key in ["a", "b", "c"] {
        cluster.put(&bucket, key, &pattern(20_000, 1)).await.unwrap();
    }
    for node in 1..=3 {
        let slow = Health::Slow(Duration::from_secs(4));
        cluster.data.set_node_health(NodeId(node), slow);
    }
    let (mut after, mut looked) = (None, Vec::new());
    loop {
        let request = cluster.request();
        let page = cluster.store.verify(&request, &bucket, after, 10, LocateDepth::Index);
        let page = page.await.unwrap();
        assert!(page.problems.is_empty(), "{:?}", page.problems);
        looked.push(page.versions);
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    assert_eq!(looked, [1, 1, 1]);
}
