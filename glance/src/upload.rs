//! Uploads an image's data: one attempt, from its lease to the log entry that activates the image.
//!
//! ```text
//! queued --begin--> saving, lease, claim --bytes: digests, inspector--> active or staged, in the entry that commits the object
//!                      |  lease renewed every 8 s, claim grown as needed
//!                      +--any failure--> queued
//! ```
//! The commit is conditional on the record that `begin` wrote. If the attempt was superseded or its image deleted, the shard
//! refuses the commit and nothing remains. [`crate::watch`] detects a process that dies in between.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use inspector::{DiskFormat, Verdict};
use openstack::Refusal;
use parking_lot::Mutex;
use store::{Body, Condition, Digests, Finished, PutObject, RecordChange, RecordCondition, Rejected, StoreError};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::image::{Content, Image, Versions};
use crate::lease::RENEW_EVERY;
use crate::quota::{Claim, Limits, claimed, over};
use crate::reserve::metered;
use crate::rows;
use crate::service::{Images, key_of, no_such};
use crate::state::{Attempt, Data, Event, State, Way};
use crate::taps::{HashAlgo, HashTap, InspectorTap};
use crate::task::{Report, noted};

/// How often the cluster is asked to take an image back into the queue; then its lease ends it.
const GIVE_UPS_MAX: u32 = 4;
/// The pause between two of them, and between two tries to renew a lease.
const PAUSE: Duration = Duration::from_secs(1);

/// An attempt under way.
#[derive(Clone, Debug)]
pub(crate) struct Upload {
    /// The image as the attempt's begin left it.
    pub(crate) image: Image,
    pub(crate) attempt: Attempt,
    pub(crate) way: Way,
    /// What an import tells of itself.
    pub(crate) report: Option<Arc<Report>>,
    claim: Arc<Mutex<Claim>>,
}

/// How an attempt begins.
pub(crate) struct Start {
    pub(crate) way: Way,
    /// The bytes that it is promised to bring.
    pub(crate) size: Option<u64>,
    /// What an import tells of itself.
    pub(crate) report: Option<Arc<Report>>,
    /// What else its first entry changes.
    pub(crate) others: Vec<RecordChange>,
}

impl Start {
    /// That of a client's upload.
    pub(crate) fn new(way: Way, size: Option<u64>) -> Self {
        Self {
            way,
            size,
            report: None,
            others: Vec::new(),
        }
    }
}

impl Upload {
    /// What it holds of its project's limits.
    pub(crate) fn claim(&self) -> Claim {
        self.claim.lock().clone()
    }

    pub(crate) fn set_claim(&self, claim: Claim) {
        *self.claim.lock() = claim;
    }

    /// What an entry that expected the attempt to be under way failed for.
    pub(crate) fn ended(&self, error: StoreError) -> Refusal {
        match error {
            StoreError::RecordRefused { .. } => self.gone(),
            other => other.into(),
        }
    }

    fn gone(&self) -> Refusal {
        let id = self.image.id;
        Refusal::Gone(format!(
            "Image {id} was deleted during its upload, or the upload was aborted; the data was discarded."
        ))
    }
}

/// What became of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    UnderWay,
    /// The image has its bytes.
    Committed,
    /// Somebody ended it, or the image is gone.
    Over,
}

impl Images {
    /// Stores `body` as the image's bytes, which are declared to be of this format. `size` is what the client promised.
    pub(crate) async fn upload(
        &self,
        image: Image,
        way: Way,
        declared: DiskFormat,
        size: Option<u64>,
        body: Body,
    ) -> Result<(), Refusal> {
        let limits = self.limits(&image.about.owner).await?;
        let upload = self.begin(image, Start::new(way, size), &limits).await?;
        self.carry(&upload, &limits, declared, size, body).await
    }

    /// Brings the bytes of an attempt to its end, whatever that is.
    pub(crate) async fn carry(
        &self,
        upload: &Upload,
        limits: &Limits,
        declared: DiskFormat,
        size: Option<u64>,
        body: Body,
    ) -> Result<(), Refusal> {
        let (asks, asked) = mpsc::channel(1);
        let body = if size != Some(upload.claim().bytes) && limits.bound(upload.way) {
            metered(body, asks)
        } else {
            body
        };
        let stored = tokio::select! {
            stored = self.store_bytes(upload, declared, size, body) => stored,
            () = self.hold(upload) => Err(upload.gone()),
            refusal = self.reserve(upload, limits, asked) => Err(refusal),
        };
        match stored {
            Ok(()) => Ok(()),
            Err(refusal) => self.give_up(upload, refusal).await,
        }
    }

    /// Makes the image this attempt's, and claims room for what it was promised to bring.
    pub(crate) async fn begin(&self, image: Image, start: Start, limits: &Limits) -> Result<Upload, Refusal> {
        let Start {
            way,
            size,
            report,
            others,
        } = start;
        let attempt = Attempt::draw(&*self.rng);
        let state = image.content.state.after(Event::Begin(attempt, way));
        let state = state.map_err(|_| not_queued(&image))?;
        let content = Content::new(state, self.clock.now_ms());
        let claim = Claim::new(&image.about.owner, way, size.unwrap_or(0));
        let mut changes = others;
        changes.extend(rows::moved(&image, &content));
        if let Some(report) = &report {
            changes.extend(noted(report.id, image.id, &report.task));
        }
        let name = rows::claim(image.id, attempt);
        changes.extend(claimed(name, RecordCondition::Absent, None, Some(&claim), limits));
        let version = match self.change(changes, None).await {
            Ok(version) => version,
            Err(error) => return Err(self.not_begun(&image, error).await),
        };
        let versions = Versions {
            content: version,
            ..image.versions
        };
        Ok(Upload {
            image: Image {
                content,
                versions,
                ..image
            },
            attempt,
            way,
            report,
            claim: Arc::new(Mutex::new(claim)),
        })
    }

    async fn not_begun(&self, image: &Image, error: StoreError) -> Refusal {
        if let Some(over) = over(&error) {
            return over;
        }
        let StoreError::RecordRefused { .. } = error else {
            return error.into();
        };
        match self.find(image.id).await {
            // Its format or owner is another one since it was read.
            Ok(Some(now)) if now.content.state == State::Queued => Refusal::Conflict(format!(
                "Image {} was changed concurrently; retry the upload.",
                image.id
            )),
            Ok(Some(now)) => not_queued(&now),
            Ok(None) => no_such(&image.id.to_string()),
            Err(refusal) => refusal,
        }
    }

    pub(crate) async fn store_bytes(
        &self,
        upload: &Upload,
        declared: DiskFormat,
        size: Option<u64>,
        body: Body,
    ) -> Result<(), Refusal> {
        let (hash, verdict) = (Arc::new(OnceLock::new()), Arc::new(OnceLock::new()));
        let hash_algo = self.options.settings.os_hash_algo;
        let put = PutObject {
            condition: Condition::Always,
            length: size,
            bytes_max: Some(self.options.image_bytes_max),
            taps: vec![
                Box::new(HashTap::new(hash_algo, hash.clone())),
                Box::new(InspectorTap::new(self.inspector(declared), verdict.clone())),
            ],
            noted: true,
            finish: {
                let (upload, clock) = (upload.clone(), self.clock.clone());
                let found = move || {
                    Some(Found {
                        hash_algo,
                        hash: hash.get()?.clone(),
                        verdict: *verdict.get()?,
                    })
                };
                Box::new(move |digests| committed(&upload, digests, found(), clock.now_ms()))
            },
            ..PutObject::plain()
        };
        // The store shares its memory out among projects: an upload takes its owner's part.
        let (cx, bucket) = (
            self.request_for(&upload.image.about.owner),
            self.bucket_for_data().await?,
        );
        let key = key_of(upload.image.id);
        let stored = self.store.put_object(&cx, &bucket, key, put, body).await;
        stored.map(drop).map_err(|error| self.explained(upload, error))
    }

    /// Keeps the lease of an attempt; returns when the attempt is over although nobody here ended it.
    async fn hold(&self, upload: &Upload) {
        let mut pause = RENEW_EVERY;
        loop {
            sleep(pause).await;
            let mut changes = rows::renewed(&upload.image);
            let now_ms = self.clock.now_ms();
            changes.extend(upload.report.as_ref().map(|report| report.under_way(now_ms)));
            pause = match self.change(changes, None).await {
                Ok(_) => RENEW_EVERY,
                // The lease went with the commit, whose answer is on its way; or somebody ended the attempt.
                Err(StoreError::RecordRefused { .. }) => match self.outcome(upload).await {
                    Some(Outcome::Over) => return,
                    Some(Outcome::Committed) => RENEW_EVERY,
                    Some(Outcome::UnderWay) | None => PAUSE,
                },
                Err(error) => {
                    tracing::warn!(image = %upload.image.id, %error, "the lease of an upload could not be renewed yet");
                    PAUSE
                }
            };
        }
    }

    /// Ends an attempt that failed, for the reason given. An attempt whose commit was made although its answer never came
    /// did not fail.
    pub(crate) async fn give_up(&self, upload: &Upload, refusal: Refusal) -> Result<(), Refusal> {
        for _ in 0..GIVE_UPS_MAX {
            match self.give_back(upload, &refusal).await {
                Ok(()) => return Err(refusal),
                // A last claim of the attempt's may have come in between.
                Err(StoreError::RecordRefused { .. }) => match self.outcome(upload).await {
                    Some(Outcome::Committed) => return Ok(()),
                    Some(Outcome::Over) => return Err(refusal),
                    Some(Outcome::UnderWay) => continue,
                    None => {}
                },
                Err(error) => {
                    tracing::warn!(image = %upload.image.id, %error, "could not clean up a failed upload yet");
                }
            }
            sleep(PAUSE).await;
        }
        Err(refusal)
    }

    /// Makes the image queued again, and frees what the attempt holds.
    async fn give_back(&self, upload: &Upload, refusal: &Refusal) -> Result<(), StoreError> {
        let now_ms = self.clock.now_ms();
        let Some(queued) = upload.image.given_up(now_ms) else {
            return Ok(());
        };
        let mut changes = rows::moved(&upload.image, &queued);
        changes.extend(self.released(upload.image.id).await?);
        let report = upload.report.as_ref();
        changes.extend(report.map(|report| report.failed(&refusal.to_string(), now_ms)));
        self.change(changes, None).await.map(drop)
    }

    /// What became of an attempt; none when nobody answers.
    async fn outcome(&self, upload: &Upload) -> Option<Outcome> {
        let image = self.find(upload.image.id).await.ok()?;
        let state = image.map(|image| image.content.state);
        let is_its = |attempt: Option<Attempt>| attempt == Some(upload.attempt);
        Some(match state {
            Some(state) if is_its(state.attempt()) => Outcome::UnderWay,
            Some(state) if is_its(state.stored().map(|data| data.attempt)) => Outcome::Committed,
            _ => Outcome::Over,
        })
    }

    fn explained(&self, upload: &Upload, error: StoreError) -> Refusal {
        match error {
            StoreError::Tapped(tapped) => Refusal::UnsupportedMediaType(tapped.message),
            StoreError::EntityTooLarge => self.too_large(),
            other => upload.ended(other),
        }
    }

    /// What is told about an image that has too many bytes.
    pub(crate) fn too_large(&self) -> Refusal {
        let most = self.options.image_bytes_max;
        Refusal::TooLarge(format!(
            "The image size is limited to {most} bytes ({} GiB).",
            most >> 30
        ))
    }
}

/// What is told of an image that takes no data now.
pub(crate) fn not_queued(image: &Image) -> Refusal {
    let (id, status) = (image.id, image.content.state.status());
    Refusal::Conflict(format!("Image {id} is {status}; only a queued image takes data."))
}

/// What the taps found out about the bytes.
struct Found {
    hash_algo: HashAlgo,
    hash: String,
    verdict: Verdict,
}

/// What is committed with the bytes.
fn committed(upload: &Upload, digests: &Digests, found: Option<Found>, now_ms: u64) -> Result<Finished, Rejected> {
    let found = found.ok_or(Rejected("taps"))?;
    let data = Data {
        attempt: upload.attempt,
        size: digests.size,
        virtual_size: found.verdict.virtual_size,
        md5: hex::encode(digests.md5),
        hash_algo: found.hash_algo.name().to_owned(),
        hash: found.hash,
        deactivated: false,
        staged: false,
    };
    let state = upload.image.content.state.after(Event::End(data));
    let content = Content::new(state.map_err(|_| Rejected("attempt"))?, now_ms);
    let mut records = rows::moved(&upload.image, &content);
    let (name, claim) = (rows::claim(upload.image.id, upload.attempt), upload.claim());
    // Staged bytes count as such until their import.
    let then = (upload.way == Way::Stage).then(|| Claim {
        bytes: 0,
        staged: digests.size,
        ..claim.clone()
    });
    records.extend(upload.report.as_ref().map(|report| report.succeeded(now_ms)));
    let none = Limits::default();
    records.extend(claimed(name, RecordCondition::Any, Some(&claim), then.as_ref(), &none));
    Ok(Finished {
        checksum: None,
        records,
    })
}
