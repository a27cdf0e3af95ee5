//! Ports.

use std::collections::BTreeSet;

use compute_protocol::Mac;
use compute_protocol::plan::AddressPair;
use serde::Deserialize;
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields::{prefix, set_text, unsupported};
use super::{Caller, Fields, Operations};
use crate::addresses::WantedIp;
use crate::draft::Draft;
use crate::errors::{Result, bad_request, conflict, in_use, invalid, not_found};
use crate::rows::{Base, Device, FixedIp, FloatingIp, Key, Kind, Network, Pair, Port, Progress, Subnet};
use crate::state::State;

const FIXED_IPS_MAX: usize = 16;
const GROUPS_MAX: usize = 32;
/// Neutron's default.
const PAIRS_MAX: usize = 10;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WantedPair {
    ip_address: String,
    mac_address: Option<Mac>,
}

impl Draft {
    /// A port with a free MAC address and nothing else.
    pub(crate) fn new_port(&self, base: Base, network: Uuid) -> Port {
        let mac = self.free_mac(network, base.id);
        Port::new(base, network, mac)
    }

    /// Stores a port. If its host has to apply the change, the port is down until then.
    pub(crate) fn put_port(&mut self, mut port: Port) {
        let old = self.get::<Port>(port.base.id).map(|old| Port {
            base: port.base.clone(),
            ..old.clone()
        });
        if old.as_ref() != Some(&port) {
            port.progress = port.progress.next();
        }
        if old.is_some_and(|old| old.device != port.device) {
            self.change_floating_ips(port.base.id, |_| {});
        }
        self.put(port);
    }

    pub(crate) fn remove_port(&mut self, id: Uuid) {
        let automatic = self.floating_ips(id).filter(|ip| ip.is_automatic).map(|ip| ip.base.id);
        automatic.collect::<Vec<_>>().into_iter().for_each(|ip| self.remove(ip));
        self.change_floating_ips(id, |ip| ip.association = None);
        self.remove(id);
    }

    fn change_floating_ips(&mut self, port: Uuid, change: impl Fn(&mut FloatingIp)) {
        for mut ip in self.floating_ips(port).cloned().collect::<Vec<_>>() {
            change(&mut ip);
            ip.progress = ip.progress.next();
            self.put(ip);
        }
    }
}

fn unicast(name: &str, mac: Mac) -> Result<Mac> {
    match mac.0[0] & 1 == 0 && mac.0 != [0; 6] {
        true => Ok(mac),
        false => Err(invalid(name, format!("{mac} is not a unicast MAC address"))),
    }
}

impl Port {
    pub(crate) fn new(base: Base, network: Uuid, mac: Mac) -> Self {
        Self {
            base,
            network,
            mac,
            fixed_ips: Vec::new(),
            up: true,
            port_security: false,
            groups: BTreeSet::new(),
            pairs: Vec::new(),
            device: Device::NONE,
            host_label: String::new(),
            progress: Progress::default(),
        }
    }

    /// The rules that hold however a port was changed.
    pub(crate) fn check(&self) -> Result {
        if !self.port_security && !self.groups.is_empty() {
            let message = "A port without port security cannot have security groups.";
            return Err(bad_request("PortSecurityAndIPRequiredForSecurityGroups", message));
        }
        if !self.port_security && !self.pairs.is_empty() {
            let message = "A port without port security cannot have allowed address pairs.";
            return Err(conflict("AddressPairAndPortSecurityRequired", message));
        }
        if self.groups.len() > GROUPS_MAX {
            return Err(invalid(
                "security_groups",
                format!("a port can have at most {GROUPS_MAX}"),
            ));
        }
        if self.binding().is_some() && self.fixed_ips.is_empty() {
            return Err(invalid("fixed_ips", "a server's port needs a fixed IP"));
        }
        Ok(())
    }

    /// `device_id` and `device_owner`.
    pub(super) fn device_names(&self) -> (String, String) {
        match &self.device {
            Device::Free { id, owner } => (id.clone(), owner.clone()),
            Device::Server(binding) => (binding.server.to_string(), "compute:nova".into()),
            Device::Router(router) => (router.to_string(), "network:router_interface".into()),
            Device::Gateway(at) => (at.owner.to_string(), "network:router_gateway".into()),
            Device::Balancer(at) => (format!("lb-{}", at.owner), "Octavia".into()),
            Device::Dhcp => (format!("dhcp-{}", self.network), "network:dhcp".into()),
        }
    }

    fn set_device(&mut self, fields: &mut Fields) -> Result {
        let (mut id, mut owner) = self.device_names();
        set_text(fields, "device_id", &mut id)?;
        set_text(fields, "device_owner", &mut owner)?;
        if (id.clone(), owner.clone()) == self.device_names() {
            return Ok(());
        }
        if !matches!(self.device, Device::Free { .. }) {
            return Err(in_use(Kind::Port, self.base.id, "detach it from its device first"));
        }
        if owner.starts_with("network:") {
            return Err(invalid("device_owner", "names that start with network: are reserved"));
        }
        self.device = Device::Free { id, owner };
        Ok(())
    }

    fn host(&self) -> &str {
        match self.binding().is_some() || self.hosted().is_some() {
            true => self.current_host().unwrap_or_default(),
            false => &self.host_label,
        }
    }

    fn set_host(&mut self, caller: Caller<'_>, fields: &mut Fields) -> Result {
        // Others are shown no host, and send that back.
        let mut host = if caller.is_admin {
            self.host().to_owned()
        } else {
            String::new()
        };
        set_text(fields, "binding:host_id", &mut host)?;
        if host == self.host() || (host.is_empty() && (!caller.is_admin || self.binding().is_some())) {
            return Ok(());
        }
        caller.require_admin("set binding:host_id")?;
        if self.binding().is_some() {
            return Err(conflict(
                "PortBound",
                "A server's port is on the server's host. Migrate the server instead.",
            ));
        }
        self.host_label = host;
        Ok(())
    }

    fn set_mac(&mut self, state: &Draft, mac: Mac) -> Result {
        if self.binding().is_some() {
            return Err(conflict(
                "PortBound",
                "Detach the port from its server before changing its MAC address.",
            ));
        }
        if state.has::<Self>(Key::Mac(self.network, mac)) {
            return Err(conflict(
                "MacAddressInUse",
                format!("The MAC address {mac} is in use in network {}.", self.network),
            ));
        }
        self.mac = unicast("mac_address", mac)?;
        for ip in &mut self.fixed_ips {
            if let Some(subnet) = state
                .get::<Subnet>(ip.subnet_id)
                .filter(|subnet| subnet.automatic_address(mac).is_some())
            {
                *ip = state.choose_ip(
                    &self.base.project,
                    self.network,
                    WantedIp::within(subnet),
                    &[],
                    Some(mac),
                )?;
            }
        }
        Ok(())
    }

    /// Keeps the present addresses that match. Returns whether the user chose a new one.
    pub(super) fn set_fixed_ips(&mut self, draft: &Draft, wanted: Vec<WantedIp>) -> Result<bool> {
        // Exact addresses come first, so that no other entry takes them.
        let mut wanted: Vec<_> = wanted.into_iter().enumerate().collect();
        wanted.sort_by_key(|(_, wanted)| wanted.ip_address.is_none());
        let (mut chosen, mut has_chosen) = (Vec::new(), false);
        for (_, wanted) in &wanted {
            let matches = |ip: &&FixedIp| !chosen.contains(*ip) && wanted.matches(**ip);
            let kept = self.fixed_ips.iter().find(matches).copied();
            has_chosen |= kept.is_none() && wanted.ip_address.is_some();
            chosen.push(kept.map_or_else(
                || draft.choose_ip(&self.base.project, self.network, *wanted, &chosen, Some(self.mac)),
                Ok,
            )?);
        }
        let is_dropped = |ip: &&FloatingIp| ip.association.is_some_and(|with| !chosen.contains(&with.fixed));
        if let Some(ip) = draft.floating_ips(self.base.id).find(is_dropped) {
            return Err(in_use(
                Kind::Port,
                self.base.id,
                format!("disassociate floating IP {} first", ip.address.ip_address),
            ));
        }
        let mut ordered: Vec<_> = wanted.iter().map(|(at, _)| at).zip(chosen).collect();
        ordered.sort_by_key(|(at, _)| *at);
        self.fixed_ips = ordered.into_iter().map(|(_, ip)| ip).collect();
        Ok(has_chosen)
    }

    fn set_pairs(&mut self, wanted: Vec<WantedPair>) -> Result {
        const NAME: &str = "allowed_address_pairs";
        self.pairs.clear();
        for WantedPair {
            ip_address: text,
            mac_address,
        } in wanted
        {
            let allowed = AddressPair {
                mac: unicast(NAME, mac_address.unwrap_or(self.mac))?,
                cidr: prefix(NAME, &text)?,
            };
            if self.pairs.iter().any(|pair| pair.allowed == allowed) {
                return Err(bad_request(
                    "DuplicateAddressPairInRequest",
                    format!("The address pair for {text} is given twice."),
                ));
            }
            self.pairs.push(Pair { text, allowed });
        }
        Ok(())
    }

    fn set_groups(&mut self, draft: &mut Draft, given: Option<Vec<Uuid>>, is_new: bool) -> Result {
        match given {
            Some(groups) => {
                groups
                    .iter()
                    .try_for_each(|id| draft.require_group(&self.base.project, *id))?;
                self.groups = groups.into_iter().collect();
            }
            None if is_new && self.port_security => self.groups = [draft.default_group(&self.base.project)].into(),
            None if !self.port_security && !self.groups.is_empty() => {
                let message = "Remove the port's security groups before disabling its port security.";
                return Err(conflict("PortSecurityPortHasSecurityGroup", message));
            }
            None => {}
        }
        Ok(())
    }

    /// Why only the service may change or delete this port.
    fn service_use(&self) -> Option<openstack::Refusal> {
        let remedy = match &self.device {
            Device::Gateway(at) => format!("the gateway of router {}; change the router", at.owner),
            Device::Balancer(at) => format!("load balancer {}; change that", at.owner),
            Device::Router(router) => format!("router {router}; remove it from the router"),
            Device::Dhcp => "the DHCP server; disable DHCP on the subnet".to_owned(),
            _ => return None,
        };
        Some(conflict(
            "ServicePortInUse",
            format!("Port {} belongs to {remedy} instead.", self.base.id),
        ))
    }
}

impl Operations for Port {
    const ATTRIBUTES: &str = "name network_id status admin_state_up mac_address fixed_ips device_id device_owner \
        port_security_enabled security_groups binding:vnic_type binding:host_id";

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result {
        let network = caller.network_for_port(draft, fields.required("network_id")?)?;
        let port = Self {
            port_security: network.port_security,
            ..draft.new_port(base, network.base.id)
        };
        port.update(draft, caller, fields)
    }

    fn update(mut self, draft: &mut Draft, caller: Caller<'_>, fields: &mut Fields) -> Result {
        let (old, is_new) = (self.clone(), draft.row(self.base.id).is_none());
        fields.set("admin_state_up", &mut self.up)?;
        fields.set("port_security_enabled", &mut self.port_security)?;
        fields.constant("binding:vnic_type", "normal")?;
        unsupported(
            fields,
            "binding:profile extra_dhcp_opts qos_policy_id dns_name dns_domain propagate_uplink_status",
        )?;
        self.set_host(caller, fields)?;
        self.set_device(fields)?;
        let mac = fields.optional("mac_address")?.filter(|mac| *mac != old.mac);
        mac.map(|mac| self.set_mac(draft, mac)).transpose()?;
        let wanted = fields.list("fixed_ips", FIXED_IPS_MAX)?;
        if is_new && wanted.is_none() {
            self.fixed_ips = draft.default_ips(&self)?;
        }
        let gets_addresses = wanted.as_ref().map_or(is_new, |wanted| !wanted.is_empty());
        let has_chosen = wanted.map_or(Ok(false), |wanted| self.set_fixed_ips(draft, wanted))?;
        if gets_addresses && self.service_use().is_none() {
            draft.add_automatic_ips(&mut self)?;
        }
        fields
            .list("allowed_address_pairs", PAIRS_MAX)?
            .map(|pairs| self.set_pairs(pairs))
            .transpose()?;
        // These would let one project pose as another in a shared network.
        let has_new_pair = self.pairs.iter().any(|pair| !old.pairs.contains(pair));
        if has_chosen || has_new_pair || mac.is_some() || (old.port_security && !self.port_security) {
            let network = draft
                .get::<Network>(self.network)
                .ok_or_else(|| not_found(Kind::Network, self.network))?;
            caller.require_owner(
                &network.base,
                "choose addresses or disable port security in this network",
            )?;
        }
        self.set_groups(draft, fields.list("security_groups", GROUPS_MAX)?, is_new)?;
        let is_moved = (self.mac, &self.fixed_ips) != (old.mac, &old.fixed_ips);
        let is_forbidden = if self.router().is_some() { is_moved } else { self != old };
        if let Some(refusal) = self.service_use().filter(|_| is_forbidden) {
            return Err(refusal);
        }
        self.check()?;
        draft.put_port(self);
        Ok(())
    }

    fn delete(self, draft: &mut Draft, _: Caller<'_>) -> Result {
        self.service_use().map_or(Ok(()), Err)?;
        draft.remove_port(self.base.id);
        Ok(())
    }

    fn attributes(&self, _: &State, caller: Caller<'_>) -> Value {
        let (device_id, device_owner) = self.device_names();
        let pair = |pair: &Pair| json!({ "ip_address": pair.text, "mac_address": pair.allowed.mac });
        let mut document = json!({
            "network_id": self.network,
            "status": self.status(),
            "admin_state_up": self.up,
            "mac_address": self.mac,
            "fixed_ips": self.fixed_ips,
            "device_id": device_id,
            "device_owner": device_owner,
            "port_security_enabled": self.port_security,
            "security_groups": self.groups,
            "allowed_address_pairs": self.pairs.iter().map(pair).collect::<Value>(),
            "extra_dhcp_opts": [],
            "binding:vnic_type": "normal",
        });
        if caller.sees_all {
            document["binding:host_id"] = json!(self.host());
            document["binding:profile"] = json!({});
            (document["binding:vif_type"], document["binding:vif_details"]) = match self.binding() {
                Some(_) => (json!("tap"), json!({ "port_filter": self.port_security })),
                None => (json!("unbound"), json!({})),
            };
        }
        document
    }
}
