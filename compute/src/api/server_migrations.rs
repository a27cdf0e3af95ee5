//! A server's live migration while it is in progress.

use std::sync::Arc;

use http::StatusCode;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::servers::{origin, visible};
use super::{Call, is_operator, migrations, version_of};
use crate::desired_state::conflict;
use crate::rows::{Migration, Server};

fn current(server: &Server) -> Option<&Migration> {
    server
        .transfer()
        .and(server.migration.as_deref())
        .filter(|migration| migration.is_live)
}

/// The one that the path names, by number or UUID.
fn named<'a>(call: &Call, server: &'a Server, first_version: u16) -> Result<&'a Migration, Refusal> {
    let id = call.parameter("migration_id");
    let is_named =
        |migration: &&Migration| id.parse() == Ok(migration.id) || id.parse() == Ok(migrations::number(migration));
    let found = current(server)
        .filter(is_named)
        .filter(|_| version_of(call).0 >= first_version);
    found.ok_or_else(|| {
        Refusal::NotFound(format!(
            "In-progress live migration {id} is not found for server {}.",
            server.id
        ))
    })
}

async fn document(call: &Call, server: &Server, migration: &Migration) -> Value {
    let (mut shown, progress) = (
        migrations::show(migration, version_of(call)),
        call.service.migration_progress(server).await,
    );
    if let (Some(fields), Value::Object(figures)) = (shown.as_object_mut(), json!(progress.unwrap_or_default())) {
        fields.retain(|name, _| !name.contains("instance") && name != "migration_type");
        fields.extend(
            figures
                .into_iter()
                .map(|(name, value)| (name, progress.map_or(Value::Null, |_| value))),
        );
    }
    shown["server_uuid"] = json!(server.id);
    shown
}

/// Empty for those who may not see hosts.
pub(super) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (server, mut all) = (visible(&call).await?.row, Vec::new());
    if let Some(migration) = current(&server).filter(|_| is_operator(&call)) {
        all.push(document(&call, &server, migration).await);
    }
    Ok(Answer::ok(json!({ "migrations": all })))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = visible(&call).await?.row;
    Ok(Answer::ok(
        json!({ "migration": document(&call, &server, named(&call, &server, 23)?).await }),
    ))
}

pub(super) async fn abort(call: Arc<Call>) -> Result<Answer, Refusal> {
    steer(&call, true).await
}

pub(super) async fn force_complete(call: Arc<Call>) -> Result<Answer, Refusal> {
    steer(&call, false).await
}

async fn steer(call: &Call, aborts: bool) -> Result<Answer, Refusal> {
    let server = visible(call).await?.row;
    if !aborts && call.body != json!({ "force_complete": null }) {
        return Err(Refusal::BadRequest(
            r#"The request body must be {"force_complete": null}."#.into(),
        ));
    }
    let (action, first_version) = if aborts {
        ("abort live migration", 24)
    } else {
        ("force_complete", 22)
    };
    if current(&server).is_none() {
        return Err(conflict(
            &server,
            action,
            "task_state",
            server.task.map_or("None", |task| task.name()),
        ));
    }
    let id = named(call, &server, first_version)?.id;
    call.service
        .steer_migration(server.id, id, aborts, &origin(call, &server.project)?)
        .await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}
