//! How the state is stored, and how a process follows the changes of the others.
//!
//! ```text
//! net/head           Head    every change replaces it, on condition of its version
//! net/row/ID         Row     a resource
//! net/journal/N      Slot    a copy of a recent change; N = its sequence number modulo SLOTS
//! ```
//! Values are in the ledger's format 1. A process that is further behind than the journal reaches, or whose state is not in
//! its history because metadata was restored, reads all rows and then replays what changed while it read.

use ledger::{Changes, Ledger, LedgerError, Stored};
use serde::{Deserialize, Serialize};
use store::{RecordCondition, StoreError};
use uuid::Uuid;

use crate::draft::Draft;
use crate::rows::Row;
use crate::state::State;

pub(crate) const HEAD: &[u8] = b"net/head";
const ROWS: &str = "net/row/";
/// More than one log entry can write.
const SLOTS: u64 = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    pub(crate) id: Uuid,
    pub(crate) sequence: u64,
    pub(crate) phase: Phase,
}

/// The progress of the migration from release 0.2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Phase {
    Copying,
    Removing,
    Done,
}

#[derive(Serialize, Deserialize)]
struct Slot<R> {
    sequence: u64,
    /// The id of the state that the change was made to.
    parent: Uuid,
    id: Uuid,
    row: Option<R>,
}

pub(crate) fn row_name(id: Uuid) -> Vec<u8> {
    format!("{ROWS}{id}").into_bytes()
}

fn slot_name(sequence: u64) -> Vec<u8> {
    format!("net/journal/{}", sequence % SLOTS).into_bytes()
}

pub(crate) async fn head(ledger: &Ledger) -> Result<Option<Stored<Head>>, LedgerError> {
    ledger.get(HEAD).await
}

/// Adds a draft to an entry, and returns the state after it.
pub(crate) fn write(draft: &Draft, head: RecordCondition, changes: &mut Changes) -> State {
    let (mut sequence, parent) = (draft.sequence, draft.before.id);
    for (id, before, row) in draft.changes() {
        changes.track(before.and_then(Row::holding), row.and_then(Row::holding));
        match row {
            // This condition marks new data, which a shard refuses when its disk is nearly full.
            Some(row) if before.is_none() => changes.put(row_name(id), RecordCondition::Absent, row),
            Some(row) => changes.put(row_name(id), RecordCondition::Any, row),
            None => changes.remove(row_name(id), RecordCondition::Any),
        }
        changes.put(
            slot_name(sequence),
            RecordCondition::Any,
            &Slot {
                sequence,
                parent,
                id,
                row,
            },
        );
        sequence += 1;
    }
    if sequence == draft.sequence {
        changes.check(HEAD.to_vec(), head);
        return draft.before.clone();
    }
    changes.put(
        HEAD.to_vec(),
        head,
        &Head {
            id: draft.id,
            sequence,
            phase: Phase::Done,
        },
    );
    let mut state = draft.after.clone();
    state.sequence = sequence;
    state
}

/// The state at `head` or later, and the head that it belongs to.
pub(crate) async fn follow(
    ledger: &Ledger,
    known: State,
    first: Stored<Head>,
) -> Result<(State, Stored<Head>), LedgerError> {
    if let Some(state) = replay(ledger, known, first.row).await? {
        return Ok((state, first));
    }
    let mut state = State::default();
    (state.id, state.sequence) = (first.row.id, first.row.sequence);
    ledger
        .scan(ROWS.as_bytes(), None, |_, record| {
            let row: Row = ledger::decode(&record.value)?;
            state.set(row.base().id, Some(row));
            Ok(())
        })
        .await?;
    let last = head(ledger).await?.ok_or(StoreError::SlowDown)?;
    let state = replay(ledger, state, last.row).await?.ok_or(StoreError::SlowDown)?;
    Ok((state, last))
}

/// `None` if the journal does not lead from the state to the head.
async fn replay(ledger: &Ledger, mut state: State, head: Head) -> Result<Option<State>, LedgerError> {
    if state.id == head.id {
        return Ok(Some(state));
    }
    if !(1..=SLOTS).contains(&head.sequence.saturating_sub(state.sequence)) {
        return Ok(None);
    }
    let names: Vec<_> = (state.sequence..head.sequence).map(slot_name).collect();
    let mut parent = Some(std::mem::replace(&mut state.id, head.id));
    for slot in ledger.get_all::<Slot<Row>>(&names).await? {
        let fits =
            |slot: &Slot<Row>| slot.sequence == state.sequence && parent.take().is_none_or(|id| id == slot.parent);
        let Some(slot) = slot.map(|slot| slot.row).filter(fits) else {
            return Ok(None);
        };
        state.set(slot.id, slot.row);
        state.sequence += 1;
    }
    Ok(Some(state))
}
