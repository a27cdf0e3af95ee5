//! Nova's legacy paths for images, networks, floating IPs, security groups and volumes.
//!
//! Each request is translated into a request to the service that owns the resource, which authorizes the caller as usual.

pub(super) mod floating_ips;
pub(super) mod images;
pub(super) mod networks;
pub(super) mod security_groups;
pub(super) mod volumes;

use std::sync::Arc;

use http::StatusCode;
use openstack::{Answer, Local, LocalRequest, Refusal, Service, Target};
use serde_json::{Map, Value};

use super::version::Version;
use super::{Call, version_of};

type Reply = Result<Answer, Refusal>;

/// The last microversion that has these paths, except those of image metadata and the actions for floating IPs.
const LAST: Version = Version(35);

fn require_version(call: &Call, last: Version) -> Result<(), Refusal> {
    if version_of(call) > last {
        return Err(Refusal::NotFound(format!(
            "This request ends with microversion {last}. Use the Image, Network or Block Storage API instead."
        )));
    }
    call.allow(&Target::project(&call.project()?.id))
}

fn request<'a>(route: &'a str, id: &'a [String], body: Value) -> LocalRequest<'a> {
    LocalRequest {
        route,
        parameters: id,
        body,
        ..LocalRequest::default()
    }
}

/// The id in the path, as the parameters of a request.
fn path_id(call: &Call) -> [String; 1] {
    [call.parameter("id").to_owned()]
}

/// Those of these parameters that the request's query has.
fn query(call: &Call, names: &[&str]) -> Vec<(String, String)> {
    let given = call.query.iter().filter(|(name, _)| names.contains(&name.as_str()));
    given.cloned().collect()
}

async fn send<S: Service>(call: &Call, service: &Arc<S>, request: LocalRequest<'_>) -> Result<Value, Refusal> {
    let local = Local {
        service: Arc::clone(service),
        caller: call.caller.clone().ok_or(Refusal::Unauthorized)?,
        request_id: call.request_id.clone(),
        headers: &[],
    };
    local.send(request).await
}

/// Nova has 403 for a full quota, and 400 for Neutron's other conflicts.
async fn neutron(call: &Call, request: LocalRequest<'_>) -> Result<Value, Refusal> {
    let translate = |refusal| match crate::servers::for_nova(refusal) {
        refusal if refusal.status() == StatusCode::CONFLICT => Refusal::BadRequest(refusal.to_string()),
        refusal => refusal,
    };
    send(call, &call.service.network, request).await.map_err(translate)
}

/// The fields of `document` under Nova's names. Each pair is Nova's name and the other service's.
fn renamed(document: &Value, names: &[(&str, &str)]) -> Value {
    let field = |(nova, other): &(&str, &str)| ((*nova).to_owned(), document[other].clone());
    Value::Object(names.iter().map(field).collect::<Map<_, _>>())
}

fn items<'a>(document: &'a Value, list: &str) -> impl Iterator<Item = &'a Value> {
    document[list].as_array().into_iter().flatten()
}

fn accepted() -> Reply {
    Ok(Answer::empty(StatusCode::ACCEPTED))
}
