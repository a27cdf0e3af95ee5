//! What all shards of a node share: its store, its threads, its peers, its clock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use clock::{Rng, WallClock};
use ids::{NodeId, ShardId};
use serde::de::DeserializeOwned;
use tokio::sync::{Semaphore, watch};
use wire::{CallKind, Channel, SharedCaller, WireError};

use super::adding::KeyShards;
use super::departure::Departures;
use super::envelope::{self, AnswerHeader, Header, RaftFault, Request, Trailer, UpkeepAnswer, UpkeepMessage};
use super::lineage::Lineage;
use super::options::ShardOptions;
use super::peers::Peers;
use super::pool::Pool;
use super::renewal::Newcomer;
use super::replication_report::Refusals;
use super::room::Rooms;
use super::store_identity::{self, StoreIdentity};
use super::sync_times::PeerSyncTimes;
use super::writer::Writer;
use crate::backends::FolderMark;
use crate::shard::RowStore;

/// How long a peer may take to say why it refuses this node's store.
const WHY_WITHIN: Duration = Duration::from_millis(500);

/// Shared by the shards of one node.
pub(crate) struct Node {
    pub(crate) options: ShardOptions,
    /// The folder in which the store was opened.
    pub(crate) folder: Option<FolderMark>,
    pub(crate) identity: StoreIdentity,
    pub(crate) store: Arc<dyn RowStore>,
    pub(crate) writer: Writer,
    pub(crate) pools: Pools,
    pub(crate) peers: Peers,
    pub(crate) lineage: Lineage,
    pub(crate) peer_syncs: PeerSyncTimes,
    pub(crate) refusals: Refusals,
    pub(crate) departures: Departures,
    pub(crate) rooms: Rooms,
    pub(crate) key_shards: parking_lot::Mutex<KeyShards>,
    /// The voters that should lead, where the system shard's leader has chosen them.
    pub(crate) homes: parking_lot::Mutex<BTreeMap<ShardId, NodeId>>,
    /// The store was in use when the cluster's first shards were complete.
    pub(crate) is_past_bootstrap: bool,
    pub(crate) clock: Arc<dyn WallClock>,
    pub(crate) rng: Arc<dyn Rng>,
    pub(crate) caller: SharedCaller,
    /// One snapshot is sent at a time.
    pub(crate) sending: Semaphore,
    /// Why this node may not take part; set at most once.
    pub(crate) quarantine: watch::Sender<Option<String>>,
    /// Whether this store came to a cluster that existed.
    pub(crate) newcomer: watch::Sender<Newcomer>,
    /// Peers that still know this node with the store it had before.
    pub(crate) unwelcome: parking_lot::Mutex<BTreeSet<NodeId>>,
}

/// The threads that may block on the store.
#[derive(Clone)]
pub(crate) struct Pools {
    /// Queries.
    pub(crate) reads: Pool,
    /// Reads of logs, and removals of what was purged.
    pub(crate) logs: Pool,
    /// Entries being applied.
    pub(crate) applies: Pool,
    /// Snapshots and removals.
    pub(crate) bulk: Pool,
}

/// Why a Raft call to a peer has no answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerFault {
    /// Not delivered, or not answered.
    #[error(transparent)]
    Wire(#[from] WireError),
    /// The peer refused.
    #[error(transparent)]
    Refused(#[from] RaftFault),
    /// Not sent: this node has nothing to say in the shard (see `departure`).
    #[error("the shard has continued without this node")]
    LeftBehind,
    /// The replica that called has stopped meanwhile.
    #[error("the replica has stopped")]
    Stopped,
}

impl Node {
    /// Why this node may not take part.
    pub(crate) fn quarantined(&self) -> Option<String> {
        self.quarantine.borrow().clone()
    }

    /// Sends a Raft message and checks that the store that answers is the one known (DUR-5).
    pub(crate) async fn call_peer<M: Request, A: DeserializeOwned>(
        &self,
        target: NodeId,
        shard: ShardId,
        kind: CallKind,
        message: &M,
        deadline: Duration,
    ) -> Result<A, PeerFault> {
        if self.quarantined().is_some() {
            return Err(RaftFault::Quarantined.into());
        }
        self.ask_peer(target, shard, kind, message, deadline).await
    }

    /// The same for a question that decides nothing: a store that is being examined may ask it too.
    pub(crate) async fn ask_peer<M: Request, A: DeserializeOwned>(
        &self,
        target: NodeId,
        shard: ShardId,
        kind: CallKind,
        message: &M,
        deadline: Duration,
    ) -> Result<A, PeerFault> {
        let sent_ms = self.clock.now_ms();
        let (header, outcome) = self.exchange(target, shard, kind, message, deadline).await?;
        match outcome {
            // A quarantined node shows no store of its own.
            Err(RaftFault::Quarantined) => return Err(RaftFault::Quarantined.into()),
            // Its store must not become the known one.
            Err(RaftFault::SenderReplaced) if self.distrusts(target) => {
                self.give_up_if_earlier(target, shard).await;
                return Err(RaftFault::SenderReplaced.into());
            }
            Err(RaftFault::SenderReplaced) => self.refused_by(target, shard).await,
            Err(RaftFault::SenderGivenUp) => self.enter_quarantine(store_identity::given_up_by(target)),
            _ => {}
        }
        let known = self.peers.meet(target, header.incarnation).await;
        if !known.map_err(|e| RaftFault::Stopped(e.to_string()))? {
            return Err(RaftFault::ReceiverReplaced.into());
        }
        // Other refusals may be from another cluster.
        if matches!(outcome, Ok(_) | Err(RaftFault::Stopped(_))) {
            self.check_lineage(target, header.lineage, false).await?;
        }
        self.peers
            .note_clock(target, header.clock_ms, sent_ms, self.clock.now_ms());
        Ok(outcome?)
    }

    /// Sends a Raft message and reads the answer, whoever gives it.
    pub(super) async fn exchange<M: Request, A: DeserializeOwned>(
        &self,
        target: NodeId,
        shard: ShardId,
        kind: CallKind,
        message: &M,
        deadline: Duration,
    ) -> Result<(AnswerHeader, Result<A, RaftFault>), PeerFault> {
        let header = Header {
            cluster: self.identity.cluster,
            from: self.identity.node,
            incarnation: self.identity.incarnation,
            expects: self.peers.incarnation(target),
            clock_ms: self.clock.now_ms(),
            shard,
        };
        // Looked at after `expects`: whoever is known with a new store by now is not told of an old list of members.
        if kind != CallKind::RaftUpkeep && self.departures.of(shard).is_some() {
            return Err(PeerFault::LeftBehind);
        }
        let trailer = Trailer {
            lineage: self.lineage.id(),
            introduction: message.introduction(),
        };
        let body = envelope::encode_with(&header, message, &trailer);
        let called = self.caller.call(target, Channel::Raft, kind, body, deadline).await;
        let answer = called.inspect_err(|why| self.peers.note_silence(target, why))?;
        self.peers.note_answer(target);
        let malformed = |e: wire::calls::BadBody| RaftFault::Malformed(e.to_string());
        let (header, rest) = envelope::decode_header::<AnswerHeader>(&answer).map_err(malformed)?;
        let (outcome, Trailer { lineage, .. }) = envelope::decode_message(rest).map_err(malformed)?;
        let outcome = match outcome {
            // A restore abandons the other nodes' stores unseen, which must not include those of a later restore.
            Err(RaftFault::SenderGivenUp) if self.lineage.is_later_than(lineage) => Err(RaftFault::SenderReplaced),
            outcome => outcome,
        };
        Ok((AnswerHeader { lineage, ..header }, outcome))
    }

    /// A peer knows this node with another store. One that was put in its place on purpose has yet to be made known to
    /// that peer, unless the peer has given up this very one; any other takes no part from now on.
    async fn refused_by(&self, peer: NodeId, shard: ShardId) {
        if self.distrusts(peer) {
            return self.give_up_if_earlier(peer, shard).await;
        }
        let newcomer = *self.newcomer.borrow() != Newcomer::No;
        if !newcomer && self.lineage.id().is_none() {
            return self.enter_quarantine(store_identity::refused_by(peer));
        }
        let (kind, question) = (CallKind::RaftUpkeep, UpkeepMessage::Digests);
        let asked = self.exchange::<_, UpkeepAnswer>(peer, shard, kind, &question, WHY_WITHIN);
        match asked.await {
            Ok((_, Err(RaftFault::SenderGivenUp))) => self.enter_quarantine(store_identity::given_up_by(peer)),
            _ if newcomer => drop(self.unwelcome.lock().insert(peer)),
            Ok((header, _)) if self.lineage.is_later_than(header.lineage) => {}
            // This may be the only copy of the restore, so the peer's next message decides.
            Err(_) | Ok((_, Err(RaftFault::Quarantined))) if self.peers.is_restored => {}
            _ => self.enter_quarantine(store_identity::refused_by(peer)),
        }
    }

    /// A restore cannot name every node that joined after its backup, and such a node must not overrule it (DUR-5).
    fn distrusts(&self, peer: NodeId) -> bool {
        let newcomer = *self.newcomer.borrow();
        newcomer == Newcomer::No && self.peers.may_predate_restore(peer)
    }

    /// Abandons the store of a peer that has never known this restored one. If the peer has abandoned this very store, it is
    /// the later one. Without a response, its next message decides.
    async fn give_up_if_earlier(&self, peer: NodeId, shard: ShardId) {
        let (kind, question) = (CallKind::RaftUpkeep, UpkeepMessage::Digests);
        let asked = self.exchange::<_, UpkeepAnswer>(peer, shard, kind, &question, WHY_WITHIN);
        let Ok((header, Err(fault))) = asked.await else { return };
        match fault {
            RaftFault::SenderGivenUp => self.enter_quarantine(store_identity::given_up_by(peer)),
            RaftFault::SenderReplaced if self.peers.incarnation(peer).is_none() => {
                tracing::warn!(node = %peer, "abandoning the node's metadata store, which is from before the restore");
                let stores = BTreeMap::from([(peer, Some(header.incarnation))]);
                if let Err(error) = self.peers.give_up(&stores).await {
                    tracing::warn!(node = %peer, %error, "the node's metadata store was not abandoned");
                }
            }
            _ => {}
        }
    }

    /// From now on this node takes no part.
    pub(crate) fn enter_quarantine(&self, reason: String) {
        self.quarantine.send_if_modified(|state| {
            let first = state.is_none();
            if first {
                tracing::error!(%reason, "this node's shards are quarantined");
                *state = Some(reason);
            }
            first
        });
    }

    /// Checks who sent a Raft message.
    pub(crate) async fn check_sender(
        &self,
        header: &Header,
        proven: Option<NodeId>,
        kind: CallKind,
    ) -> Result<(), RaftFault> {
        if header.cluster != self.identity.cluster {
            return Err(RaftFault::Misdirected(format!(
                "this is cluster {}",
                self.identity.cluster
            )));
        }
        if proven != Some(header.from) {
            return Err(RaftFault::Misdirected(
                "the sender is not the node it claims to be".into(),
            ));
        }
        if self.quarantined().is_some() {
            return Err(RaftFault::Quarantined);
        }
        if self.peers.refuses(header.from, header.incarnation) {
            // First: whoever was given up may know this node by the store that it had before, and have it start over.
            return self.meet_sender(header, kind).await;
        }
        if header
            .expects
            .is_some_and(|expected| expected != self.identity.incarnation)
        {
            // Two that do not know each other's stores must not ask each other in turns.
            if kind != CallKind::RaftUpkeep {
                self.refused_by(header.from, header.shard).await;
            } else if *self.newcomer.borrow() == Newcomer::Admitted {
                // A node that votes in none of this node's shards sends nothing else.
                self.unwelcome.lock().insert(header.from);
            }
            return Err(RaftFault::ReceiverReplaced);
        }
        self.meet_sender(header, kind).await
    }

    async fn meet_sender(&self, header: &Header, kind: CallKind) -> Result<(), RaftFault> {
        let given_up = || self.peers.has_given_up(header.from, header.incarnation);
        match self.peers.meet(header.from, header.incarnation).await {
            Ok(true) => Ok(()),
            Ok(false) if kind == CallKind::RaftUpkeep && given_up() => Err(RaftFault::SenderGivenUp),
            Ok(false) => Err(RaftFault::SenderReplaced),
            Err(e) => Err(RaftFault::Stopped(e.to_string())),
        }
    }

    /// The header of this node's answers.
    pub(crate) fn answer_header(&self) -> AnswerHeader {
        AnswerHeader {
            incarnation: self.identity.incarnation,
            clock_ms: self.clock.now_ms(),
            lineage: self.lineage.id(),
        }
    }
}
