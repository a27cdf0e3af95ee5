//! ModifyVolume, and the record of each volume's last change.
//!
//! ```text
//! metadata item `aws:modified` = START_MS ORIGINAL_GIB TARGET_GIB ORIGINAL_TYPE
//! ```

use async_trait::async_trait;
use serde_json::{Value, json};
use volume::{State, Volume};

use super::{SIZES_GIB, TYPE_KEY, VOLUME, Volumes, check_options, named, service, size_gib, type_name, type_of};
use crate::call::Call;
use crate::error::{Error, INVALID, LIMIT, MISSING, Result, STATE};
use crate::kind;
use crate::query::{Batch, FilterNames, Item, Page, Source, timestamp};
use crate::tags::Tags;

const KEY: &str = "aws:modified";
const FILTERS: FilterNames = &[
    ("volume-id", "volumeId"),
    ("modification-state", "modificationState"),
    ("original-size", "originalSize"),
    ("target-size", "targetSize"),
    ("start-time", "startTime"),
];

pub(super) fn document(volume: &Volume, type_name: &str) -> Option<Value> {
    let mut fields = volume.metadata.get(KEY)?.splitn(4, ' ');
    let mut number = || fields.next()?.parse::<u64>().ok();
    let (start_ms, original_gib, target_gib) = (number()?, number()?, number()?);
    let state = match volume.state {
        _ if volume.size_gib >= target_gib => "completed",
        State::Extending { .. } => "modifying",
        _ => "failed",
    };
    Some(json!({
        "volumeId": VOLUME.id(volume.id),
        "modificationState": state,
        "statusMessage": volume.error.as_ref().filter(|_| state == "failed"),
        "progress": if state == "completed" { 100 } else { 0 },
        "startTime": timestamp(start_ms),
        "originalSize": original_gib,
        "targetSize": target_gib,
        "originalVolumeType": fields.next(),
        "targetVolumeType": type_name,
    }))
}

pub(crate) async fn modify(call: &Call<'_>) -> Result<Value> {
    check_options(&call.params)?;
    let (volume, types) = (named(call).await?, service(call).type_names().await?);
    let (original_gib, original_type) = (size_gib(&volume), type_name(&volume, &types));
    let target_gib = call.params.number("Size", SIZES_GIB)?.unwrap_or(original_gib);
    if target_gib < original_gib {
        return Err(Error::invalid(format!(
            "The volume has {original_gib} GiB, and cannot shrink."
        )));
    }
    let (other_type, alias) = type_of(
        call,
        call.params.text("VolumeType").filter(|name| name != original_type),
    )
    .await?;
    if other_type.is_some() || (alias.is_some() && types.contains_key(&volume.volume_type)) {
        return Err(Error::unsupported(
            "A volume's type can change only between gp2, gp3 and standard, which are the same.",
        ));
    }
    call.proceed()?;
    if target_gib > original_gib {
        let is_settled = matches!(volume.status(), "available" | "in-use");
        let codes = [
            (LIMIT, "VolumeLimitExceeded"),
            (MISSING, VOLUME.not_found),
            (INVALID, if is_settled { INVALID } else { STATE }),
        ];
        service(call)
            .extend_volume(volume.id, target_gib, true)
            .await
            .map_err(Error::rename(&codes))?;
    }
    let record = format!("{} {original_gib} {target_gib} {original_type:.200}", call.now_ms());
    let changed = service(call).label_volume(volume.id, |_, metadata| {
        metadata.insert(KEY.to_owned(), record.clone());
        metadata.extend(alias.clone().map(|name| (TYPE_KEY.to_owned(), name)));
        Ok(())
    });
    let volume = changed.await?;
    Ok(json!({ "volumeModification": document(&volume, type_name(&volume, &types)) }))
}

/// The last changes of some volumes.
struct Modifications<'a> {
    volumes: &'a dyn Source,
    must_exist: bool,
}

#[async_trait]
impl Source for Modifications<'_> {
    async fn batch(&self, call: &Call<'_>, after: Option<&str>) -> Result<Batch> {
        let Batch { items: volumes, next } = self.volumes.batch(call, after).await?;
        let mut items = Vec::new();
        for mut volume in volumes {
            match volume.document["_modification"].take() {
                Value::Null if self.must_exist => {
                    let message = format!("The volume {} has not been modified.", volume.id);
                    return Err(Error::new("InvalidVolumeModification.NotFound", message));
                }
                Value::Null => {}
                document => items.push(Item {
                    document,
                    tags: Tags::new(),
                    ..volume
                }),
            }
        }
        Ok(Batch { items, next })
    }
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    let (page, ids) = (
        Page::read(call, FILTERS, false)?,
        VOLUME.take_all(&call.params, VOLUME.ids)?,
    );
    let must_exist = !ids.is_empty();
    let named = kind::named(&Volumes, ids, &page, "volume-id");
    let volumes = named.as_ref().map_or(&Volumes as &dyn Source, |named| named);
    page.respond(call, "volumeModificationSet", &Modifications { volumes, must_exist })
        .await
}
