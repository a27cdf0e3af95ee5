//! Reserves volumes for new and existing servers, and begins to detach them.

use std::ops::ControlFlow::{Break, Continue};
use std::time::Duration;

use compute_protocol::{DEVICES_FEATURE, GuestName, VOLUMES_FEATURE};
use ledger::retry_from;
use openstack::Refusal;
use tokio::time::{sleep, timeout};
use uuid::Uuid;
use volume::Volume;

use super::release::Release;
use super::{check_volumes, for_nova, free_device, need_devices_feature, retried_later, same_device};
use crate::desired_state::{require_host, require_idle};
use crate::entry::Entry;
use crate::rows::{Actions, Mapping, MappingState, Placement, Server, Stored, Verb, names};
use crate::servers::{Order, Origin, old_agent};
use crate::service::Compute;
use crate::state::VmState::{Active, Error, Paused, Resized, Shelved, Stopped};

/// How a request to attach waits for the host's report.
const REPORT_WAIT: Duration = Duration::from_secs(3);
const REPORT_POLL: Duration = Duration::from_millis(100);

/// A volume that a request gives to a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BlockDevice {
    pub(crate) volume: Volume,
    /// `volume` is a template: each server gets a new one.
    pub(crate) is_new: bool,
    pub(crate) device: String,
    pub(crate) tag: Option<String>,
    pub(crate) boot: bool,
    pub(crate) delete_on_termination: bool,
}

/// Volumes that are reserved for a server, and not yet in its row.
pub(crate) struct Reserved {
    pub(crate) server: Uuid,
    volumes: Vec<(Mapping, Stored<Release>)>,
}

impl Reserved {
    /// The entry fails if the reservations have been cancelled.
    pub(crate) fn add_to(&self, server: &mut Server, entry: &mut Entry) {
        for (mapping, release) in &self.volumes {
            server.add_volume(mapping.clone());
            entry.remove(release.row.name(), release.unchanged());
        }
    }
}

/// What a request to attach a volume says about it.
#[derive(Clone, Debug, Default)]
pub(crate) struct AttachOptions {
    pub(crate) device: Option<String>,
    /// The caller will look the volume up by `device`, as in EC2.
    pub(crate) is_label: bool,
    pub(crate) tag: Option<String>,
    pub(crate) delete_on_termination: bool,
}

/// The label that one more volume would get.
fn check_attach(server: &Server, volume: Uuid, options: &AttachOptions) -> Result<String, Refusal> {
    if !server.is_offloaded() {
        require_idle(server, Verb::AttachVolume, &[Active, Paused, Stopped, Resized, Shelved])?;
    }
    if server.mapping(volume).is_some() {
        return Err(Refusal::BadRequest(format!(
            "Invalid volume: volume {volume} is already attached to this server."
        )));
    }
    let present = server
        .volumes
        .iter()
        .map(|mapping| (mapping.boot, mapping.tag.as_deref()));
    check_volumes(present.chain([(false, options.tag.as_deref())]))?;
    let taken: Vec<_> = server.volumes.iter().map(|mapping| mapping.device.clone()).collect();
    // Only EC2 shows labels, so to Nova's users a name is free unless the guest has it.
    let is_shown = |name: &str| {
        server
            .volumes
            .iter()
            .filter_map(Mapping::shown_device)
            .any(|shown| same_device(shown, name))
    };
    let is_hidden =
        |name: &&str| !options.is_label && !is_shown(name) && taken.iter().any(|label| same_device(label, name));
    free_device(
        options.device.as_deref().filter(|name| !is_hidden(name)),
        &taken,
        server.image.hardware,
        &server.flavor,
    )
}

impl Server {
    /// The mapping of a volume, or 404.
    pub(crate) fn require_mapping(&mut self, volume: Uuid) -> Result<&mut Mapping, Refusal> {
        let found = self.volumes.iter_mut().find(|mapping| mapping.volume == volume);
        found.ok_or_else(|| Refusal::NotFound(format!("Volume {volume} is not attached to instance {}.", self.id)))
    }
}

impl Compute {
    /// Reserves the volumes of as many servers of an order as the quota allows. Empty for an order without volumes.
    pub(crate) async fn reserve_for_order(
        &self,
        order: &Order,
        count: usize,
        origin: &Origin,
    ) -> Result<Vec<Reserved>, Refusal> {
        let mut all = Vec::new();
        while all.len() < count && !order.volumes.is_empty() {
            let server = order.token_id(&origin.project, all.len());
            match self
                .reserve(
                    server.unwrap_or_else(|| self.ledger.new_id()),
                    None,
                    &order.volumes,
                    &origin.request,
                )
                .await
                .map_err(for_nova)
            {
                Ok(reserved) => all.push(reserved),
                Err(Refusal::Forbidden(_)) if all.len() >= order.count.0 => break,
                Err(refusal) => {
                    self.cancel_reservations(&all).await;
                    return Err(refusal);
                }
            }
        }
        Ok(all)
    }

    /// Reserves all volumes or none. With a placement, that host can open them at once.
    pub(crate) async fn reserve(
        &self,
        server: Uuid,
        placement: Option<&Placement>,
        devices: &[BlockDevice],
        request: &str,
    ) -> Result<Reserved, Refusal> {
        let (volumes, mut reserved) = (
            self.volumes()?,
            Reserved {
                server,
                volumes: Vec::new(),
            },
        );
        let steps = async {
            for device in devices {
                let (mut volume, attachment) = (device.volume.clone(), self.ledger.new_id());
                if device.is_new {
                    volume.id = self.ledger.new_id();
                }
                let mapping = Mapping {
                    volume: volume.id,
                    attachment,
                    device: device.device.clone(),
                    guest_name: GuestName::Unknown,
                    tag: device.tag.clone(),
                    boot: device.boot,
                    delete_on_termination: device.delete_on_termination,
                    size_bytes: volume.size_bytes(),
                    read_only: volume.read_only,
                    state: MappingState::Attaching,
                    request: request.to_owned(),
                    host: placement.map(|placement| placement.host.clone()),
                    timeline: 0,
                };
                let release = self.prepare_release(server, &mapping, device.is_new).await?;
                reserved.volumes.push((mapping, release));
                if device.is_new {
                    volumes.create_volume(&volume).await?;
                }
                volumes
                    .reserve(volume.id, attachment, server, Some(&device.device))
                    .await?;
                if let Some(placement) = placement {
                    let volume = volumes
                        .connect(volume.id, attachment, &placement.host, placement.generation)
                        .await?;
                    let timeline = volumes.timeline(&volume).await?;
                    if let Some((mapping, _)) = reserved.volumes.last_mut() {
                        mapping.timeline = timeline;
                    }
                }
            }
            Ok(())
        };
        if let Err(refusal) = steps.await {
            self.cancel_reservations(&[reserved]).await;
            return Err(refusal);
        }
        Ok(reserved)
    }

    /// Undoes reservations, unless a commit of unknown outcome has given them to their server.
    pub(crate) async fn cancel_reservations(&self, all: &[Reserved]) {
        let steps = async {
            for reserved in all {
                for (mapping, release) in &reserved.volumes {
                    if self.make_due(release).await? {
                        self.release(&release.row).await?;
                        continue;
                    }
                    let server = self.server(reserved.server).await?;
                    if !server.is_some_and(|server| server.row.has_attachment(mapping.attachment)) {
                        self.release_if_reserved(&release.row).await?;
                    }
                }
            }
            Ok(())
        };
        retried_later(steps.await);
    }

    pub(crate) async fn attach_volume(
        &self,
        server: Server,
        volume: Volume,
        options: &AttachOptions,
        origin: &Origin,
    ) -> Result<Server, Refusal> {
        let (id, volume) = (server.id, &volume);
        if !server.is_offloaded() {
            self.require_feature(&server, VOLUMES_FEATURE).await?;
        }
        let has_feature = server.is_offloaded() || self.supports(require_host(&server)?, DEVICES_FEATURE).await?;
        // Concurrent requests for one server choose the same device name, and all but one start again.
        let attempt = |server: Server| async move {
            let name = check_attach(&server, volume.id, options)?;
            let chosen = AttachOptions {
                device: Some(name.clone()),
                is_label: true,
                ..options.clone()
            };
            let device = BlockDevice {
                volume: volume.clone(),
                is_new: false,
                device: name.clone(),
                tag: options.tag.clone(),
                boot: false,
                delete_on_termination: options.delete_on_termination,
            };
            let reserved = self
                .reserve(id, server.placement.as_ref(), &[device], &origin.request)
                .await?;
            let change = |now: &Server, entry: &mut Entry| {
                check_attach(now, volume.id, &chosen)?;
                let mut after = now.clone();
                reserved.add_to(&mut after, entry);
                if after.is_offloaded() {
                    super::host::mark_attached(&mut after);
                }
                if !has_feature && need_devices_feature(after.volumes.iter().map(|mapping| &mapping.tag)) {
                    return Err(old_agent(id));
                }
                Ok(after)
            };
            let refusal = match self
                .update_server_with(id, origin, Some(Verb::AttachVolume), change)
                .await
            {
                Ok(after) => return Ok(Break(after)),
                Err(refusal) => refusal,
            };
            self.cancel_reservations(&[reserved]).await;
            let has_name =
                |mapping: &Mapping| mapping.volume != volume.id && super::same_device(&mapping.device, &name);
            match self.server(id).await? {
                Some(now) if now.row.volumes.iter().any(has_name) => Ok(Continue(now.row)),
                _ => Err(refusal),
            }
        };
        retry_from(server, || Refusal::Unavailable, attempt).await
    }

    /// Why the host failed to attach a volume, if it reports that soon. Clients do not read the action log by themselves.
    pub(crate) async fn attach_failure(&self, server: Uuid, volume: Uuid, request: &str) -> Option<String> {
        let failure = async {
            while let Some(mapping) = self.server(server).await.ok()??.row.mapping(volume) {
                if mapping.state != MappingState::Attaching {
                    return None;
                }
                sleep(REPORT_POLL).await;
            }
            let actions: Stored<Actions> = self.ledger.get(&names::actions(server)).await.ok()??;
            actions
                .row
                .list
                .into_iter()
                .find(|action| action.request == request)?
                .reason
        };
        timeout(REPORT_WAIT, failure).await.ok()?
    }

    /// The volume stays attached until the host has removed it from the VM, unless the host is forced down.
    pub(crate) async fn detach_volume(&self, server: &Server, volume: Uuid, origin: &Origin) -> Result<(), Refusal> {
        let host = if server.is_offloaded() {
            ""
        } else {
            require_host(server)?
        };
        let is_down = self.stays_forced_down(&mut Entry::default(), host).await?;
        let change = |server: &Server| {
            let mut after = server.clone();
            let mapping = after.require_mapping(volume)?;
            if mapping.boot {
                return Err(Refusal::BadRequest("Cannot detach a root device volume".into()));
            }
            if !server.is_offloaded() {
                require_idle(
                    server,
                    Verb::DetachVolume,
                    &[Active, Paused, Stopped, Resized, Shelved, Error],
                )?;
            }
            (mapping.state, mapping.request) = (MappingState::Detaching, origin.request.clone());
            if (is_down && server.is_on(host)) || server.awaited_volume().is_some() || server.is_offloaded() {
                after.volumes.retain(|mapping| mapping.volume != volume);
            }
            Ok(after)
        };
        self.update_server(server.id, origin, Some(Verb::DetachVolume), change)
            .await?;
        retried_later(self.sync_volumes(server.id).await);
        Ok(())
    }
}
