//! Container requests: creation, deletion, settings and statistics.

use http::{Method, StatusCode};
use store::{Created, StoreError, Versioning};

use super::acl::{self, AclKind};
use super::authorize::{OWNERS_ONLY, READ, WRITE};
use super::format::Format;
use super::limits::{CONTAINER_NAME_MAX, metadata_changes};
use super::listing::{Page, render};
use super::path::quote;
use super::policies::{self, POLICY};
use super::reply::{Answer, Content, Refused, Reply, bad_request, from_store, not_found, refuse};
use super::request::{SwiftRequest, is_true};
use super::timestamp::http_date;
use super::work::Work;
use super::{bucket_policy, objects, quota, sync, versions};
use crate::bucket_deletion::delete_bucket;
use crate::object_text::{seconds, unquote};
use crate::rules::archive::{HISTORY, STACK};
use crate::rules::metadata_limits::Subject;
use crate::rules::settings::{Changes, Container, Settings};

/// Versions kept in the container itself.
const ENABLED: &str = "x-versions-enabled";

/// Answers a request to a container.
pub(crate) async fn handle(request: &SwiftRequest) -> Answer {
    match request.method {
        Method::GET | Method::HEAD => show(request).await,
        Method::PUT => create(request).await,
        Method::POST => post(request).await,
        Method::DELETE => delete(request).await,
        _ => Err(Box::new(
            refuse(StatusCode::METHOD_NOT_ALLOWED).with("allow", "GET, HEAD, PUT, POST, DELETE, OPTIONS"),
        )),
    }
}

/// The container as a request to it or to its objects is told of it.
fn describe(request: &SwiftRequest, container: &Container, reply: &mut Reply) {
    let totals = &container.totals;
    reply.set("x-container-object-count", totals.objects.to_string());
    reply.set(
        "x-container-bytes-used",
        (totals.bytes + totals.noncurrent_bytes).to_string(),
    );
    let born = container.bucket.info.created_ms;
    reply.set("x-timestamp", seconds(born));
    reply.set("x-put-timestamp", seconds(born));
    reply.set(
        "last-modified",
        http_date(container.settings.modified_ms().unwrap_or(born)),
    );
    let policies = request.swift.store.policies();
    let policy = container.bucket.info.policy;
    reply.set(
        POLICY,
        policies::name_of(&policies, &request.swift.options.policy, policy),
    );
    reply.set("accept-ranges", "bytes");
    if container.config.versioning != Versioning::Off {
        let enabled = container.config.versioning == Versioning::Enabled;
        reply.set(ENABLED, if enabled { "True" } else { "False" });
    }
    for (name, value) in container.settings.iter() {
        // The name is kept, not the text that was sent: it may have had bytes that no header can have.
        if name == STACK || name == HISTORY {
            reply.set(name, quote(value));
        } else if name == super::sync::KEY
            && request
                .principal
                .as_ref()
                .is_some_and(|who| who.is_for_some_containers())
        {
            // It also opens the peer container.
        } else if request.is_owner() || !OWNERS_ONLY.contains(&name) {
            reply.set(name, value);
        }
    }
}

async fn show(request: &SwiftRequest) -> Answer {
    let versions = request.work == Work::Versions;
    let format = if versions {
        versions::format(request)?
    } else {
        Format::of(request)?
    };
    let page = Page::of(request)?;
    let container = request.container().await?;
    let mut reply = Reply::new(StatusCode::NO_CONTENT);
    describe(request, &container, &mut reply);
    reply.set("content-type", format.media_type());
    if request.method == Method::HEAD {
        return Ok(reply);
    }
    let entries = if versions {
        versions::list(request, &container, &page).await?
    } else {
        objects::list(request, &container, &page).await?
    };
    if !entries.is_empty() || format != Format::Text {
        reply.status = StatusCode::OK;
        reply.body = Content::Whole(render(&entries, format, ("container", request.path.container())));
    }
    Ok(reply)
}

/// What a request sets, checked.
async fn changes(request: &SwiftRequest) -> Result<Changes, Refused> {
    let mut changes = metadata_changes(&request.headers, Subject::Container)?;
    for (name, kind) in [(READ, AclKind::Read), (WRITE, AclKind::Write)] {
        if let Some(list) = request.header(name) {
            changes.push((name.to_owned(), Some(acl::clean(list, kind)?)));
        }
    }
    for name in [READ, WRITE, STACK, HISTORY] {
        let remove = name.replacen("x-", "x-remove-", 1);
        if request.headers.contains_key(remove.as_str()) && !request.headers.contains_key(name) {
            changes.push((name.to_owned(), None));
        }
    }
    changes.extend(sync_changes(request)?);
    changes.extend(archive_changes(request)?);
    quota::check_container_change(&changes)?;
    if !request.is_owner() {
        changes.retain(|(name, _)| !OWNERS_ONLY.contains(&name.as_str()));
    }
    super::authorize::check_settings_in_scope(request, &changes)?;
    bucket_policy::check_new_acls(request, &changes).await?;
    for (name, value) in &changes {
        if let (STACK | HISTORY, Some(archive)) = (name.as_str(), value) {
            bucket_policy::check_archive(request, archive).await?;
        }
    }
    Ok(changes)
}

/// Where the container is sent to, and the key it shares with that place.
fn sync_changes(request: &SwiftRequest) -> Result<Changes, Refused> {
    let mut changes = Changes::new();
    if let Some(to) = request.header(sync::TO).map(str::trim) {
        if !to.is_empty() {
            let realms = sync::Realms(&request.swift.options.sync);
            realms.destination(to).map_err(bad_request)?;
        }
        changes.push((sync::TO.to_owned(), Some(to.to_owned())));
    }
    if let Some(key) = request.header(sync::KEY) {
        changes.push((sync::KEY.to_owned(), Some(key.to_owned())));
    }
    for name in [sync::TO, sync::KEY] {
        let remove = name.replacen("x-", "x-remove-", 1);
        if request.headers.contains_key(remove.as_str()) && !request.headers.contains_key(name) {
            changes.push((name.to_owned(), None));
        }
    }
    Ok(changes)
}

/// What the changes mean for container sync is arranged before they are made. Versions are not synced (Swift).
async fn arrange_sync(
    request: &SwiftRequest,
    bucket: &store::Bucket,
    container: Option<&Container>,
    changes: &Changes,
) -> Result<(), Refused> {
    let (settings, config) = match container {
        Some(container) => (container.settings.clone(), container.config.clone()),
        None => Default::default(),
    };
    let intent = sync::Intent::of(&settings, changes);
    let enabled = match versioning(request) {
        Some(wanted) => wanted == Versioning::Enabled,
        None => config.versioning == Versioning::Enabled,
    };
    if intent.sends() && enabled {
        return Err(bad_request(if sync::is_source(&settings) {
            "Cannot enable object versioning on a container configured as source of container syncing."
        } else {
            "Cannot configure container sync on a container with object versioning configured."
        }));
    }
    sync::arrange(&request.swift, &request.cx, bucket, &config, &intent).await
}

/// The two places for old versions exclude each other.
fn archive_changes(request: &SwiftRequest) -> Result<Changes, Refused> {
    let given = |name: &str| request.header(name).map(str::trim).filter(|value| !value.is_empty());
    let mut changes = Changes::new();
    match (given(STACK), given(HISTORY)) {
        (Some(_), Some(_)) => {
            return Err(bad_request(
                "Only one of X-Versions-Location or X-History-Location may be specified",
            ));
        }
        (Some(place), None) => changes.extend(place_for_versions(STACK, HISTORY, place)?),
        (None, Some(place)) => changes.extend(place_for_versions(HISTORY, STACK, place)?),
        (None, None) => {
            let emptied = [STACK, HISTORY]
                .into_iter()
                .filter(|name| request.headers.contains_key(*name));
            changes.extend(emptied.map(|name| (name.to_owned(), None)));
        }
    }
    if !changes.iter().any(|(_, place)| place.is_some()) {
        return Ok(changes);
    }
    if request.header(ENABLED).is_some_and(is_true) {
        return Err(bad_request("Versioning is enabled in the container"));
    }
    Ok(changes)
}

fn place_for_versions(name: &str, other: &str, place: &str) -> Result<Changes, Refused> {
    let place = unquote(place).filter(|place| !place.is_empty() && !place.contains('/'));
    let place = place.ok_or_else(|| bad_request(format!("Invalid container name in {name}")))?;
    Ok(vec![(name.to_owned(), Some(place)), (other.to_owned(), None)])
}

/// Which versioning a request asks for.
fn versioning(request: &SwiftRequest) -> Option<Versioning> {
    let enabled = is_true(request.header(ENABLED)?);
    Some(if enabled {
        Versioning::Enabled
    } else {
        Versioning::Suspended
    })
}

async fn set_versioning(
    request: &SwiftRequest,
    bucket: &store::Bucket,
    container: Option<&Container>,
) -> Result<(), Refused> {
    let Some(wanted) = versioning(request) else {
        return Ok(());
    };
    if let Some(container) = container {
        let archives = [STACK, HISTORY]
            .into_iter()
            .any(|name| container.settings.get(name).is_some());
        if wanted == Versioning::Enabled && archives {
            return Err(bad_request(
                "Cannot enable object versioning on a container with a versions location",
            ));
        }
        if wanted == Versioning::Suspended && container.config.versioning == Versioning::Off {
            return Ok(());
        }
    } else if wanted == Versioning::Suspended {
        return Ok(());
    }
    let done = request.swift.store.set_versioning(&request.cx, bucket, wanted).await;
    done.map_err(from_store)
}

async fn create(request: &SwiftRequest) -> Answer {
    let name = request.path.container();
    let changes = changes(request).await?;
    let policy = policies::asked(request)?;
    if name.len() > CONTAINER_NAME_MAX {
        let why = format!(
            "Container name length of {} longer than {CONTAINER_NAME_MAX}",
            name.len()
        );
        return Err(bad_request(why));
    }
    let swift = &request.swift;
    let first = swift.options.new_buckets.settings();
    let (bucket, created) = match swift
        .access
        .create_bucket(&request.cx, name, false, policy.unwrap_or_default(), first)
        .await
    {
        Ok(made) => made,
        Err(StoreError::BucketTaken | StoreError::BucketBusy) => return Err(refuse(StatusCode::CONFLICT)),
        Err(error) => return Err(from_store(error)),
    };
    if policy.is_some_and(|policy| policy != bucket.info.policy) {
        let policies = request.swift.store.policies();
        let kept = policies::name_of(&policies, &request.swift.options.policy, bucket.info.policy);
        return Err(Box::new(refuse(StatusCode::CONFLICT).with(POLICY, &kept)));
    }
    let container = swift.container_of(&request.cx, Some(bucket.clone())).await?;
    arrange_sync(request, &bucket, container.as_deref(), &changes).await?;
    set_versioning(request, &bucket, container.as_deref()).await?;
    Settings::change_container(&request.swift.store, &request.cx, &bucket, &changes).await?;
    Ok(Reply::new(match created {
        Created::New => StatusCode::CREATED,
        Created::AlreadyOwned => StatusCode::ACCEPTED,
    }))
}

async fn post(request: &SwiftRequest) -> Answer {
    let changes = changes(request).await?;
    let container = request.container().await?;
    arrange_sync(request, &container.bucket, Some(&container), &changes).await?;
    set_versioning(request, &container.bucket, Some(&container)).await?;
    Settings::change_container(&request.swift.store, &request.cx, &container.bucket, &changes).await?;
    Ok(Reply::new(StatusCode::NO_CONTENT))
}

async fn delete(request: &SwiftRequest) -> Answer {
    let bucket = request.find_bucket().await?.ok_or_else(not_found)?;
    match delete_bucket(&request.swift.store, &request.cx, &bucket).await {
        Ok(()) => Ok(Reply::new(StatusCode::NO_CONTENT)),
        Err(error) => Err(from_store(error)),
    }
}
