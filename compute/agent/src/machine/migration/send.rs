//! The source's part of a migration.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use compute_protocol::migration::{Migration, Stage};
use compute_protocol::{Event, Machine};
use tokio::time::{Instant, sleep};

use super::link::{self, Channel, Link, Tunnel};
use super::{Activity, CHECK_EVERY, Manifest, Needs, admit, files, is_cancelled, unless_cancelled};

use crate::disks::create::virtual_size;
use crate::driver::{Libvirt, Route};
use crate::machine::{Worker, nics, volumes};
use crate::reconcile::{Attempt, Found};
use crate::{blocking, console, relay};

/// How long libvirt gets for an abort before its tunnels are closed.
const ABORT_TIMEOUT: Duration = Duration::from_secs(30);

impl Worker {
    pub(super) async fn send(
        &mut self,
        wish: &Arc<Machine>,
        found: &Found,
        migration: Migration,
    ) -> anyhow::Result<()> {
        self.commit(|record| {
            record.migration = Some(Attempt {
                id: migration.id,
                is_source: true,
                result: None,
            })
        })
        .await?;
        let manifest = self.manifest(wish, found, migration).await?;
        let connecting = Link::connect(&self.host.client, self.id, migration.id);
        let (link, heartbeat) = unless_cancelled(self.wish.clone(), migration, connecting).await?;
        let sending = async {
            let mut control = link.open(Channel::Control).await?;
            let needs = unless_cancelled(
                self.wish.clone(),
                migration,
                self.send_files(&mut control, &manifest, migration),
            )
            .await?;
            if migration.is_live {
                ensure!(
                    self.reconnect_volumes().await?,
                    "one of the VM's volumes is unavailable"
                );
                let verdict = self
                    .report(
                        wish,
                        Event::Migration {
                            id: migration.id,
                            stage: Stage::Sending,
                        },
                    )
                    .await?;
                ensure!(verdict.accepted, "the migration was cancelled");

                self.send_domain(&link, needs, migration, super::longest(wish)).await?;
                link::write(&mut control, &self.activity().await?).await?;
            }
            Ok(())
        };
        link::while_alive(heartbeat, Box::pin(sending)).await
    }

    async fn manifest(&self, wish: &Machine, found: &Found, migration: Migration) -> anyhow::Result<Manifest> {
        let (record, id, disk) = (&found.record, self.id, self.folder.disk());
        ensure!(found.disk, "the source does not have the VM's disks");
        ensure!(
            found.is_active() == migration.is_live && !found.saved,
            "the VM's power state has changed"
        );
        let is_settled =
            record.journal.current.is_none() && record.journal.previous.is_none() && record.layout.rescue.is_none();
        ensure!(
            is_settled,
            "the VM has an unfinished resize, rescue or snapshot on its host"
        );
        let mut passed_cpu = None;
        if migration.is_live {
            let disks = self.drive(move |driver| driver.disks(id)).await?;
            ensure!(
                volumes::all_plugged(wish, &disks),
                "the guest has not released a detached volume; hard reboot it first"
            );
            let cards = self.drive(move |driver| driver.nics(id)).await?;
            ensure!(
                cards
                    .iter()
                    .all(|nic| wish.ports.iter().any(|port| nics::serves(nic, port))),
                "the guest has not released a detached port; try again, or hard reboot it first"
            );
            passed_cpu = self.libvirt(Libvirt::passed_cpu).await?;
        }
        let frozen = self.folder.frozen();
        Ok(Manifest {
            version: super::VERSION,
            root_bytes: if record.layout.root_is_volume {
                0
            } else {
                blocking(move || virtual_size(&disk)).await?
            },
            layout: record.layout.clone(),
            devices: record.devices,
            config_drive: record.config_drive.clone(),
            passed_cpu,
            needs_thaw: migration.is_live && blocking(move || frozen.exists()).await,
        })
    }

    async fn send_files(
        &self,
        control: &mut Tunnel,
        manifest: &Manifest,
        migration: Migration,
    ) -> anyhow::Result<Needs> {
        link::write(control, manifest).await?;
        let needs: Needs = link::read(control).await?;
        admit::check_folders(&needs.folders)?;
        let images = manifest.layout.images().filter(|name| needs.images.contains(name));
        let images = Vec::from_iter(images.map(|name| self.host.folder.images().join(name)));
        for file in images.into_iter().chain(files::of(&self.folder, migration.is_live)) {
            files::send(&file, control)
                .await
                .with_context(|| format!("cannot send {}", file.display()))?;
        }
        link::write(control, &self.activity().await?).await?;
        link::read::<()>(control).await?;
        Ok(needs)
    }

    async fn activity(&self) -> anyhow::Result<Activity> {
        let (id, plan, folder) = (self.id, self.host.networks.view().plan, self.folder.clone());
        blocking(move || {
            let ports = plan
                .ports
                .iter()
                .filter(|port| port.machine == id && port.filter.is_some());
            let connections = ports.map(|port| datapath::connections::list(port).map(|list| (port.id, list)));
            Ok(Activity {
                connections: connections.collect::<Result<_, _>>()?,
                console: console::tail(&folder, None)?,
            })
        })
        .await
    }

    async fn send_domain(
        &self,
        link: &Link,
        needs: Needs,
        migration: Migration,
        longest: Duration,
    ) -> anyhow::Result<()> {
        let id = self.id;
        blocking(move || link::new_socket_folder(id)).await?;
        let forward = |channel: Channel, owner| {
            relay::listen(&channel.socket(id), owner).map(|listener| link.forward(listener, channel))
        };
        // The other libvirtd is for root alone.
        let (libvirt, memory, disks) = (
            forward(Channel::Libvirt, None)?,
            forward(Channel::Memory, self.host.qemu_user)?,
            forward(Channel::Disks, self.host.qemu_user)?,
        );
        let route = Route {
            libvirt: Channel::Libvirt.socket(id),
            memory: Channel::Memory.socket(id),
            disks: Channel::Disks.socket(id),
            folders: self.folders().into_iter().zip(needs.folders).collect(),
        };
        let deadline = Instant::now() + longest;
        let result = tokio::select! {
            done = self.libvirt(move |libvirt, id| libvirt.migrate(id, &route)) => done.map_err(Into::into),
            Err(error) = async { tokio::try_join!(libvirt, memory, disks, self.steer(migration, deadline)) } => Err(error),
        };
        ensure!(
            result.is_ok() || Instant::now() < deadline,
            "the guest changes its memory or disks faster than they are copied; try again, and force it to complete"
        );
        result
    }

    /// Applies an abort or a forced completion. Both fail until libvirt has begun its job, so they are repeated.
    async fn steer(&self, migration: Migration, deadline: Instant) -> anyhow::Result<Infallible> {
        let (mut aborting_since, mut is_paused) = (None, false);
        loop {
            sleep(CHECK_EVERY).await;
            let wish = Arc::clone(&self.wish.borrow());
            if is_cancelled(&wish, migration) || Instant::now() >= deadline {
                let aborted = self.libvirt(Libvirt::abort_migration).await;
                if aborting_since.get_or_insert_with(Instant::now).elapsed() > ABORT_TIMEOUT {
                    bail!("libvirt does not abort the migration: {aborted:?}");
                }
            } else if !is_paused && wish.migration.is_some_and(|now| now.pauses) {
                is_paused = self.command(|driver, id| driver.pause(id)).await.is_ok();
            }
        }
    }
}
