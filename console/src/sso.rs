//! Single sign-on. The provider returns the browser to a page, which sends the code here with the ticket that it kept. Unlike a
//! cookie, that ticket cannot be planted by a page on another port.

use audit::Importance;
use axum::Json;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::ORIGIN;
use http::request::Parts;
use identity::IdentityError;
use identity::sso::SsoError;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::call::read_json;
use crate::error::{Error, Result};
use crate::headers::text_of;
use crate::{ConsoleParts, auditing, login};

#[derive(Deserialize)]
struct Begin {
    prompt: bool,
}

#[derive(Deserialize)]
struct Finish {
    ticket: String,
    state: String,
    code: String,
}

pub(crate) async fn providers(parts: &ConsoleParts) -> Result<Response> {
    let all = parts.identity.directory().sso().providers().await?;
    let shown = all
        .iter()
        .map(|provider| json!({ "name": provider.name, "label": provider.settings.label }));
    Ok(Json(shown.collect::<Value>()).into_response())
}

pub(crate) async fn begin(parts: &ConsoleParts, head: &Parts, name: &str, body: Body) -> Result<Response> {
    let Begin { prompt } = read_json(body).await?;
    let origin =
        text_of(&head.headers, ORIGIN).ok_or_else(|| Error::bad_request("The request has no Origin header."))?;
    // Each provider has its own path, so that one cannot obtain the code of another.
    let redirect_uri = format!("{origin}/sso/{name}");
    let (url, ticket) = parts
        .identity
        .directory()
        .sso()
        .begin(name, redirect_uri, prompt)
        .await?;
    Ok(Json(json!({ "url": url, "ticket": ticket })).into_response())
}

pub(crate) async fn finish(parts: &ConsoleParts, head: &Parts, name: &str, body: Body) -> Result<Response> {
    let Finish { ticket, state, code } = read_json(body).await?;
    let login = async {
        let user = parts
            .identity
            .directory()
            .sso()
            .finish(name, &ticket, &state, &code)
            .await?;
        parts.identity.sso_token(user).await
    };
    let issued = match login.await {
        Ok(issued) => issued,
        Err(error) => {
            return auditing::end(
                auditing::begin(head, None, Importance::Routine, "SingleSignOn"),
                Err(error.into()),
            );
        }
    };
    let change = auditing::begin(head, Some(&issued.context), Importance::Routine, "SingleSignOn");
    auditing::end(change, login::session_of(parts, head, &issued.token).await)
}

impl From<SsoError> for Error {
    fn from(error: SsoError) -> Self {
        match error {
            SsoError::Identity(IdentityError::NotFound(..)) => {
                Self::not_found("This cluster has no such identity provider.")
            }
            SsoError::Identity(cause) => cause.into(),
            SsoError::Settings(cause) => Self::internal(cause),
            _ if error.is_temporary() => Self::unavailable(error.to_string()),
            _ => Self::new(StatusCode::UNAUTHORIZED, "refused", error.to_string()),
        }
    }
}
