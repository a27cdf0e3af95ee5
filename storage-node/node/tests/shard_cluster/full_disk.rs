//! Tests of a metadata disk that fills up: which writes are still accepted, and how the node resumes without a restart once there
//! is space.

use std::time::Duration;

use ids::{BucketId, NodeId, Seq, ShardId};
use metadata::command::{Command, Condition, Envelope, RecordCondition};
use metadata::model::{VersionSelector, Versioning};
use node::shard::{DiskSpace, ShardOptions};
use wire::calls::{ReadFrom, ShardFault};
use wire::status::DISK_FULL;

use crate::kit::{Cluster, SYSTEM, copy_folder, get_from, put_record};

const GIB: u64 = 1 << 30;
const SHORT: DiskSpace = DiskSpace {
    free_bytes: GIB / 2,
    total_bytes: 100 * GIB,
};
const SPENT: DiskSpace = DiskSpace {
    free_bytes: 0,
    total_bytes: 100 * GIB,
};

async fn three_nodes() -> Cluster {
    let cluster = Cluster::start(3, |options: &mut ShardOptions| options.key_shards = 1).await;
    for node in cluster.running() {
        set_space(&cluster, node, Some(DiskSpace::UNKNOWN));
    }
    cluster.put("key", "value").await;
    cluster
}

fn set_space(cluster: &Cluster, node: NodeId, space: Option<DiskSpace>) {
    cluster.faults[&node].set_space(space);
}

/// New data: a bucket.
fn create(name: &str) -> Command {
    Command::CreateBucket {
        project: "p".into(),
        name: name.into(),
        global: false,
        key_shards: 1,
    }
}

fn delete(key: &str) -> Command {
    Command::DeleteRecord {
        table: "t".into(),
        key: key.into(),
        expect: RecordCondition::Any,
    }
}

/// What the leader says to a command.
async fn ask_leader(cluster: &Cluster, command: Command) -> Result<(), ShardFault> {
    ask_leader_of(cluster, SYSTEM, command).await
}

/// A leader whose disk fills up hands the lead to a node that has not said so of its own yet; then that one is asked.
async fn ask_leader_of(cluster: &Cluster, shard: ShardId, command: Command) -> Result<(), ShardFault> {
    let envelope = Envelope {
        request: cluster.request(),
        command,
    };
    let answer = || async {
        let leader = cluster.node(cluster.leader(shard).await);
        let answer = leader.propose(shard, vec![envelope.clone()]).await;
        (!matches!(answer, Err(ShardFault::NotLeader { .. }))).then_some(answer)
    };
    let replies = cluster.until_async("a leader answers", answer).await?;
    assert!(replies[0].is_ok(), "{replies:?}");
    Ok(())
}

/// Waits until new data is refused for want of room.
async fn refused(cluster: &Cluster) -> String {
    let mut number = 0;
    cluster
        .until_async("new data is refused", || {
            number += 1;
            let name = format!("refused-{number}");
            async move {
                match ask_leader(cluster, create(&name)).await {
                    Err(ShardFault::Full(why)) => Some(why),
                    _ => None,
                }
            }
        })
        .await
}

/// Waits until new data is taken.
async fn taken(cluster: &Cluster, name: &str) {
    cluster
        .until_async("new data is taken", || async {
            ask_leader(cluster, create(name)).await.ok()
        })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_fills_up_takes_deletes_and_gives_what_it_has() {
    let cluster = three_nodes().await;
    for node in cluster.running() {
        set_space(&cluster, node, Some(SHORT));
    }
    let why = refused(&cluster).await;
    assert!(why.contains("the metadata disk") && why.contains("is full"), "{why}");
    let tells = || async {
        let status = cluster.node(cluster.leader(SYSTEM).await).status();
        assert_eq!(status.store_failed, None, "it serves");
        status.shards[0].fault.clone().filter(|fault| fault.contains(DISK_FULL))
    };
    cluster.until_async("the leader tells of its disk", tells).await;
    assert_eq!(cluster.get("key").await.as_deref(), Some("value"));
    ask_leader(&cluster, delete("key")).await.unwrap();
    assert_eq!(cluster.get("key").await, None);
    for node in cluster.running() {
        set_space(&cluster, node, Some(DiskSpace::UNKNOWN));
    }
    taken(&cluster, "with room").await;
}

/// Else deletes that free nothing fill the disk, and then nobody can delete.
#[tokio::test(flavor = "multi_thread")]
async fn a_disk_without_room_takes_no_delete_markers() {
    let cluster = three_nodes().await;
    let (plain, versioned, keys) = (BucketId(1), BucketId(2), ShardId(1));
    let delete = |bucket, version| Command::DeleteObject {
        bucket,
        key: b"never written".to_vec(),
        version,
        condition: Condition::Always,
        owner: "p".into(),
    };
    let versioning = Command::SetVersioning {
        bucket: versioned,
        versioning: Versioning::Enabled,
    };
    ask_leader_of(&cluster, keys, versioning).await.unwrap();
    for node in cluster.running() {
        set_space(&cluster, node, Some(SHORT));
    }
    cluster
        .until_async("markers are refused", || async {
            let marked = ask_leader_of(&cluster, keys, delete(versioned, VersionSelector::Latest)).await;
            matches!(marked, Err(ShardFault::Full(_))).then_some(())
        })
        .await;
    let by_id = delete(versioned, VersionSelector::Id(Seq(7)));
    for command in [by_id, delete(plain, VersionSelector::Latest)] {
        ask_leader_of(&cluster, keys, command).await.unwrap();
    }
}

/// Else a disk that logs have filled takes nothing new for half an hour, whatever is deleted.
#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_gets_back_what_the_log_and_removed_rows_take() {
    let cluster = three_nodes().await;
    let value = "x".repeat(60_000);
    for number in 0..200 {
        cluster.put(&format!("key-{number}"), &value).await;
    }
    let log_bytes = |node| cluster.node(node).status().shards[0].log_bytes;
    for node in cluster.running() {
        assert!(log_bytes(node) > 10_000_000, "the case has nothing to show");
        set_space(&cluster, node, Some(SHORT));
    }
    for node in cluster.running() {
        let shrunk = || (log_bytes(node) < 6_000_000).then_some(());
        cluster.until("the log is short", shrunk).await;
        let faults = &cluster.faults[&node];
        let shrinks = || (faults.shrinks_begun() > 0).then_some(());
        cluster.until("the store gives back what was removed", shrinks).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn with_nothing_left_the_shards_stay_open_for_readers() {
    let cluster = three_nodes().await;
    for node in cluster.running() {
        set_space(&cluster, node, Some(SPENT));
    }
    cluster
        .until_async("deletes are refused too", || async {
            let refused = ask_leader(&cluster, delete("no such key")).await;
            matches!(refused, Err(ShardFault::Full(_))).then_some(())
        })
        .await;
    assert_eq!(cluster.get("key").await.as_deref(), Some("value"));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_full_disk_of_three_costs_nothing() {
    let cluster = three_nodes().await;
    let full = cluster.leader(SYSTEM).await;
    set_space(&cluster, full, Some(SHORT));
    cluster
        .until_async("a node with room leads", || async {
            (cluster.leader(SYSTEM).await != full).then_some(())
        })
        .await;
    taken(&cluster, "elsewhere").await;
    // A second one makes a majority without room, also for a leader that has some.
    let leader = cluster.leader(SYSTEM).await;
    let other = cluster
        .running()
        .into_iter()
        .find(|node| ![full, leader].contains(node));
    set_space(&cluster, other.unwrap(), Some(SHORT));
    let why = refused(&cluster).await;
    assert!(why.contains("most voters"), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_4_after_a_write_without_room_the_shards_open_again_by_themselves() {
    let cluster = three_nodes().await;
    // The file system tells of room, as one does whose quota is used up.
    for faults in cluster.faults.values() {
        faults.set_full(true);
    }
    let shards: Vec<_> = cluster.running().into_iter().map(|node| cluster.node(node)).collect();
    cluster
        .until_async("every store has met the end of its disk", || async {
            for shards in &shards {
                let envelope = Envelope {
                    request: cluster.request(),
                    command: put_record("key", "lost"),
                };
                let _ = shards.propose(SYSTEM, vec![envelope]).await;
            }
            let full = |status: Option<String>| status.is_some_and(|why| why.contains(DISK_FULL));
            let all = shards.iter().all(|shards| full(shards.status().store_failed));
            all.then_some(())
        })
        .await;
    for faults in cluster.faults.values() {
        faults.set_full(false);
    }
    taken(&cluster, "again").await;
    let leader = cluster.node(cluster.leader(SYSTEM).await);
    let kept = get_from(&leader, "key", ReadFrom::Leader).await.unwrap();
    assert!(kept.is_some(), "what was acknowledged is still there");
    let all_vote = || (leader.voters(ShardId(1)).len() == 3).then_some(());
    cluster.until("the other shards are open as well", all_vote).await;
}

/// To see what is lost a recovery opens a store whatever is wrong with it. Where nothing is lost, nothing is accepted.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_refused_recovery_leaves_a_closed_store_closed() {
    let cluster = three_nodes().await;
    let (node, faults) = (cluster.node(NodeId(1)), &cluster.faults[&NodeId(1)]);
    set_space(&cluster, NodeId(1), Some(SPENT));
    faults.set_full(true);
    let is_closed = || node.status().shards.is_empty();
    cluster
        .until_async("the store is closed", || async {
            cluster.put("key", "elsewhere").await;
            is_closed().then_some(())
        })
        .await;
    faults.set_full(false);
    // This disk was reported full before the store closed, so no attempt to open it is in progress.
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(is_closed(), "there is no room to open it in");
    assert!(cluster.recover(None).await.is_err(), "the others have a majority");
    assert!(is_closed(), "it takes part, with whatever it has lost");
    set_space(&cluster, NodeId(1), Some(DiskSpace::UNKNOWN));
    cluster
        .until("it opens once there is room", || (!is_closed()).then_some(()))
        .await;
}

/// As when its disk was unmounted meanwhile, and the folder below holds a store of former times.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_another_store_is_not_opened_in_place_of_the_one_that_was_full() {
    let (cluster, former) = (three_nodes().await, three_nodes().await);
    let (id, dir) = (NodeId(1), cluster.dir(NodeId(1)));
    let (node, faults) = (cluster.node(id), &cluster.faults[&id]);
    former.stop(id).await;
    set_space(&cluster, id, Some(SPENT));
    faults.set_full(true);
    cluster
        .until_async("the store is closed", || async {
            cluster.put("key", "elsewhere").await;
            node.status().shards.is_empty().then_some(())
        })
        .await;
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::create_dir(&dir).unwrap();
    copy_folder(&former.dir(id), &dir);
    faults.set_full(false);
    set_space(&cluster, id, Some(DiskSpace::UNKNOWN));
    let why = cluster.until("it is looked at", || node.status().quarantine).await;
    assert!(why.contains("is outdated"), "{why}");
}
