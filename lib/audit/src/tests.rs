use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clock::ManualClock;
use http::StatusCode;
use serde_json::{Value, json};

use super::*;
use crate::allowance::{Allowances, BURST, CALLERS_MAX};
use crate::files::Files;
use crate::queue::{QUEUE_BYTES_MAX, Queue};

const NOW_MS: u64 = 1_369_353_600_007;

fn log(level: Level) -> (AuditLog, ManualClock) {
    let clock = ManualClock::at(NOW_MS);
    (
        AuditLog(Some(Arc::new(Queue::new(level, Arc::new(clock.clone()))))),
        clock,
    )
}

fn text(log: &AuditLog) -> String {
    String::from_utf8(log.0.as_ref().expect("on").take(Duration::ZERO)).expect("UTF-8")
}

fn lines(log: &AuditLog) -> Vec<Value> {
    let text = text(log);
    text.lines()
        .map(|line| serde_json::from_str(line).expect("JSON"))
        .collect()
}

fn anonymous(log: &AuditLog, resource: &str) -> Change {
    log.trail("s3", None, None)
        .change(|| ("Delete".into(), resource.into()))
}

fn by_ann(log: &AuditLog, resource: &str) -> Change {
    let trail = log.trail("s3", Some("r1".into()), Some([192, 0, 2, 7].into()));
    let change = trail.change(|| ("Delete".into(), resource.into()));
    trail.identify(|| Actor {
        user: Some("ann".into()),
        ..Actor::default()
    });
    change
}

#[test]
fn a_line_says_who_did_what_when_and_from_where() {
    let (log, _) = log(Level::Important);
    by_ann(&log, "b/k").end(StatusCode::NO_CONTENT, None);
    let wanted = json!({
        "v": 1, "time": "2013-05-24T00:00:00.007Z", "api": "s3", "action": "Delete", "resource": "b/k", "result": "success",
        "status": 204, "user": "ann", "client": "192.0.2.7", "request": "r1",
    });
    assert_eq!(lines(&log), [wanted]);
}

#[test]
fn every_change_has_a_result_unless_it_is_discarded() {
    let (log, _) = log(Level::Important);
    by_ann(&log, "k").end(StatusCode::FORBIDDEN, Some("AccessDenied"));
    by_ann(&log, "k").end(StatusCode::NOT_FOUND, None);
    by_ann(&log, "k").end(StatusCode::OK, Some("InvalidPart"));
    by_ann(&log, "k").discard();
    drop(by_ann(&log, "k"));
    let results: Vec<Value> = lines(&log).iter().map(|line| line["result"].clone()).collect();
    assert_eq!(results, ["denied", "failed", "failed", "interrupted"]);
}

#[test]
fn the_level_decides_what_is_wanted() {
    let wanted = |log: &AuditLog| [Importance::Important, Importance::Routine].map(|importance| log.wants(importance));
    assert_eq!(wanted(&AuditLog::default()), [false, false]);
    assert_eq!(wanted(&log(AuditOptions::default().level).0), [true, false]);
    assert_eq!(wanted(&log(Level::All).0), [true, true]);
}

#[test]
fn names_stay_text_on_one_line_and_are_bounded() {
    let (log, _) = log(Level::Important);
    let name = "ü\"}\n{\"user\":\"bob\r\u{1b}[2J\u{7f}\u{85}\u{9b}\u{2028}\u{202e}.";
    by_ann(&log, name).end(StatusCode::OK, None);
    let written = text(&log);
    let line = written.strip_suffix('\n').expect("a whole line");
    assert!(line.chars().all(|c| c == 'ü' || (' '..='~').contains(&c)), "{line}");
    assert_eq!(serde_json::from_str::<Value>(line).expect("JSON")["resource"], name);
    by_ann(&log, &"€".repeat(10_000)).end(StatusCode::OK, None);
    assert_eq!(lines(&log)[0]["resource"], "€".repeat(682) + "…");
}

#[test]
fn sec_1_only_values_known_to_be_harmless_are_copied_from_documents() {
    let (log, _) = log(Level::Important);
    let details = |request: Value, response: Value| {
        let mut change = by_ann(&log, "r");
        change.describe_query([("signature", "secret"), ("policy", "gold")]);
        change.describe_request(&request);
        change.describe_response(&response);
        change.end(StatusCode::OK, None);
        lines(&log)[0]["details"].clone()
    };
    let request =
        json!({ "user": { "access_key": "secret", "id": { "a": "secret" }, "name": "bob", "password": "secret" } });
    let response = json!({ "access": "AK", "id": "7", "secret": "secret", "token": "secret" });
    let fields = ["access_key", "id", "name", "password"];
    let wanted = json!({ "access": "AK", "fields": fields, "id": "7", "name": "bob", "policy": "gold" });
    assert_eq!(details(request, response), wanted);
    let patch = json!([{ "path": "/visibility", "value": "public" }, { "path": "/key", "value": "secret" }, 7]);
    let wanted = json!({ "fields": ["visibility", "key"], "policy": "gold", "visibility": "public" });
    assert_eq!(details(patch, Value::Null), wanted);
}

#[test]
fn anonymous_refusals_cannot_flood_the_log() {
    let (log, clock) = log(Level::Important);
    for _ in 0..BURST + 5 {
        anonymous(&log, "k").end(StatusCode::FORBIDDEN, None);
    }
    by_ann(&log, "known").end(StatusCode::FORBIDDEN, None);
    anonymous(&log, "done").end(StatusCode::NO_CONTENT, None);
    let found = lines(&log);
    assert_eq!(found.len() as u64, BURST + 3);
    let notice = found.last().expect("lines");
    assert_eq!(
        (&notice["action"], &notice["details"]["count"]),
        (&json!("LinesDropped"), &json!(5))
    );
    clock.advance_ms(2000);
    for _ in 0..3 {
        anonymous(&log, "k").end(StatusCode::FORBIDDEN, None);
    }
    assert_eq!(lines(&log).iter().filter(|line| line["api"] == "s3").count(), 2);
}

#[test]
fn texts_are_bounded_as_they_are_written() {
    let (log, _) = log(Level::Important);
    for c in ['a', '"', '\n', '\u{1}', '\u{7f}', '\u{2028}'] {
        let long = c.to_string().repeat(2048);
        let mut change = by_ann(&log, &long);
        change.detail("version", long.as_str());
        change.describe_request(&json!({ long: 1 }));
        change.end(StatusCode::OK, None);
        let bytes = text(&log).len();
        assert!((2 * 2040..2 * 2048 + 400).contains(&bytes), "{c:?}: {bytes}");
    }
}

#[test]
fn a_callers_refusals_neither_flood_the_log_nor_hide_a_change() {
    let (log, _) = log(Level::Important);
    let refusals = [
        StatusCode::FORBIDDEN,
        StatusCode::NOT_FOUND,
        StatusCode::NOT_IMPLEMENTED,
    ];
    for (key, status) in refusals.into_iter().cycle().take(3000).enumerate() {
        let trail = log.trail("s3", None, None);
        trail.identify(|| Actor {
            user: Some("ann".into()),
            access_key: Some(key.to_string()),
            ..Actor::default()
        });
        trail.change(|| ("Delete".into(), "k".repeat(1500))).end(status, None);
    }
    assert_eq!(lines(&log).len() as u64, BURST / 2 + 1, "each counts twice");
    by_ann(&log, "k").end(StatusCode::FORBIDDEN, None);
    by_ann(&log, "k").end(StatusCode::NO_CONTENT, None);
    by_ann(&log, "k").end(StatusCode::SERVICE_UNAVAILABLE, None);
    drop(by_ann(&log, "k"));
    anonymous(&log, "k").end(StatusCode::UNAUTHORIZED, None);
    let statuses: Value = lines(&log).iter().map(|line| line["status"].clone()).collect();
    assert_eq!(statuses, json!([204, 503, null, 401, null]));
}

#[test]
fn mem_1_callers_beyond_the_bound_share_an_allowance_until_others_have_regained_theirs() {
    let mut allowances = Allowances::default();
    let mut takes_all = |caller: usize, now_ms| allowances.admit(Some(&caller.to_string()), 1000 << 10, now_ms);
    assert!((0..=CALLERS_MAX).all(|caller| takes_all(caller, NOW_MS)));
    assert!(!takes_all(CALLERS_MAX + 1, NOW_MS));
    assert!((1..3).all(|more| takes_all(CALLERS_MAX + more, NOW_MS + BURST * 1000)));
}

#[test]
fn mem_1_a_full_queue_drops_lines_and_says_how_many() {
    let (log, _) = log(Level::Important);
    let queue = log.0.as_ref().expect("on");
    let line = [&vec![b' '; QUEUE_BYTES_MAX / 4 - 3][..], b"{}\n"].concat();
    for _ in 0..6 {
        queue.push(&line);
    }
    let found = lines(&log);
    assert_eq!((found.len(), &found[4]["details"]["count"]), (5, &json!(2)));
}

fn all_text(path: &Path) -> String {
    oldest_first(path)
        .filter_map(|file| fs::read_to_string(file).ok())
        .collect()
}

#[test]
fn rotation_keeps_the_newest_lines_whole_and_within_the_bound() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let path = dir.path().join("audit.log");
    let numbered = |from: u32, to: u32| {
        (from..to)
            .map(|number| format!("{number:03}\n"))
            .collect::<Vec<_>>()
            .concat()
    };
    let mut files = Files::new(path.clone(), 80);
    for from in [0, 50] {
        files
            .append(&mut numbered(from, from + 50).into_bytes())
            .expect("written");
    }
    assert_eq!(all_text(&path), numbered(84, 100));
    assert_eq!(fs::read_dir(dir.path()).expect("a folder").count(), 8);
    assert_eq!(fs::metadata(&path).expect("a file").permissions().mode() & 0o777, 0o600);
    files.append(&mut b"longer than a file\n".to_vec()).expect("written");
    assert_eq!(fs::read_to_string(&path).expect("text"), "longer than a file\n");
}

#[test]
fn lines_survive_a_failed_write_a_moved_file_and_a_torn_line() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let path = dir.path().join("audit.log");
    let (mut files, mut lines) = (Files::new(path.clone(), BYTES_MIN), b"one\n".to_vec());
    fs::create_dir(&path).expect("in the way");
    assert!(files.append(&mut lines).is_err());
    fs::remove_dir(&path).expect("removed");
    files.append(&mut lines).expect("written");
    assert_eq!(all_text(&path), "one\n");
    fs::rename(&path, dir.path().join("archived")).expect("moved");
    fs::write(&path, "to").expect("written");
    files.append(&mut b"two\n".to_vec()).expect("written");
    assert_eq!(all_text(&path), "to\ntwo\n");
}

#[test]
fn a_stopping_process_writes_what_is_left_and_level_off_writes_nothing() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    for (level, wanted) in [(Level::Off, 0), (Level::Important, 100)] {
        let path = dir.path().join("new/audit.log");
        let options = AuditOptions {
            level,
            ..AuditOptions::default()
        };
        let writer = Writer::start(path.clone(), options, Arc::new(ManualClock::at(NOW_MS))).expect("a thread");
        for _ in 0..100 {
            by_ann(&writer.log(), "k").end(StatusCode::OK, None);
        }
        drop(writer);
        assert_eq!(all_text(&path).lines().count(), wanted);
    }
}
