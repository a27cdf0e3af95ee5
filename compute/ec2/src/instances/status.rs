//! DescribeInstanceStatus. Halo does not probe guests: both checks say whether the host that reported the VM running is up.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::{INSTANCE, Instances};
use crate::call::Call;
use crate::error::Result;
use crate::kind;
use crate::query::{Batch, FilterNames, Page, Source};

const FILTERS: FilterNames = &[
    ("availability-zone", "availabilityZone"),
    ("instance-state-name", "instanceState.name"),
    ("instance-state-code", "instanceState.code"),
    ("instance-status.status", "instanceStatus.status"),
    ("system-status.status", "systemStatus.status"),
];

struct Statuses<'a>(&'a dyn Source);

#[async_trait]
impl Source for Statuses<'_> {
    async fn batch(&self, call: &Call<'_>, after: Option<&str>) -> Result<Batch> {
        let mut batch = self.0.batch(call, after).await?;
        for item in &mut batch.items {
            let instance = &item.document;
            let (system, guest) = match (
                instance["instanceState"]["name"] == "running",
                instance["_isHostUp"] == true,
            ) {
                (true, true) => ("ok", "ok"),
                (true, false) => ("impaired", "insufficient-data"),
                (false, _) => ("not-applicable", "not-applicable"),
            };
            item.tags.clear();
            item.document = json!({
                "instanceId": item.id,
                "availabilityZone": instance["placement"]["availabilityZone"],
                "instanceState": instance["instanceState"],
                "systemStatus": { "status": system },
                "instanceStatus": { "status": guest },
            });
        }
        Ok(batch)
    }
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    let (mut page, ids) = (
        Page::read(call, FILTERS, false)?,
        INSTANCE.take_all(&call.params, INSTANCE.ids)?,
    );
    if call.params.flag("IncludeAllInstances")? != Some(true) {
        page.filters.require("instanceState.name", ["running".to_owned()]);
    }
    let named = kind::named(&Instances, ids, &page, "instance-id");
    let instances = named.as_ref().map_or(&Instances as &dyn Source, |named| named);
    page.respond(call, "instanceStatusSet", &Statuses(instances)).await
}
