//! The agent that runs on each host and brings its VMs to the desired state that the compute service sends.
//!
//! Knows: libvirt, disks, networks and files of one host. Must not know: the cluster's records, its secret, a user's token,
//! another host's VMs beyond their addresses. The agent listens only inside its VMs' networks, for metadata requests.
//!
//! ```text
//! compute service  <--- polls, reports ---  agent  --->  one task for each VM:
//!                                                          observe -> reconcile::next -> one step -> repeat
//!                                                             |           |              |
//!                                                          driver     images          networks
//! ```
//! Invariants, each enforced in one place:
//!
//! - A domain starts only after the compute service accepted `starting` for its generation (`machine::start`).
//! - A NIC's link is down until its tap is behind the port's filter (`machine::nics`).
//! - A disk is removed only if the VM's row says `deleted`, or by an operation, which runs once (`reconcile`).
//! - If the agent or libvirtd is killed at any point, the agent compares actual with desired state and continues (`reconcile`,
//!   `data_folder`).
//!
//! A migration receives a paused domain with its links up, and replaces obsolete disks, by the rules of `reconcile::migration`.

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
mod holds;
pub mod images;
pub mod join;
pub mod lease;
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
mod serial;
mod statistics;
mod vm_history;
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
