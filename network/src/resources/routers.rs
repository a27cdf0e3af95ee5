//! Routers, their interfaces and their gateways.

use std::collections::BTreeSet;
use std::net::IpAddr;

use compute_protocol::plan::Route;
use openstack::Refusal;
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields::unsupported;
use super::{Caller, Fields, Operations, gateways};
use crate::addresses::{WantedIp, reserved};
use crate::draft::Draft;
use crate::errors::{Result, bad_request, conflict, in_use, invalid, not_found, typed};
use crate::rows::{Base, Device, FloatingIp, Gateway, Key, Kind, Network, Pool, Port, Router, Subnet};
use crate::state::State;

const INTERFACES_MAX: usize = 100;
/// Kubernetes adds one for each node.
const ROUTES_MAX: usize = 500;
/// One destination's next hops must fit into one `ip route` command.
const NEXT_HOPS_MAX: usize = 16;
const GATEWAY: &str = "external_gateway_info";

impl State {
    pub(crate) fn routed_subnets(&self, router: Uuid) -> impl Iterator<Item = &Subnet> {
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
        port.fixed_ips = vec![self.choose_ip(&router.base.project, subnet.network, wanted, &[], None)?];
        Ok(self.connect(router, port))
    }

    fn connect_port(&mut self, router: &Router, caller: Caller<'_>, mut port: Port) -> Result<Port> {
        if !port.device_names().0.is_empty() || self.has::<FloatingIp>(Key::Uses(port.base.id)) {
            return Err(in_use(
                Kind::Port,
                port.base.id,
                "it belongs to another device or has a floating IP",
            ));
        }
        // The port got these without asking.
        let first = port.fixed_ips.first().copied();
        port.fixed_ips
            .retain(|ip| Some(*ip) == first || !self.get(ip.subnet_id).is_some_and(Subnet::is_automatic));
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
        let port = match (fields.optional("subnet_id")?, fields.optional("port_id")?) {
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
        }?;
        self.set_gateway_port(draft, caller, None).map(|()| port)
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
        if let Some(route) = self.routes.iter().find(|route| !self.reaches(draft, route.nexthop)) {
            return Err(conflict(
                "RouterInterfaceInUseByRoute",
                format!(
                    "The route to {} needs this interface; remove the route first.",
                    route.destination
                ),
            ));
        }
        Ok(found)
    }

    fn reaches(&self, state: &State, nexthop: IpAddr) -> bool {
        let is_neighbour = |ip: &crate::rows::FixedIp| {
            ip.ip_address != nexthop
                && state
                    .get::<Subnet>(ip.subnet_id)
                    .is_some_and(|subnet| Pool::hosts(subnet.cidr).contains(nexthop))
        };
        state
            .using::<Port>(self.base.id)
            .flat_map(|port| &port.fixed_ips)
            .any(is_neighbour)
    }

    fn check_routes(&self, state: &State) -> Result {
        if self.routes.len() > ROUTES_MAX || BTreeSet::from_iter(&self.routes).len() < self.routes.len() {
            return Err(invalid(
                "routes",
                format!("there can be at most {ROUTES_MAX}, and none twice"),
            ));
        }
        let subnets = Vec::from_iter(state.routed_subnets(self.base.id).map(|subnet| subnet.cidr));
        for &Route { destination, nexthop } in &self.routes {
            let why = if destination.network().is_ipv4() != nexthop.is_ipv4() || !self.reaches(state, nexthop) {
                "its next hop must be another address of that IP version in one of the router's subnets".into()
            } else if reserved(destination).is_some_and(|range| range.prefix() <= destination.prefix()) {
                "that range is reserved".into()
            } else if nexthop.is_ipv6()
                && subnets
                    .iter()
                    .any(|own| own.overlaps(destination) && own.prefix() < destination.prefix())
            {
                // Linux before 7.0 would then refuse the next hops in that range.
                "it is a part of one of the router's subnets".into()
            } else if self
                .routes
                .iter()
                .filter(|route| route.destination == destination)
                .count()
                > NEXT_HOPS_MAX
            {
                format!("it can have at most {NEXT_HOPS_MAX} next hops")
            } else {
                continue;
            };
            return Err(bad_request(
                "InvalidRoutes",
                format!("The route to {destination} is invalid: {why}."),
            ));
        }
        Ok(())
    }

    /// Adds or removes routes, whether or not it has them.
    pub(crate) fn change_routes(mut self, draft: &mut Draft, fields: &mut Fields, adds: bool) -> Result {
        let given = BTreeSet::<Route<IpAddr>>::from_iter(fields.list("routes", ROUTES_MAX)?.unwrap_or_default());
        self.routes.retain(|route| !given.contains(route));
        self.routes.extend(given.into_iter().filter(|_| adds));
        self.check_routes(draft)?;
        draft.put(self);
        Ok(())
    }

    fn read_gateway(&self, state: &State, caller: Caller<'_>, mut fields: Fields) -> Result<Option<Gateway>> {
        let (network, snat) = (fields.optional("network_id")?, fields.scalar("enable_snat")?);
        unsupported(&mut fields, "qos_policy_id")?;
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
            routes: Vec::new(),
        }
        .update(draft, caller, fields)
    }

    fn update(mut self, draft: &mut Draft, caller: Caller<'_>, fields: &mut Fields) -> Result {
        fields.set("admin_state_up", &mut self.up)?;
        fields.constant("distributed", true)?;
        unsupported(fields, "ha availability_zone_hints flavor_id")?;
        if let Some(routes) = fields.list("routes", ROUTES_MAX)? {
            self.routes = routes;
            self.check_routes(draft)?;
        }
        if let Some(info) = fields.nullable::<Value>(GATEWAY)? {
            let mut info = Fields::of(GATEWAY, &info.unwrap_or_else(|| json!({})))?;
            let wanted = info.list(gateways::FIELD, 2)?;
            self.gateway = self.read_gateway(draft, caller, info)?;
            if self.gateway.is_none() && wanted.as_ref().is_some_and(|wanted| !wanted.is_empty()) {
                return Err(invalid(gateways::FIELD, "it needs a network_id"));
            }
            self.set_gateway_port(draft, caller, wanted)?;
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

    fn delete(self, draft: &mut Draft, caller: Caller<'_>) -> Result {
        if let Some(subnet) = draft.routed_subnets(self.base.id).next() {
            return Err(in_use(
                Kind::Router,
                self.base.id,
                format!("remove subnet {} from it first", subnet.base.id),
            ));
        }
        draft.remove(self.base.id);
        Self { gateway: None, ..self }.set_gateway_port(draft, caller, None)
    }

    fn attributes(&self, state: &State, _: Caller<'_>) -> Value {
        let ips = state.gateway_port(self.base.id).map_or(&[][..], |port| &port.fixed_ips);
        let gateway = |Gateway { network, snat }| json!({ "network_id": network, "enable_snat": snat, "external_fixed_ips": ips });
        json!({
            "status": "ACTIVE",
            "admin_state_up": self.up,
            GATEWAY: self.gateway.map(gateway),
            "distributed": true,
            "ha": false,
            "routes": self.routes,
            "availability_zones": [],
            "availability_zone_hints": [],
        })
    }
}
