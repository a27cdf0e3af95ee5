//! The wire format of Raft messages between nodes.
//!
//! ```text
//! request  = version (1 byte, RAFT_FORMAT) | postcard(Header) | postcard(message) | trailer
//! response = version (1 byte, RAFT_FORMAT) | postcard(AnswerHeader) | postcard(Result<response, RaftFault>) | trailer
//! trailer  = postcard(Trailer), or nothing if that is empty; releases before 0.4 ignore it
//!
//! kind          message          response
//! RaftAppend    AppendMessage    AppendEntriesResponse
//! RaftVote      VoteMessage      VoteAnswer
//! RaftSnapshot  SnapshotMessage  SnapshotAnswer
//! RaftUpkeep    UpkeepMessage    UpkeepAnswer
//! ```
//! Every request identifies its sender, the sender's store, and the store that it expects at the receiver (DUR-5). Every request
//! and response carries its sender's clock time.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ids::{ClusterId, NodeId, ShardId};
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use wire::calls::BadBody;

use super::coverage::Coverage;
use super::departure::Members;
use super::divergence::Mark;
use super::export::ExportStep;
use super::room::Room;
use super::snapshot::Part;
use super::types::{LogId, ShardTypes, Vote};

/// The format version of Raft messages.
pub(crate) const RAFT_FORMAT: u8 = 1;

/// In front of every message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) cluster: ClusterId,
    pub(crate) from: NodeId,
    /// The sender's store.
    pub(crate) incarnation: u128,
    /// The receiver's store, when the sender has met it.
    pub(crate) expects: Option<u128>,
    /// The sender's clock.
    pub(crate) clock_ms: u64,
    pub(crate) shard: ShardId,
}

/// In front of every answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AnswerHeader {
    /// The answering store.
    pub(crate) incarnation: u128,
    /// Its clock.
    pub(crate) clock_ms: u64,
    /// Its lineage, which travels behind the answer.
    #[serde(skip)]
    pub(crate) lineage: Option<u128>,
}

/// The incarnations of some nodes' stores.
pub(crate) type Stores = BTreeMap<NodeId, u128>;

/// What follows a message.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Trailer {
    /// The sender's restore (see `lineage`).
    pub(crate) lineage: Option<u128>,
    pub(crate) introduction: Introduction,
}

/// What a leader says about the shard's members (see `introductions`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Introduction {
    /// The entry with the newest member list that it has applied.
    pub(crate) listed_at: Option<LogId>,
    /// The stores of the nodes on that list, and on later ones in the message.
    pub(crate) stores: Stores,
}

/// A message that a node sends.
pub(crate) trait Request: Serialize {
    fn introduction(&self) -> Introduction {
        Introduction::default()
    }
}

impl Request for AppendMessage {}
impl Request for VoteMessage {}
impl Request for SnapshotMessage {}
impl Request for UpkeepMessage {}

/// Why a Raft message was not handled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum RaftFault {
    /// The receiver has no such shard.
    #[error("the node holds no replica of the shard")]
    NoSuchShard,
    /// The receiver's store may not take part.
    #[error("the node is quarantined")]
    Quarantined,
    /// The sender's store is not the one the receiver knows under this node id.
    #[error("the node has a different store registered for the sender")]
    SenderReplaced,
    /// The receiver's store is not the one the sender expects.
    #[error("the node's store was replaced")]
    ReceiverReplaced,
    /// Another cluster, or a node that is not who it says.
    #[error("the message is not for this node: {0}")]
    Misdirected(String),
    /// The receiver's Raft has stopped.
    #[error("the node's raft has stopped: {0}")]
    Stopped(String),
    /// Not understood.
    #[error("the message is malformed: {0}")]
    Malformed(String),
    /// Too much that is committed is not applied yet: to be sent again after a pause.
    #[error("the node has not yet applied the entries it received")]
    Behind,
    /// An operator has given up the sender's store (see `recovery`). Only an [`UpkeepMessage`] is answered so; to all
    /// others it is [`RaftFault::SenderReplaced`], which every release understands.
    #[error("the sender's store was abandoned")]
    SenderGivenUp,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) struct AppendMessage {
    /// The leader's digest at an index that every replica digests.
    pub(crate) digest: Option<Mark>,
    pub(crate) request: AppendEntriesRequest<ShardTypes>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum VoteMessage {
    /// A candidate asks for a vote.
    Vote(VoteRequest<u64>),
    /// The leader asks the receiver to become leader at once, if its log ends just there.
    TakeOver { last: Option<LogId> },
    /// The leader asks how much room the receiver's metadata has.
    Room,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum VoteAnswer {
    Vote(VoteResponse<u64>),
    /// Whether an election was begun.
    TakingOver(bool),
    /// How much room there is.
    Room(Room),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotMessage {
    /// Random, one per transfer.
    pub(crate) transfer: u128,
    pub(crate) part: Part,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotAnswer {
    pub(crate) vote: Vote,
}

/// What replicas ask and tell each other beside Raft's own messages.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum UpkeepMessage {
    /// Which digests of its rows does the receiver keep?
    Digests,
    /// The sender's rows are wrong: the leader is to send it all of them.
    SendRows,
    /// An operator has given up the stores of these nodes (see `recovery`), which the sender knows by these incarnations.
    GiveUp { stores: BTreeMap<NodeId, Option<u128>> },
    /// Who belongs to the shard now?
    Members,
    /// A step of a backup (see `export`).
    Export { id: u128, step: ExportStep },
    /// Which streams can the open view of this export name?
    Coverage { id: u128 },
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum UpkeepAnswer {
    /// Log indexes and the digests there, oldest first.
    Digests(Vec<Mark>),
    /// Whether the rows are on their way; only a leader sends them.
    Sending(bool),
    /// Those of the nodes whose stores are refused here from now on; the others are alive.
    GivenUp(BTreeSet<NodeId>),
    /// Those that belong to the shard; none from who cannot prove it now.
    Members(Option<Members>),
    /// What a step of a backup returns.
    Export(Option<Part>),
    /// None if the view is not open.
    Coverage(Option<Coverage>),
}

/// Writes a message or an answer behind its header.
pub(crate) fn encode<H: Serialize, T: Serialize>(header: &H, message: &T) -> Bytes {
    let impossible = "these types have nothing postcard cannot write";
    let bytes = postcard::serialize_with_flavor(header, vec![RAFT_FORMAT]).expect(impossible);
    Bytes::from(postcard::serialize_with_flavor(message, bytes).expect(impossible))
}

/// The same, followed by a trailer.
pub(crate) fn encode_with<H: Serialize, T: Serialize>(header: &H, message: &T, trailer: &Trailer) -> Bytes {
    if *trailer == Trailer::default() {
        encode(header, message)
    } else {
        encode(header, &(message, trailer))
    }
}

/// Reads the header, and leaves the message.
pub(crate) fn decode_header<H: DeserializeOwned>(body: &[u8]) -> Result<(H, &[u8]), BadBody> {
    match body.split_first() {
        Some((&RAFT_FORMAT, rest)) => postcard::take_from_bytes(rest).map_err(|e| BadBody::Garbled(e.to_string())),
        first => Err(BadBody::Version(first.map(|(version, _)| *version))),
    }
}

/// Reads what follows a header: the message and its trailer.
pub(crate) fn decode_message<T: DeserializeOwned>(rest: &[u8]) -> Result<(T, Trailer), BadBody> {
    let (message, tail) = postcard::take_from_bytes(rest).map_err(|e| BadBody::Garbled(e.to_string()))?;
    let trailer = match tail {
        [] => Trailer::default(),
        _ => postcard::from_bytes(tail).map_err(|e| BadBody::Garbled(e.to_string()))?,
    };
    Ok((message, trailer))
}
