//! Sends one change: the key's current state goes to the destination container, with the timestamp of its write.

use futures::TryStreamExt;
use http::{HeaderMap, Method, StatusCode};
use md5::{Digest, Md5};
use store::{Bucket, Change, Class, KeyError, ObjectReader, RequestContext, StoreError, VersionSelector};

use super::KEY;
use super::realms::{Destination, Realms, Signed};
use super::sender::Sender;
use crate::object_text::seconds;
use crate::rules::expiry::has_expired;
use crate::swift::attributes::{describe, etag_text};
use crate::swift::bucket_policy::{SyncFacts, may_sync};
use crate::swift::context::Swift;
use crate::swift::path::quote;
use crate::swift::reply::put;
use crate::swift::symlink;
use crate::swift::timestamp::parse_milliseconds;

/// What describes an object to a reader and is nothing to a writer.
const NOT_SENT: [&str; 3] = ["last-modified", "accept-ranges", "x-timestamp"];

/// What became of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sent {
    /// An object of so many bytes was sent.
    Put(u64),
    /// A deletion was sent.
    Deleted,
    /// There was nothing to send: it is there already, or nobody knows any more when it was deleted.
    Nothing,
}

/// Why a change was not sent.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// Others would fail as well: the place cannot be reached, does not know the key, has no such container.
    #[error("{0}")]
    Everything(String),
    /// This one failed by itself.
    #[error("{0}")]
    This(String),
    /// This one can never be sent, and leaves the queue.
    #[error("{0}")]
    Never(String),
}

/// A container on its way to another.
pub(super) struct Errand {
    pub(super) swift: Swift,
    pub(super) cx: RequestContext,
    pub(super) bucket: Bucket,
    pub(super) key: String,
    pub(super) destination: Destination,
    pub(super) sender: Sender,
}

impl Errand {
    /// Sends what a key is now.
    pub(super) async fn send(&self, change: &Change) -> Result<Sent, Failure> {
        let Ok(name) = std::str::from_utf8(&change.key) else {
            return Err(Failure::This("the key is not UTF-8".to_owned()));
        };
        let path = format!("{}/{}", self.destination.path, quote(name));
        let store = &self.swift.store;
        let latest = VersionSelector::Latest;
        match store.open_object(&self.cx, &self.bucket, &change.key, latest).await {
            // It ends there by itself, as it does here.
            Ok(reader) if has_expired(&reader.head.object, self.swift.clock.now_ms()) => Ok(Sent::Nothing),
            Ok(reader) => {
                let facts = SyncFacts {
                    now_ms: self.swift.clock.now_ms(),
                    over_tls: self.destination.https,
                    tags: &reader.head.object.tags,
                };
                match may_sync(&self.swift, &self.cx, &self.bucket, name, &facts).await {
                    Ok(true) => self.put(&path, reader).await,
                    Ok(false) => Err(Failure::This(format!(
                        "the bucket policy denies s3:GetObject for {path}"
                    ))),
                    Err(error) => Err(ours(&error)),
                }
            }
            Err(error) if error.class() == Class::Absent => match change.deleted_ms {
                Some(at_ms) => self.delete(&path, at_ms).await,
                None => Ok(Sent::Nothing),
            },
            Err(error) => Err(ours(&error)),
        }
    }

    async fn put(&self, path: &str, mut reader: ObjectReader) -> Result<Sent, Failure> {
        if self.is_there(path, reader.head.object.modified_ms).await? {
            return Ok(Sent::Nothing);
        }
        reader.load_key(None).await.map_err(|error| match error {
            StoreError::Key(KeyError::CustomerKeyMissing) => {
                Failure::Never(format!("{path} is skipped: it has a customer-provided key (SSE-C)"))
            }
            StoreError::Key(why) => Failure::This(why.to_string()),
            other => ours(&other),
        })?;
        let row = &reader.head.object;
        let size = row.size;
        let mut headers = HeaderMap::new();
        describe(row, false, &mut headers);
        symlink::describe(row, &mut headers);
        for name in NOT_SENT {
            headers.remove(name);
        }
        // The tag of an object of parts, or with SSE-KMS, is not the digest of its bytes. Another store's may not be.
        if row.etag.parts == 0
            && row.extensions.origin().is_none()
            && !row.extensions.encryption().is_some_and(|its| its.hides_md5)
        {
            put(&mut headers, "etag", etag_text(&row.etag));
        }
        put(&mut headers, "content-length", size.to_string());
        let mut status = self.upload(path, headers.clone(), reader.clone()).await?;
        // A copy keeps another store's tag, but not its origin. Without any tag, damage in transit would be accepted.
        if status == StatusCode::UNPROCESSABLE_ENTITY {
            let md5 = md5_of(reader.clone()).await.map_err(|error| ours(&error))?;
            put(&mut headers, "etag", md5);
            status = self.upload(path, headers, reader).await?;
        }
        if status.is_success() {
            Ok(Sent::Put(size))
        } else {
            Err(refused("PUT", status))
        }
    }

    async fn upload(&self, path: &str, mut headers: HeaderMap, reader: ObjectReader) -> Result<StatusCode, Failure> {
        let size = reader.head.object.size;
        self.authorize(Method::PUT, path, reader.head.object.modified_ms, &mut headers)?;
        let body = (size > 0).then(|| reader.read(0..size));
        Ok(self.request(Method::PUT, path, headers, body).await?.0)
    }

    async fn delete(&self, path: &str, at_ms: u64) -> Result<Sent, Failure> {
        let mut headers = HeaderMap::new();
        self.authorize(Method::DELETE, path, at_ms, &mut headers)?;
        let (status, _) = self.request(Method::DELETE, path, headers, None).await?;
        match status {
            // Nothing was there, or something newer.
            StatusCode::NOT_FOUND | StatusCode::CONFLICT => Ok(Sent::Nothing),
            status if status.is_success() => Ok(Sent::Deleted),
            status => Err(refused("DELETE", status)),
        }
    }

    /// Whether the other container has something as new, so that no bytes need to travel.
    async fn is_there(&self, path: &str, modified_ms: u64) -> Result<bool, Failure> {
        let mut headers = HeaderMap::new();
        self.authorize(Method::HEAD, path, modified_ms, &mut headers)?;
        let (status, headers) = self.request(Method::HEAD, path, headers, None).await?;
        if status.is_success() {
            let there = headers.get("x-timestamp").and_then(|text| text.to_str().ok());
            return Ok(there
                .and_then(parse_milliseconds)
                .is_some_and(|there| there >= modified_ms));
        }
        // Swift lets nobody look who has only the key.
        let hidden = matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
        if status == StatusCode::NOT_FOUND || (hidden && self.destination.realm.is_none()) {
            return Ok(false);
        }
        Err(refused("HEAD", status))
    }

    fn authorize(&self, method: Method, path: &str, at_ms: u64, headers: &mut HeaderMap) -> Result<(), Failure> {
        let timestamp = seconds(at_ms);
        if let Some(realm) = &self.destination.realm {
            let nonce = hex::encode(self.swift.rng.u128().to_be_bytes());
            let request = Signed {
                method: method.as_str(),
                path,
                timestamp: &timestamp,
                nonce: &nonce,
                container_key: &self.key,
            };
            let signed = Realms(&self.swift.options.sync).sign(realm, &request);
            let signed = signed.ok_or_else(|| Failure::Everything(format!("no key for the realm {realm}")))?;
            put(headers, "x-container-sync-auth", signed);
        } else {
            put(headers, KEY, &self.key);
        }
        put(headers, "x-timestamp", timestamp);
        Ok(())
    }

    async fn request(
        &self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: Option<store::BodyStream>,
    ) -> Result<(StatusCode, HeaderMap), Failure> {
        let answer = self.sender.send(method, path, headers, body).await;
        answer.map_err(|error| Failure::Everything(error.to_string()))
    }
}

async fn md5_of(reader: ObjectReader) -> Result<String, StoreError> {
    let size = reader.head.object.size;
    let (mut digest, mut body) = (Md5::new(), reader.read(0..size));
    while let Some(piece) = body.try_next().await? {
        digest.update(&piece);
    }
    Ok(hex::encode(digest.finalize()))
}

/// What the other side's refusal means for the rest of the queue.
fn refused(method: &str, status: StatusCode) -> Failure {
    let why = format!("{method} returned {}", status.as_u16());
    let everything = status.is_server_error()
        || matches!(
            status,
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND
        )
        || status.as_u16() == 498;
    if everything {
        Failure::Everything(why)
    } else {
        Failure::This(why)
    }
}

fn ours(error: &StoreError) -> Failure {
    match error.class() {
        Class::Lost | Class::Bug => Failure::This(error.to_string()),
        _ => Failure::Everything(error.to_string()),
    }
}
