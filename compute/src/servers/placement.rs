//! Reads the scheduler's inputs, and makes the log entry conditional on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ledger::LedgerError;
use openstack::Refusal;
use uuid::Uuid;

use super::groups::MEMBERS_MAX;
use crate::entry::Entry;
use crate::flavor::Flavor;
use crate::hosts::Inventory;
use crate::quota::Quota;
use crate::rows::{Move, Scheduling, Server, ServerGroup, Stored, names};
use crate::schedule::{self, Amount, GroupRule, HostView, NoHost, Request, Requirements};
use crate::service::Compute;
use crate::volumes::need_devices_feature;

/// Why an existing server needs a host.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Relocation<'a> {
    /// Its host has not started it, and is chosen again only as the last resort.
    Retry,
    /// Its host is forced down. An administrator may name the new one.
    Evacuate(Option<&'a str>),
    Migrate(&'a Move),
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
    zone: String,
    basis: Basis,
}

impl Destination {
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

    fn rule(&self, moving: Option<Uuid>) -> Option<GroupRule> {
        let group = &self.group.as_ref()?.row;
        let mut members = BTreeMap::new();
        for (_, host) in self
            .members
            .iter()
            .filter(|(id, host)| Some(*id) != moving && !host.is_empty())
        {
            *members.entry(host.clone()).or_default() += 1;
        }
        Some(GroupRule {
            policy: group.policy,
            max_per_host: group.max_per_host.unwrap_or(1),
            members,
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
        request.group = basis.rule(moving);
        (request.host, request.even_if_disabled) = (hints.host.as_deref(), hints.even_if_disabled);
        request.same_host = self.hosts_of(&hints.same_host).await?;
        request.different_host = self.hosts_of(&hints.different_host).await?.unwrap_or_default();
        Ok((self.host_views(&basis.inventory, network).await?, basis))
    }

    async fn hosts_of(&self, servers: &[Uuid]) -> Result<Option<BTreeSet<String>>, LedgerError> {
        if servers.is_empty() {
            return Ok(None);
        }
        let names: Vec<_> = servers.iter().copied().map(names::server).collect();
        let found = self.ledger.get_all::<Server>(&names).await?.into_iter();
        Ok(Some(
            found.filter_map(|server| Some(server?.row.placement?.host)).collect(),
        ))
    }

    pub(super) fn place(&self, request: &mut Request<'_>, hosts: &mut [HostView]) -> Result<HostView, NoHost> {
        let strategy = self.options.scheduler.unwrap_or_default().strategy();
        schedule::place(request, hosts, strategy, self.ledger.rng.as_ref())
    }

    /// What a host must support for an existing server.
    pub(crate) async fn requirements(&self, server: &Server) -> Result<Requirements, LedgerError> {
        let state = self.network.current().await?;
        let needs = state
            .ports_of(server.id)
            .into_iter()
            .flat_map(|port| state.port_needs(port));
        Ok(Requirements {
            volumes: !server.volumes.is_empty(),
            devices: !server.nic_tags.is_empty() || need_devices_feature(server.volumes.iter().map(|one| &one.tag)),
            ..Requirements::of(
                &server.flavor,
                &server.image,
                server.admin_password.is_some(),
                needs.collect(),
            )
        })
    }

    pub(crate) async fn relocate(
        &self,
        server: &Server,
        why: Relocation<'_>,
    ) -> Result<Result<Destination, NoHost>, LedgerError> {
        let own = server.placement.as_ref().map(|placement| placement.host.as_str());
        let mut request = Request {
            required: self.requirements(server).await?,
            zone: server.zone.as_deref(),
            former_hosts: server.copies.iter().map(String::as_str).collect(),
            failed_host: own,
            ..Request::new(&server.project, &server.flavor, server.claim())
        };
        let network = self.network.current().await?;
        let (mut hosts, basis) = self
            .prepare_placement(&mut request, &server.scheduling, Some(server.id), &network)
            .await?;
        let elsewhere = match why {
            Relocation::Retry => None,
            Relocation::Evacuate(host) => Some((host, false)),
            Relocation::Migrate(to) => Some((to.host.as_deref(), to.revert)),
        };
        if let Some((host, even_if_disabled)) = elsewhere {
            (request.host, request.even_if_disabled, request.required.new_agent) = (host, even_if_disabled, true);
            request.current_host = own;
        }
        for host in &mut hosts {
            if server.is_on(&host.name) {
                host.release(request.need);
            }
            // Otherwise servers that belong together would keep each other on a dead host. The others follow the first.
            if host.row.forced_down {
                request
                    .group
                    .as_mut()
                    .and_then(|group| group.members.remove(&host.name));
                request.same_host.as_mut().and_then(|same| same.take(&host.name));
            }
        }
        request.same_host.take_if(|same| same.is_empty());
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
        request.host = Some(server.placement.as_ref().map_or("", |placement| &placement.host));
        Ok(self.place(&mut request, &mut self.hosts().await?).map(|host| host.most))
    }
}
