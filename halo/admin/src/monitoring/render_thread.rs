//! The one thread that renders metrics.
//!
//! Scrapes wait for each other, so any number of them takes one core and the memory of one rendering.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use tokio::sync::{mpsc, oneshot};

/// Further callers wait for room.
const QUEUED_MAX: usize = 16;

type Job = Box<dyn FnOnce() + Send>;

/// The thread ends when the last clone is dropped.
#[derive(Clone)]
pub(super) struct RenderThread(mpsc::Sender<Job>);

impl RenderThread {
    pub(super) fn start() -> io::Result<Self> {
        let (queue, mut jobs) = mpsc::channel::<Job>(QUEUED_MAX);
        std::thread::Builder::new().name("metrics".to_owned()).spawn(move || {
            while let Some(job) = jobs.blocking_recv() {
                let _ = catch_unwind(AssertUnwindSafe(job));
            }
        })?;
        Ok(Self(queue))
    }

    /// Returns `None` if `render` panics.
    pub(super) async fn run<T: Send + 'static>(&self, render: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let (done, result) = oneshot::channel();
        let job: Job = Box::new(move || {
            let _ = done.send(render());
        });
        self.0.send(job).await.ok()?;
        result.await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_fails_one_scrape_only() {
        let thread = RenderThread::start().unwrap();
        assert_eq!(thread.run::<u8>(|| panic!("once")).await, None);
        assert_eq!(thread.run(|| 1).await, Some(1));
    }
}
