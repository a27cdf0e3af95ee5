//! What the volume service needs to copy an image to a volume, and a volume to an image. It authorizes its own callers.

use std::collections::BTreeMap;
use std::ops::Range;

use futures::future::BoxFuture;
use identity::policy::{Action, allowed};
use identity::token::TokenContext;
use openstack::Refusal;
use store::{Body, BodyStream, StoreError, VersionSelector};
use uuid::Uuid;

use crate::boot::{BootImage, facts};
use crate::document::{check_may_say, declared, is_own};
use crate::image::{Image, ImageId};
use crate::service::{Images, key_of, no_such};
use crate::state::Way;

/// The project whose share of the store's memory these reads use.
const READER: &str = ":volume-images";

/// An image with the fields that a volume records about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeImage {
    /// Its formats, sizes and properties.
    pub facts: BootImage,
    /// Empty if it has none.
    pub name: String,
    /// The MD5 of its data; none until the upload is complete.
    pub checksum: Option<String>,
}

impl Images {
    /// Looks up an image. With a `caller`, only one that this caller may download.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub fn for_volume<'a>(
        &'a self,
        image: Uuid,
        caller: Option<&'a TokenContext>,
    ) -> BoxFuture<'a, Result<Option<VolumeImage>, Refusal>> {
        Box::pin(async move {
            let readable = |image: &Image| {
                caller.is_none() || allowed(Action::ImageDownload, caller, &image.about.read_as(caller))
            };
            let image = self.find(id_of(image)).await?.filter(readable);
            Ok(image.map(|image| VolumeImage {
                facts: facts(&image),
                checksum: image.content.state.data().map(|data| data.md5.clone()),
                name: image.about.name.unwrap_or_default(),
            }))
        })
    }

    /// Reads the part of `range` that lies within an image's data.
    ///
    /// # Errors
    /// `NoSuchKey` when the image was deleted.
    pub fn read_data(&self, image: Uuid, range: Range<u64>) -> BoxFuture<'_, Result<BodyStream, StoreError>> {
        Box::pin(async move {
            let (cx, bucket, key) = (self.request_for(READER), self.bucket().await?, key_of(id_of(image)));
            let reader = self.store.open_object(&cx, bucket, &key, VersionSelector::Latest);
            Ok(reader.await?.read(range))
        })
    }

    /// Uploads a queued image's data, with the same inspection and quotas as a client's upload.
    ///
    /// # Errors
    /// Those of `PUT /v2/images/{id}/file`.
    pub fn write_data(&self, image: Uuid, size: u64, body: Body) -> BoxFuture<'_, Result<(), Refusal>> {
        Box::pin(async move {
            let found = self.find(id_of(image)).await?;
            let image = found.ok_or_else(|| no_such(&image.to_string()))?;
            if size > self.options.image_bytes_max {
                return Err(self.too_large());
            }
            let declared = declared(&image.about)?;
            self.upload(image, Way::Upload, declared, Some(size), body).await
        })
    }
}

/// Removes the names that are fields of the Image API, or reserved by it.
pub fn retain_free_properties(properties: &mut BTreeMap<String, String>) {
    properties.retain(|name, _| !is_own(name) && check_may_say(name).is_ok());
}

fn id_of(image: Uuid) -> ImageId {
    ImageId::from_bytes(image.into_bytes())
}
