//! The results of `./dev test`, kept so that `--resume` continues a run that was stopped or has failed.
//!
//! ```text
//! TARGET/test-results/COMMIT[-CHANGES][-full]/
//!     STEP.json      all results of a step that has ended
//!     STEP.cases     a suite's results so far, as `tests/kit/results.py` writes them
//! ```
//!
//! `CHANGES` is a hash of the tree, if it has uncommitted changes. So a result never counts for other code.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use crate::cargo::{output, root, target};
use crate::report::{Report, WHOLE_RUN};
use crate::tidy;

/// The case that checks what all earlier ones have left.
const LAST_OF_MACHINES: &str = "halo down";

/// The folder of one run.
pub struct Kept {
    folder: PathBuf,
    resume: bool,
    /// The name of the code at the start of the run.
    code: String,
    name_code: fn() -> anyhow::Result<String>,
}

fn name_tree() -> anyhow::Result<String> {
    let git = |words: &[&str]| output(Command::new("git").args(words).current_dir(root()));
    let commit = git(&["rev-parse", "--short=12", "HEAD"])?.trim().to_owned();
    if git(&["status", "--porcelain"])?.is_empty() {
        return Ok(commit);
    }
    let mut hasher = DefaultHasher::new();
    git(&["diff", "--binary", "HEAD"])?.hash(&mut hasher);
    tidy::tree()?
        .iter()
        .for_each(|file| (&file.path, &file.text).hash(&mut hasher));
    Ok(format!("{commit}-{:016x}", hasher.finish()))
}

impl Kept {
    /// Opens the folder for this tree. The results of steps that this run leaves out stay in it.
    pub fn open(full: bool, resume: bool) -> anyhow::Result<Self> {
        let name = name_tree()? + if full { "-full" } else { "" };
        Self::at(&target().join("test-results").join(name), resume, name_tree)
    }

    fn at(folder: &Path, resume: bool, name_code: fn() -> anyhow::Result<String>) -> anyhow::Result<Self> {
        if resume && !folder.exists() {
            eprintln!("== no results are kept for this code, so all tests run");
        }
        std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
        eprintln!("== results are kept in {}", folder.display());
        Ok(Self {
            folder: folder.to_owned(),
            resume,
            code: name_code()?,
            name_code,
        })
    }

    /// Runs a step, unless the run is resumed and the step has passed before.
    pub fn step(&self, name: &str, run: impl FnOnce(&mut Report)) -> Report {
        let file = self.folder.join(format!("{name}.json"));
        if !self.resume {
            std::fs::remove_file(&file).ok();
            std::fs::remove_file(self.cases(name)).ok();
            std::fs::remove_dir_all(self.logs(name)).ok();
        }
        let earlier = std::fs::read(&file).ok();
        let earlier = earlier.and_then(|bytes| serde_json::from_slice::<Report>(&bytes).ok());
        if let Some(report) = earlier.filter(Report::is_green) {
            eprintln!("== {name}: passed before");
            return report;
        }
        let mut report = Report::default();
        run(&mut report);
        if !(self.name_code)().is_ok_and(|code| code == self.code) {
            eprintln!("== {name}: the code has changed during this run, so the result is not kept");
            std::fs::remove_file(self.cases(name)).ok();
            return report;
        }
        let written = serde_json::to_vec_pretty(&report).map(|bytes| std::fs::write(&file, bytes));
        if !matches!(written, Ok(Ok(()))) {
            eprintln!("== cannot write {}; --resume will run this step again", file.display());
        }
        report
    }

    /// Runs a suite, which records its cases in the given file and does not repeat those that have passed there.
    pub fn suite(&self, name: &str, run: impl FnOnce(&Path, &mut Report)) -> Report {
        // Skipped cases get another chance.
        std::fs::remove_file(self.folder.join(format!("{name}.json"))).ok();
        let report = self.step(name, |report| run(&self.cases(name), report));
        // No case is known to be the cause, so all are repeated.
        if report.has_failed(WHOLE_RUN) || report.has_failed(LAST_OF_MACHINES) {
            std::fs::remove_file(self.cases(name)).ok();
        }
        report
    }

    fn cases(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.cases"))
    }

    /// Where failed cases leave their logs.
    pub fn logs(&self, suite: &str) -> PathBuf {
        self.folder.join("logs").join(suite)
    }
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[test]
    fn a_resumed_run_repeats_only_the_steps_that_have_not_passed() {
        let folder = tempfile::tempdir().unwrap();
        let run = |resume| {
            let (kept, mut ran, mut all) = (
                Kept::at(folder.path(), resume, || Ok(String::new())).unwrap(),
                Vec::new(),
                Report::default(),
            );
            for (name, result) in [("good", Ok(())), ("bad", Err(anyhow!("no")))] {
                all.extend(kept.step(name, |report| {
                    ran.push(name);
                    report.add("checks", name, result);
                }));
            }
            assert_eq!(
                all.to_string(),
                "FAILED: checks: bad: no\n1 passed, 1 failed, 0 skipped"
            );
            ran
        };
        assert_eq!(run(true), ["good", "bad"]);
        assert_eq!(run(true), ["bad"]);
        assert_eq!(run(false), ["good", "bad"]);
        let other_part = Kept::at(folder.path(), false, || Ok(String::new())).unwrap();
        other_part.step("other", |_| ());
        assert_eq!(run(true), ["bad"]);
    }

    #[test]
    fn no_case_is_kept_after_the_code_has_changed_or_the_run_has_failed() {
        let folder = tempfile::tempdir().unwrap();
        let is_kept = |code: &str, case: &str| {
            let mut kept = Kept::at(folder.path(), false, || Ok("now".to_owned())).unwrap();
            kept.code = code.to_owned();
            kept.suite("suite", |cases, report| {
                std::fs::write(cases, "").unwrap();
                report.add("suite", case, Err(anyhow!("no")));
            });
            kept.cases("suite").exists()
        };
        assert!(is_kept("now", "one case"));
        assert!(!is_kept("before", "one case") && !is_kept("now", WHOLE_RUN));
    }
}
