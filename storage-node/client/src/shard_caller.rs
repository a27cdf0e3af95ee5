//! Retries a request to a shard until a node responds, within one deadline. Caches leaders, and handles leader changes and dead
//! nodes.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::Rng;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ids::{NodeId, ShardId};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use wire::calls::{ShardFault, decode};
use wire::{AddressBook, CallKind, Channel, SharedCaller, WireError};

use super::PlaneError;
use super::hints::Hints;
use super::route::{Next, NodeReply, Route};
use super::shard_layout::KnownLayout;

/// How long one node may take before the next is asked: about as long as an election.
const ATTEMPT_MAX: Duration = Duration::from_millis(1500);
/// How long its response is still accepted. With slow disks every attempt takes longer than [`ATTEMPT_MAX`].
const RESPONSE_MAX: Duration = Duration::from_secs(6);
/// How often `busy` is met with another try before the caller is told.
const BUSY_TRIES: u32 = 3;

/// Finds whoever decides for a shard.
pub(super) struct ShardCaller {
    caller: SharedCaller,
    book: AddressBook,
    hints: Arc<Hints>,
    rng: Arc<dyn Rng>,
    leaders: Mutex<HashMap<ShardId, NodeId>>,
    pub(super) layout: KnownLayout,
}

/// One node's verdict, sorted by what to do next.
enum Verdict<A> {
    Answer(A),
    Ask(NodeReply, String),
    Busy,
    /// There is no room for it; said by the leader.
    Full(String),
    /// A repeat will not help.
    Hopeless(String),
}

/// How one attempt ended.
struct Call<A> {
    node: NodeId,
    /// Whether the request may have reached the node.
    arrived: bool,
    verdict: Verdict<A>,
}

impl<A> Call<A> {
    fn late(node: NodeId) -> Self {
        let reason = "no response before the deadline".to_owned();
        let verdict = Verdict::Ask(NodeReply::Failed, WireError::NoAnswer { node, reason }.to_string());
        Self {
            node,
            arrived: true,
            verdict,
        }
    }
}

impl ShardCaller {
    pub(super) fn new(
        caller: SharedCaller,
        book: AddressBook,
        hints: Arc<Hints>,
        rng: Arc<dyn Rng>,
        key_shards: u64,
    ) -> Self {
        Self {
            caller,
            book,
            hints,
            rng,
            leaders: Mutex::default(),
            layout: KnownLayout::new(key_shards),
        }
    }

    /// Who is believed to lead.
    pub(super) fn leader(&self, shard: ShardId) -> Option<NodeId> {
        self.leaders.lock().get(&shard).copied()
    }

    /// Sends `body` to whoever decides for `shard`. Commands carry request ids, so asking several nodes is safe.
    pub(super) async fn ask<A: DeserializeOwned>(
        &self,
        shard: ShardId,
        kind: CallKind,
        body: Bytes,
        deadline: Duration,
    ) -> Result<A, PlaneError> {
        let until = Instant::now() + deadline;
        let (nodes, likely) = self.candidates(shard);
        let mut route = Route::new(nodes, likely, self.leader(shard));
        let mut reason = "no node is known".to_owned();
        let mut busy = 0;
        let mut perhaps_done = false;
        let (mut calls, mut awaited) = (FuturesUnordered::new(), Vec::new());
        loop {
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(PlaneError::Unavailable { shard, reason });
            }
            let node = match route.next() {
                Next::Nobody => return Err(PlaneError::Unavailable { shard, reason }),
                Next::Pause(pause) => {
                    tokio::time::sleep(self.jitter(pause).min(left)).await;
                    continue;
                }
                Next::Ask(node) => node,
            };
            // A second copy would follow the first on the same connection, and a slow leader would write both to its log.
            if !awaited.contains(&node) {
                awaited.push(node);
                calls.push(self.call::<A>(node, kind, body.clone(), left.min(RESPONSE_MAX)));
            }
            let ended = async {
                loop {
                    let call = calls.next().await?;
                    awaited.retain(|other| *other != call.node);
                    if call.node == node || matches!(call.verdict, Verdict::Answer(_)) {
                        return Some(call);
                    }
                }
            };
            let ended = tokio::time::timeout(ATTEMPT_MAX, ended).await.ok().flatten();
            let Call { node, arrived, verdict } = ended.unwrap_or_else(|| Call::late(node));
            match verdict {
                Verdict::Answer(answer) => {
                    self.leaders.lock().insert(shard, node);
                    self.hints.node_answered(node);
                    return Ok(answer);
                }
                Verdict::Ask(said, why) => {
                    reason = why;
                    if said == NodeReply::Failed {
                        self.forget(shard, node);
                    }
                    route.said(node, said);
                }
                Verdict::Busy => {
                    busy += 1;
                    if busy >= BUSY_TRIES {
                        return Err(PlaneError::Busy { shard });
                    }
                    route.said(node, NodeReply::NotLeader(None));
                }
                Verdict::Full(reason) => {
                    self.leaders.lock().insert(shard, node);
                    return Err(PlaneError::Full {
                        shard,
                        reason,
                        perhaps_done,
                    });
                }
                Verdict::Hopeless(reason) => return Err(PlaneError::Unavailable { shard, reason }),
            }
            // A call of several commands may have been executed in part, whatever was answered for the whole.
            perhaps_done |= arrived;
        }
    }

    async fn call<A: DeserializeOwned>(
        &self,
        node: NodeId,
        kind: CallKind,
        body: Bytes,
        deadline: Duration,
    ) -> Call<A> {
        let answered = self.caller.call(node, Channel::Metadata, kind, body, deadline).await;
        let arrived = !answered.as_ref().is_err_and(WireError::is_unsent);
        if !arrived {
            self.hints.node_failed(node);
        }
        Call {
            node,
            arrived,
            verdict: judge(answered),
        }
    }

    fn forget(&self, shard: ShardId, node: NodeId) {
        let mut leaders = self.leaders.lock();
        if leaders.get(&shard) == Some(&node) {
            leaders.remove(&shard);
        }
    }

    /// All known nodes in random order, and how many of them may be the shard's voters. Those come first, and in each part
    /// the nodes that failed lately come last.
    pub(super) fn candidates(&self, shard: ShardId) -> (Vec<NodeId>, usize) {
        let mut nodes = self.book.nodes();
        if !nodes.is_empty() {
            let first = usize::try_from(self.rng.u64() % nodes.len() as u64).unwrap_or(0);
            nodes.rotate_left(first);
        }
        let layout = self.layout.get();
        let voters = layout.nodes.voters.get(&shard.0);
        let is_other = |node: &NodeId| voters.is_some_and(|voters| !voters.contains(&node.0));
        nodes.sort_by_cached_key(|node| (is_other(node), self.hints.node_is_down(*node)));
        let likely = nodes.partition_point(|node| !is_other(node));
        (nodes, likely)
    }

    /// Between half of `pause` and all of it, so that callers do not come in step.
    fn jitter(&self, pause: Duration) -> Duration {
        let thousandths = u32::try_from(self.rng.u64() % 500).unwrap_or(0);
        pause / 2 + pause * thousandths / 1000
    }
}

/// Sorts one node's answer. Plain function.
fn judge<A: DeserializeOwned>(answered: Result<Bytes, WireError>) -> Verdict<A> {
    let body = match answered {
        Ok(body) => body,
        Err(WireError::Busy { .. }) => return Verdict::Busy,
        Err(WireError::TooLarge) => return Verdict::Hopeless("the request is too large".to_owned()),
        Err(
            e @ (WireError::Unreachable { .. }
            | WireError::Refused { .. }
            | WireError::NoAnswer { .. }
            | WireError::UnknownCall { .. }),
        ) => return Verdict::Ask(NodeReply::Failed, e.to_string()),
    };
    match decode::<Result<A, ShardFault>>(&body) {
        Ok(Ok(answer)) => Verdict::Answer(answer),
        Ok(Err(ShardFault::Busy)) => Verdict::Busy,
        Ok(Err(ShardFault::BadCall(why))) => Verdict::Hopeless(why),
        Ok(Err(ShardFault::Full(why))) => Verdict::Full(why),
        Ok(Err(fault)) => {
            let said = match &fault {
                ShardFault::NotLeader { leader } => NodeReply::NotLeader(*leader),
                ShardFault::Unavailable(_) => NodeReply::Undecided,
                _ => NodeReply::Failed,
            };
            Verdict::Ask(said, fault.to_string())
        }
        Err(e) => Verdict::Ask(NodeReply::Failed, format!("the response is malformed: {e}")),
    }
}
