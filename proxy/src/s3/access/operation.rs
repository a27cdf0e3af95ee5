//! The permissions that an operation needs, checked before its handler runs.

use std::sync::Arc;

use access_policy::{Basis, Decision, Refusal, S3Action};
use http::HeaderMap;
use identity::policy::is_service_project;
use s3s::S3Result;
use store::{Bucket, Class, StoreError};

use super::{Check, Details, Guarded, Target};
use crate::s3::conditions::Tags;
use crate::s3::errors::{error, from_store, invalid_request, unavailable};
use crate::s3::request::Caller;
use crate::s3::service::Edge;
use crate::s3::{acl, tagging};

/// How an operation is authorized.
pub(crate) enum Kind {
    /// There is no bucket.
    Account,
    NewBucket {
        with_lock: bool,
    },
    /// By the names alone.
    Plain,
    /// The object's tags and ACL may matter.
    ExistingObject,
    /// The object gets the tags of the request.
    NewObject,
    /// A part of the upload with this id, or its completion.
    Upload(String),
    Delete,
    /// By the handler, which knows more: the version that it opened, the source of a copy, each key of a batch.
    InHandler,
}

/// A request, as far as authorization looks at it.
pub(crate) struct Operation {
    pub(crate) action: S3Action,
    pub(crate) kind: Kind,
    pub(crate) key: Option<String>,
    pub(crate) version: Option<String>,
    pub(crate) details: Details,
}

impl Operation {
    pub(crate) fn new(action: S3Action) -> Self {
        Self {
            action,
            kind: Kind::Plain,
            key: None,
            version: None,
            details: Details::default(),
        }
    }

    pub(crate) fn check(&self) -> Check<'_> {
        Check {
            action: self.action,
            key: self.key.as_deref(),
            version: self.version.as_deref(),
            row: None,
            details: Some(&self.details),
        }
    }
}

impl Edge {
    /// Authorizes a request. From here on it acts in the project of the bucket's owner, whose quota it uses.
    pub(crate) async fn authorize(
        &self,
        caller: &mut Caller,
        headers: &HeaderMap,
        bucket: &str,
        mut operation: Operation,
    ) -> S3Result<()> {
        if caller.project().is_some_and(is_service_project) {
            return Err(error("AccessDenied"));
        }
        caller.facts.refuse_repeated_headers()?;
        caller.facts.region = Some(Arc::clone(&self.region));
        caller.cx.bypass_governance &=
            matches!(operation.action, S3Action::DeleteObject | S3Action::PutObjectRetention);
        if caller.principal.is_none() && !caller.overrides.is_empty() {
            return Err(invalid_request(
                "Request specific response headers cannot be used for anonymous GET requests.",
            ));
        }
        match operation.kind {
            Kind::Account => caller.require_in_account(bucket, operation.check())?,
            Kind::NewBucket { with_lock } => {
                operation.details.bucket_tags = tagging::of_new_bucket(caller)?;
                self.authorize_creation(caller, headers, bucket, operation.check(), with_lock)
                    .await?;
            }
            _ => {
                if matches!(operation.kind, Kind::NewObject) {
                    operation.details.object_tags = tagging::from_header(caller.tagging.as_deref())?;
                    operation.details.lock = caller.extensions.lock();
                }
                let guarded = self
                    .find_bucket(caller, bucket, caller.expected_owner.as_deref())
                    .await?;
                if caller.cx.project != guarded.bucket.info.project {
                    caller.cx = caller.cx.in_bucket_of(guarded.bucket.info.project.clone());
                }
                caller.target = Some(Target { guarded, operation });
                self.authorize_target(caller, headers).await?;
                let (guarded, check) = caller.check()?;
                // Like a temporary URL of Swift, a share link is open to anybody who has it, for months.
                if caller.own_bytes_only && guarded.access.block().restrict_public_buckets {
                    return Err(error("AccessDenied"));
                }
                if check.key.is_some()
                    && matches!(
                        check.action,
                        S3Action::PutObject | S3Action::DeleteObject | S3Action::AbortMultipartUpload
                    )
                {
                    caller.own_object = self.require_own_object(caller, check).await?;
                }
            }
        }
        caller.encryption.invalid.take().map_or(Ok(()), Err)
    }

    /// The bucket that a name means to the caller. It authorizes no action.
    pub(crate) async fn find_bucket(
        &self,
        caller: &Caller,
        name: &str,
        expected_owner: Option<&str>,
    ) -> S3Result<Guarded> {
        // A copy already acts for the owner of its target, whose Swift containers the caller must not find by name.
        let cx = caller.cx.acting_for(caller.project().unwrap_or_default().to_owned());
        let bucket = self.store.bucket(&cx, name).await.map_err(from_store)?;
        if is_service_project(&bucket.info.project) {
            return Err(error("NoSuchBucket"));
        }
        let guarded = self.guard(caller, bucket).await.map_err(from_store)?;
        let owner = &guarded.bucket.info.project;
        let is_active = caller.project() == Some(owner)
            || self
                .iam
                .is_active(owner)
                .await
                .map_err(unavailable)
                .map_err(from_store)?;
        if !is_active || expected_owner.is_some_and(|id| id != owner && id.parse().ok() != Some(guarded.account)) {
            return Err(error("AccessDenied"));
        }
        Ok(guarded)
    }

    pub(super) async fn guard(&self, caller: &Caller, bucket: Bucket) -> Result<Guarded, StoreError> {
        let account = match &caller.principal {
            Some(principal) if principal.project == bucket.info.project => principal.account,
            _ => self.iam.account_of(&bucket.info.project).await.map_err(unavailable)?,
        };
        let access = self.access.get(&caller.cx, &bucket).await?;
        Ok(Guarded {
            bucket,
            access,
            account,
        })
    }

    async fn authorize_target(&self, caller: &Caller, headers: &HeaderMap) -> S3Result<()> {
        let Target { guarded, operation } = caller.target()?;
        let check = operation.check();
        match &operation.kind {
            Kind::Account | Kind::NewBucket { .. } | Kind::Plain => caller.require(guarded, check),
            Kind::ExistingObject if caller.needs_row(guarded) || !caller.may_see_absence(guarded, check) => {
                let head = self.object(caller).await?;
                caller.require_bypass(guarded, check.with_row(&head.object))
            }
            Kind::ExistingObject => {
                caller.require(guarded, check)?;
                caller.require_bypass(guarded, check)
            }
            Kind::NewObject => caller.require_write(headers, &operation.details),
            Kind::Upload(id) => self.authorize_part(caller, id, operation.details.clone()).await,
            Kind::Delete => caller.require_delete(guarded, check, caller.compares_etag()),
            Kind::InHandler => Ok(()),
        }
    }

    async fn authorize_creation(
        &self,
        caller: &Caller,
        headers: &HeaderMap,
        name: &str,
        check: Check<'_>,
        with_lock: bool,
    ) -> S3Result<()> {
        caller.require_in_account(name, check)?;
        let has_tags = check.details.is_some_and(|details| !details.bucket_tags.is_empty());
        let actions = needed([
            (with_lock, S3Action::PutBucketObjectLockConfiguration),
            (with_lock, S3Action::PutBucketVersioning),
            (has_tags, S3Action::TagResource),
            (acl::shares(headers, &caller.cx.project), S3Action::PutBucketAcl),
            (
                headers.contains_key("x-amz-object-ownership"),
                S3Action::PutBucketOwnershipControls,
            ),
        ]);
        for action in actions {
            caller.require_in_account(name, check.with_action(action))?;
            // A repeated CreateBucket can change an existing bucket, so that bucket's policy applies.
            match self.store.bucket(&caller.cx, name).await {
                Ok(bucket) if bucket.info.project == caller.cx.project => {
                    let guarded = self.guard(caller, bucket).await.map_err(from_store)?;
                    caller.require(&guarded, check.with_action(action))?;
                    if action == S3Action::TagResource {
                        caller.require_no_deny(&guarded, check.with_action(S3Action::PutBucketTagging))?;
                    }
                }
                Ok(_) | Err(StoreError::NoSuchBucket) => {}
                Err(cause) => return Err(from_store(cause)),
            }
        }
        Ok(())
    }

    /// Parts do not repeat the headers that conditions required of CreateMultipartUpload, so the upload supplies them.
    pub(crate) async fn authorize_part(&self, caller: &Caller, id: &str, mut details: Details) -> S3Result<()> {
        let (guarded, check) = caller.check()?;
        caller.require_read_for_etag(guarded, check, caller.compares_etag())?;
        if caller.may(guarded, check.with_details(&details)) {
            return Ok(());
        }
        if let (Ok(id), Some(key)) = (id.parse(), check.key) {
            match self.store.upload(&caller.cx, &guarded.bucket, key.as_bytes(), id).await {
                Ok(upload) => {
                    let spellings = acl_headers(&guarded.bucket.info.project, upload.extensions.access().is_some());
                    details.inherit(upload);
                    for header in spellings {
                        details.inherited.push(header);
                        if caller.may(guarded, check.with_details(&details)) {
                            return Ok(());
                        }
                        details.inherited.pop();
                    }
                }
                Err(cause) if cause.class() == Class::Absent => {}
                Err(cause) => return Err(from_store(cause)),
            }
        }
        caller.require(guarded, check.with_details(&details))
    }
}

/// The ACL headers that an upload may have begun with. It stores only the resulting grants, which no part can change.
fn acl_headers(bucket_owner: &str, has_acl: bool) -> Vec<(&'static str, String)> {
    let shared = ["public-read", "public-read-write", "authenticated-read"]
        .into_iter()
        .filter(|_| has_acl);
    let canned = ["private", "bucket-owner-full-control", "bucket-owner-read"]
        .into_iter()
        .chain(shared);
    let grant = ("x-amz-grant-full-control", format!("id={bucket_owner}"));
    canned
        .map(|name| ("x-amz-acl", name.to_owned()))
        .chain([grant])
        .collect()
}

fn needed<const N: usize>(actions: [(bool, S3Action); N]) -> impl Iterator<Item = S3Action> {
    actions
        .into_iter()
        .filter_map(|(is_needed, action)| is_needed.then_some(action))
}

impl Caller {
    /// Authorizes a new object, and what its headers ask for.
    pub(crate) fn require_write(&self, headers: &HeaderMap, details: &Details) -> S3Result<()> {
        let (guarded, check) = self.check()?;
        let check = check.with_details(details);
        let by_acl = self.decide(guarded, check, |decision| {
            check
                .enforce(decision)
                .map(|()| matches!(decision, Decision::Allow(Basis::Acl)))
        })?;
        for action in needed([
            (!details.object_tags.is_empty(), S3Action::PutObjectTagging),
            (
                acl::shares(headers, &guarded.bucket.info.project),
                S3Action::PutObjectAcl,
            ),
        ]) {
            let check = check.with_action(action);
            self.decide(guarded, check, |decision| match decision {
                // A bucket ACL cannot name these actions: its WRITE includes them for new objects.
                Decision::Deny(Refusal::NoResourceAllow) if by_acl => Ok(()),
                _ => check.enforce(decision),
            })?;
        }
        let expires = headers.contains_key(store::DELETE_AT) || headers.contains_key("x-delete-after");
        for action in needed([
            (details.lock.retention.is_some(), S3Action::PutObjectRetention),
            (details.lock.legal_hold.is_some(), S3Action::PutObjectLegalHold),
            (expires, S3Action::DeleteObject),
        ]) {
            self.require(guarded, check.with_action(action))?;
        }
        self.require_read_for_etag(guarded, check, self.compares_etag())
    }

    /// Authorizes the deletion of one key or version.
    pub(crate) fn require_delete(&self, guarded: &Guarded, check: Check<'_>, compares_etag: bool) -> S3Result<()> {
        self.require(guarded, check)?;
        // Without versioning, the null version is the object.
        if check.version == Some("null") {
            self.require_no_deny(guarded, Check { version: None, ..check })?;
        }
        self.require_read_for_etag(guarded, check, compares_etag)?;
        self.require_bypass(guarded, check)
    }

    /// For another action with the same effect: it needs no Allow, but its Deny holds.
    fn require_no_deny(&self, guarded: &Guarded, check: Check<'_>) -> S3Result<()> {
        self.decide(guarded, check, |decision| match decision {
            Decision::Deny(Refusal::Statement(_) | Refusal::ValueTooLong) => check.enforce(decision),
            _ => Ok(()),
        })
    }

    fn compares_etag(&self) -> bool {
        [&self.conditions.matches, &self.conditions.none_match]
            .iter()
            .any(|tags| matches!(tags, Some(Tags::These(_))))
    }

    /// A condition on the ETag confirms a guess of the content.
    fn require_read_for_etag(&self, guarded: &Guarded, check: Check<'_>, compares_etag: bool) -> S3Result<()> {
        if !compares_etag {
            return Ok(());
        }
        self.require(guarded, check.with_action(S3Action::GetObject))
    }

    fn require_bypass(&self, guarded: &Guarded, check: Check<'_>) -> S3Result<()> {
        if !self.cx.bypass_governance {
            return Ok(());
        }
        self.require(guarded, check.with_action(S3Action::BypassGovernanceRetention))
    }
}
