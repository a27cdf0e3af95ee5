//! Keeps an address from other projects while a host may still answer for it.
//!
//! A host whose agent is down keeps its last plan. So an address that leaves a plan is noted in the host's row, until the host
//! confirms the handover. No resource depends on the note, so deleting never waits for a host.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ledger::LedgerError;
use uuid::Uuid;

use crate::draft::Draft;
use crate::errors::{self, conflict};
use crate::hosts::{ComputeHost, host_id};
use crate::rows::{FloatingIp, Host, Key, Network, Port, Reservation, Row, Subnet, segment_id};
use crate::service::Networking;
use crate::shared;
use crate::state::State;

/// A host with so many gets no new addresses, which bounds its row.
pub(crate) const RESERVATIONS_MAX: usize = 1000;

impl State {
    /// The segment of a network whose addresses can pass from one project to another.
    fn shared_segment(&self, network: Uuid) -> Option<Uuid> {
        let network = self.get::<Network>(network)?;
        (network.shared || network.external || !network.is_overlay()).then(|| segment_id(&network.segment))
    }

    /// The addresses in such networks that lead to a port.
    fn shared_addresses(&self, port: &Port) -> BTreeSet<Reservation> {
        let virtual_ips = self
            .routers_of(port.network)
            .take_while(|_| !port.port_security || !port.pairs.is_empty())
            .flat_map(|router| self.floating_ips(router))
            .filter(|ip| self.is_virtual(ip) && self.may_hold(port, ip));
        let floating = self.floating_ips(port.base.id).chain(virtual_ips);
        let fixed = port.fixed_ips.iter().map(|ip| (port.network, *ip));
        fixed
            .chain(floating.map(|ip| (ip.network, ip.address)))
            // Under SLAAC the next port gets another address anyway.
            .filter(|(_, ip)| !self.get::<Subnet>(ip.subnet_id).is_some_and(Subnet::is_automatic))
            .filter_map(|(network, ip)| {
                Some(Reservation {
                    segment: self.shared_segment(network)?,
                    address: ip.ip_address,
                    project: port.base.project.clone(),
                })
            })
            .collect()
    }

    /// The ports that a floating IP may lead to.
    fn targets(&self, ip: &FloatingIp) -> Vec<&Port> {
        match ip.association.and_then(|with| self.get::<Port>(with.port)) {
            Some(own) if self.is_virtual(ip) => self
                .using::<Port>(own.network)
                .filter(|port| self.may_hold(port, ip))
                .collect(),
            own => Vec::from_iter(own),
        }
    }
}

impl Draft {
    /// The addresses of a network that are reserved for this project, and those for others.
    pub(crate) fn reserved_in(&self, network: Uuid, project: &str) -> [BTreeSet<IpAddr>; 2] {
        let segment = self.get::<Network>(network).map(|network| segment_id(&network.segment));
        [true, false].map(|is_own| {
            self.reservations
                .iter()
                .filter(|one| Some(one.segment) == segment && (one.project == project) == is_own)
                .map(|one| one.address)
                .collect()
        })
    }

    /// By host, the addresses of changed resources that it has in `state` but not in `other`.
    fn addresses_only_in(&self, state: &State, other: &State) -> BTreeMap<String, Vec<Reservation>> {
        let ports = self.changes().flat_map(|(id, ..)| match state.row(id) {
            Some(Row::Port(port)) => vec![port],
            Some(Row::FloatingIp(ip)) => state.targets(ip),
            _ => Vec::new(),
        });
        let mut found = BTreeMap::<String, Vec<Reservation>>::new();
        for port in ports {
            let Some(host) = port.current_host() else { continue };
            let same = other.get::<Port>(port.base.id).filter(|same| same.is_on(host));
            let kept = same.map(|same| other.shared_addresses(same)).unwrap_or_default();
            for address in state.shared_addresses(port).difference(&kept) {
                found.entry(host.to_owned()).or_default().push(address.clone());
            }
        }
        found
    }

    pub(crate) fn check_reservations(&self) -> errors::Result {
        let is_full = |name: &String| {
            self.get::<Host>(host_id(name))
                .is_some_and(|host| host.reservations.len() >= RESERVATIONS_MAX)
        };
        if self.addresses_only_in(&self.after, &self.before).keys().any(is_full) {
            return Err(conflict(
                "PortBindingError",
                "This port's host gets no new addresses until it confirms that it dropped earlier ones. An operator can restart its agent.",
            ));
        }
        Ok(())
    }

    pub(crate) fn reserve_withdrawn_addresses(&mut self) {
        for (name, addresses) in self.addresses_only_in(&self.before, &self.after) {
            self.begin_handover(&name);
            // Release 0.3 has no handovers, so nothing would end the reservation.
            let host = self.get::<Host>(host_id(&name)).filter(|host| host.handover.is_some());
            let Some(mut host) = host.cloned() else { continue };
            host.reservations.extend(addresses);
            self.put(host);
        }
    }
}

impl Networking {
    /// Those in force. An operator who forces a host down states that it is off; an expired lease does not stop floating IPs.
    pub(crate) async fn reservations(&self, state: &State) -> Result<Vec<Reservation>, LedgerError> {
        let hosts: Vec<&Host> = state
            .find::<Host>(Key::All)
            .filter(|host| !host.reservations.is_empty())
            .collect();
        let mut reservations = Vec::new();
        if hosts.is_empty() {
            return Ok(reservations);
        }
        let names: Vec<_> = hosts.iter().map(|host| shared::host(&host.base.name)).collect();
        let rows = self.ledger.get_all::<ComputeHost>(&names).await?;
        for (host, stored) in hosts.into_iter().zip(rows) {
            if stored.is_some_and(|stored| !stored.row.forced_down) {
                reservations.extend(host.reservations.iter().cloned());
            }
        }
        Ok(reservations)
    }
}
