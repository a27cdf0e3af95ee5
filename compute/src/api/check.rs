//! Validates request values against Nova's schemas.

use openstack::Refusal;
use openstack::fields::value::{BadText, boolean, count, text};
use serde_json::{Map, Value};

/// An object of a request.
pub(crate) type Fields = Map<String, Value>;

/// Refuses a field that is not known.
pub(crate) fn no_more_fields(fields: &Fields, known: impl Fn(&str) -> bool) -> Result<(), Refusal> {
    match fields.keys().find(|field| !known(field)) {
        None => Ok(()),
        Some(field) => Err(Refusal::unexpected(field.escape_debug())),
    }
}

/// A character that can be seen, or a space. Those that turn or hide text around them are none.
pub(crate) fn printable(c: char) -> bool {
    let hidden = matches!(c,
        '\u{AD}' | '\u{200B}'..='\u{200F}' | '\u{2028}'..='\u{202E}' | '\u{2060}'..='\u{206F}' | '\u{FEFF}'
        | '\u{FFF9}'..='\u{FFFB}' | '\u{FFFE}' | '\u{FFFF}');
    !c.is_control() && !hidden
}

/// A name: 1 to 255 printable characters, no space at either end.
pub(crate) fn name(field: &str, value: &Value) -> Result<String, Refusal> {
    let why = match text(value, 1..=255) {
        Err(BadText::WrongType) => "it must be a string",
        Err(BadText::TooShort) => "'' is too short",
        Err(BadText::TooLong) => "it has more than 255 characters",
        Ok(name) if !name.chars().all(printable) => "it contains unprintable characters",
        Ok(name) if name.trim() != name => "it begins or ends with a space",
        Ok(name) => return Ok(name.to_owned()),
    };
    Err(Refusal::invalid(field, why))
}

/// A number or a text of digits, at least `least`.
pub(crate) fn number(field: &str, value: &Value, least: u64) -> Result<u64, Refusal> {
    let has_sign = value.as_str().is_some_and(|text| text.starts_with('+'));
    count(value)
        .filter(|number| *number >= least && !has_sign)
        .ok_or_else(|| Refusal::invalid(field, &format!("it must be an integer of at least {least}")))
}

/// Yes or no, in any of the words that OpenStack has for them.
pub(crate) fn truth(field: &str, value: &Value) -> Result<bool, Refusal> {
    boolean(value).ok_or_else(|| Refusal::invalid(field, "it is neither true nor false"))
}

/// One part of a host name.
pub(crate) fn is_label(text: &str) -> bool {
    let inner = |b: u8| b.is_ascii_alphanumeric() || b == b'-';
    (1..=63).contains(&text.len()) && text.bytes().all(inner) && !text.starts_with('-') && !text.ends_with('-')
}
