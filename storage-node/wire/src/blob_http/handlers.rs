//! Request handlers. A request is validated and admitted before its body is read and the work is done.
//!
//! If its memory pool is exhausted, a request waits briefly with its body unread (the sender's socket fills up) and then gets
//! the response `busy` (503), MEM-1.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use blobs::{
    ArrivingPayload, BLOB_BYTES_MAX, Blob, BlobHeader, BlobKey, BlobStore, DeviceError, DeviceSet, FRAME_BYTES, Pieces,
    Purpose, REMOVE_BATCH, frame_span, frames_of,
};
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header};
use ids::{DeviceId, PolicyId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::codec::{
    BODY_BYTES_MAX, DigestCall, FIXED_BYTES, Head, ListCall, POST_BYTES_MAX, PolicyDigestCall, RemoveCall, StatAnswer,
    StatCall, decode, encode, parse_key, parse_range,
};
use super::connection::Connection;
use super::fault::Fault;
use super::server::Admission;
use super::{FAULT_HEADER, FREE_SPACE, HEAD_HEADER, PURPOSE_HEADER, UPKEEP, WHY_HEADER};

/// How long a request may wait for room in its pool.
const ADMISSION_WAIT: Duration = Duration::from_secs(3);

/// Where requests are judged and answered.
pub(super) struct Handlers {
    devices: DeviceSet,
    writes: Arc<Semaphore>,
    reads: Arc<Semaphore>,
}

/// A fault and a sentence for people.
struct Failure(Fault, String);

impl From<DeviceError> for Failure {
    fn from(error: DeviceError) -> Self {
        Self(Fault::from(&error), error.to_string())
    }
}

/// What went wrong with a request's body.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::TimedOut => Self(Fault::Slow, "the body did not arrive in time".to_owned()),
            io::ErrorKind::InvalidData => Self(Fault::Malformed, error.to_string()),
            _ => bad(&format!("the body was interrupted: {error}")),
        }
    }
}

fn bad(why: &str) -> Failure {
    Failure(Fault::BadRequest, why.to_owned())
}

/// A request that has come in whole; a body holds its bytes of the pool.
enum Work {
    Put(Box<Blob>, OwnedSemaphorePermit),
    Get(BlobKey, Range<u32>, Purpose),
    Stat(BlobKey),
    Prove(BlobKey),
    Call(Call, Bytes, OwnedSemaphorePermit),
}

/// What is asked of a device as a whole.
enum Call {
    Remove,
    Stat,
    List,
    Digest,
    PolicyDigest,
}

impl Call {
    fn named(name: &str) -> Option<Self> {
        match name {
            "remove" => Some(Self::Remove),
            "stat" => Some(Self::Stat),
            "list" => Some(Self::List),
            "digest" => Some(Self::Digest),
            "policy-digest" => Some(Self::PolicyDigest),
            _ => None,
        }
    }
}

/// What is to be sent, and the bytes of the pool that it holds until then.
pub(super) struct Reply {
    pub(super) response: Response<Pieces>,
    _room: Option<OwnedSemaphorePermit>,
}

type Answer = Result<Reply, Failure>;

impl Handlers {
    pub(super) fn new(devices: DeviceSet, admission: Admission) -> Self {
        // A pool that is smaller than one body would never admit it.
        let pool = |bytes: usize| Arc::new(Semaphore::new(bytes.max(BODY_BYTES_MAX)));
        let (writes, reads) = (pool(admission.write_bytes), pool(admission.read_bytes));
        Self { devices, writes, reads }
    }

    /// Reads the request's body, if it is wanted. `None` when the peer has gone: a disk that hangs must not keep the pools
    /// from the others.
    pub(super) async fn answer(&self, request: &Request<()>, from: &mut Connection) -> Option<Reply> {
        let answer = match self.receive(request, from).await {
            Ok((device, work)) => tokio::select! {
                biased;
                answer = self.work(&*device, work) => answer,
                () = from.closed() => return None,
            },
            Err(failure) => Err(failure),
        };
        Some(answer.unwrap_or_else(refusal))
    }

    async fn receive(
        &self,
        request: &Request<()>,
        from: &mut Connection,
    ) -> Result<(Arc<dyn BlobStore>, Work), Failure> {
        let path = request.uri().path();
        let rest = path.strip_prefix("/v1/devices/").ok_or_else(|| bad("no such path"))?;
        let (id, what) = rest.split_once('/').ok_or_else(|| bad("no such path"))?;
        let id = DeviceId(id.parse().map_err(|_| bad("the device id is not a number"))?);
        let device = self.devices.get(id);
        let device = device.ok_or_else(|| {
            Failure(
                Fault::NoSuchDevice,
                format!("device {id} is not in service on this node"),
            )
        })?;
        let key = what.strip_prefix("blobs/").map(parse_key);
        let key = key.map(|key| key.ok_or_else(|| bad("the key is malformed")));
        let work = match (request.method(), key.transpose()?) {
            (&Method::PUT, Some(key)) => {
                let room = admit(&self.writes, body_length(from, BODY_BYTES_MAX)?).await?;
                let frees_space = request
                    .headers()
                    .get(PURPOSE_HEADER)
                    .is_some_and(|what| what == FREE_SPACE);
                Work::Put(Box::new(read_blob(key, frees_space, from).await?), room)
            }
            (&Method::GET, Some(key)) => Work::Get(key, range_of(request)?, purpose_of(request)),
            (&Method::HEAD, Some(key)) => Work::Stat(key),
            (&Method::POST, Some(key)) => Work::Prove(key),
            (_, Some(_)) => return Err(bad("no such method")),
            (&Method::POST, None) => {
                let call = Call::named(what).ok_or_else(|| bad("no such path"))?;
                let length = body_length(from, POST_BYTES_MAX)?;
                let room = admit(&self.writes, length).await?;
                Work::Call(call, from.read_exact(length).await?, room)
            }
            (_, None) => return Err(bad("no such path")),
        };
        Ok((device, work))
    }

    async fn work(&self, device: &dyn BlobStore, work: Work) -> Answer {
        match work {
            Work::Put(blob, _room) => {
                device.put(*blob).await?;
                Ok(empty(StatusCode::NO_CONTENT))
            }
            Work::Get(key, range, purpose) => self.get(device, key, range, purpose).await,
            Work::Stat(key) => Ok(with_head(stat(device, key).await?)),
            Work::Prove(key) => self.prove(device, key).await,
            Work::Call(call, body, _room) => self.call(device, call, &body).await,
        }
    }

    async fn get(&self, device: &dyn BlobStore, key: BlobKey, range: Range<u32>, purpose: Purpose) -> Answer {
        let longest = BLOB_BYTES_MAX as u32;
        let span = frame_span(longest, &range).unwrap_or(0..FRAME_BYTES as u32);
        let room = admit(&self.reads, span.len()).await?;
        let read = match purpose {
            Purpose::Serve => device.read(key, range),
            Purpose::Upkeep => device.read_for_upkeep(key, range),
        };
        let slice = read.await?;
        let head = Head {
            header: slice.header,
            first_frame: slice.first_frame,
            frame_crcs: slice.frame_crcs,
        };
        Ok(with_body(Pieces::from_iter([head.encode(), slice.payload]), room))
    }

    async fn prove(&self, device: &dyn BlobStore, key: BlobKey) -> Answer {
        let _room = admit(&self.reads, stat(device, key).await?.len as usize).await?;
        Ok(with_head(device.prove(key).await?))
    }

    async fn call(&self, device: &dyn BlobStore, call: Call, body: &[u8]) -> Answer {
        let malformed = || bad("the body is malformed");
        match call {
            Call::Remove => {
                let RemoveCall { keys } = decode(body).ok_or_else(malformed)?;
                for keys in keys.chunks(REMOVE_BATCH) {
                    device.remove(keys.to_vec()).await?;
                }
                Ok(empty(StatusCode::NO_CONTENT))
            }
            Call::Stat => {
                let StatCall { keys } = decode(body).ok_or_else(malformed)?;
                let mut headers = Vec::with_capacity(keys.len());
                for key in keys {
                    headers.push(device.stat(key).await?);
                }
                self.found(&StatAnswer { headers }).await
            }
            Call::List => {
                let ListCall {
                    after,
                    until_placement,
                    limit,
                } = decode(body).ok_or_else(malformed)?;
                self.found(&device.list(after, until_placement, limit as usize).await?)
                    .await
            }
            Call::PolicyDigest => {
                let PolicyDigestCall { policy, placements } = decode(body).ok_or_else(malformed)?;
                let DigestCall { first, last } = placements;
                self.found(&device.digest(first..=last, policy).await?).await
            }
            Call::Digest => {
                let DigestCall { first, last } = decode(body).ok_or_else(malformed)?;
                self.found(&device.digest(first..=last, PolicyId::default()).await?)
                    .await
            }
        }
    }

    async fn found<T: serde::Serialize>(&self, value: &T) -> Answer {
        let body = encode(value);
        let room = admit(&self.reads, body.len()).await?;
        Ok(with_body(body.into(), room))
    }
}

async fn stat(device: &dyn BlobStore, key: BlobKey) -> Result<BlobHeader, DeviceError> {
    device.stat(key).await?.ok_or(DeviceError::NotFound)
}

fn range_of(request: &Request<()>) -> Result<Range<u32>, Failure> {
    let Some(range) = request.headers().get(header::RANGE) else {
        return Ok(0..u32::MAX);
    };
    let range = range.to_str().ok().and_then(parse_range);
    range.ok_or_else(|| bad("the range is malformed"))
}

fn purpose_of(request: &Request<()>) -> Purpose {
    match request.headers().get(PURPOSE_HEADER) {
        Some(what) if what == UPKEEP => Purpose::Upkeep,
        _ => Purpose::Serve,
    }
}

fn with_head(header: BlobHeader) -> Reply {
    let head = Head {
        header,
        first_frame: 0,
        frame_crcs: Vec::new(),
    };
    let mut reply = empty(StatusCode::OK);
    let text = header::HeaderValue::from_str(&hex::encode(head.encode())).expect("hex digits are a header value");
    reply.response.headers_mut().insert(HEAD_HEADER, text);
    reply
}

fn with_body(body: Pieces, room: OwnedSemaphorePermit) -> Reply {
    Reply {
        response: Response::new(body),
        _room: Some(room),
    }
}

fn empty(status: StatusCode) -> Reply {
    let mut response = Response::new(Pieces::default());
    *response.status_mut() = status;
    Reply { response, _room: None }
}

fn refusal(Failure(fault, why): Failure) -> Reply {
    let mut reply = empty(fault.status());
    let headers = reply.response.headers_mut();
    headers.insert(FAULT_HEADER, header::HeaderValue::from(fault as u8 as u16));
    if let Ok(why) = header::HeaderValue::from_bytes(why.as_bytes()) {
        headers.insert(WHY_HEADER, why);
    }
    reply
}

/// The length the body has; bodies without one, or with too much, are refused unread.
fn body_length(from: &Connection, at_most: usize) -> Result<usize, Failure> {
    match from.unread().ok_or_else(|| bad("the length is missing"))? {
        length if length <= at_most => Ok(length),
        length => Err(Failure(
            Fault::TooLarge,
            format!("{length} bytes exceed the limit of {at_most}"),
        )),
    }
}

/// Takes `bytes` out of a pool, or says busy.
async fn admit(pool: &Arc<Semaphore>, bytes: usize) -> Result<OwnedSemaphorePermit, Failure> {
    let permits = u32::try_from(bytes.min(BODY_BYTES_MAX)).expect("BODY_BYTES_MAX fits");
    match tokio::time::timeout(ADMISSION_WAIT, Arc::clone(pool).acquire_many_owned(permits)).await {
        Ok(Ok(room)) => Ok(room),
        _ => Err(Failure(
            Fault::Busy,
            "the node's memory pool for bodies is exhausted".to_owned(),
        )),
    }
}

/// The blob that a body is.
async fn read_blob(key: BlobKey, frees_space: bool, from: &mut Connection) -> Result<Blob, Failure> {
    let head = read_blob_head(from).await?;
    let len = head.header.len;
    // MEM-1: memory is taken for bytes that were admitted only, whatever the head says.
    if head.first_frame != 0 || head.frame_crcs.len() != frames_of(len) || from.unread() != Some(len as usize) {
        let why = "the header and payload do not match";
        return Err(Failure(Fault::Malformed, why.to_owned()));
    }
    let mut payload = ArrivingPayload::new(key.id, len);
    while let Some(room) = payload.room() {
        from.read_some(room).await?;
    }
    Ok(Blob {
        key,
        header: head.header,
        frame_crcs: head.frame_crcs,
        payload: payload.finish(),
        frees_space,
    })
}

async fn read_blob_head(from: &mut Connection) -> Result<Head, Failure> {
    let malformed = || {
        let why = "the body does not begin with a blob header";
        Failure(Fault::Malformed, why.to_owned())
    };
    let fixed = from.read_exact(FIXED_BYTES).await?;
    let length = Head::length(&fixed).ok_or_else(malformed)?;
    let crcs = from.read_exact(length - FIXED_BYTES).await?;
    Head::decode(&[fixed, crcs].concat()).ok_or_else(malformed)
}
