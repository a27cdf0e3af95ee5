//! POST and DELETE of an object.

use std::sync::Arc;

use http::StatusCode;
use store::{DELETE_AT, StoreError, VersionSelector, Versioning};

use super::attributes::{ObjectHeaders, version_selector, version_text};
use super::path::quote;
use super::reply::{Answer, Reply, bad_request, from_store, not_found, refuse};
use super::request::SwiftRequest;
use super::{conditions, covers, read};
use crate::object_text::NULL;
use crate::rules::archive::{self, Archived};
use crate::rules::attributes::{
    DLO, LINK, LINK_ACCOUNT, LINK_BYTES, LINK_ETAG, LINK_SLO_ETAG, SLO, SLO_ETAG, SLO_PARTS, SLO_SIZE, attribute,
};
use crate::rules::expiry::{self, has_expired};
use crate::rules::settings::Container;

/// What a POST leaves as it is: the type, and what makes the object a manifest or a link.
const KEPT: [&str; 11] = [
    "content-type",
    crate::rules::writer_access::WRITER_ACCESS,
    SLO,
    SLO_ETAG,
    SLO_SIZE,
    SLO_PARTS,
    LINK,
    LINK_ACCOUNT,
    LINK_ETAG,
    LINK_BYTES,
    LINK_SLO_ETAG,
];

/// Replaces an object's metadata; one command on the current version.
pub(crate) async fn post(request: &Arc<SwiftRequest>) -> Answer {
    if request.header("x-symlink-target").is_some() {
        return Err(bad_request("A PUT request is required to set a symlink target"));
    }
    let mut said = ObjectHeaders::of(&request.headers, request.now_ms)?;
    super::writer_access::record(request, &mut said.attributes).await?;
    let seen = read::open_itself(request).await?;
    let row = &seen.reader.head.object;
    if said.get(DLO).is_some() {
        // Otherwise other bytes would be served as if the customer's key had decrypted them.
        store::check_customer_key(&row.extensions, None).map_err(from_store)?;
    }
    let container = request.container().await?;
    let (store, object) = (&request.swift.store, request.path.object());
    let noted = expiry::note(store, &request.cx, &container.bucket, object, &said.attributes);
    noted.await.map_err(from_store)?;
    let kept = KEPT.map(str::to_owned).to_vec();
    let key = request.path.object().as_bytes().to_vec();
    let done = store
        .post_object(&request.cx, &container.bucket, key, said.attributes, said.user, kept)
        .await;
    done.map_err(from_store)?;
    if let Some(target) = attribute(row, LINK) {
        let account = attribute(row, LINK_ACCOUNT).unwrap_or(&request.path.account);
        let mut reply = Reply::new(StatusCode::TEMPORARY_REDIRECT)
            .with("location", format!("/v1/{}/{target}", quote(account)))
            .with("x-symlink-target", target);
        if let Some(etag) = attribute(row, LINK_ETAG) {
            reply.set("x-symlink-target-etag", etag);
        }
        return Ok(reply);
    }
    Ok(Reply::new(StatusCode::ACCEPTED))
}

/// Deletes an object only while it carries that very end; one command.
async fn delete_ended(request: &Arc<SwiftRequest>, container: &Container, end: String) -> Answer {
    let (store, key) = (&request.swift.store, request.path.object().as_bytes().to_vec());
    let there = store
        .object(&request.cx, &container.bucket, &key, VersionSelector::Latest)
        .await;
    there.map_err(from_store)?;
    let mark = (DELETE_AT.to_owned(), end);
    let done = store.delete_marked(&request.cx, &container.bucket, key, mark).await;
    match done.map_err(from_store)?.version {
        Some(_) => Ok(Reply::new(StatusCode::NO_CONTENT)),
        None => Err(refuse(StatusCode::PRECONDITION_FAILED)),
    }
}

/// Deletes an object, or one version of it.
pub(crate) async fn delete(request: &Arc<SwiftRequest>) -> Answer {
    let selector = version_selector(request.work.version())?;
    let condition = conditions::of_write(&request.headers)?;
    let end = request.header("x-if-delete-at").map(str::to_owned);
    if end
        .as_ref()
        .is_some_and(|end| end.is_empty() || !end.bytes().all(|byte| byte.is_ascii_digit()))
    {
        return Err(bad_request("Bad X-If-Delete-At header value"));
    }
    let container = request.container().await?;
    if let Some(end) = end {
        return delete_ended(request, &container, end).await;
    }
    if archive::is_whole(&container, selector)
        && let Some(archived) = Archived::of(&request.swift.store, &request.cx, &container, request.path.object())
    {
        return match archived.delete(condition).await? {
            true => Ok(Reply::new(StatusCode::NO_CONTENT)),
            false => Err(not_found()),
        };
    }
    let (store, key) = (&request.swift.store, request.path.object().as_bytes().to_vec());
    let before = match store.object(&request.cx, &container.bucket, &key, selector).await {
        Ok(head) => Some(head.object),
        Err(StoreError::DeleteMarker { .. }) if selector != VersionSelector::Latest => None,
        Err(error) if error.class() == store::Class::Absent => {
            let versioned = container.config.versioning != Versioning::Off;
            // A marker is made also where there is nothing, so that history tells of the deletion.
            if !versioned || selector != VersionSelector::Latest {
                return Err(not_found());
            }
            let done = store
                .delete_object(&request.cx, &container.bucket, key, selector, condition)
                .await;
            let mut refused = not_found();
            if let Some((seq, null)) = done.map_err(from_store)?.version
                && !null
            {
                refused.set("x-object-version-id", version_text(seq, null));
            }
            return Err(refused);
        }
        Err(error) => return Err(from_store(error)),
    };
    let ends = match &before {
        Some(row) if selector != VersionSelector::Latest && archive::holds(&condition, row) => {
            covers::set(request, &container, selector, row).await?
        }
        _ => selector,
    };
    let done = store
        .delete_object(
            &covers::context(request, selector),
            &container.bucket,
            key,
            ends,
            condition,
        )
        .await;
    let done = done.map_err(from_store)?;
    if selector != VersionSelector::Latest {
        covers::clear(request, &container).await?;
    }
    if before.is_some_and(|row| selector == VersionSelector::Latest && has_expired(&row, request.now_ms)) {
        return Err(not_found());
    }
    let Some((seq, null)) = done.version else {
        return Err(not_found());
    };
    let mut reply = Reply::new(StatusCode::NO_CONTENT);
    if done.versioned {
        let named = request
            .work
            .version()
            .filter(|_| selector != VersionSelector::Latest && !null);
        reply.set(
            "x-object-version-id",
            named.map_or_else(|| version_text(seq, null), str::to_owned),
        );
        if selector != VersionSelector::Latest {
            let current = store
                .object(
                    &request.cx,
                    &container.bucket,
                    request.path.object().as_bytes(),
                    VersionSelector::Latest,
                )
                .await;
            let current = current.map_or_else(|_| NULL.to_owned(), |head| head.object.version_id());
            reply.set("x-object-current-version-id", current);
        }
    }
    Ok(reply)
}
