//! Lists the buckets that have objects in a key shard, whether or not the system shard knows them.

use ids::BucketId;

use crate::codec::decode_row;
use crate::keys;
use crate::model::Totals;
use crate::rows::{Family, ReadRows, RowsError, Visit};

/// The first `limit` buckets after `after` that have a version, or whose totals cannot be decoded.
///
/// # Errors
/// When the rows cannot be read.
pub fn occupied_buckets(
    rows: &dyn ReadRows,
    after: Option<BucketId>,
    limit: usize,
) -> Result<Vec<BucketId>, RowsError> {
    let from = after.map(keys::bucket_totals).unwrap_or_default();
    let mut found = Vec::new();
    rows.scan(Family::Buckets, &from, None, &mut |row, value| {
        if found.len() >= limit {
            return Visit::Stop;
        }
        let is_empty = || decode_row::<Totals>(value).is_ok_and(|totals| totals.objects + totals.noncurrent == 0);
        let bucket = row.first_chunk().map(|id| BucketId(u64::from_be_bytes(*id)));
        found.extend(bucket.filter(|id| Some(*id) != after && row == keys::bucket_totals(*id) && !is_empty()));
        Visit::Next
    })?;
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::encode_row;
    use crate::rows::{MemoryRows, Overlay};

    #[test]
    fn dur_3_a_bucket_with_one_version_is_listed_whatever_the_others_hold() {
        let empty = MemoryRows::default();
        let mut rows = Overlay::new(&empty);
        for (id, objects, noncurrent) in [(1, 1000, 0), (2, 0, 0), (3, 0, 1), (4, 1, 0)] {
            let totals = Totals {
                objects,
                noncurrent,
                ..Totals::default()
            };
            rows.put(Family::Buckets, keys::bucket_config(BucketId(id)), encode_row(&()));
            rows.put(Family::Buckets, keys::bucket_totals(BucketId(id)), encode_row(&totals));
        }
        let page = |after: Option<u64>| occupied_buckets(&rows, after.map(BucketId), 2).unwrap();
        assert_eq!(page(None), [BucketId(1), BucketId(3)]);
        assert_eq!(page(Some(3)), [BucketId(4)]);
        assert!(page(Some(4)).is_empty());
    }
}
