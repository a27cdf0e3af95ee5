//! Scans the chunks of a shard's live streams, one bounded page at a time, and reports findings to the repair queue. The scan for
//! missing copies, the search after a disk came back empty and the check after a restore all use it.

use std::collections::{BTreeMap, BTreeSet};

use blobs::BlobKey;
use client::{DataPlane, RingChangeError, chunk_key, summary_of};
use futures::{StreamExt, TryStreamExt};
use ids::{BucketId, DeviceId, ShardId, WriteId};
use metadata::command::Command;
use metadata::model::{ShortChunks, Stream};
use metadata::query::{Found, Query, Summary};
use serde::{Deserialize, Serialize};

use super::{SHARD_DEADLINE, WorkContext};

/// Streams in a page of a walk at full speed.
pub(super) const STREAMS_PER_PAGE: usize = 1000;
/// Chunks in a page; a longer stream takes several.
const CHUNKS_PER_PAGE: u32 = 1024;
/// While a shard has this many under-replicated chunks, searches add no more. Lost ones are no work for repair.
const SHORT_MAX: u64 = 10_000;
/// Requests to a shard that are in flight at once.
const REQUESTS_AT_ONCE: usize = 64;
/// The queue takes no more holders for one chunk.
const HOLDERS_MAX: usize = 64;

/// The first chunk that a walk has not seen yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Position {
    /// The stream's write id, or any number up to it.
    pub(super) write: u128,
    pub(super) chunk: u32,
}

/// One step of a walk.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Page {
    /// In the order of the walk.
    pub(super) chunks: Vec<BlobKey>,
    /// The buckets of its streams, each with the oldest of them.
    pub(super) buckets: BTreeMap<BucketId, WriteId>,
    /// How many streams end in it.
    pub(super) streams: u64,
    /// `None` at the end of the shard.
    pub(super) next: Option<Position>,
}

/// What the repair queue holds for some streams.
pub(super) struct Queued(BTreeMap<WriteId, Vec<ShortChunks>>);

impl Queued {
    pub(super) fn of(&self, chunk: BlobKey) -> &[ShortChunks] {
        self.0.get(&chunk.id.write).map_or(&[], Vec::as_slice)
    }
}

impl WorkContext {
    pub(super) async fn summary(&self, shard: ShardId) -> Result<Summary, String> {
        summary_of(&self.client, shard, SHARD_DEADLINE).await
    }

    /// The shard's summary, or an error while repair has enough to do there.
    pub(super) async fn summary_unless_busy(&self, shard: ShardId) -> Result<Summary, String> {
        let summary = self.summary(shard).await?;
        if summary.short_chunks.saturating_sub(summary.lost_chunks) >= SHORT_MAX {
            return Err(format!("paused while repair of shard {shard} is busy"));
        }
        Ok(summary)
    }

    /// The chunks of up to `limit` streams, from a position on.
    pub(super) async fn page(&self, shard: ShardId, from: Position, limit: usize) -> Result<Page, String> {
        let after = from.write.checked_sub(1).map(WriteId);
        let Found::Refs(rows) = self.ask(shard, Query::Refs { after, limit }).await? else {
            return Err(format!("shard {shard} gave an answer of another kind"));
        };
        let buckets = rows.iter().rev().map(|row| (row.bucket, row.stream.write)).collect();
        let streams: Vec<Stream> = rows.into_iter().map(|row| row.stream).collect();
        let mut page = cut(&streams, from, streams.len() == limit);
        page.buckets = buckets;
        let policies: BTreeSet<_> = streams.iter().map(|stream| stream.policy).collect();
        for policy in policies {
            if self.client.rings(policy).is_some() {
                continue;
            }
            // A backup may have read this shard after the system shard. Then the policy's buckets do not exist either.
            let Err(RingChangeError::NoRing(_)) = self.client.ring_state(policy, SHARD_DEADLINE).await else {
                return Err(format!("the ring of policy {} is not known yet", policy.0));
            };
            page.chunks.retain(|chunk| chunk.id.policy() != policy);
        }
        Ok(page)
    }

    /// Reads what the repair queue holds for these streams.
    pub(super) async fn queued(&self, shard: ShardId, writes: BTreeSet<WriteId>) -> Result<Queued, String> {
        let read = |write| async move { self.short_of(shard, write).await.map(|ranges| (write, ranges)) };
        let reads = futures::stream::iter(writes).map(read);
        reads.buffered(REQUESTS_AT_ONCE).try_collect().await.map(Queued)
    }

    /// Puts chunks into the repair queue, each with its holders. A chunk without any counts as lost.
    pub(super) async fn enqueue(&self, shard: ShardId, chunks: Vec<(BlobKey, Vec<DeviceId>)>) -> Result<(), String> {
        let marks = futures::stream::iter(ranges(chunks)).map(|(write, range)| {
            let command = Command::MarkShort {
                write,
                first: range.first,
                count: range.count,
                devices: range.devices,
            };
            self.tell(shard, command)
        });
        marks.buffered(REQUESTS_AT_ONCE).try_collect::<Vec<_>>().await.map(drop)
    }
}

/// The page that begins at `from` in `streams`, behind which the shard may have `more`. Plain function.
fn cut(streams: &[Stream], from: Position, more: bool) -> Page {
    let (mut page, mut room) = (Page::default(), CHUNKS_PER_PAGE);
    for stream in streams {
        let write = stream.write.0;
        let first = if write == from.write { from.chunk } else { 0 };
        let count = stream.chunks().saturating_sub(first).min(room);
        let end = first + count;
        page.chunks.extend((first..end).map(|chunk| chunk_key(stream, chunk)));
        room -= count;
        if end < stream.chunks() {
            page.next = Some(Position { write, chunk: end });
            return page;
        }
        page.streams += 1;
    }
    let behind = streams.last().and_then(|last| last.write.0.checked_add(1));
    page.next = behind.filter(|_| more).map(|write| Position { write, chunk: 0 });
    page
}

/// Joins consecutive chunks that have the same holders. Plain function.
fn ranges(chunks: Vec<(BlobKey, Vec<DeviceId>)>) -> Vec<(WriteId, ShortChunks)> {
    let mut ranges: Vec<(WriteId, ShortChunks)> = Vec::new();
    for (chunk, mut devices) in chunks {
        devices.truncate(HOLDERS_MAX);
        let (write, first, count) = (chunk.id.write, chunk.id.number(), 1);
        match ranges.last_mut() {
            Some((of, last)) if *of == write && last.first + last.count == first && last.devices == devices => {
                last.count += 1;
            }
            _ => ranges.push((write, ShortChunks { first, count, devices })),
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use ids::PolicyId;

    use super::*;

    fn stream(write: u128, chunks: u64) -> Stream {
        Stream {
            write: WriteId(write),
            size: chunks,
            chunk_bytes: 1,
            policy: PolicyId(0),
            ring_version: 1,
        }
    }

    #[test]
    fn a_walk_sees_every_chunk_once_in_bounded_pages() {
        let all = [(3, 1024), (4, 0), (5, 2500), (9, 1), (10, 1), (11, 2)].map(|(write, chunks)| stream(write, chunks));
        let (mut at, mut seen, mut streams) = (Some(Position::default()), Vec::new(), 0);
        while let Some(from) = at {
            let behind = all.iter().filter(|stream| stream.write.0 >= from.write);
            let read: Vec<Stream> = behind.take(3).cloned().collect();
            let page = cut(&read, from, read.len() == 3);
            assert!(page.chunks.len() <= CHUNKS_PER_PAGE as usize);
            seen.extend(page.chunks);
            streams += page.streams;
            at = page.next;
        }
        let chunks = |stream: &Stream| (0..stream.chunks()).map(|n| chunk_key(stream, n)).collect::<Vec<_>>();
        assert_eq!(seen, all.iter().flat_map(chunks).collect::<Vec<_>>());
        assert_eq!(streams, 6);
    }

    #[test]
    fn a_stream_that_was_deleted_half_way_does_not_hide_the_next_ones_first_chunks() {
        let page = cut(&[stream(6, 3)], Position { write: 5, chunk: 2 }, false);
        assert_eq!((page.chunks.len(), page.next), (3, None));
    }

    #[test]
    fn only_consecutive_chunks_of_one_stream_with_the_same_holders_share_a_range() {
        let marks = [(1, 0, 7), (1, 1, 7), (1, 2, 8), (1, 4, 8), (2, 5, 8)];
        let marks = marks.map(|(write, chunk, device)| (chunk_key(&stream(write, 9), chunk), vec![DeviceId(device)]));
        let joined = ranges(marks.to_vec()).into_iter();
        let joined: Vec<_> = joined
            .map(|(write, range)| (write.0, range.first, range.count))
            .collect();
        assert_eq!(joined, [(1, 0, 2), (1, 2, 1), (1, 4, 1), (2, 5, 1)]);
    }
}
