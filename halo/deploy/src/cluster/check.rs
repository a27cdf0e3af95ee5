//! `halo cluster check`: the checks that can run only on the node's own computer, before each start of the node.
//!
//! Knows: the output, and which user runs the checks. Must not know: what a node needs (`doctor::before_start`).

use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::Args;
use halo_cli::terminal;
use halo_config::load::{Loaded, load};
use halo_config::{Config, Role};

use super::handover::{Account, give};
use crate::doctor::{Finding, Verdict, before_start};

/// Check whether a node can start on this computer, and print each problem. Exits with 1 if it cannot.
#[derive(Args, Debug)]
pub(super) struct CheckArgs {
    /// The node's configuration file.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Service account. As root, chown the node's files and empty disks to it, then check as that user.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
}

/// Looks; false when the node cannot start.
///
/// # Errors
/// When the configuration is wrong or the user is not there.
pub(super) fn run(args: &CheckArgs) -> anyhow::Result<bool> {
    let account = args.user.as_deref().map(Account::named).transpose()?;
    if let Some(account) = account.filter(|account| !account.is_own()) {
        ensure!(rustix::process::geteuid().is_root(), "--user requires root");
        give(&load(&args.config, std::env::vars())?.config, &args.config, &account);
        account.take_on().context("--user")?;
    }
    let Loaded { config, unknown, .. } = load(&args.config, std::env::vars())?;
    for key in unknown {
        terminal::note(format!("halo: the configuration has an unknown key: {key}"));
    }
    let findings = before_start::findings(&config, &args.config);
    for finding in findings.iter().filter(|finding| finding.verdict != Verdict::Good) {
        terminal::note(format!("halo: {}", sentence(finding)));
    }
    let can_start = findings.iter().all(|finding| finding.verdict != Verdict::Bad);
    if can_start {
        terminal::line(format!("{} can start on this computer", name(&config)));
    }
    Ok(can_start)
}

fn name(config: &Config) -> String {
    match config.storage.as_ref().filter(|_| config.has(Role::Storage)) {
        Some(section) => format!("node {}", section.node),
        None => "this process".to_owned(),
    }
}

fn sentence(finding: &Finding) -> String {
    match &finding.remedy {
        Some(remedy) => format!("{}: {remedy}", finding.found),
        None => finding.found.clone(),
    }
}
