//! `cargo xtask sim`: builds the simulation and runs many seeds of it, each in a process of its own (CONTRIBUTING.md).

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::{Context, bail};
use clap::Args;
use clock::{SystemClock, WallClock};
use indicatif::{ProgressBar, ProgressStyle};

use crate::cargo::{Profile, TIMED_OUT, build, within};
use crate::report::{ONLY_FULL, Outcome, Report};

/// Seeds run when no number is given.
const FIXED: u64 = 200;
/// New seeds in `./dev test --full`.
const FRESH: u64 = 20;
/// Run with `--full`, because no other seed is known to find their bugs. In 88000102 a node founds a shard together with a
/// store that it has not registered. In 93000342 a node whose disk was full at its first start is killed soon after its store opens.
/// In 98001222 a replaced computer votes for a member that has never met its former store. In 100000042 the response to a
/// call with a long deadline is lost. In 100000682 a new cluster loses its founder's store. In 100001327 a repair needs a fragment
/// on a handoff that the queue has forgotten. In 101001348 a node is lost, and the others restart, before its shard is bootstrapped.
const FOUND_BUGS: [u64; 7] = [
    88_000_102,
    93_000_342,
    98_001_222,
    100_000_042,
    100_000_682,
    100_001_327,
    101_001_348,
];
/// `./dev test` runs the unoptimised build, and this many times fewer seeds.
const FEWER: u64 = 10;
/// A seed that runs longer hangs.
const SEED_SECONDS_MAX: u32 = 300;
const LARGE_SECONDS_MAX: u32 = 1800;
/// Failures shown in full; more are counted.
const SHOWN_MAX: usize = 5;

/// Which seeds.
#[derive(Args)]
pub struct SimArgs {
    /// How many.
    #[arg(long, default_value_t = FIXED)]
    seeds: u64,
    /// The first.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Only this one, and what came out of it.
    #[arg(long, conflicts_with_all = ["seeds", "from"])]
    seed: Option<u64>,
    /// With `--seed`: every event goes to this file.
    #[arg(long, requires = "seed", default_missing_value = "sim-trace.txt", num_args = 0..=1)]
    trace: Option<PathBuf>,
    /// With `--seed`: what the machines log, at this level.
    #[arg(long, requires = "seed")]
    log: Option<String>,
    /// Seeds run at the same time; as many as there are processors by default.
    #[arg(long)]
    jobs: Option<usize>,
    /// Use the unoptimised build, which is quicker to make and slower to run.
    #[arg(long)]
    debug: bool,
}

/// Runs what was asked for.
///
/// # Errors
/// When a seed breaks a promise.
pub fn run(args: &SimArgs) -> anyhow::Result<()> {
    let program = program(if args.debug { Profile::Debug } else { Profile::Release })?;
    if let Some(seed) = args.seed {
        return one(&program, seed, args);
    }
    many(&program, (args.from..args.from + args.seeds).collect(), args.jobs)
}

/// The fixed seeds, and some that nobody has run before.
pub fn verify(full: bool, report: &mut Report) {
    let (profile, fewer) = if full {
        (Profile::Release, 1)
    } else {
        (Profile::Debug, FEWER)
    };
    let (fixed, fresh) = (FIXED / fewer, SystemClock.now_ms());
    let found_bugs = FOUND_BUGS.into_iter().filter(|_| full);
    let seeds = (1..=fixed)
        .chain(found_bugs)
        .chain(fresh..fresh + FRESH / fewer)
        .collect();
    let done = program(profile).and_then(|program| many(&program, seeds, None));
    report.add("simulation", &format!("seeds 1 to {fixed} and new ones"), done);
    let large = || {
        let mut command = Command::new(program(profile)?);
        let said = within(LARGE_SECONDS_MAX, command.args(["--seed", "1", "--nodes", "100"])).output();
        failure(1, said).map_or(Ok(()), |failure| bail!(failure))
    };
    if full {
        report.add("simulation", "100 nodes", large());
    } else {
        report.add("simulation", "100 nodes", Outcome::Skipped(ONLY_FULL.to_owned()));
        let rest = format!("seeds {} to {FIXED}", fixed + 1);
        report.add("simulation", &rest, Outcome::Skipped(ONLY_FULL.to_owned()));
    }
}

fn program(profile: Profile) -> anyhow::Result<PathBuf> {
    Ok(build(profile, &["simulation"])?.join("simulation"))
}

fn one(program: &Path, seed: u64, args: &SimArgs) -> anyhow::Result<()> {
    let mut command = Command::new(program);
    command.args(["--seed", &seed.to_string()]);
    if let Some(trace) = &args.trace {
        command.arg("--trace").arg(trace);
    }
    if let Some(log) = &args.log {
        command.args(["--log", log]);
    }
    let status = command.status().with_context(|| format!("cannot run {program:?}"))?;
    if let Some(trace) = &args.trace {
        eprintln!("every event is in {}", trace.display());
    }
    if !status.success() {
        bail!("seed {seed} broke a promise");
    }
    Ok(())
}

fn many(program: &Path, seeds: Vec<u64>, jobs: Option<usize>) -> anyhow::Result<()> {
    let jobs = jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, std::num::NonZero::get));
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} seeds, {per_sec}, {eta} left  {msg}")?;
    let bar = ProgressBar::new(seeds.len() as u64).with_style(style);
    let (next, failed, begun) = (AtomicU64::new(0), Mutex::new(Vec::new()), Instant::now());
    let work = || {
        while let Some(seed) = seeds.get(usize::try_from(next.fetch_add(1, Ordering::SeqCst)).unwrap_or(usize::MAX)) {
            let said = within(
                SEED_SECONDS_MAX,
                Command::new(program).args(["--seed", &seed.to_string()]),
            )
            .output();
            if let Some(failure) = failure(*seed, said) {
                let mut failed = failed.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
                failed.push((*seed, failure));
                bar.set_message(format!("{} failed", failed.len()));
            }
            bar.inc(1);
        }
    };
    std::thread::scope(|scope| {
        (0..jobs).for_each(|_| drop(scope.spawn(work)));
    });
    bar.finish_and_clear();
    let mut failed = failed.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner);
    failed.sort();
    for (seed, failure) in failed.iter().take(SHOWN_MAX) {
        eprintln!("{failure}\n  again, with every event: cargo xtask sim --seed {seed} --trace\n");
    }
    eprintln!(
        "== simulation: {} seeds in {:.0} s, {} failed",
        seeds.len(),
        begun.elapsed().as_secs_f64(),
        failed.len()
    );
    if failed.is_empty() {
        return Ok(());
    }
    let all: Vec<String> = failed.iter().map(|(seed, _)| seed.to_string()).collect();
    bail!("promises were broken by seeds {}", all.join(", "))
}

/// What a seed said, unless all is well.
fn failure(seed: u64, said: std::io::Result<Output>) -> Option<String> {
    match said {
        Ok(output) if output.status.success() => None,
        Ok(output) if output.status.code() == Some(TIMED_OUT) => {
            Some(format!("seed {seed} timed out after {SEED_SECONDS_MAX} s"))
        }
        Ok(output) => {
            let (out, err) = (
                String::from_utf8_lossy(&output.stdout),
                String::from_utf8_lossy(&output.stderr),
            );
            Some(format!("{}{}", out.trim_end(), err.trim_end()))
        }
        Err(error) => Some(format!("seed {seed} did not run: {error}")),
    }
}
