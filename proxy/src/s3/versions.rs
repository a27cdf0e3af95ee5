//! Versioning: the bucket's state, and the listing of all versions and delete markers.

use s3s::dto::{self, BucketVersioningStatus};
use s3s::{S3Request, S3Response, S3Result};
use store::{Bucket, Key, ListVersions, Page, Seq, VersionSelector, Versioning};

use super::errors::{from_store, invalid_argument, malformed, not_implemented};
use super::list::{delimiter_bytes, last_of, page_size, url_encoded};
use super::list_entries;
use super::names::{listed, version_selector, version_text};
use super::owners::Owners;
use super::request::Caller;
use super::service::Edge;

/// GetBucketVersioning.
pub(crate) async fn get(
    edge: &Edge,
    request: S3Request<dto::GetBucketVersioningInput>,
) -> S3Result<S3Response<dto::GetBucketVersioningOutput>> {
    let caller = Caller::of(&request)?;
    let bucket = caller.bucket()?;
    let (config, _) = edge.store.bucket_state(&caller.cx, &bucket).await.map_err(from_store)?;
    let status = match config.versioning {
        Versioning::Off => None,
        Versioning::Enabled => Some(BucketVersioningStatus::from_static(BucketVersioningStatus::ENABLED)),
        Versioning::Suspended => Some(BucketVersioningStatus::from_static(BucketVersioningStatus::SUSPENDED)),
    };
    let headers = super::replica::greet(edge, &caller, &request.headers).await?;
    Ok(S3Response::with_headers(
        dto::GetBucketVersioningOutput {
            mfa_delete: None,
            status,
        },
        headers,
    ))
}

/// PutBucketVersioning.
pub(crate) async fn put(
    edge: &Edge,
    request: S3Request<dto::PutBucketVersioningInput>,
) -> S3Result<S3Response<dto::PutBucketVersioningOutput>> {
    let caller = Caller::of(&request)?;
    let configuration = request.input.versioning_configuration;
    if configuration
        .mfa_delete
        .is_some_and(|given| given.as_str() != "Disabled")
    {
        return Err(not_implemented("MfaDelete"));
    }
    let versioning = match configuration.status.as_ref().map(BucketVersioningStatus::as_str) {
        Some(BucketVersioningStatus::ENABLED) => Versioning::Enabled,
        Some(BucketVersioningStatus::SUSPENDED) => Versioning::Suspended,
        Some(_) => return Err(malformed("Status must be Enabled or Suspended")),
        None => {
            return Err(super::errors::error_with(
                "IllegalVersioningConfigurationException",
                "The Versioning element must be specified",
            ));
        }
    };
    let bucket = caller.bucket()?;
    edge.store
        .set_versioning(&caller.cx, &bucket, versioning)
        .await
        .map_err(|cause| match cause {
            // OpenTofu's AWS provider can destroy a locked bucket only if it finds AWS's text.
            store::StoreError::InvalidState(why) if why != store::queues::Replication::NEEDS_VERSIONING => super::errors::error_with(
                "InvalidBucketState",
                "An Object Lock configuration is present on this bucket, so the versioning state cannot be changed.",
            ),
            other => from_store(other),
        })?;
    Ok(S3Response::new(dto::PutBucketVersioningOutput {}))
}

/// Where a page of versions begins within its key. The markers we give name the version's place also for null versions;
/// `null` itself and ids from another store are looked up.
async fn version_marker(
    edge: &Edge,
    caller: &Caller,
    bucket: &Bucket,
    key: Option<&Key>,
    marker: Option<&str>,
) -> S3Result<Option<Seq>> {
    let Some(marker) = marker.filter(|marker| !marker.is_empty()) else {
        return Ok(None);
    };
    let Some(key) = key else {
        return Err(invalid_argument(
            "A version-id marker cannot be specified without a key marker.",
        ));
    };
    let selector = version_selector(Some(marker))?;
    let if_absent = match selector {
        VersionSelector::Id(seq) if !caller.access()?.settings.foreign_versions => return Ok(Some(seq)),
        VersionSelector::Id(seq) => Some(seq),
        // All of the key's versions again are better than none.
        VersionSelector::Foreign(_) => Some(Seq(u64::MAX)),
        VersionSelector::Null | VersionSelector::Latest => None,
    };
    let found = edge.store.version_place(&caller.cx, bucket, key, selector).await;
    Ok(found.map_err(from_store)?.or(if_absent))
}

/// ListObjectVersions.
pub(crate) async fn list(
    edge: &Edge,
    request: S3Request<dto::ListObjectVersionsInput>,
) -> S3Result<S3Response<dto::ListObjectVersionsOutput>> {
    let caller = Caller::of(&request)?;
    let input = request.input;
    let url = url_encoded(input.encoding_type.as_ref())?;
    let size = page_size(input.max_keys, "maxKeys")?;
    let bucket = caller.bucket()?;
    let after: Option<Key> = input
        .key_marker
        .clone()
        .filter(|key| !key.is_empty())
        .map(String::into_bytes);
    let after_version = version_marker(
        edge,
        &caller,
        &bucket,
        after.as_ref(),
        input.version_id_marker.as_deref(),
    )
    .await?;
    let query = ListVersions {
        bucket: bucket.info.id,
        prefix: input.prefix.clone().unwrap_or_default().into_bytes(),
        delimiter: delimiter_bytes(input.delimiter.as_ref()),
        after,
        after_version,
        limit: usize::try_from(size).unwrap_or(0),
    };
    let page = if size == 0 {
        Page {
            entries: Vec::new(),
            prefixes: Vec::new(),
            more: false,
        }
    } else {
        edge.store
            .list_versions(&caller.cx, &bucket, query)
            .await
            .map_err(from_store)?
    };
    let last = last_of(&page).filter(|_| page.more);
    let next_key = last.map(|key| listed(key, url));
    let next_version = page
        .entries
        .last()
        .filter(|(key, _)| last == Some(key))
        .map(|(_, found)| found.seq());
    let encoded = |text: Option<String>| Some(listed(text.unwrap_or_default().as_bytes(), url));
    let entries = list_entries::versions(&page, url, &Owners::new(&caller)?);
    let mut response = S3Response::new(dto::ListObjectVersionsOutput {
        common_prefixes: None,
        delete_markers: None,
        delimiter: input.delimiter.map(|delimiter| listed(delimiter.as_bytes(), url)),
        encoding_type: input.encoding_type,
        is_truncated: Some(page.more),
        key_marker: encoded(input.key_marker),
        max_keys: Some(size),
        name: Some(input.bucket),
        next_key_marker: next_key,
        next_version_id_marker: next_version.map(|seq| version_text(seq, false)),
        prefix: encoded(input.prefix),
        request_charged: None,
        version_id_marker: Some(input.version_id_marker.unwrap_or_default()),
        versions: None,
    });
    response.extensions.insert(entries);
    Ok(response)
}
