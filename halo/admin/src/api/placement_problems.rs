//! Partitions that stay on a drained or failed disk until an operator acts. Plain functions.

use std::collections::BTreeMap;

use node::health::ProblemLine;

use super::model::Placement;

/// `all` has a row for each device in each policy.
pub(super) fn problems(all: &[Placement]) -> Vec<ProblemLine> {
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
            lines.push(no_stand_in(row));
        }
    }
    let unfinished = |((who, command), replicas)| ProblemLine {
        kind: "drain_unfinished".to_owned(),
        sentence: format!(
            "the drain of {who} is not finished: {replicas} partition replicas are still assigned to it, so do not wipe it; \
             run `halo admin {command}` again"
        ),
    };
    lines.extend(drains.into_iter().map(unfinished));
    lines
}

/// What is being drained, and the command that continues this drain without starting another.
fn drain_of(row: &Placement, all: &[Placement]) -> (String, String) {
    let Placement {
        node, device, policy, ..
    } = row;
    let weighted = || all.iter().filter(|other| other.weight > 0.0);
    if weighted().all(|other| other.node != *node) {
        (format!("node {node}"), format!("node drain {node}"))
    } else if weighted().all(|other| other.device != *device) {
        (format!("device {device}"), format!("device drain {device}"))
    } else {
        (
            format!("device {device}"),
            format!("device drain {device} --policy {policy}"),
        )
    }
}

fn no_stand_in(row: &Placement) -> ProblemLine {
    let Placement {
        device,
        policy,
        partitions,
        ..
    } = row;
    ProblemLine {
        kind: "no_stand_in".to_owned(),
        sentence: format!(
            "device {device} has failed, and no other device can take {partitions} of its partitions in policy {policy}: add a \
             disk with `halo admin device add`, or put an empty disk in its place and run `halo admin device replace {device}`"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(policy: &str, device: u32, weight: f64, partitions: u64) -> Placement {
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
        problems(all).into_iter().map(|line| line.sentence).collect()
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
