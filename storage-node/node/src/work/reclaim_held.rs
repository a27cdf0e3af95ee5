//! Tracks the entries that one scan of a reclaim queue skipped because backups reference them.

use std::collections::BTreeSet;

use ids::WriteId;
use metadata::command::ReclaimKey;

use crate::backups::ShardHolds;
use crate::shard::Coverage;

/// Disk space that only scheduled backups hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct HeldBytes {
    pub(super) volumes: u64,
    pub(super) objects: u64,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Held {
    /// The first and the last entry.
    entries: Option<(ReclaimKey, ReclaimKey)>,
    /// The holds that they wait for.
    holds: BTreeSet<Coverage>,
    pub(super) bytes: HeldBytes,
}

/// A hold that names the entry, and whether it is that of a scheduled backup. Manual ones come first, because a new backup frees
/// nothing of theirs.
pub(super) fn hold_of(holds: &ShardHolds, entry: ReclaimKey) -> Option<(Coverage, bool)> {
    let manual = holds.manual.iter().map(|hold| (*hold, false));
    let scheduled = holds.scheduled.iter().map(|hold| (*hold, true));
    manual.chain(scheduled).find(|(hold, _)| hold.names(entry))
}

impl Held {
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_none()
    }

    /// Entries come in order; one that the walk meets again counts once.
    pub(super) fn add(&mut self, entry: ReclaimKey, hold: Coverage, bytes: HeldBytes) {
        if self.entries.is_some_and(|(_, last)| entry <= last) {
            return;
        }
        self.entries = Some((self.entries.map_or(entry, |(first, _)| first), entry));
        self.holds.insert(hold);
        self.bytes.volumes += bytes.volumes;
        self.bytes.objects += bytes.objects;
    }

    /// If one of the holds has ended, forgets the entries and returns a place before the first.
    pub(super) fn rewind(&mut self, now: &ShardHolds) -> Option<ReclaimKey> {
        let lasts = |hold| now.scheduled.contains(hold) || now.manual.contains(hold);
        let (first, _) = self.entries.filter(|_| !self.holds.iter().all(lasts))?;
        *self = Self::default();
        Some(ReclaimKey {
            since_ms: first.since_ms.saturating_sub(1),
            write: WriteId(0),
        })
    }
}
