//! Compute services: one for each host, to disable it, force it down or remove it.

use std::sync::Arc;

use openstack::fields::ReadField;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::{BINARY, Call, UUIDS, has_id, hosts, id, state, status, updated_at};
use crate::HostError;
use crate::api::check::{Fields, name, no_more_fields, printable, truth};
use crate::api::version::{STRICT, Version};
use crate::api::{known_parameters, version_of};
use crate::rows::Host;
use crate::schedule::HostView;

/// From here on a service can be forced down.
const FORCED_DOWN: Version = Version(11);

#[derive(Default)]
struct Change {
    disabled: Option<bool>,
    reason: Option<String>,
    forced_down: Option<bool>,
}

impl Change {
    async fn commit(&self, call: &Call, host: &str) -> Result<(), Refusal> {
        let timeline = call.service.ledger.timeline().await?;
        call.service.update_host(host, |host| self.apply(host, timeline)).await
    }

    fn apply(&self, host: &mut Host, timeline: u64) {
        if let Some(disabled) = self.disabled {
            (host.disabled, host.disabled_reason) = (disabled, self.reason.clone());
            host.drain.take_if(|_| !disabled);
        }
        if let Some(down) = self.forced_down {
            (host.forced_down, host.forced_down_in) = (down, timeline);
            host.was_down |= down;
        }
    }
}

fn service(call: &Call, host: &HostView) -> Value {
    let mut shown = json!({
        "id": id(host, version_of(call)),
        "binary": BINARY,
        "host": host.name,
        "zone": host.zone(),
        "state": state(host),
        "status": status(host),
        "disabled_reason": host.row.disabled_reason,
        "updated_at": updated_at(call, host),
    });
    if version_of(call) >= FORCED_DOWN {
        shown["forced_down"] = json!(host.row.forced_down);
    }
    shown
}

pub(crate) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let mut hosts = hosts(&call).await?;
    known_parameters(&call, STRICT, &["host", "binary"])?;
    let is = |parameter: &str, value: &str| call.filter(parameter).is_none_or(|wanted| wanted == value);
    hosts.retain(|host| is("host", &host.name) && is("binary", BINARY));
    let services: Value = hosts.iter().map(|host| service(&call, host)).collect();
    Ok(Answer::ok(json!({ "services": services })))
}

async fn named(call: &Call) -> Result<HostView, Refusal> {
    let wanted = call.parameter("service_id");
    let found = hosts(call)
        .await?
        .into_iter()
        .find(|host| has_id(host, version_of(call), wanted));
    found.ok_or_else(|| Refusal::NotFound(format!("Service {wanted} could not be found.")))
}

fn body<'a>(call: &'a Call, known: &[&str]) -> Result<&'a Fields, Refusal> {
    let fields = call
        .body
        .as_object()
        .ok_or_else(|| Refusal::BadRequest("The request body must be a JSON object.".into()))?;
    no_more_fields(fields, |field| known.contains(&field)).map(|()| fields)
}

fn reason(value: &Value) -> Result<String, Refusal> {
    let text = value
        .as_str()
        .filter(|text| (1..=255).contains(&text.chars().count()) && text.chars().all(printable));
    text.map(str::to_owned)
        .ok_or_else(|| Refusal::invalid("disabled_reason", "it must be 1 to 255 printable characters"))
}

pub(crate) async fn update(call: Arc<Call>) -> Result<Answer, Refusal> {
    if version_of(&call) < UUIDS {
        return act(&call).await;
    }
    let host = named(&call).await?;
    let fields = body(&call, &["status", "disabled_reason", "forced_down"])?;
    let change = Change {
        disabled: match fields.get("status") {
            None => None,
            Some(status) if status == "enabled" || status == "disabled" => Some(status == "disabled"),
            Some(_) => return Err(Refusal::invalid("status", "it must be 'enabled' or 'disabled'")),
        },
        reason: fields.get("disabled_reason").map(reason).transpose()?,
        forced_down: fields.read("forced_down", truth)?,
    };
    if change.reason.is_some() && change.disabled != Some(true) {
        return Err(Refusal::invalid("disabled_reason", "it needs the status 'disabled'"));
    }
    if fields.is_empty() {
        return Err(Refusal::BadRequest("Set 'status' or 'forced_down'.".into()));
    }
    change.commit(&call, &host.name).await?;
    Ok(Answer::ok(json!({ "service": service(&call, &named(&call).await?) })))
}

/// Before 2.53 the path names an action, and the body names the host.
async fn act(call: &Call) -> Result<Answer, Refusal> {
    let hosts = hosts(call).await?;
    body(call, &["host", "binary", "disabled_reason", "forced_down"])?;
    let (host, binary) = (name("host", &call.body["host"])?, name("binary", &call.body["binary"])?);
    if binary != BINARY || !hosts.iter().any(|known| known.name == host) {
        return Err(Refusal::NotFound(format!(
            "There is no service {binary} on the host {host}."
        )));
    }
    let (mut change, mut shown) = (Change::default(), json!({ "host": host, "binary": binary }));
    match call.parameter("service_id") {
        "enable" => (change.disabled, shown["status"]) = (Some(false), json!("enabled")),
        "disable" => (change.disabled, shown["status"]) = (Some(true), json!("disabled")),
        "disable-log-reason" => {
            (change.disabled, shown["status"]) = (Some(true), json!("disabled"));
            change.reason = Some(reason(&call.body["disabled_reason"])?);
            shown["disabled_reason"] = json!(change.reason);
        }
        "force-down" if version_of(call) >= FORCED_DOWN => {
            change.forced_down = Some(truth("forced_down", &call.body["forced_down"])?);
            shown["forced_down"] = json!(change.forced_down);
        }
        other => return Err(Refusal::no_such("action", other)),
    }
    change.commit(call, &host).await?;
    Ok(Answer::ok(json!({ "service": shown })))
}

pub(crate) async fn delete(call: Arc<Call>) -> Result<Answer, Refusal> {
    let name = named(&call).await?.name;
    call.deleting(&name);
    match call.service.remove_host(&name).await {
        Ok(()) => Ok(Answer::nothing()),
        Err(HostError::Unavailable(_)) => Err(Refusal::Unavailable),
        Err(error) => Err(Refusal::Conflict(format!("The service cannot be deleted: {error}"))),
    }
}
