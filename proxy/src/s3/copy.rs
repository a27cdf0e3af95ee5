//! CopyObject and UploadPartCopy.
//!
//! The store copies a plain object, and moves no data within a shard. The content of a Swift large object or symlink is read and
//! written again, so that the copy outlives the segments or the target.

use std::ops::Range;
use std::sync::Arc;

use access_policy::S3Action;
use futures::StreamExt;
use s3s::dto::{self, MetadataDirective, TaggingDirective};
use s3s::{S3Request, S3Response, S3Result};
use store::{
    Body, BodyError, Bucket, ChecksumAlgorithm, ChecksumKind, Condition, CopyChanges, CopySource, CopyTarget, Finished,
    ObjectHead, ObjectRow, PutObject, PutOutcome, PutPart, StoreError, VersionSelector,
};

use super::access::{Check, Details};
use super::checksums::{self, Promise, kind_dto, show_checksum};
use super::conditions::Verdict;
use super::copy_source::SourceName;
use super::errors::{error, from_store, invalid_argument, invalid_request, message};
use super::multipart::{check_part, part_number, upload_id};
use super::names::{etag, md5_etag, timestamp, version_text};
use super::objects::{DEFAULT_CHECKSUM, attributes, prepare};
use super::range::parse_copy;
use super::request::Caller;
use super::service::Edge;
use super::{acl, lifecycle, read, tagging};
use crate::rules::indirect::{self, Whole};
use crate::rules::writing::Writing;

/// The largest source of one CopyObject or UploadPartCopy (AWS: 5 GiB).
const SOURCE_BYTES_MAX: u64 = 5 << 30;

/// A source that was found and may be read.
struct Source {
    bucket: Bucket,
    name: SourceName,
    /// The object itself.
    head: ObjectHead,
    /// What it stands for, as a read shows it.
    whole: Whole,
}

impl Source {
    async fn find(edge: &Edge, caller: &Arc<Caller>, with_tags: bool) -> S3Result<Self> {
        let mut name = caller.copy_source.clone().ok_or_else(|| error("InternalError"))?;
        let guarded = edge
            .find_bucket(caller, &name.bucket, caller.expected_source_owner.as_deref())
            .await?;
        let read = |key| Check::object(S3Action::GetObject, key, name.version.as_deref());
        let mut opened = edge.open(caller, &guarded, read(&name.key)).await?;
        let absent = opened
            .as_ref()
            .is_err_and(|cause| cause.class() == store::Class::Absent);
        if let Some(spaced) = name.spaced.as_ref().filter(|_| absent)
            && let Ok(Ok(found)) = edge.open(caller, &guarded, read(spaced)).await
        {
            (opened, name.key) = (Ok(found), spaced.clone());
        }
        let reader = opened.map_err(|cause| match cause {
            StoreError::NoSuchKey if name.asks => invalid_argument("Unsupported copy source parameter."),
            StoreError::DeleteMarker { latest: false, .. } => invalid_request(
                "The source of a copy request may not specifically refer to a delete marker by version id.",
            ),
            other => from_store(other),
        })?;
        let head = reader.head.clone();
        let check = Check::object(S3Action::GetObject, &name.key, name.version.as_deref());
        let whole = read::whole(edge, caller, &guarded.bucket, check, reader).await?;
        let shown = &whole.reader.head.object;
        if with_tags && !shown.tags.is_empty() {
            caller.require(
                &guarded,
                check.with_action(S3Action::GetObjectTagging).with_row(&head.object),
            )?;
        }
        Ok(Self {
            bucket: guarded.bucket,
            name,
            head,
            whole,
        })
    }

    fn check_conditions(&self, caller: &Caller) -> S3Result<()> {
        let shown = &self.whole.reader.head.object;
        store::check_customer_key(&shown.extensions, caller.encryption.source_key.as_ref()).map_err(from_store)?;
        caller.copy_conditions.refuse_empty()?;
        match caller.copy_conditions.verdict(&shown.etag, shown.modified_ms) {
            Verdict::Proceed => Ok(()),
            Verdict::Failed | Verdict::NotModified => Err(error("PreconditionFailed")),
        }
    }

    /// The source for the store: exactly the version that was looked at, or nothing. Its dates were decided here, so the
    /// store is held to the same bytes.
    fn exact(&self, caller: &Caller) -> CopySource {
        let object = &self.head.object;
        let version = if self.head.versioned {
            object.selector()
        } else {
            VersionSelector::Latest
        };
        CopySource {
            bucket: self.bucket.clone(),
            key: self.name.key.clone().into_bytes(),
            version,
            condition: Condition::ETagIn(vec![object.etag]),
            customer_key: caller.encryption.source_key.clone(),
        }
    }

    /// The request's condition keys, with this source.
    fn details(&self, caller: &Caller) -> S3Result<Details> {
        Ok(Details {
            copy_source: Some(format!("{}/{}", self.name.bucket, self.name.key)),
            lock: caller.extensions.lock(),
            ..caller.target()?.operation.details.clone()
        })
    }

    /// Authorizes writing its copy, which inherits the tags and expiry that the request does not replace.
    fn authorize_copy(&self, caller: &Caller, headers: &http::HeaderMap, changes: &CopyChanges) -> S3Result<()> {
        let row = &self.whole.reader.head.object;
        let details = Details {
            object_tags: changes.tags.as_ref().unwrap_or(&row.tags).clone(),
            ..self.details(caller)?
        };
        caller.require_write(headers, &details)?;
        let attributes = changes.metadata.as_ref().map_or(&row.attributes, |(new, _)| new);
        if attributes.iter().any(|(name, _)| name == store::DELETE_AT) {
            let (guarded, check) = caller.check()?;
            caller.require(
                guarded,
                check.with_action(S3Action::DeleteObject).with_details(&details),
            )?;
        }
        Ok(())
    }

    fn version_id(&self) -> Option<String> {
        self.head.versioned.then(|| self.head.object.version_id())
    }
}

/// The bytes of what a large object or a link stands for.
async fn bytes(caller: &Caller, whole: Whole, range: Range<u64>) -> S3Result<Body> {
    let stream = whole.read(range, caller.encryption.source_key.as_ref());
    let stream = stream.await.map_err(read::unreadable)?;
    Ok(stream.map(|piece| piece.map_err(broken_off)).boxed())
}

/// Why such bytes end too early, in S3's words.
fn broken_off(cause: StoreError) -> BodyError {
    let (code, text) = match cause {
        StoreError::Body(_) => ("OperationAborted", read::BROKEN),
        _ => ("ServiceUnavailable", message("ServiceUnavailable")),
    };
    BodyError {
        code,
        message: text.to_owned(),
    }
}

fn check_size(size: u64) -> S3Result<()> {
    if size <= SOURCE_BYTES_MAX {
        return Ok(());
    }
    Err(invalid_request(
        "The specified copy source is larger than the maximum allowable size for a copy source: 5368709120",
    ))
}

/// What a directive says; anything else than its two words is refused.
fn replaces(directive: Option<&str>, name: &str) -> S3Result<bool> {
    match directive {
        None | Some("COPY") => Ok(false),
        Some("REPLACE") => Ok(true),
        Some(_) => Err(invalid_argument(format!("Unknown {name} directive."))),
    }
}

/// Whether a copy onto itself sets the object's encryption or changes its class.
async fn changes_storage(edge: &Edge, caller: &Caller, source: &Source) -> S3Result<bool> {
    let (asked, class) = (&caller.encryption, source.head.object.extensions.class());
    if asked.encrypt().is_some() || asked.source_key.is_some() || caller.class != class {
        return Ok(true);
    }
    let default = edge.store.bucket_encryption(&caller.cx, &source.bucket).await;
    let method = source.head.object.extensions.encryption().map(|its| its.method);
    Ok(default
        .map_err(from_store)?
        .is_some_and(|default| Some(default.method) != method))
}

/// CopyObject.
pub(crate) async fn object(
    edge: &Edge,
    request: S3Request<dto::CopyObjectInput>,
) -> S3Result<S3Response<dto::CopyObjectOutput>> {
    let caller = Caller::of(&request)?;
    let headers = &request.headers;
    let metadata = replaces(
        request.input.metadata_directive.as_ref().map(MetadataDirective::as_str),
        "metadata",
    )?;
    let tags = replaces(
        request.input.tagging_directive.as_ref().map(TaggingDirective::as_str),
        "tagging",
    )?;
    let replaced = attributes(headers, &caller)?;
    let input = request.input;
    let condition = caller.write_condition()?;
    let bucket = caller.bucket()?;
    let source = Source::find(edge, &caller, !tags).await?;
    let mut changes = CopyChanges {
        extensions: Default::default(),
        metadata: if metadata {
            Some((replaced, caller.stored.user()?))
        } else {
            super::website::copied_metadata(&source.whole.reader.head.object, &replaced)
        },
        tags: if tags {
            Some(tagging::from_header(caller.tagging.as_deref())?)
        } else {
            None
        },
    };
    source.authorize_copy(&caller, headers, &changes)?;
    source.check_conditions(&caller)?;
    changes.extensions = acl::for_new_object(edge, &caller, headers).await?;
    let wanted = input
        .checksum_algorithm
        .as_ref()
        .map(|algorithm| checksums::parse_name(algorithm.as_str()));
    let wanted = wanted.transpose()?;
    let onto_itself = source.bucket.info.id == bucket.info.id && source.name.key == input.key;
    let keeps_data = onto_itself && wanted.is_none() && !changes_storage(edge, &caller, &source).await?;
    if keeps_data && !caller.names_class && changes == CopyChanges::default() && source.name.version.is_none() {
        return Err(invalid_request(
            "This copy request is illegal because it is trying to copy an object to itself without changing the object's metadata, storage class, website redirect location or encryption attributes.",
        ));
    }
    let expiring = edge.store.recent_lifecycle(&caller.cx, &bucket).await.map(|rules| {
        let row = &source.whole.reader.head.object;
        let attributes = changes
            .metadata
            .as_ref()
            .map_or(&row.attributes, |(attributes, _)| attributes);
        (
            rules,
            input.key.clone(),
            attributes.clone(),
            changes.tags.as_ref().unwrap_or(&row.tags).clone(),
        )
    });
    let target = Target {
        bucket,
        key: input.key,
        condition,
    };
    let source_version = source.version_id();
    // Onto itself it depends on nothing new: only what is said of it changes.
    let anew = indirect::stands_for_others(&source.head.object) && !keeps_data;
    let done = if anew {
        write_anew(edge, &caller, source.whole, target, changes, wanted).await?
    } else {
        share(edge, &caller, &source, target, changes, wanted).await?
    };
    let mut result = dto::CopyObjectResult {
        checksum_type: done.checksum.as_ref().map(|checksum| kind_dto(checksum.kind)),
        e_tag: Some(etag(&done.etag)),
        last_modified: Some(timestamp(done.modified_ms)),
        ..Default::default()
    };
    show_checksum!(result, &done.checksum, done.etag.parts);
    let output = dto::CopyObjectOutput {
        copy_object_result: Some(result),
        expiration: expiring.and_then(|(rules, key, attributes, tags)| {
            lifecycle::expiration_of_put(&rules, &key, &done, &attributes, &tags)
        }),
        copy_source_version_id: source_version,
        version_id: (done.versioned && !done.null).then(|| version_text(done.seq, false)),
        ..Default::default()
    };
    Ok(S3Response::with_headers(
        output,
        caller.encryption.headers(done.encryption),
    ))
}

/// Where CopyObject writes.
struct Target {
    bucket: Bucket,
    key: String,
    condition: Condition,
}

/// Copies an object as it is inside the store.
async fn share(
    edge: &Edge,
    caller: &Caller,
    source: &Source,
    target: Target,
    mut changes: CopyChanges,
    wanted: Option<ChecksumAlgorithm>,
) -> S3Result<PutOutcome> {
    let row = &source.head.object;
    check_size(row.size)?;
    if let Some((attributes, _)) = &mut changes.metadata {
        // What makes an object a manifest or a link goes with its bytes.
        attributes.extend(indirect::kept(row).cloned());
    }
    let kept = row.checksum.as_ref();
    // One that was made of the parts' checksums is not that of the object's bytes.
    let is_kept = |wanted| kept.is_some_and(|kept| kept.algorithm == wanted && kept.kind == ChecksumKind::FullObject);
    let wanted = wanted.filter(|wanted| !is_kept(*wanted));
    let carried = changes.metadata.as_ref();
    let writing = Writing {
        bucket: &target.bucket,
        object: &target.key,
        attributes: carried.map_or(&row.attributes, |(attributes, _)| attributes),
        condition: &target.condition,
        bytes: row.size,
    };
    prepare(edge, caller, writing).await?;
    let to = CopyTarget {
        bucket: target.bucket,
        key: target.key.into_bytes(),
        condition: target.condition,
        storage: caller.storage(),
    };
    let copied = edge
        .store
        .copy_object(&caller.cx, source.exact(caller), to, changes, wanted)
        .await;
    Ok(copied.map_err(from_store)?.put)
}

/// Writes what a large object or a link stands for as an object of its own.
async fn write_anew(
    edge: &Edge,
    caller: &Caller,
    whole: Whole,
    target: Target,
    changes: CopyChanges,
    wanted: Option<ChecksumAlgorithm>,
) -> S3Result<PutOutcome> {
    let row = whole.reader.head.object.clone();
    check_size(row.size)?;
    let body = bytes(caller, whole, 0..row.size).await?;
    let ObjectRow {
        mut attributes,
        user,
        tags,
        size,
        ..
    } = row;
    attributes.retain(|(name, _)| !indirect::is_kept(name));
    let (attributes, user) = changes.metadata.unwrap_or((attributes, user));
    let keep = wanted.unwrap_or(DEFAULT_CHECKSUM);
    let checksum = Promise::default().finish(None, Some(keep));
    let put = PutObject {
        condition: target.condition,
        storage: caller.storage(),
        attributes,
        user,
        tags: changes.tags.unwrap_or(tags),
        extensions: changes.extensions,
        length: Some(size),
        digests: vec![keep],
        finish: Box::new(move |digests| checksum(digests).map(Finished::from)),
        ..PutObject::plain()
    };
    let writing = Writing {
        bucket: &target.bucket,
        object: &target.key,
        attributes: &put.attributes,
        condition: &put.condition,
        bytes: size,
    };
    prepare(edge, caller, writing).await?;
    let done = edge
        .store
        .put_object(&caller.cx, &target.bucket, target.key.into_bytes(), put, body)
        .await;
    done.map_err(from_store)
}

/// UploadPartCopy.
pub(crate) async fn part(
    edge: &Edge,
    request: S3Request<dto::UploadPartCopyInput>,
) -> S3Result<S3Response<dto::UploadPartCopyOutput>> {
    let caller = Caller::of(&request)?;
    caller.conditions.none()?;
    let input = request.input;
    let number = part_number(input.part_number)?;
    let upload = upload_id(&input.upload_id)?;
    let range = input.copy_source_range.as_deref().map(|text| {
        parse_copy(text).ok_or_else(|| {
            invalid_argument(
                "The x-amz-copy-source-range value must be of the form bytes=first-last where first and last are the zero-based offsets of the first and last bytes to copy",
            )
        })
    });
    let range = range.transpose()?;
    let bucket = caller.bucket()?;
    let source = Source::find(edge, &caller, false).await?;
    edge.authorize_part(&caller, &input.upload_id, source.details(&caller)?)
        .await?;
    source.check_conditions(&caller)?;
    let source_version = source.version_id();
    let size = source.whole.reader.head.object.size;
    if range.as_ref().is_some_and(|range| range.end > size) {
        return Err(invalid_argument(format!(
            "Range specified is not valid for source object of size: {size}"
        )));
    }
    let length = range.as_ref().map_or(size, |range| range.end - range.start);
    check_size(length)?;
    let (store, cx, key) = (&edge.store, &caller.cx, input.key.into_bytes());
    check_part(edge, &caller, &bucket, &key, upload).await?;
    let copied = if indirect::stands_for_others(&source.head.object) {
        let put = PutPart {
            length: Some(length),
            digests: Vec::new(),
            customer_key: caller.encryption.key.clone(),
            finish: Box::new(|_| Ok(None)),
        };
        let body = bytes(&caller, source.whole, range.unwrap_or(0..size)).await?;
        store.put_part(cx, &bucket, key, upload, number, put, body).await
    } else {
        store
            .copy_part(
                cx,
                source.exact(&caller),
                range,
                &bucket,
                key,
                upload,
                number,
                caller.encryption.key.as_ref(),
            )
            .await
    };
    let done = copied.map_err(from_store)?;
    let mut result = dto::CopyPartResult {
        e_tag: Some(md5_etag(done.md5)),
        last_modified: Some(timestamp(done.modified_ms)),
        ..Default::default()
    };
    show_checksum!(result, &done.checksum, 0);
    let output = dto::UploadPartCopyOutput {
        copy_part_result: Some(result),
        copy_source_version_id: source_version,
        ..Default::default()
    };
    Ok(S3Response::with_headers(
        output,
        caller.encryption.headers(done.encryption),
    ))
}
