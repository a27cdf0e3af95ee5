//! The folders of scheduled backups: which one receives the next file, and which files are deleted. Every call blocks.
//!
//! ```text
//! FOLDER/metadata-CLUSTER-TAKEN_MS.node-N.halo
//! FOLDER/metadata-CLUSTER-TAKEN_MS.node-N.unaccepted    of restored metadata, so that it is not mistaken for the newest
//! ```
//! Only files of these forms, of this cluster and node, are ever deleted. So nodes may share a folder with each other and with
//! manual backups.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use ids::{ClusterId, NodeId};

const DAY_MS: u64 = 86_400_000;

/// A folder that may take backups.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) path: PathBuf,
    pub(super) on_metadata_disk: bool,
    pub(super) free_bytes: u64,
}

/// Looks at the existing folder `disk`, in which or below which `path` is.
pub(super) fn look(disk: &Path, path: PathBuf, metadata_dir: &Path) -> io::Result<Candidate> {
    let space = rustix::fs::statvfs(disk)?;
    let device = |folder: &Path| folder.metadata().map(|found| found.dev());
    // A node that has lost its store may lack the folder too.
    let near_metadata = metadata_dir.ancestors().find(|folder| folder.exists()).unwrap_or(disk);
    Ok(Candidate {
        path,
        on_metadata_disk: device(disk)? == device(near_metadata)?,
        free_bytes: space.f_bavail.saturating_mul(space.f_frsize),
    })
}

/// What the names of a node's scheduled backups end with.
pub(super) fn ending(node: NodeId, accepted: bool) -> String {
    format!(".node-{node}.{}", if accepted { "halo" } else { "unaccepted" })
}

/// The backups with this ending in a folder, with their times.
pub(super) fn list(folder: &Path, cluster: ClusterId, end: &str) -> io::Result<Vec<(u64, PathBuf)>> {
    let start = format!("metadata-{cluster}-");
    let taken_ms = |name: &str| name.strip_prefix(&start)?.strip_suffix(end)?.parse().ok();
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?.collect::<io::Result<Vec<_>>>()?,
    };
    let backup = |entry: std::fs::DirEntry| Some((taken_ms(entry.file_name().to_str()?)?, entry.path()));
    Ok(entries.into_iter().filter_map(backup).collect())
}

/// The files to delete after the backup of `now_ms`: all but the `kept` newest, and the first of today and of yesterday
/// (UTC), which outlast damage that nobody noticed at once. Plain function.
pub(super) fn expired(mut files: Vec<(u64, PathBuf)>, now_ms: u64, kept: usize) -> Vec<PathBuf> {
    files.sort_by_key(|(taken_ms, _)| taken_ms.abs_diff(now_ms));
    let first_of = |day: u64| files.iter().map(|(ms, _)| *ms).filter(|ms| ms / DAY_MS == day).min();
    let daily = [0, 1].map(|back| first_of((now_ms / DAY_MS).saturating_sub(back)));
    let older = files.into_iter().skip(kept.max(1));
    let expired = older.filter(|(taken_ms, _)| !daily.contains(&Some(*taken_ms)));
    expired.map(|(_, file)| file).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_backups_stay_and_the_first_of_two_days() {
        let hour = |hour: u64| hour * DAY_MS / 24;
        let gone = |hours: &[u64], kept| {
            let files = hours.iter().map(|at| (hour(*at), PathBuf::from(at.to_string())));
            let gone = expired(files.collect(), hour(60), kept).into_iter();
            gone.map(|file| file.display().to_string()).collect::<Vec<_>>()
        };
        assert_eq!(gone(&[1, 25, 30, 49, 50, 58, 59, 60], 2), ["58", "50", "30", "1"]);
        assert_eq!(gone(&[1, 60], 3), [""; 0]);
        assert_eq!(gone(&[49, 60, 9000], 0), ["9000"], "a clock ran ahead");
    }

    #[test]
    fn only_this_nodes_scheduled_backups_are_listed() {
        let folder = tempfile::tempdir().unwrap();
        let (own, other) = (ClusterId(1), ClusterId(2));
        let mine = format!("metadata-{own}-7.node-1.halo");
        for name in [
            mine.clone(),
            format!("metadata-{own}-8.halo"),
            format!("metadata-{own}-9.node-11.halo"),
            format!("metadata-{own}-10.node-1.part"),
            format!("metadata-{other}-11.node-1.halo"),
        ] {
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        let listed = list(folder.path(), own, &ending(NodeId(1), true)).unwrap();
        assert_eq!(listed, [(7, folder.path().join(mine))]);
    }
}
