//! Imports staged data. One log entry activates the image, records the task and releases the quota. No data is copied.

use std::ops::ControlFlow::{Break, Continue};

use ledger::retry_from;
use openstack::Refusal;

use crate::image::{Content, Image};
use crate::rows;
use crate::service::{Images, busy};
use crate::state::Event;
use crate::task::{Task, TaskId, noted};

impl Images {
    /// Makes a staged image active, if `check` allows it.
    pub(crate) async fn import_staged(
        &self,
        image: Image,
        task: &Task,
        check: impl Fn(&Image) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let (id, check) = (image.id, &check);
        let attempt = |image: Image| async move {
            check(&image)?;
            let state = image.content.state.after(Event::Import);
            let state = state.map_err(|_| not_staged(&image))?;
            let since_ms = self.clock.now_ms();
            let mut changes = rows::moved(&image, &Content::new(state, since_ms));
            changes.extend(self.released(id).await?);
            changes.extend(noted(TaskId::draw(since_ms, &*self.rng), id, task));
            match self.change(changes, None).await {
                Ok(_) => Ok(Break(())),
                Err(error) => self.found_again(id, error).await.map(Continue),
            }
        };
        retry_from(image, || busy(id), attempt).await
    }
}

fn not_staged(image: &Image) -> Refusal {
    let (id, status) = (image.id, image.content.state.status());
    let why = match status {
        "queued" => "stage its data first (PUT /v2/images/ID/stage)",
        "uploading" => "its upload is still in progress",
        _ => "only staged data can be imported",
    };
    Refusal::Conflict(format!("Image {id} is {status}: {why}."))
}
