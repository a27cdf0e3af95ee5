//! A shard's Raft log and vote, kept in the store.
//!
//! DUR-1   An append is reported to openraft only after the sync that covers it, except for a leader's commands (`own_sync`). A
//! vote is synced before it is cast.
//!
//! The latest entries stay in memory, up to a limit in bytes, so that replication and apply do not read the tail from disk.
//!
//! When a snapshot is installed, openraft purges the log up to it at once, while the rows are still being switched. So a purge
//! beyond the applied index is recorded only in memory. It becomes durable in the batch that makes the snapshot's rows live, and
//! appends wait for that batch, so that a crash at any point leaves a log without gaps.
//!
//! Knows: entries and votes. Must not know: what commands mean.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clock::milliseconds;
use ids::{NodeId, ShardId};
use metadata::rows::Visit;
use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{AnyError, EntryPayload, LogState, OptionalSend, RaftLogReader, StorageIOError};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::disk_waits::DiskWaits;
use super::layout;
use super::limits::Limits;
use super::own_sync::OwnSync;
use super::pool::Pool;
use super::retention::{LogLimits, LogSizes};
use super::types::{Entry, LogId, ShardTypes, StorageError, Vote, from_value, makes_leader, to_value};
use super::writer::{Durability, Writer};
use crate::shard::{RowStore, Space, StoreFailed, WriteSet};

/// One read of a recovery returns at most about this many bytes (and at least one entry).
pub(super) const READ_BYTES_MAX: usize = Limits::DEFAULT.log_read_bytes_max;
/// How long an append waits for a snapshot's rows to be switched.
const INSTALL_WAIT_MAX: Duration = Duration::from_secs(60);

/// What a shard's log works with.
pub(crate) struct LogParts {
    pub(crate) node: NodeId,
    pub(crate) shard: ShardId,
    pub(crate) store: Arc<dyn RowStore>,
    pub(crate) writer: Writer,
    /// Threads for logs alone.
    pub(crate) reads: Pool,
    pub(crate) cache_bytes_max: usize,
    pub(crate) limits: Limits,
    /// The index after the last applied entry.
    pub(crate) applied_next: watch::Receiver<u64>,
}

/// A shard's log; clones share it.
#[derive(Clone)]
pub(crate) struct ShardLog {
    inner: Arc<Inner>,
}

/// Looks at a log without keeping it open.
pub(super) struct LogWatch(std::sync::Weak<Inner>);

impl LogWatch {
    /// The stored vote and the newest entry, at one moment.
    pub(super) fn vote_and_last(&self) -> Option<(Vote, Option<LogId>)> {
        let inner = self.0.upgrade()?;
        let tail = inner.tail.lock();
        Some((tail.vote?, tail.last))
    }
}

struct Inner {
    parts: LogParts,
    /// Entries grow old by the steady clock: one that is set must neither remove the log nor keep it.
    opened: Instant,
    tail: Mutex<Tail>,
    /// Whether a snapshot is given to openraft to be installed.
    installing: AtomicBool,
    own_sync: OwnSync,
    disk_waits: DiskWaits,
    /// The newest entry that was appended since the start.
    appended: watch::Sender<Option<LogId>>,
}

/// What is known without reading the store.
#[derive(Default)]
struct Tail {
    vote: Option<Vote>,
    /// The last vote that was given to be stored since the start.
    newest_vote: Option<Vote>,
    /// When that was.
    voted: Option<Instant>,
    purged: Option<LogId>,
    last: Option<LogId>,
    /// The latest entries without gaps, ending with `last`, and their encoded sizes.
    recent: VecDeque<(Entry, usize)>,
    recent_bytes: usize,
    sizes: LogSizes,
    /// The last index of a snapshot that is being installed: purged for openraft, not yet in the store.
    awaited: Option<u64>,
}

/// CON-1: openraft lets a node that led when it died lead on under the same vote, but it no longer knows how far the log
/// was committed, so its read index could lie before what was acknowledged. As a vote that was only cast it orders the
/// same among all votes, and the node leads again only after an election, whose first entry commits all before it.
fn to_be_elected_anew(vote: Vote) -> Vote {
    Vote {
        committed: false,
        ..vote
    }
}

/// The first index of an append that may be reported before its sync. A change of members is not, because its commit would allow
/// the next one.
fn reported_early_from(me: NodeId, vote: Option<Vote>, entries: &[Entry]) -> Option<u64> {
    let leads = vote.is_some_and(|vote| makes_leader(vote, me));
    let are_commands = entries
        .iter()
        .all(|entry| matches!(entry.payload, EntryPayload::Normal(_)));
    entries
        .first()
        .filter(|_| leads && are_commands)
        .map(|entry| entry.log_id.index)
}

#[expect(clippy::result_large_err, reason = "the errors are those of openraft's traits")]
impl ShardLog {
    /// Finds out where the shard's log stands, and removes what an unfinished purge left. Blocks on the store.
    ///
    /// # Errors
    /// When the store fails.
    pub(crate) fn open(parts: LogParts) -> Result<Self, StoreFailed> {
        let store = parts.store.as_ref();
        let shard = parts.shard;
        let vote = store
            .get(Space::State, &layout::vote(shard))?
            .map(|v| from_value(&v))
            .transpose()?
            .map(to_be_elected_anew);
        let purged = stored_purged(store, shard)?;
        let first = purged.map_or(0, |purged| purged.index + 1);
        remove_below(store, shard, first, parts.limits.log_remove_rows_max)?;
        let (from, until) = (layout::log(shard, first), layout::log(shard, u64::MAX));
        let last = match store.last(Space::Log, &from, &until)? {
            Some((_, value)) => Some(from_value::<Entry>(&value)?.log_id),
            None => purged,
        };
        let mut tail = Tail {
            vote,
            purged,
            last,
            ..Tail::default()
        };
        if let Some(last) = last.filter(|last| last.index >= first) {
            let bytes = store.bytes_between(Space::Log, &from, &until);
            tail.sizes = LogSizes::found(first, last.index, bytes, 0);
        }
        Ok(Self {
            inner: Arc::new(Inner {
                parts,
                opened: Instant::now(),
                tail: Mutex::new(tail),
                installing: AtomicBool::new(false),
                own_sync: OwnSync::default(),
                disk_waits: DiskWaits::default(),
                appended: watch::Sender::default(),
            }),
        })
    }

    /// Bytes of the log, roughly.
    pub(crate) fn bytes(&self) -> u64 {
        self.inner.tail.lock().sizes.bytes()
    }

    /// Bytes of the entries `from..until`, roughly.
    pub(crate) fn bytes_between(&self, from: u64, until: u64) -> u64 {
        self.inner.tail.lock().sizes.bytes_between(from, until)
    }

    /// The last log id, as far as openraft was told.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.inner.tail.lock().last
    }

    pub(super) fn watch(&self) -> LogWatch {
        LogWatch(Arc::downgrade(&self.inner))
    }

    pub(super) fn own_sync(&self) -> &OwnSync {
        &self.inner.own_sync
    }

    pub(super) fn disk_waits(&self) -> &DiskWaits {
        &self.inner.disk_waits
    }

    /// The vote that openraft last changed to, which may not be synced yet.
    pub(super) fn newest_vote(&self) -> Option<Vote> {
        self.inner.tail.lock().newest_vote
    }

    /// When the vote last changed, or else when the log was opened.
    pub(super) fn voted(&self) -> Instant {
        self.inner.tail.lock().voted.unwrap_or(self.inner.opened)
    }

    pub(super) fn appended(&self) -> watch::Receiver<Option<LogId>> {
        self.inner.appended.subscribe()
    }

    /// Whether a clone exists.
    pub(super) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.inner) > 1
    }

    /// The last index that may be purged; see [`LogSizes::purge_upto`].
    pub(crate) fn purge_upto(&self, limits: LogLimits, applied: u64, held: Option<u64>) -> Option<u64> {
        let now_ms = milliseconds(self.inner.opened.elapsed());
        self.inner.tail.lock().sizes.purge_upto(limits, now_ms, applied, held)
    }

    /// Tells that a snapshot is given to openraft to be installed, or that this has ended.
    pub(crate) fn set_installing(&self, installing: bool) {
        self.inner.installing.store(installing, Ordering::SeqCst);
    }

    /// The first index that was not purged.
    pub(super) fn first(&self) -> u64 {
        self.inner.tail.lock().purged.map_or(0, |purged| purged.index + 1)
    }

    /// Removes rows of a purged log that are still in the store. The purge point in memory is ahead of the stored one while a
    /// snapshot is being installed, and a crash would then leave a hole.
    pub(crate) fn remove_purged_rows(&self) -> Result<(), StoreFailed> {
        let parts = &self.inner.parts;
        let first = stored_purged(parts.store.as_ref(), parts.shard)?.map_or(0, |purged| purged.index + 1);
        remove_below(
            parts.store.as_ref(),
            parts.shard,
            first,
            parts.limits.log_remove_rows_max,
        )
    }

    async fn write(&self, set: WriteSet, durability: Durability) -> Result<(), StoreFailed> {
        let _wait = self.inner.disk_waits.begin();
        self.inner.parts.writer.write(set, durability).await
    }

    /// Waits until the snapshot that is being installed is in the store.
    async fn install_finished(&self) -> Result<(), StorageError> {
        let Some(awaited) = self.inner.tail.lock().awaited else {
            return Ok(());
        };
        let mut applied_next = self.inner.parts.applied_next.clone();
        let finished = tokio::time::timeout(INSTALL_WAIT_MAX, applied_next.wait_for(|next| *next > awaited)).await;
        if !matches!(finished, Ok(Ok(_))) {
            let reason = format!("the snapshot up to {awaited} was not installed in time");
            return Err(StorageIOError::write_logs(AnyError::error(reason)).into());
        }
        self.inner.tail.lock().awaited = None;
        Ok(())
    }

    async fn read(&self, from: u64, until: u64, bytes_max: usize) -> Result<Vec<Entry>, StorageError> {
        // Rows of purged entries may still be in the store for a while.
        let from = from.max(self.first());
        if from >= until {
            return Ok(Vec::new());
        }
        if let Some(entries) = self.inner.tail.lock().recent(from, until, bytes_max) {
            return Ok(entries);
        }
        // The store may not have the last of them yet.
        let written = self.inner.own_sync.wait_for(until - 1).await;
        written.map_err(|e| StorageIOError::read_logs(AnyError::new(&e)))?;
        let inner = Arc::clone(&self.inner);
        let read = self
            .inner
            .parts
            .reads
            .run_patiently(move || read_entries(inner.parts.store.as_ref(), inner.parts.shard, from, until, bytes_max))
            .await;
        match read {
            Ok(entries) => entries.map_err(|e| StorageIOError::read_logs(AnyError::new(&e)).into()),
            Err(fault) => Err(StorageIOError::read_logs(AnyError::error(format!("{fault:?}"))).into()),
        }
    }
}

fn stored_purged(store: &dyn RowStore, shard: ShardId) -> Result<Option<LogId>, StoreFailed> {
    let value = store.get(Space::State, &layout::purged(shard))?;
    value.map(|value| from_value(&value)).transpose()
}

/// Reads the entries `from..until`, at most about `bytes_max` bytes of them, and at least one.
pub(super) fn read_entries(
    store: &dyn RowStore,
    shard: ShardId,
    from: u64,
    until: u64,
    bytes_max: usize,
) -> Result<Vec<Entry>, StoreFailed> {
    let (first, end) = (layout::log(shard, from), layout::log(shard, until));
    let mut entries = Vec::new();
    let mut bytes = 0;
    let mut outcome = Ok(());
    store.scan(Space::Log, &first, &end, &mut |_, value| match from_value(value) {
        Ok(entry) => {
            entries.push(entry);
            bytes += value.len();
            if bytes < bytes_max { Visit::Next } else { Visit::Stop }
        }
        Err(e) => {
            outcome = Err(e);
            Visit::Stop
        }
    })?;
    outcome.map(|()| entries)
}

impl Tail {
    /// Entries from memory, when it holds the first of them.
    fn recent(&self, from: u64, until: u64, bytes_max: usize) -> Option<Vec<Entry>> {
        let first = self.recent.front()?.0.log_id.index;
        let skipped = usize::try_from(from.checked_sub(first)?).ok()?;
        let mut bytes = 0;
        let wanted = self.recent.iter().skip(skipped).take_while(|(entry, size)| {
            let fits = bytes < bytes_max && entry.log_id.index < until;
            bytes += size;
            fits
        });
        Some(wanted.map(|(entry, _)| entry.clone()).collect())
    }

    fn push(&mut self, entry: Entry, bytes: usize, now_ms: u64, mark_bytes: u64) {
        self.last = Some(entry.log_id);
        self.sizes
            .appended(entry.log_id.index, bytes as u64, now_ms, mark_bytes);
        self.recent_bytes += bytes;
        self.recent.push_back((entry, bytes));
    }

    /// Forgets the oldest entries until `bytes_max` are left. Called before new ones are pushed, so that an entry is
    /// never forgotten before it was written.
    fn trim(&mut self, bytes_max: usize) {
        while self.recent_bytes > bytes_max {
            let Some((_, bytes)) = self.recent.pop_front() else {
                return;
            };
            self.recent_bytes -= bytes;
        }
    }

    fn truncate(&mut self, since: u64, last: Option<LogId>) {
        while self.recent.back().is_some_and(|(entry, _)| entry.log_id.index >= since) {
            self.recent_bytes -= self.recent.pop_back().map_or(0, |(_, bytes)| bytes);
        }
        self.sizes.truncated(since);
        self.last = last;
    }

    fn purge(&mut self, upto: LogId) {
        while self
            .recent
            .front()
            .is_some_and(|(entry, _)| entry.log_id.index <= upto.index)
        {
            self.recent_bytes -= self.recent.pop_front().map_or(0, |(_, bytes)| bytes);
        }
        self.sizes.purged(upto.index);
        self.purged = Some(upto);
        if self.last < Some(upto) {
            self.last = Some(upto);
        }
    }
}

/// Removes the entries below `first`, `rows_max` per batch.
pub(super) fn remove_below(store: &dyn RowStore, shard: ShardId, first: u64, rows_max: u64) -> Result<(), StoreFailed> {
    let (from, until) = (layout::log(shard, 0), layout::log(shard, first));
    let mut next = from;
    loop {
        let mut set = WriteSet::new();
        let mut rows = 0;
        store.scan(Space::Log, &next, &until, &mut |key, _| {
            set.remove(Space::Log, key.to_vec());
            rows += 1;
            if rows < rows_max { Visit::Next } else { Visit::Stop }
        })?;
        let Some(last) = set.rows().last().map(|row| row.key.clone()) else {
            return Ok(());
        };
        store.write(&set)?;
        next = last;
        next.push(0);
    }
}

fn start_of(range: &impl RangeBounds<u64>) -> u64 {
    match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start + 1,
        Bound::Unbounded => 0,
    }
}

fn end_of(range: &impl RangeBounds<u64>) -> u64 {
    match range.end_bound() {
        Bound::Included(end) => end + 1,
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    }
}

impl RaftLogReader<ShardTypes> for ShardLog {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError> {
        self.read(start_of(&range), end_of(&range), usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, StorageError> {
        self.read(start, end, self.inner.parts.limits.log_read_bytes_max).await
    }
}

impl RaftLogStorage<ShardTypes> for ShardLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<ShardTypes>, StorageError> {
        let tail = self.inner.tail.lock();
        Ok(LogState {
            last_purged_log_id: tail.purged,
            last_log_id: tail.last,
        })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        {
            let mut tail = self.inner.tail.lock();
            (tail.newest_vote, tail.voted) = (Some(*vote), Some(Instant::now()));
        }
        let mut set = WriteSet::new();
        set.put(Space::State, layout::vote(self.inner.parts.shard), to_value(vote));
        let written = self.write(set, Durability::Synced).await;
        written.map_err(|e| StorageIOError::write_vote(AnyError::new(&e)))?;
        self.inner.tail.lock().vote = Some(*vote);
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        Ok(self.inner.tail.lock().vote)
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<ShardTypes>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.install_finished().await?;
        let Inner { parts, own_sync, .. } = &*self.inner;
        let earlier = own_sync.wait().await;
        earlier.map_err(|e| StorageIOError::write_logs(AnyError::new(&e)))?;
        let entries: Vec<Entry> = entries.into_iter().collect();
        let mut set = WriteSet::new();
        let (early_from, last) = {
            let now_ms = milliseconds(self.inner.opened.elapsed());
            let mut tail = self.inner.tail.lock();
            let early_from = reported_early_from(parts.node, tail.vote, &entries);
            tail.trim(parts.cache_bytes_max);
            for entry in entries {
                let value = to_value(&entry);
                let size = value.len();
                set.put(Space::Log, layout::log(parts.shard, entry.log_id.index), value);
                tail.push(entry, size, now_ms, parts.limits.log_mark_bytes);
            }
            (early_from, tail.last)
        };
        let report = |outcome: Result<(), StoreFailed>| callback.log_io_completed(outcome.map_err(io::Error::other));
        let wait = self.inner.disk_waits.begin();
        match early_from {
            Some(first) => {
                let pending = own_sync.begin(first);
                let synced = |outcome| {
                    drop(wait);
                    pending.end(outcome);
                };
                parts.writer.submit(set, Durability::Synced, synced).await;
                report(Ok(()));
            }
            None => {
                let synced = |outcome| {
                    drop(wait);
                    report(outcome);
                };
                parts.writer.submit(set, Durability::Synced, synced).await;
            }
        }
        self.inner.appended.send_replace(last);
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        let first = self.inner.tail.lock().purged.map_or(0, |purged| purged.index + 1);
        let before = match log_id.index.checked_sub(1).filter(|index| *index >= first) {
            Some(index) => self
                .read(index, index + 1, usize::MAX)
                .await?
                .first()
                .map(|entry| entry.log_id),
            None => self.inner.tail.lock().purged,
        };
        let last = self.inner.tail.lock().last.map_or(0, |last| last.index);
        let mut set = WriteSet::new();
        for index in log_id.index..=last {
            set.remove(Space::Log, layout::log(self.inner.parts.shard, index));
        }
        let written = self.write(set, Durability::Synced).await;
        written.map_err(|e| StorageIOError::write_logs(AnyError::new(&e)))?;
        self.inner.tail.lock().truncate(log_id.index, before);
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        let above_applied = log_id.index >= *self.inner.parts.applied_next.borrow();
        if above_applied && self.inner.installing.load(Ordering::SeqCst) {
            let mut tail = self.inner.tail.lock();
            tail.purge(log_id);
            tail.awaited = Some(log_id.index);
            return Ok(());
        }
        let mut set = WriteSet::new();
        set.put(Space::State, layout::purged(self.inner.parts.shard), to_value(&log_id));
        let written = self.write(set, Durability::Unsynced).await;
        written.map_err(|e| StorageIOError::write_logs(AnyError::new(&e)))?;
        self.inner.tail.lock().purge(log_id);
        // The rows themselves may go later: reads begin at the purge point, and the next start finishes the job.
        let log = self.clone();
        tokio::spawn(async move {
            log.inner
                .parts
                .reads
                .clone()
                .run(move || log.remove_purged_rows())
                .await
        });
        Ok(())
    }
}

#[cfg(test)]
#[path = "log_tests.rs"]
mod tests;
