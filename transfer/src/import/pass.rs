//! One pass: walks both sides in the order of their keys, and works on several keys at once.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use store::{Bucket, Key, ListVersions, RequestContext, Seq, StoreError};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::changes::{self, Held, Need};
use super::job::{ImportProblem, Job, PROBLEMS_MAX, PassKind, PassProgress};
use super::listing::{Listed, SourceKeys};
use super::source::Source;
use crate::{Error, Transfer, with_retries};

const KEYS_AT_ONCE: usize = 32;
/// The source is listed ahead in batches of about so many versions.
const BATCH: usize = 1000;
const NOTES_MAX: usize = 30;

/// What the worker saves next.
pub(super) struct Unsaved {
    pub(super) job: Job,
    pub(super) problems: Vec<ImportProblem>,
}

pub(super) struct Pass {
    pub(super) transfer: Transfer,
    pub(super) source: Source,
    pub(super) bucket: Bucket,
    pub(super) kind: PassKind,
    /// See [`store::foreign_versions::IMPORT_DOCUMENT`].
    pub(super) run: u64,
    pub(super) unsaved: Arc<Mutex<Unsaved>>,
    pub(super) large_bodies: Semaphore,
    /// When the bytes read so far are within the limit.
    pub(super) paced_until: Mutex<Instant>,
}

type Batch = Vec<(Key, Vec<Listed>)>;

impl Pass {
    pub(super) fn context(&self) -> RequestContext {
        self.transfer.context(&self.bucket.info.project)
    }

    pub(super) fn count(&self, change: impl FnOnce(&mut PassProgress)) {
        change(&mut self.unsaved.lock().job.import.progress);
    }

    pub(super) fn report(&self, problem: ImportProblem) {
        let mut unsaved = self.unsaved.lock();
        unsaved.job.import.progress.problems += 1;
        if unsaved.job.import.progress.problems <= PROBLEMS_MAX {
            unsaved.problems.push(problem);
        }
    }

    pub(super) fn note(&self, note: &str) {
        let (notes, note) = (
            &mut self.unsaved.lock().job.import.notes,
            Error::invalid(note).sentence(),
        );
        if notes.len() < NOTES_MAX && !notes.contains(&note) {
            notes.push(note);
        }
    }

    pub(super) async fn walk(self: &Arc<Self>) -> Result<(), Error> {
        let (sender, receiver) = mpsc::channel(1);
        let after = self.unsaved.lock().job.after.clone();
        tokio::try_join!(self.list(&after, sender), self.merge(&after, receiver)).map(drop)
    }

    async fn list(&self, after: &str, sender: mpsc::Sender<Option<Batch>>) -> Result<(), Error> {
        let has_lock = self
            .transfer
            .store
            .bucket_lock(&self.context(), &self.bucket)
            .await?
            .is_some();
        let (mut keys, mut batch, mut count, mut has_rights) =
            (SourceKeys::after(&self.source, after), Batch::new(), 0, false);
        while let Some((key, versions)) = keys.next().await? {
            if let Some(listed) = versions.iter().find(|listed| !has_rights && !listed.is_marker) {
                self.source
                    .check_rights(&String::from_utf8_lossy(&key), listed, has_lock)
                    .await?;
                has_rights = true;
            }
            count += versions.len();
            batch.push((key, versions));
            if count >= BATCH {
                let _ = sender.send(Some(std::mem::take(&mut batch))).await;
                count = 0;
            }
        }
        let _ = (sender.send(Some(batch)).await, sender.send(None).await);
        Ok(())
    }

    async fn merge(self: &Arc<Self>, after: &str, mut source: mpsc::Receiver<Option<Batch>>) -> Result<(), Error> {
        let mut ours = OurKeys::new(self, Vec::new(), Some(after).filter(|after| !after.is_empty()));
        let versions = self.unsaved.lock().job.import.progress.versions;
        let mut work = Work {
            pass: self,
            tasks: JoinSet::new(),
            unfinished: BTreeMap::new(),
            started: 0,
            reached: (after.to_owned(), versions),
        };
        while let Some(batch) = source
            .recv()
            .await
            .ok_or_else(|| Error::later("the listing ended early"))?
        {
            for (key, theirs) in batch {
                let mut held = Vec::new();
                if key.as_slice() <= work.reached.0.as_bytes() {
                    // Not every store lists in the order of bytes.
                    held = OurKeys::new(self, key.clone(), None)
                        .next(Some(&key))
                        .await?
                        .unwrap_or_default()
                        .1;
                }
                while let Some((our_key, versions)) = ours.next(Some(&key)).await? {
                    match our_key == key {
                        true => held = versions,
                        false => work.start(our_key, Vec::new(), &versions).await?,
                    }
                }
                work.start(key, theirs, &held).await?;
            }
        }
        while let Some((key, versions)) = ours.next(None).await? {
            work.start(key, Vec::new(), &versions).await?;
        }
        work.wait_for_fewer_than(1).await
    }

    /// An error ends the pass. What concerns only one version is reported instead.
    async fn handle(self: Arc<Self>, key: String, steps: Vec<(Need, Seq, Listed)>) -> Result<(), Error> {
        for (need, seq, listed) in steps {
            let result = match self.kind.is_verify() {
                true => with_retries(|| self.verify(&key, need, &listed)).await,
                false => self.apply(&key, need, seq, &listed).await,
            };
            let Err(error) = result else { continue };
            match &error {
                Error::Store(StoreError::QuotaExceeded) => {
                    return Err(Error::invalid(
                        "the quota is full: raise it, and start the import again",
                    ));
                }
                Error::Store(StoreError::NoSuchBucket) => return Err(error),
                Error::Store(StoreError::Body(_) | StoreError::IncompleteBody | StoreError::Rejected(_)) => {}
                Error::Store(_) if error.is_transient() => return Err(error),
                _ => {}
            }
            // The whole source may be down, or the key revoked.
            if error.is_transient() || error.status() == 403 {
                self.source.check_available().await?;
            }
            match matches!(error.status(), 404 | 405 | 412) && !self.kind.is_verify() {
                true => self.count(|progress| progress.postponed += 1),
                false => self.report(ImportProblem::new(&key, &listed.id, &error)),
            }
        }
        Ok(())
    }
}

/// The keys in progress. The saved position is just before the first of them.
struct Work<'a> {
    pass: &'a Arc<Pass>,
    tasks: JoinSet<Result<u64, Error>>,
    unfinished: BTreeMap<u64, (String, u64)>,
    started: u64,
    /// The greatest key that was started, and the source's versions up to it.
    reached: (String, u64),
}

impl Work<'_> {
    async fn start(&mut self, key: Key, mut theirs: Vec<Listed>, ours: &[Held]) -> Result<(), Error> {
        let (pass, count, text) = (
            self.pass,
            theirs.len() as u64,
            String::from_utf8_lossy(&key).into_owned(),
        );
        let now_ms = pass.transfer.ledger.now_ms();
        theirs.retain(|listed| {
            listed
                .check(&key, now_ms)
                .map_err(|error| pass.report(ImportProblem::new(&text, &listed.id, &error)))
                .is_ok()
        });
        let is_position = text > self.reached.0 && !theirs.is_empty();
        let mut steps = changes::plan(theirs, ours);
        steps.retain(|(need, _, listed)| *need != Need::Nothing || pass.kind != PassKind::Copy && !listed.is_marker);
        if !steps.is_empty() {
            self.started += 1;
            let (number, handled) = (self.started, pass.clone().handle(text.clone(), steps));
            self.unfinished.insert(number, self.reached.clone());
            self.tasks.spawn(async move { handled.await.map(|()| number) });
        }
        self.reached.1 += count;
        if is_position {
            self.reached.0 = text;
        }
        self.wait_for_fewer_than(KEYS_AT_ONCE).await
    }

    async fn wait_for_fewer_than(&mut self, count: usize) -> Result<(), Error> {
        loop {
            self.record_position();
            let ended = if self.tasks.len() >= count {
                self.tasks.join_next().await
            } else {
                self.tasks.try_join_next()
            };
            let Some(ended) = ended else { return Ok(()) };
            self.unfinished
                .remove(&ended.expect("the task runner reports a worker's panic")?);
        }
    }

    fn record_position(&self) {
        let (job, (key, versions)) = (
            &mut self.pass.unsaved.lock().job,
            self.unfinished.values().next().unwrap_or(&self.reached),
        );
        if job.after != *key {
            (job.after, job.import.error) = (key.clone(), None);
        }
        job.import.progress.versions = *versions;
    }
}

/// The imported versions here, key by key.
struct OurKeys<'a> {
    pass: &'a Pass,
    next: Option<ListVersions>,
    entries: VecDeque<(Key, Option<Held>)>,
}

impl<'a> OurKeys<'a> {
    fn new(pass: &'a Pass, prefix: Key, after: Option<&str>) -> Self {
        let list = ListVersions {
            prefix,
            after: after.map(Into::into),
            limit: BATCH,
            ..ListVersions::default()
        };
        Self {
            pass,
            next: Some(list),
            entries: VecDeque::new(),
        }
    }

    /// The next key, unless it is greater than `up_to`.
    async fn next(&mut self, up_to: Option<&Key>) -> Result<Option<(Key, Vec<Held>)>, Error> {
        let Some(key) = self
            .peek()
            .await?
            .filter(|key| up_to.is_none_or(|last| *key <= last))
            .cloned()
        else {
            return Ok(None);
        };
        let mut versions = Vec::new();
        while self.peek().await? == Some(&key) {
            versions.extend(self.entries.pop_front().and_then(|(_, held)| held));
        }
        Ok(Some((key, versions)))
    }

    async fn peek(&mut self) -> Result<Option<&Key>, Error> {
        if let Some(list) = self.next.take_if(|_| self.entries.is_empty()) {
            let page = self
                .pass
                .transfer
                .store
                .list_versions(&self.pass.context(), &self.pass.bucket, list.clone())
                .await?;
            let last = page.entries.last().filter(|_| page.more);
            self.next = last.map(|(key, found)| ListVersions {
                after: Some(key.clone()),
                after_version: Some(found.seq()),
                ..list
            });
            self.entries = page
                .entries
                .into_iter()
                .map(|(key, found)| (key, Held::of(&found.into_row())))
                .collect();
        }
        Ok(self.entries.front().map(|(key, _)| key))
    }
}
