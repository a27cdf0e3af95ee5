//! The linters for scripts: ruff for Python, mypy for Python that is no test, and shellcheck.
//!
//! Files that are older than these checks are listed in `exempt.txt`. That list only shrinks.

use std::path::Path;
use std::process::Command;

use anyhow::ensure;

use crate::cargo::{has, root, step};
use crate::report::{Outcome, Report};
use crate::suites::clients;
use crate::tidy::TrackedFile;

const EXEMPT: &str = include_str!("exempt.txt");

/// A tool, and the files that it checks.
struct Linter {
    program: &'static str,
    options: &'static [&'static str],
    checks: fn(&TrackedFile) -> bool,
}

const LINTERS: [Linter; 3] = [
    Linter {
        program: "ruff",
        options: &["check", "--no-cache", "--quiet"],
        checks: is_python,
    },
    Linter {
        program: "mypy",
        options: &[
            "--strict",
            "--cache-dir=/dev/null",
            "--scripts-are-modules",
            "--follow-imports=silent",
        ],
        checks: |file| is_python(file) && !is_test(&file.path),
    },
    Linter {
        program: "shellcheck",
        options: &["--external-sources"],
        checks: is_shell,
    },
];

/// Runs each linter on its files of the tree.
pub fn run(tree: &[TrackedFile], report: &mut Report) {
    for linter in &LINTERS {
        report.add("checks", linter.program, linter.run(&root(), tree));
    }
}

impl Linter {
    fn run(&self, folder: &Path, tree: &[TrackedFile]) -> Outcome {
        let is_new = |file: &&TrackedFile| !EXEMPT.lines().any(|path| path == file.path);
        let files: Vec<_> = tree.iter().filter(is_new).filter(|file| (self.checks)(file)).collect();
        if files.is_empty() {
            return Outcome::Skipped("there is no file to check".to_owned());
        }
        let installed = clients().map(|bin| bin.join(self.program)).filter(|path| path.exists());
        let mut command = Command::new(installed.unwrap_or_else(|| self.program.into()));
        command.args(self.options).args(files.iter().map(|file| &file.path));
        let mut check = || {
            ensure!(
                has(command.get_program(), "--version"),
                "it is missing; ./dev test installs it"
            );
            step(self.program, command.current_dir(folder))
        };
        check().into()
    }
}

/// The program that a script's first line names.
fn interpreter(file: &TrackedFile) -> Option<&str> {
    let line = file.text.lines().next()?.strip_prefix("#!")?;
    let mut words = line.split_whitespace().filter(|word| !word.starts_with('-'));
    words.find_map(|word| word.rsplit('/').next().filter(|name| *name != "env"))
}

fn is_python(file: &TrackedFile) -> bool {
    file.path.ends_with(".py") || interpreter(file).is_some_and(|name| name.starts_with("python"))
}

fn is_shell(file: &TrackedFile) -> bool {
    file.path.ends_with(".sh") || matches!(interpreter(file), Some("sh" | "bash" | "dash"))
}

fn is_test(path: &str) -> bool {
    path.split('/').any(|name| name == "tests")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The linters that complain about a file.
    fn complaining(path: &str, text: &str) -> Vec<&'static str> {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(folder.path().join(path).parent().unwrap()).unwrap();
        std::fs::write(folder.path().join(path), text).unwrap();
        let tree = [TrackedFile {
            path: path.into(),
            text: text.into(),
        }];
        let failed = |linter: &&Linter| matches!(linter.run(folder.path(), &tree), Outcome::Failed(_));
        LINTERS.iter().filter(failed).map(|linter| linter.program).collect()
    }

    #[test]
    fn new_files_are_checked_and_old_ones_are_not() {
        if !clients().is_some_and(|bin| bin.join("mypy").exists()) || !has("shellcheck", "--version") {
            eprintln!("skipped: the linters are missing (./dev test installs them)");
            return;
        }
        let untyped = "import os\n\n\ndef twice(x):\n    return 2 * x\n";
        assert_eq!(complaining("packaging/new.py", untyped), ["ruff", "mypy"]);
        assert_eq!(complaining("tests/new.py", untyped), ["ruff"]);
        assert_eq!(complaining("tests/kit/runner.py", untyped), [""; 0]);
        assert_eq!(
            complaining("tests/new", "#!/usr/bin/env -S python3 -u\nimport os\n"),
            ["ruff"]
        );
        assert_eq!(complaining("packaging/new", "#!/bin/sh\nrm $1\n"), ["shellcheck"]);
        assert_eq!(complaining("packaging/new", "#!/bin/sh\nrm \"$1\"\n"), [""; 0]);
        assert_eq!(complaining("dev", "#!/bin/sh\nrm $1\n"), [""; 0]);
    }

    #[test]
    fn every_exempt_file_exists() {
        let gone: Vec<_> = EXEMPT.lines().filter(|path| !root().join(path).exists()).collect();
        assert!(
            gone.is_empty(),
            "rename or remove these in xtask/src/lint/exempt.txt: {gone:?}"
        );
    }
}
