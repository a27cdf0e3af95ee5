//! A status that an administrator has set with `os-reset_status`.
//!
//! As in Cinder, this status decides which requests are accepted, and changes neither data nor attachments. So a status that
//! claims the data is usable is rejected unless it is the actual status.

use openstack::Refusal;

use crate::{Backup, Snapshot, State, Volume};

const OF_VOLUMES: &str = "error error_deleting error_extending error_restoring maintenance creating deleting extending attaching detaching reserved";
const OF_SNAPSHOTS: &str = "error error_deleting creating deleting";
const OF_BACKUPS: &str = "error error_deleting";

fn find(among: &'static str, status: &str) -> Option<&'static str> {
    among.split(' ').find(|known| *known == status)
}

fn shown(among: &'static str, set: Option<&str>, state: State) -> &'static str {
    set.filter(|_| state.is_settled())
        .and_then(|status| find(among, status))
        .unwrap_or(state.status())
}

/// What to store so that `wanted` is shown.
fn to_set(among: &'static str, wanted: &str, actual: &str, state: State) -> Result<Option<String>, Refusal> {
    if wanted == actual {
        return Ok(None);
    }
    if !state.is_settled() {
        return Err(Refusal::invalid(
            "status",
            &format!("it is {actual}, which ends by itself"),
        ));
    }
    let why = || {
        format!(
            "it can be its actual status, {actual}, or one of: {}",
            among.replace(' ', ", ")
        )
    };
    let status = find(among, wanted).ok_or_else(|| Refusal::invalid("status", &why()))?;
    Ok(Some(status.to_owned()))
}

impl Volume {
    pub(crate) fn status_override(&self) -> Option<&'static str> {
        find(OF_VOLUMES, self.set_status.as_deref()?).filter(|_| self.state.is_settled())
    }

    pub(crate) fn reset_status(&mut self, wanted: &str) -> Result<(), Refusal> {
        self.set_status = None;
        self.set_status = to_set(OF_VOLUMES, wanted, self.status(), self.state)?;
        Ok(())
    }
}

impl Snapshot {
    /// Its status in the API.
    pub(crate) fn status(&self) -> &'static str {
        shown(OF_SNAPSHOTS, self.set_status.as_deref(), self.state)
    }

    pub(crate) fn reset_status(&mut self, wanted: &str) -> Result<(), Refusal> {
        self.set_status = to_set(OF_SNAPSHOTS, wanted, self.state.status(), self.state)?;
        Ok(())
    }
}

impl Backup {
    pub(crate) fn status(&self) -> &'static str {
        shown(OF_BACKUPS, self.set_status.as_deref(), self.state)
    }

    pub(crate) fn reset_status(&mut self, wanted: &str) -> Result<(), Refusal> {
        self.set_status = to_set(OF_BACKUPS, wanted, self.state.status(), self.state)?;
        Ok(())
    }
}
