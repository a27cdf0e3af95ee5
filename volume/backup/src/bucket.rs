//! What backups need of an object store.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::Error;

/// A version of an object, or a delete marker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// Its whole key.
    pub key: String,
    /// `None` in a store without versions.
    pub version: Option<String>,
    /// Whether it is a delete marker.
    pub is_marker: bool,
}

/// Up to 1,000 versions by key, and the newest first within a key.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// The versions.
    pub versions: Vec<Listed>,
    /// Continues the listing, in a form of the bucket's choice.
    pub next: Option<String>,
}

/// Each call is one attempt with a bounded duration. It fails with [`Error::Unavailable`] or [`Error::Refused`].
#[async_trait]
pub trait Bucket: Send + Sync {
    /// Stores an object, optionally under a compliance lock.
    async fn put(&self, key: &str, body: Bytes, locked_until_ms: Option<u64>) -> Result<(), Error>;
    /// `None` if the object does not exist; a missing bucket is an error. One above `bytes_max` is [`Error::Damaged`].
    async fn get(&self, key: &str, version: Option<&str>, bytes_max: usize) -> Result<Option<Bytes>, Error>;
    /// The versions whose keys begin with `prefix`.
    async fn list(&self, prefix: &str, next: Option<&str>) -> Result<Page, Error>;
    /// Removes a version permanently, if it exists.
    async fn delete(&self, listed: &Listed) -> Result<(), Error>;
}

/// Where a bucket is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Address {
    /// In this cluster.
    Local {
        /// Its owner. Another project could take the name of a deleted bucket.
        project: String,
        /// Its name.
        bucket: String,
    },
    /// In a store that the operator has defined.
    Remote {
        /// The name of that store.
        remote: String,
        /// Its name.
        bucket: String,
    },
}

/// Reaches buckets.
#[async_trait]
pub trait Connector: Send + Sync {
    /// A client of the bucket.
    async fn connect(&self, address: &Address) -> Result<Arc<dyn Bucket>, Error>;
}
