//! Changes of the shard's time and of its [`ClockGuard`].

use super::shard::{Fault, Shard};
use crate::clock_guard::{ClockGuard, STEP_MAX_MS};
use crate::lock::Attempt;
use crate::reply::Done;
use crate::rows::{Family, RowsError};
use crate::{LOCK_AND_LIFECYCLE_SINCE, keys, read};

/// Moves the shard time to an entry's stamp, and records a jump.
pub(crate) fn advance(shard: &mut Shard<'_>, stamp_ms: u64) -> Result<(), RowsError> {
    let before_ms = shard.now_ms();
    shard.counters.time_ms = before_ms.max(stamp_ms);
    if shard.applies(LOCK_AND_LIFECYCLE_SINCE) && before_ms > 0 && shard.now_ms() - before_ms > STEP_MAX_MS {
        update(shard, |guard| {
            guard.jumped_from_ms = guard.jumped_from_ms.or(Some(before_ms))
        })?;
    }
    Ok(())
}

/// From now on the status reports a jump.
pub(crate) fn mark_used(shard: &mut Shard<'_>) -> Result<(), RowsError> {
    update(shard, |guard| guard.is_used = true)
}

pub(crate) fn accept(shard: &mut Shard<'_>, clock_ms: u64) -> Result<Done, Fault> {
    let shard_ms = shard.now_ms();
    update(shard, |guard| {
        guard.jumped_from_ms = None;
        (guard.accepted_shard_ms, guard.accepted_clock_ms) = (shard_ms, clock_ms);
    })?;
    Ok(Done::Ok)
}

/// The circumstances of a command that was sent at `clock_ms`.
pub(crate) fn attempt(shard: &Shard<'_>, clock_ms: u64, bypass_governance: bool) -> Result<Attempt, RowsError> {
    let trusted_ms = read::clock_guard(&shard.rows)?.trusted_ms(shard.now_ms(), clock_ms);
    Ok(Attempt {
        trusted_ms,
        bypass_governance,
    })
}

fn update(shard: &mut Shard<'_>, change: impl FnOnce(&mut ClockGuard)) -> Result<(), RowsError> {
    let mut guard = read::clock_guard(&shard.rows)?;
    change(&mut guard);
    shard.put(Family::Meta, keys::CLOCK_GUARD.to_vec(), &guard);
    Ok(())
}
