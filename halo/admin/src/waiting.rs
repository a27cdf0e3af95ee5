//! Reports which nodes a process is waiting for. While there is no majority, the log and `/readyz` list the missing nodes, the
//! addresses that were tried, and the errors.
//!
//! Knows: what the nodes report about themselves, or why they do not respond. Must not know: what a shard decides.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ids::{NodeId, ShardId};
use metadata::query::Query;
use store::Planes;
use tokio::sync::watch;
use tokio::time::Instant;
use wire::status::NodeStatus;
use wire::{NodeAddress, WireError};

use crate::api::Operator;

/// The pause between two looks.
const LOOK: Duration = Duration::from_secs(1);
/// How long a majority may be missing before the log says so: nodes that start together need a moment, and so does an
/// election.
const PATIENCE: Duration = Duration::from_secs(3);
/// How long the log says nothing after a sentence when there is another one.
const PAUSE: Duration = Duration::from_secs(60);
/// How long it does not repeat the same.
const REPEAT: Duration = Duration::from_secs(600);
/// The most nodes that are named.
const NAMED_MAX: usize = 5;

/// Looks whether a majority decides, as this process sees it.
pub struct Waiting {
    planes: Planes,
    operator: Arc<dyn Operator>,
    sentence: watch::Sender<Option<String>>,
}

impl Waiting {
    /// Looks through `planes`, and asks the nodes through `operator`.
    #[must_use]
    pub fn new(planes: Planes, operator: Arc<dyn Operator>) -> Self {
        Self {
            planes,
            operator,
            sentence: watch::Sender::new(None),
        }
    }

    /// For whom this process waits; nothing while it does not.
    #[must_use]
    pub fn sentence(&self) -> Option<String> {
        self.sentence.borrow().clone()
    }

    /// Looks and tells the log, for ever.
    pub async fn run(self: Arc<Self>) {
        let mut log = Log::default();
        loop {
            let sentence = self.look().await;
            match log.decide(sentence.as_deref(), Instant::now()) {
                Some(Say::Waits) => tracing::warn!("{}", sentence.as_deref().unwrap_or_default()),
                Some(Say::Over) => tracing::info!("a majority is available: no longer waiting"),
                None => {}
            }
            self.sentence.send_replace(sentence);
            tokio::time::sleep(LOOK).await;
        }
    }

    async fn look(&self) -> Option<String> {
        // The own copy of the system shard is usable only while a majority confirms it.
        if self.planes.metadata.query_system_copy(&Query::ApplyVersion).is_some() {
            return None;
        }
        let addresses = |node| {
            self.operator
                .cluster()
                .map_or_else(Vec::new, |all| all.book().get(node))
        };
        let absent = absent(&self.operator.answers().await, addresses);
        Some(if absent.is_empty() {
            "waiting for a leader: all voters are reachable".to_owned()
        } else {
            format!("waiting for a majority: {}", absent.join("; "))
        })
    }
}

/// Who of those that vote in the system shard takes no part, each with the reason. Where nobody tells who votes, all nodes
/// count. Plain function.
#[must_use]
pub fn absent(
    answers: &BTreeMap<NodeId, Result<NodeStatus, WireError>>,
    addresses: impl Fn(NodeId) -> Vec<NodeAddress>,
) -> Vec<String> {
    let lines = answers.values().flatten().flat_map(|report| &report.shards.shards);
    let lines = lines.filter(|line| line.shard == ShardId::SYSTEM && !line.voters.is_empty());
    let voters = lines.max_by_key(|line| line.term).map(|line| line.voters.clone());
    let voters = voters.unwrap_or_else(|| answers.keys().copied().collect());
    let why = |node: &NodeId| match answers.get(node) {
        None => Some(format!("node {node} at no known address")),
        Some(Err(error)) => Some(error.at(&addresses(*node))),
        Some(Ok(report)) => {
            let why = report
                .shards
                .quarantine
                .as_ref()
                .or(report.shards.store_failed.as_ref());
            why.map(|why| format!("node {node} is not participating: {why}"))
        }
    };
    let mut absent: Vec<String> = voters.iter().filter_map(why).collect();
    let others = absent.len().saturating_sub(NAMED_MAX);
    if others > 0 {
        absent.truncate(NAMED_MAX);
        absent.push(format!("{others} other nodes"));
    }
    absent
}

/// What the log was told.
#[derive(Default)]
struct Log {
    waits_since: Option<Instant>,
    said: Option<(Instant, String)>,
}

#[derive(Debug, PartialEq, Eq)]
enum Say {
    Waits,
    Over,
}

impl Log {
    /// Whether it is time for a line.
    fn decide(&mut self, sentence: Option<&str>, now: Instant) -> Option<Say> {
        let Some(sentence) = sentence else {
            self.waits_since = None;
            return self.said.take().map(|_| Say::Over);
        };
        if now - *self.waits_since.get_or_insert(now) < PATIENCE {
            return None;
        }
        if let Some((at, before)) = &self.said {
            let pause = if before == sentence { REPEAT } else { PAUSE };
            if now - *at < pause {
                return None;
            }
        }
        self.said = Some((now, sentence.to_owned()));
        Some(Say::Waits)
    }
}

#[cfg(test)]
mod tests {
    use wire::status::{ShardRole, ShardStatus, ShardsStatus};

    use super::*;
    use crate::api::tests::Silent;

    fn report(node: u64, voters: &[u64]) -> NodeStatus {
        let line = ShardStatus {
            shard: ShardId::SYSTEM,
            role: ShardRole::Candidate,
            leader: None,
            term: 3,
            last_index: None,
            applied_index: None,
            purged_index: None,
            log_bytes: 0,
            voters: voters.iter().copied().map(NodeId).collect(),
            learners: Vec::new(),
            matched: Vec::new(),
            quorum_age_ms: None,
            fault: None,
        };
        NodeStatus {
            node: NodeId(node),
            address: at(node),
            now_ms: 0,
            started_ms: 0,
            watchers: 0,
            shards: ShardsStatus {
                node: NodeId(node),
                incarnation: String::new(),
                quarantine: None,
                store_failed: None,
                syncs: 0,
                synced_jobs: 0,
                clock_offsets_ms: Vec::new(),
                shards: vec![line],
            },
            devices: Vec::new(),
            work: Vec::new(),
        }
    }

    fn at(node: u64) -> NodeAddress {
        NodeAddress {
            wire: format!("10.0.0.{node}:7000"),
            blobs: format!("10.0.0.{node}:7001"),
        }
    }

    #[test]
    fn those_that_vote_and_are_away_are_named_with_their_address_and_the_reason() {
        let unreachable = |node: u64, why: &str| {
            let (node, reason) = (NodeId(node), format!("{}{why}", at(node).wire));
            (node, Err(WireError::Unreachable { node, reason }))
        };
        let late = (NodeId(5), "no response before the deadline".to_owned());
        let late = WireError::NoAnswer {
            node: late.0,
            reason: late.1,
        };
        let mut answers = BTreeMap::from([
            (NodeId(1), Ok(report(1, &[1, 2, 5, 9]))),
            unreachable(2, " is unreachable: Connection refused (os error 111)"),
            unreachable(3, " is unreachable: it has no vote"),
            (NodeId(5), Err(late)),
        ]);
        let said = |answers: &_| absent(answers, |node| vec![at(node.0)]);
        assert_eq!(
            said(&answers),
            [
                "node 2 at 10.0.0.2:7000 is unreachable: Connection refused (os error 111)",
                "node 5 at 10.0.0.5:7000 is unreachable: no response before the deadline",
                "node 9 at no known address",
            ]
        );
        answers.remove(&NodeId(1));
        assert_eq!(said(&answers).len(), 3, "nobody tells who votes");
        answers.extend((20..30).map(|node| unreachable(node, " is unreachable: away")));
        assert_eq!(said(&answers).len(), NAMED_MAX + 1);
        assert_eq!(said(&answers)[NAMED_MAX], "8 other nodes");
    }

    #[test]
    fn the_log_is_told_when_it_lasts_then_seldom_and_when_it_is_over() {
        let (mut log, begun) = (Log::default(), Instant::now());
        assert_eq!(log.decide(Some("a"), begun), None);
        assert_eq!(log.decide(None, begun), None, "an election");
        assert_eq!(log.decide(Some("a"), begun), None);
        assert_eq!(log.decide(Some("a"), begun + PATIENCE), Some(Say::Waits));
        assert_eq!(log.decide(Some("b"), begun + PATIENCE + PAUSE / 2), None);
        assert_eq!(log.decide(Some("a"), begun + PATIENCE + 2 * PAUSE), None);
        assert_eq!(log.decide(Some("b"), begun + PATIENCE + 2 * PAUSE), Some(Say::Waits));
        let later = begun + PATIENCE + 2 * PAUSE + REPEAT;
        assert_eq!(log.decide(Some("b"), later), Some(Say::Waits));
        assert_eq!(log.decide(None, later), Some(Say::Over));
        assert_eq!(log.decide(None, later), None);
    }

    #[tokio::test]
    async fn a_process_without_a_majority_says_for_whom_it_waits() {
        let planes = Planes {
            metadata: Arc::new(Silent),
            data: Arc::new(Silent),
        };
        let waiting = Waiting::new(planes, Arc::new(Silent));
        let said = "waiting for a majority: node 1 at no known address is unreachable: nobody answers";
        assert_eq!(waiting.look().await.as_deref(), Some(said));
    }
}
