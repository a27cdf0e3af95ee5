//! Creates VMs. One log entry writes their rows, list entries and addresses, the project's counters and the hosts' allocations.
//!
//! Hosts are chosen from data that may be slightly stale, so the entry states each host's capacity limit. If other requests have
//! used the capacity meanwhile, the whole entry is rejected and hosts are chosen again, so no host exceeds its limit. A VM that
//! fits on no host is still created, in the state ERROR with the reason: its user sees it, and it counts against the quota until
//! it is deleted.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::ops::ControlFlow::{Break, Continue};

use compute_protocol::Reboots;
use ledger::retry_from;
use network::{Nic, PortOptions};
use openstack::Refusal;
use store::RecordCondition;
use uuid::Uuid;

use super::Origin;
use super::interfaces::for_nova;
use crate::entry::{Entry, Obstacle, Uncommitted};
use crate::flavor::Flavor;
use crate::history;
use crate::hostname;
use crate::quota::Quota;
use crate::report::fail;
use crate::rows::names::{self, Resource};
use crate::rows::{
    Actions, DesiredState, Ec2Settings, Event, Image, Key, Keypair, Placement, Scheduling, Server, Stored, Surveyed,
    Verb,
};
use crate::schedule::{Amount, HostView, NoHost, Request, Requirements};
use crate::service::Compute;
use crate::state::{PowerState, TaskState, VmState};
use crate::volumes::{BlockDevice, Reserved, need_devices_feature};

/// Servers that one request can create.
pub const COUNT_MAX: usize = 100;

/// What a user wants, checked as far as it can be without asking anybody.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Order {
    pub(crate) name: String,
    pub(crate) description: Option<String>,
    pub(crate) hostname: Option<String>,
    pub(crate) access_ipv4: Option<Ipv4Addr>,
    pub(crate) access_ipv6: Option<Ipv6Addr>,
    pub(crate) admin_password: Option<String>,
    pub(crate) auto_disk_config: bool,
    pub(crate) flavor: Flavor,
    pub(crate) key: Option<String>,
    /// From a backup. Its key pair need not exist.
    pub(crate) restored_key: Option<Key>,
    pub(crate) metadata: BTreeMap<String, String>,
    pub(crate) tags: Vec<String>,
    pub(crate) user_data: Option<String>,
    pub(crate) zone: Option<String>,
    pub(crate) scheduling: Scheduling,
    pub(crate) nics: Vec<Nic>,
    /// The device tags of the first NICs.
    pub(crate) nic_tags: Vec<Option<String>>,
    pub(crate) first_port: PortOptions,
    pub(crate) volumes: Vec<BlockDevice>,
    /// Names or ids of security groups.
    pub(crate) groups: Vec<String>,
    /// The caller may connect to external networks.
    pub(crate) by_admin: bool,
    /// At least so many machines, and at most so many if the quota allows it.
    pub(crate) count: (usize, usize),
    /// Set for RunInstances, whose servers all have a host and the same name, or their id for a name if that is empty.
    pub(crate) ec2: Option<Ec2Settings>,
}

impl Order {
    /// With a client token, a repeated order has the same ids.
    pub(crate) fn token_id(&self, project: &str, index: usize) -> Option<Uuid> {
        Some(self.ec2.as_ref()?.token.as_ref()?.id("server", project, index))
    }
}

/// What all machines of one order have in common.
struct Batch<'a> {
    order: &'a Order,
    quota: &'a Quota,
    image: &'a Image,
    key: Option<Key>,
    /// The volumes of each server, if the order has any.
    reserved: Vec<Reserved>,
    reservation: String,
    origin: &'a Origin,
    count: usize,
    now_ms: u64,
    timeline: u64,
}

impl Compute {
    /// Makes what was ordered; answers the machines, of which some may be in the state ERROR.
    pub(crate) async fn create(
        &self,
        order: &Order,
        image: &Image,
        origin: &Origin,
        quota: &Quota,
    ) -> Result<Vec<Server>, Refusal> {
        let mut batch = Batch {
            order,
            quota,
            image,
            key: self
                .key(order.key.as_deref(), origin)
                .await?
                .or_else(|| order.restored_key.clone()),
            reservation: format!("r-{:08x}", self.ledger.rng.u64() & 0xFFFF_FFFF),
            origin,
            count: order.count.1,
            reserved: Vec::new(),
            now_ms: self.ledger.now_ms(),
            timeline: self.ledger.timeline().await?,
        };
        if !order.volumes.is_empty() {
            // A dry run finds most refusals before any volume is created.
            self.plan(&mut batch).await?;
            batch.reserved = self.reserve_for_order(order, batch.count, origin).await?;
            batch.count = batch.reserved.len();
        }
        let created = self.commit_batch(&mut batch).await;
        let unused = batch.reserved.get(created.as_ref().map_or(0, Vec::len)..);
        self.cancel_reservations(unused.unwrap_or_default()).await;
        created
    }

    async fn commit_batch(&self, batch: &mut Batch<'_>) -> Result<Vec<Server>, Refusal> {
        retry_from(
            batch,
            || Refusal::Unavailable,
            |batch| async move {
                let (servers, entry) = self.plan(batch).await?;
                match self.commit(entry).await {
                    Ok(()) => return Ok(Break(servers)),
                    Err(Uncommitted::Obstacle(Obstacle::Quota(resource))) => {
                        batch.count = self.within_quota(batch, resource).await?;
                    }
                    Err(Uncommitted::Obstacle(Obstacle::Room(_) | Obstacle::Overtaken)) => {
                        if let Some(first) = batch.order.token_id(&batch.origin.project, 0)
                            && self.live_or_deleted(first).await?.is_some()
                        {
                            return Err(Refusal::Conflict("Another request has used this client token.".into()));
                        }
                    }
                    Err(Uncommitted::TooLarge) if batch.order.ec2.is_some() && batch.count > batch.order.count.0 => {
                        batch.count = (batch.count / 2).max(batch.order.count.0);
                    }
                    Err(Uncommitted::TooLarge) => {
                        return Err(Refusal::BadRequest(format!(
                            "{} servers with these interfaces, user data and metadata do not fit into one request: ask \
                         for fewer at once.",
                            batch.count
                        )));
                    }
                    Err(Uncommitted::Failed(error)) => return Err(error.into()),
                }
                Ok(Continue(batch))
            },
        )
        .await
    }

    pub(crate) async fn key(&self, name: Option<&str>, origin: &Origin) -> Result<Option<Key>, Refusal> {
        let Some(name) = name else {
            return Ok(None);
        };
        // Key pairs have plain names; another one would not even fit into a record's.
        let found: Option<Stored<Keypair>> = match name.is_ascii() {
            true => self.ledger.get(&names::key(&origin.user, name)).await?,
            false => None,
        };
        let Some(Stored { row, .. }) = found else {
            return Err(Refusal::BadRequest(format!(
                "Invalid key_name provided: there is no key pair {name}."
            )));
        };
        Ok(Some(Key {
            name: row.name,
            public: row.public,
        }))
    }

    /// Chooses hosts and addresses, and writes down what that changes.
    async fn plan(&self, batch: &mut Batch<'_>) -> Result<(Vec<Server>, Entry), Refusal> {
        let Order {
            nics, groups, by_admin, ..
        } = batch.order;
        let mut transaction = self.network.begin().await?;
        let draft = &mut transaction.draft;
        let attachment = draft
            .prepare(&batch.origin.project, *by_admin, nics, groups)
            .map_err(unknown_as_invalid)?;
        // Addresses are allocated before the shard counts, so a range is first cut to what the quotas allow.
        let least = batch.order.count.0;
        if batch.count > least {
            let ports = self.network.ports_left(draft, &batch.origin.project).await?;
            let servers = self
                .within_quota(batch, Resource::Instances)
                .await
                .or_else(|refusal| match refusal {
                    Refusal::Forbidden(_) => Ok(least),
                    other => Err(other),
                })?;
            batch.count = servers.min(ports.checked_div(nics.len()).unwrap_or(servers)).max(least);
        }
        let (order, image) = (batch.order, batch.image);
        let mut request = Request {
            required: Requirements::of(
                &order.flavor,
                image,
                order.admin_password.is_some(),
                attachment.needs.clone(),
            ),
            zone: order.zone.as_deref(),
            ..Request::new(&batch.origin.project, &order.flavor, Amount::of(&order.flavor, image))
        };
        request.required.volumes = !order.volumes.is_empty();
        request.required.devices = order.nic_tags.iter().any(Option::is_some)
            || need_devices_feature(order.volumes.iter().map(|volume| &volume.tag));
        let (mut hosts, basis) = self
            .prepare_placement(&mut request, &order.scheduling, None, draft)
            .await?;
        if order.scheduling.group.is_some() {
            batch.count = batch.count.min(basis.members_left(batch.quota, least)?);
        }
        let mut places: Vec<_> = (0..batch.count).map(|_| self.place(&mut request, &mut hosts)).collect();
        if order.ec2.is_some() {
            batch.count = places.iter().take_while(|place| place.is_ok()).count();
            if let Some(Err(no_host)) = places.drain(batch.count..).next().filter(|_| batch.count < least) {
                let refusal = Refusal::Conflict(match batch.count {
                    0 => no_host.to_string(),
                    some => format!("The hosts have capacity for only {some} of the {least} instances."),
                });
                return Err(Refusal::Typed("NoValidHost".into(), Box::new(refusal)));
            }
        }
        let has_ports = !nics.is_empty() && places.iter().any(Result::is_ok);
        let mut entry = Entry::default();
        basis.guard(&mut entry);
        let mut servers = Vec::with_capacity(places.len());
        for (index, place) in places.into_iter().enumerate() {
            let reserved = batch.reserved.get(index);
            let token_id = order.token_id(&batch.origin.project, index);
            let id = reserved
                .map(|reserved| reserved.server)
                .or(token_id)
                .unwrap_or_else(|| self.ledger.new_id());
            if token_id.is_some() {
                entry.check(history::deleted(id), RecordCondition::Absent);
            }
            let mut server = batch.server(id, index, &place);
            if let Some(reserved) = reserved {
                reserved.add_to(&mut server, &mut entry);
            }
            let host = server.placement.as_ref().map(|placement| placement.host.as_str());
            if let Some(host) = host {
                draft
                    .attach(&attachment, server.id, &server.hostname, host)
                    .map_err(unknown_as_invalid)?;
                draft
                    .equip_first_port(server.id, &order.first_port)
                    .map_err(unknown_as_invalid)?;
                server.cards = draft.cards(server.id);
                let ports = draft.ports_of(server.id).into_iter().zip(&order.nic_tags);
                server.nic_tags = ports
                    .filter_map(|(port, tag)| Some((port.base.id, tag.clone()?)))
                    .collect();
            }
            let most = place.map(|host| host.most).unwrap_or_default();
            let actions = batch.actions(&server, self.ledger.now_ms());
            let user_data = batch.order.user_data.as_deref();
            entry.add_server(&server, user_data, &actions, batch.quota, most);
            servers.push(server);
        }
        if has_ports {
            self.network.check(draft).await.map_err(for_nova)?;
            entry.network = Some(transaction);
        }
        Ok((servers, entry))
    }

    /// How many machines the project may still have, if that is enough.
    async fn within_quota(&self, batch: &Batch<'_>, full: Resource) -> Result<usize, Refusal> {
        let flavor = &batch.order.flavor;
        let mut allowed = batch.count;
        let mut told = String::new();
        for (resource, each) in [
            (Resource::Instances, 1),
            (Resource::Cores, u64::from(flavor.vcpus)),
            (Resource::Ram, flavor.memory_mib),
        ] {
            let used = self.ledger.count(&names::used(&batch.origin.project, resource)).await?;
            let most = batch.quota.of(resource);
            let room = most.saturating_sub(used) / each;
            allowed = allowed.min(usize::try_from(room).unwrap_or(usize::MAX));
            if resource == full {
                let wanted = each * u64::try_from(batch.order.count.0).unwrap_or(u64::MAX);
                told = format!(
                    "Quota exceeded for {}: Requested {wanted}, but already used {used} of {most} {}",
                    resource.name(),
                    resource.name()
                );
            }
        }
        if allowed == 0 || allowed < batch.order.count.0 {
            return Err(Refusal::Forbidden(told));
        }
        Ok(allowed)
    }
}

impl Batch<'_> {
    fn server(&self, id: Uuid, index: usize, place: &Result<HostView, NoHost>) -> Server {
        let order = self.order;
        let label = order.hostname.clone().or_else(|| hostname::label(&order.name));
        let (mut name, mut hostname) = match label {
            None if self.count > 1 => (format!("{}-{}", order.name, index + 1), format!("server-{id}")),
            None => (order.name.clone(), format!("server-{id}")),
            Some(label) if self.count > 1 => (
                format!("{}-{}", order.name, index + 1),
                hostname::numbered(&label, index + 1),
            ),
            Some(label) => (order.name.clone(), label),
        };
        if order.ec2.is_some() {
            name.clone_from(&order.name);
            if name.is_empty() {
                name = format!("i-{}", id.simple());
                hostname.clone_from(&name);
            }
        }
        let mut server = Server {
            id,
            project: self.origin.project.clone(),
            user: self.origin.user.clone(),
            name,
            hostname,
            description: order.description.clone(),
            reservation: self.reservation.clone(),
            index: u32::try_from(index).unwrap_or(u32::MAX),
            created_ms: self.now_ms,
            updated_ms: self.now_ms,
            launched_ms: None,
            state: VmState::Building,
            task: Some(TaskState::Spawning),
            power: PowerState::Unknown,
            fault: None,
            flavor: order.flavor.clone(),
            image: self.image.clone(),
            key: self.key.clone(),
            metadata: order.metadata.clone(),
            tags: order.tags.clone(),
            user_data: order.user_data.is_some(),
            zone: order.zone.clone(),
            scheduling: order.scheduling.clone(),
            cards: Vec::new(),
            placement: place.as_ref().ok().map(|host| first_placement(host.name.clone())),
            wish: DesiredState::Run,
            reboots: Reboots::default(),
            operation: None,
            resize: None,
            rescue: None,
            migration: None,
            copies: Vec::new(),
            shelf: None,
            confirmed_lease: None,
            volumes: Vec::new(),
            nic_tags: BTreeMap::new(),
            waiting: None,
            has_stale_caches: false,
            surveyed: (self.timeline != 0).then(|| Surveyed::created_in(self.timeline)),
            lock: None,
            access_ipv4: order.access_ipv4,
            access_ipv6: order.access_ipv6,
            admin_password: order.admin_password.clone(),
            guest_password: None,
            auto_disk_config: order.auto_disk_config,
            ec2: order.ec2.clone().unwrap_or_default(),
            resized_ms: None,
            deleted_ms: None,
        };
        match place {
            Ok(host) => server.scheduling.set_host_zone(host.zone()),
            Err(no_host) => {
                fail(&mut server, no_host.to_string(), self.now_ms);
                no_host.explain(&mut server);
            }
        }
        server
    }

    /// The creation, with the time that it took until now.
    fn actions(&self, server: &Server, now_ms: u64) -> Actions {
        let mut creation = self.origin.action(Verb::Create);
        let fault = server.fault.as_ref();
        creation.events.push(Event {
            name: "conductor_schedule".to_owned(),
            host: server
                .placement
                .as_ref()
                .map_or_else(String::new, |placement| placement.host.clone()),
            began_ms: self.origin.began_ms,
            ended_ms: now_ms,
            error: fault.map(|fault| fault.message.clone()),
        });
        creation.updated_ms = now_ms;
        (creation.ended, creation.failed) = (fault.is_some(), fault.is_some());
        let mut actions = Actions::default();
        actions.begin(creation);
        actions
    }
}

/// For a new server, Nova answers 400 when a network, port or group does not exist or a fixed IP is taken.
fn unknown_as_invalid(refusal: Refusal) -> Refusal {
    let is_taken = matches!(&refusal, Refusal::Typed(name, _) if name == "IpAddressAlreadyAllocated");
    match is_taken || refusal.status() == http::StatusCode::NOT_FOUND {
        true => Refusal::BadRequest(refusal.to_string()),
        false => refusal,
    }
}

fn first_placement(host: String) -> Placement {
    Placement {
        host,
        generation: 1,
        started: false,
        has_run: false,
        failures: 0,
    }
}
