//! Endpoints that drain and replace a disk, each with a dry run. The server reads and writes no files for them.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use async_trait::async_trait;
use axum::Json;
use axum::extract::{Path, Query, State};
use halo_cli::terminal;
use http::StatusCode;
use ids::DeviceId;
use parking_lot::Mutex;
use ring::{Builder, Ring};
use sha2::{Digest, Sha256};
use wire::status::ClusterStatus;

use super::handlers::{Answer, Parts, parse_device};
use super::nodes::{self, LiveRingFile, Nodes};
use super::policies::{self, PolicyLine, WhichPolicy};
use super::refusal::{ApiError, Document};
use super::ring_model::{NewRing, RingApplied};
use super::rings::{self, STATUS_MAX};
use super::{AdminParts, cluster};
use crate::ring_change::model::{ChangeOptions, ChangePlan, Replacement, RingPlan};
use crate::ring_change::{RingSource, drain_device};

pub(super) async fn drain(
    parts: Parts,
    Path(id): Path<String>,
    Document(options): Document<ChangeOptions>,
) -> Answer<ChangePlan> {
    let device = parse_device(&id)?;
    let source = LocalRings {
        parts,
        options,
        kept: Mutex::default(),
    };
    uninterrupted(async move {
        let plan = drain_device(&source, device).await?;
        Ok(ChangePlan {
            builders: source.kept.into_inner(),
            ..plan
        })
    })
    .await
}

pub(super) async fn replace(
    State(parts): Parts,
    Path(id): Path<String>,
    Document(request): Document<Replacement>,
) -> Answer<ChangePlan> {
    let device = parse_device(&id)?;
    uninterrupted(async move {
        let plan = replacement_plan(&parts, device).await?;
        plan.confirm(request.plan.as_deref())?;
        let (done, warnings) = if request.dry_run {
            let done = format!(
                "replacing device {device} would copy up to {} partition replicas to it, about {}; nothing has changed yet",
                plan.rings.iter().map(|ring| ring.replicas_moved).sum::<u64>(),
                terminal::bytes(plan.bytes_moved_estimate)
            );
            (done, Vec::new())
        } else {
            let changed = parts.operator.device_failed(device, false).await.map_err(anyhow::Error::msg)?;
            (changed.done, changed.warnings)
        };
        Ok(ChangePlan { done, warnings, ..plan })
    })
    .await
}

/// A client that disconnects must not leave only some of the rings changed.
async fn uninterrupted(
    change: impl Future<Output = anyhow::Result<ChangePlan>> + Send + 'static,
) -> Answer<ChangePlan> {
    let ended = tokio::spawn(change).await;
    let ended = ended.map_err(|error| ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
    ended.map(Json).map_err(|error| {
        let status = error.downcast_ref().map_or(StatusCode::CONFLICT, ApiError::status);
        ApiError::new(status, halo_cli::sentence(&error))
    })
}

async fn replacement_plan(parts: &AdminParts, device: DeviceId) -> Result<ChangePlan, ApiError> {
    let client = cluster(parts)?;
    if client.home(device).is_none() {
        return Err(ApiError::new(
            StatusCode::CONFLICT,
            format!("device {device} is not in any ring"),
        ));
    }
    let status = client.cluster_status(STATUS_MAX).await;
    let (mut plans, mut basis) = (Vec::new(), Sha256::new());
    let mut policies = client.policies_of(device);
    policies.sort_unstable();
    for policy in policies {
        let (state, _) = client.ring_state(policy, STATUS_MAX).await?;
        let ring = client.ring_of_file(policy, &state.current, STATUS_MAX).await?.whole;
        let replicas_moved = replicas_after_return(&ring, &state.current.failed, device);
        basis.update(format!("replace {device} {}\n", state.current.epoch));
        plans.push(RingPlan {
            policy: parts.store.policies().name_of(policy),
            replicas_moved,
            bytes_moved_estimate: replicas_moved.saturating_mul(partition_bytes(
                &ring,
                &state.current.failed,
                device,
                &status,
            )),
            replicas_waiting: 0,
        });
    }
    Ok(ChangePlan::new(basis, plans))
}

/// The size of one copy of a partition, by the disks that still have their data.
fn partition_bytes(whole: &Ring, failed: &BTreeSet<u32>, replaced: DeviceId, status: &ClusterStatus) -> u64 {
    let devices = status
        .nodes
        .iter()
        .flat_map(|(_, node)| node)
        .flat_map(|node| &node.devices);
    let working = devices.filter(|one| one.device != replaced && !failed.contains(&one.device.0));
    let stored = BTreeMap::from_iter(working.filter_map(|one| Some((one.device, one.usage.as_ref().ok()?.live_bytes))));
    let ring = whole.without(&failed.iter().copied().map(DeviceId).collect());
    let copies = ring.partition_ids().flat_map(|partition| ring.primaries(partition));
    let copies = copies.filter(|device| stored.contains_key(device)).count();
    stored.values().sum::<u64>().div_ceil(copies.max(1) as u64)
}

/// Its own partitions, and those that it takes over from other failed disks.
fn replicas_after_return(whole: &Ring, failed: &BTreeSet<u32>, device: DeviceId) -> u64 {
    let others = failed.iter().copied().map(DeviceId).filter(|other| *other != device);
    let ring = whole.without(&others.collect());
    ring.partition_ids()
        .filter(|partition| ring.primaries(*partition).contains(&device))
        .count() as u64
}

/// Rings through this process's own handlers, with the builders of the request.
struct LocalRings {
    parts: Parts,
    options: ChangeOptions,
    kept: Mutex<BTreeMap<u16, String>>,
}

fn which(policy: &PolicyLine) -> Query<WhichPolicy> {
    Query(WhichPolicy {
        policy: Some(policy.name.clone()),
    })
}

#[async_trait]
impl RingSource for LocalRings {
    fn options(&self) -> &ChangeOptions {
        &self.options
    }

    async fn policies(&self) -> anyhow::Result<Vec<PolicyLine>> {
        Ok(policies::list(self.parts.clone()).await?.0.placed())
    }

    async fn nodes(&self) -> anyhow::Result<Nodes> {
        Ok(nodes::list(self.parts.clone()).await?.0)
    }

    async fn live(&self, policy: &PolicyLine) -> anyhow::Result<LiveRingFile> {
        Ok(nodes::ring_file(self.parts.clone(), which(policy)).await?.0)
    }

    async fn apply(&self, policy: &PolicyLine, ring: NewRing) -> anyhow::Result<RingApplied> {
        Ok(rings::apply(self.parts.clone(), which(policy), Document(ring)).await?.0)
    }

    fn builder(&self, policy: u16) -> anyhow::Result<Option<Builder>> {
        let Some(Some(contents)) = self.options.builders.get(&policy) else {
            return Ok(None);
        };
        let bad = || {
            ApiError::new(
                StatusCode::BAD_REQUEST,
                "`builders` must hold the contents of builder files, in hex",
            )
        };
        let bytes = hex::decode(contents).with_context(bad)?;
        Ok(Some(Builder::from_bytes(&bytes).with_context(bad)?))
    }

    fn keep(&self, policy: u16, builder: &Builder) -> anyhow::Result<()> {
        if self.options.builders.contains_key(&policy) {
            self.kept.lock().insert(policy, hex::encode(builder.to_bytes()));
        }
        Ok(())
    }
}
