//! Lifecycle passes: what expires when by AWS's rules, and what changes between a page's query and its command.

use super::locks::{change, latest, locked_bucket, pair, retained, set_attributes, set_tags, versioning};
use super::multipart::{KEY, complete, create, listed, part};
use super::{BUCKET, START_MS, TestShard, delete, invariants, put_inline, put_stream};
use crate::command::{Command, Expire};
use crate::lifecycle::Action::{AbortUploadsAfter, ExpireAfter, ExpireAt, ExpireLoneMarkers, ExpireNoncurrent};
use crate::lifecycle::Predicate::{LargerThan, Prefix, SmallerThan, Tag};
use crate::lifecycle::{Action, FilterForm, PAGE_ROWS, Pass, Predicate, Rule, Rules, scan};
use crate::lock::{LockChange, Mode};
use crate::model::VersionSelector::{Id, Latest};
use crate::model::Versioning::{Enabled, Off, Suspended};
use crate::reply::{Done, Refusal};
use crate::{DAY_MS, codec, read};

const PAGES_MAX: usize = 30;

/// The tests begin at 08:00 UTC of day 0, so an age of one day is rounded up to midnight 2.
pub(super) fn midnight(day: u64) -> u64 {
    (START_MS / DAY_MS + day) * DAY_MS
}

fn noncurrent(keep: Option<u8>) -> Action {
    ExpireNoncurrent { days: 1, keep }
}

pub(super) fn rule(filter: Vec<Predicate>, action: Action) -> Rule {
    Rule {
        id: "r".to_owned(),
        enabled: true,
        form: FilterForm::And,
        filter,
        actions: vec![action],
    }
}

pub(super) fn set_rules(rules: Vec<Rule>) -> Command {
    let (bucket, name) = (BUCKET, "lifecycle".to_owned());
    let rules = Rules {
        rules,
        minimum_size_varies: false,
    };
    let document = (!rules.rules.is_empty()).then(|| codec::encode_row(&rules));
    Command::SetDocument { bucket, name, document }
}

pub(super) fn set_action(action: Action) -> Command {
    set_rules(vec![rule(Vec::new(), action)])
}

/// Writes `KEY`: `p` is a put, `d` a deletion, `u` an unfinished upload, and `.` a day's pause.
fn write(shard: &mut TestShard, history: &str) {
    for event in history.chars() {
        match event {
            'p' => drop(shard.done(put_inline(KEY, b"data"))),
            'd' => drop(shard.done(delete(KEY, Latest))),
            'u' => drop([create(None), part(1, 1, 100)].map(|command| shard.done(command))),
            _ => shard.run_until(shard.now_ms + DAY_MS),
        }
    }
}

fn saved_pass(shard: &TestShard) -> Option<Pass> {
    scan::passes(&shard.rows, None)
        .unwrap()
        .buckets
        .pop()
        .map(|(_, pass)| pass)
}

/// The command of a worker that knows only what the shard has saved, as after a crash.
fn next_page(shard: &TestShard) -> Expire {
    let pass = saved_pass(shard).unwrap();
    let page = scan::page(
        &shard.rows,
        BUCKET,
        &pass.cursor.unwrap_or_default(),
        shard.now_ms,
        DAY_MS,
        &super::classes::mapped(),
    )
    .unwrap();
    Expire {
        bucket: BUCKET,
        step: pass.step,
        candidates: page.expired.into_iter().map(|one| (one.key, one.target)).collect(),
        next: page.next,
        clock_ms: shard.now_ms,
        day_ms: DAY_MS,
        classes: super::classes::mapped(),
    }
}

fn expire(shard: &mut TestShard, page: Expire) -> u32 {
    match shard.run(Command::Expire(page)) {
        Ok(Done::Expired { count, .. }) => count,
        Err(Refusal::PreconditionFailed) => 0,
        other => panic!("{other:?}"),
    }
}

/// Runs a whole pass, and returns how much has expired.
pub(super) fn pass_at(shard: &mut TestShard, at_ms: u64) -> u32 {
    shard.run_until(at_ms);
    let mut count = 0;
    for _ in 0..PAGES_MAX {
        let page = next_page(shard);
        count += expire(shard, page);
        if saved_pass(shard).unwrap().cursor.is_none() {
            invariants::check(&shard.rows);
            return count;
        }
    }
    panic!("the pass does not end");
}

/// Current objects, other versions and markers, and uploads.
fn counts(shard: &TestShard) -> [u64; 3] {
    let totals = read::bucket_totals(&shard.rows, BUCKET).unwrap();
    [totals.objects, totals.noncurrent, totals.uploads]
}

#[test]
fn each_action_begins_at_its_midnight_and_removes_nothing_else() {
    for (state, history, action, day, left) in [
        (Off, "pu", ExpireAfter(3), 4, [0, 0, 1]),
        (Off, "p.p", ExpireAfter(1), 3, [0, 0, 0]),
        (Off, "p", ExpireAt(midnight(1)), 1, [0, 0, 0]),
        (Enabled, "pp", ExpireAfter(1), 2, [0, 3, 0]),
        (Suspended, "p", ExpireAfter(1), 2, [0, 1, 0]),
        (Enabled, "d", ExpireAfter(1), 2, [0, 0, 0]),
        (Enabled, "p...p", noncurrent(None), 5, [1, 0, 0]),
        (Enabled, "pp.p", noncurrent(None), 2, [1, 1, 0]),
        (Enabled, "p.d", noncurrent(None), 3, [0, 1, 0]),
        (Enabled, "pdp", noncurrent(None), 2, [1, 0, 0]),
        (Enabled, "ppp", noncurrent(Some(2)), 2, [1, 2, 0]),
        (Enabled, "pppp", noncurrent(Some(2)), 2, [1, 2, 0]),
        (Enabled, "pppd", noncurrent(Some(2)), 2, [0, 3, 0]),
        (Enabled, "pdp", noncurrent(Some(1)), 2, [1, 2, 0]),
        (Off, "pu", AbortUploadsAfter(2), 3, [1, 0, 0]),
    ] {
        let mut shard = TestShard::keys();
        shard.done(versioning(state));
        write(&mut shard, history);
        shard.done(set_action(action));
        assert_eq!(pass_at(&mut shard, midnight(day) - 1), 0, "{history} {action:?}");
        let due = |now_ms| saved_pass(&shard).unwrap().due_since_ms(now_ms, DAY_MS);
        assert!(due(midnight(day)).is_some());
        pass_at(&mut shard, midnight(day));
        assert_eq!(counts(&shard), left, "{history} {action:?}");
    }
}

#[test]
fn a_delete_marker_expires_only_as_its_keys_only_version() {
    for (history, is_on, count) in [
        ("d", true, 1),
        ("d", false, 0),
        ("pd", true, 0),
        ("dp", true, 0),
        ("dd", true, 0),
    ] {
        let mut shard = locked_bucket();
        write(&mut shard, history);
        shard.done(set_action(ExpireLoneMarkers(is_on)));
        assert_eq!(pass_at(&mut shard, START_MS), count, "{history}");
    }
}

#[test]
fn an_enabled_rule_selects_what_meets_all_its_conditions() {
    let tag = |name: &str, value: &str| Tag(name.into(), value.into());
    for (filter, selects) in [
        (vec![Prefix(String::new())], true),
        (vec![Prefix("big".into())], true),
        (vec![Prefix("big/".into())], false),
        (vec![Prefix("B".into())], false),
        (vec![tag("a", "")], false),
        (vec![tag("a", "1"), tag("b", "1")], false),
        (vec![LargerThan(100)], false),
        (vec![SmallerThan(100)], false),
        (
            vec![Prefix("b".into()), tag("a", "1"), LargerThan(99), SmallerThan(101)],
            true,
        ),
    ] {
        for (action, later, enabled) in [
            (ExpireAfter(1), "", true),
            (noncurrent(None), "p", true),
            (ExpireAfter(1), "", false),
        ] {
            let mut shard = locked_bucket();
            shard.done(put_stream(KEY, 1, 100));
            shard.done(set_tags(Latest, pair("a", "1")));
            write(&mut shard, later);
            let tested = Rule {
                enabled,
                ..rule(filter.clone(), action)
            };
            shard.done(set_rules(vec![rule(Vec::new(), ExpireAfter(9)), tested]));
            assert_eq!(
                pass_at(&mut shard, midnight(2)),
                u32::from(selects && enabled),
                "{filter:?} {action:?}"
            );
        }
    }
}

#[test]
fn a_large_object_is_not_selected_by_the_size_of_its_manifest() {
    let mut shard = TestShard::keys();
    write(&mut shard, "p");
    shard.done(set_attributes(pair("swift/slo", "1")));
    shard.done(set_rules(vec![rule(vec![SmallerThan(100)], ExpireAfter(1))]));
    assert_eq!(pass_at(&mut shard, midnight(2)), 0);
}

#[test]
fn one_pass_covers_all_pages_of_overlapping_and_separate_prefixes() {
    let mut shard = TestShard::keys();
    for (prefix, count) in [("a", 2 * PAGE_ROWS + 1), ("b", 3), ("c", PAGE_ROWS)] {
        for number in 0..count {
            shard.done(put_inline(format!("{prefix}{number}").as_bytes(), b""));
        }
    }
    let rules = ["c", "a1", "a"].map(|prefix| rule(vec![Prefix(prefix.into())], ExpireAfter(1)));
    shard.done(set_rules(rules.into()));
    pass_at(&mut shard, midnight(2));
    assert_eq!(counts(&shard), [3, 0, 0]);
}

#[test]
fn one_pass_keeps_exactly_the_newest_of_several_pages_of_versions() {
    let (mut shard, mut versions) = (locked_bucket(), Vec::new());
    for _ in 0..2 * PAGE_ROWS + 2 {
        write(&mut shard, "p");
        versions.push(Id(latest(&shard).seq));
    }
    for keep in [None, Some(1), Some(100)] {
        let mut shard = shard.clone();
        shard.done(set_action(noncurrent(keep)));
        pass_at(&mut shard, midnight(2));
        for (newer, version) in versions.iter().rev().enumerate() {
            let found = read::select(&shard.rows, BUCKET, KEY, *version).unwrap();
            assert_eq!(
                found.is_some(),
                newer <= usize::from(keep.unwrap_or(0)),
                "{keep:?} {newer}"
            );
        }
    }
}

#[test]
fn lock_1_nothing_expires_that_has_changed_since_it_was_chosen() {
    let mut shard = locked_bucket();
    let [old, middle, new] = ["up", "p", "p"].map(|history| {
        write(&mut shard, history);
        shard.done(set_tags(Latest, pair("a", "1")));
        Id(latest(&shard).seq)
    });
    shard.run_until(midnight(2));
    let tagged = |action| rule(vec![Tag("a".into(), "1".into())], action);
    let (current, oldest) = (tagged(ExpireAfter(1)), tagged(noncurrent(Some(1))));
    let (dated, upload) = (rule(Vec::new(), ExpireAt(0)), rule(Vec::new(), AbortUploadsAfter(1)));
    let retention = LockChange::Retention(retained(Mode::Governance, midnight(3)).retention);
    for (rule, meanwhile) in [
        (&dated, put_inline(KEY, b"newer")),
        (&current, delete(KEY, new)),
        (&current, set_tags(new, Vec::new())),
        (&current, set_action(ExpireAfter(2))),
        (&current, set_rules(Vec::new())),
        (&oldest, set_tags(old, Vec::new())),
        (&oldest, delete(KEY, middle)),
        (&oldest, delete(KEY, new)),
        (&oldest, change(old, LockChange::LegalHold(true), false, 0)),
        (&oldest, change(old, retention, false, 0)),
        (&upload, complete(vec![listed(1, 1)])),
    ] {
        let mut shard = shard.clone();
        shard.done(set_rules(vec![rule.clone()]));
        let page = next_page(&shard);
        assert_eq!(expire(&mut shard.clone(), page.clone()), 1, "{rule:?}");
        shard.done(meanwhile.clone());
        let before = counts(&shard);
        assert_eq!((expire(&mut shard, page), counts(&shard)), (0, before), "{meanwhile:?}");
    }
}

#[test]
fn lock_1_a_retained_version_gets_a_marker_and_expires_only_after_its_retention() {
    let mut shard = locked_bucket();
    write(&mut shard, "p");
    let retention = LockChange::Retention(retained(Mode::Governance, midnight(9)).retention);
    shard.done(change(Latest, retention, false, 0));
    shard.done(set_rules(vec![
        rule(Vec::new(), ExpireAfter(1)),
        rule(Vec::new(), noncurrent(None)),
    ]));
    for (at_ms, left) in [
        (midnight(2), 2),
        (midnight(9) - 1, 2),
        (midnight(9), 1),
        (midnight(10), 0),
    ] {
        pass_at(&mut shard, at_ms);
        assert_eq!(counts(&shard), [0, left, 0]);
    }
}

#[test]
fn lock_1_after_a_jump_objects_age_only_by_accepted_clocks() {
    for (accepted_ms, count) in [(None, 0), (Some(START_MS), 0), (Some(midnight(9)), 1)] {
        let mut shard = TestShard::keys();
        write(&mut shard, "p");
        shard.done(set_action(ExpireAfter(1)));
        shard.now_ms = midnight(9);
        shard.done(accepted_ms.map_or(Command::Tick, |clock_ms| Command::AcceptClock { clock_ms }));
        let page = next_page(&shard);
        assert_eq!(expire(&mut shard, page), count, "{accepted_ms:?}");
    }
}

#[test]
fn a_second_worker_neither_repeats_a_page_nor_takes_the_pass_back() {
    let mut shard = locked_bucket();
    write(&mut shard, "p..");
    shard.done(set_action(ExpireAfter(1)));
    let late = next_page(&shard);
    assert_eq!(pass_at(&mut shard, midnight(2)), 1);
    assert_eq!(shard.run(Command::Expire(late)), Err(Refusal::PreconditionFailed));
    assert_eq!(counts(&shard), [0, 2, 0]);
    assert_eq!(saved_pass(&shard).unwrap().due_since_ms(midnight(3) - 1, DAY_MS), None);
}

#[test]
fn only_an_unsealed_bucket_with_rules_has_a_pass() {
    let mut shard = TestShard::keys();
    shard.done(set_action(ExpireAfter(1)));
    let late = Command::Expire(next_page(&shard));
    for (command, has_pass) in [
        (Command::SealBucket { bucket: BUCKET }, false),
        (Command::UnsealBucket { bucket: BUCKET }, true),
        (set_rules(Vec::new()), false),
    ] {
        shard.done(command);
        shard.refused(late.clone());
        assert_eq!(saved_pass(&shard).is_some(), has_pass);
    }
}

#[test]
fn the_buckets_document_keeps_its_bytes() {
    let filter = vec![
        Prefix("p".into()),
        Tag("k".into(), "v".into()),
        LargerThan(5),
        SmallerThan(6),
    ];
    let mut rule = rule(filter, ExpireAfter(7));
    rule.actions.extend([
        ExpireAt(8),
        ExpireLoneMarkers(true),
        noncurrent(Some(9)),
        AbortUploadsAfter(10),
    ]);
    let rules = Rules {
        rules: vec![rule],
        minimum_size_varies: true,
    };
    let bytes: [&[u8]; 4] = [
        &[1, 1, 1, b'r', 1, 2],
        &[4, 0, 1, b'p', 1, 1, b'k', 1, b'v', 2, 5, 3, 6],
        &[5, 0, 7, 1, 8, 2, 1, 3, 1, 1, 9, 4, 10],
        &[1],
    ];
    assert_eq!(codec::encode_row(&rules), bytes.concat());
}
