//! DUR-5: a node that has lost its store rejoins as a new member, an operator recovers from a lost majority (more in `recovery`),
//! and a store is restored from a backup.

use std::collections::BTreeSet;

use clock::SeededRng;
use ids::{ClusterId, NodeId};
use metadata::command::Command;
use node::shard::{Newcomer, NoPlan, ShardOptions, Shards, restore};
use wire::calls::{ReadFrom, ShardFault};
use wire::status::ShardStatus;

use crate::kit::{Cluster, PATIENCE, SYSTEM, copy_folder, get_from};

pub(crate) async fn written_to() -> Cluster {
    let cluster = Cluster::start(3, |_: &mut ShardOptions| {}).await;
    for write in 0..30 {
        cluster.put(&format!("key-{write}"), "value").await;
    }
    let leader = cluster.leader(SYSTEM).await;
    let last = cluster.applied_index(leader, SYSTEM).unwrap();
    for node in cluster.running() {
        cluster.applied(node, SYSTEM, last).await;
    }
    cluster
}

/// Stops a node and takes its store away.
pub(crate) async fn destroy(cluster: &mut Cluster, node: NodeId) {
    cluster.stop(node).await;
    cluster.crash_image(node);
    std::fs::remove_dir_all(cluster.dir(node).join("db")).unwrap();
}

/// What `node::rejoin` does, step by step.
pub(crate) async fn rejoin(cluster: &Cluster, shards: &Shards, me: NodeId) {
    let others = start_over(cluster, shards, me).await;
    cluster
        .until_async("the shards take the node in", || async {
            for node in &others {
                let _ = cluster.node(*node).admit(me).await;
            }
            shards.votes_in().contains(&SYSTEM).then_some(())
        })
        .await;
}

/// Has a node begin with an empty store that all others know; returns those.
async fn start_over(cluster: &Cluster, shards: &Shards, me: NodeId) -> Vec<NodeId> {
    let takes_part = |node: &NodeId| *node != me && cluster.node(*node).status().quarantine.is_none();
    let others: Vec<NodeId> = cluster.running().into_iter().filter(takes_part).collect();
    cluster
        .until_async("the others count without the node", || async {
            for node in &others {
                let _ = cluster.node(*node).dismiss(me).await;
            }
            let voters = others.iter().map(|node| voters_led(&cluster.node(*node)));
            let voters: BTreeSet<NodeId> = voters.flatten().collect();
            // Without a leader nobody is counted, and nobody has left.
            (!voters.is_empty() && !voters.contains(&me)).then_some(())
        })
        .await;
    shards.start_over().await.unwrap();
    let incarnation = shards.identity().unwrap().incarnation;
    for node in &others {
        cluster
            .until_async("the others know the new store", || async {
                let votes_in = shards.votes_in();
                let node = cluster.node(*node);
                let welcome = node.welcome(me, incarnation, &votes_in);
                welcome.await.ok()
            })
            .await;
    }
    others
}

/// Who votes in the shards that a node leads.
fn voters_led(shards: &Shards) -> BTreeSet<NodeId> {
    let led = shards.status().shards.into_iter().filter(ShardStatus::decides);
    led.flat_map(|line| line.voters).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_node_without_its_store_joins_again_and_its_vote_counts() {
    let mut cluster = written_to().await;
    let leader = cluster.leader(SYSTEM).await;
    let victim = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    destroy(&mut cluster, victim).await;
    let shards = cluster.open(victim).await;
    assert!(shards.status().quarantine.is_some());
    rejoin(&cluster, &shards, victim).await;
    assert_eq!(shards.newcomer(), Newcomer::Waiting);
    shards.admitted().await.unwrap();
    // With the new member and one of the old ones there is a majority.
    let other = cluster.running().into_iter().find(|node| *node != victim).unwrap();
    cluster.stop(other).await;
    cluster.put("key-0", "after").await;
    assert_eq!(cluster.get("key-0").await.as_deref(), Some("after"));
    assert_eq!(cluster.get("key-29").await.as_deref(), Some("value"));
}

/// A store that had joined again itself was taken for the next new one, and voted by what it knew then.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_store_that_was_replaced_does_not_vote_when_its_disk_comes_back() {
    let mut cluster = written_to().await;
    let (lost, other, away) = (NodeId(1), NodeId(2), NodeId(3));
    let disk = tempfile::tempdir().unwrap();
    for time in 0..2 {
        destroy(&mut cluster, lost).await;
        let shards = cluster.open(lost).await;
        rejoin(&cluster, &shards, lost).await;
        shards.admitted().await.unwrap();
        drop(shards);
        if time == 0 {
            cluster.stop(lost).await;
            copy_folder(&cluster.dir(lost), disk.path());
        }
    }
    cluster.stop(away).await;
    cluster.put("key-0", "acknowledged").await;
    for node in [lost, other] {
        cluster.stop(node).await;
        cluster.crash_image(node);
    }
    std::fs::remove_dir_all(cluster.dir(lost)).unwrap();
    std::fs::create_dir(cluster.dir(lost)).unwrap();
    copy_folder(disk.path(), &cluster.dir(lost));
    let stale = cluster.open(lost).await;
    cluster.open(away).await;
    cluster
        .until("the store that was replaced takes no part", || {
            stale.status().quarantine
        })
        .await;
    cluster.open(other).await;
    assert_eq!(cluster.get("key-0").await.as_deref(), Some("acknowledged"));
}

/// Nodes 1 to 4, of which one lost its seat while it was cut off, and has heard nothing of that. Returns that one and the
/// leader.
pub(crate) async fn one_has_left() -> (Cluster, NodeId, NodeId) {
    let mut cluster = written_to().await;
    let leader = cluster.leader(SYSTEM).await;
    let left = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    let comes = NodeId(4);
    cluster.net.isolate(left);
    cluster.open(comes).await;
    cluster.node(leader).add_learner(SYSTEM, comes).await.unwrap();
    let voters: BTreeSet<NodeId> = (1..=4).map(NodeId).filter(|node| *node != left).collect();
    cluster.node(leader).change_voters(SYSTEM, &voters).await.unwrap();
    cluster.net.heal();
    (cluster, left, leader)
}

/// A leader sends nothing to who has left, so that one counted the former store for ever, and the node with the new one
/// never became a member again.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_node_joins_again_where_another_has_left_and_elects_nobody_by_an_old_list() {
    let (mut cluster, left, leader) = one_has_left().await;
    let lost = cluster
        .running()
        .into_iter()
        .find(|node| ![left, leader, NodeId(4)].contains(node))
        .unwrap();
    destroy(&mut cluster, lost).await;
    let shards = cluster.open(lost).await;
    rejoin(&cluster, &shards, lost).await;
    cluster.put("key-0", "after").await;

    // An empty store again, which would vote for anybody.
    destroy(&mut cluster, lost).await;
    let shards = cluster.open(lost).await;
    start_over(&cluster, &shards, lost).await;
    let term = |shards: &Shards| shards.status().shards[0].term;
    // Even before the first upkeep after a restart.
    let before = term(&cluster.node(left));
    cluster.stop(left).await;
    cluster.adjust(|options| options.upkeep.interval = PATIENCE * 10);
    let behind = cluster.open(left).await;
    for node in [leader, NodeId(4)] {
        cluster.net.isolate(node);
    }
    let members_term = || term(&cluster.node(leader)).max(term(&cluster.node(NodeId(4))));
    let awaited = members_term() + 3;
    let has_timed_out = || (members_term() >= awaited).then_some(());
    cluster.until("a member has started elections", has_timed_out).await;
    assert_eq!(term(&behind), before, "it has started an election by its old list");
    cluster.net.heal();
    assert_eq!(cluster.get("key-0").await.as_deref(), Some("after"));
}

/// Seed 10345: the leader kept the former store as a learner, and therefore refused the new one for ever.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_leader_drops_a_learner_whose_store_was_replaced() {
    let mut cluster = written_to().await;
    let (leader, learner) = (cluster.leader(SYSTEM).await, NodeId(4));
    cluster.open(learner).await;
    cluster.node(leader).add_learner(SYSTEM, learner).await.unwrap();
    cluster.stop(learner).await;
    cluster
        .until_async("the leader registers the new store", || async {
            let leader = cluster.node(cluster.leader(SYSTEM).await);
            leader.welcome(learner, 1, &BTreeSet::new()).await.ok()?;
            assert_eq!(leader.status().shards[0].learners, []);
            Some(())
        })
        .await;
}

/// A founder of an added shard can be replaced before the others have sent it an entry.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_leader_drops_a_voter_whose_store_was_replaced() {
    let cluster = written_to().await;
    let replaced = NodeId(3);
    cluster.stop(replaced).await;
    cluster
        .until_async("the leader registers the new store", || async {
            let leader = cluster.node(cluster.leader(SYSTEM).await);
            leader.welcome(replaced, 1, &BTreeSet::new()).await.ok()?;
            assert_eq!(leader.voters(SYSTEM), [NodeId(1), NodeId(2)].into());
            Some(())
        })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_living_store_is_not_dismissed() {
    let cluster = written_to().await;
    let leader = cluster.leader(SYSTEM).await;
    let living = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    let refused = cluster.node(leader).dismiss(living).await;
    assert!(
        refused
            .as_ref()
            .is_err_and(|fault| fault.to_string().contains("is already running")),
        "{refused:?}"
    );
    let refused = cluster.node(leader).welcome(living, 1, &BTreeSet::new()).await;
    assert!(refused.is_err(), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_an_empty_folder_of_a_node_that_had_a_store_founds_nothing() {
    let mut cluster = written_to().await;
    for node in [NodeId(1), NodeId(2)] {
        destroy(&mut cluster, node).await;
        std::fs::remove_file(cluster.dir(node).join("synced")).unwrap();
    }
    cluster.stop(NodeId(3)).await;
    cluster.adjust(|options| options.expected = Some("the test says so".to_owned()));
    for node in [NodeId(1), NodeId(2)] {
        let shards = cluster.open(node).await;
        assert!(
            shards.status().quarantine.is_some(),
            "two empty stores must not make a cluster"
        );
        let members = BTreeSet::from([NodeId(1), NodeId(2), NodeId(3)]);
        let founding = shards.bootstrap(&members).await;
        assert!(matches!(founding, Err(ShardFault::Quarantined(_))), "{founding:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_recovers_from_one_of_three() {
    let mut cluster = written_to().await;
    for node in [NodeId(1), NodeId(2)] {
        destroy(&mut cluster, node).await;
    }
    cluster.recovered(None).await;
    cluster.put("key-0", "after").await;
    assert_eq!(cluster.get("key-29").await.as_deref(), Some("value"));
    assert_eq!(cluster.recover(None).await, Err(NoPlan::NotNeeded));
    for node in [NodeId(1), NodeId(2)] {
        let shards = cluster.open(node).await;
        rejoin(&cluster, &shards, node).await;
    }
    cluster.stop(NodeId(3)).await;
    cluster.put("key-1", "after").await;
    assert_eq!(cluster.get("key-28").await.as_deref(), Some("value"));
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_node_that_joined_after_the_backup_does_not_overrule_the_restore() {
    let mut cluster = Cluster::start(1, |_: &mut ShardOptions| {}).await;
    let (first, joined, folder) = (NodeId(1), NodeId(2), tempfile::tempdir().unwrap());
    cluster.put("key", "before").await;
    let backup = cluster.node(first).backup(folder.path(), &[]).await.unwrap();
    cluster.open(joined).await;
    cluster.node(first).add_learner(SYSTEM, joined).await.unwrap();
    let voters = BTreeSet::from([first, joined]);
    cluster.node(first).change_voters(SYSTEM, &voters).await.unwrap();
    cluster.put("key", "after the backup").await;
    cluster.stop(joined).await;
    destroy(&mut cluster, first).await;
    std::fs::remove_file(cluster.dir(first).join("synced")).unwrap();
    let mut options = ShardOptions::new(ClusterId(7), first, cluster.dir(first));
    options.key_shards = 0;
    let mut file = std::fs::File::open(&backup.file).unwrap();
    restore(&options, &[], &mut file, 0, &SeededRng::new(9)).unwrap();

    let restored = cluster.open(first).await;
    cluster.put("key", "after the restore").await;
    let outdated = cluster.open(joined).await;
    let yielded = || restored.status().quarantine.or(outdated.status().quarantine);
    cluster.until("one of the stores is quarantined", yielded).await;
    assert_eq!(restored.status().quarantine, None);
    rejoin(&cluster, &outdated, joined).await;
    assert_eq!(cluster.get("key").await.as_deref(), Some("after the restore"));
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_store_that_has_met_no_restored_node_does_not_overrule_the_restore() {
    let mut cluster = Cluster::start(1, |_: &mut ShardOptions| {}).await;
    let ([old, restored, heir], folder) = ([1, 2, 3].map(NodeId), tempfile::tempdir().unwrap());
    let version = metadata::RELEASE_0_4_SINCE;
    cluster
        .propose(SYSTEM, Command::RaiseApplyVersion { version })
        .await
        .unwrap();
    let backup = cluster.node(old).backup(folder.path(), &[]).await.unwrap();
    cluster.put("key", "after the backup").await;
    cluster.stop(old).await;

    cluster.open(restored).await;
    destroy(&mut cluster, restored).await;
    std::fs::remove_file(cluster.dir(restored).join("synced")).unwrap();
    let mut options = ShardOptions::new(ClusterId(7), restored, cluster.dir(restored));
    options.key_shards = 0;
    let mut file = std::fs::File::open(&backup.file).unwrap();
    restore(&options, &[], &mut file, 0, &SeededRng::new(9)).unwrap();
    let leader = cluster.open(restored).await;
    cluster.put("key", "after the restore").await;
    cluster.open(heir).await;
    leader.admit(heir).await.unwrap();
    cluster.stop(heir).await;
    cluster.open(heir).await;

    let outdated = cluster.open(old).await;
    cluster
        .until_async("the old store is quarantined", || async {
            let _ = outdated.add_learner(SYSTEM, heir).await;
            outdated.status().quarantine
        })
        .await;
    cluster.stop(old).await;
    assert_eq!(cluster.node(heir).status().quarantine, None);
    assert_eq!(cluster.get("key").await.as_deref(), Some("after the restore"));
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_store_of_an_earlier_restore_does_not_overrule_a_later_one() {
    let mut cluster = Cluster::start(1, |_: &mut ShardOptions| {}).await;
    let ([first, second, heir], folder) = ([1, 2, 3].map(NodeId), tempfile::tempdir().unwrap());
    let version = metadata::RELEASE_0_4_SINCE;
    let raised = cluster.propose(SYSTEM, Command::RaiseApplyVersion { version });
    raised.await.unwrap();
    let backup = cluster.node(first).backup(folder.path(), &[]).await.unwrap();
    cluster.open(second).await;
    for (node, abandoned, now_ms) in [(first, heir, 1_000), (second, first, 2_000)] {
        destroy(&mut cluster, node).await;
        std::fs::remove_file(cluster.dir(node).join("synced")).unwrap();
        let mut options = ShardOptions::new(ClusterId(7), node, cluster.dir(node));
        options.key_shards = 0;
        let mut file = std::fs::File::open(&backup.file).unwrap();
        restore(&options, &[abandoned], &mut file, now_ms, &SeededRng::new(now_ms)).unwrap();
    }
    let later = cluster.open(second).await;
    cluster.put("key", "after the later restore").await;
    let learner = cluster.open(heir).await;
    later.add_learner(SYSTEM, heir).await.unwrap();
    let last = cluster.applied_index(second, SYSTEM).unwrap();
    cluster.applied(heir, SYSTEM, last).await;

    cluster.open(first).await;
    learner.look_for_departures(&[first]).await;
    assert_eq!(learner.status().quarantine, None);
    cluster.stop(first).await;
    assert_eq!(cluster.get("key").await.as_deref(), Some("after the later restore"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_is_made_from_a_backup() {
    let mut cluster = written_to().await;
    let folder = tempfile::tempdir().unwrap();
    let leader = cluster.leader(SYSTEM).await;
    let other = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    let backup = cluster.node(other).backup(folder.path(), &[]).await.unwrap();
    cluster.put("key-0", "after the backup").await;
    let bytes = std::fs::read(&backup.file).unwrap();
    for node in cluster.running() {
        cluster.stop(node).await;
        cluster.crash_image(node);
    }
    let node = NodeId(1);
    let mut options = ShardOptions::new(ClusterId(7), node, cluster.dir(node));
    options.key_shards = 0;
    let rng = SeededRng::new(9);
    let refused = restore(&options, &[], &mut bytes.as_slice(), 0, &rng);
    assert!(refused.is_err(), "a store that is there is not overwritten");
    std::fs::remove_dir_all(cluster.dir(node).join("db")).unwrap();
    std::fs::remove_file(cluster.dir(node).join("synced")).unwrap();
    for broken in [&bytes[..bytes.len() - 1], &bytes[..bytes.len() / 2], &[]] {
        let refused = restore(&options, &[], &mut &*broken, 0, &rng);
        assert!(refused.is_err(), "an incomplete backup is refused");
    }
    let mut flipped = bytes.clone();
    flipped[bytes.len() / 2] ^= 1;
    assert!(restore(&options, &[], &mut flipped.as_slice(), 0, &rng).is_err());
    options.cluster = ClusterId(8);
    assert!(restore(&options, &[], &mut bytes.as_slice(), 0, &rng).is_err());
    options.cluster = ClusterId(7);
    restore(&options, &[], &mut bytes.as_slice(), 0, &rng).unwrap();
    let shards = cluster.open(node).await;
    cluster.put("key-1", "after the restore").await;
    let shown = get_from(&shards, "key-0", ReadFrom::AnyReplica).await.unwrap();
    assert_eq!(
        shown.as_deref(),
        Some("value"),
        "it stands as when the backup was taken"
    );
}
