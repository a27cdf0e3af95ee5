//! The progress of a VM's current operation, and the results of earlier ones. The journal is part of the VM's record.
//!
//! ```text
//! rebuild, resize, rescue, unrescue    Prepare -> Install -> Start -> CleanUp -> result
//!   if Install or Start fails                             -> Restore -> CleanUp -> result
//! revert                               Restore -> Start -> CleanUp -> result
//! snapshot, confirm                    Prepare -> CleanUp -> result
//! ```
//! Each stage is persisted before its work begins, and that work is safe to repeat.

use compute_protocol::{Event, Machine, Operation, OperationKind, Power, Wanted};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Found, Next, STARTS_MAX, Trouble};
use crate::disks::Layout;

const RESULTS_MAX: usize = 32;
const TOO_OLD: &str = "the request is older than the VM's latest changes, so the host did not repeat it";
const WITHDRAWN: &str = "the request was withdrawn";

/// The operations of one VM.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Journal {
    /// The unfinished one.
    pub current: Option<Entry>,
    /// What the VM can go back to: during an operation, and after a resize until it is confirmed.
    pub previous: Option<Layout>,
    /// The oldest first.
    results: Vec<Outcome>,
    /// The latest request among those that no longer fit into `results`.
    forgotten_ms: Option<u64>,
}

/// An unfinished operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    #[serde(flatten)]
    outcome: Outcome,
    pub(crate) is_snapshot: bool,
    /// The work that is due.
    pub stage: Stage,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Outcome {
    id: Uuid,
    requested_ms: u64,
    failure: Option<String>,
}

/// A part of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "name", rename_all = "snake_case")]
pub enum Stage {
    /// All that leaves the VM's disks alone: fetch images and stage new disks, or copy and upload a snapshot.
    Prepare,
    /// Put the staged disks in place.
    Install {
        /// What the VM has afterwards.
        layout: Box<Layout>,
    },
    /// Put the previous disks back.
    Restore,
    /// Start the VM, if it should run.
    Start,
    /// Remove what is no longer needed.
    CleanUp,
}

/// One step of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationStep {
    /// Enter it into the journal.
    Begin(Operation),
    /// Do this stage's work. For [`Stage::Start`], only note that it is over.
    Run(Stage),
    /// Give it up for this reason.
    Fail(String),
}

impl Journal {
    pub(crate) fn layouts(&self) -> impl Iterator<Item = &Layout> {
        let staged = match self.current.as_ref().map(|entry| &entry.stage) {
            Some(Stage::Install { layout }) => Some(&**layout),
            _ => None,
        };
        self.previous.iter().chain(staged)
    }

    /// What the unfinished operation does, unless the compute service has withdrawn it.
    pub(crate) fn kind<'a>(&self, machine: &'a Machine) -> Option<&'a OperationKind> {
        let (entry, operation) = self.current.as_ref().zip(machine.operation.as_ref())?;
        (entry.outcome.id == operation.id).then_some(&operation.kind)
    }

    pub(crate) fn begin(&mut self, operation: &Operation) {
        let is_snapshot = matches!(operation.kind, OperationKind::Snapshot { .. });
        let reverts = operation.kind == OperationKind::RevertResize;
        if !is_snapshot && !reverts && operation.kind != OperationKind::Other {
            self.previous = None;
        }
        self.current = Some(Entry {
            outcome: Outcome {
                id: operation.id,
                requested_ms: operation.requested_ms,
                failure: None,
            },
            is_snapshot,
            stage: if reverts { Stage::Restore } else { Stage::Prepare },
        });
    }

    pub(crate) fn advance(&mut self, stage: Stage) {
        if let Some(entry) = &mut self.current {
            entry.stage = stage;
        }
    }

    pub(crate) fn fail(&mut self, reason: String) {
        if let Some(entry) = &mut self.current {
            entry.outcome.failure = Some(reason);
            entry.stage = if entry.stage == Stage::Prepare {
                Stage::CleanUp
            } else {
                Stage::Restore
            };
        }
    }

    /// `forgotten_ms` may come from a clock that was ahead, so a request that is newer than all results counts as new.
    fn may_have_forgotten(&self, requested_ms: u64) -> bool {
        let is_newest = self.results.iter().all(|outcome| outcome.requested_ms < requested_ms);
        self.forgotten_ms
            .is_some_and(|forgotten_ms| requested_ms == forgotten_ms || (requested_ms < forgotten_ms && !is_newest))
    }

    pub(crate) fn finish(&mut self) {
        self.results.extend(self.current.take().map(|entry| entry.outcome));
        if self.results.len() > RESULTS_MAX {
            self.forgotten_ms = self.forgotten_ms.max(Some(self.results.remove(0).requested_ms));
        }
    }
}

/// The next step, if an operation is requested or unfinished.
pub(super) fn next(machine: &Machine, found: &Found) -> Option<Next> {
    let journal = &found.record.journal;
    if let Some(entry) = &journal.current {
        return Some(proceed(machine, found, entry));
    }
    let operation = machine.operation.as_ref()?;
    let (id, power) = (operation.id, found.guest_power());
    let failure = match journal.results.iter().find(|outcome| outcome.id == id) {
        Some(outcome) => outcome.failure.clone(),
        None if journal.may_have_forgotten(operation.requested_ms) => Some(TOO_OLD.into()),
        None => return Some(Next::Operation(OperationStep::Begin(operation.clone()))),
    };
    Some(match failure {
        // After a failure, this state describes a VM that does not exist.
        _ if found.result_reported => Next::Wait,
        Some(reason) => Next::Report(Event::OperationFailed { id, reason, power }),
        None => Next::Report(Event::OperationDone { id, power }),
    })
}

fn proceed(machine: &Machine, found: &Found, entry: &Entry) -> Next {
    let kind = found.record.journal.kind(machine);
    let needs_off = match entry.stage {
        Stage::Prepare => kind == Some(&OperationKind::Resize),
        Stage::Install { .. } | Stage::Restore => true,
        Stage::Start | Stage::CleanUp => false,
    };
    let starts = kind.is_some() && machine.wanted == Wanted::Running && entry.outcome.failure.is_none();
    let reversible = match entry.stage {
        Stage::Prepare | Stage::Install { .. } => true,
        // After a start, the guest may have written to its new disks.
        Stage::Start => found.record.starts == 0 && found.record.journal.previous.is_some(),
        Stage::Restore | Stage::CleanUp => false,
    };
    match entry.stage {
        _ if kind.is_none() && reversible => Next::Operation(OperationStep::Fail(WITHDRAWN.into())),
        _ if needs_off && found.is_active() => Next::ShutDown,
        _ if needs_off && found.saved => Next::DiscardSaved,
        Stage::Start if starts && found.guest_power() != Power::Running => match found.power {
            Some(Power::Paused) => Next::FinishStart,
            Some(Power::Other) => Next::Wait,
            _ if found.record.starts >= STARTS_MAX => Next::GiveUp(Trouble::NeverRuns),
            _ => Next::Start,
        },
        _ => Next::Operation(OperationStep::Run(entry.stage.clone())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rebuild(requested_ms: u64) -> Operation {
        Operation {
            id: Uuid::from_u128(requested_ms.into()),
            requested_ms,
            kind: OperationKind::Rebuild,
        }
    }

    #[test]
    fn a_clock_that_was_ahead_blocks_no_later_request() {
        let mut found = Found::default();
        for time in [9000].into_iter().chain(0..50) {
            found.record.journal.begin(&rebuild(time));
            found.record.journal.finish();
        }
        for (time, begins) in [(9000, false), (3, false), (50, true)] {
            let machine = Machine {
                operation: Some(rebuild(time)),
                ..crate::wishes::machine(1)
            };
            assert_eq!(
                matches!(next(&machine, &found), Some(Next::Operation(_))),
                begins,
                "{time}"
            );
        }
    }

    #[test]
    fn no_rebuild_from_a_backup_of_any_age_begins_again() {
        let mut found = Found::default();
        for number in 0..100 {
            found.record.journal.begin(&rebuild(number));
            found.record.journal.finish();
        }
        assert_eq!(found.record.journal.results.len(), RESULTS_MAX);
        for number in 0..=100 {
            let machine = Machine {
                operation: Some(rebuild(number)),
                ..crate::wishes::machine(1)
            };
            assert_eq!(
                matches!(next(&machine, &found), Some(Next::Report(_))),
                number < 100,
                "{number}"
            );
        }
    }
}
