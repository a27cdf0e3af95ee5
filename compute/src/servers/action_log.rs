//! Writes a server's action log, and measures the duration of completed actions.

use std::time::Duration;

use ledger::LedgerError;
use uuid::Uuid;

use crate::entry::Entry;
use crate::rows::{Action, Actions, Stored, names};
use crate::service::Compute;

impl Compute {
    /// Adds the edited log to an entry, and returns whether it differs.
    pub(crate) async fn edit_actions(
        &self,
        entry: &mut Entry,
        id: Uuid,
        edit: impl FnOnce(&mut Actions),
    ) -> Result<bool, LedgerError> {
        let before: Stored<Actions> = self.ledger.get(&names::actions(id)).await?.unwrap_or_default();
        let mut after = before.clone();
        edit(&mut after.row);
        if after == before {
            return Ok(false);
        }
        entry.put_actions(id, &after);
        let ends_now = |action: &Action| action.ended && !before.row.list.contains(action);
        entry.ended.extend(after.row.list.into_iter().filter(ends_now));
        Ok(true)
    }
}

/// Counts an action whose end was committed.
pub(crate) fn measure(action: &Action) {
    let (name, result) = (action.name(), if action.failed { "error" } else { "success" });
    let duration = Duration::from_millis(action.updated_ms.saturating_sub(action.began_ms));
    metrics::counter!("halo_compute_actions_total", "action" => name, "result" => result).increment(1);
    metrics::histogram!("halo_compute_action_seconds", "action" => name).record(duration);
}
