//! Objects: put, delete, copy, tags and metadata, by AWS's rules for unversioned, versioned and suspended buckets.

use ids::{BucketId, Seq};

use super::conditions::{check, check_key, check_metadata};
use super::shard::{Fault, Shard};
use super::{buckets, changes, foreign, locks, queues, quota, replicas, streams, versions};
use crate::command::{Command, Condition, NewBody, NewObject};
use crate::encryption::NOT_SHAREABLE;
use crate::extensions::Extensions;
use crate::foreign::Stamps;
use crate::lock::Attempt;
use crate::model::{Attributes, Body, MarkerRow, ObjectRow, VersionRow, VersionSelector, Versioning};
use crate::outbox::EventKind;
use crate::reply::{DeleteDone, Done, PutDone, Refusal};
use crate::rows::RowsError;
use crate::{INLINE_BYTES_MAX, RELEASE_0_4_SINCE, VOLUME_INLINE_BYTES_MAX, VOLUME_PROJECT, read};

pub(crate) fn put(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    condition: &Condition,
    new: &NewObject,
) -> Result<PutDone, Fault> {
    check_key(key)?;
    check_metadata(&[&new.attributes, &new.user, &new.tags])?;
    let versioning = shard.writable(bucket)?;
    let current = read::current(&shard.rows, bucket, key)?;
    check(condition, current.as_ref())?;
    let modified_ms = changes::time_of(shard, bucket, key, current.as_ref(), condition)?;
    foreign::admit(shard, bucket, key, condition, false)?;
    buckets::check_encrypted(shard, bucket, &new.extensions)?;
    let is_of_volume = new.owner == VOLUME_PROJECT && shard.applies(RELEASE_0_4_SINCE);
    let inline_max = if is_of_volume {
        VOLUME_INLINE_BYTES_MAX
    } else {
        INLINE_BYTES_MAX
    };
    let (body, stored_bytes) = match &new.body {
        NewBody::Inline(bytes) if new.extensions.size_of(bytes.len() as u64) > inline_max as u64 => {
            return Err(Fault::invalid("the bytes are too many to be kept inline"));
        }
        NewBody::Inline(bytes) => (Body::Inline, bytes.len() as u64),
        NewBody::Stored(stored) => {
            streams::check_commit(shard, stored)?;
            (Body::Stream(stored.stream.clone()), stored.stream.size)
        }
    };
    let size = new.extensions.size_of(stored_bytes);
    quota::check(shard, bucket, condition, current.is_some(), size)?;
    let extensions = locks::of_new_version(shard, bucket, &new.attributes, &new.extensions, condition)?;
    let object = ObjectRow {
        seq: next_place(shard, bucket, key, condition)?,
        null: versioning != Versioning::Enabled,
        modified_ms,
        size,
        etag: new.etag,
        checksum: new.checksum.clone(),
        body,
        owner: new.owner.clone(),
        attributes: new.attributes.clone(),
        user: new.user.clone(),
        tags: new.tags.clone(),
        extensions,
    };
    let kind = new.extensions.cause().unwrap_or(EventKind::Put);
    let object = add_object(shard, bucket, key, current, condition, object, kind)?;
    match &new.body {
        NewBody::Inline(bytes) => streams::put_inline(shard, bucket, key, &object, bytes),
        NewBody::Stored(stored) => streams::commit(shard, bucket, stored),
    }
    Ok(put_done(&object, versioning, None))
}

/// The place of a new version. Taken only when the command can no longer be refused.
pub(crate) fn next_place(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    condition: &Condition,
) -> Result<Seq, RowsError> {
    Ok(match (condition.foreign(), foreign::salt(shard, bucket)?) {
        (Some(foreign), _) => foreign.seq,
        (None, None) => shard.next_seq(),
        (None, Some(salt)) => {
            let latest = read::select(&shard.rows, bucket, key, VersionSelector::Latest)?;
            foreign::dated_after(shard, salt, latest.map_or(Seq(0), |latest| latest.row.seq()))
        }
    })
}

/// Adds an object to its key's versions, and returns it as it is stored.
pub(crate) fn add_object(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    current: Option<ObjectRow>,
    condition: &Condition,
    object: ObjectRow,
    kind: EventKind,
) -> Result<ObjectRow, RowsError> {
    match add_version(shard, bucket, key, current, condition, VersionRow::Object(object), kind)? {
        VersionRow::Object(object) => Ok(object),
        VersionRow::Marker(_) => unreachable!("a version keeps its kind"),
    }
}

fn add_version(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    current: Option<ObjectRow>,
    condition: &Condition,
    mut row: VersionRow,
    kind: EventKind,
) -> Result<VersionRow, RowsError> {
    if let Some(foreign) = condition.foreign() {
        foreign::insert(shard, bucket, key, foreign, &mut row)?;
    } else {
        let versioning = shard.config(bucket)?.versioning;
        replicas::replicate(shard, bucket, key, &mut row)?;
        versions::push(shard, bucket, key, current, versioning, &row)?;
    }
    queues::notify(shard, bucket, key, kind, &row)?;
    Ok(row)
}

fn put_done(object: &ObjectRow, versioning: Versioning, copied: Option<Box<ObjectRow>>) -> PutDone {
    PutDone {
        seq: object.seq,
        null: object.null,
        versioned: versioning != Versioning::Off,
        modified_ms: object.modified_ms,
        copied,
    }
}

pub(crate) fn delete(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    version: VersionSelector,
    condition: &Condition,
    owner: &str,
    attempt: Attempt,
) -> Result<DeleteDone, Fault> {
    check_key(key)?;
    let versioning = shard.writable(bucket)?;
    let done = match version {
        VersionSelector::Latest => delete_latest(shard, bucket, key, condition, owner, versioning)?,
        _ => delete_version(shard, bucket, key, version, condition, attempt)?,
    };
    let (version, marker) = done.map_or((None, false), |(row, marker)| (Some(row), marker));
    Ok(DeleteDone {
        version,
        marker,
        versioned: versioning != Versioning::Off,
    })
}

type Ended = Option<((Seq, bool), bool)>;

/// Without versioning the object ends; else a delete marker hides it, also where there was nothing (AWS).
fn delete_latest(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    condition: &Condition,
    owner: &str,
    versioning: Versioning,
) -> Result<Ended, Fault> {
    let current = read::current(&shard.rows, bucket, key)?;
    check(condition, current.as_ref())?;
    let at_ms = changes::time_of(shard, bucket, key, current.as_ref(), condition)?;
    foreign::admit(shard, bucket, key, condition, true)?;
    if current.is_some() && condition.foreign().is_none() || matches!(condition, Condition::WrittenAt(_)) {
        changes::deleted(shard, bucket, key, at_ms)?;
    }
    if versioning == Versioning::Off {
        let Some(object) = current else { return Ok(None) };
        versions::end_current(shard, bucket, key, &object)?;
        let ended = (object.seq, object.null);
        queues::notify(shard, bucket, key, EventKind::Delete, &VersionRow::Object(object))?;
        return Ok(Some((ended, false)));
    }
    // A later scan for versions to replicate must leave it out too.
    let is_by_rule = shard.is_expiring && foreign::salt(shard, bucket)?.is_some();
    let marker = VersionRow::Marker(MarkerRow {
        seq: match current.as_ref().filter(|_| is_by_rule) {
            // It must not hide a newer version that is still on its way from another site.
            Some(expired) => Seq(expired.seq.0 + 1),
            None => next_place(shard, bucket, key, condition)?,
        },
        null: versioning == Versioning::Suspended,
        modified_ms: at_ms,
        owner: owner.to_owned(),
        extensions: Extensions::default().with_cause(is_by_rule.then_some(EventKind::ExpirationMarker)),
    });
    let marker = add_version(shard, bucket, key, current, condition, marker, EventKind::DeleteMarker)?;
    Ok(Some(((marker.seq(), marker.is_null()), true)))
}

/// Ends one version for good. A version that does not exist is no error (AWS: 204), unless a condition needs it.
fn delete_version(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    version: VersionSelector,
    condition: &Condition,
    attempt: Attempt,
) -> Result<Ended, Fault> {
    let Some(selected) = read::select(&shard.rows, bucket, key, version)? else {
        check(condition, None).map_err(|_| Refusal::NoSuchVersion)?;
        return Ok(None);
    };
    let row = &selected.row;
    foreign::check_removal(shard, bucket, condition, row)?;
    match row {
        VersionRow::Object(object) => {
            check(condition, Some(object))?;
            locks::check_unprotected(object, attempt)?;
        }
        VersionRow::Marker(_) => check(condition, None)?,
    }
    versions::end(shard, bucket, key, &selected)?;
    queues::notify(shard, bucket, key, EventKind::Delete, row)?;
    if let (VersionRow::Object(object), true) = (row, selected.current)
        && read::current(&shard.rows, bucket, key)?.is_none()
    {
        let at_ms = changes::time_of(shard, bucket, key, Some(object), &Condition::Always)?;
        changes::deleted(shard, bucket, key, at_ms)?;
    }
    Ok(Some(((row.seq(), row.is_null()), matches!(row, VersionRow::Marker(_)))))
}

pub(crate) fn copy(shard: &mut Shard<'_>, command: &Command) -> Result<Done, Fault> {
    let Command::CopyObject {
        source_bucket,
        source_key,
        source_version,
        source_condition,
        bucket,
        key,
        condition,
        changes: replaced,
        owner,
    } = command
    else {
        return Err(Fault::invalid("not a copy"));
    };
    check_key(source_key)?;
    check_key(key)?;
    shard.writable(*source_bucket)?;
    let versioning = shard.writable(*bucket)?;
    let source = object_of(shard, *source_bucket, source_key, *source_version)?.0;
    check(source_condition, Some(&source))?;
    if !replaced.extensions.can_share(&source.extensions) {
        return Err(Refusal::InvalidBucketState(NOT_SHAREABLE.to_owned()).into());
    }
    buckets::check_encrypted(shard, *bucket, &replaced.extensions)?;
    let current = read::current(&shard.rows, *bucket, key)?;
    check(condition, current.as_ref())?;
    let modified_ms = changes::time_of(shard, *bucket, key, current.as_ref(), condition)?;
    foreign::admit(shard, *bucket, key, condition, false)?;
    let (attributes, user) = replaced
        .metadata
        .clone()
        .unwrap_or_else(|| (source.attributes.clone(), source.user.clone()));
    let tags = replaced.tags.clone().unwrap_or_else(|| source.tags.clone());
    check_metadata(&[&attributes, &user, &tags])?;
    quota::check(shard, *bucket, condition, current.is_some(), source.size)?;
    let extensions = locks::of_new_version(shard, *bucket, &attributes, &replaced.extensions, condition)?;
    let inline = read::inline(&shard.rows, *source_bucket, source_key, &source)?;
    // The new reference comes first: a copy onto itself must not end the stream it keeps.
    streams::share(shard, &source.body)?;
    let object = ObjectRow {
        seq: next_place(shard, *bucket, key, condition)?,
        null: versioning != Versioning::Enabled,
        modified_ms,
        owner: owner.clone(),
        attributes,
        user,
        tags,
        extensions,
        ..source
    };
    let object = add_object(shard, *bucket, key, current, condition, object, EventKind::Copy)?;
    if let Some(bytes) = inline {
        streams::put_inline(shard, *bucket, key, &object, &bytes);
    }
    Ok(Done::Put(put_done(&object, versioning, Some(Box::new(object.clone())))))
}

pub(crate) fn set_tags(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    version: VersionSelector,
    tags: &Attributes,
) -> Result<Done, Fault> {
    check_key(key)?;
    shard.writable(bucket)?;
    let (mut object, current) = object_of(shard, bucket, key, version)?;
    check_metadata(&[&object.attributes, &object.user, tags])?;
    object.tags.clone_from(tags);
    let kind = foreign::tag_event(&object);
    let row = save_change(shard, bucket, key, object, current, |stamps| &mut stamps.tags)?;
    queues::notify(shard, bucket, key, kind, &row)?;
    Ok(Done::Ok)
}

/// A POST of Swift also moves the object's time.
pub(crate) fn set_metadata(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    attributes: &Attributes,
    user: &Attributes,
) -> Result<Done, Fault> {
    check_key(key)?;
    shard.writable(bucket)?;
    let (mut object, current) = object_of(shard, bucket, key, VersionSelector::Latest)?;
    check_metadata(&[attributes, user, &object.tags])?;
    locks::check_new_attributes(shard, bucket, &object, attributes)?;
    object.attributes.clone_from(attributes);
    object.user.clone_from(user);
    object.modified_ms = changes::time_of(shard, bucket, key, Some(&object), &Condition::Always)?;
    save_change(shard, bucket, key, object, current, |stamps| &mut stamps.metadata)?;
    changes::written(shard, bucket, key)?;
    Ok(Done::Ok)
}

/// As [`set_metadata`], but the headers named by `kept` stay as they are in the version that is changed.
pub(crate) fn post(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    attributes: &Attributes,
    user: &Attributes,
    kept: &[String],
) -> Result<Done, Fault> {
    check_key(key)?;
    shard.writable(bucket)?;
    let (object, _) = object_of(shard, bucket, key, VersionSelector::Latest)?;
    let stays = |name: &str| {
        let named = |kept: &String| name == kept || (kept.ends_with('/') && name.starts_with(kept.as_str()));
        kept.iter().any(named) && attributes.iter().all(|(given, _)| given != name)
    };
    let mut merged: Attributes = object.attributes.into_iter().filter(|(name, _)| stays(name)).collect();
    merged.extend(attributes.iter().cloned());
    set_metadata(shard, bucket, key, &merged, user)
}

/// Deletes what carries the mark, and nothing that was written over it meanwhile.
pub(crate) fn delete_marked(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    attribute: &(String, String),
    owner: &str,
) -> Result<DeleteDone, Fault> {
    check_key(key)?;
    let versioning = shard.writable(bucket)?;
    let marked = read::current(&shard.rows, bucket, key)?.is_some_and(|object| object.attributes.contains(attribute));
    if marked {
        return delete(
            shard,
            bucket,
            key,
            VersionSelector::Latest,
            &Condition::Always,
            owner,
            Attempt::default(),
        );
    }
    Ok(DeleteDone {
        version: None,
        marker: false,
        versioned: versioning != Versioning::Off,
    })
}

pub(crate) fn rewrite(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8], object: ObjectRow, current: bool) {
    versions::rewrite(shard, bucket, key, &VersionRow::Object(object), current);
}

/// As [`rewrite`], for a change that replicas follow.
pub(crate) fn save_change(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    object: ObjectRow,
    current: bool,
    part: impl FnOnce(&mut Stamps) -> &mut u64,
) -> Result<VersionRow, RowsError> {
    let mut row = VersionRow::Object(object);
    foreign::stamp(shard, bucket, &mut row, |stamps| vec![part(stamps)])?;
    replicas::replicate(shard, bucket, key, &mut row)?;
    versions::rewrite(shard, bucket, key, &row, current);
    Ok(row)
}

/// The object a request means, and whether it is the current one.
pub(crate) fn object_of(
    shard: &Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    version: VersionSelector,
) -> Result<(ObjectRow, bool), Fault> {
    let found = read::select(&shard.rows, bucket, key, version)?;
    let selected = found.ok_or_else(|| read::absent(version))?;
    match selected.row {
        VersionRow::Object(object) => Ok((object, selected.current)),
        VersionRow::Marker(marker) => Err(read::hidden(version, &marker).into()),
    }
}
