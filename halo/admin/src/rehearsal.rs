//! Keeps a store that was restored beside a running cluster from starting, because it would roll that cluster back (DUR-5).
//!
//! The restore itself succeeds, since scripts verify backups that way. It leaves an empty file in `metadata_dir`, and the server
//! refuses to start until an operator has deleted that. The nodes cannot decide this later: to them, a rehearsal looks like a
//! real restore after which old stores have reappeared.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use clock::SystemRng;
use futures::future::join_all;
use ids::{NodeId, ShardId};
use wire::status::{NodeStatus, ShardRole, ShardStatus};
use wire::{AddressBook, CallKind, Caller, Channel, Credentials, TcpCaller};

const MARKER: &str = "restored-beside-running-cluster";
const RESPONSE_WITHIN: Duration = Duration::from_secs(3);

/// Marks the store in `metadata_dir` if a node of `book` serves the system shard.
pub(crate) async fn mark_if_running(metadata_dir: &Path, me: Credentials, book: AddressBook) -> anyhow::Result<()> {
    let nodes = book.nodes();
    let caller = TcpCaller::new(me, book, Arc::new(SystemRng));
    let statuses = join_all(nodes.into_iter().map(|node| status_of(&caller, node))).await;
    let sound = statuses.iter().flatten().filter(|status| status.shards.takes_part());
    let is_running = sound.flat_map(|status| &status.shards.shards).any(serves_system_shard);
    if is_running {
        let marker = metadata_dir.join(MARKER);
        let created = File::create(&marker).and_then(|_| File::open(metadata_dir)?.sync_all());
        created.with_context(|| format!("it is running, and {} cannot be created", marker.display()))?;
    }
    Ok(())
}

async fn status_of(caller: &TcpCaller, node: NodeId) -> Option<NodeStatus> {
    let (kind, body) = (CallKind::NodeStatus, bytes::Bytes::new());
    let response = caller.call(node, Channel::Metadata, kind, body, RESPONSE_WITHIN).await;
    wire::calls::decode(&response.ok()?).ok()
}

/// A follower counts, because the configuration may not name the leader.
fn serves_system_shard(line: &ShardStatus) -> bool {
    let follows = line.role == ShardRole::Follower && line.leader.is_some();
    line.shard == ShardId::SYSTEM && (follows || line.decides())
}

/// Whether a node may start on the store in `metadata_dir`.
///
/// # Errors
/// When the store is marked.
pub fn check_may_start(metadata_dir: &Path) -> anyhow::Result<()> {
    let marker = metadata_dir.join(MARKER);
    ensure!(
        !marker.exists(),
        "this node refuses to start, because its metadata was restored while the cluster was running, and would roll the \
         cluster back to the backup: for a rehearsal, disconnect this computer from the cluster; for a real restore, stop \
         all nodes and set the other nodes' `metadata_dir` aside; then delete {}",
        marker.display()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use clock::SystemClock;
    use ids::ClusterId;
    use node::{NodeConfig, StorageNode};

    use super::*;

    #[tokio::test]
    async fn dur_5_a_store_restored_beside_a_running_cluster_does_not_start() {
        let (live, spare) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let secret = wire::Secret::new(b"the secret of a test's own cluster").unwrap();
        let mut config = NodeConfig::new(ClusterId(1), NodeId(1), live.path().join("metadata"), secret);
        (config.founders, config.shards.key_shards) = (Some([NodeId(1)].into()), 1);
        let me = config.credentials();
        let node = StorageNode::start(config, Arc::new(SystemClock), Arc::new(SystemRng));
        let node = node.await.unwrap();
        // This read waits for a leader.
        node.client().node_records(Duration::from_secs(60)).await.unwrap();
        let book = AddressBook::new([(NodeId(1), node.address().clone())]);

        let foreign = Credentials {
            cluster: ClusterId(2),
            ..me.clone()
        };
        mark_if_running(spare.path(), foreign, book.clone()).await.unwrap();
        check_may_start(spare.path()).unwrap();

        mark_if_running(spare.path(), me, book).await.unwrap();
        let refusal = check_may_start(spare.path()).unwrap_err().to_string();
        assert!(refusal.ends_with(MARKER), "{refusal}");
        node.stop().await;
    }
}
