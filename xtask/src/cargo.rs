//! Runs cargo and other programs in the tree.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context, bail};

/// The top of the tree. Cargo says where it is at each start: a target folder may be shared by several checkouts, and this
/// program have been compiled in another one.
pub fn root() -> PathBuf {
    let here = std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    let here = PathBuf::from(here);
    here.parent().expect("xtask is a folder of the tree").to_owned()
}

/// A cargo command at the top of the tree.
pub fn cargo(words: &[&str]) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(words).current_dir(root());
    // Cargo tells this program its own name and version. A build script that looks at them would run anew,
    // and all that depends on it would be compiled again whenever a build is begun by hand in between.
    for (name, _) in std::env::vars_os() {
        let told = name.to_string_lossy();
        if told.starts_with("CARGO_PKG_") || told.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    command
}

/// The same command, ended after so many seconds with the exit code [`TIMED_OUT`].
pub fn within(seconds: u32, command: &Command) -> Command {
    let mut limited = Command::new("timeout");
    limited
        .args(["--foreground", &seconds.to_string()])
        .arg(command.get_program())
        .args(command.get_args());
    limited.current_dir(root());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => limited.env(name, value),
            None => limited.env_remove(name),
        };
    }
    limited
}

/// The exit code of a command that [`within`] has ended.
pub const TIMED_OUT: i32 = 124;

/// Fails unless a subcommand of cargo is installed.
pub fn need_subcommand(name: &str) -> anyhow::Result<()> {
    let found = cargo(&[name, "--version"])
        .output()
        .is_ok_and(|done| done.status.success());
    anyhow::ensure!(found, "cargo-{name} is missing; ./dev test installs it");
    Ok(())
}

/// Runs a step, says how long it took, and fails when it does.
pub fn step(name: &str, command: &mut Command) -> anyhow::Result<()> {
    eprintln!("== {name}");
    let begun = Instant::now();
    let status = command
        .status()
        .with_context(|| format!("cannot run {:?}", command.get_program()))?;
    if !status.success() {
        bail!("{name} failed ({status})");
    }
    eprintln!("== {name}: {:.0} s", begun.elapsed().as_secs_f64());
    Ok(())
}

/// Runs a program and returns what it printed.
pub fn output(command: &mut Command) -> anyhow::Result<String> {
    let done = command.stderr(Stdio::inherit()).output();
    let done = done.with_context(|| format!("cannot run {:?}", command.get_program()))?;
    if !done.status.success() {
        bail!("{:?} failed ({})", command.get_program(), done.status);
    }
    Ok(String::from_utf8_lossy(&done.stdout).into_owned())
}

/// Whether a program can be started.
pub fn has(program: impl AsRef<OsStr>, word: &str) -> bool {
    let quiet = Command::new(program)
        .arg(word)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    quiet.is_ok_and(|status| status.success())
}

/// How programs are built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// As the unit tests are: quick to build.
    Debug,
    /// As users get them.
    Release,
}

/// Builds `halo`, `ring-builder` and, where libvirt-dev is installed, `halo-agent`; returns the path of `halo`.
///
/// # Errors
/// When the build fails.
pub fn build_programs(profile: Profile) -> anyhow::Result<PathBuf> {
    let libvirt = Command::new("pkg-config").args(["--exists", "libvirt"]).status();
    let agent = libvirt.is_ok_and(|status| status.success()).then_some("halo-agent");
    let programs: Vec<_> = ["halo", "ring-builder"].into_iter().chain(agent).collect();
    Ok(build(profile, &programs)?.join("halo"))
}

/// Builds programs of the workspace and returns their folder.
///
/// # Errors
/// When the build fails.
pub fn build(profile: Profile, programs: &[&str]) -> anyhow::Result<PathBuf> {
    let mut command = cargo(&["build", "--locked", "--workspace"]);
    let folder = match profile {
        Profile::Debug => {
            // The features that the unit tests turn on, or these crates and all that use them would be compiled twice.
            command.arg("--all-features");
            "debug"
        }
        Profile::Release => {
            command.arg("--release");
            "release"
        }
    };
    step(
        "build",
        command.args(programs.iter().flat_map(|program| ["--bin", program])),
    )?;
    Ok(target().join(folder))
}

/// Where cargo puts what it builds.
pub fn target() -> PathBuf {
    let elsewhere = std::env::var_os("CARGO_TARGET_DIR");
    root().join(elsewhere.map_or_else(|| PathBuf::from("target"), PathBuf::from))
}

/// `cargo xtask fix`.
pub fn fix() -> anyhow::Result<()> {
    let clippy = [
        "clippy",
        "--workspace",
        "--all-targets",
        "--fix",
        "--allow-dirty",
        "--allow-staged",
    ];
    step("clippy --fix", &mut cargo(&clippy))?;
    step("fmt", &mut cargo(&["fmt", "--all"]))
}

/// `cargo xtask up`.
pub fn up(options: &[String]) -> anyhow::Result<()> {
    let halo = build_programs(Profile::Debug)?;
    step("up", Command::new(halo).arg("up").args(options))
}
