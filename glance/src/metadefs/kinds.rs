//! The kinds of metadata definitions and their fields, which drive both the parsing of documents and their schemas.
//!
//! A null field counts as absent: that is how clients unset it.

use std::collections::BTreeMap;

use openstack::Refusal;
use openstack::fields::value::{BadText, text};
use openstack::form::Document;
use serde_json::Value;

/// The longest name of anything, in characters.
pub(crate) const NAME_CHARS_MAX: usize = 80;
/// The longest description of a namespace, in characters.
const DESCRIPTION_CHARS_MAX: usize = 500;
/// The longest id of a project, in characters.
const OWNER_CHARS_MAX: usize = 255;
/// The longest other text, in characters. A namespace is bounded as a whole besides.
const TEXT_CHARS_MAX: usize = 65_535;

/// How deep lists and objects may lie in each other where anything may be said. Readers of JSON have a limit of their own.
const DEPTH_MAX: usize = 16;

/// What only the service says, of any kind.
const READ_ONLY: [&str; 4] = ["created_at", "updated_at", "self", "schema"];
/// What it says of a definition that has a page of its own for people to follow.
const LINKED: &[&str] = &READ_ONLY;
const DATED: &[&str] = &["created_at", "updated_at"];

/// One kind of definitions.
pub(crate) struct Kind {
    /// What one is called, in schemas and sentences.
    pub(crate) one: &'static str,
    /// What several are called, in schemas and paths.
    pub(crate) many: &'static str,
    /// The field of a document that holds several.
    pub(crate) listed: &'static str,
    /// The field that holds its name.
    pub(crate) key: &'static str,
    /// Whether several stand in a document by their names, not in a list.
    pub(crate) by_name: bool,
    /// Its other fields.
    pub(crate) fields: &'static [Field],
    /// What the service says of it. Clients send a property back with all that they read, so it says nothing there.
    pub(crate) read_only: &'static [&'static str],
}

/// One field.
pub(crate) struct Field {
    pub(crate) name: &'static str,
    pub(crate) shape: Shape,
    pub(crate) required: bool,
    /// What it is, for people.
    pub(crate) told: &'static str,
}

/// What a field may hold.
#[derive(Clone, Copy)]
pub(crate) enum Shape {
    /// So many characters at most.
    Text(usize),
    Texts,
    Flag,
    Number,
    /// A whole number from 0.
    Count,
    OneOf(&'static [&'static str]),
    List,
    Any,
    /// An object with these fields.
    Part(&'static [Field]),
    /// Several definitions of a kind.
    Several(&'static Kind),
}

use Shape::{Any, Count, Flag, List, Number, OneOf, Part, Several, Text, Texts};

const fn field(name: &'static str, shape: Shape, told: &'static str) -> Field {
    Field {
        name,
        shape,
        required: false,
        told,
    }
}

const fn required(name: &'static str, shape: Shape, told: &'static str) -> Field {
    Field {
        required: true,
        ..field(name, shape, told)
    }
}

/// What the value of a property may be.
const TYPES: Shape = OneOf(&["array", "boolean", "integer", "number", "object", "string"]);

pub(crate) const NAMESPACE: Kind = Kind {
    one: "namespace",
    many: "namespaces",
    listed: "namespaces",
    key: "namespace",
    by_name: false,
    fields: &[
        field("display_name", Text(NAME_CHARS_MAX), "Its name for people"),
        field("description", Text(DESCRIPTION_CHARS_MAX), "What it is for"),
        field(
            "visibility",
            OneOf(&["public", "private"]),
            "Whether other projects see it",
        ),
        field("protected", Flag, "Whether it and what is in it cannot be deleted"),
        field("owner", Text(OWNER_CHARS_MAX), "The project it belongs to"),
    ],
    read_only: LINKED,
};

pub(crate) const PROPERTY: Kind = Kind {
    one: "property",
    many: "properties",
    listed: "properties",
    key: "name",
    by_name: true,
    fields: &[
        required("title", Text(TEXT_CHARS_MAX), "Its name for people"),
        required("type", TYPES, "What its value is"),
        field("description", Text(TEXT_CHARS_MAX), "What it means"),
        field("operators", Texts, "Operators that may stand before its value"),
        field("default", Any, "Its value when nothing is said"),
        field("readonly", Flag, "Whether people only look at it"),
        field("confidential", Flag, "Whether its value is hidden from people"),
        field("minimum", Number, "The least number"),
        field("maximum", Number, "The largest number"),
        field("enum", List, "The values it may have"),
        field(
            "pattern",
            Text(TEXT_CHARS_MAX),
            "A regular expression that a text must match",
        ),
        field("minLength", Count, "Characters of the shortest text"),
        field("maxLength", Count, "Characters of the longest text"),
        field("items", Part(ITEMS), "What an array holds"),
        field("uniqueItems", Flag, "Whether all items of an array differ"),
        field("minItems", Count, "The fewest items of an array"),
        field("maxItems", Count, "The most items of an array"),
        field("additionalItems", Flag, "Whether an array may hold other items too"),
    ],
    read_only: &[],
};

const ITEMS: &[Field] = &[
    field("type", TYPES, "What each item is"),
    field("enum", List, "The values that items may have"),
];

pub(crate) const OBJECT: Kind = Kind {
    one: "object",
    many: "objects",
    listed: "objects",
    key: "name",
    by_name: false,
    fields: &[
        field("description", Text(TEXT_CHARS_MAX), "What it is"),
        field("required", Texts, "Names of the properties that must be given"),
        field("properties", Several(&PROPERTY), "Its properties, by name"),
    ],
    read_only: LINKED,
};

pub(crate) const TAG: Kind = Kind {
    one: "tag",
    many: "tags",
    listed: "tags",
    key: "name",
    by_name: false,
    fields: &[],
    read_only: DATED,
};

/// A kind of things that a namespace's properties are for.
pub(crate) const RESOURCE_TYPE: Kind = Kind {
    one: "resource_type",
    many: "resource_types",
    listed: "resource_type_associations",
    key: "name",
    by_name: false,
    fields: &[
        field(
            "prefix",
            Text(NAME_CHARS_MAX),
            "What names of properties begin with there, with the separator",
        ),
        field(
            "properties_target",
            Text(NAME_CHARS_MAX),
            "Which properties are meant, where there are several sets",
        ),
    ],
    read_only: DATED,
};

/// All kinds.
pub(crate) const KINDS: [&Kind; 5] = [&NAMESPACE, &OBJECT, &PROPERTY, &TAG, &RESOURCE_TYPE];
/// Those that lie in namespaces.
pub(crate) const INSIDE: [&Kind; 4] = [&OBJECT, &PROPERTY, &TAG, &RESOURCE_TYPE];

impl Kind {
    /// The kind in a namespace that a path names.
    pub(crate) fn inside(many: &str) -> Option<&'static Self> {
        INSIDE.into_iter().find(|kind| kind.many == many)
    }

    /// The name in a document, and what it says besides.
    pub(crate) fn read(&self, given: &Value) -> Result<(String, Document), Refusal> {
        let given = object(self.one, given)?;
        let name = given.get(self.key).filter(|name| !name.is_null());
        let name = name.ok_or_else(|| Refusal::required(self.key))?;
        Ok((self.name(name)?, self.said(given)?))
    }

    /// Several definitions out of a document.
    pub(crate) fn read_several(&self, given: &Value) -> Result<BTreeMap<String, Document>, Refusal> {
        let mut read = BTreeMap::new();
        match given {
            Value::Object(by_name) if self.by_name => {
                for (name, one) in by_name {
                    let name = self.name(&Value::String(name.clone()))?;
                    read.insert(name, self.said(object(self.one, one)?)?);
                }
            }
            Value::Array(list) if !self.by_name => {
                for one in list {
                    let (name, said) = self.read(one)?;
                    if read.insert(name.clone(), said).is_some() {
                        return Err(self.taken(&name));
                    }
                }
            }
            _ => return Err(Refusal::invalid(self.listed, "it has the wrong type")),
        }
        Ok(read)
    }

    /// Refuses a document in which a client says what only the service says.
    pub(crate) fn check_writable(given: &Value) -> Result<(), Refusal> {
        let wrong = READ_ONLY.into_iter().find(|name| given.get(name).is_some());
        wrong.map_or(Ok(()), |name| {
            Err(Refusal::Forbidden(format!("Attribute '{name}' is read-only.")))
        })
    }

    /// There is one of this name already.
    pub(crate) fn taken(&self, name: &str) -> Refusal {
        Refusal::Conflict(format!("The {} '{name}' already exists.", self.called()))
    }

    /// There is none of this name.
    pub(crate) fn missing(&self, name: &str) -> Refusal {
        Refusal::NotFound(format!("There is no {} '{name}'.", self.called()))
    }

    fn called(&self) -> String {
        self.one.replace('_', " ")
    }

    fn name(&self, given: &Value) -> Result<String, Refusal> {
        let name = given.as_str();
        let name = name.filter(|name| (1..=NAME_CHARS_MAX).contains(&name.chars().count()));
        name.map(str::to_owned).ok_or_else(|| {
            Refusal::invalid(
                self.key,
                &format!("it must be a string of 1 to {NAME_CHARS_MAX} characters"),
            )
        })
    }

    fn said(&self, given: &Document) -> Result<Document, Refusal> {
        let mut given = given.clone();
        given.remove(self.key);
        read_fields(self.fields, &given)
    }
}

fn object<'a>(what: &str, given: &'a Value) -> Result<&'a Document, Refusal> {
    given
        .as_object()
        .ok_or_else(|| Refusal::BadRequest(format!("The {what} must be a JSON object.")))
}

fn read_fields(fields: &[Field], given: &Document) -> Result<Document, Refusal> {
    let mut read = Document::new();
    for (name, value) in given {
        if value.is_null() || READ_ONLY.contains(&name.as_str()) {
            continue;
        }
        let field = fields.iter().find(|field| field.name == name);
        let field = field.ok_or_else(|| Refusal::unexpected(name))?;
        read.insert(name.clone(), field.read(value)?);
    }
    let lacks = fields
        .iter()
        .find(|field| field.required && !read.contains_key(field.name));
    lacks.map_or(Ok(read), |field| Err(Refusal::required(field.name)))
}

impl Field {
    fn read(&self, value: &Value) -> Result<Value, Refusal> {
        let refused = |why: &str| Err(Refusal::invalid(self.name, why));
        match (self.shape, value) {
            (Text(most), _) if text(value, 0..=most) == Err(BadText::TooLong) => {
                refused(&format!("it has more than {most} characters"))
            }
            (OneOf(known), Value::String(text)) if !known.contains(&text.as_str()) => {
                refused(&format!("it is not one of {}", known.join(", ")))
            }
            (Count, Value::Number(number)) if number.as_u64().is_none() => refused("it must be a non-negative integer"),
            (Texts, Value::Array(list)) if !list.iter().all(Value::is_string) => {
                refused("it must be a list of strings")
            }
            (List | Any, _) if depth(value) > DEPTH_MAX => refused("lists and objects are nested too deeply"),
            (Text(_) | OneOf(_), Value::String(_))
            | (Flag, Value::Bool(_))
            | (Number | Count, Value::Number(_))
            | (Texts | List, Value::Array(_))
            | (Any, _) => Ok(value.clone()),
            (Part(fields), Value::Object(given)) => read_fields(fields, given).map(Value::Object),
            (Several(kind), _) => {
                let several = kind.read_several(value)?.into_iter();
                Ok(several.map(|(name, said)| (name, Value::Object(said))).collect())
            }
            _ => refused("it has the wrong type"),
        }
    }
}

/// How deep lists and objects lie in each other.
fn depth(value: &Value) -> usize {
    let deepest = match value {
        Value::Array(list) => list.iter().map(depth).max(),
        Value::Object(object) => object.values().map(depth).max(),
        _ => return 0,
    };
    1 + deepest.unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn nested(depth: usize) -> Value {
        (1..depth).fold(json!([]), |inner, _| json!([inner]))
    }

    #[test]
    fn what_is_refused_hears_why() {
        let long = "x".repeat(NAME_CHARS_MAX + 1);
        let property = |more: Value| {
            let mut given = json!({ "name": "p", "title": "P", "type": "string" });
            for (name, value) in more.as_object().expect("an object") {
                given[name] = value.clone();
            }
            given
        };
        for (kind, given, wanted) in [
            (&NAMESPACE, json!([]), "a JSON object"),
            (&NAMESPACE, json!({}), "'namespace' is a required property"),
            (
                &NAMESPACE,
                json!({ "namespace": null }),
                "'namespace' is a required property",
            ),
            (
                &NAMESPACE,
                json!({ "namespace": "" }),
                "'namespace': it must be a string of 1",
            ),
            (
                &NAMESPACE,
                json!({ "namespace": long }),
                "'namespace': it must be a string of 1",
            ),
            (
                &NAMESPACE,
                json!({ "namespace": "n", "visibility": "shared" }),
                "one of public, private",
            ),
            (
                &NAMESPACE,
                json!({ "namespace": "n", "protected": "yes" }),
                "'protected': it has the wrong type",
            ),
            (
                &NAMESPACE,
                json!({ "namespace": "n", "colour": 1 }),
                "('colour' was unexpected)",
            ),
            (
                &PROPERTY,
                json!({ "name": "p", "title": "P" }),
                "'type' is a required property",
            ),
            (
                &PROPERTY,
                property(json!({ "type": "text" })),
                "'type': it is not one of",
            ),
            (
                &PROPERTY,
                property(json!({ "minLength": -1 })),
                "'minLength': it must be a non-negative integer",
            ),
            (
                &PROPERTY,
                property(json!({ "operators": [1] })),
                "'operators': it must be a list of strings",
            ),
            (
                &PROPERTY,
                property(json!({ "items": { "size": 1 } })),
                "('size' was unexpected)",
            ),
            (
                &PROPERTY,
                property(json!({ "default": nested(DEPTH_MAX + 1) })),
                "'default': lists and objects are nested too deeply",
            ),
            (
                &OBJECT,
                json!({ "name": "o", "properties": [] }),
                "'properties': it has the wrong type",
            ),
            (
                &OBJECT,
                json!({ "name": "o", "properties": { "p": {} } }),
                "'title' is a required property",
            ),
        ] {
            let refused = kind.read(&given).expect_err("refused").to_string();
            assert!(refused.contains(wanted), "{given}: {refused}");
        }
        let twice = TAG.read_several(&json!([{ "name": "a" }, { "name": "a" }]));
        assert_eq!(twice.expect_err("refused").status().as_u16(), 409);
    }

    #[test]
    fn what_clients_send_back_is_no_news() {
        let given = json!({
            "name": "o", "self": "/v2", "schema": "/v2", "created_at": "now", "updated_at": "now", "description": null,
            "properties": { "p": { "name": "p", "title": "P", "type": "integer", "minimum": 0, "default": 5 } },
        });
        let (name, said) = OBJECT.read(&given).expect("fine");
        assert_eq!(name, "o");
        let kept = json!({ "properties": { "p": { "title": "P", "type": "integer", "minimum": 0, "default": 5 } } });
        assert_eq!(Value::Object(said), kept);
    }
}
