//! Advice for problems that resolve without an operator, but only under certain conditions. If a condition is not met, the advice
//! names it instead of saying "wait". `docs/troubleshooting.md` lists these texts. Pure functions.

use std::collections::BTreeSet;

use ids::NodeId;

use super::lines::ShardLine;
use super::problems::named;
use super::replication::has_node_problem;
use super::summary::Answers;
use crate::work::voters;

/// For shards without a majority, when no node has a problem that explains it.
pub(super) fn for_election(down: &[&ShardLine]) -> String {
    let members = down.iter().flat_map(|shard| &shard.members);
    let stopped: BTreeSet<u64> = members
        .filter(|one| one.role == "stopped")
        .map(|one| one.node)
        .collect();
    let advice = if stopped.is_empty() {
        "a leader election takes a few seconds; if this lasts a minute, check that the nodes reach each other, and read their logs"
            .to_owned()
    } else {
        let nodes = named("node", "nodes", stopped.into_iter());
        format!("first, fix the stopped replicas on {nodes}")
    };
    match down.first().and_then(|shard| shard.problem.as_ref()) {
        Some(why) => format!("{advice} ({why})"),
        None => advice,
    }
}

/// For shards that have a majority, and a member that is unreachable or lagging.
pub(super) fn for_lagging(answers: &Answers, behind: &[u64], shards: &[ShardLine]) -> String {
    let lines = shards.iter().filter(|shard| behind.contains(&shard.shard));
    let members = lines.flat_map(|shard| &shard.members);
    let broken = members.filter(|one| one.role == "stopped" || has_node_problem(answers, NodeId(one.node)));
    let broken: BTreeSet<u64> = broken.map(|member| member.node).collect();
    if broken.is_empty() {
        return "it catches up automatically; if it gets no closer in `halo admin status`, check that its node and the \
                leader reach each other"
            .to_owned();
    }
    let nodes = named("node", "nodes", broken.into_iter().map(|id| answers.label(NodeId(id))));
    format!("this lasts until you fix or replace {nodes}")
}

/// For shards that lack voters, or whose majority is in one zone.
pub(super) fn for_voters(answers: &Answers) -> String {
    let reports = answers.nodes.iter().flat_map(|(_, said)| said);
    let mut lines = reports
        .flat_map(|report| &report.work)
        .filter(|line| line.name == voters::NAME);
    let advice = "voters move automatically while all nodes are up";
    match lines.find_map(|line| line.last_error.as_ref()) {
        Some(why) => format!("{advice}; the last failed move was in {why}"),
        None => advice.to_owned(),
    }
}

/// For disks that have not been compared yet. The comparison needs every other disk of their partitions.
pub(super) fn for_comparison(answers: &Answers, obstacle: Option<&str>) -> String {
    match (obstacle, &answers.repair_blocked) {
        (Some(obstacle), _) => format!("the check may not finish until {obstacle}"),
        (None, Some(why)) => format!("the check is blocked: {why}"),
        (None, None) => "the check runs automatically".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use metadata::query::Summary;
    use wire::status::{ShardRole, WorkLine};

    use super::super::summary::status;
    use super::super::summary::tests::{answers, away, three};
    use super::*;

    type Fault = fn(&mut Answers);

    fn stop_replica(answers: &mut Answers, at: usize) {
        answers.nodes[at].1.as_mut().unwrap().shards.shards[0].role = ShardRole::Stopped;
    }

    #[test]
    fn the_status_does_not_say_wait_when_waiting_does_not_help() {
        let cases: [(Fault, &str, &str); 9] = [
            (
                |a| {
                    a.shards[0].1 = Err("no leader".into());
                    (0..2).for_each(|at| stop_replica(a, at));
                },
                "no_majority",
                "first, fix the stopped replicas on nodes 1, 2",
            ),
            (
                |a| stop_replica(a, 0),
                "shard_behind",
                "until you fix or replace node 1",
            ),
            (
                |a| a.nodes[2] = away(3),
                "shard_behind",
                "until you fix or replace node 3",
            ),
            (
                |a| a.nodes[0].1.as_mut().unwrap().shards.shards[0].applied_index = None,
                "shard_behind",
                "it catches up automatically",
            ),
            (
                |a| {
                    a.details.clear();
                    a.nodes[2] = away(3);
                },
                "not_compared",
                "may not finish until the unreachable nodes are back",
            ),
            (
                |a| {
                    a.details.clear();
                    a.shards[0].1 = Err("no leader".into());
                },
                "not_compared",
                "may not finish until every shard has a majority",
            ),
            (
                |a| (a.open_partitions, a.repair_blocked) = (Some(1), Some("device 2 is 85 % full".into())),
                "short_chunks",
                "repair is blocked: device 2 is 85 % full",
            ),
            (
                |a| (a.open_partitions, a.failed_tasks) = (Some(1), vec!["it panicked".into()]),
                "short_chunks",
                "may not finish until the failed background tasks run again",
            ),
            (
                |a| {
                    a.concentrated.push(ids::ShardId(1));
                    a.nodes[0].1.as_mut().unwrap().work.push(WorkLine {
                        name: voters::NAME.into(),
                        last_error: Some("shard 1: node 4 is unreachable".into()),
                        ..WorkLine::default()
                    });
                },
                "voters_in_one_zone",
                "the last failed move was in shard 1: node 4 is unreachable",
            ),
        ];
        for (fault, kind, words) in cases {
            let mut asked = answers(three(), Ok(Summary::default()));
            fault(&mut asked);
            let problems = status(&asked).problems;
            let is_said = problems
                .iter()
                .any(|one| one.kind == kind && one.sentence.contains(words));
            assert!(is_said, "{words}: {problems:?}");
        }
    }
}
