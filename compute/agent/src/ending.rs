//! Stops all VMs of this host, for `halo down`. Guests get a shutdown request and are powered off after a timeout. Only files
//! remain.
//!
//! The agent does not report this to the compute service. The desired state stays "running", so the next agent restarts the VMs.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use std::{fmt, io};

use compute_protocol::Power;
use uuid::Uuid;

use crate::data_folder::{DataFolder, MachineFolder};
use crate::driver::{Driver, DriverError};
use crate::networks::Datapath;
use crate::reconcile::{Phase, Record};

/// How long guests may take to shut down.
pub const SHUT_DOWN_MAX: Duration = Duration::from_secs(30);
/// How often the power button is pressed meanwhile.
const PRESS_EVERY: Duration = Duration::from_secs(10);
/// How often to look.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Why something is left.
#[derive(Debug, thiserror::Error)]
pub enum EndError {
    /// Of the machines.
    #[error(transparent)]
    Driver(#[from] DriverError),
    /// Of the networks.
    #[error(transparent)]
    Network(#[from] datapath::Error),
}

/// What happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ended {
    /// Machines that shut down.
    pub shut_down: usize,
    /// Machines whose power was taken.
    pub ended: usize,
}

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "VMs shut down: {}", self.shut_down)?;
        if self.ended > 0 {
            write!(
                f,
                "; powered off because they did not shut down in time: {}",
                self.ended
            )?;
        }
        Ok(())
    }
}

/// Ends all machines and networks. No agent may run meanwhile. Blocks.
///
/// # Errors
/// When something is left; it can be called again.
pub fn end_all(
    folder: &DataFolder,
    driver: &dyn Driver,
    networks: &dyn Datapath,
    longest: Duration,
) -> Result<Ended, EndError> {
    let all: BTreeSet<Uuid> = driver.list()?.iter().map(|domain| domain.id).collect();
    for id in &all {
        if let Err(error) = crate::holds::undo(driver, &folder.machine(*id), *id) {
            tracing::warn!(machine = %id, cause = error.to_string(), "cannot resume or thaw the guest; stopping it anyway");
        }
        // A paused guest cannot shut down. If this fails, it is powered off later.
        if matches!(folder.machine(*id).record(), Ok(Some(record)) if record.phase == Phase::Paused) {
            let _ = driver.resume(*id);
        }
        // A damaged record or a full disk must not keep machines on.
        if let Err(error) = note_leaving(&folder.machine(*id)) {
            tracing::warn!(machine = %id, %error, "cannot update the VM's record; stopping the VM anyway");
        }
    }
    let running = running(driver)?.len();
    let left = shut_down(driver, longest)?;
    for id in &left {
        driver.destroy(*id)?;
    }
    for id in all {
        // A suspended VM's memory would go with its domain.
        if !driver.is_saved(id)? {
            driver.undefine(id)?;
        }
    }
    networks.close()?;
    Ok(Ended {
        shut_down: running.saturating_sub(left.len()),
        ended: left.len(),
    })
}

/// Otherwise the next agent would believe that the guest shut itself down for good, should this one break off.
fn note_leaving(machine: &MachineFolder) -> io::Result<()> {
    match machine.record()? {
        Some(record) if record.phase == Phase::Running => machine.keep(&Record {
            phase: Phase::Leaving,
            ..record
        }),
        _ => Ok(()),
    }
}

/// Presses power buttons until all machines are off or the time is over; tells which are not.
fn shut_down(driver: &dyn Driver, longest: Duration) -> Result<Vec<Uuid>, DriverError> {
    let begun = Instant::now();
    let mut pressed: Option<Instant> = None;
    loop {
        let left = running(driver)?;
        if left.is_empty() || begun.elapsed() >= longest {
            return Ok(left);
        }
        if pressed.is_none_or(|pressed| pressed.elapsed() >= PRESS_EVERY) {
            for id in &left {
                // One that ended this moment refuses.
                let _ = driver.shut_down(*id);
            }
            pressed = Some(Instant::now());
        }
        // No agent resumes a guest that has to reconnect to a volume.
        for domain in driver.list()?.iter().filter(|domain| domain.io_error) {
            let _ = driver.resume(domain.id);
        }
        std::thread::sleep(LOOK_EVERY);
    }
}

fn running(driver: &dyn Driver) -> Result<Vec<Uuid>, DriverError> {
    let on = |power| !matches!(power, Power::Stopped | Power::Crashed | Power::Absent);
    let domains = driver.list()?.into_iter();
    Ok(domains
        .filter(|domain| on(domain.power))
        .map(|domain| domain.id)
        .collect())
}
