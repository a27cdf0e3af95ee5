//! IAM's state in one process.

use std::sync::Arc;

use clock::{SeededRng, SystemClock};
use identity::registry::Records;
use identity::{Directory, KeySource};
use store::Store;
use tokio::sync::Semaphore;

use crate::resolve::Caches;
use crate::session::Sessions;

/// How many listings of an account's entities are read at once (MEM-1).
const LISTINGS_MAX: usize = 2;

/// Resolves credentials to principals, and stores IAM's entities.
pub struct Iam {
    pub(crate) directory: Arc<Directory>,
    pub(crate) keys: Arc<dyn KeySource>,
    pub(crate) caches: Caches,
    pub(crate) sessions: Sessions,
    pub(crate) listings: Arc<Semaphore>,
}

impl Iam {
    /// IAM for the projects and keys of a directory.
    #[must_use]
    pub fn new(directory: Arc<Directory>) -> Self {
        Self {
            keys: directory.clone(),
            caches: Caches::new(),
            sessions: Sessions::new(&directory),
            listings: Arc::new(Semaphore::new(LISTINGS_MAX)),
            directory,
        }
    }

    /// For tests and examples only: its secrets are predictable.
    #[must_use]
    pub fn for_tests(store: Store) -> Self {
        let (clock, rng) = (Arc::new(SystemClock), Arc::new(SeededRng::new(0x1a3)));
        Self::new(Arc::new(Directory::new(store, clock, rng, &[0; 32])))
    }

    /// Takes plain and root keys from another source than the directory.
    #[must_use]
    pub fn with_keys(self, keys: Arc<dyn KeySource>) -> Self {
        Self { keys, ..self }
    }

    /// Projects, plain keys and root keys.
    #[must_use]
    pub fn directory(&self) -> &Directory {
        &self.directory
    }

    /// The records of the system shard.
    #[must_use]
    pub fn records(&self) -> &Records {
        self.directory.records()
    }

    /// Returns when every process acts on the changes made before this call.
    pub async fn settle(&self) {
        self.records().settle().await;
    }
}
