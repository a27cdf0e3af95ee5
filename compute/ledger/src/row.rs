//! The encoding of rows.
//!
//! ```text
//! value = format | JSON      format `1`, or `2` for the same JSON in a row that release 0.2 must not use
//! ```
//! A new field has a default. A changed meaning needs the next format, and a reader for the earlier ones.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use store::{Record, RecordCondition};

const FORMAT: u8 = b'1';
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

/// A record that this release cannot read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a record cannot be read: {0}")]
pub struct UnreadableRow(String);

/// A row as a record's value.
pub fn encode<T: Serialize>(row: &T) -> Bytes {
    let mut bytes = vec![FORMAT];
    serde_json::to_writer(&mut bytes, row).expect("rows have text for keys, and a vector takes every byte");
    bytes.into()
}

/// The same value in a format that release 0.2 refuses.
pub fn hide_from_0_2(value: &[u8]) -> Bytes {
    [HIDDEN_FORMAT].iter().chain(value.iter().skip(1)).copied().collect()
}

/// A record's value as a row.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, UnreadableRow> {
    match bytes.split_first() {
        Some((&(FORMAT | HIDDEN_FORMAT), json)) => {
            serde_json::from_slice(json).map_err(|error| UnreadableRow(error.to_string()))
        }
        Some((format, _)) => Err(UnreadableRow(format!(
            "a newer release of Halo wrote it, in format {format}"
        ))),
        None => Err(UnreadableRow("it is empty".to_owned())),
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
