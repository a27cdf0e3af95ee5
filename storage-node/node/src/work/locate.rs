//! Finds out which disks hold a page of chunks, by their indexes, with few requests to each disk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blobs::BlobKey;
use client::{DataPlane, LiveRings, PartitionRole, RingState};
use futures::StreamExt;
use ids::DeviceId;
use ring::Ring;

use super::{ASK_DEADLINE, SHARD_DEADLINE, WorkContext};

/// Keys in one request.
const KEYS_PER_REQUEST: usize = 1024;
/// Disks that are asked at once.
const DEVICES_AT_ONCE: usize = 32;

/// What the disks have said about one chunk.
pub(super) struct Located {
    pub(super) key: BlobKey,
    pub(super) live: Arc<LiveRings>,
    /// The different fragments that were found, or the chunk itself.
    pieces: BTreeSet<BlobKey>,
    pub(super) holders: BTreeSet<DeviceId>,
    /// Primaries that lack their copy or fragment. Those that a ring change is still filling are left out.
    pub(super) lacking: Vec<DeviceId>,
    /// Disks that may hold it and did not respond.
    pub(super) silent: BTreeSet<DeviceId>,
}

impl Located {
    pub(super) fn is_readable(&self) -> bool {
        self.pieces.len() >= self.live.pieces_needed()
    }

    /// The holders that the repair queue shall name after [`WorkContext::search_everywhere`]: none if the chunk is lost.
    /// `None` while that depends on a disk that does not respond.
    pub(super) fn verdict(&self) -> Option<Vec<DeviceId>> {
        if self.is_readable() {
            return Some(self.holders.iter().copied().collect());
        }
        self.silent.is_empty().then(Vec::new)
    }

    fn found(&mut self, device: DeviceId, piece: BlobKey) {
        self.pieces.insert(piece);
        self.holders.insert(device);
    }
}

impl WorkContext {
    /// Asks the disks on which the live rings place each chunk.
    pub(super) async fn locate(&self, keys: &[BlobKey]) -> Result<Vec<Located>, String> {
        let mut chunks = Vec::with_capacity(keys.len());
        let mut wanted: BTreeMap<DeviceId, Vec<(usize, BlobKey)>> = BTreeMap::new();
        for (at, key) in keys.iter().copied().enumerate() {
            let live = self.rings_for(key).ok_or("a ring is not known yet")?;
            for piece in live.pieces(key) {
                for device in live.primaries(piece).into_iter().chain(live.leaving(piece)) {
                    wanted.entry(device).or_default().push((at, piece));
                }
            }
            chunks.push(Located {
                key,
                live,
                pieces: BTreeSet::new(),
                holders: BTreeSet::new(),
                lacking: Vec::new(),
                silent: BTreeSet::new(),
            });
        }
        let asks = futures::stream::iter(wanted).map(|(device, wanted)| async move {
            let held = self.holds(device, &wanted).await;
            (device, wanted, held)
        });
        let mut responses = std::pin::pin!(asks.buffered(DEVICES_AT_ONCE));
        while let Some((device, wanted, held)) = responses.next().await {
            for (n, (at, piece)) in wanted.into_iter().enumerate() {
                let chunk = &mut chunks[at];
                match held.as_ref().map(|held| held[n]) {
                    Some(true) => chunk.found(device, piece),
                    Some(false) if chunk.live.role(device, piece) == PartitionRole::Kept => chunk.lacking.push(device),
                    Some(false) => {}
                    None => drop(chunk.silent.insert(device)),
                }
            }
        }
        Ok(chunks)
    }

    /// Asks every disk of the cluster for those chunks that are not readable from their places. Disks outside the rings
    /// are asked too: restored rings may be older than the last rebalance.
    pub(super) async fn search_everywhere(&self, chunks: &mut [Located]) -> Result<(), String> {
        let unreadable: Vec<usize> = (0..chunks.len()).filter(|at| !chunks[*at].is_readable()).collect();
        if unreadable.is_empty() {
            return Ok(());
        }
        let mut wanted = Vec::new();
        for at in unreadable.iter().copied() {
            let pieces = chunks[at].live.pieces(chunks[at].key);
            wanted.extend(pieces.into_iter().map(|piece| (at, piece)));
        }
        let (devices, given_up) = self.all_devices().await?;
        let wanted = &wanted;
        let ask = |device| async move { (device, self.holds(device, wanted).await) };
        let mut responses = std::pin::pin!(futures::stream::iter(devices).map(ask).buffered(DEVICES_AT_ONCE));
        while let Some((device, held)) = responses.next().await {
            for at in unreadable.iter().copied() {
                let chunk = &mut chunks[at];
                if held.is_some() || given_up.contains(&device) {
                    chunk.silent.remove(&device);
                } else if has_weight(&chunk.live, device) || self.keeps_surplus(&chunk.live, device) {
                    chunk.silent.insert(device);
                }
            }
            for ((at, piece), held) in wanted.iter().zip(held.unwrap_or_default()) {
                if held {
                    chunks[*at].found(device, *piece);
                }
            }
        }
        Ok(())
    }

    /// All disks of rings and nodes, and those that an operator has given up: failed, or removed with their node.
    async fn all_devices(&self) -> Result<(BTreeSet<DeviceId>, BTreeSet<DeviceId>), String> {
        let nodes = self.client.node_records(SHARD_DEADLINE).await;
        let nodes = nodes.map_err(|e| e.to_string())?;
        let mut all: BTreeSet<DeviceId> = nodes.iter().flat_map(|node| &node.devices).copied().collect();
        let mut given_up = BTreeSet::new();
        let policies = self.client.placed_policies().into_iter();
        for live in policies.filter_map(|policy| self.client.rings(policy)) {
            given_up.extend(failed_by_operator(&live.state));
            for device in whole_rings(&live).flat_map(Ring::devices) {
                all.insert(device.id);
                if nodes.iter().any(|node| node.removed && node.node.0 == device.node) {
                    given_up.insert(device.id);
                }
            }
        }
        Ok((all, given_up))
    }

    /// Whether a disk has each of the blobs; `None` when it does not respond.
    async fn holds(&self, device: DeviceId, wanted: &[(usize, BlobKey)]) -> Option<Vec<bool>> {
        // A node that is down would cost every page a whole deadline.
        let home = self.client.home(device).filter(|node| *node != self.node);
        if home.is_some_and(|node| !self.client.node_seems_up(node)) {
            return None;
        }
        let mut held = Vec::with_capacity(wanted.len());
        for wanted in wanted.chunks(KEYS_PER_REQUEST) {
            let keys = wanted.iter().map(|(_, key)| *key).collect();
            let headers = self.client.stat_blobs(device, keys, ASK_DEADLINE).await.ok()?;
            held.extend(headers.iter().map(Option::is_some));
        }
        Some(held)
    }
}

fn whole_rings(live: &LiveRings) -> impl Iterator<Item = &Ring> {
    let rings = std::iter::once(&live.current).chain(&live.previous);
    rings.map(|live| live.whole.as_ref())
}

/// Whether writes may have gone to a disk. A drained disk is not waited for.
fn has_weight(live: &LiveRings, device: DeviceId) -> bool {
    whole_rings(live).any(|ring| ring.device(device).is_some_and(|device| device.weight > 0.0))
}

/// A disk that the cluster has failed over by itself may still come back with its data.
fn failed_by_operator(state: &RingState) -> impl Iterator<Item = DeviceId> {
    state.current.failed.difference(&state.noticed).copied().map(DeviceId)
}
