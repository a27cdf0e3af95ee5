//! Exports a replica's rows for a backup, in parts, from one view of the store.
//!
//! ```text
//! Begin   ->   the replica applies all that is acknowledged, opens a view, and returns Part::Begin
//! Wait    ->   the backup is busy with other shards: the view stays open
//! Next    ->   Part::Rows ..., then Part::End, which closes the view
//! Abort   ->   closes the view, as a minute without a request does
//! ```
//! Knows: one replica. Must not know: files.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clock::threads;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::coverage::Coverage;
use super::group::ShardGroup;
use super::shard_rows::ShardRows;
use super::snapshot::{Part, read_view};
use super::types::Vote;
use crate::shard::ReadPurpose;

/// Views of one replica that may be open at once; each holds a thread.
const OPEN_MAX: usize = 5;
/// How long a view stays open without a request.
const IDLE_MAX: Duration = Duration::from_secs(60);
const UNREADABLE: &str = "its rows cannot be read";

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum ExportStep {
    Begin,
    Wait,
    Next,
    Abort,
}

/// Dropping it ends its thread.
struct OpenView {
    first: Part,
    parts: mpsc::Receiver<Part>,
    /// Set before the first part.
    coverage: Arc<OnceLock<Coverage>>,
}

/// The open views of one replica, each with the time of its last request.
#[derive(Default)]
pub(crate) struct Exports(Mutex<BTreeMap<u128, (OpenView, Instant)>>);

impl Exports {
    pub(super) fn close_idle(&self) {
        self.0.lock().retain(|_, (_, asked)| asked.elapsed() < IDLE_MAX);
    }

    pub(super) fn close(&self, id: u128) {
        self.0.lock().remove(&id);
    }

    pub(super) fn close_all(&self) {
        self.0.lock().clear();
    }

    pub(super) fn coverage(&self, id: u128) -> Option<Coverage> {
        self.0.lock().get(&id)?.0.coverage.get().copied()
    }

    /// Returns the first part of the view `id`. A request that arrives twice does not replace the view that is being read.
    fn keep_first(&self, id: u128, view: OpenView) -> Part {
        let mut open = self.0.lock();
        open.entry(id).or_insert((view, Instant::now())).0.first.clone()
    }

    fn take(&self, id: u128) -> Result<OpenView, String> {
        let taken = self.0.lock().remove(&id).map(|(view, _)| view);
        taken.ok_or_else(|| "the node has restarted, or waited too long".to_owned())
    }
}

impl ShardGroup {
    /// One step of the export `id`; `Begin` and `Next` return a part.
    pub(super) async fn export(&self, id: u128, step: ExportStep) -> Result<Option<Part>, String> {
        let (view, part) = match step {
            ExportStep::Begin => return Ok(Some(self.exports.keep_first(id, self.open_view().await?))),
            ExportStep::Abort => return self.exports.take(id).map(|_| None),
            ExportStep::Wait => (self.exports.take(id)?, None),
            ExportStep::Next => {
                let mut view = self.exports.take(id)?;
                let part = view.parts.recv().await.ok_or(UNREADABLE)?;
                (view, Some(part))
            }
        };
        if !matches!(part, Some(Part::End { .. })) {
            self.exports.0.lock().insert(id, (view, Instant::now()));
        }
        Ok(part)
    }

    async fn open_view(&self) -> Result<OpenView, String> {
        if !self.votes() {
            return Err("the node is not a voter".to_owned());
        }
        self.catch_up().await.map_err(|e| e.to_string())?;
        if self.exports.0.lock().len() >= OPEN_MAX {
            return Err(format!("{OPEN_MAX} other backups are in progress"));
        }
        let (sender, mut parts) = mpsc::channel(threads::queue_bound(1));
        let (state, coverage) = (Arc::clone(&self.state), Arc::new(OnceLock::new()));
        let found = Arc::clone(&coverage);
        // Not in the pool for snapshots: a view may wait for hours, and would block those.
        drop(threads::blocking(move || {
            state.store.with_view(ReadPurpose::Bulk, &mut |view| {
                let rows = ShardRows::live(view, state.shard).ok();
                if let Some(coverage) = rows.and_then(|rows| Coverage::of_view(&rows)) {
                    found.get_or_init(|| coverage);
                }
                let read = read_view(&state, view, Vote::default(), &mut |part| threads::send(&sender, part));
                if let Err(error) = read {
                    tracing::warn!(shard = %state.shard, %error, "the rows cannot be read for a backup");
                }
            });
        }));
        let first = parts.recv().await.ok_or(UNREADABLE)?;
        Ok(OpenView { first, parts, coverage })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_begin_leaves_the_open_view_in_place() {
        let view = |number| OpenView {
            first: Part::Rows {
                number,
                rows: Vec::new(),
            },
            parts: mpsc::channel(1).1,
            coverage: Arc::default(),
        };
        let is_first = |part: Part| matches!(part, Part::Rows { number: 1, .. });
        let exports = Exports::default();
        assert!(is_first(exports.keep_first(7, view(1))));
        assert!(is_first(exports.keep_first(7, view(2))));
        assert!(is_first(exports.take(7).unwrap().first));
    }
}
