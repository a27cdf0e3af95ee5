//! The cluster's S3 and Swift traffic of the last hour, available without Prometheus.
//!
//! Each process keeps its own last hour in memory and publishes all of it in the [shared cache](crate::shared_cache) after
//! every step. So the history outlives the process, and a node that loses its cache regains the history of all running
//! processes one step later.
//!
//! ```text
//! {"name": "node 1", "node": 1, "first": STEP, "last": STEP, "steps": {STEP: Counts}}     STEP = Unix time / 10 s
//! ```

mod counts;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use ids::NodeId;
use serde::{Deserialize, Serialize};
use ts_rs::TS;

use self::counts::Counts;
use crate::api::{AdminParts, host_contacts};
use crate::shared_cache;

const PREFIX: &str = "traffic/1/";
const STEP_MS: u64 = 10_000;
const STEPS: u64 = 360;
/// How long after a step's end its reports are expected.
const DELAY_MS: u64 = 2_000;
/// A process that is more steps behind or ahead is named as not counted.
const LATE_STEPS_MAX: u64 = 2;

/// `GET /v1/traffic`
#[derive(Debug, Serialize, Deserialize, TS)]
pub struct Traffic {
    /// The length of a point.
    pub step_s: u64,
    /// Oldest first. Times for which no process has reported are absent.
    pub points: Vec<TrafficPoint>,
    /// All points together.
    pub total: TrafficPoint,
    /// The processes that report.
    pub counted: Vec<String>,
    /// Nodes that do not report, and other processes that have stopped reporting within the hour.
    pub not_counted: Vec<String>,
}

/// The requests that ended in a span of time.
#[derive(Debug, Serialize, Deserialize, TS)]
pub struct TrafficPoint {
    pub start_ms: u64,
    pub requests: u64,
    /// Responses with status 4xx.
    pub client_errors: u64,
    /// Responses with status 5xx.
    pub server_errors: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
    /// The median time to the last byte; null without requests.
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
}

impl TrafficPoint {
    fn new(step: u64, counts: Counts) -> Self {
        Self {
            start_ms: step * STEP_MS,
            requests: counts.requests,
            client_errors: counts.client_errors,
            server_errors: counts.server_errors,
            bytes_in: counts.bytes_in,
            bytes_out: counts.bytes_out,
            p50_ms: counts.latency_ms(0.5),
            p99_ms: counts.latency_ms(0.99),
        }
    }
}

/// One run of one process.
#[derive(Serialize, Deserialize)]
struct History {
    name: String,
    node: Option<NodeId>,
    first: u64,
    last: u64,
    /// Idle steps are absent.
    steps: BTreeMap<u64, Counts>,
}

impl History {
    fn new(name: String, node: Option<NodeId>, step: u64) -> Self {
        Self {
            name,
            node,
            first: step,
            last: step,
            steps: BTreeMap::new(),
        }
    }

    fn record(&mut self, step: u64, counts: Counts) {
        (self.first, self.last) = (self.first.min(step), step);
        if counts != Counts::default() {
            let known = self.steps.entry(step).or_default();
            *known = known.plus(counts);
        }
        self.steps
            .retain(|known, _| (step.saturating_sub(STEPS)..=step).contains(known));
    }
}

/// Publishes this process's traffic, and the VM hosts that it hears, for as long as it runs.
pub fn report(parts: Arc<AdminParts>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let name = &parts.process;
        tokio::join!(publish(&parts, name), host_contacts::publish(&parts, name));
    })
}

async fn publish(parts: &AdminParts, name: &str) {
    let Some(client) = parts.operator.cluster() else { return };
    let started_ms = parts.clock.now_ms();
    let key = format!("{PREFIX}{name}/{started_ms}");
    let node = parts.operator.own_report().await.map(|report| report.node);
    let mut history = History::new(name.to_owned(), node, started_ms / STEP_MS);
    let mut before = Counts::default();
    loop {
        if let Ok(json) = serde_json::to_string(&history) {
            shared_cache::put(client, &key, json, Duration::from_millis(STEPS * STEP_MS)).await;
        }
        let now_ms = parts.clock.now_ms();
        tokio::time::sleep(Duration::from_millis(STEP_MS - now_ms % STEP_MS)).await;
        if let Some(totals) = parts.monitoring.read_counted(Counts::parse).await {
            history.record(now_ms / STEP_MS, totals.minus(before));
            before = totals;
        }
    }
}

pub(crate) async fn gather(parts: Arc<AdminParts>) -> Traffic {
    let now_ms = parts.clock.now_ms();
    match parts.operator.cluster() {
        Some(client) => sum(
            &shared_cache::list(client, PREFIX).await,
            &client.book().nodes(),
            now_ms,
        ),
        None => sum(&[], &[], now_ms),
    }
}

fn sum(histories: &[History], nodes: &[NodeId], now_ms: u64) -> Traffic {
    let end = now_ms.saturating_sub(DELAY_MS) / STEP_MS;
    let of_step = |step| {
        let running = histories.iter().filter(|one| (one.first..=one.last).contains(&step));
        let counts = running.map(|one| one.steps.get(&step).copied().unwrap_or_default());
        Some((step, counts.reduce(Counts::plus)?))
    };
    let steps: BTreeMap<u64, Counts> = (end.saturating_sub(STEPS)..end).filter_map(of_step).collect();
    let current = histories.iter().filter(|one| one.last.abs_diff(end) <= LATE_STEPS_MAX);
    let counted: BTreeSet<String> = current.clone().map(|one| one.name.clone()).collect();
    let silent = nodes
        .iter()
        .filter(|node| current.clone().all(|one| one.node != Some(**node)));
    let stopped = histories
        .iter()
        .filter(|one| one.node.is_none() && !counted.contains(&one.name));
    let stopped: BTreeSet<String> = stopped.map(|one| one.name.clone()).collect();
    let total = steps.values().copied().fold(Counts::default(), Counts::plus);
    Traffic {
        step_s: STEP_MS / 1000,
        total: TrafficPoint::new(steps.keys().next().copied().unwrap_or(end), total),
        points: steps
            .into_iter()
            .map(|(step, counts)| TrafficPoint::new(step, counts))
            .collect(),
        not_counted: silent.map(|node| format!("node {node}")).chain(stopped).collect(),
        counted: counted.into_iter().collect(),
    }
}
