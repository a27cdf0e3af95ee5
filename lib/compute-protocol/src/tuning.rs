//! What a flavor's extra specs change in a VM. Unlike [`Hardware`](crate::Hardware), it changes with a resize.

use serde::{Deserialize, Serialize};

/// The default is that of a flavor without extra specs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tuning {
    /// Sockets, cores per socket and threads per core. Without it, each vCPU is a socket.
    pub topology: Option<[u32; 3]>,
    /// Adds a watchdog device.
    pub watchdog: Option<WatchdogAction>,
    /// The firmware offers its boot menu.
    pub boot_menu: bool,
    /// Leaves out the random number generator.
    pub no_rng: bool,
    /// Bytes that the guest can read from the generator in one period; 0 is no limit.
    pub rng_bytes: u32,
    /// That period; 0 is one second.
    pub rng_period_ms: u32,
    /// Bytes per second of each writable disk.
    pub disk_bytes: DiskLimit,
    /// Operations per second of each writable disk.
    pub disk_iops: DiskLimit,
    /// What each NIC receives, and what it sends.
    pub nic: [NicLimit; 2],
}

/// A token bucket, in libvirt's units; 0 is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NicLimit {
    /// Thousands of bytes per second.
    pub average: u32,
    /// The same during a burst.
    pub peak: u32,
    /// KiB.
    pub burst: u32,
}

impl Tuning {
    /// Whether the flavor changes nothing.
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// Rates per second; 0 is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskLimit {
    /// Reads.
    pub read: u64,
    /// Writes.
    pub write: u64,
    /// Their sum. It excludes the other two.
    pub total: u64,
}

/// What happens when the guest's watchdog expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WatchdogAction {
    /// The VM is reset.
    Reset,
    /// The VM is powered off.
    Poweroff,
    /// Nothing.
    #[serde(other)]
    None,
}
