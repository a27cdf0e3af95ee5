//! Copies objects. Within a shard, a copy is one log entry and moves no data. Across shards, or for a new checksum, key or
//! policy, the data is written again.

use ids::Seq;
use metadata::apply::check_condition;
use metadata::command::{Command, Condition, CopyChanges};
use metadata::encryption::NOT_SHAREABLE;
use metadata::extensions::Extensions;
use metadata::model::{Checksum, ChecksumAlgorithm, ChecksumKind, ETag, Key, VersionSelector};
use metadata::outbox::EventKind;
use metadata::reply::Done;

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::cutter::Input;
use crate::encryption::frames::FrameKey;
use crate::encryption::{Encrypt, SecretKey, check_customer_key};
use crate::error::StoreError;
use crate::object::{AboutObject, ObjectReader, PutOutcome};
use crate::request::Digests;
use crate::storage::{Resolved, Storage, hides_md5};
use crate::store::{Store, unexpected};
use crate::write::BodySpec;

/// What to copy.
#[derive(Clone, Debug)]
pub struct CopySource {
    /// Its bucket.
    pub bucket: Bucket,
    /// Its key.
    pub key: Key,
    /// Which version.
    pub version: VersionSelector,
    /// What must hold of it (`x-amz-copy-source-if-*`).
    pub condition: Condition,
    /// Its key, if it has SSE-C.
    pub customer_key: Option<SecretKey>,
}

/// Where a copy goes, and what must hold there.
#[derive(Clone, Debug)]
pub struct CopyTarget {
    /// Its bucket.
    pub bucket: Bucket,
    /// Its key.
    pub key: Key,
    /// What must hold of the key at the commit.
    pub condition: Condition,
    /// The copy's encryption and storage class. With [`Condition::Moved`] it keeps those that the source has.
    pub storage: Storage,
}

/// What a copy made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyOutcome {
    /// The new version.
    pub put: PutOutcome,
    /// The source's version: its place, and whether it is the null version. Known when the request named it or bytes
    /// were read, and its bucket is or was versioned.
    pub source_version: Option<(Seq, bool)>,
}

impl Store {
    /// Copies one version to a key. Inside one shard, under one policy, and when no new checksum or key is wanted, no byte
    /// moves: the blobs are shared. Otherwise the bytes are read (verified) and written anew.
    ///
    /// # Errors
    /// Those of reading the source and of [`Store::put_object`]; [`StoreError::PreconditionFailed`] for either
    /// condition; [`StoreError::EntityTooLarge`] when bytes must move and the source is longer than a body may be.
    pub async fn copy_object(
        &self,
        cx: &RequestContext,
        from: CopySource,
        to: CopyTarget,
        changes: CopyChanges,
        checksum: Option<ChecksumAlgorithm>,
    ) -> Result<CopyOutcome, StoreError> {
        self.check_extensions(cx, &to.bucket, &changes.extensions).await?;
        let mut storage = self.resolve_storage(cx, &to.bucket, to.storage.clone()).await?;
        let (source, target) = (&from.bucket.info, &to.bucket.info);
        let may_share = source.shard == target.shard && source.policy == target.policy && checksum.is_none();
        // Most sources are plain, and need not be read first.
        if may_share
            && storage.encrypt.is_none()
            && storage.tier.is_none()
            && from.customer_key.is_none()
            && let Some(outcome) = self.copy_inside_shard(cx, &from, &to, changes.clone()).await?
        {
            return Ok(outcome);
        }
        let mut source = self.open_source(cx, &from).await?;
        let row = source.head.object.clone();
        check_customer_key(&row.extensions, from.customer_key.as_ref())?;
        if to.condition == Condition::Moved {
            storage.tier = row.extensions.tier();
            if let Some(encryption) = row.extensions.encryption() {
                (storage.encrypt, storage.hides_md5) =
                    (Some(Encrypt::Managed(encryption.method)), encryption.hides_md5);
            }
        }
        if let Some(extensions) = sharing(&row.extensions, &storage, &changes.extensions).filter(|_| may_share) {
            let changes = CopyChanges {
                extensions,
                ..changes.clone()
            };
            if let Some(outcome) = self.copy_inside_shard(cx, &from, &to, changes).await? {
                return Ok(outcome);
            }
        }
        source.load_key(from.customer_key.as_ref()).await?;
        let has_same_etag = !storage.hides_md5 && !hides_md5(&row.extensions);
        let extensions = self
            .with_cause(cx, &to.bucket, changes.extensions, EventKind::Copy)
            .await?;
        let destination = self.destination(cx, &to.bucket, storage, extensions).await?;
        let source_version = source.head.versioned.then_some((row.seq, row.null));
        let digests = checksum.into_iter().collect();
        let length = Some(row.size);
        let spec = BodySpec {
            room: self
                .room(cx, &destination.bucket, &to.key, &to.condition, length)
                .await?,
            length,
            bytes_max: self.inner.options.body_bytes_max,
            digests,
            inline_max: Some(self.inline_bytes_max(&destination.bucket)),
            taps: Vec::new(),
            noted: false,
            frees_space: false,
            key: destination.key.as_ref().map(FrameKey::of_object),
        };
        let input = Input::Copy(source.read(0..row.size));
        let written = self.write_body(cx, &destination.bucket, spec, input).await?;
        let (attributes, user) = changes.metadata.unwrap_or((row.attributes, row.user));
        let tags = changes.tags.unwrap_or(row.tags);
        let checksum = match checksum {
            Some(algorithm) => full_object(&written.digests, algorithm),
            None => row
                .checksum
                .filter(|checksum| has_same_etag || checksum.kind == ChecksumKind::FullObject),
        };
        let md5 = destination.etag_digest(written.digests.md5);
        let about = AboutObject {
            // Where the buckets' shards lie is nothing that a copy's tag should tell.
            etag: if has_same_etag {
                row.etag
            } else {
                ETag { md5, parts: 0 }
            },
            attributes,
            user,
            tags,
            extensions: destination.extensions,
            checksum,
            records: Vec::new(),
        };
        let put = self
            .commit_object(cx, &to.bucket, to.key, to.condition, about, written)
            .await?;
        Ok(CopyOutcome { put, source_version })
    }

    /// Holds a copy whose bytes do not move against the project's quota; the bucket's shard knows its own.
    async fn check_copy(&self, cx: &RequestContext, from: &CopySource, to: &CopyTarget) -> Result<(), StoreError> {
        if to.condition == Condition::Moved || self.project_quotas(cx, &to.bucket).await?.is_empty() {
            return Ok(());
        }
        let source = self.object(cx, &from.bucket, &from.key, from.version).await?;
        let size = source.object.size;
        self.project_room(cx, &to.bucket, Some(&to.key), size).await.map(drop)
    }

    /// `None` if the source has another key or policy than `changes` gives the copy.
    async fn copy_inside_shard(
        &self,
        cx: &RequestContext,
        from: &CopySource,
        to: &CopyTarget,
        changes: CopyChanges,
    ) -> Result<Option<CopyOutcome>, StoreError> {
        let (from, mut to) = (from.clone(), to.clone());
        to.bucket = to.bucket.in_tier(changes.extensions.tier());
        self.check_copy(cx, &from, &to).await?;
        let source_version = match from.version {
            VersionSelector::Id(seq) => Some((seq, false)),
            _ => None,
        };
        let command = Command::CopyObject {
            source_bucket: from.bucket.info.id,
            source_key: from.key,
            source_version: from.version,
            source_condition: from.condition,
            bucket: to.bucket.info.id,
            key: to.key,
            condition: to.condition,
            changes,
            owner: cx.project.clone(),
        };
        let done = self.change(cx, &to.bucket, command).await;
        if matches!(&done, Err(StoreError::InvalidState(why)) if why == NOT_SHAREABLE) {
            return Ok(None);
        }
        let Done::Put(done) = self.retry_if_plain(cx, &to.bucket, done).await? else {
            return Err(unexpected("CopyObject"));
        };
        let row = done.copied.ok_or_else(|| unexpected("CopyObject"))?;
        let put = PutOutcome {
            seq: done.seq,
            null: done.null,
            versioned: done.versioned,
            modified_ms: done.modified_ms,
            size: row.size,
            etag: row.etag,
            checksum: row.checksum,
            records_version: 0,
            encryption: row.extensions.encryption(),
        };
        Ok(Some(CopyOutcome { put, source_version }))
    }

    /// Opens the source of a copy whose bytes move, if its condition holds.
    pub(crate) async fn open_source(&self, cx: &RequestContext, from: &CopySource) -> Result<ObjectReader, StoreError> {
        let source = self.open_object(cx, &from.bucket, &from.key, from.version).await?;
        check_condition(&from.condition, Some(&source.head.object))?;
        Ok(source)
    }
}

/// The extensions of a copy that shares the source's data, if it asks for the same key and policy.
fn sharing(source: &Extensions, storage: &Resolved, lock: &Extensions) -> Option<Extensions> {
    let encryption = source.encryption();
    let has_same_key = match (&storage.encrypt, &encryption) {
        (Some(Encrypt::Managed(method)), Some(its)) => *method == its.method && storage.hides_md5 == its.hides_md5,
        (asked, its) => asked.is_none() && its.is_none(),
    };
    let extensions = lock
        .clone()
        .with_encryption(encryption.as_ref())
        .with_tier(storage.tier);
    (has_same_key && extensions.can_share(source)).then_some(extensions)
}

/// The checksum of all bytes of a body.
pub(crate) fn full_object(digests: &Digests, algorithm: ChecksumAlgorithm) -> Option<Checksum> {
    let value = digests.checksum(algorithm)?.to_vec();
    Some(Checksum {
        algorithm,
        kind: ChecksumKind::FullObject,
        value,
    })
}
