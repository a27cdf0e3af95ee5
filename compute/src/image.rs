//! The image service as machines need it: facts about an image, and a way for a host to read it.

use std::collections::BTreeMap;

use async_trait::async_trait;
use compute_protocol::DiskFormat;
use identity::token::TokenContext;
use openstack::Refusal;
use uuid::Uuid;

use crate::flavor::Flavor;
use crate::hardware;
use crate::rows::Image;

const GIB: u64 = 1 << 30;
const SECTOR_BYTES: u64 = 512;

/// The image service. Whoever starts the processes connects it: by its API, or in one process directly.
#[async_trait]
pub trait ImageCatalog: Send + Sync + 'static {
    /// An image as `caller` sees it; none when there is no such image, or none that the caller may know of.
    ///
    /// # Errors
    /// When the image service does not answer.
    async fn show(&self, image: Uuid, caller: &Caller<'_>) -> Result<Option<ImageFacts>, CatalogUnavailable>;

    /// Where a host reads the image's bytes, and the ticket that opens it for this host and image for an hour. Nothing is
    /// asked or written for it.
    fn ticket(&self, image: Uuid, host: &str) -> ImageTicket;
}

/// Who asks for an image.
#[derive(Clone, Copy, Debug)]
pub struct Caller<'a> {
    /// What the token says.
    pub context: &'a TokenContext,
    /// The token, for a service in another process.
    pub token: &'a str,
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

/// The image as a machine of this flavor keeps it, or why it cannot be one of it.
pub(crate) fn bootable(image: &ImageFacts, flavor: &Flavor) -> Result<Image, Refusal> {
    let refused = |why: String| Err(Refusal::BadRequest(why));
    if !image.active {
        return refused(format!(
            "Image {} is not active: its data has not been uploaded yet, or is no longer available.",
            image.id
        ));
    }
    let disk_format = match image.disk_format.as_str() {
        "raw" => DiskFormat::Raw,
        "qcow2" => DiskFormat::Qcow2,
        other => {
            return refused(format!(
                "Image {} has disk format {other}: servers boot raw and qcow2. {}",
                image.id,
                if other == "iso" {
                    "Upload the distribution's cloud image instead. An ISO that boots from USB can be converted with \
                     `qemu-img convert -O qcow2 FILE NEW`."
                } else {
                    "Convert the file with `qemu-img convert -O qcow2 FILE NEW` and upload that as qcow2."
                }
            ));
        }
    };
    if !matches!(image.container_format.as_str(), "bare" | "ami") {
        return refused(format!(
            "Image {} has container format {}: servers boot bare and ami. Upload the disk itself as bare.",
            image.id, image.container_format
        ));
    }
    if image.bytes == 0 || (disk_format == DiskFormat::Raw && image.bytes < SECTOR_BYTES) {
        return refused(format!(
            "Image {} has only {} bytes, less than one disk sector: its download or upload probably failed. Download the \
             file again with `curl -fLO URL`, and create a new image from it with --file.",
            image.id, image.bytes
        ));
    }
    let hardware = hardware::of(&image.properties).map_err(|property| {
        Refusal::BadRequest(format!(
            "Image {} cannot boot here because of its property {property}. Choose another image, or correct the property.",
            image.id
        ))
    })?;
    if flavor.memory_mib < image.min_memory_mib {
        return refused(format!(
            "Flavor {} is too small for the image: it has {} MiB of memory, the image needs {}. Choose a larger one.",
            flavor.name, flavor.memory_mib, image.min_memory_mib
        ));
    }
    let bytes = image.virtual_bytes.unwrap_or(image.bytes);
    let needed_gib = bytes.div_ceil(GIB).max(image.min_disk_gib);
    if flavor.disk_gib < needed_gib {
        return refused(format!(
            "Flavor {} is too small for the image: its disk has {} GiB, the image needs {needed_gib}. Choose a larger one.",
            flavor.name, flavor.disk_gib
        ));
    }
    Ok(Image {
        id: image.id,
        bytes: image.bytes,
        host_gib: image.bytes.div_ceil(GIB),
        digest: image.digest.clone(),
        disk_format,
        hardware,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flavor::FLAVORS;
    use crate::schedule::Amount;

    #[test]
    fn hosts_show_tickets_where_the_image_service_looks() {
        assert_eq!(compute_protocol::TICKET_HEADER, identity::ticket::TICKET_HEADER);
    }

    #[test]
    fn an_image_that_does_not_fit_says_why() {
        let facts = ImageFacts {
            id: Uuid::from_u128(1),
            active: true,
            disk_format: "qcow2".into(),
            container_format: "bare".into(),
            bytes: 5,
            virtual_bytes: Some(GIB),
            digest: "ab".into(),
            min_disk_gib: 1,
            min_memory_mib: 512,
            properties: BTreeMap::new(),
        };
        let tiny = &FLAVORS[0];
        let small = bootable(&facts, tiny).expect("it fits");
        assert_eq!(Amount::of(tiny, &small).disk_gib, 2, "the image lies on the host too");
        let padded = ImageFacts {
            bytes: 5 * GIB,
            ..facts.clone()
        };
        let padded = bootable(&padded, tiny).expect("the disk in it fits");
        assert_eq!(Amount::of(tiny, &padded).disk_gib, 6);
        let sector = ImageFacts {
            disk_format: "raw".into(),
            bytes: 512,
            ..facts.clone()
        };
        assert!(bootable(&sector, tiny).is_ok());
        type Spoil = fn(&mut ImageFacts);
        let cases: [(Spoil, &str); 9] = [
            (|facts| facts.bytes = 0, "only 0 bytes"),
            (
                |facts| (facts.disk_format, facts.bytes) = ("raw".into(), 511),
                "only 511 bytes",
            ),
            (
                |facts| facts.properties = [("architecture".into(), "aarch64".into())].into(),
                "property architecture=aarch64: VMs are x86-64.",
            ),
            (|facts| facts.active = false, "not active"),
            (|facts| facts.disk_format = "iso".into(), "iso"),
            (|facts| facts.container_format = "ova".into(), "container format ova"),
            (
                |facts| facts.virtual_bytes = Some(GIB + 1),
                "disk has 1 GiB, the image needs 2",
            ),
            (|facts| facts.min_disk_gib = 2, "disk"),
            (|facts| facts.min_memory_mib = 513, "memory"),
        ];
        for (spoil, word) in cases {
            let mut image = facts.clone();
            spoil(&mut image);
            let refusal = bootable(&image, tiny).expect_err(word).to_string();
            assert!(refusal.contains(word), "{refusal}");
        }
    }
}
