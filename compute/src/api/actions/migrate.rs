//! The requests to move a server to another host, and back.

use http::StatusCode;
use openstack::fields::ReadField;
use openstack::{Answer, Refusal};
use serde_json::Value;

use crate::api::Call;
use crate::api::check::{name, truth};
use crate::api::servers::origin;
use crate::operations::Request;
use crate::rows::{Move, Server};
use crate::volumes::for_nova;

pub(super) async fn migrate(call: &Call, server: &Server, value: &Value) -> Result<Answer, Refusal> {
    super::require_admin(call, "migrate a server")?;
    // Clients send a null host with older microversions too.
    let first = if value["host"].is_null() { 1 } else { 56 };
    let fields = super::fields(call, "migrate", value, &[("host", first, 96)])?;
    let host = fields.get("host").filter(|host| !host.is_null());
    let host = host.map(|host| name("host", host)).transpose()?;
    if let Some(host) = &host {
        call.service.check_destination(server, host).await.map_err(for_nova)?;
    }
    begin(
        call,
        server,
        Move {
            host,
            ..Move::default()
        },
    )
    .await
}

pub(super) async fn live(call: &Call, server: &Server, value: &Value) -> Result<Answer, Refusal> {
    super::require_admin(call, "migrate a server")?;
    let known = [
        ("host", 1, 96),
        ("block_migration", 1, 96),
        ("disk_over_commit", 1, 24),
        ("force", 30, 67),
    ];
    let fields = super::fields(call, "os-migrateLive", value, &known)?;
    let (Some(host), Some(blocks)) = (fields.get("host"), fields.get("block_migration")) else {
        return Err(Refusal::invalid(
            "os-migrateLive",
            "it needs host, which may be null, and block_migration",
        ));
    };
    let host = (!host.is_null()).then(|| name("host", host)).transpose()?;
    // Disks always count with their full size.
    fields.read("disk_over_commit", truth)?;
    if fields.read("force", truth)? == Some(true) {
        return Err(Refusal::invalid("force", "the scheduler always checks the destination"));
    }
    let copies_disks = (blocks == "auto" && crate::api::version_of(call).0 >= 25) || truth("block_migration", blocks)?;
    crate::operations::check(server, crate::rows::Verb::LiveMigration)?;
    if !copies_disks && !server.has_only_volumes() {
        return Err(Refusal::invalid(
            "block_migration",
            "the server has local disks, which are not on shared storage",
        ));
    }
    call.service
        .migrate_live(server.id, host.as_deref(), &origin(call, &server.project)?)
        .await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}

/// `revertResize` undoes a migration or a resize, whichever came last.
pub(super) async fn revert(call: &Call, server: &Server) -> Result<Answer, Refusal> {
    match server.migration.as_ref().filter(|last| last.is_cold_migration) {
        Some(last) => {
            let host = Some(last.source.clone());
            begin(
                call,
                server,
                Move {
                    host,
                    revert: true,
                    is_final: false,
                },
            )
            .await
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
