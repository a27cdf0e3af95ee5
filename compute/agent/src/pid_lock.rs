//! A lock file that one process holds, and from which other processes read the id of the process to signal.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, flock};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

/// How often to look whether a process has gone.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// Looks at a held file until its holder has written its number.
const LOOKS_MAX: u32 = 100;

/// The file that a cluster's running agent holds.
#[must_use]
pub fn agent_lock(config: &crate::config::Config) -> PathBuf {
    config.runtime().join("agent.lock")
}

/// A held file. It is let go when this value or its process ends, however that ends.
pub struct PidLock(File);

impl PidLock {
    /// Takes the file in the name of `process`; none when somebody else holds it.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn take(path: &Path, process: u32) -> io::Result<Option<Self>> {
        let mut lock = Self(open(path)?);
        match flock(&lock.0, FlockOperation::NonBlockingLockExclusive) {
            Err(rustix::io::Errno::WOULDBLOCK) => return Ok(None),
            taken => taken?,
        }
        lock.name(process)?;
        Ok(Some(lock))
    }

    /// Names another process as the one to talk to.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn name(&mut self, process: u32) -> io::Result<()> {
        self.0.set_len(0)?;
        self.0.rewind()?;
        self.0.write_all(process.to_string().as_bytes())
    }
}

/// The process that a held file names; none when nobody holds it.
///
/// # Errors
/// When the file cannot be read.
pub fn holder(path: &Path) -> io::Result<Option<Pid>> {
    if !path.exists() {
        return Ok(None);
    }
    for _ in 0..LOOKS_MAX {
        let mut file = open(path)?;
        match flock(&file, FlockOperation::NonBlockingLockShared) {
            Err(rustix::io::Errno::WOULDBLOCK) => {}
            free => return free.map(|()| None).map_err(io::Error::from),
        }
        let mut text = String::new();
        file.read_to_string(&mut text)?;
        if let Some(process) = text.parse().ok().and_then(Pid::from_raw) {
            return Ok(Some(process));
        }
        std::thread::sleep(LOOK_EVERY);
    }
    let text = format!("{} is locked by a process whose PID is unknown", path.display());
    Err(io::Error::new(io::ErrorKind::WouldBlock, text))
}

/// Asks the holder to end and waits until the file is free. True when it is.
///
/// # Errors
/// When the file cannot be read.
pub fn end_holder(path: &Path, longest: Duration) -> io::Result<bool> {
    let begun = Instant::now();
    let mut asked = None;
    while let Some(process) = holder(path)? {
        if begun.elapsed() > longest {
            return Ok(false);
        }
        if asked != Some(process) {
            let handle = pidfd_open(process, PidfdFlags::empty());
            // One that ended meanwhile needs no signal, and the next look finds the file free.
            let _ = handle.and_then(|handle| pidfd_send_signal(handle, Signal::TERM));
            asked = Some(process);
        }
        std::thread::sleep(LOOK_EVERY);
    }
    Ok(true)
}

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn one_holds_it_and_others_see_who() {
        let place = tempfile::tempdir().expect("a folder");
        let path = place.path().join("lock");
        assert_eq!(holder(&path).expect("it can be asked"), None);
        let mut child = Command::new("sleep").arg("60").spawn().expect("sleep runs");
        let lock = PidLock::take(&path, child.id()).expect("it opens").expect("it is free");
        assert!(PidLock::take(&path, 1).expect("it opens").is_none());
        let named = holder(&path)
            .expect("it can be asked")
            .map(|pid| pid.as_raw_nonzero().get() as u32);
        assert_eq!(named, Some(child.id()));
        assert!(!end_holder(&path, Duration::from_millis(50)).expect("it can be asked"));
        assert!(!child.wait().expect("it was asked to end").success());
        drop(lock);
        assert!(end_holder(&path, Duration::from_millis(50)).expect("it can be asked"));
    }
}
