//! Networks as VPCs, and their subnets.

use network::State;
use network::rows::{Network, Subnet};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{SUBNETS, Shown, VPCS, authorized, current, with_defaults};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::kind::{self, Names};

/// A network spans all zones, but clients expect a subnet to have one.
const ZONE: &str = "nova";

pub(crate) const VPC: Names = Names {
    kind: "vpc",
    prefix: "vpc",
    not_found: "InvalidVpcID.NotFound",
    malformed: "InvalidVpcID.Malformed",
    ids: "VpcId",
    set: "vpcSet",
    filters: &[
        ("vpc-id", "vpcId"),
        ("is-default", "isDefault"),
        ("isDefault", "isDefault"),
        ("state", "state"),
        ("owner-id", "ownerId"),
        ("cidr", "cidrBlock"),
        ("cidr-block", "cidrBlock"),
        ("cidr-block-association.cidr-block", "cidrBlockAssociationSet.cidrBlock"),
    ],
};

pub(crate) const SUBNET: Names = Names {
    kind: "subnet",
    prefix: "subnet",
    not_found: "InvalidSubnetID.NotFound",
    malformed: "InvalidSubnetID.Malformed",
    ids: "SubnetId",
    set: "subnetSet",
    filters: &[
        ("subnet-id", "subnetId"),
        ("vpc-id", "vpcId"),
        ("state", "state"),
        ("owner-id", "ownerId"),
        ("cidr", "cidrBlock"),
        ("cidr-block", "cidrBlock"),
        ("cidrBlock", "cidrBlock"),
        ("availability-zone", "availabilityZone"),
        ("availabilityZone", "availabilityZone"),
        ("availability-zone-id", "availabilityZoneId"),
        ("availabilityZoneId", "availabilityZoneId"),
        ("default-for-az", "defaultForAz"),
        ("defaultForAz", "defaultForAz"),
        ("map-public-ip-on-launch", "mapPublicIpOnLaunch"),
    ],
};

pub(crate) fn default_vpc(call: &Call<'_>, state: &State) -> Option<Uuid> {
    state.default_network(call.project).map(|network| network.base.id)
}

/// The oldest subnet of the default VPC.
pub(crate) fn default_subnet(call: &Call<'_>, state: &State) -> Option<Uuid> {
    state
        .ipv4_subnets(default_vpc(call, state)?)
        .first()
        .map(|subnet| subnet.base.id)
}

impl Shown for Network {
    const NAMES: &'static Names = &VPC;
    const HAS_NAME_TAG: bool = true;

    fn is_visible(&self, project: &str, _: &State) -> bool {
        self.shared || (self.base.project == project && !self.external)
    }

    fn candidates<'a>(project: &'a str, state: &'a State, _: Uuid) -> impl Iterator<Item = &'a Self> {
        state.usable_networks(project).into_iter()
    }

    fn document(&self, call: &Call<'_>, state: &State) -> Value {
        let subnets = state.ipv4_subnets(self.base.id);
        let block = |subnet: &&Subnet| {
            json!({
                "associationId": format!("vpc-cidr-assoc-{}", subnet.base.id.simple()),
                "cidrBlock": subnet.cidr,
                "cidrBlockState": { "state": "associated" },
            })
        };
        json!({
            "vpcId": VPC.id(self.base.id),
            "ownerId": call.account,
            "state": "available",
            "isDefault": default_vpc(call, state) == Some(self.base.id),
            "instanceTenancy": "default",
            "cidrBlock": subnets.first().map(|subnet| subnet.cidr),
            "cidrBlockAssociationSet": subnets.iter().map(block).collect::<Value>(),
        })
    }
}

impl Shown for Subnet {
    const NAMES: &'static Names = &SUBNET;
    const HAS_NAME_TAG: bool = true;

    fn is_visible(&self, project: &str, state: &State) -> bool {
        state
            .get::<Network>(self.network)
            .is_some_and(|network| network.is_visible(project, state))
    }

    fn candidates<'a>(project: &'a str, state: &'a State, _: Uuid) -> impl Iterator<Item = &'a Self> {
        let networks = state.usable_networks(project).into_iter();
        let mut subnets: Vec<_> = networks
            .flat_map(|network| state.ipv4_subnets(network.base.id))
            .collect();
        subnets.sort_by_key(|subnet| subnet.base.id);
        subnets.into_iter()
    }

    fn document(&self, call: &Call<'_>, state: &State) -> Value {
        let id = SUBNET.id(self.base.id);
        json!({
            "subnetId": id,
            "subnetArn": call.arn(&SUBNET, &id),
            "vpcId": VPC.id(self.network),
            "ownerId": call.account,
            "state": "available",
            "cidrBlock": self.cidr,
            "availabilityZone": ZONE,
            "availabilityZoneId": ZONE,
            "defaultForAz": default_subnet(call, state) == Some(self.base.id),
            "mapPublicIpOnLaunch": false,
            "assignIpv6AddressOnCreation": false,
        })
    }
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    with_defaults(call).await?;
    kind::describe(call, &VPCS).await
}

/// Clients find the default VPC here.
pub(crate) async fn account_attributes(call: &Call<'_>) -> Result<Value> {
    with_defaults(call).await?;
    let vpc = default_vpc(call, &current(call).await?).map_or("none".to_owned(), |id| VPC.id(id));
    let wanted = call.params.list("AttributeName")?;
    call.proceed()?;
    let attributes = [("supported-platforms", "VPC".to_owned()), ("default-vpc", vpc)];
    let shown = attributes
        .into_iter()
        .filter(|(name, _)| wanted.is_empty() || wanted.iter().any(|one| one == name));
    let shown =
        shown.map(|(name, value)| json!({ "attributeName": name, "attributeValueSet": [{ "attributeValue": value }] }));
    Ok(json!({ "accountAttributeSet": shown.collect::<Value>() }))
}

pub(crate) async fn describe_subnets(call: &Call<'_>) -> Result<Value> {
    with_defaults(call).await?;
    kind::describe(call, &SUBNETS).await
}

pub(crate) async fn attribute(call: &Call<'_>) -> Result<Value> {
    let (id, name, state) = (
        VPC.take(call, "VpcId")?,
        call.params.required("Attribute")?,
        current(call).await?,
    );
    authorized::<Network>(call, &state, id)?;
    let value = match name.as_str() {
        // The DHCP server is also the DNS server.
        "enableDnsSupport" => state.ipv4_subnets(id).iter().any(|subnet| subnet.dhcp.is_some()),
        "enableDnsHostnames" | "enableNetworkAddressUsageMetrics" => false,
        _ => return Err(Error::invalid(format!("A VPC has no attribute {name:.100}."))),
    };
    call.proceed()?;
    Ok(json!({ "vpcId": VPC.id(id), name: { "value": value } }))
}
