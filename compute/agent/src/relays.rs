//! Starts and stops the [relay](crate::relay) processes of this host. Every function blocks.
//!
//! ```text
//! RUNTIME/libvirt-VM/ATTACHMENT/    a relay's files
//!                    HEX            its socket: the last 12 digits of ATTACHMENT, since the path has at most 107 bytes
//! ```
//! A VM's folder is named like its AppArmor profile, so that one rule gives each QEMU its own sockets only.

use std::collections::BTreeMap;
use std::os::unix::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, io};

use compute_protocol::Volume;
use uuid::Uuid;

use crate::data_folder::{make_folder, there};
use crate::own_session;
use crate::pid_lock::{end_holder, holder};
use crate::relay::{Settings, Status, lock_path};

const PREFIX: &str = "libvirt-";
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// The relays of this host, including those that an earlier agent started.
pub struct Relays {
    pub(crate) runtime: PathBuf,
    pub(crate) program: PathBuf,
    pub(crate) ca_pem: Option<String>,
    /// By attachment.
    children: Mutex<BTreeMap<Uuid, Child>>,
}

impl Relays {
    /// `program` is `halo-agent`.
    #[must_use]
    pub fn new(runtime: PathBuf, program: PathBuf, ca_pem: Option<String>) -> Self {
        Self {
            runtime,
            program,
            ca_pem,
            children: Mutex::default(),
        }
    }

    pub(crate) fn socket(&self, vm: Uuid, attachment: Uuid) -> PathBuf {
        self.vm_folder(vm).join(hex::encode(&attachment.as_bytes()[10..]))
    }

    /// Whether the runtime folder's path is short enough for sockets.
    pub(crate) fn is_usable(&self) -> bool {
        SocketAddr::from_pathname(self.socket(Uuid::nil(), Uuid::nil())).is_ok()
    }

    /// The VM's attachments that have a relay's folder.
    pub(crate) fn attachments(&self, vm: Uuid) -> io::Result<Vec<Uuid>> {
        ids(&self.vm_folder(vm), "")
    }

    pub(crate) fn configure(
        &self,
        vm: Uuid,
        volume: &Volume,
        servers: &[String],
        owner: Option<(u32, u32)>,
    ) -> io::Result<()> {
        let folder = self.folder(vm, volume.attachment);
        make_folder(&folder)?;
        let settings = Settings {
            volume: volume.id,
            ticket: volume.ticket.clone(),
            servers: servers.to_vec(),
            ca_pem: self.ca_pem.clone(),
            size: volume.size_bytes,
            socket: self.socket(vm, volume.attachment),
            owner,
        };
        settings.write(&folder)
    }

    /// Starts the relay unless it runs. The status is the default until it listens.
    pub(crate) fn ensure(&self, vm: Uuid, attachment: Uuid) -> io::Result<Status> {
        let folder = self.folder(vm, attachment);
        if let Some(pid) = holder(&lock_path(&folder))? {
            let status = Status::read(&folder).filter(|status| status.pid.cast_signed() == pid.as_raw_nonzero().get());
            return Ok(status.unwrap_or_default());
        }
        let exit = self.children().get_mut(&attachment).map(Child::try_wait).transpose()?;
        match exit {
            // It has not taken its lock yet.
            Some(None) => return Ok(Status::default()),
            Some(Some(exit)) => {
                tracing::warn!(machine = %vm, %attachment, %exit, "a volume's relay exited; restarting it")
            }
            None => {}
        }
        let child = own_session::start(&self.program, &["relay".as_ref(), folder.as_os_str()])?;
        self.children().insert(attachment, child);
        Ok(Status::default())
    }

    pub(crate) fn remove(&self, vm: Uuid, attachment: Uuid) -> io::Result<()> {
        let (folder, child) = (self.folder(vm, attachment), self.children().remove(&attachment));
        if let Some(mut child) = child {
            child.kill()?;
            child.wait()?;
        }
        // One that takes longer exits when it misses its settings.
        end_holder(&lock_path(&folder), EXIT_TIMEOUT)?;
        there(fs::remove_file(self.socket(vm, attachment)))?;
        there(fs::remove_dir_all(folder))?;
        if self.attachments(vm)?.is_empty() {
            there(fs::remove_dir_all(self.vm_folder(vm)))?;
        }
        Ok(())
    }

    /// For a host whose VMs are all off.
    ///
    /// # Errors
    /// When a file cannot be removed.
    pub fn remove_all(&self) -> io::Result<()> {
        for vm in ids(&self.runtime, PREFIX)? {
            for attachment in self.attachments(vm)? {
                self.remove(vm, attachment)?;
            }
        }
        Ok(())
    }

    pub(crate) fn vm_folder(&self, vm: Uuid) -> PathBuf {
        self.runtime.join(format!("{PREFIX}{vm}"))
    }

    fn folder(&self, vm: Uuid, attachment: Uuid) -> PathBuf {
        self.vm_folder(vm).join(attachment.to_string())
    }

    fn children(&self) -> MutexGuard<'_, BTreeMap<Uuid, Child>> {
        self.children.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn ids(folder: &Path, prefix: &str) -> io::Result<Vec<Uuid>> {
    let mut ids = Vec::new();
    for entry in there(fs::read_dir(folder))?.into_iter().flatten() {
        let name = entry?.file_name();
        ids.extend(
            name.to_str()
                .and_then(|name| name.strip_prefix(prefix)?.parse::<Uuid>().ok()),
        );
    }
    Ok(ids)
}
