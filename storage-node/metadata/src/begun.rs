//! Notes that mark streams as started but not committed.
//!
//! A writer may add a note to its bucket's records before the stream's first blob, and removes it in the entry that commits the
//! stream. `apply` treats it like any other record. For the orphan collector it is proof that this log saw the stream start:
//! metadata that is wrong, wiped, or older than the stream cannot contain the note (DUR-3).

use ids::WriteId;

/// The names of all notes begin with this, and those of no service's records do.
pub const NOTES: &[u8] = b"\0begun/";

/// The name of a stream's note; older streams come first.
#[must_use]
pub fn note(write: WriteId) -> Vec<u8> {
    [NOTES, write.0.to_be_bytes().as_slice()].concat()
}
