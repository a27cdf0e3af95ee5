//! The JSON Schemas of definitions, generated from the table of kinds. glanceclient validates requests and responses with them.

use serde_json::{Map, Value, json};

use super::kinds::{Field, INSIDE, KINDS, Kind, NAME_CHARS_MAX, NAMESPACE, RESOURCE_TYPE, Shape};
use crate::document::paged;

/// The schema of a path: of one definition or of several.
pub(crate) fn named(name: &str) -> Option<Value> {
    KINDS.into_iter().find_map(|kind| match name {
        name if name == kind.one => Some(one(kind)),
        name if name == kind.many => Some(several(kind)),
        _ => None,
    })
}

fn one(kind: &Kind) -> Value {
    let mut schema = described(kind, true);
    // Glance names this schema after what it describes, not after its path.
    let name = if kind.one == RESOURCE_TYPE.one {
        "resource_type_association"
    } else {
        kind.one
    };
    schema["name"] = json!(name);
    // Whatever else is sent is refused.
    schema["additionalProperties"] = json!(false);
    schema
}

fn several(kind: &Kind) -> Value {
    paged(kind.listed, &listed(kind))
}

/// Several definitions, as a field of a document.
fn listed(kind: &Kind) -> Value {
    let one = described(kind, !kind.by_name);
    if kind.by_name {
        json!({ "type": "object", "additionalProperties": one })
    } else {
        json!({ "type": "array", "items": one })
    }
}

/// One definition as an object; `named` when its name must be in it.
fn described(kind: &Kind, named: bool) -> Value {
    let mut properties = fields(kind.fields);
    let name = json!({ "type": "string", "maxLength": NAME_CHARS_MAX, "description": "Its name" });
    properties.insert(kind.key.to_owned(), name);
    if kind.one == NAMESPACE.one {
        properties.extend(INSIDE.map(|kind| (kind.listed.to_owned(), listed(kind))));
    }
    for name in kind.read_only {
        properties.insert((*name).to_owned(), json!({ "type": "string", "readOnly": true }));
    }
    let key = named.then_some(kind.key);
    let required = kind.fields.iter().filter(|field| field.required);
    let required: Vec<&str> = key.into_iter().chain(required.map(|field| field.name)).collect();
    let mut described = json!({ "type": "object", "properties": properties });
    if !required.is_empty() {
        described["required"] = json!(required);
    }
    described
}

fn fields(fields: &[Field]) -> Map<String, Value> {
    let schema = |field: &Field| {
        let mut schema = shape(field.shape);
        schema["description"] = json!(field.told);
        (field.name.to_owned(), schema)
    };
    fields.iter().map(schema).collect()
}

fn shape(shape: Shape) -> Value {
    match shape {
        Shape::Text(most) => json!({ "type": "string", "maxLength": most }),
        Shape::Texts => json!({ "type": "array", "items": { "type": "string" } }),
        Shape::Flag => json!({ "type": "boolean" }),
        Shape::Number => json!({ "type": "number" }),
        Shape::Count => json!({ "type": "integer", "minimum": 0 }),
        Shape::OneOf(known) => json!({ "type": "string", "enum": known }),
        Shape::List => json!({ "type": "array" }),
        Shape::Any => json!({}),
        Shape::Part(part) => json!({ "type": "object", "properties": fields(part) }),
        Shape::Several(kind) => listed(kind),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_two_schemas() {
        for kind in KINDS {
            let one = named(kind.one).expect("a schema");
            assert_eq!(
                one["name"],
                kind.one.replace("resource_type", "resource_type_association")
            );
            assert_eq!(one["required"][0], kind.key);
            assert!(named(kind.many).expect("a schema")["properties"][kind.listed].is_object());
        }
        assert_eq!(named("colour"), None);
        let namespace = named("namespace").expect("a schema");
        let properties = &namespace["properties"]["properties"]["additionalProperties"];
        assert_eq!(properties["required"], json!(["title", "type"]));
    }
}
