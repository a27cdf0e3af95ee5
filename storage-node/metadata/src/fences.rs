//! Fences: bucket records that a restore or recovery of the shard removes.
//!
//! ```text
//! name   ff "fence/" and 16 random bytes; the value is empty
//! ```
//! A command that checks a fence is refused unless it was planned on the shard's current timeline. Record versions cannot show
//! that, because they roll back with the shard.

use ids::BucketId;

use crate::command::{Command, RecordChange, RecordCondition};
use crate::keys;
use crate::rows::{Family, ReadRows, RowsError, Visit};

/// The start of every fence's name.
pub const FENCE_PREFIX: &[u8] = b"\xfffence/";

/// The commands that remove all fences of a key shard. It takes two seeks for each bucket that has records.
///
/// # Errors
/// When the rows cannot be read.
pub fn fence_removals(rows: &dyn ReadRows) -> Result<Vec<Command>, RowsError> {
    let mut commands = Vec::new();
    rows.scan(Family::Records, &[], None, &mut |row, _| {
        let Some((bucket, name)) = row.split_first_chunk() else {
            return Visit::Next;
        };
        let bucket = BucketId(u64::from_be_bytes(*bucket));
        if name < FENCE_PREFIX {
            return Visit::Seek(keys::bucket_record(bucket, FENCE_PREFIX));
        }
        if name.starts_with(FENCE_PREFIX) {
            let (name, expect) = (name.to_vec(), RecordCondition::Any);
            commands.push(Command::ChangeRecords {
                bucket,
                changes: vec![RecordChange::Remove { name, expect }],
                object: None,
            });
        }
        Visit::Next
    })?;
    Ok(commands)
}
