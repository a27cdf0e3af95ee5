//! A datapath in memory, for tests. Its metadata listeners are on loopback.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use compute_protocol::NicLimit;
use compute_protocol::plan::{Applied, Plan};
use datapath::{Error, Status, tap};
use uuid::Uuid;

use super::Datapath;
use crate::driver;

/// The networks of a driver's VMs.
pub struct Memory {
    driver: Arc<driver::memory::Memory>,
    state: Mutex<State>,
    /// The newest plan, which arrives even while the state is locked.
    pub preview: Mutex<Arc<Plan>>,
}

/// What tests read and change.
#[derive(Default)]
pub struct State {
    /// The last plan that was applied.
    pub plan: Option<Plan>,
    /// Whether it was applied as a current plan, not a saved one.
    pub confirmed: bool,
    /// How often floating IPs were announced again.
    pub announcements: usize,
    /// Why nothing works from the next apply or repair on.
    pub fault: Option<String>,
    /// The address of each network's metadata listener.
    pub listeners: BTreeMap<Uuid, SocketAddr>,
    /// The ports whose taps were moved behind their filters.
    pub attached: BTreeSet<Uuid>,
    error: Option<String>,
}

impl Memory {
    /// No networks yet.
    #[must_use]
    pub fn new(driver: Arc<driver::memory::Memory>) -> Self {
        Self {
            driver,
            state: Mutex::default(),
            preview: Mutex::default(),
        }
    }

    /// Locks the state.
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Datapath for Memory {
    fn set_tunnel_address(&self, _: Option<Ipv4Addr>) {}

    fn apply(&self, plan: &Plan) -> Result<(), Error> {
        self.state().confirmed = true;
        self.state().plan = Some(plan.clone());
        self.repair()
    }

    fn apply_saved(&self, plan: &Plan) -> Result<(), Error> {
        self.state().confirmed = false;
        self.state().plan = Some(plan.clone());
        self.repair()
    }

    fn preview(&self, plan: Arc<Plan>) {
        *self.preview.lock().unwrap_or_else(PoisonError::into_inner) = plan;
    }

    fn require_lease(&self, _: &std::collections::BTreeSet<Uuid>) -> bool {
        false
    }

    fn follow_virtual_ips(&self) {}

    fn announce_again(&self) {
        self.state().announcements += 1;
    }

    fn repair(&self) -> Result<(), Error> {
        let mut state = self.state();
        state.error = state.fault.clone();
        state.error.clone().map(Error::Unavailable).map_or(Ok(()), Err)
    }

    fn ready(&self, id: Uuid) -> Result<(), Error> {
        let state = self.state();
        let mut ports = state.plan.iter().flat_map(|plan| &plan.ports);
        ports.find(|port| port.id == id).ok_or(Error::UnknownPort(id))?;
        state.error.clone().map(Error::Unavailable).map_or(Ok(()), Err)
    }

    fn attach(&self, port: Uuid, _: [NicLimit; 2]) -> Result<(), Error> {
        self.ready(port)?;
        self.state().attached.insert(port);
        Ok(())
    }

    fn detach(&self, port: Uuid) -> Result<(), Error> {
        self.state().attached.remove(&port);
        Ok(())
    }

    fn status(&self) -> Status {
        let state = self.state();
        let ports = state.plan.iter().flat_map(|plan| &plan.ports);
        let connected = ports.filter(|port| state.attached.contains(&port.id) && self.driver.has_tap(&tap(port.id)));
        Status {
            applied: connected
                .map(|port| Applied {
                    id: port.id,
                    generation: port.generation,
                })
                .collect(),
            error: state.error.clone(),
            ..Status::default()
        }
    }

    fn metadata_networks(&self) -> BTreeMap<Uuid, u64> {
        let state = self.state();
        state
            .plan
            .iter()
            .flat_map(|plan| &plan.ports)
            .map(|port| (port.network, 1))
            .collect()
    }

    fn metadata_listener(&self, network: Uuid) -> Result<TcpListener, Error> {
        let failed = |error: std::io::Error| Error::Unavailable(error.to_string());
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(failed)?;
        self.state()
            .listeners
            .insert(network, listener.local_addr().map_err(failed)?);
        Ok(listener)
    }

    fn close(&self) -> Result<(), Error> {
        *self.state() = State::default();
        Ok(())
    }
}
