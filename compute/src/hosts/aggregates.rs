//! Changes of aggregates. Each one depends on the whole inventory, so names stay unique and a host has one zone.
//!
//! ```text
//! aggregate/ID     Aggregate   ID has 16 hexadecimal digits
//! aggregate-ids    counter     the highest id so far
//! ```

use ledger::retry;
use openstack::Refusal;
use store::RecordCondition;

use super::Inventory;
use crate::entry::Entry;
use crate::rows::names::{self, Part};
use crate::rows::{Aggregate, DEFAULT_ZONE};
use crate::service::Compute;

pub(super) const AGGREGATES: &[u8] = b"aggregate/";
const IDS: &[u8] = b"aggregate-ids";
pub(super) const AGGREGATES_MAX: usize = 1000;
/// A change of zone checks each host in one entry.
const MEMBERS_MAX: usize = 2000;
const METADATA_MAX: usize = 128;

fn record_name(id: u64) -> Vec<u8> {
    [AGGREGATES, format!("{id:016x}").as_bytes()].concat()
}

impl Inventory {
    pub(crate) fn aggregate(&self, id: u64) -> Result<&Aggregate, Refusal> {
        let found = self.aggregates.iter().find(|aggregate| aggregate.id == id);
        found
            .map(AsRef::as_ref)
            .ok_or_else(|| Refusal::NotFound(format!("Aggregate {id} could not be found.")))
    }

    pub(super) fn leave_aggregates(&self, entry: &mut Entry, host: &str) {
        for aggregate in self
            .aggregates
            .iter()
            .filter(|aggregate| aggregate.hosts.contains(host))
        {
            let mut after = Aggregate::clone(aggregate);
            after.hosts.remove(host);
            entry.put(record_name(after.id), RecordCondition::Any, &after);
        }
    }

    /// Checks a change, and returns the hosts that it moves to another zone.
    fn check<'a>(&self, before: &'a Aggregate, after: &'a Aggregate) -> Result<Vec<&'a str>, Refusal> {
        if self
            .aggregates
            .iter()
            .any(|other| other.id != after.id && other.name == after.name)
        {
            return Err(Refusal::Conflict(format!("Aggregate {} already exists.", after.name)));
        }
        if after.hosts.len() > MEMBERS_MAX || after.metadata.len() > METADATA_MAX {
            return Err(Refusal::BadRequest(format!(
                "An aggregate can have at most {MEMBERS_MAX} hosts and {METADATA_MAX} metadata items."
            )));
        }
        let mut moved = Vec::new();
        for host in before.hosts.union(&after.hosts) {
            let Some((_, member_of)) = self.hosts.get(host) else {
                return Err(Refusal::NotFound(format!("Compute host {host} could not be found.")));
            };
            let zone = |aggregate: &'a Aggregate| aggregate.zone().filter(|_| aggregate.hosts.contains(host));
            let mut others = member_of.iter().filter(|other| other.id != after.id);
            match others.find_map(|other| other.zone()) {
                Some(other) if zone(after).is_some_and(|zone| zone != other) => {
                    let why = format!("Host {host} is already in the availability zone {other}.");
                    return Err(zone_refusal(before, after, why));
                }
                None if zone(before).unwrap_or(DEFAULT_ZONE) != zone(after).unwrap_or(DEFAULT_ZONE) => {
                    moved.push(host.as_str())
                }
                _ => {}
            }
        }
        Ok(moved)
    }
}

/// Nova's status depends on the kind of request.
fn zone_refusal(before: &Aggregate, after: &Aggregate, why: String) -> Refusal {
    match before.hosts == after.hosts {
        true => Refusal::BadRequest(why),
        false => Refusal::Conflict(why),
    }
}

impl Compute {
    /// Changes an aggregate, or creates one if there is no `id`.
    pub(crate) async fn write_aggregate(
        &self,
        id: Option<u64>,
        change: impl Fn(&mut Aggregate) -> Result<(), Refusal>,
    ) -> Result<Aggregate, Refusal> {
        self.require_upgraded().await?;
        retry(|| async {
            let (inventory, mut entry) = (self.inventory().await?, Entry::default());
            let before = match id {
                Some(id) => inventory.aggregate(id)?.clone(),
                None => self.new_aggregate(&inventory, &mut entry).await?,
            };
            let mut after = before.clone();
            after.updated_ms = id.map(|_| self.ledger.now_ms());
            change(&mut after)?;
            for host in inventory.check(&before, &after)? {
                let vcpus = names::room(host, Part::Vcpus);
                if self.ledger.count(&vcpus).await? > 0 {
                    let why = format!("Host {host} has servers, so its availability zone cannot change.");
                    return Err(zone_refusal(&before, &after, why));
                }
                entry.check(vcpus, RecordCondition::Absent);
            }
            entry.put(record_name(after.id), RecordCondition::Any, &after);
            self.stamp_inventory(&mut entry, Some(&inventory));
            Ok(self.committed(entry).await?.then_some(after))
        })
        .await
    }

    async fn new_aggregate(&self, inventory: &Inventory, entry: &mut Entry) -> Result<Aggregate, Refusal> {
        if inventory.aggregates.len() >= AGGREGATES_MAX {
            return Err(Refusal::Conflict(format!(
                "There are already {AGGREGATES_MAX} aggregates; delete one first."
            )));
        }
        entry.count(IDS.to_vec(), 1, None);
        Ok(Aggregate {
            id: self.ledger.count(IDS).await? + 1,
            uuid: self.ledger.new_id(),
            created_ms: self.ledger.now_ms(),
            ..Aggregate::default()
        })
    }

    /// Returns its name.
    pub(crate) async fn delete_aggregate(&self, id: u64) -> Result<String, Refusal> {
        self.require_upgraded().await?;
        retry(|| async {
            let (inventory, mut entry) = (self.inventory().await?, Entry::default());
            let Aggregate { name, hosts, .. } = inventory.aggregate(id)?;
            if !hosts.is_empty() {
                return Err(Refusal::BadRequest(format!(
                    "Aggregate {name} is not empty; remove its hosts first."
                )));
            }
            entry.remove(record_name(id), RecordCondition::Any);
            self.stamp_inventory(&mut entry, Some(&inventory));
            if self.committed(entry).await? {
                return Ok(Some(name.clone()));
            }
            Ok(None)
        })
        .await
    }
}
