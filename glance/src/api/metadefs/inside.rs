//! The contents of a namespace. Objects, properties, tags and resource type associations share the same handlers.

use std::sync::Arc;

use identity::policy::Target;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::{Call, order, seen};
use crate::metadefs::kinds::{Kind, TAG};
use crate::metadefs::namespace::Namespace;

/// What asks for new tags beside those there are, instead of in their place.
const APPEND: &str = "x-openstack-append";

/// The kind that the path names.
fn kind(call: &Call) -> Result<&'static Kind, Refusal> {
    let kind = Kind::inside(call.parameter("kind"));
    kind.ok_or_else(|| Refusal::NotFound(format!("Could not find resource: {}.", call.path)))
}

pub(in crate::api) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (kind, namespace) = (kind(&call)?, seen(&call).await?);
    // All of them unless asked otherwise: clients do not ask for a second page, and a namespace is small.
    let page = call.page(usize::MAX, usize::MAX)?;
    let entries = namespace.several(kind);
    let entries = entries.map(|(name, definition)| (name.as_str(), definition.created_ms));
    let (names, more) = order(&call, kind)?.page(kind, entries.collect(), &page)?;
    let mut body = json!({ "schema": format!("/v2/schemas/metadefs/{}", kind.many) });
    if let Some(last) = names.last().filter(|_| more) {
        body["next"] = json!(call.next(last));
    }
    body[kind.listed] = namespace.listed_of(kind, names.into_iter());
    Ok(Answer::ok(body))
}

pub(in crate::api) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (kind, namespace) = (kind(&call)?, seen(&call).await?);
    let asked = call.parameter("name");
    let prefix = call.filter("resource_type").map_or("", |known| namespace.prefix(known));
    let name = asked.strip_prefix(prefix).ok_or_else(|| kind.missing(asked))?;
    one(&namespace, kind, name).map(Answer::ok)
}

fn one(namespace: &Namespace, kind: &Kind, name: &str) -> Result<Value, Refusal> {
    let shown = namespace.shown_inside(kind, name);
    shown.map(Value::Object).ok_or_else(|| kind.missing(name))
}

pub(in crate::api) async fn add(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let kind = kind(&call)?;
    if kind.one == TAG.one {
        return add_tags(&call).await;
    }
    Kind::check_writable(&call.body)?;
    add_one(&call, kind, &call.body).await
}

/// Clients name a new tag in the path.
pub(in crate::api) async fn add_named(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let kind = kind(&call)?;
    if kind.one != TAG.one {
        return Err(Refusal::MethodNotAllowed);
    }
    add_one(&call, kind, &json!({ "name": call.parameter("name") })).await
}

async fn add_one(call: &Call, kind: &'static Kind, given: &Value) -> Result<Answer, Refusal> {
    let (name, said) = kind.read(given)?;
    let now_ms = call.service.clock.now_ms();
    let add = |namespace: &mut Namespace| namespace.add(kind, &name, said.clone(), now_ms);
    let (namespace, ()) = call.service.change_namespace(call.parameter("namespace"), add).await?;
    one(&namespace, kind, &name).map(Answer::created)
}

/// Several tags, in the place of those there are unless a header says otherwise.
async fn add_tags(call: &Call) -> Result<Answer, Refusal> {
    let given = call.body.get(TAG.listed).unwrap_or(&Value::Null);
    let tags = TAG.read_several(given)?;
    let append = call
        .header(APPEND)
        .is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let now_ms = call.service.clock.now_ms();
    let add = |namespace: &mut Namespace| {
        if !append && namespace.several(&TAG).next().is_some() {
            namespace.check_unprotected()?;
            namespace.clear(&TAG);
        }
        let mut tags = tags.iter();
        tags.try_for_each(|(name, said)| namespace.add(&TAG, name, said.clone(), now_ms))
    };
    let (namespace, ()) = call.service.change_namespace(call.parameter("namespace"), add).await?;
    let added = tags.keys().map(String::as_str);
    Ok(Answer::created(json!({ TAG.listed: namespace.listed_of(&TAG, added) })))
}

pub(in crate::api) async fn update(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let (kind, name, now_ms) = (kind(&call)?, call.parameter("name"), call.service.clock.now_ms());
    Kind::check_writable(&call.body)?;
    let change = |namespace: &mut Namespace| namespace.retell_inside(kind, name, &call.body, now_ms);
    let (namespace, name) = call
        .service
        .change_namespace(call.parameter("namespace"), change)
        .await?;
    one(&namespace, kind, &name).map(Answer::ok)
}

pub(in crate::api) async fn remove(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let (kind, name) = (kind(&call)?, call.parameter("name"));
    let remove = |namespace: &mut Namespace| namespace.remove(kind, name);
    call.service
        .change_namespace(call.parameter("namespace"), remove)
        .await?;
    Ok(Answer::nothing())
}

pub(in crate::api) async fn clear(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let kind = kind(&call)?;
    let clear = |namespace: &mut Namespace| {
        namespace.check_unprotected()?;
        namespace.clear(kind);
        Ok(())
    };
    call.service
        .change_namespace(call.parameter("namespace"), clear)
        .await?;
    Ok(Answer::nothing())
}
