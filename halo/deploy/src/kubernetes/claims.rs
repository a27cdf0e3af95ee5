//! The mark on each claim, which says whose data the claim holds.
//!
//! ```text
//! claim.json   { "version": 1, "cluster", "pod", "node", "disks": { MOUNT POINT: id in the ring } }
//! objects/     on a disk's claim: what the node mounts, since a device's folder must hold no other files
//! ```

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use halo_cli::secret::write_private;
use halo_cli::{terminal, versioned};
use serde::{Deserialize, Serialize};

use super::spec::Spec;

const VERSION: u32 = 1;
const MARK: &str = "claim.json";
/// What a new claim may hold: the folders of file systems, and a mark that was being written.
const IGNORED: [&str; 4] = ["lost+found", ".snapshot", ".zfs", "claim.new"];

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Mark {
    version: u32,
    pub(super) cluster: String,
    pub(super) pod: String,
    pub(super) node: u64,
    pub(super) disks: BTreeMap<String, u32>,
}

impl Mark {
    pub(super) fn new(cluster: &str, pod: &str, node: u64, disks: BTreeMap<String, u32>) -> Self {
        Self {
            version: VERSION,
            cluster: cluster.to_owned(),
            pod: pod.to_owned(),
            node,
            disks,
        }
    }
}

pub(super) struct Claim {
    folder: PathBuf,
    pub(super) mark: Option<Mark>,
}

impl Claim {
    pub(super) fn all(spec: &Spec) -> anyhow::Result<Vec<Self>> {
        let folders = (1..=spec.disks).map(|disk| format!("/claims/disk{disk}"));
        let folders = folders.chain(["/claims/metadata".to_owned()]);
        let read = |folder: String| Self::read(Path::new(&folder)).with_context(|| format!("the claim at {folder}"));
        folders.map(read).collect()
    }

    fn read(folder: &Path) -> anyhow::Result<Self> {
        let mark = match std::fs::read(folder.join(MARK)) {
            Ok(text) => Some(
                versioned::read(&text, VERSION)
                    .map_err(anyhow::Error::msg)
                    .context(MARK)?,
            ),
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
            Err(_) if contents(folder)?.is_empty() => None,
            Err(_) => bail!("it holds files that are not from this chart's cluster: give the pod an empty claim"),
        };
        let folder = folder.to_owned();
        Ok(Self { folder, mark })
    }

    /// Gives the claim to a node. `is_removed` says whether a former node was drained and removed, so that its files can go.
    pub(super) fn take(&self, own: &Mark, is_removed: impl Fn(u64) -> bool) -> anyhow::Result<()> {
        let folder = self.folder.display();
        if let Some(former) = self.mark.as_ref().filter(|mark| mark.node != own.node) {
            anyhow::ensure!(
                is_removed(former.node),
                "the claim at {folder} holds the data of node {}",
                former.node
            );
            terminal::note(format!(
                "emptying {folder}, whose node {} was drained and removed",
                former.node
            ));
            for path in contents(&self.folder)? {
                let removed = match path.symlink_metadata()?.is_dir() {
                    true => std::fs::remove_dir_all(&path),
                    false => std::fs::remove_file(&path),
                };
                removed.with_context(|| format!("cannot remove {}", path.display()))?;
            }
        }
        // A full claim must not keep its node from starting, so an existing mark is not rewritten.
        if self.mark.as_ref().is_none_or(|mark| mark.node != own.node) {
            let written = write_private(&self.folder.join(MARK), &serde_json::to_vec(own)?);
            written.with_context(|| {
                format!("the claim at {folder} must have free space, and be writable for the pod's user")
            })?;
        }
        // The kubelet would create it for root.
        if !self.folder.ends_with("metadata") {
            std::fs::create_dir_all(self.folder.join("objects"))?;
        }
        Ok(())
    }
}

fn contents(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        if IGNORED.iter().chain([&MARK]).all(|name| entry.file_name() != **name) {
            found.push(entry.path());
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_claim_of_a_removed_node_is_emptied() {
        let folder = tempfile::tempdir().unwrap();
        let (path, mark) = (folder.path(), |node| Mark::new("c", "halo-3", node, BTreeMap::new()));
        std::fs::create_dir(path.join("lost+found")).unwrap();
        Claim::read(path).unwrap().take(&mark(4), |_| false).unwrap();
        std::fs::create_dir(path.join("segments")).unwrap();
        let claim = Claim::read(path).unwrap();
        claim.take(&mark(4), |_| true).unwrap();
        assert!(claim.take(&mark(5), |_| false).is_err());
        assert!(path.join("segments").exists());

        claim.take(&mark(5), |node| node == 4).unwrap();
        assert!(!path.join("segments").exists() && path.join("lost+found").exists());
        assert_eq!(Claim::read(path).unwrap().mark, Some(mark(5)));
    }

    #[test]
    fn a_claim_with_other_files_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("cluster.json"), "{}").unwrap();
        assert!(Claim::read(folder.path()).is_err());
    }
}
