//! Import tasks: one record for each try, kept for two days so that the user can read the outcome.
//!
//! A task's id begins with the complement of its creation time. So the records sort newest first, and all expired ones
//! follow a known key.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use clock::Rng;
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use store::{RecordChange, RecordCondition};
use uuid::Uuid;

use crate::image::ImageId;
use crate::rows::{self, TASKS, Unreadable};
use crate::service::Images;
use crate::source::Origin;

/// How long a task is kept.
pub(crate) const TASK_MS: u64 = 48 * 3600 * 1000;
/// Tasks removed in one entry; each has two records.
const FORGET_PAGE: usize = 500;
/// Tasks of an image that are listed at once while one of them is looked for.
const SEARCH_PAGE: usize = 64;

/// A task's id: a UUID whose first six bytes say when it was made, newest lowest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TaskId([u8; 16]);

impl TaskId {
    pub(crate) fn draw(now_ms: u64, rng: &dyn Rng) -> Self {
        let mut bytes = [0; 16];
        rng.fill(&mut bytes);
        bytes[..6].copy_from_slice(&(!now_ms).to_be_bytes()[2..]);
        Self(uuid::Builder::from_custom_bytes(bytes).into_uuid().into_bytes())
    }

    /// Behind all ids that were made at or after a time.
    fn before(ms: u64) -> Self {
        let mut bytes = [u8::MAX; 16];
        bytes[..6].copy_from_slice(&(!ms).to_be_bytes()[2..]);
        Self(bytes)
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        Uuid::try_parse(text).ok().map(|id| Self(id.into_bytes()))
    }

    /// The id that a record's name ends with.
    pub(crate) fn in_name(name: &[u8]) -> Option<Self> {
        name.last_chunk().copied().map(Self)
    }

    pub(crate) fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Uuid::from_bytes(self.0).hyphenated())
    }
}

/// Where a task is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TaskStatus {
    /// The data comes in.
    Processing,
    /// The image has its data.
    Success,
    /// The image is queued again; the message says why.
    Failure,
}

impl TaskStatus {
    pub(crate) const ALL: [Self; 3] = [Self::Processing, Self::Success, Self::Failure];

    /// Its name in documents.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Processing => "processing",
            Self::Success => "success",
            Self::Failure => "failure",
        }
    }
}

/// One import.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Task {
    /// The image's id.
    pub(crate) image: String,
    /// The project that the image belongs to.
    pub(crate) owner: String,
    /// Who asked for it.
    pub(crate) user: String,
    /// The id that the answer to them carried.
    pub(crate) request: String,
    /// How the data came.
    pub(crate) method: String,
    /// Where it came from. What may be a secret in it is kept until the task has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) uri: Option<String>,
    /// As which project an object of the cluster is read, and whose it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reader: Option<Reader>,
    /// How often it was begun.
    #[serde(default)]
    pub(crate) tries: u32,
    pub(crate) status: TaskStatus,
    /// What there is to say about it, for people.
    pub(crate) message: String,
    /// Milliseconds since the Unix epoch.
    pub(crate) created_ms: u64,
    /// Milliseconds since the Unix epoch.
    pub(crate) changed_ms: u64,
}

/// Who reads an object of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reader {
    /// The project of whoever asked: buckets have the names that it sees.
    pub(crate) project: String,
    /// The project of the bucket, in which they may read.
    pub(crate) owner: String,
}

/// What an import tells of itself while it is under way, and at its end.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) id: TaskId,
    /// As it was when this try began.
    pub(crate) task: Task,
    came: AtomicU64,
    /// The source's size in bytes; 0 if it is unknown.
    total: AtomicU64,
}

impl Report {
    pub(crate) fn new(id: TaskId, task: Task) -> Self {
        Self {
            id,
            task,
            came: AtomicU64::new(0),
            total: AtomicU64::new(0),
        }
    }

    pub(crate) fn set_total(&self, bytes: u64) {
        self.total.store(bytes, Ordering::Relaxed);
    }

    /// So many more bytes have come.
    pub(crate) fn came(&self, bytes: u64) {
        self.came.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Records the progress. The web console draws its bar from the message's two numbers.
    pub(crate) fn under_way(&self, now_ms: u64) -> RecordChange {
        let message = match self.total.load(Ordering::Relaxed) {
            0 => self.copied(),
            total => format!("{} of {} MiB", self.copied(), total.div_ceil(1 << 20)),
        };
        self.told(TaskStatus::Processing, message, self.task.uri.clone(), now_ms)
    }

    pub(crate) fn succeeded(&self, now_ms: u64) -> RecordChange {
        self.told(TaskStatus::Success, self.copied(), self.task.shown_uri(), now_ms)
    }

    pub(crate) fn failed(&self, why: &str, now_ms: u64) -> RecordChange {
        self.told(TaskStatus::Failure, why.to_owned(), self.task.shown_uri(), now_ms)
    }

    fn copied(&self) -> String {
        format!("Copied {} MiB", self.came.load(Ordering::Relaxed) >> 20)
    }

    fn told(&self, status: TaskStatus, message: String, uri: Option<String>, changed_ms: u64) -> RecordChange {
        let task = Task {
            status,
            message,
            uri,
            changed_ms,
            ..self.task.clone()
        };
        rows::put(rows::task(self.id), RecordCondition::Any, &task)
    }
}

impl Task {
    /// Where the data came from, without what may be a secret.
    pub(crate) fn shown_uri(&self) -> Option<String> {
        let origin = Origin::parse(self.uri.as_deref()?).ok()?;
        Some(origin.shown())
    }
}

/// The changes that write a task down.
pub(crate) fn noted(id: TaskId, image: ImageId, task: &Task) -> [RecordChange; 2] {
    [
        rows::put(rows::task(id), RecordCondition::Any, task),
        rows::mark(rows::task_of(image, id)),
    ]
}

impl Images {
    pub(crate) async fn task(&self, id: TaskId) -> Result<Option<Task>, Refusal> {
        let name = rows::task(id);
        let task = self.record(&name).await?.map(|record| rows::read(&name, &record));
        task.transpose().map_err(Refusal::internal)
    }

    /// Tasks behind `after`, newest first, and whether there are more.
    pub(crate) async fn tasks(
        &self,
        after: Option<TaskId>,
        limit: usize,
    ) -> Result<(Vec<(TaskId, Task)>, bool), Refusal> {
        let after = after.map(rows::task);
        let (records, more) = self.records(TASKS, after.as_deref(), limit).await?;
        let read = |(name, record): (Vec<u8>, store::Record)| -> Result<_, Unreadable> {
            Ok(TaskId::in_name(&name).zip(Some(rows::read(&name, &record)?)))
        };
        let tasks: Result<Vec<_>, _> = records.into_iter().map(read).collect();
        Ok((tasks.map_err(Refusal::internal)?.into_iter().flatten().collect(), more))
    }

    /// The newest tasks of an image.
    pub(crate) async fn tasks_of(&self, image: ImageId, most: usize) -> Result<Vec<(TaskId, Task)>, Refusal> {
        let (marks, _) = self.records(&rows::tasks_of(image), None, most).await?;
        let ids: Vec<TaskId> = marks.iter().filter_map(|(name, _)| TaskId::in_name(name)).collect();
        let names: Vec<Vec<u8>> = ids.iter().copied().map(rows::task).collect();
        let mut tasks = Vec::new();
        for ((id, name), record) in ids.into_iter().zip(&names).zip(self.named_records(&names).await?) {
            if let Some(record) = record {
                tasks.push((id, rows::read(name, &record).map_err(Refusal::internal)?));
            }
        }
        Ok(tasks)
    }

    /// The task of an image that has not ended. Its id is the newest only if no clock stepped back.
    pub(crate) async fn processing_task(&self, image: ImageId) -> Result<Option<(TaskId, Task)>, Refusal> {
        let (prefix, mut after) = (rows::tasks_of(image), None::<Vec<u8>>);
        loop {
            let (marks, more) = self.records(&prefix, after.as_deref(), SEARCH_PAGE).await?;
            for (name, _) in &marks {
                if let Some(id) = TaskId::in_name(name)
                    && let Some(task) = self.task(id).await?
                    && task.status == TaskStatus::Processing
                {
                    return Ok(Some((id, task)));
                }
            }
            after = marks.into_iter().next_back().map(|(name, _)| name);
            if !more || after.is_none() {
                return Ok(None);
            }
        }
    }

    /// Removes tasks that nobody asks for any more.
    pub(crate) async fn forget_old_tasks(&self) -> Result<(), Refusal> {
        let over = TaskId::before(self.clock.now_ms().saturating_sub(TASK_MS));
        loop {
            let (tasks, more) = self.tasks(Some(over), FORGET_PAGE).await?;
            let gone = |name| RecordChange::Remove {
                name,
                expect: RecordCondition::Any,
            };
            let changes = tasks.iter().flat_map(|(id, task)| {
                let of_image = ImageId::parse(&task.image).map(|image| gone(rows::task_of(image, *id)));
                std::iter::once(gone(rows::task(*id))).chain(of_image)
            });
            let changes: Vec<RecordChange> = changes.collect();
            if !changes.is_empty() {
                self.change(changes, None).await?;
            }
            if !more || tasks.is_empty() {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_sort_newest_first_and_read_back() {
        let rng = clock::SeededRng::new(1);
        let now_ms = 1_800_000_000_000;
        let ids = [now_ms + 1, now_ms, now_ms - 1, 5].map(|ms| TaskId::draw(ms, &rng));
        assert!(ids.is_sorted());
        assert!(ids[1] < TaskId::before(now_ms) && TaskId::before(now_ms) < ids[2]);
        for id in ids {
            assert_eq!(TaskId::parse(&id.to_string()), Some(id));
        }
    }
}
