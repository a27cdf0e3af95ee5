//! Builds a metadata store from a backup, for one node of a cluster that has lost all of its stores.
//!
//! The node becomes the only voter of every shard. Once it is serving, the other nodes, whose stores are empty, rejoin
//! automatically (`renewal`). The devices are unchanged, and the blobs that the backup references are found on them. Blobs
//! written after the backup look unreferenced, so the restore writes a record ([`RESTORED_TABLE`]) that stops the orphan
//! collector from removing anything without an operator's approval (DUR-3). Every shard gets its marker, as in a recovery
//! (`earlier_state`).
//!
//! The other nodes' former stores are abandoned, as in a recovery. Otherwise a store that reappeared intact would resume from its
//! old state and discard what was written since. The store of a node that the restore does not know is abandoned when it shows that
//! it knows this node by an earlier store (`node_parts`), or else when it meets any store that descends from this one (`lineage`).
//!
//! The store is built next to its final location, and moved there when it is complete and synced. An interrupted restore leaves
//! nothing behind and can be repeated.
//!
//! Knows: frames, rows. Must not know: devices.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{ShardLayout, TimelineSwitch};
use clock::Rng;
use devices::RealDisk;
use ids::{ClusterId, NodeId, ShardId};
use metadata::command::{Command, RecordCondition};
use metadata::keys::Release;

use super::adding::{KeyShards, layout_in};
use super::backup_file::damaged;
use super::backup_reader::{BackupReader, BackupSource};
use super::continuous::{ContinuousBackup, date};
use super::earlier_state::EarlierState;
use super::lineage::Lineage;
use super::options::ShardOptions;
use super::peers::lost;
use super::rocks::RocksStore;
use super::shard_rows::ShardRows;
use super::state::ShardState;
use super::store_identity::StoreIdentity;
use super::synced_note::SyncedNote;
use super::types::to_value;
use super::writer::{Durability, Writer};
use super::{identity_row, layout};
use crate::private;
use crate::shard::{RowStore, Space, WriteSet};

/// The table of the system shard that says that metadata was restored.
pub const RESTORED_TABLE: &str = "restored";
/// Its one key; `work::unaccepted` describes the value.
pub const RESTORED_KEY: &str = "metadata";
/// How the value begins after a recovery from replicas.
pub(crate) const RECOVERED: &str = "recovered ";
/// How long the new store may take to be closed.
const CLOSED_WITHIN: Duration = Duration::from_secs(30);

/// What was restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restored {
    /// Whose metadata it is.
    pub cluster: ClusterId,
    /// When the backup was taken, in milliseconds since the Unix epoch.
    pub taken_ms: u64,
    /// How many shards.
    pub shards: u64,
}

/// Makes the store of `options` from a backup. `nodes` are today's members, of which the backup may not know all. Blocks.
///
/// # Errors
/// When there is a store already, the backup is damaged or of another cluster, or the disk fails.
pub fn restore(
    options: &ShardOptions,
    nodes: &[NodeId],
    from: &mut dyn Read,
    now_ms: u64,
    rng: &dyn Rng,
) -> io::Result<Restored> {
    check_no_store(options)?;
    build(options, nodes, &mut BackupReader::new(from, options)?, now_ms, rng)
}

/// As [`restore`], from a continuous backup.
///
/// # Errors
/// The same.
pub fn restore_continuous(
    options: &ShardOptions,
    nodes: &[NodeId],
    mut from: ContinuousBackup<'_>,
    now_ms: u64,
    rng: &dyn Rng,
) -> io::Result<Restored> {
    check_no_store(options)?;
    build(options, nodes, &mut from, now_ms, rng)
}

/// Whether a restore may write to the node's `metadata_dir`.
///
/// # Errors
/// When there is a store.
pub fn check_no_store(options: &ShardOptions) -> io::Result<()> {
    if options.dir.join("db").exists() || options.dir.join("synced").exists() {
        return Err(io::Error::new(
            io::ErrorKind::AlreadyExists,
            format!(
                "{} holds a metadata store: stop all nodes, then move it elsewhere",
                options.dir.display()
            ),
        ));
    }
    Ok(())
}

fn build(
    options: &ShardOptions,
    nodes: &[NodeId],
    from: &mut dyn BackupSource,
    now_ms: u64,
    rng: &dyn Rng,
) -> io::Result<Restored> {
    let (place, building) = (options.dir.join("db"), options.dir.join("restoring"));
    if building.exists() {
        std::fs::remove_dir_all(&building)?;
    }
    private::make_folder(&options.dir)?;
    private::make_folder(&building)?;
    let identity = StoreIdentity {
        cluster: options.cluster,
        node: options.node,
        incarnation: rng.u128(),
    };
    let store: Arc<dyn RowStore> = Arc::new(RocksStore::open(&building, options.memory).map_err(io::Error::other)?);
    // Before the shards' rows, which may raise its version.
    let mut set = WriteSet::new();
    set.put(Space::State, layout::restored(), to_value(&()));
    let born = identity_row::put(store.as_ref(), &mut set, identity).and_then(|()| store.write(&set));
    born.map_err(io::Error::other)?;
    let writer = Writer::start(Arc::clone(&store), SyncedNote::nowhere(identity))?;
    let restoring = Restoring {
        options,
        nodes,
        store: Arc::clone(&store),
        writer,
        now_ms,
        rng,
    };
    let restored = futures::executor::block_on(restoring.all(from));
    drop(restoring);
    let written = store.sync();
    let sequence = store.sequence();
    // A restore that failed is closed too: it may be repeated at once.
    close(store)?;
    // What is left would be removed by the next attempt, too.
    let restored = restored.inspect_err(|_| drop(std::fs::remove_dir_all(&building)))?;
    written.map_err(io::Error::other)?;
    let folder = RealDisk::open(&options.dir)?;
    std::fs::rename(&building, &place)?;
    SyncedNote::create(&folder, identity, sequence)?;
    Ok(restored)
}

/// Waits until nobody uses the store any more, so that moving its folder is safe.
fn close(store: Arc<dyn RowStore>) -> io::Result<()> {
    let began = Instant::now();
    while Arc::strong_count(&store) > 1 {
        if began.elapsed() > CLOSED_WITHIN {
            return Err(io::Error::other("the new store is still in use"));
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    drop(store);
    Ok(())
}

struct Restoring<'a> {
    options: &'a ShardOptions,
    nodes: &'a [NodeId],
    store: Arc<dyn RowStore>,
    writer: Writer,
    now_ms: u64,
    rng: &'a dyn Rng,
}

impl Restoring<'_> {
    async fn all(&self, reader: &mut dyn BackupSource) -> io::Result<Restored> {
        let (me, taken_ms) = (self.options.node, reader.taken_ms());
        let (mut shards, mut layout) = (BTreeSet::new(), None);
        while let Some(shard) = reader.next_shard()? {
            let state = ShardState::open(shard, Arc::clone(&self.store), self.writer.clone(), None);
            let (generation, applied) = reader.load_rows(Arc::new(state.map_err(io::Error::other)?))?;
            shards.insert(shard.0);
            if shard == ShardId::SYSTEM {
                let rows = ShardRows::new(self.store.as_ref(), shard, generation);
                layout = layout_in(&rows, self.options.key_shards);
            }
            let earlier = EarlierState {
                shard,
                generation,
                last: applied.last.unwrap_or_default(),
                digest: applied.digest,
                mark: TimelineSwitch {
                    id: self.rng.u128(),
                    // The clock of the computer that restores may be wrong.
                    at_ms: taken_ms,
                    as_of_ms: taken_ms,
                    from_backup: true,
                },
            };
            let record = (shard == ShardId::SYSTEM).then(|| Command::PutRecord {
                table: RESTORED_TABLE.to_owned(),
                key: RESTORED_KEY.to_owned(),
                expect: RecordCondition::Any,
                value: Bytes::from(taken_ms.to_string()),
            });
            earlier.write(&self.writer, me, record).map_err(io::Error::other)?;
            let members = applied.membership.nodes().map(|(id, _)| NodeId(*id));
            let others = members.chain(self.nodes.iter().copied()).filter(|node| *node != me);
            let given_up = self.writer.write(lost(others), Durability::Synced).await;
            given_up.map_err(io::Error::other)?;
        }
        let layout = layout.ok_or_else(|| damaged("its number of shards cannot be read"))?;
        self.note_key_shards(&layout, &shards).await?;
        if identity_row::oldest_reader(self.store.as_ref()).map_err(io::Error::other)? >= Release::V0_4 {
            let written = self
                .writer
                .write(Lineage::of_restore(self.now_ms, self.rng), Durability::Synced);
            written.await.map_err(io::Error::other)?;
        }
        Ok(Restored {
            cluster: self.options.cluster,
            taken_ms,
            shards: shards.len() as u64,
        })
    }

    /// Shards that took no buckets yet need no backup: the cluster founds them again.
    async fn note_key_shards(&self, layout: &ShardLayout, restored: &BTreeSet<u64>) -> io::Result<()> {
        if let Some(shard) = (1..=layout.ready()).find(|shard| !restored.contains(shard)) {
            return Err(damaged(&format!(
                "it lacks shard {shard}: gather the backups of all nodes, or stop before the last shards were added, at {}",
                date(layout.shards.added_ms)
            )));
        }
        let known = KeyShards {
            count: layout.shards.count.max(restored.last().copied().unwrap_or_default()),
            ready: layout.ready(),
        };
        if known.count == self.options.key_shards {
            return Ok(());
        }
        self.writer
            .write(known.row(), Durability::Synced)
            .await
            .map_err(io::Error::other)
    }
}
