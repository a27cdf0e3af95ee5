//! `cargo xtask verify`, which `./dev test` runs: every check and test, the quick ones first.

use std::path::Path;
use std::process::Command;

use clap::Args;
use clap::builder::PossibleValuesParser;

use crate::cargo::{Profile, build, build_programs, cargo, need_subcommand, root, step, within};
use crate::kept::Kept;
use crate::report::{ONLY_FULL, Outcome, Report};
use crate::suites::{self, ALONE, HOURS_IN_FULL_SIZE, LANES, SuiteArgs};
use crate::tidy::TrackedFile;
use crate::{book, lint, released, sim, tidy, unit_tests, web};

const FUZZ_SECONDS_MAX: u32 = 600;
/// The part of a run that is not an end-to-end suite.
const CODE: &str = "code";
const NOT_SELECTED: &str = "not named by --only";

/// How much is run.
#[derive(Args)]
pub struct VerifyArgs {
    /// Every end-to-end case, with the optimised programs and earlier releases.
    #[arg(long)]
    full: bool,
    /// Leave out the end-to-end suites.
    #[arg(long, conflicts_with = "full")]
    no_acceptance: bool,
    /// Do not repeat what has passed on this code in the last run.
    #[arg(long)]
    resume: bool,
    /// Only this suite, or `code` for the checks, unit tests, simulation and fuzzing; may be repeated.
    #[arg(long, value_name = "PART", conflicts_with = "no_acceptance", value_parser = PossibleValuesParser::new(parts()))]
    only: Vec<String>,
}

impl VerifyArgs {
    /// Why a part does not run, if it does not.
    fn why_skipped(&self, part: &str) -> Option<&'static str> {
        if self.no_acceptance && part != CODE {
            return Some("--no-acceptance");
        }
        (!self.only.is_empty() && !self.only.iter().any(|named| named == part)).then_some(NOT_SELECTED)
    }
}

fn parts() -> Vec<&'static str> {
    [&[CODE][..], &LANES.concat()].concat()
}

/// Runs everything, also after a failure.
///
/// # Errors
/// When the files of the tree cannot be listed, or the results cannot be kept.
pub fn run(args: &VerifyArgs) -> anyhow::Result<Report> {
    let tree = tidy::tree()?;
    let kept = Kept::open(args.full, args.resume)?;
    let (mut report, mut selected) = (Report::default(), Vec::new());
    for part in parts() {
        match args.why_skipped(part) {
            Some(why) => report.add("parts", part, Outcome::Skipped(why.to_owned())),
            None if part == CODE => report.extend(code(&tree, args.full, &kept)),
            None => selected.push(part),
        }
    }
    if selected.is_empty() {
        return Ok(report);
    }
    let large = format!("they take hours: run `cargo xtask {HOURS_IN_FULL_SIZE} --full`");
    report.add(HOURS_IN_FULL_SIZE, "the largest data sets", Outcome::Skipped(large));
    if args.full {
        // Before the lanes, whose cases would time out beside a compiler. The suite reports a build that fails.
        let releases = selected.iter().flat_map(|suite| suites::releases_of(suite));
        releases.for_each(|release| drop(released::program(release)));
    }
    match build_programs(if args.full { Profile::Release } else { Profile::Debug }) {
        Ok(halo) => report.extend(end_to_end(&halo, args.full, &selected, &kept)),
        Err(error) => report.add("suites", "build", Err(error)),
    }
    Ok(report)
}

fn code(tree: &[TrackedFile], full: bool, kept: &Kept) -> Report {
    let mut report = kept.step("checks", |report| checks(tree, report));
    report.extend(kept.step("unit-tests", |report| unit_tests::run(tree, report)));
    report.extend(kept.step("simulation", |report| sim::verify(full, report)));
    report.extend(kept.step("fuzz", |report| match full {
        true => report.add("fuzz", "long runs", fuzz()),
        false => report.add("fuzz", "long runs", Outcome::Skipped(ONLY_FULL.to_owned())),
    }));
    report
}

fn checks(tree: &[TrackedFile], report: &mut Report) {
    let mut format = cargo(&["fmt", "--all", "--check"]);
    report.add("checks", "format", step("format", &mut format));
    report.add("checks", "tidy", tidy::run());
    report.add("checks", "book", book::build());
    lint::run(tree, report);
    report.extend(web::verify());
    report.add("checks", "cargo deny", deny());
    let advisories = "it needs the network: run `cargo deny check advisories`".to_owned();
    report.add("checks", "security advisories", Outcome::Skipped(advisories));
    let mut clippy = cargo(&["clippy", "--locked", "--workspace", "--all-targets"]);
    report.add(
        "checks",
        "clippy",
        step("clippy", clippy.args(["--", "-D", "warnings"])),
    );
}

fn end_to_end(halo: &Path, full: bool, selected: &[&str], kept: &Kept) -> Report {
    let run_suite = |name: &str, suite: &str, args: SuiteArgs| {
        let args = args.with_logs(kept.logs(suite));
        kept.suite(name, |cases, report| suites::run(suite, halo, &args, cases, report))
    };
    let run_lane = |lane: &[&str]| {
        let mut report = Report::default();
        let lane = lane.iter().filter(|suite| selected.contains(suite));
        for suite in lane.filter(|suite| !(full && ALONE.contains(&(suite, &[])))) {
            report.extend(run_suite(suite, suite, SuiteArgs::of_dev_test(suite, full)));
        }
        report
    };
    let mut report = Report::default();
    std::thread::scope(|scope| {
        let running: Vec<_> = LANES.iter().map(|lane| scope.spawn(|| run_lane(lane))).collect();
        for lane in running {
            report.extend(lane.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
    });
    if full {
        for (suite, cases) in ALONE.into_iter().filter(|(suite, _)| selected.contains(suite)) {
            report.extend(run_suite(
                &format!("{suite}-alone"),
                suite,
                SuiteArgs::alone(suite, cases),
            ));
        }
    }
    report
}

fn fuzz() -> anyhow::Result<()> {
    let program = build(Profile::Release, &["fuzz"])?.join("fuzz");
    let mut command = Command::new(program);
    command
        .args(["--seconds", "3"])
        .env("CARGO_MANIFEST_DIR", root().join("tests/fuzz"));
    step("fuzz", &mut within(FUZZ_SECONDS_MAX, &command))
}

/// Licences, sources and banned crates.
fn deny() -> anyhow::Result<()> {
    need_subcommand("deny")?;
    let mut command = cargo(&[
        "deny",
        "--locked",
        "--workspace",
        "check",
        "bans",
        "licenses",
        "sources",
    ]);
    step("cargo deny", &mut command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nightly_jobs_run_every_part_once() {
        let workflow = std::fs::read_to_string(root().join(".github/workflows/ci.yml")).unwrap();
        let mut run = Vec::new();
        for job in workflow.lines().filter(|line| line.contains("\"--only ")) {
            let names = job.split("--only ").skip(1);
            let args = VerifyArgs {
                full: true,
                no_acceptance: false,
                resume: false,
                only: names
                    .map(|name| name.trim_end_matches([' ', '"', ',']).to_owned())
                    .collect(),
            };
            run.extend(parts().into_iter().filter(|part| args.why_skipped(part).is_none()));
        }
        let mut all = parts();
        run.sort_unstable();
        all.sort_unstable();
        assert_eq!(run, all);
    }
}
