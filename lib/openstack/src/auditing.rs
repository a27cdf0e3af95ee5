//! What the audit log says about OpenStack's APIs. Every endpoint that is not a GET or HEAD is recorded, under its method and
//! the path of its table, so a new endpoint or service needs no code for it.

use audit::{Change, Importance, Trail};
use axum::extract::Request;
use identity::policy::Action;
use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::answer::{Answer, Content};
use crate::call::Call;
use crate::refusal::Refusal;
use crate::route::Route;
use crate::service::Service;

/// POSTs and PUTs under these actions change neither rights nor settings. Every other change is recorded by default.
const ROUTINE: [Action; 7] = [
    Action::IdentityOpen,
    Action::IdentityEc2Authenticate,
    Action::ImageCreate,
    Action::ImageModify,
    Action::ImageUpload,
    Action::ComputeWriteServer,
    Action::VolumeWrite,
];

/// The record of one request.
pub(crate) struct Audit {
    pub(crate) trail: Trail,
    pub(crate) change: Change,
}

impl Audit {
    /// Begins with the head of a request. The server gives GET and HEAD no log to record to.
    pub(crate) fn begin<S: Service>(route: &Route<S>, request: &Request, id: &str) -> Self {
        let importance = match route.method {
            "POST" | "PUT" if ROUTINE.contains(&route.action) => Importance::Routine,
            _ => Importance::Important,
        };
        // Whether these are important shows only in their document.
        let at_most = if matches!(route.action, Action::ImageCreate | Action::VolumeWrite) {
            Importance::Important
        } else {
            importance
        };
        let trail = http_server::audit_trail(request.extensions(), at_most, S::NAME, || id.to_owned());
        let change = if trail.wants(importance) {
            trail.change(|| names(route, request.uri().path()))
        } else {
            Change::default()
        };
        Self { trail, change }
    }

    /// Adds what a request asks for.
    pub(crate) fn describe<S: Service>(&mut self, route: &Route<S>, call: &Call<S>) {
        if !self.change.is_recorded() && is_important(route.action, &call.body) {
            let path = call.path.split('?').next().unwrap_or_default();
            self.change = self.trail.change(|| names(route, path));
        }
        describe(&mut self.change, call);
    }
}

/// The action and the resource.
fn names<S: Service>(route: &Route<S>, path: &str) -> (String, String) {
    let path = percent_decode_str(path).decode_utf8_lossy();
    (format!("{} {}", route.method, route.path), path.into_owned())
}

/// Whether a request to a routine endpoint deletes something, or changes who can access it.
fn is_important(action: Action, body: &Value) -> bool {
    const VOLUME_ACTIONS: [&str; 5] = [
        "restore",
        "backup_schedule",
        "os-force_delete",
        "os-force_detach",
        "os-volume_upload_image",
    ];
    match action {
        Action::ImageCreate => sets_access(body),
        Action::VolumeWrite => VOLUME_ACTIONS.iter().any(|name| body.get(name).is_some()),
        _ => false,
    }
}

/// Whether a new image gets an owner, or another visibility than the default.
fn sets_access(image: &Value) -> bool {
    image["owner"].is_string()
        || image["visibility"]
            .as_str()
            .is_some_and(|visibility| visibility != "shared")
}

fn describe<S>(change: &mut Change, call: &Call<S>) {
    change.describe_query(call.query.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    change.describe_request(&call.body);
    // Nova and Cinder have one endpoint for many actions, which the document's only key names.
    let is_action = call
        .path
        .split('?')
        .next()
        .is_some_and(|path| path.ends_with("/action"));
    if let Some(name) = call
        .body
        .as_object()
        .filter(|_| is_action)
        .and_then(|body| body.keys().next())
    {
        change.detail("action", name.as_str());
    }
}

/// Ends a change with its handler's result.
pub(crate) fn end(mut change: Change, result: &Result<Answer, Refusal>) {
    let status = match result {
        Ok(answer) => {
            if let Content::Document(document) = &answer.content {
                change.describe_response(document);
            }
            answer.status
        }
        Err(refusal) => refusal.status(),
    };
    change.end(status, None);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volume_actions_that_delete_or_share_are_important() {
        let check = |name: &str| is_important(Action::VolumeWrite, &serde_json::json!({ name: null }));
        assert!(check("os-force_delete") && check("os-volume_upload_image") && !check("os-extend"));
    }
}
