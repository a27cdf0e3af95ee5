//! Queries all nodes and shards in parallel for the inputs of the status, and records which did not respond in time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client::{ClusterClient, DataPlane, LiveRings, MetadataPlane, Phase, summary_of};
use clock::WallClock;
use futures::future::OptionFuture;
use ids::{DeviceId, NodeId, PolicyId, ShardId};
use metadata::query::{Found, Query, Summary};
use wire::status::{NodeDetails, NodeStatus};

use super::lines::DELETED_COUNTED_MAX;
use super::rings::{being_replaced, cannot_receive, holds_partitions};
use super::summary::{Answers, Rereplication};
use crate::backups::backup_state;
use crate::metadata_copies::{self, Copies};
use crate::node_names;
use crate::work::compare_partitions::open_jobs;
use crate::work::moving::{Progress, RING_PROGRESS_TABLE, progress_prefix, receivers};
use crate::work::passes;
use crate::work::voters::{concentrated_shards, eligible_nodes};

/// How long one shard may take to say something of itself.
const SHARD_ANSWER_MAX: Duration = Duration::from_secs(3);

/// Asks the shards by `metadata`, and the whole `cluster` as far as this process knows it, while the nodes answer.
pub async fn ask(
    metadata: &dyn MetadataPlane,
    cluster: Option<&ClusterClient>,
    reports: impl Future<Output = BTreeMap<NodeId, Result<NodeStatus, String>>>,
    details: impl Future<Output = BTreeMap<NodeId, Option<NodeDetails>>>,
    clock: &dyn WallClock,
) -> Answers {
    let asked_ms = clock.now_ms();
    let shards = (0..=metadata.key_shards()).map(ShardId);
    let asked = shards.map(|shard| async move { (shard, summary_of(metadata, shard, SHARD_ANSWER_MAX).await) });
    let (mut nodes, details, shards, members, jobs, (mut made_anew, receiving), names, backups, passes, copies) = tokio::join!(
        reports,
        details,
        futures::future::join_all(asked),
        members(cluster),
        OptionFuture::from(cluster.map(|cluster| open_jobs(cluster, SHARD_ANSWER_MAX))),
        made_anew(cluster),
        OptionFuture::from(cluster.map(node_names::all)),
        OptionFuture::from(cluster.map(|cluster| backup_state(cluster, asked_ms))),
        OptionFuture::from(cluster.map(|cluster| passes::read(cluster, SHARD_ANSWER_MAX))),
        OptionFuture::from(cluster.map(|cluster| metadata_copies::read(cluster, SHARD_ANSWER_MAX))),
    );
    let deleted_bytes = deleted_bytes(metadata, &shards).await;
    let members_unknown = match members {
        Ok(members) => {
            for node in members {
                let silent = || Err("its address is not known".to_owned());
                nodes.entry(node).or_insert_with(silent);
            }
            None
        }
        Err(why) => Some(why),
    };
    let reports = nodes
        .iter()
        .filter_map(|(node, said)| Some((*node, said.as_ref().ok()?)));
    let offline = |device: DeviceId| cannot_receive(device, nodes.values().flatten());
    made_anew.waiting = receiving.into_iter().find_map(offline).or(made_anew.waiting);
    let jobs = jobs.and_then(Result::ok);
    let rings = cluster.and_then(|cluster| cluster.rings(PolicyId::default()));
    let concentrated = rings.as_ref().map(|rings| concentrated_shards(rings, reports));
    let copies = copies
        .and_then(Result::ok)
        .zip(rings)
        .map(|((wanted, _), rings)| Copies {
            wanted,
            eligible_nodes: eligible_nodes(&rings),
        });
    Answers {
        names: names.unwrap_or_default(),
        placement: Vec::new(),
        backups: backups.flatten().map(|backups| backups.with_held_bytes(&details)),
        passes: passes.and_then(Result::ok),
        concentrated: concentrated.unwrap_or_default(),
        copies,
        cluster: String::new(),
        asked_ms,
        taken_ms: clock.now_ms(),
        nodes: nodes.into_iter().collect(),
        shards,
        deleted_bytes,
        members_unknown,
        named: cluster.and_then(named_devices),
        details,
        open_partitions: jobs
            .as_ref()
            .map(|all| all.iter().map(|jobs| jobs.partitions.len() as u64).sum()),
        repair_blocked: jobs.into_iter().flatten().find_map(|jobs| jobs.waiting),
        made_anew,
        directories: Vec::new(),
        failed_tasks: Vec::new(),
        restored: None,
        lifecycle: None,
        clock_jump: None,
    }
}

/// The bytes of deleted bodies that still lie on disks.
async fn deleted_bytes(metadata: &dyn MetadataPlane, shards: &[(ShardId, Result<Summary, String>)]) -> Option<u64> {
    let query = Query::Reclaim {
        until_ms: u64::MAX,
        limit: DELETED_COUNTED_MAX,
    };
    let asked = shards.iter().map(|(shard, said)| async {
        let streams = said.as_ref().ok()?.reclaim_streams;
        if streams == 0 {
            return Some(0);
        }
        match metadata.query(*shard, query.clone(), SHARD_ANSWER_MAX).await {
            Ok(Ok(Found::Reclaim(found))) => {
                let counted: Vec<u64> = found.iter().map(|(_, row)| row.stream.size).collect();
                Some(bytes_of_all(&counted, streams))
            }
            _ => None,
        }
    });
    futures::future::join_all(asked).await.into_iter().sum()
}

/// What all deleted bodies of a shard take, by the oldest of them: their sum, or their mean where there are more.
fn bytes_of_all(counted: &[u64], streams: u64) -> u64 {
    let sum = counted.iter().sum();
    if counted.len() < DELETED_COUNTED_MAX {
        return sum;
    }
    let count = counted.len() as u64;
    let all = u128::from(sum) * u128::from(streams.max(count)) / u128::from(count);
    u64::try_from(all).unwrap_or(u64::MAX)
}

/// The nodes that have recorded themselves and were not removed.
async fn members(cluster: Option<&ClusterClient>) -> Result<BTreeSet<NodeId>, String> {
    let cluster = cluster.ok_or("this process has no cluster")?;
    let records = cluster
        .node_records(SHARD_ANSWER_MAX)
        .await
        .map_err(|e| e.to_string())?;
    let members = records.into_iter().filter(|record| !record.removed);
    Ok(members.map(|record| record.node).collect())
}

/// How far the copies are that failed devices had, under all policies together, and the devices that have yet to receive some.
async fn made_anew(cluster: Option<&ClusterClient>) -> (Rereplication, BTreeSet<DeviceId>) {
    let (mut all, mut receiving) = (Rereplication::default(), BTreeSet::new());
    let Some(cluster) = cluster else {
        return (all, receiving);
    };
    let rings = cluster.placed_policies().into_iter();
    let rings = rings.filter_map(|policy| Some((policy, cluster.rings(policy)?)));
    let changes: Vec<_> = rings.filter(|(_, live)| !being_replaced(live).is_empty()).collect();
    if changes.is_empty() {
        return (all, receiving);
    }
    // Without the notes it is not known how far the copies are, and still that they are to be made.
    let notes = cluster.records(RING_PROGRESS_TABLE, "", SHARD_ANSWER_MAX).await;
    let notes = notes.unwrap_or_default();
    for (policy, live) in changes {
        all.devices.extend(being_replaced(&live));
        all.paused |= live.state.paused;
        let (change, phase) = (progress_prefix(policy, live.state.current.epoch), live.state.phase);
        let noted = notes.iter().filter(|(key, _)| key.starts_with(&change));
        let noted = noted.filter_map(|(_, record)| Progress::decode(&record.value));
        let mut noted: BTreeMap<u32, Progress> = noted.map(|progress| (progress.device, progress)).collect();
        // A ring of a quarter of a million partitions takes a moment to compare.
        let wanted = clock::threads::blocking(move || receivers(&live)).await;
        for (device, total) in wanted.into_iter().flatten() {
            let progress = noted.remove(&device.0).unwrap_or_else(|| Progress::new(device, total));
            all.partitions += total;
            all.copied += progress.done(Phase::Copying);
            receiving.extend((!progress.complete(phase)).then_some(device));
            all.waiting = all.waiting.or(progress.waiting);
        }
    }
    (all, receiving)
}

fn live_rings(cluster: &ClusterClient) -> Vec<Arc<LiveRings>> {
    let policies = cluster.placed_policies().into_iter();
    policies.filter_map(|policy| cluster.rings(policy)).collect()
}

/// The devices where copies belong, and their nodes; `None` while no ring is known.
fn named_devices(cluster: &ClusterClient) -> Option<BTreeMap<DeviceId, NodeId>> {
    let rings = live_rings(cluster);
    (!rings.is_empty()).then(|| rings.iter().flat_map(|live| named_by(live)).collect())
}

/// A failed device is named only while it keeps partitions that no other device can take. What else it had is asked for by
/// [`made_anew`].
fn named_by(live: &LiveRings) -> BTreeMap<DeviceId, NodeId> {
    let rings = [Some(&live.current), live.previous.as_ref()];
    let mut named = BTreeMap::new();
    for ring in rings.into_iter().flatten().map(|live| &live.ring) {
        let primaries = ring.partition_ids().flat_map(|partition| ring.primaries(partition));
        let primaries: BTreeSet<DeviceId> = primaries.copied().collect();
        let homes = primaries.into_iter().filter_map(|device| ring.device(device));
        let is_failed = |device: DeviceId| live.state.current.failed.contains(&device.0);
        let homes = homes.filter(|device| !is_failed(device.id) || holds_partitions(&live.current.ring, device.id));
        named.extend(homes.map(|device| (device.id, NodeId(device.node))));
    }
    named
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After half of a full disk was deleted, the status told of a tiny part.
    #[test]
    fn deleted_bodies_that_were_not_counted_are_taken_for_average_ones() {
        assert_eq!(bytes_of_all(&[7, 3], 2), 10);
        assert_eq!(bytes_of_all(&[7, 3], 90_000), 10, "the others are gone meanwhile");
        let counted: Vec<u64> = (0..DELETED_COUNTED_MAX as u64).map(|n| 1000 + n % 2 * 2000).collect();
        assert_eq!(bytes_of_all(&counted, 1_000_000), 2_000_000_000);
        assert_eq!(bytes_of_all(&counted, 3), 1_000_000);
    }
}
