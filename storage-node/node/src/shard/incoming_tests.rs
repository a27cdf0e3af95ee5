use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use clock::{SeededRng, SystemClock};
use futures::FutureExt;
use ids::{ClusterId, NodeId, RequestId, ShardId};
use metadata::codec::encode_batch;
use metadata::command::{Batch, Command, Envelope, RecordCondition};
use openraft::raft::VoteRequest;
use openraft::{CommittedLeaderId, EntryPayload, Membership};
use wire::status::DISK_FULL;
use wire::{CallKind, Caller, Channel, WireError};

use super::super::departure::Members;
use super::super::envelope::{Header, Trailer, encode_with};
use super::super::faulty::StoreFaults;
use super::super::node_parts::PeerFault;
use super::super::options::ShardOptions;
use super::super::renewal::Newcomer;
use super::super::room::DiskSpace;
use super::super::shards::Shards;
use super::super::snapshot::PartRow;
use super::super::types::{Entry, LogId, Packed};
use super::*;
use crate::shard::Space;

/// A node without others.
struct Nobody;

#[async_trait]
impl Caller for Nobody {
    async fn call(&self, node: NodeId, _: Channel, _: CallKind, _: Bytes, _: Duration) -> Result<Bytes, WireError> {
        let reason = "there is nobody".to_owned();
        Err(WireError::Unreachable { node, reason })
    }
}

fn vote() -> Vote {
    Vote::new_committed(1, 2)
}

/// A node that is sent a snapshot.
struct Receiver {
    _dir: tempfile::TempDir,
    faults: Arc<StoreFaults>,
    shards: Shards,
    group: Arc<ShardGroup>,
}

impl Receiver {
    async fn start() -> Self {
        let (dir, faults) = (tempfile::tempdir().unwrap(), Arc::new(StoreFaults::default()));
        let mut options = ShardOptions::new(ClusterId(1), NodeId(1), dir.path().to_path_buf());
        options.key_shards = 0;
        options.faults = Some(Arc::clone(&faults));
        let rng = Arc::new(SeededRng::new(3));
        let shards = Shards::open(options, Arc::new(Nobody), Arc::new(SystemClock), rng)
            .await
            .unwrap();
        Self {
            _dir: dir,
            faults,
            group: shards.group(ShardId::SYSTEM).unwrap(),
            shards,
        }
    }

    async fn take(&self, transfer: u128, part: Part) -> Result<SnapshotAnswer, RaftFault> {
        self.group.on_snapshot(SnapshotMessage { transfer, part }).await
    }

    async fn begin(&self, transfer: u128) -> Result<SnapshotAnswer, RaftFault> {
        let applied = Applied {
            last: Some(LogId::new(CommittedLeaderId::new(1, 2), 9)),
            ..Applied::default()
        };
        self.take(transfer, Part::Begin { vote: vote(), applied }).await
    }

    async fn rows(&self, transfer: u128, number: u32) -> Result<SnapshotAnswer, RaftFault> {
        let row = PartRow {
            space: Space::Rows as u8,
            key: Bytes::from_static(b"k"),
            value: Bytes::from_static(b"v"),
        };
        let rows = vec![row];
        self.take(transfer, Part::Rows { number, rows }).await
    }

    async fn asked_for_its_vote(&self) -> Result<VoteAnswer, RaftFault> {
        let request = VoteRequest::new(Vote::new(2, 2), None);
        self.group.on_vote(VoteMessage::Vote(request)).await
    }

    /// Generations that are not live: what transfers have left.
    fn dead(&self) -> Vec<u32> {
        let store = self.group.state.store.as_ref();
        super::super::shard_rows::generations(store, ShardId::SYSTEM)
            .unwrap()
            .dead
    }
}

/// A disk that took longer over a part than its sender waits lost the transfer's place, and its rows stayed.
#[tokio::test(flavor = "multi_thread")]
async fn a_part_whose_sender_gives_up_waiting_is_taken_all_the_same() {
    let receiver = Receiver::start().await;
    receiver.begin(7).await.unwrap();
    receiver.faults.hold_rows(true);
    let late = tokio::time::timeout(Duration::from_millis(50), receiver.rows(7, 0)).await;
    assert!(late.is_err());
    receiver.faults.hold_rows(false);
    assert_eq!(receiver.rows(7, 0).await.unwrap().vote, vote());
    let broken = Part::End {
        parts: 2,
        hash: [0; 32],
    };
    assert!(receiver.take(7, broken).await.is_err());
    assert!(receiver.dead().is_empty(), "what a failed transfer brought stays");
}

/// It filled the disk, which closed the store, and only an open store could have removed it.
#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_does_not_fit_is_given_up_and_removed() {
    let receiver = Receiver::start().await;
    let set_free = |megabytes: u64| {
        receiver.faults.set_space(Some(DiskSpace {
            free_bytes: megabytes << 20,
            total_bytes: 100 << 20,
        }));
    };
    set_free(2);
    receiver.begin(7).await.unwrap();
    receiver.rows(7, 0).await.unwrap();
    set_free(0);
    assert!(receiver.rows(7, 1).await.is_err());
    assert!(receiver.dead().is_empty(), "what was received stays");
    set_free(2);
    assert!(receiver.begin(8).await.is_err(), "it would fill the disk again");
    let fault = receiver.group.status().fault.unwrap_or_default();
    assert!(fault.contains(DISK_FULL), "{fault}");
    set_free(4);
    receiver.begin(9).await.unwrap();
    receiver.rows(9, 0).await.unwrap();
    set_free(0);
    assert!(receiver.rows(9, 1).await.is_err());
    set_free(4);
    receiver.begin(10).await.expect("another program had filled the disk");
}

/// The next leader may have the whole log, and then nobody sends a snapshot any more.
#[tokio::test]
async fn what_a_sender_has_brought_that_has_gone_is_removed() {
    let receiver = Receiver::start().await;
    receiver.begin(7).await.unwrap();
    receiver.rows(7, 0).await.unwrap();
    receiver.group.upkeep().await;
    assert_eq!(receiver.dead().len(), 1, "the next part may be on its way");
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(600)).await;
    tokio::time::resume();
    let begun = std::time::Instant::now();
    while !receiver.dead().is_empty() {
        assert!(begun.elapsed().as_secs() < 30, "it stays");
        receiver.group.upkeep().await;
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// It has a place among the voters, and lacks entries that its shard has decided with it.
#[tokio::test]
async fn dur_5_a_replica_that_lacks_what_was_decided_gives_no_vote() {
    let receiver = Receiver::start().await;
    let (node, shard) = (&receiver.group.node, receiver.group.shard);
    let decided = Members {
        at: LogId::new(CommittedLeaderId::new(1, 2), 9),
        nodes: [1, 2, 3].map(NodeId).into(),
    };
    node.departures.note(shard, decided).await.unwrap();
    let refused = receiver.asked_for_its_vote().await;
    assert!(matches!(refused, Err(RaftFault::Stopped(_))), "{refused:?}");
    let asked =
        node.call_peer::<_, VoteAnswer>(NodeId(2), shard, CallKind::RaftVote, &VoteMessage::Room, Duration::MAX);
    assert!(
        matches!(asked.await, Err(PeerFault::LeftBehind)),
        "it asks for none either"
    );
    node.departures.forget(shard);
    assert!(matches!(receiver.asked_for_its_vote().await, Ok(VoteAnswer::Vote(vote)) if vote.vote_granted));
}

/// Its store was put back to what it was before, and the next leader could have done without what a majority had.
#[tokio::test]
async fn dur_5_a_replica_that_lacks_what_it_has_confirmed_gives_no_vote() {
    let receiver = Receiver::start().await;
    let heartbeat = AppendMessage {
        digest: None,
        request: AppendEntriesRequest {
            vote: vote(),
            prev_log_id: Some(LogId::new(CommittedLeaderId::new(1, 2), 9)),
            entries: Vec::new(),
            leader_commit: None,
        },
    };
    let answer = receiver.group.on_append(heartbeat).await.unwrap();
    assert_eq!(answer, AppendEntriesResponse::Conflict);
    let refused = receiver.asked_for_its_vote().await;
    assert!(matches!(refused, Err(RaftFault::Stopped(_))), "{refused:?}");
}

#[tokio::test]
async fn dur_5_a_replica_that_catches_up_does_not_vote_by_an_outdated_member_list() {
    for (listed_at, votes) in [(9, false), (0, true)] {
        let receiver = Receiver::start().await;
        let id = |index| LogId::new(CommittedLeaderId::new(1, 2), index);
        let payload = EntryPayload::Membership(Membership::new(vec![[1, 2, 3].into()], None));
        let request = AppendEntriesRequest {
            vote: vote(),
            prev_log_id: None,
            entries: vec![Entry { log_id: id(0), payload }],
            leader_commit: None,
        };
        let header = Header {
            cluster: ClusterId(1),
            from: NodeId(2),
            incarnation: 2,
            expects: None,
            clock_ms: 0,
            shard: ShardId::SYSTEM,
        };
        let mut trailer = Trailer::default();
        trailer.introduction.listed_at = Some(id(listed_at));
        let body = encode_with(&header, &AppendMessage { digest: None, request }, &trailer);
        let leader = wire::Peer {
            node: Some(header.from),
            process: 2,
        };
        receiver.shards.handle_raft(&leader, CallKind::RaftAppend, &body).await;
        let listed = receiver.group.raft.wait(Some(Duration::from_secs(30)));
        listed.voter_ids([1, 2, 3], "it has the list").await.unwrap();
        assert_eq!(receiver.group.votes(), votes, "the leader's list is entry {listed_at}");
        let handover = receiver
            .group
            .on_vote(VoteMessage::TakeOver { last: Some(id(0)) })
            .await;
        assert!(
            matches!(handover, Ok(VoteAnswer::TakingOver(taken)) if taken == votes),
            "{handover:?}"
        );
    }
}

/// The candidate runs on a replaced computer, whose configuration still names the founders.
#[tokio::test]
async fn dur_5_a_store_that_came_later_helps_nobody_to_bootstrap_a_shard_again() {
    let receiver = Receiver::start().await;
    let founder = || VoteMessage::Vote(VoteRequest::new(Vote::new(1, 2), Some(LogId::default())));
    receiver.group.node.newcomer.send_replace(Newcomer::Admitted);
    let refused = receiver.group.on_vote(founder()).await;
    assert!(matches!(refused, Err(RaftFault::Stopped(_))), "{refused:?}");
    receiver.group.node.newcomer.send_replace(Newcomer::No);
    assert!(matches!(receiver.group.on_vote(founder()).await, Ok(VoteAnswer::Vote(vote)) if vote.vote_granted));
}

/// A restarted replica has its log but no commit index, and a new leader sends that only along with entries.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_refuses_entries_still_applies_those_it_has() {
    const VALUE_BYTES: u64 = 512 * 1024;
    let receiver = Receiver::start().await;
    let id = |index| LogId::new(CommittedLeaderId::new(1, 2), index);
    let append = async |index: u64, committed: Option<u64>| {
        let request = RequestId::new(1_000, index.into());
        let command = Command::PutRecord {
            table: "t".into(),
            key: "k".into(),
            value: vec![1; VALUE_BYTES as usize].into(),
            expect: RecordCondition::Any,
        };
        let batch = Batch {
            stamp_ms: 1_000,
            commands: vec![Envelope { request, command }],
        };
        let payload = EntryPayload::Normal(Packed(encode_batch(&batch).into()));
        let request = AppendEntriesRequest {
            vote: committed.map_or(vote(), |_| Vote::new_committed(2, 3)),
            prev_log_id: index.checked_sub(1).map(id),
            entries: vec![Entry {
                log_id: id(index),
                payload,
            }],
            leader_commit: committed.map(id),
        };
        receiver.group.on_append(AppendMessage { digest: None, request }).await
    };
    let last = crate::shard::Limits::DEFAULT.unapplied_bytes_max / VALUE_BYTES + 12;
    for index in 0..=last {
        assert!(append(index, None).await.unwrap().is_success());
    }
    // The leader searches for the end of the replica's log.
    assert!(append(1, Some(last)).await.unwrap().is_success());
    assert!(matches!(append(last + 1, Some(last)).await, Err(RaftFault::Behind)));
    let mut applied = receiver.group.state.applied_next();
    let caught_up = tokio::time::timeout(Duration::from_secs(30), applied.wait_for(|next| *next > last));
    assert!(caught_up.await.is_ok(), "it never learns what is committed");
    assert!(append(last + 1, Some(last)).await.unwrap().is_success());
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_limited_number_of_heartbeats_wait_for_a_slow_sync() {
    let receiver = Receiver::start().await;
    let heartbeat = || {
        let request = AppendEntriesRequest {
            vote: vote(),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        receiver.group.on_append(AppendMessage { digest: None, request })
    };
    // The first one brings a new vote, which must be synced.
    receiver.faults.hold_syncs(true);
    let mut waiting: Vec<_> = (0..HEARTBEATS_WAITING_MAX).map(|_| Box::pin(heartbeat())).collect();
    let pending = waiting.iter_mut().all(|call| call.now_or_never().is_none());
    let extra = heartbeat().now_or_never();
    receiver.faults.hold_syncs(false);
    assert!(pending && matches!(extra, Some(Err(RaftFault::Behind))), "{extra:?}");
    futures::future::try_join_all(waiting).await.unwrap();
    assert!(heartbeat().await.unwrap().is_success());
}
