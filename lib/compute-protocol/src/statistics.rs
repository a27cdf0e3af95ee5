//! What an agent measures on its host and on a VM. The service keeps it in memory only.
#![allow(missing_docs, reason = "the names of the counters say it")]

use serde::{Deserialize, Serialize};

use crate::Mac;
use crate::bounds::{self, FEATURE_BYTES_MAX};

/// Disks, and NICs, in the diagnostics of one VM.
const DEVICES_MAX: usize = 64;
/// Samples of one VM in an hour.
pub const SAMPLES_MAX: usize = 180;

/// The sums of a VM's [`Diagnostics`] at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    pub age_ms: u64,
    pub cpu_ns: u64,
    pub memory_bytes: u64,
    pub read_bytes: u64,
    pub written_bytes: u64,
    pub received_bytes: u64,
    pub sent_bytes: u64,
}

/// The whole computer, including what does not belong to VMs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostStatistics {
    #[serde(deserialize_with = "bounds::text::<FEATURE_BYTES_MAX, _>")]
    pub agent_version: String,
    /// QEMU's version, as major * 1,000,000 + minor * 1,000 + patch.
    pub hypervisor_version: u32,
    #[serde(deserialize_with = "bounds::text::<FEATURE_BYTES_MAX, _>")]
    pub cpu_model: String,
    pub uptime_seconds: u64,
    /// Over 1, 5 and 15 minutes, in hundredths.
    pub load_averages: [u32; 3],
    /// Hardware threads.
    pub cpus: u32,
    /// Thousandths of a thread that were busy during the last sample.
    pub millicpus_in_use: u32,
    pub memory_mib: u64,
    pub memory_in_use_mib: u64,
    /// The file system of the agent's data.
    pub disk_mib: u64,
    pub disk_in_use_mib: u64,
    /// VMs whose memory is saved on disk. The poll lists them as stopped.
    pub suspended_vms: u32,
}

/// The counters of a running or paused VM, since its QEMU process started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Diagnostics {
    /// The CPU time of the whole process.
    pub cpu_ns: u64,
    pub memory_kib: u64,
    /// What the process occupies of the host's memory.
    pub resident_kib: u64,
    #[serde(deserialize_with = "bounds::list::<DEVICES_MAX, _, _>")]
    pub disks: Vec<DiskCounters>,
    #[serde(deserialize_with = "bounds::list::<DEVICES_MAX, _, _>")]
    pub nics: Vec<NicCounters>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskCounters {
    #[serde(deserialize_with = "bounds::text::<FEATURE_BYTES_MAX, _>")]
    pub device: String,
    pub read_bytes: u64,
    pub read_requests: u64,
    pub write_bytes: u64,
    pub write_requests: u64,
}

/// The directions are those of the guest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NicCounters {
    #[serde(deserialize_with = "bounds::text::<FEATURE_BYTES_MAX, _>")]
    pub tap: String,
    pub mac: Mac,
    pub received: Traffic,
    pub sent: Traffic,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    pub bytes: u64,
    pub packets: u64,
    pub errors: u64,
    pub dropped: u64,
}
