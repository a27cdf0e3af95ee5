//! Opens a node's metadata store: inspects what is on the disk, and decides whether the store may vote (DUR-5).
//!
//! ```text
//! <dir>/synced   the side file that records what is synced, see `synced_note`
//! <dir>/db/      the database
//! ```
//! A new store is created in this order: the side file is synced with sequence 0, the identity row is synced, and the side file
//! is rewritten with the sequence number reached. An interrupted creation resumes at the next start.

use std::io;
use std::path::Path;
use std::sync::Arc;

use clock::Rng;
use devices::{Disk, RealDisk, lacks_room};

use super::faulty::{FaultyStore, StoreFaults};
use super::late_store::missing;
use super::options::{Damage, ShardOptions};
use super::renewal::Newcomer;
use super::rocks::{OpenFailed, RocksStore};
use super::room::DiskSpace;
use super::store_identity::{Found, StoreIdentity, Verdict, damaged, emptied, judge};
use super::synced_note::SyncedNote;
use super::types::to_value;
use super::{identity_row, layout};
use crate::private;
use crate::shard::{RowStore, Space, StoreFailed, WriteSet};

/// Why a node's shards did not start. A damaged store is no error here: it opens quarantined. Nor is a disk without room,
/// and one that was in use and is [`Unusable`](Self::Unusable) now: the shards open once it is well.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The folder, a thread or the database is not to be had; may work later.
    #[error("the metadata store in {dir} does not open: {reason}")]
    Unusable {
        /// The folder.
        dir: String,
        /// What the system said.
        reason: String,
    },
    /// Another process has the store open: end it.
    #[error("{0}")]
    InUse(String),
    /// The store belongs to another cluster or node: correct the configuration.
    #[error("{0}")]
    Foreign(String),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreFailed),
}

impl OpenError {
    /// True when there was no room to open the store in.
    pub(crate) fn lacks_room(&self) -> bool {
        lacks_room(&self.to_string())
    }

    /// The damage that was met behind an opening that went well.
    pub(super) fn damage(&self) -> Option<String> {
        match self {
            Self::Store(failure) if failure.is_damage() => Some(damaged(&failure.to_string())),
            _ => None,
        }
    }
}

/// What opening found.
pub(crate) enum Opened {
    /// A store that can be read.
    Readable {
        identity: StoreIdentity,
        store: Arc<dyn RowStore>,
        note: SyncedNote,
        /// Why it may not vote all the same: it is examined.
        doubt: Option<String>,
    },
    /// One that may not vote; says why.
    Quarantined(String),
}

/// Opens the store. Blocks on the disk.
///
/// # Errors
/// [`OpenError`].
pub(crate) fn open(options: &ShardOptions, rng: &dyn Rng) -> Result<Opened, OpenError> {
    let dir = options.dir.as_path();
    if let Some(reason) = missing(options) {
        // Nothing is made where a disk belongs that is not mounted.
        return Ok(Opened::Quarantined(reason));
    }
    let folder = note_folder(options).map_err(unusable(dir))?;
    let noted = SyncedNote::read(folder.as_ref()).map_err(unusable(dir))?;
    let store = match open_store(options) {
        Ok(store) => store,
        Err(OpenFailed::Damaged(reason)) => return Ok(Opened::Quarantined(damaged(&reason))),
        Err(e @ OpenFailed::InUse(_)) => return Err(OpenError::InUse(e.to_string())),
        Err(e @ OpenFailed::Other(_)) => return Err(unusable(dir)(e)),
    };
    let stored = identity_row::read(store.as_ref())?;
    let found = Found {
        noted,
        stored,
        sequence: store.sequence(),
        replaced: stored.is_some_and(|stored: StoreIdentity| is_former(options, stored.incarnation)),
    };
    let wanted = StoreIdentity {
        cluster: options.cluster,
        node: options.node,
        incarnation: rng.u128(),
    };
    let verdict = judge(&found, wanted);
    if options.damage == Damage::Examine {
        return examined(verdict, stored, with_faults(store, options));
    }
    let (identity, note) = match verdict {
        Verdict::Foreign(reason) => return Err(OpenError::Foreign(reason)),
        // Even an operator who accepts a loss cannot have a cluster decided by a store that knows nothing.
        Verdict::Born(_) if options.expected.is_some() && found.noted.is_none() => {
            return Ok(Opened::Quarantined(emptied(
                options.expected.as_deref().unwrap_or_default(),
            )));
        }
        Verdict::Quarantined(reason) if options.damage == Damage::Quarantine => {
            return Ok(Opened::Quarantined(reason));
        }
        Verdict::Quarantined(reason) => {
            tracing::error!(%reason, "an operator has accepted the damage of this store");
            // A new life: peers that know the node with another store, or have given this one up, are told of it.
            let mut set = WriteSet::new();
            set.put(Space::State, layout::newcomer(), to_value(&Newcomer::Admitted));
            store.write(&set)?;
            (wanted, bear(store.as_ref(), options, wanted)?)
        }
        Verdict::Born(identity) => (identity, bear(store.as_ref(), options, identity)?),
        Verdict::Sound(identity) => {
            let synced = found.noted.map_or(0, |noted| noted.sequence);
            (
                identity,
                SyncedNote::create(folder.as_ref(), identity, synced).map_err(unusable(dir))?,
            )
        }
    };
    Ok(Opened::Readable {
        identity,
        store: with_faults(store, options),
        note,
        doubt: None,
    })
}

/// A store that is examined, whole or not: nothing is written to its note.
fn examined(verdict: Verdict, stored: Option<StoreIdentity>, store: Arc<dyn RowStore>) -> Result<Opened, OpenError> {
    let doubt = match verdict {
        Verdict::Foreign(reason) => return Err(OpenError::Foreign(reason)),
        Verdict::Quarantined(reason) => reason,
        Verdict::Born(_) => "the metadata store is empty".to_owned(),
        Verdict::Sound(_) => "the metadata store is being examined".to_owned(),
    };
    Ok(match stored {
        None => Opened::Quarantined(doubt),
        Some(identity) => Opened::Readable {
            identity,
            store,
            note: SyncedNote::nowhere(identity),
            doubt: Some(doubt),
        },
    })
}

/// Whether the node has had another store since.
fn is_former(options: &ShardOptions, incarnation: u128) -> bool {
    options.replaced.contains(&incarnation) || options.only.is_some_and(|only| only != incarnation)
}

/// Gives the store its identity; safe to repeat.
fn bear(store: &dyn RowStore, options: &ShardOptions, identity: StoreIdentity) -> Result<SyncedNote, OpenError> {
    let dir = options.dir.as_path();
    let folder = note_folder(options).map_err(unusable(dir))?;
    SyncedNote::create(folder.as_ref(), identity, 0).map_err(unusable(dir))?;
    let mut set = WriteSet::new();
    identity_row::put(store, &mut set, identity)?;
    store.write(&set)?;
    store.sync()?;
    SyncedNote::create(folder.as_ref(), identity, store.sequence()).map_err(unusable(dir))
}

/// Where the note is.
fn note_folder(options: &ShardOptions) -> io::Result<Arc<dyn Disk>> {
    if let Some(backends) = &options.backends {
        return Ok(backends.note());
    }
    private::make_folder(&options.dir)?;
    Ok(Arc::new(RealDisk::open(&options.dir)?))
}

fn open_store(options: &ShardOptions) -> Result<Arc<dyn RowStore>, OpenFailed> {
    match &options.backends {
        Some(backends) => backends.metadata(),
        None => Ok(Arc::new(RocksStore::open(&options.dir.join("db"), options.memory)?)),
    }
}

/// What the file system under the store says of its space. Blocks on it.
pub(crate) fn space(options: &ShardOptions) -> io::Result<DiskSpace> {
    if let Some(told) = options.faults.as_ref().and_then(|faults| faults.space()) {
        return Ok(told);
    }
    if let Some(backends) = &options.backends {
        return Ok(backends.metadata_space());
    }
    let stat = rustix::fs::statvfs(&options.dir)?;
    Ok(DiskSpace {
        free_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
        total_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
    })
}

fn with_faults(store: Arc<dyn RowStore>, options: &ShardOptions) -> Arc<dyn RowStore> {
    let slow = || (!options.sync_delay.is_zero()).then(|| StoreFaults::slow(options.sync_delay));
    match options.faults.clone().or_else(slow) {
        Some(faults) => Arc::new(FaultyStore::new(store, faults)),
        None => store,
    }
}

fn unusable<E: std::fmt::Display>(dir: &Path) -> impl Fn(E) -> OpenError {
    let dir = dir.display().to_string();
    move |e| OpenError::Unusable {
        dir: dir.clone(),
        reason: e.to_string(),
    }
}
