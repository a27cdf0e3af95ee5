//! The volumes of all projects, with what the volume servers report about their connections, and their overdue backups.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use halo_cli::terminal;
use node::health::ProblemLine;
use openstack::Refusal;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;
use volume::export::Statistics;
use volume::{Damaged, Schedule, Volumes};

use super::AdminParts;
use super::handlers::{Answer, Parts};

/// Metrics leave out a list that is older than this.
const AGE_MAX: Duration = Duration::from_secs(300);
/// Between two lists for metrics. A scrape needs no token, and a list reads every volume.
const LIST_PAUSE: Duration = Duration::from_secs(60);
/// Likewise between two lists of overdue backups, which read every schedule.
const OVERDUE_PAUSE: Duration = Duration::from_secs(10);
/// After this, the status and metrics show the previous list.
const OVERDUE_WAIT: Duration = Duration::from_secs(2);
const OVERDUE_NAMED_MAX: usize = 5;
const REASON_CHARS_MAX: usize = 200;

/// An item of `GET /v1/volumes`.
#[derive(Serialize, Deserialize)]
pub struct VolumeView {
    pub(crate) id: Uuid,
    pub(crate) name: String,
    pub(crate) project: String,
    pub(crate) status: String,
    pub(crate) size_bytes: u64,
    /// None while its shard is unavailable, which also hides damage.
    pub(crate) used_bytes: Option<u64>,
    /// The VM that it is attached to.
    pub(crate) server: Option<Uuid>,
    pub(crate) host: Option<String>,
    pub(crate) damaged: bool,
    pub(crate) connection: Option<Statistics>,
}

/// A volume or server whose scheduled backup is overdue.
pub struct Overdue {
    pub(crate) kind: &'static str,
    pub(crate) id: Uuid,
    pub(crate) project: String,
    succeeded_ms: Option<u64>,
    error: Option<String>,
}

impl Overdue {
    fn of(schedule: Schedule) -> Self {
        let (kind, id) = schedule.subject();
        Self {
            kind,
            id,
            project: schedule.project,
            succeeded_ms: schedule.succeeded_ms,
            error: schedule.error,
        }
    }

    fn sentence(&self) -> String {
        let Self { kind, id, project, .. } = self;
        let last = self.succeeded_ms.map_or_else(|| "never".to_owned(), terminal::date);
        let why = self
            .error
            .as_deref()
            .unwrap_or("its run has not started, or not finished");
        // The reason may quote a name that a user chose.
        let why = String::from_iter(why.replace(char::is_control, " ").chars().take(REASON_CHARS_MAX));
        format!("the backup of {kind} {id} in project {project} is overdue (last success: {last}): {why}")
    }
}

/// The volume service, and the last lists that were read for metrics and the status.
pub struct VolumeParts {
    pub(super) service: Arc<Volumes>,
    cache: Arc<Cache<VolumeView>>,
    overdue: Arc<Cache<Overdue>>,
}

struct Cache<T> {
    pause: Duration,
    reading: Arc<Semaphore>,
    latest: Mutex<Option<(Instant, Arc<[T]>)>>,
}

impl VolumeParts {
    #[must_use]
    pub fn new(service: Arc<Volumes>) -> Arc<Self> {
        Arc::new(Self {
            service,
            cache: Cache::new(LIST_PAUSE),
            overdue: Cache::new(OVERDUE_PAUSE),
        })
    }

    async fn list(&self) -> Result<Vec<VolumeView>, Refusal> {
        let volumes = self.service.inventory().await?;
        if volumes.is_empty() {
            return Ok(Vec::new());
        }
        let mut connections = self.service.statistics().await?;
        let views = volumes.into_iter().map(|volume| VolumeView {
            damaged: volume.damaged || connections.get(&volume.id).is_some_and(|connection| connection.damaged),
            // The statistics may be older than a detachment or a move.
            connection: connections
                .remove(&volume.id)
                .filter(|connection| volume.host.as_ref() == Some(&connection.host)),
            id: volume.id,
            name: volume.name,
            project: volume.project,
            status: volume.status.to_owned(),
            size_bytes: volume.size_bytes,
            used_bytes: volume.used_bytes,
            server: volume.server,
            host: volume.host,
        });
        Ok(views.collect())
    }

    pub(super) async fn for_metrics(self: &Arc<Self>, wait: Duration) -> Option<Arc<[VolumeView]>> {
        let parts = self.clone();
        self.cache.get(wait, async move { parts.list().await }).await
    }

    /// Those with the oldest backup come first.
    pub(super) async fn overdue(&self) -> Arc<[Overdue]> {
        let service = self.service.clone();
        let list = async move {
            let mut all = service.overdue_backups().await?;
            all.sort_by_key(|schedule| schedule.succeeded_ms);
            Ok(Vec::from_iter(all.into_iter().map(Overdue::of)))
        };
        self.overdue.get(OVERDUE_WAIT, list).await.unwrap_or_default()
    }
}

impl<T: Send + Sync + 'static> Cache<T> {
    fn new(pause: Duration) -> Arc<Self> {
        Arc::new(Self {
            pause,
            reading: Arc::new(Semaphore::new(1)),
            latest: Mutex::default(),
        })
    }

    /// A list that takes longer than `wait` is finished in the background, and serves the next scrape.
    async fn get(
        self: &Arc<Self>,
        wait: Duration,
        list: impl Future<Output = Result<Vec<T>, Refusal>> + Send + 'static,
    ) -> Option<Arc<[T]>> {
        if let Ok(permit) = self.reading.clone().try_acquire_owned() {
            let (cache, (done, reading)) = (self.clone(), oneshot::channel::<()>());
            tokio::spawn(async move {
                match list.await {
                    Ok(list) => *cache.latest.lock() = Some((Instant::now(), list.into())),
                    Err(error) => tracing::warn!(%error, "cannot list the volumes or their backup schedules"),
                }
                drop(done);
                sleep(cache.pause).await;
                drop(permit);
            });
            let _ = timeout(wait, reading).await;
        }
        let (read_at, list) = self.latest.lock().clone()?;
        (read_at.elapsed() < AGE_MAX).then_some(list)
    }
}

/// For the status. They are no problems, or any user could hold up an upgrade that waits for a healthy cluster.
pub(super) async fn warnings(parts: &AdminParts) -> Vec<ProblemLine> {
    match &parts.volumes {
        Some(volumes) => overdue_lines(&volumes.overdue().await),
        None => Vec::new(),
    }
}

fn overdue_lines(all: &[Overdue]) -> Vec<ProblemLine> {
    let more = all.len().saturating_sub(OVERDUE_NAMED_MAX);
    let rest =
        (more > 0).then(|| format!("further overdue backups: {more}; see the metric halo_volume_backup_overdue"));
    let line = |sentence| ProblemLine {
        kind: "volume_backup_overdue".to_owned(),
        sentence,
    };
    all.iter()
        .take(OVERDUE_NAMED_MAX)
        .map(Overdue::sentence)
        .chain(rest)
        .map(line)
        .collect()
}

pub(super) async fn list(State(parts): Parts) -> Answer<Vec<VolumeView>> {
    let Some(volumes) = &parts.volumes else {
        return Ok(Json(Vec::new()));
    };
    Ok(Json(volumes.list().await?))
}

pub(super) async fn damaged(State(parts): Parts) -> Answer<Vec<Damaged>> {
    let Some(volumes) = &parts.volumes else {
        return Ok(Json(Vec::new()));
    };
    Ok(Json(volumes.service.damaged().await?))
}

#[cfg(test)]
pub(crate) fn sample() -> VolumeView {
    let document = serde_json::json!({
        "id": Uuid::nil(), "name": "data\u{1b}[2J", "project": "p", "status": "in-use",
        "size_bytes": 1 << 30, "used_bytes": 4096, "host": "h1", "damaged": true,
        "connection": {
            "server": "https://a:8774", "host": "h1", "waiting": "the cluster is full",
            "reads": { "count": 0, "bytes": 0, "micros": 0 },
            "writes": { "count": 4, "bytes": 16384, "micros": 10_000 },
        },
    });
    serde_json::from_value(document).unwrap()
}

#[cfg(test)]
pub(crate) fn overdue_samples(count: u128) -> Arc<[Overdue]> {
    let sample = |id| Overdue {
        kind: "server",
        id: Uuid::from_u128(id),
        project: "p".into(),
        succeeded_ms: None,
        error: Some("full\u{1b}".repeat(1000)),
    };
    (0..count).map(sample).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_names_a_few_overdue_backups_in_short_printable_lines() {
        assert!(overdue_lines(&[]).is_empty());
        let lines = overdue_lines(&overdue_samples(12));
        let first = &lines[0].sentence;
        assert!(first.contains(&format!("server {}", Uuid::nil())), "{first}");
        assert!(first.contains("full full") && first.len() < 400, "{first}");
        assert!(lines.len() == 6 && lines[5].sentence.contains(": 7;"));
    }

    #[tokio::test(start_paused = true)]
    async fn scrapes_list_the_volumes_once_a_minute() {
        let cache = Cache::<VolumeView>::new(LIST_PAUSE);
        for (seconds_later, volumes, exported) in [(0, 1, 1), (59, 2, 1), (2, 3, 3)] {
            sleep(Duration::from_secs(seconds_later)).await;
            let list = async move { Ok((0..volumes).map(|_| sample()).collect()) };
            assert_eq!(cache.get(AGE_MAX, list).await.unwrap().len(), exported);
        }
    }
}
