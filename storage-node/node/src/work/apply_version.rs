//! Decides when to raise the apply version, which changes the outcomes of existing commands ([`metadata::APPLY_VERSION`]).
//!
//! ```text
//! a new cluster       -> as soon as all shards exist, and its initial voters have reported that they support the version
//! an upgraded one     -> when every node has supported it for a day, or at [`finish`]; until then the previous release can be
//!                        started again
//!
//! table "upgrades", key = apply version in decimal: JSON of `Known`
//! ```
//! A new shard also starts at version 0: an initial voter may run the previous release, which would apply the first entries
//! differently.
//!
//! Knows: what nodes report about themselves. Must not know: which outcomes differ.

use std::collections::BTreeSet;
use std::time::Duration;

use client::{ClusterClient, LEVEL_OF_APPLY_VERSION, MetadataPlane, NodeRecord, RecordError, below_level, summary_of};
use ids::{NodeId, ShardId};
use metadata::command::{Command, RecordCondition};
use metadata::query::{Found, Query};
use metadata::{APPLY_VERSION, RELEASE_0_4_SINCE};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{SHARD_DEADLINE, WorkContext};

const NAME: &str = "outcomes of commands";
const UPGRADES_TABLE: &str = "upgrades";
/// The pause between two looks at a cluster that is being upgraded.
const LOOK: Duration = Duration::from_secs(60);

/// Since when every node knows a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Known {
    since_ms: u64,
    /// Every shard has been told.
    #[serde(default)]
    used: bool,
}

/// What to do about an upgrade.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Rest,
    /// These nodes run a release before; what was noted does not hold.
    Wait(Vec<NodeId>),
    /// Every node knows the version from now on.
    Note,
    Use,
}

/// Whether the system shard has the apply version of release 0.4.
///
/// # Errors
/// When it does not respond.
pub async fn is_upgraded(client: &ClusterClient) -> Result<bool, RecordError> {
    let version = client
        .query(ShardId::SYSTEM, Query::ApplyVersion, SHARD_DEADLINE)
        .await?;
    Ok(matches!(version, Ok(Found::ApplyVersion(RELEASE_0_4_SINCE..))))
}

/// Decides. Plain function.
fn decide(nodes: &[NodeRecord], noted: Option<Known>, now_ms: u64, patience: Duration) -> Step {
    let behind = below_level(nodes, LEVEL_OF_APPLY_VERSION);
    match noted {
        Some(Known { used: true, .. }) => Step::Rest,
        _ if nodes.is_empty() || !behind.is_empty() => Step::Wait(behind),
        None => Step::Note,
        // Noted by a clock that ran ahead, which proves nothing.
        Some(known) if known.since_ms > now_ms => Step::Note,
        Some(known) if u128::from(now_ms - known.since_ms) < patience.as_millis() => Step::Rest,
        Some(_) => Step::Use,
    }
}

/// True when every voter of a new shard has said that it knows the version. Plain function.
fn all_know(voters: &BTreeSet<NodeId>, nodes: &[NodeRecord]) -> bool {
    let knows = |voter: &NodeId| {
        let record = nodes.iter().find(|record| record.node == *voter);
        record.is_some_and(|record| record.commands >= LEVEL_OF_APPLY_VERSION)
    };
    !voters.is_empty() && voters.iter().all(knows)
}

/// Looks again and again.
pub(super) async fn run(context: WorkContext) {
    let mut looked: Option<Instant> = None;
    loop {
        if let Err(why) = begin(&context).await {
            context.board.failed(NAME, why);
        }
        if context.leads(ShardId::SYSTEM) && looked.is_none_or(|at| at.elapsed() >= LOOK) {
            looked = Some(Instant::now());
            if let Err(why) = upgrade(&context).await {
                context.board.failed(NAME, why);
            }
        }
        tokio::time::sleep(context.options.idle_pause).await;
    }
}

/// Tells the shards that began with this node.
async fn begin(context: &WorkContext) -> Result<(), String> {
    let founded = context.shards.founded();
    if founded.is_empty() {
        return Ok(());
    }
    let nodes = context.client.node_records(SHARD_DEADLINE).await;
    let nodes = nodes.map_err(|e| e.to_string())?;
    for shard in founded {
        if !all_know(&context.shards.voters(shard), &nodes) {
            return Ok(());
        }
        check_all_bootstrapped(context).await?;
        raise(&context.client, shard).await?;
        let ended = context.shards.end_founding(shard).await;
        ended.map_err(|fault| fault.to_string())?;
    }
    Ok(())
}

/// A store with the new version bootstraps no shard after a restart, so each must have committed an entry first.
async fn check_all_bootstrapped(context: &WorkContext) -> Result<(), String> {
    let own = context.shards.status().shards;
    for shard in (0..=context.client.layout().ready()).map(ShardId) {
        if !own.iter().any(|one| one.shard == shard && one.applied_index.is_some()) {
            summary_of(&context.client, shard, SHARD_DEADLINE).await?;
        }
    }
    Ok(())
}

async fn upgrade(context: &WorkContext) -> Result<(), String> {
    let client = &context.client;
    let key = APPLY_VERSION.to_string();
    let nodes = client.node_records(SHARD_DEADLINE).await.map_err(|e| e.to_string())?;
    let record = client.record(UPGRADES_TABLE, &key, SHARD_DEADLINE).await;
    let record = record.map_err(|e| e.to_string())?;
    let noted: Option<Known> = record.and_then(|record| serde_json::from_slice(&record.value).ok());
    let now_ms = system_time_ms(client).await?;
    match decide(&nodes, noted, now_ms, context.options.upgrade_patience) {
        Step::Rest => return Ok(()),
        Step::Wait(behind) => {
            let line = format!("waiting for the upgrade of node {}", listed(&behind));
            context.board.state(NAME, line);
            if noted.is_some() {
                let deleted = client.delete_record(UPGRADES_TABLE, &key, SHARD_DEADLINE).await;
                deleted.map_err(|e| e.to_string())?;
            }
            return Ok(());
        }
        Step::Note => note(client, now_ms, false).await?,
        Step::Use => raise_all(client, now_ms).await?,
    }
    context.board.state(NAME, "every node supports the newest version");
    Ok(())
}

/// Why an upgrade was not finished.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FinishError {
    /// The ids of the nodes to upgrade first. Nothing was changed.
    #[error("an earlier release still runs on node {0}: upgrade or remove each of these nodes first")]
    EarlierRelease(String),
    /// Some shards may have the new version already.
    #[error("the upgrade is not finished in all shards; run the command again: {0}")]
    Unavailable(String),
}

/// Ends the wait now, after which no earlier release can be started. It may be repeated.
///
/// # Errors
/// See [`FinishError`].
pub async fn finish(client: &ClusterClient) -> Result<(), FinishError> {
    let nodes = client.node_records(SHARD_DEADLINE).await;
    may_finish(&nodes.map_err(|e| FinishError::Unavailable(e.to_string()))?)?;
    let now_ms = system_time_ms(client).await.map_err(FinishError::Unavailable)?;
    raise_all(client, now_ms).await.map_err(FinishError::Unavailable)
}

fn may_finish(nodes: &[NodeRecord]) -> Result<(), FinishError> {
    match below_level(nodes, LEVEL_OF_APPLY_VERSION).as_slice() {
        [] if nodes.is_empty() => Err(FinishError::Unavailable("no node has registered yet".to_owned())),
        [] => Ok(()),
        behind => Err(FinishError::EarlierRelease(listed(behind))),
    }
}

fn listed(nodes: &[NodeId]) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

async fn raise_all(client: &ClusterClient, now_ms: u64) -> Result<(), String> {
    for shard in (0..=client.key_shards()).map(ShardId) {
        raise(client, shard).await?;
    }
    tracing::info!(
        version = APPLY_VERSION,
        "the upgrade is complete: older releases cannot be started any more"
    );
    note(client, now_ms, true).await
}

async fn note(client: &ClusterClient, since_ms: u64, used: bool) -> Result<(), String> {
    let key = APPLY_VERSION.to_string();
    let value = serde_json::to_vec(&Known { since_ms, used }).expect("two numbers are JSON");
    let put = client.put_record(UPGRADES_TABLE, &key, RecordCondition::Any, value.into(), SHARD_DEADLINE);
    put.await.map(|_| ()).map_err(|e| e.to_string())
}

/// The system shard's time. One clock that jumps does not move it, and what is decided by it here cannot be taken back.
async fn system_time_ms(client: &ClusterClient) -> Result<u64, String> {
    Ok(summary_of(client, ShardId::SYSTEM, SHARD_DEADLINE).await?.time_ms)
}

pub(crate) async fn raise(client: &ClusterClient, shard: ShardId) -> Result<(), String> {
    let command = Command::RaiseApplyVersion { version: APPLY_VERSION };
    let reply = client
        .propose(shard, client.request_id(shard), command, SHARD_DEADLINE)
        .await;
    reply.map_err(|e| e.to_string())?.map(drop).map_err(|e| e.to_string())
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use clock::{ManualClock, SystemClock, SystemRng};
    use ids::ClusterId;
    use metadata::query::{Found, Query};
    use wire::calls::ReadFrom;
    use wire::{NodeAddress, Secret};

    use super::super::{Approvals, WorkBoard};
    use super::*;
    use crate::open_devices::OpenDevices;
    use crate::start_tests::until;
    use crate::{NodeConfig, StorageNode, WorkOptions};

    const DAY: Duration = Duration::from_secs(24 * 3600);

    fn node(id: u64, commands: u32) -> NodeRecord {
        let address = NodeAddress {
            wire: String::new(),
            blobs: String::new(),
        };
        NodeRecord {
            version: 1,
            node: NodeId(id),
            address,
            devices: Vec::new(),
            commands,
            removed: false,
        }
    }

    /// A node that is a whole cluster.
    fn alone(dir: &Path) -> NodeConfig {
        let secret = Secret::new(b"the secret of a test's own cluster").unwrap();
        let mut config = NodeConfig::new(ClusterId(0xc1), NodeId(1), dir.join("metadata"), secret);
        config.founders = Some([NodeId(1)].into());
        config.shards.key_shards = 1;
        config
    }

    #[test]
    fn new_outcomes_wait_until_every_node_has_known_them_for_a_day() {
        let day_ms = u64::try_from(DAY.as_millis()).unwrap();
        let (old, new) = (LEVEL_OF_APPLY_VERSION - 1, LEVEL_OF_APPLY_VERSION);
        let known = |since_ms, used| Some(Known { since_ms, used });
        let half = [node(1, new), node(2, old)];
        assert_eq!(decide(&half, None, day_ms, DAY), Step::Wait(vec![NodeId(2)]));
        assert_eq!(decide(&half, known(0, false), day_ms, DAY), Step::Wait(vec![NodeId(2)]));
        let all = [node(1, new), node(2, new + 1)];
        assert_eq!(decide(&all, None, day_ms, DAY), Step::Note);
        assert_eq!(decide(&all, known(1, false), day_ms, DAY), Step::Rest);
        assert_eq!(decide(&all, known(0, false), day_ms, DAY), Step::Use);
        assert_eq!(decide(&all, known(day_ms + 1, false), day_ms, DAY), Step::Note);
        assert_eq!(decide(&half, known(0, true), day_ms, DAY), Step::Rest);
        assert_eq!(decide(&[], None, day_ms, DAY), Step::Wait(Vec::new()));
    }

    #[test]
    fn an_operator_cannot_finish_while_a_node_runs_an_earlier_release() {
        let (old, new) = (LEVEL_OF_APPLY_VERSION - 1, LEVEL_OF_APPLY_VERSION);
        let refused = may_finish(&[node(1, old), node(2, new), node(3, old)]);
        assert_eq!(refused, Err(FinishError::EarlierRelease("1, 3".to_owned())));
        assert_eq!(may_finish(&[node(1, new)]), Ok(()));
        assert!(may_finish(&[]).is_err());
    }

    #[test]
    fn a_new_shard_waits_for_the_word_of_all_its_voters() {
        let voters = BTreeSet::from([NodeId(1), NodeId(2)]);
        let (old, new) = (LEVEL_OF_APPLY_VERSION - 1, LEVEL_OF_APPLY_VERSION);
        assert!(all_know(&voters, &[node(1, new), node(2, new), node(3, old)]));
        assert!(!all_know(&voters, &[node(1, new)]));
        assert!(!all_know(&voters, &[node(1, new), node(2, old)]));
        assert!(!all_know(&BTreeSet::new(), &[node(1, new)]));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_new_cluster_has_the_newest_outcomes_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let config = alone(dir.path());
        let node = StorageNode::start(config, Arc::new(SystemClock), Arc::new(SystemRng));
        let node = node.await.unwrap();
        let shards = node.shards();
        for shard in [ShardId::SYSTEM, ShardId(1)] {
            until("the shard has them", async || {
                let version = shards.query(shard, Query::ApplyVersion, ReadFrom::Leader).await;
                matches!(version, Ok(Ok(Found::ApplyVersion(APPLY_VERSION))))
            })
            .await;
        }
        until("nothing is left to do", async || shards.founded().is_empty()).await;
        node.stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_new_cluster_keeps_the_first_version_until_every_shard_is_bootstrapped() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = alone(dir.path());
        let founders = config.founders.take().unwrap();
        let node = StorageNode::start(config, Arc::new(SystemClock), Arc::new(SystemRng));
        let node = node.await.unwrap();
        let system = node.shards().group(ShardId::SYSTEM).unwrap();
        system.initialize(&founders).await.unwrap();
        let is_raised = async || is_upgraded(node.client()).await == Ok(true);
        until("it has waited for shard 1", async || {
            let mut errors = node.status().work.into_iter().filter(|line| line.name == NAME);
            errors.any(|line| line.last_error.is_some_and(|why| why.contains("shard 1"))) || is_raised().await
        })
        .await;
        assert!(!is_raised().await);
        node.shards().bootstrap(&founders).await.unwrap();
        until("the version is raised", is_raised).await;
        drop(system);
        node.stop().await;
    }

    /// The release before could not be started again, because a clock had jumped for a moment.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_clock_that_jumps_two_days_does_not_end_the_wait() {
        let (dir, rng) = (tempfile::tempdir().unwrap(), Arc::new(SystemRng));
        let clock = Arc::new(ManualClock::at(1_700_000_000_000));
        let config = alone(dir.path());
        let node = StorageNode::start(config.clone(), clock.clone(), rng.clone())
            .await
            .unwrap();
        let context = WorkContext {
            node: node.node(),
            client: node.client().clone(),
            shards: node.shards().clone(),
            devices: OpenDevices::new(&config, BTreeSet::new(), clock.clone(), rng),
            board: WorkBoard::default(),
            approvals: Approvals::default(),
            holds: Arc::new(crate::backups::Holds::new(node.client().clone(), 0)),
            clock: clock.clone(),
            options: WorkOptions::default(),
        };
        let noted = async || {
            upgrade(&context).await.unwrap();
            let key = APPLY_VERSION.to_string();
            let record = context
                .client
                .record(UPGRADES_TABLE, &key, SHARD_DEADLINE)
                .await
                .unwrap();
            record.map(|record| serde_json::from_slice::<Known>(&record.value).unwrap())
        };
        until("it is noted that every node knows the version", async || {
            noted().await.is_some()
        })
        .await;
        clock.advance_ms(2 * u64::try_from(DAY.as_millis()).unwrap());
        assert!(noted().await.is_some_and(|known| !known.used));
        for _ in 0..2 {
            finish(&context.client).await.unwrap();
        }
        assert!(noted().await.is_some_and(|known| known.used), "an operator does");
        drop(context);
        node.stop().await;
    }
}
