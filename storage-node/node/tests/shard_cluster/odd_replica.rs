//! Tests that a replica whose rows differ from the majority's fetches them again. No other replica stops, and the other shards of
//! its node are unaffected.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use devices::{Disk, Index, MemoryDisk};
use ids::{DeviceId, NodeId};
use metadata::command::Envelope;
use metadata::query::{Found, Query};
use metadata::rows::Visit;
use node::backends::{Backends, FolderMark, Folders};
use node::shard::{MemoryStore, OpenFailed, ReadSpaces, RowStore, ShardOptions, Space, WriteSet};
use parking_lot::Mutex;
use wire::calls::{ReadFrom, WatchCall, WatchFrom};
use wire::status::{ShardRole, ShardStatus};

use crate::kit::{Cluster, SYSTEM, put_record};

/// More entries than lie between two digests.
const WRITES: usize = 300;

/// A node's store in memory, whose rows can be spoiled behind its back.
#[derive(Default)]
struct Memory {
    note: MemoryDisk,
    rows: Mutex<Arc<MemoryStore>>,
}

impl fmt::Debug for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Memory")
    }
}

impl Memory {
    fn spoil(&self) {
        let rows = Arc::clone(&self.rows.lock());
        let mut set = WriteSet::new();
        rows.scan(Space::Rows, &[], &[255], &mut |key, _| {
            set.remove(Space::Rows, key.to_vec());
            Visit::Next
        })
        .unwrap();
        assert!(!set.is_empty());
        rows.write(&set).unwrap();
    }
}

/// Shards alone look at no folder.
impl Folders for Memory {
    fn holds(&self, _: &Path, _: &dyn Fn(&str) -> bool) -> io::Result<bool> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn mark(&self, _: &Path) -> io::Result<FolderMark> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn probe(&self, _: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn read(&self, _: &Path) -> io::Result<Vec<u8>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn replace(&self, _: &Path, _: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl Backends for Memory {
    fn note(&self) -> Arc<dyn Disk> {
        Arc::new(self.note.clone())
    }

    fn metadata(&self) -> Result<Arc<dyn RowStore>, OpenFailed> {
        // What the node's former life still writes does not reach this one.
        let mut rows = self.rows.lock();
        *rows = Arc::new(rows.crash(rows.unsynced()));
        Ok(Arc::<MemoryStore>::clone(&rows))
    }

    fn set_metadata_aside(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn device(&self, _: DeviceId) -> (Arc<dyn Disk>, Arc<dyn Index>) {
        unreachable!("shards alone have no devices")
    }
}

struct Spoilt {
    cluster: Cluster,
    stores: Arc<BTreeMap<NodeId, Arc<Memory>>>,
}

impl Spoilt {
    async fn start() -> Self {
        let stores: BTreeMap<NodeId, Arc<Memory>> = (1..=3).map(|node| (NodeId(node), Arc::default())).collect();
        let stores = Arc::new(stores);
        let of = Arc::clone(&stores);
        let cluster = Cluster::start(3, move |options: &mut ShardOptions| {
            options.backends = Some(Arc::<Memory>::clone(&of[&options.node]));
            options.upkeep.interval = Duration::from_millis(50);
        })
        .await;
        cluster.put("key", "value").await;
        let all = Self { cluster, stores };
        let leader = all.cluster.leader(SYSTEM).await;
        let last = all.cluster.applied_index(leader, SYSTEM).unwrap();
        for node in all.cluster.running() {
            all.cluster.applied(node, SYSTEM, last).await;
        }
        all
    }

    async fn followers(&self) -> (NodeId, NodeId, NodeId) {
        let leader = self.cluster.leader(SYSTEM).await;
        let others: Vec<NodeId> = (1..=3).map(NodeId).filter(|node| *node != leader).collect();
        (leader, others[0], others[1])
    }

    async fn write(&self) {
        for _ in 0..WRITES {
            self.cluster.put("key", "value").await;
        }
    }

    fn line(&self, node: NodeId) -> ShardStatus {
        self.cluster.node(node).status().shards.remove(0)
    }

    /// The version of the record that all writes went to, as this node has it.
    async fn version(&self, node: NodeId) -> Option<u64> {
        let query = Query::GetRecord {
            table: "t".into(),
            key: "key".into(),
        };
        match self.cluster.node(node).query(SYSTEM, query, ReadFrom::Local).await {
            Ok(Ok(Found::Record(record))) => record.map(|record| record.version),
            _ => None,
        }
    }

    /// Waits until `odd` has what `right` has, and took it from another node.
    async fn mended(&self, odd: NodeId, right: NodeId) {
        self.cluster
            .until_async("the odd replica has taken the rows anew", || async {
                let (line, mended) = (self.line(odd), self.version(odd).await);
                let same = mended.is_some() && mended == self.version(right).await;
                (same && line.fault.is_none() && line.purged_index.is_some()).then_some(())
            })
            .await;
        assert_eq!(self.cluster.node(odd).status().quarantine, None);
        assert_eq!(self.line(right).purged_index, None, "who was right kept its own rows");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_with_wrong_rows_takes_them_anew_and_counts_again() {
    let all = Spoilt::start().await;
    let (leader, odd, other) = all.followers().await;
    all.stores[&odd].spoil();
    all.write().await;
    all.mended(odd, leader).await;
    all.cluster.stop(other).await;
    all.write().await;
    assert_eq!(all.line(odd).fault, None);
}

/// Both followers stopped for good, and the shard with them.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_with_wrong_rows_does_not_stop_its_healthy_followers() {
    let all = Spoilt::start().await;
    let (odd, one, other) = all.followers().await;
    all.stores[&odd].spoil();
    all.write().await;
    all.mended(odd, one).await;
    for node in [one, other] {
        assert_eq!(all.line(node).fault, None);
    }
    all.write().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_replicas_that_differ_wait_for_the_third() {
    let mut all = Spoilt::start().await;
    let (leader, odd, third) = all.followers().await;
    all.cluster.stop(third).await;
    all.stores[&odd].spoil();
    let said = all
        .cluster
        .until_async("the two differ", || async {
            let envelope = Envelope {
                request: all.cluster.request(),
                command: put_record("key", "value"),
            };
            let _ = all.cluster.node(leader).propose(SYSTEM, vec![envelope]).await;
            all.line(odd).fault
        })
        .await;
    assert!(said.contains("waiting for a majority"), "{said}");
    assert_eq!(all.version(odd).await, None, "nobody is told rows that may be wrong");
    assert_eq!(wire::Service::follower_vote(&all.cluster.node(odd), SYSTEM), None);
    let (from, wait_ms) = (WatchFrom::Index(1), 0);
    let page = all.cluster.node(odd).watch_system(WatchCall { from, wait_ms }).await;
    assert_eq!(
        page.unwrap().next,
        WatchFrom::Nothing,
        "who has copied them begins anew"
    );
    all.cluster.open(third).await;
    all.mended(odd, third).await;
    all.write().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_among_nodes_of_the_release_before_stops_as_it_did_then() {
    let all = Spoilt::start().await;
    let (leader, odd, other) = all.followers().await;
    all.cluster.net.age([leader, other]);
    all.stores[&odd].spoil();
    all.write().await;
    let stopped = || (all.line(odd).role == ShardRole::Stopped).then_some(());
    all.cluster.until("the odd replica stops", stopped).await;
}
