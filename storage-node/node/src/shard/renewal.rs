//! Replaces an abandoned store with an empty one.
//!
//! DUR-5   A node whose store has lost data rejoins as a new member:
//! ```text
//!  this node              the other nodes
//!  quarantined
//!   dismiss  ───────────> every leader removes it from its shard, unless its former store is still running somewhere
//!   start over            (only when every shard has a leader that no longer counts it as a member)
//!   welcome  ───────────> accept its new store from now on, unless one of their shards still has the former one as a
//!                         member; shards that they have left are ignored (`departure`)
//!   admit    ───────────> leaders of shards with too few voters replicate the log to it, then make it a voter
//! ```
//! The former store is moved to a folder next to the new one (`damaged-TIME`); at most one is kept. It stays until the node is a
//! member again. After a restore it stays until an operator accepts the restore, because it may be newer than the backup.
//!
//! A replacement store never bootstraps a cluster. If a peer that was offline still expects the former store, the new store
//! announces itself to that peer instead of quarantining itself.
//!
//! If no majority is left, an operator decides: see `recovery`.
//!
//! Knows: stores, membership. Must not know: which node sends which request (`node::rejoin`).

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clock::threads;
use ids::{NodeId, ShardId};
use openraft::ChangeMembers;
use serde::{Deserialize, Serialize};
use wire::calls::ShardFault;

use super::group::ShardGroup;
use super::opening::OpenError;
use super::options::{Damage, ShardOptions};
use super::shards::{Life, Shards};
use super::types::{from_value, to_value};
use super::writer::Durability;
use super::{layout, synced_note};
use crate::private;
use crate::shard::node_parts::Node;
use crate::shard::{ReadSpaces, Space, StoreFailed, WriteSet};

/// How many voters every shard gets if there are enough nodes. `work::voters` adds more if the operator wants five.
pub const VOTERS_MIN: usize = 3;
/// How the folders of stores that were set aside begin; the time follows.
const ASIDE: &str = "damaged-";
/// What a store has written at most when it has only been born.
const BORN_BYTES_MAX: u64 = 4096;
/// A store heard of within this time is alive, and nobody else gets its node's name.
pub(super) const ALIVE_WITHIN: Duration = Duration::from_secs(5);

/// Whether a store came to a cluster that existed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Newcomer {
    /// It has been a member since it was born.
    #[default]
    No,
    /// It waits for the shards to take it in.
    Waiting,
    /// They have.
    Admitted,
}

/// Reads what the store says of itself.
pub(super) fn newcomer(store: &dyn ReadSpaces) -> Result<Newcomer, StoreFailed> {
    let found = store.get(Space::State, &layout::newcomer())?;
    found.map_or(Ok(Newcomer::No), |value| from_value(&value))
}

impl Shards {
    /// Gives the store up for an empty one with a new incarnation. The former is set aside. Only for a node that no shard
    /// counts any more.
    ///
    /// # Errors
    /// When the former store does not close in time, or the new one does not open; the node stays quarantined.
    pub async fn start_over(&self) -> Result<(), OpenError> {
        let _turn = self.inner.renewing.lock().await;
        let options = ShardOptions {
            damage: Damage::Quarantine,
            expected: None,
            own_disk: None,
            ..self.inner.options.clone()
        };
        let unusable = |reason: String| OpenError::Unusable {
            dir: options.dir.display().to_string(),
            reason,
        };
        let before = self.set_life(Life::Quarantined("the metadata store is being replaced".into()));
        if let Life::Running(running) = before {
            running.end().await;
        }
        if !self.is_closed().await {
            let reason = "the former metadata store is still in use: restart this process".to_owned();
            self.set_life(Life::Quarantined(reason.clone()));
            return Err(unusable(reason));
        }
        let now_ms = self.inner.clock.now_ms();
        let (backends, dir) = (options.backends.clone(), options.dir.clone());
        let aside = threads::blocking(move || match backends {
            Some(backends) => backends.set_metadata_aside(),
            None => set_aside(&dir, now_ms),
        })
        .await;
        let aside = aside.map_err(|e| unusable(e.to_string()))?;
        aside.map_err(|e| unusable(e.to_string()))?;
        self.inner.renewed.store(true, Ordering::Relaxed);
        let life = self.live(options.clone()).await?;
        if let Life::Running(running) = &life {
            running.node.set_newcomer(Newcomer::Waiting).await?;
            tracing::warn!("this node starts over with an empty metadata store and joins its cluster again");
        }
        self.serve(life).await;
        Ok(())
    }

    /// Whether this node's store came to a cluster that existed.
    #[must_use]
    pub fn newcomer(&self) -> Newcomer {
        self.running()
            .map_or(Newcomer::No, |running| *running.node.newcomer.borrow())
    }

    /// The shards have taken this node in.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub async fn admitted(&self) -> Result<(), ShardFault> {
        let running = self.running()?;
        running.node.set_newcomer(Newcomer::Admitted).await.map_err(fatal)
    }

    /// Removes the former store, which is worth nothing once the shards have given this node all that they have.
    pub async fn remove_former(&self) {
        if self.inner.options.backends.is_some() {
            return;
        }
        let dir = self.inner.options.dir.clone();
        let removed = threads::blocking(move || those_aside(&dir)?.iter().try_for_each(std::fs::remove_dir_all)).await;
        if let Err(error) = removed.unwrap_or_else(|e| Err(std::io::Error::other(e))) {
            tracing::warn!(%error, "the former metadata store was not removed");
        }
    }

    /// Peers that still know this node with the store it had before.
    #[must_use]
    pub fn unwelcome(&self) -> BTreeSet<NodeId> {
        self.running()
            .map_or_else(|_| BTreeSet::new(), |running| running.node.unwelcome.lock().clone())
    }

    /// A peer knows this node's store now.
    pub fn welcomed_by(&self, peer: NodeId) {
        if let Ok(running) = self.running() {
            running.node.unwelcome.lock().remove(&peer);
        }
    }

    /// The shards in whose rows this node stands as a voter.
    #[must_use]
    pub fn votes_in(&self) -> BTreeSet<ShardId> {
        let Ok(running) = self.running() else {
            return BTreeSet::new();
        };
        let me = running.node.identity.node.0;
        let counts = |group: &Arc<ShardGroup>| {
            let membership = group.state.applied().membership;
            membership.voter_ids().any(|voter| voter == me)
        };
        running.groups.iter().filter(counts).map(|group| group.shard).collect()
    }

    /// Takes a node out of every shard this node leads, because its store is gone. Returns how many shards that were.
    ///
    /// # Errors
    /// When that node's store is alive, or a shard does not decide.
    pub async fn dismiss(&self, node: NodeId) -> Result<usize, ShardFault> {
        let running = self.running()?;
        refuse_living(&running.node, node)?;
        running.node.peers.note_dismissed(node);
        let mut changed = 0;
        for group in running.groups.iter().filter(|group| group.leads()) {
            changed += usize::from(group.dismiss(node).await?);
        }
        Ok(changed)
    }

    /// Knows `node` with another store from now on. `votes_in` names the shards that have taken that store in.
    ///
    /// # Errors
    /// When the store known here is alive, or a replica here still counts it.
    pub async fn welcome(
        &self,
        node: NodeId,
        incarnation: u128,
        votes_in: &BTreeSet<ShardId>,
    ) -> Result<(), ShardFault> {
        let running = self.running()?;
        let peers = &running.node.peers;
        if peers.incarnation(node) == Some(incarnation) {
            peers.note_welcome(node);
            return Ok(());
        }
        if peers.has_given_up(node, incarnation) {
            let reason =
                format!("the metadata store of node {node} is marked as abandoned here: that node must start over");
            return Err(ShardFault::Unavailable(reason));
        }
        refuse_living(&running.node, node)?;
        for group in running.groups.iter() {
            // The node became a learner or a founder before this leader knew of the new store, and no entry has reached it.
            if group.leads() && !votes_in.contains(&group.shard) {
                group.dismiss(node).await?;
            }
            let counted = group.metrics().membership_config.nodes().any(|(id, _)| *id == node.0);
            if counted && !votes_in.contains(&group.shard) && !group.went_on_without(node).await.map_err(fatal)? {
                let reason = format!("shard {} still lists the former store of node {node} here", group.shard);
                return Err(ShardFault::Unavailable(reason));
            }
        }
        peers.replace(node, incarnation).await.map_err(fatal)
    }

    /// Takes a node into every shard this node leads that has fewer than [`VOTERS_MIN`] voters. Returns how many.
    ///
    /// # Errors
    /// When the node does not catch up, or a shard does not decide.
    pub async fn admit(&self, node: NodeId) -> Result<usize, ShardFault> {
        let running = self.running()?;
        let mut changed = 0;
        for group in running.groups.iter().filter(|group| group.leads()) {
            let mut voters = group.voters();
            if voters.len() >= VOTERS_MIN || !voters.insert(node) {
                continue;
            }
            group.add_learner(node).await?;
            group.change_voters(&voters).await?;
            changed += 1;
        }
        Ok(changed)
    }
}

impl Node {
    async fn set_newcomer(&self, newcomer: Newcomer) -> Result<(), StoreFailed> {
        let mut set = WriteSet::new();
        set.put(Space::State, layout::newcomer(), to_value(&newcomer));
        self.writer.write(set, Durability::Synced).await?;
        self.newcomer.send_replace(newcomer);
        Ok(())
    }
}

impl ShardGroup {
    /// Takes a node out of this shard; false when it was no member.
    async fn dismiss(&self, node: NodeId) -> Result<bool, ShardFault> {
        let mut voters = self.voters();
        if voters.remove(&node) {
            if voters.is_empty() {
                return Err(ShardFault::BadCall(format!("shard {} has no other voter", self.shard)));
            }
            self.change_voters(&voters).await?;
            return Ok(true);
        }
        let learns = self.metrics().membership_config.nodes().any(|(id, _)| *id == node.0);
        if learns {
            self.change_members(ChangeMembers::RemoveNodes(BTreeSet::from([node.0])))
                .await?;
        }
        Ok(learns)
    }
}

/// Two processes under one node's name: the living one keeps it.
pub(super) fn refuse_living(me: &Node, node: NodeId) -> Result<(), ShardFault> {
    if me.identity.node == node {
        return Err(ShardFault::BadCall(format!(
            "this process is node {node}: two processes use one node id; give one of them an id of its own"
        )));
    }
    if me.peers.heard_within(node, ALIVE_WITHIN) {
        return Err(ShardFault::Unavailable(format!(
            "node {node} is already running with its registered metadata store: if that is another computer, give \
             this one a node id of its own"
        )));
    }
    Ok(())
}

/// Moves the former database out of the way, with its note inside. The latest that has served stays, and no other: what an
/// attempt left that never came to its first sync, on a full disk for instance, holds nothing.
fn set_aside(dir: &Path, now_ms: u64) -> std::io::Result<()> {
    private::make_folder(dir)?;
    let (database, note) = (dir.join("db"), dir.join(synced_note::NAME));
    if !database.exists() {
        absent_is_fine(std::fs::remove_file(&note))?;
        return std::fs::File::open(dir)?.sync_all();
    }
    let (before, latest) = (those_aside(dir)?, dir.join(format!("{ASIDE}{now_ms}")));
    // The note first: after a crash in between, what it belongs to is still known to have served.
    absent_is_fine(std::fs::rename(&note, database.join(synced_note::NAME)))?;
    std::fs::rename(&database, &latest)?;
    std::fs::File::open(dir)?.sync_all()?;
    if before.is_empty() || has_served(&latest) {
        before.iter().try_for_each(std::fs::remove_dir_all)
    } else {
        std::fs::remove_dir_all(latest)
    }
}

/// The stores that were set aside.
fn those_aside(dir: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut aside = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(ASIDE) {
            aside.push(entry.path());
        }
    }
    Ok(aside)
}

/// Whether anything was ever acknowledged from a store. One that has lost its note has tables or a log.
fn has_served(store: &Path) -> bool {
    let noted = std::fs::metadata(store.join(synced_note::NAME)).is_ok_and(|note| note.len() > 0);
    let files = std::fs::read_dir(store).into_iter().flatten().flatten();
    let rows = files.filter(|file| {
        Path::new(&file.file_name())
            .extension()
            .is_some_and(|kind| kind == "sst" || kind == "log")
    });
    noted || rows.filter_map(|file| Some(file.metadata().ok()?.len())).sum::<u64>() > BORN_BYTES_MAX
}

fn absent_is_fine(outcome: std::io::Result<()>) -> std::io::Result<()> {
    match outcome {
        Err(e) if e.kind() != std::io::ErrorKind::NotFound => Err(e),
        _ => Ok(()),
    }
}

pub(super) fn fatal(failure: StoreFailed) -> ShardFault {
    ShardFault::Fatal(failure.to_string())
}

#[cfg(test)]
mod tests {
    use super::set_aside;

    #[test]
    fn an_attempt_that_made_nothing_does_not_cost_the_store_set_aside() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        let store = |says: &str, synced: bool| {
            std::fs::create_dir_all(path("db")).unwrap();
            std::fs::write(path("db/CURRENT"), says).unwrap();
            if synced {
                std::fs::write(path("synced"), "noted").unwrap();
            }
        };
        store("the first", true);
        set_aside(dir.path(), 1).unwrap();
        store("half made", false);
        set_aside(dir.path(), 2).unwrap();
        set_aside(dir.path(), 3).unwrap();
        assert_eq!(std::fs::read_to_string(path("damaged-1/CURRENT")).unwrap(), "the first");
        assert!(!path("db").exists() && !path("synced").exists() && !path("damaged-2").exists());
        store("the second", true);
        set_aside(dir.path(), 4).unwrap();
        assert_eq!(
            std::fs::read_to_string(path("damaged-4/CURRENT")).unwrap(),
            "the second"
        );
        assert!(!path("damaged-1").exists());
        // The note is gone, the rows are not.
        store("the third", false);
        std::fs::write(path("db/000004.log"), [7; 10_000]).unwrap();
        set_aside(dir.path(), 5).unwrap();
        assert!(path("damaged-5").exists() && !path("damaged-4").exists());
        // The clock was set back meanwhile.
        store("the fourth", true);
        set_aside(dir.path(), 1).unwrap();
        assert!(path("damaged-1").exists() && !path("damaged-5").exists());
    }

    /// As after a power cut between the two moves.
    #[test]
    fn a_store_whose_note_was_moved_already_has_served() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("db")).unwrap();
        std::fs::write(dir.path().join("db/synced"), "noted").unwrap();
        set_aside(dir.path(), 1).unwrap();
        std::fs::create_dir(dir.path().join("db")).unwrap();
        set_aside(dir.path(), 2).unwrap();
        assert!(dir.path().join("damaged-1/synced").exists());
        assert!(!dir.path().join("damaged-2").exists());
    }
}
