//! The members of a pool.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use compute_protocol::IpCidr;
use compute_protocol::balancer::Target;
use serde_json::{Value, json};
use uuid::Uuid;

use super::rows::{Balancer, Member, MemberPool};
use super::{part_fields, set_number};
use crate::addresses::reserved;
use crate::draft::Draft;
use crate::errors::{Result, conflict, invalid, not_found};
use crate::resources::{Caller, Fields, Operations, unsupported};
use crate::rows::{Base, Key, Kind, Port, Subnet, derived_id};
use crate::state::State;

pub(super) fn port(fields: &mut Fields) -> Result<u16> {
    let mut port = 0;
    set_number(fields, "protocol_port", &mut port, 1..=u16::MAX.into(), None).map(|()| port as u16)
}

fn duplicate(address: SocketAddr) -> openstack::Refusal {
    conflict(
        "DuplicateMemberEntry",
        format!("Another member of this pool has the address {address}."),
    )
}

impl Member {
    pub(crate) fn identity(pool: Uuid, address: SocketAddr) -> Key {
        Key::Unique(derived_id("member", format!("{pool}/{address}")))
    }
}

impl Balancer {
    fn check_target(&self, state: &State, field: &str, address: IpAddr) -> Result {
        let own = self.address.ip_address;
        let why = if let Some(range) = reserved(IpCidr::single(address)) {
            format!("{address} is in the reserved range {range}")
        } else if address.is_ipv4() != own.is_ipv4() {
            format!("{address} is not of the IP version of {own}")
        } else if address == own || state.floating_ips(self.port).any(|ip| ip.address.ip_address == address) {
            format!("{address} is the load balancer's own address")
        } else {
            return Ok(());
        };
        Err(invalid(field, why))
    }

    /// It has one port, so other networks must be behind its subnet's gateway.
    fn check_reaches(&self, state: &State, subnet: &Subnet) -> Result {
        let gateway = state.get::<Subnet>(self.address.subnet_id).and_then(|own| own.gateway);
        let router = gateway.and_then(|ip| {
            state
                .find(Key::Address(self.address.subnet_id, ip))
                .find_map(Port::router)
        });
        match subnet.network == self.network
            || router.is_some_and(|router| state.routed_subnets(router).any(|routed| routed == subnet))
        {
            true => Ok(()),
            false => Err(invalid(
                "subnet_id",
                "it must be in the load balancer's network, or on the same router",
            )),
        }
    }
}

impl MemberPool {
    /// A member whose address and port stay keeps its id, health and connections.
    pub(super) fn set_members(
        &self,
        draft: &mut Draft,
        caller: Caller<'_>,
        bodies: Vec<Value>,
        keeps_others: bool,
    ) -> Result {
        let (pool, mut named) = (self.base.id, BTreeSet::new());
        draft.change_balancer(caller, self.balancer)?;
        for body in bodies {
            let mut fields = part_fields::<Member>(&body)?;
            let address = SocketAddr::new(fields.required("address")?, port(&mut fields)?);
            if !named.insert(address) {
                return Err(duplicate(address));
            }
            let Some(mut member) = draft.find::<Member>(Member::identity(pool, address)).next().cloned() else {
                draft.create_part::<Member>(caller, "pool_id", pool, body)?;
                continue;
            };
            // As in Octavia, these return to their defaults.
            (member.up, member.settings.weight, member.settings.backup) = (true, 1, false);
            (member.settings.monitor_address, member.settings.monitor_port) = (None, None);
            member.base.set::<Member>(&mut fields)?;
            member.update(draft, caller, &mut fields)?;
            fields.finish()?;
        }
        let others = draft
            .using::<Member>(pool)
            .filter(|member| !keeps_others && !named.contains(&member.settings.address));
        Vec::from_iter(others.map(|member| member.base.id))
            .into_iter()
            .for_each(|id| draft.remove(id));
        Ok(())
    }
}

impl Operations for Member {
    const ATTRIBUTES: &str = "name admin_state_up provisioning_status operating_status pool_id address protocol_port subnet_id weight \
        backup monitor_address monitor_port";

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result {
        let MemberPool {
            base: Base { id: pool, project, .. },
            balancer,
            ..
        } = caller.get(draft, fields.required("pool_id")?)?;
        let address = SocketAddr::new(fields.required("address")?, port(fields)?);
        if draft.has::<Self>(Self::identity(pool, address)) {
            return Err(duplicate(address));
        }
        let settings = Target {
            address,
            weight: 1,
            backup: false,
            monitor_address: None,
            monitor_port: None,
        };
        Self {
            base: Base { project, ..base },
            balancer,
            pool,
            up: true,
            subnet: None,
            settings,
        }
        .update(draft, caller, fields)
    }

    fn update(mut self, draft: &mut Draft, caller: Caller<'_>, fields: &mut Fields) -> Result {
        draft.change_balancer(caller, self.balancer)?;
        let balancer = draft
            .get::<Balancer>(self.balancer)
            .ok_or_else(|| not_found(Kind::Balancer, self.balancer))?;
        let (mut weight, settings) = (self.settings.weight.into(), &mut self.settings);
        fields.set("admin_state_up", &mut self.up)?;
        settings.backup = fields
            .nullable("backup")?
            .map_or(settings.backup, Option::unwrap_or_default);
        set_number(fields, "weight", &mut weight, 0..=256, Some(1))?;
        settings.weight = weight as u16;
        // Terraform removes these with 0 and an empty text.
        settings.monitor_port = fields
            .nullable("monitor_port")?
            .map_or(settings.monitor_port, |port| port.filter(|port| *port != 0));
        if let Some(text) = fields.nullable::<String>("monitor_address")? {
            let address = text.filter(|text| !text.is_empty()).map(|text| text.parse());
            settings.monitor_address = address.transpose().map_err(|error| invalid("monitor_address", error))?;
        }
        unsupported(fields, "request_sriov")?;
        balancer.check_target(draft, "address", settings.address.ip())?;
        settings.monitor_address.map_or(Ok(()), |address| {
            balancer.check_target(draft, "monitor_address", address)
        })?;
        if let Some(subnet) = fields.optional("subnet_id")? {
            balancer.check_reaches(draft, &caller.get(draft, subnet)?)?;
            self.subnet = Some(subnet);
        }
        if draft.get(self.base.id) != Some(&self) {
            draft.put(self);
        }
        Ok(())
    }

    fn delete(self, draft: &mut Draft, caller: Caller<'_>) -> Result {
        draft.change_balancer(caller, self.balancer)?;
        draft.remove(self.base.id);
        Ok(())
    }

    fn attributes(&self, state: &State, _: Caller<'_>) -> Value {
        json!({
            "admin_state_up": self.up,
            "provisioning_status": state.part_status(self.balancer),
            "operating_status": self.health(state),
            "pool_id": self.pool,
            "subnet_id": self.subnet,
            "address": self.settings.address.ip(),
            "protocol_port": self.settings.address.port(),
            "weight": self.settings.weight,
            "backup": self.settings.backup,
            "monitor_address": self.settings.monitor_address,
            "monitor_port": self.settings.monitor_port,
        })
    }
}
