//! Metadata definitions: namespaces and schemas. [`inside`] handles the contents of namespaces.

pub(super) mod inside;

use std::collections::BTreeMap;
use std::sync::Arc;

use identity::policy::Target;
use openstack::form::moment_seconds;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::Call;
use super::list::{PAGE, PAGE_MAX, first, turn};
use crate::metadefs::kinds::{Kind, NAMESPACE, RESOURCE_TYPE};
use crate::metadefs::namespace::Namespace;
use crate::metadefs::order::Order;
use crate::metadefs::schema;

pub(super) async fn schema(call: Arc<Call>) -> Result<Answer, Refusal> {
    let form = call.parameter("form");
    let schema = schema::named(form);
    schema
        .map(Answer::ok)
        .ok_or_else(|| Refusal::NotFound(format!("There is no schema '{form}'.")))
}

pub(super) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let page = call.page(PAGE, PAGE_MAX)?;
    let order = order(&call, &NAMESPACE)?;
    let tests = tests(&call)?;
    let seen = all_seen(&call).await?.into_iter();
    let found: BTreeMap<String, Namespace> = seen
        .filter(|namespace| tests.iter().all(|test| test.passes(namespace)))
        .map(|namespace| (namespace.name.clone(), namespace))
        .collect();
    let entries = found
        .iter()
        .map(|(name, namespace)| (name.as_str(), namespace.about.created_ms));
    let (names, more) = order.page(&NAMESPACE, entries.collect(), &page)?;
    let shown: Vec<Value> = names.iter().map(|name| found[*name].shown()).collect();
    let mut body =
        json!({ "namespaces": shown, "first": first(&call.path), "schema": "/v2/schemas/metadefs/namespaces" });
    if let Some(last) = names.last().filter(|_| more) {
        body["next"] = json!(call.next(last));
    }
    Ok(Answer::ok(body))
}

/// The order that a query asks for.
fn order(call: &Call, kind: &Kind) -> Result<Order, Refusal> {
    Order::asked(kind, call.filter("sort_key"), call.filter("sort_dir"))
}

/// What namespaces in a list have in common.
enum Test {
    Visibility(String),
    /// One of these resource types is in them.
    ResourceTypes(Vec<String>),
}

impl Test {
    fn passes(&self, namespace: &Namespace) -> bool {
        match self {
            Self::Visibility(wanted) => namespace.visibility() == wanted,
            Self::ResourceTypes(wanted) => namespace.several(&RESOURCE_TYPE).any(|(name, _)| wanted.contains(name)),
        }
    }
}

fn tests(call: &Call) -> Result<Vec<Test>, Refusal> {
    let mut tests = Vec::new();
    for (name, value) in &call.query {
        match name.as_str() {
            // Read elsewhere.
            "limit" | "marker" | "sort_key" | "sort_dir" => {}
            "visibility" if matches!(value.as_str(), "public" | "private") => {
                tests.push(Test::Visibility(value.clone()))
            }
            "visibility" => return Err(Refusal::invalid(name, "it is not one of public, private")),
            "resource_types" => {
                let wanted = value.split(',').map(|name| name.trim().to_owned());
                tests.push(Test::ResourceTypes(wanted.collect()));
            }
            _ => {
                return Err(Refusal::BadRequest(format!(
                    "Namespaces cannot be filtered by '{name}', only by visibility and resource_types."
                )));
            }
        }
    }
    Ok(tests)
}

/// The resource types of all namespaces that the caller sees.
pub(super) async fn resource_types(call: Arc<Call>) -> Result<Answer, Refusal> {
    let namespaces = all_seen(&call).await?;
    let mut first_ms: BTreeMap<&str, u64> = BTreeMap::new();
    for (name, association) in namespaces
        .iter()
        .flat_map(|namespace| namespace.several(&RESOURCE_TYPE))
    {
        let since = first_ms.entry(name).or_insert(association.created_ms);
        *since = association.created_ms.min(*since);
    }
    let shown = first_ms.into_iter().map(|(name, since_ms)| {
        let since = moment_seconds(since_ms);
        json!({ "name": name, "created_at": since, "updated_at": since })
    });
    Ok(Answer::ok(json!({ "resource_types": shown.collect::<Vec<_>>() })))
}

/// All namespaces that the caller sees.
async fn all_seen(call: &Call) -> Result<Vec<Namespace>, Refusal> {
    if !call.may(&Target::default()) {
        call.allow(&Target::project(&call.project()?.id))?;
    }
    let _turn = turn(call).await?;
    let mut namespaces = call.service.namespaces().await?;
    namespaces.retain(|namespace| is_seen(call, namespace));
    Ok(namespaces)
}

/// Whether the caller may know of a namespace: a public one counts as their own.
fn is_seen(call: &Call, namespace: &Namespace) -> bool {
    let own = call.caller.as_deref().and_then(|caller| caller.project());
    call.may(&match own {
        Some(own) if namespace.visibility() == "public" => Target::project(&own.id),
        _ => Target::project(namespace.owner()),
    })
}

/// The namespace that a request is about, if its caller may see it.
async fn seen(call: &Call) -> Result<Namespace, Refusal> {
    let name = call.parameter("namespace");
    let found = call.service.namespace(name).await?;
    let found = found.filter(|namespace| is_seen(call, namespace));
    found.ok_or_else(|| NAMESPACE.missing(name))
}

pub(super) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    Kind::check_writable(&call.body)?;
    let own = call.caller()?.project().map_or("", |project| &project.id);
    let namespace = Namespace::created(&call.body, own, call.service.clock.now_ms())?;
    call.service.add_namespace(&namespace).await?;
    let location = format!("{}{}", call.base, namespace.path());
    Ok(Answer::created(namespace.shown()).with("location", location))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let namespace = seen(&call).await?;
    let namespace = match call.filter("resource_type") {
        Some(resource_type) => namespace.prefixed(resource_type),
        None => namespace,
    };
    Ok(Answer::ok(namespace.shown()))
}

pub(super) async fn update(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    Kind::check_writable(&call.body)?;
    let (name, now_ms) = (call.parameter("namespace"), call.service.clock.now_ms());
    let change = |namespace: &mut Namespace| namespace.retell(&call.body, now_ms);
    let (namespace, ()) = call.service.change_namespace(name, change).await?;
    Ok(Answer::ok(namespace.shortened().shown()))
}

pub(super) async fn remove(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let name = call.parameter("namespace");
    call.service
        .remove_namespace(name, Namespace::check_unprotected)
        .await?;
    Ok(Answer::nothing())
}
