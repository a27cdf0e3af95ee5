//! Gathers the inputs of the cluster status: reports from nodes and shards, and this process's own state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{ClusterClient, DataPlane, LiveRing, LiveRings};
use halo_cli::terminal;
use identity::Identity;
use ids::DeviceId;
use node::health::{self, Answers, FreeSpace, LifecycleLine, Status, Tolerance};
use node::shard::{RESTORED_KEY, RESTORED_TABLE};
use store::LifecycleBacklog;

use super::handlers::context;
use super::model::{FullStatus, Placement};
use super::{AdminParts, encryption, hosts};
use crate::failed_tasks;

/// How long the system shard may take to say something.
const ANSWER_MAX: Duration = Duration::from_secs(3);
/// Shorter, so that the backlog of the available shards still arrives in time.
const BACKLOG_QUERY_MAX: Duration = Duration::from_secs(2);

/// The nodes' health, with what only proxies know.
pub(super) async fn status(parts: &AdminParts) -> FullStatus {
    status_and_answers(parts).await.0
}

pub(super) async fn status_and_answers(parts: &AdminParts) -> (FullStatus, Answers) {
    let keys = tokio::time::timeout(ANSWER_MAX, encryption::problems(parts));
    let hosts = tokio::time::timeout(ANSWER_MAX, hosts::problems(parts));
    let transfers = tokio::time::timeout(ANSWER_MAX, Box::pin(super::deliveries::warnings(parts)));
    let backups = Box::pin(super::volumes::warnings(parts));
    let ((answers, lifecycle_moves), keys, hosts, transfers, backups) =
        tokio::join!(answers_and_moves(parts), keys, hosts, transfers, backups);
    let mut status = health::status(&answers);
    status
        .problems
        .extend(keys.ok().and_then(Result::ok).unwrap_or_default());
    let (host_problems, mut warnings) = hosts.unwrap_or_default();
    warnings.extend(super::apply::warning(parts));
    warnings.extend(transfers.ok().and_then(Result::ok).unwrap_or_default());
    warnings.extend(backups);
    status.problems.extend(host_problems);
    status
        .problems
        .extend(answers.passes.as_ref().and_then(super::recovery::clients::problem));
    // The one problem that needs no action stays last.
    status.problems.sort_by_key(|problem| problem.kind == "not_compared");
    status.healthy = status.problems.is_empty();
    let policies = policies(parts);
    let full = FullStatus {
        free_space: policies
            .iter()
            .map(|(name, live)| FreeSpace::now(&answers, &status, name, live))
            .collect(),
        survives: tolerance(policies, &answers, &status).await,
        status,
        lifecycle_moves,
        warnings,
        advice: health::advice(&answers),
        placement: answers.placement.clone(),
        closed_containers: None,
    };
    (full, answers)
}

fn policies(parts: &AdminParts) -> Vec<(String, Arc<LiveRings>)> {
    let Some(client) = parts.operator.cluster() else {
        return Vec::new();
    };
    let mut ids = client.placed_policies();
    ids.sort_unstable();
    let named = |policy| Some((parts.store.policies().name_of(policy), client.rings(policy)?));
    ids.into_iter().filter_map(named).collect()
}

async fn tolerance(policies: Vec<(String, Arc<LiveRings>)>, answers: &Answers, status: &Status) -> Option<Tolerance> {
    let (answers, status) = (answers.clone(), status.clone());
    let computed = tokio::task::spawn_blocking(move || Tolerance::now(&answers, &status, &policies));
    computed.await.ok()?
}

fn placement(parts: &AdminParts) -> Vec<Placement> {
    let mut all = Vec::new();
    for (policy, live) in policies(parts) {
        let now = partitions(&live.current);
        let before = live.previous.as_ref().map(partitions).unwrap_or_default();
        all.extend(live.current.whole.devices().map(|device| Placement {
            policy: policy.clone(),
            device: device.id.0,
            node: device.node,
            region: device.region,
            zone: device.zone,
            weight: device.weight,
            partitions: now.get(&device.id).copied().unwrap_or(0),
            partitions_before: before.get(&device.id).copied().unwrap_or(0),
            failed: live.state.current.failed.contains(&device.id.0),
        }));
    }
    all
}

fn partitions(LiveRing { ring, .. }: &LiveRing) -> BTreeMap<DeviceId, u64> {
    let mut counts = BTreeMap::new();
    for device in ring.partition_ids().flat_map(|partition| ring.primaries(partition)) {
        *counts.entry(*device).or_default() += 1;
    }
    counts
}

/// All answers.
pub(super) async fn gather(parts: &AdminParts) -> Answers {
    answers_and_moves(parts).await.0
}

async fn answers_and_moves(parts: &AdminParts) -> (Answers, Option<u64>) {
    let operator = &parts.operator;
    let (answers, directories, failed_tasks, restored_ms, backlog) = tokio::join!(
        health::ask(
            parts.planes.metadata.as_ref(),
            operator.cluster(),
            operator.reports(),
            operator.details(),
            parts.clock.as_ref(),
        ),
        directories(&parts.identity),
        failed_tasks::sentences(operator.cluster(), &parts.process),
        restored_ms(operator.cluster()),
        backlog(parts),
    );
    let complete = backlog.as_ref().filter(|backlog| backlog.error.is_none());
    let moves = complete.map(|backlog| backlog.moves.values().sum());
    let answers = Answers {
        cluster: parts.cluster.to_string(),
        directories,
        failed_tasks,
        placement: placement(parts),
        restored: restored_ms.map(terminal::date),
        lifecycle: backlog.as_ref().and_then(lifecycle_line),
        clock_jump: backlog.and_then(|backlog| backlog.stopped_at_ms).map(terminal::date),
        ..answers
    };
    (answers, moves)
}

/// When the backup was taken that an operator has yet to accept.
async fn restored_ms(cluster: Option<&ClusterClient>) -> Option<u64> {
    let record = cluster?.record(RESTORED_TABLE, RESTORED_KEY, ANSWER_MAX).await;
    str::from_utf8(&record.ok()??.value).ok()?.parse().ok()
}

/// What is wrong with directories. When the system shard does not say, that is a problem of its own.
async fn directories(identity: &Identity) -> Vec<String> {
    let asked = tokio::time::timeout(ANSWER_MAX, identity.directory_problems()).await;
    asked.ok().and_then(Result::ok).unwrap_or_default()
}

async fn backlog(parts: &AdminParts) -> Option<LifecycleBacklog> {
    let mut cx = context(parts, "");
    cx.deadline = BACKLOG_QUERY_MAX;
    tokio::time::timeout(ANSWER_MAX, parts.store.lifecycle_backlog(&cx))
        .await
        .ok()
}

fn lifecycle_line(backlog: &LifecycleBacklog) -> Option<LifecycleLine> {
    backlog.error.is_none().then(|| LifecycleLine {
        buckets: backlog.buckets,
        due: backlog.due.len() as u64,
        waiting_s: backlog.due.iter().map(|due| due.waiting_ms / 1000).max().unwrap_or(0),
    })
}
