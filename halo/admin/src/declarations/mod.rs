//! Declarations: the buckets, policies and users that a project must have. `docs/declarations.md` explains the keys.
//!
//! ```text
//! TOML, or JSON if it begins with `{`
//! version = 1, [project]
//! [[buckets]]   name, [versioning, lock = { [mode, days] }, lifecycle = [{ [prefix, expire_days, noncurrent_days, abort_uploads_days] }]]
//! [[policies]]  name, document
//! [[users]]     name, [access_key], secret_key or secret_key_file or secret_key_env, [buckets = { NAME = access }, policies]
//! ```
//! The same document is the body of `POST /v1/apply`, there with `secret_key` only.
//!
//! Knows: the document and its file. Must not know: how buckets and users are stored (`api::apply`).

mod file;
mod watch;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use halo_cli::admin_client::{AdminClient, AdminError};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::file::read;
pub use self::watch::{Outcome, watch};

/// The version of the document.
pub const VERSION: u32 = 1;
/// The project that a new cluster has.
pub const FIRST_PROJECT: &str = "default";
/// The limit of the file and of the request.
pub const BYTES_MAX: usize = 1 << 20;
/// Each change takes a few commits, and a document may hold thousands.
const APPLY_MAX: Duration = Duration::from_secs(600);

/// It has no `Debug`, because it holds secrets.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Declarations {
    pub version: u32,
    /// A name or an id.
    #[serde(default = "first_project")]
    pub project: String,
    #[serde(default)]
    pub buckets: Vec<Bucket>,
    #[serde(default)]
    pub policies: Vec<Policy>,
    #[serde(default)]
    pub users: Vec<User>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bucket {
    pub name: String,
    /// Unset: it stays as it is.
    pub versioning: Option<bool>,
    /// Unset: it stays as it is.
    pub lock: Option<Lock>,
    #[serde(default)]
    pub lifecycle: Vec<Rule>,
}

/// Object lock, with a default retention if both keys are set.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lock {
    pub mode: Option<Mode>,
    pub days: Option<u16>,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Mode {
    Governance,
    Compliance,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    #[serde(default)]
    pub prefix: String,
    pub expire_days: Option<u16>,
    pub noncurrent_days: Option<u16>,
    pub abort_uploads_days: Option<u16>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Policy {
    pub name: String,
    /// A table, or a string that holds JSON.
    pub document: Value,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct User {
    pub name: String,
    /// Unset: the name.
    pub access_key: Option<String>,
    /// Any type, so that the error for a number does not quote it.
    pub secret_key: Option<Value>,
    pub secret_key_file: Option<PathBuf>,
    pub secret_key_env: Option<String>,
    #[serde(default)]
    pub buckets: BTreeMap<String, Access>,
    #[serde(default)]
    pub policies: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Access {
    Read,
    ReadWrite,
}

/// `POST /v1/apply`
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Apply {
    pub declarations: Declarations,
    #[serde(default)]
    pub dry_run: bool,
}

/// Its response.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Applied {
    /// What was changed, or would be, one sentence each.
    pub changes: Vec<String>,
    /// What differs from the declarations, and stays.
    pub notes: Vec<String>,
}

impl Apply {
    pub(crate) async fn send(&self, client: &AdminClient) -> Result<Applied, AdminError> {
        client.post_within("/v1/apply", self, APPLY_MAX).await
    }
}

fn first_project() -> String {
    FIRST_PROJECT.to_owned()
}
