//! Queries of the state of streams: whether they are live, under-replicated, or waiting to be reclaimed.

use ids::WriteId;

use super::{Life, ShortFound, ShortPlace};
use crate::command::ReclaimKey;
use crate::model::{RefRow, ShortChunks};
use crate::rows::{Family, ReadRows, RowsError, Visit};
use crate::values::ShortRow;
use crate::{PAGE_MAX, keys, read};

pub(super) fn lives(rows: &dyn ReadRows, writes: &[WriteId]) -> Result<Vec<Life>, RowsError> {
    let time_ms = read::counters(rows)?.time_ms;
    let life = |write: &WriteId| match read::life(rows, *write, time_ms)? {
        // A late `Condemn` can meet a stream that was committed and has ended since. Readers and backups may still need it.
        Life::Condemned if read::ending_since(rows, *write)?.is_some() => Ok(Life::Ending),
        life => Ok(life),
    };
    writes.iter().map(life).collect()
}

pub(super) fn short(
    rows: &dyn ReadRows,
    after: Option<ShortPlace>,
    limit: usize,
) -> Result<Vec<ShortFound>, RowsError> {
    let mut found = Vec::new();
    if limit == 0 {
        return Ok(found);
    }
    let mut last: Option<RefRow> = None;
    let from = after.map_or_else(
        || keys::SHORT_BY_URGENCY.to_vec(),
        |ShortPlace { copies, write, first }| keys::just_after(keys::short(copies, write, first)),
    );
    let until = keys::after_prefix(keys::SHORT_BY_URGENCY);
    read::walk(rows, Family::Short, &from, until.as_deref(), |name, value| {
        let (copies, write, first) = keys::parts_of_short(name).ok_or_else(|| read::misnamed(Family::Short, name))?;
        if last.as_ref().is_none_or(|row| row.stream.write != write) {
            last = read::reference(rows, write)?;
        }
        let Some(RefRow { stream, bucket, .. }) = &last else {
            // The stream ended, and its ranges are being dropped.
            let behind = keys::after_prefix(&keys::short_with(copies, write));
            return Ok(behind.map_or(Visit::Stop, Visit::Seek));
        };
        let ShortRow { count, devices } = read::decode(Family::Short, name, value)?;
        found.push(ShortFound {
            stream: stream.clone(),
            bucket: *bucket,
            first,
            count,
            devices,
        });
        Ok(if found.len() < limit { Visit::Next } else { Visit::Stop })
    })?;
    Ok(found)
}

pub(super) fn short_of(rows: &dyn ReadRows, write: WriteId) -> Result<Vec<ShortChunks>, RowsError> {
    let from = keys::short_of(write, 0);
    let until = keys::short_of(write, u32::MAX);
    let mut found = Vec::new();
    read::each(rows, Family::Short, &from, Some(&until), |name, row: ShortRow| {
        let first = keys::first_of_short(name).ok_or_else(|| read::misnamed(Family::Short, name))?;
        found.push(ShortChunks {
            first,
            count: row.count,
            devices: row.devices,
        });
        Ok(found.len() < PAGE_MAX)
    })?;
    Ok(found)
}

pub(super) fn reclaim(
    rows: &dyn ReadRows,
    after: Option<ReclaimKey>,
    until_ms: u64,
    limit: usize,
) -> Result<Vec<(ReclaimKey, RefRow)>, RowsError> {
    let mut found = Vec::new();
    if limit == 0 {
        return Ok(found);
    }
    let first_since = |since_ms| {
        keys::reclaim(ReclaimKey {
            since_ms,
            write: WriteId(0),
        })
    };
    let from = after.map_or_else(|| first_since(0), |after| keys::just_after(keys::reclaim(after)));
    let until = match until_ms.checked_add(1) {
        Some(since_ms) => Some(first_since(since_ms)),
        None => keys::after_prefix(&from[..1]),
    };
    read::each(rows, Family::Reclaim, &from, until.as_deref(), |name, row: RefRow| {
        let entry = keys::reclaim_of(name).ok_or_else(|| read::misnamed(Family::Reclaim, name))?;
        found.push((entry, row));
        Ok(found.len() < limit)
    })?;
    Ok(found)
}

pub(super) fn refs(rows: &dyn ReadRows, after: Option<WriteId>, limit: usize) -> Result<Vec<RefRow>, RowsError> {
    let mut found = Vec::new();
    if limit == 0 {
        return Ok(found);
    }
    let from = after.map_or_else(Vec::new, |write| keys::just_after(keys::write(write)));
    read::each(rows, Family::Refs, &from, None, |_, row| {
        found.push(row);
        Ok(found.len() < limit)
    })?;
    Ok(found)
}
