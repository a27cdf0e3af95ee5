//! The next state, while an operation builds it.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;

use clock::Rng;
use openstack::Refusal;
use uuid::Uuid;

use crate::rows::{Base, Reservation, Row};
use crate::state::State;

/// A state with uncommitted changes. After an error it is dropped, so an operation need not undo anything.
pub struct Draft {
    pub(crate) before: State,
    pub(crate) after: State,
    pub(crate) rng: Arc<dyn Rng>,
    pub(crate) now_ms: u64,
    /// Those that were in force when the transaction began.
    pub(crate) reservations: Vec<Reservation>,
    changed: BTreeSet<Uuid>,
}

impl Deref for Draft {
    type Target = State;

    fn deref(&self) -> &State {
        &self.after
    }
}

impl Draft {
    pub(crate) fn new(before: State, now_ms: u64, rng: Arc<dyn Rng>) -> Self {
        let mut after = before.clone();
        after.id = ledger::random_id(rng.as_ref());
        Self {
            before,
            after,
            rng,
            now_ms,
            reservations: Vec::new(),
            changed: BTreeSet::new(),
        }
    }

    /// For a new resource.
    pub(crate) fn base(&self, project: &str, name: &str) -> Base {
        Base {
            id: ledger::random_id(self.rng.as_ref()),
            project: project.to_owned(),
            name: name.to_owned(),
            created_ms: self.now_ms,
            ..Base::default()
        }
    }

    /// Adds or replaces a resource, and gives it the next revision.
    pub(crate) fn put(&mut self, row: impl Into<Row>) {
        let mut row = row.into();
        let base = row.base_mut();
        let id = base.id;
        base.revision = self.before.row(id).map_or(1, |old| old.base().revision + 1);
        base.updated_ms = self.now_ms;
        self.changed.insert(id);
        self.after.set(id, Some(row));
    }

    /// Gives a resource the next revision, because a part of it has changed.
    pub(crate) fn touch(&mut self, id: Uuid) {
        if let Some(row) = self.row(id).filter(|_| !self.changed.contains(&id)).cloned() {
            self.put(row);
        }
    }

    pub(crate) fn remove(&mut self, id: Uuid) {
        self.changed.insert(id);
        self.after.set(id, None);
    }

    /// Each changed row's id, with the row before and after.
    pub(crate) fn changes(&self) -> impl Iterator<Item = (Uuid, Option<&Row>, Option<&Row>)> {
        let rows = self
            .changed
            .iter()
            .map(|id| (*id, self.before.row(*id), self.after.row(*id)));
        rows.filter(|(_, before, after)| before != after)
    }

    /// Refuses what the records of release 0.2 cannot hold.
    pub fn require_upgraded(&self) -> Result<(), Refusal> {
        if self.legacy {
            return Err(Refusal::NotImplemented(
                "Networks can be changed a day after the last node's upgrade, or once an operator has run \
                 `halo admin upgrade finish`."
                    .into(),
            ));
        }
        Ok(())
    }
}
