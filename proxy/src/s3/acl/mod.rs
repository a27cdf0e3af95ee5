//! ACLs of buckets and objects: validating, storing and returning them. `access_policy` decides what they allow.

mod creation;
mod ownership;
mod requested;

use access_policy::{Acl, Grantee};
use http::HeaderMap;
use ledger::retry_or;
use s3s::{S3Request, S3Response, S3Result, dto};
use store::{ObjectRow, StoreError};

pub(crate) use self::creation::{check_existing, for_new_bucket, for_new_object};
pub(crate) use self::ownership::{delete_ownership, get_ownership, put_ownership};
use self::requested::Requested;
use super::errors::{error, error_with, from_store, invalid_argument};
use super::owners;
use super::request::Caller;
use super::service::Edge;
use crate::rules::access::AccessSettings;
use crate::rules::object_acl;

/// Refuses malformed ACL headers.
pub(crate) fn check_headers(headers: &HeaderMap) -> S3Result<()> {
    Requested::from_headers(headers).map(drop)
}

/// Whether the headers name a grantee other than the bucket's owner.
pub(crate) fn shares(headers: &HeaderMap, bucket_owner: &str) -> bool {
    let shares = |requested: Requested| is_shared(&requested.acl(bucket_owner, bucket_owner));
    Requested::from_headers(headers).map_or(true, |requested| requested.is_some_and(shares))
}

fn is_shared(acl: &Acl) -> bool {
    let is_owner = |grantee: &Grantee| matches!(grantee, Grantee::Account(id) if *id == acl.owner);
    !acl.grants.iter().all(|grant| is_owner(&grant.grantee))
}

/// The ACL to store under a bucket's settings; `None` while ACLs are off.
fn accepted(
    requested: &Requested,
    settings: &AccessSettings,
    caller: &Caller,
    owner: &str,
    bucket_owner: &str,
) -> S3Result<Option<Acl>> {
    if !settings.ownership.unwrap_or_default().acls_enabled() {
        if requested.needs_no_acls(caller.project().unwrap_or(bucket_owner), bucket_owner) {
            return Ok(None);
        }
        return Err(error("AccessControlListNotSupported"));
    }
    let acl = requested.acl(owner, bucket_owner);
    if is_blocked(&acl, settings) {
        return Err(error_with("AccessDenied", BLOCKED));
    }
    Ok(Some(acl))
}

const BLOCKED: &str = "The ACL is public, and the bucket's public access block has BlockPublicAcls set.";

fn is_blocked(acl: &Acl, settings: &AccessSettings) -> bool {
    acl.is_public() && settings.block.is_some_and(|block| block.block_public_acls)
}

async fn check_grantees(edge: &Edge, acl: &Acl) -> S3Result<()> {
    for grant in &acl.grants {
        if let Grantee::Account(id) = &grant.grantee
            && *id != acl.owner
            && edge
                .iam
                .project_name(id)
                .await
                .map_err(|_| error("ServiceUnavailable"))?
                .is_none()
        {
            return Err(invalid_argument("Invalid id: a grantee is not the id of a project."));
        }
    }
    Ok(())
}

fn grants(caller: &Caller, acl: &Acl) -> Vec<dto::Grant> {
    let mut grants = Vec::new();
    for grant in &acl.grants {
        let (kind, project) = match &grant.grantee {
            Grantee::Account(id) => (dto::Type::CANONICAL_USER, owners::project(caller, id)),
            _ => (dto::Type::GROUP, dto::Owner::default()),
        };
        grants.push(dto::Grant {
            grantee: Some(dto::Grantee {
                type_: dto::Type::from_static(kind),
                id: project.id,
                display_name: project.display_name,
                email_address: None,
                uri: grant.grantee.uri().map(str::to_owned),
            }),
            permission: Some(dto::Permission::from_static(grant.permission.as_str())),
        });
    }
    grants
}

/// GetBucketAcl.
pub(crate) async fn get_bucket(
    edge: &Edge,
    request: S3Request<dto::GetBucketAclInput>,
) -> S3Result<S3Response<dto::GetBucketAclOutput>> {
    let caller = Caller::of(&request)?;
    let bucket = caller.bucket()?;
    let settings = edge.access_settings(&caller).await?;
    let acl = settings.acl.unwrap_or_else(|| Acl::private(&bucket.info.project));
    Ok(S3Response::new(dto::GetBucketAclOutput {
        grants: Some(grants(&caller, &acl)),
        owner: Some(owners::project(&caller, &acl.owner)),
    }))
}

/// PutBucketAcl.
pub(crate) async fn put_bucket(
    edge: &Edge,
    request: S3Request<dto::PutBucketAclInput>,
) -> S3Result<S3Response<dto::PutBucketAclOutput>> {
    let caller = Caller::of(&request)?;
    let bucket = caller.bucket()?;
    let (owner, document) = (&bucket.info.project, request.input.access_control_policy.as_ref());
    let requested = Requested::replacement(&request.headers, document, owner, owner)?;
    if let Some(acl) = accepted(&requested, &caller.access()?.settings, &caller, owner, owner)? {
        check_grantees(edge, &acl).await?;
        let edit = |settings: &mut AccessSettings| {
            let acl = accepted(&requested, settings, &caller, owner, owner)?;
            settings.acl = acl.filter(|acl| *acl != Acl::private(owner));
            Ok(())
        };
        edge.change_access(&caller, edit).await?;
    }
    Ok(S3Response::new(dto::PutBucketAclOutput {}))
}

/// The ACL that applies to an object in the request's bucket.
fn in_effect(caller: &Caller, object: &ObjectRow) -> S3Result<Acl> {
    match object_acl::read(&object.extensions) {
        Some(acl) if caller.access()?.ownership().acls_enabled() => Ok(acl),
        _ => Ok(Acl::private(&caller.bucket()?.info.project)),
    }
}

/// GetObjectAcl.
pub(crate) async fn get_object(
    edge: &Edge,
    request: S3Request<dto::GetObjectAclInput>,
) -> S3Result<S3Response<dto::GetObjectAclOutput>> {
    let caller = Caller::of(&request)?;
    let acl = in_effect(&caller, &edge.object(&caller).await?.object)?;
    Ok(S3Response::new(dto::GetObjectAclOutput {
        grants: Some(grants(&caller, &acl)),
        owner: Some(owners::project(&caller, &acl.owner)),
        request_charged: None,
    }))
}

/// PutObjectAcl.
pub(crate) async fn put_object(
    edge: &Edge,
    request: S3Request<dto::PutObjectAclInput>,
) -> S3Result<S3Response<dto::PutObjectAclOutput>> {
    let caller = Caller::of(&request)?;
    let bucket = caller.bucket()?;
    let (bucket_owner, document) = (&bucket.info.project, request.input.access_control_policy.as_ref());
    let contended = || error_with("OperationAborted", "The object keeps changing. Try again.");
    retry_or(contended, || async {
        let object = edge.object(&caller).await?.object;
        let current = in_effect(&caller, &object)?;
        let requested = Requested::replacement(&request.headers, document, &current.owner, bucket_owner)?;
        let settings = &caller.access()?.settings;
        let acl = accepted(&requested, settings, &caller, &current.owner, bucket_owner)?;
        if let Some(acl) = acl.filter(|acl| *acl != current) {
            check_grantees(edge, &acl).await?;
            let (key, stored) = (request.input.key.clone().into(), object_acl::encode(&acl, bucket_owner));
            let set = edge.store.set_object_access(&caller.cx, &bucket, key, &object, stored);
            match set.await {
                Err(StoreError::PreconditionFailed) => return Ok(None),
                done => done.map_err(from_store)?,
            }
        }
        Ok(Some(S3Response::new(dto::PutObjectAclOutput::default())))
    })
    .await
}
