//! The framework under every OpenStack API: routes a request to a service's handler, and builds the response.
//!
//! Knows: endpoint tables, tokens and access rules, JSON documents and streamed bodies, pagination, request ids, and what clients
//! expect of every OpenStack service. Must not know: any single service, its documents, its error format, its records.
//!
//! ```text
//! request --routes--> (action, handler) --check, token, access rules--> Call --policy table--> handler --> Answer
//!                                                  error response <--Service::refuse-- Refusal <--'
//! ```
//! A service consists of its state, a table of [`Route`]s ([`routes!`]) and its error format ([`Service`]); [`router`] makes it
//! an HTTP service. The feature `testing` calls every endpoint in the table as unauthorized callers ([`testing`]).

mod access_log;
mod answer;
mod auditing;
mod body;
mod call;
pub mod fields;
pub mod form;
mod local;
pub mod nova_style;
mod paging;
mod refusal;
mod rest;
mod route;
mod router;
mod service;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use answer::{Answer, Content, document};
pub use call::{Asked, Call};
pub use http_server::Known;
pub use identity::policy::{Action, Target};
pub use local::{Local, LocalRequest};
pub use paging::Page;
pub use refusal::Refusal;
pub use route::{Answering, Route, Takes};
pub use router::router;
pub use service::{Kit, Service};

#[cfg(test)]
mod tests;
