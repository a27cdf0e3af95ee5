//! The commands and queries for the queues of replicas and events; see [`metadata::outbox`].

use futures::future::join_all;
use ids::{Seq, ShardId};
use metadata::RELEASE_0_4_SINCE;
use metadata::codec::encode_row;
use metadata::command::Command;
use metadata::extensions::Extensions;
use metadata::outbox::{
    BucketName, Entry, EventKind, Notification, NotificationRule, Queue, QueueId, QueueStep, Replication,
    ReplicationRule,
};
use metadata::query::{Found, Query};
use metadata::reply::Done;

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::error::StoreError;
use crate::store::{Store, unexpected};

impl Bucket {
    fn full_name(&self) -> BucketName {
        BucketName {
            project: self.info.project.clone(),
            name: self.info.name.clone(),
        }
    }
}

impl Store {
    /// Replaces a bucket's replication rules. Call [`Self::date_versions`] first.
    ///
    /// # Errors
    /// [`StoreError::InvalidState`] unless versioning is enabled.
    pub async fn set_replication(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        role: String,
        rules: Vec<ReplicationRule>,
    ) -> Result<(), StoreError> {
        let document = (!rules.is_empty()).then(|| {
            encode_row(&Replication {
                bucket: bucket.full_name(),
                role,
                rules,
            })
        });
        self.set_document(cx, bucket, Replication::DOCUMENT, document).await
    }

    /// Replaces a bucket's notification rules.
    ///
    /// # Errors
    /// [`StoreError::NotUpgraded`].
    pub async fn set_notification(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        rules: Vec<NotificationRule>,
    ) -> Result<(), StoreError> {
        if !rules.is_empty() {
            self.check_applies(cx, bucket.info.shard, RELEASE_0_4_SINCE).await?;
        }
        let document = (!rules.is_empty()).then(|| {
            encode_row(&Notification {
                bucket: bucket.full_name(),
                rules,
            })
        });
        self.set_document(cx, bucket, Notification::DOCUMENT, document).await
    }

    /// Names the event of a write that reaches its shard as a PUT, if the shard has events.
    ///
    /// # Errors
    /// When the shard is not available.
    pub async fn with_cause(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        extensions: Extensions,
        cause: EventKind,
    ) -> Result<Extensions, StoreError> {
        let has_events = Box::pin(self.applies(cx, bucket.info.shard, RELEASE_0_4_SINCE)).await?;
        Ok(extensions.with_cause(has_events.then_some(cause)))
    }

    /// The queues of each shard: all, or those that have work.
    pub async fn queues(&self, cx: &RequestContext, with_work: bool) -> Vec<(ShardId, Result<Vec<Queue>, StoreError>)> {
        let shards = (1..=self.inner.planes.metadata.key_shards()).map(ShardId);
        join_all(shards.map(|shard| async move { (shard, self.queues_in(cx, shard, with_work).await) })).await
    }

    async fn queues_in(&self, cx: &RequestContext, shard: ShardId, with_work: bool) -> Result<Vec<Queue>, StoreError> {
        let (mut all, mut after) = (Vec::new(), None);
        let mut more = self.applies(cx, shard, RELEASE_0_4_SINCE).await?;
        while more {
            let Found::Queues((page, last)) = self.query(cx, shard, Query::Queues { after, with_work }).await? else {
                return Err(unexpected("Queues"));
            };
            all.extend(page);
            (after, more) = (last, last.is_some());
        }
        Ok(all)
    }

    /// A queue's entries from a number on.
    ///
    /// # Errors
    /// When the shard is not available.
    pub async fn queued(
        &self,
        cx: &RequestContext,
        shard: ShardId,
        queue: QueueId,
        from: Seq,
        limit: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        match self.query(cx, shard, Query::Queued { queue, from, limit }).await? {
            Found::Queued(entries) => Ok(entries),
            _ => Err(unexpected("Queued")),
        }
    }

    /// Returns whether the queue still has work.
    ///
    /// # Errors
    /// [`StoreError::PreconditionFailed`] if the queue is gone, or another worker has it.
    pub async fn step_queue(
        &self,
        cx: &RequestContext,
        shard: ShardId,
        queue: QueueId,
        step: QueueStep,
    ) -> Result<bool, StoreError> {
        match self.propose(cx, shard, Command::Queue(queue, step)).await? {
            Done::Queue { has_work } => Ok(has_work),
            _ => Err(unexpected("Queue")),
        }
    }
}
