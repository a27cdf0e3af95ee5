//! Store discovery. There is one store: the cluster.

use std::sync::Arc;

use identity::policy::Target;
use openstack::{Answer, Refusal};
use serde_json::json;

use super::{Call, changeable};
use crate::document::{IMPORT_METHODS, STORE};

const DESCRIPTION: &str = "The storage cluster itself";

pub(super) async fn list(_call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(json!({
        "stores": [{ "id": STORE, "description": DESCRIPTION, "default": "true" }],
    })))
}

pub(super) async fn details(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    Ok(Answer::ok(json!({
        "stores": [{
            "id": STORE,
            "type": STORE,
            "description": DESCRIPTION,
            "default": "true",
            "weight": 0,
            "properties": {},
        }],
    })))
}

/// The ways to bring an image's data besides an upload.
pub(super) async fn imports(_call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(json!({
        "import-methods": { "description": "Import methods available.", "type": "array", "value": IMPORT_METHODS },
    })))
}

/// An image in no store would be one without data.
pub(super) async fn remove(call: Arc<Call>) -> Result<Answer, Refusal> {
    let image = changeable(&call).await?;
    check_store(call.parameter("store_id"))?;
    Err(Refusal::Forbidden(format!(
        "The data of image {} is in no other store: delete the image instead.",
        image.id
    )))
}

/// Refuses the name of a store that there is not.
pub(super) fn check_store(store: &str) -> Result<(), Refusal> {
    if store == STORE {
        return Ok(());
    }
    Err(Refusal::BadRequest(format!(
        "There is no store '{store}': the only one is {STORE}."
    )))
}
