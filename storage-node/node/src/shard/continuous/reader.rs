//! Reads a continuous backup for a restore or a recovery. Every call blocks.
//!
//! All files are verified before the first row is loaded, because one damaged file can change the time for all shards.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Cursor, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ids::ShardId;
use tokio::runtime::Handle;

use super::destination::{Destination, FolderDestination};
use super::export::stamp_ms;
use super::file::{BackupFile, Cipher, LogContent, root_of};
use super::plan::{ENDS_APART_MS, Listing, Until, date};
use crate::shard::ShardOptions;
use crate::shard::backup_file::{Frame, damaged, read_frame};
use crate::shard::backup_reader::{BackupSource, invalid, load_frames};
use crate::shard::room::is_spent;
use crate::shard::state::ShardState;
use crate::shard::types::{Applied, LogId};

/// How often the files are listed and a plan is made, if some turn out to be unusable.
const PLANS_MAX: usize = 64;

/// Is told how many bytes of how many were read.
type Progress<'a> = &'a dyn Fn(u64, u64);

/// A continuous backup whose files were chosen and verified.
pub struct ContinuousBackup<'a> {
    source: Source<'a>,
    options: &'a ShardOptions,
    time_ms: u64,
    /// Later entries are left out.
    cut_ms: u64,
    waiting: BTreeMap<ShardId, Chosen>,
    current: Option<Chosen>,
    /// What an operator should know, in sentences.
    pub warnings: Vec<String>,
}

struct Chosen {
    parts: Vec<BackupFile>,
    logs: Vec<BackupFile>,
    last: LogId,
    until_ms: u64,
}

struct Source<'a> {
    destination: Arc<dyn Destination>,
    cipher: Cipher,
    runtime: Handle,
    progress: Progress<'a>,
    read_bytes: u64,
    total_bytes: u64,
    /// Each shard's last small log, which a running cluster may replace between the two reads.
    tails: BTreeMap<ShardId, (BackupFile, Vec<u8>)>,
}

/// What a sound file ends with.
#[derive(Clone, Copy, Default)]
struct Verified {
    last: Option<LogId>,
    stamp_ms: u64,
}

impl Source<'_> {
    fn get(&self, file: &BackupFile) -> io::Result<Vec<u8>> {
        self.runtime.block_on(self.destination.get(&file.path()))
    }

    fn read(&mut self, file: &BackupFile) -> io::Result<Vec<u8>> {
        let bytes = match self.tails.get(&file.shard) {
            Some((tail, bytes)) if tail == file => bytes.clone(),
            _ => self.get(file)?,
        };
        self.read_bytes += file.bytes;
        (self.progress)(self.read_bytes, self.total_bytes.max(self.read_bytes));
        self.cipher.decrypt(file, bytes)
    }

    fn log(&mut self, file: &BackupFile) -> io::Result<LogContent> {
        LogContent::decode(&self.read(file)?)
    }

    fn verify(&mut self, file: &BackupFile) -> io::Result<Verified> {
        if file.is_replaceable() {
            self.tails.insert(file.shard, (file.clone(), self.get(file)?));
        }
        if file.first().is_some() {
            let log = self.log(file)?;
            let stamp_ms = log.entries.iter().filter_map(stamp_ms).max().unwrap_or_default();
            let last = Some(log.last);
            return Ok(Verified { last, stamp_ms });
        }
        let last = match read_frame(&mut self.read(file)?.as_slice())? {
            Frame::Shard { applied, .. } => applied.last,
            _ => None,
        };
        Ok(Verified { last, stamp_ms: 0 })
    }

    fn list(&self, root: &str, unusable: &BTreeSet<String>) -> io::Result<Listing> {
        let mut listing = Listing::default();
        for (path, bytes) in self.runtime.block_on(self.destination.list(root))? {
            let Some(file) = BackupFile::parse(&path, bytes) else {
                continue;
            };
            let written_ms = listing.written_ms.entry(file.shard).or_default();
            *written_ms = file.time_ms.max(*written_ms);
            if !unusable.contains(&path) {
                listing.usable.entry(file.shard).or_default().0.push(file);
            }
        }
        match listing.written_ms.is_empty() {
            true => Err(invalid(format!(
                "it has no continuous backup of this cluster, which is a folder `{root}`"
            ))),
            false => Ok(listing),
        }
    }
}

impl<'a> ContinuousBackup<'a> {
    /// The destination of `folders`, each of which is a cluster's `continuous-…` folder or contains it.
    #[must_use]
    pub fn in_folders(folders: &[PathBuf], options: &ShardOptions) -> Arc<dyn Destination> {
        let root = root_of(options.cluster);
        let above = |folder: &PathBuf| match folder.parent().filter(|_| folder.ends_with(&root)) {
            Some(above) => Path::new(".").join(above),
            None => folder.clone(),
        };
        Arc::new(FolderDestination::new(folders.iter().map(above)))
    }

    /// Chooses and verifies the files that restore all shards. Must be called on a blocking thread of a runtime.
    ///
    /// # Errors
    /// When the destination cannot be read, or its files do not reach `until`.
    pub fn open(
        destination: Arc<dyn Destination>,
        options: &'a ShardOptions,
        until: Until,
        progress: Progress<'a>,
    ) -> io::Result<Self> {
        Self::open_shards(destination, options, Some(options.key_shards), until, progress)
    }

    /// Opens the folder that a recovery names, with whichever shards it has. `None` unless it is named like this cluster's, so
    /// that a request cannot list other folders.
    pub(in crate::shard) fn of_request(folder: &str, options: &'a ShardOptions) -> Option<io::Result<Self>> {
        let path = Path::new(folder);
        (path.is_absolute() && path.ends_with(root_of(options.cluster))).then(|| {
            let folders = Self::in_folders(&[path.to_owned()], options);
            Self::open_shards(folders, options, None, Until::End, &|_, _| {})
        })
    }

    fn open_shards(
        destination: Arc<dyn Destination>,
        options: &'a ShardOptions,
        configured: Option<u64>,
        until: Until,
        progress: Progress<'a>,
    ) -> io::Result<Self> {
        let secret = options.secret.as_ref().ok_or(io::ErrorKind::PermissionDenied)?;
        let mut backup = Self {
            source: Source {
                destination,
                cipher: Cipher::new(secret, options.cluster),
                runtime: Handle::try_current().map_err(io::Error::other)?,
                progress,
                read_bytes: 0,
                total_bytes: 0,
                tails: BTreeMap::new(),
            },
            options,
            time_ms: 0,
            cut_ms: u64::MAX,
            waiting: BTreeMap::new(),
            current: None,
            warnings: Vec::new(),
        };
        let (mut verified, mut unusable) = (BTreeMap::new(), BTreeSet::new());
        let mut fault = String::new();
        let root = root_of(options.cluster);
        let mut listing = backup.source.list(&root, &unusable)?;
        for _ in 0..PLANS_MAX {
            let chosen = backup.choose(&listing, configured, until, &mut verified);
            let found = chosen.map_err(|error| io::Error::new(error.kind(), format!("{error}{fault}")))?;
            if found.is_empty() {
                let count = unusable.len();
                backup
                    .warnings
                    .extend((count > 0).then(|| format!("{count} files were not used{fault}")));
                return Ok(backup);
            }
            // A file that is gone was replaced since the listing.
            for (file, error) in found
                .iter()
                .filter(|(_, error)| error.kind() != io::ErrorKind::NotFound)
            {
                fault = format!(" ({} cannot be used: {error})", file.path());
                unusable.insert(file.path());
            }
            if verified.is_empty() && unusable.len() > 1 {
                return Err(invalid(format!(
                    "none of its files can be decrypted: restore with the `cluster.secret_file` that it was written with{fault}"
                )));
            }
            // The other shards keep their verified files, or a restore could never catch up with a running cluster.
            let mut newer = backup.source.list(&root, &unusable)?;
            for shard in found.iter().map(|(file, _)| file.shard).collect::<BTreeSet<_>>() {
                listing
                    .usable
                    .insert(shard, newer.usable.remove(&shard).unwrap_or_default());
            }
        }
        Err(invalid(format!("too many files are damaged or changing{fault}")))
    }

    /// Plans, and reads the plan's files. Returns the unusable ones.
    fn choose(
        &mut self,
        listing: &Listing,
        configured: Option<u64>,
        until: Until,
        verified: &mut BTreeMap<String, Verified>,
    ) -> io::Result<Vec<(BackupFile, io::Error)>> {
        let plan = listing.plan(configured, until).map_err(invalid)?;
        self.time_ms = plan.time_ms;
        self.cut_ms = if until == Until::End { u64::MAX } else { plan.time_ms };
        let (first, last_ms) = plan.first_to_end;
        let is_early = until == Until::Newest && last_ms > plan.time_ms.saturating_add(ENDS_APART_MS);
        self.warnings = Vec::from_iter(is_early.then(|| {
            format!(
                "the backup of shard {first} ends here, and others reach {}; `--to-end` takes each shard as far as it goes",
                date(last_ms)
            )
        }));
        let files = plan.chains.values().flat_map(|one| one.parts.iter().chain(&one.logs));
        self.source.total_bytes = 2 * files.map(|file| file.bytes).sum::<u64>();
        self.waiting.clear();
        let mut unusable = Vec::new();
        for (shard, chain) in plan.chains {
            let mut chosen = Chosen {
                parts: chain.parts.iter().copied().cloned().collect(),
                logs: Vec::new(),
                last: LogId::default(),
                until_ms: chain.until_ms.min(self.cut_ms),
            };
            for file in chain.parts.into_iter().chain(chain.logs) {
                let known = verified.get(&file.path()).copied();
                let found = match known.map_or_else(|| self.source.verify(file), Ok) {
                    Ok(found) => found,
                    Err(error) if is_unusable(&error) => {
                        unusable.push((file.clone(), error));
                        continue;
                    }
                    Err(error) => return Err(error),
                };
                verified.insert(file.path(), found);
                chosen.last = found.last.unwrap_or(chosen.last);
                chosen.logs.extend(file.first().map(|_| file.clone()));
                if found.stamp_ms > self.cut_ms {
                    break;
                }
            }
            self.waiting.insert(shard, chosen);
        }
        Ok(unusable)
    }

    /// The time that it restores, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// How many shards it restores.
    #[must_use]
    pub fn shards(&self) -> usize {
        self.waiting.len()
    }

    fn replay(
        &mut self,
        state: &ShardState,
        generation: u32,
        applied: &mut Applied,
        logs: &[BackupFile],
    ) -> io::Result<()> {
        for file in logs {
            if is_spent(self.options) {
                return Err(io::Error::other(
                    "the metadata disk has no space for the log: free some space",
                ));
            }
            let LogContent { entries, last, digest } = self.source.log(file)?;
            let (next, cut_ms) = (applied.next_index(), self.cut_ms);
            let new = entries.into_iter().skip_while(|entry| entry.log_id.index < next);
            let new: Vec<_> = new.take_while(|entry| stamp_ms(entry) <= Some(cut_ms)).collect();
            if new.first().is_some_and(|entry| entry.log_id.index != next) {
                return Err(damaged("its log has a gap"));
            }
            state.replay(generation, applied, new).map_err(io::Error::other)?;
            if applied.next_index() == last.index + 1 && digest.is_some_and(|digest| digest != applied.digest) {
                return Err(damaged(&format!(
                    "replaying {} gives other rows than its node had; use the backups of other nodes",
                    file.path()
                )));
            }
        }
        Ok(())
    }
}

/// Any other error is the destination's, and may pass.
fn is_unusable(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::NotFound)
}

/// The contents of a full copy's parts, one after the other.
struct Parts<'a, 'b> {
    source: &'a mut Source<'b>,
    left: std::slice::Iter<'a, BackupFile>,
    content: Cursor<Vec<u8>>,
    /// The frames' reader reports every failure as a truncated file.
    failure: Option<io::Error>,
}

impl Read for Parts<'_, '_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.content.position() == self.content.get_ref().len() as u64
            && let Some(part) = self.left.next()
        {
            match self.source.read(part) {
                Ok(content) => self.content = Cursor::new(content),
                Err(error) => self.failure = Some(error),
            }
        }
        self.content.read(buffer)
    }
}

impl BackupSource for ContinuousBackup<'_> {
    fn taken_ms(&self) -> u64 {
        self.time_ms
    }

    fn shard_ms(&self) -> u64 {
        self.current.as_ref().map_or(self.time_ms, |chosen| chosen.until_ms)
    }

    fn next_shard(&mut self) -> io::Result<Option<ShardId>> {
        let shard;
        (shard, self.current) = self.waiting.pop_first().unzip();
        Ok(shard)
    }

    fn skip_rows(&mut self) -> io::Result<LogId> {
        Ok(self.current.take().ok_or(io::ErrorKind::InvalidInput)?.last)
    }

    fn load_rows(&mut self, state: Arc<ShardState>) -> io::Result<(u32, Applied)> {
        let chosen = self.current.take().ok_or(io::ErrorKind::InvalidInput)?;
        let mut parts = Parts {
            source: &mut self.source,
            left: chosen.parts.iter(),
            content: Cursor::default(),
            failure: None,
        };
        let loaded = read_frame(&mut parts).and_then(|frame| match frame {
            Frame::Shard { applied, .. } => Ok((load_frames(&mut parts, self.options, Arc::clone(&state))?, applied)),
            _ => Err(damaged("a full copy does not start with its shard")),
        });
        let (generation, mut applied) = loaded.map_err(|error| parts.failure.take().unwrap_or(error))?;
        let replayed = self.replay(&state, generation, &mut applied, &chosen.logs);
        replayed.inspect_err(|_| drop(state.give_up_generation(generation)))?;
        Ok((generation, applied))
    }
}
