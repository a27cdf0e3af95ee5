//! Writes versions that keep their id, date and ETag from another store; see [`metadata::foreign`].

use ids::{BucketId, MultipartId, Seq, ShardId};
use metadata::class::StorageClass;
use metadata::codec::encode_row;
use metadata::command::{Command, CompletedPart, Condition, NewUpload};
use metadata::encryption::Method;
use metadata::extensions::Extensions;
use metadata::foreign::{DATED_DOCUMENT, Details, Foreign, IMPORT_DOCUMENT, UpdateForeign};
use metadata::model::{ChecksumAlgorithm, ChecksumKind, VersionSelector};
use metadata::query::{Found, ListUploads, Query};
use metadata::{RELEASE_0_4_SINCE, STREAM_BYTES_MAX};
use serde::{Deserialize, Serialize};

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::copy::full_object;
use crate::encryption::{Encrypt, KeyError};
use crate::error::StoreError;
use crate::multipart::PutPart;
use crate::request::{Body, Digests, PutObject, Rejected};
use crate::storage::Storage;
use crate::store::Store;

const UPLOADS_PAGE: usize = 1000;

/// Everything about a foreign object but its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignObject {
    /// Its id, date and place.
    pub version: Foreign,
    /// Its metadata, tags and lock.
    pub details: Details,
    /// Its length in bytes.
    pub size: u64,
    /// The checksum to compute and keep.
    pub checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
    /// A KMS key that does not exist here is replaced by the default key.
    pub encryption: Option<Method>,
    /// A class that does not exist here is replaced by STANDARD.
    pub class: StorageClass,
}

/// Decides from a body's digests whether it arrived unchanged.
pub type Accept = Box<dyn FnOnce(&Digests) -> bool + Send>;

/// The error for a body that is not accepted.
pub const ALTERED: Rejected = Rejected("BadDigest");

/// Writes the foreign versions of one key. Errors are those of the same writes by a client, and those in [`metadata::foreign`].
#[derive(Clone, Copy)]
#[allow(missing_docs, reason = "the fields are named after their types")]
pub struct ForeignWriter<'a> {
    pub store: &'a Store,
    pub cx: &'a RequestContext,
    pub bucket: &'a Bucket,
    pub key: &'a [u8],
}

fn condition(version: &Foreign) -> Condition {
    Condition::Foreign(Box::new(version.clone()))
}

impl ForeignWriter<'_> {
    /// Stores an object that has no parts.
    pub async fn put(self, object: &ForeignObject, body: Body, accept: Accept) -> Result<(), StoreError> {
        let Details {
            attributes,
            user,
            tags,
            lock,
        } = object.details.clone();
        let algorithm = object.checksum.map(|(algorithm, _)| algorithm);
        let put = PutObject {
            condition: condition(&object.version),
            attributes,
            user,
            tags,
            extensions: Extensions::default().with_lock(lock),
            storage: self.storage(object).await?,
            length: Some(object.size),
            bytes_max: Some(STREAM_BYTES_MAX),
            digests: algorithm.into_iter().collect(),
            finish: Box::new(move |digests| {
                let checksum = algorithm.and_then(|algorithm| full_object(digests, algorithm));
                accept(digests).then(|| checksum.into()).ok_or(ALTERED)
            }),
            ..PutObject::plain()
        };
        Box::pin(
            self.store
                .put_object(self.cx, self.bucket, self.key.to_vec(), put, body),
        )
        .await
        .map(drop)
    }

    /// Begins an object with parts, and aborts earlier attempts at it.
    pub async fn begin(self, object: &ForeignObject) -> Result<MultipartId, StoreError> {
        let (
            Details {
                attributes,
                user,
                tags,
                lock,
            },
            seq,
        ) = (object.details.clone(), object.version.seq);
        self.store
            .abort_foreign_uploads(self.cx, self.bucket, Some((self.key, seq)))
            .await?;
        let extensions = Extensions::default().with_lock(lock).with_upload_for(Some(seq));
        let new = NewUpload {
            attributes,
            user,
            tags,
            checksum: object.checksum,
            extensions,
        };
        let storage = self.storage(object).await?;
        Ok(Box::pin(
            self.store
                .create_upload_with(self.cx, self.bucket, self.key.to_vec(), new, storage),
        )
        .await?
        .0)
    }

    /// Stores one part of `size` bytes.
    pub async fn part(
        self,
        upload: MultipartId,
        number: u16,
        size: u64,
        body: Body,
        accept: Accept,
    ) -> Result<CompletedPart, StoreError> {
        let put = PutPart {
            length: Some(size),
            digests: Vec::new(),
            finish: Box::new(move |digests| accept(digests).then_some(None).ok_or(ALTERED)),
            customer_key: None,
        };
        let done = Box::pin(
            self.store
                .put_part(self.cx, self.bucket, self.key.to_vec(), upload, number, put, body),
        )
        .await?;
        Ok(CompletedPart {
            number,
            md5: done.md5,
            checksum: done.checksum.map(|checksum| checksum.value),
        })
    }

    /// Makes the object of its parts.
    pub async fn complete(
        self,
        version: &Foreign,
        upload: MultipartId,
        parts: Vec<CompletedPart>,
    ) -> Result<(), StoreError> {
        if version.etag.is_some_and(|etag| usize::from(etag.parts) != parts.len()) {
            return Err(StoreError::InvalidRequest(
                "the ETag names another number of parts".into(),
            ));
        }
        Box::pin(self.store.complete_upload(
            self.cx,
            self.bucket,
            self.key.to_vec(),
            upload,
            parts,
            condition(version),
            None,
        ))
        .await
        .map(drop)
    }

    /// Adds a delete marker.
    pub async fn marker(self, version: &Foreign) -> Result<(), StoreError> {
        self.delete(VersionSelector::Latest, version).await
    }

    /// Removes an imported version.
    pub async fn remove(self, version: &Foreign) -> Result<(), StoreError> {
        self.delete(version.selector(), version).await
    }

    async fn delete(self, selector: VersionSelector, version: &Foreign) -> Result<(), StoreError> {
        Box::pin(
            self.store
                .delete_object(self.cx, self.bucket, self.key.to_vec(), selector, condition(version)),
        )
        .await
        .map(drop)
    }

    /// Changes the metadata, tags and lock of an existing version.
    pub async fn update(self, version: &Foreign, details: &Details) -> Result<(), StoreError> {
        let command = Command::UpdateForeign(Box::new(UpdateForeign {
            bucket: self.bucket.info.id,
            key: self.key.to_vec(),
            version: version.clone(),
            details: details.clone(),
            bypass_governance: self.cx.bypass_governance,
            clock_ms: self.store.inner.clock.now_ms(),
        }));
        self.store.change(self.cx, self.bucket, command).await.map(drop)
    }

    async fn storage(self, object: &ForeignObject) -> Result<Storage, StoreError> {
        let encrypt = match &object.encryption {
            Some(method) => Some(Encrypt::Managed(
                Box::pin(self.store.closest_method(self.cx, method)).await?,
            )),
            None => None,
        };
        let class = match self.store.tier(self.cx, object.class).await {
            Err(StoreError::UnmappedClass { .. }) => StorageClass::Standard,
            found => found.map(|_| object.class)?,
        };
        Ok(Storage {
            encrypt,
            class,
            hides_md5: true,
        })
    }
}

impl Store {
    /// The same method if this cluster has its key, or else the default KMS key.
    ///
    /// # Errors
    /// [`StoreError::Key`] if the cluster cannot encrypt.
    pub async fn closest_method(&self, cx: &RequestContext, method: &Method) -> Result<Method, StoreError> {
        let keys = self.inner.options.keys.as_ref().ok_or(KeyError::NotConfigured)?;
        if *method == Method::Customer {
            return Err(KeyError::CustomerKeyMissing.into());
        }
        match keys
            .wrap_key(self, cx, method, &crate::SecretKey::random(&*self.inner.rng))
            .await
        {
            Err(StoreError::Key(KeyError::UnknownKey(_))) => Ok(Method::Kms {
                key_id: None,
                context: None,
            }),
            wrapped => wrapped.map(|_| method.clone()),
        }
    }

    /// Checks that a shard supports imports, replication and notifications.
    ///
    /// # Errors
    /// [`StoreError::NotUpgraded`].
    pub async fn check_transfers(&self, cx: &RequestContext, shard: ShardId) -> Result<(), StoreError> {
        self.check_applies(cx, shard, RELEASE_0_4_SINCE).await
    }

    /// Orders the bucket's new versions by time from now on, so that foreign ones fit between them.
    ///
    /// # Errors
    /// [`StoreError::NotUpgraded`].
    pub async fn date_versions(&self, cx: &RequestContext, bucket: &Bucket) -> Result<(), StoreError> {
        self.check_transfers(cx, bucket.info.shard).await?;
        let salt = encode_row(&(self.inner.rng.u64() as u32));
        match self.swap_document(cx, bucket, DATED_DOCUMENT, None, Some(salt)).await {
            Err(StoreError::PreconditionFailed) => Ok(()),
            other => other,
        }
    }

    /// The run that may import into the bucket; `None` if the bucket has no unfinished import.
    ///
    /// # Errors
    /// As [`Self::bucket_state`].
    pub async fn import_run(&self, cx: &RequestContext, bucket: &Bucket) -> Result<Option<u64>, StoreError> {
        let (config, _) = self.bucket_state(cx, bucket).await?;
        Ok(config
            .documents
            .get(IMPORT_DOCUMENT)
            .and_then(|run| metadata::codec::decode_row(run).ok()))
    }

    /// Replaces that run. The shard refuses the old one's writes from then on.
    ///
    /// # Errors
    /// [`StoreError::PreconditionFailed`] if it is no longer `old`.
    pub async fn swap_import_run(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        old: Option<u64>,
        new: Option<u64>,
    ) -> Result<(), StoreError> {
        let [old, new] = [old, new].map(|run| run.as_ref().map(encode_row));
        self.swap_document(cx, bucket, IMPORT_DOCUMENT, old, new).await
    }

    /// Aborts the uploads for one foreign version, or for all.
    ///
    /// # Errors
    /// When the shard is not available.
    pub async fn abort_foreign_uploads(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        only: Option<(&[u8], Seq)>,
    ) -> Result<(), StoreError> {
        let prefix = only.map(|(key, _)| key.to_vec()).unwrap_or_default();
        let (mut list, mut more) = (
            ListUploads {
                prefix,
                limit: UPLOADS_PAGE,
                ..ListUploads::default()
            },
            true,
        );
        while more {
            let page = self.list_uploads(cx, bucket, list.clone()).await?;
            more = page.more && only.is_none();
            for (key, upload) in page.entries {
                (list.after, list.after_upload) = (Some(key.clone()), Some(upload.id));
                if upload
                    .extensions
                    .upload_for()
                    .is_some_and(|seq| only.is_none_or(|only| only == (&key[..], seq)))
                {
                    match self.abort_upload(cx, bucket, key, upload.id).await {
                        Err(StoreError::NoSuchUpload) => {}
                        aborted => aborted?,
                    }
                }
            }
        }
        Ok(())
    }

    /// Refuses a foreign version id in a bucket that can have none. Its shard may be unable to decode one.
    pub(crate) async fn check_version_id(
        &self,
        cx: &RequestContext,
        shard: ShardId,
        bucket: BucketId,
    ) -> Result<(), StoreError> {
        match self.query(cx, shard, Query::Bucket { bucket }).await? {
            Found::BucketState { config, .. } if config.documents.contains_key(DATED_DOCUMENT) => Ok(()),
            _ => Err(StoreError::InvalidVersionId),
        }
    }
}
