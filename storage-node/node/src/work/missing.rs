//! A slow scan for live chunks that are under-replicated without having been detected: after a replaced device, a lost write or
//! silent corruption. The scan adds them to the shard's `short` queue for repair.
//!
//! A device that does not respond proves nothing and is skipped. Chunks that are already in the queue are skipped too.
//!
//! ```text
//! table "missing_search":   a `bookmark` of SearchNote for each key shard
//! ```

use std::time::Duration;

use blobs::BlobKey;
use client::MetadataPlane;
use ids::{DeviceId, ShardId, WriteId};
use metadata::command::Command;
use metadata::query::{Found, Life, Query};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::bookmark::Bookmark;
use super::locate::Located;
use super::pass_pace::{Schedule, rest};
use super::walk::{Position, STREAMS_PER_PAGE};
use super::{Turns, WorkContext, beside, is_queued};

pub(super) const SEARCH_TABLE: &str = "missing_search";
const NAME: &str = "search for missing copies";
/// Streams looked at in one step, unless the pass is behind its schedule.
const STREAMS_PER_STEP: usize = 64;
/// How often the position is saved; what was checked since is checked again after a crash.
const SAVE_EVERY: Duration = Duration::from_secs(30);

/// The search in one shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SearchNote {
    /// Unset between two passes.
    pass: Option<Pass>,
    /// When the last whole pass ended, in milliseconds since the Unix epoch.
    pub(super) ended_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Pass {
    at: Position,
    /// Streams checked so far.
    checked: u64,
    /// The shard's time at the start. Younger streams are left to the next pass, or clients could write faster than it walks.
    until_ms: u64,
}

/// Searches the shards that this node leads, side by side. They take turns at pausing, so the node's rate does not depend
/// on their number.
pub(super) async fn run(context: WorkContext) {
    let pauses = Turns::new(1, Duration::MAX);
    let search = |context, shard| search(context, shard, pauses.clone());
    let name = |shard| format!("search for missing copies in shard {shard}");
    beside(&context, name, || context.led_key_shards(), search).await;
}

/// Makes pass after pass over a shard, for as long as this node leads it.
async fn search(context: WorkContext, shard: ShardId, pauses: Turns) {
    let mut bookmark = match Bookmark::<SearchNote>::load(&context, SEARCH_TABLE, shard).await {
        Ok(bookmark) => bookmark,
        Err(why) => return context.board.failed(NAME, why),
    };
    let options = context.options;
    let pass_s = options.settings.check_pass_s;
    let interval = rest(pass_s, options.missing_interval);
    let mut begins = Instant::now() + rest_left(&bookmark.note, interval, context.clock.now_ms());
    let (mut schedule, mut limit) = (Schedule::new(pass_s), STREAMS_PER_STEP);
    while context.leads(shard) {
        if Instant::now() < begins {
            tokio::time::sleep_until(begins.min(Instant::now() + options.idle_pause)).await;
            save(&context, &mut bookmark, SAVE_EVERY).await;
            continue;
        }
        match step(&context, shard, &mut bookmark.note, limit).await {
            Ok(_) if bookmark.note.pass.is_none() => {
                save(&context, &mut bookmark, Duration::ZERO).await;
                (begins, schedule) = (Instant::now() + interval, Schedule::new(pass_s));
            }
            Ok((checked, total)) => {
                save(&context, &mut bookmark, SAVE_EVERY).await;
                let longest = schedule.pause_max(checked, total, begins.elapsed());
                limit = if longest.is_zero() {
                    STREAMS_PER_PAGE
                } else {
                    STREAMS_PER_STEP
                };
                let pause = pauses.take(async { tokio::time::sleep(options.missing_pause).await });
                // The schedule may cut the pause short.
                let _ = tokio::time::timeout(longest, pause).await;
            }
            Err(why) => {
                context.board.failed(NAME, why);
                tokio::time::sleep(options.idle_pause).await;
            }
        }
    }
    save(&context, &mut bookmark, Duration::ZERO).await;
}

async fn save(context: &WorkContext, bookmark: &mut Bookmark<SearchNote>, interval: Duration) {
    if let Err(why) = bookmark.save(context, interval).await {
        context.board.failed(NAME, why);
    }
}

/// How long a node that takes over a shard waits before it searches. Plain function.
fn rest_left(note: &SearchNote, interval: Duration, now_ms: u64) -> Duration {
    match (note.pass, note.ended_ms) {
        (None, Some(ended_ms)) => interval.saturating_sub(Duration::from_millis(now_ms.saturating_sub(ended_ms))),
        _ => Duration::ZERO,
    }
}

/// Checks the next page. Returns how many streams that were, and how many the shard has.
async fn step(
    context: &WorkContext,
    shard: ShardId,
    note: &mut SearchNote,
    limit: usize,
) -> Result<(u64, u64), String> {
    let summary = context.summary_unless_busy(shard).await?;
    let pass = note.pass.unwrap_or(Pass {
        at: Position::default(),
        checked: 0,
        until_ms: summary.time_ms,
    });
    let page = context.page(shard, pass.at, limit).await?;
    let marked = mark_lacking(context, shard, context.locate(&page.chunks).await?).await?;
    let checked = pass.checked + page.streams;
    let next = page.next.filter(|next| WriteId(next.write).made_ms() <= pass.until_ms);
    note.pass = next.map(|at| Pass { at, checked, ..pass });
    if note.pass.is_none() {
        note.ended_ms = Some(context.clock.now_ms());
    }
    context.board.done(NAME, marked);
    let state = format!("shard {shard}: checked {checked} of {} streams", summary.streams);
    context.board.state(NAME, state);
    Ok((page.streams, summary.streams))
}

/// Queues the chunks that a primary lacks, and returns their number.
async fn mark_lacking(context: &WorkContext, shard: ShardId, mut chunks: Vec<Located>) -> Result<u64, String> {
    // Otherwise a pass would race through while the disks are still being opened.
    let is_unchecked =
        |chunk: &Located| chunk.holders.is_empty() && chunk.lacking.is_empty() && !chunk.silent.is_empty();
    if !chunks.is_empty() && chunks.iter().all(is_unchecked) {
        return Err(format!("no disk responds for the next chunks of shard {shard}"));
    }
    chunks.retain(|chunk| !chunk.lacking.is_empty());
    let writes = chunks.iter().map(|chunk| chunk.key.id.write).collect();
    let queued = context.queued(shard, writes).await?;
    chunks.retain(|chunk| !is_queued(queued.of(chunk.key), chunk.key.id.number(), &chunk.lacking));
    context.search_everywhere(&mut chunks).await?;
    let marks = chunks.iter().filter_map(|chunk| Some((chunk.key, chunk.verdict()?)));
    let marks: Vec<_> = marks.collect();
    let marked = marks.len() as u64;
    context.enqueue(shard, marks).await?;
    Ok(marked)
}

/// Tells their shards of blobs that recovery of a device could not vouch for, whenever one has opened.
pub(super) async fn run_suspects(context: WorkContext) {
    let mut suspects: Vec<(DeviceId, BlobKey)> = Vec::new();
    loop {
        if suspects.is_empty() {
            for (device, keys) in context.devices.take_suspects() {
                tracing::warn!(%device, count = keys.len(), "recovery voided records; their blobs are marked for repair");
                suspects.extend(keys.into_iter().map(|key| (device, key)));
            }
        }
        while let Some((device, key)) = suspects.last().copied() {
            if let Err(why) = mark_damaged(&context, &[device], key, None).await {
                context.board.failed(NAME, why);
                break;
            }
            suspects.pop();
        }
        tokio::time::sleep(context.options.idle_pause).await;
    }
}

/// Notes in its shard that the copies of a blob on the `bad` devices are no good. `hint` is the shard its header names.
///
/// # Errors
/// When the shard was not told: whoever forgets the blob now may find it again only after weeks.
pub(super) async fn mark_damaged(
    context: &WorkContext,
    bad: &[DeviceId],
    key: BlobKey,
    hint: Option<ShardId>,
) -> Result<(), String> {
    let all = (1..=context.client.key_shards()).map(ShardId);
    let candidates = hint.into_iter().chain(all.filter(|shard| hint != Some(*shard)));
    let mut silent = None;
    for shard in candidates {
        let writes = vec![key.id.write];
        match context.ask(shard, Query::Lives { writes }).await {
            Ok(Found::Lives(lives)) if lives == [Life::Referenced] => {}
            Ok(_) => continue,
            Err(why) => {
                // Where another shard is named, this one has hardly anything to say.
                silent = silent.or(hint.is_none_or(|hint| hint == shard).then_some(why));
                continue;
            }
        }
        let live = context.rings_for(key);
        let live = live.ok_or_else(|| format!("the ring of policy {} is not known yet", key.id.policy().0))?;
        let holders = context.holders(&live, key, &[]).await;
        let command = Command::MarkShort {
            write: key.id.write,
            first: key.id.number(),
            count: 1,
            devices: without(holders, bad),
        };
        return context.tell(shard, command).await.map(drop);
    }
    silent.map_or(Ok(()), Err)
}

/// The holders that a chunk is noted with when the copies on `bad` devices are no good. Plain function.
///
/// Never none: that would say "lost", which repair alone says, after it has asked everybody and read what they have. A
/// disk that does not read may do so again, and a device that does not answer now may have a good copy.
fn without(mut holders: Vec<DeviceId>, bad: &[DeviceId]) -> Vec<DeviceId> {
    holders.retain(|holder| !bad.contains(holder));
    if holders.is_empty() { bad.to_vec() } else { holders }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_leader_waits_only_for_what_is_left_of_the_rest_between_two_passes() {
        let pass = Pass {
            at: Position::default(),
            checked: 0,
            until_ms: 0,
        };
        let left =
            |pass, ended_ms| rest_left(&SearchNote { pass, ended_ms }, Duration::from_secs(600), 700_000).as_secs();
        assert_eq!(left(None, None), 0);
        assert_eq!(left(Some(pass), Some(699_000)), 0);
        assert_eq!(left(None, Some(0)), 0);
        assert_eq!(left(None, Some(500_000)), 400);
        assert_eq!(left(None, Some(u64::MAX)), 600, "another node's clock was wrong");
    }

    #[test]
    fn heal_1_what_one_device_cannot_read_is_short_and_not_lost() {
        let ids = |devices: &[u32]| devices.iter().copied().map(DeviceId).collect::<Vec<_>>();
        assert_eq!(without(ids(&[1, 2, 3]), &ids(&[2])), ids(&[1, 3]));
        assert_eq!(without(ids(&[2]), &ids(&[2])), ids(&[2]));
        assert_eq!(without(Vec::new(), &ids(&[2])), ids(&[2]));
    }
}
