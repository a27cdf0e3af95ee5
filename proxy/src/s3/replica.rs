//! Receives replicas from another Halo cluster. They come as S3 requests, so the usual authorization applies as well.
//!
//! ```text
//! GET /BUCKET?versioning    x-amz-if-halo-replica: 1                   -> x-halo-replica: the bucket's timeline
//! PUT /BUCKET/KEY           x-amz-if-halo-replica: 1;LENGTH;SHA-256    -> x-halo-replica: JSON, as the request's variant says
//!                           body = JSON Request of that length and hash | data
//! ```
//! 1 is the protocol's version. Release 0.3 refuses every `x-amz-if-` header with 501. No request removes a version.

use access_policy::S3Action;
use bytes::{Bytes, BytesMut};
use futures::{StreamExt, stream};
use http::{HeaderMap, HeaderValue, StatusCode};
use s3s::{S3Error, S3Request, S3Response, S3Result, dto};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use store::foreign_versions::{CONFLICT, Details, Foreign, Origin};
use store::{
    Accept, Body, Bucket, CompletedPart, EncryptionMethod, ForeignObject, ForeignWriter, MultipartId, RequestContext,
    Store, StoreError,
};

use super::errors::{error, error_with, from_store, invalid_request, not_implemented};
use super::names::LAST_DATE_MS;
use super::request::Caller;
use super::service::Edge;
use super::{access, encryption, foreign, tagging, upload};

/// The header of every request.
pub const HEADER: &str = "x-amz-if-halo-replica";
/// The header of every response.
pub const RESPONSE: &str = "x-halo-replica";
/// The protocol's version.
pub const VERSION: &str = "1";
/// The error for a version that conflicts with one of the receiver's own.
pub const CONFLICT_CODE: &str = "ReplicaConflict";
/// Enough for 10,000 parts.
const REQUEST_BYTES_MAX: usize = 4 << 20;
const USER_ENTRIES_MAX: usize = 1024;

/// One step for one version. Each can be repeated.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "the fields are those of `ForeignWriter`")]
pub enum Request {
    /// With the data.
    Object {
        object: ForeignObject,
        md5: [u8; 16],
    },
    Marker {
        version: Foreign,
    },
    /// Gets NoSuchVersion unless the version exists.
    Update {
        version: Foreign,
        details: Details,
    },
    /// Returns the upload's id.
    Begin {
        object: ForeignObject,
    },
    /// With the data. Returns its [`CompletedPart`].
    Part {
        upload: MultipartId,
        number: u16,
        size: u64,
        md5: [u8; 16],
    },
    Complete {
        object: ForeignObject,
        upload: MultipartId,
        parts: Vec<CompletedPart>,
    },
}

impl Request {
    /// The value of [`HEADER`], and the start of the body.
    #[must_use]
    pub fn encode(&self) -> (String, Bytes) {
        let json = serde_json::to_vec(self).expect("a request has no maps");
        (header_for(&json), json.into())
    }

    /// Nothing may be stored that a client could not have stored, or that a policy denies to the sender.
    fn check(&self, require: impl Fn(S3Action, &access::Details) -> S3Result<()>) -> S3Result<()> {
        let (version, details) = match self {
            Self::Object { object, .. } | Self::Begin { object } | Self::Complete { object, .. } => {
                if let Some(EncryptionMethod::Kms { key_id, context }) = object.encryption.clone() {
                    encryption::parse_method(Some("aws:kms"), key_id, context)?;
                }
                (&object.version, &object.details)
            }
            Self::Update { version, details } => (version, details),
            Self::Marker { version } => (version, &Details::default()),
            Self::Part { .. } => return Ok(()),
        };
        tagging::checked(details.tags.clone(), tagging::OBJECT_TAGS_MAX)?;
        super::website::check_redirect(&details.attributes)?;
        let asked = access::Details {
            object_tags: details.tags.clone(),
            lock: details.lock,
            ..Default::default()
        };
        let (is_marker, stamps) = (matches!(self, Self::Marker { .. }), version.stamps);
        for (is_needed, action) in [
            (is_marker, S3Action::DeleteObject),
            (!is_marker, S3Action::PutObject),
            (stamps.tags > 0 || !details.tags.is_empty(), S3Action::PutObjectTagging),
            (
                stamps.retention > 0 || details.lock.retention.is_some(),
                S3Action::PutObjectRetention,
            ),
            (
                stamps.legal_hold > 0 || details.lock.legal_hold.is_some(),
                S3Action::PutObjectLegalHold,
            ),
        ] {
            if is_needed {
                require(action, &asked)?;
            }
        }
        let is_valid = details.user.len() <= USER_ENTRIES_MAX
            && version.origin == Origin::Replica
            && details.attributes.iter().all(|(name, _)| foreign::is_replicated(name))
            && details.user.iter().all(|(name, _)| !name.is_empty())
            && details
                .lock
                .retention
                .is_none_or(|retention| retention.until_ms <= LAST_DATE_MS);
        is_valid.then_some(()).ok_or_else(malformed)
    }
}

fn header_for(json: &[u8]) -> String {
    format!("{VERSION};{};{}", json.len(), hex::encode(Sha256::digest(json)))
}

fn malformed() -> S3Error {
    invalid_request("The replica's description is malformed.")
}

/// Differs between buckets, and changes when a bucket's metadata is restored.
///
/// # Errors
/// When the bucket's shard is not available.
pub async fn timeline(store: &Store, cx: &RequestContext, bucket: &Bucket) -> Result<String, StoreError> {
    let info = &bucket.info;
    Ok(format!(
        "{}-{}-{}-{}",
        info.project,
        info.id.0,
        info.created_ms,
        store.timeline(cx, bucket).await?
    ))
}

/// Returns the header's text if the operator has allowed the sender.
fn authorize<'a>(caller: &Caller, headers: &'a HeaderMap) -> S3Result<&'a str> {
    let allowed = &caller.access()?.settings.replica_keys;
    let holder = caller.ticket.replica_key.get().and_then(|key| allowed.get(key));
    let is_allowed = holder
        .zip(caller.principal.as_ref())
        .is_some_and(|(holder, signer)| *holder == signer.holder());
    if !caller.is_signer || !is_allowed {
        let why = "This access key may not write replicas to the bucket: run `halo admin replication allow` on the receiving cluster.";
        return Err(error_with("AccessDenied", why));
    }
    let text = headers.get(HEADER).and_then(|value| value.to_str().ok());
    text.filter(|text| text.split(';').next() == Some(VERSION))
        .ok_or_else(|| not_implemented(HEADER))
}

fn response(text: String) -> S3Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    headers.insert(
        RESPONSE,
        HeaderValue::try_from(text).map_err(|_| error("InternalError"))?,
    );
    Ok(headers)
}

/// The additional headers of GetBucketVersioning.
pub(crate) async fn greet(edge: &Edge, caller: &Caller, headers: &HeaderMap) -> S3Result<HeaderMap> {
    if !headers.contains_key(HEADER) {
        return Ok(HeaderMap::new());
    }
    authorize(caller, headers)?;
    response(
        timeline(&edge.store, &caller.cx, &caller.bucket()?)
            .await
            .map_err(from_store)?,
    )
}

pub(crate) async fn receive(
    edge: &Edge,
    caller: &Caller,
    request: S3Request<dto::PutObjectInput>,
) -> S3Result<S3Response<dto::PutObjectOutput>> {
    let header = authorize(caller, &request.headers)?;
    let body = upload::body(request.input.body, caller.ticket.clone());
    caller.ticket.hold(json_length(header)?).map_err(from_store)?;
    let (step, data) = read(header, body).await?;
    step.check(|action, asked| caller.require_undenied(action, asked))?;
    let mut cx = caller.cx.clone();
    cx.bypass_governance = caller
        .require_undenied(S3Action::BypassGovernanceRetention, &Default::default())
        .is_ok();
    let writer = ForeignWriter {
        store: &edge.store,
        cx: &cx,
        bucket: &caller.bucket()?,
        key: request.input.key.as_bytes(),
    };
    match execute(writer, step, data).await {
        Ok(json) => Ok(S3Response::with_headers(Default::default(), response(json)?)),
        Err(StoreError::InvalidState(why)) if why == CONFLICT => {
            let mut conflict = error_with(CONFLICT_CODE, why);
            conflict.set_status_code(StatusCode::CONFLICT);
            Err(conflict)
        }
        Err(cause) => Err(from_store(cause)),
    }
}

fn json_length(header: &str) -> S3Result<usize> {
    let length = header.split(';').nth(1).and_then(|length| length.parse::<usize>().ok());
    length
        .filter(|length| *length <= REQUEST_BYTES_MAX)
        .ok_or_else(malformed)
}

async fn read(header: &str, mut body: Body) -> S3Result<(Request, Body)> {
    let length = json_length(header)?;
    let (mut json, mut rest) = (BytesMut::new(), Bytes::new());
    while json.len() < length {
        rest = body
            .next()
            .await
            .ok_or_else(|| error("IncompleteBody"))?
            .map_err(|cause| from_store(cause.into()))?;
        json.extend_from_slice(&rest.split_to(rest.len().min(length - json.len())));
    }
    if header_for(&json) != header {
        return Err(error("BadDigest"));
    }
    let data = stream::iter((!rest.is_empty()).then_some(Ok(rest))).chain(body);
    Ok((serde_json::from_slice(&json).map_err(|_| malformed())?, Box::pin(data)))
}

async fn execute(writer: ForeignWriter<'_>, step: Request, data: Body) -> Result<String, StoreError> {
    fn json(value: impl Serialize) -> String {
        serde_json::to_string(&value).expect("a response has no maps")
    }
    let has = |md5| -> Accept { Box::new(move |digests| digests.md5 == md5) };
    let (written, version, details) = match step {
        Request::Begin { object } => return writer.begin(&object).await.map(json),
        Request::Part {
            upload,
            number,
            size,
            md5,
        } => return writer.part(upload, number, size, data, has(md5)).await.map(json),
        Request::Update { version, details } => return writer.update(&version, &details).await.map(json),
        Request::Object { object, md5 } => (
            writer.put(&object, data, has(md5)).await,
            object.version,
            object.details,
        ),
        Request::Marker { version } => (writer.marker(&version).await, version, Details::default()),
        Request::Complete { object, upload, parts } => {
            let written = writer.complete(&object.version, upload, parts).await;
            if written.is_err() {
                writer
                    .store
                    .abort_foreign_uploads(writer.cx, writer.bucket, Some((writer.key, object.version.seq)))
                    .await?;
            }
            (written, object.version, object.details)
        }
    };
    match written {
        // It has arrived before, and may have changed since.
        Err(StoreError::PreconditionFailed) => writer.update(&version, &details).await.map(json),
        written => written.map(json),
    }
}

/// For the fuzzer: a line of JSON, which gets its header here, and the data. The data is also tried as the header.
pub async fn fuzz(bytes: &[u8]) -> String {
    fn in_pieces(bytes: &[u8]) -> Body {
        let pieces: Vec<Bytes> = bytes.chunks(61).map(Bytes::copy_from_slice).collect();
        Box::pin(stream::iter(pieces).map(Ok::<Bytes, store::BodyError>))
    }
    let (json, data) = bytes.split_at(bytes.iter().position(|byte| *byte == b'\n').unwrap_or(bytes.len()));
    let other = read(String::from_utf8_lossy(data).trim(), in_pieces(bytes)).await;
    let other = other.err().map(|cause| cause.code().as_str().to_owned());
    let Ok((step, rest)) = read(&header_for(json), in_pieces(bytes)).await else {
        return "refused".to_owned();
    };
    let rest: Vec<Bytes> = rest.map(Result::unwrap_or_default).collect().await;
    assert_eq!(rest.concat(), data, "the data follows the description unchanged");
    let (header, written) = step.encode();
    let (again, _) = read(&header, in_pieces(&written))
        .await
        .expect("what is written is read");
    assert_eq!(again.encode().1, written);
    let is_denied = step.check(|_, _| Err(malformed())).is_err();
    assert!(
        is_denied || matches!(step, Request::Part { .. }),
        "a Deny binds every change of a version"
    );
    let kind = std::mem::discriminant(&step);
    match step.check(|_, _| Ok(())) {
        Ok(()) => format!("{kind:?} {other:?}"),
        Err(cause) => format!("refused {kind:?} {}", cause.code().as_str()),
    }
}
