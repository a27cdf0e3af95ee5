//! Bootstraps a shard with its initial members, and records which replica did so.
//!
//! That replica keeps a flag next to its log until every shard has the apply version that new clusters start with
//! (`node::work::apply_version`). Otherwise a restart before that point would make a new cluster look like an upgraded one.
//!
//! Knows: one replica. Must not know: how the flag is used.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use ids::{NodeId, ShardId};
use openraft::EmptyNode;
use openraft::error::{InitializeError, RaftError};
use wire::calls::ShardFault;

use super::group::ShardGroup;
use super::layout;
use super::renewal::Newcomer;
use super::types::{LogId, to_value};
use super::writer::Durability;
use crate::shard::{ReadSpaces, Space, StoreFailed, WriteSet};

/// Whether this replica founded its shard, and nobody has acted on that yet.
pub(crate) struct Founding(AtomicBool);

impl Founding {
    /// Reads what was noted. Blocks on the store.
    ///
    /// # Errors
    /// When the store fails.
    pub(crate) fn load(store: &dyn ReadSpaces, shard: ShardId) -> Result<Self, StoreFailed> {
        let noted = store.get(Space::State, &layout::founded(shard))?;
        Ok(Self(AtomicBool::new(noted.is_some())))
    }
}

impl ShardGroup {
    /// Makes `members` the voters of a shard that was never initialized; otherwise does nothing.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub(crate) async fn initialize(&self, members: &BTreeSet<NodeId>) -> Result<(), ShardFault> {
        self.check_runs()?;
        // A replica that was removed is empty too.
        if self.is_initialized() || self.node.departures.of(self.shard).is_some() {
            return Ok(());
        }
        let members: BTreeMap<u64, EmptyNode> = members.iter().map(|node| (node.0, EmptyNode::default())).collect();
        let lineage = &self.node.lineage;
        // Stores the adopted id and makes it final before the first entry.
        let joined = lineage.join(lineage.id(), true).await;
        joined.map_err(|failure| ShardFault::Fatal(failure.to_string()))?;
        let noted = self.has_founded();
        if !noted {
            // Before the shard exists, so that there is no moment at which a restart forgets it.
            self.note_founding(true).await?;
        }
        let initialized = self.raft.initialize(members).await;
        if initialized.is_err() && !noted {
            self.note_founding(false).await?;
        }
        fault_of_initializing(initialized, self.node.quarantined())
    }

    /// DUR-5: whether a candidate whose log ends at `last` bootstraps a shard that exists. A store that came later knows that it
    /// does, even without a replica of it.
    pub(super) fn would_found_again(&self, last: Option<LogId>) -> bool {
        let came_later = *self.node.newcomer.borrow() != Newcomer::No;
        came_later && self.shard.0 <= self.node.key_shards.lock().ready && last.is_none_or(|last| last.index == 0)
    }

    /// True for the replica that gave the shard its first members, until [`Self::end_founding`].
    pub(crate) fn has_founded(&self) -> bool {
        self.founding.0.load(Ordering::Relaxed)
    }

    /// What follows from the founding is done.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub(crate) async fn end_founding(&self) -> Result<(), ShardFault> {
        self.note_founding(false).await
    }

    async fn note_founding(&self, founded: bool) -> Result<(), ShardFault> {
        let (mut set, row) = (WriteSet::new(), layout::founded(self.shard));
        if founded {
            set.put(Space::State, row, to_value(&()));
        } else {
            set.remove(Space::State, row);
        }
        // What is synced later, such as the shard's first entry, does not survive without it (STORE-2).
        let written = self.node.writer.write(set, Durability::Unsynced).await;
        written.map_err(|failure| ShardFault::Fatal(failure.to_string()))?;
        self.founding.0.store(founded, Ordering::Relaxed);
        Ok(())
    }
}

/// What came of initializing a shard. A quarantine stops Raft, also in the middle of that, and is no fault of the store.
fn fault_of_initializing(
    initialized: Result<(), RaftError<u64, InitializeError<u64, EmptyNode>>>,
    quarantine: Option<String>,
) -> Result<(), ShardFault> {
    match (initialized, quarantine) {
        (Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))), _) => Ok(()),
        (Err(RaftError::APIError(e)), _) => Err(ShardFault::BadCall(e.to_string())),
        (Err(RaftError::Fatal(_)), Some(reason)) => Err(ShardFault::Quarantined(reason)),
        (Err(RaftError::Fatal(e)), None) => Err(ShardFault::Fatal(e.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use openraft::error::Fatal;

    use super::*;

    #[test]
    fn a_quarantine_while_a_shard_is_initialized_does_not_count_as_a_failed_store() {
        let quarantined = Some("another store".into());
        let quarantined = fault_of_initializing(Err(RaftError::Fatal(Fatal::Stopped)), quarantined);
        assert_eq!(quarantined, Err(ShardFault::Quarantined("another store".into())));
        assert!(matches!(
            fault_of_initializing(Err(RaftError::Fatal(Fatal::Stopped)), None),
            Err(ShardFault::Fatal(_))
        ));
    }
}
