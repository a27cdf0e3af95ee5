//! Tests of starting one node whose disks are present, missing, slow or new. A test cannot mount, so a moved folder simulates an
//! unmounted disk, and `d0.mounted` next to `d0` marks that folder as having its own file system.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use blobs::{Blob, BlobHeader, BlobKey};
use client::{NODES_TABLE, NodeRecord};
use clock::{SystemClock, SystemRng, WallClock};
use devices::DeviceOptions;
use ids::{BlobId, BucketId, ClusterId, DeviceId, NodeId, ShardId, WriteId};
use metadata::command::RecordCondition;
use rustix::fs::{CWD, Mode, OFlags};
use wire::Secret;
use wire::admin::{AdminAnswer, AdminCall};
use wire::status::{NOT_MOUNTED, NodeDetails};

use super::{DeviceConfig, FolderRule, NodeConfig, StorageNode};
use crate::shard::{ShardOptions, metadata_space};

const CLUSTER: ClusterId = ClusterId(0xc1);
const NODE: NodeId = NodeId(1);
const FIRST: DeviceId = DeviceId(0);
const SECOND: DeviceId = DeviceId(1);
const DEADLINE: Duration = Duration::from_secs(20);
const PAYLOAD: &[u8] = b"the only copy";
const KEY: BlobKey = BlobKey {
    placement: 9,
    id: BlobId {
        write: WriteId(7),
        chunk: 0,
    },
};

/// A node that is a whole cluster, in a folder of the test's own.
struct Home(tempfile::TempDir);

impl Home {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    async fn start(&self) -> StorageNode {
        self.start_with(&[(FIRST, "d0"), (SECOND, "d1")]).await
    }

    async fn start_with(&self, devices: &[(DeviceId, &str)]) -> StorageNode {
        let secret = Secret::new(b"the secret of a test's own cluster").unwrap();
        let mut config = NodeConfig::new(CLUSTER, NODE, self.path("metadata"), secret);
        config.founders = Some(BTreeSet::from([NODE]));
        config.shards.key_shards = 1;
        config.note = Some(self.path("node.member"));
        config.own_file_system = marked_as_mounted;
        let device = |(id, name): &(DeviceId, &str)| DeviceConfig {
            id: *id,
            path: self.path(name),
            rule: FolderRule::Any,
            options: DeviceOptions::default(),
        };
        config.devices = devices.iter().map(device).collect();
        StorageNode::start(config, Arc::new(SystemClock), Arc::new(SystemRng))
            .await
            .unwrap()
    }

    /// Starts the node for the first time, has it write something everywhere, and stops it.
    async fn use_once(&self) {
        let node = self.start().await;
        until("both devices serve", async || node.devices().all().len() == 2).await;
        let condition = RecordCondition::Absent;
        let put = node.client().put_record("t", "k", condition, PAYLOAD.into(), DEADLINE);
        put.await.unwrap();
        for (_, device) in node.devices().all() {
            device.put(blob()).await.unwrap();
        }
        is_known_with(&node, &[FIRST, SECOND]).await;
        let mounted = if self.path("d0.mounted").exists() { "[0]" } else { "[]" };
        until("the node has noted that it is in use, and its disks", async || {
            let noted = fs::read_to_string(self.path("node.member"));
            noted.is_ok_and(|noted| noted.contains(&format!(r#""mounted":{mounted}"#)))
        })
        .await;
        node.stop().await;
    }

    /// Leaves the empty folder on which a disk was mounted.
    fn unmount(&self, name: &str) {
        fs::rename(self.path(name), self.path(&format!("{name}.disk"))).unwrap();
        fs::create_dir(self.path(name)).unwrap();
    }

    /// Puts the disk back. Fails when something was made in the folder below.
    fn mount(&self, name: &str) {
        fs::rename(self.path(&format!("{name}.disk")), self.path(name)).unwrap();
    }
}

fn marked_as_mounted(folder: &Path) -> io::Result<bool> {
    Ok(folder.with_extension("mounted").exists())
}

fn blob() -> Blob {
    let header = BlobHeader {
        cluster: CLUSTER,
        shard: ShardId(1),
        bucket: BucketId(1),
        len: 0,
        blake3: [0; 32],
        written_ms: SystemClock.now_ms(),
    };
    Blob::seal(KEY, header, bytes::Bytes::from(PAYLOAD))
}

async fn is_known_with(node: &StorageNode, devices: &[DeviceId]) {
    until("the node is known with these devices", async || {
        let record = node.client().record(NODES_TABLE, "1", DEADLINE).await.unwrap();
        let record = record.map(|record| serde_json::from_slice::<NodeRecord>(&record.value).unwrap());
        record.is_some_and(|record| record.devices == devices)
    })
    .await;
}

/// The only node of a cluster finds nobody to join again with.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_5_a_metadata_store_that_another_has_replaced_is_left_out() {
    let home = Home::new();
    home.use_once().await;
    let note = home.path("node.member");
    let written = fs::read_to_string(&note).unwrap();
    let mut known: serde_json::Value = serde_json::from_str(&written).unwrap();
    known["replaced"] = serde_json::json!([known["store"]]);
    known["store"] = "b".into();
    fs::write(&note, known.to_string()).unwrap();
    let node = home.start().await;
    let said = node.status().shards.quarantine.unwrap_or_default();
    assert!(
        said.contains("is outdated") && said.contains("unmount the disk"),
        "{said}"
    );
    node.stop().await;

    fs::write(&note, written).unwrap();
    let node = home.start().await;
    let record = node.client().record("t", "k", DEADLINE).await.unwrap();
    assert_eq!(record.unwrap().value, PAYLOAD);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_tells_that_its_metadata_lies_beside_the_disk_that_had_it() {
    let home = Home::new();
    fs::write(home.path("metadata.mounted"), "").unwrap();
    home.use_once().await;
    // As when the node has begun another store while the disk was away.
    let note = home.path("node.member");
    let written = fs::read_to_string(&note).unwrap();
    fs::write(
        &note,
        written.replace(r#""store_mounted":true"#, r#""store_mounted":false"#),
    )
    .unwrap();
    for (mounted, beside) in [(false, true), (false, true), (true, false)] {
        if !mounted {
            fs::remove_file(home.path("metadata.mounted")).or_else(absent).unwrap();
        } else {
            fs::write(home.path("metadata.mounted"), "").unwrap();
        }
        let node = home.start().await;
        let told = node.client().admin(NODE, &AdminCall::Details, DEADLINE).await;
        let Ok(AdminAnswer::Details(told)) = told else {
            panic!("{told:?}")
        };
        assert_eq!(NodeDetails::from_json(&told).unwrap().metadata_beside_disk, beside);
        node.stop().await;
    }
}

/// Its healthy devices went with it. A file where the database belongs stands for a disk that lets nothing be opened.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_metadata_disk_that_fails_at_the_start_keeps_no_device_from_serving() {
    let home = Home::new();
    home.use_once().await;
    let (database, away) = (home.path("metadata/db"), home.path("metadata/db.away"));
    fs::rename(&database, &away).unwrap();
    fs::write(&database, "").unwrap();
    let node = home.start().await;
    until("both devices serve", async || node.devices().all().len() == 2).await;
    let status = node.status().shards;
    let said = status.store_failed.unwrap_or_default();
    assert!(said.contains("does not open"), "{said}, {:?}", status.quarantine);

    fs::remove_file(&database).unwrap();
    fs::rename(&away, &database).unwrap();
    until("the node goes on by itself", async || node.status().shards.takes_part()).await;
    let record = node.client().record("t", "k", DEADLINE).await.unwrap();
    assert_eq!(record.unwrap().value, PAYLOAD);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_5_a_store_that_opens_late_is_recorded_before_it_serves() {
    // A store that failed to open is reopened, and a missing one is quarantined until it is back.
    for (hidden, has_failed) in [("metadata/db", true), ("metadata", false)] {
        let home = Home::new();
        home.use_once().await;
        let (note, hidden, away) = (home.path("node.member"), home.path(hidden), home.path("away"));
        let read_note = || serde_json::from_slice::<serde_json::Value>(&fs::read(&note).unwrap()).unwrap();
        let mut known = read_note();
        let store = known["store"].take();
        fs::write(&note, known.to_string()).unwrap();
        fs::rename(&hidden, &away).unwrap();
        if has_failed {
            fs::write(&hidden, "").unwrap();
        }
        let node = home.start().await;
        until("both devices serve", async || node.devices().all().len() == 2).await;
        assert!(!node.status().shards.takes_part());

        fs::remove_file(&hidden).or_else(absent).unwrap();
        fs::rename(&away, &hidden).unwrap();
        until("the store serves", async || node.status().shards.takes_part()).await;
        assert_eq!(read_note()["store"], store, "{}", hidden.display());
        node.stop().await;
    }
}

/// Its next files went to the other disk.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_5_a_store_over_which_a_disk_is_mounted_is_closed_and_stays_whole() {
    let home = Home::new();
    home.use_once().await;
    let node = home.start().await;
    home.unmount("metadata");
    until("the node says what lies there", async || {
        let said = node.status().shards.quarantine;
        said.is_some_and(|said| said.contains("the folder of the metadata store is empty"))
    })
    .await;
    home.mount("metadata");
    until("the node goes on by itself", async || {
        node.status().shards.quarantine.is_none()
    })
    .await;
    let record = node.client().record("t", "k", DEADLINE).await.unwrap();
    assert_eq!(record.unwrap().value, PAYLOAD);
    node.stop().await;
}

/// An old copy of the store would vote by what it knew then.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_5_what_lies_under_a_metadata_disk_that_is_not_mounted_is_not_the_store() {
    let home = Home::new();
    fs::write(home.path("metadata.mounted"), "").unwrap();
    home.use_once().await;
    let (folder, disk) = (home.path("metadata"), home.path("metadata.disk"));
    fs::rename(&folder, &disk).unwrap();
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .args([&disk, &folder])
        .status();
    assert!(copied.unwrap().success());
    fs::remove_file(home.path("metadata.mounted")).unwrap();
    let node = home.start().await;
    let said = node.status().shards.quarantine.unwrap_or_default();
    assert!(
        said.contains("is not mounted") && said.contains("node.member"),
        "{said}"
    );

    fs::remove_dir_all(&folder).unwrap();
    fs::rename(&disk, &folder).unwrap();
    fs::write(home.path("metadata.mounted"), "").unwrap();
    until("the node goes on by itself", async || {
        node.status().shards.quarantine.is_none()
    })
    .await;
    let record = node.client().record("t", "k", DEADLINE).await.unwrap();
    assert_eq!(record.unwrap().value, PAYLOAD);
    node.stop().await;
}

fn absent(error: io::Error) -> io::Result<()> {
    if error.kind() == io::ErrorKind::NotFound {
        Ok(())
    } else {
        Err(error)
    }
}

/// Why a device is out; `None` when it serves.
fn problem(node: &StorageNode, device: DeviceId) -> Option<String> {
    let devices = node.status().devices;
    let line = devices.into_iter().find(|line| line.device == device);
    line.expect("it is configured").usage.err()
}

/// Waits until `holds`; panics with `what` when it takes far too long.
pub(super) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let waited = tokio::time::timeout(Duration::from_secs(60), waiting).await;
    assert!(waited.is_ok(), "never came true: {what}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_1_a_cluster_whose_disks_are_all_missing_begins_nothing_and_goes_on_when_they_are_mounted() {
    let home = Home::new();
    home.use_once().await;
    let disks = ["metadata", "d0", "d1"];
    disks.iter().for_each(|disk| home.unmount(disk));
    let node = home.start().await;
    let said = node.status().shards.quarantine.unwrap_or_default();
    assert!(
        said.contains("node.member") && said.contains("mount its disk"),
        "{said}"
    );
    let said = problem(&node, FIRST).unwrap_or_default();
    assert!(said.contains("its folder is empty"), "{said}");

    disks.iter().for_each(|disk| home.mount(disk));
    until("both devices serve", async || node.devices().all().len() == 2).await;
    for (_, device) in node.devices().all() {
        let read = device.read(KEY, 0..u32::try_from(PAYLOAD.len()).unwrap()).await;
        assert_eq!(read.unwrap().payload, PAYLOAD);
    }
    let record = node.client().record("t", "k", DEADLINE).await.unwrap();
    assert_eq!(record.unwrap().value, PAYLOAD);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_emptied_device_waits_for_its_disk_or_for_an_operators_word() {
    let home = Home::new();
    home.use_once().await;
    for name in ["d0", "d1"] {
        fs::remove_dir_all(home.path(name)).unwrap();
    }
    let node = home.start().await;
    for (device, name) in [(FIRST, "d0"), (SECOND, "d1")] {
        until("the device is out", async || {
            problem(&node, device).is_some_and(|why| why.contains(NOT_MOUNTED))
        })
        .await;
        assert!(!home.path(name).exists(), "{name} was made anew");
    }
    // The operator means this very folder.
    let order = AdminCall::OpenDevice { device: FIRST };
    let done = node.client().admin(NODE, &order, DEADLINE).await;
    assert_eq!(done, Ok(AdminAnswer::Done("device 0 is in service".into())));
    // An empty disk is mounted in the other one's place.
    fs::write(home.path("d1.mounted"), "").unwrap();
    fs::create_dir(home.path("d1")).unwrap();
    until("the new disk serves", async || problem(&node, SECOND).is_none()).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_lies_under_a_disk_that_is_not_mounted_is_not_its_device() {
    let home = Home::new();
    fs::write(home.path("d0.mounted"), "").unwrap();
    home.use_once().await;
    // As if a device had been made on the system's disk before.
    fs::remove_file(home.path("d0.mounted")).unwrap();
    let node = home.start().await;
    let said = problem(&node, FIRST).unwrap_or_default();
    assert!(said.contains(NOT_MOUNTED), "{said}");
    assert_eq!(problem(&node, SECOND), None);
    let order = AdminCall::OpenDevice { device: FIRST };
    let done = node.client().admin(NODE, &order, DEADLINE).await;
    assert!(
        matches!(&done, Ok(AdminAnswer::Done(said)) if said.contains("just not mounted")),
        "{done:?}"
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_was_out_of_the_configuration_is_not_begun_anew_while_it_is_not_mounted() {
    let home = Home::new();
    fs::write(home.path("d0.mounted"), "").unwrap();
    home.use_once().await;
    let node = home.start_with(&[(SECOND, "d1")]).await;
    is_known_with(&node, &[SECOND]).await;
    node.stop().await;

    fs::remove_file(home.path("d0.mounted")).unwrap();
    home.unmount("d0");
    let node = home.start().await;
    until("it is known why the device is out", async || {
        problem(&node, FIRST).is_none_or(|why| why.contains(NOT_MOUNTED))
    })
    .await;
    assert!(problem(&node, FIRST).is_some(), "a new device was made");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_hangs_at_the_start_holds_up_nothing_else() {
    let home = Home::new();
    home.use_once().await;
    // Whoever opens a pipe for writing waits for a reader.
    let lock = home.path("d1").join("lock");
    fs::remove_file(&lock).unwrap();
    rustix::fs::mkfifoat(CWD, &lock, Mode::RUSR | Mode::WUSR).unwrap();
    let node = home.start().await;
    assert_eq!(problem(&node, FIRST), None);
    assert_eq!(problem(&node, SECOND).as_deref(), Some("it is being opened"));
    let record = node.client().record("t", "k", DEADLINE).await.unwrap();
    assert_eq!(record.unwrap().value, PAYLOAD);

    let reader = rustix::fs::open(&lock, OFlags::RDONLY | OFlags::NONBLOCK, Mode::empty()).unwrap();
    until("the slow disk serves", async || problem(&node, SECOND).is_none()).await;
    drop(reader);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_device_leaves_the_metadata_on_its_disk_the_room_that_deletes_need() {
    let home = Home::new();
    let node = home.start().await;
    until("both devices serve", async || node.devices().all().len() == 2).await;
    let disk = metadata_space(&ShardOptions::new(CLUSTER, NODE, home.path("metadata"))).unwrap();
    let usage = node.devices().get(FIRST).unwrap().usage();
    let left = (usage.used_bytes + disk.free_bytes).saturating_sub(usage.capacity_bytes);
    // Others write to the same disk meanwhile.
    let reserve = disk.reserve_bytes();
    assert!(
        left.abs_diff(reserve) < reserve / 2,
        "{left} of {reserve} bytes are left"
    );
    node.stop().await;
}
