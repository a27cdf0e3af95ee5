//! The files and disks that a configuration refers to. Start-up and `--check-config` read them with the same functions.

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use devices::DeviceOptions;
use halo_cli::secret::{Secret, read_secret};
use ids::DeviceId;
use node::{DeviceConfig, FolderRule};
use proxy::swift::V1Auth;
use ring::Ring;
use wire::Secret as WireSecret;
use zeroize::Zeroizing;

use crate::{ClusterSection, Config, DeviceSection, StorageSection, listening};

/// The largest file of users, in bytes: a hundred thousand of them.
const USERS_BYTES_MAX: u64 = 16 << 20;

/// The disks of a node.
#[must_use]
pub fn devices(config: &Config, section: &StorageSection) -> Vec<DeviceConfig> {
    // Nodes on loopback share one computer, where their folders usually lie on the disk of its system.
    let alone = listening::of_node(&config.cluster, section).is_ok_and(|[calls, _]| calls.ip().is_loopback());
    let device = |device: &DeviceSection| DeviceConfig {
        id: DeviceId(device.id),
        path: device.path.to_path_buf(),
        rule: match device.mounted {
            Some(true) => FolderRule::Disk,
            Some(false) => FolderRule::Any,
            None if alone => FolderRule::Any,
            None => FolderRule::Folder,
        },
        options: DeviceOptions::default(),
    };
    section.devices.iter().map(device).collect()
}

/// Where a storage node notes that it is in use: beside its configuration, which is there when its disks are not.
///
/// # Errors
/// When the current folder is gone.
pub fn note_beside(configuration: &Path) -> anyhow::Result<PathBuf> {
    Ok(std::path::absolute(configuration)?.with_extension("member"))
}

/// The ring file of the configuration.
///
/// # Errors
/// When it cannot be read or is damaged.
pub fn read_ring(section: &ClusterSection) -> anyhow::Result<Ring> {
    let path = &*section.ring_file;
    let bytes = std::fs::read(path).with_context(|| format!("cannot read the ring {}", path.display()))?;
    Ring::from_bytes(&bytes).with_context(|| path.display().to_string())
}

/// The secret that all processes of the cluster share (SEC-1).
pub fn cluster_secret(section: &ClusterSection) -> anyhow::Result<WireSecret> {
    let secret = read_secret(&section.secret_file)?;
    WireSecret::new(secret.reveal().as_bytes()).with_context(|| section.secret_file.display().to_string())
}

/// The key that encrypts secrets at rest.
pub fn at_rest_key(section: &ClusterSection) -> anyhow::Result<[u8; 32]> {
    let path = &section.at_rest_key_file;
    let text = read_secret(path)?;
    let key = hex::decode(text.reveal()).ok().and_then(|bytes| bytes.try_into().ok());
    key.with_context(|| format!("{} must hold 64 hex digits", path.display()))
}

/// The users of Swift's old authentication, one a line.
///
/// # Errors
/// When the file cannot be read, is no text in UTF-8 or names a user without a key.
pub fn v1_users(path: &Path) -> anyhow::Result<Zeroizing<String>> {
    let named = || path.display().to_string();
    if Secret::readable_by_others(path) {
        tracing::warn!(path = named(), "a key file can be read by others: chmod 600 it");
    }
    let size = std::fs::metadata(path).with_context(named)?.len();
    ensure!(
        size <= USERS_BYTES_MAX,
        "{} has more than {USERS_BYTES_MAX} bytes",
        named()
    );
    let bytes = Zeroizing::new(std::fs::read(path).with_context(named)?);
    let users = text::read(&bytes).with_context(named)?;
    V1Auth::check(users).with_context(named)?;
    Ok(Zeroizing::new(users.to_owned()))
}
