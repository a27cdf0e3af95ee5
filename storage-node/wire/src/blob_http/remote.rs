//! The client side: one method per request, with errors identified by their codes.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use async_trait::async_trait;
use blobs::{BLOB_BYTES_MAX, Blob, BlobHeader, BlobKey, BlobSlice, Digest, Pieces, Purpose, REMOVE_BATCH};
use bytes::Bytes;
use clock::Rng;
use http::{Method, Request, Response, StatusCode, header};
use ids::{DeviceId, NodeId, PolicyId};

use super::codec::{
    BODY_BYTES_MAX, DigestCall, Head, ListAnswer, ListCall, POST_BYTES_MAX, PolicyDigestCall, RemoveCall, StatAnswer,
    StatCall, decode, encode, key_text,
};
use super::fault::{BlobClientError, Fault};
use super::pool::Pool;
use super::{FAULT_HEADER, FREE_SPACE, HEAD_HEADER, PURPOSE_HEADER, UPKEEP, WHY_HEADER};
use crate::{AddressBook, Credentials};

/// The devices of other nodes. The caller sets deadlines by dropping futures: every request may be repeated.
#[async_trait]
pub trait RemoteBlobs: Send + Sync + 'static {
    /// Stores a blob; `Ok` after it is synced (DUR-1).
    ///
    /// # Errors
    /// See [`BlobClientError`].
    async fn put(&self, node: NodeId, device: DeviceId, blob: &Blob) -> Result<(), BlobClientError>;

    /// Reads the whole frames that cover `range`. The caller verifies them (INT-1).
    ///
    /// # Errors
    /// See [`BlobClientError`].
    async fn read(
        &self,
        node: NodeId,
        device: DeviceId,
        key: BlobKey,
        range: Range<u32>,
        purpose: Purpose,
    ) -> Result<BlobSlice, BlobClientError>;

    /// Has the device read its whole copy and prove it (INT-1); answers the blob's header.
    ///
    /// The default reads the copy here, which moves all of it: for devices of a release that cannot be asked.
    ///
    /// # Errors
    /// See [`BlobClientError`].
    async fn prove(&self, node: NodeId, device: DeviceId, key: BlobKey) -> Result<BlobHeader, BlobClientError> {
        prove_here(self, node, device, key).await
    }

    /// What the device believes to hold under the key.
    ///
    /// # Errors
    /// See [`BlobClientError`].
    async fn stat(&self, node: NodeId, device: DeviceId, key: BlobKey) -> Result<Option<BlobHeader>, BlobClientError>;

    /// The same for many keys, in their order.
    ///
    /// # Errors
    /// See [`BlobClientError`].
    async fn stat_many(
        &self,
        node: NodeId,
        device: DeviceId,
        keys: Vec<BlobKey>,
    ) -> Result<Vec<Option<BlobHeader>>, BlobClientError>;

    /// Removes blobs; the caller has the metadata log's word for it (DUR-3).
    ///
    /// # Errors
    /// See [`BlobClientError`]; a part may have been removed.
    async fn remove(&self, node: NodeId, device: DeviceId, keys: &[BlobKey]) -> Result<(), BlobClientError>;

    /// A page of the device's blobs.
    ///
    /// # Errors
    /// See [`BlobClientError`].
    async fn list(&self, node: NodeId, device: DeviceId, call: ListCall) -> Result<ListAnswer, BlobClientError>;

    /// Digest of a policy's keys in a range of placement hashes.
    ///
    /// # Errors
    /// See [`BlobClientError`].
    async fn digest(
        &self,
        node: NodeId,
        device: DeviceId,
        placements: RangeInclusive<u64>,
        policy: PolicyId,
    ) -> Result<Digest, BlobClientError>;
}

/// Asks the devices of other nodes over HTTP.
pub struct BlobClient {
    pool: Pool,
}

impl BlobClient {
    /// A client that proves itself with `me` and finds nodes in `book`.
    #[must_use]
    pub fn new(me: Credentials, book: AddressBook, rng: Arc<dyn Rng>) -> Self {
        let pool = Pool::new(me, book, rng);
        Self { pool }
    }
}

#[async_trait]
impl RemoteBlobs for BlobClient {
    async fn put(&self, node: NodeId, device: DeviceId, blob: &Blob) -> Result<(), BlobClientError> {
        let head = Head {
            header: blob.header,
            first_frame: 0,
            frame_crcs: blob.frame_crcs.clone(),
        }
        .encode();
        let path = blob_path(device, &blob.key);
        let body = std::iter::once(head).chain(blob.payload.iter().cloned()).collect();
        let mut request = request(Method::PUT, &path, body);
        if blob.frees_space {
            let purpose = header::HeaderValue::from_static(FREE_SPACE);
            request.headers_mut().insert(PURPOSE_HEADER, purpose);
        }
        self.ask(node, 0, request).await?;
        Ok(())
    }

    async fn read(
        &self,
        node: NodeId,
        device: DeviceId,
        key: BlobKey,
        range: Range<u32>,
        purpose: Purpose,
    ) -> Result<BlobSlice, BlobClientError> {
        let path = blob_path(device, &key);
        let range = format!("bytes={}-{}", range.start, range.end.max(range.start + 1) - 1);
        let mut request = request(Method::GET, &path, Pieces::default());
        let range = header::HeaderValue::from_str(&range).expect("digits are a header value");
        request.headers_mut().insert(header::RANGE, range);
        if purpose == Purpose::Upkeep {
            let upkeep = header::HeaderValue::from_static(UPKEEP);
            request.headers_mut().insert(PURPOSE_HEADER, upkeep);
        }
        let (_, mut body) = self.ask(node, BODY_BYTES_MAX, request).await?;
        let length = Head::length(&body)
            .filter(|length| *length <= body.len())
            .ok_or_else(senseless)?;
        let head = Head::decode(&body.split_to(length)).ok_or_else(senseless)?;
        if head.payload_bytes() != Some(body.len()) {
            return Err(senseless());
        }
        let Head {
            header,
            first_frame,
            frame_crcs,
        } = head;
        Ok(BlobSlice {
            key,
            header,
            first_frame,
            frame_crcs,
            payload: body,
        })
    }

    async fn prove(&self, node: NodeId, device: DeviceId, key: BlobKey) -> Result<BlobHeader, BlobClientError> {
        let path = blob_path(device, &key);
        match self.ask(node, 0, request(Method::POST, &path, Pieces::default())).await {
            Ok((head, _)) => header_of(&head),
            // A node from before this request.
            Err(BlobClientError::Fault(Fault::BadRequest, _)) => prove_here(self, node, device, key).await,
            Err(e) => Err(e),
        }
    }

    async fn stat(&self, node: NodeId, device: DeviceId, key: BlobKey) -> Result<Option<BlobHeader>, BlobClientError> {
        let path = blob_path(device, &key);
        let head = match self.ask(node, 0, request(Method::HEAD, &path, Pieces::default())).await {
            Ok((head, _)) => head,
            Err(BlobClientError::Fault(Fault::Absent, _)) => return Ok(None),
            Err(e) => return Err(e),
        };
        header_of(&head).map(Some)
    }

    async fn stat_many(
        &self,
        node: NodeId,
        device: DeviceId,
        keys: Vec<BlobKey>,
    ) -> Result<Vec<Option<BlobHeader>>, BlobClientError> {
        let asked = keys.len();
        let StatAnswer { headers } = self.post(node, device, "stat", &StatCall { keys }).await?;
        if headers.len() == asked {
            Ok(headers)
        } else {
            Err(senseless())
        }
    }

    async fn remove(&self, node: NodeId, device: DeviceId, keys: &[BlobKey]) -> Result<(), BlobClientError> {
        let path = format!("/v1/devices/{device}/remove");
        for keys in keys.chunks(REMOVE_BATCH) {
            let body = encode(&RemoveCall { keys: keys.to_vec() });
            self.ask(node, 0, request(Method::POST, &path, body.into())).await?;
        }
        Ok(())
    }

    async fn list(&self, node: NodeId, device: DeviceId, call: ListCall) -> Result<ListAnswer, BlobClientError> {
        self.post(node, device, "list", &call).await
    }

    async fn digest(
        &self,
        node: NodeId,
        device: DeviceId,
        placements: RangeInclusive<u64>,
        policy: PolicyId,
    ) -> Result<Digest, BlobClientError> {
        let call = DigestCall {
            first: *placements.start(),
            last: *placements.end(),
        };
        if policy == PolicyId::default() {
            // As nodes from before policies know it.
            return self.post(node, device, "digest", &call).await;
        }
        let placements = call;
        let call = PolicyDigestCall { policy, placements };
        self.post(node, device, "policy-digest", &call).await
    }
}

impl BlobClient {
    async fn post<C: serde::Serialize, A: serde::de::DeserializeOwned>(
        &self,
        node: NodeId,
        device: DeviceId,
        what: &str,
        call: &C,
    ) -> Result<A, BlobClientError> {
        let (path, body) = (format!("/v1/devices/{device}/{what}"), encode(call));
        let request = request(Method::POST, &path, body.into());
        let (_, answer) = self.ask(node, POST_BYTES_MAX, request).await?;
        decode(&answer).ok_or_else(senseless)
    }

    /// One request and the whole body of its answer, at most `at_most` bytes, in one buffer.
    async fn ask(
        &self,
        node: NodeId,
        at_most: usize,
        request: Request<Pieces>,
    ) -> Result<(http::response::Parts, Bytes), BlobClientError> {
        let response = self.pool.exchange(node, &request, at_most).await?;
        fault_of(&response).map_or_else(|| Ok(response.into_parts()), Err)
    }
}

fn request(method: Method, path: &str, body: Pieces) -> Request<Pieces> {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header(header::HOST, "blobs");
    request.body(body).expect("method, path and headers are well-formed")
}

/// Proves a copy by reading it.
async fn prove_here<R: RemoteBlobs + ?Sized>(
    blobs: &R,
    node: NodeId,
    device: DeviceId,
    key: BlobKey,
) -> Result<BlobHeader, BlobClientError> {
    let read = blobs.read(node, device, key, 0..BLOB_BYTES_MAX as u32, Purpose::Upkeep);
    let slice = read.await?;
    let header = slice.header;
    match clock::threads::blocking(move || slice.is_whole_and_proven()).await {
        Ok(true) => Ok(header),
        Ok(false) => {
            let why = "the copy does not match its checksums".to_owned();
            Err(BlobClientError::Fault(Fault::Corrupt, why))
        }
        Err(error) => Err(BlobClientError::Broken(error.to_string())),
    }
}

/// The blob's header that an answer carries in [`HEAD_HEADER`].
fn header_of(answer: &http::response::Parts) -> Result<BlobHeader, BlobClientError> {
    let text = answer.headers.get(HEAD_HEADER).ok_or_else(senseless)?;
    let bytes = hex::decode(text.as_bytes()).map_err(|_| senseless())?;
    Ok(Head::decode(&bytes).ok_or_else(senseless)?.header)
}

fn senseless() -> BlobClientError {
    BlobClientError::Broken("the response is invalid".to_owned())
}

fn fault_of(response: &Response<Bytes>) -> Option<BlobClientError> {
    if matches!(response.status(), StatusCode::OK | StatusCode::NO_CONTENT) {
        return None;
    }
    let text = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
    Some(match text(FAULT_HEADER).and_then(Fault::from_code) {
        Some(fault) => BlobClientError::Fault(fault, text(WHY_HEADER).unwrap_or("no reason given").to_owned()),
        None => BlobClientError::Broken(format!("status {}", response.status())),
    })
}

fn blob_path(device: DeviceId, key: &BlobKey) -> String {
    format!("/v1/devices/{device}/blobs/{}", key_text(key))
}
