//! The encoding of records in the system shard.
//!
//! ```text
//! value = format (1 byte) | row
//! format 1: postcard, in which releases without domains and users wrote projects and access keys; only read
//! format 2: JSON
//! ```
//! Fields whose names begin with `_` are internal to identity and never shown to clients.

use bytes::Bytes;
use ledger::{Format, UnreadableRow};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::IdentityError;
use crate::seal::Sealed;

const FORMAT_POSTCARD: u8 = 1;
const FORMAT: Format = Format::Json(2);

/// S3 keys, which are EC2 credentials; key = access key.
pub(crate) const ACCESS_KEYS: &str = "access-keys";
/// When projects were deleted, until the network service has acted on that; key = project.
pub(crate) const PROJECT_DELETIONS: &str = "project-deletions";
/// S3 keys that application credentials made; key = access key.
pub(crate) const APPLICATION_ACCESS_KEYS: &str = "narrow-access-keys";
/// S3 keys with an expiry; key = access key.
pub(crate) const EXPIRING_ACCESS_KEYS: &str = "expiring-access-keys";
/// S3 keys with a scope; key = access key.
pub(crate) const SCOPED_ACCESS_KEYS: &str = "scoped-access-keys";
/// When S3 keys were last used; key = {access key}/{service}.
pub(crate) const ACCESS_KEY_USES: &str = "access-key-uses";
/// The keys of accounts' roots; key = access key.
pub(crate) const ROOT_ACCESS_KEYS: &str = "root-access-keys";
/// Which project and IAM user have a key; key = access key.
pub const IAM_ACCESS_KEYS: &str = "iam-access-keys";
/// IAM's users, groups, roles and policies; keys begin with {project}/.
pub const IAM_ENTITIES: &str = "iam-entities";
/// What application credentials may be limited to; key = {user}/{id}.
pub const ACCESS_RULES: &str = "access-rules";
/// Application credentials, by id.
pub const APPLICATION_CREDENTIALS: &str = "application-credentials";
/// Who has which role where; see [`crate::rights`].
pub const ASSIGNMENTS: &str = "assignments";
/// All other credentials, by id.
pub const CREDENTIALS: &str = "credentials";
pub(crate) const DIRECTORY_PROBLEMS: &str = "directory-problems";
/// Domains, by id.
pub const DOMAINS: &str = "domains";
/// Where services are reached, by id.
pub const ENDPOINTS: &str = "endpoints";
/// Groups of users, by id.
pub const GROUPS: &str = "groups";
/// Roles that come with others; key = {prior role}/{implied role}.
pub const IMPLIED_ROLES: &str = "implied-roles";
/// What one project or domain may use, by id.
pub const LIMITS: &str = "limits";
pub(crate) const LOCKOUTS: &str = "lockouts";
/// Who is in which group; key = {user}/{group}.
pub const MEMBERS: &str = "group-members";
pub(crate) const NAMES: &str = "identity-names";
/// Projects, by id.
pub const PROJECTS: &str = "projects";
/// Regions of the catalog, by id.
pub const REGIONS: &str = "regions";
/// What every project may use, by id.
pub const REGISTERED_LIMITS: &str = "registered-limits";
pub(crate) const REVOCATIONS: &str = "token-revocations";
/// Roles, by id.
pub const ROLES: &str = "roles";
pub(crate) const SEEDS: &str = "identity-seeds";
/// Services of the catalog, by id.
pub const SERVICES: &str = "services";
pub(crate) const TOKEN_KEYS: &str = "token-keys";
/// Trusts, by id.
pub const TRUSTS: &str = "trusts";
/// Users, by id.
pub const USERS: &str = "users";

/// The domain that exists from the beginning.
pub const DEFAULT_DOMAIN: &str = "default";

/// A project as format 1 has it.
#[derive(Serialize, Deserialize)]
pub(crate) struct ProjectRowV1 {
    pub(crate) name: String,
    pub(crate) created_ms: u64,
}

/// An access key as format 1 has it.
#[derive(Serialize, Deserialize)]
pub(crate) struct AccessKeyRowV1 {
    pub(crate) project: String,
    pub(crate) description: String,
    pub(crate) created_ms: u64,
    pub(crate) secret: Sealed,
}

/// The bytes of a record.
pub(crate) fn encode(row: &impl Serialize) -> Bytes {
    FORMAT.encode(row)
}

/// Reads the bytes of a record.
pub(crate) fn decode<T: DeserializeOwned>(table: &str, key: &str, bytes: &[u8]) -> Result<T, IdentityError> {
    let why = match FORMAT.decode(bytes) {
        Ok(row) => return Ok(row),
        Err(UnreadableRow::OtherFormat(FORMAT_POSTCARD)) => {
            match first_format(table, &bytes[1..]).map(serde_json::from_value) {
                Some(Ok(row)) => return Ok(row),
                _ => "it is damaged",
            }
        }
        Err(UnreadableRow::OtherFormat(_)) => "a newer release of Halo wrote it",
        Err(UnreadableRow::Empty) => "it is empty",
        // The decoder's error could quote a secret.
        Err(UnreadableRow::Damaged(_)) => "it is damaged",
    };
    let what = format!("{table}/{key}");
    Err(IdentityError::Unreadable { what, why })
}

/// A row of format 1 as format 2 would say it.
fn first_format(table: &str, bytes: &[u8]) -> Option<Value> {
    match table {
        PROJECTS => {
            let row: ProjectRowV1 = postcard::from_bytes(bytes).ok()?;
            Some(json!({
                "name": row.name, "domain_id": DEFAULT_DOMAIN, "parent_id": DEFAULT_DOMAIN, "enabled": true,
                "description": "", "is_domain": false, "tags": [], "options": {}, "_created_ms": row.created_ms,
            }))
        }
        ACCESS_KEYS => {
            let row: AccessKeyRowV1 = postcard::from_bytes(bytes).ok()?;
            Some(json!({
                "project": row.project, "description": row.description, "created_ms": row.created_ms,
                "secret": row.secret.to_text(),
            }))
        }
        _ => None,
    }
}

#[cfg(test)]
#[path = "row_tests.rs"]
mod tests;
