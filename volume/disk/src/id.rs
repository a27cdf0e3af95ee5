//! The id of a disk. Its text form is `FAMILY-ID`, both in hexadecimal.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Identifies a disk or snapshot. Callers choose it, so they can record it before the disk exists. It cannot be used
/// again after a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct DiskId {
    /// Shared by a disk and all snapshots and clones that descend from it. It selects the shard.
    pub family: u128,
    /// Unique within the family.
    pub id: u128,
}

impl DiskId {
    /// The first disk of a new family.
    #[must_use]
    pub fn new(id: u128) -> Self {
        Self { family: id, id }
    }

    /// A snapshot or clone of this disk.
    #[must_use]
    pub fn child(self, id: u128) -> Self {
        Self { id, ..self }
    }
}

impl fmt::Display for DiskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}-{:032x}", self.family, self.id)
    }
}

impl From<DiskId> for String {
    fn from(id: DiskId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for DiskId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        const INVALID: &str = "invalid disk id";
        let (family, id) = text.split_once('-').ok_or(INVALID)?;
        let number = |part| u128::from_str_radix(part, 16).map_err(|_| INVALID);
        Ok(Self {
            family: number(family)?,
            id: number(id)?,
        })
    }
}
