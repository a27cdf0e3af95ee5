//! Searches for chunks that were lost with a disk that came back empty (HEAL-1).
//!
//! A comparison finds only chunks that another device still has. A chunk that all devices lack causes no difference and is in no
//! queue. So if a device opens without any blob although the rings assign partitions to it, it counts as compared only after a
//! check against the metadata. A chunk that is neither on it nor at its other locations goes to its shard's `short` queue, where
//! repair queries every device before it reports the chunk as lost.
//!
//! One scan serves all of a node's devices and policies. It cycles through the shards: a device that opens meanwhile joins at the
//! current position, and is done when the scan passes that position again.
//!
//! ```text
//! table "emptied_devices", key = policy "/" device, 10 digits:   exists until the search has ended
//! ```
//! The record is needed because the device receives blobs during the search, so a node that restarts midway would not otherwise
//! search again.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use blobs::{BlobKey, BlobStore};
use client::{DataPlane, LiveRings, MetadataPlane};
use ids::{DeviceId, PolicyId, ShardId};
use metadata::command::RecordCondition;

use super::moving::{Span, line_name};
use super::walk::{Position, STREAMS_PER_PAGE};
use super::{SHARD_DEADLINE, WorkContext, is_queued};

const TABLE: &str = "emptied_devices";
/// The status line of the walk; it counts streams.
pub(super) const NAME: &str = "search for what was on emptied devices";

/// A place of the walk, in the order in which it gets there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    lap: u64,
    /// How many key shards this lap has finished.
    shards: u64,
    at: Position,
}

impl Place {
    /// The place behind a page that names `next` as its successor.
    fn behind(self, next: Option<Position>, key_shards: u64) -> Self {
        let shards = self.shards + u64::from(next.is_none());
        Self {
            lap: self.lap + shards / key_shards.max(1),
            shards: shards % key_shards.max(1),
            at: next.unwrap_or_default(),
        }
    }

    fn a_lap_later(self) -> Self {
        let lap = self.lap + 1;
        Self { lap, ..self }
    }
}

/// One device under one policy, since the device was opened.
struct Opened {
    /// A device that is closed must not be held open by the walk.
    store: Weak<dyn BlobStore>,
    /// Where its search ends; unset when it has ended or is not needed.
    until: Option<Place>,
}

struct Search {
    context: WorkContext,
    place: Place,
    opened: BTreeMap<(DeviceId, PolicyId), Opened>,
}

/// Searches whenever devices of this node have opened empty.
pub(super) async fn run(context: WorkContext) {
    let mut search = Search {
        context: context.clone(),
        place: Place::default(),
        opened: BTreeMap::new(),
    };
    loop {
        let walks = search.turn().await.unwrap_or_else(|why| {
            context.board.failed(NAME, why);
            false
        });
        let options = &context.options;
        tokio::time::sleep(if walks {
            options.repair_pause
        } else {
            options.idle_pause
        })
        .await;
    }
}

impl Search {
    /// Checks one page; false when no device needs that.
    async fn turn(&mut self) -> Result<bool, String> {
        self.admit().await?;
        self.finish().await?;
        let searched = self.opened.iter().filter(|(_, opened)| opened.until.is_some());
        let searched: Vec<(DeviceId, PolicyId)> = searched.map(|(which, _)| *which).collect();
        if searched.is_empty() {
            return Ok(false);
        }
        let (context, shard) = (&self.context, ShardId(self.place.shards + 1));
        context.summary_unless_busy(shard).await?;
        let page = context.page(shard, self.place.at, STREAMS_PER_PAGE).await?;
        mark_unreadable(context, shard, page.chunks, &searched).await?;
        context.board.done(NAME, page.streams);
        context.board.state(NAME, format!("has reached shard {shard}"));
        self.place = self.place.behind(page.next, context.client.key_shards());
        Ok(true)
    }

    /// Forgets the devices that were closed, and decides for those that have opened whether they need the search.
    async fn admit(&mut self) -> Result<(), String> {
        let context = &self.context;
        let open = context.devices.set().all().into_iter();
        let open: BTreeMap<_, _> = open.map(|(device, store)| (device, Arc::downgrade(&store))).collect();
        self.opened
            .retain(|(device, _), opened| open.get(device).is_some_and(|store| store.ptr_eq(&opened.store)));
        for policy in context.client.placed_policies() {
            for (device, store) in open.clone() {
                if self.opened.contains_key(&(device, policy)) {
                    continue;
                }
                let needed = is_needed(context, device, policy).await?;
                if needed {
                    context.board.state(&line(device, policy), "in progress");
                } else {
                    note_searched(context, device, policy, &store);
                }
                let until = needed.then(|| self.place.a_lap_later());
                self.opened.insert((device, policy), Opened { store, until });
            }
        }
        Ok(())
    }

    /// Ends the searches that have gone all the way round.
    async fn finish(&mut self) -> Result<(), String> {
        let context = &self.context;
        for (&(device, policy), opened) in &mut self.opened {
            if opened.until.is_none_or(|until| self.place < until) {
                continue;
            }
            let key = key_of(device, policy);
            let ended = context.client.delete_record(TABLE, &key, SHARD_DEADLINE).await;
            ended.map_err(|e| e.to_string())?;
            opened.until = None;
            note_searched(context, device, policy, &opened.store);
            context.board.state(&line(device, policy), "all streams were checked");
            context.board.state(NAME, "idle");
        }
        Ok(())
    }
}

fn key_of(device: DeviceId, policy: PolicyId) -> String {
    format!("{}/{:010}", policy.0, device.0)
}

fn line(device: DeviceId, policy: PolicyId) -> String {
    line_name("search for what was on", device, policy)
}

fn note_searched(context: &WorkContext, device: DeviceId, policy: PolicyId, store: &Weak<dyn BlobStore>) {
    let open = context.devices.set().get(device);
    if let Some(open) = open.filter(|open| Arc::downgrade(open).ptr_eq(store)) {
        context.board.comparisons().searched(device, policy, &open);
    }
}

/// Whether a device that has just opened needs the search, which is then on record.
async fn is_needed(context: &WorkContext, device: DeviceId, policy: PolicyId) -> Result<bool, String> {
    let (client, key) = (&context.client, key_of(device, policy));
    let noted = client.record(TABLE, &key, SHARD_DEADLINE).await;
    if noted.map_err(|e| e.to_string())?.is_some() {
        return Ok(true);
    }
    if !context.devices.opened_empty(device) {
        return Ok(false);
    }
    // A new disk that waits for its share has lost nothing.
    let live = client.rings(policy).ok_or("a ring is not known yet")?;
    let keeps_something = move || {
        let ring = &live.current.ring;
        let mut spans = ring.partition_ids().map(|id| Span::of(id.0, ring.part_power()));
        spans.any(|span| has_slot(&live, device, span.first))
    };
    let keeps_something = clock::threads::blocking(keeps_something).await;
    if !keeps_something.map_err(|e| e.to_string())? {
        return Ok(false);
    }
    let noted = client.put_record(TABLE, &key, RecordCondition::Any, "{}".into(), SHARD_DEADLINE);
    noted.await.map(|_| true).map_err(|e| e.to_string())
}

/// Hands those chunks to repair that belong on a `searched` device, and are not readable from their places.
async fn mark_unreadable(
    context: &WorkContext,
    shard: ShardId,
    mut keys: Vec<BlobKey>,
    searched: &[(DeviceId, PolicyId)],
) -> Result<(), String> {
    let homes = |key: BlobKey| -> Vec<DeviceId> {
        let live = context.rings_for(key);
        let is_home = |device| live.as_ref().is_some_and(|live| has_slot(live, device, key.placement));
        let of_policy = searched.iter().filter(|(_, policy)| *policy == key.id.policy());
        of_policy
            .map(|(device, _)| *device)
            .filter(|device| is_home(*device))
            .collect()
    };
    keys.retain(|key| !homes(*key).is_empty());
    let mut chunks = context.locate(&keys).await?;
    chunks.retain(|chunk| !chunk.is_readable());
    let writes = chunks.iter().map(|chunk| chunk.key.id.write).collect();
    let queued = context.queued(shard, writes).await?;
    let mut marks = Vec::new();
    for chunk in chunks {
        let mut lacking = homes(chunk.key);
        lacking.retain(|device| !chunk.holders.contains(device));
        if lacking.is_empty() || is_queued(queued.of(chunk.key), chunk.key.id.number(), &lacking) {
            continue;
        }
        // Without any holder it would count as lost before the other disks were asked.
        let holders: Vec<DeviceId> = chunk.holders.into_iter().collect();
        marks.push((chunk.key, if holders.is_empty() { lacking } else { holders }));
    }
    context.enqueue(shard, marks).await
}

/// Whether the device has a part in a partition by one of the live rings.
fn has_slot(live: &LiveRings, device: DeviceId, placement: u64) -> bool {
    live.own_slot(device, placement).is_some() || live.own_slot_before(device, placement).is_some()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn heal_1_24_disks_that_open_one_after_the_other_each_see_every_page_of_one_walk() {
        const SHARDS: u64 = 4;
        const PAGES: u128 = 25;
        let (mut place, mut pages) = (Place::default(), 0);
        let mut disks: Vec<(Place, BTreeSet<(u64, Position)>)> = Vec::new();
        while disks.len() < 24 || disks.iter().any(|(until, _)| place < *until) {
            if disks.len() < 24 {
                disks.push((place.a_lap_later(), BTreeSet::new()));
            }
            for (_, seen) in disks.iter_mut().filter(|(until, _)| place < *until) {
                seen.insert((place.shards, place.at));
            }
            let write = place.at.write + 1;
            place = place.behind((write < PAGES).then_some(Position { write, chunk: 0 }), SHARDS);
            pages += 1;
        }
        assert!(disks.iter().all(|(_, seen)| seen.len() == 100));
        assert_eq!(pages, 100 + 23);
    }
}
