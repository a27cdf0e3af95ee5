//! Recovers key shards from a backup, when no running node has a newer replica.
//!
//! The node that has the file is their source. It loads their rows next to its live rows while its shards still run, so an
//! unreadable file, a full disk or a crash changes nothing. `recovery` then switches to the loaded rows.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use clock::threads;
use ids::ShardId;
use wire::calls::ShardFault;

use super::backup_reader::BackupReader;
use super::options::ShardOptions;
use super::recovery::position;
use super::recovery_plan::{BackupSurvey, ShardRecovery};
use super::shards::{Running, Shards};
use super::state::ShardState;

/// A shard's rows from a backup, in a generation that is not live yet.
pub(super) struct Loaded {
    pub(super) generation: u32,
    pub(super) digest: [u8; 32],
}

impl Shards {
    /// Reads a whole backup on this node's computer, and says how new its shards are.
    ///
    /// # Errors
    /// When the file cannot be read, is damaged, or is no backup of this cluster.
    pub async fn inspect_backup(&self, file: String) -> Result<BackupSurvey, String> {
        let options = self.inner.options.clone();
        let surveyed = threads::blocking(move || survey(file, &options)).await;
        surveyed.map_err(|e| e.to_string())?.map_err(|e| e.to_string())
    }
}

fn survey(file: String, options: &ShardOptions) -> io::Result<BackupSurvey> {
    let (mut reader, mut shards) = (BackupReader::of_request(&file, options)?, BTreeMap::new());
    while let Some(found) = reader.next_shard()? {
        reader.skip_rows()?;
        shards.insert(found.shard, position(found.last));
    }
    Ok(BackupSurvey {
        node: options.node,
        file,
        taken_ms: reader.taken_ms,
        preferred: BTreeSet::new(),
        shards,
    })
}

/// Loads those of the shards that are taken from a backup: all of them, or none.
pub(super) async fn load(running: &Running, shards: &[ShardRecovery]) -> Result<BTreeMap<ShardId, Loaded>, ShardFault> {
    let Some((file, taken_ms)) = shards.iter().find_map(|one| Some((one.backup.clone()?, one.as_of_ms))) else {
        return Ok(BTreeMap::new());
    };
    let mut states = BTreeMap::new();
    for one in shards.iter().filter(|one| one.backup.is_some()) {
        let group = running.groups.get(one.shard).ok_or(ShardFault::NoSuchShard)?;
        states.insert(one.shard, Arc::clone(&group.state));
    }
    tracing::warn!(file, shards = ?states.keys(), "loading shards from a backup");
    let options = running.node.options.clone();
    let loading = threads::blocking(move || {
        let mut loaded = BTreeMap::new();
        if let Err(why) = fill(&file, taken_ms, &options, &states, &mut loaded) {
            for (shard, rows) in loaded {
                drop(states[&shard].give_up_generation(rows.generation));
            }
            return Err(ShardFault::Unavailable(format!("{file} was not loaded: {why}")));
        }
        Ok(loaded)
    });
    loading.await.map_err(|e| ShardFault::Fatal(e.to_string()))?
}

fn fill(
    file: &str,
    taken_ms: u64,
    options: &ShardOptions,
    states: &BTreeMap<ShardId, Arc<ShardState>>,
    loaded: &mut BTreeMap<ShardId, Loaded>,
) -> io::Result<()> {
    let mut reader = BackupReader::of_request(file, options)?;
    if reader.taken_ms != taken_ms {
        return Err(io::Error::other("it has changed since the recovery was planned"));
    }
    while let Some(found) = reader.next_shard()? {
        let Some(state) = states.get(&found.shard) else {
            reader.skip_rows()?;
            continue;
        };
        let (generation, digest) = (reader.load_rows(Arc::clone(state))?, found.applied.digest);
        loaded.insert(found.shard, Loaded { generation, digest });
    }
    Ok(())
}
