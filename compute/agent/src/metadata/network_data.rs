//! `network_data.json`: a link for each NIC, and a network for each fixed IP.
//!
//! DHCP offers one address for each NIC; all others are static. A static default route is included only if no earlier address
//! provides one, because ifupdown fails on a second.

use std::net::Ipv4Addr;

use compute_protocol::Machine;
use compute_protocol::plan::{Network, Plan, Port, Subnet};
use serde_json::{Value, json};

pub(crate) fn network_data(machine: &Machine, plan: &Plan) -> Value {
    let (mut links, mut networks, mut services) = (Vec::new(), Vec::new(), Vec::new());
    let (mut routed, mut has_default) = (Vec::new(), false);
    for port in super::ports(machine, plan) {
        let Some(network) = plan.networks.iter().find(|network| network.id == port.network) else {
            continue;
        };
        let link = format!("interface{}", links.len());
        links.push(json!({
            "id": link, "type": "phy", "ethernet_mac_address": port.mac, "vif_id": port.id, "mtu": network.mtu,
        }));
        for (index, (address, subnet)) in addresses(port, network).into_iter().enumerate() {
            let dns: Vec<Value> = subnet
                .name_servers
                .iter()
                // As in Neutron, 0.0.0.0 means none.
                .filter(|server| !server.is_unspecified())
                .map(|server| json!({"type": "dns", "address": server}))
                .collect();
            let mut entry = if index == 0 && subnet.dhcp.is_some() {
                json!({"type": "ipv4_dhcp"})
            } else {
                let routes = if routed.contains(&subnet) {
                    Vec::new()
                } else {
                    routes(subnet, has_default)
                };
                let netmask = subnet.cidr.netmask();
                json!({"type": "ipv4", "ip_address": address, "netmask": netmask, "routes": routes, "services": dns})
            };
            entry["id"] = json!(format!("network{}", networks.len()));
            entry["link"] = json!(link);
            entry["network_id"] = json!(network.id);
            networks.push(entry);
            routed.push(subnet);
            has_default |= default_route(subnet).is_some();
            for service in dns {
                if !services.contains(&service) {
                    services.push(service);
                }
            }
        }
    }
    json!({"links": links, "networks": networks, "services": services})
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

fn default_route(subnet: &Subnet) -> Option<Ipv4Addr> {
    let explicit = subnet.routes.iter().find(|route| route.destination.prefix() == 0);
    explicit.map(|route| route.nexthop).or(subnet.gateway)
}

fn routes(subnet: &Subnet, has_default: bool) -> Vec<Value> {
    let entry = |network, netmask, gateway| json!({"network": network, "netmask": netmask, "gateway": gateway});
    let default = default_route(subnet).filter(|_| !has_default);
    let default = default.map(|gateway| entry(Ipv4Addr::UNSPECIFIED, Ipv4Addr::UNSPECIFIED, gateway));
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
