//! The handle to the cluster, and its two kinds of request to the metadata plane: commands and queries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use client::Planes;
use client::erasure::Code;
use clock::{Rng, WallClock};
use ids::{PolicyId, ShardId};
use metadata::command::Command;
use metadata::model::VersionSelector;
use metadata::query::{Found, Query};
use metadata::reply::{Done, Refusal};
use parking_lot::Mutex;

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::error::StoreError;
use crate::findings::Findings;
use crate::hashing::HashThreads;
use crate::lifecycle::RulesCache;
use crate::lock::UpgradedShards;
use crate::options::StoreOptions;
use crate::placement::Placement;
use crate::pool::{BytePool, Share};
use crate::read_buffer::SentWhole;
use crate::sums::Sums;
use crate::suspects::Suspects;
use crate::unfinished::Removals;
use crate::upload_buffers::UploadBuffers;

/// The door to the cluster. Cloning costs one reference count.
#[derive(Clone)]
pub struct Store {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) planes: Planes,
    pub(crate) clock: Arc<dyn WallClock>,
    pub(crate) rng: Arc<dyn Rng>,
    pub(crate) options: StoreOptions,
    pub(crate) buffers: UploadBuffers,
    pub(crate) laggard_pool: BytePool,
    pub(crate) read_pool: BytePool,
    pub(crate) sent_whole: SentWhole,
    document_pool: BytePool,
    pub(crate) hash_threads: HashThreads,
    pub(crate) removals: Removals,
    pub(crate) findings: Findings,
    pub(crate) suspects: Suspects,
    /// Set when every node was seen to know records of buckets.
    pub(crate) records_known: AtomicBool,
    /// Set when shards were seen to hold buckets to their quotas.
    pub(crate) quotas_kept: AtomicBool,
    pub(crate) upgraded: UpgradedShards,
    pub(crate) rules: Mutex<RulesCache>,
    pub(crate) sums: Sums,
    placements: Mutex<BTreeMap<PolicyId, Arc<Placement>>>,
}

impl Store {
    /// A store over the two planes.
    #[must_use]
    pub fn new(planes: Planes, clock: Arc<dyn WallClock>, rng: Arc<dyn Rng>, options: StoreOptions) -> Self {
        let inner = Inner {
            buffers: UploadBuffers::new(&options),
            laggard_pool: BytePool::new("laggard", options.laggard_pool_bytes),
            read_pool: BytePool::new("read", options.read_pool_bytes),
            sent_whole: SentWhole::new(options.read_pool_bytes),
            document_pool: BytePool::new("document", options.document_pool_bytes),
            hash_threads: HashThreads::new(),
            removals: Removals::new(),
            findings: Findings::new(planes.clone(), clock.clone(), rng.clone()),
            suspects: Suspects::new(options.staleness_bound),
            records_known: AtomicBool::new(false),
            quotas_kept: AtomicBool::new(false),
            upgraded: Mutex::default(),
            rules: Mutex::default(),
            sums: Sums::default(),
            placements: Mutex::default(),
            planes,
            clock,
            rng,
            options,
        };
        Self { inner: Arc::new(inner) }
    }

    /// The settings it was made with.
    #[must_use]
    pub fn options(&self) -> &StoreOptions {
        &self.inner.options
    }

    /// Memory for a document or list that a request holds whole (MEM-1). It is empty, and grows as that is read.
    #[must_use]
    pub fn document_memory(&self, project: &str) -> Share {
        self.inner.document_pool.empty_share(project)
    }

    /// What time it is where a bucket lives, in milliseconds since the Unix epoch: no single clock moves it, so it is what
    /// decides about anything that cannot be taken back. It may be behind by a minute or two.
    ///
    /// # Errors
    /// When the bucket's shard does not answer.
    pub async fn time_ms(&self, bucket: &Bucket) -> Result<u64, StoreError> {
        Ok(self.inner.planes.metadata.time_ms(bucket.info.shard).await?)
    }

    /// As [`Self::time_ms`], where records live.
    ///
    /// # Errors
    /// When the system shard does not answer.
    pub async fn records_time_ms(&self) -> Result<u64, StoreError> {
        Ok(self.inner.planes.metadata.time_ms(ShardId::SYSTEM).await?)
    }

    /// Has `command` executed exactly once.
    pub(crate) async fn propose(
        &self,
        cx: &RequestContext,
        shard: ShardId,
        command: Command,
    ) -> Result<Done, StoreError> {
        let request = self.next_command(cx, shard);
        let reply = self
            .inner
            .planes
            .metadata
            .propose(shard, request, command, cx.deadline)
            .await?;
        Ok(reply?)
    }

    /// Has `command` executed by the bucket's shard.
    pub(crate) async fn change(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        command: Command,
    ) -> Result<Done, StoreError> {
        if let Some((named, VersionSelector::Foreign(_))) = command.named_version() {
            Box::pin(self.check_version_id(cx, bucket.info.shard, named)).await?;
        }
        let request = self.next_command(cx, bucket.info.shard);
        let reply = self
            .inner
            .planes
            .metadata
            .propose(bucket.info.shard, request, command, cx.deadline)
            .await?;
        reply.map_err(|refusal| self.refused(bucket, refusal))
    }

    /// A linearizable read of the bucket's shard.
    pub(crate) async fn ask_bucket(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        query: Query,
    ) -> Result<Found, StoreError> {
        let answer = self
            .inner
            .planes
            .metadata
            .query(bucket.info.shard, query, cx.deadline)
            .await?;
        answer.map_err(|refusal| self.refused(bucket, refusal))
    }

    /// A refusal of the bucket's shard. One that does not know the bucket shows that it was resolved from an old copy.
    pub(crate) fn refused(&self, bucket: &Bucket, refusal: Refusal) -> StoreError {
        if refusal == Refusal::NoSuchBucket {
            self.inner.suspects.mark(&bucket.info.name);
        }
        refusal.into()
    }

    /// A linearizable read.
    pub(crate) async fn query(&self, cx: &RequestContext, shard: ShardId, query: Query) -> Result<Found, StoreError> {
        Ok(self.inner.planes.metadata.query(shard, query, cx.deadline).await??)
    }
}

impl Inner {
    /// The code of a policy that keeps fragments; none while its rings are not known.
    pub(crate) fn code(&self, policy: PolicyId) -> Option<Code> {
        self.placement(policy).ok().and_then(|placement| placement.code())
    }

    /// The live rings of a policy.
    pub(crate) fn placement(&self, policy: PolicyId) -> Result<Arc<Placement>, StoreError> {
        let live = self.planes.data.rings(policy);
        let live = live.ok_or_else(|| StoreError::Unavailable(format!("no ring for policy {}", policy.0)))?;
        let mut placements = self.placements.lock();
        if let Some(placement) = placements.get(&policy).filter(|placement| placement.is_of(&live)) {
            return Ok(placement.clone());
        }
        let placement = Arc::new(Placement::new(live));
        placements.insert(policy, placement.clone());
        Ok(placement)
    }
}

/// The answer of a shard to another question than the one asked.
pub(crate) fn unexpected(what: &str) -> StoreError {
    StoreError::Internal(format!("the shard's response to {what} has the wrong type"))
}
