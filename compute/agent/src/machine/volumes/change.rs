//! Decides what one volume needs next.

use std::time::Duration;

use compute_protocol::{Event, Power, Volume, VolumeState};

/// How long an attach or a detach is tried.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Plug,
    Unplug,
    Grow,
    WaitForRelay,
    Report(Event),
}

#[derive(Clone, Copy)]
pub(super) struct Facts<'a> {
    /// Paused only if its user paused it.
    pub(super) power: Power,
    pub(super) suspended: bool,
    pub(super) plugged: bool,
    /// Why QEMU could not connect now.
    pub(super) problem: Option<&'a str>,
    /// Why another attempt to plug it is useless.
    pub(super) refusal: Option<&'a str>,
    /// The size that the guest was told.
    pub(super) size_bytes: Option<u64>,
    pub(super) tried_for: Duration,
}

pub(super) fn needed(volume: &Volume, facts: Facts<'_>) -> Option<Change> {
    use VolumeState::{Attached, Attaching, Detaching};

    let (attachment, expired) = (volume.attachment, facts.tried_for >= TIMEOUT);
    let off = !crate::machine::is_on(facts.power);
    let keep = |reason: &str| {
        Change::Report(Event::DetachFailed {
            attachment,
            reason: reason.into(),
        })
    };
    Some(match volume.state {
        Attaching if off || facts.plugged => Change::Report(Event::VolumeAttached { attachment }),
        Attaching if expired || facts.refusal.is_some() => {
            let reason = facts.refusal.or(facts.problem);
            let reason = reason
                .unwrap_or("the host could not add the disk; an operator can see why")
                .into();
            Change::Report(Event::AttachFailed { attachment, reason })
        }
        // QEMU does not resize a read-only disk.
        Attached if off || (facts.plugged && volume.read_only) => return None,
        Attached if facts.plugged => return (facts.size_bytes < Some(volume.size_bytes)).then_some(Change::Grow),
        Attaching | Attached if facts.problem.is_some() => Change::WaitForRelay,
        // A guest may release a disk after the detach has failed.
        Attaching | Attached => Change::Plug,
        Detaching if facts.suspended => keep("a suspended guest cannot release a disk; resume the server first"),
        Detaching if !facts.plugged => Change::Report(Event::VolumeDetached { attachment }),
        Detaching if facts.power == Power::Paused => {
            keep("a paused guest cannot release a disk; unpause the server first")
        }
        Detaching if expired => {
            keep("the guest did not release the disk; unmount it or stop the server, then try again")
        }
        Detaching => Change::Unplug,
    })
}

#[cfg(test)]
mod tests {
    use compute_protocol::VolumeState::*;

    use super::*;
    use crate::wishes::volume;

    #[test]
    fn each_state_leads_to_one_report_and_a_disk_in_use_is_never_reported_detached() {
        let absent = Facts {
            power: Power::Running,
            suspended: false,
            plugged: false,
            problem: None,
            refusal: None,
            size_bytes: Some(1 << 30),
            tried_for: Duration::ZERO,
        };
        let (plugged, away) = (
            Facts {
                plugged: true,
                ..absent
            },
            Facts {
                problem: Some("away"),
                ..absent
            },
        );
        let with = |power, facts| Facts { power, ..facts };
        let late = |facts| Facts {
            tried_for: TIMEOUT,
            ..facts
        };
        let off = with(Power::Stopped, absent);
        let (suspended, restarted) = (
            Facts { suspended: true, ..off },
            Facts {
                size_bytes: None,
                ..plugged
            },
        );
        for (state, facts, expected) in [
            (Attaching, away, "WaitForRelay"),
            (Attaching, absent, "Plug"),
            (Attaching, late(away), "AttachFailed"),
            (Attaching, late(plugged), "VolumeAttached"),
            (Attaching, off, "VolumeAttached"),
            (Attached, plugged, "None"),
            (Attached, off, "None"),
            (Attached, restarted, "Grow"),
            (Attached, late(absent), "Plug"),
            (Detaching, plugged, "Unplug"),
            (Detaching, late(plugged), "DetachFailed"),
            (Detaching, with(Power::Paused, plugged), "DetachFailed"),
            (Detaching, suspended, "DetachFailed"),
            (Detaching, late(absent), "VolumeDetached"),
        ] {
            let change = format!("{:?}", needed(&volume(1, state), facts));
            assert!(change.contains(expected), "{state:?}: {change}, not {expected}");
        }
    }
}
