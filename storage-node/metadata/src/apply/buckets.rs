//! A bucket in its key shard: versioning, documents, and sealing the bucket for deletion.

use bytes::Bytes;
use ids::BucketId;

use super::shard::{Fault, Shard};
use super::{DOCUMENTS_BYTES_MAX, clock, lifecycle, locks};
use super::{foreign, queues};
use crate::RELEASE_0_4_SINCE;
use crate::encryption::{BucketEncryption, NOT_ENCRYPTED};
use crate::extensions::Extensions;
use crate::foreign::IMPORT_DOCUMENT;
use crate::lifecycle::Rules;
use crate::lock::BucketLock;
use crate::model::{Totals, Versioning};
use crate::outbox::{Notification, Replication};
use crate::reply::{Done, Refusal};
use crate::{LOCK_AND_LIFECYCLE_SINCE, read};

pub(crate) fn set_versioning(shard: &mut Shard<'_>, bucket: BucketId, versioning: Versioning) -> Result<Done, Fault> {
    let now = shard.writable(bucket)?;
    if versioning == now {
        return Ok(Done::Ok);
    }
    if versioning == Versioning::Off {
        return Err(Refusal::InvalidBucketState("versioning was enabled and can only be suspended".to_owned()).into());
    }
    if BucketLock::of(shard.config(bucket)?).is_some() {
        return Err(Refusal::InvalidBucketState(
            "versioning cannot be suspended in a bucket with object lock".to_owned(),
        )
        .into());
    }
    if shard
        .subscriptions(bucket)?
        .is_some_and(|rules| !rules.remotes.is_empty())
    {
        return Err(Refusal::InvalidBucketState(Replication::NEEDS_VERSIONING.to_owned()).into());
    }
    shard.config_mut(bucket)?.versioning = versioning;
    Ok(Done::Ok)
}

/// Refuses plain data in a bucket with default encryption, whichever proxy sends it.
pub(crate) fn check_encrypted(shard: &mut Shard<'_>, bucket: BucketId, extensions: &Extensions) -> Result<(), Fault> {
    let has_default = shard.config(bucket)?.documents.contains_key(BucketEncryption::DOCUMENT);
    match has_default && shard.applies(LOCK_AND_LIFECYCLE_SINCE) && !extensions.is_encrypted() {
        true => Err(Refusal::InvalidBucketState(NOT_ENCRYPTED.to_owned()).into()),
        false => Ok(()),
    }
}

pub(crate) fn set_document(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    name: &str,
    document: Option<&Bytes>,
) -> Result<Done, Fault> {
    let versioning = shard.writable(bucket)?;
    if shard.applies(RELEASE_0_4_SINCE)
        && [Replication::DOCUMENT, Notification::DOCUMENT, IMPORT_DOCUMENT].contains(&name)
    {
        let can_replicate = versioning == Versioning::Enabled && foreign::salt(shard, bucket)?.is_some();
        if name == Replication::DOCUMENT && document.is_some() && !can_replicate {
            return Err(Refusal::InvalidBucketState(Replication::NEEDS_VERSIONING.to_owned()).into());
        }
        let old = shard.subscriptions(bucket)?;
        write_document(shard, bucket, name, document)?;
        match name {
            IMPORT_DOCUMENT => lifecycle::restart(shard, bucket)?,
            _ => queues::reconfigure(shard, bucket, old.as_deref())?,
        }
        return Ok(Done::Ok);
    }
    if !shard.applies(LOCK_AND_LIFECYCLE_SINCE) || ![BucketLock::DOCUMENT, Rules::DOCUMENT].contains(&name) {
        return write_document(shard, bucket, name, document);
    }
    if name == BucketLock::DOCUMENT {
        locks::check_document(versioning, document)?;
    }
    write_document(shard, bucket, name, document)?;
    if name == Rules::DOCUMENT {
        lifecycle::restart(shard, bucket)?;
    }
    if document.is_some() {
        clock::mark_used(shard)?;
    }
    Ok(Done::Ok)
}

fn write_document(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    name: &str,
    document: Option<&Bytes>,
) -> Result<Done, Fault> {
    let config = shard.config(bucket)?;
    let Some(document) = document else {
        if config.documents.contains_key(name) {
            shard.config_mut(bucket)?.documents.remove(name);
        }
        return Ok(Done::Ok);
    };
    let others = config.documents.iter().filter(|(other, _)| other.as_str() != name);
    let bytes: usize = others.map(|(name, document)| name.len() + document.len()).sum();
    if name.is_empty() || bytes + name.len() + document.len() > DOCUMENTS_BYTES_MAX {
        return Err(Fault::invalid(
            "the bucket's documents are too large, or one has no name",
        ));
    }
    shard
        .config_mut(bucket)?
        .documents
        .insert(name.to_owned(), document.clone());
    Ok(Done::Ok)
}

/// As [`set_document`], decided against what stands now, so that two editors never lose each other's change.
pub(crate) fn swap_document(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    name: &str,
    expect: Option<&Bytes>,
    document: Option<&Bytes>,
) -> Result<Done, Fault> {
    shard.writable(bucket)?;
    if shard.config(bucket)?.documents.get(name) != expect {
        return Err(Refusal::PreconditionFailed.into());
    }
    set_document(shard, bucket, name, document)
}

/// From here on every write to the bucket is refused. Sealing again answers the same (a finisher may repeat it).
pub(crate) fn seal(shard: &mut Shard<'_>, bucket: BucketId) -> Result<Done, Fault> {
    if shard.config(bucket)?.sealed {
        return Ok(Done::Ok);
    }
    // Records are looked for and not counted: the totals have no room for a number that older nodes could read.
    if *shard.totals_mut(bucket)? != Totals::default() || read::has_records(&shard.rows, bucket)? {
        return Err(Refusal::BucketNotEmpty.into());
    }
    set_sealed(shard, bucket, true)?;
    Ok(Done::Ok)
}

pub(crate) fn unseal(shard: &mut Shard<'_>, bucket: BucketId) -> Result<Done, Fault> {
    if shard.config(bucket)?.sealed {
        set_sealed(shard, bucket, false)?;
    }
    Ok(Done::Ok)
}

fn set_sealed(shard: &mut Shard<'_>, bucket: BucketId, sealed: bool) -> Result<(), Fault> {
    shard.config_mut(bucket)?.sealed = sealed;
    lifecycle::restart(shard, bucket)?;
    Ok(queues::reconfigure(shard, bucket, None)?)
}
