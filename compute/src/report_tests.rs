use compute_protocol::Reboots;
use uuid::Uuid;

use super::*;
use crate::desired_state::{Action, wished};
use crate::testing::{running as run, server};

fn report(generation: u64, event: Event) -> Report {
    Report {
        agent: Uuid::nil(),
        machine: Uuid::from_u128(0x11),
        generation,
        event,
        reboots: Reboots::default(),
        steps: Vec::new(),
        names: Vec::new(),
    }
}

fn after(server: &Server, event: Event) -> Server {
    let generation = server.placement.as_ref().map_or(0, |placement| placement.generation);
    match reported(server, "h", &report(generation, event), 99) {
        Outcome::Changed(after) => *after,
        Outcome::Known => server.clone(),
        other => panic!("{other:?}"),
    }
}

fn off(cause: StopCause) -> Event {
    Event::Stopped { cause }
}

#[test]
fn a_start_is_accepted_for_this_host_and_generation_alone() {
    let new = server("vm");
    let started = after(&new, Event::Starting);
    assert!(started.placement.as_ref().is_some_and(|placement| placement.started));
    assert_eq!(reported(&started, "h", &report(1, Event::Starting), 99), Outcome::Known);
    for (host, generation) in [("other", 1), ("h", 0), ("h", 2)] {
        let outcome = reported(&new, host, &report(generation, Event::Starting), 99);
        assert!(matches!(outcome, Outcome::Refused(_)), "{host} {generation}");
    }
    for action in [Action::Stop, Action::Delete] {
        let unwanted = wished(&run("vm"), action, 5).expect("it is allowed");
        let outcome = reported(&unwanted, "h", &report(1, Event::Starting), 99);
        assert!(matches!(outcome, Outcome::Refused(_)), "{action:?}");
    }
}

#[test]
fn a_machine_becomes_active_once_and_a_second_report_changes_nothing() {
    let active = after(&after(&server("vm"), Event::Starting), Event::Running);
    assert_eq!(
        (active.state, active.task, active.launched_ms),
        (VmState::Active, None, Some(99))
    );
    assert_eq!(reported(&active, "h", &report(1, Event::Running), 200), Outcome::Known);
}

#[test]
fn a_guest_that_shuts_down_stays_off() {
    for cause in [StopCause::Guest, StopCause::Crashed] {
        let off = after(&run("vm"), off(cause));
        assert_eq!(
            (off.state, off.wish),
            (VmState::Stopped, DesiredState::Stop),
            "{cause:?}"
        );
    }
}

/// The host repeats a report until it was answered: the second one may come after the user has started the machine.
#[test]
fn a_late_report_does_not_undo_a_start() {
    let off_itself = after(&run("vm"), off(StopCause::Guest));
    let started = wished(&off_itself, Action::Start, 5).expect("it is allowed");
    let late = reported(&started, "h", &report(1, off(StopCause::Guest)), 99);
    assert!(matches!(late, Outcome::Refused(_)), "{late:?}");
    assert_eq!(after(&started, Event::Running).state, VmState::Active);
}

/// A user can request the reboot after the VM went off and before its host has reported that.
#[test]
fn a_late_report_does_not_undo_a_reboot() {
    for action in [Action::RebootSoft, Action::RebootHard] {
        for cause in [StopCause::Guest, StopCause::Crashed] {
            let rebooting = wished(&run("vm"), action, 5).expect("it is allowed");
            let mut stopped = report(1, off(cause));
            let late = reported(&rebooting, "h", &stopped, 99);
            assert!(matches!(late, Outcome::Refused(_)), "{action:?} {cause:?}: {late:?}");

            stopped.reboots = rebooting.reboots;
            let Outcome::Changed(after) = reported(&rebooting, "h", &stopped, 99) else {
                panic!("it went off after the reboot");
            };
            assert_eq!((after.state, after.task), (VmState::Stopped, None));
        }
    }
}

#[test]
fn a_vm_that_must_stop_does_not_wait_for_its_reboot() {
    let mut rebooting = wished(&run("vm"), Action::RebootHard, 5).expect("it is allowed");
    rebooting.wish = DesiredState::Stop;
    let stopped = after(&rebooting, off(StopCause::Wanted));
    assert_eq!((stopped.state, stopped.task), (VmState::Stopped, None));
}

#[test]
fn a_reboot_ends_when_it_was_counted() {
    let rebooting = wished(&run("vm"), Action::RebootSoft, 5).expect("it is allowed");
    assert_eq!(after(&rebooting, Event::Running).task, Some(TaskState::Rebooting));
    let mut done = report(1, Event::Running);
    done.reboots.soft = 1;
    let Outcome::Changed(after) = reported(&rebooting, "h", &done, 99) else {
        panic!("it was rebooted");
    };
    assert_eq!((after.state, after.task), (VmState::Active, None));
}

#[test]
fn three_tries_and_then_the_reason() {
    let failed = |again| Event::Failed {
        reason: "the disk is full".into(),
        again,
    };
    let mut machine = server("vm");
    for _ in 1..TRIES_MAX {
        let Outcome::Again(again) = reported(&machine, "h", &report(1, failed(true)), 99) else {
            panic!("it is tried again");
        };
        machine = *again;
    }
    let given_up = after(&machine, failed(true));
    assert_eq!((given_up.state, given_up.task), (VmState::Error, None));
    assert_eq!(
        given_up.fault.as_ref().map(|fault| fault.message.as_str()),
        Some("the disk is full")
    );
    let outcome = reported(&given_up, "h", &report(1, Event::Starting), 99);
    assert!(matches!(outcome, Outcome::Refused(_)), "what has failed is not started");
    // What another try cannot mend has none.
    assert_eq!(after(&server("vm"), failed(false)).state, VmState::Error);
    // It is off, and its user still reads why.
    assert_eq!(after(&given_up, off(StopCause::Wanted)).state, VmState::Error);
}

#[test]
fn what_its_user_has_tried_again_after_a_failure_has_three_tries_too() {
    let failed = |again| Event::Failed {
        reason: "the disk is full".into(),
        again,
    };
    let given_up = after(&server("vm"), failed(false));
    let rebooted = wished(&given_up, Action::RebootHard, 5).expect("it is allowed");
    let Outcome::Again(again) = reported(&rebooted, "h", &report(2, failed(true)), 99) else {
        panic!("it is tried again");
    };
    let started = after(&again, Event::Starting);
    assert_eq!(after(&started, Event::Running).state, VmState::Active);
}

#[test]
fn only_what_is_to_be_deleted_goes() {
    let outcome = reported(&run("vm"), "h", &report(1, Event::Deleted), 99);
    assert!(matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
    let deleting = wished(&run("vm"), Action::Delete, 5).expect("it is allowed");
    assert_eq!(reported(&deleting, "h", &report(1, Event::Deleted), 99), Outcome::Gone);
    assert_eq!(after(&deleting, Event::Running).task, Some(TaskState::Deleting));
    let failed = Event::Failed {
        reason: "x".into(),
        again: true,
    };
    assert_eq!(reported(&deleting, "h", &report(1, failed), 99), Outcome::Known);
}

#[test]
fn a_guests_first_password_stays() {
    let post = |server: &Server, password: &str| {
        let password = password.to_owned();
        reported(server, "h", &report(0, Event::Password { password }), 5)
    };
    let Outcome::Changed(server) = post(&crate::testing::server("vm"), "first") else {
        panic!("it was not stored");
    };
    assert_eq!(server.guest_password.as_deref(), Some("first"));
    assert_eq!(post(&server, "first"), Outcome::Known);
    assert!(matches!(post(&server, "second"), Outcome::Refused(_)));
}
