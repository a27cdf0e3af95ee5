//! Floating IPs on ports that only reserve an address. Hosts find the VM that has it, and report that for the status.

use std::collections::BTreeSet;

use compute_protocol::plan::Applied;

use crate::rows::{Device, FloatingIp, Port, Progress, Row};
use crate::state::State;

impl State {
    /// Whether its port only reserves an address.
    pub(crate) fn is_virtual(&self, ip: &FloatingIp) -> bool {
        ip.association
            .and_then(|with| self.get::<Port>(with.port))
            .is_some_and(|port| matches!(port.device, Device::Free { .. }))
    }

    /// Whether a port may take the address behind such a floating IP.
    pub(crate) fn may_hold(&self, port: &Port, ip: &FloatingIp) -> bool {
        port.base.project == ip.base.project
            && ip.association.is_some_and(|with| {
                let is_allowed = !port.port_security
                    || port
                        .pairs
                        .iter()
                        .any(|pair| pair.allowed.cidr.contains(with.fixed.ip_address));
                is_allowed
                    && self
                        .get::<Port>(with.port)
                        .is_some_and(|own| own.network == port.network)
            })
    }

    /// The rows that a host's report changes.
    pub(crate) fn reported_virtual_ips(&self, host: &str, reported: &BTreeSet<&Applied>) -> Vec<Row> {
        let mut rows = Vec::new();
        let local = self.ports_on(host);
        for ip in BTreeSet::from_iter(local.iter().flat_map(|port| self.routers_of(port.network)))
            .into_iter()
            .flat_map(|router| self.floating_ips(router))
        {
            let (is_holder, applied) = (
                ip.holder.as_deref() == Some(host),
                reported.contains(&Applied {
                    id: ip.base.id,
                    generation: ip.progress.generation,
                }),
            );
            let is_news = if applied {
                !is_holder || !ip.progress.applied
            } else {
                is_holder
            };
            if is_news && self.is_virtual(ip) && (is_holder || local.iter().any(|port| self.may_hold(port, ip))) {
                rows.push(
                    FloatingIp {
                        holder: applied.then(|| host.to_owned()),
                        progress: Progress { applied, ..ip.progress },
                        ..ip.clone()
                    }
                    .into(),
                );
            }
        }
        rows
    }
}
