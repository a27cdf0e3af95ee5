//! The flavors that a cluster offers.
//!
//! ```text
//! flavor/ID    FlavorRow
//! flavors      -           written with every change, so that names stay unique
//! ```
//! Without `flavors` the catalog is [`FLAVORS`]. The first change stores those too, so a deleted one stays deleted.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ledger::{LedgerError, retry};
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use store::RecordCondition;

use super::{FLAVORS, Flavor};
use crate::Compute;
use crate::entry::Entry;
use crate::rows::stored_rows;

pub(crate) const FLAVORS_MAX: usize = 1000;
const ROWS: &[u8] = b"flavor/";
const REVISION: &[u8] = b"flavors";

/// By id.
pub(crate) type Catalog = BTreeMap<String, FlavorRow>;

/// A flavor with the fields that servers do not copy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct FlavorRow {
    pub(crate) flavor: Flavor,
    pub(crate) description: Option<String>,
    /// Only shown, as with Nova on libvirt.
    pub(crate) rxtx_factor: f64,
    pub(crate) is_public: bool,
    /// The projects that may use a private flavor.
    pub(crate) projects: BTreeSet<String>,
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: u64,
}

impl From<Flavor> for FlavorRow {
    fn from(flavor: Flavor) -> Self {
        Self {
            flavor,
            description: None,
            rxtx_factor: 1.0,
            is_public: true,
            projects: BTreeSet::new(),
            created_ms: 0,
            updated_ms: 0,
        }
    }
}

/// Nova's rule, without the ids that no URL can name.
pub(crate) fn is_id(id: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b". _-".contains(&byte);
    (1..=255).contains(&id.len())
        && id.bytes().all(is_allowed)
        && id.trim() == id
        && !["detail", ".", ".."].contains(&id)
}

fn record_name(id: &str) -> Vec<u8> {
    [ROWS, id.as_bytes()].concat()
}

fn by_id(rows: impl Iterator<Item = FlavorRow>) -> Catalog {
    rows.map(|row| (row.flavor.id.to_string(), row)).collect()
}

fn initial() -> Catalog {
    by_id(FLAVORS.iter().cloned().map(FlavorRow::from))
}

impl Compute {
    pub(crate) async fn flavor(&self, id: &str) -> Result<Option<FlavorRow>, LedgerError> {
        if !is_id(id) {
            return Ok(None);
        }
        if self.ledger.record(REVISION).await?.is_none() {
            return Ok(initial().remove(id));
        }
        Ok(self.ledger.get(&record_name(id)).await?.map(|stored| stored.row))
    }

    /// All flavors, and their revision if they are stored.
    pub(crate) async fn flavors(&self) -> Result<(Catalog, Option<u64>), LedgerError> {
        let Some(revision) = self.ledger.record(REVISION).await? else {
            return Ok((initial(), None));
        };
        let rows = stored_rows(&self.ledger.all(ROWS, FLAVORS_MAX).await?)?;
        Ok((by_id(rows.into_iter().map(|stored| stored.row)), Some(revision.version)))
    }

    /// Commits what `change` does to the catalog.
    pub(crate) async fn change_flavors<T>(
        &self,
        change: impl Fn(&mut Catalog) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        self.require_upgraded().await?;
        retry(|| async {
            let (before, revision) = self.flavors().await?;
            let mut after = before.clone();
            let result = change(&mut after)?;
            if after.values().any(|row| row.flavor.nic_feature().is_some()) {
                self.require_0_4().await?;
            }
            let stored = if revision.is_some() { before } else { Catalog::new() };
            let mut entry = Entry::default();
            let unchanged = revision.map_or(RecordCondition::Absent, RecordCondition::Version);
            entry.put_bytes(REVISION.to_vec(), unchanged, Bytes::new());
            for id in stored.keys().filter(|id| !after.contains_key(*id)) {
                entry.remove(record_name(id), RecordCondition::Any);
            }
            for (id, row) in after.iter().filter(|(id, row)| stored.get(*id) != Some(row)) {
                entry.put(record_name(id), RecordCondition::Any, row);
            }
            Ok(self.committed(entry).await?.then_some(result))
        })
        .await
    }
}
