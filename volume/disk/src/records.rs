//! Values of records, and constructors for their changes. Counters and empty markers aside, a value is:
//!
//! ```text
//! format: u8 = 1 | the structure in postcard
//! ```

use bytes::Bytes;
use ledger::{Format, Stored, UnreadableRow};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use store::{PolicyId, Record, RecordChange, RecordCondition};

use crate::{DiskError, DiskId};

const FORMAT_NUMBER: u8 = 1;
const FORMAT: Format = Format::Postcard(FORMAT_NUMBER);

/// Rewritten whenever the family's disks or their chains change, so that maintenance can depend on its version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FamilyRecord {
    pub(crate) policy: PolicyId,
    /// Supplies unwritten blocks. It is a snapshot in another family, and is deleted with this family.
    pub(crate) base: Option<DiskId>,
}

/// The page versions that a disk wrote between two snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Layer {
    pub(crate) disk: u128,
    /// Writes start at 1. Layer 0 holds pages copied from ancestors.
    pub(crate) number: u64,
}

/// A disk or snapshot. Every write is conditional on this record's version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskRecord {
    pub(crate) size: u64,
    pub(crate) epoch: u64,
    pub(crate) snapshot: bool,
    /// Never empty. A page resolves to the newest version at or below the first of these layers that has one. Writes go to
    /// the first layer.
    pub(crate) chain: Vec<Layer>,
    /// Blocks that its source had mapped. Only for statistics: it may miss writes that raced with the snapshot.
    pub(crate) inherited_blocks: u64,
}

/// Never changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ObjectRecord {
    pub(crate) blocks: u64,
    /// The pages whose versions may refer to the object, ascending.
    pub(crate) pages: Vec<u64>,
}

/// Who last changed the family, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WorkRecord {
    pub(crate) process: u64,
    pub(crate) at_ms: u64,
}

/// Rewritten whenever the family's policy or base changes, and kept until the family is removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MoveRecord {
    pub(crate) step: MoveStep,
    /// Disks of other families that the next step deletes.
    pub(crate) discarded: Vec<DiskId>,
    /// Some blocks could not be moved.
    pub(crate) incomplete: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MoveStep {
    Objects { after: Option<u64> },
    CheckBase,
    CopyBase(BaseCopy),
    Ended,
}

impl Default for MoveStep {
    fn default() -> Self {
        Self::Objects { after: None }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BaseCopy {
    pub(crate) disk: DiskId,
    /// A restore of the disk's shard may lose what was copied.
    pub(crate) timeline: u64,
    pub(crate) next_block: u64,
}

/// [`DiskError::NotFound`] if there is no record.
pub(crate) fn stored<T: DeserializeOwned>(record: Option<Record>) -> Result<Stored<T>, DiskError> {
    let Record { version, value } = record.ok_or(DiskError::NotFound)?;
    let row = decode(&value)?;
    Ok(Stored { version, row })
}

pub(crate) fn encode(row: &impl Serialize) -> Bytes {
    FORMAT.encode(row)
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DiskError> {
    FORMAT.decode(bytes).map_err(|error| match error {
        UnreadableRow::OtherFormat(format) if format > FORMAT_NUMBER => DiskError::Unavailable(format!(
            "the disk has format {format}, from a newer release: upgrade this node"
        )),
        _ => malformed(),
    })
}

pub(crate) fn malformed() -> DiskError {
    DiskError::Damaged("a record is malformed".into())
}

pub(crate) fn put(name: Vec<u8>, expect: RecordCondition, value: Bytes) -> RecordChange {
    RecordChange::Put { name, expect, value }
}

/// Writes an empty record, which also gives it a new version.
pub(crate) fn mark(name: Vec<u8>) -> RecordChange {
    put(name, RecordCondition::Any, Bytes::new())
}

pub(crate) fn check(name: Vec<u8>, expect: RecordCondition) -> RecordChange {
    RecordChange::Check { name, expect }
}

pub(crate) fn count(name: Vec<u8>, by: i64) -> RecordChange {
    RecordChange::Count { name, by, most: None }
}
