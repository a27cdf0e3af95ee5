//! Tests of bucket records, one rule at a time. The random histories cover their combinations.

use bytes::Bytes;
use ids::PolicyId;

use super::{BUCKET, TestShard, delete, object, put_inline, stored, tag};
use crate::apply::ShardKind;
use crate::command::{Command, Condition, Envelope, NewBody, ObjectChange, RecordChange, RecordCondition};
use crate::model::{Record, VersionSelector};
use crate::query::{Found, Query, answer};
use crate::reply::{Done, RecordRefusal, Refusal};
use crate::rows::Family;
use crate::{
    BUCKET_RECORD_BYTES_MAX, PAGE_MAX, RECORD_CHANGES_BYTES_MAX, RECORD_CHANGES_MAX, RECORD_NAME_BYTES_MAX, read,
};

fn put(name: &str, expect: RecordCondition, value: impl Into<Bytes>) -> RecordChange {
    RecordChange::Put {
        name: name.into(),
        expect,
        value: value.into(),
    }
}

fn remove(name: &str, expect: RecordCondition) -> RecordChange {
    RecordChange::Remove {
        name: name.into(),
        expect,
    }
}

/// The lengths of the records with these names.
fn named(shard: &TestShard, names: &[&str]) -> Result<Vec<Option<usize>>, Refusal> {
    let (bucket, names) = (BUCKET, names.iter().map(|name| (*name).into()).collect());
    let Found::NamedRecords(records) = answer(&shard.rows, &Query::NamedRecords { bucket, names }).unwrap()? else {
        panic!("records are found")
    };
    Ok(records.into_iter().map(|record| Some(record?.value.len())).collect())
}

fn check(name: &str, expect: RecordCondition) -> RecordChange {
    RecordChange::Check {
        name: name.into(),
        expect,
    }
}

fn count(name: &str, by: i64, most: Option<u64>) -> RecordChange {
    RecordChange::Count {
        name: name.into(),
        by,
        most,
    }
}

fn change(changes: Vec<RecordChange>) -> Command {
    Command::ChangeRecords {
        bucket: BUCKET,
        changes,
        object: None,
    }
}

fn record(shard: &TestShard, name: &str) -> Option<Record> {
    read::bucket_record(&shard.rows, BUCKET, name.as_bytes()).unwrap()
}

fn counted(shard: &TestShard, name: &str) -> u64 {
    record(shard, name).map_or(0, |record| record.count())
}

fn refused(name: &str, why: RecordRefusal) -> Refusal {
    let name = name.into();
    Refusal::RecordRefused { name, why }
}

const ANY: RecordCondition = RecordCondition::Any;
const ABSENT: RecordCondition = RecordCondition::Absent;

#[test]
fn fifty_at_once_into_room_for_seven_are_seven_and_the_others_learn_why() {
    let mut shard = TestShard::keys();
    let machine = |number| {
        change(vec![
            put(&format!("machine/{number:02}"), ABSENT, "starting"),
            count("quota", 1, Some(100)),
            count("room", 1, Some(7)),
        ])
    };
    let envelopes: Vec<Envelope> = (0..50).map(|number| shard.envelope(machine(number))).collect();
    let replies = shard.apply(envelopes).0;
    assert!(replies[..7].iter().all(Result::is_ok));
    let full = refused("room", RecordRefusal::Full { value: 7, most: 7 });
    assert!(replies[7..].iter().all(|reply| reply.as_ref() == Err(&full)));
    assert_eq!((counted(&shard, "quota"), counted(&shard, "room")), (7, 7));
    assert_eq!(shard.rows.family(Family::Records).count(), 7 + 2);
}

#[test]
fn a_refusal_names_the_first_condition_that_fails_and_the_version_that_holds() {
    let mut shard = TestShard::keys();
    let Done::RecordsChanged { version, object: None } =
        shard.done(change(vec![put("a", ABSENT, "1"), put("b", ABSENT, "1")]))
    else {
        panic!("records were changed")
    };
    assert_eq!(record(&shard, "a").unwrap().version, version);
    assert_eq!(record(&shard, "b").unwrap().version, version);
    let stale = RecordCondition::Version(version + 1);
    let why = RecordRefusal::Version(version);
    let changes = vec![put("c", ANY, "1"), check("b", stale), put("a", ABSENT, "2")];
    assert_eq!(shard.refused(change(changes)), refused("b", why));
    let changes = vec![put("c", ANY, "1"), remove("d", stale)];
    assert_eq!(shard.refused(change(changes)), refused("d", RecordRefusal::Version(0)));
    // Also when an earlier change of the same command has changed the record: the caller can use what it is told.
    let changes = vec![put("a", ANY, "2"), check("a", stale)];
    assert_eq!(shard.refused(change(changes)), refused("a", why));
    let known = RecordCondition::Version(version);
    shard.done(change(vec![put("a", known, "2"), check("a", known), remove("d", ANY)]));
    assert_eq!(record(&shard, "a").unwrap().value, "2");
}

#[test]
fn a_record_made_again_has_a_version_it_never_had() {
    let mut shard = TestShard::keys();
    shard.done(change(vec![put("a", ABSENT, "1")]));
    let first = record(&shard, "a").unwrap().version;
    shard.done(change(vec![remove("a", RecordCondition::Version(first))]));
    shard.done(change(vec![put("a", ABSENT, "1")]));
    assert!(record(&shard, "a").unwrap().version > first);
}

#[test]
fn a_counter_stays_within_its_bounds_and_has_no_record_at_zero() {
    let mut shard = TestShard::keys();
    shard.done(change(vec![count("n", 3, Some(3))]));
    let full = |value, most| refused("n", RecordRefusal::Full { value, most });
    let below = |value| refused("n", RecordRefusal::BelowZero { value });
    assert_eq!(shard.refused(change(vec![count("n", 1, Some(3))])), full(3, 3));
    // A lower bound than what is counted stops what is new, and lets go of what is there.
    assert_eq!(shard.refused(change(vec![count("n", 1, Some(1))])), full(3, 1));
    shard.done(change(vec![count("n", -1, Some(1)), count("n", 0, Some(1))]));
    assert_eq!(shard.refused(change(vec![count("n", -3, None)])), below(2));
    assert_eq!(shard.refused(change(vec![count("n", i64::MIN, None)])), below(2));
    // Steps are judged one by one, in their order.
    shard.done(change(vec![count("n", -1, None), count("n", 1, Some(2))]));
    let steps = vec![count("n", 1, Some(2)), count("n", -1, None)];
    assert_eq!(shard.refused(change(steps)), full(2, 2));
    shard.done(change(vec![count("n", -2, None)]));
    assert_eq!(record(&shard, "n"), None);

    let highest = u64::MAX.to_be_bytes().to_vec();
    shard.done(change(vec![put("n", ABSENT, highest)]));
    assert_eq!(counted(&shard, "n"), u64::MAX);
    assert_eq!(
        shard.refused(change(vec![count("n", 1, None)])),
        full(u64::MAX, u64::MAX)
    );
    shard.done(change(vec![put("n", ANY, "text")]));
    assert_eq!(counted(&shard, "n"), 0);
    assert!(matches!(
        shard.refused(change(vec![count("n", 1, None)])),
        Refusal::Invalid(_)
    ));
}

#[test]
fn con_1_records_and_their_object_change_together_or_not_at_all() {
    let mut shard = TestShard::keys();
    let with = |condition, ring_version| {
        let mut stored = stored(1, 300);
        stored.stream.ring_version = ring_version;
        Command::ChangeRecords {
            bucket: BUCKET,
            changes: vec![put("image", ABSENT, "active"), count("images", 1, None)],
            object: Some(ObjectChange::Put {
                key: b"k".to_vec(),
                condition,
                object: object(NewBody::Stored(stored), tag(1)),
            }),
        }
    };
    assert_eq!(shard.refused(with(Condition::Present, 1)), Refusal::NoSuchKey);
    shard.done(Command::RaiseFence {
        policy: PolicyId(0),
        ring_version: 2,
    });
    assert_eq!(
        shard.refused(with(Condition::Absent, 1)),
        Refusal::RingRetired { fence: 2 }
    );
    shard.done(with(Condition::Absent, 2));
    assert_eq!(
        (record(&shard, "image").unwrap().value, counted(&shard, "images")),
        ("active".into(), 1)
    );
    // A record that refuses keeps the stream from being committed: it may be taken back.
    let again = shard.refused(with(Condition::Always, 2));
    assert!(matches!(again, Refusal::RecordRefused { name, .. } if name == b"image"));
}

#[test]
fn a_bucket_with_records_is_not_empty_and_a_sealed_one_has_none() {
    let mut shard = TestShard::keys();
    let seal = || Command::SealBucket { bucket: BUCKET };
    shard.done(put_inline(b"k", b"x"));
    shard.done(change(vec![put("\u{0}", ANY, Bytes::new())]));
    shard.done(delete(b"k", VersionSelector::Latest));
    assert_eq!(shard.refused(seal()), Refusal::BucketNotEmpty);
    shard.done(change(vec![remove("\u{0}", ANY)]));
    shard.done(seal());
    assert_eq!(shard.refused(change(vec![put("a", ANY, "1")])), Refusal::NoSuchBucket);
    assert_eq!(shard.refused(change(Vec::new())), Refusal::NoSuchBucket);
    let (bucket, name) = (BUCKET, b"a".to_vec());
    let one = answer(&shard.rows, &Query::BucketRecord { bucket, name }).unwrap();
    assert_eq!(one, Err(Refusal::NoSuchBucket));
    assert_eq!(named(&shard, &["a"]), Err(Refusal::NoSuchBucket));
}

#[test]
fn what_is_beyond_a_limit_is_invalid_and_what_reaches_it_is_not() {
    let mut shard = TestShard::keys();
    let bytes = |len| Bytes::from(vec![7; len]);
    let named = |len: usize| change(vec![put(&"n".repeat(len), ANY, "")]);
    let whole = RECORD_CHANGES_BYTES_MAX / BUCKET_RECORD_BYTES_MAX;
    let full = |more| {
        let value = |at| BUCKET_RECORD_BYTES_MAX - 1 + if at == 0 { more } else { 0 };
        let one = |at: usize| put(&at.to_string(), ANY, bytes(value(at)));
        change((0..whole).map(one).collect())
    };
    let many = |changes| change(vec![check("n", ANY); changes]);
    for allowed in [
        named(1),
        named(RECORD_NAME_BYTES_MAX),
        full(0),
        many(RECORD_CHANGES_MAX),
    ] {
        shard.done(allowed);
    }
    let large = change(vec![put("n", ANY, bytes(BUCKET_RECORD_BYTES_MAX + 1))]);
    let beyond = [
        named(0),
        named(RECORD_NAME_BYTES_MAX + 1),
        large,
        full(1),
        many(RECORD_CHANGES_MAX + 1),
    ];
    for command in beyond {
        assert!(matches!(shard.refused(command), Refusal::Invalid(_)));
    }
    let mut system = TestShard::new(ShardKind::System);
    assert!(matches!(system.refused(many(1)), Refusal::Invalid(_)));
}

#[test]
fn records_come_as_they_were_named_and_large_ones_four_at_a_time() {
    const LARGE: usize = BUCKET_RECORD_BYTES_MAX;
    let mut shard = TestShard::keys();
    shard.done(change(vec![
        put("a", ANY, "1"),
        put("b", ANY, "22"),
        put("large", ANY, vec![7; LARGE]),
    ]));
    assert_eq!(named(&shard, &["b", "none", "a"]), Ok(vec![Some(2), None, Some(1)]));
    assert_eq!(named(&shard, &["large"; 5]), Ok(vec![Some(LARGE); 4]));
    assert_eq!(named(&shard, &vec!["a"; PAGE_MAX]), Ok(vec![Some(1); PAGE_MAX]));
    let too_many = named(&shard, &vec!["a"; PAGE_MAX + 1]);
    assert!(matches!(too_many, Err(Refusal::Invalid(_))));
}

#[test]
fn a_page_of_large_records_is_short_and_says_that_there_are_more() {
    let mut shard = TestShard::keys();
    for number in 0..40 {
        let value = vec![7; BUCKET_RECORD_BYTES_MAX];
        shard.done(change(vec![put(&format!("{number:02}"), ANY, value)]));
    }
    let (mut after, mut seen, mut pages) = (None, 0, 0);
    loop {
        let query = Query::BucketRecords {
            bucket: BUCKET,
            prefix: Vec::new(),
            after,
            limit: 100,
        };
        let Found::BucketRecords { records, more } = answer(&shard.rows, &query).unwrap().unwrap() else {
            panic!("records are found")
        };
        assert!(!records.is_empty());
        (seen, pages) = (seen + records.len(), pages + 1);
        after = records.last().map(|(name, _)| name.clone());
        if !more {
            break;
        }
    }
    assert!(seen == 40 && pages > 1, "{seen} records on {pages} pages");
}
