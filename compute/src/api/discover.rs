//! Version discovery for the Compute API.

use std::sync::Arc;

use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::Call;
use super::version::Version;

/// When the API was declared; clients print it.
const UPDATED: &str = "2013-07-23T11:33:21Z";

fn version_entry(call: &Call) -> Value {
    json!({
        "id": "v2.1",
        "status": "CURRENT",
        "version": Version::MAX.to_string(),
        "min_version": Version::MIN.to_string(),
        "updated": UPDATED,
        "links": [{ "rel": "self", "href": format!("{}/v2.1/", call.base) }],
    })
}

/// The API without microversions; see `aliases`.
fn old_version_entry(call: &Call) -> Value {
    json!({
        "id": "v2.0",
        "status": "DEPRECATED",
        "version": "",
        "min_version": "",
        "updated": UPDATED,
        "links": [{ "rel": "self", "href": format!("{}/v2/", call.base) }],
    })
}

pub(super) async fn versions(call: Arc<Call>) -> Result<Answer, Refusal> {
    // Nova has the old one first. Programs for earlier releases of Halo read the first entry.
    Ok(Answer::ok(
        json!({ "versions": [version_entry(&call), old_version_entry(&call)] }),
    ))
}

pub(super) async fn version(call: Arc<Call>) -> Result<Answer, Refusal> {
    let mut version = version_entry(&call);
    version["media-types"] = json!([{
        "base": "application/json",
        "type": "application/vnd.openstack.compute+json;version=2.1",
    }]);
    Ok(Answer::ok(json!({ "version": version })))
}

pub(super) async fn old_version(call: Arc<Call>) -> Result<Answer, Refusal> {
    let mut version = old_version_entry(&call);
    version["media-types"] = json!([{
        "base": "application/json",
        "type": "application/vnd.openstack.compute+json;version=2",
    }]);
    Ok(Answer::ok(json!({ "version": version })))
}
