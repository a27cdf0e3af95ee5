//! Reads rows and decodes their values. Shared by `apply` and the queries.

use std::cmp::Ordering;

use bytes::Bytes;
use ids::{BucketId, MultipartId, PolicyId, Seq, WriteId};
use serde::de::DeserializeOwned;

use crate::clock_guard::ClockGuard;
use crate::foreign::{IdDigest, version_text};
use crate::model::{
    Body, BucketConfig, BucketInfo, ManifestRow, MarkerRow, ObjectRow, PartRow, Record, RefRow, Totals, UploadRow,
    UploadState, VersionRow, VersionSelector,
};
use crate::query::Life;
use crate::reply::Refusal;
use crate::rows::{Family, ReadRows, RowsError, Visit};
use crate::values::{CompletedRow, Counters, EndingParts, NullRow};
use crate::{COMPLETED_UPLOAD_MS, PARTS_MAX, STREAM_LIFE_MS, codec, keys};

/// What a row's damaged value becomes: nothing can be decided on it. Of the row's name only the start is told, because
/// keys of objects do not belong into logs.
pub(crate) fn damaged(family: Family, key: &[u8], error: &impl std::fmt::Display) -> RowsError {
    let start = &key[..key.len().min(8)];
    RowsError(format!(
        "row {start:02x?}.. ({} bytes) of {family:?}: {error}",
        key.len()
    ))
}

pub(crate) fn decode<T: DeserializeOwned>(family: Family, key: &[u8], value: &[u8]) -> Result<T, RowsError> {
    codec::decode_row(value).map_err(|error| damaged(family, key, &error))
}

pub(crate) fn get<T: DeserializeOwned>(
    rows: &dyn ReadRows,
    family: Family,
    key: &[u8],
) -> Result<Option<T>, RowsError> {
    rows.get(family, key)?
        .map(|value| decode(family, key, &value))
        .transpose()
}

/// Visits the rows of `from..until`; the first fault ends it.
pub(crate) fn walk(
    rows: &dyn ReadRows,
    family: Family,
    from: &[u8],
    until: Option<&[u8]>,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<Visit, RowsError>,
) -> Result<(), RowsError> {
    let mut fault = None;
    rows.scan(family, from, until, &mut |key, value| {
        visit(key, value).unwrap_or_else(|error| {
            fault = Some(error);
            Visit::Stop
        })
    })?;
    fault.map_or(Ok(()), Err)
}

/// Visits the rows of `from..until` decoded, until `visit` answers false.
pub(crate) fn each<T: DeserializeOwned>(
    rows: &dyn ReadRows,
    family: Family,
    from: &[u8],
    until: Option<&[u8]>,
    mut visit: impl FnMut(&[u8], T) -> Result<bool, RowsError>,
) -> Result<(), RowsError> {
    walk(rows, family, from, until, |key, value| {
        let goes_on = visit(key, decode(family, key, value)?)?;
        Ok(if goes_on { Visit::Next } else { Visit::Stop })
    })
}

pub(crate) fn class_totals(rows: &dyn ReadRows, bucket: BucketId) -> Result<crate::class::ClassTotals, RowsError> {
    Ok(get(rows, Family::Meta, &keys::class_totals(bucket))?.unwrap_or_default())
}

/// The number of versions that are queued for another storage class.
pub(crate) fn moves(rows: &dyn ReadRows) -> Result<u64, RowsError> {
    Ok(get(rows, Family::Meta, keys::MOVES)?.unwrap_or(0))
}

/// A row's name that does not have its family's form.
pub(crate) fn misnamed(family: Family, key: &[u8]) -> RowsError {
    damaged(family, key, &"the name does not have the family's form")
}

pub(crate) fn counters(rows: &dyn ReadRows) -> Result<Counters, RowsError> {
    Ok(get(rows, Family::Meta, keys::META)?.unwrap_or_default())
}

/// Which outcomes the shard's commands have.
pub(crate) fn apply_version(rows: &dyn ReadRows) -> Result<u32, RowsError> {
    Ok(get(rows, Family::Meta, keys::APPLY_VERSION)?.unwrap_or_default())
}

pub(crate) fn clock_guard(rows: &dyn ReadRows) -> Result<ClockGuard, RowsError> {
    Ok(get(rows, Family::Meta, keys::CLOCK_GUARD)?.unwrap_or_default())
}

/// The oldest ring version whose commits are taken; 0 without a fence.
pub(crate) fn fence(rows: &dyn ReadRows, policy: PolicyId) -> Result<u64, RowsError> {
    Ok(get(rows, Family::Meta, &keys::fence(policy))?.unwrap_or_default())
}

pub(crate) fn bucket_config(rows: &dyn ReadRows, bucket: BucketId) -> Result<BucketConfig, RowsError> {
    Ok(get(rows, Family::Buckets, &keys::bucket_config(bucket))?.unwrap_or_default())
}

pub(crate) fn bucket_totals(rows: &dyn ReadRows, bucket: BucketId) -> Result<Totals, RowsError> {
    Ok(get(rows, Family::Buckets, &keys::bucket_totals(bucket))?.unwrap_or_default())
}

pub(crate) fn current(rows: &dyn ReadRows, bucket: BucketId, key: &[u8]) -> Result<Option<ObjectRow>, RowsError> {
    get(rows, Family::Current, &keys::current(bucket, key))
}

/// A record of a bucket (key shards).
pub(crate) fn bucket_record(rows: &dyn ReadRows, bucket: BucketId, name: &[u8]) -> Result<Option<Record>, RowsError> {
    get(rows, Family::Records, &keys::bucket_record(bucket, name))
}

/// True when a bucket has a record.
pub(crate) fn has_records(rows: &dyn ReadRows, bucket: BucketId) -> Result<bool, RowsError> {
    let all = keys::bucket_record(bucket, b"");
    let mut found = false;
    rows.scan(
        Family::Records,
        &all,
        keys::after_prefix(&all).as_deref(),
        &mut |_, _| {
            found = true;
            Visit::Stop
        },
    )?;
    Ok(found)
}

/// When a key was deleted last, where that is kept and it was not written since.
pub(crate) fn deleted_ms(rows: &dyn ReadRows, bucket: BucketId, key: &[u8]) -> Result<Option<u64>, RowsError> {
    get(rows, Family::Changes, &keys::deletion(bucket, key))
}

/// The newest row of `versions` of a key.
pub(crate) fn newest_noncurrent(
    rows: &dyn ReadRows,
    bucket: BucketId,
    key: &[u8],
) -> Result<Option<VersionRow>, RowsError> {
    let from = keys::versions_of(bucket, key);
    let until = keys::after_prefix(&from);
    let mut newest = None;
    each(rows, Family::Versions, &from, until.as_deref(), |_, row| {
        newest = Some(row);
        Ok(false)
    })?;
    Ok(newest)
}

pub(crate) fn null_row(rows: &dyn ReadRows, bucket: BucketId, key: &[u8]) -> Result<Option<Seq>, RowsError> {
    let row: Option<NullRow> = get(rows, Family::Nulls, &keys::versions_of(bucket, key))?;
    Ok(row.map(|row| row.seq))
}

/// A version of a key and whether it is the current object.
pub(crate) struct Selected {
    pub(crate) row: VersionRow,
    pub(crate) current: bool,
}

/// Finds the version a request means. For [`VersionSelector::Latest`] that may be a delete marker.
pub(crate) fn select(
    rows: &dyn ReadRows,
    bucket: BucketId,
    key: &[u8],
    selector: VersionSelector,
) -> Result<Option<Selected>, RowsError> {
    let current = current(rows, bucket, key)?;
    if let Some(object) = current.filter(|object| selector == VersionSelector::Latest || selector == object.selector())
    {
        return Ok(Some(Selected {
            row: VersionRow::Object(object),
            current: true,
        }));
    }
    let noncurrent = |row| Selected { row, current: false };
    let index = match selector {
        VersionSelector::Latest => return Ok(newest_noncurrent(rows, bucket, key)?.map(noncurrent)),
        VersionSelector::Null => keys::versions_of(bucket, key),
        VersionSelector::Foreign(id) => keys::foreign_id(bucket, key, id),
        VersionSelector::Id(seq) => {
            match get::<VersionRow>(rows, Family::Versions, &keys::version(bucket, key, seq))? {
                Some(row) if row.selector() == selector => return Ok(Some(noncurrent(row))),
                // An id from another store may look like ours.
                _ => keys::foreign_id(bucket, key, IdDigest::of(&version_text(seq, false))),
            }
        }
    };
    get(rows, Family::Nulls, &index)?.map_or(Ok(None), |NullRow { seq }| version_at(rows, bucket, key, seq))
}

/// The version in a place, whatever its id.
pub(crate) fn version_at(
    rows: &dyn ReadRows,
    bucket: BucketId,
    key: &[u8],
    seq: Seq,
) -> Result<Option<Selected>, RowsError> {
    if let Some(object) = current(rows, bucket, key)?.filter(|object| object.seq == seq) {
        return Ok(Some(Selected {
            row: VersionRow::Object(object),
            current: true,
        }));
    }
    let row = get(rows, Family::Versions, &keys::version(bucket, key, seq))?;
    Ok(row.map(|row| Selected { row, current: false }))
}

/// The bytes of an inline object.
pub(crate) fn inline(
    rows: &dyn ReadRows,
    bucket: BucketId,
    key: &[u8],
    object: &ObjectRow,
) -> Result<Option<Bytes>, RowsError> {
    if object.body != Body::Inline {
        return Ok(None);
    }
    if object.size == 0 {
        return Ok(Some(Bytes::new()));
    }
    let row = keys::version(bucket, key, object.seq);
    match rows.get(Family::Inline, &row)? {
        // The first byte is the row format; the bytes follow as they are.
        Some(value)
            if value.first() == Some(&codec::ROW_FORMAT)
                && object.extensions.size_of(value.len() as u64 - 1) == object.size =>
        {
            Ok(Some(value.slice(1..)))
        }
        Some(_) => Err(damaged(
            Family::Inline,
            &row,
            &"the bytes do not have the object's length",
        )),
        None => Err(damaged(Family::Inline, &row, &"the bytes are missing")),
    }
}

pub(crate) fn manifest(rows: &dyn ReadRows, upload: MultipartId) -> Result<Option<ManifestRow>, RowsError> {
    get(rows, Family::Manifests, &keys::manifest(upload))
}

/// Part rows with numbers above `after`, at most `limit`, without those that were given up.
pub(crate) fn parts(
    rows: &dyn ReadRows,
    upload: MultipartId,
    after: u16,
    limit: usize,
) -> Result<Vec<PartRow>, RowsError> {
    let mut found = Vec::new();
    if limit == 0 || after >= PARTS_MAX {
        return Ok(found);
    }
    let given_up: Option<EndingParts> = get(rows, Family::Reclaim, &keys::ending_parts(upload, false))?;
    let given_up = given_up.map(|ending| ending.numbers).unwrap_or_default();
    let until = keys::after_prefix(&keys::manifest(upload));
    each(
        rows,
        Family::Parts,
        &keys::part(upload, after + 1),
        until.as_deref(),
        |_, row: PartRow| {
            if given_up.binary_search(&row.number).is_err() {
                found.push(row);
            }
            Ok(found.len() < limit)
        },
    )?;
    Ok(found)
}

/// The parts with these numbers, which ascend, up to the first that is missing. The others are not read.
pub(crate) fn named_parts(
    rows: &dyn ReadRows,
    upload: MultipartId,
    numbers: impl Iterator<Item = u16>,
) -> Result<Vec<PartRow>, RowsError> {
    let mut found = Vec::new();
    let mut names = numbers.map(|number| keys::part(upload, number)).peekable();
    let Some(first) = names.peek().cloned() else {
        return Ok(found);
    };
    let until = keys::after_prefix(&keys::manifest(upload));
    walk(rows, Family::Parts, &first, until.as_deref(), |name, value| {
        let Some(wanted) = names.peek() else {
            return Ok(Visit::Stop);
        };
        match name.cmp(wanted) {
            Ordering::Less => Ok(Visit::Seek(wanted.clone())),
            Ordering::Greater => Ok(Visit::Stop),
            Ordering::Equal => {
                found.push(decode(Family::Parts, name, value)?);
                names.next();
                Ok(Visit::Next)
            }
        }
    })?;
    Ok(found)
}

/// What the parts of an open upload come to, and how many rows told it: one, unless it began before they were counted.
pub(crate) fn parts_bytes(rows: &dyn ReadRows, upload: MultipartId) -> Result<(u64, usize), RowsError> {
    if let Some(bytes) = get(rows, Family::Uploads, &keys::parts_bytes(upload))? {
        return Ok((bytes, 1));
    }
    let parts = parts(rows, upload, 0, usize::from(PARTS_MAX))?;
    Ok((parts.iter().map(|part| part.size()).sum(), 1 + parts.len()))
}

/// The numbers of an upload's first `limit` parts.
pub(crate) fn part_numbers(rows: &dyn ReadRows, upload: MultipartId, limit: usize) -> Result<Vec<u16>, RowsError> {
    let mut numbers = Vec::new();
    let all = keys::manifest(upload);
    walk(
        rows,
        Family::Parts,
        &all,
        keys::after_prefix(&all).as_deref(),
        |name, _| {
            numbers.push(keys::number_of_part(name).ok_or_else(|| misnamed(Family::Parts, name))?);
            Ok(if numbers.len() < limit {
                Visit::Next
            } else {
                Visit::Stop
            })
        },
    )?;
    Ok(numbers)
}

pub(crate) fn open_upload(
    rows: &dyn ReadRows,
    bucket: BucketId,
    key: &[u8],
    upload: MultipartId,
) -> Result<Option<UploadRow>, RowsError> {
    get(rows, Family::Uploads, &keys::upload(bucket, key, upload))
}

pub(crate) fn completed_upload(
    rows: &dyn ReadRows,
    bucket: BucketId,
    key: &[u8],
    upload: MultipartId,
    time_ms: u64,
) -> Result<Option<UploadRow>, RowsError> {
    let row: Option<CompletedRow> = get(rows, Family::Uploads, &keys::completed(upload))?;
    let row = row
        .filter(|row| row.bucket == bucket && row.key == key)
        .map(|row| row.upload);
    Ok(row.filter(|upload| match upload.state {
        UploadState::Completed { at_ms, .. } => !forgotten(at_ms, time_ms),
        UploadState::Open => false,
    }))
}

/// True when a completed upload is no longer remembered, whether or not its rows were purged yet.
pub(crate) fn forgotten(at_ms: u64, time_ms: u64) -> bool {
    at_ms.saturating_add(COMPLETED_UPLOAD_MS) < time_ms
}

pub(crate) fn reference(rows: &dyn ReadRows, write: WriteId) -> Result<Option<RefRow>, RowsError> {
    get(rows, Family::Refs, &keys::write(write))
}

/// Since when a stream waits to be reclaimed.
pub(crate) fn ending_since(rows: &dyn ReadRows, write: WriteId) -> Result<Option<u64>, RowsError> {
    get(rows, Family::Reclaim, &keys::reclaim_by_write(write))
}

/// True when a stream is too old to be committed.
pub(crate) fn outlived(write: WriteId, time_ms: u64) -> bool {
    write.made_ms().saturating_add(STREAM_LIFE_MS) < time_ms
}

/// What the log says of a stream (DUR-3).
pub(crate) fn life(rows: &dyn ReadRows, write: WriteId, time_ms: u64) -> Result<Life, RowsError> {
    let name = keys::write(write);
    if rows.get(Family::Refs, &name)?.is_some() {
        return Ok(Life::Referenced);
    }
    if rows.get(Family::Condemned, &name)?.is_some() {
        return Ok(Life::Condemned);
    }
    if ending_since(rows, write)?.is_some() {
        return Ok(Life::Ending);
    }
    Ok(if outlived(write, time_ms) {
        Life::Condemned
    } else {
        Life::Unknown
    })
}

/// Why there is no such object.
pub(crate) fn absent(selector: VersionSelector) -> Refusal {
    match selector {
        VersionSelector::Latest => Refusal::NoSuchKey,
        _ => Refusal::NoSuchVersion,
    }
}

/// Why a delete marker is no object.
pub(crate) fn hidden(selector: VersionSelector, marker: &MarkerRow) -> Refusal {
    match selector {
        VersionSelector::Latest if marker.extensions.version_id().is_some() => Refusal::NoSuchKey,
        VersionSelector::Latest => Refusal::Deleted {
            marker: marker.seq,
            null: marker.null,
        },
        _ => Refusal::IsDeleteMarker,
    }
}

pub(crate) fn bucket_by_id(rows: &dyn ReadRows, id: BucketId) -> Result<Option<BucketInfo>, RowsError> {
    get(rows, Family::Names, &keys::bucket_by_id(id))
}

pub(crate) fn bucket_named(rows: &dyn ReadRows, project: &str, name: &str) -> Result<Option<BucketInfo>, RowsError> {
    bucket_pointed_to(rows, &keys::bucket_by_name(project, name))
}

pub(crate) fn bucket_globally_named(rows: &dyn ReadRows, name: &str) -> Result<Option<BucketInfo>, RowsError> {
    bucket_pointed_to(rows, &keys::bucket_by_global_name(name))
}

fn bucket_pointed_to(rows: &dyn ReadRows, name: &[u8]) -> Result<Option<BucketInfo>, RowsError> {
    match get(rows, Family::Names, name)? {
        Some(id) => bucket_by_id(rows, id),
        None => Ok(None),
    }
}
