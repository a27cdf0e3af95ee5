//! Evaluates a hypothetical request with the same function and records that authorize real requests.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use access_policy::{
    Account, Acl, Action, Arn, Context, Controls, Key, Policy, Request, Requester, Resource, S3Action, Value, authorize,
};
use axum::Json;
use axum::extract::State;
use http::StatusCode;
use iam::entity::Kind;
use iam::{Iam, Principal};
use proxy::rules::access::{AccessRecords, BucketAccess};
use proxy::rules::object_acl;
use serde::{Deserialize, Serialize};
use store::{Class, StoreError, VersionSelector};

use crate::api::AdminParts;
use crate::api::handlers::{Answer, Parts, context, named_bucket, named_version};
use crate::api::refusal::{ApiError, Document};

const CONTEXT_ENTRIES_MAX: usize = 64;

/// `POST /v1/access/explain`
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Explain {
    /// An ARN, an access key, an account number or `anonymous`.
    pub principal: String,
    /// Such as `s3:GetObject`.
    pub action: String,
    /// An ARN, `BUCKET`, `BUCKET/KEY` or `*`.
    pub resource: String,
    /// The bucket's project, if the principal would find another bucket of that name, or none.
    pub project: Option<String>,
    /// Condition keys and their values.
    #[serde(default)]
    pub context: Vec<(String, String)>,
}

/// The response to [`Explain`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Explanation {
    /// The decision.
    pub allowed: bool,
    /// `allow`, `explicit_deny`, `no_identity_allow` and so on.
    pub reason: String,
    /// The same for people.
    pub message: String,
    /// The name of the policy that has the deciding statement.
    pub policy: Option<String>,
    /// That statement.
    pub statement: Option<serde_json::Value>,
    /// Condition keys that policies asked for and that had no value.
    pub missing_context: BTreeSet<String>,
}

/// The resource's side of the decision.
#[derive(Default)]
struct Target {
    owner: String,
    bucket: Arc<BucketAccess>,
    trust: Option<Arc<Policy>>,
    object_acl: Option<Acl>,
    tags: Vec<(String, String)>,
}

pub(in crate::api) async fn explain(State(parts): Parts, Document(wanted): Document<Explain>) -> Answer<Explanation> {
    let arn = wanted.arn();
    let (action, resource) = (Action::from_name(&wanted.action), Resource::from_arn(&arn));
    check(&wanted, action, resource).map_err(|problem| ApiError::new(StatusCode::BAD_REQUEST, problem))?;
    let iam = &parts.iam;
    let unknown = || not_found("no such principal: give an ARN, an active access key, an account number or anonymous");
    let principal = match wanted.principal.as_str() {
        "anonymous" => None,
        name => Some(iam.find_principal(name).await?.ok_or_else(unknown)?),
    };
    let home = principal.as_ref().map_or("", |principal| &principal.project);
    let target = match (action, resource) {
        (Action::S3(S3Action::CreateBucket | S3Action::ListAllMyBuckets), _) => Target::owned_by(home),
        (_, Resource::Bucket(bucket)) => Target::in_bucket(&parts, &wanted, home, bucket, None).await?,
        (_, Resource::Object { bucket, key }) => Target::in_bucket(&parts, &wanted, home, bucket, Some(key)).await?,
        (_, Resource::Arn(arn)) => Target::entity(iam, home, action, arn).await?,
    };
    if target.owner != home && !iam.is_active(&target.owner).await? {
        return Err(ApiError::new(
            StatusCode::CONFLICT,
            "the resource's project is disabled or deleted, so every request is denied",
        ));
    }
    let number = Some(iam.account_of(&target.owner).await?);
    let mut controls: Controls<'_> = target.bucket.controls(Account {
        id: &target.owner,
        number,
    });
    controls.policy = controls.policy.or(target.trust.as_deref());
    controls.object_acl = target.object_acl.as_ref();
    let context = &Assumed {
        given: &wanted.context,
        stored: &target.tags,
        now_ms: parts.clock.now_ms(),
        missing: RefCell::default(),
    };
    let requester = principal.as_deref().map_or(Requester::Anonymous, Principal::requester);
    let decision = authorize(
        &Request {
            requester,
            action,
            resource,
            context,
        },
        &controls,
    );
    Ok(Json(Explanation {
        allowed: decision.is_allowed(),
        reason: decision.label().to_owned(),
        message: decision.to_string(),
        policy: decision.statement().map(|deciding| deciding.policy.name().to_owned()),
        statement: decision.statement().map(|deciding| deciding.statement.to_json()),
        missing_context: context.missing.take(),
    }))
}

impl Explain {
    fn arn(&self) -> String {
        if self.resource.starts_with("arn:") || S3Action::parse(&self.action).is_none() {
            return self.resource.clone();
        }
        format!(
            "arn:aws:s3:::{}",
            self.resource.strip_prefix("s3://").unwrap_or(&self.resource)
        )
    }
}

fn service(action: Action<'_>) -> String {
    action.name().split_once(':').unwrap_or_default().0.to_ascii_lowercase()
}

fn check(wanted: &Explain, action: Action<'_>, resource: Resource<'_>) -> Result<(), String> {
    if wanted.context.len() > CONTEXT_ENTRIES_MAX {
        return Err(format!("give at most {CONTEXT_ENTRIES_MAX} condition keys"));
    }
    if let Some((name, _)) = wanted.context.iter().find(|(name, _)| Key::parse(name).is_none()) {
        return Err(format!("unsupported condition key {name:?}"));
    }
    let name = action.name();
    let (fits, form) = match action {
        Action::S3(action) if action.is_on_object() => (
            matches!(resource, Resource::Object { key, .. } if !key.is_empty()),
            "BUCKET/KEY",
        ),
        Action::S3(_) => (matches!(resource, Resource::Bucket(_)), "a bucket, without a key"),
        Action::Other(_) if matches!(service(action).as_str(), "iam" | "sts") => (
            matches!(resource, Resource::Arn(arn) if arn == "*" || Arn::parse(arn).is_some()),
            "an IAM ARN or *",
        ),
        Action::Other(_) => {
            return Err(format!(
                "unknown action {name:?}: use AWS's names, such as s3:GetObject"
            ));
        }
    };
    fits.then_some(())
        .ok_or_else(|| format!("the resource of {name} is {form}"))
}

fn not_found(message: &str) -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, message)
}

impl Target {
    fn owned_by(project: &str) -> Self {
        Self {
            owner: project.to_owned(),
            ..Self::default()
        }
    }

    fn set_tags(&mut self, prefix: &str, tags: impl IntoIterator<Item = (String, String)>) {
        self.tags = tags
            .into_iter()
            .map(|(name, value)| (format!("{prefix}/{name}"), value))
            .collect();
    }

    async fn in_bucket(
        parts: &AdminParts,
        wanted: &Explain,
        home: &str,
        name: &str,
        key: Option<&str>,
    ) -> Result<Self, ApiError> {
        let bucket = match parts.store.bucket(&context(parts, home), name).await {
            Ok(bucket) if wanted.project.is_none() => bucket,
            Ok(_) | Err(StoreError::NoSuchBucket) => named_bucket(parts, name, wanted.project.as_deref()).await?,
            Err(error) => return Err(error.into()),
        };
        let mut target = Self::owned_by(&bucket.info.project);
        let cx = context(parts, &target.owner);
        target.bucket = AccessRecords::new(parts.store.clone()).current(&cx, &bucket).await?;
        let Some(key) = key else { return Ok(target) };
        let version = match Context::get(&wanted.context, Key::VersionId) {
            Some(Value::Text(id)) => named_version(&id)?,
            _ => VersionSelector::Latest,
        };
        match parts.store.object(&cx, &bucket, key.as_bytes(), version).await {
            Ok(head) => {
                target.object_acl = object_acl::read(&head.object.extensions);
                target.set_tags("s3:ExistingObjectTag", head.object.tags);
            }
            Err(error) if error.class() == Class::Absent => {}
            Err(error) => return Err(error.into()),
        }
        Ok(target)
    }

    async fn entity(iam: &Iam, home: &str, action: Action<'_>, arn: &str) -> Result<Self, ApiError> {
        let needs_trust = service(action) == "sts";
        let Some((arn, account)) = Arn::parse(arn).and_then(|arn| Some((arn, arn.account.parse().ok()?))) else {
            return if needs_trust {
                Err(not_found("give a role's ARN as the resource"))
            } else {
                Ok(Self::owned_by(home))
            };
        };
        let mut target = Self::owned_by(
            &iam.project_of(account)
                .await?
                .ok_or_else(|| not_found("no such account"))?,
        );
        if needs_trust {
            let role = iam
                .role(account, arn.name())
                .await?
                .filter(|role| role.principal.identity.arn == arn.to_string());
            target.trust = Some(role.ok_or_else(|| not_found("no such role"))?.trust.clone());
        }
        let (kind, name) = match arn.resource.split_once('/') {
            Some(("user", _)) => (Kind::User, arn.name()),
            Some(("role", _)) => (Kind::Role, arn.name()),
            Some(("policy", _)) => (Kind::Policy, arn.name()),
            Some(("oidc-provider", name)) => (Kind::OidcProvider, name),
            _ => return Ok(target),
        };
        if let Some(entity) = iam.entities(&target.owner).named(kind, name).await? {
            target.set_tags("aws:ResourceTag", entity.tags);
        }
        Ok(target)
    }
}

/// The condition keys of the imagined request.
struct Assumed<'a> {
    given: &'a dyn Context,
    stored: &'a dyn Context,
    now_ms: u64,
    missing: RefCell<BTreeSet<String>>,
}

impl Context for Assumed<'_> {
    fn get(&self, key: Key<'_>) -> Option<Value<'_>> {
        let now = (key == Key::CurrentTime).then(|| Value::Number((self.now_ms / 1000).cast_signed()));
        let value = self.given.get(key).or_else(|| self.stored.get(key)).or(now);
        if value.is_none() {
            self.missing.borrow_mut().insert(key.to_string());
        }
        value
    }
}
