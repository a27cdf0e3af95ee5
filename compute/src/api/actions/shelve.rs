//! The requests to take a server off its host, and to bring it back.

use http::StatusCode;
use openstack::fields::ReadField;
use openstack::{Answer, Refusal};
use serde_json::Value;

use crate::api::Call;
use crate::api::check::name;
use crate::api::servers::origin;
use crate::desired_state::conflict;
use crate::rows::Server;
use crate::servers::Unshelving;
use crate::state::VmState;

pub(super) async fn shelve(call: &Call, server: &Server) -> Result<Answer, Refusal> {
    call.service.shelve(server, &origin(call, &server.project)?).await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}

/// Shelving offloads at once every server that loses nothing by it.
pub(super) fn refuse_offload(server: &Server) -> Refusal {
    match server.state {
        VmState::Shelved => Refusal::Conflict(format!(
            "Instance {} stays on its host, because its ephemeral disk or kernel could be lost.",
            server.id
        )),
        state => conflict(server, "shelveOffload", "vm_state", state.name()),
    }
}

pub(super) async fn unshelve(call: &Call, server: &Server, value: &Value) -> Result<Answer, Refusal> {
    let fields = super::fields(
        call,
        "unshelve",
        value,
        &[("availability_zone", 77, 96), ("host", 91, 96)],
    )?;
    let zone = fields.get("availability_zone");
    let to = Unshelving {
        changes_zone: zone.is_some(),
        zone: zone
            .filter(|zone| !zone.is_null())
            .map(|zone| name("availability_zone", zone))
            .transpose()?,
        host: fields.read("host", name)?,
    };
    if to.host.is_some() {
        super::require_admin(call, "choose a host")?;
    }
    call.service
        .unshelve(server.id, &to, &origin(call, &server.project)?)
        .await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}
