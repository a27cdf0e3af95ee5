//! The state machine: computes replies and changed rows from a shard's rows and a batch of commands. All decisions are made
//! here.
//!
//! It is pure: the same rows and batch give the same replies and changes on every replica. Its time is the *shard time*, the
//! largest timestamp that any leader has assigned, so it never goes back.
//!
//! # Exactly once (CON-1)
//! The reply to every command is stored under its request id. A retry within [`REQUEST_WINDOW_MS`] gets the first reply and
//! changes nothing. After that, the command is refused because of the timestamp in its id, whether or not its row was purged.
//! So purging only frees space and never changes an outcome. An id must be created when the command is first sent, not when the
//! client's body starts. Otherwise an hour-long PUT would be too old at its commit.
//!
//! # Why an object never references a removed blob (DUR-3)
//! A stream's blobs may be removed only while the shard reports the stream as
//! [`Life::Condemned`](crate::query::Life::Condemned).
//! 1. Condemned is final. A stream gets its first reference only from a commit that finds it neither condemned nor ending. So
//!    no commit succeeds after the entry that condemned it or removed its last reference.
//! 2. The condemned row may be purged only when no commit can succeed any more. Purging after a fixed 24 hours would be unsafe
//!    if a proxy paused for longer between its last blob and its commit. The request window does not help, because the proxy
//!    creates a fresh request id when it resumes. So a write id contains its creation time, and the commit of a stream older
//!    than [`STREAM_LIFE_MS`](crate::STREAM_LIFE_MS) in shard time is refused for its age alone. A condemned row is kept until
//!    its stream is that old; after that, the age check has the same effect. The id's time and the shard's time are the same on
//!    every replica, and the shard's only grows. A wrong clock on a proxy makes its own commits fail (an id from the past) or
//!    keeps the row longer (an id from the future, refused beyond [`STREAM_AHEAD_MS`](crate::STREAM_AHEAD_MS)), but never ends
//!    the condemned state early.
//! 3. A stream with references is never condemned. Its references are counted in the same entry that adds or removes them.

mod access;
mod bucket_records;
mod buckets;
mod changes;
mod classes;
mod clock;
mod conditions;
mod endings;
mod foreign;
mod lifecycle;
mod locks;
mod names;
mod objects;
mod purge;
mod queues;
mod quota;
mod records;
mod replicas;
mod shard;
mod short;
mod streams;
mod uploads;
mod versions;

#[cfg(test)]
pub(crate) mod tests;

use ids::{PolicyId, RequestId};
use shard::{Fault, Shard};

use crate::command::{Batch, Command, Envelope, NewUpload};
use crate::extensions::Extensions;
use crate::lock::Attempt;
use crate::reply::{Done, Refusal, Reply};
use crate::rows::{Family, ReadRows, RowChange, RowsError};
use crate::{REQUEST_WINDOW_MS, codec, keys, read};

pub use conditions::check as check_condition;

/// The largest number of streams, or of reclaim entries, one command may name.
pub const STREAMS_PER_COMMAND_MAX: usize = 10_000;
/// The largest size of an object's or upload's headers, user metadata and tags together, in bytes. AWS's own limits sum
/// up to 8 KiB of headers and 15 KiB of tags.
pub const METADATA_BYTES_MAX: usize = 32 << 10;
/// The largest size of a bucket's documents together, in bytes.
pub const DOCUMENTS_BYTES_MAX: usize = 1 << 20;
/// The largest size of a value of the system shard's records, in bytes.
pub const RECORD_BYTES_MAX: usize = 1 << 20;

/// Which commands a shard executes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShardKind {
    /// Shard 0: bucket names and records.
    System,
    /// Keys of buckets, and the records beside them.
    Keys,
}

/// Applies a batch: one reply per command, in order, and the rows that change.
///
/// # Errors
/// When rows cannot be read, or hold what this program cannot decode; then nothing was decided.
pub fn apply_batch(
    rows: &dyn ReadRows,
    batch: &Batch,
    kind: ShardKind,
) -> Result<(Vec<Reply>, Vec<RowChange>), RowsError> {
    let spare = endings::ROWS_PER_ENTRY + batch.commands.len() * purge::ROWS_PER_COMMAND;
    apply_within(rows, batch, kind, spare)
}

/// As [`apply_batch`]; `spare` bounds how many rows of ended things the entry takes apart.
fn apply_within(
    rows: &dyn ReadRows,
    batch: &Batch,
    kind: ShardKind,
    spare: usize,
) -> Result<(Vec<Reply>, Vec<RowChange>), RowsError> {
    let mut shard = Shard::open(rows, spare)?;
    clock::advance(&mut shard, batch.stamp_ms)?;
    let mut replies = Vec::with_capacity(batch.commands.len());
    for envelope in &batch.commands {
        replies.push(apply_once(&mut shard, envelope, kind)?);
    }
    endings::go_on(&mut shard)?;
    purge::purge(&mut shard, batch.commands.len())?;
    Ok((replies, shard.into_changes()))
}

fn apply_once(shard: &mut Shard<'_>, envelope: &Envelope, kind: ShardKind) -> Result<Reply, RowsError> {
    if envelope.command == Command::Tick {
        return Ok(Ok(Done::Ok));
    }
    if too_old(envelope.request, shard.now_ms()) {
        return Ok(Err(Refusal::TooOld));
    }
    let name = keys::request(envelope.request);
    if let Some(first) = read::get::<Reply>(&shard.rows, Family::Requests, &name)? {
        return Ok(first);
    }
    let reply = match execute(shard, &envelope.command, kind) {
        Ok(done) => Ok(done),
        Err(Fault::Refused(refusal)) => Err(refusal),
        Err(Fault::Rows(error)) => return Err(error),
    };
    shard.rows.put(Family::Requests, name, codec::encode_row(&reply));
    Ok(reply)
}

/// True when repeats of a request are no longer known.
fn too_old(request: RequestId, now_ms: u64) -> bool {
    request.made_ms().saturating_add(REQUEST_WINDOW_MS) < now_ms
}

/// Executes one command. Every rule is checked before the first row is changed, so a refusal changes nothing.
fn execute(shard: &mut Shard<'_>, command: &Command, kind: ShardKind) -> Result<Done, Fault> {
    if !command.is_general() && command.is_system() != (kind == ShardKind::System) {
        return Err(Fault::invalid("this kind of shard does not execute the command"));
    }
    shard.is_expiring = matches!(command, Command::Expire(_) | Command::DeleteMarked { .. });
    match command {
        Command::PutObject {
            bucket,
            key,
            condition,
            object,
        } => objects::put(shard, *bucket, key, condition, object).map(Done::Put),
        Command::DeleteObject {
            bucket,
            key,
            version,
            condition,
            owner,
        } => objects::delete(shard, *bucket, key, *version, condition, owner, Attempt::default()).map(Done::Deleted),
        Command::DeleteRetained {
            bucket,
            key,
            version,
            condition,
            bypass_governance,
            clock_ms,
        } => {
            let attempt = clock::attempt(shard, *clock_ms, *bypass_governance)?;
            objects::delete(shard, *bucket, key, *version, condition, "", attempt).map(Done::Deleted)
        }
        Command::ChangeLock {
            bucket,
            key,
            version,
            change,
            bypass_governance,
            clock_ms,
        } => {
            let attempt = clock::attempt(shard, *clock_ms, *bypass_governance)?;
            locks::change(shard, *bucket, key, *version, *change, attempt)
        }
        Command::AcceptClock { clock_ms } => clock::accept(shard, *clock_ms),
        Command::Expire(page) => lifecycle::expire(shard, page),
        Command::CopyObject { .. } => objects::copy(shard, command),
        Command::SetTags {
            bucket,
            key,
            version,
            tags,
        } => objects::set_tags(shard, *bucket, key, *version, tags),
        Command::SetMetadata {
            bucket,
            key,
            attributes,
            user,
        } => objects::set_metadata(shard, *bucket, key, attributes, user),
        Command::CreateUpload {
            bucket,
            key,
            upload,
            owner,
            attributes,
            user,
            tags,
            checksum,
        } => {
            let new = NewUpload {
                attributes: attributes.clone(),
                user: user.clone(),
                tags: tags.clone(),
                checksum: *checksum,
                ..NewUpload::default()
            };
            uploads::create(shard, *bucket, key, *upload, owner, new)
        }
        Command::CreateExtendedUpload {
            bucket,
            key,
            upload,
            owner,
            new,
        } => uploads::create(shard, *bucket, key, *upload, owner, new.clone()),
        Command::CommitPart { .. } => uploads::commit_part(shard, command, Extensions::default()),
        Command::CommitExtendedPart { extensions, .. } => uploads::commit_part(shard, command, extensions.clone()),
        Command::UpdateForeign(update) => foreign::update(shard, update),
        Command::Queue(id, step) => queues::step(shard, *id, step),
        Command::Move(step) => classes::step(shard, step),
        Command::CompleteUpload { .. } => uploads::complete(shard, command),
        Command::AbortUpload { bucket, key, upload } => uploads::abort(shard, *bucket, key, *upload),
        Command::SetVersioning { bucket, versioning } => buckets::set_versioning(shard, *bucket, *versioning),
        Command::SetDocument { bucket, name, document } => {
            buckets::set_document(shard, *bucket, name, document.as_ref())
        }
        Command::SealBucket { bucket } => buckets::seal(shard, *bucket),
        Command::UnsealBucket { bucket } => buckets::unseal(shard, *bucket),
        Command::Condemn { writes } => streams::condemn(shard, writes),
        Command::MarkShort {
            write,
            first,
            count,
            devices,
        } => short::mark(shard, *write, *first, *count, devices),
        Command::ClearShort { write, first, count } => short::clear(shard, *write, *first, *count),
        Command::Reclaimed { entries } => streams::reclaimed(shard, entries),
        Command::Tick => Ok(Done::Ok),
        Command::CreateBucket {
            project,
            name,
            global,
            key_shards,
        } => names::create(shard, project, name, *global, *key_shards, PolicyId::default()),
        Command::CreateBucketUnder {
            project,
            name,
            global,
            key_shards,
            policy,
        } => names::create(shard, project, name, *global, *key_shards, *policy),
        Command::SetObjectAccess {
            bucket,
            key,
            version,
            seq,
            expect,
            access,
        } => access::set_object(shard, *bucket, key, *version, (*seq, expect.as_ref()), access.as_ref()),
        Command::SetBucketAccess { id, expect, value } => access::set_bucket(shard, *id, *expect, value.as_ref()),
        Command::BeginDeleteBucket { id } => names::begin_delete(shard, *id),
        Command::CancelDeleteBucket { id } => names::cancel_delete(shard, *id),
        Command::FinishDeleteBucket { id } => names::finish_delete(shard, *id),
        Command::PutRecord {
            table,
            key,
            expect,
            value,
        } => records::put(shard, table, key, *expect, value),
        Command::DeleteRecord { table, key, expect } => records::delete(shard, table, key, *expect),
        Command::PostObject {
            bucket,
            key,
            attributes,
            user,
            kept,
        } => objects::post(shard, *bucket, key, attributes, user, kept),
        Command::SwapDocument {
            bucket,
            name,
            expect,
            document,
        } => buckets::swap_document(shard, *bucket, name, expect.as_ref(), document.as_ref()),
        Command::DeleteMarked {
            bucket,
            key,
            attribute,
            owner,
        } => objects::delete_marked(shard, *bucket, key, attribute, owner).map(Done::Deleted),
        Command::NoteChanges { bucket, keys } => changes::note_all(shard, *bucket, keys),
        Command::ForgetChanges { bucket, changes } => changes::forget(shard, *bucket, changes),
        Command::ChangeRecords {
            bucket,
            changes,
            object,
        } => bucket_records::change(shard, *bucket, changes, object.as_ref()),
        Command::ClearRepaired {
            write,
            first,
            count,
            devices,
        } => short::clear_repaired(shard, *write, *first, *count, devices),
        Command::RaiseApplyVersion { version } => shard.raise_apply_version(*version),
        Command::RaiseFence { policy, ring_version } => streams::raise_fence(shard, *policy, *ring_version),
    }
}
