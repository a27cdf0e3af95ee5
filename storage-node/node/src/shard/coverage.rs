//! The streams that a backup of one shard can reference, described by two timestamps. Both come from the rows of the backup's own
//! view, so a wrong clock cannot affect them.
//!
//! ```text
//!          written           ended
//! stream   |-------------------|            referenced: written before the view, and ended after it
//! stream                 |-------|          not referenced: written after the view
//! stream   |-----|                          not referenced: ended before the view
//!                    ^ view
//! ```

use ids::WriteId;
use metadata::command::ReclaimKey;
use metadata::query::{Found, Query, answer};
use metadata::rows::ReadRows;
use metadata::{PAGE_MAX, STREAM_AHEAD_MS};
use serde::{Deserialize, Serialize};

/// The streams that a backup of one shard can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Coverage {
    /// The shard's time in the view.
    pub(crate) ended_from_ms: u64,
    /// No stream in the view has a later time in its id.
    pub(crate) written_until_ms: u64,
}

impl Coverage {
    /// Of any view that is opened after the shard had the time `time_ms`.
    pub(crate) fn of_any_view_after(time_ms: u64) -> Self {
        Self {
            ended_from_ms: time_ms,
            written_until_ms: u64::MAX,
        }
    }

    /// `None` if the rows cannot be read.
    pub(crate) fn of_view(rows: &dyn ReadRows) -> Option<Self> {
        let Found::Summary(summary) = answer(rows, &Query::Summary).ok()?.ok()? else {
            return None;
        };
        // A writer whose clock is ahead gives its streams ids from the shard's future.
        let ahead = Query::Refs {
            after: Some(WriteId::new(summary.time_ms, u128::MAX)),
            limit: PAGE_MAX,
        };
        let Found::Refs(ahead) = answer(rows, &ahead).ok()?.ok()? else {
            return None;
        };
        let written_until_ms = match ahead.last() {
            None => summary.time_ms,
            Some(last) if ahead.len() < PAGE_MAX => last.stream.write.made_ms(),
            Some(_) => summary.time_ms.saturating_add(STREAM_AHEAD_MS),
        };
        Some(Self {
            ended_from_ms: summary.time_ms,
            written_until_ms,
        })
    }

    /// Whether the backup may name the stream of this entry of the reclaim queue.
    pub(crate) fn names(self, entry: ReclaimKey) -> bool {
        entry.since_ms >= self.ended_from_ms && entry.write.made_ms() <= self.written_until_ms
    }
}
