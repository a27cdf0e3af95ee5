//! Container and account quotas: how they are set, and how they reach the store and its shards, which enforce them for every API.
//!
//! ```text
//! container   its settings -> the bucket's document "quota", which its shard reads with each write
//! account     its settings, which the store reads before each body
//! ```

use std::sync::Arc;

use identity::IdentityError;
use identity::sign_up::StorageQuotas;
use ledger::retry_or;
use store::{Bucket, ProjectQuotas, Quota, QuotaScope, RequestContext, Store, StoreError};

use super::settings::{self, Changes, Settings, SettingsError};

/// The container's limit of bytes.
pub(crate) const CONTAINER_BYTES: &str = "x-container-meta-quota-bytes";
/// The container's limit of objects.
pub(crate) const CONTAINER_COUNT: &str = "x-container-meta-quota-count";
/// The account's limit of bytes, as it is kept, and under the name that old clients know.
pub(crate) const ACCOUNT_BYTES: &str = "x-account-quota-bytes";
pub(crate) const ACCOUNT_BYTES_OLD: &str = "x-account-meta-quota-bytes";
/// The account's limit of objects.
pub(crate) const ACCOUNT_COUNT: &str = "x-account-quota-count";

/// The limit of one storage policy.
pub(crate) fn of_policy(name: &str, policy: &str) -> String {
    format!("{name}-policy-{}", policy.to_lowercase())
}

/// What a container's settings limit.
pub(crate) fn of_container(settings: &Settings) -> Quota {
    Quota {
        bytes: settings.number(CONTAINER_BYTES),
        objects: settings.number(CONTAINER_COUNT),
    }
}

/// What an account's settings limit: in all containers, or in those under a policy.
fn of_account(settings: &Settings, policy: Option<&str>) -> Quota {
    match policy {
        None => Quota {
            bytes: settings.number(ACCOUNT_BYTES).or(settings.number(ACCOUNT_BYTES_OLD)),
            objects: settings.number(ACCOUNT_COUNT),
        },
        Some(policy) => Quota {
            bytes: settings.number(&of_policy(ACCOUNT_BYTES, policy)),
            objects: settings.number(&of_policy(ACCOUNT_COUNT, policy)),
        },
    }
}

/// Where the store learns what accounts may hold; `policy` is the name of the default storage policy. Every process that
/// takes objects needs it, whichever API it serves.
#[must_use]
pub fn project_quotas(policy: &str) -> ProjectQuotas {
    let policy = policy.to_owned();
    ProjectQuotas {
        table: settings::ACCOUNTS,
        read: Arc::new(move |record, scope| {
            let policy = match scope {
                QuotaScope::Project => None,
                QuotaScope::FirstPolicy => Some(policy.as_str()),
                QuotaScope::Policy(name) => Some(name),
            };
            Settings::decode(record).map_or(Quota::NOTHING, |settings| of_account(&settings, policy))
        }),
    }
}

/// Tells a container's shard of a change of its settings, if it is about what the container may hold. Until shards keep
/// quotas an older process may change the settings alone; then all are told at once. Where nobody says whether they do, the
/// shard is told too: nobody would tell it later.
pub(crate) async fn follow(
    store: &Store,
    cx: &RequestContext,
    bucket: &Bucket,
    changes: &Changes,
) -> Result<(), StoreError> {
    let limits = [CONTAINER_BYTES, CONTAINER_COUNT];
    let is_about_them = changes.iter().any(|(name, _)| limits.contains(&name.as_str()));
    if !is_about_them || store.keeps_quotas(cx).await == Ok(false) {
        return Ok(());
    }
    tell_shard(store, cx, bucket).await
}

/// Tells a container's shard what its settings limit. It ends with a look that shows both to agree, so that of two changes
/// at once the later one stays.
pub(crate) async fn tell_shard(store: &Store, cx: &RequestContext, bucket: &Bucket) -> Result<(), StoreError> {
    retry_or(
        || StoreError::BucketBusy,
        || async {
            let (config, _) = store.bucket_state(cx, bucket).await?;
            let Ok(settings) = Settings::of_container(&config) else {
                return Ok(Some(()));
            };
            let (told, wanted) = (config.documents.get(Quota::DOCUMENT), of_container(&settings).encode());
            if told == wanted.as_ref() {
                return Ok(Some(()));
            }
            match store
                .swap_document(cx, bucket, Quota::DOCUMENT, told.cloned(), wanted)
                .await
            {
                Ok(()) | Err(StoreError::PreconditionFailed) => Ok(None),
                Err(error) => Err(error),
            }
        },
    )
    .await
}

/// Adds changes of an account's quotas. A byte limit under the old name is dropped, or it would outlive a removal.
pub(crate) fn add_account_changes(changes: &mut Changes, quotas: Changes) {
    if quotas.iter().any(|(name, _)| name == ACCOUNT_BYTES) {
        changes.push((ACCOUNT_BYTES_OLD.to_owned(), None));
    }
    changes.extend(quotas);
}

/// Copies an account's quotas for sign-up, also those of single policies.
pub struct AccountQuotas(pub Store);

#[async_trait::async_trait]
impl StorageQuotas for AccountQuotas {
    async fn copy(&self, cx: &RequestContext, from: &str, to: &str) -> Result<(), IdentityError> {
        let copied = async {
            let settings = Settings::of_account(&self.0, &cx.acting_for(from.to_owned())).await?;
            let quotas = settings.iter().filter(|(name, _)| {
                name.starts_with(ACCOUNT_BYTES) || name.starts_with(ACCOUNT_COUNT) || *name == ACCOUNT_BYTES_OLD
            });
            let changes = quotas
                .map(|(name, limit)| (name.to_owned(), Some(limit.to_owned())))
                .collect();
            Settings::change_account(&self.0, &cx.acting_for(to.to_owned()), &changes).await
        };
        copied.await.map_err(|error| match error {
            SettingsError::Store(cause) => cause.into(),
            SettingsError::Contended => StoreError::SlowDown.into(),
            other => StoreError::Internal(other.to_string()).into(),
        })
    }
}

/// What to do with one limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LimitChange {
    /// Leave it as it is.
    #[default]
    Keep,
    /// Set it to this value.
    Set(u64),
    /// Remove it.
    Remove,
}

/// A change of a bucket's or project's quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuotaChange {
    /// The limit of bytes.
    pub bytes: LimitChange,
    /// The limit of objects.
    pub objects: LimitChange,
}

impl QuotaChange {
    /// The same change, of the settings with these names.
    fn of_settings(self, bytes: &str, objects: &str) -> Changes {
        [(bytes, self.bytes), (objects, self.objects)]
            .into_iter()
            .filter_map(|(name, change)| match change {
                LimitChange::Keep => None,
                LimitChange::Set(limit) => Some((name.to_owned(), Some(limit.to_string()))),
                LimitChange::Remove => Some((name.to_owned(), None)),
            })
            .collect()
    }
}

/// Reads a bucket's quota.
///
/// # Errors
/// See [`SettingsError`].
pub async fn of_bucket(store: &Store, cx: &RequestContext, bucket: &Bucket) -> Result<Quota, SettingsError> {
    let (config, _) = store.bucket_state(cx, bucket).await?;
    Ok(of_container(&Settings::of_container(&config)?))
}

/// Changes a bucket's quota, as `X-Container-Meta-Quota-Bytes` and `-Count` do. The caller authorizes it.
///
/// # Errors
/// See [`SettingsError`].
pub async fn change_bucket(
    store: &Store,
    cx: &RequestContext,
    bucket: &Bucket,
    change: QuotaChange,
) -> Result<(), SettingsError> {
    let changes = change.of_settings(CONTAINER_BYTES, CONTAINER_COUNT);
    Settings::change_container(store, cx, bucket, &changes).await
}

/// Reads a project's quota over all storage policies.
///
/// # Errors
/// See [`SettingsError`].
pub async fn of_project(store: &Store, cx: &RequestContext, project: &str) -> Result<Quota, SettingsError> {
    let settings = Settings::of_account(store, &cx.acting_for(project.to_owned())).await?;
    Ok(of_account(&settings, None))
}

/// Changes a project's quota, as `X-Account-Quota-Bytes` and `-Count` do. The caller authorizes it, and checks that a
/// project with this id exists.
///
/// # Errors
/// See [`SettingsError`].
pub async fn change_project(
    store: &Store,
    cx: &RequestContext,
    project: &str,
    change: QuotaChange,
) -> Result<(), SettingsError> {
    let mut changes = Changes::new();
    add_account_changes(&mut changes, change.of_settings(ACCOUNT_BYTES, ACCOUNT_COUNT));
    Settings::change_account(store, &cx.acting_for(project.to_owned()), &changes).await
}
