//! Typed views of the rows, for identity's own logic. The API changes the rows as JSON documents.

use access_policy::KeyScope;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use crate::token::{AccessRule, AuthMethod};

/// A row as the API sees it.
pub type Document = Map<String, Value>;

fn yes() -> bool {
    true
}

/// Clients ask for no access rules with an empty list, and earlier releases stored it.
fn none_when_empty<'de, D: Deserializer<'de>>(given: D) -> Result<Option<Vec<AccessRule>>, D::Error> {
    let rules = Option::<Vec<AccessRule>>::deserialize(given)?;
    Ok(rules.filter(|rules| !rules.is_empty()))
}

/// A domain.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Domain {
    pub(crate) name: String,
    #[serde(default = "yes")]
    pub(crate) enabled: bool,
    /// Tokens made before this time are void, milliseconds since the Unix epoch.
    #[serde(default, rename = "_tokens_from_ms")]
    pub(crate) tokens_from_ms: u64,
}

/// A project.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Project {
    pub(crate) name: String,
    pub(crate) domain_id: String,
    /// The project above it, or its domain.
    #[serde(default)]
    pub(crate) parent_id: Option<String>,
    #[serde(default = "yes")]
    pub(crate) enabled: bool,
    #[serde(default, rename = "_tokens_from_ms")]
    pub(crate) tokens_from_ms: u64,
    #[serde(default, rename = "_created_ms")]
    pub(crate) created_ms: u64,
}

impl Project {
    /// The project above it; none when it lies in its domain directly.
    pub(crate) fn parent(&self) -> Option<&str> {
        self.parent_id.as_deref().filter(|parent| *parent != self.domain_id)
    }
}

/// A user.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct User {
    pub(crate) name: String,
    pub(crate) domain_id: String,
    #[serde(default = "yes")]
    pub(crate) enabled: bool,
    #[serde(default)]
    pub(crate) default_project_id: Option<String>,
    #[serde(default, rename = "_tokens_from_ms")]
    pub(crate) tokens_from_ms: u64,
    /// Argon2id, PHC string.
    #[serde(default, rename = "_password_hash")]
    pub(crate) password_hash: Option<String>,
    #[serde(default, rename = "_password_expires_ms")]
    pub(crate) password_expires_ms: Option<u64>,
    /// Hashes of earlier passwords, the newest first.
    #[serde(default, rename = "_password_history")]
    pub(crate) password_history: Vec<String>,
    /// Whether the password was set by somebody else and must be changed before it is good for anything.
    #[serde(default, rename = "_password_must_change")]
    pub(crate) password_must_change: bool,
    #[serde(default)]
    pub(crate) options: UserOptions,
    /// Its id in the directory that keeps it.
    #[serde(default, rename = "_ldap_id")]
    pub(crate) ldap_id: Option<String>,
    #[serde(default, rename = "_sso")]
    pub(crate) sso: Option<crate::sso::LastLogin>,
}

/// What a user is exempt from.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct UserOptions {
    pub(crate) ignore_password_expiry: Option<bool>,
    pub(crate) ignore_lockout_failure_attempts: Option<bool>,
    pub(crate) ignore_change_password_upon_first_use: Option<bool>,
    pub(crate) lock_password: Option<bool>,
    pub(crate) multi_factor_auth_enabled: Option<bool>,
    pub(crate) multi_factor_auth_rules: Option<Vec<Vec<String>>>,
}

/// A role.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Role {
    pub(crate) name: String,
    /// Set for a role that only one domain knows.
    #[serde(default)]
    pub(crate) domain_id: Option<String>,
}

/// An EC2 credential, which is an S3 key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AccessKeyRow {
    /// The project it acts for.
    pub project: String,
    /// The user it belongs to; none for a project's own key, made by an operator.
    #[serde(default)]
    pub user: Option<String>,
    /// Its name; may be empty.
    #[serde(default)]
    pub description: String,
    /// When it was created, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// When it expires, in milliseconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_ms: Option<u64>,
    /// The trust it was made through.
    #[serde(default)]
    pub trust: Option<String>,
    /// The application credential it was made with, whose roles and end are its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub application_credential: Option<String>,
    /// Whether it acts as the account's root.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_root: bool,
    /// Whether a root key was deactivated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inactive: bool,
    /// What it is limited to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<KeyScope>,
    /// The secret, sealed under the access key.
    pub(crate) secret: String,
}

impl AccessKeyRow {
    /// Whether its expiry has been reached.
    #[must_use]
    pub fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|expires_ms| expires_ms <= now_ms)
    }
}

/// When something ends, if ever. Clients compare what they read with what they gave, so the moment is kept to the
/// microsecond; its milliseconds decide.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// Since the Unix epoch; never without.
    expires_ms: Option<u64>,
    /// Microseconds beyond that.
    #[serde(default)]
    expires_us: u16,
}

impl End {
    /// After so many microseconds since the Unix epoch.
    #[must_use]
    pub fn at_us(us: Option<u64>) -> Self {
        Self {
            expires_ms: us.map(|us| us / 1000),
            expires_us: us.map_or(0, |us| u16::try_from(us % 1000).unwrap_or_default()),
        }
    }

    /// Microseconds since the Unix epoch; none when it never comes.
    #[must_use]
    pub fn us(self) -> Option<u64> {
        Some(
            self.expires_ms?
                .saturating_mul(1000)
                .saturating_add(self.expires_us.into()),
        )
    }

    /// Milliseconds since the Unix epoch; none when it never comes.
    #[must_use]
    pub fn ms(self) -> Option<u64> {
        self.expires_ms
    }

    /// This one or another, whichever comes first.
    #[must_use]
    pub fn earlier(self, other: Self) -> Self {
        match (self.us(), other.us()) {
            (Some(own), others) if others.is_none_or(|others| own <= others) => self,
            _ => other,
        }
    }

    /// Whether it has come.
    #[must_use]
    pub fn is_over(self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|ends| ends <= now_ms)
    }
}

/// An application credential.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ApplicationCredential {
    /// Its name, unique for the user.
    pub name: String,
    /// What it is for.
    #[serde(default)]
    pub description: Option<String>,
    /// Whose it is.
    pub user: String,
    /// The project it acts in.
    pub project: String,
    /// Ids of the roles it gives, as long as the user has them.
    pub roles: Vec<String>,
    /// Whether it may make and remove application credentials and trusts.
    pub unrestricted: bool,
    /// When it ends.
    #[serde(flatten)]
    pub end: End,
    /// The only requests it is good for; all without.
    #[serde(default, deserialize_with = "none_when_empty")]
    pub access_rules: Option<Vec<AccessRule>>,
    /// The application credential it was made with, and ends with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub made_with: Option<String>,
    /// Argon2id, PHC string.
    pub secret_hash: String,
}

/// A trust: a user acts for another one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trust {
    /// Who gives the right.
    pub trustor: String,
    /// Who acts.
    pub trustee: String,
    /// Where; nowhere without.
    pub project: Option<String>,
    /// Whether tokens name the trustor as their user.
    pub impersonation: bool,
    /// When it ends.
    #[serde(flatten)]
    pub end: End,
    /// For how many tokens it is good still; for any number without.
    pub remaining_uses: Option<u64>,
    /// Ids of the roles it gives.
    pub roles: Vec<String>,
    /// How many times it may be handed on.
    pub redelegation_count: u64,
    /// Whether it may be handed on at all.
    pub allow_redelegation: bool,
    /// The trust it was handed on from.
    pub redelegated_trust: Option<String>,
    /// The application credential it was made with, and ends with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub made_with: Option<String>,
    /// When it was ended, milliseconds since the Unix epoch.
    pub deleted_ms: Option<u64>,
}

/// A row without content: being there says all.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Mark {}

/// Who has a name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NameRow {
    pub(crate) id: String,
    /// When it was taken, milliseconds since the Unix epoch.
    pub(crate) taken_ms: u64,
}

/// Failed attempts of a user to prove who they are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lockout {
    pub(crate) failures: u32,
    /// How many of the failures may yet turn out to be none.
    #[serde(default)]
    pub(crate) judging: u32,
    pub(crate) last_ms: u64,
}

/// A revoked token; the row goes when the token would have ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Revocation {
    pub(crate) expires_ms: u64,
}

/// What a token carries; everything else is looked up. Encoded with postcard, so fields are only ever added with a new
/// token version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenPayload {
    pub(crate) user: String,
    pub(crate) scope: PayloadScope,
    pub(crate) methods: Vec<AuthMethod>,
    pub(crate) issued_ms: u64,
    pub(crate) expires_ms: u64,
    pub(crate) audit: [u8; 16],
    /// The audit id of the first token of its chain.
    pub(crate) parent_audit: Option<[u8; 16]>,
    pub(crate) application_credential: Option<String>,
    pub(crate) trust: Option<String>,
    /// The access key it was made with: deleting that ends the token.
    pub(crate) access_key: Option<String>,
}

impl TokenPayload {
    /// The id of the token's user.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.user
    }
}

/// The scope a token carries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PayloadScope {
    /// None.
    Unscoped,
    /// A project, by id.
    Project(String),
    /// A domain, by id.
    Domain(String),
    /// The whole cluster.
    System,
}
