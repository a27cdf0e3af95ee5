//! The hashing threads that bodies share.
//!
//! A thread starts when a chunk arrives, and exits when none is left. Another starts when all lanes are busy and as many chunks
//! are waiting, so that many concurrent bodies can use a computer's spare cores.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::chain::Chain;
use crate::company::Company;
use crate::kernel::{Kernel, LANES};
use crate::lanes::{Unread, step};

/// Chunks that are being read or wait for it; the bodies of further ones wait too.
const CHUNKS_MAX: usize = 1024;
/// How long a chunk waits for company: about the time between two chunks of one of eight bodies that share a slow disk.
const PATIENCE: Duration = Duration::from_millis(100);
/// Of so many cores one reads chunks, where there are lanes.
const CORES_FOR_ONE: usize = 4;

/// The thread that read a body stopped before the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a thread that computed MD5 stopped")]
pub struct Stopped;

/// The threads that compute MD5. Clones share them.
#[derive(Clone)]
pub struct Md5Threads {
    shared: Arc<Shared>,
}

struct Shared {
    /// None where a thread reads one chunk at a time.
    kernel: Option<Kernel>,
    threads_max: usize,
    patience: Duration,
    places: Arc<Semaphore>,
    queue: Mutex<Queue>,
    /// Wakes a thread whose chunks wait for company.
    news: Condvar,
}

struct Queue {
    waiting: VecDeque<Chunk>,
    /// Threads that read chunks.
    threads: usize,
    company: Company,
}

/// A body's next bytes.
struct Chunk {
    unread: Unread,
    holding: Box<dyn Send>,
    answer: oneshot::Sender<Chain>,
    /// Set when the body waits for the answer.
    awaited: Arc<AtomicBool>,
    /// Until when it may wait for company.
    patient_until: Instant,
    place: OwnedSemaphorePermit,
}

/// Gives a body's chain back once the chunk is read. Until somebody awaits it, the chunk may wait for company.
pub(crate) struct Reading {
    chain: oneshot::Receiver<Chain>,
    awaited: Arc<AtomicBool>,
    shared: Arc<Shared>,
}

impl Default for Md5Threads {
    fn default() -> Self {
        // A simulation must not depend on the processor that it runs on.
        if clock::threads::simulated() {
            return Self::new(None, 1, Company::new(1), Duration::ZERO);
        }
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let kernel = Kernel::available().next();
        let threads_max = kernel.map_or(cores, |_| cores.div_ceil(CORES_FOR_ONE));
        // Waiting saves a part of one core, and delays answers a little: with cores to spare only a lone chunk waits.
        let company_max = if cores <= CORES_FOR_ONE { LANES } else { 2 };
        Self::new(kernel, threads_max, Company::new(company_max), PATIENCE)
    }
}

impl Md5Threads {
    fn new(kernel: Option<Kernel>, threads_max: usize, company: Company, patience: Duration) -> Self {
        let queue = Queue {
            waiting: VecDeque::new(),
            threads: 0,
            company,
        };
        let shared = Shared {
            kernel,
            threads_max,
            patience,
            places: Arc::new(Semaphore::new(CHUNKS_MAX)),
            queue: Mutex::new(queue),
            news: Condvar::new(),
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Has `chunk` read after what `chain` has taken; `holding` is dropped right after.
    pub(crate) async fn read(
        &self,
        chain: Chain,
        chunk: Vec<Bytes>,
        holding: Box<dyn Send>,
    ) -> Result<Reading, Stopped> {
        let place = self.shared.places.clone().acquire_owned().await;
        let (answer, chain_back) = oneshot::channel();
        let awaited = Arc::new(AtomicBool::new(false));
        self.shared.add(Chunk {
            unread: Unread::new(chain, chunk),
            holding,
            answer,
            awaited: awaited.clone(),
            patient_until: Instant::now() + self.shared.patience,
            place: place.map_err(|_| Stopped)?,
        });
        Ok(Reading {
            chain: chain_back,
            awaited,
            shared: self.shared.clone(),
        })
    }
}

impl Future for Reading {
    type Output = Result<Chain, Stopped>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let chain = Pin::new(&mut self.chain).poll(cx);
        if chain.is_pending() && !self.awaited.swap(true, Ordering::Relaxed) {
            // A thread that has just seen that nobody waits holds the lock until it sleeps.
            drop(self.shared.queue.lock());
            self.shared.news.notify_all();
        }
        chain.map_err(|_| Stopped)
    }
}

impl Shared {
    /// Chunks that a thread reads at the same time.
    fn lanes(&self) -> usize {
        self.kernel.map_or(1, |_| LANES)
    }

    fn add(self: &Arc<Self>, chunk: Chunk) {
        let mut queue = self.queue.lock();
        queue.waiting.push_back(chunk);
        let busy = queue.threads > 0 && queue.waiting.len() < self.lanes() || queue.threads >= self.threads_max;
        if busy {
            drop(queue);
            self.news.notify_all();
            return;
        }
        queue.threads += 1;
        drop(queue);
        let reader = Reader {
            shared: self.clone(),
            ended: false,
        };
        drop(clock::threads::blocking(move || reader.run()));
    }

    /// Lets chunks that wait into free lanes, where too few wait for company. False when nothing is left to read: the
    /// thread counts as ended then.
    fn board(&self, lanes: &mut Vec<Chunk>) -> bool {
        let mut waited = false;
        let mut queue = self.queue.lock();
        loop {
            let boarding = queue.waiting.len().min(self.lanes() - lanes.len());
            lanes.extend(queue.waiting.drain(..boarding));
            if lanes.is_empty() {
                queue.threads -= 1;
                return false;
            }
            if queue.company.is_complete(lanes.len()) {
                break;
            }
            let now = Instant::now();
            // `None` is less than any time: nobody waits beside one that cannot.
            let until = lanes.iter().map(|chunk| chunk.waits_until(now)).min().flatten();
            let Some(until) = until else { break };
            self.news.wait_until(&mut queue, until);
            waited = true;
        }
        queue.company.met(lanes.len(), waited);
        true
    }
}

impl Chunk {
    /// Until when it waits for company, if it does so at all.
    fn waits_until(&self, now: Instant) -> Option<Instant> {
        let needed = self.awaited.load(Ordering::Relaxed) || self.is_given_up();
        (!needed && now < self.patient_until).then_some(self.patient_until)
    }

    /// True when its body is gone.
    fn is_given_up(&self) -> bool {
        self.answer.is_closed()
    }

    fn give_back(self) {
        drop((self.holding, self.place));
        // A body that is gone needs nothing.
        let _ = self.answer.send(self.unread.into_chain());
    }
}

/// A thread that reads chunks until none is left.
struct Reader {
    shared: Arc<Shared>,
    ended: bool,
}

impl Reader {
    fn run(mut self) {
        let mut lanes = Vec::with_capacity(LANES);
        while self.shared.board(&mut lanes) {
            step(self.shared.kernel, lanes.iter_mut().map(|chunk| &mut chunk.unread));
            for chunk in lanes.extract_if(.., |chunk| chunk.unread.is_read() || chunk.is_given_up()) {
                chunk.give_back();
            }
        }
        self.ended = true;
    }
}

impl Drop for Reader {
    /// After a panic, and when the runtime ended before the thread began, the bodies whose chunks nobody reads are told.
    fn drop(&mut self) {
        if self.ended {
            return;
        }
        let mut queue = self.shared.queue.lock();
        queue.threads -= 1;
        let unread = match queue.threads {
            0 => std::mem::take(&mut queue.waiting),
            _ => VecDeque::new(),
        };
        drop(queue);
        drop(unread);
    }
}

#[cfg(test)]
#[path = "threads_tests.rs"]
mod tests;
