//! Usage totals for quota checks. Each is computed once for all the writes that wait for it.
//!
//! A total must scan the project's buckets or a bucket's incomplete uploads, and every write needs one. It has to include what
//! was stored when the write started, so any computation that starts later will do. Only one computation of a total therefore
//! runs at a time, however many clients write.

use std::collections::HashMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::future::try_join_all;
use ids::{BucketId, MultipartId, PolicyId};
use metadata::PARTS_MAX;
use metadata::model::{BucketInfo, BucketState, ProjectId, Totals};
use metadata::query::{Found, ListUploads, Query};

use crate::context::RequestContext;
use crate::error::StoreError;
use crate::store::{Store, unexpected};

/// Buckets asked for in one round while those of a project are listed.
const BUCKETS_PAGE: usize = 1000;
/// Buckets whose unfinished uploads are added up at the same time.
const BUCKETS_AT_ONCE: usize = 16;
/// Uploads asked for in one round while those of a bucket are listed.
const UPLOADS_PAGE: usize = 1000;
/// Uploads of one bucket whose parts are added up at the same time.
const UPLOADS_AT_ONCE: usize = 8;

/// What is added up.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Of {
    /// The objects of a project; of its buckets under one policy, if one is named.
    Project(ProjectId, Option<PolicyId>),
    /// The same, and the parts of its unfinished uploads.
    ProjectWithParts(ProjectId, Option<PolicyId>),
    /// The parts of a bucket's unfinished uploads alone.
    PartsIn(BucketId),
}

/// The sums that are waited for.
#[derive(Debug, Default)]
pub(crate) struct Sums {
    /// Counts what happens, so that it says what came first.
    now: AtomicU64,
    /// As many as there are writes that wait.
    latest: parking_lot::Mutex<HashMap<Of, Arc<Latest>>>,
}

/// Whoever holds it makes the next sum, or finds that the one before did it for them.
type Latest = tokio::sync::Mutex<Option<Sum>>;

#[derive(Debug)]
struct Sum {
    begun: u64,
    found: Result<Totals, StoreError>,
}

impl Sums {
    /// A sum that begins after this call; `make` makes it, unless somebody else does.
    pub(crate) async fn get(
        &self,
        of: Of,
        make: impl Future<Output = Result<Totals, StoreError>>,
    ) -> Result<Totals, StoreError> {
        let asked = self.tick();
        let turn = self.latest(of);
        let mut latest = turn.lock().await;
        if let Some(sum) = latest.as_ref().filter(|sum| sum.begun > asked) {
            return sum.found.clone();
        }
        let begun = self.tick();
        let found = make.await;
        *latest = Some(Sum {
            begun,
            found: found.clone(),
        });
        found
    }

    fn tick(&self) -> u64 {
        self.now.fetch_add(1, Ordering::SeqCst)
    }

    fn latest(&self, of: Of) -> Arc<Latest> {
        let mut sums = self.latest.lock();
        // A sum that nobody waits for is of no use to those who come later.
        sums.retain(|_, latest| Arc::strong_count(latest) > 1);
        sums.entry(of).or_default().clone()
    }
}

impl Store {
    /// What the objects in the buckets of the project come to that `cx` acts for: in all, or in those under one policy.
    pub(crate) async fn project_totals(
        &self,
        cx: &RequestContext,
        policy: Option<PolicyId>,
    ) -> Result<Totals, StoreError> {
        let of = Of::Project(cx.project.clone(), policy);
        let make = async { Ok(self.sum_objects(cx, policy).await?.0) };
        self.inner.sums.get(of, make).await
    }

    /// The same with the parts of unfinished uploads.
    pub(crate) async fn project_totals_with_parts(
        &self,
        cx: &RequestContext,
        policy: Option<PolicyId>,
    ) -> Result<Totals, StoreError> {
        let of = Of::ProjectWithParts(cx.project.clone(), policy);
        let make = async {
            let (mut sum, with_uploads) = self.sum_objects(cx, policy).await?;
            // The parts after the objects. Those that become an object meanwhile are missed, and never counted twice.
            for some in with_uploads.chunks(BUCKETS_AT_ONCE) {
                let parts = try_join_all(some.iter().map(|bucket| self.sum_parts_under(cx, bucket, policy))).await?;
                sum.bytes += parts.iter().sum::<u64>();
            }
            Ok(sum)
        };
        self.inner.sums.get(of, make).await
    }

    /// What the parts of a bucket's unfinished uploads come to.
    pub(crate) async fn parts_bytes(&self, cx: &RequestContext, bucket: &BucketInfo) -> Result<u64, StoreError> {
        let make = async {
            let bytes = self.sum_parts(cx, bucket).await?;
            Ok(Totals {
                bytes,
                ..Totals::default()
            })
        };
        Ok(self.inner.sums.get(Of::PartsIn(bucket.id), make).await?.bytes)
    }

    /// What a project's objects come to, and which of its buckets have unfinished uploads under any policy.
    async fn sum_objects(
        &self,
        cx: &RequestContext,
        policy: Option<PolicyId>,
    ) -> Result<(Totals, Vec<BucketInfo>), StoreError> {
        let (mut active, mut after) = (Vec::new(), None);
        loop {
            let (buckets, more) = self.list_buckets(cx, after, String::new(), BUCKETS_PAGE).await?;
            after = buckets.last().filter(|_| more).map(|info| info.name.clone());
            active.extend(buckets.into_iter().filter(|info| info.state == BucketState::Active));
            if after.is_none() {
                break;
            }
        }
        // All at once: each shard is asked once, not once for each page.
        let (mut sum, mut with_uploads) = (Totals::default(), Vec::new());
        let totals = self.class_totals(cx, &active).await?;
        for (info, tiers) in active.into_iter().zip(totals) {
            for (_, totals) in tiers
                .iter()
                .filter(|(tier, _)| policy.is_none_or(|policy| tier.policy == policy))
            {
                sum.bytes += totals.bytes;
                sum.noncurrent_bytes += totals.noncurrent_bytes;
                sum.objects += totals.objects;
            }
            if tiers.values().any(|totals| totals.uploads > 0) {
                with_uploads.push(info);
            }
        }
        Ok((sum, with_uploads))
    }

    /// Parts are stored under the policy of their upload's class, but a shard only adds up those of a whole bucket.
    async fn sum_parts_under(
        &self,
        cx: &RequestContext,
        info: &BucketInfo,
        policy: Option<PolicyId>,
    ) -> Result<u64, StoreError> {
        let Some(policy) = policy else {
            return self.sum_parts(cx, info).await;
        };
        if !self.ever_had_classes(cx).await? {
            return if info.policy == policy {
                self.sum_parts(cx, info).await
            } else {
                Ok(0)
            };
        }
        let (uploads, has_others) = self.uploads_under(cx, info, policy).await?;
        if !has_others && !uploads.is_empty() {
            return self.sum_parts(cx, info).await;
        }
        let mut sum = 0;
        for some in uploads.chunks(UPLOADS_AT_ONCE) {
            let parts = try_join_all(some.iter().map(|upload| self.sum_upload(cx, info, *upload))).await?;
            sum += parts.iter().sum::<u64>();
        }
        Ok(sum)
    }

    /// A bucket's unfinished uploads under a policy, and whether it has others.
    async fn uploads_under(
        &self,
        cx: &RequestContext,
        info: &BucketInfo,
        policy: PolicyId,
    ) -> Result<(Vec<MultipartId>, bool), StoreError> {
        let (mut uploads, mut has_others) = (Vec::new(), false);
        let mut list = ListUploads {
            bucket: info.id,
            limit: UPLOADS_PAGE,
            ..ListUploads::default()
        };
        loop {
            let page = match self.query(cx, info.shard, Query::ListUploads(list.clone())).await {
                Ok(Found::Uploads(page)) => page,
                Ok(_) => return Err(unexpected("ListUploads")),
                Err(StoreError::NoSuchBucket) => return Ok((Vec::new(), false)),
                Err(error) => return Err(error),
            };
            for (key, upload) in page.entries {
                if upload.extensions.tier().map_or(info.policy, |tier| tier.policy) == policy {
                    uploads.push(upload.id);
                } else {
                    has_others = true;
                }
                (list.after, list.after_upload) = (Some(key), Some(upload.id));
            }
            if !page.more {
                return Ok((uploads, has_others));
            }
        }
    }

    async fn sum_upload(&self, cx: &RequestContext, info: &BucketInfo, upload: MultipartId) -> Result<u64, StoreError> {
        let (after, limit) = (0, usize::from(PARTS_MAX));
        match self
            .query(cx, info.shard, Query::Parts { upload, after, limit })
            .await?
        {
            Found::Parts(parts) => Ok(parts.iter().map(|part| part.size()).sum()),
            _ => Err(unexpected("Parts")),
        }
    }

    async fn sum_parts(&self, cx: &RequestContext, info: &BucketInfo) -> Result<u64, StoreError> {
        let (mut sum, mut after) = (0, None);
        loop {
            let query = Query::PartsBytes { bucket: info.id, after };
            let Found::PartsBytes { bytes, last } = self.query(cx, info.shard, query).await? else {
                return Err(unexpected("PartsBytes"));
            };
            sum += bytes;
            after = last;
            if after.is_none() {
                return Ok(sum);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    #[tokio::test]
    async fn writes_that_wait_share_a_sum_that_began_after_them() {
        let (sums, made) = (Sums::default(), AtomicU64::new(0));
        let get = |project: &'static str| {
            sums.get(Of::Project(project.to_owned(), None), async {
                let objects = made.fetch_add(1, Ordering::SeqCst);
                tokio::task::yield_now().await;
                Ok(Totals {
                    objects,
                    ..Totals::default()
                })
            })
        };
        assert!(join_all((0..100).map(|_| get("p"))).await.iter().all(Result::is_ok));
        assert_eq!(
            made.load(Ordering::SeqCst),
            2,
            "one under way, and one for all that came meanwhile"
        );
        let later = get("p").await.unwrap();
        assert_eq!(later.objects, 2, "what was stored since counts");
        get("q").await.unwrap();
        assert_eq!(sums.latest.lock().len(), 1, "nobody waits for the other one");
    }
}
