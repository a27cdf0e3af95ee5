//! The bucket that the network and compute services share, so that one log entry can change both, and the names of the compute
//! service's records that both use.

use uuid::Uuid;

/// The bucket's project and name.
pub const BUCKET: (&str, &str) = (":compute", "machines");

/// The prefix of all servers.
pub const SERVERS: &[u8] = b"server/";
/// The prefix of all hosts.
pub const HOSTS: &[u8] = b"host/";
/// The prefix of the counters of used capacity.
pub const ROOMS: &[u8] = b"room/";
/// The prefix of all [`news`].
pub const NEWS: &[u8] = b"news/";

/// A host.
pub fn host(name: &str) -> Vec<u8> {
    [HOSTS, name.as_bytes()].concat()
}

/// A VM's desired state. Its host gets the VM again whenever this is written.
pub fn assignment(host: &str, server: Uuid) -> Vec<u8> {
    format!("here/{host}/{server}").into_bytes()
}

/// The record whose version is a host's revision.
pub fn news(host: &str) -> Vec<u8> {
    [NEWS, host.as_bytes()].concat()
}
