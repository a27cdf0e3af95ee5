//! Reports a VM's events to the compute service, and acts on the responses.

use compute_protocol::bounds::{REASON_BYTES_MAX, beginning};
use compute_protocol::{Event, Machine, Report, StopCause, Verdict};

use super::volumes::Names;
use super::{Done, Failure, Trouble, Worker, is_leaving};
use crate::reconcile::{Phase, Record};

impl Worker {
    /// Reports what is so already, and remembers that it was heard.
    pub(super) async fn tell(&mut self, wish: &Machine, event: Event) -> Result<Done, Trouble> {
        let verdict = self.report(wish, event.clone()).await?;
        if event == Event::Deleted {
            // Whatever the word is, nothing is left here to act on.
            return Ok(Done::Gone);
        }
        if event == Event::Evacuated {
            self.reported_for = Some(wish.revision);
            return Ok(Done::Changed);
        }
        if !verdict.accepted {
            let why = verdict.why.unwrap_or_default();
            return Err(Trouble::Later(format!(
                "the compute service does not accept {event:?}: {why}"
            )));
        }
        match event {
            Event::Running => {
                let running =
                    |record: &mut Record| (record.phase, record.ran, record.starts) = (Phase::Running, true, 0);
                // The first run protects the disk. Later, a full disk must not keep the NICs waiting.
                if self.record().ran {
                    self.remember_at_least_here(running).await;
                } else {
                    self.remember(running).await?;
                }
            }
            Event::Stopped { cause } => {
                if cause != StopCause::Wanted {
                    // The row changes for it; an older wish would start the machine again.
                    self.revision_min = verdict.revision;
                }
                self.remember(|record| record.phase = Phase::Stopped).await?;
            }
            Event::Starting => {
                let generation = wish.generation;
                self.remember(|record| {
                    record.generation = generation;
                    record.phase = Phase::Starting;
                })
                .await?;
            }
            Event::Paused => self.remember_at_least_here(|record| record.phase = Phase::Paused).await,
            Event::Suspended => {
                self.remember_at_least_here(|record| record.phase = Phase::Suspended)
                    .await
            }
            Event::OperationDone { .. } | Event::Migration { .. } | Event::OperationFailed { .. } => {
                self.reported_for = Some(wish.revision)
            }
            Event::Failed { .. }
            | Event::Evacuated
            | Event::Deleted
            | Event::VolumeAttached { .. }
            | Event::VolumeDetached { .. }
            | Event::AttachFailed { .. }
            | Event::DetachFailed { .. }
            | Event::VolumesRenamed
            | Event::Leased { .. }
            | Event::Password { .. }
            | Event::Waiting { .. }
            | Event::Other => {}
        }
        Ok(Done::Changed)
    }

    /// Ends what a failed start left, and reports the failure until it is heard.
    pub(super) async fn report_failure(
        &mut self,
        wish: &Machine,
        generation: u64,
        failure: Failure,
    ) -> Result<Done, Trouble> {
        if wish.generation != generation || wish.operation.is_some() || is_leaving(wish) {
            self.failure = None;
            return Ok(Done::Changed);
        }
        let id = self.id;
        self.drive(move |driver| driver.destroy(id)).await?;
        let event = Event::Failed {
            reason: beginning(&failure.reason, REASON_BYTES_MAX).to_owned(),
            again: failure.again,
        };
        // When it is refused there is a newer state on its way; this generation is given up all the same.
        self.report(wish, event).await?;
        self.remember(|record| record.failed = generation).await?;
        self.failure = None;
        Ok(Done::Changed)
    }

    pub(super) async fn report(&mut self, wish: &Machine, event: Event) -> Result<Verdict, Trouble> {
        let record = self.record().clone();
        let report = Report {
            agent: self.host.agent,
            machine: self.id,
            // What runs is of the generation that was accepted; all else speaks of the wish.
            generation: match event {
                Event::Running => record.generation,
                _ => wish.generation,
            },
            event,
            reboots: record.reboots,
            steps: self.steps.clone(),
            names: self.names.iter().flat_map(Names::all).collect(),
        };
        let verdict = self.host.client.report(&report).await;
        let verdict = verdict.map_err(|error| Trouble::Later(error.to_string()))?;
        if verdict.accepted {
            self.steps.clear();
        }
        Ok(verdict)
    }
}
