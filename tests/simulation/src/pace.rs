//! Simulated disk and CPU latencies, including slow and hanging disks.
//!
//! All simulated computers run on one thread, one after the other, so the caller is always the one that is currently scheduled.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clock::threads::{BlockingWork, Pace};
use parking_lot::Mutex;

use crate::net::MachineId;
use crate::rng::SimRng;

/// Durations of what a server would do on threads; clones share it.
#[derive(Clone)]
pub(crate) struct SimPace {
    rng: SimRng,
    /// The longest that a sync takes on top, for the whole run.
    always_ms: u64,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    now_ms: u64,
    running: MachineId,
    /// Until when the metadata disks of machines hang.
    hung: BTreeMap<MachineId, u64>,
    /// The same as [`SimPace::always_ms`], for the time of a fault.
    slow_ms: u64,
}

impl SimPace {
    pub(crate) fn new(rng: SimRng, always_ms: u64) -> Self {
        Self {
            rng,
            always_ms,
            state: Arc::default(),
        }
    }

    /// This machine runs from now on.
    pub(crate) fn runs(&self, machine: MachineId, now_ms: u64) {
        let mut state = self.state.lock();
        (state.running, state.now_ms) = (machine, now_ms);
    }

    /// Syncs of this machine's metadata that begin before `until_ms` end after it.
    pub(crate) fn hang(&self, machine: MachineId, until_ms: u64) {
        self.state.lock().hung.insert(machine, until_ms);
    }

    /// Every sync on every node takes between half of `ms` and `ms` longer.
    pub(crate) fn slow_down(&self, ms: u64) {
        self.state.lock().slow_ms = ms;
    }

    /// Ends all faults; a sync that was begun still takes its time.
    pub(crate) fn go_on(&self) {
        self.state.lock().hung.clear();
        self.slow_down(0);
    }

    fn slowness_ms(&self) -> u64 {
        let ms = self.state.lock().slow_ms.max(self.always_ms);
        self.rng.within(ms / 2..ms + 1)
    }

    fn hangs_for(&self) -> Duration {
        let state = self.state.lock();
        let until_ms = state.hung.get(&state.running).copied().unwrap_or(0);
        Duration::from_millis(until_ms.saturating_sub(state.now_ms))
    }
}

impl Pace for SimPace {
    fn takes(&self, work: BlockingWork) -> Duration {
        let rng = &self.rng;
        let tail = if rng.chance(10) { rng.below(60) } else { 0 };
        match work {
            BlockingWork::StoreSync => {
                Duration::from_millis(1 + rng.below(5) + tail + self.slowness_ms()) + self.hangs_for()
            }
            BlockingWork::DeviceSync => Duration::from_millis(1 + rng.below(6) + tail + self.slowness_ms()),
            BlockingWork::Job => Duration::from_millis(rng.below(2)),
        }
    }
}
