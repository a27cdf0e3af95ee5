//! The buckets that the operator offers for backups. They share one record.

use ledger::{Changes, Stored, retry};
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use store::{DAY_MS, RecordCondition};
use volume_backup::{Address, Archive, Error};

use super::MINUTE_MS;
use crate::table::not_found;
use crate::{Volumes, names};

const LOCATIONS_MAX: usize = 64;
const LOCK_DAYS_MAX: u32 = 36_500;
/// A full backup is locked this much longer than required, so that incremental ones can rely on it meanwhile.
const EXTRA_LOCK_MS: u64 = 7 * DAY_MS;

/// A folder of a bucket.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Location {
    /// What users give as a backup's container.
    pub name: String,
    /// The bucket.
    pub address: Address,
    /// It may be empty.
    pub folder: String,
    /// The encryption key as text. It is stored encrypted.
    pub key: Option<String>,
    /// How long each backup is locked at least.
    pub lock_days: Option<u32>,
    /// It only serves restores.
    pub read_only: bool,
}

impl Location {
    /// The earliest end of a new backup's lock, and the end for a full one.
    pub(super) fn locks(&self, now_ms: u64) -> (Option<u64>, Option<u64>) {
        let least = self.lock_days.map(|days| now_ms + u64::from(days) * DAY_MS);
        (least, least.map(|least| (least + EXTRA_LOCK_MS).next_multiple_of(1000)))
    }

    fn secret_name(&self) -> String {
        format!("backup location {}", self.name)
    }

    fn check(&self) -> Result<(), Refusal> {
        let is_name = |text: &str| {
            (1..=63).contains(&text.len())
                && !text.starts_with('.')
                && text
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
        };
        let rule = "use up to 63 letters, digits, hyphens, underscores and dots";
        if !is_name(&self.name) {
            return Err(Refusal::invalid("name", rule));
        }
        if self.folder.len() > 255 || !self.folder.split_terminator('/').all(is_name) {
            return Err(Refusal::invalid("folder", rule));
        }
        if self.lock_days.is_some_and(|days| !(1..=LOCK_DAYS_MAX).contains(&days)) {
            return Err(Refusal::invalid(
                "lock_days",
                &format!("it must be from 1 to {LOCK_DAYS_MAX}"),
            ));
        }
        let key = self.key.as_deref().map(str::parse::<volume_backup::Key>);
        key.transpose().map(drop).map_err(|why| Refusal::invalid("key", why))
    }
}

pub(super) fn unusable(error: Error) -> Refusal {
    Refusal::BadRequest(format!("The request failed because {error}."))
}

/// The location for a new backup.
pub(super) fn choose<'a>(all: &'a [Location], name: Option<&str>) -> Result<&'a Location, Refusal> {
    let writable = || all.iter().filter(|location| !location.read_only);
    if let Some(found) = writable().find(|location| name.is_none_or(|name| name == location.name)) {
        return Ok(found);
    }
    let names = Vec::from_iter(writable().map(|location| location.name.as_str()));
    Err(match names.is_empty() {
        true => Refusal::NotImplemented("This cluster has no location for volume backups. An operator adds one with `halo admin backup-location add`.".into()),
        false => Refusal::invalid("container", &format!("it must name a backup location: {}", names.join(", "))),
    })
}

impl Volumes {
    /// All locations. The first that is not read-only is the default.
    pub async fn backup_locations(&self) -> Result<Stored<Vec<Location>>, Refusal> {
        Ok(self.ledger.get(names::BACKUP_LOCATIONS).await?.unwrap_or_default())
    }

    /// How many backups of this cluster are in a location.
    pub async fn backups_at(&self, location: &str) -> Result<u64, Refusal> {
        Ok(self.ledger.count(&names::at_location(location)).await?)
    }

    /// Adds a location after testing its bucket and key.
    pub async fn add_backup_location(&self, mut new: Location, is_default: bool) -> Result<(), Refusal> {
        new.check()?;
        self.require_0_4().await?;
        new.key = new
            .key
            .as_ref()
            .map(|key| self.identity.directory().seal_secret(&new.secret_name(), key));
        let archive = self.archive_of(&new).await.map_err(unusable)?;
        archive.check_key().await.map_err(unusable)?;
        if !new.read_only {
            let lock = new.lock_days.map(|_| self.ledger.now_ms() + 20 * MINUTE_MS);
            archive.check_writable(lock).await.map_err(unusable)?;
        }
        retry(|| async {
            let mut all = self.backup_locations().await?;
            if all.row.iter().any(|other| other.name == new.name) {
                return Err(Refusal::Conflict(format!(
                    "The backup location {} exists already.",
                    new.name
                )));
            }
            if all.row.len() >= LOCATIONS_MAX {
                return Err(Refusal::TooLarge(format!(
                    "There can be {LOCATIONS_MAX} backup locations. Remove one first."
                )));
            }
            all.row.insert(if is_default { 0 } else { all.row.len() }, new.clone());
            let mut changes = Changes::default();
            changes.put(names::BACKUP_LOCATIONS.to_vec(), all.unchanged(), &all.row);
            Ok(self.commit(changes).await?.then_some(()))
        })
        .await
    }

    /// Removes a location that has no backups. Its bucket is not changed.
    pub async fn remove_backup_location(&self, name: &str) -> Result<(), Refusal> {
        retry(|| async {
            let mut all = self.backup_locations().await?;
            let at = all.row.iter().position(|location| location.name == name);
            all.row.remove(at.ok_or_else(|| not_found("Backup location", name))?);
            if self.backups_at(name).await? > 0 {
                return Err(Refusal::Conflict(format!("The location {name} has backups. Delete them first: see `openstack volume backup list --all-projects --long`.")));
            }
            let mut changes = Changes::default();
            changes.put(names::BACKUP_LOCATIONS.to_vec(), all.unchanged(), &all.row);
            changes.check(names::at_location(name), RecordCondition::Absent);
            Ok(self.commit(changes).await?.then_some(()))
        })
        .await
    }

    pub(super) async fn location(&self, name: &str) -> Result<Location, Refusal> {
        let mut all = self.backup_locations().await?.row.into_iter();
        all.find(|location| location.name == name)
            .ok_or_else(|| not_found("Backup location", name))
    }

    pub(super) async fn archive_of(&self, location: &Location) -> Result<Archive, Error> {
        let open = |sealed: &String| {
            let text = self.identity.directory().open_secret(&location.secret_name(), sealed);
            text.ok().and_then(|text| text.parse().ok()).ok_or(Error::WrongKey)
        };
        let connector = self.backups.connector.get();
        let connector = connector.ok_or_else(|| Error::Unavailable("this process cannot reach buckets".into()))?;
        let bucket = connector.connect(&location.address).await?;
        Ok(Archive::new(
            bucket,
            &location.folder,
            location.key.as_ref().map(open).transpose()?,
        ))
    }
}
