//! Images for snapshots: the compute service creates one, and a host uploads its data.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use openstack::Refusal;
use serde_json::Value;

use crate::boot::HostTicket;
use crate::document::{check_may_say, check_said, created, declared, is_own, say};
use crate::image::{Image, ImageId};
use crate::service::Images;

impl Images {
    /// Creates a queued image of `project`. `fields` is a body for `POST /v2/images`, and is trusted. `properties` come from
    /// a user, so they cannot set fields such as the owner or the visibility. A protected image is that of a shelved server.
    ///
    /// # Errors
    /// When a property is invalid, or the project may have no more images.
    pub fn create_snapshot<'a>(
        &'a self,
        project: &'a str,
        fields: &'a Value,
        properties: &'a BTreeMap<String, String>,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            let (id, mut about) = created(fields, project, self.clock.now_ms())?;
            for (name, value) in properties {
                if is_own(name) || check_may_say(name).is_err() {
                    return Err(Refusal::invalid(
                        "metadata",
                        &format!("'{name}' is reserved by the image service"),
                    ));
                }
                say(&mut about, name, &value.as_str().into())?;
            }
            about.shelved = about.protected;
            check_said(&about)?;
            declared(&about)?;
            let id = id.ok_or_else(|| Refusal::invalid("id", "it is missing"))?;
            self.create(id, about).await.map(drop)
        })
    }

    /// Deletes the image of a snapshot that has ended, unless it has its data.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub fn settle_snapshot<'a>(&'a self, image: &'a str) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            let Some(id) = ImageId::parse(image) else {
                return Ok(());
            };
            let is_empty = |image: &Image| match image.content.state.data() {
                None => Ok(()),
                Some(_) => Err(Refusal::Forbidden("The snapshot is complete.".into())),
            };
            match self.remove(id, is_empty).await {
                Ok(()) | Err(Refusal::NotFound(_) | Refusal::Forbidden(_)) => Ok(()),
                Err(refusal) => Err(refusal),
            }
        })
    }

    /// Lets `host` begin to upload this image's data within the next hour.
    #[must_use]
    pub fn upload_ticket(&self, image: &str, host: &str) -> HostTicket {
        let tickets = self.identity.image_tickets().for_uploads();
        HostTicket {
            ticket: tickets.make(host, image, self.clock.now_ms()),
            ..self.ticket(image, host)
        }
    }
}
