//! The interface to the image service: image details, images for snapshots, and tickets for hosts.

mod bootable;
mod snapshot;
mod volume_backed;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use identity::token::TokenContext;
use openstack::{LocalRequest, Refusal};
use serde_json::Value;
use uuid::Uuid;

pub(crate) use self::bootable::reader_of;
pub use self::snapshot::SnapshotImage;
pub(crate) use self::snapshot::hardware_properties;
pub(crate) use self::volume_backed::{MAPPINGS_PROPERTY, bootable_volume, source_image};

/// The image service. Whoever starts the processes connects it.
#[async_trait]
pub trait ImageCatalog: Send + Sync + 'static {
    /// An image as `caller` sees it; none when there is no such image, or none that the caller may know of.
    ///
    /// # Errors
    /// When the image service does not answer.
    async fn show(&self, image: Uuid, caller: &TokenContext) -> Result<Option<ImageFacts>, CatalogUnavailable>;

    /// Where a host reads the image's bytes, and the ticket that opens it for this host and image for an hour. Nothing is
    /// asked or written for it.
    fn ticket(&self, image: Uuid, host: &str) -> ImageTicket;

    /// Creates an image without data.
    ///
    /// # Errors
    /// When a property is invalid, or the project may have no more images.
    async fn create_snapshot(&self, image: &SnapshotImage) -> Result<(), Refusal>;

    /// Makes such an image active with zero bytes of data.
    ///
    /// # Errors
    /// When it was deleted, or the image service does not respond.
    async fn activate_empty(&self, image: Uuid) -> Result<(), Refusal>;

    /// Deletes the image of a snapshot that has ended, unless it has its data.
    ///
    /// # Errors
    /// When the image service does not respond.
    async fn settle_snapshot(&self, image: Uuid) -> Result<(), Refusal>;

    /// As [`Self::ticket`], for uploading the image's data.
    fn upload_ticket(&self, image: Uuid, host: &str) -> ImageTicket;

    /// Runs a request of the Image API with the caller's rights.
    ///
    /// # Errors
    /// As that API.
    async fn send(
        &self,
        caller: Arc<TokenContext>,
        request_id: &str,
        request: LocalRequest<'_>,
    ) -> Result<Value, Refusal>;

    /// The URL of the image service.
    fn url(&self) -> &str;
}

/// What a machine has to know of its image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageFacts {
    /// The image.
    pub id: Uuid,
    /// It can be read.
    pub active: bool,
    /// What it was declared as, and inspected to be: `raw`, `qcow2` …
    pub disk_format: String,
    /// What the disk comes in: `bare`, `ova` …
    pub container_format: String,
    /// Its size in bytes.
    pub bytes: u64,
    /// The size of the disk that it holds, in bytes, where that is known.
    pub virtual_bytes: Option<u64>,
    /// SHA-512 or SHA-256 of its bytes: 128 or 64 hexadecimal digits.
    pub digest: String,
    /// The smallest disk that a machine of it may have, in GiB.
    pub min_disk_gib: u64,
    /// The least memory that a machine of it may have, in MiB.
    pub min_memory_mib: u64,
    /// Its free-form properties, such as `hw_disk_bus`.
    pub properties: BTreeMap<String, String>,
}

/// A way for a host to read an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageTicket {
    /// Where its bytes are.
    pub url: String,
    /// What the image service wants to see for them.
    pub ticket: String,
}

/// The image service does not answer; another try may help.
#[derive(Debug, thiserror::Error)]
#[error("the image service is unavailable: {0}")]
pub struct CatalogUnavailable(pub String);
