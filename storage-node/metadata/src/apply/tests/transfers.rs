//! Imported versions, replicas between two shards, and the queues.

use ids::Seq;

use super::{BUCKET, START_MS, TestShard, delete, invariants, put_inline};
use crate::codec::encode_row;
use crate::command::{Command, Condition};
use crate::extensions::Extensions;
use crate::foreign::{
    CONFLICT, DATED_DOCUMENT, Details, Foreign, IMPORT_DOCUMENT, Origin, SUPERSEDED, Stamps, UpdateForeign, seq_at,
};
use crate::lifecycle::{Action, Cursor, FilterForm, Rule, Rules, scan};
use crate::lock::{BucketLock, LockChange, Mode, ObjectLock, Retention};
use crate::model::{ObjectRow, VersionRow, VersionSelector, Versioning};
use crate::outbox::{
    self, Destination, Entry, Item, Outcome, QueueId, QueueStep, Replication, ReplicationRule, Report, Settled,
    StoredAs,
};
use crate::query::{ListVersions, list_versions};
use crate::reply::Refusal;
use crate::rows::Family;
use crate::{DAY_MS, read};

const KEY: &[u8] = b"key";

fn set(shard: &mut TestShard, name: &str, value: &impl serde::Serialize) {
    shard.done(Command::SetDocument {
        bucket: BUCKET,
        name: name.to_owned(),
        document: Some(encode_row(value)),
    });
}

fn remote() -> Destination {
    Destination::Remote {
        name: "other".into(),
        bucket: "data".into(),
    }
}

fn queue() -> QueueId {
    remote().queue_in(BUCKET)
}

fn site(salt: u32) -> TestShard {
    let mut shard = TestShard::keys();
    shard.done(Command::SetVersioning {
        bucket: BUCKET,
        versioning: Versioning::Enabled,
    });
    set(&mut shard, BucketLock::DOCUMENT, &BucketLock::default());
    set(&mut shard, DATED_DOCUMENT, &salt);
    let rule = ReplicationRule {
        id: "all".into(),
        priority: None,
        enabled: true,
        form: FilterForm::Rule,
        prefix: None,
        tags: Vec::new(),
        destination: remote(),
        class: None,
        kms_key: None,
        delete_markers: None,
        existing_objects: None,
        criteria: Vec::new(),
    };
    set(
        &mut shard,
        Replication::DOCUMENT,
        &Replication {
            rules: vec![rule],
            ..Replication::default()
        },
    );
    shard.done(Command::Queue(queue(), QueueStep::Claim { worker: 0, lease: 0 }));
    shard
}

fn history(shard: &TestShard) -> Vec<VersionRow> {
    let page = list_versions(
        &shard.rows,
        &ListVersions {
            bucket: BUCKET,
            limit: 1000,
            ..ListVersions::default()
        },
    );
    page.unwrap()
        .entries
        .into_iter()
        .map(|(_, found)| found.into_row())
        .collect()
}

fn waiting(shard: &TestShard) -> Vec<Entry> {
    let entries = outbox::entries(&shard.rows, queue(), Seq(0), usize::MAX).unwrap();
    assert_eq!(
        outbox::queue(&shard.rows, queue()).unwrap().unwrap().state.waiting,
        entries.len() as u64
    );
    entries
}

fn as_foreign(mut command: Command, version: &Foreign, details: &Details) -> Command {
    if let Command::PutObject { condition, .. } | Command::DeleteObject { condition, .. } = &mut command {
        *condition = Condition::Foreign(Box::new(version.clone()));
    }
    if let Command::PutObject { object, .. } = &mut command {
        (object.tags, object.extensions) = (details.tags.clone(), Extensions::default().with_lock(details.lock));
    }
    command
}

fn update(version: Foreign, details: Details) -> Command {
    Command::UpdateForeign(Box::new(UpdateForeign {
        bucket: BUCKET,
        key: KEY.into(),
        version,
        details,
        bypass_governance: true,
        clock_ms: START_MS,
    }))
}

/// Returns the report, which the sender may apply later.
fn send(from: &TestShard, to: &mut TestShard, entry: &Entry) -> Command {
    let (version, command) = match &entry.item {
        Item::Object(version) => (*version, put_inline(KEY, b"x")),
        Item::Marker(marker) => (marker.selector(), delete(KEY, VersionSelector::Latest)),
        Item::Event(_) => unreachable!(),
    };
    let row = read::select(&from.rows, BUCKET, KEY, version).unwrap().unwrap().row;
    let (version, details) = (
        row.as_replica(),
        row.object().map(ObjectRow::details).unwrap_or_default(),
    );
    if let Err(refusal) = to.run(as_foreign(command, &version, &details)) {
        assert_eq!(refusal, Refusal::PreconditionFailed);
        to.done(update(version, details));
    }
    let settled = vec![Settled {
        number: entry.number,
        revision: entry.revision,
        outcome: Outcome::Stored(StoredAs::Same),
    }];
    Command::Queue(
        queue(),
        QueueStep::Report(Report {
            settled,
            ..Report::default()
        }),
    )
}

fn write(random: &mut impl FnMut(usize) -> usize, version: VersionSelector) -> Command {
    let (mode, until_ms) = (
        [Mode::Governance, Mode::Compliance][random(2)],
        START_MS + DAY_MS * (1 + random(5) as u64),
    );
    let change = [
        LockChange::LegalHold(random(2) == 0),
        LockChange::Retention(Some(Retention { mode, until_ms })),
    ][random(2)];
    let (bucket, key) = (BUCKET, KEY.into());
    match random(8) {
        0 => put_inline(KEY, b"x"),
        1 => delete(KEY, VersionSelector::Latest),
        2 | 3 => Command::SetTags {
            bucket,
            key,
            version,
            tags: vec![("tag".into(), random(100).to_string())],
        },
        _ => Command::ChangeLock {
            bucket,
            key,
            version,
            change,
            bypass_governance: true,
            clock_ms: START_MS,
        },
    }
}

#[test]
fn two_sites_end_equal_in_any_order_of_writes_deliveries_and_reports() {
    for seed in 0..60_u64 {
        let mut state = seed;
        let mut random = |below: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize % below.max(1)
        };
        let (mut one, mut other) = ((site(0), None), (site(1 << 20), None));
        for _ in 0..150 {
            if random(2) == 0 {
                std::mem::swap(&mut one, &mut other);
            }
            let (entries, versions) = (waiting(&one.0), history(&one.0));
            one.0.now_ms += random(2) as u64;
            match (random(4), entries.get(random(entries.len()))) {
                (0, Some(entry)) => one.1 = Some(send(&one.0, &mut other.0, entry)),
                (1, _) => drop(one.1.take().map(|report| one.0.done(report))),
                _ => {
                    let version = versions
                        .get(random(versions.len()))
                        .map_or(VersionSelector::Latest, VersionRow::selector);
                    let _ = one.0.run(write(&mut random, version));
                }
            }
        }
        for _ in 0..2 {
            for entry in waiting(&one.0) {
                one.0.done(send(&one.0, &mut other.0, &entry));
            }
            std::mem::swap(&mut one, &mut other);
        }
        let [ours, theirs] = [&one.0, &other.0].map(|shard| {
            invariants::check(&shard.rows);
            assert_eq!(waiting(shard), [], "seed {seed}: something echoes");
            Vec::from_iter(
                history(shard)
                    .iter()
                    .map(|row| (row.as_replica(), row.object().map(ObjectRow::details))),
            )
        });
        assert_eq!(ours, theirs, "seed {seed}");
    }
}

fn imported(id: &str, modified_ms: u64) -> Foreign {
    let origin = Origin::Import {
        run: 1,
        content: 0,
        details: 0,
    };
    Foreign {
        seq: seq_at(modified_ms),
        null: false,
        id: Some(id.into()),
        modified_ms,
        etag: None,
        origin,
        stamps: Stamps::default(),
    }
}

#[test]
fn an_import_changes_only_its_own_versions_and_only_in_its_run() {
    let (mut shard, none) = (site(0), Details::default());
    let put = |version: &Foreign| as_foreign(put_inline(KEY, b"x"), version, &none);
    let because = |why: &str| Refusal::InvalidBucketState(why.to_owned());
    let (old, new) = (
        imported("0000000000000001", START_MS - 2),
        imported("from-another-store", START_MS - 1),
    );
    assert_eq!(shard.refused(put(&old)), because(SUPERSEDED));
    set(&mut shard, IMPORT_DOCUMENT, &1_u64);
    for command in [put(&new), put_inline(KEY, b"ours"), put(&old), put(&old)] {
        shard.done(command);
    }
    let rows = history(&shard);
    assert_eq!(
        Vec::from_iter(rows[1..].iter().map(VersionRow::version_id)),
        ["from-another-store", "0000000000000001"]
    );
    assert!(
        read::select(&shard.rows, BUCKET, KEY, VersionSelector::Id(new.seq))
            .unwrap()
            .is_none(),
        "a version has one id"
    );
    for command in [
        put(&imported("would-become-current", START_MS + 5)),
        put(&imported(&rows[0].version_id(), START_MS - 5)),
        as_foreign(delete(KEY, rows[0].selector()), &old, &none),
        as_foreign(delete(KEY, old.selector()), &rows[2].as_replica(), &none),
    ] {
        assert_eq!(shard.refused(command), because(CONFLICT));
    }
    for row in &rows[1..] {
        shard.done(as_foreign(
            delete(KEY, VersionSelector::parse(&row.version_id()).unwrap()),
            &old,
            &none,
        ));
    }
    assert_eq!(
        (
            history(&shard).len(),
            waiting(&shard).len(),
            shard.rows.family(Family::Nulls).count()
        ),
        (1, 1, 0)
    );
    invariants::check(&shard.rows);
}

#[test]
fn lock_1_no_source_shortens_a_retention_in_compliance_mode() {
    let (mut shard, version) = (site(0), imported("from-another-store", START_MS));
    let lock = ObjectLock {
        retention: Some(Retention {
            mode: Mode::Compliance,
            until_ms: START_MS + DAY_MS,
        }),
        legal_hold: None,
    };
    set(&mut shard, IMPORT_DOCUMENT, &1_u64);
    shard.done(as_foreign(
        put_inline(KEY, b"x"),
        &version,
        &Details {
            lock,
            ..Details::default()
        },
    ));
    let (before, later) = (history(&shard).remove(0), seq_at(START_MS + 1).0);
    let stamps = Stamps {
        retention: later,
        metadata: later,
        ..Stamps::default()
    };
    for version in [
        version.clone(),
        Foreign {
            stamps,
            ..before.as_replica()
        },
    ] {
        shard.done(update(version.clone(), Details::default()));
        for command in [put_inline(KEY, b"other"), delete(KEY, version.selector())] {
            shard.refused(as_foreign(command, &version, &Details::default()));
        }
    }
    assert_eq!(
        history(&shard)[0].object().map(ObjectRow::details),
        before.object().map(ObjectRow::details)
    );
}

fn expire_current(shard: &mut TestShard) {
    let attribute = ("content-type".into(), "text/plain".into());
    shard.done(Command::DeleteMarked {
        bucket: BUCKET,
        key: KEY.into(),
        attribute,
        owner: String::new(),
    });
}

/// How many versions a rule for noncurrent ones deletes on day 9.
fn expired(shard: &mut TestShard) -> usize {
    let actions = vec![Action::ExpireNoncurrent { days: 1, keep: None }];
    let rule = Rule {
        id: "old".into(),
        enabled: true,
        form: FilterForm::Filter,
        filter: Vec::new(),
        actions,
    };
    set(
        shard,
        Rules::DOCUMENT,
        &Rules {
            rules: vec![rule],
            ..Rules::default()
        },
    );
    let page = |cursor: &Cursor| {
        scan::page(
            &shard.rows,
            BUCKET,
            cursor,
            START_MS + 9 * DAY_MS,
            DAY_MS,
            &Default::default(),
        )
        .unwrap()
    };
    let pages = std::iter::successors(Some(page(&Cursor::default())), |last| last.next.as_ref().map(page));
    pages.map(|page| page.expired.len()).sum()
}

fn deliver(from: &mut TestShard, to: &mut TestShard) {
    for entry in waiting(from) {
        from.done(send(from, to, &entry));
    }
}

#[test]
fn lifecycle_waits_for_a_replica_or_a_scan_and_its_delete_marker_is_not_sent() {
    let (mut shard, mut other) = (site(0), site(1));
    shard.done(put_inline(KEY, b"x"));
    expire_current(&mut shard);
    assert_eq!(
        (history(&shard).len(), waiting(&shard).len(), expired(&mut shard)),
        (2, 1, 0)
    );
    deliver(&mut shard, &mut other);
    assert_eq!(expired(&mut shard), 1);
    shard.done(Command::Queue(queue(), QueueStep::StartScan(Default::default())));
    assert_eq!(expired(&mut shard), 0);
}

#[test]
fn a_late_replica_is_not_hidden_by_lifecycle_and_older_versions_age_from_its_arrival() {
    for has_expired in [true, false] {
        let (mut shard, mut other) = (site(0), site(1));
        shard.done(put_inline(KEY, b"x"));
        deliver(&mut shard, &mut other);
        shard.done(put_inline(KEY, b"x"));
        other.now_ms += 9 * DAY_MS;
        if has_expired {
            expire_current(&mut other);
        }
        deliver(&mut shard, &mut other);
        assert_eq!(
            (history(&other)[0].seq(), expired(&mut other)),
            (history(&shard)[0].seq(), 0)
        );
    }
}

/// Removes the rules while `between` runs.
fn without_rules(shard: &mut TestShard, existing_objects: bool, between: impl FnOnce(&mut TestShard)) {
    let mut replication = Replication::of(&read::bucket_config(&shard.rows, BUCKET).unwrap()).unwrap();
    shard.done(Command::SetDocument {
        bucket: BUCKET,
        name: Replication::DOCUMENT.into(),
        document: None,
    });
    between(shard);
    replication.rules[0].existing_objects = Some(existing_objects);
    set(shard, Replication::DOCUMENT, &replication);
    let report = Command::Queue(queue(), QueueStep::Report(Report::default()));
    assert_eq!(shard.refused(report.clone()), Refusal::PreconditionFailed);
    let lease = outbox::queue(&shard.rows, queue()).unwrap().unwrap().state.lease;
    shard.done(Command::Queue(queue(), QueueStep::Claim { worker: 0, lease }));
    shard.done(report);
}

#[test]
fn a_rule_that_is_set_again_gets_a_new_worker_and_checks_completed_versions() {
    let mut shard = site(0);
    shard.done(put_inline(KEY, b"x"));
    deliver(&mut shard, &mut site(1));
    shard.done(put_inline(KEY, b"x"));
    without_rules(&mut shard, true, |_| {});
    assert_eq!(waiting(&shard).len(), 2);
}

#[test]
fn a_remote_that_orders_by_arrival_gets_the_current_version_after_an_older_one() {
    let mut shard = site(0);
    without_rules(&mut shard, false, |shard| {
        shard.done(put_inline(KEY, b"old"));
        shard.done(put_inline(KEY, b"new"));
    });
    let rows = history(&shard);
    shard.done(Command::SetTags {
        bucket: BUCKET,
        key: KEY.into(),
        version: rows[1].selector(),
        tags: vec![("a".into(), "b".into())],
    });
    let outcome = Outcome::Stored(StoredAs::Newest("theirs".into()));
    let settled = vec![Settled {
        number: waiting(&shard)[0].number,
        revision: 0,
        outcome,
    }];
    shard.done(Command::Queue(
        queue(),
        QueueStep::Report(Report {
            settled,
            ..Report::default()
        }),
    ));
    assert_eq!(waiting(&shard)[0].item, Item::of(&rows[0]));
}

#[test]
fn versions_from_before_the_replication_conflict_if_their_counters_and_dates_disagree() {
    let mut shard = TestShard::keys();
    shard.done(Command::SetVersioning {
        bucket: BUCKET,
        versioning: Versioning::Enabled,
    });
    shard.done(put_inline(b"later", b"x"));
    shard.done(put_inline(KEY, b"x"));
    set(&mut shard, DATED_DOCUMENT, &0_u32);
    let ours = history(&shard)[0].as_replica();
    for (seq, modified_ms) in [(Seq(0), ours.modified_ms + 1), (Seq(1000), ours.modified_ms - 1)] {
        let put = as_foreign(
            put_inline(KEY, b"x"),
            &Foreign {
                seq,
                modified_ms,
                ..ours.clone()
            },
            &Details::default(),
        );
        assert_eq!(shard.refused(put), Refusal::InvalidBucketState(CONFLICT.to_owned()));
    }
}
