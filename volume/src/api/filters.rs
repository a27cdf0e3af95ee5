//! Filters and sort orders of listings, applied to the documents that the API shows.

use std::cmp::Reverse;

use openstack::Refusal;
use serde_json::Value;

use super::{Call, fields, since};
use crate::Metadata;

/// Parameters that every listing reads itself.
const NOT_FILTERS: [&str; 10] = [
    "limit",
    "marker",
    "offset",
    "sort",
    "sort_key",
    "sort_dir",
    "with_count",
    "all_tenants",
    "project_id",
    "is_public",
];
const SORT_KEYS_MAX: usize = 4;

/// The field of a document that a parameter refers to.
fn field<'a>(parameter: &'a str, known: &[&str]) -> Option<&'a str> {
    let parameter = parameter.strip_prefix("display_").unwrap_or(parameter);
    known.contains(&parameter).then_some(match parameter {
        "glance_metadata" => "volume_image_metadata",
        "instance_id" => "instance",
        "attach_status" => "status",
        other => other,
    })
}

enum Test {
    Equals(String),
    Contains(String),
    HasItems(Metadata),
}

pub(super) struct Filters<'a>(Vec<(&'a str, Test)>);

impl<'a> Filters<'a> {
    pub(super) fn of(call: &'a Call, known: &[&str]) -> Result<Self, Refusal> {
        let mut tests = Vec::new();
        for (parameter, value) in call
            .query
            .iter()
            .filter(|(name, _)| !NOT_FILTERS.contains(&name.as_str()))
        {
            let inexact = parameter.strip_suffix('~').filter(|_| since(call, 34));
            let field = field(inexact.unwrap_or(parameter), known).ok_or_else(|| {
                Refusal::BadRequest(format!(
                    "Invalid filter '{parameter}'. The filters are: {}.",
                    known.join(", ")
                ))
            })?;
            let test = match field {
                "metadata" | "volume_image_metadata" | "extra_specs" => Test::HasItems(
                    dictionary(value)
                        .ok_or_else(|| Refusal::invalid(parameter, "it must look like {'key': 'value'}"))?,
                ),
                "bootable" => Test::Equals(fields::flag(call, parameter)?.to_string()),
                _ if inexact.is_some() => Test::Contains(value.to_lowercase()),
                _ => Test::Equals(value.clone()),
            };
            tests.push((field, test));
        }
        Ok(Self(tests))
    }

    pub(super) fn accept(&self, document: &Value) -> bool {
        self.0.iter().all(|(field, test)| match (test, &document[field]) {
            (Test::HasItems(items), found) => items.iter().all(|(key, value)| found[key] == *value),
            (Test::Contains(part), Value::String(found)) => found.to_lowercase().contains(part),
            (Test::Equals(text), Value::String(found)) => found == text,
            (Test::Equals(text), Value::Number(found)) => text.parse().ok() == found.as_u64(),
            _ => false,
        })
    }
}

/// Reads a dictionary of strings, which clients write as JSON or as a Python literal.
fn dictionary(text: &str) -> Option<Metadata> {
    if let Ok(items) = serde_json::from_str(text) {
        return Some(items);
    }
    let mut rest = text.trim().strip_prefix('{')?.strip_suffix('}')?.trim();
    let mut items = Metadata::new();
    while !rest.is_empty() {
        let (key, after) = quoted(rest)?;
        let (value, after) = quoted(after.strip_prefix(':')?)?;
        items.insert(key, value);
        rest = if after.is_empty() {
            after
        } else {
            after.strip_prefix(',')?
        };
    }
    Some(items)
}

/// A quoted string, and what follows it.
fn quoted(text: &str) -> Option<(String, &str)> {
    let mut chars = text.trim_start().chars();
    let quote = chars.next().filter(|c| matches!(c, '\'' | '"'))?;
    let mut string = String::new();
    loop {
        match chars.next()? {
            '\\' => string.push(chars.next().filter(|c| matches!(c, '\\' | '\'' | '"'))?),
            c if c == quote => return Some((string, chars.as_str().trim_start())),
            c => string.push(c),
        }
    }
}

/// One field's part of a document's position.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SortValue {
    Ascending((Option<u64>, Option<String>)),
    Descending(Reverse<(Option<u64>, Option<String>)>),
}

/// Fields, and whether each ascends. Ties go to the newest, then to the lowest id, as in a project's index.
pub(super) struct Order<'a>(Vec<(&'a str, bool)>);

impl<'a> Order<'a> {
    pub(super) fn of(call: &'a Call, known: &[&str]) -> Result<Self, Refusal> {
        let keys: Vec<_> = match (call.filter("sort"), call.filter("sort_key"), call.filter("sort_dir")) {
            (None, None, None) => Vec::new(),
            (None, key, direction) => vec![(key.unwrap_or("created_at"), direction.unwrap_or("desc"))],
            (Some(sort), None, None) => sort
                .split(',')
                .map(|key| key.split_once(':').unwrap_or((key, "desc")))
                .collect(),
            _ => {
                return Err(Refusal::invalid(
                    "sort",
                    "it cannot be combined with sort_key or sort_dir",
                ));
            }
        };
        if keys.len() > SORT_KEYS_MAX {
            return Err(Refusal::invalid("sort", "it has more than 4 keys"));
        }
        let parse = |(key, direction): (&'a str, &str)| {
            let key = key.trim();
            match (
                field(key, known).or(field(key, &["created_at", "updated_at"])),
                direction.trim(),
            ) {
                (Some(field), direction @ ("asc" | "desc")) => Ok((field, direction == "asc")),
                _ => Err(Refusal::invalid("sort", &format!("cannot sort by '{key}:{direction}'"))),
            }
        };
        keys.into_iter().map(parse).collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn is_default(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn position(&self, document: &Value) -> Vec<SortValue> {
        let keys = self.0.iter().copied().chain([("created_at", false), ("id", true)]);
        let values = keys.map(|(field, ascending)| {
            let value = (document[field].as_u64(), document[field].as_str().map(str::to_owned));
            if ascending {
                SortValue::Ascending(value)
            } else {
                SortValue::Descending(Reverse(value))
            }
        });
        values.collect()
    }
}
