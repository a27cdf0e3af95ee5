//! Changes of a server that need no work on its host: attributes, metadata, tags and the lock.

pub(super) mod lock;
pub(super) mod metadata;
pub(super) mod password;
pub(super) mod tags;

use std::sync::Arc;

use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::attributes::Attributes;
use super::check::no_more_fields;
use super::differences::Kind;
use super::servers::{document, origin, visible};
use super::{Call, version_of};
use crate::desired_state::conflict;
use crate::rows::{Server, Verb};
use crate::state::VmState;

/// Whether a lock blocks a change. As in Nova, it protects the VM and its metadata, but not its name or tags.
#[derive(PartialEq)]
enum IfLocked {
    Refuse,
    Proceed,
}

async fn edit(
    call: &Call,
    server: &Server,
    if_locked: IfLocked,
    verb: Option<Verb>,
    change: impl Fn(&mut Server) -> Result<(), Refusal> + Sync,
) -> Result<Server, Refusal> {
    call.service.require_upgraded().await?;
    let mut origin = origin(call, &server.project)?;
    origin.overrides_lock |= if_locked == IfLocked::Proceed;
    let changed = |server: &Server| {
        let mut server = server.clone();
        change(&mut server).map(|()| server)
    };
    call.service.update_server(server.id, &origin, verb, changed).await
}

/// The states in which Nova changes metadata and tags.
fn require_stable(server: &Server, action: &str) -> Result<(), Refusal> {
    match server.state {
        VmState::Active | VmState::Stopped | VmState::Paused | VmState::Suspended => Ok(()),
        state => Err(conflict(server, action, "vm_state", state.name())),
    }
}

/// The value of the body's only field.
fn only_field<'a>(call: &'a Call, name: &str) -> Result<&'a Value, Refusal> {
    let fields = call.body.as_object().filter(|fields| fields.len() == 1);
    let value = fields.and_then(|fields| fields.get(name));
    value.ok_or_else(|| Refusal::BadRequest(format!("The request body must have '{name}' as its only field.")))
}

pub(super) async fn update(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (server, version) = (visible(&call).await?.row, version_of(&call));
    only_field(&call, "server")?;
    let fields = openstack::form::inner(&call.body, "server")?;
    no_more_fields(fields, |field| Attributes::has_field(field, version))?;
    let attributes = Attributes::read(fields, version)?;
    if server.placement.is_some() && attributes.hostname.as_ref().is_some_and(|new| *new != server.hostname) {
        call.service.require_agent(&server).await?;
    }
    let apply = |server: &mut Server| {
        attributes.apply(server);
        Ok(())
    };
    let server = edit(&call, &server, IfLocked::Proceed, None, apply).await?;
    Ok(Answer::ok(
        json!({ "server": document(&call, &server, Kind::UpdatedServer).await? }),
    ))
}
