//! The addresses of nodes: those in the configuration, and those that the nodes have recorded in the system shard.
//!
//! If the two differ, both are tried. The configured address comes first: after the whole cluster has moved, the records still
//! hold the old addresses, and the nodes must reach each other to correct them. But the address that last worked takes priority
//! over both, so that callers do not keep waiting on the old address of a computer that has moved. A wrong address is harmless,
//! because the peer must authenticate as the expected node.

use std::collections::BTreeMap;
use std::sync::Arc;

use ids::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// The two doors of a node, each `host:port`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeAddress {
    /// Raft and metadata calls.
    pub wire: String,
    /// Blob bodies.
    pub blobs: String,
}

/// Addresses by node, shared by everything that connects. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct AddressBook(Arc<watch::Sender<Entries>>);

type Entries = BTreeMap<NodeId, Entry>;

#[derive(Clone, Debug, Default)]
struct Entry {
    configured: Option<NodeAddress>,
    recorded: Option<NodeAddress>,
    /// Where it was reached last.
    reached: Option<NodeAddress>,
}

impl AddressBook {
    /// A book with these configured addresses.
    #[must_use]
    pub fn new(configured: impl IntoIterator<Item = (NodeId, NodeAddress)>) -> Self {
        let book = Self::default();
        configured
            .into_iter()
            .for_each(|(node, address)| book.set(node, address));
        book
    }

    /// Where a node may be reached, the likelier address first; none for an unknown node.
    #[must_use]
    pub fn get(&self, node: NodeId) -> Vec<NodeAddress> {
        let book = self.0.borrow();
        let Some(entry) = book.get(&node) else {
            return Vec::new();
        };
        let mut all: Vec<NodeAddress> = entry.configured.iter().chain(&entry.recorded).cloned().collect();
        all.dedup();
        all.sort_by_key(|address| entry.reached.as_ref() != Some(address));
        all
    }

    /// Enters or replaces a node's configured address.
    pub fn set(&self, node: NodeId, address: NodeAddress) {
        self.0
            .send_modify(|book| book.entry(node).or_default().configured = Some(address));
    }

    /// Notes what a node has recorded about itself.
    pub fn record(&self, node: NodeId, address: NodeAddress) {
        self.0.send_if_modified(|book| {
            let before = book.entry(node).or_default().recorded.replace(address);
            before != book[&node].recorded
        });
    }

    /// Notes that a node was reached under one of its addresses.
    pub(crate) fn reached(&self, node: NodeId, address: &NodeAddress) {
        self.0.send_if_modified(|book| {
            if let Some(entry) = book.get_mut(&node) {
                entry.reached = Some(address.clone());
            }
            false
        });
    }

    /// Strikes a node that was removed from the cluster, also when it is configured still.
    pub fn forget(&self, node: NodeId) {
        self.0.send_if_modified(|book| book.remove(&node).is_some());
    }

    /// All known nodes, by id.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeId> {
        self.0.borrow().keys().copied().collect()
    }

    /// What the nodes have recorded about themselves, as soon as that is not what is `known`.
    pub async fn news(&self, known: &BTreeMap<NodeId, NodeAddress>) -> BTreeMap<NodeId, NodeAddress> {
        let mut changes = self.0.subscribe();
        let book = changes.wait_for(|book| recorded(book) != *known).await;
        recorded(&book.expect("the sender lives as long as this book"))
    }
}

fn recorded(book: &Entries) -> BTreeMap<NodeId, NodeAddress> {
    let recorded = |(node, entry): (&NodeId, &Entry)| Some((*node, entry.recorded.clone()?));
    book.iter().filter_map(recorded).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> NodeAddress {
        NodeAddress {
            wire: text.into(),
            blobs: text.into(),
        }
    }

    #[test]
    fn a_record_adds_a_second_address_and_never_replaces_the_configured_one() {
        let (one, two) = (NodeId(1), NodeId(2));
        let book = AddressBook::new([(one, at("new"))]);
        book.record(one, at("old"));
        book.record(two, at("only"));
        assert_eq!(book.get(one), [at("new"), at("old")]);
        assert_eq!(book.get(two), [at("only")]);
        book.record(one, at("new"));
        assert_eq!(book.get(one), [at("new")]);
        assert_eq!(book.nodes(), [one, two]);
        assert!(book.get(NodeId(3)).is_empty());
        book.forget(one);
        assert_eq!((book.nodes(), book.get(one).len()), (vec![two], 0));
    }
    /// Each connection to a machine that had moved waited for its old address first.
    #[test]
    fn the_address_under_which_a_node_was_reached_last_is_tried_first() {
        let node = NodeId(1);
        let book = AddressBook::new([(node, at("old"))]);
        book.record(node, at("new"));
        book.reached(node, &at("new"));
        assert_eq!(book.get(node), [at("new"), at("old")]);
        book.record(node, at("newest"));
        assert_eq!(book.get(node), [at("old"), at("newest")]);
    }

    #[tokio::test]
    async fn what_nodes_record_is_told_once_it_differs() {
        let (one, two) = (NodeId(1), NodeId(2));
        let book = AddressBook::new([(one, at("configured"))]);
        let told = tokio::spawn({
            let book = book.clone();
            async move { book.news(&BTreeMap::new()).await }
        });
        tokio::task::yield_now().await;
        book.set(two, at("configured"));
        book.record(two, at("new"));
        assert_eq!(told.await.unwrap(), BTreeMap::from([(two, at("new"))]));
        book.forget(two);
        assert!(book.news(&BTreeMap::from([(two, at("new"))])).await.is_empty());
    }
}
