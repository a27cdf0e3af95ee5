//! The two documents that the console's cluster page polls. Both are cached, and are the same for every authorized caller.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use http::header::CONTENT_TYPE;
use node::work::compare_partitions::open_jobs;
use serde::{Deserialize, Serialize};
use ts_rs::TS;
use wire::status::ClusterStatus;

use super::cache::{Cache, Document};
use super::handlers::Parts;
use super::model::FullStatus;
use super::refusal::ApiError;
use super::ring_model::{RepairJobLine, RingStatus};
use super::rings::STATUS_MAX;
use super::{AdminParts, cluster, evidence, repairs, rings};

/// `GET /v1/overview`
#[derive(Serialize, TS)]
pub(super) struct Overview {
    /// As `GET /v1/status`.
    status: FullStatus,
    /// Null if the system shard did not respond.
    activity: Option<Activity>,
}

/// Rebalance and repair.
#[derive(Serialize, TS)]
struct Activity {
    rings: Vec<PolicyRing>,
    /// Disks that lack whole partitions, apart from ring changes.
    repairs: Vec<RepairJobLine>,
    /// What background tasks need from an operator.
    asks: Vec<String>,
}

#[derive(Serialize, TS)]
struct PolicyRing {
    policy: String,
    /// As `GET /v1/ring`.
    ring: RingStatus,
}

pub(super) struct Caches {
    overview: Cache,
    traffic: Cache,
}

impl Caches {
    /// Each lives as long as a page waits between two requests, so that more pages cause no more work. A document that changes its
    /// form needs a new name.
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            overview: Cache::new("cache/3/overview", Duration::from_secs(3)),
            traffic: Cache::new("cache/1/traffic", Duration::from_secs(10)),
        })
    }
}

#[derive(Deserialize)]
pub(super) struct Freshness {
    #[serde(default)]
    fresh: bool,
}

pub(super) async fn overview(
    State(parts): Parts,
    Extension(caches): Extension<Arc<Caches>>,
    Query(wanted): Query<Freshness>,
) -> Response {
    let client = parts.operator.cluster().cloned();
    json(caches.overview.get(client, wanted.fresh, gather(parts)).await)
}

pub(super) async fn traffic(
    State(parts): Parts,
    Extension(caches): Extension<Arc<Caches>>,
    Query(wanted): Query<Freshness>,
) -> Response {
    let client = parts.operator.cluster().cloned();
    json(
        caches
            .traffic
            .get(client, wanted.fresh, crate::traffic::gather(parts))
            .await,
    )
}

fn json(document: Document) -> Response {
    document
        .map(|body| ([(CONTENT_TYPE, "application/json")], body))
        .into_response()
}

async fn gather(parts: Arc<AdminParts>) -> Overview {
    let (status, answers) = evidence::status_and_answers(&parts).await;
    let responses = ClusterStatus {
        nodes: answers.nodes,
        shards: answers.shards,
    };
    let activity = match answers.members_unknown {
        Some(_) => None,
        None => activity(&parts, &responses).await.ok(),
    };
    Overview { status, activity }
}

async fn activity(parts: &AdminParts, responses: &ClusterStatus) -> Result<Activity, ApiError> {
    let client = cluster(parts)?;
    let mut policies = client.placed_policies();
    policies.sort_unstable();
    let mut rings = Vec::new();
    for policy in policies {
        let ring = rings::status_of(parts, policy, responses).await?;
        rings.push(PolicyRing {
            policy: parts.store.policies().name_of(policy),
            ring,
        });
    }
    let jobs = open_jobs(client, STATUS_MAX).await?;
    let repair = repairs::repair_status(responses, &jobs, &[], Vec::new());
    let asks = repair
        .work
        .into_iter()
        .filter_map(|work| Some(format!("node {}: {}", work.node, work.asks?)));
    Ok(Activity {
        rings,
        repairs: repair.jobs,
        asks: asks.collect(),
    })
}
