//! Checks restored or recovered metadata against the disks (HEAL-1). Data that was deleted or overwritten after the earlier state
//! may have been reclaimed, and comparing disks cannot reveal data that all of them lack.
//!
//! Each shard's leader scans its streams once, at full speed. If a chunk is not readable at its expected locations, the leader
//! searches every disk of the cluster. If it finds the chunk, it records the holders in the repair queue, which readers use too;
//! otherwise the chunk counts as lost. The scan waits while the result depends on a disk that does not respond. Missing copies of
//! readable chunks are left to the comparison of disks.
//!
//! ```text
//! table "restore_check", key "check":   Check, in the format of a `bookmark`
//!                        key "clients": see `admitted_clients`
//!                        other keys:    a `bookmark` of ShardCheck for each key shard
//! ```
//! A backup contains the records of earlier checks. Record versions only increase, and a restore overwrites the backup's restore
//! record, so that record's version distinguishes this restore from all earlier ones in the backup. The check has its own record
//! because `metadata accept` deletes the restore's.
//!
//! A recovery leaves only a marker in each of its shards. A marker that the check's record does not list counts as a check that
//! has not started, and the shard's leader writes the restore record for it (`unaccepted`). All key shards are then checked.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::{ClusterClient, LiveRings, MetadataPlane, NodeRecord, RecordError, TimelineSwitch};
use ids::{DeviceId, ShardId};
use metadata::command::{Command, RecordCondition};
use metadata::model::Record;
use metadata::query::{Found, Query};
use metadata::reply::Refusal;
use serde::{Deserialize, Serialize};
use wire::calls::ReadFrom;

use super::bookmark::{Bookmark, decode, encode};
use super::locate::Located;
use super::lost_streams::lost_among;
use super::passes;
use super::unaccepted::{Marks, Unaccepted};
use super::walk::{Position, STREAMS_PER_PAGE};
use super::{SHARD_DEADLINE, WorkContext, beside, queued_holders, reconcile};
use crate::shard::{RESTORED_KEY, RESTORED_TABLE};

pub(super) const CHECK_TABLE: &str = "restore_check";
pub(super) const CHECK_KEY: &str = "check";
const NAME: &str = "search for the data of restored metadata";
/// How often a shard's progress is saved.
const SAVE_EVERY: Duration = Duration::from_secs(2);
/// How often the check's records are read again because another process has changed them.
const ATTEMPTS_MAX: usize = 8;

/// What is to be checked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Check {
    /// The version of the restore's record.
    restore: u64,
    /// The time of the backup or of the recovered replicas, in milliseconds since the Unix epoch.
    pub(super) backup_ms: u64,
    /// The disks that the nodes had when it began.
    devices: BTreeSet<DeviceId>,
    /// The ids of the shards' marks that this check or an earlier one covers.
    #[serde(default)]
    pub(super) marks: BTreeMap<ShardId, u128>,
}

/// The check of one shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ShardCheck {
    /// The version of the [`Check`] record that this belongs to.
    pub(super) check: u64,
    /// As in [`Check`].
    restore: u64,
    /// Chunks were counted as lost before more disks joined.
    again: bool,
    at: Position,
    /// Streams checked so far, and how many the shard had at the start.
    pub(super) checked: u64,
    pub(super) streams: u64,
    /// The disks that it waits for.
    pub(super) silent: BTreeSet<DeviceId>,
    /// Why the last step failed.
    pub(super) error: Option<String>,
    /// In milliseconds since the Unix epoch.
    pub(super) ended_ms: Option<u64>,
    /// The shard has been without lost chunks since then, so any later loss has another cause.
    #[serde(default)]
    pub(super) was_whole: bool,
    /// The shard has objects of a bucket that the system shard has lost.
    #[serde(default)]
    pub(super) lost_bucket: bool,
}

/// The check that a restore which is not accepted yet calls for, if that is not the one on record. Disks that have joined
/// since may hold what counts as lost. Plain function.
pub(super) fn due(restored: &Record, known: Option<&Check>, nodes: &[NodeRecord]) -> Option<Check> {
    let devices: BTreeSet<DeviceId> = nodes.iter().flat_map(|node| &node.devices).copied().collect();
    if known.is_some_and(|known| known.restore == restored.version && devices.is_subset(&known.devices)) {
        return None;
    }
    Some(Check {
        restore: restored.version,
        backup_ms: Unaccepted::decode(&restored.value).as_of_ms,
        devices,
        marks: known.map(|known| known.marks.clone()).unwrap_or_default(),
    })
}

/// Puts the check on record if a restore or a new mark calls for one. It must have succeeded before the restore's record is
/// deleted.
///
/// # Errors
/// When the system shard does not respond or refuses.
pub async fn begin(client: &ClusterClient, deadline: Duration) -> Result<(), RecordError> {
    let (marks, mut attempts) = (Marks::read(client, deadline).await?, 1);
    loop {
        match record_check(client, &marks, deadline).await {
            Err(RecordError::Refused(Refusal::RecordConflict { .. })) if attempts < ATTEMPTS_MAX => attempts += 1,
            outcome => return outcome,
        }
    }
}

async fn record_check(client: &ClusterClient, marks: &Marks, deadline: Duration) -> Result<(), RecordError> {
    let unchanged = |record: Option<&Record>| {
        record.map_or(RecordCondition::Absent, |record| {
            RecordCondition::Version(record.version)
        })
    };
    let mut restored = client.record(RESTORED_TABLE, RESTORED_KEY, deadline).await?;
    let record = client.record(CHECK_TABLE, CHECK_KEY, deadline).await?;
    let known = record.as_ref().map(|record| decode::<Check>(&record.value));
    if let Some(hold) = marks.hold(&known.clone().unwrap_or_default().marks) {
        let earlier = restored.as_ref().map(|record| Unaccepted::decode(&record.value));
        let (value, expect) = (hold.and(earlier.unwrap_or(hold)).encode(), unchanged(restored.as_ref()));
        let put = client.put_record(RESTORED_TABLE, RESTORED_KEY, expect, value.clone(), deadline);
        let version = put.await?;
        restored = Some(Record { version, value });
    }
    let Some(restored) = restored else { return Ok(()) };
    let Some(mut check) = due(&restored, known.as_ref(), &client.node_records(deadline).await?) else {
        return Ok(());
    };
    let ids = marks.found.iter().map(|(shard, mark)| (*shard, mark.id));
    check.marks.extend(ids);
    let expect = unchanged(record.as_ref());
    let put = client.put_record(CHECK_TABLE, CHECK_KEY, expect, encode(&check), deadline);
    put.await.map(drop)
}

/// Keeps the restored or recovered metadata for good, so that reclaim and orphan collection resume (DUR-3). The check goes
/// on. False when there was nothing to accept.
///
/// # Errors
/// When the system shard does not respond or refuses.
pub async fn accept(client: &ClusterClient, deadline: Duration) -> Result<bool, RecordError> {
    begin(client, deadline).await?;
    if client.record(RESTORED_TABLE, RESTORED_KEY, deadline).await?.is_none() {
        return Ok(false);
    }
    client.delete_record(RESTORED_TABLE, RESTORED_KEY, deadline).await?;
    Ok(true)
}

/// Accepts a recovery from replicas once its check has ended and no chunk or bucket is lost.
async fn accept_if_whole(context: &WorkContext, restored: &Record) -> Result<(), String> {
    if Unaccepted::decode(&restored.value).from_backup {
        return Ok(());
    }
    let passes = passes::read(&context.client, SHARD_DEADLINE).await;
    let passes = passes.map_err(|e| e.to_string())?;
    if passes.has_lost_nothing() {
        context.holds.cover_later_backups().await?;
        let delete = Command::DeleteRecord {
            table: RESTORED_TABLE.to_owned(),
            key: RESTORED_KEY.to_owned(),
            expect: RecordCondition::Version(restored.version),
        };
        context.tell(ShardId::SYSTEM, delete).await?;
    }
    Ok(())
}

/// Begins checks for the marks of the shards that this node leads. The system shard's leader also begins them for a restore,
/// and accepts recoveries.
async fn look(context: &WorkContext) -> Result<(), String> {
    let restored = context.copied_record(RESTORED_TABLE, RESTORED_KEY).flatten();
    let restored = restored.filter(|_| context.leads(ShardId::SYSTEM));
    if restored.is_some() || context.leads_unchecked_shard().await {
        begin(&context.client, SHARD_DEADLINE)
            .await
            .map_err(|e| e.to_string())?;
    }
    match restored {
        Some(restored) => accept_if_whole(context, &restored).await,
        None => Ok(()),
    }
}

/// Begins checks, and carries them out in the key shards that this node leads.
pub(super) async fn run(context: WorkContext) {
    let beginning = async {
        loop {
            if let Err(why) = look(&context).await {
                context.board.failed(NAME, why);
            }
            tokio::time::sleep(context.options.idle_pause).await;
        }
    };
    let shards = || {
        let mut led = context.led_key_shards();
        led.retain(|_| matches!(context.copied_record(CHECK_TABLE, CHECK_KEY), Some(Some(_))));
        led
    };
    let name = |shard| format!("restore check of shard {shard}");
    futures::join!(beginning, beside(&context, name, shards, check_shard));
}

impl WorkContext {
    /// A record from this process's copy of the system shard; `None` while the copy is out of date.
    fn copied_record(&self, table: &str, key: &str) -> Option<Option<Record>> {
        let (table, key) = (table.to_owned(), key.to_owned());
        match self.client.query_system_copy(&Query::GetRecord { table, key })? {
            Ok(Found::Record(record)) => Some(record),
            _ => None,
        }
    }

    /// [`Check::marks`] by this process's copy of the system shard; none while the copy is out of date.
    pub(crate) fn checked_marks(&self) -> BTreeMap<ShardId, u128> {
        let record = self.copied_record(CHECK_TABLE, CHECK_KEY).flatten();
        record
            .map(|record| decode::<Check>(&record.value).marks)
            .unwrap_or_default()
    }

    /// Whether a shard that this node leads has a new mark. It reads the node's own replicas, so it sends no request.
    async fn leads_unchecked_shard(&self) -> bool {
        let checked = self.checked_marks();
        let shards = (0..=self.client.key_shards()).map(ShardId);
        for shard in shards {
            if self.leads(shard)
                && let Ok(answer) = self
                    .shards
                    .query(shard, TimelineSwitch::query(shard), ReadFrom::Local)
                    .await
                && let Ok(Some(mark)) = TimelineSwitch::of_answer(answer)
                && checked.get(&shard) != Some(&mark.id)
            {
                return true;
            }
        }
        false
    }

    /// Whether a restore has not been accepted yet, or that is not known. The operator may still restore another backup, which
    /// refers to other data.
    pub(crate) fn awaits_accept(&self) -> bool {
        self.copied_record(RESTORED_TABLE, RESTORED_KEY) != Some(None)
    }

    /// Until a restore is accepted, a disk that is not in the restored ring keeps its copies: the operator may be
    /// about to add it again.
    pub(super) fn keeps_surplus(&self, live: &LiveRings, device: DeviceId) -> bool {
        live.current.whole.device(device).is_none() && self.awaits_accept()
    }
}

/// Carries out every check in a shard, for as long as this node leads it.
async fn check_shard(context: WorkContext, shard: ShardId) {
    let mut bookmark = match Bookmark::<ShardCheck>::load(&context, CHECK_TABLE, shard).await {
        Ok(bookmark) => bookmark,
        Err(why) => return context.board.failed(NAME, why),
    };
    while context.leads(shard) {
        let note = &mut bookmark.note;
        let went_on = step(&context, shard, note).await;
        note.error = went_on.clone().err();
        let interval = if note.ended_ms.is_some() {
            Duration::ZERO
        } else {
            SAVE_EVERY
        };
        let saved = bookmark.save(&context, interval).await;
        if let Some(why) = went_on.as_ref().err().or(saved.as_ref().err()) {
            context.board.failed(NAME, why);
        }
        if went_on != Ok(true) {
            tokio::time::sleep(context.options.idle_pause).await;
        }
    }
}

/// Checks the next page; false when there is none, or it has to wait.
async fn step(context: &WorkContext, shard: ShardId, note: &mut ShardCheck) -> Result<bool, String> {
    let Some(record) = context.copied_record(CHECK_TABLE, CHECK_KEY).flatten() else {
        return Ok(false);
    };
    // The copy may be behind what an earlier leader has seen.
    if note.check < record.version {
        let (check, summary) = (decode::<Check>(&record.value), context.summary(shard).await?);
        let again = note.restore == check.restore;
        reconcile::versions(context, shard).await?;
        // More disks change nothing for a shard that has lost nothing so far.
        if !again || summary.lost_chunks > 0 {
            *note = ShardCheck {
                restore: check.restore,
                again,
                streams: summary.streams,
                ..ShardCheck::default()
            };
        }
        note.check = record.version;
    }
    if note.ended_ms.is_some() {
        note.was_whole = note.was_whole || context.summary(shard).await?.lost_chunks == 0;
        return Ok(false);
    }
    let page = context.page(shard, note.at, STREAMS_PER_PAGE).await?;
    note.lost_bucket |= reconcile::deleted_buckets(context, shard, &page.buckets).await?;
    note.silent = judge(context, shard, context.locate(&page.chunks).await?, note.again).await?;
    if !note.silent.is_empty() {
        let state = format!("shard {shard}: waiting for disks; `halo admin metadata check` names them");
        context.board.state(NAME, state);
        return Ok(false);
    }
    if page.next.is_none() {
        note.lost_bucket |= reconcile::has_nameless_objects(context, shard).await?;
    }
    note.checked += page.streams;
    match page.next {
        Some(next) => note.at = next,
        None => note.ended_ms = Some(context.clock.now_ms()),
    }
    context.board.done(NAME, page.streams);
    let state = format!("shard {shard}: checked {} streams", note.checked);
    context.board.state(NAME, state);
    Ok(true)
}

/// Tells the repair queue which chunks lie elsewhere and which are lost. Returns the disks without which some cannot be judged.
async fn judge(
    context: &WorkContext,
    shard: ShardId,
    mut chunks: Vec<Located>,
    again: bool,
) -> Result<BTreeSet<DeviceId>, String> {
    // A disk that has joined sends its copies to their places by itself, so lost chunks may be back already.
    let mut were_lost = BTreeSet::new();
    if again {
        let writes = chunks.iter().map(|chunk| chunk.key.id.write).collect();
        were_lost = lost_among(&context.client, shard, &writes, SHARD_DEADLINE).await?;
    }
    chunks.retain(|chunk| !chunk.is_readable() || were_lost.contains(&chunk.key.id.write));
    let in_place: Vec<bool> = chunks.iter().map(Located::is_readable).collect();
    context.search_everywhere(&mut chunks).await?;
    let judged = chunks.iter().filter(|chunk| chunk.verdict().is_some());
    let writes = judged.map(|chunk| chunk.key.id.write).collect();
    let queued = context.queued(shard, writes).await?;
    let (mut marks, mut silent) = (Vec::new(), BTreeSet::new());
    for (chunk, in_place) in chunks.into_iter().zip(in_place) {
        let known = queued_holders(queued.of(chunk.key), chunk.key.id.number());
        match chunk.verdict() {
            None => silent.extend(chunk.silent),
            Some(_) if in_place && !known.is_some_and(<[DeviceId]>::is_empty) => {}
            Some(holders) if known == Some(holders.as_slice()) => {}
            Some(holders) => marks.push((chunk.key, holders)),
        }
    }
    context.enqueue(shard, marks).await?;
    Ok(silent)
}
