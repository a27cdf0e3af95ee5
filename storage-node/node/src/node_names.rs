//! The names of the nodes' computers, kept in the system shard so that the status can also name a node that is down.
//!
//! ```text
//! table "node_names", key = node id, value = the name in UTF-8
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use client::{ClusterClient, RecordError};
use ids::NodeId;
use metadata::command::RecordCondition;

const TABLE: &str = "node_names";
const RESPONSE_WITHIN: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The longest host name.
const NAME_CHARS_MAX: usize = 253;

/// Records this node's name, retrying until the system shard responds or the node stops.
pub(crate) async fn record(client: ClusterClient, node: NodeId, name: String) {
    while let Err(error) = write(&client, &node.to_string(), printable(&name)).await {
        tracing::debug!(%error, "the node's name is not recorded yet");
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

async fn write(client: &ClusterClient, key: &str, name: String) -> Result<(), RecordError> {
    let known = client.record(TABLE, key, RESPONSE_WITHIN).await?;
    if known.is_none_or(|record| record.value != name) {
        let put = client.put_record(TABLE, key, RecordCondition::Any, name.into(), RESPONSE_WITHIN);
        put.await?;
    }
    Ok(())
}

/// All names; none when the system shard does not respond.
pub(crate) async fn all(client: &ClusterClient) -> BTreeMap<NodeId, String> {
    let records = client.records(TABLE, "", RESPONSE_WITHIN).await.unwrap_or_default();
    let names = records.iter().filter_map(|(key, record)| {
        let name = printable(str::from_utf8(&record.value).ok()?);
        Some((NodeId(key.parse().ok()?), name))
    });
    names.collect()
}

fn printable(name: &str) -> String {
    name.chars().filter(|c| !c.is_control()).take(NAME_CHARS_MAX).collect()
}
