//! Polls the status of other nodes, so that writes avoid a full or read-only device before they fail on it, and a node
//! that has recovered is used again without a request having to probe it first.
//!
//! A round asks a few nodes in turn, a few with refusing devices, and those that have failed, so that its cost does not grow
//! with a healthy cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use blobs::DeviceState;
use bytes::Bytes;
use ids::NodeId;
use wire::calls::decode;
use wire::status::NodeStatus;
use wire::{AddressBook, CallKind, Channel, SharedCaller};

use super::hints::Hints;

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_secs(3);
/// How long a node may take to say how it is.
const DEADLINE: Duration = Duration::from_secs(2);

/// Nodes that a round asks, of all and of those with refusing devices.
const ASKED_MAX: usize = 5;

/// Where it asks, and what it learns.
#[derive(Clone)]
pub(super) struct Health {
    pub(super) caller: SharedCaller,
    pub(super) book: AddressBook,
    pub(super) hints: Arc<Hints>,
    /// The own node, which needs no asking.
    pub(super) local: Option<NodeId>,
}

impl Health {
    /// Asks until the task is dropped.
    pub(super) async fn run(self) {
        // Processes begin at different nodes.
        let mut round = usize::try_from(self.local.map_or(0, |node| node.0 % 1000)).unwrap_or_default();
        let mut refusing = BTreeSet::new();
        loop {
            tokio::time::sleep(PAUSE).await;
            let mut others = self.book.nodes();
            others.retain(|node| Some(*node) != self.local);
            let failed = others.iter().copied().filter(|node| self.hints.node_has_failed(*node));
            let full: Vec<NodeId> = others.iter().copied().filter(|node| refusing.contains(node)).collect();
            let asked: BTreeSet<NodeId> = in_turn(&others, round)
                .chain(in_turn(&full, round))
                .chain(failed)
                .collect();
            let looks = asked.into_iter().map(async |node| (node, self.look(node).await));
            for (node, refuses) in futures::future::join_all(looks).await {
                _ = if refuses {
                    refusing.insert(node)
                } else {
                    refusing.remove(&node)
                };
            }
            round = (round + 1) % 1_000_000;
        }
    }

    /// Whether the node has a device that refuses writes.
    async fn look(&self, node: NodeId) -> bool {
        let asked = self
            .caller
            .call(node, Channel::Metadata, CallKind::NodeStatus, Bytes::new(), DEADLINE)
            .await;
        let status = match asked.map(|body| decode::<NodeStatus>(&body)) {
            Ok(Ok(status)) => status,
            Err(error) if error.is_unsent() => {
                self.hints.node_failed(node);
                return false;
            }
            // Slow, busy or of another release is not down.
            Ok(Err(_)) | Err(_) => return false,
        };
        self.hints.node_answered(node);
        let mut refuses = false;
        for device in status.devices {
            match device.usage {
                Ok(usage) if usage.state == DeviceState::Ok && !usage.is_full() => {
                    self.hints.device_took(device.device);
                }
                _ => {
                    self.hints.device_refused(device.device);
                    refuses = true;
                }
            }
        }
        refuses
    }
}

fn in_turn(nodes: &[NodeId], round: usize) -> impl Iterator<Item = NodeId> {
    let first = round * ASKED_MAX % nodes.len().max(1);
    nodes
        .iter()
        .copied()
        .cycle()
        .skip(first)
        .take(ASKED_MAX.min(nodes.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_asks_few_nodes_and_the_rounds_ask_all() {
        for count in [0_usize, 2, 5, 6, 99] {
            let nodes: Vec<NodeId> = (1..=count as u64).map(NodeId).collect();
            let rounds = || (7..7 + count.div_ceil(ASKED_MAX)).map(|round| in_turn(&nodes, round));
            assert!(rounds().all(|round| round.count() == count.min(ASKED_MAX)));
            assert_eq!(rounds().flatten().collect::<BTreeSet<_>>().len(), count);
        }
    }
}
