//! Swift's side of [`crate::rules::quota`]: its headers and errors, and the migration of settings made by earlier releases.
//!
//! ```text
//! table "swift-upgrades", key "container-settings": the quotas and archive settings of existing containers have been migrated
//! ```

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use identity::policy::Action;
use store::{Bucket, BucketState, Policy, Quota, RecordCondition, RequestContext, RequestId, Store, StoreError};

use super::authorize::granted;
use super::context::Swift;
use super::reply::{Refused, bad_request, from_store, over_quota, refuse};
use super::request::SwiftRequest;
use crate::rules::archive;
use crate::rules::quota::{
    ACCOUNT_BYTES, ACCOUNT_BYTES_OLD, ACCOUNT_COUNT, CONTAINER_BYTES, CONTAINER_COUNT, add_account_changes,
    of_container, of_policy, tell_shard,
};
use crate::rules::settings::{Changes, Container, Settings};

const UPGRADES: &str = "swift-upgrades";
const TOLD: &str = "container-settings";
/// Buckets looked at in one round.
const BUCKETS_PAGE: usize = 1000;
const BUCKETS_AT_ONCE: usize = 8;

/// What an account tells under the old name.
pub(crate) fn old_name(settings: &Settings) -> Option<(&'static str, &str)> {
    settings.get(ACCOUNT_BYTES).map(|limit| (ACCOUNT_BYTES_OLD, limit))
}

/// Quotas of an account are set by resellers only.
pub(crate) fn check_account_change(request: &SwiftRequest, changes: &mut Changes) -> Result<(), Refused> {
    let mut quotas: Changes = Vec::new();
    changes.retain(|(name, value)| {
        let old = name == ACCOUNT_BYTES_OLD;
        if old {
            quotas.push((ACCOUNT_BYTES.to_owned(), value.clone()));
        }
        !old
    });
    for name in request.headers.keys() {
        let removed = name.as_str().replacen("x-remove-", "x-", 1);
        if !removed.starts_with("x-account-quota-") {
            continue;
        }
        let value = (removed == name.as_str()).then(|| request.header(&removed).map(str::to_owned));
        quotas.push((removed, value.flatten()));
    }
    if !quotas.is_empty() && !granted(request, Action::ObjectStoreAdministerAccount) {
        return Err(refuse(StatusCode::FORBIDDEN));
    }
    // Who may set no quota is not told which there are.
    for (name, _) in &quotas {
        check_name(request, name)?;
    }
    let bad = |value: &str| !value.is_empty() && value.parse::<u64>().is_err();
    if quotas.iter().any(|(_, value)| value.as_deref().is_some_and(bad)) {
        return Err(bad_request("Invalid quota"));
    }
    add_account_changes(changes, quotas);
    Ok(())
}

/// Only quotas that are there can be set: of bytes and of objects, for all or for one policy.
fn check_name(request: &SwiftRequest, name: &str) -> Result<(), Refused> {
    let (first, others) = (&request.swift.options.policy, request.swift.store.policies());
    let known = |base: &str| {
        let of_any = |policy: &Policy| name == of_policy(base, &policy.name);
        name == base || name == of_policy(base, first) || others.iter().any(of_any)
    };
    if known(ACCOUNT_BYTES) || known(ACCOUNT_COUNT) {
        Ok(())
    } else {
        Err(bad_request(format!("No such quota: {name}")))
    }
}

/// A container's quotas must be numbers.
pub(crate) fn check_container_change(changes: &Changes) -> Result<(), Refused> {
    for (name, value) in changes {
        let value = value.as_deref().unwrap_or_default();
        if value.is_empty() || value.parse::<u64>().is_ok() {
            continue;
        }
        match name.as_str() {
            CONTAINER_BYTES => return Err(bad_request("Invalid bytes quota.")),
            CONTAINER_COUNT => return Err(bad_request("Invalid count quota.")),
            _ => {}
        }
    }
    Ok(())
}

/// Refuses an object of `bytes` that would exceed its container's quota; answers how many bytes there is room for. The
/// container's shard decides it again with the write, and the store knows the account's quota.
pub(crate) async fn check_put(request: &SwiftRequest, container: &Container, bytes: u64) -> Result<u64, Refused> {
    let (quota, used) = (of_container(&container.settings), &container.totals);
    let (store, told) = (&request.swift.store, container.config.documents.get(Quota::DOCUMENT));
    if told != quota.encode().as_ref() && store.keeps_quotas(&request.cx).await == Ok(true) {
        // Whoever changed the settings died before the shard was told.
        let bucket = &container.bucket;
        tell_shard(store, &request.cx, bucket).await.map_err(from_store)?;
    }
    let replaces = quota.is_full(used) && exists(request, container).await?;
    match quota.allows(used, replaces, bytes) {
        true => Ok(quota.room(used)),
        false => Err(over_quota()),
    }
}

async fn exists(request: &SwiftRequest, container: &Container) -> Result<bool, Refused> {
    let key = request.path.object().as_bytes();
    match request
        .swift
        .store
        .object(&request.cx, &container.bucket, key, store::VersionSelector::Latest)
        .await
    {
        Ok(_) => Ok(true),
        Err(error) if error.class() == store::Class::Absent => Ok(false),
        Err(error) => Err(from_store(error)),
    }
}

/// Tells all shards what containers were limited to before shards held anybody to it, and other APIs which projects archive:
/// once for the cluster, as soon as shards do. Answers whether that is done.
pub(crate) async fn tell_all_shards(swift: &Swift) -> Result<bool, StoreError> {
    let id = RequestId::new(swift.clock.now_ms(), swift.rng.u128());
    let cx = RequestContext::new(id, String::new(), swift.options.deadline);
    let store = &swift.store;
    if store.recent_record(&cx, UPGRADES, TOLD).await?.is_some() {
        return Ok(true);
    }
    // A system shard that does not say is asked again.
    if !store.keeps_quotas(&cx).await.unwrap_or(false) {
        return Ok(false);
    }
    let mut after = None;
    loop {
        let (buckets, more) = store.all_buckets(&cx, after, BUCKETS_PAGE).await?;
        after = buckets.last().map(|info| info.id);
        let active = buckets.into_iter().filter(|info| info.state == BucketState::Active);
        let active: Vec<Bucket> = active.map(|info| Bucket { info: Arc::new(info) }).collect();
        for some in active.chunks(BUCKETS_AT_ONCE) {
            let told = futures::future::join_all(some.iter().map(|bucket| tell_of(store, &cx, bucket))).await;
            let mut failed = told.into_iter().filter_map(Result::err);
            if let Some(error) = failed.find(|error| *error != StoreError::NoSuchBucket) {
                return Err(error);
            }
        }
        if !more || after.is_none() {
            break;
        }
    }
    let done = store.put_record(&cx, UPGRADES, TOLD, RecordCondition::Any, Bytes::from_static(b"{}"));
    done.await.map(|_| true)
}

async fn tell_of(store: &Store, cx: &RequestContext, bucket: &Bucket) -> Result<(), StoreError> {
    tell_shard(store, cx, bucket).await?;
    archive::announce_old(store, cx, bucket).await
}

/// Tells them as soon as it can be done.
pub(crate) async fn tell_when_kept(swift: Swift) {
    loop {
        match tell_all_shards(&swift).await {
            Ok(true) => return,
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(%error, "container quotas and archive settings do not apply to S3 requests yet")
            }
        }
        tokio::time::sleep(crate::rules::expirer::ROUND).await;
    }
}
