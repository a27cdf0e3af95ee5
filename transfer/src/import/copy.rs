//! Brings one version, its changes or its removal.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use http::{HeaderMap, Method, StatusCode};
use parking_lot::Mutex;
use proxy::parse_etag;
use proxy::s3::foreign;
use store::foreign_versions::{Foreign, Origin, Stamps};
use store::{
    ALTERED, Accept, CompletedPart, ForeignObject, ForeignWriter, MultipartId, Seq, StorageClass, StoreError,
    multipart_etag,
};
use tokio::time::{Instant, sleep_until};

use super::changes::Need;
use super::listing::Listed;
use super::pass::Pass;
use super::source::explain;
use crate::client::{Response, header};
use crate::{Error, with_retries};

/// Fewer bodies of this size are read at once, to leave the proxy's memory to its clients.
const LARGE_BYTES: u64 = 1 << 20;
pub(super) const LARGE_AT_ONCE: usize = 6;

/// Checks data against its ETag. Not every ETag is an MD5, so data that arrives the same twice is accepted too.
#[derive(Clone, Default)]
struct Integrity(Arc<Mutex<Option<[u8; 16]>>>);

impl Integrity {
    fn accepts(&self, expected: Option<[u8; 16]>, found: [u8; 16]) -> bool {
        expected.is_none_or(|expected| expected == found) || self.0.lock().replace(found) == Some(found)
    }
}

/// One version on its way.
struct Incoming<'a> {
    pass: &'a Arc<Pass>,
    writer: ForeignWriter<'a>,
    key: &'a str,
    listed: &'a Listed,
    version: Foreign,
    integrity: Integrity,
}

impl Pass {
    pub(super) async fn apply(self: &Arc<Self>, key: &str, need: Need, seq: Seq, listed: &Listed) -> Result<(), Error> {
        let mut cx = self.context();
        // The source has let somebody remove the version.
        cx.bypass_governance = true;
        let incoming = Incoming {
            pass: self,
            writer: ForeignWriter {
                store: &self.transfer.store,
                cx: &cx,
                bucket: &self.bucket,
                key: key.as_bytes(),
            },
            key,
            listed,
            version: Foreign {
                seq,
                null: listed.id == "null",
                id: Some(listed.id.clone()).filter(|id| id != "null"),
                modified_ms: listed.modified_ms,
                etag: parse_etag(&listed.etag).filter(|_| !listed.is_marker),
                origin: Origin::Import {
                    run: self.run,
                    content: listed.content(),
                    details: listed.details,
                },
                stamps: Stamps::default(),
            },
            integrity: Integrity::default(),
        };
        match need {
            Need::Copy => with_retries(|| incoming.copy()).await,
            Need::Nothing | Need::Update => with_retries(|| incoming.update(need)).await,
            Need::Removal => with_retries(|| incoming.remove()).await,
            Need::Room => Err(Error::invalid(
                "it cannot be put in its place: delete the key's versions here, and start another pass",
            )),
        }
    }

    /// A listing can lack what the source still has, so the source is asked again. Fails if the version has changed there.
    pub(super) async fn still_exists(&self, key: &str, id: &str) -> Result<bool, Error> {
        let Some(headers) = self.source.version(Method::HEAD, key, id).find().await? else {
            return Ok(false);
        };
        if let Some(theirs) = parse_etag(header(&headers, "etag").trim_matches('"')).filter(|_| id == "null") {
            let ours = self
                .transfer
                .store
                .object(
                    &self.context(),
                    &self.bucket,
                    key.as_bytes(),
                    store::VersionSelector::Null,
                )
                .await?;
            if ours.object.etag != theirs {
                let why = "it has changed, but the source does not list it: copy it by its name";
                return Err(Error::Refused(
                    StatusCode::PRECONDITION_FAILED,
                    "PreconditionFailed".into(),
                    why.into(),
                ));
            }
        }
        Ok(true)
    }

    /// The response's body, within the import's limit.
    pub(super) fn paced(self: &Arc<Self>, response: Response) -> store::Body {
        let (pass, limit) = (self.clone(), self.unsaved.lock().job.import.bytes_per_s);
        Box::pin(response.into_body().and_then(move |bytes| {
            pass.count(|progress| progress.bytes += bytes.len() as u64);
            metrics::counter!("halo_import_bytes_total").increment(bytes.len() as u64);
            let due = limit.map(|limit| {
                let mut until = pass.paced_until.lock();
                *until = Instant::now().max(*until) + Duration::from_secs_f64(bytes.len() as f64 / limit as f64);
                *until
            });
            async move {
                if let Some(due) = due {
                    sleep_until(due).await;
                }
                Ok(bytes)
            }
        }))
    }
}

impl Incoming<'_> {
    async fn remove(&self) -> Result<(), Error> {
        if !self.pass.still_exists(self.key, &self.listed.id).await? {
            self.writer.remove(&self.version).await?;
            self.pass.count(|progress| progress.removed += 1);
        }
        Ok(())
    }

    async fn update(&self, need: Need) -> Result<(), Error> {
        let (source, ForeignWriter { store, cx, bucket, key }) = (&self.pass.source, self.writer);
        let details = source
            .details(
                self.key,
                self.listed,
                &mut source.head(self.key, self.listed).await?,
                true,
            )
            .await?;
        let differs = store
            .object(cx, bucket, key, self.version.selector())
            .await?
            .object
            .details()
            != details;
        if differs || need == Need::Update {
            self.writer.update(&self.version, &details).await?;
            self.pass.count(|progress| progress.updated += u64::from(differs));
        }
        Ok(())
    }

    async fn copy(&self) -> Result<(), Error> {
        match self.version.etag.map(|etag| etag.parts) {
            _ if self.listed.is_marker => self.writer.marker(&self.version).await?,
            None | Some(0) => Box::pin(self.copy_whole()).await?,
            Some(count) => match self.pass.source.part_sizes(self.key, self.listed, count).await? {
                Some(sizes) => Box::pin(self.copy_parts(sizes)).await?,
                None => {
                    Box::pin(self.copy_whole()).await?;
                    self.pass.note("the source does not tell the parts of some multipart objects: they keep their ETags, and have one part");
                }
            },
        }
        self.pass.count(|progress| progress.copied += 1);
        metrics::counter!("halo_import_versions_total").increment(1);
        Ok(())
    }

    /// For a store that ignores `If-Match` or the version id.
    fn check_unchanged(&self, headers: &HeaderMap) -> Result<(), Error> {
        let is_same = header(headers, "etag").trim_matches('"') == self.listed.etag
            && ["", &self.listed.id].contains(&header(headers, "x-amz-version-id"));
        is_same.then_some(()).ok_or(Error::Refused(
            StatusCode::PRECONDITION_FAILED,
            "PreconditionFailed".into(),
            String::new(),
        ))
    }

    async fn describe(&self, headers: &mut HeaderMap, is_head: bool) -> Result<ForeignObject, Error> {
        self.check_unchanged(headers)?;
        if self.version.etag.is_none() {
            self.pass
                .note("some of the source's ETags do not have the form of an MD5: those objects get new ones");
        }
        Ok(ForeignObject {
            version: self.version.clone(),
            details: self
                .pass
                .source
                .details(self.key, self.listed, headers, is_head)
                .await?,
            size: self.listed.size,
            checksum: foreign::checksum_kind(headers),
            encryption: foreign::encryption_method(headers)?,
            class: StorageClass::named(&self.listed.class).unwrap_or_default(),
        })
    }

    async fn copy_whole(&self) -> Result<(), Error> {
        let _permit = self
            .pass
            .large_bodies
            .acquire_many(u32::from(self.listed.size >= LARGE_BYTES))
            .await;
        let mut response = self
            .pass
            .source
            .object(Method::GET, self.key, self.listed)
            .send()
            .await
            .map_err(explain)?;
        let object = self.describe(&mut response.headers, false).await?;
        let expected = self
            .version
            .etag
            .filter(|etag| etag.parts == 0 && object.encryption.is_none())
            .map(|etag| etag.md5);
        let integrity = self.integrity.clone();
        let accept: Accept = Box::new(move |digests| integrity.accepts(expected, digests.md5));
        Ok(self.writer.put(&object, self.pass.paced(response), accept).await?)
    }

    async fn copy_parts(&self, sizes: Vec<u64>) -> Result<(), Error> {
        let object = self
            .describe(&mut self.pass.source.head(self.key, self.listed).await?, true)
            .await?;
        let (upload, mut end) = (self.writer.begin(&object).await?, 0);
        let copied = (1..).zip(sizes).map(|(number, size)| {
            let start = end;
            end += size;
            with_retries(move || self.copy_part(upload, number, start, size))
        });
        let (parts, md5s): (Vec<_>, Vec<_>) = stream::iter(copied).buffered(LARGE_AT_ONCE).try_collect().await?;
        let expected = self
            .version
            .etag
            .filter(|_| object.encryption.is_none())
            .map(|etag| etag.md5);
        if !self.integrity.accepts(expected, multipart_etag(md5s.iter()).md5) {
            return Err(StoreError::from(ALTERED).into());
        }
        Ok(self.writer.complete(&self.version, upload, parts).await?)
    }

    async fn copy_part(
        &self,
        upload: MultipartId,
        number: u16,
        start: u64,
        size: u64,
    ) -> Result<(CompletedPart, [u8; 16]), Error> {
        let _permit = self.pass.large_bodies.acquire().await;
        let mut body: store::Body = Box::pin(stream::empty());
        if size > 0 {
            let range = format!("{start}-{}", start + size - 1);
            let response = self
                .pass
                .source
                .object(Method::GET, self.key, self.listed)
                .header("range", format!("bytes={range}"))
                .send()
                .await?;
            self.check_unchanged(&response.headers)?;
            if size < self.listed.size
                && header(&response.headers, "content-range") != format!("bytes {range}/{}", self.listed.size)
            {
                return Err(Error::invalid(
                    "the source returns another range than the requested one",
                ));
            }
            body = self.pass.paced(response);
        }
        let (sender, md5) = tokio::sync::oneshot::channel();
        let part = self
            .writer
            .part(
                upload,
                number,
                size,
                body,
                Box::new(|digests| sender.send(digests.md5).is_ok()),
            )
            .await?;
        Ok((part, md5.await.map_err(Error::later)?))
    }
}
