//! Moves data between this cluster and other servers: imports from an S3 store, replicas to a remote, events to a target, and
//! the objects of volume backups.
//!
//! Knows: S3 as a client, webhooks and AMQP; the endpoints that the operator has defined, and no other address. Must not know:
//! listeners, users' tokens, disks, Raft. The bucket's shard decides what may be written, and what is queued.

mod backups;
mod client;
mod delivery;
mod error;
pub mod import;
mod xml;

use std::sync::Arc;
use std::time::Duration;

use clock::{Rng, WallClock};
use identity::Directory;
use ledger::Ledger;
use proxy::rules::endpoints::{Endpoint, Endpoints};
use store::{RequestContext, RequestId, Store};

pub use backups::{backup_remote, remote_bucket};
pub use client::check_endpoint;
pub use error::Error;

const SHARD_DEADLINE: Duration = Duration::from_secs(10);

/// The service. Every process can have it; proxies run its tasks. Cheap to clone.
#[derive(Clone)]
pub struct Transfer {
    store: Store,
    directory: Arc<Directory>,
    ledger: Arc<Ledger>,
    clock: Arc<dyn WallClock>,
    region: Arc<str>,
}

impl Transfer {
    /// It reads and writes nothing yet.
    #[must_use]
    pub fn new(store: Store, directory: Arc<Directory>, clock: Arc<dyn WallClock>, rng: Arc<dyn Rng>) -> Self {
        let ledger =
            Arc::new(Ledger::new(store.clone(), clock.clone(), rng, (":imports", "imports")).created_by_commit());
        Self {
            store,
            directory,
            ledger,
            clock,
            region: Arc::default(),
        }
    }

    /// Sets the region that events name.
    #[must_use]
    pub fn in_region(self, region: &str) -> Self {
        Self {
            region: region.into(),
            ..self
        }
    }

    /// The stored form of an endpoint's secret.
    #[must_use]
    pub fn seal(&self, name: &str, secret: &str) -> String {
        self.directory.seal_secret(&format!("endpoint {name}"), secret)
    }

    fn secret(&self, name: &str, endpoint: &Endpoint) -> Result<Option<String>, Error> {
        let opened = endpoint
            .secret
            .as_ref()
            .map(|sealed| self.directory.open_secret(&format!("endpoint {name}"), sealed));
        Ok(opened
            .transpose()
            .map_err(Error::later)?
            .map(|secret| secret.to_string()))
    }

    fn context(&self, project: &str) -> RequestContext {
        let request = RequestId::new(self.ledger.now_ms(), self.ledger.rng.u128());
        RequestContext::new(request, project.to_owned(), SHARD_DEADLINE)
    }

    async fn endpoints(&self) -> Result<Endpoints, Error> {
        Ok(Endpoints::read(&self.store, &self.context("")).await?)
    }
}

/// Repeats a step of a long transfer a few times, so that one lost connection does not undo the rest.
async fn with_retries<T, F: Future<Output = Result<T, Error>>>(step: impl Fn() -> F) -> Result<T, Error> {
    for pause_ms in [20, 300, 1500] {
        match Box::pin(step()).await {
            Err(error) if error.is_transient() => tokio::time::sleep(Duration::from_millis(pause_ms)).await,
            result => return result,
        }
    }
    Box::pin(step()).await
}
