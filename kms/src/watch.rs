//! Reloads a proxy's key file, and reports problems with its keys to the cluster status and Prometheus.

use std::sync::Arc;
use std::time::Duration;

use store::{RequestContext, RequestId, Store, StoreError};

use crate::{KeyFile, KeyFileError, Kms, Roots, Vault};

pub(crate) const PERIOD: Duration = Duration::from_secs(2);
const QUERY_MAX: Duration = Duration::from_secs(5);

impl Kms {
    /// Runs until it is dropped. `proxy` names this process in the status.
    pub async fn watch(self: Arc<Self>, store: Store, proxy: String) {
        // Prometheus sees no increase in a counter's first value.
        metrics::counter!("halo_encryption_key_failures_total").increment(0);
        loop {
            if let Err(error) = self.check(&store, &proxy).await {
                tracing::debug!(%error, "cannot check the encryption keys");
            }
            tokio::time::sleep(PERIOD).await;
        }
    }

    pub(crate) async fn check(&self, store: &Store, proxy: &str) -> Result<(), StoreError> {
        let (path, cluster) = (self.path.clone(), self.cluster);
        if let Ok(file) = clock::threads::blocking(move || KeyFile::read(&path, cluster)).await {
            *self.file.write() = file;
        }
        self.vault.iter().for_each(Vault::expire);
        let request = RequestId::new(self.clock.now_ms(), self.rng.u128());
        let cx = RequestContext::new(request, String::new(), QUERY_MAX);
        let records = self.records(store, &cx);
        let roots = records.recent_roots().await?;
        let wrong = self.file_error(&roots);
        metrics::gauge!("halo_encryption_key_file_wrong").set(u8::from(wrong.is_some()));
        metrics::gauge!("halo_encryption_key_backup_missing").set(u8::from(roots.without_backup().is_some()));
        let wrong = wrong.map(|error| {
            format!(
                "{error}; copy it from another proxy or the key backup to {}",
                self.path.display()
            )
        });
        let vault = match &self.vault {
            Some(vault) => vault.problem().await,
            None => None,
        };
        records.report(proxy, wrong.or(vault)).await
    }

    fn file_error(&self, roots: &Roots) -> Option<KeyFileError> {
        let mut needed = roots.used.iter().chain(&roots.backed_up);
        match &*self.file.read() {
            Ok(file) => needed.find_map(|id| file.key(*id).err()),
            Err(KeyFileError::Missing) if needed.next().is_none() => None,
            Err(error) => Some(error.clone()),
        }
    }
}
