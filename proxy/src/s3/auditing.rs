//! Audit log entries for S3 requests.
//!
//! A change is identified from the request line and headers, because a refused request never reaches its operation.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use audit::{Actor, Change, Importance, Trail};
use futures::StreamExt;
use http::{Method, Request, Response, StatusCode, Uri, header};
use http_body_util::{BodyStream, StreamBody};
use iam::Principal;
use percent_encoding::percent_decode_str;
use s3s::dto::ObjectIdentifier;
use s3s::{Body, S3Error};
use store::{DeleteOutcome, RequestId};

use super::form::Fields;
use super::names::version_text;
use super::query::Query;
use super::refuse::is_subresource;
use super::request::Ticket;

const DELETE_OBJECTS: &str = "DeleteObjects";
const POST_OBJECT: &str = "PostObject";
const BYPASS_DETAIL: &str = "bypass_governance";
const CANNED_ACL: &str = "x-amz-acl";
const GRANT_PREFIX: &str = "x-amz-grant-";
const COPY_SOURCE: &str = "x-amz-copy-source";
const EXPIRY_HEADERS: [&str; 2] = ["x-delete-after", store::DELETE_AT];

/// The record of one request; the default records nothing.
#[derive(Debug, Default)]
pub(crate) struct Audit {
    trail: Trail,
    change: Mutex<Change>,
    bypasses_governance: AtomicBool,
    /// Of a virtual-hosted request.
    bucket_in_host: Option<String>,
}

impl Audit {
    /// Begins with the head of a request.
    pub(crate) fn begin<B>(request: &Request<B>, bucket_in_host: Option<String>, id: RequestId) -> Self {
        if request.method().is_safe() {
            return Self::default();
        }
        let resource = resource(bucket_in_host.as_deref(), request.uri());
        let has_key = resource.contains('/');
        let parameters = Parameters::of(request.uri(), has_key);
        let is_copy = request.headers().contains_key(COPY_SOURCE) || parameters.has_copy_source();
        let (operation, mut importance) = operation(request.method(), has_key, &parameters, is_copy);
        let expiry = EXPIRY_HEADERS
            .into_iter()
            .find(|name| request.headers().contains_key(*name));
        let headers = request.headers().iter().filter(|(name, _)| is_acl(name.as_str()));
        let headers = headers.map(|(name, value)| (name.as_str(), value.to_str().unwrap_or_default()));
        let acl = sharing_acl(headers.chain(parameters.query.iter().flat_map(Query::pairs)));
        // A copy onto itself sets the expiry of an existing object.
        if acl.is_some() || (is_copy && expiry.is_some()) {
            importance = Importance::Important;
        }
        // A form's ACL is in its body.
        let at_most = match operation {
            Operation::Named(POST_OBJECT) => Importance::Important,
            _ => importance,
        };
        let trail = http_server::audit_trail(request.extensions(), at_most, "s3", || id.to_string());
        let mut change = match trail.wants(importance) {
            true => trail.change(|| (operation.name(has_key), resource)),
            false => Change::default(),
        };
        if let Some(acl) = acl {
            change.detail("acl", acl);
        }
        if let Some(version) = parameters.get("versionId").filter(|version| !version.is_empty()) {
            name_version(&mut change, version);
        }
        if let Some(header) = expiry {
            change.detail("fields", vec![header]);
        }
        Self {
            trail,
            change: Mutex::new(change),
            bypasses_governance: AtomicBool::new(false),
            bucket_in_host,
        }
    }

    /// Notes the authenticated caller.
    pub(crate) fn identify(&self, access_key: Option<&str>, principal: &Principal) {
        self.trail.identify(|| actor(access_key, principal));
    }

    /// Notes the object and ACL of a browser's form, which the request's head does not name.
    pub(crate) fn describe_form(&self, uri: &Uri, fields: &Fields) {
        let mut change = self.change();
        let canned = fields.get("acl").map(|name| (CANNED_ACL, name));
        if let Some(acl) = sharing_acl(fields.iter().chain(canned)) {
            if !change.is_recorded() {
                *change = self.trail.change(|| (POST_OBJECT.to_owned(), String::new()));
            }
            change.detail("acl", acl);
        }
        change.set_resource(resource(self.bucket_in_host.as_deref(), uri));
    }

    /// Notes that the request asks to bypass governance retention.
    pub(crate) fn bypasses_governance(&self) {
        self.bypasses_governance.store(true, Ordering::Relaxed);
        self.change().detail(BYPASS_DETAIL, true);
    }

    /// Begins the change of one key of `DeleteObjects`. The request as a whole gets no line then.
    pub(crate) fn deleting(&self, bucket: &str, object: &ObjectIdentifier) -> Change {
        std::mem::take(&mut *self.change()).discard();
        let names = || (DELETE_OBJECTS.to_owned(), format!("{bucket}/{}", object.key));
        let mut change = self.trail.change(names);
        if let Some(version) = object.version_id.as_deref().filter(|version| !version.is_empty()) {
            name_version(&mut change, version);
        }
        if self.bypasses_governance.load(Ordering::Relaxed) {
            change.detail(BYPASS_DETAIL, true);
        }
        change
    }

    fn change(&self) -> MutexGuard<'_, Change> {
        self.change.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) fn actor(access_key: Option<&str>, principal: &Principal) -> Actor {
    Actor {
        access_key: access_key.map(str::to_owned),
        ..principal.actor()
    }
}

fn is_acl(name: &str) -> bool {
    let start = name.get(..GRANT_PREFIX.len()).unwrap_or_default();
    name.eq_ignore_ascii_case(CANNED_ACL) || start.eq_ignore_ascii_case(GRANT_PREFIX)
}

/// The canned ACL, or `grants`, if a request's options may give access to others than the writer and the bucket's owner.
fn sharing_acl<'a>(mut options: impl Iterator<Item = (&'a str, &'a str)>) -> Option<&'a str> {
    let is_private = |value: &str| {
        matches!(
            value,
            "" | "private" | "bucket-owner-read" | "bucket-owner-full-control"
        )
    };
    let (name, value) = options.find(|(name, value)| is_acl(name) && !is_private(value))?;
    Some(if name.eq_ignore_ascii_case(CANNED_ACL) {
        value
    } else {
        "grants"
    })
}

/// `by_version` tells the removal of a delete marker from its creation, whose responses are alike.
fn name_version(change: &mut Change, version: &str) {
    change.detail("version", version);
    change.detail("by_version", true);
}

/// Ends the change of one key of `DeleteObjects`.
pub(crate) fn deleted(mut change: Change, asked: &ObjectIdentifier, result: Result<&DeleteOutcome, &S3Error>) {
    match result {
        Ok(done) => {
            if let Some((seq, null)) = done.version.filter(|_| done.versioned && asked.version_id.is_none()) {
                change.detail("version", version_text(seq, null));
            }
            if done.marker {
                change.detail("delete_marker", true);
            }
            change.end(StatusCode::OK, None);
        }
        Err(error) => {
            let status = error.status_code().unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            change.end(status, Some(error.code().as_str()));
        }
    }
}

/// Ends a request's change with its response. A slow operation sends its status first, and its result at the end of the body.
pub(crate) fn end(ticket: &Arc<Ticket>, response: Response<Body>) -> Response<Body> {
    let mut change = std::mem::take(&mut *ticket.audit.change());
    if !change.is_recorded() {
        return response;
    }
    if let Some(operation) = ticket.operation.get() {
        change.set_action(operation);
    }
    let version = response.headers().get("x-amz-version-id");
    if let Some(version) = version.and_then(|value| value.to_str().ok()) {
        change.detail("version", version);
    }
    if response.headers().contains_key("x-amz-delete-marker") {
        change.detail("delete_marker", true);
    }
    let (ticket, status) = (Arc::clone(ticket), response.status());
    let finish = move || change.end(status, ticket.error.get().map(String::as_str));
    if response.body().bytes().is_some() || response.headers().contains_key(header::CONTENT_LENGTH) {
        finish();
        return response;
    }
    let finished = futures::stream::once(async move { finish() }).filter_map(|()| std::future::ready(None));
    response.map(|body| Body::http_body_unsync(StreamBody::new(BodyStream::new(body).chain(finished))))
}

/// `bucket` or `bucket/key`, decoded.
fn resource(bucket_in_host: Option<&str>, uri: &Uri) -> String {
    let path = percent_decode_str(uri.path()).decode_utf8_lossy();
    let path = path.strip_prefix('/').unwrap_or(&path);
    let (bucket, key) = match bucket_in_host {
        Some(bucket) => (bucket, path),
        None => path.split_once('/').unwrap_or((path, "")),
    };
    if key.is_empty() {
        bucket.to_owned()
    } else {
        [bucket, "/", key].concat()
    }
}

/// What of a query decides about the operation.
struct Parameters {
    query: Option<Query>,
    /// The sub-resource that the request addresses.
    setting: Option<String>,
}

impl Parameters {
    fn of(uri: &Uri, has_key: bool) -> Self {
        let query = Query::parse(uri.query());
        let names = query.iter().flat_map(Query::pairs).map(|(name, _)| name);
        let settings = names.filter(|name| is_subresource(name) && !(has_key && *name == "uploadId"));
        // An object's tags are routine, so any other sub-resource comes first.
        let setting = settings.min_by_key(|name| *name == "tagging").map(str::to_owned);
        Self { query, setting }
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.query.as_ref()?.get(name)
    }

    fn has(&self, name: &str) -> bool {
        self.query.as_ref().is_some_and(|query| query.has(name))
    }

    /// A presigned URL may carry the header in its query.
    fn has_copy_source(&self) -> bool {
        let mut pairs = self.query.iter().flat_map(Query::pairs);
        pairs.any(|(name, _)| name.eq_ignore_ascii_case(COPY_SOURCE))
    }
}

enum Operation {
    Named(&'static str),
    /// A verb, and the parameter that names the setting.
    Setting(&'static str, String),
}

impl Operation {
    fn name(&self, has_key: bool) -> String {
        let (verb, setting) = match self {
            Self::Named(name) => return (*name).to_owned(),
            Self::Setting(verb, setting) => (verb, setting),
        };
        let mut name = (*verb).to_owned();
        if !matches!(setting.as_str(), "publicAccessBlock" | "object-lock") {
            name.push_str(if has_key { "Object" } else { "Bucket" });
        }
        for word in setting.split('-') {
            let (first, rest) = word.split_at(1);
            name.extend([first.to_ascii_uppercase().as_str(), rest]);
        }
        name
    }
}

/// Only what is known to be routine is: a request that says several things at once counts as the most important of them.
fn operation(method: &Method, has_key: bool, parameters: &Parameters, is_copy: bool) -> (Operation, Importance) {
    use Importance::{Important, Routine};
    use Operation::{Named, Setting};
    let names_upload = parameters.has("uploadId");
    match (method.as_str(), parameters.setting.clone()) {
        ("POST", _) if parameters.has("delete") => (Named(DELETE_OBJECTS), Important),
        ("DELETE", Some(setting)) => (Setting("Delete", setting), Important),
        ("DELETE", None) if !has_key => (Named("DeleteBucket"), Important),
        ("DELETE", None) if names_upload => (Named("AbortMultipartUpload"), Important),
        ("DELETE", None) => (Named("DeleteObject"), Important),
        ("PUT", Some(setting)) if has_key && setting == "tagging" => (Setting("Put", setting), Routine),
        ("PUT", Some(setting)) => (Setting("Put", setting), Important),
        ("PUT", None) if !has_key => (Named("CreateBucket"), Important),
        ("PUT", None) => match (names_upload, is_copy) {
            (false, false) => (Named("PutObject"), Routine),
            (false, true) => (Named("CopyObject"), Routine),
            (true, false) => (Named("UploadPart"), Routine),
            (true, true) => (Named("UploadPartCopy"), Routine),
        },
        ("POST", Some(setting)) if !has_key => (Setting("Post", setting), Important),
        ("POST", None) if !has_key => (Named(POST_OBJECT), Routine),
        ("POST", _) if parameters.has("uploads") => (Named("CreateMultipartUpload"), Routine),
        ("POST", _) if names_upload => (Named("CompleteMultipartUpload"), Routine),
        ("POST", Some(setting)) => (Setting("Post", setting), Routine),
        _ => (Named("Unknown"), Routine),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_named_and_weighed_by_its_head_however_that_is_written() {
        use Importance::{Important, Routine};
        for (host, request, wanted, importance) in [
            (None, "DELETE /b/a%20b/?versionId=1", "DeleteObject b/a b/", Important),
            (Some("b"), "DELETE /k", "DeleteObject b/k", Important),
            (Some("b"), "DELETE /", "DeleteBucket b", Important),
            (None, "POST /b/?%64elete&acl", "DeleteObjects b", Important),
            (None, "PUT /b%2F?tagging", "PutBucketTagging b", Important),
            (None, "PUT /b?publicAccessBlock", "PutPublicAccessBlock b", Important),
            (None, "PUT /b/k?tagging&legal-hold", "PutObjectLegalHold b/k", Important),
            (
                None,
                "DELETE /b?metadataTable",
                "DeleteBucketMetadataTable b",
                Important,
            ),
            (None, "DELETE /b?uploadId=1", "DeleteBucketUploadId b", Important),
            (None, "DELETE /b/k?uploadId=1", "AbortMultipartUpload b/k", Important),
            (None, "DELETE /b/k?torrent", "DeleteObjectTorrent b/k", Important),
            (None, "PUT /b?abac", "PutBucketAbac b", Important),
            (None, "POST /b?metadataTable", "PostBucketMetadataTable b", Important),
            (None, "POST /b/k?uploads", "CreateMultipartUpload b/k", Routine),
            (None, "PUT /b/k?uploadId=1&partNumber=1", "UploadPart b/k", Routine),
            (None, "PUT /b/", "CreateBucket b", Important),
            (None, "PUT /b/k?tagging", "PutObjectTagging b/k", Routine),
            (None, "PUT /b/k?x-id=PutObject", "PutObject b/k", Routine),
            (None, "POST /b/k?uploadId=1", "CompleteMultipartUpload b/k", Routine),
            (None, "POST /b", "PostObject b", Routine),
        ] {
            let (method, target) = request.split_once(' ').expect("two words");
            let (method, uri) = (method.parse().expect("a method"), target.parse().expect("a URI"));
            let resource = resource(host, &uri);
            let has_key = resource.contains('/');
            let found = operation(&method, has_key, &Parameters::of(&uri, has_key), false);
            let name = found.0.name(has_key);
            assert_eq!(
                (format!("{name} {resource}").as_str(), found.1),
                (wanted, importance),
                "{request}"
            );
        }
    }
}
