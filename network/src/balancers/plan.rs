//! A balancer's part of its host's plan.

use compute_protocol::plan::{Direction, Group, Remote, Route, Rule};
use compute_protocol::{Address, IpCidr, balancer};

use super::rows::{Balancer, Listener, Member, MemberPool};
use crate::resources::prefix;
use crate::rows::Subnet;
use crate::state::State;

impl Balancer {
    fn listeners<'a>(&'a self, state: &'a State) -> impl Iterator<Item = &'a Listener> {
        state
            .using::<Listener>(self.base.id)
            .filter(|listener| self.up && listener.up)
    }

    pub(crate) fn planned(&self, state: &State) -> Option<balancer::Balancer> {
        let (address, subnet) = (self.address.ip_address, state.get::<Subnet>(self.address.subnet_id)?);
        let listener = |listener: &Listener| {
            let pool = listener
                .pool
                .and_then(|id| state.get::<MemberPool>(id))
                .filter(|pool| pool.up);
            let members = pool
                .iter()
                .flat_map(|pool| state.using::<Member>(pool.base.id))
                .filter(|member| member.up);
            balancer::Listener {
                id: listener.base.id,
                frontend: listener.settings.clone(),
                backend: pool.map(|pool| pool.settings),
                check: pool.and_then(|pool| Some(state.monitor(pool.base.id)?.settings.clone())),
                members: members.map(|member| (member.base.id, member.settings)).collect(),
            }
        };
        let all = IpCidr::all(address);
        let on_link = Vec::from_iter(
            state
                .subnets(self.network)
                .iter()
                .map(|subnet| subnet.cidr)
                .filter(|cidr| all.overlaps(*cidr)),
        );
        let mut routes = subnet.routes.clone();
        routes.retain(|route| on_link.iter().any(|cidr| cidr.contains(route.nexthop)));
        if routes.iter().all(|route| route.destination != all) {
            routes.extend(subnet.gateway.map(|nexthop| Route {
                destination: all,
                nexthop,
            }));
        }
        routes.retain(|route| route.nexthop != address);
        Some(balancer::Balancer {
            id: self.base.id,
            generation: self.progress.generation,
            address,
            on_link,
            routes,
            listeners: self.listeners(state).map(listener).collect(),
        })
    }

    /// Its port's only security group, which has the balancer's id.
    pub(crate) fn group<A: Address>(&self, state: &State) -> Option<Group<A>> {
        A::of(self.address.ip_address)?;
        let tcp = |direction, port, remote| Rule {
            direction,
            protocol: Some(6),
            min: port,
            max: port,
            remote,
        };
        let mut rules = vec![tcp(Direction::Egress, None, Remote::Any)];
        for listener in self.listeners(state) {
            let ranges = Vec::from_iter(listener.allowed.iter().flat_map(|text| prefix("", text)));
            // VMs on other hosts reach a floating IP from the gateway's address, and those on this host from the floating IP itself.
            let own = state.floating_ips(self.port).filter_map(|ip| {
                let gateway = state.gateway_port(ip.association?.router)?.ipv4().next()?.ip_address;
                ranges
                    .iter()
                    .any(|range| range.contains(gateway))
                    .then(|| IpCidr::single(ip.address.ip_address))
            });
            let allowed = ranges
                .iter()
                .copied()
                .chain(own)
                .filter_map(|range| range.convert().map(Remote::Prefix));
            let remotes = allowed.chain(listener.allowed.is_empty().then_some(Remote::Any));
            rules.extend(remotes.map(|remote| tcp(Direction::Ingress, Some(listener.settings.port), remote)));
        }
        Some(Group {
            id: self.base.id,
            rules,
            members: Vec::new(),
        })
    }
}
