//! Tests with wrong wall clocks. A client reads continuously, as in any running cluster, so every read puts the followers in
//! contact with their leader.

use std::sync::Arc;
use std::time::Duration;

use clock::{SystemClock, WallClock};
use ids::NodeId;
use metadata::command::Envelope;
use metadata::query::{Found, Query};
use node::shard::ShardOptions;
use tokio::task::JoinHandle;
use wire::calls::ReadFrom;

use crate::kit::{Cluster, SYSTEM, get_from, put_record};

const MINUTES_5: i64 = 300_000;
const HOUR: i64 = 3_600_000;
const SOON: Duration = Duration::from_millis(500);
const NEVER: Duration = Duration::from_secs(3600);
/// How far shard time may be from the true one; the machine that runs the tests may be slow.
const NEAR_MS: u64 = 20_000;

/// A cluster whose leaders hand over after `settle`.
async fn start(count: u64, settle: Duration) -> Arc<Cluster> {
    let adjust = move |options: &mut ShardOptions| {
        options.upkeep.interval = Duration::from_millis(50);
        options.upkeep.settle = settle;
    };
    let cluster = Arc::new(Cluster::start(count, adjust).await);
    cluster.put("key", "before").await;
    cluster
}

/// Reads from every node until it is dropped.
struct Reader(JoinHandle<()>);

impl Reader {
    fn start(cluster: &Arc<Cluster>) -> Self {
        let cluster = Arc::clone(cluster);
        Self(tokio::spawn(async move {
            loop {
                for node in cluster.running() {
                    let _ = get_from(&cluster.node(node), "key", ReadFrom::AnyReplica).await;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// How far the system shard's time is from the true one, in milliseconds.
async fn shard_time_is_off_by(cluster: &Cluster) -> u64 {
    let asked = cluster.until_async("the shard tells its time", || async {
        let node = cluster.node(cluster.leader(SYSTEM).await);
        node.query(SYSTEM, Query::Summary, ReadFrom::Leader).await.ok()
    });
    match asked.await {
        Ok(Found::Summary(summary)) => summary.time_ms.abs_diff(SystemClock.now_ms()),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_clock_is_off_takes_writes_and_hands_over() {
    for off_by in [-MINUTES_5, MINUTES_5] {
        let cluster = start(3, SOON).await;
        let _reader = Reader::start(&cluster);
        let bad = cluster.leader(SYSTEM).await;
        cluster.set_clock(bad, off_by);
        for write in 0..20 {
            cluster.put("key", &write.to_string()).await;
        }
        assert!(shard_time_is_off_by(&cluster).await < NEAR_MS);
        cluster
            .until("a node with a right clock leads", || {
                let leaders = cluster
                    .running()
                    .into_iter()
                    .map(|node| cluster.node(node).leader(SYSTEM));
                leaders
                    .into_iter()
                    .all(|leader| leader.is_some_and(|leader| leader != bad))
                    .then_some(())
            })
            .await;
        cluster.put("key", "after").await;
        // Several settling times later nobody has handed the shard back.
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_ne!(cluster.leader(SYSTEM).await, bad);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_clock_is_off_leads_on_until_somebody_follows() {
    let cluster = start(3, NEVER).await;
    let _reader = Reader::start(&cluster);
    let bad = cluster.leader(SYSTEM).await;
    let node = cluster.node(bad);
    cluster.set_clock(bad, HOUR);
    cluster
        .until("it knows that its clock is off", || {
            node.status().shards[0].fault.clone()
        })
        .await;
    for write in 0..20 {
        let envelope = Envelope {
            request: cluster.request(),
            command: put_record("key", &write.to_string()),
        };
        let written = node.propose(SYSTEM, vec![envelope]).await;
        assert!(written.is_ok_and(|replies| replies[0].is_ok()));
    }
    assert_eq!(cluster.leader(SYSTEM).await, bad);
    assert!(shard_time_is_off_by(&cluster).await < NEAR_MS);
}

#[tokio::test(flavor = "multi_thread")]
async fn three_clocks_that_all_differ_leave_a_leader() {
    let cluster = start(3, SOON).await;
    let _reader = Reader::start(&cluster);
    cluster.set_clock(NodeId(1), -MINUTES_5);
    cluster.set_clock(NodeId(3), HOUR);
    for write in 0..60 {
        cluster.put("key", &write.to_string()).await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(shard_time_is_off_by(&cluster).await < NEAR_MS);
    // An election among them works too.
    let leader = cluster.leader(SYSTEM).await;
    cluster.stop(leader).await;
    cluster.put("key", "after").await;
    assert_eq!(cluster.get("key").await.as_deref(), Some("after"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clock_that_jumps_an_hour_ahead_and_back_leaves_shard_time_alone() {
    for count in [1, 3] {
        let cluster = start(count, SOON).await;
        let _reader = Reader::start(&cluster);
        let leader = cluster.leader(SYSTEM).await;
        cluster.set_clock(leader, HOUR);
        for write in 0..20 {
            cluster.put("key", &write.to_string()).await;
        }
        cluster.set_clock(leader, 0);
        // Its id is made from a right clock: it would be too old for a shard that is an hour ahead.
        cluster.put("key", "after").await;
        assert!(shard_time_is_off_by(&cluster).await < NEAR_MS, "{count} voters");
    }
}
