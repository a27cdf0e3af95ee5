//! `cargo xtask bench`: the measurements of docs/benchmarks.md, in one run on one computer.
//!
//! `halo bench` generates all loads: against a Halo cluster (synced writes, three copies), against the same with every sync
//! delayed, and against nginx serving the same sizes, if it is installed. The run also measures MD5 on one core and raw disk
//! writes, because ratios say more than absolute numbers from an unknown computer. Profiles are taken in separate runs.

mod beside;
mod cluster;
mod images;
mod nginx;
mod peer;
mod profile;
mod ratios;
mod reference;
mod samples;
mod scale;
mod site;
mod table;
mod uploaders;

use std::fmt;
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;

use self::beside::Comparison;
use self::cluster::{Cluster, Shape};
use self::nginx::Nginx;
use self::reference::Reference;
use self::table::Row;
use crate::cargo::{Profile, build_programs, root};

/// Which measurements, and how long each takes.
#[derive(Args)]
pub struct BenchArgs {
    /// Seconds of each measurement.
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// Seconds of each profile; 0 takes none.
    #[arg(long, default_value_t = 8)]
    profile_seconds: u64,
    /// Folder on the disk to measure; a temporary one is made inside.
    #[arg(long)]
    work: Option<PathBuf>,
    /// An executable to measure that was built before, instead of building it now.
    #[arg(long)]
    halo: Option<PathBuf>,
    /// Write the table to docs/benchmark-results.md between its marks, besides printing it.
    #[arg(long)]
    write: bool,
    /// Only compare one device with few blobs and with millions.
    #[arg(long)]
    scale: bool,
    /// Compare with this running S3 store instead of nginx. May be repeated; all stores must accept the key in
    /// `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`.
    #[arg(long, value_name = "NAME=URL", value_parser = peer::peer, conflicts_with = "scale")]
    beside: Vec<peer::Peer>,
    /// Add this earlier `halo` executable to the comparison.
    #[arg(long, value_name = "PROGRAM", conflicts_with = "scale")]
    before: Option<PathBuf>,
    /// In a comparison, also measure `aws`, `rclone` and `restic`, a separate proxy and TLS.
    #[arg(long)]
    full: bool,
}

/// What a run rewrites in docs/benchmark-results.md.
#[derive(Clone, Copy)]
enum Part {
    Measured,
    Scale,
    Beside,
}

/// One load: what, how large, how many connections.
struct Load {
    operation: &'static str,
    size: &'static str,
    connections: u32,
    /// It ends after so many requests, not by time: large uploads that are cut off would cost without counting.
    count: Option<u64>,
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {}, {}",
            self.operation.to_uppercase(),
            self.size,
            self.connections
        )
    }
}

impl Load {
    const fn new(operation: &'static str, size: &'static str, connections: u32) -> Self {
        Self {
            operation,
            size,
            connections,
            count: None,
        }
    }

    const fn counted(self, count: u64) -> Self {
        let count = Some(count);
        Self { count, ..self }
    }

    /// The words that say when it ends.
    fn end(&self, seconds: u64) -> [String; 2] {
        match self.count {
            Some(count) => ["--count".to_owned(), count.to_string()],
            None => ["--duration".to_owned(), format!("{seconds}s")],
        }
    }

    /// A warm-up ends by time, so a counted load has none.
    fn warm_up(&self) -> &'static [&'static str] {
        match self.count {
            Some(_) => &["--warm-up", "0s"],
            None => &[],
        }
    }

    /// The words by which `halo` makes it.
    fn words(&self) -> [String; 7] {
        let connections = self.connections.to_string();
        [
            "bench",
            self.operation,
            "--json",
            "--size",
            self.size,
            "--concurrency",
            &connections,
        ]
        .map(str::to_owned)
    }

    /// Whether its costs are named.
    fn profiled(&self) -> bool {
        matches!(self.operation, "put" | "get") && matches!(self.size, "4KiB" | "64MiB")
    }
}

const LOADS: [Load; 8] = [
    Load::new("put", "4KiB", 64),
    Load::new("get", "4KiB", 64),
    Load::new("put", "1MiB", 8).counted(800),
    Load::new("get", "1MiB", 8),
    Load::new("put", "64MiB", 2).counted(16),
    Load::new("get", "64MiB", 2),
    Load::new("list", "4KiB", 8),
    Load::new("mixed", "4KiB", 32),
];
/// How much longer every sync takes in the run that shows how many writers share one.
const SYNC_DELAY_MS: &str = "5";

/// Measures, prints, and keeps the table when asked to.
///
/// # Errors
/// When a cluster does not start or a measurement fails.
pub fn run(args: &BenchArgs) -> anyhow::Result<()> {
    let work = args.work.clone().unwrap_or_else(std::env::temp_dir);
    let work = tempfile::Builder::new()
        .prefix("halo-bench-")
        .tempdir_in(work)
        .context("a folder to measure in")?;
    if args.scale {
        let (table, missed) = scale::measure(work.path())?;
        show(args, Part::Scale, &table)?;
        anyhow::ensure!(
            !missed,
            "with millions of blobs a request costs more than {} times as much",
            scale::RATIO_MAX
        );
        return Ok(());
    }
    let halo = args.halo.clone().map_or_else(|| build_programs(Profile::Release), Ok)?;
    let reference = Reference::measure(&halo, work.path())?;
    if !args.beside.is_empty() || args.before.is_some() {
        let comparison = Comparison {
            halo: &halo,
            before: args.before.as_deref(),
            peers: &args.beside,
            work: work.path(),
            seconds: args.seconds,
            full: args.full,
        };
        let text = [reference.lines(), &comparison.measure()?].join("\n");
        return show(args, Part::Beside, &text);
    }
    let (mut rows, mut costs) = (Vec::new(), Vec::new());

    let separate = Cluster::start(&halo, &work.path().join("separate"), Shape::Separate, &[])?;
    for load in &LOADS {
        rows.push(separate.measure(ratios::SEPARATE, load, args.seconds)?);
    }
    for (load, row) in LOADS.iter().zip(&rows).filter(|(load, _)| load.profiled()) {
        costs.extend(profiled(&separate, load, row, args.profile_seconds, work.path())?);
    }
    separate.end()?;

    let all = Cluster::start(&halo, &work.path().join("all"), Shape::AllRoles, &[])?;
    for load in LOADS.iter().filter(|load| load.operation == "get") {
        rows.push(all.measure(ratios::ALL_ROLES, load, args.seconds)?);
    }
    all.end()?;

    let delayed = ["--sync-delay-ms", SYNC_DELAY_MS];
    let slow = Cluster::start(&halo, &work.path().join("slow"), Shape::Separate, &delayed)?;
    rows.push(slow.measure(ratios::DELAYED, &LOADS[0], args.seconds)?);
    slow.end()?;

    let images = images::measure(&halo, work.path())?;
    rows.extend(nginx_rows(&halo, work.path(), args.seconds)?);
    // The page has the rates of the comparison with other stores, so these are only printed.
    writeln!(std::io::stdout(), "{}", table::render(&rows))?;
    let text = [
        reference.lines(),
        &ratios::render(&rows, &reference),
        &images,
        &format!("Where the servers' CPU time goes:\n\n{}", costs.concat()),
    ]
    .join("\n");
    show(args, Part::Measured, &text)
}

fn show(args: &BenchArgs, part: Part, text: &str) -> anyhow::Result<()> {
    std::io::stdout().write_all(text.as_bytes())?;
    if args.write {
        keep(&root().join("docs/benchmark-results.md"), part, text)?;
    }
    Ok(())
}

/// One line about what a load costs; `None` where nothing may be sampled.
fn profiled(cluster: &Cluster, load: &Load, row: &Row, seconds: u64, work: &Path) -> anyhow::Result<Option<String>> {
    if seconds == 0 {
        return Ok(None);
    }
    let Some(costs) = cluster.profile(load, seconds, &work.join("perf.data"))? else {
        return Ok(None);
    };
    let (whole, unit) = match (row.us_per_request, row.seconds_per_gib) {
        (Some(us), _) if load.size == "4KiB" => (us, "us"),
        (_, Some(seconds)) => (seconds, "s/GiB"),
        _ => return Ok(None),
    };
    Ok(Some(format!(
        "- {} ({whole:.2} {unit}): {}.\n",
        row.load,
        costs.line(whole, unit)
    )))
}

/// nginx with the same sizes and the same load generator.
fn nginx_rows(halo: &Path, work: &Path, seconds: u64) -> anyhow::Result<Vec<Row>> {
    let Some(nginx) = Nginx::start(&work.join("nginx"))? else {
        eprintln!("nginx is not installed: its rows are left out (apt-get install nginx-light)");
        return Ok(Vec::new());
    };
    let gets = LOADS.iter().filter(|load| load.operation == "get");
    gets.map(|load| nginx.measure(halo, load, seconds)).collect()
}

/// Replaces what stands between the part's two marks.
fn keep(page: &Path, part: Part, text: &str) -> anyhow::Result<()> {
    let (begin, end) = match part {
        Part::Measured => ("<!-- measured: begin -->\n", "<!-- measured: end -->\n"),
        Part::Scale => ("<!-- scale: begin -->\n", "<!-- scale: end -->\n"),
        Part::Beside => ("<!-- beside: begin -->\n", "<!-- beside: end -->\n"),
    };
    let old = std::fs::read_to_string(page).unwrap_or_else(|_| format!("# Benchmarks\n\n{begin}{end}"));
    let (head, rest) = old
        .split_once(begin)
        .context("docs/benchmark-results.md has lost its first mark")?;
    let (_, tail) = rest
        .split_once(end)
        .context("docs/benchmark-results.md has lost its last mark")?;
    std::fs::write(page, format!("{head}{begin}{text}\n{end}{tail}")).context("docs/benchmark-results.md")
}
