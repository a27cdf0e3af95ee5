//! The container sync settings, with the keys loaded from their files.

use anyhow::{Context, ensure};
use halo_cli::secret::read_secret;
use proxy::swift::{SyncOptions, SyncRealm};

use crate::{ContainerSyncSection, FilePath};

/// The settings of the Swift edge.
///
/// # Errors
/// When a key cannot be read or is empty, or `current` names no cluster.
pub fn options(section: &ContainerSyncSection) -> anyhow::Result<SyncOptions> {
    let mut realms = Vec::new();
    for (name, realm) in &section.realms {
        let key = |path: &FilePath| -> anyhow::Result<String> {
            let key = read_secret(path)?.reveal().to_owned();
            ensure!(!key.is_empty(), "the key of the realm {name} is empty");
            Ok(key)
        };
        realms.push(SyncRealm {
            name: name.clone(),
            key: key(&realm.key_file)?,
            key2: realm.key2_file.as_ref().map(key).transpose()?,
            clusters: realm.clusters.clone().into_iter().collect(),
        });
    }
    let current = section.current.as_ref().map(|text| {
        let named = text.trim_matches('/').split_once('/');
        let (realm, cluster) = named.context("container_sync.current must be //realm/cluster")?;
        Ok::<_, anyhow::Error>((realm.to_owned(), cluster.to_owned()))
    });
    if section.options.hosts.iter().any(|host| !host.starts_with("https://")) {
        tracing::warn!(
            "container_sync.hosts has an entry without https://, so containers' keys may travel unencrypted"
        );
    }
    Ok(SyncOptions {
        realms,
        current: current.transpose()?,
        authorities: section.ca_file.as_ref().map(|path| path.to_path_buf()),
        ..section.options.clone()
    })
}
