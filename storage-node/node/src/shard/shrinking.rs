//! Frees the space of deleted rows promptly while the metadata disk is low on space. So an operator who deletes data to free
//! space gets it, and if enough was deleted, no write is refused at all.
//!
//! A store must write before it can free space. So it gets a share of the remaining space as a budget, rechecks the budget before
//! each step, and pauses after each round.
//!
//! Knows: when to shrink, and the budget. Must not know: how a store shrinks ([`RowStore::shrink`]), which writes are refused
//! (`room`).
//!
//! [`RowStore::shrink`]: crate::shard::RowStore::shrink

use std::io;
use std::sync::Arc;
use std::time::Duration;

use clock::threads;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::room::DiskSpace;
use crate::shard::node_parts::Node;

/// Work begins where less than this many times the reserve is free: before anything is refused.
const RESERVES: u64 = 4;
/// The part of what is free that is lent.
const LENT_PART: u64 = 2;
/// The shortest rest between two rounds.
const REST_MIN: Duration = Duration::from_secs(5);
/// The rest after a round, as a multiple of the time that it took.
const REST_FACTOR: u32 = 4;

/// How many bytes a store may take in order to give back more; `None` where there is room enough.
pub(super) fn lent(space: DiskSpace) -> Option<u64> {
    let is_tight = space.free_bytes < RESERVES * space.reserve_bytes();
    is_tight.then_some(space.free_bytes / LENT_PART)
}

/// Has the store shrink whenever `ask`, which may block, says that little room is left, until `stop`.
pub(super) async fn look_after(
    node: Arc<Node>,
    ask: Arc<dyn Fn() -> io::Result<DiskSpace> + Send + Sync>,
    stop: CancellationToken,
) {
    let mut was_tight = false;
    loop {
        let begun = Instant::now();
        let is_tight = node.rooms.is_tight();
        if is_tight || was_tight {
            let (node, ask, stop) = (Arc::clone(&node), Arc::clone(&ask), stop.clone());
            let spare = move || ask().ok().filter(|_| !stop.is_cancelled()).and_then(lent);
            // A round that ends early goes on with the next.
            let _ = threads::blocking(move || node.store.shrink(&spare)).await;
        }
        was_tight = is_tight;
        tokio::time::sleep((begun.elapsed() * REST_FACTOR).max(REST_MIN)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_shrinks_before_anything_is_refused_and_takes_half_of_what_is_left() {
        const GIB: u64 = 1 << 30;
        let lent = |free_bytes| {
            lent(DiskSpace {
                free_bytes,
                total_bytes: 100 * GIB,
            })
        };
        assert_eq!(lent(4 * GIB), None);
        assert_eq!(lent(2 * GIB), Some(GIB));
        assert_eq!(lent(0), Some(0));
        assert_eq!(super::lent(DiskSpace::UNKNOWN), None);
    }
}
