//! Reads another S3 store's headers and documents by the rules for a client's, and writes the headers of a copy there.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use s3s::xml::{Deserialize, Deserializer};
use s3s::{S3Error, S3Result, dto};
use store::foreign_versions::Details;
use store::lifecycle_rules::Rule;
use store::object_lock::{BucketLock, ObjectLock};
use store::{
    Attributes, BucketEncryption, ChecksumAlgorithm, ChecksumKind, Classes, Encryption, EncryptionMethod, ObjectRow,
    RequestId,
};

use super::errors::malformed;
use super::stored_headers::{self, STANDARD, StoredHeaders};
use super::xml_schema::{self, Schema};
use super::{checksums, cors, encryption, lifecycle_xml, lock, names, tagging, xml_request};

/// The bucket document for [`cors_rules`].
pub const CORS_DOCUMENT: &str = cors::DOCUMENT;
/// The bucket document for [`bucket_tags`].
pub const TAGS_DOCUMENT: &str = tagging::DOCUMENT;

/// What Halo would have told a client that sent the same.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unsupported(String);

impl From<S3Error> for Unsupported {
    fn from(error: S3Error) -> Self {
        Self(error.message().unwrap_or(error.code().as_str()).to_owned())
    }
}

fn typed<T: for<'a> Deserialize<'a>>(xml: &[u8], schema: Schema) -> S3Result<T> {
    let xml = xml_request::read(xml, schema)?.to_xml();
    T::deserialize(&mut Deserializer::new(xml.as_bytes())).map_err(malformed)
}

/// The response of GetObjectLockConfiguration.
pub fn bucket_lock(xml: &[u8]) -> Result<Option<BucketLock>, Unsupported> {
    let given: dto::ObjectLockConfiguration = typed(xml, xml_schema::OBJECT_LOCK)?;
    let default = given.rule.map(lock::default_retention).transpose()?;
    Ok(given
        .object_lock_enabled
        .filter(|state| state.as_str() == "Enabled")
        .map(|_| BucketLock { default }))
}

/// The response of GetBucketLifecycleConfiguration.
pub fn lifecycle_rules(xml: &[u8], request: RequestId, classes: &Classes) -> Result<Vec<Rule>, Unsupported> {
    let given: dto::BucketLifecycleConfiguration = typed(xml, xml_schema::LIFECYCLE)?;
    Ok(lifecycle_xml::read(given.rules, request, classes)?)
}

/// The response of GetBucketEncryption.
pub fn bucket_encryption(xml: &[u8]) -> Result<Option<BucketEncryption>, Unsupported> {
    Ok(xml_request::read(xml, xml_schema::ENCRYPTION)?
        .child("Rule")
        .map(encryption::read_rule)
        .transpose()?)
}

/// The response of GetBucketCors, as it is stored.
pub fn cors_rules(xml: &[u8]) -> Result<Bytes, Unsupported> {
    Ok(cors::document(typed(xml, xml_schema::CORS)?)?)
}

/// The response of GetBucketTagging, as it is stored.
pub fn bucket_tags(xml: &[u8]) -> Result<Bytes, Unsupported> {
    Ok(serde_json::json!(tags(xml)?).to_string().into())
}

/// The response of GetObjectTagging, sorted.
pub fn tags(xml: &[u8]) -> Result<Attributes, Unsupported> {
    let root = xml_request::read(xml, xml_schema::TAGGING)?;
    let mut tags = root
        .child("TagSet")
        .map(tagging::from_element)
        .transpose()?
        .unwrap_or_default();
    tags.sort_unstable();
    Ok(tags)
}

/// The metadata and lock in the response of GET or HEAD. A retention may have expired.
pub fn details(headers: &mut HeaderMap) -> Result<Details, Unsupported> {
    let stored = StoredHeaders::take(headers);
    let user = stored
        .user()
        .map_err(|_| Unsupported("its user metadata is larger than 2 KiB".into()))?;
    for name in lock::HEADERS {
        if headers.get(name).is_some_and(HeaderValue::is_empty) {
            headers.remove(name);
        }
    }
    let lock = lock::take_requested(headers, 0)?.lock();
    Ok(Details {
        attributes: stored.standard,
        user,
        tags: Attributes::new(),
        lock,
    })
}

/// The encryption in the response of GET or HEAD.
pub fn encryption_method(headers: &HeaderMap) -> Result<Option<EncryptionMethod>, Unsupported> {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    Ok(match text("x-amz-server-side-encryption") {
        Some(mode) if mode.starts_with("aws:kms") => {
            let key = text("x-amz-server-side-encryption-aws-kms-key-id").map(str::to_owned);
            encryption::parse_method(Some("aws:kms"), key, None)?
        }
        mode => mode.map(|_| EncryptionMethod::Cluster),
    })
}

/// The kind of checksum in the response of GET or HEAD.
#[must_use]
pub fn checksum_kind(headers: &HeaderMap) -> Option<(ChecksumAlgorithm, ChecksumKind)> {
    let (algorithm, value) = checksums::of_object(headers).ok()??;
    let can_combine = !matches!(algorithm, ChecksumAlgorithm::Sha1 | ChecksumAlgorithm::Sha256);
    Some((
        algorithm,
        if can_combine && !value.contains('-') {
            ChecksumKind::FullObject
        } else {
            ChecksumKind::Composite
        },
    ))
}

/// A time such as `2030-01-01T00:00:00Z`, in milliseconds.
#[must_use]
pub fn parse_time(text: &str) -> Option<u64> {
    names::milliseconds(dto::Timestamp::parse(dto::TimestampFormat::DateTime, text).ok()?)
}

/// The reverse of [`parse_time`].
#[must_use]
pub fn time_text(ms: u64) -> String {
    let mut text = Vec::new();
    let _ = names::timestamp(ms).format(dto::TimestampFormat::DateTime, &mut text);
    String::from_utf8_lossy(&text).into_owned()
}

/// Whether a stored header goes to other stores. An expiry does not, since deletions are not replicated.
#[must_use]
pub fn is_replicated(attribute: &str) -> bool {
    STANDARD.contains(&attribute)
}

/// The headers that ask for an encryption.
#[must_use]
pub fn encryption_headers(method: Option<EncryptionMethod>) -> HeaderMap {
    encryption::Requested::default().headers(method.map(|method| Encryption {
        method,
        ..Encryption::default()
    }))
}

/// The headers that give an object the metadata of `row`, and a lock.
#[must_use]
pub fn object_headers(row: &ObjectRow, lock: ObjectLock) -> HeaderMap {
    let mut headers = HeaderMap::new();
    stored_headers::write(row, &mut headers);
    lock::write_headers(lock, &mut headers);
    headers
}

/// For the fuzzer: a response's headers, as lines of `name: value`.
pub fn fuzz(bytes: &[u8]) -> String {
    let header = |line: &str| -> Option<(http::HeaderName, HeaderValue)> {
        let (name, value) = line.split_once(':')?;
        Some((name.parse().ok()?, value.trim().parse().ok()?))
    };
    let mut headers: HeaderMap = String::from_utf8_lossy(bytes).lines().filter_map(header).collect();
    let is_encrypted = encryption_method(&headers).ok().map(|method| method.is_some());
    let checksum = checksum_kind(&headers);
    let stored = details(&mut headers)
        .ok()
        .map(|found| (found.user.len().min(3), found.lock.retention.is_some()));
    format!("{is_encrypted:?} {checksum:?} {stored:?}")
}
