//! The tunnel for a VM's VNC socket or serial port. The agent opens it, so its host needs no open port.
//!
//! ```text
//! service -> agent   QuestionKind::Vnc { session }, or Serial
//! agent -> service   GET /agent/v1/vnc/SESSION, Upgrade: halo-vnc
//! service -> agent   101, then its bytes in both directions; or 404 if this process has no such session for this host
//! ```

use std::time::Duration;

/// The tunnel's path, without the session's id.
pub const PATH: &str = "/agent/v1/vnc";
/// The value of the `Upgrade` header.
pub const PROTOCOL: &str = "halo-vnc";
/// When either side ends a session. A user's rights are checked only when the URL is created.
pub const SESSION_MAX: Duration = Duration::from_secs(8 * 3600);

/// What a tunnel leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Device {
    /// QEMU's VNC server.
    Screen,
    /// The first serial port.
    Serial,
}
