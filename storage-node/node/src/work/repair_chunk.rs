//! Repairs one chunk: queries, reads, verifies and writes copies as [`Copies`] decides. `fragments` repairs erasure-coded chunks.

use std::time::Duration;

use blobs::{Blob, BlobKey};
use client::{BlobError, DataPlane, LiveRings, chunk_key, chunk_len};
use futures::future::join_all;
use ids::DeviceId;
use metadata::model::Stream;

use super::copies::{Copies, Held, Seen, Step};
use super::{ASK_DEADLINE, BLOB_DEADLINE, WorkContext, handoffs};

/// Devices beyond primaries and known holders that are asked for a chunk nobody else has.
const SEARCHED_MAX: usize = 64;
/// How long a device may take to read one blob where it lies.
const PROOF_DEADLINE: Duration = Duration::from_secs(10);

/// How the repair of a chunk ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Repaired {
    /// All primaries have proven copies, or their fragments; these other devices have blobs too many.
    Whole { surplus: Vec<(DeviceId, BlobKey)> },
    /// Not yet.
    Short {
        /// What it waits for.
        why: String,
        /// The devices that have good copies by now; empty when too little was learned.
        holders: Vec<DeviceId>,
    },
    /// Every device that might have a copy answered, and none has a good one.
    Lost,
}

impl Repaired {
    pub(super) fn short(why: impl Into<String>) -> Self {
        let (why, holders) = (why.into(), Vec::new());
        Self::Short { why, holders }
    }
}

impl WorkContext {
    /// Asks primaries, those of the ring before, and listed holders about a chunk, and, when none of them has it, all
    /// other devices.
    ///
    /// A fragment's key asks for that fragment only.
    pub(super) async fn survey(&self, live: &LiveRings, key: BlobKey, listed: &[DeviceId]) -> Vec<Seen> {
        let primaries = live.primaries(key);
        let mut first = primaries.clone();
        first.extend(live.leaving(key));
        let unlisted = first.clone();
        first.extend(listed.iter().filter(|device| !unlisted.contains(device)));
        let mut seen = self.ask_all(key, &first, &primaries, listed).await;
        if !seen.iter().any(|seen| seen.held == Held::Yes) {
            self.search(live, key, &mut seen).await;
        }
        seen
    }

    /// Asks the devices that were not asked yet.
    async fn search(&self, live: &LiveRings, key: BlobKey, seen: &mut Vec<Seen>) {
        let mut others = handoffs(&live.current.ring, key.placement, SEARCHED_MAX);
        others.retain(|device| !seen.iter().any(|seen| seen.device == *device));
        seen.extend(self.ask_all(key, &others, &[], &[]).await);
    }

    /// The devices that have a chunk, or fragments of it, as the shard's queue shall name them.
    pub(super) async fn holders(&self, live: &LiveRings, key: BlobKey, listed: &[DeviceId]) -> Vec<DeviceId> {
        if live.code.is_some() {
            return self.stripe(live, key, listed).await.holders();
        }
        let seen = self.survey(live, key, listed).await;
        let holding = seen.iter().filter(|seen| seen.held == Held::Yes);
        holding.map(|seen| seen.device).collect()
    }

    async fn ask_all(
        &self,
        key: BlobKey,
        devices: &[DeviceId],
        primaries: &[DeviceId],
        listed: &[DeviceId],
    ) -> Vec<Seen> {
        let ask = |device: &DeviceId| {
            let device = *device;
            async move {
                let held = match self.client.stat_blob(device, key, ASK_DEADLINE).await {
                    // Its index answers, and its disk does not.
                    _ if self.client.seems_to_hang(device) => Held::Unknown,
                    Ok(Some(_)) => Held::Yes,
                    Ok(None) | Err(BlobError::Absent(_)) => Held::No,
                    Err(_) => Held::Unknown,
                };
                Seen {
                    device,
                    primary: primaries.contains(&device),
                    listed: listed.contains(&device),
                    held,
                }
            }
        };
        join_all(devices.iter().map(ask)).await
    }

    /// Brings one chunk to all its primaries.
    pub(super) async fn repair(&self, stream: &Stream, chunk: u32, listed: &[DeviceId]) -> Repaired {
        let Some(live) = self.rings_of(stream) else {
            return Repaired::short("its ring is not known");
        };
        let (key, length) = (chunk_key(stream, chunk), chunk_len(stream, chunk));
        if let Some(code) = live.code {
            return self.repair_fragments(&live, code, key, length, listed).await;
        }
        let seen = self.survey(&live, key, listed).await;
        self.repair_copies(&live, key, length, seen).await
    }

    async fn repair_copies(&self, live: &LiveRings, key: BlobKey, length: u32, seen: Vec<Seen>) -> Repaired {
        let mut copies = Copies {
            seen,
            ..Copies::default()
        };
        let (mut good, mut why) = (None, "it is unreachable".to_owned());
        loop {
            match copies.next() {
                Step::Fetch(device) => match self.fetch(device, key, length).await {
                    Ok(blob) => {
                        copies.note(device, Held::Good);
                        good = Some(blob);
                    }
                    Err(fault) => copies.note(device, fault.told(&mut why)),
                },
                Step::Prove(device) => match self.prove(device, key, length).await {
                    Ok(()) => copies.note(device, Held::Good),
                    Err(fault) => copies.note(device, fault.told(&mut why)),
                },
                Step::Write(targets) => {
                    // Its memory is free for other chunks while the rest is proven.
                    let Some(blob) = good.take() else { break };
                    for (target, put) in self.write(&targets, blob).await {
                        let held = if put.is_ok() { Held::Good } else { Held::Refused };
                        copies.note(target, held);
                        why = put.err().map_or(why, |error| error.to_string());
                    }
                }
                Step::Search => {
                    self.search(live, key, &mut copies.seen).await;
                    copies.searched = true;
                }
                Step::Wait(devices) => {
                    let devices: Vec<String> = devices.iter().map(ToString::to_string).collect();
                    why = format!("waiting for device {}: {why}", devices.join(", "));
                    break;
                }
                Step::Whole { surplus } => {
                    let surplus = surplus.into_iter().map(|device| (device, key)).collect();
                    return Repaired::Whole { surplus };
                }
                Step::Lost => return Repaired::Lost,
            }
            copies.at_hand = good.is_some();
        }
        let holders = copies.holders();
        Repaired::Short { why, holders }
    }

    async fn write(&self, targets: &[DeviceId], blob: Blob) -> Vec<(DeviceId, Result<(), BlobError>)> {
        let puts = targets.iter().map(|target| {
            let put = self.client.put_blob(*target, blob.clone(), BLOB_DEADLINE);
            async move { (*target, put.await) }
        });
        join_all(puts).await
    }

    /// Has a device read its whole copy and prove it where it lies (INT-1).
    pub(super) async fn prove(&self, device: DeviceId, key: BlobKey, length: u32) -> Result<(), Fetch> {
        match self.client.prove_blob(device, key, PROOF_DEADLINE).await {
            Ok(header) if header.len == length => Ok(()),
            Ok(_) => Err(damaged(device)),
            Err(error) => Err(error.into()),
        }
    }

    /// Reads a whole chunk and proves it: frames, length and BLAKE3 (INT-1).
    pub(super) async fn fetch(&self, device: DeviceId, key: BlobKey, length: u32) -> Result<Blob, Fetch> {
        let read = self.client.read_for_upkeep(device, key, 0..length, BLOB_DEADLINE);
        let slice = read.await?;
        let right = slice.header.len == length;
        // Hashing 4 MiB takes a millisecond or two: too long for a worker thread of the runtime.
        let proven = clock::threads::blocking(move || slice.is_whole_and_proven().then_some(slice)).await;
        let slice = proven.map_err(|e| Fetch::Unknown(e.to_string()))?;
        let slice = slice.filter(|_| right).ok_or_else(|| damaged(device))?;
        Ok(Blob {
            key,
            header: slice.header,
            frame_crcs: slice.frame_crcs,
            payload: slice.payload.into(),
            frees_space: false,
        })
    }
}

fn damaged(device: DeviceId) -> Fetch {
    Fetch::Bad(BlobError::Corrupt(device).to_string())
}

/// Why a copy could not be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fetch {
    /// It is damaged or not there.
    Bad(String),
    /// The device answers and cannot read it: it wants a new copy, and may still have the old one.
    Unreadable(String),
    /// The device did not say.
    Unknown(String),
}

impl Fetch {
    /// What is known of the copy now; the reason goes to `why`.
    fn told(self, why: &mut String) -> Held {
        let (held, reason) = match self {
            Self::Bad(reason) => (Held::Damaged, reason),
            Self::Unreadable(reason) => (Held::Unreadable, reason),
            Self::Unknown(reason) => (Held::Unknown, reason),
        };
        *why = reason;
        held
    }
}

impl From<BlobError> for Fetch {
    fn from(error: BlobError) -> Self {
        let why = error.to_string();
        match error {
            BlobError::Corrupt(_) | BlobError::Absent(_) => Self::Bad(why),
            BlobError::Unreadable(..) => Self::Unreadable(why),
            BlobError::BadFrames(_) | BlobError::Refused(..) | BlobError::Unreachable(..) => Self::Unknown(why),
        }
    }
}

/// A pause that doubles with every failure in a row up to its bound. Plain function.
pub(super) fn retry_pause(failures: u32, longest: Duration) -> Duration {
    Duration::from_millis(500)
        .saturating_mul(1 << failures.min(16))
        .min(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_are_bounded() {
        let longest = Duration::from_secs(5);
        assert_eq!(retry_pause(0, longest), Duration::from_millis(500));
        assert_eq!(retry_pause(u32::MAX, longest), longest);
    }
}
