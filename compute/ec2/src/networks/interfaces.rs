//! Ports as network interfaces. Those of routers and DHCP servers are left out.

use network::State;
use network::rows::{Device, FixedIp, Group, Kind, Port};
use serde_json::{Value, json};
use uuid::Uuid;

use super::groups::GROUP;
use super::vpcs::{SUBNET, VPC};
use super::{INTERFACES, Shown, addresses, authorized, change, current};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::instances::INSTANCE;
use crate::kind::{self, Names};

pub(crate) const INTERFACE: Names = Names {
    kind: "network-interface",
    prefix: "eni",
    not_found: "InvalidNetworkInterfaceID.NotFound",
    malformed: "InvalidNetworkInterfaceId.Malformed",
    ids: "NetworkInterfaceId",
    set: "networkInterfaceSet",
    filters: &[
        ("network-interface-id", "networkInterfaceId"),
        ("description", "description"),
        ("status", "status"),
        ("interface-type", "interfaceType"),
        ("owner-id", "ownerId"),
        ("requester-id", "requesterId"),
        ("vpc-id", "vpcId"),
        ("subnet-id", "subnetId"),
        ("mac-address", "macAddress"),
        ("private-ip-address", "privateIpAddress"),
        ("addresses.private-ip-address", "privateIpAddressesSet.privateIpAddress"),
        ("group-id", "groupSet.groupId"),
        ("group-name", "groupSet.groupName"),
        ("attachment.instance-id", "attachment.instanceId"),
        ("attachment.device-index", "attachment.deviceIndex"),
        ("attachment.status", "attachment.status"),
        ("association.public-ip", "association.publicIp"),
        ("association.allocation-id", "association.allocationId"),
        ("association.association-id", "association.associationId"),
    ],
};

fn attachment_id(port: Uuid) -> String {
    format!("eni-attach-{}", port.simple())
}

/// The part that an instance's document has too.
pub(crate) fn document(call: &Call<'_>, port: &Port, state: &State) -> Value {
    let association = |fixed: &FixedIp| {
        let mut floating = state.floating_ips(port.base.id);
        let ip = floating.find(|ip| ip.association.is_some_and(|with| with.fixed == *fixed))?;
        Some(json!({
            "publicIp": ip.address.ip_address,
            "ipOwnerId": call.account,
            "allocationId": addresses::ADDRESS.id(ip.base.id),
            "associationId": addresses::association_id(ip),
        }))
    };
    let address = |(index, fixed): (usize, &FixedIp)| json!({ "privateIpAddress": fixed.ip_address, "primary": index == 0, "association": association(fixed) });
    let group = |id: &Uuid| json!({ "groupId": GROUP.id(*id), "groupName": state.get::<Group>(*id).map(|group| &group.base.name) });
    let first = port.ipv4().next();
    let mut document = json!({
        "networkInterfaceId": INTERFACE.id(port.base.id),
        "interfaceType": "interface",
        "ownerId": call.account,
        "description": port.base.description,
        "status": if port.binding().is_some() { "in-use" } else { "available" },
        "vpcId": VPC.id(port.network),
        "subnetId": first.map(|fixed| SUBNET.id(fixed.subnet_id)),
        "macAddress": port.mac,
        "privateIpAddress": first.map(|fixed| fixed.ip_address),
        "association": first.and_then(association),
        "sourceDestCheck": port.port_security,
    });
    document["groupSet"] = port.groups.iter().map(group).collect();
    document["privateIpAddressesSet"] = port.ipv4().enumerate().map(address).collect();
    if let Some(binding) = port.binding() {
        document["attachment"] = json!({
            "attachmentId": attachment_id(port.base.id),
            "deviceIndex": state.ports_of(binding.server).iter().position(|other| other.base.id == port.base.id),
            "status": "attached",
            "deleteOnTermination": !binding.preserve,
        });
    }
    document
}

impl Shown for Port {
    const NAMES: &'static Names = &INTERFACE;
    const HAS_NAME_TAG: bool = true;

    fn is_visible(&self, project: &str, _: &State) -> bool {
        self.base.project == project && matches!(self.device, Device::Server(_) | Device::Free { .. })
    }

    fn document(&self, call: &Call<'_>, state: &State) -> Value {
        let mut document = document(call, self, state);
        // Ansible fails without it.
        document["tagSet"] = json!([]);
        if let Some(binding) = self.binding() {
            document["attachment"]["instanceId"] = INSTANCE.id(binding.server).into();
            document["attachment"]["instanceOwnerId"] = call.account.as_str().into();
        }
        document
    }
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    kind::describe(call, &INTERFACES).await
}

/// A change of an interface is also one of its instance, so policies are asked about both.
pub(crate) async fn with_instance<'a>(call: &Call<'_>, state: &'a State, id: Uuid) -> Result<&'a Port> {
    let port = authorized::<Port>(call, state, id)?;
    if let Some(binding) = port.binding() {
        crate::instances::one(call, binding.server).await?;
    }
    Ok(port)
}

/// Authorizes the groups, and proceeds to make them the port's only ones.
pub(crate) async fn set_groups(call: &Call<'_>, port: Uuid, groups: &[Uuid]) -> Result {
    let state = current(call).await?;
    for id in groups {
        authorized::<Group>(call, &state, *id)?;
    }
    update(call, port, json!({ "security_groups": groups })).await
}

async fn update(call: &Call<'_>, port: Uuid, attributes: Value) -> Result {
    call.proceed()?;
    change(call, |draft| {
        Ok(draft.update(call.project, Kind::Port, port, &attributes)?)
    })
    .await
}

pub(crate) async fn modify(call: &Call<'_>) -> Result<Value> {
    let (id, params) = (INTERFACE.take(call, "NetworkInterfaceId")?, &call.params);
    let state = current(call).await?;
    let port = with_instance(call, &state, id).await?;
    let mut is_same = params.only(&[
        ("SourceDestCheck.Value", &port.port_security.to_string()),
        ("EnaSrdSpecification.EnaSrdEnabled", "false"),
        ("EnaSrdSpecification.EnaSrdUdpSpecification.EnaSrdUdpEnabled", "false"),
    ])?;
    if let Some(binding) = port.binding() {
        is_same |= params.only(&[
            ("Attachment.AttachmentId", &attachment_id(id)),
            ("Attachment.DeleteOnTermination", &(!binding.preserve).to_string()),
        ])?;
    }
    match (
        &GROUP.take_all(params, "SecurityGroupId")?[..],
        params.raw("Description.Value"),
        is_same,
    ) {
        ([], None, true) => call.proceed()?,
        ([], Some(description), false) => update(call, id, json!({ "description": description })).await?,
        (groups @ [_, ..], None, false) => set_groups(call, id, groups).await?,
        _ => {
            params.finish()?;
            return Err(Error::combination("Give exactly one attribute to change."));
        }
    }
    Ok(json!({ "return": true }))
}
