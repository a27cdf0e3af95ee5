//! Computes which partitions a device must receive, and the range of blob keys that a partition covers. Pure functions.

use blobs::BlobKey;
use client::erasure::Code;
use client::{LiveRings, Reason};
use ids::{BlobId, DeviceId, WriteId};
use ring::{PartitionId, Ring};

/// The placements of one partition, ends included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::work) struct Span {
    pub(in crate::work) first: u64,
    pub(in crate::work) last: u64,
}

impl Span {
    /// Of partition `partition` when there are two to the power of `part_power` of them.
    pub(in crate::work) fn of(partition: u32, part_power: u8) -> Self {
        let shift = 64 - u32::from(part_power);
        let first = u64::from(partition).checked_shl(shift).unwrap_or(0);
        let rest = u64::MAX.checked_shr(u32::from(part_power)).unwrap_or(0);
        Self {
            first,
            last: first | rest,
        }
    }

    /// The key behind which a list of the span begins.
    pub(in crate::work) fn before(self) -> Option<BlobKey> {
        self.first.checked_sub(1).map(last_key)
    }

    /// The largest key of the span.
    pub(in crate::work) fn end(self) -> BlobKey {
        last_key(self.last)
    }
}

fn last_key(placement: u64) -> BlobKey {
    let (write, chunk) = (WriteId(u128::MAX), u32::MAX);
    BlobKey {
        placement,
        id: BlobId { write, chunk },
    }
}

/// The partitions that `device` holds by the current ring and not by the one before, or not at the same slot where that
/// matters, in order. None while one ring is live.
///
/// Two rings do not tell everything when a change was overtaken by another (HEAL-1). A device that was stood in for
/// meanwhile receives all its partitions: what was written then went elsewhere. One that stands in may have begun to
/// under a ring that is gone, and receives what it stands in for whatever the ring before says.
pub(in crate::work) fn arrivals(live: &LiveRings, device: DeviceId) -> Vec<u32> {
    if live.previous.is_none() {
        return Vec::new();
    }
    let ring = &live.current.ring;
    let missed_writes = live.state.stood_in_for.contains(&device.0);
    let arrives = |partition: &u32| {
        let placement = Span::of(*partition, ring.part_power()).first;
        let now = live.own_slot(device, placement);
        let uncertain = missed_writes || live.stands_in(device, placement);
        now.is_some() && (uncertain || now != live.own_slot_before(device, placement))
    };
    ring.partition_ids()
        .map(|partition| partition.0)
        .filter(arrives)
        .collect()
}

/// The devices that a change waits for, with the number of partitions that each is to receive.
#[must_use]
pub fn receivers(live: &LiveRings) -> Vec<(DeviceId, u64)> {
    let devices = live.current.ring.devices().map(|device| device.id);
    devices
        .map(|device| (device, arrivals(live, device)))
        .filter(|(device, partitions)| partitions.iter().any(|one| is_awaited(live, *device, *one)))
        .map(|(device, partitions)| (device, partitions.len() as u64))
        .collect()
}

/// A failed device keeps a partition if no other device can take it. A change does not wait for that copy, because no disk can
/// be added before the change ends; the old copies stay until every primary has verified its own. It does wait if the
/// partition would be unreadable without the ring before.
fn is_awaited(live: &LiveRings, device: DeviceId, partition: u32) -> bool {
    let failed = &live.state.current.failed;
    let primaries = live.current.ring.primaries(PartitionId(partition));
    let working = primaries.iter().filter(|primary| !failed.contains(&primary.0));
    !failed.contains(&device.0) || working.count() < live.code.map_or(1, Code::data)
}

/// Everybody but `device` who may have a partition while rings change, and how many of those by the ring before must
/// answer: half of them, and of fragments all but k, so that no write quorum is without a witness.
pub(in crate::work) fn witnesses(
    live: &LiveRings,
    partition: u32,
    device: DeviceId,
) -> (Vec<DeviceId>, Vec<DeviceId>, usize) {
    let placement = Span::of(partition, live.current.ring.part_power()).first;
    let current = live.primaries(placement);
    let before: Vec<DeviceId> = match &live.previous {
        Some(previous) => primaries_of(&previous.ring, partition),
        None => current.clone(),
    };
    let mut all: Vec<DeviceId> = before
        .iter()
        .chain(&current)
        .copied()
        .filter(|other| *other != device)
        .collect();
    all.sort_unstable();
    all.dedup();
    let fragments = live.code.map_or(0, Code::parity);
    let needed = before.len().div_ceil(2).max(fragments);
    let needed = needed.saturating_sub(usize::from(is_own_witness(live, device, placement)));
    let needed = needed.min(all.len());
    if had_only_stand_ins(live, placement) {
        let everybody = live.current.whole.devices().map(|other| other.id);
        all.extend(everybody.filter(|other| *other != device));
        all.sort_unstable();
        all.dedup();
    }
    (all, before, needed)
}

/// Whether all primaries may have been failed at the same time during this change. What was written then is only on the
/// devices that stood in for them, which no live ring names any more.
fn had_only_stand_ins(live: &LiveRings, placement: u64) -> bool {
    let state = &live.state;
    let was_failed =
        |device: &DeviceId| state.stood_in_for.contains(&device.0) || state.current.failed.contains(&device.0);
    let mut rings = live.previous.iter().chain([&live.current]).map(|ring| &ring.whole);
    !state.stood_in_for.is_empty()
        && rings.any(|ring| ring.primaries(ring.partition_of(placement)).iter().all(was_failed))
}

/// Whether a receiver counts among the old holders: it owned the partition, and now takes it over from a failed device. Without
/// it, a change with three copies would wait for that failed device. The ring before a rollback was never complete.
fn is_own_witness(live: &LiveRings, device: DeviceId, placement: u64) -> bool {
    let owned = live.previous.as_ref().is_some_and(|previous| {
        let partition = previous.whole.partition_of(placement);
        previous.whole.primaries(partition).contains(&device)
    });
    owned
        && live.state.reason != Reason::Abort
        && !live.state.stood_in_for.contains(&device.0)
        && live.own_slot(device, placement) == live.own_slot_before(device, placement)
}

fn primaries_of(ring: &Ring, partition: u32) -> Vec<DeviceId> {
    ring.primaries(PartitionId(partition)).to_vec()
}

#[cfg(test)]
pub(in crate::work) mod tests {
    use std::sync::Arc;

    use client::LiveRing;

    use super::*;

    /// Three devices, then a fourth: the live rings in the middle of that change.
    pub(in crate::work) fn growing() -> LiveRings {
        let mut builder = ring::Builder::new(4, 3, 0).unwrap();
        let add = |builder: &mut ring::Builder, number: u32| {
            let device = ring::Device {
                id: DeviceId(0),
                region: 1,
                zone: number,
                node: u64::from(number) + 1,
                address: format!("127.0.0.1:{}", 7000 + number),
                name: "d0".into(),
                weight: 1.0,
                ..ring::Device::default()
            };
            builder.add(device).unwrap();
        };
        (0..3).for_each(|number| add(&mut builder, number));
        builder.rebalance(1, 1).unwrap();
        let before = Arc::new(builder.ring().unwrap());
        add(&mut builder, 3);
        builder.rebalance(2, 1).unwrap();
        let mut live = LiveRings::only(Arc::new(builder.ring().unwrap()));
        live.previous = Some(LiveRing {
            epoch: before.version(),
            whole: Arc::clone(&before),
            ring: before,
        });
        live
    }

    #[test]
    fn spans_cover_all_placements_once() {
        assert_eq!(
            Span::of(0, 0),
            Span {
                first: 0,
                last: u64::MAX
            }
        );
        let mut next = 0_u64;
        for partition in 0..16 {
            let span = Span::of(partition, 4);
            assert_eq!(span.first, next);
            next = span.last.wrapping_add(1);
        }
        assert_eq!(next, 0);
        assert_eq!(Span::of(0, 4).before(), None);
        assert!(Span::of(1, 4).before().unwrap() < Span::of(1, 4).end());
        assert_eq!(Span::of(1, 4).before(), Some(Span::of(0, 4).end()));
    }

    /// Found by the simulation: a device failed and came back in the middle of a change, and lacked what was written
    /// meanwhile until the next comparison, while every queue was empty.
    #[test]
    fn heal_1_a_device_that_was_stood_in_for_meanwhile_receives_what_it_missed() {
        let mut live = growing();
        let device = DeviceId(0);
        assert!(arrivals(&live, device).is_empty());
        live.state.stood_in_for.insert(device.0);
        let all = live.current.ring.partition_ids();
        let held = all
            .filter(|partition| live.own_slot(device, Span::of(partition.0, 4).first).is_some())
            .count();
        assert_eq!(arrivals(&live, device).len(), held);
        assert!(receivers(&live).contains(&(device, held as u64)));
    }

    /// A device failed, came back and failed again before its first return was over: what was written in between is not
    /// where others stand in, although the rings before and after both name them.
    #[test]
    fn heal_1_who_stands_in_receives_that_whatever_the_ring_before_says() {
        let whole = growing().current.ring;
        let failed = std::collections::BTreeSet::from([DeviceId(1)]);
        let mut live = LiveRings::only(Arc::new(whole.without(&failed)));
        live.current.whole = Arc::clone(&whole);
        live.previous = Some(live.current.clone());
        let stood_in = whole
            .partition_ids()
            .filter(|id| whole.primaries(*id).contains(&DeviceId(1)));
        let received: usize = (0..4).map(|device| arrivals(&live, DeviceId(device)).len()).sum();
        assert_eq!(received, stood_in.count());
        assert_eq!(received, 12);
    }

    /// All primaries failed and returned within one change, which then ended without what was written meanwhile.
    #[test]
    fn heal_1_a_partition_that_had_only_stand_ins_is_fetched_from_all_devices() {
        let mut live = growing();
        live.previous = Some(live.current.clone());
        let primaries = primaries_of(&live.current.ring, 0);
        let mut asked_after = |returned: &[DeviceId]| {
            live.state.stood_in_for = returned.iter().map(|device| device.0).collect();
            let (all, _, needed) = witnesses(&live, 0, primaries[0]);
            (all.len(), needed)
        };
        assert_eq!(asked_after(&primaries[..2]), (2, 2));
        assert_eq!(asked_after(&primaries), (3, 2));
    }

    /// What was deleted while surplus copies of it lay at the old place stayed there as orphans.
    #[test]
    fn the_ring_retired_last_still_says_where_surplus_copies_lie() {
        let mut live = growing();
        let before = live.previous.clone().unwrap();
        let moved = arrivals(&live, DeviceId(3));
        let placement = Span::of(moved[0], 4).first;
        assert_eq!(live.leaving(placement).len(), 1);
        assert!(live.left(placement).is_empty());
        let leaving = live.leaving(placement);
        (live.previous, live.retired) = (None, Some(before));
        assert_eq!(live.left(placement), leaving);
        assert!(live.leaving(placement).is_empty());
    }

    /// The rollback stayed at 0 partitions, to be received by the failed disk itself.
    #[test]
    fn a_rollback_does_not_wait_for_a_failed_device_while_its_partitions_are_readable() {
        let rolling_back = |failed: &[u32]| {
            let mut live = growing();
            live.current = live.previous.replace(live.current.clone()).unwrap();
            live.state.current.failed.extend(failed);
            live
        };
        let awaited = |live: LiveRings| Vec::from_iter(receivers(&live).into_iter().map(|(device, _)| device.0));
        assert_eq!(awaited(rolling_back(&[])), [0, 1, 2]);
        assert_eq!(awaited(rolling_back(&[1])), [0, 2]);
        assert_eq!(awaited(rolling_back(&[0, 1, 2])), [0, 1, 2]);
        let coded = client::PolicyKind::ErasureCoded { data: 2, parity: 1 };
        assert_eq!(awaited(rolling_back(&[1]).keeping(coded)), [0, 2]);
        assert_eq!(awaited(rolling_back(&[1, 2]).keeping(coded)), [0, 1, 2]);
    }

    /// A fourth disk was added to three, one of which had failed. The change waited for the failed one.
    #[test]
    fn an_old_holder_that_takes_over_from_a_failed_device_does_not_wait_for_it() {
        let mut live = growing();
        let failed = std::collections::BTreeSet::from([DeviceId(1)]);
        live.current.ring = Arc::new(live.current.whole.without(&failed));
        let partition = arrivals(&live, DeviceId(0))[0];
        let needed = |live: &LiveRings, device| witnesses(live, partition, DeviceId(device)).2;
        assert_eq!((needed(&live, 0), needed(&live, 3)), (1, 2));
        live.state.stood_in_for.insert(0);
        assert_eq!(needed(&live, 0), 2, "it has missed writes");
    }

    #[test]
    fn reb_1_a_new_device_receives_its_share_from_those_who_had_it() {
        let live = growing();
        assert_eq!(receivers(&live), [(DeviceId(3), 12)]);
        let (all, before, needed) = witnesses(&live, arrivals(&live, DeviceId(3))[0], DeviceId(3));
        assert_eq!(
            (all.len(), before.len(), needed),
            (3, 3, 2),
            "REB-1: most of those who had it are asked"
        );
        let settled = LiveRings { previous: None, ..live };
        assert!(receivers(&settled).is_empty());
    }

    #[test]
    fn reb_1_who_stands_in_at_a_slot_receives_its_fragments_and_nobody_else_receives_any() {
        let kind = client::PolicyKind::ErasureCoded { data: 2, parity: 1 };
        let ring = growing().current.ring;
        let failed = std::collections::BTreeSet::from([DeviceId(1)]);
        let mut live = LiveRings::only(Arc::new(ring.without(&failed))).keeping(kind);
        live.current.whole = Arc::clone(&ring);
        live.previous = Some(LiveRing {
            epoch: 0,
            whole: Arc::clone(&ring),
            ring,
        });
        let mut received = 0;
        for device in (0..4).map(DeviceId) {
            for partition in arrivals(&live, device) {
                let placement = Span::of(partition, 4).first;
                let slot = live.own_slot(device, placement).unwrap();
                assert_eq!(live.own_slot_before(DeviceId(1), placement), Some(slot));
                assert_eq!(live.own_slot_before(device, placement), None);
                received += 1;
            }
        }
        assert_eq!(received, 12);
    }
}
