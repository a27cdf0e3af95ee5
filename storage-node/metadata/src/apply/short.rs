//! The durable queue of under-replicated chunks (HEAL-1).
//!
//! The ranges of one stream never overlap. Each range is stored twice: by urgency for repair, and by stream, so that removing a
//! stream drops its ranges without a search. A stream has no more ranges than chunks.

use ids::{DeviceId, WriteId};

use super::shard::{Fault, Shard};
use crate::model::Stored;
use crate::query::ShortPlace;
use crate::reply::{Done, Refusal};
use crate::rows::{Family, ReadRows, RowsError};
use crate::values::ShortRow;
use crate::{keys, read};

/// The largest number of devices named with a range.
pub(crate) const DEVICES_MAX: usize = 64;

/// Checks the ranges a commit names: ascending, apart, inside the stream.
pub(crate) fn check(stored: &Stored) -> Result<(), Fault> {
    let chunks = u64::from(stored.stream.chunks());
    let mut end = 0;
    for range in &stored.short {
        let first = u64::from(range.first);
        if range.count == 0 || first < end || first + u64::from(range.count) > chunks {
            return Err(Fault::invalid("short chunks overlap or lie outside the stream"));
        }
        if range.devices.len() > DEVICES_MAX {
            return Err(Fault::invalid("too many devices hold one chunk"));
        }
        end = first + u64::from(range.count);
    }
    Ok(())
}

/// Notes what is known now of some chunks of a live stream, instead of what was known before.
pub(crate) fn mark(
    shard: &mut Shard<'_>,
    write: WriteId,
    first: u32,
    count: u32,
    devices: &[DeviceId],
) -> Result<Done, Fault> {
    if devices.len() > DEVICES_MAX {
        return Err(Fault::invalid("too many devices hold one chunk"));
    }
    // A stream that ended meanwhile needs no copies.
    if check_range(shard, write, first, count)? {
        carve(shard, write, first, first + count)?;
        insert(shard, write, first, count, devices.to_vec());
    }
    Ok(Done::Ok)
}

/// Notes that some chunks have all their copies.
pub(crate) fn clear(shard: &mut Shard<'_>, write: WriteId, first: u32, count: u32) -> Result<Done, Fault> {
    if check_range(shard, write, first, count)? {
        carve(shard, write, first, first + count)?;
    }
    Ok(Done::Ok)
}

/// As [`clear`], unless other holders are on record than when the repair began.
pub(crate) fn clear_repaired(
    shard: &mut Shard<'_>,
    write: WriteId,
    first: u32,
    count: u32,
    devices: &[DeviceId],
) -> Result<Done, Fault> {
    if check_range(shard, write, first, count)? {
        let on_record = overlapping(shard, write, first, first + count)?;
        if on_record.iter().any(|(_, row)| row.devices != devices) {
            return Err(Refusal::PreconditionFailed.into());
        }
        carve(shard, write, first, first + count)?;
    }
    Ok(Done::Ok)
}

/// False when the stream is not live.
fn check_range(shard: &Shard<'_>, write: WriteId, first: u32, count: u32) -> Result<bool, Fault> {
    let Some(row) = read::reference(&shard.rows, write)? else {
        return Ok(false);
    };
    if count == 0 || u64::from(first) + u64::from(count) > u64::from(row.stream.chunks()) {
        return Err(Fault::invalid("short chunks lie outside the stream"));
    }
    Ok(true)
}

/// Adds a range where there is none.
pub(crate) fn insert(shard: &mut Shard<'_>, write: WriteId, first: u32, count: u32, devices: Vec<DeviceId>) {
    let row = ShortRow { count, devices };
    shard.put(Family::Short, keys::short(copies(&row), write, first), &row);
    shard.put(Family::Short, keys::short_of(write, first), &row);
    shard.counters.short_chunks += u64::from(count);
    if row.devices.is_empty() {
        shard.counters.lost_chunks += u64::from(count);
    }
}

/// Drops ranges of a stream that ended, as many as the entry has room for; false when there are more.
pub(crate) fn drop_ended(shard: &mut Shard<'_>, write: WriteId) -> Result<bool, RowsError> {
    let (most, mut ranges) = (shard.spare(), Vec::new());
    each_from(shard, &keys::short_of(write, 0), write, u32::MAX, |first, row| {
        ranges.push((first, row));
        ranges.len() <= most
    })?;
    let done = ranges.len() <= most;
    ranges.truncate(most);
    shard.spend(ranges.len());
    for (first, row) in ranges {
        remove(shard, write, first, &row);
    }
    Ok(done)
}

/// The ranges of a stream that have one of the chunks `first..end`.
fn overlapping(shard: &Shard<'_>, write: WriteId, first: u32, end: u32) -> Result<Vec<(u32, ShortRow)>, RowsError> {
    // Ranges are apart: of those that begin before `first` only the last can reach it.
    let at_first = keys::short_of(write, first);
    let before = shard.rows.last(Family::Short, &keys::short_of(write, 0), &at_first)?;
    let from = before.map_or(at_first, |(name, _)| name);
    let mut overlapping = Vec::new();
    each_from(shard, &from, write, end, |start, row| {
        if start + row.count > first {
            overlapping.push((start, row));
        }
        true
    })?;
    Ok(overlapping)
}

/// Visits the ranges of a stream from a row on that begin before `end`, until `visit` answers false.
fn each_from(
    shard: &Shard<'_>,
    from: &[u8],
    write: WriteId,
    end: u32,
    mut visit: impl FnMut(u32, ShortRow) -> bool,
) -> Result<(), RowsError> {
    let until = keys::short_of(write, end);
    read::each(&shard.rows, Family::Short, from, Some(&until), |name, row| {
        let first = keys::first_of_short(name).ok_or_else(|| read::misnamed(Family::Short, name))?;
        Ok(visit(first, row))
    })
}

/// Takes the chunks `first..end` out of the stream's ranges.
fn carve(shard: &mut Shard<'_>, write: WriteId, first: u32, end: u32) -> Result<(), RowsError> {
    for (start, row) in overlapping(shard, write, first, end)? {
        let row_end = start + row.count;
        remove(shard, write, start, &row);
        if start < first {
            insert(shard, write, start, first - start, row.devices.clone());
        }
        if row_end > end {
            insert(shard, write, end, row_end - end, row.devices);
        }
    }
    Ok(())
}

fn remove(shard: &mut Shard<'_>, write: WriteId, first: u32, row: &ShortRow) {
    shard.rows.remove(Family::Short, keys::short(copies(row), write, first));
    shard.rows.remove(Family::Short, keys::short_of(write, first));
    shard.counters.short_chunks -= u64::from(row.count);
    if row.devices.is_empty() {
        shard.counters.lost_chunks -= u64::from(row.count);
    }
}

fn copies(row: &ShortRow) -> u8 {
    ShortPlace::copies(&row.devices)
}
