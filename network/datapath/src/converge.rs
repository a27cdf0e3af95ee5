//! The order in which a plan is applied: first all that restricts traffic, then all that connects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use compute_protocol::NicLimit;
use compute_protocol::balancer::Report;
use compute_protocol::plan::{Applied, Network, Plan, Segment};
use uuid::Uuid;

use crate::balancer::{self, Haproxy};
use crate::dnsmasq::Dnsmasq;
use crate::layout::{Layout, LocalNetwork, LocalRouter};
use crate::names::{self, tap};
use crate::namespace::{Namespace, set_sysctls};
use crate::preview::Preview;
use crate::steps::{Step, Steps};
use crate::uplink::Wiring;
use crate::virtual_ips::Holders;
use crate::{
    Error, Result, Settings, Status, dhcp, files, host, host_lease, network, probe, router, trusted_proxies, tunnel,
};

/// How often changed floating IPs are announced: once at the change, then at each repair.
const ANNOUNCEMENTS: u8 = 3;
const REPORTED_ERRORS_MAX: usize = 3;

pub(crate) struct State {
    pub(crate) settings: Settings,
    plan: Option<Arc<Plan>>,
    /// False for a saved plan.
    confirmed: bool,
    /// The VMs that need the host's lease.
    protected: BTreeSet<Uuid>,
    preview: Preview,
    steps: Steps,
    errors: BTreeMap<Namespace, String>,
    /// These keep only new taps out of a network.
    dhcp_errors: BTreeMap<Uuid, String>,
    /// These are only reported.
    warnings: Vec<String>,
    /// The networks whose filter, bridge and uplink work.
    ready: BTreeSet<Uuid>,
    /// The announcements that routers and balancers have left to send.
    announcements: BTreeMap<Namespace, u8>,
    holders: Holders,
    balancers: BTreeMap<Uuid, Report>,
    handover: Option<Uuid>,
    trusted_addresses: Option<Vec<std::net::Ipv4Addr>>,
    /// The networks whose loaded filters are known to allow just the planned addresses, with [`LocalNetwork::claims`].
    claims: BTreeMap<Namespace, String>,
}

impl State {
    pub(crate) fn new(settings: Settings, preview: Preview) -> Self {
        Self {
            settings,
            plan: None,
            confirmed: false,
            protected: BTreeSet::new(),
            preview,
            steps: Steps::default(),
            errors: BTreeMap::new(),
            dhcp_errors: BTreeMap::new(),
            warnings: Vec::new(),
            ready: BTreeSet::new(),
            announcements: BTreeMap::new(),
            holders: Holders::default(),
            balancers: BTreeMap::new(),
            handover: None,
            trusted_addresses: None,
            claims: BTreeMap::new(),
        }
    }

    pub(crate) fn apply(&mut self, plan: &Plan) -> Result {
        self.take(plan, true)
    }

    pub(crate) fn apply_saved(&mut self, plan: &Plan) -> Result {
        self.take(&router::without_new_floating_ips(plan), false)
    }

    pub(crate) fn follow_virtual_ips(&mut self) {
        let Some(plan) = self
            .plan
            .clone()
            .filter(|plan| self.holders.update(plan, Instant::now()))
        else {
            return;
        };
        let plan = Arc::new(self.holders.applied_to(Plan::clone(&plan)));
        self.plan = Some(Arc::clone(&plan));
        self.converge(&plan, &Layout::new(&plan));
    }

    fn take(&mut self, plan: &Plan, confirmed: bool) -> Result {
        self.holders.update(plan, Instant::now());
        let plan = &self.holders.applied_to(plan.clone());
        let layout = Layout::new(plan);
        if self.plan.is_none() {
            // After an upgrade, the new filters would drop what the previous release's table lets in from peers.
            self.attempt(Namespace::Host, |state| {
                host::apply(&state.settings, &layout, &mut state.steps, &mut state.warnings)
            });
        }
        (self.plan, self.confirmed) = (Some(Arc::new(plan.clone())), confirmed);
        self.converge(plan, &layout);
        self.outcome()
    }

    pub(crate) fn repair(&mut self) -> Result {
        let Some(plan) = self.plan.clone() else {
            self.errors.clear();
            for place in self.owned().into_iter().filter(|place| place.inode().is_some()) {
                self.attempt(place, |state| Dnsmasq::server(&state.settings.folder, place).revive());
            }
            return self.outcome();
        };
        let layout = Layout::new(&plan);
        if host::lost_rules(&self.settings, &layout) {
            self.steps.forget(Namespace::Host, Step::Rules);
        }
        if host::lost_routing_rules(&self.steps) {
            self.steps.forget(Namespace::Host, Step::RoutingRules);
        }
        self.converge(&plan, &layout);
        for local in &layout.routers {
            self.attempt(local.namespace(), |state| state.announce(local));
        }
        for balancer in &plan.balancers {
            let place = Namespace::Balancer(balancer.id);
            if let Some(left @ 1..) = self.announcements.get_mut(&place) {
                *left -= 1;
                self.attempt(place, |_| balancer::announce(balancer));
            }
        }
        self.outcome()
    }

    fn converge(&mut self, plan: &Plan, layout: &Layout) {
        self.errors.clear();
        self.dhcp_errors.clear();
        self.warnings.clear();
        self.ready.clear();
        let mut wanted = layout.namespaces();
        wanted.extend(plan.balancers.iter().map(|balancer| Namespace::Balancer(balancer.id)));
        self.filter_ports(plan, layout);
        for local in layout.networks.iter().filter(|local| local.ports.is_empty()) {
            self.catch_up();
            self.restrict(plan, local);
        }
        // An outdated filter lets a VM keep an address that was taken from its port.
        let are_claims_enforced = self.errors.keys().all(|place| self.claims.contains_key(place));
        for local in &layout.routers {
            self.catch_up();
            self.attempt(local.namespace(), |state| {
                state.create(local.namespace())?;
                router::restrict(&state.settings, local, &mut state.steps)
            });
        }
        for place in self.owned().into_iter().filter(|place| !wanted.contains(place)) {
            self.catch_up();
            self.attempt(place, |state| state.retire(place));
        }
        // No tunnel or transit link may be made without the host's rules.
        if self.attempt(Namespace::Host, |state| {
            host::apply(&state.settings, layout, &mut state.steps, &mut state.warnings)
        }) {
            self.connect(layout);
        }
        self.trusted_addresses = trusted_proxies::own_addresses(&plan.trusts);
        self.run_balancers(plan);
        let has_old_address = |place: &Namespace| {
            layout
                .routers
                .iter()
                .any(|local| local.namespace() == *place && router::has_other_address(local))
        };
        let is_harmless =
            |place: &Namespace| *place == Namespace::Host || (wanted.contains(place) && !has_old_address(place));
        self.handover = plan
            .handover
            .filter(|_| are_claims_enforced && self.errors.keys().chain(&wanted).all(is_harmless));
    }

    fn run_balancers(&mut self, plan: &Plan) {
        self.balancers.clear();
        for balancer in &plan.balancers {
            let Some(port) = plan.ports.iter().find(|port| port.machine == balancer.id) else {
                continue;
            };
            self.catch_up();
            let (place, mut report) = (
                Namespace::Balancer(balancer.id),
                Report {
                    generation: balancer.generation,
                    has_failed: true,
                    ..Report::default()
                },
            );
            self.attempt(place, |state| {
                let network = state.built_network(port.id)?.clone();
                state.create(place)?;
                report = balancer::build(balancer, port, &network, &mut state.steps)?;
                state.announcements.entry(place).or_insert(ANNOUNCEMENTS);
                Ok(())
            });
            self.balancers.insert(balancer.id, report);
        }
    }

    fn filter_ports(&mut self, plan: &Plan, layout: &Layout) {
        for local in layout.networks.iter().filter(|local| !local.ports.is_empty()) {
            self.restrict(plan, local);
        }
    }

    fn restrict(&mut self, plan: &Plan, local: &LocalNetwork) {
        let is_loaded = self.attempt(local.namespace(), |state| {
            state.create(local.namespace())?;
            network::restrict(&state.settings, local, plan, &mut state.steps)?;
            state.load_lease_rules(plan, local)
        });
        let (place, claims) = (local.namespace(), local.claims());
        if is_loaded {
            self.claims.insert(place, claims);
        } else if self.claims.get(&place) != Some(&claims) {
            self.claims.remove(&place);
        }
    }

    fn load_lease_rules(&mut self, plan: &Plan, local: &LocalNetwork) -> Result {
        let (place, rules) = (local.namespace(), host_lease::rules(plan, local, &self.protected));
        self.steps.run(place, Step::HostLease, &rules, || place.nft(&rules))
    }

    pub(crate) fn require_lease(&mut self, machines: &BTreeSet<Uuid>) -> bool {
        self.protected.clone_from(machines);
        let Some(plan) = self.plan.clone() else { return false };
        let (networks, mut is_enforced) = (Layout::new(&plan).networks, true);
        for local in &networks {
            if self.load_lease_rules(&plan, local).is_err() {
                self.ready.remove(&local.network.id);
                is_enforced = false;
            }
        }
        is_enforced
    }

    /// Loads a newer plan's filters, so that one project's many networks do not delay another's rules.
    fn catch_up(&mut self) {
        if let Some(plan) = self.plan.as_ref().and_then(|plan| self.preview.take_filters(plan)) {
            self.filter_ports(&plan, &Layout::new(&plan));
            self.plan = Some(Arc::new(plan));
        }
    }

    fn connect(&mut self, layout: &Layout) {
        for local in &layout.networks {
            self.catch_up();
            self.attempt(local.namespace(), |state| {
                network::build(local, &mut state.steps)?;
                state.serve(local, !network::orphans(local)?.is_empty());
                if !matches!(local.network.segment, Segment::Vxlan { .. }) {
                    Wiring::new(&state.settings, local.network)?.connect(&mut state.steps)?;
                }
                // A VM can start without the tunnel.
                state.ready.insert(local.network.id);
                match local.network.segment {
                    Segment::Vxlan { vni } => tunnel::connect(&state.settings, local, vni, &mut state.steps),
                    _ => Ok(()),
                }
            });
        }
        for local in &layout.routers {
            self.catch_up();
            self.attempt(local.namespace(), |state| {
                if router::build(local, layout, &mut state.steps, &mut state.warnings)? {
                    state.announcements.insert(local.namespace(), ANNOUNCEMENTS);
                    state.announce(local)?;
                }
                Ok(())
            });
        }
    }

    /// DHCP and DNS need the disk, and traffic does not, so their errors do not fail the network.
    fn serve(&mut self, local: &LocalNetwork, has_orphans: bool) {
        let (folder, place) = (&self.settings.folder, local.namespace());
        let upstream = dhcp::resolver(folder, local, &mut self.steps).unwrap_or_else(|error| {
            self.warnings.push(format!("DNS forwarder of {place}: {error}"));
            None
        });
        if let Err(error) = dhcp::serve(folder, local, upstream, has_orphans, &mut self.steps) {
            self.dhcp_errors
                .insert(local.network.id, format!("DHCP server of {place}: {error}"));
        }
    }

    pub(crate) fn announce_again(&mut self) {
        for left in self.announcements.values_mut() {
            *left = (*left).max(1);
        }
    }

    fn announce(&mut self, local: &LocalRouter) -> Result {
        let allowed = self.confirmed && local.external.is_some_and(|external| self.works(external.id));
        if let Some(left @ 1..) = self.announcements.get_mut(&local.namespace()).filter(|_| allowed) {
            router::announce(local)?;
            *left -= 1;
        }
        Ok(())
    }

    /// Does `work` unless the namespace has failed already, and returns whether all went well.
    fn attempt(&mut self, place: Namespace, work: impl FnOnce(&mut Self) -> Result) -> bool {
        if !self.errors.contains_key(&place)
            && let Err(error) = work(self)
        {
            self.errors.insert(place, format!("{place}: {error}"));
        }
        !self.errors.contains_key(&place)
    }

    fn owned(&mut self) -> Vec<Namespace> {
        Namespace::owned(&self.settings.folder).unwrap_or_else(|error| {
            self.errors.insert(Namespace::Host, error.to_string());
            Vec::new()
        })
    }

    fn create(&mut self, place: Namespace) -> Result {
        let folder = place.folder(&self.settings.folder);
        if place.inode().is_none() {
            self.destroy(place)?;
            files::make_folder(&folder)?;
            place.create()?;
        }
        self.steps.run(place, Step::Sysctls, "", || {
            files::make_folder(&folder)?;
            probe::load_bridge_netfilter()?;
            place.enter(|| set_sysctls(matches!(place, Namespace::Router(_))))
        })
    }

    fn retire(&mut self, place: Namespace) -> Result {
        if let Namespace::Network(id) = place
            && place.links()?.iter().any(|link| names::is_tap(link))
        {
            return network::isolate(&self.settings, id, &mut self.steps);
        }
        self.destroy(place)?;
        files::remove(&place.folder(&self.settings.folder))
    }

    fn destroy(&mut self, place: Namespace) -> Result {
        self.steps.forget_all(place);
        self.claims.remove(&place);
        self.announcements.remove(&place);
        if let Namespace::Balancer(id) = place {
            Haproxy::of(id).remove()?;
        }
        Dnsmasq::server(&self.settings.folder, place).stop()?;
        Dnsmasq::resolver(&self.settings.folder, place).stop()?;
        // The kernel would delete the links only later, and not while a socket or shell is left in the namespace.
        place.delete_links(|link| names::is_connection(link) || names::is_tap(link))?;
        place.delete()
    }

    pub(crate) fn close(&mut self) -> Result {
        *self = Self::new(self.settings.clone(), self.preview.clone());
        for place in self.owned() {
            self.attempt(place, |state| state.destroy(place));
        }
        self.attempt(Namespace::Host, |state| host::close(&state.settings));
        self.outcome()
    }

    pub(crate) fn ready(&self, id: Uuid) -> Result<&Network> {
        let network = self.built_network(id)?;
        match self.dhcp_errors.get(&network.id) {
            Some(error) => Err(Error::Unavailable(error.clone())),
            None => Ok(network),
        }
    }

    /// The port's network, if it carries traffic.
    fn built_network(&self, id: Uuid) -> Result<&Network> {
        let network = self.plan.as_ref().and_then(|plan| {
            let port = plan.ports.iter().find(|port| port.id == id)?;
            plan.networks.iter().find(|network| network.id == port.network)
        });
        let network = network.ok_or(Error::UnknownPort(id))?;
        if self.ready.contains(&network.id) {
            return Ok(network);
        }
        let error = self
            .errors
            .get(&Namespace::Network(network.id))
            .or(self.errors.get(&Namespace::Host));
        Err(Error::Unavailable(error.cloned().unwrap_or_default()))
    }

    pub(crate) fn attach(&mut self, port: Uuid, limits: [NicLimit; 2]) -> Result {
        let network = self.ready(port)?;
        let place = Namespace::Network(network.id);
        let attached = network::attach(network, port, limits);
        if !network.ipv6_subnets.is_empty() {
            // A rebuilt guest has another DUID, and would not get its address while the old lease lasts.
            self.steps.forget(place, Step::Leases);
        }
        attached.inspect_err(|_| self.steps.forget(place, Step::Taps))
    }

    pub(crate) fn detach(&self, port: Uuid) -> Result {
        let mut places = Namespace::owned(&self.settings.folder)?
            .into_iter()
            .chain([Namespace::Host]);
        places.try_for_each(|place| place.delete_links(|link| link == tap(port)))
    }

    fn works(&self, network: Uuid) -> bool {
        self.ready.contains(&network) && !self.errors.contains_key(&Namespace::Network(network))
    }

    pub(crate) fn status(&self) -> Status {
        let mut applied = Vec::new();
        if let Some(layout) = self.plan.as_deref().map(Layout::new) {
            for local in layout.networks.iter().filter(|local| self.works(local.network.id)) {
                let links = local.namespace().links().unwrap_or_default();
                let ports = local.ports.iter().filter(|port| links.contains(&tap(port.id)));
                applied.extend(ports.map(|port| Applied {
                    id: port.id,
                    generation: port.generation,
                }));
            }
            for local in &layout.routers {
                let connected = local.external.is_some_and(|external| self.works(external.id));
                if connected && !self.errors.contains_key(&local.namespace()) {
                    applied.extend(local.own_port().map(|port| port.version));
                    let ips = local
                        .floating_ips
                        .iter()
                        .filter(|ip| self.built_network(ip.port).is_ok());
                    applied.extend(ips.map(|ip| Applied {
                        id: ip.id,
                        generation: ip.generation,
                    }));
                }
            }
        }
        applied.sort();
        Status {
            applied,
            balancers: self.balancers.clone(),
            handover: self.handover,
            trusted_addresses: self.trusted_addresses.clone(),
            error: self.outcome().err().map(|error| error.to_string()),
        }
    }

    pub(crate) fn metadata_networks(&self) -> BTreeMap<Uuid, u64> {
        let used = self.plan.iter().flat_map(|plan| &plan.ports).map(|port| port.network);
        let ready = used.filter(|id| self.ready.contains(id));
        ready
            .filter_map(|id| Some((id, Namespace::Network(id).inode()?)))
            .collect()
    }

    fn outcome(&self) -> Result {
        let errors: Vec<&str> = self
            .errors
            .values()
            .chain(self.dhcp_errors.values())
            .chain(&self.warnings)
            .take(REPORTED_ERRORS_MAX)
            .map(String::as_str)
            .collect();
        if errors.is_empty() {
            Ok(())
        } else {
            Err(Error::Unavailable(errors.join("; ")))
        }
    }
}
