//! The port of a router's gateway. It has an IPv4 address if its user asks for one, and an IPv6 address once there is IPv6 on
//! both sides.

use compute_protocol::IpCidr;
use uuid::Uuid;

use super::Caller;
use crate::addresses::WantedIp;
use crate::draft::Draft;
use crate::errors::{Result, conflict, invalid};
use crate::rows::{Base, Device, FixedIp, Hosted, Key, Network, Port, Router, Subnet, derived_id};
use crate::state::State;

pub(super) const FIELD: &str = "external_fixed_ips";

fn port_id(router: Uuid) -> Uuid {
    derived_id("gateway", router)
}

/// Whether the prefix lies in a range that the external subnet offers with a tag `route=RANGE`.
fn is_for_projects(cidr: IpCidr, external: &Subnet) -> bool {
    let mut ranges = external
        .base
        .tags
        .iter()
        .filter_map(|tag| tag.strip_prefix("route=")?.parse::<IpCidr>().ok());
    ranges.any(|range| cidr.prefix() >= range.prefix().max(64) && range.overlaps(cidr))
}

impl State {
    pub(crate) fn gateway_port(&self, router: Uuid) -> Option<&Port> {
        self.get(port_id(router))
    }

    /// Without NAT, a project could otherwise send with another one's addresses.
    fn check_unique_prefixes(&self, router: Uuid, external: Uuid) -> Result {
        let ipv6 = |router| self.routed_subnets(router).filter(|subnet| subnet.is_ipv6());
        let own = Vec::from_iter(ipv6(router));
        let others = self
            .using::<Router>(external)
            .flat_map(|other| ipv6(other.base.id))
            .chain(
                self.find::<Network>(Key::All)
                    .filter(|network| !network.is_overlay())
                    .flat_map(|network| self.using(network.base.id)),
            );
        match others.into_iter().find_map(|other| {
            own.iter()
                .find(|own| own.base.id != other.base.id && own.cidr.overlaps(other.cidr))
        }) {
            Some(own) => Err(conflict(
                "PrefixInUse",
                format!(
                    "{} overlaps a prefix that a physical network or another router has.",
                    own.cidr
                ),
            )),
            None => Ok(()),
        }
    }
}

impl Router {
    pub(super) fn set_gateway_port(
        &self,
        draft: &mut Draft,
        caller: Caller<'_>,
        wanted: Option<Vec<WantedIp>>,
    ) -> Result {
        let (router, id) = (self.base.id, port_id(self.base.id));
        let Some(network) = self.gateway.map(|gateway| gateway.network) else {
            draft.release(id);
            draft.remove(id);
            return Ok(());
        };
        let mut port = draft.gateway_port(router).cloned().unwrap_or_else(|| Port {
            device: Device::Gateway(Hosted::of(router)),
            ..draft.new_port(
                Base {
                    id,
                    ..draft.base(&self.base.project, "")
                },
                network,
            )
        });
        if port.network != network {
            (port.network, port.mac, port.fixed_ips) = (network, draft.free_mac(network, id), Vec::new());
        }
        let is_ipv6 = |ip: &&FixedIp| ip.ip_address.is_ipv6();
        let earlier = port.fixed_ips.iter().find(is_ipv6).copied();
        if wanted.map_or(Ok(false), |wanted| port.set_fixed_ips(draft, wanted))? {
            caller.require_admin("choose a gateway's address")?;
        }
        if let Some(outside) = draft.subnets(network).into_iter().find(|subnet| subnet.is_ipv6())
            && draft.routed_subnets(router).any(Subnet::is_ipv6)
        {
            draft.check_unique_prefixes(router, network)?;
            let was_routed =
                |subnet: &Subnet| earlier.is_some() && draft.before.routed_subnets(router).any(|old| old == subnet);
            if draft
                .routed_subnets(router)
                .any(|subnet| subnet.is_ipv6() && !is_for_projects(subnet.cidr, outside) && !was_routed(subnet))
            {
                caller.require_admin("route an IPv6 prefix to the outside that is larger than /64, or not within a route= tag of the external subnet")?;
            }
            if !port.has_ipv6() {
                port.fixed_ips.push(earlier.map_or_else(
                    || {
                        draft.choose_ip(
                            &self.base.project,
                            network,
                            WantedIp::within(outside),
                            &[],
                            Some(port.mac),
                        )
                    },
                    Ok,
                )?);
            }
        }
        if port.fixed_ips.len() > 1 && (port.fixed_ips.len(), port.fixed_ips.iter().filter(is_ipv6).count()) != (2, 1) {
            return Err(invalid(FIELD, "a gateway can have one address of each IP version"));
        }
        if draft
            .using::<Subnet>(network)
            .any(|subnet| port.fixed_ips.iter().any(|ip| subnet.gateway == Some(ip.ip_address)))
        {
            return Err(invalid(FIELD, "it is the address of the network's gateway"));
        }
        if port.fixed_ips.is_empty() {
            draft.release(id);
            draft.remove(id);
        } else if draft.get(id) != Some(&port) {
            draft.put_port(port);
        }
        Ok(())
    }
}
