//! Where imported data comes from: a web server, or an object of the cluster.
//!
//! ```text
//! uri --> web server (`web`), where the settings let it connect (`destinations`) --+
//!     `-> object that the caller may read (`object`) ------------------------------+--> first bytes, inspected --> the image
//! ```

mod destinations;
mod network;
mod object;
mod proxy;
mod web;

use std::time::Duration;

use bytes::BytesMut;
use futures::{StreamExt, stream};
use inspector::{DiskFormat, Inspector};
use openstack::Refusal;
use store::Body;
use tokio::time::{Instant, timeout_at};
use url::Url;

pub use destinations::Destinations;
pub use network::{Internet, Network, Socket};
pub(crate) use web::Web;

use crate::service::Images;
use crate::task::Reader;

/// The longest address of a source.
const URI_BYTES_MAX: usize = 4096;
/// How long whoever asks for an import waits for the source's first bytes.
const FIRST_MAX: Duration = Duration::from_secs(10);
/// Bytes that are inspected before an import is accepted: within so many a wrong format shows.
const FIRST_BYTES: usize = 1 << 20;

/// Data on its way.
pub(crate) struct Source {
    /// As the source tells it.
    pub(crate) size: Option<u64>,
    pub(crate) body: Body,
}

/// What a client names as the source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Web(Url),
    Object { bucket: String, key: String },
}

impl Origin {
    /// Reads `http://…`, `https://…` or `s3://BUCKET/KEY`.
    pub(crate) fn parse(uri: &str) -> Result<Self, Refusal> {
        let wrong = |why: &str| Err(Refusal::invalid("uri", why));
        if uri.len() > URI_BYTES_MAX {
            return wrong("it is too long");
        }
        if let Some(place) = uri.strip_prefix("s3://") {
            return match place.split_once('/') {
                Some((bucket, key)) if !bucket.is_empty() && !key.is_empty() => Ok(Self::Object {
                    bucket: bucket.to_owned(),
                    key: key.to_owned(),
                }),
                _ => wrong("it is not of the form s3://BUCKET/KEY"),
            };
        }
        Url::parse(uri).map(Self::Web).or_else(|_| wrong("it is not a URL"))
    }

    /// The same without what may be a secret.
    pub(crate) fn shown(&self) -> String {
        match self {
            Self::Web(url) => {
                let mut url = url.clone();
                url.set_query(None);
                url.set_fragment(None);
                url.into()
            }
            Self::Object { bucket, key } => format!("s3://{bucket}/{key}"),
        }
    }
}

impl Images {
    /// Opens a source; answers when its first bytes have come and are what was declared. An object is read as `reader`.
    pub(crate) async fn open_source(
        &self,
        origin: &Origin,
        reader: Option<&Reader>,
        declared: DiskFormat,
    ) -> Result<Source, Refusal> {
        let end = Instant::now() + FIRST_MAX;
        let opening = async {
            match origin {
                Origin::Web(url) => self
                    .web
                    .open(url.clone())
                    .await
                    .map_err(|why| unfetched(&why.to_string())),
                Origin::Object { bucket, key } => self.open_object(reader, bucket, key).await,
            }
        };
        let opened = timeout_at(end, opening).await.map_err(|_| slow())?;
        inspected(opened?, self.inspector(declared), end).await
    }
}

/// Looks at the first bytes of a source, until `end`.
async fn inspected(source: Source, mut inspector: Inspector, end: Instant) -> Result<Source, Refusal> {
    let wrong = |refusal: inspector::Refusal| Refusal::BadRequest(format!("The image is refused: {refusal}."));
    let (mut first, mut body) = (BytesMut::new(), source.body.fuse());
    while first.len() < FIRST_BYTES {
        match timeout_at(end, body.next()).await {
            Ok(Some(piece)) => {
                let piece = piece.map_err(|error| Refusal::BadRequest(error.message))?;
                inspector.take(&piece).map_err(wrong)?;
                first.extend_from_slice(&piece);
            }
            Ok(None) => {
                inspector.end().map_err(wrong)?;
                break;
            }
            Err(_) if first.is_empty() => return Err(slow()),
            // A slow source; what came so far is right.
            Err(_) => break,
        }
    }
    let first = (!first.is_empty()).then(|| Ok(first.freeze()));
    Ok(Source {
        size: source.size,
        body: stream::iter(first).chain(body).boxed(),
    })
}

fn unfetched(why: &str) -> Refusal {
    Refusal::BadRequest(format!("The image cannot be fetched: {}.", why.trim_end_matches('.')))
}

fn slow() -> Refusal {
    unfetched(&format!("no response within {} s", FIRST_MAX.as_secs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_are_urls_or_objects() {
        let object = Origin::Object {
            bucket: "b".into(),
            key: "a/c d".into(),
        };
        assert_eq!(Origin::parse("s3://b/a/c d").ok(), Some(object));
        let web = Origin::parse("https://h/p?signature=secret#x").expect("a URL");
        assert_eq!(web.shown(), "https://h/p");
        for wrong in [
            "",
            "debian.qcow2",
            "s3://b",
            "s3://b/",
            "s3:///k",
            "http://",
            &format!("http://h/{}", "x".repeat(5000)),
        ] {
            assert!(Origin::parse(wrong).is_err(), "{wrong}");
        }
    }
}
