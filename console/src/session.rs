//! Finds a request's session, and renews it while it is used.

use http::request::Parts;
use http::{HeaderValue, StatusCode};
use identity::session::{SESSION_MS_MAX, Session};
use identity::token::TokenError;
use serde::{Deserialize, Serialize};

use crate::cookie::Cookie;
use crate::error::{Error, Result};
use crate::{ConsoleParts, origin};

/// Cookies of our name that one request may have.
const COOKIES_MAX: usize = 8;
/// The cookie is replaced once that extends it by a minute, or by a tenth of a shorter idle limit.
const RENEWAL_MS: u64 = 60_000;

/// Settings under `[console]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConsoleOptions {
    /// A session ends after so many seconds without a request.
    pub session_idle_s: u64,
    /// A session ends so many seconds after the login.
    pub session_max_s: u64,
    /// The EC2 endpoint to show with new access keys. The service catalog does not list it.
    pub ec2_url: Option<String>,
    /// The S3 endpoint to show, instead of the service catalog's.
    pub s3_url: Option<String>,
}

impl Default for ConsoleOptions {
    fn default() -> Self {
        Self {
            session_idle_s: 8 * 3600,
            session_max_s: 7 * 86_400,
            ec2_url: None,
            s3_url: None,
        }
    }
}

impl ConsoleOptions {
    /// Validates the settings.
    ///
    /// # Errors
    /// Names the setting that is out of range.
    pub fn check(&self) -> Result<(), String> {
        let most = SESSION_MS_MAX / 1000;
        for (name, seconds) in [
            ("session_idle_s", self.session_idle_s),
            ("session_max_s", self.session_max_s),
        ] {
            if !(1..=most).contains(&seconds) {
                return Err(format!("{name} must be between 1 and {most}"));
            }
        }
        Ok(())
    }

    /// When a session expires that is used now.
    fn expiry_ms(&self, session: &Session, now_ms: u64) -> u64 {
        let after = |ms: u64, seconds: u64| ms.saturating_add(seconds.saturating_mul(1000));
        after(now_ms, self.session_idle_s).min(after(session.started_ms(), self.session_max_s))
    }
}

/// A session and the cookie that carries it.
pub(crate) struct LoggedIn {
    pub(crate) session: Session,
    pub(crate) cookie: Cookie,
}

impl LoggedIn {
    pub(crate) async fn find(parts: &ConsoleParts, head: &Parts) -> Result<Option<Self>> {
        // The secure cookie also arrives over plain HTTP, from a proxy that ends TLS and is not configured as trusted.
        let secure = Self::open(parts, head, Cookie::new(&parts.cluster, true)).await?;
        if secure.is_some() || origin::is_https(&head.extensions) {
            return Ok(secure);
        }
        Self::open(parts, head, Cookie::new(&parts.cluster, false)).await
    }

    /// A page on another port can add its author's session under the same name. Choosing either could send the user's
    /// uploads to the wrong account.
    async fn open(parts: &ConsoleParts, head: &Parts, cookie: Cookie) -> Result<Option<Self>> {
        let ambiguous = || {
            let message = "The browser sent several sessions. Delete this site's cookies and log in again.";
            Error::new(StatusCode::BAD_REQUEST, "several_sessions", message)
        };
        let values = cookie.values(&head.headers);
        if values.len() > COOKIES_MAX {
            return Err(ambiguous());
        }
        let mut found: Option<Session> = None;
        for value in values {
            match parts.identity.open_session(value).await {
                Ok(session) if found.as_ref().is_some_and(|other| other.id() != session.id()) => {
                    return Err(ambiguous());
                }
                Ok(session) => found = Some(session),
                Err(TokenError::Invalid) => {}
                Err(unavailable) => return Err(unavailable.into()),
            }
        }
        let now_ms = parts.clock.now_ms();
        let found = found.filter(|session| parts.options.expiry_ms(session, now_ms) > now_ms);
        Ok(found.map(|session| Self { session, cookie }))
    }

    pub(crate) async fn set_cookie(&self, parts: &ConsoleParts) -> Result<HeaderValue> {
        let expires_ms = parts.options.expiry_ms(&self.session, parts.clock.now_ms());
        let sealed = parts.identity.seal_session(&self.session, expires_ms).await?;
        self.cookie.header(Some(&sealed))
    }

    /// The `Set-Cookie` for a response that is ready, if one is due. After a failure the next request renews it.
    pub(crate) async fn renewal(&self, parts: &ConsoleParts) -> Option<HeaderValue> {
        let expires_ms = parts.options.expiry_ms(&self.session, parts.clock.now_ms());
        let step_ms = RENEWAL_MS.min(parts.options.session_idle_s.saturating_mul(100));
        if expires_ms.abs_diff(self.session.expires_ms()) < step_ms {
            return None;
        }
        // A slow response of a session that has ended must not overwrite the cookie of the next login.
        parts.identity.session_user(&self.session).await.ok()?;
        self.set_cookie(parts).await.ok()
    }
}
