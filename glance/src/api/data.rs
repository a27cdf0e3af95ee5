//! Uploads and downloads of image data.

use std::ops::Range;
use std::sync::Arc;

use http::StatusCode;
use http::header::{CONTENT_TYPE, IF_RANGE, RANGE};
use http_server::{ByteRange, content_range, if_range};
use identity::policy::{Action, Target, allowed};
use identity::ticket::{ImageTickets, TICKET_HEADER};
use openstack::{Answer, Refusal};
use store::VersionSelector;

use super::stores::check_store;
use super::{Call, changeable, seen};
use crate::document::declared;
use crate::image::{Image, ImageId};
use crate::service::{key_of, no_such};
use crate::state::Way;

const OCTETS: &str = "application/octet-stream";
/// The project that hosts count as when they read images: machines start however much others download.
const HOSTS: &str = ":hosts";
/// How a client says an image's size, also where the body comes in chunks.
const SIZE: &str = "x-openstack-image-size";
/// How a client names the store that the bytes are for.
pub(super) const STORE: &str = "x-image-meta-store";

pub(super) async fn upload(call: Arc<Call>) -> Result<Answer, Refusal> {
    take(&call, changeable(&call).await?, Way::Upload).await
}

/// Clients do not look at the answer to the import that follows, so whatever can be refused is refused here.
pub(super) async fn stage(call: Arc<Call>) -> Result<Answer, Refusal> {
    take(&call, changeable(&call).await?, Way::Stage).await
}

/// For a host that took a snapshot. One that missed the response uploads again, which succeeds and changes nothing.
pub(super) async fn upload_by_ticket(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (host, image) = by_ticket(&call, &call.service.identity.image_tickets().for_uploads()).await?;
    if image.content.state.data().is_some() {
        return Ok(Answer::nothing().known());
    }
    tracing::info!(%host, image = %image.id, "a host is uploading a snapshot");
    Ok(take(&call, image, Way::Upload).await?.known())
}

/// The host and the image of a request with a ticket. Without a valid one, the caller learns nothing about the image.
async fn by_ticket(call: &Call, tickets: &ImageTickets) -> Result<(String, Image), Refusal> {
    let (text, now_ms) = (call.parameter("image_id"), call.service.clock.now_ms());
    let ticket = call.header(TICKET_HEADER).unwrap_or_default();
    let host = tickets.check(ticket, text, now_ms).ok_or(Refusal::Unauthorized)?;
    let id = ImageId::parse(text).ok_or_else(|| no_such(text))?;
    Ok((host, call.service.find(id).await?.ok_or_else(|| no_such(text))?))
}

async fn take(call: &Call, image: Image, way: Way) -> Result<Answer, Refusal> {
    let kind = call.header(CONTENT_TYPE.as_str()).unwrap_or_default();
    if kind.split(';').next().map(str::trim) != Some(OCTETS) {
        return Err(Refusal::UnsupportedMediaType(format!(
            "Image data must be sent as {OCTETS}."
        )));
    }
    if let Some(store) = call.header(STORE) {
        check_store(store)?;
    }
    let declared = declared(&image.about)?;
    let size = promised(call)?;
    if size.is_some_and(|size| size > call.service.options.image_bytes_max) {
        return Err(call.service.too_large());
    }
    let body = call.take_stream();
    call.service.upload(image, way, declared, size, body).await?;
    Ok(Answer::nothing())
}

/// The size that the client said, in one way or the other.
fn promised(call: &Call) -> Result<Option<u64>, Refusal> {
    let length = call.content_length();
    let Some(text) = call.header(SIZE) else {
        return Ok(length);
    };
    let size: u64 = text
        .parse()
        .map_err(|_| Refusal::BadRequest(format!("{SIZE} is not a number of bytes.")))?;
    match length {
        Some(length) if length != size => Err(Refusal::BadRequest(format!(
            "{SIZE} declares {size} bytes, but the body has {length}."
        ))),
        _ => Ok(Some(size)),
    }
}

pub(super) async fn download(call: Arc<Call>) -> Result<Answer, Refusal> {
    let image = seen(&call).await?;
    call.allow(&image.about.read_as(call.caller.as_deref()))?;
    let deactivated = image.content.state.data().is_some_and(|data| data.deactivated);
    if deactivated
        && !allowed(
            Action::ImageDownloadDeactivated,
            call.caller.as_deref(),
            &Target::default(),
        )
    {
        return Err(Refusal::Forbidden(
            "The requested image has been deactivated. Image data download is forbidden.".into(),
        ));
    }
    let project = call.caller()?.project().map_or("", |project| &project.id);
    send(&call, &image, project).await
}

/// For a host that boots a VM from the image. A VM that was created before the image was deactivated gets it.
pub(super) async fn download_by_ticket(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (host, image) = by_ticket(&call, call.service.identity.image_tickets()).await?;
    tracing::info!(%host, image = %image.id, "a host is downloading an image");
    Ok(send(&call, &image, HOSTS).await?.known())
}

/// `reader` is whose part of the store's memory the bytes take on their way out.
async fn send(call: &Call, image: &Image, reader: &str) -> Result<Answer, Refusal> {
    let Some(data) = image.content.state.data() else {
        return Ok(Answer::nothing());
    };
    // An image's data never changes, so no date says more about it than its digest.
    let same = if_range::holds(call.header(IF_RANGE.as_str()), &data.md5, None);
    let part = part(call.header(RANGE.as_str()).filter(|_| same), data.size)?;
    let (service, id) = (&call.service, image.id);
    let (cx, bucket) = (service.request_for(reader), service.bucket().await?);
    let opened = service
        .store
        .open_object(&cx, bucket, &key_of(id), VersionSelector::Latest)
        .await;
    let reader = opened.map_err(|error| match error {
        // It was deleted since it was looked at.
        store::StoreError::NoSuchKey => no_such(&id.to_string()),
        other => other.into(),
    })?;
    let answer = match part {
        None => {
            let whole = Answer::stream(StatusCode::OK, Some(data.size), reader.read(0..data.size));
            whole.with("content-md5", &data.md5)
        }
        // Clients compare the digest with what they get, so only all bytes come with one.
        Some(part) => {
            let told = content_range(Some(&part), data.size);
            let length = part.end - part.start;
            let some = Answer::stream(StatusCode::PARTIAL_CONTENT, Some(length), reader.read(part));
            some.with("content-range", told)
        }
    };
    let answer = answer.with("content-type", OCTETS).with("accept-ranges", "bytes");
    Ok(answer.with("etag", format!("\"{}\"", data.md5)))
}

/// The bytes that a `Range` header asks for; none for all. One that is no range of bytes does not count.
fn part(header: Option<&str>, size: u64) -> Result<Option<Range<u64>>, Refusal> {
    match header.and_then(ByteRange::parse_all).as_deref() {
        None | Some([]) => Ok(None),
        Some([range]) => {
            let part = range.within(size);
            part.map(Some).ok_or(Refusal::RangeNotSatisfiable { length: size })
        }
        Some(_) => Err(Refusal::BadRequest(
            "Multiple ranges are not supported: request one range at a time.".into(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_range_is_served() {
        let asked = |header| part(Some(header), 10).map_err(|refusal| refusal.status().as_u16());
        assert_eq!(asked("bytes=2-4"), Ok(Some(2..5)));
        assert_eq!(asked("bytes=8-99"), Ok(Some(8..10)));
        assert_eq!(asked("bytes=-3"), Ok(Some(7..10)));
        assert_eq!(asked("lines=1-2"), Ok(None));
        assert_eq!(asked("bytes=10-"), Err(416));
        assert_eq!(asked("bytes=0-1,3-4"), Err(400));
        assert!(matches!(part(None, 10), Ok(None)));
    }
}
