//! Decisions that depend on an object: its tags and ACL, whether it exists, and the objects that it refers to.

use std::sync::Arc;

use access_policy::{Account, Basis, Decision, Key, Refusal, S3Action};
use s3s::{S3Error, S3Result};
use store::{Bucket, Class, Condition, ObjectHead, ObjectReader, ObjectRow, StoreError, UploadRow, VersionSelector};

use super::{Check, Details, Guarded};
use crate::rules::expiry::has_expired;
use crate::rules::indirect::ReadGuard;
use crate::rules::object_acl;
use crate::rules::writer_access::Limit;
use crate::s3::errors::{error, from_store};
use crate::s3::names::version_selector;
use crate::s3::request::Caller;
use crate::s3::service::Edge;

/// A request's condition, and also that of [`Edge::require_own_object`]: the owner may have written the key meanwhile.
pub(crate) fn and_own_object(asked: Condition, own: Option<Condition>) -> Condition {
    let keep = |own: Vec<_>, tags: Vec<_>, wanted| own.into_iter().filter(|tag| tags.contains(tag) == wanted).collect();
    match (asked, own) {
        (asked, None) | (asked @ Condition::Absent, _) => asked,
        (Condition::Present | Condition::ETagIn(_), Some(Condition::Absent)) => Condition::ETagIn(Vec::new()),
        (Condition::ETagIn(tags), Some(Condition::ETagIn(own))) => Condition::ETagIn(keep(own, tags, true)),
        (Condition::ETagNotIn(tags), Some(Condition::ETagIn(own))) => Condition::ETagIn(keep(own, tags, false)),
        (Condition::ETagIn(tags), Some(Condition::Owned { etag, .. })) if !tags.contains(&etag) => {
            Condition::ETagIn(Vec::new())
        }
        (Condition::ETagNotIn(tags), Some(Condition::Owned { etag, .. })) if tags.contains(&etag) => {
            Condition::ETagIn(Vec::new())
        }
        (_, Some(own)) => own,
    }
}

impl Caller {
    /// The condition of a write: the request's own, and [`Edge::require_own_object`]'s.
    pub(crate) fn write_condition(&self) -> S3Result<Condition> {
        Ok(and_own_object(self.conditions.for_write()?, self.own_object.clone()))
    }

    /// Who may change only their own objects may also change only their own uploads.
    pub(crate) fn require_own_upload(&self, upload: &UploadRow) -> S3Result<()> {
        let is_own = || object_acl::read(&upload.extensions).is_some_and(|acl| Some(&*acl.owner) == self.project());
        match self.own_object.is_none() || is_own() {
            true => Ok(()),
            false => Err(error("AccessDenied")),
        }
    }

    /// Whether the object must be read before a decision.
    pub(super) fn needs_row(&self, guarded: &Guarded) -> bool {
        guarded.access.ownership().acls_enabled() || self.depends_on(guarded, Key::ExistingObjectTag(""))
    }

    fn may_list(&self, guarded: &Guarded, prefix: &str) -> bool {
        let details = Details {
            prefix: Some(prefix.to_owned()),
            ..Details::default()
        };
        let check = Check {
            action: S3Action::ListBucket,
            key: None,
            version: None,
            row: None,
            details: Some(&details),
        };
        self.may(guarded, check)
    }

    /// Whether the caller could find out by listing that the key is missing. On a website, the right to read the key is enough.
    pub(super) fn may_see_absence(&self, guarded: &Guarded, check: Check<'_>) -> bool {
        self.may_list(guarded, check.key.unwrap_or_default()) || (self.is_visitor && self.may(guarded, check))
    }

    /// Authorizes the result of a lookup. To a caller who may not list, a missing object looks like a forbidden one.
    fn require_found(
        &self,
        guarded: &Guarded,
        check: Check<'_>,
        found: Result<&ObjectRow, &StoreError>,
    ) -> S3Result<()> {
        let is_missing = match found {
            Ok(row) => check.version.is_none() && has_expired(row, self.cx.request.made_ms()),
            Err(StoreError::NoSuchBucket) => false,
            Err(cause) => cause.class() == Class::Absent,
        };
        if is_missing && !self.may_see_absence(guarded, check) {
            return check.enforce(&Decision::Deny(Refusal::NoResourceAllow));
        }
        match found {
            Ok(row) if self.needs_row(guarded) => self.require(guarded, check.with_row(row)),
            _ => Ok(()),
        }
    }

    /// Decides before the lookup, if the object cannot change the result.
    fn require_early(&self, guarded: &Guarded, check: Check<'_>) -> S3Result<()> {
        if self.needs_row(guarded) {
            return Ok(());
        }
        self.require(guarded, check)
    }
}

impl Edge {
    /// The object that the request names, authorized against the very row that is returned.
    pub(crate) async fn object(&self, caller: &Caller) -> S3Result<ObjectHead> {
        let (guarded, check) = caller.check()?;
        caller.require_early(guarded, check)?;
        let (key, version) = (key_of(check)?, version_selector(check.version)?);
        let found = self.store.object(&caller.cx, &guarded.bucket, key, version).await;
        caller.require_found(guarded, check, found.as_ref().map(|head| &head.object))?;
        found.map_err(from_store)
    }

    /// WRITE in a bucket's ACL does not let another account replace or delete an object that it does not own. Returns the
    /// condition under which that still holds at the commit.
    pub(crate) async fn require_own_object(&self, caller: &Caller, check: Check<'_>) -> S3Result<Option<Condition>> {
        let (guarded, _) = caller.check()?;
        let (owner, access) = (&guarded.bucket.info.project, &guarded.access);
        let Some(project) = caller.project().filter(|project| project != owner) else {
            return Ok(None);
        };
        let acl = access
            .controls(Account {
                id: owner,
                number: None,
            })
            .bucket_acl;
        let by_policy = |decision: &Decision<'_>| matches!(decision, Decision::Allow(Basis::Statement(_)));
        if !access.ownership().acls_enabled()
            || !acl.is_some_and(|acl| acl.lets_only_some_write(project))
            || caller.decide(guarded, check, by_policy)
        {
            return Ok(None);
        }
        let found = self
            .store
            .object(&caller.cx, &guarded.bucket, key_of(check)?, VersionSelector::Latest);
        let etag = match found.await.map(|head| head.object) {
            Ok(row) if object_acl::read(&row.extensions).is_some_and(|acl| acl.owner == project) => row.etag,
            Ok(_) => return check.enforce(&Decision::Deny(Refusal::ObjectOwner)).map(|()| None),
            Err(cause) if cause.class() == Class::Absent => return Ok(Some(Condition::Absent)),
            Err(cause) => return Err(from_store(cause)),
        };
        let is_upgraded = self.store.compares_owners(&caller.cx, guarded.bucket.info.shard);
        if !is_upgraded.await.map_err(from_store)? {
            return Ok(Some(Condition::ETagIn(vec![etag])));
        }
        let access_prefix = object_acl::prefix(project);
        Ok(Some(Condition::Owned { etag, access_prefix }))
    }

    /// Opens an object for reading. The outer error is a refusal; the inner one may be shown to the caller.
    pub(crate) async fn open(
        &self,
        caller: &Caller,
        guarded: &Guarded,
        check: Check<'_>,
    ) -> S3Result<Result<ObjectReader, StoreError>> {
        caller.require_early(guarded, check)?;
        let (key, version) = (key_of(check)?, version_selector(check.version)?);
        let found = self.store.open_object(&caller.cx, &guarded.bucket, key, version).await;
        caller.require_found(guarded, check, found.as_ref().map(|reader| &reader.head.object))?;
        Ok(found)
    }
}

fn key_of(check: Check<'_>) -> Result<&[u8], S3Error> {
    check.key.map(str::as_bytes).ok_or_else(|| error("InternalError"))
}

/// Authorizes the segments or link targets of one object, each as a read of its own.
pub(crate) struct References {
    pub(crate) edge: Edge,
    pub(crate) caller: Arc<Caller>,
}

#[async_trait::async_trait]
impl ReadGuard for References {
    async fn may_read(
        &self,
        bucket: &Bucket,
        key: &str,
        row: Option<&ObjectRow>,
        limit: &Limit,
    ) -> Result<bool, StoreError> {
        let guarded = self.edge.guard(&self.caller, bucket.clone()).await?;
        if limit.is_hidden(guarded.access.policy.as_ref(), &bucket.info.name, key) {
            return Ok(false);
        }
        let check = Check::object(S3Action::GetObject, key, None);
        Ok(match row {
            Some(row) => self.caller.may(&guarded, check.with_row(row)),
            None => self.caller.may_see_absence(&guarded, check),
        })
    }

    async fn may_list(&self, bucket: &Bucket, prefix: &str) -> Result<bool, StoreError> {
        let guarded = self.edge.guard(&self.caller, bucket.clone()).await?;
        Ok(self.caller.may_list(&guarded, prefix))
    }

    fn is_signed_url(&self) -> bool {
        self.caller.facts.is_presigned()
    }
}

#[cfg(test)]
mod tests {
    use Condition::{Absent, Always, ETagIn, ETagNotIn, Present};

    use super::*;

    #[test]
    fn no_condition_of_a_request_reaches_an_object_that_the_owner_wrote_meanwhile() {
        let [mine, owners] = ["1", "2"].map(|digit| vec![crate::s3::names::parse_etag(&digit.repeat(32)).unwrap()]);
        let (is_mine, never) = (ETagIn(mine.clone()), ETagIn(Vec::new()));
        let with_owner = Condition::Owned {
            etag: mine[0],
            access_prefix: object_acl::prefix("a"),
        };
        for (asked, if_absent, if_mine) in [
            (Always, &Absent, &is_mine),
            (Absent, &Absent, &Absent),
            (Present, &never, &is_mine),
            (is_mine.clone(), &never, &is_mine),
            (ETagIn(owners.clone()), &never, &never),
            (ETagNotIn(mine), &Absent, &never),
            (ETagNotIn(owners), &Absent, &is_mine),
        ] {
            let expected = if *if_mine == is_mine { &with_owner } else { if_mine };
            assert_eq!(
                &and_own_object(asked.clone(), Some(with_owner.clone())),
                expected,
                "{asked:?}"
            );
            assert_eq!(&and_own_object(asked.clone(), Some(Absent)), if_absent, "{asked:?}");
            assert_eq!(
                &and_own_object(asked.clone(), Some(is_mine.clone())),
                if_mine,
                "{asked:?}"
            );
        }
    }
}
