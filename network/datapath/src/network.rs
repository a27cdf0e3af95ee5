//! Sets up a network's namespace. The filter is loaded before any link is connected.

use std::collections::BTreeSet;

use compute_protocol::NicLimit;
use compute_protocol::plan::{METADATA_ADDRESS, Network, Plan, Segment};
use uuid::Uuid;

use crate::dnsmasq::Dnsmasq;
use crate::layout::{LocalNetwork, RouterLink};
use crate::names::{self, BRIDGE, TO_HOST, tap};
use crate::namespace::Namespace;
use crate::steps::{Step, Steps};
use crate::tables::{self, Table};
use crate::uplink::Wiring;
use crate::{Error, Result, Settings, bandwidth, files, filter, ipv6, offload, tunnel};

/// The taps whose ports are not in the plan.
pub(crate) fn orphans(local: &LocalNetwork) -> Result<BTreeSet<String>> {
    let mut links = local.namespace().links()?;
    links.retain(|link| names::is_tap(link));
    for port in &local.ports {
        links.remove(&tap(port.id));
    }
    Ok(links)
}

/// Loads the filter, and deletes the links that the plan no longer has.
pub(crate) fn restrict(settings: &Settings, local: &LocalNetwork, plan: &Plan, steps: &mut Steps) -> Result {
    let place = local.namespace();
    let rules = filter::render(settings, local, plan, &orphans(local)?);
    load_rules(place, &rules, steps)?;
    let mut wanted: BTreeSet<String> = local.routers.iter().map(|link| link.name.clone()).collect();
    wanted.extend(local.resolves.then(|| TO_HOST.to_owned()));
    if let Segment::Vxlan { vni } = local.network.segment {
        wanted.extend(tunnel::name(settings, local, vni));
    } else if let Ok(wiring) = Wiring::new(settings, local.network) {
        wanted.extend([wiring.port, wiring.trunk]);
    }
    let present = place.links()?;
    place.delete_links(|link| {
        (names::is_connection(link) && !wanted.contains(link)) || bandwidth::is_unused(link, &present)
    })
}

/// Conntrack sees some packets twice and some connections from their middle, so it cannot check TCP windows. Its
/// settings exist only once a rule has loaded the module.
pub(crate) fn load_rules(place: Namespace, rules: &[Table], steps: &mut Steps) -> Result {
    steps.run(place, Step::Rules, &tables::versions(rules), || {
        tables::load(place, rules)?;
        place.enter(|| files::sysctl("netfilter/nf_conntrack_tcp_be_liberal", 1))
    })
}

/// Leaves the taps of a network that is not in the plan with nothing but the namespace's own addresses.
pub(crate) fn isolate(settings: &Settings, id: Uuid, steps: &mut Steps) -> Result {
    let network = &Network {
        id,
        mtu: 0,
        segment: Segment::Other,
        subnets: Vec::new(),
        peers: Vec::new(),
        ipv6_subnets: Vec::new(),
    };
    let local = LocalNetwork {
        network,
        ports: Vec::new(),
        routers: Vec::new(),
        hosts: BTreeSet::new(),
        resolves: false,
        ipv6_gateways: Vec::new(),
    };
    restrict(settings, &local, &Plan::default(), steps)?;
    Dnsmasq::resolver(&settings.folder, local.namespace()).remove()?;
    Dnsmasq::server(&settings.folder, local.namespace()).revive()
}

/// The bridge, with the taps that are in the namespace.
pub(crate) fn build(local: &LocalNetwork, steps: &mut Steps) -> Result {
    bridge(local, steps)?;
    let (place, present) = (local.namespace(), local.namespace().links()?);
    let taps = local
        .ports
        .iter()
        .map(|port| tap(port.id))
        .filter(|tap| present.contains(tap));
    let commands: String = taps.map(|tap| join(&tap, local.network.mtu)).collect();
    let joined = steps.run(place, Step::Taps, &commands, || place.ip(&commands));
    // A VM that stopped meanwhile took its tap along. The next call repeats the step.
    if joined.is_err() && place.links()? == present {
        return joined;
    }
    Ok(())
}

pub(crate) fn join(link: &str, mtu: u16) -> String {
    format!("link set {link} mtu {mtu} master {BRIDGE} up\n")
}

/// The bridge with its addresses and routers.
fn bridge(local: &LocalNetwork, steps: &mut Steps) -> Result {
    let (place, mtu) = (local.namespace(), local.network.mtu);
    let present = place.links()?;
    let (mut create, mut configure, mut entries) = (String::new(), String::new(), String::new());
    if !present.contains(BRIDGE) {
        for step in [Step::Links, Step::Taps, Step::Tunnel, Step::Peers, Step::Uplink] {
            steps.forget(place, step);
        }
        let mac = names::bridge_mac(local.network.id);
        place.ip(&format!(
            "link add {BRIDGE} address {mac} type bridge forward_delay 0 mcast_snooping 0\n"
        ))?;
    }
    for RouterLink { router, name, mac, .. } in &local.routers {
        if !present.contains(name) {
            let router = Namespace::Router(*router);
            steps.forget(place, Step::Links);
            steps.forget(router, if mac.is_some() { Step::Links } else { Step::FloatingIps });
            steps.forget(router, Step::Routes);
            let address = mac.map(|mac| format!("address {mac}")).unwrap_or_default();
            let index = names::index(name);
            create += &format!(
                "link add {name} index {index} type veth peer name {name} {address} netns {}\n",
                router.name()
            );
        }
        configure += &join(name, mtu);
        // Frames from other hosts' copies of the router must not move its address to the tunnel.
        entries.extend(mac.map(|mac| format!("fdb replace {mac} dev {name} master static sticky\n")));
    }
    // The default route reaches VMs in subnets without DHCP, where the bridge has no address.
    configure += &format!(
        "link set lo up\naddress replace {METADATA_ADDRESS}/32 dev lo\n\
         link set {BRIDGE} mtu {mtu} up\nroute replace default dev {BRIDGE}\n"
    );
    let subnets = local.network.subnets.iter();
    let addresses = subnets
        .filter_map(|subnet| Some(format!("{}/{}", subnet.dhcp?, subnet.cidr.prefix())))
        .collect();
    let subnets = local.network.ipv6_subnets.iter().map(|one| &one.subnet);
    let ipv6 = subnets
        .filter_map(|subnet| Some(format!("{}/{}", subnet.dhcp?, subnet.cidr.prefix())))
        .collect();
    steps.run(place, Step::Links, &format!("{configure}{addresses:?}{ipv6:?}"), || {
        place.ip(&(create + &place.address_changes(BRIDGE, &addresses, "brd +")? + &configure))?;
        place.enter(|| offload::turn_off(BRIDGE).map_err(Error::io("turn off the bridge's checksum offload")))?;
        ipv6::configure(place, BRIDGE, names::bridge_mac(local.network.id), ipv6)?;
        place.bridge(&entries)
    })
}

pub(crate) fn attach(network: &Network, port: Uuid, limits: [NicLimit; 2]) -> Result {
    let (place, tap) = (Namespace::Network(network.id), tap(port));
    if Namespace::Host.links()?.contains(&tap) {
        // The port's previous VM may still hold a tap of this name.
        place.delete_links(|link| link == tap)?;
        Namespace::Host.ip(&format!("link set {tap} netns {}\n", place.name()))?;
    }
    bandwidth::limit(place, &tap, limits)?;
    place.ip(&join(&tap, network.mtu))
}
