//! Schedules a device's comparisons: all partitions at intervals, and those that wait for another device sooner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use blobs::BlobStore;
use client::{LiveRings, PartitionRole};
use ids::DeviceId;
use tokio::time::Instant;

use crate::work::moving::Span;
use crate::work::repair_chunk::retry_pause;

/// The partitions that a device is a primary of. One on its way there is the mover's; so is the record of it. Plain function.
pub(super) fn own_partitions(live: &LiveRings, device: DeviceId) -> BTreeSet<u32> {
    let ring = &live.current.ring;
    let is_own = |partition: &u32| {
        let slot = live.own_slot(device, Span::of(*partition, ring.part_power()).first);
        slot.is_some_and(|slot| live.role(device, slot) == PartitionRole::Kept)
    };
    let partitions = ring.partition_ids().map(|partition| partition.0);
    partitions.filter(is_own).collect()
}

/// When a device was looked through, and under which rings.
pub(super) struct Seen {
    epoch: u64,
    moving: bool,
    /// The device as it was opened: another one is a device that was closed meanwhile, or replaced.
    store: Weak<dyn BlobStore>,
    at: Instant,
}

impl Seen {
    pub(super) fn of(live: &LiveRings, store: &Arc<dyn BlobStore>) -> Self {
        Self {
            epoch: live.state.current.epoch,
            moving: live.moving(),
            store: Arc::downgrade(store),
            at: Instant::now(),
        }
    }

    pub(super) fn due(&self, now: &Self, interval: Duration) -> bool {
        (self.epoch, self.moving) != (now.epoch, now.moving)
            || !self.store.ptr_eq(&now.store)
            || now.at.saturating_duration_since(self.at) >= interval
    }
}

/// What is left of a look through a device.
#[derive(Debug, Default)]
pub(super) struct Left {
    pub(super) comparing: Errand,
    /// The partitions that are still to be compared.
    pub(super) partitions: BTreeSet<u32>,
    /// With whom some of them were compared already, while other holders were silent.
    pub(super) heard: BTreeMap<u32, BTreeSet<DeviceId>>,
    pub(super) surplus: Errand,
}

impl Left {
    pub(super) fn all(partitions: BTreeSet<u32>) -> Self {
        Self {
            comparing: Errand::new(),
            partitions,
            heard: BTreeMap::new(),
            surplus: Errand::new(),
        }
    }
}

/// Something to do. While it waits for another device, it is tried again after pauses that grow.
#[derive(Debug, Default)]
pub(super) struct Errand {
    /// When it is to be done; unset when it is done.
    due: Option<Instant>,
    failures: u32,
}

impl Errand {
    pub(super) fn new() -> Self {
        let due = Some(Instant::now());
        Self { due, failures: 0 }
    }

    pub(super) fn is_due(&self) -> bool {
        self.due.is_some_and(|due| due <= Instant::now())
    }

    /// Notes whether it is done, and whether something was done of it.
    pub(super) fn tried(&mut self, done: bool, progress: bool, longest: Duration) {
        if progress {
            self.failures = 0;
        }
        self.due = (!done).then(|| Instant::now() + retry_pause(self.failures, longest));
        self.failures += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn what_waits_is_tried_again_after_pauses_that_grow_until_something_moves() {
        let (mut errand, mut pauses) = (Errand::new(), Vec::new());
        for progress in [false, false, false, false, true, false] {
            assert!(errand.is_due());
            errand.tried(false, progress, Duration::from_secs(2));
            let begun = Instant::now();
            while !errand.is_due() {
                tokio::time::advance(Duration::from_millis(500)).await;
            }
            pauses.push(begun.elapsed().as_millis());
        }
        assert_eq!(pauses, [500, 1000, 2000, 2000, 500, 1000]);
        errand.tried(true, true, Duration::from_secs(2));
        tokio::time::advance(Duration::from_secs(3600)).await;
        assert!(!errand.is_due());
    }
}
