//! The project's tasks: `cargo xtask --help` lists them.
//!
//! Knows: the tree, cargo, and the programs the tests need. Must not know: what Halo does.

#![allow(
    unreachable_pub,
    reason = "an executable has no outside; `pub` marks what other modules use"
)]

mod bench;
mod book;
mod cargo;
mod expected;
mod kept;
mod lint;
mod released;
mod report;
mod s3_tests;
mod sim;
mod suites;
mod tempest;
mod tidy;
mod unit_tests;
mod verify;
mod web;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use workspace_hack as _;

use crate::report::Report;
use crate::suites::SuiteArgs;

/// The project's tasks.
#[derive(Parser)]
#[command(name = "cargo xtask")]
struct Xtask {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Check everything; writes nothing to the tree. What CI runs.
    Verify(verify::VerifyArgs),
    /// Format the tree and apply what clippy can mend by itself.
    Fix,
    /// Build without optimising, and start a cluster on this computer: `cargo xtask up -- --nodes 1`.
    Up {
        /// Options of `halo up`.
        #[arg(last = true)]
        options: Vec<String>,
    },
    /// Check the house rules: sizes of files, names, first paragraphs, directions of dependencies.
    Tidy,
    /// Build the manual with mdBook, into the folder `book` of the target folder.
    Book,
    /// Check the console's pages without a browser: types, lints, unit tests, and that console/dist is their build.
    Web {
        /// Only rebuild console/dist.
        #[arg(long)]
        write: bool,
    },
    /// The web console in Chromium, against real clusters.
    Console(SuiteArgs),
    /// Real clients against real processes.
    Acceptance(SuiteArgs),
    /// Killed, paused and cut processes, spoiled disks and stores, under the load of real clients.
    Faults(SuiteArgs),
    /// OpenStack's own clients against real processes.
    Openstack(SuiteArgs),
    /// Images and machines, in a network without a way out. Needs root.
    Machines(SuiteArgs),
    /// Alert rules and dashboard, by a real Prometheus that watches a cluster.
    Monitoring(SuiteArgs),
    /// A cluster on several machines, by the commands of the manual. Needs root.
    Hosts(SuiteArgs),
    /// Every command block of docs/operations.md, against a real cluster; with --full also the backup and MinIO guides.
    Operations(SuiteArgs),
    /// The Debian packages, installed, upgraded and removed in a copy of this system. Needs root.
    Package(SuiteArgs),
    /// The Helm chart and `halo admin apply`; with --full in a real Kubernetes, which needs root.
    Chart(SuiteArgs),
    /// Imports, replication and events; with --full also with MinIO and RabbitMQ.
    Transfer(SuiteArgs),
    /// The packages on emulated Debian computers with systemd, AppArmor and firewalls, and real power cuts. Needs root.
    Systems(SuiteArgs),
    /// The public tests ceph/s3-tests against a real cluster.
    S3Tests(s3_tests::S3TestsArgs),
    /// Swift's real clients against real processes.
    Swift(SuiteArgs),
    /// Swift's own functional tests against a real cluster.
    SwiftTests(suites::SwiftTestsArgs),
    /// OpenStack's own suite for compute, networks and volumes against a real cluster. Needs root.
    Tempest(tempest::TempestArgs),
    /// The whole cluster simulated, seed by seed.
    Sim(sim::SimArgs),
    /// The measurements of docs/benchmarks.md.
    Bench(bench::BenchArgs),
}

fn main() -> ExitCode {
    let suite =
        |name, args| suites::build_and_run(name, &args).map(|report| report.map_or(ExitCode::SUCCESS, summarize));
    let done = |result: anyhow::Result<()>| result.map(|()| ExitCode::SUCCESS);
    let code = match Xtask::parse().task {
        Task::Verify(args) => verify::run(&args).map(summarize),
        Task::Fix => done(cargo::fix()),
        Task::Up { options } => done(cargo::up(&options)),
        Task::Tidy => done(tidy::run()),
        Task::Book => done(book::build()),
        Task::Web { write: true } => done(web::build()),
        Task::Web { write: false } => Ok(summarize(web::verify())),
        Task::Console(args) => suite("console", args),
        Task::Acceptance(args) => suite("acceptance", args),
        Task::Faults(args) => suite("faults", args),
        Task::Openstack(args) => suite("openstack", args),
        Task::Machines(args) => suite("machines", args),
        Task::Monitoring(args) => suite("monitoring", args),
        Task::Hosts(args) => suite("hosts", args),
        Task::Operations(args) => suite("operations", args),
        Task::Package(args) => suite("package", args),
        Task::Chart(args) => suite("chart", args),
        Task::Transfer(args) => suite("transfer", args),
        Task::Systems(args) => suite("systems", args),
        Task::Swift(args) => suite("swift", args),
        Task::S3Tests(args) => done(s3_tests::run(&args)),
        Task::SwiftTests(args) => done(suites::swift_tests(&args)),
        Task::Tempest(args) => done(tempest::run(&args)),
        Task::Sim(args) => done(sim::run(&args)),
        Task::Bench(args) => done(bench::run(&args)),
    };
    code.unwrap_or_else(|error| {
        eprintln!("xtask: {error:#}");
        ExitCode::FAILURE
    })
}

#[allow(clippy::print_stdout, reason = "these lines are the result")]
fn summarize(report: Report) -> ExitCode {
    println!("\n{report}");
    if report.is_green() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
