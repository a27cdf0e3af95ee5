//! Saves the nodes' last known addresses in a file next to the configuration. This lets a process find the cluster when the
//! configured list is out of date, even while the only listed node that has kept its address is down.
//!
//! ```text
//! file NODE.addresses next to NODE.toml = JSON of `AddressNote`:
//! {"version":1,"cluster":"000102030405060708090a0b0c0d0e0f","nodes":[{"id":2,"wire":"b:7000","blobs":"b:7001"}],
//!  "founders":[1,2,3]}
//! ```
//! For a storage node, the file also records the cluster's initial voters (the founders) as of the node's first start. After a
//! founder is removed, the lowest ids in the configuration are different nodes. Enough of them may never have been members of
//! some shard, and they would then bootstrap a duplicate of that shard.
//!
//! If a saved address differs from the configured one, both are tried ([`AddressBook`] defines the order). The file is written
//! as a whole, and only when it changes. If it is missing, unreadable or from another cluster, the addresses and founders come
//! from the configuration. Later versions only add keys.
//!
//! Knows: one file. Must not know: how nodes are reached, or how a cluster is bootstrapped.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clock::threads;
use halo_admin::address_note::{AddressNote, NotedNode};
use halo_config::ClusterSection;
use ids::{ClusterId, NodeId};
use node::backends::{Folders, SystemFolders, has_own_file_system};
use wire::{AddressBook, NodeAddress};

/// The version of the file.
const FORMAT: u32 = 1;
/// The pause after a change: others often come with it.
const SETTLES_WITHIN: Duration = Duration::from_secs(1);

/// What a process remembers of where the nodes are.
pub(super) struct LearnedAddresses {
    path: PathBuf,
    cluster: ClusterId,
    /// As the file has them.
    noted: BTreeMap<NodeId, NodeAddress>,
    founders: Option<BTreeSet<NodeId>>,
    /// The file does not have the founders yet.
    is_due: bool,
}

impl LearnedAddresses {
    /// Reads the file beside a configuration.
    ///
    /// # Errors
    /// When the current folder is gone.
    pub(super) fn beside(configuration: &Path, cluster: ClusterId) -> anyhow::Result<Self> {
        let path = AddressNote::path_beside(&std::path::absolute(configuration)?);
        let note = match AddressNote::read(&path, cluster) {
            Ok(note) => note,
            Err(error) => {
                tracing::warn!(
                    path = %path.display(),
                    %error,
                    "cannot read the saved node addresses: starting with those in the configuration"
                );
                None
            }
        };
        let (nodes, founders) = note.map(|note| (note.nodes, note.founders)).unwrap_or_default();
        Ok(Self {
            path,
            cluster,
            noted: nodes.into_iter().map(|node| (NodeId(node.id), node.address)).collect(),
            founders,
            is_due: false,
        })
    }

    /// The founders of the cluster, as they were when this node ran first; else the `configured` ones, which are noted before
    /// anything is founded. A node that `has_run` without a note of its own (`is_noted`) was born under release 0.1: what
    /// there is was founded long ago, and today's list may name others.
    pub(super) async fn founders(
        &mut self,
        has_run: bool,
        is_noted: bool,
        configured: BTreeSet<NodeId>,
    ) -> BTreeSet<NodeId> {
        if let Some(founders) = self.founders.clone().filter(|_| has_run) {
            return founders;
        }
        let founders = if has_run && !is_noted {
            BTreeSet::new()
        } else {
            configured
        };
        if self.founders.as_ref() != Some(&founders) {
            self.founders = Some(founders.clone());
            // Tried again, and complained of, while the process runs.
            self.is_due = self.write().await.is_err();
        }
        founders
    }

    /// A new book, with the configuration's addresses and these.
    pub(super) fn book(&self, section: &ClusterSection) -> AddressBook {
        let book = section.address_book();
        for (node, address) in &self.noted {
            book.record(*node, address.clone());
        }
        book
    }

    /// Keeps the file as what the nodes record in `book`, for ever.
    pub(super) async fn keep(&mut self, book: AddressBook) {
        let mut warned = false;
        loop {
            if !std::mem::take(&mut self.is_due) {
                book.news(&self.noted).await;
                tokio::time::sleep(SETTLES_WITHIN).await;
                self.noted = book.news(&self.noted).await;
            }
            let Err(error) = self.write().await else { continue };
            if !std::mem::replace(&mut warned, true) {
                tracing::warn!(
                    path = %self.path.display(),
                    %error,
                    "cannot save node addresses next to the configuration file: keep its node list up to date, or \
                     make that folder writable for the service account"
                );
            }
        }
    }

    async fn write(&self) -> std::io::Result<()> {
        let nodes = self.noted.iter().map(|(node, address)| NotedNode {
            id: node.0,
            address: address.clone(),
        });
        let note = AddressNote {
            version: FORMAT,
            cluster: self.cluster.to_string(),
            nodes: nodes.collect(),
            founders: self.founders.clone(),
        };
        let (path, bytes) = (self.path.clone(), serde_json::to_vec(&note)?);
        let write = move || SystemFolders(has_own_file_system).replace(&path, &bytes);
        threads::blocking(write).await.map_err(std::io::Error::other)?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: ClusterId = ClusterId(7);

    fn at(host: &str) -> NodeAddress {
        NodeAddress {
            wire: format!("{host}:7000"),
            blobs: format!("{host}:7001"),
        }
    }

    fn noted(configuration: &Path, cluster: ClusterId) -> BTreeMap<NodeId, NodeAddress> {
        let learned = LearnedAddresses::beside(configuration, cluster);
        learned.expect("a folder").noted
    }

    #[tokio::test(start_paused = true)]
    async fn a_restarted_process_knows_the_addresses_that_it_has_learned() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let configuration = folder.path().join("node.toml");
        let file = folder.path().join("node.addresses");
        std::fs::write(&file, "{damaged").expect("written");
        let learned = LearnedAddresses::beside(&configuration, CLUSTER).expect("damage is no error");
        let book = AddressBook::new([(NodeId(1), at("a"))]);
        let (mut learned, watched) = (learned, book.clone());
        let keeping = tokio::spawn(async move { learned.keep(watched).await });
        let wanted = BTreeMap::from([(NodeId(1), at("moved")), (NodeId(4), at("d"))]);
        for (node, address) in &wanted {
            book.record(*node, address.clone());
        }
        while noted(&configuration, CLUSTER) != wanted {
            tokio::time::sleep(SETTLES_WITHIN).await;
        }
        keeping.abort();
        let text = std::fs::read_to_string(&file).expect("written");
        let begins =
            r#"{"version":1,"cluster":"00000000000000000000000000000007","nodes":[{"id":1,"wire":"moved:7000","#;
        assert!(text.starts_with(begins), "{text}");
        assert!(noted(&configuration, ClusterId(8)).is_empty(), "of another cluster");
    }

    /// Nodes 3, 4 and 5 founded a shard for the second time once 1 and 2 were removed.
    #[tokio::test(start_paused = true)]
    async fn dur_5_founders_are_those_of_a_nodes_first_start_whatever_its_list_says_later() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let configuration = folder.path().join("node.toml");
        let learned = || LearnedAddresses::beside(&configuration, CLUSTER).expect("a folder");
        let of = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        assert_eq!(learned().founders(false, false, of(&[1, 2, 3])).await, of(&[1, 2, 3]));
        let later = of(&[3, 4, 5]);
        // Also after a start that was cut before anything else was noted.
        assert_eq!(learned().founders(true, false, later.clone()).await, of(&[1, 2, 3]));
        assert_eq!(
            learned().founders(false, true, later.clone()).await,
            later,
            "all begins anew"
        );
    }

    /// Its list may have changed under that release, which noted neither founders nor that the node is in use.
    #[tokio::test(start_paused = true)]
    async fn dur_5_a_node_of_release_0_1_founds_nothing() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let learned = || LearnedAddresses::beside(&folder.path().join("node.toml"), CLUSTER).expect("a folder");
        let listed = BTreeSet::from([3, 4, 5].map(NodeId));
        assert!(learned().founders(true, false, listed.clone()).await.is_empty());
        assert!(
            learned().founders(true, true, listed.clone()).await.is_empty(),
            "nor later"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_folder_that_takes_no_file_stops_nothing() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        std::fs::create_dir(folder.path().join("node.addresses")).expect("made");
        let mut learned = LearnedAddresses::beside(&folder.path().join("node.toml"), CLUSTER).expect("no error");
        let book = AddressBook::default();
        book.record(NodeId(1), at("a"));
        let kept = tokio::time::timeout(10 * SETTLES_WITHIN, learned.keep(book)).await;
        assert!(kept.is_err(), "it goes on");
    }
}
