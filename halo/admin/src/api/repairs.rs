//! Endpoints that show whether all data is fully replicated: the repair and scrub status, and verification.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use client::{ClusterClient, DataPlane, Phase, RingChangeError, RingState};
use http::StatusCode;
use ids::PolicyId;
use node::health::unproven;
use node::work::compare_partitions::{OpenJobs, open_jobs};
use node::work::passes;
use node::work::scrub::{SCRUB_TABLE, ScrubNote};
use store::{LocateDepth, Seq, VerifyAfter};
use wire::status::ClusterStatus;

use super::handlers::context;
use super::refusal::{ApiError, Document};
use super::ring_model::{
    RepairJobLine, RepairStatus, RepairWorkLine, RingStatus, ScrubLine, ShardRepairLine, VerifyCall, VerifyPage,
    VerifyPlace, VerifyProblem,
};
use super::rings::{STATUS_MAX, progress, receivers_of, ring_status};
use super::{AdminParts, cluster, evidence};

/// Versions in one page of verification, whatever was asked.
const VERIFY_PAGE_MAX: usize = 1000;

type Parts = State<Arc<AdminParts>>;
type Answer<T> = Result<Json<T>, ApiError>;

pub(super) async fn status(State(parts): Parts) -> Answer<RepairStatus> {
    let client = cluster(&parts)?;
    let list = client.policy_list(STATUS_MAX).await?;
    let policies = list.iter().map(client::Policy::id);
    let mut rings = Vec::new();
    for policy in std::iter::once(PolicyId::default()).chain(policies) {
        match client.ring_state(policy, STATUS_MAX).await {
            Ok((state, _)) => rings.push(change_of(&parts, client, policy, state).await?),
            // It was not made to its end, so nothing lies under it.
            Err(RingChangeError::NoRing(_)) if policy != PolicyId::default() => {}
            Err(error) => return Err(error.into()),
        }
    }
    let jobs = open_jobs(client, STATUS_MAX).await?;
    let records = client.records(SCRUB_TABLE, "", STATUS_MAX).await?;
    let scrubs = records
        .iter()
        .filter_map(|(_, record)| ScrubNote::decode(&record.value));
    // Restored metadata may name lost chunks that are in no queue yet.
    let is_checked = passes::read(client, STATUS_MAX).await?.is_checked();
    let (cluster, answers) = tokio::join!(client.cluster_status(STATUS_MAX), evidence::gather(&parts));
    let status = repair_status(&cluster, &jobs, &rings, unproven(&answers));
    Ok(Json(RepairStatus {
        healed: status.healed.map(|healed| healed && is_checked),
        scrubs: scrubs.map(|note| scrub_line(&note)).collect(),
        ..status
    }))
}

fn scrub_line(note: &ScrubNote) -> ScrubLine {
    let last = note.last.as_ref();
    ScrubLine {
        device: note.device,
        percent: note.percent(),
        damaged: note.pass.damaged,
        passes: note.passes,
        last_ended_ms: last.and_then(|last| last.ended_ms),
        last_blobs: last.map(|last| last.blobs),
        last_bytes: last.map(|last| last.bytes),
        last_damaged: last.map(|last| last.damaged),
    }
}

/// How far the change of one policy's ring is.
async fn change_of(
    parts: &AdminParts,
    client: &ClusterClient,
    policy: PolicyId,
    state: RingState,
) -> Result<RingStatus, ApiError> {
    let noted = progress(client, policy, &state).await?;
    let live = client
        .rings(policy)
        .filter(|live| live.state.current.epoch == state.current.epoch);
    let wanted = match live {
        Some(live) if state.phase != Phase::Settled => receivers_of(live).await,
        _ => Vec::new(),
    };
    Ok(ring_status(&state, &wanted, &noted, 0, parts.clock.now_ms()))
}

/// Counts what lacks copies, from the log alone (HEAL-1). What a device in `unproven` lacks may not stand there yet.
/// Plain function.
pub(super) fn repair_status(
    cluster: &ClusterStatus,
    jobs: &[OpenJobs],
    rings: &[RingStatus],
    unproven: Vec<u32>,
) -> RepairStatus {
    let found = jobs.iter().map(|jobs| RepairJobLine {
        device: jobs.device,
        kind: "repair".to_owned(),
        partitions: jobs.partitions.len() as u64,
        since_ms: jobs.since_ms,
    });
    let moving = rings.iter().filter(|ring| ring.phase != "settled");
    let asked = moving.flat_map(|ring| {
        ring.devices.iter().map(|one| RepairJobLine {
            device: one.device,
            kind: "ring".to_owned(),
            partitions: one.total - one.copied.min(one.total),
            since_ms: ring.since_ms,
        })
    });
    let jobs: Vec<RepairJobLine> = found.chain(asked).filter(|line| line.partitions > 0).collect();
    let shards: Vec<ShardRepairLine> = cluster
        .shards
        .iter()
        .map(|(shard, said)| ShardRepairLine {
            shard: shard.0,
            short_chunks: said.as_ref().ok().map(|summary| summary.short_chunks),
            lost_chunks: said.as_ref().ok().map(|summary| summary.lost_chunks),
            problem: said.as_ref().err().cloned(),
        })
        .collect();
    let open = jobs.iter().map(|line| line.partitions).sum::<u64>();
    let work = cluster
        .nodes
        .iter()
        .filter_map(|(node, said)| Some((node, said.as_ref().ok()?)));
    let concerns = |name: &str| {
        [
            "repair of",
            "short queue",
            "moves to",
            "search for",
            "change of",
            "watch over",
            "reclaim",
        ]
        .iter()
        .any(|start| name.starts_with(start))
    };
    let work = work.flat_map(|(node, status)| {
        let lines = status
            .work
            .iter()
            .filter(|line| line.asks.is_some() || concerns(&line.name));
        lines.map(|line| RepairWorkLine {
            node: node.0,
            name: line.name.clone(),
            state: line.state.clone(),
            last_error: line.last_error.clone(),
            asks: line.asks.clone(),
        })
    });
    let short_chunks = cluster.short_chunks();
    RepairStatus {
        taken_ms: rings.iter().map(|ring| ring.taken_ms).max().unwrap_or_default(),
        healed: short_chunks.map(|short| short == 0 && open == 0 && unproven.is_empty()),
        unproven_devices: unproven,
        short_chunks,
        lost_chunks: cluster.lost_chunks(),
        open_partitions: Some(open),
        oldest_open_ms: jobs.iter().map(|line| line.since_ms).min(),
        shards,
        jobs,
        work: work.collect(),
        scrubs: Vec::new(),
    }
}

pub(super) async fn verify(State(parts): Parts, Document(call): Document<VerifyCall>) -> Answer<VerifyPage> {
    let bad = || ApiError::new(StatusCode::BAD_REQUEST, "the key of `after` is not in hex");
    let after = match &call.after {
        None => None,
        Some(place) => Some(VerifyAfter {
            key: hex::decode(&place.key).map_err(|_| bad())?,
            version: Seq(place.version),
        }),
    };
    let cx = context(&parts, call.project.as_deref().unwrap_or_default());
    let bucket = parts.store.bucket(&cx, &call.bucket).await?;
    let depth = if call.read {
        LocateDepth::Bytes
    } else {
        LocateDepth::Index
    };
    let limit = call.limit.clamp(1, VERIFY_PAGE_MAX);
    let page = parts.store.verify(&cx, &bucket, after, limit, depth).await?;
    let problems = page.problems.into_iter().map(|problem| VerifyProblem {
        bucket: call.bucket.clone(),
        key: String::from_utf8_lossy(&problem.key).into_owned(),
        version: problem.version,
        kind: problem.kind.name().to_owned(),
        chunks: problem.chunks,
    });
    Ok(Json(VerifyPage {
        versions: page.versions,
        chunks: page.chunks,
        copies: page.copies,
        problems: problems.collect(),
        next: page.next.map(|next| VerifyPlace {
            key: hex::encode(next.key),
            version: next.version.0,
        }),
    }))
}
