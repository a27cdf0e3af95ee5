//! The format of volume backups in a bucket, version 1.
//!
//! Knows: manifests, layers, checksums and encryption; which objects a backup needs. Must not know: S3, the cluster, how volumes
//! are stored.
//!
//! ```text
//! backups/VOLUME/BACKUP       manifest: the volume's properties, and its layers
//! data/VOLUME/BACKUP/DIGEST   the indexes and parts of the layer that this backup wrote
//! ```

mod archive;
mod bucket;
mod envelope;
mod manifest;
mod part;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

pub use archive::{Archive, INDEX_PARTS_MAX};
pub use bucket::{Address, Bucket, Connector, Listed, Page};
pub use envelope::{Digest, Key};
pub use manifest::{Consistency, Description, Layer, Manifest, ServerPart};
pub use part::{BLOCK_BYTES, PART_BLOCKS_MAX, Run};

/// Why a backup cannot be read or written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The bucket cannot be reached. Another attempt may work.
    #[error("the backup location is unavailable: {0}")]
    Unavailable(String),
    /// The bucket is full or gone, or denies access.
    #[error("the backup location refused a request: {0}")]
    Refused(String),
    /// The object with this key does not exist.
    #[error("the backup's object {0} is missing")]
    Missing(String),
    /// The object with this key fails its checks.
    #[error("the backup's object {0} is damaged, or belongs to another backup")]
    Damaged(String),
    /// It has a later version of the format.
    #[error("the backup has format {0}, which needs a newer release of Halo")]
    NewerFormat(u8),
    /// It was written with another key, or only one side has a key.
    #[error("the key is wrong: use the --key-file that the backup was made with, or none if it is not encrypted")]
    WrongKey,
}
