//! Removes obsolete records: revocations of expired tokens, old failed logins, directory problems that are no longer reported,
//! and S3 keys that expired long ago. Also runs the refresh of LDAP users.

use std::time::Duration;

use futures::future::BoxFuture;

use crate::access_keys;
use crate::error::IdentityError;
use crate::ldap::forget_old_problems;
use crate::model::{Lockout, Revocation};
use crate::row::{LOCKOUTS, REVOCATIONS};
use crate::service::Identity;

/// How often.
const EVERY: Duration = Duration::from_secs(3600);
/// How long after its token's end a revocation is kept: expired tokens may still be shown to services (48 h).
const KEPT_MS: u64 = 49 * 3_600_000;
/// A failed login that lies further ahead was dated by a wrong clock: earlier releases went by each process's own.
const AHEAD_MAX_MS: u64 = 3_600_000;

impl Identity {
    /// Sweeps once an hour and asks directories for their users again and again, forever.
    pub fn sweep(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            tokio::join!(self.sweep_hourly(), self.options.ldap.refresh_forever(&self.records));
        })
    }

    async fn sweep_hourly(&self) {
        loop {
            tokio::time::sleep(EVERY).await;
            if let Err(error) = self.sweep_once().await {
                tracing::warn!(%error, "could not remove old revocations yet");
            }
        }
    }

    pub(crate) async fn sweep_once(&self) -> Result<(), IdentityError> {
        let now = self.records.common_ms().await?;
        let is_old = |row: Revocation| row.expires_ms.saturating_add(KEPT_MS) < now;
        self.records.sweep(REVOCATIONS, is_old).await?;
        access_keys::sweep(&self.records, now).await?;
        forget_old_problems(&self.records, now).await?;
        // One-time passwords leave rows of another form, which stay: there is one for each user of them.
        let is_over = |row: serde_json::Value| {
            serde_json::from_value::<Lockout>(row).is_ok_and(|lockout| {
                let is_old = lockout.last_ms.saturating_add(self.options.lockout_ms()) < now;
                is_old || lockout.last_ms > now.saturating_add(AHEAD_MAX_MS)
            })
        };
        self.records.sweep(LOCKOUTS, is_over).await?;
        crate::key_uses::sweep(&self.records).await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use clock::{ManualClock, SeededRng, WallClock};
    use store::testing::Cluster;

    use super::*;
    use crate::directory::Owner;
    use crate::passwords::HashCost;
    use crate::records::LIST_PAGE;
    use crate::service::IdentityOptions;

    const DAY_MS: u64 = 24 * 3_600_000;

    async fn has(identity: &Identity, table: &str) -> bool {
        let found = identity.records.get::<serde_json::Value>(table, "a").await;
        found.expect("read").is_some()
    }

    /// Others still accept a token whose revocation a process with a wrong clock takes for old.
    #[tokio::test(start_paused = true)]
    async fn sec_1_a_clock_that_is_ahead_ends_no_revocation() {
        let cluster = Cluster::default();
        let start_ms = cluster.clock.now_ms();
        let (ahead, rng) = (ManualClock::at(start_ms + 5 * DAY_MS), SeededRng::new(1));
        let options = IdentityOptions {
            hash_cost: HashCost::least(),
            ..IdentityOptions::default()
        };
        let identity = Identity::new(cluster.store.clone(), Arc::new(ahead), Arc::new(rng), &[1; 32], options);
        let revocation = Revocation {
            expires_ms: start_ms + DAY_MS,
        };
        identity.records.put(REVOCATIONS, "a", &revocation).await.expect("put");
        let lockout = |last_ms| Lockout {
            last_ms,
            ..Lockout::default()
        };
        identity
            .records
            .put(LOCKOUTS, "a", &lockout(start_ms))
            .await
            .expect("put");
        identity.sweep_once().await.expect("swept");
        assert!(has(&identity, REVOCATIONS).await && has(&identity, LOCKOUTS).await);

        let wrong = lockout(start_ms + 5 * DAY_MS);
        identity.records.put(LOCKOUTS, "a", &wrong).await.expect("put");
        identity.sweep_once().await.expect("swept");
        assert!(!has(&identity, LOCKOUTS).await, "nobody is locked for days");

        cluster.clock.advance_ms(DAY_MS + KEPT_MS + 1);
        identity.sweep_once().await.expect("swept");
        assert!(!has(&identity, REVOCATIONS).await);
    }

    #[tokio::test(start_paused = true)]
    async fn an_expired_key_is_listed_for_30_days() {
        let cluster = Cluster::default();
        let (clock, rng) = (Arc::new(cluster.clock.clone()), Arc::new(SeededRng::new(1)));
        let options = IdentityOptions {
            hash_cost: HashCost::least(),
            ..IdentityOptions::default()
        };
        let identity = Identity::new(cluster.store.clone(), clock, rng, &[1; 32], options);
        let directory = identity.directory();
        let project = directory.create_project("backups", None).await.expect("created");
        for expires_ms in [None, Some(cluster.clock.now_ms() + DAY_MS)] {
            let owner = Owner {
                expires_ms,
                ..Owner::default()
            };
            directory.create_key_of(&project.id, "", owner).await.expect("created");
        }
        for (days, left) in [(30, 2), (1, 1)] {
            cluster.clock.advance_ms(days * DAY_MS);
            identity.sweep_once().await.expect("swept");
            assert_eq!(directory.keys(None).await.expect("listed").len(), left);
        }
    }

    /// Whoever logs in and revokes again and again makes more of them than a listing answers with. They
    /// are removed page by page.
    #[tokio::test(start_paused = true)]
    async fn mem_1_revocations_go_however_many_there_are() {
        let cluster = Cluster::default();
        let (clock, rng) = (Arc::new(cluster.clock.clone()), Arc::new(SeededRng::new(1)));
        let options = IdentityOptions {
            hash_cost: HashCost::least(),
            ..IdentityOptions::default()
        };
        let identity = Identity::new(cluster.store.clone(), clock, rng, &[1; 32], options);
        let gone = Revocation { expires_ms: 1 };
        for number in 0..=2 * LIST_PAGE {
            let key = number.to_string();
            let noted = identity.records.note(REVOCATIONS, &key, None, Some(&gone)).await;
            noted.expect("noted");
        }
        identity.sweep_once().await.expect("swept");
        let left = identity.records.list::<Revocation>(REVOCATIONS, "").await;
        assert!(left.expect("listed").is_empty());
    }
}
