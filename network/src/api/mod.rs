//! The Network API v2.0: its endpoints, errors and authorization.

mod discover;
pub(crate) mod items;
pub(crate) mod list;
pub(crate) mod quotas;
mod tags;

use axum::response::Response;
use identity::policy::allowed;
use openstack::{Action, Asked, Refusal, Route, Service, Target};
use serde_json::{Value, json};

use crate::errors::{Result, not_found};
use crate::resources::Caller;
use crate::rows::{FloatingIp, Group, Kind, Network, Port, Router, Row, Rule, Subnet};
use crate::service::Networking;
use crate::state::State;

type Call<S = Networking> = openstack::Call<S>;

/// A service whose resources are in the network state.
pub(crate) trait Api: Service {
    fn networking(&self) -> &Networking;
}

impl Api for Networking {
    fn networking(&self) -> &Networking {
        self
    }
}

impl Service for Networking {
    const NAME: &'static str = "network";
    const DOCUMENT_BYTES_MAX: usize = 512 * 1024;

    #[inline(never)] // Otherwise each calling crate compiles all handlers again.
    fn routes() -> &'static [Route<Self>] {
        ROUTES
    }

    fn refuse(&self, refusal: &Refusal, _: &Asked) -> Response {
        let name = match refusal {
            Refusal::Typed(name, _) => name.clone(),
            Refusal::Forbidden(_) => "PolicyNotAuthorized".to_owned(),
            other => format!("HTTP{}", other.title().replace(' ', "")),
        };
        let error = json!({ "type": name, "message": refusal.to_string(), "detail": "" });
        openstack::document(refusal.status(), &json!({ "NeutronError": error }))
    }
}

openstack::routes! {
    /// All endpoints of the network service.
    pub const ROUTES: Networking;
    GET "/" NetworkOpen => discover::versions,
    GET "/v2.0" NetworkDiscover => discover::resources,
    GET "/v2.0/" NetworkDiscover => discover::resources,
    GET "/v2.0/extensions" NetworkDiscover => discover::extensions,
    GET "/v2.0/extensions/{alias}" NetworkDiscover => discover::extension,
    GET "/v2.0/service-providers" NetworkDiscover => discover::service_providers,
    GET "/v2.0/subnetpools" NetworkDiscover => discover::subnet_pools,
    POST "/v2.0/subnetpools" NetworkDiscover => discover::refuse_subnet_pool,
    GET "/v2.0/agents" NetworkDiscover => discover::agents,

    GET "/v2.0/quotas" NetworkAdminister => quotas::list,
    GET "/v2.0/quotas/{project_id}" NetworkRead => quotas::show,
    PUT "/v2.0/quotas/{project_id}" NetworkAdminister => quotas::update,
    DELETE "/v2.0/quotas/{project_id}" NetworkAdminister => quotas::reset,
    GET "/v2.0/quotas/{project_id}/default" NetworkRead => quotas::defaults,
    GET "/v2.0/quotas/{project_id}/details" NetworkRead => quotas::details,
    GET "/v2.0/quotas/{project_id}/details.json" NetworkRead => quotas::details,

    GET "/v2.0/networks" NetworkRead => list::list::<Network>,
    POST "/v2.0/networks" NetworkWrite => items::create::<Network>,
    GET "/v2.0/networks/{id}" NetworkRead => items::show::<Network>,
    PUT "/v2.0/networks/{id}" NetworkWrite => items::update::<Network>,
    DELETE "/v2.0/networks/{id}" NetworkWrite => items::delete::<Network>,

    GET "/v2.0/subnets" NetworkRead => list::list::<Subnet>,
    POST "/v2.0/subnets" NetworkWrite => items::create::<Subnet>,
    GET "/v2.0/subnets/{id}" NetworkRead => items::show::<Subnet>,
    PUT "/v2.0/subnets/{id}" NetworkWrite => items::update::<Subnet>,
    DELETE "/v2.0/subnets/{id}" NetworkWrite => items::delete::<Subnet>,

    GET "/v2.0/ports" NetworkRead => list::list::<Port>,
    POST "/v2.0/ports" NetworkWrite => items::create::<Port>,
    GET "/v2.0/ports/{id}" NetworkRead => items::show::<Port>,
    PUT "/v2.0/ports/{id}" NetworkWrite => items::update::<Port>,
    DELETE "/v2.0/ports/{id}" NetworkWrite => items::delete::<Port>,

    GET "/v2.0/routers" NetworkRead => list::list::<Router>,
    POST "/v2.0/routers" NetworkWrite => items::create::<Router>,
    GET "/v2.0/routers/{id}" NetworkRead => items::show::<Router>,
    PUT "/v2.0/routers/{id}" NetworkWrite => items::update::<Router>,
    DELETE "/v2.0/routers/{id}" NetworkWrite => items::delete::<Router>,
    PUT "/v2.0/routers/{id}/add_router_interface" NetworkWrite => items::add_interface,
    PUT "/v2.0/routers/{id}/remove_router_interface" NetworkWrite => items::remove_interface,
    PUT "/v2.0/routers/{id}/add_extraroutes" NetworkWrite => items::change_routes::<true>,
    PUT "/v2.0/routers/{id}/remove_extraroutes" NetworkWrite => items::change_routes::<false>,

    GET "/v2.0/floatingips" NetworkRead => list::list::<FloatingIp>,
    POST "/v2.0/floatingips" NetworkWrite => items::create::<FloatingIp>,
    GET "/v2.0/floatingips/{id}" NetworkRead => items::show::<FloatingIp>,
    PUT "/v2.0/floatingips/{id}" NetworkWrite => items::update::<FloatingIp>,
    DELETE "/v2.0/floatingips/{id}" NetworkWrite => items::delete::<FloatingIp>,

    GET "/v2.0/security-groups" NetworkRead => list::list::<Group>,
    POST "/v2.0/security-groups" NetworkWrite => items::create::<Group>,
    GET "/v2.0/security-groups/{id}" NetworkRead => items::show::<Group>,
    PUT "/v2.0/security-groups/{id}" NetworkWrite => items::update::<Group>,
    DELETE "/v2.0/security-groups/{id}" NetworkWrite => items::delete::<Group>,

    GET "/v2.0/security-group-rules" NetworkRead => list::list::<Rule>,
    POST "/v2.0/security-group-rules" NetworkWrite => items::create::<Rule>,
    GET "/v2.0/security-group-rules/{id}" NetworkRead => items::show::<Rule>,
    DELETE "/v2.0/security-group-rules/{id}" NetworkWrite => items::delete::<Rule>,

    GET "/v2.0/{collection}/{id}/tags" NetworkRead => tags::list,
    POST "/v2.0/{collection}/{id}/tags" NetworkWrite => tags::add_many,
    PUT "/v2.0/{collection}/{id}/tags" NetworkWrite => tags::replace,
    DELETE "/v2.0/{collection}/{id}/tags" NetworkWrite => tags::clear,
    GET "/v2.0/{collection}/{id}/tags/{tag}" NetworkRead => tags::check,
    PUT "/v2.0/{collection}/{id}/tags/{tag}" NetworkWrite => tags::add,
    DELETE "/v2.0/{collection}/{id}/tags/{tag}" NetworkWrite => tags::remove,
}

/// The name of a list in documents. Paths have it with hyphens.
fn plural(kind: Kind) -> String {
    format!("{}s", kind.name())
}

/// Refuses a caller who may not do the endpoint's action even in their own project.
pub(crate) fn caller(call: &Call<impl Api>) -> Result<Caller<'_>> {
    let project = call.caller()?.project().map(|project| project.id.as_str());
    call.allow(&Target {
        project,
        ..Target::default()
    })?;
    let everywhere = |action| allowed(action, call.caller.as_deref(), &Target::default());
    Ok(Caller {
        project,
        is_admin: everywhere(Action::NetworkAdminister),
        sees_all: everywhere(Action::NetworkRead),
    })
}

/// The resource in the path, if the caller may do the endpoint's action on it.
fn named<'a>(call: &Call<impl Api>, state: &'a State, kind: Kind) -> Result<&'a Row> {
    let (caller, id) = (
        caller(call)?,
        call.parameter(if kind == Kind::MemberPool { "pool_id" } else { "id" }),
    );
    let row = id.parse().ok().and_then(|id| state.row(id));
    let row = row
        .filter(|row| !matches!(row, Row::Member(member) if call.parameter("pool_id").parse() != Ok(member.pool)))
        .filter(|row| row.kind() == kind && caller.sees(state, row))
        .ok_or_else(|| not_found(kind, id))?;
    if call.action == Action::NetworkRead {
        return Ok(row);
    }
    call.allow(&Target::project(&row.base().project))?;
    let revision = row.base().revision;
    let mut conditions = call.header("if-match").into_iter().flat_map(|list| list.split(','));
    let expected = conditions.find_map(|text| text.trim().trim_matches('"').strip_prefix("revision_number="));
    if expected.is_some_and(|expected| expected.parse() != Ok(revision)) {
        let refusal =
            Refusal::PreconditionFailed(format!("The resource has changed; its revision number is {revision}."));
        return Err(crate::errors::typed("RevisionNumberConstraintFailed", refusal));
    }
    Ok(row)
}

/// Keeps the attributes that `fields` asks for.
fn select(call: &Call<impl Api>, mut document: Value) -> Value {
    if let Some(object) = document
        .as_object_mut()
        .filter(|_| call.filters("fields").any(|name| !name.is_empty()))
    {
        object.retain(|name, _| call.filters("fields").any(|wanted| wanted == name));
    }
    document
}
