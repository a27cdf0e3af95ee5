//! A new server's `imageRef` and `block_device_mapping_v2`: what it boots, and which volumes it has.

use compute_protocol::Choice;
use openstack::Refusal;
use openstack::fields::ReadField;
use serde_json::Value;
use uuid::Uuid;
use volume::{NewVolume, Source};

use super::Call;
use super::attributes::device_tag;
use super::check::{Fields, no_more_fields, number, truth};
use super::local_disks::LocalDisk;
use super::order::not_yet;
use super::version::Version;
use super::volume_attachments::available;
use crate::image::{MAPPINGS_PROPERTY, bootable_volume};
use crate::rows::Image;
use crate::servers::Order;
use crate::volumes::{BlockDevice, ROOT_DEVICE, check_volumes, device_name, for_nova, free_device, same_device};

const FIELD: &str = "block_device_mapping_v2";
/// The fields of a mapping, with their first microversion.
const FIELDS: [(&str, u16); 16] = [
    ("boot_index", 1),
    ("delete_on_termination", 1),
    ("destination_type", 1),
    ("device_name", 1),
    ("device_type", 1),
    ("disk_bus", 1),
    ("guest_format", 1),
    ("image_id", 1),
    ("no_device", 1),
    ("snapshot_id", 1),
    ("source_type", 1),
    ("uuid", 1),
    ("volume_id", 1),
    ("volume_size", 1),
    ("tag", 32),
    ("volume_type", 67),
];
const LEGACY_FIELD: &str = "block_device_mapping";
const LEGACY_FIELDS: [&str; 6] = [
    "delete_on_termination",
    "device_name",
    "no_device",
    "snapshot_id",
    "volume_id",
    "volume_size",
];
/// Volumes of all servers of one request.
const REQUEST_VOLUMES_MAX: usize = 200;

/// The disks that a request asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Disks {
    /// `imageRef`.
    pub(crate) image: Option<Uuid>,
    volumes: Vec<Requested>,
    local: Vec<LocalDisk>,
    /// Devices to leave out of the image's mappings.
    omitted: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Requested {
    /// `Source::Volume` is attached itself, not cloned.
    source: Source,
    size_gib: Option<u64>,
    volume_type: Option<String>,
    device: Option<String>,
    tag: Option<String>,
    bus: Option<String>,
    boot: bool,
    delete_on_termination: bool,
}

pub(super) fn invalid(why: &str) -> Refusal {
    Refusal::invalid(FIELD, why)
}

/// Clients send null or an empty string for what they leave out.
pub(super) fn given<'a>(fields: &'a Fields, field: &str) -> Option<&'a Value> {
    fields.get(field).filter(|value| !value.is_null() && *value != "")
}

pub(super) fn text<'a>(fields: &'a Fields, field: &str) -> Result<Option<&'a str>, Refusal> {
    let text = given(fields, field).map(Value::as_str);
    text.map(|text| text.ok_or_else(|| Refusal::invalid(field, "it must be a string")))
        .transpose()
}

pub(super) fn flag(fields: &Fields, field: &str) -> Result<Option<bool>, Refusal> {
    fields.read_nonempty(field, truth)
}

fn source(mapping: &Fields) -> Result<Source, Refusal> {
    let id = |alias| {
        let id = given(mapping, "uuid")
            .or(given(mapping, alias))
            .and_then(|id| id.as_str()?.parse().ok());
        id.ok_or_else(|| Refusal::invalid("uuid", "it must be the id of the mapping's source"))
    };
    match text(mapping, "source_type")? {
        Some("blank") if given(mapping, "uuid").is_none() => Ok(Source::Blank),
        Some("image") => id("image_id").map(Source::Image),
        Some("snapshot") => id("snapshot_id").map(Source::Snapshot),
        Some("volume") => id("volume_id").map(Source::Volume),
        _ => Err(Refusal::invalid(
            "source_type",
            "it must be image, snapshot or volume with a uuid, or blank without",
        )),
    }
}

pub(super) fn boot_index(mapping: &Fields) -> Result<Option<i64>, Refusal> {
    let index = given(mapping, "boot_index").map(|value| value.as_i64().or_else(|| value.as_str()?.parse().ok()));
    index
        .map(|index| index.ok_or_else(|| Refusal::invalid("boot_index", "it must be an integer")))
        .transpose()
}

pub(super) fn size(mapping: &Fields) -> Result<Option<u64>, Refusal> {
    mapping.read_nonempty("volume_size", |field, size| number(field, size, 1))
}

/// Legacy mappings in today's format. The device's name says which one boots.
fn from_legacy(list: &Value) -> Result<Value, Refusal> {
    let refused = || {
        Refusal::invalid(
            LEGACY_FIELD,
            "it must list objects with either volume_id or snapshot_id",
        )
    };
    let convert = |mapping: &Value| {
        let mut mapping = mapping.as_object().ok_or_else(refused)?.clone();
        no_more_fields(&mapping, |field| LEGACY_FIELDS.contains(&field))?;
        let source = match (given(&mapping, "volume_id"), given(&mapping, "snapshot_id")) {
            (Some(_), None) => Some("volume"),
            (None, Some(_)) => Some("snapshot"),
            (None, None) if flag(&mapping, "no_device")? == Some(true) => None,
            _ => return Err(refused()),
        };
        mapping.insert("source_type".into(), source.into());
        Ok(Value::Object(mapping))
    };
    list.as_array().ok_or_else(refused)?.iter().map(convert).collect()
}

impl Requested {
    fn read(mapping: &Fields, source: Source, device: Option<String>) -> Result<Self, Refusal> {
        not_yet(
            mapping,
            "guest_format",
            "volumes are not formatted: create the file system in the guest",
        )?;
        let is_root = device.as_ref().is_some_and(|name| same_device(name, ROOT_DEVICE));
        let requested = Self {
            source,
            size_gib: size(mapping)?,
            volume_type: text(mapping, "volume_type")?.map(str::to_owned),
            device,
            tag: device_tag(mapping)?,
            bus: text(mapping, "disk_bus")?.map(str::to_owned),
            boot: boot_index(mapping)?.map_or(is_root, |index| index == 0),
            delete_on_termination: flag(mapping, "delete_on_termination")?.unwrap_or(false),
        };
        match requested.source {
            Source::Blank | Source::Image(_) if requested.size_gib.is_none() => {
                Err(invalid("a blank volume or one from an image needs a volume_size"))
            }
            Source::Volume(_) if requested.volume_type.is_some() => {
                Err(invalid("an existing volume keeps its volume_type"))
            }
            _ => Ok(requested),
        }
    }

    async fn look_up(&self, call: &Call, project: &str, order: &Order) -> Result<volume::Volume, Refusal> {
        match self.source {
            Source::Volume(_) if order.count.1 > 1 => Err(invalid("several servers cannot share a volume")),
            Source::Volume(id) => available(call, project, id).await,
            source => {
                let new = NewVolume {
                    size_gib: self.size_gib,
                    source,
                    volume_type: self.volume_type.clone(),
                    ..NewVolume::default()
                };
                call.service
                    .volumes()?
                    .prepare_volume(call.caller()?, call.service.ledger.new_id(), new)
                    .await
            }
        }
    }
}

impl Disks {
    pub(super) fn read(server: &Fields, version: Version) -> Result<Self, Refusal> {
        let image = text(server, "imageRef")?.map(str::parse).transpose();
        let image = image.map_err(|_| Refusal::invalid("imageRef", "it is not a valid image id"))?;
        let mut disks = Self {
            image,
            ..Self::default()
        };
        if let Some(list) = given(server, LEGACY_FIELD).filter(|list| !list.as_array().is_some_and(Vec::is_empty)) {
            not_yet(server, FIELD, "it cannot be combined with block_device_mapping")?;
            disks.add_all(&from_legacy(list)?, version)?;
        } else if let Some(list) = server.get(FIELD) {
            disks.add_all(list, version)?;
        }
        if image.is_none() && !disks.volumes.iter().any(|volume| volume.boot) {
            return Err(Refusal::BadRequest(
                "Missing imageRef attribute: give an image, or a volume with boot_index 0.".into(),
            ));
        }
        Ok(disks)
    }

    pub(super) fn restoring(mut self, backups: &[volume::Backup]) -> Self {
        for (volume, backup) in self.volumes.iter_mut().zip(backups) {
            (volume.source, volume.size_gib) = (Source::Backup(backup.id), None);
        }
        self
    }

    fn check_volumes(&self) -> Result<(), Refusal> {
        check_volumes(self.volumes.iter().map(|volume| (volume.boot, volume.tag.as_deref())))
    }

    fn add_all(&mut self, list: &Value, version: Version) -> Result<(), Refusal> {
        for mapping in list.as_array().ok_or_else(|| invalid("it must be a list"))? {
            let mapping = mapping
                .as_object()
                .ok_or_else(|| invalid("each entry must be an object"))?;
            no_more_fields(mapping, |field| {
                FIELDS.iter().any(|&(name, first)| name == field && version.0 >= first)
            })?;
            let device = text(mapping, "device_name")?
                .map(|name| device_name("device_name", name))
                .transpose()?;
            if flag(mapping, "no_device")? == Some(true) {
                self.omitted
                    .push(device.ok_or_else(|| invalid("no_device needs a device_name"))?);
                continue;
            }
            if text(mapping, "device_type")?.is_some_and(|kind| kind != "disk") {
                return Err(Refusal::invalid("device_type", "it must be disk"));
            }
            match (source(mapping)?, text(mapping, "destination_type")?) {
                (Source::Image(image), None | Some("local")) if self.image != Some(image) => {
                    return Err(invalid("a local disk can only come from the image of imageRef"));
                }
                (source @ Source::Image(_), None | Some("local")) | (source @ Source::Blank, Some("local")) => {
                    not_yet(
                        mapping,
                        "tag",
                        "a local disk has no serial number to find it by; tag volumes only",
                    )?;
                    let disk = LocalDisk::read(mapping, source != Source::Blank)?;
                    if self.local.iter().any(|other| other.role == disk.role) {
                        return Err(invalid("a server has at most one local root, ephemeral and swap disk"));
                    }
                    self.local.push(disk);
                }
                (source, Some("volume")) | (source @ (Source::Volume(_) | Source::Snapshot(_)), None) => {
                    self.volumes.push(Requested::read(mapping, source, device)?);
                }
                _ => {
                    return Err(invalid(
                        "destination_type must be volume, or local for a disk of the flavor",
                    ));
                }
            }
            if self.volumes.iter().filter(|volume| volume.boot).count() > 1 {
                return Err(invalid("only one entry can have boot_index 0; give the others -1"));
            }
            self.check_volumes()?;
        }
        Ok(())
    }

    /// The image of a volume-backed server has no data, and names snapshots. The request's own mappings override them.
    async fn inherit(&mut self, call: &Call, project: &str, id: Uuid) -> Result<(), Refusal> {
        let image = call.service.visible_image(call.caller()?, id).await?;
        let image = image.filter(|image| image.active && image.bytes == 0);
        let Some(property) = image.as_ref().and_then(|image| image.properties.get(MAPPINGS_PROPERTY)) else {
            return Ok(());
        };
        let mut inherited = Self::default();
        let read = inherited.add_all(&serde_json::from_str(property).unwrap_or_default(), Version::MAX);
        if read.is_err() {
            return Err(Refusal::BadRequest(format!(
                "Image {id} has an invalid property {MAPPINGS_PROPERTY}."
            )));
        }
        inherited.volumes.retain(|volume| {
            let mut named = self
                .volumes
                .iter()
                .filter_map(|own| own.device.as_ref())
                .chain(&self.omitted);
            let is_named = volume
                .device
                .as_ref()
                .is_some_and(|device| named.any(|name| same_device(name, device)));
            !(is_named || (volume.boot && self.volumes.iter().any(|own| own.boot)))
        });
        // The image's owner must neither use an administrator's rights, nor boot its own code beside the caller's data.
        for volume in &inherited.volumes {
            let is_allowed = match volume.source {
                Source::Blank => true,
                Source::Image(_) | Source::Volume(_) | Source::Backup(_) => false,
                Source::Snapshot(snapshot) => {
                    let found = call.service.volumes()?.snapshot(snapshot).await?;
                    found.is_some_and(|found| found.project == project)
                }
            };
            if !is_allowed {
                return Err(Refusal::BadRequest(format!(
                    "Image {id} cannot boot: its property {MAPPINGS_PROPERTY} may only name existing volume snapshots of \
                     this project. To share a volume's data, upload the volume as an image."
                )));
            }
        }
        self.volumes.extend(inherited.volumes);
        self.local.extend(inherited.local);
        self.image = None;
        self.check_volumes()
    }

    /// Checks every source, puts the volumes into the order, and returns what the servers boot. Nothing is stored.
    pub(super) async fn resolve(mut self, call: &Call, project: &str, order: &mut Order) -> Result<Image, Refusal> {
        if let Some(image) = self.image {
            self.inherit(call, project, image).await?;
        }
        if !self.volumes.is_empty() {
            call.service.require_upgraded().await?;
        }
        if self.volumes.len() * order.count.1 > REQUEST_VOLUMES_MAX {
            return Err(invalid(&format!(
                "one request can create at most {REQUEST_VOLUMES_MAX} volumes"
            )));
        }
        self.volumes.sort_by_key(|volume| !volume.boot);
        let mut volumes = Vec::new();
        for requested in &self.volumes {
            volumes.push(requested.look_up(call, project, order).await.map_err(for_nova)?);
        }
        let root = self.volumes.iter().zip(&volumes).find(|(requested, _)| requested.boot);
        let image = match (root, self.image) {
            (None, Some(image)) => call.service.image_for(call, project, image, &order.flavor).await?,
            // Nothing boots from it until a system is installed, for instance from a rescue image.
            (Some((requested, root)), Some(image)) if requested.source == Source::Blank => {
                let hardware = call
                    .service
                    .image_for(call, project, image, &order.flavor)
                    .await?
                    .hardware;
                let mut root = root.clone();
                root.bootable = true;
                Image {
                    hardware,
                    ..bootable_volume(&root, &order.flavor, call.service.disk_layout())?
                }
            }
            // A server has booted from it, whatever its flag says.
            (Some((requested, root)), None) if matches!(requested.source, Source::Backup(_)) => {
                let mut root = root.clone();
                root.bootable = true;
                bootable_volume(&root, &order.flavor, call.service.disk_layout())?
            }
            (Some((_, root)), image) if image.is_none() || image == crate::image::source_image(root) => {
                bootable_volume(root, &order.flavor, call.service.disk_layout())?
            }
            _ => return Err(invalid("a server boots either imageRef or a volume with boot_index 0")),
        };
        let mut taken: Vec<String> = self.volumes.iter().filter_map(|volume| volume.device.clone()).collect();
        for (requested, volume) in self.volumes.iter().zip(volumes) {
            if let Some(own) = taken.iter().position(|name| Some(name) == requested.device.as_ref()) {
                taken.remove(own);
            }
            let device = match (requested.device.as_deref(), requested.boot) {
                (name, true) => name.unwrap_or(ROOT_DEVICE).to_owned(),
                (name, false) => free_device(name, &taken, image.hardware, &order.flavor)
                    .map_err(|why| Refusal::BadRequest(why.to_string()))?,
            };
            taken.push(device.clone());
            order.volumes.push(BlockDevice {
                volume,
                is_new: !matches!(requested.source, Source::Volume(_)),
                device,
                tag: requested.tag.clone(),
                boot: requested.boot,
                delete_on_termination: requested.delete_on_termination,
            });
        }
        for disk in &self.local {
            disk.check(&order.flavor, image.hardware.disk_bus.name())?;
        }
        let bus = |volume: &Requested| {
            if volume.boot {
                image.hardware.disk_bus.name()
            } else {
                image.hardware.volume_bus.name()
            }
        };
        match self
            .volumes
            .iter()
            .find(|volume| volume.bus.as_ref().is_some_and(|name| name != bus(volume)))
        {
            Some(volume) => Err(Refusal::invalid(
                "disk_bus",
                &format!("the bus of this volume is {}", bus(volume)),
            )),
            None => Ok(image),
        }
    }
}
