//! The EC2 API, as a translation to the compute, network, volume and image services. It has no records of its own.
//!
//! Knows: EC2's actions, parameters, documents, filters and errors, and which OpenStack resource each of its own stands for.
//! Must not know: the listener, request signatures, hosts, how records are stored.
//!
//! ```text
//! proxy::s3::Ec2Edge --verified request--> service --actions--> instances, networks, volumes, images, key_pairs, catalog, tags
//!                                             |                     |
//!                                     query: parameters,        call: the caller's roles or IAM policies
//!                                     filters, pages, XML           `--> the services, as a member of one project
//! ```
//! The services' sides are `compute::Client`, `network/src/member.rs` and `volume/src/project.rs`.
//!
//! An action takes its parameters, authorizes its resources, and calls `Call::proceed` before it changes anything. That
//! refuses the parameters that are left, and ends a dry run.

mod actions;
mod call;
mod catalog;
mod error;
mod images;
mod instances;
mod key_pairs;
mod kind;
mod networks;
mod query;
mod service;
mod tags;
#[cfg(test)]
mod tests;
mod volumes;

pub use service::{Ec2, Services};
