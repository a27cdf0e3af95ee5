//! Keeps a VM's relays running, resumes its guest after a failed I/O request, and reports why the guest is waiting.
//!
//! The supervisor runs in parallel with the VM's steps, because a snapshot or a download takes minutes. It resumes only a VM that
//! QEMU paused for an I/O error, never one that its user has paused.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use compute_protocol::bounds::{REASON_BYTES_MAX, beginning};
use compute_protocol::{Event, Machine, Observed, Report, VolumeState, Wanted};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use crate::agent::Host;
use crate::blocking;
use crate::machine::{Trouble, is_on};
use crate::relay::Status;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A reconnect takes two or three resumes, and is no news for the user.
const SHORT_WAIT: Duration = Duration::from_secs(2);
const SHORT_WAIT_INTERVAL: Duration = Duration::from_millis(100);
/// For resumes that will probably fail. They are still needed: the guest may not use the volume that is unavailable.
const BLIND_RESUME_INTERVAL: Duration = Duration::from_secs(5);
const REPORT_RETRY: Duration = Duration::from_secs(2);
const FULL_DISK_FREE_BYTES: u64 = 16 << 20;

pub(in crate::machine) struct Supervisor {
    host: Arc<Host>,
    /// Locked while relays change, so that an older desired state cannot undo a newer one.
    desired: Mutex<watch::Receiver<Arc<Machine>>>,
}

/// A VM and its relays at one moment.
#[derive(Default)]
pub(in crate::machine) struct Health {
    /// By attachment.
    pub(super) relays: BTreeMap<Uuid, Status>,
    active: bool,
    io_error: bool,
    host_disk_full: bool,
}

impl Health {
    /// Why one of the VM's volumes, other than those in the state `except`, cannot be opened.
    pub(super) fn unavailable(&self, machine: &Machine, except: VolumeState) -> Option<String> {
        machine
            .volumes
            .iter()
            .filter(|volume| volume.state != except)
            .find_map(|volume| {
                let problem = problem(self.relays.get(&volume.attachment))?;
                Some(format!("volume {} is unavailable: {problem}", volume.id))
            })
    }

    /// Why the VM waits, and whether a resume should end that.
    fn wait(&self, machine: &Machine) -> Option<(String, bool)> {
        if !self.active && machine.wanted == Wanted::Running {
            return self.unavailable(machine, VolumeState::Detaching).zip(Some(false));
        }
        // A guest also needs its disks to shut down.
        if !self.io_error || !matches!(machine.wanted, Wanted::Running | Wanted::Stopped) {
            return None;
        }
        let reconnects = self.relays.values().any(|relay| relay.reachable && !relay.connected);
        Some(match self.unavailable(machine, VolumeState::Attaching) {
            Some(reason) => (reason, false),
            None if self.host_disk_full => ("the host's disk is full".into(), false),
            None if reconnects => ("the VM is reconnecting to its volumes".into(), true),
            None => (
                "a request to a volume keeps failing; an operator can see whether it is damaged".into(),
                true,
            ),
        })
    }
}

/// Why QEMU could not connect through a relay.
pub(super) fn problem(relay: Option<&Status>) -> Option<&str> {
    let problem = relay.and_then(|relay| relay.problem.as_deref());
    relay
        .is_none_or(|relay| !relay.reachable)
        .then(|| problem.unwrap_or("the host has not reached a volume server"))
}

impl Supervisor {
    pub(in crate::machine) fn new(host: Arc<Host>, desired: watch::Receiver<Arc<Machine>>) -> Arc<Self> {
        Arc::new(Self {
            host,
            desired: Mutex::new(desired),
        })
    }

    /// Starts the relays that the VM needs, and stops those that its domain no longer uses.
    pub(in crate::machine) async fn sync(self: &Arc<Self>) -> Result<Health, Trouble> {
        let supervisor = Arc::clone(self);
        let health = blocking(move || supervisor.sync_blocking()).await;
        health.map_err(|error| Trouble::Later(format!("cannot update the volumes' relays: {error}")))
    }

    fn sync_blocking(&self) -> io::Result<Health> {
        let desired = self.desired.lock().unwrap_or_else(PoisonError::into_inner);
        let (host, machine) = (&self.host, Arc::clone(&desired.borrow()));
        let (id, mut others) = (machine.id, host.relays.attachments(machine.id)?);
        let mut health = Health::default();
        if machine.volumes.is_empty() && others.is_empty() {
            return Ok(health);
        }
        if let Some(domain) = host.driver.find(id).map_err(io::Error::other)? {
            (health.active, health.io_error) = (is_on(domain.power), domain.io_error);
        }
        health.host_disk_full = health.io_error
            && rustix::fs::statvfs(host.folder.path())
                .is_ok_and(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) < FULL_DISK_FREE_BYTES);
        if health.active || machine.wanted == Wanted::Running || machine.migration.is_some_and(|one| one.is_live) {
            let servers = host.client.processes.borrow().volume_servers();
            for volume in &machine.volumes {
                host.relays.configure(id, volume, &servers, host.qemu_user)?;
                health
                    .relays
                    .insert(volume.attachment, host.relays.ensure(id, volume.attachment)?);
            }
        }
        others.retain(|attachment| !health.relays.contains_key(attachment));
        for attachment in others {
            if health.active
                && super::attachments(&host.driver.disks(id).map_err(io::Error::other)?).contains(&attachment)
            {
                health.relays.insert(attachment, host.relays.ensure(id, attachment)?);
            } else {
                host.relays.remove(id, attachment)?;
            }
        }
        Ok(health)
    }

    /// `news` wakes the VM's steps.
    pub(in crate::machine) async fn run(
        self: Arc<Self>,
        desired: watch::Receiver<Arc<Machine>>,
        observed: watch::Receiver<Observed>,
        news: Arc<Notify>,
    ) -> Infallible {
        let waiting = watch::Sender::new((0, None));
        // A report to a compute process that hangs must not delay a resume.
        let reports = self.report(waiting.subscribe(), observed);
        tokio::join!(self.supervise(desired, &waiting, &news), reports).0
    }

    async fn supervise(
        self: &Arc<Self>,
        mut desired: watch::Receiver<Arc<Machine>>,
        waiting: &watch::Sender<(u64, Option<String>)>,
        news: &Notify,
    ) -> Infallible {
        let (mut since, mut resumed, mut failing) = (None, Instant::now(), false);
        loop {
            desired.mark_unchanged();
            let health = match self.sync().await {
                Ok(health) => health,
                Err(error) => {
                    if !std::mem::replace(&mut failing, true) {
                        tracing::warn!(machine = %desired.borrow().id, %error, "retrying");
                    }
                    sleep(CHECK_INTERVAL).await;
                    continue;
                }
            };
            failing = false;
            let machine = Arc::clone(&desired.borrow());
            let (reason, promising) = health.wait(&machine).unzip();
            since = reason.as_ref().and(since.or(Some(Instant::now())));
            let is_short = since.is_some_and(|since| since.elapsed() < SHORT_WAIT);
            let is_due = since.is_some_and(|since| since.max(resumed).elapsed() >= BLIND_RESUME_INTERVAL);
            if health.io_error && (promising == Some(true) || is_due) {
                let (driver, id) = (Arc::clone(&self.host.driver), machine.id);
                let result = blocking(move || driver.resume(id)).await;
                tracing::debug!(machine = %id, ?result, "resumed after an I/O error");
                resumed = Instant::now();
                news.notify_one();
            }
            // The first value is always sent, because an earlier agent may have reported a wait.
            if !is_short && (!machine.volumes.is_empty() || reason.is_some() || waiting.borrow().1.is_some()) {
                let now = (machine.generation, reason);
                waiting.send_if_modified(|known| std::mem::replace(known, now) != *known);
            }
            let interval = match is_short {
                true => SHORT_WAIT_INTERVAL,
                false if health.relays.is_empty() => Duration::MAX,
                false => CHECK_INTERVAL,
            };
            if let Ok(Err(_)) = timeout(interval, desired.changed()).await {
                std::future::pending::<()>().await;
            }
        }
    }

    async fn report(&self, mut waiting: watch::Receiver<(u64, Option<String>)>, observed: watch::Receiver<Observed>) {
        let mut logged = None;
        while waiting.changed().await.is_ok() {
            let (generation, reason) = waiting.borrow_and_update().clone();
            let Observed { id, reboots, .. } = *observed.borrow();
            if std::mem::replace(&mut logged, reason.clone()) != reason {
                match &reason {
                    Some(reason) => tracing::warn!(machine = %id, reason, "the VM waits"),
                    None => tracing::info!(machine = %id, "the VM no longer waits"),
                }
            }
            let reason = reason.map(|reason| beginning(&reason, REASON_BYTES_MAX).to_owned());
            let report = Report {
                agent: self.host.agent,
                machine: id,
                generation,
                event: Event::Waiting { reason },
                reboots,
                steps: Vec::new(),
                names: Vec::new(),
            };
            if self.host.client.report(&report).await.is_err() {
                sleep(REPORT_RETRY).await;
                waiting.mark_changed();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wishes::{machine, volume};

    #[test]
    fn a_volume_is_told_from_a_full_disk_and_from_a_users_pause() {
        for (wanted, io_error, reachable, host_disk_full, expected) in [
            (Wanted::Running, true, false, false, Some(("is unavailable", false))),
            (Wanted::Running, true, true, true, Some(("disk is full", false))),
            (Wanted::Running, true, true, false, Some(("reconnecting", true))),
            (Wanted::Stopped, true, true, false, Some(("reconnecting", true))),
            (Wanted::Running, false, false, false, None),
            (Wanted::Paused, true, true, false, None),
            (Wanted::Suspended, true, true, false, None),
            (Wanted::Evacuated, true, true, false, None),
        ] {
            let volumes = vec![volume(1, VolumeState::Attached), volume(2, VolumeState::Attaching)];
            let relays = [(
                volumes[0].attachment,
                Status {
                    reachable,
                    ..Status::default()
                },
            )]
            .into();
            let health = Health {
                relays,
                active: true,
                io_error,
                host_disk_full,
            };
            let (reason, resumes) = health
                .wait(&Machine {
                    wanted,
                    volumes,
                    ..machine(1)
                })
                .unzip();
            assert_eq!(resumes, expected.unzip().1, "{wanted:?}");
            assert!(expected.is_none_or(|(text, _)| reason.unwrap().contains(text)));
        }
    }
}
