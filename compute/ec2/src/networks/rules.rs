//! The rules of security groups.

use network::rows::{Kind, Rule};
use network::{Draft, State};
use serde_json::{Value, json};
use uuid::Uuid;

use super::groups::{self, GROUP};
use super::permission::{Peer, Permission};
use super::{RULES, Shown, authorized, change, current, item, labels};
use crate::call::{Call, Facts};
use crate::error::{Error, LIMIT, Result};
use crate::kind::{self, Names};
use crate::tags;

const RULE: Names = Names {
    kind: "security-group-rule",
    prefix: "sgr",
    not_found: "InvalidSecurityGroupRuleId.NotFound",
    malformed: "InvalidSecurityGroupRuleId.Malformed",
    ids: "SecurityGroupRuleId",
    set: "securityGroupRuleSet",
    filters: &[
        ("security-group-rule-id", "securityGroupRuleId"),
        ("group-id", "groupId"),
    ],
};

impl Shown for Rule {
    const NAMES: &'static Names = &RULE;
    const HAS_NAME_TAG: bool = false;

    /// In EC2 one rule for a group covers both IP versions. Neutron's second rule has no effect here.
    fn is_visible(&self, project: &str, _: &State) -> bool {
        self.base.project == project && !(self.ipv6 && self.remote_group().is_some())
    }

    fn document(&self, call: &Call<'_>, _: &State) -> Value {
        let (id, permission) = (RULE.id(self.base.id), Permission::of(self));
        let (from, to) = permission.ports.unwrap_or((-1, -1));
        let (field, peer) = match permission.peer {
            Peer::V4(range) => ("cidrIpv4", json!(range.to_string())),
            Peer::V6(range) => ("cidrIpv6", json!(range.to_string())),
            Peer::Group(id) => (
                "referencedGroupInfo",
                json!({ "groupId": GROUP.id(id), "userId": call.account }),
            ),
        };
        json!({
            "securityGroupRuleId": id,
            "securityGroupRuleArn": call.arn(&RULE, &id),
            "groupId": GROUP.id(self.group),
            "groupOwnerId": call.account,
            "isEgress": permission.is_egress,
            "ipProtocol": permission.protocol_name(),
            "fromPort": from,
            "toPort": to,
            "description": Some(&self.base.description).filter(|text| !text.is_empty()),
            field: peer,
        })
    }
}

fn is_egress(call: &Call<'_>) -> bool {
    call.action.name.ends_with("Egress")
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    kind::describe(call, &RULES).await
}

pub(crate) async fn authorize(call: &Call<'_>) -> Result<Value> {
    let state = current(call).await?;
    let (group, [tags]) = (groups::named(call, &state)?, tags::specified(call, [&RULES])?);
    let permissions = Permission::read_all(call, &state, is_egress(call))?;
    if permissions.is_empty() {
        return Err(call.params.missing("IpPermissions"));
    }
    // As in EC2, policies are asked about the rule itself only if it has tags.
    if !tags.is_empty() {
        call.authorize_new(&RULE, "*", &tags, Facts::default())?;
    }
    call.proceed()?;
    let create = |draft: &mut Draft| {
        let mut created = Vec::new();
        for (permission, description) in &permissions {
            let id = draft.create(
                call.project,
                Kind::Rule,
                &permission.attributes(group, description, labels::new(&tags)),
            )?;
            created.extend(
                draft
                    .get::<Rule>(id)
                    .map(|rule| (id, item(call, rule, draft).into_document())),
            );
        }
        Ok(created)
    };
    let created = change(call, create)
        .await
        .map_err(Error::rename(&[(LIMIT, "RulesPerSecurityGroupLimitExceeded")]))?;
    let documents = created
        .into_iter()
        .map(|(id, document)| (call.created(&RULE, id), document).1);
    Ok(json!({ "return": true, RULE.set: documents.collect::<Value>() }))
}

/// How a request names a rule of its group.
enum Wanted {
    Id(Uuid),
    Allowing(Permission),
}

impl Wanted {
    fn find(&self, call: &Call<'_>, state: &State, group: Uuid, is_egress: Option<bool>) -> Result<Rule> {
        let is_candidate = |rule: &&Rule| {
            let has_direction = is_egress.is_none_or(|is_egress| Permission::of(rule).is_egress == is_egress);
            rule.group == group && rule.is_visible(call.project, state) && has_direction
        };
        match self {
            Self::Id(id) => state
                .get::<Rule>(*id)
                .filter(is_candidate)
                .ok_or_else(|| RULE.missing(&RULE.id(*id))),
            Self::Allowing(permission) => {
                let found = state
                    .rules(group)
                    .find(|rule| Permission::of(rule) == *permission && is_candidate(rule));
                found.ok_or_else(|| Error::new("InvalidPermission.NotFound", "The security group has no such rule."))
            }
        }
        .cloned()
    }
}

/// The rules that `IpPermissions` and `ids` name, each with its description.
fn wanted(call: &Call<'_>, state: &State, ids: Vec<(Uuid, String)>) -> Result<Vec<(Wanted, String)>> {
    let permissions = Permission::read_all(call, state, is_egress(call))?.into_iter();
    let mut all: Vec<_> = permissions
        .map(|(permission, text)| (Wanted::Allowing(permission), text))
        .collect();
    all.extend(ids.into_iter().map(|(id, text)| (Wanted::Id(id), text)));
    if all.is_empty() {
        Err(call.params.missing("IpPermissions"))
    } else {
        Ok(all)
    }
}

pub(crate) async fn revoke(call: &Call<'_>) -> Result<Value> {
    let state = current(call).await?;
    let (group, ids) = (groups::named(call, &state)?, RULE.take_all(&call.params, RULE.ids)?);
    let all = wanted(call, &state, ids.into_iter().map(|id| (id, String::new())).collect())?;
    call.proceed()?;
    let revoke = |draft: &mut Draft| {
        all.iter().try_for_each(|(wanted, _)| {
            let id = wanted.find(call, draft, group, Some(is_egress(call)))?.base.id;
            Ok(draft.delete(call.project, Kind::Rule, id)?)
        })
    };
    change(call, revoke).await?;
    Ok(json!({ "return": true }))
}

/// Keeps the rule's id and tags.
fn replace(call: &Call<'_>, draft: &mut Draft, rule: Rule, permission: Permission, description: &str) -> Result {
    let attributes = permission.attributes(rule.group, description, rule.base.tags);
    Ok(draft.update(call.project, Kind::Rule, rule.base.id, &attributes)?)
}

pub(crate) async fn update_descriptions(call: &Call<'_>) -> Result<Value> {
    let state = current(call).await?;
    let (group, mut ids) = (groups::named(call, &state)?, Vec::new());
    for given in call.params.items("SecurityGroupRuleDescription")? {
        ids.push((
            RULE.parse(&given.required(RULE.ids)?)?,
            given.text("Description").unwrap_or_default(),
        ));
    }
    let all = wanted(call, &state, ids)?;
    call.proceed()?;
    let update = |draft: &mut Draft| {
        all.iter().try_for_each(|(wanted, description)| {
            let rule = wanted.find(call, draft, group, Some(is_egress(call)))?;
            let permission = Permission::of(&rule);
            replace(call, draft, rule, permission, description)
        })
    };
    change(call, update).await?;
    Ok(json!({ "return": true }))
}

pub(crate) async fn modify(call: &Call<'_>) -> Result<Value> {
    let state = current(call).await?;
    let (group, mut changes) = (groups::named(call, &state)?, Vec::new());
    for given in call.params.items("SecurityGroupRule")? {
        let rule = authorized::<Rule>(call, &state, RULE.parse(&given.required(RULE.ids)?)?)?;
        let new = given.within("SecurityGroupRule");
        let permission = Permission::read_one(&new, Permission::of(rule).is_egress)?;
        changes.push((
            Wanted::Id(rule.base.id),
            permission,
            new.text("Description").unwrap_or_default(),
        ));
    }
    if changes.is_empty() {
        return Err(call.params.missing("SecurityGroupRule"));
    }
    call.proceed()?;
    let modify = |draft: &mut Draft| {
        changes.iter().try_for_each(|(wanted, permission, description)| {
            let rule = wanted.find(call, draft, group, None)?;
            replace(call, draft, rule, *permission, description)
        })
    };
    change(call, modify).await?;
    Ok(json!({ "return": true }))
}
