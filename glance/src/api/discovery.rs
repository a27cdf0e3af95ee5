//! The versions of the API. Clients treat them as feature sets.

use std::sync::Arc;

use http::StatusCode;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::Call;

const CURRENT: &str = "v2.15";
/// The newest minor version of the older ones; Glance never had a v2.14.
const SUPPORTED_MAX: u8 = 13;

/// What a client that named no version can choose from.
pub(super) async fn choices(call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::of(StatusCode::MULTIPLE_CHOICES, listed(&call)))
}

pub(super) async fn versions(call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(listed(&call)))
}

fn listed(call: &Call) -> Value {
    let version = |id: &str, status: &str| {
        let link = json!({ "rel": "self", "href": format!("{}/v2/", call.base) });
        json!({ "id": id, "status": status, "links": [link] })
    };
    let older = (0..=SUPPORTED_MAX).rev();
    let older = older.map(|minor| version(&format!("v2.{minor}"), "SUPPORTED"));
    let all: Vec<Value> = std::iter::once(version(CURRENT, "CURRENT")).chain(older).collect();
    json!({ "versions": all })
}
