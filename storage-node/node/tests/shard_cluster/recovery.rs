//! DUR-5: after an operator has recovered shards from one node, the nodes whose stores were abandoned cannot undo the recovery.

use std::collections::BTreeSet;

use client::TimelineSwitch;
use ids::{NodeId, ShardId};
use node::shard::{Newcomer, NoPlan, RecoveryPlan, ShardOptions, plan_recovery};
use wire::calls::ReadFrom;
use wire::status::ShardRole;

use crate::kit::{Cluster, SYSTEM};
use crate::quarantine::shorten;
use crate::renewal::{destroy, one_has_left, rejoin, written_to};

const KEPT: NodeId = NodeId(1);
const LOST: [NodeId; 2] = [NodeId(2), NodeId(3)];

fn sources(plan: &RecoveryPlan) -> Vec<(ShardId, NodeId)> {
    plan.shards.iter().map(|one| (one.shard, one.source)).collect()
}

/// Overwrites everything, and waits for each write to be acknowledged.
async fn overwrite(cluster: &Cluster, value: &str) {
    for write in 0..30 {
        cluster.put(&format!("key-{write}"), value).await;
    }
}

async fn holds(cluster: &Cluster, value: &str) {
    for write in 0..30 {
        let found = cluster.get(&format!("key-{write}")).await;
        assert_eq!(found.as_deref(), Some(value), "an acknowledged write is gone");
    }
}

async fn quarantined(cluster: &Cluster, node: NodeId) -> String {
    let shards = cluster.node(node);
    cluster
        .until("the lost node knows that it was given up", || {
            shards.status().quarantine
        })
        .await
}

async fn mark(cluster: &Cluster, node: NodeId, shard: ShardId) -> Option<TimelineSwitch> {
    let shards = cluster.node(node);
    let answer = shards.query(shard, TimelineSwitch::query(shard), ReadFrom::Local).await;
    TimelineSwitch::of_answer(answer.unwrap()).unwrap()
}

/// The lost had sound stores, a majority of them, and elected each other: all that was written since the recovery was
/// gone.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_nodes_given_up_by_a_recovery_come_back_and_take_nothing_away() {
    let mut cluster = written_to().await;
    for node in LOST {
        cluster.stop(node).await;
    }
    let recovered = cluster.recovered(None).await;
    assert_eq!(sources(&recovered), [(SYSTEM, KEPT)]);
    assert!(recovered.given_up.into_keys().eq(LOST));
    assert!(mark(&cluster, KEPT, SYSTEM).await.is_some_and(|mark| !mark.from_backup));
    overwrite(&cluster, "after").await;
    for node in LOST {
        cluster.open(node).await;
    }
    let found_out = |node: &NodeId| {
        let shards = cluster.node(*node);
        shards.status().quarantine.is_some() || shards.leader(SYSTEM).is_some_and(|leader| leader != KEPT)
    };
    cluster
        .until("the lost have elected somebody, or heard that they may not", || {
            LOST.iter().all(found_out).then_some(())
        })
        .await;
    holds(&cluster, "after").await;
    for node in LOST {
        quarantined(&cluster, node).await;
    }
    for node in LOST {
        let shards = cluster.node(node);
        rejoin(&cluster, &shards, node).await;
        assert_eq!(shards.newcomer(), Newcomer::Waiting, "it joined with an empty store");
    }
    cluster.stop(KEPT).await;
    holds(&cluster, "after").await;
    overwrite(&cluster, "later").await;
}

/// Two coordinators that cannot reach each other may send the same plan.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_plan_that_arrives_twice_at_once_is_carried_out_once() {
    let cluster = written_to().await;
    for node in LOST {
        cluster.stop(node).await;
    }
    let kept = cluster.node(KEPT);
    let planned = || async { plan_recovery(0, &[(KEPT, kept.survey().await)].into(), None).ok() };
    let plan = cluster.until_async("the majority is gone", planned).await;
    let (first, second) = tokio::join!(kept.recover(plan.clone()), kept.recover(plan));
    let refusals: Vec<_> = [first, second].into_iter().filter_map(Result::err).collect();
    assert!(
        matches!(&refusals[..], [why] if why.to_string().contains("has changed since")),
        "{refusals:?}"
    );
    holds(&cluster, "value").await;
}

/// Such a node takes a refusal for a peer's old knowledge of the store before, and makes itself known.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_node_that_had_joined_again_before_is_given_up_as_well() {
    let mut cluster = written_to().await;
    let [joined, other] = LOST;
    destroy(&mut cluster, joined).await;
    let shards = cluster.open(joined).await;
    rejoin(&cluster, &shards, joined).await;
    shards.admitted().await.unwrap();
    drop(shards);
    for node in [joined, other] {
        cluster.stop(node).await;
    }
    cluster.recovered(None).await;
    overwrite(&cluster, "after").await;
    let shards = cluster.open(joined).await;
    let reason = quarantined(&cluster, joined).await;
    assert!(reason.contains("abandoned"), "{reason}");
    let incarnation = shards.identity().unwrap().incarnation;
    let welcomed = cluster
        .node(KEPT)
        .welcome(joined, incarnation, &BTreeSet::from([SYSTEM]))
        .await;
    assert!(welcomed.is_err(), "the store that was given up is known again");
    holds(&cluster, "after").await;
}

/// While it is surveyed, the damaged store helps nobody to a majority. Nor is it whole afterwards.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_survey_leaves_a_damaged_store_damaged() {
    let mut cluster = written_to().await;
    let damaged = cluster.leader(SYSTEM).await;
    let [follower, gone] = others(damaged);
    cluster.stop(gone).await;
    cluster.stop(damaged).await;
    shorten(&mut cluster, damaged);
    let shards = cluster.open(damaged).await;
    let follower = cluster.node(follower);
    let elected = async {
        let leads = || (follower.status().shards[0].role == ShardRole::Leader).then_some(());
        cluster.until("the other has a majority", leads).await;
    };
    let report = tokio::select! {
        report = shards.survey() => report,
        () = elected => panic!("the damaged store has voted"),
    };
    assert!(
        matches!(&report, node::shard::StoreReport::Read(survey) if survey.doubt.is_some()),
        "{report:?}"
    );
    drop(shards);
    cluster.stop(damaged).await;
    let shards = cluster.open(damaged).await;
    assert!(shards.status().quarantine.is_some(), "it counts as whole");
}

/// The shard that is lost with two of its voters, and the third one, which votes in the system shard too.
const APART: ShardId = ShardId(1);
const SURVIVOR: NodeId = NodeId(3);

/// Five nodes: the survivor, two that vote in [`APART`] alone, and two that vote in the system shard alone.
async fn two_shards() -> (Cluster, [NodeId; 2], [NodeId; 2]) {
    let cluster = Cluster::start(5, |options: &mut ShardOptions| options.key_shards = 1).await;
    let (apart, system) = ([4, 5].map(NodeId), [1, 2].map(NodeId));
    for (shard, voters) in [(APART, apart), (SYSTEM, system)] {
        let voters = voters.into_iter().chain([SURVIVOR]).collect();
        cluster
            .until_async("the shard has its voters", || async {
                let leader = cluster.leader(shard).await;
                cluster.node(leader).change_voters(shard, &voters).await.ok()
            })
            .await;
    }
    overwrite(&cluster, "before").await;
    (cluster, apart, system)
}

/// They were told once, while they still took the lost for alive. With the survivor away, the lost elected each other.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_all_nodes_refuse_the_stores_that_a_recovery_gives_up() {
    let (mut cluster, gone, well) = two_shards().await;
    let stores = gone.map(|node| cluster.node(node).identity().unwrap().incarnation);
    for node in gone {
        cluster.stop(node).await;
    }
    let recovered = cluster.recovered(None).await;
    assert!(recovered.given_up.into_keys().eq(gone));
    for node in well {
        for (lost, store) in gone.into_iter().zip(stores) {
            let welcomed = cluster.node(node).welcome(lost, store, &BTreeSet::new()).await;
            let refused = welcomed.expect_err("the store that was given up is known").to_string();
            assert!(refused.contains("abandoned"), "{refused}");
        }
    }
    cluster.stop(SURVIVOR).await;
    for node in gone {
        cluster.open(node).await;
    }
    for node in gone {
        quarantined(&cluster, node).await;
    }
}

/// It goes on alone in the shard that is lost, and hears from the others what it lacks of the one that is not.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_damaged_store_is_accepted_for_the_shards_that_are_lost() {
    let (mut cluster, gone, well) = two_shards().await;
    let damaged = SURVIVOR;
    for node in [damaged, gone[0], gone[1]] {
        cluster.stop(node).await;
    }
    shorten(&mut cluster, damaged);
    let shards = cluster.open(damaged).await;
    assert!(shards.status().quarantine.is_some());
    let recovered = cluster.recovered(Some(damaged)).await;
    assert_eq!(sources(&recovered), [(APART, damaged)]);
    assert!(recovered.given_up.into_keys().eq(gone));
    let incarnation = shards.identity().unwrap().incarnation;
    for node in well {
        let welcomed = || async {
            let votes_in = shards.votes_in();
            cluster.node(node).welcome(damaged, incarnation, &votes_in).await.ok()
        };
        cluster.until_async("the others know its new life", welcomed).await;
    }
    overwrite(&cluster, "after").await;
    let last = well.map(|node| cluster.applied_index(node, SYSTEM)).into_iter().max();
    cluster.applied(damaged, SYSTEM, last.flatten().unwrap()).await;
    assert_eq!(shards.status().quarantine, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_shard_without_a_replica_is_taken_from_a_backup_and_the_others_stay() {
    let (mut cluster, gone, [source, _]) = two_shards().await;
    // Any row of a key shard shows which state it has.
    let fence = |ring_version| metadata::command::Command::RaiseFence {
        policy: ids::PolicyId(0),
        ring_version,
    };
    cluster.propose(APART, fence(1)).await.unwrap();
    let (folder, shards) = (tempfile::tempdir().unwrap(), cluster.node(source));
    let file = shards.backup(folder.path(), &gone).await.unwrap().file;
    cluster.propose(APART, fence(2)).await.unwrap();
    overwrite(&cluster, "after").await;
    for node in [SURVIVOR, gone[0], gone[1]] {
        cluster.stop(node).await;
    }
    let backup = shards.inspect_backup(file.display().to_string()).await.unwrap();
    let planned = || async { cluster.plan(None, Some(&backup)).await.ok() };
    let plan = cluster.until_async("the shard is dead", planned).await;
    assert_eq!(sources(&plan), [(APART, source)]);

    let bytes = std::fs::read(&file).unwrap();
    std::fs::write(&file, &bytes[..bytes.len() - 1]).unwrap();
    let refused = shards.recover(plan.clone()).await.unwrap_err();
    assert!(refused.to_string().contains("truncated"), "{refused}");
    assert_eq!(cluster.plan(None, Some(&backup)).await.as_ref(), Ok(&plan));
    std::fs::write(&file, bytes).unwrap();
    shards.recover(plan.clone()).await.unwrap();
    assert!(shards.recover(plan).await.is_err(), "it was carried out twice");

    for node in gone {
        cluster.open(node).await;
    }
    for node in gone {
        quarantined(&cluster, node).await;
    }
    let query = metadata::query::Query::Fence {
        policy: ids::PolicyId(0),
    };
    let found = shards.query(APART, query, ReadFrom::Leader).await;
    assert_eq!(found, Ok(Ok(metadata::query::Found::Fence(1))));
    assert!(mark(&cluster, source, APART).await.is_some_and(|mark| mark.from_backup));
    assert_eq!(mark(&cluster, source, SYSTEM).await, None);
    holds(&cluster, "after").await;
}

fn others(than: NodeId) -> [NodeId; 2] {
    let mut others = [KEPT, LOST[0], LOST[1]].into_iter().filter(|node| *node != than);
    [(); 2].map(|()| others.next().expect("three nodes"))
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_damaged_store_is_not_accepted_while_the_others_have_a_majority() {
    let mut cluster = written_to().await;
    let [damaged, _] = LOST;
    destroy(&mut cluster, damaged).await;
    let shards = cluster.open(damaged).await;
    assert_eq!(cluster.recover(Some(damaged)).await, Err(NoPlan::NotNeeded));
    assert!(shards.status().quarantine.is_some(), "it takes part");
    rejoin(&cluster, &shards, damaged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dur_5_a_voter_that_answers_is_not_given_up() {
    let cluster = written_to().await;
    let [failed, gone] = LOST;
    cluster.stop(gone).await;
    // Its process lives, and after a restart its store may be whole.
    cluster.faults[&failed].fail_syncs();
    let key = "key-0";
    let request = cluster.request();
    let envelope = metadata::command::Envelope {
        request,
        command: crate::kit::put_record(key, "after"),
    };
    for node in [KEPT, failed] {
        let _ = cluster.node(node).propose(SYSTEM, vec![envelope.clone()]).await;
    }
    let store = cluster.node(failed);
    cluster
        .until("its store has failed", || store.status().store_failed)
        .await;
    let refused = || async {
        cluster
            .recover(None)
            .await
            .err()
            .filter(|why| *why != NoPlan::NotNeeded)
    };
    let said = cluster.until_async("the majority is gone", refused).await.to_string();
    assert!(said.contains("stop the process of node 2"), "{said}");
}

/// The shard lives on in a node that the one asked has never heard of as a member.
#[tokio::test(flavor = "multi_thread")]
async fn dur_5_nothing_is_recovered_from_a_replica_that_was_left_behind() {
    let (cluster, left, leader) = one_has_left().await;
    let behind = cluster.node(left);
    assert_eq!(cluster.recover(Some(left)).await, Err(NoPlan::NotNeeded));
    let replica = |node| cluster.node(node).status().shards.remove(0);
    let stands = || (replica(left).role == ShardRole::Candidate).then_some(());
    cluster.until("it stands for election", stands).await;
    behind.look_for_departures(&[]).await;
    let term = replica(left).term;
    cluster.put("key-0", "after").await;
    let comes = NodeId(4);
    let last = cluster
        .running()
        .into_iter()
        .map(|node| cluster.applied_index(node, SYSTEM))
        .max();
    cluster.applied(comes, SYSTEM, last.flatten().unwrap()).await;
    for node in cluster.running() {
        if ![left, comes].contains(&node) {
            cluster.stop(node).await;
        }
    }
    let before = replica(comes).term;
    let stood = || (replica(comes).term > before + 2).then_some(());
    cluster.until("the last member has stood for election", stood).await;
    assert_eq!(replica(left).term, term, "who is no member stands no more");
    let recovered = cluster.recovered(Some(left)).await;
    assert_eq!(sources(&recovered), [(SYSTEM, comes)]);
    assert!(recovered.given_up.contains_key(&leader));
    assert_eq!(cluster.get("key-0").await.as_deref(), Some("after"));
}

/// A new bucket got the id of one whose creation was lost, and served its objects.
#[tokio::test(flavor = "multi_thread")]
async fn the_id_of_a_bucket_that_a_recovery_loses_is_not_used_again() {
    use metadata::command::Command;
    use metadata::reply::Done;

    async fn create(cluster: &Cluster, name: &str) -> ids::BucketId {
        let command = Command::CreateBucket {
            project: name.to_owned(),
            name: name.to_owned(),
            global: false,
            key_shards: 1,
        };
        match cluster.propose(SYSTEM, command).await {
            Ok(Done::Bucket { info, .. }) => info.id,
            other => panic!("{other:?}"),
        }
    }
    let mut cluster = written_to().await;
    cluster.stop(KEPT).await;
    let lost = create(&cluster, "private").await;
    for node in LOST {
        cluster.stop(node).await;
    }
    cluster.open(KEPT).await;
    cluster.recovered(None).await;
    assert!(create(&cluster, "fresh").await > lost);
}
