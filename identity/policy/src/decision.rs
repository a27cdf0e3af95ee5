//! The result of authorization, with its reason.

use std::fmt;

use crate::{Policy, Statement};

/// Whether a request may proceed. Its text names policies, so it is for operators and not for clients.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub enum Decision<'a> {
    /// It may.
    Allow(Basis<'a>),
    /// It may not.
    Deny(Refusal<'a>),
}

/// The statement that decided.
#[derive(Clone, Copy, Debug)]
pub struct Deciding<'a> {
    /// The policy that contains it.
    pub policy: &'a Policy,
    /// The statement.
    pub statement: &'a Statement,
}

/// Why a request is allowed. Across accounts, this is the resource's half.
#[derive(Clone, Copy, Debug)]
pub enum Basis<'a> {
    /// An Allow.
    Statement(Deciding<'a>),
    /// The requester is the owner's root.
    Root,
    /// A grant of an S3 ACL.
    Acl,
    /// Swift's own rules.
    Swift,
}

/// Why a request is denied.
#[derive(Clone, Copy, Debug)]
pub enum Refusal<'a> {
    /// An explicit Deny.
    Statement(Deciding<'a>),
    /// No identity policy allows it.
    NoIdentityAllow,
    /// The resource's policy or ACL must allow it, and does not.
    NoResourceAllow,
    /// The permissions boundary does not allow it.
    Boundary,
    /// No session policy allows it.
    SessionPolicy,
    /// The access key's scope does not include it.
    KeyScope,
    /// The role's trust policy names the account of a member or plain key, but not the caller.
    NotNamed,
    /// The public access block overrides the grant.
    PublicAccessBlock,
    /// The bucket's owner does not own the object, and the object's ACL does not allow it.
    ObjectOwner,
    /// Policies allow it, but another account can never manage a bucket's policy.
    OwnerOnly,
    /// The resource, a header or a parameter is too long to match against these policies.
    ValueTooLong,
}

impl<'a> Decision<'a> {
    /// Whether the request may proceed.
    pub fn is_allowed(&self) -> bool {
        matches!(self, Self::Allow(_))
    }

    /// The deciding statement, if a statement decided.
    pub fn statement(&self) -> Option<Deciding<'a>> {
        match self {
            Self::Allow(Basis::Statement(deciding)) | Self::Deny(Refusal::Statement(deciding)) => Some(*deciding),
            _ => None,
        }
    }

    /// A stable name for metrics and JSON.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Allow(_) => "allow",
            Self::Deny(Refusal::Statement(_)) => "explicit_deny",
            Self::Deny(Refusal::NoIdentityAllow) => "no_identity_allow",
            Self::Deny(Refusal::NoResourceAllow) => "no_resource_allow",
            Self::Deny(Refusal::Boundary) => "boundary",
            Self::Deny(Refusal::SessionPolicy) => "session_policy",
            Self::Deny(Refusal::KeyScope) => "key_scope",
            Self::Deny(Refusal::NotNamed) => "not_named",
            Self::Deny(Refusal::PublicAccessBlock) => "public_access_block",
            Self::Deny(Refusal::ObjectOwner) => "object_owner",
            Self::Deny(Refusal::OwnerOnly) => "owner_only",
            Self::Deny(Refusal::ValueTooLong) => "value_too_long",
        }
    }
}

impl fmt::Display for Decision<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Allow(Basis::Statement(deciding)) => return write!(f, "allowed by {deciding}"),
            Self::Deny(Refusal::Statement(deciding)) => return write!(f, "denied by {deciding}"),
            Self::Allow(Basis::Root) => "allowed: the principal is the account's root",
            Self::Allow(Basis::Acl) => "allowed by an ACL",
            Self::Allow(Basis::Swift) => "allowed by Swift's roles, ACLs or signatures",
            Self::Deny(Refusal::NoIdentityAllow) => "denied: no identity policy allows it",
            Self::Deny(Refusal::NoResourceAllow) => "denied: no policy or ACL of the resource allows it",
            Self::Deny(Refusal::Boundary) => "denied: the permissions boundary does not allow it",
            Self::Deny(Refusal::SessionPolicy) => "denied: no session policy allows it",
            Self::Deny(Refusal::KeyScope) => "denied: it is outside the access key's scope",
            Self::Deny(Refusal::NotNamed) => "denied: the trust policy must name a member or plain key by its ARN",
            Self::Deny(Refusal::PublicAccessBlock) => "denied by the public access block",
            Self::Deny(Refusal::ObjectOwner) => "denied: another account owns the object, and no ACL allows it",
            Self::Deny(Refusal::OwnerOnly) => "denied: only the owner's account can manage a bucket policy",
            Self::Deny(Refusal::ValueTooLong) => {
                "denied: a value is longer than 4 KiB, or the policies have too many wildcards for its length"
            }
        })
    }
}

impl fmt::Display for Deciding<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "statement {} of {}", self.statement.index() + 1, self.policy.name())
    }
}
