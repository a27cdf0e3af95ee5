//! Limits the copies that one process runs at once in one direction.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::Semaphore;

const COPIES_MAX: usize = 4;
/// A copy can take hours, so one project must not get all slots.
const PROJECT_COPIES_MAX: usize = 2;

pub(super) struct Slots {
    all: Semaphore,
    projects: Mutex<BTreeMap<String, Weak<Semaphore>>>,
}

impl Slots {
    pub(super) fn new() -> Self {
        Self {
            all: Semaphore::new(COPIES_MAX),
            projects: Mutex::default(),
        }
    }

    /// Holds a slot until the result is dropped.
    pub(super) async fn acquire(&self, project: &str) -> impl Send {
        (self.share(project).acquire_owned().await, self.all.acquire().await)
    }

    fn share(&self, project: &str) -> Arc<Semaphore> {
        let mut projects = self.projects.lock();
        projects.retain(|_, share| share.strong_count() > 0);
        projects.get(project).and_then(Weak::upgrade).unwrap_or_else(|| {
            let share = Arc::new(Semaphore::new(PROJECT_COPIES_MAX));
            projects.insert(project.to_owned(), Arc::downgrade(&share));
            share
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_project_gets_half_of_the_slots() {
        let slots = Slots::new();
        let held = ["a", "a", "a", "b", "c", "d"].map(|project| slots.acquire(project).now_or_never());
        assert_eq!(
            held.each_ref().map(Option::is_some),
            [true, true, false, true, true, false]
        );
        drop(held);
        assert!(slots.acquire("a").now_or_never().is_some());
        assert_eq!(slots.projects.lock().len(), 1);
    }
}
