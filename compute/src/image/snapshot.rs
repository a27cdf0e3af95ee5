//! The image of a snapshot, from the request until it has its data or is deleted.
//!
//! ```text
//! snapshot/IMAGE written -> image created -> operation in the server's row -> snapshot/IMAGE marked as submitted
//! ```
//! Images and servers are in different shards, so no log entry covers both. The record lets any process delete an image
//! that will never get data, whether the snapshot failed, the server was deleted, or the request's process was killed.

use std::collections::BTreeMap;
use std::time::Duration;

use compute_protocol::{Bus, CDROM_BUS, Choice, Hardware, Upload};
use identity::token::TokenContext;
use ledger::LedgerError;
use openstack::{LocalRequest, Refusal};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use store::RecordCondition;
use uuid::Uuid;

use super::bootable::{acting_in, reader_of};
use crate::entry::Entry;
use crate::hardware::{self, DiskLayout};
use crate::operations::Request;
use crate::rows::{OperationKind, Server, Stored, Verb, stored_rows};
use crate::servers::Origin;
use crate::service::Compute;

const PREFIX: &str = "snapshot/";
const SWEEP_EVERY: Duration = Duration::from_secs(2);
const SNAPSHOTS_MAX: usize = 10_000;
/// After this time, a request that has not submitted its snapshot is considered dead.
const REQUEST_MS_MAX: u64 = 60_000;
/// Prefixes of the properties that describe one image's data, or that come from the server's row.
const NOT_INHERITED: [&str; 6] = [
    "img_signature",
    "owner_specified.",
    "cinder_encryption_",
    "kernel_id",
    "ramdisk_id",
    "os_command_line",
];

/// The image to create for a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotImage {
    /// Its owner.
    pub project: String,
    /// The Image API's own fields: id, name, formats and so on.
    pub fields: Value,
    /// Its free-form properties.
    pub properties: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
struct Pending {
    image: Uuid,
    server: Uuid,
    requested_ms: u64,
    /// The request has ended, so the server has the operation or will never have it.
    submitted: bool,
    /// The project, if the image is for shelving. Then it is deleted, even with its data, once the server no longer needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shelved_by: Option<String>,
}

impl Pending {
    fn name(&self) -> Vec<u8> {
        format!("{PREFIX}{}", self.image).into_bytes()
    }
}

fn shelved_image(server: &Server) -> Option<Uuid> {
    server.shelf.as_ref()?.snapshot
}

impl Entry {
    /// Has the image of a server deleted that is no longer shelved.
    pub(crate) fn track_shelf(&mut self, before: &Server, after: Option<&Server>) {
        if let Some(image) = shelved_image(before).filter(|image| after.and_then(shelved_image) != Some(*image)) {
            let pending = Pending {
                image,
                server: before.id,
                requested_ms: 0,
                submitted: true,
                shelved_by: Some(before.project.clone()),
            };
            self.put(pending.name(), RecordCondition::Any, &pending);
        }
    }
}

impl Compute {
    /// Creates the image and asks the server's host to fill it.
    pub(crate) async fn snapshot(
        &self,
        server: &Server,
        name: &str,
        metadata: BTreeMap<String, String>,
        origin: &Origin,
    ) -> Result<Uuid, Refusal> {
        self.check_snapshot(server).await?;
        self.take_snapshot(server, name, metadata, false, origin).await
    }

    pub(crate) async fn snapshot_to_shelve(&self, server: &Server, origin: &Origin) -> Result<(), Refusal> {
        self.take_snapshot(
            server,
            &format!("{:.240}-shelved", server.name),
            BTreeMap::new(),
            true,
            origin,
        )
        .await
        .map(drop)
    }

    async fn take_snapshot(
        &self,
        server: &Server,
        name: &str,
        metadata: BTreeMap<String, String>,
        is_for_shelf: bool,
        origin: &Origin,
    ) -> Result<Uuid, Refusal> {
        let base = self.visible_image(&reader_of(&server.project), server.image.id).await?;
        let mut properties = inherited(server, base.map(|base| base.properties).unwrap_or_default());
        properties.insert("user_id".into(), origin.user.clone());
        properties.extend(metadata);
        let id = self.ledger.new_id();
        let mut image = SnapshotImage {
            project: server.project.clone(),
            fields: json!({
                "id": id, "name": name, "visibility": "private", "disk_format": "qcow2", "container_format": "bare",
                "min_disk": server.image.root_gib(&server.flavor), "min_ram": server.image.min_memory_mib,
            }),
            properties,
        };
        if is_for_shelf {
            image.fields["protected"] = true.into();
        }
        let mut pending = Pending {
            shelved_by: is_for_shelf.then(|| server.project.clone()),
            image: id,
            server: server.id,
            requested_ms: self.ledger.now_ms(),
            submitted: false,
        };
        self.put_pending(&pending).await?;
        if server.image.is_volume() {
            let taken = self.snapshot_volumes(server, id, image, &origin.user).await;
            self.settle(&pending, RecordCondition::Any).await?;
            taken?;
            let origin = Origin {
                overrides_lock: true,
                ..origin.clone()
            };
            self.update_server(server.id, &origin, Some(Verb::CreateImage), |server| Ok(server.clone()))
                .await?;
            return Ok(id);
        }
        let begun = match self.images.create_snapshot(&image).await {
            Ok(()) if is_for_shelf => self
                .operate(server, Request::Shelve { snapshot: Some(id) }, origin, |_, _| ())
                .await
                .map(|_| id),
            Ok(()) => self.begin_snapshot(server.id, id, origin).await.map(|_| id),
            // Nova's status for an exceeded quota.
            Err(Refusal::TooLarge(why)) => Err(Refusal::Forbidden(why)),
            Err(refusal) => Err(refusal),
        };
        pending.submitted = true;
        let noted = match begun {
            Ok(_) => self.put_pending(&pending).await.map_err(Refusal::from),
            Err(_) => self.settle(&pending, RecordCondition::Any).await,
        };
        if let Err(error) = noted {
            tracing::warn!(image = %id, %error, "cannot update the record of a snapshot; it is cleaned up later");
        }
        begun
    }

    pub(crate) fn snapshot_upload(&self, image: Uuid, host: &str) -> Upload {
        let super::ImageTicket { url, ticket } = self.images.upload_ticket(image, host);
        Upload { image, url, ticket }
    }

    pub(crate) async fn watch_snapshots(&self) {
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            if let Err(error) = self.sweep_snapshots().await {
                tracing::debug!(%error, "the check for ended snapshots failed; retrying later");
            }
        }
    }

    pub(crate) async fn sweep_snapshots(&self) -> Result<(), Refusal> {
        let records = self.ledger.all(PREFIX.as_bytes(), SNAPSHOTS_MAX).await?;
        for pending in stored_rows::<Pending>(&records).map_err(LedgerError::from)? {
            if pending.row.submitted || self.ledger.now_ms() > pending.row.requested_ms + REQUEST_MS_MAX {
                self.settle(&pending.row, pending.unchanged()).await?;
            }
        }
        Ok(())
    }

    /// Cleans up after a snapshot, unless it is still in progress.
    async fn settle(&self, pending: &Pending, expect: RecordCondition) -> Result<(), Refusal> {
        let kind = OperationKind::Snapshot { image: pending.image };
        let in_progress = |server: Stored<Server>| server.row.operation_kind() == Some(&kind);
        if self.server(pending.server).await?.is_some_and(in_progress) {
            return Ok(());
        }
        let mut entry = Entry::default();
        match (&pending.shelved_by, self.server(pending.server).await?) {
            (None, _) => self.images.settle_snapshot(pending.image).await?,
            // The entry that ends the shelving writes the record again.
            (_, Some(server)) if shelved_image(&server.row) == Some(pending.image) => {
                entry.check(crate::rows::names::server(pending.server), server.unchanged())
            }
            (Some(project), _) => self.delete_protected(project, pending.image).await?,
        }
        entry.changes.remove(pending.name(), expect);
        self.committed(entry).await?;
        Ok(())
    }

    async fn delete_protected(&self, project: &str, image: Uuid) -> Result<(), Refusal> {
        let (caller, parameters) = (
            std::sync::Arc::new(TokenContext {
                admin_project: true,
                ..acting_in(project, &["admin", "member", "reader"])
            }),
            &[image.to_string()],
        );
        let unprotect = json!([{ "op": "replace", "path": "/protected", "value": false }]);
        for (route, body) in [
            ("PATCH /v2/images/{image_id}", unprotect),
            ("DELETE /v2/images/{image_id}", Value::Null),
        ] {
            let (id, request) = (
                format!("req-{}", self.ledger.new_id()),
                LocalRequest {
                    route,
                    parameters,
                    query: Vec::new(),
                    body,
                },
            );
            match self.images.send(caller.clone(), &id, request).await {
                Err(refusal) if refusal.status().is_server_error() => return Err(refusal),
                _ => {}
            }
        }
        Ok(())
    }

    async fn put_pending(&self, pending: &Pending) -> Result<(), LedgerError> {
        let mut entry = Entry::default();
        entry.changes.put(pending.name(), RecordCondition::Any, pending);
        self.committed(entry).await.map(drop)
    }
}

/// The properties of a snapshot. Those that decide how it boots come from the server, since its image may have been
/// changed or deleted.
fn inherited(server: &Server, mut properties: BTreeMap<String, String>) -> BTreeMap<String, String> {
    properties.retain(|name, value| {
        let alone = hardware::of(&[(name.clone(), value.clone())].into(), DiskLayout::default());
        // A server of release 0.3 has no channel for the guest agent that its disk contains.
        (name == hardware::GUEST_AGENT || alone.is_ok_and(|hardware| hardware.is_default()))
            && !NOT_INHERITED.iter().any(|start| name.starts_with(start))
    });
    let image = &server.image;
    let own = [
        ("image_type", Some("snapshot".to_owned())),
        ("instance_uuid", Some(server.id.to_string())),
        ("base_image_ref", image.shown_id().map(String::from)),
        ("kernel_id", image.kernel_id().map(String::from)),
        ("ramdisk_id", image.ramdisk_id().map(String::from)),
        ("os_command_line", image.command_line.clone()),
    ];
    properties.extend(
        own.into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?))),
    );
    properties.extend(hardware_properties(image.hardware).map(|(name, value)| (name.to_owned(), value.to_owned())));
    properties
}

pub(crate) fn hardware_properties(hardware: Hardware) -> impl Iterator<Item = (&'static str, &'static str)> {
    fn named<T: Choice>(value: T) -> Option<(&'static str, &'static str)> {
        Some((T::PROPERTY, value.name()))
    }
    let all = [
        named(hardware.firmware),
        named(hardware.machine),
        named(hardware.disk_bus),
        named(hardware.scsi),
        named(hardware.nic),
        hardware.video.and_then(named),
        Some((CDROM_BUS, hardware.config_drive_bus.name())),
        (hardware.volume_bus == hardware.disk_bus && hardware.uses(Bus::Scsi))
            .then_some(DiskLayout::Nova)
            .and_then(named),
        hardware.windows.then_some(("os_type", "windows")),
        hardware.guest_agent.then_some((hardware::GUEST_AGENT, "yes")),
    ];
    all.into_iter().flatten().filter(move |_| !hardware.is_default())
}
