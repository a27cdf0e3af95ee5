//! Keeps a shard that has lost its latest changes from issuing their ids a second time.

use crate::apply::ShardKind;
use crate::codec::encode_row;
use crate::rows::{Family, ReadRows, RowChange, RowsError};
use crate::{keys, read};

/// More ids than lost changes can have used.
const SKIPPED: u64 = 1 << 32;
/// The most that is skipped beyond that. JavaScript reads ids exactly only below 2^53.
const RANDOM_MAX: u64 = 1 << 46;

/// The row that moves the next bucket id and version id past all lost ones. A new bucket would otherwise contain the objects
/// that a key shard still has under its id, and a version id that a client has stored would name other data. How far
/// depends on `random`, because the shard may have continued from the same backup before.
///
/// Record versions skip only in the system shard. In a key shard, a lower version is how hosts learn of a restore.
///
/// # Errors
/// When the rows cannot be read.
pub fn skip_lost_ids(rows: &dyn ReadRows, kind: ShardKind, random: u64) -> Result<RowChange, RowsError> {
    let skip = |next: &mut u64| *next += SKIPPED + random % RANDOM_MAX;
    let mut counters = read::counters(rows)?;
    skip(&mut counters.next_bucket);
    skip(&mut counters.next_seq);
    if kind == ShardKind::System {
        skip(&mut counters.record_version);
    }
    Ok(RowChange {
        family: Family::Meta,
        key: keys::META.to_vec(),
        value: Some(encode_row(&counters)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::decode_row;
    use crate::rows::MemoryRows;
    use crate::values::Counters;

    #[test]
    fn a_backup_that_is_restored_twice_issues_other_ids_each_time() {
        let skipped = |kind, random| {
            let row = skip_lost_ids(&MemoryRows::default(), kind, random).unwrap();
            decode_row::<Counters>(&row.value.unwrap()).unwrap()
        };
        let [first, second] = [0, u64::MAX].map(|random| skipped(ShardKind::System, random));
        assert!(second.next_bucket > first.next_bucket + 1_000_000);
        assert!(second.next_seq > first.next_seq + 1_000_000);
        assert!(second.record_version > first.record_version + 1_000_000);
        assert!(skipped(ShardKind::Keys, 0).next_seq > SKIPPED);
        assert_eq!(skipped(ShardKind::Keys, 7).record_version, 0);
    }
}
