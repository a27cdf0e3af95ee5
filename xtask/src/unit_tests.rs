//! The Rust tests of all crates, run by nextest, which gives each test a process and a timeout (`.config/nextest.toml`).

use anyhow::Context;
use serde::Deserialize;

use crate::cargo::{cargo, need_subcommand, step, within};
use crate::report::{Outcome, Report};
use crate::tidy::TrackedFile;

const EXAMPLES_SECONDS_MAX: u32 = 600;
const GROUP: &str = "unit tests";
/// A test that cannot run on this computer prints a line that begins with this, and returns.
const SKIPPED: &str = "skipped: ";

/// Runs all tests but the ignored ones, and the examples in documentation.
pub fn run(tree: &[TrackedFile], report: &mut Report) {
    let mut results = Vec::new();
    let exit = nextest(&mut results);
    report.add_run(GROUP, results, exit);
    for (name, why) in tree
        .iter()
        .filter(|file| file.path.ends_with(".rs"))
        .flat_map(|file| ignored(&file.text))
    {
        report.add(GROUP, name, Outcome::Skipped(why.to_owned()));
    }
    let mut examples = within(
        EXAMPLES_SECONDS_MAX,
        &cargo(&["test", "--locked", "--workspace", "--doc", "--quiet"]),
    );
    report.add(
        GROUP,
        "examples in documentation",
        step("examples in documentation", &mut examples),
    );
}

fn nextest(results: &mut Vec<(String, Outcome)>) -> anyhow::Result<()> {
    need_subcommand("nextest")?;
    let folder = tempfile::tempdir()?;
    let (settings, junit) = (folder.path().join("nextest.toml"), folder.path().join("junit.xml"));
    std::fs::write(
        &settings,
        format!("[profile.default.junit]\npath = {junit:?}\nstore-success-output = true\n"),
    )?;
    let mut command = cargo(&[
        "nextest",
        "run",
        "--locked",
        "--workspace",
        "--no-fail-fast",
        "--status-level",
        "slow",
    ]);
    command
        .arg("--tool-config-file")
        .arg(format!("xtask:{}", settings.display()));
    // Most tests of clusters wait more than they compute.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    command.args(["--test-threads", &(2 * cores).to_string()]);
    let exit = step(GROUP, &mut command);
    // There is no such file when the build failed.
    if let Ok(xml) = std::fs::read_to_string(&junit) {
        *results = read_junit(&xml)?;
    }
    exit
}

#[derive(Deserialize)]
struct JunitRun {
    #[serde(default)]
    testsuite: Vec<JunitSuite>,
}

#[derive(Deserialize)]
struct JunitSuite {
    #[serde(default)]
    testcase: Vec<JunitCase>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct JunitCase {
    #[serde(rename = "@classname")]
    program: String,
    #[serde(rename = "@name")]
    name: String,
    #[serde(alias = "error")]
    failure: Option<JunitFailure>,
    #[serde(default)]
    system_out: String,
    #[serde(default)]
    system_err: String,
}

#[derive(Deserialize)]
struct JunitFailure {
    #[serde(rename = "@type", default)]
    kind: String,
}

fn read_junit(xml: &str) -> anyhow::Result<Vec<(String, Outcome)>> {
    let run: JunitRun = quick_xml::de::from_str(xml).context("nextest's report cannot be read")?;
    let cases = run.testsuite.into_iter().flat_map(|suite| suite.testcase);
    let result = |case: JunitCase| {
        let mut printed = case.system_out.lines().chain(case.system_err.lines());
        let outcome = match (case.failure, printed.find_map(|line| line.strip_prefix(SKIPPED))) {
            (Some(failure), _) => Outcome::Failed(failure.kind),
            (None, Some(why)) => Outcome::Skipped(why.to_owned()),
            (None, None) => Outcome::Passed,
        };
        (format!("{} {}", case.program, case.name), outcome)
    };
    Ok(cases.map(result).collect())
}

/// The ignored tests of a source file, each with its reason. nextest reports neither.
fn ignored(source: &str) -> impl Iterator<Item = (&str, &str)> {
    let marks = source.match_indices("#[ignore").map(|(at, _)| source.split_at(at));
    let attributes = marks.filter(|(before, _)| before.trim_end_matches(' ').ends_with('\n'));
    attributes.filter_map(|(_, rest)| {
        let why = rest.lines().next()?.split('"').nth(1).unwrap_or("ignored");
        Some((rest.split_once("fn ")?.1.split('(').next()?, why))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_that_says_it_was_skipped_has_not_passed() {
        let xml = r#"<?xml version="1.0" encoding="UTF-8"?>
<testsuites><testsuite name="store">
<testcase name="a" classname="store"><system-out>running 1 test</system-out><system-err></system-err></testcase>
<testcase name="b" classname="store"><system-out/><system-err>note
skipped: slapd is missing
</system-err></testcase>
<testcase name="c" classname="store"><failure type="test timeout">text</failure><system-err>skipped: no</system-err></testcase>
</testsuite></testsuites>"#;
        let expected = [
            ("store a".to_owned(), Outcome::Passed),
            ("store b".to_owned(), Outcome::Skipped("slapd is missing".into())),
            ("store c".to_owned(), Outcome::Failed("test timeout".into())),
        ];
        assert_eq!(read_junit(xml).unwrap(), expected);
    }

    #[test]
    fn ignored_tests_are_found_with_their_reasons() {
        let source =
            "#[test]\n#[ignore = \"slow\"]\nasync fn a() {}\n// #[ignore]\nfn b() {}\n    #[ignore]\n    fn c() {}\n";
        assert_eq!(ignored(source).collect::<Vec<_>>(), [("a", "slow"), ("c", "ignored")]);
    }
}
