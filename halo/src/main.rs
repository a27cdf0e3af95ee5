//! The `halo` executable: the server and all commands.
//!
//! Knows: configuration, processes, wiring. Must not know: business logic, which belongs in the libraries. Exit codes: 0
//! success, 1 failure (with a message on standard error), 2 usage error.

#![allow(
    unreachable_pub,
    reason = "an executable has no outside; `pub` marks what other modules use"
)]

mod allocator;
mod reference;
#[cfg(test)]
mod released_tests;
mod serve;
mod volumes;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use clock::{SystemClock, WallClock};
use halo_admin::ring_live;
use halo_cli::{sentence, small_runtime, terminal};
use halo_deploy::{cluster, doctor, kubernetes, up};

const EXIT_CODES: &str = "Exit codes: 0 success, 1 failure (with the reason on standard error), 2 usage error.";

/// Object storage, images and VMs behind the S3 and OpenStack APIs.
#[derive(Parser, Debug)]
#[command(name = "halo", version, about, after_help = EXIT_CODES)]
struct Halo {
    #[command(subcommand)]
    command: HaloCommand,
}

#[derive(Subcommand, Debug)]
enum HaloCommand {
    Up(up::UpArgs),
    Down(up::DownArgs),
    Server(serve::ServerArgs),
    Cluster(cluster::ClusterArgs),
    Admin(halo_admin::commands::AdminArgs),
    Volume(volumes::VolumeArgs),
    /// Build and rebalance rings, like `ring-builder`. For a running cluster, use `apply`, `status`, `pause`, `resume`,
    /// `throttle` and `abort`.
    Ring(ring::command::Args),
    Bench(Box<halo_bench::BenchArgs>),
    Doctor(doctor::DoctorArgs),
    #[command(hide = true, subcommand)]
    Kubernetes(kubernetes::Task),
    #[command(hide = true)]
    Reference(reference::ReferenceArgs),
}

fn main() -> ExitCode {
    allocator::keep_freed_memory();
    allocator::start_with_small_pages();
    allocator::configure_glibc();
    let line: Vec<OsString> = std::env::args_os().collect();
    let done = match ring_live::parse(&line) {
        Some(args) => ring_live::run(args).map(|()| ExitCode::SUCCESS),
        None => run(Halo::parse_from(line).command),
    };
    done.unwrap_or_else(|error| {
        terminal::note(format!("halo: {}", sentence(&error)));
        ExitCode::FAILURE
    })
}

fn run(command: HaloCommand) -> anyhow::Result<ExitCode> {
    let good = match command {
        HaloCommand::Up(args) => up::up(args).map(|()| true)?,
        HaloCommand::Down(args) => up::down(args).map(|()| true)?,
        HaloCommand::Server(args) => serve::run(&args).map(|()| true)?,
        HaloCommand::Cluster(args) => cluster::run(&args)?,
        HaloCommand::Admin(args) => halo_admin::commands::run(args)?,
        HaloCommand::Volume(args) => small_runtime()?.block_on(volumes::run(args)).map(|()| true)?,
        HaloCommand::Ring(args) => return Ok(ring(&args)),
        HaloCommand::Bench(args) => halo_bench::run(&args).map(|()| true)?,
        HaloCommand::Doctor(args) if args.vm => doctor::run(&args, halo_admin::commands::check_vm(&args)?)?,
        HaloCommand::Doctor(args) => doctor::run(&args, Vec::new())?,
        HaloCommand::Kubernetes(task) => kubernetes::run(task).map(|()| true)?,
        HaloCommand::Reference(args) => reference::run(&args).map(|()| true)?,
    };
    Ok(if good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn ring(args: &ring::command::Args) -> ExitCode {
    let mut console = ring::command::Console {
        out: &mut std::io::stdout().lock(),
        complaints: &mut std::io::stderr().lock(),
        answers: &mut std::io::stdin().lock(),
    };
    ring::command::run(args, SystemClock.now_ms(), &mut console)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_commands_are_well_formed() {
        Halo::command().debug_assert();
    }
}
