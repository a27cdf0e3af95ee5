//! Creates, shows, updates and deletes resources of any kind.

use std::sync::Arc;

use openstack::{Answer, Target};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{Api, Call, caller, named, plural, select};
use crate::draft::Draft;
use crate::errors::{Result, invalid, not_found};
use crate::resources::{Caller, Fields, Operations};
use crate::rows::{Port, Router};
use crate::state::State;

/// The resources of one request. All other changes wait while it is evaluated.
const BULK_MAX: usize = 500;

pub(crate) fn item<T: Operations>(call: &Call<impl Api>, state: &State) -> Result<T> {
    T::of(named(call, state, T::KIND)?)
        .cloned()
        .ok_or_else(|| not_found(T::KIND, call.parameter("id")))
}

fn document<T: Operations>(call: &Call<impl Api>, state: &State, id: Uuid) -> Result<Value> {
    let caller = caller(call)?;
    Ok(select(call, caller.get::<T>(state, id)?.show(state, caller)))
}

pub(crate) async fn show<T: Operations>(call: Arc<Call<impl Api>>) -> Result<Answer> {
    let state = call.service.networking().current().await?;
    let id = named(&call, &state, T::KIND)?.base().id;
    Ok(Answer::ok(json!({ T::KIND.name(): document::<T>(&call, &state, id)? })))
}

/// The project that a new resource is for.
fn project(call: &Call<impl Api>, fields: &mut Fields) -> Result<String> {
    let project = match (
        fields.optional::<String>("project_id")?,
        fields.optional::<String>("tenant_id")?,
    ) {
        (Some(one), Some(other)) if one != other => return Err(invalid("tenant_id", "it differs from project_id")),
        (Some(project), _) | (_, Some(project)) => project,
        (None, None) => return Ok(call.project()?.id.clone()),
    };
    call.allow(&Target::project(&project))?;
    Some(project)
        .filter(|id| openstack::form::is_id(id))
        .ok_or_else(|| invalid("project_id", "it is not a project's id"))
}

pub(crate) fn create_one<T: Operations>(call: &Call<impl Api>, draft: &mut Draft, body: &Value) -> Result<Uuid> {
    let mut fields = Fields::of(T::KIND.name(), body)?;
    let mut base = draft.base(&project(call, &mut fields)?, "");
    base.set::<T>(&mut fields)?;
    let id = base.id;
    T::create(draft, caller(call)?, base, &mut fields)?;
    fields.finish()?;
    Ok(id)
}

pub(crate) async fn create<T: Operations>(call: Arc<Call<impl Api>>) -> Result<Answer> {
    caller(&call)?;
    let (name, plural) = (T::KIND.name(), plural(T::KIND));
    let create = |draft: &mut Draft, body: &Value| {
        let id = create_one::<T>(&call, draft, body)?;
        document::<T>(&call, draft, id)
    };
    let Some(bulk) = call.body.get(&plural).filter(|_| !T::KIND.is_octavias()) else {
        let created = call
            .service
            .networking()
            .change(|draft| create(draft, &call.body[name]))
            .await?;
        return Ok(Answer::created(json!({ name: created })));
    };
    let bulk = bulk.as_array().filter(|bulk| (1..=BULK_MAX).contains(&bulk.len()));
    let bulk = bulk.ok_or_else(|| invalid(&plural, format!("it must be a list of 1 to {BULK_MAX} objects")))?;
    let create_all = |draft: &mut Draft| {
        bulk.iter()
            .map(|body| create(draft, body.get(name).unwrap_or(body)))
            .collect()
    };
    let created: Vec<Value> = call.service.networking().change(create_all).await?;
    Ok(Answer::created(json!({ plural: created })))
}

pub(crate) async fn update<T: Operations>(call: Arc<Call<impl Api>>) -> Result<Answer> {
    let (caller, name) = (caller(&call)?, T::KIND.name());
    let update = |draft: &mut Draft| {
        let mut item = item::<T>(&call, draft)?;
        let (id, mut fields) = (item.base().id, Fields::of(name, &call.body[name])?);
        fields.clear_if_empty(T::CLEARED_BY_EMPTY_UPDATE);
        item.base_mut().set::<T>(&mut fields)?;
        item.update(draft, caller, &mut fields)?;
        fields.finish()?;
        document::<T>(&call, draft, id)
    };
    let updated = call.service.networking().change(update).await?;
    Ok(Answer::ok(json!({ name: updated })))
}

pub(crate) async fn delete<T: Operations>(call: Arc<Call<impl Api>>) -> Result<Answer> {
    let caller = caller(&call)?;
    let delete = |draft: &mut Draft| {
        let item = item::<T>(&call, draft)?;
        call.deleting(&item.base().name);
        item.delete(draft, caller)
    };
    call.service.networking().change(delete).await?;
    Ok(Answer::nothing())
}

pub(super) async fn add_interface(call: Arc<Call>) -> Result<Answer> {
    change_interface(&call, Router::add_interface).await
}

pub(super) async fn remove_interface(call: Arc<Call>) -> Result<Answer> {
    change_interface(&call, Router::remove_interface).await
}

async fn change_interface(
    call: &Call,
    change: fn(&Router, &mut Draft, Caller<'_>, &mut Fields) -> Result<Port>,
) -> Result<Answer> {
    let caller = caller(call)?;
    let change = |draft: &mut Draft| {
        let router = item::<Router>(call, draft)?;
        let mut fields = Fields::of("the request body", &call.body)?;
        let port = change(&router, draft, caller, &mut fields)?;
        fields.finish()?;
        let subnets: Vec<_> = port.fixed_ips.iter().map(|ip| ip.subnet_id).collect();
        Ok(json!({
            "id": router.base.id,
            "project_id": port.base.project,
            "tenant_id": port.base.project,
            "port_id": port.base.id,
            "network_id": port.network,
            "subnet_id": subnets.first(),
            "subnet_ids": subnets,
        }))
    };
    call.service.change(change).await.map(Answer::ok)
}

pub(super) async fn change_routes<const ADDS: bool>(call: Arc<Call>) -> Result<Answer> {
    caller(&call)?;
    let change = |draft: &mut Draft| {
        let router = item::<Router>(&call, draft)?;
        let (id, mut fields) = (router.base.id, Fields::of("router", &call.body["router"])?);
        router.change_routes(draft, &mut fields, ADDS)?;
        fields.finish()?;
        document::<Router>(&call, draft, id)
    };
    Ok(Answer::ok(json!({ "router": call.service.change(change).await? })))
}
