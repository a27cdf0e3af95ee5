//! A network's DHCP and DNS service. Each host serves its own VMs, and hands out fixed IPs only.

use std::net::Ipv4Addr;
use std::path::Path;

use compute_protocol::Cidr;
use compute_protocol::plan::{METADATA_ADDRESS, Network, Subnet};

use crate::dnsmasq::Dnsmasq;
use crate::layout::LocalNetwork;
use crate::names::BRIDGE;
use crate::steps::{Step, Steps};
use crate::{Result, files, ipv6, leases, transit};

/// The port of the host's DNS forwarder. Not 53, which a resolver on the host may have bound for all addresses.
pub const RESOLVER_PORT: u16 = 9653;
/// systemd-resolved sends a name without a dot to DNS only if it has a search domain.
pub(crate) const DOMAIN: &str = "halo.internal";
/// The room for host routes and on-link routes in option 121. The option could hold 255 bytes, but dnsmasq drops options
/// that do not fit into a 576-byte response, beside the metadata and default routes, a long host name and DNS servers.
const ROUTE_BYTES_MAX: usize = 144;

/// Starts or stops the forwarder for outside names, and returns its address.
pub(crate) fn resolver(root: &Path, local: &LocalNetwork, steps: &mut Steps) -> Result<Option<Ipv4Addr>> {
    let resolver = Dnsmasq::resolver(root, local.namespace());
    if !local.resolves {
        return resolver.remove().map(|()| None);
    }
    let address = transit::connect(local.namespace(), steps)?;
    // With bind-dynamic, dnsmasq can close its socket when another link leaves the host, as each VM's tap does.
    // It opens the socket again only at the next change of an address.
    resolver.run(&format!(
        "listen-address={address}\nport={RESOLVER_PORT}\nbind-interfaces\nno-hosts\ncache-size=0\n"
    ))?;
    Ok(Some(address))
}

/// While there are taps without a port, earlier leases stay, so that their VMs keep their addresses.
pub(crate) fn serve(
    root: &Path,
    local: &LocalNetwork,
    upstream: Option<Ipv4Addr>,
    has_orphans: bool,
    steps: &mut Steps,
) -> Result {
    let place = local.namespace();
    let server = Dnsmasq::server(root, place);
    if !local.has_dhcp() {
        steps.forget(place, Step::Leases);
        return if has_orphans && local.ports.is_empty() {
            server.revive()
        } else {
            server.remove()
        };
    }
    let earlier = if has_orphans {
        files::read(server.file("network.json"))?
    } else {
        String::new()
    };
    let leases = leases::wanted(local, &earlier);
    let record = leases::record(local.network, &leases);
    // Windows takes its proxy and its IPv6 router from whoever has these names.
    let is_trusted = |name: &str| ["wpad", "isatap"].iter().any(|word| name.eq_ignore_ascii_case(word));
    let named = local
        .members()
        .filter(|(.., name)| leases::is_label(name) && !is_trusted(name));
    let names: String = named.map(|(address, _, name)| format!("{address} {name}\n")).collect();
    let hosts = leases::hosts(&leases) + &ipv6::dhcp::hosts(local);
    let written = steps.run(place, Step::Leases, &format!("{record}{names}{hosts}"), || {
        files::replace(&server.file("network.json"), &record, 0o600)?;
        files::replace(&server.file("hosts"), &hosts, 0o644)?;
        files::replace(&server.file("names"), &names, 0o644)?;
        server.reload();
        // dnsmasq refuses an address to its next port while it remembers the previous one.
        let granted = files::read(server.file("leases"))?;
        let valid = leases::still_valid(&granted, &leases);
        if valid != granted {
            server.stop_to_replace("leases", &valid)?;
        }
        Ok(())
    });
    written.and(server.run(&(settings(&place.folder(root), local.network, upstream) + &ipv6::dhcp::settings(local))))
}

fn settings(folder: &Path, network: &Network, upstream: Option<Ipv4Addr>) -> String {
    let (folder, mtu) = (folder.display(), network.mtu);
    let mut text = format!(
        "interface={BRIDGE}\nexcept-interface=lo\nbind-interfaces\nno-resolv\nno-hosts\ndomain-needed\n\
         domain={DOMAIN}\nexpand-hosts\nlocal=/{DOMAIN}/\n\
         no-ping\ndhcp-authoritative\ndhcp-ignore-names\ndhcp-ignore-clid\ndhcp-option-force=option:mtu,{mtu}\n\
         dhcp-hostsfile={folder}/hosts\naddn-hosts={folder}/names\ndhcp-leasefile={folder}/leases\n"
    );
    text.extend(upstream.map(|address| format!("server={address}#{RESOLVER_PORT}\n")));
    for (number, subnet) in network.subnets.iter().enumerate() {
        text.extend(
            subnet
                .dhcp
                .map(|server| subnet_settings(number, subnet, server, &network.subnets)),
        );
    }
    text
}

fn subnet_settings(number: usize, subnet: &Subnet, server: Ipv4Addr, all: &[Subnet]) -> String {
    let (first, mask) = (subnet.cidr.network(), subnet.cidr.netmask());
    // An option without a value is not sent.
    let gateway = subnet.gateway.map(|address| format!(",{address}")).unwrap_or_default();
    let name_servers = if subnet.name_servers.is_empty() {
        format!(",{server}")
    } else {
        // As in Neutron, 0.0.0.0 means none. dnsmasq would send its own address.
        let servers = subnet.name_servers.iter().filter(|address| !address.is_unspecified());
        servers.map(|address| format!(",{address}")).collect()
    };
    let mut routes = format!("{METADATA_ADDRESS}/32,{server}");
    // These come first, because a host route's next hop may be in another subnet.
    routes.extend(on_link(subnet, all).map(|cidr| format!(",{cidr},0.0.0.0")));
    for route in &subnet.routes {
        routes += &format!(",{},{}", route.destination, route.nexthop);
    }
    // A client that gets routes ignores the router option.
    if subnet.gateway.is_some() && subnet.routes.iter().all(|route| route.destination.prefix() > 0) {
        routes += &format!(",0.0.0.0/0{gateway}");
    }
    format!(
        "dhcp-range=set:s{number},{first},static,{mask},1d\n\
         dhcp-option=tag:s{number},option:router{gateway}\n\
         dhcp-option=tag:s{number},option:dns-server{name_servers}\n\
         dhcp-option=tag:s{number},option:classless-static-route,{routes}\n"
    )
}

/// The network's other subnets, as far as the host routes leave room. VMs reach them without a router.
fn on_link(subnet: &Subnet, all: &[Subnet]) -> impl Iterator<Item = Cidr> {
    let bytes = |cidr: Cidr| 5 + usize::from(cidr.prefix()).div_ceil(8);
    let mut used: usize = subnet.routes.iter().map(|route| bytes(route.destination)).sum();
    all.iter()
        .map(|other| other.cidr)
        .filter(|cidr| *cidr != subnet.cidr && subnet.routes.iter().all(|route| route.destination != *cidr))
        .take_while(move |cidr| {
            used += bytes(*cidr);
            used <= ROUTE_BYTES_MAX
        })
}

#[cfg(test)]
mod tests {
    use compute_protocol::plan::Route;

    use super::*;

    #[test]
    fn the_default_route_is_a_host_route_or_the_gateway_or_absent() {
        let mut subnet = Subnet {
            cidr: "10.0.0.0/24".parse().unwrap(),
            gateway: None,
            dhcp: None,
            name_servers: Vec::new(),
            routes: Vec::new(),
        };
        let text = |subnet: &Subnet| subnet_settings(0, subnet, [10, 0, 0, 2].into(), &[]);
        assert!(text(&subnet).contains("option:router\n"));
        assert!(text(&subnet).ends_with("/32,10.0.0.2\n"));
        subnet.gateway = Some([10, 0, 0, 1].into());
        assert!(text(&subnet).ends_with("/32,10.0.0.2,0.0.0.0/0,10.0.0.1\n"));
        subnet.routes.push(Route {
            destination: "0.0.0.0/0".parse().unwrap(),
            nexthop: [10, 0, 0, 9].into(),
        });
        assert!(text(&subnet).ends_with("/32,10.0.0.2,0.0.0.0/0,10.0.0.9\n"));
    }
}
