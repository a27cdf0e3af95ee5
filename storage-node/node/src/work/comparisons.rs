//! Tracks which devices have been compared with the others since they were opened.
//!
//! A disk may return changed: replaced, wiped, or with outdated contents. Its missing copies are found by comparing its
//! partitions (`compare_partitions`) and, if it came back empty, by a scan of the metadata (`emptied`). Until both have finished
//! once, it is unknown whether the disk is complete.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use blobs::BlobStore;
use ids::{DeviceId, PolicyId};
use parking_lot::Mutex;

/// One device under the rings of one policy.
struct Comparison {
    /// The device as it was opened: after the next opening all that was known of it is void.
    store: Weak<dyn BlobStore>,
    /// When a whole comparison ended last, in milliseconds since the Unix epoch.
    ended_ms: Option<u64>,
    /// It has not come back empty, or was held against the log since.
    searched: bool,
}

/// What is known of all devices of the node. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Comparisons(Arc<Mutex<BTreeMap<(DeviceId, PolicyId), Comparison>>>);

impl Comparisons {
    /// A comparison of `store` begins; an earlier one of the same store stays known.
    pub(super) fn begun(&self, device: DeviceId, policy: PolicyId, store: &Arc<dyn BlobStore>) {
        self.note(device, policy, store, |_| {});
    }

    /// A comparison of `store` has ended: what others have and it lacks is in the shards' queues, or was brought.
    pub(super) fn ended(&self, device: DeviceId, policy: PolicyId, store: &Arc<dyn BlobStore>, now_ms: u64) {
        self.note(device, policy, store, |known| known.ended_ms = Some(now_ms));
    }

    /// What `store` lacks and nobody has is in the shards' queues too (`emptied`).
    pub(super) fn searched(&self, device: DeviceId, policy: PolicyId, store: &Arc<dyn BlobStore>) {
        self.note(device, policy, store, |known| known.searched = true);
    }

    fn note(
        &self,
        device: DeviceId,
        policy: PolicyId,
        store: &Arc<dyn BlobStore>,
        change: impl FnOnce(&mut Comparison),
    ) {
        let store = Arc::downgrade(store);
        let mut known = self.0.lock();
        let new = || Comparison {
            store: Weak::clone(&store),
            ended_ms: None,
            searched: false,
        };
        let known = known.entry((device, policy)).or_insert_with(new);
        if !known.store.ptr_eq(&store) {
            *known = new();
        }
        change(known);
    }

    /// Since when the device, as it is open now, counts as compared under every policy; `None` when it does not yet.
    pub(crate) fn compared_ms(&self, device: DeviceId, store: &Arc<dyn BlobStore>) -> Option<u64> {
        let store = Arc::downgrade(store);
        let known = self.0.lock();
        let of_device = known.iter().filter(|((of, _), _)| *of == device);
        let is_whole = |known: &Comparison| known.searched && known.store.ptr_eq(&store);
        let ended = of_device.map(|(_, known)| known.ended_ms.filter(|_| is_whole(known)));
        ended.collect::<Option<Vec<u64>>>()?.into_iter().min()
    }
}

#[cfg(test)]
mod tests {
    use blobs::MemoryDevice;
    use ids::ClusterId;

    use super::*;

    #[test]
    fn a_device_that_was_opened_anew_is_unproven_until_it_was_compared_under_every_policy() {
        let open = || -> Arc<dyn BlobStore> { Arc::new(MemoryDevice::new(ClusterId(1), 1000)) };
        let (known, device, before) = (Comparisons::default(), DeviceId(3), open());
        let (first, second) = (PolicyId::default(), PolicyId(1));
        assert_eq!(known.compared_ms(device, &before), None, "nobody has looked");
        known.begun(device, first, &before);
        known.begun(device, second, &before);
        known.ended(device, first, &before, 70);
        assert_eq!(known.compared_ms(device, &before), None, "one policy is left");
        known.ended(device, second, &before, 90);
        known.searched(device, first, &before);
        assert_eq!(known.compared_ms(device, &before), None, "it may have come back empty");
        known.searched(device, second, &before);
        known.begun(device, first, &before);
        assert_eq!(known.compared_ms(device, &before), Some(70));

        let now = open();
        assert_eq!(known.compared_ms(device, &now), None, "the disk may be another one");
        known.begun(device, first, &now);
        known.searched(device, first, &now);
        known.searched(device, second, &now);
        known.ended(device, first, &now, 100);
        assert_eq!(known.compared_ms(device, &now), None);
        known.ended(device, second, &now, 110);
        assert_eq!(known.compared_ms(device, &now), Some(100));
    }
}
