//! Reads the scheduler's inputs, and makes the log entry conditional on them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use compute_protocol::migration;
use ledger::LedgerError;
use openstack::Refusal;
use uuid::Uuid;

use super::groups::MEMBERS_MAX;
use crate::entry::Entry;
use crate::flavor::Flavor;
use crate::hosts::Inventory;
use crate::quota::Quota;
use crate::rows::{GroupPolicy, Move, Scheduling, Server, ServerGroup, Stored, names};
use crate::schedule::{self, Amount, GroupRule, HostView, NoHost, Request, Requirements};
use crate::service::Compute;
use crate::volumes::need_devices_feature;

/// Why an existing server needs a host.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Relocation<'a> {
    /// Its host has not started it, and is chosen again only as the last resort.
    Retry,
    /// Its host is fenced, or it has none. An administrator may name the new one.
    Evacuate(Option<&'a str>),
    Migrate(&'a Move),
    /// Its host sends it to the new one.
    Send {
        to: &'a Move,
        is_live: bool,
    },
}

impl<'a> Relocation<'a> {
    /// Completes a request that has the server's hints.
    pub(crate) fn restrict(self, request: &mut Request<'a>, hosts: &[HostView]) {
        let own = request.failed_host;
        let elsewhere = match self {
            Self::Retry => None,
            Self::Evacuate(host) => Some((host, false)),
            Self::Migrate(to) | Self::Send { to, .. } => Some((to.host.as_deref(), to.revert)),
        };
        if let Some((host, even_if_disabled)) = elsewhere {
            (request.host, request.even_if_disabled, request.required.new_agent) = (host, even_if_disabled, true);
            request.current_host = own;
        }
        if let Self::Send { is_live, .. } = self {
            let features = hosts
                .iter()
                .filter(|host| Some(&*host.name) == own)
                .flat_map(|host| &host.row.features);
            let cpu = features
                .filter(|feature| is_live && feature.starts_with(migration::CPU_FEATURE))
                .cloned();
            request.required.moving = cpu.chain([migration::FEATURE.to_owned()]).collect();
        }
        // Otherwise servers that belong together would keep each other on a dead host. The others follow the first.
        for host in hosts.iter().filter(|host| host.row.is_fenced()) {
            request
                .group
                .as_mut()
                .and_then(|group| group.members.remove(&host.name));
            request.same_host.as_mut().and_then(|same| same.take(&host.name));
        }
        request.same_host.take_if(|same| same.is_empty());
    }
}

impl Server {
    /// The request for another host, without its hints.
    pub(crate) fn request(&self, network: &network::State) -> Request<'_> {
        let needs = network
            .ports_of(self.id)
            .into_iter()
            .flat_map(|port| network.port_needs(port));
        Request {
            required: Requirements {
                volumes: !self.volumes.is_empty(),
                devices: !self.nic_tags.is_empty() || need_devices_feature(self.volumes.iter().map(|one| &one.tag)),
                ..Requirements::of(
                    &self.flavor,
                    &self.image,
                    self.admin_password.is_some(),
                    needs.collect(),
                )
            },
            zone: self.zone.as_deref(),
            former_hosts: self.copies.iter().map(String::as_str).collect(),
            failed_host: self.placement.as_ref().map(|at| at.host.as_str()),
            ..Request::new(&self.project, &self.flavor, self.claim())
        }
    }

    /// Of several servers, those with the fewest choices are placed first.
    pub(crate) fn placement_order(&self) -> (bool, Reverse<u64>) {
        (self.scheduling.group.is_none(), Reverse(self.flavor.memory_mib))
    }
}

/// A migrating member counts on both its hosts. Under affinity it counts on neither, so nothing joins it meanwhile.
pub(crate) fn group_rule(group: &ServerGroup, all: &[(Uuid, String)], moving: Option<Uuid>) -> GroupRule {
    let mut members = BTreeMap::new();
    for (_, hosts) in all
        .iter()
        .filter(|(id, hosts)| Some(*id) != moving && !hosts.is_empty())
    {
        for host in hosts.split(|c| c == ' ' && group.policy != GroupPolicy::Affinity) {
            *members.entry(host.to_owned()).or_default() += 1;
        }
    }
    GroupRule {
        policy: group.policy,
        max_per_host: group.max_per_host.unwrap_or(1),
        members,
    }
}

/// The records on which a placement depends. Counters with limits guard the capacity.
pub(super) struct Basis {
    inventory: Arc<Inventory>,
    group: Option<Stored<ServerGroup>>,
    members: Vec<(Uuid, String)>,
}

/// The new host of an existing server.
pub(crate) struct Destination {
    pub(crate) host: String,
    /// Its capacity.
    pub(crate) most: Amount,
    pub(crate) zone: String,
    basis: Basis,
}

impl Destination {
    /// For an entry that counts the server there, but not through [`Entry::move_server`].
    pub(crate) fn reserve(&self, entry: &mut Entry) {
        entry.limit_host(&self.host, self.most);
        self.basis.guard(entry);
    }

    pub(crate) fn apply(&self, entry: &mut Entry, server: &mut Server) {
        server.scheduling.set_host_zone(&self.zone);
        self.basis.guard(entry);
    }
}

impl Basis {
    pub(super) fn guard(&self, entry: &mut Entry) {
        self.inventory.guard(entry);
        if let Some(group) = &self.group {
            entry.claim_group(group);
        }
    }

    /// How many servers may still join the group; at least `least`.
    pub(super) fn members_left(&self, quota: &Quota, least: usize) -> Result<usize, Refusal> {
        if self.group.is_none() {
            return Err(Refusal::BadRequest("The server group has been deleted.".into()));
        }
        let limit = usize::try_from(quota.server_group_members)
            .unwrap_or(usize::MAX)
            .min(MEMBERS_MAX);
        let used = self.members.len();
        limit.checked_sub(used).filter(|left| *left >= least).ok_or_else(|| {
            Refusal::Forbidden(format!(
                "Quota exceeded for server_group_members: Requested {least}, but the group has {used} of {limit}."
            ))
        })
    }
}

impl Compute {
    /// Adds the hints to a request, and returns the hosts to choose from.
    pub(super) async fn prepare_placement<'a>(
        &self,
        request: &mut Request<'a>,
        hints: &'a Scheduling,
        moving: Option<Uuid>,
        network: &network::State,
    ) -> Result<(Vec<HostView>, Basis), LedgerError> {
        let (inventory, group) = (self.inventory().await?, self.group(hints.group).await?);
        let members = match &group {
            Some(group) => self.members(group.row.id).await?,
            None => Vec::new(),
        };
        let basis = Basis {
            inventory,
            group,
            members,
        };
        request.group = basis
            .group
            .as_ref()
            .map(|group| group_rule(&group.row, &basis.members, moving));
        (request.host, request.even_if_disabled) = (hints.host.as_deref(), hints.even_if_disabled);
        request.same_host = self.hosts_of(&hints.same_host).await?;
        request.different_host = self.hosts_of(&hints.different_host).await?.unwrap_or_default();
        Ok((self.host_views(&basis.inventory, network).await?, basis))
    }

    pub(crate) async fn hosts_of(&self, servers: &[Uuid]) -> Result<Option<BTreeSet<String>>, LedgerError> {
        if servers.is_empty() {
            return Ok(None);
        }
        let names: Vec<_> = servers.iter().copied().map(names::server).collect();
        let found = self.ledger.get_all::<Server>(&names).await?.into_iter();
        Ok(Some(
            found
                .flatten()
                .flat_map(|server| Vec::from_iter(server.row.hosts().cloned()))
                .collect(),
        ))
    }

    pub(super) fn place(&self, request: &mut Request<'_>, hosts: &mut [HostView]) -> Result<HostView, NoHost> {
        let strategy = self.options.scheduler.unwrap_or_default().strategy();
        schedule::place(request, hosts, strategy, self.ledger.rng.as_ref())
    }

    /// What a host must support for an existing server.
    pub(crate) async fn requirements(&self, server: &Server) -> Result<Requirements, LedgerError> {
        Ok(server.request(&self.network.current().await?).required)
    }

    pub(crate) async fn relocate(
        &self,
        server: &Server,
        why: Relocation<'_>,
    ) -> Result<Result<Destination, NoHost>, LedgerError> {
        let network = self.network.current().await?;
        let mut request = server.request(&network);
        let (mut hosts, basis) = self
            .prepare_placement(&mut request, &server.scheduling, Some(server.id), &network)
            .await?;
        why.restrict(&mut request, &hosts);
        for host in hosts
            .iter_mut()
            .filter(|host| server.hosts().any(|own| *own == host.name))
        {
            host.release(request.need);
        }
        Ok(self.place(&mut request, &mut hosts).map(|host| Destination {
            zone: host.zone().to_owned(),
            most: host.most,
            host: host.name,
            basis,
        }))
    }

    /// The capacity of a server's host, if that host takes the flavor. The entry's counters check that it fits.
    pub(crate) async fn check_resize(
        &self,
        server: &Server,
        flavor: &Flavor,
    ) -> Result<Result<Amount, NoHost>, LedgerError> {
        let mut request = Request::new(&server.project, flavor, Amount::default());
        request.required.network.extend(flavor.nic_feature());
        request.host = Some(server.placement.as_ref().map_or("", |placement| &placement.host));
        Ok(self.place(&mut request, &mut self.hosts().await?).map(|host| host.most))
    }
}
