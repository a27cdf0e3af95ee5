//! DUR-5: a store that was truncated, wiped or replaced does not vote, and reports what to do. SEC-1: a node cannot be
//! impersonated.

use std::path::Path;

use ids::NodeId;
use node::shard::{Damage, ShardOptions};
use wire::calls::{ReadFrom, ShardFault};
use wire::{CallKind, Peer, Service};

use crate::kit::{Cluster, SYSTEM, copy_folder, get_from, put_record};

async fn written_to() -> (Cluster, NodeId) {
    let cluster = Cluster::start(3, |_: &mut ShardOptions| {}).await;
    let leader = cluster.leader(SYSTEM).await;
    for write in 0..30 {
        cluster.put(&format!("key-{write}"), "value").await;
    }
    let victim = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    let last = cluster.applied_index(leader, SYSTEM).unwrap();
    cluster.applied(victim, SYSTEM, last).await;
    cluster.stop(victim).await;
    (cluster, victim)
}

async fn is_quarantined(cluster: &mut Cluster, victim: NodeId) {
    let shards = cluster.open(victim).await;
    let reason = cluster
        .until("the node knows that it is quarantined", || shards.status().quarantine)
        .await;
    assert!(
        reason.contains("halo admin shard recover"),
        "it says what to do: {reason}"
    );
    let asked = get_from(&shards, "key-0", ReadFrom::AnyReplica).await;
    assert!(matches!(asked, Err(ShardFault::Quarantined(_))), "{asked:?}");
    // The others go on without it, and without its vote.
    cluster.put("key-0", "after").await;
    let leader = cluster.leader_among_healthy().await;
    assert_ne!(leader, victim, "DUR-5: a quarantined node leads nothing");
    let other = cluster
        .running()
        .into_iter()
        .find(|node| *node != leader && *node != victim)
        .unwrap();
    cluster.stop(other).await;
    let node = cluster.node(leader);
    let envelope = metadata::command::Envelope {
        request: cluster.request(),
        command: put_record("key-0", "alone"),
    };
    let refused = node.propose(SYSTEM, vec![envelope]).await;
    assert!(refused.is_err(), "the quarantined node's vote was counted: {refused:?}");
}

/// The database's write-ahead log files, newest last.
fn wal_files(dir: &Path) -> Vec<std::path::PathBuf> {
    let files = std::fs::read_dir(dir.join("db"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let mut logs: Vec<_> = files
        .filter(|path| path.extension().is_some_and(|kind| kind == "log"))
        .collect();
    logs.sort();
    logs
}

/// Takes the last third of its write-ahead log from a node that is stopped.
pub(crate) fn shorten(cluster: &mut Cluster, victim: NodeId) {
    cluster.crash_image(victim);
    let log = wal_files(&cluster.dir(victim)).pop().expect("a database has a log");
    let length = std::fs::metadata(&log).unwrap().len();
    let file = std::fs::OpenOptions::new().write(true).open(&log).unwrap();
    file.set_len(length * 2 / 3).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_truncated_write_ahead_log_is_quarantined() {
    let (mut cluster, victim) = written_to().await;
    shorten(&mut cluster, victim);
    is_quarantined(&mut cluster, victim).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_flipped_bit_in_the_write_ahead_log_is_quarantined() {
    let (mut cluster, victim) = written_to().await;
    cluster.crash_image(victim);
    let log = wal_files(&cluster.dir(victim)).pop().expect("a database has a log");
    let mut bytes = std::fs::read(&log).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x10;
    std::fs::write(&log, bytes).unwrap();
    is_quarantined(&mut cluster, victim).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_an_emptied_database_is_quarantined_by_its_side_file() {
    let (mut cluster, victim) = written_to().await;
    cluster.crash_image(victim);
    std::fs::remove_dir_all(cluster.dir(victim).join("db")).unwrap();
    is_quarantined(&mut cluster, victim).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_an_emptied_folder_is_quarantined_by_its_peers() {
    let (mut cluster, victim) = written_to().await;
    cluster.crash_image(victim);
    std::fs::remove_dir_all(cluster.dir(victim).join("db")).unwrap();
    std::fs::remove_file(cluster.dir(victim).join("synced")).unwrap();
    is_quarantined(&mut cluster, victim).await;
}

/// With the empty store's vote, the new member would lead without the last write.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_an_emptied_folder_is_quarantined_by_a_member_that_has_never_met_it() {
    let (mut cluster, _) = written_to().await;
    let (leader, late) = (cluster.leader(SYSTEM).await, NodeId(4));
    let victim = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    cluster.open(late).await;
    cluster.node(leader).add_learner(SYSTEM, late).await.unwrap();
    let voters = [leader, victim, late].into();
    cluster.node(leader).change_voters(SYSTEM, &voters).await.unwrap();
    cluster
        .applied(late, SYSTEM, cluster.applied_index(leader, SYSTEM).unwrap())
        .await;
    cluster.stop(late).await;
    cluster.put("key-0", "acknowledged").await;
    cluster.stop(leader).await;
    cluster.stop(victim).await;
    cluster.crash_image(victim);
    std::fs::remove_dir_all(cluster.dir(victim)).unwrap();

    let (empty, late) = (cluster.open(victim).await, cluster.open(late).await);
    let leads = || late.status().shards[0].decides();
    let has_ended = || (leads() || empty.status().quarantine.is_some()).then_some(());
    cluster.until("the election has ended", has_ended).await;
    assert!(!leads(), "the empty store's vote was counted");
    cluster.open(leader).await;
    assert_eq!(cluster.get("key-0").await.as_deref(), Some("acknowledged"));
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_an_operator_may_accept_the_damage() {
    let (mut cluster, victim) = written_to().await;
    shorten(&mut cluster, victim);
    cluster.adjust(|options| options.damage = Damage::Accept);
    let shards = cluster.open(victim).await;
    assert_eq!(shards.status().quarantine, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_killed_node_that_lost_nothing_is_not_quarantined() {
    let (mut cluster, victim) = written_to().await;
    cluster.crash_image(victim);
    let shards = cluster.open(victim).await;
    assert_eq!(shards.status().quarantine, None);
    assert_eq!(
        get_from(&shards, "key-29", ReadFrom::Local).await.unwrap(),
        Some("value".into())
    );
}

/// By a snapshot of its machine, for example. No file shows it, and its leader panicked at the first heartbeat.
#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_store_is_put_back_is_caught_up_and_its_leader_leads_on() {
    let (mut cluster, victim) = written_to().await;
    let before = tempfile::tempdir().unwrap();
    copy_folder(&cluster.dir(victim), before.path());
    drop(cluster.open(victim).await);
    for write in 0..30 {
        cluster.put(&format!("key-{write}"), "after").await;
    }
    let leader = cluster.leader(SYSTEM).await;
    let last = cluster.applied_index(leader, SYSTEM).unwrap();
    cluster.applied(victim, SYSTEM, last).await;
    cluster.stop(victim).await;
    cluster.crash_image(victim);
    let dir = cluster.dir(victim);
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::create_dir(&dir).unwrap();
    copy_folder(before.path(), &dir);
    let shards = cluster.open(victim).await;
    cluster.applied(victim, SYSTEM, last).await;
    let found = get_from(&shards, "key-29", ReadFrom::Local).await;
    assert_eq!(found.unwrap().as_deref(), Some("after"));
    for node in cluster.running() {
        let status = cluster.node(node).status();
        assert_eq!(
            (status.quarantine, status.shards[0].fault.clone()),
            (None, None),
            "node {node}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sec_1_a_raft_message_counts_only_from_the_node_that_it_names() {
    let cluster = Cluster::start(3, |_: &mut ShardOptions| {}).await;
    cluster.put("key", "value").await;
    for kind in [CallKind::RaftAppend, CallKind::RaftVote] {
        let (to, body) = cluster.net.last.lock()[&kind].clone();
        let others = (1..=4).map(|node| Some(NodeId(node))).chain([None]);
        let mut taken = 0;
        for node in others {
            let peer = Peer { node, process: 1 };
            let answer = cluster.node(to).serve(&peer, kind, body.clone()).await.unwrap();
            taken += usize::from(!String::from_utf8_lossy(&answer).contains("not the node it claims to be"));
        }
        assert_eq!(taken, 1, "{kind:?}");
    }
}
