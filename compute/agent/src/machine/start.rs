//! From an image to a running machine.

use std::sync::Arc;

use clock::SystemDice;
use compute_protocol::{Event, Machine, Power, StepKind};

use super::{Done, Trouble, Wish, Worker, failed, host_failed, timed};
use crate::agent::Host;
use crate::data_folder::{MachineFolder, replace};
use crate::driver::{Card, DEVICES_VERSION, DriverError, Plan};
use crate::images::{ImageError, Kept};
use crate::networks::{Lease, NetworkError, tap};
use crate::reconcile::Phase;
use crate::{blocking, config_drive, root_disk};

/// How often an image is asked for in vain before its machine has failed.
const FETCHES_MAX: u32 = 5;
const MAKE_DISKS: &str = "create the VM's disks";

impl Worker {
    /// Brings the image here and makes the machine's disks.
    pub(super) async fn prepare(&mut self, wish: &Arc<Wish>) -> Result<Done, Trouble> {
        let (clock, images) = (Arc::clone(&self.host.clock), Arc::clone(&self.host.images));
        let (fetched, span) = tokio::select! {
            fetched = timed(&*clock, images.get(&wish.machine.image)) => fetched,
            // Somebody may want it gone. The fetch itself goes on, for whoever asks next.
            wished = self.wish.changed() => return Ok(wished.map_or(Done::Gone, |()| Done::Changed)),
        };
        let fetched = fetched.map_err(|error| self.without_image(&error));
        self.note(StepKind::FetchImage, span, fetched.as_ref().err());
        let base = fetched?;
        self.fetches = 0;

        let _turn = self.host.turn().await;
        let (host, folder, wish) = (Arc::clone(&self.host), self.folder.clone(), Arc::clone(wish));
        let (generation, hardware, kept) = (wish.machine.generation, wish.machine.hardware, base.kept.clone());
        let making = blocking(move || make_disks(&host, &folder, &wish, &kept));
        let (made, span) = timed(&*clock, making).await;
        self.note(StepKind::MakeDisks, span, made.as_ref().err());
        made?;
        let name = base.kept.file_name();
        let remembered = self
            .remember(|record| {
                record.made_for = generation;
                record.base = Some(name);
                record.hardware = hardware.or(record.hardware);
            })
            .await;
        // From here on the record holds the image.
        blocking(move || drop(base)).await;
        remembered.map(|()| Done::Changed)
    }

    /// Asks whether the machine may start, and starts it. The only place that starts a domain.
    pub(super) async fn start(&mut self, wish: &Arc<Wish>) -> Result<Done, Trouble> {
        let plan = self.plan(wish)?;
        let (host, wished) = (Arc::clone(&self.host), Arc::clone(wish));
        let networks = blocking(move || open_networks(&host, &wished));
        let driver = Arc::clone(&self.host.driver);
        let define = blocking(move || driver.define(&plan).map_err(refused));
        let clock = Arc::clone(&self.host.clock);
        // Neither needs the permission, and the machine waits for all three.
        let (networks, define, verdict) = tokio::join!(
            timed(&*clock, networks),
            timed(&*clock, define),
            self.report(wish, Event::Starting)
        );
        let verdict = verdict?;
        if !verdict.accepted {
            let why = verdict.why.unwrap_or_default();
            return Err(Trouble::Later(format!(
                "the compute service does not allow the VM to start: {why}"
            )));
        }
        let (generation, reboots) = (wish.machine.generation, wish.machine.reboots);
        self.remember(|record| {
            record.starts = if record.generation == generation {
                record.starts + 1
            } else {
                1
            };
            record.generation = generation;
            record.phase = Phase::Starting;
            record.reboots = reboots;
            record.devices = DEVICES_VERSION;
        })
        .await?;
        for (kind, (made, span)) in [(StepKind::MakeNetworks, networks), (StepKind::Define, define)] {
            self.note(kind, span, made.as_ref().err());
            made?;
        }

        let _turn = self.host.turn().await;
        let starting = async {
            self.start_domain().await?;
            self.join(wish).await
        };
        let (started, span) = timed(&*clock, starting).await;
        self.note(StepKind::Start, span, started.as_ref().err());
        started.map(|()| Done::Changed)
    }

    /// Starts the domain, held. An agent that was killed may have asked libvirt for the same a moment ago: then that
    /// start is taken for this one.
    async fn start_domain(&self) -> Result<(), Trouble> {
        let id = self.id;
        let Err(error) = self.drive(move |driver| driver.start_paused(id)).await else {
            return Ok(());
        };
        match self.domain().await?.map(|domain| domain.power) {
            Some(Power::Running | Power::Paused) => Ok(()),
            _ => Err(refused(error)),
        }
    }

    /// Does the rest of a start that was cut short.
    pub(super) async fn finish_start(&mut self, wish: &Arc<Wish>) -> Result<Done, Trouble> {
        let (host, wished) = (Arc::clone(&self.host), Arc::clone(wish));
        let clock = Arc::clone(&self.host.clock);
        let finishing = async {
            blocking(move || open_networks(&host, &wished)).await?;
            self.join(wish).await
        };
        let (finished, span) = timed(&*clock, finishing).await;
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
    async fn join(&self, wish: &Arc<Wish>) -> Result<(), Trouble> {
        let (host, wish) = (Arc::clone(&self.host), Arc::clone(wish));
        blocking(move || {
            for port in &wish.machine.ports {
                host.networks.attach(port.network, &tap(port.id)).map_err(no_network)?;
            }
            host.driver.resume(wish.machine.id).map_err(refused)
        })
        .await
    }

    fn plan(&mut self, wish: &Wish) -> Result<Plan, Trouble> {
        let base = self.record().base.as_deref().and_then(Kept::from_file_name);
        let base = base.ok_or_else(|| failed("the base image of the VM's disk is unknown".into(), false))?;
        let machine = &wish.machine;
        let mtu = |id| {
            wish.networks
                .iter()
                .find(|network| network.id == id)
                .map(|network| network.mtu)
        };
        let cards = machine.ports.iter().map(|port| {
            let mtu = mtu(port.network).ok_or_else(|| unknown_network(port.network))?;
            Ok(Card {
                mac: port.mac,
                tap: tap(port.id),
                mtu,
            })
        });
        Ok(Plan {
            id: machine.id,
            name: machine.name.clone(),
            vcpus: machine.vcpus,
            memory_mib: machine.memory_mib,
            disk: self.folder.disk(),
            base: self.host.images.path(&base),
            base_format: base.format,
            config_drive: self.folder.config_drive(),
            console: self.folder.console(),
            nvram: self.folder.nvram(),
            hardware: self.record().hardware,
            cards: cards.collect::<Result<_, Trouble>>()?,
        })
    }

    fn without_image(&mut self, error: &ImageError) -> Trouble {
        let passes = matches!(
            error,
            ImageError::Ticket | ImageError::Unreachable(_) | ImageError::Damaged(_)
        );
        if passes && self.fetches < FETCHES_MAX {
            self.fetches += 1;
            if *error == ImageError::Ticket {
                self.host.poll_anew.notify_waiters();
            }
            return Trouble::Later(error.to_string());
        }
        self.fetches = 0;
        match error {
            ImageError::Gone | ImageError::Refused(_) => failed(error.to_string(), false),
            _ => host_failed("fetch the VM's image", error),
        }
    }
}

/// The config drive first: a machine that has a root disk has everything.
fn make_disks(host: &Host, folder: &MachineFolder, wish: &Wish, base: &Kept) -> Result<(), Trouble> {
    let machine = &wish.machine;
    let bytes =
        root_disk::size(machine.root_gib, base.virtual_size).map_err(|error| failed(error.to_string(), false))?;
    let about =
        config_drive::render(machine, &wish.networks, &SystemDice).map_err(|error| failed(error.to_string(), false))?;
    let refused = |error: std::io::Error| host_failed(MAKE_DISKS, error);
    folder.make().map_err(refused)?;
    replace(&folder.config_drive(), &about, 0o600).map_err(refused)?;
    let made = root_disk::make(&folder.disk(), &host.images.path(base), base, bytes);
    made.map_err(|error| host_failed(MAKE_DISKS, error))?;
    for file in [folder.config_drive(), folder.disk()] {
        host.give_to_qemu(&file).map_err(refused)?;
    }
    Ok(())
}

fn open_networks(host: &Host, wish: &Wish) -> Result<(), Trouble> {
    let machine = &wish.machine;
    for network in &wish.networks {
        host.networks
            .open(network, &leases(machine, network.id))
            .map_err(no_network)?;
    }
    Ok(())
}

fn leases(machine: &Machine, network: uuid::Uuid) -> Vec<Lease> {
    let here = machine.ports.iter().filter(|port| port.network == network);
    here.map(|port| Lease {
        mac: port.mac,
        address: port.address,
        machine: machine.id,
        hostname: machine.hostname.clone(),
    })
    .collect()
}

/// What libvirt refuses to start cannot run here.
fn refused(error: DriverError) -> Trouble {
    match error {
        DriverError::Away(_) => Trouble::Later(error.to_string()),
        DriverError::Refused(_) => host_failed("start the VM", error),
    }
}

fn no_network(error: NetworkError) -> Trouble {
    host_failed("create the VM's network", error)
}

fn unknown_network(id: uuid::Uuid) -> Trouble {
    Trouble::Later(format!(
        "the compute service has not sent the definition of network {id}"
    ))
}
