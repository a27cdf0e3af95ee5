//! The values of condition keys. They come from what the handler will use, so a header that it ignores satisfies no condition.

use std::net::IpAddr;
use std::sync::Arc;

use access_policy::{Context, Key, S3Action, Value};
use http::{Extensions, HeaderMap, HeaderName, HeaderValue};
use s3s::S3Result;
use store::object_lock::ObjectLock;
use store::{Attributes, UploadRow};

use super::Check;
use crate::reached;
use crate::s3::auth::Signature;
use crate::s3::conditions::Tags;
use crate::s3::errors::invalid_argument;
use crate::s3::request::Caller;
use crate::s3::{classes, encryption, lock};

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// What conditions can ask about a request of any operation.
pub(crate) struct Facts {
    client: Option<IpAddr>,
    over_tls: bool,
    tls_version: Option<&'static str>,
    signature: Option<Signature>,
    headers: Vec<(HeaderName, HeaderValue)>,
    pub(super) region: Option<Arc<str>>,
}

fn is_condition_key(header: &str) -> bool {
    header.starts_with("x-amz-grant-")
        || matches!(
            header,
            "referer"
                | "user-agent"
                | "if-match"
                | "if-none-match"
                | "x-amz-acl"
                | "x-amz-content-sha256"
                | "x-amz-metadata-directive"
                | "x-amz-object-ownership"
                | "x-amz-server-side-encryption"
                | "x-amz-server-side-encryption-aws-kms-key-id"
                | "x-amz-server-side-encryption-customer-algorithm"
                | "x-amz-storage-class"
                | "x-amz-website-redirect-location"
        )
}

impl Facts {
    pub(crate) fn of(extensions: &Extensions, headers: &HeaderMap, signature: Option<Signature>) -> Self {
        let headers = headers.iter().filter(|(name, _)| is_condition_key(name.as_str()));
        Self {
            client: http_server::client_address(extensions),
            over_tls: reached::over_tls(extensions),
            tls_version: reached::tls_version(extensions),
            signature,
            headers: headers.map(|(name, value)| (name.clone(), value.clone())).collect(),
            region: None,
        }
    }

    pub(super) fn is_presigned(&self) -> bool {
        self.signature
            .is_some_and(|signature| signature.auth_type == Signature::QUERY)
    }

    /// Otherwise a condition could see one value and the handler another.
    pub(super) fn refuse_repeated_headers(&self) -> S3Result<()> {
        let mut pairs = self.headers.iter().zip(self.headers.iter().skip(1));
        match pairs.find(|(a, b)| a.0 == b.0 && a.1 != b.1 && a.0.as_str().starts_with("x-amz-")) {
            Some(((name, _), _)) => Err(invalid_argument(format!("{name} is given twice."))),
            None => Ok(()),
        }
    }

    fn header(&self, name: &str) -> Option<Value<'_>> {
        let (_, value) = self.headers.iter().find(|(given, _)| given == name)?;
        Some(Value::Text(String::from_utf8_lossy(value.as_bytes())))
    }
}

/// What conditions can ask about the input of particular operations.
#[derive(Clone, Default)]
pub(crate) struct Details {
    pub(crate) prefix: Option<String>,
    pub(crate) delimiter: Option<String>,
    pub(crate) max_keys: Option<i32>,
    pub(crate) location: Option<String>,
    pub(crate) bucket_tags: Attributes,
    pub(crate) object_tags: Attributes,
    pub(crate) lock: ObjectLock,
    pub(crate) creates_object: Option<bool>,
    pub(crate) copy_source: Option<String>,
    /// The headers that a part's upload began with.
    pub(crate) inherited: Vec<(&'static str, String)>,
}

impl Details {
    pub(super) fn inherit(&mut self, upload: UploadRow) {
        self.lock = upload.extensions.lock();
        self.inherited = encryption::request_headers(upload.extensions.encryption());
        self.inherited
            .push((classes::HEADER, classes::shown(&upload.extensions)));
        self.object_tags = upload.tags;
    }

    fn get(&self, key: Key<'_>, now_ms: u64) -> Option<Value<'_>> {
        match key {
            Key::Prefix => text(self.prefix.as_deref()),
            Key::Delimiter => text(self.delimiter.as_deref()),
            Key::MaxKeys => Some(Value::Number(self.max_keys?.into())),
            Key::LocationConstraint => text(self.location.as_deref()),
            Key::RequestTag(name) => tag(&self.bucket_tags, name),
            Key::TagKeys => tag_keys(&self.bucket_tags),
            Key::RequestObjectTag(name) => tag(&self.object_tags, name),
            Key::RequestObjectTagKeys => tag_keys(&self.object_tags),
            Key::ObjectLockMode => Some(lock::mode_text(self.lock.retention?.mode).into()),
            Key::ObjectLockLegalHold => text(self.lock.legal_hold.map(lock::hold_text)),
            Key::ObjectLockRetainUntilDate => number(self.lock.retention?.until_ms / 1000),
            Key::ObjectLockRemainingRetentionDays => {
                number(self.lock.retention?.until_ms.saturating_sub(now_ms).div_ceil(DAY_MS))
            }
            Key::ObjectCreationOperation => self.creates_object.map(Value::Bool),
            Key::Header("x-amz-copy-source") => text(self.copy_source.as_deref()),
            Key::Header(name) => {
                let (_, value) = self.inherited.iter().find(|(given, _)| *given == name)?;
                Some(value.as_str().into())
            }
            _ => None,
        }
    }
}

pub(super) struct Values<'a> {
    pub(super) caller: &'a Caller,
    pub(super) check: Check<'a>,
}

impl Values<'_> {
    /// Unlike AWS, Halo accepts `If-None-Match: ETAG` and `If-Match: *` on writes. They overwrite whatever is there, so they
    /// must not satisfy a policy that requires conditional writes.
    fn is_unguarded_write(&self, header: &str) -> bool {
        let conditions = &self.caller.conditions;
        self.check.action == S3Action::PutObject
            && match header {
                "if-none-match" => conditions.none_match != Some(Tags::Any),
                "if-match" => conditions.matches == Some(Tags::Any),
                _ => false,
            }
    }
}

impl Context for Values<'_> {
    fn get(&self, key: Key<'_>) -> Option<Value<'_>> {
        let (facts, now_ms) = (&self.caller.facts, self.caller.cx.request.made_ms());
        let detail = || self.check.details?.get(key, now_ms);
        match key {
            Key::CurrentTime => number(now_ms / 1000),
            Key::SecureTransport => Some(facts.over_tls.into()),
            Key::TlsVersion => text(facts.tls_version),
            Key::SourceIp => facts.client.map(Value::Ip),
            Key::Referer => facts.header("referer"),
            Key::UserAgent => facts.header("user-agent"),
            Key::RequestedRegion => text(facts.region.as_deref()),
            Key::AuthType => Some(facts.signature?.auth_type.into()),
            Key::SignatureVersion => Some(facts.signature?.version.into()),
            Key::SignatureAge => facts.signature?.age_ms.map(Value::Number),
            Key::VersionId => text(self.check.version),
            Key::ExistingObjectTag(name) => tag(&self.check.row?.tags, name),
            Key::Header(name @ "x-amz-content-sha256") => {
                let implied = facts.is_presigned().then_some("UNSIGNED-PAYLOAD");
                facts.header(name).or(text(implied))
            }
            Key::Header(name) if self.is_unguarded_write(name) => None,
            Key::Header(name) => detail().or_else(|| facts.header(name)),
            _ => detail().or_else(|| self.caller.principal.as_ref()?.session.as_ref()?.get(key)),
        }
    }
}

fn text(text: Option<&str>) -> Option<Value<'_>> {
    text.map(Value::from)
}

fn number<'a>(number: u64) -> Option<Value<'a>> {
    number.try_into().ok().map(Value::Number)
}

fn tag<'a>(tags: &'a Attributes, name: &str) -> Option<Value<'a>> {
    let (_, value) = tags.iter().find(|(key, _)| key == name)?;
    Some(value.as_str().into())
}

fn tag_keys(tags: &Attributes) -> Option<Value<'_>> {
    (!tags.is_empty()).then(|| Value::List(tags.iter().map(|(key, _)| key.into()).collect()))
}
