//! The `[encryption]` section.

use std::path::PathBuf;

use anyhow::{anyhow, ensure};
use halo_cli::secret::Secret;
use kms::{Vault, VaultOptions};
use serde::{Deserialize, Serialize};

use crate::{Config, FilePath, Role};

/// The default name of the key file, in the folder of `cluster.at_rest_key_file`.
pub const KEY_FILE: &str = "encryption-keys";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EncryptionSection {
    /// The root keys. Unset: [`KEY_FILE`].
    pub key_file: Option<FilePath>,
    /// Whether SSE-C is accepted over plain HTTP.
    #[serde(default)]
    pub customer_keys_without_tls: bool,
    pub vault: Option<VaultSection>,
}

/// See [`VaultOptions`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct VaultSection {
    pub address: String,
    pub token_file: FilePath,
    pub ca_file: Option<FilePath>,
    pub mount: Option<String>,
    pub namespace: Option<String>,
}

impl VaultSection {
    /// Checks the settings and reads the CAs.
    pub fn client(&self) -> anyhow::Result<Vault> {
        let options = VaultOptions {
            address: self.address.clone(),
            token_file: self.token_file.to_path_buf(),
            ca_file: self.ca_file.as_ref().map(|path| path.to_path_buf()),
            mount: self.mount.clone(),
            namespace: self.namespace.clone(),
        };
        Vault::new(options).map_err(|why| anyhow!("encryption.vault.{why}"))
    }
}

impl Config {
    /// The file of root keys, which need not exist.
    #[must_use]
    pub fn key_file(&self) -> PathBuf {
        match self.encryption.as_ref().and_then(|section| section.key_file.as_ref()) {
            Some(path) => path.to_path_buf(),
            None => self.cluster.at_rest_key_file.with_file_name(KEY_FILE),
        }
    }

    /// The Vault of a proxy.
    #[must_use]
    pub fn vault(&self) -> Option<&VaultSection> {
        self.encryption
            .as_ref()?
            .vault
            .as_ref()
            .filter(|_| self.has(Role::Proxy))
    }

    /// Fails if other users, or the thief of a disk, could read the key file.
    pub fn check_key_file(&self) -> anyhow::Result<()> {
        let Ok(path) = self.key_file().canonicalize() else {
            return Ok(());
        };
        let shown = path.display();
        ensure!(
            !Secret::readable_by_others(&path),
            "others can read the key file {shown}: chmod 600 it"
        );
        let mut folders = self.storage.iter().flat_map(|storage| {
            let disks = storage.devices.iter().map(|device| &device.path);
            disks.chain([&storage.metadata_dir]).chain(&storage.metadata_backup_dir)
        });
        ensure!(
            !folders.any(|folder| folder.canonicalize().is_ok_and(|folder| path.starts_with(folder))),
            "the key file {shown} is stored with the data that it protects: move it to another disk"
        );
        Ok(())
    }
}
