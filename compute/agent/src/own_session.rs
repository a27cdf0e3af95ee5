//! Starts programs in a session of their own, so that they keep running when the terminal is closed.

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, test_kill_process_group};

/// How long a program may take to leave its caller's session.
const LEAVE_MAX: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(2);

/// Starts a program in a session of its own; what it says goes to this process's standard error. Blocks until it has left this
/// session: before that, the end of this process could end it too.
///
/// # Errors
/// When it cannot be started.
pub fn start(program: &Path, words: &[&OsStr]) -> io::Result<Child> {
    let mut child = Command::new("setsid")
        .arg(program)
        .args(words)
        .stdin(Stdio::null())
        .stdout(io::stderr())
        .spawn()
        .map_err(|error| io::Error::new(error.kind(), format!("setsid cannot be started: {error}")))?;
    let number = Pid::from_child(&child);
    let begun = Instant::now();
    // A new session has a new process group. rustix's getsid panics when the old session began outside this PID namespace.
    while test_kill_process_group(number).is_err() {
        if begun.elapsed() > LEAVE_MAX {
            child.kill()?;
            return Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "the process did not detach from this session",
            ));
        }
        std::thread::sleep(LOOK_EVERY);
    }
    Ok(child)
}

#[cfg(test)]
mod tests {
    use rustix::process::getsid;

    use super::*;

    #[test]
    fn the_program_leads_a_session_of_its_own() {
        let mut child = start(Path::new("sleep"), &[OsStr::new("60")]).expect("sleep runs");
        let number = Pid::from_child(&child);
        assert_eq!(getsid(Some(number)), Ok(number));
        child.kill().expect("it runs");
        child.wait().expect("collected");
    }
}
