//! The programs of earlier releases, for the tests of upgrades and downgrades: built once for this computer, from the repository's own history.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail};

use crate::cargo::{cargo, output, root, step};

/// The folder of a build that is under way.
const PARTIAL: &str = "partial";

/// A release.
#[derive(Clone, Copy)]
pub struct Release {
    /// Its number.
    pub name: &'static str,
    commit: &'static str,
    /// Each program's name, which is also its package's, and the folder of its workspace.
    programs: &'static [(&'static str, &'static str)],
}

/// All releases, the oldest first.
pub const RELEASES: [Release; 3] = [
    Release {
        name: "0.1",
        commit: "fef20b9e8b0ced6a9372a29042ceaed7db5c31f0",
        programs: &[("halo", ".")],
    },
    Release {
        name: "0.2",
        commit: "1216955f9a135ce04285057db7ff44f8739293b2",
        programs: &[("halo", "."), ("halo-agent", "compute/agent")],
    },
    Release {
        name: "0.3",
        commit: "4d5881bd0b6ac2a5117cf3f7cdfeb2e4f56ae165",
        programs: &[("halo", "."), ("halo-agent", ".")],
    },
];

/// Builds the release unless it is cached. Returns the path of its `halo`; its other programs are in the same folder.
///
/// # Errors
/// When this clone lacks the commit, or the build fails.
pub fn program(release: Release) -> anyhow::Result<PathBuf> {
    let home = || Some(Path::new(&std::env::var_os("HOME")?).join(".cache"));
    let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from).or_else(home);
    let cache = cache.context("neither HOME nor XDG_CACHE_HOME says where caches lie")?;
    build(&root(), release, &cache.join("halo/released"))
}

fn build(repository: &Path, release: Release, cache: &Path) -> anyhow::Result<PathBuf> {
    let Release { name, commit, programs } = release;
    let program = cache.join(commit).join("halo");
    if program.exists() {
        return Ok(program);
    }
    let git = |words: &[&str]| {
        let mut command = Command::new("git");
        command.args(words).current_dir(repository);
        command
    };
    let known = git(&["cat-file", "-e", &format!("{commit}^{{commit}}")]).output();
    if !known.context("cannot run git")?.status.success() {
        bail!(
            "this clone lacks commit {commit}, from which release {name} is built: run `git fetch --unshallow`, or name a \
             program of that release with `-- --previous`"
        );
    }
    std::fs::create_dir_all(cache)?;
    let lock = File::open(cache)?;
    lock.lock()?;
    if program.exists() {
        return Ok(program);
    }
    // Under a fixed name, so that the next build removes the remains of one that was interrupted.
    std::fs::remove_dir_all(cache.join(PARTIAL)).ok();
    let work = tempfile::Builder::new()
        .prefix(PARTIAL)
        .rand_bytes(0)
        .tempdir_in(cache)?;
    let (source, tree) = (work.path().join("source.tar"), work.path().join("tree"));
    std::fs::create_dir(&tree)?;
    let written = format!("--output={}", source.display());
    step(
        &format!("source of release {name}"),
        &mut git(&["archive", &written, commit]),
    )?;
    let mut unpack = Command::new("tar");
    step("unpack it", unpack.arg("-xf").arg(&source).arg("-C").arg(&tree))?;
    let (target, built) = (work.path().join("target"), work.path().join("programs"));
    std::fs::create_dir(&built)?;
    for (package, workspace) in programs {
        let mut compile = compile_command(&tree.join(workspace), package)?;
        step(
            &format!("build {package} {name}"),
            compile.env("CARGO_TARGET_DIR", &target),
        )?;
        std::fs::rename(target.join("release").join(package), built.join(package))?;
        File::open(built.join(package))?.sync_all()?;
    }
    // In one step: whoever looks meanwhile finds all of it or nothing.
    std::fs::rename(built, cache.join(commit))?;
    Ok(program)
}

fn compile_command(workspace: &Path, package: &str) -> anyhow::Result<Command> {
    let mut compile = cargo(&["build", "--release", "--locked", "--package", package, "--bin", package]);
    compile.current_dir(workspace);
    compile.env_remove("ROCKSDB_LIB_DIR").env_remove("ROCKSDB_STATIC");
    // This tree's archive saves ten minutes, if it is of the same version.
    let is_same = rocksdb_version(workspace).is_some_and(|version| Some(version) == rocksdb_version(&root()));
    if is_same && std::env::var_os("ROCKSDB_COMPILE").is_none() {
        let archive = output(&mut Command::new(root().join("xtask/rocksdb-archive.sh")))?;
        compile.env("ROCKSDB_LIB_DIR", archive.trim_end());
    }
    Ok(compile)
}

fn rocksdb_version(tree: &Path) -> Option<String> {
    let lock = std::fs::read_to_string(tree.join("Cargo.lock")).ok()?;
    let (_, after) = lock.split_once("name = \"librocksdb-sys\"\n")?;
    after.lines().next().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs git there and returns what it printed.
    fn git(folder: &Path, words: &[&str]) -> String {
        let mut command = Command::new("git");
        command.args(["-c", "user.name=A", "-c", "user.email=a@example.org"]);
        output(command.args(words).current_dir(folder)).expect("git does it")
    }

    #[test]
    fn an_earlier_commit_is_built_once_and_a_shallow_clone_says_what_it_lacks() {
        let work = tempfile::tempdir().expect("a folder");
        let (whole, shallow, cache) = (
            work.path().join("whole"),
            work.path().join("shallow"),
            work.path().join("cache"),
        );
        std::fs::create_dir_all(whole.join("src")).expect("made");
        let write = |name: &str, text: &str| std::fs::write(whole.join(name), text).expect("written");
        let package = "name = \"halo\"\nversion = \"0.1.0\"\n";
        write(
            "Cargo.toml",
            &format!("[package]\n{package}edition = \"2024\"\n[workspace]\n"),
        );
        write("Cargo.lock", &format!("version = 4\n\n[[package]]\n{package}"));
        write("src/main.rs", "fn main() { println!(\"first\") }");
        git(&whole, &["init", "--quiet"]);
        git(&whole, &["add", "."]);
        git(&whole, &["commit", "--quiet", "--message", "first"]);
        let commit = git(&whole, &["rev-parse", "HEAD"]).leak().trim();
        let first = Release {
            name: "0.1",
            commit,
            programs: &[("halo", ".")],
        };
        git(&whole, &["commit", "--quiet", "--allow-empty", "--message", "second"]);
        let from = format!("file://{}", whole.display());
        git(work.path(), &["clone", "--quiet", "--depth", "1", &from, "shallow"]);

        let lacks = build(&shallow, first, &cache).expect_err("it is not there").to_string();
        assert!(lacks.contains(commit) && lacks.contains("--unshallow"), "{lacks}");
        std::fs::create_dir_all(cache.join(PARTIAL).join("tree")).expect("made");
        let program = build(&whole, first, &cache).expect("built");
        assert_eq!(output(&mut Command::new(&program)).expect("it runs"), "first\n");
        let left = std::fs::read_dir(&cache).expect("listed").count();
        assert_eq!(left, 1, "only the program stays");
        // Found again, also by those who could not build it.
        assert_eq!(build(&shallow, first, &cache).expect("found"), program);
    }
}
