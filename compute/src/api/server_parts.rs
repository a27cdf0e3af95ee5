//! Sub-resources of a server, such as its metadata and tags, which clients read under separate paths.

use std::sync::Arc;

use openstack::{Answer, Refusal};
use serde_json::{Value, json};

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

/// Responds with a document that is the same for every VM.
async fn always(call: &Call, document: Value) -> Result<Answer, Refusal> {
    visible(call).await.map(|_| Answer::ok(document))
}

pub(super) async fn migrations(call: Arc<Call>) -> Result<Answer, Refusal> {
    always(&call, json!({ "migrations": [] })).await
}

/// No VM has NUMA nodes.
pub(super) async fn topology(call: Arc<Call>) -> Result<Answer, Refusal> {
    always(&call, json!({ "nodes": [], "pagesize_kb": null })).await
}
