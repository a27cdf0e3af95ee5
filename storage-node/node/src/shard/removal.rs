//! Removes the replica of a shard that this node has left, once three other nodes have all of its data.
//!
//! ```text
//! query    three members prove that they have applied the log up to the departure note (`departure`)
//! stop     the replica's Raft; wait until nothing uses its log or rows
//! check    its log still ends before the note
//! erase    log and rows, in steps that each leave a valid replica
//! start    an empty replica, which a leader can add again like any other
//! ```
//! DUR-5   The node may be added again at any moment, so Raft's safety depends on the local check alone: a replica that has not
//! reached the note has acknowledged nothing that was uncommitted then. Its vote and the note are kept, so it votes for no
//! candidate that lacks the erased entries. Release 0.1 ignores the note, so nothing is removed while that release can open the
//! store.

use std::sync::Arc;
use std::time::Duration;

use clock::threads;
use ids::{NodeId, ShardId};
use metadata::rows::Visit;

use super::departure::{Members, reaches};
use super::group::ShardGroup;
use super::limits::Limits;
use super::log::remove_below;
use super::renewal::VOTERS_MIN;
use super::shard_rows::{applied, generations};
use super::shards::{Running, Shards};
use super::types::{LogId, to_value};
use super::writer::Durability;
use super::{identity_row, layout};
use crate::shard::{RowStore, Space, StoreFailed, WriteSet};

/// The status of a stopped replica that was still in use; the next look continues with it.
const BEING_REMOVED: &str = "this node has left the shard, and its replica is being removed";
/// How long the last user of a stopped replica may take to release it.
const RELEASED_WITHIN: Duration = Duration::from_secs(5);
const RELEASE_POLL: Duration = Duration::from_millis(20);

impl Shards {
    /// Removes the replicas that other nodes have replaced.
    pub(super) async fn remove_replaced(&self, running: &Arc<Running>) {
        let checks = running.groups.iter().map(|group| async move {
            let replaced = group.is_replaced().await;
            let interrupted = group.stopped.get().is_some_and(|why| why == BEING_REMOVED);
            (replaced || interrupted).then_some((group.shard, replaced))
        });
        for (shard, replaced) in futures::future::join_all(checks).await.into_iter().flatten() {
            // Whoever holds the lock may be waiting for `running` to be dropped.
            let Ok(_turn) = self.inner.renewing.try_lock() else {
                return;
            };
            let is_current = self.running().is_ok_and(|now| Arc::ptr_eq(&now, running));
            if !is_current || running.node.quarantined().is_some() {
                return;
            }
            let Some(group) = running.groups.get(shard) else {
                continue;
            };
            running.groups.remove(shard);
            if let Err(error) = restart(running, &group, replaced).await {
                tracing::warn!(%shard, %error, "the replica of a shard that this node has left was not removed");
                running.groups.insert(group);
            }
        }
    }
}

/// Stops a replica and starts it again: empty, if it is `replaced` and has not caught up since.
async fn restart(running: &Running, group: &Arc<ShardGroup>, replaced: bool) -> Result<(), StoreFailed> {
    let (node, shard) = (&running.node, group.shard);
    group.stopped.get_or_init(|| BEING_REMOVED.to_owned());
    group.raft.shutdown().await.map_err(failed)?;
    let released = tokio::time::timeout(RELEASED_WITHIN, released(group)).await;
    released.map_err(|_| failed("it is still in use"))?;
    if replaced && group.outdated_by().is_some() {
        // Waits for the replica's queued writes, and for the note.
        node.writer.write(WriteSet::new(), Durability::Synced).await?;
        let store = Arc::clone(&node.store);
        let erased = threads::blocking(move || erase(store.as_ref(), shard)).await;
        erased.map_err(failed)??;
        tracing::info!(%shard, "removed the replica of a shard that this node has left");
    }
    running.open_group(shard).await
}

/// Waits until no task of a stopped replica can write any more.
async fn released(group: &Arc<ShardGroup>) {
    while Arc::strong_count(group) > 1 {
        tokio::time::sleep(RELEASE_POLL).await;
    }
    group.exports.close_all();
    drop(group.receiving.lock().await.take());
    while Arc::strong_count(&group.state) > 1 || group.log.is_shared() {
        tokio::time::sleep(RELEASE_POLL).await;
    }
}

fn failed(reason: impl std::fmt::Display) -> StoreFailed {
    StoreFailed {
        doing: "removing a replica",
        reason: reason.to_string(),
    }
}

impl ShardGroup {
    /// The entry that the shard has reached without this replica; `None` also for an empty replica.
    fn outdated_by(&self) -> Option<LogId> {
        let last = self.last_entry()?;
        let at = self.node.departures.of(self.shard)?.at;
        (!reaches(Some(last), at)).then_some(at)
    }

    async fn is_replaced(&self) -> bool {
        let Some(at) = self.outdated_by() else { return false };
        let store = Arc::clone(&self.node.store);
        let reader = threads::blocking(move || identity_row::oldest_reader(store.as_ref())).await;
        if !matches!(reader, Ok(Ok(release)) if release > metadata::keys::Release::V0_1) {
            return false;
        }
        let Some(now) = self.members_as_told().await else {
            return false;
        };
        let me = self.node.identity.node;
        let others = now.nodes.into_iter().filter(|node| *node != me);
        let asked = others.map(|node| async move { Some((node, self.members_told_by(node).await?)) });
        let responses: Vec<_> = futures::future::join_all(asked).await.into_iter().flatten().collect();
        are_successors(&responses, me, at)
    }
}

/// Whether enough members have applied the log up to `at`, and none of them counts `me` as a member.
fn are_successors(responses: &[(NodeId, Members)], me: NodeId, at: LogId) -> bool {
    let current = responses
        .iter()
        .filter(|(node, members)| members.nodes.contains(node) && reaches(Some(members.at), at));
    current.count() >= VOTERS_MIN && responses.iter().all(|(_, members)| !members.nodes.contains(&me))
}

/// Empties a stopped replica. Its rows become a dead generation, which the next start removes. Blocks on the store.
fn erase(store: &dyn RowStore, shard: ShardId) -> Result<(), StoreFailed> {
    let applied = applied(store, shard)?;
    let next = applied.next_index();
    let mut set = WriteSet::new();
    let (from, until) = (layout::log(shard, next), layout::log(shard, u64::MAX));
    store.scan(Space::Log, &from, &until, &mut |key, _| {
        set.remove(Space::Log, key.to_vec());
        Visit::Next
    })?;
    if let Some(last) = &applied.last {
        set.put(Space::State, layout::purged(shard), to_value(last));
    }
    store.write(&set)?;
    remove_below(store, shard, next, Limits::DEFAULT.log_remove_rows_max)?;
    let mut generations = generations(store, shard)?;
    let empty = generations.unused();
    generations.dead.push(std::mem::replace(&mut generations.live, empty));
    let mut set = WriteSet::new();
    set.put(Space::State, layout::generations(shard), to_value(&generations));
    for row in [layout::applied, layout::purged, layout::founded] {
        set.remove(Space::State, row(shard));
    }
    store.write(&set)
}

#[cfg(test)]
#[path = "removal_tests.rs"]
mod tests;
