//! The agents' side: hosts that dial in, hear what they should have, and report what is.

mod admin;
mod aggregates;
mod assignments;
mod contact;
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
pub(crate) use contact::Contacts;
pub(crate) use http::router;
pub(crate) use inventory::Inventory;
pub use live::Live;
pub(crate) use survey::AWAITS_SURVEY;

#[cfg(test)]
mod hardware_tests;
#[cfg(test)]
mod tests;
