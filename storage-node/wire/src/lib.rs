//! Connections between processes, and all messages on them. Calls are sent as frames, many in flight on one connection per pair
//! of processes and [`Channel`]. Blobs are sent over HTTP; this crate has both the client and the server.
//!
//! Knows: frames, correlation, peer authentication, message formats. Must not know: what a call does.
//!
//! Services implement [`Service`]. Code that sends requests to another node holds a [`Caller`]. Tests and the simulation supply
//! their own callers.

mod address_book;
pub mod admin;
pub mod blob_http;
pub mod calls;
mod certificate_faults;
mod credentials;
mod frame;
mod handshake;
mod handshakes;
mod log_limiter;
#[cfg(any(test, feature = "testing"))]
pub mod released;
mod rights;
mod server;
mod session;
mod socket;
pub mod status;
mod tcp_caller;
#[cfg(test)]
mod tests;
mod tls;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ids::NodeId;

pub use address_book::{AddressBook, NodeAddress};
pub use credentials::{CredentialError, Credentials, Role, SECRET_BYTES_MIN, Secret, may_use};
pub(crate) use handshake::Greeting;
pub use handshake::WIRE_VERSION;
pub(crate) use handshakes::Handshakes;
pub use server::{BoundWire, ListenError, WireServer};
pub(crate) use server::{Door, accepted, listen};
#[cfg(any(test, feature = "testing"))]
pub(crate) use socket::Socket;
pub use tcp_caller::TcpCaller;
pub(crate) use tcp_caller::connect_and_greet;
pub use tls::Tls;

/// The largest body of one call or answer in bytes: a packed Raft entry (1 MiB) several times over.
pub const CALL_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Which connection a call travels on, so that Raft never waits behind anything else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Channel {
    /// Raft messages between storage nodes.
    Raft = 1,
    /// Commands and queries of proxies, and everything else.
    Metadata = 2,
    /// Blob bodies: behind the handshake the connection speaks HTTP/1.1 (see [`crate::blob_http`]), not frames.
    Blobs = 3,
}

impl Channel {
    pub(crate) fn from_number(number: u8) -> Option<Self> {
        [Self::Raft, Self::Metadata, Self::Blobs]
            .into_iter()
            .find(|channel| *channel as u8 == number)
    }
}

/// What is called; the number is the wire name. New kinds get new numbers; a peer that does not know one says so.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u16)]
pub enum CallKind {
    /// Raft AppendEntries for one shard.
    RaftAppend = 1,
    /// Raft vote.
    RaftVote = 2,
    /// A chunk of a Raft snapshot.
    RaftSnapshot = 3,
    /// The read index of a shard, asked by a follower.
    RaftReadIndex = 4,
    /// What the replicas of a shard ask and tell each other beside Raft's own messages.
    RaftUpkeep = 5,
    /// Commands for one shard.
    Propose = 16,
    /// A query of one shard.
    Query = 17,
    /// Changes of the system shard since an index (long poll).
    WatchSystem = 18,
    /// What a node knows of its shards and devices.
    NodeStatus = 19,
    /// Administration (membership, device work); the body says what.
    Admin = 20,
}

impl CallKind {
    /// Every kind this release knows.
    pub const ALL: [Self; 10] = [
        Self::RaftAppend,
        Self::RaftVote,
        Self::RaftSnapshot,
        Self::RaftReadIndex,
        Self::RaftUpkeep,
        Self::Propose,
        Self::Query,
        Self::WatchSystem,
        Self::NodeStatus,
        Self::Admin,
    ];

    pub(crate) fn from_number(number: u16) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| *kind as u16 == number)
    }
}

/// Who calls: authenticated by the connection's handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The node id it proved, when it is a storage node; proxies have none.
    pub node: Option<NodeId>,
    /// A number the calling process drew when it started; tells its connections from those of other processes.
    pub process: u64,
}

/// Why a call has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// No connection; the call was certainly not executed.
    #[error("node {node} cannot be reached: {reason}")]
    Unreachable {
        /// Which.
        node: NodeId,
        /// Where it was tried, and what failed there.
        reason: String,
    },
    /// The node's process took the connection, but one of the two did not believe the other, or it has too many; the call
    /// was certainly not executed.
    #[error("node {node} is running, but requests do not reach it: {reason}")]
    Refused {
        /// Which.
        node: NodeId,
        /// Where it was tried, who refused, and why.
        reason: String,
    },
    /// The connection broke or the deadline passed after the call was sent; it may have been executed.
    #[error("node {node} did not respond: {reason}")]
    NoAnswer {
        /// Which.
        node: NodeId,
        /// What ended the wait.
        reason: String,
    },
    /// The peer does not know this kind of call (an older release).
    #[error("node {node} does not support this request")]
    UnknownCall {
        /// Which.
        node: NodeId,
    },
    /// Too many calls are waiting for this peer; not sent.
    #[error("too many requests are queued for node {node}")]
    Busy {
        /// Which.
        node: NodeId,
    },
    /// The body is larger than [`CALL_BYTES_MAX`]; not sent.
    #[error("the request is too large")]
    TooLarge,
}

impl WireError {
    /// Says of which node, where that is, and what is wrong there; `addresses` are the node's.
    #[must_use]
    pub fn at(&self, addresses: &[NodeAddress]) -> String {
        match self {
            Self::Unreachable { node, reason } | Self::Refused { node, reason } => format!("node {node} at {reason}"),
            Self::NoAnswer { node, reason } => {
                format!("node {node} at {} is unreachable: {reason}", doors(addresses))
            }
            Self::UnknownCall { .. } | Self::Busy { .. } | Self::TooLarge => self.to_string(),
        }
    }

    /// True when there was no connection to send the call on.
    #[must_use]
    pub fn is_unsent(&self) -> bool {
        matches!(self, Self::Unreachable { .. } | Self::Refused { .. })
    }

    /// True when the node's process lives all the same, with all that it knows.
    #[must_use]
    pub fn shows_life(&self) -> bool {
        match self {
            Self::Refused { .. } | Self::UnknownCall { .. } | Self::Busy { .. } | Self::TooLarge => true,
            Self::Unreachable { .. } | Self::NoAnswer { .. } => false,
        }
    }
}

/// Where calls to a node go.
fn doors(addresses: &[NodeAddress]) -> String {
    let doors: Vec<&str> = addresses.iter().map(|address| address.wire.as_str()).collect();
    if doors.is_empty() {
        "no known address".to_owned()
    } else {
        doors.join(" or ")
    }
}

/// Calls other nodes.
#[async_trait]
pub trait Caller: Send + Sync + 'static {
    /// Sends `body` to `node` and waits at most `deadline` for its answer.
    async fn call(
        &self,
        node: NodeId,
        channel: Channel,
        kind: CallKind,
        body: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, WireError>;
}

/// Answers calls. Faults of the called service travel inside the answer, as codes of its own.
#[async_trait]
pub trait Service: Send + Sync + 'static {
    /// Answers one call; `None` when the kind is unknown here.
    async fn serve(&self, peer: &Peer, kind: CallKind, body: Bytes) -> Option<Bytes>;

    /// Whom this node follows in a shard, if it has a replica. Only its own process asks.
    fn follower_vote(&self, _shard: ids::ShardId) -> Option<calls::FollowerVote> {
        None
    }
}

/// A caller shared by everything in a process.
pub type SharedCaller = Arc<dyn Caller>;
