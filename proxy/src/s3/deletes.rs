//! DeleteObject and DeleteObjects.

use access_policy::S3Action;
use s3s::dto::{self, DeletedObject, ObjectIdentifier};
use s3s::{S3Error, S3Request, S3Response, S3Result};
use store::{Condition, DeleteOutcome, Key, VersionSelector};
use tokio::time::{Duration, Instant};

use super::access::{Check, and_own_object};
use super::auditing;
use super::conditions::Conditions;
use super::errors::{error, from_store, malformed, not_implemented};
use super::names::{parse_etag, version_selector, version_text};
use super::objects::from_archive;
use super::request::Caller;
use super::service::Edge;
use crate::rules::archive::{self, Archived};

/// Keys of one DeleteObjects (AWS).
pub(crate) const KEYS_MAX: usize = 1000;
/// One decision can take milliseconds, and other requests share the thread.
const UNINTERRUPTED_MAX: Duration = Duration::from_millis(1);

/// DeleteObject.
pub(crate) async fn one(
    edge: &Edge,
    request: S3Request<dto::DeleteObjectInput>,
) -> S3Result<S3Response<dto::DeleteObjectOutput>> {
    let caller = Caller::of(&request)?;
    let input = request.input;
    let condition = and_own_object(caller.conditions.for_delete()?, caller.own_object.clone());
    let selector = version_selector(input.version_id.as_deref())?;
    let bucket = caller.bucket()?;
    let (store, cx) = (&edge.store, &caller.cx);
    let container = archive::find(store, cx, &bucket).await.map_err(from_store)?;
    let archived = container
        .as_ref()
        .and_then(|container| Archived::of(store, cx, container, &input.key));
    let done = match archived {
        Some(archived) => archived
            .delete_version(selector, condition)
            .await
            .map_err(from_archive)?,
        None => {
            let deleted = store.delete_object(cx, &bucket, input.key.into_bytes(), selector, condition);
            deleted.await.map_err(from_store)?
        }
    };
    let shown = done.versioned.then_some(done.version).flatten();
    let output = dto::DeleteObjectOutput {
        delete_marker: done.marker.then_some(true),
        request_charged: None,
        version_id: input.version_id.or(shown.map(|(seq, null)| version_text(seq, null))),
    };
    Ok(S3Response::with_status(output, http::StatusCode::NO_CONTENT))
}

/// What one entry asks.
fn entry(asked: &ObjectIdentifier, own: Option<Condition>) -> S3Result<(Key, VersionSelector, Condition)> {
    if asked.last_modified_time.is_some() || asked.size.is_some() {
        return Err(not_implemented("LastModifiedTime and Size in DeleteObjects"));
    }
    if asked.key.len() > store::KEY_BYTES_MAX {
        return Err(error("KeyTooLongError"));
    }
    let condition = match asked.e_tag.as_ref().map(dto::ETag::value) {
        None => Condition::Always,
        Some("*") => Condition::Present,
        Some(tag) => Condition::ETagIn(parse_etag(tag.trim_matches('"')).into_iter().collect()),
    };
    let selector = version_selector(asked.version_id.as_deref())?;
    Ok((asked.key.clone().into_bytes(), selector, and_own_object(condition, own)))
}

fn deleted(asked: &ObjectIdentifier, done: &DeleteOutcome) -> DeletedObject {
    let version = done
        .versioned
        .then_some(done.version)
        .flatten()
        .map(|(seq, null)| asked.version_id.clone().unwrap_or_else(|| version_text(seq, null)));
    DeletedObject {
        delete_marker: done.marker.then_some(true),
        delete_marker_version_id: version.filter(|_| done.marker),
        key: Some(asked.key.clone()),
        version_id: asked.version_id.clone(),
    }
}

fn failed(asked: &ObjectIdentifier, cause: &S3Error) -> dto::Error {
    dto::Error {
        code: Some(cause.code().as_str().to_owned()),
        key: Some(asked.key.clone()),
        message: cause.message().map(str::to_owned),
        version_id: asked.version_id.clone(),
    }
}

/// Authorizes each entry. If all are denied and no policy could have told them apart, the request fails as a whole.
async fn authorize_each(
    edge: &Edge,
    caller: &Caller,
    objects: &[ObjectIdentifier],
) -> S3Result<Vec<S3Result<Option<Condition>>>> {
    let (guarded, _) = caller.check()?;
    let mut results = Vec::with_capacity(objects.len());
    let mut resumed = Instant::now();
    for object in objects {
        let check = Check::object(S3Action::DeleteObject, &object.key, object.version_id.as_deref());
        let compares_etag = object.e_tag.as_ref().is_some_and(|tag| tag.value() != "*");
        results.push(match caller.require_delete(guarded, check, compares_etag) {
            Ok(()) => edge.require_own_object(caller, check).await,
            Err(denied) => Err(denied),
        });
        if resumed.elapsed() > UNINTERRUPTED_MAX {
            tokio::task::yield_now().await;
            resumed = Instant::now();
        }
    }
    let has_policies = caller.principal.as_ref().is_some_and(|principal| {
        guarded.access.policy.is_some() || principal.token.is_none() && principal.project == guarded.bucket.info.project
    });
    if !has_policies && results.iter().all(Result::is_err) {
        return Err(error("AccessDenied"));
    }
    Ok(results)
}

/// DeleteObjects.
pub(crate) async fn many(
    edge: &Edge,
    request: S3Request<dto::DeleteObjectsInput>,
) -> S3Result<S3Response<dto::DeleteObjectsOutput>> {
    let caller = Caller::of(&request)?;
    if caller.conditions != Conditions::default() {
        return Err(not_implemented("conditional headers on DeleteObjects"));
    }
    let dto::Delete { objects, quiet } = request.input.delete;
    if objects.is_empty() || objects.len() > KEYS_MAX {
        return Err(malformed(format_args!("Object must occur 1 to {KEYS_MAX} times")));
    }
    let allowed = authorize_each(edge, &caller, &objects).await?;
    let bucket = caller.bucket()?;
    let (store, cx) = (&edge.store, &caller.cx);
    let container = archive::find(store, cx, &bucket).await.map_err(from_store)?;
    let mut changes = Vec::new();
    let (mut asked, mut wanted, mut errors) = (Vec::new(), Vec::new(), Vec::new());
    for (object, allowed) in objects.into_iter().zip(allowed) {
        let change = caller.ticket.audit.deleting(&request.input.bucket, &object);
        match allowed.and_then(|own| entry(&object, own)) {
            Ok(entry) => {
                wanted.push(entry);
                asked.push(object);
                changes.push(change);
            }
            Err(cause) => {
                auditing::deleted(change, &object, Err(&cause));
                errors.push(failed(&object, &cause));
            }
        }
    }
    let done: Vec<S3Result<DeleteOutcome>> = match container {
        Some(container) => {
            let mut done = Vec::with_capacity(wanted.len());
            // One after the other, since a name may be there twice.
            for (asked, (_, selector, condition)) in asked.iter().zip(wanted) {
                let archived = Archived::of(store, cx, &container, &asked.key).ok_or_else(|| error("InternalError"))?;
                let deleted = archived.delete_version(selector, condition).await;
                done.push(deleted.map_err(from_archive));
            }
            done
        }
        None => {
            let done = store.delete_objects(cx, &bucket, wanted).await;
            done.into_iter().map(|done| done.map_err(from_store)).collect()
        }
    };
    for ((change, asked), done) in changes.into_iter().zip(&asked).zip(&done) {
        auditing::deleted(change, asked, done.as_ref());
    }
    let mut gone = Vec::new();
    for (asked, done) in asked.iter().zip(done) {
        match done {
            Ok(done) => gone.push(deleted(asked, &done)),
            Err(cause) => errors.push(failed(asked, &cause)),
        }
    }
    let quiet = quiet.unwrap_or(false);
    Ok(S3Response::new(dto::DeleteObjectsOutput {
        deleted: (!quiet).then_some(gone),
        errors: (!errors.is_empty()).then_some(errors),
        request_charged: None,
    }))
}
