//! Combines the responses of nodes and shards into one status: a pure function.

use std::collections::{BTreeMap, BTreeSet};

use blobs::{DeviceState, Usage};
use ids::{DeviceId, NodeId, ShardId};
use metadata::query::Summary;
use wire::status::{DISK_HANGS, DeviceStatus, NodeDetails, NodeStatus, ShardRole, ShardStatus};

use super::lines::{DeviceLine, LastPasses, LifecycleLine, MemberLine, NodeLine, ShardHealth, ShardLine, Status};
use super::placement::Placement;
use super::problems::problems;
use crate::backups::BackupState;
use crate::metadata_copies::Copies;
use crate::work::passes::Passes;

/// How many entries a member may be behind before its shard counts as degraded: more than a busy second of entries.
const BEHIND_MAX: u64 = 2_000;

/// Everything that was asked.
#[derive(Clone, Debug)]
pub struct Answers {
    /// The cluster's id, for whoever shows the status.
    pub cluster: String,
    /// When they were asked, in milliseconds since the Unix epoch by this process's clock.
    pub asked_ms: u64,
    /// When all had answered.
    pub taken_ms: u64,
    /// What every node said, or why it said nothing.
    pub nodes: Vec<(NodeId, Result<NodeStatus, String>)>,
    /// What every shard said, or why it said nothing.
    pub shards: Vec<(ShardId, Result<Summary, String>)>,
    /// The bytes of deleted bodies that still lie on disks; `None` when a shard could not be asked.
    pub deleted_bytes: Option<u64>,
    /// Why nobody knows which nodes belong to the cluster; unset: `nodes` has them all.
    pub members_unknown: Option<String>,
    /// The devices where the live rings place copies, and their nodes; unset while no ring is known.
    pub named: Option<BTreeMap<DeviceId, NodeId>>,
    /// What nodes say beside their status: nothing when a node is of an earlier release, absent when it did not answer.
    pub details: BTreeMap<NodeId, Option<NodeDetails>>,
    /// Partitions that repair is bringing to devices; unset when nobody knows.
    pub open_partitions: Option<u64>,
    /// Why some of those partitions cannot be repaired now.
    pub repair_blocked: Option<String>,
    /// Copies that failed devices had.
    pub made_anew: Rereplication,
    /// What is wrong with the directories that the cluster's services ask, in sentences.
    pub directories: Vec<String>,
    /// Background tasks that have panicked, in sentences.
    pub failed_tasks: Vec<String>,
    /// The date of the backup that the metadata was restored from, until an operator has accepted that.
    pub restored: Option<String>,
    /// The backlog of lifecycle rules; unset when a shard does not respond.
    pub lifecycle: Option<LifecycleLine>,
    /// The date at which locks and lifecycle rules stopped, until an operator has accepted the clocks.
    pub clock_jump: Option<String>,
    /// What operators call the nodes' computers, as far as that is known.
    pub names: BTreeMap<NodeId, String>,
    /// Each disk in each policy's ring; empty while no ring is known.
    pub placement: Vec<Placement>,
    /// The backups of the metadata; unset when the system shard does not respond.
    pub backups: Option<BackupState>,
    /// The background checks; unset when the system shard does not respond.
    pub passes: Option<Passes>,
    /// Shards whose majority is in one zone, although the ring has enough others.
    pub concentrated: Vec<ShardId>,
    /// How many voters shards should have; unset when the system shard does not respond, or no ring is known.
    pub copies: Option<Copies>,
}

impl Answers {
    /// A node as sentences name it: `3`, or `3 (c)`.
    pub(super) fn label(&self, node: NodeId) -> String {
        let name = self.names.get(&node);
        name.map_or_else(|| node.to_string(), |name| format!("{node} ({name})"))
    }
}

/// The progress of replacing the copies that failed devices had.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rereplication {
    /// These devices; none when all copies are made.
    pub devices: BTreeSet<u32>,
    /// Copies of partitions to be made.
    pub partitions: u64,
    /// Those that are made.
    pub copied: u64,
    /// An operator has them rest.
    pub paused: bool,
    /// Why some wait, if some do.
    pub waiting: Option<String>,
}

/// The status that follows from the answers.
#[must_use]
pub fn status(answers: &Answers) -> Status {
    let shards: Vec<ShardLine> = answers
        .shards
        .iter()
        .map(|(id, said)| shard_line(*id, said, &answers.nodes))
        .collect();
    let nodes: Vec<NodeLine> = answers
        .nodes
        .iter()
        .map(|(id, said)| node_line(*id, answers, said, &shards))
        .collect();
    let devices: Vec<DeviceLine> = answers
        .nodes
        .iter()
        .flat_map(|(id, said)| device_lines(*id, said, answers))
        .collect();
    let sum = |count: fn(&ShardLine) -> Option<u64>| shards.iter().map(count).sum::<Option<u64>>();
    let (short_chunks, lost_chunks) = (sum(|shard| shard.short_chunks), sum(|shard| shard.lost_chunks));
    let problems = problems(answers, &shards);
    Status {
        cluster: answers.cluster.clone(),
        taken_ms: answers.taken_ms,
        healthy: problems.is_empty(),
        short_chunks,
        lost_chunks,
        nodes,
        devices,
        deleted_streams: sum(|shard| shard.deleted_streams),
        deleted_bytes: answers.deleted_bytes,
        shards,
        problems,
        metadata_backup: answers.backups.clone(),
        last_passes: answers.passes.as_ref().map(LastPasses::of),
        lifecycle: answers.lifecycle,
        metadata_copies: answers.copies.map(|copies| copies.wanted),
    }
}

fn node_line(id: NodeId, answers: &Answers, said: &Result<NodeStatus, String>, shards: &[ShardLine]) -> NodeLine {
    let leads = shards.iter().filter(|shard| shard.leader == Some(id.0)).count() as u64;
    let name = answers.names.get(&id).cloned();
    let heard = answers.details.values().flatten().flat_map(|details| &details.heard_s);
    let silences = heard
        .filter(|(node, _)| *node == id.0)
        .map(|(_, seconds)| seconds.saturating_mul(1000));
    match said {
        Err(why) => NodeLine {
            node: id.0,
            name,
            up: false,
            address: None,
            version: None,
            started_ms: None,
            last_heard_ms: silences.min().map(|ms| answers.asked_ms.saturating_sub(ms)),
            leads,
            syncs: 0,
            problem: Some(why.clone()),
        },
        Ok(report) => NodeLine {
            node: id.0,
            name,
            up: true,
            address: Some(report.address.wire.clone()),
            version: answers
                .details
                .get(&id)
                .and_then(|details| details.as_ref()?.version.clone()),
            started_ms: Some(report.started_ms),
            last_heard_ms: None,
            leads,
            syncs: report.shards.syncs + device_syncs(report),
            problem: report
                .shards
                .quarantine
                .clone()
                .or_else(|| report.shards.store_failed.clone()),
        },
    }
}

fn device_syncs(report: &NodeStatus) -> u64 {
    report
        .devices
        .iter()
        .filter_map(|device| Some(device.usage.as_ref().ok()?.syncs))
        .sum()
}

fn device_lines(node: NodeId, said: &Result<NodeStatus, String>, answers: &Answers) -> Vec<DeviceLine> {
    let Ok(report) = said else {
        return unheard(node, answers);
    };
    let details = answers.details.get(&node).and_then(Option::as_ref);
    let compared_ms = |device: &DeviceStatus| {
        let mut lines = details?.devices.iter();
        lines.find(|line| line.device == device.device.0)?.compared_ms
    };
    let line = |device| DeviceLine {
        compared_ms: compared_ms(device),
        ..device_line(node, device)
    };
    report.devices.iter().map(line).collect()
}

/// The devices of a node that does not answer, as far as rings name them.
fn unheard(node: NodeId, answers: &Answers) -> Vec<DeviceLine> {
    let named = answers.named.iter().flatten().filter(|(_, home)| **home == node);
    let line = |(device, _): (&DeviceId, &NodeId)| {
        let status = DeviceStatus {
            device: *device,
            path: String::new(),
            usage: Err("its node is unreachable".to_owned()),
        };
        device_line(node, &status)
    };
    named.map(line).collect()
}

fn device_line(node: NodeId, device: &DeviceStatus) -> DeviceLine {
    let nothing = Usage {
        state: DeviceState::Out,
        ..Usage::default()
    };
    let usage = device.usage.as_ref().unwrap_or(&nothing);
    let said = device.usage.as_ref().err().or(usage.why.as_ref());
    DeviceLine {
        device: device.device.0,
        node: node.0,
        path: device.path.clone(),
        state: state_name(usage.state).to_owned(),
        problem: match usage.state {
            DeviceState::Ok => usage.why.clone(),
            DeviceState::ReadOnly | DeviceState::Out => {
                Some(said.cloned().unwrap_or_else(|| "reason unknown".to_owned()))
            }
        },
        capacity_bytes: usage.capacity_bytes,
        used_bytes: usage.used_bytes,
        live_bytes: usage.live_bytes,
        blobs: usage.blobs,
        segments: usage.segments,
        corrupt_records: usage.corrupt_records,
        compared_ms: None,
    }
}

fn state_name(state: DeviceState) -> &'static str {
    match state {
        DeviceState::Ok => "ok",
        DeviceState::ReadOnly => "read-only",
        DeviceState::Out => "out",
    }
}

fn shard_line(
    id: ShardId,
    said: &Result<Summary, String>,
    nodes: &[(NodeId, Result<NodeStatus, String>)],
) -> ShardLine {
    let replicas: BTreeMap<NodeId, &ShardStatus> = nodes
        .iter()
        .filter_map(|(node, said)| Some((*node, said.as_ref().ok()?)))
        .filter_map(|(node, report)| Some((node, report.shards.shards.iter().find(|shard| shard.shard == id)?)))
        .collect();
    let leader = leader_of(&replicas);
    let members = members(&replicas);
    let hangs = |member: &MemberLine| {
        let fault = replicas
            .get(&NodeId(member.node))
            .and_then(|shard| shard.fault.as_ref());
        fault.is_some_and(|why| why.contains(DISK_HANGS))
    };
    let keeps_up = |member: &MemberLine| keeps_up(member) && !hangs(member);
    let health = match said {
        Err(_) => ShardHealth::Down,
        Ok(_) if !members.is_empty() && members.iter().all(keeps_up) => ShardHealth::Ok,
        Ok(_) => ShardHealth::Degraded,
    };
    let faults = replicas
        .iter()
        .filter_map(|(node, shard)| Some(format!("node {node}: {}", shard.fault.as_ref()?)));
    let problems: Vec<String> = said.as_ref().err().cloned().into_iter().chain(faults).collect();
    let summary = said.as_ref().ok();
    ShardLine {
        shard: id.0,
        leader: leader.map(|node| node.0),
        health,
        members,
        short_chunks: summary.map(|summary| summary.short_chunks),
        lost_chunks: summary.map(|summary| summary.lost_chunks),
        streams: summary.map(|summary| summary.streams),
        problem: (!problems.is_empty()).then(|| problems.join("; ")),
        quorum_age_ms: leader.and_then(|node| replicas.get(&node)?.quorum_age_ms),
        deleted_streams: summary.map(|summary| summary.reclaim_streams),
    }
}

/// Whether a member votes, and has all but the latest entries.
pub(super) fn keeps_up(member: &MemberLine) -> bool {
    matches!(member.role.as_str(), "leader" | "follower") && member.behind.is_some_and(|behind| behind <= BEHIND_MAX)
}

/// The replica that says it leads, in the highest term; a leader that was cut off may still believe it is one.
fn leader_of(replicas: &BTreeMap<NodeId, &ShardStatus>) -> Option<NodeId> {
    let leading = replicas.iter().filter(|(_, shard)| shard.role == ShardRole::Leader);
    let newest = leading.max_by_key(|(_, shard)| shard.term).map(|(node, _)| *node);
    newest.or_else(|| {
        replicas
            .values()
            .max_by_key(|shard| shard.term)
            .and_then(|shard| shard.leader)
    })
}

/// The voters, as the leader names them; without one as the replica with the newest log does. A replica that has given
/// up its seat may have the highest term, and know nothing of that.
fn members(replicas: &BTreeMap<NodeId, &ShardStatus>) -> Vec<MemberLine> {
    let leading = replicas.values().filter(|shard| shard.role == ShardRole::Leader);
    let newest = leading.max_by_key(|shard| shard.term);
    let Some(newest) = newest.or_else(|| replicas.values().max_by_key(|shard| (shard.last_index, shard.term))) else {
        return Vec::new();
    };
    let ahead = replicas.values().filter_map(|shard| shard.applied_index).max();
    let line = |node: &NodeId| {
        let replica = replicas.get(node);
        let applied = replica.and_then(|shard| shard.applied_index);
        MemberLine {
            node: node.0,
            role: replica.map_or("away", |shard| role_name(shard.role)).to_owned(),
            applied,
            behind: ahead.zip(applied).map(|(ahead, applied)| ahead - applied),
        }
    };
    newest.voters.iter().map(line).collect()
}

fn role_name(role: ShardRole) -> &'static str {
    match role {
        ShardRole::Leader => "leader",
        ShardRole::Follower => "follower",
        ShardRole::Candidate => "candidate",
        ShardRole::Learner => "learner",
        ShardRole::Stopped => "stopped",
    }
}

#[cfg(test)]
#[path = "summary_tests.rs"]
pub(super) mod tests;
