//! Reports running nodes that hold back replication through slow syncs or rejected log entries.

use std::collections::BTreeMap;
use std::time::Duration;

use ids::NodeId;
use wire::status::{NodeDetails, RefusedAppends};

use super::problems::{Kind, Problem, named, of_node};
use super::summary::Answers;
use crate::shard::SLOW_SYNC;

/// A node that has another problem is left out, because that one is the cause.
pub(super) fn problems(answers: &Answers) -> Vec<Problem> {
    let mut found = refused_appends(answers);
    found.extend(slow_syncs(answers));
    found
}

/// Whether the leader of `shard` reports that `node` refuses its entries.
pub(super) fn refuses(answers: &Answers, node: u64, shard: u64) -> bool {
    refusals(answers).any(|refused| (refused.node, refused.shard) == (node, shard))
}

fn details(answers: &Answers) -> impl Iterator<Item = (NodeId, &NodeDetails)> {
    let all = answers.details.iter();
    all.filter_map(|(node, details)| Some((*node, details.as_ref()?)))
}

fn refusals(answers: &Answers) -> impl Iterator<Item = &RefusedAppends> {
    details(answers).flat_map(|(_, details)| &details.refused_appends)
}

pub(super) fn has_node_problem(answers: &Answers, node: NodeId) -> bool {
    let mut said = answers.nodes.iter().filter(|(other, _)| *other == node);
    said.any(|(_, said)| of_node(answers, node, said).is_some())
}

fn has_replica_fault(answers: &Answers, refused: &RefusedAppends) -> bool {
    let said = answers.nodes.iter().filter(|(node, _)| node.0 == refused.node);
    let reports = said.filter_map(|(_, said)| said.as_ref().ok());
    let mut replicas = reports.flat_map(|report| &report.shards.shards);
    replicas.any(|replica| replica.shard.0 == refused.shard && replica.fault.is_some())
}

fn slow_syncs(answers: &Answers) -> Option<Problem> {
    let times = details(answers).filter_map(|(node, details)| Some((node, details.metadata_sync_ms?)));
    let slow: BTreeMap<NodeId, u64> = times
        .filter(|(node, ms)| Duration::from_millis(*ms) >= SLOW_SYNC && !has_node_problem(answers, *node))
        .collect();
    let longest_ms = slow.values().max()?;
    let sentence = format!(
        "syncs of the metadata disk take up to {longest_ms} ms on {}, which delays writes and leader elections: check the \
         disk, take other load off it, or move the metadata to an SSD",
        named("node", "nodes", slow.keys().map(|node| answers.label(*node)))
    );
    Some((Kind::SlowSyncs, sentence))
}

fn refused_appends(answers: &Answers) -> Vec<Problem> {
    let mut by_node: BTreeMap<NodeId, BTreeMap<u64, &RefusedAppends>> = BTreeMap::new();
    for refused in refusals(answers) {
        let node = NodeId(refused.node);
        if !has_node_problem(answers, node) && !has_replica_fault(answers, refused) {
            by_node.entry(node).or_default().insert(refused.shard, refused);
        }
    }
    let problem = |(node, shards): (NodeId, BTreeMap<u64, &RefusedAppends>)| {
        let RefusedAppends { for_s, reason, .. } = shards.values().max_by_key(|refused| refused.for_s)?;
        let sentence = format!(
            "node {} has refused new log entries of {} for {for_s} s, so its replica falls behind: check its log and its \
             metadata disk, then restart it; if it runs an earlier release, upgrade it ({reason})",
            answers.label(node),
            named("shard", "shards", shards.keys())
        );
        Some((Kind::AppendsRefused, sentence))
    };
    by_node.into_iter().filter_map(problem).collect()
}

#[cfg(test)]
mod tests {
    use metadata::query::Summary;
    use wire::status::DISK_HANGS;

    use super::super::stopping::against_stopping;
    use super::super::summary::status;
    use super::super::summary::tests::{answers, three};
    use super::*;

    fn with_details(node: u64, change: impl FnOnce(&mut NodeDetails)) -> Answers {
        let mut answers = answers(three(), Ok(Summary::default()));
        change(answers.details.get_mut(&NodeId(node)).unwrap().as_mut().unwrap());
        answers
    }

    fn kinds(answers: &Answers) -> Vec<String> {
        status(answers).problems.into_iter().map(|line| line.kind).collect()
    }

    #[test]
    fn slow_syncs_are_named_and_a_shard_without_a_leader_gets_no_advice_to_retry() {
        assert!(status(&with_details(2, |node| node.metadata_sync_ms = Some(249))).healthy);
        let mut answers = with_details(2, |node| node.metadata_sync_ms = Some(1004));
        assert_eq!(kinds(&answers), ["slow_syncs"]);
        answers.shards[0].1 = Err("no leader".into());
        let first = status(&answers).problems.remove(0);
        assert_eq!(first.kind, "no_majority");
        assert!(first.sentence.contains("take up to 1004 ms on node 2") && !first.sentence.contains("retry"));
    }

    #[test]
    fn a_follower_that_refuses_entries_is_named_unless_the_cause_is_known() {
        let mut answers = with_details(1, |leader| {
            leader.refused_appends.push(RefusedAppends {
                node: 3,
                shard: 1,
                for_s: 45,
                reason: "why".into(),
            });
        });
        assert_eq!(kinds(&answers), ["appends_refused"]);
        let sentence = status(&answers).problems.remove(0).sentence;
        assert!(sentence.starts_with("node 3 has refused new log entries of shard 1 for 45 s"));
        assert!(
            against_stopping(NodeId(2), &answers, &[])
                .concat()
                .contains("no majority")
        );
        answers.nodes[2].1.as_mut().unwrap().shards.shards[0].fault = Some(DISK_HANGS.into());
        assert!(!kinds(&answers).contains(&"appends_refused".to_owned()));
    }
}
