//! Validates request values against Nova's schemas.

use openstack::Refusal;
use openstack::fields::boolean_word;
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
    let text = value
        .as_str()
        .ok_or_else(|| Refusal::invalid(field, "it must be a string"))?;
    match text.chars().count() {
        0 => Err(Refusal::invalid(field, "'' is too short")),
        256.. => Err(Refusal::invalid(field, "it has more than 255 characters")),
        _ if !text.chars().all(printable) => Err(Refusal::invalid(field, "it contains unprintable characters")),
        _ if text.trim() != text => Err(Refusal::invalid(field, "it begins or ends with a space")),
        _ => Ok(text.to_owned()),
    }
}

/// A number or a text of digits, at least `least`.
pub(crate) fn number(field: &str, value: &Value, least: u64) -> Result<u64, Refusal> {
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let read = match value {
        Value::Number(number) => number.as_u64(),
        Value::String(text) if digits(text) => text.parse().ok(),
        _ => None,
    };
    read.filter(|number| *number >= least)
        .ok_or_else(|| Refusal::invalid(field, &format!("it must be an integer of at least {least}")))
}

/// Yes or no, in any of the words that OpenStack has for them.
pub(crate) fn truth(field: &str, value: &Value) -> Result<bool, Refusal> {
    let read = match value {
        Value::Bool(truth) => Some(*truth),
        Value::String(text) => boolean_word(text),
        _ => None,
    };
    read.ok_or_else(|| Refusal::invalid(field, "it is neither true nor false"))
}

/// One part of a host name.
pub(crate) fn is_label(text: &str) -> bool {
    let inner = |b: u8| b.is_ascii_alphanumeric() || b == b'-';
    (1..=63).contains(&text.len()) && text.bytes().all(inner) && !text.starts_with('-') && !text.ends_with('-')
}
