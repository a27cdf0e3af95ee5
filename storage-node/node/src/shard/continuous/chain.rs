//! Joins one shard's files into chains, each a complete full copy and the logs that continue it. Pure functions.
//!
//! Committed entries are the same on every replica, so a chain may take its logs from several nodes.

use std::collections::{BTreeMap, BTreeSet};

use metadata::DAY_MS;

use super::file::{BackupFile, FileKind};

/// A shorter log is no reason for a full copy.
const LOG_BYTES_MIN: u64 = 16 << 20;
/// These bound the files that a restore reads, and the time in which one of them can rot.
const LOGS_MAX: usize = 10_000;
const COPY_AGE_MAX_MS: u64 = 7 * DAY_MS;
/// Each chain costs a pass over all logs, and a destination may list any names.
const CHAINS_MAX: usize = 1024;

/// A full copy and its logs.
#[derive(Clone, Debug)]
pub(crate) struct Chain<'a> {
    /// In order; never empty.
    pub(super) parts: Vec<&'a BackupFile>,
    pub(super) logs: Vec<&'a BackupFile>,
    /// It can restore any time from here ...
    pub(crate) from_ms: u64,
    /// ... to here.
    pub(crate) until_ms: u64,
    timeline: u64,
    next: u64,
}

/// Which files stay.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retention {
    /// This many chains at least,
    pub(crate) chains: usize,
    /// and as many more as it takes to restore this time.
    pub(crate) from_ms: Option<u64>,
    /// A full copy is being written, which needs its parts and the newest logs.
    pub(crate) is_copying: bool,
}

/// Files of one shard.
#[derive(Clone, Debug, Default)]
pub(crate) struct ShardFiles(pub(crate) Vec<BackupFile>);

impl ShardFiles {
    /// The newest first.
    pub(crate) fn chains(&self) -> Vec<Chain<'_>> {
        let mut copies: BTreeMap<_, BTreeMap<u64, &BackupFile>> = BTreeMap::new();
        for file in &self.0 {
            if let FileKind::Part { copy, number, .. } = file.kind {
                let parts = copies.entry((file.time_ms, file.next, file.timeline, copy));
                parts.or_default().insert(number, file);
            }
        }
        let mut logs: Vec<&BackupFile> = self.logs().collect();
        logs.sort_by_key(|log| log.first());
        let complete = copies.into_values().rev().filter_map(|parts| {
            let (last, count) = (*parts.values().next_back()?, parts.len() as u64);
            let is_complete = matches!(last.kind, FileKind::Part { number, is_last: true, .. } if number == count - 1);
            is_complete.then(|| Chain {
                parts: parts.into_values().collect(),
                logs: Vec::new(),
                from_ms: last.time_ms,
                until_ms: last.time_ms,
                timeline: last.timeline,
                next: last.next,
            })
        });
        complete.take(CHAINS_MAX).map(|chain| chain.continued(&logs)).collect()
    }

    fn logs(&self) -> impl Iterator<Item = &BackupFile> {
        self.0.iter().filter(|file| file.first().is_some())
    }

    /// The log that the next one continues or replaces.
    pub(crate) fn tail(&self, timeline: u64) -> Option<&BackupFile> {
        let logs = self.logs().filter(|log| log.timeline == timeline);
        logs.max_by_key(|log| (log.next, log.time_ms))
    }

    /// The first and the last time that can be restored without a gap in between, up to the newest full copy's end.
    pub(crate) fn range(&self, timeline: u64) -> Option<(u64, u64)> {
        let mut chains = self.chains().into_iter().filter(|chain| chain.timeline == timeline);
        let newest = chains.next()?;
        let joined = chains.filter(|chain| chain.next == newest.next);
        let from_ms = joined.map(|chain| chain.from_ms).min();
        Some((from_ms.unwrap_or(newest.from_ms), newest.until_ms))
    }

    /// Whether a full copy is due: at once after a gap, and otherwise once the log is as large as the last copy. So copies cost
    /// no more than the changes do. `spacing_ms` bounds how many are kept.
    pub(crate) fn needs_copy(&self, timeline: u64, spacing_ms: u64) -> bool {
        let Some(chain) = self.chains().into_iter().find(|chain| chain.timeline == timeline) else {
            return true;
        };
        let bytes = |files: &[&BackupFile]| files.iter().map(|file| file.bytes).sum::<u64>();
        let age_ms = chain.until_ms - chain.from_ms;
        let is_long = bytes(&chain.logs) >= bytes(&chain.parts).max(LOG_BYTES_MIN)
            || chain.logs.len() >= LOGS_MAX
            || age_ms >= COPY_AGE_MAX_MS;
        self.tail(timeline).is_some_and(|tail| tail.next > chain.next) || (is_long && age_ms >= spacing_ms)
    }

    /// Takes out the files that no chain to be kept needs, and returns their paths.
    pub(crate) fn expire(&mut self, timeline: u64, retention: Retention) -> Vec<String> {
        let mut chains = self.chains();
        // A clock that ran ahead must not make an abandoned timeline the newest.
        chains.sort_by_key(|chain| chain.timeline != timeline);
        let reaching = |from_ms| chains.iter().take_while(|chain| chain.from_ms > from_ms).count() + 1;
        let count = retention.chains.max(retention.from_ms.map_or(0, reaching));
        let chained = chains.iter().take(count);
        let chained = chained.flat_map(|chain| chain.parts.iter().chain(&chain.logs)).copied();
        let tail = self.tail(timeline);
        let for_copy = self.0.iter().filter(|file| {
            let is_replaced = file.first().is_some() && file.first() == tail.and_then(BackupFile::first);
            retention.is_copying && file.timeline == timeline && !is_replaced
        });
        let kept = chained
            .chain(tail)
            .chain(for_copy)
            .chain(self.of_other_writers(timeline));
        let kept: BTreeSet<String> = kept.map(BackupFile::path).collect();
        let expired = self.0.extract_if(.., |file| !kept.contains(&file.path()));
        expired.map(|file| file.path()).collect()
    }

    /// The files of timelines that have gone on beside this one. A cluster that was restored as a test may write to the destination
    /// of the original, and must not delete its backup.
    fn of_other_writers(&self, timeline: u64) -> impl Iterator<Item = &BackupFile> {
        let (own, others): (Vec<_>, Vec<_>) = self.0.iter().partition(|file| file.timeline == timeline);
        let oldest_ms = own.iter().map(|file| file.time_ms).min().unwrap_or(u64::MAX);
        let later = others.iter().filter(|file| file.time_ms > oldest_ms);
        let alive: BTreeSet<u64> = later.map(|file| file.timeline).collect();
        others.into_iter().filter(move |file| alive.contains(&file.timeline))
    }
}

impl<'a> Chain<'a> {
    /// For the system shard: how many key shards took buckets when its last file up to `time_ms` was written.
    pub(super) fn ready_at(&self, time_ms: u64) -> Option<u64> {
        let files = self.parts.iter().chain(&self.logs);
        files.rev().find(|file| file.time_ms <= time_ms)?.ready
    }

    /// `logs` ascend by their first entries. Each step takes the log that reaches furthest.
    fn continued(mut self, logs: &[&'a BackupFile]) -> Self {
        let timeline = self.timeline;
        let mut logs = logs.iter().filter(|log| log.timeline == timeline).peekable();
        loop {
            let next = self.next;
            let adjoining = std::iter::from_fn(|| logs.next_if(|log| log.first() <= Some(next)));
            let furthest = adjoining.max_by_key(|log| (log.next, log.time_ms));
            let Some(log) = furthest.filter(|log| (log.next, log.time_ms) > (next, self.until_ms)) else {
                return self;
            };
            (self.next, self.until_ms) = (log.next, self.until_ms.max(log.time_ms));
            self.logs.push(log);
        }
    }
}

/// For the fuzzer: the paths that a destination lists, one a line.
pub fn fuzz(bytes: &[u8]) -> String {
    let parse = |path: &str| BackupFile::parse(path, u64::MAX).inspect(|file| assert_eq!(file.path(), path));
    let mut files = ShardFiles(String::from_utf8_lossy(bytes).lines().filter_map(parse).collect());
    let newest = files
        .chains()
        .first()
        .map(|chain| (chain.parts.len(), chain.logs.len()));
    let (can_restore, needs_copy) = (files.range(1).is_some(), files.needs_copy(1, 0));
    let retention = Retention {
        chains: 1,
        from_ms: None,
        is_copying: false,
    };
    let expired = files.expire(1, retention).len().min(8);
    assert!(!can_restore || files.range(1).is_some(), "a full copy stays");
    format!("{newest:?} {can_restore} {needs_copy} {expired}")
}
