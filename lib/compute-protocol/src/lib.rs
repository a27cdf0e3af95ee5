//! The protocol between a compute process and the agent on a host: JSON over HTTP, version 1.
//!
//! Knows: the messages, their size limits, their paths. Must not know: records, libvirt, HTTP libraries.
//!
//! The agent opens every connection, so its host needs no open port. Every request except a join carries
//! `Authorization: Bearer HOST:KEY`.
//!
//! ```text
//! POST /agent/v1/poll     Poll    -> State     at once if the state has changed, else after POLL_WAIT_SECONDS
//! POST /agent/v1/report   Report  -> Verdict   at once, after the records changed
//! POST /agent/v1/answer   Answer  -> 204
//! POST /agent/v1/network  plan::Request -> plan::Response   see [`plan`]
//! POST /agent/v1/join     join::Request -> join::Response   see [`join`]
//! POST /agent/v1/lease    lease::Request -> lease::Response   see [`lease`]
//! GET  /agent/v1/migration/...    -> 101       see [`migration`]
//! GET  /agent/v1/vnc/SESSION      -> 101       see [`vnc`]
//! GET  Image::url                 -> the image's bytes, for the ticket in the header TICKET_HEADER
//! ```
//! The agent receives desired state, never commands, so a lost, late or duplicated message is harmless:
//!
//! - A domain is started only after a [`Verdict`] accepted [`Event::Starting`] with the VM's generation. A partitioned host whose
//!   VMs still run is indistinguishable from one that is down, and if two hosts run one VM, neither of its two disks can be kept.
//!   So a VM whose start was never accepted may move to another host at once; any other VM stays on its host.
//! - A VM that a [`State`] omits is unchanged, so restoring a cluster from an old backup destroys no VM. Only [`Wanted::Deleted`]
//!   destroys one, and its row remains until the agent has reported [`Event::Deleted`].
//! - Reboots are counted: the agent reboots a VM until its own count reaches the desired count.
//! - Only an [`Operation`] replaces a disk that a VM has run on, and the agent executes each operation once.
//! - A [`migration`] has rules of its own for moving a VM that was started.
//!
//! Compatibility: unknown fields are ignored, a new field has a default, and an unknown enum variant is read as `Other`, on which
//! the receiver takes no action. A change that cannot be expressed this way needs `/agent/v2/`. The receiver rejects strings and
//! lists that exceed their limits, so the sender must respect them.

mod addresses;
pub mod balancer;
pub mod bounds;
mod devices;
mod hardware;
pub mod join;
pub mod keys;
pub mod lease;
pub mod migration;
mod operation;
pub mod plan;
mod poll;
mod question;
#[cfg(test)]
mod released;
mod report;
mod state;
mod statistics;
#[cfg(test)]
mod tests;
mod tuning;
pub mod vnc;
mod volume;

pub use addresses::{Address, AddressError, Cidr, Cidr6, IpCidr, Mac, Prefix};
pub use devices::{DEVICES_FEATURE, GuestName, NamedVolume, TaggedDevice, disk_letters};
pub use hardware::{Bus, CDROM_BUS, Choice, Firmware, Hardware, MachineType, NicModel, ScsiModel, VideoModel};
pub use operation::{ACTIONS_FEATURE, Operation, OperationKind, Upload};
pub use poll::{Observed, Poll, Power, Reboots, Room, VirtType};
pub use question::{Answer, HOLD_FEATURE, HOLD_SECONDS_MAX, Question, QuestionKind, Reply};
pub use report::{Event, FailureKind, Report, Step, StepKind, StopCause, Verdict};
pub use state::{DiskFormat, Image, Key, Machine, Network, Port, State, Wanted};
pub use statistics::{Diagnostics, DiskCounters, HostStatistics, NicCounters, SAMPLES_MAX, Sample, Traffic};
pub use tuning::{DiskLimit, NicLimit, Tuning, WatchdogAction};
pub use volume::{VOLUMES_FEATURE, Volume, VolumeState};

/// The query of a poll that must not be held. Release 0.2 ignores it.
pub const NO_WAIT: &str = "wait=0";
/// Where [`Poll`] goes.
pub const POLL_PATH: &str = "/agent/v1/poll";
/// Where [`Report`] goes.
pub const REPORT_PATH: &str = "/agent/v1/report";
/// Where [`Answer`] goes.
pub const ANSWER_PATH: &str = "/agent/v1/answer";
/// The header that carries [`Image::ticket`].
pub const TICKET_HEADER: &str = "x-image-ticket";
/// The longest name of a host in bytes: that of a label in DNS.
pub const HOST_NAME_BYTES_MAX: usize = 63;
/// How long a poll without news is held, in seconds. The agent gives up twenty seconds later.
pub const POLL_WAIT_SECONDS: u64 = 25;

/// Whether a host can have this name: the service, its tickets and the host itself take the same ones.
#[must_use]
pub fn is_host_name(name: &str) -> bool {
    let good = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
    (1..=HOST_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(good)
}
