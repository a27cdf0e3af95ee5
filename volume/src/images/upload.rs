//! Uploads a snapshot of a volume as an image.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use identity::policy::{Action, Target, allowed};
use identity::token::TokenContext;
use openstack::Refusal;
use serde_json::{Value, json};
use store::BodyError;
use uuid::Uuid;
use volume_disk::{Disk, DiskError, DiskId};

use super::qcow2::{Layout, Piece};
use super::{CopyError, ImageCopier, PIECE_BYTES, PIECES_MAX, count};

/// Prefixes of the metadata that describes only the image that the volume came from.
const NOT_INHERITED: [&str; 4] = ["image_id", "image_name", "img_signature", "owner_specified."];

type Pieces = Box<dyn Iterator<Item = Piece> + Send>;

impl ImageCopier {
    /// Creates the queued image for the action `os-volume_upload_image`. Returns the response's fields about it.
    ///
    /// # Errors
    /// When the request is invalid, or the caller may not create such an image.
    pub async fn create_image(
        &self,
        image: Uuid,
        caller: &TokenContext,
        request: &Value,
        metadata: &BTreeMap<String, String>,
    ) -> Result<Value, Refusal> {
        let unscoped = || Refusal::BadRequest("An image must belong to a project: use a project-scoped token.".into());
        let project = &caller.project().ok_or_else(unscoped)?.id;
        let name = request["image_name"].as_str().filter(|name| !name.trim().is_empty());
        let name = name.ok_or_else(|| Refusal::invalid("image_name", "it must be a non-empty string"))?;
        let mut fields = image_fields(request)?;
        let publicize = (fields["visibility"] == "public").then_some(Action::ImagePublicize);
        let mut actions = [Action::ImageCreate, Action::ImageUpload].into_iter().chain(publicize);
        if let Some(action) = actions.find(|action| !allowed(*action, Some(caller), &Target::project(project))) {
            return Err(Refusal::not_allowed(action));
        }
        let mut response = fields.clone();
        (response["image_id"], response["image_name"]) = (json!(image), json!(name));
        (fields["id"], fields["name"]) = (json!(image), json!(name));
        for name in ["min_disk", "min_ram"] {
            fields[name] = json!(metadata.get(name).and_then(|text| text.parse().ok()).unwrap_or(0_u32));
        }
        let mut properties = metadata.clone();
        properties.retain(|name, _| !NOT_INHERITED.iter().any(|prefix| name.starts_with(prefix)));
        glance::retain_free_properties(&mut properties);
        self.images.create_snapshot(project, &fields, &properties).await?;
        Ok(response)
    }

    /// Fills the image from [`Self::create_image`] with the content of `disk`. Safe to repeat and to cancel.
    ///
    /// # Errors
    /// After [`CopyError::Failed`], the image is deleted.
    pub async fn upload(&self, project: &str, disk: DiskId, image: Uuid) -> Result<(), CopyError> {
        let uploaded = Box::pin(self.fill_image(project, disk, image)).await;
        count("to_image", &uploaded);
        if !matches!(uploaded, Err(CopyError::Retry(_))) {
            self.end_upload(disk, image).await?;
        }
        uploaded
    }

    /// Deletes an upload's snapshot, and its image unless that is complete.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn end_upload(&self, disk: DiskId, image: Uuid) -> Result<(), CopyError> {
        // In this order, a repeated upload ends before it could use the snapshot's id again.
        self.images.settle_snapshot(&image.to_string()).await?;
        Ok(self.disks.delete(disk.child(image.as_u128())).await?)
    }

    async fn fill_image(&self, project: &str, disk: DiskId, image: Uuid) -> Result<(), CopyError> {
        let deleted = || CopyError::Failed(format!("Image {image} was deleted during its upload."));
        let found = self.images.for_volume(image, None).await?.ok_or_else(deleted)?;
        if found.checksum.is_some() {
            return Ok(());
        }
        let snapshot = disk.child(image.as_u128());
        self.disks.snapshot(disk, snapshot).await.map_err(|error| match error {
            DiskError::NotFound => CopyError::Failed("The volume's data no longer exists.".into()),
            error => error.into(),
        })?;
        let _permit = self.uploads.acquire(project).await;
        let disk = self.disks.open_snapshot(snapshot).await?;
        let (size, pieces) = match found.facts.disk_format.as_str() {
            "raw" => raw_file(disk.size()),
            "qcow2" => qcow2_file(&disk).await?,
            _ => {
                return Err(CopyError::Failed(format!(
                    "The disk format of image {image} was changed."
                )));
            }
        };
        let failure = Arc::new(OnceLock::new());
        let written = self
            .images
            .write_data(image, size, body(disk, pieces, failure.clone()))
            .await;
        written.map_err(|refusal| failure.get().cloned().map_or_else(|| refusal.into(), CopyError::from))
    }
}

fn image_fields(request: &Value) -> Result<Value, Refusal> {
    // The first value is the default.
    let choice = |field: &str, values: &[&str]| match &request[field] {
        Value::Null => Ok(json!(values[0])),
        Value::String(value) if values.contains(&value.as_str()) => Ok(json!(value)),
        _ => Err(Refusal::invalid(field, &format!("it must be {}", values.join(" or ")))),
    };
    // The cinder client sends a string.
    let protected = match &request["protected"] {
        Value::Null => Some(false),
        Value::String(text) => text.to_lowercase().parse().ok(),
        other => other.as_bool(),
    };
    Ok(json!({
        "disk_format": choice("disk_format", &["raw", "qcow2"])?,
        "container_format": choice("container_format", &["bare"])?,
        "visibility": choice("visibility", &["private", "shared", "community", "public"])?,
        "protected": protected.ok_or_else(|| Refusal::invalid("protected", "it must be true or false"))?,
    }))
}

fn raw_file(size: u64) -> (u64, Pieces) {
    let offsets = (0..size).step_by(PIECE_BYTES as usize);
    let pieces = offsets.map(move |offset| Piece::Disk(offset..size.min(offset + PIECE_BYTES)));
    (size, Box::new(pieces))
}

async fn qcow2_file(disk: &Disk) -> Result<(u64, Pieces), DiskError> {
    let (mut layout, mut offset) = (Layout::new(disk.size()), 0);
    while offset < disk.size() {
        for extent in disk.extents(offset, disk.size() - offset).await? {
            if extent.data {
                layout.add_data(offset..offset + extent.length);
            }
            offset += extent.length;
        }
    }
    let (size, pieces) = layout.into_file();
    Ok((size, Box::new(pieces)))
}

/// The image service reports any failure of a body as the client's, so `failure` keeps the real error.
fn body(disk: Disk, pieces: Pieces, failure: Arc<OnceLock<DiskError>>) -> store::Body {
    let reads = stream::iter(pieces).map(move |piece| read(disk.clone(), piece));
    Box::pin(reads.buffered(PIECES_MAX).map_err(move |error| BodyError {
        code: "VolumeUnreadable",
        message: failure.get_or_init(|| error).to_string(),
    }))
}

async fn read(disk: Disk, piece: Piece) -> Result<Bytes, DiskError> {
    match piece {
        Piece::Metadata(bytes) => Ok(bytes.into()),
        Piece::Disk(range) => disk.read(range.start, range.end - range.start).await,
    }
}
