//! The requests that operators and other processes send to one node, encoded as the body of
//! [`CallKind::Admin`](crate::CallKind).
//!
//! ```text
//! body = version (1 byte, CALLS_FORMAT of `calls`) | postcard(AdminCall), response: AdminAnswer
//! ```
//! New variants go at the end of their enum, because postcard numbers variants.

use std::collections::BTreeSet;
use std::time::Duration;

use ids::{DeviceId, NodeId, ShardId};
use serde::{Deserialize, Serialize};

/// A question or an order to one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdminCall {
    /// Whether every live process that keeps its copy of the system shard through this node has applied `index`; waits
    /// for that at most `wait_ms`.
    WatchersApplied {
        /// The log index.
        index: u64,
        /// How long to wait.
        wait_ms: u64,
    },
    /// Builds a device's index again from its segments; the device is out of service meanwhile.
    RebuildIndex {
        /// Which.
        device: DeviceId,
    },
    /// Lets the next walk over a device remove more unreferenced blobs than it would without asking (DUR-3).
    ApproveOrphans {
        /// Which.
        device: DeviceId,
    },
    /// Adds a node to a shard as a member without a vote, and waits until it has caught up. Only on the shard's leader.
    AddLearner {
        /// The shard.
        shard: ShardId,
        /// The node.
        node: NodeId,
    },
    /// Makes exactly these nodes the voters of a shard; new ones must be learners first. Only on the shard's leader.
    ChangeVoters {
        /// The shard.
        shard: ShardId,
        /// The voters.
        voters: BTreeSet<NodeId>,
    },
    /// Hands the lead of a shard over. Only on the shard's leader.
    HandOver {
        /// The shard.
        shard: ShardId,
        /// Who leads next.
        target: NodeId,
    },
    /// Forgets the store of a node that was taken out of the cluster (DUR-5), so that its id may come back with a new
    /// one. To be asked of every node.
    ForgetPeer {
        /// The node.
        node: NodeId,
    },
    /// Takes a node whose metadata store is gone out of every shard the asked node leads (DUR-5).
    Dismiss {
        /// The node.
        node: NodeId,
    },
    /// Knows a node with the store it has now (DUR-5).
    Welcome {
        /// The node.
        node: NodeId,
        /// Its store.
        incarnation: u128,
        /// The shards that have taken that store in.
        votes_in: BTreeSet<ShardId>,
    },
    /// Takes a node into every shard the asked node leads that has too few voters.
    Admit {
        /// The node.
        node: NodeId,
    },
    /// [`Self::Recover`] from the asked node with the loss accepted, as releases up to 0.2 send it.
    RecoverShards,
    /// Writes a backup of the metadata into a folder of the asked node's machine.
    BackupMetadata {
        /// The folder.
        folder: String,
    },
    /// Opens a device whose disk is back, or was replaced.
    OpenDevice {
        /// Which.
        device: DeviceId,
    },
    /// What the node knows beside its status. A node of an earlier release answers [`AdminAnswer::Failed`]: it does not
    /// say.
    Details,
    /// Plans the recovery of the shards that have lost their majority, and carries it out if the loss is accepted.
    Recover {
        /// The node that is preferred among equally new replicas.
        from: Option<NodeId>,
        /// The operator accepts the loss.
        accept_data_loss: bool,
        /// The nodes whose stores may be given up; any if absent.
        only: Option<BTreeSet<NodeId>>,
    },
    /// What the node's metadata store holds, for such a plan.
    SurveyStore,
    /// Makes the asked node the only voter of the shards that a plan takes from it.
    RecoverPlanned {
        /// The plan, as JSON.
        plan: String,
    },
    /// Keeps a document in the node's memory for other processes, in place of an earlier one of that name.
    PutCached {
        /// Its name.
        name: String,
        /// The document.
        json: String,
        /// When it expires.
        keep_ms: u64,
    },
    /// The documents whose names begin with `prefix`, as a JSON list of [`CachedDocument`].
    ListCached {
        /// The prefix.
        prefix: String,
    },
    /// One [`CachedDocument`], or null if the caller is to compute and put it. Later callers wait for that one.
    ClaimCached {
        /// Its name.
        name: String,
    },
    /// As [`Self::Recover`], and shards without a newer replica are taken from a backup.
    RecoverWithBackup {
        /// The node that is preferred among equally new replicas, and among those that have the file.
        from: Option<NodeId>,
        /// The operator accepts the loss.
        accept_data_loss: bool,
        /// The nodes whose stores may be given up; any if absent.
        only: Option<BTreeSet<NodeId>>,
        /// The backup's path and the shards to take from it, as JSON.
        file: String,
    },
    /// Verifies a backup on the asked node's computer, and says how new its shards are.
    SurveyBackup {
        /// Its path.
        file: String,
    },
}

/// A document that processes share through a node's memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CachedDocument {
    /// Its name.
    pub name: String,
    /// The document.
    pub json: String,
    /// The time until it expires.
    pub left_ms: u64,
}

/// How long [`AdminCall::ClaimCached`] waits for another caller's document.
pub const CLAIM_MAX: Duration = Duration::from_secs(8);

/// What the node answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdminAnswer {
    /// To [`AdminCall::WatchersApplied`].
    WatchersApplied(bool),
    /// Done; a sentence for the operator.
    Done(String),
    /// Not done; a sentence that says why.
    Failed(String),
    /// A JSON document, so that it can grow. To [`AdminCall::Details`] it is [`NodeDetails`](crate::status::NodeDetails).
    Details(String),
}

impl AdminAnswer {
    /// The response with a document, or with the reason why there is none.
    pub fn of_document<T: Serialize>(outcome: Result<T, String>) -> Self {
        let json = outcome.and_then(|document| serde_json::to_string(&document).map_err(|e| e.to_string()));
        json.map_or_else(Self::Failed, Self::Details)
    }

    /// Reads the document.
    ///
    /// # Errors
    /// The node's reason, or that it sent something else.
    pub fn document<T: serde::de::DeserializeOwned>(self) -> Result<T, String> {
        match self {
            Self::Details(json) => serde_json::from_str(&json).map_err(|e| e.to_string()),
            Self::Failed(why) => Err(why),
            Self::Done(_) | Self::WatchersApplied(_) => Err("unexpected response type from the node".to_owned()),
        }
    }
}
