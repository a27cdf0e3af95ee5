//! The parts of a create request that restrict the host: zone, named host and scheduler hints.

use identity::policy::Action;
use openstack::{Refusal, Target};
use serde::Deserialize;
use serde_json::Value;
use uuid::Uuid;

use super::check::name;
use super::{Call, may};
use crate::rows::{DEFAULT_ZONE, Scheduling, Server, names};
use crate::servers::Order;

/// Servers that one hint can name.
const SERVERS_MAX: usize = 100;

impl crate::Compute {
    pub(crate) async fn has_zone(&self, zone: &str) -> Result<bool, Refusal> {
        if zone == DEFAULT_ZONE {
            return Ok(true);
        }
        let inventory = self.inventory().await?;
        Ok(inventory
            .aggregates
            .iter()
            .any(|aggregate| aggregate.zone() == Some(zone) && !aggregate.hosts.is_empty()))
    }
}

pub(super) async fn read(call: &Call, order: &mut Order) -> Result<(), Refusal> {
    let server = &call.body["server"];
    let text = |field| server.get(field).map(|value| name(field, value)).transpose();
    // The older way to name a host is `ZONE:HOST:NODE`, in which any part may be empty.
    let zone = text("availability_zone")?.unwrap_or_default();
    let mut parts = zone
        .splitn(3, ':')
        .map(|part| (!part.is_empty()).then(|| part.to_owned()));
    order.zone = parts.next().flatten();
    let forced: Vec<_> = parts.flatten().collect();
    let requested: Vec<_> = text("host")?.into_iter().chain(text("hypervisor_hostname")?).collect();
    if !forced.is_empty() && !requested.is_empty() {
        return Err(Refusal::invalid(
            "availability_zone",
            "it cannot name a host if 'host' or 'hypervisor_hostname' does",
        ));
    }
    order.scheduling.even_if_disabled = !forced.is_empty();
    order.scheduling.host = host(call, &[forced, requested].concat()).await?;
    if let Some(zone) = &order.zone
        && !call.service.has_zone(zone).await?
    {
        return Err(Refusal::BadRequest(format!(
            "The requested availability zone is not available: no host is in {zone}."
        )));
    }
    for field in ["os:scheduler_hints", "OS-SCH-HNT:scheduler_hints"] {
        hints(call, field, &mut order.scheduling).await?;
    }
    if !order.scheduling.is_default() {
        call.service.require_upgraded().await?;
    }
    Ok(())
}

/// A host and its hypervisor have the same name.
async fn host(call: &Call, given: &[String]) -> Result<Option<String>, Refusal> {
    let Some(host) = given.first() else {
        return Ok(None);
    };
    if !may(call, Action::ComputeAdministerServer, &Target::default()) {
        return Err(Refusal::Forbidden("Only administrators can choose a host.".into()));
    }
    if let Some(other) = given.iter().find(|other| *other != host) {
        return Err(Refusal::BadRequest(format!(
            "Compute host {host} has no hypervisor {other}."
        )));
    }
    match call.service.inventory().await?.hosts.contains_key(host) {
        true => Ok(Some(host.clone())),
        false => Err(Refusal::BadRequest(format!("Compute host {host} could not be found."))),
    }
}

async fn hints(call: &Call, field: &str, scheduling: &mut Scheduling) -> Result<(), Refusal> {
    if call.body[field].is_null() {
        return Ok(());
    }
    for (hint, value) in openstack::form::inner(&call.body, field)? {
        match hint.as_str() {
            "group" => scheduling.group = Some(group(call, value).await?),
            "same_host" => scheduling.same_host = servers(call, hint, value).await?,
            "different_host" => scheduling.different_host = servers(call, hint, value).await?,
            _ => {
                let why = format!(
                    "'{}' is not supported: use group, same_host or different_host",
                    hint.escape_debug()
                );
                return Err(Refusal::invalid(field, &why));
            }
        }
    }
    Ok(())
}

async fn group(call: &Call, value: &Value) -> Result<Uuid, Refusal> {
    let id = Uuid::deserialize(value).map_err(|_| Refusal::invalid("group", "it must be the id of a server group"))?;
    match call.service.group(Some(id)).await? {
        Some(group) if group.row.project == call.project()?.id => Ok(id),
        _ => Err(Refusal::BadRequest(format!(
            "Server group {id} could not be found in this project."
        ))),
    }
}

/// Only servers that the caller can see, so that nobody can seek out another project's host.
async fn servers(call: &Call, hint: &str, value: &Value) -> Result<Vec<Uuid>, Refusal> {
    let ids = Uuid::deserialize(value)
        .map(|id| vec![id])
        .or_else(|_| Vec::deserialize(value));
    let Some(ids) = ids.ok().filter(|ids| ids.len() <= SERVERS_MAX) else {
        return Err(Refusal::invalid(
            hint,
            &format!("it must be a server's id, or a list of at most {SERVERS_MAX}"),
        ));
    };
    let names: Vec<_> = ids.iter().copied().map(names::server).collect();
    for (id, found) in ids.iter().zip(call.service.ledger.get_all::<Server>(&names).await?) {
        if !found.is_some_and(|server| may(call, Action::ComputeReadServer, &Target::project(&server.row.project))) {
            return Err(Refusal::invalid(hint, &format!("the server {id} could not be found")));
        }
    }
    Ok(ids)
}
