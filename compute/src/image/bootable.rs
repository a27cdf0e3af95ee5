//! Decides whether a server can boot an image, and builds the image description that its host receives.

use compute_protocol::DiskFormat;
use identity::token::{DomainRef, ProjectRef, Scope, TokenContext};
use openstack::{Call, Refusal};
use uuid::Uuid;

use super::ImageFacts;
use crate::flavor::Flavor;
use crate::hardware::{self, DiskLayout};
use crate::rows::{BootFile, Image};
use crate::service::Compute;

const GIB: u64 = 1 << 30;
const SECTOR_BYTES: u64 = 512;
/// With a flavor whose disk is 0, nothing else keeps a sparse image from reserving a whole host.
const SIZED_BY_IMAGE_BYTES_MAX: u64 = 16 * GIB;
/// Linux on x86 reads no more.
const COMMAND_LINE_BYTES_MAX: usize = 2047;

impl Compute {
    /// For images that name none.
    pub(crate) fn disk_layout(&self) -> DiskLayout {
        self.options.disk_layout.unwrap_or_default()
    }

    /// Looks up an image with its kernel and ramdisk, and checks that a server of this flavor can boot it.
    pub(crate) async fn image_for(
        &self,
        call: &Call<Self>,
        project: &str,
        id: Uuid,
        flavor: &Flavor,
    ) -> Result<Image, Refusal> {
        let facts = self.visible_image(call.caller()?, id).await?;
        let facts = facts.ok_or_else(|| Refusal::BadRequest("Can not find requested image".into()))?;
        let mut image = bootable(&facts, flavor, self.disk_layout())?;
        if let Some(kernel) = self.boot_file(project, &facts, "kernel_id").await? {
            let ramdisk = self.boot_file(project, &facts, "ramdisk_id").await?;
            let bytes = kernel.bytes + ramdisk.as_ref().map_or(0, |file| file.bytes);
            if bytes >> 20 >= flavor.memory_mib {
                return Err(Refusal::BadRequest(format!(
                    "Flavor {} is too small for the image: the kernel and ramdisk alone take {} MiB of memory. Choose a \
                     larger one.",
                    flavor.name,
                    bytes >> 20
                )));
            }
            // The host keeps them in its cache, and a copy with the VM.
            image.host_gib += 2 * bytes / GIB;
            (image.kernel, image.ramdisk) = (Some(kernel), ramdisk);
            image.command_line = command_line(&facts)?;
        }
        if image.needs_new_agent() {
            self.require_upgraded().await?;
        }
        Ok(image)
    }

    pub(crate) async fn visible_image(&self, caller: &TokenContext, id: Uuid) -> Result<Option<ImageFacts>, Refusal> {
        let facts = self.images.show(id, caller).await;
        facts.map_err(|error| Refusal::Unreachable(error.into()))
    }

    /// The image that a property names. The guest can read it, so the server's project must see it, whoever the caller is.
    async fn boot_file(&self, project: &str, image: &ImageFacts, property: &str) -> Result<Option<BootFile>, Refusal> {
        let Some(id) = image.properties.get(property).and_then(|id| id.parse().ok()) else {
            return Ok(None);
        };
        let why = match self.visible_image(&reader_of(project), id).await? {
            None => "does not exist or is not shared with this project",
            Some(file) if !file.active || file.bytes == 0 => "is not active or has no data",
            Some(file) if !matches!(file.disk_format.as_str(), "aki" | "ari" | "raw") => {
                "does not have the disk format aki, ari or raw"
            }
            Some(file) if file.virtual_bytes.is_some_and(|bytes| bytes != file.bytes) => "is a disk image",
            Some(ImageFacts { bytes, digest, .. }) => return Ok(Some(BootFile { id, bytes, digest })),
        };
        Err(Refusal::BadRequest(format!(
            "Image {} cannot boot: its property {property} names image {id}, which {why}. Correct the property.",
            image.id
        )))
    }

    /// The image with tickets for `host`.
    pub(crate) fn image_for_host(&self, image: &Image, host: &str) -> compute_protocol::Image {
        let file = |id, size, digest: &str, disk_format| {
            let ticket = self.images.ticket(id, host);
            compute_protocol::Image {
                id,
                size,
                digest: digest.to_owned(),
                disk_format,
                url: ticket.url,
                ticket: ticket.ticket,
                kernel: None,
                ramdisk: None,
                command_line: None,
            }
        };
        let boot_file = |boot: &BootFile| Box::new(file(boot.id, boot.bytes, &boot.digest, DiskFormat::Ami));
        compute_protocol::Image {
            kernel: image.kernel.as_ref().map(boot_file),
            ramdisk: image.ramdisk.as_ref().map(boot_file),
            command_line: image.command_line.clone(),
            ..file(image.id, image.bytes, &image.digest, image.disk_format)
        }
    }
}

pub(crate) fn reader_of(project: &str) -> TokenContext {
    acting_in(project, &["reader"])
}

pub(super) fn acting_in(project: &str, roles: &[&str]) -> TokenContext {
    let project = ProjectRef {
        id: project.to_owned(),
        name: String::new(),
        domain: DomainRef {
            id: String::new(),
            name: String::new(),
        },
    };
    TokenContext::vouched("compute", Scope::Project(project), roles)
}

fn command_line(image: &ImageFacts) -> Result<Option<String>, Refusal> {
    match image.properties.get("os_command_line").filter(|line| !line.is_empty()) {
        Some(line) if line.len() > COMMAND_LINE_BYTES_MAX || line.contains(char::is_control) => {
            Err(Refusal::BadRequest(format!(
                "Image {} cannot boot: its property os_command_line must be one line of at most \
                 {COMMAND_LINE_BYTES_MAX} bytes.",
                image.id
            )))
        }
        line => Ok(line.cloned()),
    }
}

/// The image as a machine of this flavor keeps it, or why it cannot be one of it.
fn bootable(image: &ImageFacts, flavor: &Flavor, layout: DiskLayout) -> Result<Image, Refusal> {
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
        "iso" => DiskFormat::Iso,
        "vmdk" => DiskFormat::Vmdk,
        "vhd" => DiskFormat::Vhd,
        "vhdx" => DiskFormat::Vhdx,
        "vdi" => DiskFormat::Vdi,
        "ami" => DiskFormat::Ami,
        other => {
            return refused(format!(
                "Image {} has disk format {other}, which is not a disk. To boot a kernel or ramdisk, name it in the \
                 property kernel_id or ramdisk_id of a disk image.",
                image.id
            ));
        }
    };
    if !matches!(image.container_format.as_str(), "bare" | "ami") {
        return refused(format!(
            "Image {} has container format {}: servers boot bare and ami. Upload the disk itself as bare.",
            image.id, image.container_format
        ));
    }
    if image.bytes == 0 || (matches!(disk_format, DiskFormat::Raw | DiskFormat::Ami) && image.bytes < SECTOR_BYTES) {
        return refused(format!(
            "Image {} has only {} bytes, less than one disk sector: its download or upload probably failed. Download the \
             file again with `curl -fLO URL`, and create a new image from it with --file.",
            image.id, image.bytes
        ));
    }
    let hardware = hardware::of(&image.properties, layout).map_err(|property| {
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
    // A CD is attached beside the root disk, so it need not fit into it.
    let needed_gib = if disk_format == DiskFormat::Iso {
        1
    } else {
        bytes.div_ceil(GIB)
    };
    let needed_gib = needed_gib.max(image.min_disk_gib);
    let sized_by_image = flavor.disk_gib == 0 && disk_format != DiskFormat::Iso && bytes <= SIZED_BY_IMAGE_BYTES_MAX;
    if flavor.disk_gib < needed_gib && !sized_by_image {
        return refused(format!(
            "Flavor {} is too small for the image: its disk has {} GiB, the image needs {needed_gib}. Choose a larger one.",
            flavor.name, flavor.disk_gib
        ));
    }
    // Conversion expands compressed and shared blocks, at most to the size of its disk.
    let cached_bytes = match disk_format {
        DiskFormat::Raw | DiskFormat::Qcow2 | DiskFormat::Iso => image.bytes,
        _ => image.bytes.max(bytes),
    };
    Ok(Image {
        id: image.id,
        bytes: image.bytes,
        host_gib: cached_bytes.div_ceil(GIB),
        digest: image.digest.clone(),
        disk_format,
        hardware,
        virtual_gib: bytes.div_ceil(GIB),
        min_memory_mib: image.min_memory_mib,
        kernel: None,
        ramdisk: None,
        command_line: None,
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::flavor::FLAVORS;
    use crate::schedule::Amount;

    fn bootable(image: &ImageFacts, flavor: &Flavor) -> Result<Image, Refusal> {
        super::bootable(image, flavor, DiskLayout::default())
    }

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
        let without_disk = Flavor {
            disk_gib: 0,
            ..tiny.clone()
        };
        for (gib, charged) in [(16, Some(16)), (17, None)] {
            let vdi = ImageFacts {
                disk_format: "vdi".into(),
                virtual_bytes: Some(gib * GIB),
                ..facts.clone()
            };
            assert_eq!(bootable(&vdi, &without_disk).ok().map(|image| image.host_gib), charged);
        }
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
            (|facts| facts.disk_format = "aki".into(), "kernel_id"),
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
