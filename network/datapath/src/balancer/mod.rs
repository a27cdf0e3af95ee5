//! A load balancer: HAProxy in a namespace of its own. A veth with the name of a tap connects it, so it is filtered as a VM is.

mod config;
mod haproxy;

use compute_protocol::balancer::{Balancer, Report};
use compute_protocol::plan::{Network, Port};

pub(crate) use self::haproxy::{Haproxy, fuzz};
use crate::namespace::Namespace;
use crate::routes::Routes;
use crate::steps::{Step, Steps};
use crate::{Result, files, ipv6, names, network, router};

const LINK: &str = "lb-0";

/// The network's filter must know the port.
pub(crate) fn build(balancer: &Balancer, port: &Port, network: &Network, steps: &mut Steps) -> Result<Report> {
    let (place, mtu, address) = (Namespace::Balancer(balancer.id), network.mtu, balancer.address);
    if !place.links()?.contains(LINK) {
        steps.forget(place, Step::Links);
        let (outside, tap) = (Namespace::Network(network.id), names::tap(port.id));
        outside.delete_links(|link| link == tap)?;
        let (index, mac, namespace) = (names::index(&tap), port.mac, place.name());
        outside.ip(&format!(
            "link add {tap} index {index} type veth peer name {LINK} address {mac} netns {namespace}\n{}",
            network::join(&tap, mtu)
        ))?;
    }
    let mut routes = Routes::default();
    for route in &balancer.routes {
        routes.add(route.destination, route.nexthop, LINK);
    }
    balancer.on_link.iter().for_each(|cidr| routes.add_on_link(*cidr, LINK));
    steps.run(place, Step::Links, &format!("{mtu} {routes:?}"), || {
        place.ip(&format!("link set lo up\nlink set {LINK} mtu {mtu} up\n"))?;
        match address.is_ipv4() {
            true => place.ip(&format!("address replace {address} dev {LINK}\n"))?,
            false => ipv6::configure(place, LINK, port.mac, [format!("{address}/128")].into())?,
        }
        place.enter(|| files::sysctl("ipv4/conf/all/arp_notify", 1).and(files::sysctl("ipv4/tcp_tw_reuse", 1)))?;
        routes.apply(place)
    })?;
    let haproxy = Haproxy::of(balancer.id);
    haproxy.run(&config::render(balancer, &haproxy.folder))?;
    Ok(Report {
        generation: balancer.generation,
        ..haproxy.report()?
    })
}

/// Tells switches and neighbours where the address is now.
pub(crate) fn announce(balancer: &Balancer) -> Result {
    router::announce_link(Namespace::Balancer(balancer.id), LINK)
}
