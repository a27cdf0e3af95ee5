//! Chooses the devices for a stream's chunks, and decides whether the devices that have a chunk form a quorum (DUR-1).
//!
//! The placement hash is `client::placement`, which repair also uses; this module maps it to devices.
//!
//! [`Domains`] defines which devices are in different failure domains, and how many a chunk needs. [`FragmentRule`] is the rule
//! for the fragments of an erasure coded policy.

use std::collections::HashSet;
use std::sync::Arc;

use blobs::BlobKey;
use client::erasure::{Code, FragmentRule};
use client::{Domain, Domains, LiveRings, PartitionRole, Slot};
use ids::DeviceId;
use ring::Ring;

/// Devices without a claim on a chunk that are asked for it when all others failed.
pub(crate) const SEARCHED_DEVICES_MAX: usize = 64;

/// The ring that places writes, with what is the same for all its partitions, and the one before it while copies may
/// lie where only that one says.
#[derive(Debug)]
pub(crate) struct Placement {
    live: Arc<LiveRings>,
    ring: Arc<Ring>,
    domains: Domains,
    rule: Option<FragmentRule>,
}

/// A device that may hold a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) device: DeviceId,
    pub(crate) domain: Domain,
    /// False when its node is thought to be down or the device to take no writes.
    pub(crate) ready: bool,
}

impl Placement {
    pub(crate) fn new(live: Arc<LiveRings>) -> Self {
        let ring = Arc::clone(&live.current.ring);
        let domains = Domains::of(&ring);
        let rule = live.code.map(|code| FragmentRule::new(code, domains.count));
        Self {
            live,
            ring,
            domains,
            rule,
        }
    }

    /// True while `live` are the rings this was made from.
    pub(crate) fn is_of(&self, live: &LiveRings) -> bool {
        let epochs = |live: &LiveRings| {
            (
                live.current.epoch,
                live.previous.as_ref().map(|previous| previous.epoch),
            )
        };
        epochs(&self.live) == epochs(live)
    }

    /// What commits name: the epoch of the ring that places writes.
    pub(crate) fn ring_version(&self) -> u64 {
        self.live.current.epoch
    }

    /// In how many different domains a chunk must be synced before it is acknowledged (DUR-1).
    pub(crate) fn required(&self) -> usize {
        self.domains.required
    }

    /// Set when chunks are kept as fragments.
    pub(crate) fn code(&self) -> Option<Code> {
        self.live.code
    }

    /// When enough fragments are stored (DUR-1); `None` for whole copies.
    pub(crate) fn rule(&self) -> Option<FragmentRule> {
        self.rule
    }

    /// The names of the blobs that a chunk is kept as.
    pub(crate) fn pieces(&self, chunk: BlobKey) -> Vec<BlobKey> {
        self.live.pieces(chunk)
    }

    /// The length of each of them.
    pub(crate) fn piece_len(&self, chunk_len: u32) -> u32 {
        self.live.piece_len(chunk_len)
    }

    /// DUR-1: whether these devices are in enough different domains, each with the number of the fragment it has, 0 for a
    /// whole copy.
    pub(crate) fn is_quorum(&self, stored: &[(u8, DeviceId)]) -> bool {
        // A device this ring does not know stands for no domain.
        let known = stored
            .iter()
            .filter_map(|(number, device)| Some((*number, self.ring.device(*device)?)));
        let domains = known.map(|(number, device)| (number, self.domains.domain(device)));
        match self.rule {
            Some(rule) => rule.met(domains),
            None => {
                let different: HashSet<Domain> = domains.map(|(_, domain)| domain).collect();
                different.len() >= self.required()
            }
        }
    }

    /// Devices that only the ring before names for the chunk; none unless a change is under way.
    pub(crate) fn leaving(&self, slot: impl Into<Slot>) -> Vec<DeviceId> {
        self.live.leaving(slot)
    }

    /// True for a device that must have the chunk by every live ring. One that only the current ring names may still
    /// wait for its copy.
    pub(crate) fn owes(&self, device: DeviceId, slot: impl Into<Slot>) -> bool {
        self.live.role(device, slot) == PartitionRole::Kept
    }

    pub(crate) fn partition(&self, placement: u64) -> u32 {
        self.ring.partition_of(placement).0
    }

    /// The devices that shall hold the chunk, or a piece of it, in the ring's order.
    pub(crate) fn primaries(&self, slot: impl Into<Slot>) -> Vec<DeviceId> {
        self.live.primaries(slot)
    }

    /// Whether every device that shall hold a piece of the chunk is among those that have it.
    pub(crate) fn is_whole(&self, chunk: BlobKey, stored: &[(u8, DeviceId)]) -> bool {
        let has = |number: u8, device: DeviceId| stored.contains(&(number, device));
        self.pieces(chunk).into_iter().all(|piece| {
            let number = piece.id.fragment().unwrap_or(0);
            self.primaries(piece).into_iter().all(|device| has(number, device))
        })
    }

    /// The devices that stand in for primaries, best first.
    pub(crate) fn handoffs(&self, placement: u64) -> Vec<DeviceId> {
        let partition = self.ring.partition_of(placement);
        let most = client::HANDOFFS_PER_REPLICA * self.ring.replicas();
        self.ring.handoffs(partition).take(most).collect()
    }

    /// All other devices of the ring, up to [`SEARCHED_DEVICES_MAX`]: where a chunk may lie that was written under an
    /// older ring.
    pub(crate) fn others(&self, known: &[DeviceId]) -> Vec<DeviceId> {
        let before = self.live.previous.iter().flat_map(|previous| previous.ring.devices());
        let devices = self.ring.devices().chain(before).map(|device| device.id);
        let mut seen: HashSet<DeviceId> = known.iter().copied().collect();
        devices
            .filter(|device| seen.insert(*device))
            .take(SEARCHED_DEVICES_MAX)
            .collect()
    }

    /// The device as a candidate for a write.
    pub(crate) fn candidate(&self, device: DeviceId, ready: bool) -> Candidate {
        let domain = self.ring.device(device).map(|found| self.domains.domain(found));
        Candidate {
            device,
            domain: domain.unwrap_or_default(),
            ready,
        }
    }
}

#[cfg(test)]
mod tests {
    use ring::Device;

    use super::*;

    fn ring(replicas: usize, devices: &[(u32, u32, u64)]) -> Arc<LiveRings> {
        let mut builder = ring::Builder::new(4, replicas, 0).unwrap();
        for (n, (region, zone, node)) in devices.iter().enumerate() {
            let device = Device {
                id: DeviceId(0),
                region: *region,
                zone: *zone,
                node: *node,
                address: format!("127.0.0.1:{}", 1000 + node),
                name: format!("d{n}"),
                weight: 1.0,
                ..Device::default()
            };
            builder.add(device).unwrap();
        }
        builder.rebalance(1, 1).unwrap();
        Arc::new(LiveRings::only(Arc::new(builder.ring().unwrap())))
    }

    #[test]
    fn every_device_is_found_once() {
        let placement = Placement::new(ring(2, &[(1, 1, 1), (1, 1, 2), (1, 1, 3), (1, 1, 4), (1, 1, 4)]));
        let mut known = placement.primaries(77);
        known.extend(placement.handoffs(77));
        known.extend(placement.others(&known.clone()));
        known.sort_unstable();
        assert_eq!(known, (0..5).map(DeviceId).collect::<Vec<_>>());
    }

    #[test]
    fn a_copy_on_a_handoff_does_not_replace_a_primary_nor_one_fragment_another() {
        let live = ring(3, &[(1, 1, 1), (1, 1, 2), (1, 1, 3), (1, 1, 4)]);
        let key = BlobKey::first(77);
        let copies = Placement::new(live.clone());
        let held = |devices: &[(u8, DeviceId)]| devices.to_vec();
        let all = copies.primaries(key);
        let handoff = copies.handoffs(77)[0];
        let stored: Vec<_> = all.iter().map(|device| (0, *device)).collect();
        assert!(copies.is_whole(key, &stored));
        assert!(!copies.is_whole(key, &held(&[stored[0], stored[1], (0, handoff)])));
        let kind = client::PolicyKind::ErasureCoded { data: 2, parity: 1 };
        let coded = Placement::new(Arc::new(live.as_ref().clone().keeping(kind)));
        assert!(coded.is_whole(key, &held(&[(0, all[0]), (1, all[1]), (2, all[2])])));
        assert!(!coded.is_whole(key, &held(&[(0, all[1]), (1, all[0]), (2, all[2])])));
        assert_eq!(coded.primaries(key.piece(1)), [all[1]]);
    }
}
