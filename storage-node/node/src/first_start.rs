//! Decides whether an empty metadata folder means a first start or a lost store (DUR-5). A node that has lost its store must not
//! bootstrap a cluster.
//!
//! ```text
//! a state file next to the configuration (`node_note`)   lost store
//! no state file, but a device that holds segments        lost store: the file could not be written, or that release wrote none
//! neither                                                first start
//! ```
//! Knows: the node's own files. Must not know: how a lost store is replaced (`rejoin`).

use std::sync::Arc;
use std::time::Duration;

use clock::threads;
use tokio::time::timeout;

use super::config::{DeviceConfig, NodeConfig};
use super::device_folder::holds_segments;
use super::node_note::Noted;
use crate::backends::Folders;
use crate::shard::{OwnDisk, holds_store};

/// How long disks may take to show whether they were used.
const LOOK_MAX: Duration = Duration::from_secs(10);

/// What says that this node had a metadata store before; `None` when nothing does.
pub(super) async fn had_store(config: &NodeConfig, noted: &Noted) -> Option<String> {
    let folders = config.folders();
    let note = config.note.as_deref().unwrap_or(&config.shards.dir).display();
    match noted {
        Noted::Member(_) => Some(format!(
            "this node had a store according to {note}: mount its disk, and the node resumes automatically; remove \
             that file only to recreate the whole cluster from scratch"
        )),
        Noted::Unreadable(why) => Some(format!(
            "{note}, which records whether this node had a store, cannot be read ({why}): mount the store's disk, or \
             remove that file if this is the node's first start"
        )),
        // Devices are not waited for when nothing depends on them.
        Noted::Nothing if holds_store(&folders, &config.shards.dir).await => None,
        Noted::Nothing => devices_say(&folders, &config.devices).await,
    }
}

/// Whether the node has run here before, as its note, its metadata store or a device shows.
pub(super) async fn has_run(config: &NodeConfig) -> bool {
    let noted = Noted::read(config).await;
    had_store(config, &noted).await.is_some() || holds_store(&config.folders(), &config.shards.dir).await
}

/// The disk of the metadata store, where it had one.
pub(super) fn own_disk(config: &NodeConfig, noted: &Noted) -> Option<OwnDisk> {
    let note = config.note.as_deref().unwrap_or(&config.shards.dir).display();
    noted.store_mounted().then(|| OwnDisk {
        own_file_system: config.own_file_system,
        unmounted: format!(
            "the disk of the metadata store is not mounted: mount it, and the node resumes automatically; to keep \
             the metadata in the folder {} without that disk, stop the node, remove {note} and start it again",
            config.shards.dir.display()
        ),
    })
}

/// Whether a device was in use before: then the node had a metadata store too.
async fn devices_say(folders: &Arc<dyn Folders>, devices: &[DeviceConfig]) -> Option<String> {
    let looks = devices.iter().map(|device| {
        let (folders, path) = (Arc::clone(folders), device.path.clone());
        threads::blocking(move || holds_segments(folders.as_ref(), &path).unwrap_or(false))
    });
    let Ok(used) = timeout(LOOK_MAX, futures::future::join_all(looks)).await else {
        return Some(
            "an unresponsive disk of this node may hold data: restart the node when the disk responds".to_owned(),
        );
    };
    let any = used.into_iter().any(|used| used.unwrap_or(false));
    any.then(|| "this node's devices hold data".to_owned())
}
