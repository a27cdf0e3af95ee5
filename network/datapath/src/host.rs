//! The host's own namespace: the tables that guard taps, tunnels and forwarding, and the bridges of local gateways.
//!
//! Rules for `halo-*` links are the same for all agents of a computer, and the others name only this agent's VNIs and
//! bridges. So no cluster drops what another allows.

use std::collections::BTreeSet;

use compute_protocol::plan::Segment;

use crate::dhcp::RESOLVER_PORT;
use crate::layout::Layout;
use crate::namespace::Namespace::Host;
use crate::nft::{self, LINK_LOCAL};
use crate::steps::{Step, Steps};
use crate::tables::{self, Table};
use crate::tunnel::FROM_PEER;
use crate::{
    Error, Result, Settings, TUNNEL_PORT, Uplink, files, forwarding, names, routing_rules, transit, trusted_proxies,
    tunnel, uplink,
};

fn table(settings: &Settings) -> String {
    format!("inet halo-{}", names::agent(&settings.cluster))
}

fn arp_table(settings: &Settings) -> String {
    format!("arp halo-{}", names::agent(&settings.cluster))
}

fn remove_tables(settings: &Settings) -> Result {
    Host.nft(&(tables::removal(&table(settings)) + &tables::removal(&arp_table(settings))))
}

/// Without routing rules the host forwards nothing, which is added to `warnings`; all else works.
pub(crate) fn apply(settings: &Settings, layout: &Layout, steps: &mut Steps, warnings: &mut Vec<String>) -> Result {
    let mut uplinks = layout
        .networks
        .iter()
        .filter_map(|local| uplink::find(settings, local.network).ok());
    let forwards = layout.routers.iter().any(|router| router.snat)
        || uplinks.any(|(_, uplink, _)| matches!(uplink, Uplink::Gateway(_)));
    forwarding::set(&names::agent(&settings.cluster), forwards, |opened| {
        let name = table(settings);
        if needs_table(settings, layout) {
            let rules = [
                Table::new(
                    &name,
                    &[
                        tunnel_guard(settings, layout),
                        routing(settings, layout, opened),
                        trusted_proxies::guard(layout.trusts),
                    ]
                    .concat(),
                ),
                Table::new(&arp_table(settings), &arp_guard(layout)),
            ];
            steps.run(Host, Step::Rules, &tables::versions(&rules), || {
                tables::load(Host, &rules)
            })?;
        } else {
            steps.run(Host, Step::Rules, "", || remove_tables(settings))?;
        }
        let report = |error| {
            warnings.push(format!(
                "the host cannot guard forwarding, so it forwards nothing for VMs: {error}"
            ))
        };
        Ok(confine(settings, opened, steps).map_err(report).is_ok())
    })?;
    bridges(settings, steps)
}

fn confine(settings: &Settings, opened: &BTreeSet<String>, steps: &mut Steps) -> Result {
    let own = settings.gateways().map(|(_, gateway)| gateway.to_string());
    let rules = wanted_routing_rules(settings, own, opened)?;
    steps.run(Host, Step::RoutingRules, &rules, || routing_rules::replace(&rules))
}

fn wanted_routing_rules(
    settings: &Settings,
    own_gateways: impl IntoIterator<Item = String>,
    opened: &BTreeSet<String>,
) -> Result<String> {
    if opened.is_empty() {
        return Ok(String::new());
    }
    let mut of_vms: BTreeSet<_> = own_gateways.into_iter().chain([transit::RANGE.to_string()]).collect();
    let own = names::gateway_bridge_prefix(&settings.cluster);
    for link in Host.links()? {
        if link.starts_with(names::GATEWAY_BRIDGES) && !link.starts_with(&own) {
            // Its agent may be deleting it.
            of_vms.extend(Host.addresses(&link).unwrap_or_default());
        }
    }
    Ok(routing_rules::wanted(opened, &of_vms))
}

fn needs_table(settings: &Settings, layout: &Layout) -> bool {
    !layout.networks.is_empty() || settings.gateways().next().is_some()
}

/// Reloading a firewall often flushes all tables.
pub(crate) fn lost_rules(settings: &Settings, layout: &Layout) -> bool {
    let list = || Host.run("nft", &[&format!("list chain {} input", table(settings))], "");
    needs_table(settings, layout) && !list().is_ok_and(|chain| chain.contains("goto"))
}

/// systemd-networkd deletes other programs' routing rules when it restarts, and a VPN may add its own before them.
pub(crate) fn lost_routing_rules(steps: &Steps) -> bool {
    let added = steps.input(Host, Step::RoutingRules).filter(|rules| !rules.is_empty());
    added.is_some_and(|rules| !routing_rules::are_in_place(rules))
}

pub(crate) fn close(settings: &Settings) -> Result {
    Host.delete_links(|link| link.starts_with(&names::gateway_bridge_prefix(&settings.cluster)))?;
    forwarding::set(&names::agent(&settings.cluster), false, |opened| {
        let rules = wanted_routing_rules(settings, [], opened)?;
        match (routing_rules::replace(&rules), remove_tables(settings)) {
            (Err(error), _) if opened.is_empty() => Err(error),
            // Release 0.2 did not need nft, and made no table.
            (rules, Err(Error::Io { source, .. })) if source.kind() == std::io::ErrorKind::NotFound => {
                Ok(rules.is_ok())
            }
            (rules, tables) => tables.map(|()| rules.is_ok()),
        }
    })
}

fn bridges(settings: &Settings, steps: &mut Steps) -> Result {
    let (present, mut wanted) = (Host.links()?, BTreeSet::new());
    for (name, _) in settings.gateways() {
        if !present.contains(&name) {
            steps.forget(Host, Step::Links);
            Host.ip(&format!("link add {name} address {} type bridge\n", names::mac(&name)))?;
        }
        forwarding::switch(&name, true)?;
        files::sysctl(&format!("ipv4/conf/{name}/promote_secondaries"), 1)?;
        wanted.insert(name);
    }
    let prefix = names::gateway_bridge_prefix(&settings.cluster);
    Host.delete_links(|link| link.starts_with(&prefix) && !wanted.contains(link))?;
    steps.run(Host, Step::Links, "", || {
        settings.gateways().try_for_each(|(name, gateway)| {
            let addresses = Host.address_changes(&name, &[gateway.to_string()].into(), "brd +")?;
            Host.ip(&format!("{addresses}link set {name} up\n"))
        })
    })
}

fn tunnel_guard(settings: &Settings, layout: &Layout) -> String {
    let (mut text, mut jumps) = (String::new(), Vec::new());
    for local in &layout.networks {
        let Segment::Vxlan { vni } = local.network.segment else {
            continue;
        };
        let (vni, peers) = (tunnel::wire_vni(settings, vni), nft::list(&local.hosts));
        let own = settings.tunnel_address.filter(|_| !peers.is_empty());
        let accept =
            own.map(|own| format!("ip daddr {own} ip saddr {{ {peers} }} meta priority set {FROM_PEER} accept; "));
        text += &format!("chain vni_{vni} {{ {}drop; }}\n", accept.unwrap_or_default());
        jumps.push(format!("{vni} : jump vni_{vni}"));
    }
    // The VNI follows the UDP header and four bytes of flags.
    let by_vni =
        (!jumps.is_empty()).then(|| format!("udp dport {TUNNEL_PORT} @th,96,24 vmap {{ {} }}", nft::list(jumps)));
    let (by_vni, transit) = (by_vni.unwrap_or_default(), transit::RANGE);
    format!(
        r#"{text}chain input {{
            type filter hook input priority -10
            iifname "halo-*" udp dport {TUNNEL_PORT} drop
            iifname != "halo-d*" ip daddr {transit} meta l4proto {{ tcp, udp }} th dport {RESOLVER_PORT} drop
            {by_vni}
        }}
        "#
    )
}

/// Forwarding is guarded in postrouting: only there do frames that br_netfilter passes in have no input interface.
///
/// libvirt may connect a hot-plugged NIC before it sets the link down, so taps that are still here pass no packets.
fn routing(settings: &Settings, layout: &Layout, opened: &BTreeSet<String>) -> String {
    let (mut sources, mut masquerade) = (String::new(), String::new());
    for (bridge, gateway) in settings.gateways() {
        let cidr = gateway.cidr;
        sources += &format!("iifname \"{bridge}\" ip saddr != {cidr} drop\n");
        masquerade += &format!("iifname \"{bridge}\" oifname != \"{bridge}\" masquerade\n");
    }
    let opened = nft::set("opened", "ifname", opened.iter().map(|link| format!("\"{link}\"")));
    let transit = transit::RANGE;
    let taps = taps(layout);
    format!(
        r#"{opened}{taps}chain prerouting {{
            type filter hook prerouting priority -300
            iifname @taps drop
            iifname "halo-t*" ip saddr != {transit} drop
            {sources}
        }}
        chain from_vms {{
            udp dport {TUNNEL_PORT} drop
            udp sport {TUNNEL_PORT} drop
            ct state invalid drop
            ct direction original ip daddr {LINK_LOCAL} drop
        }}
        chain guard {{
            type filter hook postrouting priority 0
            oifname @taps drop
            iifname "halo-*" jump from_vms
            oifname "halo-*" ct state established,related accept
            oifname "halo-b*" ct status dnat accept
            oifname "halo-t*" drop
            oifname "halo-d*" drop
            meta nfproto ipv4 iifname @opened drop
        }}
        chain translate {{
            type nat hook postrouting priority 100
            iifname "halo-t*" masquerade
            {masquerade}
        }}
        "#
    )
}

fn taps(layout: &Layout) -> String {
    let ports = layout.networks.iter().flat_map(|local| &local.ports);
    nft::set(
        "taps",
        "ifname",
        ports.map(|port| format!("\"{}\"", names::tap(port.id))),
    )
}

/// An `inet` table does not see ARP.
fn arp_guard(layout: &Layout) -> String {
    taps(layout)
        + "chain input {
            type filter hook input priority 0
            iifname @taps drop
        }
        "
}
