//! The single write with which one node resumes a shard from an earlier state, after a restore or a recovery.
//!
//! The write contains the shard's marker ([`TimelineSwitch`]), the skipped ids, the removal of fences, the sole voter and the
//! switch to the rows. It is atomic across a crash, so the shard never serves earlier rows without the marker that starts the
//! check against the disks.

use client::TimelineSwitch;
use ids::{NodeId, RequestId, ShardId};
use metadata::apply::{ShardKind, apply_batch};
use metadata::command::{Batch, Command, Envelope};
use metadata::keys::{Release, oldest_reader};
use metadata::query::{Found, Query, answer};
use metadata::reply::Refusal;
use metadata::rows::{Overlay, ReadRows, RowChange};
use openraft::EmptyNode;

use super::feed::in_new_history;
use super::shard_rows::{ShardRows, generations, space_row};
use super::types::{Applied, LogId, Membership, Vote, from_value, to_value};
use super::writer::Writer;
use super::{identity_row, layout};
use crate::shard::{Space, StoreFailed, WriteSet};

/// What a shard continues from.
pub(super) struct EarlierState {
    pub(super) shard: ShardId,
    /// The generation with its rows: the live one, or one that was filled from a backup.
    pub(super) generation: u32,
    /// No entry that a remaining replica knows of is later than this.
    pub(super) last: LogId,
    pub(super) digest: [u8; 32],
    pub(super) mark: TimelineSwitch,
}

impl EarlierState {
    /// Makes `me` the shard's only voter, and executes `also` in it if its condition holds. The replica must be stopped, and the caller syncs.
    /// Blocks on the store.
    pub(super) fn write(&self, writer: &Writer, me: NodeId, also: Option<Command>) -> Result<(), StoreFailed> {
        let (store, shard) = (writer.store(), self.shard);
        let rows = ShardRows::new(store.as_ref(), shard, self.generation);
        let changes = self.changes(&rows, also).map_err(|reason| StoreFailed {
            doing: "marking a shard that continues from an earlier state",
            reason,
        })?;
        let (mut set, mut reader) = (WriteSet::new(), Release::default());
        let prefix = layout::generation(shard, self.generation);
        for change in changes {
            let value = change.value.as_deref();
            reader = reader.max(oldest_reader(self.kind(), change.family, &change.key, value));
            set.push(space_row(&prefix, change));
        }
        let mut generations = generations(store.as_ref(), shard)?;
        generations.dead.push(generations.live);
        generations.dead.retain(|dead| *dead != self.generation);
        generations.live = self.generation;
        let vote = store.get(Space::State, &layout::vote(shard))?;
        let vote: Option<Vote> = vote.map(|value| from_value(&value)).transpose()?;
        let last = in_new_history(self.last);
        let term = vote.map_or(0, |vote| vote.leader_id().term).max(last.leader_id.term) + 1;
        let members = std::collections::BTreeMap::from([(me.0, EmptyNode::default())]);
        let applied = Applied {
            last: Some(last),
            membership: Membership::new(Some(last), openraft::Membership::new(vec![[me.0].into()], members)),
            digest: self.digest,
        };
        set.put(Space::State, layout::generations(shard), to_value(&generations));
        set.put(Space::State, layout::vote(shard), to_value(&Vote::new(term, me.0)));
        set.put(Space::State, layout::applied(shard), to_value(&applied));
        set.put(Space::State, layout::purged(shard), to_value(&last));
        set.remove(Space::State, layout::departure(shard));
        identity_row::write_for(store.as_ref(), &writer.identity_lock, set, reader)
    }

    /// The rows that change.
    fn changes(&self, rows: &dyn ReadRows, also: Option<Command>) -> Result<Vec<RowChange>, String> {
        // By the shard's own time: the clock of this node may be wrong.
        let stamp_ms = match answer(rows, &Query::Summary) {
            Ok(Ok(Found::Summary(summary))) => summary.time_ms,
            other => return Err(format!("{other:?}")),
        };
        let mut overlay = Overlay::new(rows);
        let random = u64::try_from(self.mark.id >> 64).unwrap_or_default();
        let skipped = metadata::skip_lost_ids(rows, self.kind(), random);
        lay(&mut overlay, [skipped.map_err(|e| e.to_string())?]);
        let fences = match self.kind() {
            ShardKind::System => Vec::new(),
            ShardKind::Keys => metadata::fence_removals(rows).map_err(|e| e.to_string())?,
        };
        let commands = [self.mark.command(self.shard)].into_iter().chain(also).chain(fences);
        let commands = (0..).zip(commands);
        let commands = commands.map(|(number, command): (u128, _)| Envelope {
            request: RequestId::new(stamp_ms, self.mark.id ^ number),
            command,
        });
        let commands = commands.collect();
        let applied = apply_batch(&overlay, &Batch { stamp_ms, commands }, self.kind());
        let (replies, changes) = applied.map_err(|e| e.to_string())?;
        let mut refusals = replies.into_iter().filter_map(Result::err);
        if let Some(refusal) = refusals.find(|refusal| !matches!(refusal, Refusal::RecordConflict { .. })) {
            return Err(refusal.to_string());
        }
        lay(&mut overlay, changes);
        Ok(overlay.into_changes())
    }

    fn kind(&self) -> ShardKind {
        if self.shard == ShardId::SYSTEM {
            ShardKind::System
        } else {
            ShardKind::Keys
        }
    }
}

fn lay<R: ReadRows + ?Sized>(overlay: &mut Overlay<'_, R>, changes: impl IntoIterator<Item = RowChange>) {
    for RowChange { family, key, value } in changes {
        match value {
            Some(value) => overlay.put(family, key, value),
            None => overlay.remove(family, key),
        }
    }
}
