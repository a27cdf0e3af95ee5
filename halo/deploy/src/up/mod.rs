//! `halo up` and `halo down`: start and stop a whole cluster on this computer, as real processes.
//!
//! Knows: the folder of such a cluster, and its processes, ports and secrets. Must not know: what a process does. Each process
//! is this same program, started as `halo server --config DIR/NAME/node.toml`.

mod address;
pub mod cluster;
mod cluster_file;
pub mod console;
pub mod create;
pub(crate) mod fixed_credentials;
pub mod folder;
pub mod grow;
pub mod host;
pub mod lock;
pub mod openstack_clients;
pub mod page;
mod peers;
pub mod plan;
pub mod ports;
pub mod processes;
mod public_network;
mod root;
mod root_key;
pub mod services;
mod settings_file;
pub mod shrink;
pub(crate) mod signals;
pub mod start;
pub mod stop;
pub mod summary;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Child;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use clock::{Rng, SystemClock, SystemRng};
use halo_cli::terminal;
use halo_config::Api;
use proxy::s3::S3Options;
use serde_json::json;

use self::address::AddressArgs;
use self::cluster::Cluster;
use self::fixed_credentials::FixedCredentials;
use self::folder::Folder;
use self::host::HostError;
use self::lock::FolderLock;
use self::plan::{DEVICES_MAX, FromBase, Layout, NODES_MAX, PORT_BASE_DEFAULT, Shape};
use self::ports::{FreePorts, check_free};
use self::processes::Processes;
use self::signals::EndSignals;
use self::start::Launch;
use self::summary::Summary;

/// How often a staying `halo up` looks after its processes.
const WATCH: Duration = Duration::from_millis(500);
const NODES_DEFAULT: u64 = 3;

const UP_EXAMPLES: &str = "Examples:
  halo up                                           # three nodes in ./halo-data, until Ctrl-C
  halo up --detach                                  # the same, in the background
  halo up --data ./small --nodes 1 --port-base 0    # one node, on free ports
  halo up --listen 0.0.0.0 --public-host nas --tls  # for clients on other computers

A new cluster gets a generated S3 key and password, unless HALO_UP_ACCESS_KEY, HALO_UP_SECRET_KEY
and HALO_UP_ADMIN_PASSWORD are set.
With _FILE appended, each variable names a file that holds the value.";

/// Start a complete cluster on this computer.
#[derive(Args, Debug)]
#[command(after_help = UP_EXAMPLES)]
pub struct UpArgs {
    /// Folder of the cluster. It is created if missing and reused otherwise.
    #[arg(long, env = "HALO_DATA", default_value = "./halo-data")]
    data: PathBuf,
    /// Number of storage nodes. Defaults to 3 for a new cluster. With 1, data has a single copy.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=NODES_MAX))]
    nodes: Option<u64>,
    /// Number of data folders per node. Defaults to 1 for a new cluster.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=i64::from(DEVICES_MAX)))]
    devices: Option<u32>,
    /// S3 port; the other ports follow at fixed offsets. Defaults to 9000 for a new cluster, and 0 picks free ports.
    /// The ports are saved in the folder.
    #[arg(long)]
    port_base: Option<u16>,
    #[command(flatten)]
    address: AddressArgs,
    /// Serve S3, Swift and identity from every node, each at its own addresses.
    #[arg(long)]
    all_roles: bool,
    /// Serve clients from a separate proxy process that stores no data. Otherwise every node runs all roles, and the
    /// nodes share the client addresses for failover. Saved in the folder; `HALO_UP_PROXY=true` makes it the default
    /// for new clusters.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          conflicts_with = "all_roles")]
    proxy: Option<bool>,
    /// Serve the client APIs and the web console over HTTPS with a generated certificate.
    #[arg(long)]
    tls: bool,
    /// Serve the web console on the --listen address even without --tls. Otherwise it stays on 127.0.0.1, because
    /// passwords would cross the network unencrypted. Saved in the folder.
    #[arg(long, env = "HALO_UP_CONSOLE_ALLOW_HTTP", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_missing_value = "true")]
    console_allow_http: Option<bool>,
    /// Also run VMs on this computer. An agent starts them through libvirt, as root. Saved in the folder.
    #[arg(long)]
    compute: bool,
    /// Region that clients use to sign requests. Defaults to us-east-1 for a new cluster.
    #[arg(long)]
    region: Option<String>,
    /// Return once the cluster is ready, and leave it running in the background. If it is already running, restart only
    /// the processes that have exited.
    #[arg(long)]
    detach: bool,
    /// Run under a container engine or service manager: log to standard error, print no credentials, and exit with 1 if a
    /// process of the cluster exits.
    #[arg(long, conflicts_with_all = ["detach", "json"])]
    supervised: bool,
    /// Start nothing; exit with 0 if the cluster has started and all its processes are ready, and with 1 otherwise.
    #[arg(long, conflicts_with_all = ["detach", "json", "supervised"])]
    check: bool,
    /// Print one JSON object instead of the summary.
    #[arg(long)]
    json: bool,
    /// For benchmarks only: delay every sync by this many milliseconds, in the processes that this command starts.
    #[arg(long, value_name = "MS")]
    sync_delay_ms: Option<u64>,
}

impl UpArgs {
    /// How roles are to be spread, if that was said.
    fn shape(&self) -> Option<Shape> {
        match (self.all_roles, self.proxy) {
            (true, _) => Some(Shape::AllRoles),
            (false, Some(true)) => Some(Shape::Separate),
            (false, Some(false)) => Some(Shape::Peers),
            (false, None) => None,
        }
    }
}

const DOWN_EXAMPLES: &str = "Examples:
  halo down                   # stop the cluster in ./halo-data; its data is kept
  halo down --data ./small    # stop the cluster in another folder";

/// Stop a cluster started by `halo up`.
#[derive(Args, Debug)]
#[command(after_help = DOWN_EXAMPLES)]
pub struct DownArgs {
    /// Folder of the cluster.
    #[arg(long, env = "HALO_DATA", default_value = "./halo-data")]
    data: PathBuf,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

/// Runs `halo up`.
///
/// # Errors
/// With a sentence for people.
pub fn up(args: UpArgs) -> anyhow::Result<()> {
    halo_cli::small_runtime()?.block_on(start_cluster(args))
}

async fn start_cluster(args: UpArgs) -> anyhow::Result<()> {
    if args.check {
        return check(&Cluster::find(&args.data)?).await;
    }
    let folder = Folder::at(&args.data)?;
    let fixed = FixedCredentials::read(&|name| std::env::var_os(name))?;
    folder.check_owner(args.supervised)?;
    let _supervising = args
        .supervised
        .then(|| FolderLock::of_supervisor(&folder))
        .transpose()?;
    // First of all: nothing else is on the terminal yet, and nobody waits for the folder.
    let asked = if runs_machines(&folder, &args)? {
        host::ask_to_start(&folder)
    } else {
        Ok(())
    };
    let mut signals = EndSignals::listen()?;
    let Begun {
        cluster,
        mut children,
        hosts,
    } = tokio::select! {
        begun = begin(&folder, &args, &fixed, asked) => begun?,
        () = signals.any() => return interrupted(&folder, &args).await,
    };
    let console = console::Served::find(&cluster);
    report(&cluster, &console.urls, hosts, &args, &fixed)?;
    if console.is_kept_on_loopback {
        terminal::note(
            "the console listens on loopback only, because the cluster has no TLS; to open it anyway, restart with \
             --console-allow-http, or in a container with HALO_UP_CONSOLE_ALLOW_HTTP=true",
        );
    }
    address::warnings(&cluster.plan).into_iter().for_each(terminal::note);
    if !args.detach {
        stay(&cluster, &mut children, &mut signals, args.supervised).await?;
    }
    Ok(())
}

/// Processes are ready before the first key is registered, so `/readyz` alone would let clients in too early.
async fn check(cluster: &Cluster) -> anyhow::Result<()> {
    for process in &cluster.plan.processes {
        if let Err(why) = start::ask_ready(process.admin).await {
            bail!("{} is not ready: {why}", process.name);
        }
    }
    let is_idle = FolderLock::try_take(&cluster.folder.lock_file())?.is_some();
    anyhow::ensure!(is_idle, "the cluster is starting or stopping");
    Ok(())
}

/// A cluster that serves.
struct Begun {
    cluster: Cluster,
    /// What was started now.
    children: Vec<(String, Child)>,
    /// Whether machines run here.
    hosts: bool,
}

/// Makes the cluster serve, and then the host of machines, if root was given for that.
async fn begin(
    folder: &Folder,
    args: &UpArgs,
    fixed: &FixedCredentials,
    asked: Result<(), HostError>,
) -> anyhow::Result<Begun> {
    let _lock = FolderLock::take(folder).await?;
    if !args.supervised && Processes::read(folder)?.all_running().next().is_none() {
        FolderLock::of_supervisor(folder)?;
    }
    if let (Some(wanted), Ok(cluster)) = (args.nodes, Cluster::find(folder.path()))
        && wanted > cluster.plan.nodes().count() as u64
    {
        grow::save_live_ring(&cluster).await?;
    }
    let mut cluster = find_or_create(folder, args, fixed)?;
    address::update_files(folder, &cluster.plan)?;
    root_key::ensure(&cluster, &SystemRng)?;
    start::wait_for_ports(&cluster).await?;
    console::wait_for_ports(&cluster).await?;
    if let Err(error) = console::configure(&cluster, args.console_allow_http) {
        let error = error.context("cannot configure the console");
        if args.console_allow_http.is_some() {
            return Err(error);
        }
        terminal::note(format!("{error:#}"));
    }
    peers::differences(folder, &cluster.plan)
        .into_iter()
        .for_each(terminal::note);
    let launch = launch(args)?;
    let progress = Progress::new();
    let children = start::start_missing(&cluster, &launch)?;
    let within = if args.supervised {
        start::SUPERVISED_SERVE_MAX
    } else {
        start::SERVE_MAX
    };
    if let Err(error) = wait_serving(&cluster, within, &progress).await {
        drop(progress);
        if !args.detach {
            stop::stop_all(folder, &cluster.plan).await?;
        }
        return Err(error.into());
    }
    address::finish_change(folder, &mut cluster.plan)?;
    let hosted = match asked {
        Ok(()) if cluster.plan.compute_host => host::start(&cluster, &SystemRng, &|text| progress.say(text)).await,
        asked => asked.map(|()| None),
    };
    drop(progress);
    let hosts = cluster.plan.compute_host && hosted.is_ok();
    if let Ok(Some(warning)) = &hosted {
        terminal::note(warning);
    }
    if let Err(error) = hosted {
        terminal::note(format!(
            "cannot run VMs on this computer: {:#}",
            anyhow::Error::from(error)
        ));
        terminal::note("all other services are running");
    }
    Ok(Begun {
        cluster,
        children,
        hosts,
    })
}

async fn wait_serving(cluster: &Cluster, within: Duration, progress: &Progress) -> Result<(), start::StartError> {
    const USUALLY_WITHIN: Duration = Duration::from_secs(30);
    let say = |text| progress.say(text);
    let mut serving = std::pin::pin!(start::wait_serving(cluster, within, &say));
    if let Ok(served) = tokio::time::timeout(USUALLY_WITHIN, &mut serving).await {
        return served;
    }
    let data = terminal::pasted(cluster.folder.path());
    let advice = format!("the start is slow; to see why, run in another terminal: halo admin status --data {data}");
    progress.0.suspend(|| terminal::note(advice));
    serving.await
}

/// Ends a start that a signal interrupted. Only `--detach` leaves its processes running.
async fn interrupted(folder: &Folder, args: &UpArgs) -> anyhow::Result<()> {
    if !folder.cluster_file().exists() {
        bail!("interrupted before anything was started");
    }
    if !args.detach {
        return tell_stopped(&end(&Cluster::find(folder.path())?).await?);
    }
    let data = terminal::pasted(folder.path());
    bail!(
        "interrupted before the cluster was ready; to continue: halo up --data {data} --detach; to stop its \
         processes: halo down --data {data}"
    )
}

/// Whether this computer is to run machines, or has done so before.
fn runs_machines(folder: &Folder, args: &UpArgs) -> anyhow::Result<bool> {
    Ok(args.compute || create::read(folder)?.is_some_and(|plan| plan.compute_host))
}

/// Runs `halo down`. Fails when a process had to be killed.
///
/// # Errors
/// With a sentence for people.
pub fn down(args: DownArgs) -> anyhow::Result<()> {
    halo_cli::small_runtime()?.block_on(stop_cluster(args))
}

async fn stop_cluster(args: DownArgs) -> anyhow::Result<()> {
    let cluster = Cluster::find(&args.data)?;
    let stopped = end(&cluster).await?;
    if args.json {
        let value = json!({ "stopped": stopped.cleanly, "killed": stopped.killed, "stuck": stopped.stuck });
        terminal::json(&value)?;
    }
    tell_stopped(&stopped)
}

fn find_or_create(folder: &Folder, args: &UpArgs, fixed: &FixedCredentials) -> anyhow::Result<Cluster> {
    if let Some(plan) = create::read(folder)? {
        check_same(&plan, args)?;
        fixed.check_same(&create::read_credentials(folder)?, &folder.credentials_file())?;
        args.address.check_change(folder, &plan)?;
        console::check_change(folder, &plan, args.console_allow_http)?;
        let plan = match args.nodes {
            Some(wanted) if wanted != plan.nodes().count() as u64 => grown(folder, plan, wanted)?,
            _ => plan,
        };
        let plan = services::complete(folder, plan, &mut FreePorts::new(&SystemRng))?;
        let mut plan = plan.context("no free ports were found for the image and compute services")?;
        services::add_apis(folder, &mut plan, &mut FreePorts::new(&SystemRng))?;
        let plan = args.address.save(folder, with_host(folder, plan, args.compute)?)?;
        return Ok(Cluster {
            folder: folder.clone(),
            plan,
        });
    }
    if let Some(region) = &args.region {
        crate::cluster::hosts_check::check_name("--region", region).map_err(anyhow::Error::msg)?;
    }
    let layout = Layout {
        nodes: args.nodes.unwrap_or(NODES_DEFAULT),
        devices_per_node: args.devices.unwrap_or(1),
        shape: args.shape().map_or_else(Shape::usual, Ok)?,
        tls: args.tls,
        region: args.region.clone().unwrap_or_else(|| S3Options::default().region),
    };
    let id = format!("{:032x}", SystemRng.u128());
    let plan = match args.port_base {
        Some(0) => plan::plan(id, &layout, &mut FreePorts::new(&SystemRng)).context("no free ports were found")?,
        base => {
            let base = base.unwrap_or(PORT_BASE_DEFAULT);
            let plan = plan::plan(id, &layout, &mut FromBase(base));
            plan.with_context(|| format!("--port-base {base} is too high: there are not enough ports above it"))?
        }
    };
    let mut plan = plan::ClusterFile {
        compute_host: args.compute,
        ..args.address.apply(plan)
    };
    services::give_up_taken_port(&mut plan);
    let mut processes = plan.processes.iter();
    processes.try_for_each(|process| check_free(process, false, &BTreeSet::new()))?;
    create::create(folder, &plan, &fixed.or_generated(&SystemRng), &SystemClock, &SystemRng)?;
    services::add_apis(folder, &mut plan, &mut FreePorts::new(&SystemRng))?;
    Ok(Cluster {
        folder: folder.clone(),
        plan,
    })
}

/// A cluster with more nodes than before; nothing moves to them until the operator says so.
fn grown(folder: &Folder, plan: plan::ClusterFile, wanted: u64) -> anyhow::Result<plan::ClusterFile> {
    let before = plan.nodes().count();
    let plan = grow::grow(
        folder,
        plan,
        wanted,
        &mut FreePorts::new(&SystemRng),
        &SystemClock,
        &SystemRng,
    )?;
    let names: Vec<&str> = plan.nodes().skip(before).map(|process| process.name.as_str()).collect();
    terminal::note(format!(
        "{} added; once the cluster is ready, rebalance the data with: halo ring apply {} --data {}",
        names.join(", "),
        terminal::pasted(&folder.ring_file()),
        terminal::pasted(folder.path())
    ));
    Ok(plan)
}

/// Keeps in the folder that this computer runs machines.
fn with_host(folder: &Folder, mut plan: plan::ClusterFile, wanted: bool) -> anyhow::Result<plan::ClusterFile> {
    if wanted && !plan.compute_host {
        plan.compute_host = true;
        create::write_json(&folder.cluster_file(), &plan)?;
    }
    Ok(plan)
}

/// What a cluster was created with cannot be changed by starting it; asking for it again is fine.
fn check_same(plan: &plan::ClusterFile, args: &UpArgs) -> anyhow::Result<()> {
    if args.shape().is_some_and(|wanted| wanted != plan.shape) {
        let (has, option) = (
            plan.shape.in_words(),
            if args.all_roles { "--all-roles" } else { "--proxy" },
        );
        bail!("the folder holds a cluster {has}; {option} cannot change it, so start a new one with --data DIR");
    }
    if args.tls && !plan.tls {
        bail!("the folder holds a cluster without HTTPS; --tls cannot change it, so start a new one with --data DIR");
    }
    if let Some(region) = args.region.as_ref().filter(|region| **region != plan.region) {
        bail!(
            "the folder holds a cluster for region {}; --region {region} cannot change it, so start a new one with --data DIR",
            plan.region
        );
    }
    let devices = plan.nodes().next().map_or(0, |node| node.devices.len());
    if args.devices.is_some_and(|wanted| wanted as usize != devices) {
        bail!(
            "the folder holds a cluster with {devices} data folders per node; --devices cannot change it, so start a new one with --data DIR"
        );
    }
    let first = plan.address(Api::S3).map_or(0, |address| address.port());
    if let Some(wanted) = args.port_base.filter(|wanted| *wanted != 0 && *wanted != first) {
        bail!("the folder holds a cluster on port {first}; --port-base {wanted} cannot change it");
    }
    Ok(())
}

fn launch(args: &UpArgs) -> anyhow::Result<Launch> {
    let program = std::env::current_exe().context("cannot find the path of this executable")?;
    let delay = args
        .sync_delay_ms
        .map(|ms| ("HALO_STORAGE__FAULTS__SYNC_DELAY_MS".to_owned(), ms.to_string()));
    Ok(Launch {
        program,
        environment: delay.into_iter().collect(),
        shares_log: args.supervised,
    })
}

fn report(
    cluster: &Cluster,
    console: &[String],
    hosts: bool,
    args: &UpArgs,
    fixed: &FixedCredentials,
) -> anyhow::Result<()> {
    if args.supervised {
        let text = format!(
            "Halo serves S3 at {}\n{}{}\nTo print the client settings: halo up --detach --data {}",
            cluster.plan.endpoints(Api::S3).join(", "),
            page::console_line(&cluster.folder, console),
            page::safety(&cluster.plan),
            terminal::pasted(cluster.folder.path())
        );
        let scheme = if start::has_own_certificate() {
            "https://"
        } else {
            "http://"
        };
        terminal::line(text.replace("http://", scheme));
        return Ok(());
    }
    let credentials = cluster.credentials()?;
    if args.json {
        let record = Processes::read(&cluster.folder)?;
        let token = cluster.admin_token()?;
        let summary = Summary::of(&cluster.folder, &cluster.plan, &credentials, &token, &record, console);
        return Ok(terminal::json(&summary)?);
    }
    terminal::line(fixed.hide_in(page::page(&cluster.folder, &cluster.plan, &credentials, console, hosts)));
    Ok(())
}

/// Stays until a signal, says when a process dies, then stops everything.
async fn stay(
    cluster: &Cluster,
    children: &mut [(String, Child)],
    signals: &mut EndSignals,
    supervised: bool,
) -> anyhow::Result<()> {
    if !supervised {
        terminal::note("Run the commands above in another terminal; Ctrl-C here stops the cluster.");
    }
    let mut said = vec![false; children.len()];
    loop {
        tokio::select! {
            () = signals.any() => break,
            () = tokio::time::sleep(WATCH) => {}
        }
        if !supervised {
            tell_dead(cluster, children, &mut said);
        } else if let Some((name, status)) = children
            .iter_mut()
            .find_map(|(name, child)| Some((name, child.try_wait().ok()??)))
        {
            tell_stopped(&end(cluster).await?)?;
            bail!("{name} exited ({status}), so the cluster was stopped; check the log above, then start it again");
        }
    }
    terminal::note("stopping");
    let stopped = end(cluster).await?;
    tell_stopped(&stopped)
}

/// Machines end first, while the cluster still answers.
async fn end(cluster: &Cluster) -> anyhow::Result<stop::Stopped> {
    let hosts = cluster.plan.compute_host;
    if hosts {
        host::ask_to_stop(&cluster.folder).context("cannot stop the VMs")?;
    }
    let _lock = FolderLock::take(&cluster.folder).await?;
    if hosts && !host::stop(cluster).context("cannot stop the VMs")? {
        bail!("cannot stop the VMs, so the cluster keeps running; see the agent's error above");
    }
    Ok(stop::stop_all(&cluster.folder, &cluster.plan).await?)
}

/// Collects children that ended, and says so once for each.
fn tell_dead(cluster: &Cluster, children: &mut [(String, Child)], said: &mut [bool]) {
    for ((name, child), said) in children.iter_mut().zip(said) {
        if let Ok(Some(status)) = child.try_wait()
            && !*said
        {
            *said = true;
            let data = terminal::pasted(cluster.folder.path());
            terminal::note(format!(
                "{name} exited ({status}); restart it with: halo up --data {data} --detach"
            ));
        }
    }
}

fn tell_stopped(stopped: &stop::Stopped) -> anyhow::Result<()> {
    if stopped.cleanly.is_empty() && stopped.killed.is_empty() && stopped.stuck.is_empty() {
        terminal::note("nothing was running");
    } else if !stopped.cleanly.is_empty() {
        terminal::note(format!("stopped cleanly: {}", stopped.cleanly.join(", ")));
    }
    if !stopped.stuck.is_empty() {
        bail!("still running after SIGKILL: {}", stopped.stuck.join(", "));
    }
    if !stopped.killed.is_empty() {
        bail!("did not stop in time and were killed: {}", stopped.killed.join(", "));
    }
    Ok(())
}

/// One line that changes on a terminal, separate lines elsewhere.
struct Progress(indicatif::ProgressBar);

impl Progress {
    fn new() -> Self {
        let bar = indicatif::ProgressBar::new_spinner();
        bar.enable_steady_tick(Duration::from_millis(100));
        Self(bar)
    }

    fn say(&self, text: String) {
        self.0.set_message(text);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Asked {
        #[command(flatten)]
        up: UpArgs,
    }

    #[test]
    fn a_refused_start_has_not_grown_the_cluster() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let folder = Folder::at(&dir.path().join("data")).expect("absolute");
        let layout = Layout {
            nodes: 3,
            devices_per_node: 1,
            shape: Shape::Separate,
            tls: false,
            region: "r".into(),
        };
        let plan = plan::plan("0f".repeat(16), &layout, &mut FromBase(9000)).expect("ports");
        create::create_for_test(&folder, &plan);
        let asked = Asked::parse_from(["up", "--nodes", "6", "--proxy=false"]);
        let refused = find_or_create(&folder, &asked.up, &FixedCredentials::default()).expect_err("another shape");
        assert!(refused.to_string().contains("--proxy cannot change it"), "{refused}");
        assert_eq!(create::read(&folder).expect("readable"), Some(plan));
    }
}
