//! Moves the shards' voters to the nodes that `placement` chooses. The leader of the system shard does this, one change at a
//! time. A new voter receives the shard before the old one leaves. Nodes and zones come from the live ring of policy 0.
//!
//! Moving a voter copies a whole shard. So a node that is merely down remains a voter until all its disks have failed over, and
//! only urgent changes follow each other without a pause.

mod placement;
#[cfg(test)]
mod round_tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::{DataPlane, LiveRings, MetadataPlane};
use ids::{NodeId, PolicyId, ShardId};
use tokio::time::Instant;
use wire::admin::{AdminAnswer, AdminCall};
use wire::status::{NodeDetails, NodeStatus, ShardRole, ShardStatus};

use self::placement::{Change, Topology, View, decide};
pub(super) use self::placement::{Members, units};
use super::{WorkBoard, WorkContext};
use crate::metadata_copies;
use crate::shard::{SLOW_SYNC, VOTERS_MIN};

pub(crate) const NAME: &str = "seats of shards";
/// How long the nodes may take to report.
const LOOK_DEADLINE: Duration = Duration::from_secs(3);
/// How long a new member may take to receive its shard.
const JOIN_DEADLINE: Duration = Duration::from_secs(600);
/// How long a change of members may take.
const CHANGE_DEADLINE: Duration = Duration::from_secs(60);
/// No voters are changed on older reports.
const VIEW_AGE_MAX: Duration = Duration::from_secs(2);
/// Changes between two pauses.
const CHANGES_MAX: usize = 64;
/// Shards whose change may fail between two pauses.
const FAILURES_MAX: usize = 4;

/// The shards whose majority is in one zone or region, although the ring of policy 0 has enough others. Voters move by
/// themselves until there is none. Plain function over the nodes' reports.
#[must_use]
pub(crate) fn concentrated_shards<'a>(
    rings: &LiveRings,
    reports: impl Iterator<Item = (NodeId, &'a NodeStatus)>,
) -> Vec<ShardId> {
    topology(rings).concentrated(&members(reports))
}

/// How many nodes can vote.
pub(crate) fn eligible_nodes(rings: &LiveRings) -> usize {
    topology(rings).eligible_nodes()
}

/// The first voters of `new` shards, among the nodes that have reported.
pub(crate) fn founders(
    rings: &LiveRings,
    reports: &BTreeMap<NodeId, NodeStatus>,
    new: &[ShardId],
) -> BTreeMap<ShardId, BTreeSet<NodeId>> {
    let view = View {
        topology: topology(rings),
        wanted: VOTERS_MIN,
        up: reports.keys().copied().collect(),
        slow: BTreeSet::new(),
        shards: members(reports.iter().map(|(node, report)| (*node, report))),
        units: BTreeMap::new(),
        complete: false,
    };
    placement::founders(&view, new)
}

fn topology(rings: &LiveRings) -> Topology {
    Topology::of(rings.current.ring.devices(), &rings.state.current.failed)
}

/// What the leaders say; a shard without one is left out.
pub(super) fn members<'a>(reports: impl Iterator<Item = (NodeId, &'a NodeStatus)>) -> Vec<Members> {
    let mut leaders: BTreeMap<ShardId, (NodeId, &ShardStatus)> = BTreeMap::new();
    for (node, report) in reports {
        for led in report.shards.shards.iter().filter(|one| one.role == ShardRole::Leader) {
            if leaders.get(&led.shard).is_none_or(|(_, other)| other.term < led.term) {
                leaders.insert(led.shard, (node, led));
            }
        }
    }
    let members = |(shard, (leader, led)): (ShardId, (NodeId, &ShardStatus))| Members {
        shard,
        leader,
        voters: led.voters.iter().copied().collect(),
    };
    leaders.into_iter().map(members).collect()
}

/// The cluster, as a round needs it.
trait Cluster {
    /// `None` when this node is not in charge, or does not know the ring or the number of voters.
    async fn view(&self) -> Option<View>;
    async fn call(&self, node: NodeId, call: AdminCall, deadline: Duration) -> Result<(), String>;
}

impl Cluster for WorkContext {
    async fn view(&self) -> Option<View> {
        if !self.leads(ShardId::SYSTEM) {
            return None;
        }
        let (copies, reports, details) = tokio::join!(
            metadata_copies::read(&self.client, LOOK_DEADLINE),
            self.client.node_reports(LOOK_DEADLINE),
            self.client.node_details(LOOK_DEADLINE)
        );
        let is_slow = |details: NodeDetails| Some(Duration::from_millis(details.metadata_sync_ms?) >= SLOW_SYNC);
        let slow = details.into_iter();
        let slow = slow.filter_map(|(node, details)| is_slow(details?)?.then_some(node));
        let rings = self.client.rings(PolicyId::default())?;
        let reports = reports.iter();
        let reports = reports.filter_map(|(node, report)| Some((*node, report.as_ref().ok()?)));
        let sound = reports.clone().filter(|(_, report)| report.shards.takes_part());
        let shards = members(reports);
        Some(View {
            topology: topology(&rings),
            wanted: copies.ok()?.0,
            up: sound.map(|(node, _)| node).collect(),
            slow: slow.collect(),
            units: units(&self.client.layout().weights),
            complete: shards.len() as u64 > self.client.key_shards(),
            shards,
        })
    }

    async fn call(&self, node: NodeId, call: AdminCall, deadline: Duration) -> Result<(), String> {
        match self.client.admin(node, &call, deadline).await? {
            AdminAnswer::Failed(why) => Err(why),
            AdminAnswer::Done(_) | AdminAnswer::WatchersApplied(_) | AdminAnswer::Details(_) => Ok(()),
        }
    }
}

pub(super) async fn run(context: WorkContext) {
    loop {
        tokio::time::sleep(context.options.seats_pause).await;
        round(&context, &context.board).await;
    }
}

/// Makes the urgent changes and one other. A shard whose change fails does not hold up the rest.
async fn round(cluster: &impl Cluster, board: &WorkBoard) {
    let Some(view) = cluster.view().await else { return };
    let mut known = Known {
        view,
        since: Instant::now(),
    };
    let mut failed = BTreeSet::new();
    for _ in 0..CHANGES_MAX {
        let Some(change) = decide(&known.view, &failed) else {
            if failed.is_empty() {
                board.state(NAME, resting(&known.view));
            }
            return;
        };
        let name = |node: Option<NodeId>| node.map_or("nobody".to_owned(), |node| format!("node {node}"));
        let (shard, joins, leaves) = (change.shard, name(change.joins), name(change.leaves));
        let line = format!("shard {shard}: {joins} joins, {leaves} leaves");
        tracing::info!(reason = ?change.reason, "{line}");
        board.state(NAME, line);
        match carry_out(cluster, &mut known, change).await {
            Ok(()) if change.reason.is_urgent() => board.done(NAME, 1),
            Ok(()) => return board.done(NAME, 1),
            Err(why) => {
                board.failed(NAME, format!("shard {shard}: {why}"));
                failed.insert(shard);
            }
        }
        if failed.len() >= FAILURES_MAX || !known.refresh(cluster).await {
            return;
        }
    }
}

/// The status line when nothing can be changed.
fn resting(view: &View) -> String {
    match view.topology.misplaced(&view.shards) {
        0 => format!("the voters of {} shards are placed correctly", view.shards.len()),
        count => format!("the voters of {count} shards cannot move until another node is up or added"),
    }
}

/// The nodes' last reports, with the changes made since. Asking for every change would cost [`LOOK_DEADLINE`] each time just
/// when a node is lost.
struct Known {
    view: View,
    since: Instant,
}

impl Known {
    /// Asks again if the reports are old. False when this node is no longer in charge.
    async fn refresh(&mut self, cluster: &impl Cluster) -> bool {
        if self.since.elapsed() > VIEW_AGE_MAX {
            let Some(view) = cluster.view().await else { return false };
            (self.view, self.since) = (view, Instant::now());
        }
        true
    }

    fn members(&mut self, shard: ShardId) -> Result<&mut Members, String> {
        let found = self.view.shards.iter_mut().find(|members| members.shard == shard);
        found.ok_or_else(|| "it has no leader".to_owned())
    }
}

async fn carry_out(cluster: &impl Cluster, known: &mut Known, change: Change) -> Result<(), String> {
    let shard = change.shard;
    let before = known.members(shard)?.clone();
    let voters = change.applied_to(&before.voters);
    let live = |view: &View| &voters & &view.up;
    let counted_on = live(&known.view);
    if let Some(node) = change.joins {
        let learn = AdminCall::AddLearner { shard, node };
        cluster.call(before.leader, learn, JOIN_DEADLINE).await?;
        // The copy may have taken minutes.
        let holds = known.refresh(cluster).await
            && known.members(shard)?.voters == before.voters
            && counted_on.is_subset(&live(&known.view));
        if !holds {
            return Err(format!("its voters changed or failed while node {node} received it"));
        }
    }
    let staying = counted_on.intersection(&before.voters);
    let successor = staying.min_by_key(|node| known.view.slow.contains(node));
    let members = known.members(shard)?;
    if let Some(&target) = successor.filter(|_| change.leaves == Some(members.leader)) {
        // Without a handover, clients would wait for an election. The voters change right after it, or the leaders' own
        // balancing would hand the shard back.
        let hand_over = AdminCall::HandOver { shard, target };
        match cluster.call(members.leader, hand_over, CHANGE_DEADLINE).await {
            Ok(()) => members.leader = target,
            // The old leader then removes itself.
            Err(why) => tracing::info!(%shard, why, "the handover failed"),
        }
    }
    let replace = AdminCall::ChangeVoters {
        shard,
        voters: voters.clone(),
    };
    cluster.call(members.leader, replace, CHANGE_DEADLINE).await?;
    members.voters = voters;
    Ok(())
}
