//! The destination's part of a migration.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use compute_protocol::migration::Migration;
use compute_protocol::{Machine, Power, Wanted};
use tokio::net::UnixStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::gate::Gate;
use super::link::{self, Channel, Listener, Tunnel};
use super::{Activity, Manifest, Needs, admit, files, unless_cancelled};
use crate::data_folder::{MachineFolder, replace};
use crate::disks::create::virtual_size;
use crate::driver::{BaseFormat, Libvirt};
use crate::images::Kept;
use crate::machine::{Done, Trouble, Worker, nics};
use crate::networks::Stage;
use crate::reconcile::{Attempt, Found, Phase, Record};
use crate::{blocking, free_space, vnc};

const PREPARE_TIMEOUT: Duration = Duration::from_secs(60);
const RELAY_CHECK_EVERY: Duration = Duration::from_millis(20);
/// How long the paused guest waits for its ports and floating IPs. What it sends before would get the host's address.
const PLAN_TIMEOUT: Duration = Duration::from_secs(5);

impl Worker {
    pub(super) async fn receive(&mut self, wish: &Arc<Machine>, migration: Migration) -> anyhow::Result<()> {
        let mut listener = Listener::new(&self.host.client, self.id, migration.id);
        self.remove().await?;
        self.steps.clear();
        self.change_files(MachineFolder::make).await?;
        self.remember(|record| {
            record.migration = Some(Attempt {
                id: migration.id,
                is_source: false,
                result: None,
            })
        })
        .await?;
        let (wishes, folder) = (self.wish.clone(), self.folder.path().to_owned());
        let receiving = async {
            let heartbeat = listener.expect(Channel::Heartbeat).await?;
            let mut control = listener.expect(Channel::Control).await?;
            let copying = async {
                self.receive_files(wish, &mut control, migration).await?;
                if migration.is_live {
                    timeout(PREPARE_TIMEOUT, self.prepare_domain(wish))
                        .await
                        .ok()
                        .context("the destination cannot reach the VM's volumes or build its networks")??;
                }
                self.receive_activity(&mut control, migration).await?;
                link::write(&mut control, &()).await?;
                if !migration.is_live {
                    return Ok(());
                }
                let gate = self.gate(wish)?;
                tokio::select! {
                    Err(error) = self.serve_libvirt(wish, gate, &mut listener) => return Err(error),
                    () = sleep(super::longest(wish) + PREPARE_TIMEOUT) => bail!("the migration took too long"),
                    last = self.receive_activity(&mut control, migration) => last?,
                }
                ensure!(
                    self.libvirt(Libvirt::has_arrived).await?,
                    "the destination's QEMU has exited"
                );
                Ok(())
            };
            link::while_alive(heartbeat, Box::pin(copying)).await
        };
        free_space::guard(folder, unless_cancelled(wishes, migration, receiving))
            .await
            .context("the destination's disk is full")?
    }

    async fn receive_files(
        &mut self,
        wish: &Arc<Machine>,
        control: &mut Tunnel,
        migration: Migration,
    ) -> anyhow::Result<()> {
        let Manifest {
            version,
            mut layout,
            devices,
            config_drive,
            root_bytes,
            passed_cpu,
            needs_thaw,
        } = link::read(control).await?;
        ensure!(version == super::VERSION, "the source's agent is too new");
        admit::check_sizes(wish, &layout, root_bytes)?;
        if let Some(cpu) = passed_cpu {
            let own = &self.host.driver.libvirt()?.capabilities.host_cpu;
            ensure!(
                cpu == *own,
                "the guest uses the source's CPU ({cpu}), and the destination has another ({own}); migrate it cold"
            );
        }
        let (images, mut held) = (Arc::clone(&self.host.images), Vec::new());
        for image in Vec::from_iter(admit::own_images(wish)) {
            if layout.images().any(|name| name.starts_with(&image.digest)) {
                match images.get(image).await {
                    Ok(base) => held.push(base),
                    Err(error) => tracing::info!(machine = %self.id, %error, "the image comes from the source instead"),
                }
            }
        }
        let verified = Vec::from_iter(held.iter().map(|base| base.kept.file_name()));
        let renamed = admit::rename_images(&mut layout, &verified, self.id, migration.id)?;
        // From here on the record keeps the images in the cache.
        self.remember(|record| {
            (record.layout, record.devices, record.config_drive) = (layout.clone(), devices, config_drive)
        })
        .await?;
        blocking(move || drop(held)).await;
        if needs_thaw {
            let frozen = self.folder.frozen();
            blocking(move || std::fs::write(frozen, "")).await?;
        }
        self.publish(wish).await;
        let needs = Needs {
            images: renamed.iter().map(|(theirs, _)| theirs.clone()).collect(),
            folders: self.folders(),
        };
        link::write(control, &needs).await?;
        for (_, name) in renamed {
            let (images, part) = (Arc::clone(&images), self.folder.path().join("image.part"));
            ensure!(
                files::receive(&part, control, admit::image_bytes_max(wish)).await?,
                "neither the image service nor the source has the VM's image"
            );
            if Kept::from_file_name(&name).is_some_and(|kept| kept.format == BaseFormat::Qcow2) {
                files::check_qcow2(&part, false).await?;
            }
            blocking(move || images.adopt(&part, &name)).await?;
        }
        for file in files::of(&self.folder, migration.is_live) {
            let bytes_max = admit::file_bytes_max(wish, &self.folder, &file);
            if files::receive(&file, control, bytes_max).await? {
                if file == self.folder.disk() {
                    files::check_qcow2(&file, layout.root.base.is_some()).await?;
                    let disk = file.clone();
                    let bytes = blocking(move || virtual_size(&disk)).await?;
                    admit::check_sizes(wish, &layout, bytes)?;
                } else if file == self.folder.nvram() {
                    files::check_qcow2(&file, false).await?;
                }
                self.host.give_to_qemu(&file)?;
            }
        }
        self.with_builder(move |disks| {
            Ok(if migration.is_live {
                disks.blank(&layout, root_bytes)
            } else {
                disks.rebase(&layout)
            }?)
        })
        .await?;
        Ok(())
    }

    async fn prepare_domain(&self, wish: &Arc<Machine>) -> anyhow::Result<()> {
        self.host
            .networks
            .until(|view| view.stages(wish).iter().all(|stage| *stage >= Stage::Applied))
            .await;
        while !self.volumes_ready(wish).await? {
            sleep(RELAY_CHECK_EVERY).await;
        }
        let (host, wish) = (Arc::clone(&self.host), Arc::clone(wish));
        blocking(move || {
            host.give_to_qemu(&link::new_socket_folder(wish.id)?)?;
            Ok(wish
                .ports
                .iter()
                .try_for_each(|port| host.networks.prepare(wish.id, port.id))?)
        })
        .await
    }

    async fn receive_activity(&self, control: &mut Tunnel, migration: Migration) -> anyhow::Result<()> {
        let Activity { connections, console } = link::read(control).await?;
        let (id, plan, log) = (self.id, self.host.networks.view().plan, self.folder.console_before());
        blocking(move || {
            for port in plan.ports.iter().filter(|port| migration.is_live && port.machine == id) {
                datapath::connections::add(port, connections.get(&port.id).map_or(&[], Vec::as_slice))?;
            }
            Ok(replace(&log, console.as_bytes(), 0o600)?)
        })
        .await
    }

    fn gate(&mut self, wish: &Machine) -> anyhow::Result<Gate> {
        let networks = self.host.networks.view().plan;
        let plan = self.definition(wish, &networks)?;
        let libvirt = self.host.driver.libvirt()?;
        Gate::new(self.id, &libvirt.render(&plan), libvirt.capabilities.firmware.clone())
    }

    async fn serve_libvirt(
        &self,
        wish: &Arc<Machine>,
        gate: Gate,
        listener: &mut Listener,
    ) -> anyhow::Result<Infallible> {
        let (channel, tunnel) = listener.accept().await?;
        ensure!(
            channel == Channel::Libvirt,
            "the source opened its tunnels in the wrong order"
        );
        let libvirtd = UnixStream::connect(self.host.driver.libvirt()?.libvirtd.socket()).await?;
        tokio::select! {
            Err(refusal) = gate.serve(libvirtd, tunnel) => Err(refusal),
            failed = self.serve_qemu(wish, listener) => failed,
        }
    }

    async fn serve_qemu(&self, wish: &Arc<Machine>, listener: &mut Listener) -> anyhow::Result<Infallible> {
        let mut copies = JoinSet::new();
        loop {
            let (channel, tunnel) = listener.accept().await?;
            ensure!(
                matches!(channel, Channel::Memory | Channel::Disks),
                "the source opened a tunnel twice"
            );
            let socket = vnc::connect(channel.socket(self.id)).await?;
            if channel == Channel::Memory {
                self.attach_taps(wish).await?;
            }
            copies.spawn(link::copy(socket, tunnel));
        }
    }

    /// The links stay up, so every tap must be behind its filter before the guest can arrive.
    async fn attach_taps(&self, wish: &Arc<Machine>) -> anyhow::Result<()> {
        let (host, wish) = (Arc::clone(&self.host), Arc::clone(wish));
        blocking(move || {
            for nic in host.driver.nics(wish.id)? {
                let port = wish.ports.iter().find(|port| nics::serves(&nic, port));
                host.networks
                    .attach(&wish, port.context("a NIC of the VM has no port")?.id)?;
            }
            Ok(())
        })
        .await
    }

    pub(super) async fn take_over(
        &mut self,
        wish: &Machine,
        found: &Found,
        migration: Migration,
    ) -> Result<Done, Trouble> {
        let phase = match wish.wanted {
            _ if !found.is_active() => Phase::Leaving,
            Wanted::Running => Phase::Running,
            _ => Phase::Paused,
        };
        // The generation protects the disks from a restored request to delete them.
        let own = |record: &mut Record| {
            (record.generation, record.made_for, record.reboots) = (wish.generation, wish.generation, wish.reboots);
            (record.ran, record.phase) = (true, phase);
        };
        self.commit(own).await?;
        if found.power == Some(Power::Paused) {
            let planned = timeout(PLAN_TIMEOUT, self.host.networks.until(|view| view.has_switched(wish)))
                .await
                .is_ok();
            self.command(|driver, id| driver.resume(id)).await?;
            let announced = self.libvirt(Libvirt::announce).await.is_ok();
            tracing::info!(machine = %self.id, migration = %migration.id, planned, announced, "a migrated VM runs here");
        }
        // Until its first resume QEMU leaves the disks inactive, and before version 10 it crashes at another migration.
        if phase == Phase::Paused {
            self.command(|driver, id| driver.pause(id)).await?;
        }
        (self.names, self.volumes) = Default::default();
        self.remember_at_least_here(|record| record.migration = None).await;
        Ok(Done::Changed)
    }
}
