//! Backs up one shard to one target: writes the log once in each period, starts full copies, and deletes old files.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clock::threads;
use ids::ShardId;
use tokio::task::JoinSet;
use tokio::time::Instant;
use wire::status::BackupProgress;

use super::progress::FRESH_MS;
use super::{Continuous, PERIODS_PER_LISTING, Target};
use crate::shard::continuous::{BackupFile, FullCopy, LogEnd, Retention, ShardFiles};

/// The second one stands in if the newest full copy is damaged.
const CHAINS_KEPT: usize = 2;
/// The longest pause after a full copy that failed.
const COPY_PAUSE_MAX: Duration = Duration::from_secs(900);
/// More deletions wait for the next period, so that they do not delay the log.
const DELETING_MAX: Duration = Duration::from_secs(3);
/// The full copy of a shard with fewer entries does not wait for that of a large one, so that a new shard has a backup at once.
const SMALL_ENTRIES_MAX: u64 = 256;

pub(super) struct Writer {
    shared: Arc<Continuous>,
    target: Target,
    shard: ShardId,
    files: ShardFiles,
    /// When `files` was listed, and the node's folders then; unset if it may be wrong.
    listed: Option<(Instant, Vec<PathBuf>)>,
    expired: Vec<String>,
    /// The timeline that is known to be accepted.
    accepted: Option<u64>,
    /// At most one. It returns how long it took.
    copy: JoinSet<io::Result<Duration>>,
    copy_error: Option<String>,
    copy_pause: Duration,
    next_copy: Instant,
    /// The destination had no space, and nothing was given up for that yet.
    is_full: bool,
    range: Option<(u64, u64)>,
}

impl Writer {
    pub(super) fn new(shared: Arc<Continuous>, target: Target, shard: ShardId) -> Self {
        Self {
            shared,
            target,
            shard,
            files: ShardFiles::default(),
            listed: None,
            expired: Vec::new(),
            accepted: None,
            copy: JoinSet::new(),
            copy_error: None,
            copy_pause: Duration::ZERO,
            next_copy: Instant::now(),
            is_full: false,
            range: None,
        }
    }

    /// Ends when this node is no longer the shard's voter or leader.
    pub(super) async fn run(mut self) {
        let mut logged = None;
        while self.shared.writes(self.target, self.shard) {
            let next_round = Instant::now() + self.shared.period();
            let outcome = self.round().await.map_err(|error| self.failed(&error));
            let error = outcome.clone().err().or_else(|| self.copy_error.clone());
            if let Some(error) = error.as_ref().filter(|_| logged.is_none()) {
                tracing::warn!(shard = %self.shard, error, "the continuous backup failed; retrying");
            }
            if outcome != Ok(false) || logged.is_some() {
                self.report(error.clone());
            }
            logged = error;
            // A shard that waits for its upgrade or for `accept` starts within a second of it.
            let wake = match outcome {
                Ok(false) => Instant::now() + self.shared.context.options.idle_pause,
                _ => next_round,
            };
            tokio::select! {
                () = tokio::time::sleep_until(wake) => {}
                Some(copied) = self.copy.join_next() => self.copy_ended(copied.unwrap_or_else(|e| Err(e.into()))),
            }
        }
    }

    /// False if the shard is not backed up now.
    async fn round(&mut self) -> io::Result<bool> {
        let end = self.shared.context.shards.log_end(self.shard).await;
        let Some(end) = end.map_err(io::Error::other)?.filter(|end| self.is_accepted(end)) else {
            return Ok(false);
        };
        let (shared, timeline) = (Arc::clone(&self.shared), end.timeline);
        let destination = shared.destination(self.target).map_err(io::Error::other)?;
        let roots = shared.local.roots();
        let is_recent = |(at, of): &(Instant, _)| at.elapsed() < shared.period() * PERIODS_PER_LISTING && *of == roots;
        if !self.listed.as_ref().is_some_and(is_recent) {
            let listed = destination.list(&shared.folder(self.target, self.shard)).await?;
            let files = listed
                .iter()
                .filter_map(|(path, bytes)| BackupFile::parse(path, *bytes));
            let files = files.filter(|file| !is_beyond(file, timeline, end.next(), end.time_ms));
            (self.files, self.listed) = (ShardFiles(files.collect()), Some((Instant::now(), roots)));
            self.expired.clear();
        }
        let written = self.write_log(&end).await;
        self.is_full |= is_full(&written);
        self.range = self.files.range(timeline);
        let retention = self.retention(end.time_ms);
        self.expired.extend(self.files.expire(timeline, retention));
        let (begun, mut deleted) = (Instant::now(), Ok(()));
        while let Some(path) = self
            .expired
            .pop_if(|_| deleted.is_ok() && begun.elapsed() < DELETING_MAX)
        {
            deleted = destination.delete(&path).await;
        }
        written?;
        if self.copy.is_empty() && Instant::now() >= self.next_copy && self.files.needs_copy(timeline, shared.kept_ms())
        {
            let is_small = end.next() < SMALL_ENTRIES_MAX;
            self.copy
                .spawn(copy(shared, self.target, self.shard, timeline, is_small));
        }
        deleted.map(|()| true)
    }

    /// Until a restore or recovery is accepted, the shard's backup stays as it is: the operator may need another time.
    fn is_accepted(&mut self, end: &LogEnd) -> bool {
        let context = &self.shared.context;
        // In this order: the restore's record is written before the check's.
        let is_accepted = |mark| context.checked_marks().get(&self.shard) == Some(&mark) && !context.awaits_accept();
        if self.accepted != Some(end.timeline) && end.mark.is_none_or(is_accepted) {
            self.accepted = Some(end.timeline);
        }
        self.accepted == Some(end.timeline)
    }

    async fn write_log(&mut self, end: &LogEnd) -> io::Result<()> {
        let folder = self.shared.folder(self.target, self.shard);
        let Some(mut first) = first_to_write(self.files.tail(end.timeline), end.first, end.next(), end.time_ms) else {
            return Ok(());
        };
        loop {
            let exported = self.shared.context.shards.export_log(&folder, first, end).await;
            let (file, content) = exported.map_err(io::Error::other)?;
            first = file.next;
            self.files.0.push(put(&self.shared, self.target, file, content).await?);
            if first >= end.next() {
                return Ok(());
            }
        }
    }

    fn retention(&mut self, time_ms: u64) -> Retention {
        let shared = &self.shared;
        let until_ms = self.range.map_or(0, |(_, until_ms)| until_ms);
        // Each failure costs only the oldest chain.
        let count = std::mem::take(&mut self.is_full).then(|| self.files.chains().len());
        let (chains, from_ms) = match count {
            _ if shared.context.awaits_accept() => (usize::MAX, None),
            Some(count @ 2..) => (count - 1, None),
            Some(_) if self.target == Target::Nodes && shared.others_cover(until_ms) => (0, None),
            Some(_) => (1, None),
            None => (CHAINS_KEPT, Some(time_ms.saturating_sub(shared.kept_ms()))),
        };
        Retention {
            chains,
            from_ms,
            is_copying: !self.copy.is_empty(),
        }
    }

    /// A request that failed may have taken effect.
    fn failed(&mut self, error: &io::Error) -> String {
        self.listed = None;
        error.to_string()
    }

    fn copy_ended(&mut self, copied: io::Result<Duration>) {
        self.listed = None;
        self.is_full |= is_full(&copied);
        self.copy_error = copied.as_ref().err().map(|error| self.failed(error));
        self.copy_pause = match copied {
            Ok(_) => Duration::ZERO,
            Err(_) => (2 * self.copy_pause).clamp(self.shared.period(), COPY_PAUSE_MAX),
        };
        // If the log keeps getting gaps, copies take at most a fifth of the time.
        self.next_copy = Instant::now() + copied.map_or(self.copy_pause, |took| 4 * took);
    }

    fn report(&self, error: Option<String>) {
        let (from_ms, until_ms) = self.range.unzip();
        let progress = BackupProgress {
            shard: self.shard.0,
            is_destination: self.target == Target::Destination,
            from_ms,
            until_ms,
            bytes: self.files.0.iter().map(|file| file.bytes).sum(),
            error,
        };
        let reports = &self.shared.context.holds.reports;
        reports.0.lock().insert((self.target, self.shard), progress);
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let reports = &self.shared.context.holds.reports;
        reports.0.lock().remove(&(self.target, self.shard));
    }
}

fn is_full<T>(outcome: &io::Result<T>) -> bool {
    matches!(outcome, Err(error) if error.kind() == io::ErrorKind::StorageFull)
}

/// Whether a file claims entries or a time that the shard has not reached. As the tail it would stop the backup.
fn is_beyond(file: &BackupFile, timeline: u64, next: u64, time_ms: u64) -> bool {
    file.time_ms > time_ms.saturating_add(FRESH_MS) || (file.timeline == timeline && file.next > next)
}

/// Where the next log begins, if the replica has the entries `kept..next` at `time_ms`. `None` if there is nothing to add.
fn first_to_write(tail: Option<&BackupFile>, kept: u64, next: u64, time_ms: u64) -> Option<u64> {
    match tail {
        Some(tail) if (tail.next, tail.time_ms) >= (next, time_ms) => None,
        Some(tail) if tail.is_replaceable() && tail.first() >= Some(kept) => tail.first(),
        Some(tail) if tail.next >= kept => Some(tail.next),
        // The log has a gap, or is new, so a full copy follows.
        _ => Some(next),
    }
}

async fn put(shared: &Arc<Continuous>, target: Target, file: BackupFile, content: Vec<u8>) -> io::Result<BackupFile> {
    let (keys, named) = (Arc::clone(shared), file.clone());
    let encrypted = threads::blocking(move || keys.cipher.encrypt(&named, content, keys.rng.as_ref())).await;
    let encrypted = encrypted.map_err(|e| io::Error::other(e.to_string()))??;
    let bytes = encrypted.len() as u64;
    let destination = shared.destination(target).map_err(io::Error::other)?;
    destination.put(&file.path(), encrypted).await?;
    let kind = if file.first().is_some() { "log" } else { "full" };
    metrics::counter!("halo_continuous_backup_written_bytes_total", "kind" => kind).increment(bytes);
    Ok(BackupFile { bytes, ..file })
}

async fn copy(
    shared: Arc<Continuous>,
    target: Target,
    shard: ShardId,
    timeline: u64,
    is_small: bool,
) -> io::Result<Duration> {
    let _turn = shared.copies[target as usize].acquire_many(u32::from(!is_small)).await;
    let (begun, folder) = (Instant::now(), shared.folder(target, shard));
    let full = FullCopy::begin(&shared.context.shards, shard, timeline, &folder).await;
    let mut full = full.map_err(io::Error::other)?;
    let mut last = String::new();
    while let Some((file, content)) = full.next_part().await.map_err(io::Error::other)? {
        last = put(&shared, target, file, content).await?.path();
    }
    let listed = shared
        .destination(target)
        .map_err(io::Error::other)?
        .list(&folder)
        .await?;
    match listed.iter().any(|(path, _)| *path == last) {
        true => Ok(begun.elapsed()),
        false => Err(io::Error::other(
            "the destination does not list the files that it has accepted",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_continues_its_tail_or_replaces_a_small_one() {
        let tail = |bytes| BackupFile::parse("c/shard-1/w/500-0-20-10.log", bytes);
        for (bytes, kept, next, time_ms, wanted) in [
            (1 << 20, 0, 30, 600, Some(20)),
            (100, 0, 30, 600, Some(10)),
            (100, 11, 30, 600, Some(20)),
            (100, 21, 30, 600, Some(30)),
            (100, 0, 20, 600, Some(10)),
            (100, 0, 20, 500, None),
            (100, 0, 15, 600, None),
        ] {
            assert_eq!(first_to_write(tail(bytes).as_ref(), kept, next, time_ms), wanted);
        }
        assert_eq!(first_to_write(None, 0, 30, 600), Some(30));
    }

    #[test]
    fn a_file_that_is_ahead_of_the_shard_is_ignored() {
        let is_ignored = |name| {
            is_beyond(
                &BackupFile::parse(&format!("c/shard-1/w/{name}"), 0).unwrap(),
                0,
                20,
                500,
            )
        };
        assert!(is_ignored("500-0-21-10.log") && is_ignored("900000-0-20-10.log"));
        assert!(!is_ignored("510-0-20-10.log") && !is_ignored("400-3-99-10.log"));
    }
}
