//! The end-to-end suites: each is a `tests/NAME/run.py` that drives real processes. Their shared code is in `tests/kit`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use clap::Args;
use serde::Deserialize;

use crate::cargo::{Profile, build_programs, root, step};
use crate::released;
use crate::report::{Outcome, Report};

/// All suites, in lanes that take about equally long. Cases mostly wait, so `./dev test` runs the lanes side by side.
pub const LANES: [&[&str]; 3] = [
    &["faults", "operations", "swift", "chart", "transfer"],
    &["machines", "hosts", "package", "monitoring", "systems"],
    &["openstack", "acceptance", "console"],
];
/// The cases that need idle cores, by suite, and therefore run after the lanes of `--full`: `logins` queues password hashes,
/// which run at low priority, `slow_senders` sends 50 MiB/s, `many_nodes` runs 48 nodes, the others measure, and an emulated
/// computer takes a whole core. An empty list means the whole suite.
pub const ALONE: [(&str, &[&str]); 7] = [
    ("faults", &["many_nodes"]),
    ("acceptance", &["slow_senders"]),
    ("openstack", &["judging", "logins"]),
    ("console", &["numbers", "open-pages"]),
    ("chart", &["speed"]),
    ("transfer", &["speed"]),
    ("systems", &[]),
];
/// Its full sizes take hours and up to 64 GiB of disk, so `./dev test --full` runs all its cases in their small sizes.
pub const HOURS_IN_FULL_SIZE: &str = "acceptance";
/// The cases that run an earlier release begin with these words.
const WITH_PREVIOUS: [&str; 7] = [
    "mixed_version",
    "upgrade_",
    "downgrade_",
    "backup_of_earlier_release",
    "scoped_key_with_old_proxy",
    "network_speed",
    "boot_speed",
];

/// Which cases, with which build.
#[derive(Args, Default)]
pub struct SuiteArgs {
    /// Every case in full size, with the optimised programs.
    #[arg(long)]
    full: bool,
    /// Every case in its small size, with the optimised programs.
    #[arg(long, conflicts_with = "full")]
    all: bool,
    /// Use the optimised programs.
    #[arg(long)]
    release: bool,
    /// Only this case; may be repeated.
    #[arg(long, value_name = "CASE")]
    only: Vec<String>,
    /// Further options of the suite's run.py, such as `-- --logs DIR`; `-- --help` lists them and the cases.
    #[arg(last = true)]
    options: Vec<OsString>,
}

impl SuiteArgs {
    /// The cases in the lanes of `./dev test`, or of `./dev test --full`.
    pub fn of_dev_test(suite: &str, full: bool) -> Self {
        let alone = ALONE.into_iter().find(|(name, _)| full && suite == *name);
        let without = alone.map_or(&[][..], |(_, cases)| cases).iter();
        Self {
            full: full && suite != HOURS_IN_FULL_SIZE,
            all: full && suite == HOURS_IN_FULL_SIZE,
            options: without
                .flat_map(|case| ["--without", case])
                .map(OsString::from)
                .collect(),
            ..Self::default()
        }
    }

    /// One entry of [`ALONE`]. The limits of OpenStack's two cases are specified for their small sizes.
    pub fn alone(suite: &str, cases: &[&str]) -> Self {
        Self {
            full: suite != "openstack",
            only: cases.iter().map(|&case| case.to_owned()).collect(),
            ..Self::default()
        }
    }

    /// Failed cases leave their servers' logs in this folder.
    pub fn with_logs(mut self, folder: PathBuf) -> Self {
        self.options.extend(["--logs".into(), folder.into()]);
        self
    }

    /// The build that the cases run.
    fn profile(&self) -> Profile {
        if self.full || self.all || self.release {
            Profile::Release
        } else {
            Profile::Debug
        }
    }

    fn needs_earlier_releases(&self) -> bool {
        let named = |case: &String| WITH_PREVIOUS.iter().any(|start| case.starts_with(start));
        let has = |name: &str| self.options.iter().any(|option| option == name);
        let given = has("--previous") || has("--baseline") && self.only == ["boot_speed"];
        !given && (self.only.iter().any(named) || (self.full || self.all) && self.only.is_empty())
    }
}

/// Builds the programs and runs one suite. There is no report when only its help was asked for.
///
/// # Errors
/// When the build fails.
pub fn build_and_run(suite: &str, args: &SuiteArgs) -> anyhow::Result<Option<Report>> {
    if args.options.iter().any(|option| option == "-h" || option == "--help") {
        runner(suite).arg("--help").status()?;
        return Ok(None);
    }
    let (halo, results) = (build_programs(args.profile())?, tempfile::NamedTempFile::new()?);
    let mut report = Report::default();
    run(suite, &halo, args, results.path(), &mut report);
    Ok(Some(report))
}

fn runner(suite: &str) -> Command {
    let mut command = Command::new(python());
    command.arg(root().join("tests").join(suite).join("run.py"));
    command
}

/// Runs one suite against the program `halo` and those in its folder. Cases that have passed in `results` do not run again.
pub fn run(suite: &str, halo: &Path, args: &SuiteArgs, results: &Path, report: &mut Report) {
    let mut command = runner(suite);
    command.arg("--halo").arg(halo);
    command
        .args(args.full.then_some("--full"))
        .args(args.all.then_some("--all"));
    for case in &args.only {
        command.args(["--only", case]);
    }
    if args.needs_earlier_releases() {
        for release in releases_of(suite) {
            match released::program(release) {
                Ok(program) => drop(command.arg("--previous").arg(program)),
                Err(error) => report.add(suite, &format!("build of release {}", release.name), Err(error)),
            }
        }
    }
    run_runner(suite, command.args(&args.options), results, report);
}

/// The earlier releases that the full cases of a suite run.
pub fn releases_of(suite: &str) -> impl Iterator<Item = released::Release> {
    released::RELEASES.into_iter().filter(move |release| {
        matches!(
            (suite, release.name),
            ("faults", _) | ("machines", "0.2" | "0.3") | ("systems" | "chart" | "transfer", "0.3")
        )
    })
}

fn run_runner(suite: &str, command: &mut Command, results: &Path, report: &mut Report) {
    let exit = step(suite, command.arg("--results").arg(results).current_dir(root()));
    match read_results(results) {
        Ok(cases) => report.add_run(suite, cases, exit),
        Err(error) => report.add_run(suite, Vec::new(), exit.and(Err(error))),
    }
}

/// `tests/kit/results.py` describes the format.
fn read_results(path: &Path) -> anyhow::Result<Vec<(String, Outcome)>> {
    #[derive(Deserialize)]
    struct Line {
        case: String,
        #[serde(flatten)]
        outcome: Outcome,
    }
    let text = std::fs::read_to_string(path)?;
    let mut results: Vec<(String, Outcome)> = Vec::new();
    for line in text.lines() {
        let Line { case, outcome } = serde_json::from_str(line).context("the results cannot be read")?;
        results.retain(|(earlier, _)| *earlier != case);
        results.push((case, outcome));
    }
    Ok(results)
}

/// Runs Swift's own functional tests from a checkout of openstack/swift, and compares with the list of expected failures.
#[derive(Args)]
pub struct SwiftTestsArgs {
    /// The checkout.
    checkout: PathBuf,
    /// A Python that has the requirements of those tests, and pytest.
    #[arg(long)]
    python: PathBuf,
}

/// `cargo xtask swift-tests`.
///
/// # Errors
/// When the results differ from the list.
pub fn swift_tests(args: &SwiftTestsArgs) -> anyhow::Result<()> {
    let mut command = Command::new("sh");
    command.arg(root().join("tests/conformance/run_swift_functional.sh"));
    command
        .arg(build_programs(Profile::Release)?)
        .arg(&args.checkout)
        .arg(&args.python);
    step("Swift's functional tests", command.current_dir(root()))
}

/// The Python that has the clients' libraries: the environment that `./dev test` makes, or else the system's.
fn python() -> PathBuf {
    clients().map_or_else(|| PathBuf::from("python3"), |folder| folder.join("python3"))
}

/// The folder of the clients and tools that were installed for the tests.
pub fn clients() -> Option<PathBuf> {
    let made = std::env::var_os("HALO_TEST_VENV").map(PathBuf::from);
    let usual = || Some(Path::new(&std::env::var_os("HOME")?).join(".cache/halo/venv"));
    made.or_else(usual)
        .map(|venv| venv.join("bin"))
        .filter(|bin| bin.join("python3").exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUNNER: &str = "
import sys, threading
sys.path.append(sys.argv.pop(1))
from kit.results import skip_part
from kit.runner import Runner, Skipped

def case(name, own):
    if name == 'partly':
        skip_part('rclone', 'not installed')
    if name == 'unable':
        raise Skipped('needs root')
    if name == 'hangs':
        threading.Thread(target=threading.Event().wait).start()
        while True:
            try:
                threading.Event().wait()
            except Exception:
                pass
    if name == 'exits':
        sys.exit(3)
    assert name != 'wordless'

small = ('sound', 'partly', 'unable')
runner = Runner('frame', '', (*small, 'wordless', 'exits', 'hangs'), small)
options = runner.options()
with runner.folder(options) as folder:
    sys.exit(runner.run(options, folder, case))
";

    fn last_lines(options: &[&str]) -> String {
        last_lines_after(tempfile::NamedTempFile::new().unwrap().path(), options)
    }

    fn last_lines_after(results: &Path, options: &[&str]) -> String {
        let mut command = Command::new(python());
        command.args(["-c", RUNNER]).arg(root().join("tests"));
        let mut report = Report::default();
        run_runner(
            "frame",
            command.args(["--halo", "none"]).args(options),
            results,
            &mut report,
        );
        report.to_string()
    }

    #[test]
    fn an_earlier_release_is_built_unless_the_cases_were_given_one() {
        let needs = |only: &[&str], options: &[&str]| {
            let args = SuiteArgs {
                only: only.iter().map(|&case| case.to_owned()).collect(),
                options: options.iter().map(OsString::from).collect(),
                ..SuiteArgs::default()
            };
            args.needs_earlier_releases()
        };
        assert!(!needs(&[], &[]));
        assert!(needs(&["boot_speed"], &[]));
        assert!(!needs(&["boot_speed"], &["--baseline", "halo"]));
        assert!(needs(&["boot_speed", "network_speed"], &["--baseline", "halo"]));
        assert!(!needs(&["mixed_version"], &["--previous", "halo"]));
    }

    #[test]
    fn a_case_that_fails_without_words_fails_the_run() {
        let lines = last_lines(&["--only", "wordless"]);
        assert_eq!(
            lines,
            "FAILED: frame: wordless: AssertionError()\n0 passed, 1 failed, 0 skipped"
        );
    }

    #[test]
    fn all_that_did_not_run_is_named_with_its_reason() {
        assert_eq!(
            last_lines(&[]),
            "skipped (needs root): frame: unable\n\
             skipped (not installed): frame: partly (rclone)\n\
             skipped (only with --full): frame: wordless, exits, hangs\n\
             2 passed, 0 failed, 5 skipped"
        );
    }

    #[test]
    fn all_selects_the_slow_cases_too() {
        let lines = last_lines(&["--all"]);
        assert!(
            lines.contains("FAILED: frame: wordless") && !lines.contains("--full"),
            "{lines}"
        );
    }

    #[test]
    fn a_case_can_be_left_to_another_run() {
        let lines = last_lines(&["--only", "sound", "--only", "wordless", "--without", "wordless"]);
        assert_eq!(lines, "1 passed, 0 failed, 0 skipped");
    }

    #[test]
    fn a_case_that_hangs_times_out_and_the_next_one_runs() {
        let lines = last_lines(&["--only", "hangs", "--only", "sound", "--timeout", "1"]);
        assert_eq!(
            lines,
            "FAILED: frame: hangs: timed out after 1 s\n1 passed, 1 failed, 0 skipped"
        );
    }

    #[test]
    fn cases_that_a_dead_runner_did_not_finish_fail() {
        let lines = last_lines(&["--only", "wordless", "--only", "exits", "--only", "sound"]);
        assert!(
            lines.contains("sound: the runner exited before this case ended")
                && lines.ends_with("0 passed, 3 failed, 0 skipped"),
            "{lines}"
        );
    }

    #[test]
    fn a_resumed_run_repeats_only_the_cases_that_have_not_passed() {
        let results = tempfile::NamedTempFile::new().unwrap();
        let earlier = r#"{"case": "wordless", "outcome": "passed"}
{"case": "sound", "outcome": "failed", "why": "stopped"}
"#;
        std::fs::write(&results, earlier).unwrap();
        let lines = last_lines_after(results.path(), &["--only", "wordless", "--only", "sound"]);
        assert_eq!(lines, "2 passed, 0 failed, 0 skipped");
    }

    #[test]
    fn every_runner_under_tests_is_a_suite() {
        let folders = std::fs::read_dir(root().join("tests"))
            .unwrap()
            .map(|entry| entry.unwrap().path());
        for folder in folders.filter(|folder| folder.join("run.py").exists()) {
            let name = folder.file_name().unwrap().to_str().unwrap();
            assert!(
                LANES.concat().contains(&name),
                "./dev test never runs tests/{name}/run.py"
            );
        }
    }
}
