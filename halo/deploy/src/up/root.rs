//! Runs a single program as root, either directly or through `sudo`.
//!
//! The password prompt needs a terminal that nothing else writes to, so it comes before any progress output. Later commands
//! never prompt: they fail if root access is not granted.

use std::path::Path;
use std::process::{Command, Stdio};

/// Asks for the right to run a program as root. False when it is not given.
pub(super) fn ask_for(program: &Path) -> bool {
    // `sudo --validate` asks also those who need no password for this program, but for another one.
    is_given(program)
        || Command::new("sudo")
            .arg("--validate")
            .status()
            .is_ok_and(|status| status.success())
}

/// Whether the program can be run as root without a question.
pub(super) fn is_given(program: &Path) -> bool {
    let mut probe = command(program);
    probe.arg("--version").stdin(Stdio::null());
    rustix::process::geteuid().is_root() || probe.output().is_ok_and(|output| output.status.success())
}

/// The program, to be run as root without a question.
pub(super) fn command(program: &Path) -> Command {
    if rustix::process::geteuid().is_root() {
        return Command::new(program);
    }
    let mut command = Command::new("sudo");
    command.arg("--non-interactive").arg("--").arg(program);
    command
}
