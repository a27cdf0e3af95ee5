//! A few named threads for work that may block on the store, so that tokio's workers never do.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use clock::threads::{self, Running};
use parking_lot::{Condvar, Mutex};
use tokio::sync::oneshot;

/// How long patient work waits before it looks for a place in a full queue again.
const FULL_PAUSE: Duration = Duration::from_millis(5);

type Job = Box<dyn FnOnce() + Send>;

/// A bounded number of threads with a bounded queue. Dropping the last clone waits until queued work is finished.
#[derive(Clone)]
pub(crate) struct Pool(Arc<Threads>);

struct Threads {
    queue: Arc<Queue>,
    running: Vec<Running>,
}

/// A job wakes exactly one thread.
#[derive(Default)]
struct Queue {
    state: Mutex<Waiting>,
    changed: Condvar,
    jobs_max: usize,
}

#[derive(Default)]
struct Waiting {
    jobs: VecDeque<Job>,
    is_closed: bool,
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.queue.state.lock().is_closed = true;
        self.queue.changed.notify_all();
    }
}

impl Queue {
    /// Gives the job back when the queue is full.
    fn push(&self, job: Job) -> Result<(), Job> {
        let mut state = self.state.lock();
        if state.jobs.len() >= self.jobs_max {
            return Err(job);
        }
        state.jobs.push_back(job);
        drop(state);
        self.changed.notify_one();
        Ok(())
    }

    /// Blocks until there is a job; `None` when the queue is closed and empty.
    fn pop(&self) -> Option<Job> {
        let mut state = self.state.lock();
        self.changed
            .wait_while(&mut state, |state| state.jobs.is_empty() && !state.is_closed);
        state.jobs.pop_front()
    }
}

/// The queue is full, or the work panicked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PoolFault {
    Full,
    Panicked,
}

impl Pool {
    /// Starts `count` threads that take work from a queue of at most `jobs_max` jobs.
    pub(crate) fn start(name: &str, count: usize, jobs_max: usize) -> std::io::Result<Self> {
        let mut pool = Threads {
            queue: Arc::new(Queue {
                jobs_max,
                ..Queue::default()
            }),
            running: Vec::new(),
        };
        // A simulation runs every job as a task.
        for number in 0..if threads::simulated() { 0 } else { count } {
            let queue = Arc::clone(&pool.queue);
            pool.running
                .push(Running::start(&format!("{name}-{number}"), move || work(&queue))?);
        }
        Ok(Self(Arc::new(pool)))
    }

    /// Runs `job` on one of the threads and waits for what it returns.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, PoolFault> {
        if threads::simulated() {
            return threads::blocking(job).await.map_err(|_| PoolFault::Panicked);
        }
        let (job, result) = waited_for(job);
        self.0.queue.push(job).map_err(|_full| PoolFault::Full)?;
        result.await.map_err(|_| PoolFault::Panicked)
    }

    /// As [`Self::run`], but waits for a place where the queue is full: for work that ends a replica when it is refused.
    /// Every job before it ends, and so does the wait.
    pub(crate) async fn run_patiently<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, PoolFault> {
        if threads::simulated() {
            return self.run(job).await;
        }
        let (mut job, result) = waited_for(job);
        while let Err(refused) = self.0.queue.push(job) {
            job = refused;
            tokio::time::sleep(FULL_PAUSE).await;
        }
        result.await.map_err(|_| PoolFault::Panicked)
    }
}

/// A job that hands over what it returns.
fn waited_for<T: Send + 'static>(job: impl FnOnce() -> T + Send + 'static) -> (Job, oneshot::Receiver<T>) {
    let (done, result) = oneshot::channel();
    let job = Box::new(move || {
        let _ = done.send(job());
    });
    (job, result)
}

fn work(queue: &Queue) {
    while let Some(job) = queue.pop() {
        // A panic belongs to its job, whose waiter sees the dropped channel; the thread serves on.
        if std::panic::catch_unwind(std::panic::AssertUnwindSafe(job)).is_err() {
            tracing::error!("work on the shard store panicked");
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn patient_work_waits_where_other_work_is_refused() {
        let pool = Pool::start("test", 1, 1).unwrap();
        let (open, gate) = std::sync::mpsc::channel::<()>();
        let mut held = Box::pin(pool.run(move || gate.recv()));
        assert!(futures::poll!(&mut held).is_pending());
        while pool.run(|| ()).now_or_never() != Some(Err(PoolFault::Full)) {
            tokio::task::yield_now().await;
        }
        let mut patient = Box::pin(pool.run_patiently(|| 7));
        assert!(futures::poll!(&mut patient).is_pending());
        open.send(()).unwrap();
        assert_eq!(patient.await, Ok(7));
        assert_eq!(held.await, Ok(Ok(())));
    }
}
