use std::sync::Arc;

use bytes::Bytes;
use ids::{ClusterId, NodeId, RequestId};
use metadata::codec::encode_batch;
use metadata::command::{Batch, Command, Envelope, RecordCondition};
use metadata::query::{Found, Query, answer};
use metadata::rows::Family;
use openraft::CommittedLeaderId;

use super::super::faulty::{FaultyStore, StoreFaults};
use super::super::memory::MemoryStore;
use super::super::store_identity::StoreIdentity;
use super::super::synced_note::SyncedNote;
use super::super::types::{Packed, from_value};
use super::*;
use crate::shard::{ReadPurpose, ReadSpaces};

const DIGEST_EVERY: u64 = Limits::DEFAULT.digest_every;
const SYSTEM: ShardId = ShardId::SYSTEM;
const IDENTITY: StoreIdentity = StoreIdentity {
    cluster: ClusterId(1),
    node: NodeId(1),
    incarnation: 1,
};

fn open(store: &Arc<MemoryStore>) -> ShardState {
    let store = Arc::clone(store) as Arc<dyn RowStore>;
    let writer = Writer::start(Arc::clone(&store), SyncedNote::nowhere(IDENTITY)).unwrap();
    ShardState::open(SYSTEM, store, writer, None).unwrap()
}

fn put(index: u64, value: &str) -> Entry {
    let command = Command::PutRecord {
        table: "t".into(),
        key: "k".into(),
        expect: RecordCondition::Any,
        value: Bytes::copy_from_slice(value.as_bytes()),
    };
    entry(index, command)
}

fn entry(index: u64, command: Command) -> Entry {
    let envelope = Envelope {
        request: RequestId::new(1_000, index.into()),
        command,
    };
    let batch = Batch {
        stamp_ms: 1_000,
        commands: vec![envelope],
    };
    let log_id = LogId::new(CommittedLeaderId::new(1, 1), index);
    Entry {
        log_id,
        payload: EntryPayload::Normal(Packed(encode_batch(&batch).into())),
    }
}

fn record(state: &ShardState) -> Option<String> {
    let mut found = None;
    state.store.with_view(ReadPurpose::Serve, &mut |view| {
        let rows = ShardRows::live(view, SYSTEM).unwrap();
        let query = Query::GetRecord {
            table: "t".into(),
            key: "k".into(),
        };
        let Ok(Found::Record(record)) = answer(&rows, &query).unwrap() else {
            panic!("a record is asked for")
        };
        found = record.map(|record| String::from_utf8(record.value.to_vec()).unwrap());
    });
    found
}

#[test]
fn dur_4_after_a_crash_the_log_is_applied_on_from_where_the_rows_are() {
    let store = Arc::new(MemoryStore::new());
    let state = open(&store);
    let replies = state.apply(vec![put(1, "a"), put(2, "b")]).unwrap();
    // Every number of unsynced writes that a crash may leave: rows and applied index never part.
    for kept in 0..=1 {
        let crashed = open(&Arc::new(store.crash(kept)));
        let next = crashed.applied().next_index();
        assert_eq!(record(&crashed), (next > 0).then(|| "b".to_owned()));
        let rest = [put(1, "a"), put(2, "b")]
            .into_iter()
            .filter(|entry| entry.log_id.index >= next)
            .collect::<Vec<_>>();
        let again = crashed.apply(rest).unwrap();
        assert_eq!(again, replies[replies.len() - again.len()..]);
        assert_eq!(
            (record(&crashed), crashed.applied().digest),
            (Some("b".into()), state.applied().digest)
        );
    }
}

#[test]
fn replicas_agree_on_digests_however_entries_are_grouped() {
    let (one, other) = (open(&Arc::default()), open(&Arc::default()));
    let entries: Vec<Entry> = (1..=DIGEST_EVERY).map(|index| put(index, "v")).collect();
    one.apply(entries.clone()).unwrap();
    for entry in entries {
        other.apply(vec![entry]).unwrap();
    }
    assert_eq!(one.last_digest(), other.last_digest());
    assert_eq!(one.last_digest().map(|(index, _)| index), Some(DIGEST_EVERY));
    assert!(!one.deviates_from(other.last_digest().unwrap()));
}

#[test]
fn a_replica_whose_rows_differ_is_noticed() {
    let (store, good) = (Arc::new(MemoryStore::new()), open(&Arc::default()));
    let bad = open(&store);
    bad.apply(vec![put(1, "v")]).unwrap();
    good.apply(vec![put(1, "v")]).unwrap();
    // A row is lost behind apply's back.
    let mut rows = Vec::new();
    store
        .scan(Space::Rows, &[], &[255], &mut |key, _| {
            rows.push(key.to_vec());
            metadata::rows::Visit::Next
        })
        .unwrap();
    let mut set = WriteSet::new();
    rows.into_iter().for_each(|key| set.remove(Space::Rows, key));
    store.write(&set).unwrap();
    let entries: Vec<Entry> = (2..=DIGEST_EVERY).map(|index| put(index, "w")).collect();
    bad.apply(entries.clone()).unwrap();
    good.apply(entries).unwrap();
    assert!(bad.deviates_from(good.last_digest().unwrap()));
}

#[test]
fn dur_4_a_generation_is_switched_whole_or_not_at_all() {
    let source = open(&Arc::default());
    source.apply(vec![put(1, "old"), put(2, "new")]).unwrap();
    let store = Arc::new(MemoryStore::new());
    let target = open(&store);
    target.apply(vec![put(1, "old")]).unwrap();
    store.sync().unwrap();
    let number = target.begin_generation().unwrap();
    let prefix = layout::generation(SYSTEM, 0);
    for space in layout::ROW_SPACES {
        let mut rows = Vec::new();
        source
            .store
            .scan(space, &prefix, &layout::after(&prefix), &mut |key, value| {
                let value = Some(Bytes::copy_from_slice(value));
                rows.push(SpaceRow {
                    space,
                    key: key[prefix.len()..].to_vec(),
                    value,
                });
                metadata::rows::Visit::Next
            })
            .unwrap();
        target.fill_generation(number, rows).unwrap();
    }
    // A crash before the switch: the old rows, and nothing left of the half-filled generation.
    let crashed_store = Arc::new(store.crash(usize::MAX));
    let crashed = open(&crashed_store);
    assert_eq!(
        (record(&crashed), crashed.applied().next_index()),
        (Some("old".into()), 2)
    );
    crashed.remove_dead_generations().unwrap();
    let half = layout::generation(SYSTEM, number);
    assert_eq!(
        crashed_store.last(Space::Rows, &half, &layout::after(&half)).unwrap(),
        None
    );
    // After the switch, a crash that keeps only what was synced.
    target.switch_to(number, source.applied()).unwrap();
    store.sync().unwrap();
    let switched = open(&Arc::new(store.crash(0)));
    assert_eq!(
        (record(&switched), switched.applied()),
        (Some("new".into()), source.applied())
    );
    target.remove_dead_generations().unwrap();
    assert_eq!(record(&target), Some("new".into()));
    assert_eq!(store.last(Space::Rows, &prefix, &layout::after(&prefix)).unwrap(), None);
}

fn row() -> SpaceRow {
    SpaceRow {
        space: Space::Rows,
        key: b"k".to_vec(),
        value: Some(Bytes::from_static(b"v")),
    }
}

fn live(state: &ShardState) -> (u32, u32) {
    let stored = generations(state.store.as_ref(), SYSTEM).unwrap();
    (stored.live, state.book.lock().generations.live)
}

/// Two installs, and the cleanup of the first runs on while the second switches: it wrote the generation before back as
/// the live one, and removed the rows that were about to be it.
#[test]
fn a_late_cleanup_does_not_undo_a_switch() {
    let (memory, faults) = (Arc::new(MemoryStore::new()), Arc::new(StoreFaults::default()));
    let store: Arc<dyn RowStore> = Arc::new(FaultyStore::new(memory, Arc::clone(&faults)));
    let writer = Writer::start(Arc::clone(&store), SyncedNote::nowhere(IDENTITY)).unwrap();
    let state = Arc::new(ShardState::open(SYSTEM, store, writer, None).unwrap());
    let first = state.begin_generation().unwrap();
    state.switch_to(first, Applied::default()).unwrap();
    let second = state.begin_generation().unwrap();
    state.fill_generation(second, vec![row()]).unwrap();
    // The disk hangs over the removal of the first install's rows.
    faults.hold_removals(true);
    let cleanup = std::thread::spawn({
        let state = Arc::clone(&state);
        move || state.remove_dead_generations()
    });
    let begun = std::time::Instant::now();
    while faults.removals_begun() == 0 {
        assert!(begun.elapsed().as_secs() < 30, "nothing is cleaned up");
        std::thread::yield_now();
    }
    state.switch_to(second, Applied::default()).unwrap();
    faults.hold_removals(false);
    cleanup.join().unwrap().unwrap();
    assert_eq!(live(&state), (second, second));
    let key = [layout::generation(SYSTEM, second).as_slice(), b"k"].concat();
    assert!(state.store.get(Space::Rows, &key).unwrap().is_some());
    let stored = generations(state.store.as_ref(), SYSTEM).unwrap();
    assert_eq!(stored.dead, Vec::<u32>::new(), "{first} was removed as well");
}

#[test]
fn a_generation_that_was_given_up_leaves_nothing() {
    let store = Arc::new(MemoryStore::new());
    let state = open(&store);
    let number = state.begin_generation().unwrap();
    state.fill_generation(number, vec![row()]).unwrap();
    state.remove_dead_generations().unwrap();
    let prefix = layout::generation(SYSTEM, number);
    let rows = || store.last(Space::Rows, &prefix, &layout::after(&prefix)).unwrap();
    assert!(rows().is_some(), "it is still being filled");
    state.give_up_generation(number).unwrap();
    assert_eq!(rows(), None);
    assert_eq!(generations(store.as_ref(), SYSTEM).unwrap().dead, Vec::<u32>::new());
}

fn born() -> Arc<MemoryStore> {
    let (store, mut set) = (Arc::new(MemoryStore::new()), WriteSet::new());
    identity_row::put(store.as_ref(), &mut set, IDENTITY).unwrap();
    store.write(&set).unwrap();
    store.sync().unwrap();
    store
}

/// Release 0.1 reads the identity as any other value.
fn opens_with_0_1(store: &MemoryStore) -> bool {
    assert_eq!(identity_row::read(store).unwrap(), Some(IDENTITY));
    let value = store.get(Space::State, &layout::identity()).unwrap().unwrap();
    from_value::<StoreIdentity>(&value).is_ok()
}

#[test]
fn release_0_1_is_shut_out_by_the_write_that_brings_what_it_does_not_know() {
    let store = born();
    let state = open(&store);
    state.apply(vec![put(1, "a")]).unwrap();
    assert!(opens_with_0_1(&store), "it knows records of the system shard");
    store.sync().unwrap();
    state
        .apply(vec![entry(2, Command::RaiseApplyVersion { version: 1 })])
        .unwrap();
    assert!(opens_with_0_1(&store.crash(0)));
    assert!(!opens_with_0_1(&store.crash(1)));

    let mut set = WriteSet::new();
    identity_row::put(store.as_ref(), &mut set, IDENTITY).unwrap();
    store.write(&set).unwrap();
    assert!(!opens_with_0_1(&store), "a new life of the store has the same rows");
}

#[test]
fn release_0_1_is_shut_out_by_a_snapshot_with_records_of_a_bucket() {
    for (shard, family, opens) in [
        (ShardId(1), Family::Records, false),
        (ShardId(1), Family::Buckets, true),
        (SYSTEM, Family::Records, true),
    ] {
        let store = born();
        let state = ShardState { shard, ..open(&store) };
        let row = SpaceRow {
            space: Space::Rows,
            key: vec![family as u8, 7],
            value: Some(Bytes::new()),
        };
        state
            .fill_generation(state.begin_generation().unwrap(), vec![row])
            .unwrap();
        assert_eq!(opens_with_0_1(&store), opens, "{shard} {family:?}");
    }
}

/// Release 0.2 knows the identity's versions 1 and 2.
fn opens_with_0_2(store: &MemoryStore) -> bool {
    assert_eq!(identity_row::read(store).unwrap(), Some(IDENTITY));
    store.get(Space::State, &layout::identity()).unwrap().unwrap()[0] <= 2
}

#[test]
fn release_0_2_is_shut_out_by_the_write_that_brings_apply_version_3() {
    let store = born();
    let state = open(&store);
    for (index, version) in [(1, 2), (2, 3)] {
        store.sync().unwrap();
        state
            .apply(vec![entry(index, Command::RaiseApplyVersion { version })])
            .unwrap();
    }
    assert!(opens_with_0_2(&store.crash(0)));
    assert!(!opens_with_0_2(&store.crash(1)));
}

#[test]
fn release_0_3_is_shut_out_by_apply_version_4_and_not_before() {
    let store = born();
    let state = open(&store);
    for version in [3, 4] {
        let raise = entry(u64::from(version) - 2, Command::RaiseApplyVersion { version });
        state.apply(vec![raise]).unwrap();
        assert_eq!(identity_row::read(store.as_ref()).unwrap(), Some(IDENTITY));
        let identity = store.get(Space::State, &layout::identity()).unwrap().unwrap();
        assert_eq!(u32::from(identity[0]), version);
    }
}

#[test]
fn release_0_2_stays_shut_out_after_a_snapshot_with_apply_version_3() {
    let store = born();
    let state = open(&store);
    for (version, opens) in [(2_u32, true), (3, false), (2, false)] {
        let row = SpaceRow {
            space: Space::Rows,
            key: vec![Family::Meta as u8, b'a'],
            value: Some(metadata::codec::encode_row(&version)),
        };
        state
            .fill_generation(state.begin_generation().unwrap(), vec![row])
            .unwrap();
        assert_eq!(opens_with_0_2(&store), opens);
    }
}
