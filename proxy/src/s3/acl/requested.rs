//! The ACL that a request specifies: by a canned name, grant headers or a document.

use access_policy::Grantee::{AllUsers, AuthenticatedUsers, LogDelivery};
use access_policy::Permission::{FullControl, Read, ReadAcp, Write, WriteAcp};
use access_policy::{Acl, Grant, Grantee, Permission};
use http::HeaderMap;
use s3s::{S3Result, dto};

use crate::s3::errors::{error, error_with, invalid_argument, invalid_request, not_implemented};

/// AWS's limit.
const GRANTS_MAX: usize = 100;
const GRANT_HEADERS: [(&str, Permission); 5] = [
    ("x-amz-grant-read", Read),
    ("x-amz-grant-write", Write),
    ("x-amz-grant-read-acp", ReadAcp),
    ("x-amz-grant-write-acp", WriteAcp),
    ("x-amz-grant-full-control", FullControl),
];

/// An ACL whose owner is not known yet.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Requested {
    /// Full control for the owner, and these permissions for a group.
    Group(Grantee, &'static [Permission]),
    /// Full control for the owner, and this permission for the bucket's owner.
    BucketOwner(Permission),
    Private,
    /// Exactly these.
    Grants(Vec<Grant>),
}

impl Requested {
    pub(super) fn from_headers(headers: &HeaderMap) -> S3Result<Option<Self>> {
        let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or_default());
        let mut grants = Vec::new();
        for name in headers.keys().map(http::HeaderName::as_str) {
            if name.starts_with("x-amz-grant-") && !GRANT_HEADERS.iter().any(|known| known.0 == name) {
                return Err(not_implemented(name));
            }
        }
        for (name, permission) in GRANT_HEADERS {
            for item in text(name).into_iter().flat_map(|list| list.split(',')) {
                let (kind, value) = item.split_once('=').unwrap_or_default();
                let grantee = grantee(&kind.trim().to_ascii_lowercase(), value.trim().trim_matches('"'))?;
                grants.push(Grant { grantee, permission });
            }
        }
        match (text("x-amz-acl"), grants.is_empty()) {
            (None, true) => Ok(None),
            (None, false) => Self::grants(grants).map(Some),
            (Some(name), true) => Self::canned(name).map(Some),
            (Some(_), false) => Err(invalid_request(
                "Specifying both Canned ACLs and Header Grants is not allowed",
            )),
        }
    }

    /// What PutBucketAcl or PutObjectAcl asks for.
    pub(super) fn replacement(
        headers: &HeaderMap,
        document: Option<&dto::AccessControlPolicy>,
        owner: &str,
        bucket_owner: &str,
    ) -> S3Result<Self> {
        let document = document.map(|document| Self::from_document(document, owner));
        match (Self::from_headers(headers)?, document.transpose()?) {
            // Policy conditions and presigned URLs cover only the headers.
            (Some(one), Some(other)) if one.acl(owner, bucket_owner) != other.acl(owner, bucket_owner) => Err(
                error_with("UnexpectedContent", "Send the ACL either in headers or in the body."),
            ),
            (one, other) => one.or(other).ok_or_else(|| error("MissingRequestBodyError")),
        }
    }

    fn from_document(document: &dto::AccessControlPolicy, owner: &str) -> S3Result<Self> {
        let named = document.owner.as_ref().and_then(|owner| owner.id.as_deref());
        if named.is_some_and(|named| named != owner) {
            return Err(error_with("AccessDenied", "An ACL cannot change the owner."));
        }
        let grants = document.grants.iter().flatten().map(grant);
        Self::grants(grants.collect::<S3Result<_>>()?)
    }

    fn canned(name: &str) -> S3Result<Self> {
        Ok(match name {
            // The other grantee of aws-exec-read is an account of Amazon's.
            "private" | "aws-exec-read" => Self::Private,
            "public-read" => Self::Group(AllUsers, &[Read]),
            "public-read-write" => Self::Group(AllUsers, &[Read, Write]),
            "authenticated-read" => Self::Group(AuthenticatedUsers, &[Read]),
            "log-delivery-write" => Self::Group(LogDelivery, &[Write, ReadAcp]),
            "bucket-owner-read" => Self::BucketOwner(Read),
            "bucket-owner-full-control" => Self::BucketOwner(FullControl),
            _ => return Err(invalid_argument("The canned ACL is not known.")),
        })
    }

    fn grants(grants: Vec<Grant>) -> S3Result<Self> {
        if grants.len() > GRANTS_MAX {
            let text = format!("An ACL can have at most {GRANTS_MAX} grants.");
            return Err(error_with("MalformedACLError", text));
        }
        Ok(Self::Grants(grants))
    }

    /// The ACL of something that `owner` owns. Groups come first.
    pub(super) fn acl(&self, owner: &str, bucket_owner: &str) -> Acl {
        let mut acl = Acl::private(owner);
        match self {
            Self::Group(group, permissions) => acl.grants.extend(permissions.iter().map(|&permission| Grant {
                grantee: group.clone(),
                permission,
            })),
            &Self::BucketOwner(permission) if owner != bucket_owner => acl.grants.push(Grant {
                grantee: Grantee::Account(bucket_owner.to_owned()),
                permission,
            }),
            Self::BucketOwner(_) | Self::Private => {}
            Self::Grants(grants) => acl.grants.clone_from(grants),
        }
        acl.grants.sort_by_key(|grant| grant.grantee.uri().is_none());
        acl.grants.dedup();
        acl
    }

    /// Whether a bucket whose ACLs are off accepts it from `writer`.
    pub(super) fn needs_no_acls(&self, writer: &str, bucket_owner: &str) -> bool {
        *self == Self::BucketOwner(FullControl)
            || self.acl(writer, bucket_owner).grants == Acl::private(bucket_owner).grants
    }
}

fn grant(grant: &dto::Grant) -> S3Result<Grant> {
    let malformed = || {
        error_with(
            "MalformedACLError",
            "Each grant needs a grantee and a valid permission.",
        )
    };
    let permission = grant
        .permission
        .as_ref()
        .and_then(|name| Permission::parse(name.as_str()));
    let (given, permission) = grant.grantee.as_ref().zip(permission).ok_or_else(malformed)?;
    let (kind, value) = match given.type_.as_str() {
        dto::Type::CANONICAL_USER => ("id", &given.id),
        dto::Type::GROUP => ("uri", &given.uri),
        dto::Type::AMAZON_CUSTOMER_BY_EMAIL => ("emailaddress", &given.email_address),
        _ => return Err(malformed()),
    };
    let grantee = grantee(kind, value.as_deref().ok_or_else(malformed)?)?;
    Ok(Grant { grantee, permission })
}

fn grantee(kind: &str, value: &str) -> S3Result<Grantee> {
    match kind {
        "id" => Ok(Grantee::Account(value.to_owned())),
        "uri" => Grantee::from_uri(value).ok_or_else(|| invalid_argument("Invalid group uri")),
        "emailaddress" => Err(error_with(
            "UnresolvableGrantByEmailAddress",
            "Grants by e-mail address are not supported. Use the project's id.",
        )),
        _ => Err(invalid_argument("A grantee must be id=PROJECT_ID or uri=GROUP_URI.")),
    }
}
