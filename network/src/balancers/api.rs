//! The endpoints of the Load Balancer API. Most share their handlers with the Network API.

use std::sync::Arc;

use axum::response::Response;
use compute_protocol::balancer::Statistics;
use http::StatusCode;
use openstack::{Action, Answer, Asked, Refusal, Route, Service, Takes};
use serde_json::{Value, json};

use super::resource::PROVIDERS;
use super::rows::{Balancer, Listener, Member, MemberPool, Monitor};
use super::{MEMBERS_MAX, quotas};
use crate::api::items::{self, item};
use crate::api::{Api, caller, list};
use crate::draft::Draft;
use crate::errors::{Result, invalid};
use crate::resources::{Fields, Operations};
use crate::rows::{Key, Kind, Port};
use crate::service::Networking;

pub(super) type Call = openstack::Call<Balancing>;

/// The version that added `allowed_cidrs`.
const LAST_VERSION: u8 = 12;

/// The load balancer service.
pub struct Balancing(pub(super) Arc<Networking>);

impl Balancing {
    /// It keeps its records with the network service's.
    pub fn new(networking: Arc<Networking>) -> Self {
        Self(networking)
    }
}

impl Api for Balancing {
    fn networking(&self) -> &Networking {
        &self.0
    }
}

impl Service for Balancing {
    const NAME: &'static str = "load-balancer";
    const DOCUMENT_BYTES_MAX: usize = Networking::DOCUMENT_BYTES_MAX;

    #[inline(never)] // Otherwise each calling crate compiles all handlers again.
    fn routes() -> &'static [Route<Self>] {
        BALANCER_ROUTES
    }

    fn refuse(&self, refusal: &Refusal, _: &Asked) -> Response {
        let code = if refusal.status().is_client_error() {
            "Client"
        } else {
            "Server"
        };
        openstack::document(
            refusal.status(),
            &json!({ "faultcode": code, "faultstring": refusal.to_string(), "debuginfo": null }),
        )
    }
}

/// Clients use both prefixes.
macro_rules! routes {
    (@one $method:ident $path:expr, $action:ident $handler:path) => {
        Route {
            method: stringify!($method),
            path: $path,
            action: Action::$action,
            takes: Takes::Document,
            handler: |call| Box::pin($handler(call)),
        }
    };
    ($($method:ident $path:literal $action:ident => $handler:path,)+) => {
        &[
            routes!(@one GET "/", NetworkOpen versions),
            $(routes!(@one $method concat!("/v2/lbaas/", $path), $action $handler),)+
            $(routes!(@one $method concat!("/v2.0/lbaas/", $path), $action $handler),)+
        ]
    };
}

/// All endpoints of the load balancer service.
pub const BALANCER_ROUTES: &[Route<Balancing>] = routes! {
    GET "loadbalancers" NetworkRead => list::list::<Balancer>,
    POST "loadbalancers" NetworkWrite => create,
    GET "loadbalancers/{id}" NetworkRead => items::show::<Balancer>,
    PUT "loadbalancers/{id}" NetworkWrite => items::update::<Balancer>,
    DELETE "loadbalancers/{id}" NetworkWrite => delete,
    GET "listeners" NetworkRead => list::list::<Listener>,
    POST "listeners" NetworkWrite => items::create::<Listener>,
    GET "listeners/{id}" NetworkRead => items::show::<Listener>,
    PUT "listeners/{id}" NetworkWrite => items::update::<Listener>,
    DELETE "listeners/{id}" NetworkWrite => items::delete::<Listener>,
    GET "pools" NetworkRead => list::list::<MemberPool>,
    POST "pools" NetworkWrite => items::create::<MemberPool>,
    GET "pools/{pool_id}" NetworkRead => items::show::<MemberPool>,
    PUT "pools/{pool_id}" NetworkWrite => items::update::<MemberPool>,
    DELETE "pools/{pool_id}" NetworkWrite => items::delete::<MemberPool>,
    GET "pools/{pool_id}/members" NetworkRead => list_members,
    POST "pools/{pool_id}/members" NetworkWrite => create_member,
    GET "pools/{pool_id}/members/{id}" NetworkRead => items::show::<Member>,
    PUT "pools/{pool_id}/members/{id}" NetworkWrite => items::update::<Member>,
    DELETE "pools/{pool_id}/members/{id}" NetworkWrite => items::delete::<Member>,
    GET "healthmonitors" NetworkRead => list::list::<Monitor>,
    POST "healthmonitors" NetworkWrite => items::create::<Monitor>,
    GET "healthmonitors/{id}" NetworkRead => items::show::<Monitor>,
    PUT "healthmonitors/{id}" NetworkWrite => items::update::<Monitor>,
    DELETE "healthmonitors/{id}" NetworkWrite => items::delete::<Monitor>,
    PUT "pools/{pool_id}/members" NetworkWrite => set_members,
    GET "loadbalancers/{id}/status" NetworkRead => status,
    GET "loadbalancers/{id}/statuses" NetworkRead => status,
    GET "loadbalancers/{id}/stats" NetworkRead => statistics::<Balancer>,
    GET "listeners/{id}/stats" NetworkRead => statistics::<Listener>,
    PUT "loadbalancers/{id}/failover" NetworkAdminister => fail_over,
    GET "providers" NetworkDiscover => providers,
    GET "flavors" NetworkDiscover => none,
    GET "availabilityzones" NetworkDiscover => none,
    GET "l7policies" NetworkDiscover => none,
    POST "l7policies" NetworkDiscover => refuse_l7,
    GET "quotas" NetworkAdminister => quotas::list,
    GET "quotas/defaults" NetworkDiscover => quotas::defaults,
    GET "quotas/{project_id}" NetworkRead => quotas::show,
    PUT "quotas/{project_id}" NetworkAdminister => quotas::update,
    DELETE "quotas/{project_id}" NetworkAdminister => quotas::reset,
};

async fn versions(call: Arc<Call>) -> Result<Answer> {
    let version = |minor| {
        json!({
            "id": format!("v2.{minor}"),
            "status": if minor == LAST_VERSION { "CURRENT" } else { "SUPPORTED" },
            "links": [{ "rel": "self", "href": format!("{}/v2", call.base) }],
        })
    };
    Ok(Answer::ok(
        json!({ "versions": Value::from_iter((0..=LAST_VERSION).map(version)) }),
    ))
}

async fn providers(_: Arc<Call>) -> Result<Answer> {
    let providers = PROVIDERS.map(|name| json!({ "name": name, "description": "HAProxy on a VM host" }));
    Ok(Answer::ok(json!({ "providers": providers })))
}

async fn none(call: Arc<Call>) -> Result<Answer> {
    let name = call.path.split(['/', '?']).nth(3).unwrap_or_default();
    Ok(Answer::ok(
        json!({ name.replace("availabilityzones", "availability_zones"): [] }),
    ))
}

async fn refuse_l7(_: Arc<Call>) -> Result<Answer> {
    Err(Refusal::NotImplemented(
        "L7 policies are not supported. Route requests in a proxy behind the load balancer.".into(),
    ))
}

async fn create(call: Arc<Call>) -> Result<Answer> {
    let caller = caller(&call)?;
    let create = |draft: &mut Draft| {
        let id = items::create_one::<Balancer>(&call, draft, &call.body["loadbalancer"])?;
        super::check_size(draft, id)?;
        Ok(caller.get::<Balancer>(draft, id)?.tree(draft, caller, "healthmonitor"))
    };
    Ok(Answer::created(
        json!({ "loadbalancer": call.service.0.change(create).await? }),
    ))
}

async fn delete(call: Arc<Call>) -> Result<Answer> {
    let caller = caller(&call)?;
    let delete = |draft: &mut Draft| {
        let balancer = item::<Balancer>(&call, draft)?;
        call.deleting(&balancer.base.name);
        if balancer.has_parts(draft) && !call.flag("cascade") {
            return Err(invalid(
                "cascade",
                "the load balancer has listeners or pools; delete them first, or use cascade",
            ));
        }
        balancer.delete(draft, caller)
    };
    call.service.0.change(delete).await.map(|()| Answer::nothing())
}

async fn fail_over(call: Arc<Call>) -> Result<Answer> {
    caller(&call)?;
    let release = |draft: &mut Draft| item::<Balancer>(&call, draft).map(|balancer| draft.release(balancer.port));
    call.service
        .0
        .change(release)
        .await
        .map(|()| Answer::empty(StatusCode::ACCEPTED))
}

async fn list_members(call: Arc<Call>) -> Result<Answer> {
    let pool = item::<MemberPool>(&call, &call.service.0.current().await?)?;
    list::list_parts::<Member>(call, Some(pool.base.id)).await
}

async fn create_member(call: Arc<Call>) -> Result<Answer> {
    let caller = caller(&call)?;
    let create = |draft: &mut Draft| {
        let pool = item::<MemberPool>(&call, draft)?.base.id;
        let id = draft.create_part::<Member>(caller, "pool_id", pool, call.body["member"].clone())?;
        Ok(caller.get::<Member>(draft, id)?.show(draft, caller))
    };
    Ok(Answer::created(
        json!({ "member": call.service.0.change(create).await? }),
    ))
}

async fn set_members(call: Arc<Call>) -> Result<Answer> {
    let caller = caller(&call)?;
    let set = |draft: &mut Draft| {
        let pool = item::<MemberPool>(&call, draft)?;
        let members = Fields::of("the request body", &call.body)?.list("members", MEMBERS_MAX)?;
        pool.set_members(
            draft,
            caller,
            members.ok_or_else(|| invalid("members", "it is required"))?,
            call.flag("additive_only"),
        )
    };
    call.service
        .0
        .change(set)
        .await
        .map(|()| Answer::empty(StatusCode::ACCEPTED))
}

fn only_statuses(tree: &mut Value) {
    const KEPT: &str = "id name provisioning_status operating_status listeners pools members health_monitor type address protocol_port";
    match tree {
        Value::Array(parts) => parts.iter_mut().for_each(only_statuses),
        Value::Object(fields) => {
            let is_reference = |value: &Value| value[0].as_object().is_some_and(|part| part.len() == 1);
            fields.retain(|name, value| KEPT.split(' ').any(|kept| kept == name) && !is_reference(value));
            fields.values_mut().for_each(only_statuses);
        }
        _ => {}
    }
}

async fn status(call: Arc<Call>) -> Result<Answer> {
    let state = call.service.0.current().await?;
    let mut tree = item::<Balancer>(&call, &state)?.tree(&state, caller(&call)?, "health_monitor");
    tree.as_object_mut().map(|tree| tree.remove("pools"));
    only_statuses(&mut tree);
    Ok(Answer::ok(json!({ "statuses": { "loadbalancer": tree } })))
}

async fn statistics<T: Operations>(call: Arc<Call>) -> Result<Answer> {
    let state = call.service.0.current().await?;
    let id = item::<T>(&call, &state)?.base().id;
    let balancer = state.get::<Balancer>(state.get::<Listener>(id).map_or(id, |listener| listener.balancer));
    let host = balancer.and_then(|balancer| state.get::<Port>(balancer.port)?.current_host());
    let all = call.service.0.statistics.borrow();
    let listeners = state.ids(Key::Uses(id), Kind::Listener).chain([id]);
    let sum = listeners
        .filter_map(|id| all.get(host?)?.get(&id).copied())
        .fold(Statistics::default(), Statistics::plus);
    Ok(Answer::ok(json!({ "stats": sum })))
}
