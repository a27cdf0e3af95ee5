//! Which streams have lost chunks, according to a shard's repair queue.

use std::collections::BTreeSet;
use std::time::Duration;

use client::MetadataPlane;
use ids::{ShardId, WriteId};
use metadata::query::{Found, Query, ShortPlace};

/// Ranges read at once.
const PAGE: usize = 256;

/// Those of `writes` that have a lost chunk. Lost ranges come first in the queue, ordered by stream, so this takes one
/// request if few are lost, and never more than one for each stream.
///
/// # Errors
/// When the shard does not respond.
pub async fn lost_among(
    metadata: &dyn MetadataPlane,
    shard: ShardId,
    writes: &BTreeSet<WriteId>,
    deadline: Duration,
) -> Result<BTreeSet<WriteId>, String> {
    let (mut lost, mut next) = (BTreeSet::new(), writes.first().copied());
    while let Some(from) = next {
        let after = from.0.checked_sub(1).map(|before| ShortPlace {
            write: WriteId(before),
            ..ShortPlace::BEHIND_LOST
        });
        let found = metadata.query(shard, Query::ShortPage { after, limit: PAGE }, deadline);
        let Found::Short(mut ranges) = found.await.map_err(|e| e.to_string())?.map_err(|e| e.to_string())? else {
            return Err(format!("unexpected response type from shard {shard}"));
        };
        ranges.retain(|range| range.devices.is_empty());
        let streams = ranges.iter().map(|range| range.stream.write);
        lost.extend(streams.filter(|write| writes.contains(write)));
        let last = ranges.get(PAGE - 1).map(|range| range.stream.write);
        next = last.and_then(|last| writes.range(last..).find(|write| **write > last).copied());
    }
    Ok(lost)
}
