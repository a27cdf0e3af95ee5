//! Maps a Swift request to S3 actions. The other side of a copy, link targets and segments are separate requests.

use access_policy::S3Action::{self, *};
use http::Method;

use crate::rules::archive::{HISTORY, STACK};
use crate::swift::authorize::{READ, WRITE};
use crate::swift::request::SwiftRequest;
use crate::swift::sync;
use crate::swift::work::Work;

pub(super) fn of(request: &SwiftRequest) -> Vec<S3Action> {
    let has = |name: &str| request.headers.contains_key(name);
    let names_version = request.work.version().is_some();
    match &request.work {
        Work::Container => of_container(request),
        Work::Versions => vec![ListBucketVersions],
        Work::Read(_) | Work::CopyTo(..) if names_version => vec![GetObjectVersion],
        Work::Read(_) | Work::CopyTo(..) => vec![GetObject],
        Work::Put | Work::PutManifest | Work::CopyFrom(..) | Work::Post => {
            match has(store::DELETE_AT) || has("x-delete-after") {
                true => vec![PutObject, DeleteObject],
                false => vec![PutObject],
            }
        }
        Work::Restore(_) => vec![GetObjectVersion, PutObject],
        // Swift hides the object when its newest version is deleted.
        Work::Delete(_) | Work::DeleteLarge(_) if names_version => vec![DeleteObjectVersion, DeleteObject],
        Work::Delete(_) | Work::DeleteLarge(_) => vec![DeleteObject],
        // Each name or file is authorized separately.
        Work::BulkDelete | Work::Extract(_) | Work::Form => Vec::new(),
        Work::Options | Work::Account | Work::Wrong(_) => Vec::new(),
    }
}

fn of_container(request: &SwiftRequest) -> Vec<S3Action> {
    let settings = request
        .headers
        .keys()
        .flat_map(|name| of_setting(name.as_str()))
        .copied();
    match request.method {
        Method::GET | Method::HEAD => vec![ListBucket],
        Method::DELETE => vec![DeleteBucket],
        Method::PUT => settings.chain([CreateBucket]).collect(),
        _ => Some(settings.collect::<Vec<_>>())
            .filter(|actions| !actions.is_empty())
            .unwrap_or(vec![PutBucketTagging]),
    }
}

/// Keys, sync and archives give access to objects under another identity or none, which would evade a Deny for the caller. So
/// they also need the permission to replace the policy.
fn of_setting(header: &str) -> &'static [S3Action] {
    match header.replacen("x-remove-", "x-", 1).as_str() {
        READ | WRITE => &[PutBucketAcl],
        sync::TO | sync::KEY => &[PutReplicationConfiguration, PutBucketPolicy],
        STACK | HISTORY => &[PutBucketVersioning, PutBucketPolicy],
        "x-versions-enabled" => &[PutBucketVersioning],
        name => match name.strip_prefix("x-container-meta-") {
            Some(name) if name.starts_with("temp-url-key") => &[PutBucketAcl, PutBucketPolicy],
            Some(name) if name.starts_with("web-") => &[PutBucketWebsite],
            Some(name) if name.starts_with("access-control-") => &[PutBucketCORS],
            Some(_) => &[PutBucketTagging],
            None => &[],
        },
    }
}
