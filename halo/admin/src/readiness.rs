//! Decides when a process is ready to serve requests.
//!
//! A process that serves S3 is ready once it has a ring and either every shard answers a linearizable query, or the system
//! shard has done so for half a minute. After that it checks only the system shard, because one key shard without a majority is
//! no reason to reject requests for buckets in other shards. A storage-only process is ready as soon as its own components are
//! open. Unreachable nodes are reported but do not affect its readiness.
//!
//! Full disks do not affect readiness: reads still work, and deletes are needed to free space.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use ids::{PolicyId, ShardId};
use metadata::query::Query;
use node::shard::Shards;
use store::Planes;
use tokio::time::Instant;

use crate::api::Readiness;
use crate::waiting::Waiting;

/// How long a shard may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(3);
/// How long a process that has just started waits for key shards once the system shard answers. After a power cut one of
/// them may lack its majority for long, and the buckets of the others are served.
const OTHERS_MAX: Duration = Duration::from_secs(30);
/// How long it may take to find out why no ring is known.
const REASON_MAX: Duration = Duration::from_millis(500);

/// A process with the S3 edge.
pub struct EdgeReadiness {
    planes: Planes,
    waiting: Arc<Waiting>,
    /// Set once every shard has answered, or nobody waits for the others any more.
    all_answered: AtomicBool,
    /// When the system shard answered first.
    answered: OnceLock<Instant>,
}

impl EdgeReadiness {
    /// Asks through `planes`; `waiting` knows why nobody answers.
    #[must_use]
    pub fn new(planes: Planes, waiting: Arc<Waiting>) -> Self {
        Self {
            planes,
            waiting,
            all_answered: AtomicBool::new(false),
            answered: OnceLock::new(),
        }
    }

    async fn ask(&self, shard: ShardId, longest: Duration) -> Option<String> {
        match self.planes.metadata.query(shard, Query::Summary, longest).await {
            Ok(Ok(_)) => None,
            Ok(Err(refusal)) => Some(format!("shard {shard}: {refusal}")),
            Err(error) => Some(error.to_string()),
        }
    }
}

#[async_trait]
impl Readiness for EdgeReadiness {
    async fn missing(&self) -> Option<String> {
        if self.planes.data.ring(PolicyId::default()).is_none() {
            // It comes from the system shard: what stands in the way there is what an operator can mend.
            let reason = match self.waiting.sentence() {
                Some(sentence) => Some(sentence),
                None => self.ask(ShardId::SYSTEM, REASON_MAX).await,
            };
            let reason = reason.map_or_else(String::new, |reason| format!(": {reason}"));
            return Some(format!("no ring is known yet{reason}"));
        }
        if self.all_answered.load(Ordering::Relaxed) {
            let missing = self.ask(ShardId::SYSTEM, ANSWER_MAX).await;
            return missing.map(|missing| self.waiting.sentence().unwrap_or(missing));
        }
        let shards = (0..=self.planes.metadata.key_shards()).map(ShardId);
        let asked = futures::future::join_all(shards.map(|shard| self.ask(shard, ANSWER_MAX))).await;
        if asked.first().is_some_and(Option::is_none) {
            self.answered.get_or_init(Instant::now);
        }
        let missing = awaited(asked, self.answered.get().map(Instant::elapsed));
        if missing.is_none() {
            self.all_answered.store(true, Ordering::Relaxed);
        }
        missing.map(|missing| self.waiting.sentence().unwrap_or(missing))
    }
}

/// Which shard a process that has just started waits for, out of what all of them said, the system shard first. That one has
/// answered since `answering`. Plain function.
fn awaited(asked: Vec<Option<String>>, answering: Option<Duration>) -> Option<String> {
    let others_wait = answering.is_none_or(|since| since <= OTHERS_MAX);
    asked.into_iter().flatten().next().filter(|_| others_wait)
}

/// A process with storage alone.
pub struct StorageReadiness {
    shards: Shards,
    waiting: Arc<Waiting>,
}

impl StorageReadiness {
    /// Asks the node's own shards.
    #[must_use]
    pub fn new(shards: Shards, waiting: Arc<Waiting>) -> Self {
        Self { shards, waiting }
    }
}

#[async_trait]
impl Readiness for StorageReadiness {
    async fn missing(&self) -> Option<String> {
        let status = self.shards.status();
        status.quarantine.or(status.store_failed)
    }

    fn remark(&self) -> Option<String> {
        self.waiting.sentence()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::tests::Silent;

    #[tokio::test]
    async fn who_has_no_ring_says_why_the_system_shard_does_not_answer() {
        let planes = Planes {
            metadata: Arc::new(Silent),
            data: Arc::new(Silent),
        };
        let waiting = Arc::new(Waiting::new(planes.clone(), Arc::new(Silent)));
        let missing = EdgeReadiness::new(planes, waiting).missing().await;
        let said = "no ring is known yet: shard 0 is not available: nobody answers";
        assert_eq!(missing.as_deref(), Some(said));
    }

    #[test]
    fn one_key_shard_without_a_majority_keeps_nobody_away_for_long() {
        let asked = || vec![None, Some("shard 1 has no majority".to_owned()), None];
        assert!(awaited(asked(), None).is_some() && awaited(asked(), Some(OTHERS_MAX)).is_some());
        assert_eq!(awaited(asked(), Some(OTHERS_MAX + Duration::from_secs(1))), None);
        assert_eq!(awaited(vec![None, None], None), None);
    }
}
