//! Adds key shards to a running cluster.
//!
//! ```text
//! add       records the new count, and three founders for each new shard
//! follow    every node opens its replicas, and the founders initialize theirs (`shard::adding`)
//! finish    the system shard's leader gives them an id, the apply version and the rings' fences, then lets them take buckets
//! ```
//! Each step can be repeated. From the first on, the new shards count for everything that concerns all shards. `work::voters`
//! adds further voters.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::{ClusterClient, DataPlane, RecordError, ShardCount, ShardLayout};
use ids::{NodeId, PolicyId, ShardId};
use metadata::command::Command;
use wire::status::NodeStatus;

use crate::shard::{RESTORED_KEY, RESTORED_TABLE, added_id};
use crate::work::{WorkContext, apply_version, voters};

/// Every node keeps a replica's state for each shard, and every status queries all.
pub const KEY_SHARDS_MAX: u64 = 256;
const NAME: &str = "added shards";
const RESPONSE_WITHIN: Duration = Duration::from_secs(5);

/// Why no shard was added.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe them")]
pub enum Refusal {
    #[error("a cluster has at most {KEY_SHARDS_MAX} key shards")]
    TooMany,
    #[error("the cluster has {0} key shards, and shards cannot be removed")]
    Fewer(u64),
    #[error("the upgrade from release 0.3 is not finished: upgrade every node, then run `halo admin upgrade finish`")]
    Upgrade,
    #[error(
        "a restore or recovery is not accepted yet: run `halo admin metadata check`, then `halo admin metadata accept`"
    )]
    Restore,
    #[error("the last shards are still being added: wait for that with `halo admin shard add --to {0}`")]
    Adding(u64),
    #[error("node {0} is unreachable or has no working metadata store: bring it back or remove it first")]
    Node(NodeId),
    #[error("no node has a working disk in the default policy: add disks first")]
    NoDisks,
    #[error(transparent)]
    Record(#[from] RecordError),
}

/// Begins to raise the number of key shards to `count`. Repeating it changes nothing.
///
/// # Errors
/// [`Refusal`].
pub async fn add(client: &ClusterClient, count: u64, now_ms: u64) -> Result<(), Refusal> {
    let (layout, versions) = client.read_layout(RESPONSE_WITHIN).await?;
    let now = layout.shards.count;
    match count {
        _ if count > KEY_SHARDS_MAX => return Err(Refusal::TooMany),
        _ if count < now => return Err(Refusal::Fewer(now)),
        _ if count == now => return Ok(()),
        _ if layout.ready() < now => return Err(Refusal::Adding(now)),
        _ if !apply_version::is_upgraded(client).await? => return Err(Refusal::Upgrade),
        _ => {}
    }
    if client
        .record(RESTORED_TABLE, RESTORED_KEY, RESPONSE_WITHIN)
        .await?
        .is_some()
    {
        return Err(Refusal::Restore);
    }
    let reports = all_reports(client).await?;
    let shards = ShardCount {
        count,
        added_ms: now_ms,
        founders: founders(client, &reports, now + 1..=count)?,
    };
    // First, so that buckets go only to the shards in this record.
    client
        .put_shard_weights(&layout.weights, versions.weights, RESPONSE_WITHIN)
        .await?;
    Ok(client
        .put_shard_count(&shards, versions.shards, RESPONSE_WITHIN)
        .await?)
}

async fn all_reports(client: &ClusterClient) -> Result<BTreeMap<NodeId, NodeStatus>, Refusal> {
    let (mut reports, members) = tokio::join!(
        client.node_reports(RESPONSE_WITHIN),
        client.node_records(RESPONSE_WITHIN)
    );
    let members = members?.into_iter().filter(|member| !member.removed);
    let report = |node| match reports.remove(&node) {
        Some(Ok(report)) if report.shards.takes_part() => Ok((node, report)),
        _ => Err(Refusal::Node(node)),
    };
    members.map(|member| member.node).map(report).collect()
}

/// DUR-5: a shard gets founders only if no node has members for it, which takes a report from every node. It may have some if
/// the system shard went back to before its addition.
fn founders(
    client: &ClusterClient,
    reports: &BTreeMap<NodeId, NodeStatus>,
    shards: impl Iterator<Item = u64>,
) -> Result<BTreeMap<u64, BTreeMap<u64, String>>, Refusal> {
    let lines = reports.values().flat_map(|report| &report.shards.shards);
    let founded: BTreeSet<u64> = lines
        .filter(|line| !line.voters.is_empty())
        .map(|line| line.shard.0)
        .collect();
    let new: Vec<ShardId> = shards.filter(|shard| !founded.contains(shard)).map(ShardId).collect();
    let rings = client.rings(PolicyId::default()).ok_or(Refusal::NoDisks)?;
    let stores = |(shard, nodes): (ShardId, BTreeSet<NodeId>)| {
        let stores = nodes
            .iter()
            .map(|node| (node.0, reports[node].shards.incarnation.clone()));
        (!nodes.is_empty()).then(|| (shard.0, stores.collect()))
    };
    let chosen = voters::founders(&rings, reports, &new).into_iter().map(stores);
    chosen.collect::<Option<_>>().ok_or(Refusal::NoDisks)
}

/// Every node's part. Never returns.
pub(crate) async fn follow(context: WorkContext) {
    loop {
        tokio::time::sleep(context.options.idle_pause).await;
        let layout = context.client.layout();
        context.shards.set_homes(&layout);
        if let Err(why) = open_added(&context, &layout).await {
            tracing::debug!(why, "the added shards are not open yet");
        }
        if layout.ready() < layout.shards.count && context.shards.leader(ShardId::SYSTEM) == Some(context.node) {
            match finish(&context).await {
                Ok(()) => context.board.state(NAME, "all take buckets"),
                Err(why) => context.board.failed(NAME, why),
            }
        }
    }
}

/// The number is stored, so it does not come from a copy of the system shard, which may be from before a restore.
async fn open_added(context: &WorkContext, known: &ShardLayout) -> Result<(), String> {
    let shards = &context.shards;
    if shards.has_other_count(known) {
        let read = context.client.read_layout(RESPONSE_WITHIN).await;
        let (layout, _) = read.map_err(|e| e.to_string())?;
        shards.set_count(&layout).await.map_err(|e| e.to_string())?;
    }
    let nodes = context.client.book().nodes();
    shards.found(known, &nodes).await.map_err(|e| e.to_string())
}

async fn finish(context: &WorkContext) -> Result<(), String> {
    let client = &context.client;
    let (mut layout, versions) = client.read_layout(RESPONSE_WITHIN).await.map_err(|e| e.to_string())?;
    // Whoever checks all shards, as a backup does, must know the new ones before they have buckets.
    tokio::time::sleep(client::STALENESS_MAX + 2 * context.options.idle_pause).await;
    for shard in (layout.ready() + 1..=layout.shards.count).map(ShardId) {
        if let Err(why) = prepare(context, shard).await {
            if let Some(shards) = with_new_founders(client, &layout, shard).await {
                let replaced = client.put_shard_count(&shards, versions.shards, RESPONSE_WITHIN);
                replaced.await.map_err(|e| e.to_string())?;
            }
            return Err(format!("shard {shard}: {why}"));
        }
    }
    let count = usize::try_from(layout.shards.count).unwrap_or_default();
    layout.weights.0.resize(count, 0);
    let put = client.put_shard_weights(&layout.weights, versions.weights, RESPONSE_WITHIN);
    put.await.map_err(|e| e.to_string())
}

async fn prepare(context: &WorkContext, shard: ShardId) -> Result<(), String> {
    let client = &context.client;
    // Before the apply version, from which the shard is backed up.
    if added_id::of_answer(Ok(context.ask(shard, added_id::query()).await?)).is_none() {
        context
            .tell(shard, added_id::command(client.request_id(shard).0))
            .await?;
    }
    apply_version::raise(client, shard).await?;
    for policy in client.placed_policies() {
        let (state, _) = client
            .ring_state(policy, RESPONSE_WITHIN)
            .await
            .map_err(|e| e.to_string())?;
        // Also while copies are still made: that change may have listed the shards before this one was added.
        let ring_version = state.current.epoch;
        context
            .tell(shard, Command::RaiseFence { policy, ring_version })
            .await?;
    }
    Ok(())
}

/// The record with other founders, if the stores of all of a shard's are gone and it has no members, as after a restore.
async fn with_new_founders(client: &ClusterClient, layout: &ShardLayout, shard: ShardId) -> Option<ShardCount> {
    let reports = all_reports(client).await.ok()?;
    let exists = |(node, store): (&u64, &String)| {
        reports
            .get(&NodeId(*node))
            .is_some_and(|one| one.shards.incarnation == *store)
    };
    let are_gone = |shard: &u64| !layout.shards.founders.get(shard).into_iter().flatten().any(exists);
    let new = founders(client, &reports, (shard.0..=layout.shards.count).filter(are_gone)).ok()?;
    let mut shards = layout.shards.clone();
    shards.founders.extend(new);
    (shards != layout.shards).then_some(shards)
}
