//! The task that manages one VM of this host, in a loop: observe, decide, run one step.
//!
//! If a kill interrupts a step, the next observation detects what it left. Each step persists its progress in this order:
//!
//! ```text
//! Prepare      disks -> record (made for generation N, on image B)
//! Start        `starting` accepted -> record (Starting) -> domain, paused -> taps filtered -> links up -> runs
//! Report       report accepted -> record (Running, Stopped)
//! ShutDown     record (Leaving) -> power button … -> off
//! Suspend      record (Pausing) -> paused -> links down -> memory saved
//! Operation    see reconcile::Journal
//! Migration    see reconcile::Attempt
//! Remove       domain, files; the folder goes last
//! ```

mod lease;
mod migration;
mod nics;
mod operation;
mod pause;
mod prepare;
mod report;
mod snapshot;
mod start;
mod stop;
mod volumes;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use clock::WallClock;
use compute_protocol::bounds::{REASON_BYTES_MAX, STEPS_MAX, beginning};
use compute_protocol::{Event, Machine, Observed, Power, Step, StepKind, Wanted};
use tokio::sync::{Notify, OwnedSemaphorePermit, watch};
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use crate::agent::Host;
use crate::data_folder::MachineFolder;
use crate::driver::{Domain, Driver, DriverError};
use crate::reconcile::{Found, Next, Record, next};
use crate::{blocking, holds, metadata};

/// How long to wait after something did not work, the first time and at most.
const AGAIN_AFTER: Duration = Duration::from_millis(500);
const AGAIN_AFTER_MAX: Duration = Duration::from_secs(15);
/// How often a waiting VM is checked: an operator may have removed the files of an evacuated one.
const CHECK_EVERY: Duration = Duration::from_secs(10);
/// True of a failed start, but not of a failed operation.
const REBOOT_ADVICE: &str = "a hard reboot tries again, and ";

/// The task's ends that others hold.
pub(crate) struct Handle {
    pub(crate) wish: watch::Sender<Arc<Machine>>,
    pub(crate) observed: watch::Receiver<Observed>,
    /// Tells it that its domain changed.
    pub(crate) news: Arc<Notify>,
}

pub(crate) struct Worker {
    host: Arc<Host>,
    id: Uuid,
    folder: MachineFolder,
    wish: watch::Receiver<Arc<Machine>>,
    observed: watch::Sender<Observed>,
    news: Arc<Notify>,
    /// None until it could be read.
    record: Option<Record>,
    /// False while the record has no file, which may appear with a file system that is mounted late.
    record_read: bool,
    /// The revision for which an operation's result or an evacuation was reported.
    reported_for: Option<u64>,
    seen_running: bool,
    /// The revision of the last wish. They begin anew when the cluster's records were restored.
    revision: u64,
    revision_min: u64,
    /// When it was first asked to shut down, while that lasts, by both clocks.
    asked: Option<(Instant, u64)>,
    /// How often its image could not be fetched.
    fetches: u32,
    /// How often in a row its networks were not ready for a start.
    network_failures: u32,
    nic_attempts: Vec<nics::Attempt>,
    volumes: volumes::Progress,
    /// None until this agent has started the VM or looked at its disks.
    names: Option<volumes::Names>,
    supervisor: Arc<volumes::Supervisor>,
    /// The last wish whose metadata is on disk.
    published: Option<Arc<Machine>>,
    /// A generation that failed, until that is reported.
    failure: Option<(u64, Failure)>,
    steps: Vec<Step>,
    /// Why the attempt to migrate it ended.
    migration_error: Option<String>,
    leased: Option<bool>,
    confirmed_lease: Option<Event>,
}

/// From when to when, in milliseconds since the Unix epoch.
type Span = (u64, u64);

/// What came of a step.
enum Done {
    /// Look again.
    Changed,
    /// The machine is gone and that is known, or the agent ends.
    Gone,
}

/// Why a step was not done.
#[derive(Debug, thiserror::Error)]
enum Trouble {
    /// The machine is not to blame: look again later.
    #[error("{0}")]
    Later(String),
    /// This generation cannot run here.
    #[error("{}", .0.cause)]
    Failed(Failure),
}

/// Why a generation does not run.
#[derive(Clone, Debug)]
struct Failure {
    /// What its user reads: nothing of the host, and what he can do.
    reason: String,
    /// What operators read, in the log and in the steps.
    cause: String,
    again: bool,
}

/// Takes a machine in hand, until it is deleted.
pub(crate) fn tend(host: Arc<Host>, wish: Arc<Machine>) -> Handle {
    let id = wish.id;
    let (wish_sender, wish) = watch::channel(wish);
    let (observed, observed_receiver) = watch::channel(Observed {
        id,
        generation: 0,
        power: Power::Absent,
        reboots: Default::default(),
    });
    let news = Arc::new(Notify::new());
    let supervisor = volumes::Supervisor::new(Arc::clone(&host), wish.clone());
    let supervising = Arc::clone(&supervisor).run(wish.clone(), observed.subscribe(), Arc::clone(&news));
    let worker = Worker {
        folder: host.folder.machine(id),
        host,
        id,
        wish,
        observed,
        news: Arc::clone(&news),
        record: None,
        record_read: false,
        reported_for: None,
        seen_running: false,
        revision: 0,
        revision_min: 0,
        asked: None,
        fetches: 0,
        network_failures: 0,
        nic_attempts: Vec::new(),
        volumes: volumes::Progress::default(),
        names: None,
        supervisor,
        published: None,
        failure: None,
        steps: Vec::new(),
        migration_error: None,
        leased: None,
        confirmed_lease: None,
    };
    tokio::spawn(async {
        tokio::select! {
            () = worker.run() => {}
            never = supervising => match never {},
        }
    });
    Handle {
        wish: wish_sender,
        observed: observed_receiver,
        news,
    }
}

impl Worker {
    async fn run(mut self) {
        let mut pause = AGAIN_AFTER;
        loop {
            let turn = self.host.holds.turn(self.id).await;
            let wish = Arc::clone(&self.wish.borrow_and_update());
            if wish.revision < self.revision {
                (self.revision_min, self.reported_for) = (0, None);
                self.volumes = volumes::Progress::default();
            }
            self.revision = wish.revision;
            let wait = match self.step(&wish, turn).await {
                Ok(Done::Changed) => {
                    pause = AGAIN_AFTER;
                    continue;
                }
                // The server is already coming back.
                Ok(Done::Gone) if self.wish.has_changed().unwrap_or(false) => continue,
                Ok(Done::Gone) => return,
                Err(Trouble::Later(why)) => {
                    tracing::warn!(machine = %self.id, why, "a VM operation failed; retrying");
                    pause = (pause * 2).min(AGAIN_AFTER_MAX);
                    pause
                }
                Err(Trouble::Failed(failure)) => {
                    tracing::warn!(machine = %self.id, cause = failure.cause, "the VM cannot run on this host");
                    self.failure = Some((wish.generation, failure));
                    continue;
                }
            };
            if !self.changes(Some(wait)).await {
                return;
            }
        }
    }

    /// Waits for a newer wish, for news of the domain, or for some time. False when nobody will wish anything any more.
    async fn changes(&mut self, longest: Option<Duration>) -> bool {
        let news = Arc::clone(&self.news);
        let either = async {
            tokio::select! {
                wished = self.wish.changed() => wished.is_ok(),
                () = news.notified() => true,
            }
        };
        match longest {
            None => either.await,
            Some(longest) => timeout(longest, either).await.unwrap_or(true),
        }
    }

    /// A step that consists of waiting for [`Self::changes`].
    async fn rest(&mut self, longest: Option<Duration>) -> Done {
        if self.changes(longest).await {
            Done::Changed
        } else {
            Done::Gone
        }
    }

    async fn step(&mut self, wish: &Arc<Machine>, turn: OwnedSemaphorePermit) -> Result<Done, Trouble> {
        if let Some((generation, failure)) = self.failure.clone() {
            return self.report_failure(wish, generation, failure).await;
        }
        if !is_leaving(wish) {
            let resumed = holds::on_vm(&self.host, self.id, holds::resume).await;
            resumed.map_err(|error| Trouble::Later(format!("cannot resume the VM after a backup: {error}")))?;
        }
        let was_on = is_on(self.observed.borrow().power);
        let found = self.look(wish).await?;
        // After a migration the paused guest waits for this host's report.
        if wish.migration.is_none() && was_on && !found.power.is_some_and(is_on) {
            let networks = Arc::clone(&self.host.networks);
            blocking(move || networks.refresh()).await;
        }
        if found.folder && !is_leaving(wish) && wish.migration.is_none() && self.published.as_ref() != Some(wish) {
            self.publish(wish).await;
        }
        if !is_leaving(wish) && self.leased != Some(wish.lease.is_some()) {
            self.set_leased(wish.lease.is_some()).await;
        }
        let step = next(wish, &found);
        if matches!(step, Next::Rest | Next::Wait) {
            drop(turn);
        }
        if step != Next::Rest {
            tracing::debug!(machine = %self.id, ?step, "next step");
        }
        // Without their file system nothing is there of machines that have disks.
        if matches!(
            step,
            Next::Prepare | Next::Operation(_) | Next::Migration(_) | Next::Report(Event::Deleted)
        ) {
            let host = Arc::clone(&self.host);
            let machines = blocking(move || host.folder.machine_ids()).await;
            machines.map_err(|error| Trouble::Later(format!("is the data folder mounted? {error}")))?;
        }
        // Nobody would stop its relays afterwards.
        if step == Next::Report(Event::Deleted) {
            self.supervisor.sync().await?;
            if wish.wanted == Wanted::Deleted && !self.release_lease(wish).await {
                return Ok(self.rest(Some(AGAIN_AFTER)).await);
            }
        }
        let done = match step {
            Next::Wait => Ok(self.rest(Some(CHECK_EVERY)).await),
            Next::Operation(step) => self.operate(wish, &found, step).await,
            Next::Migration(step) => Box::pin(self.migrate(wish, &found, step)).await,
            Next::Pause => self.pause().await,
            Next::Unpause => self.command(|driver, id| driver.resume(id)).await,
            Next::Suspend => self.suspend(wish).await,
            Next::DiscardSaved => self.command(|driver, id| driver.discard_saved(id)).await,
            Next::RemoveDomain => {
                self.command(|driver, id| driver.destroy(id).and_then(|()| driver.undefine(id)))
                    .await
            }
            Next::Rest => {
                let due = self.update_volumes(wish, &found).await?;
                let due = due.or((!self.confirm_lease(wish).await).then_some(lease::CONFIRM_AGAIN_AFTER));
                self.update_nics(wish, found.power, due).await
            }
            Next::Prepare => self.prepare(wish).await,
            Next::Start => self.start(wish, found.saved).await,
            Next::FinishStart => self.finish_start(wish).await,
            Next::GoOn => self.go_on().await,
            Next::ShutDown => self.shut_down(&found).await,
            Next::Reset => self.reset(wish).await,
            Next::Remove => self.remove().await,
            Next::Report(event) => self.tell(wish, event).await,
            Next::GiveUp(trouble) => Err(failed(trouble.reason(), true)),
        };
        match done {
            Err(Trouble::Failed(failure)) if found.record.journal.current.is_some() => {
                tracing::warn!(machine = %self.id, cause = failure.cause, "an operation failed");
                self.fail_operation(wish, &failure.reason).await.map(|()| Done::Changed)
            }
            done => done,
        }
    }

    /// Saves what the metadata service tells the VM. A failure is retried at the next step.
    async fn publish(&mut self, wish: &Arc<Machine>) {
        let (folder, machine) = (self.folder.clone(), self.as_built(wish));
        match blocking(move || metadata::publish(&folder, machine)).await {
            Ok(()) => self.published = Some(Arc::clone(wish)),
            Err(error) => tracing::warn!(machine = %self.id, %error, "cannot save the VM's metadata"),
        }
    }

    /// The VM with the hardware that its disks were made for.
    fn as_built(&self, wish: &Machine) -> Machine {
        Machine {
            hardware: self
                .record
                .as_ref()
                .map_or(wish.hardware, |record| record.layout.hardware),
            ..wish.clone()
        }
    }

    /// What is there of the machine.
    async fn look(&mut self, wish: &Machine) -> Result<Found, Trouble> {
        let folder = self.folder.clone();
        let written = !self.record_read;
        let (exists, disk, record) = blocking(move || {
            let record = written.then(|| folder.record()).transpose();
            (folder.exists(), folder.has_disk(), record)
        })
        .await;
        match record {
            Ok(None | Some(None)) => {}
            Ok(Some(record)) => (self.record, self.record_read) = (record, true),
            // To remove a machine nothing needs to be known of it.
            Err(_) if is_leaving(wish) => self.record = Some(Record::default()),
            Err(error) => {
                return Err(Trouble::Later(format!("cannot read the VM's record: {error}")));
            }
        }
        let disk = disk || (exists && self.record().layout.root_is_volume);
        let domain = self.domain().await?;
        self.seen_running |= domain.is_some_and(|domain| domain.power == Power::Running);
        if !domain.is_some_and(|domain| domain.power == Power::Running || domain.io_error)
            && let Some((_, began_ms)) = self.asked.take()
        {
            self.note(StepKind::Stop, (began_ms, self.host.clock.now_ms()), None);
        }
        let (id, off) = (self.id, domain.is_some_and(|domain| domain.power == Power::Stopped));
        let saved = off && self.drive(move |driver| driver.is_saved(id)).await?;
        let found = Found {
            saved,
            result_reported: self.reported_for == Some(wish.revision),
            record: self.record().clone(),
            folder: exists,
            disk,
            power: domain.map(|domain| domain.power),
            off: domain.and_then(|domain| domain.off),
            io_error: domain.is_some_and(|domain| domain.io_error),
            seen_running: self.seen_running,
            revision_min: self.revision_min,
        };
        self.observed.send_replace(Observed {
            id: self.id,
            generation: found.record.generation,
            power: found.power.unwrap_or(if disk { Power::Stopped } else { Power::Absent }),
            reboots: found.record.reboots,
        });
        Ok(found)
    }

    async fn domain(&self) -> Result<Option<Domain>, Trouble> {
        let id = self.id;
        Ok(self.drive(move |driver| driver.find(id)).await?)
    }

    /// A step that consists of calling the driver.
    async fn command(&self, call: fn(&dyn Driver, Uuid) -> Result<(), DriverError>) -> Result<Done, Trouble> {
        let id = self.id;
        self.drive(move |driver| call(driver, id)).await?;
        Ok(Done::Changed)
    }

    async fn drive<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Driver) -> Result<T, DriverError> + Send + 'static,
    ) -> Result<T, DriverError> {
        let driver = Arc::clone(&self.host.driver);
        blocking(move || work(&*driver)).await
    }

    fn record(&mut self) -> &mut Record {
        self.record.get_or_insert_default()
    }

    /// Changes what is known of the machine, and writes it down where it has a folder.
    async fn remember(&mut self, change: impl FnOnce(&mut Record)) -> Result<(), Trouble> {
        let mut record = self.record().clone();
        change(&mut record);
        self.write_down(&record).await?;
        self.record = Some(record);
        Ok(())
    }

    /// As [`Self::remember`], for steps that a full disk must not prevent: then this agent alone knows of the change until the
    /// next one is written.
    async fn remember_at_least_here(&mut self, change: impl FnOnce(&mut Record)) {
        let mut record = self.record().clone();
        change(&mut record);
        if let Err(error) = self.write_down(&record).await {
            tracing::warn!(machine = %self.id, %error, "cannot update the VM's record; applying the change anyway");
        }
        self.record = Some(record);
    }

    async fn write_down(&self, record: &Record) -> Result<(), Trouble> {
        let (folder, written) = (self.folder.clone(), record.clone());
        let kept = blocking(move || if folder.exists() { folder.keep(&written) } else { Ok(()) }).await;
        kept.map_err(|error: io::Error| Trouble::Later(format!("cannot write the VM's record: {error}")))
    }

    /// Notes something that was done, for the next report.
    fn note(&mut self, kind: StepKind, (began_ms, ended_ms): Span, error: Option<&Trouble>) {
        if self.steps.len() == STEPS_MAX {
            self.steps.remove(0);
        }
        self.steps.push(Step {
            kind,
            began_ms,
            ended_ms,
            error: error.map(|error| beginning(&error.to_string(), REASON_BYTES_MAX).to_owned()),
        });
    }
}

fn is_leaving(machine: &Machine) -> bool {
    matches!(machine.wanted, Wanted::Deleted | Wanted::Evacuated)
}

fn is_on(power: Power) -> bool {
    matches!(power, Power::Running | Power::Paused)
}

/// Does something, and tells when it began and ended.
async fn timed<T>(clock: &dyn WallClock, work: impl Future<Output = T>) -> (T, Span) {
    let began_ms = clock.now_ms();
    let done = work.await;
    (done, (began_ms, clock.now_ms()))
}

/// Where a refusal is no reason to give the machine up. [`start`] says where it is.
impl From<DriverError> for Trouble {
    fn from(error: DriverError) -> Self {
        Self::Later(error.to_string())
    }
}

/// For reasons that speak of the machine alone.
fn failed(reason: String, again: bool) -> Trouble {
    let cause = reason.clone();
    Trouble::Failed(Failure { reason, cause, again })
}

/// For what programs and libraries of the host say: it has paths and names that are no user's business.
fn host_failed(what: &str, cause: impl ToString) -> Trouble {
    Trouble::Failed(Failure {
        reason: format!("the host could not {what}; {REBOOT_ADVICE}an operator can see why it failed"),
        cause: cause.to_string(),
        again: true,
    })
}
