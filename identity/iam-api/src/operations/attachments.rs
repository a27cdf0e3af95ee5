//! Managed policies on users, groups and roles: attached, or as permissions boundaries.

use iam::entity::Kind;
use iam::entity::limits::ATTACHED_MAX;

use super::policies::by_name_and_id;
use crate::query::{Call, Error, Xml};

pub(super) async fn attach(call: &Call<'_>, kind: Kind) -> Result<Xml, Error> {
    let mut entity = call.find(kind).await?;
    let policy = call.policy_parameter("PolicyArn").await?;
    entity.attached.retain(|id| *id != policy.id);
    if call.entities()?.by_ids(Kind::Policy, &entity.attached).await?.len() >= ATTACHED_MAX {
        return Err(Error::limit(format!(
            "A {} may have {ATTACHED_MAX} attached policies.",
            kind.as_str()
        )));
    }
    entity.attached.push(policy.id);
    call.save(entity).await
}

pub(super) async fn detach(call: &Call<'_>, kind: Kind) -> Result<Xml, Error> {
    let mut entity = call.find(kind).await?;
    let policy = call.policy_parameter("PolicyArn").await?;
    if !entity.attached.contains(&policy.id) {
        return Err(Error::no_such_entity(format!(
            "The policy {} is not attached to {}.",
            policy.name, entity.name
        )));
    }
    entity.attached.retain(|id| *id != policy.id);
    call.save(entity).await
}

pub(super) async fn list(call: &Call<'_>, kind: Kind) -> Result<Xml, Error> {
    let (entity, account) = (call.find(kind).await?, call.principal()?.account);
    let attached = call.entities()?.by_ids(Kind::Policy, &entity.attached).await?;
    let (page, xml) = call.params.page(call.params.below_prefix(attached)?, by_name_and_id)?;
    let members = page.iter().map(|policy| {
        Xml::new()
            .text("PolicyName", &policy.name)
            .text("PolicyArn", policy.arn(account))
    });
    Ok(xml.list("AttachedPolicies", members))
}

pub(super) async fn put_boundary(call: &Call<'_>, kind: Kind) -> Result<Xml, Error> {
    let mut entity = call.find(kind).await?;
    entity.boundary = Some(call.policy_parameter("PermissionsBoundary").await?.id);
    call.save(entity).await
}

pub(super) async fn delete_boundary(call: &Call<'_>, kind: Kind) -> Result<Xml, Error> {
    let mut entity = call.find(kind).await?;
    if entity.boundary.take().is_none() {
        return Err(Error::no_such_entity(format!(
            "{} has no permissions boundary.",
            entity.name
        )));
    }
    call.save(entity).await
}
