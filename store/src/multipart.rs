//! Multipart uploads: create, upload parts, complete, abort and list.

use std::ops::Range;

use futures::StreamExt;
use ids::MultipartId;
use metadata::PARTS_MAX;
use metadata::command::{Command, CompletedPart, Condition, NewUpload};
use metadata::encryption::{Encryption, Salt};
use metadata::extensions::Extensions;
use metadata::model::{
    Body as BodyPlace, Checksum, ChecksumAlgorithm, ChecksumKind, Key, ObjectRow, PartRow, UploadRow, UploadState,
};
use metadata::query::{Found, Query};
use metadata::reply::Done;

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::copy::{CopySource, full_object};
use crate::cutter::Input;
use crate::digest;
use crate::encryption::SecretKey;
use crate::encryption::frames::FrameKey;
use crate::error::StoreError;
use crate::object::ObjectHead;
use crate::quota::Coming;
use crate::request::{Body, FinishPart};
use crate::storage::{Destination, Storage};
use crate::store::{Store, unexpected};
use crate::write::{BodySpec, Place, Written};

/// Part rows fetched at once for a checksum.
const PARTS_PAGE: usize = 1000;

/// Everything about a part but its bytes.
pub struct PutPart {
    /// Declared length in bytes.
    pub length: Option<u64>,
    /// Digests to compute beside MD5 and the upload's own algorithm.
    pub digests: Vec<ChecksumAlgorithm>,
    /// Called after the last byte: it compares digests, and may refuse. When it keeps no checksum, the upload's is kept.
    pub finish: FinishPart,
    /// The key of an upload with SSE-C.
    pub customer_key: Option<SecretKey>,
}

/// One upload of a part.
struct OpenPart {
    key: Key,
    upload: MultipartId,
    number: u16,
    checksum: Option<ChecksumAlgorithm>,
    destination: Destination,
    salt: Option<Salt>,
}

impl OpenPart {
    fn frame_key(&self) -> Option<FrameKey> {
        Some(FrameKey::of_part(
            self.destination.key.as_ref()?,
            self.number,
            self.salt?,
        ))
    }
}

/// What a part became.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartOutcome {
    /// Its entity tag: the MD5 of its bytes, unless encryption hides that.
    pub md5: [u8; 16],
    /// Length in bytes.
    pub size: u64,
    /// The checksum that is kept.
    pub checksum: Option<Checksum>,
    /// Time of the commit, milliseconds since the Unix epoch.
    pub modified_ms: u64,
    /// How its upload is encrypted.
    pub encryption: Option<Encryption>,
}

/// What Complete made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompleteOutcome {
    /// The object's row. Its version id is told to the client unless it is the null version.
    pub object: ObjectRow,
}

impl Store {
    /// Begins a multipart upload.
    ///
    /// # Errors
    /// [`StoreError::NoSuchBucket`] when it is being deleted; [`StoreError::QuotaExceeded`] when there is no room at all.
    pub async fn create_upload(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        new: NewUpload,
    ) -> Result<MultipartId, StoreError> {
        Ok(self
            .create_upload_with(cx, bucket, key, new, Storage::default())
            .await?
            .0)
    }

    /// As [`Self::create_upload`], with an encryption and a storage class. Also returns how the upload is encrypted.
    ///
    /// # Errors
    /// Also [`StoreError::Key`] and [`StoreError::UnmappedClass`].
    pub async fn create_upload_with(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        mut new: NewUpload,
        storage: Storage,
    ) -> Result<(MultipartId, Option<Encryption>), StoreError> {
        let storage = self.resolve_storage(cx, bucket, storage).await?;
        let destination = self.destination(cx, bucket, storage, new.extensions).await?;
        let (bucket, encryption) = (&destination.bucket, destination.extensions.encryption());
        new.extensions = destination.extensions;
        self.room_beside_parts(cx, bucket, Coming::Upload(&key), 1).await?;
        let upload = MultipartId::new(self.inner.clock.now_ms(), self.inner.rng.u128());
        self.check_extensions(cx, bucket, &new.extensions).await?;
        let (id, owner) = (bucket.info.id, cx.project.clone());
        let command = if new.extensions.is_empty() {
            Command::CreateUpload {
                bucket: id,
                key,
                upload,
                owner,
                attributes: new.attributes,
                user: new.user,
                tags: new.tags,
                checksum: new.checksum,
            }
        } else {
            Command::CreateExtendedUpload {
                bucket: id,
                key,
                upload,
                owner,
                new,
            }
        };
        let done = self.change(cx, bucket, command).await;
        match self.retry_if_plain(cx, bucket, done).await? {
            Done::UploadCreated(id) => Ok((id, encryption)),
            _ => Err(unexpected("CreateUpload")),
        }
    }

    /// Stores one part; the last one committed under a number wins.
    ///
    /// # Errors
    /// [`StoreError::NoSuchUpload`], else as [`Store::put_object`].
    #[allow(
        clippy::too_many_arguments,
        reason = "the names of a part are its bucket, key, upload and number"
    )]
    pub async fn put_part(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        upload: MultipartId,
        number: u16,
        put: PutPart,
        body: Body,
    ) -> Result<PartOutcome, StoreError> {
        let part = self
            .open_part(cx, bucket, key, upload, number, put.customer_key.as_ref())
            .await?;
        let (bucket, checksum) = (&part.destination.bucket, part.checksum);
        let mut digests = put.digests;
        digests.extend(checksum);
        let (coming, declared) = (Coming::Part(upload, number), put.length.unwrap_or(0));
        let room = self.room_beside_parts(cx, bucket, coming, declared).await?;
        let spec = BodySpec {
            room,
            length: put.length,
            bytes_max: self.inner.options.body_bytes_max,
            digests,
            inline_max: None,
            taps: Vec::new(),
            noted: false,
            frees_space: false,
            key: part.frame_key(),
        };
        let written = self.write_body(cx, bucket, spec, Input::Client(body)).await?;
        let kept = match (put.finish)(&written.digests)? {
            Some(kept) if checksum.is_some_and(|algorithm| algorithm != kept.algorithm) => {
                return Err(StoreError::InvalidRequest(
                    "the part's checksum does not use the upload's algorithm".into(),
                ));
            }
            Some(kept) => Some(kept),
            None => checksum.and_then(|algorithm| full_object(&written.digests, algorithm)),
        };
        self.commit_part(cx, part, kept, written).await
    }

    /// Stores one part out of the bytes of another object; `None` copies all of it.
    ///
    /// # Errors
    /// [`StoreError::InvalidRange`] when the range is not within the source; those of reading and of
    /// [`Self::put_part`].
    #[allow(
        clippy::too_many_arguments,
        reason = "the names of a part are its bucket, key, upload and number"
    )]
    pub async fn copy_part(
        &self,
        cx: &RequestContext,
        from: CopySource,
        range: Option<Range<u64>>,
        bucket: &Bucket,
        key: Key,
        upload: MultipartId,
        number: u16,
        customer_key: Option<&SecretKey>,
    ) -> Result<PartOutcome, StoreError> {
        let part = self.open_part(cx, bucket, key, upload, number, customer_key).await?;
        let (bucket, checksum) = (&part.destination.bucket, part.checksum);
        let mut source = self.open_source(cx, &from).await?;
        source.load_key(from.customer_key.as_ref()).await?;
        let range = range.unwrap_or(0..source.head.object.size);
        if range.end > source.head.object.size || range.start > range.end {
            return Err(StoreError::InvalidRange);
        }
        let length = range.end - range.start;
        let coming = Coming::Part(upload, number);
        let room = self.room_beside_parts(cx, bucket, coming, length).await?;
        let spec = BodySpec {
            room,
            length: Some(length),
            bytes_max: self.inner.options.body_bytes_max,
            digests: checksum.into_iter().collect(),
            inline_max: None,
            taps: Vec::new(),
            noted: false,
            frees_space: false,
            key: part.frame_key(),
        };
        let written = self
            .write_body(cx, bucket, spec, Input::Copy(source.read(range)))
            .await?;
        let kept = checksum.and_then(|algorithm| full_object(&written.digests, algorithm));
        self.commit_part(cx, part, kept, written).await
    }

    /// The upload must be open before a byte of a part is taken.
    async fn open_part(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        upload: MultipartId,
        number: u16,
        customer_key: Option<&SecretKey>,
    ) -> Result<OpenPart, StoreError> {
        if !(1..=PARTS_MAX).contains(&number) {
            return Err(StoreError::InvalidRequest(format!(
                "the part number must be 1 to {PARTS_MAX}"
            )));
        }
        let row = self.upload(cx, bucket, &key, upload).await?;
        if row.state != UploadState::Open {
            return Err(StoreError::NoSuchUpload);
        }
        Ok(OpenPart {
            key,
            upload,
            number,
            checksum: row.checksum.map(|(algorithm, _)| algorithm),
            salt: row
                .extensions
                .is_encrypted()
                .then(|| self.inner.rng.u128().to_be_bytes()),
            destination: Destination {
                bucket: bucket.in_tier(row.extensions.tier()),
                key: self.data_key(cx, &row.extensions, customer_key).await?,
                extensions: row.extensions,
            },
        })
    }

    async fn commit_part(
        &self,
        cx: &RequestContext,
        part: OpenPart,
        checksum: Option<Checksum>,
        written: Written,
    ) -> Result<PartOutcome, StoreError> {
        let OpenPart {
            key,
            upload,
            number,
            destination,
            salt,
            ..
        } = part;
        let Place::Stored(stored, unfinished) = written.place else {
            return Err(unexpected("a part"));
        };
        let (md5, size) = (destination.etag_digest(written.digests.md5), written.digests.size);
        let (bucket, extensions) = (destination.bucket.info.id, Extensions::default().with_salt(salt));
        let command = match extensions.is_empty() {
            true => Command::CommitPart {
                bucket,
                key,
                upload,
                number,
                stored,
                md5,
                checksum: checksum.clone(),
            },
            false => Command::CommitExtendedPart {
                bucket,
                key,
                upload,
                number,
                stored,
                md5,
                checksum: checksum.clone(),
                extensions,
            },
        };
        match self.commit(cx, &destination.bucket, command, unfinished).await? {
            Done::PartCommitted { modified_ms } => Ok(PartOutcome {
                md5,
                size,
                checksum,
                modified_ms,
                encryption: destination.extensions.encryption(),
            }),
            _ => Err(unexpected("CommitPart")),
        }
    }

    /// Makes the object of the named parts. `expected` is the checksum the client says the object has.
    ///
    /// # Errors
    /// [`StoreError::InvalidPart`], [`StoreError::InvalidPartOrder`], [`StoreError::EntityTooSmall`],
    /// [`StoreError::BadDigest`], [`StoreError::PreconditionFailed`], [`StoreError::NoSuchUpload`],
    /// [`StoreError::QuotaExceeded`].
    #[allow(
        clippy::too_many_arguments,
        reason = "Complete names an upload, its parts and two expectations"
    )]
    pub async fn complete_upload(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        upload: MultipartId,
        parts: Vec<CompletedPart>,
        condition: Condition,
        expected: Option<Checksum>,
    ) -> Result<CompleteOutcome, StoreError> {
        if parts.is_empty() || parts.len() > usize::from(PARTS_MAX) {
            return Err(StoreError::InvalidRequest(format!(
                "an object must have 1 to {PARTS_MAX} parts"
            )));
        }
        let row = self.upload(cx, bucket, &key, upload).await?;
        let bucket = &bucket.in_tier(row.extensions.tier());
        if row.state == UploadState::Open && !self.project_quotas(cx, bucket).await?.is_empty() {
            self.check_sum(cx, bucket, &key, upload, &parts).await?;
        }
        // A completed upload answers from its row, and its parts may be gone with the object.
        let checksum = match row.state {
            UploadState::Open => self.checksum_of_parts(cx, bucket, &row, &parts, expected).await?,
            UploadState::Completed { .. } => None,
        };
        let command = Command::CompleteUpload {
            bucket: bucket.info.id,
            key,
            upload,
            parts,
            condition,
            part_bytes_min: self.inner.options.part_bytes_min,
            checksum,
            owner: cx.project.clone(),
        };
        match self.change(cx, bucket, command).await? {
            Done::Completed(object) => Ok(CompleteOutcome { object: *object }),
            _ => Err(unexpected("CompleteUpload")),
        }
    }

    /// Compares parts of an open upload with checksums that are not stored, by reading the parts. `checksums` is sorted by part.
    ///
    /// # Errors
    /// [`StoreError::InvalidPart`] for a part that is missing or has another checksum; those of reading.
    pub async fn verify_parts(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        upload: &UploadRow,
        checksums: &[(u16, ChecksumAlgorithm, Vec<u8>)],
        customer_key: Option<&SecretKey>,
    ) -> Result<(), StoreError> {
        if checksums.is_empty() {
            return Ok(());
        }
        let (data_key, upload) = (self.data_key(cx, &upload.extensions, customer_key).await?, upload.id);
        for of_part in checksums.chunk_by(|a, b| a.0 == b.0) {
            let number = of_part[0].0;
            let (rows, _) = self.parts_page(cx, bucket, upload, number.saturating_sub(1), 1).await?;
            let row = rows.into_iter().find(|row| row.number == number);
            let row = row.ok_or(StoreError::InvalidPart(number))?;
            let algorithms: Vec<ChecksumAlgorithm> = of_part.iter().map(|(_, algorithm, _)| *algorithm).collect();
            let mut sums = digest::BodyChecksums::new(&algorithms);
            let salt = row.extensions.salt().unwrap_or_default();
            let key = data_key.as_ref().map(|key| FrameKey::of_part(key, number, salt));
            let mut body = self.read_stream(cx, bucket, row.stream, key);
            while let Some(bytes) = body.next().await {
                sums.update(&bytes?.into());
            }
            let computed = sums.finish();
            if !of_part
                .iter()
                .all(|(_, algorithm, value)| computed.contains(&(*algorithm, value.clone())))
            {
                return Err(StoreError::InvalidPart(number));
            }
        }
        Ok(())
    }

    /// Holds the named parts together against the project's quota.
    async fn check_sum(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: &[u8],
        upload: MultipartId,
        named: &[CompletedPart],
    ) -> Result<(), StoreError> {
        let rows = self.named_parts(cx, bucket, upload, named).await?;
        let size = rows.iter().map(|part| part.size()).sum();
        self.project_room(cx, bucket, Some(key), size).await.map(drop)
    }

    /// The checksum of the object that the named parts make: of the upload's kind, or of the kind the client expects.
    /// A part that is replaced before the commit has another tag, which the commit refuses.
    async fn checksum_of_parts(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        upload: &UploadRow,
        named: &[CompletedPart],
        expected: Option<Checksum>,
    ) -> Result<Option<Checksum>, StoreError> {
        let wanted = expected.as_ref().map(|expected| (expected.algorithm, expected.kind));
        let Some((algorithm, kind)) = upload.checksum.or(wanted) else {
            return Ok(None);
        };
        if wanted.is_some_and(|wanted| wanted != (algorithm, kind)) {
            return Err(StoreError::InvalidRequest(
                "the checksum does not use the upload's algorithm and type".into(),
            ));
        }
        if kind == ChecksumKind::Composite && named.iter().any(|part| part.checksum.is_none()) {
            return Err(StoreError::InvalidRequest(
                "the request lacks the checksum of a part".into(),
            ));
        }
        let rows = self.named_parts(cx, bucket, upload.id, named).await?;
        let checksum = digest::of_parts(algorithm, kind, rows.iter())?;
        match expected {
            Some(expected) if expected.value != checksum.value => Err(StoreError::BadDigest),
            _ => Ok(Some(checksum)),
        }
    }

    /// The rows of the named parts, which must be in ascending order.
    async fn named_parts(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        upload: MultipartId,
        named: &[CompletedPart],
    ) -> Result<Vec<PartRow>, StoreError> {
        if named.windows(2).any(|pair| pair[0].number >= pair[1].number) {
            return Err(StoreError::InvalidPartOrder);
        }
        let mut rows = Vec::with_capacity(named.len());
        let (mut after, mut more) = (0, true);
        let mut named = named.iter().peekable();
        while more && named.peek().is_some() {
            let page;
            (page, more) = self.parts_page(cx, bucket, upload, after, PARTS_PAGE).await?;
            after = page.last().map_or(PARTS_MAX, |part| part.number);
            for part in page {
                if named.next_if(|named| named.number == part.number).is_some() {
                    rows.push(part);
                }
            }
        }
        match named.next() {
            Some(missing) => Err(StoreError::InvalidPart(missing.number)),
            None => Ok(rows),
        }
    }

    /// Ends an upload and gives up its parts.
    ///
    /// # Errors
    /// [`StoreError::NoSuchUpload`].
    pub async fn abort_upload(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        upload: MultipartId,
    ) -> Result<(), StoreError> {
        let command = Command::AbortUpload {
            bucket: bucket.info.id,
            key,
            upload,
        };
        self.change(cx, bucket, command).await.map(drop)
    }

    /// One open or lately completed upload.
    ///
    /// # Errors
    /// [`StoreError::NoSuchUpload`].
    pub async fn upload(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: &[u8],
        upload: MultipartId,
    ) -> Result<UploadRow, StoreError> {
        let query = Query::GetUpload {
            bucket: bucket.info.id,
            key: key.to_vec(),
            upload,
        };
        match self.ask_bucket(cx, bucket, query).await? {
            Found::Upload(row) => Ok(*row),
            _ => Err(unexpected("GetUpload")),
        }
    }

    /// An upload and a page of its parts with numbers above `after`; true when there are more.
    ///
    /// # Errors
    /// [`StoreError::NoSuchUpload`].
    pub async fn list_parts(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: &[u8],
        upload: MultipartId,
        after: u16,
        limit: usize,
    ) -> Result<(UploadRow, Vec<PartRow>, bool), StoreError> {
        let row = self.upload(cx, bucket, key, upload).await?;
        if row.state != UploadState::Open {
            return Err(StoreError::NoSuchUpload);
        }
        let (parts, more) = self.parts_page(cx, bucket, upload, after, limit).await?;
        Ok((row, parts, more))
    }

    /// A page of the parts of a complete multipart object with numbers above `after`, and their total number. Empty for
    /// an object that was put whole.
    ///
    /// # Errors
    /// When the shard is not available.
    pub async fn object_parts(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        head: &ObjectHead,
        after: u16,
        limit: usize,
    ) -> Result<(Vec<PartRow>, u16), StoreError> {
        let BodyPlace::Manifest(upload) = head.object.body else {
            return Ok((Vec::new(), 0));
        };
        let (parts, _) = self.parts_page(cx, bucket, upload, after, limit).await?;
        Ok((parts, head.object.etag.parts))
    }

    pub(crate) async fn parts_page(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        upload: MultipartId,
        after: u16,
        limit: usize,
    ) -> Result<(Vec<PartRow>, bool), StoreError> {
        let query = Query::Parts {
            upload,
            after,
            limit: limit.saturating_add(1),
        };
        match self.ask_bucket(cx, bucket, query).await? {
            Found::Parts(mut parts) => {
                let more = parts.len() > limit;
                parts.truncate(limit);
                Ok((parts, more))
            }
            _ => Err(unexpected("Parts")),
        }
    }
}
