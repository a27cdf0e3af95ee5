//! Controls which host may open a volume.
//!
//! Revoking a host's access takes two steps in two shards. First the record changes, so that the host cannot reopen the volume.
//! Then the disk's epoch is raised, so that the host's open connection cannot write. The first step records a job for the second.

use std::ops::ControlFlow;

use openstack::Refusal;
use uuid::Uuid;
use volume_disk::DiskError;

use crate::records::{Destination, GuestDevice};
use crate::service::disk_unavailable;
use crate::table::not_found;
use crate::{AttachStatus, Attachment, State, Volume, Volumes, names};

/// Extended volumes that are reported at once.
const RESIZED_MAX: usize = 256;

impl Attachment {
    /// The device name that the API shows.
    #[must_use]
    pub fn shown_device(&self) -> Option<&str> {
        self.in_guest
            .as_ref()
            .map_or(&self.device, |device| &device.name)
            .as_deref()
    }

    /// The live migration whose destination waits for the volume.
    #[must_use]
    pub fn migration(&self) -> Option<Uuid> {
        self.destination
            .as_ref()
            .filter(|to| self.host.as_ref() != Some(&to.host))
            .map(|to| to.migration)
    }

    pub(crate) fn reserved(id: Uuid, server: Option<Uuid>, now_ms: u64) -> Self {
        Self {
            id,
            server,
            device: None,
            in_guest: None,
            host: None,
            destination: None,
            status: AttachStatus::Reserved,
            by_compute: false,
            generation: 0,
            resized: false,
            created_ms: now_ms,
        }
    }
}

impl Volume {
    fn attachment_mut(&mut self, id: Uuid) -> Option<&mut Attachment> {
        self.attachment.as_mut().filter(|attachment| attachment.id == id)
    }
}

impl Volumes {
    /// Reserves a volume for a VM, also while the volume is being created or retyped.
    pub async fn reserve(
        &self,
        volume: Uuid,
        attachment: Uuid,
        server: Uuid,
        device: Option<&str>,
    ) -> Result<Volume, Refusal> {
        let new = Attachment {
            device: device.map(str::to_owned),
            by_compute: true,
            ..Attachment::reserved(attachment, Some(server), self.ledger.now_ms())
        };
        self.add_attachment(volume, new).await
    }

    pub(crate) async fn add_attachment(&self, volume: Uuid, new: Attachment) -> Result<Volume, Refusal> {
        let add = |volume: &mut Volume| {
            match &volume.attachment {
                Some(current) if current.id == new.id => return Ok(()),
                Some(_) => return Err(volume.invalid("is already attached, and can have only one attachment")),
                None if new.by_compute && matches!(volume.state, State::Creating | State::Retyping { .. }) => {}
                None => volume.require_available(false, "be attached")?,
            }
            volume.attachment = Some(new.clone());
            Ok(())
        };
        self.edit(volume, add).await
    }

    /// Lets a host open the volume. On return no earlier host can write. A call with an older generation changes nothing.
    pub async fn connect(
        &self,
        volume: Uuid,
        attachment: Uuid,
        host: &str,
        generation: u64,
    ) -> Result<Volume, Refusal> {
        let connect = |volume: &mut Volume| {
            let current = volume
                .attachment_mut(attachment)
                .ok_or_else(|| not_found("Attachment", attachment))?;
            if generation < current.generation {
                return Ok(());
            }
            current.generation = generation;
            if current.status == AttachStatus::Reserved {
                current.status = AttachStatus::Attaching;
            }
            if current
                .host
                .replace(host.to_owned())
                .is_some_and(|former| former != host)
            {
                current.destination.take_if(|to| to.host != host || to.epoch.is_some());
                volume.pending_fence = Some(self.ledger.new_id());
            }
            Ok(())
        };
        let volume = self.edit(volume, connect).await?;
        self.finish_fence(&volume).await?;
        Ok(volume)
    }

    /// Lets the destination of a live migration have a standby connection, or ends that.
    pub async fn set_destination(
        &self,
        volume: Uuid,
        attachment: Uuid,
        to: Option<(Uuid, &str)>,
    ) -> Result<(), Refusal> {
        let set = |volume: &mut Volume| {
            if let Some(current) = volume.attachment_mut(attachment)
                && current.migration() != to.map(|(id, _)| id)
                && to.is_none_or(|(_, host)| current.host.as_deref() != Some(host))
            {
                current.destination = to.map(|(migration, host)| Destination {
                    host: host.to_owned(),
                    migration,
                    epoch: None,
                });
            }
            Ok(())
        };
        self.edit_if_present(volume, set).await.map(drop)
    }

    /// Records how far an attachment is and what the guest calls the disk, unless the attachment has ended.
    pub async fn describe_attachment(
        &self,
        volume: Uuid,
        attachment: Uuid,
        status: AttachStatus,
        name: Option<&str>,
    ) -> Result<(), Refusal> {
        let set = |volume: &mut Volume| {
            if let Some(current) = volume.attachment_mut(attachment) {
                let name = name.map(str::to_owned);
                (current.status, current.in_guest) = (status, Some(GuestDevice { name }));
            }
            Ok(())
        };
        self.edit_if_present(volume, set).await.map(drop)
    }

    /// Ends an attachment, unless it has ended. On return its host can no longer write.
    pub async fn release(&self, volume: Uuid, attachment: Uuid) -> Result<(), Refusal> {
        let release = |volume: &mut Volume| {
            let ended = volume.attachment.take_if(|current| current.id == attachment);
            if ended.is_some_and(|ended| ended.host.is_some()) {
                volume.pending_fence = Some(self.ledger.new_id());
            }
            Ok(())
        };
        match self.edit_if_present(volume, release).await? {
            Some(volume) => self.finish_fence(&volume).await,
            None => Ok(()),
        }
    }

    pub(crate) async fn finish_fence(&self, volume: &Volume) -> Result<(), Refusal> {
        let Some(fence) = volume.pending_fence else {
            return Ok(());
        };
        match self.disks.fence(volume.disk).await {
            Ok(()) | Err(DiskError::NotFound) => {}
            Err(error) => return Err(disk_unavailable(error)),
        }
        let epoch = match volume
            .attachment
            .as_ref()
            .and_then(|current| current.destination.as_ref())
        {
            Some(_) => Some(self.disks.info(volume.disk).await.map_err(disk_unavailable)?.epoch),
            None => None,
        };
        let clear = |volume: &mut Volume| {
            if volume.pending_fence.take_if(|pending| *pending == fence).is_some()
                && let Some(current) = volume
                    .attachment
                    .as_mut()
                    .filter(|current| current.migration().is_none())
                && let Some(to) = &mut current.destination
            {
                to.epoch = to.epoch.or(epoch);
            }
            Ok(())
        };
        self.edit_if_present(volume.id, clear).await.map(drop)
    }

    /// The attachments that the compute service has made, each with its volume.
    pub async fn server_attachments(&self) -> Result<Vec<(Uuid, Attachment)>, Refusal> {
        let mut found = Vec::new();
        let collect = |volume: Volume| {
            let attachment = volume.attachment.filter(|attachment| attachment.by_compute);
            found.extend(attachment.map(|attachment| (volume.id, attachment)));
            ControlFlow::Continue(())
        };
        self.scan(None, None, collect).await?;
        Ok(found)
    }

    /// Volumes that grew while attached, each with its VM, until [`Self::acknowledge_resize`].
    pub async fn resized(&self) -> Result<Vec<(Uuid, Uuid)>, Refusal> {
        let volumes = self.first_rows::<Volume>(names::RESIZED, RESIZED_MAX).await?;
        let with_server = |volume: Volume| Some((volume.id, volume.attachment?.server?));
        Ok(volumes.into_iter().filter_map(with_server).collect())
    }

    /// Notes that the compute service knows this size of the volume.
    pub async fn acknowledge_resize(&self, volume: Uuid, gib: u64) -> Result<(), Refusal> {
        let acknowledge = |volume: &mut Volume| {
            if let Some(attachment) = &mut volume.attachment {
                attachment.resized &= gib < volume.size_gib;
            }
            Ok(())
        };
        self.edit_if_present(volume, acknowledge).await.map(drop)
    }
}
