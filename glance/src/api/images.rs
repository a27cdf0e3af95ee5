//! Creates, shows and deletes image records.

use std::sync::Arc;

use identity::policy::{self, Action, Target};
use openstack::{Answer, Refusal};
use serde_json::Value;

use super::{Call, seen};
use crate::document::{IMPORT_METHODS, STORE, created, shown};
use crate::image::{About, ImageId, Visibility};

pub(super) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (service, caller) = (&call.service, call.caller()?);
    let own = caller.project().map_or("", |project| &project.id);
    let (id, about) = created(&call.body, own, service.clock.now_ms())?;
    if about.owner.is_empty() {
        return Err(Refusal::BadRequest(
            "An image must belong to a project: set 'owner', or use a project-scoped token.".into(),
        ));
    }
    call.allow(&Target::project(&about.owner))?;
    check_publicity(&call, &about)?;
    let id = id.unwrap_or_else(|| ImageId::draw(&*service.rng));
    let image = service.create(id, about).await?;
    let made = Answer::created(Value::Object(shown(&image)));
    let made = made.with("location", format!("{}/v2/images/{id}", call.base));
    let made = made.with("openstack-image-import-methods", IMPORT_METHODS.join(","));
    Ok(made.with("openstack-image-store-ids", STORE))
}

/// Whether the caller may let so many see an image.
pub(super) fn check_publicity(call: &Call, about: &About) -> Result<(), Refusal> {
    let public = about.visibility == Visibility::Public;
    if public && !policy::allowed(Action::ImagePublicize, call.caller.as_deref(), &Target::default()) {
        return Err(Refusal::Forbidden(
            "Only cluster administrators can make images public; use shared or private visibility instead.".into(),
        ));
    }
    Ok(())
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(Value::Object(shown(&seen(&call).await?))))
}

pub(super) async fn remove(call: Arc<Call>) -> Result<Answer, Refusal> {
    let image = seen(&call).await?;
    if let Some(name) = &image.about.name {
        call.deleting(name);
    }
    let check = |image: &crate::image::Image| {
        call.allow(&Target::project(&image.about.owner))?;
        if image.about.protected {
            let id = image.id;
            return Err(Refusal::Forbidden(format!(
                "Image {id} is protected and cannot be deleted."
            )));
        }
        Ok(())
    };
    call.service.remove(image.id, check).await?;
    Ok(Answer::nothing())
}
