//! The system shard's records about keys. None of them is secret, so any process can list, create and rotate keys.
//!
//! ```text
//! table "encryption",          key "roots"          = 01 | postcard(Roots)
//! table "encryption-keys",     key = name           = 01 | postcard(NamedKey)
//! table "encryption-problems", key = a proxy's name = 01 | postcard(Problem)
//! ```

use clock::{Rng, WallClock};
use ledger::{Format, retry};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use store::{KeyError, Record, RecordCondition, RequestContext, Store, StoreError};

use crate::key_file::{KeyFileError, ROOTS_MAX, RootId};
use crate::{name, watch};

const FORMAT: Format = Format::Postcard(1);
const SETTINGS: &str = "encryption";
const ROOTS: &str = "roots";
const KEYS: &str = "encryption-keys";
const PROBLEMS: &str = "encryption-problems";
/// The most keys that operators can create.
const KEYS_MAX: usize = 500;
const LISTED_MAX: usize = 1000;
/// A proxy repeats its problem this often, and one that has stopped is forgotten after three times as long.
const REPEAT_MS: u64 = 60_000;

/// The cluster's root keys, the newest last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roots {
    /// Those that objects may need.
    pub used: Vec<RootId>,
    /// Those in the last backup.
    pub backed_up: Vec<RootId>,
}

impl Roots {
    /// The one for new objects; `None` before the first use.
    #[must_use]
    pub fn current(&self) -> Option<RootId> {
        self.used.last().copied()
    }

    /// A root key that is in use and in no backup.
    #[must_use]
    pub fn without_backup(&self) -> Option<RootId> {
        self.used.iter().find(|id| !self.backed_up.contains(id)).copied()
    }
}

/// The newest version of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedKey {
    /// Counts from 1, for display only.
    pub version: u64,
    /// When this version was made.
    pub created_ms: u64,
    /// Random, so that a restored shard repeats none.
    pub(crate) version_id: [u8; 16],
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Problem {
    at_ms: u64,
    sentence: String,
}

/// Access to the records for one request. Every method fails when the system shard is not available.
#[allow(missing_docs, reason = "the types describe the fields")]
pub struct Records<'a> {
    pub store: &'a Store,
    pub cx: &'a RequestContext,
    pub clock: &'a dyn WallClock,
    pub rng: &'a dyn Rng,
}

impl Records<'_> {
    /// The root keys.
    pub async fn roots(&self) -> Result<Roots, StoreError> {
        let record = self.store.record(self.cx, SETTINGS, ROOTS).await?;
        record.as_ref().map_or(Ok(Roots::default()), decode)
    }

    pub(crate) async fn recent_roots(&self) -> Result<Roots, StoreError> {
        Ok(self.recent(SETTINGS, ROOTS).await?.unwrap_or_default())
    }

    /// Makes `first` the current root, unless another proxy was faster.
    pub(crate) async fn begin_with(&self, first: RootId) -> Result<RootId, StoreError> {
        let begun = self.change_roots(|roots| {
            if roots.used.is_empty() {
                roots.used.push(first);
            }
            Ok(())
        });
        Ok(begun.await?.current().unwrap_or(first))
    }

    /// Records a backup of these root keys. It must have all that are in use.
    pub async fn note_backup(&self, ids: &[RootId]) -> Result<(), StoreError> {
        if !(1..=ROOTS_MAX).contains(&ids.len()) {
            return Err(refused(format!("a backup has 1 to {ROOTS_MAX} root keys")));
        }
        let noted = self.change_roots(|roots| {
            roots.backed_up = ids.to_vec();
            roots
                .without_backup()
                .map_or(Ok(()), |id| Err(refused(KeyFileError::Lacks(id).to_string())))
        });
        noted.await.map(drop)
    }

    /// Stops requiring lost root keys. Their objects can be read again if the keys are found.
    pub async fn forget_roots(&self, lost: &[RootId]) -> Result<(), StoreError> {
        let forgotten = self.change_roots(|roots| {
            roots.used.retain(|id| !lost.contains(id));
            roots.backed_up.retain(|id| !lost.contains(id));
            Ok(())
        });
        forgotten.await?;
        self.store.settle_records().await;
        Ok(())
    }

    /// Switches to the newest root key of the last backup, unless a running proxy reports a problem.
    pub async fn rotate_root(&self) -> Result<RootId, StoreError> {
        let before = self.roots().await?;
        let Some(&next) = before.backed_up.last().filter(|id| !before.used.contains(id)) else {
            return Err(refused(
                "the last key backup has no unused root key: add one, copy the key file to every proxy, and run `halo admin keys backup`; see docs/encryption.md",
            ));
        };
        // Every proxy gets the time to compare its file with that backup.
        self.store.settle_records().await;
        tokio::time::sleep(2 * watch::PERIOD).await;
        if let Some(problem) = self.problems().await?.pop() {
            return Err(refused(problem));
        }
        let rotated = self.change_roots(|roots| {
            if *roots != before {
                return Err(refused("the root keys changed meanwhile; try again"));
            }
            roots.used.push(next);
            Ok(())
        });
        rotated.await?;
        self.store.settle_records().await;
        Ok(next)
    }

    /// The named keys.
    pub async fn keys(&self) -> Result<Vec<(String, NamedKey)>, StoreError> {
        self.list(KEYS).await
    }

    pub(crate) async fn recent_key(&self, name: &str) -> Result<Option<NamedKey>, StoreError> {
        self.recent(KEYS, name).await
    }

    pub(crate) async fn key_or_new(&self, name: &str) -> Result<NamedKey, StoreError> {
        self.change(KEYS, name, |known| Ok(known.unwrap_or_else(|| self.version(1))))
            .await
    }

    /// Creates a key, unless it exists. Every proxy knows it afterwards.
    pub async fn create(&self, name: &str) -> Result<(), StoreError> {
        if !name::is_valid(name) {
            return Err(refused(format!(
                "a key name has up to {} letters, digits and underscores, with dots or hyphens between them",
                name::BYTES_MAX
            )));
        }
        if self.keys().await?.len() >= KEYS_MAX {
            return Err(refused(format!("the cluster already has {KEYS_MAX} keys")));
        }
        self.key_or_new(name).await?;
        self.store.settle_records().await;
        Ok(())
    }

    /// Gives a key a new version, or all keys; returns how many.
    pub async fn rotate(&self, only: Option<&str>) -> Result<usize, StoreError> {
        let mut keys = self.keys().await?;
        if let Some(only) = only {
            keys.retain(|(name, _)| name == only);
            if keys.is_empty() {
                return Err(KeyError::UnknownKey(only.to_owned()).into());
            }
        }
        for (name, _) in &keys {
            let next = |known: Option<NamedKey>| Ok(self.version(known.map_or(1, |key| key.version + 1)));
            self.change(KEYS, name, next).await?;
        }
        self.store.settle_records().await;
        Ok(keys.len())
    }

    fn version(&self, version: u64) -> NamedKey {
        NamedKey {
            version,
            created_ms: self.clock.now_ms(),
            version_id: self.rng.u128().to_be_bytes(),
        }
    }

    /// What proxies report about their key files and Vault.
    pub async fn problems(&self) -> Result<Vec<String>, StoreError> {
        let mut all = self.list::<Problem>(PROBLEMS).await?;
        all.retain(|(_, problem)| self.clock.now_ms().abs_diff(problem.at_ms) < 3 * REPEAT_MS);
        Ok(all
            .iter()
            .map(|(proxy, problem)| {
                format!(
                    "encrypted requests can fail at the proxy on {proxy}: {}",
                    problem.sentence
                )
            })
            .collect())
    }

    pub(crate) async fn report(&self, proxy: &str, sentence: Option<String>) -> Result<(), StoreError> {
        let at_ms = self.clock.now_ms();
        match (self.recent::<Problem>(PROBLEMS, proxy).await?, sentence) {
            (None, None) => Ok(()),
            (Some(_), None) => {
                self.store
                    .delete_record(self.cx, PROBLEMS, proxy, RecordCondition::Any)
                    .await
            }
            (Some(known), Some(sentence)) if known.sentence == sentence && at_ms.abs_diff(known.at_ms) < REPEAT_MS => {
                Ok(())
            }
            (_, Some(sentence)) => {
                tracing::warn!("encrypted requests can fail: {sentence}");
                let problem = Problem { at_ms, sentence };
                self.change(PROBLEMS, proxy, |_| Ok(problem.clone())).await.map(drop)
            }
        }
    }

    async fn recent<T: DeserializeOwned>(&self, table: &str, key: &str) -> Result<Option<T>, StoreError> {
        let record = self.store.recent_record(self.cx, table, key).await?;
        record.as_ref().map(decode).transpose()
    }

    async fn list<T: DeserializeOwned>(&self, table: &str) -> Result<Vec<(String, T)>, StoreError> {
        let (records, _) = self.store.list_records(self.cx, table, None, LISTED_MAX).await?;
        records
            .into_iter()
            .map(|(key, record)| Ok((key, decode(&record)?)))
            .collect()
    }

    async fn change_roots(&self, edit: impl Fn(&mut Roots) -> Result<(), StoreError>) -> Result<Roots, StoreError> {
        let edited = |known: Option<Roots>| {
            let mut roots = known.unwrap_or_default();
            edit(&mut roots).map(|()| roots)
        };
        self.change(SETTINGS, ROOTS, edited).await
    }

    async fn change<T: Serialize + DeserializeOwned>(
        &self,
        table: &str,
        key: &str,
        next: impl Fn(Option<T>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        retry(|| async {
            let record = self.store.record(self.cx, table, key).await?;
            let value = next(record.as_ref().map(decode).transpose()?)?;
            let bytes = FORMAT.encode(&value);
            let expect = match record {
                Some(record) if record.value == bytes => return Ok(Some(value)),
                Some(record) => RecordCondition::Version(record.version),
                None => RecordCondition::Absent,
            };
            match self.store.put_record(self.cx, table, key, expect, bytes).await {
                Err(StoreError::RecordConflict { .. }) => Ok(None),
                written => written.map(|_| Some(value)),
            }
        })
        .await
    }
}

fn decode<T: DeserializeOwned>(record: &Record) -> Result<T, StoreError> {
    let unknown = |_| StoreError::Internal("a record of the encryption keys has an unknown format".to_owned());
    FORMAT.decode(&record.value).map_err(unknown)
}

fn refused(why: impl Into<String>) -> StoreError {
    StoreError::InvalidRequest(why.into())
}
