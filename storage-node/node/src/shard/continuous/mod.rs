//! The files of continuous backups: for each shard a rare full copy, and its log since.
//!
//! Read in this order: `file` (names and encryption), `chain` (which files belong together), `destination` (where they are),
//! `export` (how a replica makes them), `plan` and `reader` (how they are restored).
//!
//! Knows: frames, entries. Must not know: when files are written (`backups::continuous`).

mod chain;
mod destination;
mod export;
mod file;
mod fuzzing;
mod plan;
mod reader;

pub use chain::fuzz as fuzz_names;
pub(crate) use chain::{Retention, ShardFiles};
pub use destination::{Destination, FILES_MAX, FolderDestination};
pub(crate) use export::{FullCopy, LogEnd};
pub use file::FILE_BYTES_MAX;
pub(crate) use file::{BackupFile, Cipher, folder_of};
pub use fuzzing::fuzz as fuzz_contents;
pub use plan::Until;
pub(super) use plan::date;
pub use reader::ContinuousBackup;

#[cfg(test)]
mod tests;
