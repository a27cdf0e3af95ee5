//! Compares what devices hold with what they should hold, one partition at a time.
//!
//! Each device of this node is checked periodically, and at once after the rings have changed or a device was opened:
//!
//! - **Missing copies.** For the partitions of which it is a primary, its digests are compared with those of the other primaries.
//!   A difference only leads to a query to the owning shard. Referenced chunks that are missing here are copied here. A few
//!   chunks go through the shard's `short` queue, which repairs those with the fewest copies first. Many chunks are copied by a
//!   job for the partition, which is recorded in the system shard until it is done, so that repair progress is a number from the
//!   log (HEAL-1).
//! - **Surplus copies.** These are in partitions that no live ring assigns to the device: old copies after a ring change, and
//!   handoffs. See [`surplus`].
//!
//! Work that waits for another device is retried separately, with increasing backoff. The rest keeps its interval.
//!
//! ```text
//! table "repair_jobs", key = policy "/" device, 10 digits:   JSON of OpenJobs
//! ```

mod due;
mod surplus;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use blobs::{BlobHeader, BlobKey, BlobStore};
use client::{ClusterClient, DataPlane, LiveRings, PlaneError, RecordError, Slot};
use futures::StreamExt;
use futures::future::join_all;
use ids::{DeviceId, PolicyId};
use metadata::command::{Command, RecordCondition};
use metadata::query::Life;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use self::due::{Left, Seen, own_partitions};
use super::moving::{Copied, CopyControl, Job, Outcome, Pace, Scope, Span, bring, line_name, rate};
use super::{BLOB_DEADLINE, SHARD_DEADLINE, WorkContext, is_queued, per_device};
use crate::health::holds_partitions;

/// The table of open partition jobs.
pub const REPAIR_JOBS_TABLE: &str = "repair_jobs";
/// How often it is noted which of them are left, at the most.
const NOTE_EVERY: Duration = Duration::from_secs(1);
/// Keys looked at in one step.
const PAGE: usize = 500;
/// The longest pause before partitions that could not be compared are tried again: one question to each silent device.
const COMPARING_PAUSE_MAX: Duration = Duration::from_secs(10);
const FORMAT: u32 = 1;

/// The partitions of one device that lack more than a few blobs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenJobs {
    /// The format version, 1.
    pub format: u32,
    /// The device that lacks them.
    pub device: u32,
    /// The partitions.
    pub partitions: BTreeSet<u32>,
    /// When the first of them was found, in milliseconds since the Unix epoch.
    pub since_ms: u64,
    /// When this was written.
    pub updated_ms: u64,
    /// Why the last attempt left some open. Release 0.3 ignores it.
    #[serde(default)]
    pub waiting: Option<String>,
}

impl OpenJobs {
    /// Reads a record; `None` when it is of another format.
    #[must_use]
    pub fn decode(value: &[u8]) -> Option<Self> {
        let jobs: Self = serde_json::from_slice(value).ok()?;
        (jobs.format == FORMAT).then_some(jobs)
    }
}

/// The open jobs of all devices. Only a device's own node removes its record, so that of a disk that was lost during its repair
/// stays; it counts only while the ring assigns partitions to that device.
///
/// # Errors
/// When the system shard does not respond.
pub async fn open_jobs(client: &ClusterClient, deadline: Duration) -> Result<Vec<OpenJobs>, RecordError> {
    let records = client.records(REPAIR_JOBS_TABLE, "", deadline).await?;
    let current = records.iter().filter_map(|(key, record)| {
        let jobs = OpenJobs::decode(&record.value)?;
        let policy = key.split('/').next().and_then(|policy| policy.parse().ok());
        let live = policy.and_then(|policy| client.rings(PolicyId(policy)));
        let counts = live.is_none_or(|live| holds_partitions(&live.current.ring, DeviceId(jobs.device)));
        counts.then_some(jobs)
    });
    Ok(current.collect())
}

/// Looks after this node's devices, each for each policy in a task of its own.
pub(super) async fn run(context: WorkContext) {
    per_device(&context, "comparison of copies on", look_after).await;
}

/// Looks through one device for one policy whenever that is due, until the device is closed.
async fn look_after(context: WorkContext, device: DeviceId, policy: PolicyId) {
    let name = line_name("repair of", device, policy);
    let mut seen: Option<Seen> = None;
    let mut left = Left::default();
    while let Some(store) = context.devices.set().get(device) {
        if let Some(live) = context.client.rings(policy) {
            let pass = ComparePass {
                context: &context,
                live: &live,
                policy,
                device,
                store: &store,
                name: name.clone(),
            };
            let now = Seen::of(&live, &store);
            let interval = context.options.repair_interval;
            if seen.as_ref().is_none_or(|seen| seen.due(&now, interval)) {
                let rings = Arc::clone(&live);
                // A ring of a quarter of a million partitions takes a moment to look through.
                let own = clock::threads::blocking(move || own_partitions(&rings, device)).await;
                let Ok(own) = own else { return };
                left = Left::all(own);
                seen = Some(now);
            }
            if let Err(why) = pass.go_on(&mut left).await
                && pass.check_rings().is_ok()
            {
                context.board.failed(&name, why);
            }
        }
        // A device that is closed meanwhile must not be held open by a pause.
        drop(store);
        tokio::time::sleep(context.options.idle_pause).await;
    }
}

/// One look through a device for what one policy's rings say of it.
struct ComparePass<'a> {
    context: &'a WorkContext,
    live: &'a Arc<LiveRings>,
    policy: PolicyId,
    device: DeviceId,
    store: &'a Arc<dyn BlobStore>,
    /// Of its status line.
    name: String,
}

/// What one look through a device found.
#[derive(Default)]
struct Tally {
    compared: u64,
    queued: u64,
    sent: u64,
    dropped: u64,
}

/// What the others have of a partition.
struct Compared {
    /// How many blobs more than this device one of them has, or at least one when they differ in another way.
    lacks: u64,
    /// Who answered.
    heard: BTreeSet<DeviceId>,
    /// Why others have to be asked later.
    waits: Option<String>,
}

impl ComparePass<'_> {
    /// Does what is due of what is left.
    ///
    /// # Errors
    /// Why some of that waits.
    async fn go_on(&self, left: &mut Left) -> Result<(), String> {
        if !left.comparing.is_due() && !left.surplus.is_due() {
            return Ok(());
        }
        let (mut tally, mut waits) = (Tally::default(), None);
        if left.comparing.is_due() {
            let comparisons = self.context.board.comparisons();
            comparisons.begun(self.device, self.policy, self.store);
            let before = left.partitions.len();
            let compared = self.lacking(left, &mut tally).await;
            if compared.is_ok() {
                let now_ms = self.context.clock.now_ms();
                comparisons.ended(self.device, self.policy, self.store, now_ms);
            }
            let progress = left.partitions.len() < before;
            left.comparing.tried(compared.is_ok(), progress, COMPARING_PAUSE_MAX);
            waits = compared.err();
        }
        if left.surplus.is_due() {
            let sent = self.surplus(&mut tally).await;
            // Each try asks the shards about everything that waits.
            let longest = self.context.options.repair_interval;
            left.surplus.tried(sent.is_ok(), false, longest);
            waits = sent.err().or(waits);
        }
        let Tally {
            compared,
            queued,
            sent,
            dropped,
        } = tally;
        self.context.board.done(&self.name, queued + sent + dropped);
        self.context.board.state(
            &self.name,
            format!(
                "compared {compared} partitions, queued {queued} chunks, moved {sent} to their primaries, dropped \
                 {dropped} surplus"
            ),
        );
        waits.map_or(Ok(()), Err)
    }

    /// Compares partitions of the device with the other primaries'. Those that have what all others have leave `left`.
    async fn lacking(&self, left: &mut Left, tally: &mut Tally) -> Result<(), String> {
        let context = self.context;
        let (mut open, mut silent, mut waits) = (OpenJobs::default(), BTreeSet::new(), None);
        for partition in left.partitions.clone() {
            self.check_rings()?;
            let span = Span::of(partition, self.live.current.ring.part_power());
            let before = left.heard.get(&partition);
            let said = match self.compare(span, before, &mut silent).await {
                Ok(said) => said,
                Err(why) => {
                    waits = Some(why);
                    continue;
                }
            };
            tally.compared += 1;
            if said.lacks > context.options.repair_queued_max {
                open.partitions.insert(partition);
            } else if said.lacks > 0 {
                match self.queue(span, &said.heard).await {
                    Ok(queued) => tally.queued += queued,
                    Err(why) => {
                        waits = Some(why);
                        continue;
                    }
                }
            }
            let is_open = open.partitions.contains(&partition);
            match said.waits {
                Some(why) => {
                    waits = Some(why);
                    left.heard.insert(partition, said.heard);
                }
                None => {
                    left.heard.remove(&partition);
                    if !is_open {
                        left.partitions.remove(&partition);
                    }
                }
            }
            if tally.compared.is_multiple_of(64) {
                let state = format!(
                    "compared {} partitions, {} pending",
                    tally.compared,
                    open.partitions.len()
                );
                context.board.state(&self.name, state);
            }
            tokio::time::sleep(context.options.repair_pause).await;
        }
        if open.partitions.is_empty() {
            self.close_jobs().await?;
        } else {
            self.work_off(open, left).await?;
        }
        waits.map_or(Ok(()), Err)
    }

    /// What the other primaries have of a partition that this device has not, as far as they answer: what they hold may be
    /// the last copies. `before` are those that it was compared with already, while others were silent.
    ///
    /// The others are asked first, and nobody when there is nobody new among them: reading a digest is work for each.
    async fn compare(
        &self,
        span: Span,
        before: Option<&BTreeSet<DeviceId>>,
        silent: &mut BTreeSet<DeviceId>,
    ) -> Result<Compared, String> {
        let does_not_answer = |device: &DeviceId| format!("device {device} is unreachable");
        if silent.contains(&self.device) {
            return Err(does_not_answer(&self.device));
        }
        let (range, others) = (span.first..=span.last, self.others(span));
        let asked: Vec<DeviceId> = others.iter().copied().filter(|other| !silent.contains(other)).collect();
        let is_known = |device: &DeviceId| before.is_some_and(|before| before.contains(device));
        if let Some(device) = others.iter().find(|other| silent.contains(other))
            && asked.iter().all(is_known)
        {
            return Err(does_not_answer(device));
        }
        let digests = asked.iter().map(|other| {
            let client = &self.context.client;
            client.digest_blobs(*other, range.clone(), self.policy, BLOB_DEADLINE)
        });
        let (mut digests, mut heard) = (join_all(digests).await, BTreeSet::new());
        for (other, said) in asked.iter().zip(&digests) {
            let set = if said.is_ok() { &mut heard } else { &mut *silent };
            set.insert(*other);
        }
        let waits = others.iter().find(|other| silent.contains(other)).map(does_not_answer);
        if let Some(why) = waits.clone().filter(|_| heard.iter().all(is_known)) {
            return Err(why);
        }
        let own = self.store.digest(range, self.policy).await.map_err(|error| {
            silent.insert(self.device);
            error.to_string()
        })?;
        let differing = digests
            .drain(..)
            .flatten()
            .filter(|digest| *digest != own && digest.blobs > 0);
        let lacks = differing.map(|digest| digest.blobs.saturating_sub(own.blobs).max(1));
        let lacks = lacks.max().unwrap_or(0);
        Ok(Compared { lacks, heard, waits })
    }

    /// Hands the chunks of a partition that live and are not here to their shards' queues.
    async fn queue(&self, span: Span, holding: &BTreeSet<DeviceId>) -> Result<u64, String> {
        let Self {
            context, live, store, ..
        } = self;
        let own = live.own_slot(self.device, span.first).and_then(Slot::fragment);
        let mut holders: BTreeMap<BlobKey, (BlobHeader, Vec<DeviceId>)> = BTreeMap::new();
        for other in holding.iter().copied() {
            let mut after = span.before();
            loop {
                let call = wire::blob_http::ListCall {
                    after,
                    until_placement: span.last,
                    limit: u32::try_from(PAGE).unwrap_or(u32::MAX),
                };
                let page = context.client.list_blobs(other, call, BLOB_DEADLINE).await;
                let page = page.map_err(|e| e.to_string())?;
                let Some((last, _)) = page.last() else { break };
                after = Some(*last);
                let full = page.len() >= PAGE;
                for (key, header) in page.into_iter().filter(|(key, _)| key.id.policy() == self.policy) {
                    // Of a chunk in fragments, this device's own is asked for.
                    let wanted = own.map_or(key, |number| key.piece(number));
                    let key = key.without_fragment();
                    let here = store.stat(wanted).await.map_err(|e| e.to_string())?.is_some();
                    // More than a few are a job's work; the next look finds that.
                    if !here && holders.len() as u64 <= 2 * context.options.repair_queued_max {
                        holders.entry(key).or_insert_with(|| (header, Vec::new())).1.push(other);
                    }
                }
                if !full {
                    break;
                }
            }
        }
        let lives = context
            .lives(holders.iter().map(|(key, (header, _))| (key, header)))
            .await?;
        let mut queued = 0;
        for (key, (header, devices)) in holders {
            let (write, first, count) = (key.id.write, key.id.number(), 1);
            if lives.get(&write) != Some(&Life::Referenced) {
                continue;
            }
            let in_queue = context.short_of(header.shard, write).await?;
            if is_queued(&in_queue, first, &[self.device]) {
                continue;
            }
            let command = Command::MarkShort {
                write,
                first,
                count,
                devices,
            };
            context.tell(header.shard, command).await?;
            queued += 1;
        }
        Ok(queued)
    }

    /// Brings all partitions that lack much, noting in the system shard which are open. Those that are done leave `left`.
    async fn work_off(&self, mut open: OpenJobs, left: &mut Left) -> Result<(), String> {
        let Self {
            context,
            live,
            policy,
            device,
            ..
        } = *self;
        let now_ms = context.clock.now_ms();
        let before = self.noted().await?;
        open.format = FORMAT;
        open.device = device.0;
        (open.since_ms, open.waiting) = before.map_or((now_ms, None), |before| (before.since_ms, before.waiting));
        let (pace, copied) = (Pace::new(), Copied::default());
        let go_on = || self.check_rings().is_ok() && context.devices.set().contains(device);
        let rate = || rate(context, policy);
        let control = CopyControl {
            pace: &pace,
            rate: &rate,
            go_on: &go_on,
            copied: &copied,
        };
        self.note(&mut open).await?;
        let (mut waits, mut interrupted, mut noted) = (None, false, Instant::now());
        let jobs = futures::stream::iter(open.partitions.clone()).map(|partition| {
            let span = Span::of(partition, live.current.ring.part_power());
            let sources = self.others(span);
            let job = Job {
                device,
                store: Arc::clone(self.store),
                policy,
                live: Arc::clone(live),
                span,
                scope: Scope {
                    counted: sources.clone(),
                    needed: sources.len().div_ceil(2),
                    sources,
                },
                heard: Vec::new(),
            };
            let control = &control;
            async move { (partition, bring(context, &job, control).await) }
        });
        let mut jobs = std::pin::pin!(jobs.buffer_unordered(context.options.moves_at_once.max(1)));
        while let Some((partition, outcome)) = jobs.next().await {
            match outcome {
                Outcome::Done => {
                    open.waiting.clone_from(&waits);
                    open.partitions.remove(&partition);
                    // While a holder is silent, nobody knows what else it has.
                    if !left.heard.contains_key(&partition) {
                        left.partitions.remove(&partition);
                    }
                }
                Outcome::Waits { why, heard } => {
                    // Compared, but not brought: those that were heard are to be asked again.
                    if heard.is_empty() {
                        left.heard.remove(&partition);
                    }
                    waits = Some(why);
                }
                Outcome::Interrupted => interrupted = true,
            }
            if noted.elapsed() >= NOTE_EVERY {
                let state = format!("{} partitions lack more than a few blobs", open.partitions.len());
                context.board.state(&self.name, state);
                self.note(&mut open).await?;
                noted = Instant::now();
            }
        }
        if interrupted {
            return Err("the rings changed meanwhile".to_owned());
        }
        match waits {
            Some(why) => {
                open.waiting = Some(why.clone());
                self.note(&mut open).await?;
                Err(why)
            }
            None => self.close_jobs().await,
        }
    }

    /// Ends a pass whose rings were replaced. It would take the moved copies for surplus, and send them back.
    fn check_rings(&self) -> Result<(), String> {
        match self.context.client.rings(self.policy) {
            Some(now) if now.state.current.epoch == self.live.state.current.epoch => Ok(()),
            _ => Err("the rings changed meanwhile".to_owned()),
        }
    }

    /// The other primaries of a partition.
    fn others(&self, span: Span) -> Vec<DeviceId> {
        let mut others = self.live.primaries(span.first);
        others.retain(|other| *other != self.device);
        others
    }

    fn jobs_key(&self) -> String {
        format!("{}/{:010}", self.policy.0, self.device.0)
    }

    async fn noted(&self) -> Result<Option<OpenJobs>, String> {
        let key = self.jobs_key();
        let client = &self.context.client;
        let record = client.record(REPAIR_JOBS_TABLE, &key, SHARD_DEADLINE).await;
        Ok(record
            .map_err(|e| e.to_string())?
            .and_then(|record| OpenJobs::decode(&record.value)))
    }

    async fn note(&self, open: &mut OpenJobs) -> Result<(), String> {
        open.updated_ms = self.context.clock.now_ms();
        let key = self.jobs_key();
        let value = serde_json::to_vec(open)
            .expect("jobs have nothing JSON cannot write")
            .into();
        let put = self
            .context
            .client
            .put_record(REPAIR_JOBS_TABLE, &key, RecordCondition::Any, value, SHARD_DEADLINE);
        match put.await {
            // Copies lie on other disks than metadata, and do not wait for room there.
            Ok(_) | Err(RecordError::Plane(PlaneError::Full { .. })) => Ok(()),
            Err(e) => Err(e.to_string()),
        }
    }

    async fn close_jobs(&self) -> Result<(), String> {
        if self.noted().await?.is_none() {
            return Ok(());
        }
        let key = self.jobs_key();
        let deleted = self
            .context
            .client
            .delete_record(REPAIR_JOBS_TABLE, &key, SHARD_DEADLINE);
        deleted.await.map_err(|e| e.to_string())
    }
}
