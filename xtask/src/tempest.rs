//! `cargo xtask tempest CHECKOUT`: runs OpenStack's own suite against a real cluster, and compares the results with the lists
//! of expected failures in `tests/conformance/tempest`.
//!
//! The caller provides the checkout (`git clone https://opendev.org/openstack/tempest`), which is not modified.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use clap::Args;

use crate::cargo::{Profile, build_programs, root, step};
use crate::expected::{Expected, Outcome, judge};

const API_TESTS: &str = r"^api\.(compute|network|volume)\.|^serial_tests\.api\.";
/// The others need a second host, IPv6, or a service that is switched off for this run.
const SCENARIO_TESTS: &str =
    r"^scenario\.test_(minimum_basic|server_|snapshot_pattern|stamp_pattern|volume_boot_pattern|volume_backup)";

const MOVE_TESTS: &str =
    r"^api\.compute\..*(migrat|shelve)|^scenario\.test_(shelve_instance|network_advanced_server_ops.*migrat)";

/// Where the suite is, and how it runs.
#[derive(Args)]
pub struct TempestArgs {
    /// Folder of a checkout of openstack/tempest.
    checkout: PathBuf,
    /// An executable to test instead of building one, with halo-agent in its folder.
    #[arg(long)]
    halo: Option<PathBuf>,
    /// The second run: the scenarios of compute and volumes, which log in to their VMs.
    #[arg(long)]
    scenarios: bool,
    /// The third run: migration and shelving, on two hosts.
    #[arg(long, conflicts_with = "scenarios")]
    moves: bool,
    /// Only tests whose name matches this regular expression, such as `^api\.volume\.`.
    #[arg(long, value_name = "REGEX")]
    only: Option<String>,
    /// Classes of tests that run at once.
    #[arg(long, default_value_t = 4)]
    jobs: usize,
    /// Nodes of the cluster.
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// Folder for logs and outcomes; a temporary one otherwise.
    #[arg(long)]
    out: Option<PathBuf>,
}

/// Runs the suite.
///
/// # Errors
/// When a test fails that is not expected to, or one passes that is.
pub fn run(args: &TempestArgs) -> anyhow::Result<()> {
    let checkout = args.checkout.canonicalize().context("the checkout's folder")?;
    let is_tempest = checkout.join("tempest/api").is_dir();
    ensure!(is_tempest, "{} is no checkout of tempest", checkout.display());
    let halo = match &args.halo {
        Some(halo) => halo.canonicalize().context("the executable")?,
        None => build_programs(Profile::Release)?,
    };
    let here = root().join("tests/conformance/tempest");
    let (tests, list) = match args.scenarios {
        true => (SCENARIO_TESTS, "scenarios-expected.txt"),
        false if args.moves => (MOVE_TESTS, "moves-expected.txt"),
        false => (API_TESTS, "api-expected.txt"),
    };
    let expected = Expected::read(&here.join(list))?;
    let temporary = tempfile::tempdir()?;
    let out = args.out.as_deref().unwrap_or(temporary.path());
    std::fs::create_dir_all(out)?;
    let out = out.canonicalize()?;
    let mut cloud = Command::new("python3");
    cloud.arg(here.join("cloud.py"));
    cloud.arg("--python").arg(python(&checkout)?);
    cloud.arg("--halo").arg(halo).arg("--checkout").arg(checkout);
    cloud.arg("--out").arg(&out);
    cloud.args(["--tests", args.only.as_deref().unwrap_or(tests)]);
    cloud.args([format!("--jobs={}", args.jobs), format!("--nodes={}", args.nodes)]);
    cloud.args(args.moves.then_some("--moves"));
    step(
        "tempest",
        cloud.args((args.scenarios || args.moves).then_some("--log-in")),
    )?;
    let outcomes = Outcome::read_all(&std::fs::read_to_string(out.join("outcomes.tsv"))?);
    judge(&expected, &outcomes, args.only.is_some(), service_of)
}

fn service_of(test: &str) -> &str {
    let test = test.trim_start_matches("serial_tests.").trim_start_matches("api.");
    test.split('.').next().unwrap_or(test)
}

/// A Python with tempest and its requirements: made once, kept in the user's cache.
fn python(checkout: &Path) -> anyhow::Result<PathBuf> {
    let home = std::env::var_os("HOME").context("HOME is not set")?;
    let venv = Path::new(&home).join(".cache/halo/tempest-venv");
    let python = venv.join("bin/python3");
    if !venv.join("bin/tempest").exists() {
        step("environment", Command::new("python3").args(["-m", "venv"]).arg(&venv))?;
        let mut install = Command::new(&python);
        install
            .args(["-m", "pip", "install", "--quiet", "setuptools<81"])
            .arg(checkout);
        // A clone without tags has no version of its own.
        step("tempest's requirements", install.env("PBR_VERSION", "45.0.0"))?;
    }
    Ok(python)
}
