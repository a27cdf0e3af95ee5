//! The lease without which a host's protected VMs can send nothing.
//!
//! The host starts a timer, then sends its request, and uses that timer only if the lease is granted. So no delay on either
//! side makes a lease end later than its period after the service has read the host's row.

use serde::{Deserialize, Serialize};

/// Where [`Request`] goes.
pub const PATH: &str = "/agent/v1/lease";
/// The shortest period.
pub const SECONDS_MIN: u32 = 10;
/// The longest period.
pub const SECONDS_MAX: u32 = 600;

/// The request for a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The period of the timer.
    pub seconds: u32,
}

/// Its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// Whether the host may use the timer.
    pub granted: bool,
    /// The longest period that the service grants.
    pub seconds: u32,
}
