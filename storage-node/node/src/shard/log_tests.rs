use futures::FutureExt;
use ids::{ClusterId, NodeId};
use openraft::storage::RaftLogStorageExt;
use openraft::{CommittedLeaderId, EntryPayload};

use super::super::memory::MemoryStore;
use super::super::pool::PoolFault;
use super::super::store_identity::StoreIdentity;
use super::super::synced_note::SyncedNote;
use super::super::types::Packed;
use super::*;
use crate::shard::ReadSpaces;

fn open(store: &Arc<MemoryStore>, applied_next: watch::Receiver<u64>, cache_bytes_max: usize) -> ShardLog {
    open_with(
        store,
        applied_next,
        cache_bytes_max,
        Pool::start("test", 1, 16).unwrap(),
    )
}

fn open_with(
    store: &Arc<MemoryStore>,
    applied_next: watch::Receiver<u64>,
    cache_bytes_max: usize,
    reads: Pool,
) -> ShardLog {
    let store = Arc::clone(store) as Arc<dyn RowStore>;
    let identity = StoreIdentity {
        cluster: ClusterId(1),
        node: NodeId(1),
        incarnation: 1,
    };
    let writer = Writer::start(Arc::clone(&store), SyncedNote::nowhere(identity)).unwrap();
    let parts = LogParts {
        node: identity.node,
        shard: ShardId(2),
        store,
        writer,
        reads,
        cache_bytes_max,
        limits: Limits::DEFAULT,
        applied_next,
    };
    ShardLog::open(parts).unwrap()
}

fn log_id(index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(1, 1), index)
}

fn blank(index: u64) -> Entry {
    Entry {
        log_id: log_id(index),
        payload: EntryPayload::Blank,
    }
}

async fn indexes(log: &mut ShardLog) -> Vec<u64> {
    let entries = log.try_get_log_entries(0..100).await.unwrap();
    entries.into_iter().map(|entry| entry.log_id.index).collect()
}

#[tokio::test]
async fn con_1_a_leader_that_restarts_is_elected_anew() {
    let store = Arc::new(MemoryStore::new());
    let applied = watch::Sender::new(0);
    let mut log = open(&store, applied.subscribe(), 1024);
    log.save_vote(&Vote::new_committed(3, 2)).await.unwrap();
    let mut log = open(&Arc::new(store.crash(0)), applied.subscribe(), 1024);
    assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new(3, 2)));
}

#[tokio::test]
async fn dur_1_appended_entries_and_votes_survive_a_crash() {
    let store = Arc::new(MemoryStore::new());
    let applied = watch::Sender::new(0);
    let mut log = open(&store, applied.subscribe(), 1024);
    log.blocking_append((0..5).map(blank)).await.unwrap();
    log.save_vote(&Vote::new(3, 2)).await.unwrap();
    let mut log = open(&Arc::new(store.crash(0)), applied.subscribe(), 1024);
    assert_eq!(indexes(&mut log).await, [0, 1, 2, 3, 4]);
    assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new(3, 2)));
    assert_eq!(log.last(), Some(log_id(4)));
}

#[tokio::test]
async fn entries_are_read_alike_from_memory_and_store() {
    for cache_bytes_max in [0, 24, 1024 * 1024] {
        let applied = watch::Sender::new(0);
        let mut log = open(&Arc::default(), applied.subscribe(), cache_bytes_max);
        for index in 0..20 {
            log.blocking_append([blank(index)]).await.unwrap();
        }
        assert_eq!(indexes(&mut log).await, (0..20).collect::<Vec<_>>());
        log.truncate(log_id(15)).await.unwrap();
        assert_eq!(log.last(), Some(log_id(14)));
        log.blocking_append([blank(15)]).await.unwrap();
        assert_eq!(indexes(&mut log).await, (0..16).collect::<Vec<_>>());
    }
}

#[tokio::test]
async fn dur_4_a_purge_for_a_snapshot_that_is_not_yet_in_place_leaves_no_hole() {
    let store = Arc::new(MemoryStore::new());
    let applied = watch::Sender::new(3);
    let mut log = open(&store, applied.subscribe(), 1024);
    log.blocking_append((0..5).map(blank)).await.unwrap();
    // openraft is installing a snapshot up to 9 and purges at once.
    log.set_installing(true);
    log.purge(log_id(9)).await.unwrap();
    assert_eq!(log.get_log_state().await.unwrap().last_log_id, Some(log_id(9)));
    let mut later = log.clone();
    let mut append = Box::pin(later.blocking_append([blank(10)]));
    assert!(
        futures::poll!(&mut append).is_pending(),
        "an append waits for the snapshot"
    );
    // The cleanup of an earlier purge runs, and a crash still leaves the log as it was, without a hole.
    log.remove_purged_rows().unwrap();
    let mut crashed = open(&Arc::new(store.crash(usize::MAX)), applied.subscribe(), 1024);
    assert_eq!(indexes(&mut crashed).await, [0, 1, 2, 3, 4]);
    applied.send_replace(10);
    append.await.unwrap();
    assert_eq!(log.last(), Some(log_id(10)));
}

#[tokio::test]
async fn an_unfinished_purge_is_finished_at_the_next_start() {
    let store = Arc::new(MemoryStore::new());
    let applied = watch::Sender::new(10);
    let mut log = open(&store, applied.subscribe(), 1024);
    log.blocking_append((0..10).map(blank)).await.unwrap();
    let mut set = WriteSet::new();
    set.put(Space::State, layout::purged(ShardId(2)), to_value(&log_id(6)));
    store.write(&set).unwrap();
    let mut log = open(&store, applied.subscribe(), 1024);
    assert_eq!(indexes(&mut log).await, [7, 8, 9]);
    assert_eq!(store.get(Space::Log, &layout::log(ShardId(2), 3)).unwrap(), None);
}

/// A read that was refused for a full queue was a storage error to openraft, which ends the replica for good.
#[tokio::test]
async fn a_full_queue_delays_a_read_of_the_log_and_does_not_fail_it() {
    let (applied, reads) = (watch::Sender::new(0), Pool::start("test", 1, 1).unwrap());
    let mut log = open_with(&Arc::default(), applied.subscribe(), 0, reads.clone());
    log.blocking_append([blank(0)]).await.unwrap();
    log.blocking_append([blank(1)]).await.unwrap();
    let (go, gate) = std::sync::mpsc::channel::<()>();
    let mut held = Box::pin(reads.run(move || gate.recv()));
    assert!(futures::poll!(&mut held).is_pending());
    while reads.run(|| ()).now_or_never() != Some(Err(PoolFault::Full)) {
        tokio::task::yield_now().await;
    }
    let mut reader = log.clone();
    let mut read = Box::pin(reader.limited_get_log_entries(0, 2));
    assert!(futures::poll!(&mut read).is_pending(), "it waits for its turn");
    go.send(()).unwrap();
    assert_eq!(read.await.unwrap().len(), 2);
}

/// A wall clock that was two days ahead for a moment kept the log for two days.
#[tokio::test(start_paused = true)]
async fn entries_grow_old_whatever_the_wall_clock_shows() {
    let limits = LogLimits::default();
    let applied = watch::Sender::new(1);
    let mut log = open(&Arc::default(), applied.subscribe(), 1024);
    log.blocking_append([blank(0)]).await.unwrap();
    assert_eq!(log.purge_upto(limits, 0, None), None);
    tokio::time::advance(limits.age_max + Duration::from_secs(10)).await;
    assert_eq!(log.purge_upto(limits, 0, None), Some(0));
}

#[tokio::test]
async fn dur_1_only_a_leaders_commands_are_reported_before_their_sync_and_one_append_at_a_time() {
    let command = |index| Entry {
        log_id: log_id(index),
        payload: EntryPayload::Normal(Packed(vec![0; 64].into())),
    };
    let (me, leads) = (NodeId(1), Vote::new_committed(1, 1));
    assert_eq!(reported_early_from(me, Some(leads), &[command(4), command(5)]), Some(4));
    assert_eq!(reported_early_from(me, Some(leads), &[command(4), blank(5)]), None);
    for vote in [None, Some(Vote::new(1, 1)), Some(Vote::new_committed(1, 2))] {
        assert_eq!(reported_early_from(me, vote, &[command(4)]), None);
    }

    let applied = watch::Sender::new(0);
    let mut log = open(&Arc::default(), applied.subscribe(), 0);
    log.save_vote(&leads).await.unwrap();
    log.blocking_append([command(0)]).await.unwrap();
    log.own_sync().wait_for(0).await.unwrap();
    // The writer's thread waits in this callback, before it writes the next entry.
    let (release, held) = std::sync::mpsc::channel::<()>();
    let (entered, is_held) = tokio::sync::oneshot::channel();
    let hold = move |_| assert!(entered.send(()).is_ok() && held.recv().is_err());
    log.inner
        .parts
        .writer
        .submit(WriteSet::new(), Durability::Unsynced, hold)
        .await;
    is_held.await.unwrap();
    log.blocking_append([command(1)]).await.unwrap();
    let (mut reader, mut appender) = (log.clone(), log.clone());
    let mut read = Box::pin(indexes(&mut reader));
    assert!(futures::poll!(&mut read).is_pending());
    assert_eq!(log.try_get_log_entries(0..1).await.unwrap().len(), 1);
    assert!(futures::poll!(&mut read).is_pending(), "the store lacks an entry");
    assert!(appender.blocking_append([command(2)]).now_or_never().is_none());
    assert_eq!(log.last(), Some(log_id(1)));
    drop(release);
    assert_eq!(read.await, [0, 1]);
}
