use metadata::rows::{Family, ReadRows};
use openraft::CommittedLeaderId;

use super::*;
use crate::shard::feed::in_new_history;
use crate::shard::shard_rows::ShardRows;
use crate::shard::types::{Applied, from_value};
use crate::shard::{MemoryStore, ReadSpaces};

const SHARD: ShardId = ShardId(1);
const NEIGHBOUR: ShardId = ShardId(2);
/// More entries than one batch removes.
const APPLIED: u64 = 5000;
const LOGGED: u64 = 5010;

fn entry(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term, 1), index)
}

fn two_replicas() -> Result<MemoryStore, StoreFailed> {
    let (store, mut set) = (MemoryStore::new(), WriteSet::new());
    let applied = Applied {
        last: Some(entry(1, APPLIED)),
        ..Applied::default()
    };
    for shard in [SHARD, NEIGHBOUR] {
        (0..=LOGGED).for_each(|index| set.put(Space::Log, layout::log(shard, index), "entry"));
        set.put(Space::State, layout::applied(shard), to_value(&applied));
        set.put(Space::State, layout::vote(shard), "vote");
        set.put(Space::State, layout::departure(shard), "note");
        let row = layout::row(&layout::generation(shard, 0), Family::Current, b"key");
        set.put(Space::Current, row, "row");
    }
    store.write(&set)?;
    store.sync()?;
    Ok(store)
}

/// What a start finds: the first index that is not purged, the entries from there on, the next one to apply, and the row.
fn found(store: &MemoryStore, shard: ShardId) -> Result<(u64, u64, u64, bool), StoreFailed> {
    let purged = store.get(Space::State, &layout::purged(shard))?;
    let purged: Option<LogId> = purged.map(|value| from_value(&value)).transpose()?;
    let (first, mut entries) = (purged.map_or(0, |purged| purged.index + 1), 0);
    let (from, until) = (layout::log(shard, first), layout::log(shard, u64::MAX));
    store.scan(Space::Log, &from, &until, &mut |_, _| {
        entries += 1;
        Visit::Next
    })?;
    let row = ShardRows::live(store, shard)?.get(Family::Current, b"key");
    let next = applied(store, shard)?.next_index();
    Ok((first, entries, next, matches!(row, Ok(Some(_)))))
}

#[test]
fn dur_4_a_crash_at_any_point_leaves_a_valid_replica_and_the_removal_can_be_repeated() {
    let whole = (0, LOGGED + 1, APPLIED + 1, true);
    let without_log = (APPLIED + 1, 0, APPLIED + 1, true);
    let empty = (0, 0, 0, false);
    let store = two_replicas().unwrap();
    erase(&store, SHARD).unwrap();
    for kept in 0..=store.unsynced() {
        let crashed = store.crash(kept);
        let left = found(&crashed, SHARD).unwrap();
        assert!([whole, without_log, empty].contains(&left), "{kept} writes: {left:?}");
        erase(&crashed, SHARD).unwrap();
        assert_eq!(found(&crashed, SHARD).unwrap(), empty);
        assert_eq!(found(&crashed, NEIGHBOUR).unwrap(), whole);
        assert!(generations(&crashed, SHARD).unwrap().dead.contains(&0));
        for row in [layout::vote(SHARD), layout::departure(SHARD)] {
            assert!(crashed.get(Space::State, &row).unwrap().is_some());
        }
    }
}

#[test]
fn dur_5_a_replica_is_replaced_by_three_members_that_have_passed_its_note() {
    let told = |node: u64, at: LogId, nodes: &[u64]| {
        let nodes = nodes.iter().copied().map(NodeId).collect();
        (NodeId(node), Members { at, nodes })
    };
    let (at, members) = (entry(5, 90), [2, 3, 4]);
    let with = |third| are_successors(&[told(2, at, &members), told(3, at, &members), third], NodeId(1), at);
    assert!(with(told(4, at, &members)));
    assert!(
        with(told(4, in_new_history(entry(4, 80)), &members)),
        "after a recovery"
    );
    assert!(!with(told(4, entry(5, 89), &members)), "it is behind");
    assert!(!with(told(4, at, &[2, 3])), "it has left too");
    assert!(!with(told(4, at, &[1, 2, 3, 4])), "this node was added again");
}
