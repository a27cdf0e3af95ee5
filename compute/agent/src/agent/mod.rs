//! Tracks the desired and the existing VMs of this host, and runs one task for each.

mod plans;
mod poll;
mod processes;
mod questions;
mod rabbitmq;
mod upkeep;

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::chown;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use clock::WallClock;
use compute_protocol::bounds::MACHINES_MAX;
use compute_protocol::{HostStatistics, Machine, Observed, Power, Room, State, Wanted, plan};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use uuid::Uuid;

use crate::blocking;
use crate::compute_client::ComputeClient;
use crate::data_folder::DataFolder;
use crate::driver::{Domain, Driver};
use crate::images::Images;
use crate::machine::{Handle, tend};
use crate::networks::Networks;
use crate::networks::legacy::Legacy;
use crate::relays::Relays;

/// Machines whose disks are made, or which are started, at once: more only wait for each other's processors.
const TURNS: usize = 4;

/// What every machine's task uses.
pub struct Host {
    /// Where files lie.
    pub folder: DataFolder,
    /// Who runs machines.
    pub driver: Arc<dyn Driver>,
    /// Who makes networks.
    pub networks: Arc<Networks>,
    /// Who brings images.
    pub images: Arc<Images>,
    /// The processes that connect VMs to their volumes.
    pub relays: Relays,
    /// Who is asked and told.
    pub client: ComputeClient,
    /// What time it is.
    pub clock: Arc<dyn WallClock>,
    /// Drawn at the start.
    pub agent: Uuid,
    /// What machines can use here.
    pub room: Room,
    /// The hardware that VMs can have here.
    pub features: Vec<String>,
    /// User and group of QEMU, where known.
    pub qemu_user: Option<(u32, u32)>,
    pub(crate) statistics: tokio::sync::watch::Sender<HostStatistics>,
    pub(crate) vm_history: crate::vm_history::VmHistory,
    pub(crate) lease: crate::lease::Lease,
    pub(crate) holds: crate::holds::Holds,
    turns: Arc<Semaphore>,
    /// Somebody needs a state with new tickets.
    pub(crate) poll_anew: Notify,
}

/// The parts that [`Host`] is made of; see there.
#[allow(missing_docs, reason = "each field is described where it goes")]
pub struct Parts {
    pub folder: DataFolder,
    pub driver: Arc<dyn Driver>,
    pub networks: Arc<Networks>,
    pub images: Arc<Images>,
    pub relays: Relays,
    pub client: ComputeClient,
    pub clock: Arc<dyn WallClock>,
    pub agent: Uuid,
    pub room: Room,
    pub features: Vec<String>,
    pub qemu_user: Option<(u32, u32)>,
}

/// The machines of this host.
pub struct Agent {
    host: Arc<Host>,
    /// Locked before `strangers` where both are needed.
    machines: Mutex<BTreeMap<Uuid, Handle>>,
    /// Machines that were here when the agent started and that no state has named yet.
    strangers: Mutex<BTreeMap<Uuid, Observed>>,
    /// A state arrived that named everybody. Until then nobody is called unknown.
    told_all: AtomicBool,
    /// Locked before `machines`.
    legacy: Mutex<Legacy>,
    /// The revision that the broker announced last. A poll for an older one is repeated without waiting.
    announced: watch::Sender<u64>,
}

impl Host {
    /// Puts the parts together.
    #[must_use]
    pub fn new(mut parts: Parts) -> Arc<Self> {
        parts.features.push(compute_protocol::ACTIONS_FEATURE.into());
        parts.features.push(compute_protocol::HOLD_FEATURE.into());
        if parts.relays.is_usable() {
            parts.features.push(compute_protocol::VOLUMES_FEATURE.into());
            parts.features.push(compute_protocol::DEVICES_FEATURE.into());
        } else {
            tracing::warn!("VMs on this host get no volumes; set `runtime` to a path of at most 49 bytes");
        }
        if parts.networks.supported().is_ok() {
            parts.features.push(plan::FEATURE.into());
        }
        Arc::new(Self {
            folder: parts.folder,
            driver: parts.driver,
            networks: parts.networks,
            images: parts.images,
            relays: parts.relays,
            client: parts.client,
            clock: parts.clock,
            agent: parts.agent,
            room: parts.room,
            features: parts.features,
            qemu_user: parts.qemu_user,
            statistics: tokio::sync::watch::Sender::default(),
            vm_history: crate::vm_history::VmHistory::default(),
            lease: crate::lease::Lease::default(),
            holds: crate::holds::Holds::new(),
            turns: Arc::new(Semaphore::new(TURNS)),
            poll_anew: Notify::new(),
        })
    }

    /// Waits for one of the [`TURNS`].
    pub(crate) async fn turn(&self) -> OwnedSemaphorePermit {
        Arc::clone(&self.turns)
            .acquire_owned()
            .await
            .expect("it is never closed")
    }

    /// Lets QEMU's own user open a machine's file, also where libvirt changes no owners.
    pub(crate) fn give_to_qemu(&self, file: &Path) -> io::Result<()> {
        match self.qemu_user {
            Some((user, group)) => chown(file, Some(user), Some(group)),
            None => Ok(()),
        }
    }
}

impl Agent {
    /// Looks at what an earlier agent left here.
    ///
    /// # Errors
    /// When the folder or the driver cannot be asked.
    pub async fn new(host: Arc<Host>) -> io::Result<Arc<Self>> {
        let asked = Arc::clone(&host);
        let strangers = blocking(move || {
            // A record that cannot be read forbids this, and must not keep the other machines waiting.
            if let Err(error) = asked.images.prune() {
                tracing::warn!(%error, "cannot remove unused images");
            }
            asked.restore_lease()?;
            asked.networks.restore(&asked.folder);
            processes::restore(&asked);
            crate::statistics::begin(&asked);
            strangers(&asked)
        })
        .await?;
        Ok(Arc::new(Self {
            host,
            machines: Mutex::default(),
            strangers: Mutex::new(strangers),
            told_all: AtomicBool::new(false),
            legacy: Mutex::default(),
            announced: watch::Sender::default(),
        }))
    }

    /// Makes the host as it is wanted. Ends when it is dropped or a task panics; VMs stay as they are.
    pub async fn run(self: Arc<Self>) {
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&self.host.networks).run(Arc::clone(&self.host)));
        if self.host.networks.support.tunnel_address.is_none() {
            tasks.spawn(plans::find_tunnel_address(Arc::clone(&self.host)));
        }
        tasks.spawn(processes::follow(Arc::clone(&self)));
        tasks.spawn(upkeep::watch_domains(Arc::clone(&self)));
        tasks.spawn(crate::vm_history::keep_sampling(Arc::clone(&self.host)));
        tasks.spawn(crate::statistics::keep_sampling(Arc::clone(&self.host)));
        tasks.spawn(crate::holds::keep_undoing(Arc::clone(&self.host)));
        tasks.spawn(upkeep::tidy(Arc::clone(&self)));
        // A restart is better than an agent that no longer applies rules.
        if let Some(ended) = tasks.join_next().await {
            tracing::error!(?ended, "an agent task exited");
        }
    }

    /// Takes over what is wanted. A machine that is not named stays as it is.
    fn take(&self, state: &State) {
        let mut machines = self.machines();
        if state.revision == 0 {
            forget_revisions(&machines);
            self.told_all.store(false, Ordering::Release);
        }
        for machine in &state.machines {
            let known = machines.get(&machine.id).filter(|handle| !handle.wish.is_closed());
            if known.is_some_and(|handle| handle.wish.borrow().revision > machine.revision) {
                continue;
            }
            let hardware = known.map(|handle| handle.wish.borrow().hardware);
            // A rebuild may go back to the default.
            let hardware = hardware.filter(|_| machine.operation.is_none());
            let wish = Arc::new(Machine {
                hardware: machine.hardware.or(hardware.unwrap_or_default()),
                ..machine.clone()
            });
            match known {
                // The same again would wake it for nothing.
                Some(handle) => {
                    handle.wish.send_if_modified(|known| {
                        let news = *known != wish;
                        *known = wish;
                        news
                    });
                }
                None => {
                    machines.insert(machine.id, tend(Arc::clone(&self.host), wish));
                }
            }
            self.strangers().remove(&machine.id);
        }
        self.tend_again(&mut machines);
        machines.retain(|_, handle| !handle.wish.is_closed());
        if !state.more {
            self.told_all.store(true, Ordering::Release);
        }
    }

    /// Takes those in hand whose tasks have ended although they are wanted: one was wanted again while its task told that
    /// nothing is left of it, or the task broke down.
    fn tend_again(&self, machines: &mut BTreeMap<Uuid, Handle>) {
        for handle in machines.values_mut().filter(|handle| handle.wish.is_closed()) {
            let wish = Arc::clone(&handle.wish.borrow());
            if !matches!(wish.wanted, Wanted::Deleted | Wanted::Evacuated) {
                *handle = tend(Arc::clone(&self.host), wish);
            }
        }
    }

    /// Each machine that is here, and those among them that nobody has named.
    fn observed(&self) -> (Vec<Observed>, Vec<Uuid>) {
        let machines = self.machines();
        let strangers = self.strangers();
        let all = machines.values();
        let here = all.filter(|handle| handle.observed.borrow().power != Power::Absent);
        let known = here.clone().map(|handle| *handle.observed.borrow());
        let observed = known.chain(strangers.values().copied()).take(MACHINES_MAX).collect();
        let told = self.told_all.load(Ordering::Acquire);
        // Restored records may lack machines that were known before.
        let forgotten = here.filter(|handle| {
            let wish = handle.wish.borrow();
            wish.revision == 0 || crate::reconcile::is_stale_removal(&wish, handle.observed.borrow().generation)
        });
        let unknown = forgotten.map(|handle| handle.observed.borrow().id);
        let unknown = unknown.chain(strangers.keys().copied()).filter(|_| told);
        (observed, unknown.take(MACHINES_MAX).collect())
    }

    fn statistics(&self) -> HostStatistics {
        let is_suspended =
            |vm: &&Handle| vm.wish.borrow().wanted == Wanted::Suspended && vm.observed.borrow().power == Power::Stopped;
        HostStatistics {
            suspended_vms: self.machines().values().filter(is_suspended).count() as u32,
            ..self.host.statistics.borrow().clone()
        }
    }

    fn machines(&self) -> MutexGuard<'_, BTreeMap<Uuid, Handle>> {
        self.machines.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn legacy(&self) -> MutexGuard<'_, Legacy> {
        self.legacy.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn strangers(&self) -> MutexGuard<'_, BTreeMap<Uuid, Observed>> {
        self.strangers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The records were restored and count anew: whatever they say of a machine is newer than what is known.
fn forget_revisions(machines: &BTreeMap<Uuid, Handle>) {
    for handle in machines.values() {
        handle.wish.send_if_modified(|wish| {
            Arc::make_mut(wish).revision = 0;
            // The machine itself goes on as it is.
            false
        });
    }
}

/// Every machine with a folder or a domain.
fn strangers(host: &Host) -> io::Result<BTreeMap<Uuid, Observed>> {
    let domains: BTreeMap<Uuid, Domain> = host
        .driver
        .list()
        .map_err(io::Error::other)?
        .into_iter()
        .map(|domain| (domain.id, domain))
        .collect();
    let mut here = BTreeMap::new();
    for id in host.folder.machine_ids()?.into_iter().chain(domains.keys().copied()) {
        // One whose record cannot be read is here all the same; its own task says what is wrong.
        let record = host.folder.machine(id).record().ok().flatten().unwrap_or_default();
        let observed = Observed {
            id,
            generation: record.generation,
            power: domains.get(&id).map_or(Power::Stopped, |domain| domain.power),
            reboots: record.reboots,
        };
        here.insert(id, observed);
    }
    Ok(here)
}

#[cfg(test)]
pub(crate) mod tests;
