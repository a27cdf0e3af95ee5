//! `halo bench`: a load generator for any S3 endpoint, and with `--plain` for any HTTP server.
//!
//! Knows: the client side of the S3 protocol, and `/proc` of the server processes that the user names. Must not know: Halo's
//! internals. It also prints its own resource usage, because client and servers often share cores.

#![allow(
    missing_docs,
    unreachable_pub,
    reason = "a part of the executable, not a library for others"
)]

mod cpu;
mod disks;
mod histogram;
mod prepare;
mod report;
mod run;
mod sizes;
mod workload;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Args;
use clock::{Rng, SystemRng, milliseconds};
use halo_cli::connection::server_of;
use halo_cli::payload::Payload;
use halo_cli::secret::Secret;
use halo_cli::terminal;
use halo_config::Api;
use halo_deploy::up::cluster::Cluster;
use halo_deploy::up::processes::Processes;
use http_client::Server;
use http_client::sigv4::Signer;
use indicatif::{ProgressBar, ProgressStyle};
use url::Url;

use self::cpu::{Watched, own, ticks, used};
use self::disks::Disks;
use self::report::{Circumstances, Report};
use self::run::{Kind, Load, Running, S3Load, Tally, Until};
use self::workload::{Operation, Workload};

/// How often the progress bar moves.
const TICK: Duration = Duration::from_millis(100);

const EXAMPLES: &str = "Examples:
  halo bench put --data halo-data --size 64KiB --concurrency 8 --count 400
  halo bench get --data halo-data --size 1MiB --duration 30s --json";

/// Benchmark an S3 endpoint or any HTTP server.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct BenchArgs {
    /// Operation to measure. Not needed with --plain.
    #[arg(required_unless_present = "plain")]
    operation: Option<Operation>,
    /// Take the endpoint, access key and server process ids from the cluster in this folder.
    #[arg(long, env = "HALO_DATA")]
    data: Option<PathBuf>,
    /// S3 endpoint. With several, connections are spread across them.
    #[arg(long, env = "AWS_ENDPOINT_URL", value_delimiter = ',')]
    endpoint: Vec<Url>,
    /// With --data, spread connections across all of the cluster's endpoints instead of using only the first.
    #[arg(long)]
    spread: bool,
    /// Access key id.
    #[arg(long, env = "AWS_ACCESS_KEY_ID", hide_env_values = true)]
    access_key: Option<String>,
    /// Secret key. Prefer the environment variable, because other users can read the command line.
    #[arg(long, env = "AWS_SECRET_ACCESS_KEY", hide_env_values = true)]
    secret_key: Option<String>,
    /// Session token of temporary credentials. Prefer the environment variable.
    #[arg(long, env = "AWS_SESSION_TOKEN", hide_env_values = true)]
    session_token: Option<String>,
    /// Send the measured requests unsigned, to a public bucket. The key still creates and removes the objects.
    #[arg(long, requires = "bucket")]
    anonymous: bool,
    /// Region used to sign requests.
    #[arg(long, env = "AWS_DEFAULT_REGION", default_value = "us-east-1")]
    region: String,
    /// Use this existing bucket instead of a temporary one.
    #[arg(long)]
    bucket: Option<String>,
    /// Storage policy of the new bucket.
    #[arg(long, value_name = "POLICY", conflicts_with_all = ["bucket", "plain"], value_parser = policy_name)]
    storage_class: Option<String>,
    /// Keep the objects and the bucket after the run.
    #[arg(long)]
    keep: bool,
    /// Send unsigned GET requests to this URL, on any HTTP server.
    #[arg(long, value_name = "URL", conflicts_with_all = ["operation", "data", "bucket"])]
    plain: Option<Url>,
    /// Object size.
    #[arg(long, default_value = "4KiB", value_parser = sizes::size)]
    size: u64,
    /// Number of connections, each with one request in flight.
    #[arg(long, short, default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    concurrency: u32,
    /// Number of load generator threads.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=256))]
    threads: u32,
    /// Duration of the measurement.
    #[arg(long, short, default_value = "10s", value_parser = sizes::time, conflicts_with = "count")]
    duration: Duration,
    /// Measure this many requests instead of a fixed duration.
    #[arg(long)]
    count: Option<u64>,
    /// Duration of unmeasured load before the measurement. Skipped for delete, which has a limited number of objects.
    #[arg(long, default_value = "2s", value_parser = sizes::time)]
    warm_up: Duration,
    /// Number of objects to create beforehand for get, list, delete and mixed.
    #[arg(long)]
    objects: Option<u64>,
    /// Keys per listing page.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=1000))]
    page: u32,
    /// Server process ids, for reading their CPU time from /proc.
    #[arg(long, value_delimiter = ',')]
    pids: Vec<i32>,
    /// PEM file of CA certificates to trust. Defaults to the system's CAs.
    #[arg(long, env = "AWS_CA_BUNDLE")]
    ca_file: Option<PathBuf>,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

/// Where the load goes, and who signs it.
struct Site {
    targets: Vec<Server>,
    signer: Signer,
    servers: Vec<Watched>,
}

/// Runs `halo bench`.
///
/// # Errors
/// With a sentence for people; also when not a single request succeeded.
pub fn run(args: &BenchArgs) -> anyhow::Result<()> {
    let report = match (&args.plain, args.operation) {
        (Some(url), _) => plain(args, url)?,
        (None, Some(operation)) => s3(args, operation)?,
        (None, None) => bail!("name an operation (put, get, list, delete, mixed) or give --plain URL"),
    };
    if args.json {
        terminal::json(&report)?;
    } else {
        report.print();
    }
    if report.requests == 0 {
        bail!("no request succeeded");
    }
    Ok(())
}

/// The name goes into a header as it is.
fn policy_name(text: &str) -> Result<String, &'static str> {
    let fits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic());
    fits.then(|| text.to_owned())
        .ok_or("`halo admin policy list` shows the names of policies")
}

fn plain(args: &BenchArgs, url: &Url) -> anyhow::Result<Report> {
    let target = server_of(url, args.ca_file.as_deref())?;
    let path = url[url::Position::BeforePath..url::Position::AfterQuery].to_owned();
    measure(
        args,
        "plain",
        None,
        &load(args, vec![target], Kind::Plain { path }),
        &watched(&args.pids),
    )
}

fn s3(args: &BenchArgs, operation: Operation) -> anyhow::Result<Report> {
    let site = site(args)?;
    let run = format!("{:016x}", SystemRng.u64());
    let bucket = args.bucket.clone().unwrap_or_else(|| format!("halo-bench-{run}"));
    let objects = args.objects.unwrap_or_else(|| operation.objects_default(args.size));
    let s3 = Arc::new(S3Load {
        signer: site.signer.clone(),
        anonymous: args.anonymous,
        bucket: bucket.clone(),
        workload: Workload::new(operation, objects, run),
        payload: Payload::random(args.size, &SystemRng),
        page: args.page,
    });
    let load = load(args, site.targets, Kind::S3(s3.clone()));
    if args.bucket.is_none() {
        prepare::create_bucket(&load, &s3, args.storage_class.as_deref())?;
    }
    let bar = progress_bar(objects, "preparing");
    let prepared = Payload::random(operation.prepared_size(args.size), &SystemRng);
    prepare::fill(&load, &s3, objects, &prepared, &|| bar.inc(1))?;
    bar.finish_and_clear();
    let name = serde_json::to_value(operation)?.as_str().unwrap_or_default().to_owned();
    let report = measure(args, &name, Some(args.size), &load, &site.servers)?;
    if !args.keep {
        let bar = progress_bar(0, "removing");
        prepare::clean(&load, &s3, args.bucket.is_none(), &|| bar.inc(1))?;
        bar.finish_and_clear();
    }
    Ok(report)
}

fn measure(
    args: &BenchArgs,
    operation: &str,
    size_bytes: Option<u64>,
    load: &Load,
    servers: &[Watched],
) -> anyhow::Result<Report> {
    let client = [own()];
    let running = run::start(load).context("cannot start the load")?;
    std::thread::sleep(running.course.counted_from.saturating_duration_since(Instant::now()));
    let (servers_before, client_before, begun) = (ticks(servers), ticks(&client), running.course.counted_from);
    let disks_before = Disks::now();
    let (tally, ended) = watch(running, args);
    let seconds = (ended - begun).as_secs_f64();
    // Servers of which no process is known here have their disks elsewhere.
    let disks = Disks::now().since(&disks_before).filter(|_| !servers.is_empty());
    let servers_used = used(servers, &servers_before, &ticks(servers));
    let client_used = used(&client, &client_before, &ticks(&client)).remove(0);
    let about = Circumstances {
        operation: operation.to_owned(),
        size_bytes,
        concurrency: load.concurrency,
        threads: load.threads,
        seconds,
        disks,
    };
    Ok(Report::new(about, tally, servers_used, client_used))
}

/// Draws the progress until the load has ended.
fn watch(running: Running, args: &BenchArgs) -> (Tally, Instant) {
    let begun = Instant::now();
    let total = args.count.unwrap_or_else(|| milliseconds(args.duration));
    let bar = progress_bar(total, "measuring");
    while !running.finished() {
        let done = running.course.done();
        bar.set_position(if args.count.is_some() {
            done
        } else {
            milliseconds(begun.elapsed())
        });
        bar.set_message(format!("{done} requests"));
        std::thread::sleep(TICK);
    }
    bar.finish_and_clear();
    running.finish()
}

fn progress_bar(total: u64, what: &'static str) -> ProgressBar {
    let bar = if total == 0 {
        ProgressBar::new_spinner()
    } else {
        ProgressBar::new(total)
    };
    let style = ProgressStyle::with_template("{prefix} {wide_bar} {percent}% {msg}");
    bar.with_style(style.expect("the template is fixed")).with_prefix(what)
}

fn load(args: &BenchArgs, targets: Vec<Server>, kind: Kind) -> Load {
    Load {
        targets,
        kind,
        concurrency: args.concurrency as usize,
        threads: args.threads as usize,
        warm_up: if args.operation == Some(Operation::Delete) {
            Duration::ZERO
        } else {
            args.warm_up
        },
        until: args.count.map_or(Until::Elapsed(args.duration), Until::Requests),
    }
}

fn watched(pids: &[i32]) -> Vec<Watched> {
    pids.iter()
        .map(|pid| Watched {
            name: "server".to_owned(),
            pid: *pid,
        })
        .collect()
}

/// The cluster in `--data`, or what the options say; options win.
fn site(args: &BenchArgs) -> anyhow::Result<Site> {
    let cluster = args.data.as_deref().map(Cluster::find).transpose()?;
    let mut endpoints = args.endpoint.clone();
    let mut servers = watched(&args.pids);
    let (mut access_key, mut secret_key) = (args.access_key.clone(), args.secret_key.clone());
    let (mut region, mut ca_file) = (args.region.clone(), args.ca_file.clone());
    let session_token = session_token(args).filter(|_| cluster.is_none());
    if session_token.is_some_and(|token| !token.bytes().all(|byte| byte.is_ascii_graphic())) {
        bail!("the session token has a space or an invalid character: check AWS_SESSION_TOKEN");
    }
    let session_token = session_token.map(|token| Secret::new(token.to_owned()));
    if let Some(cluster) = cluster {
        let credentials = cluster.credentials()?;
        let all = cluster.plan.local().endpoints(Api::S3);
        let wanted = if args.spread { all.len() } else { 1 };
        endpoints = all
            .iter()
            .take(wanted)
            .filter_map(|endpoint| Url::parse(endpoint).ok())
            .collect();
        (access_key, secret_key) = (Some(credentials.access_key), Some(credentials.secret_key));
        region = cluster.plan.region.clone();
        ca_file = cluster.plan.tls.then(|| cluster.folder.certificate());
        let record = Processes::read(&cluster.folder)?;
        servers.extend(record.all_running().map(|p| Watched {
            name: p.name.clone(),
            pid: p.pid,
        }));
    }
    if endpoints.is_empty() {
        bail!("no endpoint: give --data DIR or --endpoint URL");
    }
    let access_key = access_key.context("no access key: give --data DIR, or set AWS_ACCESS_KEY_ID")?;
    let secret_key = secret_key.context("no secret key: give --data DIR, or set AWS_SECRET_ACCESS_KEY")?;
    let targets = endpoints
        .iter()
        .map(|url| server_of(url, ca_file.as_deref()))
        .collect::<Result<_, _>>()?;
    Ok(Site {
        targets,
        signer: Signer::new(access_key, secret_key, region)
            .with_session_token(session_token.as_ref().map(Secret::reveal)),
        servers,
    })
}

/// The environment's token belongs to the environment's key, and is never sent with another one.
fn session_token(args: &BenchArgs) -> Option<&str> {
    let is_inherited = |name, value: &Option<String>| std::env::var(name).ok() == *value;
    let fits =
        is_inherited("AWS_ACCESS_KEY_ID", &args.access_key) || !is_inherited("AWS_SESSION_TOKEN", &args.session_token);
    args.session_token.as_deref().filter(|token| fits && !token.is_empty())
}
