//! HTTP under every edge and service: what it takes to face clients, whatever they speak.
//!
//! Knows: the listener, TLS, how much is worked on at once, clients that stall or send on, ranges of bytes, `/healthcheck`, the access log,
//! reverse proxies.
//! Must not know: any protocol above HTTP/1.1, who asks, what is stored.
//!
//! ```text
//! socket -> Server (TLS, limits, slow clients) -> a service: S3, Swift, an OpenStack API
//! ```

mod access_log;
mod admission;
mod audit_trail;
mod customer;
mod expect;
mod forwarded;
mod header_case;
mod health;
pub mod if_range;
mod linger;
mod patient;
mod places;
mod range;
mod server;
mod shared_port;
mod stalling;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod tls;
mod upgrade;

pub use access_log::{LogLine, Logged, Summary};
pub use admission::{Admission, AdmissionOptions, Permit};
pub use audit_trail::audit_trail;
pub use customer::customer;
pub use forwarded::{Forwarded, ForwardingHeaders, Network, TrustedProxies, client_address, is_host};
pub use header_case::HeaderCase;
pub use linger::RequestBody;
pub use places::Known;
pub use range::{ByteRange, content_range};
pub use server::{ConnectionInfo, Server, ServerError, ServerOptions, TlsVersion};
pub use stalling::{Stalled, Stalling};
pub use tls::{Tls, TlsError};
pub use upgrade::{Upgrade, Upgraded};
