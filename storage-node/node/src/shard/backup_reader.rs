//! Reads a backup shard by shard, and rejects one that is corrupt, incomplete or from another cluster. Every call blocks.
//!
//! Knows: frames, generations. Must not know: how a shard is used after it was read.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::Arc;

use ids::{ClusterId, ShardId};
use rustix::fs::{Mode, OFlags};

use super::backup_file::{Frame, damaged, read_frame, read_magic};
use super::options::ShardOptions;
use super::room::is_spent;
use super::snapshot::{Receiving, Source};
use super::state::ShardState;
use super::types::{Applied, LogId};

/// A file or a continuous backup, shard by shard.
pub(super) trait BackupSource {
    /// Changes after this time may be missing, in milliseconds since the Unix epoch.
    fn taken_ms(&self) -> u64;
    /// The same for the shard that [`Self::next_shard`] has just returned.
    fn shard_ms(&self) -> u64 {
        self.taken_ms()
    }
    /// The next shard, whose rows the caller loads or skips; `None` at the end of a complete backup.
    fn next_shard(&mut self) -> io::Result<Option<ShardId>>;
    /// Verifies the shard's rows, and returns its last entry.
    fn skip_rows(&mut self) -> io::Result<LogId>;
    /// Fills a new generation with the shard's rows. It counts as dead until it is switched to.
    fn load_rows(&mut self, state: Arc<ShardState>) -> io::Result<(u32, Applied)>;
}

/// A file whose header was read.
pub(super) struct BackupReader<'a, R> {
    from: R,
    options: &'a ShardOptions,
    seen: BTreeSet<ShardId>,
    taken_ms: u64,
    key_shards: u64,
    /// Of the shard whose rows follow.
    applied: Applied,
}

impl<'a> BackupReader<'a, BufReader<File>> {
    /// Opens a file that a request names. Only a regular file with the name of one of this cluster's backups is opened, so
    /// that a request learns nothing about other files.
    pub(super) fn of_request(file: &str, options: &'a ShardOptions) -> io::Result<Self> {
        let (path, cluster) = (Path::new(file), options.cluster);
        if !has_backup_name(path, cluster) {
            return Err(invalid(format!(
                "it is not named like a backup of this cluster: give the full path of a file `metadata-{cluster}-….halo`, \
                 or of a folder `continuous-{cluster}`"
            )));
        }
        // Without NONBLOCK, opening a named pipe would never return.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let not_regular = || invalid("it is not a regular file".to_owned());
        let file = match rustix::fs::open(path, flags, Mode::empty()) {
            Err(rustix::io::Errno::LOOP) => return Err(not_regular()),
            opened => File::from(opened?),
        };
        if !file.metadata()?.is_file() {
            return Err(not_regular());
        }
        Self::new(BufReader::new(file), options)
    }
}

impl<'a, R: Read> BackupReader<'a, R> {
    pub(super) fn new(mut from: R, options: &'a ShardOptions) -> io::Result<Self> {
        read_magic(&mut from)?;
        let Frame::Head {
            cluster,
            taken_ms,
            key_shards,
            ..
        } = read_frame(&mut from)?
        else {
            return Err(damaged("it does not start with a header"));
        };
        if cluster != options.cluster {
            return Err(invalid(format!(
                "the backup is of cluster {cluster}, but the configuration is for {}: choose another file, or use \
                 that cluster's configuration and secrets",
                options.cluster
            )));
        }
        // It has more once shards were added.
        if key_shards < options.key_shards {
            return Err(invalid(format!(
                "the backup has {key_shards} key shards, the configuration {}: set cluster.key_shards",
                options.key_shards
            )));
        }
        Ok(Self {
            from,
            options,
            seen: BTreeSet::new(),
            taken_ms,
            key_shards,
            applied: Applied::default(),
        })
    }
}

impl<R: Read> BackupSource for BackupReader<'_, R> {
    fn taken_ms(&self) -> u64 {
        self.taken_ms
    }

    fn next_shard(&mut self) -> io::Result<Option<ShardId>> {
        match read_frame(&mut self.from)? {
            Frame::Shard { shard, applied } if shard.0 <= self.key_shards && self.seen.insert(shard) => {
                applied.last.ok_or_else(|| damaged("a shard was never initialized"))?;
                self.applied = applied;
                Ok(Some(shard))
            }
            Frame::Tail { shards }
                if shards == self.seen.len() as u64 && shards.checked_sub(1) == Some(self.key_shards) =>
            {
                Ok(None)
            }
            _ => Err(out_of_order()),
        }
    }

    fn skip_rows(&mut self) -> io::Result<LogId> {
        let mut next = 0;
        loop {
            match read_frame(&mut self.from)? {
                Frame::Rows { number, .. } if number == next => next += 1,
                Frame::ShardEnd { parts, .. } if parts == next => return self.applied.last.ok_or_else(out_of_order),
                _ => return Err(out_of_order()),
            }
        }
    }

    fn load_rows(&mut self, state: Arc<ShardState>) -> io::Result<(u32, Applied)> {
        Ok((load_frames(&mut self.from, self.options, state)?, self.applied.clone()))
    }
}

/// Fills a new generation with the frames of one shard's rows, and returns its number.
pub(super) fn load_frames(from: &mut dyn Read, options: &ShardOptions, state: Arc<ShardState>) -> io::Result<u32> {
    let mut receiving = Receiving::begin(state, Applied::default()).map_err(io::Error::other)?;
    let filled = fill(from, options, &mut receiving);
    filled.inspect_err(|_| drop(receiving.give_up()))
}

fn fill(from: &mut dyn Read, options: &ShardOptions, receiving: &mut Receiving) -> io::Result<u32> {
    let data = loop {
        if is_spent(options) {
            let full = "the metadata disk has no space for the backup's rows: free some space";
            return Err(io::Error::new(io::ErrorKind::StorageFull, full));
        }
        match read_frame(from)? {
            Frame::Rows { number, rows } => receiving.rows(number, rows).map_err(io::Error::other)?,
            Frame::ShardEnd { parts, hash } => break receiving.end(parts, hash).map_err(io::Error::other)?,
            _ => return Err(out_of_order()),
        }
    };
    match data.0 {
        Source::Received { generation, .. } => Ok(generation),
        Source::Empty | Source::Live(_) => Err(damaged("a shard has no rows")),
    }
}

fn has_backup_name(path: &Path, cluster: ClusterId) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let ending = path.extension().unwrap_or_default();
    path.is_absolute()
        && name.starts_with(&format!("metadata-{cluster}-"))
        && (ending == "halo" || ending == "unaccepted")
}

pub(super) fn invalid(sentence: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, sentence)
}

fn out_of_order() -> io::Error {
    damaged("its parts are out of order")
}

#[cfg(test)]
mod tests {
    use ids::NodeId;

    use super::*;

    #[test]
    fn a_request_opens_only_regular_files_that_are_named_like_backups_of_this_cluster() {
        let folder = tempfile::tempdir().unwrap();
        let options = ShardOptions::new(ClusterId(1), NodeId(1), folder.path().to_owned());
        let refusal = |path: &Path| {
            let opened = BackupReader::of_request(path.to_str().unwrap(), &options);
            opened.err().unwrap().to_string()
        };
        let at = |cluster, rest: &str| folder.path().join(format!("metadata-{}-{rest}", ClusterId(cluster)));
        let other = folder.path().join("other");
        for file in [&other, &at(2, "1.halo"), &at(1, "1.part"), &at(1, "1.halo")] {
            std::fs::write(file, "no rows").unwrap();
        }
        assert!(refusal(&at(1, "1.halo")).contains("not a metadata backup"));
        let absent = refusal(&folder.path().join("absent"));
        for file in [
            other.clone(),
            at(2, "1.halo"),
            at(1, "1.part"),
            at(1, "1.halo/../other"),
        ] {
            assert_eq!(refusal(&file), absent, "{}", file.display());
        }
        std::os::unix::fs::symlink(&other, at(1, "link.halo")).unwrap();
        std::fs::create_dir(at(1, "folder.halo")).unwrap();
        rustix::fs::mkfifoat(rustix::fs::CWD, at(1, "pipe.halo"), Mode::RUSR).unwrap();
        for name in ["link.halo", "folder.halo", "pipe.halo"] {
            assert_eq!(refusal(&at(1, name)), "it is not a regular file");
        }
    }
}
