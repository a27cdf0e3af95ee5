//! What a session token holds. The fields and their order are part of the token's format.

use access_policy::{AccountNumber, Key, Value};
use serde::{Deserialize, Serialize};

/// The content of a session token.
#[derive(Serialize, Deserialize)]
pub struct Claims {
    /// Whose permissions the session has.
    pub subject: Subject,
    /// Its lifetime and origin.
    pub session: Session,
}

/// Whose permissions a session has.
#[derive(Serialize, Deserialize)]
pub enum Subject {
    /// The key that called GetSessionToken.
    Key(ParentKey),
    /// An assumed role.
    Role(AssumedRole),
    /// A user of single sign-on.
    User {
        /// The project's id.
        project: String,
        /// The user's id.
        user: String,
    },
}

/// The long-term key that a session ends with.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ParentKey {
    pub(super) access_key: String,
    /// A hash of its secret, since an id can be imported again with a new one.
    fingerprint: [u8; 32],
}

impl ParentKey {
    /// Of a key's id and secret.
    #[must_use]
    pub fn new(access_key: &str, secret: &str) -> Self {
        Self {
            access_key: access_key.to_owned(),
            fingerprint: fingerprint(secret),
        }
    }

    pub(super) fn has_secret(&self, secret: &str) -> bool {
        self.fingerprint == fingerprint(secret)
    }
}

impl Subject {
    /// A long-term key.
    #[must_use]
    pub fn key(access_key: &str, secret: &str) -> Self {
        Self::Key(ParentKey::new(access_key, secret))
    }
}

fn fingerprint(secret: &str) -> [u8; 32] {
    blake3::derive_key("halo session parent key v1", secret.as_bytes())
}

/// A role, and the parameters with which it was assumed.
#[derive(Serialize, Deserialize)]
pub struct AssumedRole {
    /// The role's account.
    pub account: AccountNumber,
    /// Its name.
    pub name: String,
    /// Its unique id.
    pub id: String,
    /// `RoleSessionName`.
    pub session_name: String,
    /// The inline session policy.
    pub policy: Option<String>,
    /// The ARN and unique id of each managed session policy.
    pub managed_policies: Vec<(String, String)>,
    /// The session tags that are not transitive.
    pub tags: Vec<(String, String)>,
}

/// The lifetime and origin of a session.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Session {
    /// In milliseconds since the Unix epoch.
    pub issued_ms: u64,
    /// In milliseconds since the Unix epoch.
    pub expires_ms: u64,
    /// The OpenID Connect provider that authenticated the caller.
    pub provider_arn: Option<String>,
    /// `SourceIdentity`.
    pub source_identity: Option<String>,
    /// The session tags that pass on to further roles.
    pub transitive_tags: Vec<(String, String)>,
    /// The key that began its chain of sessions; none for a web identity. In a token it follows the claims.
    #[serde(skip)]
    pub parent_key: Option<ParentKey>,
}

impl Session {
    /// The condition keys that only sessions have.
    #[must_use]
    pub fn get(&self, key: Key<'_>) -> Option<Value<'_>> {
        match key {
            Key::TokenIssueTime => i64::try_from(self.issued_ms / 1000).ok().map(Value::from),
            Key::MultiFactorAuthPresent => Some(false.into()),
            Key::FederatedProvider => self.provider_arn.as_deref().map(Value::from),
            Key::SourceIdentity => self.source_identity.as_deref().map(Value::from),
            _ => None,
        }
    }
}
