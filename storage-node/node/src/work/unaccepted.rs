//! Preserves data after shards were rolled back to an earlier state (DUR-3), for as long as the operator may still choose another
//! state, which references other data.
//!
//! ```text
//! table "restored", key "metadata":   "TIME"             from a backup; `metadata accept` deletes it
//!                                     "recovered TIME"   from replicas; also deleted once the check finds nothing lost
//! ```
//! TIME is the time of the earlier state, in milliseconds since the Unix epoch, in decimal. The format has no version: every
//! release honors the record whatever its value, and a record that it cannot parse stays until `metadata accept`.
//!
//! While the record exists, nothing is reclaimed, no orphan is collected, and earlier backups and stores are kept. A restore
//! writes the record at once, and so does a recovery of the system shard. For key shards, `restore_check` writes it when it finds
//! a shard's new marker ([`TimelineSwitch`]), because the system shard may recover last.

use std::collections::BTreeMap;
use std::time::Duration;

use blobs::BlobKey;
use bytes::Bytes;
use client::{
    ClusterClient, LEVEL_OF_RECORDS, MetadataPlane, NodeRecord, RecordError, TimelineSwitch, below_level,
    timeline_switch,
};
use ids::ShardId;

use super::{SHARD_DEADLINE, WorkContext};
use crate::shard::RECOVERED;

/// The value of the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Unaccepted {
    pub(super) as_of_ms: u64,
    pub(super) from_backup: bool,
}

impl Unaccepted {
    pub(super) fn decode(value: &[u8]) -> Self {
        let text = str::from_utf8(value).unwrap_or_default();
        let recovered = text.strip_prefix(RECOVERED);
        Self {
            as_of_ms: recovered.unwrap_or(text).parse().unwrap_or_default(),
            from_backup: recovered.is_none_or(|time| time.parse::<u64>().is_err()),
        }
    }

    pub(super) fn encode(self) -> Bytes {
        let prefix = if self.from_backup { "" } else { RECOVERED };
        format!("{prefix}{}", self.as_of_ms).into()
    }

    /// One that stands for both. The status calls its time that of a backup, so a backup's time wins.
    pub(super) fn and(self, other: Self) -> Self {
        std::cmp::min_by_key(self, other, |hold| (!hold.from_backup, hold.as_of_ms))
    }
}

/// The marks of all shards.
#[derive(Debug, Default)]
pub(super) struct Marks {
    pub(super) found: BTreeMap<ShardId, TimelineSwitch>,
    /// The key shards that did not respond.
    pub(super) silent: Vec<ShardId>,
}

impl Marks {
    pub(super) async fn read(client: &ClusterClient, deadline: Duration) -> Result<Self, RecordError> {
        let shards = (0..=client.key_shards()).map(ShardId);
        let asked = shards.map(|shard| async move { (shard, timeline_switch(client, shard, deadline).await) });
        let mut marks = Self::default();
        for (shard, response) in futures::future::join_all(asked).await {
            match response {
                Ok(mark) => marks.found.extend(mark.map(|mark| (shard, mark))),
                Err(error) if shard == ShardId::SYSTEM => return Err(error),
                Err(_) => marks.silent.push(shard),
            }
        }
        Ok(marks)
    }

    /// The shards that may have a mark which was not read. Release 0.1 rejects the query, and blocks every recovery.
    pub(super) fn unknown(&self, nodes: &[NodeRecord]) -> &[ShardId] {
        if below_level(nodes, LEVEL_OF_RECORDS).is_empty() {
            &self.silent
        } else {
            &[]
        }
    }

    /// What the marks call for whose ids are not `known`.
    pub(super) fn hold(&self, known: &BTreeMap<ShardId, u128>) -> Option<Unaccepted> {
        let found = self.found.iter();
        let new = found.filter(|(shard, mark)| known.get(shard) != Some(&mark.id));
        let holds = new.map(|(_, mark)| Unaccepted {
            as_of_ms: mark.as_of_ms,
            from_backup: mark.from_backup,
        });
        holds.reduce(Unaccepted::and)
    }
}

impl WorkContext {
    /// Takes those blobs out of a scan's `orphans` that must stay. A shard may have gone back during the scan. And no
    /// check finds the objects that a recovery has lost: a backup may name them, so their grace time starts again.
    pub(super) async fn spare_orphans(&self, orphans: &mut Vec<(ShardId, BlobKey)>) -> Result<(), String> {
        if orphans.is_empty() {
            return Ok(());
        }
        let client = &self.client;
        let (marks, nodes) =
            futures::try_join!(Marks::read(client, SHARD_DEADLINE), client.node_records(SHARD_DEADLINE))
                .map_err(|e| e.to_string())?;
        // In this order: the restore's record is written before the check's.
        let is_held = marks.hold(&self.checked_marks()).is_some() || self.awaits_accept();
        let (unknown, now_ms) = (marks.unknown(&nodes), self.clock.now_ms());
        let is_recent =
            |mark: &TimelineSwitch| !mark.from_backup && now_ms.abs_diff(mark.at_ms) < self.options.orphan_grace_ms;
        orphans.retain(|(shard, _)| {
            !is_held && !unknown.contains(shard) && !marks.found.get(shard).is_some_and(is_recent)
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dur_3_a_later_recovery_does_not_accept_a_restore() {
        let (restored, recovered) = (Unaccepted::decode(b"77"), Unaccepted::decode(b"recovered 5"));
        assert!(Unaccepted::decode(b"recovered otherwise").from_backup);
        assert_eq!(recovered.and(restored).encode(), "77");
        assert_eq!(restored.and(recovered).encode(), "77");
        assert_eq!(
            Unaccepted::decode(b"recovered 9").and(recovered).encode(),
            "recovered 5"
        );
    }
}
