//! Handles copies on a device that no live ring assigns to it: old copies after a ring change, and handoffs.
//!
//! A referenced blob is sent to the primaries that lack it, and dropped here once every primary has a good copy (REB-1). Each
//! copy is first read and verified on its device, because a copy that an index lists may have been corrupted since (INT-1). This
//! runs at the rate limit for moves. Unreferenced blobs are left to reclaim and the orphan collector (DUR-3).

use std::collections::BTreeMap;

use blobs::{Blob, BlobHeader, BlobKey};
use client::{DataPlane, PartitionRole};
use futures::StreamExt;
use futures::future::join_all;
use ids::DeviceId;
use metadata::query::Life;

use super::{ComparePass, PAGE, Tally};
use crate::work::BLOB_DEADLINE;
use crate::work::missing::mark_damaged;
use crate::work::moving::{Pace, Span, rate};
use crate::work::repair_chunk::Fetch;

/// Blobs whose primaries read or receive them at once.
const BLOBS_AT_ONCE: usize = 8;

/// What the primaries say of one surplus blob: whether each has the same.
type Claims = Vec<(DeviceId, bool)>;

/// How it went with one surplus blob.
#[derive(Clone, Copy, Debug, Default)]
struct Brought {
    /// Every primary that answers has a good copy.
    home: bool,
    /// Copies sent for that.
    sent: u64,
}

impl ComparePass<'_> {
    /// Looks at everything of the policy that the device holds without being asked to by a live ring.
    pub(super) async fn surplus(&self, tally: &mut Tally) -> Result<(), String> {
        let Self {
            context, live, store, ..
        } = *self;
        let pace = Pace::new();
        let (mut after, mut waits) = (None, None);
        loop {
            let page = store.list(after, u64::MAX, PAGE).await.map_err(|e| e.to_string())?;
            self.check_rings()?;
            let Some((last, _)) = page.last() else {
                return waits.map_or(Ok(()), Err);
            };
            after = Some(*last);
            let is_surplus = |key: &BlobKey| {
                key.id.policy() == self.policy && live.role(self.device, *key) == PartitionRole::Stranger
            };
            let surplus: Vec<_> = page.into_iter().filter(|(key, _)| is_surplus(key)).collect();
            if surplus.is_empty() {
                after = self.step_over(after);
                continue;
            }
            if let Err(why) = self.send_home(surplus, &pace, tally).await {
                waits = Some(why);
            }
            context.board.state(
                &self.name,
                format!(
                    "surplus: moved {} to their primaries, dropped {}",
                    tally.sent, tally.dropped
                ),
            );
            tokio::time::sleep(context.options.repair_pause).await;
        }
    }

    /// Where to go on behind `after`: past the rest of its partition when all of that belongs here.
    fn step_over(&self, after: Option<BlobKey>) -> Option<BlobKey> {
        let key = after?;
        let ring = &self.live.current.ring;
        let alone = self.context.client.placed_policies().len() == 1;
        let span = Span::of(ring.partition_of(key.placement).0, ring.part_power());
        if alone && self.live.role(self.device, key.placement) != PartitionRole::Stranger {
            return Some(span.end());
        }
        after
    }

    /// Sends what lives to the primaries that lack it, and drops what all of them have.
    async fn send_home(&self, page: Vec<(BlobKey, BlobHeader)>, pace: &Pace, tally: &mut Tally) -> Result<(), String> {
        let context = self.context;
        let lives = context.lives(page.iter().map(|(key, header)| (key, header))).await?;
        // Those that belong to the same devices travel together.
        let mut homes: BTreeMap<Vec<DeviceId>, Vec<(BlobKey, BlobHeader)>> = BTreeMap::new();
        for (key, header) in page {
            if lives.get(&key.id.write) == Some(&Life::Referenced) {
                homes.entry(self.live.primaries(key)).or_default().push((key, header));
            }
        }
        let mut waits = None;
        for (primaries, living) in homes {
            if let Err(why) = self.send_to(&primaries, living, pace, tally).await {
                waits = Some(why);
            }
        }
        waits.map_or(Ok(()), Err)
    }

    async fn send_to(
        &self,
        primaries: &[DeviceId],
        living: Vec<(BlobKey, BlobHeader)>,
        pace: &Pace,
        tally: &mut Tally,
    ) -> Result<(), String> {
        let Self {
            context, live, store, ..
        } = *self;
        let (claims, mut waits) = self.claims(primaries, &living).await;
        // While a primary is silent nothing can go, so what the others have need not be read yet.
        let may_drop = waits.is_none() && !context.keeps_surplus(live, self.device);
        let bringing = living.into_iter().zip(claims);
        let bringing = bringing.map(|((key, header), claims)| async move {
            (key, self.bring_home(key, header, claims, may_drop, pace).await)
        });
        let mut bringing = std::pin::pin!(futures::stream::iter(bringing).buffer_unordered(BLOBS_AT_ONCE));
        let mut dropped = Vec::new();
        while let Some((key, brought)) = bringing.next().await {
            match brought {
                Ok(Brought { home, sent }) => {
                    tally.sent += sent;
                    dropped.extend((home && may_drop).then_some(key));
                }
                Err(why) => waits = Some(why),
            }
        }
        self.check_rings()?;
        if !dropped.is_empty() {
            let count = dropped.len() as u64;
            store.remove(dropped).await.map_err(|e| e.to_string())?;
            tally.dropped += count;
        }
        waits.map_or(Ok(()), Err)
    }

    /// What the primaries say to have of these blobs, and why one of them did not say.
    async fn claims(&self, primaries: &[DeviceId], living: &[(BlobKey, BlobHeader)]) -> (Vec<Claims>, Option<String>) {
        let keys: Vec<BlobKey> = living.iter().map(|(key, _)| *key).collect();
        let asked = primaries.iter().map(|primary| {
            let asked = self.context.client.stat_blobs(*primary, keys.clone(), BLOB_DEADLINE);
            async move { (*primary, asked.await) }
        });
        let (mut claims, mut silent) = (vec![Claims::new(); living.len()], None);
        for (primary, held) in join_all(asked).await {
            match held {
                Ok(held) => {
                    for ((claims, held), (_, header)) in claims.iter_mut().zip(held).zip(living) {
                        claims.push((primary, held.is_some_and(|other| other.blake3 == header.blake3)));
                    }
                }
                Err(error) => silent = Some(error.to_string()),
            }
        }
        (claims, silent)
    }

    /// Sees to it that the primaries have good copies of a blob; `prove`: also those that say to have one.
    async fn bring_home(
        &self,
        key: BlobKey,
        header: BlobHeader,
        claims: Claims,
        prove: bool,
        pace: &Pace,
    ) -> Result<Brought, String> {
        let context = self.context;
        if !prove && claims.iter().all(|(_, has)| *has) {
            return Ok(Brought::default());
        }
        let _on_its_way = pace.take(u64::from(header.len), || rate(context, self.policy)).await;
        let proofs = claims.into_iter().map(|(primary, has)| async move {
            let proven = match has {
                true if prove => context.prove(primary, key, header.len).await,
                true => Ok(()),
                false => Err(Fetch::Bad("it has none".to_owned())),
            };
            (primary, proven)
        });
        let mut lacking = Vec::new();
        for (primary, proven) in join_all(proofs).await {
            match proven {
                Ok(()) => {}
                Err(Fetch::Bad(_) | Fetch::Unreadable(_)) => lacking.push(primary),
                Err(Fetch::Unknown(why)) => return Err(why),
            }
        }
        let mut brought = Brought { home: true, sent: 0 };
        if lacking.is_empty() {
            return Ok(brought);
        }
        let Some(blob) = self.own_copy(key, header.len).await? else {
            // The shard's queue finds a better one.
            mark_damaged(context, &lacking, key, Some(header.shard)).await?;
            return Ok(Brought::default());
        };
        for primary in lacking {
            self.check_rings()?;
            let put = context.client.put_blob(primary, blob.clone(), BLOB_DEADLINE).await;
            put.map_err(|e| e.to_string())?;
            brought.sent += 1;
        }
        Ok(brought)
    }

    /// This device's own copy, when it is good.
    async fn own_copy(&self, key: BlobKey, len: u32) -> Result<Option<Blob>, String> {
        match self.context.fetch(self.device, key, len).await {
            Ok(blob) => Ok(Some(blob)),
            Err(Fetch::Bad(_) | Fetch::Unreadable(_)) => Ok(None),
            Err(Fetch::Unknown(why)) => Err(why),
        }
    }
}
