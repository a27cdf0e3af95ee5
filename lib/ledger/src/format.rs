//! The encoding of rows. Each service documents its format numbers beside its rows.
//!
//! ```text
//! value = format number (1 byte) | the row in JSON or postcard
//! ```
//! A new JSON field has a default. Any other change needs the next number, and a reader for the earlier ones.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// An encoding and its format number.
#[derive(Clone, Copy, Debug)]
pub enum Format {
    /// For rows that gain fields.
    Json(u8),
    /// For small rows that do not.
    Postcard(u8),
}

/// Why this release cannot read a value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnreadableRow {
    /// It has no format number.
    #[error("it is empty")]
    Empty,
    /// It has this format number.
    #[error("a newer release of Halo wrote it, in format {0}")]
    OtherFormat(u8),
    /// The decoder's error, which may quote the row.
    #[error("{0}")]
    Damaged(String),
}

impl Format {
    /// A row as a record's value.
    pub fn encode(self, row: &impl Serialize) -> Bytes {
        match self {
            Self::Json(number) => {
                let mut bytes = vec![number];
                serde_json::to_writer(&mut bytes, row).expect("rows have text for keys, and a vector takes every byte");
                bytes.into()
            }
            Self::Postcard(number) => {
                let bytes =
                    postcard::serialize_with_flavor(row, vec![number]).expect("rows hold numbers, strings and lists");
                bytes.into_boxed_slice().into()
            }
        }
    }

    /// A record's value as a row.
    pub fn decode<T: DeserializeOwned>(self, value: &[u8]) -> Result<T, UnreadableRow> {
        let (&found, row) = value.split_first().ok_or(UnreadableRow::Empty)?;
        let decoded = match self {
            Self::Json(number) if found == number => serde_json::from_slice(row).map_err(|error| error.to_string()),
            Self::Postcard(number) if found == number => postcard::from_bytes(row).map_err(|error| error.to_string()),
            _ => return Err(UnreadableRow::OtherFormat(found)),
        };
        decoded.map_err(UnreadableRow::Damaged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_its_format_number_and_the_row() {
        let row = (300_u32, "a".to_owned());
        for (format, value) in [
            (Format::Json(2), &b"\x02[300,\"a\"]"[..]),
            (Format::Postcard(2), b"\x02\xac\x02\x01a"),
        ] {
            let decode = |value| format.decode::<(u32, String)>(value);
            assert_eq!(format.encode(&row), value);
            assert_eq!(decode(value).as_ref(), Ok(&row));
            assert_eq!(decode(b""), Err(UnreadableRow::Empty));
            assert_eq!(decode(b"\x03[]"), Err(UnreadableRow::OtherFormat(3)));
            assert!(matches!(decode(&value[..3]), Err(UnreadableRow::Damaged(_))));
        }
    }
}
