//! The audit log: one JSON line for each change that a client requested, with the caller and the outcome.
//!
//! Knows: the line format, and the log files. Must not know: any API, or how callers are authenticated.
//!
//! ```text
//! request -> Trail (caller) -> Change, one or many -> line -> queue in memory -> Writer's thread -> audit.log, audit.log.1 ...
//! ```
//! No request waits for the disk, so a full disk does not block the deletions that would free it. The lines do not pass through
//! `tracing`, so no log filter hides them. `docs/audit.md` is the manual.

mod allowance;
mod files;
mod line;
mod queue;
mod trail;
mod writer;

use serde::{Deserialize, Serialize};

pub use files::oldest_first;
pub use line::Actor;
pub use queue::AuditLog;
pub use trail::{Change, Importance, Trail};
pub use writer::Writer;

/// The smallest [`AuditOptions::max_bytes`].
pub const BYTES_MIN: u64 = 1 << 20;

/// What operators set of the audit log, under these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditOptions {
    /// Which changes are recorded.
    pub level: Level,
    /// The size of all files together.
    pub max_bytes: u64,
}

impl Default for AuditOptions {
    fn default() -> Self {
        Self {
            level: Level::Important,
            max_bytes: 512 << 20,
        }
    }
}

/// Which changes are recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Level {
    /// None.
    Off,
    /// Deletions, and changes of rights or settings.
    Important,
    /// Also uploads, logins and the like.
    All,
}

#[cfg(test)]
mod tests;
