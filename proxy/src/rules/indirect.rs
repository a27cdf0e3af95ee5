//! Reads large objects and symlinks for the S3 edge: assembles the segments and follows links to their targets.
//!
//! [`super::manifest`] defines the manifests. Segments and targets must be in the project of the bucket's owner, and each is
//! authorized as a separate read (SEC-1).

use std::ops::Range;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use md5::{Digest, Md5};
use store::{
    BodyStream, Bucket, ETag, INDIRECT_ATTRIBUTES, ListObjects, ObjectReader, ObjectRow, RequestContext, SecretKey,
    Store, StoreError, VersionSelector,
};

use super::attributes::{
    DLO, LINK, LINK_ACCOUNT, LINK_BYTES, LINK_ETAG, LINK_SLO_ETAG, SLO, SLO_ETAG, SLO_PARTS, attribute, link_etag,
    parse_etag, told_size,
};
use super::expiry::has_expired;
use super::manifest::{self, DYNAMIC_SEGMENTS_MAX, ManifestError, SEGMENTS_PAGE, SUB_DEPTH_MAX};
use super::segments::{Gathering, Segment, Segments};
use super::writer_access::{Limit, segments_place};
use crate::object_text::container_and_object;

/// So many links are followed one after the other.
pub(crate) const LINKS_MAX: usize = 2;

/// Why an object that stands for others cannot be read.
#[derive(Debug)]
pub(crate) enum Fault {
    /// It leads into another account, or to something that the caller may not read.
    Denied,
    /// A segment or target is missing or has changed, or there are too many of them.
    Broken,
    /// The store says no.
    Store(StoreError),
}

impl From<StoreError> for Fault {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// Authorizes what a link or manifest leads to.
#[async_trait::async_trait]
pub(crate) trait ReadGuard: Send + Sync {
    /// Whether the caller may read a target or segment; without a `row`, whether they may learn that it is missing.
    async fn may_read(
        &self,
        bucket: &Bucket,
        key: &str,
        row: Option<&ObjectRow>,
        limit: &Limit,
    ) -> Result<bool, StoreError>;

    /// Whether the caller may list the segments of a dynamic large object.
    async fn may_list(&self, bucket: &Bucket, prefix: &str) -> Result<bool, StoreError>;

    /// Whether the request is a signed URL, whose user is not its signer.
    fn is_signed_url(&self) -> bool;
}

/// An object as S3 shows it.
pub(crate) struct Whole {
    /// Its head tells the size, tag and parts of what the object stands for.
    pub(crate) reader: ObjectReader,
    segments: Option<(Segments, Limit)>,
    source: Arc<Source>,
}

/// Whether an object is more than its own bytes.
pub(crate) fn stands_for_others(row: &ObjectRow) -> bool {
    INDIRECT_ATTRIBUTES.iter().any(|name| attribute(row, name).is_some())
}

/// What makes an object stand for others; whoever replaces its metadata keeps it.
pub(crate) fn kept(row: &ObjectRow) -> impl Iterator<Item = &(String, String)> {
    row.attributes.iter().filter(|(name, _)| is_kept(name))
}

/// Whether an attribute is one of those.
pub(crate) fn is_kept(name: &str) -> bool {
    name.starts_with("swift/")
}

/// The size and tag that a listing shows, as far as the row tells them: those of a static large object, and those of
/// what a static link led to when it was made.
pub(crate) fn told(row: &ObjectRow) -> (u64, ETag) {
    if let Some(etag) = slo_etag(row) {
        return (told_size(row), etag);
    }
    let bytes = attribute(row, LINK_BYTES).and_then(|bytes| bytes.parse().ok());
    let etag = attribute(row, LINK_ETAG).and_then(parse_etag);
    match (bytes, etag) {
        (Some(bytes), Some(etag)) if attribute(row, LINK_SLO_ETAG).is_none() => (bytes, etag),
        (Some(bytes), _) => (bytes, row.etag),
        _ => (row.size, row.etag),
    }
}

/// The tag of a static large object in the form of a multipart object's.
fn slo_etag(row: &ObjectRow) -> Option<ETag> {
    let etag = parse_etag(attribute(row, SLO_ETAG)?)?;
    let parts = attribute(row, SLO_PARTS).and_then(|parts| parts.parse().ok());
    Some(ETag {
        parts: parts.unwrap_or(1),
        ..etag
    })
}

impl Whole {
    /// What `reader` stands for. An object whose time is over is not there, unless one version of it is `named`. `cx` acts for
    /// the owner of its bucket. Without a `guard`, links and manifests are denied.
    ///
    /// # Errors
    /// See [`Fault`].
    pub(crate) async fn of(
        store: &Store,
        cx: &RequestContext,
        reader: ObjectReader,
        named: bool,
        guard: Option<Arc<dyn ReadGuard>>,
    ) -> Result<Self, Fault> {
        let source = Source {
            store: store.clone(),
            cx: cx.clone(),
            guard,
        };
        if !named && has_expired(&reader.head.object, cx.request.made_ms()) {
            return Err(StoreError::NoSuchKey.into());
        }
        // The lock and ACL of a symlink's target do not apply to the symlink.
        let own = reader.head.object.extensions.lock();
        let acl = reader.head.object.extensions.access().cloned();
        let is_link = attribute(&reader.head.object, LINK).is_some();
        let mut reader = source.follow(reader, false).await?;
        reader.head.object.extensions = reader.head.object.extensions.with_lock(own).with_access(acl);
        let segments = source.segments(&reader, is_link).await?;
        if let Some((segments, _)) = &segments {
            let count = u16::try_from(segments.count).unwrap_or(u16::MAX);
            let row = &mut reader.head.object;
            row.etag = slo_etag(row).unwrap_or_else(|| dynamic_etag(segments, count));
            row.size = segments.size;
            row.checksum = None;
            reader.head.parts = Some(count);
        }
        Ok(Self {
            reader,
            segments,
            source: Arc::new(source),
        })
    }

    /// The bytes of one part, counted from one, and how many there are.
    pub(crate) fn part(&self, number: u16) -> Option<(Range<u64>, u16)> {
        let Some((segments, _)) = &self.segments else {
            return self.reader.part(number);
        };
        let range = segments.part(usize::from(number))?;
        Some((range, self.reader.head.parts.unwrap_or(u16::MAX)))
    }

    /// Reads a range. What is wrong with its first segment is told here, with a later one by cutting the stream.
    ///
    /// # Errors
    /// See [`Fault`].
    pub(crate) async fn read(self, range: Range<u64>, customer_key: Option<&SecretKey>) -> Result<BodyStream, Fault> {
        match self.segments {
            None => Ok(read_with_key(self.reader, range, customer_key).await?),
            Some((segments, limit)) => Source::read(self.source, &segments, limit, range, 0).await,
        }
    }
}

/// Gets an object's key and then reads it, so that a missing key is an error response and not a truncated body.
pub(crate) async fn read_with_key(
    mut reader: ObjectReader,
    range: Range<u64>,
    customer_key: Option<&SecretKey>,
) -> Result<BodyStream, StoreError> {
    reader.load_key(customer_key).await?;
    Ok(reader.read(range))
}

fn dynamic_etag(segments: &Segments, parts: u16) -> ETag {
    let mut digest = Md5::new();
    for tag in segments.tags() {
        digest.update(tag);
    }
    let md5 = digest.finalize().into();
    ETag { md5, parts }
}

/// Where segments and targets are read.
struct Source {
    store: Store,
    cx: RequestContext,
    guard: Option<Arc<dyn ReadGuard>>,
}

impl Source {
    fn guard(&self) -> Result<&dyn ReadGuard, Fault> {
        self.guard.as_deref().ok_or(Fault::Denied)
    }

    /// How far the request may follow a link or manifest.
    async fn limit_of(&self, reader: &ObjectReader, is_beyond: bool) -> Result<Limit, Fault> {
        if !self.guard()?.is_signed_url() {
            return Ok(Limit::NONE);
        }
        let limit = Limit::of(&self.store, &self.cx, reader).await?;
        Ok(limit.ok_or(Fault::Denied)?.beyond(is_beyond))
    }

    async fn open(&self, container: &str, object: &str, limit: &Limit) -> Result<ObjectReader, Fault> {
        let bucket = self.store.bucket(&self.cx, container).await?;
        if bucket.info.project != self.cx.project {
            return Err(StoreError::NoSuchKey.into());
        }
        let latest = VersionSelector::Latest;
        let found = match self
            .store
            .open_object(&self.cx, &bucket, object.as_bytes(), latest)
            .await
        {
            Ok(reader) if has_expired(&reader.head.object, self.cx.request.made_ms()) => Err(StoreError::NoSuchKey),
            Err(error) if error.class() != store::Class::Absent => return Err(error.into()),
            found => found,
        };
        let row = found.as_ref().ok().map(|reader| &reader.head.object);
        if row.is_some_and(|row| !limit.opens(row, false))
            || !self.guard()?.may_read(&bucket, object, row, limit).await?
        {
            return Err(Fault::Denied);
        }
        Ok(found?)
    }

    /// The object at the end of its links.
    async fn follow(&self, mut reader: ObjectReader, is_segment: bool) -> Result<ObjectReader, Fault> {
        for links in 0..=LINKS_MAX {
            let row = &reader.head.object;
            let Some(target) = attribute(row, LINK) else {
                return Ok(reader);
            };
            let own = format!("AUTH_{}", self.cx.project);
            if attribute(row, LINK_ACCOUNT).is_some_and(|account| account != own) {
                return Err(Fault::Denied);
            }
            let (container, object) = container_and_object(target).ok_or(Fault::Broken)?;
            let limit = self.limit_of(&reader, is_segment || links > 0).await?;
            let found = self.open(&container, &object, &limit).await?;
            let expected = attribute(row, LINK_ETAG);
            if expected.is_some_and(|expected| expected != link_etag(&found.head.object)) {
                return Err(Fault::Broken);
            }
            reader = found;
        }
        Err(Fault::Broken)
    }

    /// The pieces of a large object; `None`: it is none.
    async fn segments(&self, reader: &ObjectReader, is_beyond: bool) -> Result<Option<(Segments, Limit)>, Fault> {
        let row = &reader.head.object;
        if attribute(row, DLO).or(attribute(row, SLO)).is_none() {
            return Ok(None);
        }
        let limit = self.limit_of(reader, is_beyond).await?;
        if let Some(place) = attribute(row, DLO) {
            return Ok(Some((self.listed(place).await?, limit)));
        }
        let stored = manifest::stored(reader.clone(), &self.store, self.cx.memory_share()).await;
        stored
            .map(|segments| Some((segments, limit)))
            .map_err(|error| match error {
                ManifestError::Store(StoreError::SlowDown | StoreError::Unavailable(_)) => StoreError::SlowDown.into(),
                ManifestError::Store(error @ StoreError::Key(_)) => error.into(),
                ManifestError::Store(error) if error.class() != store::Class::Absent => {
                    tracing::error!(%error, "a request failed");
                    Fault::Broken
                }
                _ => Fault::Broken,
            })
    }

    /// The segments of a dynamic large object.
    async fn listed(&self, place: &str) -> Result<Segments, Fault> {
        let [container, prefix] = segments_place(place);
        let bucket = self.store.bucket(&self.cx, &container).await?;
        if bucket.info.project != self.cx.project {
            return Err(Fault::Broken);
        }
        if !self.guard()?.may_list(&bucket, &prefix).await? {
            return Err(Fault::Denied);
        }
        let mut list = ListObjects {
            prefix: prefix.into_bytes(),
            limit: SEGMENTS_PAGE,
            ..ListObjects::default()
        };
        let mut segments = Gathering::new(self.store.document_memory(self.cx.memory_share()));
        loop {
            let page = self.store.list_objects(&self.cx, &bucket, list.clone()).await?;
            list.after = page.entries.last().map(|(key, _)| key.clone());
            for (key, row) in &page.entries {
                segments.push(&Segment::Object(manifest::listed(&container, key, row)))?;
            }
            if segments.count() > DYNAMIC_SEGMENTS_MAX {
                return Err(Fault::Broken);
            }
            if !page.more || list.after.is_none() {
                return Ok(segments.finish());
            }
        }
    }

    fn read(
        source: Arc<Self>,
        segments: &Segments,
        limit: Limit,
        range: Range<u64>,
        depth: usize,
    ) -> BoxFuture<'static, Result<BodyStream, Fault>> {
        let mut pieces = segments.pieces(range);
        async move {
            let Some(first) = pieces.next() else {
                return Ok(futures::stream::empty().boxed());
            };
            let first = source.open_segment(first, &limit, depth).await?;
            let rest = futures::stream::iter(pieces).then(move |piece| {
                let (source, limit) = (Arc::clone(&source), limit.clone());
                async move {
                    let opened = source.open_segment(piece, &limit, depth).await;
                    opened.unwrap_or_else(|_| futures::stream::iter([Err(manifest::segment_failed())]).boxed())
                }
            });
            Ok(first.chain(rest.flatten()).boxed())
        }
        .boxed()
    }

    async fn open_segment(
        self: &Arc<Self>,
        segment: Segment,
        limit: &Limit,
        depth: usize,
    ) -> Result<BodyStream, Fault> {
        let reference = match segment {
            Segment::Data(bytes) => return Ok(futures::stream::iter([Ok(bytes)]).boxed()),
            Segment::Object(reference) => reference,
        };
        if depth >= SUB_DEPTH_MAX {
            return Err(Fault::Broken);
        }
        let missing = |fault| match fault {
            Fault::Store(error) if error.class() != store::Class::Absent => Fault::Store(error),
            Fault::Denied => Fault::Denied,
            _ => Fault::Broken,
        };
        let reader = self
            .open(&reference.container, &reference.object, limit)
            .await
            .map_err(missing)?;
        let reader = self.follow(reader, true).await.map_err(missing)?;
        if !reference.fits(&reader.head.object) {
            return Err(Fault::Broken);
        }
        if reference.manifest
            && let Some((segments, limit)) = self.segments(&reader, true).await?
        {
            return Self::read(Arc::clone(self), &segments, limit, reference.range, depth + 1).await;
        }
        Ok(read_with_key(reader, reference.range, None).await?)
    }
}
