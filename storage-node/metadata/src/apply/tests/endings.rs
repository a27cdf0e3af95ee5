//! Tests of the incremental cleanup after a command that releases many rows.

use ids::{DeviceId, WriteId};

use super::multipart::{KEY, UPLOAD, abort, complete, create, listed, lives, part};
use super::{BUCKET, TestShard, delete, invariants, put_inline, put_stream, write_id};
use crate::apply::ShardKind;
use crate::apply::endings::ROWS_PER_ENTRY;
use crate::command::{Command, ReclaimKey};
use crate::model::{Totals, VersionSelector};
use crate::query::{Found, Life, Query, answer};
use crate::read;
use crate::reply::Refusal;
use crate::rows::Family;

const PARTS: u16 = 10_000;
/// Rows that change when one part or one range of short chunks is taken apart: its hold, and its places in a queue.
const CHANGES_EACH: usize = 4;
/// Rows that an end changes beside them.
const CHANGES_OF_ONE: usize = 16;

fn parts(shard: &mut TestShard, numbers: std::ops::RangeInclusive<u16>) {
    let commits: Vec<_> = numbers
        .map(|number| shard.envelope(part(number, u64::from(number), 7)))
        .collect();
    assert!(shard.apply(commits).0.iter().all(Result::is_ok));
}

fn large_object(shard: &mut TestShard) {
    shard.done(create(None));
    parts(shard, 1..=PARTS);
    shard.done(complete(
        (1..=PARTS).map(|number| listed(number, number.into())).collect(),
    ));
}

/// Numbers and streams of the parts that a reader finds, a page at a time.
fn read_parts(shard: &TestShard) -> Vec<(u16, WriteId)> {
    let mut seen = Vec::new();
    loop {
        let after = seen.last().map_or(0, |(number, _)| *number);
        let query = Query::Parts {
            upload: UPLOAD,
            after,
            limit: 640,
        };
        let Ok(Found::Parts(page)) = answer(&shard.rows, &query).unwrap() else {
            panic!("parts answers parts")
        };
        if page.is_empty() {
            return seen;
        }
        seen.extend(page.into_iter().map(|part| (part.number, part.stream.write)));
    }
}

fn all_parts() -> Vec<(u16, WriteId)> {
    (1..=PARTS).map(|number| (number, write_id(number.into()))).collect()
}

fn due(shard: &TestShard, until_ms: u64) -> Vec<ReclaimKey> {
    let query = Query::Reclaim {
        until_ms,
        limit: usize::MAX,
    };
    let Ok(Found::Reclaim(due)) = answer(&shard.rows, &query).unwrap() else {
        panic!("reclaim answers reclaim")
    };
    due.into_iter().map(|(entry, _)| entry).collect()
}

/// The entry that deletes must be small, and whoever reads must come to the end.
#[test]
fn a_deleted_object_of_ten_thousand_parts_is_taken_apart_slowly_and_read_until_it_is_reclaimed() {
    let mut shard = TestShard::keys();
    large_object(&mut shard);
    let ended_ms = shard.now_ms;
    let deletion = shard.envelope(delete(KEY, VersionSelector::Latest));
    let mut changes = shard.apply(vec![deletion]).1.len();
    invariants::check(&shard.rows);
    let mut entries = 0;
    while !shard.is_settled() {
        assert!(
            changes <= ROWS_PER_ENTRY * CHANGES_EACH + CHANGES_OF_ONE,
            "{changes} rows changed"
        );
        assert_eq!(read_parts(&shard), all_parts());
        shard.now_ms += 60_000;
        let tick = shard.envelope(Command::Tick);
        changes = shard.apply(vec![tick]).1.len();
        invariants::check(&shard.rows);
        entries += 1;
    }
    assert_eq!(
        entries,
        usize::from(PARTS) / ROWS_PER_ENTRY,
        "an idle shard goes on as well"
    );
    assert_eq!(read_parts(&shard), all_parts());

    let entries = due(&shard, ended_ms);
    assert_eq!(
        entries.len(),
        usize::from(PARTS),
        "the delay began when the object ended"
    );
    shard.done(Command::Reclaimed { entries });
    assert_eq!(read_parts(&shard), []);
    assert_eq!(shard.rows.family(Family::Reclaim).count(), 0);
    invariants::check(&shard.rows);
}

#[test]
fn an_entry_of_many_deletions_is_as_small() {
    let mut shard = TestShard::keys();
    shard.spare = 100;
    large_object(&mut shard);
    let entry = vec![
        shard.envelope(put_inline(KEY, b"overwritten")),
        shard.envelope(put_stream(b"other", 20_000, 500)),
        shard.envelope(delete(b"other", VersionSelector::Latest)),
    ];
    let (replies, changes) = shard.apply(entry);
    assert!(replies.iter().all(Result::is_ok));
    assert!(
        changes.len() < 100 * CHANGES_EACH + 3 * CHANGES_OF_ONE,
        "{} rows changed",
        changes.len()
    );
    invariants::check(&shard.rows);
}

#[test]
fn an_upload_that_ends_gives_its_parts_up_slowly_and_shows_them_to_nobody() {
    for completes in [false, true] {
        let mut shard = TestShard::keys();
        shard.spare = 100;
        shard.done(create(None));
        parts(&mut shard, 1..=1000);
        let (end, shown) = if completes {
            (
                complete(vec![listed(1, 1), listed(900, 900)]),
                vec![(1, write_id(1)), (900, write_id(900))],
            )
        } else {
            (abort(), Vec::new())
        };
        let envelope = shard.envelope(end);
        let (replies, changes) = shard.apply(vec![envelope]);
        assert!(replies[0].is_ok());
        assert!(
            changes.len() < 100 * CHANGES_EACH + CHANGES_OF_ONE,
            "{} rows changed",
            changes.len()
        );
        invariants::check(&shard.rows);
        assert_eq!(read_parts(&shard), shown);
        if completes {
            // The object ends before the parts that were never its own have.
            shard.done(delete(KEY, VersionSelector::Latest));
            invariants::check(&shard.rows);
            assert_eq!(read_parts(&shard), shown);
        }
        assert!(shard.settle() > 5);
        invariants::check(&shard.rows);
        assert_eq!((read_parts(&shard), due(&shard, u64::MAX).len()), (shown, 1000));
    }
}

/// Its parts would be taken for those of the new upload.
#[test]
fn an_upload_s_id_is_in_use_as_long_as_it_has_parts() {
    let mut shard = TestShard::keys();
    shard.done(create(None));
    parts(&mut shard, 1..=3);
    shard.done(abort());
    shard.done(create(None));
    let commits = [(1, 11), (2, 12)].map(|(number, write)| shard.done(part(number, write, 7)));
    assert_eq!(commits.len(), 2);
    shard.done(complete(vec![listed(1, 11), listed(2, 12)]));
    shard.done(delete(KEY, VersionSelector::Latest));
    shard.now_ms += crate::COMPLETED_UPLOAD_MS + 1;
    shard.done(Command::Tick);
    assert!(matches!(shard.refused_with_purge(create(None)), Refusal::Invalid(_)));
    let entries = due(&shard, u64::MAX);
    shard.done(Command::Reclaimed { entries });
    shard.done(create(None));
}

#[test]
fn a_bucket_is_sealed_while_its_last_object_is_taken_apart() {
    let mut shard = TestShard::keys();
    shard.spare = 0;
    large_object(&mut shard);
    shard.done(delete(KEY, VersionSelector::Latest));
    assert_eq!(read::bucket_totals(&shard.rows, BUCKET).unwrap(), Totals::default());
    shard.done(Command::SealBucket { bucket: BUCKET });
    assert!(!shard.is_settled());
    shard.spare = ROWS_PER_ENTRY;
    shard.settle();
    assert_eq!(due(&shard, u64::MAX).len(), usize::from(PARTS));
    invariants::check(&shard.rows);
}

#[test]
fn before_the_switch_an_object_ends_with_all_its_parts_at_once() {
    let mut shard = TestShard::before_upgrade(ShardKind::Keys);
    large_object(&mut shard);
    shard.done(delete(KEY, VersionSelector::Latest));
    assert_eq!(
        (read_parts(&shard), due(&shard, u64::MAX).len()),
        (Vec::new(), PARTS.into())
    );
    assert_eq!(lives(&shard, 1..=2), [Life::Ending, Life::Ending]);
    invariants::check(&shard.rows);
}

/// A stream may have as many ranges as chunks: when a device is lost, each chunk is marked by itself.
#[test]
fn heal_1_the_short_chunks_of_an_ended_stream_go_slowly_and_hide_no_others() {
    let mut shard = TestShard::keys();
    shard.spare = 100;
    shard.done(put_stream(b"ended", 1, 100_000));
    shard.done(put_stream(b"live", 2, 100_000));
    let mark = |write, first| Command::MarkShort {
        write: write_id(write),
        first,
        count: 1,
        devices: vec![DeviceId(first % 2)],
    };
    let marks = (0..1000).map(|first| mark(1, first)).chain([mark(2, 7)]);
    let marks: Vec<_> = marks.map(|mark| shard.envelope(mark)).collect();
    shard.apply(marks);
    let deletion = shard.envelope(delete(b"ended", VersionSelector::Latest));
    let changes = shard.apply(vec![deletion]).1.len();
    assert!(changes < 100 * CHANGES_EACH + CHANGES_OF_ONE, "{changes} rows changed");
    invariants::check(&shard.rows);
    let Ok(Found::Short(found)) = answer(&shard.rows, &Query::Short { limit: 1 }).unwrap() else {
        panic!("short answers short")
    };
    assert_eq!((found.len(), found[0].stream.write), (1, write_id(2)));
    shard.settle();
    assert_eq!(read::counters(&shard.rows).unwrap().short_chunks, 1);
    invariants::check(&shard.rows);
}
