//! `cargo xtask s3-tests CHECKOUT`: runs the public suite ceph/s3-tests against a real cluster, and compares the results with
//! `tests/conformance/s3-tests-expected.txt`.
//!
//! ```text
//! halo up (three nodes) -> projects and keys -> s3tests.conf -> pytest -> outcomes -> expected?
//! ```
//! The caller provides the checkout (`git clone https://github.com/ceph/s3-tests`). None of it is copied into this repository.

mod cluster;
mod configuration;
mod groups;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail};
use clap::Args;

use crate::cargo::{Profile, build_programs, has, root, step};
use crate::expected::{Expected, Outcome, judge};
use cluster::Cluster;
use configuration::Configuration;

/// One run of pytest.
struct Pass {
    name: &'static str,
    files: &'static [&'static str],
    /// An expression for `pytest -k`.
    selection: &'static str,
    is_parallel: bool,
    /// Makes `[s3 alt]` an IAM user of the `[iam]` account that is allowed this action, instead of another project.
    alt_may: Option<&'static str>,
}

const PASSES: [Pass; 4] = [
    // The first demands that its user owns no bucket. The second needs the name of a user that another test leaves
    // behind, because a group's member cannot be deleted; each pass has its own prefix for names.
    Pass {
        name: "alone",
        files: &["test_s3.py", "test_iam.py"],
        selection: "test_list_buckets_paginated or managed_group_policy_allow",
        is_parallel: false,
        alt_may: None,
    },
    Pass {
        name: "s3",
        files: &["test_s3.py", "test_headers.py", "test_s3select.py", "test_utils.py"],
        selection: "not test_list_buckets_paginated",
        is_parallel: true,
        alt_may: None,
    },
    // These test that a policy grants access, so the user starts with only what the suite's cleanup needs.
    Pass {
        name: "iam-allow",
        files: &["test_iam.py"],
        selection: "test_allow_",
        is_parallel: false,
        alt_may: Some("s3:ListAllMyBuckets"),
    },
    // These share users and their policies.
    Pass {
        name: "iam",
        files: &["test_iam.py", "test_sts.py", "test_sns.py"],
        selection: "not (test_allow_ or managed_group_policy_allow)",
        is_parallel: false,
        alt_may: Some("s3:*"),
    },
];
/// What pytest needs besides the suite's own requirements.
const PLUGINS: [&str; 2] = ["pytest-timeout", "pytest-xdist"];

/// Where the suite is, and how it runs.
#[derive(Args)]
pub struct S3TestsArgs {
    /// Folder of a checkout of ceph/s3-tests.
    checkout: PathBuf,
    /// An executable to test instead of building one.
    #[arg(long)]
    halo: Option<PathBuf>,
    /// Workers of pytest.
    #[arg(long, default_value_t = 4)]
    jobs: usize,
    /// Seconds one test may take.
    #[arg(long, default_value_t = 300)]
    timeout: u64,
    /// Only tests whose name fits this expression (pytest -k); nothing is compared with the list of the others.
    #[arg(short, long, default_value_if("classes", "true", "transition"))]
    keyword: Option<String>,
    /// The second run: maps three storage classes and, without --keyword, runs the transition tests.
    #[arg(long)]
    classes: bool,
    /// Folder for logs and outcomes; a temporary one otherwise.
    #[arg(long)]
    out: Option<PathBuf>,
}

/// Runs the suite.
///
/// # Errors
/// When a test fails that is not expected to, or one passes that is.
pub fn run(args: &S3TestsArgs) -> anyhow::Result<()> {
    let checkout = args.checkout.canonicalize().context("the checkout's folder")?;
    if !checkout.join("s3tests/functional").is_dir() {
        bail!("{} is no checkout of ceph/s3-tests", checkout.display());
    }
    let halo = match &args.halo {
        Some(halo) => halo.canonicalize().context("the executable")?,
        None => build_programs(Profile::Release)?,
    };
    let expected = Expected::read(&root().join("tests/conformance/s3-tests-expected.txt"))?;
    let temporary = tempfile::tempdir()?;
    let out = args.out.clone().unwrap_or_else(|| temporary.path().join("out"));
    std::fs::create_dir_all(&out)?;
    let out = out.canonicalize()?;
    let python = python(&checkout)?;
    let cluster = Cluster::start(&halo, &temporary.path().join("data"), args.classes)?;
    let classes = if args.classes { cluster.map_classes()? } else { "" };
    let configuration = Configuration::create(&cluster, classes)?;
    let outcomes = out.join("outcomes.tsv");
    if outcomes.exists() {
        std::fs::remove_file(&outcomes)?;
    }
    let suite = Suite {
        args,
        python: &python,
        checkout: &checkout,
        out: &out,
    };
    for pass in &PASSES {
        suite.run(pass, &configuration)?;
    }
    drop(cluster);
    let text = std::fs::read_to_string(&outcomes).context("pytest wrote no outcomes; look at its log")?;
    judge(
        &expected,
        &Outcome::read_all(&text),
        args.keyword.is_some(),
        groups::group_of,
    )
}

/// The environment for the suite: made once, kept in the user's cache.
fn python(checkout: &Path) -> anyhow::Result<PathBuf> {
    let home = std::env::var_os("HOME").context("HOME is not set")?;
    let made = std::env::var_os("HALO_S3TESTS_VENV").map(PathBuf::from);
    let venv = made.unwrap_or_else(|| Path::new(&home).join(".cache/halo/s3tests-venv"));
    let python = venv.join("bin/python3");
    if !python.exists() || !has(venv.join("bin/pytest"), "--version") {
        step("environment", Command::new("python3").args(["-m", "venv"]).arg(&venv))?;
        let mut install = Command::new(&python);
        install.args(["-m", "pip", "install", "--quiet", "-r"]);
        install.arg(checkout.join("requirements.txt")).args(PLUGINS);
        step("the suite's requirements", &mut install)?;
    }
    Ok(python)
}

struct Suite<'a> {
    args: &'a S3TestsArgs,
    python: &'a Path,
    checkout: &'a Path,
    out: &'a Path,
}

impl Suite<'_> {
    /// Runs some tests; that some fail is no error here.
    fn run(&self, pass: &Pass, configuration: &Configuration) -> anyhow::Result<()> {
        eprintln!("== {}: {} ({})", pass.name, pass.files.join(" "), pass.selection);
        let text = match pass.alt_may {
            Some(action) => {
                eprintln!("== setting: [s3 alt] is an IAM user of [iam] that is allowed {action}");
                configuration.with_iam_user(self.python, pass.name, action)?.text()
            }
            None => configuration.text(),
        };
        let [conf, log] = ["conf", "log"].map(|extension| self.out.join(pass.name).with_extension(extension));
        std::fs::write(&conf, text)?;
        let mut command = Command::new(self.python);
        command.args([
            "-m",
            "pytest",
            "-p",
            "outcomes",
            "-p",
            "no:cacheprovider",
            "-q",
            "--tb=short",
        ]);
        command.arg(format!("--timeout={}", self.args.timeout));
        if pass.is_parallel {
            command.args(["-n", self.args.jobs.to_string().as_str(), "--dist", "load"]);
        }
        command.arg("-k").arg(match &self.args.keyword {
            Some(keyword) => format!("({}) and ({keyword})", pass.selection),
            None => pass.selection.to_owned(),
        });
        let file = std::fs::File::create(&log)?;
        command
            .args(pass.files.iter().map(|file| format!("s3tests/functional/{file}")))
            .current_dir(self.checkout)
            .env("PYTHONPATH", root().join("tests/conformance"))
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("S3TEST_CONF", conf)
            .env("HALO_OUTCOMES", self.out.join("outcomes.tsv"))
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .stdout(file.try_clone()?)
            .stderr(file);
        let status = command.status().context("pytest could not be started")?;
        // 0: all passed; 1: some failed; 5: the keyword fits none.
        match status.code() {
            Some(0 | 1 | 5) => Ok(()),
            _ => bail!("pytest: {status}; see {}", log.display()),
        }
    }
}
