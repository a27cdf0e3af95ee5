//! Security groups. Neutron's work in every network, so a group's VPC is only a label.

use std::collections::BTreeMap;

use network::rows::{Group, Kind, Network, Rule};
use network::{Draft, State};
use serde_json::{Value, json};
use uuid::Uuid;

use super::permission::{Peer, Permission};
use super::vpcs::{VPC, default_vpc};
use super::{GROUPS, Shown, authorized, change, current, labels, with_defaults};
use crate::call::{Call, Facts};
use crate::error::{Error, LIMIT, Result};
use crate::kind::{self, Names};
use crate::query::Page;
use crate::tags;

/// The tag with the id of a group's VPC, unless that is the default one.
const VPC_TAG: &str = "aws:vpc";

pub(crate) const GROUP: Names = Names {
    kind: "security-group",
    prefix: "sg",
    not_found: "InvalidGroup.NotFound",
    malformed: "InvalidGroupId.Malformed",
    ids: "GroupId",
    set: "securityGroupInfo",
    filters: &[
        ("group-id", "groupId"),
        ("group-name", "groupName"),
        ("description", "groupDescription"),
        ("vpc-id", "vpcId"),
        ("owner-id", "ownerId"),
        ("ip-permission.protocol", "ipPermissions.ipProtocol"),
        ("ip-permission.from-port", "ipPermissions.fromPort"),
        ("ip-permission.to-port", "ipPermissions.toPort"),
        ("ip-permission.cidr", "ipPermissions.ipRanges.cidrIp"),
        ("ip-permission.group-id", "ipPermissions.groups.groupId"),
        ("egress.ip-permission.protocol", "ipPermissionsEgress.ipProtocol"),
        ("egress.ip-permission.from-port", "ipPermissionsEgress.fromPort"),
        ("egress.ip-permission.to-port", "ipPermissionsEgress.toPort"),
        ("egress.ip-permission.cidr", "ipPermissionsEgress.ipRanges.cidrIp"),
        ("egress.ip-permission.group-id", "ipPermissionsEgress.groups.groupId"),
    ],
};

fn vpc_of(group: &Group, default: Option<Uuid>) -> Option<Uuid> {
    labels::read(&group.base.tags)
        .get(VPC_TAG)
        .and_then(|id| id.parse().ok())
        .or(default)
}

/// One entry for each protocol and port range, with all its peers.
fn permissions(call: &Call<'_>, group: &Group, state: &State, is_egress: bool) -> Value {
    let mut entries = BTreeMap::new();
    for rule in state
        .rules(group.base.id)
        .filter(|rule| rule.is_visible(call.project, state))
    {
        let permission = Permission::of(rule);
        if permission.is_egress != is_egress {
            continue;
        }
        let (from, to) = permission.ports.unzip();
        let entry = entries
            .entry((permission.protocol, permission.ports))
            .or_insert_with(|| {
                json!({
                    "ipProtocol": permission.protocol_name(),
                    "fromPort": from,
                    "toPort": to,
                    "groups": [],
                    "ipRanges": [],
                    "ipv6Ranges": [],
                    "prefixListIds": [],
                })
            });
        let (list, mut peer) = match permission.peer {
            Peer::V4(range) => ("ipRanges", json!({ "cidrIp": range.to_string() })),
            Peer::V6(range) => ("ipv6Ranges", json!({ "cidrIpv6": range.to_string() })),
            Peer::Group(id) => ("groups", json!({ "groupId": GROUP.id(id), "userId": call.account })),
        };
        peer["description"] = json!(Some(&rule.base.description).filter(|text| !text.is_empty()));
        entry[list]
            .as_array_mut()
            .into_iter()
            .for_each(|peers| peers.push(peer.take()));
    }
    entries.into_values().collect()
}

impl Shown for Group {
    const NAMES: &'static Names = &GROUP;
    const HAS_NAME_TAG: bool = false;

    fn document(&self, call: &Call<'_>, state: &State) -> Value {
        let id = GROUP.id(self.base.id);
        json!({
            "groupId": id,
            "securityGroupArn": call.arn(&GROUP, &id),
            "groupName": self.base.name,
            "groupDescription": self.base.description,
            "ownerId": call.account,
            "vpcId": vpc_of(self, default_vpc(call, state)).map(|id| VPC.id(id)),
            "ipPermissions": permissions(call, self, state, false),
            "ipPermissionsEgress": permissions(call, self, state, true),
        })
    }
}

fn with_name(call: &Call<'_>, state: &State, name: &str, vpc: Option<Uuid>) -> Vec<Uuid> {
    let groups = state
        .all_own::<Group>(call.project, Uuid::nil())
        .filter(|group| group.base.name == name);
    let groups = groups.filter(|group| vpc_of(group, default_vpc(call, state)) == vpc);
    groups.map(|group| group.base.id).collect()
}

/// As in EC2, a name stands for a group of the default VPC.
fn find_name(call: &Call<'_>, state: &State, name: &str) -> Result<Uuid> {
    match with_name(call, state, name, default_vpc(call, state))[..] {
        [] => Err(GROUP.missing(name)),
        [only] => Ok(only),
        _ => Err(Error::invalid(format!(
            "Several security groups are named '{name:.255}'. Give the id."
        ))),
    }
}

/// The same for an action on that group. Only a caller who may act on every group learns that there is none.
pub(crate) fn by_name(call: &Call<'_>, state: &State, name: &str) -> Result<Uuid> {
    find_name(call, state, name).or_else(|error| call.authorize(&GROUP, "*", Facts::default()).and(Err(error)))
}

/// The authorized group that `GroupId` or `GroupName` names.
pub(super) fn named(call: &Call<'_>, state: &State) -> Result<Uuid> {
    let id = match (call.params.text("GroupId"), call.params.text("GroupName")) {
        (Some(id), None) => GROUP.parse(&id)?,
        (None, Some(name)) => by_name(call, state, &name)?,
        (None, None) => return Err(call.params.missing("GroupId")),
        _ => return Err(Error::combination("Give GroupId or GroupName, not both.")),
    };
    authorized::<Group>(call, state, id).map(|_| id)
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    with_defaults(call).await?;
    let (page, state) = (Page::read(call, GROUP.filters, true)?, current(call).await?);
    let ids = call
        .params
        .list("GroupName")?
        .into_iter()
        .map(|name| find_name(call, &state, &name));
    kind::describe_page(call, &GROUPS, page, ids.collect::<Result<_>>()?).await
}

pub(crate) async fn create(call: &Call<'_>) -> Result<Value> {
    let (name, description) = (
        call.params.required("GroupName")?,
        call.params.required("GroupDescription")?,
    );
    let ([tags], state) = (tags::specified(call, [&GROUPS])?, current(call).await?);
    call.authorize_new(&GROUP, "*", &tags, Facts::default())?;
    let vpc = call.params.text("VpcId").map(|id| VPC.parse(&id)).transpose()?;
    vpc.or(default_vpc(call, &state))
        .map(|id| authorized::<Network>(call, &state, id))
        .transpose()?;
    call.proceed()?;
    let create = |draft: &mut Draft| {
        draft.create_defaults(call.project)?;
        let (default, mut stored) = (default_vpc(call, draft), tags.clone());
        if !with_name(call, draft, &name, vpc.or(default)).is_empty() {
            return Err(Error::new(
                "InvalidGroup.Duplicate",
                format!("The security group '{name:.255}' already exists."),
            ));
        }
        stored.extend(
            vpc.filter(|_| vpc != default)
                .map(|id| (VPC_TAG.to_owned(), id.to_string())),
        );
        let attributes = json!({ "name": name, "description": description, "tags": labels::new(&stored) });
        Ok(draft.create(call.project, Kind::Group, &attributes)?)
    };
    let id = change(call, create)
        .await
        .map_err(Error::rename(&[(LIMIT, "SecurityGroupLimitExceeded")]))?;
    let id = call.created(&GROUP, id);
    Ok(
        json!({ "return": true, "groupId": id, "securityGroupArn": call.arn(&GROUP, &id), "tagSet": tags::document(&tags) }),
    )
}

pub(crate) async fn delete(call: &Call<'_>) -> Result<Value> {
    let id = named(call, &current(call).await?)?;
    call.proceed()?;
    let delete = |draft: &mut Draft| {
        // Neutron would delete those rules, although the caller may have no right to change their groups.
        let refers =
            |rule: &&Rule| rule.group != id && rule.remote_group() == Some(id) && rule.is_visible(call.project, draft);
        if let Some(rule) = draft.all_own::<Rule>(call.project, Uuid::nil()).find(refers) {
            let message = format!(
                "A rule of {} refers to this group. Revoke it first.",
                GROUP.id(rule.group)
            );
            return Err(Error::new("DependencyViolation", message));
        }
        let mut ports = draft.all_own::<network::rows::Port>(call.project, Uuid::nil());
        if let Some(port) = ports.find(|port| port.groups.contains(&id)) {
            let user = port
                .binding()
                .map_or(super::interfaces::INTERFACE.id(port.base.id), |at| {
                    crate::instances::INSTANCE.id(at.server)
                });
            return Err(Error::new(
                "DependencyViolation",
                format!("The group is in use by {user}."),
            ));
        }
        drop(ports);
        Ok(draft.delete(call.project, Kind::Group, id)?)
    };
    change(call, delete).await?;
    Ok(json!({ "return": true, "groupId": GROUP.id(id) }))
}
