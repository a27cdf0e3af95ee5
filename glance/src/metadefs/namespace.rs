//! A namespace with its definitions: how updates apply to it, and how clients see it.
//!
//! An update changes only the fields that it contains, because `openstack image metadef namespace set` sends no others. A null
//! value unsets a field.

use std::collections::BTreeMap;

use openstack::Refusal;
use openstack::form::{Document, moment_seconds, text};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::kinds::{INSIDE, Kind, NAMESPACE, OBJECT, PROPERTY, RESOURCE_TYPE};

/// What a name may not have in a path. Colons stay: names are often like `OS::Nova::Server`.
const NOT_IN_PATHS: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'#').add(b'%').add(b'/').add(b'?');

/// One definition of any kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Definition {
    /// What people say about it, without its name.
    said: Document,
    /// Milliseconds since the Unix epoch.
    pub(crate) created_ms: u64,
    /// When anything of it was said last, milliseconds since the Unix epoch.
    changed_ms: u64,
}

/// A namespace as it lies in its record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Namespace {
    /// It is the record's name too.
    #[serde(skip)]
    pub(crate) name: String,
    pub(crate) about: Definition,
    /// What is in it: by the kinds' names in paths, then by the definitions'.
    inside: BTreeMap<String, BTreeMap<String, Definition>>,
}

impl Definition {
    fn new(said: Document, now_ms: u64) -> Self {
        Self {
            said,
            created_ms: now_ms,
            changed_ms: now_ms,
        }
    }

    /// The name and definition after a change.
    fn changed(&self, kind: &Kind, name: &str, given: &Value, now_ms: u64) -> Result<(String, Self), Refusal> {
        let given = given.as_object();
        let given = given.ok_or_else(|| {
            Refusal::BadRequest("The request body must be a JSON object with the fields to change.".into())
        })?;
        let mut said = self.said.clone();
        said.insert(kind.key.to_owned(), json!(name));
        said.extend(given.clone());
        let (name, said) = kind.read(&Value::Object(said))?;
        let changed = Self {
            said,
            changed_ms: now_ms,
            ..self.clone()
        };
        Ok((name, changed))
    }

    /// It as clients see it, without its name.
    fn shown(&self, kind: &Kind, path: &str) -> Document {
        let mut shown = self.said.clone();
        for name in kind.read_only {
            let value = match *name {
                "created_at" => moment_seconds(self.created_ms),
                "updated_at" => moment_seconds(self.changed_ms),
                "self" => path.to_owned(),
                _ => format!("/v2/schemas/metadefs/{}", kind.one),
            };
            shown.insert((*name).to_owned(), json!(value));
        }
        shown
    }
}

impl Namespace {
    /// A namespace out of a document, with all that is in it. It belongs to `owner` unless the document names another project.
    pub(crate) fn created(given: &Value, owner: &str, now_ms: u64) -> Result<Self, Refusal> {
        let (about, several) = parted(given);
        let (name, said) = NAMESPACE.read(&about)?;
        let mut inside = BTreeMap::new();
        for (kind, several) in several {
            let read = kind.read_several(&several)?.into_iter();
            let read = read.map(|(name, said)| (name, Definition::new(said, now_ms)));
            inside.insert(kind.many.to_owned(), read.collect());
        }
        Ok(Self {
            name,
            about: Definition::new(with_usual(said, owner), now_ms),
            inside,
        })
    }

    /// Says something else about the namespace itself.
    pub(crate) fn retell(&mut self, given: &Value, now_ms: u64) -> Result<(), Refusal> {
        let (about, several) = parted(given);
        // glanceclient sends back all that it read. Anything else would be lost without a word.
        for (kind, several) in several {
            if several != self.listed(kind) {
                return Err(Refusal::Conflict(format!(
                    "Change the contents of a namespace at {}/{}, not by updating the namespace.",
                    self.path(),
                    kind.many
                )));
            }
        }
        let (name, mut changed) = self.about.changed(&NAMESPACE, &self.name, &about, now_ms)?;
        changed.said = with_usual(changed.said, self.owner());
        (self.name, self.about) = (name, changed);
        Ok(())
    }

    /// Adds a definition.
    pub(crate) fn add(&mut self, kind: &Kind, name: &str, said: Document, now_ms: u64) -> Result<(), Refusal> {
        let several = self.inside.entry(kind.many.to_owned()).or_default();
        if several.contains_key(name) {
            return Err(kind.taken(name));
        }
        several.insert(name.to_owned(), Definition::new(said, now_ms));
        Ok(())
    }

    /// Says something else about a definition; answers its name, which may be new.
    pub(crate) fn retell_inside(
        &mut self,
        kind: &Kind,
        name: &str,
        given: &Value,
        now_ms: u64,
    ) -> Result<String, Refusal> {
        let several = self.inside.entry(kind.many.to_owned()).or_default();
        let known = several.get(name).ok_or_else(|| kind.missing(name))?;
        let (then, changed) = known.changed(kind, name, given, now_ms)?;
        if then != name && several.contains_key(&then) {
            return Err(kind.taken(&then));
        }
        several.remove(name);
        several.insert(then.clone(), changed);
        Ok(then)
    }

    /// Removes a definition.
    pub(crate) fn remove(&mut self, kind: &Kind, name: &str) -> Result<(), Refusal> {
        let known = self.several(kind).any(|(known, _)| known == name);
        known.then_some(()).ok_or_else(|| kind.missing(name))?;
        self.check_unprotected()?;
        if let Some(several) = self.inside.get_mut(kind.many) {
            several.remove(name);
        }
        Ok(())
    }

    /// Removes all definitions of a kind.
    pub(crate) fn clear(&mut self, kind: &Kind) {
        self.inside.remove(kind.many);
    }

    /// Refuses while nothing may be deleted here.
    pub(crate) fn check_unprotected(&self) -> Result<(), Refusal> {
        if self.about.said.get("protected") == Some(&Value::Bool(true)) {
            let name = &self.name;
            return Err(Refusal::Forbidden(format!(
                "Namespace '{name}' is protected: neither it nor its contents can be deleted."
            )));
        }
        Ok(())
    }

    /// Leaves only what lists show of it.
    pub(crate) fn shortened(mut self) -> Self {
        self.inside.retain(|kind, _| kind == RESOURCE_TYPE.many);
        self
    }

    /// The project it belongs to; empty for none.
    pub(crate) fn owner(&self) -> &str {
        text(&self.about.said, "owner").unwrap_or_default()
    }

    pub(crate) fn visibility(&self) -> &str {
        text(&self.about.said, "visibility").unwrap_or_default()
    }

    /// All definitions of a kind, by their names.
    pub(crate) fn several(&self, kind: &Kind) -> impl Iterator<Item = (&String, &Definition)> {
        self.inside.get(kind.many).into_iter().flatten()
    }

    /// Its path.
    pub(crate) fn path(&self) -> String {
        let name = utf8_percent_encode(&self.name, NOT_IN_PATHS);
        format!("/v2/metadefs/namespaces/{name}")
    }

    /// It as clients see it, with what is in it.
    pub(crate) fn shown(&self) -> Value {
        let mut shown = self.about.shown(&NAMESPACE, &self.path());
        shown.insert(NAMESPACE.key.to_owned(), json!(self.name));
        let filled = INSIDE.into_iter().filter(|kind| self.several(kind).next().is_some());
        shown.extend(filled.map(|kind| (kind.listed.to_owned(), self.listed(kind))));
        Value::Object(shown)
    }

    /// All definitions of a kind as clients see them.
    fn listed(&self, kind: &Kind) -> Value {
        self.listed_of(kind, self.several(kind).map(|(name, _)| name.as_str()))
    }

    /// Some definitions of a kind as clients see them; those that are not there are passed over.
    pub(crate) fn listed_of<'a>(&self, kind: &Kind, names: impl Iterator<Item = &'a str>) -> Value {
        let shown = names.filter_map(|name| Some((name, self.shown_inside(kind, name)?)));
        if kind.by_name {
            let nameless = shown.map(|(name, mut shown)| {
                shown.remove(kind.key);
                (name.to_owned(), Value::Object(shown))
            });
            return nameless.collect();
        }
        shown.map(|(_, shown)| Value::Object(shown)).collect()
    }

    /// A definition as clients see it.
    pub(crate) fn shown_inside(&self, kind: &Kind, name: &str) -> Option<Document> {
        let definition = self.inside.get(kind.many)?.get(name)?;
        let last = utf8_percent_encode(name, NOT_IN_PATHS);
        let mut shown = definition.shown(kind, &format!("{}/{}/{last}", self.path(), kind.many));
        shown.insert(kind.key.to_owned(), json!(name));
        Some(shown)
    }

    /// What names of properties begin with where they are for this resource type; nothing when it is not in the namespace.
    pub(crate) fn prefix(&self, resource_type: &str) -> &str {
        let association = self.inside.get(RESOURCE_TYPE.many);
        let association = association.and_then(|several| several.get(resource_type));
        association
            .and_then(|known| text(&known.said, "prefix"))
            .unwrap_or_default()
    }

    /// The namespace as it is for this resource type: with the names that its properties have there.
    pub(crate) fn prefixed(mut self, resource_type: &str) -> Self {
        let prefix = self.prefix(resource_type).to_owned();
        let named = |name: &str| format!("{prefix}{name}");
        if let Some(properties) = self.inside.remove(PROPERTY.many) {
            let properties = properties.into_iter().map(|(name, one)| (named(&name), one));
            self.inside.insert(PROPERTY.many.to_owned(), properties.collect());
        }
        for object in self
            .inside
            .get_mut(OBJECT.many)
            .into_iter()
            .flat_map(BTreeMap::values_mut)
        {
            if let Some(Value::Object(properties)) = object.said.get_mut(PROPERTY.listed) {
                let all = std::mem::take(properties).into_iter();
                properties.extend(all.map(|(name, one)| (named(&name), one)));
            }
            if let Some(Value::Array(required)) = object.said.get_mut("required") {
                for name in required {
                    *name = json!(named(name.as_str().unwrap_or_default()));
                }
            }
        }
        self
    }
}

/// A document in two: what it says of the namespace itself, and what of definitions of each kind.
fn parted(given: &Value) -> (Value, Vec<(&'static Kind, Value)>) {
    let mut about = given.clone();
    let mut take = |kind: &Kind| {
        about
            .as_object_mut()?
            .remove(kind.listed)
            .filter(|several| !several.is_null())
    };
    let several = INSIDE.into_iter().filter_map(|kind| Some((kind, take(kind)?)));
    let several = several.collect();
    (about, several)
}

/// With what is true of a namespace of which nothing else was said.
fn with_usual(mut said: Document, owner: &str) -> Document {
    said.entry("visibility").or_insert_with(|| json!("private"));
    said.entry("protected").or_insert_with(|| json!(false));
    if !owner.is_empty() {
        said.entry("owner").or_insert_with(|| json!(owner));
    }
    said
}

#[cfg(test)]
#[path = "namespace_tests.rs"]
mod tests;
