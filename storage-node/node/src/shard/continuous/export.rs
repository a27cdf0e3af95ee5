//! Makes the files' contents from this node's replica. No call keeps the replica in use after it returns.

use std::time::Duration;

use client::TimelineSwitch;
use clock::{milliseconds, threads};
use ids::ShardId;
use metadata::RELEASE_0_4_SINCE;
use metadata::codec::stamp_of;
use metadata::query::{Answer, Found, Query};
use metadata::shard_weights::{KEY_SHARDS_TABLE, ShardWeights, WEIGHTS_KEY};
use openraft::{EntryPayload, RaftLogReader};
use tokio::time::Instant;
use wire::calls::ReadFrom;

use super::file::{BackupFile, CONTENT_BYTES, FileKind, LogContent};
use crate::shard::Shards;
use crate::shard::added_id;
use crate::shard::backup_file::{Frame, write_frame};
use crate::shard::export::ExportStep;
use crate::shard::group::ShardGroup;
use crate::shard::room::Room;
use crate::shard::snapshot::Part;
use crate::shard::types::{Applied, Entry};

/// How long a replica may take to prove that it has all acknowledged entries.
const CURRENT_WITHIN: Duration = Duration::from_secs(3);
/// A full copy rests twice as long as it reads, to leave time for clients, and at most this long after each frame.
const FRAME_PAUSE_MAX: Duration = Duration::from_millis(200);
/// A view keeps replaced rows on the metadata disk, so a full copy that takes longer gives way if that disk is nearly full.
const VIEW_WHEN_FULL_MAX: Duration = Duration::from_secs(600);
const PURGED: &str = "the replica has purged entries that were not backed up";

/// How far a replica's log can be backed up now.
pub(crate) struct LogEnd {
    pub(crate) shard: ShardId,
    /// The id of the shard's last restore or recovery.
    pub(crate) mark: Option<u128>,
    pub(crate) timeline: u64,
    /// As in [`BackupFile`].
    ready: Option<u64>,
    /// The oldest entry that the replica has.
    pub(crate) first: u64,
    /// All that was acknowledged before this time is applied.
    pub(crate) time_ms: u64,
    applied: Applied,
}

impl LogEnd {
    pub(crate) fn next(&self) -> u64 {
        self.applied.next_index()
    }
}

/// When the leader stamped an entry with commands.
pub(super) fn stamp_ms(entry: &Entry) -> Option<u64> {
    match &entry.payload {
        EntryPayload::Normal(packed) => stamp_of(&packed.0).ok(),
        EntryPayload::Blank | EntryPayload::Membership(_) => None,
    }
}

async fn ask(group: &ShardGroup, query: Query) -> Result<Answer, String> {
    group.query(query, ReadFrom::Local).await.map_err(|e| e.to_string())
}

async fn mark_of(group: &ShardGroup) -> Result<Option<u128>, String> {
    let mark = TimelineSwitch::of_answer(ask(group, TimelineSwitch::query(group.shard)).await?);
    Ok(mark.map_err(|e| e.to_string())?.map(|mark| mark.id))
}

/// The shard's mark and timeline. A shard that is added again after a restore has another log than it had before.
async fn timeline_of(group: &ShardGroup) -> Result<(Option<u128>, u64), String> {
    let mark = mark_of(group).await?;
    let id = match mark {
        None if group.shard != ShardId::SYSTEM => added_id::of_answer(ask(group, added_id::query()).await?),
        mark => mark,
    };
    Ok((mark, id.map_or(0, |id| u64::try_from(id >> 64).unwrap_or_default() | 1)))
}

async fn ready_of(group: &ShardGroup) -> Result<Option<u64>, String> {
    if group.shard != ShardId::SYSTEM {
        return Ok(None);
    }
    let (table, key) = (KEY_SHARDS_TABLE.to_owned(), WEIGHTS_KEY.to_owned());
    let weights = match ask(group, Query::GetRecord { table, key }).await? {
        Ok(Found::Record(Some(record))) => ShardWeights::decode(&record.value),
        _ => None,
    };
    Ok(Some(weights.map_or(group.node.options.key_shards, |weights| {
        weights.0.len() as u64
    })))
}

impl Shards {
    /// `None` until the upgrade from release 0.3 is finished. Without a majority the end is the last applied entry.
    pub(crate) async fn log_end(&self, shard: ShardId) -> Result<Option<LogEnd>, String> {
        let group = self.group(shard).map_err(|e| e.to_string())?;
        let version = ask(&group, Query::ApplyVersion).await?;
        if !matches!(version, Ok(Found::ApplyVersion(RELEASE_0_4_SINCE..))) {
            return Ok(None);
        }
        let ((mark, timeline), asked_ms) = (timeline_of(&group).await?, group.time.clocks_ms());
        let is_current = matches!(tokio::time::timeout(CURRENT_WITHIN, group.catch_up()).await, Ok(Ok(())));
        let Ok(Found::Summary(summary)) = ask(&group, Query::Summary).await? else {
            return Err("the replica does not report its time".to_owned());
        };
        // An idle shard stamps an entry once in each tick, so a later time comes from wrong clocks.
        let idle_ms = 2 * milliseconds(group.node.options.upkeep.tick);
        let time_ms = match is_current {
            true => asked_ms.clamp(summary.time_ms, summary.time_ms.saturating_add(idle_ms)),
            false => summary.time_ms,
        };
        let (first, applied) = (group.log.first(), group.state.applied());
        let ready = ready_of(&group).await?;
        // A snapshot of another timeline may have replaced the rows meanwhile.
        if timeline_of(&group).await? != (mark, timeline) {
            return Err("the shard was recovered just now".to_owned());
        }
        Ok(Some(LogEnd {
            shard,
            mark,
            timeline,
            ready,
            first,
            time_ms,
            applied,
        }))
    }

    /// The next file of the log from `first` on, and its content.
    pub(crate) async fn export_log(
        &self,
        folder: &str,
        first: u64,
        end: &LogEnd,
    ) -> Result<(BackupFile, Vec<u8>), String> {
        let mut log = self.group(end.shard).map_err(|e| e.to_string())?.log.clone();
        let (mut entries, mut next, mut bytes) = (Vec::new(), first, 0);
        while next < end.next() && bytes < CONTENT_BYTES {
            let page = log.limited_get_log_entries(next, end.next()).await;
            let (page, before) = (page.map_err(|e| e.to_string())?, next);
            for entry in page {
                if entry.log_id.index != next {
                    return Err(PURGED.to_owned());
                }
                if let EntryPayload::Normal(packed) = &entry.payload {
                    bytes += packed.0.len();
                }
                next += 1;
                entries.push(entry);
            }
            if next == before {
                return Err(PURGED.to_owned());
            }
        }
        let is_end = next == end.next();
        let stamped_ms = entries.iter().filter_map(stamp_ms).max().unwrap_or_default();
        let file = BackupFile {
            folder: folder.to_owned(),
            shard: end.shard,
            time_ms: if is_end { end.time_ms } else { stamped_ms },
            timeline: end.timeline,
            next,
            kind: FileKind::Log { first },
            ready: end.ready,
            bytes: 0,
        };
        let last = entries.last().map(|entry| entry.log_id).or(end.applied.last);
        let content = LogContent {
            last: last.ok_or("the replica is empty")?,
            digest: is_end.then_some(end.applied.digest),
            entries,
        };
        let encoded = threads::blocking(move || {
            postcard::serialize_with_flavor(&content, Vec::with_capacity(bytes + bytes / 16))
        });
        let encoded = encoded.await.map_err(|e| e.to_string())?;
        Ok((file, encoded.map_err(|e| e.to_string())?))
    }
}

/// A full copy that is being read from one view of the replica.
pub(crate) struct FullCopy {
    shards: Shards,
    id: u128,
    /// The next part; `None` after the last.
    file: Option<BackupFile>,
    content: Vec<u8>,
    shard: ShardId,
    begun: Instant,
}

impl FullCopy {
    /// Fails if the shard has left the `timeline`.
    pub(crate) async fn begin(shards: &Shards, shard: ShardId, timeline: u64, folder: &str) -> Result<Self, String> {
        let (group, rng) = (shards.group(shard).map_err(|e| e.to_string())?, &shards.inner.rng);
        let mut copy = Self {
            shards: shards.clone(),
            id: rng.u128(),
            file: None,
            content: Vec::new(),
            shard,
            begun: Instant::now(),
        };
        let begun = group.export(copy.id, ExportStep::Begin).await?;
        let (Some(Part::Begin { applied, .. }), Some(view)) = (begun, group.exports.coverage(copy.id)) else {
            return Err("the replica's rows cannot be read".to_owned());
        };
        if timeline_of(&group).await?.1 != timeline {
            return Err("the shard was recovered just now".to_owned());
        }
        copy.file = Some(BackupFile {
            folder: folder.to_owned(),
            shard,
            time_ms: view.ended_from_ms,
            timeline,
            next: applied.next_index(),
            kind: FileKind::Part {
                copy: rng.u64(),
                number: 0,
                is_last: false,
            },
            ready: ready_of(&group).await?,
            bytes: 0,
        });
        write_frame(&mut copy.content, &Frame::Shard { shard, applied }).map_err(|e| e.to_string())?;
        Ok(copy)
    }

    /// The next part and its content. The view closes if this is not called for a minute.
    pub(crate) async fn next_part(&mut self) -> Result<Option<(BackupFile, Vec<u8>)>, String> {
        let Some(mut file) = self.file.take() else {
            return Ok(None);
        };
        let (mut content, mut has_ended) = (std::mem::take(&mut self.content), false);
        while !has_ended && content.len() < CONTENT_BYTES {
            let begun = Instant::now();
            let group = self.shards.group(self.shard).map_err(|e| e.to_string())?;
            if group.node.rooms.own() < Room::Plenty && self.begun.elapsed() > VIEW_WHEN_FULL_MAX {
                return Err("the full copy is slow, and the metadata disk is nearly full: free some space".to_owned());
            }
            let frame = match group.export(self.id, ExportStep::Next).await? {
                Some(Part::Rows { number, rows }) => Frame::Rows { number, rows },
                Some(Part::End { parts, hash }) => Frame::ShardEnd { parts, hash },
                _ => return Err("the replica sent an unexpected part".to_owned()),
            };
            drop(group);
            has_ended = matches!(frame, Frame::ShardEnd { .. });
            let written = threads::blocking(move || write_frame(&mut content, &frame).map(|()| content)).await;
            content = written.map_err(|e| e.to_string())?.map_err(|e| e.to_string())?;
            tokio::time::sleep((2 * begun.elapsed()).min(FRAME_PAUSE_MAX)).await;
        }
        let mut following = file.clone();
        if let (FileKind::Part { is_last, .. }, FileKind::Part { number, .. }) = (&mut file.kind, &mut following.kind) {
            (*is_last, *number) = (has_ended, *number + 1);
        }
        self.file = (!has_ended).then_some(following);
        Ok(Some((file, content)))
    }
}

impl Drop for FullCopy {
    fn drop(&mut self) {
        if let Ok(group) = self.shards.group(self.shard) {
            group.exports.close(self.id);
        }
    }
}
