//! Networks, routers, floating IPs, security groups and load balancers: their APIs, and each host's plan.
//!
//! Knows: Neutron's resources and rules, address allocation, and what a host needs for its VMs. Must not know: bridges and
//! packet filters (`datapath` does), scheduling, the life of a VM, disks, Raft.
//!
//! ```text
//! client --> api --> resources --+                                  +--> plan --> hosts --> agent
//!                                +--> Draft --> journal --> State --+
//! compute service --> servers ---+              (one log entry)     +--> api: show, list
//! ```
//! Each process keeps all network records in memory as an immutable [`State`]. An operation is a plain function on a
//! [`Draft`] of the next state, and is committed only if no other was committed first. So rules that span many records,
//! such as quotas and "in use", need no locks or counters, and no request leaves anything half made.

mod addresses;
mod api;
mod balancers;
mod draft;
mod errors;
mod hosting;
mod hosts;
mod internal_ports;
mod journal;
mod leftovers;
mod legacy;
mod member;
mod plan;
mod quota;
mod reservations;
mod resources;
pub mod rows;
mod servers;
mod service;
pub mod shared;
mod state;
#[cfg(test)]
mod tests;
mod trusted_proxies;
mod virtual_ips;

pub use api::ROUTES;
pub use balancers::{BALANCER_ROUTES, Balancing};
pub use draft::Draft;
pub use leftovers::Owned;
pub use legacy::Card;
pub use rows::HostStatus;
pub use servers::{Attachment, Nic, PortOptions};
pub use service::{Networking, Transaction};
pub use state::State;
pub use trusted_proxies::TrustingProcess;
