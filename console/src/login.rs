//! Login and logout. Keystone's own API checks the password, so its lockout, LDAP, second factors and audit lines apply.

use audit::Importance;
use axum::body::Body;
use axum::response::{AppendHeaders, IntoResponse, Response};
use http::header::{CONTENT_TYPE, ORIGIN, SET_COOKIE};
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode};
use identity::{DEFAULT_DOMAIN, PASSCODE_REQUIRED, PASSWORD_EXPIRED, PASSWORD_MUST_CHANGE};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::call::{api_request, read_json};
use crate::cookie::Cookie;
use crate::error::{Error, Result};
use crate::headers::text_of;
use crate::session::LoggedIn;
use crate::{ConsoleParts, auditing, health, origin, profile, query};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Credentials {
    user: String,
    password: String,
    domain: Option<String>,
    passcode: Option<String>,
    new_password: Option<String>,
}

/// A form sends its unused fields empty.
fn filled(field: &Option<String>) -> Option<&str> {
    field.as_deref().filter(|text| !text.is_empty())
}

impl Credentials {
    fn token_request(&self) -> Value {
        let domain = filled(&self.domain).map_or(json!({ "id": DEFAULT_DOMAIN }), |name| json!({ "name": name }));
        let proof =
            |field: &str, secret: &str| json!({ "user": { "name": self.user, "domain": domain, field: secret } });
        let password = proof("password", filled(&self.new_password).unwrap_or(&self.password));
        let identity = match filled(&self.passcode) {
            Some(code) => {
                json!({ "methods": ["password", "totp"], "password": password, "totp": proof("passcode", code) })
            }
            None => json!({ "methods": ["password"], "password": password }),
        };
        json!({ "auth": { "identity": identity, "scope": "unscoped" } })
    }
}

pub(crate) async fn log_in(parts: &ConsoleParts, head: &Parts, body: Body) -> Result<Response> {
    let result = start_session(parts, head, &read_json(body).await?).await;
    let outcome = result.as_ref().map_or_else(|error| error.code, |_| "success");
    metrics::counter!("halo_console_logins_total", "result" => outcome).increment(1);
    result
}

async fn start_session(parts: &ConsoleParts, head: &Parts, credentials: &Credentials) -> Result<Response> {
    if !health::is_available(parts).await {
        return Err(Error::outage());
    }
    if let Some(new) = filled(&credentials.new_password) {
        change_password(parts, head, credentials, new).await?;
    }
    let issued = post(parts, head, "/v3/auth/tokens", &credentials.token_request()).await?;
    if !issued.status().is_success() {
        return Err(refusal(issued, credentials).await);
    }
    let token = text_of(issued.headers(), "x-subject-token").unwrap_or_default();
    session_of(parts, head, token).await
}

/// The response to a login that gave this token.
pub(crate) async fn session_of(parts: &ConsoleParts, head: &Parts, token: &str) -> Result<Response> {
    let is_secure = origin::is_https(&head.extensions)
        || text_of(&head.headers, ORIGIN).is_some_and(|origin| origin.starts_with("https://"));
    let session = parts.identity.start_session(token).await.map_err(|error| match error {
        identity::token::TokenError::Invalid => Error::unavailable(
            "The identity service's token is not valid here. Check console.identity_urls and the nodes' clocks.",
        ),
        unavailable => unavailable.into(),
    })?;
    let user = LoggedIn {
        session,
        cookie: Cookie::new(&parts.cluster, is_secure),
    };
    let document = profile::session(parts, &user.session).await?;
    Ok(([(SET_COOKIE, user.set_cookie(parts).await?)], document).into_response())
}

async fn change_password(parts: &ConsoleParts, head: &Parts, credentials: &Credentials, new: &str) -> Result<()> {
    let id = parts
        .identity
        .user_id(filled(&credentials.domain), &credentials.user)
        .await?;
    // An unknown user costs the same hash as a known one.
    let path = format!("/v3/users/{}/password", query::encode(id.as_deref().unwrap_or("-")));
    let change = json!({ "user": { "original_password": credentials.password, "password": new } });
    let response = post(parts, head, &path, &change).await?;
    // After a 401 the login decides: an earlier attempt may have changed the password and then lacked the one-time password.
    if response.status().is_success() || response.status() == StatusCode::UNAUTHORIZED {
        return Ok(());
    }
    Err(refusal(response, credentials).await)
}

async fn post(parts: &ConsoleParts, head: &Parts, path: &str, document: &Value) -> Result<Response> {
    let mut request = api_request(head, Method::POST, path, document.to_string().into())?;
    request
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    parts.targets.identity.send("identity", request).await
}

async fn refusal(response: Response, credentials: &Credentials) -> Error {
    let status = response.status();
    let document: Value = read_json(response.into_body()).await.unwrap_or_default();
    let (code, message) = match (status.as_u16(), document["error"]["message"].as_str()) {
        (401, Some(PASSCODE_REQUIRED)) => (
            "passcode_required",
            "Enter the one-time password from your authenticator app.",
        ),
        (401, Some(PASSWORD_EXPIRED)) => ("password_expired", "Your password has expired. Choose a new one."),
        (401, Some(PASSWORD_MUST_CHANGE)) => (
            "password_expired",
            "An administrator set your password. Choose a new one.",
        ),
        (401, _) if filled(&credentials.passcode).is_some() => (
            "wrong_credentials",
            "The password or one-time password is wrong, or the account is locked. Each one-time password works once.",
        ),
        (401, _) => (
            "wrong_credentials",
            "The user name or password is wrong, or the account is locked or disabled.",
        ),
        (400..500, Some(message)) => ("refused", message),
        _ => {
            return Error::unavailable(
                "The identity service, or the domain's LDAP directory, is busy or unavailable. Try again.",
            );
        }
    };
    Error::new(status, code, message)
}

pub(crate) async fn log_out(parts: &ConsoleParts, head: &Parts, user: &LoggedIn) -> Result<Response> {
    let context = parts.identity.session_user(&user.session).await?;
    let change = auditing::begin(head, Some(&context), Importance::Routine, "Logout");
    let result = async {
        parts.identity.end_session(&user.session).await?;
        let cookies = [user.cookie.header(None)?, user.cookie.for_status().header(None)?];
        Ok((
            StatusCode::NO_CONTENT,
            AppendHeaders(cookies.map(|value| (SET_COOKIE, value))),
        )
            .into_response())
    };
    auditing::end(change, result.await)
}
