//! Closes a connection that was opened before a restore or recovery of its disk's shard.
//!
//! The shard rejects such a connection's commits, but a read would not detect the rollback. So the server starts a request, and
//! replies to it, only shortly after reading the shard's timeline. Before a rollback, a shard is unavailable for longer than
//! that.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use volume_disk::{DiskError, DiskId, Disks};

const VALID_FOR: Duration = Duration::from_secs(1);
/// One request renews the lease early, so that the others need not wait.
const RENEW_AFTER: Duration = Duration::from_millis(500);

pub(super) struct Lease {
    disks: Disks,
    disk: DiskId,
    timeline: u64,
    times: Mutex<Times>,
}

struct Times {
    expires: Instant,
    renewal: Instant,
}

impl Lease {
    /// It starts expired.
    pub(super) fn new(disks: Disks, disk: DiskId, timeline: u64) -> Self {
        let (expires, renewal) = (Instant::now(), Instant::now());
        Self {
            disks,
            disk,
            timeline,
            times: Mutex::new(Times { expires, renewal }),
        }
    }

    pub(super) async fn check(&self) -> Result<(), DiskError> {
        let now = Instant::now();
        {
            let mut times = self.times.lock();
            if now < times.expires.min(times.renewal) {
                return Ok(());
            }
            times.renewal = now + RENEW_AFTER;
        }
        if self.disks.timeline(self.disk).await? != self.timeline {
            return Err(DiskError::Fenced);
        }
        let mut times = self.times.lock();
        times.expires = times.expires.max(now + VALID_FOR);
        Ok(())
    }

    /// Runs a request. Its data, or the news that data is lost, is returned only if the disk did not go back meanwhile.
    pub(super) async fn run<T>(&self, request: impl Future<Output = Result<T, DiskError>>) -> Result<T, DiskError> {
        self.check().await?;
        let result = request.await;
        if matches!(result, Ok(_) | Err(DiskError::Damaged(_))) {
            self.check().await?;
        }
        result
    }
}
