//! Selects the cluster that a command addresses: by a folder that `halo up` created, by the URL of any process, or else through
//! this computer's node.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::Args;
use halo_cli::admin_client::AdminClient;
use halo_cli::listener::NodePort;
use halo_cli::secret::Secret;
use halo_cli::terminal;
use halo_config::load::load;
use url::Url;

use crate::up::cluster::Cluster;

/// Where `halo up` keeps a cluster unless told otherwise.
pub const DATA_DEFAULT: &str = "./halo-data";
/// The configuration of this machine's node in a cluster of several.
const NODE_FILE: &str = "/etc/halo/node.toml";
/// The configuration of this computer's agent, as its package's unit reads it.
pub const AGENT_FILE: &str = "/etc/halo-agent/agent.toml";

/// The settings of this computer's agent, if it has one and this user may read them.
pub(crate) fn agent_settings() -> Option<toml::Table> {
    std::fs::read_to_string(AGENT_FILE).ok()?.parse().ok()
}

/// Whether a command without `data` finds only an agent on this computer, and no cluster.
#[must_use]
pub fn has_only_agent(data: Option<&Path>) -> bool {
    local_node(data).is_none() && chosen(data, Path::new(DATA_DEFAULT), Path::new(AGENT_FILE)).is_some()
}

/// How a command reaches the cluster.
#[derive(Args, Debug)]
pub struct Reach {
    /// Folder of a cluster started by `halo up`. Defaults to ./halo-data or, if that does not exist, the node in
    /// /etc/halo.
    #[arg(long, env = "HALO_DATA", global = true)]
    data: Option<PathBuf>,
    /// URL of any process's admin API, instead of --data.
    #[arg(long, env = "HALO_ADMIN_ENDPOINT", requires = "token_file", global = true)]
    endpoint: Option<Url>,
    /// File with the bearer token for --endpoint.
    #[arg(long, env = "HALO_ADMIN_TOKEN_FILE", global = true)]
    token_file: Option<PathBuf>,
}

impl Reach {
    pub(crate) fn of_folder(data: Option<PathBuf>) -> Self {
        Self {
            data,
            endpoint: None,
            token_file: None,
        }
    }

    /// The cluster's folder, when it is reached by it.
    #[must_use]
    pub fn folder(&self) -> Option<&Path> {
        let by_folder = self.endpoint.is_none() && local_node(self.data.as_deref()).is_none();
        by_folder.then(|| self.data.as_deref().unwrap_or(Path::new(DATA_DEFAULT)))
    }

    /// The folder that was named with `--data`.
    #[must_use]
    pub fn data(&self) -> Option<&Path> {
        self.data.as_deref()
    }

    /// The number of this machine's node, when that is what answers.
    #[must_use]
    pub fn own_node(&self) -> Option<u64> {
        let file = local_node(self.data.as_deref()).filter(|_| self.endpoint.is_none())?;
        Some(load(&file, std::env::vars()).ok()?.config.storage?.node)
    }

    /// A client of its admin API.
    ///
    /// # Errors
    /// When there is no cluster, or its token cannot be read.
    pub fn client(&self) -> anyhow::Result<AdminClient> {
        if let Some(endpoint) = &self.endpoint {
            let Some(token_file) = &self.token_file else {
                bail!("--endpoint needs --token-file")
            };
            return Ok(AdminClient::new(vec![endpoint.clone()], token(token_file)?));
        }
        match local_node(self.data.as_deref()) {
            Some(file) => of_node(&file),
            None => self.cluster()?.admin_client().context("cannot read the admin token"),
        }
    }

    /// The configuration files of its processes on this computer.
    ///
    /// # Errors
    /// When there is no cluster here, or it was named by an endpoint.
    pub fn configurations(&self) -> anyhow::Result<Vec<PathBuf>> {
        ensure!(
            self.endpoint.is_none(),
            "this command reads files and cannot use --endpoint: run it on the node, or give --data"
        );
        if let Some(file) = local_node(self.data.as_deref()) {
            check_readable(&file)?;
            return Ok(vec![file]);
        }
        let Cluster { folder, plan } = self.cluster()?;
        let processes = plan.processes.iter();
        Ok(processes.map(|process| folder.process_config(&process.name)).collect())
    }

    fn cluster(&self) -> anyhow::Result<Cluster> {
        if self.data.is_none() {
            let caller = rustix::process::geteuid().as_raw();
            check_meant(Path::new(DATA_DEFAULT), Path::new(NODE_FILE), caller)?;
        }
        Ok(Cluster::find(self.data.as_deref().unwrap_or(Path::new(DATA_DEFAULT)))?)
    }
}

fn token(file: &Path) -> anyhow::Result<Secret> {
    let token = Secret::read(file)?;
    if let Some(doubt) = token.doubt() {
        terminal::note(format!("The token in {} has {doubt} around it.", file.display()));
    }
    Ok(token)
}

/// The configuration of this machine's node, when a command without `data` is for that.
#[must_use]
pub fn local_node(data: Option<&Path>) -> Option<PathBuf> {
    chosen(data, Path::new(DATA_DEFAULT), Path::new(NODE_FILE)).map(Path::to_path_buf)
}

fn chosen<'a>(data: Option<&Path>, usual: &Path, node: &'a Path) -> Option<&'a Path> {
    // One that may not be looked at is there.
    let is_there = |error: std::io::Error| error.kind() == ErrorKind::PermissionDenied;
    let has_node = || node.metadata().map_or_else(is_there, |_| true);
    // The container image sets HALO_DATA, so a pod can only point it at the node's folder.
    let is_meant = data.map_or_else(|| !usual.exists(), |data| Some(data) == node.parent());
    (is_meant && has_node()).then_some(node)
}

/// Beside a node, a folder that nobody named counts only when it is the caller's. Anybody may leave one where root works, with a
/// link to the node's token and an address of their own.
fn check_meant(usual: &Path, node: &Path, caller: u32) -> anyhow::Result<()> {
    let is_foreign = usual.symlink_metadata().is_ok_and(|found| found.uid() != caller);
    ensure!(
        !(is_foreign && node.exists()),
        "{0} belongs to another user: pass `--data {0}` to use it, or run this from another folder to reach this \
         computer's node",
        usual.display()
    );
    Ok(())
}

/// A client of the node whose configuration lies in `file`.
pub(crate) fn of_node(file: &Path) -> anyhow::Result<AdminClient> {
    check_readable(file)?;
    let admin = load(file, std::env::vars())?.config.admin;
    check_readable(&admin.token_file)?;
    let port = NodePort::of(admin.listen, file, &admin.token_file)?;
    let client = AdminClient::of_nodes([port], token(&admin.token_file)?);
    Ok(client.with_advice("check this computer's node with `systemctl status halo`"))
}

/// Says who may read the files of this machine's node.
///
/// # Errors
/// When this user may not.
pub fn check_readable(file: &Path) -> anyhow::Result<()> {
    if std::fs::File::open(file).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied) {
        bail!(
            "only root and the node's service account may read {}: run the command again with `sudo`",
            file.display()
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_of_the_machine_is_meant_only_when_nothing_else_is() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let (usual, node) = (dir.path().join("halo-data"), dir.path().join("node.toml"));
        assert_eq!(chosen(None, &usual, &node), None, "there is none");
        std::fs::write(&node, "").expect("written");
        assert_eq!(chosen(None, &usual, &node), Some(&*node));
        assert_eq!(chosen(Some(&usual), &usual, &node), None, "a folder was named");
        assert_eq!(chosen(node.parent(), &usual, &node), Some(&*node), "its own was named");
        std::fs::create_dir(&usual).expect("made");
        assert_eq!(chosen(None, &usual, &node), None, "there is a cluster of `halo up`");
    }

    #[test]
    fn a_folder_of_somebody_else_does_not_take_the_place_of_the_node() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let (usual, node) = (dir.path().join("halo-data"), dir.path().join("node.toml"));
        std::fs::create_dir(&usual).expect("made");
        let owner = usual.metadata().expect("it is there").uid();
        assert!(check_meant(&usual, &node, owner + 1).is_ok(), "there is no node");
        std::fs::write(&node, "").expect("written");
        assert!(check_meant(&usual, &node, owner).is_ok());
        assert!(check_meant(&usual, &node, owner + 1).is_err());
    }
}
