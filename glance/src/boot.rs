//! What the compute service needs to boot an image: its attributes, and a ticket for a host to read it. Both work in every
//! process of the cluster, even one that does not serve the API.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use identity::token::TokenContext;
use openstack::Refusal;

use crate::image::{Image, ImageId};
use crate::service::Images;

/// What a machine has to know of its image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootImage {
    /// All of its data is there, and may be read.
    pub active: bool,
    /// What it was declared as, and inspected to be: `raw`, `qcow2` …; empty when nothing was said.
    pub disk_format: String,
    /// What the disk comes in: `bare`, `ova` …; empty when nothing was said.
    pub container_format: String,
    /// Its size in bytes; 0 without data.
    pub size: u64,
    /// The size of the disk that it holds, in bytes.
    pub virtual_size: Option<u64>,
    /// SHA-512 or SHA-256 of its data, in hexadecimal; empty without data.
    pub digest: String,
    /// The smallest disk that a machine of it may have, in GiB.
    pub min_disk_gib: u32,
    /// The least memory that a machine of it may have, in MiB.
    pub min_memory_mib: u32,
    /// Its free-form properties, such as `hw_disk_bus`.
    pub properties: BTreeMap<String, String>,
}

/// A way for a host to read an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostTicket {
    /// The path of its data at the image service.
    pub path: String,
    /// What opens it, in the header [`identity::ticket::TICKET_HEADER`].
    pub ticket: String,
}

impl Images {
    /// An image as `caller` sees it; none when there is no such image, or none that the caller may know of.
    ///
    /// # Errors
    /// When the cluster does not answer.
    pub fn to_boot<'a>(
        &'a self,
        image: &'a str,
        caller: &'a TokenContext,
    ) -> BoxFuture<'a, Result<Option<BootImage>, Refusal>> {
        Box::pin(async move {
            let Some(id) = ImageId::parse(image) else {
                return Ok(None);
            };
            let image = self
                .find(id)
                .await?
                .filter(|image| image.about.is_seen_by(Some(caller)));
            Ok(image.as_ref().map(facts))
        })
    }

    /// The way for `host` to read an image within the next hour. Nothing is asked or written for it.
    #[must_use]
    pub fn ticket(&self, image: &str, host: &str) -> HostTicket {
        HostTicket {
            path: format!("/hosts/images/{image}"),
            ticket: self.identity.image_tickets().make(host, image, self.clock.now_ms()),
        }
    }
}

pub(crate) fn facts(image: &Image) -> BootImage {
    let (about, data) = (&image.about, image.content.state.data());
    BootImage {
        active: data.is_some_and(|data| !data.deactivated),
        disk_format: about.disk_format.clone().unwrap_or_default(),
        container_format: about.container_format.clone().unwrap_or_default(),
        size: image.content.state.bytes(),
        virtual_size: data.map(|data| data.virtual_size),
        digest: data.map(|data| data.hash.clone()).unwrap_or_default(),
        min_disk_gib: about.min_disk,
        min_memory_mib: about.min_ram,
        properties: about.properties.clone(),
    }
}
