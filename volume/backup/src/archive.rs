//! Reads, writes and deletes the backups under one prefix of a bucket.
//!
//! Object lock protects versions, but allows a new version or a delete marker on top. So a reader falls back to older versions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use uuid::Uuid;

use crate::envelope::Envelope;
use crate::manifest::Index;
use crate::{Bucket, Digest, Error, Key, Layer, Listed, Manifest, Run, part};

/// The most parts in one index.
pub const INDEX_PARTS_MAX: usize = 64;
const OBJECT_BYTES_MAX: usize = 5 << 20;
const MANIFEST_BYTES_MAX: usize = 512 << 10;
const PARTS_IN_FLIGHT: usize = 4;
const SMALL_IN_FLIGHT: usize = 16;
/// Enough for the parts of the largest volume.
const PAGES_MAX: usize = 20_000;
const RETRY_PAUSES_MS: [u64; 5] = [20, 300, 1500, 4000, 8000];
const PATIENT_RETRIES: usize = 110;

/// The backups under one prefix.
#[derive(Clone)]
pub struct Archive {
    bucket: Arc<dyn Bucket>,
    prefix: String,
    key: Option<Key>,
    retries: usize,
}

async fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Error> {
    clock::threads::blocking(work)
        .await
        .map_err(|error| Error::Unavailable(error.to_string()))
}

fn json(value: &impl serde::Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("all keys are strings")
}

impl Archive {
    /// `folder` may be empty.
    #[must_use]
    pub fn new(bucket: Arc<dyn Bucket>, folder: &str, key: Option<Key>) -> Self {
        let prefix = folder
            .split('/')
            .filter(|name| !name.is_empty())
            .flat_map(|name| [name, "/"])
            .collect();
        Self {
            bucket,
            prefix,
            key,
            retries: RETRY_PAUSES_MS.len(),
        }
    }

    /// The same, but each request outlasts an outage of five minutes, instead of 15 s.
    #[must_use]
    pub fn patient(self) -> Self {
        Self {
            retries: PATIENT_RETRIES,
            ..self
        }
    }

    async fn with_retries<T, F: Future<Output = Result<T, Error>>>(&self, request: impl Fn() -> F) -> Result<T, Error> {
        for pause_ms in RETRY_PAUSES_MS.into_iter().cycle().take(self.retries) {
            match request().await {
                Err(Error::Unavailable(_)) => {}
                result => return result,
            }
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        }
        request().await
    }

    fn manifest_key(&self, volume: Uuid, id: Uuid) -> String {
        format!("{}backups/{volume}/{id}", self.prefix)
    }

    fn data_key(&self, (volume, layer): (Uuid, Uuid), digest: impl std::fmt::Display) -> String {
        format!("{}data/{volume}/{layer}/{digest}", self.prefix)
    }

    /// Checks with one attempt that the bucket can be listed, and that a backup in it has this key.
    pub async fn check_key(&self) -> Result<(), Error> {
        let page = self.bucket.list(&format!("{}backups/", self.prefix), None).await?;
        let mut verdict = Ok(());
        for (volume, id) in Vec::from_iter(
            page.versions
                .iter()
                .filter_map(|listed| self.ids(listed))
                .take(SMALL_IN_FLIGHT),
        ) {
            match self.manifest(volume, id).await {
                Ok(_) => return Ok(()),
                Err(error @ Error::Unavailable(_)) => return Err(error),
                Err(error @ (Error::WrongKey | Error::Refused(_))) => verdict = Err(error),
                Err(_) => {}
            }
        }
        verdict
    }

    /// Writes a note that explains the folder, to find out whether the bucket accepts objects and locks.
    pub async fn check_writable(&self, locked_until_ms: Option<u64>) -> Result<(), Error> {
        let note =
            "Backups of Halo volumes. Read them with `halo volume export`. They share objects: delete none by hand.\n";
        self.bucket
            .put(
                &format!("{}halo-volume-backups.txt", self.prefix),
                note.into(),
                locked_until_ms,
            )
            .await
    }

    fn ids(&self, manifest: &Listed) -> Option<(Uuid, Uuid)> {
        let (volume, id) = manifest
            .key
            .strip_prefix(&self.prefix)?
            .strip_prefix("backups/")?
            .split_once('/')?;
        volume.parse().ok().zip(id.parse().ok())
    }

    /// Stores a part of the backup's own layer, and returns its digest and size. `data` has a block for each of `numbers`.
    pub async fn put_part(&self, backup: &Manifest, numbers: Vec<u64>, data: Bytes) -> Result<(Digest, u64), Error> {
        let envelope = Envelope::new(self.key.as_ref(), backup.id);
        let (digest, object) = compute(move || envelope.seal(&part::encode(&numbers, &data))).await?;
        self.put(backup, &self.data_key((backup.volume.id, backup.id), digest), &object)
            .await?;
        Ok((digest, object.len() as u64))
    }

    /// Returns the backup's own layer with these stored parts added.
    pub async fn put_index(&self, backup: &Manifest, layer: &Layer, parts: &[(Digest, u64)]) -> Result<Layer, Error> {
        if parts.is_empty() {
            return Ok(layer.clone());
        }
        let index = Index {
            previous: layer.index,
            parts: parts.iter().map(|(digest, _)| *digest).collect(),
        };
        let (digest, object) = Envelope::new(self.key.as_ref(), backup.id).seal(&json(&index));
        self.put(backup, &self.data_key((backup.volume.id, backup.id), digest), &object)
            .await?;
        Ok(Layer {
            id: backup.id,
            index: Some(digest),
            parts: layer.parts + parts.len() as u64,
            bytes: layer.bytes + parts.iter().map(|(_, bytes)| bytes).sum::<u64>(),
        })
    }

    /// Completes a backup.
    pub async fn put_manifest(&self, backup: &Manifest) -> Result<(), Error> {
        let (_, object) = Envelope::new(self.key.as_ref(), backup.id).seal(&json(backup));
        if object.len() > MANIFEST_BYTES_MAX {
            return Err(Error::Refused("the manifest exceeds 512 KiB".into()));
        }
        self.put(backup, &self.manifest_key(backup.volume.id, backup.id), &object)
            .await
    }

    async fn put(&self, backup: &Manifest, key: &str, object: &Bytes) -> Result<(), Error> {
        self.with_retries(|| self.bucket.put(key, object.clone(), backup.locked_until_ms))
            .await
    }

    /// The volume and id of each complete backup, of one volume or of all.
    pub async fn list(&self, volume: Option<Uuid>) -> Result<BTreeSet<(Uuid, Uuid)>, Error> {
        let all = format!("{}backups/", self.prefix);
        let prefix = volume.map_or_else(|| all.clone(), |volume| format!("{all}{volume}/"));
        let mut found = BTreeSet::new();
        self.scan(&prefix, |listed| found.extend(self.ids(&listed))).await?;
        Ok(found)
    }

    /// Visits all versions that have data.
    async fn scan(&self, prefix: &str, mut visit: impl FnMut(Listed)) -> Result<(), Error> {
        let mut next = None;
        for _ in 0..PAGES_MAX {
            let page = self
                .with_retries(|| self.bucket.list(prefix, Option::<String>::as_deref(&next)))
                .await?;
            page.versions
                .into_iter()
                .filter(|listed| !listed.is_marker)
                .for_each(&mut visit);
            next = page.next;
            if next.is_none() {
                return Ok(());
            }
        }
        Err(Error::Refused(format!("it lists too many objects under {prefix}")))
    }

    /// Reads a backup's manifest. The oldest intact version counts, because a later one could be forged if there is no key.
    pub async fn manifest(&self, volume: Uuid, id: Uuid) -> Result<Manifest, Error> {
        let key = self.manifest_key(volume, id);
        let manifest = serde_json::from_slice::<Manifest>(&self.oldest_intact(&key, id, None).await?).ok();
        manifest
            .filter(|found| found.is_valid() && (found.volume.id, found.id) == (volume, id))
            .ok_or(Error::Damaged(key))
    }

    async fn version(
        &self,
        key: &str,
        version: Option<&str>,
        id: Uuid,
        digest: Option<Digest>,
    ) -> Result<Bytes, Error> {
        let bytes_max = digest.map_or(MANIFEST_BYTES_MAX, |_| OBJECT_BYTES_MAX);
        let object = self.with_retries(|| self.bucket.get(key, version, bytes_max)).await?;
        let object = object.ok_or_else(|| Error::Missing(key.to_owned()))?;
        let (envelope, key) = (Envelope::new(self.key.as_ref(), id), key.to_owned());
        compute(move || envelope.open(&key, object, digest)).await?
    }

    async fn oldest_intact(&self, key: &str, id: Uuid, digest: Option<Digest>) -> Result<Bytes, Error> {
        let mut versions = Vec::new();
        self.scan(key, |listed| {
            versions.extend((listed.key == key).then_some(listed.version))
        })
        .await?;
        let mut first_error = None;
        for version in versions.iter().rev() {
            match self.version(key, version.as_deref(), id, digest).await {
                result @ (Ok(_) | Err(Error::Unavailable(_) | Error::Refused(_))) => return result,
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| Error::Missing(key.to_owned())))
    }

    async fn data<T>(
        &self,
        (volume, layer): (Uuid, Uuid),
        digest: Digest,
        decode: impl Fn(Bytes) -> Option<T>,
    ) -> Result<T, Error> {
        let key = self.data_key((volume, layer), digest);
        let content = match self.version(&key, None, layer, Some(digest)).await {
            result @ (Ok(_) | Err(Error::Unavailable(_))) => result?,
            Err(_) => self.oldest_intact(&key, layer, Some(digest)).await?,
        };
        decode(content).ok_or(Error::Damaged(key))
    }

    /// The digests of a layer's parts.
    fn parts(&self, volume: Uuid, layer: &Layer) -> BoxStream<'_, Result<Digest, Error>> {
        let id = (volume, layer.id);
        let next = move |digest: Option<Digest>| async move {
            let Some(digest) = digest else { return Ok(None) };
            let index: Index = self
                .data(id, digest, |content| serde_json::from_slice(&content).ok())
                .await?;
            Ok::<_, Error>(Some((stream::iter(index.parts).map(Ok), index.previous)))
        };
        stream::try_unfold(layer.index, next).try_flatten().boxed()
    }

    /// The verified runs of each part in one of the backup's layers.
    pub fn read(&self, backup: &Manifest, layer: &Layer) -> BoxStream<'_, Result<Vec<Run>, Error>> {
        let (id, size) = ((backup.volume.id, layer.id), backup.size_bytes());
        let read = move |digest| self.data(id, digest, move |content| part::decode(content, size));
        self.parts(backup.volume.id, layer)
            .map_ok(read)
            .try_buffered(PARTS_IN_FLIGHT)
            .boxed()
    }

    /// Checks that a layer has all its objects, without reading its data.
    pub async fn check_presence(&self, volume: Uuid, layer: &Layer) -> Result<(), Error> {
        let (prefix, mut present) = (self.data_key((volume, layer.id), ""), BTreeSet::new());
        let start = |digest: &str| u64::from_str_radix(digest.get(..16)?, 16).ok();
        self.scan(&prefix, |listed| {
            present.extend(listed.key.strip_prefix(&prefix).and_then(start))
        })
        .await?;
        let mut parts = self.parts(volume, layer);
        while let Some(digest) = parts.try_next().await? {
            if !start(&digest.to_string()).is_some_and(|start| present.contains(&start)) {
                return Err(Error::Missing(self.data_key((volume, layer.id), digest)));
            }
        }
        Ok(())
    }

    /// Deletes a complete or unfinished backup, and those of its layers that no other manifest names. No unfinished backup may
    /// be based on it.
    pub async fn delete(&self, backup: &Manifest) -> Result<(), Error> {
        let volume = backup.volume.id;
        self.delete_all(&self.manifest_key(volume, backup.id)).await?;
        let mut unused = BTreeSet::from_iter(backup.layers.iter().map(|layer| layer.id).chain([backup.id]));
        let others = self.list(Some(volume)).await?;
        let changed = || Error::Unavailable("the volume's backups changed meanwhile".into());
        let mut manifests = stream::iter(others.clone())
            .map(|(_, id)| self.manifest(volume, id))
            .buffered(SMALL_IN_FLIGHT);
        while let Some(other) = manifests.next().await {
            match other {
                Ok(other) => unused.retain(|id| other.layers.iter().all(|layer| layer.id != *id)),
                // A backup that was completed since the listing may need the layers of the deleted one.
                Err(Error::Missing(_)) => return Err(changed()),
                Err(error) => return Err(error),
            }
        }
        // A listing of several pages is not atomic.
        if !self.list(Some(volume)).await?.is_subset(&others) {
            return Err(changed());
        }
        for layer in unused {
            self.delete_all(&self.data_key((volume, layer), "")).await?;
        }
        Ok(())
    }

    async fn delete_all(&self, prefix: &str) -> Result<(), Error> {
        for _ in 0..PAGES_MAX {
            let page = self.with_retries(|| self.bucket.list(prefix, None)).await?;
            let delete = |listed: Listed| async move { self.with_retries(|| self.bucket.delete(&listed)).await };
            let own = Vec::from_iter(
                page.versions
                    .into_iter()
                    .filter(|listed| listed.key.starts_with(prefix)),
            );
            stream::iter(own)
                .map(delete)
                .buffer_unordered(SMALL_IN_FLIGHT)
                .try_collect::<()>()
                .await?;
            if page.next.is_none() {
                return Ok(());
            }
        }
        Err(Error::Unavailable("more objects remain to be deleted".into()))
    }
}
