//! Tracks a cluster's running processes in `run/processes.json`, and checks that file against the kernel.
//!
//! Process ids are reused, so an id alone does not identify a process. Each record also holds the process's start time (clock
//! ticks since boot, field 22 of `/proc/PID/stat`) and the boot id. All three must match.

use std::path::{Path, PathBuf};

use halo_cli::process_stat::ProcessStat;
use halo_cli::secret::{SecretError, write_private};
use halo_cli::versioned;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde::{Deserialize, Serialize};

use super::folder::Folder;

/// The version of `processes.json` this release writes. Raise it only with a reader for every earlier number.
const PROCESSES_VERSION: u32 = 1;

/// A started process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartedProcess {
    /// Its name in the plan.
    pub name: String,
    /// Its process id.
    pub pid: i32,
    /// Clock ticks since boot at its start.
    pub start_ticks: u64,
    /// The boot it was started in.
    pub boot: String,
}

/// The file's contents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Processes {
    version: u32,
    processes: Vec<StartedProcess>,
}

/// Why the record of processes cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ProcessesError {
    /// Not readable.
    #[error("cannot read {}", path.display())]
    Unreadable {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// Not ours, or of a newer release.
    #[error("the process list {} is invalid: {reason}", path.display())]
    Malformed { path: PathBuf, reason: String },
    /// Not writable.
    #[error(transparent)]
    Write(#[from] SecretError),
}

impl Processes {
    /// Reads the record; an absent file means that nothing was started.
    ///
    /// # Errors
    /// When the file is there but cannot be understood.
    pub fn read(folder: &Folder) -> Result<Self, ProcessesError> {
        let path = folder.processes_file();
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(source) => return Err(ProcessesError::Unreadable { path, source }),
        };
        versioned::read(text.as_bytes(), PROCESSES_VERSION).map_err(|reason| ProcessesError::Malformed { path, reason })
    }

    /// Writes the record, whole or not at all.
    ///
    /// # Errors
    /// When the folder cannot be written.
    pub fn write(&self, folder: &Folder) -> Result<(), ProcessesError> {
        let record = Self {
            version: PROCESSES_VERSION,
            processes: self.processes.clone(),
        };
        let text = serde_json::to_vec_pretty(&record).expect("plain data has a JSON form");
        Ok(write_private(&folder.processes_file(), &text)?)
    }

    /// Notes a start, in place of an earlier one of the same name.
    pub fn note(&mut self, started: StartedProcess) {
        self.processes.retain(|process| process.name != started.name);
        self.processes.push(started);
    }

    /// Forgets a process.
    pub fn forget(&mut self, name: &str) {
        self.processes.retain(|process| process.name != name);
    }

    /// The process of that name, if it runs.
    #[must_use]
    pub fn running(&self, name: &str) -> Option<&StartedProcess> {
        self.processes
            .iter()
            .find(|process| process.name == name && process.runs())
    }

    /// All that run.
    pub fn all_running(&self) -> impl Iterator<Item = &StartedProcess> {
        self.processes.iter().filter(|process| process.runs())
    }
}

impl StartedProcess {
    /// The record of a process that was started just now; `None` when it has ended already.
    #[must_use]
    pub fn of(name: &str, pid: i32) -> Option<Self> {
        let stat = ProcessStat::read(pid)?;
        Some(Self {
            name: name.to_owned(),
            pid,
            start_ticks: stat.start_ticks,
            boot: boot_id()?,
        })
    }

    /// True while this very process runs; one that has ended but was not yet collected by its parent does not.
    #[must_use]
    pub fn runs(&self) -> bool {
        let same_boot = boot_id().is_some_and(|boot| boot == self.boot);
        let stat = ProcessStat::read(self.pid);
        same_boot && stat.is_some_and(|stat| stat.start_ticks == self.start_ticks && !stat.ended)
    }

    /// Whether the process handles this signal. One that ends a process by default ends those that do not.
    #[must_use]
    pub fn catches(&self, signal: Signal) -> bool {
        let status = Path::new("/proc").join(self.pid.to_string()).join("status");
        let status = std::fs::read_to_string(status).unwrap_or_default();
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
        let caught = caught.and_then(|signals| u64::from_str_radix(signals.trim(), 16).ok());
        caught.is_some_and(|signals| (signals >> (signal.as_raw() - 1)) & 1 == 1)
    }

    /// Sends a signal to this very process and to no other; false when it does not run any more.
    #[must_use]
    pub fn signal(&self, signal: Signal) -> bool {
        let Some(pid) = Pid::from_raw(self.pid) else {
            return false;
        };
        // The handle is opened first and the record compared after: from then on the id cannot pass to another process.
        let Ok(handle) = pidfd_open(pid, PidfdFlags::empty()) else {
            return false;
        };
        self.runs() && pidfd_send_signal(&handle, signal).is_ok()
    }
}

fn boot_id() -> Option<String> {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    Some(text.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own() -> StartedProcess {
        let pid = i32::try_from(std::process::id()).expect("a process id");
        StartedProcess::of("node-1", pid).expect("this process runs")
    }

    #[test]
    fn this_process_runs_and_a_reused_id_does_not() {
        let own = own();
        assert!(own.runs());
        assert!(
            !StartedProcess {
                start_ticks: own.start_ticks + 1,
                ..own.clone()
            }
            .runs()
        );
        assert!(
            !StartedProcess {
                boot: "another".into(),
                ..own
            }
            .runs()
        );
    }

    #[test]
    fn a_signal_never_reaches_another_process_under_the_same_id() {
        let reused = StartedProcess {
            start_ticks: 1,
            ..own()
        };
        assert!(!reused.signal(Signal::KILL));
    }

    #[test]
    fn a_killed_child_does_not_run_even_before_it_is_collected() {
        let mut child = std::process::Command::new("sleep")
            .arg("600")
            .spawn()
            .expect("sleep exists");
        let started = StartedProcess::of("node-1", i32::try_from(child.id()).expect("id")).expect("runs");
        assert!(started.runs());
        assert!(started.signal(Signal::KILL));
        while started.runs() {
            std::thread::yield_now();
        }
        child.wait().expect("collected");
        assert!(!started.runs());
    }

    #[test]
    fn the_record_reads_back_and_keeps_one_entry_a_name() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let folder = Folder::at(dir.path()).expect("absolute");
        std::fs::create_dir(dir.path().join("run")).expect("created");
        assert_eq!(Processes::read(&folder).expect("absent is empty"), Processes::default());
        let mut record = Processes::default();
        record.note(StartedProcess { pid: 1, ..own() });
        record.note(own());
        record.write(&folder).expect("written");
        let read = Processes::read(&folder).expect("read");
        assert_eq!(read.all_running().count(), 1);
        assert_eq!(read.running("node-1"), Some(&own()));
        std::fs::write(folder.processes_file(), "{\"version\":99,\"processes\":[]}").expect("written");
        assert!(matches!(
            Processes::read(&folder),
            Err(ProcessesError::Malformed { .. })
        ));
    }
}
