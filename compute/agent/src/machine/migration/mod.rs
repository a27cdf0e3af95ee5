//! Sends a VM to another host, or receives one. `reconcile::migration` decides when.
//!
//! ```text
//! source                         destination
//! Manifest            ------>    prepares networks, relays and disks
//!                     <------    Needs
//! images, files       ------>
//! Activity            ------>
//!                     <------    ready
//! libvirt copies memory and local disks, if the VM runs
//! Activity            ------>
//! ```

mod admit;
mod files;
mod gate;
pub(super) mod link;
mod receive;
mod send;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use compute_protocol::bounds::{REASON_BYTES_MAX, beginning};
use compute_protocol::migration::{Connection, Migration, Stage};
use compute_protocol::{Machine, Power, Wanted};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use uuid::Uuid;

use super::{Done, Trouble, Worker};
use crate::blocking;
use crate::disks::Layout;
use crate::driver::{DriverError, Libvirt};
use crate::reconcile::{Attempt, Found, MigrationStep, Phase};

/// Of the messages and of the file format.
const VERSION: u32 = 1;
/// Nova's default, for memory and local disks together.
const SECONDS_PER_GIB: u64 = 800;
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// What the destination needs of the source's record.
#[derive(Serialize, Deserialize)]
struct Manifest {
    version: u32,
    layout: Layout,
    devices: u32,
    config_drive: String,
    /// 0 for a volume.
    root_bytes: u64,
    passed_cpu: Option<String>,
    /// The guest has not confirmed the thaw after a backup.
    #[serde(default)]
    needs_thaw: bool,
}

#[derive(Serialize, Deserialize)]
struct Needs {
    images: Vec<String>,
    folders: [PathBuf; 3],
}

/// What changes while the guest runs. It is also sent at the start, in case the source's agent dies at the end.
#[derive(Serialize, Deserialize)]
struct Activity {
    /// By port.
    connections: BTreeMap<Uuid, Vec<Connection>>,
    console: String,
}

impl Worker {
    pub(super) async fn migrate(
        &mut self,
        wish: &Arc<Machine>,
        found: &Found,
        step: MigrationStep,
    ) -> Result<Done, Trouble> {
        let (migration, is_source, outcome) = match step {
            MigrationStep::Send(migration) => (migration, true, self.send(wish, found, migration).await),
            MigrationStep::Receive(migration) => (migration, false, self.receive(wish, migration).await),
            MigrationStep::Conclude => return self.conclude(wish, found).await,
            MigrationStep::TakeOver(migration) => return self.take_over(wish, found, migration).await,
            MigrationStep::Forget => {
                return self
                    .commit(|record| record.migration = None)
                    .await
                    .map(|()| Done::Changed);
            }
        };
        self.record().migration = Some(Attempt {
            id: migration.id,
            is_source,
            result: None,
        });
        self.migration_error = outcome.err().map(|error| format!("{error:#}"));
        match self.migration_error {
            None => {
                self.set_result(if is_source { Stage::Sent } else { Stage::Received })
                    .await
            }
            Some(_) => Ok(Done::Changed),
        }
    }

    /// Only libvirt knows whether an interrupted migration got to its end.
    async fn conclude(&mut self, wish: &Machine, found: &Found) -> Result<Done, Trouble> {
        let is_source = found.record.migration.as_ref().is_some_and(|attempt| attempt.is_source);
        match (is_source, found.is_active()) {
            (true, true) if self.libvirt(Libvirt::progress).await?.is_some() => {
                let aborted = self.libvirt(Libvirt::abort_migration).await;
                tracing::debug!(machine = %self.id, ?aborted, "waiting for the migration's job to end");
                return Ok(self.rest(Some(CHECK_EVERY)).await);
            }
            (true, true) => match self.domain().await?.map(|domain| domain.power) {
                Some(Power::Paused) if wish.wanted == Wanted::Running => {
                    self.command(|driver, id| driver.resume(id)).await?;
                }
                Some(Power::Running | Power::Paused) => {}
                _ => return Ok(self.rest(Some(CHECK_EVERY)).await),
            },
            (true, false)
                if found.power.is_some()
                    && matches!(found.record.phase, Phase::Running | Phase::Paused)
                    && self.libvirt(Libvirt::has_left).await? =>
            {
                return self.set_result(Stage::Sent).await;
            }
            (false, true) if self.libvirt(Libvirt::has_arrived).await? => {
                return self.set_result(Stage::Received).await;
            }
            // With its tunnel closed, libvirt either completes the domain or ends it.
            (false, true) => return Ok(self.rest(Some(CHECK_EVERY)).await),
            (_, false) => {}
        }
        let reason = self
            .migration_error
            .take()
            .unwrap_or_else(|| "the host's agent was restarted".into());
        tracing::warn!(machine = %self.id, reason, "a migration failed");
        self.set_result(Stage::Failed {
            reason: beginning(&reason, REASON_BYTES_MAX).to_owned(),
        })
        .await
    }

    async fn set_result(&mut self, result: Stage) -> Result<Done, Trouble> {
        let id = self.id;
        blocking(move || link::remove_sockets(id)).await;
        let change = |record: &mut crate::reconcile::Record| {
            if result == Stage::Sent {
                // If the destination fails now, the VM starts here again.
                record.phase = Phase::Leaving;
            }
            if let Some(attempt) = &mut record.migration {
                attempt.result = Some(result.clone());
            }
        };
        match result {
            Stage::Received => self.commit(change).await?,
            _ => self.remember_at_least_here(change).await,
        }
        Ok(Done::Changed)
    }

    async fn libvirt<T: Send + 'static>(
        &self,
        call: impl FnOnce(&Libvirt, Uuid) -> Result<T, DriverError> + Send + 'static,
    ) -> Result<T, DriverError> {
        let id = self.id;
        self.drive(move |driver| call(driver.libvirt()?, id)).await
    }

    /// The folders that a domain's XML names.
    fn folders(&self) -> [PathBuf; 3] {
        [
            self.folder.path().to_owned(),
            self.host.folder.images(),
            self.host.relays.vm_folder(self.id),
        ]
    }
}

/// How long libvirt may take.
fn longest(wish: &Machine) -> Duration {
    let root_gib = if wish.boot_volume().is_some() { 0 } else { wish.root_gib };
    Duration::from_secs(
        ((wish.memory_mib + wish.swap_mib).div_ceil(1024) + root_gib + wish.ephemeral_gib).max(2) * SECONDS_PER_GIB,
    )
}

fn is_cancelled(wish: &Machine, migration: Migration) -> bool {
    wish.migration.is_none_or(|now| {
        now.id != migration.id || (now.aborts && now.role == compute_protocol::migration::Role::Source)
    })
}

/// Runs work that can be dropped at any point, unless the migration is cancelled first.
async fn unless_cancelled<T>(
    mut wish: watch::Receiver<Arc<Machine>>,
    migration: Migration,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    tokio::select! {
        biased;
        _ = wish.wait_for(|wish| is_cancelled(wish, migration)) => anyhow::bail!("the migration was cancelled"),
        done = work => done,
    }
}
