//! Tells each replica the stores of the other members, before it can count their votes (DUR-5).
//!
//! Followers talk only to their leader, so two of them may never have met. If one is then replaced by an empty computer, the other
//! would accept the new store's vote, and could win without entries that the former store had acknowledged. So a leader names the
//! members' stores with all entries and snapshots, and the receiver registers those that it lacks before Raft gets the message.
//!
//! Knows: membership entries, `peers`. Must not know: how a store is replaced (`renewal`).

use std::sync::Arc;

use ids::NodeId;
use openraft::{EmptyNode, EntryPayload};
use serde::Serialize;

use super::envelope::{Introduction, Request, Stores};
use super::node_parts::Node;
use super::types::{Entry, Membership};
use crate::shard::StoreFailed;

/// A message, and the introduction for its trailer.
#[derive(Serialize)]
pub(super) struct Introducing<'a, M> {
    message: &'a M,
    #[serde(skip)]
    introduction: Introduction,
}

impl<M: Request> Request for Introducing<'_, M> {
    fn introduction(&self) -> Introduction {
        self.introduction.clone()
    }
}

/// The member lists among `entries`.
pub(super) fn member_lists(entries: &[Entry]) -> impl Iterator<Item = &openraft::Membership<u64, EmptyNode>> {
    entries.iter().filter_map(|entry| match &entry.payload {
        EntryPayload::Membership(members) => Some(members),
        _ => None,
    })
}

impl Node {
    /// Names the stores of the `applied` members and of later ones among `entries`. Former members are left out: this node
    /// may have missed the replacement of their stores, and the receiver starts no election by an outdated list (`departure`).
    pub(super) fn introducing<'a, M>(
        &self,
        message: &'a M,
        applied: Option<&Membership>,
        entries: &[Entry],
    ) -> Introducing<'a, M> {
        let listed_at = applied.and_then(|applied| *applied.log_id());
        let later = &entries[entries.partition_point(|entry| Some(entry.log_id) <= listed_at)..];
        let lists = applied
            .map(Membership::membership)
            .into_iter()
            .chain(member_lists(later));
        let members = lists.flat_map(|list| list.nodes().map(|(id, _)| NodeId(*id)));
        let stores = self.peers.stores_of(&members.collect()).into_iter();
        let stores = stores.filter_map(|(node, store)| Some((node, store?))).collect();
        Introducing {
            message,
            introduction: Introduction { listed_at, stores },
        }
    }

    /// Registers the stores of those nodes that have none registered here.
    pub(super) async fn register(self: &Arc<Self>, mut stores: Stores) -> Result<(), StoreFailed> {
        stores.retain(|node, _| *node != self.identity.node && self.peers.incarnation(*node).is_none());
        if stores.is_empty() {
            return Ok(());
        }
        // In a task of its own, because a slow sync outlasts the request, and would outlast each retry too.
        let node = Arc::clone(self);
        let registered = tokio::spawn(async move { node.peers.register(stores).await }).await;
        registered.map_err(|error| StoreFailed {
            doing: "registering the members' stores",
            reason: error.to_string(),
        })?
    }
}
