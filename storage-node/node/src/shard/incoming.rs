//! Handles the Raft messages that a replica receives.

use std::sync::Arc;

use openraft::error::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::{LogIdOptionExt, Snapshot};
use tokio::time::Instant;

use super::comparing::WRONG_CANDIDATE;
use super::envelope::{AppendMessage, RaftFault, SnapshotAnswer, SnapshotMessage, VoteAnswer, VoteMessage};
use super::freshness::proven_committed;
use super::group::ShardGroup;
use super::opening;
use super::room::{DiskSpace, is_spent};
use super::snapshot::{Part, ReceiveFault, Receiving};
use super::types::{Applied, ShardTypes, Vote};

/// Each read can send a heartbeat. Without a limit, those that wait for one replica's slow sync fill the leader's connection, so
/// the other shards get none and hold elections.
pub(super) const HEARTBEATS_WAITING_MAX: usize = 64;

/// A snapshot that is being received.
pub(crate) struct Transfer {
    id: u128,
    vote: Vote,
    receiving: Receiving,
    /// What was free on the disk when it began.
    free_bytes: u64,
    /// When its last part came.
    heard: Instant,
}

impl ShardGroup {
    /// Takes entries, or a heartbeat.
    pub(crate) async fn on_append(&self, mut message: AppendMessage) -> Result<AppendEntriesResponse<u64>, RaftFault> {
        let came = Instant::now();
        self.check_runs().map_err(|e| RaftFault::Stopped(e.to_string()))?;
        if self.differs_from(&message.request.vote, message.digest) {
            return Err(RaftFault::Stopped("its rows differ from the sender's".into()));
        }
        let is_heartbeat = message.request.entries.is_empty();
        let permit = is_heartbeat.then(|| self.heartbeats.try_acquire());
        let _permit = permit.transpose().map_err(|_| RaftFault::Behind)?;
        let proven = proven_committed(&message.request.vote, message.request.leader_commit.as_ref());
        let confirmed = message
            .request
            .prev_log_id
            .filter(|_| message.request.entries.is_empty());
        let is_behind = !message.request.entries.is_empty() && !self.has_room_for(&message.request).await?;
        if is_behind {
            // The rest still goes to Raft: after a restart, only its commit index lets the replica apply what it has.
            message.request.entries.clear();
        }
        let response = self
            .raft
            .append_entries(message.request)
            .await
            .map_err(|e| stopped(&e))?;
        if let AppendEntriesResponse::HigherVote(vote) = &response {
            self.note_defeat_of_better(*vote);
        }
        if let (AppendEntriesResponse::Conflict, Some(confirmed)) = (&response, confirmed) {
            let noted = self.was_put_back(confirmed).await;
            noted.map_err(|e| RaftFault::Stopped(e.to_string()))?;
        }
        if let Some(committed_next) = proven.filter(|_| !matches!(response, AppendEntriesResponse::HigherVote(_))) {
            let applied_next = self.state.next_index();
            self.freshness.lock().heard(came, committed_next, applied_next);
        }
        if is_behind && response.is_success() {
            return Err(RaftFault::Behind);
        }
        Ok(response)
    }

    /// A leader, or a candidate with a longer log, was refused because of `vote`.
    fn note_defeat_of_better(&self, vote: Vote) {
        if vote == Vote::new(vote.leader_id.term, self.node.identity.node.0) {
            self.contacts.elections.refuse_longer_log(vote);
        }
    }

    /// Waits briefly until few enough of the committed entries before the request's are still to be applied.
    async fn has_room_for(&self, request: &AppendEntriesRequest<ShardTypes>) -> Result<bool, RaftFault> {
        let committed_next = request.leader_commit.next_index().min(request.prev_log_id.next_index());
        let mut applied = self.state.applied_next();
        let limits = &self.node.options.limits;
        let near = |next: &u64| self.log.bytes_between(*next, committed_next) <= limits.unapplied_bytes_max;
        match tokio::time::timeout(limits.unapplied_wait_max, applied.wait_for(near)).await {
            Ok(Ok(_)) => Ok(true),
            Ok(Err(_)) => Err(RaftFault::Stopped("the replica no longer applies entries".into())),
            Err(_) => Ok(false),
        }
    }

    /// Votes, or does what else a leader asks of a voter.
    pub(crate) async fn on_vote(&self, message: VoteMessage) -> Result<VoteAnswer, RaftFault> {
        self.check_runs().map_err(|e| RaftFault::Stopped(e.to_string()))?;
        match message {
            VoteMessage::Vote(request) if self.knows_as_wrong(&request.vote) => {
                Err(RaftFault::Stopped(WRONG_CANDIDATE.into()))
            }
            VoteMessage::Vote(request) if self.lets_forget(request.last_log_id).await => Err(RaftFault::Stopped(
                "it has not yet caught up with the entries committed without it".into(),
            )),
            VoteMessage::Vote(request) if self.would_found_again(request.last_log_id) => {
                Err(RaftFault::Stopped("the shard was bootstrapped before".into()))
            }
            VoteMessage::Vote(request) => {
                let (candidate, asked) = (request.vote, request.last_log_id);
                let response = self.raft.vote(request).await.map_err(|e| stopped(&e))?;
                if !response.vote_granted && asked > response.last_log_id {
                    self.note_defeat_of_better(response.vote);
                }
                if !response.vote_granted && candidate > response.vote && asked >= response.last_log_id {
                    let syncs = self.node.writer.sync_times().allowance();
                    self.contacts.elections.wait_for_successor(syncs);
                }
                Ok(VoteAnswer::Vote(response))
            }
            VoteMessage::TakeOver { last } => {
                let may_lead = !self.is_left_behind().await && self.may_stand() && self.node.writer.damage().is_none();
                let taking_over = may_lead && self.take_over(last).await;
                Ok(VoteAnswer::TakingOver(taking_over))
            }
            VoteMessage::Room => Ok(VoteAnswer::Room(self.node.rooms.own())),
        }
    }

    /// Takes one part of a snapshot. It is ended also when the sender does not wait any longer, so that the transfer keeps
    /// its place: the part comes again.
    pub(crate) async fn on_snapshot(self: &Arc<Self>, message: SnapshotMessage) -> Result<SnapshotAnswer, RaftFault> {
        self.check_runs().map_err(|e| RaftFault::Stopped(e.to_string()))?;
        let group = Arc::clone(self);
        let taken = tokio::spawn(async move { group.take_part(message).await });
        taken
            .await
            .unwrap_or_else(|_| Err(RaftFault::Stopped("the snapshot could not be received".into())))
    }

    async fn take_part(&self, message: SnapshotMessage) -> Result<SnapshotAnswer, RaftFault> {
        let SnapshotMessage { transfer, part } = message;
        let mut slot = self.receiving.lock().await;
        match part {
            Part::NotFor0_1 | Part::NotFor0_2 | Part::NotFor0_3 => Ok(SnapshotAnswer {
                vote: self.metrics().vote,
            }),
            Part::Begin { vote, applied } => self.begin_transfer(&mut slot, transfer, vote, applied).await,
            Part::Rows { number, rows } => {
                let mut current = take(&mut slot, transfer)?;
                let (vote, shard, node) = (current.vote, self.shard, Arc::clone(&self.node));
                current.heard = Instant::now();
                let filled = self.blocking(move || {
                    let filled = if is_spent(&node.options) {
                        let brought = current.receiving.brought_bytes();
                        node.rooms.note_no_room(shard, brought, current.free_bytes);
                        Err(ReceiveFault::NoRoom)
                    } else {
                        current.receiving.rows(number, rows)
                    };
                    match filled {
                        Ok(()) => Ok(current),
                        Err(fault) => Err(given_up(&current, fault)),
                    }
                });
                *slot = Some(filled.await?.map_err(receive_fault)?);
                Ok(SnapshotAnswer { vote })
            }
            Part::End { parts, hash } => {
                let current = take(&mut slot, transfer)?;
                let data = match current.receiving.end(parts, hash) {
                    Ok(data) => data,
                    Err(fault) => {
                        let fault = self.blocking(move || given_up(&current, fault)).await?;
                        return Err(receive_fault(fault));
                    }
                };
                let snapshot = Snapshot {
                    meta: current.receiving.meta(),
                    snapshot: Box::new(data),
                };
                self.log.set_installing(true);
                let installed = self.raft.install_full_snapshot(current.vote, snapshot).await;
                self.log.set_installing(false);
                let response = installed.map_err(|e| RaftFault::Stopped(e.to_string()))?;
                // Nothing happens when it was installed; what Raft did not want any more is removed.
                self.blocking(move || current.receiving.give_up())
                    .await?
                    .map_err(|e| receive_fault(e.into()))?;
                Ok(SnapshotAnswer { vote: response.vote })
            }
        }
    }

    async fn begin_transfer(
        &self,
        slot: &mut Option<Transfer>,
        id: u128,
        vote: Vote,
        applied: Applied,
    ) -> Result<SnapshotAnswer, RaftFault> {
        let mine = self.metrics().vote;
        if vote < mine {
            return Ok(SnapshotAnswer { vote: mine });
        }
        let before = slot.take();
        let (shard, state, node) = (self.shard, Arc::clone(&self.state), Arc::clone(&self.node));
        let begun = self.blocking(move || {
            if let Some(before) = before {
                before.receiving.give_up()?;
            }
            let space = opening::space(&node.options).unwrap_or(DiskSpace::UNKNOWN);
            if !node.rooms.begin_snapshot(shard, space) {
                return Err(ReceiveFault::NoRoom);
            }
            Ok((space.free_bytes, Receiving::begin(state, applied)?))
        });
        let (free_bytes, receiving) = begun.await?.map_err(receive_fault)?;
        *slot = Some(Transfer {
            id,
            vote,
            receiving,
            free_bytes,
            heard: Instant::now(),
        });
        Ok(SnapshotAnswer { vote })
    }

    /// Removes what a transfer has brought whose sender has gone. The next leader may have all of the log that is missing
    /// here, and then no other transfer takes its place.
    pub(super) fn end_abandoned_transfer(&self) {
        // While a part is being taken the sender is there.
        let Ok(mut slot) = self.receiving.try_lock() else {
            return;
        };
        let silence_max = self.node.options.limits.snapshot_silence_max;
        let Some(abandoned) = slot.take_if(|transfer| transfer.heard.elapsed() > silence_max) else {
            return;
        };
        let (shard, bulk) = (self.shard, self.node.pools.bulk.clone());
        tokio::spawn(async move {
            let removed = bulk.run_patiently(move || abandoned.receiving.give_up()).await;
            tracing::info!(%shard, ?removed, "the sender of a snapshot is gone; removing the partial snapshot");
        });
    }

    async fn blocking<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> Result<T, RaftFault> {
        let done = self.node.pools.bulk.run_patiently(job).await;
        done.map_err(|_| RaftFault::Stopped("the snapshot could not be written".into()))
    }
}

/// Removes what a transfer that failed has brought; returns why it failed.
fn given_up(transfer: &Transfer, fault: ReceiveFault) -> ReceiveFault {
    match transfer.receiving.give_up() {
        Ok(()) => fault,
        Err(failure) => failure.into(),
    }
}

fn take(slot: &mut Option<Transfer>, id: u128) -> Result<Transfer, RaftFault> {
    match slot.take() {
        Some(transfer) if transfer.id == id => Ok(transfer),
        other => {
            *slot = other;
            Err(RaftFault::Malformed("no such transfer is in progress".into()))
        }
    }
}

fn receive_fault(fault: ReceiveFault) -> RaftFault {
    match fault {
        ReceiveFault::Damaged(reason) => RaftFault::Malformed(reason.into()),
        ReceiveFault::Store(_) | ReceiveFault::NoRoom => RaftFault::Stopped(fault.to_string()),
    }
}

fn stopped(error: &RaftError<u64>) -> RaftFault {
    RaftFault::Stopped(error.to_string())
}

#[cfg(test)]
#[path = "incoming_tests.rs"]
mod tests;
