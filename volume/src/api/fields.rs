//! The values that request bodies have, with Cinder's errors.

use openstack::Refusal;
use openstack::fields::ReadField;
use openstack::fields::value::{self, asks_for_nothing, boolean_word};
use openstack::form::{Document, inner};
use serde_json::Value;
use uuid::Uuid;

use super::Call;
use crate::Metadata;

const TEXT_CHARS_MAX: usize = 255;
const DAMAGED_KEY: &str = "halo:damaged";
const METADATA_KIB_MAX: usize = 32;

/// The object `name` of a body. Fields other than `known` are refused if they ask for anything.
pub(super) fn object<'a>(body: &'a Value, name: &str, known: &[&str]) -> Result<&'a Document, Refusal> {
    let fields = inner(body, name)?;
    let unknown = fields.iter().filter(|(key, _)| !known.contains(&key.as_str()));
    let siblings = body.as_object().into_iter().flatten().filter(|(key, _)| *key != name);
    match unknown.chain(siblings).find(|(_, value)| !asks_for_nothing(value)) {
        Some((key, _)) => Err(Refusal::invalid(key, "it is not supported")),
        None => Ok(fields),
    }
}

/// `name` or `description`, which older clients send with the prefix `display_`.
pub(super) fn label(given: &Document, name: &str) -> Result<Option<String>, Refusal> {
    Ok(given
        .read_nonnull(name, text)?
        .or(given.read_nonnull(&format!("display_{name}"), text)?))
}

pub(super) fn text(name: &str, value: &Value) -> Result<String, Refusal> {
    value::text(value, 0..=TEXT_CHARS_MAX)
        .map(str::to_owned)
        .map_err(|_| Refusal::invalid(name, "it must be a string of at most 255 characters"))
}

pub(super) fn id(name: &str, value: &Value) -> Result<Uuid, Refusal> {
    let id = value.as_str().and_then(|text| text.parse().ok());
    id.ok_or_else(|| Refusal::invalid(name, "it must be a UUID"))
}

pub(super) fn number(name: &str, value: &Value) -> Result<u64, Refusal> {
    value::count(value).ok_or_else(|| Refusal::invalid(name, "it must be a positive integer"))
}

pub(super) fn boolean(name: &str, value: &Value) -> Result<bool, Refusal> {
    let read = value::boolean(value).or_else(|| boolean_word(&value.as_u64()?.to_string()));
    read.ok_or_else(|| Refusal::invalid(name, "it must be true or false"))
}

pub(super) fn metadata(name: &str, value: &Value) -> Result<Metadata, Refusal> {
    let items = value
        .as_object()
        .ok_or_else(|| Refusal::invalid(name, "it must be an object"))?;
    let mut metadata = Metadata::new();
    // Clients send back what they were shown.
    for (key, value) in items.iter().filter(|(key, _)| *key != DAMAGED_KEY) {
        if !(1..=TEXT_CHARS_MAX).contains(&key.chars().count()) {
            return Err(Refusal::invalid(name, "keys must have 1 to 255 characters"));
        }
        metadata.insert(key.clone(), text(key, value)?);
    }
    check_metadata_size(&metadata)?;
    Ok(metadata)
}

/// The metadata that is shown for a volume or snapshot. Damage is an item of it, because strict clients refuse new fields, and
/// with the status `error` they would no longer attach or copy what has survived.
pub(super) fn shown_metadata(metadata: &Metadata, damaged: bool) -> Metadata {
    let mut shown = metadata.clone();
    shown.extend(damaged.then(|| (DAMAGED_KEY.to_owned(), "True".to_owned())));
    shown
}

/// Refuses more metadata than a volume or snapshot can have.
pub fn check_metadata_size(metadata: &Metadata) -> Result<(), Refusal> {
    if ledger::encode(metadata).len() > METADATA_KIB_MAX << 10 {
        return Err(Refusal::TooLarge(format!(
            "The metadata would exceed {METADATA_KIB_MAX} KiB."
        )));
    }
    Ok(())
}

/// A boolean of the query string. Without a value it is true. Unlike `Call::flag`, it reads `no` as false and refuses unknown words.
pub(super) fn flag(call: &Call, name: &str) -> Result<bool, Refusal> {
    match call.filter(name) {
        None => Ok(false),
        Some("") => Ok(true),
        Some(value) => boolean(name, &value.into()),
    }
}

/// The only key of an action's body.
pub(super) fn action_name(call: &Call) -> Result<&str, Refusal> {
    let body = call.body.as_object().filter(|body| body.len() == 1);
    let name = body.and_then(|body| body.keys().next()).map(String::as_str);
    name.ok_or_else(|| Refusal::BadRequest("The body must name exactly one action.".into()))
}

pub(super) fn unsupported_action(name: &str) -> Refusal {
    Refusal::BadRequest(format!("The action '{}' is not supported.", name.escape_debug()))
}
