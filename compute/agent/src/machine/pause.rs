//! Pause and suspend. A suspended VM resumes through an ordinary start, in which libvirt loads its saved memory.

use compute_protocol::{Event, Machine, Power, StepKind};
use uuid::Uuid;

use super::{Done, Trouble, Worker, timed};
use crate::driver::DriverError;
use crate::free_space;
use crate::reconcile::Phase;

impl Worker {
    pub(super) async fn pause(&mut self) -> Result<Done, Trouble> {
        self.remember_at_least_here(|record| record.phase = Phase::Pausing)
            .await;
        self.command(|driver, id| driver.pause(id)).await
    }

    pub(super) async fn suspend(&mut self, machine: &Machine) -> Result<Done, Trouble> {
        self.pause().await?;
        let connected = self.reconnect_volumes().await?;
        let (id, disk, bytes) = (
            self.id,
            self.folder.config_drive(),
            machine.memory_mib.saturating_mul(1 << 20),
        );
        let saving = self.drive(move |driver| {
            // libvirt restores the links as they were saved, on new taps that have no filter yet.
            for nic in driver.nics(id)? {
                driver.set_link(id, &nic, false)?;
            }
            free_space::claim(&disk, bytes, || driver.save(id))
                .map_err(|error| DriverError::Refused(error.to_string()))?
        });
        let (saved, span) = timed(&*self.host.clock, saving).await;
        let refused = matches!(saved, Err(DriverError::Refused(_)));
        let saved = saved.map_err(Trouble::from);
        self.note(StepKind::Suspend, span, saved.as_ref().err());
        // The request of a killed agent may have saved it meanwhile.
        if refused && self.domain().await?.is_some_and(|domain| domain.power == Power::Paused) {
            let event = Event::OperationFailed {
                id: Uuid::nil(),
                reason: match connected {
                    true => "the host could not save the VM's memory; its disk may be full".into(),
                    false => "the VM cannot be suspended while one of its volumes is unavailable".into(),
                },
                power: Power::Paused,
            };
            self.revision_min = self.report(machine, event).await?.revision;
        }
        saved.map(|()| Done::Changed)
    }
}
