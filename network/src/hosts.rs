//! The hosts' side: what they report, what they can enforce, and the long poll for their plans.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::pin::pin;
use std::time::Duration;

use compute_protocol::POLL_WAIT_SECONDS;
use compute_protocol::plan::{Applied, FEATURE, IPV6_FEATURE, ROUTING_FEATURE, Request, Response, Segment};
use futures::future::{Either, maybe_done, select};
use ledger::LedgerError;
use serde::Deserialize;
use tokio::time::{Instant, timeout, timeout_at};
use uuid::Uuid;

use crate::draft::Draft;
use crate::errors::{self, conflict};
use crate::rows::{
    Balancer, Base, Device, FloatingIp, Host, HostStatus, Key, Network, Port, Progress, Resource, Router, Row,
    derived_id,
};
use crate::service::Networking;
use crate::shared;
use crate::state::State;

const REPORT_WAIT_MAX: Duration = Duration::from_millis(500);
const VLAN_FEATURE: &str = "network_type=vlan";
/// The rows whose status one log entry changes, in bytes. An entry holds each twice.
const STATUS_BYTES_MAX: usize = 256 << 10;

fn physical_feature(name: &str) -> String {
    format!("physical_network={name}")
}

pub(crate) fn host_id(name: &str) -> Uuid {
    derived_id("host", name)
}

impl State {
    /// What a host last reported.
    pub fn host(&self, name: &str) -> Option<&HostStatus> {
        self.get::<Host>(host_id(name)).map(|host| &host.status)
    }

    /// A host's connections, as features for the scheduler.
    pub fn host_features(&self, name: &str) -> Vec<String> {
        let Some(host) = self.host(name) else { return Vec::new() };
        let physical = host.physical_networks.iter().map(|name| physical_feature(name));
        physical
            .chain(host.vlans.then(|| VLAN_FEATURE.to_owned()))
            .chain(host.features.clone())
            .collect()
    }

    /// The features that a host needs for a network.
    pub(crate) fn network_needs(&self, network: Uuid) -> Vec<String> {
        let mut needs = vec![FEATURE.to_owned()];
        match self.get::<Network>(network).map(|network| &network.segment) {
            Some(Segment::Flat { physical }) => needs.push(physical_feature(physical)),
            Some(Segment::Vlan { physical, .. }) => needs.extend([physical_feature(physical), VLAN_FEATURE.to_owned()]),
            _ => {}
        }
        needs.extend(
            self.routers_of(network)
                .any(|id| self.needs_routing_feature(id))
                .then(|| ROUTING_FEATURE.to_owned()),
        );
        needs
    }

    pub(crate) fn routers_of(&self, network: Uuid) -> impl Iterator<Item = Uuid> {
        self.find(Key::Interfaces(network)).filter_map(Port::router)
    }

    /// Whether an agent of release 0.3 would route its IPv4 packets wrongly.
    fn needs_routing_feature(&self, router: Uuid) -> bool {
        self.get::<Router>(router)
            .is_some_and(|router| router.routes.iter().any(|route| route.nexthop.is_ipv4()))
            || self
                .gateway_port(router)
                .is_some_and(|port| port.ipv4().next().is_some())
    }

    /// The features that a host needs for a port and its floating IPs.
    pub fn port_needs(&self, port: &Port) -> Vec<String> {
        let networks = self
            .floating_ips(port.base.id)
            .map(|ip| ip.network)
            .chain([port.network]);
        let own = match port.device {
            Device::Balancer(_) => Some(compute_protocol::balancer::FEATURE),
            Device::Gateway(_) => Some(ROUTING_FEATURE),
            _ => None,
        };
        let own = own
            .into_iter()
            .chain(port.has_ipv6().then_some(IPV6_FEATURE))
            .map(String::from);
        networks
            .flat_map(|network| self.network_needs(network))
            .chain(own)
            .collect()
    }
}

impl Draft {
    /// Takes a part of a host's report. It can name only that host's own ports and floating IPs.
    fn take_report(&mut self, host: &str, request: &Request, is_upgraded: bool) {
        let is_reachable =
            |ip: &Ipv4Addr| !(ip.is_loopback() || ip.is_unspecified() || ip.is_multicast() || ip.is_broadcast());
        let status = HostStatus {
            tunnel_address: request.tunnel_address.filter(is_reachable),
            physical_networks: request.physical_networks.clone(),
            vlans: request.vlans,
            error: request.error.clone(),
            features: if is_upgraded || self.host(host).is_some_and(|known| !known.features.is_empty()) {
                request.features.clone()
            } else {
                Vec::new()
            },
        };
        let handover = self
            .pending_handover(host)
            .filter(|handover| request.handover != Some(*handover));
        if self.host(host) != Some(&status) || self.pending_handover(host) != handover {
            let unconfirmed = self.get::<Host>(host_id(host)).filter(|_| handover.is_some());
            let reservations = unconfirmed.map(|old| old.reservations.clone()).unwrap_or_default();
            self.put(Host {
                handover,
                reservations,
                base: Base {
                    id: host_id(host),
                    ..self.base("", host)
                },
                status,
            });
        }
        // An agent that was just upgraded has no plan yet, while its VMs keep running.
        if request.digest.is_empty() {
            return;
        }
        let reported: BTreeSet<&Applied> = request.applied.iter().collect();
        let changed = |id: Uuid, known: Progress| {
            let applied = reported.contains(&Applied {
                id,
                generation: known.generation,
            });
            (applied != known.applied).then_some(Progress { applied, ..known })
        };
        let mut rows: Vec<Row> = Vec::new();
        for port in self
            .find::<Port>(Key::Host(host.to_owned()))
            .filter(|port| port.is_on(host))
        {
            rows.extend(changed(port.base.id, port.progress).map(|progress| {
                Port {
                    progress,
                    ..port.clone()
                }
                .into()
            }));
            let balancer = port.hosted().and_then(|at| {
                self.get::<Balancer>(at.owner)?
                    .reported(self, request.balancers.get(&at.owner)?)
            });
            rows.extend(balancer.map(Row::from));
            for ip in self.floating_ips(port.base.id) {
                rows.extend(
                    changed(ip.base.id, ip.progress).map(|progress| FloatingIp { progress, ..ip.clone() }.into()),
                );
            }
        }
        rows.extend(self.reported_virtual_ips(host, &reported));
        let mut bytes = 0;
        for row in rows {
            bytes += ledger::encode(&row).len();
            self.put(row);
            if bytes > STATUS_BYTES_MAX {
                break;
            }
        }
    }

    /// The features that each host needs to carry out the changes.
    fn needs(&self) -> BTreeMap<String, BTreeSet<String>> {
        let mut needs: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        let mut need = |port: &Port, features: Vec<String>| {
            let hosts = port
                .binding()
                .into_iter()
                .flat_map(|at| at.destination.iter().chain([&at.host]));
            for host in hosts.filter(|host| !host.is_empty()) {
                needs.entry(host.clone()).or_default().extend(features.clone());
            }
        };
        let mut affected = BTreeSet::new();
        for (id, before, after) in self.changes() {
            match (before, after) {
                (Some(Row::Port(old)), Some(Row::Port(new))) if old.progress == new.progress => {}
                (Some(Row::Port(old)), _) if old.binding().is_some() => {
                    let has_ipv6 = after
                        .and_then(Port::of)
                        .is_some_and(|new| new.binding().is_some() && new.has_ipv6());
                    need(old, vec![if has_ipv6 { IPV6_FEATURE } else { FEATURE }.to_owned()]);
                }
                (_, Some(Row::Router(_))) if self.needs_routing_feature(id) => {
                    let ports = self
                        .using::<Port>(id)
                        .flat_map(|interface| self.using(interface.network));
                    ports.for_each(|port| need(port, vec![ROUTING_FEATURE.to_owned()]));
                }
                (_, Some(Row::Port(new))) => need(new, self.port_needs(new)),
                (old, Some(Row::FloatingIp(new)))
                    if old.and_then(FloatingIp::of).and_then(|old| old.association) != new.association =>
                {
                    if let Some(port) = new.association.and_then(|with| self.get(with.port)) {
                        need(port, self.network_needs(new.network));
                    }
                }
                (Some(Row::Rule(rule)), None) | (None, Some(Row::Rule(rule))) => drop(affected.insert(rule.group)),
                (Some(Row::Network(old)), Some(Row::Network(new))) if old.up != new.up => drop(affected.insert(id)),
                _ => {}
            }
        }
        for port in affected.into_iter().flat_map(|id| self.using(id)) {
            need(port, vec![FEATURE.to_owned()]);
        }
        needs
    }
}

/// The part of the compute service's row of a host that matters here.
#[derive(Deserialize)]
pub(crate) struct ComputeHost {
    #[serde(default)]
    pub(crate) forced_down: bool,
    #[serde(default)]
    features: Vec<String>,
}

impl Networking {
    pub(crate) async fn check_hosts(&self, draft: &Draft) -> errors::Result {
        let needs = draft.needs();
        let names: Vec<_> = needs.keys().map(|host| shared::host(host)).collect();
        let rows = self.ledger.get_all::<ComputeHost>(&names).await?;
        for ((host, needs), row) in needs.into_iter().zip(rows) {
            let mut features = draft.host_features(&host);
            features.extend(row.into_iter().flat_map(|row| row.row.features));
            let why = match needs.into_iter().find(|need| !features.contains(need)) {
                None => continue,
                Some(need) if [FEATURE, IPV6_FEATURE, ROUTING_FEATURE].contains(&need.as_str()) => {
                    "cannot enforce it until an operator upgrades or repairs its agent".to_owned()
                }
                Some(need) => format!("lacks {need}; an operator can connect it"),
            };
            return Err(conflict(
                "PortBindingError",
                format!("This change affects a VM whose host {why}."),
            ));
        }
        Ok(())
    }

    /// Stores what an authenticated host reports, and waits until its plan differs from the one that it has.
    pub async fn poll(&self, host: &str, request: &Request) -> Result<Response, LedgerError> {
        let statistics = request
            .balancers
            .values()
            .flat_map(|report| report.statistics.clone())
            .collect();
        self.statistics
            .send_modify(|all| drop(all.insert(host.to_owned(), statistics)));
        let storing = async {
            if let Err(error) = self.store_report(host, request).await {
                tracing::warn!(%error, host, "cannot store a host's network status");
            }
        };
        // A removed rule must reach the host even while its report waits in a long queue, or cannot be stored.
        let mut storing = pin!(maybe_done(storing));
        timeout(REPORT_WAIT_MAX, &mut storing).await.ok();
        match select(storing, pin!(self.wait_for_plan(host, request))).await {
            Either::Left(((), waiting)) => waiting.await,
            Either::Right((response, _)) => response,
        }
    }

    async fn store_report(&self, host: &str, request: &Request) -> Result<(), LedgerError> {
        self.settle(|draft| draft.take_report(host, request, false)).await?;
        if let Some(addresses) = &request.trusted_addresses {
            Box::pin(self.note_trusted_host(host, addresses)).await?;
        }
        // During an upgrade this check takes seconds, so the rest of the report does not wait for it.
        let lacks_features = self
            .state
            .borrow()
            .host(host)
            .is_some_and(|status| status.features != request.features);
        if lacks_features && self.ledger.has_left_0_3().await? {
            self.settle(|draft| draft.take_report(host, request, true)).await?;
        }
        Ok(())
    }

    async fn wait_for_plan(&self, host: &str, request: &Request) -> Result<Response, LedgerError> {
        let deadline = Instant::now() + Duration::from_secs(POLL_WAIT_SECONDS);
        self.current().await?;
        let mut states = self.state.subscribe();
        loop {
            let state = states.borrow_and_update().clone();
            let (mut plan, sources) = state.plan(host);
            let is_physical = |segment: &Segment| !matches!(segment, Segment::Vxlan { .. });
            if plan.routers.iter().any(|router| router.gateway.is_some())
                || plan.networks.iter().any(|network| is_physical(&network.segment))
            {
                let closed = futures::future::try_join(self.internal_ports(), self.trusts());
                let (internal_ports, trusts) = Box::pin(closed).await?;
                (plan.internal_ports, plan.trusts) = (internal_ports, trusts.for_plan());
            }
            let digest = blake3::hash(&ledger::encode(&plan)).to_string();
            if digest != request.digest {
                metrics::counter!("halo_network_plans_sent_total").increment(1);
                return Ok(Response {
                    digest,
                    plan: Some(plan),
                });
            }
            let legacy = state.legacy;
            drop((state, plan));
            let changed = states.wait_for(|state| state.legacy != legacy || !sources.are_unchanged(state));
            // After the migration the host must report again, because nothing was stored before.
            if !matches!(timeout_at(deadline, changed).await, Ok(Ok(state)) if state.legacy == legacy) {
                return Ok(Response { digest, plan: None });
            }
        }
    }

    /// What a host last reported. Processes without the compute role ask this too, so it does not load the state.
    pub async fn host(&self, name: &str) -> Result<Option<HostStatus>, LedgerError> {
        let stored = self.ledger.get::<Row>(&crate::journal::row_name(host_id(name))).await?;
        Ok(stored.and_then(|stored| Some(Host::of(&stored.row)?.status.clone())))
    }

    /// The same for several hosts, in their order.
    pub async fn hosts(&self, names: &[&str]) -> Result<Vec<Option<HostStatus>>, LedgerError> {
        let row_name = |name: &&str| crate::journal::row_name(host_id(name));
        let names: Vec<_> = names.iter().map(row_name).collect();
        let rows = self.ledger.get_all::<Row>(&names).await?.into_iter();
        Ok(rows
            .map(|stored| Some(Host::of(&stored?.row)?.status.clone()))
            .collect())
    }

    /// Forgets a host without VMs.
    pub async fn remove_host(&self, name: &str) -> Result<(), LedgerError> {
        self.statistics.send_modify(|all| drop(all.remove(name)));
        self.settle(|draft| draft.remove(host_id(name))).await?;
        self.note_trusted_host(name, &[]).await
    }
}
