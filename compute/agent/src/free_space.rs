//! Reserves free disk space for running VMs, which downloads, conversions, snapshots, resizes and suspends must not use.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use crate::blocking;

const RESERVED_BYTES: u64 = 512 << 20;
/// Few disks write the reserve in this time.
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// How many bytes must be freed before `bytes` fit into `folder`. Blocks.
pub(crate) fn missing(folder: &Path, bytes: u64) -> io::Result<u64> {
    Ok(bytes.saturating_add(RESERVED_BYTES).saturating_sub(free(folder)?))
}

fn free(folder: &Path) -> io::Result<u64> {
    let space = rustix::fs::statvfs(folder)?;
    Ok(space.f_bavail.saturating_mul(space.f_frsize))
}

/// Runs work that writes up to `bytes`, if they fit beside all such work in progress. Blocks.
pub(crate) fn claim<T>(folder: &Path, bytes: u64, work: impl FnOnce() -> T) -> io::Result<T> {
    static CLAIMED: AtomicU64 = AtomicU64::new(0);
    let available = free(folder)?.saturating_sub(RESERVED_BYTES);
    claim_from(&CLAIMED, available, bytes, work).ok_or_else(|| io::ErrorKind::StorageFull.into())
}

fn claim_from<T>(claimed: &AtomicU64, available: u64, bytes: u64, work: impl FnOnce() -> T) -> Option<T> {
    let add = |others: u64| others.checked_add(bytes).filter(|all| *all <= available);
    claimed.try_update(SeqCst, SeqCst, add).ok()?;
    let done = work();
    claimed.fetch_sub(bytes, SeqCst);
    Some(done)
}

/// Runs work whose output has no known size. It is dropped, or never started, if only the reserve is left.
pub(crate) async fn guard<T>(folder: PathBuf, work: impl Future<Output = T>) -> Option<T> {
    tokio::pin!(work);
    loop {
        let folder = folder.clone();
        if blocking(move || missing(&folder, 0)).await.is_ok_and(|bytes| bytes > 0) {
            return None;
        }
        if let Ok(done) = tokio::time::timeout(CHECK_EVERY, &mut work).await {
            return Some(done);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_in_progress_keeps_its_space() {
        let claimed = AtomicU64::new(0);
        let fits = |bytes| claim_from(&claimed, 10, bytes, || ()).is_some();
        assert_eq!(claim_from(&claimed, 10, 6, || (fits(5), fits(4))), Some((false, true)));
        assert!(fits(10));
    }
}
