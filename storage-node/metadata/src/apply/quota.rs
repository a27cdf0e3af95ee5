//! Enforces a bucket's quota. Commands that create an object check it; deletes never do.
//!
//! The sizes of an upload's parts are summed as they arrive, so that a client does not upload all of them only to be refused.

use ids::{BucketId, MultipartId};

use super::shard::{Fault, Shard};
use crate::command::Condition;
use crate::model::PartRow;
use crate::quota::Quota;
use crate::reply::Refusal;
use crate::rows::{Family, ReadRows, RowsError};
use crate::{QUOTAS_HOLD_SINCE, keys, read};

/// Refuses an object of so many bytes that the bucket may not hold; `replaces` when there is one in its place.
pub(crate) fn check(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    condition: &Condition,
    replaces: bool,
    bytes: u64,
) -> Result<(), Fault> {
    if !shard.applies(QUOTAS_HOLD_SINCE) || *condition == Condition::Moved {
        return Ok(());
    }
    let quota = Quota::of(shard.config(bucket)?);
    if quota.allows(shard.totals_mut(bucket)?, replaces, bytes) {
        Ok(())
    } else {
        Err(Refusal::QuotaExceeded.into())
    }
}

/// What the parts of an upload come to with one more, which takes the place of `replaced`. Changes nothing yet.
pub(crate) fn with_part(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    upload: MultipartId,
    replaced: Option<&PartRow>,
    bytes: u64,
) -> Result<u64, Fault> {
    if !shard.applies(QUOTAS_HOLD_SINCE) {
        return Ok(0);
    }
    let (held, _) = read::parts_bytes(&shard.rows, upload)?;
    let sum = (held + bytes).saturating_sub(replaced.map_or(0, |part| part.size()));
    check(shard, bucket, &Condition::Always, true, sum)?;
    Ok(sum)
}

/// Remembers what [`with_part`] answered.
pub(crate) fn note_parts(shard: &mut Shard<'_>, upload: MultipartId, bytes: u64) {
    if shard.applies(QUOTAS_HOLD_SINCE) {
        shard.put(Family::Uploads, keys::parts_bytes(upload), &bytes);
    }
}

/// The upload is over.
pub(crate) fn forget_parts(shard: &mut Shard<'_>, upload: MultipartId) -> Result<(), RowsError> {
    let row = keys::parts_bytes(upload);
    if shard.rows.get(Family::Uploads, &row)?.is_some() {
        shard.rows.remove(Family::Uploads, row);
    }
    Ok(())
}
