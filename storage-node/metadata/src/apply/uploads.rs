//! Multipart uploads. UploadPart, Complete and Abort of one upload are log entries of one shard, so they are totally ordered: a
//! part after Complete or Abort is refused, and the last part committed under a number wins.

use ids::{BucketId, MultipartId};

use super::conditions::check;
use super::conditions::{check_key, check_metadata};
use super::objects::{add_object, next_place};
use super::shard::{Fault, Shard};
use super::{buckets, changes, endings, foreign, locks, quota, streams};
use crate::command::{Command, CompletedPart, Condition, NewUpload};
use crate::extensions::Extensions;
use crate::model::{
    Body, Checksum, ChecksumAlgorithm, ChecksumKind, ManifestRow, ObjectRow, PartRow, UploadRow, UploadState,
    Versioning,
};
use crate::multipart::multipart_etag;
use crate::outbox::EventKind;
use crate::reply::{Done, Refusal};
use crate::rows::{Family, ReadRows, RowsError};
use crate::values::CompletedRow;
use crate::{PARTS_MAX, keys, read};

pub(crate) fn create(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    upload: MultipartId,
    owner: &str,
    new: NewUpload,
) -> Result<Done, Fault> {
    check_key(key)?;
    check_metadata(&[&new.attributes, &new.user, &new.tags])?;
    shard.writable(bucket)?;
    if is_known(shard, upload)? {
        return Err(Fault::invalid("the upload id is in use"));
    }
    buckets::check_encrypted(shard, bucket, &new.extensions)?;
    // The default retention begins when the upload is completed.
    locks::of_new_version(shard, bucket, &new.attributes, &new.extensions, &Condition::Always)?;
    let replaces = read::current(&shard.rows, bucket, key)?.is_some();
    quota::check(shard, bucket, &Condition::Always, replaces, 1)?;
    let row = UploadRow {
        id: upload,
        created_ms: shard.now_ms(),
        owner: owner.to_owned(),
        attributes: new.attributes,
        user: new.user,
        tags: new.tags,
        checksum: new.checksum,
        state: UploadState::Open,
        extensions: new.extensions,
    };
    shard.put(Family::Uploads, keys::upload(bucket, key, upload), &row);
    shard.put(Family::Uploads, keys::open_id(upload), &());
    shard.totals_mut(bucket)?.uploads += 1;
    Ok(Done::UploadCreated(upload))
}

/// Parts and manifests stand under the id alone, so an id that is in use anywhere is not used again.
pub(crate) fn is_known(shard: &Shard<'_>, upload: MultipartId) -> Result<bool, RowsError> {
    let rows = &shard.rows;
    Ok(rows.get(Family::Uploads, &keys::open_id(upload))?.is_some()
        || rows.get(Family::Uploads, &keys::completed(upload))?.is_some()
        || rows.get(Family::Manifests, &keys::manifest(upload))?.is_some()
        || !read::part_numbers(rows, upload, 1)?.is_empty())
}

pub(crate) fn commit_part(shard: &mut Shard<'_>, command: &Command, extensions: Extensions) -> Result<Done, Fault> {
    let (Command::CommitPart {
        bucket,
        key,
        upload,
        number,
        stored,
        md5,
        checksum,
    }
    | Command::CommitExtendedPart {
        bucket,
        key,
        upload,
        number,
        stored,
        md5,
        checksum,
        ..
    }) = command
    else {
        return Err(Fault::invalid("not a part"));
    };
    check_key(key)?;
    if *number == 0 || *number > PARTS_MAX {
        return Err(Fault::invalid("a part number is 1 to 10000"));
    }
    shard.writable(*bucket)?;
    let row = open(shard, *bucket, key, *upload)?;
    if let (Some((algorithm, _)), Some(checksum)) = (row.checksum, checksum)
        && checksum.algorithm != algorithm
    {
        return Err(Fault::invalid(
            "the part's checksum is of another algorithm than the upload's",
        ));
    }
    if extensions.is_encrypted() != row.extensions.is_encrypted() {
        return Err(Fault::invalid("the part is not encrypted like its upload"));
    }
    streams::check_commit(shard, stored)?;
    let replaced: Option<PartRow> = read::get(&shard.rows, Family::Parts, &keys::part(*upload, *number))?;
    let bytes = quota::with_part(
        shard,
        *bucket,
        *upload,
        replaced.as_ref(),
        extensions.size_of(stored.stream.size),
    )?;
    streams::commit(shard, *bucket, stored);
    if let Some(part) = replaced {
        streams::release_stream(shard, part.stream.write, shard.now_ms())?;
    }
    let modified_ms = shard.now_ms();
    let part = PartRow {
        number: *number,
        stream: stored.stream.clone(),
        md5: *md5,
        checksum: checksum.clone(),
        modified_ms,
        extensions,
    };
    shard.put(Family::Parts, keys::part(*upload, *number), &part);
    quota::note_parts(shard, *upload, bytes);
    Ok(Done::PartCommitted { modified_ms })
}

pub(crate) fn complete(shard: &mut Shard<'_>, command: &Command) -> Result<Done, Fault> {
    let Command::CompleteUpload {
        bucket,
        key,
        upload,
        parts,
        condition,
        part_bytes_min,
        checksum,
        owner,
    } = command
    else {
        return Err(Fault::invalid("not a completion"));
    };
    check_key(key)?;
    let versioning = shard.writable(*bucket)?;
    if let Some(object) = completed(shard, *bucket, key, *upload)? {
        return Ok(Done::Completed(object));
    }
    let row = open(shard, *bucket, key, *upload)?;
    let current = read::current(&shard.rows, *bucket, key)?;
    check(condition, current.as_ref())?;
    let modified_ms = changes::time_of(shard, *bucket, key, current.as_ref(), condition)?;
    // A client could otherwise get the lock and metadata of a foreign version for its own data.
    if row.extensions.upload_for() != condition.foreign().map(|foreign| foreign.seq) {
        return Err(Refusal::NoSuchUpload.into());
    }
    foreign::admit(shard, *bucket, key, condition, false)?;
    let part_bytes_min = condition.foreign().map_or(*part_bytes_min, |_| 0);
    let listed = choose_parts(shard, *upload, parts, row.checksum, part_bytes_min)?;
    check_checksum(checksum.as_ref(), row.checksum)?;
    let size = listed.iter().map(|part| part.size()).sum();
    quota::check(shard, *bucket, condition, current.is_some(), size)?;
    let extensions = locks::of_new_version(shard, *bucket, &row.attributes, &row.extensions, condition)?;

    let mut others = read::part_numbers(&shard.rows, *upload, usize::MAX)?;
    others.retain(|number| listed.binary_search_by_key(number, |part| part.number).is_err());
    endings::parts(shard, *upload, others, false)?;
    let manifest = ManifestRow {
        references: 1,
        parts: listed.iter().map(|part| (part.number, part.size())).collect(),
    };
    shard.put(Family::Manifests, keys::manifest(*upload), &manifest);
    let object = ObjectRow {
        seq: next_place(shard, *bucket, key, condition)?,
        null: versioning != Versioning::Enabled,
        modified_ms,
        size,
        etag: multipart_etag(listed.iter().map(|part| &part.md5)),
        checksum: checksum.clone(),
        body: Body::Manifest(*upload),
        owner: owner.clone(),
        attributes: row.attributes.clone(),
        user: row.user.clone(),
        tags: row.tags.clone(),
        extensions,
    };
    let object = add_object(shard, *bucket, key, current, condition, object, EventKind::Complete)?;
    remember(shard, *bucket, key, row, &object)?;
    Ok(Done::Completed(Box::new(object)))
}

/// AWS's checks in AWS's order: the list's order, then part by part presence, tags and size. Reads only what is listed, so
/// that a refusal is cheap.
fn choose_parts(
    shard: &Shard<'_>,
    upload: MultipartId,
    wanted: &[CompletedPart],
    asked: Option<(ChecksumAlgorithm, ChecksumKind)>,
    part_bytes_min: u64,
) -> Result<Vec<PartRow>, Fault> {
    if wanted.is_empty() || wanted.len() > usize::from(PARTS_MAX) {
        return Err(Fault::invalid("an object is made of 1 to 10000 parts"));
    }
    if wanted.windows(2).any(|pair| pair[0].number >= pair[1].number) {
        return Err(Refusal::InvalidPartOrder.into());
    }
    let listed = read::named_parts(&shard.rows, upload, wanted.iter().map(|part| part.number))?;
    for (index, want) in wanted.iter().enumerate() {
        let part = listed.get(index).ok_or(Refusal::InvalidPart(want.number))?;
        check_part(want, part, asked)?;
        let size = part.size();
        if size < part_bytes_min && index + 1 < wanted.len() {
            return Err(Refusal::EntityTooSmall {
                number: want.number,
                size,
            }
            .into());
        }
    }
    Ok(listed)
}

/// AWS: a wrong tag or checksum is an invalid part; a composite checksum needs every part's checksum in the request.
fn check_part(
    want: &CompletedPart,
    part: &PartRow,
    asked: Option<(ChecksumAlgorithm, ChecksumKind)>,
) -> Result<(), Fault> {
    let invalid = Err(Refusal::InvalidPart(want.number).into());
    if want.md5 != part.md5 {
        return invalid;
    }
    let stored = part.checksum.as_ref().map(|checksum| &checksum.value);
    if want.checksum.is_some() && want.checksum.as_ref() != stored {
        return invalid;
    }
    match asked {
        Some(_) if stored.is_none() => invalid,
        Some((_, ChecksumKind::Composite)) if want.checksum.is_none() => {
            Err(Refusal::Invalid(format!("the request names no checksum for part {}", want.number)).into())
        }
        _ => Ok(()),
    }
}

/// A checksum of another algorithm or kind than the upload was begun with is no checksum of this object.
fn check_checksum(given: Option<&Checksum>, asked: Option<(ChecksumAlgorithm, ChecksumKind)>) -> Result<(), Refusal> {
    match (given, asked) {
        (Some(given), Some(asked)) if (given.algorithm, given.kind) != asked => Err(Refusal::BadDigest),
        _ => Ok(()),
    }
}

pub(crate) fn abort(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8], upload: MultipartId) -> Result<Done, Fault> {
    check_key(key)?;
    shard.writable(bucket)?;
    open(shard, bucket, key, upload)?;
    let numbers = read::part_numbers(&shard.rows, upload, usize::MAX)?;
    endings::parts(shard, upload, numbers, false)?;
    close(shard, bucket, key, upload)?;
    shard.totals_mut(bucket)?.uploads -= 1;
    Ok(Done::Ok)
}

fn open(shard: &Shard<'_>, bucket: BucketId, key: &[u8], upload: MultipartId) -> Result<UploadRow, Fault> {
    read::open_upload(&shard.rows, bucket, key, upload)?.ok_or_else(|| Refusal::NoSuchUpload.into())
}

/// What an upload became, as long as it is remembered.
fn completed(
    shard: &Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    upload: MultipartId,
) -> Result<Option<Box<ObjectRow>>, RowsError> {
    let row = read::completed_upload(&shard.rows, bucket, key, upload, shard.now_ms())?;
    Ok(row.and_then(|row| match row.state {
        UploadState::Completed { object, .. } => Some(object),
        UploadState::Open => None,
    }))
}

fn close(shard: &mut Shard<'_>, bucket: BucketId, key: &[u8], upload: MultipartId) -> Result<(), RowsError> {
    shard.rows.remove(Family::Uploads, keys::upload(bucket, key, upload));
    shard.rows.remove(Family::Uploads, keys::open_id(upload));
    quota::forget_parts(shard, upload)
}

/// Turns the open upload into a remembered one.
fn remember(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    mut upload: UploadRow,
    object: &ObjectRow,
) -> Result<(), RowsError> {
    let (id, at_ms) = (upload.id, shard.now_ms());
    upload.state = UploadState::Completed {
        object: Box::new(object.clone()),
        at_ms,
    };
    close(shard, bucket, key, id)?;
    shard.put(
        Family::Uploads,
        keys::completed(id),
        &CompletedRow {
            bucket,
            key: key.to_vec(),
            upload,
        },
    );
    shard.put(Family::Uploads, keys::completed_at(at_ms, id), &());
    shard.totals_mut(bucket)?.uploads -= 1;
    Ok(())
}
