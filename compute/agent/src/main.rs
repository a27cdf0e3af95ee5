//! The `halo-agent` program: reads the configuration, assembles the components, and shuts down cleanly.
//!
//! Knows: arguments, signals, which components exist. Must not know: what any of them does.

#![forbid(unsafe_code)]

use std::ffi::OsStr;
use std::io::{self, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use clap::{Parser, Subcommand};
use clock::{Rng, SystemClock, SystemRng};
use compute_protocol::join::{TOKEN_BYTES_MAX, Token};
use datapath::Datapath;
use halo_agent::agent::{Agent, Host, Parts};
use halo_agent::compute_client::{ComputeClient, Transport};
use halo_agent::config::Config;
use halo_agent::data_folder::{DataFolder, make_folder};
use halo_agent::driver::Libvirt;
use halo_agent::images::Images;
use halo_agent::libvirtd::{Libvirtd, supervise};
use halo_agent::networks::{Networks, Support};
use halo_agent::pid_lock::{PidLock, agent_lock, end_holder};
use halo_agent::relays::Relays;
use halo_agent::{capacity, ending, folder_mark, join, own_session};
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::EnvFilter;
use uuid::Uuid;

/// How long a running agent may take to end.
const AGENT_END_MAX: Duration = Duration::from_secs(60);
/// How long work that has begun is waited for at the end; the next agent finishes what is left.
const WORK_END_MAX: Duration = Duration::from_secs(10);
/// How often to look whether the own libvirtd still runs.
const LIBVIRTD_LOOK_EVERY: Duration = Duration::from_secs(2);

const JOIN_EXAMPLES: &str = "Examples:
  halo admin compute add rack1-7                         # on a node: prints the token
  echo TOKEN | sudo halo-agent join
  sudo halo-agent join --token-file token --bridge physnet1=br-ex --tunnel-address 10.0.0.7";

const EXAMPLES: &str = "Examples:
  echo TOKEN | halo-agent join                           # add this host to a cluster
  halo-agent run --config /etc/halo-agent/agent.toml     # SIGTERM stops the agent, not the VMs
  halo-agent stop --config /etc/halo-agent/agent.toml    # stop the agent and VMs until the next run

Example configuration:
  cluster = \"0123456789abcdef0123456789abcdef\"
  host = \"rack1-7\"
  compute = [\"https://10.0.0.1:8774\"]
  key_file = \"/etc/halo-agent/key\"
  ca_file = \"/etc/halo-agent/ca.pem\"";

/// Run this host's VMs for Halo's compute service.
#[derive(Parser)]
#[command(version, after_help = EXAMPLES)]
struct Arguments {
    #[command(subcommand)]
    command: Do,
}

#[derive(Subcommand)]
enum Do {
    /// Add this host to a cluster with a one-time token, and start the package's systemd unit. Safe to repeat
    #[command(after_help = JOIN_EXAMPLES)]
    Join {
        /// File with the token from `halo admin compute add` [default: standard input]
        #[arg(long, value_name = "FILE")]
        token_file: Option<PathBuf>,
        #[command(flatten)]
        options: join::Options,
    },
    /// Run the agent until SIGTERM or SIGINT. VMs keep running after it exits
    #[command(after_help = EXAMPLES)]
    Run {
        /// Configuration file (TOML)
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// Run in the background and print the agent's process id
        #[arg(long)]
        detach: bool,
        /// First stop this cluster's running agent, if any. Its VMs keep running
        #[arg(long)]
        replace: bool,
        /// Fail if the system's libvirtd does not respond, instead of starting a private one, which confines VMs less. A
        /// host that already has a private libvirtd keeps it
        #[arg(long)]
        system_libvirt: bool,
    },
    /// Stop the agent, then shut down all VMs, forcing them off after --patience. Their disks are kept
    #[command(after_help = EXAMPLES)]
    Stop {
        /// Configuration file (TOML)
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// Seconds to wait for VMs to shut down
        #[arg(long, value_name = "SECONDS", default_value_t = ending::SHUT_DOWN_MAX.as_secs())]
        patience: u64,
    },
    /// What `run` starts around a libvirtd of its own
    #[command(hide = true)]
    OwnLibvirtd { data: PathBuf, runtime: PathBuf },
    /// What `run` starts for each attached volume
    #[command(hide = true)]
    Relay { folder: PathBuf },
    /// What `run` starts while the host has protected VMs
    #[command(hide = true)]
    Lease { runtime: PathBuf },
}

fn main() -> ExitCode {
    let done = match Arguments::parse().command {
        Do::Join { token_file, options } => join(token_file.as_deref(), &options),
        Do::Run {
            config,
            detach: background,
            replace,
            system_libvirt,
        } => {
            let start = if background { detach } else { run };
            let ended = if replace {
                Config::load(&config)
                    .map_err(Into::into)
                    .and_then(|config| end_agent(&config))
            } else {
                Ok(())
            };
            ended.and_then(|()| start(&config, system_libvirt))
        }
        Do::Stop { config, patience } => stop(&config, Duration::from_secs(patience)),
        Do::OwnLibvirtd { data, runtime } => supervise(&data, &runtime).map_err(Into::into),
        Do::Lease { runtime } => {
            start_logging(EnvFilter::new("info"));
            halo_agent::lease::run(&runtime).context("cannot renew the lease")
        }
        Do::Relay { folder } => {
            start_logging(EnvFilter::new("info"));
            halo_agent::relay::run(&folder).with_context(|| format!("the relay in {}", folder.display()))
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("halo-agent: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn join(token_file: Option<&Path>, options: &join::Options) -> anyhow::Result<()> {
    let input: Box<dyn Read> = match token_file {
        Some(path) => Box::new(std::fs::File::open(path).context("cannot open --token-file")?),
        None if io::stdin().is_terminal() => {
            bail!("pipe in the token from `halo admin compute add`, or use --token-file")
        }
        None => Box::new(io::stdin()),
    };
    // Twice the limit leaves room for line breaks.
    let text = io::read_to_string(input.take(2 * TOKEN_BYTES_MAX as u64)).context("cannot read the token")?;
    let token = Token::decode(&text).map_err(|problem| anyhow!(problem))?;
    join::join(&token, options, &SystemRng)?;
    let (mut out, config) = (io::stdout(), options.config.display());
    writeln!(
        out,
        "Host {} joined the cluster. Its configuration is {config}.",
        token.host
    )?;
    let systemctl = |verb| Command::new("systemctl").args([verb, "halo-agent.service"]).output();
    let has_unit = options.config == Path::new(join::PACKAGE_CONFIG)
        && Path::new("/run/systemd/system").exists()
        && systemctl("cat").is_ok_and(|output| output.status.success());
    if !has_unit {
        return Ok(writeln!(
            out,
            "Start the agent with: sudo halo-agent run --detach --replace --config {config}"
        )?);
    }
    for verb in ["enable", "restart"] {
        let output = systemctl(verb)?;
        if !output.status.success() {
            bail!(
                "systemctl {verb} halo-agent failed: {}",
                String::from_utf8_lossy(&output.stderr).trim()
            );
        }
    }
    Ok(writeln!(
        out,
        "The agent is starting. Check it with: halo admin compute list"
    )?)
}

fn end_agent(config: &Config) -> anyhow::Result<()> {
    if !end_holder(&agent_lock(config), AGENT_END_MAX)? {
        bail!("the running agent does not exit");
    }
    Ok(())
}

fn detach(path: &Path, system_libvirt: bool) -> anyhow::Result<()> {
    let mut words = vec![OsStr::new("run"), OsStr::new("--config"), path.as_os_str()];
    words.extend(system_libvirt.then_some(OsStr::new("--system-libvirt")));
    let agent = own_session::start(&std::env::current_exe()?, &words)?;
    writeln!(io::stdout(), "{}", agent.id())?;
    Ok(())
}

fn run(path: &Path, system_libvirt: bool) -> anyhow::Result<()> {
    let config = open(path, None)?;
    make_folder(&config.runtime()).with_context(|| config.runtime().display().to_string())?;
    let Some(_lock) = PidLock::take(&agent_lock(&config), std::process::id())? else {
        bail!("another agent for this cluster is already running on this host");
    };
    let libvirtd = Libvirtd::choose(&config, system_libvirt);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let served = runtime.block_on(serve(&config, &libvirtd));
    runtime.shutdown_timeout(WORK_END_MAX);
    tracing::info!("the agent is exiting; VMs keep running");
    let ended = libvirtd.end().context("the agent's own libvirtd");
    served.and(ended)
}

async fn serve(config: &Config, libvirtd: &Libvirtd) -> anyhow::Result<()> {
    let mut terminated = signal(SignalKind::terminate())?;
    let mut interrupted = signal(SignalKind::interrupt())?;
    let serving = async {
        let broker = config.broker()?;
        let agent = agent(config, libvirtd).await?;
        if let Some(broker) = broker {
            tokio::spawn(Arc::clone(&agent).listen(broker, config.host.clone()));
        }
        tracing::info!(host = config.host, "serving");
        tokio::select! {
            () = agent.run() => bail!("the agent's tasks have exited"),
            () = keep(libvirtd.clone()) => Ok(()),
        }
    };
    tokio::select! {
        ended = serving => ended,
        _ = terminated.recv() => Ok(()),
        _ = interrupted.recv() => Ok(()),
    }
}

/// Starts an own libvirtd again when it is gone.
async fn keep(libvirtd: Libvirtd) {
    loop {
        tokio::time::sleep(LIBVIRTD_LOOK_EVERY).await;
        let kept = libvirtd.clone();
        match tokio::task::spawn_blocking(move || kept.restart_if_exited()).await {
            Ok(Ok(())) => {}
            failed => tracing::error!(?failed, "cannot restart libvirtd"),
        }
    }
}

async fn agent(config: &Config, libvirtd: &Libvirtd) -> anyhow::Result<Arc<Agent>> {
    let virt = capacity::virt_type(config.virt_type).map_err(|problem| anyhow!(problem))?;
    let folder = folder_mark::open(&config.data(), &config.key_file, &SystemRng)
        .with_context(|| config.data().display().to_string())?;
    let transport = Transport::new(config.authority()?.as_deref()).map_err(|problem| anyhow!(problem))?;
    let client = ComputeClient::new(transport.clone(), &config.host, &config.key()?, config.compute.clone());
    libvirtd.ensure().context("the agent's own libvirtd")?;
    let mut driver = Libvirt::new(libvirtd.clone(), &config.cluster, virt);
    // The first question makes libvirt look at QEMU, so that the first machine does not wait for that.
    let capabilities = driver
        .probe()
        .context("start the system's libvirtd, or set `libvirt = \"own\"`, which confines VMs less")?;
    let qemu_user = capabilities.qemu_user;
    if matches!(libvirtd, Libvirtd::Own(_)) {
        let how = match qemu_user {
            Some((1.., _)) => "without AppArmor or SELinux: a guest that breaks out reaches this host's other VMs",
            _ => "as root, unconfined: a guest that breaks out owns this host",
        };
        tracing::warn!(
            "the agent's own libvirtd runs QEMU {how}; \
             for untrusted guests use the system's libvirtd (docs/vm-host-setup.md)"
        );
    }
    if !capabilities.uefi {
        tracing::info!("this host gets no UEFI VMs; for them install OVMF (Debian: ovmf) and restart the agent");
    }
    if let (Some((1.., _)), Some(barrier)) = (qemu_user, folder.barrier()) {
        tracing::warn!(folder = %barrier.display(), "QEMU's user cannot access this folder, so VMs may fail to open their disks");
    }
    let clock = Arc::new(SystemClock);
    let group = qemu_user.map(|(_, group)| group);
    let disk_gib = capacity::disk_gib(folder.path())?;
    let idle_bytes_max = capacity::idle_images_gib(config, disk_gib).saturating_mul(1024 * 1024 * 1024);
    let images = Images::open(folder.clone(), transport, clock.clone(), group, idle_bytes_max)?;
    let support = Support {
        missing: datapath::check(),
        tunnel_address: config.tunnel_address,
        physical_networks: config.physical_networks.keys().cloned().collect(),
        vlans: datapath::supports_vlans(),
        features: datapath::features(),
    };
    let mut features = capabilities.features();
    features.push(compute_protocol::migration::FEATURE.into());
    features.push(
        driver
            .choose_cpu(config.cpu_model.clone())
            .map_err(|problem| anyhow!(problem))?,
    );
    features.extend(config.rabbitmq.as_ref().map(|_| broker::FEATURE.to_owned()));
    let host = Host::new(Parts {
        networks: Networks::new(Arc::new(Datapath::open(config.datapath())?), support),
        room: capacity::room(config, disk_gib, virt),
        features,
        agent: Uuid::from_u128(SystemRng.u128()),
        driver: Arc::new(driver),
        folder,
        images,
        relays: Relays::new(config.runtime(), std::env::current_exe()?, config.authority()?),
        client,
        clock,
        qemu_user,
    });
    Ok(Agent::new(host).await?)
}

fn stop(path: &Path, patience: Duration) -> anyhow::Result<()> {
    // Somebody waits in front of a terminal.
    let config = open(path, Some("warn"))?;
    end_agent(&config)?;
    if !config.data().exists() {
        return Ok(());
    }
    make_folder(&config.runtime())?;
    let Some(_lock) = PidLock::take(&agent_lock(&config), std::process::id())? else {
        bail!("another agent was started meanwhile");
    };
    let folder = DataFolder::open(&config.data())?;
    let networks = Datapath::open(config.datapath())?;
    let libvirtd = Libvirtd::choose(&config, false);
    if folder.machine_ids()?.is_empty() && !libvirtd.runs()? {
        // Nobody could have started a machine.
        networks.close()?;
        return Ok(());
    }
    libvirtd.ensure()?;
    let virt = capacity::virt_type(config.virt_type).map_err(|problem| anyhow!(problem))?;
    let driver = Libvirt::new(libvirtd.clone(), &config.cluster, virt);
    let ended = ending::end_all(&folder, &driver, &networks, patience)?;
    drop(driver);
    Relays::new(config.runtime(), std::env::current_exe()?, None).remove_all()?;
    halo_agent::lease::end(&config.runtime())?;
    libvirtd.end()?;
    if ended != ending::Ended::default() {
        writeln!(io::stderr(), "{ended}")?;
    }
    Ok(())
}

fn start_logging(filter: EnvFilter) {
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(io::stderr)
        .with_ansi(io::stderr().is_terminal())
        // `sudo` may keep what its programs say, and ends before an agent that has left its terminal.
        .log_internal_errors(false)
        .init();
}

/// Reads the configuration and begins to log, by `filter` where there is one.
fn open(path: &Path, filter: Option<&str>) -> anyhow::Result<Config> {
    let config = Config::load(path)?;
    let filter = EnvFilter::try_new(filter.unwrap_or(&config.log)).context("log")?;
    start_logging(filter);
    for path in &config.misplaced {
        tracing::warn!(path = %path.display(), "this file is read from the working directory; move it next to the configuration file");
    }
    Ok(config)
}
