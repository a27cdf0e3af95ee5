//! Reports what slows or stops replication although nothing has failed: slow syncs, and followers that refuse entries. The leader
//! reports the followers, so those of earlier releases are covered too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use clock::milliseconds;
use ids::{NodeId, ShardId};
use metrics::gauge;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use wire::status::RefusedAppends;

use super::envelope::RaftFault;
use super::node_parts::Node;
use super::shards::Shards;
use super::sync_times::SLOW_SYNC;

/// A follower that catches up refuses entries for shorter times.
const REPORTED_AFTER: Duration = Duration::from_secs(10);
/// A leader retries several times a second. Without a new refusal for this long, it has stopped or the follower is unreachable.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(5);
/// A write in progress counts as the sync time from this age on.
const PENDING_COUNTS_AFTER: Duration = Duration::from_secs(3);
/// The pause between two log lines of one kind.
const LOG_PAUSE: Duration = Duration::from_secs(60);

/// The followers that refuse this node's appends.
#[derive(Default)]
pub(crate) struct Refusals(Mutex<BTreeMap<(NodeId, ShardId), Refusal>>);

struct Refusal {
    first: Instant,
    last: Instant,
    fault: RaftFault,
}

impl Refusals {
    pub(super) fn refused(&self, follower: NodeId, shard: ShardId, fault: &RaftFault) {
        // That has a report and an alert of its own.
        if *fault == RaftFault::Quarantined {
            return;
        }
        let (last, mut all) = (Instant::now(), self.0.lock());
        all.retain(|_, refusal| refusal.last.elapsed() < FORGOTTEN_AFTER);
        let first = all.get(&(follower, shard)).map_or(last, |refusal| refusal.first);
        let fault = fault.clone();
        all.insert((follower, shard), Refusal { first, last, fault });
    }

    /// The follower has accepted entries.
    pub(super) fn accepted(&self, follower: NodeId, shard: ShardId) {
        self.0.lock().remove(&(follower, shard));
    }

    fn lasting(&self) -> Vec<RefusedAppends> {
        let all = self.0.lock();
        let lasting = all.iter().filter(|(_, refusal)| {
            refusal.last.elapsed() < FORGOTTEN_AFTER && refusal.last - refusal.first >= REPORTED_AFTER
        });
        let line = |((node, shard), refusal): (&(NodeId, ShardId), &Refusal)| RefusedAppends {
            node: node.0,
            shard: shard.0,
            for_s: refusal.first.elapsed().as_secs(),
            reason: refusal.fault.to_string(),
        };
        lasting.map(line).collect()
    }
}

impl Shards {
    /// How long a sync of the metadata store typically takes now; `None` before the first, and while the store is closed.
    #[must_use]
    pub fn sync_time(&self) -> Option<Duration> {
        sync_time(&self.running().ok()?.node)
    }

    /// Other nodes, and how many seconds ago each was last heard from.
    #[must_use]
    pub fn heard_s(&self) -> Vec<(u64, u64)> {
        self.running()
            .map(|running| running.node.peers.heard_s())
            .unwrap_or_default()
    }

    /// The followers that have refused this node's entries for a while.
    #[must_use]
    pub fn refused_appends(&self) -> Vec<RefusedAppends> {
        let running = self.running();
        running
            .map(|running| running.node.refusals.lasting())
            .unwrap_or_default()
    }
}

fn sync_time(node: &Node) -> Option<Duration> {
    let pending = Some(node.writer.waits_for_disk()).filter(|pending| *pending >= PENDING_COUNTS_AFTER);
    node.writer.sync_times().typical().max(pending)
}

/// Keeps the metrics up to date and writes the log lines, until `stop`.
pub(super) async fn look_after(node: Arc<Node>, stop: CancellationToken) {
    let (mut slow_logged, mut refusals_logged) = (None, None);
    let interval = node.options.upkeep.interval;
    while stop.run_until_cancelled(tokio::time::sleep(interval)).await.is_some() {
        let (sync, refused) = (sync_time(&node).unwrap_or_default(), node.refusals.lasting());
        set_gauges(sync, &refused);
        if sync >= SLOW_SYNC && is_due(&mut slow_logged) {
            let sync_ms = milliseconds(sync);
            tracing::warn!(
                sync_ms,
                "syncs of the metadata disk are slow: check the disk and its other load"
            );
        }
        if !refused.is_empty() && is_due(&mut refusals_logged) {
            for RefusedAppends {
                node,
                shard,
                for_s,
                reason,
            } in refused
            {
                tracing::warn!(node, shard, for_s, %reason, "a follower refuses log entries: check its log and restart it");
            }
        }
    }
    set_gauges(Duration::ZERO, &[]);
}

fn set_gauges(sync: Duration, refused: &[RefusedAppends]) {
    let followers: BTreeSet<u64> = refused.iter().map(|refused| refused.node).collect();
    gauge!("halo_metadata_sync_seconds").set(sync.as_secs_f64());
    gauge!("halo_followers_refusing_appends").set(followers.len() as f64);
}

fn is_due(logged: &mut Option<Instant>) -> bool {
    let due = logged.is_none_or(|at| at.elapsed() >= LOG_PAUSE);
    if due {
        *logged = Some(Instant::now());
    }
    due
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_refusals_that_go_on_are_reported() {
        let (refusals, follower, shard) = (Refusals::default(), NodeId(2), ShardId(1));
        let refuse_for = async |seconds| {
            for _ in 0..seconds {
                refusals.refused(follower, shard, &RaftFault::Behind);
                tokio::time::advance(Duration::from_secs(1)).await;
            }
            refusals.lasting().pop().map(|line| (line.node, line.shard, line.for_s))
        };
        assert_eq!(refuse_for(9).await, None);
        refusals.accepted(follower, shard);
        assert_eq!(refuse_for(9).await, None);
        assert_eq!(refuse_for(3).await, Some((2, 1, 12)));
        tokio::time::advance(FORGOTTEN_AFTER).await;
        assert_eq!(refusals.lasting(), []);
        assert_eq!(refuse_for(1).await, None);
    }
}
