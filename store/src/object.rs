//! Objects: put, read metadata, open, delete and update metadata.

use std::ops::Range;

use bytes::Bytes;
use futures::StreamExt;
use ids::Seq;
use metadata::STREAM_BYTES_MAX;
use metadata::begun::note;
use metadata::command::{Command, Condition, NewBody, NewObject, ObjectChange, RecordChange};
use metadata::encryption::Encryption;
use metadata::extensions::Extensions;
use metadata::lock::LockRefusal;
use metadata::model::{Attributes, Body as BodyPlace, Checksum, ETag, Key, ManifestRow, ObjectRow, VersionSelector};
use metadata::query::{Found, ListVersions, ObjectFound, Query, VersionFound};
use metadata::reply::{DeleteDone, Done, ObjectDone, Refusal};

use crate::begun::unnoted;
use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::cutter::Input;
use crate::encryption::SecretKey;
use crate::encryption::frames::FrameKey;
use crate::error::StoreError;
use crate::lock::count_refusal;
use crate::request::{Body, Finished, PutObject};
use crate::store::{Store, unexpected};
use crate::write::{BodySpec, Place, Written};

/// Deletes of one DeleteObjects call that are proposed at once; the leader packs them into few entries.
const DELETES_IN_FLIGHT: usize = 64;
/// Versions looked at in one round while a delete marker is looked for.
const VERSIONS_PAGE: usize = 100;

/// What a PUT made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutOutcome {
    /// The new version's place.
    pub seq: Seq,
    /// True when it is the null version.
    pub null: bool,
    /// True when the bucket is or was versioned, so that the client is told a version id.
    pub versioned: bool,
    /// Time of the commit, milliseconds since the Unix epoch.
    pub modified_ms: u64,
    /// Length in bytes.
    pub size: u64,
    /// Entity tag.
    pub etag: ETag,
    /// The checksum that is kept.
    pub checksum: Option<Checksum>,
    /// The version of all records that were written in the same entry; 0 when none was.
    pub records_version: u64,
    /// How it is encrypted.
    pub encryption: Option<Encryption>,
}

/// What HEAD answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectHead {
    /// The version.
    pub object: ObjectRow,
    /// True when the bucket is or was versioned.
    pub versioned: bool,
    /// The number of parts of a multipart object.
    pub parts: Option<u16>,
}

/// An opened version: its row, and the way to its bytes. Later changes of the key do not touch it.
#[derive(Clone)]
pub struct ObjectReader {
    /// What HEAD would have answered.
    pub head: ObjectHead,
    pub(crate) store: Store,
    pub(crate) cx: RequestContext,
    pub(crate) bucket: Bucket,
    pub(crate) name: Key,
    pub(crate) inline: Option<Bytes>,
    pub(crate) manifest: Option<ManifestRow>,
    /// The data key, once it is loaded.
    pub(crate) key: Option<SecretKey>,
}

/// What is said about an object besides its bytes.
pub(crate) struct AboutObject {
    pub(crate) etag: ETag,
    pub(crate) attributes: Attributes,
    pub(crate) user: Attributes,
    pub(crate) tags: Attributes,
    pub(crate) extensions: Extensions,
    pub(crate) checksum: Option<Checksum>,
    /// Records that change with the object.
    pub(crate) records: Vec<RecordChange>,
}

impl Store {
    /// Stores `body` under `key` as its newest version. Nothing is visible before the commit, and the commit is all or
    /// nothing, also when this future is dropped.
    ///
    /// # Errors
    /// [`StoreError::PreconditionFailed`], [`StoreError::RecordRefused`], [`StoreError::IncompleteBody`],
    /// [`StoreError::Rejected`], [`StoreError::Tapped`], [`StoreError::Body`], [`StoreError::EntityTooLarge`],
    /// [`StoreError::QuotaExceeded`], [`StoreError::SlowDown`] before the body was taken,
    /// [`StoreError::Unavailable`] without a write quorum (DUR-1).
    pub async fn put_object(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        put: PutObject,
        body: Body,
    ) -> Result<PutOutcome, StoreError> {
        let PutObject {
            condition,
            attributes,
            user,
            tags,
            extensions,
            storage,
            length,
            bytes_max,
            digests,
            taps,
            noted,
            frees_space,
            finish,
        } = put;
        self.check_extensions(cx, bucket, &extensions).await?;
        let storage = self.resolve_storage(cx, bucket, storage).await?;
        let destination = self.destination(cx, bucket, storage, extensions).await?;
        let bucket = &destination.bucket;
        let body_bytes_max = self.inner.options.body_bytes_max;
        let mut inline_max = self.inline_bytes_max(bucket);
        if cx.project == metadata::VOLUME_PROJECT
            && inline_max == metadata::INLINE_BYTES_MAX
            && length
                .is_some_and(|length| (inline_max + 1..=metadata::VOLUME_INLINE_BYTES_MAX).contains(&(length as usize)))
            && Box::pin(self.applies(cx, bucket.info.shard, metadata::RELEASE_0_4_SINCE)).await?
        {
            inline_max = metadata::VOLUME_INLINE_BYTES_MAX;
        }
        let spec = BodySpec {
            room: self.room(cx, bucket, &key, &condition, length).await?,
            length,
            bytes_max: bytes_max.map_or(body_bytes_max, |most| most.min(STREAM_BYTES_MAX)),
            digests,
            inline_max: Some(inline_max),
            taps,
            noted,
            frees_space,
            key: destination.key.as_ref().map(FrameKey::of_object),
        };
        let written = self.write_body(cx, bucket, spec, Input::Client(body)).await?;
        let Finished { checksum, mut records } = finish(&written.digests)?;
        if noted && let Place::Stored(stored, _) = &written.place {
            records.push(unnoted(note(stored.stream.write)));
        }
        let about = AboutObject {
            etag: ETag {
                md5: destination.etag_digest(written.digests.md5),
                parts: 0,
            },
            attributes,
            user,
            tags,
            extensions: destination.extensions,
            checksum,
            records,
        };
        self.commit_object(cx, bucket, key, condition, about, written).await
    }

    /// Makes a written body the key's newest version.
    pub(crate) async fn commit_object(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        condition: Condition,
        about: AboutObject,
        written: Written,
    ) -> Result<PutOutcome, StoreError> {
        let AboutObject {
            etag,
            attributes,
            user,
            tags,
            extensions,
            checksum,
            records,
        } = about;
        let encryption = extensions.encryption();
        let (body, unfinished) = match written.place {
            Place::Inline(bytes) => (NewBody::Inline(bytes), None),
            Place::Stored(stored, unfinished) => (NewBody::Stored(stored), Some(unfinished)),
        };
        let owner = cx.project.clone();
        let object = NewObject {
            body,
            etag,
            checksum: checksum.clone(),
            owner,
            attributes,
            user,
            tags,
            extensions,
        };
        let bucket_id = bucket.info.id;
        let command = if records.is_empty() {
            Command::PutObject {
                bucket: bucket_id,
                key,
                condition,
                object,
            }
        } else {
            self.check_records_known(cx).await?;
            Command::ChangeRecords {
                bucket: bucket_id,
                changes: records,
                object: Some(ObjectChange::Put { key, condition, object }),
            }
        };
        let done = match unfinished {
            Some(unfinished) => self.commit(cx, bucket, command, unfinished).await,
            None => self.change(cx, bucket, command).await,
        };
        let (done, records_version) = match self.retry_if_plain(cx, bucket, done).await? {
            Done::Put(done) => (done, 0),
            Done::RecordsChanged {
                version,
                object: Some(ObjectDone::Put(done)),
            } => (done, version),
            _ => return Err(unexpected("PutObject")),
        };
        Ok(PutOutcome {
            seq: done.seq,
            null: done.null,
            versioned: done.versioned,
            modified_ms: done.modified_ms,
            size: written.digests.size,
            etag,
            checksum,
            records_version,
            encryption,
        })
    }

    /// `bucket` has the policy of the object's storage class.
    pub(crate) fn inline_bytes_max(&self, bucket: &Bucket) -> usize {
        let policies = self.inner.planes.data.policies();
        if policies.get(bucket.info.policy).is_some_and(|policy| policy.no_inline) {
            return 0;
        }
        self.inner.options.inline_bytes_max.min(metadata::INLINE_BYTES_MAX)
    }

    /// One version of a key (HEAD).
    ///
    /// # Errors
    /// [`StoreError::NoSuchKey`], [`StoreError::NoSuchVersion`], [`StoreError::DeleteMarker`].
    pub async fn object(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: &[u8],
        version: VersionSelector,
    ) -> Result<ObjectHead, StoreError> {
        let found = self.find_object(cx, bucket, key, version, false).await?;
        Ok(ObjectHead::of(&found))
    }

    /// Opens one version for reading, with one metadata round.
    ///
    /// # Errors
    /// As [`Self::object`].
    pub async fn open_object(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: &[u8],
        version: VersionSelector,
    ) -> Result<ObjectReader, StoreError> {
        let found = self.find_object(cx, bucket, key, version, true).await?;
        Ok(ObjectReader {
            head: ObjectHead::of(&found),
            store: self.clone(),
            cx: cx.clone(),
            bucket: bucket.clone(),
            name: key.to_vec(),
            inline: found.inline,
            manifest: found.manifest,
            key: None,
        })
    }

    async fn find_object(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: &[u8],
        version: VersionSelector,
        body: bool,
    ) -> Result<ObjectFound, StoreError> {
        if let VersionSelector::Foreign(_) = version {
            Box::pin(self.check_version_id(cx, bucket.info.shard, bucket.info.id)).await?;
        }
        let query = Query::GetObject {
            bucket: bucket.info.id,
            key: key.to_vec(),
            version,
            body,
        };
        match self
            .inner
            .planes
            .metadata
            .query(bucket.info.shard, query, cx.deadline)
            .await?
        {
            Ok(Found::Object(found)) => Ok(*found),
            Ok(_) => Err(unexpected("GetObject")),
            Err(Refusal::IsDeleteMarker) => Err(self.describe_marker(cx, bucket, key, version).await?),
            Err(refusal) => Err(self.refused(bucket, refusal)),
        }
    }

    /// What is known of the delete marker that a request named: found by listing the key's versions.
    async fn describe_marker(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: &[u8],
        version: VersionSelector,
    ) -> Result<StoreError, StoreError> {
        let mut list = ListVersions {
            prefix: key.to_vec(),
            limit: VERSIONS_PAGE,
            ..ListVersions::default()
        };
        // An id is the marker's place, unless the marker was imported.
        let mut guess = match version {
            VersionSelector::Id(seq) => Some(ListVersions {
                after: Some(key.to_vec()),
                after_version: Some(Seq(seq.0.saturating_add(1))),
                limit: 1,
                ..list.clone()
            }),
            _ => None,
        };
        loop {
            let page = self
                .list_versions(cx, bucket, guess.as_ref().unwrap_or(&list).clone())
                .await?;
            for (found, entry) in &page.entries {
                let VersionFound::Marker { marker, latest } = entry else {
                    continue;
                };
                let named = match version {
                    VersionSelector::Latest => *latest,
                    named => {
                        [VersionSelector::parse(&marker.version_id()), Some(marker.selector())].contains(&Some(named))
                    }
                };
                if found == key && named {
                    let latest = version == VersionSelector::Latest;
                    return Ok(StoreError::DeleteMarker {
                        seq: marker.seq,
                        id: marker.version_id(),
                        modified_ms: Some(marker.modified_ms),
                        latest,
                    });
                }
            }
            match page.entries.last() {
                _ if guess.is_some() => guess = None,
                Some((last, entry)) if page.more && last == key => {
                    list.after = Some(last.clone());
                    list.after_version = Some(entry.seq());
                }
                _ if version == VersionSelector::Latest => return Ok(StoreError::NoSuchKey),
                _ => return Ok(StoreError::NoSuchVersion),
            }
        }
    }

    /// The place of a version or delete marker among its key's versions; `None` if it does not exist.
    ///
    /// # Errors
    /// [`StoreError::InvalidVersionId`].
    pub async fn version_place(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: &[u8],
        version: VersionSelector,
    ) -> Result<Option<Seq>, StoreError> {
        match self.find_object(cx, bucket, key, version, false).await {
            Ok(found) => Ok(Some(found.object.seq)),
            Err(StoreError::DeleteMarker { seq, .. }) => Ok(Some(seq)),
            Err(StoreError::NoSuchKey | StoreError::NoSuchVersion) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Deletes the key's newest version, or adds a delete marker, by the bucket's versioning; or removes one version.
    /// Deleting what is not there is no error.
    ///
    /// # Errors
    /// [`StoreError::PreconditionFailed`], [`StoreError::NoSuchKey`] for a condition on an absent key, [`StoreError::Lock`].
    pub async fn delete_object(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        version: VersionSelector,
        condition: Condition,
    ) -> Result<DeleteDone, StoreError> {
        let command = Command::DeleteObject {
            bucket: bucket.info.id,
            key: key.clone(),
            version,
            condition: condition.clone(),
            owner: cx.project.clone(),
        };
        let mut done = self.change(cx, bucket, command).await;
        if done == Err(StoreError::Lock(LockRefusal::Protected)) {
            let command = Command::DeleteRetained {
                bucket: bucket.info.id,
                key,
                version,
                condition,
                bypass_governance: cx.bypass_governance,
                clock_ms: self.inner.clock.now_ms(),
            };
            done = self.change(cx, bucket, command).await.inspect_err(count_refusal);
        }
        match done? {
            Done::Deleted(done) => Ok(done),
            _ => Err(unexpected("DeleteObject")),
        }
    }

    /// Deletes many keys, each on its own; answers in the order asked.
    pub async fn delete_objects(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        keys: Vec<(Key, VersionSelector, Condition)>,
    ) -> Vec<Result<DeleteDone, StoreError>> {
        futures::stream::iter(keys)
            .map(|(key, version, condition)| self.delete_object(cx, bucket, key, version, condition))
            .buffered(DELETES_IN_FLIGHT)
            .collect()
            .await
    }

    /// Replaces the tags of one version.
    ///
    /// # Errors
    /// [`StoreError::NoSuchKey`], [`StoreError::NoSuchVersion`].
    pub async fn set_tags(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        version: VersionSelector,
        tags: Attributes,
    ) -> Result<(), StoreError> {
        let command = Command::SetTags {
            bucket: bucket.info.id,
            key,
            version,
            tags,
        };
        self.change(cx, bucket, command).await.map(drop)
    }

    /// Replaces standard headers and user metadata of the newest version without making a new one (Swift POST). Headers
    /// named by `kept` stay as they are unless given anew, and a name that ends with `/` keeps all that begin with it.
    ///
    /// # Errors
    /// [`StoreError::NoSuchKey`].
    pub async fn post_object(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        attributes: Attributes,
        user: Attributes,
        kept: Vec<String>,
    ) -> Result<(), StoreError> {
        let command = Command::PostObject {
            bucket: bucket.info.id,
            key,
            attributes,
            user,
            kept,
        };
        self.change(cx, bucket, command).await.map(drop)
    }

    /// Deletes the key's newest version, by the bucket's versioning, if it is an object with exactly this standard
    /// header; anything else is left alone (object expiry).
    ///
    /// # Errors
    /// When the bucket's shard is not available.
    pub async fn delete_marked(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        attribute: (String, String),
    ) -> Result<DeleteDone, StoreError> {
        let command = Command::DeleteMarked {
            bucket: bucket.info.id,
            key,
            attribute,
            owner: cx.project.clone(),
        };
        match self.change(cx, bucket, command).await? {
            Done::Deleted(done) => {
                metrics::counter!(crate::metrics::EXPIRED, "by" => "delete_at")
                    .increment(done.version.is_some().into());
                Ok(done)
            }
            _ => Err(unexpected("DeleteMarked")),
        }
    }
}

impl ObjectHead {
    fn of(found: &ObjectFound) -> Self {
        let parts = matches!(found.object.body, BodyPlace::Manifest(_)).then_some(found.object.etag.parts);
        Self {
            object: found.object.clone(),
            versioned: found.versioned,
            parts,
        }
    }
}

impl ObjectReader {
    /// The bucket that the object is in.
    #[must_use]
    pub fn bucket(&self) -> &Bucket {
        &self.bucket
    }

    /// The bytes of part `number` (from 1) and the number of parts. An object that was put whole is its own part 1.
    #[must_use]
    pub fn part(&self, number: u16) -> Option<(Range<u64>, u16)> {
        let Some(manifest) = &self.manifest else {
            return (number == 1).then_some((0..self.head.object.size, 1));
        };
        // S3 numbers the parts of a complete object by their position, whatever numbers they were uploaded under.
        let at = usize::from(number.checked_sub(1)?);
        let (_, size) = manifest.parts.get(at)?;
        let start: u64 = manifest.parts[..at].iter().map(|(_, size)| size).sum();
        Some((
            start..start + size,
            u16::try_from(manifest.parts.len()).unwrap_or(u16::MAX),
        ))
    }
}
