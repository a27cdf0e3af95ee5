//! `POST /servers/ID/action`: the body is an object with one field, which names the action.

mod console;
mod evacuate;
mod migrate;
mod rebuild;
mod rescue;
pub(super) mod resize;
mod shelve;

use std::sync::Arc;

use compute_protocol::vnc::Device;
use http::StatusCode;
use identity::policy;
use openstack::{Answer, Refusal, Target};
use serde_json::Value;

use super::check::{Fields, no_more_fields};
use super::proxies::floating_ips;
use super::servers::{origin, visible};
use super::{Call, may, networks, version_of};
use crate::desired_state::{Action, reset};
use crate::operations::Request;
use crate::rows::Server;
use crate::state::VmState;

pub(super) async fn dispatch(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (call, server) = (&call, &visible(&call).await?.row);
    let body = call.body.as_object().filter(|body| body.len() == 1);
    let action = body.and_then(|body| body.iter().next());
    let (name, value) = action.ok_or_else(|| Refusal::BadRequest("Malformed request body".into()))?;
    match name.as_str() {
        "os-start" => power(call, server, Action::Start).await,
        "os-stop" => power(call, server, Action::Stop).await,
        "reboot" => power(call, server, reboot(value)?).await,
        "pause" => power(call, server, Action::Pause).await,
        "unpause" => power(call, server, Action::Unpause).await,
        "suspend" => power(call, server, Action::Suspend).await,
        "resume" => power(call, server, Action::Resume).await,
        "forceDelete" => force_delete(call, server).await,
        "os-resetState" => reset_state(call, server, value).await,
        "rebuild" => rebuild::rebuild(call, server, value).await,
        "resize" => resize::resize(call, server, value).await,
        "confirmResize" => conclude(call, server, Request::ConfirmResize, StatusCode::NO_CONTENT).await,
        "revertResize" => migrate::revert(call, server).await,
        "rescue" => rescue::rescue(call, server, value).await,
        "unrescue" => conclude(call, server, Request::Unrescue, StatusCode::ACCEPTED).await,
        "evacuate" => evacuate::evacuate(call, server, value).await,
        "createImage" => super::snapshot::create(call, server, value).await,
        "lock" => super::edit::lock::lock(call, server, value).await,
        "unlock" => super::edit::lock::unlock(call, server).await,
        "addSecurityGroup" => networks::set_group(call, server, value, true).await,
        "removeSecurityGroup" => networks::set_group(call, server, value, false).await,
        "addFloatingIp" => floating_ips::add(call, server, value).await,
        "removeFloatingIp" => floating_ips::remove(call, server, value).await,
        "os-getConsoleOutput" => console::output(call, server, value).await,
        "os-getVNCConsole" => super::remote_consoles::legacy(call, server, Device::Screen, value).await,
        "os-getSerialConsole" => super::remote_consoles::legacy(call, server, Device::Serial, value).await,
        "migrate" => migrate::migrate(call, server, value).await,
        "os-migrateLive" => migrate::live(call, server, value).await,
        "shelve" => shelve::shelve(call, server).await,
        "shelveOffload" => Err(shelve::refuse_offload(server)),
        "unshelve" => shelve::unshelve(call, server, value).await,
        "createBackup" | "changePassword" => Err(Refusal::BadRequest(format!("The action {name} is not supported."))),
        _ => Err(Refusal::BadRequest(format!(
            "There is no such action: {}",
            name.escape_debug()
        ))),
    }
}

/// An action's fields. `known` lists each with the first and last microversion that has it.
pub(super) fn fields(call: &Call, action: &str, value: &Value, known: &[(&str, u16, u16)]) -> Result<Fields, Refusal> {
    let fields = match value {
        Value::Null => Fields::new(),
        Value::Object(fields) => fields.clone(),
        _ => return Err(Refusal::invalid(action, "it must be an object")),
    };
    let version = version_of(call).0;
    no_more_fields(&fields, |field| {
        known
            .iter()
            .any(|&(name, first, last)| name == field && (first..=last).contains(&version))
    })?;
    Ok(fields)
}

fn image_id(field: &str, value: Option<&Value>) -> Result<uuid::Uuid, Refusal> {
    let id = value.and_then(|value| value.as_str()?.parse().ok());
    id.ok_or_else(|| Refusal::invalid(field, "it must be an image id"))
}

fn require_admin(call: &Call, what: &str) -> Result<(), Refusal> {
    match may(call, policy::Action::ComputeAdministerServer, &Target::default()) {
        true => Ok(()),
        false => Err(Refusal::Forbidden(format!("Only administrators can {what}."))),
    }
}

async fn power(call: &Call, server: &Server, action: Action) -> Result<Answer, Refusal> {
    if matches!(
        action,
        Action::Pause | Action::Unpause | Action::Suspend | Action::Resume
    ) {
        call.service.require_agent(server).await?;
    }
    call.service
        .wish(server.id, action, &origin(call, &server.project)?)
        .await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}

/// Ends a resize or a rescue.
async fn conclude(call: &Call, server: &Server, request: Request, status: StatusCode) -> Result<Answer, Refusal> {
    let origin = origin(call, &server.project)?;
    call.service.check_operation(server, request.verb(), &origin).await?;
    call.service.operate(server, request, &origin, |_, _| ()).await?;
    Ok(Answer::empty(status))
}

/// Nova's way to skip the soft delete, which Halo does not have.
async fn force_delete(call: &Call, server: &Server) -> Result<Answer, Refusal> {
    call.deleting(&server.name);
    call.service.delete(server.id, &origin(call, &server.project)?).await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}

async fn reset_state(call: &Call, server: &Server, value: &Value) -> Result<Answer, Refusal> {
    require_admin(call, "reset a server's state")?;
    let fields = fields(call, "os-resetState", value, &[("state", 1, 96)])?;
    let state = match fields.get("state").and_then(Value::as_str) {
        Some("active") => VmState::Active,
        Some("error") => VmState::Error,
        _ => return Err(Refusal::invalid("state", "it must be active or error")),
    };
    let origin = origin(call, &server.project)?;
    call.service
        .update_server(server.id, &origin, None, |server| Ok(reset(server, state)))
        .await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}

fn reboot(value: &Value) -> Result<Action, Refusal> {
    let kind = value
        .as_object()
        .filter(|fields| fields.len() == 1)
        .and_then(|fields| fields.get("type")?.as_str());
    match kind {
        Some("SOFT" | "Soft" | "soft") => Ok(Action::RebootSoft),
        Some("HARD" | "Hard" | "hard") => Ok(Action::RebootHard),
        _ => Err(Refusal::invalid("reboot", "its type must be SOFT or HARD")),
    }
}
