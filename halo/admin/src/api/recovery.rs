//! Disaster recovery endpoints: recovery of shards that have lost their majority, and metadata backups.

pub(super) mod check;
pub mod clients;

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use http::StatusCode;
use ids::{DeviceId, NodeId, ShardId};
use node::backups::{Backup, note_manual_backup};
use node::shard::{BackupChoice, ON_METADATA_DISK, RecoveryPlan};
use node::work::admitted_clients::{self, Admitted};
use node::work::restore_check;
use node::{RECOVERY_WITHIN, Recovery, recovery_call};
use serde::{Deserialize, Serialize};
use ts_rs::TS;
use wire::admin::{AdminAnswer, AdminCall};

use super::AdminParts;
use super::model::{Accepted, CheckState, DoneLine, MetadataCheck};
use super::refusal::{ApiError, Document};
use crate::join::JoinTokens;

/// How long writing a backup may take.
pub const BACKUP_MAX: Duration = Duration::from_secs(12 * 3600);
/// How long the system shard may take to forget a restore.
const ACCEPT_MAX: Duration = Duration::from_secs(15);

/// What an operator must know before a recovery.
pub const RECOVERY_WARNINGS: [&str; 2] = [
    "keys, passwords, permissions, retention, legal holds and lifecycle rules go back in time too, so clients are refused until you have repeated later changes to them and run `halo admin metadata admit --all`",
    "volumes go back in time too, and may lose blocks: `halo admin metadata check` lists them afterwards",
];

type Parts = State<Arc<AdminParts>>;
type Answer = Result<Json<DoneLine>, ApiError>;

/// `POST /v1/shards/recover` and `POST /v1/shards/recovery-plan`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recover {
    /// The node that is preferred among equally new replicas.
    #[serde(default)]
    pub node: Option<u64>,
    /// Must be true: whatever only the lost stores held is gone for good. Otherwise nothing is done but to say what
    /// would be.
    #[serde(default)]
    pub accept_data_loss: bool,
    /// The nodes whose stores may be given up, as a plan has listed them; any if absent.
    #[serde(default)]
    pub give_up: Option<Vec<NodeId>>,
    /// A backup for the key shards without a newer replica: its path on the computer of a running node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// Key shards without a majority that come from the backup even if a replica is newer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prefer_backup: Vec<u64>,
}

/// The response to `POST /v1/shards/recovery-plan`.
#[derive(Serialize)]
pub(super) struct Planned {
    #[serde(flatten)]
    plan: RecoveryPlan,
    warnings: [&'static str; 2],
}

/// The response to it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recovered {
    /// What was done, in a sentence.
    pub done: String,
    /// The same, shard by shard.
    #[serde(default)]
    pub plan: RecoveryPlan,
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
#[derive(Clone, Debug, Serialize, Deserialize, TS)]
pub struct Failed {
    /// True: others stand in for the device; false: it is back.
    pub failed: bool,
}

/// The response to it.
#[derive(Clone, Debug, Serialize, Deserialize, TS)]
pub struct DeviceChanged {
    /// A sentence for people.
    pub done: String,
    /// The parts of `done` that need the operator's attention.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[ts(as = "Option<Vec<String>>", optional)]
    pub warnings: Vec<String>,
}

impl DeviceChanged {
    pub(crate) fn new(done: String, warnings: Vec<String>) -> Self {
        let done = warnings.iter().fold(done, |done, warning| done + "; " + warning);
        Self { done, warnings }
    }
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
) -> Result<Json<DeviceChanged>, ApiError> {
    let no_number = |_| ApiError::new(StatusCode::BAD_REQUEST, format!("{id} is not a device number"));
    let device = id.parse().map(DeviceId).map_err(no_number)?;
    match parts.operator.device_failed(device, wanted.failed).await {
        Ok(changed) => Ok(Json(changed)),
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
        rng: parts.rng.clone(),
    };
    let issued = tokens.issue(Duration::from_secs(wanted.valid_s)).await;
    let failed = |error: anyhow::Error| ApiError::new(StatusCode::SERVICE_UNAVAILABLE, format!("{error:#}"));
    let token = issued.map_err(failed)?.reveal().to_owned();
    Ok(Json(JoinToken { token }))
}

pub(super) async fn recovery_plan(
    State(parts): Parts,
    Document(wanted): Document<Recover>,
) -> Result<Json<Planned>, ApiError> {
    Ok(Json(Planned {
        plan: recovery(&parts, &wanted, false).await?.plan,
        warnings: RECOVERY_WARNINGS,
    }))
}

/// Without `accept_data_loss` the refusal says what would be done.
pub(super) async fn recover(
    State(parts): Parts,
    Document(wanted): Document<Recover>,
) -> Result<Json<Recovered>, ApiError> {
    let plan = recovery(&parts, &wanted, false).await?.plan;
    if !wanted.accept_data_loss {
        let sentence = format!("with `accept_data_loss`, {}", plan.summary());
        return Err(ApiError::new(StatusCode::BAD_REQUEST, sentence));
    }
    clients::keep_out(super::cluster(&parts)?, &plan).await?;
    let give_up = Some(plan.given_up.into_keys().collect());
    let recovery = recovery(&parts, &Recover { give_up, ..wanted }, true).await?;
    let done = recovery.to_string();
    Ok(Json(Recovered {
        done,
        plan: recovery.plan,
    }))
}

async fn recovery(parts: &AdminParts, wanted: &Recover, accept_data_loss: bool) -> Result<Recovery, ApiError> {
    let (from, conflict) = (wanted.node.map(NodeId), |why| ApiError::new(StatusCode::CONFLICT, why));
    let reports = parts.operator.reports().await;
    if let Some(Err(why)) = from.and_then(|node| reports.get(&node)) {
        return Err(conflict(why.clone()));
    }
    let running = reports.iter().find(|(_, report)| report.is_ok());
    let (node, _) = running.ok_or_else(|| conflict("no node is reachable: start the remaining nodes".to_owned()))?;
    let only = wanted.give_up.as_ref().map(|nodes| nodes.iter().copied().collect());
    let preferred = wanted.prefer_backup.iter().copied().map(ShardId).collect();
    let backup = wanted.backup.clone().map(|file| BackupChoice { file, preferred });
    let call = recovery_call(from, accept_data_loss, only, backup);
    let response = super::cluster(parts)?.admin(*node, &call, RECOVERY_WITHIN).await;
    let explained = |why: String| match wanted.backup.is_some() && why.starts_with("the body cannot be decoded") {
        true => format!("node {node} runs a release that cannot take shards from a backup: upgrade it"),
        false => why,
    };
    response
        .and_then(AdminAnswer::document)
        .map_err(explained)
        .map_err(conflict)
}

pub(super) async fn back_up(State(parts): Parts, Document(wanted): Document<BackUp>) -> Answer {
    let node = match wanted.node {
        Some(node) => NodeId(node),
        None => whole_node(&parts).await?,
    };
    let backup = Backup {
        node: node.0,
        path: wanted.folder.clone(),
        taken_ms: parts.clock.now_ms(),
        on_metadata_disk: false,
    };
    let call = AdminCall::BackupMetadata { folder: wanted.folder };
    let done = parts.operator.tell(node, &call, BACKUP_MAX).await;
    let done = done.map_err(|sentence| ApiError::new(StatusCode::CONFLICT, sentence))?;
    if let Some(cluster) = parts.operator.cluster().filter(|_| !done.ends_with(ON_METADATA_DISK)) {
        note_manual_backup(cluster, backup).await;
    }
    Ok(Json(DoneLine { done }))
}

async fn whole_node(parts: &AdminParts) -> Result<NodeId, ApiError> {
    let reports = parts.operator.reports().await;
    let whole = reports.into_iter().find(|(_, report)| {
        let shards = report.as_ref().map(|report| &report.shards);
        shards.is_ok_and(|shards| shards.takes_part() && !shards.shards.is_empty())
    });
    let none = || {
        ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "no reachable node has an intact metadata store",
        )
    };
    whole.map(|(node, _)| node).ok_or_else(none)
}

/// The operator has seen that the restored metadata is the right one: reclaim and orphan collection resume (DUR-3).
pub(super) async fn accept_restored(State(parts): Parts) -> Result<Json<Accepted>, ApiError> {
    let client = super::cluster(&parts)?;
    let done = if restore_check::accept(client, ACCEPT_MAX).await? {
        "the restored metadata is accepted: reclaim resumes, and the data of objects that it does not know will be deleted"
    } else {
        "there is nothing to accept: no metadata was restored, or the restore was already accepted"
    };
    let clients = match admitted_clients::admit(client, Admitted::All, ACCEPT_MAX).await? {
        true => "; all clients are served again",
        false => "",
    };
    let check = check::read_state(&parts).await.ok();
    let vms = super::hosts::accept_restore(&parts).await;
    let done = format!("{done}{clients}{}{vms}", caveat(check.as_ref()));
    Ok(Json(Accepted { done, check }))
}

/// What an operator who accepts a restore must know about its check. Plain function.
fn caveat(check: Option<&MetadataCheck>) -> String {
    let state = match check.map(|check| (check.state, check.lost_chunks)) {
        Some((CheckState::None, _) | (CheckState::Ended, Some(0))) => return String::new(),
        Some((CheckState::Ended, Some(lost))) => format!("{lost} chunks are lost"),
        Some((CheckState::Running, Some(lost @ 1..))) => {
            format!("the check against the disks has not finished, and {lost} chunks are lost so far")
        }
        Some((CheckState::Running, _)) => "the check against the disks has not finished".to_owned(),
        Some((CheckState::Ended, None)) | None => "it is currently unknown whether data is lost".to_owned(),
    };
    format!("; {state}: `halo admin metadata check` lists the objects whose data is gone")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heal_1_accepting_a_restore_says_so_unless_the_check_has_ended_without_a_loss() {
        let said = |state, lost_chunks| {
            caveat(Some(&MetadataCheck {
                state,
                lost_chunks,
                ..MetadataCheck::default()
            }))
        };
        assert_eq!(said(CheckState::Ended, Some(0)), "");
        assert_eq!(said(CheckState::None, Some(3)), "");
        assert!(said(CheckState::Ended, Some(3)).contains("3 chunks are lost"));
        assert!(said(CheckState::Running, Some(0)).contains("has not finished"));
        assert!(said(CheckState::Running, Some(3)).contains("has not finished, and 3 chunks"));
        assert!(said(CheckState::Ended, None).contains("unknown") && caveat(None).contains("unknown"));
    }
}
