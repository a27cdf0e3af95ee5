//! Incremental cleanup after a command that releases many rows: parts of objects and uploads, and under-replicated chunks.
//!
//! The command that removes an object moves one row, its manifest. The same log entry and the following ones release the
//! dependent rows, [`ROWS_PER_ENTRY`] at a time, so that no entry is slow.
//!
//! ```text
//! parts of an object   referenced --released--> ending, the part row stays --Reclaimed--> gone, with the part row
//! all other parts      referenced --released--> ending, the part row is removed
//! ```
//! A reader reads part rows while it streams, and may have started before the removal. So those rows stay as long as the blobs.
//! The reclaim delay counts from the removal, not from when the cleanup reached the parts.

use ids::{MultipartId, WriteId};

use super::shard::Shard;
use super::{short, streams};
use crate::keys::{self, Ending};
use crate::model::PartRow;
use crate::read;
use crate::rows::{Family, ReadRows, RowsError, Visit};
use crate::values::{EndingParts, PartName};

/// Parts and ranges of short chunks that one entry takes out of what ended: some ten milliseconds of work. It takes
/// [`ROWS_PER_COMMAND`](super::purge::ROWS_PER_COMMAND) more for each of its commands, so that a backlog ends. An idle
/// shard has a tick in a minute, and so has done the largest object long before the reclaim delay is over.
pub(crate) const ROWS_PER_ENTRY: usize = 1024;

/// Ends parts, whose numbers ascend. `readable` when an object had them: only those were ever shown to readers.
pub(crate) fn parts(
    shard: &mut Shard<'_>,
    upload: MultipartId,
    numbers: Vec<u16>,
    readable: bool,
) -> Result<(), RowsError> {
    let since_ms = shard.now_ms();
    let mut ending = EndingParts { since_ms, numbers };
    take_apart(shard, upload, readable, &mut ending)?;
    if !ending.numbers.is_empty() {
        shard.put(Family::Reclaim, keys::ending_parts(upload, readable), &ending);
    }
    Ok(())
}

/// Ends the short chunks of a stream that ended.
pub(crate) fn short_chunks(shard: &mut Shard<'_>, write: WriteId) -> Result<(), RowsError> {
    if !short::drop_ended(shard, write)? {
        shard.put(Family::Reclaim, keys::ending_stream(write), &());
    }
    Ok(())
}

/// Goes on with what earlier commands ended.
pub(crate) fn go_on(shard: &mut Shard<'_>) -> Result<(), RowsError> {
    while shard.applies(1) && shard.spare() > 0 {
        let Some((name, value)) = first(shard)? else {
            return Ok(());
        };
        let done = match keys::ending_of(&name).ok_or_else(|| read::misnamed(Family::Reclaim, &name))? {
            Ending::Stream(write) => short::drop_ended(shard, write)?,
            Ending::Parts { upload, readable } => {
                let mut ending: EndingParts = read::decode(Family::Reclaim, &name, &value)?;
                take_apart(shard, upload, readable, &mut ending)?;
                if !ending.numbers.is_empty() {
                    shard.put(Family::Reclaim, name.clone(), &ending);
                }
                ending.numbers.is_empty()
            }
        };
        if done {
            shard.rows.remove(Family::Reclaim, name);
        }
    }
    Ok(())
}

/// A row's name and value.
type NamedRow = (Vec<u8>, Vec<u8>);

fn first(shard: &Shard<'_>) -> Result<Option<NamedRow>, RowsError> {
    let mut first = None;
    let until = keys::after_prefix(keys::ENDING);
    let rows = &shard.rows;
    rows.scan(Family::Reclaim, keys::ENDING, until.as_deref(), &mut |name, value| {
        first = Some((name.to_vec(), value.to_vec()));
        Visit::Stop
    })?;
    Ok(first)
}

/// Hands the streams of the first parts to reclaim, as many as the entry has room for.
fn take_apart(
    shard: &mut Shard<'_>,
    upload: MultipartId,
    readable: bool,
    ending: &mut EndingParts,
) -> Result<(), RowsError> {
    let mut taken = 0;
    while taken < ending.numbers.len() && shard.spare() > 0 {
        let (number, since_ms) = (ending.numbers[taken], ending.since_ms);
        taken += 1;
        shard.spend(1);
        let name = keys::part(upload, number);
        let Some(part) = read::get::<PartRow>(&shard.rows, Family::Parts, &name)? else {
            continue;
        };
        let write = part.stream.write;
        if readable && shard.applies(1) {
            // A move between classes lets two parts share a stream, and reclaim remembers one.
            streams::forget_part(shard, write)?;
            let row = PartName { upload, number };
            shard.put(Family::Reclaim, keys::part_of_stream(write), &row);
        } else {
            shard.rows.remove(Family::Parts, name);
        }
        streams::release_stream(shard, write, since_ms)?;
    }
    ending.numbers.drain(..taken);
    Ok(())
}
