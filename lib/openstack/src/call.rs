//! One request: its caller, action and parameters.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use audit::Trail;
use futures::StreamExt;
use http::header::CONTENT_LENGTH;
use http::{HeaderMap, Method};
use identity::DEFAULT_DOMAIN;
use identity::policy::{self, Action, Target};
use identity::token::{ProjectRef, TokenContext};
use serde_json::Value;

use crate::access_log::Room;
use crate::refusal::Refusal;

/// The head of a request, as its refusal needs it.
#[derive(Clone, Debug)]
pub struct Asked {
    /// The method.
    pub method: Method,
    /// Path and query as sent.
    pub path: String,
    /// Where the service is reached: scheme, host, port.
    pub base: String,
    /// All headers.
    pub headers: HeaderMap,
    /// The id that the answer carries.
    pub request_id: String,
}

impl Asked {
    /// A header's text; the first one of that name.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

/// A request on its way to its handler, which may do what [`Self::allow`] says.
pub struct Call<S> {
    /// The service's state.
    pub service: Arc<S>,
    /// What the endpoint asks the policy table for.
    pub action: Action,
    /// Who asks; none without a valid token.
    pub caller: Option<Arc<TokenContext>>,
    /// The token as sent.
    pub auth_token: Option<String>,
    /// Parameters of the path, decoded.
    pub parameters: HashMap<String, String>,
    /// Parameters of the query, decoded, in their order.
    pub query: Vec<(String, String)>,
    /// The document; null without one.
    pub body: Value,
    /// The method.
    pub method: Method,
    /// Path and query as sent.
    pub path: String,
    /// Where the service is reached: scheme, host, port.
    pub base: String,
    /// All headers.
    pub headers: HeaderMap,
    /// The id that the answer carries.
    pub request_id: String,
    /// The client's address ([`http_server::customer`]). Behind a load balancer that is not trusted it is the balancer's.
    pub peer: Option<IpAddr>,
    pub(crate) trail: Trail,
    pub(crate) stream: Mutex<Option<store::Body>>,
    /// The document counts for as long as a handler has it.
    pub(crate) _room: Option<Room>,
}

impl<S> Call<S> {
    /// A parameter of the path.
    #[must_use]
    pub fn parameter(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
    }

    /// A parameter of the query; the first one of that name.
    #[must_use]
    pub fn filter(&self, name: &str) -> Option<&str> {
        self.filters(name).next()
    }

    /// All parameters of the query with that name.
    pub fn filters(&self, name: &str) -> impl Iterator<Item = &str> {
        let found = self.query.iter().filter(move |(key, _)| key == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Whether a flag of the query is set: present, and not `0` or `false`.
    #[must_use]
    pub fn flag(&self, name: &str) -> bool {
        self.filter(name)
            .is_some_and(|value| value != "0" && !value.eq_ignore_ascii_case("false"))
    }

    /// Whether a parameter is in the query at all, with or without a value.
    #[must_use]
    pub fn flag_present(&self, name: &str) -> bool {
        self.filter(name).is_some()
    }

    /// A header's text; the first one of that name.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// The declared length of the body; none when it comes in chunks.
    #[must_use]
    pub fn content_length(&self) -> Option<u64> {
        self.header(CONTENT_LENGTH.as_str())?.parse().ok()
    }

    /// The body of an endpoint that takes a stream, once; empty afterwards. It fails when the client stalls, hangs up, or
    /// sends less than it promised.
    pub fn take_stream(&self) -> store::Body {
        let taken = self.stream.lock().unwrap_or_else(PoisonError::into_inner).take();
        taken.unwrap_or_else(|| futures::stream::empty().boxed())
    }

    /// Who asks.
    ///
    /// # Errors
    /// [`Refusal::Unauthorized`].
    pub fn caller(&self) -> Result<&TokenContext, Refusal> {
        self.caller.as_deref().ok_or(Refusal::Unauthorized)
    }

    /// Tells the audit log who has just logged in.
    pub fn logged_in(&self, context: &TokenContext) {
        self.trail.identify(|| context.actor());
    }

    /// Tells the audit log the name of what is being deleted, since its id cannot be looked up afterwards.
    pub fn deleting(&self, name: &str) {
        self.trail.name_resource(name);
    }

    /// The project the caller acts in.
    ///
    /// # Errors
    /// [`Refusal::Forbidden`] for a token that is for none.
    pub fn project(&self) -> Result<&ProjectRef, Refusal> {
        let project = self.caller()?.project();
        project
            .ok_or_else(|| Refusal::Forbidden("This request requires a token that is scoped to a project.".to_owned()))
    }

    /// Refuses unless the policy grants the endpoint's action on the target.
    ///
    /// # Errors
    /// [`Refusal::Forbidden`].
    pub fn allow(&self, target: &Target<'_>) -> Result<(), Refusal> {
        if self.may(target) {
            Ok(())
        } else {
            Err(Refusal::not_allowed(self.action))
        }
    }

    /// Whether the policy grants the endpoint's action on the target.
    #[must_use]
    pub fn may(&self, target: &Target<'_>) -> bool {
        policy::allowed(self.action, self.caller.as_deref(), target)
    }

    /// Refuses a token that was made for a purpose: it must not make credentials that outlive or outdo it.
    ///
    /// # Errors
    /// [`Refusal::Forbidden`].
    pub fn refuse_delegated(&self) -> Result<(), Refusal> {
        if self.caller()?.is_delegated() {
            Err(Refusal::not_allowed(self.action))
        } else {
            Ok(())
        }
    }

    /// The domain something is made in when none is named.
    #[must_use]
    pub fn own_domain(&self) -> &str {
        let domain = self.caller.as_deref().and_then(TokenContext::domain);
        domain.map_or(DEFAULT_DOMAIN, |domain| &domain.id)
    }

    /// The domain a listing is about: the one asked for, else the caller's own when the token is scoped to one.
    #[must_use]
    pub fn listed_domain(&self) -> Option<&str> {
        let own = self.caller.as_deref().and_then(TokenContext::domain);
        self.filter("domain_id").or(own.map(|domain| domain.id.as_str()))
    }
}
