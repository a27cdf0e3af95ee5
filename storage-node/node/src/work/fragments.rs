//! Repairs one erasure-coded chunk: locates its fragments, copies or rebuilds the missing ones, and verifies them.
//!
//! A missing fragment is copied from another device that has it, or else rebuilt from k others. The chunk is lost if all devices
//! respond and fewer than k distinct good fragments exist.
//!
//! The shard's queue lists the devices that hold a part of the chunk, but not which fragment. So each of them is queried for all
//! fragments.

use std::collections::{BTreeMap, BTreeSet};

use blobs::{Blob, BlobKey};
use client::erasure::Code;
use client::{DataPlane, LiveRings};
use futures::future::join_all;
use ids::DeviceId;

use super::repair_chunk::{Fetch, Repaired};
use super::{ASK_DEADLINE, BLOB_DEADLINE, WorkContext, handoffs};

/// Devices beyond homes and known holders that are asked for fragments nobody else has.
const SEARCHED_MAX: usize = 64;

/// Who says to have which fragment of one chunk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Stripe {
    /// The devices of each fragment.
    pub(super) held: BTreeMap<u8, BTreeSet<DeviceId>>,
    /// Devices that did not say.
    pub(super) silent: BTreeSet<DeviceId>,
    /// Everybody who was asked.
    pub(super) asked: BTreeSet<DeviceId>,
}

impl Stripe {
    /// How many different fragments somebody has.
    pub(super) fn different(&self) -> usize {
        self.held.values().filter(|devices| !devices.is_empty()).count()
    }

    /// All devices that have one.
    pub(super) fn holders(&self) -> Vec<DeviceId> {
        let all: BTreeSet<DeviceId> = self.held.values().flatten().copied().collect();
        all.into_iter().collect()
    }

    /// Takes a claim back.
    pub(super) fn without(&mut self, number: u8, device: DeviceId) {
        if let Some(devices) = self.held.get_mut(&number) {
            devices.remove(&device);
        }
    }
}

/// What to do about the fragments that belong at homes, one for each number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Plan {
    /// Homes that lack their fragment.
    targets: Vec<(u8, DeviceId)>,
    /// Homes that say to have it. Each is read before the chunk counts as whole: it may have rotted since.
    unproven: Vec<(u8, DeviceId)>,
    /// Homes that did not say.
    waiting: Vec<DeviceId>,
    /// Others that have a fragment; not needed once every home has its own.
    surplus: Vec<(u8, DeviceId)>,
}

/// Decides. Plain function.
fn plan(stripe: &Stripe, homes: &[(u8, DeviceId)], listed: &[DeviceId]) -> Plan {
    let mut plan = Plan::default();
    for (number, home) in homes.iter().copied() {
        let has = stripe.held.get(&number).is_some_and(|devices| devices.contains(&home));
        if stripe.silent.contains(&home) {
            plan.waiting.push(home);
        } else if has {
            plan.unproven.push((number, home));
        } else {
            plan.targets.push((number, home));
        }
    }
    if !plan.waiting.is_empty() {
        // What waits for a device is looked at again and again: until that one answers, only doubtful ones are read.
        plan.unproven.retain(|(_, home)| !listed.contains(home));
    }
    let claims = stripe
        .held
        .iter()
        .flat_map(|(number, devices)| devices.iter().map(|device| (*number, *device)));
    plan.surplus = claims.filter(|claim| !homes.contains(claim)).collect();
    plan
}

impl WorkContext {
    /// Asks the homes of all fragments, those of the ring before, and `listed` holders; and, when they have too few, all
    /// other devices.
    pub(super) async fn stripe(&self, live: &LiveRings, chunk: BlobKey, listed: &[DeviceId]) -> Stripe {
        let mut first: BTreeSet<DeviceId> = live.primaries(chunk.placement).into_iter().collect();
        first.extend(live.leaving(chunk.placement));
        first.extend(listed);
        let mut stripe = Stripe::default();
        self.ask_stripe(live, chunk, &mut stripe, first).await;
        if stripe.different() < live.pieces_needed() {
            self.search_stripe(live, chunk, &mut stripe).await;
        }
        stripe
    }

    /// Asks the devices that were not asked yet.
    async fn search_stripe(&self, live: &LiveRings, chunk: BlobKey, stripe: &mut Stripe) {
        let others = handoffs(&live.current.ring, chunk.placement, SEARCHED_MAX).into_iter();
        let others = others.filter(|device| !stripe.asked.contains(device)).collect();
        self.ask_stripe(live, chunk, stripe, others).await;
    }

    async fn ask_stripe(&self, live: &LiveRings, chunk: BlobKey, stripe: &mut Stripe, devices: BTreeSet<DeviceId>) {
        let pieces = live.pieces(chunk);
        let asks = devices.iter().map(|device| async {
            let said = self.client.stat_blobs(*device, pieces.clone(), ASK_DEADLINE).await;
            (*device, said)
        });
        for (device, said) in join_all(asks).await {
            stripe.asked.insert(device);
            // The index of a disk that hangs answers all the same.
            let said = said.ok().filter(|_| !self.client.seems_to_hang(device));
            let Some(said) = said else {
                stripe.silent.insert(device);
                continue;
            };
            for (number, header) in (0_u8..).zip(said) {
                if header.is_some() {
                    stripe.held.entry(number).or_default().insert(device);
                }
            }
        }
    }

    /// Brings every fragment of a chunk to its home. Each home's own was read and proven, or written, when it is whole.
    pub(super) async fn repair_fragments(
        &self,
        live: &LiveRings,
        code: Code,
        chunk: BlobKey,
        chunk_len: u32,
        listed: &[DeviceId],
    ) -> Repaired {
        let stripe = self.stripe(live, chunk, listed).await;
        let homes: Vec<(u8, DeviceId)> = code
            .numbers()
            .filter_map(|number| Some((number, *live.primaries(chunk.piece(number)).first()?)))
            .collect();
        let Plan {
            mut targets,
            mut unproven,
            mut waiting,
            surplus,
        } = plan(&stripe, &homes, listed);
        let mut why = waiting.first().map(|home| format!("device {home} is unreachable"));
        let mut gather = Gather::new(self, code, chunk, live.piece_len(chunk_len), stripe);
        loop {
            while let Some((number, home)) = targets.pop() {
                let blob = match self.make_good(live, &mut gather, number).await {
                    Ok(blob) => blob,
                    Err(ended) => return ended,
                };
                if let Err(error) = self.client.put_blob(home, blob, BLOB_DEADLINE).await {
                    why = Some(error.to_string());
                    waiting.push(home);
                }
            }
            let Some((number, home)) = unproven.pop() else { break };
            match gather.prove(number, home).await {
                Ok(()) => {}
                Err(Fetch::Bad(_) | Fetch::Unreadable(_)) => targets.push((number, home)),
                Err(Fetch::Unknown(reason)) => {
                    why = Some(reason);
                    waiting.push(home);
                }
            }
        }
        if let Some(why) = why {
            let known = homes.iter().chain(&surplus).map(|(_, device)| *device);
            // One that is silent is believed to have what it had.
            let silent = &gather.stripe.silent;
            let believed = |device: &DeviceId| silent.contains(device) && listed.contains(device);
            let holders = known.filter(|device| !waiting.contains(device) || believed(device));
            let holders: BTreeSet<DeviceId> = holders.collect();
            let holders = holders.into_iter().collect();
            return Repaired::Short { why, holders };
        }
        let surplus = surplus.into_iter();
        Repaired::Whole {
            surplus: surplus.map(|(number, device)| (device, chunk.piece(number))).collect(),
        }
    }

    /// A good fragment to write at its home; else how the repair of the chunk ends.
    async fn make_good(&self, live: &LiveRings, gather: &mut Gather<'_>, number: u8) -> Result<Blob, Repaired> {
        let mut found = gather.fragment(number).await;
        if found.is_err() {
            // The queue may have forgotten a handoff, and no chunk is called lost before all devices were asked.
            self.search_stripe(live, gather.chunk, &mut gather.stripe).await;
            found = gather.fragment(number).await;
        }
        found.map_err(|fault| match fault {
            Fetch::Bad(_) if gather.stripe.silent.is_empty() => Repaired::Lost,
            Fetch::Bad(why) | Fetch::Unreadable(why) | Fetch::Unknown(why) => {
                Repaired::short(format!("too few good fragments were reached: {why}"))
            }
        })
    }
}

/// Fragments of one chunk being brought together, each proven.
pub(super) struct Gather<'a> {
    context: &'a WorkContext,
    code: Code,
    chunk: BlobKey,
    /// The length of each.
    len: u32,
    stripe: Stripe,
    known: BTreeMap<u8, Blob>,
    /// Claims that were read and are right.
    good: BTreeSet<(u8, DeviceId)>,
    /// Claims that turned out wrong, or cannot be read.
    pub(super) bad: BTreeSet<(u8, DeviceId)>,
    /// Why a fragment that was not read may be good all the same.
    doubt: Option<Fetch>,
}

impl<'a> Gather<'a> {
    pub(super) fn new(context: &'a WorkContext, code: Code, chunk: BlobKey, len: u32, stripe: Stripe) -> Self {
        Self {
            context,
            code,
            chunk,
            len,
            stripe,
            known: BTreeMap::new(),
            good: BTreeSet::new(),
            bad: BTreeSet::new(),
            doubt: None,
        }
    }

    /// Reads a fragment from a device and proves it: frames, length and BLAKE3 (INT-1).
    async fn read(&mut self, number: u8, device: DeviceId) -> Result<(), Fetch> {
        let read = self.context.fetch(device, self.chunk.piece(number), self.len).await;
        self.take(number, device, read)
    }

    /// Has a device prove its fragment where it lies, unless it was read before.
    async fn prove(&mut self, number: u8, device: DeviceId) -> Result<(), Fetch> {
        if self.good.contains(&(number, device)) {
            return Ok(());
        }
        if self.bad.contains(&(number, device)) {
            return Err(Fetch::Bad("an earlier read found it unusable".to_owned()));
        }
        let proven = self.context.prove(device, self.chunk.piece(number), self.len).await;
        if let Err(fault) = &proven {
            self.stripe.without(number, device);
            self.note(number, device, fault);
        }
        proven
    }

    fn take(&mut self, number: u8, device: DeviceId, read: Result<Blob, Fetch>) -> Result<(), Fetch> {
        self.stripe.without(number, device);
        match read {
            Ok(blob) => {
                self.known.insert(number, blob);
                self.good.insert((number, device));
                Ok(())
            }
            Err(fault) => {
                self.note(number, device, &fault);
                Err(fault)
            }
        }
    }

    fn note(&mut self, number: u8, device: DeviceId, fault: &Fetch) {
        match fault {
            Fetch::Bad(_) => drop(self.bad.insert((number, device))),
            Fetch::Unreadable(_) => {
                self.bad.insert((number, device));
                self.doubt.get_or_insert_with(|| fault.clone());
            }
            Fetch::Unknown(_) => {
                self.stripe.silent.insert(device);
                self.doubt = Some(fault.clone());
            }
        }
    }

    /// The fragment: from a device that has it, else rebuilt.
    pub(super) async fn fragment(&mut self, number: u8) -> Result<Blob, Fetch> {
        while !self.known.contains_key(&number) {
            let Some(holder) = self.holder(number) else { break };
            // The next holder is tried, and what failed is remembered.
            let _ = self.read(number, holder).await;
        }
        if let Some(blob) = self.known.get(&number) {
            return Ok(blob.clone());
        }
        self.fill().await?;
        let blob = self.rebuilt(number).await?;
        self.known.insert(number, blob.clone());
        Ok(blob)
    }

    fn holder(&self, number: u8) -> Option<DeviceId> {
        self.stripe.held.get(&number)?.first().copied()
    }

    /// Reads until k different fragments are known.
    async fn fill(&mut self) -> Result<(), Fetch> {
        loop {
            let missing = self.code.data().saturating_sub(self.known.len());
            let unread = |number: &u8| !self.known.contains_key(number);
            let next: Vec<(u8, DeviceId)> = self
                .code
                .numbers()
                .filter(unread)
                .filter_map(|number| Some((number, self.holder(number)?)))
                .take(missing)
                .collect();
            if missing == 0 {
                return Ok(());
            }
            if next.is_empty() {
                let needed = self.code.data();
                let found = self.known.len();
                let why = format!("{found} good fragments were found and {needed} are needed");
                return Err(self.doubt.clone().unwrap_or(Fetch::Bad(why)));
            }
            let (context, chunk, len) = (self.context, self.chunk, self.len);
            let reads = next
                .iter()
                .map(|(number, device)| context.fetch(*device, chunk.piece(*number), len));
            let read = join_all(reads).await;
            for ((number, device), read) in next.into_iter().zip(read) {
                let _ = self.take(number, device, read);
            }
        }
    }

    async fn rebuilt(&self, number: u8) -> Result<Blob, Fetch> {
        let Some(header) = self.known.values().next().map(|blob| blob.header) else {
            return Err(Fetch::Bad("no fragment is known".to_owned()));
        };
        let (code, key) = (self.code, self.chunk.piece(number));
        let known: Vec<(u8, Blob)> = self
            .known
            .iter()
            .map(|(number, blob)| (*number, blob.clone()))
            .collect();
        // Decoding a mebibyte takes a moment: too long for a worker thread of the runtime.
        let coding = move || {
            let known = known
                .into_iter()
                .map(|(number, blob)| (number, blob.payload.to_bytes()))
                .collect();
            let bytes = code.rebuild(&known, number)?;
            Ok::<_, client::erasure::CodeError>(Blob::seal(key, header, bytes))
        };
        let coded = clock::threads::blocking(coding)
            .await
            .map_err(|e| Fetch::Unknown(e.to_string()))?;
        coded.map_err(|e| Fetch::Bad(e.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(number: u32) -> DeviceId {
        DeviceId(number)
    }

    fn stripe(held: &[(u8, &[u32])], silent: &[u32]) -> Stripe {
        Stripe {
            held: held
                .iter()
                .map(|(n, devices)| (*n, devices.iter().copied().map(DeviceId).collect()))
                .collect(),
            silent: silent.iter().copied().map(DeviceId).collect(),
            ..Stripe::default()
        }
    }

    #[test]
    fn heal_1_each_home_must_have_its_own_fragment_and_what_lies_elsewhere_is_surplus() {
        let homes = [(0, device(10)), (1, device(11)), (2, device(12))];
        let seen = stripe(&[(0, &[10]), (1, &[19]), (2, &[11])], &[]);
        assert_eq!(
            (seen.different(), seen.holders()),
            (3, vec![device(10), device(11), device(19)])
        );
        let plan = plan(&seen, &homes, &[]);
        assert_eq!(plan.targets, [(1, device(11)), (2, device(12))]);
        assert_eq!(plan.surplus, [(1, device(19)), (2, device(11))]);
        assert_eq!((plan.unproven, plan.waiting), (vec![(0, device(10))], Vec::new()));
    }

    #[test]
    fn int_1_each_home_that_says_to_have_its_fragment_is_read_and_a_silent_one_awaited() {
        let homes = [(0, device(10)), (1, device(11)), (2, device(12))];
        let whole = plan(
            &stripe(&[(0, &[10]), (1, &[11]), (2, &[12])], &[]),
            &homes,
            &[device(10)],
        );
        assert_eq!(whole.unproven, homes);
        // Until all answer, those that the queue names are believed.
        let plan = plan(&stripe(&[(0, &[10]), (1, &[11])], &[12]), &homes, &[device(10)]);
        assert_eq!(plan.unproven, [(1, device(11))]);
        assert_eq!(plan.waiting, [device(12)]);
        assert!(plan.targets.is_empty());
    }
}
