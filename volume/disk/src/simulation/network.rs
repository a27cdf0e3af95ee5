//! A process's connection to the shards: it delays, loses and reorders requests and responses.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use client::{MetadataPlane, PlaneError};
use clock::{Rng, SeededRng};
use metadata::command::Command;
use metadata::query::{Answer, Query};
use metadata::reply::Reply;
use store::testing::MemoryMetadata;
use store::{RequestId, ShardId};

use crate::names;

/// No command is applied later than this.
pub(super) const LATE_MS_MAX: u64 = 400;

#[derive(Clone)]
pub(super) struct Random(pub(super) Arc<SeededRng>);

impl Random {
    pub(super) fn below(&self, bound: u64) -> u64 {
        self.0.u64() % bound
    }

    pub(super) fn one_in(&self, times: u64) -> bool {
        self.below(times) == 0
    }

    pub(super) async fn wait(&self, ms_max: u64) {
        tokio::time::sleep(Duration::from_millis(self.below(ms_max))).await;
    }
}

pub(super) struct Network {
    pub(super) shards: Arc<MemoryMetadata>,
    pub(super) random: Random,
    /// A crashed process sends and receives nothing, but what it has sent still arrives.
    pub(super) crashed: AtomicBool,
}

fn lost(shard: ShardId) -> PlaneError {
    let reason = "simulated".into();
    PlaneError::Unavailable { shard, reason }
}

/// Whether maintenance changes the map. Such commits are slow here, so that writers often overtake them.
fn is_page_edit(command: &Command) -> bool {
    let Command::ChangeRecords { changes, .. } = command else {
        return false;
    };
    let has = |kind| changes.iter().any(|change| change.name()[0] == kind);
    has(names::LEASE) && has(names::PAGE)
}

impl Network {
    /// Some messages take as long as a whole pass of maintenance.
    async fn travel(&self, shard: ShardId) -> Result<(), PlaneError> {
        let crashed = self.crashed.load(Ordering::Relaxed);
        self.random.wait(if self.random.one_in(100) { 300 } else { 3 }).await;
        if crashed || self.random.one_in(200) {
            return Err(lost(shard));
        }
        Ok(())
    }
}

#[async_trait]
impl MetadataPlane for Network {
    async fn propose(
        &self,
        shard: ShardId,
        request: RequestId,
        command: Command,
        _: Duration,
    ) -> Result<Reply, PlaneError> {
        self.travel(shard).await?;
        if is_page_edit(&command) {
            self.random.wait(150).await;
        }
        if self.random.one_in(40) {
            let (shards, random) = (self.shards.clone(), self.random.clone());
            tokio::spawn(async move {
                random.wait(if random.one_in(2) { LATE_MS_MAX } else { 10 }).await;
                shards.execute(shard, request, command)
            });
            return Err(lost(shard));
        }
        let reply = self.shards.execute(shard, request, command);
        self.travel(shard).await.map(|()| reply)
    }

    async fn query(&self, shard: ShardId, mut query: Query, _: Duration) -> Result<Answer, PlaneError> {
        self.travel(shard).await?;
        // Shards return fewer records when they are large, and then a read is not atomic.
        match &mut query {
            Query::BucketRecords { limit, .. } if self.random.one_in(4) => *limit = (*limit).min(3),
            Query::NamedRecords { names, .. } if self.random.one_in(4) => names.truncate(store::NAMED_RECORDS_MIN),
            _ => {}
        }
        let answer = self.shards.look(shard, &query);
        self.travel(shard).await.map(|()| answer)
    }

    fn query_system_copy(&self, query: &Query) -> Option<Answer> {
        self.shards.query_system_copy(query)
    }

    fn key_shards(&self) -> u64 {
        self.shards.key_shards()
    }

    async fn time_ms(&self, shard: ShardId) -> Result<u64, PlaneError> {
        self.shards.time_ms(shard).await
    }
}
