//! A cache of documents that processes share. It is held in the memory of the two reachable nodes with the lowest ids.
//!
//! ```text
//! cache/1/NAME                 a response of the admin API
//! traffic/1/PROCESS/STARTED    a process's last hour
//! hosts/1/PROCESS              the VM hosts in contact with a compute process
//! tasks/1/PROCESS              a process's failing background tasks
//! audit-search/1/, audit-result/1/    see `audit_search`
//! ```
//! All documents are JSON, and the number in the key is the format version. Writers republish them, so failed writes are not
//! retried. Nodes of release 0.2 do not store them.

use std::time::Duration;

use client::ClusterClient;
use futures::future::join_all;
use ids::NodeId;
use serde::de::DeserializeOwned;
use wire::admin::{AdminCall, CLAIM_MAX, CachedDocument};

const REPLICAS: usize = 2;
const RESPONSE_MAX: Duration = Duration::from_secs(2);

fn replicas(client: &ClusterClient) -> Vec<NodeId> {
    let nodes = client.book().nodes().into_iter();
    nodes
        .filter(|node| client.node_seems_up(*node))
        .take(REPLICAS)
        .collect()
}

async fn ask_all<T: DeserializeOwned>(client: &ClusterClient, call: &AdminCall) -> Vec<T> {
    let responses = join_all(
        replicas(client)
            .into_iter()
            .map(|node| client.admin(node, call, RESPONSE_MAX)),
    )
    .await;
    let documents = responses.into_iter().map(|response| response?.document());
    documents
        .flat_map(|document| document.inspect_err(|error| tracing::debug!(error, "the shared cache is unavailable")))
        .collect()
}

pub(crate) async fn put(client: &ClusterClient, name: &str, json: String, keep: Duration) {
    let (name, keep_ms) = (name.to_owned(), keep.as_secs() * 1000);
    ask_all::<()>(client, &AdminCall::PutCached { name, json, keep_ms }).await;
}

/// The newest document of each name.
pub(crate) async fn list<T: DeserializeOwned>(client: &ClusterClient, prefix: &str) -> Vec<T> {
    let call = AdminCall::ListCached {
        prefix: prefix.to_owned(),
    };
    let mut all: Vec<CachedDocument> = ask_all::<Vec<_>>(client, &call).await.into_iter().flatten().collect();
    all.sort_by(|a, b| a.name.cmp(&b.name).then(b.left_ms.cmp(&a.left_ms)));
    all.dedup_by(|a, b| a.name == b.name);
    all.iter()
        .flat_map(|document| serde_json::from_str(&document.json))
        .collect()
}

/// The document, or `None` if the caller is to compute and put it.
pub(crate) async fn claim(client: &ClusterClient, name: &str) -> Option<CachedDocument> {
    let call = AdminCall::ClaimCached { name: name.to_owned() };
    let node = *replicas(client).first()?;
    client
        .admin(node, &call, CLAIM_MAX + RESPONSE_MAX)
        .await
        .ok()?
        .document()
        .ok()?
}
