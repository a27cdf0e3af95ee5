//! Accepts an invitation. Its secret is in the fragment of the link, which browsers do not send, and then in a request's body.

use audit::Importance;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::request::Parts;
use identity::token::{Scope, TokenContext};
use identity::{IdentityError, LoginError};
use serde::Deserialize;

use crate::call::read_json;
use crate::error::{Error, Result};
use crate::{ConsoleParts, auditing};

const PASSWORD_CHARS_MIN: usize = 8;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Acceptance {
    name: String,
    secret: String,
    /// Without it, the invitation is only checked.
    password: Option<String>,
}

pub(crate) async fn accept(parts: &ConsoleParts, head: &Parts, body: Body) -> Result<Response> {
    let Acceptance { name, secret, password } = read_json(body).await?;
    parts.identity.check_invitation(&name, &secret).await.map_err(refusal)?;
    let done = StatusCode::NO_CONTENT.into_response();
    let Some(password) = password else { return Ok(done) };
    if password.chars().count() < PASSWORD_CHARS_MIN {
        return Err(Error::bad_request("A password has at least 8 characters."));
    }
    let user = TokenContext::vouched(&name, Scope::Unscoped, &[]);
    let (change, identity) = (
        auditing::begin(head, Some(&user), Importance::Important, "SignUp"),
        parts.identity.clone(),
    );
    // A browser that disconnects must not leave the invitation behind its user.
    let accepted = tokio::spawn(async move {
        let result = identity.accept_invitation(&name, &secret, &password).await;
        auditing::end(change, result.map(|()| done).map_err(refusal))
    });
    accepted.await.map_err(Error::internal)?
}

fn refusal(error: LoginError) -> Error {
    match error {
        LoginError::Unusable(why) => Error::new(StatusCode::GONE, "refused", why),
        LoginError::Identity(IdentityError::Invalid(why)) => Error::new(StatusCode::CONFLICT, "refused", why),
        LoginError::Identity(cause) => cause.into(),
        other => Error::bad_request(other.to_string()),
    }
}
