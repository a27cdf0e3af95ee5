//! The console checks that need no browser: types, lints, unit tests, and that `console/dist` matches the sources.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};

use crate::cargo::{root, step, within};
use crate::report::Report;
use crate::suites::clients;

const SCRIPT_SECONDS_MAX: u32 = 600;

/// Runs all checks, also after a failure.
pub fn verify() -> Report {
    let mut report = Report::default();
    report.add("web", "tsc and biome", script("check", &[]));
    report.add("web", "unit tests", script("test", &[]));
    report.add("web", "console/dist", check_build());
    report
}

/// Writes `console/dist`.
pub fn build() -> anyhow::Result<()> {
    script("build", &[])
}

fn check_build() -> anyhow::Result<()> {
    let fresh = tempfile::tempdir()?;
    script("build", &["--outDir", &fresh.path().to_string_lossy()])?;
    compare(fresh.path(), &root().join("console/dist"))
}

fn compare(fresh: &Path, committed: &Path) -> anyhow::Result<()> {
    let mut diff = Command::new("diff");
    step("diff", diff.args(["--recursive", "--brief"]).args([fresh, committed]))
        .context("it is not the build of console/web; run `cargo xtask web --write` and commit the result")
}

/// Runs a script of `package.json`, with the Node that `./dev test` installed if the system's is too old.
fn script(name: &str, options: &[&str]) -> anyhow::Result<()> {
    let web = root().join("console/web");
    ensure!(
        web.join("node_modules").exists(),
        "the packages of console/web are missing; ./dev test installs them"
    );
    let system = std::env::var_os("PATH").unwrap_or_default();
    let path = std::env::join_paths(clients().into_iter().chain(std::env::split_paths(&system)))?;
    let mut npm = Command::new("npm");
    npm.args(["run", "--silent", name, "--"]).args(options);
    // NODE_ENV=development would select React's debug build.
    npm.env("PATH", path).env_remove("NODE_ENV");
    step(
        &format!("npm run {name}"),
        within(SCRIPT_SECONDS_MAX, &npm).current_dir(web),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_missing_or_leftover_file_is_a_stale_build() {
        let folder = |files: &[(&str, &str)]| {
            let folder = tempfile::tempdir().unwrap();
            std::fs::create_dir(folder.path().join("assets")).unwrap();
            for (name, text) in files {
                std::fs::write(folder.path().join("assets").join(name), text).unwrap();
            }
            folder
        };
        let fresh = folder(&[("app.js", "new")]);
        let is_current = |files| compare(fresh.path(), folder(files).path()).is_ok();
        assert!(is_current(&[("app.js", "new")]));
        assert!(!is_current(&[("app.js", "old")]));
        assert!(!is_current(&[]));
        assert!(!is_current(&[("app.js", "new"), ("old.js", "")]));
    }
}
