//! The files: the current one, and older ones with the endings `.1` (the newest) to `.7`.
//!
//! The file is opened for each batch, so it may be moved or deleted at any time, and no signal is needed afterwards.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The current file and the older ones.
const FILES: u64 = 8;

const WRITTEN: &str = "halo_audit_lines_total";

/// The files that the log at `path` may have.
pub fn oldest_first(path: &Path) -> impl Iterator<Item = PathBuf> {
    (0..FILES).rev().map(move |age| aged(path, age))
}

fn aged(path: &Path, age: u64) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    if age > 0 {
        name.push(format!(".{age}"));
    }
    name.into()
}

pub(crate) struct Files {
    pub(crate) path: PathBuf,
    file_bytes_max: u64,
    unsynced: Option<File>,
}

impl Files {
    pub(crate) fn new(path: PathBuf, bytes_max: u64) -> Self {
        Self {
            path,
            file_bytes_max: bytes_max / FILES,
            unsynced: None,
        }
    }

    /// Appends whole lines, and removes from `lines` those that were written.
    pub(crate) fn append(&mut self, lines: &mut Vec<u8>) -> io::Result<()> {
        // Processes may share a log. Where the folder cannot be locked, writing still beats losing lines.
        let _locked = self.folder().and_then(|folder| folder.lock().map(|()| folder));
        while !lines.is_empty() {
            let mut file = self.open()?;
            let length = end_last_line(&mut file)?;
            let room = usize::try_from(self.file_bytes_max.saturating_sub(length)).unwrap_or(usize::MAX);
            let is_end = |byte: &u8| *byte == b'\n';
            let last = match lines[..room.min(lines.len())].iter().rposition(is_end) {
                Some(last) => last,
                None if length == 0 => lines.iter().position(is_end).unwrap_or(lines.len() - 1),
                None => {
                    file.sync_data()?;
                    self.rotate()?;
                    continue;
                }
            };
            if let Err(error) = file.write_all(&lines[..=last]) {
                // A full disk takes a part, which the next attempt would repeat.
                let _ = file.set_len(length);
                return Err(error);
            }
            metrics::counter!(WRITTEN).increment(lines.drain(..=last).filter(is_end).count() as u64);
            self.unsynced = Some(file);
            if length == 0 {
                self.folder()?.sync_all()?;
            }
        }
        Ok(())
    }

    pub(crate) fn sync(&mut self) -> io::Result<()> {
        self.unsynced.take().map_or(Ok(()), |file| file.sync_data())
    }

    fn open(&self) -> io::Result<File> {
        let mut options = OpenOptions::new();
        options.read(true).append(true).create(true).mode(0o600);
        match (options.open(&self.path), self.path.parent()) {
            (Err(error), Some(folder)) if error.kind() == io::ErrorKind::NotFound => {
                DirBuilder::new().mode(0o700).create(folder)?;
                options.open(&self.path)
            }
            (opened, _) => opened,
        }
    }

    fn folder(&self) -> io::Result<File> {
        let parent = self.path.parent().filter(|parent| !parent.as_os_str().is_empty());
        File::open(parent.unwrap_or(Path::new(".")))
    }

    /// Shifts files only up to the first free number, so that repeating a failed rotation deletes nothing more.
    fn rotate(&self) -> io::Result<()> {
        let free = (1..FILES).find(|age| !aged(&self.path, *age).exists());
        let mut ages = (1..=free.unwrap_or(FILES - 1)).rev();
        ages.try_for_each(|age| fs::rename(aged(&self.path, age - 1), aged(&self.path, age)))
    }
}

/// Ends a line that a crash cut short, so that it does not spoil the next one. Returns the file's length.
fn end_last_line(file: &mut File) -> io::Result<u64> {
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let (length, mut last) = (metadata.len(), *b"\n");
    if length > 0 {
        file.read_exact_at(&mut last, length - 1)?;
    }
    if last == *b"\n" {
        return Ok(length);
    }
    file.write_all(b"\n")?;
    Ok(length + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rotation_that_keeps_failing_deletes_one_old_file_at_most() {
        let folder = tempfile::tempdir().unwrap();
        let files = Files::new(folder.path().join("audit.log"), 0);
        // Without a current file the last rename fails, as it does for an append-only one.
        for age in 1..FILES {
            fs::write(aged(&files.path, age), "old").unwrap();
        }
        for _ in 0..FILES {
            files.rotate().unwrap_err();
        }
        assert_eq!(oldest_first(&files.path).filter(|path| path.exists()).count(), 6);
    }
}
