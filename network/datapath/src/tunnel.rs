//! A network's VXLAN device. It is created from the host's namespace, where its socket stays, so that tenant addresses
//! never meet the host's. It learns nothing: the plan says which host has a MAC address, and other frames go to all.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use compute_protocol::Mac;

use crate::layout::LocalNetwork;
use crate::names::{self, BRIDGE};
use crate::namespace::{Namespace, word_after};
use crate::steps::{Step, Steps};
use crate::{Error, Result, Settings, TUNNEL_PORT};

const FLOOD: Mac = Mac([0; 6]);
/// The host's table gives this priority to packets from peers, and a network's filter drops tunnel frames without it. So
/// a tunnel is closed while the host's rules are flushed. Unlike a mark, the priority survives the move to another namespace.
pub(crate) const FROM_PEER: &str = "4a10:0";

/// Clusters on one computer share the UDP port, and number their networks alike. All hosts must compute the same value.
pub(crate) fn wire_vni(settings: &Settings, vni: u32) -> u32 {
    vni ^ (names::hash(&settings.cluster) >> 40) as u32
}

/// None if there is to be no device.
pub(crate) fn name(settings: &Settings, local: &LocalNetwork, vni: u32) -> Option<String> {
    let address = settings.tunnel_address.filter(|_| !local.hosts.is_empty())?;
    Some(names::link("vx-", &format!("{} {address}", wire_vni(settings, vni))))
}

pub(crate) fn connect(settings: &Settings, local: &LocalNetwork, vni: u32, steps: &mut Steps) -> Result {
    if local.hosts.is_empty() {
        return Ok(());
    }
    let Some((name, address)) = name(settings, local, vni).zip(settings.tunnel_address) else {
        return Err(Error::Unavailable(
            "VMs on other hosts are unreachable; set tunnel_address in agent.toml".into(),
        ));
    };
    let (place, network) = (local.namespace(), local.network);
    if !place.links()?.contains(&name) {
        steps.forget(place, Step::Tunnel);
        steps.forget(place, Step::Peers);
        let (namespace, vni) = (place.name(), wire_vni(settings, vni));
        Namespace::Host.ip(&format!(
            "link add {name} netns {namespace} type vxlan id {vni} local {address} dstport {TUNNEL_PORT} nolearning\n"
        ))?;
    }
    let commands = format!("link set {name} mtu {} master {BRIDGE} up\n", network.mtu);
    steps.run(place, Step::Tunnel, &commands, || place.ip(&commands))?;
    let entries = network.peers.iter().map(|peer| (peer.mac, peer.host));
    let wanted: BTreeSet<_> = entries.chain(local.hosts.iter().map(|host| (FLOOD, *host))).collect();
    steps.run(place, Step::Peers, &format!("{wanted:?}"), || {
        let listed = place.run("bridge", &["fdb", "show", "dev", &name], "")?;
        place.bridge(&changes(&name, &listed, &wanted))
    })
}

/// The bridge gets entries too: with asymmetric routing it may never see a frame from a peer that it sends to.
fn changes(name: &str, listed: &str, wanted: &BTreeSet<(Mac, Ipv4Addr)>) -> String {
    let mac = |line: &str| line.split(' ').next()?.parse::<Mac>().ok();
    let entry = |line| Some((mac(line)?, word_after(line, "dst")?.parse().ok()?));
    let present: BTreeSet<_> = listed.lines().filter_map(entry).collect();
    let bridged: BTreeSet<_> = listed
        .lines()
        .filter(|line| line.contains("master br0 static"))
        .filter_map(mac)
        .collect();
    let macs: BTreeSet<_> = wanted.iter().map(|(mac, _)| *mac).filter(|mac| *mac != FLOOD).collect();
    let mut text = String::new();
    for (verb, entries) in [
        ("del", present.difference(wanted)),
        ("append", wanted.difference(&present)),
    ] {
        text.extend(entries.map(|(mac, host)| format!("fdb {verb} {mac} dev {name} dst {host} self\n")));
    }
    for (verb, macs) in [
        ("del", bridged.difference(&macs)),
        ("replace", macs.difference(&bridged)),
    ] {
        text.extend(macs.map(|mac| format!("fdb {verb} {mac} dev {name} master static\n")));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_entry_of_a_moved_port_changes() {
        let listed = "02:02:02:02:02:02 master br0 static\n04:04:04:04:04:04 master br0 permanent\n\
                      02:02:02:02:02:02 dst 1.1.1.1 self permanent\n00:00:00:00:00:00 dst 2.2.2.2 self permanent\n";
        let wanted = [FLOOD, Mac([2; 6])].map(|mac| (mac, [2; 4].into()));
        assert_eq!(
            changes("v", listed, &wanted.into()),
            "fdb del 02:02:02:02:02:02 dev v dst 1.1.1.1 self\nfdb append 02:02:02:02:02:02 dev v dst 2.2.2.2 self\n"
        );
    }

    #[test]
    fn hosts_of_all_releases_agree_on_a_vni() {
        let settings = Settings {
            blocked_destinations: Vec::new(),
            internal_port_clients: Vec::new(),
            folder: "/".into(),
            cluster: "c1".into(),
            tunnel_address: None,
            physical_networks: [].into(),
        };
        assert_eq!(wire_vni(&settings, 7), 15_943_042);
    }
}
