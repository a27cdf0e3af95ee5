//! The liveness, readiness and metrics endpoints.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::IntoResponse;
use client::summary_of;
use halo_cli::admin_documents::HostView;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use ids::ShardId;
use metadata::query::Summary;
use node::backups::{BackupState, backup_state};
use node::work::passes;
use wire::status::NodeStatus;

use super::AdminParts;
use crate::monitoring::{Asked, lacks_leader};

/// How long a shard may take to say what it lacks. Prometheus waits for ten seconds.
const SUMMARY_MAX: Duration = Duration::from_secs(3);
/// The media type of Prometheus' text format.
const PROMETHEUS: &str = "text/plain; version=0.0.4";

pub(super) async fn healthz() -> &'static str {
    "ok\n"
}

pub(super) async fn readyz(State(parts): State<Arc<AdminParts>>) -> impl IntoResponse {
    match parts.readiness.missing().await {
        None => {
            let remark = parts.readiness.remark().map(|remark| format!("; {remark}"));
            (StatusCode::OK, format!("ready{}\n", remark.unwrap_or_default()))
        }
        Some(missing) => (StatusCode::SERVICE_UNAVAILABLE, format!("{missing}\n")),
    }
}

pub(super) async fn metrics(State(parts): State<Arc<AdminParts>>) -> impl IntoResponse {
    let node = parts.operator.own_report().await;
    let (hosts, led) = tokio::join!(hosts(&parts, node.as_ref()), async {
        match &node {
            Some(status) => summaries(&parts, status).await,
            None => Vec::new(),
        }
    });
    let now_ms = parts.clock.now_ms();
    let leads_system = led.iter().any(|(shard, _)| *shard == ShardId::SYSTEM);
    let has_leaders = !node.as_ref().is_some_and(lacks_leader);
    let volumes = async {
        let volumes = parts.volumes.as_ref().filter(|_| has_leaders)?;
        Some(tokio::join!(volumes.for_metrics(SUMMARY_MAX), volumes.overdue()))
    };
    let (volumes, backups, passes) = match parts.operator.cluster().filter(|_| leads_system) {
        Some(cluster) => tokio::join!(volumes, backups(cluster, now_ms), async {
            passes::read(cluster, SUMMARY_MAX).await.ok()
        }),
        None => (None, None, None),
    };
    let (volumes, overdue) = volumes.unwrap_or_default();
    let asked = Asked {
        hosts: hosts.unwrap_or_default(),
        volumes: volumes.unwrap_or_default(),
        overdue,
        node,
        led,
        backups,
        passes,
        now_ms,
    };
    match parts.monitoring.text(asked).await {
        Some(text) => Ok(([(CONTENT_TYPE, PROMETHEUS)], text)),
        None => Err(StatusCode::INTERNAL_SERVER_ERROR),
    }
}

async fn backups(cluster: &client::ClusterClient, now_ms: u64) -> Option<BackupState> {
    let (state, details) = tokio::join!(backup_state(cluster, now_ms), cluster.node_details(SUMMARY_MAX / 3));
    Some(state?.with_held_bytes(&details))
}

/// `None` while a shard has no leader: the scrape that reports it must not wait for records.
async fn hosts(parts: &AdminParts, node: Option<&NodeStatus>) -> Option<Vec<HostView>> {
    if node.is_some_and(lacks_leader) {
        return None;
    }
    tokio::time::timeout(SUMMARY_MAX, super::hosts::own_view(parts))
        .await
        .ok()?
}

/// What the shards say that the node leads.
async fn summaries(parts: &AdminParts, node: &NodeStatus) -> Vec<(ShardId, Summary)> {
    let led = node.shards.shards.iter().filter(|replica| replica.decides());
    let asked = led.map(|replica| async {
        let said = summary_of(parts.planes.metadata.as_ref(), replica.shard, SUMMARY_MAX).await;
        Some((replica.shard, said.ok()?))
    });
    futures::future::join_all(asked).await.into_iter().flatten().collect()
}
