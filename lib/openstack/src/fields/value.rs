//! The checks of a field's value. They return what is wrong, and the service puts that into its own words.

use std::ops::RangeInclusive;

use serde_json::Value;

/// What is wrong with a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadText {
    /// The value is no string.
    WrongType,
    /// It has too few characters.
    TooShort,
    /// It has too many characters.
    TooLong,
}

/// A string with so many characters.
///
/// # Errors
/// When it is not.
pub fn text(value: &Value, chars: RangeInclusive<usize>) -> Result<&str, BadText> {
    let text = value.as_str().ok_or(BadText::WrongType)?;
    match text.chars().count() {
        count if count < *chars.start() => Err(BadText::TooShort),
        count if count > *chars.end() => Err(BadText::TooLong),
        _ => Ok(text),
    }
}

/// A JSON integer within the range.
#[must_use]
pub fn integer<T: TryFrom<i64> + PartialOrd>(value: &Value, range: RangeInclusive<T>) -> Option<T> {
    let number = T::try_from(value.as_i64()?).ok()?;
    range.contains(&number).then_some(number)
}

/// An integer of at least 0, which clients also send as a string.
#[must_use]
pub fn count(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

/// A JSON boolean, or a string with one of the [words](boolean_word) for it.
#[must_use]
pub fn boolean(value: &Value) -> Option<bool> {
    value.as_bool().or_else(|| boolean_word(value.as_str()?))
}

/// Any of the words that OpenStack has for true and false.
#[must_use]
pub fn boolean_word(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "1" | "on" | "yes" | "t" | "y" => Some(true),
        "false" | "0" | "off" | "no" | "f" | "n" => Some(false),
        _ => None,
    }
}

/// Whether a text can be a tag in Keystone and Nova, whose URLs and filters separate tags with `/` and `,`.
#[must_use]
pub fn is_tag(text: &str, chars_max: usize) -> bool {
    (1..=chars_max).contains(&text.chars().count()) && !text.contains([',', '/'])
}

/// Whether the value of a missing feature's field can be ignored.
#[must_use]
pub fn asks_for_nothing(value: &Value) -> bool {
    value.is_null() || value == false || value == "" || value.as_object().is_some_and(serde_json::Map::is_empty)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn texts_are_measured_in_characters() {
        assert_eq!(text(&json!("äö"), 1..=2), Ok("äö"));
        assert_eq!(text(&json!("äöü"), 1..=2), Err(BadText::TooLong));
        assert_eq!(text(&json!(""), 1..=2), Err(BadText::TooShort));
        assert_eq!(text(&json!(1), 1..=2), Err(BadText::WrongType));
    }

    #[test]
    fn only_counts_and_booleans_may_be_strings() {
        let values = [json!(9), json!(10), json!(-1), json!(1.5), json!("9")];
        assert_eq!(
            values.each_ref().map(|value| integer(value, 0..=9_u32)),
            [Some(9), None, None, None, None]
        );
        assert_eq!(values.each_ref().map(count), [Some(9), Some(10), None, None, Some(9)]);
        assert_eq!(
            [json!(true), json!("No"), json!("maybe"), json!(1)]
                .each_ref()
                .map(boolean),
            [Some(true), Some(false), None, None]
        );
    }
}
