//! Endpoints for bucket and project quotas. These are the same quotas that Swift's headers set.

use axum::Json;
use axum::extract::{Query, State};
use http::StatusCode;
use proxy::rules::quota::{self, LimitChange, QuotaChange};
use serde::{Deserialize, Deserializer, Serialize};
use store::Quota;
use ts_rs::TS;

use super::AdminParts;
use super::handlers::{Answer, Parts, context, named_bucket};
use super::refusal::{ApiError, Document};

/// The response of `/v1/quota`; null is no limit.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, TS)]
pub struct QuotaLine {
    /// Bytes of all versions.
    pub bytes: Option<u64>,
    /// Current objects.
    pub objects: Option<u64>,
}

/// `POST /v1/quota`: an absent limit stays, and null removes it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, TS)]
#[serde(deny_unknown_fields)]
pub struct NewQuota {
    /// Bytes of all versions.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[ts(optional)]
    pub bytes: Option<Limit>,
    /// Current objects.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[ts(optional)]
    pub objects: Option<Limit>,
}

/// A number, or no limit.
pub type Limit = Option<u64>;

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Limit>, D::Error> {
    Limit::deserialize(deserializer).map(Some)
}

impl NewQuota {
    fn change(self) -> QuotaChange {
        let [bytes, objects] = [self.bytes, self.objects].map(|limit| match limit {
            None => LimitChange::Keep,
            Some(None) => LimitChange::Remove,
            Some(Some(limit)) => LimitChange::Set(limit),
        });
        QuotaChange { bytes, objects }
    }
}

#[derive(Deserialize)]
pub(super) struct Scope {
    bucket: Option<String>,
    project: Option<String>,
}

pub(super) async fn show(State(parts): Parts, Query(scope): Query<Scope>) -> Answer<QuotaLine> {
    quota_after(&parts, scope, None).await
}

pub(super) async fn set(
    State(parts): Parts,
    Query(scope): Query<Scope>,
    Document(wanted): Document<NewQuota>,
) -> Answer<QuotaLine> {
    quota_after(&parts, scope, Some(wanted.change())).await
}

async fn quota_after(parts: &AdminParts, scope: Scope, change: Option<QuotaChange>) -> Answer<QuotaLine> {
    let Quota { bytes, objects } = match (scope.bucket, scope.project) {
        (Some(name), project) => {
            let bucket = named_bucket(parts, &name, project.as_deref()).await?;
            let cx = context(parts, &bucket.info.project);
            if let Some(change) = change {
                quota::change_bucket(&parts.store, &cx, &bucket, change).await?;
            }
            quota::of_bucket(&parts.store, &cx, &bucket).await?
        }
        (None, Some(project)) => {
            let project = parts.directory.project_meant(&project).await?;
            let cx = context(parts, &project);
            if let Some(change) = change {
                quota::change_project(&parts.store, &cx, &project, change).await?;
            }
            quota::of_project(&parts.store, &cx, &project).await?
        }
        (None, None) => return Err(ApiError::new(StatusCode::BAD_REQUEST, "name a bucket or a project")),
    };
    Ok(Json(QuotaLine { bytes, objects }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_absent_limit_stays_and_null_removes_it() {
        for (text, bytes) in [
            ("{}", LimitChange::Keep),
            (r#"{"bytes":null}"#, LimitChange::Remove),
            (r#"{"bytes":0}"#, LimitChange::Set(0)),
        ] {
            let wanted: NewQuota = serde_json::from_str(text).unwrap();
            let objects = LimitChange::Keep;
            assert_eq!(wanted.change(), QuotaChange { bytes, objects });
            assert_eq!(serde_json::to_string(&wanted).unwrap(), text);
        }
        assert!(serde_json::from_str::<NewQuota>(r#"{"byte":1}"#).is_err());
    }
}
