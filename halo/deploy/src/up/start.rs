//! Starts the processes of a cluster and waits until the cluster is ready.
//!
//! Processes that are already running are left alone. The cluster is ready when every process reports that it is ready, the
//! generated key exists, and every S3 endpoint responds to a signed request.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use clock::SystemClock;
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::admin_documents::{DeclarationsState, DeclarationsStatus};
use halo_cli::connection::{Connection, Keep, TargetError, server_of};
use halo_cli::payload::Payload;
use halo_cli::s3::{Call, S3Client, error_code};
use halo_cli::secret::SecretError;
use halo_config::Api;
use http::{Request, StatusCode};
use http_client::Server;
use http_client::sigv4::Signer;
use serde_json::json;
use url::Url;

use super::cluster::Cluster;
use super::plan::PlannedProcess;
use super::ports::{PortTaken, check_free};
use super::processes::{Processes, ProcessesError, StartedProcess};
use crate::founding::Credentials;

/// How long a cluster may take until it serves. Recovery after a crash reads the tails of all segments.
pub(super) const SERVE_MAX: Duration = Duration::from_secs(110);
/// The same under a service manager, whose restart would only begin a slow recovery again.
pub(super) const SUPERVISED_SERVE_MAX: Duration = Duration::from_hours(1);
/// How long the ports of a killed process may stay taken.
pub(super) const RELEASE_MAX: Duration = Duration::from_secs(3);
/// How often a process is asked whether it is ready.
pub(super) const POLL: Duration = Duration::from_millis(50);
/// How long one question may take.
const ASK_MAX: Duration = Duration::from_secs(5);
/// How long a new key may take to reach a process. A key that is still refused then was revoked.
const KEY_KNOWN_WITHIN: Duration = Duration::from_secs(10);
/// How much of a failed process's log is shown.
const LOG_TAIL_BYTES: u64 = 2048;

/// Why the cluster does not serve.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Somebody else has a port.
    #[error(transparent)]
    Port(#[from] PortTaken),
    /// The record of processes cannot be used.
    #[error(transparent)]
    Processes(#[from] ProcessesError),
    /// A process cannot be started at all.
    #[error("cannot start {name}")]
    Spawn {
        name: String,
        #[source]
        source: std::io::Error,
    },
    /// A process ended while it was waited for.
    #[error("{name} exited while starting; the end of its log ({}):\n{tail}", log.display())]
    Ended { name: String, log: PathBuf, tail: String },
    /// The time is up.
    #[error("{name} is not ready in time: {last}; its log is {}", log.display())]
    NotReady { name: String, last: String, log: PathBuf },
    /// The generated access key could not be made known.
    #[error("cannot register the generated access key")]
    Key(#[source] AdminError),
    /// S3 does not answer the generated key.
    #[error("S3 at {endpoint} is not ready in time: {last}")]
    S3 { endpoint: String, last: String },
    /// A generated file is missing.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// A generated file is missing.
    #[error(transparent)]
    Create(#[from] super::create::CreateError),
    /// An address cannot be used.
    #[error(transparent)]
    Target(#[from] TargetError),
}

/// Which program is started, and what it is given.
#[derive(Clone, Debug)]
pub struct Launch {
    /// The executable.
    pub program: PathBuf,
    /// Variables laid over the environment of every process.
    pub environment: Vec<(String, String)>,
    /// Whether the processes log to this one's standard error instead of their files.
    pub shares_log: bool,
}

/// Waits until the ports of the processes that do not run are free.
pub(super) async fn wait_for_ports(cluster: &Cluster) -> Result<(), StartError> {
    let record = Processes::read(&cluster.folder)?;
    let processes = cluster.plan.processes.iter();
    let (running, missing): (Vec<_>, Vec<_>) = processes.partition(|process| record.running(&process.name).is_some());
    let held = running.into_iter().flat_map(PlannedProcess::addresses);
    let held = held.map(|(_, address)| address).collect();
    for process in missing {
        wait_free(process, &held).await?;
    }
    Ok(())
}

/// Starts what does not run; returns the children, so that a caller that stays can collect them.
///
/// # Errors
/// When a process cannot be started. Processes started before stay, and are recorded.
pub fn start_missing(cluster: &Cluster, launch: &Launch) -> Result<Vec<(String, Child)>, StartError> {
    let mut record = Processes::read(&cluster.folder)?;
    let processes = cluster.plan.processes.iter();
    let missing: Vec<_> = processes
        .filter(|process| record.running(&process.name).is_none())
        .collect();
    let mut children = Vec::new();
    for process in missing {
        let child = spawn(cluster, process, launch)?;
        let pid = i32::try_from(child.id()).expect("process ids are positive 32-bit numbers");
        // A child that has ended already leaves no trace in the record; waiting for it finds that out.
        if let Some(started) = StartedProcess::of(&process.name, pid) {
            record.note(started);
            record.write(&cluster.folder)?;
        }
        children.push((process.name.clone(), child));
    }
    Ok(children)
}

/// The kernel takes a moment to close the sockets of a process that was killed.
async fn wait_free(process: &PlannedProcess, held: &BTreeSet<SocketAddr>) -> Result<(), PortTaken> {
    let begun = Instant::now();
    loop {
        match check_free(process, true, held) {
            Err(_) if begun.elapsed() < RELEASE_MAX => tokio::time::sleep(POLL).await,
            other => return other,
        }
    }
}

fn spawn(cluster: &Cluster, process: &PlannedProcess, launch: &Launch) -> Result<Child, StartError> {
    let failed = |source| StartError::Spawn {
        name: process.name.clone(),
        source,
    };
    let log = cluster.folder.process_log(&process.name);
    let mut log = File::options().create(true).append(true).open(&log).map_err(failed)?;
    if launch.shares_log {
        // A full disk must not keep the cluster from starting.
        let _ = writeln!(log, "this process logs to the standard error of halo up --supervised");
        log = std::io::stderr().as_fd().try_clone_to_owned().map_err(failed)?.into();
    }
    super::fixed_credentials::hide_from(&mut Command::new(&launch.program))
        .arg("server")
        .arg("--config")
        .arg(cluster.folder.process_config(&process.name))
        .envs(launch.environment.iter().cloned())
        .stdin(Stdio::null())
        .stdout(log.try_clone().map_err(failed)?)
        .stderr(log)
        // A group of its own: Ctrl-C in the terminal reaches `halo up`, which then stops the processes in order.
        .process_group(0)
        .spawn()
        .map_err(failed)
}

/// Waits until the cluster serves. `say` is told what is waited for.
///
/// # Errors
/// When a process ends or the time is up.
pub async fn wait_serving(cluster: &Cluster, within: Duration, say: &dyn Fn(String)) -> Result<(), StartError> {
    let record = Processes::read(&cluster.folder)?;
    tokio::select! {
        served = all_serve(cluster, Instant::now() + within, say) => served,
        ended = first_end(cluster, &record) => Err(ended),
    }
}

/// Waits until one of the cluster's processes does not run any more.
async fn first_end(cluster: &Cluster, record: &Processes) -> StartError {
    loop {
        let mut names = cluster.plan.processes.iter().map(|process| &process.name);
        if let Some(name) = names.find(|name| record.running(name).is_none()) {
            let log = cluster.folder.process_log(name);
            return StartError::Ended {
                name: name.clone(),
                tail: tail_of(&log),
                log,
            };
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn all_serve(cluster: &Cluster, ends: Instant, say: &dyn Fn(String)) -> Result<(), StartError> {
    for (index, process) in cluster.plan.processes.iter().enumerate() {
        say(format!(
            "waiting for {} ({} of {} ready)",
            process.name,
            index,
            cluster.plan.processes.len()
        ));
        wait_ready(cluster, process, ends).await?;
    }
    say("registering the administrator and the access key".to_owned());
    let credentials = cluster.credentials()?;
    register(cluster, &credentials, ends).await?;
    say("applying the declarations".to_owned());
    if let Some(error) = wait_for_declarations(&cluster.admin_client()?).await {
        halo_cli::terminal::note(format!("cannot apply the declarations: {error}"));
    }
    // Such a certificate names no address of this computer, so S3 cannot be tried.
    if has_own_certificate() {
        return Ok(());
    }
    // Slow disks may have used up the time.
    let ends = ends.max(Instant::now() + 2 * KEY_KNOWN_WITHIN);
    let ca = cluster.folder.certificate();
    let signer = Signer::new(
        credentials.access_key.clone(),
        credentials.secret_key.clone(),
        cluster.plan.region.clone(),
    );
    for endpoint in cluster.plan.local().endpoints(Api::S3) {
        say(format!("waiting for S3 at {endpoint}"));
        wait_s3(&endpoint, cluster.plan.tls.then_some(ca.as_path()), &signer, ends).await?;
    }
    Ok(())
}

/// Whether a variable gives S3 and the console the operator's certificate.
pub(super) fn has_own_certificate() -> bool {
    std::env::var_os("HALO_PROXY__TLS__CERTIFICATE_FILE").is_some()
}

/// Waits for the process's first attempt to apply its declarations, if it has any, and returns why that failed.
pub(crate) async fn wait_for_declarations(client: &AdminClient) -> Option<String> {
    let ends = Instant::now() + SERVE_MAX;
    loop {
        // A process of an earlier release has no declarations.
        let status: DeclarationsStatus = client.get("/v1/declarations").await.ok()?;
        if status.state != DeclarationsState::Pending || Instant::now() > ends {
            return status.error;
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn wait_ready(cluster: &Cluster, process: &PlannedProcess, ends: Instant) -> Result<(), StartError> {
    loop {
        let last = match ask_ready(process.admin).await {
            Ok(()) => return Ok(()),
            Err(last) => last,
        };
        if Instant::now() > ends {
            return Err(StartError::NotReady {
                name: process.name.clone(),
                last,
                log: cluster.folder.process_log(&process.name),
            });
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Whether the process with this admin API is ready.
///
/// # Errors
/// With what it lacks, in its own words, or why it does not answer.
pub async fn ask_ready(admin: SocketAddr) -> Result<(), String> {
    let target = Server::new(&admin.to_string(), None).map_err(|error| error.to_string())?;
    let request = Request::get("/readyz")
        .body(Payload::empty())
        .expect("the path is valid");
    let answer = tokio::time::timeout(ASK_MAX, Connection::to(target).send(request, Keep::Everything)).await;
    match answer {
        Ok(Ok(answer)) if answer.status == StatusCode::OK => Ok(()),
        Ok(Ok(answer)) => Err(String::from_utf8_lossy(&answer.body).trim().to_owned()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no response in {} s", ASK_MAX.as_secs())),
    }
}

/// Makes known what was generated; a cluster that knows it already says so, and that is fine.
async fn register(cluster: &Cluster, credentials: &Credentials, ends: Instant) -> Result<(), StartError> {
    let client = cluster.admin_client()?;
    let requests = match super::openstack_clients::seed(&cluster.plan, credentials) {
        Some(seed) => vec![("/v1/identity/bootstrap", json!(seed))],
        None => key_requests(credentials),
    };
    tell(&client, &requests, ends).await.map_err(StartError::Key)
}

/// In a cluster without the identity service: a project and its key.
fn key_requests(credentials: &Credentials) -> Vec<(&'static str, serde_json::Value)> {
    let project = json!({ "name": credentials.project, "id": credentials.project });
    let key = json!({
        "project": credentials.project,
        "description": "made by halo up",
        "access_key": credentials.access_key,
        "secret_key": credentials.secret_key,
    });
    vec![("/v1/projects", project), ("/v1/keys", key)]
}

/// Makes requests one after the other; what is there already is fine, and a majority that is not is waited for.
///
/// # Errors
/// [`AdminError`], also when there is no majority until `ends`.
pub async fn tell(
    client: &AdminClient,
    requests: &[(&'static str, serde_json::Value)],
    ends: Instant,
) -> Result<(), AdminError> {
    for (path, body) in requests {
        loop {
            match client.post_within::<serde_json::Value>(path, body, SERVE_MAX).await {
                Ok(_)
                | Err(AdminError::Refused {
                    status: StatusCode::CONFLICT,
                    ..
                }) => break,
                // No majority yet: the leaders are still being elected.
                Err(AdminError::Refused {
                    status: StatusCode::SERVICE_UNAVAILABLE,
                    ..
                }) if Instant::now() < ends => {
                    tokio::time::sleep(POLL).await;
                }
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

async fn wait_s3(endpoint: &str, ca: Option<&Path>, signer: &Signer, ends: Instant) -> Result<(), StartError> {
    let url = Url::parse(endpoint).map_err(|_| TargetError::Url(endpoint.to_owned()))?;
    let target = server_of(&url, ca)?;
    let mut client = S3Client::new(target, signer.clone(), Arc::new(SystemClock));
    let begun = Instant::now();
    loop {
        let call = Call {
            method: "GET",
            path: "/",
            query: &[],
            storage_class: None,
            payload: Payload::empty(),
            keep: Keep::Everything,
        };
        let last = match tokio::time::timeout(ASK_MAX, client.send(call)).await {
            Ok(Ok(answer)) if answer.status == StatusCode::OK => return Ok(()),
            Ok(Ok(answer)) if answer.status == StatusCode::FORBIDDEN && begun.elapsed() > KEY_KNOWN_WITHIN => {
                halo_cli::terminal::note(
                    "the cluster's first S3 key was revoked; `halo admin key create` makes another",
                );
                return Ok(());
            }
            Ok(Ok(answer)) if String::from_utf8_lossy(&answer.body).contains(http_server::NOT_ADMITTED) => {
                halo_cli::terminal::note("clients are refused after a restore; `halo admin status` says what to do");
                return Ok(());
            }
            Ok(Ok(answer)) => error_code(&answer),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response in {} s", ASK_MAX.as_secs()),
        };
        if Instant::now() > ends {
            return Err(StartError::S3 {
                endpoint: endpoint.to_owned(),
                last,
            });
        }
        tokio::time::sleep(POLL).await;
    }
}

/// The end of a log, for people.
pub(super) fn tail_of(log: &Path) -> String {
    let read = || -> std::io::Result<String> {
        let mut file = File::open(log)?;
        let size = file.metadata()?.len();
        file.seek(SeekFrom::Start(size.saturating_sub(LOG_TAIL_BYTES)))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).trim().to_owned())
    };
    read().unwrap_or_else(|error| format!("(cannot be read: {error})"))
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::get;
    use rustix::process::Signal;
    use tokio::sync::Notify;

    use super::*;
    use crate::up::create::create_for_test;
    use crate::up::folder::Folder;
    use crate::up::plan::{FromBase, Layout, Shape, plan};

    /// A process that is ready and has no majority: its address, and what is notified when it says the latter.
    async fn without_majority() -> (std::net::SocketAddr, Arc<Notify>) {
        let refused = Arc::new(Notify::new());
        let heard = refused.clone();
        let refuse = move || async move {
            refused.notify_one();
            StatusCode::SERVICE_UNAVAILABLE
        };
        let service = Router::new().route("/readyz", get(|| async {})).fallback(refuse);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound");
        tokio::spawn(async move { axum::serve(listener, service).await });
        (address, heard)
    }

    #[tokio::test]
    async fn a_process_that_dies_after_it_was_ready_ends_the_wait() {
        let place = tempfile::tempdir().expect("a temporary folder");
        let layout = Layout {
            nodes: 1,
            devices_per_node: 1,
            shape: Shape::AllRoles,
            tls: false,
            region: "r".into(),
        };
        let (address, refused) = without_majority().await;
        let mut plan = plan("id".into(), &layout, &mut FromBase(9000)).expect("ports");
        let mut record = Processes::default();
        let mut sleeping = Vec::new();
        for process in &mut plan.processes {
            process.admin = address;
            let child = Command::new("sleep").arg("600").spawn().expect("sleep exists");
            let pid = i32::try_from(child.id()).expect("id");
            record.note(StartedProcess::of(&process.name, pid).expect("runs"));
            sleeping.push(child);
        }
        let folder = Folder::at(place.path()).expect("absolute");
        create_for_test(&folder, &plan);
        record.write(&folder).expect("written");
        let killed = record.running("node-1").expect("runs").clone();
        let cluster = Cluster { folder, plan };

        let kill = async {
            refused.notified().await;
            killed.signal(Signal::KILL)
        };
        let (served, killed) = tokio::join!(wait_serving(&cluster, SERVE_MAX, &|_| {}), kill);
        assert!(killed);
        assert!(matches!(served, Err(StartError::Ended { name, .. }) if name == "node-1"));
        for mut child in sleeping {
            let _ = child.kill();
            child.wait().expect("collected");
        }
    }

    #[test]
    fn the_tail_of_a_long_log_is_its_end() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let log = dir.path().join("log");
        std::fs::write(&log, format!("{}\nthe last line\n", "x".repeat(10_000))).expect("written");
        let tail = tail_of(&log);
        assert!(tail.ends_with("the last line") && tail.len() <= 2048);
    }
}
