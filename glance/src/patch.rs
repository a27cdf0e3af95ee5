//! Patches of an image's metadata: a list of operations, applied atomically.
//!
//! ```text
//! v2.1   {"op": "add", "path": "/os_distro", "value": "debian"}     RFC 6902; `add` replaces an existing value
//! v2.0   {"add": "/os_distro", "value": "debian"}                   `add` fails if a value exists
//! ```
//! A path names a field, a property or one tag (`/tags/0`, `/tags/-`). openstacksdk sends the difference between two documents,
//! so it addresses tags by index, and uses `move` when a new property has the value of a removed one.

use openstack::Refusal;
use serde_json::Value;

use crate::document::{self, check_said, is_own, say};
use crate::image::About;

/// The two forms, by their media types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    V20,
    V21,
}

impl Form {
    const ALL: [(&str, Self); 2] = [
        ("application/openstack-images-v2.1-json-patch", Self::V21),
        ("application/openstack-images-v2.0-json-patch", Self::V20),
    ];

    /// The media types of both, as a header lists them.
    pub(crate) fn media_types() -> String {
        Self::ALL.map(|(name, _)| name).join(", ")
    }

    /// The form of a body of this type.
    pub(crate) fn of(media_type: &str) -> Result<Self, Refusal> {
        let kind = media_type.split(';').next().unwrap_or_default().trim();
        let found = Self::ALL.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(kind));
        found.map(|(_, form)| form).ok_or_else(|| {
            let known = Self::media_types();
            Refusal::UnsupportedMediaType(format!("Changes of an image come as one of: {known}."))
        })
    }
}

/// What an operation is done to.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Place {
    Field(String),
    /// The tag at this place; none: behind the last one.
    Tag(Option<usize>),
}

#[derive(Clone, Debug, PartialEq)]
enum Operation {
    Add(Place, Value),
    Replace(Place, Value),
    Remove(Place),
    Move { from: Place, to: Place },
}

/// All operations of one request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Patch {
    form: Form,
    operations: Vec<Operation>,
}

impl Patch {
    pub(crate) fn parse(form: Form, body: &Value) -> Result<Self, Refusal> {
        let operations = body.as_array();
        let operations = operations.ok_or_else(|| bad("The request body must be a JSON list of operations."))?;
        let read = operations.iter().map(|operation| read(form, operation));
        Ok(Self {
            form,
            operations: read.collect::<Result<_, _>>()?,
        })
    }

    /// What is said about an image once all operations are done.
    pub(crate) fn applied(&self, about: &About) -> Result<About, Refusal> {
        let mut draft = Draft {
            about: about.clone(),
            tags: about.tags.iter().cloned().collect(),
        };
        for operation in &self.operations {
            match operation {
                Operation::Add(place, value) => {
                    if self.form == Form::V20 && draft.has(place) {
                        return Err(Refusal::Conflict(format!("{place} already exists: use 'replace'.")));
                    }
                    draft.put(place, value)?;
                }
                Operation::Replace(place, value) if draft.has(place) => draft.replace(place, value)?,
                Operation::Replace(place, _) => return Err(missing(place)),
                Operation::Remove(place) => drop(draft.take(place)?),
                Operation::Move { from, to } => {
                    let value = draft.take(from)?;
                    draft.put(to, &value)?;
                }
            }
        }
        draft.about.tags = document::tags(&draft.tags.into())?;
        check_said(&draft.about)?;
        Ok(draft.about)
    }
}

fn bad(why: &str) -> Refusal {
    Refusal::BadRequest(why.to_owned())
}

fn missing(place: &Place) -> Refusal {
    Refusal::Conflict(format!("{place} does not exist."))
}

impl std::fmt::Display for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Field(name) => write!(f, "Property {name}"),
            Self::Tag(Some(at)) => write!(f, "Tag number {at}"),
            Self::Tag(None) => write!(f, "The tag after the last one"),
        }
    }
}

fn read(form: Form, operation: &Value) -> Result<Operation, Refusal> {
    let given = operation
        .as_object()
        .ok_or_else(|| bad("An operation must be a JSON object."))?;
    let text = |name: &str| {
        let text = given.get(name).and_then(Value::as_str);
        text.ok_or_else(|| Refusal::BadRequest(format!("An operation's '{name}' is missing or is not a string.")))
    };
    let (name, path) = match form {
        Form::V21 => (text("op")?, text("path")?),
        Form::V20 => {
            let mut named = ["add", "replace", "remove"]
                .into_iter()
                .filter(|name| given.contains_key(*name));
            match (named.next(), named.next()) {
                (Some(name), None) => (name, text(name)?),
                _ => return Err(bad("An operation must have exactly one of 'add', 'replace', 'remove'.")),
            }
        }
    };
    let place = place(path)?;
    let value = || {
        let value = given.get("value").cloned();
        value.ok_or_else(|| bad("An operation lacks 'value'."))
    };
    match name {
        "add" => Ok(Operation::Add(place, value()?)),
        "replace" => Ok(Operation::Replace(place, value()?)),
        "remove" => Ok(Operation::Remove(place)),
        "move" => Ok(Operation::Move {
            from: self::place(text("from")?)?,
            to: place,
        }),
        _ => Err(Refusal::BadRequest(format!(
            "Unknown operation '{name}': use add, replace, remove or move."
        ))),
    }
}

/// Reads a JSON pointer (RFC 6901).
fn place(pointer: &str) -> Result<Place, Refusal> {
    let wrong = || Refusal::BadRequest(format!("Invalid JSON pointer for this resource: '{pointer}'"));
    let mut steps = pointer.strip_prefix('/').ok_or_else(wrong)?.split('/');
    let first = steps.next().and_then(unescaped).filter(|name| !name.is_empty());
    let first = first.ok_or_else(wrong)?;
    document::check_may_say(&first)?;
    match (first.as_str(), steps.next(), steps.next()) {
        (_, None, _) => Ok(Place::Field(first)),
        ("tags", Some("-"), None) => Ok(Place::Tag(None)),
        ("tags", Some(at), None) if at == "0" || !at.starts_with(['0', '+']) => {
            at.parse().map(|at| Place::Tag(Some(at))).map_err(|_| wrong())
        }
        _ => Err(wrong()),
    }
}

/// One step of a pointer, in which `~1` is `/` and `~0` is `~`.
fn unescaped(step: &str) -> Option<String> {
    let mut parts = step.split('~');
    let mut text = parts.next()?.to_owned();
    for part in parts {
        let (escaped, rest) = part.split_at_checked(1)?;
        text.push(match escaped {
            "0" => '~',
            "1" => '/',
            _ => return None,
        });
        text.push_str(rest);
    }
    Some(text)
}

/// An image while its operations are done. Its tags are counted as the client saw them.
struct Draft {
    about: About,
    tags: Vec<String>,
}

impl Draft {
    fn has(&self, place: &Place) -> bool {
        match place {
            Place::Field(name) => is_own(name) || self.about.properties.contains_key(name),
            Place::Tag(at) => at.is_some_and(|at| at < self.tags.len()),
        }
    }

    fn put(&mut self, place: &Place, value: &Value) -> Result<(), Refusal> {
        match place {
            Place::Field(name) if name == "tags" => {
                self.tags = document::tags(value)?.into_iter().collect();
                Ok(())
            }
            Place::Field(name) => say(&mut self.about, name, value),
            Place::Tag(at) => {
                let at = at.unwrap_or(self.tags.len());
                if at > self.tags.len() {
                    return Err(missing(place));
                }
                let tag = value
                    .as_str()
                    .ok_or_else(|| Refusal::invalid("tags", "a tag must be a string"))?;
                self.tags.insert(at, tag.to_owned());
                Ok(())
            }
        }
    }

    fn replace(&mut self, place: &Place, value: &Value) -> Result<(), Refusal> {
        if let Place::Tag(_) = place {
            self.take(place)?;
        }
        self.put(place, value)
    }

    fn take(&mut self, place: &Place) -> Result<Value, Refusal> {
        match place {
            Place::Field(name) => {
                if is_own(name) {
                    return Err(Refusal::Forbidden(format!("Property {name} may not be removed.")));
                }
                let text = self.about.properties.remove(name);
                text.map(Value::String).ok_or_else(|| missing(place))
            }
            Place::Tag(Some(at)) if *at < self.tags.len() => Ok(Value::String(self.tags.remove(*at))),
            Place::Tag(_) => Err(missing(place)),
        }
    }
}

#[cfg(test)]
#[path = "patch_tests.rs"]
mod tests;
