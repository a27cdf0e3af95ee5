//! The agents' side: hosts that dial in, hear what they should have, and report what is.

mod admin;
mod contact;
mod http;
mod poll;
mod report;
mod sweep;

pub use admin::{AddHostError, HostInfo};
pub(crate) use contact::{Contacts, Unanswered, console};
pub(crate) use http::router;
pub(crate) use poll::ZONE;

#[cfg(test)]
mod hardware_tests;
#[cfg(test)]
mod tests;
