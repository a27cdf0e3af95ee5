//! `halo cluster`: sets up a cluster on several computers from one file.
//!
//! ```text
//! hosts.toml -> hosts -> planned -> files -> folder       plan.rs does it, in this order
//!                           |-> difference -> steps
//! ```
//! Knows: the files that each computer receives, and the remaining manual steps. Must not know: how the operator logs in to a
//! computer.

mod authorities;
mod ca_change;
#[cfg(test)]
mod ca_tests;
pub(crate) mod certificates;
#[cfg(test)]
mod change_tests;
mod check;
mod console;
mod difference;
pub(crate) mod files;
mod first_admin;
mod folder;
mod handover;
pub(crate) mod hosts;
pub(crate) mod hosts_check;
mod init;
pub(crate) mod machine_config;
mod plan;
pub(crate) mod planned;
mod ports;
#[cfg(test)]
mod released_tests;
mod steps;
mod tolerance;
mod zone_names;

pub use machine_config::HEADER as PLANNED_HEADER;

use clap::{Args, Subcommand};

const EXAMPLES: &str = "Examples:
  halo cluster plan --example > hosts.toml    # then edit it to list your computers
  halo cluster plan hosts.toml                # write cluster/ and print the next steps";

/// Set up or change a cluster on several computers.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct ClusterArgs {
    #[command(subcommand)]
    action: ClusterAction,
}

#[derive(Subcommand, Debug)]
enum ClusterAction {
    Check(check::CheckArgs),
    Plan(plan::PlanArgs),
    Init(init::InitArgs),
}

/// Runs `halo cluster`; false when a sentence on standard error says what is wrong.
///
/// # Errors
/// With a sentence for people.
pub fn run(args: &ClusterArgs) -> anyhow::Result<bool> {
    match &args.action {
        // It looks as another user, which holds for its own thread: no runtime is there.
        ClusterAction::Check(args) => check::run(args),
        ClusterAction::Plan(args) => plan::run(args).map(|()| true),
        ClusterAction::Init(args) => halo_cli::small_runtime()?.block_on(init::run(args)).map(|()| true),
    }
}
