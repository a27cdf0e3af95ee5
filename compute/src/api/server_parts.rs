//! Sub-resources of a server, such as its metadata and tags, which clients read under separate paths.

use std::sync::Arc;

use openstack::{Answer, Refusal};
use serde_json::json;

use super::Call;
use super::servers::visible;

pub(super) async fn metadata(call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(json!({ "metadata": visible(&call).await?.row.metadata })))
}

pub(super) async fn metadata_item(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (server, key) = (visible(&call).await?.row, call.parameter("key"));
    let value = server
        .metadata
        .get(key)
        .ok_or_else(|| Refusal::no_such("metadata item", key))?;
    Ok(Answer::ok(json!({ "meta": { key: value } })))
}

pub(super) async fn tags(call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(json!({ "tags": visible(&call).await?.row.tags })))
}

pub(super) async fn tag(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (server, tag) = (visible(&call).await?.row, call.parameter("tag"));
    match server.tags.iter().any(|known| known == tag) {
        true => Ok(Answer::nothing()),
        false => Err(Refusal::no_such("tag", tag)),
    }
}

/// No VM has NUMA nodes.
pub(super) async fn topology(call: Arc<Call>) -> Result<Answer, Refusal> {
    visible(&call).await?;
    Ok(Answer::ok(json!({ "nodes": [], "pagesize_kb": null })))
}
