//! The rules for versions from another store; see [`crate::foreign`].

use ids::{BucketId, Seq};

use super::conditions::{check_key, check_metadata};
use super::shard::{Fault, Shard};
use super::{changes, clock, locks, queues, replicas, versions};
use crate::codec::decode_row;
use crate::command::Condition;
use crate::foreign::{
    AHEAD, CONFLICT, COUNTER_BITS, DATED_DOCUMENT, Foreign, IMPORT_DOCUMENT, IdDigest, Origin, SUPERSEDED, Stamps,
    UpdateForeign, is_version_id, seq_at,
};
use crate::lock::{Attempt, BucketLock, LockChange, LockRefusal, Mode, ObjectLock, Retention};
use crate::model::{ObjectRow, VersionRow, VersionSelector, Versioning};
use crate::outbox::EventKind;
use crate::read::{self, Selected};
use crate::reply::{Done, Refusal};
use crate::rows::{Family, RowsError};
use crate::values::NullRow;
use crate::{RELEASE_0_4_SINCE, WRITTEN_AHEAD_MS, keys};

/// A shard's counter stays below this, and a dated `seq` since 1979 is above it.
const DATED_MIN: Seq = Seq(1 << 60);

fn refused(why: &str) -> Fault {
    Refusal::InvalidBucketState(why.to_owned()).into()
}

/// The salt of a bucket whose versions are ordered by time.
pub(crate) fn salt(shard: &mut Shard<'_>, bucket: BucketId) -> Result<Option<u32>, RowsError> {
    let salt = shard
        .config(bucket)?
        .documents
        .get(DATED_DOCUMENT)
        .and_then(|bytes| decode_row(bytes).ok());
    Ok(salt.filter(|_| shard.applies(RELEASE_0_4_SINCE)))
}

/// A dated `seq` above `earlier`, which may be from a site whose clock is ahead.
pub(crate) fn dated_after(shard: &mut Shard<'_>, salt: u32, earlier: Seq) -> Seq {
    let counter = shard.next_seq().0.wrapping_add(salt.into()) % (1 << COUNTER_BITS);
    let ms = shard.now_ms().max(earlier.0 >> COUNTER_BITS);
    let at = |ms| Seq(seq_at(ms).0 | counter);
    if at(ms) > earlier { at(ms) } else { at(ms + 1) }
}

fn check_writer(shard: &mut Shard<'_>, bucket: BucketId, foreign: &Foreign) -> Result<(), Fault> {
    let (versioning, is_dated) = (shard.writable(bucket)?, salt(shard, bucket)?.is_some());
    let import = shard
        .config(bucket)?
        .documents
        .get(IMPORT_DOCUMENT)
        .and_then(|bytes| decode_row(bytes).ok());
    let Stamps {
        tags,
        retention,
        legal_hold,
        metadata,
    } = foreign.stamps;
    let latest = [
        foreign.seq.0,
        seq_at(foreign.modified_ms).0,
        tags,
        retention,
        legal_hold,
        metadata,
    ]
    .into_iter()
    .max();
    match foreign.origin {
        Origin::Import { run, .. } if import != Some(run) => Err(refused(SUPERSEDED)),
        _ if !is_dated => Err(refused("the bucket accepts no versions from another store")),
        Origin::Replica if versioning != Versioning::Enabled => Err(refused("enable the bucket's versioning")),
        _ if latest > Some(seq_at(shard.now_ms().saturating_add(WRITTEN_AHEAD_MS)).0) => Err(refused(AHEAD)),
        _ if foreign.id.as_ref().is_some_and(|id| foreign.null || !is_version_id(id)) => {
            Err(refused("the version id is malformed"))
        }
        _ => Ok(()),
    }
}

fn is_imported(row: &VersionRow) -> bool {
    matches!(row.extensions().origin(), Some(Origin::Import { .. }))
}

/// Checks that a foreign version may be added. A replica that exists gets `PreconditionFailed`.
pub(crate) fn admit(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    condition: &Condition,
    is_marker: bool,
) -> Result<(), Fault> {
    let Some(foreign) = condition.foreign() else {
        return Ok(());
    };
    check_writer(shard, bucket, foreign)?;
    if (is_marker || !foreign.null) && shard.writable(bucket)? == Versioning::Off {
        return Err(refused("enable the bucket's versioning"));
    }
    let select = |selector| read::select(&shard.rows, bucket, key, selector).map(|found| found.map(|found| found.row));
    let (same_id, latest) = (select(named(foreign))?, select(VersionSelector::Latest)?);
    match &same_id {
        Some(_) if foreign.origin == Origin::Replica => return Err(Refusal::PreconditionFailed.into()),
        Some(row) if !is_imported(row) => return Err(refused(CONFLICT)),
        Some(VersionRow::Object(object)) => locks::check_unprotected(object, Attempt::default())?,
        _ => {}
    }
    let is_taken =
        read::version_at(&shard.rows, bucket, key, foreign.seq)?.is_some_and(|other| Some(other.row) != same_id);
    let is_out_of_order = latest.is_some_and(|latest| match foreign.origin {
        Origin::Import { .. } => latest.seq() < foreign.seq && !is_imported(&latest),
        // Counters of two clusters say nothing about the order of what both had before they replicated.
        Origin::Replica => {
            latest.seq() < DATED_MIN
                && latest.extensions().origin().is_none()
                && latest.extensions().cause().is_none()
                && latest.seq().cmp(&foreign.seq) == foreign.modified_ms.cmp(&latest.modified_ms())
        }
    });
    if is_taken || is_out_of_order {
        Err(refused(CONFLICT))
    } else {
        Ok(())
    }
}

/// Also finds a local version whose id has the same text.
fn named(foreign: &Foreign) -> VersionSelector {
    foreign
        .id
        .as_deref()
        .and_then(VersionSelector::parse)
        .unwrap_or(foreign.selector())
}

/// Only an import removes versions, and only its own.
pub(crate) fn check_removal(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    condition: &Condition,
    row: &VersionRow,
) -> Result<(), Fault> {
    match condition.foreign() {
        Some(foreign) if foreign.origin == Origin::Replica || !is_imported(row) => Err(refused(CONFLICT)),
        Some(foreign) => check_writer(shard, bucket, foreign),
        None => Ok(()),
    }
}

/// Puts an admitted version into its place.
pub(crate) fn insert(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    foreign: &Foreign,
    row: &mut VersionRow,
) -> Result<(), RowsError> {
    let kept = (foreign.seq, foreign.null, foreign.modified_ms);
    match row {
        VersionRow::Object(object) => {
            (object.seq, object.null, object.modified_ms) = kept;
            object.etag = foreign.etag.unwrap_or(object.etag);
        }
        VersionRow::Marker(marker) => (marker.seq, marker.null, marker.modified_ms) = kept,
    }
    row.extend(|extensions| foreign.added_to(extensions));
    if let Some(replaced) = read::select(&shard.rows, bucket, key, named(foreign))? {
        versions::end(shard, bucket, key, &replaced)?;
    }
    if let Some(id) = &foreign.id {
        shard.put(
            Family::Nulls,
            keys::foreign_id(bucket, key, IdDigest::of(id)),
            &NullRow { seq: foreign.seq },
        );
    }
    match foreign.origin {
        Origin::Replica => row.extend(|extensions| extensions.with_arrived_ms(shard.now_ms())),
        Origin::Import { .. } => replicas::replicate(shard, bucket, key, row)?,
    }
    let current = match read::select(&shard.rows, bucket, key, VersionSelector::Latest)?.map(|latest| latest.row) {
        Some(latest) if latest.seq() > foreign.seq => return versions::add_noncurrent(shard, bucket, key, row),
        Some(VersionRow::Object(current)) => Some(current),
        _ => None,
    };
    if current.is_some() && row.object().is_none() {
        changes::deleted(shard, bucket, key, shard.now_ms())?;
    }
    versions::push(shard, bucket, key, current, Versioning::Enabled, row)
}

pub(crate) fn update(shard: &mut Shard<'_>, command: &UpdateForeign) -> Result<Done, Fault> {
    let UpdateForeign {
        key, version, details, ..
    } = command;
    let bucket = command.bucket;
    check_key(key)?;
    check_writer(shard, bucket, version)?;
    let Selected { row, current } =
        read::select(&shard.rows, bucket, key, named(version))?.ok_or(Refusal::NoSuchVersion)?;
    let is_same = match version.origin {
        Origin::Import { .. } => is_imported(&row),
        Origin::Replica => row.object().map(|object| object.etag) == version.etag,
    };
    if !is_same || row.seq() != version.seq {
        return Err(refused(CONFLICT));
    }
    let VersionRow::Object(old) = row else {
        return Ok(Done::Ok);
    };
    if details.lock != ObjectLock::default() {
        BucketLock::of(shard.config(bucket)?).ok_or(LockRefusal::NotEnabled)?;
    }
    let new = merged(
        &old,
        command,
        clock::attempt(shard, command.clock_ms, command.bypass_governance)?,
    );
    check_metadata(&[&new.attributes, &new.user, &new.tags])?;
    let changed_tags = (new.tags != old.tags).then(|| tag_event(&new));
    let mut row = VersionRow::Object(new);
    if version.origin != Origin::Replica && row.object().map(ObjectRow::details) != Some(old.details()) {
        stamp(shard, bucket, &mut row, |stamps| {
            vec![
                &mut stamps.tags,
                &mut stamps.retention,
                &mut stamps.legal_hold,
                &mut stamps.metadata,
            ]
        })?;
        replicas::replicate(shard, bucket, key, &mut row)?;
    }
    versions::rewrite(shard, bucket, key, &row, current);
    if let Some(kind) = changed_tags {
        queues::notify(shard, bucket, key, kind, &row)?;
    }
    Ok(Done::Ok)
}

pub(crate) fn tag_event(object: &ObjectRow) -> EventKind {
    if object.tags.is_empty() {
        EventKind::DeleteTags
    } else {
        EventKind::PutTags
    }
}

/// Dates a change that is made here.
pub(crate) fn stamp(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    row: &mut VersionRow,
    changed: impl FnOnce(&mut Stamps) -> Vec<&mut u64>,
) -> Result<(), RowsError> {
    if let Some(salt) = salt(shard, bucket)? {
        let mut stamps = row.extensions().stamps();
        for stamp in changed(&mut stamps) {
            *stamp = dated_after(shard, salt, Seq(*stamp)).0;
        }
        row.extend(|extensions| extensions.with_stamps(stamps));
    }
    Ok(())
}

/// An import's source is always right. Between replicas the later change wins, except against a longer retention in compliance mode.
fn merged(old: &ObjectRow, command: &UpdateForeign, attempt: Attempt) -> ObjectRow {
    let UpdateForeign { version, details, .. } = command;
    let (mut new, mut stamps, mut lock) = (old.clone(), old.extensions.stamps(), old.extensions.lock());
    let is_import = version.origin != Origin::Replica;
    let wins = |ours: &mut u64, theirs: u64| std::mem::replace(ours, theirs.max(*ours)) < theirs || is_import;
    if wins(&mut stamps.tags, version.stamps.tags) {
        new.tags.clone_from(&details.tags);
    }
    if wins(&mut stamps.legal_hold, version.stamps.legal_hold) {
        lock.legal_hold = details.lock.legal_hold;
    }
    let is_binding = |theirs: Retention| theirs.mode == Mode::Compliance && theirs.until_ms > attempt.trusted_ms;
    if wins(&mut stamps.retention, version.stamps.retention) || details.lock.retention.is_some_and(is_binding) {
        lock = lock
            .changed(LockChange::Retention(details.lock.retention), attempt)
            .unwrap_or(lock);
    }
    let stays_locked = old.extensions.lock().protects(attempt) && lock.protects(attempt);
    if !stays_locked && wins(&mut stamps.metadata, version.stamps.metadata) {
        (new.attributes, new.user) = (details.attributes.clone(), details.user.clone());
        // An earlier date would make lifecycle rules apply sooner.
        new.modified_ms = version.modified_ms.max(if is_import { 0 } else { old.modified_ms });
    }
    new.extensions = new.extensions.with_lock(lock).with_stamps(stamps);
    if is_import {
        new.extensions = new.extensions.with_origin(version.origin);
    }
    new
}
