//! Tests that a bucket's quota covers every command that creates an object, once the shard's apply version enables quotas.

use crate::command::{Command, Condition, CopyChanges, ObjectChange};
use crate::model::VersionSelector;
use crate::query::{Found, Query, answer};
use crate::quota::Quota;
use crate::reply::{Done, Refusal};

use super::multipart::{abort, complete, create, listed, part};
use super::{BUCKET, TestShard, delete, invariants, put_inline, put_stream};

fn limit(shard: &mut TestShard, bytes: Option<u64>, objects: Option<u64>) {
    shard.done(Command::SetDocument {
        bucket: BUCKET,
        name: Quota::DOCUMENT.to_owned(),
        document: Quota { bytes, objects }.encode(),
    });
}

fn copy(from: &[u8], to: &[u8], condition: Condition) -> Command {
    Command::CopyObject {
        source_bucket: BUCKET,
        source_key: from.to_vec(),
        source_version: VersionSelector::Latest,
        source_condition: Condition::Always,
        bucket: BUCKET,
        key: to.to_vec(),
        condition,
        changes: CopyChanges::default(),
        owner: "alice".to_owned(),
    }
}

/// A put beside records, as a service makes it.
fn with_records(put: Command) -> Command {
    let Command::PutObject {
        key, condition, object, ..
    } = put
    else {
        panic!("a put is expected")
    };
    Command::ChangeRecords {
        bucket: BUCKET,
        changes: Vec::new(),
        object: Some(ObjectChange::Put { key, condition, object }),
    }
}

#[test]
fn every_way_in_asks_and_deletes_pass() {
    let mut shard = TestShard::keys();
    shard.done(put_stream(b"a", 1, 600));
    limit(&mut shard, Some(1000), None);
    for way_in in [
        put_stream(b"b", 2, 401),
        with_records(put_stream(b"b", 3, 401)),
        copy(b"a", b"b", Condition::Always),
    ] {
        assert_eq!(shard.refused(way_in), Refusal::QuotaExceeded);
    }
    shard.done(put_stream(b"b", 4, 400));
    assert_eq!(shard.refused(put_inline(b"c", b"x")), Refusal::QuotaExceeded);
    assert_eq!(shard.refused(create(None)), Refusal::QuotaExceeded);
    shard.done(put_inline(b"c", b""));
    shard.done(delete(b"a", VersionSelector::Latest));
    shard.done(put_inline(b"c", b"x"));
    invariants::check(&shard.rows);
}

#[test]
fn a_full_bucket_takes_no_further_key() {
    let mut shard = TestShard::keys();
    shard.done(put_inline(b"a", b"1"));
    limit(&mut shard, None, Some(1));
    for way_in in [put_inline(b"b", b""), copy(b"a", b"b", Condition::Always), create(None)] {
        assert_eq!(shard.refused(way_in), Refusal::QuotaExceeded);
    }
    shard.done(put_inline(b"a", b"2"));
    shard.done(copy(b"a", b"a", Condition::Always));
}

#[test]
fn parts_count_together_as_they_come() {
    let mut shard = TestShard::keys();
    limit(&mut shard, Some(1000), None);
    shard.done(create(None));
    shard.done(part(1, 1, 600));
    assert_eq!(shard.refused(part(2, 2, 401)), Refusal::QuotaExceeded);
    shard.done(part(1, 3, 500));
    shard.done(part(2, 4, 500));
    invariants::check(&shard.rows);
    shard.done(put_inline(b"a", b"x"));
    let both = || complete(vec![listed(1, 3), listed(2, 4)]);
    assert_eq!(shard.refused(both()), Refusal::QuotaExceeded);
    shard.done(delete(b"a", VersionSelector::Latest));
    shard.done(both());
    // It is remembered, whatever there is room for by now.
    assert!(matches!(shard.done(both()), Done::Completed(_)));
    invariants::check(&shard.rows);
}

/// What the parts of the bucket's open uploads come to.
fn unfinished(shard: &TestShard) -> u64 {
    let (bucket, after) = (BUCKET, None);
    match answer(&shard.rows, &Query::PartsBytes { bucket, after }).unwrap() {
        Ok(Found::PartsBytes { bytes, last: None }) => bytes,
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_upload_that_is_given_up_leaves_no_count() {
    let mut shard = TestShard::keys();
    shard.done(create(None));
    assert_eq!(unfinished(&shard), 0);
    shard.done(part(1, 1, 600));
    shard.done(part(2, 2, 30));
    shard.done(part(1, 3, 500));
    assert_eq!(unfinished(&shard), 530);
    shard.done(abort());
    assert_eq!(unfinished(&shard), 0);
    invariants::check(&shard.rows);
}

#[test]
fn parts_that_became_an_object_are_unfinished_no_more() {
    let mut shard = TestShard::keys();
    shard.done(create(None));
    shard.done(part(1, 1, 600));
    shard.done(part(2, 2, 30));
    shard.done(complete(vec![listed(1, 1)]));
    assert_eq!(unfinished(&shard), 0);
}

#[test]
fn what_only_moves_is_not_asked() {
    let mut shard = TestShard::keys();
    shard.done(put_inline(b"a", b"12"));
    limit(&mut shard, Some(1), Some(1));
    shard.done(copy(b"a", b"b", Condition::Moved));
}

/// Replicas of both releases apply the same entries until the switch, and then what began before goes on.
#[test]
fn a_quota_waits_for_the_switch() {
    let mut shard = TestShard::before_upgrade(crate::apply::ShardKind::Keys);
    limit(&mut shard, Some(1000), None);
    shard.done(put_stream(b"a", 1, 2000));
    shard.done(delete(b"a", VersionSelector::Latest));
    shard.done(create(None));
    shard.done(part(1, 2, 600));
    assert_eq!(unfinished(&shard), 600);
    shard.done(Command::RaiseApplyVersion {
        version: crate::APPLY_VERSION,
    });
    assert_eq!(shard.refused(put_stream(b"a", 3, 2000)), Refusal::QuotaExceeded);
    assert_eq!(shard.refused(part(2, 4, 401)), Refusal::QuotaExceeded);
    shard.done(part(2, 5, 400));
    assert_eq!(unfinished(&shard), 1000);
    invariants::check(&shard.rows);
}
