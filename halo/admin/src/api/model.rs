//! The JSON responses of the admin API. `halo admin` parses them with the same types, and other programs may too.

pub use halo_cli::admin_documents::DoneLine;
use identity::KeyScope;
use serde::{Deserialize, Serialize};
use ts_rs::TS;

/// `GET /v1/status`, and what it is made of.
pub use node::health::{DELETED_COUNTED_MAX, MemberLine, Placement, ProblemLine, ShardHealth, ShardLine, Status};

/// `GET /v1/buckets`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Buckets {
    /// All buckets, by id.
    pub buckets: Vec<BucketLine>,
}

/// A bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketLine {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: u64,
    /// Whose it is.
    pub project: String,
    /// Whether its name is also the global S3 name.
    pub global: bool,
    /// The shard that owns its keys.
    pub shard: u64,
    /// When it was made, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// `active` or `deleting`.
    pub state: String,
    /// Current objects; null when its shard could not be asked.
    pub objects: Option<u64>,
    /// Bytes of all versions; null when its shard could not be asked.
    pub bytes: Option<u64>,
    /// Uploads that nobody has finished yet; null when its shard could not be asked.
    #[serde(default)]
    pub uploads: Option<u64>,
    /// The name of its storage policy.
    #[serde(default)]
    pub policy: Option<String>,
}

/// `GET /v1/uploads`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uploads {
    /// The buckets in which uploads are open.
    pub buckets: Vec<UploadsLine>,
}

/// What the open uploads of a bucket hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadsLine {
    /// The bucket.
    pub bucket: String,
    /// Whose it is.
    pub project: String,
    /// How many there are.
    pub uploads: u64,
    /// Their parts.
    pub parts: u64,
    /// The bytes of these.
    pub bytes: u64,
    /// When the oldest one was begun, in milliseconds since the Unix epoch.
    pub oldest_ms: u64,
}

/// `POST /v1/projects`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewProject {
    /// What people call it.
    pub name: String,
    /// Its id; drawn when absent.
    #[serde(default)]
    pub id: Option<String>,
}

/// `GET /v1/projects`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Projects {
    /// All projects, by id.
    pub projects: Vec<ProjectLine>,
}

/// A project.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ProjectLine {
    /// Its id.
    pub id: String,
    /// What people call it.
    pub name: String,
    /// When it was made, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// The project's account number.
    #[serde(default)]
    pub account: Option<String>,
}

/// `POST /v1/keys`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewKey {
    /// The project it acts for.
    pub project: String,
    /// What it is for.
    #[serde(default)]
    pub description: String,
    /// An access key that is brought along, together with its secret; both are drawn when absent.
    #[serde(default)]
    pub access_key: Option<String>,
    /// Its secret.
    #[serde(default)]
    pub secret_key: Option<String>,
    /// When it expires, in milliseconds since the Unix epoch.
    #[serde(default)]
    pub expires_ms: Option<u64>,
    /// Whether it acts as the account's root.
    #[serde(default)]
    pub root: bool,
    /// What it is limited to.
    #[serde(default)]
    pub scope: Option<KeyScope>,
}

/// A key just made: the only time its secret is shown.
#[derive(Clone, Serialize, Deserialize)]
pub struct IssuedKeyLine {
    /// The access key.
    pub access_key: String,
    /// The secret key.
    pub secret_key: String,
    /// The project it acts for.
    pub project: String,
    /// When it expires, in milliseconds since the Unix epoch.
    #[serde(default)]
    pub expires_ms: Option<u64>,
    /// Whether it acts as the account's root.
    #[serde(default)]
    pub root: bool,
    /// The project's account number.
    #[serde(default)]
    pub account: Option<String>,
    /// What it is limited to.
    #[serde(default)]
    pub scope: Option<KeyScope>,
}

/// `GET /v1/keys`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Keys {
    /// All keys, without their secrets.
    pub keys: Vec<KeyLine>,
}

/// A key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeyLine {
    /// The access key.
    pub access_key: String,
    /// The project it acts for.
    pub project: String,
    /// What it is for.
    pub description: String,
    /// When it was made, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// When it expires, in milliseconds since the Unix epoch.
    #[serde(default)]
    pub expires_ms: Option<u64>,
    /// Whether it acts as the account's root.
    #[serde(default)]
    pub root: bool,
    /// Whether a root key was deactivated through IAM.
    #[serde(default)]
    pub inactive: bool,
    /// The Keystone user whose roles it has. A manager's key acts as the account's root.
    #[serde(default)]
    pub user: Option<String>,
    /// What it is limited to.
    #[serde(default)]
    pub scope: Option<KeyScope>,
    /// When it was last used, by service, in milliseconds since the Unix epoch.
    #[serde(default)]
    pub last_used_ms: std::collections::BTreeMap<String, u64>,
}

/// `POST /v1/objects/where`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Where {
    /// The bucket.
    pub bucket: String,
    /// The key.
    pub key: String,
    /// A version; the newest when absent. `null` names the null version.
    #[serde(default)]
    pub version: Option<String>,
    /// Whose bucket it is, when its name is not global.
    #[serde(default)]
    pub project: Option<String>,
    /// True: every copy is read and verified; false: the devices are asked what they believe to hold.
    #[serde(default)]
    pub verify: bool,
}

/// Where an object's bytes are.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Place {
    /// The bucket.
    pub bucket: String,
    /// The key.
    pub key: String,
    /// The version; `null` for the null version.
    pub version: String,
    /// Length in bytes.
    pub size: u64,
    /// The entity tag.
    pub etag: String,
    /// The shard that owns the key.
    pub shard: u64,
    /// True when the bytes lie in the metadata plane, beside the key.
    pub inline: bool,
    /// The streams of a larger object, in their order.
    pub streams: Vec<StreamLine>,
    /// True when there are more chunks than were asked for.
    pub truncated: bool,
}

/// The body of a PUT or of a part.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StreamLine {
    /// The part's number, for a multipart object.
    pub part: Option<u16>,
    /// The name its blobs carry.
    pub write: String,
    /// Length in bytes.
    pub size: u64,
    /// Its chunks.
    pub chunks: Vec<ChunkLine>,
}

/// A chunk.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChunkLine {
    /// Its number.
    pub chunk: u32,
    /// Its partition in the ring.
    pub partition: u32,
    /// Its copies.
    pub copies: Vec<CopyLine>,
}

/// A copy, or the place where one should be.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CopyLine {
    /// The device.
    pub device: u32,
    /// Which fragment of the chunk it is; null: all of it.
    #[serde(default)]
    pub fragment: Option<u8>,
    /// Whether the ring names the device for it.
    pub primary: bool,
    /// `ok`, `absent`, `corrupt` or `unreachable`.
    pub state: String,
}

/// `GET /v1/metadata/check`
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct MetadataCheck {
    /// Of the check after the latest restore.
    pub state: CheckState,
    /// When the restored backup was taken, in milliseconds since the Unix epoch.
    pub backup_ms: Option<u64>,
    /// When the check ended.
    pub ended_ms: Option<u64>,
    /// While it runs: the streams checked so far.
    pub checked_streams: Option<u64>,
    /// While it runs: the streams to check.
    pub streams: Option<u64>,
    /// What holds it up, and what to do about that.
    pub waits_for: Option<String>,
    /// Chunks without a copy, whatever the cause; null when a shard did not respond.
    pub lost_chunks: Option<u64>,
    /// The shards that have such chunks or did not respond.
    pub shards: Vec<u64>,
}

/// How far the check of restored metadata is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckState {
    /// The metadata was never restored.
    #[default]
    None,
    /// More chunks may be lost than are counted.
    Running,
    /// All lost chunks are counted.
    Ended,
}

/// The response to `POST /v1/metadata/accept`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Accepted {
    /// What was done, and what is known of lost data.
    pub done: String,
    /// Null when it could not be read.
    #[serde(default)]
    pub check: Option<MetadataCheck>,
}

/// `POST /v1/metadata/lost`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LostCall {
    /// The bucket's id.
    pub bucket_id: u64,
    /// List incomplete multipart uploads instead of object versions.
    #[serde(default)]
    pub uploads: bool,
    /// The `next` of the previous page.
    #[serde(default)]
    pub after: Option<LostPlace>,
}

/// A place in a bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LostPlace {
    /// The key, in hex.
    pub key: String,
    /// The version or upload, in hex.
    pub id: String,
}

/// The response to `POST /v1/metadata/lost`: one page.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LostPage {
    /// Versions or uploads checked.
    pub checked: u64,
    /// Those of them that have a lost chunk.
    pub objects: Vec<LostObject>,
    /// Where the next page begins; null at the end.
    pub next: Option<LostPlace>,
}

/// An object version or incomplete upload that has a lost chunk.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LostObject {
    /// The id of the project that owns the bucket.
    pub project: String,
    /// The bucket.
    pub bucket: String,
    /// The key, with bytes that are not UTF-8 replaced.
    pub key: String,
    /// The exact key, in hex.
    pub key_hex: String,
    /// The version id, which may be `null`; unset for an upload.
    pub version: Option<String>,
    /// The upload id; unset for an object.
    pub upload: Option<String>,
}

/// `GET /v1/status`
#[derive(Clone, Debug, Serialize, Deserialize, TS)]
pub struct FullStatus {
    /// Nodes, devices, shards and problems.
    #[serde(flatten)]
    pub status: Status,
    /// Versions that wait to move to another storage class. Null when a shard could not be asked.
    pub lifecycle_moves: Option<u64>,
    /// Problems that do not affect `healthy`, such as a VM host that is down or an overdue volume backup.
    #[serde(default)]
    pub warnings: Vec<ProblemLine>,
    /// Settings that the cluster has outgrown.
    #[serde(default)]
    pub advice: Vec<ProblemLine>,
    /// Every disk of every ring, as far as this process knows the rings.
    #[serde(default)]
    pub placement: Vec<Placement>,
    /// How many more nodes may fail. Null while no ring is known.
    #[serde(default)]
    pub survives: Option<node::health::Tolerance>,
    /// What each policy can still store.
    #[serde(default)]
    pub free_space: Vec<node::health::FreeSpace>,
    /// Public Swift containers that a public access block closes. Null while unknown, and in the overview.
    #[ts(optional = nullable)]
    pub closed_containers: Option<super::access::closed::ClosedContainers>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_with_a_failed_backup_can_be_read() {
        let text = r#"{"cluster": "c", "taken_ms": 1, "healthy": true, "nodes": [], "devices": [], "shards": [], "problems": [],
            "metadata_backup": {"scheduled_on": [1, 12], "errors": {"12": "the disk is full"}}}"#;
        let full: FullStatus = serde_json::from_str(text).unwrap();
        let errors = full.status.metadata_backup.unwrap().errors;
        assert_eq!(errors, [(12, "the disk is full".to_owned())].into());
    }
}
