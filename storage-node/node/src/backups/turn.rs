//! Decides when a node makes the next backup: a pure function of all nodes' records.
//!
//! Once a backup is due, the node whose last attempt is oldest goes first. Each later node waits one step longer, so a node that
//! is down delays the backup by one step. Two concurrent backups are harmless. Times are compared in both directions, because
//! clocks may be wrong.

use std::collections::BTreeMap;
use std::time::Duration;

use ids::NodeId;

use super::record::Attempts;

/// Steps in one interval. A node looks at the records once in each.
pub(super) const STEPS: u64 = 60;
/// Steps that a node waits at most, and after its own attempt.
const WAIT_STEPS_MAX: u64 = 15;
/// A backup that has not renewed its record for this many steps has died.
const LEASE_STEPS: u64 = 5;

/// The same with the longest step.
pub(super) const RUNNING_MS_MAX: u64 = LEASE_STEPS * STEP_MAX.as_secs() * 1000;
pub(super) const STEP_MAX: Duration = Duration::from_secs(20);

/// Why a backup may be due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// When the interval has passed.
    Interval,
    /// Now: the newest one is lost or unreachable, or reclaim does not keep its data, as after an upgrade or a restore.
    Uncovered,
    /// Now: the disks are filling. Each node tries once without resting.
    Request(u64),
}

/// For how many steps a backup must have been due before `node` makes it; `None` when none is due.
pub(super) fn steps_to_wait(
    node: NodeId,
    records: &BTreeMap<NodeId, Attempts>,
    now_ms: u64,
    interval_ms: u64,
    step_ms: u64,
    reason: Reason,
) -> Option<u64> {
    let age = |ms: u64| ms.abs_diff(now_ms);
    let own = records.get(&node)?;
    let others = records.iter().filter(|(other, _)| **other != node);
    let mut running = others.clone().filter_map(|(_, one)| one.running_ms);
    let mut backups = records.values().filter_map(|one| one.newest.as_ref());
    let has_rested = age(own.attempt_ms) >= interval_ms.min(WAIT_STEPS_MAX * step_ms);
    let is_due = match reason {
        Reason::Interval => has_rested && !backups.any(|backup| age(backup.taken_ms) < interval_ms),
        Reason::Uncovered => has_rested,
        Reason::Request(request) => has_rested || own.failed_request != Some(request),
    };
    if !is_due || running.any(|ms| age(ms) < LEASE_STEPS * step_ms) {
        return None;
    }
    let ahead = others.filter(|(other, one)| (one.attempt_ms, **other) < (own.attempt_ms, node));
    Some((2 * ahead.count() as u64).min(WAIT_STEPS_MAX))
}

#[cfg(test)]
mod tests {
    use super::super::record::Backup;
    use super::*;

    const INTERVAL_MS: u64 = 1_200_000;
    const STEP_MS: u64 = INTERVAL_MS / STEPS;
    const START_MS: u64 = 1_000 * INTERVAL_MS;

    #[derive(Clone, Copy, PartialEq)]
    enum Node {
        Works,
        Fails,
        Down,
    }

    /// Runs a day; returns who made the backups, and the highest age that the newest one reached.
    fn day(nodes: &[Node]) -> (Vec<u64>, u64) {
        let ids = (1..=nodes.len() as u64).map(NodeId);
        let mut records: BTreeMap<_, _> = ids.clone().map(|node| (node, Attempts::default())).collect();
        let (mut makers, mut newest_ms, mut highest_ms) = (Vec::new(), START_MS, 0);
        let mut waited = vec![0; nodes.len()];
        for now_ms in (0..72 * STEPS).map(|step| START_MS + step * STEP_MS) {
            highest_ms = highest_ms.max(now_ms - newest_ms);
            for ((node, kind), waited) in ids.clone().zip(nodes).zip(&mut waited) {
                let wait = steps_to_wait(node, &records, now_ms, INTERVAL_MS, STEP_MS, Reason::Interval);
                *waited = if wait.is_some() { *waited + 1 } else { 0 };
                if *kind == Node::Down || wait.is_none_or(|wait| *waited <= wait) {
                    continue;
                }
                let own = records.entry(node).or_default();
                own.attempt_ms = now_ms;
                if *kind == Node::Works {
                    own.newest = Some(backup(now_ms));
                    newest_ms = now_ms;
                    makers.push(node.0);
                }
            }
        }
        (makers, highest_ms)
    }

    fn backup(taken_ms: u64) -> Backup {
        Backup {
            node: 0,
            path: String::new(),
            taken_ms,
            on_metadata_disk: false,
        }
    }

    #[test]
    fn nodes_take_turns_once_in_each_interval() {
        for count in [1, 3, 4, 5] {
            let (makers, highest_ms) = day(&vec![Node::Works; count]);
            let wanted: Vec<u64> = (1..=count as u64).cycle().take(72).collect();
            assert_eq!((makers, highest_ms), (wanted, INTERVAL_MS));
        }
    }

    #[test]
    fn one_working_node_among_many_keeps_the_backup_young() {
        for broken in [Node::Down, Node::Fails] {
            let mut nodes = vec![broken; 30];
            nodes.push(Node::Works);
            let (makers, highest_ms) = day(&nodes);
            assert!(makers.len() > 50 && highest_ms <= INTERVAL_MS * 5 / 4, "{highest_ms}");
        }
    }

    #[test]
    fn a_request_is_tried_at_once_but_only_once_without_a_rest() {
        let own = Attempts {
            attempt_ms: START_MS - 1,
            newest: Some(backup(START_MS - 2)),
            failed_request: Some(7),
            ..Attempts::default()
        };
        let records = BTreeMap::from([(NodeId(1), own)]);
        let reasons = [
            Reason::Interval,
            Reason::Uncovered,
            Reason::Request(7),
            Reason::Request(8),
        ];
        let due = |now_ms| {
            reasons.map(|reason| steps_to_wait(NodeId(1), &records, now_ms, INTERVAL_MS, STEP_MS, reason).is_some())
        };
        assert_eq!(due(START_MS), [false, false, false, true]);
        assert_eq!(due(START_MS + WAIT_STEPS_MAX * STEP_MS), [false, true, true, true]);
    }

    #[test]
    fn a_running_backup_holds_the_others_back_and_a_dead_one_or_a_wrong_clock_does_not() {
        let wait = |other: Attempts| {
            let records = BTreeMap::from([(NodeId(1), Attempts::default()), (NodeId(2), other)]);
            steps_to_wait(NodeId(1), &records, START_MS, INTERVAL_MS, STEP_MS, Reason::Interval)
        };
        let running = |ms| Attempts {
            running_ms: Some(ms),
            ..Attempts::default()
        };
        assert_eq!(wait(running(START_MS - STEP_MS)), None);
        assert_eq!(wait(running(START_MS - LEASE_STEPS * STEP_MS)), Some(0));
        let from_the_future = Attempts {
            newest: Some(backup(2 * START_MS)),
            ..running(2 * START_MS)
        };
        assert_eq!(wait(from_the_future), Some(0));
    }
}
