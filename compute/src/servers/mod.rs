//! Operations on VMs that users request. Each one reads rows, decides with pure functions, and commits one log entry. It retries
//! if a concurrent change was committed first.

mod action_log;
mod create;
mod desired_state;
mod evacuate;
pub(crate) mod groups;
mod interfaces;
mod list;
mod migrate;
mod operate;
mod placement;
mod shelve;
mod update;
mod upgrade;

pub(crate) use action_log::measure;
pub use create::COUNT_MAX;
pub(crate) use create::Order;
pub use evacuate::EvacuatedCopy;
pub(crate) use evacuate::Evacuation;
pub(crate) use interfaces::for_nova;
#[cfg(test)]
pub(crate) use list::sort_records;
pub(crate) use list::{Choice, Period, Sort, Within};
pub(crate) use placement::{Destination, Relocation, group_rule};
pub(crate) use shelve::Unshelving;
pub(crate) use upgrade::old_agent;

use openstack::Refusal;

use crate::rows::{Action, Verb};

/// Who asked, in which request.
#[derive(Clone, Debug)]
pub(crate) struct Origin {
    pub(crate) user: String,
    pub(crate) project: String,
    pub(crate) request: String,
    pub(crate) began_ms: u64,
    /// The request may change a locked server.
    pub(crate) overrides_lock: bool,
}

impl Origin {
    /// An action that begins.
    pub(crate) fn action(&self, verb: Verb) -> Action {
        Action {
            verb,
            is_extend: false,
            request: self.request.clone(),
            user: self.user.clone(),
            project: self.project.clone(),
            began_ms: self.began_ms,
            updated_ms: self.began_ms,
            ended: false,
            failed: false,
            reason: None,
            events: Vec::new(),
        }
    }
}

/// 404 in Nova's words.
pub(crate) fn no_such(id: impl std::fmt::Display) -> Refusal {
    Refusal::NotFound(format!("Instance {id} could not be found."))
}

#[cfg(test)]
mod tests;
