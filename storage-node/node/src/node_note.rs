//! The state file that a node keeps next to its configuration. It records the node's metadata store, the stores that this one
//! replaced, and which disks have their own file system.
//!
//! With it, a node detects missing disks at startup, even if all its disks are missing and no other node has any either. It also
//! does not mistake an old store on a disk that returns late for the store that has replaced it (DUR-5).
//!
//! ```text
//! file NODE.member next to NODE.toml = JSON of `NodeNote`:
//! {"version":1,"cluster":"000102030405060708090a0b0c0d0e0f","node":3,"mounted":[4,5],
//!  "metadata_mounted":true,"store":"<incarnation>","store_mounted":true,"replaced":["<incarnation>"]}
//! ```
//! The node writes the file after the metadata store has opened and before it serves requests from that store. It rewrites the
//! file when another store opens, or another disk with its own file system. A file of another cluster or node is ignored. An
//! unreadable file counts as present, because reinitializing cannot be undone. Later versions only add keys.
//!
//! Knows: one file. Must not know: the decisions based on it (`first_start`, `device_folder`, `shard::opening`).

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clock::threads;
use ids::{ClusterId, DeviceId, NodeId};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use super::config::NodeConfig;
use super::open_devices::OpenDevices;
use crate::backends::Folders;
use crate::shard::{Shards, StoreIdentity};

/// The version of the file.
const FORMAT: u32 = 1;
/// How soon a failed write of the file is retried.
const LOOK: Duration = Duration::from_secs(10);
/// How many former stores are remembered, the latest ones.
const REPLACED_MAX: usize = 256;

/// The file's content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct NodeNote {
    version: u32,
    cluster: String,
    node: NodeId,
    #[serde(flatten)]
    known: Known,
}

/// What a node knows of its own disks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Known {
    /// The devices that had a file system of their own.
    #[serde(default)]
    mounted: BTreeSet<DeviceId>,
    /// Whether a metadata store had one.
    #[serde(default)]
    metadata_mounted: bool,
    /// The metadata store, by its incarnation in hexadecimal digits.
    #[serde(default)]
    store: Option<String>,
    /// Whether that very store lies on a disk of its own.
    #[serde(default)]
    store_mounted: bool,
    /// Those whose place it took, oldest first.
    #[serde(default)]
    replaced: Vec<String>,
}

impl Known {
    /// Another store may be open by now.
    fn opened(&mut self, incarnation: u128, mounted: bool) {
        let store = format!("{incarnation:032x}");
        self.metadata_mounted |= mounted;
        self.replaced.extend(self.store.take());
        // An operator may have accepted one that was replaced.
        self.replaced.retain(|former| *former != store);
        self.replaced.drain(..self.replaced.len().saturating_sub(REPLACED_MAX));
        self.store = Some(store);
        self.store_mounted = mounted;
    }
}

/// What the file said at the start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Noted {
    /// There is none for this node.
    Nothing,
    /// The node had a metadata store.
    Member(Known),
    /// It is there and cannot be read; says why.
    Unreadable(String),
}

impl Noted {
    /// Reads the file that the configuration names.
    pub(super) async fn read(config: &NodeConfig) -> Self {
        let Some(path) = config.note.clone() else {
            return Self::Nothing;
        };
        let (folders, cluster, node) = (config.folders(), config.cluster, config.node);
        let read = threads::blocking(move || folders.read(&path)).await;
        Self::of(read.unwrap_or_else(|e| Err(io::Error::other(e))), cluster, node)
    }

    /// What was read says this to a node.
    pub(super) fn of(read: io::Result<Vec<u8>>, cluster: ClusterId, node: NodeId) -> Self {
        match read {
            Ok(bytes) => judge(&bytes, cluster, node),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Self::Nothing,
            Err(error) => Self::Unreadable(error.to_string()),
        }
    }

    fn known(&self) -> Known {
        match self {
            Self::Member(known) => known.clone(),
            Self::Nothing | Self::Unreadable(_) => Known::default(),
        }
    }

    /// The devices that had a file system of their own.
    pub(super) fn mounted(&self) -> BTreeSet<DeviceId> {
        self.known().mounted
    }

    /// Whether the metadata store lies on a disk of its own: then what is in its folder without that is another one.
    pub(super) fn store_mounted(&self) -> bool {
        self.known().store_mounted
    }

    /// The metadata stores that this node has had no more since others took their place.
    pub(super) fn replaced(&self) -> BTreeSet<u128> {
        let replaced = self.known().replaced;
        let stores = replaced.iter().map(|store| u128::from_str_radix(store, 16));
        stores.flatten().collect()
    }
}

/// Plain function.
fn judge(bytes: &[u8], cluster: ClusterId, node: NodeId) -> Noted {
    match serde_json::from_slice::<NodeNote>(bytes) {
        Ok(note) if note.cluster == cluster.to_string() && note.node == node => Noted::Member(note.known),
        Ok(_) => Noted::Nothing,
        Err(error) => Noted::Unreadable(error.to_string()),
    }
}

/// The file of a running node.
pub(super) struct NoteFile {
    path: Option<PathBuf>,
    folders: Arc<dyn Folders>,
    cluster: ClusterId,
    node: NodeId,
    metadata: PathBuf,
    /// What it says. Held while it is written, so that no change undoes another.
    noted: Mutex<Noted>,
    /// The store that was looked at last.
    seen: parking_lot::Mutex<Option<u128>>,
    /// The metadata store lies beside the disk that had it.
    beside_disk: AtomicBool,
    warned: AtomicBool,
}

impl NoteFile {
    pub(super) fn new(config: &NodeConfig, noted: Noted) -> Self {
        Self {
            path: config.note.clone(),
            folders: config.folders(),
            cluster: config.cluster,
            node: config.node,
            metadata: config.shards.dir.clone(),
            noted: Mutex::new(noted),
            seen: parking_lot::Mutex::default(),
            beside_disk: AtomicBool::new(false),
            warned: AtomicBool::new(false),
        }
    }

    /// Whether metadata was on a disk of its own, and the open store is not, because that was not mounted.
    pub(super) fn metadata_is_beside_its_disk(&self) -> bool {
        self.beside_disk.load(Ordering::Relaxed)
    }

    /// Notes the store that is open, and each one that opens later.
    pub(super) async fn follow(self: &Arc<Self>, shards: &Shards) {
        let file = Arc::clone(self);
        shards.before_serving(Box::new(move |identity| {
            let file = Arc::clone(&file);
            Box::pin(async move { file.note_store(identity).await })
        }));
        if let Some(identity) = shards.identity() {
            self.note_store(identity).await;
        }
    }

    /// Notes the metadata store that is open. What is acknowledged from then on is never taken for a first start's, nor
    /// that store's place given back to one before it.
    async fn note_store(&self, identity: StoreIdentity) {
        if *self.seen.lock() == Some(identity.incarnation) {
            return;
        }
        let (folders, metadata) = (Arc::clone(&self.folders), self.metadata.clone());
        let mounted = threads::blocking(move || folders.is_mounted(&metadata)).await;
        let mounted = mounted.unwrap_or(false);
        let noted = self
            .change(|known| {
                self.beside_disk
                    .store(known.metadata_mounted && !mounted, Ordering::Relaxed);
                known.opened(identity.incarnation, mounted);
            })
            .await;
        if noted {
            *self.seen.lock() = Some(identity.incarnation);
        }
    }

    /// Brings the file up to date, where there is one. False when it cannot be written, which is said once.
    async fn change(&self, change: impl FnOnce(&mut Known)) -> bool {
        let mut noted = self.noted.lock().await;
        let mut known = noted.known();
        change(&mut known);
        let (now, Some(path)) = (Noted::Member(known.clone()), self.path.clone()) else {
            return true;
        };
        if *noted == now {
            return true;
        }
        let note = NodeNote {
            version: FORMAT,
            cluster: self.cluster.to_string(),
            node: self.node,
            known,
        };
        let (folders, file) = (Arc::clone(&self.folders), path.clone());
        let wrote = threads::blocking(move || folders.replace(&file, &serde_json::to_vec(&note)?)).await;
        if let Err(error) = wrote.unwrap_or_else(|e| Err(io::Error::other(e))) {
            if !self.warned.swap(true, Ordering::Relaxed) {
                tracing::warn!(
                    path = %path.display(),
                    %error,
                    "this node cannot write its in-use marker next to its configuration: if it starts with all disks \
                     missing, it will act as a new node; give its user write access to that folder"
                );
            }
            return false;
        }
        *noted = now;
        true
    }
}

/// Keeps the file as it should be until `stop`.
pub(super) async fn keep(file: Arc<NoteFile>, shards: Shards, devices: Arc<OpenDevices>, stop: CancellationToken) {
    let keeping = async {
        let mut progress = devices.progress();
        loop {
            let mounted = progress.borrow_and_update().mounted.clone();
            if let Some(identity) = shards.identity() {
                file.note_store(identity).await;
                file.change(|known| known.mounted = mounted).await;
            }
            // Whichever comes first.
            let _ = tokio::time::timeout(LOOK, progress.changed()).await;
        }
    };
    stop.run_until_cancelled(keeping).await;
}

#[cfg(test)]
mod tests {
    use wire::Secret;

    use super::*;

    const CLUSTER: ClusterId = ClusterId(7);

    fn known() -> Known {
        let mut known = Known {
            mounted: BTreeSet::from([DeviceId(4)]),
            ..Known::default()
        };
        known.opened(0xa, true);
        known.opened(0xb, false);
        known
    }

    #[test]
    fn dur_5_a_note_counts_for_its_own_node_only_and_when_it_cannot_be_read() {
        let note = NodeNote {
            version: FORMAT,
            cluster: CLUSTER.to_string(),
            node: NodeId(3),
            known: known(),
        };
        let bytes = serde_json::to_vec(&note).unwrap();
        let written = r#"{"version":1,"cluster":"00000000000000000000000000000007","node":3,"mounted":[4],"metadata_mounted":true,"store":"0000000000000000000000000000000b","store_mounted":false,"replaced":["0000000000000000000000000000000a"]}"#;
        assert_eq!(String::from_utf8(bytes.clone()).unwrap(), written);
        assert_eq!(judge(&bytes, CLUSTER, NodeId(3)), Noted::Member(known()));
        assert_eq!(judge(&bytes, ClusterId(8), NodeId(3)), Noted::Nothing);
        assert_eq!(judge(&bytes, CLUSTER, NodeId(4)), Noted::Nothing);
        assert!(matches!(judge(&bytes[..20], CLUSTER, NodeId(3)), Noted::Unreadable(_)));
        let later = br#"{"version":2,"cluster":"00000000000000000000000000000007","node":3,"colour":"red"}"#;
        assert_eq!(judge(later, CLUSTER, NodeId(3)), Noted::Member(Known::default()));
    }

    #[tokio::test]
    async fn a_note_that_cannot_be_written_is_said_once() {
        let dir = tempfile::tempdir().unwrap();
        let secret = Secret::new(b"the secret of a test's own cluster").unwrap();
        let mut config = NodeConfig::new(CLUSTER, NodeId(3), dir.path().join("metadata"), secret);
        let path = dir.path().join("node.member");
        std::fs::create_dir(&path).unwrap();
        config.note = Some(path.clone());
        let file = NoteFile::new(&config, Noted::Nothing);
        let log = dir.path().join("log");
        let lines = tracing_subscriber::fmt().with_writer(Arc::new(std::fs::File::create(&log).unwrap()));
        let _logging = tracing::subscriber::set_default(lines.finish());
        for _ in 0..2 {
            assert!(!file.change(|known| known.opened(0xa, false)).await);
        }
        let said = std::fs::read_to_string(&log).unwrap();
        assert_eq!(
            said.matches("this node cannot write its in-use marker").count(),
            1,
            "{said}"
        );
        std::fs::remove_dir(&path).unwrap();
        assert!(file.change(|known| known.opened(0xa, false)).await);
        assert!(matches!(Noted::read(&config).await, Noted::Member(_)));
    }

    #[test]
    fn dur_5_a_store_is_replaced_until_an_operator_accepts_it() {
        let mut known = known();
        let replaced = |known: &Known| Noted::Member(known.clone()).replaced();
        assert_eq!(replaced(&known), BTreeSet::from([0xa]));
        known.opened(0xb, false);
        assert_eq!(replaced(&known), BTreeSet::from([0xa]), "a restart changes nothing");
        known.opened(0xa, false);
        assert_eq!(replaced(&known), BTreeSet::from([0xb]));
        (0..1_000).for_each(|store| known.opened(store, false));
        assert_eq!(replaced(&known).len(), REPLACED_MAX);
    }
}
