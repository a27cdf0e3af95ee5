//! Admission control (MEM-1): limits the requests and bytes in progress, with a fair share for every project.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// How many times of what is left free a project may hold.
const TIMES_OF_FREE: u64 = 8;

/// Limits of an [`Admission`].
#[derive(Clone, Debug)]
pub struct AdmissionOptions {
    /// Requests in progress.
    pub requests_max: u64,
    /// Bytes that the requests in progress are taken to hold.
    pub bytes_max: u64,
}

impl Default for AdmissionOptions {
    fn default() -> Self {
        Self {
            requests_max: 1024,
            bytes_max: 192 << 20,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Load {
    requests: u64,
    bytes: u64,
}

impl Load {
    fn plus(self, requests: u64, bytes: u64) -> Self {
        Self {
            requests: self.requests + requests,
            bytes: self.bytes.saturating_add(bytes),
        }
    }

    fn minus(self, bytes: u64) -> Self {
        Self {
            requests: self.requests.saturating_sub(1),
            bytes: self.bytes.saturating_sub(bytes),
        }
    }
}

#[derive(Debug, Default)]
struct State {
    total: Load,
    projects: HashMap<String, Load>,
}

/// Admits requests, or not.
#[derive(Clone, Debug)]
pub struct Admission {
    options: AdmissionOptions,
    state: Arc<Mutex<State>>,
}

/// The right to work on one request; ends when dropped.
#[derive(Debug)]
pub struct Permit {
    admission: Admission,
    project: String,
    bytes: AtomicU64,
}

/// Whether a request fits that makes `total` out of all and `mine` out of its project's. As with the memory of bodies, a
/// project holds no more than eight times of what is left free, unless it is its only request: one project alone has the
/// use of eight ninths, and there is always room for one more.
fn fits(options: &AdmissionOptions, total: Load, mine: Load) -> bool {
    let (Some(requests), Some(bytes)) = (
        options.requests_max.checked_sub(total.requests),
        options.bytes_max.checked_sub(total.bytes),
    ) else {
        return false;
    };
    let times = |free: u64| free.saturating_mul(TIMES_OF_FREE);
    mine.requests == 1 || (mine.requests <= times(requests) && mine.bytes <= times(bytes))
}

impl Admission {
    /// Admission within these limits.
    #[must_use]
    pub fn new(options: AdmissionOptions) -> Self {
        Self {
            options,
            state: Arc::default(),
        }
    }

    /// Admits a request of `project` that holds about `bytes`; `None`: come back later.
    #[must_use]
    pub fn admit(&self, project: &str, bytes: u64) -> Option<Permit> {
        self.take(project, 1, bytes)?;
        Some(Permit {
            admission: self.clone(),
            project: project.to_owned(),
            bytes: AtomicU64::new(bytes),
        })
    }

    fn take(&self, project: &str, requests: u64, bytes: u64) -> Option<()> {
        let mut state = self.state();
        let mine = state.projects.get(project).copied().unwrap_or_default();
        let (total, mine) = (state.total.plus(requests, bytes), mine.plus(requests, bytes));
        if !fits(&self.options, total, mine) {
            metrics::counter!("halo_edge_slow_down_total").increment(1);
            return None;
        }
        state.total = total;
        state.projects.insert(project.to_owned(), mine);
        Some(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Permit {
    /// Takes `bytes` more for the request, before they are there; `None`: come back later.
    #[must_use]
    pub fn grow(&self, bytes: u64) -> Option<()> {
        if bytes > 0 {
            self.admission.take(&self.project, 0, bytes)?;
            self.bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        Some(())
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let bytes = *self.bytes.get_mut();
        let mut state = self.admission.state();
        state.total = state.total.minus(bytes);
        if let Some(mine) = state.projects.get_mut(&self.project) {
            *mine = mine.minus(bytes);
            if mine.requests == 0 {
                state.projects.remove(&self.project);
            }
        }
    }
}

#[cfg(test)]
#[path = "admission_tests.rs"]
mod tests;
