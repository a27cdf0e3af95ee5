//! Buckets: creation, lookup, deletion in three steps, and the state that their key shard keeps for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use client::PolicyList;
use ids::{BucketId, PolicyId, ShardId};
use metadata::access::GUARDED;
use metadata::command::Command;
use metadata::model::{BucketConfig, BucketInfo, BucketState, Totals, Versioning};
use metadata::query::{Found, Query};
use metadata::reply::{Done, Refusal};

use crate::context::RequestContext;
use crate::error::StoreError;
use crate::store::{Store, unexpected};

/// How often a deletion begins anew because another one undid its first step.
const DELETION_ATTEMPTS: usize = 5;

/// A bucket as resolved for one request. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    /// What the system shard knows of it.
    pub info: Arc<BucketInfo>,
}

impl Bucket {
    /// The same bucket for whoever puts objects that another policy than its own is to keep. What is there stays as it is.
    #[must_use]
    pub fn storing_under(&self, policy: PolicyId) -> Self {
        let info = BucketInfo {
            policy,
            ..BucketInfo::clone(&self.info)
        };
        Self { info: Arc::new(info) }
    }
}

/// What CreateBucket found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Created {
    /// The bucket was made.
    New,
    /// The caller's project had it already; nothing changed.
    AlreadyOwned,
}

fn resolve(cx: &RequestContext, name: &str) -> Query {
    Query::ResolveAnyBucket {
        project: cx.project.clone(),
        name: name.into(),
    }
}

/// The bucket that was found, unless it is being deleted.
fn active(found: Found) -> Result<Bucket, StoreError> {
    match found {
        Found::Bucket(Some(info)) if info.state == BucketState::Active => Ok(Bucket { info: Arc::new(info) }),
        Found::Bucket(_) => Err(StoreError::NoSuchBucket),
        _ => Err(unexpected("ResolveBucket")),
    }
}

impl Store {
    /// Makes a bucket in the caller's project; `global` takes the global S3 name too.
    ///
    /// # Errors
    /// [`StoreError::BucketTaken`], [`StoreError::BucketBusy`] while one of that name is being deleted.
    pub async fn create_bucket(
        &self,
        cx: &RequestContext,
        name: &str,
        global: bool,
    ) -> Result<(Bucket, Created), StoreError> {
        self.create_bucket_under(cx, name, global, PolicyId::default()).await
    }

    /// As [`Self::create_bucket`]; `policy` stores the bucket's objects from now on. A bucket that is there keeps its own.
    ///
    /// # Errors
    /// As [`Self::create_bucket`]; [`StoreError::Unavailable`] for a policy without a ring.
    pub async fn create_bucket_under(
        &self,
        cx: &RequestContext,
        name: &str,
        global: bool,
        policy: PolicyId,
    ) -> Result<(Bucket, Created), StoreError> {
        let key_shards = self.inner.planes.metadata.key_shards();
        let (project, name) = (cx.project.clone(), name.to_owned());
        // Nodes from before policies know the first command only.
        let command = if policy == PolicyId::default() {
            Command::CreateBucket {
                project,
                name,
                global,
                key_shards,
            }
        } else {
            self.inner.placement(policy)?;
            Command::CreateBucketUnder {
                project,
                name,
                global,
                key_shards,
                policy,
            }
        };
        match self.propose(cx, ShardId::SYSTEM, command).await? {
            Done::Bucket { info, created } => {
                let created = if created { Created::New } else { Created::AlreadyOwned };
                Ok((Bucket { info: Arc::new(info) }, created))
            }
            _ => Err(unexpected("CreateBucket")),
        }
    }

    /// The bucket in which a service keeps its objects and records, made when it is asked for first, by whichever process
    /// comes first. `project` is the service's own.
    ///
    /// # Errors
    /// [`StoreError::BucketBusy`] while it is being deleted.
    pub async fn service_bucket(&self, cx: &RequestContext, project: &str, name: &str) -> Result<Bucket, StoreError> {
        let cx = cx.acting_for(project.to_owned());
        match self.bucket(&cx, name).await {
            // A name that the project does not have may be somebody else's global one.
            Ok(bucket) if bucket.info.project == project => Ok(bucket),
            Ok(_) | Err(StoreError::NoSuchBucket) => Ok(self.create_bucket(&cx, name, false).await?.0),
            Err(error) => Err(error),
        }
    }

    /// The policies beside the default one, as this process knows them.
    #[must_use]
    pub fn policies(&self) -> Arc<PolicyList> {
        self.inner.planes.data.policies()
    }

    /// The bucket of that name: the project's own first, then the global one. Answered from this process's copy of
    /// the system shard when that is fresh; a miss is confirmed by a linearizable read.
    ///
    /// # Errors
    /// [`StoreError::NoSuchBucket`].
    pub async fn bucket(&self, cx: &RequestContext, name: &str) -> Result<Bucket, StoreError> {
        let query = resolve(cx, name);
        if !self.inner.suspects.contains(name)
            && let Some(Ok(found)) = self.inner.planes.metadata.query_system_copy(&query)
            && let Ok(bucket) = active(found)
        {
            return Ok(bucket);
        }
        // Nodes of release 0.2 know only this query, and they have no guarded buckets.
        let unguarded = Query::ResolveBucket {
            project: cx.project.clone(),
            name: name.into(),
        };
        match self.query(cx, ShardId::SYSTEM, unguarded).await {
            Err(StoreError::InvalidState(why)) if why == GUARDED => {}
            found => return active(found?),
        }
        active(self.query(cx, ShardId::SYSTEM, query).await?)
    }

    /// As [`Self::bucket`], but a miss is believed: what this process's copy of the system shard shows is as old as the
    /// staleness bound at most.
    ///
    /// # Errors
    /// [`StoreError::NoSuchBucket`].
    pub async fn recent_bucket(&self, cx: &RequestContext, name: &str) -> Result<Bucket, StoreError> {
        match self.inner.planes.metadata.query_system_copy(&resolve(cx, name)) {
            Some(Ok(found)) if !self.inner.suspects.contains(name) => active(found),
            _ => self.bucket(cx, name).await,
        }
    }

    /// Deletes an empty bucket: marks it in the system shard, seals it in its key shard, frees its names. Once begun it
    /// runs to its end, also when the caller goes away; what a crash leaves is ended by the storage nodes.
    ///
    /// # Errors
    /// [`StoreError::BucketNotEmpty`], [`StoreError::BucketBusy`] when others delete it at the same time.
    pub async fn delete_bucket(&self, cx: &RequestContext, bucket: &Bucket) -> Result<(), StoreError> {
        self.inner.suspects.mark(&bucket.info.name);
        let (store, cx, bucket) = (self.clone(), cx.clone(), bucket.clone());
        let deleting = tokio::spawn(async move {
            store.delete_in_steps(&cx, &bucket.info).await?;
            // Bucket ids are not used again, so a record that stays does no harm.
            store.write_default_record(&cx, &bucket, None).await.ok();
            Ok(())
        });
        deleting
            .await
            .map_err(|_| StoreError::Internal("the deletion's task stopped".into()))?
    }

    /// The three steps. When the shard's answer to the seal is unknown the bucket stays as it is, being deleted: an
    /// undo could be overtaken by the seal. Repeating the steps is always safe.
    async fn delete_in_steps(&self, cx: &RequestContext, info: &BucketInfo) -> Result<(), StoreError> {
        let id = info.id;
        for _ in 0..DELETION_ATTEMPTS {
            self.propose(cx, ShardId::SYSTEM, Command::BeginDeleteBucket { id })
                .await?;
            match self.propose(cx, info.shard, Command::SealBucket { bucket: id }).await {
                Ok(_) => {}
                Err(refusal @ StoreError::BucketNotEmpty) => {
                    self.propose(cx, ShardId::SYSTEM, Command::CancelDeleteBucket { id })
                        .await?;
                    return Err(refusal);
                }
                Err(error) => return Err(error),
            }
            match self
                .propose(cx, ShardId::SYSTEM, Command::FinishDeleteBucket { id })
                .await
            {
                Ok(_) => return Ok(()),
                // Another deletion found the bucket not empty and undid the first step after our seal: once more.
                Err(StoreError::InvalidState(_)) => {}
                Err(error) => return Err(error),
            }
        }
        self.propose(cx, info.shard, Command::UnsealBucket { bucket: id })
            .await?;
        Err(StoreError::BucketBusy)
    }

    /// A page of the buckets of all projects by id, and whether there are more.
    ///
    /// # Errors
    /// When the system shard is not available.
    pub async fn all_buckets(
        &self,
        cx: &RequestContext,
        after: Option<BucketId>,
        limit: usize,
    ) -> Result<(Vec<BucketInfo>, bool), StoreError> {
        match self
            .query(cx, ShardId::SYSTEM, Query::AllBuckets { after, limit })
            .await?
        {
            Found::Buckets { buckets, more } => Ok((buckets, more)),
            _ => Err(unexpected("AllBuckets")),
        }
    }

    /// A page of the project's buckets by name, and whether there are more.
    ///
    /// # Errors
    /// When the system shard is not available.
    pub async fn list_buckets(
        &self,
        cx: &RequestContext,
        after: Option<String>,
        prefix: String,
        limit: usize,
    ) -> Result<(Vec<BucketInfo>, bool), StoreError> {
        let query = Query::ListBuckets {
            project: cx.project.clone(),
            after,
            prefix,
            limit,
        };
        match self.query(cx, ShardId::SYSTEM, query).await? {
            Found::Buckets { buckets, more } => Ok((buckets, more)),
            _ => Err(unexpected("ListBuckets")),
        }
    }

    /// The bucket's configuration and exact totals.
    ///
    /// # Errors
    /// [`StoreError::NoSuchBucket`] when it is being deleted.
    pub async fn bucket_state(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
    ) -> Result<(BucketConfig, Totals), StoreError> {
        match self
            .query(cx, bucket.info.shard, Query::Bucket { bucket: bucket.info.id })
            .await?
        {
            Found::BucketState { config, .. } if config.sealed => Err(self.refused(bucket, Refusal::NoSuchBucket)),
            Found::BucketState { config, totals } => Ok((config, totals)),
            _ => Err(unexpected("Bucket")),
        }
    }

    /// The totals of many buckets, in their order: one query for each shard they live in, not one for each bucket.
    ///
    /// # Errors
    /// When a shard is not available.
    pub async fn totals(&self, cx: &RequestContext, buckets: &[BucketInfo]) -> Result<Vec<Totals>, StoreError> {
        let read = |found| match found {
            Found::Totals(totals) => Ok(totals),
            _ => Err(unexpected("Totals")),
        };
        self.query_buckets(cx, buckets, |buckets| Query::Totals { buckets }, read)
            .await
    }

    /// One value for each bucket, in their order, from one query for each shard and page.
    pub(crate) async fn query_buckets<T: Clone + Default>(
        &self,
        cx: &RequestContext,
        buckets: &[BucketInfo],
        query: fn(Vec<BucketId>) -> Query,
        read: fn(Found) -> Result<Vec<T>, StoreError>,
    ) -> Result<Vec<T>, StoreError> {
        let mut shards: BTreeMap<ShardId, Vec<usize>> = BTreeMap::new();
        for (at, info) in buckets.iter().enumerate() {
            shards.entry(info.shard).or_default().push(at);
        }
        let mut values = vec![T::default(); buckets.len()];
        for (shard, places) in shards {
            for places in places.chunks(metadata::PAGE_MAX) {
                let ids = places.iter().map(|at| buckets[*at].id).collect();
                let found = read(self.query(cx, shard, query(ids)).await?)?;
                for (at, found) in places.iter().zip(found) {
                    values[*at] = found;
                }
            }
        }
        Ok(values)
    }

    /// Sets the versioning state.
    ///
    /// # Errors
    /// [`StoreError::InvalidState`] for `Off` once versioning was on.
    pub async fn set_versioning(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        versioning: Versioning,
    ) -> Result<(), StoreError> {
        let command = Command::SetVersioning {
            bucket: bucket.info.id,
            versioning,
        };
        self.change(cx, bucket, command).await.map(drop)
    }

    /// Sets or removes one of the bucket's documents (`tagging`, `cors` …).
    ///
    /// # Errors
    /// [`StoreError::NoSuchBucket`] when it is being deleted.
    pub async fn set_document(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        name: &str,
        document: Option<Bytes>,
    ) -> Result<(), StoreError> {
        let command = Command::SetDocument {
            bucket: bucket.info.id,
            name: name.into(),
            document,
        };
        self.change(cx, bucket, command).await.map(drop)
    }

    /// Sets or removes one of the bucket's documents if it still is `expect`.
    ///
    /// # Errors
    /// [`StoreError::PreconditionFailed`] when it is not; [`StoreError::NoSuchBucket`] when it is being deleted.
    pub async fn swap_document(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        name: &str,
        expect: Option<Bytes>,
        document: Option<Bytes>,
    ) -> Result<(), StoreError> {
        let command = Command::SwapDocument {
            bucket: bucket.info.id,
            name: name.into(),
            expect,
            document,
        };
        self.change(cx, bucket, command).await.map(drop)
    }
}
