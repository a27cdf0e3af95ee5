//! Keystone's implementation of the `openstack` crate's service trait, and its error format.

use std::ops::Deref;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use http::header::WWW_AUTHENTICATE;
use http::{HeaderValue, Method, StatusCode};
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
            && let Ok(challenge) = HeaderValue::try_from(format!("Keystone uri=\"{}/v3\"", asked.base).into_bytes())
        {
            response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
        }
        response
    }
}

/// The Identity API over HTTP.
pub fn router(identity: Arc<Identity>, kit: Kit) -> Router {
    let router = openstack::router(Arc::new(Keystone(identity.clone())), kit);
    router.route_layer(from_fn_with_state(identity, settle_repeated_deletion))
}

/// A client takes 404 for "already deleted", but the request that did it may not have settled yet.
async fn settle_repeated_deletion(State(identity): State<Arc<Identity>>, request: Request, next: Next) -> Response {
    let is_deletion = request.method() == Method::DELETE;
    let response = next.run(request).await;
    if is_deletion && response.status() == StatusCode::NOT_FOUND {
        identity.records().settle().await;
    }
    response
}
