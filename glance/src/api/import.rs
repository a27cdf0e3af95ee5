//! The import endpoints.

use std::sync::Arc;

use http::StatusCode;
use identity::policy::Target;
use openstack::{Answer, Refusal};
use serde_json::Value;

use super::data::STORE as STORE_HEADER;
use super::{Call, changeable};
use crate::document::{IMPORT_METHODS, STORE, WEB_DOWNLOAD};
use crate::image::Image;
use crate::source::Origin;
use crate::task::{Task, TaskStatus};

pub(super) async fn import(call: Arc<Call>) -> Result<Answer, Refusal> {
    let image = changeable(&call).await?;
    let (method, uri) = asked(&call.body)?;
    check_stores(&call)?;
    let now_ms = call.service.clock.now_ms();
    let task = Task {
        image: image.id.to_string(),
        owner: image.about.owner.clone(),
        user: call.caller()?.user.id.clone(),
        request: call.request_id.clone(),
        method: method.to_owned(),
        uri: None,
        reader: None,
        tries: 1,
        status: TaskStatus::Success,
        message: String::new(),
        created_ms: now_ms,
        changed_ms: now_ms,
    };
    if let Some(uri) = uri {
        let id = image.id;
        if let Err(refusal) = fetch(&call, image, uri, task.clone()).await {
            // The `openstack` client does not look at this answer, so the reason is kept where its user finds it.
            if let Err(error) = call.service.note_refused(id, task, &refusal).await {
                tracing::debug!(image = %id, %error, "could not record a rejected import");
            }
            return Err(refusal);
        }
    } else {
        let check = |image: &Image| call.allow(&Target::project(&image.about.owner));
        call.service.import_staged(image, &task, check).await?;
    }
    Ok(Answer::empty(StatusCode::ACCEPTED))
}

async fn fetch(call: &Call, image: Image, uri: &str, mut task: Task) -> Result<(), Refusal> {
    let origin = Origin::parse(uri)?;
    if let Origin::Object { bucket, key } = &origin {
        task.reader = Some(call.service.reader_of(bucket, key, call.caller()?).await?);
    }
    (task.uri, task.status) = (Some(uri.to_owned()), TaskStatus::Processing);
    call.service.fetch(image, &origin, task).await
}

/// The method that a body asks for, and where the data comes from when the service fetches it itself.
fn asked(body: &Value) -> Result<(&'static str, Option<&str>), Refusal> {
    let method = body.get("method");
    let method = method.ok_or_else(|| Refusal::BadRequest("An import needs a 'method'.".into()))?;
    let name = method.get("name").and_then(Value::as_str);
    let name = name.ok_or_else(|| Refusal::BadRequest("The method of an import needs a 'name'.".into()))?;
    let known = IMPORT_METHODS.into_iter().find(|known| *known == name);
    let known = known.ok_or_else(|| {
        let known = IMPORT_METHODS.join(", ");
        Refusal::BadRequest(format!(
            "Unknown import method name '{name}'; available methods: {known}."
        ))
    })?;
    if known != WEB_DOWNLOAD {
        return Ok((known, None));
    }
    let uri = method.get("uri").and_then(Value::as_str);
    let uri = uri.ok_or_else(|| Refusal::invalid("uri", "web-download needs the URL of the image"))?;
    Ok((known, Some(uri)))
}

/// All data lies in one store. Clients may name it, in a list or a header, or say `all_stores`.
fn check_stores(call: &Call) -> Result<(), Refusal> {
    for name in ["all_stores", "all_stores_must_succeed"] {
        if call.body.get(name).is_some_and(|value| !value.is_boolean()) {
            return Err(Refusal::invalid(name, "it is not true or false"));
        }
    }
    let listed = match call.body.get("stores") {
        None => Vec::new(),
        Some(stores) => {
            let stores = stores.as_array().map(|stores| stores.iter().map(Value::as_str));
            let stores: Option<Vec<&str>> = stores.and_then(Iterator::collect);
            stores.ok_or_else(|| Refusal::invalid("stores", "it must be a list of strings"))?
        }
    };
    let unknown = listed
        .into_iter()
        .chain(call.header(STORE_HEADER))
        .find(|name| *name != STORE);
    unknown.map_or(Ok(()), |name| {
        Err(Refusal::Conflict(format!(
            "There is no store '{name}': the only one is {STORE}."
        )))
    })
}
