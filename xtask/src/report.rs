//! The results of a test run, and its closing summary.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// Why `./dev test` skips a slow test; `tests/kit/runner.py` uses the same words.
pub const ONLY_FULL: &str = "only with --full";
/// The name of a failure that belongs to no test.
pub const WHOLE_RUN: &str = "the run";

/// How a test ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", tag = "outcome", content = "why")]
pub enum Outcome {
    Passed,
    Failed(String),
    Skipped(String),
}

impl From<anyhow::Result<()>> for Outcome {
    fn from(result: anyhow::Result<()>) -> Self {
        result.map_or_else(|error| Self::Failed(format!("{error:#}")), |()| Self::Passed)
    }
}

/// One test, case, seed or check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    group: String,
    name: String,
    #[serde(flatten)]
    outcome: Outcome,
}

/// All results so far.
#[derive(Default, Serialize, Deserialize)]
pub struct Report(Vec<Entry>);

impl Report {
    /// Records a result.
    pub fn add(&mut self, group: &str, name: &str, outcome: impl Into<Outcome>) {
        let (group, name, outcome) = (group.to_owned(), name.to_owned(), outcome.into());
        self.0.push(Entry { group, name, outcome });
    }

    /// Records the results that a program reported. Its own failure counts if none of them explains it.
    pub fn add_run(&mut self, group: &str, results: Vec<(String, Outcome)>, exit: anyhow::Result<()>) {
        let explained = results.iter().any(|(_, outcome)| matches!(outcome, Outcome::Failed(_)));
        if exit.is_err() && !explained {
            self.add(group, WHOLE_RUN, exit);
        } else if results.is_empty() {
            self.add(group, WHOLE_RUN, Outcome::Failed("it reported no test".to_owned()));
        }
        for (name, outcome) in results {
            self.add(group, &name, outcome);
        }
    }

    /// Whether a result with this name is a failure.
    pub fn has_failed(&self, name: &str) -> bool {
        let mut named = self.0.iter().filter(|entry| entry.name == name);
        named.any(|entry| matches!(entry.outcome, Outcome::Failed(_)))
    }

    /// Takes over the results of another report.
    pub fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Whether nothing failed.
    pub fn is_green(&self) -> bool {
        !self.0.iter().any(|entry| matches!(entry.outcome, Outcome::Failed(_)))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut skipped: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
        let mut failed = Vec::new();
        for Entry { group, name, outcome } in &self.0 {
            match outcome {
                Outcome::Passed => {}
                Outcome::Failed(why) => failed.push((group, name, why.lines().next().unwrap_or_default())),
                Outcome::Skipped(why) => skipped.entry((why, group)).or_default().push(name),
            }
        }
        for ((why, group), names) in &skipped {
            writeln!(out, "skipped ({why}): {group}: {}", names.join(", "))?;
        }
        for (group, name, why) in &failed {
            writeln!(out, "FAILED: {group}: {name}: {why}")?;
        }
        let (failed, skipped) = (failed.len(), skipped.values().map(Vec::len).sum::<usize>());
        let passed = self.0.len() - failed - skipped;
        write!(out, "{passed} passed, {failed} failed, {skipped} skipped")
    }
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[test]
    fn the_last_lines_name_what_was_skipped_and_why_and_end_with_the_counts() {
        let mut report = Report::default();
        report.add("checks", "format", Ok(()));
        report.add("hosts", "grown", Outcome::Skipped("needs root".into()));
        report.add("hosts", "emptied", Outcome::Skipped("needs root".into()));
        assert!(report.is_green());
        report.add("faults", "cut_two", Err(anyhow!("a key is lost\nmore")));
        assert!(!report.is_green());
        assert_eq!(
            report.to_string(),
            "skipped (needs root): hosts: grown, emptied\nFAILED: faults: cut_two: a key is lost\n1 passed, 1 failed, 2 skipped"
        );
    }

    #[test]
    fn a_run_that_crashes_or_reports_nothing_fails_once() {
        let counts = |outcomes: &[Outcome], exit| {
            let mut report = Report::default();
            let results = outcomes.iter().map(|outcome| ("case".to_owned(), outcome.clone()));
            report.add_run("swift", results.collect(), exit);
            report.to_string().lines().last().map(str::to_owned).unwrap()
        };
        let crash = || Err(anyhow!("killed"));
        assert_eq!(counts(&[Outcome::Passed], Ok(())), "1 passed, 0 failed, 0 skipped");
        assert_eq!(counts(&[Outcome::Passed], crash()), "1 passed, 1 failed, 0 skipped");
        assert_eq!(
            counts(&[Outcome::Failed("no".into())], crash()),
            "0 passed, 1 failed, 0 skipped"
        );
        assert_eq!(counts(&[], Ok(())), "0 passed, 1 failed, 0 skipped");
    }
}
