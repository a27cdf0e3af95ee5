//! Enforces bucket and project quotas.
//!
//! ```text
//! a bucket    enforced by its shard, atomically with the write; also checked here before a long body is read, so that the
//!             client does not upload it only to be refused
//! a project   enforced only here, before the body, because its buckets are in many shards. A quota covers all of them, or
//!             those under one storage policy
//! ```
//! So concurrent writes may together exceed a project's quota by their own size, but never a bucket's quota.
//!
//! A new multipart upload and each of its parts are also checked here. For them, the parts of all incomplete uploads count in
//! addition to the objects, because a shard only sums the parts of one upload, and the number of uploads is unlimited. When an
//! upload is completed or an object is put, only objects count, so abandoned parts never block an object.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ids::{MultipartId, PolicyId, ShardId};
use metadata::command::Condition;
use metadata::model::{Totals, VersionSelector};
use metadata::query::{Found, Query};
use metadata::{QUOTAS_HOLD_SINCE, Quota};

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::error::{Class, StoreError};
use crate::store::{Store, unexpected};

/// What a project's quota is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope<'a> {
    /// All its buckets.
    Project,
    /// Those under the first storage policy, which has no name here.
    FirstPolicy,
    /// Those under the policy of this name.
    Policy(&'a str),
}

/// Reads the quota that a record tells.
pub type ReadQuota = dyn Fn(&[u8], Scope<'_>) -> Quota + Send + Sync;

/// Where it is said how much each project may hold: a table of small records by project, and how a record is read.
#[derive(Clone)]
pub struct ProjectQuotas {
    /// The table.
    pub table: &'static str,
    /// What a record says.
    pub read: Arc<ReadQuota>,
}

impl fmt::Debug for ProjectQuotas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProjectQuotas").field("table", &self.table).finish()
    }
}

/// What comes in parts.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Coming<'a> {
    /// A new upload of an object with this key.
    Upload(&'a [u8]),
    /// The part of an upload with this number.
    Part(MultipartId, u16),
}

impl Store {
    /// True when shards hold buckets to their quotas. During an upgrade they do not yet, since replicas of the release
    /// before decide as they always did.
    ///
    /// # Errors
    /// When the system shard does not say: nobody leads it, or a node of a release that does not know the question.
    pub async fn keeps_quotas(&self, cx: &RequestContext) -> Result<bool, StoreError> {
        if self.is_known_to_keep_quotas() {
            return Ok(true);
        }
        match self.query(cx, ShardId::SYSTEM, Query::ApplyVersion).await? {
            Found::ApplyVersion(version) => Ok(version >= QUOTAS_HOLD_SINCE),
            _ => Err(unexpected("ApplyVersion")),
        }
    }

    /// The same as this process has heard of it, which may be a moment late. Nobody is asked.
    pub(crate) fn is_known_to_keep_quotas(&self) -> bool {
        let known = &self.inner.quotas_kept;
        if !known.load(Ordering::Relaxed) {
            let heard = self.inner.planes.metadata.query_system_copy(&Query::ApplyVersion);
            let kept = matches!(heard, Some(Ok(Found::ApplyVersion(version))) if version >= QUOTAS_HOLD_SINCE);
            known.fetch_or(kept, Ordering::Relaxed);
        }
        known.load(Ordering::Relaxed)
    }

    /// What is expected where a write only moves what was stored already: no quota stands in its way.
    pub async fn moving(&self, cx: &RequestContext) -> Condition {
        match self.keeps_quotas(cx).await {
            Ok(true) => Condition::Moved,
            Ok(false) | Err(_) => Condition::Always,
        }
    }

    /// Refuses an object that may not be held, and answers how many bytes there is room for.
    pub(crate) async fn room(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: &[u8],
        condition: &Condition,
        declared: Option<u64>,
    ) -> Result<u64, StoreError> {
        if *condition == Condition::Moved {
            return Ok(u64::MAX);
        }
        let of_project = self.project_room(cx, bucket, Some(key), declared.unwrap_or(0)).await?;
        let of_bucket = self.bucket_room(cx, bucket, key, declared).await?;
        Ok(of_project.min(of_bucket))
    }

    /// As [`Self::room`], for an upload or a part of one, which other unfinished parts may leave no room.
    pub(crate) async fn room_beside_parts(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        coming: Coming<'_>,
        bytes: u64,
    ) -> Result<u64, StoreError> {
        let key = match coming {
            Coming::Upload(key) => Some(key),
            Coming::Part(..) => None,
        };
        if !self.is_known_to_keep_quotas() {
            // Nodes of the release before cannot be asked what parts come to.
            return self.project_room(cx, bucket, key, bytes).await;
        }
        let limits = self.limits_with_parts(cx, bucket).await?;
        let replaced = match coming {
            Coming::Part(upload, number) if !limits.is_empty() => self.part_bytes(cx, bucket, upload, number).await?,
            Coming::Upload(_) | Coming::Part(..) => 0,
        };
        let mut room = u64::MAX;
        for (quota, mut used) in limits {
            // The last part that fits may come again: its client did not hear that it was stored.
            used.bytes = used.bytes.saturating_sub(replaced);
            room = room.min(self.judge(cx, bucket, key, (quota, used), bytes).await?);
        }
        Ok(room)
    }

    /// The quotas of the project and of the bucket, if there are any, and what each holds with all unfinished parts.
    async fn limits_with_parts(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
    ) -> Result<Vec<(Quota, Totals)>, StoreError> {
        let mut limits = Vec::new();
        let of_project = self.project_quotas(cx, bucket).await?;
        let theirs = cx.acting_for(bucket.info.project.clone());
        for (policy, quota) in of_project {
            limits.push((quota, self.project_totals_with_parts(&theirs, policy).await?));
        }
        let (config, mut used) = self.bucket_state(cx, bucket).await?;
        let of_bucket = Quota::of(&config);
        if of_bucket != Quota::default() {
            if used.uploads > 0 {
                used.bytes += self.parts_bytes(cx, &bucket.info).await?;
            }
            limits.push((of_bucket, used));
        }
        Ok(limits)
    }

    /// The length of a part that is there already.
    async fn part_bytes(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        upload: MultipartId,
        number: u16,
    ) -> Result<u64, StoreError> {
        let (next, _) = self.parts_page(cx, bucket, upload, number.saturating_sub(1), 1).await?;
        let part = next.first().filter(|part| part.number == number);
        Ok(part.map_or(0, |part| part.size()))
    }

    /// What the bucket's project may hold, if that is limited: in all its buckets, and in those under the bucket's policy.
    pub(crate) async fn project_quotas(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
    ) -> Result<Vec<(Option<PolicyId>, Quota)>, StoreError> {
        let Some(quotas) = &self.inner.options.project_quotas else {
            return Ok(Vec::new());
        };
        let Some(record) = self.recent_record(cx, quotas.table, &bucket.info.project).await? else {
            return Ok(Vec::new());
        };
        let (policy, known) = (bucket.info.policy, self.policies());
        let named = known.get(policy).filter(|_| policy != PolicyId::default());
        let scope = named.map_or(Scope::FirstPolicy, |policy| Scope::Policy(&policy.name));
        let limits = [
            (None, (quotas.read)(&record.value, Scope::Project)),
            (Some(policy), (quotas.read)(&record.value, scope)),
        ];
        Ok(limits
            .into_iter()
            .filter(|(_, quota)| *quota != Quota::default())
            .collect())
    }

    /// Refuses `bytes` more than the project may hold, and answers how many there is room for. Without a key they take the
    /// place of an object, or of none.
    ///
    /// # Errors
    /// [`StoreError::QuotaExceeded`]; or the cluster does not answer.
    pub async fn project_room(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Option<&[u8]>,
        bytes: u64,
    ) -> Result<u64, StoreError> {
        let theirs = cx.acting_for(bucket.info.project.clone());
        let mut room = u64::MAX;
        for (policy, quota) in self.project_quotas(cx, bucket).await? {
            let used = self.project_totals(&theirs, policy).await?;
            room = room.min(self.judge(cx, bucket, key, (quota, used), bytes).await?);
        }
        Ok(room)
    }

    /// Refuses early what the bucket's shard would refuse. What fits into one chunk is not worth the question, and no body
    /// waits for the system shard.
    async fn bucket_room(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: &[u8],
        declared: Option<u64>,
    ) -> Result<u64, StoreError> {
        let short = declared.is_some_and(|bytes| bytes <= u64::from(self.inner.options.chunk_bytes));
        if short || !self.is_known_to_keep_quotas() {
            return Ok(u64::MAX);
        }
        let (config, used) = self.bucket_state(cx, bucket).await?;
        let limit = (Quota::of(&config), used);
        self.judge(cx, bucket, Some(key), limit, declared.unwrap_or(0)).await
    }

    async fn judge(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Option<&[u8]>,
        (quota, used): (Quota, Totals),
        bytes: u64,
    ) -> Result<u64, StoreError> {
        let replaces = match key {
            Some(key) if quota.is_full(&used) => self.has_object(cx, bucket, key).await?,
            Some(_) => false,
            None => true,
        };
        match quota.allows(&used, replaces, bytes) {
            true => Ok(quota.room(&used)),
            false => Err(StoreError::QuotaExceeded),
        }
    }

    async fn has_object(&self, cx: &RequestContext, bucket: &Bucket, key: &[u8]) -> Result<bool, StoreError> {
        match self.object(cx, bucket, key, VersionSelector::Latest).await {
            Ok(_) => Ok(true),
            Err(error) if error.class() == Class::Absent => Ok(false),
            Err(error) => Err(error),
        }
    }
}
