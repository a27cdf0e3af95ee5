//! Selects the libvirtd that runs the VMs: the system's, unmodified, or a private one that the agent starts.
//!
//! ```text
//! DATA/libvirt/etc lib cache log      the private libvirtd's /etc/libvirt, /var/lib/libvirt …, in its mount namespace
//! RUNTIME/libvirt/                    its /run/libvirt, which holds its socket
//! RUNTIME/libvirtd.lock               held by its `supervisor`; contains libvirtd's process id
//! ```
//! The system's settings are neither read nor written. A private libvirtd keeps running if the agent is killed, and the next
//! agent finds it; it exits when the agent shuts down cleanly. VMs outlive both.

mod qemu_user;
mod supervisor;

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

pub use supervisor::supervise;

use crate::config::{Config, LibvirtChoice};
use crate::pid_lock::{end_holder, holder};

/// Where the system's libvirtd listens: the one daemon, or the one for QEMU alone.
const SYSTEM_SOCKETS: [&str; 2] = ["/run/libvirt/libvirt-sock", "/run/libvirt/virtqemud-sock"];
/// Where the system's libvirtd writes what QEMU says.
const SYSTEM_MACHINE_LOGS: &str = "/var/log/libvirt/qemu";
/// How long libvirtd may take to start, and to end.
const START_MAX: Duration = Duration::from_secs(60);
const END_MAX: Duration = Duration::from_secs(30);
/// How often to look for it meanwhile.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The libvirtd that starts this agent's machines.
#[derive(Clone, Debug)]
pub enum Libvirtd {
    /// The system's.
    System,
    /// The agent's own.
    Own(Own),
}

/// The folders of an own libvirtd.
#[derive(Clone, Debug)]
pub struct Own {
    data: PathBuf,
    runtime: PathBuf,
}

impl Libvirtd {
    /// Decides by the configuration and by what runs. With `system_only`, `auto` never makes a new own one.
    #[must_use]
    pub fn choose(config: &Config, system_only: bool) -> Self {
        let own = Own {
            data: config.data(),
            runtime: config.runtime(),
        };
        match config.libvirt {
            LibvirtChoice::System => Self::System,
            LibvirtChoice::Own => Self::Own(own),
            // Machines that an own one has started are known to it alone.
            LibvirtChoice::Auto if own.settings().exists() => Self::Own(own),
            LibvirtChoice::Auto if system_only => Self::System,
            LibvirtChoice::Auto if SYSTEM_SOCKETS.iter().any(|socket| answers(Path::new(socket))) => Self::System,
            LibvirtChoice::Auto => Self::Own(own),
        }
    }

    /// Its address.
    #[must_use]
    pub fn uri(&self) -> String {
        match self {
            Self::System => "qemu:///system".into(),
            Self::Own(own) => format!("qemu:///system?socket={}", own.socket().display()),
        }
    }

    pub(crate) fn socket(&self) -> PathBuf {
        match self {
            Self::Own(own) => own.socket(),
            Self::System => SYSTEM_SOCKETS
                .into_iter()
                .rfind(|socket| answers(Path::new(socket)))
                .unwrap_or(SYSTEM_SOCKETS[0])
                .into(),
        }
    }

    /// Where it writes one log for each machine.
    #[must_use]
    pub fn machine_logs(&self) -> PathBuf {
        match self {
            Self::System => SYSTEM_MACHINE_LOGS.into(),
            Self::Own(own) => own.place("log").join("qemu"),
        }
    }

    /// Where the agent finds a file that libvirtd names: an own one has other mounts.
    pub(crate) fn outside(&self, path: &Path) -> PathBuf {
        match (self, path.strip_prefix("/var/lib/libvirt")) {
            (Self::Own(own), Ok(rest)) => own.place("lib").join(rest),
            _ => path.to_owned(),
        }
    }

    /// Whether it runs. Of the system's that is taken for granted.
    ///
    /// # Errors
    /// When that cannot be told.
    pub fn runs(&self) -> io::Result<bool> {
        match self {
            Self::System => Ok(true),
            Self::Own(own) => Ok(holder(&own.lock())?.is_some()),
        }
    }

    /// Starts it if it is an own one that does not run. Blocks until it answers.
    ///
    /// # Errors
    /// When it does not start.
    pub fn ensure(&self) -> io::Result<()> {
        match self {
            Self::System => Ok(()),
            Self::Own(own) => own.ensure(),
        }
    }

    /// Like [`Self::ensure`], but does not connect to a running libvirtd, which logs an error for each unused connection.
    ///
    /// # Errors
    /// When it does not start.
    pub fn restart_if_exited(&self) -> io::Result<()> {
        if self.runs()? { Ok(()) } else { self.ensure() }
    }

    /// Ends it if it is an own one. Machines go on. Blocks until it has ended.
    ///
    /// # Errors
    /// When it does not end.
    pub fn end(&self) -> io::Result<()> {
        match self {
            Self::Own(own) if !end_holder(&own.lock(), END_MAX)? => {
                Err(io::Error::new(io::ErrorKind::TimedOut, "libvirtd does not exit"))
            }
            _ => Ok(()),
        }
    }
}

impl Own {
    fn ensure(&self) -> io::Result<()> {
        let begun = Instant::now();
        let mut supervisor: Option<JoinHandle<_>> = None;
        while !answers(&self.socket()) {
            // Reading the lock while the supervisor takes it would make the supervisor exit.
            if supervisor.as_ref().is_none_or(JoinHandle::is_finished) && holder(&self.lock())?.is_none() {
                if supervisor.is_some() {
                    let text = format!("libvirtd exited while starting; see {}", self.own_log().display());
                    return Err(io::Error::other(text));
                }
                supervisor = Some(self.start()?);
            }
            if begun.elapsed() > START_MAX {
                let text = format!("libvirtd does not respond; see {}", self.own_log().display());
                return Err(io::Error::new(io::ErrorKind::TimedOut, text));
            }
            std::thread::sleep(LOOK_EVERY);
        }
        Ok(())
    }

    fn start(&self) -> io::Result<JoinHandle<io::Result<ExitStatus>>> {
        tracing::info!("starting the agent's own libvirtd");
        fs::create_dir_all(self.place("log"))?;
        fs::create_dir_all(&self.runtime)?;
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .mode(0o600)
            .open(self.own_log())?;
        log.set_len(0)?;
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "--propagation", "slave", "--"])
            .arg(std::env::current_exe()?)
            .arg("own-libvirtd")
            .args([&self.data, &self.runtime])
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        let mut child = command.spawn()?;
        // Collected when it ends, so that it is not left behind as a zombie.
        Ok(std::thread::spawn(move || child.wait()))
    }

    fn socket(&self) -> PathBuf {
        self.runtime.join("libvirt/libvirt-sock")
    }

    fn lock(&self) -> PathBuf {
        self.runtime.join("libvirtd.lock")
    }

    fn settings(&self) -> PathBuf {
        self.place("etc").join("qemu.conf")
    }

    /// What it says itself.
    fn own_log(&self) -> PathBuf {
        self.place("log").join("libvirtd.log")
    }

    fn place(&self, name: &str) -> PathBuf {
        self.data.join("libvirt").join(name)
    }
}

fn answers(socket: &Path) -> bool {
    UnixStream::connect(socket).is_ok()
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;
    use crate::pid_lock::PidLock;

    /// The supervisor is this test program here, which exits without starting a libvirtd.
    #[test]
    fn a_start_fails_as_soon_as_libvirtd_has_exited() {
        let place = tempfile::tempdir().expect("a folder");
        let own = Own {
            data: place.path().join("data"),
            runtime: place.path().join("run"),
        };
        let error = Libvirtd::Own(own).restart_if_exited().expect_err("no libvirtd starts");
        assert!(error.to_string().contains("exited while starting"), "{error}");
    }

    #[test]
    fn checking_a_running_libvirtd_opens_no_connection() {
        let place = tempfile::tempdir().expect("a folder");
        let own = Own {
            data: place.path().join("data"),
            runtime: place.path().to_owned(),
        };
        fs::create_dir(place.path().join("libvirt")).expect("it is made");
        let listener = UnixListener::bind(own.socket()).expect("it listens");
        listener.set_nonblocking(true).expect("it is set");
        let _lock = PidLock::take(&own.lock(), std::process::id()).expect("it is taken");
        Libvirtd::Own(own).restart_if_exited().expect("it runs");
        let error = listener.accept().expect_err("nothing has connected");
        assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
    }

    #[test]
    fn the_packages_unit_makes_no_own_libvirtd_but_keeps_one() {
        let place = tempfile::tempdir().expect("a folder");
        let text = "cluster = 'c1'\nhost = 'h'\ncompute = ['http://127.0.0.1:8774']\nkey_file = '/k'";
        let mut config: Config = toml::from_str(text).expect("it is a configuration");
        config.data = Some(place.path().to_owned());
        assert!(matches!(Libvirtd::choose(&config, true), Libvirtd::System));
        config.libvirt = LibvirtChoice::Own;
        assert!(matches!(Libvirtd::choose(&config, true), Libvirtd::Own(_)));
        config.libvirt = LibvirtChoice::Auto;
        fs::create_dir_all(place.path().join("libvirt/etc")).expect("it is made");
        fs::write(place.path().join("libvirt/etc/qemu.conf"), "").expect("it is written");
        assert!(matches!(Libvirtd::choose(&config, true), Libvirtd::Own(_)));
    }
}
