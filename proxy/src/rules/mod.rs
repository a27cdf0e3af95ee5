//! The rules that both APIs share: access settings, expiry, archiving of old versions, quotas, and reads of large objects and
//! symlinks. The remotes and targets that rules can name are here too.
//!
//! Knows: the store, and the settings and attributes kept there. Their stored names follow Swift, where a bucket is a container
//! and a project is an account. Must not know: `s3` or `swift`, which turn this module's errors into responses.
//! `cargo xtask tidy` checks that.

pub mod access;
pub(crate) mod archive;
pub(crate) mod attributes;
pub mod endpoints;
pub(crate) mod expirer;
pub(crate) mod expiry;
pub(crate) mod indirect;
pub(crate) mod manifest;
pub(crate) mod metadata_limits;
pub mod object_acl;
pub mod quota;
pub(crate) mod segments;
pub(crate) mod settings;
pub mod website;
pub(crate) mod writer_access;
pub(crate) mod writing;

pub use expirer::Expirer;
pub use settings::SettingsError;
