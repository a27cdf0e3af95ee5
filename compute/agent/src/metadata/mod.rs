//! The metadata that a VM can read about itself, and the service at 169.254.169.254, which needs only this host's files.
//!
//! ```text
//! DATA/machines/ID/metadata.json    {"version": 1, the fields of compute_protocol::Machine}, without tickets or password
//! ```
//! Addresses and security groups come from the network plan.

mod documents;
mod network_data;
mod password;
mod paths;
mod server;

use std::io;

use compute_protocol::plan::{Plan, Port};
use compute_protocol::{Machine, Reboots, Wanted};

pub(crate) use documents::{Documents, OPENSTACK_VERSIONS, UserDataError};
pub(crate) use network_data::network_data;
pub(crate) use server::Listeners;

use crate::data_folder::{MachineFolder, load, save};

/// Saves a VM's description, unless only fields have changed that no document shows. Blocks.
pub(crate) fn publish(folder: &MachineFolder, mut machine: Machine) -> io::Result<()> {
    machine.image.ticket.clear();
    machine.image.url.clear();
    (machine.image.kernel, machine.image.ramdisk) = (None, None);
    let machine = Machine {
        revision: 0,
        generation: 0,
        wanted: Wanted::Running,
        keeps_disk: false,
        reboots: Reboots::default(),
        // As in Nova, only the config drive has it: every process in the guest can read the metadata service.
        admin_password: None,
        rescue: None,
        operation: None,
        migration: None,
        lease: None,
        volumes: Vec::new(),
        ..machine
    };
    match load::<Machine>(&folder.metadata()) {
        Ok(Some(saved)) if saved == machine => Ok(()),
        _ => save(&folder.metadata(), &machine),
    }
}

/// The VM's ports in the order of its NICs.
fn ports<'a>(machine: &Machine, plan: &'a Plan) -> impl Iterator<Item = &'a Port> {
    let nics = machine.ports.iter();
    nics.filter_map(|nic| {
        plan.ports
            .iter()
            .find(|port| (port.id, port.machine) == (nic.id, machine.id))
    })
}
