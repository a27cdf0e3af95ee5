//! The changes of one log entry.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::Serialize;
use store::{RecordChange, RecordCondition};

use crate::{Holding, encode};

/// Changes that are made together or not at all.
#[derive(Debug, Default)]
pub struct Changes {
    changes: Vec<RecordChange>,
    /// What is added to each counter, and its limit.
    counts: BTreeMap<Vec<u8>, (i64, Option<u64>)>,
    touched: BTreeSet<Vec<u8>>,
    pub(crate) ended: Vec<Holding>,
}

impl Changes {
    /// Counters come first, because an exceeded limit is the reason that a client should get.
    pub(crate) fn into_parts(self) -> (Vec<RecordChange>, BTreeSet<Vec<u8>>) {
        let counts = self.counts.into_iter().filter(|(_, (by, _))| *by != 0);
        let counts = counts.map(|(name, (by, most))| RecordChange::Count { name, by, most });
        let touches = self.touched.iter().map(|name| RecordChange::Put {
            name: name.clone(),
            expect: RecordCondition::Any,
            value: Bytes::new(),
        });
        (counts.chain(self.changes).chain(touches).collect(), self.touched)
    }

    /// Gives an empty record a new version, once however often it is called. See [`Ledger::on_touch`](crate::Ledger::on_touch).
    pub fn touch(&mut self, name: Vec<u8>) {
        self.touched.insert(name);
    }

    /// Replaces the index records that were derived from a row by those of its successor. Each new one gets `value`.
    pub fn reindex(&mut self, before: &BTreeSet<Vec<u8>>, after: &BTreeSet<Vec<u8>>, value: &Bytes) {
        for name in before.difference(after) {
            self.remove(name.clone(), RecordCondition::Any);
        }
        for name in after.difference(before) {
            self.put_bytes(name.clone(), RecordCondition::Any, value.clone());
        }
    }

    /// Whether a change names this record.
    pub fn names(&self, name: &[u8]) -> bool {
        self.changes.iter().any(|change| change.name() == name)
    }

    /// Writes a row.
    pub fn put<T: Serialize>(&mut self, name: Vec<u8>, expect: RecordCondition, row: &T) {
        self.put_bytes(name, expect, encode(row));
    }

    /// Writes a record.
    pub fn put_bytes(&mut self, name: Vec<u8>, expect: RecordCondition, value: Bytes) {
        self.changes.push(RecordChange::Put { name, expect, value });
    }

    /// Removes a record.
    pub fn remove(&mut self, name: Vec<u8>, expect: RecordCondition) {
        self.changes.push(RecordChange::Remove { name, expect });
    }

    /// Makes the entry depend on a record without changing it.
    pub fn check(&mut self, name: Vec<u8>, expect: RecordCondition) {
        self.changes.push(RecordChange::Check { name, expect });
    }

    /// Adds to a counter, which must not grow beyond `most`.
    pub fn count(&mut self, name: Vec<u8>, by: i64, most: Option<u64>) {
        let count = self.counts.entry(name).or_default();
        count.0 += by;
        count.1 = most.or(count.1);
    }
}
