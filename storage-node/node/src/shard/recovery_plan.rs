//! Chooses the replica from which each shard resumes after losing its majority: a pure function of what the nodes report.
//!
//! The newest log wins, by Raft's own ordering, so it has every committed entry that any other survivor has. A replica whose node
//! left the shard earlier ranks below every member that has had contact with the shard since.
//!
//! If a backup is given, a key shard is taken from it when no readable replica is as new. The system shard never is, because the
//! key shards would keep buckets, storage policies and ring fences that it does not know.
//!
//! All unusable stores are abandoned, not only those of known voters: the survivors may have missed a membership change, and
//! voters unknown to them could return as a majority.
//!
//! [`StoreSurvey`], [`BackupSurvey`] and [`RecoveryPlan`] are sent as JSON. Fields may be added, with defaults.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ids::{NodeId, ShardId};
use serde::{Deserialize, Serialize};

use super::feed::HISTORY_APART;

/// An entry of a log, in Raft's order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogPosition {
    /// The term in which it was appended.
    pub term: u64,
    /// The leader of that term.
    pub leader: u64,
    /// Its index.
    pub index: u64,
}

/// A node's replica of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// The end of its log.
    pub last: LogPosition,
    /// Shard time of the last applied entry, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The voters by its log; two sets during a change.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// A later entry that the shard is known to have reached without it.
    pub behind: Option<LogPosition>,
    /// It leads, and a majority follows.
    pub leads: bool,
    /// Some of its rows cannot be read.
    pub unreadable: bool,
}

/// What a node's metadata store holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreSurvey {
    /// The store's identity.
    pub incarnation: u128,
    /// Why the store is quarantined.
    pub doubt: Option<String>,
    /// Stores of other nodes that were replaced or given up.
    pub former_stores: Vec<(NodeId, u128)>,
    /// Its replicas that are not empty.
    pub replicas: BTreeMap<ShardId, Replica>,
    /// As [`Replica::behind`], also for replicas that were erased.
    #[serde(default)]
    pub left: BTreeMap<ShardId, LogPosition>,
    /// The node marks the shards that it recovers, which starts the check against the disks. Release 0.3 does not.
    #[serde(default)]
    pub marks_shards: bool,
    /// How many key shards may have buckets, as far as it knows.
    #[serde(default)]
    pub key_shards: u64,
    /// It descends from a restore (`lineage`).
    #[serde(default)]
    pub has_lineage: bool,
}

/// The backup that an operator gives to a recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupChoice {
    /// Its path on the computer of a running node.
    pub file: String,
    /// Key shards without a majority that it replaces even if a replica is newer.
    #[serde(default)]
    pub preferred: BTreeSet<ShardId>,
}

/// A complete backup on a node's computer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSurvey {
    /// The node.
    pub node: NodeId,
    /// The file's path.
    pub file: String,
    /// When it was taken, in milliseconds since the Unix epoch.
    pub taken_ms: u64,
    /// The last entry that each shard had applied.
    pub shards: BTreeMap<ShardId, LogPosition>,
    /// As in [`BackupChoice`].
    #[serde(default)]
    pub preferred: BTreeSet<ShardId>,
    /// Each shard's own `taken_ms`, which differ in a continuous backup.
    #[serde(default)]
    pub ends_ms: BTreeMap<ShardId, u64>,
}

/// What is known of one node's store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreReport {
    /// It was read.
    Read(StoreSurvey),
    /// The node is down, or its store is empty or does not open; says which.
    Lost(String),
    /// The node runs, but its store cannot be read now; says why.
    Hidden(String),
}

/// How one shard is recovered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardRecovery {
    /// The shard.
    pub shard: ShardId,
    /// The node whose replica or backup it continues from.
    pub source: NodeId,
    /// The end of that replica's log. For a backup, the latest entry that it or any running node knows of.
    pub last: LogPosition,
    /// Changes after this time may be lost, in milliseconds since the Unix epoch.
    pub as_of_ms: u64,
    /// The shard is known to have changed after that time.
    pub outdated: bool,
    /// The source's store is quarantined.
    pub damaged: bool,
    /// The backup that it is taken from, on the source's computer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
}

/// What a recovery does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryPlan {
    /// The shards without a majority.
    pub shards: Vec<ShardRecovery>,
    /// The nodes whose stores are given up, each with the reason.
    pub given_up: BTreeMap<NodeId, String>,
    /// What the operator should know about the backup, in sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub advice: Vec<String>,
}

impl RecoveryPlan {
    /// Refuses a plan that gives up a store beyond those that the operator has accepted to lose: it may be the best copy,
    /// on a node that is only restarting.
    ///
    /// # Errors
    /// Names the node.
    pub fn stays_within(&self, accepted: &BTreeSet<NodeId>) -> Result<(), String> {
        match self.given_up.iter().find(|(node, _)| !accepted.contains(node)) {
            Some((node, why)) => Err(format!(
                "the accepted plan keeps the store of node {node}, but now {why}"
            )),
            None => Ok(()),
        }
    }

    /// The plan in one sentence.
    #[must_use]
    pub fn summary(&self) -> String {
        let mut by_source: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for one in &self.shards {
            let source = (one.source, one.backup.is_some());
            by_source.entry(source).or_default().push(one.shard.to_string());
        }
        let clause = |((source, is_backup), shards): (_, Vec<_>)| {
            let backup = if is_backup { "the backup on " } else { "" };
            format!("shards {} continue from {backup}node {source}", shards.join(", "))
        };
        let mut clauses: Vec<String> = by_source.into_iter().map(clause).collect();
        let nodes: Vec<String> = self.given_up.keys().map(ToString::to_string).collect();
        if !nodes.is_empty() {
            clauses.push(format!(
                "the metadata stores of nodes {} are abandoned",
                nodes.join(", ")
            ));
        }
        clauses.join("; ")
    }
}

/// Why there is no plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoPlan {
    /// Nothing is lost.
    #[error("every shard has a majority: there is nothing to recover from a loss")]
    NotNeeded,
    /// An election may be under way.
    #[error(
        "most voters of shard {0} are running but have no leader: check the network between them, or stop the nodes \
         whose stores you want to abandon"
    )]
    Leaderless(ShardId),
    /// A better replica may be there.
    #[error(
        "{why}; its metadata store may hold the newest copy: fix that, or stop the process of node {node} to abandon \
         its store"
    )]
    Hidden {
        /// The node.
        node: NodeId,
        /// Why its store cannot be read.
        why: String,
    },
    /// Only a backup helps.
    #[error("{}", no_replica(*.0))]
    NoReplica(ShardId),
    /// Rows need a store to go into.
    #[error(
        "the backup is on node {0}, whose metadata store is abandoned, so nothing was changed: copy the file to a node \
         that still has a store"
    )]
    BackupWithoutStore(NodeId),
    /// The cluster could call itself healthy over lost data.
    #[error(
        "node {0} has the newest replica of a shard, but its release would not check the recovered shard against the \
         disks, so nothing was changed: upgrade that node, then run the command again"
    )]
    EarlierRelease(NodeId),
}

fn no_replica(shard: ShardId) -> String {
    let remedy = if shard == ShardId::SYSTEM {
        "restore all shards with `halo admin metadata restore`, because the system shard cannot go back alone"
    } else {
        "take the shard from a backup with `halo admin shard recover --backup FILE`"
    };
    format!(
        "no running node has a replica of shard {shard}, so nothing was changed: start a node that has one, or {remedy}"
    )
}

struct Candidate<'a> {
    node: NodeId,
    damaged: bool,
    replica: &'a Replica,
}

impl Candidate<'_> {
    /// False also for a voter that is known to lack committed entries: it may lack far more than a damaged store does.
    fn is_member(&self) -> bool {
        self.replica.behind.is_none() && self.replica.voters.iter().any(|set| set.contains(&self.node))
    }
}

/// Plans the recovery of the shards up to `key_shards`, and of added ones. The node `from` wins among equally new replicas, and no other
/// node's damaged store replaces a replica in which `from` votes.
///
/// # Errors
/// [`NoPlan`].
pub fn plan_recovery(
    key_shards: u64,
    reports: &BTreeMap<NodeId, StoreReport>,
    from: Option<NodeId>,
) -> Result<RecoveryPlan, NoPlan> {
    plan_with_backup(key_shards, reports, from, None)
}

/// As [`plan_recovery`], and key shards without a readable replica that is as new come from the `backup`.
///
/// # Errors
/// [`NoPlan`].
pub fn plan_with_backup(
    key_shards: u64,
    reports: &BTreeMap<NodeId, StoreReport>,
    from: Option<NodeId>,
    backup: Option<&BackupSurvey>,
) -> Result<RecoveryPlan, NoPlan> {
    let stores = usable_stores(reports);
    let (mut plan, mut obstacle) = (RecoveryPlan::default(), None);
    // A shard that was being added, and has no replica, has no buckets either.
    let ready = stores.values().map(|store| store.key_shards).fold(key_shards, u64::max);
    let replicas = stores.values().flat_map(|store| store.replicas.keys().copied());
    let shards: BTreeSet<ShardId> = (0..=ready).map(ShardId).chain(replicas).collect();
    for shard in shards {
        let planned = plan_shard(shard, &stores, from);
        let taken = backup.and_then(|backup| take_from(backup, shard, &planned, &stores));
        match taken.map_or(planned, |taken| Ok(Some(taken))) {
            Ok(recovery) => plan.shards.extend(recovery),
            Err(why) => obstacle = obstacle.or(Some(why)),
        }
    }
    if plan.shards.is_empty() && obstacle.is_none() {
        return Err(NoPlan::NotNeeded);
    }
    for (node, report) in reports {
        let is_source = plan
            .shards
            .iter()
            .any(|one| one.source == *node && one.backup.is_none());
        let why = match report {
            StoreReport::Hidden(why) => {
                let (node, why) = (*node, why.clone());
                return Err(NoPlan::Hidden { node, why });
            }
            StoreReport::Lost(why) => Some(why.clone()),
            StoreReport::Read(_) if !stores.contains_key(node) => Some("its store was replaced earlier".to_owned()),
            StoreReport::Read(survey) => survey.doubt.clone().filter(|_| !is_source),
        };
        plan.given_up.extend(why.map(|why| (*node, why)));
    }
    for recovery in &plan.shards {
        if recovery.backup.is_some() {
            if !stores.contains_key(&recovery.source) || plan.given_up.contains_key(&recovery.source) {
                obstacle = obstacle.or(Some(NoPlan::BackupWithoutStore(recovery.source)));
            }
            continue;
        }
        if !stores[&recovery.source].marks_shards {
            obstacle = obstacle.or(Some(NoPlan::EarlierRelease(recovery.source)));
        }
        let voters = stores[&recovery.source].replicas[&recovery.shard]
            .voters
            .iter()
            .flatten();
        let unknown = voters.filter(|voter| !reports.contains_key(voter));
        let unknown = unknown.map(|voter| (*voter, "its address is not known".to_owned()));
        plan.given_up.extend(unknown);
    }
    plan.advice = backup.map(|backup| advice(&plan.shards, backup)).unwrap_or_default();
    obstacle.map_or(Ok(plan), Err)
}

/// The choices that the plan has made against the backup, and how to make others.
fn advice(shards: &[ShardRecovery], backup: &BackupSurvey) -> Vec<String> {
    let (mut advice, mut newer) = (Vec::new(), Vec::new());
    for one in shards.iter().filter(|one| one.backup.is_none()) {
        if one.shard != ShardId::SYSTEM {
            newer.push(one.shard.to_string());
        } else if backup
            .shards
            .get(&one.shard)
            .is_some_and(|saved| rank(*saved) > rank(one.last))
        {
            advice.push(
                "the replica of the system shard is older than the backup, so it loses buckets, users and keys that the \
                 backup has: `halo admin metadata restore` keeps them, but takes all shards back to the backup"
                    .to_owned(),
            );
        }
    }
    if !newer.is_empty() {
        advice.push(format!(
            "shards {} continue from replicas that are at least as new as the backup; an old replica may refer to reclaimed \
             blocks of volumes, and `--prefer-backup SHARD` takes a shard from the backup instead",
            newer.join(", ")
        ));
    }
    advice
}

/// The stores that were read, without those that a sound store knows to have been replaced, one by one or by a restore.
fn usable_stores(reports: &BTreeMap<NodeId, StoreReport>) -> BTreeMap<NodeId, &StoreSurvey> {
    let read = reports.iter().filter_map(|(node, report)| match report {
        StoreReport::Read(survey) => Some((*node, survey)),
        StoreReport::Lost(_) | StoreReport::Hidden(_) => None,
    });
    let sound = read.clone().filter(|(_, survey)| survey.doubt.is_none());
    let former: BTreeSet<_> = sound
        .flat_map(|(_, survey)| survey.former_stores.iter().copied())
        .collect();
    let mut stores: BTreeMap<NodeId, &StoreSurvey> = read.collect();
    stores.retain(|node, survey| !former.contains(&(*node, survey.incarnation)));
    // A store from before the restore would be quarantined again, as its shard's only voter.
    if stores.values().any(|store| store.has_lineage && store.doubt.is_none()) {
        stores.retain(|_, store| store.has_lineage || store.doubt.is_none());
    }
    stores
}

/// `None` for a shard that has a leader.
fn plan_shard(
    shard: ShardId,
    stores: &BTreeMap<NodeId, &StoreSurvey>,
    from: Option<NodeId>,
) -> Result<Option<ShardRecovery>, NoPlan> {
    let candidates = stores.iter().filter_map(|(node, survey)| {
        Some(Candidate {
            node: *node,
            damaged: survey.doubt.is_some(),
            replica: survey.replicas.get(&shard)?,
        })
    });
    let mut candidates: Vec<Candidate> = candidates.collect();
    if candidates.iter().any(|one| one.replica.leads) {
        return Ok(None);
    }
    let reached = candidates
        .iter()
        .flat_map(|one| one.replica.behind.into_iter().chain([one.replica.last]));
    let reached = reached.map(rank).max();
    if candidates.iter().any(|one| one.is_member() && !one.replica.unreadable) {
        candidates.retain(|one| !one.damaged || !one.replica.unreadable);
    }
    if candidates.iter().any(|one| Some(one.node) == from && one.is_member()) {
        candidates.retain(|one| !one.damaged || Some(one.node) == from);
    }
    let best = candidates.iter().max_by_key(|one| {
        let preference = (Some(one.node) == from, !one.damaged, one.is_member());
        (rank(one.replica.last), preference, Reverse(one.node))
    });
    let best = best.ok_or(NoPlan::NoReplica(shard))?;
    let last = best.replica.last;
    let can_vote = |one: &&Candidate| !one.damaged && one.replica.behind <= Some(last);
    let voting: BTreeSet<NodeId> = candidates.iter().filter(can_vote).map(|one| one.node).collect();
    let has_majority = |set: &BTreeSet<NodeId>| set.intersection(&voting).count() * 2 > set.len();
    if !best.damaged && best.replica.voters.iter().all(has_majority) {
        return Err(NoPlan::Leaderless(shard));
    }
    Ok(Some(ShardRecovery {
        shard,
        source: best.node,
        last,
        as_of_ms: best.replica.time_ms,
        outdated: reached > Some(rank(last)),
        damaged: best.damaged,
        backup: None,
    }))
}

/// A log from before a recovery or restore may have a higher term than the one that replaced it.
fn rank(last: LogPosition) -> (u64, LogPosition) {
    (last.index / HISTORY_APART, last)
}

/// The shard's recovery from the backup, if that is better than what is `planned`.
fn take_from(
    backup: &BackupSurvey,
    shard: ShardId,
    planned: &Result<Option<ShardRecovery>, NoPlan>,
    stores: &BTreeMap<NodeId, &StoreSurvey>,
) -> Option<ShardRecovery> {
    let saved = *backup.shards.get(&shard).filter(|_| shard != ShardId::SYSTEM)?;
    let as_of_ms = backup.ends_ms.get(&shard).copied().unwrap_or(backup.taken_ms);
    let is_better = match planned {
        Ok(Some(best)) => {
            // Two restores of one backup give two logs with the same positions, so the time must agree.
            let is_newer = rank(saved) > rank(best.last) && as_of_ms > best.as_of_ms;
            is_newer || backup.preferred.contains(&shard) || stores[&best.source].replicas[&shard].unreadable
        }
        Ok(None) => false,
        Err(why) => matches!(why, NoPlan::NoReplica(_)),
    };
    // The remaining nodes take the new log only if it is past all that they have or have noted, in term and index.
    let known = stores.values().flat_map(|store| {
        let own = store.replicas.get(&shard).map(|replica| replica.last);
        own.into_iter().chain(store.left.get(&shard).copied())
    });
    let last = known.fold(saved, |last, other| LogPosition {
        index: last.index.max(other.index),
        ..last.max(other)
    });
    is_better.then(|| ShardRecovery {
        shard,
        source: backup.node,
        last,
        as_of_ms,
        outdated: last != saved,
        damaged: stores.get(&backup.node).is_some_and(|store| store.doubt.is_some()),
        backup: Some(backup.file.clone()),
    })
}

#[cfg(test)]
#[path = "recovery_plan_tests.rs"]
mod tests;
