//! Processes the queues of under-replicated chunks until they are empty (HEAL-1): fewest copies first, several in parallel.
//! `copies` or `fragments` decides how to repair a chunk, and `repair_chunk` carries that out.
//!
//! A chunk whose missing copy belongs on a device that is down is skipped without any request. When the node responds again, the
//! next check repairs the chunk, at the latest after [`WorkOptions::idle_pause`](crate::WorkOptions) plus the time for which the
//! failure is remembered. If all entries at the head of the queue are waiting, each turn examines some of the entries behind
//! them.
//!
//! A handoff's copy is removed only after every primary has verified its own and the shard has recorded that.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use blobs::BlobKey;
use client::{DataPlane, PartitionRole, chunk_key};
use futures::StreamExt;
use ids::{DeviceId, ShardId, WriteId};
use metadata::command::Command;
use metadata::query::{Found, Query, ShortFound, ShortPlace};
use tokio::time::Instant;

use super::repair_chunk::{Repaired, retry_pause};
use super::{BLOB_DEADLINE, WorkContext};

/// Ranges looked at first: the most urgent ones.
const HEAD: usize = 128;
/// Ranges looked at behind those in one turn, when all of them wait.
const PAGE: usize = 4096;
/// Chunks repaired in one turn, so that more urgent ones that come in are seen soon.
const CHUNKS_PER_TURN: usize = 512;
/// Commands on their way to a shard at once.
const TOLD_AT_ONCE: usize = 64;
/// Ranges remembered as not repairable just now.
const STUCK_MAX: usize = 65_536;

/// One half of each queue. They are worked on beside each other: lost chunks stand first and stay, and must not hold up what
/// can be repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// The ranges that some device is known to hold.
    Held,
    /// Those of which no copy is known. One may turn up with a device that comes back.
    Lost,
}

impl Part {
    /// The name of its status line.
    fn name(self) -> &'static str {
        match self {
            Self::Held => "short queue",
            Self::Lost => "short queue, no known copy",
        }
    }

    /// Behind which place it begins.
    fn start(self) -> Option<ShortPlace> {
        match self {
            Self::Held => Some(ShortPlace::BEHIND_LOST),
            Self::Lost => None,
        }
    }

    /// The longest pause before a range that could not be repaired is tried again.
    fn pause_max(self) -> Duration {
        match self {
            Self::Held => Duration::from_secs(10),
            // Every device is asked for each chunk.
            Self::Lost => Duration::from_secs(60),
        }
    }
}

/// Works on one part of the queues of the shards this node leads.
pub(super) async fn run(context: WorkContext, part: Part) {
    let mut queue = ShortQueue {
        context,
        part,
        stuck: HashMap::new(),
        places: HashMap::new(),
    };
    loop {
        let mut progress = false;
        for shard in queue.context.led_key_shards() {
            match queue.turn(shard).await {
                Ok(repaired) => progress |= repaired > 0,
                Err(why) => queue.context.board.failed(part.name(), why),
            }
        }
        if !progress {
            tokio::time::sleep(queue.context.options.idle_pause).await;
        }
    }
}

struct ShortQueue {
    context: WorkContext,
    part: Part,
    stuck: HashMap<(WriteId, u32), Stuck>,
    /// Where the search behind a head that waits goes on.
    places: HashMap<ShardId, ShortPlace>,
}

#[derive(Clone, Copy)]
struct Stuck {
    failures: u32,
    until: Instant,
}

impl ShortQueue {
    /// Repairs some chunks of one shard; answers how many.
    async fn turn(&mut self, shard: ShardId) -> Result<u64, String> {
        let (work, waiting) = self.find_work(shard).await?;
        let state = match (work.len(), waiting) {
            (0, 0) => "empty".to_owned(),
            (0, waiting) => format!("{waiting} ranges wait for devices"),
            (ready, waiting) => format!("repairing {ready} ranges, {waiting} wait"),
        };
        self.context.board.state(self.part.name(), state);
        let repaired = self.repair_all(shard, work).await;
        self.context.board.done(self.part.name(), repaired);
        Ok(repaired)
    }

    /// The ranges of one turn, the most urgent first, and how many wait of those that were looked at.
    async fn find_work(&mut self, shard: ShardId) -> Result<(Vec<ShortFound>, usize), String> {
        let head = self.page(shard, self.part.start(), HEAD).await?;
        let (seen, last) = (head.len(), head.last().map(ShortFound::place));
        let mut ready = self.ready(head);
        if !ready.is_empty() || seen < HEAD {
            // The shard counts holders; of fragments it takes some to have anything.
            ready.sort_by_key(|range| {
                let needed = self
                    .context
                    .rings_of(&range.stream)
                    .map_or(1, |live| live.pieces_needed());
                range.devices.len().saturating_sub(needed)
            });
            let waiting = seen - ready.len();
            return Ok((cut(ready, CHUNKS_PER_TURN), waiting));
        }
        let after = self.places.remove(&shard).or(last);
        let found = self.page(shard, after, PAGE).await?;
        let (seen, last) = (found.len(), found.last().map(ShortFound::place));
        let ready = self.ready(found);
        let (count, waiting) = (ready.len(), HEAD + seen - ready.len());
        let work = cut(ready, CHUNKS_PER_TURN);
        let next = match work.last() {
            Some(taken) if work.len() < count => Some(taken.place()),
            _ => last.filter(|_| seen == PAGE),
        };
        self.places.extend(next.map(|next| (shard, next)));
        Ok((work, waiting))
    }

    /// The ranges of this part behind a place.
    async fn page(&self, shard: ShardId, after: Option<ShortPlace>, limit: usize) -> Result<Vec<ShortFound>, String> {
        let Found::Short(mut found) = self.context.ask_here(shard, Query::ShortPage { after, limit }).await? else {
            return Err(format!("shard {shard} gave an answer of another kind"));
        };
        if self.part == Part::Lost {
            found.retain(|range| range.devices.is_empty());
        }
        Ok(found)
    }

    /// Leaves out what cannot be repaired just now, without asking anybody.
    fn ready(&mut self, mut found: Vec<ShortFound>) -> Vec<ShortFound> {
        let (now, longest) = (Instant::now(), self.part.pause_max());
        self.stuck.retain(|_, stuck| stuck.until + longest > now);
        let waits = |range: &ShortFound| {
            let stuck = self.stuck.get(&(range.stream.write, range.first));
            stuck.is_some_and(|stuck| now < stuck.until)
        };
        found.retain(|range| !waits(range) && self.has_a_target(range));
        found
    }

    /// False when every primary that is not named as a holder is thought to be down.
    fn has_a_target(&self, range: &ShortFound) -> bool {
        let Some(live) = self.context.rings_of(&range.stream) else {
            return false;
        };
        let key = chunk_key(&range.stream, range.first);
        let lacking: Vec<DeviceId> = live
            .primaries(key)
            .into_iter()
            .filter(|device| !range.devices.contains(device))
            .collect();
        lacking.is_empty() || lacking.iter().any(|device| self.context.client.writable(*device))
    }

    async fn repair_all(&mut self, shard: ShardId, ranges: Vec<ShortFound>) -> u64 {
        let context = &self.context;
        let mut chunks = Vec::new();
        for (at, range) in ranges.iter().enumerate() {
            chunks.extend((range.first..range.first + range.count).map(|chunk| (at, chunk)));
        }
        let repairing = futures::stream::iter(chunks).map(|(at, chunk)| {
            let range: &ShortFound = &ranges[at];
            async move { (at, chunk, context.repair(&range.stream, chunk, &range.devices).await) }
        });
        let outcomes: Vec<(usize, u32, Repaired)> = repairing
            .buffer_unordered(context.options.repairs_at_once.max(1))
            .collect()
            .await;

        let mut done: BTreeMap<usize, Vec<u32>> = BTreeMap::new();
        let mut surplus: BTreeMap<usize, Vec<(DeviceId, BlobKey)>> = BTreeMap::new();
        let mut changed: BTreeMap<(usize, Vec<DeviceId>), Vec<u32>> = BTreeMap::new();
        for (at, chunk, outcome) in outcomes {
            let range = &ranges[at];
            match outcome {
                Repaired::Whole { surplus: extra } => {
                    done.entry(at).or_default().push(chunk);
                    surplus.entry(at).or_default().extend(extra);
                }
                Repaired::Short { why, holders } => {
                    self.put_off(range, &why);
                    if says_more(&holders, &range.devices) {
                        changed.entry((at, holders)).or_default().push(chunk);
                    }
                }
                Repaired::Lost => {
                    self.put_off(range, "no device has a good copy");
                    tracing::error!(write = %range.stream.write, chunk, "no device has a good copy of this chunk");
                    // So that the shard counts it as lost until one turns up.
                    if !range.devices.is_empty() {
                        changed.entry((at, Vec::new())).or_default().push(chunk);
                    }
                }
            }
        }
        self.mark(shard, &ranges, changed).await;
        let (repaired, unnoted) = self.clear_all(shard, &ranges, done).await;
        surplus.retain(|at, _| !unnoted.contains(at));
        self.drop_surplus(&ranges, surplus).await;
        repaired
    }

    /// Clears what was repaired, all at once, so that one entry of the log takes many; answers how many chunks, and the
    /// ranges of which the shard did not take note.
    async fn clear_all(
        &self,
        shard: ShardId,
        ranges: &[ShortFound],
        done: BTreeMap<usize, Vec<u32>>,
    ) -> (u64, BTreeSet<usize>) {
        let cleared = done.into_iter().flat_map(|(at, chunks)| {
            let runs = runs(chunks).into_iter();
            runs.map(move |(first, count)| (at, first, count))
        });
        let clears = futures::stream::iter(cleared).map(|(at, first, count)| async move {
            let told = self.context.clear_repaired(shard, &ranges[at], first, count).await;
            (at, told.map(|()| u64::from(count)))
        });
        let mut clears = std::pin::pin!(clears.buffer_unordered(TOLD_AT_ONCE));
        let (mut repaired, mut unnoted) = (0, BTreeSet::new());
        while let Some((at, cleared)) = clears.next().await {
            match cleared {
                Ok(count) => repaired += count,
                Err(why) => {
                    unnoted.insert(at);
                    self.context.board.failed(self.part.name(), why);
                }
            }
        }
        (repaired, unnoted)
    }

    /// Notes who has good copies of chunks by now: what waits for a device that is away is then not read again and again.
    async fn mark(&self, shard: ShardId, ranges: &[ShortFound], changed: BTreeMap<(usize, Vec<DeviceId>), Vec<u32>>) {
        let marks = changed.into_iter().flat_map(|((at, devices), chunks)| {
            let write = ranges[at].stream.write;
            let runs = runs(chunks).into_iter();
            runs.map(move |(first, count)| Command::MarkShort {
                write,
                first,
                count,
                devices: devices.clone(),
            })
        });
        let marks = futures::stream::iter(marks).map(|mark| self.context.tell(shard, mark));
        let mut marks = std::pin::pin!(marks.buffer_unordered(TOLD_AT_ONCE));
        while let Some(marked) = marks.next().await {
            if let Err(why) = marked {
                self.context.board.failed(self.part.name(), why);
            }
        }
    }

    fn put_off(&mut self, range: &ShortFound, why: &str) {
        self.context.board.failed(self.part.name(), why);
        if self.stuck.len() >= STUCK_MAX {
            return;
        }
        let stuck = self.stuck.entry((range.stream.write, range.first)).or_insert(Stuck {
            failures: 0,
            until: Instant::now(),
        });
        stuck.until = Instant::now() + retry_pause(stuck.failures, self.part.pause_max());
        stuck.failures += 1;
    }

    /// Removes copies on devices that are no primaries, one call for each device. All primaries have proven theirs and the
    /// log knows it (DUR-3).
    async fn drop_surplus(&self, ranges: &[ShortFound], surplus: BTreeMap<usize, Vec<(DeviceId, BlobKey)>>) {
        let mut keys: BTreeMap<DeviceId, Vec<BlobKey>> = BTreeMap::new();
        for (at, extra) in surplus {
            let Some(live) = self.context.rings_of(&ranges[at].stream) else {
                continue;
            };
            for (device, key) in extra {
                // A ring that came meanwhile may have made a primary of it, and one that is leaving keeps its copies (REB-1).
                if live.role(device, key) == PartitionRole::Stranger && !self.context.keeps_surplus(&live, device) {
                    keys.entry(device).or_default().push(key);
                }
            }
        }
        let removes = keys
            .into_iter()
            .map(|(device, keys)| self.context.client.remove_blobs(device, keys, BLOB_DEADLINE));
        for removed in futures::future::join_all(removes).await {
            if let Err(why) = removed {
                // Its node finds them later.
                self.context.board.failed(self.part.name(), why);
            }
        }
    }
}

/// Whether `holders`, if any are known, are others than the queue names. Plain function.
fn says_more(holders: &[DeviceId], listed: &[DeviceId]) -> bool {
    let set = |devices: &[DeviceId]| devices.iter().copied().collect::<BTreeSet<_>>();
    !holders.is_empty() && set(holders) != set(listed)
}

/// The first ranges that have at most `chunks` chunks together; a longer one is cut. Plain function.
fn cut(ranges: Vec<ShortFound>, mut chunks: usize) -> Vec<ShortFound> {
    let mut taken = Vec::new();
    for mut range in ranges {
        if chunks == 0 {
            break;
        }
        range.count = range.count.min(u32::try_from(chunks).unwrap_or(u32::MAX));
        chunks -= range.count as usize;
        taken.push(range);
    }
    taken
}

/// Consecutive numbers as (first, count). Plain function.
pub(super) fn runs(mut numbers: Vec<u32>) -> Vec<(u32, u32)> {
    numbers.sort_unstable();
    let mut runs: Vec<(u32, u32)> = Vec::new();
    for number in numbers {
        match runs.last_mut() {
            Some((first, count)) if *first + *count == number => *count += 1,
            Some((first, count)) if number < *first + *count => {}
            _ => runs.push((number, 1)),
        }
    }
    runs
}

#[cfg(test)]
mod tests {
    use ids::{BucketId, PolicyId};
    use metadata::model::Stream;

    use super::*;

    fn range(write: u128, first: u32, count: u32) -> ShortFound {
        let stream = Stream {
            write: WriteId(write),
            size: 1 << 30,
            chunk_bytes: 1,
            policy: PolicyId(0),
            ring_version: 1,
        };
        ShortFound {
            stream,
            bucket: BucketId(1),
            first,
            count,
            devices: Vec::new(),
        }
    }

    #[test]
    fn runs_are_maximal_and_count_no_number_twice() {
        assert_eq!(runs(vec![5, 1, 2, 7, 6, 2]), [(1, 2), (5, 3)]);
        assert_eq!(runs(Vec::new()), []);
    }

    #[test]
    fn the_queue_is_told_only_what_it_does_not_know() {
        let ids = |devices: &[u32]| devices.iter().copied().map(DeviceId).collect::<Vec<_>>();
        assert!(says_more(&ids(&[1, 2]), &ids(&[2])));
        assert!(!says_more(&ids(&[1, 2]), &ids(&[2, 1])));
        assert!(!says_more(&ids(&[]), &ids(&[2])));
    }

    #[test]
    fn a_turn_takes_a_bounded_number_of_chunks_from_the_head() {
        let taken = cut(vec![range(1, 0, 3), range(2, 4, 10), range(3, 0, 1)], 5);
        assert_eq!(taken, [range(1, 0, 3), range(2, 4, 2)]);
    }
}
