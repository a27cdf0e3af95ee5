//! Reads versioned files. A file from a newer release is rejected with an error that says so, regardless of its other contents.

use serde::de::DeserializeOwned;
use serde_json::Value;

/// Reads a file whose newest version is `known`.
///
/// # Errors
/// A sentence, when a newer release wrote it, or nobody.
pub fn read<T: DeserializeOwned>(text: &[u8], known: u32) -> Result<T, String> {
    let file: Value = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    match file.get("version").and_then(Value::as_u64) {
        Some(version) if version > u64::from(known) => Err(format!(
            "it was written by a newer release of Halo (format version {version}; this release reads up to {known}): \
             use the newer release"
        )),
        Some(version) if version > 0 => serde_json::from_value(file).map_err(|error| error.to_string()),
        _ => Err("it has no version".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_file_is_refused_as_such_whatever_it_holds() {
        let said = |text: &str| read::<Value>(text.as_bytes(), 1).expect_err("refused");
        assert!(said(r#"{"version": 2, "else": []}"#).contains("written by a newer release"));
        for other in ["{}", "[]", "", r#"{"version": 0}"#, r#"{"version": "1"}"#] {
            assert!(!said(other).contains("newer"), "{other}");
        }
        assert!(read::<Value>(br#"{"version": 1}"#, 1).is_ok());
    }
}
