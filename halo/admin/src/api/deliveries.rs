//! The queues of replicas and events, and who may send replicas here.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::State;
use http::StatusCode;
use node::health::ProblemLine;
use proxy::rules::access::{AccessRecords, AccessSettings};
use proxy::rules::endpoints::Endpoints;
use serde::{Deserialize, Serialize};
use store::queues::{Destination, Queue, QueueStep, Scan};
use store::{DAY_MS, ListVersions, ShardId, StoreError};
use ts_rs::TS;

use super::AdminParts;
use super::handlers::{Answer, Parts, context, named_bucket, parse_version, version_text};
use super::model::DoneLine;
use super::refusal::{ApiError, Document};

/// The status warns of an older backlog.
const LAG_MAX_S: u64 = 900;
const WARNINGS_MAX: usize = 20;
const FAILED_PAGE: usize = 2000;

/// `GET /v1/deliveries`
#[derive(Serialize, Deserialize, TS)]
pub(crate) struct Deliveries {
    pub(crate) replication: Vec<DeliveryLine>,
    pub(crate) events: Vec<DeliveryLine>,
}

#[derive(Serialize, Deserialize, TS)]
pub(crate) struct DeliveryLine {
    pub(crate) bucket: String,
    pub(crate) project: String,
    /// `REMOTE/BUCKET`, or a target.
    pub(crate) destination: String,
    pub(crate) backlog: u64,
    pub(crate) lag_s: u64,
    /// The bucket is being searched for further versions to send.
    pub(crate) scanning: bool,
    pub(crate) failed: u64,
    /// Why the latest of them failed.
    pub(crate) failure: Option<String>,
    pub(crate) dropped: u64,
    /// Why the backlog waits.
    pub(crate) error: Option<String>,
}

/// The requests about one bucket: `allow` and `revoke` are for senders, `all` for resend, and `after` for failed.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct OfReplication {
    pub(crate) bucket: String,
    pub(crate) project: Option<String>,
    pub(crate) allow: Option<String>,
    pub(crate) revoke: Option<String>,
    pub(crate) all: bool,
    pub(crate) after: Option<(String, String)>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Senders {
    pub(crate) access_keys: BTreeSet<String>,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct FailedVersions {
    /// Keys and version ids.
    pub(crate) versions: Vec<(String, String)>,
    pub(crate) next: Option<(String, String)>,
}

pub(super) async fn queues(parts: &AdminParts) -> Result<Vec<(ShardId, Queue)>, StoreError> {
    let mut all = Vec::new();
    for (shard, queues) in parts.store.queues(&context(parts, ""), false).await {
        all.extend(queues?.into_iter().map(|queue| (shard, queue)));
    }
    all.sort_by(|(_, a), (_, b)| (&a.bucket.name, &a.destination).cmp(&(&b.bucket.name, &b.destination)));
    Ok(all)
}

fn line(queue: &Queue, endpoints: &Endpoints, now_ms: u64) -> DeliveryLine {
    let Queue {
        bucket,
        destination,
        state,
        ..
    } = queue;
    DeliveryLine {
        bucket: bucket.name.clone(),
        project: bucket.project.clone(),
        destination: destination.to_string(),
        backlog: state.waiting,
        lag_s: state.lag_s(now_ms),
        scanning: state.scan.is_some(),
        failed: state.failed,
        failure: state.failure.clone().filter(|_| state.failed > 0),
        dropped: state.dropped,
        error: endpoints
            .allowed(destination, &bucket.project)
            .err()
            .or(state.error.clone()),
    }
}

pub(super) async fn list(State(parts): Parts) -> Answer<Deliveries> {
    let endpoints = Endpoints::read(&parts.store, &context(&parts, "")).await?;
    let (mut replication, mut events) = (Vec::new(), Vec::new());
    for (_, queue) in queues(&parts).await? {
        let lines = if let Destination::Target(_) = queue.destination {
            &mut events
        } else {
            &mut replication
        };
        lines.push(line(&queue, &endpoints, parts.clock.now_ms()));
    }
    Ok(Json(Deliveries { replication, events }))
}

pub(super) async fn warnings(parts: &AdminParts) -> Result<Vec<ProblemLine>, ApiError> {
    let (endpoints, now_ms) = (
        Endpoints::read(&parts.store, &context(parts, "")).await?,
        parts.clock.now_ms(),
    );
    let mut warnings = Vec::new();
    if endpoints.0.is_empty() {
        return Ok(warnings);
    }
    let mut warn = |kind: &str, sentence| {
        warnings.push(ProblemLine {
            kind: kind.to_owned(),
            sentence,
        })
    };
    for import in parts.transfer().imports().await? {
        if let Some(error) = import.error {
            warn(
                "import_stopped",
                format!("the import of {} does not advance: {error}", import.bucket),
            );
        }
    }
    for (_, queue) in queues(parts).await? {
        let DeliveryLine {
            bucket,
            destination,
            backlog,
            lag_s,
            failed,
            dropped,
            error,
            ..
        } = line(&queue, &endpoints, now_ms);
        let what = if let Destination::Target(_) = queue.destination {
            "events"
        } else {
            "replicas"
        };
        let which = format!("{what} of the bucket {bucket:?} for {destination}");
        if let Some(why) =
            error.or((lag_s > LAG_MAX_S).then(|| "they are written faster than they are delivered".to_owned()))
        {
            warn(
                "delivery_behind",
                format!("{backlog} {which} have waited for up to {lag_s} s: {why}"),
            );
        }
        if failed > 0 {
            warn(
                "replicas_failed",
                format!("{failed} {which} have failed: see `halo admin replication status`"),
            );
        }
        if now_ms < queue.state.dropped_ms + DAY_MS {
            warn(
                "events_dropped",
                format!("{dropped} {which} were dropped, because its queue was full"),
            );
        }
    }
    warnings.truncate(WARNINGS_MAX);
    Ok(warnings)
}

pub(super) async fn senders(State(parts): Parts, Document(wanted): Document<OfReplication>) -> Answer<Senders> {
    let bucket = named_bucket(&parts, &wanted.bucket, wanted.project.as_deref()).await?;
    let (records, cx) = (
        AccessRecords::new(parts.store.clone()),
        context(&parts, &bucket.info.project),
    );
    let mut allowed = None;
    if let Some(key) = wanted.allow {
        let unknown = || {
            ApiError::new(
                StatusCode::NOT_FOUND,
                "that access key is not active on this cluster: create it first",
            )
        };
        let holder = parts
            .iam
            .credential(&key)
            .await?
            .ok_or_else(unknown)?
            .principal
            .holder();
        allowed = Some((key, holder));
        records.allow_foreign_versions(&cx, &bucket).await?;
    }
    let edit = |settings: &mut AccessSettings| {
        settings.replica_keys.extend(allowed.clone());
        match wanted
            .revoke
            .as_ref()
            .is_none_or(|key| settings.replica_keys.remove(key).is_some())
        {
            true => Ok(()),
            false => Err(ApiError::new(
                StatusCode::CONFLICT,
                "that access key may not write replicas to the bucket",
            )),
        }
    };
    records.change(&cx, &bucket, edit).await??;
    Ok(Json(Senders {
        access_keys: records.read(&cx, &bucket).await?.replica_keys.into_keys().collect(),
    }))
}

pub(super) async fn resend(State(parts): Parts, Document(wanted): Document<OfReplication>) -> Answer<DoneLine> {
    let bucket = named_bucket(&parts, &wanted.bucket, wanted.project.as_deref()).await?;
    let (cx, info) = (context(&parts, ""), &bucket.info);
    let rules = store::queues::Replication::of(&parts.store.bucket_state(&cx, &bucket).await?.0);
    let rules = rules
        .ok_or_else(|| ApiError::new(StatusCode::CONFLICT, "the bucket has no replication rules"))?
        .rules;
    let scan = Scan {
        failed: true,
        unsent: wanted.all,
        stored: wanted.all,
        ..Scan::default()
    };
    for queue in BTreeSet::from_iter(rules.iter().map(|rule| rule.destination.queue_in(info.id))) {
        parts
            .store
            .step_queue(&cx, info.shard, queue, QueueStep::StartScan(scan))
            .await?;
    }
    Ok(Json(DoneLine {
        done: "the versions are being queued; `halo admin replication status --wait` follows them".to_owned(),
    }))
}

pub(super) async fn failed(State(parts): Parts, Document(wanted): Document<OfReplication>) -> Answer<FailedVersions> {
    let bucket = named_bucket(&parts, &wanted.bucket, wanted.project.as_deref()).await?;
    let mut list = ListVersions {
        limit: FAILED_PAGE,
        ..ListVersions::default()
    };
    if let Some((key, place)) = wanted.after {
        (list.after, list.after_version) = (Some(key.into()), Some(parse_version(&place)?));
    }
    let (page, mut found) = (
        parts.store.list_versions(&context(&parts, ""), &bucket, list).await?,
        FailedVersions::default(),
    );
    for (key, version) in page.entries {
        let (key, row) = (String::from_utf8_lossy(&key).into_owned(), version.into_row());
        if row.extensions().replication_status() == Some("FAILED") {
            found.versions.push((key.clone(), row.version_id()));
        }
        found.next = page.more.then(|| (key, version_text(row.seq(), false)));
    }
    Ok(Json(found))
}
