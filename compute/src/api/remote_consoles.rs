//! Console URLs: `remote-consoles` from microversion 2.6, and the actions `os-getVNCConsole` and `os-getSerialConsole` before it.

use std::sync::Arc;

use compute_protocol::vnc::Device;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::servers::visible;
use super::version::Version;
use super::{Call, version_of};
use crate::rows::Server;

const REMOTE_CONSOLES: Version = Version(6);

pub(super) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = visible(&call).await?.row;
    if version_of(&call) < REMOTE_CONSOLES {
        let message = "remote-consoles needs microversion 2.6; before that, use the action os-getVNCConsole.";
        return Err(Refusal::NotFound(message.into()));
    }
    let requested = &call.body["remote_console"];
    let (device, supported) = match requested["protocol"].as_str() {
        Some("serial") => (Device::Serial, json!({ "protocol": "serial", "type": "serial" })),
        _ => (Device::Screen, json!({ "protocol": "vnc", "type": "novnc" })),
    };
    let console = with_url(&call, &server, device, requested, supported).await?;
    Ok(Answer::ok(json!({ "remote_console": console })))
}

pub(super) async fn legacy(call: &Call, server: &Server, device: Device, value: &Value) -> Result<Answer, Refusal> {
    if version_of(call) >= REMOTE_CONSOLES {
        let message = "This action ends with microversion 2.5; use remote-consoles.";
        return Err(Refusal::NotFound(message.into()));
    }
    let kind = if device == Device::Serial { "serial" } else { "novnc" };
    let console = with_url(call, server, device, value, json!({ "type": kind })).await?;
    Ok(Answer::ok(json!({ "console": console })))
}

async fn with_url(
    call: &Call,
    server: &Server,
    device: Device,
    requested: &Value,
    mut supported: Value,
) -> Result<Value, Refusal> {
    if *requested != supported {
        return Err(Refusal::BadRequest(format!(
            "Unavailable console type. There are VNC and serial consoles, such as {supported}."
        )));
    }
    supported["url"] = call.service.console_url(&call.base, server, device).await?.into();
    Ok(supported)
}
