//! When each S3 key was last used, by service.
//!
//! ```text
//! table "access-key-uses", key "ACCESS_KEY/SERVICE":   {"at_ms": 1}
//! ```
//! Each process writes a key's use in the background, at most every 15 minutes, and skips the write if the stored time is less
//! than 5 minutes old. So a stored time can be up to 20 minutes too early.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quick_cache::sync::Cache;
use serde::{Deserialize, Serialize};

use crate::access_keys;
use crate::error::IdentityError;
use crate::records::Records;
use crate::row::ACCESS_KEY_USES;

const WRITTEN_EVERY_MS: u64 = 15 * 60_000;
/// A key that drops out of this many costs one more look at this process's copy of the records.
const KEYS_MAX: usize = 16_384;

/// An API that accepts access keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// S3.
    S3,
    /// Swift, by its v1 authentication.
    Swift,
    /// IAM.
    Iam,
    /// STS.
    Sts,
    /// EC2.
    Ec2,
    /// Keystone's `ec2tokens` and `s3tokens`.
    Keystone,
}

/// In the order of [`Service`].
const NAMES: [&str; 6] = ["s3", "swift", "iam", "sts", "ec2", "keystone"];

#[derive(Serialize, Deserialize)]
struct Use {
    at_ms: u64,
}

/// When this process last passed on a use of each key, by service.
pub(crate) struct KeyUses(Cache<String, Arc<[AtomicU64; NAMES.len()]>>);

impl KeyUses {
    pub(crate) fn new() -> Self {
        Self(Cache::new(KEYS_MAX))
    }

    pub(crate) fn note(&self, records: &Arc<Records>, access_key: &str, service: Service) {
        let noted = self.0.get(access_key).unwrap_or_else(|| {
            let new = Arc::<[AtomicU64; NAMES.len()]>::default();
            self.0.insert(access_key.to_owned(), new.clone());
            new
        });
        let (noted, at_ms) = (&noted[service as usize], records.now_ms());
        let is_due = |last_ms: u64| (at_ms.abs_diff(last_ms) >= WRITTEN_EVERY_MS).then_some(at_ms);
        if noted.try_update(Ordering::Relaxed, Ordering::Relaxed, is_due).is_err() {
            return;
        }
        let (records, access_key) = (records.clone(), access_key.to_owned());
        tokio::spawn(async move {
            if let Err(error) = write(&records, &access_key, service, at_ms).await {
                tracing::debug!(%error, "the use of an access key was not recorded");
            }
        });
    }
}

async fn write(records: &Records, access_key: &str, service: Service, at_ms: u64) -> Result<(), IdentityError> {
    let key = format!("{access_key}/{}", NAMES[service as usize]);
    // The keys of IAM users are not among these.
    let Some(row) = access_keys::peek(records, access_key).await? else {
        return Ok(());
    };
    // Another process may have written it just now.
    let last = records.recent::<Use>(ACCESS_KEY_USES, &key).await?;
    if last.is_some_and(|last| last.at_ms >= row.created_ms && at_ms.abs_diff(last.at_ms) < WRITTEN_EVERY_MS / 3) {
        return Ok(());
    }
    let at_ms = at_ms.max(row.created_ms);
    records.put(ACCESS_KEY_USES, &key, &Use { at_ms }).await
}

/// By access key and service, in milliseconds since the Unix epoch.
pub(crate) async fn all(records: &Records) -> Result<BTreeMap<String, BTreeMap<String, u64>>, IdentityError> {
    let mut uses: BTreeMap<String, BTreeMap<String, u64>> = BTreeMap::new();
    for (key, row) in records.select::<Use>(ACCESS_KEY_USES, |_| true).await? {
        if let Some((access_key, service)) = key.split_once('/') {
            let of_key = uses.entry(access_key.to_owned()).or_default();
            of_key.insert(service.to_owned(), row.at_ms);
        }
    }
    Ok(uses)
}

/// Removes the uses of keys that are gone.
pub(crate) async fn sweep(records: &Records) -> Result<(), IdentityError> {
    let uses = all(records).await?;
    if uses.is_empty() {
        return Ok(());
    }
    let keys = access_keys::select(records, |access_key, _| uses.contains_key(access_key)).await?;
    let keys: HashSet<_> = keys.into_iter().map(|(access_key, _)| access_key).collect();
    for (access_key, services) in uses.iter().filter(|(access_key, _)| !keys.contains(*access_key)) {
        for service in services.keys() {
            records
                .remove(ACCESS_KEY_USES, &format!("{access_key}/{service}"))
                .await?;
        }
    }
    Ok(())
}
