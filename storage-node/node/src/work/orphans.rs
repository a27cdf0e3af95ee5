//! Collects orphans: blobs that nothing references (DUR-3).
//!
//! Each node slowly scans its own devices, and looks up each blob, in batches, in the shard that the blob's header names:
//! - referenced: kept. If the device is not a primary, `compare_partitions` drops it once all primaries have good copies.
//! - ending: kept. The reclaim queue removes it after the delay.
//! - condemned or unknown: collected. At the end of the scan, the node requests that the shard condemn the collected streams, and
//!   removes only those that the shard confirms. The shard rejects any later commit of them, so the age limit affects only cost.
//!
//! If more than 1 % of a device looks unreferenced, the scan removes nothing and requests an operator's approval: a wrong or
//! restored metadata store must not empty the devices. Streams that the log recorded as begun ([`metadata::begun`]) do not count
//! towards that share, because the log saw them start and never saw a commit. Being condemned is no such evidence: a stream can
//! be condemned by age alone, or by the scan of another device.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use blobs::{BlobHeader, BlobKey};
use client::{DataPlane, LEVEL_OF_RECORDS, MetadataPlane};
use ids::{BucketId, DeviceId, ShardId, WriteId};
use metadata::command::Command;
use metadata::query::{Found, Life, Query};
use wire::blob_http::ListCall;

use super::unaccepted::Unaccepted;
use super::{BLOB_DEADLINE, SHARD_DEADLINE, WorkContext};
use crate::shard::{RESTORED_KEY, RESTORED_TABLE};

/// Blobs looked at in one step.
const PAGE: u32 = 500;
/// Streams asked about or condemned in one call.
const STREAMS_PER_CALL: usize = 256;
/// This many unreferenced blobs never stop a walk: 1 % of a small device is nothing.
const UNREFERENCED_MIN: u64 = 200;
/// Collected blobs of one walk; the rest is found by the next one.
const COLLECTED_MAX: usize = 200_000;
/// How long the first walk waits to hear what time it is in the shards. It passes over blobs of those that say nothing.
const TIMES_MAX: Duration = Duration::from_secs(60);
/// The pause between two looks at what was heard.
const LOOK: Duration = Duration::from_millis(500);

/// Walks over this node's devices, again and again.
pub(super) async fn run(context: WorkContext) {
    let _ = tokio::time::timeout(TIMES_MAX, times_heard(&context)).await;
    loop {
        // A device that is closed meanwhile must not be held open by the walk.
        let devices = context.devices.set().all().into_iter();
        let devices: Vec<_> = devices.map(|(device, store)| (device, store.usage().blobs)).collect();
        for (device, blobs) in devices {
            let name = format!("orphans of device {device}");
            match walk(&context, device, blobs, &name).await {
                Ok(removed) => context.board.done(&name, removed),
                Err(why) => context.board.failed(&name, why),
            }
        }
        tokio::time::sleep(context.options.orphan_interval).await;
    }
}

async fn times_heard(context: &WorkContext) {
    let is_silent = |shard| context.client.shard_time_ms(ShardId(shard)).is_none();
    while (1..=context.client.key_shards()).any(is_silent) {
        tokio::time::sleep(LOOK).await;
    }
}

/// Whether nothing refers to a blob, by what the log says. Plain function.
fn is_unreferenced(life: Life) -> bool {
    match life {
        Life::Unknown | Life::Condemned => true,
        Life::Referenced | Life::Ending => false,
    }
}

/// Whether a walk that found so many unreferenced blobs must stop and ask. Plain function.
fn must_ask(unreferenced: u64, blobs: u64) -> bool {
    unreferenced > (blobs / 100).max(UNREFERENCED_MIN)
}

/// The unreferenced blobs of one walk that may be a sign of lost metadata.
#[derive(Default)]
struct Doubts {
    /// How many they are.
    blobs: u64,
    /// Those whose stream's note was not asked for yet.
    unasked: BTreeMap<(ShardId, BucketId, WriteId), u64>,
    /// Whether a stream has a note.
    noted: HashMap<WriteId, bool>,
}

impl Doubts {
    fn add(&mut self, header: &BlobHeader, write: WriteId) {
        match self.noted.get(&write).copied() {
            Some(true) => return,
            Some(false) => {}
            None => *self.unasked.entry((header.shard, header.bucket, write)).or_default() += 1,
        }
        self.blobs += 1;
    }

    /// Whether they are too many for a device that has `blobs`. Notes are asked for only when that depends on them.
    async fn are_too_many(&mut self, context: &WorkContext, blobs: u64) -> Result<bool, String> {
        if !must_ask(self.blobs, blobs) {
            return Ok(false);
        }
        // A release without records of buckets would call the question malformed, and beside it no note is written.
        let older = context.client.nodes_below(LEVEL_OF_RECORDS, SHARD_DEADLINE).await;
        if !older.map_err(|e| e.to_string())?.is_empty() {
            return Ok(true);
        }
        for ((shard, bucket, write), of_stream) in std::mem::take(&mut self.unasked) {
            let name = metadata::begun::note(write);
            let query = Query::BucketRecord { bucket, name };
            let answer = context.client.query(shard, query, SHARD_DEADLINE).await;
            let noted = matches!(answer.map_err(|e| e.to_string())?, Ok(Found::Record(Some(_))));
            self.noted.insert(write, noted);
            if noted {
                self.blobs -= of_stream;
            }
        }
        Ok(must_ask(self.blobs, blobs))
    }
}

/// Walks over a device that has about `blobs`. One that hangs ends its own walk, and the next has its turn.
async fn walk(context: &WorkContext, device: DeviceId, blobs: u64, name: &str) -> Result<u64, String> {
    let approved = context.approvals.take(device);
    if !approved && metadata_was_restored(context).await? {
        return Ok(ask_after_restore(context, device, name));
    }
    let mut after = None;
    let mut looked = 0_u64;
    let mut collected: Vec<(ShardId, BlobKey)> = Vec::new();
    let mut doubts = Doubts::default();
    loop {
        let call = ListCall {
            after,
            until_placement: u64::MAX,
            limit: PAGE,
        };
        let page = context.client.list_blobs(device, call, BLOB_DEADLINE).await;
        let page = page.map_err(|e| e.to_string())?;
        let Some((last, _)) = page.last() else { break };
        after = Some(*last);
        looked += page.len() as u64;
        let old = page.into_iter().filter(|(_, header)| {
            // By the clock that dated them: one that is wrong here would have writes condemned that go on.
            let now_ms = context.client.shard_time_ms(header.shard);
            now_ms.is_some_and(|now_ms| header.written_ms.saturating_add(context.options.orphan_grace_ms) <= now_ms)
        });
        let lives = ask_lives(context, old.collect()).await;
        for (key, header, _) in lives.into_iter().filter(|(_, _, life)| is_unreferenced(*life)) {
            if !approved {
                doubts.add(&header, key.id.write);
            }
            if collected.len() < COLLECTED_MAX {
                collected.push((header.shard, key));
            }
        }
        if doubts.are_too_many(context, blobs).await? {
            return Ok(stop_and_ask(context, device, name, doubts.blobs, blobs));
        }
        context.board.state(
            name,
            format!("scanned {looked} of {blobs}, {} unreferenced", collected.len()),
        );
        tokio::time::sleep(context.options.orphan_pause).await;
    }
    if !approved {
        context.spare_orphans(&mut collected).await?;
    }
    let removed = condemn_and_remove(context, device, collected).await?;
    context.board.change(name, |line| line.asks = None);
    context
        .board
        .state(name, format!("scanned {looked} blobs, removed {removed}"));
    Ok(removed)
}

fn stop_and_ask(context: &WorkContext, device: DeviceId, name: &str, found: u64, blobs: u64) -> u64 {
    let asks = format!(
        "at least {found} of {blobs} blobs look unreferenced and nothing was removed: check that the metadata is \
         complete and current, then approve with `halo admin device approve-orphans {device}`"
    );
    tracing::error!(%device, found, blobs, "too many blobs look unreferenced; orphan collection is waiting for approval");
    context.board.change(name, |line| line.asks = Some(asks));
    context.board.state(name, "stopped");
    0
}

/// Restored metadata does not know what was written after its backup; nothing of that is an orphan until an operator has
/// looked.
async fn metadata_was_restored(context: &WorkContext) -> Result<bool, String> {
    let query = Query::GetRecord {
        table: RESTORED_TABLE.to_owned(),
        key: RESTORED_KEY.to_owned(),
    };
    match context.ask(ShardId::SYSTEM, query).await? {
        Found::Record(record) => Ok(record.is_some_and(|record| Unaccepted::decode(&record.value).from_backup)),
        _ => Err("unexpected response type from the system shard".to_owned()),
    }
}

fn ask_after_restore(context: &WorkContext, device: DeviceId, name: &str) -> u64 {
    let asks = format!(
        "the metadata was restored from a backup, so orphan collection is paused: check that no objects are missing, \
         then run `halo admin metadata accept`, or `halo admin device approve-orphans {device}` for one scan of this \
         device"
    );
    context.board.change(name, |line| line.asks = Some(asks));
    context.board.state(name, "stopped");
    0
}

/// What the shards say of the blobs' streams; blobs of shards that do not answer, or do not exist, are left out.
async fn ask_lives(context: &WorkContext, page: Vec<(BlobKey, BlobHeader)>) -> Vec<(BlobKey, BlobHeader, Life)> {
    let mut by_shard: BTreeMap<ShardId, Vec<(BlobKey, BlobHeader)>> = BTreeMap::new();
    for (key, header) in page {
        if (1..=context.client.key_shards()).contains(&header.shard.0) {
            by_shard.entry(header.shard).or_default().push((key, header));
        }
    }
    let mut known = Vec::new();
    for (shard, blobs) in by_shard {
        let writes: HashSet<WriteId> = blobs.iter().map(|(key, _)| key.id.write).collect();
        let writes: Vec<WriteId> = writes.into_iter().collect();
        let mut lives: HashMap<WriteId, Life> = HashMap::new();
        for writes in writes.chunks(STREAMS_PER_CALL) {
            if let Ok(Found::Lives(found)) = context
                .ask(
                    shard,
                    Query::Lives {
                        writes: writes.to_vec(),
                    },
                )
                .await
            {
                lives.extend(writes.iter().copied().zip(found));
            }
        }
        let say = |(key, header): (BlobKey, BlobHeader)| Some((key, header, *lives.get(&key.id.write)?));
        known.extend(blobs.into_iter().filter_map(say));
    }
    known
}

async fn condemn_and_remove(
    context: &WorkContext,
    device: DeviceId,
    collected: Vec<(ShardId, BlobKey)>,
) -> Result<u64, String> {
    let mut by_shard: BTreeMap<ShardId, BTreeMap<WriteId, Vec<BlobKey>>> = BTreeMap::new();
    for (shard, key) in collected {
        by_shard
            .entry(shard)
            .or_default()
            .entry(key.id.write)
            .or_default()
            .push(key);
    }
    let mut removed = 0;
    for (shard, streams) in by_shard {
        let writes: Vec<WriteId> = streams.keys().copied().collect();
        for writes in writes.chunks(STREAMS_PER_CALL) {
            let condemn = Command::Condemn {
                writes: writes.to_vec(),
            };
            context.tell(shard, condemn).await?;
            // Its reply also lists the streams that were committed and have ended since the walk saw them.
            let lives = Query::Lives {
                writes: writes.to_vec(),
            };
            let Found::Lives(lives) = context.ask(shard, lives).await? else {
                continue;
            };
            let condemned = writes.iter().zip(lives).filter(|(_, life)| *life == Life::Condemned);
            let keys: Vec<BlobKey> = condemned
                .filter_map(|(write, _)| streams.get(write))
                .flatten()
                .copied()
                .collect();
            removed += keys.len() as u64;
            let removing = context.client.remove_blobs(device, keys, BLOB_DEADLINE);
            removing.await.map_err(|e| e.to_string())?;
        }
    }
    Ok(removed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dur_3_only_what_the_log_does_not_refer_to_is_collected() {
        let collected = [Life::Unknown, Life::Condemned].map(is_unreferenced);
        assert_eq!(collected, [true, true]);
        assert_eq!([Life::Referenced, Life::Ending].map(is_unreferenced), [false, false]);
    }

    #[test]
    fn dur_3_more_than_one_percent_stops_and_asks() {
        assert!(!must_ask(200, 10));
        assert!(must_ask(201, 10));
        assert!(!must_ask(10_000, 1_000_000));
        assert!(must_ask(10_001, 1_000_000));
    }
}
