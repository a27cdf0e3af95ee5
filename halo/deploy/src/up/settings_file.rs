//! Updates settings files that users also edit, and preserves their edits.

use std::fmt::Display;
use std::path::Path;
use std::str::FromStr;

use super::create::CreateError;

/// Reads a file of TOML: as a `toml_edit::DocumentMut`, which keeps comments when it is written, or as a `toml::Table`.
///
/// # Errors
/// When the file cannot be read, or is not TOML.
pub(super) fn read<T: FromStr<Err: Display>>(path: &Path) -> Result<T, CreateError> {
    let bytes = std::fs::read(path).map_err(|source| CreateError::Disk {
        doing: "read",
        path: path.to_owned(),
        source,
    })?;
    let malformed = |reason: String| CreateError::Malformed {
        path: path.to_owned(),
        reason,
    };
    let text = text::read(&bytes).map_err(|error| malformed(error.to_string()))?;
    text.parse()
        .map_err(|error: T::Err| malformed(text::toml_error(&error)))
}
