//! Floating IPs as elastic addresses.

use std::net::IpAddr;

use network::rows::{FloatingIp, Kind, Port};
use network::{Draft, State};
use serde_json::{Value, json};
use uuid::Uuid;

use super::interfaces::INTERFACE;
use super::{ADDRESSES, Shown, authorized, change, current, labels};
use crate::call::{Call, Facts};
use crate::error::{Error, LIMIT, Result};
use crate::instances::{self, INSTANCE};
use crate::kind::{self, Names, derived_id};
use crate::query::Page;
use crate::tags;

pub(crate) const ADDRESS: Names = Names {
    kind: "elastic-ip",
    prefix: "eipalloc",
    not_found: "InvalidAllocationID.NotFound",
    malformed: "InvalidAllocationID.Malformed",
    ids: "AllocationId",
    set: "addressesSet",
    filters: &[
        ("allocation-id", "allocationId"),
        ("association-id", "associationId"),
        ("domain", "domain"),
        ("public-ip", "publicIp"),
        ("instance-id", "instanceId"),
        ("network-interface-id", "networkInterfaceId"),
        ("private-ip-address", "privateIpAddress"),
    ],
};

pub(super) fn association_id(ip: &FloatingIp) -> Option<String> {
    let with = ip.association?;
    let id = derived_id(&format!(
        "association/{}/{}/{}",
        ip.base.id, with.port, with.fixed.ip_address
    ));
    Some(format!("eipassoc-{}", id.simple()))
}

impl Shown for FloatingIp {
    const NAMES: &'static Names = &ADDRESS;
    const HAS_NAME_TAG: bool = false;

    /// An instance's own public IP is no elastic address.
    fn is_visible(&self, project: &str, _: &State) -> bool {
        self.base.project == project && !self.is_automatic
    }

    fn document(&self, call: &Call<'_>, state: &State) -> Value {
        let with = self.association;
        let server = with.and_then(|with| Some(state.get::<Port>(with.port)?.binding()?.server));
        json!({
            "allocationId": ADDRESS.id(self.base.id),
            "publicIp": self.address.ip_address,
            "domain": "vpc",
            "associationId": association_id(self),
            "instanceId": server.map(|id| INSTANCE.id(id)),
            "networkInterfaceId": with.map(|with| INTERFACE.id(with.port)),
            "networkInterfaceOwnerId": with.map(|_| &call.account),
            "privateIpAddress": with.map(|with| with.fixed.ip_address),
        })
    }
}

fn search<'a>(call: &Call<'_>, state: &'a State, is_wanted: impl Fn(&FloatingIp) -> bool) -> Option<&'a FloatingIp> {
    state
        .all_own::<FloatingIp>(call.project, Uuid::nil())
        .find(|ip| is_wanted(ip))
}

fn by_address(call: &Call<'_>, state: &State, address: &str) -> Result<Uuid> {
    let parsed = address.parse::<IpAddr>().ok();
    let ip = search(call, state, |ip| Some(ip.address.ip_address) == parsed);
    ip.map(|ip| ip.base.id).ok_or_else(|| {
        Error::new(
            "InvalidAddress.NotFound",
            format!("The address '{address:.100}' does not exist."),
        )
    })
}

/// Authorizes the result of a search, and a failed one for all addresses.
fn authorize<'a>(call: &Call<'_>, state: &'a State, id: Result<Uuid>) -> Result<&'a FloatingIp> {
    if id.is_err() {
        call.authorize(&ADDRESS, "*", Facts::default())?;
    }
    authorized(call, state, id?)
}

/// The address that `AllocationId` or `PublicIp` names.
fn named<'a>(call: &Call<'_>, state: &'a State) -> Result<&'a FloatingIp> {
    match (call.params.text("AllocationId"), call.params.text("PublicIp")) {
        (Some(id), None) => authorized(call, state, ADDRESS.parse(&id)?),
        (None, Some(address)) => authorize(call, state, by_address(call, state, &address)),
        (None, None) => Err(call.params.missing("AllocationId")),
        _ => Err(Error::combination("Give AllocationId or PublicIp, not both.")),
    }
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    call.authorize_list()?;
    let (page, state) = (Page::whole(call, ADDRESS.filters, true)?, current(call).await?);
    let ids = call
        .params
        .list("PublicIp")?
        .into_iter()
        .map(|address| by_address(call, &state, &address));
    kind::describe_page(call, &ADDRESSES, page, ids.collect::<Result<_>>()?).await
}

/// The only attribute is the reverse DNS record, which no address has.
pub(crate) async fn attribute(call: &Call<'_>) -> Result<Value> {
    call.params.only(&[("Attribute", "domain-name")])?;
    let listed = kind::describe(call, &ADDRESSES).await?;
    let addresses = listed[ADDRESS.set].as_array().into_iter().flatten();
    let addresses: Value = addresses
        .map(|ip| json!({ "allocationId": ip["allocationId"], "publicIp": ip["publicIp"] }))
        .collect();
    Ok(json!({ "addressSet": addresses, "nextToken": listed["nextToken"] }))
}

pub(crate) async fn allocate(call: &Call<'_>) -> Result<Value> {
    call.params.only(&[
        ("Domain", "vpc"),
        ("PublicIpv4Pool", "amazon"),
        ("NetworkBorderGroup", &call.ec2.services.region),
    ])?;
    let [tags] = tags::specified(call, [&ADDRESSES])?;
    call.authorize_new(&ADDRESS, "*", &tags, Facts::default())?;
    call.proceed()?;
    let create = |draft: &mut Draft| {
        let message = "The cluster has no default external network. Ask an operator to create one.";
        let network = draft
            .public_network()
            .ok_or_else(|| Error::new("InsufficientAddressCapacity", message))?;
        let attributes = json!({ "floating_network_id": network, "tags": labels::new(&tags) });
        let id = draft.create(call.project, Kind::FloatingIp, &attributes)?;
        Ok((id, draft.get::<FloatingIp>(id).map(|ip| ip.address.ip_address)))
    };
    let codes = [
        (LIMIT, "AddressLimitExceeded"),
        ("InsufficientFreeAddressesInSubnet", "InsufficientAddressCapacity"),
    ];
    let (id, address) = change(call, create).await.map_err(Error::rename(&codes))?;
    Ok(json!({ "allocationId": call.created(&ADDRESS, id), "publicIp": address, "domain": "vpc" }))
}

fn set_port(call: &Call<'_>, draft: &mut Draft, id: Uuid, to: Option<(Uuid, Option<IpAddr>)>) -> Result {
    let attributes =
        json!({ "port_id": to.map(|(port, _)| port), "fixed_ip_address": to.and_then(|(_, address)| address) });
    Ok(draft.update(call.project, Kind::FloatingIp, id, &attributes)?)
}

/// As in EC2, the address replaces the one that the interface had.
pub(crate) async fn associate(call: &Call<'_>) -> Result<Value> {
    let (params, state) = (&call.params, current(call).await?);
    let id = named(call, &state)?.base.id;
    let port = match (params.text("InstanceId"), params.text("NetworkInterfaceId")) {
        (None, Some(interface)) => super::interfaces::with_instance(call, &state, INTERFACE.parse(&interface)?).await?,
        (Some(instance), None) => {
            match state.ports_of(instances::one(call, INSTANCE.parse(&instance)?).await?.id)[..] {
                [only] => authorized::<Port>(call, &state, only.base.id)?,
                _ => {
                    return Err(Error::new(
                        "InvalidInstanceID",
                        "The instance does not have exactly one network interface. Give NetworkInterfaceId.",
                    ));
                }
            }
        }
        _ => return Err(Error::combination("Give either InstanceId or NetworkInterfaceId.")),
    };
    let fixed = params
        .parsed("PrivateIpAddress", "an IPv4 address")?
        .or(port.ipv4().next().map(|fixed| fixed.ip_address));
    // The address that is replaced, and the interface that loses this one, change too.
    for ip in state.floating_ips(port.base.id).filter(|ip| !ip.is_automatic) {
        authorized::<FloatingIp>(call, &state, ip.base.id)?;
    }
    if let Some(with) = state.get::<FloatingIp>(id).and_then(|ip| ip.association) {
        super::interfaces::with_instance(call, &state, with.port).await?;
    }
    let may_move = params.flag("AllowReassociation")? != Some(false);
    call.proceed()?;
    let associate = |draft: &mut Draft| {
        let is_here = |ip: &FloatingIp| {
            ip.association
                .is_some_and(|with| (with.port, Some(with.fixed.ip_address)) == (port.base.id, fixed))
        };
        if !may_move
            && draft
                .get::<FloatingIp>(id)
                .is_some_and(|ip| ip.association.is_some() && !is_here(ip))
        {
            return Err(Error::new(
                "Resource.AlreadyAssociated",
                "The address is associated with another interface.",
            ));
        }
        let replaced = draft
            .floating_ips(port.base.id)
            .find(|ip| ip.base.id != id && is_here(ip))
            .map(|ip| (ip.base.id, ip.is_automatic));
        match replaced {
            Some((other, true)) => draft.delete(call.project, Kind::FloatingIp, other)?,
            Some((other, false)) => set_port(call, draft, other, None)?,
            None => {}
        }
        set_port(call, draft, id, Some((port.base.id, fixed)))?;
        Ok(draft.get(id).and_then(association_id))
    };
    Ok(json!({ "return": true, "associationId": change(call, associate).await? }))
}

pub(crate) async fn disassociate(call: &Call<'_>) -> Result<Value> {
    let (state, association) = (current(call).await?, call.params.text("AssociationId"));
    let ended = || Error::new("InvalidAssociationID.NotFound", "The association does not exist.");
    let id = match &association {
        Some(_) => {
            let ip = search(call, &state, |ip| association_id(ip) == association);
            authorize(call, &state, ip.map(|ip| ip.base.id).ok_or_else(ended))?
                .base
                .id
        }
        None => named(call, &state)?.base.id,
    };
    if let Some(with) = state.get::<FloatingIp>(id).and_then(|ip| ip.association) {
        super::interfaces::with_instance(call, &state, with.port).await?;
    }
    call.proceed()?;
    let disassociate =
        |draft: &mut Draft| match association.is_none() || draft.get(id).and_then(association_id) == association {
            true => set_port(call, draft, id, None),
            false => Err(ended()),
        };
    change(call, disassociate).await?;
    Ok(json!({ "return": true }))
}

pub(crate) async fn release(call: &Call<'_>) -> Result<Value> {
    let id = named(call, &current(call).await?)?.base.id;
    call.proceed()?;
    let release = |draft: &mut Draft| match draft.get::<FloatingIp>(id).is_some_and(|ip| ip.association.is_some()) {
        true => Err(Error::new(
            "InvalidIPAddress.InUse",
            "The address is in use. Disassociate it first.",
        )),
        false => Ok(draft.delete(call.project, Kind::FloatingIp, id)?),
    };
    change(call, release).await?;
    Ok(json!({ "return": true }))
}
