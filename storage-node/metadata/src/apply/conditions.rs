//! The checks made before any change: preconditions (CON-1), evaluated as AWS does, and the limits on keys and metadata.

use super::METADATA_BYTES_MAX;
use super::shard::Fault;
use crate::KEY_BYTES_MAX;
use crate::command::Condition;
use crate::model::{Attributes, ObjectRow};
use crate::reply::Refusal;

/// Checks a condition against what is there; `None` when nothing is, or a delete marker.
///
/// # Errors
/// [`Refusal::NoSuchKey`] when the condition needs an object and there is none (AWS: 404), else
/// [`Refusal::PreconditionFailed`].
pub fn check(condition: &Condition, present: Option<&ObjectRow>) -> Result<(), Refusal> {
    match (condition, present) {
        (Condition::Present | Condition::ETagIn(_) | Condition::Owned { .. }, None) => Err(Refusal::NoSuchKey),
        (Condition::Absent, Some(_)) => Err(Refusal::PreconditionFailed),
        (Condition::ETagIn(tags), Some(row)) if !tags.contains(&row.etag) => Err(Refusal::PreconditionFailed),
        (Condition::ETagNotIn(tags), Some(row)) if tags.contains(&row.etag) => Err(Refusal::PreconditionFailed),
        (Condition::Owned { etag, access_prefix }, Some(row)) if row.etag != *etag || !is_owned(row, access_prefix) => {
            Err(Refusal::PreconditionFailed)
        }
        _ => Ok(()),
    }
}

fn is_owned(row: &ObjectRow, prefix: &[u8]) -> bool {
    row.extensions.access().is_some_and(|access| access.starts_with(prefix))
}

/// Edges answer these first; a shard must still hold against a faulty one.
pub(crate) fn check_key(key: &[u8]) -> Result<(), Fault> {
    if key.is_empty() || key.len() > KEY_BYTES_MAX {
        return Err(Fault::invalid("a key has 1 to 1024 bytes"));
    }
    Ok(())
}

pub(crate) fn check_metadata(groups: &[&Attributes]) -> Result<(), Fault> {
    let bytes: usize = groups
        .iter()
        .flat_map(|group| group.iter())
        .map(|(name, value)| name.len() + value.len())
        .sum();
    if bytes > METADATA_BYTES_MAX {
        return Err(Fault::invalid("headers, metadata and tags are too large"));
    }
    Ok(())
}
