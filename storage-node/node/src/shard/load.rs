//! Measures the size and the request rate of the shards that a node leads.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use wire::status::ShardLoad;

use super::group::ShardGroup;
use super::layout;
use super::shard_rows::generations;
use super::shards::Shards;
use super::state::ShardState;

const MEASURED_EVERY: Duration = Duration::from_secs(20);

/// One replica's load.
#[derive(Default)]
pub(crate) struct Load {
    /// Commands and queries since `measured`.
    requests: AtomicU64,
    measured: Mutex<Option<Instant>>,
    requests_per_s: AtomicU64,
    bytes: Arc<AtomicU64>,
}

impl Load {
    pub(super) fn count(&self, requests: usize) {
        self.requests.fetch_add(requests as u64, Ordering::Relaxed);
    }
}

/// The store estimates it from its indexes.
fn bytes_of(state: &ShardState) -> u64 {
    let live = generations(state.store.as_ref(), state.shard).map(|all| all.live);
    let prefix = layout::generation(state.shard, live.unwrap_or_default());
    let in_space = |space| state.store.bytes_between(space, &prefix, &layout::after(&prefix));
    layout::ROW_SPACES.into_iter().map(in_space).sum()
}

impl ShardGroup {
    /// Followers measure too, so that a new leader knows the size.
    pub(super) fn measure_load(&self) {
        let mut measured = self.load.measured.lock();
        let since = measured.map(|at| at.elapsed());
        if since.is_some_and(|since| since < MEASURED_EVERY) {
            return;
        }
        *measured = Some(Instant::now());
        let requests = self.load.requests.swap(0, Ordering::Relaxed);
        let rate = since.map_or(0, |since| requests / since.as_secs());
        self.load.requests_per_s.store(rate, Ordering::Relaxed);
        let (state, bytes, pool) = (
            Arc::downgrade(&self.state),
            Arc::clone(&self.load.bytes),
            self.node.pools.logs.clone(),
        );
        let measure = move || {
            state
                .upgrade()
                .map(|state| bytes.store(bytes_of(&state), Ordering::Relaxed))
        };
        tokio::spawn(async move { pool.run(measure).await });
    }
}

impl Shards {
    /// Of the shards that this node leads.
    pub(crate) fn loads(&self) -> Vec<ShardLoad> {
        let Ok(running) = self.running() else {
            return Vec::new();
        };
        let led = running.groups.iter().filter(|group| group.leads());
        let load = |group: Arc<ShardGroup>| ShardLoad {
            shard: group.shard.0,
            bytes: group.load.bytes.load(Ordering::Relaxed),
            requests_per_s: group.load.requests_per_s.load(Ordering::Relaxed),
        };
        led.map(load).collect()
    }
}
