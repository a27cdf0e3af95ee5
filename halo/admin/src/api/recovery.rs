//! Requests for the worst days: recovering shards that have lost their majority, backups of the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use http::StatusCode;
use ids::{DeviceId, NodeId, RequestId, ShardId};
use metadata::command::{Command, RecordCondition};
use metadata::query::{Found, Query};
use node::shard::{RESTORED_KEY, RESTORED_TABLE};
use serde::{Deserialize, Serialize};
use wire::WireError;
use wire::admin::AdminCall;
use wire::status::{NodeStatus, ShardStatus};

use super::AdminParts;
use super::model::DoneLine;
use super::refusal::{ApiError, Document};
use crate::join::JoinTokens;

/// How long recovering a node's shards may take.
pub const RECOVER_MAX: Duration = Duration::from_secs(300);
/// How long writing a backup may take.
pub const BACKUP_MAX: Duration = Duration::from_secs(12 * 3600);
/// How long the system shard may take to forget a restore.
const ACCEPT_MAX: Duration = Duration::from_secs(15);

type Parts = State<Arc<AdminParts>>;
type Answer = Result<Json<DoneLine>, ApiError>;

/// `POST /v1/shards/recover`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recover {
    /// The node whose replicas go on alone.
    pub node: u64,
    /// Must be true: whatever only the lost stores held is gone for good. Otherwise nothing is done but to say what
    /// would be.
    #[serde(default)]
    pub accept_data_loss: bool,
}

/// `POST /v1/metadata/backup`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BackUp {
    /// A folder on the machine of the node that writes the backup.
    pub folder: String,
    /// Which node writes it; any that is whole when absent.
    #[serde(default)]
    pub node: Option<u64>,
}

/// `POST /v1/devices/{id}/failed`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Failed {
    /// True: others stand in for the device; false: it is back.
    pub failed: bool,
}

/// `POST /v1/nodes/tokens`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewToken {
    /// How long it may be used, in seconds.
    pub valid_s: u64,
}

/// The answer to it: the only time the token is shown.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct JoinToken {
    /// The token.
    pub token: String,
}

pub(super) async fn device_failed(
    State(parts): Parts,
    Path(id): Path<String>,
    Document(wanted): Document<Failed>,
) -> Answer {
    let no_number = |_| ApiError::new(StatusCode::BAD_REQUEST, format!("{id} is not the number of a device"));
    let device = id.parse().map(DeviceId).map_err(no_number)?;
    match parts.operator.device_failed(device, wanted.failed).await {
        Ok(done) => Ok(Json(DoneLine { done })),
        Err(sentence) => Err(ApiError::new(StatusCode::CONFLICT, sentence)),
    }
}

pub(super) async fn join_token(
    State(parts): Parts,
    Document(wanted): Document<NewToken>,
) -> Result<Json<JoinToken>, ApiError> {
    let tokens = JoinTokens {
        metadata: parts.planes.metadata.clone(),
        clock: parts.clock.clone(),
        dice: parts.dice.clone(),
    };
    let issued = tokens.issue(Duration::from_secs(wanted.valid_s)).await;
    let failed = |error: anyhow::Error| ApiError::new(StatusCode::SERVICE_UNAVAILABLE, format!("{error:#}"));
    let token = issued.map_err(failed)?.reveal().to_owned();
    Ok(Json(JoinToken { token }))
}

/// Without the operator's word the refusal says which nodes would be given up.
pub(super) async fn recover(State(parts): Parts, Document(wanted): Document<Recover>) -> Answer {
    let node = NodeId(wanted.node);
    let shards = (0..=parts.planes.metadata.key_shards()).map(ShardId);
    let lost = lost_beside(node, shards, &parts.operator.answers().await);
    let lost = lost.map_err(|why| ApiError::new(StatusCode::CONFLICT, why))?;
    if !wanted.accept_data_loss {
        let lost: Vec<String> = lost.iter().map(ToString::to_string).collect();
        let sentence = format!(
            "node {node} would go on alone, and the metadata stores of nodes {} would be given up: what only they held \
             is gone for good after that",
            lost.join(", ")
        );
        return Err(ApiError::new(StatusCode::BAD_REQUEST, sentence));
    }
    tell(&parts, node, &AdminCall::RecoverShards, RECOVER_MAX).await
}

/// The nodes that are given up when `node` goes on alone, or why nothing is to be recovered. Plain function.
fn lost_beside(
    node: NodeId,
    shards: impl Iterator<Item = ShardId>,
    answers: &BTreeMap<NodeId, Result<NodeStatus, WireError>>,
) -> Result<Vec<NodeId>, String> {
    let own = match answers.get(&node) {
        Some(Ok(report)) => report,
        Some(Err(why)) => return Err(why.to_string()),
        None => return Err(format!("no node {node} is known")),
    };
    let lines = || answers.values().flatten().flat_map(|report| &report.shards.shards);
    let undecided: Vec<ShardId> = shards
        .filter(|shard| !lines().any(|line| line.shard == *shard && line.decides()))
        .collect();
    if undecided.is_empty() {
        return Err("every shard has a majority: there is nothing to recover from a loss".to_owned());
    }
    // A quarantined node does not say who votes.
    let seats: Vec<&ShardStatus> = match own.shards.shards.as_slice() {
        [] => lines().collect(),
        own => own.iter().collect(),
    };
    let seats = seats.into_iter().filter(|line| undecided.contains(&line.shard));
    let voters: BTreeSet<NodeId> = seats.flat_map(|line| line.voters.iter().copied()).collect();
    let others = answers
        .iter()
        .filter(|(other, _)| **other != node && (voters.is_empty() || voters.contains(other)));
    let (living, lost): (Vec<_>, Vec<_>) = others.partition(|(_, said)| match said {
        Ok(said) => said.shards.quarantine.is_none(),
        Err(why) => why.shows_life(),
    });
    let Some((living, said)) = living.first() else {
        return Ok(lost.into_iter().map(|(other, _)| *other).collect());
    };
    let shown = match said {
        Ok(_) => format!("node {living} answers"),
        Err(why) => why.to_string(),
    };
    Err(format!(
        "{shown}; its metadata store may hold what node {node} lacks: wait until the shards have leaders, or stop the \
         process of node {living} when its store is to be given up"
    ))
}

pub(super) async fn back_up(State(parts): Parts, Document(wanted): Document<BackUp>) -> Answer {
    let node = match wanted.node {
        Some(node) => NodeId(node),
        None => whole_node(&parts).await?,
    };
    let call = AdminCall::BackupMetadata { folder: wanted.folder };
    tell(&parts, node, &call, BACKUP_MAX).await
}

async fn whole_node(parts: &AdminParts) -> Result<NodeId, ApiError> {
    let reports = parts.operator.reports().await;
    let whole = reports.into_iter().find(|(_, report)| {
        let shards = report.as_ref().map(|report| &report.shards);
        shards.is_ok_and(|shards| shards.quarantine.is_none() && !shards.shards.is_empty())
    });
    let none = || {
        ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "no node answers with a sound metadata store",
        )
    };
    whole.map(|(node, _)| node).ok_or_else(none)
}

async fn tell(parts: &AdminParts, node: NodeId, call: &AdminCall, longest: Duration) -> Answer {
    match parts.operator.tell(node, call, longest).await {
        Ok(done) => Ok(Json(DoneLine { done })),
        Err(sentence) => Err(ApiError::new(StatusCode::CONFLICT, sentence)),
    }
}

/// The operator has seen that the restored metadata is whole and newest: orphans may be collected again (DUR-3).
pub(super) async fn accept_restored(State(parts): Parts) -> Answer {
    let (table, key) = (RESTORED_TABLE.to_owned(), RESTORED_KEY.to_owned());
    let metadata = &parts.planes.metadata;
    let query = Query::GetRecord {
        table: table.clone(),
        key: key.clone(),
    };
    let found = metadata.query(ShardId::SYSTEM, query, ACCEPT_MAX).await;
    if let Ok(Found::Record(None)) = found.map_err(store::StoreError::from)? {
        let done = "there is nothing to accept: no metadata was restored, or that was accepted before".to_owned();
        return Ok(Json(DoneLine { done }));
    }
    let expect = RecordCondition::Any;
    let command = Command::DeleteRecord { table, key, expect };
    let made_ms = metadata.date_ms(ShardId::SYSTEM, parts.clock.now_ms());
    let request = RequestId::new(made_ms, parts.dice.u128());
    let answer = metadata.propose(ShardId::SYSTEM, request, command, ACCEPT_MAX).await;
    let done = "the restored metadata is accepted: blobs that it does not know may be collected";
    match answer.map_err(store::StoreError::from)? {
        Ok(_) => Ok(Json(DoneLine { done: done.to_owned() })),
        Err(refusal) => Err(ApiError::new(StatusCode::CONFLICT, refusal.to_string())),
    }
}

#[cfg(test)]
#[path = "recovery_tests.rs"]
mod tests;
