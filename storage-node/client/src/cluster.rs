//! [`ClusterClient`]: one process's access to the metadata plane and the data plane of the whole cluster.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use blobs::{Blob, BlobHeader, BlobKey, BlobSlice, Digest, Purpose};
use clock::{Rng, WallClock};
use ids::{DeviceId, NodeId, PolicyId, RequestId, ShardId};
use metadata::command::Command;
use metadata::query::{Answer, Found, Query};
use metadata::reply::{Refusal, Reply};
use ring::Ring;
use tasks::supervise;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::Instant;
use wire::blob_http::{BlobClient, ListCall, RemoteBlobs};
use wire::calls::{QueryCall, ReadFrom, encode};
use wire::{AddressBook, CallKind, Credentials, SharedCaller};

use super::health::Health;
use super::hints::Hints;
use super::local::{LocalFirst, LocalNode};
use super::operations::RecordError;
use super::policies::{KnownPolicies, POLICIES_TABLE, PolicyList};
use super::proposals::Proposals;
use super::ring_state::RING_STATE_TABLE;
use super::rings::{LiveRings, NODES_TABLE, NodeRecord, RINGS_TABLE, Rings, below_level};
use super::shard_caller::ShardCaller;
use super::shard_layout::{KnownLayout, ShardLayout};
use super::shard_times::ShardTimes;
use super::system_copy::{STALENESS_MAX, SystemCopy, Watcher};
use super::{BlobError, DataPlane, MetadataPlane, PlaneError, Planes};
use crate::blob_calls::Blobs;

/// The most rings and nodes read from the system shard.
const RECORDS_MAX: usize = 10_000;

/// What a client is made of.
pub struct ClientConfig {
    /// Who this process is.
    pub credentials: Credentials,
    /// Where nodes are reached, as configured; the system shard's records are added.
    pub book: AddressBook,
    /// How many key shards the cluster was created with.
    pub key_shards: u64,
    /// Set in a process that is a storage node itself.
    pub local: Option<LocalNode>,
}

/// How long queries go without a vote after a leader of an older release has refused one.
pub(crate) const VOTE_PAUSE: Duration = Duration::from_secs(60);

/// Both planes of the cluster. Cheap to clone; the last clone ends its tasks.
#[derive(Clone)]
pub struct ClusterClient(Arc<Inner>);

struct Inner {
    caller: SharedCaller,
    book: AddressBook,
    shards: Arc<ShardCaller>,
    times: Arc<ShardTimes>,
    proposals: Proposals,
    copy: Arc<SystemCopy>,
    rings: Arc<Rings>,
    policies: Arc<KnownPolicies>,
    blobs: Blobs,
    local: Option<Arc<dyn wire::Service>>,
    /// Until then queries carry no vote.
    votes_from: parking_lot::Mutex<Instant>,
    clock: Arc<dyn WallClock>,
    rng: Arc<dyn Rng>,
    tasks: Vec<AbortHandle>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}

impl ClusterClient {
    /// Starts a client over `remote`, which reaches the other nodes. Must be called inside a runtime.
    #[must_use]
    pub fn start(config: ClientConfig, remote: SharedCaller, clock: Arc<dyn WallClock>, rng: Arc<dyn Rng>) -> Self {
        let blobs = BlobClient::new(config.credentials.clone(), config.book.clone(), Arc::clone(&rng));
        Self::start_over(config, remote, Arc::new(blobs), clock, rng)
    }

    /// As [`Self::start`], over any way to the devices of other nodes.
    #[must_use]
    pub fn start_over(
        config: ClientConfig,
        remote: SharedCaller,
        remote_blobs: Arc<dyn RemoteBlobs>,
        clock: Arc<dyn WallClock>,
        rng: Arc<dyn Rng>,
    ) -> Self {
        let ClientConfig {
            book,
            key_shards,
            local,
            ..
        } = config;
        let (hints, rings, copy) = (
            Arc::new(Hints::default()),
            Arc::new(Rings::default()),
            SystemCopy::new(),
        );
        let caller: SharedCaller = Arc::new(LocalFirst::new(local.clone(), remote));
        let shards = ShardCaller::new(
            Arc::clone(&caller),
            book.clone(),
            Arc::clone(&hints),
            Arc::clone(&rng),
            key_shards,
        );
        let shards = Arc::new(shards);
        let times = Arc::new(ShardTimes::new(
            Arc::clone(&shards),
            Arc::clone(&clock),
            Arc::clone(&rng),
        ));
        let watcher = Watcher {
            copy: Arc::clone(&copy),
            caller: Arc::clone(&caller),
            shards: Arc::clone(&shards),
            local: local.as_ref().map(|local| local.node),
        };
        let policies = Arc::new(KnownPolicies::default());
        let derive = {
            let (copy, rings, policies, book) = (copy.clone(), rings.clone(), policies.clone(), book.clone());
            let shards = Arc::clone(&shards);
            move || {
                derive(
                    copy.clone(),
                    rings.clone(),
                    policies.clone(),
                    book.clone(),
                    shards.clone(),
                )
            }
        };
        let health = Health {
            caller: Arc::clone(&caller),
            book: book.clone(),
            hints: Arc::clone(&hints),
            local: local.as_ref().map(|local| local.node),
        };
        let shard_times = Arc::clone(&times);
        let tasks = vec![
            tokio::spawn(supervise("system shard copy", move || watcher.clone().run())).abort_handle(),
            tokio::spawn(supervise("ring updates", derive)).abort_handle(),
            tokio::spawn(supervise("node health checks", move || health.clone().run())).abort_handle(),
            tokio::spawn(supervise("shard clocks", move || shard_times.clone().run())).abort_handle(),
        ];
        let service = local.as_ref().map(|local| Arc::clone(&local.service));
        let blobs = Blobs::new(local, remote_blobs, Arc::clone(&rings), hints);
        let proposals = Proposals::new(Arc::clone(&shards));
        Self(Arc::new(Inner {
            caller,
            book,
            shards,
            times,
            proposals,
            copy,
            rings,
            policies,
            blobs,
            local: service,
            votes_from: Instant::now().into(),
            clock,
            rng,
            tasks,
        }))
    }

    /// The two planes, as `store` takes them.
    #[must_use]
    pub fn planes(&self) -> Planes {
        Planes {
            metadata: Arc::new(self.clone()),
            data: Arc::new(self.clone()),
        }
    }

    /// Where nodes are reached.
    #[must_use]
    pub fn book(&self) -> &AddressBook {
        &self.0.book
    }

    /// What calls nodes (the own one without a socket).
    #[must_use]
    pub fn caller(&self) -> &SharedCaller {
        &self.0.caller
    }

    /// Tells when this process's copy of the system shard has changed.
    #[must_use]
    pub fn system_changes(&self) -> watch::Receiver<u64> {
        self.0.copy.changes()
    }

    /// The key shards, by this process's copy of the system shard.
    #[must_use]
    pub fn layout(&self) -> Arc<ShardLayout> {
        self.known_layout().get()
    }

    pub(super) fn known_layout(&self) -> &KnownLayout {
        &self.0.shards.layout
    }

    pub(super) fn shard_caller(&self) -> &ShardCaller {
        &self.0.shards
    }

    /// The wall clock, in milliseconds since the Unix epoch.
    pub(crate) fn now_ms(&self) -> u64 {
        self.0.clock.now_ms()
    }

    /// A fresh id for a command of `shard`.
    #[must_use]
    pub fn request_id(&self, shard: ShardId) -> RequestId {
        RequestId::new(self.date_ms(shard, self.now_ms()), self.0.rng.u128())
    }

    /// The time of a shard, in milliseconds since the Unix epoch, which no single clock can move; `None` while it is not
    /// known for certain.
    pub fn shard_time_ms(&self, shard: ShardId) -> Option<u64> {
        self.0.times.now_ms(shard)
    }

    /// The node that has a device, as far as the rings and the nodes' records tell.
    #[must_use]
    pub fn home(&self, device: DeviceId) -> Option<NodeId> {
        self.0.rings.home(device)
    }

    /// The policies that have a ring, by number; the default one is the first.
    #[must_use]
    pub fn placed_policies(&self) -> Vec<PolicyId> {
        self.0.rings.policies()
    }

    /// The policies whose live rings name the device.
    #[must_use]
    pub fn policies_of(&self, device: DeviceId) -> Vec<PolicyId> {
        self.0.rings.policies_of(device)
    }

    /// Has the device read its whole copy of a blob and prove it (INT-1); answers the blob's header.
    ///
    /// # Errors
    /// As for [`DataPlane::read_blob`].
    pub async fn prove_blob(
        &self,
        device: DeviceId,
        key: BlobKey,
        deadline: Duration,
    ) -> Result<BlobHeader, BlobError> {
        self.0.blobs.prove(device, key, deadline).await
    }

    /// True when the device has not read in time what background work wanted a moment ago; a hint.
    #[must_use]
    pub fn seems_to_hang(&self, device: DeviceId) -> bool {
        self.0.blobs.seems_to_hang(device)
    }

    /// What the device holds of each of `keys`, in their order.
    ///
    /// # Errors
    /// As [`DataPlane::stat_blob`].
    pub async fn stat_blobs(
        &self,
        device: DeviceId,
        keys: Vec<BlobKey>,
        deadline: Duration,
    ) -> Result<Vec<Option<BlobHeader>>, BlobError> {
        self.0.blobs.stat_many(device, keys, deadline).await
    }

    /// A page of a device's blobs in key order.
    ///
    /// # Errors
    /// As [`DataPlane::stat_blob`].
    pub async fn list_blobs(
        &self,
        device: DeviceId,
        call: ListCall,
        deadline: Duration,
    ) -> Result<Vec<(BlobKey, BlobHeader)>, BlobError> {
        self.0.blobs.list(device, call, deadline).await
    }

    /// The digest of a policy's keys on a device in a range of placement hashes.
    ///
    /// # Errors
    /// As [`DataPlane::stat_blob`].
    pub async fn digest_blobs(
        &self,
        device: DeviceId,
        placements: RangeInclusive<u64>,
        policy: PolicyId,
        deadline: Duration,
    ) -> Result<Digest, BlobError> {
        self.0.blobs.digest(device, placements, policy, deadline).await
    }

    /// True when no failure of the node is remembered.
    #[must_use]
    pub fn node_seems_up(&self, node: NodeId) -> bool {
        self.0.blobs.node_seems_up(node)
    }
}

/// Reads rings and nodes anew whenever the copy changed.
async fn derive(
    copy: Arc<SystemCopy>,
    rings: Arc<Rings>,
    policies: Arc<KnownPolicies>,
    book: AddressBook,
    shards: Arc<ShardCaller>,
) {
    let mut changes = copy.changes();
    loop {
        shards.layout.take(&copy);
        let records = |table: &str| copy.records_stale(table, RECORDS_MAX);
        let fetch = |table: &str, key: &str| {
            let (table, key) = (table.to_owned(), key.to_owned());
            match copy.query_stale(&Query::GetRecord { table, key }) {
                Some(Ok(Found::Record(record))) => record.map(|record| record.value),
                _ => None,
            }
        };
        policies.take(&records(POLICIES_TABLE));
        rings.take_rings(
            &policies.list(),
            &records(RINGS_TABLE),
            &records(RING_STATE_TABLE),
            &fetch,
        );
        let nodes: Vec<NodeRecord> = records(NODES_TABLE)
            .iter()
            .filter_map(|(_, record)| serde_json::from_slice(&record.value).ok())
            .collect();
        rings.take_nodes(&nodes);
        for node in nodes {
            if node.removed {
                book.forget(node.node);
            } else {
                book.record(node.node, node.address);
            }
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

#[async_trait]
impl MetadataPlane for ClusterClient {
    async fn propose(
        &self,
        shard: ShardId,
        request: RequestId,
        command: Command,
        deadline: Duration,
    ) -> Result<Reply, PlaneError> {
        let reply = self.0.proposals.propose(shard, request, command, deadline).await?;
        if reply == Err(Refusal::TooOld) {
            // Under another id it might be done a second time; but the caller's next command is dated rightly.
            let _ = self.0.times.ask(shard).await;
        }
        Ok(reply)
    }

    async fn query(&self, shard: ShardId, query: Query, deadline: Duration) -> Result<Answer, PlaneError> {
        let (shards, begun) = (&self.0.shards, Instant::now());
        let mut call = QueryCall {
            shard,
            query,
            from: ReadFrom::Leader,
        };
        let local = self.0.local.as_ref().filter(|_| *self.0.votes_from.lock() <= begun);
        if let Some(vote) = local.and_then(|local| local.follower_vote(shard)) {
            call.from = ReadFrom::WithVote(vote);
            match shards.ask(shard, CallKind::Query, encode(&call), deadline).await {
                // An older node rejects the vote at once. Retry without it.
                Err(PlaneError::Unavailable { .. }) if begun.elapsed() < deadline => {
                    *self.0.votes_from.lock() = begun + VOTE_PAUSE;
                    call.from = ReadFrom::Leader;
                }
                result => return result,
            }
        }
        shards
            .ask(
                shard,
                CallKind::Query,
                encode(&call),
                deadline.saturating_sub(begun.elapsed()),
            )
            .await
    }

    fn query_system_copy(&self, query: &Query) -> Option<Answer> {
        self.0.copy.query(query)
    }

    fn key_shards(&self) -> u64 {
        self.layout().shards.count
    }

    fn date_ms(&self, shard: ShardId, own_ms: u64) -> u64 {
        self.0.times.date_ms(shard, own_ms)
    }

    async fn time_ms(&self, shard: ShardId) -> Result<u64, PlaneError> {
        self.0.times.learn(shard).await
    }

    async fn settle_system_copies(&self) {
        let until = Instant::now() + STALENESS_MAX;
        if !matches!(
            tokio::time::timeout_at(until, self.copies_applied(until)).await,
            Ok(true)
        ) {
            tokio::time::sleep_until(until).await;
        }
    }

    async fn nodes_below(&self, level: u32, deadline: Duration) -> Result<Vec<NodeId>, PlaneError> {
        match self.node_records(deadline).await {
            Ok(nodes) => Ok(below_level(&nodes, level)),
            Err(RecordError::Plane(error)) => Err(error),
            Err(error) => Err(PlaneError::Unavailable {
                shard: ShardId::SYSTEM,
                reason: error.to_string(),
            }),
        }
    }
}

#[async_trait]
impl DataPlane for ClusterClient {
    fn ring(&self, policy: PolicyId) -> Option<Arc<Ring>> {
        self.0.rings.ring(policy)
    }

    fn rings(&self, policy: PolicyId) -> Option<Arc<LiveRings>> {
        self.0.rings.live(policy)
    }

    fn policies(&self) -> Arc<PolicyList> {
        self.0.policies.list()
    }

    fn writable(&self, device: DeviceId) -> bool {
        self.0.blobs.writable(device)
    }

    fn local(&self, device: DeviceId) -> bool {
        self.0.blobs.is_local(device)
    }

    async fn put_blob(&self, device: DeviceId, blob: Blob, deadline: Duration) -> Result<(), BlobError> {
        self.0.blobs.put(device, blob, deadline).await
    }

    async fn read_blob(
        &self,
        device: DeviceId,
        key: BlobKey,
        range: Range<u32>,
        deadline: Duration,
    ) -> Result<BlobSlice, BlobError> {
        self.0.blobs.read(device, key, range, Purpose::Serve, deadline).await
    }

    async fn read_for_upkeep(
        &self,
        device: DeviceId,
        key: BlobKey,
        range: Range<u32>,
        deadline: Duration,
    ) -> Result<BlobSlice, BlobError> {
        self.0.blobs.read(device, key, range, Purpose::Upkeep, deadline).await
    }

    async fn stat_blob(
        &self,
        device: DeviceId,
        key: BlobKey,
        deadline: Duration,
    ) -> Result<Option<BlobHeader>, BlobError> {
        self.0.blobs.stat(device, key, deadline).await
    }

    async fn remove_blobs(&self, device: DeviceId, keys: Vec<BlobKey>, deadline: Duration) -> Result<(), BlobError> {
        self.0.blobs.remove(device, keys, deadline).await
    }
}
