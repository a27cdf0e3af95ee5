//! The client-facing HTTP server under every edge and service, independent of their APIs.
//!
//! Knows: the listener, TLS, admission control, clients that stall or keep sending, byte ranges, `/healthcheck`, the access log,
//! reverse proxies. Must not know: any protocol above HTTP/1.1, who the caller is, what is stored.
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
mod gate;
mod header_case;
mod health;
pub mod if_range;
mod linger;
mod metering;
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
pub use forwarded::{Forwarded, ForwardingHeaders, Network, TrustedProxies, VmHosts, client_address, is_host};
pub use gate::{Gate, GateState, InOutage, NOT_ADMITTED};
pub use header_case::HeaderCase;
pub use linger::RequestBody;
pub use metering::{Tally, TrafficMeter};
pub use places::Known;
pub use range::{ByteRange, content_range};
pub use server::{ConnectionInfo, Server, ServerError, ServerOptions, TlsVersion};
pub use stalling::{Stalled, Stalling};
pub use tls::{Tls, TlsError};
pub use upgrade::{Upgrade, Upgraded};
