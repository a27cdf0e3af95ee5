//! `/flavors`: create, show, update and delete.

pub(super) mod access;
pub(super) mod list;
pub(super) mod specs;

use std::collections::BTreeMap;
use std::sync::Arc;

use http::StatusCode;
use openstack::{Action, Answer, Refusal, Target};
use serde_json::{Value, json};

use super::check::{self, Fields, no_more_fields};
use super::differences::{Kind, Object, as_of};
use super::show::{links, object};
use super::version::Version;
use super::{Call, may, older, version_of};
use crate::Compute;
use crate::flavor::Flavor;
use crate::flavor::catalog::{FLAVORS_MAX, FlavorRow, is_id};

const DESCRIPTIONS: Version = Version(55);
const DESCRIPTION_CHARS_MAX: usize = 4096;
const EPHEMERAL: &str = "OS-FLV-EXT-DATA:ephemeral";
const IS_PUBLIC: &str = "os-flavor-access:is_public";

impl Compute {
    /// The flavor for a server, by id or by a link that ends in one.
    pub(crate) async fn flavor_for(&self, call: &Call, reference: &str) -> Result<Flavor, Refusal> {
        let id = reference.rsplit('/').next().unwrap_or_default();
        let row = self.flavor(id).await?.filter(|row| is_visible(call, row));
        row.map(|row| row.flavor)
            .ok_or_else(|| Refusal::BadRequest(not_found(id)))
    }
}

fn not_found(id: &str) -> String {
    format!("Flavor {:.255} could not be found.", id.escape_debug().to_string())
}

fn sees_all(call: &Call) -> bool {
    may(call, Action::ComputeReadAllFlavors, &Target::default())
}

fn is_offered(call: &Call, row: &FlavorRow) -> bool {
    row.is_public || call.project().is_ok_and(|project| row.projects.contains(&project.id))
}

pub(crate) fn is_visible(call: &Call, row: &FlavorRow) -> bool {
    is_offered(call, row) || sees_all(call)
}

/// The flavor that the path names.
async fn named(call: &Call) -> Result<FlavorRow, Refusal> {
    let id = call.parameter("flavor_id");
    let row = call.service.flavor(id).await?.filter(|row| is_visible(call, row));
    row.ok_or_else(|| Refusal::NotFound(not_found(id)))
}

/// Changes the flavor that the path names.
async fn edit(call: &Call, change: impl Fn(&mut FlavorRow) -> Result<(), Refusal>) -> Result<FlavorRow, Refusal> {
    let id = call.parameter("flavor_id");
    let changed = call.service.change_flavors(|catalog| {
        let row = catalog.get_mut(id).ok_or_else(|| Refusal::NotFound(not_found(id)))?;
        change(row)?;
        row.updated_ms = call.service.ledger.now_ms();
        Ok(row.clone())
    });
    changed.await
}

/// The object under the only key of the request's body.
fn body<'a>(call: &'a Call, key: &str) -> Result<&'a Fields, Refusal> {
    if let Some(outer) = call.body.as_object() {
        no_more_fields(outer, |field| field == key)?;
    }
    openstack::form::inner(&call.body, key)
}

fn required<'a>(fields: &'a Fields, field: &str) -> Result<&'a Value, Refusal> {
    fields.get(field).ok_or_else(|| Refusal::required(field))
}

pub(super) fn brief(row: &FlavorRow, base: &str) -> Object {
    object(json!({
        "id": row.flavor.id,
        "name": row.flavor.name,
        "links": links(base, "flavors", &row.flavor.id),
        "description": row.description,
    }))
}

pub(super) fn detailed(row: &FlavorRow, base: &str) -> Object {
    let mut shown = brief(row, base);
    shown.extend(object(json!({
        "vcpus": row.flavor.vcpus,
        "ram": row.flavor.memory_mib,
        "disk": row.flavor.disk_gib,
        "swap": row.flavor.swap_mib,
        "rxtx_factor": row.rxtx_factor,
        EPHEMERAL: row.flavor.ephemeral_gib,
        "OS-FLV-DISABLED:disabled": false,
        IS_PUBLIC: row.is_public,
        "extra_specs": row.flavor.extra_specs,
    })));
    shown
}

fn response(call: &Call, row: &FlavorRow) -> Answer {
    let flavor = as_of(version_of(call), Kind::Flavor, detailed(row, &call.base), &older(call));
    Answer::ok(json!({ "flavor": flavor }))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let row = named(&call).await?;
    Ok(response(&call, &row))
}

pub(super) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let row = requested(&call)?;
    let Flavor { id, name, .. } = &row.flavor;
    let added = call.service.change_flavors(|catalog| {
        let conflict = if catalog.contains_key(id.as_ref()) {
            format!("Flavor with ID {id} already exists.")
        } else if catalog.values().any(|other| other.flavor.name == *name) {
            format!("Flavor with name {name} already exists.")
        } else if catalog.len() >= FLAVORS_MAX {
            format!("A cluster has at most {FLAVORS_MAX} flavors. Delete one first.")
        } else {
            catalog.insert(id.to_string(), row.clone());
            return Ok(());
        };
        Err(Refusal::Conflict(conflict))
    });
    added.await?;
    Ok(response(&call, &row))
}

fn requested(call: &Call) -> Result<FlavorRow, Refusal> {
    let given = body(call, "flavor")?;
    no_more_fields(given, |field| match field {
        "id" | "name" | "ram" | "vcpus" | "disk" | "swap" | "rxtx_factor" | EPHEMERAL | IS_PUBLIC => true,
        "description" => version_of(call) >= DESCRIPTIONS,
        _ => false,
    })?;
    let id = match given.get("id") {
        None | Some(Value::Null) => Some(call.service.ledger.new_id().to_string()),
        Some(id) => text_or_number(id).filter(|id| is_id(id)),
    };
    let rule = "use 1 to 255 letters, digits, inner spaces, '.', '_' and '-', other than 'detail', '.' and '..'";
    let needed = |field: &str, least: u64| size(field, required(given, field)?, least);
    let optional = |field: &str| given.get(field).map_or(Ok(0), |value| size(field, value, 0));
    let flavor = Flavor {
        id: id.ok_or_else(|| Refusal::invalid("id", rule))?.into(),
        name: check::name("name", required(given, "name")?)?.into(),
        vcpus: needed("vcpus", 1)?,
        memory_mib: needed("ram", 1)?.into(),
        disk_gib: needed("disk", 0)?.into(),
        ephemeral_gib: optional(EPHEMERAL)?.into(),
        swap_mib: optional("swap")?.into(),
        extra_specs: BTreeMap::new(),
    };
    Ok(FlavorRow {
        description: given.get("description").map_or(Ok(None), description)?,
        rxtx_factor: given.get("rxtx_factor").map_or(Ok(1.0), rxtx_factor)?,
        is_public: given
            .get(IS_PUBLIC)
            .map_or(Ok(true), |value| check::truth(IS_PUBLIC, value))?,
        created_ms: call.service.ledger.now_ms(),
        ..flavor.into()
    })
}

fn text_or_number(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

fn size(field: &str, value: &Value, least: u64) -> Result<u32, Refusal> {
    let size = i32::try_from(check::number(field, value, least)?).map(i32::unsigned_abs);
    size.map_err(|_| Refusal::invalid(field, &format!("it must be at most {}", i32::MAX)))
}

fn rxtx_factor(value: &Value) -> Result<f64, Refusal> {
    let factor = text_or_number(value).and_then(|text| text.parse::<f64>().ok());
    let factor = factor.filter(|factor| *factor > 0.0 && *factor <= f64::from(f32::MAX));
    factor.ok_or_else(|| Refusal::invalid("rxtx_factor", "it must be a positive number"))
}

fn description(value: &Value) -> Result<Option<String>, Refusal> {
    match value {
        Value::Null => Ok(None),
        Value::String(text) if text.chars().count() <= DESCRIPTION_CHARS_MAX && text.chars().all(check::printable) => {
            Ok(Some(text.clone()))
        }
        _ => Err(Refusal::invalid(
            "description",
            &format!("it must be at most {DESCRIPTION_CHARS_MAX} printable characters"),
        )),
    }
}

pub(super) async fn update(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    if version_of(&call) < DESCRIPTIONS {
        return Err(Refusal::NotFound(format!(
            "Updating a flavor requires microversion {DESCRIPTIONS}."
        )));
    }
    let given = body(&call, "flavor")?;
    no_more_fields(given, |field| field == "description")?;
    let text = description(required(given, "description")?)?;
    let describe = |row: &mut FlavorRow| {
        row.description.clone_from(&text);
        Ok(())
    };
    let row = edit(&call, describe).await?;
    Ok(response(&call, &row))
}

pub(super) async fn delete(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let id = call.parameter("flavor_id");
    let missing = || Refusal::NotFound(not_found(id));
    let row = call
        .service
        .change_flavors(|catalog| catalog.remove(id).ok_or_else(missing))
        .await?;
    call.deleting(&row.flavor.name);
    Ok(Answer::empty(StatusCode::ACCEPTED))
}
