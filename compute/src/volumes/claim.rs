//! Serializes the volume reservations of requests with the same client token, across all processes.
//!
//! Only one such request can commit anyway, but their combined volumes, or those of a killed request, could exhaust the quota.
//!
//! ```text
//! volumes/claim/SERVER    time    a lease that the request keeps renewing; SERVER is its first server
//! ```
//! The time is when release 0.3 takes the lease as expired.

use std::time::Duration;

use ledger::LeaseWatch;
use openstack::Refusal;
use store::RecordCondition;
use tokio::time::Instant;
use uuid::Uuid;

use super::retried_later;
use crate::entry::Entry;
use crate::rows::{Stored, stored};
use crate::service::Compute;

const PREFIX: &str = "volumes/claim/";
const LEASE_MS: u64 = 6000;
const RENEW_EVERY: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(100);
const POLLS_MAX: usize = 400;
/// After this time nobody repeats a request that was killed, and the sweep has released its volumes.
const KEPT_MS: u64 = 3_600_000;
const CHECKED_MAX: usize = 8;

impl Compute {
    /// Runs `work` in its turn. `servers` are all ids that the token can give.
    pub(crate) async fn with_claim<T>(&self, servers: &[Uuid], work: impl Future<Output = T>) -> Result<T, Refusal> {
        let name = format!("{PREFIX}{}", servers.first().unwrap_or(&Uuid::nil())).into_bytes();
        if self.claim(&name).await? {
            retried_later(self.cancel_reservations_of(servers).await);
        }
        let renew = async {
            loop {
                tokio::time::sleep(RENEW_EVERY).await;
                let _retried = self.write_claim(&name, RecordCondition::Any).await;
            }
        };
        let result = tokio::select! {
            result = work => result,
            never = renew => never,
        };
        retried_later(self.remove_claims(name).await);
        Ok(result)
    }

    /// Returns whether an earlier request left its claim behind.
    async fn claim(&self, name: &[u8]) -> Result<bool, Refusal> {
        let mut watch = LeaseWatch::new(Duration::from_millis(LEASE_MS));
        for _ in 0..POLLS_MAX {
            let held: Stored<u64> = self.ledger.get(name).await?.unwrap_or_default();
            let is_free = held.version == 0 || watch.has_expired((), held.version, Instant::now());
            if is_free && self.write_claim(name, held.unchanged()).await? {
                return Ok(held.version != 0);
            }
            tokio::time::sleep(POLL).await;
        }
        Err(Refusal::Unavailable)
    }

    async fn write_claim(&self, name: &[u8], expect: RecordCondition) -> Result<bool, Refusal> {
        let mut entry = Entry::default();
        entry.put(name.to_vec(), expect, &(self.ledger.now_ms() + LEASE_MS));
        Ok(self.committed(entry).await?)
    }

    /// Removes a request's own claim, and a few that were left behind long ago.
    async fn remove_claims(&self, own: Vec<u8>) -> Result<(), Refusal> {
        let (others, _) = self.ledger.page(PREFIX.as_bytes(), None, CHECKED_MAX).await?;
        let mut entry = Entry::default();
        for (name, record) in others.into_iter().filter(|(name, _)| *name != own) {
            if stored::<u64>(&record).is_ok_and(|until| until.row + KEPT_MS < self.ledger.now_ms()) {
                entry.remove(name, RecordCondition::Any);
            }
        }
        entry.remove(own, RecordCondition::Any);
        Ok(self.committed(entry).await.map(drop)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ComputeOptions;
    use crate::testing::World;

    const SERVERS: [Uuid; 1] = [Uuid::from_u128(1)];

    #[tokio::test(start_paused = true)]
    async fn a_claim_lasts_while_it_is_renewed_and_expires_whatever_the_wall_clock_says() {
        let world = World::new(ComputeOptions::default());
        let (begun, lease) = (Instant::now(), Duration::from_millis(LEASE_MS));
        let holder = world.compute.with_claim(&SERVERS, std::future::pending::<()>());
        let killed = tokio::time::timeout(3 * lease, holder);
        let next = async {
            tokio::time::sleep(POLL).await;
            world.cluster.clock.advance_ms(KEPT_MS);
            world.compute.with_claim(&SERVERS, async { begun.elapsed() }).await
        };
        let (_, waited) = tokio::join!(killed, next);
        let waited = waited.expect("it gets the claim");
        assert!(waited > 4 * lease - 2 * RENEW_EVERY && waited < 5 * lease, "{waited:?}");
    }
}
