//! Aborts upload attempts whose process died. Every process of the service watches the attempts of all processes.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use openstack::Refusal;
use store::StoreError;
use tokio::time::{Instant, interval};

use crate::fetch::Resumed;
use crate::image::ImageId;
use crate::lease::{LOOK_EVERY, Watch};
use crate::rows;
use crate::service::Images;

/// How often old tasks, and claims and notes of attempts that are over are looked for.
const TIDY_EVERY: Duration = Duration::from_secs(600);
/// Attempts that are ended at the same time, so that one sync of the log takes many. A process that dies leaves hundreds.
const ENDS_AT_ONCE: usize = 32;

impl Images {
    /// What every process of the service does beside its requests, for as long as it runs: an image whose bytes nobody
    /// brings any more is `queued` again, imports go on, and what is left over is removed.
    pub fn watch(self: &Arc<Self>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            futures::future::join(self.watch_uploads(), self.tidy()).await;
        })
    }

    async fn tidy(&self) {
        let mut looks = interval(TIDY_EVERY);
        loop {
            looks.tick().await;
            for tidied in [
                self.forget_old_tasks().await,
                self.release_stale_claims().await,
                self.forget_old_notes().await,
            ] {
                if let Err(error) = tidied {
                    tracing::debug!(%error, "could not remove leftover image records or data yet");
                }
            }
        }
    }

    async fn forget_old_notes(&self) -> Result<(), Refusal> {
        let (cx, bucket) = (self.request(), self.bucket().await?);
        Ok(self.store.forget_begun(&cx, bucket).await?)
    }

    async fn watch_uploads(self: &Arc<Self>) {
        let (mut watch, mut looks) = (Watch::default(), interval(LOOK_EVERY));
        loop {
            looks.tick().await;
            if let Err(error) = self.look(&mut watch).await {
                // As long as it lasts, every request says so too.
                tracing::debug!(%error, "could not check the uploads in progress");
            }
        }
    }

    async fn look(self: &Arc<Self>, watch: &mut Watch) -> Result<(), Refusal> {
        let leases = self.leases().await?;
        let over = stream::iter(watch.look(Instant::now(), &leases));
        let ended = over.for_each_concurrent(ENDS_AT_ONCE, |(id, version)| async move {
            if let Err(error) = self.end(id, version).await {
                // The others do not wait for it: it may never end.
                tracing::debug!(image = %id, %error, "could not yet abort an upload whose process is gone");
            }
        });
        ended.await;
        Ok(())
    }

    /// All leases, with their versions.
    async fn leases(&self) -> Result<Vec<(ImageId, u64)>, Refusal> {
        self.all_records(rows::LEASES, |name, record| {
            Ok((rows::leased(name).map_err(Refusal::internal)?, record.version))
        })
        .await
    }

    /// Ends the attempt whose lease still has this version; an import is gone on with.
    async fn end(self: &Arc<Self>, id: ImageId, version: u64) -> Result<(), Refusal> {
        let mut changes = vec![rows::unleased(id, version)];
        if let Some(image) = self.find(id).await?
            && let Some(queued) = image.given_up(self.clock.now_ms())
        {
            match self.resume(&image, &queued, version).await? {
                Resumed::GoesOn => return Ok(()),
                Resumed::Ends(told) => changes.extend(told),
            }
            changes.extend(rows::moved(&image, &queued));
            changes.extend(self.released(id).await?);
        }
        match self.change(changes, None).await {
            Ok(_) => tracing::info!(image = %id, "aborted an upload whose process is gone"),
            // It lives after all, or ended by itself.
            Err(StoreError::RecordRefused { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}

#[cfg(test)]
#[path = "watch_tests.rs"]
mod tests;
