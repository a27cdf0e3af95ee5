//! Builds the volume list that a host receives for a VM, and applies the host's reports about those volumes.

use std::time::Duration;

use compute_protocol::{Event, GuestName, Volume, VolumeState};
use tokio::time::timeout;

use crate::rows::MappingState::{Attached, Attaching, Detaching};
use crate::rows::{DesiredState, Fault, Mapping, Server};
use crate::service::Compute;

/// The outage that a VM waits for must not block showing it.
const STATISTICS_TIMEOUT: Duration = Duration::from_secs(1);

impl Compute {
    /// A better reason for a wait than the host's, which sees that requests fail, but not why.
    pub(crate) async fn volume_damage(&self, server: &Server) -> Option<String> {
        server.waiting.as_ref().filter(|_| !server.has_failed())?;
        let connections = timeout(STATISTICS_TIMEOUT, self.volumes.as_ref()?.statistics())
            .await
            .ok()?
            .ok()?;
        let mut volumes = server.volumes.iter().map(|mapping| mapping.volume);
        let id = volumes.find(|id| connections.get(id).is_some_and(|connection| connection.damaged))?;
        Some(format!(
            "volume {id} is damaged: the guest needs data that is lost. Ask an operator to bring missing disks back, or \
             stop the server and replace the volume from an image or a backup"
        ))
    }

    /// None while the host must not be told about the VM.
    pub(crate) fn volumes_for_host(&self, server: &Server, host: &str) -> Option<Vec<Volume>> {
        if server.awaited_volume().is_some() {
            return None;
        }
        let describe = |mapping: &Mapping| {
            Some(Volume {
                id: mapping.volume,
                attachment: mapping.attachment,
                ticket: self
                    .volumes
                    .as_ref()?
                    .ticket(mapping.volume, mapping.attachment, host, mapping.timeline),
                size_bytes: mapping.size_bytes,
                boot: mapping.boot,
                read_only: mapping.read_only,
                name: mapping
                    .shown_device()
                    .filter(|_| !mapping.guest_name.is_unset() || server.has_labels_in_order())
                    .map_or(GuestName::Unknown, |name| GuestName::Known(name.to_owned())),
                state: match mapping.state {
                    Attaching => VolumeState::Attaching,
                    Attached => VolumeState::Attached,
                    Detaching => VolumeState::Detaching,
                },
            })
        };
        server.volumes.iter().map(describe).collect()
    }
}

/// Applies a report about volumes, at the row's `updated_ms`. A late or repeated one changes nothing.
pub(crate) fn apply(server: &mut Server, event: &Event) {
    let (attachment, expected, stays) = match event {
        Event::VolumeAttached { attachment } => (attachment, Attaching, true),
        Event::AttachFailed { attachment, .. } => (attachment, Attaching, false),
        Event::VolumeDetached { attachment } => (attachment, Detaching, false),
        Event::DetachFailed { attachment, .. } if server.wish != DesiredState::Delete => (attachment, Detaching, true),
        Event::Waiting { reason } if reason.as_ref() != server.waiting.as_ref().map(|fault| &fault.message) => {
            server.waiting = reason.clone().map(|reason| wait(reason, server.updated_ms));
            return;
        }
        _ => return,
    };
    server.volumes.retain_mut(|mapping| {
        if (&mapping.attachment, mapping.state) != (attachment, expected) {
            return true;
        }
        mapping.state = Attached;
        stays || mapping.boot
    });
}

/// The request that a report declares failed, and the reason.
pub(crate) fn failed_request<'a>(server: &'a Server, event: &'a Event) -> Option<(&'a str, &'a str)> {
    let (Event::AttachFailed { attachment, reason } | Event::DetachFailed { attachment, reason }) = event else {
        return None;
    };
    let mapping = server
        .volumes
        .iter()
        .find(|mapping| mapping.attachment == *attachment)?;
    Some((&mapping.request, reason))
}

/// A new VM starts with all its volumes.
pub(crate) fn mark_attached(server: &mut Server) {
    for mapping in server.volumes.iter_mut().filter(|mapping| mapping.state == Attaching) {
        mapping.state = Attached;
    }
}

pub(crate) fn wait(message: String, at_ms: u64) -> Fault {
    Fault {
        code: 503,
        message,
        details: None,
        at_ms,
    }
}

impl Server {
    /// Why a server that should run waits for a volume.
    pub(crate) fn volume_wait(&self) -> Option<Fault> {
        match self.awaited_volume() {
            _ if self.awaits_power_off() => Some(wait(
                "A volume was restored to an earlier state. The server waits for its host to power it off.".into(),
                self.updated_ms,
            )),
            Some(mapping) => Some(wait(
                format!("The server waits for volume {} to be prepared.", mapping.volume),
                self.updated_ms,
            )),
            None => self.waiting.clone().filter(|_| self.wish == DesiredState::Run),
        }
    }
}
