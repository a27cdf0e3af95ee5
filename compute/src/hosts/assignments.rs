//! Turns a host's assignments into the desired state that its agent gets.

use std::collections::BTreeMap;

use compute_protocol::bounds::{MACHINES_MAX, STATE_BYTES_MAX, VOLUMES_MAX};
use compute_protocol::{
    ACTIONS_FEATURE, Address, DEVICES_FEATURE, DiskFormat, Hardware, Image, Machine, Network, Operation, Port, State,
    TaggedDevice, Wanted,
};
use ledger::LedgerError;
use uuid::Uuid;

use crate::maintenance::Policy;
use crate::rows::{Assignment, DesiredState, OperationKind, Server, ShelveStage, Stored, encode, names, stored};
use crate::service::Compute;

/// VMs of one host.
pub(crate) const HERE_MAX: usize = 100_000;

impl Compute {
    /// What changed after `after`; `revision` is known to be complete.
    pub(super) async fn state(&self, host: &str, after: u64, revision: u64) -> Result<State, LedgerError> {
        let mut changed = Vec::new();
        for (name, record) in self.ledger.all(&names::here(host), HERE_MAX).await? {
            if let Some(id) = names::id_in(&name).filter(|_| record.version > after) {
                changed.push((id, stored::<Assignment>(&record)?));
            }
        }
        changed.sort_by_key(|(_, assignment)| assignment.version);
        let mut state = State {
            revision,
            ..State::default()
        };
        let (mut bytes, mut networks) = (0, BTreeMap::new());
        let (network, policy) = tokio::try_join!(self.network.current(), self.restart_policy())?;
        // What one entry wrote has one revision, and the next poll asks for what is behind it: so it is told whole.
        for entry in changed.chunk_by(|(_, one), (_, other)| one.version == other.version) {
            if bytes > STATE_BYTES_MAX / 2 || state.machines.len() + entry.len() > MACHINES_MAX {
                let last = state.machines.last().map_or(after, |machine| machine.revision);
                (state.more, state.revision) = (true, last.min(revision));
                break;
            }
            for (id, assignment) in entry {
                if let Some(mut machine) = self.machine(host, *id, assignment, &network, policy.row).await? {
                    let mut ports = network.ports_of(*id);
                    ports.retain(|port| {
                        port.binding()
                            .is_some_and(|binding| binding.host == host || binding.destination.as_deref() == Some(host))
                    });
                    machine.ports = ports.iter().copied().filter_map(nic).collect();
                    bytes += encode(&machine).len();
                    networks.extend(
                        ports
                            .first()
                            .and_then(|port| Some((port.network, network_for_0_2(&network, port)?))),
                    );
                    state.machines.push(machine);
                }
            }
        }
        state.networks = networks.into_values().collect();
        Ok(state)
    }

    /// A machine whole; none when it was removed a moment ago.
    async fn machine(
        &self,
        host: &str,
        id: Uuid,
        assignment: &Stored<Assignment>,
        network: &network::State,
        policy: Policy,
    ) -> Result<Option<Machine>, LedgerError> {
        if assignment.row.left {
            return self.departure(host, id, assignment).await.map(Some);
        }
        let Some(Stored { row: server, .. }) = self
            .server(id)
            .await?
            .filter(|server| server.row.is_on(host) || server.row.destination() == Some(host))
        else {
            return Ok(None);
        };
        // The row has changed since, and its own revision follows. One revision must never carry two desired states.
        if Assignment::of(&server) != Some(assignment.row) {
            return Ok(None);
        }
        if server.awaits_power_off() || server.leaves_shelved_copy() {
            return Ok(Some(leaving(id, assignment, Wanted::Evacuated)));
        }
        if server.shelve_stage() == Some(ShelveStage::Remove) {
            return Ok(Some(leaving(id, assignment, Wanted::Deleted)));
        }
        let Some(volumes) = self.volumes_for_host(&server, host) else {
            return Ok(None);
        };
        // An agent that was rolled back would refuse the whole message, with all its other VMs.
        if volumes.len() > VOLUMES_MAX && !self.supports(host, DEVICES_FEATURE).await? {
            return Ok(None);
        }
        let user_data = match server.user_data {
            true => self.ledger.record(&names::data(id)).await?,
            false => None,
        };
        let user_data = user_data.map(|data| String::from_utf8_lossy(&data.value).split_whitespace().collect());
        let image = match server.image.is_volume() {
            true => no_image(),
            false => self.image_for_host(server.root_image(), host),
        };
        let is_unrescuing = server.operation_kind() == Some(&OperationKind::Unrescue);
        let rescue = server.rescue.as_ref().filter(|_| !is_unrescuing);
        Ok(Some(Machine {
            rescue: rescue.map(|image| self.image_for_host(image, host)),
            operation: self.operation(&server, host),
            migration: server.migration_for(host),
            lease: policy.lease(&server),
            volumes,
            tagged: tagged(&server, network),
            ..machine(server, assignment.version, image, user_data)
        }))
    }

    /// The desired state for an assignment that is `left`. It has none of the server's data.
    pub(super) async fn departure(
        &self,
        host: &str,
        id: Uuid,
        assignment: &Stored<Assignment>,
    ) -> Result<Machine, LedgerError> {
        let wanted = match assignment.row.evacuated {
            false => Wanted::Deleted,
            true if self.supports(host, ACTIONS_FEATURE).await? => Wanted::Evacuated,
            // An older agent would ignore that, and leave its copy running.
            true => Wanted::Stopped,
        };
        Ok(leaving(id, assignment, wanted))
    }

    fn operation(&self, server: &Server, host: &str) -> Option<Operation> {
        use compute_protocol::OperationKind as Kind;
        let operation = server
            .operation
            .as_ref()
            .filter(|_| server.wish != DesiredState::Delete)?;
        Some(Operation {
            id: operation.id,
            requested_ms: operation.requested_ms,
            kind: match operation.kind {
                OperationKind::Snapshot { image } => Kind::Snapshot {
                    upload: self.snapshot_upload(image, host),
                },
                OperationKind::Rebuild { .. } => Kind::Rebuild,
                OperationKind::Shelve(ShelveStage::Upload) => Kind::Snapshot {
                    upload: self.snapshot_upload(server.shelf.as_ref()?.snapshot?, host),
                },
                OperationKind::Transfer(_) | OperationKind::Shelve(_) | OperationKind::Leave(_) => return None,
                OperationKind::Unshelve | OperationKind::Evacuate | OperationKind::Arrive { .. } => Kind::Evacuate,
                OperationKind::Resize => Kind::Resize,
                OperationKind::ConfirmResize => Kind::ConfirmResize,
                OperationKind::RevertResize => Kind::RevertResize,
                OperationKind::Rescue => Kind::Rescue,
                OperationKind::Unrescue => Kind::Unrescue,
            },
        })
    }
}

fn tagged(server: &Server, network: &network::State) -> Vec<TaggedDevice> {
    let device = |tag: Option<&String>, volume, mac| tag.cloned().map(|tag| TaggedDevice { tag, volume, mac });
    let nics = network.ports_of(server.id).into_iter();
    let nics = nics.map(|port| device(server.nic_tags.get(&port.base.id), None, Some(port.mac)));
    let volumes = server.volumes.iter();
    let volumes = volumes.map(|mapping| device(mapping.tag.as_ref(), Some(mapping.volume), None));
    nics.chain(volumes).flatten().collect()
}

fn nic(port: &network::rows::Port) -> Option<Port> {
    Some(Port {
        id: port.base.id,
        network: port.network,
        mac: port.mac,
        // Only release 0.2 uses it.
        address: Address::of(port.fixed_ips.first()?.ip_address).unwrap_or([0; 4].into()),
    })
}

/// An agent of release 0.2 gets no plan. Its VMs have one port each, and no router.
fn network_for_0_2(state: &network::State, port: &network::rows::Port) -> Option<Network> {
    let subnet: &network::rows::Subnet = state.get(port.fixed_ips.first()?.subnet_id)?;
    Some(Network {
        id: port.network,
        cidr: subnet.cidr.convert()?,
        dhcp: Address::of(subnet.dhcp?)?,
        gateway: None,
        mtu: state.get::<network::rows::Network>(port.network)?.mtu,
        name_servers: Vec::new(),
    })
}

fn machine(server: Server, revision: u64, image: Image, user_data: Option<String>) -> Machine {
    // The host gets the size that the VM should have after the operation.
    let flavor = match (server.operation_kind(), &server.resize) {
        (Some(OperationKind::Resize), Some(resize)) => &resize.new,
        (Some(OperationKind::RevertResize), Some(resize)) => &resize.old,
        _ => &server.flavor,
    };
    let (placement, zone) = (server.placement.as_ref(), server.host_zone().to_owned());
    let cold = server.pending_transfer().and_then(|transfer| transfer.cold.as_ref());
    let wish = server
        .pending_move()
        .or(cold)
        .map_or(server.wish, |_| DesiredState::Stop);
    let keys = server
        .key
        .map(|key| compute_protocol::keys::pack(&key.name, &key.public));
    Machine {
        id: server.id,
        revision,
        generation: placement.map_or(0, |placement| placement.generation),
        wanted: match wish {
            DesiredState::Run => Wanted::Running,
            DesiredState::Stop => Wanted::Stopped,
            DesiredState::Pause => Wanted::Paused,
            DesiredState::Suspend => Wanted::Suspended,
            DesiredState::Delete => Wanted::Deleted,
        },
        keeps_disk: placement.is_some_and(|placement| placement.has_run),
        left: false,
        reboots: server.reboots,
        project: server.project,
        name: server.name,
        hostname: server.hostname,
        zone,
        launch_index: server.index,
        reservation: server.reservation,
        flavor: flavor.name.to_string(),
        hardware: server.image.hardware,
        vcpus: flavor.vcpus,
        memory_mib: flavor.memory_mib,
        root_gib: flavor.disk_gib,
        ephemeral_gib: flavor.ephemeral_gib,
        swap_mib: flavor.swap_mib,
        tuning: flavor.tuning(),
        admin_password: server.admin_password,
        guest_password: server.guest_password,
        rescue: None,
        operation: None,
        migration: None,
        lease: None,
        image,
        keys: keys.unwrap_or_default(),
        user_data,
        metadata: server.metadata,
        ports: Vec::new(),
        volumes: Vec::new(),
        tagged: Vec::new(),
    }
}

/// A server that is on another host by now, is deleted, or must be powered off.
fn leaving(id: Uuid, assignment: &Stored<Assignment>, wanted: Wanted) -> Machine {
    Machine {
        id,
        revision: assignment.version,
        generation: assignment.row.generation,
        wanted,
        keeps_disk: assignment.row.evacuated,
        left: true,
        reboots: assignment.row.reboots,
        project: String::new(),
        name: String::new(),
        hostname: String::new(),
        zone: String::new(),
        launch_index: 0,
        reservation: String::new(),
        flavor: String::new(),
        hardware: Hardware::default(),
        vcpus: 0,
        memory_mib: 0,
        root_gib: 0,
        ephemeral_gib: 0,
        swap_mib: 0,
        tuning: Default::default(),
        admin_password: None,
        guest_password: None,
        rescue: None,
        operation: None,
        migration: None,
        lease: None,
        image: no_image(),
        keys: Vec::new(),
        user_data: None,
        metadata: BTreeMap::new(),
        ports: Vec::new(),
        volumes: Vec::new(),
        tagged: Vec::new(),
    }
}

fn no_image() -> Image {
    Image {
        id: Uuid::nil(),
        size: 0,
        digest: String::new(),
        disk_format: DiskFormat::Other,
        url: String::new(),
        ticket: String::new(),
        kernel: None,
        ramdisk: None,
        command_line: None,
    }
}
