//! What the compute service does with networks: it connects, moves and disconnects servers.

use std::collections::BTreeSet;
use std::net::IpAddr;

use compute_protocol::IpCidr;
use compute_protocol::bounds::PORTS_MAX;
use compute_protocol::plan::IPV6_FEATURE;
use openstack::Refusal;
use serde_json::json;
use uuid::Uuid;

use crate::addresses::{WantedIp, offset};
use crate::draft::Draft;
use crate::errors::{Result, in_use, not_found};
use crate::resources::{Caller, check_text, tags};
use crate::rows::{Base, Binding, Device, FloatingIp, Gateway, Group, Key, Kind, Network, Pool, Port, Router, Subnet};
use crate::state::State;

/// The name of the network, subnet and router that a project gets automatically.
pub(crate) const PRIVATE: &str = "private";
/// Its subnet is the first of these /16 that the external network does not use.
pub(crate) const PRIVATE_RANGES: [[u8; 4]; 3] = [[10, 0, 0, 0], [172, 31, 0, 0], [192, 168, 0, 0]];

/// A NIC that a user asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nic {
    /// In the project's only network, which is created if there is none.
    Auto,
    /// In this network, perhaps with this address.
    Network(Uuid, Option<IpAddr>),
    /// In this subnet.
    Subnet(Uuid),
    /// An existing port.
    Port(Uuid),
}

/// What EC2 can say about a new server's first port.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PortOptions {
    /// Its name.
    pub name: String,
    /// Its tags.
    pub tags: BTreeSet<String>,
    /// Its description.
    pub description: String,
    /// It gets a floating IP of the default external network.
    pub has_floating_ip: bool,
}

/// NICs that a project may use, ready for one server or several.
pub struct Attachment {
    project: String,
    nics: Vec<(Network, Nic)>,
    /// Empty for the default.
    groups: BTreeSet<Uuid>,
    /// The features that a host needs for them.
    pub needs: BTreeSet<String>,
}

/// DHCP and the network's DNS know a server without its domain.
fn first_label(hostname: &str) -> &str {
    hostname.split('.').next().unwrap_or(hostname)
}

impl State {
    /// A server's ports, in the order of its NICs.
    pub fn ports_of(&self, server: Uuid) -> Vec<&Port> {
        let mut ports: Vec<&Port> = self.using(server).collect();
        ports.sort_by_key(|port| port.binding().map(|binding| binding.position));
        ports
    }

    /// The security groups of a server's ports.
    pub fn groups_of(&self, server: Uuid) -> Vec<&Group> {
        let ids: BTreeSet<&Uuid> = self.using::<Port>(server).flat_map(|port| &port.groups).collect();
        ids.into_iter().filter_map(|id| self.get(*id)).collect()
    }

    /// The external network that automatic networks are routed to.
    pub fn public_network(&self) -> Option<Uuid> {
        let external = self
            .find::<Network>(Key::Public)
            .filter(|network| network.external && !network.is_overlay());
        let public = external.filter(|network| network.is_default || network.base.name == "public");
        public
            .max_by_key(|network| network.is_default)
            .map(|network| network.base.id)
    }

    /// The networks that a request without one can mean.
    pub(crate) fn automatic_networks(&self, project: &str) -> Vec<&Network> {
        let own = self.find::<Network>(Key::Project(project.to_owned()));
        let own: Vec<_> = own.filter(|network| !network.external).collect();
        // Without an external network, a new private one would be cut off.
        match own.is_empty() && self.public_network().is_none() {
            true => self
                .find::<Network>(Key::Public)
                .filter(|network| network.shared)
                .collect(),
            false => own,
        }
    }

    fn group_by_name_or_id(&self, project: &str, text: &str) -> Result<Uuid> {
        if let Some(group) = text.parse().ok().and_then(|id| self.own::<Group>(project, id)) {
            return Ok(group.base.id);
        }
        let groups = self.find::<Group>(Key::Project(project.to_owned()));
        let mut found = groups.filter(|group| group.base.name == text);
        match (found.next(), found.next()) {
            (Some(group), None) => Ok(group.base.id),
            (None, _) => Err(Refusal::NotFound(format!("Security group {text} not found."))),
            _ => Err(Refusal::Conflict(format!(
                "Several security groups are named {text}; use an id."
            ))),
        }
    }
}

impl Draft {
    /// Checks the NICs and security groups that a request names for servers of a project.
    pub fn prepare(&mut self, project: &str, is_admin: bool, nics: &[Nic], groups: &[String]) -> Result<Attachment> {
        if !matches!(nics, [] | [Nic::Auto | Nic::Network(_, None)]) {
            self.require_upgraded()?;
        }
        self.default_group(project);
        let mut attachment = Attachment {
            project: project.to_owned(),
            nics: Vec::new(),
            groups: groups
                .iter()
                .map(|group| self.group_by_name_or_id(project, group))
                .collect::<Result<_>>()?,
            needs: BTreeSet::new(),
        };
        let caller = Caller {
            project: Some(project),
            is_admin,
            sees_all: false,
        };
        for nic in nics {
            let id = match *nic {
                Nic::Auto => self.auto_network(project)?,
                Nic::Network(id, _) => id,
                Nic::Subnet(id) => caller.get::<Subnet>(self, id)?.network,
                Nic::Port(id) => {
                    let port = self.free_port(project, id)?;
                    attachment.needs.extend(self.port_needs(&port));
                    port.network
                }
            };
            let network = match nic {
                Nic::Port(_) => self
                    .get::<Network>(id)
                    .cloned()
                    .ok_or_else(|| not_found(Kind::Network, id))?,
                _ => caller.network_for_port(self, id)?,
            };
            if matches!(nic, Nic::Network(_, Some(_))) {
                caller.require_owner(&network.base, "choose a fixed IP in this network")?;
            }
            if !self.has::<Subnet>(Key::Uses(id)) {
                return Err(Refusal::BadRequest(format!(
                    "Network {id} needs a subnet before servers can use it."
                )));
            }
            attachment.needs.extend(self.network_needs(id));
            let has_ipv6 = match *nic {
                Nic::Port(_) => false,
                _ if self.using(id).any(Subnet::is_automatic) => true,
                Nic::Network(_, Some(address)) => address.is_ipv6(),
                Nic::Subnet(id) => self.get(id).is_some_and(Subnet::is_ipv6),
                _ => self.using(id).any(Subnet::is_ipv6),
            };
            attachment.needs.extend(has_ipv6.then(|| IPV6_FEATURE.to_owned()));
            attachment.nics.push((network, *nic));
        }
        Ok(attachment)
    }

    /// Gives a server these NICs after its present ones.
    pub fn attach(&mut self, attachment: &Attachment, server: Uuid, hostname: &str, host: &str) -> Result {
        let present = self.ports_of(server);
        if present.len() + attachment.nics.len() > PORTS_MAX {
            return Err(Refusal::BadRequest(format!(
                "A server can have at most {PORTS_MAX} network interfaces."
            )));
        }
        let first = present
            .last()
            .and_then(|port| port.binding())
            .map_or(0, |last| last.position + 1);
        for (position, (network, nic)) in (first..).zip(&attachment.nics) {
            let mut port = match *nic {
                Nic::Port(id) => self.free_port(&attachment.project, id)?,
                Nic::Network(_, address) => self.server_port(attachment, network, None, address)?,
                Nic::Subnet(id) => self.server_port(attachment, network, Some(id), None)?,
                Nic::Auto => self.server_port(attachment, network, None, None)?,
            };
            port.device = Device::Server(Binding {
                destination: None,
                server,
                hostname: first_label(hostname).to_owned(),
                host: host.to_owned(),
                position,
                preserve: matches!(nic, Nic::Port(_)),
            });
            port.check()?;
            self.put_port(port);
        }
        Ok(())
    }

    /// Tags the first port of a new server, and gives it a floating IP that ends with it.
    pub fn equip_first_port(&mut self, server: Uuid, options: &PortOptions) -> Result {
        let Some(mut port) = self.ports_of(server).first().copied().cloned() else {
            return Ok(());
        };
        let (id, project) = (port.base.id, port.base.project.clone());
        if !(options.name.is_empty() && options.tags.is_empty() && options.description.is_empty()) {
            check_text("name", &options.name)?;
            port.base.name.clone_from(&options.name);
            check_text("description", &options.description)?;
            (port.base.tags, port.base.description) = (tags(options.tags.clone())?, options.description.clone());
            self.put_port(port);
        }
        if options.has_floating_ip {
            let missing = || Refusal::BadRequest("The cluster has no default external network for a public IP.".into());
            let attributes =
                json!({ "floating_network_id": self.public_network().ok_or_else(missing)?, "port_id": id });
            let created = self.create(&project, Kind::FloatingIp, &attributes)?;
            if let Some(ip) = self.get::<FloatingIp>(created).cloned() {
                self.put(FloatingIp {
                    is_automatic: true,
                    ..ip
                });
            }
        }
        Ok(())
    }

    fn server_port(
        &mut self,
        attachment: &Attachment,
        network: &Network,
        subnet_id: Option<Uuid>,
        ip_address: Option<IpAddr>,
    ) -> Result<Port> {
        let default = BTreeSet::from([self.default_group(&attachment.project)]);
        let mut port = self.new_port(self.base(&attachment.project, ""), network.base.id);
        port.fixed_ips = match (subnet_id, ip_address) {
            (None, None) => self.default_ips(&port)?,
            _ => vec![self.choose_ip(
                &port.base.project,
                port.network,
                WantedIp { subnet_id, ip_address },
                &[],
                Some(port.mac),
            )?],
        };
        self.add_automatic_ips(&mut port)?;
        port.port_security = network.port_security;
        // Clients name `default` even if their user named no group.
        if !attachment.groups.is_empty() && attachment.groups != default {
            port.groups.clone_from(&attachment.groups);
        } else if port.port_security {
            port.groups = default;
        }
        Ok(port)
    }

    pub(crate) fn free_port(&self, project: &str, id: Uuid) -> Result<Port> {
        let port = self.get::<Port>(id).filter(|port| port.base.project == project);
        let port = port.ok_or_else(|| not_found(Kind::Port, id))?;
        match &port.device {
            Device::Free { id, .. } if id.is_empty() => Ok(port.clone()),
            _ => Err(in_use(Kind::Port, id, "it belongs to another device")),
        }
    }

    /// Takes a port from its server, and deletes it unless the user created it.
    pub fn detach(&mut self, id: Uuid) {
        match self
            .get::<Port>(id)
            .filter(|port| port.binding().is_some_and(|binding| binding.preserve))
        {
            Some(port) => self.put_port(Port {
                device: Device::NONE,
                ..port.clone()
            }),
            None => self.remove_port(id),
        }
    }

    /// Moves a server's ports to another host, or detaches them if the server is gone.
    pub fn move_server(&mut self, server: Uuid, host: Option<&str>) {
        for mut port in self.using::<Port>(server).cloned().collect::<Vec<_>>() {
            if let (Device::Server(binding), Some(host)) = (&mut port.device, host) {
                (binding.host, binding.destination) = (host.to_owned(), None);
                self.put_port(port);
            } else {
                self.detach(port.base.id);
            }
        }
    }

    /// Lets a second host prepare a server's networks. The ports' status does not change.
    pub fn set_destination(&mut self, server: Uuid, host: Option<&str>) {
        for mut port in self.using::<Port>(server).cloned().collect::<Vec<_>>() {
            if let Device::Server(binding) = &mut port.device {
                binding.destination = host.map(str::to_owned);
                self.put(port);
            }
        }
    }

    /// Changes the name that DHCP and DNS have for a server.
    pub fn rename_server(&mut self, server: Uuid, hostname: &str) {
        for mut port in self.using::<Port>(server).cloned().collect::<Vec<_>>() {
            if let Device::Server(binding) = &mut port.device {
                first_label(hostname).clone_into(&mut binding.hostname);
                self.put_port(port);
            }
        }
    }

    /// Adds a security group to all ports of a server, or removes it.
    pub fn set_server_group(&mut self, project: &str, server: Uuid, name: &str, is_member: bool) -> Result {
        let group = self.group_by_name_or_id(project, name)?;
        let ports: Vec<Port> = self.using(server).cloned().collect();
        if ports.is_empty() {
            return Err(Refusal::BadRequest(format!(
                "Instance {server} has no ports, so it has no security groups."
            )));
        }
        if !is_member && !ports.iter().any(|port| port.groups.contains(&group)) {
            return Err(Refusal::NotFound(format!(
                "Security group {name} is not associated with instance {server}."
            )));
        }
        for mut port in ports {
            port.groups.remove(&group);
            port.groups.extend(is_member.then_some(group));
            port.check()?;
            self.put_port(port);
        }
        Ok(())
    }

    pub(crate) fn auto_network(&mut self, project: &str) -> Result<Uuid> {
        let public = self.public_network();
        match self.automatic_networks(project)[..] {
            [] => {}
            [only] => return Ok(only.base.id),
            _ => {
                return Err(Refusal::Conflict(
                    "The project can use several networks; name one with --network.".into(),
                ));
            }
        }
        let used: Vec<IpCidr> = public
            .iter()
            .flat_map(|id| self.subnets(*id))
            .map(|subnet| subnet.cidr)
            .collect();
        let mut ranges = PRIVATE_RANGES
            .into_iter()
            .filter_map(|first| IpCidr::around(first.into(), 16));
        let cidr = ranges
            .find(|range| !used.iter().any(|used| used.overlaps(*range)))
            .ok_or_else(|| {
                Refusal::Conflict("The external network uses all default ranges; create a network and name it.".into())
            })?;
        let [network, subnet] = [(); 2].map(|()| ledger::random_id(self.rng.as_ref()));
        let subnet = self.add_private_network(project, network, subnet, cidr);
        if let Some(network) = public {
            let router = Router {
                base: self.base(project, PRIVATE),
                up: true,
                gateway: Some(Gateway { network, snat: true }),
                routes: Vec::new(),
            };
            self.put(router.clone());
            self.connect_subnet(&router, &subnet)?;
        }
        Ok(network)
    }

    /// The only kind of network that release 0.2 knows: the first address is the gateway's, the second the DHCP server's.
    pub(crate) fn add_private_network(&mut self, project: &str, network: Uuid, subnet: Uuid, cidr: IpCidr) -> Subnet {
        self.default_group(project);
        self.put(Network::new(
            Base {
                id: network,
                ..self.base(project, PRIVATE)
            },
            self.free_segment(network),
        ));
        let hosts = Pool::hosts(cidr);
        let subnet = Subnet {
            base: Base {
                id: subnet,
                ..self.base(project, PRIVATE)
            },
            network,
            cidr,
            gateway: Some(hosts.start),
            pools: hosts.without(hosts.start),
            dhcp: Some(offset(hosts.start, 1)),
            name_servers: Vec::new(),
            routes: Vec::new(),
            address_mode: None,
            ra_mode: None,
        };
        self.put_subnet(subnet.clone());
        subnet
    }
}
