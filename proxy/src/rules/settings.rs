//! The settings of an account or container: metadata, ACLs, locations. They are a map from lower-case header name to value,
//! updated by compare-and-set so that concurrent POSTs never lose each other's items.
//!
//! ```text
//! container   document "swift" of its bucket        JSON {header: value, "swift/modified": when it was last set, in ms}
//! account     table "swift-accounts", its project   JSON {header: value}
//! ```
//! As in Swift, the keys of signed URLs and of container sync are stored there in plain text, because their owners read them
//! back.

use std::collections::BTreeMap;

use bytes::Bytes;
use ledger::retry_or;
use store::{Bucket, BucketConfig, RecordCondition, RequestContext, Store, StoreError, Totals};

use super::archive::{self, HISTORY, STACK};
use super::metadata_limits::{self, Subject};
use super::quota;

/// The name of a container's document.
pub(crate) const DOCUMENT: &str = "swift";
/// The table of accounts.
pub(crate) const ACCOUNTS: &str = "swift-accounts";
/// When a container's PUT or POST was last answered. No header has such a name, so it is never told as one.
const MODIFIED: &str = "swift/modified";

/// Why the settings of a bucket or project cannot be read or changed.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The stored document is damaged; a retry does not help.
    #[error("the stored settings cannot be read")]
    Unreadable,
    /// The change would exceed a limit of metadata; the text says which.
    #[error("{0}")]
    OverLimit(String),
    /// Other changes kept coming first; the caller may retry.
    #[error("the settings are being changed by other requests; try again")]
    Contended,
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Settings by header name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Settings(BTreeMap<String, String>);

/// A change: new values, or `None` to remove.
pub(crate) type Changes = Vec<(String, Option<String>)>;

/// A container, and what its shard keeps with it.
#[derive(Clone, Debug)]
pub(crate) struct Container {
    pub(crate) bucket: Bucket,
    pub(crate) config: BucketConfig,
    pub(crate) totals: Totals,
    pub(crate) settings: Settings,
}

impl Settings {
    /// One value.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// All of them.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// A value that is a number.
    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.get(name)?.trim().parse().ok()
    }

    /// When they were last set, in milliseconds.
    pub(crate) fn modified_ms(&self) -> Option<u64> {
        self.number(MODIFIED)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, SettingsError> {
        serde_json::from_slice(bytes).map(Self).map_err(|error| {
            tracing::error!(%error, "settings cannot be read");
            SettingsError::Unreadable
        })
    }

    fn encode(&self) -> Option<Bytes> {
        let text = || serde_json::to_vec(&self.0).expect("a map of strings is JSON");
        (!self.0.is_empty()).then(|| text().into())
    }

    /// Applies changes, within the limits of metadata.
    fn apply(&mut self, changes: &Changes, subject: Subject) -> Result<(), SettingsError> {
        for (name, value) in changes {
            match value {
                Some(value) if !value.is_empty() => drop(self.0.insert(name.clone(), value.clone())),
                _ => drop(self.0.remove(name)),
            }
        }
        let prefix = subject.meta_prefix();
        let items: Vec<(String, String)> = self
            .iter()
            .filter_map(|(name, value)| Some((name.strip_prefix(prefix)?.to_owned(), value.to_owned())))
            .collect();
        metadata_limits::check(&items, subject).map_err(SettingsError::OverLimit)
    }

    /// Those of a container.
    pub(crate) fn of_container(config: &BucketConfig) -> Result<Self, SettingsError> {
        config
            .documents
            .get(DOCUMENT)
            .map_or(Ok(Self::default()), |document| Self::decode(document))
    }

    /// Changes those of a container, and notes the time. Without a change the time alone is kept, to the second.
    pub(crate) async fn change_container(
        store: &Store,
        cx: &RequestContext,
        bucket: &Bucket,
        changes: &Changes,
    ) -> Result<(), SettingsError> {
        let now = cx.request.made_ms();
        let archives = [STACK, HISTORY];
        if changes
            .iter()
            .any(|(name, place)| archives.contains(&name.as_str()) && place.is_some())
        {
            let announced = archive::announce(store, cx, &bucket.info.project);
            announced.await?;
        }
        retry_or(
            || SettingsError::Contended,
            || async {
                let (config, _) = store.bucket_state(cx, bucket).await?;
                let mut settings = Self::of_container(&config)?;
                let noted = settings.modified_ms().unwrap_or(bucket.info.created_ms);
                if changes.is_empty() && noted / 1000 >= now / 1000 {
                    return Ok(Some(()));
                }
                settings.apply(changes, Subject::Container)?;
                settings.0.insert(MODIFIED.to_owned(), now.max(noted).to_string());
                let (expect, document) = (config.documents.get(DOCUMENT).cloned(), settings.encode());
                match store.swap_document(cx, bucket, DOCUMENT, expect, document).await {
                    // A concurrent change has set the time.
                    Err(StoreError::PreconditionFailed) if changes.is_empty() => Ok(Some(())),
                    Err(StoreError::PreconditionFailed) => Ok(None),
                    Ok(()) => quota::follow(store, cx, bucket, changes)
                        .await
                        .map(Some)
                        .map_err(SettingsError::Store),
                    Err(error) => Err(SettingsError::Store(error)),
                }
            },
        )
        .await
    }

    /// Those of the account that `cx` acts in, by a linearizable read.
    pub(crate) async fn of_account(store: &Store, cx: &RequestContext) -> Result<Self, SettingsError> {
        let record = store.record(cx, ACCOUNTS, &cx.project).await?;
        record.map_or(Ok(Self::default()), |record| Self::decode(&record.value))
    }

    /// Those of the account that `cx` acts in, as the copy of the system shard has them.
    pub(crate) async fn of_account_recent(store: &Store, cx: &RequestContext) -> Result<Self, SettingsError> {
        let record = store.recent_record(cx, ACCOUNTS, &cx.project).await?;
        record.map_or(Ok(Self::default()), |record| Self::decode(&record.value))
    }

    /// Changes those of the account that `cx` acts in. Returns when no proxy accepts the former ACL or signing keys.
    pub(crate) async fn change_account(
        store: &Store,
        cx: &RequestContext,
        changes: &Changes,
    ) -> Result<(), SettingsError> {
        if changes.is_empty() {
            return Ok(());
        }
        retry_or(
            || SettingsError::Contended,
            || async {
                let record = store.record(cx, ACCOUNTS, &cx.project).await?;
                let mut settings = record
                    .as_ref()
                    .map_or(Ok(Self::default()), |record| Self::decode(&record.value))?;
                settings.apply(changes, Subject::Account)?;
                let expect = record.map_or(RecordCondition::Absent, |record| {
                    RecordCondition::Version(record.version)
                });
                let value = settings.encode().unwrap_or_else(|| Bytes::from_static(b"{}"));
                match store.put_record(cx, ACCOUNTS, &cx.project, expect, value).await {
                    Err(StoreError::RecordConflict { .. }) => Ok(None),
                    done => done.map(|_| Some(())).map_err(SettingsError::Store),
                }
            },
        )
        .await?;
        store.settle_records().await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use store::testing::Cluster;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn sec_1_revoking_an_account_acl_or_key_waits_for_stale_copies() {
        for name in ["x-account-access-control", "x-account-meta-temp-url-key"] {
            let cluster = Cluster::default();
            let (store, cx) = (&cluster.store, cluster.request());
            let grant = vec![(name.to_owned(), Some("value".to_owned()))];
            Settings::change_account(store, &cx, &grant).await.unwrap();
            cluster.metadata.freeze_copy();
            let start = tokio::time::Instant::now();
            let revocation = vec![(name.to_owned(), None)];
            Settings::change_account(store, &cx, &revocation).await.unwrap();
            assert!(start.elapsed() >= store.options().staleness_bound, "{name}");
            assert_eq!(Settings::of_account(store, &cx).await.unwrap().get(name), None);
        }
    }
}
