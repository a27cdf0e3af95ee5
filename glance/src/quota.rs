//! Image quotas: identity's limits for the service `image`, and what uploads reserve of them.
//!
//! The log entry that changes usage also updates the counters, and is refused if it would exceed a limit. So concurrent uploads
//! cannot take a project over its quota.
//!
//! An attempt has a *claim*: a record of what it reserves until its data is committed or discarded. The entry that ends the
//! attempt releases the claim. A process of a release without claims ends an attempt but leaves its claim, which
//! [`Images::release_stale_claims`] then finds.

use std::iter;

use openstack::Refusal;
use serde::{Deserialize, Serialize};
use store::{Record, RecordChange, RecordCondition, RecordRefusal, StoreError};

use crate::image::ImageId;
use crate::rows::{self, Unreadable};
use crate::service::Images;
use crate::state::{Attempt, Way};

/// The service that the limits are for, as the catalog calls it.
const SERVICE: &str = "image";
/// Claims read in one round; an image has one.
const CLAIMS_PAGE: usize = 1000;

/// What is counted of a project, and may be limited. The numbers stand in names of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Resource {
    Images = 0,
    /// Bytes that are there, and those that uploads have announced.
    Bytes = 1,
    /// Those of them that wait for an import, or come in for one.
    Staged = 2,
    /// Images whose bytes come in, or wait for an import.
    UnderWay = 3,
}

impl Resource {
    pub(crate) const ALL: [Self; 4] = [Self::Bytes, Self::Staged, Self::Images, Self::UnderWay];

    /// Its name among the limits.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Images => "image_count_total",
            Self::Bytes => "image_size_total",
            Self::Staged => "image_stage_total",
            Self::UnderWay => "image_count_uploading",
        }
    }

    /// How many make one of what the limit counts: those of bytes are in MiB.
    pub(crate) fn unit(self) -> u64 {
        match self {
            Self::Images | Self::UnderWay => 1,
            Self::Bytes | Self::Staged => 1 << 20,
        }
    }
}

/// The limits of one project, none where nothing is registered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Limits([Option<u64>; 4]);

impl Limits {
    /// The most that there may be.
    pub(crate) fn of(&self, resource: Resource) -> Option<u64> {
        self.0[resource as usize]
    }

    /// Whether bytes that come in this way are limited.
    pub(crate) fn bound(&self, way: Way) -> bool {
        self.of(Resource::Bytes).is_some() || (way == Way::Stage && self.of(Resource::Staged).is_some())
    }
}

/// What an attempt holds of its project's limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claim {
    /// The project.
    pub(crate) owner: String,
    /// Bytes that were announced and are not there yet.
    pub(crate) bytes: u64,
    /// Bytes that are for an import, announced or there.
    pub(crate) staged: u64,
}

impl Claim {
    /// That of an attempt that is to bring so many bytes.
    pub(crate) fn new(owner: &str, way: Way, bytes: u64) -> Self {
        Self {
            owner: owner.to_owned(),
            bytes,
            staged: if way == Way::Stage { bytes } else { 0 },
        }
    }

    fn of(&self, resource: Resource) -> u64 {
        match resource {
            Resource::Images => 0,
            Resource::Bytes => self.bytes,
            Resource::Staged => self.staged,
            Resource::UnderWay => 1,
        }
    }
}

/// The changes that make another claim of an attempt's, or none, and count the difference.
pub(crate) fn claimed(
    name: Vec<u8>,
    expect: RecordCondition,
    now: Option<&Claim>,
    then: Option<&Claim>,
    limits: &Limits,
) -> Vec<RecordChange> {
    let owner = now.or(then).map_or("", |claim| claim.owner.as_str());
    let counts = Resource::ALL.into_iter().filter_map(|resource| {
        let [before, after] = [now, then].map(|claim| claim.map_or(0, |claim| claim.of(resource)));
        rows::count(resource, owner, before, after, limits)
    });
    let record = match then {
        Some(claim) => rows::put(name, expect, claim),
        None => rows::remove(name, expect),
    };
    iter::once(record).chain(counts).collect()
}

/// The changes that give a claim back, if it still is as it was read.
fn given_back(name: Vec<u8>, record: &Record) -> Result<Vec<RecordChange>, Unreadable> {
    let claim: Claim = rows::read(&name, record)?;
    let expect = RecordCondition::Version(record.version);
    Ok(claimed(name, expect, Some(&claim), None, &Limits::default()))
}

/// The refusal of an entry that a limit stood in the way of.
pub(crate) fn over(error: &StoreError) -> Option<Refusal> {
    let StoreError::RecordRefused {
        name,
        why: RecordRefusal::Full { value, most },
    } = error
    else {
        return None;
    };
    let resource = rows::counted(name)?;
    let (limit, unit) = (resource.name(), resource.unit());
    let (most, used) = (most / unit, value.div_ceil(unit));
    let what = if unit > 1 { " MiB" } else { "" };
    Some(Refusal::TooLarge(format!(
        "The project's limit {limit} is {most}{what}, and {used}{what} are in use: delete images, or ask for a higher limit."
    )))
}

impl Images {
    /// The limits of a project.
    pub(crate) async fn limits(&self, owner: &str) -> Result<Limits, Refusal> {
        let registered = self.identity.limits(SERVICE, owner).await?;
        let mut limits = Limits::default();
        for resource in Resource::ALL {
            let limit = registered.get(resource.name()).copied().flatten();
            limits.0[resource as usize] = limit.map(|limit| limit.saturating_mul(resource.unit()));
        }
        Ok(limits)
    }

    /// What a project has of a resource.
    pub(crate) async fn used(&self, owner: &str, resource: Resource) -> Result<u64, Refusal> {
        let record = self.record(&rows::counter(resource, owner)).await?;
        Ok(record.map_or(0, |record| record.count()))
    }

    /// The changes that give back what the attempts of an image hold.
    pub(crate) async fn released(&self, id: ImageId) -> Result<Vec<RecordChange>, StoreError> {
        let (records, _) = self.records(&rows::claims_of(id), None, CLAIMS_PAGE).await?;
        let given_back = records.into_iter().map(|(name, record)| given_back(name, &record));
        let changes: Result<Vec<_>, _> = given_back.collect();
        let changes = changes.map_err(|error| StoreError::Internal(error.to_string()))?;
        Ok(changes.concat())
    }

    /// Gives back what attempts hold that are over.
    pub(crate) async fn release_stale_claims(&self) -> Result<(), Refusal> {
        let mut after = None::<Vec<u8>>;
        loop {
            let (records, more) = self.records(rows::CLAIMS, after.as_deref(), CLAIMS_PAGE).await?;
            after = records.last().map(|(name, _)| name.clone());
            for (name, record) in records {
                if let Err(error) = self.release_if_stale(name, &record).await {
                    tracing::debug!(%error, "could not check a quota claim");
                }
            }
            if !more || after.is_none() {
                return Ok(());
            }
        }
    }

    async fn release_if_stale(&self, name: Vec<u8>, record: &Record) -> Result<(), Refusal> {
        let (id, attempt) = rows::claimant(&name).map_err(Refusal::internal)?;
        if self.holds(id, attempt).await? {
            return Ok(());
        }
        let changes = given_back(name, record).map_err(Refusal::internal)?;
        match self.change(changes, None).await {
            // Somebody else gave it back.
            Ok(_) | Err(StoreError::RecordRefused { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Whether an attempt still is its image's, and not done.
    async fn holds(&self, id: ImageId, attempt: Attempt) -> Result<bool, Refusal> {
        let image = self.find(id).await?;
        Ok(image.is_some_and(|image| image.content.state.holder() == Some(attempt)))
    }
}
