//! The cluster operations that operators and process startup need: records, rings, status, administration.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ids::{NodeId, PolicyId, ShardId};
use metadata::apply::RECORD_BYTES_MAX;
use metadata::command::{Command, RecordCondition};
use metadata::query::{Found, Query, Summary};
use metadata::reply::{Done, Refusal};
use ring::Ring;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use wire::admin::{AdminAnswer, AdminCall};
use wire::calls::{ReadIndexCall, decode, encode};
use wire::status::{ClusterStatus, NodeDetails, NodeStatus};
use wire::{CallKind, Channel, WireError};

use super::cluster::ClusterClient;
use super::ring_state::{RING_STATE_TABLE, RingState};
use super::rings::RINGS_TABLE;
use super::{MetadataPlane, PlaneError};

/// How long an order waits for a node that cannot be reached: longer than the pause between two attempts to connect.
const RETURN_MAX: Duration = Duration::from_millis(1500);
/// The pause before such an order is sent again.
const RETURN_PAUSE: Duration = Duration::from_millis(100);

impl ClusterClient {
    /// Makes `ring` the first one of `policy`. A cluster that has one keeps its own; the same one again is fine. Later
    /// rings are applied: [`Self::apply_ring`].
    ///
    /// # Errors
    /// When the system shard does not answer, or the policy has another ring.
    pub async fn install_ring(&self, policy: PolicyId, ring: &Ring, deadline: Duration) -> Result<(), RecordError> {
        let key = policy.0.to_string();
        let given = ring.version();
        if let Some(record) = self.record(RING_STATE_TABLE, &key, deadline).await? {
            let live = RingState::decode(&record.value).map_or(u64::MAX, |state| state.current.version);
            return Err(RecordError::NotNewer { live, given });
        }
        let value: Bytes = ring.to_bytes().into();
        match self.record(RINGS_TABLE, &key, deadline).await? {
            Some(record) if record.value == value => return Ok(()),
            Some(record) => {
                let live = Ring::from_bytes(&record.value).map_or(u64::MAX, |ring| ring.version());
                return Err(RecordError::NotNewer { live, given });
            }
            None => {}
        }
        if value.len() > RECORD_BYTES_MAX {
            return self.install_in_pieces(policy, ring, deadline).await;
        }
        self.put_record(RINGS_TABLE, &key, RecordCondition::Absent, value, deadline)
            .await?;
        Ok(())
    }

    /// Writes a record of the system shard; its version afterwards.
    ///
    /// # Errors
    /// When the system shard does not answer or refuses.
    pub async fn put_record(
        &self,
        table: &str,
        key: &str,
        expect: RecordCondition,
        value: Bytes,
        deadline: Duration,
    ) -> Result<u64, RecordError> {
        let command = Command::PutRecord {
            table: table.to_owned(),
            key: key.to_owned(),
            expect,
            value,
        };
        match self
            .propose(ShardId::SYSTEM, self.request_id(ShardId::SYSTEM), command, deadline)
            .await?
        {
            Ok(Done::Record { version }) => Ok(version),
            Ok(_) => Err(RecordError::UnexpectedReply),
            Err(refusal) => Err(RecordError::Refused(refusal)),
        }
    }

    /// Has one node carry out an order. After a node was away, calls to it may still fail for a moment without being sent;
    /// nobody else can do it, so the order waits for that.
    ///
    /// # Errors
    /// When the node does not answer.
    pub async fn admin(&self, node: NodeId, call: &AdminCall, deadline: Duration) -> Result<AdminAnswer, String> {
        let until = Instant::now() + deadline;
        let patient_until = until.min(Instant::now() + RETURN_MAX);
        loop {
            let left = until.saturating_duration_since(Instant::now());
            match self.ask_node(node, CallKind::Admin, encode(call), left).await {
                Err(error) if error.is_unsent() && Instant::now() < patient_until => {
                    tokio::time::sleep(RETURN_PAUSE).await;
                }
                answered => return answered.map_err(|e| e.to_string()),
            }
        }
    }

    /// What one node says about itself.
    ///
    /// # Errors
    /// When the node does not answer.
    pub async fn node_status(&self, node: NodeId, deadline: Duration) -> Result<NodeStatus, WireError> {
        self.ask_node(node, CallKind::NodeStatus, Bytes::new(), deadline).await
    }

    async fn ask_node<A: DeserializeOwned>(
        &self,
        node: NodeId,
        kind: CallKind,
        body: Bytes,
        deadline: Duration,
    ) -> Result<A, WireError> {
        let answered = self
            .caller()
            .call(node, Channel::Metadata, kind, body, deadline)
            .await?;
        decode(&answered).map_err(|e| WireError::NoAnswer {
            node,
            reason: format!("its response is malformed: {e}"),
        })
    }

    /// What every known node says about itself, or why it does not.
    pub async fn node_answers(&self, deadline: Duration) -> BTreeMap<NodeId, Result<NodeStatus, WireError>> {
        let nodes = self.book().nodes().into_iter();
        let asked = nodes.map(|node| async move { (node, self.node_status(node, deadline).await) });
        futures::future::join_all(asked).await.into_iter().collect()
    }

    /// As [`Self::node_answers`], in sentences.
    pub async fn node_reports(&self, deadline: Duration) -> BTreeMap<NodeId, Result<NodeStatus, String>> {
        let answers = self.node_answers(deadline).await.into_iter();
        answers
            .map(|(node, said)| (node, said.map_err(|e| e.to_string())))
            .collect()
    }

    /// What the nodes know beside that. A node of an earlier release does not say, and is there with nothing; one that did
    /// not answer is absent.
    pub async fn node_details(&self, deadline: Duration) -> BTreeMap<NodeId, Option<NodeDetails>> {
        let details = &encode(&AdminCall::Details);
        let asked = self.book().nodes().into_iter().map(|node| async move {
            match self.ask_node(node, CallKind::Admin, details.clone(), deadline).await {
                Ok(AdminAnswer::Details(json)) => Some((node, NodeDetails::from_json(&json))),
                Ok(_) => Some((node, None)),
                Err(_) => None,
            }
        });
        futures::future::join_all(asked).await.into_iter().flatten().collect()
    }

    /// Asks every known node and every shard at once (HEAL-1).
    pub async fn cluster_status(&self, deadline: Duration) -> ClusterStatus {
        let shards = (0..=self.key_shards()).map(ShardId);
        let shards = shards.map(|shard| async move { (shard, summary_of(self, shard, deadline).await) });
        let (nodes, shards) = futures::join!(self.node_reports(deadline), futures::future::join_all(shards));
        let nodes = nodes.into_iter().collect();
        ClusterStatus { nodes, shards }
    }

    /// True when every live copy, as far as all nodes know, has applied the system shard up to now.
    pub(super) async fn copies_applied(&self, until: Instant) -> bool {
        let left = || until.saturating_duration_since(Instant::now());
        let body = encode(&ReadIndexCall { shard: ShardId::SYSTEM });
        let asked = self
            .shard_caller()
            .ask::<Option<u64>>(ShardId::SYSTEM, CallKind::RaftReadIndex, body, left())
            .await;
        let Ok(Some(index)) = asked else { return false };
        let nodes = self.book().nodes();
        let call = encode(&AdminCall::WatchersApplied {
            index,
            wait_ms: u64::try_from(left().as_millis()).unwrap_or(0),
        });
        let asks = nodes
            .iter()
            .map(|node| self.ask_node(*node, CallKind::Admin, call.clone(), left()));
        let answers = futures::future::join_all(asks).await;
        answers
            .iter()
            .all(|answer| matches!(answer, Ok(AdminAnswer::WatchersApplied(true))))
    }
}

/// What a shard says of itself, or why it does not.
pub async fn summary_of(metadata: &dyn MetadataPlane, shard: ShardId, deadline: Duration) -> Result<Summary, String> {
    match metadata.query(shard, Query::Summary, deadline).await {
        Ok(Ok(Found::Summary(summary))) => Ok(summary),
        Ok(Ok(_)) => Err("unexpected response type from the shard".to_owned()),
        Ok(Err(refusal)) => Err(refusal.to_string()),
        Err(error) => Err(error.to_string()),
    }
}

/// Why a record was not written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The system shard did not answer; a repeat is safe when the expectation still holds.
    #[error(transparent)]
    Plane(#[from] PlaneError),
    /// The system shard refused.
    #[error(transparent)]
    Refused(Refusal),
    /// The policy has a ring already: a first one is not wanted.
    #[error("the cluster has a ring (version {live}): apply version {given} with `halo ring apply`")]
    NotNewer {
        /// The version in the records.
        live: u64,
        /// The version given.
        given: u64,
    },
    /// The shard answered something else than was asked.
    #[error("unexpected response type from the system shard")]
    UnexpectedReply,
}
