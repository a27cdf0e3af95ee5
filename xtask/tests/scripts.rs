//! Tests `./dev` and `rocksdb-archive.sh` as if on other computers, by replacing the programs that they call with stub scripts.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The real programs that the scripts may use.
const REAL: &str = "sh env id uname nproc dirname sed awk grep head cut xargs ls df sha256sum flock ar mkdir touch cp mv rm sync ln cat cmp";
const FULL_DISK: &str = "printf 'head\\ndisk 9 9 0\\n'";

/// A checkout, a home folder and a PATH of their own.
struct Computer(tempfile::TempDir);

/// The exit code, and standard output followed by standard error.
type Ended = (Option<i32>, String);

impl Computer {
    fn new() -> Self {
        let computer = Self(
            tempfile::Builder::new()
                .prefix("a computer")
                .tempdir()
                .expect("a folder"),
        );
        let xtask = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
        for script in ["dev", "Cargo.toml", "xtask/rocksdb-archive.sh"] {
            computer.write(
                script,
                &fs::read_to_string(xtask.join("..").join(script)).expect("the script"),
            );
        }
        computer.write(
            "librocksdb-sys-1.0/rocksdb_lib_sources.txt",
            "db/c.cc\nutil/crc32c.cc\n",
        );
        computer.write("librocksdb-sys-1.0/build_version.cc", "");
        computer.write("lz4-sys-1.0/liblz4/lib/lz4.h", "");
        computer.write("target/release/halo", "#!/bin/sh\necho \"halo $*\"");
        let packages = r#"printf '"manifest_path":"%s/Cargo.toml"' "$HOME/librocksdb-sys-1.0" "$HOME/lz4-sys-1.0""#;
        computer.stub(
            "cargo",
            &format!("[ $1 != --version ] || {{ echo cargo ${{RUST:-1.999.0}}; exit; }}\n[ $1 = metadata ] || {{ echo \"cargo $*\"; exit ${{CARGO_EXIT:-0}}; }}\n{packages}"),
        );
        computer.compiler("");
        computer.stub("dpkg-query", "exit 1");
        computer.stub("sudo", "\"$@\"");
        for quiet in ["apt-get", "apt-cache", "npm"] {
            computer.stub(quiet, "echo \"$0 $*\" >>\"$HOME/calls\"");
        }
        for unpacked in [
            "promtool",
            "nginx",
            "haproxy",
            "caddy",
            "ansible-playbook",
            "packer",
            "etcd",
        ] {
            computer.write(&format!(".cache/halo/venv/bin/{unpacked}"), "");
        }
        computer.write(".cache/halo/venv/bin/pip", "");
        computer.write(
            ".cache/halo/venv/bin/python3",
            "#!/bin/sh\necho \"$*\" >>\"$HOME/calls\"\nexit ${PIP_EXIT:-0}",
        );
        for name in REAL.split(' ') {
            let found = ["/usr/bin", "/bin"].map(|folder| Path::new(folder).join(name));
            let real = found.into_iter().find(|path| path.exists()).expect(name);
            symlink(real, computer.path("bin").join(name)).expect("linked");
        }
        computer
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("made");
        // It may be a link to a real program.
        fs::remove_file(&path).ok();
        fs::write(&path, text).expect("written");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("executable");
    }

    fn stub(&self, program: &str, script: &str) {
        self.write(&format!("bin/{program}"), &format!("#!/bin/sh\n{script}\n"));
    }

    /// A compiler that writes its arguments into the object, and then runs `then`.
    fn compiler(&self, then: &str) {
        let script = "case $1 in --version | -xc++) exit 0 ;; esac\nfor object; do :; done\necho \"$*\" >\"$object\"";
        self.stub("clang++", &format!("{script}\n{then}"));
    }

    fn run(&self, line: &str) -> Ended {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", line]).current_dir(self.0.path()).process_group(0);
        command
            .env_clear()
            .env("HOME", self.0.path())
            .env("PATH", self.path("bin"));
        let done = command.output().expect("sh runs");
        (
            done.status.code(),
            String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned(),
        )
    }

    fn make_archive(&self) -> Ended {
        self.run("exec xtask/rocksdb-archive.sh")
    }

    /// The contents of the archives that a build would take.
    fn archives(&self) -> String {
        self.run("for f in .cache/halo/rocksdb/*/*.a; do [ ! -f \"$f\" ] || cat \"$f\"; done")
            .1
    }
}

#[track_caller]
fn assert_ended((code, printed): &Ended, expected: i32, words: &str) {
    assert!(
        *code == Some(expected) && printed.contains(words),
        "{code:?}: {printed}"
    );
}

#[test]
fn only_the_checksum_needs_sse_4_2_and_nothing_needs_pclmul() {
    let computer = Computer::new();
    computer.stub("uname", "[ $1 = -s ] && echo Linux || echo x86_64");
    assert_ended(&computer.make_archive(), 0, "1 of 8 parts");
    let archive = computer.archives();
    let special: Vec<_> = archive.lines().filter(|line| line.contains(" -m")).collect();
    assert!(
        matches!(special[..], [one] if one.contains("-msse4.2 -I") && one.ends_with("checksum.cc.o")),
        "{archive}"
    );
    assert!(!archive.contains("pclmul"));
}

#[test]
fn an_archive_is_made_once_and_again_for_other_flags() {
    let computer = Computer::new();
    let script = fs::read_to_string(computer.path("xtask/rocksdb-archive.sh")).unwrap();
    computer.write("xtask/older.sh", &script.replace("-O2", "-O2 -mpclmul"));
    assert_ended(&computer.run("xtask/older.sh"), 0, "compiling RocksDB");
    assert_ended(&computer.make_archive(), 0, "compiling RocksDB");
    computer.compiler("exit 1");
    let (code, printed) = computer.make_archive();
    assert_eq!((code, printed.lines().count()), (Some(0), 1), "{printed}");
}

#[test]
fn a_build_of_the_archive_that_is_interrupted_or_fails_leaves_none() {
    for (fault, code) in [("kill -INT 0", Some(130)), ("kill -KILL 0", None), ("exit 1", Some(1))] {
        let computer = Computer::new();
        computer.compiler(fault);
        assert_eq!(computer.make_archive().0, code, "{fault}");
        assert_eq!(computer.archives(), "", "{fault}");
        computer.compiler("");
        assert_ended(&computer.make_archive(), 0, "compiling RocksDB");
        let left = computer.run("ls .cache/halo/rocksdb").1;
        assert!(!left.contains("partial"), "{fault}: {left}");
    }
}

#[test]
fn a_missing_tool_and_a_full_disk_get_a_sentence_with_the_remedy() {
    let computer = Computer::new();
    computer.stub("df", FULL_DISK);
    assert_ended(
        &computer.run("./dev up"),
        1,
        "is full; free 200 MiB there, or set XDG_CACHE_HOME",
    );
    assert_eq!(computer.archives(), "");
    let build = computer.run("ROCKSDB_COMPILE=1 CARGO_EXIT=101 ./dev up");
    assert_ended(&build, 101, "is full; free some space there, or set CARGO_TARGET_DIR");
    computer.stub("df", "printf 'head\\ndisk 9 9 999999999\\n'");
    computer.stub(
        "clang++",
        "echo 'Selected GCC installation: /usr/lib/gcc/12' >&2; [ $1 != -xc++ ]",
    );
    assert_ended(&computer.run("./dev up"), 1, "sudo apt-get install libstdc++-12-dev");
    fs::remove_file(computer.path("bin/clang++")).unwrap();
    assert_ended(
        &computer.run("./dev up"),
        1,
        "clang++ is missing; install it with: sudo apt-get install clang",
    );
    assert_ended(
        &computer.run("RUST=1.85.1 ./dev up"),
        1,
        "this is 1.85; run: rustup update",
    );
    computer.stub("id", "echo 1000");
    fs::remove_file(computer.path("bin/sudo")).unwrap();
    assert_ended(
        &computer.run("./dev up"),
        1,
        "ask an administrator to run: apt-get install clang",
    );
    fs::remove_file(computer.path("bin/cargo")).unwrap();
    assert_ended(&computer.run("./dev up"), 1, "https://rustup.rs");
}

#[test]
fn the_cluster_starts_without_the_tools_of_the_tests_and_also_when_pip_fails() {
    let computer = Computer::new();
    let ended = computer.run("PIP_EXIT=1 ./dev up --compute");
    assert_ended(
        &ended,
        0,
        "--bin halo --bin ring-builder --bin halo-agent\nhalo up --compute",
    );
    assert_ended(&ended, 0, "the clients could not be installed");
    let calls = computer.run("cat calls").1;
    assert!(
        calls.contains("openstackclient") && !calls.contains("grafana"),
        "{calls}"
    );
}

#[test]
fn arm64_is_not_asked_for_packages_of_x86_64() {
    let computer = Computer::new();
    computer.stub("uname", "[ $1 = -s ] && echo Linux || echo aarch64");
    assert_ended(&computer.run("./dev test --full"), 0, "cargo xtask verify --full");
    let calls = computer.run("cat calls").1;
    assert!(calls.contains("restic") && !calls.contains("syslinux"), "{calls}");
    assert_ended(&computer.run("./dev image"), 1, "x86-64 only; use a cloud image");
}

#[test]
fn help_and_a_wrong_option_install_nothing() {
    let computer = Computer::new();
    assert_ended(&computer.run("./dev test --help"), 0, "./dev test [--full]");
    assert_ended(&computer.run("./dev up --help"), 0, "halo up --help");
    assert_ended(&computer.run("./dev test --ful"), 2, "takes --full");
    assert!(!computer.path("calls").exists());
}

#[test]
fn many_cores_get_many_codegen_units() {
    let computer = Computer::new();
    computer.write(
        "target/release/halo",
        "#!/bin/sh\necho units=$CARGO_PROFILE_RELEASE_CODEGEN_UNITS.",
    );
    for (cores, units) in [(2, "units=."), (16, "units=16.")] {
        computer.stub("nproc", &format!("echo {cores}"));
        assert_ended(&computer.run("./dev up"), 0, units);
    }
}

#[test]
fn node_is_installed_only_if_the_system_has_none_of_version_26_or_later() {
    for (version, is_too_old) in [
        ("18.20.4", true),
        ("24.1.0", true),
        ("26.0.0", false),
        ("30.1.0", false),
    ] {
        let computer = Computer::new();
        computer.stub("node", &format!("echo v{version}"));
        assert_eq!(
            computer.run("./dev test").1.contains("installing Node"),
            is_too_old,
            "{version}"
        );
    }
}

#[test]
fn npm_packages_are_installed_again_after_a_failure_or_a_new_lock_file() {
    let computer = Computer::new();
    let installs = || {
        computer
            .run("./dev test")
            .1
            .contains("installing the packages of console/web")
    };
    computer.write("console/web/package-lock.json", "first");
    computer.write("console/web/node_modules/partial", "");
    computer.stub("npm", "exit 1");
    assert!(installs());
    computer.stub("npm", "");
    assert!(installs());
    assert!(!installs());
    computer.write("console/web/package-lock.json", "second");
    assert!(installs());
}
