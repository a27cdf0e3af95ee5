//! Runs each stage of an operation; `reconcile::Journal` defines their order.

use std::io;
use std::sync::Arc;

use compute_protocol::bounds::{REASON_BYTES_MAX, beginning};
use compute_protocol::{Machine, Operation, OperationKind, Power};

use super::{Done, REBOOT_ADVICE, Trouble, Worker, failed, host_failed};
use crate::blocking;
use crate::data_folder::MachineFolder;
use crate::disks::{Layout, switch};
use crate::reconcile::{self, Found, OperationStep, Phase, Record, Stage};

const HAS_DISKS: &str =
    "the new host already has disks of this server; a hard reboot uses them, and a rebuild replaces them";

impl Worker {
    pub(super) async fn operate(
        &mut self,
        machine: &Arc<Machine>,
        found: &Found,
        step: OperationStep,
    ) -> Result<Done, Trouble> {
        let kind = found.record.journal.kind(machine);
        match step {
            OperationStep::Begin(operation) => {
                // The VM keeps running if the operation fails early, and the failed server would get no permission for that.
                if found.is_active() && found.record.ran {
                    self.record().generation = machine.generation;
                }
                self.begin(&operation).await?;
            }
            OperationStep::Fail(reason) => return Err(failed(reason, false)),
            OperationStep::Run(Stage::Prepare) => return self.prepare_operation(machine, found).await,
            OperationStep::Run(Stage::Install { layout }) => {
                let rebuilds = kind == Some(&OperationKind::Rebuild) && !layout.root_is_volume;
                let installed = self.change_files(move |folder| {
                    if rebuilds {
                        // Its boot entries name the old disk's partitions.
                        switch::set_aside(&folder.nvram())?;
                    }
                    switch::install(folder)
                });
                installed
                    .await
                    .map_err(|error| host_failed("replace the VM's disks", error))?;
                self.commit(|record| switched(record, *layout)).await?;
            }
            OperationStep::Run(Stage::Restore) => {
                self.change_files(switch::restore).await?;
                self.commit(|record| {
                    let layout = record.journal.previous.take().unwrap_or_else(|| record.layout.clone());
                    switched(record, layout);
                })
                .await?;
            }
            OperationStep::Run(Stage::Start) => {
                self.commit(|record| {
                    // The operation's result reports the power state.
                    match found.is_active().then(|| found.guest_power()) {
                        Some(Power::Running) if kind.is_some() => (record.phase, record.starts) = (Phase::Running, 0),
                        None if kind.is_some() => record.phase = Phase::Stopped,
                        _ => {}
                    }
                    if kind != Some(&OperationKind::Resize) {
                        record.journal.previous = None;
                    }
                    record.journal.advance(Stage::CleanUp);
                })
                .await?;
            }
            OperationStep::Run(Stage::CleanUp) => self.clean_up(&found.record).await?,
        }
        Ok(Done::Changed)
    }

    /// Turns the unfinished operation back.
    pub(super) async fn fail_operation(&mut self, machine: &Machine, reason: &str) -> Result<(), Trouble> {
        let reason = beginning(&reason.replace(REBOOT_ADVICE, ""), REASON_BYTES_MAX).to_owned();
        let journal = &self.record().journal;
        let goes_back = matches!(
            journal.kind(machine),
            Some(OperationKind::RevertResize | OperationKind::Unrescue)
        );
        match journal.current.as_ref().map(|entry| entry.stage.clone()) {
            // No disk has changed, and staged ones may be what fills the host's disk.
            Some(Stage::Prepare) => self.remember_at_least_here(|record| record.journal.fail(reason)).await,
            // The VM has its own disks again; an ordinary start follows, and reports its own failure.
            Some(Stage::Start) if goes_back => {
                self.commit(|record| {
                    record.journal.previous = None;
                    record.journal.advance(Stage::CleanUp);
                })
                .await?;
            }
            Some(Stage::Install { .. } | Stage::Start) => self.commit(|record| record.journal.fail(reason)).await?,
            Some(Stage::Restore | Stage::CleanUp) | None => return Err(Trouble::Later(reason)),
        }
        Ok(())
    }

    async fn begin(&mut self, operation: &Operation) -> Result<(), Trouble> {
        self.change_files(MachineFolder::make).await?;
        let begun = self.commit(|record| record.journal.begin(operation)).await;
        let Err(error) = begun else { return Ok(()) };
        tracing::warn!(machine = %self.id, %error, "cannot record the beginning of an operation");
        let journal = &mut self.record().journal;
        journal.begin(operation);
        // These two free disk space, and can begin again after a crash.
        if !matches!(
            operation.kind,
            OperationKind::ConfirmResize | OperationKind::RevertResize
        ) {
            journal.fail("the host's disk is full or cannot be written".into());
            journal.finish();
        }
        Ok(())
    }

    async fn prepare_operation(&mut self, machine: &Arc<Machine>, found: &Found) -> Result<Done, Trouble> {
        let kind = found.record.journal.kind(machine);
        if !found.disk && !matches!(kind, Some(OperationKind::Rebuild | OperationKind::Evacuate)) {
            return Err(failed(reconcile::Trouble::DiskIsGone.reason(), false));
        }
        if found.disk && kind == Some(&OperationKind::Evacuate) && reconcile::has_local_data(machine) {
            return Err(failed(HAS_DISKS.into(), false));
        }
        self.remove_leftovers(&found.record).await?;
        let (before, target) = (found.record.layout.clone(), Arc::clone(machine));
        let (layout, held) = match (kind, &machine.rescue) {
            (Some(OperationKind::Snapshot { upload }), _) => {
                self.snapshot(machine, upload).await?;
                return Ok(self.skip_to_clean_up().await);
            }
            (Some(OperationKind::ConfirmResize), _) => return Ok(self.skip_to_clean_up().await),
            (Some(OperationKind::Rebuild | OperationKind::Evacuate), _) => {
                let Some((source, held)) = self.fetch_root(machine).await? else {
                    return Ok(self.interrupted());
                };
                (self.build(move |disks| disks.fresh(&target, source)).await?, held)
            }
            (Some(OperationKind::Rescue), Some(image)) => {
                let Some((source, held)) = self.fetch(image).await? else {
                    return Ok(self.interrupted());
                };
                (self.build(move |disks| disks.rescue(source, before)).await?, held)
            }
            (Some(OperationKind::Resize), _) => (
                self.build(move |disks| disks.resized(&target, before)).await?,
                Vec::new(),
            ),
            (Some(OperationKind::Unrescue), _) => (Layout { rescue: None, ..before }, Vec::new()),
            _ => return Err(failed("the host's agent is too old for this request".into(), false)),
        };
        let committed = self
            .commit(|record| {
                record.journal.previous = found.disk.then(|| record.layout.clone());
                record.journal.advance(Stage::Install {
                    layout: Box::new(layout),
                });
            })
            .await;
        // From here on the journal holds the images.
        blocking(move || drop(held)).await;
        committed.map_err(|error| host_failed("create the VM's disks", error))?;
        Ok(Done::Changed)
    }

    async fn skip_to_clean_up(&mut self) -> Done {
        self.remember_at_least_here(|record| record.journal.advance(Stage::CleanUp))
            .await;
        Done::Changed
    }

    async fn clean_up(&mut self, record: &Record) -> Result<(), Trouble> {
        self.remove_leftovers(record).await?;
        let images = Arc::clone(&self.host.images);
        if let Err(error) = blocking(move || images.prune()).await {
            tracing::warn!(%error, "cannot remove unused images");
        }
        self.remember_at_least_here(|record| record.journal.finish()).await;
        Ok(())
    }

    async fn remove_leftovers(&mut self, record: &Record) -> Result<(), Trouble> {
        if record.journal.current.as_ref().is_some_and(|entry| entry.is_snapshot) {
            self.clean_up_snapshot().await?;
        } else if record.journal.previous.is_none() {
            let layout = record.layout.clone();
            self.change_files(move |folder| switch::remove_unused(folder, &layout))
                .await?;
        }
        Ok(())
    }

    /// Writes the record so that a power cut cannot reorder it with the renames before and after.
    pub(super) async fn commit(&mut self, change: impl FnOnce(&mut Record)) -> Result<(), Trouble> {
        self.change_files(MachineFolder::sync).await?;
        self.remember(change).await?;
        self.change_files(MachineFolder::sync).await
    }

    pub(super) async fn change_files(
        &self,
        work: impl FnOnce(&MachineFolder) -> io::Result<()> + Send + 'static,
    ) -> Result<(), Trouble> {
        let folder = self.folder.clone();
        let done = blocking(move || work(&folder)).await;
        done.map_err(|error| Trouble::Later(format!("cannot change the VM's files: {error}")))
    }
}

/// The VM is off and has other disks, which no ordinary start may create again.
fn switched(record: &mut Record, layout: Layout) {
    (record.layout, record.ran, record.phase) = (layout, true, Phase::Leaving);
    (record.starts, record.failed) = (0, 0);
    record.config_drive.clear();
    record.journal.advance(Stage::Start);
}
