//! All shards of one node: starts them together over one store, maintains them, and routes requests to them.
//!
//! Knows: which shards exist. Must not know: their contents, or how requests are transported.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clock::{Rng, WallClock, threads};
use futures::future::BoxFuture;
use ids::{NodeId, ShardId};
use metadata::command::Envelope;
use metadata::keys::Release;
use metadata::query::{Answer, Query};
use metadata::reply::Reply;
use openraft::ServerState;
use parking_lot::{Mutex, RwLock};
use tasks::supervise;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};
use wire::SharedCaller;
use wire::calls::{ReadFrom, ShardFault, WatchCall, WatchPage};
use wire::status::ShardsStatus;

use super::adding::KeyShards;
use super::balance::{Balance, home};
use super::departure::Departures;
use super::feed::SystemFeed;
use super::group::ShardGroup;
use super::groups::Groups;
use super::lineage::Lineage;
use super::opening::{self, OpenError, Opened, open};
use super::options::{Damage, ShardOptions};
use super::peers::Peers;
use super::pool::Pool;
use super::renewal::{self, Newcomer};
use super::reopening::{self, Reopening};
use super::replication_report::Refusals;
use super::room::{self, Rooms};
use super::store_identity::StoreIdentity;
use super::sync_times::PeerSyncTimes;
use super::types::{RaftMetrics, known_leader};
use super::writer::Writer;
use super::{damage, elections, identity_row, late_store, replication_report, watch as watching};
use crate::open_files::wait_until_closed;
use crate::shard::StoreFailed;
use crate::shard::node_parts::{Node, Pools};

/// Threads that answer queries.
const READ_THREADS: usize = 4;
/// Threads that read logs and remove what was purged. Queries have others, so that no storm of them keeps followers from
/// what they lack.
const LOG_THREADS: usize = 3;
/// Threads that apply entries.
const APPLY_THREADS: usize = 2;
/// Threads for snapshots and removals: one sent, one received, one removed.
const BULK_THREADS: usize = 3;
/// Jobs that may wait for a thread of each kind.
const POOL_QUEUE_MAX: usize = 4096;
/// With more key shards a node's status omits its empty replicas, so that its size does not grow with the cluster.
const EMPTY_LISTED_MAX: u64 = 16;
/// How long the former users of a store may take to let go of it.
const CLOSED_WITHIN: Duration = Duration::from_secs(20);
/// How long a shard's home gets to initialize it before any other member does.
const HOME_INITIALIZES_WITHIN: Duration = Duration::from_secs(2);

/// The shards of one node; cheap to clone. They stop when the last clone is dropped, or by [`Shards::stop`].
#[derive(Clone)]
pub struct Shards {
    pub(super) inner: Arc<Inner>,
}

type BeforeServing = Box<dyn Fn(StoreIdentity) -> BoxFuture<'static, ()> + Send + Sync>;

/// What stays when the store is replaced under the shards (see `renewal`).
pub(super) struct Inner {
    life: RwLock<Life>,
    pub(super) options: ShardOptions,
    caller: SharedCaller,
    pub(super) clock: Arc<dyn WallClock>,
    pub(super) rng: Arc<dyn Rng>,
    /// One renewal at a time.
    pub(super) renewing: tokio::sync::Mutex<()>,
    pub(super) reopening: Reopening,
    /// The store that this process had open last.
    was_open: Mutex<Option<u128>>,
    /// A store was begun anew: what the start knew of the folder is no longer so.
    pub(super) renewed: AtomicBool,
    before_serving: OnceLock<BeforeServing>,
}

#[derive(Clone)]
pub(super) enum Life {
    Running(Arc<Running>),
    /// The store may not vote; nothing was started.
    Quarantined(String),
    /// The disk has no room for the store, or does not let it open: it is closed until that has changed (see `reopening`).
    Full(String),
}

/// A node whose store is sound.
pub(crate) struct Running {
    pub(crate) node: Arc<Node>,
    pub(crate) groups: Arc<Groups>,
    feed: Arc<SystemFeed>,
    stop: CancellationToken,
    _stop_on_drop: DropGuard,
}

impl Shards {
    /// Opens the store and starts every shard of the node. A damaged store opens too, quarantined (DUR-5), and one without
    /// room on its disk as soon as there is some. So does one that was in use before, and whose disk is read-only or fails.
    ///
    /// # Errors
    /// [`OpenError`].
    pub fn open(
        options: ShardOptions,
        caller: SharedCaller,
        clock: Arc<dyn WallClock>,
        rng: Arc<dyn Rng>,
    ) -> BoxFuture<'static, Result<Self, OpenError>> {
        Box::pin(async move {
            let inner = Inner {
                life: RwLock::new(Life::Quarantined("the store is being opened".into())),
                options: options.clone(),
                caller,
                clock,
                rng,
                renewing: tokio::sync::Mutex::default(),
                reopening: Reopening::default(),
                was_open: Mutex::default(),
                renewed: AtomicBool::new(false),
                before_serving: OnceLock::new(),
            };
            let shards = Self { inner: Arc::new(inner) };
            // At a first start a folder that cannot be used is a mistake in the configuration.
            let had_one = options.expected.is_some();
            let may_pass =
                |error: &OpenError| error.lacks_room() || had_one && matches!(error, OpenError::Unusable { .. });
            shards.set_life(match shards.live(options).await {
                Err(error) if may_pass(&error) => {
                    tracing::error!(%error, "this node's shards stay closed until the metadata store opens");
                    Life::Full(error.to_string())
                }
                opened => opened?,
            });
            let inner = Arc::downgrade(&shards.inner);
            tokio::spawn(supervise("metadata store reopening", move || {
                reopening::look_after(inner.clone())
            }));
            Ok(shards)
        })
    }

    /// Opens the store and starts every shard on it. Damage may show only then, and quarantines the store as well.
    pub(super) async fn live(&self, options: ShardOptions) -> Result<Life, OpenError> {
        let begun = self.begin(options).await;
        match begun.as_ref().err().and_then(OpenError::damage) {
            Some(reason) => {
                tracing::error!(%reason, "this node's shards are quarantined");
                Ok(Life::Quarantined(reason))
            }
            None => begun,
        }
    }

    async fn begin(&self, options: ShardOptions) -> Result<Life, OpenError> {
        let dir = options.dir.display().to_string();
        let unusable = |reason: String| OpenError::Unusable {
            dir: dir.clone(),
            reason,
        };
        let (to_open, to_draw) = (options.clone(), Arc::clone(&self.inner.rng));
        let opened = threads::blocking(move || {
            let before = late_store::folder(&to_open);
            let opened = open(&to_open, to_draw.as_ref());
            // The first start makes it.
            (opened, before.or_else(|| late_store::folder(&to_open)))
        });
        let (opened, folder) = opened.await.map_err(|e| unusable(e.to_string()))?;
        let (identity, store, note, doubt) = match opened? {
            Opened::Readable {
                identity,
                store,
                note,
                doubt,
            } => (identity, store, note, doubt),
            Opened::Quarantined(reason) => {
                tracing::error!(%reason, "this node's shards are quarantined");
                return Ok(Life::Quarantined(reason));
            }
        };
        let thread = |e: std::io::Error| unusable(e.to_string());
        let writer = Writer::start_with(store, note, &options.limits).map_err(thread)?;
        let store = writer.store();
        let pools = Pools {
            reads: Pool::start("shard-read", READ_THREADS, POOL_QUEUE_MAX).map_err(thread)?,
            logs: Pool::start("shard-log", LOG_THREADS, POOL_QUEUE_MAX).map_err(thread)?,
            applies: Pool::start("shard-apply", APPLY_THREADS, POOL_QUEUE_MAX).map_err(thread)?,
            bulk: Pool::start("shard-bulk", BULK_THREADS, POOL_QUEUE_MAX).map_err(thread)?,
        };
        let key_shards = KeyShards::load(store.as_ref(), options.key_shards)?;
        let node = Node {
            key_shards: Mutex::new(key_shards),
            homes: Mutex::default(),
            is_past_bootstrap: identity_row::oldest_reader(store.as_ref())? >= Release::V0_4,
            identity,
            peers: Peers::load(&store, writer.clone())?,
            lineage: Lineage::load(store.as_ref(), writer.clone())?,
            departures: Departures::load(store.as_ref(), writer.clone(), key_shards.count)?,
            newcomer: watch::Sender::new(renewal::newcomer(store.as_ref())?),
            peer_syncs: PeerSyncTimes::default(),
            refusals: Refusals::default(),
            rooms: Rooms::default(),
            folder,
            options,
            store,
            writer,
            pools,
            clock: Arc::clone(&self.inner.clock),
            rng: Arc::clone(&self.inner.rng),
            caller: Arc::clone(&self.inner.caller),
            sending: Semaphore::new(1),
            quarantine: watch::Sender::new(doubt),
            unwelcome: parking_lot::Mutex::default(),
        };
        Ok(Life::Running(Arc::new(Running::start(Arc::new(node)).await?)))
    }

    /// Waits until nobody in this process has the store's files open any more; false when somebody still has.
    pub(super) async fn is_closed(&self) -> bool {
        let dir = &self.inner.options.dir;
        let dir = dir.canonicalize().unwrap_or_else(|_| dir.clone());
        wait_until_closed(vec![dir], CLOSED_WITHIN).await
    }

    /// How the store is opened in the life of this process: a folder that is empty then, or holds another store, is a
    /// loss (DUR-5).
    pub(super) fn options(&self, damage: Damage) -> ShardOptions {
        let (options, was_open) = (self.inner.options.clone(), *self.inner.was_open.lock());
        let as_at_start = !self.inner.renewed.load(Ordering::Relaxed);
        let had_one = || was_open.map(|_| "this process had a store open earlier".to_owned());
        ShardOptions {
            damage,
            expected: options.expected.filter(|_| as_at_start).or_else(had_one),
            own_disk: options.own_disk.filter(|_| as_at_start),
            only: was_open,
            ..options
        }
    }

    /// Runs `record` for each store that opens from now on, before a request can reach that store.
    pub(crate) fn before_serving(&self, record: BeforeServing) {
        self.inner.before_serving.get_or_init(|| record);
    }

    /// Serves a store that has opened after the start.
    pub(super) async fn serve(&self, life: Life) {
        if let (Life::Running(running), Some(record)) = (&life, self.inner.before_serving.get()) {
            record(running.node.identity).await;
        }
        self.set_life(life);
    }

    pub(super) fn set_life(&self, life: Life) -> Life {
        if let Life::Running(running) = &life {
            *self.inner.was_open.lock() = Some(running.node.identity.incarnation);
        }
        std::mem::replace(&mut *self.inner.life.write(), life)
    }

    pub(super) fn life(&self) -> Life {
        self.inner.life.read().clone()
    }

    /// Has a brand-new cluster's shards initialized with `members` as voters; does nothing for shards that have
    /// members already. Every member calls it at every start of a cluster that may be new.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub async fn bootstrap(&self, members: &BTreeSet<NodeId>) -> Result<(), ShardFault> {
        self.inner.reopening.bootstraps(members);
        let running = match self.life() {
            // It is asked again when the store opens.
            Life::Full(_) => return Ok(()),
            _ => self.running()?,
        };
        if *running.node.newcomer.borrow() != Newcomer::No {
            // A store that came later never founds a cluster.
            return Ok(());
        }
        if running.node.is_past_bootstrap {
            // DUR-5: an empty replica is then of an added shard, which has other founders, whatever the configuration says.
            return Ok(());
        }
        let all: Vec<NodeId> = members.iter().copied().collect();
        let mut at_home = Vec::new();
        let configured = self.inner.options.key_shards;
        for group in running.groups.iter().filter(|group| group.shard.0 <= configured) {
            if home(group.shard, &all) == Some(running.node.identity.node) {
                at_home.push(async move { group.initialize(members).await });
                continue;
            }
            let (members, stop) = (members.clone(), running.stop.clone());
            tokio::spawn(async move {
                tokio::select! {
                    () = stop.cancelled() => {}
                    () = initialize_late(&group, &members) => {}
                }
            });
        }
        // Together, so that they share their syncs.
        futures::future::join_all(at_home).await.into_iter().collect()
    }

    /// Has commands decided by the shard this node leads, each exactly once by its request id. A reply means that the
    /// entry is synced on a majority (DUR-1).
    ///
    /// # Errors
    /// [`ShardFault`].
    pub async fn propose(&self, shard: ShardId, envelopes: Vec<Envelope>) -> Result<Vec<Reply>, ShardFault> {
        self.group(shard)?.propose(envelopes).await
    }

    /// Answers a query; linearizable (CON-1, CON-2) unless `from` is [`ReadFrom::Local`].
    ///
    /// # Errors
    /// [`ShardFault`].
    pub async fn query(&self, shard: ShardId, query: Query, from: ReadFrom) -> Result<Answer, ShardFault> {
        self.group(shard)?.query(query, from).await
    }

    /// Answers a query from what this node has applied, with the age of its last proof of being up to date in
    /// milliseconds. Not linearizable.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub async fn local_query(&self, shard: ShardId, query: Query) -> Result<(Answer, u64), ShardFault> {
        let group = self.group(shard)?;
        let behind_ms = group.behind_ms();
        Ok((group.query(query, ReadFrom::Local).await?, behind_ms))
    }

    /// Changes of the system shard since what the caller has; waits a little for news.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub async fn watch_system(&self, call: WatchCall) -> Result<WatchPage, ShardFault> {
        let group = self.group(ShardId::SYSTEM)?;
        watching::page(&group, &self.running()?.feed, call).await
    }

    /// Adds `node` to a shard as a member without a vote; returns when it has caught up but for a few entries. Only on the leader.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub async fn add_learner(&self, shard: ShardId, node: NodeId) -> Result<(), ShardFault> {
        self.group(shard)?.add_learner(node).await
    }

    /// Makes exactly `voters` the voters of a shard, by joint consensus; other members leave. New ones must be
    /// learners first. Only on the leader.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub async fn change_voters(&self, shard: ShardId, voters: &BTreeSet<NodeId>) -> Result<(), ShardFault> {
        self.group(shard)?.change_voters(voters).await
    }

    /// Hands a shard this node leads over to `target`; true when that node leads now.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub async fn hand_over(&self, shard: ShardId, target: NodeId) -> Result<bool, ShardFault> {
        Ok(self.group(shard)?.hand_over(target).await)
    }

    /// Forgets the store of a node that was taken out of the cluster, so that its id may come back with a new one.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub async fn forget_peer(&self, node: NodeId) -> Result<(), ShardFault> {
        self.running()?
            .node
            .peers
            .forget(node)
            .await
            .map_err(|e| ShardFault::Fatal(e.to_string()))
    }

    /// The store's identity; none while quarantined at start.
    #[must_use]
    pub fn identity(&self) -> Option<StoreIdentity> {
        self.running().ok().map(|running| running.node.identity)
    }

    /// Who leads a shard, as far as this node knows.
    #[must_use]
    pub fn leader(&self, shard: ShardId) -> Option<NodeId> {
        known_leader(&self.group(shard).ok()?.metrics())
    }

    /// Who votes in a shard, as far as this node knows.
    #[must_use]
    pub fn voters(&self, shard: ShardId) -> BTreeSet<NodeId> {
        self.group(shard).map(|group| group.voters()).unwrap_or_default()
    }

    /// Whether this node votes in a shard, as far as it knows.
    #[must_use]
    pub fn is_voter(&self, shard: ShardId) -> bool {
        self.group(shard).is_ok_and(|group| group.votes())
    }

    /// The shards to which this node gave their first members, until [`Self::end_founding`]; a restart changes nothing.
    #[must_use]
    pub fn founded(&self) -> Vec<ShardId> {
        let Ok(running) = self.running() else {
            return Vec::new();
        };
        let founded = running.groups.iter().filter(|group| group.has_founded());
        founded.map(|group| group.shard).collect()
    }

    /// Forgets that this node founded a shard: what follows from that is done.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub async fn end_founding(&self, shard: ShardId) -> Result<(), ShardFault> {
        self.group(shard)?.end_founding().await
    }

    /// Who leads a shard, as it changes.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub async fn wait_for_leader(&self, shard: ShardId, deadline: Duration) -> Result<NodeId, ShardFault> {
        let group = self.group(shard)?;
        let known = |metrics: &RaftMetrics| known_leader(metrics).is_some();
        let found = group.raft.wait(Some(deadline)).metrics(known, "a leader").await;
        let leader = found.ok().and_then(|metrics| known_leader(&metrics));
        leader.ok_or_else(|| ShardFault::Unavailable("no leader was elected in time".into()))
    }

    /// Everything an operator may want to know.
    #[must_use]
    pub fn status(&self) -> ShardsStatus {
        let (quarantine, store_failed) = match self.life() {
            Life::Running(running) => return running.status(),
            Life::Quarantined(reason) => (Some(reason), None),
            Life::Full(reason) => (None, Some(reason)),
        };
        ShardsStatus {
            node: self.inner.options.node,
            incarnation: String::new(),
            quarantine,
            store_failed,
            syncs: 0,
            synced_jobs: 0,
            clock_offsets_ms: Vec::new(),
            shards: Vec::new(),
        }
    }

    /// Stops all shards in good order; what is synced stays. The store's files are free once all clones are dropped.
    pub async fn stop(&self) {
        self.inner.reopening.stop();
        if let Life::Running(running) = self.life() {
            running.end().await;
        }
    }

    pub(crate) fn running(&self) -> Result<Arc<Running>, ShardFault> {
        match self.life() {
            Life::Running(running) => Ok(running),
            Life::Quarantined(reason) => Err(ShardFault::Quarantined(reason)),
            Life::Full(reason) => Err(ShardFault::Fatal(reason)),
        }
    }

    pub(crate) fn group(&self, shard: ShardId) -> Result<Arc<ShardGroup>, ShardFault> {
        self.running()?.groups.get(shard).ok_or(ShardFault::NoSuchShard)
    }
}

impl Running {
    /// Stops every Raft in good order.
    pub(super) async fn end(&self) {
        self.stop.cancel();
        // On a slow disk, one election after another would keep Raft from seeing the signal.
        self.groups.iter().for_each(|group| group.allow_elections(false));
        for group in self.groups.iter() {
            group.exports.close_all();
            if let Err(e) = group.raft.shutdown().await {
                tracing::warn!(shard = %group.shard, error = %e, "raft did not stop cleanly");
            }
        }
        self.node.store.end_background_work();
    }

    pub(super) async fn start(node: Arc<Node>) -> Result<Self, OpenError> {
        let feed = Arc::new(SystemFeed::new(&node.options.limits));
        let groups = Arc::new(Groups::default());
        let count = node.key_shards.lock().count;
        for shard in (0..=count).map(ShardId) {
            let feed = (shard == ShardId::SYSTEM).then(|| Arc::clone(&feed));
            groups.insert(Arc::new(ShardGroup::open(Arc::clone(&node), shard, feed).await?));
        }
        for group in groups.iter() {
            group.allow_elections(node.quarantined().is_none() && node.departures.of(group.shard).is_none());
        }
        let stop = CancellationToken::new();
        // One that is examined takes no part that could be looked after.
        if node.quarantined().is_none() {
            let parts = (Arc::clone(&node), Arc::clone(&groups), stop.clone());
            let (node, groups, stop) = parts.clone();
            tokio::spawn(supervise("shard upkeep", move || {
                look_after(node.clone(), groups.clone(), stop.clone())
            }));
            let (node, groups, stop) = parts.clone();
            let heartbeat = Duration::from_millis(node.options.timers.heartbeat_ms);
            tokio::spawn(supervise("elections", move || {
                elections::look_after(groups.clone(), heartbeat, stop.clone())
            }));
            let (node, _, stop) = parts.clone();
            tokio::spawn(supervise("replication report", move || {
                replication_report::look_after(node.clone(), stop.clone())
            }));
            let (node, groups, stop) = parts;
            let options = node.options.clone();
            let space = Arc::new(move || opening::space(&options));
            tokio::spawn(supervise("metadata disk space", move || {
                room::look_after(node.clone(), groups.clone(), space.clone(), stop.clone())
            }));
        }
        let stop_on_drop = stop.clone().drop_guard();
        Ok(Self {
            node,
            groups,
            feed,
            stop,
            _stop_on_drop: stop_on_drop,
        })
    }

    /// Starts a replica in the place of one that has stopped.
    pub(super) async fn open_group(&self, shard: ShardId) -> Result<(), StoreFailed> {
        let feed = (shard == ShardId::SYSTEM).then(|| Arc::clone(&self.feed));
        let group = ShardGroup::open(Arc::clone(&self.node), shard, feed).await?;
        self.groups.insert(Arc::new(group));
        // A stop or a quarantine in the meantime has missed this replica.
        if self.stop.is_cancelled() || self.node.quarantined().is_some() {
            shut_down(&self.groups).await;
        }
        Ok(())
    }

    fn status(&self) -> ShardsStatus {
        let lists_all = self.node.key_shards.lock().count <= EMPTY_LISTED_MAX;
        let is_listed = |group: &Arc<ShardGroup>| lists_all || group.shard == ShardId::SYSTEM || group.is_initialized();
        let listed = self.groups.iter().filter(is_listed);
        ShardsStatus {
            node: self.node.identity.node,
            incarnation: format!("{:032x}", self.node.identity.incarnation),
            quarantine: self.node.quarantined(),
            store_failed: self.node.writer.failed().map(|failure| failure.to_string()),
            syncs: self.node.writer.syncs(),
            synced_jobs: self.node.writer.jobs(),
            clock_offsets_ms: self.node.peers.clock_offsets(self.node.clock.now_ms()),
            shards: listed.map(|group| group.status()).collect(),
        }
    }
}

/// Initializes a shard whose home did not, as a member that is up when the home is not.
async fn initialize_late(group: &ShardGroup, members: &BTreeSet<NodeId>) {
    tokio::time::sleep(HOME_INITIALIZES_WITHIN).await;
    // The home syncs several times before its vote request arrives.
    tokio::time::sleep(2 * group.node.writer.sync_times().allowance()).await;
    if group.is_initialized() {
        return;
    }
    if let Err(fault) = group.initialize(members).await {
        tracing::warn!(shard = %group.shard, %fault, "the shard was not initialized");
    }
}

/// Looks at every shard again and again until `stop`; a quarantine in between stops their Raft.
async fn look_after(node: Arc<Node>, groups: Arc<Groups>, stop: CancellationToken) {
    let (mut balance, mut clock_off) = (Balance::default(), false);
    let (started, mut left) = (Instant::now(), None::<Instant>);
    let mut quarantine = node.quarantine.subscribe();
    loop {
        tokio::select! {
            () = stop.cancelled() => return shut_down(&groups).await,
            () = quarantined(&mut quarantine) => return shut_down(&groups).await,
            () = tokio::time::sleep(node.options.upkeep.interval) => {}
        }
        for group in groups.iter() {
            group.upkeep().await;
        }
        let led: Vec<_> = groups.iter().filter_map(|group| group.led()).collect();
        let off = led.iter().any(|led| led.clock_off);
        if off && !clock_off {
            let offsets = node.peers.clock_offsets(node.clock.now_ms());
            tracing::warn!(
                ?offsets,
                "this node's clock is off: correct it; other nodes lead its shards meanwhile"
            );
        }
        clock_off = off;
        let me = node.identity.node;
        let may_leave = left.is_none_or(|at| at.elapsed() >= node.options.upkeep.settle);
        if may_leave && !led.is_empty() && node.writer.damage().is_some() {
            left = Some(Instant::now());
            damage::hand_over_all(&groups, me, &led).await;
            continue;
        }
        let mut handover = balance.look(me, &led, started.elapsed(), node.options.upkeep.settle);
        // A wrong clock is a reason to hand over to a slow disk too.
        if let Some((group, target)) = handover.and_then(|(shard, target)| Some((groups.get(shard)?, target)))
            && !off
            && !group.syncs_in_time(target).await
        {
            handover = None;
        }
        let handover = handover.or_else(|| node.rooms.refuge(me, &led, node.options.upkeep.settle));
        if let Some((group, target)) = handover.and_then(|(shard, target)| Some((groups.get(shard)?, target))) {
            group.hand_over(target).await;
        }
    }
}

async fn quarantined(state: &mut watch::Receiver<Option<String>>) {
    // The sender lives in the node, which the waiting task holds.
    let _ = state.wait_for(Option::is_some).await;
}

async fn shut_down(groups: &Groups) {
    for group in groups.iter() {
        if group.metrics().state != ServerState::Shutdown {
            let _ = group.raft.shutdown().await;
        }
    }
}
