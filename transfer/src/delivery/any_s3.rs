//! Sends a version to any S3 store, which gives it an id and a date of its own.

use futures::{StreamExt, TryStreamExt, stream};
use http::{HeaderMap, Method};
use http_client::sigv4::query_text;
use proxy::s3::foreign;
use store::object_lock::{Mode, ObjectLock};
use store::queues::StoredAs;
use store::{ObjectRow, StorageClass};

use super::replicas::{Outgoing, PARTS_AT_ONCE, Piece, RemoteKey};
use crate::client::{Call, header};
use crate::xml::Element;
use crate::{Error, with_retries};

/// S3's limits for one request, and for every part but the last.
const PUT_BYTES_MAX: u64 = 5 << 30;
const PART_BYTES_MIN: u64 = 5 << 20;
const VERSION_ID_BYTES_MAX: usize = 1024;

/// Returns the remote's version id. Without an object, it adds a delete marker.
pub(super) async fn send(
    remote: RemoteKey<'_>,
    outgoing: Option<Outgoing>,
    before: Option<StoredAs>,
    now_ms: u64,
) -> Result<String, Error> {
    let mut lock = outgoing
        .as_ref()
        .map(|outgoing| outgoing.object.details.lock)
        .unwrap_or_default();
    // S3 refuses a date in the past.
    lock.retention.take_if(|retention| retention.until_ms <= now_ms);
    if let Some(StoredAs::Newest(id)) = before
        && remote
            .call(Method::HEAD)
            .query("versionId", &id)
            .find()
            .await?
            .is_some()
    {
        if let Some(outgoing) = &outgoing {
            update(remote, &id, outgoing, lock).await?;
        }
        return Ok(id);
    }
    let headers = match &outgoing {
        None => remote.call(Method::DELETE).read().await?.0,
        Some(outgoing) => match pieces(outgoing) {
            pieces if pieces.is_empty() => {
                put(
                    describe(remote.call(Method::PUT), outgoing, lock),
                    outgoing,
                    &outgoing.whole(),
                )
                .await?
            }
            pieces => upload(remote, outgoing, lock, pieces).await?,
        },
    };
    let id = Some(header(&headers, "x-amz-version-id"))
        .filter(|id| !id.is_empty())
        .unwrap_or("null");
    // MinIO keeps no versions of a folder's marker.
    let is_folder = remote.key.ends_with('/') && outgoing.as_ref().is_none_or(|outgoing| outgoing.object.size == 0);
    if id == "null" && !is_folder || id.len() > VERSION_ID_BYTES_MAX {
        return Err(Error::invalid(
            "the remote stored it without a version id: enable versioning for all keys there",
        ));
    }
    if let Some(outgoing) =
        outgoing.filter(|outgoing| lock != ObjectLock::default() || outgoing.object.encryption.is_some())
    {
        // Some stores ignore the headers that they do not implement.
        let mut headers = match with_retries(|| remote.call(Method::HEAD).query("versionId", id).read()).await {
            // The version fails below, since each further attempt would add a locked copy.
            Err(error) if !error.is_transient() => HeaderMap::new(),
            response => response?.0,
        };
        let is_plain = outgoing.object.encryption.is_some() && foreign::encryption_method(&headers)?.is_none();
        if is_plain || !covers(foreign::details(&mut headers)?.lock, lock) {
            return Err(Error::invalid(
                "the remote does not show the object's lock or encryption: check that it supports them, and the key's rights",
            ));
        }
    }
    Ok(id.to_owned())
}

/// Stores keep the date in whole seconds.
fn covers(theirs: ObjectLock, ours: ObjectLock) -> bool {
    let is_kept = ours.retention.is_none_or(|ours| {
        theirs.retention.is_some_and(|theirs| {
            [ours.mode, Mode::Compliance].contains(&theirs.mode) && theirs.until_ms / 1000 >= ours.until_ms / 1000
        })
    });
    is_kept && (ours.legal_hold != Some(true) || theirs.legal_hold == Some(true))
}

/// The object's own parts, which give the same ETag, if S3 allows them. Empty for a single PUT.
fn pieces(outgoing: &Outgoing) -> Vec<Piece> {
    let (size, parts) = (outgoing.object.size, &outgoing.parts);
    match parts.split_last() {
        Some((_, others)) if others.iter().all(|piece| piece.0.end - piece.0.start >= PART_BYTES_MIN) => parts.clone(),
        _ if size <= PUT_BYTES_MAX => Vec::new(),
        _ => (0..size.div_ceil(PUT_BYTES_MAX))
            .map(|at| Piece(at * PUT_BYTES_MAX..size.min((at + 1) * PUT_BYTES_MAX), None))
            .collect(),
    }
}

fn describe<'a>(call: Call<'a>, outgoing: &Outgoing, lock: ObjectLock) -> Call<'a> {
    let object = &outgoing.object;
    let row = ObjectRow {
        attributes: object.details.attributes.clone(),
        ..outgoing.reader.head.object.clone()
    };
    let mut call = call
        .headers(foreign::object_headers(&row, lock))
        .headers(foreign::encryption_headers(object.encryption.clone()));
    if object.class != StorageClass::Standard {
        call = call.header("x-amz-storage-class", object.class.name());
    }
    let tags = Vec::from_iter(row.tags.iter().map(|(key, value)| (key.as_str(), value.as_str())));
    if tags.is_empty() {
        call
    } else {
        call.header("x-amz-tagging", query_text(&tags))
    }
}

async fn put(call: Call<'_>, outgoing: &Outgoing, piece: &Piece) -> Result<HeaderMap, Error> {
    let (md5, range) = (outgoing.md5(piece).await?, piece.0.clone());
    Ok(call
        .md5(md5)
        .body(range.end - range.start, outgoing.reader.clone().read(range))
        .read()
        .await?
        .0)
}

async fn upload(
    remote: RemoteKey<'_>,
    outgoing: &Outgoing,
    lock: ObjectLock,
    pieces: Vec<Piece>,
) -> Result<HeaderMap, Error> {
    let begun = describe(remote.call(Method::POST).query("uploads", ""), outgoing, lock)
        .xml()
        .await?;
    let call = |method| remote.call(method).query("uploadId", begun.text_of("UploadId"));
    if begun.text_of("UploadId").is_empty() {
        return Err(Error::later("the remote returned no upload id"));
    }
    let sent = (1_u16..).zip(pieces).map(|(number, piece)| async move {
        let headers = with_retries(|| put(call(Method::PUT).query("partNumber", number), outgoing, &piece)).await?;
        Ok::<_, Error>(Element::group(
            "Part",
            [
                Element::leaf("PartNumber", number),
                Element::leaf("ETag", format!("{:.200}", header(&headers, "etag"))),
            ],
        ))
    });
    let completed = async {
        let parts: Vec<_> = stream::iter(sent).buffered(PARTS_AT_ONCE).try_collect().await?;
        let (headers, body) = call(Method::POST)
            .document(&Element::group("CompleteMultipartUpload", parts))
            .read()
            .await?;
        // Its error may come after the status 200.
        match Element::parse(&body)? {
            root if root.name == "Error" => Err(Error::Later(format!(
                "the remote could not complete the upload: {}",
                root.text_of("Code")
            ))),
            _ => Ok(headers),
        }
    }
    .await;
    if completed.is_err() {
        let _ = call(Method::DELETE).read().await;
    }
    completed
}

/// A retention is only extended, so that the key needs no right to bypass one.
async fn update(remote: RemoteKey<'_>, id: &str, outgoing: &Outgoing, lock: ObjectLock) -> Result<(), Error> {
    let set = |name, root: Element| {
        remote
            .call(Method::PUT)
            .query(name, "")
            .query("versionId", id)
            .document(&root)
            .read()
    };
    let tag = |(key, value)| Element::group("Tag", [Element::leaf("Key", key), Element::leaf("Value", value)]);
    let tags = Element::group("TagSet", outgoing.object.details.tags.clone().into_iter().map(tag));
    set("tagging", Element::group("Tagging", [tags])).await?;
    if let Some(is_on) = lock.legal_hold {
        set(
            "legal-hold",
            Element::group("LegalHold", [Element::leaf("Status", if is_on { "ON" } else { "OFF" })]),
        )
        .await?;
    }
    if let Some(retention) = lock.retention {
        let (mut headers, _) = remote.call(Method::HEAD).query("versionId", id).read().await?;
        if !covers(foreign::details(&mut headers)?.lock, lock) {
            let mode = Element::leaf(
                "Mode",
                if retention.mode == Mode::Compliance {
                    "COMPLIANCE"
                } else {
                    "GOVERNANCE"
                },
            );
            set(
                "retention",
                Element::group(
                    "Retention",
                    [
                        mode,
                        Element::leaf("RetainUntilDate", foreign::time_text(retention.until_ms)),
                    ],
                ),
            )
            .await?;
        }
    }
    Ok(())
}
