//! Object lock in the commands that create, change or remove a version (LOCK-1).

use bytes::Bytes;
use ids::BucketId;

use super::conditions::check_key;
use super::objects::{object_of, save_change};
use super::shard::{Fault, Shard};
use crate::codec;
use crate::command::Condition;
use crate::extensions::Extensions;
use crate::lock::{Attempt, BucketLock, LockChange, LockRefusal, ObjectLock};
use crate::model::{Attributes, DELETE_AT, INDIRECT_ATTRIBUTES, ObjectRow, VersionSelector, Versioning};
use crate::reply::{Done, Refusal};

impl From<LockRefusal> for Fault {
    fn from(why: LockRefusal) -> Self {
        Refusal::Lock(why).into()
    }
}

/// Object lock needs versioning, and is never turned off.
pub(crate) fn check_document(versioning: Versioning, document: Option<&Bytes>) -> Result<(), Fault> {
    if document.is_none_or(|bytes| codec::decode_row::<BucketLock>(bytes).is_err()) {
        return Err(Fault::invalid("object lock cannot be turned off"));
    }
    if versioning != Versioning::Enabled {
        return Err(Refusal::InvalidBucketState("object lock needs versioning; enable that first".to_owned()).into());
    }
    Ok(())
}

/// The extensions of a new version: the requested ones, with the bucket's default retention unless they have their own or
/// come from another store.
pub(crate) fn of_new_version(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    attributes: &Attributes,
    requested: &Extensions,
    condition: &Condition,
) -> Result<Extensions, Fault> {
    let mut lock = requested.lock();
    match BucketLock::of(shard.config(bucket)?) {
        Some(setting) => {
            check_protectable(attributes)?;
            let default = setting.default_retention(shard.now_ms());
            lock.retention = lock.retention.or(default.filter(|_| condition.foreign().is_none()));
        }
        None if lock != ObjectLock::default() => return Err(LockRefusal::NotEnabled.into()),
        None => {}
    }
    Ok(requested.clone().with_lock(lock).with_cause(None).with_upload_for(None))
}

/// Refuses to give a version other headers, if it has a lock or they would keep it from getting one.
pub(crate) fn check_new_attributes(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    object: &ObjectRow,
    attributes: &Attributes,
) -> Result<(), Fault> {
    check_unprotected(object, Attempt::default())?;
    match BucketLock::of(shard.config(bucket)?) {
        Some(_) => check_protectable(attributes),
        None => Ok(()),
    }
}

pub(crate) fn check_unprotected(object: &ObjectRow, attempt: Attempt) -> Result<(), Fault> {
    match object.extensions.lock().protects(attempt) {
        true => Err(LockRefusal::Protected.into()),
        false => Ok(()),
    }
}

fn check_protectable(attributes: &Attributes) -> Result<(), Fault> {
    let mut names = attributes.iter().map(|(name, _)| name.as_str());
    match names.any(|name| name == DELETE_AT || INDIRECT_ATTRIBUTES.contains(&name)) {
        true => Err(LockRefusal::Unprotectable.into()),
        false => Ok(()),
    }
}

pub(crate) fn change(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    version: VersionSelector,
    change: LockChange,
    attempt: Attempt,
) -> Result<Done, Fault> {
    check_key(key)?;
    shard.writable(bucket)?;
    BucketLock::of(shard.config(bucket)?).ok_or(LockRefusal::NotEnabled)?;
    let (mut object, current) = object_of(shard, bucket, key, version)?;
    check_protectable(&object.attributes)?;
    let lock = object.extensions.lock().changed(change, attempt);
    object.extensions = object.extensions.with_lock(lock.ok_or(LockRefusal::Protected)?);
    save_change(shard, bucket, key, object, current, |stamps| match change {
        LockChange::Retention(_) => &mut stamps.retention,
        LockChange::LegalHold(_) => &mut stamps.legal_hold,
    })?;
    Ok(Done::Ok)
}
