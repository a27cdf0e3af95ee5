//! Background work: repair, reclaim, orphan collection and checks. Each kind is one loop with a pure decision function, a status
//! line, a throttle and bounded batches.
//!
//! The node that leads a shard processes that shard's queues, so each queue has exactly one worker. A node that loses leadership
//! stops at its next step, and any step that two nodes might run concurrently is safe to run twice. Work on a device runs on the
//! node that has the device. Nothing here removes a blob unless the metadata log authorizes it (DUR-3).

pub mod admitted_clients;
pub mod apply_version;
#[cfg(test)]
mod backlog_tests;
#[cfg(test)]
mod backup_tests;
mod bookmark;
mod buckets;
#[cfg(test)]
mod check_tests;
pub mod compare_partitions;
mod comparisons;
#[cfg(test)]
mod continuous_tests;
mod copies;
#[cfg(test)]
mod damage_tests;
mod departed;
mod emptied;
mod fragments;
mod locate;
mod lost_devices;
pub mod lost_streams;
mod missing;
pub mod moving;
mod orphans;
mod pass_pace;
pub mod passes;
mod reclaim;
mod reclaim_held;
mod reconcile;
mod repair_chunk;
mod repaired;
pub mod restore_check;
pub mod scrub;
mod shard_balance;
mod short_queue;
#[cfg(test)]
mod supervision_tests;
#[cfg(test)]
mod test_bench;
mod unaccepted;
pub(crate) mod voters;
#[cfg(test)]
mod waiting_tests;
mod walk;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use blobs::{BlobHeader, BlobKey};
use client::{ClusterClient, DataPlane, LiveRings, MetadataPlane};
use clock::WallClock;
use ids::{DeviceId, NodeId, PolicyId, ShardId, WriteId};
use metadata::command::Command;
use metadata::model::{ShortChunks, Stream};
use metadata::query::{Found, Life, Query};
use metadata::reply::Done;
use parking_lot::Mutex;
use ring::Ring;
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;
use wire::calls::ReadFrom;
use wire::status::WorkLine;

use self::comparisons::Comparisons;
use self::short_queue::Part;
use super::config::WorkOptions;
use super::open_devices::OpenDevices;
use crate::backups::{self, Holds};
use crate::shard::Shards;

/// How long a shard may take for one step of background work.
const SHARD_DEADLINE: Duration = Duration::from_secs(5);
/// How long a device may take to answer a question.
const ASK_DEADLINE: Duration = Duration::from_secs(5);
/// Streams asked about in one call.
const STREAMS_PER_CALL: usize = 256;
/// How long a device may take to store, read or remove a batch.
const BLOB_DEADLINE: Duration = Duration::from_secs(30);

/// Everything the loops work with. Cheap to clone.
#[derive(Clone)]
pub(crate) struct WorkContext {
    pub(crate) node: NodeId,
    pub(crate) client: ClusterClient,
    pub(crate) shards: Shards,
    pub(crate) devices: Arc<OpenDevices>,
    pub(crate) board: WorkBoard,
    pub(crate) approvals: Approvals,
    pub(crate) holds: Arc<Holds>,
    pub(crate) clock: Arc<dyn WallClock>,
    pub(crate) options: WorkOptions,
}

/// Starts every loop; they end with `stop`.
pub(crate) fn start(context: &WorkContext, stop: &CancellationToken) -> Vec<JoinHandle<()>> {
    let runner = Runner { context, stop };
    vec![
        runner.start("repair queue", |context| short_queue::run(context, Part::Held)),
        runner.start("lost chunk queue", |context| short_queue::run(context, Part::Lost)),
        runner.start("reclaim", reclaim::run),
        runner.start("backup space check", backups::watch_space),
        runner.start("orphan scan", orphans::run),
        runner.start("search for missing copies", missing::run),
        runner.start("check of suspect copies", missing::run_suspects),
        runner.start("bucket deletions", buckets::run),
        runner.start("finishing of upgrades", apply_version::run),
        runner.start("scrub", scrub::run),
        runner.start("segment upkeep", scrub::run_segments),
        runner.start("rebalance", moving::run),
        runner.start("ring change", moving::conduct),
        runner.start("comparison of disks", compare_partitions::run),
        runner.start("search for copies of emptied disks", emptied::run),
        runner.start("restore check", restore_check::run),
        runner.start("voter placement", voters::run),
        runner.start("added shards", crate::key_shards::follow),
        runner.start("shard balance", shard_balance::run),
        runner.start("replica removal", departed::run),
        runner.start("disk failover", lost_devices::run),
    ]
}

/// Starts a node's background tasks under [`tasks::supervise`]; they end with `stop`.
pub(crate) struct Runner<'a> {
    pub(crate) context: &'a WorkContext,
    pub(crate) stop: &'a CancellationToken,
}

impl Runner<'_> {
    pub(crate) fn start<T>(
        &self,
        name: &'static str,
        task: impl Fn(WorkContext) -> T + Send + 'static,
    ) -> JoinHandle<()>
    where
        T: Future<Output = ()> + Send + 'static,
    {
        let (context, stop) = (self.context.clone(), self.stop.clone());
        let supervised = tasks::supervise(name, move || task(context.clone()));
        tokio::spawn(async move {
            stop.run_until_cancelled(supervised).await;
        })
    }
}

/// Runs a task for each open device of this node and each policy. `what` begins its name.
async fn per_device<T>(context: &WorkContext, what: &str, task: impl Fn(WorkContext, DeviceId, PolicyId) -> T)
where
    T: Future<Output = ()> + Send + 'static,
{
    let wanted = || {
        let policies = context.client.placed_policies();
        let devices = context.devices.set().all().into_iter();
        let pairs = devices.flat_map(|(device, _)| policies.iter().map(move |policy| (device, *policy)));
        pairs.collect()
    };
    let name = |(device, policy)| moving::line_name(what, device, policy);
    beside(context, name, wanted, |context, (device, policy)| {
        task(context, device, policy)
    })
    .await;
}

/// Runs a task for each that is `wanted`, beside each other: a disk that hangs stops nothing but its own. A task that ended
/// is begun again: its device was closed, and may be opened anew. One that panicked starts again after its backoff.
pub(crate) async fn beside<K, T>(
    context: &WorkContext,
    name: impl Fn(K) -> String,
    wanted: impl Fn() -> Vec<K>,
    task: impl Fn(WorkContext, K) -> T,
) where
    K: Copy + Ord + Send + 'static,
    T: Future<Output = ()> + Send + 'static,
{
    let mut started: JoinSet<K> = JoinSet::new();
    let mut running: BTreeSet<K> = BTreeSet::new();
    loop {
        for which in wanted() {
            if running.insert(which) {
                let task = tasks::attempt(name(which), task(context.clone(), which));
                started.spawn(async move {
                    task.await;
                    which
                });
            }
        }
        while let Some(Ok(which)) = started.try_join_next() {
            running.remove(&which);
        }
        tokio::time::sleep(context.options.idle_pause).await;
    }
}

/// Turns at heavy work, so that a node with many disks does not do it on all of them at once. Clones share them.
#[derive(Clone)]
struct Turns {
    places: Arc<Semaphore>,
    /// Who takes longer waits for a hanging disk: it goes on, and its turn is another's.
    longest: Duration,
}

impl Turns {
    fn new(at_once: usize, longest: Duration) -> Self {
        let places = Arc::new(Semaphore::new(at_once));
        Self { places, longest }
    }

    async fn take<T>(&self, work: impl Future<Output = T>) -> T {
        // The semaphore is never closed.
        let place = self.places.acquire().await.ok();
        let mut work = std::pin::pin!(work);
        match tokio::time::timeout(self.longest, &mut work).await {
            Ok(done) => done,
            Err(_) => {
                drop(place);
                work.await
            }
        }
    }
}

/// The status lines of all work, and what was compared. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct WorkBoard(Arc<Mutex<BTreeMap<String, WorkLine>>>, Comparisons);

impl WorkBoard {
    pub(crate) fn lines(&self) -> Vec<WorkLine> {
        self.0.lock().values().cloned().collect()
    }

    pub(crate) fn comparisons(&self) -> &Comparisons {
        &self.1
    }

    fn change(&self, name: &str, change: impl FnOnce(&mut WorkLine)) {
        let mut lines = self.0.lock();
        let line = lines.entry(name.to_owned()).or_default();
        name.clone_into(&mut line.name);
        change(line);
    }

    pub(crate) fn state(&self, name: &str, state: impl Into<String>) {
        self.change(name, |line| line.state = state.into());
    }

    fn done(&self, name: &str, count: u64) {
        self.change(name, |line| line.done += count);
    }

    pub(crate) fn failed(&self, name: &str, why: impl std::fmt::Display) {
        tracing::debug!(work = name, %why, "background work failed and will be tried again");
        self.change(name, |line| {
            line.failed += 1;
            line.last_error = Some(why.to_string());
        });
    }
}

/// Devices whose next walk an operator has approved to remove more than it would without asking. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Approvals(Arc<Mutex<BTreeSet<DeviceId>>>);

impl Approvals {
    pub(crate) fn approve(&self, device: DeviceId) {
        self.0.lock().insert(device);
    }

    fn take(&self, device: DeviceId) -> bool {
        self.0.lock().remove(&device)
    }
}

impl WorkContext {
    /// The key shards this node leads just now.
    fn led_key_shards(&self) -> Vec<ShardId> {
        (1..=self.client.key_shards())
            .map(ShardId)
            .filter(|shard| self.leads(*shard))
            .collect()
    }

    fn leads(&self, shard: ShardId) -> bool {
        self.shards.leader(shard) == Some(self.node)
    }

    /// Asks a shard; the text of a failure is for the status line.
    pub(crate) async fn ask(&self, shard: ShardId, query: Query) -> Result<Found, String> {
        let answer = self
            .client
            .query(shard, query, SHARD_DEADLINE)
            .await
            .map_err(|e| e.to_string())?;
        answer.map_err(|refusal| refusal.to_string())
    }

    /// Asks this node's own replica of a shard that it leads. During an upgrade others may not know the newest questions.
    async fn ask_here(&self, shard: ShardId, query: Query) -> Result<Found, String> {
        let answer = tokio::time::timeout(SHARD_DEADLINE, self.shards.query(shard, query, ReadFrom::Leader)).await;
        let answer = answer.map_err(|_| format!("shard {shard} did not respond in time"))?;
        answer
            .map_err(|fault| fault.to_string())?
            .map_err(|refusal| refusal.to_string())
    }

    pub(crate) async fn tell(&self, shard: ShardId, command: Command) -> Result<Done, String> {
        let request = self.client.request_id(shard);
        let reply = self
            .client
            .propose(shard, request, command, SHARD_DEADLINE)
            .await
            .map_err(|e| e.to_string())?;
        reply.map_err(|refusal| refusal.to_string())
    }

    /// What the shards say of the streams of blobs, asked in batches of the shards that the blobs' headers name. A shard
    /// that does not answer is an error: nothing is guessed.
    async fn lives(
        &self,
        blobs: impl Iterator<Item = (&BlobKey, &BlobHeader)>,
    ) -> Result<HashMap<WriteId, Life>, String> {
        let mut by_shard: BTreeMap<ShardId, BTreeSet<WriteId>> = BTreeMap::new();
        for (key, header) in blobs {
            by_shard.entry(header.shard).or_default().insert(key.id.write);
        }
        let mut lives = HashMap::new();
        for (shard, writes) in by_shard {
            let writes: Vec<WriteId> = writes.into_iter().collect();
            for writes in writes.chunks(STREAMS_PER_CALL) {
                let query = Query::Lives {
                    writes: writes.to_vec(),
                };
                let Found::Lives(found) = self.ask(shard, query).await? else {
                    return Err(format!("unexpected response type from shard {shard}"));
                };
                lives.extend(writes.iter().copied().zip(found));
            }
        }
        Ok(lives)
    }

    /// The chunks of a stream that are in its shard's queue.
    async fn short_of(&self, shard: ShardId, write: WriteId) -> Result<Vec<ShortChunks>, String> {
        match self.ask(shard, Query::ShortOf { write }).await? {
            Found::ShortOf(ranges) => Ok(ranges),
            _ => Err(format!("unexpected response type from shard {shard}")),
        }
    }

    fn rings_of(&self, stream: &Stream) -> Option<Arc<LiveRings>> {
        self.client.rings(stream.policy)
    }

    /// The rings that place a blob.
    fn rings_for(&self, key: BlobKey) -> Option<Arc<LiveRings>> {
        self.client.rings(key.id.policy())
    }
}

/// Whether what is `queued` of a stream says enough about a chunk that the `lacking` devices have not. It may come from
/// somebody who read the copies, and knows more than whoever has only seen where they are; unless it takes one of those
/// devices for a holder. Plain function.
fn is_queued(queued: &[ShortChunks], chunk: u32, lacking: &[DeviceId]) -> bool {
    queued_holders(queued, chunk).is_some_and(|holders| !lacking.iter().any(|device| holders.contains(device)))
}

/// The holders that the queue names for a chunk; `None` when it is not queued. Plain function.
fn queued_holders(queued: &[ShortChunks], chunk: u32) -> Option<&[DeviceId]> {
    // They ascend, and a long stream may have a great many.
    let behind = queued.partition_point(|range| range.first <= chunk);
    let last = queued[..behind].last()?;
    (chunk < last.first + last.count).then_some(&last.devices)
}

/// The first `limit` devices that stand in for those that should hold the blobs with this placement hash.
fn handoffs(ring: &Ring, placement: u64, limit: usize) -> Vec<DeviceId> {
    ring.handoffs(ring.partition_of(placement)).take(limit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_queue_says_of_a_chunk_stays_unless_it_names_a_device_that_lacks_it() {
        let devices = |ids: &[u32]| ids.iter().copied().map(DeviceId).collect::<Vec<_>>();
        let range = |first, count, holders: &[u32]| ShortChunks {
            first,
            count,
            devices: devices(holders),
        };
        let queued = [range(0, 2, &[1, 2]), range(4, 1, &[])];
        for (chunk, lacking, wanted) in [
            (1, vec![3], true),
            (1, vec![3, 2], false),
            (2, vec![3], false),
            (4, vec![3], true),
            (5, vec![3], false),
        ] {
            assert_eq!(
                is_queued(&queued, chunk, &devices(&lacking)),
                wanted,
                "{chunk} {lacking:?}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_disk_that_hangs_gives_its_turn_to_others() {
        let turns = Turns::new(1, Duration::from_secs(60));
        let (free, hangs) = tokio::sync::oneshot::channel::<()>();
        let mut hanging = std::pin::pin!(turns.take(hangs));
        let others = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            turns.take(async { 7 }).await
        };
        let begun = tokio::time::Instant::now();
        tokio::select! {
            biased;
            _ = &mut hanging => panic!("nobody has freed it"),
            seven = others => assert_eq!((seven, begun.elapsed().as_secs()), (7, 60)),
        }
        free.send(()).unwrap();
        assert_eq!(hanging.await, Ok(()));
    }
}
