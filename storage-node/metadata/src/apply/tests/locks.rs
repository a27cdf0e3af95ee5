//! Object lock by AWS's rules, the clocks that end a retention, and the bytes that store it (LOCK-1).

use super::multipart::{KEY, UPLOAD, complete, listed, part};
use super::{BUCKET, START_MS, TestShard, delete, invariants, object, put_inline, stored, tag, write_id};
use crate::command::{Command, Condition, CopyChanges, NewBody, NewUpload, ObjectChange};
use crate::extensions::Extensions;
use crate::lock::Mode::{Compliance, Governance};
use crate::lock::{BucketLock, LockChange, LockRefusal, Mode, ObjectLock, Period, Retention};
use crate::model::VersionSelector::{Id, Latest, Null};
use crate::model::{Attributes, ObjectRow, VersionSelector, Versioning};
use crate::reply::{Done, Refusal};
use crate::{DAY_MS, codec, read};

const PROTECTED: Refusal = Refusal::Lock(LockRefusal::Protected);
const UNTIL_MS: u64 = START_MS + 10 * DAY_MS;
const UNLOCKED: ObjectLock = ObjectLock {
    retention: None,
    legal_hold: None,
};
const HELD: ObjectLock = ObjectLock {
    legal_hold: Some(true),
    ..UNLOCKED
};

impl TestShard {
    /// Lets time pass without an outage.
    pub(super) fn run_until(&mut self, until_ms: u64) {
        while self.now_ms < until_ms {
            self.now_ms = until_ms.min(self.now_ms + DAY_MS);
            self.done(Command::Tick);
        }
    }
}

pub(super) fn pair(name: &str, value: &str) -> Attributes {
    vec![(name.to_owned(), value.to_owned())]
}

pub(super) fn retained(mode: Mode, until_ms: u64) -> ObjectLock {
    ObjectLock {
        retention: Some(Retention { mode, until_ms }),
        ..UNLOCKED
    }
}

pub(super) fn versioning(versioning: Versioning) -> Command {
    Command::SetVersioning {
        bucket: BUCKET,
        versioning,
    }
}

fn configure(default: Option<(Mode, Period)>) -> Command {
    let (bucket, name) = (BUCKET, "object-lock".to_owned());
    let document = Some(codec::encode_row(&BucketLock { default }));
    Command::SetDocument { bucket, name, document }
}

pub(super) fn locked_bucket() -> TestShard {
    let mut shard = TestShard::keys();
    shard.done(versioning(Versioning::Enabled));
    shard.done(configure(None));
    shard
}

pub(super) fn latest(shard: &TestShard) -> ObjectRow {
    read::current(&shard.rows, BUCKET, KEY).unwrap().unwrap()
}

pub(super) fn change(version: VersionSelector, change: LockChange, bypass_governance: bool, clock_ms: u64) -> Command {
    Command::ChangeLock {
        bucket: BUCKET,
        key: KEY.to_vec(),
        version,
        change,
        bypass_governance,
        clock_ms,
    }
}

pub(super) fn set_tags(version: VersionSelector, tags: Attributes) -> Command {
    Command::SetTags {
        bucket: BUCKET,
        key: KEY.to_vec(),
        version,
        tags,
    }
}

pub(super) fn set_attributes(attributes: Attributes) -> Command {
    Command::SetMetadata {
        bucket: BUCKET,
        key: KEY.to_vec(),
        attributes,
        user: Vec::new(),
    }
}

fn remove(version: VersionSelector, bypass_governance: bool, clock_ms: u64) -> Command {
    Command::DeleteRetained {
        bucket: BUCKET,
        key: KEY.to_vec(),
        version,
        condition: Condition::Always,
        bypass_governance,
        clock_ms,
    }
}

/// A put, a copy and a multipart upload, each of which writes a version of `KEY`.
fn writes(lock: ObjectLock, attributes: Attributes) -> [Vec<Command>; 3] {
    let extensions = Extensions::default().with_lock(lock);
    let mut object = object(NewBody::Stored(stored(2, 200)), tag(2));
    (object.attributes, object.extensions) = (attributes.clone(), extensions.clone());
    let put = Command::PutObject {
        bucket: BUCKET,
        key: KEY.to_vec(),
        condition: Condition::Always,
        object,
    };
    let copy = Command::CopyObject {
        source_bucket: BUCKET,
        source_key: KEY.to_vec(),
        source_version: Latest,
        source_condition: Condition::Always,
        bucket: BUCKET,
        key: KEY.to_vec(),
        condition: Condition::Always,
        changes: CopyChanges {
            metadata: Some((attributes.clone(), Vec::new())),
            tags: None,
            extensions: extensions.clone(),
        },
        owner: String::new(),
    };
    let create = Command::CreateExtendedUpload {
        bucket: BUCKET,
        key: KEY.to_vec(),
        upload: UPLOAD,
        owner: String::new(),
        new: NewUpload {
            attributes,
            extensions,
            ..NewUpload::default()
        },
    };
    [
        vec![put],
        vec![copy],
        vec![create, part(1, 3, 300), complete(vec![listed(1, 3)])],
    ]
}

fn with_version(lock: ObjectLock) -> (TestShard, VersionSelector) {
    let mut shard = locked_bucket();
    shard.done(super::put_stream(KEY, 1, 100));
    shard.done(change(Latest, LockChange::Retention(lock.retention), false, START_MS));
    if let Some(is_on) = lock.legal_hold {
        shard.done(change(Latest, LockChange::LegalHold(is_on), false, START_MS));
    }
    let version = Id(latest(&shard).seq);
    (shard, version)
}

#[test]
fn lock_1_no_command_removes_or_changes_a_protected_version() {
    for lock in [retained(Compliance, UNTIL_MS), retained(Governance, UNTIL_MS), HELD] {
        let (mut shard, version) = with_version(lock);
        let (bucket, before) = (BUCKET, latest(&shard));
        let post = Command::PostObject {
            bucket,
            key: KEY.to_vec(),
            attributes: pair("content-encoding", "gzip"),
            user: Vec::new(),
            kept: Vec::new(),
        };
        assert_eq!(shard.refused(post), PROTECTED);
        assert_eq!(shard.refused(set_attributes(Vec::new())), PROTECTED);
        let with_records = Command::ChangeRecords {
            bucket,
            changes: Vec::new(),
            object: Some(ObjectChange::Delete {
                key: KEY.to_vec(),
                version,
                condition: Condition::Always,
                owner: String::new(),
            }),
        };
        let marked = Command::DeleteMarked {
            bucket,
            key: KEY.to_vec(),
            attribute: before.attributes[0].clone(),
            owner: String::new(),
        };
        let condemn = Command::Condemn {
            writes: vec![write_id(1)],
        };
        let allowed = [
            delete(KEY, Latest),
            delete(KEY, Null),
            remove(Latest, true, u64::MAX),
            marked,
            condemn,
        ];
        for commands in allowed
            .map(|one| vec![one])
            .into_iter()
            .chain(writes(UNLOCKED, Vec::new()))
        {
            let mut shard = shard.clone();
            for command in commands {
                shard.done(command);
            }
            for command in [
                delete(KEY, version),
                remove(version, false, u64::MAX),
                with_records.clone(),
            ] {
                assert_eq!(shard.refused(command), PROTECTED);
            }
            assert_eq!(shard.refused(Command::SealBucket { bucket }), Refusal::BucketNotEmpty);
            let after = read::select(&shard.rows, bucket, KEY, version).unwrap().unwrap();
            assert_eq!(after.row.object(), Some(&before), "LOCK-1");
            shard.done(set_tags(version, pair("tags", "may change")));
            assert_eq!(shard.refused(delete(KEY, version)), PROTECTED);
            invariants::check(&shard.rows);
        }
    }
}

#[test]
fn lock_1_object_lock_needs_versioning_and_neither_is_turned_off() {
    let mut shard = TestShard::keys();
    shard.done(put_inline(KEY, b"null"));
    for next in [Versioning::Suspended, Versioning::Enabled] {
        assert!(matches!(shard.refused(configure(None)), Refusal::InvalidBucketState(_)));
        shard.done(versioning(next));
    }
    let hold = change(Null, LockChange::LegalHold(true), false, START_MS);
    for commands in writes(HELD, Vec::new()).into_iter().chain([vec![hold.clone()]]) {
        assert_eq!(
            shard.refused(commands[0].clone()),
            Refusal::Lock(LockRefusal::NotEnabled)
        );
    }
    shard.done(configure(None));
    shard.done(hold);
    assert_eq!(shard.refused(delete(KEY, Null)), PROTECTED);
    shard.refused(versioning(Versioning::Suspended));
    shard.refused(versioning(Versioning::Off));
    for document in [None, Some(bytes::Bytes::new())] {
        shard.refused(Command::SetDocument {
            bucket: BUCKET,
            name: "object-lock".to_owned(),
            document: document.clone(),
        });
        shard.refused(Command::SwapDocument {
            bucket: BUCKET,
            name: "object-lock".to_owned(),
            expect: Some(codec::encode_row(&BucketLock::default())),
            document,
        });
    }
}

#[test]
fn lock_1_a_new_version_gets_its_own_retention_or_the_default_but_not_its_sources() {
    let written_ms = START_MS + 1000;
    let days = |days: u64| retained(Compliance, written_ms + days * DAY_MS);
    let own = retained(Governance, written_ms + 1);
    for (period, requested, expected) in [
        (None, UNLOCKED, UNLOCKED),
        (Some(Period::Days(3)), UNLOCKED, days(3)),
        (Some(Period::Years(4)), UNLOCKED, days(1461)),
        (Some(Period::Days(3)), own, own),
        (
            Some(Period::Days(3)),
            HELD,
            ObjectLock {
                legal_hold: Some(true),
                ..days(3)
            },
        ),
    ] {
        for mut commands in writes(requested, Vec::new()) {
            let (mut shard, _) = with_version(HELD);
            let last = commands.pop().unwrap();
            for command in commands {
                shard.done(command);
            }
            shard.done(configure(period.map(|period| (Compliance, period))));
            shard.now_ms = written_ms;
            shard.done(last.clone());
            shard.done(configure(None));
            assert_eq!(latest(&shard).extensions.lock(), expected, "{last:?}");
        }
    }
}

#[test]
fn lock_1_content_that_could_change_or_disappear_is_refused() {
    let (mut shard, _) = with_version(UNLOCKED);
    for name in ["swift/slo", "swift/dlo", "swift/symlink", "x-delete-at"] {
        let post = vec![set_attributes(pair(name, "1"))];
        for commands in writes(UNLOCKED, pair(name, "1")).into_iter().chain([post]) {
            assert_eq!(
                shard.refused(commands[0].clone()),
                Refusal::Lock(LockRefusal::Unprotectable)
            );
        }
    }
}

#[test]
fn lock_1_a_retention_is_only_extended_unless_it_is_bypassed_or_over() {
    for (mode, other) in [(Compliance, Governance), (Governance, Compliance)] {
        for (bypass, now_ms, is_free) in [
            (false, UNTIL_MS - 1, false),
            (true, UNTIL_MS - 1, mode == Governance),
            (false, UNTIL_MS, true),
        ] {
            let old = retained(mode, UNTIL_MS);
            let (mut shard, version) = with_version(old);
            shard.run_until(now_ms);
            for (new, is_allowed) in [
                (old, true),
                (retained(mode, UNTIL_MS + 1), true),
                (retained(mode, UNTIL_MS - 1), is_free),
                (retained(other, UNTIL_MS + 1), is_free),
                (UNLOCKED, is_free),
            ] {
                let mut shard = shard.clone();
                let reply = shard.run(change(version, LockChange::Retention(new.retention), bypass, now_ms));
                let expected = if is_allowed {
                    (Ok(Done::Ok), new)
                } else {
                    (Err(PROTECTED), old)
                };
                assert_eq!(
                    (reply, latest(&shard).extensions.lock()),
                    expected,
                    "{new:?} {bypass} {now_ms}"
                );
            }
            for is_held in [true, false] {
                shard.done(change(version, LockChange::LegalHold(is_held), false, now_ms));
                let refusal = shard.run(remove(version, bypass, now_ms)).err();
                assert_eq!(
                    refusal,
                    (is_held || !is_free).then_some(PROTECTED),
                    "{mode:?} {bypass} {now_ms}"
                );
            }
        }
    }
}

/// Whether a command that is sent at `clock_ms` could end the version or its retention.
fn is_over(shard: &TestShard, version: VersionSelector, clock_ms: u64) -> bool {
    let lift = change(version, LockChange::Retention(None), true, clock_ms);
    let [removed, lifted] = [remove(version, true, clock_ms), lift].map(|command| shard.clone().run(command).is_ok());
    assert_eq!(removed, lifted);
    removed
}

#[test]
fn lock_1_after_an_outage_of_more_than_a_day_locks_hold_until_the_clock_is_accepted() {
    for (outage_ms, is_believed) in [(DAY_MS, true), (DAY_MS + 1, false)] {
        let (mut shard, version) = with_version(retained(Compliance, UNTIL_MS));
        shard.now_ms += outage_ms;
        shard.done(Command::Tick);
        shard.run_until(UNTIL_MS);
        let stopped_at_ms = |shard: &TestShard| read::clock_guard(&shard.rows).unwrap().stopped_at_ms();
        assert_eq!(stopped_at_ms(&shard), (!is_believed).then_some(START_MS));
        assert_eq!(is_over(&shard, version, UNTIL_MS), is_believed);
        shard.done(Command::AcceptClock { clock_ms: UNTIL_MS });
        assert_eq!(stopped_at_ms(&shard), None);
        assert!(is_over(&shard, version, UNTIL_MS));
        assert!(!is_over(&shard, version, UNTIL_MS - 1), "the clocks must agree");
    }
}

#[test]
fn lock_1_neither_a_jump_nor_a_second_one_while_shard_time_is_ahead_ends_a_retention() {
    let (mut shard, version) = with_version(retained(Compliance, UNTIL_MS));
    let wrong_ms = START_MS + 365 * DAY_MS;
    shard.now_ms = wrong_ms;
    assert!(!is_over(&shard, version, wrong_ms), "in the entry that jumps");
    shard.done(Command::AcceptClock { clock_ms: START_MS });
    assert!(!is_over(&shard, version, START_MS), "with corrected clocks");
    assert!(
        !is_over(&shard, version, wrong_ms),
        "after a jump that shard time does not show"
    );
    let mut further = shard.clone();
    further.now_ms += 365 * DAY_MS;
    assert!(!is_over(&further, version, further.now_ms));
    // Shard time that is ahead advances five days in ten.
    shard.run_until(wrong_ms + 5 * DAY_MS - 1);
    assert!(!is_over(&shard, version, wrong_ms));
    shard.now_ms += 1;
    assert!(is_over(&shard, version, UNTIL_MS));
}

#[test]
fn extensions_and_the_buckets_document_keep_their_bytes() {
    let mut changes = CopyChanges::default();
    assert_eq!(codec::encode_row(&changes)[..], [1, 0, 0], "as in release 0.2");
    changes.tags = Some(Vec::new());
    assert_eq!(codec::encode_row(&changes)[..], [1, 0, 1, 0], "as in release 0.2");
    changes.extensions = Extensions::default().with_lock(retained(Compliance, 5));
    assert_eq!(codec::encode_row(&changes)[..], [1, 0, 2, 1, 0, 1, 1, 4, 1, 1, 5, 0]);
    for (default, bytes) in [
        (None, vec![1_u8, 0]),
        (Some((Governance, Period::Days(30))), vec![1, 1, 0, 0, 30]),
        (Some((Compliance, Period::Years(7))), vec![1, 1, 1, 1, 7]),
    ] {
        assert_eq!(codec::encode_row(&BucketLock { default }), bytes);
    }
}

#[test]
fn an_unknown_extension_survives_changes_of_its_row() {
    let unknown = [1_u8, 1, 99, 2, 0xab, 0xcd];
    let (mut shard, version) = with_version(UNLOCKED);
    let mut row = latest(&shard);
    row.extensions = codec::decode_row(&unknown).unwrap();
    shard.rows.write(vec![crate::rows::RowChange {
        family: crate::rows::Family::Current,
        key: crate::keys::current(BUCKET, KEY),
        value: Some(codec::encode_row(&row)),
    }]);
    shard.done(set_tags(version, pair("a", "b")));
    shard.done(set_attributes(Vec::new()));
    for lock in [retained(Governance, UNTIL_MS), UNLOCKED] {
        shard.done(change(version, LockChange::Retention(lock.retention), true, START_MS));
    }
    assert_eq!(codec::encode_row(&latest(&shard).extensions)[..], unknown);
}
