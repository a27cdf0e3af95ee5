//! Limits how many listings are built concurrently (MEM-1).
//!
//! A listing holds megabytes, its page and the records read for it, long before its response counts against the document budget.
//! It also has many reads in flight to the one shard where all uploads renew their leases. A waiting request has neither cost.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use openstack::Refusal;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// Lists at once. Each holds a page in memory, and its read of many images stands before others at the shard.
const LISTS_MAX: usize = 32;
/// Those of one project, whose further ones wait behind its own and nobody else's.
const OF_PROJECT_MAX: usize = 4;
/// How long a list waits before its client is told to come back.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// The turns of one process.
pub(crate) struct Turns {
    all: Arc<Semaphore>,
    /// Of the projects that have a turn or wait for one.
    projects: Mutex<HashMap<String, Weak<Semaphore>>>,
}

/// The right to put one list together; ends when dropped.
pub(crate) struct Turn {
    _of_project: OwnedSemaphorePermit,
    _of_all: OwnedSemaphorePermit,
}

impl Turns {
    pub(crate) fn new() -> Self {
        Self {
            all: Arc::new(Semaphore::new(LISTS_MAX)),
            projects: Mutex::default(),
        }
    }

    /// Waits for a project's turn.
    pub(crate) async fn take(&self, project: &str) -> Result<Turn, Refusal> {
        let (own, all) = (self.of_project(project), self.all.clone());
        let taken = async move {
            Some(Turn {
                _of_project: own.acquire_owned().await.ok()?,
                _of_all: all.acquire_owned().await.ok()?,
            })
        };
        let turn = timeout(WAIT_MAX, taken).await;
        turn.ok().flatten().ok_or(Refusal::Unavailable)
    }

    fn of_project(&self, project: &str) -> Arc<Semaphore> {
        let mut projects = self.projects.lock();
        if let Some(own) = projects.get(project).and_then(Weak::upgrade) {
            return own;
        }
        projects.retain(|_, turns| turns.strong_count() > 0);
        let own = Arc::new(Semaphore::new(OF_PROJECT_MAX));
        projects.insert(project.to_owned(), Arc::downgrade(&own));
        own
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn mem_1_turns_are_bounded_for_each_project_and_for_all() {
        let (turns, mut held) = (Turns::new(), Vec::new());
        for project in 0..LISTS_MAX / OF_PROJECT_MAX {
            let project = project.to_string();
            for _ in 0..OF_PROJECT_MAX {
                held.push(turns.take(&project).await.expect("it is free"));
            }
            assert!(matches!(turns.take(&project).await, Err(Refusal::Unavailable)));
        }
        assert!(matches!(turns.take("late").await, Err(Refusal::Unavailable)));
        drop(held);
        let _turn = turns.take("next").await.expect("all are free");
        assert_eq!(turns.projects.lock().len(), 1, "who has none is forgotten");
    }
}
