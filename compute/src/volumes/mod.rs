//! Volumes of servers. The server's row defines what should be attached, and the volume service is updated to match.
//!
//! The two services store their records in different buckets, so no log entry covers both. Instead, the entry that changes a
//! server also records the remaining work, and any compute process can finish it:
//!
//! ```text
//! volumes/sync/SERVER          -          its volumes, their states or its host have changed, or its move needs a step
//! volumes/release/ATTACHMENT   Release    an attachment that no server has
//!
//! attach   release record, due later -> volume reserved -> one entry adds the mapping and removes the record
//! detach   mapping `detaching` -> the host's report -> one entry removes the mapping and adds a release record
//! move     new host in the row -> old host fenced -> new host receives the VM
//! ```

mod attach;
mod claim;
mod devices;
pub(crate) mod host;
mod release;
pub(crate) mod restore;
mod sync;

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use openstack::Refusal;
use volume::Volumes;

pub(crate) use attach::{AttachOptions, BlockDevice, Reserved};
pub(crate) use devices::{ROOT_DEVICE, check_volumes, device_name, free_device, need_devices_feature, same_device};

use crate::service::Compute;

/// How often a process looks for the work of other processes, and for extended volumes.
const SWEEP_EVERY: Duration = Duration::from_secs(1);
/// Records of each kind that one round reads.
const SWEPT_MAX: usize = 10_000;
const STEPS_IN_FLIGHT: usize = 32;

impl Compute {
    /// Lets servers have volumes.
    #[must_use]
    pub fn with_volumes(mut self, volumes: Arc<Volumes>) -> Self {
        self.volumes = Some(volumes);
        self
    }

    pub(crate) fn volumes(&self) -> Result<&Arc<Volumes>, Refusal> {
        let missing = || Refusal::BadRequest("This cluster has no volume service.".into());
        self.volumes.as_ref().ok_or_else(missing)
    }

    pub(crate) async fn watch_volumes(&self) {
        while self.volumes.is_some() {
            let _elapsed = tokio::time::timeout(SWEEP_EVERY, self.volume_work.notified()).await;
            if let Err(error) = self.sweep_volumes().await {
                tracing::debug!(%error, "the check for changed volume attachments failed; retrying later");
            }
        }
    }

    pub(crate) async fn sweep_volumes(&self) -> Result<(), Refusal> {
        if !self.volumes()?.is_used().await? {
            return self.sweep_changed().await;
        }
        let (released, changed, extended) =
            tokio::join!(self.sweep_releases(), self.sweep_changed(), self.sweep_extended());
        released.and(changed).and(extended)
    }
}

/// Runs steps concurrently, because one for a volume whose shard is down takes a whole deadline to fail.
async fn sweep_each<T, F>(items: Vec<T>, step: impl Fn(T) -> F)
where
    F: Future<Output = Result<(), Refusal>>,
{
    let mut steps = stream::iter(items).map(step).buffer_unordered(STEPS_IN_FLIGHT);
    while let Some(result) = steps.next().await {
        retried_later(result);
    }
}

/// Logs the failure of a step that a later sweep repeats.
pub(crate) fn retried_later<T>(result: Result<T, Refusal>) {
    if let Err(error) = result {
        tracing::warn!(%error, "cannot update a volume attachment; retrying later");
    }
}

/// Nova answers 403 for a full quota, and 400 for an unknown id in a request's body.
pub(crate) fn for_nova(refusal: Refusal) -> Refusal {
    match refusal.status().as_u16() {
        404 => Refusal::BadRequest(refusal.to_string()),
        413 => Refusal::Forbidden(refusal.to_string()),
        _ => refusal,
    }
}
