//! Schedules, which create backups and delete old ones. A schedule has the id of its volume or server.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use ledger::{Stored, retry};
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::delete::LOCK_MARGIN_MS;
use super::locations::choose;
use super::{Backup, HOUR_MS, MINUTE_MS, NewBackup, Subject};
use crate::quota::{BACKUP_GIGABYTES, BACKUPS};
use crate::table::{Row, replace};
use crate::{State, Volume, Volumes, names};

const POLL: Duration = Duration::from_secs(10);
const RETRY_MS: u64 = 10 * MINUTE_MS;
const GRACE_MIN_MS: u64 = 15 * MINUTE_MS;
const RUNS_AT_ONCE: usize = 8;

/// When a volume or server is backed up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// The project that owns it.
    pub project: String,
    /// When its newest complete backup began.
    pub succeeded_ms: Option<u64>,
    /// Why its last run failed.
    pub error: Option<String>,
    pub(crate) subject: Subject,
    pub(crate) user: String,
    /// `None` follows the cluster's default.
    pub(crate) location: Option<String>,
    pub(crate) interval_minutes: u64,
    /// Periods begin this long after the multiples of the interval in Unix time.
    pub(crate) offset_minutes: u64,
    pub(crate) keep: u64,
    pub(crate) attempted_ms: Option<u64>,
    pub(crate) is_running: bool,
    pub(crate) created_ms: u64,
}

impl Schedule {
    /// `volume` or `server`, and its id.
    #[must_use]
    pub fn subject(&self) -> (&'static str, Uuid) {
        match self.subject {
            Subject::Volume(id) => ("volume", id),
            Subject::Server(id) => ("server", id),
        }
    }

    fn interval_ms(&self) -> u64 {
        self.interval_minutes * MINUTE_MS
    }

    fn period_end_ms(&self, at_ms: u64) -> u64 {
        at_ms + self.interval_ms() - at_ms.saturating_sub(self.offset_minutes * MINUTE_MS) % self.interval_ms()
    }

    pub(crate) fn next_ms(&self, now_ms: u64) -> u64 {
        // A time far ahead comes from a wrong clock.
        match self.attempted_ms.filter(|at_ms| *at_ms < now_ms + HOUR_MS) {
            None => now_ms,
            Some(at_ms) if self.error.is_some() => self.period_end_ms(at_ms).min(at_ms + RETRY_MS),
            Some(at_ms) => self.period_end_ms(at_ms),
        }
    }

    pub(crate) fn is_overdue(&self, now_ms: u64) -> bool {
        let due_ms = self
            .succeeded_ms
            .map_or(self.created_ms, |at_ms| self.period_end_ms(at_ms));
        now_ms > due_ms + (self.interval_ms() / 2).max(GRACE_MIN_MS)
    }

    pub(super) fn started(&self, now_ms: u64) -> Self {
        Self {
            attempted_ms: Some(now_ms),
            is_running: true,
            ..self.clone()
        }
    }
}

impl Row for Schedule {
    const KIND: &'static str = "backup_schedule";
    const TITLE: &'static str = "Backup schedule";

    fn id(&self) -> Uuid {
        self.subject().1
    }

    fn project(&self) -> &str {
        &self.project
    }

    fn created_ms(&self) -> u64 {
        self.created_ms
    }

    fn touch(&mut self, _: u64) {}

    fn has_job(&self) -> bool {
        false
    }

    fn indexes(&self) -> Vec<Vec<u8>> {
        Vec::new()
    }

    fn counters(&self) -> Vec<Vec<u8>> {
        Vec::new()
    }

    fn usage(&self) -> [(&'static str, u64); 2] {
        [(BACKUPS, 0), (BACKUP_GIGABYTES, 0)]
    }
}

/// The backups of one run.
#[derive(Default)]
struct Run {
    available: Vec<Uuid>,
    failed: Vec<Uuid>,
    damaged: Vec<Uuid>,
    volumes: usize,
    begun_ms: u64,
    error: Option<String>,
}

impl Run {
    fn is_complete(&self) -> bool {
        self.available.len() == self.volumes
    }
}

/// The backups to delete, of runs that are given newest first. Of the incomplete runs, only the newest with any data stays, until
/// a later one is complete.
fn expired(runs: &[Run], keep: u64) -> Vec<Uuid> {
    let (mut complete, mut has_data, mut ids) = (0, false, Vec::new());
    for run in runs {
        complete += u64::from(run.is_complete());
        if complete > keep || (has_data && !run.is_complete()) {
            ids.extend(&run.available);
        }
        has_data |= !run.available.is_empty();
        ids.extend(&run.failed);
        ids.extend(run.damaged.iter().filter(|_| complete > 0));
    }
    ids
}

impl Volumes {
    /// Creates a schedule, or changes the settings of the subject's schedule.
    pub(crate) async fn set_schedule(&self, new: Schedule) -> Result<Schedule, Refusal> {
        let (_, lock_ms) = choose(&self.backup_locations().await?.row, new.location.as_deref())?.locks(0);
        self.check_quota_fits(&new, lock_ms.map_or(0, |ms| ms + LOCK_MARGIN_MS))
            .await?;
        retry(|| async {
            let (before, mut after) = (self.find::<Schedule>(new.id()).await?, new.clone());
            if let Some(Stored { row: old, .. }) = before.as_ref().filter(|old| old.row.project == new.project) {
                (after.succeeded_ms, after.error) = (old.succeeded_ms, old.error.clone());
                (after.is_running, after.created_ms) = (old.is_running, old.created_ms);
                after.attempted_ms = old.attempted_ms.filter(|_| old.is_running || old.error.is_none());
            }
            Ok(self
                .commit(replace(before.as_ref(), Some(&after)))
                .await?
                .then_some(after))
        })
        .await
    }

    /// Refuses a schedule that would stop at the quota even if the project had no other backups.
    async fn check_quota_fits(&self, new: &Schedule, lock_ms: u64) -> Result<(), Refusal> {
        let volumes = match new.subject {
            Subject::Volume(id) => vec![id],
            Subject::Server(id) => self.server_to_back_up(id, &new.project).await?.volumes,
        };
        let mut gib = 0;
        for id in &volumes {
            gib += self.get::<Volume>(*id).await?.row.size_gib;
        }
        let (quota, runs) = (
            self.quota(&new.project).await?,
            new.keep.max(lock_ms.div_ceil(new.interval_ms())) + 1,
        );
        for (resource, needed) in [(BACKUPS, runs * volumes.len() as u64), (BACKUP_GIGABYTES, runs * gib)] {
            if u64::try_from(quota[resource]).is_ok_and(|limit| limit < needed) {
                return Err(Refusal::TooLarge(format!(
                    "The schedule holds up to {runs} runs, including those under object lock, and needs a quota of {needed} {resource}. The project's limit is {}: an administrator can raise it with `openstack quota set`.",
                    quota[resource]
                )));
            }
        }
        Ok(())
    }

    /// Its backups stay.
    pub(crate) async fn delete_schedule(&self, schedule: &Schedule) -> Result<(), Refusal> {
        retry(|| async {
            let found = self
                .find::<Schedule>(schedule.id())
                .await?
                .filter(|found| found.row.project == schedule.project);
            Ok((found.is_none() || self.commit(replace(found.as_ref(), None)).await?).then_some(()))
        })
        .await
    }

    /// The schedules whose newest complete backup is too old.
    pub async fn overdue_backups(&self) -> Result<Vec<Schedule>, Refusal> {
        self.schedules(Schedule::is_overdue).await
    }

    async fn schedules(&self, wanted: impl Fn(&Schedule, u64) -> bool) -> Result<Vec<Schedule>, Refusal> {
        let (mut found, now_ms) = (Vec::new(), self.ledger.now_ms());
        let select = |schedule: Schedule| {
            found.extend(wanted(&schedule, now_ms).then_some(schedule));
            ControlFlow::Continue(())
        };
        self.scan(None, None, select).await?;
        Ok(found)
    }

    /// Runs the schedules and deletes the objects of deleted backups, forever.
    pub fn watch_backups(self: Arc<Self>) -> BoxFuture<'static, ()> {
        async fn repeat<F: Future<Output = Result<(), Refusal>>>(round: impl Fn() -> F) {
            loop {
                tokio::time::sleep(POLL).await;
                if let Err(error) = round().await {
                    tracing::debug!(%error, "cannot read the records of volume backups");
                }
            }
        }
        Box::pin(async move {
            while !self.is_used().await.unwrap_or(false) {
                tokio::time::sleep(POLL).await;
            }
            tokio::join!(repeat(|| self.run_schedules()), repeat(|| self.clean_up_backups()));
        })
    }

    pub(crate) async fn run_schedules(&self) -> Result<(), Refusal> {
        let active = self
            .schedules(|schedule, now_ms| schedule.is_running || schedule.next_ms(now_ms) <= now_ms)
            .await?;
        let advance = |schedule: Schedule| async move {
            if let Err(error) = Box::pin(self.advance_schedule(schedule.id())).await {
                tracing::info!(schedule = %schedule.id(), %error, "a backup schedule will be checked again");
            }
        };
        stream::iter(active).for_each_concurrent(RUNS_AT_ONCE, advance).await;
        Ok(())
    }

    async fn advance_schedule(&self, id: Uuid) -> Result<(), Refusal> {
        let before = self.get::<Schedule>(id).await?;
        let (mut after, now_ms) = (before.row.clone(), self.cluster_time_ms().await?);
        if !(after.is_running || after.next_ms(now_ms) <= now_ms)
            || self.ledger.count(&names::backing_up(id)).await? > 0
        {
            return Ok(());
        }
        if self.owner_of(after.subject).await?.as_ref() != Some(&after.project) {
            return self.delete_schedule(&after).await;
        }
        let runs = self.runs(&after).await?;
        // Another process may have started a run, or the user may have raised `keep`.
        if self.get::<Schedule>(id).await?.version != before.version {
            return Ok(());
        }
        if after.is_running {
            after.is_running = false;
            after.succeeded_ms = runs.iter().find(|run| run.is_complete()).map(|run| run.begun_ms);
            after.error = runs.first().filter(|run| !run.is_complete()).map(|run| {
                run.error
                    .clone()
                    .unwrap_or_else(|| "A backup of the last run was deleted.".into())
            });
            if self.commit(replace(Some(&before), Some(&after))).await? {
                self.delete_expired(&runs, after.keep).await?;
            }
            return Ok(());
        }
        self.delete_expired(&runs, after.keep).await?;
        let new = NewBackup {
            project: after.project.clone(),
            user: after.user.clone(),
            name: Some(format!("scheduled-{}Z", &openstack::form::moment(now_ms)[..16])),
            location: after.location.clone(),
            incremental: true,
            force: true,
            schedule: Some((before.clone(), now_ms)),
            ..NewBackup::default()
        };
        if let Err(refusal) = self.create_backups(after.subject, &new).await {
            (after.attempted_ms, after.error) = (Some(now_ms), Some(refusal.to_string()));
            self.commit(replace(Some(&before), Some(&after))).await?;
        }
        Ok(())
    }

    async fn delete_expired(&self, runs: &[Run], keep: u64) -> Result<(), Refusal> {
        for id in expired(runs, keep) {
            match self.delete_backup(id, false).await {
                // One that is locked or being restored waits for a later run.
                Err(Refusal::BadRequest(_) | Refusal::NotFound(_)) => {}
                deleted => deleted?,
            }
        }
        Ok(())
    }

    /// Newest first.
    async fn runs(&self, schedule: &Schedule) -> Result<Vec<Run>, Refusal> {
        let mut runs = BTreeMap::<_, Run>::new();
        let add = |backup: Backup| {
            let run = runs.entry(backup.manifest.run).or_default();
            run.volumes = backup.manifest.server.as_ref().map_or(1, |server| server.backups.len());
            run.begun_ms = backup.manifest.run.map_or(0, |(_, at_ms)| at_ms);
            run.damaged
                .extend((backup.state == State::Ready && backup.status() != "available").then_some(backup.id));
            run.available
                .extend((backup.status() == "available").then_some(backup.id));
            run.failed.extend((backup.state == State::Error).then_some(backup.id));
            run.error = run.error.take().or(backup.error);
            ControlFlow::Continue(())
        };
        self.scan(Some(&names::scheduled(&schedule.project, schedule.id())), None, add)
            .await?;
        Ok(runs.into_values().rev().collect())
    }
}
