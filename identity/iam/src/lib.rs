//! IAM's accounts, users, groups, roles, policies and sessions, and the [`Principal`] behind every kind of credential.
//!
//! Knows: how these are stored in the system shard, and their limits. Must not know: HTTP, buckets, signatures.
//!
//! ```text
//! plain key, Keystone token --roles-------------+
//! root key -------------------------------------+--> Principal --> access_policy::authorize
//! IAM key, session token --user, groups, role---+
//! ```
//! Requests read only this process's copy of the records. A handler that changes a record awaits [`Iam::settle`]
//! before responding.

mod accounts;
pub mod entity;
mod principal;
pub mod query;
mod resolve;
mod service;
pub mod session;

pub use entity::OidcProvider;
pub use principal::{Credential, Principal, Role};
pub use resolve::UnknownPrincipal;
pub use service::Iam;
