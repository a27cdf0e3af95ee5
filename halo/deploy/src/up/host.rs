//! Makes this computer a VM host of the cluster, by running an agent in addition to the cluster's processes.
//!
//! ```text
//! DIR/agent/    agent.toml, key (0600), key.data (names the folder of the VMs), halo-agent.log,
//!               restart (empty; exists until the agent runs with its changed settings)
//! ```
//! The cluster runs as the calling user, and only the agent needs root. Knows: the agent's folder, key and commands.
//! Must not know: libvirt, or what a VM is.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clock::Rng;
use compute_protocol::join::URLS_MAX;
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::admin_documents::{DoneLine, HostView, NewHost};
use halo_cli::secret::{Secret, SecretError, write_private};
use http::StatusCode;
use sha2::{Digest, Sha256};
use toml_edit::{Array, DocumentMut, value};

use super::cluster::Cluster;
use super::create::{CreateError, make_folder};
use super::folder::Folder;
use super::processes::{Processes, ProcessesError, StartedProcess};
use super::public_network;
use super::root;
use super::settings_file;
use super::start::tail_of;

/// What the agent is called among the processes of the folder.
pub const AGENT_NAME: &str = "agent";
/// The agent's program.
const PROGRAM: &str = "halo-agent";
/// Its settings before anything is known.
const NEW_SETTINGS: &str = "# Written by halo up. Settings that you add are preserved.\ncluster = \"\"\n";
/// Bytes of the key that the agent shows.
const KEY_BYTES: usize = 32;
/// How long the agent may take until it has asked for work: libvirt looks at QEMU first.
const ANSWER_MAX: Duration = Duration::from_secs(60);
/// How long a cluster that has just started may be unable to say anything about hosts.
const SETTLE_MAX: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(200);

/// The programs that machines need, and the Debian packages that have them.
fn needed() -> impl Iterator<Item = (&'static str, &'static str)> {
    let for_vms = [
        ("libvirtd", "libvirt-daemon-system"),
        ("qemu-system-x86_64", "qemu-system-x86"),
        ("qemu-img", "qemu-utils"),
    ];
    for_vms.into_iter().chain(datapath::PROGRAMS)
}

/// Why this machine does not run machines. The cluster serves all the same.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// Install them.
    #[error("{0} missing; install with: sudo apt-get install {1}")]
    Missing(String, String),
    /// Install or build it.
    #[error(
        "{PROGRAM} was not found next to halo or in PATH; install the package halo-compute, or build it with ./dev up \
         --compute"
    )]
    NoAgent,
    /// The user has no right to, or did not want to.
    #[error("the agent needs root, and sudo failed")]
    NoRoot,
    /// A file of the folder.
    #[error(transparent)]
    Folder(#[from] CreateError),
    /// A secret of the folder.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// The record of processes.
    #[error(transparent)]
    Processes(#[from] ProcessesError),
    /// The agent cannot be started at all.
    #[error("cannot start {PROGRAM}")]
    Spawn(#[source] std::io::Error),
    /// The cluster does not take the host.
    #[error("cannot register this host with the cluster")]
    Refused(#[from] AdminError),
    /// It ended by itself.
    #[error("{PROGRAM} exited; the end of its log ({}):\n{tail}", log.display())]
    Ended { log: PathBuf, tail: String },
    /// It runs, and asks for nothing.
    #[error("{PROGRAM} has not polled the cluster after {} s; its log is {}", ANSWER_MAX.as_secs(), log.display())]
    Silent { log: PathBuf },
}

/// Where root would look for programs: daemons lie in folders that a user's PATH may lack.
#[must_use]
pub fn program_folders() -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let system = ["/usr/sbin", "/sbin", "/usr/local/sbin"].map(PathBuf::from);
    std::env::split_paths(&path).chain(system).collect()
}

/// The programs that are in none of these folders, with their packages.
#[must_use]
pub fn missing(folders: &[PathBuf]) -> Vec<(&'static str, &'static str)> {
    let lacks = |name: &str| find(name, folders).is_none();
    needed().filter(|(name, _)| lacks(name)).collect()
}

pub(crate) fn find(name: &str, folders: &[PathBuf]) -> Option<PathBuf> {
    let mut files = folders.iter().map(|folder| folder.join(name));
    files.find(|file| file.is_file())
}

/// Refuses a machine without the programs, and says how to install them.
fn check_programs(folders: &[PathBuf]) -> Result<(), HostError> {
    let missing = missing(folders);
    if missing.is_empty() {
        return Ok(());
    }
    let (programs, packages): (Vec<_>, Vec<_>) = missing.into_iter().unzip();
    Err(HostError::Missing(programs.join(", "), packages.join(" ")))
}

/// Asks for the root that [`start`] needs, unless the agent runs.
///
/// # Errors
/// When the agent cannot be started.
pub fn ask_to_start(folder: &Folder) -> Result<(), HostError> {
    check_programs(&program_folders())?;
    if Processes::read(folder)?.running(AGENT_NAME).is_some() && !restart_mark(folder).exists() {
        return Ok(());
    }
    ask_root()
}

/// Asks for the root that [`stop`] needs, unless no agent was ever started.
///
/// # Errors
/// When the agent cannot be started.
pub fn ask_to_stop(folder: &Folder) -> Result<(), HostError> {
    if settings(folder).exists() { ask_root() } else { Ok(()) }
}

fn ask_root() -> Result<(), HostError> {
    let program = agent_program().ok_or(HostError::NoAgent)?;
    if root::ask_for(&program) {
        Ok(())
    } else {
        Err(HostError::NoRoot)
    }
}

/// Starts the agent unless it runs, and waits until it has asked the cluster for work. See [`ask_to_start`].
/// Returns a warning if VMs run without the network `public`.
///
/// # Errors
/// [`HostError`]; nothing of the cluster is touched then.
pub async fn start(cluster: &Cluster, rng: &dyn Rng, say: &dyn Fn(String)) -> Result<Option<String>, HostError> {
    let program = agent_program().ok_or(HostError::NoAgent)?;
    let client = cluster.compute_admin_client()?;
    let folder = cluster.folder.process(AGENT_NAME);
    make_folder(&folder)?;
    let key = key(&folder.join("key"), rng)?;
    let settings = settings(&cluster.folder);
    let mut agent: DocumentMut = if settings.exists() {
        settings_file::read(&settings)?
    } else {
        NEW_SETTINGS.parse().expect("it is TOML")
    };
    let name = kept_name(&agent).unwrap_or_else(host_name);
    let before = agent.to_string();
    configure(&mut agent, cluster, &name);
    let public = public_network::ensure(cluster, &client, &mut agent).await;
    let mark = restart_mark(&cluster.folder);
    if agent.to_string() != before {
        write_private(&mark, b"")?;
        write_private(&settings, agent.to_string().as_bytes())?;
    }
    let host = NewHost {
        name: name.clone(),
        key_sha256: hex::encode(Sha256::digest(key.reveal())),
    };
    patiently(|| client.post::<DoneLine>("/v1/compute/hosts", &host)).await?;

    let log = folder.join("halo-agent.log");
    let mut record = Processes::read(&cluster.folder)?;
    let runs = record.running(AGENT_NAME).is_some();
    if runs && mark.exists() && !root::is_given(&program) {
        return Ok(Some(
            "the agent needs root to load its new settings; run this command again".to_owned(),
        ));
    }
    if !runs || mark.exists() {
        let Some(started) = run(&program, &settings, &log, runs).await? else {
            let tail = tail_of(&log);
            return Err(HostError::Ended { log, tail });
        };
        record.note(started);
        record.write(&cluster.folder)?;
        // A mark that stays only costs another restart.
        let _ = std::fs::remove_file(&mark);
    }
    say("waiting for the VM agent".to_owned());
    wait_alive(&client, &record, &name, log).await?;
    Ok(public
        .err()
        .map(|error| format!("warning: floating IPs do not work: {error:#}")))
}

/// Starts the agent, which leaves this terminal by itself: `sudo` would stay in between. None when it has ended already.
async fn run(program: &Path, settings: &Path, log: &Path, replace: bool) -> Result<Option<StartedProcess>, HostError> {
    let log = File::options().create(true).append(true).open(log);
    let mut command = as_root(program, settings, "run");
    command
        .arg("--detach")
        .args(replace.then_some("--replace"))
        .stdout(Stdio::piped())
        .stderr(log.map_err(HostError::Spawn)?);
    let started = tokio::process::Command::from(command)
        .spawn()
        .map_err(HostError::Spawn)?;
    let told = started.wait_with_output().await.map_err(HostError::Spawn)?;
    let pid = String::from_utf8_lossy(&told.stdout).trim().parse().ok();
    Ok(pid.and_then(|pid| StartedProcess::of(AGENT_NAME, pid)))
}

/// Asks until the cluster can answer: it serves already while its nodes still note which release they run.
pub(super) async fn patiently<T, F>(ask: impl Fn() -> F) -> Result<T, AdminError>
where
    F: Future<Output = Result<T, AdminError>>,
{
    let begun = Instant::now();
    loop {
        match ask().await {
            Err(AdminError::Refused {
                status: StatusCode::SERVICE_UNAVAILABLE,
                ..
            }) if begun.elapsed() < SETTLE_MAX => tokio::time::sleep(POLL).await,
            answered => return answered,
        }
    }
}

async fn wait_alive(client: &AdminClient, record: &Processes, name: &str, log: PathBuf) -> Result<(), HostError> {
    let begun = Instant::now();
    loop {
        let hosts: Vec<HostView> = patiently(|| client.get("/v1/compute/hosts")).await?;
        if hosts.iter().any(|host| host.name == name && host.alive) {
            return Ok(());
        }
        if record.running(AGENT_NAME).is_none() {
            let tail = tail_of(&log);
            return Err(HostError::Ended { log, tail });
        }
        if begun.elapsed() > ANSWER_MAX {
            return Err(HostError::Silent { log });
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Ends the agent and all machines, while the cluster still answers; the next start brings back what ran. False when it
/// did not do so. See [`ask_to_stop`].
///
/// # Errors
/// When it cannot be asked at all.
pub fn stop(cluster: &Cluster) -> Result<bool, HostError> {
    let settings = settings(&cluster.folder);
    if !settings.exists() {
        return Ok(true);
    }
    let program = agent_program().ok_or(HostError::NoAgent)?;
    let status = as_root(&program, &settings, "stop")
        .status()
        .map_err(HostError::Spawn)?;
    let mut record = Processes::read(&cluster.folder)?;
    if status.success() {
        record.forget(AGENT_NAME);
        record.write(&cluster.folder)?;
    }
    Ok(status.success())
}

/// The agent lies beside this program, as both are built, or in PATH.
fn agent_program() -> Option<PathBuf> {
    let own = std::env::current_exe().ok()?;
    let beside = own.parent()?.join(PROGRAM);
    if beside.is_file() {
        Some(beside)
    } else {
        find(PROGRAM, &program_folders())
    }
}

fn settings(folder: &Folder) -> PathBuf {
    folder.process(AGENT_NAME).join("agent.toml")
}

fn restart_mark(folder: &Folder) -> PathBuf {
    folder.process(AGENT_NAME).join("restart")
}

fn as_root(program: &Path, settings: &Path, word: &str) -> Command {
    let mut command = root::command(program);
    command.arg(word).arg("--config").arg(settings).stdin(Stdio::null());
    super::fixed_credentials::hide_from(&mut command);
    command
}

/// The host's key: drawn once, kept in its file.
fn key(path: &Path, rng: &dyn Rng) -> Result<Secret, SecretError> {
    if path.exists() {
        return Secret::read(path);
    }
    let key = Secret::draw(rng, KEY_BYTES);
    write_private(path, key.reveal().as_bytes())?;
    Ok(key)
}

/// Sets what follows from the cluster; how many processors machines get, say, is the user's.
fn configure(agent: &mut DocumentMut, cluster: &Cluster, name: &str) {
    let path = |path: PathBuf| value(path.display().to_string());
    agent["cluster"] = value(&cluster.plan.id);
    agent["host"] = value(name);
    agent["compute"] = value(cluster.plan.agent_endpoints().iter().take(URLS_MAX).collect::<Array>());
    agent["key_file"] = path(cluster.folder.process(AGENT_NAME).join("key"));
    if cluster.plan.tls {
        agent["ca_file"] = path(cluster.folder.certificate());
    }
}

/// The name under which the cluster knows this machine already. Its machines belong to that name, whatever the system is
/// called by now.
fn kept_name(agent: &DocumentMut) -> Option<String> {
    Some(agent.get("host")?.as_str()?.to_owned())
}

/// This machine's name, as far as it is one for a host.
fn host_name() -> String {
    let system = rustix::system::uname();
    let name = system.nodename().to_string_lossy();
    let good = |letter: char| letter.is_ascii_alphanumeric() || letter == '-' || letter == '_';
    let name: String = name
        .chars()
        .map(|letter| if good(letter) { letter } else { '-' })
        .take(compute::HOST_NAME_BYTES_MAX)
        .collect();
    if name.starts_with(|letter: char| letter.is_ascii_alphanumeric()) {
        name
    } else {
        "localhost".to_owned()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;
    use crate::up::folder::Folder;
    use crate::up::plan::{FromBase, Layout, Shape, plan};

    #[test]
    fn a_host_keeps_the_name_that_its_machines_know_and_its_users_settings() {
        let place = tempfile::tempdir().expect("a temporary folder");
        let layout = Layout {
            nodes: 1,
            devices_per_node: 1,
            shape: Shape::Separate,
            tls: false,
            region: "r".into(),
        };
        let cluster = Cluster {
            folder: Folder::at(place.path()).expect("absolute"),
            plan: plan("id".into(), &layout, &mut FromBase(9000)).expect("ports"),
        };
        let mut agent: DocumentMut = NEW_SETTINGS.parse().expect("TOML");
        assert_eq!(kept_name(&agent), None);
        configure(&mut agent, &cluster, "before-the-rename");
        let added = "vcpus = 2 # The others are mine.\n";
        let mut agent: DocumentMut = format!("{agent}{added}").parse().expect("TOML");
        assert_eq!(kept_name(&agent).as_deref(), Some("before-the-rename"));
        let before = agent.to_string();
        configure(&mut agent, &cluster, "before-the-rename");
        assert_eq!(agent.to_string(), before);
        assert!(before.starts_with('#') && before.ends_with(added), "{before}");
    }

    #[test]
    fn a_machine_without_the_programs_is_told_what_to_install() {
        let place = tempfile::tempdir().expect("a temporary folder");
        let folders = ["bin", "sbin"].map(|name| place.path().join(name));
        for folder in &folders {
            std::fs::create_dir(folder).expect("made");
        }
        let said = |folders: &[PathBuf]| check_programs(folders).map_err(|error| error.to_string());
        for (name, _) in needed() {
            std::fs::write(folders[1].join(name), "").expect("written");
        }
        assert_eq!(said(&folders), Ok(()));
        for name in ["libvirtd", "qemu-img"] {
            std::fs::remove_file(folders[1].join(name)).expect("removed");
        }
        let sentence =
            "libvirtd, qemu-img missing; install with: sudo apt-get install libvirt-daemon-system qemu-utils";
        assert_eq!(said(&folders), Err(sentence.to_owned()));
    }

    #[test]
    fn dev_installs_what_machines_need() {
        let dev = include_str!("../../../../dev");
        let packages = dev.lines().find_map(|line| line.strip_prefix("machine_packages=\""));
        let packages: Vec<&str> = packages.expect("a list").trim_end_matches('"').split(' ').collect();
        for (program, package) in needed() {
            assert!(packages.contains(&package), "{program}: {packages:?}");
        }
    }

    #[tokio::test]
    async fn a_cluster_that_settles_is_asked_again_and_a_no_is_taken() {
        for (status, expected) in [(StatusCode::SERVICE_UNAVAILABLE, 2), (StatusCode::BAD_REQUEST, 1)] {
            let asked = AtomicU32::new(0);
            let ask = || async {
                match asked.fetch_add(1, Ordering::Relaxed) {
                    0 => Err(AdminError::Refused {
                        status,
                        message: String::new(),
                    }),
                    _ => Ok(()),
                }
            };
            assert_eq!(patiently(ask).await.is_ok(), expected == 2);
            assert_eq!(asked.load(Ordering::Relaxed), expected);
        }
    }
}
