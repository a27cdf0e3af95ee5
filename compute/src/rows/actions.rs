//! The log of actions performed on a VM, for the API's instance actions.
#![allow(missing_docs)]

use compute_protocol::bounds::beginning;
use compute_protocol::{Step, StepKind};
use serde::{Deserialize, Serialize};

/// Actions that a machine's row keeps; the oldest goes first.
const ACTIONS_MAX: usize = 20;
/// Events that an action keeps. The longest action, a creation with three tries, has fewer.
const EVENTS_MAX: usize = 16;
/// The longest error of an event, in bytes. All of them together fit into a record.
const ERROR_BYTES_MAX: usize = 200;
const REASON_BYTES_MAX: usize = 400;

/// The latest actions, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Actions {
    pub(crate) list: Vec<Action>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Action {
    pub(crate) verb: Verb,
    /// It is `extend_volume`, under the verb of an attach: release 0.3 cannot read a log with a verb that it does not know.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_extend: bool,
    /// The id of the request that asked for it.
    pub(crate) request: String,
    pub(crate) user: String,
    pub(crate) project: String,
    pub(crate) began_ms: u64,
    pub(crate) updated_ms: u64,
    /// Its host has said how it ended, or it needed none.
    #[serde(default)]
    pub(crate) ended: bool,
    #[serde(default)]
    pub(crate) failed: bool,
    /// Why it failed, if the server has no fault that says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    #[serde(default)]
    pub(crate) events: Vec<Event>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verb {
    Create,
    Start,
    Stop,
    Reboot,
    Delete,
    AttachInterface,
    DetachInterface,
    Pause,
    Unpause,
    Suspend,
    Resume,
    Lock,
    Unlock,
    CreateImage,
    Rebuild,
    Resize,
    ConfirmResize,
    RevertResize,
    Rescue,
    Unrescue,
    Evacuate,
    Migrate,
    AttachVolume,
    DetachVolume,
    LiveMigration,
    LiveMigrationAbort,
    LiveMigrationForceComplete,
    Shelve,
    Unshelve,
}

/// A part of an action, and how long it took.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) name: String,
    pub(crate) host: String,
    pub(crate) began_ms: u64,
    pub(crate) ended_ms: u64,
    #[serde(default)]
    pub(crate) error: Option<String>,
}

impl Verb {
    /// Nova's word.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Reboot => "reboot",
            Self::Delete => "delete",
            Self::AttachInterface => "attach_interface",
            Self::DetachInterface => "detach_interface",
            Self::Pause => "pause",
            Self::Unpause => "unpause",
            Self::Suspend => "suspend",
            Self::Resume => "resume",
            Self::Lock => "lock",
            Self::Unlock => "unlock",
            Self::CreateImage => "createImage",
            Self::Rebuild => "rebuild",
            Self::Resize => "resize",
            Self::ConfirmResize => "confirmResize",
            Self::RevertResize => "revertResize",
            Self::Rescue => "rescue",
            Self::Unrescue => "unrescue",
            Self::Evacuate => "evacuate",
            Self::Migrate => "migrate",
            Self::LiveMigration => "live-migration",
            Self::LiveMigrationAbort => "live_migration_cancel",
            Self::LiveMigrationForceComplete => "live_migration_force_complete",
            Self::Shelve => "shelve",
            Self::Unshelve => "unshelve",
            Self::AttachVolume => "attach_volume",
            Self::DetachVolume => "detach_volume",
        }
    }
}

impl Action {
    /// Nova's word.
    pub(crate) fn name(&self) -> &'static str {
        if self.is_extend {
            "extend_volume"
        } else {
            self.verb.name()
        }
    }
}

impl Event {
    /// What an agent did.
    fn step(host: &str, step: &Step) -> Self {
        let name = match step.kind {
            StepKind::FetchImage => "compute_fetch_image",
            StepKind::MakeDisks => "compute_make_disks",
            StepKind::MakeNetworks => "compute_make_networks",
            StepKind::Define => "compute_define_domain",
            StepKind::Start => "compute_start_domain",
            StepKind::Stop => "compute_stop_domain",
            StepKind::Reboot => "compute_reboot_domain",
            StepKind::Suspend => "compute_suspend_domain",
            StepKind::Snapshot => "compute_copy_disk",
            StepKind::UploadImage => "compute_upload_image",
            StepKind::Delete => "compute_delete_domain",
            StepKind::Other => "compute_other",
        };
        Self {
            name: name.to_owned(),
            host: host.to_owned(),
            began_ms: step.began_ms,
            ended_ms: step.ended_ms,
            error: step.error.as_deref().map(|error| one_line(error, ERROR_BYTES_MAX)),
        }
    }
}

fn one_line(text: &str, bytes_max: usize) -> String {
    beginning(text, bytes_max).replace(char::is_control, " ")
}

impl Actions {
    /// Adds an action that begins.
    pub(crate) fn begin(&mut self, action: Action) {
        self.list.push(action);
        let surplus = self.list.len().saturating_sub(ACTIONS_MAX);
        self.list.drain(..surplus);
    }

    /// Adds what a host did to the action that it did it for: the last one begun before. What it did of its own accord,
    /// such as to start its machines again after it was off, belongs to none.
    pub(crate) fn add_steps(&mut self, host: &str, steps: &[Step]) {
        for step in steps {
            let is_for =
                |action: &Action| action.began_ms <= step.ended_ms && !matches!(action.verb, Verb::Lock | Verb::Unlock);
            let begun = self.list.iter().rposition(is_for);
            let Some(action) = self.list.get_mut(begun.unwrap_or(0)).filter(|action| !action.ended) else {
                continue;
            };
            action.updated_ms = action.updated_ms.max(step.ended_ms);
            action.failed |= step.error.is_some();
            let event = Event::step(host, step);
            // A report that was not answered comes again.
            if action.events.len() < EVENTS_MAX && !action.events.contains(&event) {
                action.events.push(event);
            }
        }
    }

    /// Notes that a request failed on the host after its action had ended.
    pub(crate) fn fail_request(&mut self, request: &str, now_ms: u64, reason: &str) {
        if let Some(action) = self.list.iter_mut().rfind(|action| action.request == request) {
            (action.failed, action.updated_ms) = (true, now_ms);
            action.reason = Some(one_line(reason, REASON_BYTES_MAX));
        }
    }

    /// Ends the pending actions as failed.
    pub(crate) fn fail(&mut self, now_ms: u64, reason: &str) {
        for action in self.list.iter_mut().filter(|action| !action.ended) {
            action.reason = Some(one_line(reason, REASON_BYTES_MAX));
        }
        self.end(now_ms, true);
    }

    /// Ends all that is under way: what the machine does now is what its user wanted, or it has failed.
    pub(crate) fn end(&mut self, now_ms: u64, failed: bool) {
        for action in self.list.iter_mut().filter(|action| !action.ended) {
            action.ended = true;
            action.failed = failed;
            action.updated_ms = action.updated_ms.max(now_ms);
        }
    }
}
