//! The agent on a host: it makes the host's machines be what the compute service wants.
//!
//! Knows: libvirt, disks, networks and files of one host. Must not know: the cluster's records, its secret, a user's token,
//! another host's VMs beyond their addresses. It listens only inside its VMs' networks, for metadata requests.
//!
//! ```text
//! compute service  <--- polls, reports ---  agent  --->  machine, one task each:
//!                                                          look -> reconcile::next -> one step -> look again
//!                                                             |           |              |
//!                                                          driver     images          networks
//! ```
//! The rules that never bend, each kept in one place:
//!
//! - A domain starts only after the compute service accepted `starting` for its generation (`machine::start`).
//! - A NIC's link is down until its tap is behind the port's filter (`machine::nics`).
//! - A disk is removed only for a row that says `deleted`, or by an operation, which happens once (`reconcile`).
//! - After a kill of the agent or of libvirtd at any moment it compares and goes on (`reconcile`, `data_folder`).

pub mod agent;
pub mod capacity;
pub mod compute_client;
pub mod config;
mod config_drive;
pub mod console;
pub mod data_folder;
pub mod disks;
pub mod driver;
pub mod ending;
pub mod folder_mark;
mod free_space;
pub mod images;
pub mod join;
pub mod libvirtd;
mod machine;
mod metadata;
pub mod networks;
pub mod own_session;
pub mod pid_lock;
mod qemu_img;
pub mod reconcile;
pub mod relay;
pub mod relays;
#[cfg(test)]
mod released;
mod statistics;
mod vnc;
#[cfg(test)]
#[path = "../tests/compute_service/wishes.rs"]
mod wishes;

/// Runs work that waits for disks, programs or libvirt where it holds up nobody.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // Only a runtime that ends cancels such work, and then nobody looks at the result.
            Err(_) => std::future::pending().await,
        },
    }
}
