//! Handles a host's report about one VM, and responds only after the change is committed.

use compute_protocol::{Event, Report, Verdict, plan};
use ledger::{ATTEMPTS_MAX, LedgerError};
use uuid::Uuid;

use crate::entry::Entry;
use crate::report::{Outcome, reported, unsupported};
use crate::rows::{Assignment, Server, Stored, names};
use crate::servers::{Destination, Relocation};
use crate::service::Compute;
use crate::volumes::host::failed_request;

impl Compute {
    /// What the rows say to a report. The agent repeats a report that was not answered.
    pub(crate) async fn report(&self, host: &str, report: &Report) -> Result<Verdict, LedgerError> {
        let is_accepted = match &report.event {
            Event::Migration { id, stage } => {
                Some(Box::pin(self.report_migration(host, report.machine, *id, stage)).await?)
            }
            Event::Leased { policy, revision } => {
                Some(Box::pin(self.confirm_lease(host, report.machine, *policy, *revision)).await?)
            }
            _ => None,
        };
        match is_accepted {
            Some(true) => return self.accepted(host, report.machine).await,
            Some(false) => return Ok(refused("the VM's desired state has changed")),
            None => {}
        }
        if report.event == Event::Starting && !self.contacts.is_current(host, report.agent) {
            return Ok(refused("another agent of this host polled more recently; poll first"));
        }
        if report.event == Event::Starting && self.delays_start(host, report.machine).await? {
            return Ok(refused("the metadata was restored, and the VM may run on another host"));
        }
        // Not the ledger's loop: too many conflicts are a verdict here, and no error.
        for _ in 0..ATTEMPTS_MAX {
            if let Some(verdict) = self.try_report(host, report).await? {
                return Ok(verdict);
            }
        }
        Ok(refused("the VM is being changed concurrently; report again"))
    }

    /// None if the VM's row changed meanwhile.
    async fn try_report(&self, host: &str, report: &Report) -> Result<Option<Verdict>, LedgerError> {
        let Some(server) = self.server(report.machine).await? else {
            return Ok(Some(self.left(host, report, false).await?));
        };
        match report.event {
            Event::Running => self.contacts.keep_start(host, &server.row.project, true),
            Event::Failed { again: true, .. } => self.contacts.keep_start(host, &server.row.project, false),
            _ => {}
        }
        let outcome = reported(&server.row, host, report, self.ledger.now_ms());
        // The host may have lost its firmware, or gone back to an older agent, since the VM was placed there.
        let missing = match report.event {
            Event::Starting => self.missing(host, &server.row).await?,
            _ => Vec::new(),
        };
        let unable = !missing.is_empty();
        let outcome = match outcome {
            Outcome::Known | Outcome::Changed(_) if unable => reported(
                &server.row,
                host,
                &unsupported(&server.row, report, &missing),
                self.ledger.now_ms(),
            ),
            outcome @ (Outcome::Again(_) | Outcome::Changed(_)) => self
                .fall_back_to_shelved_image(&server.row, &report.event)
                .map_or(outcome, |after| Outcome::Changed(Box::new(after))),
            outcome => outcome,
        };
        let (destination, after) = match outcome {
            Outcome::Refused(_) if !server.row.is_on(host) => {
                return Ok(Some(self.left(host, report, server.row.has_only_volumes()).await?));
            }
            Outcome::Refused(why) => return Ok(Some(refused(why))),
            Outcome::Known => {
                self.note_steps(host, report).await?;
                return Ok(Some(self.accepted(host, report.machine).await?));
            }
            Outcome::Gone => (None, None),
            Outcome::Changed(after) => (None, Some(after)),
            Outcome::Again(mut after) => (self.retry(&mut after).await?, Some(after)),
        };
        if self.change(host, report, &server, after, destination).await? {
            if unable {
                return Ok(Some(refused(
                    "this host lacks features that the VM's image or networks need",
                )));
            }
            return Ok(Some(self.accepted(host, report.machine).await?));
        }
        Ok(None)
    }

    /// The features without which a host's present agent must not start a VM.
    async fn missing(&self, host: &str, server: &Server) -> Result<Vec<String>, LedgerError> {
        let mut required = self.requirements(server).await?;
        // A VM of release 0.2 stays usable until its host has had a newer agent. Only then could its rules change.
        let is_old = !server.cards.is_empty()
            && server.placement.as_ref().is_some_and(|at| at.has_run)
            && self.network.host(host).await?.is_none();
        required.network.retain(|need| need == plan::FEATURE && !is_old);
        Ok(self.contacts.missing(host, &required))
    }

    /// Commits what became of a machine, with the steps that led there.
    async fn change(
        &self,
        host: &str,
        report: &Report,
        server: &Stored<Server>,
        after: Option<Box<Server>>,
        destination: Option<Destination>,
    ) -> Result<bool, LedgerError> {
        let id = server.row.id;
        self.release_closed(&server.row, after.as_deref()).await;
        let mut entry = Entry::default();
        let Some(mut after) = after else {
            entry.remove_server(server, self.ledger.now_ms());
            self.add_steps(&mut entry, host, report, Some(false)).await?;
            let committed = self.committed(entry).await?;
            if committed {
                // Nobody may be waiting for it.
                let _waiting = self.gone.send(id);
            }
            return Ok(committed);
        };
        match destination {
            Some(destination) => {
                destination.apply(&mut entry, &mut after);
                entry.move_server(server, &after, destination.most);
            }
            None => entry.change_server(server, &after),
        }
        if let Some((request, reason)) = failed_request(&server.row, &report.event) {
            self.edit_actions(&mut entry, id, |actions| {
                actions.fail_request(request, after.updated_ms, reason)
            })
            .await?;
            return self.committed(entry).await;
        }
        let has_failed = matches!(report.event, Event::OperationFailed { .. });
        let ended = (has_failed || after.task.is_none()).then(|| after.fault.is_some());
        self.add_steps(&mut entry, host, report, ended).await?;
        self.committed(entry).await
    }

    /// Keeps what a host did where nothing else is new: disks are made before a start is asked for. When somebody was
    /// faster it is lost; nothing but the record of times depends on it.
    async fn note_steps(&self, host: &str, report: &Report) -> Result<(), LedgerError> {
        let mut entry = Entry::default();
        if !report.steps.is_empty() && self.add_steps(&mut entry, host, report, None).await? {
            self.committed(entry).await?;
        }
        Ok(())
    }

    /// Adds what a host did to the machine's actions. Those under way end when `ended` says whether they failed. Answers
    /// whether anything is new.
    async fn add_steps(
        &self,
        entry: &mut Entry,
        host: &str,
        report: &Report,
        ended: Option<bool>,
    ) -> Result<bool, LedgerError> {
        let now_ms = self.ledger.now_ms();
        self.edit_actions(entry, report.machine, |actions| {
            actions.add_steps(host, &report.steps);
            match (ended, &report.event) {
                (Some(_), Event::OperationFailed { reason, .. }) => actions.fail(now_ms, reason),
                (Some(failed), _) => actions.end(now_ms, failed),
                (None, _) => {}
            }
        })
        .await
    }

    /// Prepares the next try of a VM that did not start. It moves to another host if it cannot have run on this one.
    async fn retry(&self, server: &mut Server) -> Result<Option<Destination>, LedgerError> {
        let destination = match server.placement.as_ref().is_some_and(|placement| placement.started) {
            true => None,
            false => self.relocate(server, Relocation::Retry).await?.ok(),
        };
        if let Some(placement) = &mut server.placement {
            placement.generation += 1;
            if let Some(destination) = &destination {
                placement.host.clone_from(&destination.host);
            }
        }
        Ok(destination)
    }

    /// A report about a machine that is not, or no longer, on this host: that nothing is left of it ends the matter.
    async fn left(&self, host: &str, report: &Report, has_only_volumes: bool) -> Result<Verdict, LedgerError> {
        let name = names::assignment(host, report.machine);
        // Since a late report, the VM may have run on this host again. Then the host must not get its lease back.
        let current = self.ledger.get::<Assignment>(&name).await?;
        if current.is_some_and(|current| current.row.generation > report.generation) {
            return Ok(refused("the VM's desired state has changed"));
        }
        // The old VM is off, and its host has none of its data.
        if report.event == Event::Evacuated && has_only_volumes {
            self.drop_copy(host, report.machine, report.generation).await?;
            return self.accepted(host, report.machine).await;
        }
        if report.event == Event::Deleted {
            // An operator may have removed an evacuated copy on the host itself.
            self.drop_copy(host, report.machine, report.generation).await?;
        }
        let left: Option<Stored<Assignment>> = self.ledger.get(&name).await?;
        let is_copy = left.as_ref().is_some_and(|left| left.row.evacuated);
        match report.event {
            Event::Evacuated | Event::Stopped { .. } | Event::Deleted if is_copy => {
                return self.accepted(host, report.machine).await;
            }
            Event::Deleted => {}
            _ => return Ok(refused("there is no such VM on this host")),
        }
        if let Some(left) = left.filter(|left| left.row.left && left.row.generation <= report.generation) {
            let mut entry = Entry::default();
            entry.remove(name, left.unchanged());
            // When somebody was faster, the machine is here again, and the agent hears of it.
            self.committed(entry).await?;
        }
        self.accepted(host, report.machine).await
    }

    /// Yes, and how new a wish has to be that the report did not overtake.
    async fn accepted(&self, host: &str, machine: Uuid) -> Result<Verdict, LedgerError> {
        let assignment = self.ledger.record(&names::assignment(host, machine)).await?;
        Ok(Verdict {
            accepted: true,
            why: None,
            revision: assignment.map_or(0, |assignment| assignment.version),
        })
    }
}

fn refused(why: &str) -> Verdict {
    Verdict {
        accepted: false,
        why: Some(why.to_owned()),
        revision: 0,
    }
}
