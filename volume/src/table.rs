//! Reads and changes volumes and snapshots. Indexes and counters are derived from a row and change in the same entry.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::ops::ControlFlow;

use ledger::{Changes, Holding, Ledger, LedgerError, Stored, retry, stored_rows};
use openstack::Refusal;
use serde::Serialize;
use serde::de::DeserializeOwned;
use store::RecordCondition;
use uuid::Uuid;

use crate::records::{Snapshot, State, Volume};
use crate::{Volumes, names};

/// Rows read at once.
const PAGE: usize = 128;

/// A volume, snapshot, backup or schedule.
pub(crate) trait Row: Clone + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static {
    const KIND: &'static str;
    const TITLE: &'static str;

    fn id(&self) -> Uuid;
    fn project(&self) -> &str;
    fn created_ms(&self) -> u64;
    fn touch(&mut self, now_ms: u64);
    fn has_job(&self) -> bool;
    /// Records that hold its id, other than the project's index and the job.
    fn indexes(&self) -> Vec<Vec<u8>>;
    /// Counters that it adds 1 to.
    fn counters(&self) -> Vec<Vec<u8>>;
    /// What it takes of its project's quota.
    fn usage(&self) -> [(&'static str, u64); 2];

    /// `None` for what is not billed.
    fn state_and_gib(&self) -> Option<(State, u64)> {
        None
    }

    /// It counts while it can be used.
    fn holding(&self) -> Option<Holding> {
        let gib = match self.state_and_gib()? {
            (State::Creating | State::Deleting | State::Error, _) => 0,
            (_, gib) => gib,
        };
        Some(Holding::new(
            self.id(),
            self.project(),
            self.created_ms(),
            &[(Self::KIND, gib)],
        ))
    }

    fn project_entry(&self) -> Vec<u8> {
        names::in_project(self.project(), Self::KIND, self.created_ms(), self.id())
    }
}

pub(crate) fn not_found(title: &str, id: impl Display) -> Refusal {
    Refusal::NotFound(format!("{title} {id} could not be found."))
}

fn all_indexes<T: Row>(row: &T) -> BTreeSet<Vec<u8>> {
    let mut indexes = BTreeSet::from_iter(row.indexes());
    indexes.insert(row.project_entry());
    indexes.extend(row.has_job().then(|| names::job(T::KIND, row.id())));
    indexes
}

/// The changes that create, replace or remove a row, if it is still as it was read.
pub(crate) fn replace<T: Row>(before: Option<&Stored<T>>, after: Option<&T>) -> Changes {
    let mut changes = Changes::default();
    add_replacement(&mut changes, before, after);
    changes
}

pub(crate) fn add_replacement<T: Row>(changes: &mut Changes, before: Option<&Stored<T>>, after: Option<&T>) {
    let expect = before.map_or(RecordCondition::Absent, Stored::unchanged);
    let before = before.map(|stored| &stored.row);
    let Some(id) = before.or(after).map(Row::id) else {
        return;
    };
    match after {
        Some(row) => changes.put(names::row(T::KIND, id), expect, row),
        None => changes.remove(names::row(T::KIND, id), expect),
    }
    changes.track(before.and_then(Row::holding), after.and_then(Row::holding));
    let [old, new] = [before, after].map(|row| row.map(all_indexes).unwrap_or_default());
    changes.reindex(&old, &new, &ledger::encode(&id));
    for (row, sign) in before.map(|row| (row, -1)).into_iter().chain(after.map(|row| (row, 1))) {
        for name in row.counters() {
            changes.count(name, sign, None);
        }
        for (resource, amount) in row.usage() {
            changes.count(names::used(row.project(), resource), sign * amount.cast_signed(), None);
        }
    }
}

impl Volumes {
    /// The service's records.
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// All volumes and snapshots.
    pub async fn holdings(&self) -> Result<Vec<Holding>, LedgerError> {
        let mut all = Vec::new();
        let mut add = |holding: Option<Holding>| {
            all.extend(holding);
            ControlFlow::Continue(())
        };
        self.scan(None, None, |row: Volume| add(row.holding())).await?;
        self.scan(None, None, |row: Snapshot| add(row.holding())).await?;
        Ok(all)
    }

    pub(crate) async fn find<T: Row>(&self, id: Uuid) -> Result<Option<Stored<T>>, Refusal> {
        Ok(self.ledger.get(&names::row(T::KIND, id)).await?)
    }

    pub(crate) async fn get<T: Row>(&self, id: Uuid) -> Result<Stored<T>, Refusal> {
        self.find(id).await?.ok_or_else(|| not_found(T::TITLE, id))
    }

    /// Commits; false if a condition no longer holds.
    pub(crate) async fn commit(&self, changes: Changes) -> Result<bool, Refusal> {
        Ok(ledger::won(self.ledger.commit(changes).await)?)
    }

    /// Edits a row and returns it; `None` if there is none.
    pub(crate) async fn edit_if_present<T: Row>(
        &self,
        id: Uuid,
        edit: impl Fn(&mut T) -> Result<(), Refusal>,
    ) -> Result<Option<T>, Refusal> {
        retry(|| async {
            let Some(before) = self.find::<T>(id).await? else {
                return Ok(Some(None));
            };
            let mut row = before.row.clone();
            edit(&mut row)?;
            if row == before.row {
                return Ok(Some(Some(row)));
            }
            row.touch(self.ledger.now_ms());
            if self.commit(replace(Some(&before), Some(&row))).await? {
                return Ok(Some(Some(row)));
            }
            Ok(None)
        })
        .await
    }

    pub(crate) async fn edit<T: Row>(
        &self,
        id: Uuid,
        edit: impl Fn(&mut T) -> Result<(), Refusal>,
    ) -> Result<T, Refusal> {
        let row = self.edit_if_present(id, edit).await?;
        row.ok_or_else(|| not_found(T::TITLE, id))
    }

    /// Visits the rows of an index in its order, or all rows by id, with one page in memory.
    pub(crate) async fn scan<T: Row>(
        &self,
        index: Option<&[u8]>,
        mut after: Option<Vec<u8>>,
        mut visit: impl FnMut(T) -> ControlFlow<()>,
    ) -> Result<(), LedgerError> {
        let all = names::rows(T::KIND);
        loop {
            let (mut page, more) = self.ledger.page(index.unwrap_or(&all), after.as_deref(), PAGE).await?;
            let rows: Vec<Stored<T>> = if index.is_some() {
                let ids = stored_rows::<Uuid>(&page)?;
                let names: Vec<_> = ids.iter().map(|id| names::row(T::KIND, id.row)).collect();
                self.ledger.get_all(&names).await?.into_iter().flatten().collect()
            } else {
                stored_rows(&page)?
            };
            after = page.pop().map(|(name, _)| name);
            if rows.into_iter().try_for_each(|stored| visit(stored.row)).is_break() || !more || after.is_none() {
                return Ok(());
            }
        }
    }

    /// The first rows of an index.
    pub(crate) async fn first_rows<T: Row>(&self, index: &[u8], most: usize) -> Result<Vec<T>, LedgerError> {
        let mut rows = Vec::new();
        let collect = |row| {
            rows.push(row);
            if rows.len() < most {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        };
        self.scan(Some(index), None, collect).await?;
        Ok(rows)
    }
}
