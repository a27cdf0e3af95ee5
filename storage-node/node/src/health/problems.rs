//! Lists a cluster's problems, most severe first, each as a sentence that says what to do. A pure function of the collected
//! responses. An empty list means that everything was queried, responded and is healthy: a missing response is a problem too.
//!
//! Knows: what nodes and shards report about themselves. Must not know: how they are queried, how the result is displayed.

use std::collections::{BTreeMap, BTreeSet};

use blobs::DeviceState;
use devices::lacks_room;
use ids::{DeviceId, NodeId};
use wire::status::{DISK_FULL, DISK_HANGS, DeviceStatus, NOT_MOUNTED, NodeDetails, NodeStatus, ShardsStatus};

use super::lines::{ProblemLine, ShardHealth, ShardLine};
use super::summary::{Answers, Rereplication};
use super::{placement, waiting};
use crate::metadata_copies::Copies;
use crate::shard::{CLOCK_SKEW_MAX_MS, VOTERS_MIN};

/// A leader that no majority has answered for longer than this is a problem to tell of, in milliseconds. It decides nothing
/// after less ([`ShardStatus::decides`](wire::status::ShardStatus::decides)), but a short gap passes by itself.
const SILENCE_TOLD_MS: u64 = 5_000;
/// Numbers named in one sentence.
const NAMED_MAX: usize = 6;

/// Kinds of problems, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    NoMajority,
    LostChunks,
    MetadataDiskFull,
    MetadataDiskHangs,
    StoreFailed,
    Quarantined,
    AnotherSecret,
    NoRoom,
    NodeAway,
    TaskFailed,
    ClockOff,
    AppendsRefused,
    DiskNotMounted,
    MetadataBesideDisk,
    DeviceOut,
    DeviceReadOnly,
    DeviceReadsFail,
    DeviceElsewhere,
    DeviceMissing,
    DeviceFull,
    NoFailoverTarget,
    SlowSyncs,
    Unknown,
    Directory,
    RestoreCheck,
    Restored,
    ClockJump,
    ShardFault,
    ShardBehind,
    BackupUnprotected,
    BackupAtRisk,
    BackupOld,
    ContinuousBackup,
    BackupDestination,
    DrainUnfinished,
    TooFewVoters,
    VotersInOneZone,
    NotCompared,
    ShortChunks,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Self::NoMajority => "no_majority",
            Self::LostChunks => "lost_chunks",
            Self::MetadataDiskFull => "metadata_disk_full",
            Self::MetadataDiskHangs => "metadata_disk_hangs",
            Self::StoreFailed => "store_failed",
            Self::Quarantined => "quarantined",
            Self::AnotherSecret => "another_secret",
            Self::NoRoom => "no_room",
            Self::NodeAway => "node_away",
            Self::TaskFailed => "task_failed",
            Self::ClockOff => "clock_off",
            Self::AppendsRefused => "appends_refused",
            Self::SlowSyncs => "slow_syncs",
            Self::DiskNotMounted => "disk_not_mounted",
            Self::MetadataBesideDisk => "metadata_beside_disk",
            Self::DeviceOut => "device_out",
            Self::DeviceReadOnly => "device_read_only",
            Self::DeviceReadsFail => "device_reads_fail",
            Self::DeviceElsewhere => "device_elsewhere",
            Self::DeviceMissing => "device_missing",
            Self::DeviceFull => "device_full",
            Self::NoFailoverTarget => "no_failover_target",
            Self::DrainUnfinished => "drain_unfinished",
            Self::Unknown => "unknown",
            Self::Directory => "directory",
            Self::RestoreCheck => "restore_check",
            Self::TooFewVoters => "too_few_voters",
            Self::VotersInOneZone => "voters_in_one_zone",
            Self::Restored => "restored",
            Self::ClockJump => "clock_jump",
            Self::ShardFault => "shard_fault",
            Self::ShardBehind => "shard_behind",
            Self::BackupUnprotected => "backup_unprotected",
            Self::BackupAtRisk => "backup_at_risk",
            Self::BackupOld => "backup_old",
            Self::ContinuousBackup => "continuous_backup",
            Self::BackupDestination => "backup_destination",
            Self::NotCompared => "not_compared",
            Self::ShortChunks => "short_chunks",
        }
    }

    /// True when it can take a shard's majority away.
    fn stops_shards(self) -> bool {
        matches!(
            self,
            Self::MetadataDiskFull
                | Self::MetadataDiskHangs
                | Self::StoreFailed
                | Self::Quarantined
                | Self::AnotherSecret
                | Self::NodeAway
                | Self::ClockOff
                | Self::AppendsRefused
                | Self::SlowSyncs
        )
    }

    /// What repair waits for while a problem of this kind lasts.
    fn repair_waits_for(self) -> Option<&'static str> {
        match self {
            Self::NoRoom | Self::DeviceFull => Some("the full disks have free space"),
            Self::NodeAway | Self::AnotherSecret => Some("the unreachable nodes are back or drained"),
            Self::DiskNotMounted
            | Self::DeviceOut
            | Self::DeviceReadOnly
            | Self::DeviceReadsFail
            | Self::DeviceMissing
            | Self::DeviceElsewhere => Some("the failed or missing disks work again or are replaced"),
            Self::NoMajority => Some("every shard has a majority"),
            Self::TaskFailed => Some("the failed background tasks run again"),
            _ => None,
        }
    }

    /// True when a node's metadata may be lost.
    fn may_be_for_good(self) -> bool {
        matches!(self, Self::StoreFailed | Self::Quarantined | Self::NodeAway)
    }
}

/// What is left when the metadata of most nodes does not come back.
const MAJORITY_LOST: &str = "if the metadata of most nodes is permanently lost, `halo admin shard recover` shows \
     what a recovery would lose (docs/disaster-recovery.md)";

pub(super) type Problem = (Kind, String);

/// All that is wrong, the worst first.
pub(super) fn problems(answers: &Answers, shards: &[ShardLine]) -> Vec<ProblemLine> {
    let mut found: Vec<Problem> = answers
        .nodes
        .iter()
        .filter_map(|(node, said)| of_node(answers, *node, said))
        .collect();
    let odd_clocks = clocks(answers);
    let agree = odd_clocks.is_empty();
    found.extend(odd_clocks);
    found.extend(another_time(answers).filter(|_| agree));
    found.extend(super::replication::problems(answers));
    found.sort_by_key(|(kind, _)| *kind);
    let cause = found.iter().find(|(kind, _)| kind.stops_shards());
    let stopped = no_majority(shards, cause);
    found.extend(stopped);
    found.extend(unknown(answers));
    let directories = answers.directories.iter();
    found.extend(directories.map(|sentence| (Kind::Directory, sentence.clone())));
    found.extend(answers.failed_tasks.iter().map(|one| (Kind::TaskFailed, one.clone())));
    found.extend(answers.clock_jump.as_deref().map(clock_jump));
    found.extend(devices(answers));
    found.extend(placement::problems(&answers.placement));
    found.extend(metadata_beside_disks(answers));
    found.extend(members(answers, shards));
    found.extend(super::timeline_switch::problems(answers, shards));
    found.extend(too_few_voters(answers, shards));
    found.extend(concentrated(answers));
    found.extend(super::backups::problems(answers));
    let obstacle = found.iter().find_map(|(kind, _)| kind.repair_waits_for());
    for (_, sentence) in found.iter_mut().filter(|(kind, _)| *kind == Kind::NotCompared) {
        *sentence = format!("{sentence}; {}", waiting::for_comparison(answers, obstacle));
    }
    found.extend(chunks(answers, shards, obstacle));
    found.sort_by_key(|(kind, _)| *kind);
    let line = |(kind, sentence): Problem| ProblemLine {
        kind: kind.name().to_owned(),
        sentence,
    };
    found.into_iter().map(line).collect()
}

pub(super) fn of_node(answers: &Answers, id: NodeId, said: &Result<NodeStatus, String>) -> Option<Problem> {
    let node = answers.label(id);
    let report = match said {
        Ok(report) => report,
        // The wire names what the handshake stumbled over.
        Err(why) if why.contains("secret") => {
            let sentence = format!(
                "node {node} has a different cluster secret than this process: compare their `cluster.secret_file`"
            );
            return Some((Kind::AnotherSecret, sentence));
        }
        Err(why) => {
            let advice = placement::for_unreachable(id, &answers.placement);
            let sentence = format!("node {node} is unreachable{advice} ({why})");
            return Some((Kind::NodeAway, sentence));
        }
    };
    if let Some(why) = &report.shards.quarantine {
        let rejoins = why.contains("store is empty") && answers.shards.iter().all(|(_, said)| said.is_ok());
        let otherwise = match rejoins {
            true => "; without that disk it rejoins with an empty store, usually within a minute",
            false => "",
        };
        // The first piece of advice; the node's own line has all.
        let why = first_clause(why);
        let sentence = format!("the metadata of node {node} is quarantined: {why}{otherwise}");
        return Some((Kind::Quarantined, sentence));
    }
    if metadata_disk_is_full(&report.shards) {
        let sentence = format!("the metadata disk of node {node} is full: free some space on it");
        return Some((Kind::MetadataDiskFull, sentence));
    }
    if metadata_disk_hangs(&report.shards) {
        let sentence = format!(
            "the metadata disk of node {node} hangs: check the disk and its cable; the node resumes once the disk \
             responds"
        );
        return Some((Kind::MetadataDiskHangs, sentence));
    }
    let why = report.shards.store_failed.as_ref()?;
    let then = if why.contains("does not open") {
        "and the node resumes once the store opens"
    } else {
        "then restart the node"
    };
    let sentence = format!("the metadata store of node {node} has failed: check its disk, {then} ({why})");
    Some((Kind::StoreFailed, sentence))
}

/// What stands before the first semicolon.
#[must_use]
pub fn first_clause(text: &str) -> &str {
    text.split("; ").next().unwrap_or(text)
}

/// Whether a node has no room for new metadata.
#[must_use]
pub fn metadata_disk_is_full(shards: &ShardsStatus) -> bool {
    let mut told = shards.store_failed.iter().chain(faults(shards));
    told.any(|why| why.contains(DISK_FULL) || lacks_room(why))
}

/// Whether the disk with a node's metadata does not answer.
#[must_use]
pub fn metadata_disk_hangs(shards: &ShardsStatus) -> bool {
    faults(shards).any(|why| why.contains(DISK_HANGS))
}

fn faults(shards: &ShardsStatus) -> impl Iterator<Item = &String> {
    shards.shards.iter().filter_map(|shard| shard.fault.as_ref())
}

/// Nodes whose clock is off from most of the others they were compared with.
fn clocks(answers: &Answers) -> Vec<Problem> {
    let mut ahead_ms: BTreeMap<NodeId, Vec<i64>> = BTreeMap::new();
    for (node, report) in answers
        .nodes
        .iter()
        .filter_map(|(node, said)| Some((*node, said.as_ref().ok()?)))
    {
        for (peer, offset) in &report.shards.clock_offsets_ms {
            ahead_ms.entry(*peer).or_default().push(*offset);
            ahead_ms.entry(node).or_default().push(-*offset);
        }
    }
    let off = ahead_ms.into_iter().filter_map(|(node, mut offsets)| {
        let far = offsets
            .iter()
            .filter(|ms| ms.unsigned_abs() > CLOCK_SKEW_MAX_MS)
            .count();
        offsets.sort_unstable();
        let median = offsets[offsets.len() / 2];
        (far * 2 > offsets.len()).then(|| {
            let seconds = median.unsigned_abs().div_ceil(1000);
            let node = answers.label(node);
            let way = if median < 0 { "behind" } else { "ahead of" };
            let sentence =
                format!("the clock of node {node} is {seconds} s {way} the others: correct it and enable NTP");
            (Kind::ClockOff, sentence)
        })
    });
    off.collect()
}

/// The clocks of most nodes differ from this process's, though not from each other: who is right cannot be told here.
fn another_time(answers: &Answers) -> Option<Problem> {
    // Each node read its clock between the question and the last answer.
    let off_ms = |now_ms: u64| {
        let (behind, ahead) = (
            answers.asked_ms.checked_sub(now_ms),
            now_ms.checked_sub(answers.taken_ms),
        );
        behind.or(ahead).unwrap_or(0)
    };
    let said = answers.nodes.iter().filter_map(|(_, said)| said.as_ref().ok());
    let shown: Vec<(u64, u64)> = said.map(|report| (off_ms(report.now_ms), report.node.0)).collect();
    let off: Vec<_> = shown.iter().filter(|(ms, _)| *ms > CLOCK_SKEW_MAX_MS).collect();
    let (least_ms, _) = off.iter().min().filter(|_| off.len() * 2 > shown.len())?;
    let sentence = format!(
        "the clocks of this process and of {} are {} s apart: correct the wrong ones and enable NTP",
        nodes(answers, off.iter().map(|(_, node)| *node)),
        least_ms.div_ceil(1000)
    );
    Some((Kind::ClockOff, sentence))
}

fn clock_jump(date: &str) -> Problem {
    let sentence = format!(
        "the clocks jumped, or a shard was down, for more than a day after {date}: object locks hold and nothing \
         expires until you check the clocks and run `halo admin clock accept`"
    );
    (Kind::ClockJump, sentence)
}

fn no_majority(shards: &[ShardLine], cause: Option<&Problem>) -> Option<Problem> {
    let down: Vec<&ShardLine> = shards
        .iter()
        .filter(|shard| shard.health == ShardHealth::Down)
        .collect();
    if down.is_empty() {
        return None;
    }
    let why = match cause {
        Some((kind, cause)) if kind.may_be_for_good() => format!("first, {cause}; {MAJORITY_LOST}"),
        Some((_, cause)) => format!("first, {cause}"),
        None => waiting::for_election(&down),
    };
    let which = named("shard", "shards", down.iter().map(|shard| shard.shard));
    Some((
        Kind::NoMajority,
        format!("no majority is reachable in {which}, so the buckets there are unavailable: {why}"),
    ))
}

/// Without these nobody knows whom and what to ask.
pub(super) fn unknown(answers: &Answers) -> Vec<Problem> {
    let members = answers.members_unknown.as_ref().map(|why| {
        let sentence = format!("cluster membership is unknown: retry, or query another process ({why})");
        (Kind::Unknown, sentence)
    });
    let rings = answers.named.is_none().then(|| {
        let sentence = "the disks in use are unknown because this process has not loaded a ring yet: retry";
        (Kind::Unknown, sentence.to_owned())
    });
    let repair = answers.open_partitions.is_none().then(|| {
        let sentence = "the repair backlog is unknown because the system shard did not report it: retry";
        (Kind::Unknown, sentence.to_owned())
    });
    members.into_iter().chain(rings).chain(repair).collect()
}

/// What keeps a device from taking writes. A device that nobody stands in for must take them.
fn of_device(found: Option<&DeviceStatus>) -> Option<(Kind, String)> {
    let Some(found) = found else {
        return Some((Kind::DeviceMissing, String::new()));
    };
    let out = |why: &str| {
        if why.contains(NOT_MOUNTED) {
            return (Kind::DiskNotMounted, String::new());
        }
        (Kind::DeviceOut, why.to_owned())
    };
    match &found.usage {
        Err(why) => Some(out(why)),
        Ok(usage) => {
            let why = usage.why.as_deref().unwrap_or("reason unknown");
            match usage.state {
                DeviceState::Out => Some(out(why)),
                DeviceState::ReadOnly => Some((Kind::DeviceReadOnly, why.to_owned())),
                DeviceState::Ok if usage.is_full() => Some((Kind::DeviceFull, String::new())),
                DeviceState::Ok => usage.why.as_ref().map(|why| (Kind::DeviceReadsFail, why.clone())),
            }
        }
    }
}

/// The devices that rings name, as their nodes see them. Those of a node that does not answer are that node's problem.
fn devices(answers: &Answers) -> Vec<Problem> {
    let named = answers.named.iter().flatten();
    let mut found: BTreeMap<(Kind, String), BTreeSet<(DeviceId, NodeId)>> = BTreeMap::new();
    let (mut answered, mut full) = (0, 0);
    for (device, home) in named {
        let said = answers.nodes.iter().find(|(node, _)| node == home);
        let Some((_, Ok(report))) = said else { continue };
        answered += 1;
        let status = report.devices.iter().find(|status| status.device == *device);
        let problem = match of_device(status) {
            Some((Kind::DeviceMissing, _)) => Some(missing(answers, *device)),
            None if !is_compared(answers, *device, *home) => Some((Kind::NotCompared, String::new())),
            problem => problem,
        };
        let Some(problem) = problem else { continue };
        full += usize::from(problem.0 == Kind::DeviceFull);
        found.entry(problem).or_default().insert((*device, *home));
    }
    let no_room = answered > 0 && full == answered;
    let told = found.into_iter().map(|((kind, why), devices)| match kind {
        Kind::DeviceFull if no_room => {
            let sentence = "every disk is full, so new objects are rejected: add disks, or delete objects";
            (Kind::NoRoom, sentence.to_owned())
        }
        _ => (kind, of_devices(answers, kind, &why, &devices)),
    });
    told.collect()
}

/// A device that its node has not configured; another one may have.
fn missing(answers: &Answers, device: DeviceId) -> Problem {
    let has = |report: &NodeStatus| report.devices.iter().any(|status| status.device == device);
    let mut said = answers.nodes.iter();
    match said.find(|(_, said)| said.as_ref().is_ok_and(has)) {
        Some((other, _)) => (Kind::DeviceElsewhere, answers.label(*other)),
        None => (Kind::DeviceMissing, String::new()),
    }
}

/// The operator has asked for more than three voters, and does not have them.
fn too_few_voters(answers: &Answers, shards: &[ShardLine]) -> Option<Problem> {
    let Copies { wanted, eligible_nodes } = answers.copies.filter(|copies| copies.wanted > VOTERS_MIN)?;
    let lacking = || shards.iter().filter(|shard| shard.members.len() < wanted);
    let sentence = if eligible_nodes < wanted {
        format!(
            "the metadata should have {wanted} copies, but only {eligible_nodes} nodes have working disks with weight: add a \
             node, or run `halo admin metadata copies {VOTERS_MIN}`"
        )
    } else {
        lacking().next()?;
        let which = named("shard", "shards", lacking().map(|shard| shard.shard));
        format!(
            "there are fewer than {wanted} voters in {which}: {}",
            waiting::for_voters(answers)
        )
    };
    Some((Kind::TooFewVoters, sentence))
}

fn concentrated(answers: &Answers) -> Option<Problem> {
    let which = named("shard", "shards", answers.concentrated.iter());
    let sentence = format!(
        "one zone holds the majority of {which}: {}",
        waiting::for_voters(answers)
    );
    (!answers.concentrated.is_empty()).then_some((Kind::VotersInOneZone, sentence))
}

/// Nodes that joined again without the disk that their metadata was on.
fn metadata_beside_disks(answers: &Answers) -> Option<Problem> {
    let beside = |details: &Option<NodeDetails>| details.as_ref().is_some_and(|details| details.metadata_beside_disk);
    let found = answers.details.iter().filter(|(_, details)| beside(details));
    let found: Vec<u64> = found.map(|(node, _)| node.0).collect();
    (!found.is_empty()).then(|| {
        let sentence = format!(
            "the metadata of {} is not on its disk, which was not mounted at startup: when no other node has a \
             problem, stop the node, mount the disk, start the node",
            nodes(answers, found.into_iter())
        );
        (Kind::MetadataBesideDisk, sentence)
    })
}

/// Devices of which nobody can say that they have their copies: they are away or out, or were not compared since they were
/// opened.
#[must_use]
pub fn unproven(answers: &Answers) -> Vec<u32> {
    let homes = answers.named.iter().flatten();
    let proven = |device: &DeviceId, home: &NodeId| {
        let said = answers.nodes.iter().find(|(node, _)| node == home);
        let Some((_, Ok(report))) = said else { return false };
        let status = report.devices.iter().find(|status| status.device == *device);
        let has_its_copies = |kind| matches!(kind, Kind::DeviceFull | Kind::DeviceReadOnly | Kind::DeviceReadsFail);
        of_device(status).is_none_or(|(kind, _)| has_its_copies(kind)) && is_compared(answers, *device, *home)
    };
    let found = homes.filter(|(device, home)| !proven(device, home));
    found.map(|(device, _)| device.0).collect()
}

/// A node of an earlier release does not say; that is no reason to hold up an upgrade.
fn is_compared(answers: &Answers, device: DeviceId, home: NodeId) -> bool {
    match answers.details.get(&home) {
        None => false,
        Some(None) => true,
        Some(Some(details)) => {
            let line = details.devices.iter().find(|line| line.device == device.0);
            line.is_some_and(|line| line.compared_ms.is_some())
        }
    }
}

fn of_devices(answers: &Answers, kind: Kind, why: &str, devices: &BTreeSet<(DeviceId, NodeId)>) -> String {
    let homes: BTreeSet<u64> = devices.iter().map(|(_, node)| node.0).collect();
    let which = named(
        "device",
        "devices",
        devices.iter().map(|(device, _)| u64::from(device.0)),
    );
    let which = format!("{which} on {}", nodes(answers, homes.into_iter()));
    match kind {
        Kind::DiskNotMounted => format!(
            "not mounted: {which}; mount the disk, and the device opens automatically, or replace a disk that has failed \
             (docs/failed-disk.md)"
        ),
        Kind::DeviceReadOnly | Kind::DeviceOut if lacks_room(why) => {
            format!("no space is left on {which}: delete objects, or other files on the disk ({why})")
        }
        Kind::DeviceReadOnly => format!("writes fail on {which}: check or replace the disk ({why})"),
        Kind::DeviceReadsFail => {
            format!(
                "the last reads have failed on {which}: check or replace the disk; reads use other copies meanwhile"
            )
        }
        Kind::DeviceElsewhere => format!(
            "the ring expects {which}, but node {why} has it configured, so larger objects may not be stored: \
             correct the numbers in `[[storage.devices]]`"
        ),
        Kind::DeviceMissing => {
            format!(
                "the ring expects {which}, where it is not configured: add it to `[[storage.devices]]`, or drain it"
            )
        }
        Kind::DeviceFull => {
            format!("no new objects fit on {which}, so uploads may be refused: add disks, or delete objects")
        }
        Kind::NotCompared => format!("not yet checked for missing copies since coming online: {which}"),
        _ => format!("out of service: {which}; check or replace the disk ({why})"),
    }
}

/// Shards that decide, and have a member that does not do its part.
fn members(answers: &Answers, shards: &[ShardLine]) -> Vec<Problem> {
    let mut faults: BTreeMap<(NodeId, &str), Vec<u64>> = BTreeMap::new();
    for (node, report) in answers
        .nodes
        .iter()
        .filter_map(|(node, said)| Some((*node, said.as_ref().ok()?)))
    {
        for replica in &report.shards.shards {
            let line = shards.iter().find(|line| line.shard == replica.shard.0);
            let is_member = line.is_some_and(|line| line.members.iter().any(|member| member.node == node.0));
            if let Some(fault) = replica.fault.as_deref().filter(|_| is_member) {
                faults.entry((node, fault)).or_default().push(replica.shard.0);
            }
        }
    }
    let faults = faults.into_iter().map(|((node, fault), shards)| {
        let which = named("shard", "shards", shards.into_iter());
        // Release 0.1 takes a command that it does not know for damage. If Raft has more entries to apply, it may report only
        // that the worker which applies them has stopped.
        let is_earlier = matches!(answers.details.get(&node), Some(None));
        let worker_stopped = fault.contains(" Apply(") && fault.ends_with("channel closed");
        let why = match is_earlier && (fault.contains("applying an entry") || worker_stopped) {
            true => "it runs an earlier release that lacks a feature now in use: start the newer release",
            false => fault,
        };
        (
            Kind::ShardFault,
            format!("node {} has a faulty replica in {which}: {why}", answers.label(node)),
        )
    });
    let behind = shards
        .iter()
        .filter(|shard| shard.health != ShardHealth::Down && !keeps_up(shard));
    let behind: Vec<u64> = behind.map(|shard| shard.shard).collect();
    let behind = (!behind.is_empty()).then(|| {
        let advice = waiting::for_lagging(answers, &behind, shards);
        let which = named("shard", "shards", behind.into_iter());
        let sentence = format!("a member is unreachable or lagging in {which}: {advice}");
        (Kind::ShardBehind, sentence)
    });
    faults.chain(behind).collect()
}

fn keeps_up(shard: &ShardLine) -> bool {
    // A leader that does not say how old its majority's word is has just answered with a majority.
    let confirmed = shard.quorum_age_ms.is_none_or(|age| age <= SILENCE_TOLD_MS);
    shard.health == ShardHealth::Ok && shard.leader.is_some() && confirmed
}

fn chunks(answers: &Answers, shards: &[ShardLine], obstacle: Option<&str>) -> Vec<Problem> {
    let sum = |count: fn(&ShardLine) -> Option<u64>| shards.iter().filter_map(count).sum::<u64>();
    let (short, lost) = (sum(|shard| shard.short_chunks), sum(|shard| shard.lost_chunks));
    let mut found = Vec::new();
    found.extend(made_anew(&answers.made_anew));
    if short > lost || answers.open_partitions.is_some_and(|open| open > 0) {
        let sentence = match (obstacle, &answers.repair_blocked) {
            (Some(obstacle), _) => format!("chunks are under-replicated, and repair may not finish until {obstacle}"),
            (None, Some(why)) => format!("chunks are under-replicated, and repair is blocked: {why}"),
            (None, None) => {
                "under-replicated chunks are being repaired: wait; `halo admin repair status` shows the progress"
                    .to_owned()
            }
        };
        found.push((Kind::ShortChunks, sentence));
    }
    found
}

/// A device that failed is no problem any more once others have all its copies.
pub(super) fn made_anew(copies: &Rereplication) -> Option<Problem> {
    let Rereplication { copied, partitions, .. } = copies;
    let which = named("device", "devices", copies.devices.iter().copied().map(u64::from));
    let then = match &copies.waiting {
        _ if copies.paused => "paused until `halo ring resume`".to_owned(),
        Some(why) => format!("some are blocked: {why}"),
        None => "wait, and see `halo ring status`".to_owned(),
    };
    let sentence =
        format!("copies of {which} are being re-replicated, {copied} of {partitions} partitions so far; {then}");
    (!copies.devices.is_empty()).then_some((Kind::ShortChunks, sentence))
}

fn nodes(answers: &Answers, ids: impl Iterator<Item = u64>) -> String {
    named("node", "nodes", ids.map(|id| answers.label(NodeId(id))))
}

/// "shard 3", "shards 1, 2", or the first of many.
#[must_use]
pub fn named(one: &str, many: &str, numbers: impl Iterator<Item = impl ToString>) -> String {
    let numbers: Vec<String> = numbers.map(|number| number.to_string()).collect();
    let word = if numbers.len() == 1 { one } else { many };
    let shown = numbers
        .iter()
        .take(NAMED_MAX)
        .map(String::as_str)
        .collect::<Vec<_>>()
        .join(", ");
    match numbers.len().saturating_sub(NAMED_MAX) {
        0 => format!("{word} {shown}"),
        more => format!("{word} {shown} and {more} more"),
    }
}

#[cfg(test)]
#[path = "problems_tests.rs"]
mod tests;
