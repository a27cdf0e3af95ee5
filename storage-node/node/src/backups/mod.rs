//! Backups of the metadata: `continuous` ones of each shard, and scheduled files with all shards, which the rest of this page is about.
//!
//! Nodes take turns, so consecutive files are on different computers. Each node keeps a record of its attempts in the system shard (`record`), and decides from all records whether it is next
//! (`turn`). It writes to the configured folder, or else to an object disk that does not hold its metadata (`candidates`, `folder`).
//!
//! A backup references data that may be deleted afterwards. Reclaim keeps the data that the newest complete backup and the
//! running backup reference (`holds`, `holder`), unless the disks are full and no new backup succeeds (`space`). Older backups
//! rely on `reclaim_delay_s`, so backups start at least three times in that delay.

mod candidates;
mod continuous;
mod folder;
mod holder;
mod holds;
mod record;
mod scheduler;
mod space;
mod turn;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use self::continuous::Continuous;
pub use self::continuous::ContinuousState;
pub(crate) use self::holds::{Holds, ShardHolds};
pub use self::record::{Backup, BackupState, Protection, backup_state, note_manual_backup};
pub(crate) use self::scheduler::Scheduler;
pub(crate) use self::space::watch_space;

/// The shortest interval, however short `reclaim_delay_s` is.
const INTERVAL_MIN_S: u64 = 5;

/// The schedule, as operators set it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupSettings {
    /// The time between two backups of the cluster, in seconds; at most a third of `reclaim_delay_s` is used. 0: this node
    /// makes none.
    pub metadata_backup_interval_s: u64,
    /// How many of its newest backups a node keeps, beside the first ones of today and yesterday.
    pub metadata_backups_kept: usize,
    /// Which backups the node makes.
    pub metadata_backup_mode: BackupMode,
}

/// The kinds of backups that a node makes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BackupMode {
    /// Operators' scripts copy the files, so they are made until those scripts are changed.
    #[default]
    Both,
    /// Only those whose cost follows the changes.
    Continuous,
    /// Only files with all shards.
    Files,
}

impl Default for BackupSettings {
    fn default() -> Self {
        Self {
            metadata_backup_interval_s: 1200,
            metadata_backups_kept: 3,
            metadata_backup_mode: BackupMode::default(),
        }
    }
}

impl BackupSettings {
    fn is_continuous(self) -> bool {
        self.metadata_backup_interval_s > 0 && self.metadata_backup_mode != BackupMode::Files
    }

    fn interval(self, reclaim_delay_s: u64) -> Option<Duration> {
        let wanted = self.metadata_backup_interval_s;
        (wanted > 0 && self.metadata_backup_mode != BackupMode::Continuous)
            .then(|| Duration::from_secs(wanted.min(reclaim_delay_s / 3).max(INTERVAL_MIN_S)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_backups_start_within_the_reclaim_delay() {
        for (wanted, delay, used) in [
            (1200, 3600, Some(1200)),
            (86_400, 3600, Some(1200)),
            (1200, 86_400, Some(1200)),
            (1200, 0, Some(5)),
            (0, 3600, None),
        ] {
            let settings = BackupSettings {
                metadata_backup_interval_s: wanted,
                ..BackupSettings::default()
            };
            assert_eq!(settings.interval(delay), used.map(Duration::from_secs));
        }
    }
}
