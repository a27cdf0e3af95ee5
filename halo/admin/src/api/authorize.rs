//! Authenticates the caller and authorizes the request against the identity service's policy table (SEC-1).
//!
//! ```text
//! Authorization: Bearer <admin token>   the operator, as a system administrator
//! X-Auth-Token: <identity token>        the token's user, with the token's roles
//! ```

use std::sync::Arc;

use axum::RequestExt;
use axum::extract::{RawPathParams, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::header::AUTHORIZATION;
use http::{HeaderMap, StatusCode};
use identity::policy::{self, Action, Target};
use identity::token::{ROLE_ADMIN, ROLE_READER, Scope, TokenContext, TokenError};

use super::refusal::ApiError;
use super::{AdminParts, auditing};

/// What the admin API is called in access rules of application credentials.
const SERVICE: &str = "cluster";
/// What the operator is called.
const OPERATOR: &str = "operator";

/// An endpoint's action, and the parts it is judged with.
#[derive(Clone)]
pub(super) struct Guard {
    pub(super) parts: Arc<AdminParts>,
    pub(super) action: Action,
}

/// Lets a request pass that the policy table grants, and records it in the audit log either way.
pub(super) async fn authorize(State(guard): State<Guard>, mut request: Request, next: Next) -> Response {
    let (trail, mut change) = auditing::begin(&guard.parts.audit, guard.action, &request);
    let caller = caller(&guard.parts, request.headers()).await;
    if let Ok(Some(caller)) = &caller {
        trail.identify(|| caller.actor());
    }
    let path = request
        .extract_parts::<RawPathParams>()
        .await
        .ok()
        .filter(|_| guard.action == Action::ClusterReadUsage);
    let project = path.iter().flatten().find(|(name, _)| *name == "project");
    let target = project.map_or_else(Target::default, |(_, id)| Target::project(id));
    let response = match caller.and_then(|caller| permit(guard.action, caller.as_deref(), &target, &request)) {
        Ok(()) => auditing::run(&mut change, request, next).await,
        Err(refused) => refused.into_response(),
    };
    change.end(response.status(), None);
    response
}

fn permit(
    action: Action,
    caller: Option<&TokenContext>,
    target: &Target<'_>,
    request: &Request,
) -> Result<(), ApiError> {
    let by_rules = caller.is_none_or(|caller| caller.allows(SERVICE, request.method().as_str(), request.uri().path()));
    if by_rules && policy::allowed(action, caller, target) {
        Ok(())
    } else if caller.is_none() {
        Err(ApiError::new(StatusCode::UNAUTHORIZED, "the token is missing or wrong"))
    } else {
        Err(ApiError::new(
            StatusCode::FORBIDDEN,
            format!("you are not authorized for {}", action.name()),
        ))
    }
}

/// Who asks; nobody without a good token. The admin token is compared in constant time.
async fn caller(parts: &AdminParts, headers: &HeaderMap) -> Result<Option<Arc<TokenContext>>, ApiError> {
    if let Some(given) = headers.get(AUTHORIZATION) {
        let given = given.as_bytes().strip_prefix(b"Bearer ");
        let operator = given.is_some_and(|token| parts.token.equals(token));
        let context = || TokenContext::vouched(OPERATOR, Scope::System, &[ROLE_ADMIN, ROLE_READER]);
        return Ok(operator.then(|| Arc::new(context())));
    }
    let Some(token) = headers.get("x-auth-token").and_then(|token| token.to_str().ok()) else {
        return Ok(None);
    };
    match parts.tokens.validate_token(token).await {
        Ok(context) => Ok(Some(context)),
        Err(TokenError::Invalid) => Ok(None),
        Err(error @ TokenError::Unavailable(_)) => {
            Err(ApiError::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string()))
        }
    }
}
