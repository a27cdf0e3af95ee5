//! The runner of a process's background tasks: it catches their panics, restarts them with backoff, and keeps the list that the
//! status and the metrics report.
//!
//! Knows: the names of tasks. Must not know: what a task does, how a failure is shown.
//!
//! | Function | After a panic |
//! |---|---|
//! | [`supervise`] | waits, and starts the task again |
//! | [`attempt`] | waits, and returns `None` to a caller that has its own loop or lends state to the task |
//! | [`watch`], [`watch_thread`] | the task stays down, because its state is lost or cannot be trusted |
//!
//! The caller spawns the returned future, so it also decides when the task ends. Without a panic the runner uses no timer and
//! no randomness, so it does not affect a simulation, whose panic hook fails the seed before anything is caught here.
//!
//! Like the metrics, the list belongs to the whole process. It has no panic messages, which can quote user data: the panic hook
//! writes those to standard error.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use futures::FutureExt;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The delay before the first restart. It doubles with each further panic.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// A restarted task counts as failing until it has had no panic for this long.
pub const RECOVERED_AFTER: Duration = Duration::from_secs(600);

/// By task name. Names contain only numbers of disks, shards and policies, which bounds the list.
static PANICS: Mutex<BTreeMap<String, Panics>> = Mutex::new(BTreeMap::new());

struct Panics {
    total: u64,
    /// Since the task last recovered.
    recent: u32,
    last: Instant,
    restarts: bool,
}

/// A task that has panicked since the process started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// Its name.
    pub task: String,
    /// How often it has panicked.
    pub panics: u64,
    /// Its state now.
    pub state: State,
}

/// The state of a task that has panicked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It was restarted, and has had no panic for [`RECOVERED_AFTER`].
    Recovered,
    /// It is restarted after each panic.
    Restarting,
    /// It stays down until the process restarts.
    Stopped,
}

/// Runs the task that `start` creates until it returns, and creates it again after each panic.
pub async fn supervise<F: Future<Output = ()>>(name: impl Into<String>, mut start: impl FnMut() -> F) {
    let name = name.into();
    while attempt(name.clone(), async { Box::pin(start()).await }).await.is_none() {}
}

/// Runs a task once. After a panic it returns `None`, when the task may be started again.
pub fn attempt<F: Future>(name: String, task: F) -> impl Future<Output = Option<F::Output>> {
    // Boxed, or the wrapper would hold a large future twice.
    let caught = AssertUnwindSafe(Box::pin(task)).catch_unwind();
    async move {
        if let Ok(output) = caught.await {
            return Some(output);
        }
        let delay = backoff(record(&name, true));
        tracing::error!(
            task = name,
            "a background task panicked and restarts in {} s",
            delay.as_secs()
        );
        tokio::time::sleep(delay).await;
        None
    }
}

/// Runs a task that must not be restarted. A panic is reported, and then continues to the task's owner.
pub fn watch<F: Future>(name: String, task: F) -> impl Future<Output = F::Output> {
    let caught = AssertUnwindSafe(Box::pin(task)).catch_unwind();
    caught.map(move |outcome| report_stop(&name, outcome))
}

/// As [`watch`], for the body of a thread.
pub fn watch_thread<T>(name: &str, body: impl FnOnce() -> T) -> T {
    report_stop(name, catch_unwind(AssertUnwindSafe(body)))
}

/// Every task of this process that has panicked, by name.
#[must_use]
pub fn reports() -> Vec<Report> {
    let report = |(task, panics): (&String, &Panics)| Report {
        task: task.clone(),
        panics: panics.total,
        state: panics.state(),
    };
    PANICS.lock().iter().map(report).collect()
}

impl Panics {
    fn state(&self) -> State {
        if !self.restarts {
            State::Stopped
        } else if self.last.elapsed() < RECOVERED_AFTER {
            State::Restarting
        } else {
            State::Recovered
        }
    }
}

fn report_stop<T>(name: &str, outcome: std::thread::Result<T>) -> T {
    outcome.unwrap_or_else(|panic| {
        record(name, false);
        tracing::error!(
            task = name,
            "a background task panicked and has stopped: restart this process"
        );
        resume_unwind(panic)
    })
}

/// Returns the number of panics since the task last recovered.
fn record(name: &str, restarts: bool) -> u32 {
    let mut all = PANICS.lock();
    let known = all.get(name);
    let failing = known.filter(|known| known.state() != State::Recovered);
    let recent = failing.map_or(0, |known| known.recent).saturating_add(1);
    let panics = Panics {
        total: known.map_or(0, |known| known.total) + 1,
        recent,
        last: Instant::now(),
        restarts,
    };
    all.insert(name.to_owned(), panics);
    recent
}

fn backoff(recent: u32) -> Duration {
    let factor = 2_u32.saturating_pow(recent.saturating_sub(1));
    BACKOFF_MIN.saturating_mul(factor).min(BACKOFF_MAX)
}
