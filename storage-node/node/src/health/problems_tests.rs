//! Unit tests: each fault is reported in order of severity, with what to do. A missing response never counts as healthy.

use blobs::Usage;
use metadata::query::Summary;
use wire::status::ShardRole;

use super::super::lines::Status;
use super::super::summary::status;
use super::super::summary::tests::{answers, away, three};
use super::*;

fn whole() -> Answers {
    answers(three(), Ok(Summary::default()))
}

fn report(answers: &mut Answers, at: usize) -> &mut NodeStatus {
    answers.nodes[at].1.as_mut().expect("it answers")
}

fn usage(answers: &mut Answers, at: usize) -> &mut Usage {
    report(answers, at).devices[0].usage.as_mut().expect("it is open")
}

fn hang(answers: &mut Answers, at: usize) {
    report(answers, at).shards.shards[0].fault = Some(format!("{DISK_HANGS}: a write does not end"));
}

fn details(answers: &mut Answers, node: u64) -> &mut NodeDetails {
    let details = answers.details.get_mut(&NodeId(node));
    details.and_then(Option::as_mut).expect("it tells")
}

fn after(fault: impl FnOnce(&mut Answers)) -> Status {
    let mut answers = whole();
    fault(&mut answers);
    status(&answers)
}

fn two_of_nine(waiting: Option<&str>) -> Rereplication {
    Rereplication {
        devices: BTreeSet::from([2]),
        partitions: 9,
        copied: 2,
        waiting: waiting.map(str::to_owned),
        ..Rereplication::default()
    }
}

/// A fault, the kind of the first problem then, and words of its sentence.
type Case = (fn(&mut Answers), &'static str, &'static str);

// What nodes say is written out here, because those of another release say it in these very words.
const CASES: &[Case] = &[
    (
        |a| a.clock_jump = Some("2026-01-01".into()),
        "clock_jump",
        "`halo admin clock accept`",
    ),
    (
        |a| a.shards[0].1 = Err("no leader".into()),
        "no_majority",
        "shard 1, so the buckets there are unavailable: a leader election takes a few seconds",
    ),
    (
        |a| {
            a.shards[0].1 = Err("no leader".into());
            (a.nodes[0], a.nodes[1]) = (away(1), away(2));
        },
        "no_majority",
        "first, node 1 is unreachable: restart it",
    ),
    (
        |a| {
            a.shards[0].1 = Err("no leader".into());
            let lost = "the folder is empty: mount its disk; where the others have no majority, recover";
            (0..2).for_each(|at| report(a, at).shards.quarantine = Some(lost.into()));
        },
        "no_majority",
        "mount its disk; if the metadata of most nodes is permanently lost, `halo admin shard recover`",
    ),
    (
        |a| report(a, 0).shards.quarantine = Some("the folder of the metadata store is empty: mount its disk".into()),
        "quarantined",
        "without that disk it rejoins with an empty store",
    ),
    (
        |a| a.shards[0].1.as_mut().unwrap().lost_chunks = 4,
        "lost_chunks",
        "4 chunks have no known copy",
    ),
    (
        |a| report(a, 1).shards.store_failed = Some("the metadata disk is full: no room (while syncing)".into()),
        "metadata_disk_full",
        "the metadata disk of node 2 is full: free some space",
    ),
    (
        |a| report(a, 1).shards.store_failed = Some("the store does not open: Disk quota exceeded".into()),
        "metadata_disk_full",
        "the metadata disk of node 2 is full: free some space",
    ),
    (
        |a| report(a, 1).shards.shards[0].fault = Some("the metadata disk is full: 97 % are taken".into()),
        "metadata_disk_full",
        "the metadata disk of node 2 is full: free some space",
    ),
    (
        |a| hang(a, 1),
        "metadata_disk_hangs",
        "the metadata disk of node 2 hangs: check the disk",
    ),
    (
        |a| {
            a.shards[0].1 = Err("entry 7 was not applied in time".into());
            (0..2).for_each(|at| hang(a, at));
        },
        "no_majority",
        "first, the metadata disk of node 1 hangs: check the disk",
    ),
    (
        |a| report(a, 1).shards.store_failed = Some("a sync failed".into()),
        "store_failed",
        "node 2 has failed: check its disk, then restart the node",
    ),
    (
        |a| report(a, 1).shards.store_failed = Some("the store does not open: Read-only file system".into()),
        "store_failed",
        "node 2 has failed: check its disk, and the node resumes once the store opens",
    ),
    (
        |a| report(a, 2).shards.quarantine = Some("its store is another one".into()),
        "quarantined",
        "node 3 is quarantined: its store is another one",
    ),
    (
        |a| a.nodes[2].1 = Err("the other side could not prove that it knows the cluster's secret".into()),
        "another_secret",
        "node 3 has a different cluster secret than this process: compare",
    ),
    (
        |a| (0..3).for_each(|at| usage(a, at).used_bytes = 900),
        "no_room",
        "every disk is full, so new objects are rejected: add disks",
    ),
    (
        |a| a.nodes[2] = away(3),
        "node_away",
        "node 3 is unreachable: restart it",
    ),
    (
        |a| {
            report(a, 0).shards.clock_offsets_ms = vec![(NodeId(2), 300_000), (NodeId(3), 300_010)];
            report(a, 1).shards.clock_offsets_ms = vec![(NodeId(1), -300_000), (NodeId(3), 10)];
            report(a, 0).shards.shards[0].fault = Some("this node's clock is off".into());
        },
        "clock_off",
        "the clock of node 1 is 300 s behind the others: correct it",
    ),
    (
        |a| (a.asked_ms, a.taken_ms) = (300_007, 300_900),
        "clock_off",
        "of this process and of nodes 1, 2, 3 are 300 s apart: correct the wrong ones",
    ),
    (
        |a| (0..2).for_each(|at| report(a, at).now_ms = 86_400_007),
        "clock_off",
        "of this process and of nodes 1, 2 are 86400 s apart: correct the wrong ones",
    ),
    (
        |a| details(a, 3).metadata_beside_disk = true,
        "metadata_beside_disk",
        "the metadata of node 3 is not on its disk",
    ),
    (
        |a| report(a, 1).devices[0].usage = Err("its disk is not mounted: mount it".into()),
        "disk_not_mounted",
        "not mounted: device 2 on node 2; mount the disk",
    ),
    (
        |a| report(a, 1).devices[0].usage = Err("its reads fail".into()),
        "device_out",
        "device 2 on node 2; check or replace the disk (its reads fail)",
    ),
    (
        |a| usage(a, 0).state = DeviceState::ReadOnly,
        "device_read_only",
        "writes fail on device 1 on node 1",
    ),
    (
        |a| usage(a, 0).why = Some("its last reads have failed".into()),
        "device_reads_fail",
        "the last reads have failed on device 1 on node 1",
    ),
    (
        |a| {
            let swapped = [report(a, 1).devices.clone(), report(a, 0).devices.clone()];
            (0..2).for_each(|at| report(a, at).devices.clone_from(&swapped[at]));
        },
        "device_elsewhere",
        "the ring expects device 2 on node 2, but node 1 has it configured",
    ),
    (
        |a| report(a, 0).devices.clear(),
        "device_missing",
        "device 1 on node 1, where it is not configured",
    ),
    (
        |a| usage(a, 0).used_bytes = 900,
        "device_full",
        "no new objects fit on device 1 on node 1, so uploads may be refused: add disks",
    ),
    (
        |a| a.members_unknown = Some("no leader".into()),
        "unknown",
        "cluster membership is unknown",
    ),
    (
        |a| a.failed_tasks.push("`scrub` on node 2 panicked".into()),
        "task_failed",
        "`scrub` on node 2",
    ),
    (|a| a.named = None, "unknown", "has not loaded a ring yet"),
    (|a| a.open_partitions = None, "unknown", "the repair backlog is unknown"),
    (
        |a| {
            a.directories
                .push("the directory of the domain corp does not answer".into())
        },
        "directory",
        "of the domain corp",
    ),
    (
        |a| a.restored = Some("1970-01-01".into()),
        "restored",
        "a backup of 1970-01-01",
    ),
    (
        |a| report(a, 1).shards.shards[0].fault = Some("this node's clock is off".into()),
        "shard_fault",
        "node 2 has a faulty replica in shard 1: this node's clock is off",
    ),
    (
        |a| {
            a.details.insert(NodeId(2), None);
            report(a, 1).shards.shards[0].fault = Some("failed while applying an entry: the bytes are damaged".into());
        },
        "shard_fault",
        "node 2 has a faulty replica in shard 1: it runs an earlier release",
    ),
    (
        |a| {
            a.details.insert(NodeId(2), None);
            let entry = "LogId { leader_id: LeaderId { term: 2, node_id: 2 }, index: 7 }";
            report(a, 1).shards.shards[0].fault = Some(format!("when Write Apply({entry}): channel closed"));
        },
        "shard_fault",
        "node 2 has a faulty replica in shard 1: it runs an earlier release",
    ),
    (
        |a| report(a, 1).shards.shards[0].quorum_age_ms = Some(SILENCE_TOLD_MS + 1),
        "shard_behind",
        "shard 1",
    ),
    (
        |a| (0..3).for_each(|at| report(a, at).shards.shards[0].role = ShardRole::Follower),
        "shard_behind",
        "shard 1",
    ),
    (
        |a| details(a, 3).devices[0].compared_ms = None,
        "not_compared",
        "device 3 on node 3; the check runs automatically",
    ),
    (
        |a| drop(a.details.remove(&NodeId(3))),
        "not_compared",
        "device 3 on node 3",
    ),
    (
        |a| a.shards[0].1.as_mut().unwrap().short_chunks = 1,
        "short_chunks",
        "halo admin repair status",
    ),
    (
        |a| a.open_partitions = Some(2),
        "short_chunks",
        "halo admin repair status",
    ),
    (
        |a| a.made_anew = two_of_nine(None),
        "short_chunks",
        "copies of device 2 are being re-replicated, 2 of 9 partitions so far; wait, and see `halo ring status`",
    ),
    (
        |a| a.made_anew = two_of_nine(Some("device 5 is silent")),
        "short_chunks",
        "some are blocked: device 5 is silent",
    ),
];

#[test]
fn a_fault_is_named_first_and_says_what_to_do() {
    assert_eq!(status(&whole()).problems, []);
    for (fault, kind, words) in CASES {
        let status = after(fault);
        let Some(first) = status.problems.first() else {
            panic!("{kind} is not noticed")
        };
        assert_eq!(first.kind, *kind, "{:?}", status.problems);
        assert!(first.sentence.contains(words), "{}", first.sentence);
        assert!(!status.healthy);
        // Scripts look for this word in the first line.
        assert!(!first.sentence.contains("healthy"), "{}", first.sentence);
    }
}

#[test]
fn the_worst_of_several_problems_comes_first() {
    let status = after(|a| {
        usage(a, 0).used_bytes = 900;
        report(a, 1).devices[0].usage = Err("its disk is not mounted".into());
        a.nodes[2] = away(3);
        a.shards[0].1.as_mut().unwrap().lost_chunks = 1;
    });
    let kinds: Vec<&str> = status.problems.iter().map(|problem| problem.kind.as_str()).collect();
    assert_eq!(
        kinds,
        [
            "lost_chunks",
            "node_away",
            "disk_not_mounted",
            "device_full",
            "shard_behind"
        ]
    );
}

/// During an upgrade the next node waits for "healthy".
#[test]
fn a_node_of_the_release_before_that_does_not_say_holds_up_no_upgrade() {
    assert!(after(|a| drop(a.details.insert(NodeId(3), None))).healthy);
}

#[test]
fn a_device_that_others_stand_in_for_is_no_problem_of_the_cluster() {
    let status = after(|a| {
        report(a, 1).devices[0].usage = Err("its reads fail".into());
        a.named.as_mut().unwrap().remove(&DeviceId(2));
    });
    assert!(status.healthy, "{:?}", status.problems);
    assert_eq!(status.devices[1].problem.as_deref(), Some("its reads fail"));
}

#[test]
fn many_numbers_are_not_all_named() {
    assert_eq!(named("shard", "shards", [4].into_iter()), "shard 4");
    assert_eq!(named("shard", "shards", 1..=8), "shards 1, 2, 3, 4, 5, 6 and 2 more");
}

#[test]
fn heal_1_a_device_is_proven_only_while_it_serves_and_was_compared() {
    let mut answers = whole();
    assert_eq!(unproven(&answers), Vec::<u32>::new());
    usage(&mut answers, 0).used_bytes = 900;
    assert_eq!(unproven(&answers), Vec::<u32>::new(), "what is full is there");
    report(&mut answers, 1).devices[0].usage = Err("its disk is not mounted".into());
    answers.nodes[2] = away(3);
    assert_eq!(unproven(&answers), [2, 3]);
}

fn sentences(answers: &Answers) -> Vec<String> {
    let found = status(answers).problems.into_iter();
    found.map(|problem| problem.sentence).collect()
}

#[test]
fn a_drained_node_that_is_down_is_named_and_is_to_be_removed() {
    let mut nodes = three();
    nodes.push(away(4));
    let mut asked = answers(nodes, Ok(Summary::default()));
    asked.names.insert(NodeId(4), "d".into());
    assert!(sentences(&asked)[0].starts_with("node 4 (d) is unreachable: restart"));
    asked.placement.push(placement::tests::row("a", 2, 1.0, 9));
    assert!(sentences(&asked)[0].contains("`halo admin node remove 4 --wait`"));
    assert_eq!(status(&asked).nodes[3].name.as_deref(), Some("d"));
}

#[test]
fn the_status_does_not_say_wait_while_repair_has_no_space() {
    let short = Summary {
        short_chunks: 23,
        ..Summary::default()
    };
    let mut asked = answers(three(), Ok(short));
    assert!(sentences(&asked)[0].contains("wait"));
    let usage = asked.nodes[0].1.as_mut().unwrap().devices[0].usage.as_mut().unwrap();
    usage.used_bytes = usage.capacity_bytes;
    assert!(sentences(&asked)[1].ends_with("until the full disks have free space"));
}

#[test]
fn a_backup_older_than_the_reclaim_delay_is_a_problem_with_its_cause() {
    let with = |age_s, limit_s| {
        let mut asked = answers(three(), Ok(Summary::default()));
        asked.backups = Some(crate::backups::BackupState {
            age_s: Some(age_s),
            limit_s,
            errors: [(2, "the disk is nearly full".to_owned())].into(),
            ..Default::default()
        });
        sentences(&asked)
    };
    assert!(with(3600, Some(3600)).is_empty() && with(99_999, None).is_empty());
    assert!(with(3601, Some(3600))[0].ends_with("on node 2, the disk is nearly full"));
}

#[test]
fn a_restore_that_was_accepted_is_not_healthy_until_it_is_checked() {
    let mut asked = whole();
    asked.passes.as_mut().unwrap().restore = crate::work::passes::RestoreCheck::Running {
        backup_ms: 1,
        checked: 3,
        streams: 9,
        waits_for: None,
    };
    assert!(sentences(&asked)[0].contains("3 of 9 streams"));
    asked.passes = None;
    assert!(!status(&asked).healthy, "the check may be running");
}

#[test]
fn chunks_that_a_recovery_has_lost_are_not_sought_on_disks() {
    let lost = Summary {
        short_chunks: 2,
        lost_chunks: 2,
        ..Summary::default()
    };
    let mut asked = answers(three(), Ok(lost));
    assert!(sentences(&asked)[0].contains("bring back the disks"));
    let timeline_switch = &mut asked.passes.as_mut().unwrap().timeline_switch;
    timeline_switch.with_loss = asked.shards.iter().map(|(shard, _)| *shard).collect();
    let said = sentences(&asked).join("; ");
    assert!(
        said.contains("overwrite or delete") && !said.contains("disks"),
        "{said}"
    );
}

#[test]
fn heal_1_a_recovery_is_not_healthy_while_it_is_unaccepted_or_unknown() {
    let unaccepted = after(|a| a.passes.as_mut().unwrap().timeline_switch.is_unaccepted = true);
    let unknown = after(|a| a.passes.as_mut().unwrap().timeline_switch.unknown = vec![a.shards[0].0]);
    assert!(!unaccepted.healthy && !unknown.healthy);
}

#[test]
fn a_cluster_that_lacks_its_five_voters_is_not_healthy() {
    let said = |wanted, eligible_nodes| {
        let copies = Some(crate::metadata_copies::Copies { wanted, eligible_nodes });
        let problems = after(|answers| answers.copies = copies).problems;
        problems.into_iter().map(|problem| problem.sentence).collect::<String>()
    };
    assert_eq!(said(3, 2), "");
    assert!(said(5, 5).starts_with("there are fewer than 5 voters in shard 1"));
    assert!(said(5, 4).ends_with("add a node, or run `halo admin metadata copies 3`"));
}
