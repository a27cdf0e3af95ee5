//! Polls the status of every other node, so that writes avoid a full or read-only device before they fail on it, and a node
//! that has recovered is used again without a request having to probe it first.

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
        loop {
            tokio::time::sleep(PAUSE).await;
            let others = self.book.nodes().into_iter().filter(|node| Some(*node) != self.local);
            futures::future::join_all(others.map(|node| self.look(node))).await;
        }
    }

    async fn look(&self, node: NodeId) {
        let asked = self
            .caller
            .call(node, Channel::Metadata, CallKind::NodeStatus, Bytes::new(), DEADLINE)
            .await;
        let status = match asked.map(|body| decode::<NodeStatus>(&body)) {
            Ok(Ok(status)) => status,
            Err(error) if error.is_unsent() => return self.hints.node_failed(node),
            // Slow, busy or of another release is not down.
            Ok(Err(_)) | Err(_) => return,
        };
        self.hints.node_answered(node);
        for device in status.devices {
            match device.usage {
                Ok(usage) if usage.state == DeviceState::Ok && !usage.is_full() => {
                    self.hints.device_took(device.device);
                }
                _ => self.hints.device_refused(device.device),
            }
        }
    }
}
