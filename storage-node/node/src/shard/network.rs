//! Sends Raft messages to other nodes, through the process's [`Caller`](wire::Caller).

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use clock::threads;
use ids::{NodeId, ShardId};
use openraft::error::{Fatal, NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{AnyError, EmptyNode, OptionalSend, RaftNetwork, RaftNetworkFactory, Snapshot, StorageIOError};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};
use wire::{CallKind, WireError};

use super::commit_notice::CommitNotice;
use super::comparing::WRONG_CANDIDATE;
use super::elections::Elections;
use super::envelope::{AppendMessage, RaftFault, Request, SnapshotAnswer, SnapshotMessage, VoteAnswer, VoteMessage};
use super::log::ShardLog;
use super::own_sync::OwnSync;
use super::snapshot::{Part, read_parts};
use super::state::ShardState;
use super::types::{LogId, ShardTypes, StorageError, Vote};
use crate::shard::node_parts::{Node, PeerFault};

/// How long a voter may take. It syncs its vote first, and a late response does no harm.
const VOTE_DEADLINE: Duration = Duration::from_secs(10);
/// Parts read ahead of the network.
const PARTS_AHEAD: usize = 2;
/// How often one part is sent before the transfer is given up.
const PART_ATTEMPTS: usize = 3;
/// The pause before an unreachable node is tried again.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(200);

type CallError = RPCError<u64, EmptyNode, RaftError<u64>>;
pub(crate) type SnapshotError = StreamingError<ShardTypes, Fatal<u64>>;

/// Makes one shard's links to its peers.
#[derive(Clone)]
pub(crate) struct ShardNetwork {
    node: Arc<Node>,
    state: Arc<ShardState>,
    contacts: Arc<Contacts>,
    own_sync: OwnSync,
    /// The newest entry of the own log.
    appended: watch::Receiver<Option<LogId>>,
}

/// The network as openraft owns it. Its calls end when openraft stops.
pub(crate) struct RaftLinks {
    network: ShardNetwork,
    _stop_on_drop: DropGuard,
}

/// When each peer last answered for one shard, and from which index on transfers in progress will need the log.
#[derive(Default)]
pub(crate) struct Contacts {
    answered: Mutex<BTreeMap<NodeId, Instant>>,
    /// When the last message was sent that each peer accepted from the leader of a vote.
    followed: Mutex<BTreeMap<NodeId, (Vote, Instant)>>,
    /// The last entry that each peer has confirmed.
    confirmed: Mutex<BTreeMap<NodeId, (Witness, Option<LogId>)>>,
    /// The newest entry of a leader's own term that was sent to each peer.
    sent: Mutex<BTreeMap<NodeId, LogId>>,
    transfers: Mutex<Vec<u64>>,
    pub(super) elections: Elections,
    /// Ends the calls in progress, so that they do not keep a stopped replica open.
    stop: CancellationToken,
}

/// To the leader of which vote something was confirmed, and by which store: the next one of that node owes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Witness {
    vote: Vote,
    store: Option<u128>,
}

impl Contacts {
    /// True when `node` answered within `age`.
    pub(crate) fn is_live(&self, node: NodeId, age: Duration) -> bool {
        self.answered.lock().get(&node).is_some_and(|at| at.elapsed() <= age)
    }

    /// When each peer was last sent something that it accepted from the leader of `vote`.
    pub(crate) fn followed(&self, vote: &Vote) -> BTreeMap<NodeId, Instant> {
        let followed = self.followed.lock();
        let of_vote = followed
            .iter()
            .filter(|(_, (of, _))| of.leader_id() == vote.leader_id());
        of_vote.map(|(node, (_, sent))| (*node, *sent)).collect()
    }

    fn note_followed(&self, node: NodeId, vote: Vote, sent: Instant) {
        let mut followed = self.followed.lock();
        if followed.get(&node).is_none_or(|before| *before < (vote, sent)) {
            followed.insert(node, (vote, sent));
        }
    }

    fn note_confirmed(&self, node: NodeId, witness: Witness, last: Option<LogId>) {
        self.confirmed.lock().insert(node, (witness, last));
    }

    /// Notes an append whose entries end with `last`. True if the peer cannot have that entry yet, and so must sync.
    fn note_sent(&self, node: NodeId, vote: Vote, last: LogId) -> bool {
        let mut sent = self.sent.lock();
        let is_new = last.leader_id == *vote.leader_id() && sent.get(&node).is_none_or(|before| *before < last);
        if is_new {
            sent.insert(node, last);
        }
        is_new
    }

    fn has_confirmed(&self, node: NodeId, witness: Witness, entry: LogId) -> bool {
        let confirmed = self.confirmed.lock();
        confirmed
            .get(&node)
            .is_some_and(|(by, last)| *by == witness && *last >= Some(entry))
    }

    /// The first log index a transfer in progress will need.
    pub(crate) fn held(&self) -> Option<u64> {
        self.transfers.lock().iter().copied().min()
    }

    fn hold(self: &Arc<Self>, first: u64) -> Hold {
        self.transfers.lock().push(first);
        Hold {
            contacts: Arc::clone(self),
            first,
        }
    }
}

/// Keeps the log from `first` on for a transfer.
struct Hold {
    contacts: Arc<Contacts>,
    first: u64,
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut transfers = self.contacts.transfers.lock();
        if let Some(at) = transfers.iter().position(|first| *first == self.first) {
            transfers.swap_remove(at);
        }
    }
}

#[expect(clippy::result_large_err, reason = "the errors are those of openraft's traits")]
impl ShardNetwork {
    pub(crate) fn new(node: &Arc<Node>, state: &Arc<ShardState>, contacts: &Arc<Contacts>, log: &ShardLog) -> Self {
        Self {
            node: Arc::clone(node),
            state: Arc::clone(state),
            contacts: Arc::clone(contacts),
            own_sync: log.own_sync().clone(),
            appended: log.appended(),
        }
    }

    pub(crate) fn into_links(self) -> RaftLinks {
        RaftLinks {
            _stop_on_drop: self.contacts.stop.clone().drop_guard(),
            network: self,
        }
    }

    /// Sends a heartbeat beside openraft, which sends none while it waits for a sync or a response. It names no entry of the log,
    /// and as committed only what is applied, and so synced, here (DUR-1).
    pub(super) fn send_heartbeat(&self, target: NodeId, vote: Vote) {
        let link = Link::new(self, target);
        let request = AppendEntriesRequest {
            vote,
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: self.state.applied().last,
        };
        let digest = self.state.last_digest();
        tokio::spawn(async move {
            let (message, sent) = (AppendMessage { digest, request }, Instant::now());
            let response = link.call(CallKind::RaftAppend, &message, link.append_deadline()).await;
            if matches!(response, Ok(AppendEntriesResponse::<u64>::Success)) {
                link.network.contacts.note_followed(target, vote, sent);
            }
        });
    }

    /// Sends a member everything the shard has, as a snapshot; the node sends one at a time.
    pub(crate) async fn send_rows(&self, target: NodeId, vote: Vote) -> Result<(), SnapshotError> {
        let _hold = self.contacts.hold(self.state.next_index());
        let _turn = self.node.sending.acquire().await;
        Link::new(self, target).send_parts(vote).await.map(|_| ())
    }
}

impl RaftNetworkFactory<ShardTypes> for RaftLinks {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _node: &EmptyNode) -> Link {
        Link::new(&self.network, NodeId(target))
    }
}

/// One shard's link to one peer.
pub(crate) struct Link {
    network: ShardNetwork,
    target: NodeId,
    /// An append has a short deadline, and openraft repeats it unchanged. Over a slow link, or to a busy node, a large
    /// one would time out for ever. So a timeout halves the number of entries, and any other outcome doubles it.
    entries_max: usize,
    /// When entries were first sent to which the peer has not responded yet.
    unanswered_since: Option<Instant>,
    commit_notice: CommitNotice,
}

#[expect(clippy::result_large_err, reason = "the errors are those of openraft's traits")]
impl Link {
    fn new(network: &ShardNetwork, target: NodeId) -> Self {
        Self {
            network: network.clone(),
            target,
            entries_max: usize::MAX,
            unanswered_since: None,
            commit_notice: CommitNotice::new(network.appended.clone()),
        }
    }

    fn shard(&self) -> ShardId {
        self.network.state.shard
    }

    async fn call<M: Request, A: serde::de::DeserializeOwned>(
        &self,
        kind: CallKind,
        message: &M,
        deadline: Duration,
    ) -> Result<A, PeerFault> {
        let ShardNetwork { node, contacts, .. } = &self.network;
        let call = node.call_peer(self.target, self.shard(), kind, message, deadline);
        let answer = contacts
            .stop
            .run_until_cancelled(call)
            .await
            .unwrap_or(Err(PeerFault::Stopped));
        if answer.is_ok() {
            self.network
                .contacts
                .answered
                .lock()
                .insert(self.target, Instant::now());
        }
        answer
    }

    fn heartbeat_interval(&self) -> Duration {
        Duration::from_millis(self.network.node.options.timers.heartbeat_ms)
    }

    fn append_deadline(&self) -> Duration {
        self.heartbeat_interval() + self.network.node.peer_syncs.of(self.target).allowance()
    }

    /// Sends an append, and heartbeats while a slow peer works on it. Without them the peer would find its election timer expired
    /// after its sync.
    async fn send_append(&self, message: &AppendMessage) -> Result<AppendEntriesResponse<u64>, PeerFault> {
        let (interval, deadline) = (self.heartbeat_interval(), self.append_deadline());
        let entries = &message.request.entries;
        let applied = (!entries.is_empty()).then(|| self.network.state.applied().membership);
        let request = self.network.node.introducing(message, applied.as_ref(), entries);
        let mut call = std::pin::pin!(self.call(CallKind::RaftAppend, &request, deadline));
        for _ in 1..deadline.as_millis() / interval.as_millis().max(1) {
            match tokio::time::timeout(interval, &mut call).await {
                Ok(response) => return response,
                Err(_) => self.network.send_heartbeat(self.target, message.request.vote),
            }
        }
        call.await
    }

    /// Notes how long the peer took for an append with entries, or that it refused them. Entries that are not new to it need no
    /// sync, so a quick response to them says nothing about its disk.
    fn note_outcome(&mut self, sent: Instant, is_new: bool, outcome: &Result<AppendEntriesResponse<u64>, PeerFault>) {
        let waited = self.unanswered_since.take();
        let (node, since) = (&self.network.node, waited.unwrap_or(sent));
        match outcome {
            Ok(AppendEntriesResponse::Success) => {
                if is_new || waited.is_some() {
                    node.peer_syncs.note(self.target, since.elapsed());
                }
                node.refusals.accepted(self.target, self.shard());
            }
            Err(PeerFault::Wire(WireError::NoAnswer { .. })) => self.unanswered_since = Some(since),
            Err(PeerFault::Refused(fault)) => node.refusals.refused(self.target, self.shard(), fault),
            _ => {}
        }
    }

    /// A peer that lacks what it has confirmed gives no vote once a heartbeat names that (see `departure`). openraft begins
    /// anew with lower entries.
    fn name_confirmed(&self, vote: Vote, confirmed: LogId, deadline: Duration) {
        let link = Self::new(&self.network, self.target);
        let request = AppendEntriesRequest {
            vote,
            prev_log_id: Some(confirmed),
            entries: Vec::new(),
            leader_commit: None,
        };
        let message = AppendMessage { digest: None, request };
        tokio::spawn(async move {
            let kind = CallKind::RaftAppend;
            let told = link
                .call::<_, AppendEntriesResponse<u64>>(kind, &message, deadline)
                .await;
            tracing::warn!(node = %link.target, shard = %link.shard(), ?told, "a replica has lost acknowledged entries");
        });
    }

    /// Sends the parts of one transfer until the peer has it all, or has seen a higher vote.
    async fn send_parts(&self, vote: Vote) -> Result<SnapshotResponse<u64>, SnapshotError> {
        let transfer = self.network.node.rng.u128();
        let (parts, mut read) = mpsc::channel(threads::queue_bound(PARTS_AHEAD));
        let state = Arc::clone(&self.network.state);
        let reader = self.network.node.pools.bulk.clone();
        let reading = tokio::spawn(async move {
            reader
                .run(move || read_parts(&state, vote, &mut |part| threads::send(&parts, part)))
                .await
        });
        let mut answered = vote;
        while let Some(part) = read.recv().await {
            let message = SnapshotMessage { transfer, part };
            answered = self.send_part(&message).await?.vote;
            if answered > vote {
                return Ok(SnapshotResponse::new(answered));
            }
        }
        match reading.await {
            Ok(Ok(Ok(()))) => Ok(SnapshotResponse::new(answered)),
            Ok(Ok(Err(e))) => {
                let failed: StorageError = StorageIOError::read_snapshot(None, AnyError::new(&e)).into();
                Err(failed.into())
            }
            _ => Err(NetworkError::new(&AnyError::error("the snapshot could not be read now")).into()),
        }
    }

    async fn send_part(&self, message: &SnapshotMessage) -> Result<SnapshotAnswer, SnapshotError> {
        let limits = &self.network.node.options.limits;
        let (deadline, attempts) = match message.part {
            Part::End { .. } => (limits.snapshot_install_deadline, 1),
            Part::NotFor0_1 | Part::NotFor0_2 | Part::NotFor0_3 | Part::Begin { .. } | Part::Rows { .. } => {
                (limits.snapshot_part_deadline, PART_ATTEMPTS)
            }
        };
        let members = match &message.part {
            Part::Begin { applied, .. } => Some(&applied.membership),
            _ => None,
        };
        let request = self.network.node.introducing(message, members, &[]);
        let mut attempt = 1;
        loop {
            match self.call(CallKind::RaftSnapshot, &request, deadline).await {
                Ok(answer) => return Ok(answer),
                Err(PeerFault::Wire(e)) if attempt < attempts => {
                    tracing::debug!(error = %e, "resending a part of a snapshot");
                    attempt += 1;
                    tokio::time::sleep(UNREACHABLE_PAUSE).await;
                }
                Err(fault) => return Err(Unreachable::new(&fault).into()),
            }
        }
    }
}

impl RaftNetwork<ShardTypes> for Link {
    async fn append_entries(
        &mut self,
        mut request: AppendEntriesRequest<ShardTypes>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, CallError> {
        if self
            .commit_notice
            .is_needless(request.prev_log_id, request.entries.len())
            .await
        {
            return Ok(AppendEntriesResponse::Success);
        }
        if let Some(committed) = request.leader_commit {
            let synced = self.network.own_sync.wait_for(committed.index);
            let within = option.hard_ttl() + self.network.node.writer.sync_times().allowance();
            let synced = tokio::time::timeout(within, synced).await;
            synced
                .map_err(|e| NetworkError::new(&e))?
                .map_err(|e| Unreachable::new(&e))?;
        }
        let (limit, offered) = (self.entries_max, request.entries.len());
        request.entries.truncate(limit);
        let (vote, sent, before) = (request.vote, Instant::now(), request.prev_log_id);
        let last = request.entries.last().map(|entry| entry.log_id).or(before);
        let is_new = offered > 0 && last.is_some_and(|last| self.network.contacts.note_sent(self.target, vote, last));
        let message = AppendMessage {
            digest: self.network.state.last_digest(),
            request,
        };
        let answered = self.send_append(&message).await;
        if offered > 0 {
            self.entries_max = match answered {
                Err(PeerFault::Wire(WireError::NoAnswer { .. })) => offered.min(limit).div_ceil(2),
                _ => limit.saturating_mul(2),
            };
            self.note_outcome(sent, is_new, &answered);
        }
        let response = answered.map_err(call_error)?;
        let contacts = &self.network.contacts;
        if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
            contacts.note_followed(self.target, vote, sent);
        }
        let store = self.network.node.peers.incarnation(self.target);
        let witness = Witness { vote, store };
        match (&response, before) {
            (AppendEntriesResponse::Success, _) => contacts.note_confirmed(self.target, witness, last),
            // A heartbeat, which brings nothing, has named it already.
            (AppendEntriesResponse::Conflict, Some(before))
                if last > Some(before) && contacts.has_confirmed(self.target, witness, before) =>
            {
                self.name_confirmed(vote, before, self.append_deadline());
            }
            _ => {}
        }
        if offered > 0 && response.is_success() {
            self.commit_notice.note_confirmed(last);
        }
        if offered > limit && response.is_success() {
            return Ok(AppendEntriesResponse::PartialSuccess(last));
        }
        Ok(response)
    }

    async fn vote(&mut self, request: VoteRequest<u64>, _option: RPCOption) -> Result<VoteResponse<u64>, CallError> {
        let (vote, last) = (request.vote, request.last_log_id);
        let elections = &self.network.contacts.elections;
        elections.ask(vote, self.target);
        let answer = self
            .call(CallKind::RaftVote, &VoteMessage::Vote(request), VOTE_DEADLINE)
            .await;
        let has_longer_log = matches!(&answer, Ok(VoteAnswer::Vote(response)) if response.last_log_id > last);
        elections.end(vote, self.target, has_longer_log);
        if matches!(&answer, Err(PeerFault::Refused(RaftFault::Stopped(why))) if why == WRONG_CANDIDATE) {
            elections.pause_for_wrong_rows();
        }
        match answer.map_err(call_error)? {
            VoteAnswer::Vote(response) => Ok(response),
            VoteAnswer::TakingOver(_) | VoteAnswer::Room(_) => {
                Err(NetworkError::new(&AnyError::error("unexpected response to a vote request")).into())
            }
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<ShardTypes>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, SnapshotError> {
        let first = snapshot.meta.last_log_id.map_or(0, |last| last.index + 1);
        let _hold = self.network.contacts.hold(first);
        let sent = async {
            let _turn = self.network.node.sending.acquire().await;
            self.send_parts(vote).await
        };
        tokio::select! {
            closed = cancel => Err(closed.into()),
            sent = sent => sent,
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(UNREACHABLE_PAUSE))
    }
}

/// A call that may have arrived is repeated at once; otherwise openraft pauses first.
fn call_error(fault: PeerFault) -> CallError {
    match fault {
        PeerFault::Wire(e @ WireError::NoAnswer { .. }) => NetworkError::new(&e).into(),
        fault => Unreachable::new(&fault).into(),
    }
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    #[test]
    fn only_an_entry_of_this_leader_that_was_never_sent_is_new_to_a_peer() {
        let (contacts, vote) = (Contacts::default(), Vote::new_committed(2, 1));
        let send = |peer, term, index| {
            let last = LogId::new(CommittedLeaderId::new(term, 1), index);
            contacts.note_sent(NodeId(peer), vote, last)
        };
        assert!(!send(2, 1, 7), "the previous leader may have sent it");
        assert!(send(2, 2, 9) && send(3, 2, 9));
        assert!(!send(2, 2, 8) && !send(2, 2, 9));
        assert!(send(2, 2, 10));
    }

    #[test]
    fn dur_5_what_a_peer_has_confirmed_counts_for_one_leader_and_one_store() {
        let entry = |index| LogId::new(CommittedLeaderId::new(1, 2), index);
        let witness = |term, store| Witness {
            vote: Vote::new_committed(term, 2),
            store: Some(store),
        };
        let (contacts, peer) = (Contacts::default(), NodeId(3));
        let has = |witness, index| contacts.has_confirmed(peer, witness, entry(index));
        assert!(!has(witness(1, 5), 0));
        contacts.note_confirmed(peer, witness(1, 5), Some(entry(7)));
        assert!(has(witness(1, 5), 7) && !has(witness(1, 5), 8));
        assert!(!has(witness(2, 5), 7) && !has(witness(1, 6), 7));
    }
}
