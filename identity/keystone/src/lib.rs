//! The OpenStack Identity API v3: the paths, documents, status codes and messages that Keystone's clients expect.
//!
//! Knows: Keystone's documents, and how they map to identity's records ([`identity::registry`]). Must not know: how tokens are
//! encrypted, how records are stored, how a request is routed to its handler ([`openstack`]).
//!
//! ```text
//! request --openstack::router--> Call --handler, policy table--> identity's records --> document
//! ```
//! One table, [`ROUTES`], lists every endpoint with the policy action that its handler authorizes. A test checks every entry.

mod application_credentials;
mod assignments;
mod catalog;
mod credential_bounds;
mod credentials;
mod ec2;
mod endpoints;
mod groups;
mod kinds;
mod limits;
mod manager_bounds;
mod projects;
mod quota;
mod resources;
mod restrictions;
mod roles;
mod routes;
mod service;
mod signature;
mod tokens;
mod trusts;
mod users;
mod versions;

pub use routes::ROUTES;
pub use service::{Keystone, router};

/// A request to one of our handlers.
type Call = openstack::Call<Keystone>;

#[cfg(test)]
mod tests;
