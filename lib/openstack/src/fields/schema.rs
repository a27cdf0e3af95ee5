//! Validates documents against their allowed fields.
//!
//! Fields whose names begin with `_` are internal: rows have them, but clients never see or set them.

use serde_json::Value;

use super::value::{BadText, integer, is_tag, text};
use crate::Refusal;
use crate::form::{Document, is_id};

/// The longest text of a field, in bytes.
const TEXT_BYTES_MAX: usize = 65_535;
/// The most tags of one thing.
const TAGS_MAX: usize = 80;
/// The longest tag, in characters.
const TAG_CHARS_MAX: usize = 255;
/// The longest URL, in bytes.
const URL_BYTES_MAX: usize = 2048;

/// What a field may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// 1 to so many characters, not only blanks.
    Name(usize),
    /// Any text of bounded length, or null.
    Text,
    /// An id: letters, digits, `-`, `_`, `.`.
    Id,
    /// An id or null.
    IdOrNull,
    /// True or false.
    Bool,
    /// A whole number between two.
    Number(i64, i64),
    /// One of these texts.
    OneOf(&'static [&'static str]),
    /// An http(s) URL, with `$(project_id)s` and the like.
    Url,
    /// An object.
    Object,
    /// A list of tags.
    Tags,
}

/// Whether a field must, may or cannot be given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Given {
    /// At creation; may be changed.
    Required,
    /// At creation only.
    Fixed,
    /// At any time.
    Optional,
}

/// One field.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// Its name.
    pub name: &'static str,
    /// What it may hold.
    pub shape: Shape,
    /// When it may be given.
    pub given: Given,
}

/// The form of one kind of documents.
#[derive(Clone, Copy, Debug)]
pub struct Form {
    /// Its name in errors.
    pub called: &'static str,
    /// Its fields.
    pub fields: &'static [Field],
    /// Whether unknown fields are kept, as Keystone does for some kinds.
    pub keeps_unknown: bool,
}

#[allow(clippy::missing_errors_doc, reason = "each error is the 400 for a field")]
impl Form {
    /// A new row out of a body.
    pub fn created(&self, given: &Document) -> Result<Document, Refusal> {
        for field in self.fields {
            if field.given == Given::Required && !given.contains_key(field.name) {
                return Err(Refusal::required(field.name));
            }
        }
        let mut row = Document::new();
        self.merge(&mut row, given)?;
        Ok(row)
    }

    /// A row changed as a body says; what may not change must be as it is.
    pub fn patched(&self, row: &Document, given: &Document) -> Result<Document, Refusal> {
        for field in self.fields.iter().filter(|field| field.given == Given::Fixed) {
            let same = given
                .get(field.name)
                .is_none_or(|new| row.get(field.name).unwrap_or(&Value::Null) == new);
            if !same {
                return Err(Refusal::BadRequest(format!(
                    "Cannot change {} {}.",
                    self.called, field.name
                )));
            }
        }
        let mut row = row.clone();
        self.merge(&mut row, given)?;
        Ok(row)
    }

    fn merge(&self, row: &mut Document, given: &Document) -> Result<(), Refusal> {
        for (name, value) in given {
            match self.fields.iter().find(|field| field.name == name) {
                Some(field) => check(field, value)?,
                None if matches!(name.as_str(), "id" | "links") => continue,
                None if name.starts_with('_') => return Err(Refusal::invalid(name, "the name may not begin with '_'")),
                None if self.keeps_unknown => {}
                None => {
                    return Err(Refusal::unexpected(name));
                }
            }
            row.insert(name.clone(), value.clone());
        }
        Ok(())
    }
}

fn check(field: &Field, value: &Value) -> Result<(), Refusal> {
    let refused = |why: &str| Err(Refusal::invalid(field.name, why));
    match (field.shape, value) {
        (Shape::Name(most), Value::String(_)) => match text(value, 1..=most) {
            Err(BadText::TooShort) => refused("'' is too short"),
            Err(_) => refused("it is too long"),
            Ok(name) if name.trim().is_empty() => refused("it does not match '[\\S]+'"),
            Ok(_) => Ok(()),
        },
        (Shape::Text, Value::String(text)) if text.len() > TEXT_BYTES_MAX => refused("it is too long"),
        (Shape::Text, Value::String(_) | Value::Null) | (Shape::Bool, Value::Bool(_)) => Ok(()),
        (Shape::IdOrNull, Value::Null) | (Shape::Object, Value::Object(_)) => Ok(()),
        (Shape::Id | Shape::IdOrNull, Value::String(text)) => {
            if is_id(text) {
                Ok(())
            } else {
                refused("it does not match '^[a-zA-Z0-9-_.]+$'")
            }
        }
        (Shape::Number(least, most), Value::Number(_)) => match integer(value, least..=most) {
            Some(_) => Ok(()),
            None => refused(&format!("it is not between {least} and {most}")),
        },
        (Shape::OneOf(known), Value::String(text)) if known.contains(&text.as_str()) => Ok(()),
        (Shape::OneOf(known), Value::String(_)) => refused(&format!("it is not one of ['{}']", known.join("', '"))),
        (Shape::Url, Value::String(text)) => {
            let web = text.starts_with("http://") || text.starts_with("https://");
            if web && text.len() <= URL_BYTES_MAX && !text.contains(char::is_whitespace) {
                Ok(())
            } else {
                refused("it is not a URL")
            }
        }
        (Shape::Tags, Value::Array(tags)) => check_tags(field.name, tags),
        _ => refused("it has the wrong type"),
    }
}

/// Checks the tags in `field`.
///
/// # Errors
/// When there are too many, or one is no tag.
pub fn check_tags(field: &str, tags: &[Value]) -> Result<(), Refusal> {
    if tags.len() > TAGS_MAX {
        return Err(Refusal::invalid(field, "there are too many"));
    }
    tags.iter().try_for_each(|tag| match tag.as_str() {
        Some(tag) if is_tag(tag, TAG_CHARS_MAX) => Ok(()),
        _ => Err(Refusal::invalid(
            field,
            "a tag must have 1 to 255 characters, without ',' and '/'",
        )),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const fn field(name: &'static str, shape: Shape, given: Given) -> Field {
        Field { name, shape, given }
    }

    const DOOR: Form = Form {
        called: "door",
        fields: &[
            field("name", Shape::Name(8), Given::Required),
            field("wall", Shape::Id, Given::Fixed),
            field("opens", Shape::OneOf(&["in", "out"]), Given::Optional),
            field("width", Shape::Number(-1, 9), Given::Optional),
            field("tags", Shape::Tags, Given::Optional),
        ],
        keeps_unknown: false,
    };

    fn object(value: Value) -> Document {
        value.as_object().expect("an object").clone()
    }

    #[test]
    fn a_refusal_names_the_field_and_the_reason() {
        for (given, wanted) in [
            (json!({}), "'name' is a required property"),
            (json!({ "name": "123456789" }), "'name': it is too long"),
            (json!({ "name": "d", "wall": "a/b" }), "'wall': it does not match"),
            (json!({ "name": "d", "opens": "up" }), "it is not one of ['in', 'out']"),
            (json!({ "name": "d", "width": 10 }), "it is not between -1 and 9"),
            (json!({ "name": "d", "width": "9" }), "it has the wrong type"),
            (
                json!({ "name": "d", "tags": ["a,b"] }),
                "a tag must have 1 to 255 characters",
            ),
            (json!({ "name": "d", "colour": 1 }), "('colour' was unexpected)"),
            (json!({ "name": "d", "_own": 1 }), "may not begin with '_'"),
        ] {
            let refused = DOOR.created(&object(given.clone())).expect_err("refused").to_string();
            assert!(refused.contains(wanted), "{given}: {refused}");
        }
    }

    #[test]
    fn what_is_fixed_at_creation_stays() {
        let row = DOOR
            .created(&object(json!({ "name": "d", "wall": "w" })))
            .expect("fine");
        assert!(DOOR.patched(&row, &object(json!({ "wall": "v" }))).is_err());
        let after = DOOR
            .patched(&row, &object(json!({ "wall": "w", "opens": "in" })))
            .expect("fine");
        assert_eq!(Value::Object(after), json!({ "name": "d", "wall": "w", "opens": "in" }));
    }
}
