//! Coordinates the recovery of shards that have lost their majority: surveys all stores, makes a plan, and has each source node
//! recover its shards (`shard::recovery`), from its own replicas or from a backup on its computer.
//!
//! The running node with the lowest id coordinates, and the others forward requests to it, so two recoveries never run at once.
//! No intermediate state is stored: after an interruption, the next plan covers the remaining shards.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ids::NodeId;
use serde::{Deserialize, Serialize};
use wire::admin::{AdminAnswer, AdminCall};
use wire::calls::{decode, encode};
use wire::status::NodeStatus;
use wire::{AddressBook, CallKind, Channel, SharedCaller, WireError};

use crate::shard::{BackupChoice, BackupSurvey, NoPlan, RecoveryPlan, Shards, StoreReport, plan_with_backup};

/// How long a node may take to show that it runs.
const STATUS_WITHIN: Duration = Duration::from_secs(3);
/// How long a node may take to read a quarantined store or a backup.
const SURVEY_WITHIN: Duration = Duration::from_secs(1200);
/// How long one source may take, unless it loads a backup.
const SOURCE_WITHIN: Duration = Duration::from_secs(600);
/// How long a whole recovery may take.
pub const RECOVERY_WITHIN: Duration = Duration::from_secs(3600);
/// How often the stores are surveyed while an election may be under way, and the pause in between.
const SURVEYS_MAX: usize = 15;
const SURVEY_PAUSE: Duration = Duration::from_secs(1);

/// The response to [`AdminCall::Recover`], as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// What was done, or would be.
    pub plan: RecoveryPlan,
    /// The nodes that have not confirmed that they reject the stores that were given up.
    pub unconfirmed: BTreeSet<NodeId>,
}

pub(crate) struct Coordinator {
    node: NodeId,
    key_shards: u64,
    shards: Shards,
    book: AddressBook,
    caller: SharedCaller,
    /// One recovery at a time.
    turn: tokio::sync::Semaphore,
}

impl Coordinator {
    pub(crate) fn new(config: &crate::NodeConfig, shards: Shards, caller: SharedCaller) -> Self {
        Self {
            node: config.node,
            key_shards: config.shards.key_shards,
            shards,
            book: config.book.clone(),
            caller,
            turn: tokio::sync::Semaphore::new(1),
        }
    }

    /// Plans a recovery, and carries it out if the loss is accepted. With `only`, no other nodes' stores are given up, and
    /// it is carried out only if all of those are still lost.
    pub(crate) async fn recover(
        &self,
        from: Option<NodeId>,
        accept_data_loss: bool,
        only: Option<BTreeSet<NodeId>>,
        backup: Option<BackupChoice>,
    ) -> Result<Recovery, String> {
        if let Some(node) = from.filter(|node| *node != self.node && !self.book.nodes().contains(node)) {
            return Err(format!("no node {node} is known"));
        }
        let lower = self.others().into_iter().filter(|node| *node < self.node);
        let running = lower.map(|node| async move { self.status(node).await.ok().map(|_| node) });
        if let Some(lowest) = futures::future::join_all(running).await.into_iter().flatten().min() {
            let call = recovery_call(from, accept_data_loss, only, backup);
            return self.ask(lowest, &call, RECOVERY_WITHIN).await;
        }
        let busy = |_| "another recovery is in progress: wait for it, then run `halo admin status`".to_owned();
        let _turn = self.turn.try_acquire().map_err(busy)?;
        let backup = match backup {
            Some(BackupChoice { file, preferred }) => {
                if let Some(shard) = preferred
                    .iter()
                    .find(|shard| !(1..=self.shards.key_shards()).contains(&shard.0))
                {
                    return Err(format!(
                        "shard {shard} is not a key shard, so it cannot come from a backup alone"
                    ));
                }
                let found = self.find_backup(file, from).await?;
                Some(BackupSurvey { preferred, ..found })
            }
            None => None,
        };
        let plan = self.plan(from, backup.as_ref()).await.map_err(|why| why.to_string())?;
        if let Some(only) = &only {
            let changed = |why| format!("{why}; no shard was changed: run the command again");
            plan.stays_within(only).map_err(changed)?;
            // A node that has returned may have brought back the system shard, and with it the clients.
            if accept_data_loss && let Some(node) = only.iter().find(|node| !plan.given_up.contains_key(node)) {
                return Err(changed(format!("node {node} has returned")));
            }
        }
        if accept_data_loss {
            return self.carry_out(plan, from, backup.as_ref()).await;
        }
        let unconfirmed = BTreeSet::new();
        Ok(Recovery { plan, unconfirmed })
    }

    /// One source at a time, sound stores first. Each restarts its shards, so the rest is planned again once that has settled.
    async fn carry_out(
        &self,
        mut plan: RecoveryPlan,
        from: Option<NodeId>,
        backup: Option<&BackupSurvey>,
    ) -> Result<Recovery, String> {
        let (mut done, accepted) = (Recovery::default(), plan.given_up.keys().copied().collect());
        for _ in 0..=crate::key_shards::KEY_SHARDS_MAX {
            let first = plan.shards.iter().min_by_key(|one| (one.damaged, one.source));
            let Some(source) = first.map(|one| one.source) else {
                break;
            };
            let stopped = |why| format!("the recovery stopped: {why}; run the command again to continue");
            done.unconfirmed
                .extend(self.recover_at(source, &plan).await.map_err(stopped)?);
            done.plan.given_up.append(&mut plan.given_up);
            // A damaged store loads a backup only in its next turn.
            let recovered = plan
                .shards
                .extract_if(.., |one| one.source == source && !(one.damaged && one.backup.is_some()));
            done.plan.shards.extend(recovered);
            if !plan.shards.is_empty() {
                plan = match self.plan(from, backup).await {
                    Err(NoPlan::NotNeeded) => break,
                    next => next.map_err(|why| stopped(why.to_string()))?,
                };
                plan.stays_within(&accepted).map_err(stopped)?;
            }
        }
        done.plan.shards.sort_by_key(|one| one.shard);
        Ok(done)
    }

    async fn recover_at(&self, source: NodeId, plan: &RecoveryPlan) -> Result<BTreeSet<NodeId>, String> {
        if source == self.node {
            return self.shards.recover(plan.clone()).await.map_err(|e| e.to_string());
        }
        let loads = plan
            .shards
            .iter()
            .any(|one| one.source == source && one.backup.is_some());
        let deadline = if loads { RECOVERY_WITHIN } else { SOURCE_WITHIN };
        let plan = serde_json::to_string(plan).map_err(|e| e.to_string())?;
        self.ask(source, &AdminCall::RecoverPlanned { plan }, deadline).await
    }

    /// The backup as the first node finds it that can read all of it. Nodes with a sound store are asked first.
    async fn find_backup(&self, file: String, from: Option<NodeId>) -> Result<BackupSurvey, String> {
        let running = self.others().into_iter().map(|node| async move {
            let status = decode::<NodeStatus>(&self.status(node).await.ok()?).ok()?;
            Some((node, status.shards.takes_part()))
        });
        let running = futures::future::join_all(running).await.into_iter().flatten();
        let mut nodes: Vec<_> = running
            .chain([(self.node, self.shards.status().takes_part())])
            .collect();
        nodes.sort_by_key(|(node, is_sound)| (!is_sound, Some(*node) != from, *node));
        let mut refusals: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (node, _) in nodes {
            let file = file.clone();
            let surveyed = if node == self.node {
                self.shards.inspect_backup(file).await
            } else {
                self.ask(node, &AdminCall::SurveyBackup { file }, SURVEY_WITHIN).await
            };
            match surveyed {
                Ok(backup) => return Ok(backup),
                Err(why) => refusals.entry(why).or_default().push(node.to_string()),
            }
        }
        let refusal = |(why, nodes): (_, Vec<_>)| format!("on node {}: {why}", nodes.join(", "));
        let refusals: Vec<String> = refusals.into_iter().map(refusal).collect();
        Err(format!(
            "no running node can use {file}, so nothing was changed; {}",
            refusals.join("; ")
        ))
    }

    async fn plan(&self, from: Option<NodeId>, backup: Option<&BackupSurvey>) -> Result<RecoveryPlan, NoPlan> {
        let mut surveys = 1;
        loop {
            let others = self.others().into_iter();
            let others = others.map(|node| async move { (node, self.survey(node).await) });
            let (others, own) = futures::join!(futures::future::join_all(others), self.shards.survey());
            let reports: BTreeMap<_, _> = others.into_iter().chain([(self.node, own)]).collect();
            match plan_with_backup(self.key_shards, &reports, from, backup) {
                Err(NoPlan::Leaderless(_)) if surveys < SURVEYS_MAX => tokio::time::sleep(SURVEY_PAUSE).await,
                planned => return planned,
            }
            surveys += 1;
        }
    }

    async fn survey(&self, node: NodeId) -> StoreReport {
        if let Err(why) = self.status(node).await {
            return unasked(&why);
        }
        let surveyed = self.ask(node, &AdminCall::SurveyStore, SURVEY_WITHIN).await;
        surveyed.unwrap_or_else(|why| {
            StoreReport::Hidden(format!(
                "node {node} does not report its replicas, and may need an upgrade ({why})"
            ))
        })
    }

    async fn status(&self, node: NodeId) -> Result<bytes::Bytes, WireError> {
        let (kind, body) = (CallKind::NodeStatus, bytes::Bytes::new());
        let called = self.caller.call(node, Channel::Metadata, kind, body, STATUS_WITHIN);
        called.await
    }

    async fn ask<T>(&self, node: NodeId, call: &AdminCall, deadline: Duration) -> Result<T, String>
    where
        T: serde::de::DeserializeOwned,
    {
        let (kind, body) = (CallKind::Admin, encode(call));
        let response = self.caller.call(node, Channel::Metadata, kind, body, deadline).await;
        let response = decode::<AdminAnswer>(&response.map_err(|e| e.to_string())?);
        response.map_err(|e| e.to_string())?.document()
    }

    /// All other nodes that this one knows.
    pub(crate) fn others(&self) -> Vec<NodeId> {
        others(&self.book, self.node)
    }
}

/// The request for a recovery. Without a backup it is one that release 0.3 knows.
#[must_use]
pub fn recovery_call(
    from: Option<NodeId>,
    accept_data_loss: bool,
    only: Option<BTreeSet<NodeId>>,
    backup: Option<BackupChoice>,
) -> AdminCall {
    match backup {
        Some(backup) => AdminCall::RecoverWithBackup {
            from,
            accept_data_loss,
            only,
            file: serde_json::to_string(&backup).expect("a path and numbers are JSON"),
        },
        None => AdminCall::Recover {
            from,
            accept_data_loss,
            only,
        },
    }
}

/// The nodes in `book` other than `me`.
pub(crate) fn others(book: &AddressBook, me: NodeId) -> Vec<NodeId> {
    let mut nodes = book.nodes();
    nodes.retain(|node| *node != me);
    nodes
}

fn unasked(why: &WireError) -> StoreReport {
    if why.shows_life() {
        StoreReport::Hidden(why.to_string())
    } else {
        StoreReport::Lost(why.to_string())
    }
}

impl std::fmt::Display for Recovery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.plan.summary())?;
        if !self.plan.given_up.is_empty() {
            write!(f, "; those nodes rejoin automatically with empty stores")?;
        }
        for node in &self.unconfirmed {
            write!(
                f,
                "; node {node} has not confirmed that: start the lost nodes only while the sources run"
            )?;
        }
        write!(f, "; `halo admin metadata check` lists the objects whose data is gone")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dur_5_a_node_that_refuses_the_connection_is_not_lost() {
        let (node, reason) = (NodeId(2), || "the certificate has expired".to_owned());
        let refused = unasked(&WireError::Refused { node, reason: reason() });
        assert!(matches!(refused, StoreReport::Hidden(why) if why.contains(&reason())));
        let unreachable = unasked(&WireError::Unreachable { node, reason: reason() });
        assert!(matches!(unreachable, StoreReport::Lost(_)));
    }
}
