//! Chooses the user of a private libvirtd's QEMU.
//!
//! The choice is made at libvirtd's first start and kept in its `qemu.conf`, because running VMs, their files and the sockets
//! of their volumes belong to that user. Releases up to 0.3 always wrote root there.

use std::fs;
use std::io;
use std::path::Path;
use std::process::Command;

use super::Own;
use crate::data_folder::{DataFolder, replace, there};

/// The user and group that libvirt's packages create on Debian and Ubuntu.
const UNPRIVILEGED: &str = "libvirt-qemu";
/// This version opens the console's log for QEMU, which cannot create it. No older one was tested.
const LIBVIRT_MIN: u32 = 9;
const KVM: &str = "/dev/kvm";

/// Writes `qemu.conf`.
pub(super) fn configure(own: &Own) -> io::Result<()> {
    let earlier = there(fs::read_to_string(own.settings()))?;
    let user = choose(earlier.as_deref(), || can_drop_root(own));
    if earlier.is_none() && user == UNPRIVILEGED {
        // They may have been cached for another libvirtd.
        let images = DataFolder::open(&own.data)?.images();
        if !succeeds(Command::new("chgrp").args(["-RH", "--", user]).arg(images)) {
            return Err(io::Error::other("cannot give the cached images to QEMU's group"));
        }
    }
    replace(&own.settings(), settings(user).as_bytes(), 0o600)
}

fn choose(earlier: Option<&str>, can_drop_root: impl FnOnce() -> bool) -> &'static str {
    let line = format!("user = \"{UNPRIVILEGED}\"");
    if earlier.map_or_else(can_drop_root, |text| text.lines().any(|found| found == line)) {
        UNPRIVILEGED
    } else {
        "root"
    }
}

/// QEMU has a mount namespace and a seccomp filter of its own. Consoles are written by QEMU itself.
fn settings(user: &str) -> String {
    format!("user = \"{user}\"\ngroup = \"{user}\"\nsecurity_driver = \"none\"\nstdio_handler = \"file\"\n")
}

/// In a container, `/dev/kvm` often belongs to root or to a group of the computer around it.
fn can_drop_root(own: &Own) -> bool {
    let (version, kvm) = (Command::new("libvirtd").arg("--version").output(), Path::new(KVM));
    version.is_ok_and(|output| is_new_enough(&String::from_utf8_lossy(&output.stdout)))
        && may("-x", &own.data)
        && may("-x", &own.runtime)
        && (!kvm.exists() || (may("-r", kvm) && may("-w", kvm)))
}

fn is_new_enough(version: &str) -> bool {
    let major = version
        .rsplit(' ')
        .next()
        .and_then(|number| number.split('.').next()?.parse::<u32>().ok());
    major.is_some_and(|major| major >= LIBVIRT_MIN)
}

/// False also if the user or its group does not exist.
fn may(access: &str, path: &Path) -> bool {
    succeeds(
        Command::new("setpriv")
            .args(["--reuid", UNPRIVILEGED, "--regid", UNPRIVILEGED, "--init-groups"])
            .args(["--", "test", access])
            .arg(path),
    )
}

fn succeeds(command: &mut Command) -> bool {
    command.status().is_ok_and(|status| status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sec_1_a_new_libvirtd_runs_qemu_as_root_only_if_it_must() {
        assert_eq!(choose(None, || true), UNPRIVILEGED);
        assert_eq!(choose(None, || false), "root");
    }

    #[test]
    fn qemus_user_never_changes_under_its_vms() {
        assert_eq!(choose(Some(&settings("root")), || true), "root");
        assert_eq!(choose(Some(&settings(UNPRIVILEGED)), || false), UNPRIVILEGED);
    }

    #[test]
    fn libvirts_version_is_compared_as_a_number() {
        let found =
            ["", "8.10.0", "9.0.0", "11.3.0"].map(|number| is_new_enough(&format!("libvirtd (libvirt) {number}\n")));
        assert_eq!(found, [false, false, true, true]);
    }
}
