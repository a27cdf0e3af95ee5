//! Networks.

use compute_protocol::plan::Segment;
use serde_json::{Value, json};

use super::fields::unsupported;
use super::{Caller, Fields, Operations};
use crate::addresses::VNI_MAX;
use crate::draft::Draft;
use crate::errors::{Result, conflict, in_use, invalid};
use crate::rows::{Base, Device, FloatingIp, Key, Kind, Network, Port, Router, Subnet};
use crate::state::State;

const ETHERNET_MTU: u16 = 1500;
/// What is left of it inside a VXLAN packet.
const OVERLAY_MTU: u16 = 1450;
/// From the smallest that DHCP needs to the largest jumbo frame.
const MTUS: std::ops::RangeInclusive<u16> = 576..=9216;

impl Network {
    pub(crate) fn new(base: Base, segment: Segment) -> Self {
        Self {
            base,
            mtu: if matches!(segment, Segment::Vxlan { .. }) {
                OVERLAY_MTU
            } else {
                ETHERNET_MTU
            },
            segment,
            up: true,
            shared: false,
            external: false,
            is_default: false,
            port_security: true,
        }
    }

    /// An external overlay network can exist, but leads nowhere.
    pub(super) fn require_uplink(&self, field: &str) -> Result {
        let why = "the external network needs provider:network_type flat or vlan, and a provider:physical_network";
        if self.is_overlay() {
            Err(invalid(field, why))
        } else {
            Ok(())
        }
    }

    fn check_external(&self, state: &State) -> Result {
        let id = self.base.id;
        if self.is_default {
            self.require_uplink("is_default")?;
        }
        let has_floating_ips = |subnet: &Subnet| state.has::<FloatingIp>(Key::Uses(subnet.base.id));
        if !self.external && (state.has::<Router>(Key::Uses(id)) || state.using(id).any(has_floating_ips)) {
            return Err(conflict(
                "ExternalNetworkInUse",
                format!("Network {id} still has router gateways or floating IPs."),
            ));
        }
        if self.is_default && !self.external {
            return Err(invalid("is_default", "only an external network can be the default"));
        }
        match state
            .find::<Network>(Key::Public)
            .find(|other| self.is_default && other.is_default && other.base.id != id)
        {
            Some(other) => Err(conflict(
                "DefaultExternalNetworkExists",
                format!("Network {} is already the default.", other.base.id),
            )),
            None => Ok(()),
        }
    }
}

/// `None` if the service chooses it.
fn segment(caller: Caller<'_>, fields: &mut Fields) -> Result<Option<Segment>> {
    // Terraform sends the provider attributes as a list, with empty values for those that are not set.
    if let Some(only) = fields.list::<Value>("segments", 1)?.and_then(|mut list| list.pop()) {
        let mut inner = Fields::of("segments", &only)?;
        let segment = segment(caller, &mut inner)?;
        return inner.finish().map(|()| segment);
    }
    let kind: Option<String> = fields.optional("provider:network_type")?;
    let physical: Option<String> = fields.optional("provider:physical_network")?;
    let number: Option<u32> = fields.scalar("provider:segmentation_id")?;
    let [kind, physical] = [kind, physical].map(|text| text.filter(|text| !text.is_empty()));
    let number = number.filter(|number| *number != 0);
    if kind.is_some() || physical.is_some() || number.is_some() {
        caller.require_admin("set provider attributes")?;
    }
    if physical
        .as_deref()
        .is_some_and(|name| !compute_protocol::is_host_name(name))
    {
        return Err(invalid(
            "provider:physical_network",
            "it must be 1 to 63 letters, digits, hyphens and underscores",
        ));
    }
    match (kind.as_deref(), physical, number) {
        (None | Some("vxlan"), None, None) => Ok(None),
        (Some("vxlan"), None, Some(vni @ 1..=VNI_MAX)) => Ok(Some(Segment::Vxlan { vni })),
        (Some("flat"), Some(physical), None) => Ok(Some(Segment::Flat { physical })),
        (Some("vlan"), Some(physical), Some(tag @ 1..=4094)) => Ok(Some(Segment::Vlan {
            physical,
            tag: tag as u16,
        })),
        _ => Err(invalid(
            "provider:network_type",
            "use vxlan, flat with a physical network, or vlan with a physical network and a segmentation id from 1 to 4094",
        )),
    }
}

impl Operations for Network {
    const ATTRIBUTES: &str = "name status admin_state_up mtu shared subnets router:external is_default port_security_enabled \
        provider:network_type provider:physical_network provider:segmentation_id";

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result {
        let segment = segment(caller, fields)?.unwrap_or_else(|| draft.free_segment(base.id));
        if let Some(other) = draft.ids(Key::segment(&segment), Kind::Network).next() {
            let name = match segment {
                Segment::Flat { .. } => "FlatNetworkInUse",
                Segment::Vlan { .. } => "VlanIdInUse",
                _ => "TunnelIdInUse",
            };
            return Err(conflict(
                name,
                format!("Network {other} already has these provider attributes."),
            ));
        }
        Self::new(base, segment).update(draft, caller, fields)
    }

    fn update(mut self, draft: &mut Draft, caller: Caller<'_>, fields: &mut Fields) -> Result {
        let (id, old) = (self.base.id, self.clone());
        fields.set("admin_state_up", &mut self.up)?;
        fields.set("mtu", &mut self.mtu)?;
        fields.set("shared", &mut self.shared)?;
        fields.set("router:external", &mut self.external)?;
        self.is_default &= self.external;
        fields.set("is_default", &mut self.is_default)?;
        fields.set("port_security_enabled", &mut self.port_security)?;
        unsupported(
            fields,
            "qos_policy_id dns_domain availability_zone_hints vlan_transparent segments",
        )?;
        if (self.shared, self.external, self.is_default) != (old.shared, old.external, old.is_default) {
            caller.require_admin("change shared, router:external and is_default")?;
        }
        let largest = if caller.is_admin {
            *MTUS.end()
        } else {
            OVERLAY_MTU.max(old.mtu)
        };
        let least = if draft.using(id).any(Subnet::is_ipv6) {
            super::subnets::IPV6_MTU_MIN
        } else {
            *MTUS.start()
        };
        if !(least..=largest).contains(&self.mtu) {
            return Err(invalid("mtu", format!("it must be from {least} to {largest}")));
        }
        self.check_external(draft)?;
        if old.shared
            && !self.shared
            && draft
                .using::<Port>(id)
                .any(|port| port.base.project != self.base.project)
        {
            return Err(conflict(
                "InvalidSharedSetting",
                format!("Other projects still have ports in network {id}."),
            ));
        }
        draft.put(self);
        Ok(())
    }

    fn delete(self, draft: &mut Draft, caller: Caller<'_>) -> Result {
        let id = self.base.id;
        if let Some(port) = draft.using::<Port>(id).find(|port| port.device != Device::Dhcp) {
            return Err(in_use(
                Kind::Network,
                id,
                // Clients search for these words.
                format!(
                    "There are one or more ports still in use on the network, such as {}",
                    port.base.id
                ),
            ));
        }
        if let Some(router) = draft.using::<Router>(id).next() {
            return Err(in_use(
                Kind::Network,
                id,
                format!("it is the gateway of router {}", router.base.id),
            ));
        }
        for subnet in draft.using::<Subnet>(id).cloned().collect::<Vec<_>>() {
            // Without a gateway in this network none of them is associated.
            let floating: Vec<_> = draft.using::<FloatingIp>(subnet.base.id).map(|ip| ip.base.id).collect();
            floating.into_iter().for_each(|ip| draft.remove(ip));
            subnet.delete(draft, caller)?;
        }
        draft.remove(id);
        Ok(())
    }

    fn attributes(&self, state: &State, caller: Caller<'_>) -> Value {
        let subnets: Vec<_> = state
            .subnets(self.base.id)
            .iter()
            .map(|subnet| subnet.base.id)
            .collect();
        let mut document = json!({
            "status": "ACTIVE",
            "admin_state_up": self.up,
            "mtu": self.mtu,
            "shared": self.shared,
            "subnets": subnets,
            "router:external": self.external,
            "is_default": self.is_default,
            "port_security_enabled": self.port_security,
            "availability_zones": [],
            "availability_zone_hints": [],
        });
        let (kind, physical, number) = match &self.segment {
            Segment::Vxlan { vni } => ("vxlan", None, Some(*vni)),
            Segment::Flat { physical } => ("flat", Some(physical), None),
            Segment::Vlan { physical, tag } => ("vlan", Some(physical), Some(u32::from(*tag))),
            Segment::Other => ("unknown", None, None),
        };
        if caller.sees_all {
            document["provider:network_type"] = json!(kind);
            document["provider:physical_network"] = json!(physical);
            document["provider:segmentation_id"] = json!(number);
        }
        document
    }
}
