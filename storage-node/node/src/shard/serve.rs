//! Serves other processes' requests to this node's shards.

use async_trait::async_trait;
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use wire::calls::{
    self, FollowerVote, ProposeAnswer, ProposeCall, QueryAnswer, QueryCall, ReadFrom, ReadIndexAnswer, ReadIndexCall,
    ShardFault, WatchAnswer,
};
use wire::{CallKind, Peer, Service};

use super::envelope::{self, AnswerHeader, AppendMessage, Header, RaftFault, Trailer, UpkeepMessage};
use super::group::ShardGroup;
use super::shards::{Running, Shards};
use super::types::LogId;

/// Answers all kinds of calls but [`CallKind::NodeStatus`] and [`CallKind::Admin`], which are unknown here.
#[async_trait]
impl Service for Shards {
    async fn serve(&self, peer: &Peer, kind: CallKind, body: Bytes) -> Option<Bytes> {
        match kind {
            CallKind::RaftAppend | CallKind::RaftVote | CallKind::RaftSnapshot | CallKind::RaftUpkeep => {
                Some(self.handle_raft(peer, kind, &body).await)
            }
            CallKind::RaftReadIndex => Some(calls::encode(&self.serve_read_index(&body).await)),
            CallKind::Propose => Some(calls::encode(&self.serve_propose(&body).await)),
            CallKind::Query => Some(calls::encode(&self.serve_query(peer, &body).await)),
            CallKind::WatchSystem => Some(calls::encode(&self.serve_watch(&body).await)),
            CallKind::NodeStatus | CallKind::Admin => None,
        }
    }

    fn follower_vote(&self, shard: ids::ShardId) -> Option<FollowerVote> {
        self.group(shard).ok()?.follower_vote()
    }
}

impl Shards {
    async fn serve_propose(&self, body: &[u8]) -> ProposeAnswer {
        let call: ProposeCall = decode(body)?;
        self.propose(call.shard, call.envelopes).await
    }

    async fn serve_query(&self, peer: &Peer, body: &[u8]) -> QueryAnswer {
        let mut call: QueryCall = decode(body)?;
        if matches!(call.from, ReadFrom::WithVote(vote) if peer.node != Some(vote.node)) {
            call.from = ReadFrom::Leader;
        }
        self.query(call.shard, call.query, call.from).await
    }

    async fn serve_read_index(&self, body: &[u8]) -> ReadIndexAnswer {
        let call: ReadIndexCall = decode(body)?;
        self.group(call.shard)?.read_index().await
    }

    async fn serve_watch(&self, body: &[u8]) -> WatchAnswer {
        self.watch_system(decode(body)?).await
    }

    /// Handles one Raft message of a peer and returns the bytes of its answer.
    pub async fn handle_raft(&self, peer: &Peer, kind: CallKind, body: &[u8]) -> Bytes {
        match self.running() {
            Ok(running) => running.handle_raft(peer, kind, body).await,
            // Nothing here may speak for this node id, so no incarnation is shown.
            Err(_) => {
                let header = AnswerHeader {
                    incarnation: 0,
                    clock_ms: 0,
                    lineage: None,
                };
                envelope::encode(&header, &Err::<(), _>(RaftFault::Quarantined))
            }
        }
    }
}

impl Running {
    async fn handle_raft(&self, peer: &Peer, kind: CallKind, body: &[u8]) -> Bytes {
        let (header, rest) = match envelope::decode_header::<Header>(body) {
            Ok(read) => read,
            Err(e) => return self.answer(&Err::<(), _>(RaftFault::Malformed(e.to_string()))),
        };
        if let Err(fault) = self.node.check_sender(&header, peer.node, kind).await {
            return self.answer(&Err::<(), _>(fault));
        }
        let Some(group) = self.groups.get(header.shard) else {
            return self.answer(&Err::<(), _>(RaftFault::NoSuchShard));
        };
        match kind {
            CallKind::RaftAppend => match self.checked_append(&header, rest, &group).await {
                Ok(message) => self.answer(&group.on_append(message).await),
                Err(fault) => self.answer(&Err::<(), _>(fault)),
            },
            CallKind::RaftVote => match self.checked(&header, rest, false).await {
                Ok((message, _)) => self.answer(&group.on_vote(message).await),
                Err(fault) => self.answer(&Err::<(), _>(fault)),
            },
            CallKind::RaftUpkeep => match self.checked_upkeep(&header, rest).await {
                Ok(message) => self.answer(&group.on_upkeep(header.from, message).await),
                Err(fault) => self.answer(&Err::<(), _>(fault)),
            },
            _ => match self.checked(&header, rest, true).await {
                Ok((message, _)) => self.answer(&group.on_snapshot(message).await),
                Err(fault) => self.answer(&Err::<(), _>(fault)),
            },
        }
    }

    /// Reads a message and registers the stores that it names, unless it is of another lineage.
    async fn checked<T: DeserializeOwned>(
        &self,
        header: &Header,
        rest: &[u8],
        brings_entries: bool,
    ) -> Result<(T, Option<LogId>), RaftFault> {
        let (message, Trailer { lineage, introduction }) = message(rest)?;
        self.node.check_lineage(header.from, lineage, brings_entries).await?;
        let registered = self.node.register(introduction.stores).await;
        registered.map_err(|e| RaftFault::Stopped(e.to_string()))?;
        Ok((message, introduction.listed_at))
    }

    async fn checked_append(
        &self,
        header: &Header,
        rest: &[u8],
        group: &ShardGroup,
    ) -> Result<AppendMessage, RaftFault> {
        let (message, listed_at) = self.checked::<AppendMessage>(header, rest, true).await?;
        let noted = group.note_outdated_members(&message.request.entries, listed_at).await;
        noted.map_err(|e| RaftFault::Stopped(e.to_string()))?;
        Ok(message)
    }

    /// Any store may ask questions, because an empty one learns the lineage only from the response.
    async fn checked_upkeep(&self, header: &Header, rest: &[u8]) -> Result<UpkeepMessage, RaftFault> {
        let (message, Trailer { lineage, .. }) = message::<UpkeepMessage>(rest)?;
        let checked = self.node.check_lineage(header.from, lineage, false).await;
        if matches!(message, UpkeepMessage::GiveUp { .. } | UpkeepMessage::SendRows) {
            checked?;
        }
        Ok(message)
    }

    fn answer<T: Serialize>(&self, outcome: &Result<T, RaftFault>) -> Bytes {
        let header = self.node.answer_header();
        let trailer = Trailer {
            lineage: header.lineage,
            ..Trailer::default()
        };
        envelope::encode_with(&header, outcome, &trailer)
    }
}

fn message<T: DeserializeOwned>(rest: &[u8]) -> Result<(T, Trailer), RaftFault> {
    envelope::decode_message(rest).map_err(|e| RaftFault::Malformed(e.to_string()))
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, ShardFault> {
    calls::decode(body).map_err(|e| ShardFault::BadCall(e.to_string()))
}
