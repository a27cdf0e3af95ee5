//! Decides whether a caller may assume a role.

use access_policy::{Action, Context, Controls, Key, Request, Requester, Resource, Value, authorize};
use iam::{Principal, Role};

use super::request::{Attributes, RoleRequest, tag};
use crate::federation::{WebClaims, provider_name};

#[derive(Clone, Copy)]
pub(super) enum Caller<'a> {
    Signed(&'a Principal),
    Web(&'a WebIdentity<'a>),
}

/// A verified token whose issuer and audience the role's account has registered.
pub(super) struct WebIdentity<'a> {
    pub(super) claims: &'a WebClaims,
    pub(super) audience: &'a str,
    pub(super) provider_arn: String,
}

pub(super) struct Attempt<'a> {
    pub(super) caller: Caller<'a>,
    pub(super) request: &'a RoleRequest<'a>,
    pub(super) attributes: &'a Attributes,
    pub(super) role: &'a Role,
    pub(super) connection: &'a (dyn Context + Sync),
}

impl Attempt<'_> {
    /// The first permission that the caller lacks: `action`, then those for the session's attributes.
    pub(super) fn denied_action(&self, action: &'static str) -> Option<&'static str> {
        let tags = self.attributes.all_tags().next().map(|_| "sts:TagSession");
        let source = self
            .attributes
            .source_identity
            .as_ref()
            .map(|_| "sts:SetSourceIdentity");
        [Some(action), tags, source]
            .into_iter()
            .flatten()
            .find(|action| !self.allows(action))
    }

    fn allows(&self, action: &str) -> bool {
        let role = &self.role.principal.identity;
        let request = Request {
            requester: match self.caller {
                Caller::Signed(principal) => principal.requester(),
                Caller::Web(WebIdentity { provider_arn, .. }) => Requester::Federated { provider_arn },
            },
            action: Action::Other(action),
            resource: Resource::Arn(&role.arn),
            context: self,
        };
        let controls = Controls {
            policy: Some(&self.role.trust),
            ..Controls::owned_by(role.account())
        };
        authorize(&request, &controls).is_allowed()
    }
}

impl Context for Attempt<'_> {
    fn get(&self, key: Key<'_>) -> Option<Value<'_>> {
        let attributes = self.attributes;
        let text = match (key, self.caller) {
            (Key::ExternalId, _) => self.request.external_id,
            (Key::RoleSessionName, _) => Some(self.request.session_name),
            (Key::RequestedSourceIdentity, _) => attributes.source_identity.as_deref(),
            (Key::RequestTag(name), _) => tag(attributes.all_tags(), name),
            (Key::ResourceTag(name), _) => tag(&self.role.principal.identity.tags, name),
            (Key::TagKeys, _) => return list(attributes.all_tags().map(|(key, _)| key)),
            (Key::FederatedProvider, Caller::Web(web)) => Some(web.provider_arn.as_str()),
            (Key::Claim { provider, claim }, Caller::Web(web)) => return web.claim(provider, claim),
            _ => return self.connection.get(key),
        };
        text.map(Value::from)
    }
}

impl WebIdentity<'_> {
    fn claim(&self, provider: &str, name: &str) -> Option<Value<'_>> {
        let claims = self.claims;
        if !provider.eq_ignore_ascii_case(provider_name(&claims.iss)) {
            return None;
        }
        match (name.to_ascii_lowercase().as_str(), &claims.aud[..]) {
            ("sub", _) => Some(claims.sub.as_str().into()),
            ("aud", _) => Some(self.audience.into()),
            ("oaud", [only]) => Some(only.as_str().into()),
            ("oaud", all) => list(all),
            ("azp", _) => claims.azp.as_deref().map(Value::from),
            ("amr", _) => list(&claims.amr),
            ("email", _) => claims.email.as_deref().map(Value::from),
            _ => None,
        }
    }
}

fn list<'a>(values: impl IntoIterator<Item = &'a String>) -> Option<Value<'a>> {
    let values: Vec<_> = values.into_iter().map(Into::into).collect();
    (!values.is_empty()).then_some(Value::List(values))
}
