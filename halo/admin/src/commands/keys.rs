//! `halo admin keys`: encryption keys. `backup` and `add-root` work on this computer's key file, so no key passes through the API.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::Subcommand;
use clock::SystemRng;
use halo_cli::admin_client::AdminClient;
use halo_cli::secret::write_private;
use halo_cli::terminal;
use halo_config::load::load;
use halo_config::{Config, Role};
use halo_deploy::cluster::PLANNED_HEADER;
use halo_deploy::reach::Reach;
use kms::{KeyFile, KeyFileError};

use super::Shown;
use crate::api::encryption::{EncryptionKeys, KeyName, RootIds};
use crate::api::model::DoneLine;

const KEYS: &str = "/v1/encryption/keys";

#[derive(Subcommand, Debug)]
pub(super) enum KeysAction {
    /// List the root keys and named keys, without their secrets. Keys in Vault are not listed.
    #[command(after_help = "Example:\n  halo admin keys list")]
    List,
    /// Create a key for SSE-KMS, unless it exists. It takes precedence over a key of the same name in Vault.
    #[command(after_help = "Example:\n  halo admin keys create backups")]
    Create {
        /// The name that clients give as the KMS key id.
        name: String,
    },
    /// Use a new key version for new objects. Existing objects are not rewritten.
    #[command(after_help = "Examples:\n  halo admin keys rotate backups\n  halo admin keys rotate --root")]
    Rotate {
        /// Key name. Defaults to all named keys.
        name: Option<String>,
        /// Switch to the newest root key instead. Every proxy and the last backup must have it.
        #[arg(long, conflicts_with = "name")]
        root: bool,
    },
    /// Copy the root keys to a new file, unencrypted. Run it on a proxy. To restore them, copy that file over the key file.
    #[command(after_help = "Example:\n  halo admin keys backup --to /media/safe/halo-keys")]
    Backup {
        /// File to create. Keep it away from the cluster's disks and metadata backups.
        #[arg(long, value_name = "FILE")]
        to: PathBuf,
    },
    /// Add a root key to this computer's key file, or create that file. Run it on one proxy, and copy the file to the others.
    #[command(after_help = "Example:\n  halo admin keys add-root")]
    AddRoot,
    /// Give up a lost root key, so that new objects can be encrypted with another. Its objects stay unreadable.
    #[command(after_help = "Example:\n  halo admin keys forget-root 3f9c0a17d2b84e65")]
    ForgetRoot {
        /// Its id in `halo admin keys list`.
        id: String,
    },
}

pub(super) async fn run(client: &AdminClient, reach: &Reach, action: KeysAction, shown: &Shown) -> anyhow::Result<()> {
    let done: DoneLine = match action {
        KeysAction::List => {
            let keys: EncryptionKeys = client.get(KEYS).await?;
            return shown.show(&keys, || show(&keys));
        }
        KeysAction::Create { name } => client.post(KEYS, &KeyName { name: Some(name) }).await?,
        KeysAction::Rotate { root: true, .. } => {
            client
                .post("/v1/encryption/roots/rotate", &serde_json::json!({}))
                .await?
        }
        KeysAction::Rotate { name, .. } => client.post("/v1/encryption/keys/rotate", &KeyName { name }).await?,
        KeysAction::Backup { to } => back_up(client, reach, &to).await?,
        KeysAction::AddRoot => add_root(client, reach).await?,
        KeysAction::ForgetRoot { id } => {
            client
                .post("/v1/encryption/roots/forget", &RootIds { roots: vec![id] })
                .await?
        }
    };
    shown.show(&done, || terminal::line(&done.done))
}

fn show(all: &EncryptionKeys) {
    let mut roots = terminal::table(&["root key", "state", "backed up"]);
    for root in &all.roots {
        roots.add_row([root.id.as_str(), &root.state, if root.backed_up { "yes" } else { "no" }]);
    }
    let mut keys = terminal::table(&["key", "version", "since"]);
    for key in &all.keys {
        keys.add_row([
            key.name.clone(),
            key.version.to_string(),
            terminal::date(key.created_ms),
        ]);
    }
    terminal::line(format!("{roots}\n{keys}"));
}

fn local_proxy(reach: &Reach) -> anyhow::Result<(PathBuf, Config)> {
    for path in reach.configurations()? {
        let config = load(&path, std::env::vars())?.config;
        if config.has(Role::Proxy) {
            return Ok((path, config));
        }
    }
    bail!("only proxies have the key file: run this on a computer with the role \"proxy\"")
}

fn ids(file: &KeyFile) -> Vec<String> {
    file.ids().iter().map(ToString::to_string).collect()
}

async fn check_complete(client: &AdminClient, file: &KeyFile, path: &Path) -> anyhow::Result<()> {
    let (known, ids): (EncryptionKeys, _) = (client.get(KEYS).await?, ids(file));
    if let Some(root) = known.roots.iter().find(|root| !ids.contains(&root.id)) {
        bail!(
            "the root key {} is not in {}: copy the file from another proxy or the key backup",
            root.id,
            path.display()
        );
    }
    Ok(())
}

async fn back_up(client: &AdminClient, reach: &Reach, to: &Path) -> anyhow::Result<DoneLine> {
    let (_, config) = local_proxy(reach)?;
    let path = config.key_file();
    let file = KeyFile::read(&path, config.cluster.id.parse()?).with_context(|| path.display().to_string())?;
    check_complete(client, &file, &path).await?;
    let folders = cluster_folders(reach)?;
    write_new(to, file.reveal().as_bytes())
        .with_context(|| format!("cannot create {} (name a new file in an existing folder)", to.display()))?;
    if let Some(folder) = folder_of(to, &folders) {
        let done = format!(
            "wrote the root keys to {}, but this does not count as a backup: {} belongs to this cluster, so the file is lost \
             or stolen with it; run the command again with a file outside it",
            to.display(),
            folder.display()
        );
        return Ok(DoneLine { done });
    }
    let _: DoneLine = client
        .post("/v1/encryption/roots/backed-up", &RootIds { roots: ids(&file) })
        .await?;
    let done = format!(
        "wrote the root keys to {}; keep it secret, and away from this cluster",
        to.display()
    );
    Ok(DoneLine { done })
}

/// The folders of this computer's processes: configuration, keys, metadata, its backups, and devices.
fn cluster_folders(reach: &Reach) -> anyhow::Result<Vec<PathBuf>> {
    let mut folders = Vec::from_iter(reach.folder().map(Path::to_path_buf));
    for path in reach.configurations()? {
        let config = load(&path, std::env::vars())?.config;
        folders.extend([path.with_file_name("."), config.key_file().with_file_name(".")]);
        if let Some(storage) = &config.storage {
            let devices = storage.devices.iter().map(|device| &device.path);
            let all = devices
                .chain([&storage.metadata_dir])
                .chain(&storage.metadata_backup_dir);
            folders.extend(all.map(|folder| folder.to_path_buf()));
        }
    }
    Ok(folders)
}

/// The one of `folders` that contains the file, symbolic links resolved.
fn folder_of(file: &Path, folders: &[PathBuf]) -> Option<PathBuf> {
    let file = file.canonicalize().ok()?;
    let mut folders = folders.iter().flat_map(|folder| folder.canonicalize());
    folders.find(|folder| file.starts_with(folder))
}

/// An existing file may be the only copy of other keys.
fn write_new(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    File::open(path.with_file_name("."))?.sync_all()
}

async fn add_root(client: &AdminClient, reach: &Reach) -> anyhow::Result<DoneLine> {
    let (config_file, config) = local_proxy(reach)?;
    ensure!(
        !std::fs::read(&config_file)?.starts_with(PLANNED_HEADER.as_bytes()),
        "the cluster's plan would overwrite this key: run `halo cluster plan hosts.toml --new-root-key` instead, or \
         raise cluster.rootKeys of the Helm chart"
    );
    // Root must not write to a path that another user has chosen, and the proxy must be able to read the file.
    let owner = config_file.symlink_metadata()?.uid();
    ensure!(
        owner == rustix::process::geteuid().as_raw(),
        "run this as user {owner}, who owns {}",
        config_file.display()
    );
    let (path, cluster) = (config.key_file(), config.cluster.id.parse()?);
    let path = path.canonicalize().unwrap_or(path);
    let mut file = match KeyFile::read(&path, cluster) {
        Err(KeyFileError::Missing) => KeyFile::new(cluster),
        read => read.with_context(|| path.display().to_string())?,
    };
    check_complete(client, &file, &path).await?;
    let id = file.add(&SystemRng)?;
    write_private(&path, file.reveal().as_bytes())?;
    let done = format!(
        "added the root key {id} to {}; copy the file to proxies on other computers, then run `halo admin keys backup --to FILE`{}",
        path.display(),
        if file.ids().len() > 1 {
            " and `halo admin keys rotate --root`"
        } else {
            ""
        }
    );
    Ok(DoneLine { done })
}
