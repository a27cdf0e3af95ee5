//! The decision, in AWS's order: an explicit Deny wins; within an account the identity's or the resource's Allow is enough; across
//! accounts both are needed.

use std::sync::Arc;

use crate::language::Naming;
use crate::request::Evaluation;
use crate::{
    Account, Acl, Action, Basis, Deciding, Decision, Effect, Grantee, Identity, IdentityKind, Ownership, Permission,
    Policy, PolicyKind, PublicAccessBlock, Refusal, Request, S3Action,
};

/// Bounds the time of a decision, since a user can have over 100 policies. The steps are estimated beforehand, so that the order of
/// statements cannot matter.
const MATCHING_STEPS_MAX: usize = 1 << 20;

/// The resource's side of a decision.
#[derive(Clone, Copy, Debug)]
pub struct Controls<'a> {
    /// The owner of the bucket or IAM entity. For a resource that does not exist yet, the requester's account.
    pub owner: Account<'a>,
    /// The bucket policy or trust policy.
    pub policy: Option<&'a Policy>,
    /// The bucket's public access block.
    pub block: PublicAccessBlock,
    /// Decides whether the ACLs count.
    pub ownership: Ownership,
    /// `None` is private.
    pub bucket_acl: Option<&'a Acl>,
    /// `None` is private, and owned by the bucket's owner.
    pub object_acl: Option<&'a Acl>,
    /// Set on Swift requests. It replaces every Allow and the S3 ACLs.
    pub swift: Option<SwiftGrant>,
}

/// What Swift's own rules grant a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SwiftGrant {
    /// Nothing.
    None,
    /// Access for this requester in particular.
    Private,
    /// Access that the public access block closes, such as `.r:*`.
    Public,
}

impl<'a> Controls<'a> {
    /// A resource without a policy, ACLs or a block.
    pub fn owned_by(owner: Account<'a>) -> Self {
        Self {
            owner,
            policy: None,
            block: PublicAccessBlock::default(),
            ownership: Ownership::default(),
            bucket_acl: None,
            object_acl: None,
            swift: None,
        }
    }

    fn excludes_other_accounts(&self) -> bool {
        self.block.restrict_public_buckets && self.policy.is_some_and(Policy::is_public)
    }

    /// The ACL that can grant an action, the permission that it takes, and the account that owns what the ACL protects.
    fn acl_for(&self, action: Action<'_>) -> Option<(&'a Acl, Permission, &'a str)> {
        match action {
            Action::S3(action) if self.ownership.acls_enabled() => match action.object_permission() {
                Some(needed) => self.object_acl.map(|acl| (acl, needed, acl.owner.as_str())),
                None => Some((self.bucket_acl?, action.bucket_permission()?, self.owner.id)),
            },
            _ => None,
        }
    }
}

type Outcome<'a> = Result<Basis<'a>, Refusal<'a>>;

/// Decides a request.
pub fn authorize<'a>(request: &Request<'a>, controls: &Controls<'a>) -> Decision<'a> {
    decide(&Evaluation::new(request, controls.owner), controls).map_or_else(Decision::Deny, Decision::Allow)
}

/// Whether a statement may refuse the same request for another object of the bucket, because of its key or tags.
pub fn may_except(request: &Request<'_>, controls: &Controls<'_>, bucket: &str) -> bool {
    let evaluation = Evaluation::new(request, controls.owner);
    let policies = request
        .requester
        .identity()
        .into_iter()
        .flat_map(Identity::all_policies)
        .chain(controls.policy);
    policies
        .flat_map(Policy::statements)
        .any(|statement| statement.may_except(&evaluation, bucket))
}

fn decide<'a>(request: &Evaluation<'a>, controls: &Controls<'a>) -> Outcome<'a> {
    let identity = request.requester.identity();
    let insider = identity.filter(|identity| identity.account_id == controls.owner.id);
    let scope = identity.and_then(|identity| identity.scope.as_ref());
    if scope.is_some_and(|scope| !scope.allows(request.action, request.resource, insider.is_some())) {
        return Err(Refusal::KeyScope);
    }
    let manages_policy = matches!(
        request.action,
        Action::S3(S3Action::GetBucketPolicy | S3Action::PutBucketPolicy | S3Action::DeleteBucketPolicy)
    );
    // This comes before the Deny, so that no policy can lock its owner out for good.
    if manages_policy && insider.is_some_and(Identity::is_unrestricted_root) {
        return Ok(Basis::Root);
    }
    let policies = identity
        .into_iter()
        .flat_map(Identity::all_policies)
        .chain(controls.policy);
    let steps: Option<usize> = policies.clone().map(|policy| policy.matching_steps(request)).sum();
    if steps.is_none_or(|steps| steps > MATCHING_STEPS_MAX) {
        return Err(Refusal::ValueTooLong);
    }
    if let Some(deny) = first_match(policies, Effect::Deny, request) {
        return Err(Refusal::Statement(deny));
    }
    let basis = match controls.swift {
        None => find_allow(request, controls)?,
        Some(SwiftGrant::None) => return Err(Refusal::NoResourceAllow),
        Some(SwiftGrant::Public) if controls.block.closes_swift() => return Err(Refusal::PublicAccessBlock),
        // A signed URL has no identity, but it was made with the owner's key.
        Some(SwiftGrant::Private) if identity.is_none() => return Ok(Basis::Swift),
        Some(_) => Basis::Swift,
    };
    match insider {
        None if controls.excludes_other_accounts() => Err(Refusal::PublicAccessBlock),
        None if manages_policy => Err(Refusal::OwnerOnly),
        _ => Ok(basis),
    }
}

fn find_allow<'a>(request: &Evaluation<'a>, controls: &Controls<'a>) -> Outcome<'a> {
    let is_trust = controls.policy.is_some_and(|policy| policy.kind() == PolicyKind::Trust);
    let Some(identity) = request.requester.identity() else {
        return resource_allow(request, controls).map(|(_, basis)| basis);
    };
    // Trusting an account leaves the choice to its IAM policies, and none of those has chosen a member or a plain key.
    if is_trust && identity.kind == IdentityKind::Member {
        identity_allow(request, identity)?;
        let (naming, basis) = resource_allow(request, controls)?;
        return (naming == Naming::Direct).then_some(basis).ok_or(Refusal::NotNamed);
    }
    let owner = controls
        .acl_for(request.action)
        .map_or(controls.owner.id, |(_, _, owner)| owner);
    let by_identity = identity_allow(request, identity);
    if identity.account_id != owner {
        by_identity?;
        return resource_allow(request, controls).map(|(_, basis)| basis);
    }
    if by_identity.is_ok() && !is_trust {
        return by_identity;
    }
    match resource_allow(request, controls) {
        Ok((Naming::Direct, basis)) => Ok(basis),
        Ok((Naming::Role, basis)) => check_limits(request, identity).and(Ok(basis)),
        Ok((Naming::Account, basis)) => by_identity.and(Ok(basis)),
        Err(refusal) if is_trust => Err(refusal),
        Err(_) => by_identity,
    }
}

fn identity_allow<'a>(request: &Evaluation<'a>, identity: &'a Identity) -> Outcome<'a> {
    let basis = match identity.kind {
        IdentityKind::Root => Basis::Root,
        _ => Basis::Statement(first_allow(&identity.policies, request).ok_or(Refusal::NoIdentityAllow)?),
    };
    check_limits(request, identity).and(Ok(basis))
}

fn check_limits<'a>(request: &Evaluation<'a>, identity: &'a Identity) -> Result<(), Refusal<'a>> {
    if identity.boundary.is_some() {
        first_allow(identity.boundary.as_slice(), request).ok_or(Refusal::Boundary)?;
    }
    if let Some(policies) = &identity.session_policies {
        first_allow(policies, request).ok_or(Refusal::SessionPolicy)?;
    }
    Ok(())
}

/// The grant that names the requester most directly, so that the order of statements cannot matter.
fn resource_allow<'a>(request: &Evaluation<'a>, controls: &Controls<'a>) -> Result<(Naming, Basis<'a>), Refusal<'a>> {
    let acl = controls.acl_for(request.action);
    let is_foreign_object = acl.is_some_and(|(_, _, owner)| owner != controls.owner.id);
    let mut refusal = if is_foreign_object {
        Refusal::ObjectOwner
    } else {
        Refusal::NoResourceAllow
    };
    let mut best = None;
    if let Some(policy) = controls.policy.filter(|_| !is_foreign_object) {
        for (naming, deciding) in policy.matches(Effect::Allow, request) {
            if naming == Naming::Direct {
                return Ok((naming, Basis::Statement(deciding)));
            }
            if best.is_none_or(|(so_far, _)| naming > so_far) {
                best = Some((naming, Basis::Statement(deciding)));
            }
        }
    }
    let account = request.requester.identity().map(|identity| &identity.account_id);
    for grantee in acl.into_iter().flat_map(|(acl, needed, _)| acl.holders(needed)) {
        match grantee {
            Grantee::Account(id) if Some(id) == account => best = best.or(Some((Naming::Account, Basis::Acl))),
            Grantee::Account(_) | Grantee::LogDelivery => {}
            Grantee::AuthenticatedUsers if account.is_none() => {}
            _ if controls.block.ignore_public_acls => refusal = Refusal::PublicAccessBlock,
            Grantee::AllUsers | Grantee::AuthenticatedUsers => return Ok((Naming::Direct, Basis::Acl)),
        }
    }
    best.ok_or(refusal)
}

fn first_allow<'a>(policies: &'a [Arc<Policy>], request: &Evaluation<'_>) -> Option<Deciding<'a>> {
    first_match(policies.iter().map(Arc::as_ref), Effect::Allow, request)
}

fn first_match<'a>(
    mut policies: impl Iterator<Item = &'a Policy>,
    effect: Effect,
    request: &Evaluation<'_>,
) -> Option<Deciding<'a>> {
    policies.find_map(|policy| Some(policy.matches(effect, request).next()?.1))
}
