//! Tests of continuous backups on a complete node, with a destination that the test controls.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use client::MetadataPlane;
use clock::{SystemRng, WallClock};
use ids::{NodeId, ShardId};
use metadata::command::{Command, RecordChange, RecordCondition};
use metadata::query::{Found, Query};
use wire::Secret;

use super::backup_tests::overwrite;
use super::test_bench::{Bench, CLUSTER, DEADLINE, SECRET, tell};
use crate::backups::{ContinuousState, backup_state};
use crate::shard::continuous::{ContinuousBackup, Destination, FolderDestination, Until};
use crate::shard::{LogLimits, ShardOptions, restore_continuous};
use crate::start_tests::until;
use crate::{NodeConfig, StorageNode, WorkOptions, key_shards};

/// A folder that a test can take away.
#[derive(Debug)]
struct Remote {
    folders: FolderDestination,
    dir: tempfile::TempDir,
    is_gone: AtomicBool,
}

#[async_trait]
impl Destination for Remote {
    async fn list(&self, folder: &str) -> io::Result<Vec<(String, u64)>> {
        self.folders.list(folder).await
    }

    async fn get(&self, path: &str) -> io::Result<Vec<u8>> {
        self.folders.get(path).await
    }

    async fn put(&self, path: &str, bytes: Vec<u8>) -> io::Result<()> {
        match self.is_gone.load(Ordering::SeqCst) {
            true => Err(io::Error::other("the other site is down")),
            false => self.folders.put(path, bytes).await,
        }
    }

    async fn delete(&self, path: &str) -> io::Result<()> {
        self.folders.delete(path).await
    }
}

struct World {
    bench: Bench,
    remote: Arc<Remote>,
}

impl World {
    async fn start(reclaim_delay_s: u64, log_limits: LogLimits) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let remote = Arc::new(Remote {
            folders: FolderDestination::new([dir.path().to_owned()]),
            dir,
            is_gone: AtomicBool::new(false),
        });
        let mut work = WorkOptions {
            idle_pause: Duration::from_millis(20),
            ..WorkOptions::default()
        };
        work.settings.reclaim_delay_s = reclaim_delay_s;
        let configure = |config: &mut NodeConfig| {
            config.backup_destination = Some(remote.clone());
            config.shards.log_limits = log_limits;
        };
        let bench = Bench::start_configured(work, configure).await;
        let world = Self { bench, remote };
        world.backed_up().await;
        world
    }

    async fn state(&self) -> Option<ContinuousState> {
        backup_state(self.bench.client(), 0).await?.destination
    }

    /// Returns a time after all writes so far, once the backup reaches it. Later writes get later times.
    async fn backed_up(&self) -> u64 {
        let (client, mut written_ms) = (self.bench.client(), self.bench.clock.now_ms());
        for shard in (0..=client.key_shards()).map(ShardId) {
            written_ms = written_ms.max(client::summary_of(client, shard, DEADLINE).await.unwrap().time_ms);
        }
        self.bench.clock.advance_ms(written_ms + 1 - self.bench.clock.now_ms());
        until("the backup has all writes", async || {
            self.state()
                .await
                .is_some_and(|state| state.until_ms > Some(written_ms))
        })
        .await;
        self.bench.clock.advance_ms(1);
        written_ms + 1
    }

    async fn write(&self, shard: u64, name: &str, bytes: usize) {
        let put = RecordChange::Put {
            name: name.into(),
            expect: RecordCondition::Any,
            value: Bytes::from(vec![7; bytes]),
        };
        let (bucket, changes, object) = (self.bench.bucket.id, vec![put], None);
        let change = Command::ChangeRecords {
            bucket,
            changes,
            object,
        };
        tell(self.bench.client(), ShardId(shard), change).await;
    }

    /// Restores into a new folder, starts a node on it, and returns which of the records `a` to `d` it has in any shard.
    async fn restored(&self, until: Until) -> Result<String, String> {
        let dir = tempfile::tempdir().unwrap();
        let mut config = NodeConfig::new(CLUSTER, NodeId(1), dir.path().join("m"), Secret::new(SECRET).unwrap());
        config.shards.key_shards = 1;
        let options = ShardOptions {
            secret: Some(config.secret.clone()),
            ..config.shards.clone()
        };
        let remote = self.remote.clone();
        let restored = tokio::task::spawn_blocking(move || {
            let backup = ContinuousBackup::open(remote, &options, until, &|_, _| {})?;
            restore_continuous(&options, &[], backup, 0, &SystemRng)
        });
        let restored = restored.await.unwrap().map_err(|error| error.to_string())?;
        let node = StorageNode::start(config, Arc::new(self.bench.clock.clone()), Arc::new(SystemRng));
        let (node, mut found) = (node.await.unwrap(), BTreeSet::new());
        for (shard, name) in (1..restored.shards).flat_map(|shard| ["a", "b", "c", "d"].map(|name| (shard, name))) {
            let query = Query::BucketRecord {
                bucket: self.bench.bucket.id,
                name: name.into(),
            };
            if node.client().query(ShardId(shard), query, DEADLINE).await.unwrap() != Ok(Found::Record(None)) {
                found.insert(name);
            }
        }
        node.stop().await;
        Ok(found.into_iter().collect())
    }

    /// The files of shard 1 with this ending, oldest first.
    async fn files(&self, ending: &str) -> Vec<(String, u64)> {
        let mut files = self
            .remote
            .list(&format!("continuous-{CLUSTER}/shard-1"))
            .await
            .unwrap();
        files.retain(|(path, _)| path.ends_with(ending));
        files
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_stops_at_any_time_in_all_shards_also_in_added_ones() {
    let world = World::start(30, LogLimits::default()).await;
    world.write(1, "a", 1).await;
    let first_ms = world.backed_up().await;
    let client = world.bench.client();
    key_shards::add(client, 2, first_ms).await.unwrap();
    until("the new shard is ready", async || client.layout().ready() == 2).await;
    world.write(2, "b", 1).await;
    let second_ms = world.backed_up().await;
    world.write(1, "c", 1).await;
    world.write(2, "d", 1).await;
    world.backed_up().await;
    assert_eq!(world.restored(Until::Newest).await.unwrap(), "abcd");
    assert_eq!(world.restored(Until::Time(second_ms)).await.unwrap(), "ab");
    assert_eq!(world.restored(Until::Time(first_ms)).await.unwrap(), "a");
    let early = world.restored(Until::Time(1)).await.unwrap_err();
    assert!(early.contains("before the oldest time"), "{early}");
    assert_eq!(world.files(".last").await.len(), 1, "the changes made no full copy");

    world.remote.is_gone.store(true, Ordering::SeqCst);
    std::fs::remove_dir_all(world.remote.dir.path().join(format!("continuous-{CLUSTER}/shard-2"))).unwrap();
    let lacking = world.restored(Until::Newest).await.unwrap_err();
    assert!(lacking.contains("shard 2 has no complete full copy"), "{lacking}");
    world.bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_log_ends_the_restore_before_it_and_says_so() {
    let world = World::start(30, LogLimits::default()).await;
    world.write(1, "a", 40_000).await;
    world.backed_up().await;
    world.write(1, "b", 80_000).await;
    world.backed_up().await;
    world.bench.clock.advance_ms(40_000);
    world.write(1, "c", 1).await;
    world.backed_up().await;
    let logs = world.files(".log").await;
    let (with_b, bytes) = logs.iter().max_by_key(|(_, bytes)| *bytes).unwrap();
    std::fs::write(
        world.remote.dir.path().join(with_b),
        vec![0; usize::try_from(*bytes).unwrap()],
    )
    .unwrap();
    let refused = world.restored(Until::Newest).await.unwrap_err();
    assert!(
        refused.contains("shard 1 has a gap") && refused.contains(with_b),
        "{refused}"
    );
    assert_eq!(world.restored(Until::End).await.unwrap(), "a");
    world.bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_destination_that_was_gone_for_longer_than_the_log_gets_a_new_full_copy() {
    let small = LogLimits {
        bytes_hard_max: 100_000,
        ..LogLimits::default()
    };
    let world = World::start(30, small).await;
    world.remote.is_gone.store(true, Ordering::SeqCst);
    world.write(1, "a", 200_000).await;
    let node = &world.bench.node;
    let written = node.status().shards.shards[1].applied_index;
    until(
        "the log is purged, and the status says why the backup is behind",
        async || {
            let error = world.state().await.and_then(|state| state.error);
            node.status().shards.shards[1].purged_index >= written
                && error.is_some_and(|why| why.contains("site is down"))
        },
    )
    .await;
    world.remote.is_gone.store(false, Ordering::SeqCst);
    world.write(1, "b", 1).await;
    world.backed_up().await;
    assert_eq!(world.restored(Until::Newest).await.unwrap(), "ab");
    world.bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_3_what_the_newest_restorable_time_names_is_not_reclaimed() {
    let world = World::start(0, LogLimits::default()).await;
    let bench = &world.bench;
    let (device, named) = overwrite(bench, 0).await;
    world.backed_up().await;
    world.remote.is_gone.store(true, Ordering::SeqCst);
    overwrite(bench, 0).await;
    let looks = || bench.node.status().work.iter().any(|line| line.name == "reclaim");
    let failed = async || world.state().await.is_some_and(|state| state.error.is_some());
    until("the failure is recorded", async || looks() && failed().await).await;
    assert!(bench.holds(device, named).await);
    world.remote.is_gone.store(false, Ordering::SeqCst);
    world.backed_up().await;
    // Reclaim stays seconds behind the backup, and an idle shard's time would move only after a minute.
    bench.clock.advance_ms(10_000);
    world.write(bench.bucket.shard.0, "a", 1).await;
    world.backed_up().await;
    until("it is reclaimed", async || bench.is_gone(device, named).await).await;
    world.bench.end().await;
}
