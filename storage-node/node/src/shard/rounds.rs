//! The two ways to get a shard's read index: the leader confirms it with a majority, and a follower requests it from the leader.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ids::{NodeId, ShardId};
use openraft::ServerState;
use openraft::error::{CheckIsLeaderError, RaftError};
use wire::calls::{self, ReadIndexAnswer, ReadIndexCall, ShardFault};
use wire::{CallKind, Channel};

use super::leadership::Leadership;
use super::own_sync::OwnSync;
use super::read_index::Round;
use super::types::{Raft, known_leader};
use crate::shard::node_parts::Node;

/// How long a follower waits for the leader's word.
const LEADER_DEADLINE: Duration = Duration::from_secs(1);

/// Asks a majority.
#[derive(Clone)]
pub(crate) struct LeaderRound {
    pub(crate) raft: Raft,
    pub(super) leadership: Arc<Leadership>,
    pub(super) own_sync: OwnSync,
}

#[async_trait]
impl Round for LeaderRound {
    async fn read_index(&self) -> Result<Option<u64>, ShardFault> {
        let turn = self.leadership.turn();
        let all = async {
            self.leadership.skip_when_late(turn).await;
            self.ask_all().await
        };
        tokio::select! {
            biased;
            index = self.leadership.confirmed_index(turn, LEADER_DEADLINE) => if index.is_some() {
                return Ok(index);
            },
            index = all => return index,
        }
        self.ask_all().await
    }
}

impl LeaderRound {
    async fn ask_all(&self) -> Result<Option<u64>, ShardFault> {
        // Heartbeats wait for this too, and a slow disk would use up their deadline.
        let synced = self.own_sync.wait().await;
        synced.map_err(|e| ShardFault::Fatal(e.to_string()))?;
        match self.raft.get_read_log_id().await {
            Ok((read, _applied)) => Ok(read.map(|log_id| log_id.index)),
            Err(RaftError::APIError(CheckIsLeaderError::ForwardToLeader(forward))) => Err(ShardFault::NotLeader {
                leader: forward.leader_id.map(NodeId),
            }),
            Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(e))) => {
                Err(ShardFault::Unavailable(e.to_string()))
            }
            Err(RaftError::Fatal(e)) => Err(ShardFault::Fatal(e.to_string())),
        }
    }
}

/// Asks a majority when this node leads, else the leader.
pub(crate) struct AnyRound {
    pub(crate) local: LeaderRound,
    pub(crate) node: Arc<Node>,
    pub(crate) shard: ShardId,
}

#[async_trait]
impl Round for AnyRound {
    async fn read_index(&self) -> Result<Option<u64>, ShardFault> {
        let (state, leader) = {
            let metrics = self.local.raft.metrics();
            let metrics = metrics.borrow();
            (metrics.state, known_leader(&metrics))
        };
        if state == ServerState::Leader {
            return self.local.read_index().await;
        }
        let Some(leader) = leader else {
            return Err(ShardFault::NotLeader { leader: None });
        };
        let body = calls::encode(&ReadIndexCall { shard: self.shard });
        let deadline = LEADER_DEADLINE + self.node.writer.sync_times().allowance();
        let asked = self
            .node
            .caller
            .call(leader, Channel::Raft, CallKind::RaftReadIndex, body, deadline)
            .await;
        let answer = asked.map_err(|e| ShardFault::Unavailable(e.to_string()))?;
        let answer: ReadIndexAnswer =
            calls::decode(&answer).map_err(|e| ShardFault::Unavailable(format!("the leader's response: {e}")))?;
        answer
    }
}
