//! The agent-facing side of the service: hosts connect, receive their desired state, and report their actual state.

mod admin;
mod aggregates;
mod assignments;
mod contact;
mod delayed_starts;
mod http;
mod inventory;
mod join;
mod live;
mod poll;
mod processes;
mod report;
mod survey;
mod sweep;

pub use admin::{HostError, HostInfo, Invitation};
pub(crate) use assignments::HERE_MAX;
pub(crate) use contact::Contacts;
pub use delayed_starts::Confirmed;
pub(crate) use delayed_starts::is_delayed_start;
pub(crate) use http::router;
pub(crate) use inventory::Inventory;
pub use live::Live;

#[cfg(test)]
mod hardware_tests;
#[cfg(test)]
mod tests;
