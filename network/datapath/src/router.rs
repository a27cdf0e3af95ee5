//! Sets up a router's namespace.
//!
//! ```text
//! rt-*   tenant subnets     main routing table
//! gw-*   floating IPs       one table for each external subnet, chosen by the connection's mark
//! host   all other VMs      the main table's default route
//! ```
//! A gateway's address replaces `host`. One host has it on `gw-*`, and the others route to that host through a tenant network.
//! A connection keeps the way that it started on, so a new floating IP does not break a VM's downloads.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use compute_protocol::plan::{FloatingIp, Interface, Network, Plan, Router, Subnet};
use compute_protocol::{Cidr, IpCidr};

use crate::filter::DHCP_REPLY;
use crate::layout::{Layout, LocalRouter};
use crate::names::{self, TO_HOST};
use crate::namespace::{Namespace, word_after};
use crate::nft::{self, LINK_LOCAL};
use crate::routes::Routes;
use crate::steps::{Step, Steps};
use crate::tables::Table;
use crate::{Error, Result, Settings, TUNNEL_PORT, conntrack, ipv6, network, probe, transit};

/// An eighth of the usual size of a host's conntrack table.
const CONNECTIONS_MAX: u32 = 32_768;
/// The kernel walks a counter's connections to add one, so they are spread over many counters.
const COUNTERS: u32 = 512;
/// Next hops that stand for the host with the gateway's port.
const TO_GATEWAY: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(169, 254, 0, 1)),
    IpAddr::V6(Ipv6Addr::from_bits(0xfe80 << 112 | 1)),
];

/// Loads the rules, and ends the translations that the plan no longer has.
pub(crate) fn restrict(settings: &Settings, local: &LocalRouter, steps: &mut Steps) -> Result {
    let place = local.namespace();
    let mut tables = vec![rules(settings, local)];
    tables.extend(probe::COUNTS_CONNECTIONS.then(|| connection_limit("ip")));
    if !local.router.ipv6_interfaces.is_empty() || local.port.is_some_and(|port| port.ipv6.is_some()) {
        tables.push(ipv6::router_rules(settings, local));
        tables.extend(probe::COUNTS_CONNECTIONS.then(|| connection_limit("ip6")));
    }
    network::load_rules(place, &tables, steps)?;
    place.delete_links(|link| link == TO_HOST && !local.snat)?;
    let pairs = local.floating_ips.iter().map(|ip| (ip.address, ip.fixed)).collect();
    let gateway = local.own_port().and(local.snat_address());
    steps.run(place, Step::Connections, &format!("{pairs:?}{gateway:?}"), || {
        conntrack::delete_stale(place, &pairs, gateway)
    })
}

/// Configures the links that the networks made. Returns whether the floating IPs changed.
pub(crate) fn build(
    local: &LocalRouter,
    layout: &Layout,
    steps: &mut Steps,
    warnings: &mut Vec<String>,
) -> Result<bool> {
    let (place, present) = (local.namespace(), local.namespace().links()?);
    let (mut commands, mut flush, mut members) = (String::from("link set lo up\n"), String::new(), Vec::new());
    let mut links = Vec::new();
    for interface in &local.interfaces {
        let name = names::interface(local.router.id, interface);
        // A network that failed reports its own error.
        let Some(network) = layout.network(interface.network).filter(|_| present.contains(&name)) else {
            continue;
        };
        let (address, prefix, mtu) = (interface.address, interface.cidr.prefix(), network.network.mtu);
        commands.extend(
            address
                .is_ipv4()
                .then(|| format!("address replace {address}/{prefix} dev {name}\n")),
        );
        commands += &format!("link set {name} mtu {mtu} up\n");
        flush += &format!("neighbour flush dev {name} nud reachable nud stale nud delay nud probe\n");
        members.extend(network.members());
        links.push(Link { name, interface, mtu });
    }
    // An address may have gone to a port with another MAC address.
    steps.run(place, Step::Links, &format!("{commands}{members:?}"), || {
        place.ip(&(commands + &flush))?;
        let mut ipv6 = links.iter().filter(|link| link.interface.address.is_ipv6());
        ipv6.try_for_each(|Link { name, interface, .. }| {
            ipv6::configure(
                place,
                name,
                interface.mac,
                [format!("{}/{}", interface.address, interface.cidr.prefix())].into(),
            )
        })
    })?;
    if local.snat {
        transit::connect(place, steps)?;
    }
    if let Some(ip) = local
        .floating_ips
        .iter()
        .find(|ip| subnet_of(local, ip.address).is_none())
    {
        return Err(Error::Unavailable(format!(
            "the plan has no subnet for the floating IP {}",
            ip.address
        )));
    }
    let mut changed = false;
    if let Some(external) = local.external {
        let input = format!("{:?}", (local.floating_ips, external.mtu, local.own_port()));
        steps.run(place, Step::FloatingIps, &input, || {
            changed = true;
            connect(local, external)
        })?;
    }
    warnings.extend(
        route(local, &links, steps)
            .err()
            .map(|error| format!("routes of {place}: {error}")),
    );
    Ok(changed)
}

struct Link<'a> {
    name: String,
    interface: &'a Interface<IpAddr>,
    mtu: u16,
}

/// Sets the extra routes, and the default routes of a gateway with a port.
fn route(local: &LocalRouter, links: &[Link], steps: &mut Steps) -> Result {
    let (place, mut routes, mut neighbours) = (local.namespace(), Routes::default(), String::new());
    for route in &local.router.routes {
        let Some(link) = links.iter().find(|link| link.interface.cidr.contains(route.nexthop)) else {
            continue;
        };
        // As two halves, a default route wins over those of the gateway.
        let to = route.destination;
        for part in [to.network(), to.broadcast()]
            .into_iter()
            .filter_map(|end| IpCidr::around(end, to.prefix().max(1)))
        {
            routes.add(part, route.nexthop, &link.name);
        }
    }
    if let Some(port) = local.port.filter(|port| !port.is_here) {
        for (hop, is_used) in TO_GATEWAY
            .into_iter()
            .zip([local.snat_address().is_some(), port.ipv6.is_some()])
        {
            let usable = links
                .iter()
                .filter(|link| is_used && link.interface.address.is_ipv4() == hop.is_ipv4());
            if let Some(Link { name, .. }) = usable.max_by_key(|link| link.mtu) {
                neighbours += &format!("neighbour replace {hop} lladdr {} dev {name} nud permanent\n", port.mac);
                routes.add(IpCidr::all(hop), hop, name);
            }
        }
    }
    if let Some((external, hop)) = local
        .external
        .zip(own_ipv6(local).and_then(|(_, subnet)| subnet.gateway))
    {
        routes.add(
            IpCidr::all(hop.into()),
            hop.into(),
            &names::gateway(local.router.id, external),
        );
    }
    steps.run(place, Step::Routes, &format!("{neighbours}{routes:?}"), || {
        place.ip(&neighbours).and_then(|()| routes.apply(place))
    })
}

fn own_ipv6<'a>(local: &LocalRouter<'a>) -> Option<(Ipv6Addr, &'a Subnet<Ipv6Addr>)> {
    let (address, mut subnets) = (local.own_port()?.ipv6?, local.external?.ipv6_subnets.iter());
    Some((address, &subnets.find(|one| one.subnet.cidr.contains(address))?.subnet))
}

/// Whether this host's copy may still have an external address that the plan does not give it.
pub(crate) fn has_other_address(local: &LocalRouter) -> bool {
    let Ok(listed) = local
        .namespace()
        .run("ip", &["-oneline", "address", "show", "scope", "global"], "")
    else {
        return local.namespace().inode().is_some();
    };
    let own = local
        .addresses()
        .map(IpAddr::V4)
        .chain(own_ipv6(local).map(|(address, _)| address.into()));
    let own = Vec::from_iter(own.map(|address| format!(" {address}/")));
    listed
        .lines()
        .any(|line| line.contains(": gw-") && !own.iter().any(|address| line.contains(address)))
}

/// The external addresses that this host's copy has now.
pub(crate) fn configured(plan: &Plan, router: &Router) -> BTreeSet<Ipv4Addr> {
    let external = router
        .gateway
        .as_ref()
        .and_then(|gateway| plan.networks.iter().find(|network| network.id == gateway.network));
    let present = external.and_then(|external| {
        Namespace::Router(router.id)
            .addresses(&names::gateway(router.id, external))
            .ok()
    });
    present
        .iter()
        .flatten()
        .filter_map(|address| address.split_once('/')?.0.parse().ok())
        .collect()
}

/// The plan without the floating IPs that this host is not known to have configured.
pub(crate) fn without_new_floating_ips(saved: &Plan) -> Plan {
    let mut plan = saved.clone();
    for router in &mut plan.routers {
        let present = configured(saved, router);
        for ips in router
            .gateway
            .iter_mut()
            .flat_map(|gateway| [&mut gateway.floating_ips, &mut gateway.virtual_ips])
        {
            ips.retain(|ip| present.contains(&ip.address));
        }
    }
    plan
}

fn subnet_of<'a>(local: &LocalRouter<'a>, address: Ipv4Addr) -> Option<&'a Subnet> {
    local
        .external?
        .subnets
        .iter()
        .find(|subnet| subnet.cidr.contains(address))
}

/// The mark and routing table of an external subnet. It is above the reserved tables, and stays when subnets are added.
fn table(subnet: &Subnet) -> u32 {
    subnet.cidr.network().to_bits()
}

fn connect(local: &LocalRouter, external: &Network) -> Result {
    let (place, name) = (local.namespace(), names::gateway(local.router.id, external));
    let address = |ip| Some(format!("{ip}/{}", subnet_of(local, ip)?.cidr.prefix()));
    let addresses = local.addresses().filter_map(address).collect();
    let mut commands = place.address_changes(&name, &addresses, "noprefixroute")?;
    commands += &format!("link set {name} mtu {} up\n", external.mtu);
    let rules = place.run("ip", &["-Numeric", "rule", "show"], "")?;
    if !rules.contains("suppress_prefixlength") {
        commands += "rule add priority 100 lookup main suppress_prefixlength 0\n";
    }
    let tables: BTreeSet<u32> = rules
        .lines()
        .filter_map(|rule| word_after(rule, "lookup")?.parse().ok())
        .collect();
    for subnet in &external.subnets {
        let table = table(subnet);
        for Subnet { cidr, .. } in &external.subnets {
            commands += &format!("route replace {cidr} dev {name} table {table}\n");
        }
        if let Some(gateway) = subnet.gateway {
            commands += &format!("route replace default via {gateway} dev {name} onlink table {table}\n");
        }
        if !tables.contains(&table) {
            commands += &format!("rule add priority 200 fwmark {table} lookup {table}\n");
        }
    }
    // The kernel answers ARP only if it has a route to the sender. The filter lets no VM use this one.
    commands += &format!("route replace default dev {name} metric 1000\n");
    place.ip(&commands)?;
    let ipv6 = own_ipv6(local).map(|(address, subnet)| format!("{address}/{}", subnet.cidr.prefix()));
    ipv6::configure(place, &name, names::mac(&name), ipv6.into_iter().collect())
}

/// Sends gratuitous ARP for all floating IPs.
pub(crate) fn announce(local: &LocalRouter) -> Result {
    let Some(external) = local.external else { return Ok(()) };
    announce_link(local.namespace(), &names::gateway(local.router.id, external))
}

/// With `arp_notify` and `ndisc_notify`, the kernel announces a link's addresses whenever its MAC address is set.
pub(crate) fn announce_link(place: Namespace, name: &str) -> Result {
    place.ip(&format!(
        "link set {name} address {}\n",
        place.link_value(name, "link/ether")?
    ))
}

/// Limits the connections to the outside. In a table of its own, the counters outlast changes of the other rules.
fn connection_limit(family: &str) -> Table {
    let each = CONNECTIONS_MAX / COUNTERS;
    let body = format!(
        r#"set counters {{ type mark; flags dynamic; }}
        chain forward {{
            type filter hook forward priority 10
            oifname "rt-*" accept
            ct status & confirmed == 0 add @counters {{ numgen inc mod {COUNTERS} ct count over {each} }} drop
        }}
        "#
    );
    Table::new(&format!("{family} halo-limit"), &body)
}

/// Invalid packets pass between tenant subnets, because replies from other hosts go through those hosts' routers.
/// Sources are checked after NAT, which skips the replies to a VM that sent from an outside address.
fn rules(settings: &Settings, local: &LocalRouter) -> Table {
    let ips = || local.floating_ips.iter();
    let marks = |address: fn(&FloatingIp) -> Ipv4Addr| {
        ips().filter_map(move |ip| Some(format!("{} : {}", address(ip), table(subnet_of(local, ip.address)?))))
    };
    let transit = transit::RANGE;
    let sets = [
        nft::prefixes(
            "blocked",
            settings
                .blocked_destinations
                .iter()
                .filter_map(|cidr| -> Option<Cidr> { cidr.convert() }),
        ),
        nft::ports::<Ipv4Addr>("internal", local.internal_ports),
        nft::set("floating", "ipv4_addr", local.addresses()),
        nft::prefixes(
            "subnets",
            local.router.interfaces.iter().map(|interface| interface.cidr),
        ),
        nft::set(
            "inbound",
            "ipv4_addr : ipv4_addr",
            ips().map(|ip| format!("{} : {}", ip.address, ip.fixed)),
        ),
        nft::set(
            "outbound",
            "ipv4_addr : ipv4_addr",
            ips().map(|ip| format!("{} : {}", ip.fixed, ip.address)),
        ),
        nft::set(
            "pairs",
            "ipv4_addr . ipv4_addr",
            ips().map(|ip| format!("{} . {}", ip.address, ip.fixed)),
        ),
        nft::set("floating_marks", "ipv4_addr : mark", marks(|ip| ip.address)),
        nft::set("fixed_marks", "ipv4_addr : mark", marks(|ip| ip.fixed)),
    ];
    let gateway = local.own_port().and(local.snat_address()).and_then(|address| {
        let mark = table(subnet_of(local, address)?);
        Some([
            format!(
                r#"ct status & confirmed == 0 iifname "rt-*" ct mark set {mark}
                ct status & confirmed == 0 ip daddr {address} ct mark set {mark}"#
            ),
            format!("ip daddr {address} icmp type echo-request accept"),
            format!("ct reply ip daddr {address} accept"),
            format!(r#"oifname "gw-*" snat to {address}"#),
        ])
    });
    let [gateway_mark, gateway_ping, gateway_accept, gateway_snat] = gateway.unwrap_or_default();
    // The host drops what VMs send to the tunnels too, but a reload of its firewall can remove those rules.
    let chains = format!(
        r#"chain prerouting {{
            type filter hook prerouting priority -150
            iifname != "{TO_HOST}" ip daddr {LINK_LOCAL} drop
            iifname != "{TO_HOST}" ip saddr {LINK_LOCAL} drop
            iifname "gw-*" ip saddr @subnets drop
            {gateway_mark}
            ct status & confirmed == 0 iifname "gw-*" ct mark set ip daddr map @floating_marks
            ct status & confirmed == 0 iifname "rt-*" ct mark set ip saddr map @fixed_marks
            meta mark set ct mark
        }}
        chain input {{
            type filter hook input priority 0
            iifname "rt-*" ip daddr @subnets accept
            {gateway_ping}
            iifname != "lo" ct state != {{ established, related }} drop
        }}
        chain forward {{
            type filter hook forward priority 0
            ct status dnat ct original ip daddr . ct reply ip saddr @pairs accept
            ct status dnat drop
            iifname "rt-*" oifname "rt-*" accept
            ct state invalid drop
            iifname "rt-*" oifname "{TO_HOST}" accept
            iifname "{TO_HOST}" ct direction reply accept
            iifname "rt-*" ct status & confirmed == 0 meta mark != 0 accept
            ct reply ip daddr . ct original ip saddr @pairs accept
            {gateway_accept}
            drop
        }}
        chain translate_destination {{
            type nat hook prerouting priority -100
            dnat to ip daddr map @inbound
        }}
        chain translate_source {{
            type nat hook postrouting priority 100
            oifname "{TO_HOST}" masquerade
            oifname "gw-*" snat to ip saddr map @outbound
            {gateway_snat}
            iifname "rt-*" ct status dnat snat to ip saddr map @outbound
            iifname "rt-*" ct status dnat snat to ct original ip daddr
        }}
        chain leaving {{
            type filter hook postrouting priority 200
            oifname != "{TO_HOST}" oifname != "gw-*" accept
            oifname "{TO_HOST}" ip saddr != {transit} drop
            oifname "{TO_HOST}" udp dport {TUNNEL_PORT} drop
            oifname "{TO_HOST}" udp sport {TUNNEL_PORT} drop
            oifname "gw-*" ip saddr != @floating drop
            {DHCP_REPLY} drop
            ct direction original ip daddr @blocked drop
            ip daddr . tcp dport @internal drop
            tcp dport @internal_everywhere drop
        }}
        "#
    );
    Table::new("ip halo", &(sets.concat() + &chains))
}
