//! Endpoints that list the nodes, return the live ring, and remove a node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use axum::Json;
use axum::extract::{Path, Query, State};
use bytes::Bytes;
use client::{ClusterClient, NODES_TABLE, NodeRecord, Phase, RingChangeError};
pub use halo_cli::admin_documents::{KnownNode, Nodes};
use http::StatusCode;
use ids::{NodeId, PolicyId};
use metadata::command::RecordCondition;
use ring::Ring;
use serde::{Deserialize, Serialize};
use wire::status::{NodeStatus, ShardRole};

use super::model::DoneLine;
use super::policies::WhichPolicy;
use super::refusal::{ApiError, Document};
use super::{AdminParts, cluster};

/// How long the system shard may take.
const STEP_MAX: Duration = Duration::from_secs(10);
/// How long a node may take to show that it lives.
const LIFE_MAX: Duration = Duration::from_secs(3);

type Parts = State<Arc<AdminParts>>;
type Answer<T> = Result<Json<T>, ApiError>;

/// `GET /v1/ring/file`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveRingFile {
    /// The ring as its builder made it, in hex: failed devices keep their partitions in it.
    pub ring: String,
    /// Its version.
    pub version: u64,
    /// True while a change is under way.
    pub moving: bool,
}

impl LiveRingFile {
    pub(crate) fn parse(&self) -> anyhow::Result<Ring> {
        let bytes = hex::decode(&self.ring).context("the live ring is not in hex")?;
        Ok(Ring::from_bytes(&bytes)?)
    }
}

/// `POST /v1/nodes/{id}/remove`
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveNode {}

pub(super) async fn list(State(parts): Parts) -> Answer<Nodes> {
    let records = cluster(&parts)?.node_records(STEP_MAX).await?;
    let nodes = records.into_iter().map(|record| KnownNode {
        node: record.node.0,
        blobs: record.address.blobs,
        devices: record.devices.iter().map(|device| device.0).collect(),
        removed: record.removed,
    });
    Ok(Json(Nodes { nodes: nodes.collect() }))
}

pub(super) async fn ring_file(State(parts): Parts, Query(which): Query<WhichPolicy>) -> Answer<LiveRingFile> {
    let client = cluster(&parts)?;
    let (ring, moving) = whole_ring(client, which.find(client).await?).await?;
    Ok(Json(LiveRingFile {
        ring: hex::encode(ring.to_bytes()),
        version: ring.version(),
        moving,
    }))
}

/// A policy's live ring as its builder made it, and whether a change is under way.
async fn whole_ring(client: &ClusterClient, policy: PolicyId) -> Result<(Ring, bool), ApiError> {
    let (state, _) = client.ring_state(policy, STEP_MAX).await?;
    let mut file = state.current.clone();
    file.failed.clear();
    let live = client.ring_of_file(policy, &file, STEP_MAX).await?;
    Ok(((*live.ring).clone(), state.phase != Phase::Settled))
}

/// The record of the node that a path names.
pub(super) async fn known_node(client: &ClusterClient, id: &str) -> Result<NodeRecord, ApiError> {
    let no_number = |_| ApiError::new(StatusCode::BAD_REQUEST, format!("{id} is not a node number"));
    let node = id.parse().map(NodeId).map_err(no_number)?;
    let mut records = client.node_records(STEP_MAX).await?.into_iter();
    let unknown = || ApiError::new(StatusCode::NOT_FOUND, format!("no node {node} is known"));
    records.find(|record| record.node == node).ok_or_else(unknown)
}

pub(super) async fn remove(
    State(parts): Parts,
    Path(id): Path<String>,
    Document(RemoveNode {}): Document<RemoveNode>,
) -> Answer<DoneLine> {
    let refused = |sentence: String| ApiError::new(StatusCode::CONFLICT, sentence);
    let client = cluster(&parts)?;
    let record = known_node(client, &id).await?;
    let node = record.node;
    let done = || DoneLine {
        done: format!("node {node} is removed; its id cannot be reused"),
    };
    if record.removed {
        return Ok(Json(done()));
    }
    match client.node_status(node, LIFE_MAX).await {
        Ok(_) => return Err(refused(format!("node {node} is still running: stop its process first"))),
        Err(why) if why.shows_life() => return Err(refused(format!("{why}; stop its process first"))),
        Err(_) => {}
    }
    let reports: Vec<NodeStatus> = parts.operator.reports().await.into_values().flatten().collect();
    let (ring, moving) = whole_ring(client, PolicyId::default()).await?;
    check_removal(node, &ring, moving, &reports).map_err(refused)?;
    for policy in client.policy_list(STEP_MAX).await?.iter() {
        let (ring, moving) = match client.ring_state(policy.id(), STEP_MAX).await {
            // It was not made to its end, so nothing lies under it.
            Err(RingChangeError::NoRing(_)) => continue,
            _ => whole_ring(client, policy.id()).await?,
        };
        let of_policy = |why: String| {
            let name = &policy.name;
            refused(format!(
                "policy {name}: {why}; change its ring with `halo ring apply --policy {name}`"
            ))
        };
        check_removal(node, &ring, moving, &reports).map_err(of_policy)?;
    }
    let key = node.to_string();
    let gone = NodeRecord {
        devices: Vec::new(),
        removed: true,
        ..record
    };
    let value = Bytes::from(serde_json::to_vec(&gone).expect("a record has nothing JSON cannot write"));
    client
        .put_record(NODES_TABLE, &key, RecordCondition::Any, value, STEP_MAX)
        .await?;
    Ok(Json(done()))
}

/// Why a node that does not answer cannot be removed yet. Plain function.
fn check_removal(node: NodeId, ring: &Ring, moving: bool, reports: &[NodeStatus]) -> Result<(), String> {
    let own: BTreeSet<ids::DeviceId> = ring
        .devices()
        .filter(|device| device.node == node.0)
        .map(|device| device.id)
        .collect();
    let partitions = ring
        .partition_ids()
        .flat_map(|partition| ring.primaries(partition).iter())
        .filter(|device| own.contains(device))
        .count();
    if partitions > 0 {
        return Err(format!(
            "{partitions} partition replicas are assigned to node {node}: drain it first with `halo admin node drain \
             {node}`"
        ));
    }
    if moving {
        return Err("a ring change is in progress: pass --wait, or see `halo ring status`".to_owned());
    }
    let leaders = reports
        .iter()
        .flat_map(|report| &report.shards.shards)
        .filter(|shard| shard.role == ShardRole::Leader);
    let seat = leaders
        .filter(|shard| shard.voters.contains(&node))
        .map(|shard| shard.shard)
        .min();
    match seat {
        None => Ok(()),
        Some(shard) => Err(format!(
            "node {node} votes in shard {shard}: another node with weight replaces it automatically, so add one if \
             fewer remain than `halo admin metadata copies` shows; pass --wait to wait for the replacement"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ring_with_weight(weight: f64) -> Ring {
        let mut builder = ring::Builder::new(4, 3, 0).expect("a builder");
        for number in 0..4_u32 {
            let device = ring::Device {
                region: 1,
                zone: number,
                node: u64::from(number) + 1,
                address: format!("127.0.0.1:{}", 7000 + number),
                name: "d0".into(),
                weight: if number == 3 { weight } else { 1.0 },
                ..ring::Device::default()
            };
            builder.add(device).expect("added");
        }
        builder.rebalance(1, 1).expect("balanced");
        builder.ring().expect("a ring")
    }

    #[test]
    fn reb_1_a_node_that_has_copies_or_a_move_under_way_stays() {
        let holds = check_removal(NodeId(4), &ring_with_weight(1.0), false, &[]);
        assert!(holds.expect_err("refused").contains("halo admin node drain 4"));
        let drained = ring_with_weight(0.0);
        let moving = check_removal(NodeId(4), &drained, true, &[]);
        assert!(moving.expect_err("refused").contains("--wait"));
        assert_eq!(check_removal(NodeId(4), &drained, false, &[]), Ok(()));
    }
}
