//! The block device mappings of RunInstances, as Nova's. A mapping of the root device makes the instance boot from a volume.

use std::collections::BTreeMap;

use compute::VolumeLabels;
use serde_json::{Value, json};

use crate::call::Call;
use crate::error::{Error, Result};
use crate::images::IMAGE;
use crate::query::{Item, Params};
use crate::tags::Tags;
use crate::volumes;
use crate::volumes::snapshots::{SNAPSHOT, Snapshots};

/// What AWS's images call their root device.
const ROOT_DEVICES: [&str; 4] = [super::ROOT_DEVICE, "/dev/xvda", "/dev/sda", "/dev/sda1"];

#[derive(Default)]
pub(super) struct Mappings {
    /// `block_device_mapping_v2`.
    pub(super) list: Vec<Value>,
    pub(super) labels: BTreeMap<String, VolumeLabels>,
}

/// Each new volume gets `tags`.
pub(super) async fn read(call: &Call<'_>, image: &Item, tags: &Tags) -> Result<Mappings> {
    let mut mappings = Mappings::default();
    let inherited = image.document["blockDeviceMapping"]
        .as_array()
        .map_or(&[][..], Vec::as_slice);
    for given in call.params.items("BlockDeviceMapping")? {
        let device = volumes::device(&given, "DeviceName")?;
        if given.text("VirtualName").is_some() {
            return Err(Error::unsupported(
                "Leave VirtualName out: an instance always has the local disks of its type.",
            ));
        }
        let is_root = ROOT_DEVICES.contains(&device.as_str());
        let in_image = if is_root {
            image.document["rootDeviceName"].clone()
        } else {
            json!(device)
        };
        let defaults = inherited
            .iter()
            .find(|mapping| mapping["deviceName"] == in_image)
            .map(|mapping| &mapping["ebs"]);
        if given.raw("NoDevice").is_some() {
            if is_root {
                return Err(Error::new(
                    "InvalidBlockDeviceMapping",
                    "The root device cannot be left out.",
                ));
            }
            mappings.list.push(json!({ "device_name": device, "no_device": true }));
            continue;
        }
        let (mut mapping, labels) = volume(call, &given.within("Ebs"), defaults.unwrap_or(&Value::Null), tags).await?;
        if is_root && mapping["uuid"].is_null() {
            (mapping["source_type"], mapping["uuid"]) = ("image".into(), json!(IMAGE.parse(&image.id)?));
        }
        (mapping["boot_index"], mapping["device_name"]) = (json!(if is_root { 0 } else { -1 }), json!(device));
        mappings.list.push(mapping);
        mappings.labels.insert(device, labels);
    }
    Ok(mappings)
}

/// `defaults` is what the image has for the same device.
async fn volume(call: &Call<'_>, ebs: &Params, defaults: &Value, tags: &Tags) -> Result<(Value, VolumeLabels)> {
    volumes::check_options(ebs)?;
    ebs.only(&[("EbsCardIndex", "0")])?;
    let snapshot = ebs
        .text("SnapshotId")
        .or(defaults["snapshotId"].as_str().map(str::to_owned));
    let snapshot = snapshot.map(|id| SNAPSHOT.parse(&id)).transpose()?;
    let mut size_gib = ebs.number("VolumeSize", volumes::SIZES_GIB)?;
    match snapshot {
        Some(id) => drop(call.resource(&Snapshots, id).await?),
        None => {
            size_gib = Some(
                size_gib
                    .or(defaults["volumeSize"].as_u64())
                    .ok_or_else(|| ebs.missing("VolumeSize"))?,
            )
        }
    }
    let (volume_type, alias) = volumes::type_of(call, ebs.text("VolumeType")).await?;
    let mapping = json!({
        "source_type": if snapshot.is_some() { "snapshot" } else { "blank" },
        "destination_type": "volume",
        "uuid": snapshot,
        "volume_size": size_gib,
        "volume_type": volume_type,
        "delete_on_termination": ebs.flag("DeleteOnTermination")?.or(defaults["deleteOnTermination"].as_bool()).unwrap_or(true),
    });
    Ok((mapping, volumes::labels(tags.clone(), alias)))
}
