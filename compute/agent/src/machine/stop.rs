//! Stops, reboots or removes a running VM.

use std::sync::Arc;
use std::time::Duration;

use compute_protocol::{Machine, Power, StepKind};
use tokio::time::Instant;

use super::prepare::config_digest;
use super::{Done, Trouble, Worker, nics, timed, volumes};
use crate::blocking;
use crate::driver::DEVICES_VERSION;
use crate::reconcile::{Found, Phase};

/// How long a guest may take to shut down before its power is taken.
const SHUT_DOWN_MAX: Duration = Duration::from_secs(60);
/// How often the power button is pressed meanwhile: a guest that still boots does not hear it.
const PRESS_EVERY: Duration = Duration::from_secs(10);

impl Worker {
    /// Presses the power button and waits for a while; called again until the machine is off.
    pub(super) async fn shut_down(&mut self, found: &Found) -> Result<Done, Trouble> {
        if found.record.phase != Phase::Leaving {
            self.remember_at_least_here(|record| record.phase = Phase::Leaving)
                .await;
        }
        let now = (Instant::now(), self.host.clock.now_ms());
        let (asked, _) = *self.asked.get_or_insert(now);
        let left = SHUT_DOWN_MAX.saturating_sub(asked.elapsed());
        let id = self.id;
        if found.io_error && !left.is_zero() && !self.wish.borrow().volumes.is_empty() {
            // It may only need to reconnect.
            return Ok(self.rest(Some(left)).await);
        }
        // One that is held cannot shut down by itself.
        if left.is_zero() || found.power != Some(Power::Running) {
            self.drive(move |driver| driver.destroy(id)).await?;
            return Ok(Done::Changed);
        }
        self.drive(move |driver| driver.shut_down(id)).await?;
        // There is no news of a domain that started and stopped between two checks.
        if self.domain().await?.map(|domain| domain.power) != found.power {
            return Ok(Done::Changed);
        }
        Ok(self.rest(Some(left.min(PRESS_EVERY))).await)
    }

    /// Presses the reset button. As after a start, it is reported when the machine runs.
    pub(super) async fn reset(&mut self, wish: &Arc<Machine>) -> Result<Done, Trouble> {
        let (id, reboots, clock) = (self.id, wish.reboots, Arc::clone(&self.host.clock));
        let live = self.drive(move |driver| driver.nics(id)).await?;
        let disks = self.drive(move |driver| driver.disks(id)).await?;
        let config_drive = config_digest(wish, &self.host.networks.view().plan);
        let outdated = self.record().devices < DEVICES_VERSION
            || self.record().config_drive != config_drive
            || self.layout(wish) != self.record().layout;
        if outdated || !nics::all_up(&wish.ports, &live) || !volumes::all_plugged(wish, &disks) {
            // Only a new QEMU process has the new devices. The reboot stays owed, so the next step starts the domain.
            let (ended, span) = timed(&*clock, self.drive(move |driver| driver.destroy(id))).await;
            ended?;
            self.note(StepKind::Reboot, span, None);
            return Ok(Done::Changed);
        }
        let (pressed, span) = timed(&*clock, self.drive(move |driver| driver.reboot(id))).await;
        pressed?;
        self.reset_names(&disks);
        self.note(StepKind::Reboot, span, None);
        // Otherwise the button would be pressed again and again until there is room.
        self.remember_at_least_here(|record| {
            record.reboots = reboots;
            record.phase = Phase::Starting;
        })
        .await;
        Ok(Done::Changed)
    }

    /// Removes everything of the machine; its folder goes last, so that what is left is found again.
    pub(super) async fn remove(&mut self) -> Result<Done, Trouble> {
        let (id, host, folder) = (self.id, Arc::clone(&self.host), self.folder.clone());
        let clock = Arc::clone(&self.host.clock);
        let removing = blocking(move || {
            host.driver.destroy(id)?;
            host.driver.undefine(id)?;
            super::migration::link::remove_sockets(id);
            folder
                .remove()
                .map_err(|error| Trouble::Later(format!("cannot remove the VM's files: {error}")))?;
            host.images.prune().map_err(|error| Trouble::Later(error.to_string()))
        });
        let (removed, span) = timed(&*clock, removing).await;
        self.note(StepKind::Delete, span, removed.as_ref().err());
        // The server may be evacuated back to this host before the deletion is reported.
        (self.record, self.record_read) = (None, false);
        removed.map(|()| Done::Changed)
    }
}
