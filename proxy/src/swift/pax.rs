//! Pax headers of tar archives, which hold the values that do not fit in a file's own header.
//!
//! ```text
//! record = LENGTH SPACE KEY "=" VALUE LF        LENGTH in decimal, of the whole record
//! ```

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

/// The records of a header, in their order. Keys may come again; the last one counts, but in a sparse file's map.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Records(Vec<(String, Vec<u8>)>);

impl Records {
    /// Reads a header. `None`: it is none.
    pub(crate) fn parse(mut bytes: &[u8]) -> Option<Self> {
        let mut records = Vec::new();
        // Some writers fill up with zeros.
        while bytes.first().is_some_and(|byte| *byte != 0) {
            let space = bytes.iter().position(|byte| *byte == b' ')?;
            let length: usize = std::str::from_utf8(&bytes[..space]).ok()?.parse().ok()?;
            let record = bytes.get(space + 1..length.checked_sub(1)?)?;
            let equals = record.iter().position(|byte| *byte == b'=')?;
            let key = std::str::from_utf8(&record[..equals]).ok()?;
            records.push((key.to_owned(), record[equals + 1..].to_vec()));
            bytes = bytes.get(length..)?;
        }
        Some(Self(records))
    }

    /// Adds later records.
    pub(crate) fn extend(&mut self, later: Self) {
        self.0.extend(later.0);
    }

    /// The last value of a key; empty ones take back what was said before.
    pub(crate) fn bytes(&self, key: &str) -> Option<&[u8]> {
        let (_, value) = self.0.iter().rev().find(|(given, _)| given == key)?;
        Some(value.as_slice()).filter(|value| !value.is_empty())
    }

    /// A value that is text.
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        std::str::from_utf8(self.bytes(key)?).ok()
    }

    /// A value that is a number.
    pub(crate) fn number(&self, key: &str) -> Option<u64> {
        self.get(key)?.parse().ok()
    }

    /// The numbers of these keys in their order: the map of a sparse file.
    pub(crate) fn numbers(&self, keys: [&str; 2]) -> Option<Vec<u64>> {
        let named = self.0.iter().filter(|(key, _)| keys.contains(&key.as_str()));
        let numbers = named.map(|(_, value)| std::str::from_utf8(value).ok()?.parse().ok());
        numbers.collect()
    }

    /// The extended attributes `user.*` of a file, without that word. GNU tar writes them as they are, libarchive in base64,
    /// and some of its versions both ways.
    pub(crate) fn user_attributes(&self) -> Vec<(String, Vec<u8>)> {
        let mut attributes: Vec<(String, Vec<u8>)> = Vec::new();
        for (prefix, encoded) in [("LIBARCHIVE.xattr.user.", true), ("SCHILY.xattr.user.", false)] {
            for (key, value) in &self.0 {
                let Some(name) = key.strip_prefix(prefix) else { continue };
                let decoded = if encoded { BASE64.decode(value).ok() } else { None };
                attributes.retain(|(given, _)| given != name);
                attributes.push((name.to_owned(), decoded.unwrap_or_else(|| value.clone())));
            }
        }
        attributes
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A header of these records.
    pub(crate) fn header(records: &[(&str, &str)]) -> Vec<u8> {
        let mut header = String::new();
        for (key, value) in records {
            let rest = format!(" {key}={value}\n");
            let mut length = rest.len();
            while length != rest.len() + length.to_string().len() {
                length = rest.len() + length.to_string().len();
            }
            header.push_str(&format!("{length}{rest}"));
        }
        header.into_bytes()
    }

    #[test]
    fn records_are_read_as_written() {
        let long = "x".repeat(200);
        let records = Records::parse(&header(&[
            ("path", "a=b c\nd"),
            ("size", "12"),
            ("path", &long),
            ("x", ""),
        ]));
        let records = records.expect("a header");
        assert_eq!(
            (records.get("path"), records.number("size")),
            (Some(long.as_str()), Some(12))
        );
        assert_eq!((records.get("x"), records.get("y")), (None, None));
        assert_eq!(records.numbers(["size", "none"]), Some(vec![12]));
        for bad in [
            "12 path=x\n",
            "x path=x\n",
            "6 path\n",
            "3 a",
            "0 a=b\n",
            "99999999999999999999 a=b\n",
        ] {
            assert_eq!(Records::parse(bad.as_bytes()), None, "{bad}");
        }
    }

    #[test]
    fn attributes_of_both_tars() {
        let records = Records::parse(&header(&[
            ("SCHILY.xattr.user.meta.lunch", "burger and fries"),
            ("SCHILY.xattr.security.selinux", "no"),
            ("LIBARCHIVE.xattr.user.meta.lunch", "eA=="),
            ("LIBARCHIVE.xattr.user.mime_type", "dGV4dC94"),
        ]));
        let told = records.expect("a header").user_attributes();
        assert_eq!(
            told,
            [
                ("mime_type".to_owned(), b"text/x".to_vec()),
                ("meta.lunch".to_owned(), b"burger and fries".to_vec())
            ]
        );
    }
}
