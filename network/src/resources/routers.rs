//! Routers, their interfaces and their gateways.

use openstack::Refusal;
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields::unsupported;
use super::{Caller, Fields, Operations};
use crate::addresses::WantedIp;
use crate::draft::Draft;
use crate::errors::{Result, bad_request, conflict, in_use, invalid, not_found, typed};
use crate::rows::{Base, Device, FloatingIp, Gateway, Key, Kind, Network, Port, Router, Subnet};
use crate::state::State;

const INTERFACES_MAX: usize = 100;
const GATEWAY: &str = "external_gateway_info";

impl State {
    fn routed_subnets(&self, router: Uuid) -> impl Iterator<Item = &Subnet> {
        self.using::<Port>(router)
            .flat_map(|port| &port.fixed_ips)
            .filter_map(|ip| self.get(ip.subnet_id))
    }
}

fn check_disjoint<'a>(subnet: &Subnet, mut others: impl Iterator<Item = &'a Subnet>) -> Result {
    let id = subnet.base.id;
    let message = match others.find(|other| other.cidr.overlaps(subnet.cidr)) {
        None => return Ok(()),
        Some(other) if other.base.id == id => format!("The router already has a port on subnet {id}."),
        Some(other) => format!(
            "Subnet {id} ({}) overlaps the router's subnet {} ({}).",
            subnet.cidr, other.base.id, other.cidr
        ),
    };
    Err(bad_request("BadRequest", message))
}

impl Draft {
    fn check_routable(&self, router: &Router, subnet: &Subnet) -> Result {
        if !self.get(subnet.network).is_some_and(Network::is_overlay) {
            return Err(invalid(
                "subnet_id",
                "a flat or VLAN network can only be a router's external gateway",
            ));
        }
        if self.routed_subnets(router.base.id).count() >= INTERFACES_MAX {
            return Err(invalid(
                "subnet_id",
                format!("a router can have at most {INTERFACES_MAX} interfaces"),
            ));
        }
        let external = router.gateway.iter().flat_map(|gateway| self.subnets(gateway.network));
        check_disjoint(subnet, self.routed_subnets(router.base.id).chain(external))
    }

    /// Gives a router a port with the subnet's gateway address.
    pub(crate) fn connect_subnet(&mut self, router: &Router, subnet: &Subnet) -> Result<Port> {
        self.check_routable(router, subnet)?;
        subnet
            .gateway
            .ok_or_else(|| invalid("subnet_id", "the subnet needs a gateway IP"))?;
        let wanted = WantedIp {
            subnet_id: Some(subnet.base.id),
            ip_address: subnet.gateway,
        };
        let mut port = self.new_port(self.base(&router.base.project, ""), subnet.network);
        port.fixed_ips = vec![self.choose_ip(subnet.network, wanted, &[])?];
        Ok(self.connect(router, port))
    }

    fn connect_port(&mut self, router: &Router, caller: Caller<'_>, port: Port) -> Result<Port> {
        if !port.device_names().0.is_empty() || self.has::<FloatingIp>(Key::Uses(port.base.id)) {
            return Err(in_use(
                Kind::Port,
                port.base.id,
                "it belongs to another device or has a floating IP",
            ));
        }
        let [ip] = port.fixed_ips[..] else {
            return Err(invalid("port_id", "a router's port needs exactly one fixed IP"));
        };
        let subnet = self
            .get::<Subnet>(ip.subnet_id)
            .ok_or_else(|| not_found(Kind::Subnet, ip.subnet_id))?;
        // A router's port is not filtered, so it could send with the addresses of other projects.
        caller.require_owner(&subnet.base, "connect a router to this subnet")?;
        self.check_routable(router, subnet)?;
        Ok(self.connect(router, port))
    }

    fn connect(&mut self, router: &Router, mut port: Port) -> Port {
        port.device = Device::Router(router.base.id);
        self.touch(router.base.id);
        self.put(port.clone());
        port
    }
}

impl Router {
    pub(crate) fn add_interface(&self, draft: &mut Draft, caller: Caller<'_>, fields: &mut Fields) -> Result<Port> {
        match (fields.optional("subnet_id")?, fields.optional("port_id")?) {
            (Some(subnet), None) => {
                let subnet: Subnet = caller.get(draft, subnet)?;
                caller.require_owner(&subnet.base, "connect a router to this subnet")?;
                draft.connect_subnet(self, &subnet)
            }
            (None, Some(port)) => {
                let port = caller.get(draft, port)?;
                draft.connect_port(self, caller, port)
            }
            _ => Err(bad_request("BadRequest", "Specify either subnet_id or port_id.")),
        }
    }

    pub(crate) fn remove_interface(&self, draft: &mut Draft, _: Caller<'_>, fields: &mut Fields) -> Result<Port> {
        let id = self.base.id;
        let (subnet, port): (Option<Uuid>, Option<Uuid>) = (fields.optional("subnet_id")?, fields.optional("port_id")?);
        let named = port
            .or(subnet)
            .ok_or_else(|| bad_request("BadRequest", "Specify subnet_id or port_id."))?;
        let is_in = |port: &Port, subnet: Uuid| port.fixed_ips.iter().any(|ip| ip.subnet_id == subnet);
        let is_named = |own: &&Port| port.is_none_or(|id| id == own.base.id) && subnet.is_none_or(|id| is_in(own, id));
        let Some(found) = draft.using::<Port>(id).find(is_named).cloned() else {
            let name = port.map_or("RouterInterfaceNotFoundForSubnet", |_| "RouterInterfaceNotFound");
            return Err(typed(
                name,
                Refusal::NotFound(format!("Router {id} has no interface for {named}.")),
            ));
        };
        let needs_it = |ip: &&FloatingIp| ip.association.is_some_and(|with| is_in(&found, with.fixed.subnet_id));
        if let Some(ip) = draft.floating_ips(id).find(needs_it) {
            let message = format!(
                "Floating IP {} needs this interface; disassociate it first.",
                ip.address.ip_address
            );
            return Err(conflict("RouterInterfaceInUseByFloatingIP", message));
        }
        draft.touch(id);
        draft.remove(found.base.id);
        Ok(found)
    }

    fn read_gateway(&self, state: &State, caller: Caller<'_>, info: &Value) -> Result<Option<Gateway>> {
        let mut fields = Fields::of(GATEWAY, info)?;
        let (network, snat) = (fields.optional("network_id")?, fields.scalar("enable_snat")?);
        unsupported(&mut fields, "external_fixed_ips qos_policy_id")?;
        fields.finish()?;
        let Some(network) = network else {
            return snat.map_or(Ok(None), |_| Err(invalid(GATEWAY, "enable_snat needs a network_id")));
        };
        let outside = caller.get::<Network>(state, network)?;
        if !outside.external {
            return Err(invalid(
                GATEWAY,
                format!("network {network} is not an external network"),
            ));
        }
        outside.require_uplink(GATEWAY)?;
        for subnet in state.subnets(network) {
            check_disjoint(subnet, state.routed_subnets(self.base.id))?;
        }
        Ok(Some(Gateway {
            network,
            snat: snat.unwrap_or(self.gateway.is_none_or(|old| old.network != network || old.snat)),
        }))
    }
}

impl Operations for Router {
    const ATTRIBUTES: &str = "name status admin_state_up distributed ha";

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result {
        Self {
            base,
            up: true,
            gateway: None,
        }
        .update(draft, caller, fields)
    }

    fn update(mut self, draft: &mut Draft, caller: Caller<'_>, fields: &mut Fields) -> Result {
        fields.set("admin_state_up", &mut self.up)?;
        fields.constant("distributed", true)?;
        unsupported(fields, "routes ha availability_zone_hints flavor_id")?;
        if let Some(info) = fields.nullable::<Value>(GATEWAY)? {
            self.gateway = info.map_or(Ok(None), |info| self.read_gateway(draft, caller, &info))?;
        }
        let network = self.gateway.map(|gateway| gateway.network);
        if let Some(ip) = draft.floating_ips(self.base.id).find(|ip| Some(ip.network) != network) {
            let message = format!(
                "Floating IP {} needs this gateway; disassociate it first.",
                ip.address.ip_address
            );
            return Err(conflict("RouterExternalGatewayInUseByFloatingIp", message));
        }
        draft.put(self);
        Ok(())
    }

    fn delete(self, draft: &mut Draft, _: Caller<'_>) -> Result {
        if let Some(subnet) = draft.routed_subnets(self.base.id).next() {
            return Err(in_use(
                Kind::Router,
                self.base.id,
                format!("remove subnet {} from it first", subnet.base.id),
            ));
        }
        draft.remove(self.base.id);
        Ok(())
    }

    fn attributes(&self, _: &State, _: Caller<'_>) -> Value {
        let gateway =
            |Gateway { network, snat }| json!({ "network_id": network, "enable_snat": snat, "external_fixed_ips": [] });
        json!({
            "status": "ACTIVE",
            "admin_state_up": self.up,
            GATEWAY: self.gateway.map(gateway),
            "distributed": true,
            "ha": false,
            "routes": [],
            "availability_zones": [],
            "availability_zone_hints": [],
        })
    }
}
