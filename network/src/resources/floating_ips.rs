//! Floating IPs.

use std::net::IpAddr;

use openstack::Refusal;
use serde_json::{Value, json};

use super::fields::unsupported;
use super::{Caller, Fields, Operations};
use crate::addresses::WantedIp;
use crate::draft::Draft;
use crate::errors::{Result, conflict, invalid, typed};
use crate::rows::{Association, Base, Device, FloatingIp, Key, Member, Network, Port, Progress, Router, Subnet};
use crate::state::State;

impl FloatingIp {
    fn associate(&self, state: &State, port: &Port, address: Option<IpAddr>) -> Result<Association> {
        if port.base.project != self.base.project {
            return Err(invalid(
                "port_id",
                "the port and the floating IP belong to different projects",
            ));
        }
        if matches!(port.device, Device::Router(_) | Device::Gateway(_) | Device::Dhcp) {
            return Err(invalid("port_id", "router and DHCP ports cannot have floating IPs"));
        }
        let mut members = port.hosted().into_iter().flat_map(|at| state.using::<Member>(at.owner));
        if members.any(|member| member.settings.address.ip() == self.address.ip_address) {
            return Err(invalid("port_id", "the floating IP is a member of that load balancer"));
        }
        let mut matching = port
            .ipv4()
            .filter(|ip| address.is_none_or(|address| address == ip.ip_address));
        let fixed = match (matching.next(), matching.next()) {
            (Some(fixed), None) => *fixed,
            (None, _) => return Err(invalid("fixed_ip_address", "the port has no such fixed IPv4 address")),
            _ => {
                return Err(invalid(
                    "fixed_ip_address",
                    "it is required, because the port has several fixed IPs",
                ));
            }
        };
        let has_it = |ip: &&Self| ip.base.id != self.base.id && ip.association.is_some_and(|with| with.fixed == fixed);
        if let Some(other) = state.floating_ips(port.base.id).find(has_it) {
            let message = format!(
                "{} already has the floating IP {}.",
                fixed.ip_address, other.address.ip_address
            );
            return Err(conflict("FloatingIPPortAlreadyAssociated", message));
        }
        // The subnet's gateway comes first, because the VM sends its replies there.
        let gateway = state.get::<Subnet>(fixed.subnet_id).and_then(|subnet| subnet.gateway);
        let ports = gateway
            .into_iter()
            .flat_map(|ip| state.find::<Port>(Key::Address(fixed.subnet_id, ip)));
        let mut routers = ports
            .chain(state.using(fixed.subnet_id))
            .filter_map(|port| state.get::<Router>(port.router()?));
        let Some(router) = routers.find(|router| router.gateway.is_some_and(|gateway| gateway.network == self.network))
        else {
            let message = format!(
                "External network {} is not reachable from subnet {}. Add the subnet to a router with that external gateway.",
                self.network, fixed.subnet_id
            );
            return Err(typed(
                "ExternalGatewayForFloatingIPNotFound",
                Refusal::NotFound(message),
            ));
        };
        Ok(Association {
            port: port.base.id,
            fixed,
            router: router.base.id,
        })
    }
}

impl Operations for FloatingIp {
    const ATTRIBUTES: &str = "status floating_network_id floating_ip_address fixed_ip_address port_id router_id";
    const HAS_NAME: bool = false;
    const CLEARED_BY_EMPTY_UPDATE: Option<&str> = Some("port_id");

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result {
        let network = fields.required("floating_network_id")?;
        if !caller.get::<Network>(draft, network)?.external || !draft.has::<Subnet>(Key::Uses(network)) {
            return Err(invalid(
                "floating_network_id",
                "it must be an external network with a subnet",
            ));
        }
        let wanted = WantedIp {
            subnet_id: fields.optional("subnet_id")?,
            ip_address: fields.optional("floating_ip_address")?,
        };
        if wanted.ip_address.is_some() {
            caller.require_admin("choose a floating IP's address")?;
            if draft
                .using::<Subnet>(network)
                .any(|subnet| subnet.gateway == wanted.ip_address)
            {
                return Err(invalid(
                    "floating_ip_address",
                    "it is the address of the network's gateway",
                ));
            }
        }
        let address = draft.choose_ip(&base.project, network, wanted, &[], None)?;
        if address.ip_address.is_ipv6() {
            return Err(invalid("subnet_id", "a floating IP needs an IPv4 subnet"));
        }
        Self {
            base,
            network,
            address,
            association: None,
            is_automatic: false,
            holder: None,
            progress: Progress::default(),
        }
        .update(draft, caller, fields)
    }

    fn update(mut self, draft: &mut Draft, caller: Caller<'_>, fields: &mut Fields) -> Result {
        unsupported(fields, "qos_policy_id dns_name dns_domain")?;
        let association = match (fields.nullable("port_id")?, fields.optional("fixed_ip_address")?) {
            (Some(Some(port)), address) => Some(self.associate(draft, &caller.get(draft, port)?, address)?),
            (_, Some(_)) => return Err(invalid("fixed_ip_address", "it needs a port_id")),
            (Some(None), None) => None,
            (None, None) => self.association,
        };
        if association != self.association {
            (self.association, self.progress) = (association, self.progress.next());
            // Its user has taken it over.
            self.is_automatic = false;
        }
        draft.put(self);
        Ok(())
    }

    fn delete(self, draft: &mut Draft, _: Caller<'_>) -> Result {
        draft.remove(self.base.id);
        Ok(())
    }

    fn attributes(&self, state: &State, _: Caller<'_>) -> Value {
        let details = |port: &Port| {
            let (device_id, device_owner) = port.device_names();
            json!({
                "name": port.base.name,
                "network_id": port.network,
                "mac_address": port.mac,
                "admin_state_up": port.up,
                "status": port.status(),
                "device_id": device_id,
                "device_owner": device_owner,
            })
        };
        json!({
            "status": if self.progress.applied { "ACTIVE" } else { "DOWN" },
            "floating_network_id": self.network,
            "floating_ip_address": self.address.ip_address,
            "fixed_ip_address": self.association.map(|with| with.fixed.ip_address),
            "port_id": self.association.map(|with| with.port),
            "router_id": self.association.map(|with| with.router),
            "port_details": self.association.and_then(|with| state.get(with.port)).map(details),
        })
    }
}
