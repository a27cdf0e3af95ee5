//! Tests of the copy of the system shard that every process keeps.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;

use bytes::Bytes;
use clock::SeededRng;
use ids::{ClusterId, NodeId};
use node::shard::{ShardOptions, Shards, restore};
use wire::calls::{WatchCall, WatchFrom};

use crate::kit::{Cluster, SYSTEM};

/// A copy of the system shard as a proxy would keep it.
#[derive(Default)]
struct Copy {
    rows: BTreeMap<(u8, Bytes), Bytes>,
    from: Option<WatchFrom>,
    restarts: u64,
}

impl Copy {
    async fn follow(&mut self, shards: &Shards) -> bool {
        let from = self.from.clone().unwrap_or(WatchFrom::Nothing);
        let page = shards.watch_system(WatchCall { from, wait_ms: 100 }).await.unwrap();
        if page.restart {
            self.rows.clear();
            self.restarts += 1;
        }
        for row in page.rows {
            match row.value {
                Some(value) => self.rows.insert((row.family, row.key), value),
                None => self.rows.remove(&(row.family, row.key)),
            };
        }
        self.from = Some(page.next);
        page.complete
    }

    /// Holds when the copy, followed to its end, equals one made just now.
    async fn is_right(&mut self, shards: &Shards) -> bool {
        while !self.follow(shards).await {}
        self.rows == Self::of(shards).await.rows
    }

    async fn of(shards: &Shards) -> Self {
        let mut copy = Self::default();
        while !copy.follow(shards).await {}
        copy
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn con_2_a_copy_of_the_system_shard_follows_its_changes() {
    let cluster = Cluster::start(3, |_| {}).await;
    // More than one page of a dump.
    let large = "v".repeat(100 * 1024);
    for write in 0..12 {
        cluster.put(&format!("key-{write}"), &large).await;
    }
    let node = cluster.node(cluster.leader(SYSTEM).await);
    let mut copy = Copy::of(&node).await;
    assert_eq!(copy.restarts, 1);
    for write in 0..5 {
        cluster.put("key-0", &write.to_string()).await;
    }
    let applied = node.status().shards[0].applied_index;
    while copy
        .from
        .as_ref()
        .is_none_or(|from| *from < WatchFrom::Index(applied.unwrap_or(0)))
    {
        copy.follow(&node).await;
    }
    let fresh = Copy::of(&node).await;
    assert!(copy.rows == fresh.rows, "the copy that followed equals a fresh one");
    assert_eq!(copy.restarts, 1, "it followed by changes");
    assert!(!fresh.rows.is_empty());
}

/// Writes more than any copy has seen that is behind by less than this.
async fn write(cluster: &Cluster, value: &str) {
    for write in 0..40 {
        cluster.put(&format!("key-{write}"), value).await;
    }
}

/// The log goes on from an older entry, under numbers that the copy has seen with other entries.
#[tokio::test(flavor = "multi_thread")]
async fn con_2_a_copy_from_before_a_restore_is_made_anew() {
    let mut cluster = Cluster::start(1, |_| {}).await;
    let (node, folder) = (NodeId(1), tempfile::tempdir().unwrap());
    cluster.put("key", "before").await;
    let backup = cluster.node(node).backup(folder.path(), &[]).await.unwrap();
    let mode = backup.file.metadata().unwrap().permissions().mode();
    assert_eq!(
        mode & 0o077,
        0,
        "other accounts read what users keep, and hashes of their passwords"
    );
    for write in 0..10 {
        cluster.put(&format!("lost-{write}"), "after the backup").await;
    }
    let mut copy = Copy::of(&cluster.node(node)).await;
    cluster.stop(node).await;
    cluster.crash_image(node);
    std::fs::remove_dir_all(cluster.dir(node).join("db")).unwrap();
    std::fs::remove_file(cluster.dir(node).join("synced")).unwrap();
    let mut options = ShardOptions::new(ClusterId(7), node, cluster.dir(node));
    options.key_shards = 0;
    let mut bytes = std::fs::File::open(&backup.file).unwrap();
    restore(&options, &[], &mut bytes, 0, &SeededRng::new(9)).unwrap();
    let shards = cluster.open(node).await;
    write(&cluster, "after the restore").await;
    assert!(copy.is_right(&shards).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn con_2_a_copy_of_what_a_recovery_gave_up_is_made_anew() {
    let cluster = Cluster::start(3, |_| {}).await;
    cluster.put("key", "before").await;
    let (kept, lost) = (NodeId(1), [NodeId(2), NodeId(3)]);
    cluster.net.isolate(kept);
    for write in 0..10 {
        cluster.put(&format!("lost-{write}"), "elsewhere").await;
    }
    let mut copy = Copy::of(&cluster.node(lost[0])).await;
    for node in lost {
        cluster.stop(node).await;
    }
    cluster.net.heal();
    let shards = cluster.node(kept);
    cluster.recovered(None).await;
    write(&cluster, "after the recovery").await;
    assert!(copy.is_right(&shards).await);
}
