//! Reads large objects as a sequence of segments: static ones from their manifest, dynamic ones from a listing.
//!
//! A manifest does not guarantee that its segments exist, so each segment is checked when the download reaches it. One that is
//! missing, changed or forbidden to the caller fails the response: with 409 if it is the first, otherwise by truncating the body.
//!
//! ```text
//! static    body of the object: JSON, see `Entry`; sub-manifests up to SUB_DEPTH_MAX deep
//! dynamic   the objects below a prefix, in the order of their names
//! ```

use std::ops::Range;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use http::{HeaderMap, Method, StatusCode};
use md5::{Digest, Md5};
use store::{BodyStream, Key, ObjectRow};

use super::objects::below;
use super::path::Path;
use super::read::{self, Seen};
use super::reply::{Refused, bad_request, from_store, refuse};
use super::request::{Query, SwiftRequest};
use super::writer_access;
use crate::rules::attributes::{DLO, SLO, SLO_ETAG, attribute, told_etag};
use crate::rules::indirect::read_with_key;
use crate::rules::manifest::{DYNAMIC_SEGMENTS_MAX, SUB_DEPTH_MAX, listed, segment_failed, stored};
use crate::rules::segments::{Gathering, Reference, Segment, Segments};
use crate::rules::writer_access::{Limit, segments_place};

/// A large object's pieces.
#[derive(Clone, Debug)]
pub(crate) struct Large {
    pub(crate) segments: Segments,
    /// The tag that clients are told, without quotes.
    pub(crate) etag: String,
    /// The account of its segments.
    pub(crate) account: String,
    limit: Limit,
}

/// One of a large object's pieces.
pub(crate) struct Part {
    /// Which bytes it is; `None`: there is no such piece.
    pub(crate) range: Option<Range<u64>>,
    /// How many pieces there are.
    pub(crate) count: usize,
}

impl Large {
    /// The piece that `part-number` names, counted from one.
    pub(crate) fn part(&self, number: &str) -> Result<Part, Refused> {
        let number = number.parse::<usize>().ok().filter(|number| *number > 0);
        let number = number.ok_or_else(|| bad_request("Part number must be an integer greater than 0"))?;
        let (range, count) = (self.segments.part(number), self.segments.count);
        Ok(Part { range, count })
    }
}

/// Whether an object is more than its own bytes.
pub(crate) fn is_large(row: &ObjectRow) -> bool {
    attribute(row, SLO).is_some() || attribute(row, DLO).is_some()
}

/// The pieces of a large object that `request` opened.
pub(crate) async fn open(request: &Arc<SwiftRequest>, seen: &Seen) -> Result<Large, Refused> {
    let row = &seen.reader.head.object;
    let account = seen.account.clone();
    let limit = writer_access::of(request, seen).await?;
    if let Some(place) = attribute(row, DLO) {
        return dynamic(request, place, account, limit).await;
    }
    let segments = stored(seen.reader.clone(), &request.swift.store, request.memory.project()).await?;
    let etag = attribute(row, SLO_ETAG).unwrap_or_default().to_owned();
    Ok(Large {
        segments,
        etag,
        account,
        limit,
    })
}

async fn dynamic(request: &Arc<SwiftRequest>, place: &str, account: String, limit: Limit) -> Result<Large, Refused> {
    let [container, prefix] = segments_place(place);
    let path = Path {
        account: account.clone(),
        container: Some(container.clone()),
        object: None,
    };
    let (query, headers) = (Query::of_prefix(&prefix), HeaderMap::new());
    let inner = request.subrequest(Method::GET, path, query, headers).await?;
    let found = inner.container().await?;
    let memory = request.swift.store.document_memory(request.memory.project());
    let (mut digest, mut segments) = (Md5::new(), Gathering::new(memory));
    let take = |key: &Key, row: &ObjectRow| {
        if segments.count() >= DYNAMIC_SEGMENTS_MAX {
            return Err(refuse(StatusCode::CONFLICT));
        }
        digest.update(told_etag(row));
        let segment = Segment::Object(Reference {
            etag: None,
            size: None,
            ..listed(&container, key, row)
        });
        segments.push(&segment).map_err(from_store)
    };
    below(&inner, &found, &prefix, take).await?;
    let etag = hex::encode(digest.finalize());
    Ok(Large {
        segments: segments.finish(),
        etag,
        account,
        limit,
    })
}

impl Large {
    /// The bytes `range`. The first segment is opened before the answer begins.
    pub(crate) fn read(
        &self,
        request: &Arc<SwiftRequest>,
        range: Range<u64>,
    ) -> BoxFuture<'static, Result<BodyStream, Refused>> {
        self.read_at(request, range, 0)
    }

    fn read_at(
        &self,
        request: &Arc<SwiftRequest>,
        range: Range<u64>,
        depth: usize,
    ) -> BoxFuture<'static, Result<BodyStream, Refused>> {
        let mut pieces = self.segments.pieces(range);
        let (request, account, limit) = (Arc::clone(request), self.account.clone(), self.limit.clone());
        async move {
            let Some(first) = pieces.next() else {
                return Ok(futures::stream::empty().boxed());
            };
            let first = open_segment(&request, &account, first, &limit, depth).await?;
            let rest = futures::stream::iter(pieces).then(move |piece| {
                let (request, account, limit) = (Arc::clone(&request), account.clone(), limit.clone());
                async move {
                    match open_segment(&request, &account, piece, &limit, depth).await {
                        Ok(stream) => stream,
                        Err(_) => futures::stream::iter([Err(segment_failed())]).boxed(),
                    }
                }
            });
            Ok(first.chain(rest.flatten()).boxed())
        }
        .boxed()
    }
}

fn open_segment<'a>(
    request: &'a Arc<SwiftRequest>,
    account: &'a str,
    segment: Segment,
    limit: &'a Limit,
    depth: usize,
) -> BoxFuture<'a, Result<BodyStream, Refused>> {
    let conflict = || refuse(StatusCode::CONFLICT);
    async move {
        let reference = match segment {
            Segment::Data(bytes) => return Ok(futures::stream::iter([Ok(bytes)]).boxed()),
            Segment::Object(reference) => reference,
        };
        if depth >= SUB_DEPTH_MAX {
            return Err(conflict());
        }
        let path = Path {
            account: account.to_owned(),
            container: Some(reference.container.clone()),
            object: Some(reference.object.clone()),
        };
        let missing = |refused: Refused| match refused.status.is_server_error() {
            true => refused,
            false => conflict(),
        };
        let (query, headers) = (Query::default(), HeaderMap::new());
        let inner = request.subrequest(Method::GET, path, query, headers).await;
        let inner = inner.map_err(missing)?;
        let seen = read::find(&inner).await.map_err(missing)?;
        if !reference.fits(&seen.reader.head.object) || !writer_access::opens(&inner, limit, &seen).await? {
            return Err(conflict());
        }
        if reference.manifest {
            let mut large = open(&inner, &seen).await?;
            large.limit = large.limit.beyond(true);
            return large.read_at(&inner, reference.range, depth + 1).await;
        }
        read_with_key(seen.reader, reference.range, None)
            .await
            .map_err(from_store)
    }
    .boxed()
}
