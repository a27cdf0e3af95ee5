//! What the backup of a server needs of the compute service.

use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use identity::token::TokenContext;
use openstack::{Action, Refusal};
use uuid::Uuid;
use volume_backup::Consistency;

use super::Backup;
use crate::Volumes;

/// A server as its backup describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerDescription {
    /// The project that owns it.
    pub project: String,
    /// Its name.
    pub name: String,
    /// Its volumes, the root volume first.
    pub volumes: Vec<Uuid>,
    /// What is needed to create it again; at most 128 KiB of JSON. Only the first volume's backup stores it.
    pub settings: serde_json::Value,
    /// Why it cannot be backed up, as a sentence for its owner.
    pub obstacle: Option<String>,
}

/// The compute service. It authorizes nothing here.
pub trait Servers: Send + Sync {
    /// `None` if the server does not exist, or is being deleted.
    fn describe(&self, server: Uuid) -> BoxFuture<'_, Result<Option<ServerDescription>, Refusal>>;

    /// Runs `capture` while the guest cannot write to its volumes, and fails unless that held throughout. It takes under a
    /// minute. The guest continues by itself if the call is cancelled or this process dies.
    fn quiesced<'a>(
        &'a self,
        server: Uuid,
        capture: BoxFuture<'a, Result<(), Refusal>>,
    ) -> BoxFuture<'a, Result<Consistency, Refusal>>;
}

impl Volumes {
    pub(super) fn servers(&self) -> Result<Arc<dyn Servers>, Refusal> {
        self.backups
            .servers
            .get()
            .and_then(Weak::upgrade)
            .ok_or(Refusal::Unavailable)
    }

    /// All backups of the server's backup that `id` is part of, in order. Each is available, and the caller may restore it.
    pub async fn server_backup(&self, caller: &TokenContext, id: Uuid) -> Result<Vec<Backup>, Refusal> {
        let named: Backup = self.authorized(caller, Action::VolumeWrite, id).await?;
        let server = named.manifest.server.as_ref();
        let mut all = Vec::new();
        for &id in &server
            .ok_or_else(|| named.invalid("is of a single volume, not of a server"))?
            .backups
        {
            let backup: Backup = self.authorized(caller, Action::VolumeWrite, id).await?;
            backup.require_available()?;
            if backup.project != named.project {
                return Err(backup.invalid("belongs to another project than the rest of the server's backup"));
            }
            all.push(backup);
        }
        Ok(all)
    }
}
