//! `cargo xtask faults`: starts `tests/faults/run.py`, which breaks real processes under the load of real clients.

use std::path::PathBuf;

use clap::Args;

use crate::{cases, released};

/// The cases that need an earlier release.
const WITH_PREVIOUS: [&str; 3] = ["mixed_version", "downgrade_too_late", "downgrade_of_one_away"];

/// Which cases, and where the result goes.
#[derive(Args)]
pub struct FaultsArgs {
    /// Short times, and a selection of cases: what every change is tested with.
    #[arg(long)]
    small: bool,
    /// Every case in full size; and builds release 0.1 for the cluster of mixed versions, once for this computer.
    #[arg(long, conflicts_with = "small")]
    full: bool,
    /// Only these cases.
    #[arg(long)]
    only: Vec<String>,
    /// The previous release's executable, for the cluster of mixed versions.
    #[arg(long)]
    previous: Option<PathBuf>,
    /// Write the result as Markdown to this file.
    #[arg(long)]
    report: Option<PathBuf>,
    /// Folder that keeps the servers' logs of a failed case.
    #[arg(long)]
    logs: Option<PathBuf>,
}

impl FaultsArgs {
    /// What every change is tested with.
    pub fn small() -> Self {
        Self {
            small: true,
            full: false,
            only: Vec::new(),
            previous: None,
            report: None,
            logs: None,
        }
    }
}

/// Builds the executable and runs the cases against it.
///
/// # Errors
/// When a case fails.
pub fn run(args: &FaultsArgs) -> anyhow::Result<()> {
    let is_mixed = args.only.is_empty() || args.only.iter().any(|case| WITH_PREVIOUS.contains(&case.as_str()));
    let previous = match &args.previous {
        None if args.full && is_mixed => Some(released::program()?),
        given => given.clone(),
    };
    cases::run("faults", &args.only, |command| {
        if args.small {
            command.arg("--small");
        }
        for (option, path) in [
            ("--previous", &previous),
            ("--report", &args.report),
            ("--logs", &args.logs),
        ] {
            if let Some(path) = path {
                command.arg(option).arg(path);
            }
        }
    })
}
