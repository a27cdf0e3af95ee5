//! Replication acts with the remote's key, so a rule must do nothing that its author could not.

use access_policy::{Account, Controls, Decision, Refusal, Request, Resource, S3Action, authorize, may_except};
use s3s::S3Result;

use super::{Check, Details, Values};
use crate::s3::errors::{error, error_with};
use crate::s3::request::Caller;

impl Caller {
    /// The caller must be able to read all that a rule sends. For a destination with another name, the caller's own policies
    /// and scope must allow writing to a bucket of that name.
    pub(crate) fn require_rule(&self, prefix: &str, destination: &str) -> S3Result<()> {
        use S3Action::{DeleteObject, GetObject, GetObjectVersion, PutObject, PutObjectRetention};
        let guarded = self.check()?.0;
        let info = &guarded.bucket.info;
        let owner = Account {
            id: &info.project,
            number: Some(guarded.account),
        };
        for action in [GetObject, GetObjectVersion] {
            self.require_for_prefix(&guarded.access.controls(owner), action, &info.name, prefix)?;
        }
        if destination != info.name {
            for action in [PutObject, PutObjectRetention, DeleteObject] {
                self.require_for_prefix(&Controls::owned_by(owner), action, destination, prefix)?;
            }
        }
        Ok(())
    }

    fn require_for_prefix(
        &self,
        controls: &Controls<'_>,
        action: S3Action,
        bucket: &str,
        prefix: &str,
    ) -> S3Result<()> {
        let principal = self.principal.as_ref().ok_or_else(|| error("AccessDenied"))?;
        // No pattern with `?` in the place of `*` matches both.
        for key in &[format!("{prefix}*"), format!("{prefix}**")] {
            let request = Request {
                requester: principal.requester(),
                action: action.into(),
                resource: Resource::Object { bucket, key },
                context: &Values {
                    caller: self,
                    check: Check::object(action, key, None),
                },
            };
            if !authorize(&request, controls).is_allowed() || may_except(&request, controls, bucket) {
                let why = format!(
                    "Access Denied: the rule needs {} on {bucket}/{prefix}*, with no exception in that bucket",
                    action.name()
                );
                return Err(error_with("AccessDenied", why));
            }
        }
        Ok(())
    }

    /// The operator's permission to send replicas covers the action, unless a policy denies it.
    pub(crate) fn require_undenied(&self, action: S3Action, details: &Details) -> S3Result<()> {
        let (guarded, check) = self.check()?;
        let check = check.with_action(action).with_details(details);
        self.decide(guarded, check, |decision| match decision {
            Decision::Deny(Refusal::Statement(_) | Refusal::ValueTooLong) => check.enforce(decision),
            _ => Ok(()),
        })
    }
}
