//! Chooses the hosts of load balancers and gateways, and moves them off hosts that are drained or lost.

use std::collections::BTreeMap;

use ledger::LedgerError;
use network::State;
use network::rows::{Device, Hosted, Port};
use openstack::Refusal;
use uuid::Uuid;

use super::HostedPort;
use crate::entry::Entry;
use crate::rows::{LossStage, names};
use crate::schedule::HostView;
use crate::service::Compute;

/// For one log entry, which has each balancer's row twice.
const STEPS_MAX: usize = 6;

struct Step {
    port: Uuid,
    resource: String,
    from: String,
    /// None to take it off its host.
    to: Option<String>,
}

fn resource(port: &Port, at: &Hosted) -> String {
    let kind = if matches!(port.device, Device::Balancer(_)) {
        "loadbalancer"
    } else {
        "router"
    };
    format!("{kind}/{}", at.owner)
}

fn fits(host: &HostView, needs: &[String]) -> bool {
    needs
        .iter()
        .all(|need| host.connections.contains(need) || host.row.features.contains(need))
}

fn takes(host: &HostView, needs: &[String]) -> bool {
    host.alive && !host.row.disabled && host.row.loss.is_none() && fits(host, needs)
}

fn decide(state: &State, hosts: &[HostView]) -> Vec<Step> {
    let (mut counts, by_name) = (
        BTreeMap::<&str, usize>::new(),
        BTreeMap::from_iter(hosts.iter().map(|host| (&host.name, host))),
    );
    state
        .hosted_ports()
        .for_each(|(_, at)| *counts.entry(&at.host).or_default() += 1);
    let steps = state.hosted_ports().filter_map(|(port, at)| {
        // Forcing a host down is not enough: its lease must have expired.
        let own = by_name
            .get(&at.host)
            .filter(|host| host.row.loss_stage() != Some(LossStage::Fenced));
        let needs = state.port_needs(port);
        let mut others = hosts.iter().filter(|host| takes(host, &needs));
        let step = |to| Step {
            port: port.base.id,
            resource: resource(port, at),
            from: at.host.clone(),
            to,
        };
        if port.current_host().is_some() {
            let should_leave =
                |host: &HostView| host.row.drain.is_some_and(|drain| drain.is_running) || !fits(host, &needs);
            return own
                .is_none_or(|own| own.alive && should_leave(own) && others.any(|host| host.name != own.name))
                .then(|| step(None));
        }
        if own.is_some() && state.pending_handover(&at.host).is_some() {
            return None;
        }
        // With nowhere else to go, it returns even to a disabled host.
        let back = own.copied().filter(|host| host.alive && fits(host, &needs));
        let best = others.chain(back).min_by_key(|host| {
            (
                host.name == at.host,
                state.host(&host.name).is_some_and(|status| status.error.is_some()),
                counts.get(host.name.as_str()).copied(),
            )
        })?;
        *counts.entry(&best.name).or_default() += 1;
        Some(step(Some(best.name.clone())))
    });
    steps.take(STEPS_MAX).collect()
}

impl Compute {
    pub(crate) async fn has_hosted_ports(&self) -> Result<bool, LedgerError> {
        Ok(self.network.current().await?.hosted_ports().next().is_some())
    }

    /// Those that have yet to arrive on another host.
    pub(crate) async fn hosted_on(&self, name: &str, hosts: &[HostView]) -> Result<Vec<HostedPort>, LedgerError> {
        let state = self.network.current().await?;
        let own = state
            .hosted_ports()
            .filter(|(_, at)| at.host == name)
            .map(|(port, at)| {
                let needs = state.port_needs(port);
                HostedPort {
                    resource: resource(port, at),
                    stays: !hosts.iter().any(|host| host.name != name && takes(host, &needs)),
                }
            });
        Ok(own.collect())
    }

    /// Returns whether it has changed anything.
    pub(super) async fn place_hosted_ports(&self) -> Result<bool, Refusal> {
        if !self.has_hosted_ports().await? {
            return Ok(false);
        }
        let (inventory, hosts) = (self.inventory().await?, self.hosts().await?);
        if decide(&self.network.current().await?, &hosts).is_empty() {
            return Ok(false);
        }
        let (mut transaction, mut entry) = (self.network.begin().await?, Entry::default());
        let steps = decide(&transaction.draft, &hosts);
        for Step { port, from, to, .. } in &steps {
            match to {
                Some(to) => transaction.draft.place(*port, to),
                None => transaction.draft.release(*port),
            }
            // A process that is about to give this host its lease back must look again.
            if inventory.hosts.contains_key(from) {
                entry.touch(names::news(from));
            }
        }
        inventory.guard(&mut entry);
        entry.network = Some(transaction);
        let is_committed = self.committed(entry).await?;
        for step in steps
            .into_iter()
            .filter(|step| is_committed && step.to.is_some() && !step.from.is_empty())
        {
            self.record_decision("failover", step.resource, &step.from);
        }
        Ok(is_committed)
    }
}
