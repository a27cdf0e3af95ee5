//! Storage classes: their policies and usage.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, Query, State};
use http::StatusCode;
use ids::PolicyId;
use serde::{Deserialize, Serialize};
use store::{ClassSetting, ClassTotals, StorageClass, Tier};

use super::handlers::{Answer, Parts, bucket_page, context, named_bucket};
use super::model::DoneLine;
use super::refusal::{ApiError, Document};
use super::{AdminParts, policies};

/// `GET /v1/classes`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClassList {
    /// A class has one entry for each policy that it is mapped to or has objects in.
    pub classes: Vec<ClassLine>,
}

/// A class in one policy.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClassLine {
    /// AWS's name.
    pub class: String,
    /// The policy's name.
    pub policy: String,
    /// Whether new objects of the class go there.
    pub mapped: bool,
    /// As in [`NewClass`]; null for STANDARD and unless it is mapped.
    pub min_size: Option<u64>,
    /// Current objects.
    pub objects: u64,
    /// Their size.
    pub bytes: u64,
    /// Noncurrent versions.
    pub noncurrent: u64,
    /// Their size.
    pub noncurrent_bytes: u64,
}

/// `POST /v1/classes/{class}`
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewClass {
    /// The policy's name.
    pub policy: String,
    /// Rules without a size filter do not move smaller objects into the class. Defaults to 128 KiB.
    pub min_size: Option<u64>,
}

#[derive(Deserialize)]
pub(super) struct Scope {
    bucket: Option<String>,
    project: Option<String>,
}

pub(super) async fn list(State(parts): Parts, Query(scope): Query<Scope>) -> Answer<ClassList> {
    let mapped = parts.store.classes(&context(&parts, "")).await?;
    let mut usage = usage(&parts, scope).await?;
    for (&class, &ClassSetting { policy, .. }) in &mapped {
        usage.entry(Tier { class, policy }).or_default();
    }
    let Json(all) = policies::list(State(parts)).await?;
    let names: BTreeMap<_, _> = all
        .policies
        .into_iter()
        .map(|policy| (policy.id, policy.name))
        .collect();
    let classes = usage.into_iter().map(|(Tier { class, policy }, totals)| {
        let setting = mapped.get(&class).filter(|setting| setting.policy == policy);
        ClassLine {
            class: class.name().to_owned(),
            policy: names.get(&policy.0).cloned().unwrap_or_else(|| policy.0.to_string()),
            mapped: setting.is_some() || class == StorageClass::Standard,
            min_size: setting.map(|setting| setting.transition_bytes_min),
            objects: totals.objects,
            bytes: totals.bytes,
            noncurrent: totals.noncurrent,
            noncurrent_bytes: totals.noncurrent_bytes,
        }
    });
    Ok(Json(ClassList {
        classes: classes.collect(),
    }))
}

async fn usage(parts: &AdminParts, scope: Scope) -> Result<ClassTotals, ApiError> {
    let (mut buckets, mut next) = match (scope.bucket, scope.project) {
        (Some(name), project) => {
            let bucket = named_bucket(parts, &name, project.as_deref()).await?;
            (vec![bucket.info.as_ref().clone()], None)
        }
        (None, Some(_)) => return Err(ApiError::new(StatusCode::BAD_REQUEST, "a project needs a bucket")),
        (None, None) => bucket_page(parts, None).await?,
    };
    let (cx, mut usage) = (context(parts, ""), ClassTotals::new());
    loop {
        for (tier, totals) in parts.store.class_totals(&cx, &buckets).await?.into_iter().flatten() {
            let sum = usage.entry(tier).or_default();
            sum.objects += totals.objects;
            sum.bytes = sum.bytes.saturating_add(totals.bytes);
            sum.noncurrent += totals.noncurrent;
            sum.noncurrent_bytes = sum.noncurrent_bytes.saturating_add(totals.noncurrent_bytes);
        }
        if next.is_none() {
            return Ok(usage);
        }
        (buckets, next) = bucket_page(parts, next).await?;
    }
}

pub(super) async fn set(
    State(parts): Parts,
    Path(class): Path<String>,
    Document(wanted): Document<NewClass>,
) -> Answer<DoneLine> {
    let class = named(&class)?;
    let Json(policy) = policies::show(State(parts.clone()), Path(wanted.policy)).await?;
    let setting = ClassSetting {
        policy: PolicyId(policy.id),
        transition_bytes_min: wanted.min_size.unwrap_or(ClassSetting::TRANSITION_BYTES_MIN),
    };
    parts
        .store
        .set_class(&context(&parts, ""), class, Some(setting))
        .await?;
    let done = format!("the policy {} stores new objects of {}", policy.name, class.name());
    Ok(Json(DoneLine { done }))
}

pub(super) async fn remove(State(parts): Parts, Path(class): Path<String>) -> Answer<DoneLine> {
    parts
        .store
        .set_class(&context(&parts, ""), named(&class)?, None)
        .await?;
    Ok(Json(removed(&class)))
}

pub(crate) fn removed(class: &str) -> DoneLine {
    DoneLine {
        done: format!("{class} accepts no new objects; existing ones stay readable"),
    }
}

fn named(name: &str) -> Result<StorageClass, ApiError> {
    StorageClass::named(&name.to_ascii_uppercase()).ok_or_else(|| {
        let names = StorageClass::ALL.map(StorageClass::name)[1..].join(", ");
        ApiError::new(
            StatusCode::BAD_REQUEST,
            format!("unknown storage class: choose one of {names}"),
        )
    })
}
