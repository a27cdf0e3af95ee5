//! Reads the fields of a request's body. Each service chooses the words of its errors.
//!
//! [`value`] checks single values for all services. A handler reads its fields with [`Fields`] or [`ReadField`]; a document that
//! is stored as it was sent is checked against a [`schema`].

pub mod schema;
pub mod value;

use std::marker::PhantomData;

use identity::NewLimit;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::Refusal;
use crate::form::Document;

/// How much of a request an error repeats.
const QUOTED_BYTES_MAX: usize = 300;

/// A service's errors for fields.
pub trait Wording {
    /// The value is wrong or missing.
    fn invalid(field: &str, why: &str) -> Refusal;
    /// The service has no such field.
    fn unknown(field: &str) -> Refusal;
}

/// Checks and converts the value of the named field.
pub type Reader<T> = fn(&str, &Value) -> Result<T, Refusal>;

/// Reads a field with a [`Reader`], for APIs that word the error for each kind of value: Nova and Cinder.
#[allow(clippy::missing_errors_doc, reason = "each error is the reader's")]
pub trait ReadField {
    /// A field that may be absent. Null is passed to the reader.
    fn read<T>(&self, name: &str, reader: Reader<T>) -> Result<Option<T>, Refusal>;
    /// Null counts as absent, because clients send it for every option that is not set.
    fn read_nonnull<T>(&self, name: &str, reader: Reader<T>) -> Result<Option<T>, Refusal>;
    /// Null and the empty string count as absent.
    fn read_nonempty<T>(&self, name: &str, reader: Reader<T>) -> Result<Option<T>, Refusal>;

    /// A field that must be there, and not be empty.
    fn read_required<T>(&self, name: &str, reader: Reader<T>) -> Result<T, Refusal> {
        self.read_nonempty(name, reader)?
            .ok_or_else(|| Refusal::invalid(name, "it is required"))
    }
}

impl ReadField for Document {
    fn read<T>(&self, name: &str, reader: Reader<T>) -> Result<Option<T>, Refusal> {
        self.get(name).map(|value| reader(name, value)).transpose()
    }

    fn read_nonnull<T>(&self, name: &str, reader: Reader<T>) -> Result<Option<T>, Refusal> {
        match self.get(name) {
            Some(Value::Null) => Ok(None),
            _ => self.read(name, reader),
        }
    }

    fn read_nonempty<T>(&self, name: &str, reader: Reader<T>) -> Result<Option<T>, Refusal> {
        match self.get(name) {
            Some(value) if value == "" => Ok(None),
            _ => self.read_nonnull(name, reader),
        }
    }
}

/// An object whose fields are taken out and converted by their types; [`Self::finish`] refuses what is left. Null counts as
/// absent. A new API should use this.
pub struct Fields<W>(Document, PhantomData<W>);

fn quoted(text: &str) -> &str {
    &text[..text.floor_char_boundary(QUOTED_BYTES_MAX)]
}

#[allow(clippy::missing_errors_doc, reason = "each error is the service's 400 for the field")]
impl<W: Wording> Fields<W> {
    /// The object that errors call `name`.
    pub fn of(name: &str, value: &Value) -> Result<Self, Refusal> {
        let object = value
            .as_object()
            .ok_or_else(|| W::invalid(name, "it must be an object"))?;
        Ok(Self(object.clone(), PhantomData))
    }

    /// Makes an object without fields stand for one that clears `name`.
    pub fn clear_if_empty(&mut self, name: Option<&str>) {
        if self.0.is_empty() {
            self.0.extend(name.map(|name| (name.to_owned(), Value::Null)));
        }
    }

    /// `Some(None)` for null, which clears an attribute.
    pub fn nullable<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<Option<T>>, Refusal> {
        let parsed = self.0.remove(name).map(serde_json::from_value).transpose();
        parsed.map_err(|error| W::invalid(name, quoted(&error.to_string())))
    }

    /// A field that may be absent.
    pub fn optional<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<T>, Refusal> {
        Ok(self.nullable(name)?.flatten())
    }

    /// A field that must be there.
    pub fn required<T: DeserializeOwned>(&mut self, name: &str) -> Result<T, Refusal> {
        self.optional(name)?.ok_or_else(|| W::invalid(name, "it is required"))
    }

    /// A number or boolean, which clients also send as a string.
    pub fn scalar<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<T>, Refusal> {
        if let Some(value) = self.0.get_mut(name)
            && let Some(Ok(inner)) = value
                .as_str()
                .map(|text| serde_json::from_str(&text.to_ascii_lowercase()))
        {
            *value = inner;
        }
        self.optional(name)
    }

    /// Replaces a number or boolean if it is given.
    pub fn set<T: DeserializeOwned + Copy>(&mut self, name: &str, target: &mut T) -> Result<(), Refusal> {
        *target = self.scalar(name)?.unwrap_or(*target);
        Ok(())
    }

    /// Null is the empty list.
    pub fn list<T: DeserializeOwned>(&mut self, name: &str, most: usize) -> Result<Option<Vec<T>>, Refusal> {
        match self.nullable::<Vec<T>>(name)?.map(Option::unwrap_or_default) {
            Some(list) if list.len() > most => Err(W::invalid(name, &format!("it can have at most {most} entries"))),
            list => Ok(list),
        }
    }

    /// Accepts a field only with the value that it always has here.
    pub fn constant(&mut self, name: &str, only: impl Into<Value>) -> Result<(), Refusal> {
        let only = only.into();
        match self.scalar::<Value>(name)? {
            Some(value) if value != only => Err(W::invalid(name, &format!("only {only} is supported"))),
            _ => Ok(()),
        }
    }

    /// Refuses a field that was not taken.
    pub fn finish(self) -> Result<(), Refusal> {
        self.0
            .keys()
            .next()
            .map_or(Ok(()), |name| Err(W::unknown(quoted(name))))
    }
}

/// The field `name` of a quota set, for a resource with this default.
///
/// # Errors
/// When it is no limit, or is below `floor`: the resource's use, unless the request forces the limit.
pub fn quota<W: Wording>(
    name: &str,
    value: &Value,
    (resource, default): (&'static str, i64),
    floor: u64,
) -> Result<NewLimit, Refusal> {
    let limit =
        NewLimit::parse(value).ok_or_else(|| W::invalid(name, "it must be an integer from -1 to 2147483647"))?;
    if u64::try_from(limit).is_ok_and(|limit| limit < floor) {
        return Err(Refusal::BadRequest(format!(
            "The quota of {limit} for {name} is below the {floor} in use. Use force to set it anyway."
        )));
    }
    Ok(NewLimit {
        resource,
        limit,
        default,
    })
}

/// The errors of Nova, Cinder and Keystone.
pub struct JsonSchema;

impl Wording for JsonSchema {
    fn invalid(field: &str, why: &str) -> Refusal {
        Refusal::invalid(field, why)
    }

    fn unknown(field: &str) -> Refusal {
        Refusal::unexpected(field)
    }
}
