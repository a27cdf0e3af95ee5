//! Forwards the password that a guest posts. cloudbase-init first encrypts it with the VM's key pair.

use compute_protocol::bounds::PASSWORD_BYTES_MAX;
use compute_protocol::{Event, Reboots, Report};
use http_body_util::{BodyExt, Limited};
use hyper::StatusCode;
use hyper::body::Incoming;
use uuid::Uuid;

use crate::agent::Host;

/// Returns the status and text of the response.
pub(super) async fn post(host: &Host, machine: Uuid, body: Incoming) -> (StatusCode, String) {
    let bytes = Limited::new(body, PASSWORD_BYTES_MAX).collect().await;
    let password = bytes
        .ok()
        .and_then(|bytes| String::from_utf8(bytes.to_bytes().into()).ok());
    let Some(password) = password.filter(|text| !text.is_empty()) else {
        let why = format!("a password is a text of 1 to {PASSWORD_BYTES_MAX} bytes\n");
        return (StatusCode::BAD_REQUEST, why);
    };
    let report = Report {
        agent: host.agent,
        machine,
        generation: 0,
        event: Event::Password { password },
        reboots: Reboots::default(),
        steps: Vec::new(),
        names: Vec::new(),
    };
    match host.client.report(&report).await {
        Ok(verdict) if verdict.accepted => (StatusCode::OK, String::new()),
        Ok(verdict) => (StatusCode::CONFLICT, verdict.why.unwrap_or_default() + "\n"),
        Err(_) => (
            StatusCode::SERVICE_UNAVAILABLE,
            "the compute service is unreachable; try again\n".into(),
        ),
    }
}
