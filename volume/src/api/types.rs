//! Volume types, their extra specs, and their access lists.

use openstack::fields::ReadField;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields::{self, action_name, flag, unsupported_action};
use super::filters::{Filters, Order};
use super::listing::{Listing, check_project_id, unknown_marker, window};
use super::{Call, Reply, accepted, is_operator, path_id, without};
use crate::Metadata;
use crate::qos::{QosSpec, spec_of};
use crate::table::not_found;
use crate::types::{DEFAULT_TYPE, VolumeType};

const TITLE: &str = "Volume type";
const POLICY: &str = "storage_policy";
const IS_PUBLIC: &str = "os-volume-type-access:is_public";
const LISTING: Listing = Listing {
    plural: "volume_types",
    filters: &["id", "name", "description", "extra_specs"],
    brief: &[],
};

/// Extra specs by which Cinder changes what a volume does. Each is refused unless its value is false.
const WITH_EFFECT: [&str; 9] = [
    "multiattach",
    "replication_enabled",
    "replication_type",
    "cacheable",
    "encrypt",
    "qos",
    "consistent_group_snapshot_enabled",
    "provisioning:m",
    "reskey:",
];

/// As in Cinder, only operators see the labels.
fn specs(call: &Call, kind: &VolumeType) -> Metadata {
    let mut specs = if is_operator(call) {
        kind.labels.clone()
    } else {
        Metadata::new()
    };
    specs.extend(kind.policy.clone().map(|policy| (POLICY.to_owned(), policy)));
    specs
}

fn document(call: &Call, kind: &VolumeType, qos: &[QosSpec]) -> Value {
    json!({
        "id": kind.id,
        "name": kind.name,
        "description": kind.description,
        "is_public": !kind.private,
        IS_PUBLIC: !kind.private,
        "extra_specs": specs(call, kind),
        "qos_specs_id": spec_of(qos, kind.id).map(|spec| spec.id),
    })
}

fn respond(call: &Call, kind: &VolumeType, left_out: &[&str]) -> Reply {
    Ok(Answer::ok(
        json!({ "volume_type": without(document(call, kind, &[]), left_out) }),
    ))
}

fn is_usable(call: &Call, kind: &VolumeType) -> bool {
    kind.is_open_to(call.project().map_or("", |project| &project.id))
}

fn type_id(call: &Call) -> Result<Uuid, Refusal> {
    if call.parameter("id") == "default" {
        Ok(DEFAULT_TYPE)
    } else {
        path_id(call, TITLE)
    }
}

async fn named(call: &Call) -> Result<VolumeType, Refusal> {
    let id = type_id(call)?;
    let found = call.service.types().await?.row.into_iter().find(|kind| kind.id == id);
    found
        .filter(|kind| is_operator(call) || is_usable(call, kind))
        .ok_or_else(|| not_found(TITLE, id))
}

async fn edit(call: &Call, edit: impl Fn(&mut VolumeType) -> Result<(), Refusal>) -> Result<VolumeType, Refusal> {
    let id = type_id(call)?;
    let edit = |types: &mut Vec<VolumeType>| {
        let kind = types
            .iter_mut()
            .find(|kind| kind.id == id)
            .ok_or_else(|| not_found(TITLE, id))?;
        edit(kind)?;
        Ok(kind.clone())
    };
    call.service.edit_types(edit).await
}

fn apply_specs(call: &Call, kind: &mut VolumeType, specs: &Metadata) -> Result<(), Refusal> {
    for (key, value) in specs {
        if key == POLICY {
            call.service.policy_id(Some(value))?;
            kind.policy = Some(value.clone());
            continue;
        }
        let name = key.to_ascii_lowercase();
        if name.contains("iops_sec") || name.contains("bytes_sec") {
            return Err(Refusal::invalid(key, "set limits with `openstack volume qos create`"));
        }
        let has_effect = WITH_EFFECT
            .iter()
            .any(|start| name.trim_start_matches("capabilities:").starts_with(start));
        if has_effect && !value.trim_start_matches("<is>").trim().eq_ignore_ascii_case("false") {
            return Err(Refusal::invalid(key, "volumes do not support it"));
        }
        if !key.chars().all(|c| c.is_ascii_alphanumeric() || "_-:. ".contains(c)) {
            return Err(Refusal::invalid(
                "extra_specs",
                "a key can have letters, digits, '_', '-', ':', '.' and ' '",
            ));
        }
        kind.labels.insert(key.clone(), value.clone());
    }
    Ok(())
}

fn apply_body(call: &Call, kind: &mut VolumeType) -> Result<(), Refusal> {
    let given = fields::object(
        &call.body,
        "volume_type",
        &["name", "description", "is_public", IS_PUBLIC, "extra_specs"],
    )?;
    if let Some(name) = given.read_nonnull("name", fields::text)? {
        kind.name = name.trim().to_owned();
    }
    if kind.name.is_empty() {
        return Err(Refusal::invalid("name", "it must not be empty"));
    }
    kind.description = given
        .read_nonnull("description", fields::text)?
        .or(kind.description.take());
    if let Some(public) = given
        .read_nonnull("is_public", fields::boolean)?
        .or(given.read_nonnull(IS_PUBLIC, fields::boolean)?)
    {
        kind.private = !public;
    }
    apply_specs(
        call,
        kind,
        &given.read_nonnull("extra_specs", fields::metadata)?.unwrap_or_default(),
    )
}

pub(super) async fn list(call: &Call) -> Reply {
    let mut types = call.service.types().await?.row;
    match call.filter("is_public").filter(|_| is_operator(call)) {
        Some(value) if value.eq_ignore_ascii_case("none") => {}
        Some(_) if !flag(call, "is_public")? => types.retain(|kind| kind.private),
        _ => types.retain(|kind| is_usable(call, kind)),
    }
    let qos = call.service.qos_specs().await?.row;
    let documents = types.iter().map(|kind| document(call, kind, &qos));
    list_documents(call, &LISTING, documents.collect())
}

/// One page of a listing that is all in memory.
pub(super) fn list_documents(call: &Call, listing: &Listing, mut documents: Vec<Value>) -> Reply {
    let (filters, order) = (Filters::of(call, listing.filters)?, Order::of(call, listing.filters)?);
    documents.retain(|one| filters.accept(one));
    documents.sort_by_cached_key(|one| order.position(one));
    let (mut start, limit) = window(call)?;
    if let Some(marker) = call.filter("marker") {
        start += 1 + documents
            .iter()
            .position(|one| one["id"] == marker)
            .ok_or_else(unknown_marker)?;
    }
    let more = documents.len() > start + limit;
    Ok(Answer::ok(listing.page(
        call,
        documents.into_iter().skip(start).take(limit).collect(),
        more,
    )))
}

pub(super) async fn show(call: &Call) -> Reply {
    let (kind, qos) = (named(call).await?, call.service.qos_specs().await?.row);
    Ok(Answer::ok(json!({ "volume_type": document(call, &kind, &qos) })))
}

pub(super) async fn create(call: &Call) -> Reply {
    let mut kind = VolumeType {
        id: call.service.ledger.new_id(),
        ..VolumeType::default()
    };
    apply_body(call, &mut kind)?;
    let add = |types: &mut Vec<VolumeType>| {
        types.push(kind.clone());
        Ok(())
    };
    call.service.edit_types(add).await?;
    respond(call, &kind, &["qos_specs_id"])
}

pub(super) async fn update(call: &Call) -> Reply {
    let kind = edit(call, |kind| apply_body(call, kind)).await?;
    respond(call, &kind, &["qos_specs_id", IS_PUBLIC])
}

pub(super) async fn delete(call: &Call) -> Reply {
    let deleted = named(call).await?;
    call.deleting(&deleted.name);
    let remove = |types: &mut Vec<VolumeType>| {
        types.retain(|kind| kind.id != deleted.id);
        Ok(())
    };
    call.service.edit_types(remove).await?;
    accepted()
}

pub(super) async fn show_specs(call: &Call) -> Reply {
    let kind = named(call).await?;
    Ok(Answer::ok(json!({ "extra_specs": specs(call, &kind) })))
}

pub(super) async fn set_specs(call: &Call) -> Reply {
    let specs = fields::metadata("extra_specs", &call.body["extra_specs"])?;
    edit(call, |kind| apply_specs(call, kind, &specs)).await?;
    Ok(Answer::ok(json!({ "extra_specs": specs })))
}

pub(super) async fn show_spec(call: &Call) -> Reply {
    let (specs, key) = (specs(call, &named(call).await?), call.parameter("key"));
    let value = specs.get(key).ok_or_else(|| not_found("Extra spec", key))?;
    Ok(Answer::ok(json!({ key: value })))
}

pub(super) async fn set_spec(call: &Call) -> Reply {
    let specs = fields::metadata("body", &call.body)?;
    if !specs.keys().eq([call.parameter("key")]) {
        return Err(Refusal::invalid("body", "it must have exactly the key in the URL"));
    }
    edit(call, |kind| apply_specs(call, kind, &specs)).await?;
    Ok(Answer::ok(json!(specs)))
}

pub(super) async fn remove_spec(call: &Call) -> Reply {
    let key = call.parameter("key");
    edit(call, |kind| {
        kind.policy
            .take_if(|_| key == POLICY)
            .or_else(|| kind.labels.remove(key))
            .map(drop)
            .ok_or_else(|| not_found("Extra spec", key))
    })
    .await?;
    accepted()
}

/// Cinder's response for a type without encryption.
pub(super) async fn show_encryption(call: &Call) -> Reply {
    named(call).await.map(|_| Answer::ok(json!({})))
}

pub(super) async fn show_access(call: &Call) -> Reply {
    let kind = named(call).await?;
    if !kind.private {
        return Err(Refusal::NotFound("A public volume type has no access list.".into()));
    }
    let entries = kind
        .projects
        .iter()
        .map(|project| json!({ "volume_type_id": kind.id, "project_id": project }));
    Ok(Answer::ok(json!({ "volume_type_access": entries.collect::<Vec<_>>() })))
}

pub(super) async fn change_access(call: &Call) -> Reply {
    let action = action_name(call)?;
    let add = match action {
        "addProjectAccess" => true,
        "removeProjectAccess" => false,
        other => return Err(unsupported_action(other)),
    };
    let project = fields::object(&call.body, action, &["project"])?.read_required("project", fields::text)?;
    check_project_id(&project)?;
    let change = |kind: &mut VolumeType| {
        if !kind.private {
            Err(Refusal::BadRequest("A public volume type has no access list.".into()))
        } else if add && !kind.projects.insert(project.clone()) {
            Err(Refusal::Conflict(format!(
                "Project {project} already has access to this volume type."
            )))
        } else if !add && !kind.projects.remove(&project) {
            Err(Refusal::NotFound(format!(
                "Project {project} has no access to this volume type."
            )))
        } else {
            Ok(())
        }
    };
    edit(call, change).await?;
    accepted()
}
