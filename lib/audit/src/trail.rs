//! What an API records about one request: the caller, and each change that the request makes.

use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use http::StatusCode;
use serde_json::{Map, Value};

use crate::line::{self, Actor, Line, Outcome, bounded, cut};
use crate::queue::{AuditLog, Queue};

/// The fields of JSON documents whose values are recorded. All others may hold a secret, and only their names are.
const SAFE_FIELDS: [&str; 25] = [
    "bucket",
    "bytes",
    "claim",
    "domain_id",
    "enabled",
    "failed",
    "folder",
    "force",
    "id",
    "issuer",
    "member_id",
    "name",
    "node",
    "objects",
    "owner",
    "policy",
    "project",
    "project_id",
    "protected",
    "resource_limit",
    "role",
    "system",
    "trustee_user_id",
    "user_id",
    "visibility",
];
/// Ids of access keys. They are taken from responses only: a request may have id and secret swapped.
const KEY_FIELDS: [&str; 2] = ["access", "access_key"];
/// The most field names that a line lists.
const NAMES_MAX: usize = 32;
/// The longest of these names, in bytes as written.
const NAME_BYTES_MAX: usize = 64;

/// Decides at which [`Level`](crate::Level) a change is recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Importance {
    /// A deletion, or a change of rights or settings.
    Important,
    /// Any other change.
    Routine,
}

/// The record of one request. Cheap to clone; the default records nothing.
#[derive(Clone, Default)]
pub struct Trail(Option<Arc<Request>>);

struct Request {
    queue: Arc<Queue>,
    api: &'static str,
    id: Option<String>,
    client: Option<IpAddr>,
    actor: OnceLock<Actor>,
    name: OnceLock<String>,
}

impl AuditLog {
    /// Whether such changes are recorded.
    #[must_use]
    pub fn wants(&self, importance: Importance) -> bool {
        self.0.as_ref().is_some_and(|queue| queue.wants(importance))
    }

    /// Begins the record of a request. `id` is the one that the client is told.
    #[must_use]
    pub fn trail(&self, api: &'static str, id: Option<String>, client: Option<IpAddr>) -> Trail {
        Trail(self.0.clone().map(|queue| {
            Arc::new(Request {
                queue,
                api,
                id,
                client,
                actor: OnceLock::new(),
                name: OnceLock::new(),
            })
        }))
    }
}

impl Trail {
    /// Notes who asks, once that is verified. The first call counts.
    pub fn identify(&self, actor: impl FnOnce() -> Actor) {
        if let Some(request) = &self.0 {
            request.actor.get_or_init(actor);
        }
    }

    /// Notes the name of a resource that the request addresses by its id. The first call counts.
    pub fn name_resource(&self, name: &str) {
        if let Some(request) = &self.0 {
            request.name.get_or_init(|| bounded(name.to_owned()));
        }
    }

    /// Whether such changes are recorded: for a request whose changes differ in importance.
    #[must_use]
    pub fn wants(&self, importance: Importance) -> bool {
        self.0.as_ref().is_some_and(|request| request.queue.wants(importance))
    }

    /// Begins a change, before it is made. `names` gives its action and its resource.
    pub fn change(&self, names: impl FnOnce() -> (String, String)) -> Change {
        Change(self.0.clone().map(|request| {
            let (action, resource) = names();
            Box::new(Pending {
                request,
                action,
                resource: bounded(resource),
                details: Map::new(),
            })
        }))
    }
}

impl fmt::Debug for Trail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Trail").field(&self.0.is_some()).finish()
    }
}

/// A change in progress; the default records nothing. One that is dropped before its [end](Self::end) is recorded as
/// interrupted, so that a client cannot stay out of the log by hanging up.
#[derive(Debug, Default)]
#[must_use = "dropping it records the change as interrupted"]
pub struct Change(Option<Box<Pending>>);

struct Pending {
    request: Arc<Request>,
    action: String,
    resource: String,
    details: Map<String, Value>,
}

impl fmt::Debug for Pending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.action)
    }
}

impl Change {
    /// Whether a line will be written.
    #[must_use]
    pub fn is_recorded(&self) -> bool {
        self.0.is_some()
    }

    /// Replaces the action by a more exact one.
    pub fn set_action(&mut self, action: &str) {
        if let Some(pending) = &mut self.0 {
            action.clone_into(&mut pending.action);
        }
    }

    /// Replaces the resource by a more exact one.
    pub fn set_resource(&mut self, resource: String) {
        if let Some(pending) = &mut self.0 {
            pending.resource = bounded(resource);
        }
    }

    /// Adds a detail, which must be no secret.
    pub fn detail(&mut self, name: &str, value: impl Into<Value>) {
        let Some(pending) = &mut self.0 else { return };
        let value = match value.into() {
            Value::String(text) => bounded(text).into(),
            other => other,
        };
        pending.details.insert(name.to_owned(), value);
    }

    /// Adds the parameters of a query that are known to be no secrets.
    pub fn describe_query<'a>(&mut self, parameters: impl IntoIterator<Item = (&'a str, &'a str)>) {
        for (name, value) in parameters.into_iter().filter(|(name, _)| SAFE_FIELDS.contains(name)) {
            self.detail(name, value);
        }
    }

    /// Adds the names of a request's fields, and the values that are known to be no secrets.
    pub fn describe_request(&mut self, document: &Value) {
        if !self.is_recorded() {
            return;
        }
        for (name, value) in fields(document) {
            self.copy(&SAFE_FIELDS, name, value);
        }
        let names = fields(document).take(NAMES_MAX);
        let names: Vec<String> = names.map(|(name, _)| cut(name.to_owned(), NAME_BYTES_MAX)).collect();
        if !names.is_empty() {
            self.detail("fields", names);
        }
    }

    /// Adds the values of a response that are known to be no secrets: above all the id of what was created.
    pub fn describe_response(&mut self, document: &Value) {
        for (name, value) in fields(document) {
            self.copy(&SAFE_FIELDS, name, value);
            self.copy(&KEY_FIELDS, name, value);
        }
    }

    fn copy(&mut self, allowed: &[&str], name: &str, value: &Value) {
        if allowed.contains(&name) && matches!(value, Value::String(_) | Value::Bool(_) | Value::Number(_)) {
            self.detail(name, value.clone());
        }
    }

    /// Writes the line. `error` is the API's error code, if it has codes.
    pub fn end(mut self, status: StatusCode, error: Option<&str>) {
        if let Some(mut pending) = self.0.take() {
            pending.write(Some(status), error);
        }
    }

    /// Writes no line, because the parts of this change have their own.
    pub fn discard(mut self) {
        self.0 = None;
    }
}

impl Drop for Change {
    fn drop(&mut self) {
        if let Some(mut pending) = self.0.take() {
            pending.write(None, None);
        }
    }
}

impl Pending {
    fn write(&mut self, status: Option<StatusCode>, error: Option<&str>) {
        let request = &self.request;
        let (now_ms, actor) = (request.queue.clock.now_ms(), request.actor.get());
        let result = Outcome::of(status, error.is_some());
        if let Some(name) = request.name.get() {
            self.details.insert("name".to_owned(), name.as_str().into());
        }
        let line = Line {
            v: line::VERSION,
            time: line::timestamp(now_ms),
            api: request.api,
            action: &self.action,
            resource: &self.resource,
            result,
            status: status.map(|status| status.as_u16()),
            error,
            actor,
            client: request.client,
            request: request.id.as_deref(),
            details: &self.details,
        };
        let line = line.encode();
        // What may have changed something is always recorded, or callers could use up their allowance to hide it.
        let is_limited = match actor {
            Some(_) => status.is_some_and(|status| status.is_client_error() || status == StatusCode::NOT_IMPLEMENTED),
            None => result != Outcome::Success,
        };
        if !is_limited || request.queue.admits(actor.map(Actor::caller), line.len(), now_ms) {
            request.queue.push(&line);
        }
    }
}

/// The fields of `{"a": 1}`, of `{"user": {"a": 1}}`, or of the JSON patch `[{"path": "/a", "value": 1}]`.
fn fields(document: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let outer = document.as_object();
    let wrapped = outer.filter(|outer| outer.len() == 1);
    let inner = wrapped.and_then(|outer| outer.values().next()?.as_object());
    let patch = document.as_array().into_iter().flatten();
    let patched =
        patch.filter_map(|operation| Some((operation["path"].as_str()?.strip_prefix('/')?, &operation["value"])));
    let named = inner.or(outer).into_iter().flatten();
    named.map(|(name, value)| (name.as_str(), value)).chain(patched)
}
