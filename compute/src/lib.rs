//! The compute service: the Compute API v2.1, backed by the rows of one shard, and the endpoints for the hosts that run the VMs.
//!
//! Knows: what a user may request, which host has capacity, what one log entry changes ([`mod@entry`]), what a host's report
//! means, and how each response differed in older microversions. Must not know: libvirt and QEMU (the agent on each host does),
//! where image data is stored, passwords, disks, Raft.
//!
//! ```text
//! client --Compute API--> api ----request----> servers --one entry--> ledger --> shard
//!                                                 |                      ^
//!                                                 | wake                 | one entry
//! agent  --long poll----> hosts: poll <-----------+       hosts: report -+ <--report-- agent
//! ```
//! The service sends no commands. It stores the desired state that a user requests, the host receives that state, and the host
//! reports the actual state. Read [`mod@rows`] for the stored records, then [`mod@desired_state`] and [`mod@report`] for a VM's
//! lifecycle. [`mod@operations`] has the rules of snapshot, rebuild, resize, rescue and evacuation.
//! [`mod@volumes`] keeps attachments in sync with the volume service. [`mod@migration`] moves VMs between hosts, and
//! [`mod@maintenance`] decides such moves.

mod api;
mod authorized_keys;
mod backups;
mod desired_state;
mod entry;
mod flavor;
mod hardware;
mod history;
mod hostname;
mod hosts;
mod image;
pub mod maintenance;
mod migration;
mod operations;
mod queue;
mod quota;
mod report;
mod rows;
mod schedule;
mod servers;
mod service;
mod ssh_key;
mod state;
#[cfg(test)]
mod testing;
mod vnc;
mod volumes;

pub use api::client::{Client, Disk, Instance, KeyPair, Launch, Phase, Prepared, VolumeLabels};
pub use api::{ROUTES, network_router, router};
pub use broker::{Broker, Settings as BrokerSettings};
pub use compute_protocol::{HOST_NAME_BYTES_MAX, is_host_name};
pub use hardware::DiskLayout;
pub use history::HISTORY_DAYS;
pub use hosts::{Confirmed, HostError, HostInfo, Invitation, Live};
pub use image::{CatalogUnavailable, ImageCatalog, ImageFacts, ImageTicket, SnapshotImage};
pub use network::ROUTES as NETWORK_ROUTES;
pub use quota::Quota;
pub use rows::{ClientToken, Ec2Settings, UnreadableRow};
pub use schedule::StrategyName;
pub use servers::{COUNT_MAX, EvacuatedCopy};
pub use service::{Compute, ComputeOptions};
