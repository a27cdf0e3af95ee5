//! The requests to move a volume-backed server to another host, and back.

use http::StatusCode;
use openstack::{Answer, Refusal};
use serde_json::Value;

use crate::api::Call;
use crate::api::check::name;
use crate::api::servers::origin;
use crate::operations::Request;
use crate::rows::{Move, Server};
use crate::volumes::for_nova;

pub(super) async fn migrate(call: &Call, server: &Server, value: &Value) -> Result<Answer, Refusal> {
    super::require_admin(call, "migrate a server")?;
    let fields = super::fields(call, "migrate", value, &[("host", 56, 96)])?;
    let host = fields.get("host").filter(|host| !host.is_null());
    let host = host.map(|host| name("host", host)).transpose()?;
    if let Some(host) = &host {
        call.service.check_destination(server, host).await.map_err(for_nova)?;
    }
    begin(call, server, Move { host, revert: false }).await
}

/// `revertResize` undoes a migration or a resize, whichever came last.
pub(super) async fn revert(call: &Call, server: &Server) -> Result<Answer, Refusal> {
    match server.migration.as_ref().filter(|last| last.is_cold_migration) {
        Some(last) => {
            let host = Some(last.source.clone());
            begin(call, server, Move { host, revert: true }).await
        }
        None => super::conclude(call, server, Request::RevertResize, StatusCode::ACCEPTED).await,
    }
}

async fn begin(call: &Call, server: &Server, to: Move) -> Result<Answer, Refusal> {
    call.service
        .migrate(server, to, &origin(call, &server.project)?)
        .await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}
