//! Condition keys and their values.

use std::borrow::Cow;
use std::fmt;
use std::net::IpAddr;

/// Supplies a request's condition keys. It is asked only for those that a policy needs.
///
/// Keys about the principal are derived by [`authorize`](crate::authorize) and never asked for. So is the resource's account, unless it is supplied.
pub trait Context {
    /// `None` if the request lacks the key.
    fn get(&self, key: Key<'_>) -> Option<Value<'_>>;
}

impl Context for () {
    fn get(&self, _: Key<'_>) -> Option<Value<'_>> {
        None
    }
}

/// Names and values. A repeated name makes a list.
impl Context for Vec<(String, String)> {
    fn get(&self, key: Key<'_>) -> Option<Value<'_>> {
        let entries = self.iter().filter(|(name, _)| Key::parse(name) == Some(key));
        let mut values: Vec<_> = entries.map(|(_, value)| Cow::from(value)).collect();
        match values.len() {
            0 | 1 => values.pop().map(Value::Text),
            _ => Some(Value::List(values)),
        }
    }
}

macro_rules! keys {
    ($($plain:ident $($name:literal)+,)+ ; $($tag:ident $($prefix:literal)+,)+) => {
        /// A condition key. Times are numbers, in seconds since the Unix epoch.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Key<'a> {
            $($(#[doc = $name])+ $plain,)+
            $($(#[doc = $prefix])+ $tag(&'a str),)+
            /// An S3 request header, by its lower-case name.
            Header(&'a str),
            /// `PROVIDER:CLAIM` of a web identity token.
            Claim {
                /// The issuer's URL without its scheme.
                provider: &'a str,
                /// In lower case.
                claim: &'a str,
            },
        }

        const NAMES: &[(&str, Key<'static>)] = &[$($(($name, Key::$plain),)+)+];
        const TAG_PREFIXES: &[(&str, Key<'static>)] = &[$($(($prefix, Key::$tag("")),)+)+];

        impl fmt::Display for Key<'_> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$plain => f.write_str([$($name),+][0]),)+
                    $(Self::$tag(tag) => write!(f, "{}/{tag}", [$($prefix),+][0]),)+
                    Self::Header(name) => write!(f, "s3:{name}"),
                    Self::Claim { provider, claim } => write!(f, "{provider}:{claim}"),
                }
            }
        }

        impl<'a> Key<'a> {
            fn with_parameter(self, parameter: &'a str) -> Self {
                match self {
                    $(Self::$tag(_) => Self::$tag(parameter),)+
                    Self::Claim { claim, .. } => Self::Claim { provider: parameter, claim },
                    plain => plain,
                }
            }
        }
    };
}

keys! {
    CurrentTime "aws:CurrentTime",
    EpochTime "aws:EpochTime",
    SecureTransport "aws:SecureTransport",
    SourceIp "aws:SourceIp",
    Referer "aws:Referer",
    UserAgent "aws:UserAgent",
    RequestedRegion "aws:RequestedRegion" "ec2:Region",
    PrincipalArn "aws:PrincipalArn",
    PrincipalAccount "aws:PrincipalAccount",
    PrincipalType "aws:PrincipalType",
    UserId "aws:userid",
    UserName "aws:username",
    ResourceAccount "aws:ResourceAccount" "s3:ResourceAccount" "ec2:Owner",
    TokenIssueTime "aws:TokenIssueTime",
    MultiFactorAuthPresent "aws:MultiFactorAuthPresent",
    MultiFactorAuthAge "aws:MultiFactorAuthAge",
    FederatedProvider "aws:FederatedProvider",
    PrincipalIsAwsService "aws:PrincipalIsAWSService",
    ViaAwsService "aws:ViaAWSService",
    SourceArn "aws:SourceArn",
    SourceAccount "aws:SourceAccount",
    TagKeys "aws:TagKeys",
    Prefix "s3:prefix",
    Delimiter "s3:delimiter",
    MaxKeys "s3:max-keys",
    VersionId "s3:versionid",
    LocationConstraint "s3:LocationConstraint",
    AuthType "s3:authType",
    SignatureVersion "s3:signatureversion",
    SignatureAge "s3:signatureAge",
    TlsVersion "s3:TlsVersion",
    RequestObjectTagKeys "s3:RequestObjectTagKeys",
    ObjectLockMode "s3:object-lock-mode",
    ObjectLockLegalHold "s3:object-lock-legal-hold",
    ObjectLockRetainUntilDate "s3:object-lock-retain-until-date",
    ObjectLockRemainingRetentionDays "s3:object-lock-remaining-retention-days",
    ObjectCreationOperation "s3:ObjectCreationOperation",
    SourceIdentity "aws:SourceIdentity",
    RequestedSourceIdentity "sts:SourceIdentity",
    ExternalId "sts:ExternalId",
    RoleSessionName "sts:RoleSessionName",
    PolicyArn "iam:PolicyARN",
    PermissionsBoundary "iam:PermissionsBoundary",
    InstanceType "ec2:InstanceType",
    CreateAction "ec2:CreateAction",
    AssociatePublicIpAddress "ec2:AssociatePublicIpAddress",
    ;
    PrincipalTag "aws:PrincipalTag",
    RequestTag "aws:RequestTag",
    ResourceTag "aws:ResourceTag" "iam:ResourceTag" "ec2:ResourceTag",
    ExistingObjectTag "s3:ExistingObjectTag",
    RequestObjectTag "s3:RequestObjectTag",
}

const HEADERS: &[&str] = &[
    "if-match",
    "if-none-match",
    "x-amz-acl",
    "x-amz-content-sha256",
    "x-amz-copy-source",
    "x-amz-grant-full-control",
    "x-amz-grant-read",
    "x-amz-grant-read-acp",
    "x-amz-grant-write",
    "x-amz-grant-write-acp",
    "x-amz-metadata-directive",
    "x-amz-object-ownership",
    "x-amz-server-side-encryption",
    "x-amz-server-side-encryption-aws-kms-key-id",
    "x-amz-server-side-encryption-customer-algorithm",
    "x-amz-storage-class",
    "x-amz-website-redirect-location",
];
const CLAIMS: &[&str] = &["sub", "aud", "oaud", "azp", "amr", "email"];

impl<'a> Key<'a> {
    /// `None` for a key that Halo cannot evaluate. Case is ignored.
    pub fn parse(name: &'a str) -> Option<Self> {
        look_up(name).map(|(key, parameter)| key.with_parameter(parameter))
    }

    /// Whether a request can make the value several KiB long.
    pub(crate) fn is_free_text(self) -> bool {
        let is_header = matches!(self, Self::Referer | Self::UserAgent | Self::Header(_));
        is_header
            || matches!(
                self,
                Self::Prefix
                    | Self::Delimiter
                    | Self::VersionId
                    | Self::LocationConstraint
                    | Self::TagKeys
                    | Self::RequestObjectTagKeys
                    | Self::PolicyArn
                    | Self::PermissionsBoundary
            )
    }
}

/// A key, and apart from it the tag or provider in its name.
fn look_up(name: &str) -> Option<(Key<'static>, &str)> {
    let key_in =
        |table: &[(&str, Key<'static>)], name| Some(table.iter().find(|row| row.0.eq_ignore_ascii_case(name))?.1);
    if let Some(key) = key_in(NAMES, name) {
        return Some((key, ""));
    }
    if let Some((prefix, tag)) = name.split_once('/')
        && let Some(key) = key_in(TAG_PREFIXES, prefix)
    {
        return (!tag.is_empty()).then_some((key, tag));
    }
    let (prefix, last) = name.rsplit_once(':')?;
    let word_in = |words: &[&'static str]| words.iter().copied().find(|word| word.eq_ignore_ascii_case(last));
    match prefix.split(':').next()?.to_ascii_lowercase().as_str() {
        "s3" if prefix.len() == 2 => Some((Key::Header(word_in(HEADERS)?), "")),
        "" | "aws" | "s3" | "iam" | "sts" | "saml" | "jwt" | "http" | "https" => None,
        _ => word_in(CLAIMS).map(|claim| (Key::Claim { provider: "", claim }, prefix)),
    }
}

/// A key as a policy keeps it.
#[derive(Clone, Debug)]
pub(crate) struct OwnedKey {
    /// Without its tag or provider.
    pub(crate) kind: Key<'static>,
    parameter: Box<str>,
}

impl OwnedKey {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        look_up(name).map(|(kind, parameter)| Self {
            kind,
            parameter: parameter.into(),
        })
    }

    /// Stands for a key of a service that Halo lacks. No request has it.
    pub(crate) fn foreign() -> Self {
        Self {
            kind: Key::Header(""),
            parameter: Box::default(),
        }
    }

    pub(crate) fn value<'a>(&self, context: &'a dyn Context) -> Option<Value<'a>> {
        let value = context.get(self.kind.with_parameter(&self.parameter));
        value.filter(|value| !matches!(value, Value::List(items) if items.is_empty()))
    }
}

/// The value of a condition key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    /// Converted to the type that an operator needs.
    Text(Cow<'a, str>),
    /// An empty list counts as a missing key.
    List(Vec<Cow<'a, str>>),
    /// A count or a time.
    Number(i64),
    /// True or false.
    Bool(bool),
    /// An address.
    Ip(IpAddr),
}

impl Value<'_> {
    pub(crate) fn text(&self) -> Option<Cow<'_, str>> {
        Some(match self {
            Self::Text(text) => Cow::Borrowed(text),
            Self::Number(number) => number.to_string().into(),
            Self::Bool(true) => "true".into(),
            Self::Bool(false) => "false".into(),
            Self::Ip(address) => address.to_canonical().to_string().into(),
            Self::List(_) => return None,
        })
    }
}

macro_rules! values_from {
    ($($source:ty => $variant:ident),+) => {$(
        impl<'a> From<$source> for Value<'a> {
            fn from(value: $source) -> Self {
                Self::$variant(value.into())
            }
        }
    )+};
}

values_from!(&'a str => Text, String => Text, i64 => Number, bool => Bool, IpAddr => Ip);

/// How the keys of IAM tags compare. Any other comparison would let two spellings of one key evade a condition.
pub fn equal_ignoring_case(left: &str, right: &str) -> bool {
    let [left, right] = [left, right].map(|text| text.chars().flat_map(char::to_lowercase));
    left.eq(right)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_every_key() {
        let manual = include_str!("../../../../docs/policy-language.md");
        for name in NAMES.iter().chain(TAG_PREFIXES).map(|row| &row.0).chain(HEADERS) {
            assert!(manual.contains(name), "docs/policy-language.md lacks {name}");
        }
    }
}
