//! Authorization of calls: the only table of which role may make which kind of call (SEC-1).
//!
//! ```text
//!                                                  a storage node   a process without storage
//! RaftAppend, RaftVote, RaftSnapshot, RaftUpkeep   as itself        no
//! all others, administration too                   yes              yes
//! ```
//! "As itself": the node named in a Raft message must be the one that authenticated the connection (`node::shard::node_parts`).
//! All roles may make administration calls, because `halo admin` contacts proxies first, and because every process asks the
//! nodes whether all processes' copies of the system shard have applied a change.

use super::{CallKind, Peer};

/// Whether the process at the other end may make such a call.
pub(super) fn may_call(peer: &Peer, kind: CallKind) -> bool {
    match kind {
        CallKind::RaftAppend | CallKind::RaftVote | CallKind::RaftSnapshot | CallKind::RaftUpkeep => {
            peer.node.is_some()
        }
        CallKind::RaftReadIndex
        | CallKind::Propose
        | CallKind::Query
        | CallKind::WatchSystem
        | CallKind::NodeStatus
        | CallKind::Admin => true,
    }
}
