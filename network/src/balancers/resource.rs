//! The balancer itself, and its port.

use compute_protocol::balancer::FEATURE;
use openstack::Refusal;
use serde_json::{Value, json};
use uuid::Uuid;

use super::rows::{Balancer, Listener, MemberPool};
use super::{LISTENERS_MAX, PARTS, references};
use crate::addresses::WantedIp;
use crate::draft::Draft;
use crate::errors::{Result, conflict, invalid};
use crate::resources::{Caller, Fields, Operations, default_group_id, unsupported};
use crate::rows::{Base, Device, FixedIp, Host, Hosted, Key, Kind, Port, Progress, Subnet};
use crate::state::State;

/// Octavia's names for its HAProxy driver, which clients ask for.
pub(super) const PROVIDERS: [&str; 2] = ["amphora", "octavia"];

fn port(draft: &Draft, caller: Caller<'_>, base: &Base, fields: &mut Fields) -> Result<(Port, FixedIp)> {
    let wanted = WantedIp {
        subnet_id: fields.optional("vip_subnet_id")?,
        ip_address: fields.optional("vip_address")?,
    };
    let network: Option<Uuid> = fields.optional("vip_network_id")?;
    if let Some(id) = fields.optional("vip_port_id")? {
        let port = draft.free_port(&base.project, id)?;
        if !port.pairs.is_empty()
            || port
                .groups
                .iter()
                .any(|group| *group != default_group_id(&base.project))
        {
            return Err(invalid(
                "vip_port_id",
                "security groups and address pairs do not apply to a load balancer; remove them, and use allowed_cidrs",
            ));
        }
        let address = port
            .fixed_ips
            .iter()
            .copied()
            .find(|ip| wanted.matches(*ip) && network.is_none_or(|id| id == port.network));
        return Ok((
            port,
            address.ok_or_else(|| invalid("vip_port_id", "the port has no address in that network and subnet"))?,
        ));
    }
    let network = match (network, wanted.subnet_id) {
        (Some(network), _) => network,
        (None, Some(subnet)) => caller.get::<Subnet>(draft, subnet)?.network,
        (None, None) => return Err(invalid("vip_subnet_id", "give it, or vip_network_id, or vip_port_id")),
    };
    let owner = caller.network_for_port(draft, network)?.base;
    if wanted.ip_address.is_some() {
        caller.require_owner(&owner, "choose an address in this network")?;
    }
    let mut port = draft.new_port(draft.base(&base.project, &format!("octavia-lb-{}", base.id)), network);
    let address = draft.choose_ip(&base.project, network, wanted, &[], Some(port.mac))?;
    port.fixed_ips = vec![address];
    Ok((port, address))
}

impl Balancer {
    pub(super) fn has_parts(&self, state: &State) -> bool {
        PARTS
            .iter()
            .any(|kind| state.ids(Key::Uses(self.base.id), *kind).next().is_some())
    }
}

impl Operations for Balancer {
    const ATTRIBUTES: &str = "name admin_state_up provisioning_status operating_status provider flavor_id availability_zone \
        vip_address vip_port_id vip_subnet_id vip_network_id vip_qos_policy_id";

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result {
        let (id, provider) = (
            base.id,
            fields.optional("provider")?.unwrap_or_else(|| PROVIDERS[0].to_owned()),
        );
        if !PROVIDERS.contains(&provider.as_str()) {
            return Err(invalid("provider", "only amphora is enabled"));
        }
        unsupported(fields, "flavor_id availability_zone additional_vips")?;
        let (port, address) =
            port(draft, caller, &base, fields).map_err(|refusal| match refusal.status().as_u16() {
                404 => Refusal::BadRequest(refusal.to_string()),
                _ => refusal,
            })?;
        let balancer = Self {
            base,
            up: true,
            provider,
            port: port.base.id,
            network: port.network,
            address,
            progress: Progress::default(),
            has_failed: None,
            down: [].into(),
        };
        let device = Device::Balancer(Hosted {
            preserve: draft.row(port.base.id).is_some(),
            ..Hosted::of(id)
        });
        draft.put_port(Port {
            device,
            up: true,
            port_security: true,
            groups: [].into(),
            pairs: Vec::new(),
            ..port
        });
        draft.put(balancer.clone());
        balancer.update(draft, caller, fields)?;
        for pool in fields.list("pools", LISTENERS_MAX)?.unwrap_or_default() {
            draft.create_part::<MemberPool>(caller, "loadbalancer_id", id, pool)?;
        }
        for listener in fields.list("listeners", LISTENERS_MAX)?.unwrap_or_default() {
            draft.create_part::<Listener>(caller, "loadbalancer_id", id, listener)?;
        }
        if !draft.find::<Host>(Key::All).any(|host| host.status.has(FEATURE)) {
            return Err(conflict(
                "NoValidHost",
                "No host can run a load balancer. An operator must finish any upgrade, install haproxy on a host, and restart its agent.",
            ));
        }
        Ok(())
    }

    fn update(mut self, draft: &mut Draft, caller: Caller<'_>, fields: &mut Fields) -> Result {
        draft.change_balancer(caller, self.base.id)?;
        fields.set("admin_state_up", &mut self.up)?;
        unsupported(fields, "vip_qos_policy_id vip_sg_ids")?;
        self.progress = self.progress.next();
        draft.put(self);
        Ok(())
    }

    /// With its parts, and also while a change is pending: its host may never apply that.
    fn delete(self, draft: &mut Draft, _: Caller<'_>) -> Result {
        draft.remove_parts(self.base.id, &PARTS);
        draft.remove(self.base.id);
        draft.release(self.port);
        match draft
            .get::<Port>(self.port)
            .filter(|port| port.hosted().is_some_and(|at| at.preserve))
        {
            Some(port) => draft.put_port(Port {
                device: Device::NONE,
                ..port.clone()
            }),
            None => draft.remove_port(self.port),
        }
        Ok(())
    }

    fn attributes(&self, state: &State, _: Caller<'_>) -> Value {
        json!({
            "admin_state_up": self.up,
            "provisioning_status": self.provisioning_status(),
            "operating_status": self.health(state),
            "provider": self.provider,
            "vip_address": self.address.ip_address,
            "vip_subnet_id": self.address.subnet_id,
            "vip_network_id": self.network,
            "vip_port_id": self.port,
            "vip_qos_policy_id": null,
            "flavor_id": null,
            "availability_zone": null,
            "additional_vips": [],
            "listeners": references(state, self.base.id, Kind::Listener),
            "pools": references(state, self.base.id, Kind::MemberPool),
        })
    }
}
