//! The bounded queue of lines that wait to be written.

use std::fmt;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clock::WallClock;
use serde_json::json;

use crate::Level;
use crate::allowance::Allowances;
use crate::line::notice;
use crate::trail::Importance;

/// Lines that wait for the disk, in bytes (MEM-1). The writer holds as much again.
pub(crate) const QUEUE_BYTES_MAX: usize = 16 << 20;

const DROPPED: &str = "halo_audit_dropped_lines_total";
const QUEUE_FULL: &str = "queue_full";
const ANONYMOUS: &str = "anonymous";
const REFUSED: &str = "refused";

/// Where a process records changes. Cheap to clone; the default records nothing.
#[derive(Clone, Default)]
pub struct AuditLog(pub(crate) Option<Arc<Queue>>);

impl AuditLog {
    /// Records that the process serves, and at which level; a file that cannot be written is noticed by this. Call it once
    /// metrics are collected.
    pub fn started(&self) {
        let Some(queue) = &self.0 else { return };
        for reason in [QUEUE_FULL, ANONYMOUS, REFUSED] {
            metrics::counter!(DROPPED, "reason" => reason).increment(0);
        }
        queue.push(&notice(queue.clock.now_ms(), "Started", "level", json!(queue.level)));
    }
}

impl fmt::Debug for AuditLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let level = self.0.as_ref().map(|queue| queue.level);
        f.debug_tuple("AuditLog").field(&level).finish()
    }
}

pub(crate) struct Queue {
    level: Level,
    pub(crate) clock: Arc<dyn WallClock>,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    lines: Vec<u8>,
    /// Since the writer last took the lines.
    dropped: u64,
    allowances: Allowances,
    is_waited_for: bool,
    is_closed: bool,
}

impl Queue {
    pub(crate) fn new(level: Level, clock: Arc<dyn WallClock>) -> Self {
        Self {
            level,
            clock,
            state: Mutex::default(),
            changed: Condvar::new(),
        }
    }

    pub(crate) fn wants(&self, importance: Importance) -> bool {
        match self.level {
            Level::Off => false,
            Level::Important => importance == Importance::Important,
            Level::All => true,
        }
    }

    /// Whether the line of a refused request may be recorded now. `caller` is `None` for an unauthenticated client.
    pub(crate) fn admits(&self, caller: Option<&str>, bytes: usize, now_ms: u64) -> bool {
        let mut state = self.state();
        let admitted = state.allowances.admit(caller, bytes, now_ms);
        if !admitted {
            state.drop_line(if caller.is_some() { REFUSED } else { ANONYMOUS });
        }
        admitted
    }

    pub(crate) fn push(&self, line: &[u8]) {
        let mut state = self.state();
        if state.lines.len() + line.len() > QUEUE_BYTES_MAX {
            state.drop_line(QUEUE_FULL);
            return;
        }
        state.lines.extend_from_slice(line);
        // Waking costs a system call, which a busy writer does not need.
        if std::mem::take(&mut state.is_waited_for) {
            self.changed.notify_one();
        }
    }

    /// Waits for lines, at most for `longest`. Dropped lines are reported behind those that are taken.
    pub(crate) fn take(&self, longest: Duration) -> Vec<u8> {
        let mut state = self.state();
        state.is_waited_for = true;
        let is_idle = |state: &mut State| state.lines.is_empty() && !state.is_closed;
        let waited = self.changed.wait_timeout_while(state, longest, is_idle);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.is_waited_for = false;
        let (mut lines, dropped) = (std::mem::take(&mut state.lines), std::mem::take(&mut state.dropped));
        drop(state);
        if dropped > 0 {
            lines.extend(notice(self.clock.now_ms(), "LinesDropped", "count", dropped.into()));
        }
        lines
    }

    pub(crate) fn close(&self) {
        self.state().is_closed = true;
        self.changed.notify_one();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.state().is_closed
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn drop_line(&mut self, reason: &'static str) {
        self.dropped += 1;
        metrics::counter!(DROPPED, "reason" => reason).increment(1);
    }
}
