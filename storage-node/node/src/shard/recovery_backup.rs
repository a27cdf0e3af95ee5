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

use super::backup_reader::{BackupReader, BackupSource};
use super::continuous::ContinuousBackup;
use super::options::ShardOptions;
use super::recovery::position;
use super::recovery_plan::{BackupSurvey, ShardRecovery};
use super::shards::{Running, Shards};
use super::state::ShardState;
use super::types::Applied;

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

fn open<'a>(path: &str, options: &'a ShardOptions) -> io::Result<Box<dyn BackupSource + 'a>> {
    Ok(match ContinuousBackup::of_request(path, options) {
        Some(continuous) => Box::new(continuous?),
        None => Box::new(BackupReader::of_request(path, options)?),
    })
}

fn survey(file: String, options: &ShardOptions) -> io::Result<BackupSurvey> {
    let (mut reader, mut shards, mut ends_ms) = (open(&file, options)?, BTreeMap::new(), BTreeMap::new());
    while let Some(shard) = reader.next_shard()? {
        ends_ms.insert(shard, reader.shard_ms());
        shards.insert(shard, position(reader.skip_rows()?));
    }
    Ok(BackupSurvey {
        node: options.node,
        file,
        taken_ms: reader.taken_ms(),
        preferred: BTreeSet::new(),
        shards,
        ends_ms,
    })
}

/// Loads those of the shards that are taken from a backup: all of them, or none.
pub(super) async fn load(running: &Running, shards: &[ShardRecovery]) -> Result<BTreeMap<ShardId, Loaded>, ShardFault> {
    let Some(file) = shards.iter().find_map(|one| one.backup.clone()) else {
        return Ok(BTreeMap::new());
    };
    let mut states = BTreeMap::new();
    for one in shards.iter().filter(|one| one.backup.is_some()) {
        let group = running.groups.get(one.shard).ok_or(ShardFault::NoSuchShard)?;
        states.insert(one.shard, (Arc::clone(&group.state), one.as_of_ms));
    }
    tracing::warn!(file, shards = ?states.keys(), "loading shards from a backup");
    let options = running.node.options.clone();
    let loading = threads::blocking(move || {
        let mut loaded = BTreeMap::new();
        if let Err(why) = fill(&file, &options, &states, &mut loaded) {
            for (shard, rows) in loaded {
                drop(states[&shard].0.give_up_generation(rows.generation));
            }
            return Err(ShardFault::Unavailable(format!("{file} was not loaded: {why}")));
        }
        Ok(loaded)
    });
    loading.await.map_err(|e| ShardFault::Fatal(e.to_string()))?
}

fn fill(
    file: &str,
    options: &ShardOptions,
    states: &BTreeMap<ShardId, (Arc<ShardState>, u64)>,
    loaded: &mut BTreeMap<ShardId, Loaded>,
) -> io::Result<()> {
    let mut reader = open(file, options)?;
    while let Some(shard) = reader.next_shard()? {
        let Some((state, _)) = states
            .get(&shard)
            .filter(|(_, planned_ms)| *planned_ms == reader.shard_ms())
        else {
            reader.skip_rows()?;
            continue;
        };
        let (generation, Applied { digest, .. }) = reader.load_rows(Arc::clone(state))?;
        loaded.insert(shard, Loaded { generation, digest });
    }
    // Without its rows, a shard would continue from this node's own replica, which may be empty.
    if loaded.len() < states.len() {
        return Err(io::Error::other("it has changed since the recovery was planned"));
    }
    Ok(())
}
