//! Decodes external text as editors save it: operators' files and clients' documents.
//!
//! Knows: byte-order marks, and how to detect the encodings that editors write. Must not know: what the text means.
//!
//! Shared secrets do not go through this crate: they are compared byte by byte, so a leading byte-order mark is
//! part of the secret.

mod toml_error;

pub use toml_error::toml_error;

/// The mark that some editors put before UTF-8.
const MARK: &[u8] = b"\xef\xbb\xbf";
/// The marks of the other encodings, the longer ones first: one begins with another.
const OTHER_MARKS: [(&[u8], NotUtf8); 4] = [
    (b"\xff\xfe\0\0", NotUtf8::Utf32),
    (b"\0\0\xfe\xff", NotUtf8::Utf32),
    (b"\xff\xfe", NotUtf8::Utf16),
    (b"\xfe\xff", NotUtf8::Utf16),
];

/// Text in an encoding that is not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotUtf8 {
    /// As Windows' "Unicode".
    #[error("the text is in UTF-16; save it as UTF-8")]
    Utf16,
    /// Rare.
    #[error("the text is in UTF-32; save it as UTF-8")]
    Utf32,
    /// An older code page, or no text at all.
    #[error("the text is not in UTF-8: line {line} has a character of another encoding; save it as UTF-8")]
    Other {
        /// The line of the first such character, from 1.
        line: usize,
    },
}

/// Reads text in UTF-8; a byte-order mark before it is skipped.
///
/// # Errors
/// [`NotUtf8`], which names the encoding.
pub fn read(bytes: &[u8]) -> Result<&str, NotUtf8> {
    let marked = OTHER_MARKS.iter().find(|(mark, _)| bytes.starts_with(mark));
    if let Some((_, encoding)) = marked {
        return Err(*encoding);
    }
    let bytes = bytes.strip_prefix(MARK).unwrap_or(bytes);
    // What people write begins with a letter or a bracket: in UTF-16 a zero stands beside it.
    if let [first, second, ..] = bytes
        && (*first == 0) != (*second == 0)
    {
        return Err(NotUtf8::Utf16);
    }
    std::str::from_utf8(bytes).map_err(|error| {
        let before = &bytes[..error.valid_up_to()];
        let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
        NotUtf8::Other { line }
    })
}

/// PEM without byte-order marks. One before a certificate hides it, and the others of the file are read as if it were not
/// there; marks stand within where files with one were put behind each other.
#[must_use]
pub fn pem(bytes: &[u8]) -> Vec<u8> {
    let (mut kept, mut rest) = (Vec::with_capacity(bytes.len()), bytes);
    while let Some(at) = rest.windows(MARK.len()).position(|part| part == MARK) {
        kept.extend_from_slice(&rest[..at]);
        rest = &rest[at + MARK.len()..];
    }
    kept.extend_from_slice(rest);
    kept
}

#[cfg(test)]
mod tests {
    use super::{NotUtf8, pem, read};

    #[test]
    fn no_mark_hides_a_certificate() {
        assert_eq!(pem(b"\xef\xbb\xbf-----a\n\xef\xbb\xbf-----b\n"), b"-----a\n-----b\n");
        assert_eq!(
            pem(b"Zo\xeb\n-----a"),
            b"Zo\xeb\n-----a",
            "what stands between may be anything"
        );
        assert_eq!(pem(b"\xef\xbb"), b"\xef\xbb");
    }

    #[test]
    fn a_mark_is_skipped_and_other_encodings_are_named() {
        assert_eq!(read(b"\xef\xbb\xbf{}"), Ok("{}"));
        assert_eq!(read("Zo\u{eb}".as_bytes()), Ok("Zo\u{eb}"));
        assert_eq!(read(b""), Ok(""));
        assert_eq!(read(b"\xef\xbb\xbf"), Ok(""));
        let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
        assert_eq!(read(&utf16("\u{feff}{}")), Err(NotUtf8::Utf16));
        assert_eq!(read(&utf16("{}")), Err(NotUtf8::Utf16));
        assert_eq!(read(b"\xfe\xff\0{"), Err(NotUtf8::Utf16));
        assert_eq!(read(b"\xff\xfe\0\0{\0\0\0"), Err(NotUtf8::Utf32));
        assert_eq!(read(b"name\nZo\xeb"), Err(NotUtf8::Other { line: 2 }), "as in Latin 1");
    }
}
