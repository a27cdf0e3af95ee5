//! Keeps a shard that has lost its latest changes from issuing their ids a second time.

use crate::codec::encode_row;
use crate::rows::{Family, ReadRows, RowChange, RowsError};
use crate::{keys, read};

/// More ids than lost changes can have used.
const SKIPPED: u64 = 1 << 32;

/// The row that moves the next bucket id and version id past all lost ones. A new bucket would otherwise contain the objects
/// that a key shard still has under its id, and a version id that a client has stored would name other data.
///
/// # Errors
/// When the rows cannot be read.
pub fn skip_lost_ids(rows: &dyn ReadRows) -> Result<RowChange, RowsError> {
    let mut counters = read::counters(rows)?;
    counters.next_bucket += SKIPPED;
    counters.next_seq += SKIPPED;
    Ok(RowChange {
        family: Family::Meta,
        key: keys::META.to_vec(),
        value: Some(encode_row(&counters)),
    })
}
