//! Rows with their versions, and the format of a [`Ledger`](crate::Ledger)'s rows.
//!
//! ```text
//! value = format | JSON      format `1`, or `2` for the same JSON in a row that release 0.2 must not use
//! ```

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use store::{Record, RecordCondition};

use crate::{Format, UnreadableRow};

const FORMAT: Format = Format::Json(b'1');
const HIDDEN_FORMAT: u8 = b'2';

/// A row and the version that its next change is made against; 0 before there is one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stored<T> {
    /// The version of its record.
    pub version: u64,
    /// The row.
    pub row: T,
}

impl<T> Stored<T> {
    /// That the row is still as it was read.
    pub fn unchanged(&self) -> RecordCondition {
        match self.version {
            0 => RecordCondition::Absent,
            version => RecordCondition::Version(version),
        }
    }
}

/// A row as a record's value.
pub fn encode<T: Serialize>(row: &T) -> Bytes {
    FORMAT.encode(row)
}

/// The same value in a format that release 0.2 refuses.
pub fn hide_from_0_2(value: &[u8]) -> Bytes {
    [HIDDEN_FORMAT].iter().chain(value.iter().skip(1)).copied().collect()
}

/// A record's value as a row.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, UnreadableRow> {
    match bytes.first() {
        Some(&HIDDEN_FORMAT) => Format::Json(HIDDEN_FORMAT).decode(bytes),
        _ => FORMAT.decode(bytes),
    }
}

/// A record as a row.
pub fn stored<T: DeserializeOwned>(record: &Record) -> Result<Stored<T>, UnreadableRow> {
    Ok(Stored {
        version: record.version,
        row: decode(&record.value)?,
    })
}

/// Records of one kind as rows.
pub fn stored_rows<T: DeserializeOwned>(records: &[(Vec<u8>, Record)]) -> Result<Vec<Stored<T>>, UnreadableRow> {
    records.iter().map(|(_, record)| stored(record)).collect()
}
