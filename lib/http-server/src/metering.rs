//! Counts each project's requests and response bytes in memory, until they are taken to be stored.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

use http::StatusCode;

/// Projects with counts that have not been taken (MEM-1).
const PROJECTS_MAX: usize = 200_000;

/// The counts of one API. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct TrafficMeter(Arc<Mutex<BTreeMap<String, Arc<Tally>>>>);

/// One project's counts. A response holds it until its last byte.
#[derive(Debug, Default)]
pub struct Tally {
    requests: AtomicU64,
    bytes: AtomicU64,
}

impl Tally {
    /// Counts bytes of a response's body.
    pub fn sent(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Relaxed);
    }
}

impl TrafficMeter {
    /// False for a request that was denied, throttled, or failed through Halo's fault.
    pub fn charges(status: StatusCode) -> bool {
        !matches!(status.as_u16(), 401 | 403 | 429 | 498..)
    }

    /// Counts a request.
    pub fn count(&self, project: &str) -> Option<Arc<Tally>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let tally = match all.get(project) {
            Some(tally) => tally.clone(),
            None if all.len() >= PROJECTS_MAX => return None,
            None => all.entry(project.to_owned()).or_default().clone(),
        };
        tally.requests.fetch_add(1, Relaxed);
        Some(tally)
    }

    /// Each project's requests and bytes since the last call.
    pub fn take(&self) -> Vec<(String, [u64; 2])> {
        let mut taken = Vec::new();
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .retain(|project, tally| {
                // Checked first: a response that ends in between may still add bytes.
                let is_sending = Arc::get_mut(tally).is_none();
                let counts = [&tally.requests, &tally.bytes].map(|count| count.swap(0, Relaxed));
                taken.extend((counts != [0, 0]).then(|| (project.clone(), counts)));
                is_sending
            });
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_download_is_counted_while_it_runs_and_refusals_are_free() {
        let meter = TrafficMeter::default();
        for status in [401, 403, 429, 498, 500, 503] {
            assert!(!TrafficMeter::charges(StatusCode::from_u16(status).unwrap()));
        }
        let download = meter.count("a").unwrap();
        download.sent(5);
        assert_eq!(meter.take(), [("a".to_owned(), [1, 5])]);
        assert_eq!(meter.take(), []);
        download.sent(7);
        drop(download);
        assert_eq!(meter.take(), [("a".to_owned(), [0, 7])]);
        assert!(meter.0.lock().unwrap().is_empty());
    }
}
