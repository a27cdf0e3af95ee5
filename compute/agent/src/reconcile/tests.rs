use compute_protocol::{Event, Machine, Power, Reboots, StopCause, Wanted};

use super::*;
use crate::wishes::machine;

fn wish(wanted: Wanted) -> Machine {
    Machine { wanted, ..machine(1) }
}

/// A machine that ran and was reported, and what its domain does now.
fn ran(power: Option<Power>) -> Found {
    Found {
        record: Record {
            generation: 1,
            made_for: 1,
            ran: true,
            phase: Phase::Running,
            ..Record::default()
        },
        folder: true,
        disk: true,
        power,
        seen_running: true,
        ..Found::default()
    }
}

fn in_phase(phase: Phase, power: Option<Power>) -> Found {
    let mut found = ran(power);
    found.record.phase = phase;
    found
}

/// Everything that a kill at any moment may leave.
fn everything() -> Vec<Found> {
    let powers = [
        None,
        Some(Power::Running),
        Some(Power::Paused),
        Some(Power::Stopped),
        Some(Power::Crashed),
        Some(Power::Other),
    ];
    let phases = [
        Phase::New,
        Phase::Starting,
        Phase::Running,
        Phase::Leaving,
        Phase::Stopped,
    ];
    let mut all = vec![Found::default()];
    for power in powers {
        for phase in phases {
            for off in [None, Some(OffCause::Shutdown), Some(OffCause::Broken)] {
                for (disk, seen_running) in [(true, true), (true, false), (false, true), (false, false)] {
                    let found = in_phase(phase, power);
                    all.push(Found {
                        disk,
                        seen_running,
                        off,
                        ..found
                    });
                }
            }
        }
    }
    all
}

#[test]
fn a_new_machine_gets_disks_then_asks_then_tells() {
    let wish = wish(Wanted::Running);
    assert_eq!(next(&wish, &Found::default()), Next::Prepare);
    let mut found = in_phase(Phase::New, None);
    found.record.ran = false;
    assert_eq!(next(&wish, &found), Next::Start);
    let found = in_phase(Phase::Starting, Some(Power::Running));
    assert_eq!(next(&wish, &found), Next::Report(Event::Running));
    assert_eq!(next(&wish, &ran(Some(Power::Running))), Next::Rest);
}

#[test]
fn nothing_is_removed_unless_its_row_says_deleted() {
    for found in everything() {
        for wanted in [Wanted::Running, Wanted::Stopped, Wanted::Other] {
            assert_ne!(next(&wish(wanted), &found), Next::Remove, "{wanted:?} {found:?}");
        }
        let step = next(&wish(Wanted::Deleted), &found);
        let left = found.folder || found.power.is_some();
        assert_eq!(
            step,
            if left {
                Next::Remove
            } else {
                Next::Report(Event::Deleted)
            },
            "{found:?}"
        );
    }
}

#[test]
fn a_domain_that_is_there_is_never_started() {
    for found in everything() {
        let on = matches!(found.power, Some(Power::Running | Power::Paused | Power::Other));
        let step = next(&wish(Wanted::Running), &found);
        assert!(!on || !matches!(step, Next::Start | Next::Prepare), "{found:?}");
    }
}

#[test]
fn a_start_that_was_cut_short_is_finished_where_it_stopped() {
    let wish = wish(Wanted::Running);
    assert_eq!(
        next(&wish, &in_phase(Phase::Starting, Some(Power::Paused))),
        Next::FinishStart
    );
    assert_eq!(next(&wish, &in_phase(Phase::Starting, None)), Next::Start);
    assert_eq!(
        next(&wish, &in_phase(Phase::Starting, Some(Power::Stopped))),
        Next::Start
    );
    // What runs from an earlier try needs the word for this one.
    let another = Machine {
        generation: 2,
        ..wish.clone()
    };
    assert_eq!(
        next(&another, &ran(Some(Power::Running))),
        Next::Report(Event::Starting)
    );
}

#[test]
fn a_guest_that_is_held_goes_on_by_a_reboot_or_when_there_is_room() {
    let mut wish = wish(Wanted::Running);
    // One that somebody else holds is his, until its user wants a reboot.
    let held = ran(Some(Power::Paused));
    assert_eq!(next(&wish, &held), Next::Rest);
    let waiting = |phase| Found {
        io_error: true,
        ..in_phase(phase, Some(Power::Paused))
    };
    assert_eq!(next(&wish, &waiting(Phase::Running)), Next::GoOn);
    assert_eq!(next(&wish, &waiting(Phase::Starting)), Next::GoOn);
    wish.reboots.soft = 1;
    assert_eq!(next(&wish, &held), Next::ShutDown);
    assert_eq!(next(&wish, &waiting(Phase::Running)), Next::ShutDown);
    wish.reboots.hard = 1;
    assert_eq!(next(&wish, &held), Next::Reset);
    assert_eq!(next(&wish, &waiting(Phase::Running)), Next::Reset);
}

#[test]
fn what_the_host_ended_comes_back_and_what_the_guest_ended_does_not() {
    let wish = wish(Wanted::Running);
    assert_eq!(next(&wish, &ran(None)), Next::Start);
    assert_eq!(next(&wish, &ran(Some(Power::Stopped))), Next::Start);
    let off = |off, seen_running| {
        next(
            &wish,
            &Found {
                off: Some(off),
                seen_running,
                ..ran(Some(Power::Stopped))
            },
        )
    };
    let told = |cause| Next::Report(Event::Stopped { cause });
    assert_eq!(off(OffCause::Shutdown, false), told(StopCause::Guest));
    assert_eq!(off(OffCause::Broken, true), told(StopCause::Crashed));
    assert_eq!(off(OffCause::Broken, false), Next::Start);
    // Once that is told, only a newer wish starts it.
    let mut found = in_phase(Phase::Stopped, Some(Power::Stopped));
    found.revision_min = 2;
    assert_eq!(next(&wish, &found), Next::Rest);
    assert_eq!(next(&Machine { revision: 2, ..wish }, &found), Next::Start);
}

#[test]
fn what_was_started_or_rebooted_since_a_guest_ended_itself_runs_again() {
    let off = Found {
        off: Some(OffCause::Shutdown),
        ..ran(Some(Power::Stopped))
    };
    let wish = wish(Wanted::Running);
    for reboots in [Reboots { soft: 0, hard: 1 }, Reboots { soft: 1, hard: 0 }] {
        let rebooted = Machine {
            reboots,
            ..wish.clone()
        };
        assert_eq!(next(&rebooted, &off), Next::Start);
    }
    let started = Machine { generation: 2, ..wish };
    assert_eq!(next(&started, &off), Next::Start);
}

#[test]
fn a_machine_whose_disk_is_gone_is_not_born_again() {
    let mut wish = wish(Wanted::Running);
    wish.keeps_disk = true;
    assert_eq!(next(&wish, &Found::default()), Next::GiveUp(Trouble::DiskIsGone));
    wish.keeps_disk = false;
    let found = Found {
        disk: false,
        ..ran(None)
    };
    assert_eq!(next(&wish, &found), Next::GiveUp(Trouble::DiskIsGone));
}

#[test]
fn a_restored_removal_of_a_copy_keeps_the_vm_that_came_back() {
    let mut found = ran(Some(Power::Running));
    found.record.generation = 3;
    for (left, generation, step) in [(true, 2, Next::Wait), (true, 3, Next::Remove), (false, 2, Next::Remove)] {
        let removal = Machine {
            left,
            generation,
            ..wish(Wanted::Deleted)
        };
        assert_eq!(next(&removal, &found), step, "{left} {generation}");
    }
}

#[test]
fn another_try_makes_new_disks_unless_they_were_used() {
    let wish = Machine {
        generation: 2,
        ..wish(Wanted::Running)
    };
    let mut found = in_phase(Phase::Starting, None);
    assert_eq!(next(&wish, &found), Next::Start);
    found.record.ran = false;
    assert_eq!(next(&wish, &found), Next::Prepare);
    let kept = Machine {
        keeps_disk: true,
        ..wish
    };
    assert_eq!(next(&kept, &found), Next::Start);
}

#[test]
fn a_generation_that_failed_is_not_tried_again() {
    let mut found = in_phase(Phase::Starting, None);
    found.record.failed = 1;
    assert_eq!(next(&wish(Wanted::Running), &found), Next::Rest);
    let another = Machine {
        generation: 2,
        ..wish(Wanted::Running)
    };
    assert_eq!(next(&another, &found), Next::Start);
    found.record = Record {
        starts: STARTS_MAX,
        failed: 0,
        ..found.record
    };
    assert_eq!(next(&wish(Wanted::Running), &found), Next::GiveUp(Trouble::NeverRuns));
    assert_eq!(next(&another, &found), Next::Start);
}

#[test]
fn reboots_are_done_until_they_are_as_many_as_wanted() {
    let mut wish = wish(Wanted::Running);
    let mut found = ran(Some(Power::Running));
    wish.reboots = Reboots { soft: 1, hard: 0 };
    assert_eq!(next(&wish, &found), Next::ShutDown);
    wish.reboots.hard = 1;
    assert_eq!(next(&wish, &found), Next::Reset);
    found.record.reboots = wish.reboots;
    assert_eq!(next(&wish, &found), Next::Rest);
    // On its way down for a reboot, and cut short.
    found.record.phase = Phase::Leaving;
    found.record.reboots = Reboots { soft: 0, hard: 1 };
    assert_eq!(next(&wish, &found), Next::ShutDown);
    assert_eq!(
        next(&wish, &in_phase(Phase::Leaving, Some(Power::Stopped))),
        Next::Start
    );
}

#[test]
fn a_machine_that_should_be_off_is_told_once() {
    let wish = wish(Wanted::Stopped);
    assert_eq!(next(&wish, &ran(Some(Power::Running))), Next::ShutDown);
    assert_eq!(next(&wish, &ran(Some(Power::Paused))), Next::ShutDown);
    let told = Next::Report(Event::Stopped {
        cause: StopCause::Wanted,
    });
    assert_eq!(next(&wish, &in_phase(Phase::Leaving, Some(Power::Stopped))), told);
    assert_eq!(next(&wish, &Found::default()), told);
    assert_eq!(next(&wish, &in_phase(Phase::Stopped, Some(Power::Stopped))), Next::Rest);
}

#[test]
fn disks_are_made_again_for_other_hardware_only_before_the_first_start() {
    let mut wish = crate::wishes::machine(1);
    wish.hardware.firmware = compute_protocol::Firmware::Uefi;
    let mut found = Found {
        disk: true,
        ..Found::default()
    };
    found.record.made_for = wish.generation;
    assert_eq!(next(&wish, &found), Next::Prepare);
    found.record.phase = Phase::Starting;
    assert_eq!(next(&wish, &found), Next::Start);
    (found.record.phase, found.record.layout.hardware) = (Phase::New, wish.hardware);
    assert_eq!(next(&wish, &found), Next::Start);
}

#[test]
fn a_destination_never_runs_the_vm_and_replaces_only_disks_that_it_has_sent_away() {
    use compute_protocol::migration::{Migration, Role, Stage};
    let migration = Migration {
        id: uuid::Uuid::max(),
        role: Role::Destination,
        is_live: true,
        aborts: false,
        pauses: false,
    };
    let incoming = |generation| Machine {
        migration: Some(migration),
        generation,
        ..machine(1)
    };
    let receives = Next::Migration(MigrationStep::Receive(migration));
    for found in everything() {
        match next(&incoming(2), &found) {
            Next::Report(Event::Migration {
                stage: Stage::Failed { .. },
                ..
            })
            | Next::Wait => {}
            step => assert!(step == receives && !found.disk && !found.is_active(), "{found:?}"),
        }
    }
    let mut sent = ran(Some(Power::Stopped));
    sent.record.migration = Some(Attempt {
        id: uuid::Uuid::nil(),
        is_source: true,
        result: Some(Stage::Sent),
    });
    assert_eq!(next(&incoming(2), &sent), receives);
    assert_ne!(next(&incoming(1), &sent), receives);
}
