//! Confines a program that parses hostile input. It runs as the server's user, who can read the cluster's secret, and the
//! server may neither change users nor create namespaces. So Landlock limits it to reading the system's programs, and
//! seccomp to computing and using its descriptors: no network, signals, tracing or changes to files.

use std::collections::BTreeMap;
use std::io;

use landlock::{
    ABI, Access, AccessFs, Ruleset, RulesetAttr, RulesetCreatedAttr, RulesetError, RulesetStatus, path_beneath_rules,
};
use nix::libc::{self, c_int, c_long};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};
use tokio::process::{Child, Command};
use tokio::runtime::Handle;

const MEMORY_BYTES_MAX: u64 = 512 << 20;
const READABLE: [&str; 9] = [
    "/usr/bin",
    "/usr/lib",
    "/usr/lib64",
    "/usr/local/bin",
    "/usr/local/lib",
    "/lib",
    "/lib64",
    "/etc/ld.so.cache",
    "/dev/urandom",
];

#[rustfmt::skip]
const ALLOWED: &[c_long] = {
    use libc::*;
    &[
        SYS_clone, SYS_clone3, SYS_execve, SYS_exit, SYS_exit_group, SYS_wait4, SYS_pidfd_open, SYS_prctl,
        SYS_futex, SYS_set_robust_list, SYS_set_tid_address, SYS_rseq, SYS_membarrier, SYS_sched_yield,
        SYS_brk, SYS_mmap, SYS_mprotect, SYS_mremap, SYS_munmap, SYS_madvise,
        SYS_rt_sigaction, SYS_rt_sigprocmask, SYS_rt_sigreturn, SYS_sigaltstack, SYS_signalfd4, SYS_restart_syscall,
        SYS_getpid, SYS_gettid, SYS_getuid, SYS_geteuid, SYS_getgid, SYS_getegid, SYS_sched_getaffinity, SYS_uname,
        SYS_clock_gettime, SYS_clock_nanosleep, SYS_nanosleep, SYS_gettimeofday, SYS_getrandom, SYS_sysinfo,
        SYS_openat, SYS_close, SYS_fstat, SYS_newfstatat, SYS_statx, SYS_lseek, SYS_dup, SYS_dup3, SYS_pipe2,
        SYS_read, SYS_readv, SYS_pread64, SYS_write, SYS_writev,
        SYS_recvmsg, SYS_recvfrom, SYS_sendmsg, SYS_shutdown, SYS_getsockname, SYS_getpeername, SYS_getsockopt,
        SYS_setsockopt, SYS_ppoll, SYS_eventfd2, SYS_epoll_create1, SYS_epoll_ctl, SYS_epoll_pwait,
    ]
};
#[cfg(target_arch = "x86_64")]
const ALLOWED_HERE: &[c_long] = &[
    libc::SYS_arch_prctl,
    libc::SYS_dup2,
    libc::SYS_epoll_wait,
    libc::SYS_poll,
];
#[cfg(not(target_arch = "x86_64"))]
const ALLOWED_HERE: &[c_long] = &[];
/// Calls that could affect other processes: the call, an argument's position, and its allowed values.
const ALLOWED_WITH: [(c_long, u8, &[c_int]); 2] = [
    (libc::SYS_prlimit64, 0, &[0]),
    (
        libc::SYS_fcntl,
        1,
        &[
            libc::F_GETFD,
            libc::F_SETFD,
            libc::F_GETFL,
            libc::F_SETFL,
            libc::F_DUPFD,
            libc::F_DUPFD_CLOEXEC,
        ],
    ),
];

/// Starts a program by its absolute path; it is killed when dropped. Blocks. Give it no input before this returns.
pub(super) fn spawn(mut command: Command, cpu_seconds: u64) -> io::Result<Child> {
    let runtime = Handle::current();
    // The restrictions are permanent for a thread and inherited by its children, so a short-lived thread takes them.
    let thread = std::thread::Builder::new().spawn(move || {
        let _runtime = runtime.enter();
        if restrict_files().map_err(io::Error::other)? == RulesetStatus::NotEnforced {
            return Err(io::Error::other("its kernel does not have Landlock enabled"));
        }
        seccompiler::apply_filter(&call_filter().map_err(io::Error::other)?).map_err(io::Error::other)?;
        command.env_clear().kill_on_drop(true).spawn()
    })?;
    let child = thread.join().map_err(|_| io::Error::other("the sandbox panicked"))??;
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let pid = pid.ok_or_else(|| io::Error::other("the child has no process id"))?;
    for (resource, limit) in [
        (Resource::Data, MEMORY_BYTES_MAX),
        (Resource::Cpu, cpu_seconds),
        (Resource::Core, 0),
    ] {
        let (current, maximum) = (Some(limit), Some(limit));
        prlimit(Some(pid), resource, Rlimit { current, maximum })?;
    }
    Ok(child)
}

fn restrict_files() -> Result<RulesetStatus, RulesetError> {
    let rules = Ruleset::default()
        .handle_access(AccessFs::from_all(ABI::V3))?
        .create()?;
    let rules = rules.add_rules(path_beneath_rules(READABLE, AccessFs::from_read(ABI::V3)))?;
    Ok(rules.restrict_self()?.ruleset)
}

fn call_filter() -> Result<BpfProgram, BackendError> {
    let always = ALLOWED.iter().chain(ALLOWED_HERE);
    let mut rules: BTreeMap<_, _> = always.map(|call| (*call, Vec::new())).collect();
    for (call, position, values) in ALLOWED_WITH {
        for value in values {
            let value = value.cast_unsigned().into();
            let equal = SeccompCondition::new(position, SeccompCmpArgLen::Dword, SeccompCmpOp::Eq, value)?;
            rules.entry(call).or_default().push(SeccompRule::new(vec![equal])?);
        }
    }
    // With ENOSYS, libraries fall back from newer calls to older ones.
    let refuse = SeccompAction::Errno(libc::ENOSYS.cast_unsigned());
    SeccompFilter::new(rules, refuse, SeccompAction::Allow, std::env::consts::ARCH.try_into()?)?.try_into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_confined_program_reaches_no_file_socket_or_process() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let (path, port) = (file.path().display(), listener.local_addr().unwrap().port());
        for (script, allowed) in [
            ("exec cat /usr/bin/true".to_owned(), true),
            (format!("exec cat {path}"), false),
            (format!("echo > {path}"), false),
            (format!("exec chmod 644 {path}"), false),
            (format!("echo > /dev/tcp/127.0.0.1/{port}"), false),
            (format!("kill -0 {}", std::process::id()), false),
        ] {
            let shell = || {
                let mut shell = Command::new("/usr/bin/bash");
                let script = format!("PATH=/usr/bin; {script}");
                shell
                    .args(["--norc", "-c", &script])
                    .stdout(std::process::Stdio::piped());
                shell
            };
            assert!(shell().output().await.unwrap().status.success(), "{script}");
            let confined = spawn(shell(), 10).unwrap().wait_with_output().await.unwrap();
            assert_eq!(confined.status.success(), allowed, "{script}");
        }
    }
}
