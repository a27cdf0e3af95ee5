//! Updates to an image's metadata: patches, tags, deactivation and reactivation.

use std::sync::Arc;

use http::header::CONTENT_TYPE;
use identity::policy::Target;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::images::check_publicity;
use super::{Call, changeable, seen};
use crate::document::{check_said, shown, tags};
use crate::image::{About, Image};
use crate::patch::{Form, Patch};
use crate::rows::is_relied_on;
use crate::state::{Event, State};

pub(super) async fn patch(call: Arc<Call>) -> Result<Answer, Refusal> {
    let image = changeable(&call).await?;
    let form = Form::of(call.header(CONTENT_TYPE.as_str()).unwrap_or_default())?;
    let patch = Patch::parse(form, &call.body)?;
    let change = |image: &Image| {
        check_holder(&call, image)?;
        let about = patch.applied(&image.about)?;
        check_change(&call, image, &about)?;
        Ok(about)
    };
    let image = call.service.retell(image, change).await?;
    Ok(Answer::ok(Value::Object(shown(&image))))
}

/// Whether an image may become what is said about it now.
fn check_change(call: &Call, image: &Image, about: &About) -> Result<(), Refusal> {
    let now = &image.about;
    if about.owner != now.owner {
        call.allow(&Target::project(&about.owner))?;
    }
    if now.shelved && now.protected && !about.protected && !call.caller.as_ref().is_some_and(|caller| caller.is_admin())
    {
        return Err(Refusal::Forbidden(
            "The image is the disk of a shelved server. Unshelve or delete that server instead.".into(),
        ));
    }
    if about.visibility != now.visibility {
        check_publicity(call, about)?;
    }
    check_relied_on(image, about)
}

/// Bytes were inspected as what they were declared to be, and count for whom they belonged to when they came.
fn check_relied_on(image: &Image, about: &About) -> Result<(), Refusal> {
    let (now, state) = (&image.about, &image.content.state);
    if !is_relied_on(now, about) || *state == State::Queued {
        return Ok(());
    }
    for (field, same) in [
        ("disk_format", about.disk_format == now.disk_format),
        ("container_format", about.container_format == now.container_format),
    ] {
        if !same {
            return Err(Refusal::Forbidden(format!(
                "Attribute {field} can be only replaced for a queued image."
            )));
        }
    }
    if state.data().is_none() {
        return Err(Refusal::Conflict(
            "The image's owner can be changed only after its upload has finished.".into(),
        ));
    }
    Ok(())
}

fn check_holder(call: &Call, image: &Image) -> Result<(), Refusal> {
    call.allow(&Target::project(&image.about.owner))
}

pub(super) async fn tag(call: Arc<Call>) -> Result<Answer, Refusal> {
    let image = changeable(&call).await?;
    let added = tags(&json!([call.parameter("tag")]))?;
    let change = |image: &Image| {
        check_holder(&call, image)?;
        let mut about = image.about.clone();
        about.tags.extend(added.clone());
        check_said(&about)?;
        Ok(about)
    };
    call.service.retell(image, change).await?;
    Ok(Answer::nothing())
}

pub(super) async fn untag(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (image, tag) = (changeable(&call).await?, call.parameter("tag"));
    let change = |image: &Image| {
        check_holder(&call, image)?;
        let mut about = image.about.clone();
        if about.tags.remove(tag) {
            Ok(about)
        } else {
            Err(Refusal::NotFound(format!("Image {} has no tag '{tag}'.", image.id)))
        }
    };
    call.service.retell(image, change).await?;
    Ok(Answer::nothing())
}

pub(super) async fn deactivate(call: Arc<Call>) -> Result<Answer, Refusal> {
    turn(&call, Event::Deactivate).await
}

pub(super) async fn reactivate(call: Arc<Call>) -> Result<Answer, Refusal> {
    turn(&call, Event::Reactivate).await
}

async fn turn(call: &Call, event: Event) -> Result<Answer, Refusal> {
    let image = seen(call).await?;
    call.service
        .turn(image, &event, |image| check_holder(call, image))
        .await?;
    Ok(Answer::nothing())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::image::{Content, ImageId, Versions};
    use crate::state::{Attempt, Data, Way};

    #[test]
    fn what_bytes_were_taken_for_stays() {
        let image = |state| Image {
            id: ImageId::from_bytes([1; 16]),
            about: About::new("p", 0),
            content: Content::new(state, 0),
            versions: Versions::default(),
        };
        let attempt = Attempt::draw(&clock::SeededRng::new(1));
        let data = Data {
            attempt,
            size: 0,
            virtual_size: 0,
            md5: String::new(),
            hash_algo: String::new(),
            hash: String::new(),
            deactivated: false,
            staged: false,
        };
        let staged = Data {
            staged: true,
            ..data.clone()
        };
        let way = Way::Upload;
        let [queued, saving, active] = [State::Queued, State::Saving { attempt, way }, State::Active(data)].map(image);
        let staged = image(State::Active(staged));
        let format = About {
            disk_format: Some("raw".into()),
            ..About::new("p", 0)
        };
        let (name, owner) = (
            About {
                name: Some("x".into()),
                ..About::new("p", 0)
            },
            About::new("q", 0),
        );
        for (image, about, status) in [
            (&queued, &format, None),
            (&saving, &format, Some(403)),
            (&active, &format, Some(403)),
            (&queued, &owner, None),
            (&saving, &owner, Some(409)),
            (&active, &owner, None),
            (&staged, &format, Some(403)),
            (&staged, &owner, Some(409)),
            (&saving, &name, None),
        ] {
            let refused = check_relied_on(image, about)
                .err()
                .map(|refusal| refusal.status().as_u16());
            assert_eq!(refused, status, "{image:?} {about:?}");
        }
    }
}
