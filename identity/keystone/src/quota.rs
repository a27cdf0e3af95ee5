//! Per-user quotas on each kind of record, such as trusts, because every process keeps all of them in memory (MEM-1).
//!
//! A user who was over the quota before it existed keeps those records, but cannot add more.

use openstack::Refusal;
use serde::Serialize;

/// The most of one kind.
const COUNT_MAX: usize = 1000;
/// The most bytes that those of one kind take as they are stored.
const BYTES_MAX: usize = 1 << 20;

/// Refuses one more than a user may have; `held` are there already.
pub(crate) fn check_count(called: &str, held: usize) -> Result<(), Refusal> {
    if held < COUNT_MAX {
        Ok(())
    } else {
        Err(Refusal::Forbidden(format!("The user has too many {called}.")))
    }
}

/// Refuses a row beside the others that its user has of the same kind, when that is too much.
pub(crate) fn check<T: Serialize>(called: &str, others: &[(String, T)], row: &T) -> Result<(), Refusal> {
    check_count(called, others.len())?;
    let rows = others.iter().map(|(_, other)| other).chain([row]);
    if rows.map(stored_bytes).sum::<usize>() > BYTES_MAX {
        return Err(Refusal::Forbidden(format!(
            "The user's {called} exceed the total size limit."
        )));
    }
    Ok(())
}

fn stored_bytes(row: &impl Serialize) -> usize {
    serde_json::to_vec(row).map_or(BYTES_MAX, |bytes| bytes.len())
}
