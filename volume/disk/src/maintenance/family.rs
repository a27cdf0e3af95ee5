//! The disks of a family, as of one version of its record.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use ledger::{Stored, retry};
use store::RecordChange;

use super::{SCAN, last_id, last_number, scan_all};
use crate::pool::Pool;
use crate::records::{DiskRecord, FamilyRecord, Layer, check, encode, put, stored};
use crate::{DiskError, names};

pub(super) struct Family {
    pub(super) id: u128,
    pub(super) record: Stored<FamilyRecord>,
    pub(super) disks: BTreeMap<u128, Stored<DiskRecord>>,
    /// The layers that take writes. Only maintenance changes the others.
    pub(super) writable: BTreeSet<Layer>,
}

impl Family {
    pub(super) async fn load(pool: &Pool, id: u128) -> Result<Self, DiskError> {
        retry(|| async {
            let [before] = pool.get([names::family(id)]).await?;
            let records = scan_all(pool, &names::prefix(names::DISK, id)).await?;
            let [after] = pool.get([names::family(id)]).await?;
            if before != after {
                return Ok(None);
            }
            let mut disks = BTreeMap::new();
            for (name, record) in records {
                disks.insert(last_id(&name)?, stored::<DiskRecord>(Some(record))?);
            }
            let writable = disks.values().filter(|disk| !disk.row.snapshot);
            Ok(Some(Self {
                id,
                record: stored(after)?,
                writable: writable.map(|disk| disk.row.chain[0]).collect(),
                disks,
            }))
        })
        .await
    }

    pub(super) fn chains(&self) -> impl Iterator<Item = &[Layer]> {
        self.disks.values().map(|disk| disk.row.chain.as_slice())
    }

    /// The one layer of a family that never had a snapshot or clone.
    pub(super) fn only_layer(&self) -> Option<Layer> {
        let (disk, number) = (self.id, 1);
        self.writable.get(&Layer { disk, number }).copied()
    }

    pub(super) fn check_unchanged(&self) -> RecordChange {
        check(names::family(self.id), self.record.unchanged())
    }
}

/// Part of every commit that removes a disk or changes a chain.
pub(super) fn rewrite(id: u128, record: &Stored<FamilyRecord>) -> RecordChange {
    put(names::family(id), record.unchanged(), encode(&record.row))
}

/// Lists the pages that have a version in some layers of a disk.
pub(super) struct LayerPages {
    prefix: Vec<u8>,
    after: Vec<u8>,
    last: Vec<u8>,
}

impl LayerPages {
    pub(super) fn new(family: u128, disk: u128, layers: RangeInclusive<u64>) -> Self {
        let index = |number, page| names::index(family, Layer { disk, number }, page);
        let mut after = index(*layers.start(), 0);
        after.pop();
        Self {
            prefix: names::prefix(names::INDEX, family),
            after,
            last: index(*layers.end(), u64::MAX),
        }
    }

    /// Some more pages, ascending. A page may come again in a later call.
    pub(super) async fn next(&mut self, pool: &Pool) -> Result<Option<Vec<u64>>, DiskError> {
        let (records, _) = pool.scan(&self.prefix, Some(&self.after), SCAN).await?;
        let mut pages = BTreeSet::new();
        for (name, _) in records.into_iter().filter(|(name, _)| *name <= self.last) {
            pages.insert(last_number(&name)?);
            self.after = name;
        }
        Ok((!pages.is_empty()).then(|| pages.into_iter().collect()))
    }
}
