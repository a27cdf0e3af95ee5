//! `network_data.json`: a link for each NIC, and a network for each fixed IP.
//!
//! DHCP offers one address for each NIC; all others are static. A static default route is included only if no earlier address
//! provides one, because ifupdown fails on a second.

use std::net::Ipv4Addr;

use compute_protocol::plan::{AddressMode, Ipv6Subnet, Network, Plan, Port, Subnet};
use compute_protocol::{Address, Machine};
use serde::Serialize;
use serde_json::{Value, json};

pub(crate) fn network_data(machine: &Machine, plan: &Plan) -> Value {
    let (mut links, mut networks, mut services) = (Vec::new(), Vec::new(), Vec::new());
    let (mut ipv4, mut ipv6) = (Routed(Vec::new()), Routed(Vec::new()));
    for port in super::ports(machine, plan) {
        let Some(network) = plan.networks.iter().find(|network| network.id == port.network) else {
            continue;
        };
        let link = format!("interface{}", links.len());
        links.push(json!({
            "id": link, "type": "phy", "ethernet_mac_address": port.mac, "vif_id": port.id, "mtu": network.mtu,
        }));
        let first = networks.len();
        for (index, (address, subnet)) in addresses(port, network).into_iter().enumerate() {
            let entry = ipv4.entry("ipv4", address, subnet, &mut services);
            networks.push(if index == 0 && subnet.dhcp.is_some() {
                json!({"type": "ipv4_dhcp"})
            } else {
                entry
            });
        }
        let mut has_lease = false;
        for &address in &port.ipv6 {
            let Some(Ipv6Subnet { subnet, mode, .. }) = network
                .ipv6_subnets
                .iter()
                .find(|one| one.subnet.cidr.contains(address))
            else {
                continue;
            };
            let entry = ipv6.entry("ipv6", address, subnet, &mut services);
            let kind = subnet.dhcp.and_then(|_| match mode {
                AddressMode::Slaac => Some("ipv6_slaac"),
                AddressMode::Stateless => Some("ipv6_dhcpv6-stateless"),
                AddressMode::Stateful => (!std::mem::replace(&mut has_lease, true)).then_some("ipv6_dhcpv6-stateful"),
            });
            networks.push(kind.map_or(entry, |kind| json!({"type": kind, "routes": routes(subnet, true)})));
        }
        for (number, entry) in networks.iter_mut().enumerate().skip(first) {
            entry["id"] = json!(format!("network{number}"));
            entry["link"] = json!(link);
            entry["network_id"] = json!(network.id);
        }
    }
    json!({"links": links, "networks": networks, "services": services})
}

/// The subnets of one family's earlier addresses.
struct Routed<'a, A: Address>(Vec<&'a Subnet<A>>);

impl<'a, A: Address + Serialize> Routed<'a, A> {
    /// The static form of an address. Its DNS servers are added to `services`.
    fn entry(&mut self, kind: &str, address: A, subnet: &'a Subnet<A>, services: &mut Vec<Value>) -> Value {
        // As in Neutron, 0.0.0.0 means none.
        let servers = subnet.name_servers.iter().filter(|server| server.number() != 0);
        let dns = Vec::from_iter(servers.map(|server| json!({"type": "dns", "address": server})));
        services.extend(Vec::from_iter(
            dns.iter().filter(|service| !services.contains(service)).cloned(),
        ));
        let has_default = self.0.iter().any(|earlier| default_route(earlier).is_some());
        let routes = if self.0.contains(&subnet) {
            Vec::new()
        } else {
            routes(subnet, has_default)
        };
        self.0.push(subnet);
        json!({"type": kind, "ip_address": address, "netmask": subnet.cidr.netmask(), "routes": routes, "services": dns})
    }
}

/// The port's addresses with their subnets, first the one that DHCP offers.
fn addresses<'a>(port: &Port, network: &'a Network) -> Vec<(Ipv4Addr, &'a Subnet)> {
    let subnet = |address| network.subnets.iter().find(|subnet| subnet.cidr.contains(address));
    let mut found: Vec<_> = port
        .addresses
        .iter()
        .filter_map(|&address| Some((address, subnet(address)?)))
        .collect();
    found.sort_by_key(|(_, subnet)| subnet.dhcp.is_none());
    found
}

fn default_route<A: Address>(subnet: &Subnet<A>) -> Option<A> {
    let explicit = subnet.routes.iter().find(|route| route.destination.prefix() == 0);
    explicit.map(|route| route.nexthop).or(subnet.gateway)
}

fn routes<A: Address + Serialize>(subnet: &Subnet<A>, has_default: bool) -> Vec<Value> {
    let entry = |network, netmask, gateway| json!({"network": network, "netmask": netmask, "gateway": gateway});
    let default = default_route(subnet).filter(|_| !has_default);
    let default = default.map(|gateway| entry(gateway.with_number(0), gateway.with_number(0), gateway));
    let others = subnet.routes.iter().filter(|route| route.destination.prefix() > 0);
    let others = others.map(|route| entry(route.destination.network(), route.destination.netmask(), route.nexthop));
    default.into_iter().chain(others).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wishes::{machine, plan};

    #[test]
    fn the_dns_server_0_0_0_0_means_none() {
        let vm = machine(1);
        let mut plan = plan([&vm]);
        plan.networks[0].subnets[0].name_servers = vec![Ipv4Addr::UNSPECIFIED];
        assert_eq!(network_data(&vm, &plan)["services"], json!([]));
    }

    #[test]
    fn addresses_that_dhcp_does_not_offer_are_static() {
        let mut vm = machine(1);
        vm.ports.extend(machine(2).ports);
        let mut plan = plan([&vm]);
        let subnet = json!({
            "cidr": "10.1.0.0/20", "gateway": "10.1.0.1", "name_servers": ["192.0.2.53"],
            "routes": [{"destination": "10.2.0.0/16", "nexthop": "10.1.0.9"}],
        });
        plan.networks[0].subnets.push(serde_json::from_value(subnet).unwrap());
        plan.networks[0].subnets[0].gateway = Some([10, 0, 7, 254].into());
        plan.ports[0].addresses = vec![[10, 1, 0, 5].into()];
        plan.ports[1].addresses.insert(0, [10, 1, 0, 6].into());

        let data = network_data(&vm, &plan);
        let dns = json!([{"type": "dns", "address": "192.0.2.53"}]);
        let route = json!({"network": "10.2.0.0", "netmask": "255.255.0.0", "gateway": "10.1.0.9"});
        let expected = json!({
            "id": "network0", "link": "interface0", "network_id": vm.ports[0].network, "type": "ipv4",
            "ip_address": "10.1.0.5", "netmask": "255.255.240.0", "services": dns,
            "routes": [{"network": "0.0.0.0", "netmask": "0.0.0.0", "gateway": "10.1.0.1"}, route],
        });
        assert_eq!((&data["networks"][0], &data["services"]), (&expected, &dns));
        assert_eq!(data["networks"][1]["type"], "ipv4_dhcp");
        assert_eq!(data["networks"][2]["link"], data["links"][1]["id"]);
        assert_eq!(data["networks"][2]["routes"], json!([]));
        assert_eq!(data["links"][1]["mtu"], 1450);

        vm.ports.reverse();
        let data = network_data(&vm, &plan);
        assert_eq!(data["links"][0]["ethernet_mac_address"], json!(vm.ports[0].mac));
        assert_eq!(data["networks"][1]["routes"], json!([route]));
    }
}
