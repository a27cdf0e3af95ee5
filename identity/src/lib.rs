//! Authentication and authorization: domains, projects, users, groups, roles, tokens, S3 keys, the catalog, and the policy table.
//!
//! Knows: how these are stored as small records through [`store::Store`], how users authenticate, and which rights they have.
//! Must not know: HTTP, objects, disks, Raft, or anything about a bucket but its owner.
//!
//! ```text
//! edges, services --token--> TokenSource --> TokenContext --> policy::allowed(action, context, target)
//! S3 edge      --access key--> KeySource  --> secret, TokenContext --> policy::allowed(action, context, target)
//! keystone     --registry--> login, rights, records
//! ```
//! SEC-1: secrets (S3 keys, one-time passwords, token keys) are encrypted at rest ([`mod@self`]'s `seal`), passwords are hashed
//! with Argon2id, and none of them is ever logged.

mod access_keys;
mod bootstrap;
mod catalog;
mod directory;
mod error;
mod iam_records;
mod key_uses;
mod ldap;
mod limits;
pub mod links;
mod login;
mod model;
mod names;
mod passwords;
pub mod policy;
mod records;
pub mod registry;
mod rights;
mod row;
mod seal;
mod secrets;
mod service;
pub mod session;
pub mod sign_up;
mod source;
pub mod sso;
mod sweep;
#[cfg(feature = "testing")]
pub mod testing;
pub mod ticket;
pub mod token;
mod token_rights;

pub use access_policy::{KeyScope, Services};
pub use bootstrap::{CatalogEntry, Seed};
pub use directory::{Directory, IssuedKey, KeyInfo, Project, check_key};
pub use error::IdentityError;
pub use key_uses::Service;
pub use ldap::{LdapBackends, LdapOptions, LdapSetupError};
pub use limits::NewLimit;
pub use login::{LoginError, PASSCODE_REQUIRED, PASSWORD_EXPIRED, PASSWORD_MUST_CHANGE, Setter};
pub use passwords::HashCost;
pub use row::DEFAULT_DOMAIN;
pub use service::{Identity, IdentityOptions, IssuedToken};
pub use source::{AccessKey, KeySource, StaticKeys};
