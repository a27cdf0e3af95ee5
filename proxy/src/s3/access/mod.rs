//! Authorization of S3 requests (SEC-1). `access_policy::authorize` decides; this module gives it its inputs.
//!
//! ```text
//! operation   what an operation needs, checked before its handler runs
//! context     the values of condition keys
//! objects     decisions that depend on an object: its tags and ACL, 404 or 403, segments and link targets
//! replication who may set its rules, and what a sender may do
//! ```

mod context;
mod objects;
mod operation;
mod replication;

use std::sync::Arc;

use access_policy::{
    Account, AccountNumber, Controls, Decision, Key, Refusal, Request, Requester, Resource, S3Action, authorize,
};
use s3s::S3Result;
use store::{Bucket, ObjectRow};

use super::errors::{error, error_with};
use super::request::Caller;
use crate::rules::access::{BucketAccess, count};
use crate::rules::object_acl;
use context::Values;
pub(crate) use context::{Details, Facts};
pub(crate) use objects::{References, and_own_object};
pub(crate) use operation::{Kind, Operation};

/// A bucket with its access settings.
pub(crate) struct Guarded {
    pub(crate) bucket: Bucket,
    pub(crate) access: Arc<BucketAccess>,
    account: AccountNumber,
}

/// What a request acts on.
pub(crate) struct Target {
    pub(crate) guarded: Guarded,
    pub(crate) operation: Operation,
}

/// One action on a bucket or an object.
#[derive(Clone, Copy)]
pub(crate) struct Check<'a> {
    /// With a version id, its variant for versions is authorized.
    pub(crate) action: S3Action,
    pub(crate) key: Option<&'a str>,
    pub(crate) version: Option<&'a str>,
    pub(crate) row: Option<&'a ObjectRow>,
    pub(crate) details: Option<&'a Details>,
}

impl<'a> Check<'a> {
    pub(crate) fn object(action: S3Action, key: &'a str, version: Option<&'a str>) -> Self {
        Self {
            action,
            key: Some(key),
            version,
            row: None,
            details: None,
        }
    }

    pub(crate) fn with_action(self, action: S3Action) -> Self {
        Self { action, ..self }
    }

    pub(crate) fn with_row(self, row: &'a ObjectRow) -> Self {
        Self { row: Some(row), ..self }
    }

    pub(crate) fn with_details(self, details: &'a Details) -> Self {
        let details = Some(details);
        Self { details, ..self }
    }

    fn exact_action(&self) -> S3Action {
        use S3Action::*;
        match self.action {
            action if self.version.is_none() => action,
            GetObject => GetObjectVersion,
            GetObjectAcl => GetObjectVersionAcl,
            GetObjectAttributes => GetObjectVersionAttributes,
            GetObjectTagging => GetObjectVersionTagging,
            PutObjectAcl => PutObjectVersionAcl,
            PutObjectTagging => PutObjectVersionTagging,
            DeleteObject => DeleteObjectVersion,
            DeleteObjectTagging => DeleteObjectVersionTagging,
            action => action,
        }
    }

    /// The error names the action only: the policies may be another project's.
    fn enforce(&self, decision: &Decision<'_>) -> S3Result<()> {
        let Decision::Deny(refusal) = decision else {
            return Ok(());
        };
        count("s3", decision);
        Err(match refusal {
            Refusal::OwnerOnly => error("MethodNotAllowed"),
            Refusal::KeyScope => {
                let action = self.exact_action().name();
                let message = format!("Access Denied: {action} on this resource is outside the access key's scope");
                error_with("AccessDenied", message)
            }
            _ => {
                let action = self.exact_action().name();
                error_with(
                    "AccessDenied",
                    format!("Access Denied: not authorized to perform {action}"),
                )
            }
        })
    }
}

impl Caller {
    /// Refuses the request unless the action is allowed.
    pub(crate) fn require(&self, guarded: &Guarded, check: Check<'_>) -> S3Result<()> {
        self.decide(guarded, check, |decision| check.enforce(decision))
    }

    pub(crate) fn may(&self, guarded: &Guarded, check: Check<'_>) -> bool {
        self.decide(guarded, check, |decision| decision.is_allowed())
    }

    /// For actions that only the caller's own policies can allow, since there is no bucket.
    fn require_in_account(&self, bucket: &str, check: Check<'_>) -> S3Result<()> {
        let principal = self.principal.as_ref().ok_or_else(|| error("AccessDenied"))?;
        let controls = Controls::owned_by(principal.identity.account());
        self.evaluate(bucket, &controls, check, |decision| check.enforce(decision))
    }

    fn decide<T>(&self, guarded: &Guarded, check: Check<'_>, then: impl FnOnce(&Decision<'_>) -> T) -> T {
        let info = &guarded.bucket.info;
        let owner = Account {
            id: &info.project,
            number: Some(guarded.account),
        };
        let acl = check.row.and_then(|row| object_acl::read(&row.extensions));
        let controls = Controls {
            object_acl: acl.as_ref(),
            ..guarded.access.controls(owner)
        };
        let is_requested = |target: &Target| {
            target.guarded.bucket.info.id == info.id && target.operation.check().action == check.action
        };
        self.evaluate(&info.name, &controls, check, |decision| {
            if self.project() != Some(&info.project)
                && decision.is_allowed()
                && self.target.as_ref().is_some_and(is_requested)
            {
                self.ticket.owner.get_or_init(|| info.project.clone());
            }
            then(decision)
        })
    }

    fn evaluate<T>(
        &self,
        bucket: &str,
        controls: &Controls<'_>,
        check: Check<'_>,
        then: impl FnOnce(&Decision<'_>) -> T,
    ) -> T {
        let principal = self.principal.as_deref();
        let request = Request {
            requester: principal.map_or(Requester::Anonymous, iam::Principal::requester),
            action: check.exact_action().into(),
            resource: check
                .key
                .map_or(Resource::Bucket(bucket), |key| Resource::Object { bucket, key }),
            context: &Values { caller: self, check },
        };
        then(&authorize(&request, controls))
    }

    /// Whether a policy of the caller or the bucket has this condition key.
    fn depends_on(&self, guarded: &Guarded, key: Key<'_>) -> bool {
        guarded.access.policy.as_ref().is_some_and(|policy| policy.uses(key))
            || self
                .principal
                .as_ref()
                .is_some_and(|principal| principal.identity.uses(key))
    }
}
