//! All hosts and aggregates. They rarely change, so each process caches them.
//!
//! ```text
//! inventory    16 random bytes, rewritten by every entry that changes a host or an aggregate
//! ```
//! Each use of the cache reads this record first. Its version alone is not enough, because version numbers repeat after a
//! restore.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use ledger::LedgerError;
use store::RecordCondition;

use super::aggregates::{AGGREGATES, AGGREGATES_MAX};
use crate::entry::Entry;
use crate::rows::names::{self, Part};
use crate::rows::{Aggregate, Host, Stored, stored_rows};
use crate::schedule::{Amount, HostView};
use crate::service::{Compute, HOSTS_MAX};

const INVENTORY: &[u8] = b"inventory";

pub(crate) struct Inventory {
    stamp: Stored<Bytes>,
    /// Each host with its aggregates, by name.
    pub(crate) hosts: BTreeMap<String, (Arc<Host>, Vec<Arc<Aggregate>>)>,
    /// By id.
    pub(crate) aggregates: Vec<Arc<Aggregate>>,
}

impl Inventory {
    /// Makes the entry fail if a host or an aggregate has changed since this was read.
    pub(crate) fn guard(&self, entry: &mut Entry) {
        entry.check(INVENTORY.to_vec(), self.stamp.unchanged());
    }
}

impl Compute {
    pub(crate) async fn inventory(&self) -> Result<Arc<Inventory>, LedgerError> {
        let stamp = self.ledger.record(INVENTORY).await?.map(|record| Stored {
            version: record.version,
            row: record.value,
        });
        let stamp = stamp.unwrap_or_default();
        if let Some(cached) = self.inventory.lock().as_ref().filter(|cached| cached.stamp == stamp) {
            return Ok(cached.clone());
        }
        let records = self.ledger.all(names::HOSTS, HOSTS_MAX).await?;
        // Release 0.2 changes hosts without a new stamp, until their rows are hidden from it.
        let may_cache = !records.is_empty()
            && records
                .iter()
                .all(|(_, row)| ledger::hide_from_0_2(&row.value) == row.value);
        let rows = stored_rows::<Host>(&records)?.into_iter();
        let mut hosts: BTreeMap<_, _> = rows
            .map(|host| (host.row.name.clone(), (Arc::new(host.row), Vec::new())))
            .collect();
        let rows = stored_rows::<Aggregate>(&self.ledger.all(AGGREGATES, AGGREGATES_MAX).await?)?.into_iter();
        let aggregates: Vec<_> = rows.map(|aggregate| Arc::new(aggregate.row)).collect();
        for aggregate in &aggregates {
            for name in &aggregate.hosts {
                if let Some((_, member_of)) = hosts.get_mut(name) {
                    member_of.push(aggregate.clone());
                }
            }
        }
        let inventory = Arc::new(Inventory {
            stamp,
            hosts,
            aggregates,
        });
        *self.inventory.lock() = may_cache.then(|| inventory.clone());
        Ok(inventory)
    }

    /// Invalidates every process's cache. With `read`, the entry fails if the inventory has changed since then.
    pub(super) fn stamp_inventory(&self, entry: &mut Entry, read: Option<&Inventory>) {
        let expect = read.map_or(RecordCondition::Any, |read| read.stamp.unchanged());
        entry.put_bytes(
            INVENTORY.to_vec(),
            expect,
            Bytes::copy_from_slice(self.ledger.new_id().as_bytes()),
        );
    }

    /// The only way to write a host's row, whose format depends on the migration of the network records.
    pub(crate) async fn put_host(
        &self,
        entry: &mut Entry,
        expect: RecordCondition,
        row: &Host,
    ) -> Result<(), LedgerError> {
        self.stamp_inventory(entry, None);
        self.network.put_host_row(entry, &row.name, expect, row).await
    }

    /// All hosts, by name.
    pub(crate) async fn hosts(&self) -> Result<Vec<HostView>, LedgerError> {
        self.host_views(&*self.inventory().await?, &self.network.current().await?)
            .await
    }

    pub(crate) async fn host_views(
        &self,
        inventory: &Inventory,
        network: &network::State,
    ) -> Result<Vec<HostView>, LedgerError> {
        let counters = self.ledger.all(names::ROOMS, HOSTS_MAX * Part::ALL.len()).await?;
        let mut used: HashMap<&str, Amount> = HashMap::new();
        for (name, record) in &counters {
            if let Some((host, part)) = names::room_in(name) {
                *used.entry(host).or_default().part_mut(part) = record.count();
            }
        }
        let views = inventory.hosts.iter().map(|(name, (row, aggregates))| HostView {
            name: name.clone(),
            row: row.clone(),
            aggregates: aggregates.clone(),
            alive: !row.is_fenced() && self.contacts.lives(name),
            failed_projects: self.contacts.failed_projects(name),
            connections: network.host_features(name),
            most: row.room.map_or_else(Amount::default, Amount::within),
            used: used.get(name.as_str()).copied().unwrap_or_default(),
            placed: 0,
        });
        Ok(views.collect())
    }
}
