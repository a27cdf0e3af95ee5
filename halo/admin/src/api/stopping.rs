//! Endpoints that check whether a node can be stopped without failing any write, and whether an unresponsive node is lost.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use client::DataPlane;
pub use halo_cli::admin_documents::MayStop;
use http::StatusCode;
use node::health;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::nodes::known_node;
use super::refusal::ApiError;
use super::{AdminParts, cluster, evidence};

/// How long one attempt to hear of a node may take.
const LIFE_MAX: Duration = Duration::from_secs(3);
/// The pause between two of them.
const PAUSE: Duration = Duration::from_secs(1);
/// A node that is silent for so long is lost. One that restarts is heard of as soon as its shards are open, which takes
/// seconds; its disks open after that.
const LOST_AFTER: Duration = Duration::from_secs(30);

type Parts = State<Arc<AdminParts>>;
type Answer<T> = Result<Json<T>, ApiError>;

/// `GET /v1/nodes/{id}/lost`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lost {
    /// The node.
    pub node: u64,
    /// True when nobody has answered under its name for longer than a start takes.
    pub lost: bool,
    /// What was heard last.
    pub why: String,
}

pub(super) async fn may_stop(State(parts): Parts, Path(id): Path<String>) -> Answer<MayStop> {
    let client = cluster(&parts)?;
    let record = known_node(client, &id).await?;
    let node = record.node;
    if record.removed {
        let gone =
            format!("node {node} was removed, and no process has that id: `halo admin status` lists the current nodes");
        return Err(ApiError::new(StatusCode::CONFLICT, gone));
    }
    let answers = evidence::gather(&parts).await;
    let policies = client.placed_policies().into_iter();
    let rings: Vec<_> = policies.filter_map(|policy| client.rings(policy)).collect();
    // A ring of a quarter of a million partitions takes a moment to look through.
    let judged = tokio::task::spawn_blocking(move || health::against_stopping(node, &answers, &rings)).await;
    let reasons = judged.map_err(|error| ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
    Ok(Json(MayStop {
        node: node.0,
        may_stop: reasons.is_empty(),
        reasons,
    }))
}

pub(super) async fn lost(State(parts): Parts, Path(id): Path<String>) -> Answer<Lost> {
    let client = cluster(&parts)?;
    let node = known_node(client, &id).await?.node;
    let found = |lost, why: String| {
        Ok(Json(Lost {
            node: node.0,
            lost,
            why,
        }))
    };
    let begun = Instant::now();
    loop {
        match client.node_status(node, LIFE_MAX).await {
            Ok(_) => return found(false, "it is still running".to_owned()),
            Err(why) if why.shows_life() => return found(false, why.to_string()),
            Err(why) if begun.elapsed() >= LOST_AFTER => return found(true, why.to_string()),
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}
