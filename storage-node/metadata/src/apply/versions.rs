//! How a key's versions move between row families.
//!
//! ```text
//! latest is an object:   Current(key) = it      Versions(key) = all older versions and markers, newest first
//! latest is a marker:    Current(key) absent    Versions(key) = the marker, then all older ones
//! no version:            neither
//! Nulls(key) = where in Versions the null version or null marker is; absent when it is the current object or none
//! Nulls(key, id) = the place of the version that has this id from another store
//! ```
//! A key has at most one null version or marker. Everything that leaves `Current` or `Versions` releases its bytes.
//!
//! A version is stored in exactly one place. So a plain listing reads only `Current` and costs the same with any number of
//! delete markers and old versions, and a PUT to an unversioned bucket writes one row. In exchange, deleting the current
//! version by its id must move the newest older version back, and a listing of versions merges two families.

use ids::BucketId;

use super::classes::{self, Count};
use super::shard::Shard;
use super::{changes, replicas, streams};
use crate::extensions::Extensions;
use crate::foreign::IdDigest;
use crate::model::{ObjectRow, VersionRow, Versioning};
use crate::read::Selected;
use crate::rows::{Family, RowsError};
use crate::values::NullRow;
use crate::{keys, read};

/// Adds a version as the key's latest.
pub(crate) fn push(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    current: Option<ObjectRow>,
    versioning: Versioning,
    row: &VersionRow,
) -> Result<(), RowsError> {
    hide_latest(shard, bucket, key, current, versioning)?;
    match row {
        VersionRow::Object(object) => set_current(shard, bucket, key, object),
        VersionRow::Marker(_) => add_noncurrent(shard, bucket, key, row),
    }
}

/// Ends any version. The next one becomes the latest if this one was.
pub(crate) fn end(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8], selected: &Selected) -> Result<(), RowsError> {
    match &selected.row {
        VersionRow::Object(object) if selected.current => end_current(shard, bucket, key, object)?,
        row => end_noncurrent(shard, bucket, key, row)?,
    }
    if selected.current || read::current(&shard.rows, bucket, key)?.is_none() {
        promote(shard, bucket, key)?;
    }
    Ok(())
}

pub(crate) fn rewrite(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8], row: &VersionRow, is_latest: bool) {
    match row {
        VersionRow::Object(object) if is_latest => shard.put(Family::Current, keys::current(bucket, key), object),
        row => shard.put(Family::Versions, keys::version(bucket, key, row.seq()), row),
    }
}

/// Removes the rows that point to a version that ends.
fn unlink(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8], extensions: &Extensions) -> Result<(), RowsError> {
    if let Some(id) = extensions.version_id() {
        shard
            .rows
            .remove(Family::Nulls, keys::foreign_id(bucket, key, IdDigest::of(&id)));
    }
    replicas::forget(shard, bucket, extensions)
}

/// Makes way for a new latest version: `current` becomes noncurrent, or ends when the newcomer replaces the null
/// version. Afterwards the key has no row in `Current`.
fn hide_latest(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    current: Option<ObjectRow>,
    versioning: Versioning,
) -> Result<(), RowsError> {
    let replaces_null = versioning != Versioning::Enabled;
    match current {
        Some(object) if object.null && replaces_null => return end_current(shard, bucket, key, &object),
        Some(object) => hide_current(shard, bucket, key, object)?,
        None => {}
    }
    // A bucket whose versioning was never on has no noncurrent versions to look for.
    if versioning == Versioning::Suspended {
        end_noncurrent_null(shard, bucket, key)?;
    }
    Ok(())
}

/// Makes an object the current one. The place must be free (see [`hide_latest`]).
fn set_current(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8], object: &ObjectRow) -> Result<(), RowsError> {
    shard.put(Family::Current, keys::current(bucket, key), object);
    let totals = shard.totals_mut(bucket)?;
    totals.objects += 1;
    totals.bytes += object.size;
    classes::count(shard, bucket, object, true, Count::Add)?;
    changes::written(shard, bucket, key)
}

/// Ends the current object: its row and its bytes.
pub(crate) fn end_current(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    object: &ObjectRow,
) -> Result<(), RowsError> {
    take_current(shard, bucket, key, object)?;
    unlink(shard, bucket, key, &object.extensions)?;
    streams::release(shard, bucket, key, object)
}

/// Ends a noncurrent version or marker: its row and its bytes.
fn end_noncurrent(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8], row: &VersionRow) -> Result<(), RowsError> {
    take_noncurrent(shard, bucket, key, row)?;
    unlink(shard, bucket, key, row.extensions())?;
    match row {
        VersionRow::Object(object) => streams::release(shard, bucket, key, object),
        VersionRow::Marker(_) => Ok(()),
    }
}

/// After the latest version ended: when the newest that remains is an object, it becomes the current one.
fn promote(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8]) -> Result<(), RowsError> {
    let newest = read::newest_noncurrent(&shard.rows, bucket, key)?;
    if let Some(row @ VersionRow::Object(_)) = newest {
        take_noncurrent(shard, bucket, key, &row)?;
        if let VersionRow::Object(object) = row {
            set_current(shard, bucket, key, &object)?;
        }
    }
    Ok(())
}

fn hide_current(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8], object: ObjectRow) -> Result<(), RowsError> {
    take_current(shard, bucket, key, &object)?;
    add_noncurrent(shard, bucket, key, &VersionRow::Object(object))
}

fn end_noncurrent_null(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8]) -> Result<(), RowsError> {
    let Some(seq) = read::null_row(&shard.rows, bucket, key)? else {
        return Ok(());
    };
    let row_key = keys::version(bucket, key, seq);
    match read::get(&shard.rows, Family::Versions, &row_key)? {
        Some(row) => end_noncurrent(shard, bucket, key, &row),
        None => Err(read::damaged(
            Family::Nulls,
            &row_key,
            &"it names a version that is not there",
        )),
    }
}

pub(crate) fn add_noncurrent(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    row: &VersionRow,
) -> Result<(), RowsError> {
    shard.put(Family::Versions, keys::version(bucket, key, row.seq()), row);
    if row.is_null() {
        shard.put(
            Family::Nulls,
            keys::versions_of(bucket, key),
            &NullRow { seq: row.seq() },
        );
    }
    let totals = shard.totals_mut(bucket)?;
    totals.noncurrent += 1;
    totals.noncurrent_bytes += size_of_version(row);
    row.object().map_or(Ok(()), |object| {
        classes::count(shard, bucket, object, false, Count::Add)
    })
}

fn take_current(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8], object: &ObjectRow) -> Result<(), RowsError> {
    shard.rows.remove(Family::Current, keys::current(bucket, key));
    let totals = shard.totals_mut(bucket)?;
    totals.objects -= 1;
    totals.bytes -= object.size;
    classes::count(shard, bucket, object, true, Count::Remove)
}

fn take_noncurrent(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8], row: &VersionRow) -> Result<(), RowsError> {
    shard
        .rows
        .remove(Family::Versions, keys::version(bucket, key, row.seq()));
    if row.is_null() {
        shard.rows.remove(Family::Nulls, keys::versions_of(bucket, key));
    }
    let totals = shard.totals_mut(bucket)?;
    totals.noncurrent -= 1;
    totals.noncurrent_bytes -= size_of_version(row);
    row.object().map_or(Ok(()), |object| {
        classes::count(shard, bucket, object, false, Count::Remove)
    })
}

fn size_of_version(row: &VersionRow) -> u64 {
    match row {
        VersionRow::Object(object) => object.size,
        VersionRow::Marker(_) => 0,
    }
}
