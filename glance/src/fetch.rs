//! Imports whose data the service downloads: `web-download`.
//!
//! ```text
//! first bytes are valid --entry: importing, task, lease, claim--> the rest --entry--> active, task: success
//!                                   |  process died: another one starts over, three attempts in total
//!                                   `--any failure--> queued, task: failure, with its reason
//! ```

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use inspector::DiskFormat;
use openstack::Refusal;
use store::{Body, BodyError, RecordChange};
use tokio::time::Instant;

use crate::document::declared;
use crate::image::{Content, Image, ImageId};
use crate::quota::Limits;
use crate::rows;
use crate::service::Images;
use crate::source::{Origin, Source};
use crate::state::{State, Way};
use crate::task::{Report, Task, TaskId, TaskStatus, noted};
use crate::upload::{Start, Upload, not_queued};

/// Imports that one process fetches at the same time.
pub(crate) const FETCHES_MAX: u64 = 32;
/// How long one may take in all.
const TOTAL_MAX: Duration = Duration::from_secs(12 * 3600);
/// How often one is begun, each time after the process that fetched it was gone.
const TRIES_MAX: u32 = 3;

/// What becomes of an attempt whose process is gone.
pub(crate) enum Resumed {
    /// It is an import, and somebody goes on with it, now or later.
    GoesOn,
    /// Nobody does. The change tells the import's task why.
    Ends(Option<RecordChange>),
}

impl Images {
    /// Fetches an image's data; returns when its first bytes have come and are right.
    pub(crate) async fn fetch(self: &Arc<Self>, image: Image, origin: &Origin, task: Task) -> Result<(), Refusal> {
        if image.content.state != State::Queued {
            return Err(not_queued(&image));
        }
        let seat = self.fetches.admit(&image.about.owner, 0).ok_or(Refusal::Unavailable)?;
        let declared = declared(&image.about)?;
        let source = self.open_source(origin, task.reader.as_ref(), declared).await?;
        if source.size.is_some_and(|size| size > self.options.image_bytes_max) {
            return Err(self.too_large());
        }
        let limits = self.limits(&image.about.owner).await?;
        let id = TaskId::draw(self.clock.now_ms(), &*self.rng);
        let start = Start {
            way: Way::Import,
            size: source.size,
            report: Some(Arc::new(Report::new(id, task))),
            others: Vec::new(),
        };
        let upload = self.begin(image, start, &limits).await?;
        let service = self.clone();
        self.options.running.spawn(async move {
            service.carry_fetched(&upload, &limits, declared, source).await;
            drop(seat);
        });
        Ok(())
    }

    /// Leaves of an import that never began what a failed one leaves: a mark on its image, and a task with the reason. The
    /// task comes without its address, since one that was refused may hold a password.
    pub(crate) async fn note_refused(&self, id: ImageId, task: Task, refusal: &Refusal) -> Result<(), Refusal> {
        if matches!(refusal, Refusal::Unreachable(_)) {
            return Ok(());
        }
        // The newest task of an image that is not queued belongs to whoever brings its data.
        let found = self.find(id).await?;
        let Some(image) = found.filter(|image| image.content.state == State::Queued) else {
            return Ok(());
        };
        let now_ms = self.clock.now_ms();
        let failed = Content {
            import_failed: true,
            ..Content::new(State::Queued, now_ms)
        };
        let task = Task {
            status: TaskStatus::Failure,
            message: refusal.to_string(),
            uri: None,
            changed_ms: now_ms,
            ..task
        };
        let mut changes = rows::moved(&image, &failed);
        changes.extend(noted(TaskId::draw(now_ms, &*self.rng), id, &task));
        self.change(changes, None).await?;
        Ok(())
    }

    async fn carry_fetched(&self, upload: &Upload, limits: &Limits, declared: DiskFormat, source: Source) {
        if let (Some(report), Some(size)) = (&upload.report, source.size) {
            report.set_total(size);
        }
        let body = bounded(source.body, upload.report.clone());
        if let Err(refusal) = self.carry(upload, limits, declared, source.size, body).await {
            tracing::info!(image = %upload.image.id, %refusal, "an import failed");
            self.end_task_of_deleted(upload, &refusal).await;
        }
    }

    /// The task of an import ends with its attempt, in one entry. Where the image is gone there is no such entry.
    async fn end_task_of_deleted(&self, upload: &Upload, refusal: &Refusal) {
        if let (Some(report), Ok(None)) = (&upload.report, self.find(upload.image.id).await) {
            let failed = report.failed(&refusal.to_string(), self.clock.now_ms());
            if let Err(error) = self.change(vec![failed], None).await {
                tracing::debug!(image = %upload.image.id, %error, "could not mark a task as failed");
            }
        }
    }

    /// Goes on with an import whose process is gone, if there is one: `queued` is what its image is without it, `lease` the
    /// version that its lease had last.
    pub(crate) async fn resume(
        self: &Arc<Self>,
        image: &Image,
        queued: &Content,
        lease: u64,
    ) -> Result<Resumed, Refusal> {
        let Some((id, task)) = self.unfinished(image).await? else {
            return Ok(Resumed::Ends(None));
        };
        let ends = |report: &Report, why: &str| Resumed::Ends(Some(report.failed(why, self.clock.now_ms())));
        if task.tries >= TRIES_MAX {
            let why = "The import was interrupted three times because the process that ran it exited.";
            return Ok(ends(&Report::new(id, task), why));
        }
        let Some(seat) = self.fetches.admit(&image.about.owner, 0) else {
            // Another process, or a later look.
            return Ok(Resumed::GoesOn);
        };
        let mut others = vec![rows::unleased(image.id, lease)];
        others.extend(self.released(image.id).await?);
        let tries = task.tries + 1;
        let report = Arc::new(Report::new(id, Task { tries, ..task }));
        let start = Start {
            way: Way::Import,
            size: None,
            report: Some(report.clone()),
            others,
        };
        let limits = self.limits(&image.about.owner).await?;
        let image = Image {
            content: queued.clone(),
            ..image.clone()
        };
        let upload = match self.begin(image, start, &limits).await {
            Ok(upload) => upload,
            // Somebody else goes on with it.
            Err(Refusal::Conflict(_) | Refusal::NotFound(_)) => return Ok(Resumed::GoesOn),
            // Its project may have less by now than when it began.
            Err(refusal @ Refusal::TooLarge(_)) => return Ok(ends(&report, &refusal.to_string())),
            Err(refusal) => return Err(refusal),
        };
        tracing::info!(image = %upload.image.id, "restarting an import whose process is gone");
        let service = self.clone();
        self.options.running.spawn(async move {
            service.fetch_again(&upload, &limits).await;
            drop(seat);
        });
        Ok(Resumed::GoesOn)
    }

    async fn fetch_again(&self, upload: &Upload, limits: &Limits) {
        let Some(report) = &upload.report else { return };
        let opened = async {
            let declared = declared(&upload.image.about)?;
            let origin = Origin::parse(report.task.uri.as_deref().unwrap_or_default())?;
            Ok((
                declared,
                self.open_source(&origin, report.task.reader.as_ref(), declared).await?,
            ))
        };
        match opened.await {
            Ok((declared, source)) => self.carry_fetched(upload, limits, declared, source).await,
            Err(refusal) => drop(self.give_up(upload, refusal).await),
        }
    }

    /// The task of an import that is under way.
    async fn unfinished(&self, image: &Image) -> Result<Option<(TaskId, Task)>, Refusal> {
        if image.content.state.way() != Some(Way::Import) {
            return Ok(None);
        }
        self.processing_task(image.id).await
    }
}

/// The same body, counted, and ended when it takes too long.
fn bounded(body: Body, report: Option<Arc<Report>>) -> Body {
    let end = Instant::now() + TOTAL_MAX;
    let pieces = body.map(move |piece| {
        let piece = piece?;
        if Instant::now() >= end {
            let hours = TOTAL_MAX.as_secs() / 3600;
            return Err(BodyError {
                code: "too-slow",
                message: format!("The image download did not finish within {hours} h."),
            });
        }
        if let Some(report) = &report {
            report.came(piece.len() as u64);
        }
        Ok(piece)
    });
    pieces.boxed()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::stream;

    use super::*;

    /// Each piece comes in time, and their last one never would.
    #[tokio::test(start_paused = true)]
    async fn a_source_has_half_a_day_in_all() {
        let began = Instant::now();
        let endless = stream::repeat_with(|| Bytes::from_static(b"x")).then(|piece| async move {
            tokio::time::sleep(Duration::from_secs(50)).await;
            Ok(piece)
        });
        let pieces: Vec<_> = bounded(endless.boxed(), None)
            .take_while(|piece| std::future::ready(piece.is_ok()))
            .collect()
            .await;
        assert_eq!(began.elapsed().as_secs() / 60, TOTAL_MAX.as_secs() / 60);
        assert!(!pieces.is_empty());
    }
}
