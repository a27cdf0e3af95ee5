//! Named memory pools: any code that holds bytes of a body holds a share of a pool (MEM-1).
//!
//! A pool is fair between projects: no project holds more than eight times the free memory, unless that is its only share. So a
//! single project can use eight ninths of the pool, a busy project is throttled as soon as others arrive, and there is always
//! room for one more project. Waiters are served in order of arrival, so that large requests do not starve.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use metadata::model::ProjectId;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::error::StoreError;
use crate::metrics::{POOL_REFUSALS, POOL_USED_BYTES};

/// How many times of what is left free a project may hold.
const TIMES_OF_FREE: usize = 8;

/// A bounded amount of memory. Clones are the same pool.
#[derive(Clone, Debug)]
pub(crate) struct BytePool {
    name: &'static str,
    bytes: usize,
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    free: usize,
    /// What each project holds; none holds nothing.
    held: HashMap<ProjectId, usize>,
    waiting: VecDeque<Waiter>,
}

#[derive(Debug)]
struct Waiter {
    project: ProjectId,
    bytes: usize,
    granted: oneshot::Sender<Share>,
}

/// A share of a pool of memory; given back when dropped.
#[derive(Debug)]
pub struct Share {
    pool: BytePool,
    project: ProjectId,
    bytes: AtomicUsize,
}

impl State {
    fn held(&self, project: &str) -> usize {
        self.held.get(project).copied().unwrap_or(0)
    }

    /// Whether a project may have `bytes` more now.
    fn may_take(&self, project: &str, bytes: usize) -> bool {
        (self.held(project) == 0 && bytes <= self.free) || self.leaves_room(project, bytes, TIMES_OF_FREE)
    }

    /// Whether a project with `bytes` more would hold at most `times_of_free` times what is left.
    fn leaves_room(&self, project: &str, bytes: usize, times_of_free: usize) -> bool {
        let left = self.free.checked_sub(bytes);
        left.is_some_and(|left| self.held(project) + bytes <= left.saturating_mul(times_of_free))
    }

    /// Whether somebody who waits comes before a project that asks now: one who lacks room, or who waits for the same project.
    /// Whoever has its part holds up nobody else.
    fn is_behind(&self, project: &str) -> bool {
        let mut waiting = self.waiting.iter().filter(|waiter| !waiter.granted.is_closed());
        waiting.any(|waiter| waiter.project == project || self.held(&waiter.project) == 0)
    }

    fn take(&mut self, project: &str, bytes: usize) {
        self.free -= bytes;
        match self.held.get_mut(project) {
            Some(held) => *held += bytes,
            None if bytes > 0 => drop(self.held.insert(project.to_owned(), bytes)),
            None => {}
        }
    }

    fn give_back(&mut self, project: &str, bytes: usize) {
        self.free += bytes;
        if let Some(held) = self.held.get_mut(project) {
            *held -= bytes;
            if *held == 0 {
                self.held.remove(project);
            }
        }
    }

    /// The next waiter who gets what it waits for. Whoever has its part is passed over, with all that wait for the same
    /// project; one that only lacks room holds up the others.
    fn next(&mut self) -> Option<Waiter> {
        self.waiting.retain(|waiter| !waiter.granted.is_closed());
        let mut passed_over = HashSet::new();
        for (place, waiter) in self.waiting.iter().enumerate() {
            let project = waiter.project.as_str();
            if passed_over.contains(project) {
                continue;
            }
            if self.may_take(project, waiter.bytes) {
                let waiter = self.waiting.remove(place)?;
                self.take(&waiter.project, waiter.bytes);
                return Some(waiter);
            }
            if self.held(project) == 0 {
                return None;
            }
            passed_over.insert(project);
        }
        None
    }
}

impl BytePool {
    pub(crate) fn new(name: &'static str, bytes: usize) -> Self {
        let bytes = bytes.max(1);
        let state = State {
            free: bytes,
            held: HashMap::new(),
            waiting: VecDeque::new(),
        };
        let pool = Self {
            name,
            bytes,
            state: Arc::new(Mutex::new(state)),
        };
        pool.show(bytes);
        pool
    }

    /// Waits at most `wait` for a share of `bytes`. A share larger than the pool is the whole pool.
    pub(crate) async fn acquire(&self, project: &str, bytes: usize, wait: Duration) -> Result<Share, StoreError> {
        let bytes = bytes.min(self.bytes);
        if let Some(share) = self.try_acquire(project, bytes) {
            return Ok(share);
        }
        let (granted, share) = oneshot::channel();
        self.state.lock().waiting.push_back(Waiter {
            project: project.to_owned(),
            bytes,
            granted,
        });
        // What was given back since the first look went to nobody.
        self.serve();
        match tokio::time::timeout(wait, share).await {
            Ok(Ok(share)) => Ok(share),
            // The sender stays in the pool until the share is granted, so the other case is the end of the wait.
            _ => {
                metrics::counter!(POOL_REFUSALS, "pool" => self.name).increment(1);
                Err(StoreError::SlowDown)
            }
        }
    }

    /// A share of `bytes` if so much is free now and nobody comes before.
    pub(crate) fn try_acquire(&self, project: &str, bytes: usize) -> Option<Share> {
        self.take_if(project, bytes, |state| state.may_take(project, bytes))
    }

    /// As [`Self::try_acquire`], for what a request can do without: the project then holds at most `times_of_free` times
    /// what is left, so that there stays room for what its other requests need.
    pub(crate) fn try_acquire_spare(&self, project: &str, bytes: usize, times_of_free: usize) -> Option<Share> {
        self.take_if(project, bytes, |state| state.leaves_room(project, bytes, times_of_free))
    }

    fn take_if(&self, project: &str, bytes: usize, fits: impl FnOnce(&State) -> bool) -> Option<Share> {
        let mut state = self.state.lock();
        if !fits(&state) || state.is_behind(project) {
            return None;
        }
        state.take(project, bytes);
        let free = state.free;
        drop(state);
        self.show(free);
        Some(self.share(project.to_owned(), bytes))
    }

    /// A share without any bytes, to [grow](Share::grow).
    pub(crate) fn empty_share(&self, project: &str) -> Share {
        self.share(project.to_owned(), 0)
    }

    /// The pool's size.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Bytes in use now.
    pub(crate) fn used_bytes(&self) -> usize {
        self.bytes - self.state.lock().free
    }

    /// Gives waiters what is free.
    fn serve(&self) {
        loop {
            let mut state = self.state.lock();
            let (next, free) = (state.next(), state.free);
            drop(state);
            self.show(free);
            let Some(waiter) = next else { return };
            // One that has just gone away gives it back at once.
            let _ = waiter.granted.send(self.share(waiter.project, waiter.bytes));
        }
    }

    fn share(&self, project: ProjectId, bytes: usize) -> Share {
        let pool = self.clone();
        let bytes = AtomicUsize::new(bytes);
        Share { pool, project, bytes }
    }

    fn show(&self, free: usize) {
        metrics::gauge!(POOL_USED_BYTES, "pool" => self.name).set((self.bytes - free) as f64);
    }
}

impl Share {
    /// Whose it is.
    #[must_use]
    pub fn project(&self) -> &str {
        &self.project
    }

    /// Takes `bytes` more, before they are there.
    ///
    /// # Errors
    /// [`StoreError::SlowDown`] at once when so much is not free.
    pub fn grow(&self, bytes: usize) -> Result<(), StoreError> {
        let Some(more) = self.pool.try_acquire(&self.project, bytes) else {
            metrics::counter!(POOL_REFUSALS, "pool" => self.pool.name).increment(1);
            return Err(StoreError::SlowDown);
        };
        self.bytes
            .fetch_add(more.bytes.swap(0, Ordering::Relaxed), Ordering::Relaxed);
        Ok(())
    }

    /// Moves up to `bytes` into a share of their own.
    pub(crate) fn split_off(&mut self, bytes: usize) -> Self {
        let held = self.bytes.get_mut();
        let taken = bytes.min(*held);
        *held -= taken;
        self.pool.share(self.project.clone(), taken)
    }

    /// The same bytes, which give the share back when the last reference to them is dropped.
    #[must_use]
    pub fn attach(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Held { bytes, _share: self })
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let held = *self.bytes.get_mut();
        if held > 0 {
            self.pool.state.lock().give_back(&self.project, held);
            self.pool.serve();
        }
    }
}

struct Held {
    bytes: Bytes,
    _share: Share,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn mem_1_a_full_pool_refuses_after_the_wait() {
        let pool = BytePool::new("test", 800);
        let held = pool.acquire("a", 800, Duration::ZERO).await.unwrap();
        assert_eq!(pool.acquire("a", 1, SECOND).await.unwrap_err(), StoreError::SlowDown);
        drop(held);
        assert!(pool.acquire("a", 1, SECOND).await.is_ok());
        assert_eq!(pool.used_bytes(), 0);
    }

    #[tokio::test]
    async fn a_share_larger_than_the_pool_is_the_whole_pool() {
        let pool = BytePool::new("test", 200);
        let share = pool.acquire("a", 10_000, Duration::ZERO).await.unwrap();
        assert_eq!(pool.used_bytes(), 200);
        drop(share);
        assert_eq!(pool.used_bytes(), 0);
    }

    #[tokio::test]
    async fn a_share_ends_with_its_bytes() {
        let pool = BytePool::new("test", 800);
        let share = pool.acquire("a", 100, Duration::ZERO).await.unwrap();
        let bytes = share.attach(Bytes::from_static(b"halo"));
        let part = bytes.slice(1..3);
        drop(bytes);
        assert_eq!((&part[..], pool.used_bytes()), (&b"al"[..], 100));
        drop(part);
        assert_eq!(pool.used_bytes(), 0);
    }

    #[test]
    fn mem_1_a_share_grows_until_the_pool_is_empty() {
        let pool = BytePool::new("test", 900);
        let share = pool.empty_share("a");
        assert_eq!((share.grow(300), share.grow(500)), (Ok(()), Ok(())));
        assert_eq!(share.grow(1), Err(StoreError::SlowDown));
        assert_eq!(pool.used_bytes(), 800);
        drop(share);
        assert_eq!(pool.used_bytes(), 0);
    }

    #[tokio::test]
    async fn each_project_finds_room_however_many_are_busy() {
        let pool = BytePool::new("test", 1000);
        let mut shares = Vec::new();
        let mut took = Vec::new();
        for project in ["a", "b", "c"] {
            let mine: Vec<_> = std::iter::from_fn(|| pool.try_acquire(project, 1)).collect();
            took.push(mine.len());
            shares.extend(mine);
        }
        assert_eq!(took, [888, 99, 11]);
        drop(shares);
        assert_eq!(pool.state.lock().held, HashMap::new());
    }

    #[tokio::test(start_paused = true)]
    async fn waiters_are_served_in_order_but_for_those_who_have_their_part() {
        let pool = BytePool::new("test", 100);
        let mut mine = vec![pool.try_acquire("a", 50).unwrap(), pool.try_acquire("a", 35).unwrap()];
        let order = Mutex::new(Vec::new());
        let wait = async |project, bytes| {
            let share = pool.acquire(project, bytes, SECOND).await.unwrap();
            order.lock().push((project, bytes));
            share
        };
        let leave = async {
            tokio::task::yield_now().await;
            assert_eq!(*order.lock(), [("b", 14)], "`a` has its part, and `c` waits for room");
            mine.pop();
        };
        let shares = tokio::join!(wait("a", 10), wait("b", 14), wait("c", 20), wait("d", 1), leave);
        assert_eq!(order.lock().len(), 4);
        drop((shares, mine));
        assert_eq!(pool.used_bytes(), 0);
    }

    /// One project's slow clients kept all others from reading ahead.
    #[tokio::test(start_paused = true)]
    async fn whoever_waits_for_its_own_part_holds_up_nobody_else() {
        let pool = BytePool::new("test", 100);
        let held = pool.try_acquire("a", 85).unwrap();
        let others = async {
            tokio::task::yield_now().await;
            let other = pool.try_acquire("b", 5).is_some();
            (other, pool.try_acquire("a", 1).is_some())
        };
        let (waited, others) = tokio::join!(pool.acquire("a", 10, SECOND), others);
        assert_eq!((waited.is_err(), others), (true, (true, false)));
        assert!(pool.try_acquire("a", 1).is_some(), "nobody waits any more");
        drop(held);
    }

    #[tokio::test(start_paused = true)]
    async fn whoever_gives_up_waiting_holds_nothing() {
        let pool = BytePool::new("test", 10);
        let held = pool.try_acquire("a", 10).unwrap();
        let waiting = pool.acquire("b", 10, SECOND);
        let gone = tokio::time::timeout(SECOND / 2, waiting).await;
        assert!(gone.is_err());
        drop(held);
        assert_eq!(pool.used_bytes(), 0);
        assert!(pool.try_acquire("c", 10).is_some());
    }
}
