//! Instance actions: the actions performed on a VM, and the duration of each step.

use std::sync::Arc;

use openstack::form::parse_moment;
use openstack::{Answer, Refusal};
use serde_json::json;

use super::differences::{Kind, as_of};
use super::servers::find;
use super::version::Version;
use super::{Call, is_operator, known_parameters, next_page, older, show, version_of};
use crate::rows::{Action, Actions, Server, Stored, names};

/// The first version that shows the actions of deleted servers.
const DELETED_SERVERS: Version = Version(21);
/// From here on there are pages, and unknown parameters are refused.
const PAGES: Version = Version(58);
/// Actions of a page; a machine keeps fewer.
const PAGE: usize = 1000;

/// A machine's actions, the newest first.
async fn actions(call: &Call) -> Result<(Server, Vec<Action>), Refusal> {
    let server = find(call, version_of(call) >= DELETED_SERVERS).await?;
    let found: Option<Stored<Actions>> = call.service.ledger.get(&names::actions(server.row.id)).await?;
    let mut list = found.unwrap_or_default().row.list;
    list.reverse();
    Ok((server.row, list))
}

pub(super) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    known_parameters(&call, PAGES, &["limit", "marker", "changes-since", "changes-before"])?;
    let (server, mut list) = actions(&call).await?;
    let version = version_of(&call);
    let mut answer = json!({});
    if version >= PAGES {
        let moment = |name: &str| match call.filter(name) {
            None => Ok(None),
            Some(text) => parse_moment(text)
                .map(Some)
                .ok_or_else(|| Refusal::invalid(name, "it is not a valid timestamp")),
        };
        let (since, before) = (moment("changes-since")?, moment("changes-before")?);
        list.retain(|action| since.is_none_or(|since| action.updated_ms >= since));
        list.retain(|action| before.is_none_or(|before| action.updated_ms <= before));
        let page = call.page(PAGE, PAGE)?;
        if let Some(marker) = &page.marker {
            let at = list.iter().position(|action| action.request == *marker);
            let at = at.ok_or_else(|| Refusal::BadRequest(format!("Marker {marker} could not be found.")))?;
            list.drain(..=at);
        }
        let more = list.len() > page.limit;
        list.truncate(page.limit);
        if let Some(last) = list.last().filter(|_| more) {
            answer["links"] = next_page(&call, &last.request);
        }
    }
    let older = older(&call);
    let shown = list
        .iter()
        .map(|action| as_of(version, Kind::Action, show::action(action, server.id), &older));
    answer["instanceActions"] = shown.collect();
    Ok(Answer::ok(answer))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (server, list) = actions(&call).await?;
    let request = call.parameter("request_id");
    let action = list.iter().find(|action| action.request == request);
    let action = action.ok_or_else(|| Refusal::NotFound(format!("Action {request} not found")))?;
    let (version, older, operator) = (version_of(&call), older(&call), is_operator(&call));
    let event = |event| {
        as_of(
            version,
            Kind::ActionEvent,
            show::event(event, &server.project, operator),
            &older,
        )
    };
    let mut shown = show::action(action, server.id);
    shown.insert("events".into(), action.events.iter().map(event).collect());
    Ok(Answer::ok(
        json!({ "instanceAction": as_of(version, Kind::Action, shown, &older) }),
    ))
}
