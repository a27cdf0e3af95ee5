//! The files that releases have recorded.
//!
//! A pattern is a path from the folder of the crate under test, with `{}` for the release's number.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;

fn path(pattern: &str, release: &str) -> PathBuf {
    let here = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it");
    PathBuf::from(here).join(pattern.replace("{}", release))
}

/// One release's file.
pub fn read(pattern: &str, release: &str) -> String {
    let path = path(pattern, release);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Each release that has this file, and its text.
pub fn recorded(pattern: &str) -> Vec<(String, String)> {
    let (start, _) = pattern.split_once("{}").expect("a place for the release");
    let (folder, prefix) = start.rsplit_once('/').expect("a folder");
    let number = |name: &str| {
        let rest = name.strip_prefix(prefix)?;
        let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        Some(rest[..end].trim_end_matches('.').to_owned())
    };
    let entries = std::fs::read_dir(path(folder, "")).expect("a folder");
    let releases: BTreeSet<String> = entries
        .filter_map(|entry| number(entry.expect("an entry").file_name().to_str()?))
        .filter(|release| !release.is_empty() && path(pattern, release).exists())
        .collect();
    assert!(!releases.is_empty(), "no release has {pattern}");
    let with_text = |release: String| {
        let text = read(pattern, &release);
        (release, text)
    };
    releases.into_iter().map(with_text).collect()
}

/// Writes the file of the release that `RECORD_RELEASE` names. One that exists is never changed.
pub fn record(pattern: &str, text: impl FnOnce(&str) -> String) {
    let Ok(release) = std::env::var("RECORD_RELEASE") else {
        return;
    };
    let path = path(pattern, &release);
    if !path.exists() {
        let text = text(&release);
        let written = std::fs::File::create_new(&path).and_then(|mut file| file.write_all(text.as_bytes()));
        written.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
}
