//! PutObject, and the header parsing that PutObject, CopyObject and CreateMultipartUpload share.

use http::HeaderMap;
use s3s::{S3Error, S3Request, S3Response, S3Result, dto};
use store::{Attributes, ChecksumAlgorithm, DELETE_AT, Finished, PutObject};

use super::checksums::{self, Promise, kind_dto, show_checksum};
use super::errors::{error_with, from_store, invalid_argument};
use super::names::{etag, version_text};
use super::request::Caller;
use super::service::Edge;
use super::{acl, lifecycle, lock, replica, tagging, upload};
use crate::rules::archive::{self, Fault};
use crate::rules::expiry;
use crate::rules::writing::Writing;

/// What is computed and kept when the client promised no checksum (AWS does the same).
pub(crate) const DEFAULT_CHECKSUM: ChecksumAlgorithm = ChecksumAlgorithm::Crc64Nvme;

/// The standard headers to keep, and when the object ends (`X-Delete-At`, `X-Delete-After`, as over Swift).
pub(crate) fn attributes(headers: &HeaderMap, caller: &Caller) -> S3Result<Attributes> {
    let mut attributes = caller.stored.standard.clone();
    super::website::check_redirect(&attributes)?;
    if let Some(at) = expiry::asked(headers, caller.cx.request.made_ms()).map_err(invalid_argument)? {
        attributes.push((DELETE_AT.to_owned(), at.to_string()));
    }
    Ok(attributes)
}

/// Does what comes before an object is written over any API.
pub(crate) async fn prepare(edge: &Edge, caller: &Caller, writing: Writing<'_>) -> S3Result<()> {
    let container = archive::find(&edge.store, &caller.cx, writing.bucket).await;
    let container = container.map_err(from_store)?;
    let prepared = writing.prepare(&edge.store, &caller.cx, container.as_ref());
    prepared.await.map_err(from_archive)
}

/// What a client is told when an old version cannot be kept.
pub(crate) fn from_archive(fault: Fault) -> S3Error {
    match fault {
        Fault::NoArchive => error_with("PreconditionFailed", Fault::NO_ARCHIVE),
        Fault::Store(cause) => from_store(cause),
    }
}

/// A declared length.
pub(crate) fn declared(length: Option<i64>) -> Option<u64> {
    length.and_then(|length| u64::try_from(length).ok())
}

/// PutObject.
pub(crate) async fn put(
    edge: &Edge,
    request: S3Request<dto::PutObjectInput>,
) -> S3Result<S3Response<dto::PutObjectOutput>> {
    let caller = Caller::of(&request)?;
    if request.headers.contains_key(replica::HEADER) {
        return Box::pin(replica::receive(edge, &caller, request)).await;
    }
    let promise = Promise::of(&request.headers)?.with_payload(caller.payload);
    let of_nothing = promise.is_of_nothing();
    let keep = promise.algorithm().unwrap_or(DEFAULT_CHECKSUM);
    let mut digests = promise.digests();
    if !digests.contains(&keep) {
        digests.push(keep);
    }
    let attributes = attributes(&request.headers, &caller)?;
    let bucket = caller.bucket()?;
    let mut extensions = acl::for_new_object(edge, &caller, &request.headers).await?;
    if caller.is_form {
        let named = edge
            .store
            .with_cause(&caller.cx, &bucket, extensions, store::queues::EventKind::Post);
        extensions = named.await.map_err(from_store)?;
    }
    let input = request.input;
    let check = promise.finish(caller.trailers.clone(), Some(keep));
    let put = PutObject {
        condition: caller.write_condition()?,
        attributes,
        user: caller.stored.user()?,
        tags: tagging::from_header(caller.tagging.as_deref())?,
        extensions,
        length: declared(input.content_length),
        digests,
        storage: caller.storage(),
        finish: Box::new(move |digests| check(digests).map(Finished::from)),
        ..PutObject::plain()
    };
    lock::check_early(edge, &caller, &bucket, put.length).await?;
    let writing = Writing {
        bucket: &bucket,
        object: &input.key,
        attributes: &put.attributes,
        condition: &put.condition,
        bytes: put.length.unwrap_or(0),
    };
    prepare(edge, &caller, writing).await?;
    let rules = edge.store.recent_lifecycle(&caller.cx, &bucket).await;
    let expiring = rules.map(|rules| (rules, input.key.clone(), put.attributes.clone(), put.tags.clone()));
    let body = upload::body(input.body, caller.ticket.clone());
    let done = edge
        .store
        .put_object(&caller.cx, &bucket, input.key.into_bytes(), put, body)
        .await;
    let done = done.map_err(|cause| checksums::refused(cause, of_nothing))?;
    let mut output = dto::PutObjectOutput {
        checksum_type: done.checksum.as_ref().map(|checksum| kind_dto(checksum.kind)),
        e_tag: Some(etag(&done.etag)),
        expiration: expiring.and_then(|(rules, key, attributes, tags)| {
            lifecycle::expiration_of_put(&rules, &key, &done, &attributes, &tags)
        }),
        // AWS sends no version id for null versions.
        version_id: (done.versioned && !done.null).then(|| version_text(done.seq, false)),
        ..Default::default()
    };
    show_checksum!(output, &done.checksum, 0);
    Ok(S3Response::with_headers(
        output,
        caller.encryption.headers(done.encryption),
    ))
}
