//! Keystone's implementation of the `openstack` crate's service trait, and its error format.

use std::ops::Deref;
use std::sync::Arc;

use axum::Router;
use axum::response::Response;
use http::header::WWW_AUTHENTICATE;
use http::{HeaderValue, StatusCode};
use identity::Identity;
use openstack::{Asked, Kit, Refusal, Route, Service};
use serde_json::json;

use crate::routes::ROUTES;

/// The service's state: identity, and nothing of its own.
pub struct Keystone(Arc<Identity>);

impl Deref for Keystone {
    type Target = Identity;

    fn deref(&self) -> &Identity {
        &self.0
    }
}

impl Service for Keystone {
    const NAME: &'static str = "identity";

    fn routes() -> &'static [Route<Self>] {
        ROUTES
    }

    fn refuse(&self, refusal: &Refusal, asked: &Asked) -> Response {
        let status = refusal.status();
        let body = json!({
            "error": { "code": status.as_u16(), "message": refusal.to_string(), "title": refusal.title() }
        });
        let mut response = openstack::document(status, &body);
        if status == StatusCode::UNAUTHORIZED
            && let Ok(challenge) = HeaderValue::try_from(format!("Keystone uri=\"{}/v3\"", asked.base))
        {
            response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
        }
        response
    }
}

/// The Identity API over HTTP.
pub fn router(identity: Arc<Identity>, kit: Kit) -> Router {
    openstack::router(Arc::new(Keystone(identity)), kit)
}
