//! Fuzzers for the parsers that read from a socket or a disk.
//!
//! Knows: how to mutate bytes, and the entry point of every parser. Must not know: what the parsed values are used for.
//!
//! ```text
//! corpus (seeds and whatever led to a new outcome) -> Mutator -> Target::run -> outcome, or a panic: a Finding
//! ```
//! A target describes the outcome of each input in a few words ("AuthorizationHeaderMalformed", "PutObject: Refused(..)"). An
//! input with a new outcome is added to the corpus. This feedback is coarser than compiler coverage, but needs no nightly
//! compiler and no second build. So every target runs briefly with the ordinary tests (`tests/short_runs.rs`, fixed seed), and
//! for any length of time with `cargo run --release --bin fuzz -- TARGET`.
//!
//! Every input must finish within [`SLOW`], cause no panic, and pass the target's own assertions. Most targets assert that a
//! parsed value survives a round trip.

mod backups;
mod campaign;
mod hosts;
mod images;
mod mutator;
mod other_stores;
mod policies;
mod services;
mod targets;
mod transfers;
mod volumes;

use std::path::PathBuf;
use std::time::Duration;

pub use campaign::{Campaign, Finding};
pub use mutator::Mutator;
pub use targets::targets;

/// An input that takes longer is a finding: parsers work in time proportional to their input, and inputs are small.
pub const SLOW: Duration = Duration::from_secs(5);
/// The longest input, in bytes.
pub const INPUT_BYTES_MAX: usize = 16 << 10;

/// One parser.
pub struct Target {
    /// Its name on the command line.
    pub name: &'static str,
    /// Parses; tells what became of the input, in words whose number is bounded.
    pub run: fn(&[u8]) -> String,
    /// Inputs that are well formed, or nearly.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// Words of the parser's language, that chance would not find.
    pub words: &'static [&'static [u8]],
}

/// This crate's folder in the checkout that runs it, which may be another one than it was compiled in.
#[must_use]
pub fn home() -> PathBuf {
    let here = std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    PathBuf::from(here)
}

/// Inputs that once were findings: the files of `tests/fuzz/regressions/TARGET/`.
#[must_use]
pub fn regressions(target: &Target) -> Vec<Vec<u8>> {
    let folder = home().join("regressions").join(target.name);
    let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
    files.filter_map(|file| std::fs::read(file.path()).ok()).collect()
}

#[cfg(test)]
mod tests {
    /// A seed that a changed format outdates would leave its target at the first check.
    #[test]
    fn seeds_of_transfers_and_hosts_are_accepted() {
        for target in crate::transfers::TARGETS.into_iter().chain(crate::hosts::TARGETS) {
            for (number, seed) in (target.seeds)().iter().enumerate() {
                let outcome = (target.run)(seed);
                assert!(
                    !outcome.starts_with("refused"),
                    "{}, seed {number}: {outcome}",
                    target.name
                );
            }
        }
    }
}
