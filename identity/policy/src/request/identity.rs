//! The identity that sends a request.

use std::borrow::Cow;
use std::sync::Arc;

use super::context::equal_ignoring_case;
use crate::{Account, AccountNumber, Key, KeyScope, Policy};

/// The sender of a request.
#[derive(Clone, Copy, Debug)]
pub enum Requester<'a> {
    /// It has no credentials.
    Anonymous,
    /// It belongs to an account.
    Identity(&'a Identity),
    /// It has a verified web identity token.
    Federated {
        /// The OpenID Connect provider that issued the token.
        provider_arn: &'a str,
    },
}

impl<'a> Requester<'a> {
    pub(crate) fn identity(self) -> Option<&'a Identity> {
        match self {
            Self::Identity(identity) => Some(identity),
            Self::Anonymous | Self::Federated { .. } => None,
        }
    }
}

/// An authenticated principal with its policies.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// Its project's id.
    pub account_id: String,
    /// Its project's number.
    pub account_number: Option<AccountNumber>,
    /// What it is.
    pub kind: IdentityKind,
    /// `aws:PrincipalArn`. For a role session, the role's ARN.
    pub arn: String,
    /// The id of the user or role, which is never used again.
    pub unique_id: String,
    /// The name of the user or role.
    pub name: String,
    /// `aws:PrincipalTag`.
    pub tags: Vec<(String, String)>,
    /// Its own policies and its groups'.
    pub policies: Vec<Arc<Policy>>,
    /// Its permissions boundary.
    pub boundary: Option<Arc<Policy>>,
    /// One of these must allow a request too. `None` does not restrict; an empty list allows nothing.
    pub session_policies: Option<Vec<Arc<Policy>>>,
    /// The limits of the access key that signed.
    pub scope: Option<Arc<KeyScope>>,
    /// When the plain or root key that signed was created.
    pub key_created_ms: Option<u64>,
}

/// The kinds of principals in an account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum IdentityKind {
    /// The account itself, which needs no identity policy.
    Root,
    /// A Keystone token or a plain access key.
    #[default]
    Member,
    /// An IAM user.
    User,
    /// An assumed role.
    RoleSession {
        /// Chosen by whoever assumed the role.
        session_name: String,
    },
}

impl Identity {
    /// Its account.
    pub fn account(&self) -> Account<'_> {
        Account {
            id: &self.account_id,
            number: self.account_number,
        }
    }

    /// [`Policy::uses`] for all its policies.
    pub fn uses(&self, key: Key<'_>) -> bool {
        self.all_policies().any(|policy| policy.uses(key))
    }

    /// [`Policy::text_bytes`] of all its policies.
    pub fn policy_bytes(&self) -> usize {
        self.all_policies().map(Policy::text_bytes).sum()
    }

    /// `aws:userid`.
    pub fn user_id(&self) -> Cow<'_, str> {
        match (&self.kind, self.account_number) {
            (IdentityKind::Root, Some(number)) => number.to_string().into(),
            (IdentityKind::RoleSession { session_name }, _) => format!("{}:{session_name}", self.unique_id).into(),
            _ => self.unique_id.as_str().into(),
        }
    }

    pub(crate) fn all_policies(&self) -> impl Iterator<Item = &Policy> + Clone {
        let limits = self.boundary.iter().chain(self.session_policies.iter().flatten());
        self.policies.iter().chain(limits).map(Arc::as_ref)
    }

    pub(crate) fn is_unrestricted_root(&self) -> bool {
        self.kind == IdentityKind::Root && self.session_policies.is_none()
    }

    pub(super) fn user_name(&self) -> Option<&str> {
        let has_name = matches!(self.kind, IdentityKind::User | IdentityKind::Member) && !self.name.is_empty();
        has_name.then_some(&self.name)
    }

    pub(super) fn tag(&self, name: &str) -> Option<&str> {
        let (_, value) = self.tags.iter().find(|(key, _)| equal_ignoring_case(key, name))?;
        Some(value)
    }

    pub(super) fn principal_type(&self) -> &'static str {
        match self.kind {
            IdentityKind::Root => "Account",
            IdentityKind::Member => "FederatedUser",
            IdentityKind::User => "User",
            IdentityKind::RoleSession { .. } => "AssumedRole",
        }
    }
}
