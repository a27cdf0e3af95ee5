//! The node's folder, `/etc/halo`. It is in memory, and is written anew for each pod.

use std::path::{Path, PathBuf};

use anyhow::Context;
use halo_cli::secret::write_private;

use super::state::{CA_CERTIFICATE, CA_KEY, CREDENTIALS, RING, ROOT_KEYS, SECRETS, State};
use crate::cluster::certificates::Authority;
use crate::cluster::files::internal_names;
use crate::cluster::machine_config;

const FOLDER: &str = "/etc/halo";
pub(super) const CONFIG: &str = "node.toml";
pub(super) const NOTE: &str = "node.member";
pub(super) const CERTIFICATE: &str = "tls/node.crt";

pub(super) fn path(name: &str) -> PathBuf {
    Path::new(FOLDER).join(name)
}

pub(super) fn write_all(state: &State, pod: &str, now_ms: u64) -> anyhow::Result<()> {
    let plan = state.planned()?;
    let machine = plan.hosts.machine(pod).context("the pod is not in the plan")?;
    let config = machine_config::text(plan, machine).map_err(anyhow::Error::msg)?;
    for folder in ["secrets", "tls"] {
        std::fs::create_dir_all(path(folder))?;
    }
    for name in SECRETS.into_iter().chain([ROOT_KEYS]) {
        write_private(&path("secrets").join(name), state.file(name)?)?;
    }
    write_private(&path(RING), state.file(RING)?)?;
    write_private(&path(CREDENTIALS), state.file(CREDENTIALS)?)?;
    write_private(&path("tls/ca.crt"), state.file(CA_CERTIFICATE)?)?;
    write_certificate(state, pod, now_ms)?;
    if let Ok((chain, key)) = plan.hosts.own_certificate(machine) {
        for (name, mounted) in [("tls/clients.crt", chain), ("tls/clients.key", key)] {
            anyhow::ensure!(
                mounted.exists(),
                "{} is missing: create the Secret that tls.existingSecret names",
                mounted.display()
            );
            // Links, so that the node sees the Secret's renewals.
            if !path(name).is_symlink() {
                std::os::unix::fs::symlink(mounted, path(name))?;
            }
        }
    }
    // When the init container runs again in the same pod, the node's own file may be newer.
    if let Some(note) = state.pods.get(pod).and_then(|own| own.note.as_ref())
        && !path(NOTE).exists()
    {
        write_private(&path(NOTE), note.as_bytes())?;
    }
    Ok(write_private(&path(CONFIG), config.as_bytes())?)
}

pub(super) fn write_certificate(state: &State, pod: &str, now_ms: u64) -> anyhow::Result<()> {
    let node = state.member(pod)?.node.context("the pod has no node")?;
    let ca = Authority::open(&state.planned()?.id, std::str::from_utf8(state.file(CA_KEY)?)?)?;
    let (_, certificate, key) = ca.certify(internal_names(Some(node)), now_ms)?;
    write_private(&path("tls/node.key"), key.as_bytes())?;
    Ok(write_private(&path(CERTIFICATE), certificate.as_bytes())?)
}
