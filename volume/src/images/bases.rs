//! Base disks: converted images whose data volumes share. There is one per image and storage policy, so that a volume's
//! shared data is as durable as its own.
//!
//! ```text
//! bucket image-bases:  v1/IMAGE/POLICY -> JSON {image, policy, disk, state, changed_ms}
//!
//! (none) -> converting -> ready
//!               |           | no volume uses it
//!               +-------> deleting -> (none)
//!       failed, or lease expired
//! ```
//! Every change is conditional on the record's version, and every attempt has a new disk. A lease that expires early
//! therefore costs a conversion, but never yields a partly written base.

use std::time::Duration;

use ledger::{Changes, Uncommitted};
use serde::{Deserialize, Serialize};
use store::{PAGE_MAX, PolicyId, Record, RecordCondition};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;
use volume_disk::{DiskError, DiskId};

use super::source::Source;
use super::{CopyError, ImageCopier, count};

pub(super) const BUCKET: &str = "image-bases";
const PREFIX: &str = "v1/";
const RENEW_EVERY: Duration = Duration::from_secs(5);
pub(super) const LEASE: Duration = Duration::from_secs(30);
/// A base that no volume uses counts against no quota, so it is kept only this long after its conversion.
pub(super) const UNUSED_MS_MAX: u64 = 600_000;
const SWEEP_EVERY: Duration = Duration::from_secs(30);
/// How a job waits for another's conversion.
const POLL_EVERY: Duration = Duration::from_millis(500);
const POLLS_MAX: usize = 7200;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Converting,
    Ready,
    Deleting,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Base {
    image: Uuid,
    policy: PolicyId,
    pub(super) disk: DiskId,
    state: State,
    changed_ms: u64,
    /// None until it is stored.
    #[serde(skip)]
    version: Option<u64>,
}

impl Base {
    fn parse(record: &Record) -> Result<Self, CopyError> {
        let unreadable = |error| CopyError::Retry(format!("the record of a base disk is unreadable: {error}"));
        Ok(Self {
            version: Some(record.version),
            ..serde_json::from_slice(&record.value).map_err(unreadable)?
        })
    }

    fn unchanged(&self) -> RecordCondition {
        self.version.map_or(RecordCondition::Absent, RecordCondition::Version)
    }
}

fn record_name(image: Uuid, policy: PolicyId) -> Vec<u8> {
    format!("{PREFIX}{image}/{}", policy.0).into_bytes()
}

impl ImageCopier {
    /// Creates a disk of `size` bytes with an image's content. Safe to repeat and to cancel.
    ///
    /// # Errors
    /// When the image was deleted or cannot be converted, or the cluster does not respond.
    pub async fn create_disk(
        &self,
        project: &str,
        image: Uuid,
        disk: DiskId,
        size: u64,
        policy: PolicyId,
    ) -> Result<(), CopyError> {
        match self.disks.info(disk).await {
            Err(DiskError::NotFound) => {}
            found => return Ok(found.map(drop)?),
        }
        for _ in 0..POLLS_MAX {
            match self.base(image, policy).await? {
                Some(base) if base.state == State::Ready => {
                    // After a restore of the metadata, the record can name a disk that is damaged or gone.
                    if !self.disks.is_damaged(base.disk).await? {
                        match self.disks.create_on_base(disk, size, policy, base.disk).await {
                            Err(DiskError::NotFound) => {}
                            created => return Ok(created?),
                        }
                    }
                    self.delete_base(base).await?;
                }
                Some(base) if self.is_abandoned(&base) => self.delete_base(base).await?,
                Some(_) => sleep(POLL_EVERY).await,
                None => Box::pin(self.create_base(project, image, policy)).await?,
            }
        }
        Err(CopyError::Retry(format!("image {image} is still being converted")))
    }

    fn is_abandoned(&self, base: &Base) -> bool {
        match (base.state, base.version) {
            (State::Converting, Some(version)) => self.leases.lock().has_expired(base.disk, version, Instant::now()),
            (state, _) => state == State::Deleting,
        }
    }

    /// Converts an image, unless another job begins first.
    async fn create_base(&self, project: &str, image: Uuid, policy: PolicyId) -> Result<(), CopyError> {
        let _permit = self.conversions.acquire(project).await;
        let deleted = || CopyError::Failed(format!("Image {image} was deleted before it was copied."));
        let found = self.images.for_volume(image, None).await?.ok_or_else(deleted)?;
        let source = Source::new(image, &found.facts)?;
        let Some(base) = self.begin_base(image, policy).await? else {
            return Ok(());
        };
        let converted = self.fill_base(base, source).await;
        count("from_image", &converted);
        if converted.is_err() {
            // The last change may have been applied without a response, so the record decides.
            match self.base(image, policy).await?.filter(|now| now.disk == base.disk) {
                Some(now) if now.state == State::Ready => return Ok(()),
                Some(now) => self.delete_base(now).await?,
                None => self.disks.delete(base.disk).await?,
            }
        }
        converted
    }

    pub(super) async fn begin_base(&self, image: Uuid, policy: PolicyId) -> Result<Option<Base>, CopyError> {
        let base = Base {
            image,
            policy,
            disk: DiskId::new(self.ledger.rng.u128()),
            state: State::Converting,
            changed_ms: 0,
            version: None,
        };
        self.set_state(base, State::Converting).await
    }

    pub(super) async fn fill_base(&self, base: Base, source: Source) -> Result<(), CopyError> {
        self.disks.create(base.disk, source.disk_bytes, base.policy).await?;
        let epoch = self.disks.info(base.disk).await?.epoch;
        let disk = self.disks.open(base.disk, epoch).await?;
        let finished = Notify::new();
        let convert = async { self.convert(source, &disk).await.map(|()| finished.notify_one()) };
        tokio::try_join!(convert, self.renew_until_ready(base, &finished)).map(drop)
    }

    async fn renew_until_ready(&self, mut base: Base, finished: &Notify) -> Result<(), CopyError> {
        while base.state == State::Converting {
            let state = match timeout(RENEW_EVERY, finished.notified()).await {
                Ok(()) => State::Ready,
                Err(_) => State::Converting,
            };
            let expired = || CopyError::Retry("the lease of the conversion expired".into());
            base = self.set_state(base, state).await?.ok_or_else(expired)?;
        }
        Ok(())
    }

    /// Deletes unused and abandoned base disks. Never returns.
    pub async fn run(&self) {
        loop {
            sleep(SWEEP_EVERY).await;
            if let Err(error) = self.sweep().await {
                tracing::debug!(%error, "cannot list the base disks of images; retrying later");
            }
        }
    }

    pub(super) async fn sweep(&self) -> Result<(), CopyError> {
        let mut after = None::<Vec<u8>>;
        loop {
            let (mut records, more) = self.ledger.page(PREFIX.as_bytes(), after.as_deref(), PAGE_MAX).await?;
            for (_, record) in &records {
                if let Err(error) = self.delete_if_unused(record).await {
                    tracing::debug!(%error, "cannot check the base disk of an image; retrying later");
                }
            }
            after = records.pop().map(|(name, _)| name);
            if !more || after.is_none() {
                self.leases.lock().end_round();
                return Ok(());
            }
        }
    }

    async fn delete_if_unused(&self, record: &Record) -> Result<(), CopyError> {
        let (base, now_ms) = (Base::parse(record)?, self.ledger.now_ms());
        let unused = base.state == State::Ready
            && self.disks.is_alone(base.disk).await?
            && (now_ms.abs_diff(base.changed_ms) > UNUSED_MS_MAX
                || self.images.for_volume(base.image, None).await?.is_none());
        if unused || self.is_abandoned(&base) {
            self.delete_base(base).await?;
        }
        Ok(())
    }

    /// Volumes that share its data keep that data.
    async fn delete_base(&self, base: Base) -> Result<(), CopyError> {
        let marked = match base.state {
            State::Deleting => Some(base),
            _ => self.set_state(base, State::Deleting).await?,
        };
        if let Some(base) = marked {
            self.disks.delete(base.disk).await?;
            let mut changes = Changes::default();
            changes.remove(record_name(base.image, base.policy), base.unchanged());
            ledger::won(self.ledger.commit(changes).await)?;
        }
        Ok(())
    }

    pub(super) async fn base(&self, image: Uuid, policy: PolicyId) -> Result<Option<Base>, CopyError> {
        let record = self.ledger.record(&record_name(image, policy)).await?;
        record.as_ref().map(Base::parse).transpose()
    }

    /// None if the record has changed since it was read.
    async fn set_state(&self, mut base: Base, state: State) -> Result<Option<Base>, CopyError> {
        (base.state, base.changed_ms) = (state, self.ledger.now_ms());
        let (mut changes, value) = (Changes::default(), serde_json::json!(base).to_string());
        changes.put_bytes(record_name(base.image, base.policy), base.unchanged(), value.into());
        base.version = match self.ledger.commit_for_version(changes).await {
            Ok(version) => Some(version),
            Err(Uncommitted::Conflict(_)) => return Ok(None),
            Err(error) => return Err(CopyError::Retry(error.to_string())),
        };
        Ok(Some(base))
    }
}
