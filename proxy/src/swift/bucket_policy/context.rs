//! The condition keys of Swift requests. Swift ignores `x-amz-*` headers, so they must not satisfy a condition.

use access_policy::{Context, Key, S3Action, Value};
use store::Attributes;

use crate::swift::listing::Page;
use crate::swift::objects::prefix_of_path;
use crate::swift::request::SwiftRequest;
use crate::swift::work::Work;

pub(super) struct RequestFacts<'a> {
    pub(super) request: &'a SwiftRequest,
    pub(super) action: S3Action,
    /// The tags that a copy inherits.
    pub(super) new_tags: &'a [(String, String)],
}

impl Context for RequestFacts<'_> {
    fn get(&self, key: Key<'_>) -> Option<Value<'_>> {
        let request = self.request;
        let reads = self.action.is_read();
        match key {
            Key::CurrentTime => seconds(request.now_ms),
            Key::SecureTransport => Some(request.over_tls.into()),
            Key::TlsVersion => request.tls_version.map(Value::from),
            Key::SourceIp => request.peer.map(|peer| peer.to_canonical().into()),
            Key::Referer => request.header("referer").map(Value::from),
            Key::UserAgent => request.header("user-agent").map(Value::from),
            Key::VersionId => request.work.version().map(Value::from),
            Key::ExistingObjectTag(name) if reads => tag(request.authorized_tags.get()?, name),
            Key::RequestObjectTag(name) => tag(self.new_tags, name),
            Key::RequestObjectTagKeys if !self.new_tags.is_empty() => {
                Some(Value::List(self.new_tags.iter().map(|(key, _)| key.into()).collect()))
            }
            Key::Prefix | Key::Delimiter | Key::MaxKeys if reads && request.path.object.is_none() => {
                of_listing(request, key)
            }
            Key::ObjectCreationOperation if self.action == S3Action::PutObject => Some(true.into()),
            Key::Header(name @ "if-none-match") => {
                let is_obeyed = matches!(request.work, Work::Put | Work::PutManifest | Work::CopyFrom(..));
                request
                    .header(name)
                    .filter(|value| is_obeyed && *value == "*")
                    .map(Value::from)
            }
            _ => None,
        }
    }
}

fn of_listing(request: &SwiftRequest, key: Key<'_>) -> Option<Value<'static>> {
    let page = Page::of(request).ok()?;
    // As in S3, a listing always has a prefix and a delimiter, and HeadBucket has neither.
    let lists = request.method == http::Method::GET;
    // A listing of versions ignores `path`.
    match (key, page.path.filter(|_| request.work == Work::Container)) {
        (Key::Prefix, Some(path)) => Some(prefix_of_path(&path).into()),
        (Key::Prefix, None) => lists.then(|| page.prefix.into()),
        (Key::Delimiter, Some(_)) => Some("/".into()),
        (Key::Delimiter, None) => lists.then(|| page.delimiter.unwrap_or_default().into()),
        _ => i64::try_from(page.limit).ok().map(Value::from),
    }
}

/// What is known when container sync sends an object.
pub(crate) struct SyncFacts<'a> {
    pub(crate) now_ms: u64,
    pub(crate) over_tls: bool,
    pub(crate) tags: &'a Attributes,
}

impl Context for SyncFacts<'_> {
    fn get(&self, key: Key<'_>) -> Option<Value<'_>> {
        match key {
            Key::CurrentTime => seconds(self.now_ms),
            Key::SecureTransport => Some(self.over_tls.into()),
            Key::ExistingObjectTag(name) => tag(self.tags, name),
            _ => None,
        }
    }
}

fn seconds(now_ms: u64) -> Option<Value<'static>> {
    i64::try_from(now_ms / 1000).ok().map(Value::from)
}

fn tag<'a>(tags: &'a [(String, String)], name: &str) -> Option<Value<'a>> {
    let (_, value) = tags.iter().find(|(key, _)| key == name)?;
    Some(value.as_str().into())
}
