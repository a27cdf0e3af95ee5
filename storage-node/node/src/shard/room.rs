//! Tracks the free space for metadata, on this node and on the other voters, and decides which writes are still accepted.
//!
//! ```text
//! free on the file system            Room     accepted
//! the reserve or more                Plenty   everything
//! less than the reserve              Short    writes that add no data (`metadata::growth`): deletes, reclaim, cluster records
//! less than a quarter of the reserve Spent    nothing: a write that runs out of space closes all shards of a node, reads too
//!
//! reserve = 1 GiB, but at most a twentieth of the file system
//! ```
//! A leader uses the lower of two levels: its own, and that of a majority of the voters, because its entries fill their disks
//! too. A single follower without space is ignored, because a full disk must not cost more than a lost node. That follower keeps
//! receiving entries until it closes its shards, and reopens them once it has space (`reopening`). Leaders poll the voters of
//! their shards once a second. A voter that does not respond is ignored, and one of an older release counts as having plenty. A
//! leader that is low on space transfers its shards to voters that are not.
//!
//! Before any write is refused, the store frees the space of deleted rows (`shrinking`). Below the reserve, the log keeps only
//! its latest entries and those that a responding follower still lacks.
//!
//! A snapshot is a second copy of a shard's rows. A snapshot that exhausts the space is aborted while its rows can still be
//! removed: if it made the store close, the store would never have space to reopen.
//!
//! Knows: file system usage, the voters, which buckets keep versions. Must not know: what commands mean.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clock::threads;
use ids::{BucketId, NodeId, ShardId};
use metadata::command::Envelope;
use metadata::growth::Growth;
use metadata::model::Versioning;
use metadata::query::{Found, Query};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use wire::CallKind;
use wire::calls::{ReadFrom, ShardFault};

use super::balance::Led;
use super::envelope::{RaftFault, VoteAnswer, VoteMessage};
use super::group::ShardGroup;
use super::groups::Groups;
use super::options::ShardOptions;
use super::{opening, shrinking};
use crate::shard::node_parts::{Node, PeerFault};

/// What is kept free for deletes and the log, in bytes.
const RESERVE_BYTES: u64 = 1 << 30;
/// The reserve is at most this part of the file system.
const RESERVE_PART: u64 = 20;
/// Below this part of the reserve nothing is taken any more.
const LAST_PART: u64 = 4;
/// The pause between two looks at the disk, and at the other voters.
const LOOK: Duration = Duration::from_secs(1);
/// How long a voter may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// How long a snapshot that did not fit is not tried with about as much room: it would fill the disk again and again.
const CRAMPED_FOR: Duration = Duration::from_secs(600);
/// A snapshot that brought at least this part of what was free has filled the disk itself: rows take more room than they
/// have bytes.
const BROUGHT_PART: u64 = 4;

/// What a file system says of its space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Bytes that can still be written.
    pub free_bytes: u64,
    /// Bytes of the whole; 0 where it does not tell, which counts as plenty.
    pub total_bytes: u64,
}

impl DiskSpace {
    /// Of a file system that does not tell.
    pub const UNKNOWN: Self = Self {
        free_bytes: 0,
        total_bytes: 0,
    };

    /// What is kept free for deletes and the log.
    pub(crate) fn reserve_bytes(self) -> u64 {
        RESERVE_BYTES.min(self.total_bytes / RESERVE_PART)
    }
}

/// How much is left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Room {
    Spent,
    Short,
    #[default]
    Plenty,
}

impl Room {
    pub(crate) fn of(space: DiskSpace) -> Self {
        let reserve = space.reserve_bytes();
        match space.free_bytes {
            free if free >= reserve => Self::Plenty,
            free if free >= reserve / LAST_PART => Self::Short,
            _ => Self::Spent,
        }
    }

    /// What a majority of `voters` has, by those that `answered`. Where too few did, Raft says so.
    fn of_majority(voters: usize, mut answered: Vec<Self>) -> Self {
        answered.sort_unstable_by(|a, b| b.cmp(a));
        answered.get(voters / 2).copied().unwrap_or_default()
    }

    /// What is still taken, for people; nothing to say while there is plenty.
    fn sentence(self) -> Option<&'static str> {
        match self {
            Self::Plenty => None,
            Self::Short => Some("only requests that add no data are accepted"),
            Self::Spent => Some("all writes are rejected until space is freed"),
        }
    }
}

/// Whether next to nothing is left where a store lies. Blocks on the file system; one that does not tell has room.
pub(crate) fn is_spent(options: &ShardOptions) -> bool {
    opening::space(options).is_ok_and(|space| Room::of(space) == Room::Spent)
}

/// A snapshot that did not fit.
#[derive(Clone, Copy, Debug)]
struct Cramped {
    since: Instant,
    /// What was free when it was begun.
    free_bytes: u64,
}

/// What a node knows of the room for its shards.
#[derive(Default)]
pub(crate) struct Rooms {
    own: Mutex<Room>,
    /// Whether the store has to give back what was deleted.
    tight: AtomicBool,
    /// Shards whose last snapshot did not fit.
    cramped: Mutex<BTreeMap<ShardId, Cramped>>,
    /// Of the voters that answered the last question.
    others: Mutex<BTreeMap<NodeId, Room>>,
    /// When a shard was last to be handed over for want of room.
    tried: Mutex<BTreeMap<ShardId, Instant>>,
}

impl Rooms {
    pub(crate) fn own(&self) -> Room {
        *self.own.lock()
    }

    /// Whether little is left, though it may be enough for new data.
    pub(super) fn is_tight(&self) -> bool {
        self.tight.load(Ordering::Relaxed)
    }

    fn set_own(&self, room: Room) {
        let before = std::mem::replace(&mut *self.own.lock(), room);
        match room.sentence() {
            _ if before == room => {}
            Some(taken) => tracing::error!("the metadata disk is full: {taken}"),
            None => tracing::info!("the metadata disk has free space again"),
        }
    }

    /// A snapshot that had brought so much was given up for want of room; so much was free when it was begun.
    pub(super) fn note_no_room(&self, shard: ShardId, brought_bytes: u64, free_bytes: u64) {
        // Somebody else has filled the disk: it may fit as soon as there is room again.
        if brought_bytes < free_bytes / BROUGHT_PART {
            return;
        }
        tracing::error!(%shard, "the metadata disk is full: a snapshot does not fit alongside the rows that it replaces");
        let since = Instant::now();
        self.cramped.lock().insert(shard, Cramped { since, free_bytes });
    }

    fn cramped(&self, shard: ShardId) -> Option<Cramped> {
        let cramped = self.cramped.lock().get(&shard).copied();
        cramped.filter(|last| last.since.elapsed() < CRAMPED_FOR)
    }

    /// Whether a snapshot is begun in such a space. After one that did not fit it is once there is more, or some time later.
    pub(super) fn begin_snapshot(&self, shard: ShardId, space: DiskSpace) -> bool {
        let has_more = |last: Cramped| space.total_bytes == 0 || space.free_bytes / 8 * 7 > last.free_bytes;
        let begins = Room::of(space) > Room::Spent && self.cramped(shard).is_none_or(has_more);
        if begins {
            self.cramped.lock().remove(&shard);
        }
        begins
    }

    /// True for a node that said so itself.
    pub(crate) fn is_short(&self, node: NodeId) -> bool {
        self.others.lock().get(&node).is_some_and(|room| *room < Room::Plenty)
    }

    /// Where this node is short of room: one of the shards it leads, and a voter that is well and has some. The same shard
    /// is named once in `settle`, since nobody is served while a handover is tried.
    pub(crate) fn refuge(&self, me: NodeId, led: &[Led], settle: Duration) -> Option<(ShardId, NodeId)> {
        if self.own() == Room::Plenty {
            return None;
        }
        let better = |led: &Led| {
            let others: Vec<NodeId> = led.well.iter().copied().filter(|node| *node != me).collect();
            // Not all to the same one.
            let at = led.shard.0.checked_rem(others.len() as u64)?;
            Some((led.shard, others[usize::try_from(at).ok()?]))
        };
        let mut tried = self.tried.lock();
        tried.retain(|_, at| at.elapsed() < settle);
        let (shard, node) = led
            .iter()
            .filter(|led| !tried.contains_key(&led.shard))
            .find_map(better)?;
        tried.insert(shard, Instant::now());
        Some((shard, node))
    }
}

impl ShardGroup {
    /// The room for entries of this shard, as its leader sees it.
    fn room(&self) -> Room {
        let (me, rooms) = (self.node.identity.node, &self.node.rooms);
        let own = rooms.own();
        let others = rooms.others.lock();
        if own == Room::Plenty && others.values().all(|room| *room == Room::Plenty) {
            return Room::Plenty;
        }
        let voters = self.voters();
        let of = |node: &NodeId| {
            if *node == me {
                Some(own)
            } else {
                others.get(node).copied()
            }
        };
        own.min(Room::of_majority(voters.len(), voters.iter().filter_map(of).collect()))
    }

    /// Refuses what there is no room for; nothing of it was executed then.
    ///
    /// # Errors
    /// [`ShardFault::Full`]; or the store does not say which buckets keep versions.
    pub(crate) async fn check_room(&self, envelopes: &[Envelope]) -> Result<(), ShardFault> {
        let room = self.room();
        let Some(taken) = room.sentence() else { return Ok(()) };
        if room == Room::Short && !self.add_data(envelopes).await? {
            return Ok(());
        }
        let whose = match self.node.rooms.own() {
            Room::Plenty => "of most voters".to_owned(),
            _ => format!("of node {}", self.node.identity.node),
        };
        Err(ShardFault::Full(format!("the metadata disk {whose} is full: {taken}")))
    }

    async fn add_data(&self, envelopes: &[Envelope]) -> Result<bool, ShardFault> {
        let growths: BTreeSet<Growth> = envelopes.iter().map(|envelope| envelope.command.growth()).collect();
        if growths.contains(&Growth::Data) {
            return Ok(true);
        }
        for growth in growths {
            if let Growth::Marker(bucket) = growth
                && self.keeps_versions(bucket).await?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// By the rows here. A bucket that is not among them gets no marker.
    async fn keeps_versions(&self, bucket: BucketId) -> Result<bool, ShardFault> {
        let found = self.query(Query::Bucket { bucket }, ReadFrom::Local).await?;
        Ok(matches!(found, Ok(Found::BucketState { config, .. }) if config.versioning != Versioning::Off))
    }

    /// What an operator is told while this node is short of room.
    pub(crate) fn room_fault(&self) -> Option<String> {
        let rooms = &self.node.rooms;
        let taken = rooms.own().sentence();
        let why = taken.or_else(|| {
            let cramped = rooms.cramped(self.shard);
            cramped.map(|_| "the rows that this node lacks do not fit on it")
        })?;
        Some(format!("{}: {why}", wire::status::DISK_FULL))
    }
}

/// Looks at the own disk by `ask`, which may block, and asks the voters of the shards led here, until `stop`.
pub(crate) async fn look_after(
    node: Arc<Node>,
    groups: Arc<Groups>,
    ask: Arc<dyn Fn() -> io::Result<DiskSpace> + Send + Sync>,
    stop: CancellationToken,
) {
    let shrinks = shrinking::look_after(Arc::clone(&node), Arc::clone(&ask), stop.clone());
    let disk = async {
        loop {
            let ask = Arc::clone(&ask);
            // A file system that does not answer says nothing; a store that fails is noticed by itself.
            if let Ok(Ok(space)) = threads::blocking(move || ask()).await {
                node.rooms.set_own(Room::of(space));
                node.rooms
                    .tight
                    .store(shrinking::lent(space).is_some(), Ordering::Relaxed);
            }
            tokio::time::sleep(LOOK).await;
        }
    };
    let voters = async {
        loop {
            // Each is asked in a shard that this node leads: in one that it has left it sends nothing.
            let mut asked = BTreeMap::new();
            for group in groups.iter().filter(|group| group.leads()) {
                asked.extend(group.voters().into_iter().map(|voter| (voter, group.shard)));
            }
            asked.remove(&node.identity.node);
            let node = &node;
            let ask = |(voter, shard)| async move { Some((voter, room_of(node, voter, shard).await?)) };
            let answers = asked.into_iter().map(ask);
            let answers = futures::future::join_all(answers).await;
            *node.rooms.others.lock() = answers.into_iter().flatten().collect();
            tokio::time::sleep(LOOK).await;
        }
    };
    stop.run_until_cancelled(futures::future::join3(disk, shrinks, voters))
        .await;
}

async fn room_of(node: &Node, voter: NodeId, shard: ShardId) -> Option<Room> {
    let asked = node.call_peer(voter, shard, CallKind::RaftVote, &VoteMessage::Room, ANSWER_WITHIN);
    match asked.await {
        Ok(VoteAnswer::Room(room)) => Some(room),
        // An older release does not know the question.
        Err(PeerFault::Refused(RaftFault::Malformed(_))) => Some(Room::Plenty),
        Ok(_) | Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn the_reserve_is_a_gibibyte_or_a_twentieth_of_a_small_disk() {
        let room = |free_bytes, total_bytes| {
            Room::of(DiskSpace {
                free_bytes,
                total_bytes,
            })
        };
        assert_eq!(room(GIB, 4000 * GIB), Room::Plenty);
        assert_eq!(room(GIB - 1, 4000 * GIB), Room::Short);
        assert_eq!(room(GIB / 4, 4000 * GIB), Room::Short);
        assert_eq!(room(GIB / 4 - 1, 4000 * GIB), Room::Spent);
        assert_eq!(
            (room(GIB / 2, 10 * GIB), room(GIB / 2 - 1, 10 * GIB)),
            (Room::Plenty, Room::Short)
        );
        assert_eq!(Room::of(DiskSpace::UNKNOWN), Room::Plenty);
    }

    #[test]
    fn a_majority_has_room_or_nobody_is_filled() {
        use Room::{Plenty, Short, Spent};
        let of = |voters, answered: &[Room]| Room::of_majority(voters, answered.to_vec());
        assert_eq!(
            of(3, &[Plenty, Spent, Plenty]),
            Plenty,
            "one full disk costs no more than one node"
        );
        assert_eq!(of(3, &[Plenty, Spent, Short]), Short);
        assert_eq!(
            of(3, &[Plenty, Short]),
            Short,
            "without the third the entries must lie on both"
        );
        assert_eq!(of(3, &[Spent, Spent, Spent]), Spent);
        assert_eq!(
            of(3, &[Spent]),
            Plenty,
            "no majority answers: that is not for want of room"
        );
        assert_eq!(of(1, &[Short]), Short);
    }

    #[test]
    fn a_leader_without_room_looks_for_a_voter_that_has_some() {
        let led = |shard, well: &[u64]| Led {
            chosen: None,
            shard: ShardId(shard),
            voters: [1, 2, 3].map(NodeId).to_vec(),
            clock_off: false,
            disks: Default::default(),
            well: well.iter().copied().map(NodeId).collect(),
        };
        let (rooms, settle) = (Rooms::default(), Duration::from_secs(10));
        let all = [led(1, &[]), led(2, &[1, 3])];
        assert_eq!(rooms.refuge(NodeId(1), &all, settle), None);
        rooms.set_own(Room::Short);
        assert_eq!(rooms.refuge(NodeId(1), &all, settle), Some((ShardId(2), NodeId(3))));
        assert_eq!(rooms.refuge(NodeId(1), &all, settle), None, "it was tried just now");
    }
}
