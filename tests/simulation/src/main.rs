//! Simulates a whole cluster in one process and on one thread. The proxies' engines, nodes, shards, devices and repair are the
//! real code. The network, disks and clocks are simulated and determined by one seed (CONTRIBUTING.md).
//!
//! Knows: every dependency that can be injected into `store` and `storage-node`. Must not know: how the promises are implemented.
//!
//! `simulation --seed 7` runs one seed and prints the result in one line. The exit code is 1 if a promise was violated.

mod backends;
mod backup_folders;
mod cached_index;
mod cluster;
mod disk;
mod history;
mod keeper;
mod keys;
mod ledger;
mod limits;
mod locked_bucket;
mod machine;
mod net;
mod operator;
mod os;
mod pace;
mod plan;
mod restore;
mod rng;
mod shard_operator;
mod site;
mod store_client;
mod trace;
mod truth;
mod values;
mod volume;
mod world;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use node::shard::VOTERS_MIN;

use crate::trace::Trace;
use crate::world::{Outcome, World};

/// Runs one seed.
#[derive(Parser)]
struct Args {
    /// Which.
    #[arg(long)]
    seed: u64,
    /// Writes every event to this file.
    #[arg(long)]
    trace: Option<PathBuf>,
    /// Writes what the machines log to standard error, at this level (`debug`, `node=trace`).
    #[arg(long)]
    log: Option<String>,
    /// Runs only the recovery of lost metadata stores, whatever the seed.
    #[arg(long)]
    recovery: bool,
    /// Runs only the scenario of object lock and lifecycle rules, whatever the seed.
    #[arg(long, conflicts_with = "recovery")]
    locks: bool,
    /// Runs only the scenario of backups and a restore, whatever the seed.
    #[arg(long, conflicts_with_all = ["recovery", "locks"])]
    backups: bool,
    /// Runs only a scenario with five voters, whatever the seed.
    #[arg(long, conflicts_with_all = ["recovery", "locks", "backups"])]
    voters: bool,
    /// Runs only the changes of voters and shards, with this many nodes.
    #[arg(long, conflicts_with_all = ["recovery", "locks", "backups", "voters"])]
    nodes: Option<u64>,
}

/// Every so many seeds schedule backups, and end with a restore.
const BACKUPS_EVERY: u64 = 3;
/// Every so many seeds end with the recovery of lost metadata stores, in a second cluster.
const RECOVERY_EVERY: u64 = 5;
/// Seeds with this last digit end with object lock and lifecycle rules instead. Half of them use erasure coding.
const LOCKS_DIGIT: u64 = 7;
/// Seeds with this last digit end with five voters instead.
const VOTERS_DIGIT: u64 = 2;

/// Changes of their number, or a recovery, by turns.
fn five_voters(seed: u64, trace: Trace) -> Outcome {
    let nodes = 5 + seed / 20 % 2;
    if (seed / 10).is_multiple_of(2) {
        World::run_voters(seed, nodes, trace)
    } else {
        World::run_recovery(seed, nodes, 5, trace)
    }
}

fn simulate(seed: u64, args: &Args, trace: Trace) -> Outcome {
    if let Some(nodes) = args.nodes {
        return World::run_voters(seed, nodes, trace);
    }
    let nodes = 3 + seed % 3;
    if args.locks {
        return World::run_locks(seed, trace);
    }
    if args.voters {
        return five_voters(seed, trace);
    }
    if args.recovery {
        return World::run_recovery(seed, nodes, VOTERS_MIN, trace);
    }
    let first = if args.backups || seed.is_multiple_of(BACKUPS_EVERY) {
        World::run_backups(seed, trace.clone())
    } else {
        World::new(seed, trace.clone()).run()
    };
    if args.backups || !first.broken.is_empty() {
        return first;
    }
    let second = if seed.is_multiple_of(RECOVERY_EVERY) {
        World::run_recovery(seed, nodes, VOTERS_MIN, trace)
    } else if seed % 10 == LOCKS_DIGIT {
        World::run_locks(seed, trace)
    } else if seed % 10 == VOTERS_DIGIT {
        five_voters(seed, trace)
    } else {
        return first;
    };
    Outcome {
        operations: first.operations,
        answered: first.answered,
        undecided: first.undecided,
        simulated_ms: first.simulated_ms + second.simulated_ms,
        ..second
    }
}

fn main() -> ExitCode {
    let args = Args::parse();
    // A panic inside a task would only end the task: here it ends the run.
    let told = std::panic::take_hook();
    let seed = args.seed;
    std::panic::set_hook(Box::new(move |panic| {
        told(panic);
        say(&format!("seed {seed} BROKEN panic: {panic}"));
        std::process::exit(1);
    }));
    let trace = match args.trace.as_deref().map(Trace::to_file) {
        None => Trace::default(),
        Some(Ok(trace)) => trace,
        Some(Err(error)) => {
            say(&format!("the trace cannot be written: {error}"));
            return ExitCode::FAILURE;
        }
    };
    if let Some(filter) = &args.log {
        let trace = trace.clone();
        let logs = tracing_subscriber::fmt()
            .with_env_filter(filter)
            .without_time()
            .with_ansi(false);
        logs.with_writer(move || trace.clone()).init();
    }
    // A thread of its own, so that its hash keys and what follows are drawn after the randomness was seeded.
    let run = std::thread::spawn(move || {
        os::seed_randomness(seed);
        simulate(seed, &args, trace)
    });
    let Ok(outcome) = run.join() else {
        return ExitCode::FAILURE;
    };
    let Outcome {
        digest,
        events,
        operations,
        answered,
        undecided,
        simulated_ms,
        broken,
    } = outcome;
    let verdict = if broken.is_empty() { "ok" } else { "BROKEN" };
    let mut line = format!(
        "seed {seed} {verdict} digest={digest:016x} events={events} operations={operations} answered={answered} \
         undecided={undecided} simulated_ms={simulated_ms}"
    );
    for promise in &broken {
        line.push_str("\n  ");
        line.push_str(promise);
    }
    say(&line);
    // Tasks of processes that still run are not asked to end.
    std::process::exit(i32::from(!broken.is_empty()));
}

fn say(line: &str) {
    // Nobody reads: nothing to do about it.
    let _ = writeln!(std::io::stdout(), "{line}");
}
