use compute_protocol::{DiskFormat, Step, StepKind};
use ledger::decode;
use serde_json::json;
use uuid::Uuid;

use super::*;
use crate::schedule::Amount;
use crate::testing::server;

#[test]
fn a_row_reads_back_and_an_unknown_format_is_refused() {
    let row = server("vm");
    let bytes = encode(&row);
    assert_eq!(bytes[0], b'1');
    assert_eq!(decode::<Server>(&bytes), Ok(row));
    assert!(decode::<Server>(&[b"3", &bytes[1..]].concat()).is_err());
    assert!(decode::<Server>(b"").is_err());
}

/// What today's release writes is read by every later one: a field that is renamed or loses its default breaks this.
#[test]
fn a_row_of_the_first_release_is_read() {
    let text = json!({
        "id": Uuid::from_u128(1), "project": "p", "user": "u", "name": "vm", "hostname": "vm", "reservation": "r-1",
        "created_ms": 5, "updated_ms": 6, "state": "active", "task": "powering-off", "power": "running",
        "flavor": { "id": "1", "name": "m1.tiny", "vcpus": 1, "memory_mib": 512, "disk_gib": 1 },
        "image": { "id": Uuid::from_u128(2), "bytes": 7, "sha512": "ab", "disk_format": "qcow2" },
        "cards": [{ "port": Uuid::from_u128(3), "network": Uuid::from_u128(4), "subnet": Uuid::from_u128(5),
            "label": "private", "mac": "fa:16:3e:00:00:01", "address": "10.0.0.5" }],
        "placement": { "host": "h", "generation": 1 }, "wish": "stop",
    });
    let bytes = format!("1{text}");
    let row: Server = decode(bytes.as_bytes()).expect("it is read");
    assert_eq!(row.image.disk_format, DiskFormat::Qcow2);
    assert_eq!(json!(row.cards), text["cards"]);
    assert!(row.image.hardware.is_default());
    assert_eq!(row.wish, DesiredState::Stop);
    let took = Amount::of(&row.flavor, &row.image);
    assert_eq!(took.disk_gib, 1, "its host counts no more for it");
}

#[test]
fn the_newest_machine_is_listed_first() {
    let at = |created_ms, index| {
        let mut server = server("vm");
        (server.created_ms, server.index) = (created_ms, index);
        names::listed(&server)
    };
    assert!(at(2, 0) < at(1, 0));
    assert!(at(2, 1) < at(2, 0));
    assert!(at(2, 0) < at(1, 99));
    let server = server("vm");
    assert!(names::listed(&server).starts_with(&names::list(&server.project)));
    assert_eq!(names::id_in(&names::in_all(&server)), Some(server.id));
}

#[test]
fn names_are_read_back() {
    for part in names::Part::ALL {
        assert_eq!(names::room_in(&names::room("h-1_x", part)), Some(("h-1_x", part)));
    }
    assert_eq!(names::room_in(b"room/h/colour"), None);
}

fn action(verb: Verb, began_ms: u64) -> Action {
    Action {
        verb,
        is_extend: false,
        request: format!("req-{began_ms}"),
        user: "u".into(),
        project: "p".into(),
        began_ms,
        updated_ms: began_ms,
        ended: false,
        failed: false,
        reason: None,
        events: Vec::new(),
    }
}

fn step(kind: StepKind, began_ms: u64) -> Step {
    Step {
        kind,
        began_ms,
        ended_ms: began_ms + 1,
        error: None,
    }
}

#[test]
fn a_step_belongs_to_the_action_it_was_done_for() {
    let mut actions = Actions::default();
    actions.begin(action(Verb::Create, 10));
    actions.begin(action(Verb::Delete, 20));
    actions.add_steps("h", &[step(StepKind::FetchImage, 12), step(StepKind::Delete, 22)]);
    let events = |at: usize| {
        actions.list[at]
            .events
            .iter()
            .map(|event| event.name.as_str())
            .collect::<Vec<_>>()
    };
    assert_eq!(events(0), ["compute_fetch_image"]);
    assert_eq!(events(1), ["compute_delete_domain"]);
    actions.add_steps("h", &[step(StepKind::Delete, 22)]);
    assert_eq!(actions.list[1].events.len(), 1, "it was only said twice");
    actions.end(30, false);
    actions.add_steps("h", &[step(StepKind::Start, 40)]);
    assert_eq!(actions.list[1].events.len(), 1, "the host did it of its own accord");
}

/// A machine that is rebooted for years keeps a row that fits into a record.
#[test]
fn old_actions_go() {
    let mut actions = Actions::default();
    let mut failed = step(StepKind::Reboot, 0);
    failed.error = Some("\"\n".repeat(500));
    for at in (0..1000).map(|at| at * 100) {
        actions.begin(action(Verb::Reboot, at));
        let nth = |n| Step {
            began_ms: at + n,
            ended_ms: at + n,
            ..failed.clone()
        };
        let steps: Vec<_> = (0..32).map(nth).collect();
        actions.add_steps("a-host-with-a-name-of-some-length", &steps);
        actions.fail(at, &"\"".repeat(1000));
    }
    assert_eq!(actions.list.last().map(|action| action.began_ms), Some(99_900));
    let bytes = encode(&actions).len();
    assert!(bytes < 256 << 10, "{bytes}");
}
