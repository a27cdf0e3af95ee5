//! Removes the blobs of streams that are no longer referenced (DUR-3).
//!
//! An entry in the shard's `reclaim` queue authorizes the removal. It becomes due when the reclaim delay has passed in shard
//! time, so that slow readers can finish first. Its blobs are removed from all primaries and from the first handoffs, and the
//! entry is dropped when every primary has confirmed. The queue is scanned to its end, skipping entries that wait for a device.
//! Those are retried after a pause.
//!
//! A primary that is down keeps the entry in the queue until `reclaim_patience_ms`; then the entry is dropped anyway. That is
//! safe: dropping an entry condemns the stream permanently, so no commit can reference it again. What remains on the device is an
//! orphan, which its node looks up and removes. Only space is at risk, never a live blob.
//!
//! A guest can rewrite its volume many times within the reclaim delay. So a second scan runs ahead of the first, and removes only
//! the blobs of volume buckets, after a few seconds. A slower reader of a volume looks its blocks up again.
//!
//! Both scans skip the entries that a [backup](crate::backups) references, and return to them when its hold has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use blobs::BlobKey;
use client::erasure::Code;
use client::{DataPlane, MetadataPlane, chunk_key};
use ids::{BucketId, DeviceId, ShardId, WriteId};
use metadata::command::{Command, ReclaimKey};
use metadata::model::RefRow;
use metadata::query::{Found, Query};
use metadata::{PAGE_MAX, VOLUME_PROJECT};
use ring::Ring;
use tokio::time::Instant;

use super::reclaim_held::{Held, HeldBytes, hold_of};
use super::{BLOB_DEADLINE, WorkContext, handoffs};
use crate::backups::ShardHolds;

const NAME: &str = "reclaim";
/// Entries looked at in one turn.
const PAGE: usize = 256;
/// Entries whose drop travels in one command.
const DROPS_PER_COMMAND: usize = 256;
/// How long entries that wait for a device are left alone.
const WAITING_PAUSE: Duration = Duration::from_secs(30);
/// A walk that has left entries for backups starts over after this time, for entries that were added behind it.
const HELD_PAUSE: Duration = Duration::from_secs(600);
/// A device that has not confirmed is left alone so many times as long as that took: one that hangs would hold up all others.
const SILENT_FACTOR: u32 = 10;

/// Works on the queues of the shards this node leads.
pub(super) async fn run(context: WorkContext) {
    let mut reclaim = Reclaim {
        context,
        walks: BTreeMap::new(),
        volume_times: BTreeMap::new(),
        silent: BTreeMap::new(),
        held_bytes: BTreeMap::new(),
    };
    loop {
        if reclaim.context.awaits_accept() {
            let state = "paused: restored metadata is not accepted yet, or the system shard does not respond";
            reclaim.context.board.state(NAME, state);
            reclaim.context.holds.set_held_bytes(0);
            tokio::time::sleep(reclaim.context.options.idle_pause).await;
            continue;
        }
        let mut progress = false;
        let led = reclaim.context.led_key_shards();
        reclaim.walks.retain(|(shard, _), _| led.contains(shard));
        reclaim.volume_times.retain(|shard, _| led.contains(shard));
        reclaim.held_bytes.retain(|(shard, _), _| led.contains(shard));
        let volume_buckets = reclaim.volume_buckets();
        for shard in led.iter().copied() {
            match reclaim.turns(shard, &volume_buckets).await {
                Ok(more) => progress |= more,
                Err(why) => reclaim.context.board.failed(NAME, why),
            }
        }
        let held_bytes = led.iter().map(|shard| reclaim.held_bytes_in(*shard)).sum();
        reclaim.context.holds.set_held_bytes(held_bytes);
        if !progress {
            let waiting: usize = reclaim.walks.values().map(|walk| walk.waiting).sum();
            let state = format!("idle, {waiting} entries wait for a device");
            reclaim.context.board.state(NAME, state);
            tokio::time::sleep(reclaim.context.options.idle_pause).await;
        }
    }
}

struct Reclaim {
    context: WorkContext,
    walks: BTreeMap<(ShardId, Scope), Walk>,
    volume_times: BTreeMap<ShardId, PastTime>,
    /// Devices that have not confirmed a removal, and until when they are not asked.
    silent: BTreeMap<DeviceId, Instant>,
    /// What each walk had counted when it last reached its end.
    held_bytes: BTreeMap<(ShardId, Scope), HeldBytes>,
}

/// The entries that a walk removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    All,
    Volumes,
}

/// What a shard's time was a few seconds ago. Subtracting would not do: the time of an idle shard moves only once a minute.
#[derive(Default)]
struct PastTime {
    past_ms: u64,
    sample: Option<(Instant, u64)>,
}

impl PastTime {
    /// A time that the shard had at least `delay` ago; it has `time_ms` now.
    fn advance(&mut self, time_ms: u64, now: Instant, delay: Duration) -> u64 {
        if let Some((_, sampled_ms)) = self.sample.take_if(|(at, _)| now >= *at + delay) {
            self.past_ms = sampled_ms;
        }
        self.sample.get_or_insert((now, time_ms));
        self.past_ms
    }
}

/// How far the walk over a shard's queue has come.
#[derive(Debug, Default, PartialEq, Eq)]
struct Walk {
    /// The last entry that was looked at. What becomes due later stands behind it.
    after: Option<ReclaimKey>,
    /// Entries up to there whose blobs are gone from every device that answers.
    waiting: usize,
    /// When these are looked at again; unset until the walk has come to the end.
    again: Option<Instant>,
    /// The stream behind `after` whose removal takes more than one turn.
    begun: Option<Begun>,
    held: Held,
}

/// The entries of a shard that one turn looks at.
#[derive(Clone, Copy)]
struct Due<'a> {
    shard: ShardId,
    scope: Scope,
    until_ms: u64,
    /// The shard's time.
    time_ms: u64,
    volume_buckets: &'a BTreeSet<BucketId>,
}

/// How far the removal of a long stream has come. Nobody else knows: another leader begins anew, and what is gone already costs
/// a look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Begun {
    entry: ReclaimKey,
    /// The first chunk whose blobs were not asked for yet.
    next: u32,
    /// Some device has not confirmed.
    waits: bool,
}

impl Walk {
    /// Begins anew when what waits has rested.
    fn resume(&mut self, now: Instant) {
        if self.again.is_some_and(|again| again <= now) {
            *self = Self::default();
        }
    }

    /// Notes a look at the entries up to `last`, of which some wait; `end`: no other is due.
    fn looked(&mut self, last: Option<ReclaimKey>, waiting: usize, end: bool, now: Instant) {
        self.after = last.or(self.after);
        self.waiting += waiting;
        if end && self.waiting == 0 && self.held.is_empty() {
            *self = Self::default();
        } else if end {
            let again = now + if self.waiting > 0 { WAITING_PAUSE } else { HELD_PAUSE };
            self.again = Some(self.again.map_or(again, |earlier| earlier.min(again)));
        }
    }
}

/// What one turn removes.
#[derive(Default)]
struct Turn {
    /// Entries that were looked at.
    looked_at: usize,
    /// Those whose blobs are all asked for with this turn.
    taken: Vec<ReclaimKey>,
    /// The one that goes on with the next turn.
    begun: Option<Begun>,
    removal: Removal,
}

/// The keys to remove on each device, and which of the devices must confirm.
#[derive(Default)]
struct Removal {
    keys: BTreeMap<DeviceId, Vec<BlobKey>>,
    must_confirm: BTreeMap<WriteId, Vec<DeviceId>>,
}

impl Reclaim {
    /// The buckets whose entries are due early; none while the copy of the system shard is out of date.
    fn volume_buckets(&self) -> BTreeSet<BucketId> {
        let query = Query::ListBuckets {
            project: VOLUME_PROJECT.to_owned(),
            after: None,
            prefix: String::new(),
            limit: PAGE_MAX,
        };
        match self.context.client.query_system_copy(&query) {
            Some(Ok(Found::Buckets { buckets, .. })) => buckets.iter().map(|bucket| bucket.id).collect(),
            _ => BTreeSet::new(),
        }
    }

    /// Takes a turn of each walk over one shard; true when there are more entries, or some are gone.
    async fn turns(&mut self, shard: ShardId, volume_buckets: &BTreeSet<BucketId>) -> Result<bool, String> {
        let Found::Summary(summary) = self.context.ask(shard, Query::Summary).await? else {
            return Ok(false);
        };
        if summary.reclaim_streams == 0 {
            self.walks.retain(|(walked, _), _| *walked != shard);
            self.held_bytes.retain(|(walked, _), _| *walked != shard);
            return Ok(false);
        }
        let options = self.context.options;
        let delay_ms = options.settings.reclaim_delay_s.saturating_mul(1000);
        let backed_up = self.context.holds.continuous();
        let backed_up_ms = backed_up.and_then(|progress| progress.reclaim_until(summary.time_ms));
        let backed_up_ms = backed_up_ms.unwrap_or(u64::MAX);
        let until_ms = summary.time_ms.saturating_sub(delay_ms).min(backed_up_ms);
        let mut due = Due {
            shard,
            scope: Scope::All,
            until_ms,
            time_ms: summary.time_ms,
            volume_buckets,
        };
        let mut more = self.turn(due).await?;
        let past = self.volume_times.entry(shard).or_default();
        let past_ms = past.advance(summary.time_ms, Instant::now(), options.volume_reclaim_delay);
        let past_ms = past_ms.min(backed_up_ms);
        if past_ms > until_ms && !volume_buckets.is_empty() {
            (due.scope, due.until_ms) = (Scope::Volumes, past_ms);
            more |= self.turn(due).await?;
        }
        Ok(more)
    }

    /// Both walks count the older entries of volumes.
    fn held_bytes_in(&self, shard: ShardId) -> u64 {
        let of = |scope| self.held_bytes.get(&(shard, scope)).copied().unwrap_or_default();
        of(Scope::All).objects + of(Scope::All).volumes.max(of(Scope::Volumes).volumes)
    }

    /// DUR-3: to be called after a page of the queue was read, never before.
    async fn holds(&self, due: Due<'_>) -> Result<ShardHolds, String> {
        let delay_ms = self.context.options.settings.reclaim_delay_s.saturating_mul(1000);
        Ok(self
            .context
            .holds
            .read()
            .await?
            .in_shard(due.shard, due.time_ms, delay_ms))
    }

    /// The disk space of a stream, with all copies.
    fn space_of(&self, row: &RefRow, volume_buckets: &BTreeSet<BucketId>) -> HeldBytes {
        let bytes = self.context.rings_of(&row.stream).map_or(0, |live| match live.code {
            Some(code) => row.stream.size * code.fragments() as u64 / code.data() as u64,
            None => row.stream.size * live.current.ring.replicas() as u64,
        });
        match volume_buckets.contains(&row.bucket) {
            true => HeldBytes {
                volumes: bytes,
                objects: 0,
            },
            false => HeldBytes {
                volumes: 0,
                objects: bytes,
            },
        }
    }

    /// Looks at one page of entries.
    async fn turn(&mut self, which: Due<'_>) -> Result<bool, String> {
        let (shard, scope, until_ms) = (which.shard, which.scope, which.until_ms);
        let walk = self.walks.entry((shard, scope)).or_default();
        walk.resume(Instant::now());
        let (before, after, has_held) = (walk.begun, walk.after, !walk.held.is_empty());
        let query = Query::ReclaimPage {
            after,
            until_ms,
            limit: PAGE,
        };
        let Found::Reclaim(mut due) = self.context.ask_here(shard, query).await? else {
            return Ok(false);
        };
        let (is_last_page, page_end) = (due.len() < PAGE, due.last().map(|(key, _)| *key));
        due.retain(|(_, row)| scope == Scope::All || which.volume_buckets.contains(&row.bucket));
        let holds = match has_held || !due.is_empty() {
            true => self.holds(which).await?,
            false => ShardHolds::default(),
        };
        let walk = self.walks.entry((shard, scope)).or_default();
        if let Some(before_held) = walk.held.rewind(&holds) {
            (walk.after, walk.begun) = (Some(before_held), None);
            return Ok(true);
        }
        let (held, due): (Vec<_>, Vec<_>) = due.into_iter().partition(|(key, _)| hold_of(&holds, *key).is_some());
        let Turn {
            looked_at,
            taken,
            begun,
            removal,
        } = self.plan(&due, before);
        let streams = taken.len() + usize::from(begun.is_some());
        if streams > 0 {
            let state = format!("removing the blobs of {streams} streams");
            self.context.board.state(NAME, state);
        }
        let silent = self.remove(&removal).await;
        let patience = self.context.options.reclaim_patience_ms;
        let is_confirmed = |key: &ReclaimKey| {
            let must = removal.must_confirm.get(&key.write);
            let waits = before.is_some_and(|before| before.entry == *key && before.waits);
            !waits && must.is_some_and(|all| all.iter().all(|device| !silent.contains(device)))
        };
        let is_gone = |key: &ReclaimKey| is_confirmed(key) || until_ms.saturating_sub(key.since_ms) > patience;
        let begun = begun.map(|begun| Begun {
            waits: !is_confirmed(&begun.entry),
            ..begun
        });
        let gone: Vec<ReclaimKey> = taken.into_iter().filter(is_gone).collect();
        self.drop_entries(shard, &gone).await?;
        let end = looked_at == due.len() && is_last_page;
        let last = if looked_at == due.len() {
            page_end
        } else {
            looked_at.checked_sub(1).map(|at| due[at].0)
        };
        let passed = held
            .iter()
            .filter(|(key, _)| Some(*key) <= last)
            .filter_map(|(key, row)| {
                let (hold, is_scheduled) = hold_of(&holds, *key)?;
                let bytes = is_scheduled.then(|| self.space_of(row, which.volume_buckets));
                Some((*key, hold, bytes.unwrap_or_default()))
            });
        let passed: Vec<_> = passed.collect();
        let walk = self.walks.entry((shard, scope)).or_default();
        for (key, hold, bytes) in passed {
            walk.held.add(key, hold, bytes);
        }
        if end {
            self.held_bytes.insert((shard, scope), walk.held.bytes);
        }
        walk.begun = begun;
        walk.looked(last, looked_at - gone.len(), end, Instant::now());
        if scope == Scope::Volumes {
            // The entries of other buckets stay for long, and are not read again every second.
            walk.after = last.or(after);
            // More entries may get the same millisecond, and sort before the last one.
            if let Some(after) = &mut walk.after
                && gone.last() == Some(&*after)
                && walk.waiting == 0
            {
                after.write = WriteId(0);
            }
        }
        self.context.board.done(NAME, gone.len() as u64);
        Ok(!end || !gone.is_empty())
    }

    /// What has to be removed where for the first entries that fit into one turn, or for a part of the first.
    fn plan(&self, due: &[(ReclaimKey, RefRow)], before: Option<Begun>) -> Turn {
        let most = self.context.options.reclaim_blobs_at_once.max(1);
        let (mut turn, mut blobs) = (Turn::default(), 0);
        let Turn { taken, removal, .. } = &mut turn;
        for (at, (key, row)) in due.iter().enumerate() {
            // Without its ring nobody can say where the blobs are.
            let Some(live) = self.context.rings_of(&row.stream) else {
                continue;
            };
            let first = before
                .filter(|before| before.entry == *key)
                .map_or(0, |before| before.next);
            let (chunks, each) = (row.stream.chunks(), live.code.map_or(1, Code::fragments));
            let left = chunks.saturating_sub(first) as usize * each;
            if !taken.is_empty() && blobs + left > most {
                turn.looked_at = at;
                return turn;
            }
            blobs += left;
            let end = chunks.min(first.saturating_add(u32::try_from((most / each).max(1)).unwrap_or(u32::MAX)));
            let must = removal.must_confirm.entry(key.write).or_default();
            let pieces = (first..end).flat_map(|chunk| live.pieces(chunk_key(&row.stream, chunk)));
            for blob in pieces {
                // Those of the ring before as well: a change under way may have copies at both.
                let mut primaries = live.primaries(blob);
                primaries.extend(live.leaving(blob));
                // A surplus copy that nobody removes now would wait for the collector of orphans. A write may have failed
                // over to a device that has been drained since.
                let rings = [&live.current].into_iter().chain(&live.previous).chain(&live.retired);
                let of_ring =
                    |ring: &Ring| handoffs(ring, blob.placement, client::HANDOFFS_PER_REPLICA * ring.replicas());
                let mut extra: BTreeSet<DeviceId> = rings.flat_map(|live| of_ring(&live.ring)).collect();
                extra.extend(live.left(blob));
                extra.retain(|device| !primaries.contains(device));
                for device in primaries.iter().chain(&extra) {
                    removal.keys.entry(*device).or_default().push(blob);
                }
                for device in primaries {
                    if !must.contains(&device) {
                        must.push(device);
                    }
                }
            }
            if end < chunks {
                turn.begun = Some(Begun {
                    entry: *key,
                    next: end,
                    waits: false,
                });
                turn.looked_at = at;
                return turn;
            }
            taken.push(*key);
        }
        turn.looked_at = due.len();
        turn
    }

    /// Removes on all devices at once but those that were silent a moment ago; who did not confirm is returned.
    async fn remove(&mut self, removal: &Removal) -> BTreeSet<DeviceId> {
        let (context, begun) = (&self.context, Instant::now());
        self.silent.retain(|_, until| begun < *until);
        let mut silent: BTreeSet<DeviceId> = self.silent.keys().copied().collect();
        let asked = removal.keys.iter().filter(|(device, _)| !silent.contains(*device));
        let removes = asked.map(|(device, keys)| async move {
            let removed = context.client.remove_blobs(*device, keys.clone(), BLOB_DEADLINE);
            removed.await.err().map(|error| (*device, error, begun.elapsed()))
        });
        for (device, error, took) in futures::future::join_all(removes).await.into_iter().flatten() {
            context.board.failed(NAME, error);
            self.silent.insert(device, Instant::now() + took * SILENT_FACTOR);
            silent.insert(device);
        }
        silent
    }

    async fn drop_entries(&self, shard: ShardId, gone: &[ReclaimKey]) -> Result<(), String> {
        for entries in gone.chunks(DROPS_PER_COMMAND) {
            self.context
                .tell(
                    shard,
                    Command::Reclaimed {
                        entries: entries.to_vec(),
                    },
                )
                .await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_time_of_an_idle_shard_is_past_after_the_delay() {
        let (mut past, begun, delay) = (PastTime::default(), Instant::now(), Duration::from_secs(4));
        assert_eq!(past.advance(10, begun, delay), 0);
        assert_eq!(past.advance(20, begun + delay / 2, delay), 0);
        assert_eq!(past.advance(20, begun + delay, delay), 10);
        assert_eq!(past.advance(20, begun + delay * 2, delay), 20);
    }

    #[tokio::test(start_paused = true)]
    async fn a_walk_goes_on_behind_what_waits_and_begins_anew_when_that_has_rested() {
        let entry = |since_ms| ReclaimKey {
            since_ms,
            write: WriteId(1),
        };
        let (mut walk, begun) = (Walk::default(), Instant::now());
        walk.looked(Some(entry(5)), 0, true, begun);
        assert_eq!(walk, Walk::default(), "what comes next may stand anywhere");
        walk.looked(Some(entry(5)), 200, false, begun);
        walk.looked(Some(entry(9)), 50, true, begun);
        // What becomes due meanwhile does not put off the rest.
        let later = begun + WAITING_PAUSE / 2;
        walk.resume(later);
        walk.looked(Some(entry(12)), 1, true, later);
        assert_eq!((walk.after, walk.waiting), (Some(entry(12)), 251));
        walk.resume(begun + WAITING_PAUSE);
        assert_eq!(walk, Walk::default());
    }
}
