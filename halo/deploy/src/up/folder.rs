//! The layout of the folder of a cluster started by `halo up`.
//!
//! ```text
//! DIR/cluster.json        what was created: id, nodes, ports; rewritten when they change (`cluster_file`)
//! DIR/credentials.json    the S3 access key and the administrator's password, 0600
//! DIR/clouds.yaml, openrc  the same for OpenStack's clients, 0600
//! DIR/secrets/            cluster, at-rest, admin-token, encryption-keys; 0600
//! DIR/encryption-keys.created   marker: if the key file is missing, it was lost (`root_key`)
//! DIR/object.builder, DIR/object.ring
//! DIR/tls/                certificate.pem, key.pem (with --tls)
//! DIR/node-1/             node.toml, node.member (marks the node as used), node.addresses (last known addresses),
//!                         halo.log, audit.log, metadata/, device-0/
//! DIR/proxy/              node.toml, node.addresses, halo.log, audit.log (if the proxy is a separate process)
//! DIR/services/           the same, for the process that serves images and VMs
//! DIR/run/                processes.json, lock, supervised (another lock)
//! ```

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use halo_cli::terminal::pasted;
use rustix::fs::{Access, access};
use rustix::io::Errno;

/// The folder of one cluster.
#[derive(Clone, Debug)]
pub struct Folder(PathBuf);

impl Folder {
    /// The folder at `path`, made absolute.
    ///
    /// # Errors
    /// When the current folder is gone.
    pub fn at(path: &Path) -> std::io::Result<Self> {
        Ok(Self(std::path::absolute(path)?))
    }

    /// The folder itself.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Refuses a folder that this user cannot write. With `also_root`, root is refused another user's cluster too, because
    /// that user could not read the files that root adds.
    pub(super) fn check_owner(&self, also_root: bool) -> anyhow::Result<()> {
        let user = rustix::process::geteuid().as_raw();
        // The last one belongs to whoever started the cluster last.
        for path in [self.0.clone(), self.cluster_file(), self.processes_file()] {
            let Ok(found) = path.metadata() else { break };
            let is_denied = access(&path, Access::READ_OK | Access::WRITE_OK) == Err(Errno::ACCESS);
            let (owner, folder) = (found.uid(), pasted(&self.0));
            anyhow::ensure!(
                owner == user || !(is_denied || also_root && user == 0 && found.is_file()),
                "{} belongs to user {owner}, but Halo runs as user {user}; run it as user {owner}, or have root run: \
                 chown -R {user} {folder}",
                path.display()
            );
        }
        Ok(())
    }

    /// What was created here.
    #[must_use]
    pub fn cluster_file(&self) -> PathBuf {
        self.0.join("cluster.json")
    }

    /// The S3 access key.
    #[must_use]
    pub fn credentials_file(&self) -> PathBuf {
        self.0.join("credentials.json")
    }

    /// The cloud for OpenStack's clients.
    #[must_use]
    pub fn clouds_file(&self) -> PathBuf {
        self.0.join("clouds.yaml")
    }

    /// The same as variables of a shell.
    #[must_use]
    pub fn openrc_file(&self) -> PathBuf {
        self.0.join("openrc")
    }

    /// The secret shared by all processes.
    #[must_use]
    pub fn cluster_secret(&self) -> PathBuf {
        self.0.join("secrets/cluster")
    }

    /// The key under which S3 secret keys are encrypted.
    #[must_use]
    pub fn at_rest_key(&self) -> PathBuf {
        self.0.join("secrets/at-rest")
    }

    /// The root keys of encrypted objects.
    #[must_use]
    pub fn key_file(&self) -> PathBuf {
        self.at_rest_key().with_file_name(halo_config::encryption::KEY_FILE)
    }

    /// The bearer token of the admin API.
    #[must_use]
    pub fn admin_token(&self) -> PathBuf {
        self.0.join("secrets/admin-token")
    }

    /// The ring the cluster starts with.
    #[must_use]
    pub fn ring_file(&self) -> PathBuf {
        self.0.join("object.ring")
    }

    /// The builder the ring came from.
    #[must_use]
    pub fn builder_file(&self) -> PathBuf {
        self.0.join("object.builder")
    }

    /// The builder of the ring of storage policy `number`, named as Swift names them.
    #[must_use]
    pub fn builder_of_policy(&self, number: u16) -> PathBuf {
        match number {
            0 => self.builder_file(),
            number => self.0.join(format!("object-{number}.builder")),
        }
    }

    /// The generated certificate.
    #[must_use]
    pub fn certificate(&self) -> PathBuf {
        self.0.join("tls/certificate.pem")
    }

    /// The generated certificate's key.
    #[must_use]
    pub fn certificate_key(&self) -> PathBuf {
        self.0.join("tls/key.pem")
    }

    /// Everything of one process.
    #[must_use]
    pub fn process(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// One process's configuration.
    #[must_use]
    pub fn process_config(&self, name: &str) -> PathBuf {
        self.process(name).join("node.toml")
    }

    /// One process's log.
    #[must_use]
    pub fn process_log(&self, name: &str) -> PathBuf {
        self.process(name).join("halo.log")
    }

    /// Which processes were started.
    #[must_use]
    pub fn processes_file(&self) -> PathBuf {
        self.0.join("run/processes.json")
    }

    /// Held by the one `up` or `down` that works on the folder.
    #[must_use]
    pub fn lock_file(&self) -> PathBuf {
        self.0.join("run/lock")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_left_by_another_users_start_are_refused_with_the_remedy() {
        let data = tempfile::tempdir().unwrap();
        let folder = Folder::at(data.path()).unwrap();
        std::fs::create_dir(data.path().join("run")).unwrap();
        std::fs::write(folder.cluster_file(), "").unwrap();
        std::fs::write(folder.processes_file(), "").unwrap();
        folder.check_owner(true).unwrap();
        if std::os::unix::fs::chown(folder.processes_file(), Some(54321), None).is_err() {
            eprintln!("skipped: only root can change a file's owner");
            return;
        }
        assert!(folder.check_owner(true).unwrap_err().to_string().contains("chown -R"));
    }
}
