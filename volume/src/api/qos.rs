//! QoS specs, and their associations with volume types.

use openstack::form::inner;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields::{self, flag};
use super::listing::Listing;
use super::{Call, Reply, accepted, path_id, types};
use crate::Metadata;
use crate::qos::QosSpec;
use crate::table::not_found;

const TITLE: &str = "QoS spec";
const LISTING: Listing = Listing {
    plural: "qos_specs",
    filters: &["id", "name", "consumer"],
    brief: &[],
};

fn document(spec: &QosSpec) -> Value {
    json!({ "id": spec.id, "name": spec.name, "consumer": spec.consumer, "specs": spec.keys })
}

fn respond(call: &Call, spec: &QosSpec) -> Reply {
    let href = format!("{}/v3/qos-specs/{}", call.base, spec.id);
    let links = json!([{ "rel": "self", "href": href }, { "rel": "bookmark", "href": href }]);
    Ok(Answer::ok(json!({ "qos_specs": document(spec), "links": links })))
}

async fn named(call: &Call) -> Result<QosSpec, Refusal> {
    let (id, specs) = (path_id(call, TITLE)?, call.service.qos_specs().await?.row);
    specs
        .into_iter()
        .find(|spec| spec.id == id)
        .ok_or_else(|| not_found(TITLE, id))
}

async fn edit(call: &Call, edit: impl Fn(&mut QosSpec) -> Result<(), Refusal>) -> Reply {
    // A credential that is limited to `GET /v3/**` is meant to change nothing.
    let rules = call.caller()?.access_rules.as_ref().filter(|_| call.method.is_safe());
    if rules.is_some_and(|rules| rules.iter().all(|rule| !rule.path.contains("associate"))) {
        return Err(Refusal::Forbidden(
            "This request changes a QoS spec, so an access rule must name its path.".into(),
        ));
    }
    let id = path_id(call, TITLE)?;
    let edit = |specs: &mut Vec<QosSpec>| {
        let spec = specs.iter_mut().find(|spec| spec.id == id);
        edit(spec.ok_or_else(|| not_found(TITLE, id))?)
    };
    call.service.edit_qos_specs(edit).await?;
    accepted()
}

/// The name, the consumer and the keys are all in one object.
fn given(call: &Call) -> Result<Metadata, Refusal> {
    let mut given = inner(&call.body, "qos_specs")?.clone();
    for value in given.values_mut().filter(|value| value.is_number()) {
        *value = Value::String(value.to_string());
    }
    fields::metadata("qos_specs", &Value::Object(given))
}

fn apply(spec: &mut QosSpec, mut given: Metadata) -> Result<(), Refusal> {
    if let Some(name) = given.remove("name") {
        spec.name = name.trim().to_owned();
    }
    if spec.name.is_empty() {
        return Err(Refusal::invalid("name", "it must not be empty"));
    }
    if let Some(consumer) = given.remove("consumer") {
        if !["front-end", "back-end", "both"].contains(&consumer.as_str()) {
            return Err(Refusal::invalid("consumer", "it must be front-end, back-end or both"));
        }
        spec.consumer = consumer;
    }
    spec.keys.extend(given);
    Ok(())
}

pub(super) async fn list(call: &Call) -> Reply {
    let specs = call.service.qos_specs().await?.row;
    types::list_documents(call, &LISTING, specs.iter().map(document).collect())
}

pub(super) async fn show(call: &Call) -> Reply {
    respond(call, &named(call).await?)
}

pub(super) async fn create(call: &Call) -> Reply {
    let mut spec = QosSpec {
        id: call.service.ledger.new_id(),
        consumer: "back-end".into(),
        ..QosSpec::default()
    };
    apply(&mut spec, given(call)?)?;
    let add = |specs: &mut Vec<QosSpec>| {
        specs.push(spec.clone());
        Ok(())
    };
    call.service.edit_qos_specs(add).await?;
    respond(call, &spec)
}

pub(super) async fn update(call: &Call) -> Reply {
    let given = given(call)?;
    edit(call, |spec| apply(spec, given.clone())).await?;
    Ok(Answer::ok(json!({ "qos_specs": given })))
}

pub(super) async fn delete_keys(call: &Call) -> Reply {
    let keys: Option<Vec<String>> = serde_json::from_value(call.body["keys"].clone())
        .map_err(|_| Refusal::invalid("keys", "it must be a list of strings"))?;
    let remove = |spec: &mut QosSpec| {
        for key in keys.iter().flatten() {
            spec.keys.remove(key).ok_or_else(|| not_found("QoS key", key))?;
        }
        Ok(())
    };
    edit(call, remove).await
}

pub(super) async fn delete(call: &Call) -> Reply {
    let (deleted, force) = (named(call).await?, flag(call, "force")?);
    call.deleting(&deleted.name);
    let remove = |specs: &mut Vec<QosSpec>| {
        if !force && specs.iter().any(|spec| spec.id == deleted.id && !spec.types.is_empty()) {
            return Err(Refusal::BadRequest(
                "The QoS spec is in use. Disassociate its volume types first, or use force.".into(),
            ));
        }
        specs.retain(|spec| spec.id != deleted.id);
        Ok(())
    };
    call.service.edit_qos_specs(remove).await?;
    accepted()
}

pub(super) async fn associations(call: &Call) -> Reply {
    let (spec, types) = (named(call).await?, call.service.types().await?.row);
    let found = types.iter().filter(|kind| spec.types.contains(&kind.id));
    let found = found.map(|kind| json!({ "association_type": "volume_type", "id": kind.id, "name": kind.name }));
    Ok(Answer::ok(json!({ "qos_associations": Vec::from_iter(found) })))
}

async fn requested_type(call: &Call) -> Result<Uuid, Refusal> {
    let name = call
        .filter("vol_type_id")
        .ok_or_else(|| Refusal::required("vol_type_id"))?;
    let types = call.service.types().await?.row;
    let found = types.iter().find(|kind| kind.is_named(name));
    found.map(|kind| kind.id).ok_or_else(|| not_found("Volume type", name))
}

pub(super) async fn associate(call: &Call) -> Reply {
    let id = requested_type(call).await?;
    let add = |spec: &mut QosSpec| {
        spec.types.insert(id);
        Ok(())
    };
    edit(call, add).await
}

pub(super) async fn disassociate(call: &Call) -> Reply {
    let id = requested_type(call).await?;
    let remove = |spec: &mut QosSpec| {
        spec.types.remove(&id);
        Ok(())
    };
    edit(call, remove).await
}

pub(super) async fn disassociate_all(call: &Call) -> Reply {
    let clear = |spec: &mut QosSpec| {
        spec.types.clear();
        Ok(())
    };
    edit(call, clear).await
}
