//! Connects a flat or VLAN network to its physical network. Every link has an end in the network's namespace, and
//! vanishes with it.

use std::num::NonZeroU32;

use compute_protocol::plan::{Network, Segment};
use socket2::{Domain, Socket, Type};

use crate::names::{self, BRIDGE};
use crate::namespace::Namespace::{self, Host};
use crate::steps::{Step, Steps};
use crate::{Error, Result, Settings, Uplink, probe};

/// The network's physical network, uplink and VLAN tag.
pub(crate) fn find<'a>(settings: &'a Settings, network: &'a Network) -> Result<(&'a str, &'a Uplink, Option<u16>)> {
    let (physical, tag) = match &network.segment {
        Segment::Flat { physical } => (physical, None),
        Segment::Vlan { physical, tag } => (physical, Some(*tag)),
        Segment::Vxlan { .. } | Segment::Other => {
            return Err(Error::Unavailable("its type is unknown; upgrade halo-agent".into()));
        }
    };
    let problem = match settings.physical_networks.get(physical) {
        None => "is not connected; add it to [physical_networks]",
        Some(Uplink::Gateway(_)) if tag.is_some() => "has no VLANs; give it a bridge or an interface",
        Some(uplink) => return Ok((physical, uplink, tag)),
    };
    Err(Error::Unavailable(format!(
        "the physical network {physical:?} {problem} in agent.toml"
    )))
}

/// The links from a network's bridge to a device of the host.
pub(crate) struct Wiring<'a> {
    place: Namespace,
    uplink: &'a Uplink,
    tag: Option<u16>,
    mtu: u16,
    device: String,
    /// The port of the network's bridge.
    pub(crate) port: String,
    /// The inner end of the veth to a host's bridge. Without a tag it is the port.
    pub(crate) trunk: String,
    outer: String,
}

impl<'a> Wiring<'a> {
    pub(crate) fn new(settings: &'a Settings, network: &'a Network) -> Result<Self> {
        let (physical, uplink, tag) = find(settings, network)?;
        let (kind, device) = match uplink {
            Uplink::Bridge(name) => ("bridge", name.clone()),
            Uplink::Interface(name) => ("interface", name.clone()),
            Uplink::Gateway(_) => ("bridge", names::gateway_bridge(&settings.cluster, physical)),
        };
        let identity = format!("{} {kind} {device} {}", network.id, tag.unwrap_or(0));
        Ok(Self {
            place: Namespace::Network(network.id),
            uplink,
            tag,
            mtu: network.mtu,
            device,
            port: names::link("up-", &identity),
            trunk: names::link(if tag.is_some() { "tr-" } else { "up-" }, &identity),
            outer: names::link("halo-u", &identity),
        })
    }

    pub(crate) fn connect(&self, steps: &mut Steps) -> Result {
        let Self {
            place,
            device,
            port,
            outer,
            mtu,
            ..
        } = self;
        let Some(index) = link_index(device) else {
            return Err(Error::Unavailable(format!(
                "the host has no interface {device}; create it, or correct [physical_networks] in agent.toml"
            )));
        };
        if !place.links()?.contains(port) {
            steps.forget(*place, Step::Uplink);
            self.check()?;
            Host.delete_links(|link| link == outer)?;
            let (on_host, inside) = self.creation();
            Host.ip(&on_host)?;
            place.ip(&inside)?;
        }
        // A bridge that was made again has a new index, and has lost its ports.
        steps.run(*place, Step::Uplink, &format!("{mtu} {index}"), || {
            let join = |mtu: String| format!("link set {outer} mtu {mtu} master {device} up\n");
            Host.ip(&match self.uplink {
                // A bridge takes the lowest MTU of its ports, and the operator's must not change.
                Uplink::Bridge(_) => join(Host.link_value(device, "mtu")?),
                Uplink::Gateway(_) => join(mtu.to_string()),
                Uplink::Interface(_) => format!("link set dev {device} up\n"),
            })?;
            place.ip(&self.configuration())
        })
    }

    fn check(&self) -> Result {
        let device = &self.device;
        match (self.uplink, self.tag) {
            (_, Some(_)) if !probe::supports_vlans() => Err(Error::Unavailable(
                "the kernel has no 802.1Q support; install the module 8021q, or use a flat network".into(),
            )),
            (Uplink::Interface(_), None) if !Host.addresses(device)?.is_empty() => Err(Error::Unavailable(format!(
                "a flat network would cut off the address of {device}; move it to a bridge, and name that in agent.toml"
            ))),
            _ => Ok(()),
        }
    }

    /// The commands for the host, and those for the namespace.
    fn creation(&self) -> (String, String) {
        let Self {
            device,
            port,
            trunk,
            outer,
            ..
        } = self;
        let (namespace, vlan) = (self.place.name(), self.tag.map(|tag| format!("vlan id {tag}")));
        if let Uplink::Interface(_) = self.uplink {
            let kind = vlan.as_deref().unwrap_or("macvlan mode passthru");
            return (
                format!("link add link {device} name {port} netns {namespace} type {kind}\n"),
                String::new(),
            );
        }
        let mac = names::mac(outer);
        let veth = format!("link add {outer} address {mac} type veth peer name {trunk} netns {namespace}\n");
        let tagged = vlan.map(|kind| format!("link add link {trunk} name {port} type {kind}\n"));
        (veth, tagged.unwrap_or_default())
    }

    fn configuration(&self) -> String {
        let Self { port, trunk, mtu, .. } = self;
        let join = format!("link set {port} mtu {mtu} master {BRIDGE} up\n");
        match (self.uplink, self.tag) {
            (Uplink::Bridge(_), Some(_)) => format!("link set {trunk} mtu {mtu} up\n{join}"),
            _ => join,
        }
    }
}

fn link_index(name: &str) -> Option<NonZeroU32> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, None).ok()?;
    socket.bind_device(Some(name.as_bytes())).ok()?;
    socket.device_index_v4().ok()?
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vlan_commands(uplink: Uplink) -> Result<String> {
        let settings = Settings {
            blocked_destinations: Vec::new(),
            internal_port_clients: Vec::new(),
            folder: "/".into(),
            cluster: "c".into(),
            tunnel_address: None,
            physical_networks: [("p".into(), uplink)].into(),
        };
        let segment = Segment::Vlan {
            physical: "p".into(),
            tag: 7,
        };
        let network = Network {
            id: uuid::Uuid::nil(),
            mtu: 9000,
            segment,
            subnets: Vec::new(),
            peers: Vec::new(),
            ipv6_subnets: Vec::new(),
        };
        let wiring = Wiring::new(&settings, &network)?;
        let (on_host, inside) = wiring.creation();
        let text = (on_host + &inside + &wiring.configuration()).replace(&wiring.place.name(), "NS");
        Ok(text.replace(&wiring.port, "PORT").replace(&wiring.trunk, "TRUNK"))
    }

    #[test]
    fn only_the_tagged_device_joins_a_vlan_network() {
        assert_eq!(
            vlan_commands(Uplink::Interface("eth1".into())).unwrap(),
            "link add link eth1 name PORT netns NS type vlan id 7\nlink set PORT mtu 9000 master br0 up\n"
        );
        assert!(vlan_commands(Uplink::Bridge("br-ex".into())).unwrap().ends_with(
            "type veth peer name TRUNK netns NS\nlink add link TRUNK name PORT type vlan id 7\n\
             link set TRUNK mtu 9000 up\nlink set PORT mtu 9000 master br0 up\n"
        ));
        assert!(vlan_commands(Uplink::Gateway("10.0.0.1/24".parse().unwrap())).is_err());
    }
}
