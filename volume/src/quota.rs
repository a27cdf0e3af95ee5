//! Quotas: the identity service's limits for this service, or Cinder's defaults where none are set.

use std::collections::BTreeMap;

use ledger::{Changes, Stored};
use openstack::Refusal;

use crate::table::{Row, replace};
use crate::{Volumes, names};

/// The service's type in the catalog.
pub(crate) const SERVICE: &str = "volumev3";
pub(crate) const VOLUMES: &str = "volumes";
pub(crate) const SNAPSHOTS: &str = "snapshots";
pub(crate) const GIGABYTES: &str = "gigabytes";
pub(crate) const BACKUPS: &str = "backups";
pub(crate) const BACKUP_GIGABYTES: &str = "backup_gigabytes";
const PER_VOLUME: &str = "per_volume_gigabytes";

/// Each resource and its default; -1 is unlimited. Groups cannot be created. Their limit is stored because
/// configurations written for other clouds set it.
pub(crate) const DEFAULTS: [(&str, i64); 7] = [
    (VOLUMES, 10),
    (SNAPSHOTS, 10),
    (GIGABYTES, 1000),
    (PER_VOLUME, -1),
    (BACKUPS, 10),
    (BACKUP_GIGABYTES, 1000),
    ("groups", 0),
];

type Quota = BTreeMap<&'static str, i64>;

impl Volumes {
    /// A project's limit for each resource of [`DEFAULTS`].
    pub(crate) async fn quota(&self, project: &str) -> Result<Quota, Refusal> {
        let stored = self.identity.limits(SERVICE, project).await?;
        let limit = |name: &str| Some(stored.get(name)?.map_or(-1, u64::cast_signed));
        Ok(DEFAULTS
            .map(|(name, default)| (name, limit(name).unwrap_or(default)))
            .into())
    }

    pub(crate) async fn used(&self, project: &str, resource: &str) -> Result<u64, Refusal> {
        Ok(self.ledger.count(&names::used(project, resource)).await?)
    }

    /// As [`replace`], for a row that is new or grows. The shard checks the limits again, so concurrent requests cannot exceed them.
    pub(crate) async fn within_quota<T: Row>(&self, before: Option<&Stored<T>>, after: &T) -> Result<Changes, Refusal> {
        let quota = self.quota(after.project()).await?;
        let had = before.map_or([0; 2], |before| before.row.usage().map(|(_, amount)| amount));
        let mut changes = replace(before, Some(after));
        for ((resource, amount), had) in after.usage().into_iter().zip(had) {
            if resource == GIGABYTES && amount > had {
                check_size(&quota, amount)?;
            }
            self.limit_growth(
                &mut changes,
                &quota,
                after.project(),
                resource,
                amount.saturating_sub(had),
            )
            .await?;
        }
        Ok(changes)
    }

    /// Refuses changes that add `requested` to a project's usage, unless its quota has room.
    pub(crate) async fn limit_growth(
        &self,
        changes: &mut Changes,
        quota: &Quota,
        project: &str,
        resource: &str,
        requested: u64,
    ) -> Result<(), Refusal> {
        if requested == 0 {
            return Ok(());
        }
        let (limit, used) = (limit(quota, resource), self.used(project, resource).await?);
        if used + requested > limit {
            // Clients search the message for Cinder's name of the error.
            let error = match resource {
                VOLUMES => "VolumeLimitExceeded",
                SNAPSHOTS => "SnapshotLimitExceeded",
                BACKUPS => "BackupLimitExceeded",
                BACKUP_GIGABYTES => "VolumeBackupSizeExceedsAvailableQuota",
                _ => "VolumeSizeExceedsAvailableQuota",
            };
            return Err(Refusal::TooLarge(format!(
                "{error}: Quota exceeded for {resource}: requested {requested}, but {used} of {limit} are in use."
            )));
        }
        changes.count(names::used(project, resource), 0, Some(limit));
        Ok(())
    }
}

fn limit(quota: &Quota, resource: &str) -> u64 {
    u64::try_from(quota[resource]).unwrap_or(u64::MAX)
}

pub(crate) fn check_size(quota: &Quota, gib: u64) -> Result<(), Refusal> {
    match limit(quota, PER_VOLUME) {
        most if gib > most => Err(Refusal::TooLarge(format!(
            "VolumeSizeExceedsLimit: {gib} GiB is more than the limit of {most} GiB for one volume."
        ))),
        _ => Ok(()),
    }
}
