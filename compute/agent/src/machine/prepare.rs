//! Creates a VM's disks from images, and its config drive.

use std::sync::Arc;

use clock::SystemRng;
use compute_protocol::plan::Plan;
use compute_protocol::{DiskFormat, Image, Machine, StepKind};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::{Done, Trouble, Worker, failed, host_failed, timed};
use crate::agent::Host;
use crate::data_folder::{MachineFolder, replace};
use crate::disks::create::{Builder, DiskError};
use crate::disks::{Layout, Source, switch};
use crate::images::{Base, ImageError};
use crate::networks::Stage;
use crate::{blocking, config_drive, metadata};

/// How often an image is requested in vain before its VM has failed.
const FETCHES_MAX: u32 = 5;
const MAKE_DISKS: &str = "create the VM's disks";

impl Worker {
    /// Creates the disks of a VM that has never run.
    pub(super) async fn prepare(&mut self, wish: &Arc<Machine>) -> Result<Done, Trouble> {
        let view = self.host.networks.view();
        if view.stages(wish).contains(&Stage::Unplanned) {
            return Ok(self.wait_for_plan(wish, view).await);
        }
        let Some((source, held)) = self.fetch_root(wish).await? else {
            return Ok(self.interrupted());
        };
        let hardware = wish.hardware.or(self.record().layout.hardware);
        let machine = Machine {
            hardware,
            ..Machine::clone(wish)
        };
        let digest = config_digest(&machine, &view.plan);
        self.write_config_drive(machine.clone(), view.plan).await?;
        let building = self.build(move |disks| {
            let layout = disks.fresh(&machine, source)?;
            switch::install(disks.folder)?;
            switch::remove_unused(disks.folder, &layout)?;
            Ok(layout)
        });
        let layout = building.await?;
        let remembered = self
            .remember(|record| {
                (record.made_for, record.layout, record.config_drive) = (wish.generation, layout, digest)
            })
            .await;
        // From here on the record holds the images.
        blocking(move || drop(held)).await;
        remembered.map(|()| Done::Changed)
    }

    /// Fetches the image of the root disk, unless that is a volume.
    pub(super) async fn fetch_root(&mut self, machine: &Machine) -> Result<Option<(Source, Vec<Base>)>, Trouble> {
        match machine.boot_volume() {
            Some(_) => Ok(Some(Default::default())),
            None => self.fetch(&machine.image).await,
        }
    }

    /// Fetches an image with its kernel and ramdisk. None if the desired state changes first; the download continues.
    pub(super) async fn fetch(&mut self, image: &Image) -> Result<Option<(Source, Vec<Base>)>, Trouble> {
        let host = Arc::clone(&self.host);
        let fetching = async {
            let mut source = Source {
                command_line: image.command_line.clone(),
                ..Source::default()
            };
            let disk = if image.disk_format == DiskFormat::Iso {
                &mut source.cdrom
            } else {
                &mut source.base
            };
            let mut held = Vec::new();
            for (name, part) in [
                (disk, Some(image)),
                (&mut source.kernel, image.kernel.as_deref()),
                (&mut source.ramdisk, image.ramdisk.as_deref()),
            ] {
                let Some(part) = part else { continue };
                let base = host.images.get(part).await?;
                *name = Some(base.kept.file_name());
                held.push(base);
            }
            Ok((source, held))
        };
        let (fetched, span) = tokio::select! {
            fetched = timed(&*host.clock, fetching) => fetched,
            _ = self.wish.changed() => return Ok(None),
        };
        let fetched = fetched.map_err(|error| self.without_image(&error));
        self.note(StepKind::FetchImage, span, fetched.as_ref().err());
        let fetched = fetched?;
        self.fetches = 0;
        Ok(Some(fetched))
    }

    /// The result of a step whose [`Self::fetch`] was interrupted.
    pub(super) fn interrupted(&self) -> Done {
        self.wish.has_changed().map_or(Done::Gone, |_| Done::Changed)
    }

    pub(super) async fn build(
        &mut self,
        work: impl FnOnce(&Builder<'_>) -> Result<Layout, DiskError> + Send + 'static,
    ) -> Result<Layout, Trouble> {
        // A resize may copy for minutes, which must not delay the starts of other VMs.
        let _turn = if self.record().journal.current.is_none() {
            Some(self.host.turn().await)
        } else {
            None
        };
        let (built, span) = timed(&*self.host.clock, self.with_builder(work)).await;
        self.note(StepKind::MakeDisks, span, built.as_ref().err());
        built
    }

    pub(super) async fn with_builder<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Builder<'_>) -> Result<T, DiskError> + Send + 'static,
    ) -> Result<T, Trouble> {
        let (folder, cache, owner) = (self.folder.clone(), self.host.folder.images(), self.host.qemu_user);
        let built = blocking(move || {
            work(&Builder {
                folder: &folder,
                cache: &cache,
                owner,
            })
        })
        .await;
        built.map_err(|error| match error {
            DiskError::TooSmall { .. } => failed(error.to_string(), false),
            DiskError::Host(error) if error.kind() == std::io::ErrorKind::StorageFull => failed(
                "the host's disk has too little free space; ask an operator to free some".into(),
                true,
            ),
            DiskError::Host(_) => host_failed(MAKE_DISKS, error),
        })
    }

    /// Brings the kernel and the config drive up to date: cloud-init fails on a NIC that is listed but missing.
    pub(super) async fn prepare_boot(&mut self, wish: &Machine, plan: Arc<Plan>) -> Result<(), Trouble> {
        let source = self.layout(wish).booted().clone();
        self.with_builder(move |disks| Ok(disks.copy_kernel(&source)?)).await?;
        let digest = config_digest(wish, &plan);
        if self.record().config_drive == digest {
            return Ok(());
        }
        match self.write_config_drive(self.as_built(wish), plan).await {
            Ok(()) => self.remember_at_least_here(|record| record.config_drive = digest).await,
            // A rebuilt guest must not get the keys of the old one.
            Err(error) if wish.operation.is_some() => return Err(error),
            Err(error) => {
                tracing::warn!(machine = %self.id, %error, "cannot update the config drive; the VM keeps the old one");
            }
        }
        Ok(())
    }

    async fn write_config_drive(&self, machine: Machine, plan: Arc<Plan>) -> Result<(), Trouble> {
        let (host, folder) = (Arc::clone(&self.host), self.folder.clone());
        blocking(move || make_config_drive(&host, &folder, &machine, &plan)).await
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

fn make_config_drive(host: &Host, folder: &MachineFolder, machine: &Machine, plan: &Plan) -> Result<(), Trouble> {
    let image = config_drive::render(machine, plan, &SystemRng).map_err(|error| failed(error.to_string(), false))?;
    let refused = |error: std::io::Error| host_failed(MAKE_DISKS, error);
    folder.make().map_err(refused)?;
    replace(&folder.config_drive(), &image, 0o600).map_err(refused)?;
    host.give_to_qemu(&folder.config_drive()).map_err(refused)
}

/// A digest of what can change on the config drive.
pub(super) fn config_digest(machine: &Machine, plan: &Plan) -> String {
    let Machine {
        name,
        hostname,
        metadata,
        keys,
        user_data,
        admin_password,
        ..
    } = machine;
    let network = metadata::network_data(machine, plan);
    let mut content = json!([name, hostname, metadata, keys, user_data, admin_password, network]).to_string();
    // Without tags, a VM of release 0.3 keeps its digest.
    content.extend(machine.tagged.iter().map(|device| json!(device).to_string()));
    hex::encode(Sha256::digest(content))
}
