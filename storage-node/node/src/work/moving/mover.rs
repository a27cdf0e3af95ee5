//! The per-device loop that runs the jobs of the current ring change, several in parallel, and records each as it completes.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use client::{DataPlane, LiveRings, Phase, copies_run};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ids::{DeviceId, PolicyId};
use metadata::command::RecordCondition;
use tokio::time::Instant;

use super::Pace;
use super::arrivals::{Span, arrivals, witnesses};
use super::job::{Copied, CopyControl, Job, Outcome, Scope, bring};
use super::progress::{Progress, RING_PROGRESS_TABLE, progress_key};
use crate::work::repair_chunk::retry_pause;
use crate::work::{SHARD_DEADLINE, WorkContext, per_device};

/// How often progress is noted in the system shard, at the most.
const NOTE_EVERY: Duration = Duration::from_secs(1);
/// The longest pause before a job that waits is tried again.
const WAITING_PAUSE_MAX: Duration = Duration::from_secs(10);

/// Works on the changes of all devices of this node, each policy's in a task of its own.
pub(in crate::work) async fn run(context: WorkContext) {
    per_device(&context, "rebalance to", move_to).await;
}

/// What one device has to do in one phase of one change.
struct Turn {
    live: Arc<LiveRings>,
    policy: PolicyId,
    device: DeviceId,
    arrivals: Vec<u32>,
    progress: Progress,
    /// Jobs that are to be tried again.
    waiting: HashMap<u32, Waiting>,
    /// The last note of what was done did not arrive.
    unnoted: bool,
}

/// A job that is to be tried again.
struct Waiting {
    failures: u32,
    until: Instant,
    /// Old holders whose blobs it has brought while others are silent.
    heard: Vec<DeviceId>,
}

/// Serves one device and policy until the device is closed.
async fn move_to(context: WorkContext, device: DeviceId, policy: PolicyId) {
    let pace = Pace::new();
    let mut turn: Option<Turn> = None;
    while context.devices.set().contains(device) {
        let live = context.client.rings(policy);
        let Some(live) = live.filter(|live| copies_run(&live.state)) else {
            turn = None;
            tokio::time::sleep(context.options.idle_pause).await;
            continue;
        };
        if turn
            .as_ref()
            .is_none_or(|turn| turn.live.state.current.epoch != live.state.current.epoch)
        {
            turn = Turn::begin(&context, device, policy, Arc::clone(&live)).await;
        }
        let Some(turn) = &mut turn else {
            tokio::time::sleep(context.options.idle_pause).await;
            continue;
        };
        turn.live = live;
        if !turn.work(&context, &pace).await {
            tokio::time::sleep(context.options.idle_pause).await;
        }
    }
}

impl Turn {
    /// Reads what was done before a restart; `None` when the system shard does not answer.
    async fn begin(context: &WorkContext, device: DeviceId, policy: PolicyId, live: Arc<LiveRings>) -> Option<Self> {
        let to_find = Arc::clone(&live);
        // A ring of a quarter of a million partitions takes a moment to compare.
        let arrivals = clock::threads::blocking(move || arrivals(&to_find, device))
            .await
            .ok()?;
        let total = arrivals.len() as u64;
        let key = progress_key(policy, live.state.current.epoch, device);
        let mut progress = Progress::new(device, total);
        if total > 0 {
            let record = context
                .client
                .record(RING_PROGRESS_TABLE, &key, SHARD_DEADLINE)
                .await
                .ok()?;
            let noted = record.and_then(|record| Progress::decode(&record.value));
            progress = noted.filter(|noted| noted.total == total).unwrap_or(progress);
        }
        Some(Self {
            live,
            policy,
            device,
            arrivals,
            progress,
            waiting: HashMap::new(),
            unnoted: false,
        })
    }

    /// Works for about [`NOTE_EVERY`] and notes what was done; false when there is nothing to do just now.
    async fn work(&mut self, context: &WorkContext, pace: &Pace) -> bool {
        let phase = self.live.state.phase;
        let now = Instant::now();
        let mut ready: VecDeque<u32> = (0..u32::try_from(self.arrivals.len()).unwrap_or(u32::MAX))
            .filter(|job| !self.progress.has(phase, *job))
            .filter(|job| self.waiting.get(job).is_none_or(|waiting| waiting.until <= now))
            .collect();
        let Some(store) = context.devices.set().get(self.device) else {
            return false;
        };
        let name = line_name("moves to", self.device, self.policy);
        if ready.is_empty() {
            // The change ends by the notes alone, so the last one must arrive.
            if self.unnoted {
                self.note(context, &name).await;
            }
            return false;
        }
        let (copied, done_before) = (Copied::default(), self.progress.done(phase));
        let (device, epoch) = (self.device, self.live.state.current.epoch);
        let policy = self.policy;
        let rate = || rate(context, policy);
        let go_on = || is_still(context, policy, epoch, phase);
        let control = CopyControl {
            pace,
            rate: &rate,
            go_on: &go_on,
            copied: &copied,
        };
        let deadline = now + NOTE_EVERY;
        let jobs = FuturesUnordered::new();
        let mut jobs = std::pin::pin!(jobs);
        let mut last_error = None;
        loop {
            while jobs.len() < context.options.moves_at_once.max(1) && Instant::now() < deadline && go_on() {
                let Some(number) = ready.pop_front() else { break };
                let (live, store) = (&self.live, Arc::clone(&store));
                let mut job = job(live, policy, self.arrivals[number as usize], device, store);
                let before = self.waiting.get(&number);
                job.heard = before.map(|waiting| waiting.heard.clone()).unwrap_or_default();
                let control = &control;
                jobs.push(async move { (number, bring(context, &job, control).await) });
            }
            match tokio::time::timeout(NOTE_EVERY, jobs.next()).await {
                // A large partition takes its time; what it has brought so far is shown.
                Err(_) => {
                    self.account(context, &copied);
                    self.note(context, &name).await;
                }
                Ok(None) => break,
                Ok(Some((number, Outcome::Done))) => {
                    self.progress.note(phase, number);
                    self.waiting.remove(&number);
                }
                Ok(Some((number, Outcome::Waits { why, heard }))) => {
                    context.board.failed(&name, &why);
                    let failures = self.waiting.get(&number).map_or(0, |waiting| waiting.failures);
                    let waiting = Waiting {
                        failures: failures + 1,
                        until: Instant::now() + retry_pause(failures, WAITING_PAUSE_MAX),
                        heard,
                    };
                    self.waiting.insert(number, waiting);
                    last_error = Some(why);
                }
                Ok(Some((_, Outcome::Interrupted))) => {}
            }
        }
        self.account(context, &copied);
        self.progress.waiting = last_error;
        let done = self.progress.done(phase);
        context.board.done(&name, done - done_before);
        context.board.state(
            &name,
            format!(
                "{phase:?}: {done} of {} partitions, {} waiting",
                self.progress.total,
                self.waiting.len()
            ),
        );
        self.note(context, &name).await;
        done > done_before
    }

    fn account(&mut self, context: &WorkContext, copied: &Copied) {
        self.progress.bytes += copied.bytes.swap(0, Ordering::Relaxed);
        self.progress.blobs += copied.blobs.swap(0, Ordering::Relaxed);
        self.progress.updated_ms = context.clock.now_ms();
    }

    async fn note(&mut self, context: &WorkContext, name: &str) {
        let key = progress_key(self.policy, self.live.state.current.epoch, self.device);
        let value = self.progress.encode().into();
        let put = context
            .client
            .put_record(RING_PROGRESS_TABLE, &key, RecordCondition::Any, value, SHARD_DEADLINE);
        let put = put.await;
        self.unnoted = put.is_err();
        if let Err(error) = put {
            // It is written again with the next step; at worst jobs are done twice.
            context.board.failed(name, error);
        }
    }
}

fn job(
    live: &Arc<LiveRings>,
    policy: PolicyId,
    partition: u32,
    device: DeviceId,
    store: Arc<dyn blobs::BlobStore>,
) -> Job {
    let (sources, counted, needed) = witnesses(live, partition, device);
    Job {
        device,
        store,
        policy,
        live: Arc::clone(live),
        span: Span::of(partition, live.current.ring.part_power()),
        scope: Scope {
            sources,
            counted,
            needed,
        },
        heard: Vec::new(),
    }
}

/// The name of the status line of a device's work for one policy.
pub(in crate::work) fn line_name(what: &str, device: DeviceId, policy: PolicyId) -> String {
    if policy == PolicyId::default() {
        return format!("{what} device {device}");
    }
    format!("{what} device {device}, policy {}", policy.0)
}

/// Bytes a second that a device of this node may receive of a policy just now; 0 is no limit.
pub(in crate::work) fn rate(context: &WorkContext, policy: PolicyId) -> u64 {
    let live = context.client.rings(policy);
    let set = live.and_then(|live| live.state.bytes_per_second);
    set.unwrap_or(context.options.move_bytes_per_second)
}

/// True while the change is the same, in the same phase, and not paused.
fn is_still(context: &WorkContext, policy: PolicyId, epoch: u64, phase: Phase) -> bool {
    let live = context.client.rings(policy);
    live.is_some_and(|live| copies_run(&live.state) && live.state.current.epoch == epoch && live.state.phase == phase)
}
