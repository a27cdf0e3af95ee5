//! Decides the next step for one VM, as a pure function of its desired and observed state.
//!
//! The function is called again after every step, so a step that a kill interrupted at any point is detected and completed.
//!
//! - Only [`Next::Start`] starts a domain, and it first requests permission. A domain that already exists is never started.
//! - A disk is removed only if the VM's row says `deleted`, or by an operation in the [`Journal`].
//! - A VM that powered off by itself is not restarted until a user requests it.
//! - A migration comes before all this; see `migration`.

mod journal;
mod migration;

use compute_protocol::{Event, FailureKind, Machine, Power, Reboots, StopCause, Wanted};
use serde::{Deserialize, Serialize};

pub use journal::{Entry, Journal, OperationStep, Stage};
pub use migration::{Attempt, MigrationStep};

use crate::disks::Layout;

/// Starts of one generation that end before the machine is seen running; then it has failed.
pub const STARTS_MAX: u32 = 3;

/// What is there of a machine.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// What the agent wrote down about it.
    pub record: Record,
    /// It has a folder, whatever is in it.
    pub folder: bool,
    /// It has a root disk, or was prepared to boot from a volume.
    pub disk: bool,
    /// What its domain does; none without a domain.
    pub power: Option<Power>,
    /// Why the domain is off, if libvirt knows.
    pub off: Option<OffCause>,
    /// The domain is paused because the host's disk is full, or a request to a volume failed.
    pub io_error: bool,
    /// This agent has seen it run since it started itself.
    pub seen_running: bool,
    /// Wishes older than this revision are out of date.
    pub revision_min: u64,
    /// The domain is off, and its next start continues from saved memory.
    pub saved: bool,
    /// The operation's result, or the evacuation, has been reported for this desired state.
    pub result_reported: bool,
}

impl Found {
    /// The power state to report. A guest that waits for a disk continues without another report.
    pub(crate) fn guest_power(&self) -> Power {
        match self.power {
            Some(Power::Paused) if self.io_error => Power::Running,
            power => power.unwrap_or(Power::Stopped),
        }
    }

    /// Whether the domain has a QEMU process.
    pub(crate) fn is_active(&self) -> bool {
        matches!(self.power, Some(Power::Running | Power::Paused | Power::Other))
    }
}

/// What the agent writes down about a machine, beside its disks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The generation whose start was accepted last.
    pub generation: u64,
    /// The generation that failed last; 0 when none did.
    pub failed: u64,
    /// The generation that the root disk was made for.
    pub made_for: u64,
    /// It has run with this disk.
    pub ran: bool,
    /// Where it is between two wishes.
    pub phase: Phase,
    /// Starts since it ran last.
    pub starts: u32,
    /// Reboots that are done.
    pub reboots: Reboots,
    /// Its disks.
    #[serde(flatten)]
    pub layout: Layout,
    /// Its operations.
    pub journal: Journal,
    /// Its migration, until the VM is this host's own or removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration: Option<Attempt>,
    /// The [`DEVICES_VERSION`](crate::driver::DEVICES_VERSION) of its last start; 0 under release 0.2.
    pub devices: u32,
    /// A digest of what its config drive says; empty under release 0.2.
    pub config_drive: String,
}

impl Record {
    /// Whether an agent of release 0.2 would lose track of a disk or an image by rewriting it.
    pub(crate) fn needs_new_agent(&self) -> bool {
        let Self { layout, journal, .. } = self;
        journal.current.is_some()
            || journal.previous.is_some()
            || layout.ephemeral_gib > 0
            || layout.swap_mib > 0
            || layout.root_is_volume
            || !layout.images().eq(&layout.root.base)
    }

    /// The files in the image cache that the VM needs, or may go back to.
    pub fn images(&self) -> impl Iterator<Item = String> + use<> {
        let layouts = self.journal.layouts().chain([&self.layout]);
        layouts
            .flat_map(Layout::images)
            .cloned()
            .collect::<Vec<_>>()
            .into_iter()
    }
}

/// Where a machine is between two wishes. Written before the step that the name speaks of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Nothing was started yet.
    #[default]
    New,
    /// Its start was accepted; it may run.
    Starting,
    /// It was seen running, and that was reported.
    Running,
    /// The agent asked it to go off.
    Leaving,
    /// It is off, and that was reported.
    Stopped,
    /// The agent pauses or suspends it.
    Pausing,
    /// It is paused, and that was reported.
    Paused,
    /// Its memory is saved, and that was reported.
    Suspended,
}

/// Why a domain is off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffCause {
    /// Its guest shut down.
    Shutdown,
    /// It was ended, or broke down.
    Broken,
}

/// One step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// Wait for a change.
    Rest,
    /// Wait for a change, and leave its NICs alone too.
    Wait,
    /// Continue an operation.
    Operation(OperationStep),
    /// Continue a migration.
    Migration(MigrationStep),
    /// Stop its vCPUs.
    Pause,
    /// Let them run again.
    Unpause,
    /// Save its memory, which ends the domain.
    Suspend,
    /// Remove its saved memory.
    DiscardSaved,
    /// Power it off and remove its domain, but keep its disks.
    RemoveDomain,
    /// Make its disks.
    Prepare,
    /// Ask whether it may start, and start it.
    Start,
    /// Its domain waits, paused: put its cards into their networks and let it run.
    FinishStart,
    /// Its guest waits for room on the host's disk: let it try again.
    GoOn,
    /// Ask the guest to shut down; end the domain if it does not.
    ShutDown,
    /// Press its reset button.
    Reset,
    /// Remove its domain and all its files.
    Remove,
    /// Report what is so already.
    Report(Event),
    /// This generation cannot run here.
    GiveUp(Trouble),
}

/// Why a generation is given up without a step that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// It has run, and its disk is not there.
    DiskIsGone,
    /// It ended [`STARTS_MAX`] times before it ran.
    NeverRuns,
}

impl Trouble {
    /// What its user reads.
    #[must_use]
    pub fn reason(self) -> String {
        match self {
            Self::DiskIsGone => FailureKind::DiskIsGone.reason().into(),
            Self::NeverRuns => format!("the VM exited {STARTS_MAX} times during startup"),
        }
    }
}

/// Whether a request to delete is for an earlier copy than the VM that last started here, as `generation`.
pub(crate) fn is_stale_removal(wish: &Machine, generation: u64) -> bool {
    wish.wanted == Wanted::Deleted && wish.left && wish.generation < generation
}

/// Whether the VM has files on its host that cannot be created again.
pub(crate) fn has_local_data(machine: &Machine) -> bool {
    machine.boot_volume().is_none() || machine.ephemeral_gib > 0
}

/// The next step for a machine.
#[must_use]
pub fn next(wish: &Machine, found: &Found) -> Next {
    if let Some(next) = migration::next(wish, found) {
        return next;
    }
    match wish.wanted {
        Wanted::Deleted if found.folder && is_stale_removal(wish, found.record.generation) => Next::Wait,
        Wanted::Deleted if found.folder || found.power.is_some() => Next::Remove,
        Wanted::Deleted => Next::Report(Event::Deleted),
        Wanted::Evacuated if found.power.is_some() => Next::RemoveDomain,
        Wanted::Evacuated if !found.folder => Next::Report(Event::Deleted),
        Wanted::Evacuated if found.result_reported => Next::Wait,
        Wanted::Evacuated => Next::Report(Event::Evacuated),
        Wanted::Other => Next::Rest,
        Wanted::Stopped => journal::next(wish, found).unwrap_or_else(|| stop(found)),
        _ if wish.revision < found.revision_min => Next::Rest,
        Wanted::Running => journal::next(wish, found).unwrap_or_else(|| run(wish, found)),
        Wanted::Paused | Wanted::Suspended => journal::next(wish, found).unwrap_or_else(|| hold(wish, found)),
    }
}

/// For a VM that should be paused or suspended. One that has lost its memory is not started.
fn hold(wish: &Machine, found: &Found) -> Next {
    let (phase, suspends) = (found.record.phase, wish.wanted == Wanted::Suspended);
    let (reported, event) = if suspends {
        (Phase::Suspended, Event::Suspended)
    } else {
        (Phase::Paused, Event::Paused)
    };
    match found.power {
        Some(Power::Other) => Next::Wait,
        Some(Power::Running | Power::Paused) if suspends => Next::Suspend,
        Some(Power::Running) => Next::Pause,
        Some(Power::Paused) if !matches!(phase, Phase::Pausing | Phase::Paused) => Next::Pause,
        _ if found.is_active() || found.saved => {
            if phase == reported {
                Next::Rest
            } else {
                Next::Report(event)
            }
        }
        _ if phase == Phase::Stopped => Next::Rest,
        _ if found.off == Some(OffCause::Broken) => Next::Report(Event::Stopped {
            cause: StopCause::Crashed,
        }),
        _ => Next::Report(Event::Stopped {
            cause: StopCause::Guest,
        }),
    }
}

fn run(wish: &Machine, found: &Found) -> Next {
    let record = &found.record;
    match found.power {
        // It may go on, or not, as if it were to be started.
        Some(Power::Running | Power::Paused) if record.generation != wish.generation => Next::Report(Event::Starting),
        Some(Power::Running | Power::Paused) if wish.reboots.hard > record.reboots.hard => Next::Reset,
        Some(Power::Running | Power::Paused) if wish.reboots.soft > record.reboots.soft => Next::ShutDown,
        Some(Power::Running) if record.phase != Phase::Running => Next::Report(Event::Running),
        // The supervisor of its volumes resumes it.
        Some(Power::Paused) if found.io_error && !wish.volumes.is_empty() => Next::Rest,
        // It has run, so its cards are in their networks.
        Some(Power::Paused) if found.io_error => Next::GoOn,
        Some(Power::Paused) if record.phase == Phase::Starting => Next::FinishStart,
        Some(Power::Paused) if matches!(record.phase, Phase::Pausing | Phase::Paused) => Next::Unpause,
        Some(Power::Running | Power::Paused | Power::Other) => Next::Rest,
        None | Some(Power::Absent | Power::Stopped | Power::Crashed) => run_from_off(wish, found),
    }
}

fn run_from_off(wish: &Machine, found: &Found) -> Next {
    let record = &found.record;
    if record.failed == wish.generation {
        return Next::Rest;
    }
    if found.saved && (wish.reboots.hard > record.reboots.hard || wish.reboots.soft > record.reboots.soft) {
        return Next::DiscardSaved;
    }
    if let Some(cause) = by_itself(wish, found) {
        return Next::Report(Event::Stopped { cause });
    }
    let used = wish.keeps_disk || record.ran;
    if !found.disk && used && has_local_data(wish) {
        return Next::GiveUp(Trouble::DiskIsGone);
    }
    // A process of release 0.2 may have prepared it without knowing its hardware.
    let other_hardware =
        record.phase == Phase::New && wish.hardware.or(record.layout.hardware) != record.layout.hardware;
    if !found.disk || (!used && (record.made_for != wish.generation || other_hardware)) {
        return Next::Prepare;
    }
    if record.starts >= STARTS_MAX && record.generation == wish.generation {
        return Next::GiveUp(Trouble::NeverRuns);
    }
    Next::Start
}

/// Why it went off, unless the agent or the host made it so. What the host made so is started again, and so is what somebody
/// has started or rebooted since.
fn by_itself(wish: &Machine, found: &Found) -> Option<StopCause> {
    let record = &found.record;
    let (wanted, done) = (wish.reboots, record.reboots);
    if wish.generation != record.generation || wanted.hard > done.hard || wanted.soft > done.soft {
        return None;
    }
    let cause = found.off.filter(|_| record.phase == Phase::Running)?;
    match cause {
        OffCause::Shutdown => Some(StopCause::Guest),
        OffCause::Broken => found.seen_running.then_some(StopCause::Crashed),
    }
}

fn stop(found: &Found) -> Next {
    match found.power {
        Some(Power::Running | Power::Paused | Power::Other) => Next::ShutDown,
        _ if found.saved => Next::DiscardSaved,
        None | Some(Power::Absent | Power::Stopped | Power::Crashed) if found.record.phase == Phase::Stopped => {
            Next::Rest
        }
        None | Some(Power::Absent | Power::Stopped | Power::Crashed) => Next::Report(Event::Stopped {
            cause: StopCause::Wanted,
        }),
    }
}

#[cfg(test)]
mod tests;
