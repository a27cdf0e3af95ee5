//! Audit log entries for the changes that go through no API: share links, single sign-on, sign-up and logouts.

use audit::{AuditLog, Change, Importance};
use axum::response::Response;
use http::request::Parts;
use http_server::client_address;
use identity::token::TokenContext;

use crate::error::Result;

pub(crate) fn begin(head: &Parts, user: Option<&TokenContext>, importance: Importance, action: &str) -> Change {
    let Some(log) = head.extensions.get::<AuditLog>().filter(|log| log.wants(importance)) else {
        return Change::default();
    };
    let trail = log.trail("console", None, client_address(&head.extensions));
    if let Some(user) = user {
        trail.identify(|| user.actor());
    }
    trail.change(|| (action.to_owned(), head.uri.path().to_owned()))
}

pub(crate) fn end(change: Change, result: Result<Response>) -> Result<Response> {
    match &result {
        Ok(response) => change.end(response.status(), None),
        Err(error) => change.end(error.status, Some(error.code)),
    }
    result
}
