//! The cache of base images for this host's VMs. Each image is downloaded once, validated, and converted if necessary.
//!
//! ```text
//! DATA/images/DIGEST.67108864.qcow2     an image: the digest of its download, the size of the disk in it, its format
//!             DIGEST.part               one that is being fetched or converted
//! ```
//! An image file exists only if its digest matched and it passed inspection, or if a migration brought it.
//! It is never modified. It is evicted when no VM is
//! based on it and other images were used more recently; [`Base`] pins it until the VM's record refers to it.

mod convert;
mod digest;
mod fetch;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use clock::WallClock;
use compute_protocol::Image;
use tokio::sync::{Semaphore, watch};

use self::digest::is_digest;
use crate::blocking;
use crate::compute_client::Transport;
use crate::data_folder::{DataFolder, there};
use crate::driver::BaseFormat;

/// Each conversion may take 1 GiB of memory.
const CONVERSIONS_MAX: usize = 2;

/// In the mode of a file that another host has sent: the sticky bit, which has no other meaning there.
const UNVERIFIED: u32 = 0o1000;

/// The images on this host.
pub struct Images {
    folder: DataFolder,
    transport: Transport,
    clock: Arc<dyn WallClock>,
    /// QEMU's group, which may read them.
    readers: Option<u32>,
    /// Bytes of images that no machine stands on.
    idle_bytes_max: u64,
    fetching: Mutex<BTreeMap<String, watch::Receiver<Option<Fetched>>>>,
    /// How many hold an image that no record names yet. Locked on threads that may block, since pruning keeps it locked
    /// while it reads the records.
    held: Mutex<BTreeMap<String, usize>>,
    /// Locked while an image takes its room on the disk, before `held`.
    taking_room: Mutex<()>,
    conversions: Semaphore,
}

type Fetched = Result<Kept, ImageError>;

/// An image on this host, held as long as this value lives.
pub struct Base {
    /// What it is.
    pub kept: Kept,
    _hold: Hold,
}

/// An image on this host, as its file's name says it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kept {
    pub(crate) digest: String,
    /// How it holds its disk.
    pub format: BaseFormat,
    /// The size of that disk in bytes.
    pub virtual_size: u64,
}

/// Why there is no image.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImageError {
    /// The ticket has ended; a newer state has another.
    #[error("the image service requires a newer ticket")]
    Ticket,
    /// It was deleted.
    #[error("the image does not exist any more")]
    Gone,
    /// The image service did not answer, or not to the end.
    #[error("the image cannot be fetched: {0}")]
    Unreachable(String),
    /// Other bytes came than the image has.
    #[error("the downloaded image is corrupt: {0}")]
    Damaged(&'static str),
    /// It would be dangerous, or is something else than it says.
    #[error("the image is refused: {0}")]
    Refused(String),
    /// This host cannot keep it.
    #[error("the image cannot be stored on the host: {0}")]
    Host(String),
}

impl From<io::Error> for ImageError {
    fn from(error: io::Error) -> Self {
        Self::Host(error.to_string())
    }
}

impl From<inspector::Refusal> for ImageError {
    fn from(refusal: inspector::Refusal) -> Self {
        Self::Refused(refusal.to_string())
    }
}

impl Images {
    /// The images in `folder`, read by the group `readers` too.
    ///
    /// # Errors
    /// When what an earlier agent left cannot be cleared away.
    pub fn open(
        folder: DataFolder,
        transport: Transport,
        clock: Arc<dyn WallClock>,
        readers: Option<u32>,
        idle_bytes_max: u64,
    ) -> io::Result<Arc<Self>> {
        for entry in fs::read_dir(folder.images())? {
            let path = entry?.path();
            if path.extension().is_some_and(|ending| ending == "part") {
                fs::remove_file(path)?;
            }
        }
        Ok(Arc::new(Self {
            folder,
            transport,
            clock,
            readers,
            idle_bytes_max,
            fetching: Mutex::default(),
            held: Mutex::default(),
            taking_room: Mutex::default(),
            conversions: Semaphore::new(CONVERSIONS_MAX),
        }))
    }

    /// The image, fetched unless it is here. Whoever asks while it is being fetched waits for the same.
    ///
    /// # Errors
    /// As [`ImageError`] says. Who stops waiting stops nobody else.
    pub async fn get(self: &Arc<Self>, image: &Image) -> Result<Base, ImageError> {
        let digest = image.digest.to_ascii_lowercase();
        if !is_digest(&digest) {
            return Err(ImageError::Refused("this host cannot verify its type of digest".into()));
        }
        let images = Arc::clone(self);
        let hold = blocking(move || images.hold(digest)).await;
        let mut fetched = self.fetching(&hold.digest, image);
        let done = fetched.wait_for(Option::is_some).await;
        let done = done.map_err(|_| ImageError::Host("the download was interrupted".into()))?;
        let kept = done.clone().expect("it was waited for")?;
        Ok(Base { kept, _hold: hold })
    }

    pub(crate) fn transport(&self) -> &Transport {
        &self.transport
    }

    /// Where an image lies.
    #[must_use]
    pub fn path(&self, kept: &Kept) -> PathBuf {
        self.folder.images().join(kept.file_name())
    }

    /// Removes images that no machine stands on, the longest unused first, until the rest is within its bound. Blocks.
    ///
    /// # Errors
    /// When it cannot be told which are in use; then none is removed.
    pub fn prune(&self) -> io::Result<()> {
        self.give_way(0)
    }

    /// As [`Self::prune`], and removes more of them until `wanted` bytes have become free.
    fn give_way(&self, wanted: u64) -> io::Result<()> {
        // Held until the end, so that nobody takes an image between the question and its removal.
        let held = locked(&self.held);
        let mut used: BTreeSet<String> = BTreeSet::new();
        for id in self.folder.machine_ids()? {
            used.extend(
                self.folder
                    .machine(id)
                    .record()?
                    .iter()
                    .flat_map(|record| record.images()),
            );
        }
        let mut idle = Vec::new();
        for kept in self.kept()? {
            if !used.contains(&kept.file_name()) && !held.contains_key(&kept.digest) {
                let about = fs::metadata(self.path(&kept))?;
                idle.push((about.modified()?, about.len(), kept));
            }
        }
        idle.sort_by_key(|(used, ..)| Reverse(*used));
        let all = idle.iter().map(|(_, size, _)| size).sum::<u64>();
        let most = self.idle_bytes_max.min(all.saturating_sub(wanted));
        let mut bytes = 0_u64;
        for (_, size, kept) in idle {
            bytes = bytes.saturating_add(size);
            if bytes > most {
                tracing::info!(image = kept.digest, "removing an unused image");
                there(fs::remove_file(self.path(&kept)))?;
            }
        }
        Ok(())
    }

    fn hold(self: Arc<Self>, digest: String) -> Hold {
        *locked(&self.held).entry(digest.clone()).or_default() += 1;
        Hold { images: self, digest }
    }

    /// The one fetch of this image, begun if there is none.
    fn fetching(self: &Arc<Self>, digest: &str, image: &Image) -> watch::Receiver<Option<Fetched>> {
        let mut fetches = locked(&self.fetching);
        if let Some(running) = fetches.get(digest).filter(|running| running.has_changed().is_ok()) {
            return running.clone();
        }
        let (done, fetched) = watch::channel(None);
        fetches.insert(digest.to_owned(), fetched.clone());
        let (images, image, digest) = (Arc::clone(self), image.clone(), digest.to_owned());
        tokio::spawn(async move {
            let result = images.find_or_fetch(&digest, &image).await;
            locked(&images.fetching).remove(&digest);
            done.send_replace(Some(result));
        });
        fetched
    }

    async fn find_or_fetch(self: &Arc<Self>, digest: &str, image: &Image) -> Fetched {
        let images = Arc::clone(self);
        let wanted = digest.to_owned();
        let here = blocking(move || images.touch(&wanted)).await;
        if let Some(kept) = here? {
            return Ok(kept);
        }
        let kept = self.fetch(digest, image).await?;
        let images = Arc::clone(self);
        if let Err(error) = blocking(move || images.prune()).await {
            tracing::warn!(%error, "cannot remove unused images");
        }
        Ok(kept)
    }

    /// Finds an image, and notes that it was used now.
    fn touch(&self, digest: &str) -> io::Result<Option<Kept>> {
        let is_verified = |kept: &Kept| fs::metadata(self.path(kept)).is_ok_and(|about| about.mode() & UNVERIFIED == 0);
        let found = self
            .kept()?
            .into_iter()
            .find(|kept| kept.digest == digest && is_verified(kept));
        if let Some(kept) = &found {
            let now = SystemTime::UNIX_EPOCH + Duration::from_millis(self.clock.now_ms());
            File::open(self.path(kept))?.set_modified(now)?;
        }
        Ok(found)
    }

    fn kept(&self) -> io::Result<Vec<Kept>> {
        let mut all = Vec::new();
        for entry in fs::read_dir(self.folder.images())? {
            all.extend(entry?.file_name().to_str().and_then(Kept::from_file_name));
        }
        Ok(all)
    }
}

impl Kept {
    /// The name of its file, which a machine's record keeps.
    #[must_use]
    pub fn file_name(&self) -> String {
        format!("{}.{}.{}", self.digest, self.virtual_size, self.format.name())
    }

    /// Reads a file's name; none when it is no image's.
    #[must_use]
    pub fn from_file_name(name: &str) -> Option<Self> {
        let mut parts = name.split('.');
        let (digest, size, format) = (parts.next()?, parts.next()?, parts.next()?);
        let format = [BaseFormat::Raw, BaseFormat::Qcow2]
            .into_iter()
            .find(|known| known.name() == format)?;
        let kept = Self {
            digest: digest.to_owned(),
            format,
            virtual_size: size.parse().ok()?,
        };
        (kept.file_name() == name && is_digest(digest)).then_some(kept)
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Keeps an image from being removed. Dropped on threads that may block.
struct Hold {
    images: Arc<Images>,
    digest: String,
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut held = locked(&self.images.held);
        if let Some(count) = held.get_mut(&self.digest) {
            *count -= 1;
            if *count == 0 {
                held.remove(&self.digest);
            }
        }
    }
}
