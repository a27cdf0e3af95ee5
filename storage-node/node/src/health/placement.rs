//! Finds partitions that stay on a drained or failed disk until an operator acts. Pure functions.
//!
//! The check uses partitions, not weights: a drain can take several steps, and a failed disk keeps the partitions that no other
//! disk can take.

use std::collections::BTreeMap;

use ids::NodeId;
use serde::{Deserialize, Serialize};
use ts_rs::TS;

use super::problems::{Kind, Problem};

/// A disk in one policy's ring.
#[derive(Clone, Debug, Serialize, Deserialize, TS)]
pub struct Placement {
    /// The policy's name.
    pub policy: String,
    /// Its number.
    pub device: u32,
    /// Its node.
    pub node: u64,
    /// Its node's region.
    pub region: u32,
    /// Its node's zone.
    pub zone: u32,
    /// 0 after a drain.
    pub weight: f64,
    /// The partitions that are assigned to it now.
    pub partitions: u64,
    /// Its partitions before the ring change in progress; 0 without one.
    pub partitions_before: u64,
    /// Its partitions have failed over to other disks.
    pub failed: bool,
}

/// `all` has a row for each device in each policy.
pub(super) fn problems(all: &[Placement]) -> Vec<Problem> {
    // Neither fix is accepted during a ring change.
    let is_moving = |policy: &str| all.iter().any(|row| row.policy == policy && row.partitions_before > 0);
    let left = all
        .iter()
        .filter(|row| row.partitions > 0 && (row.failed || row.weight == 0.0));
    let (mut lines, mut drains) = (Vec::new(), BTreeMap::<_, u64>::new());
    for row in left.filter(|row| !is_moving(&row.policy)) {
        if row.weight == 0.0 {
            *drains.entry(drain_of(row, all)).or_default() += row.partitions;
        } else {
            lines.push(no_failover_target(row));
        }
    }
    let unfinished = |((who, command), replicas)| {
        let sentence = format!(
            "the drain of {who} is not finished: {replicas} partition replicas are still assigned to it, so do not wipe it; \
             run `halo admin {command}` again"
        );
        (Kind::DrainUnfinished, sentence)
    };
    lines.extend(drains.into_iter().map(unfinished));
    lines
}

/// What is being drained, and the command that continues this drain without starting another.
fn drain_of(row: &Placement, all: &[Placement]) -> (String, String) {
    let Placement {
        node, device, policy, ..
    } = row;
    if !has_weight(all, |other| other.node == *node) {
        (format!("node {node}"), format!("node drain {node}"))
    } else if !has_weight(all, |other| other.device == *device) {
        (format!("device {device}"), format!("device drain {device}"))
    } else {
        (
            format!("device {device}"),
            format!("device drain {device} --policy {policy}"),
        )
    }
}

fn has_weight(all: &[Placement], wanted: impl Fn(&Placement) -> bool) -> bool {
    all.iter().any(|row| row.weight > 0.0 && wanted(row))
}

fn no_failover_target(row: &Placement) -> Problem {
    let sentence = format!(
        "device {device} has failed, and no other device can take {} of its partitions in policy {}: add a disk with \
         `halo admin device add`, or put an empty disk in its place and run `halo admin device replace {device}`",
        row.partitions,
        row.policy,
        device = row.device
    );
    (Kind::NoFailoverTarget, sentence)
}

/// What follows "node N is unreachable".
pub(super) fn for_unreachable(node: NodeId, all: &[Placement]) -> String {
    if all.is_empty() || has_weight(all, |row| row.node == node.0) {
        return ": restart it or check the network".to_owned();
    }
    let mut own = all.iter().filter(|row| row.node == node.0);
    let assigned: u64 = own.clone().map(|row| row.partitions).sum();
    let remove = format!("if it is permanently gone, run `halo admin node remove {node} --wait`");
    if assigned > 0 {
        format!(
            ", and its drain is not finished, with {assigned} partition replicas still assigned to it: start it, and do not \
             wipe its disks; whether it is back or permanently gone, run `halo admin node drain {node}` again"
        )
    } else if own.any(|row| row.partitions_before > 0) {
        format!(", and its drain is not finished: start it, and do not wipe its disks; {remove}")
    } else {
        format!(" and has no data assigned in any ring: {remove}; if not, start it")
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::health) fn row(policy: &str, device: u32, weight: f64, partitions: u64) -> Placement {
        Placement {
            policy: policy.to_owned(),
            device,
            node: u64::from(device / 2),
            region: 1,
            zone: 1,
            weight,
            partitions,
            partitions_before: 0,
            failed: false,
        }
    }

    fn said(all: &[Placement]) -> String {
        problems(all).into_iter().map(|(_, sentence)| sentence).collect()
    }

    #[test]
    fn an_unfinished_drain_names_the_command_that_continues_it() {
        assert_eq!(said(&[row("a", 2, 0.0, 0), row("a", 4, 1.0, 9)]), "");
        let node = said(&[row("a", 2, 0.0, 5), row("b", 3, 0.0, 2)]);
        assert!(node.contains("7 partition replicas") && node.ends_with("`halo admin node drain 1` again"));
        assert!(said(&[row("a", 2, 0.0, 5), row("a", 3, 1.0, 2)]).ends_with("device drain 2` again"));
        assert!(said(&[row("a", 2, 0.0, 5), row("b", 2, 1.0, 2)]).ends_with("device drain 2 --policy a` again"));
        let mut moving = row("a", 2, 0.0, 5);
        moving.partitions_before = 9;
        assert_eq!(said(&[moving]), "");
    }

    /// An operator who wiped the node on that advice left objects with one copy.
    #[test]
    fn a_half_drained_node_is_not_said_to_have_no_data() {
        let said = |own| for_unreachable(NodeId(1), &[own, row("a", 4, 1.0, 9)]);
        assert!(said(row("a", 2, 1.0, 5)).starts_with(": restart it"));
        assert!(said(row("a", 2, 0.0, 5)).contains("not finished, with 5 partition replicas"));
        let mut moving = row("a", 2, 0.0, 0);
        assert!(said(moving.clone()).contains("no data assigned"));
        moving.partitions_before = 5;
        assert!(said(moving).contains("not finished: start it"));
    }

    #[test]
    fn a_failed_disk_is_a_problem_while_it_keeps_partitions() {
        let failed = |partitions| Placement {
            failed: true,
            ..row("a", 2, 1.0, partitions)
        };
        assert_eq!(said(&[failed(0)]), "");
        assert!(said(&[failed(4)]).contains("`halo admin device add`"));
    }
}
