use super::*;

fn at(term: u64, index: u64) -> LogPosition {
    LogPosition { term, leader: 1, index }
}

fn replica(index: u64, voters: [u64; 3]) -> Replica {
    Replica {
        last: at(1, index),
        time_ms: index,
        voters: vec![voters.map(NodeId).into()],
        behind: None,
        leads: false,
        unreadable: false,
    }
}

fn left(index: u64, voters: [u64; 3]) -> Replica {
    let behind = Some(at(1, index + 5));
    Replica {
        behind,
        ..replica(index, voters)
    }
}

/// A store with replicas of the shards from 0 on.
fn store<const N: usize>(replicas: [Replica; N]) -> StoreSurvey {
    StoreSurvey {
        replicas: (0..).map(ShardId).zip(replicas).collect(),
        marks_shards: true,
        ..StoreSurvey::default()
    }
}

fn sound<const N: usize>(replicas: [Replica; N]) -> StoreReport {
    StoreReport::Read(store(replicas))
}

fn damaged(replica: Replica) -> StoreReport {
    StoreReport::Read(StoreSurvey {
        doubt: Some("damaged".into()),
        ..store([replica])
    })
}

fn down() -> StoreReport {
    StoreReport::Lost("down".into())
}

/// The sources and the nodes given up, for nodes from 1 on.
fn planned<const N: usize>(
    key_shards: u64,
    reports: [StoreReport; N],
    from: Option<u64>,
) -> Result<(Vec<u64>, Vec<u64>), NoPlan> {
    let reports = (1..).map(NodeId).zip(reports).collect();
    let plan = plan_recovery(key_shards, &reports, from.map(NodeId))?;
    let sources = plan.shards.iter().map(|recovery| recovery.source.0);
    Ok((sources.collect(), plan.given_up.keys().map(|node| node.0).collect()))
}

#[test]
fn dur_5_each_shard_continues_from_its_newest_replica_whichever_node_is_named() {
    for from in [None, Some(2), Some(3)] {
        let second = sound([replica(90, [1, 2, 4]), left(20, [1, 2, 3])]);
        let third = sound([left(10, [1, 2, 3]), replica(80, [1, 3, 4])]);
        let plan = planned(1, [down(), second, third, down()], from);
        assert_eq!(plan, Ok((vec![2, 3], vec![1, 4])));
    }
}

#[test]
fn dur_5_voters_that_the_survivor_never_heard_of_are_given_up_too() {
    let reports = [sound([replica(9, [1, 2, 3])]), down(), down(), down(), down()];
    assert_eq!(planned(0, reports, None), Ok((vec![1], vec![2, 3, 4, 5])));
}

#[test]
fn a_replica_that_was_left_is_the_last_resort_and_is_called_outdated() {
    let reports = [(NodeId(1), sound([left(9, [1, 2, 3])]))].into();
    let plan = plan_recovery(0, &reports, None).unwrap();
    assert_eq!((plan.shards[0].outdated, plan.shards[0].as_of_ms), (true, 9));
    assert_eq!(plan.given_up.len(), 2);
}

#[test]
fn a_damaged_store_is_used_if_it_is_newer_and_no_other_member_is_named() {
    let voters = [1, 2, 3];
    let reports = |index| [damaged(replica(index, voters)), sound([replica(9, voters)]), down()];
    assert_eq!(planned(0, reports(10), None), Ok((vec![1], vec![3])));
    assert_eq!(planned(0, reports(10), Some(2)), Ok((vec![2], vec![1, 3])));
    assert_eq!(planned(0, reports(9), None), Ok((vec![2], vec![1, 3])));
}

#[test]
fn dur_5_a_store_from_before_a_recovery_is_not_used_despite_its_higher_term() {
    let voters = [1, 2, 3];
    let old = || Replica {
        last: at(7, 50),
        ..replica(50, voters)
    };
    let recovered = sound([replica(HISTORY_APART + 9, [2, 4, 5])]);
    assert_eq!(planned(0, [sound([old()]), recovered], None).unwrap().0, [2]);
    let knows = StoreReport::Read(StoreSurvey {
        former_stores: vec![(NodeId(1), 0)],
        ..store([replica(9, voters)])
    });
    let plan = planned(0, [sound([old()]), knows, down()], None);
    assert_eq!(plan, Ok((vec![2], vec![1, 3])));
}

#[test]
fn dur_5_a_store_that_a_restore_has_quarantined_is_no_source() {
    let voters = [1, 2, 3];
    let restored = |index: u64, doubt: Option<String>| {
        StoreReport::Read(StoreSurvey {
            has_lineage: true,
            doubt,
            ..store([replica(index, voters)])
        })
    };
    let beside = |other: StoreReport| planned(0, [other, restored(9, None), down()], None);
    assert_eq!(beside(damaged(replica(10, voters))), Ok((vec![2], vec![1, 3])));
    assert_eq!(beside(restored(10, Some("damaged".into()))), Ok((vec![1], vec![3])));
}

#[test]
fn dur_5_nothing_is_planned_while_a_majority_or_a_better_copy_may_exist() {
    let voters = [1, 2, 3];
    let member = || sound([replica(9, voters)]);
    let leader = sound([Replica {
        leads: true,
        ..replica(9, voters)
    }]);
    assert_eq!(planned(0, [leader, member(), down()], None), Err(NoPlan::NotNeeded));
    let electing = planned(0, [member(), member(), down()], None);
    assert_eq!(electing, Err(NoPlan::Leaderless(ShardId(0))));
    let hidden = planned(0, [member(), down(), StoreReport::Hidden("refused".into())], None);
    assert!(matches!(hidden, Err(NoPlan::Hidden { node: NodeId(3), .. })));
    let gone = planned(1, [member(), down(), down()], None);
    assert_eq!(gone, Err(NoPlan::NoReplica(ShardId(1))));
}

#[test]
fn a_newer_replica_that_is_passed_over_counts_as_a_loss() {
    let voters = [1, 2, 3];
    let newer = |unreadable| {
        damaged(Replica {
            unreadable,
            ..replica(10, voters)
        })
    };
    for (unreadable, from) in [(true, None), (false, Some(NodeId(2)))] {
        let reports = (1..)
            .map(NodeId)
            .zip([newer(unreadable), sound([replica(9, voters)]), down()])
            .collect();
        let shard = plan_recovery(0, &reports, from).unwrap().shards.remove(0);
        assert_eq!((shard.source, shard.outdated), (NodeId(2), true));
    }
    let only_member = planned(0, [newer(true), sound([left(3, voters)]), down()], None);
    assert_eq!(only_member, Ok((vec![1], vec![3])));
}

#[test]
fn dur_5_a_plan_that_gives_up_more_than_was_accepted_is_refused() {
    let reports = (1..)
        .map(NodeId)
        .zip([sound([replica(9, [1, 2, 3])]), down(), down()])
        .collect();
    let plan = plan_recovery(0, &reports, None).unwrap();
    assert_eq!(plan.stays_within(&[2, 3, 4].map(NodeId).into()), Ok(()));
    assert!(plan.stays_within(&[NodeId(2)].into()).unwrap_err().contains("node 3"));
}

#[test]
fn heal_1_a_source_that_would_start_no_check_must_be_upgraded_first() {
    let earlier = StoreReport::Read(StoreSurvey {
        marks_shards: false,
        ..store([replica(9, [1, 2, 3])])
    });
    let plan = planned(0, [earlier, down(), down()], None);
    assert_eq!(plan, Err(NoPlan::EarlierRelease(NodeId(1))));
}

/// The plan for two key shards with a backup of entry 50 on node 1, when nodes 2 and 3 are down.
fn with_backup(first: StoreReport) -> Result<Vec<ShardRecovery>, NoPlan> {
    let backup = BackupSurvey {
        node: NodeId(1),
        file: "file".into(),
        taken_ms: 50,
        ends_ms: BTreeMap::new(),
        preferred: BTreeSet::new(),
        shards: (0..3).map(|shard| (ShardId(shard), at(1, 50))).collect(),
    };
    let reports = (1..).map(NodeId).zip([first, down(), down()]).collect();
    Ok(plan_with_backup(2, &reports, None, Some(&backup))?.shards)
}

#[test]
fn a_backup_replaces_only_key_shards_without_a_readable_replica_that_is_as_new() {
    let own = |index| replica(index, [1, 2, 3]);
    let taken = |report| {
        let taken = with_backup(report)
            .unwrap()
            .into_iter()
            .filter(|one| one.backup.is_some());
        taken.map(|one| one.shard.0).collect::<Vec<_>>()
    };
    assert_eq!(taken(sound([own(9), own(50)])), [2]);
    assert_eq!(taken(sound([own(9), own(49), own(51)])), [1]);
    let (mut leader, mut unreadable) = (own(9), own(60));
    (leader.leads, unreadable.unreadable) = (true, true);
    assert_eq!(taken(sound([own(9), leader, unreadable])), [2]);
    assert_eq!(with_backup(sound([])), Err(NoPlan::NoReplica(ShardId::SYSTEM)));
}

#[test]
fn dur_5_a_shard_from_a_backup_continues_past_all_that_the_remaining_nodes_know() {
    let noted = [(1, at(7, 20)), (2, at(1, HISTORY_APART))];
    let report = StoreReport::Read(StoreSurvey {
        left: noted.map(|(shard, at)| (ShardId(shard), at)).into(),
        ..store([replica(9, [1, 2, 3])])
    });
    let plan = with_backup(report).unwrap();
    assert_eq!((plan[1].last, plan[2].last), (at(7, 50), at(1, HISTORY_APART)));
}

#[test]
fn a_backup_on_a_node_whose_store_is_given_up_is_refused() {
    let backup = BackupSurvey {
        node: NodeId(2),
        file: "file".into(),
        taken_ms: 50,
        ends_ms: BTreeMap::new(),
        preferred: BTreeSet::new(),
        shards: [(ShardId(1), at(1, 50))].into(),
    };
    let own = || replica(9, [1, 2, 3]);
    for second in [down(), damaged(own())] {
        let reports = (1..).map(NodeId).zip([sound([own()]), second]).collect();
        let plan = plan_with_backup(1, &reports, None, Some(&backup));
        assert_eq!(plan, Err(NoPlan::BackupWithoutStore(NodeId(2))));
    }
}

#[test]
fn a_backup_can_be_preferred_to_a_newer_replica_and_the_plan_says_what_it_passes_over() {
    let backup = BackupSurvey {
        node: NodeId(1),
        file: "file".into(),
        taken_ms: 50,
        ends_ms: BTreeMap::new(),
        preferred: [ShardId(1)].into(),
        shards: (0..3).map(|shard| (ShardId(shard), at(1, 50))).collect(),
    };
    let reports = [(NodeId(1), sound([9, 60, 60].map(|index| replica(index, [1, 2, 3]))))].into();
    let plan = plan_with_backup(2, &reports, None, Some(&backup)).unwrap();
    assert!(
        plan.shards
            .iter()
            .map(|one| one.backup.is_some())
            .eq([false, true, false])
    );
    assert!(plan.advice[0].contains("metadata restore") && plan.advice[1].starts_with("shards 2 "));
}
