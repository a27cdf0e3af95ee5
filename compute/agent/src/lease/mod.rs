//! Which VMs need the host's [lease](compute_protocol::lease), and the process that renews it. Every function blocks.
//!
//! ```text
//! RUNTIME/lease/lease.json    {"version": 1, ...Settings}    it lasts as long as the VMs and their networks
//!               lease.lock    held by `halo-agent lease`
//!               alive         created by that process as it works, and removed by the agent
//! ```

mod renewal;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fs, io};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::agent::Host;
use crate::data_folder::{load, make_folder, save, there};
use crate::own_session;
use crate::pid_lock::end_holder;
pub use renewal::run;

const FOLDER: &str = "lease";
const SETTINGS: &str = "lease/lease.json";
const LOCK: &str = "lease/lease.lock";
const ALIVE: &str = "lease/alive";
/// Longer than the process waits for a response.
const HUNG_AFTER: Duration = Duration::from_secs(9);
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Settings {
    machines: BTreeSet<Uuid>,
    processes: Vec<String>,
    ca_pem: Option<String>,
    authorization: String,
    networks: PathBuf,
}

#[derive(Default)]
pub(crate) struct Lease(Mutex<State>);

#[derive(Default)]
struct State {
    machines: BTreeSet<Uuid>,
    renewal: Option<Child>,
    alive: Option<Instant>,
}

impl Host {
    fn lease(&self) -> MutexGuard<'_, State> {
        self.lease.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes over from the last agent, before any plan is applied.
    pub(crate) fn restore_lease(&self) -> io::Result<()> {
        if let Some(saved) = load::<Settings>(&self.relays.runtime.join(SETTINGS))? {
            self.networks.datapath.require_lease(&saved.machines);
            self.lease().machines = saved.machines;
        }
        Ok(())
    }

    pub(crate) fn needs_lease(&self, machine: Uuid) -> bool {
        self.lease().machines.contains(&machine)
    }

    /// Returns whether the VM can now send only under the lease, also after a restart of the agent.
    pub(crate) fn set_leased(&self, machine: Uuid, is_leased: bool) -> io::Result<bool> {
        let mut state = self.lease();
        if is_leased {
            state.machines.insert(machine);
        } else if !state.machines.remove(&machine) {
            return Ok(false);
        }
        let saved = self.update_renewal(&mut state);
        let is_enforced = self.networks.datapath.require_lease(&state.machines);
        saved.map(|()| is_leased && is_enforced)
    }

    /// Restarts the process if it has died or hangs, and gives it the current list of compute processes.
    pub(crate) fn supervise_lease(&self) -> io::Result<()> {
        self.update_renewal(&mut self.lease())
    }

    fn update_renewal(&self, state: &mut State) -> io::Result<()> {
        let (runtime, path) = (&self.relays.runtime, self.relays.runtime.join(SETTINGS));
        if state.machines.is_empty() {
            end(runtime)?;
            return state
                .renewal
                .take()
                .map_or(Ok(()), |mut child| child.kill().and_then(|()| child.wait().map(drop)));
        }
        let settings = Settings {
            machines: state.machines.clone(),
            processes: self.client.processes.borrow().volume_servers(),
            ca_pem: self.relays.ca_pem.clone(),
            authorization: self.client.authorization.clone(),
            networks: self.folder.path().join(crate::data_folder::NETWORKS),
        };
        if load(&path)?.as_ref() != Some(&settings) {
            make_folder(&runtime.join(FOLDER))?;
            save(&path, &settings)?;
        }
        if there(fs::remove_file(runtime.join(ALIVE)))?.is_some() {
            state.alive = Some(Instant::now());
        }
        if let Some(mut child) = state
            .renewal
            .take_if(|_| state.alive.is_some_and(|alive| alive.elapsed() > HUNG_AFTER))
        {
            tracing::warn!("the process that renews the lease hangs; restarting it");
            child.kill()?;
            std::thread::spawn(move || child.wait());
        }
        if state.renewal.as_mut().map(Child::try_wait).transpose()? != Some(None) {
            state.alive = Some(Instant::now());
            // That of the last agent may be of an older release.
            end_holder(&runtime.join(LOCK), EXIT_TIMEOUT)?;
            state.renewal = Some(own_session::start(
                &self.relays.program,
                &["lease".as_ref(), runtime.as_os_str()],
            )?);
        }
        Ok(())
    }
}

/// For a host without protected VMs that run.
///
/// # Errors
/// When the files cannot be removed.
pub fn end(runtime: &Path) -> io::Result<()> {
    if runtime.join(FOLDER).exists() {
        end_holder(&runtime.join(LOCK), EXIT_TIMEOUT)?;
        there(fs::remove_dir_all(runtime.join(FOLDER)))?;
    }
    Ok(())
}
