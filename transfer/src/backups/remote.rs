//! A bucket of any S3 store.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::TryStreamExt;
use http::Method;
use md5::{Digest, Md5};
use proxy::s3::foreign::time_text;
use serde::{Deserialize, Serialize};
use store::object_lock::LockRefusal;
use store::{BodyStream, StoreError};
use volume_backup::{Bucket, Error as BackupError, Listed, Page};

use super::{PAGE, collect};
use crate::Error;
use crate::client::{Call, S3, check_bucket_name, header};
use crate::xml::Element;

const READ_TIME_MAX: Duration = Duration::from_secs(300);
/// A body goes out in pieces, so that a slow link does not look like a silent server.
const PIECE_BYTES: usize = 64 << 10;
const OBJECTS: &str = "ListBucketResult";

pub(super) struct Remote {
    s3: S3,
    bucket: String,
    report: fn(Error) -> BackupError,
}

/// Where a listing continues.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Cursor {
    key: String,
    version: String,
    /// Only from a store without ListObjectVersions.
    token: String,
}

fn is_absent(error: &Error) -> bool {
    matches!(error.code(), "NoSuchKey" | "NoSuchVersion")
}

impl Remote {
    pub(super) fn new(s3: S3, bucket: &str, report: fn(Error) -> BackupError) -> Result<Self, Error> {
        check_bucket_name(bucket)?;
        let bucket = bucket.to_owned();
        Ok(Self { s3, bucket, report })
    }

    fn call(&self, method: Method, key: &str, version: Option<&str>) -> Call<'_> {
        self.s3
            .call(method, &self.bucket, key)
            .optional("versionId", version.unwrap_or_default())
    }

    pub(super) async fn page(&self, prefix: &str, next: Option<&str>) -> Result<Page, Error> {
        let at = next.map(serde_json::from_str::<Cursor>).transpose();
        let at = at.map_err(Error::invalid)?.unwrap_or_default();
        let list = || {
            self.call(Method::GET, "", None)
                .optional("prefix", prefix)
                .query("max-keys", PAGE)
        };
        if at.token.is_empty() {
            let call = list().query("versions", "").optional("key-marker", &at.key);
            // Denied access is no reason to fall back: deleting would then leave every version behind.
            match call.optional("version-id-marker", &at.version).xml().await {
                Err(error)
                    if next.is_none() && (matches!(error.status(), 405 | 501) || error.code() == "NotImplemented") => {}
                Ok(root) if next.is_none() && root.name == OBJECTS => {}
                root => return read_page(&root?, "ListVersionsResult", &at),
            }
        }
        let call = list().query("list-type", 2).optional("continuation-token", &at.token);
        read_page(&call.xml().await?, OBJECTS, &at)
    }
}

fn read_page(root: &Element, name: &str, at: &Cursor) -> Result<Page, Error> {
    let next = Cursor {
        key: root.text_of("NextKeyMarker").to_owned(),
        version: root.text_of("NextVersionIdMarker").to_owned(),
        token: root.text_of("NextContinuationToken").to_owned(),
    };
    let next = match (root.name == name, root.text_of("IsTruncated")) {
        (true, "false") => None,
        (true, "true") if next != *at && next != Cursor::default() => Some(serde_json::json!(next).to_string()),
        _ => return Err(Error::invalid("the store's listing is malformed: check its URL")),
    };
    let entries = root
        .children
        .iter()
        .filter(|entry| matches!(entry.name.as_str(), "Version" | "DeleteMarker" | "Contents"));
    let mut versions = Vec::from_iter(entries.map(|entry| Listed {
        key: entry.text_of("Key").to_owned(),
        version: Some(entry.text_of("VersionId").to_owned()).filter(|id| !id.is_empty()),
        is_marker: entry.name == "DeleteMarker",
    }));
    // Some stores list a page's delete markers apart from its objects.
    versions.sort_by(|one, other| one.key.cmp(&other.key));
    Ok(Page { versions, next })
}

fn in_pieces(body: &Bytes) -> BodyStream {
    let pieces = Vec::from_iter(body.chunks(PIECE_BYTES).map(|piece| Ok(body.slice_ref(piece))));
    Box::pin(futures::stream::iter(pieces))
}

#[async_trait]
impl Bucket for Remote {
    async fn put(&self, key: &str, body: Bytes, locked_until_ms: Option<u64>) -> Result<(), BackupError> {
        let mut call = self
            .call(Method::PUT, key, None)
            .body(body.len() as u64, in_pieces(&body));
        let md5 = clock::threads::blocking(move || <[u8; 16]>::from(Md5::digest(&body))).await;
        call = call.md5(md5.map_err(Error::later).map_err(self.report)?);
        if let Some(until_ms) = locked_until_ms {
            call = call
                .header("x-amz-object-lock-mode", "COMPLIANCE")
                .header("x-amz-object-lock-retain-until-date", time_text(until_ms));
        }
        let (headers, _) = call.read().await.map_err(self.report)?;
        // Only versions can be locked, and a store without them may ignore the headers.
        if locked_until_ms.is_some() && matches!(header(&headers, "x-amz-version-id"), "" | "null") {
            return Err(BackupError::Refused(LockRefusal::NotEnabled.to_string()));
        }
        Ok(())
    }

    async fn get(&self, key: &str, version: Option<&str>, bytes_max: usize) -> Result<Option<Bytes>, BackupError> {
        let call = self
            .call(Method::GET, key, version)
            .header("accept-encoding", "identity");
        let body: BodyStream = match call.send().await {
            // The version is a delete marker if the status is 405.
            Err(error) if is_absent(&error) || (version.is_some() && error.status() == 405) => return Ok(None),
            response => Box::pin(response.map_err(self.report)?.into_body().map_err(StoreError::Body)),
        };
        match tokio::time::timeout(READ_TIME_MAX, collect(body, bytes_max)).await {
            Ok(Ok(None)) => Err(BackupError::Damaged(key.to_owned())),
            Ok(read) => read.map_err(Error::Store).map_err(self.report),
            Err(_) => Err((self.report)(Error::later("the server sends an object too slowly"))),
        }
    }

    async fn list(&self, prefix: &str, next: Option<&str>) -> Result<Page, BackupError> {
        self.page(prefix, next).await.map_err(self.report)
    }

    async fn delete(&self, listed: &Listed) -> Result<(), BackupError> {
        let call = self.call(Method::DELETE, &listed.key, listed.version.as_deref());
        match call.read().await {
            Err(error) if !is_absent(&error) => Err((self.report)(error)),
            _ => Ok(()),
        }
    }
}
