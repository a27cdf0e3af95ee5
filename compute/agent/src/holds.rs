//! Stops a guest's writes while its volumes are captured for a backup.
//!
//! ```text
//! file `frozen` -> freeze -> file `held` -> pause -> release or deadline -> resume -> `held` removed -> thaw -> `frozen` removed
//! ```
//! The empty files tell a later agent what to undo. They need no sync, because the VM does not outlive its host's cache.
//! A hold takes turns with the VM's steps, so those neither see the pause nor end it.

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use anyhow::{Context, ensure};
use compute_protocol::{HOLD_SECONDS_MAX, Power, Reply};
use futures::{StreamExt, stream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::agent::Host;
use crate::blocking;
use crate::data_folder::{MachineFolder, there};
use crate::driver::{Domain, Driver};

/// A guest that does not respond occupies one of libvirtd's 20 workers, so these two stay well below that.
const HOLDS_MAX: usize = 8;
const RETRIES_AT_ONCE: usize = 4;
const TURN_WAIT: Duration = Duration::from_secs(5);
const RETRY_EVERY: Duration = Duration::from_secs(2);
const BUSY: &str = "the VM or its host is busy; try again";
const NOT_RUNNING: &str = "the VM is not running, has rebooted or waits for a volume; try again";
const INTERRUPTED: &str = "the VM did not stay paused until its volumes were captured; try again";
const NOT_FROZEN: &str = "the guest agent failed to freeze the file systems, or took too long; check qemu-guest-agent in \
                          the guest, or stop it to back up without a freeze";
const HOST_FAILED: &str = "the host could not pause the VM; an operator can see why";

type Caller = oneshot::Sender<Reply>;

pub(crate) struct Holds {
    turns: Mutex<BTreeMap<Uuid, Weak<Semaphore>>>,
    /// By VM and hold.
    releases: Mutex<BTreeMap<(Uuid, Uuid), oneshot::Sender<Caller>>>,
    slots: Semaphore,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn refused(why: &str) -> Reply {
    Reply::Refused { why: why.to_owned() }
}

impl Holds {
    pub(crate) fn new() -> Self {
        Self {
            turns: Mutex::default(),
            releases: Mutex::default(),
            slots: Semaphore::new(HOLDS_MAX),
        }
    }

    /// Waits for the right to change a VM's power state.
    pub(crate) async fn turn(&self, vm: Uuid) -> OwnedSemaphorePermit {
        let turn = {
            let mut turns = locked(&self.turns);
            turns.retain(|_, turn| turn.strong_count() > 0);
            let turn = turns
                .get(&vm)
                .and_then(Weak::upgrade)
                .unwrap_or_else(|| Arc::new(Semaphore::new(1)));
            turns.insert(vm, Arc::downgrade(&turn));
            turn
        };
        turn.acquire_owned().await.expect("it is never closed")
    }

    pub(crate) async fn release(&self, vm: Uuid, hold: Uuid) -> Reply {
        let Some(release) = locked(&self.releases).remove(&(vm, hold)) else {
            return refused(INTERRUPTED);
        };
        let (caller, reply) = oneshot::channel();
        drop(release.send(caller));
        reply.await.unwrap_or_else(|_| refused(INTERRUPTED))
    }
}

pub(crate) async fn begin(host: &Arc<Host>, vm: Uuid, hold: Uuid) -> Reply {
    let ((caller, reply), (release, released)) = (oneshot::channel(), oneshot::channel());
    locked(&host.holds.releases).retain(|_, release| !release.is_closed());
    locked(&host.holds.releases).insert((vm, hold), release);
    tokio::spawn(run(Arc::clone(host), vm, caller, released));
    reply.await.unwrap_or_else(|_| refused(BUSY))
}

async fn run(host: Arc<Host>, vm: Uuid, caller: Caller, released: oneshot::Receiver<Caller>) {
    let turn = async { (host.holds.turn(vm).await, host.holds.slots.acquire().await) };
    let Ok(_turn) = timeout(TURN_WAIT, turn).await else {
        return;
    };
    match on_vm(&host, vm, freeze_and_pause).await {
        Ok((paused, frozen)) => {
            let held = Reply::Held {
                frozen,
                since_ms: host.clock.now_ms(),
            };
            drop(caller.send(held.clone()));
            if let Ok(Ok(caller)) = timeout(Duration::from_secs(HOLD_SECONDS_MAX), released).await {
                let now = on_vm(&host, vm, |driver, _, vm| driver.find(vm)).await;
                drop(caller.send(if now == Ok(Some(paused)) {
                    held
                } else {
                    refused(INTERRUPTED)
                }));
            }
        }
        Err(error) => {
            tracing::warn!(machine = %vm, cause = format!("{error:#}"), "cannot hold the VM for a backup");
            drop(released);
            // Without its causes, which are for operators.
            drop(caller.send(refused(&error.to_string())));
        }
    }
    if let Err(error) = on_vm(&host, vm, undo).await {
        tracing::warn!(machine = %vm, cause = error.to_string(), "cannot resume or thaw the guest yet; retrying");
    }
}

pub(crate) async fn on_vm<T: Send + 'static>(
    host: &Host,
    vm: Uuid,
    work: fn(&dyn Driver, &MachineFolder, Uuid) -> T,
) -> T {
    let (driver, folder) = (Arc::clone(&host.driver), host.folder.machine(vm));
    blocking(move || work(&*driver, &folder, vm)).await
}

/// Returns the paused domain, and whether a file system is frozen.
fn freeze_and_pause(driver: &dyn Driver, folder: &MachineFolder, vm: Uuid) -> anyhow::Result<(Domain, bool)> {
    let find = || driver.find(vm).context(HOST_FAILED)?.context(NOT_RUNNING);
    let (before, mut frozen) = (find()?, false);
    ensure!(before.power == Power::Running, NOT_RUNNING);
    if driver.has_guest_agent(vm).context(HOST_FAILED)? {
        fs::write(folder.frozen(), "").context(HOST_FAILED)?;
        frozen = driver.freeze(vm).context(NOT_FROZEN)?;
    }
    fs::write(folder.held(), "").context(HOST_FAILED)?;
    driver.pause(vm).context(HOST_FAILED)?;
    let paused = find()?;
    ensure!(
        paused.power == Power::Paused && !paused.io_error && paused.boots == before.boots,
        NOT_RUNNING
    );
    Ok((paused, frozen))
}

/// Ends the pause of a hold, and no other.
pub(crate) fn resume(driver: &dyn Driver, folder: &MachineFolder, vm: Uuid) -> anyhow::Result<()> {
    if folder.held().exists() {
        if driver.find(vm)?.is_some_and(|domain| domain.power == Power::Paused) {
            driver.resume(vm)?;
        }
        there(fs::remove_file(folder.held()))?;
    }
    Ok(())
}

/// The guest agent runs one command at a time, so a thaw succeeds only after a freeze that hung has ended.
pub(crate) fn undo(driver: &dyn Driver, folder: &MachineFolder, vm: Uuid) -> anyhow::Result<()> {
    resume(driver, folder, vm)?;
    if folder.frozen().exists() {
        match driver.find(vm)?.map(|domain| domain.power) {
            Some(Power::Running) if driver.has_guest_agent(vm)? => driver.thaw(vm)?,
            Some(Power::Stopped) if !driver.is_saved(vm)? => {}
            _ => return Ok(()),
        }
        there(fs::remove_file(folder.frozen()))?;
    }
    Ok(())
}

/// Undoes what a killed agent, an unreachable libvirtd or a slow guest has left.
pub(crate) async fn keep_undoing(host: Arc<Host>) {
    loop {
        undo_all(&host).await;
        sleep(RETRY_EVERY).await;
    }
}

async fn undo_all(host: &Host) {
    let data = host.folder.clone();
    let left = blocking(move || {
        let mut all = data.machine_ids().unwrap_or_default();
        all.retain(|vm| data.machine(*vm).held().exists() || data.machine(*vm).frozen().exists());
        // Paused VMs must not wait for guests that do not respond.
        all.sort_by_cached_key(|vm| !data.machine(*vm).held().exists());
        all
    })
    .await;
    let retry = |vm: Uuid| async move {
        if let Ok(_turn) = timeout(TURN_WAIT, host.holds.turn(vm)).await
            && let Err(error) = on_vm(host, vm, undo).await
        {
            tracing::debug!(machine = %vm, cause = error.to_string(), "cannot resume or thaw the guest yet");
        }
    };
    stream::iter(left).for_each_concurrent(RETRIES_AT_ONCE, retry).await;
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use crate::driver::memory::Memory;

    const VM: Uuid = Uuid::from_u128(0x1111);
    const HOLD: Uuid = Uuid::from_u128(1);

    fn running(guest_agent: bool) -> (tempfile::TempDir, Arc<Memory>, Arc<Host>) {
        let (place, driver) = (tempfile::tempdir().unwrap(), Arc::<Memory>::default());
        let mut plan = crate::driver::plan();
        plan.hardware.guest_agent = guest_agent;
        driver.define(&plan).unwrap();
        driver.resume(VM).unwrap();
        let host = crate::agent::tests::host(place.path(), driver.clone());
        host.folder.machine(VM).make().unwrap();
        (place, driver, host)
    }

    fn state(driver: &Memory) -> (Power, bool) {
        (driver.find(VM).unwrap().unwrap().power, driver.is_frozen(VM))
    }

    #[tokio::test(start_paused = true)]
    async fn every_hold_ends_and_only_an_unbroken_one_is_confirmed() {
        for (guest_agent, event) in [(true, ""), (false, ""), (true, "resume"), (true, "deadline")] {
            let (_place, driver, host) = running(guest_agent);
            let held = begin(&host, VM, HOLD).await;
            assert!(matches!(held, Reply::Held { frozen, .. } if frozen == guest_agent));
            assert_eq!(host.holds.release(VM, Uuid::nil()).await, refused(INTERRUPTED));
            undo_all(&host).await;
            assert_eq!(state(&driver), (Power::Paused, guest_agent));
            assert!(host.holds.turn(VM).now_or_never().is_none());
            match event {
                "resume" => driver.resume(VM).unwrap(),
                "deadline" => drop(host.holds.turn(VM).await),
                _ => {}
            }
            assert_eq!(host.holds.release(VM, HOLD).await == held, event.is_empty());
            drop(host.holds.turn(VM).await);
            assert_eq!(state(&driver), (Power::Running, false));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_agent_ends_a_hold_but_not_a_users_pause() {
        let (_place, driver, host) = running(true);
        on_vm(&host, VM, freeze_and_pause).await.unwrap();
        undo_all(&host).await;
        assert_eq!(state(&driver), (Power::Running, false));
        Memory::pause(&driver, VM, false);
        assert_eq!(begin(&host, VM, HOLD).await, refused(NOT_RUNNING));
        drop(host.holds.turn(VM).await);
        assert_eq!(state(&driver), (Power::Paused, false));
    }

    #[tokio::test(start_paused = true)]
    async fn a_freeze_that_hangs_fails_and_is_thawed_later() {
        let (_place, driver, host) = running(true);
        driver.hang_guest_agents(true);
        assert_eq!(begin(&host, VM, HOLD).await, refused(NOT_FROZEN));
        undo_all(&host).await;
        assert_eq!(state(&driver), (Power::Running, true));
        driver.hang_guest_agents(false);
        undo_all(&host).await;
        assert_eq!(state(&driver), (Power::Running, false));
    }
}
