//! DescribeVolumeStatus. A volume is impaired while some of its data is lost; its other blocks stay readable.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::{VOLUME, Volumes};
use crate::call::Call;
use crate::error::Result;
use crate::kind;
use crate::query::{Batch, FilterNames, Page, Source};

const FILTERS: FilterNames = &[
    ("availability-zone", "availabilityZone"),
    ("volume-status.status", "volumeStatus.status"),
    ("volume-status.details-name", "volumeStatus.details.name"),
    ("volume-status.details-status", "volumeStatus.details.status"),
];

struct Statuses<'a>(&'a dyn Source);

#[async_trait]
impl Source for Statuses<'_> {
    async fn batch(&self, call: &Call<'_>, after: Option<&str>) -> Result<Batch> {
        let mut batch = self.0.batch(call, after).await?;
        for item in &mut batch.items {
            let status = match item.document["status"].as_str() {
                _ if item.document["_isDamaged"] == true => "impaired",
                Some("available" | "in-use") => "ok",
                _ => "insufficient-data",
            };
            item.tags.clear();
            item.document = json!({
                "volumeId": item.id,
                "availabilityZone": item.document["availabilityZone"],
                "volumeStatus": { "status": status, "details": [{ "name": "io-enabled", "status": "passed" }] },
                "eventsSet": [],
                "actionsSet": [],
            });
        }
        Ok(batch)
    }
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    let page = Page::read(call, FILTERS, false)?;
    let named = kind::named(&Volumes, VOLUME.take_all(&call.params, VOLUME.ids)?, &page, "volume-id");
    let volumes = named.as_ref().map_or(&Volumes as &dyn Source, |named| named);
    page.respond(call, "volumeStatusSet", &Statuses(volumes)).await
}
