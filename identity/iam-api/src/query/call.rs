//! The context of one request to an action, and its authorization by the caller's identity policies.

use std::sync::{Arc, OnceLock};

use access_policy::{Action, Context, Controls, Key, Resource, Value, authorize, equal_ignoring_case};
use iam::query::Request;
use iam::{Iam, Principal};
use parking_lot::Mutex;

use super::{Error, Params};
use crate::sts::Sts;

type Details = Vec<(&'static str, String)>;

pub(crate) struct Call<'a> {
    pub(crate) iam: &'a Iam,
    pub(crate) sts: &'a Sts,
    pub(crate) request: &'a Request<'a>,
    pub(crate) params: Params,
    pub(crate) action: &'static str,
    resource: OnceLock<String>,
    details: Mutex<Details>,
}

impl<'a> Call<'a> {
    pub(crate) fn new(
        iam: &'a Iam,
        sts: &'a Sts,
        request: &'a Request<'a>,
        action: &'static str,
    ) -> Result<Self, Error> {
        Ok(Self {
            iam,
            sts,
            request,
            params: Params::new(&request.parameters)?,
            action,
            resource: OnceLock::new(),
            details: Mutex::default(),
        })
    }

    pub(crate) fn principal(&self) -> Result<&Arc<Principal>, Error> {
        let unsigned = || Error::new(403, "MissingAuthenticationToken", "This action needs a signed request.");
        self.request.principal.as_ref().ok_or_else(unsigned)
    }

    /// Names the resource in the audit log.
    pub(crate) fn note_resource(&self, arn: &str) {
        self.resource.get_or_init(|| arn.to_owned());
    }

    /// Adds a detail to the audit log's line.
    pub(crate) fn note(&self, name: &'static str, value: impl AsRef<str>) {
        self.details.lock().push((name, format!("{:.1024}", value.as_ref())));
    }

    pub(crate) fn into_notes(self) -> (Option<String>, Details) {
        (self.resource.into_inner(), self.details.into_inner())
    }

    /// Authorizes the request's action on a resource of the caller's account.
    pub(crate) fn authorize(&self, arn: &str, tags: &[(String, String)]) -> Result<(), Error> {
        self.authorize_action(self.action, arn, tags, None)
    }

    /// `boundary` is the ARN of the resource's permissions boundary.
    pub(crate) fn authorize_action(
        &self,
        action: &str,
        arn: &str,
        tags: &[(String, String)],
        boundary: Option<&str>,
    ) -> Result<(), Error> {
        self.note_resource(arn);
        let principal = self.principal()?;
        let context = Keys {
            call: self,
            request_tags: self.params.tags()?,
            removed_tags: self.params.tag_keys()?,
            resource_tags: tags,
            boundary,
        };
        let request = access_policy::Request {
            requester: principal.requester(),
            action: Action::Other(action),
            resource: Resource::Arn(arn),
            context: &context,
        };
        if authorize(&request, &Controls::owned_by(principal.identity.account())).is_allowed() {
            return Ok(());
        }
        // The resource's ARN would show whether it exists.
        let mut message = format!(
            "User: {} is not authorized to perform: {action}.",
            principal.caller_arn()
        );
        if principal.token.is_some() {
            message.push_str(" Use a key of a project manager, or one from `halo admin key create --root`.");
        }
        Err(Error::denied(message))
    }
}

/// The condition keys of an IAM request.
struct Keys<'a> {
    call: &'a Call<'a>,
    request_tags: Vec<(String, String)>,
    removed_tags: Vec<&'a str>,
    resource_tags: &'a [(String, String)],
    boundary: Option<&'a str>,
}

impl Context for Keys<'_> {
    fn get(&self, key: Key<'_>) -> Option<Value<'_>> {
        let Call { params, request, .. } = self.call;
        match key {
            Key::RequestTag(name) => tag(&self.request_tags, name),
            Key::ResourceTag(name) => tag(self.resource_tags, name),
            Key::TagKeys => {
                let added = self.request_tags.iter().map(|(key, _)| key.as_str());
                let keys: Vec<_> = added.chain(self.removed_tags.iter().copied()).map(Into::into).collect();
                (!keys.is_empty()).then_some(Value::List(keys))
            }
            Key::PolicyArn => params.optional("PolicyArn").map(Value::from),
            Key::PermissionsBoundary => params
                .optional("PermissionsBoundary")
                .or(self.boundary)
                .map(Value::from),
            _ => request
                .context
                .get(key)
                .or_else(|| request.principal.as_ref()?.session.as_ref()?.get(key)),
        }
    }
}

fn tag<'a>(tags: &'a [(String, String)], name: &str) -> Option<Value<'a>> {
    let (_, value) = tags.iter().find(|(key, _)| equal_ignoring_case(key, name))?;
    Some(value.as_str().into())
}
