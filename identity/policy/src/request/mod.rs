//! What is to be authorized: who does what to which resource, in which circumstances.

mod action;
mod context;
mod identity;

use std::cell::OnceCell;
use std::fmt;

pub use action::{Action, S3Action};
pub(crate) use context::OwnedKey;
pub use context::{Context, Key, Value, equal_ignoring_case};
pub use identity::{Identity, IdentityKind, Requester};

use crate::{Account, Arn};

/// An S3 ARN up to the bucket's name.
pub const S3_ARN_HEAD: &str = "arn:aws:s3:::";
/// `aws:userid` and `aws:PrincipalAccount` of unsigned requests.
pub(crate) const ANONYMOUS: &str = "anonymous";

/// One action on one resource.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// Who sends it.
    pub requester: Requester<'a>,
    /// What it does.
    pub action: Action<'a>,
    /// What it acts on.
    pub resource: Resource<'a>,
    /// Its condition keys.
    pub context: &'a dyn Context,
}

/// What a request acts on. It is displayed as its ARN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// A bucket; `*` for ListAllMyBuckets.
    Bucket(&'a str),
    /// An object.
    Object {
        /// The bucket's name.
        bucket: &'a str,
        /// The decoded key.
        key: &'a str,
    },
    /// Any other ARN, or `*` for an action without a resource.
    Arn(&'a str),
}

impl<'a> Resource<'a> {
    /// Recognizes buckets and objects.
    pub fn from_arn(arn: &'a str) -> Self {
        match arn.strip_prefix(S3_ARN_HEAD).map(|path| (path, path.split_once('/'))) {
            Some((_, Some((bucket, key)))) => Self::Object { bucket, key },
            Some((bucket, None)) => Self::Bucket(bucket),
            None => Self::Arn(arn),
        }
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bucket(bucket) => write!(f, "{S3_ARN_HEAD}{bucket}"),
            Self::Object { bucket, key } => write!(f, "{S3_ARN_HEAD}{bucket}/{key}"),
            Self::Arn(arn) => f.write_str(arn),
        }
    }
}

/// Splits an ARN after its fifth colon.
pub(crate) fn split_arn(text: &str) -> Option<(&str, &str)> {
    text.split_at_checked(text.len() - Arn::parse(text)?.resource.len())
}

/// A request while it is decided.
pub(crate) struct Evaluation<'a> {
    pub(crate) requester: Requester<'a>,
    pub(crate) action: Action<'a>,
    pub(crate) resource: Resource<'a>,
    pub(crate) context: &'a dyn Context,
    owner: Account<'a>,
    /// `BUCKET/KEY`. Plain keys, whose policies name the resource `*`, never allocate it.
    path: OnceCell<String>,
}

impl<'a> Evaluation<'a> {
    pub(crate) fn new(request: &Request<'a>, owner: Account<'a>) -> Self {
        Self {
            requester: request.requester,
            action: match request.action {
                Action::Other(name) => Action::from_name(name),
                known => known,
            },
            resource: request.resource,
            context: request.context,
            owner,
            path: OnceCell::new(),
        }
    }

    pub(crate) fn resource_bytes(&self) -> usize {
        match self.resource {
            Resource::Bucket(text) | Resource::Arn(text) => text.len(),
            Resource::Object { bucket, key } => bucket.len() + 1 + key.len(),
        }
    }

    /// The resource, as [`split_arn`] splits it.
    pub(crate) fn resource(&self) -> Option<(&str, &str)> {
        match self.resource {
            Resource::Bucket(bucket) => Some((S3_ARN_HEAD, bucket)),
            Resource::Object { bucket, key } => Some((S3_ARN_HEAD, self.path.get_or_init(|| [bucket, key].join("/")))),
            Resource::Arn(arn) => split_arn(arn),
        }
    }
}

impl Context for Evaluation<'_> {
    fn get(&self, key: Key<'_>) -> Option<Value<'_>> {
        let identity = self.requester.identity();
        let is_anonymous = matches!(self.requester, Requester::Anonymous);
        Some(match key {
            Key::PrincipalAccount | Key::UserId if is_anonymous => ANONYMOUS.into(),
            Key::PrincipalType if is_anonymous => "Anonymous".into(),
            Key::PrincipalType => identity?.principal_type().into(),
            Key::PrincipalAccount => identity?.account_number?.to_string().into(),
            Key::PrincipalArn => identity?.arn.as_str().into(),
            Key::PrincipalTag(name) => identity?.tag(name)?.into(),
            Key::UserId => Value::Text(identity?.user_id()),
            Key::UserName => identity?.user_name()?.into(),
            Key::ResourceAccount => self
                .context
                .get(key)
                .or_else(|| Some(self.owner.number?.to_string().into()))?,
            Key::EpochTime => self.context.get(Key::CurrentTime)?,
            Key::PrincipalIsAwsService => identity.map(|_| false)?.into(),
            Key::ViaAwsService => false.into(),
            // Halo has neither service principals nor MFA devices.
            Key::SourceArn | Key::SourceAccount | Key::MultiFactorAuthAge => return None,
            _ => self.context.get(key)?,
        })
    }
}
