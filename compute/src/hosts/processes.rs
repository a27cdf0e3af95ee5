//! The URLs of all compute processes. Agents must poll each one, because a process considers a host down if it receives no polls
//! from it.
//!
//! ```text
//! process/URL    a row: { renewed_ms }
//! ```
//! A process deletes expired rows only when it writes its own, so a wrong clock costs a few writes an hour.

use std::sync::Arc;
use std::time::Duration;

use compute_protocol::bounds::PROCESSES_MAX;
use futures::future::BoxFuture;
use ledger::LedgerError;
use serde::{Deserialize, Serialize};
use store::RecordCondition;

use super::admin::{HostError, LEFTOVERS_MAX};
use crate::entry::Entry;
use crate::rows::{names, stored};
use crate::service::Compute;

const PROCESSES: &[u8] = b"process/";
const RENEW_MS: u64 = 3_600_000;
const EXPIRE_MS: u64 = 3 * RENEW_MS;
/// How often a process checks its row, which restored metadata may lack, and looks for new processes.
const CHECK_EVERY: Duration = Duration::from_secs(4);
/// The same while it has none.
const RETRY_EVERY: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct ProcessRow {
    renewed_ms: u64,
}

impl Compute {
    /// Keeps `url` in the list of compute processes until the future is dropped.
    pub fn announce(self: Arc<Self>, url: String) -> BoxFuture<'static, ()> {
        self.own_url.get_or_init(|| url.clone());
        Box::pin(async move {
            let mut known = Vec::new();
            loop {
                let is_listed = self.renew(&url).await.unwrap_or_else(|error| {
                    tracing::debug!(%error, "cannot announce this process to agents; retrying");
                    false
                });
                if is_listed
                    && let Ok(urls) = self.announced().await
                    && urls != known
                {
                    known = urls;
                    self.queue.fanout();
                }
                tokio::time::sleep(if is_listed { CHECK_EVERY } else { RETRY_EVERY }).await;
            }
        })
    }

    async fn renew(&self, url: &str) -> Result<bool, HostError> {
        let (own, now_ms) = ([PROCESSES, url.as_bytes()].concat(), self.ledger.now_ms());
        let row = self.ledger.get::<ProcessRow>(&own).await?;
        if row.is_some_and(|own| own.row.renewed_ms.abs_diff(now_ms) < RENEW_MS) {
            return Ok(true);
        }
        // The first record would end the way back to release 0.1.
        if self.ledger.all(names::HOSTS, 1).await?.is_empty() && !self.ledger.is_upgraded(false).await? {
            return Ok(false);
        }
        let mut entry = Entry::default();
        for (name, record) in self.ledger.all(PROCESSES, LEFTOVERS_MAX).await? {
            let other = stored::<ProcessRow>(&record).map_err(LedgerError::from)?;
            if name != own && other.row.renewed_ms.abs_diff(now_ms) > EXPIRE_MS {
                entry.remove(name, other.unchanged());
            }
        }
        entry.put(own, RecordCondition::Any, &ProcessRow { renewed_ms: now_ms });
        Ok(self.committed(entry).await?)
    }

    /// The list for agents, which take its first URL for that of the responding process.
    pub(crate) async fn process_urls(&self) -> Result<Vec<String>, LedgerError> {
        match self.own_url.get() {
            Some(_) => self.announced().await,
            None => Ok(Vec::new()),
        }
    }

    /// The announced URLs; this process's comes first, if it has one.
    ///
    /// # Errors
    /// When the records cannot be read now.
    pub fn agent_urls(&self) -> BoxFuture<'_, Result<Vec<String>, HostError>> {
        Box::pin(async move { Ok(self.announced().await?) })
    }

    async fn announced(&self) -> Result<Vec<String>, LedgerError> {
        let own = self.own_url.get();
        let records = self.ledger.all(PROCESSES, PROCESSES_MAX).await?;
        let urls = records
            .iter()
            .map(|(name, _)| String::from_utf8_lossy(&name[PROCESSES.len()..]).into_owned());
        let others = urls.filter(|url| Some(url) != own);
        Ok(own.cloned().into_iter().chain(others).take(PROCESSES_MAX).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ComputeOptions;
    use crate::testing::World;

    #[tokio::test(start_paused = true)]
    async fn agents_learn_of_processes_until_those_stop_renewing() {
        let world = World::new(ComputeOptions::default());
        let mut agent = world.host("h", 1).await;
        let compute = &world.compute;
        compute.renew("https://a").await.unwrap();
        assert!(agent.poll().await.processes.is_empty());
        tokio::spawn(compute.clone().announce("https://b".into()));
        assert_eq!(agent.poll().await.processes, ["https://b", "https://a"]);

        let version = async || {
            compute
                .ledger
                .record(b"process/https://b")
                .await
                .unwrap()
                .unwrap()
                .version
        };
        let before = version().await;
        world.cluster.clock.advance_ms(RENEW_MS / 2);
        agent.poll().await;
        assert_eq!(version().await, before, "an idle process writes once an hour");
        world.cluster.clock.advance_ms(EXPIRE_MS);
        assert_eq!(agent.poll().await.processes, ["https://b"]);

        compute.renew("https://c").await.unwrap();
        let state = tokio::time::timeout(Duration::from_secs(5), agent.poll()).await;
        assert_eq!(
            state.expect("a fanout ends the poll").processes,
            ["https://b", "https://c"]
        );
    }
}
