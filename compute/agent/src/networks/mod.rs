//! Tracks the host's current network plan, and how much of it has been applied successfully.
//!
//! ```text
//! DATA/plan.json    {"version": 1, "plan": Plan, "tunnel_address": IP or null}
//! ```
//! A plan is saved before it is applied, so that a restart does not bring back a removed rule. Without a plan, the host's
//! networks stay as they are. The digest is not saved, so the service responds at once to a restarted agent.
//! Only filters that arrive during another apply take effect before they are saved.

mod apply;
mod backend;
pub(crate) mod legacy;
pub mod memory;

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use compute_protocol::Machine;
use compute_protocol::bounds::{REASON_BYTES_MAX, beginning};
use compute_protocol::plan::{Plan, Port, Request};
use datapath::{Error, Status};
use tokio::sync::watch;
use uuid::Uuid;

pub use backend::Datapath;

/// What the host can do with networks.
#[derive(Clone, Debug, Default)]
pub struct Support {
    /// Why it cannot enforce plans; empty if it can.
    pub missing: Vec<String>,
    /// From the configuration.
    pub tunnel_address: Option<Ipv4Addr>,
    /// The names of its physical networks.
    pub physical_networks: Vec<String>,
    /// Whether its kernel has 802.1Q devices.
    pub vlans: bool,
    /// What else it can do.
    pub features: Vec<String>,
}

/// The host's networks.
pub struct Networks {
    pub(crate) datapath: Arc<dyn Datapath>,
    pub(crate) support: Support,
    view: watch::Sender<View>,
    /// Held from a change until its status is published, so that an older status never replaces a newer one.
    changing: Mutex<()>,
    /// Whether the service has responded since the last apply or repair began.
    responded: AtomicBool,
}

/// The networks at one moment.
#[derive(Clone, Default)]
pub(crate) struct View {
    /// Counts the plans that this process has had; 0 without one.
    pub(crate) serial: u64,
    /// Empty unless this process got the plan from the service.
    digest: String,
    pub(crate) plan: Arc<Plan>,
    /// The last plan given to the datapath, which may have failed in part.
    applied: Arc<Plan>,
    applied_serial: u64,
    /// The plan that the datapath is getting; the same as `applied` between applies.
    applying: Arc<Plan>,
    status: Status,
    tunnel_address: Option<Ipv4Addr>,
}

/// How far a VM's port has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// The plan lacks it, or gives it to another VM.
    Unplanned,
    Planned,
    /// The datapath knows it.
    Applied,
    /// Its tap is behind its filter.
    Connected,
}

impl View {
    /// Whether the status is about the newest plan.
    pub(crate) fn is_settled(&self) -> bool {
        self.serial == self.applied_serial
    }

    /// False while the first plan is being applied.
    pub(crate) fn has_status(&self) -> bool {
        self.is_settled() || self.applied_serial > 0
    }

    /// The stage of each of the VM's ports.
    pub(crate) fn stages(&self, machine: &Machine) -> Vec<Stage> {
        machine
            .ports
            .iter()
            .map(|port| self.stage(machine.id, port.id))
            .collect()
    }

    /// Whether a migrated VM's ports and floating IPs are this host's.
    pub(crate) fn has_switched(&self, machine: &Machine) -> bool {
        self.applied_serial > 0
            && machine
                .ports
                .iter()
                .all(|port| !self.applied.arriving.contains(&port.id))
    }

    /// Whether a plan without the VM is applied.
    pub(crate) fn has_released(&self, machine: Uuid) -> bool {
        self.applied_serial > 0 && self.applied.ports.iter().all(|port| port.machine != machine)
    }

    fn stage(&self, machine: Uuid, id: Uuid) -> Stage {
        let has = |plan: &Plan| plan.ports.iter().any(|port| (port.id, port.machine) == (id, machine));
        let connected = self.status.applied.iter().any(|applied| applied.id == id);
        // A plan that is still being applied may remove a port that the newest one has again.
        match (has(&self.plan), has(&self.applied) && has(&self.applying), connected) {
            (false, ..) => Stage::Unplanned,
            (true, false, _) => Stage::Planned,
            (true, true, false) => Stage::Applied,
            (true, true, true) => Stage::Connected,
        }
    }

    /// The only port that can send from `address`. None while the address moves between ports.
    pub(crate) fn sender(&self, network: Uuid, address: Ipv4Addr) -> Option<&Port> {
        let owns = |port: &&Port| port.network == network && port.addresses.contains(&address);
        let (newest, port) = (
            self.plan.ports.iter().find(owns)?,
            self.applied.ports.iter().find(owns)?,
        );
        let mut applied = self.status.applied.iter();
        let enforced = applied.any(|applied| (applied.id, applied.generation) == (port.id, port.generation));
        (enforced && newest.machine == port.machine).then_some(newest)
    }
}

impl Networks {
    /// Networks without a plan.
    #[must_use]
    pub fn new(datapath: Arc<dyn Datapath>, support: Support) -> Arc<Self> {
        let networks = Self {
            datapath,
            view: watch::Sender::new(View {
                tunnel_address: support.tunnel_address,
                ..View::default()
            }),
            support,
            changing: Mutex::default(),
            responded: AtomicBool::new(false),
        };
        networks.change(|_| ());
        Arc::new(networks)
    }

    pub(crate) fn view(&self) -> View {
        self.view.borrow().clone()
    }

    /// Waits until `condition` holds.
    pub(crate) async fn until(&self, condition: impl FnMut(&View) -> bool) -> View {
        let mut views = self.view.subscribe();
        views.wait_for(condition).await.expect("self is a sender").clone()
    }

    pub(crate) fn request(&self, view: &View) -> Request {
        let error = view.status.error.as_ref();
        Request {
            digest: view.digest.clone(),
            tunnel_address: view.tunnel_address,
            physical_networks: self.support.physical_networks.clone(),
            vlans: self.support.vlans,
            features: self.support.features.clone(),
            balancers: view.status.balancers.clone(),
            handover: view.status.handover,
            trusted_addresses: view.status.trusted_addresses.clone(),
            applied: view.status.applied.clone(),
            error: error.map(|error| beginning(error, REASON_BYTES_MAX).to_owned()),
        }
    }

    /// Takes a plan, unless another one has arrived since `serial`: that one may be newer.
    pub(crate) fn offer(&self, serial: u64, digest: String, plan: Plan) {
        self.view.send_if_modified(|view| {
            let current = view.serial == serial;
            if current {
                (view.serial, view.digest, view.plan) = (serial + 1, digest, Arc::new(plan));
                self.datapath.preview(Arc::clone(&view.plan));
            }
            current
        });
    }

    /// Notes that the service has just sent or confirmed the plan.
    pub(crate) fn confirm(&self) {
        self.responded.store(true, Ordering::SeqCst);
    }

    pub(crate) fn set_tunnel_address(&self, address: Ipv4Addr) {
        if self
            .view
            .send_if_modified(|view| view.tunnel_address.replace(address) != Some(address))
        {
            tracing::info!(%address, "tunnels to other hosts use this address; set tunnel_address to choose another");
        }
    }

    /// Checks that the port's filter is in place, and frees the name of its tap, which a guest that ignored an unplug may
    /// still hold. Blocks.
    pub(crate) fn prepare(&self, machine: Uuid, port: Uuid) -> Result<(), Error> {
        self.change_port(machine, port, |datapath| {
            datapath.ready(port).and_then(|()| datapath.detach(port))
        })
    }

    /// Moves the port's tap behind its filter. Blocks.
    pub(crate) fn attach(&self, machine: &Machine, port: Uuid) -> Result<(), Error> {
        self.change_port(machine.id, port, |datapath| datapath.attach(port, machine.tuning.nic))
    }

    /// Updates the status after taps vanished with their VM. Blocks.
    pub(crate) fn refresh(&self) {
        self.change(|_| ());
    }

    pub(crate) fn supported(&self) -> Result<(), Error> {
        if self.support.missing.is_empty() {
            return Ok(());
        }
        let missing = self.support.missing.join("; ");
        Err(Error::Unavailable(format!(
            "this host cannot filter VM traffic: {missing}; then restart halo-agent"
        )))
    }

    fn change_port(
        &self,
        machine: Uuid,
        port: Uuid,
        work: impl FnOnce(&dyn Datapath) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.supported()?;
        self.change(|datapath| {
            // The port, and with it the tap's name, may belong to another VM by now.
            if self.view.borrow().stage(machine, port) < Stage::Applied {
                return Err(Error::UnknownPort(port));
            }
            work(datapath)
        })
    }

    fn change<T>(&self, work: impl FnOnce(&dyn Datapath) -> T) -> T {
        let _changing = self.changing.lock().unwrap_or_else(PoisonError::into_inner);
        let result = work(&*self.datapath);
        let mut status = self.datapath.status();
        status.error = self.supported().err().map(|error| error.to_string()).or(status.error);
        let before = self.view.borrow().status.clone();
        match &status.error {
            error if *error == before.error => {}
            Some(error) => tracing::error!(error, "the network plan is not fully applied"),
            None => tracing::info!("the network plan is fully applied again"),
        }
        if status != before {
            self.view.send_modify(|view| view.status = status);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wishes::{machine, plan};

    #[test]
    fn a_late_response_does_not_replace_a_newer_plan() {
        let networks = Networks::new(Arc::new(memory::Memory::new(Arc::default())), Support::default());
        networks.offer(0, "new".into(), Plan::default());
        networks.offer(0, "late".into(), Plan::default());
        assert_eq!(networks.view().digest, "new");
    }

    #[test]
    fn an_address_identifies_a_port_only_while_the_filter_enforces_it() {
        let (first, mut second) = (machine(1), machine(2));
        let port = first.ports[0];
        second.ports[0].address = port.address;
        let mut view = View {
            plan: plan([&first]).into(),
            applied: plan([&first]).into(),
            ..View::default()
        };
        assert_eq!(view.sender(port.network, port.address), None);
        view.status.applied.push(compute_protocol::plan::Applied {
            id: port.id,
            generation: 1,
        });
        assert_eq!(view.sender(port.network, port.address).unwrap().machine, first.id);
        assert_eq!(view.sender(Uuid::nil(), port.address), None);
        view.plan = plan([&second]).into();
        assert_eq!(view.sender(port.network, port.address), None);
    }
}
