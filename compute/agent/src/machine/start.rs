//! Starts a VM whose disks are prepared.

use std::sync::Arc;

use compute_protocol::{Event, Machine, Power, StepKind, plan};

use super::{Done, Trouble, Worker, failed, host_failed, nics, timed, volumes};
use crate::blocking;
use crate::disks::Layout;
use crate::driver::{DEVICES_VERSION, DriverError, Plan};
use crate::networks::Stage;
use crate::reconcile::Phase;

/// How often a start is retried because of its networks, which takes about 15 s.
const NETWORK_FAILURES_MAX: u32 = 4;

impl Worker {
    /// Asks whether the machine may start, and starts it. The only place that starts a domain.
    /// A `saved` one continues with the devices and files that it had.
    pub(super) async fn start(&mut self, wish: &Arc<Machine>, saved: bool) -> Result<Done, Trouble> {
        let view = self.host.networks.view();
        if view.stages(wish).iter().any(|stage| *stage < Stage::Applied) {
            return Ok(self.wait_for_plan(wish, view).await);
        }
        if !self.volumes_ready(wish).await? {
            return Ok(self.rest(Some(volumes::RETRY_MIN)).await);
        }
        let plan = self.definition(wish, &view.plan)?;
        self.prepare_ports(wish).await?;
        if !saved {
            self.volumes.booted(wish);
            self.plan_names(wish);
            self.prepare_boot(wish, view.plan).await?;
        }
        let driver = Arc::clone(&self.host.driver);
        let define = blocking(move || driver.define(&plan).map_err(refused));
        let clock = Arc::clone(&self.host.clock);
        // The definition needs no permission.
        let ((defined, span), verdict) = tokio::join!(timed(&*clock, define), self.report(wish, Event::Starting));
        let verdict = verdict?;
        if !verdict.accepted {
            let why = verdict.why.unwrap_or_default();
            return Err(Trouble::Later(format!(
                "the compute service does not allow the VM to start: {why}"
            )));
        }
        let (generation, reboots) = (wish.generation, wish.reboots);
        self.remember(|record| {
            record.starts = if record.generation == generation {
                record.starts + 1
            } else {
                1
            };
            record.generation = generation;
            record.phase = Phase::Starting;
            record.reboots = reboots;
            if !saved {
                record.devices = DEVICES_VERSION;
            }
        })
        .await?;
        self.note(StepKind::Define, span, defined.as_ref().err());
        defined?;

        let _turn = self.host.turn().await;
        let starting = async {
            self.start_domain().await?;
            self.join(wish).await
        };
        let (started, span) = timed(&*clock, starting).await;
        self.note(StepKind::Start, span, started.as_ref().err());
        started.map(|()| Done::Changed)
    }

    async fn prepare_ports(&mut self, wish: &Arc<Machine>) -> Result<(), Trouble> {
        let (networks, wish) = (Arc::clone(&self.host.networks), Arc::clone(wish));
        let preparing = blocking(move || {
            wish.ports
                .iter()
                .try_for_each(|port| networks.prepare(wish.id, port.id))
        });
        let (prepared, span) = timed(&*self.host.clock, preparing).await;
        if let Err(error) = &prepared
            && self.network_failures < NETWORK_FAILURES_MAX
            && self.host.networks.supported().is_ok()
        {
            self.network_failures += 1;
            return Err(Trouble::Later(error.to_string()));
        }
        self.network_failures = 0;
        let prepared = prepared.map_err(no_network);
        self.note(StepKind::MakeNetworks, span, prepared.as_ref().err());
        prepared
    }

    /// Starts the domain, held. An agent that was killed may have asked libvirt for the same a moment ago: then that
    /// start is taken for this one.
    async fn start_domain(&mut self) -> Result<(), Trouble> {
        let id = self.id;
        let Err(error) = self.drive(move |driver| driver.start_paused(id)).await else {
            return Ok(());
        };
        match self.domain().await?.map(|domain| domain.power) {
            Some(Power::Running | Power::Paused) => Ok(()),
            _ if error.is_volume_unavailable() => {
                self.remember_at_least_here(|record| record.starts = record.starts.saturating_sub(1))
                    .await;
                Err(Trouble::Later(error.to_string()))
            }
            _ => Err(refused(error)),
        }
    }

    /// Does the rest of a start that was cut short.
    pub(super) async fn finish_start(&mut self, wish: &Arc<Machine>) -> Result<Done, Trouble> {
        let view = self.host.networks.view();
        if view.stages(wish).iter().any(|stage| *stage < Stage::Applied) {
            return Ok(self.wait_for_plan(wish, view).await);
        }
        let (finished, span) = timed(&*self.host.clock, self.join(wish)).await;
        self.note(StepKind::Start, span, finished.as_ref().err());
        finished.map(|()| Done::Changed)
    }

    /// Lets a guest write again what found no room. It is held again if there still is none, so the next try waits.
    pub(super) async fn go_on(&self) -> Result<Done, Trouble> {
        let id = self.id;
        self.drive(move |driver| driver.resume(id)).await?;
        Err(Trouble::Later(
            "the host's disk is full; the VM is paused until space is freed".into(),
        ))
    }

    /// Puts the cards of a held machine into their networks, and lets it run.
    async fn join(&self, wish: &Arc<Machine>) -> Result<(), Trouble> {
        let (host, wish) = (Arc::clone(&self.host), Arc::clone(wish));
        blocking(move || {
            // The ports may have changed since the domain was started.
            for nic in host.driver.nics(wish.id).map_err(refused)? {
                let port = wish.ports.iter().find(|port| nics::serves(&nic, port));
                if let Some(port) = port {
                    host.networks.attach(&wish, port.id).map_err(no_network)?;
                }
                host.driver.set_link(wish.id, &nic, port.is_some()).map_err(refused)?;
            }
            host.driver.resume(wish.id).map_err(refused)
        })
        .await
    }

    /// Restored records may not know of a rescue, and then nobody could end it.
    pub(super) fn layout(&mut self, machine: &Machine) -> Layout {
        let mut layout = self.record().layout.clone();
        layout.rescue.take_if(|_| machine.rescue.is_none());
        layout
    }

    pub(super) fn definition(&mut self, machine: &Machine, plan: &plan::Plan) -> Result<Plan, Trouble> {
        let layout = self.layout(machine);
        if layout.root_is_volume && machine.boot_volume().is_none() {
            return Err(Trouble::Later(
                "the compute service does not name the VM's boot volume".into(),
            ));
        }
        let drives = layout.drives(&self.folder, &self.host.folder.images());
        let drives = drives.ok_or_else(|| failed("the base image of the VM's disk is unknown".into(), false))?;
        let cards = machine.ports.iter().map(|port| nics::card(port, plan));
        Ok(Plan {
            id: machine.id,
            name: machine.name.clone(),
            vcpus: machine.vcpus,
            memory_mib: machine.memory_mib,
            tuning: machine.tuning,
            drives,
            volumes: self.volume_drives(machine, &layout),
            kernel: layout.kernel(&self.folder),
            console: self.folder.console(),
            nvram: if layout.rescue.is_some() {
                self.folder.rescue_nvram()
            } else {
                self.folder.nvram()
            },
            hardware: layout.hardware,
            cards: cards.collect::<Result<_, Trouble>>()?,
        })
    }
}

/// What libvirt refuses to start cannot run here.
fn refused(error: DriverError) -> Trouble {
    match error {
        DriverError::Away(_) => Trouble::Later(error.to_string()),
        DriverError::Refused(_) => host_failed("start the VM", error),
    }
}

fn no_network(error: datapath::Error) -> Trouble {
    match error {
        // The port was just detached, and the state that says so is on its way.
        datapath::Error::UnknownPort(_) => Trouble::Later(error.to_string()),
        _ => host_failed("create the VM's network", error),
    }
}
