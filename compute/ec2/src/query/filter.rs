//! The filters of a Describe action. An item must match every filter, and a filter matches if any of its values does.
//! So one without values matches nothing, which OpenTofu relies on for the tags of no volumes.

use std::collections::BTreeSet;

use regex::{Regex, RegexBuilder};
use serde_json::Value;

use super::{Item, Params};
use crate::call::Call;
use crate::error::{Error, Result};

const FILTERS_MAX: usize = 50;
const VALUES_MAX: usize = 200;
/// The length of all values with wildcards. Matching one item costs up to this many times its length.
const WILDCARD_BYTES_MAX: usize = 1024;
/// Longer texts, such as tags that were set through OpenStack, match no wildcard.
const MATCHED_BYTES_MAX: usize = 1024;

/// The names that a list can be filtered by, each with the path of its field: `placement.availabilityZone`.
pub(crate) type FilterNames = &'static [(&'static str, &'static str)];

enum Field {
    Path(&'static str),
    Tag(String),
    TagKeys,
    TagValues,
}

struct Filter {
    name: String,
    field: Field,
    literals: BTreeSet<String>,
    wildcards: Option<Regex>,
}

#[derive(Default)]
pub(crate) struct Filters(Vec<Filter>);

fn too_many() -> Error {
    let message = format!(
        "A request may have {FILTERS_MAX} filters with {VALUES_MAX} values in all, and {WILDCARD_BYTES_MAX} bytes of values with wildcards."
    );
    Error::new("FilterLimitExceeded", message)
}

/// A value's text, or its regular expression if it has wildcards. `?` stands for one character or none, and `\` escapes.
fn parse(value: &str) -> std::result::Result<String, String> {
    let (mut literal, mut expression, mut has_wildcard) = (String::new(), String::new(), false);
    let mut characters = value.chars();
    while let Some(character) = characters.next() {
        if let '*' | '?' = character {
            has_wildcard = true;
            expression.extend(['.', character]);
            continue;
        }
        let character = if character == '\\' {
            characters.next().unwrap_or('\\')
        } else {
            character
        };
        literal.push(character);
        expression.push_str(&regex::escape(character.encode_utf8(&mut [0; 4])));
    }
    if has_wildcard { Err(expression) } else { Ok(literal) }
}

fn field(name: &str, known: FilterNames, has_tags: bool) -> Result<Field> {
    if let Some((_, path)) = known.iter().find(|(known, _)| *known == name) {
        return Ok(Field::Path(path));
    }
    match (name, name.strip_prefix("tag:")) {
        (_, Some(key)) if has_tags => Ok(Field::Tag(key.to_owned())),
        ("tag-key", _) if has_tags => Ok(Field::TagKeys),
        ("tag-value", _) if has_tags => Ok(Field::TagValues),
        _ => {
            let tags = ["tag:KEY", "tag-key"].into_iter().filter(|_| has_tags);
            let names: Vec<_> = known.iter().map(|(name, _)| *name).chain(tags).collect();
            let message = format!("The filter '{name:.100}' is invalid. Use one of: {}.", names.join(", "));
            Err(Error::invalid(message))
        }
    }
}

impl Filters {
    pub(crate) fn read(params: &Params, known: FilterNames, has_tags: bool) -> Result<Self> {
        let (mut filters, mut count, mut wildcard_bytes) = (Vec::new(), 0, 0);
        for given in params.items("Filter")? {
            let (name, values) = (given.required("Name")?, given.list("Value")?);

            let (mut literals, mut expressions) = (BTreeSet::new(), Vec::new());
            for value in &values {
                match parse(value) {
                    Ok(literal) => drop(literals.insert(literal)),
                    Err(expression) => {
                        wildcard_bytes += value.len();
                        expressions.push(expression);
                    }
                }
            }
            count += values.len();
            if filters.len() == FILTERS_MAX || count > VALUES_MAX || wildcard_bytes > WILDCARD_BYTES_MAX {
                return Err(too_many());
            }
            let build = || RegexBuilder::new(&format!("^(?s:{})$", expressions.join("|"))).build();
            filters.push(Filter {
                field: field(&name, known, has_tags)?,
                name,
                literals,
                wildcards: (!expressions.is_empty())
                    .then(build)
                    .transpose()
                    .map_err(|_| too_many())?,
            });
        }
        Ok(Self(filters))
    }

    /// Adds a filter that another parameter stands for.
    pub(crate) fn require(&mut self, path: &'static str, values: impl IntoIterator<Item = String>) {
        self.0.push(Filter {
            name: String::new(),
            field: Field::Path(path),
            literals: values.into_iter().collect(),
            wildcards: None,
        });
    }

    /// Adds the parameter `Owner`, which lists account numbers and `self`.
    pub(crate) fn require_owner(&mut self, call: &Call<'_>, path: &'static str) -> Result {
        let owners = call.params.list("Owner")?;
        if !owners.is_empty() {
            let number = |owner: String| if owner == "self" { call.account.clone() } else { owner };
            self.require(path, owners.into_iter().map(number));
        }
        Ok(())
    }

    /// The values of a filter without wildcards, which lets a list look them up.
    pub(crate) fn literals(&self, name: &str) -> Option<&BTreeSet<String>> {
        let mut named = self
            .0
            .iter()
            .filter(|filter| filter.name == name && filter.wildcards.is_none());
        named.next().map(|filter| &filter.literals)
    }

    pub(crate) fn accept(&self, item: &Item) -> bool {
        self.0.iter().all(|filter| match &filter.field {
            Field::Path(path) => filter.finds(&item.document, path),
            Field::Tag(key) => item.tags.get(key).is_some_and(|value| filter.matches(value)),
            Field::TagKeys => item.tags.keys().any(|key| filter.matches(key)),
            Field::TagValues => item.tags.values().any(|value| filter.matches(value)),
        })
    }
}

impl Filter {
    fn matches(&self, text: &str) -> bool {
        self.literals.contains(text)
            || self
                .wildcards
                .as_ref()
                .is_some_and(|wildcards| text.len() <= MATCHED_BYTES_MAX && wildcards.is_match(text))
    }

    /// Whether a value at the path matches. A path leads through every entry of a list.
    fn finds(&self, value: &Value, path: &str) -> bool {
        match value {
            Value::Array(items) => items.iter().any(|item| self.finds(item, path)),
            Value::Object(fields) => {
                let (name, rest) = path.split_once('.').unwrap_or((path, ""));
                fields.get(name).is_some_and(|value| self.finds(value, rest))
            }
            Value::String(text) => self.matches(text),
            Value::Null => false,
            Value::Bool(_) | Value::Number(_) => self.matches(&value.to_string()),
        }
    }
}
