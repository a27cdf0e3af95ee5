//! dnsmasq's settings for router advertisements and DHCPv6.

use compute_protocol::plan::{AddressMode, Ipv6Subnet};

use crate::dhcp::DOMAIN;
use crate::layout::LocalNetwork;
use crate::names::{self, BRIDGE};

pub(crate) fn settings(local: &LocalNetwork) -> String {
    let mut text = String::new();
    for (
        number,
        Ipv6Subnet {
            subnet,
            mode,
            is_advertised,
        },
    ) in local.network.ipv6_subnets.iter().enumerate()
    {
        let Some(server) = subnet.dhcp else { continue };
        let kind = match (mode, is_advertised) {
            (AddressMode::Slaac, false) => continue,
            (AddressMode::Slaac, true) => "ra-only",
            (AddressMode::Stateless, true) => "ra-stateless",
            _ => "static",
        };
        if *is_advertised && *mode == AddressMode::Stateful && !text.contains("enable-ra") {
            text += "enable-ra\n";
        }
        let servers = subnet
            .name_servers
            .iter()
            .chain(subnet.name_servers.is_empty().then_some(&server));
        let servers = String::from_iter(
            servers
                .filter(|server| !server.is_unspecified())
                .map(|server| format!(",[{server}]")),
        );
        text += &format!(
            "dhcp-range=set:v{number},{},{kind},{},1d\ndhcp-option=tag:v{number},option6:dns-server{servers}\n",
            subnet.cidr.network(),
            subnet.cidr.prefix()
        );
    }
    if !text.is_empty() {
        let lifetime = if local.ipv6_gateways.is_empty() { 0 } else { 1800 };
        // The server has one identity on all hosts, so the new host of a migrated guest responds to it.
        text += &format!(
            "ra-param={BRIDGE},mtu:{},60,{lifetime}\nquiet-ra\ndhcp-duid=1,{}\ndhcp-option=option6:domain-search,{DOMAIN}\n",
            local.network.mtu,
            names::bridge_mac(local.network.id)
        );
    }
    text
}

/// More lines for `dhcp-hostsfile`.
pub(crate) fn hosts(local: &LocalNetwork) -> String {
    let is_leased = |address| {
        local.network.ipv6_subnets.iter().any(|one| {
            one.mode == AddressMode::Stateful && one.subnet.dhcp.is_some() && one.subnet.cidr.contains(address)
        })
    };
    let lines = local.ports.iter().filter_map(|port| {
        Some(format!(
            "{},[{}]\n",
            port.mac,
            port.ipv6.iter().find(|address| is_leased(**address))?
        ))
    });
    lines.collect()
}
