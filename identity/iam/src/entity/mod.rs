//! Users, groups, roles, managed policies and OpenID Connect providers, as they are stored.
//!
//! ```text
//! table "iam-entities"      {project}/{kind}/{id}                       Entity
//!                           {project}/name/{kind}/{lower-case name}     { "id", "taken_ms" }
//! table "iam-access-keys"   {access key}                                { "project", "user" }
//! ```
//! Values are in identity's format 2 (JSON). Releases 0.1 and 0.2 and the Keystone API read neither table.
//!
//! An entity's record holds its inline policies, attachments, memberships and keys, so one compare-and-set changes them and
//! enforces their limits. References are ids, which are never reused. An index record for a name or an access key is valid only
//! while the entity that it points to has that name or key.

mod aws_managed;
mod keys;
pub mod limits;
mod table;

use std::collections::BTreeMap;

use access_policy::{AccountNumber, Bindings};
use serde::{Deserialize, Serialize};

pub(crate) use aws_managed::allowing;
pub use aws_managed::aws_policies;
pub(crate) use keys::{KEY_PREFIX, KeyOwner};
pub use table::{ChangeError, Entities, Stored};

/// The kinds of entities. Each has its own names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Has access keys.
    #[default]
    User,
    /// Gives its policies to its users.
    Group,
    /// Gives its policies to sessions.
    Role,
    /// A managed policy.
    Policy,
    /// An issuer of web identity tokens, named by its URL without the scheme.
    OidcProvider,
}

impl Kind {
    /// Its resource type in ARNs.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Group => "group",
            Self::Role => "role",
            Self::Policy => "policy",
            Self::OidcProvider => "oidc-provider",
        }
    }

    /// How many an account may have: AWS's default quotas.
    #[must_use]
    pub fn count_max(self) -> usize {
        match self {
            Self::User => 5000,
            Self::Group => 300,
            Self::Role => 1000,
            Self::Policy => 1500,
            Self::OidcProvider => 100,
        }
    }

    fn id_prefix(self) -> &'static str {
        match self {
            Self::User => "AIDA",
            Self::Group => "AGPA",
            Self::Role => "AROA",
            Self::Policy => "ANPA",
            Self::OidcProvider => "AOPA",
        }
    }
}

/// One entity. The fields of other kinds are empty, and not stored.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Entity {
    /// Its kind.
    pub kind: Kind,
    /// Its unique id.
    pub id: String,
    /// Unique within account and kind, ignoring case.
    pub name: String,
    /// Begins and ends with a slash.
    pub path: String,
    /// Milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// Keys and values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<(String, String)>,
    /// Of a role or a policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Inline policies by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub inline: BTreeMap<String, String>,
    /// The ids of attached policies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attached: Vec<String>,
    /// The id of the policy that is its permissions boundary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boundary: Option<String>,
    /// The ids of a user's groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// A user's access keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<UserKey>,
    /// Who may assume a role.
    #[serde(default, skip_serializing_if = "is_default")]
    pub trust: Trust,
    /// A policy's documents.
    #[serde(default, skip_serializing_if = "is_default")]
    pub versions: Versions,
    /// A provider's settings.
    #[serde(default, skip_serializing_if = "is_default")]
    pub provider: OidcProvider,
    /// Whether it is one of [`aws_policies`].
    #[serde(skip)]
    pub is_aws_managed: bool,
}

impl Entity {
    /// Its ARN.
    #[must_use]
    pub fn arn(&self, account: AccountNumber) -> String {
        let owner: &dyn std::fmt::Display = if self.is_aws_managed { &"aws" } else { &account };
        format!("arn:aws:iam::{owner}:{}{}{}", self.kind.as_str(), self.path, self.name)
    }
}

/// An access key of a user.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UserKey {
    /// The access key.
    pub id: String,
    /// Milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// Negated so that deactivating shortens the record, and no size limit can refuse it.
    pub inactive: bool,
    /// Encrypted with the cluster's key (SEC-1).
    pub(crate) secret: String,
}

/// Who may assume a role, and for how long.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trust {
    /// The trust policy.
    pub document: String,
    /// The users and roles that it named when it was set.
    pub bindings: Bindings,
    /// The longest session, in seconds.
    pub max_session_s: u32,
}

/// The versions of a managed policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// By number.
    pub all: BTreeMap<u64, Version>,
    /// The number of the one in force.
    pub default: u64,
    last: u64,
}

impl Versions {
    /// Adds a version under a number that was never used. The first one becomes the default.
    pub fn add(&mut self, document: &str, created_ms: u64) -> u64 {
        self.last += 1;
        self.default = self.default.max(1);
        self.all.insert(
            self.last,
            Version {
                document: document.to_owned(),
                created_ms,
            },
        );
        self.last
    }
}

/// One version of a managed policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The text as it was sent.
    pub document: String,
    /// Milliseconds since the Unix epoch.
    pub created_ms: u64,
}

/// An OpenID Connect provider.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OidcProvider {
    /// The issuer, with its scheme.
    pub url: String,
    /// The audiences that are accepted.
    pub client_ids: Vec<String>,
    /// Certificate thumbprints.
    pub thumbprints: Vec<String>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
