//! Links RocksDB from the archive that all builds on this computer share, and makes the archive if it is missing.
//!
//! `.cargo/config.toml` asks for this. Without that file (`cargo install --git`), or with `ROCKSDB_COMPILE=1` or another
//! `ROCKSDB_LIB_DIR`, librocksdb-sys provides RocksDB as usual.

#![allow(clippy::print_stdout, reason = "cargo reads a build script's standard output")]

use std::env::var;
use std::process::{Command, ExitCode, Stdio};

const SCRIPT: &str = "../../xtask/rocksdb-archive.sh";

fn main() -> ExitCode {
    println!("cargo::rustc-check-cfg=cfg(shared_rocksdb)");
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    println!("cargo::rerun-if-env-changed=ROCKSDB_COMPILE");
    let compiled_by_cargo =
        var("ROCKSDB_COMPILE").is_ok_and(|value| value == "1" || value.eq_ignore_ascii_case("true"));
    if compiled_by_cargo || var("ROCKSDB_LIB_DIR").as_deref() != Ok("halo-shared-archive") {
        return ExitCode::SUCCESS;
    }
    match archive() {
        Ok(folder) => {
            println!("cargo::rerun-if-changed={SCRIPT}");
            println!("cargo::rerun-if-changed={folder}/librocksdb.a");
            println!("cargo::rustc-link-search=native={folder}");
            println!("cargo::rustc-cfg=shared_rocksdb");
            ExitCode::SUCCESS
        }
        Err(why) => {
            eprintln!("{why}");
            ExitCode::FAILURE
        }
    }
}

/// The folder of the archive.
fn archive() -> Result<String, String> {
    if var("TARGET") != var("HOST") {
        return Err(
            "the shared RocksDB archive is for this computer only; set ROCKSDB_COMPILE=1 to cross-compile".into(),
        );
    }
    let done = Command::new("sh").arg(SCRIPT).stderr(Stdio::inherit()).output();
    let done = done.map_err(|error| format!("cannot run {SCRIPT}: {error}"))?;
    if !done.status.success() {
        return Err("the shared RocksDB archive could not be made".into());
    }
    Ok(String::from_utf8_lossy(&done.stdout).trim_end().to_owned())
}
