//! The parent process of a private libvirtd: it sets up the mounts, and reaps QEMU processes that exit.
//!
//! QEMU detaches from libvirtd. Unless an exited QEMU is reaped promptly, libvirt waits for it: two seconds on a typical system,
//! and more than a minute in a container without an init. So this process keeps running as long as any VM that started under it,
//! even after libvirtd has exited.

use std::collections::HashSet;
use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::process::Command;

use clock::{Rng, SystemRng};
use rustix::fs::Mode;
use rustix::io::Errno;
use rustix::mount::mount_bind;
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, setsid, umask, wait};
use uuid::Uuid;

use super::{Own, qemu_user};
use crate::data_folder::{replace, there};
use crate::pid_lock::PidLock;

/// Only root talks to it.
const LIBVIRTD_CONF: &str = "auth_unix_ro = \"none\"\nauth_unix_rw = \"none\"\n\
                             unix_sock_ro_perms = \"0700\"\nunix_sock_rw_perms = \"0700\"\nlog_level = 4\n";

/// Runs libvirtd with the folders of an agent, until it and its machines have ended. The caller has given this process mounts of its own.
///
/// # Errors
/// When libvirtd cannot be started.
pub fn supervise(data: &Path, runtime: &Path) -> io::Result<()> {
    let own = Own {
        data: data.to_owned(),
        runtime: runtime.to_owned(),
    };
    let Some(mut lock) = PidLock::take(&own.lock(), std::process::id())? else {
        return Ok(());
    };
    // The agent's terminal and its end are not libvirtd's.
    setsid()?;
    set_child_subreaper(Some(getpid()))?;
    // QEMU's user must pass through libvirt's folders, whatever mask the agent was started with.
    umask(Mode::WGRP | Mode::WOTH);
    for name in ["etc", "lib", "cache", "log"] {
        make(&own.place(name))?;
    }
    make(&runtime.join("libvirt"))?;
    forget_ended(&runtime.join("libvirt/qemu"))?;
    kill_probes(&own.place("lib").join("qemu"))?;
    qemu_user::configure(&own)?;
    // libvirt does not migrate between hosts with one UUID, which containers and cheap boards have.
    let settings = format!("{LIBVIRTD_CONF}host_uuid = \"{}\"\n", Uuid::from_u128(SystemRng.u128()));
    replace(&own.place("etc").join("libvirtd.conf"), settings.as_bytes(), 0o600)?;
    for (source, target) in [
        (own.place("etc"), "/etc/libvirt"),
        (own.place("lib"), "/var/lib/libvirt"),
        (own.place("cache"), "/var/cache/libvirt"),
        (own.place("log"), "/var/log/libvirt"),
        (runtime.join("libvirt"), "/run/libvirt"),
    ] {
        fs::create_dir_all(target)?;
        mount_bind(&source, target)?;
    }
    // libvirtd would outlive this process, and then nobody would end it.
    let libvirtd = Command::new("setpriv")
        .args(["--pdeathsig", "TERM", "--", "libvirtd"])
        .args(["--config", "/etc/libvirt/libvirtd.conf"])
        .args(["--pid-file", "/run/libvirt/libvirtd.pid"])
        .spawn()
        .map_err(|error| io::Error::new(error.kind(), format!("libvirtd cannot be started: {error}")))?;
    lock.name(libvirtd.id())?;
    collect(i32::try_from(libvirtd.id()).unwrap_or_default(), lock)
}

/// Removes what an earlier libvirtd noted about machines that have ended without it. It would end whatever process has such
/// a machine's number by now: after a container was started again, where its /run stays, that may be anybody's.
fn forget_ended(notes: &Path) -> io::Result<()> {
    for note in there(fs::read_dir(notes))?.into_iter().flatten() {
        let note = note?.path();
        // What is no note of a machine, or cannot be read, is libvirt's own matter.
        let process = fs::read_to_string(&note).ok().and_then(|text| process_in(&text));
        if let (Some(process), Some(name)) = (process, note.file_stem()) {
            // QEMU is started with the domain's name. A process that is gone has no command.
            let command = fs::read(format!("/proc/{process}/cmdline")).unwrap_or_default();
            if !String::from_utf8_lossy(&command).contains(&*name.to_string_lossy()) {
                fs::remove_file(&note)?;
            }
        }
    }
    Ok(())
}

/// The process of a machine that ran: `<domstatus state='running' reason='booted' pid='4242'>`.
fn process_in(note: &str) -> Option<u32> {
    let (_, status) = note.split_once("<domstatus ")?;
    let (status, _) = status.split_once('>')?;
    let (_, number) = status.split_once("pid='")?;
    number.split_once('\'')?.0.parse().ok()
}

/// libvirtd reads QEMU's capabilities from a QEMU that it starts in a folder `qmp-RANDOM`. If libvirtd dies meanwhile, that QEMU
/// runs forever.
fn kill_probes(folders: &Path) -> io::Result<()> {
    let mut pid_files = HashSet::new();
    for folder in there(fs::read_dir(folders))?.into_iter().flatten() {
        let folder = folder?;
        let name = folder.file_name().to_string_lossy().into_owned();
        // The folder is removed first, so that a probe which is still starting fails. QEMU's user can put anything here.
        if name.starts_with("qmp-") && fs::remove_dir_all(folder.path()).is_ok() {
            pid_files.insert(format!("/var/lib/libvirt/qemu/{name}/qmp.pid"));
        }
    }
    if pid_files.is_empty() {
        return Ok(());
    }
    for process in fs::read_dir("/proc")?.flatten() {
        let command = fs::read(process.path().join("cmdline")).unwrap_or_default();
        let command = String::from_utf8_lossy(&command);
        let pid_file = command.split('\0').skip_while(|word| *word != "-pidfile").nth(1);
        let pid = process.file_name().to_string_lossy().parse().ok();
        if pid_file.is_some_and(|file| pid_files.contains(file))
            && let Some(pid) = pid.and_then(Pid::from_raw)
        {
            // It may have exited meanwhile.
            let _ = kill_process(pid, Signal::KILL);
        }
    }
    Ok(())
}

/// Collects every process that ends: libvirtd, which frees the lock, and then its machines, which go on without it.
fn collect(libvirtd: i32, lock: PidLock) -> io::Result<()> {
    let mut lock = Some(lock);
    loop {
        match wait(WaitOptions::empty()) {
            Ok(Some((process, _))) if process.as_raw_nonzero().get() == libvirtd => drop(lock.take()),
            Ok(_) | Err(Errno::INTR) => {}
            Err(Errno::CHILD) => return Ok(()),
            Err(error) => return Err(error.into()),
        }
    }
}

/// QEMU's user passes through, also where it is not root.
fn make(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o711).create(path)
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::process::{Child, Stdio};

    use super::*;

    /// A process with these arguments that exits with 0 once its input is closed.
    fn waiting(arguments: &[&str]) -> Child {
        let mut child = Command::new("sh")
            .args(["-c", "echo here; read line; true"])
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("sh runs");
        // The kernel shows the arguments only some time after the start.
        let output = child.stdout.as_mut().expect("it is piped");
        output.read_exact(&mut [0; 5]).expect("it says that it runs");
        child
    }

    #[test]
    fn only_the_probes_of_this_libvirtd_are_killed() {
        let place = tempfile::tempdir().expect("a folder");
        let [own, other] = ["own", "other"].map(|whose| format!("qmp-{whose}{}", std::process::id()));
        let mut probes =
            [&own, &other].map(|name| waiting(&["qemu", "-pidfile", &format!("/var/lib/libvirt/qemu/{name}/qmp.pid")]));
        let folders = [own.as_str(), "domain-1"].map(|name| place.path().join(name));
        folders.iter().try_for_each(fs::create_dir).expect("they are made");
        fs::write(place.path().join("qmp-file"), "").expect("it is written");
        kill_probes(place.path()).expect("it can be read");
        assert_eq!(folders.map(|folder| folder.exists()), [false, true]);
        let codes = probes.each_mut().map(|probe| probe.wait().expect("it ends").code());
        assert_eq!(codes, [None, Some(0)]);
    }

    #[test]
    fn only_machines_that_run_stay_noted() {
        let place = tempfile::tempdir().expect("a folder");
        let note = |name: &str, process: u32| {
            let path = place.path().join(name).with_extension("xml");
            let text =
                format!("<!-- > -->\n<domstatus state='running' reason='booted' pid='{process}'>\n<vcpu pid='1'/>");
            fs::write(&path, text).expect("it is written");
            path
        };
        let mut machine = waiting(&["halo-c-1"]);
        let runs = note("halo-c-1", machine.id());
        let somebody = note("halo-c-2", std::process::id());
        let nobody = note("halo-c-3", u32::MAX);
        forget_ended(place.path()).expect("it can be read");
        assert_eq!([runs, somebody, nobody].map(|path| path.exists()), [true, false, false]);
        drop(machine.stdin.take());
        machine.wait().expect("it ends");
        forget_ended(&place.path().join("none")).expect("there is none before the first start");
    }
}
