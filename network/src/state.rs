//! All network records at one moment, with an index. Copies share their memory, so a copy costs nothing.

use rpds::{RedBlackTreeMapSync as Map, RedBlackTreeSetSync as Set};
use uuid::Uuid;

use crate::rows::{FloatingIp, Key, Kind, Network, Port, Resource, Row, Rule, Subnet};

/// An estimate of the memory for one entry of the index.
const INDEX_ENTRY_BYTES: usize = 160;

/// All network records at one moment.
#[derive(Clone, Default)]
pub struct State {
    /// Identifies the log entry that led to this state.
    pub(crate) id: Uuid,
    /// The number of journal slots that were ever written.
    pub(crate) sequence: u64,
    /// The records still have the format of release 0.2.
    pub(crate) legacy: bool,
    /// An estimate of its memory.
    pub(crate) bytes: usize,
    rows: Map<Uuid, Row>,
    index: Set<(Key, Kind, Uuid)>,
    usage: Map<(String, Kind), u64>,
    /// The `id` of the last change for each project and host. A host's plan is computed again only if one of its own differs.
    stamps: Map<Key, Uuid>,
}

impl State {
    /// Whether release 0.2 is locked out of the records.
    pub fn is_migrated(&self) -> bool {
        !self.legacy
    }

    /// A resource by its id.
    pub fn get<T: Resource>(&self, id: Uuid) -> Option<&T> {
        self.row(id).and_then(T::of)
    }

    pub(crate) fn row(&self, id: Uuid) -> Option<&Row> {
        self.rows.get(&id)
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = &Row> {
        self.rows.values()
    }

    /// In the order of their ids.
    pub(crate) fn ids(&self, key: Key, kind: Kind) -> impl Iterator<Item = Uuid> {
        self.ids_from(key, kind, Uuid::nil())
    }

    pub(crate) fn ids_from(&self, key: Key, kind: Kind, first: Uuid) -> impl Iterator<Item = Uuid> {
        let range = (key.clone(), kind, first)..=(key, kind, Uuid::max());
        self.index.range(range).map(|(_, _, id)| *id)
    }

    pub(crate) fn find<T: Resource>(&self, key: Key) -> impl Iterator<Item = &T> {
        self.ids(key, T::KIND).filter_map(|id| self.get(id))
    }

    /// The resources of one kind that refer to a resource or server.
    pub(crate) fn using<T: Resource>(&self, id: Uuid) -> impl Iterator<Item = &T> {
        self.find(Key::Uses(id))
    }

    pub(crate) fn has<T: Resource>(&self, key: Key) -> bool {
        self.ids(key, T::KIND).next().is_some()
    }

    /// The subnets of a network, the oldest first.
    pub fn subnets(&self, network: Uuid) -> Vec<&Subnet> {
        let mut subnets: Vec<&Subnet> = self.using(network).collect();
        subnets.sort_by_key(|subnet| subnet.base.created_ms);
        subnets
    }

    /// The same without IPv6.
    pub fn ipv4_subnets(&self, network: Uuid) -> Vec<&Subnet> {
        self.subnets(network)
            .into_iter()
            .filter(|subnet| !subnet.is_ipv6())
            .collect()
    }

    /// The rules of a group.
    pub fn rules(&self, group: Uuid) -> impl Iterator<Item = &Rule> {
        self.using::<Rule>(group).filter(move |rule| rule.group == group)
    }

    /// The floating IPs of a port or router.
    pub fn floating_ips(&self, of: Uuid) -> impl Iterator<Item = &FloatingIp> {
        self.using(of)
    }

    /// All floating IPs.
    pub fn holdings(&self) -> Vec<ledger::Holding> {
        self.rows().filter_map(Row::holding).collect()
    }

    pub(crate) fn usage(&self, project: &str, kind: Kind) -> u64 {
        self.usage.get(&(project.to_owned(), kind)).copied().unwrap_or(0)
    }

    pub(crate) fn total(&self, kind: Kind) -> u64 {
        self.usage
            .iter()
            .filter(|((_, its), _)| *its == kind)
            .map(|(_, count)| count)
            .sum()
    }

    pub(crate) fn stamp(&self, key: &Key) -> Option<Uuid> {
        self.stamps.get(key).copied()
    }

    /// Replaces or removes a row.
    pub(crate) fn set(&mut self, id: Uuid, row: Option<Row>) {
        if let Some(old) = self.rows.get(&id).cloned() {
            self.account(&old, false);
            self.rows.remove_mut(&id);
        }
        if let Some(row) = row {
            self.account(&row, true);
            self.rows.insert_mut(id, row);
        }
    }

    fn account(&mut self, row: &Row, is_added: bool) {
        let (base, kind, keys) = (row.base(), row.kind(), row.keys());
        let bytes = ledger::encode(row).len() + keys.len() * INDEX_ENTRY_BYTES;
        self.bytes = if is_added {
            self.bytes + bytes
        } else {
            self.bytes - bytes
        };
        if let Some(kind) = row.quota() {
            let before = self.usage(&base.project, kind);
            self.usage.insert_mut(
                (base.project.clone(), kind),
                if is_added { before + 1 } else { before - 1 },
            );
        }
        for key in keys {
            if matches!(key, Key::Project(_) | Key::Host(_)) {
                self.stamps.insert_mut(key.clone(), self.id);
            }
            if is_added {
                self.index.insert_mut((key, kind, base.id));
            } else {
                self.index.remove_mut(&(key, kind, base.id));
            }
        }
        // A network's ports and subnets may belong to other projects.
        if let Row::Port(Port { network, .. }) | Row::Subnet(Subnet { network, .. }) = row
            && let Some(owner) = self
                .get::<Network>(*network)
                .map(|network| network.base.project.clone())
        {
            self.stamps.insert_mut(Key::Project(owner), self.id);
        }
    }
}
