//! Restricts a domain's manager to users and groups that have no role, on any scope, beyond the manager's own.
//!
//! Setting a user's password allows acting as that user, and joining a group gives its roles. So control over a user or a group
//! is authorized like a grant of its roles.

use std::collections::{BTreeMap, BTreeSet};

use identity::registry::Mark;
use identity::registry::rights::{self, Actor, Assignment, Place};
use identity::registry::tables::MEMBERS;
use identity::token::{ROLE_ADMIN, ROLE_MANAGER, RoleRef, TokenContext};
use openstack::form::text;
use openstack::{Refusal, Target};

use crate::Call;
use crate::kinds::PROJECT;
use crate::resources::require;

/// Refuses whatever gives power over a user or a group with a role, anywhere, that is beyond the caller's own.
pub(crate) async fn refuse_above(call: &Call, actor: &Actor) -> Result<(), Refusal> {
    let caller = call.caller()?;
    let is_self = matches!(actor, Actor::User(id) if *id == caller.user.id);
    if is_self || call.may(&Target::default()) {
        return Ok(());
    }
    for held in rights::held_by(call.service.records(), actor).await? {
        if is_above(call, &held).await? {
            return Err(Refusal::not_allowed(call.action));
        }
    }
    Ok(())
}

/// Every user and group for which [`refuse_above`] refuses the caller, without reads for each of them.
pub(crate) async fn all_above(call: &Call) -> Result<BTreeSet<Actor>, Refusal> {
    let mut above = BTreeSet::new();
    if call.may(&Target::default()) {
        return Ok(above);
    }
    let mut alike = BTreeMap::<_, Vec<Assignment>>::new();
    for held in crate::assignments::existing(call).await? {
        alike
            .entry((held.place.clone(), held.role.clone()))
            .or_default()
            .push(held);
    }
    for held in alike.into_values() {
        if is_above(call, &held[0]).await? {
            above.extend(held.into_iter().map(|one| one.actor));
        }
    }
    for (key, _) in call.service.records().list::<Mark>(MEMBERS, "").await? {
        if let Some((user, group)) = key.split_once('/')
            && above.contains(&Actor::Group(group.to_owned()))
        {
            above.insert(Actor::User(user.to_owned()));
        }
    }
    above.remove(&Actor::User(call.caller()?.user.id.clone()));
    Ok(above)
}

async fn is_above(call: &Call, held: &Assignment) -> Result<bool, Refusal> {
    let roles = rights::with_implied(call.service.records(), [held.role.clone()]).await?;
    let roles = rights::named(call.service.records(), &roles).await?;
    let domain = domain_of(call, held).await?;
    Ok(!is_within(call.caller()?, &roles, domain.as_deref()))
}

/// Where a role is held; none for the whole cluster.
async fn domain_of(call: &Call, held: &Assignment) -> Result<Option<String>, Refusal> {
    match &held.place {
        Place::System => Ok(None),
        Place::Domain(id) => Ok(Some(id.clone())),
        Place::Project(id) => match require(call, &PROJECT, id).await {
            Ok(row) => Ok(text(&row, "domain_id").map(str::to_owned)),
            // Its roles go with it, and it is going.
            Err(Refusal::NotFound(_)) => Ok(call.caller()?.domain().map(|own| own.id.clone())),
            Err(other) => Err(other),
        },
    }
}

/// Whether somebody with these roles in a domain may do no more than the manager who asks.
fn is_within(manager: &TokenContext, roles: &[RoleRef], domain: Option<&str>) -> bool {
    let here = domain.is_some() && domain == manager.domain().map(|own| own.id.as_str());
    let may = |role: &RoleRef| match role.name.to_ascii_lowercase().as_str() {
        ROLE_ADMIN => false,
        // Who manages another domain has power that this domain's manager has not.
        ROLE_MANAGER => here && manager.has_role(ROLE_MANAGER),
        name => domain.is_some() && manager.has_role(name),
    };
    roles.iter().all(may)
}

/// Refuses a change of the project whose admins administer the whole cluster to everybody else.
pub(crate) fn refuse_admin_project(call: &Call, id: &str) -> Result<(), Refusal> {
    if call.service.is_admin_project(id) && !call.may(&Target::default()) {
        return Err(Refusal::not_allowed(call.action));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::token::{DomainRef, ROLE_MEMBER, ROLE_READER, ROLE_SERVICE, Scope};

    #[test]
    fn nobody_above_the_manager_is_within_reach() {
        let domain = DomainRef {
            id: "own".into(),
            name: "own".into(),
        };
        let manager = TokenContext::vouched("m", Scope::Domain(domain), &[ROLE_MANAGER, ROLE_MEMBER, ROLE_READER]);
        for (role, domain, within) in [
            (ROLE_MEMBER, Some("own"), true),
            (ROLE_MEMBER, Some("other"), true),
            (ROLE_MANAGER, Some("own"), true),
            (ROLE_MANAGER, Some("other"), false),
            (ROLE_ADMIN, Some("own"), false),
            (ROLE_SERVICE, Some("own"), false),
            (ROLE_READER, None, false),
        ] {
            let role = RoleRef {
                id: role.into(),
                name: role.into(),
            };
            assert_eq!(
                is_within(&manager, std::slice::from_ref(&role), domain),
                within,
                "{role:?} {domain:?}"
            );
        }
    }
}
