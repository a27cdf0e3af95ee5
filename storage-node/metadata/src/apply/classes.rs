//! Totals by storage class, and the steps that move a version to another class; see [`crate::class`].

use ids::{BucketId, MultipartId, WriteId};

use super::objects::rewrite;
use super::shard::{Fault, Shard};
use super::{queues, streams, uploads, versions};
use crate::class::{CLAIMS_MAX, Claim, MoveStep, QueuePosition, Tier, VersionName};
use crate::model::{Body, ManifestRow, ObjectRow, PartRow, Stored, Totals, VersionRow};
use crate::outbox::EventKind;
use crate::reply::{Done, Refusal};
use crate::rows::{Family, RowsError};
use crate::{keys, read};

/// The longest queue of a shard. The next pass finds the versions that did not fit.
const QUEUED_MAX: u64 = 1_000_000;

/// Whether a version enters or leaves the totals.
#[derive(Clone, Copy)]
pub(crate) enum Count {
    Add,
    Remove,
}

/// Keeps the totals of the version's class. STANDARD has none: it is the rest of the bucket's totals.
pub(crate) fn count(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    object: &ObjectRow,
    is_current: bool,
    count: Count,
) -> Result<(), RowsError> {
    let Some(tier) = object.extensions.tier() else {
        return Ok(());
    };
    let mut all = read::class_totals(&shard.rows, bucket)?;
    let totals = all.entry(tier).or_default();
    let (versions, bytes) = match is_current {
        true => (&mut totals.objects, &mut totals.bytes),
        false => (&mut totals.noncurrent, &mut totals.noncurrent_bytes),
    };
    let change = match count {
        Count::Add => u64::saturating_add,
        Count::Remove => u64::saturating_sub,
    };
    (*versions, *bytes) = (change(*versions, 1), change(*bytes, object.size));
    all.retain(|_, totals| *totals != Totals::default());
    match all.is_empty() {
        true => shard.rows.remove(Family::Meta, keys::class_totals(bucket)),
        false => shard.put(Family::Meta, keys::class_totals(bucket), &all),
    }
    Ok(())
}

/// Marks a version and queues it. One whose data is in the metadata, or in the right policy, changes its class at once.
pub(crate) fn begin_move(shard: &mut Shard<'_>, version: &VersionName, to: Tier) -> Result<(), RowsError> {
    let Some((mut object, is_current)) = find(shard, version)? else {
        return Ok(());
    };
    if object.body == Body::Inline || matches!(&object.body, Body::Stream(stream) if stream.policy == to.policy) {
        return set_tier(shard, version, object, is_current, to);
    }
    if read::moves(&shard.rows)? >= QUEUED_MAX {
        return Ok(());
    }
    object.extensions = object.extensions.with_moving_to(Some(to));
    rewrite(shard, version.bucket, &version.key, object, is_current);
    enqueue(shard, version, 0).map(drop)
}

pub(crate) fn step(shard: &mut Shard<'_>, step: &MoveStep) -> Result<Done, Fault> {
    match step {
        MoveStep::Claim { claim_ms } => claim(shard, *claim_ms),
        MoveStep::Swap {
            version,
            part,
            from,
            stored,
            unused,
        } => swap(shard, version, *part, *from, stored, *unused),
        MoveStep::Finish { position } => finish(shard, *position),
    }
}

fn claim(shard: &mut Shard<'_>, claim_ms: u64) -> Result<Done, Fault> {
    let mut due = Vec::new();
    let until = keys::moves_due_at(shard.now_ms().saturating_add(1));
    read::each(
        &shard.rows,
        Family::Meta,
        &keys::moves_due_at(0),
        Some(&until),
        |name, version: VersionName| {
            due.push((name.to_vec(), version));
            Ok(due.len() < CLAIMS_MAX)
        },
    )?;
    let (more, mut claims) = (due.len() == CLAIMS_MAX, Vec::new());
    for (name, version) in due {
        dequeue(shard, name)?;
        if let Some((object, _, to)) = moving(shard, &version)? {
            claims.push(Claim {
                position: enqueue(shard, &version, claim_ms)?,
                version,
                body: object.body,
                policy: to.policy,
            });
        }
    }
    Ok(Done::Claimed { claims, more })
}

fn swap(
    shard: &mut Shard<'_>,
    version: &VersionName,
    number: u16,
    from: WriteId,
    stored: &Stored,
    unused: MultipartId,
) -> Result<Done, Fault> {
    let (mut object, is_current, to) = moving(shard, version)?.ok_or(Refusal::PreconditionFailed)?;
    let (old, part) = match &object.body {
        Body::Inline => return Err(Refusal::PreconditionFailed.into()),
        Body::Stream(stream) => (stream.clone(), None),
        Body::Manifest(upload) => {
            let part: Option<PartRow> = read::get(&shard.rows, Family::Parts, &keys::part(*upload, number))?;
            let manifest = manifest(shard, *upload)?;
            let is_listed = manifest
                .parts
                .binary_search_by_key(&number, |(number, _)| *number)
                .is_ok();
            let part = part.filter(|_| is_listed).ok_or(Refusal::InvalidPart(number))?;
            (part.stream.clone(), Some((*upload, manifest, part)))
        }
    };
    let stream = stored.stream.clone();
    if (old.write, old.size, to.policy) != (from, stream.size, stream.policy) {
        return Err(Refusal::PreconditionFailed.into());
    }
    streams::check_commit(shard, stored)?;
    object.body = match part {
        None => Body::Stream(stream),
        Some((upload, manifest, part)) => {
            let upload = unshare(shard, upload, manifest, unused)?;
            shard.put(Family::Parts, keys::part(upload, number), &PartRow { stream, ..part });
            Body::Manifest(upload)
        }
    };
    streams::commit(shard, version.bucket, stored);
    streams::release_stream(shard, from, shard.now_ms())?;
    rewrite(shard, version.bucket, &version.key, object, is_current);
    Ok(Done::Ok)
}

/// The id of a list of the same parts that only one version has, so that moving it leaves its copies where they are.
fn unshare(
    shard: &mut Shard<'_>,
    upload: MultipartId,
    mut manifest: ManifestRow,
    unused: MultipartId,
) -> Result<MultipartId, Fault> {
    if manifest.references == 1 {
        return Ok(upload);
    }
    if uploads::is_known(shard, unused)? {
        return Err(Fault::invalid("the upload id is in use"));
    }
    for part in parts(shard, upload, &manifest)? {
        streams::share(shard, &Body::Stream(part.stream.clone()))?;
        shard.put(Family::Parts, keys::part(unused, part.number), &part);
    }
    manifest.references -= 1;
    shard.put(Family::Manifests, keys::manifest(upload), &manifest);
    manifest.references = 1;
    shard.put(Family::Manifests, keys::manifest(unused), &manifest);
    Ok(unused)
}

fn finish(shard: &mut Shard<'_>, position: QueuePosition) -> Result<Done, Fault> {
    let name = keys::queued_move(position);
    let version = read::get(&shard.rows, Family::Meta, &name)?.ok_or(Refusal::PreconditionFailed)?;
    if let Some((object, is_current, to)) = moving(shard, &version)? {
        let has_moved = match &object.body {
            Body::Inline => true,
            Body::Stream(stream) => stream.policy == to.policy,
            Body::Manifest(upload) => {
                let parts = parts(shard, *upload, &manifest(shard, *upload)?)?;
                parts.iter().all(|part| part.stream.policy == to.policy)
            }
        };
        if !has_moved {
            return Err(Refusal::PreconditionFailed.into());
        }
        set_tier(shard, &version, object, is_current, to)?;
    }
    dequeue(shard, name)?;
    Ok(Done::Ok)
}

fn set_tier(
    shard: &mut Shard<'_>,
    version: &VersionName,
    mut object: ObjectRow,
    is_current: bool,
    to: Tier,
) -> Result<(), RowsError> {
    count(shard, version.bucket, &object, is_current, Count::Remove)?;
    object.extensions = object.extensions.with_moving_to(None).with_tier(Some(to));
    count(shard, version.bucket, &object, is_current, Count::Add)?;
    let row = VersionRow::Object(object);
    versions::rewrite(shard, version.bucket, &version.key, &row, is_current);
    queues::notify(shard, version.bucket, &version.key, EventKind::Transition, &row)
}

fn enqueue(shard: &mut Shard<'_>, version: &VersionName, after_ms: u64) -> Result<QueuePosition, RowsError> {
    let position = QueuePosition {
        due_ms: shard.now_ms().saturating_add(after_ms),
        number: shard.next_seq(),
    };
    shard.put(Family::Meta, keys::queued_move(position), version);
    shard.put(Family::Meta, keys::MOVES.to_vec(), &(read::moves(&shard.rows)? + 1));
    Ok(position)
}

fn dequeue(shard: &mut Shard<'_>, name: Vec<u8>) -> Result<(), RowsError> {
    shard.rows.remove(Family::Meta, name);
    match read::moves(&shard.rows)?.saturating_sub(1) {
        0 => shard.rows.remove(Family::Meta, keys::MOVES.to_vec()),
        left => shard.put(Family::Meta, keys::MOVES.to_vec(), &left),
    }
    Ok(())
}

/// The version's row, and whether it is the current one.
fn find(shard: &Shard<'_>, version: &VersionName) -> Result<Option<(ObjectRow, bool)>, RowsError> {
    let found = read::version_at(&shard.rows, version.bucket, &version.key, version.seq)?;
    Ok(found.and_then(|found| Some((found.row.object()?.clone(), found.current))))
}

/// As [`find`], with the tier that the version is moving to.
fn moving(shard: &Shard<'_>, version: &VersionName) -> Result<Option<(ObjectRow, bool, Tier)>, RowsError> {
    let found = find(shard, version)?;
    Ok(found.and_then(|(object, is_current)| object.extensions.moving_to().map(|to| (object, is_current, to))))
}

fn manifest(shard: &Shard<'_>, upload: MultipartId) -> Result<ManifestRow, RowsError> {
    let missing = || {
        read::damaged(
            Family::Manifests,
            &keys::manifest(upload),
            &"an object's manifest is missing",
        )
    };
    read::manifest(&shard.rows, upload)?.ok_or_else(missing)
}

fn parts(shard: &Shard<'_>, upload: MultipartId, manifest: &ManifestRow) -> Result<Vec<PartRow>, RowsError> {
    read::named_parts(&shard.rows, upload, manifest.parts.iter().map(|(number, _)| *number))
}
