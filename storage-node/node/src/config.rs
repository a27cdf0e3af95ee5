//! The startup configuration of a storage node. It holds settings only; the clock and the RNG are passed separately.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use devices::DeviceOptions;
use ids::{ClusterId, DeviceId, NodeId};
use serde::{Deserialize, Serialize};
use wire::blob_http::Admission;
use wire::{AddressBook, Credentials, NodeAddress, Role, Secret, Tls};

use super::first_start;
use crate::backends::{self, Folders, OwnFileSystem, has_own_file_system};
use crate::backups::BackupSettings;
use crate::shard::ShardOptions;
use crate::shard::continuous::Destination;

/// The settings of one storage node. [`NodeConfig::new`] gives defaults for all that is not named there.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The cluster; stores and devices of another one are refused.
    pub cluster: ClusterId,
    /// This node.
    pub node: NodeId,
    /// What operators call its computer; the status shows it beside the id.
    pub name: Option<String>,
    /// Where raft and metadata calls are taken; port 0 picks one.
    pub listen_wire: SocketAddr,
    /// Where blob bodies are taken; port 0 picks one.
    pub listen_blobs: SocketAddr,
    /// How others reach this node; unset: the addresses it listens on.
    pub advertise: Option<NodeAddress>,
    /// The nodes known at the start, this one included or not.
    pub book: AddressBook,
    /// The voters of a cluster that may be new: shards without members are initialized with them. Unset for a node
    /// that joins a cluster that exists.
    pub founders: Option<BTreeSet<NodeId>>,
    /// Whether this node becomes a member of a cluster that does not know it. A member that comes back needs no welcome.
    pub welcome: bool,
    /// The cluster's secret.
    pub secret: Secret,
    /// Certificates for traffic off loopback.
    pub tls: Option<Arc<Tls>>,
    /// The metadata store and Raft; its cluster, node, cache and sync delay are set from here.
    pub shards: ShardOptions,
    /// The devices.
    pub devices: Vec<DeviceConfig>,
    /// The file beside the configuration in which the node notes that it is in use, and which of its devices are disks
    /// of their own; on another disk than its data, or it is lost with that. Unset: nothing is noted.
    pub note: Option<PathBuf>,
    /// How the node learns whether a folder has a file system of its own.
    pub own_file_system: OwnFileSystem,
    /// Memory for what was read.
    pub caches: CacheSettings,
    /// Pools of body bytes.
    pub admission: Admission,
    /// Background work.
    pub work: WorkOptions,
    /// The schedule of metadata backups.
    pub backups: BackupSettings,
    /// Their folder. Unset: an object disk that does not hold the metadata.
    pub backup_dir: Option<PathBuf>,
    /// The second destination of continuous backups.
    pub backup_destination: Option<Arc<dyn Destination>>,
    /// Every sync, of shards and of devices, takes this much longer (fault injection); zero in production.
    pub sync_delay: Duration,
}

/// One device of a node.
#[derive(Clone, Debug)]
pub struct DeviceConfig {
    /// Its id in the ring.
    pub id: DeviceId,
    /// Its folder.
    pub path: PathBuf,
    /// Where it may begin when it is new.
    pub rule: FolderRule,
    /// Sizes and limits. What becomes of an empty folder is decided by what the cluster knows of the device.
    pub options: DeviceOptions,
}

/// What a folder must be for a new device to begin there. One that was used is opened wherever it lies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FolderRule {
    /// Any folder; one that is absent is made.
    #[default]
    Any,
    /// A folder that is there: an absent one may be that of a disk which is not mounted.
    Folder,
    /// A folder on which a file system is mounted.
    Disk,
}

/// Memory for what was read, as operators set it (MEM-1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CacheSettings {
    /// Of the indexes of all devices together, in bytes.
    pub index_cache_bytes: u64,
    /// Of the metadata store, its own indexes included, in bytes.
    pub metadata_cache_bytes: u64,
}

impl Default for CacheSettings {
    fn default() -> Self {
        Self {
            index_cache_bytes: 64 * 1024 * 1024,
            metadata_cache_bytes: 80 * 1024 * 1024,
        }
    }
}

/// Pace and patience of background work, as operators set them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkSettings {
    /// How long deleted blobs stay readable for slow readers, in seconds of shard time.
    pub reclaim_delay_s: u64,
    /// How long a device of a node that answers may be out before others stand in for it, in seconds; 0: an operator decides.
    pub device_patience_s: u64,
    /// The same for the devices of a node that does not answer.
    pub node_patience_s: u64,
    /// Bytes that scrub reads on each device in a second: 4 TB take eleven days.
    pub scrub_bytes_per_s: u64,
    /// Scrub and the search for missing copies speed up as needed to finish a pass in this time, in seconds; 0: they do not.
    pub check_pass_s: u64,
}

impl WorkSettings {
    /// Makes the checks finish within 30 days, unless the operator has set a rate or a time.
    #[must_use]
    pub fn with_monthly_checks(mut self) -> Self {
        if self.check_pass_s == 0 && self.scrub_bytes_per_s == Self::default().scrub_bytes_per_s {
            self.check_pass_s = 30 * 24 * 3600;
        }
        self
    }
}

impl Default for WorkSettings {
    fn default() -> Self {
        Self {
            reclaim_delay_s: 3600,
            device_patience_s: 300,
            node_patience_s: 3600,
            scrub_bytes_per_s: 4 * 1024 * 1024,
            check_pass_s: 0,
        }
    }
}

/// Pace and patience of background work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkOptions {
    /// What operators set.
    pub settings: WorkSettings,
    /// Blobs that reclaim removes in one turn, counted once for each device; a longer stream takes several.
    pub reclaim_blobs_at_once: usize,
    /// How long reclaim waits for a device that is down before it leaves the device's copies to orphan collection.
    pub reclaim_patience_ms: u64,
    /// How long the deleted blocks of volumes stay readable, if that is less than the reclaim delay.
    pub volume_reclaim_delay: Duration,
    /// Blobs younger than this are no orphans yet, in milliseconds by the wall clock. About cost, never safety (DUR-3).
    pub orphan_grace_ms: u64,
    /// The pause between two walks over a device in search of orphans.
    pub orphan_interval: Duration,
    /// The pause between two pages of such a walk.
    pub orphan_pause: Duration,
    /// The pause between two pages of the search for missing copies.
    pub missing_pause: Duration,
    /// The pause between two whole searches for missing copies.
    pub missing_interval: Duration,
    /// The pause between looks at queues that are empty.
    pub idle_pause: Duration,
    /// A bucket in the middle of a deletion is finished by others after this time.
    pub bucket_patience: Duration,
    /// Chunks repaired at once by this node.
    pub repairs_at_once: usize,
    /// Bytes that each device may be sent in a second by a change of the ring, unless an operator says otherwise; 0 is
    /// no limit.
    pub move_bytes_per_second: u64,
    /// Partitions compared at once for each device that receives; chunks travel eight at a time.
    pub moves_at_once: usize,
    /// The pause between two whole comparisons of a device with the others.
    pub repair_interval: Duration,
    /// The pause between two partitions of such a comparison.
    pub repair_pause: Duration,
    /// A partition that lacks more blobs than this gets a job of its own; less goes through the shards' queues.
    pub repair_queued_max: u64,
    /// How long every node must have known new outcomes of commands before they are used, and the release before cannot be
    /// started any more.
    pub upgrade_patience: Duration,
    /// The pause between two looks at which nodes vote in which shard.
    pub seats_pause: Duration,
    /// The pause between two looks at the sizes and loads of the shards.
    pub balance_pause: Duration,
    /// The pause between two looks of the system shard's leader at all devices.
    pub devices_pause: Duration,
    /// How long a device that others stand in for must serve again before it is taken back.
    pub return_patience: Duration,
}

impl Default for WorkOptions {
    fn default() -> Self {
        Self {
            settings: WorkSettings::default(),
            reclaim_blobs_at_once: 16_384,
            reclaim_patience_ms: 24 * 3_600_000,
            volume_reclaim_delay: Duration::from_secs(5),
            orphan_grace_ms: 24 * 3_600_000,
            orphan_interval: Duration::from_secs(3600),
            orphan_pause: Duration::from_millis(200),
            missing_pause: Duration::from_millis(500),
            missing_interval: Duration::from_secs(600),
            idle_pause: Duration::from_secs(1),
            bucket_patience: Duration::from_secs(10),
            repairs_at_once: 12,
            move_bytes_per_second: 32 * 1024 * 1024,
            moves_at_once: 16,
            repair_interval: Duration::from_secs(600),
            repair_pause: Duration::from_millis(5),
            repair_queued_max: 64,
            upgrade_patience: Duration::from_secs(24 * 3600),
            seats_pause: Duration::from_secs(10),
            balance_pause: Duration::from_secs(60),
            devices_pause: Duration::from_secs(2),
            return_patience: Duration::from_secs(30),
        }
    }
}

impl NodeConfig {
    /// A node on loopback ports of the system's choice, with default options and no devices yet.
    #[must_use]
    pub fn new(cluster: ClusterId, node: NodeId, metadata_dir: PathBuf, secret: Secret) -> Self {
        let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
        Self {
            cluster,
            node,
            name: None,
            listen_wire: loopback,
            listen_blobs: loopback,
            advertise: None,
            book: AddressBook::default(),
            founders: None,
            welcome: true,
            secret,
            tls: None,
            shards: ShardOptions::new(cluster, node, metadata_dir),
            devices: Vec::new(),
            note: None,
            own_file_system: has_own_file_system,
            caches: CacheSettings::default(),
            admission: Admission::default(),
            work: WorkOptions::default(),
            backups: BackupSettings::default(),
            backup_dir: None,
            backup_destination: None,
            sync_delay: Duration::ZERO,
        }
    }

    /// Whether this node has run here before, so that what the cluster has on record of its id is about this very machine.
    pub async fn has_run(&self) -> bool {
        first_start::has_run(self).await
    }

    /// What the node looks at its folders by.
    pub(super) fn folders(&self) -> Arc<dyn Folders> {
        backends::folders(self.shards.backends.as_ref(), self.own_file_system)
    }

    /// What the node proves itself with.
    #[must_use]
    pub fn credentials(&self) -> Credentials {
        Credentials {
            cluster: self.cluster,
            role: Role::Storage(self.node),
            secret: self.secret.clone(),
            tls: self.tls.clone(),
        }
    }
}
