//! Header values as stored text. Rows hold text, while a header value may be any bytes, such as Latin-1.
//!
//! ```text
//! version 1   UTF-8 is stored as it is. In any other value, each byte from 0x80 is stored as U+10FF00 + byte.
//! ```
//! These are private-use characters. A UTF-8 value that contains one is stored bytewise too, so no two values share a text.

use std::borrow::Cow;

const FIRST: u32 = 0x0010_FF00;

/// The byte that a character stands for.
fn escaped_byte(character: char) -> Option<u8> {
    let byte = u8::try_from(u32::from(character).checked_sub(FIRST)?).ok()?;
    (!byte.is_ascii()).then_some(byte)
}

fn has_escapes(text: &str) -> bool {
    !text.is_ascii() && text.chars().any(|character| escaped_byte(character).is_some())
}

/// The text to store for a header value.
pub(crate) fn to_text(value: &[u8]) -> String {
    if let Ok(text) = std::str::from_utf8(value)
        && !has_escapes(text)
    {
        return text.to_owned();
    }
    let code = |byte: &u8| u32::from(*byte) + if byte.is_ascii() { 0 } else { FIRST };
    value.iter().map(code).filter_map(char::from_u32).collect()
}

/// The header value of a stored text; borrowed unless it was stored bytewise.
pub(crate) fn to_bytes(text: &str) -> Cow<'_, [u8]> {
    let byte = |character: char| escaped_byte(character).or_else(|| u8::try_from(character).ok().filter(u8::is_ascii));
    let bytes: Option<Vec<u8>> = has_escapes(text).then(|| text.chars().map(byte).collect()).flatten();
    bytes.map_or(Cow::Borrowed(text.as_bytes()), Cow::Owned)
}

#[cfg(test)]
mod tests {
    use super::{to_bytes, to_text};

    #[test]
    fn every_value_comes_back_and_utf8_is_stored_as_it_is() {
        for value in [
            &b"\xdcbersicht"[..],
            b"\xff\xc3\x9c",
            "a\u{10ffdc}\u{dc}".as_bytes(),
            b"",
        ] {
            assert_eq!(to_bytes(&to_text(value)), value);
        }
        assert_eq!(to_text("Übersicht 😀".as_bytes()), "Übersicht 😀");
    }
}
