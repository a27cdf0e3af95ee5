//! Notes of streams that were begun and not committed.
//!
//! A writer may put a note among its bucket's records before the stream's first blob, and removes it in the entry that commits
//! the stream. To `apply` it is a record like any other. To the collector of orphans it is the log's own word that it saw
//! the stream begin: metadata that is wrong, emptied, or older than the stream cannot have it (DUR-3).

use ids::WriteId;

/// The names of all notes begin with this, and those of no service's records do.
pub const NOTES: &[u8] = b"\0begun/";

/// The name of a stream's note; older streams come first.
#[must_use]
pub fn note(write: WriteId) -> Vec<u8> {
    [NOTES, write.0.to_be_bytes().as_slice()].concat()
}
