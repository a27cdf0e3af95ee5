//! Creates a folder's first root key, also in folders from earlier releases. A marker file distinguishes a lost key from one
//! that never existed.

use clock::Rng;
use halo_cli::secret::write_private;
use halo_cli::terminal;
use halo_config::Role;
use halo_config::load::load;
use kms::KeyFile;

use super::cluster::Cluster;

const MARKER: &str = "encryption-keys.created";
const MARKER_TEXT: &str = "While this file exists, `halo up` does not replace a missing key file.\n";

pub(super) fn ensure(Cluster { folder, plan }: &Cluster, rng: &dyn Rng) -> anyhow::Result<()> {
    let (path, marker) = (folder.key_file(), folder.path().join(MARKER));
    let uses_default = plan.processes.iter().any(|process| {
        load(&folder.process_config(&process.name), std::env::vars()).is_ok_and(|loaded| {
            loaded.config.has(Role::Proxy)
                && loaded
                    .config
                    .encryption
                    .is_none_or(|section| section.key_file.is_none())
        })
    });
    if !uses_default {
        return Ok(());
    }
    let exists = path.is_symlink() || path.try_exists()?;
    if marker.try_exists()? {
        if !exists {
            terminal::note(format!(
                "{} is missing: copy the key backup there. Until then, requests with SSE-S3 or local KMS keys fail. See docs/encryption.md.",
                path.display()
            ));
        }
        return Ok(());
    }
    if !exists {
        let mut file = KeyFile::new(plan.id.parse()?);
        file.add(rng)?;
        write_private(&path, file.reveal().as_bytes())?;
    }
    Ok(write_private(&marker, MARKER_TEXT.as_bytes())?)
}
