//! The kit under every OpenStack API: from a request to a service's handler and back.
//!
//! Knows: tables of endpoints, tokens and access rules, JSON documents and streamed bodies, paging, request ids; what clients
//! of every OpenStack service expect alike. Must not know: any single service, its documents, its errors' form, its records.
//!
//! ```text
//! request --routes--> (action, handler) --check, token, access rules--> Call --policy table--> handler --> Answer
//!                                                                                                  `--> Refusal --Service::refuse--> its clients' form
//! ```
//! A service is its state with a table of [`Route`]s ([`routes!`]) and its own form of errors ([`Service`]); [`router`] makes
//! it an HTTP service. The feature `testing` walks the table as those who may not use it ([`testing`]).

mod access_log;
mod answer;
mod auditing;
mod body;
mod call;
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
