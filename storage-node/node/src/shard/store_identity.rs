//! A store's identity, and whether the store may vote (DUR-5).
//!
//! A store is created with a random *incarnation*, kept in the database and in the side file
//! ([`SyncedNote`](super::synced_note)). Opening compares three things: the side file, the identity row in the database, and the
//! database's sequence number.
//!
//! ```text
//! side file        identity row    result
//! none             none            an empty store: created now
//! sequence 0       none            creation was interrupted before anything was acknowledged: resumes
//! sequence > 0     none            the database was wiped: quarantined
//! none             present         the side file is lost, so nothing proves that the database is complete: quarantined
//! present          different       the database was replaced: quarantined
//! sequence > db's  the same        the write-ahead log lost synced records: quarantined
//! otherwise        the same        valid, but quarantined if the node has had another store since
//! ```
//! A database that RocksDB itself finds corrupt is quarantined too. An identity of another cluster or node is a configuration
//! mistake rather than corruption, and returns an error.

use ids::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};

use super::synced_note::Noted;

/// What to tell the operator to do about a quarantined store.
const WHAT_TO_DO: &str = "if the other nodes have a majority, this node rejoins automatically with an empty store; \
     if not, run `halo admin shard recover` to see a plan, or restore a backup (docs/disaster-recovery.md)";

/// Names one life of one node's metadata store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreIdentity {
    /// The cluster it belongs to.
    pub cluster: ClusterId,
    /// The node it belongs to.
    pub node: NodeId,
    /// Random, drawn when the store was empty.
    pub incarnation: u128,
}

/// What to do with a store that is being opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It is whole.
    Sound(StoreIdentity),
    /// It is empty, and becomes this one.
    Born(StoreIdentity),
    /// It may not vote; says why and what to do.
    Quarantined(String),
    /// It belongs elsewhere.
    Foreign(String),
}

/// What was found on the disk.
pub(crate) struct Found {
    pub(crate) noted: Option<Noted>,
    pub(crate) stored: Option<StoreIdentity>,
    pub(crate) sequence: u64,
    /// The node has had another store since.
    pub(crate) replaced: bool,
}

/// Judges a store by the table above. `wanted` carries the incarnation a new store gets.
pub(crate) fn judge(found: &Found, wanted: StoreIdentity) -> Verdict {
    let known = found.noted.map(|noted| noted.identity);
    for identity in known.iter().chain(&found.stored) {
        if (identity.cluster, identity.node) != (wanted.cluster, wanted.node) {
            return Verdict::Foreign(format!(
                "the store belongs to node {} of cluster {}, not to node {} of cluster {}",
                identity.node, identity.cluster, wanted.node, wanted.cluster
            ));
        }
    }
    match (found.noted, found.stored) {
        (None, None) => Verdict::Born(wanted),
        (Some(noted), None) if noted.sequence == 0 => Verdict::Born(noted.identity),
        (Some(_), None) => quarantined("the metadata store was emptied"),
        (None, Some(_)) => quarantined("the file that records the last synced write is missing"),
        (Some(noted), Some(stored)) if noted.identity != stored => quarantined("the metadata store was replaced"),
        (Some(noted), Some(_)) if noted.sequence > found.sequence => quarantined(&format!(
            "the metadata store lost synced writes (it ends at {}, {} were synced)",
            found.sequence, noted.sequence
        )),
        (Some(_), Some(_)) if found.replaced => quarantined(
            "this metadata store is outdated: the node used another store while this disk was missing, and that \
             store may be hidden under the mount point: if the other nodes have no majority, stop the node, unmount \
             the disk and start the node, and nothing is lost",
        ),
        (Some(_), Some(stored)) => Verdict::Sound(stored),
    }
}

/// The sentence for a store that does not open at all.
pub(crate) fn damaged(reason: &str) -> String {
    sentence(&format!("the metadata store is damaged: {reason}"))
}

/// The sentence for an empty store of a node that had one; `expected` is what says so.
pub(crate) fn emptied(expected: &str) -> String {
    sentence(&format!("the folder of the metadata store is empty, but {expected}"))
}

/// The sentence for a store that peers know under another incarnation.
pub(crate) fn refused_by(peer: NodeId) -> String {
    sentence(&format!(
        "node {peer} has a different metadata store registered for this node than its current one"
    ))
}

/// The sentence for a store that an operator has given up while its node was away.
pub(crate) fn given_up_by(peer: NodeId) -> String {
    sentence(&format!(
        "node {peer} continued without this node: an operator has abandoned this node's metadata store"
    ))
}

fn quarantined(reason: &str) -> Verdict {
    Verdict::Quarantined(sentence(reason))
}

fn sentence(reason: &str) -> String {
    format!("{reason}; {WHAT_TO_DO}")
}

#[cfg(test)]
#[path = "store_identity_tests.rs"]
mod tests;
