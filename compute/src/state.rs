//! A VM's state and task state, and the single status that the API derives from them.

use serde::{Deserialize, Serialize};

/// What a machine is, apart from what is being done to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum VmState {
    /// It has not run yet.
    Building,
    Active,
    Stopped,
    Paused,
    Suspended,
    Rescued,
    /// Its user has yet to confirm or revert a resize.
    Resized,
    /// It is off, and stays on its host because of its ephemeral disk or kernel.
    Shelved,
    /// It has no host.
    ShelvedOffloaded,
    /// It needs its user: to reboot it hard, or to delete it.
    Error,
}

/// What is being done to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TaskState {
    Spawning,
    #[serde(rename = "powering-on")]
    PoweringOn,
    #[serde(rename = "powering-off")]
    PoweringOff,
    Rebooting,
    RebootingHard,
    Pausing,
    Unpausing,
    Suspending,
    Resuming,
    ImageSnapshot,
    Rebuilding,
    ResizeMigrating,
    ResizeConfirming,
    ResizeReverting,
    Rescuing,
    Unrescuing,
    Deleting,
    Migrating,
    Shelving,
    Unshelving,
}

/// What its host saw of it last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PowerState {
    #[default]
    Unknown,
    Running,
    Shutdown,
    Crashed,
    Paused,
    Suspended,
}

/// Every status that Nova knows: a filter by another word is a mistake, and by one that no machine here can have yet
/// finds nothing.
pub(crate) const STATUSES: [&str; 20] = [
    "ACTIVE",
    "BUILD",
    "DELETED",
    "ERROR",
    "HARD_REBOOT",
    "MIGRATING",
    "PASSWORD",
    "PAUSED",
    "REBOOT",
    "REBUILD",
    "RESCUE",
    "RESIZE",
    "REVERT_RESIZE",
    "SHELVED",
    "SHELVED_OFFLOADED",
    "SHUTOFF",
    "SOFT_DELETED",
    "SUSPENDED",
    "UNKNOWN",
    "VERIFY_RESIZE",
];

/// The status of a machine: its state, except where a task has a word of its own.
pub(crate) fn status(state: VmState, task: Option<TaskState>) -> &'static str {
    match (state, task) {
        (VmState::Active, Some(TaskState::Rebooting)) => "REBOOT",
        (VmState::Active, Some(TaskState::RebootingHard)) => "HARD_REBOOT",
        (_, Some(TaskState::Rebuilding)) => "REBUILD",
        (_, Some(TaskState::Migrating)) => "MIGRATING",
        (_, Some(TaskState::ResizeMigrating)) | (VmState::Resized, Some(TaskState::PoweringOn)) => "RESIZE",
        (_, Some(TaskState::ResizeReverting)) => "REVERT_RESIZE",
        // Unlike in Nova: OpenTofu fails on any other status while it waits for a deletion.
        (VmState::Paused | VmState::Suspended | VmState::Shelved, Some(TaskState::Deleting)) => "SHUTOFF",
        (VmState::Rescued | VmState::Resized, Some(TaskState::Deleting)) | (VmState::Active, _) => "ACTIVE",
        (VmState::Paused, _) => "PAUSED",
        (VmState::Suspended, _) => "SUSPENDED",
        (VmState::Rescued, _) => "RESCUE",
        (VmState::Resized, _) => "VERIFY_RESIZE",
        (VmState::Shelved, _) => "SHELVED",
        (VmState::ShelvedOffloaded, _) => "SHELVED_OFFLOADED",
        (VmState::Building, _) => "BUILD",
        (VmState::Stopped, _) => "SHUTOFF",
        (VmState::Error, _) => "ERROR",
    }
}

impl VmState {
    /// Nova's word.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Building => "building",
            Self::Active => "active",
            Self::Stopped => "stopped",
            Self::Paused => "paused",
            Self::Suspended => "suspended",
            Self::Rescued => "rescued",
            Self::Resized => "resized",
            Self::Shelved => "shelved",
            Self::ShelvedOffloaded => "shelved_offloaded",
            Self::Error => "error",
        }
    }
}

impl TaskState {
    /// Nova's word.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Spawning => "spawning",
            Self::PoweringOn => "powering-on",
            Self::PoweringOff => "powering-off",
            Self::Rebooting => "rebooting",
            Self::RebootingHard => "rebooting_hard",
            Self::Pausing => "pausing",
            Self::Unpausing => "unpausing",
            Self::Suspending => "suspending",
            Self::Resuming => "resuming",
            Self::ImageSnapshot => "image_snapshot",
            Self::Rebuilding => "rebuilding",
            Self::ResizeMigrating => "resize_migrating",
            Self::ResizeConfirming => "resize_confirming",
            Self::ResizeReverting => "resize_reverting",
            Self::Rescuing => "rescuing",
            Self::Unrescuing => "unrescuing",
            Self::Deleting => "deleting",
            Self::Migrating => "migrating",
            Self::Shelving => "shelving",
            Self::Unshelving => "unshelving",
        }
    }
}

impl PowerState {
    /// Nova's number.
    pub(crate) fn number(self) -> u8 {
        match self {
            Self::Unknown => 0,
            Self::Running => 1,
            Self::Shutdown => 4,
            Self::Crashed => 6,
            Self::Paused => 3,
            Self::Suspended => 7,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_shows_where_nova_shows_it() {
        for (state, task, expected) in [
            (VmState::Building, Some(TaskState::Spawning), "BUILD"),
            (VmState::Active, None, "ACTIVE"),
            (VmState::Active, Some(TaskState::PoweringOff), "ACTIVE"),
            (VmState::Active, Some(TaskState::Deleting), "ACTIVE"),
            (VmState::Active, Some(TaskState::Rebooting), "REBOOT"),
            (VmState::Active, Some(TaskState::RebootingHard), "HARD_REBOOT"),
            (VmState::Stopped, Some(TaskState::PoweringOn), "SHUTOFF"),
            (VmState::Stopped, Some(TaskState::RebootingHard), "SHUTOFF"),
            (VmState::Paused, Some(TaskState::Deleting), "SHUTOFF"),
            (VmState::Suspended, Some(TaskState::Deleting), "SHUTOFF"),
            (VmState::Rescued, Some(TaskState::Deleting), "ACTIVE"),
            (VmState::Resized, Some(TaskState::Deleting), "ACTIVE"),
            (VmState::Error, None, "ERROR"),
        ] {
            assert_eq!(status(state, task), expected, "{state:?} {task:?}");
            assert!(STATUSES.contains(&expected));
        }
    }
}
