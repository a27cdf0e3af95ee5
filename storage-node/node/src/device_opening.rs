//! Opens a device in its folder, and rebuilds its index there.
//!
//! Knows: one folder at a time. Must not know: which devices are open (`open_devices`), or whether this one may be opened
//! (`device_folder`).

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use blobs::DeviceError;
use clock::{Rng, WallClock, threads};
use devices::{
    DeviceOptions, DiskDevice, DiskFaults, FaultyDisk, Identity, OnEmpty, OpenReport, Parts, RealDisk, block_cache,
};
use ids::{ClusterId, DeviceId};
use rocksdb::Cache;

use super::config::{DeviceConfig, NodeConfig};
use super::device_folder::{Entry, Folder, entry};
use crate::backends::{Backends, FolderMark, Folders};
use crate::private;
use crate::shard::{DiskSpace, ShardOptions, metadata_space};

/// How often a closed device's index is tried again while its last users let go of it.
const LET_GO_TRIES: u32 = 200;
/// The pause in between.
const LET_GO_PAUSE: Duration = Duration::from_millis(50);

/// What all devices of a node are opened with.
#[derive(Clone)]
pub(super) struct Opener {
    cluster: ClusterId,
    sync_delay: Duration,
    pub(super) folders: Arc<dyn Folders>,
    clock: Arc<dyn WallClock>,
    rng: Arc<dyn Rng>,
    cache: Cache,
    /// Where the metadata lies, and the devices when not in their folders.
    metadata: ShardOptions,
}

/// A device that was opened a moment ago.
pub(super) struct Opened {
    pub(super) device: DiskDevice,
    pub(super) report: OpenReport,
    /// The folder it was opened in.
    pub(super) folder: Option<FolderMark>,
}

impl Opener {
    pub(super) fn new(config: &NodeConfig, clock: Arc<dyn WallClock>, rng: Arc<dyn Rng>) -> Self {
        Self {
            cluster: config.cluster,
            sync_delay: config.sync_delay,
            folders: config.folders(),
            clock,
            rng,
            cache: block_cache(usize::try_from(config.caches.index_cache_bytes).unwrap_or(usize::MAX)),
            metadata: config.shards.clone(),
        }
    }

    /// Opens a device; takes as long as replaying what its index does not know.
    pub(super) async fn open(&self, config: &DeviceConfig, on_empty: OnEmpty) -> Result<Opened, DeviceError> {
        let (opener, config) = (self.clone(), with(config, on_empty));
        let opening = threads::blocking(move || match &opener.metadata.backends {
            Some(backends) => opener.open_on(backends.as_ref(), &config),
            None => opener.open_in_folder(&config),
        });
        opening.await.unwrap_or_else(|e| Err(DeviceError::Out(e.to_string())))
    }

    fn open_on(&self, backends: &dyn Backends, config: &DeviceConfig) -> Result<Opened, DeviceError> {
        let folder = backends.mark(&config.path).ok();
        let (disk, index) = backends.device(config.id);
        let parts = Parts {
            disk,
            index,
            clock: Arc::clone(&self.clock),
            rng: Arc::clone(&self.rng),
        };
        let (device, report) = DiskDevice::open_parts(parts, self.identity(config.id), config.options)?;
        Ok(Opened { device, report, folder })
    }

    fn open_in_folder(&self, config: &DeviceConfig) -> Result<Opened, DeviceError> {
        let DeviceConfig {
            id, path, mut options, ..
        } = config.clone();
        if options.on_empty == OnEmpty::Format {
            private::make_folder(&path)
                .map_err(|e| DeviceError::Refused(format!("creating {}: {e}", path.display())))?;
        }
        // Before it opens: a disk that is mounted meanwhile is another folder then, and is noticed.
        let folder = self.folders.mark(&path).ok();
        options.left_free_bytes = self.left_to_metadata(folder);
        let (clock, rng) = (Arc::clone(&self.clock), Arc::clone(&self.rng));
        let (identity, cache) = (self.identity(id), Some(&self.cache));
        let opened = if self.sync_delay.is_zero() {
            DiskDevice::open(&path, identity, options, clock, rng, cache)
        } else {
            let slow = slow_disk(&path, self.sync_delay)?;
            DiskDevice::open_on_disk(slow, &path, identity, options, clock, rng, cache)
        };
        let (device, report) = opened?;
        Ok(Opened { device, report, folder })
    }

    /// What a device leaves free for metadata on its own file system: blobs would take the last room of the deletes that
    /// are to make some.
    fn left_to_metadata(&self, folder: Option<FolderMark>) -> u64 {
        let metadata = self.folders.mark(&self.metadata.dir).ok();
        if folder.map(|mark| mark.file_system) != metadata.map(|mark| mark.file_system) {
            return 0;
        }
        metadata_space(&self.metadata).map_or(0, DiskSpace::reserve_bytes)
    }

    /// Builds the index of a closed device anew from its segments.
    pub(super) async fn rebuild_index(&self, config: &DeviceConfig) -> Result<OpenReport, DeviceError> {
        let mut tries = 0;
        loop {
            let (opener, config) = (self.clone(), with(config, OnEmpty::Refuse));
            let building = threads::blocking(move || {
                let identity = opener.identity(config.id);
                DiskDevice::rebuild_index(&config.path, identity, config.options, opener.clock, opener.rng)
            });
            match building.await.unwrap_or_else(|e| Err(DeviceError::Out(e.to_string()))) {
                // The last user of the closed device has not let go of the index yet.
                Err(DeviceError::Out(_)) if tries < LET_GO_TRIES => tries += 1,
                built => return built,
            }
            tokio::time::sleep(LET_GO_PAUSE).await;
        }
    }

    fn identity(&self, device: DeviceId) -> Identity {
        Identity {
            cluster: self.cluster,
            device,
        }
    }
}

fn with(config: &DeviceConfig, on_empty: OnEmpty) -> DeviceConfig {
    DeviceConfig {
        options: DeviceOptions {
            on_empty,
            ..config.options
        },
        ..config.clone()
    }
}

/// Refuses a folder that is not the device's as it was used: there is nothing to build an index from, and nothing may
/// be made there.
///
/// # Errors
/// With a sentence.
pub(super) async fn check_used(
    config: &DeviceConfig,
    folders: Arc<dyn Folders>,
    had_own_file_system: bool,
) -> Result<(), DeviceError> {
    let path = config.path.clone();
    let seen = threads::blocking(move || Folder::look(folders.as_ref(), &path)).await;
    let seen = seen.map_err(|e| DeviceError::Out(e.to_string()))?;
    match entry(
        seen.map_err(DeviceError::Refused)?,
        had_own_file_system,
        config.rule,
        None,
    ) {
        Entry::Open(_) => Ok(()),
        Entry::Ask | Entry::NotMounted => Err(DeviceError::Refused(format!(
            "device {} has no segments in {}: mount its disk first",
            config.id,
            config.path.display()
        ))),
    }
}

/// A folder whose every sync takes `delay` longer.
fn slow_disk(path: &Path, delay: Duration) -> Result<Arc<FaultyDisk>, DeviceError> {
    let real = RealDisk::open(path).map_err(|e| DeviceError::Refused(e.to_string()))?;
    let faults = Arc::new(DiskFaults::default());
    let delay_us = u64::try_from(delay.as_micros()).unwrap_or(u64::MAX);
    faults.sync_delay_us.store(delay_us, Ordering::Relaxed);
    Ok(Arc::new(FaultyDisk::new(Arc::new(real), faults)))
}
