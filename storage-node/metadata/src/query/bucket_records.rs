//! The records that a service keeps in a bucket, many at a time.

use ids::BucketId;

use super::Found;
use super::system::page;
use crate::model::Record;
use crate::rows::{Family, ReadRows, RowsError};
use crate::{BUCKET_RECORD_BYTES_MAX, NAMED_RECORDS_MIN, keys, read};

/// Once the records that were asked for by name come to so many bytes, the other names are left for another query.
const NAMED_BYTES_MAX: usize = NAMED_RECORDS_MIN * BUCKET_RECORD_BYTES_MAX;

pub(super) fn named(
    rows: &dyn ReadRows,
    bucket: BucketId,
    names: &[Vec<u8>],
) -> Result<Vec<Option<Record>>, RowsError> {
    let (mut records, mut bytes) = (Vec::with_capacity(names.len()), 0);
    for name in names {
        if bytes >= NAMED_BYTES_MAX {
            break;
        }
        let record = read::bucket_record(rows, bucket, name)?;
        bytes += record.as_ref().map_or(0, |record| record.value.len());
        records.push(record);
    }
    Ok(records)
}

pub(super) fn list(
    rows: &dyn ReadRows,
    bucket: BucketId,
    prefix: &[u8],
    after: Option<&[u8]>,
    limit: usize,
) -> Result<Found, RowsError> {
    let all = keys::bucket_record(bucket, prefix);
    let from = match after {
        Some(after) => all.clone().max(keys::just_after(keys::bucket_record(bucket, after))),
        None => all.clone(),
    };
    let mut records: Vec<(Vec<u8>, Record)> = Vec::new();
    let more = page(
        rows,
        Family::Records,
        &from,
        keys::after_prefix(&all),
        limit,
        |row: &[u8], record| {
            let name = keys::name_of_bucket_record(row).ok_or_else(|| read::misnamed(Family::Records, row))?;
            records.push((name.to_vec(), record));
            Ok(())
        },
    )?;
    Ok(Found::BucketRecords { records, more })
}
