//! A copy of the scheduler's inputs, for planning several moves that depend on each other.

use std::collections::{BTreeMap, BTreeSet};

use clock::SeededRng;
use ledger::LedgerError;
use uuid::Uuid;

use crate::hosts::HERE_MAX;
use crate::rows::{Server, ServerGroup, names};
use crate::schedule::{self, HostView, NoHost, StrategyName};
use crate::servers::{Relocation, group_rule};
use crate::service::Compute;

#[derive(Clone)]
pub(super) struct Fleet {
    pub(super) hosts: Vec<HostView>,
    network: network::State,
    strategy: StrategyName,
    groups: BTreeMap<Uuid, (ServerGroup, Vec<(Uuid, String)>)>,
    /// The hosts of the servers that hints name.
    hinted: BTreeMap<Uuid, BTreeSet<String>>,
}

impl Compute {
    /// The servers that are on a host, or migrating from or to it.
    pub(super) async fn servers_of(&self, host: &str) -> Result<Vec<Server>, LedgerError> {
        let assignments = self.ledger.all(&names::here(host), HERE_MAX).await?;
        let names = Vec::from_iter(
            assignments
                .iter()
                .filter_map(|(name, _)| names::id_in(name))
                .map(names::server),
        );
        let servers = self
            .ledger
            .get_all::<Server>(&names)
            .await?
            .into_iter()
            .flatten()
            .map(|server| server.row);
        Ok(servers.filter(|server| server.hosts().any(|own| own == host)).collect())
    }

    pub(super) async fn fleet(&self) -> Result<Fleet, LedgerError> {
        Ok(Fleet {
            hosts: self.hosts().await?,
            network: self.network.current().await?,
            strategy: self.options.scheduler.unwrap_or_default(),
            groups: BTreeMap::new(),
            hinted: BTreeMap::new(),
        })
    }

    /// As [`Self::servers_of`], and adds their groups and hints to the fleet.
    pub(super) async fn load_servers(&self, fleet: &mut Fleet, host: &str) -> Result<Vec<Server>, LedgerError> {
        let servers = self.servers_of(host).await?;
        for Server { scheduling: hints, .. } in &servers {
            if let Some(group) = self
                .group(hints.group.filter(|id| !fleet.groups.contains_key(id)))
                .await?
            {
                let members = self.members(group.row.id).await?;
                fleet.groups.insert(group.row.id, (group.row, members));
            }
            for id in hints.same_host.iter().chain(&hints.different_host) {
                if !fleet.hinted.contains_key(id) {
                    fleet
                        .hinted
                        .insert(*id, self.hosts_of(&[*id]).await?.unwrap_or_default());
                }
            }
        }
        Ok(servers)
    }
}

impl Fleet {
    pub(super) fn host(&self, name: &str) -> Option<&HostView> {
        self.hosts.iter().find(|host| host.name == name)
    }

    fn request<'a>(&self, server: &'a Server, why: Relocation<'a>) -> schedule::Request<'a> {
        let (hints, mut request) = (&server.scheduling, server.request(&self.network));
        let hosts = |ids: &[Uuid]| {
            ids.iter()
                .filter_map(|id| self.hinted.get(id))
                .flatten()
                .cloned()
                .collect()
        };
        request.group = hints
            .group
            .and_then(|id| self.groups.get(&id))
            .map(|(group, members)| group_rule(group, members, Some(server.id)));
        (request.same_host, request.different_host) = (Some(hosts(&hints.same_host)), hosts(&hints.different_host));
        why.restrict(&mut request, &self.hosts);
        request
    }

    /// The scheduler's choice.
    pub(super) fn destination(&self, server: &Server, why: Relocation<'_>) -> Result<String, NoHost> {
        let best = schedule::candidates(&self.request(server, why), &self.hosts)?;
        Ok(self.strategy.strategy().choose(&best, &SeededRng::new(0)).name.clone())
    }

    /// The hosts that suit a server at least as well as its own.
    pub(super) fn alternatives(&self, server: &Server, own: &HostView, why: Relocation<'_>) -> Vec<&HostView> {
        let request = self.request(server, why);
        let mut best = schedule::candidates(&request, &self.hosts).unwrap_or_default();
        best.retain(|host| {
            host.zone() == own.zone()
                && request
                    .group
                    .as_ref()
                    .is_none_or(|group| group.penalty(host) <= group.penalty(own))
        });
        best
    }

    /// Whether the hint of a loaded server names this one.
    pub(super) fn is_hinted(&self, server: Uuid) -> bool {
        self.hinted.contains_key(&server)
    }

    pub(super) fn assume_moved(&mut self, server: &Server, to: &str) {
        for host in &mut self.hosts {
            if host.name == to {
                host.used.add(server.claim());
            } else if server.is_on(&host.name) {
                host.release(server.claim());
            }
        }
        let members = server
            .scheduling
            .group
            .and_then(|id| self.groups.get_mut(&id))
            .into_iter()
            .flat_map(|(_, members)| members);
        members
            .filter(|(id, _)| *id == server.id)
            .for_each(|(_, host)| to.clone_into(host));
        self.hinted
            .entry(server.id)
            .and_modify(|hosts| *hosts = [to.to_owned()].into());
    }
}
