//! What deleted projects leave. The service removes what it had created by itself, and an operator the rest.

use std::time::Duration;

use openstack::Refusal;
use uuid::Uuid;

use crate::draft::Draft;
use crate::errors::Result;
use crate::resources::{Caller, Operations, default_group_id};
use crate::rows::{Device, Key, Network, Port, Router, Row};
use crate::servers::{PRIVATE, PRIVATE_RANGES};
use crate::service::Networking;
use crate::state::State;

const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// Requests that began before a project was deleted may still create its automatic network.
const LATE_REQUESTS_MS: u64 = 600_000;
const OPERATOR: Caller<'static> = Caller {
    project: None,
    is_admin: true,
    sees_all: true,
};

/// A resource that is not a part of another one.
pub struct Owned<'a> {
    /// Its name in Neutron's documents, such as `security_group`.
    pub kind: &'static str,
    /// Its id.
    pub id: Uuid,
    /// Its name; the address of a floating IP.
    pub name: String,
    /// Its owner.
    pub project: &'a str,
}

impl State {
    /// Earlier releases did not mark these networks, so they are known by their names and range.
    fn made_automatically(&self, project: &str) -> Vec<Uuid> {
        let is_automatic = |network: &&Network| match self.subnets(network.base.id)[..] {
            [subnet] => {
                let is_default_range = subnet.cidr.prefix() == 16
                    && PRIVATE_RANGES
                        .map(std::net::IpAddr::from)
                        .contains(&subnet.cidr.network());
                is_default_range && network.base.name == PRIVATE && subnet.base.name == PRIVATE
            }
            _ => false,
        };
        let networks = self.find::<Network>(Key::Project(project.to_owned()));
        networks.filter(is_automatic).map(|network| network.base.id).collect()
    }

    /// The resources of all projects.
    pub fn owned(&self) -> impl Iterator<Item = Owned<'_>> {
        self.rows().filter_map(|row| {
            let name = match row {
                Row::FloatingIp(ip) => ip.address.ip_address.to_string(),
                Row::Port(port) if !matches!(port.device, Device::Free { .. }) => return None,
                Row::Subnet(_)
                | Row::Rule(_)
                | Row::Host(_)
                | Row::Listener(_)
                | Row::MemberPool(_)
                | Row::Member(_)
                | Row::Monitor(_) => return None,
                _ => row.base().name.clone(),
            };
            Some(Owned {
                kind: row.kind().name(),
                id: row.base().id,
                name,
                project: &row.base().project,
            })
        })
    }
}

impl Draft {
    /// Removes a resource of a deleted project, unless another project may need it.
    pub fn remove_leftover(&mut self, project: &str, id: Uuid) -> Result {
        match self.row(id).filter(|row| row.base().project == project).cloned() {
            Some(Row::FloatingIp(ip)) => ip.delete(self, OPERATOR),
            Some(Row::Balancer(balancer)) => balancer.delete(self, OPERATOR),
            Some(Row::Port(port)) => port.delete(self, OPERATOR),
            Some(Row::Network(network)) => self.remove_with_interfaces(network),
            Some(Row::Router(router)) => router.delete(self, OPERATOR),
            Some(Row::Group(group)) => group.delete(self, OPERATOR),
            _ => Err(Refusal::NotFound("the project has no such resource".into())),
        }
    }

    /// A refusal leaves the draft unchanged.
    fn remove_with_interfaces(&mut self, network: Network) -> Result {
        if network.shared || network.external {
            return Err(Refusal::Conflict("other projects can use it".into()));
        }
        let is_own = |router: &Router| router.base.project == network.base.project;
        let is_own_interface = |port: &Port| port.router().and_then(|id| self.get(id)).is_some_and(is_own);
        let ports = self.using::<Port>(network.base.id);
        let ports: Vec<_> = ports.filter(|port| port.device != Device::Dhcp).cloned().collect();
        if let Some(port) = ports.iter().find(|port| !is_own_interface(port)) {
            return Err(Refusal::Conflict(format!("port {} is in it", port.base.id)));
        }
        for port in ports {
            port.router().into_iter().for_each(|router| self.touch(router));
            self.remove(port.base.id);
        }
        network.delete(self, OPERATOR)
    }

    /// Removes a project's automatic network with its router, unless it is in use. The default group goes with the last network.
    fn remove_automatic(&mut self, project: &str) {
        for network in self.made_automatically(project) {
            let routers = self
                .using::<Port>(network)
                .filter_map(|port| self.get::<Router>(port.router()?));
            let routers: Vec<_> = routers
                .filter(|router| router.base.name == PRIVATE)
                .map(|router| router.base.id)
                .collect();
            for id in [network].into_iter().chain(routers) {
                self.remove_leftover(project, id).ok();
            }
        }
        if !self.has::<Network>(Key::Project(project.to_owned())) {
            self.remove_leftover(project, default_group_id(project)).ok();
        }
    }
}

impl Networking {
    /// Removes the automatic networks of deleted projects, until it is dropped.
    pub async fn sweep_deleted_projects(&self) {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            if let Err(error) = self.remove_automatic_networks().await {
                tracing::debug!(%error, "cannot remove the networks of deleted projects; retrying later");
            }
        }
    }

    pub(crate) async fn remove_automatic_networks(&self) -> Result {
        let directory = self.identity.directory();
        let deletions = directory.deletions().await?;
        if deletions.is_empty() {
            return Ok(());
        }
        let state = self.current().await?;
        for (project, at_ms) in deletions {
            let mut trial = Draft::new(state.clone(), 0, self.ledger.rng.clone());
            trial.remove_automatic(&project);
            let has_work = trial.changes().next().is_some();
            let is_old = self.ledger.now_ms().saturating_sub(at_ms) > LATE_REQUESTS_MS;
            // The deletion may have failed, or the project may have been created again.
            if has_work && directory.project(&project).await?.is_none() {
                self.settle(|draft| draft.remove_automatic(&project)).await?;
            } else if is_old && (has_work || state.made_automatically(&project).is_empty()) {
                directory.forget_deletion(&project).await?;
            }
        }
        Ok(())
    }
}
