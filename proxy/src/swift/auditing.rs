//! Audit log entries for Swift requests. Resources are named `container/object`, as for S3.

use audit::{Actor, Change, Importance, Trail};
use http::{HeaderMap, Method, StatusCode};

use super::path::Path;
use super::reply::Refused;
use super::request::SwiftRequest;
use super::routes;
use super::work::Work;

/// The most header names that a line lists.
const NAMES_MAX: usize = 32;
/// Longer names are not valid metadata.
const NAME_BYTES_MAX: usize = 160;

/// `None` for a request that changes nothing. Accounts and containers have nothing but settings and rights.
/// An expiry set on an existing object is a deletion, only later; a copy onto itself sets one too.
pub(crate) fn importance(method: &Method, work: &Work, path: &Path, headers: &HeaderMap) -> Option<Importance> {
    let is_important = match work {
        _ if method.is_safe() => return None,
        Work::Form => false,
        // An archive may create containers; see `is_skipped` for its files.
        Work::BulkDelete | Work::Extract(_) => true,
        Work::Post | Work::CopyTo(..) | Work::CopyFrom(..) | Work::Restore(_) => {
            headers.contains_key(store::DELETE_AT) || headers.contains_key("x-delete-after")
        }
        _ => *method == Method::DELETE || path.object.is_none(),
    };
    Some(if is_important {
        Importance::Important
    } else {
        Importance::Routine
    })
}

/// Whether the request is an archive of which only the new containers are recorded.
fn is_skipped(request: &SwiftRequest) -> bool {
    matches!(request.work, Work::Extract(_)) && !request.trail.wants(Importance::Routine)
}

/// Begins the change that a request is as a whole.
pub(crate) fn begin(request: &SwiftRequest) -> Change {
    if is_skipped(request) {
        return Change::default();
    }
    let (action, path) = match &request.work {
        Work::BulkDelete => (Some("SwiftBulkDelete"), &request.path),
        Work::Extract(_) => (Some("SwiftExtractArchive"), &request.path),
        Work::Form => (Some("SwiftFormPost"), &request.path),
        Work::CopyTo(_, target) => (Some("SwiftCopyObject"), target),
        _ => (None, &request.path),
    };
    let mut change = named(&request.trail, action, &request.method, path);
    if !change.is_recorded() {
        return change;
    }
    if let Some(version) = request.work.version() {
        change.detail("version", version);
    }
    let names = settings(&request.headers);
    if !names.is_empty() {
        change.detail("fields", names);
    }
    change
}

/// Begins one of the changes of a request that makes many.
pub(crate) fn part(request: &SwiftRequest, method: &Method, path: &Path) -> Change {
    if path.object.is_some() && is_skipped(request) {
        return Change::default();
    }
    named(&request.trail, None, method, path)
}

/// Ends what [`part`] began.
pub(crate) fn end_part<T>(change: Change, result: &Result<T, Refused>, success: StatusCode) {
    change.end(result.as_ref().map_or_else(|refused| refused.status, |_| success), None);
}

/// Whether the parts of a request have lines of their own, so that it needs one only if it is refused as a whole.
pub(crate) fn has_parts(work: &Work, status: StatusCode) -> bool {
    match work {
        Work::BulkDelete | Work::Extract(_) | Work::Form => status.as_u16() < 400,
        // An ordinary object is deleted with 204.
        Work::DeleteLarge(_) => status == StatusCode::OK,
        _ => false,
    }
}

/// Notes who asks, if that is known by now.
pub(crate) fn identify(request: &SwiftRequest) {
    if request.elsewhere.is_some() {
        request.trail.identify(|| Actor::signed("container_sync"));
    } else if request.by_signature.is_some() {
        request.trail.identify(|| Actor::signed("temp_url"));
    } else if let Some(principal) = &request.principal {
        request.trail.identify(|| principal.context.actor());
    }
}

fn named(trail: &Trail, action: Option<&str>, method: &Method, path: &Path) -> Change {
    let mut change = trail.change(|| {
        let action = action.or_else(|| Some(routes::find(method, path)?.operation));
        let resource = match (&path.container, &path.object) {
            (None, _) => path.account.clone(),
            (Some(container), None) => container.clone(),
            (Some(container), Some(object)) => format!("{container}/{object}"),
        };
        (action.unwrap_or("SwiftOther").to_owned(), resource)
    });
    change.detail("account", path.account.as_str());
    change
}

/// The names of the headers that set something. Their values may be keys.
fn settings(headers: &HeaderMap) -> Vec<&str> {
    let is_setting = |name: &&str| {
        let subject = name.split('-').nth(1).unwrap_or_default();
        name.len() <= NAME_BYTES_MAX
            && matches!(
                subject,
                "account" | "container" | "delete" | "history" | "remove" | "versions"
            )
    };
    let names = headers.keys().map(http::HeaderName::as_str);
    names.filter(is_setting).take(NAMES_MAX).collect()
}
