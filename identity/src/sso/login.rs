//! Logins with a bearer token, and in a browser.
//!
//! ```text
//! ticket = the JSON [expires_ms, flow], encrypted with the at-rest key under the name "sso-flow/1/PROVIDER"
//! ```
//! The browser keeps the ticket while it visits the provider, so a login stores nothing before it succeeds, and can end at any
//! process.

use std::collections::BTreeSet;

use oidc::Flow;
use serde_json::json;

use super::{Sso, SsoError};
use crate::model::{Mark, PayloadScope, TokenPayload, User};
use crate::rights::{self, Place};
use crate::row::{PROJECTS, USERS};
use crate::seal::Sealed;
use crate::token::AuthMethod;
use crate::{Identity, IdentityError, IssuedToken};

const FLOW_MS: u64 = 15 * 60_000;

fn counted(result: Result<String, SsoError>) -> Result<String, SsoError> {
    let word = match &result {
        Ok(_) => "success",
        Err(SsoError::Denied(_)) => "denied",
        Err(error) if error.is_temporary() => "unavailable",
        Err(_) => "invalid",
    };
    metrics::counter!("halo_sso_logins_total", "result" => word).increment(1);
    result
}

impl Sso {
    /// Logs in with a JWT, and returns the user's id. Without a name, the token's issuer selects the provider.
    ///
    /// # Errors
    /// [`SsoError`].
    pub async fn log_in(&self, name: Option<&str>, token: &str) -> Result<String, SsoError> {
        let login = async {
            let (provider, claims) = self.verify(name, token).await?;
            self.check_complete(&provider, &claims).await?;
            self.admit(provider, claims).await
        };
        counted(Box::pin(login).await)
    }

    /// Returns the URL at which a browser logs in, and its ticket.
    ///
    /// # Errors
    /// When there is no such provider.
    pub async fn begin(&self, name: &str, redirect_uri: String, prompt: bool) -> Result<(String, String), SsoError> {
        let (records, provider) = (&self.records, self.provider(name).await?);
        let flow = Flow {
            redirect_uri,
            state: records.new_id(),
            nonce: records.new_id(),
            verifier: records.new_id() + &records.new_id(),
        };
        let text = json!([records.now_ms() + FLOW_MS, flow]).to_string();
        let ticket = self.sealer.seal(&*records.rng, &format!("sso-flow/1/{name}"), &text);
        Ok((
            self.client(&provider)?.authorization_url(&flow, prompt),
            ticket.to_text(),
        ))
    }

    /// Ends a browser's login, and returns the user's id.
    ///
    /// # Errors
    /// [`SsoError`].
    pub async fn finish(&self, name: &str, ticket: &str, state: &str, code: &str) -> Result<String, SsoError> {
        let login = async {
            let (provider, now_ms) = (self.provider(name).await?, self.records.now_ms());
            let (_, flow) = Sealed::from_text(ticket)
                .and_then(|sealed| self.sealer.open(&format!("sso-flow/1/{name}"), &sealed))
                .and_then(|text| serde_json::from_str::<(u64, Flow)>(&text).ok())
                .filter(|(expires_ms, flow)| now_ms < *expires_ms && flow.state == state)
                .ok_or(oidc::Error::Invalid(
                    "This login was not started in this tab, or has expired. Log in again.",
                ))?;
            let (client, secret) = (self.client(&provider)?, self.secret(&provider)?);
            let claims = client
                .redeem(&flow, code, secret.as_deref().map(String::as_str), now_ms)
                .await?;
            self.admit(provider, claims).await
        };
        counted(Box::pin(login).await)
    }

    /// Whether a user was created, or has been disabled, since a session began.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn has_ended(&self, user: &str, begun_ms: u64) -> Result<bool, IdentityError> {
        let Some(row) = self.records.peek::<User>(USERS, user).await? else {
            return Ok(true);
        };
        let domain = rights::usable_domain(&self.records, &row.domain_id).await?;
        Ok(domain.is_none_or(|(_, from_ms)| begun_ms < from_ms.max(row.tokens_from_ms)))
    }

    /// The id of a project, given by its id or by a name that only one of the user's projects has.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn project_of(&self, user: &str, given: &str) -> Result<Option<String>, IdentityError> {
        if self.records.recent::<Mark>(PROJECTS, given).await?.is_some() {
            return Ok(Some(given.to_owned()));
        }
        let mut named = BTreeSet::new();
        for assignment in rights::assigned_to(&self.records, user).await? {
            if let Place::Project(id) = assignment.place
                && self.name_of(PROJECTS, &id).await? == given
            {
                named.insert(id);
            }
        }
        Ok(named.pop_first().filter(|_| named.is_empty()))
    }
}

impl Identity {
    /// An unscoped token for a user whom [`Sso`] has just logged in.
    ///
    /// # Errors
    /// When the user is disabled.
    pub async fn sso_token(&self, user: String) -> Result<IssuedToken, SsoError> {
        let payload = TokenPayload {
            user,
            scope: PayloadScope::Unscoped,
            methods: vec![AuthMethod::Openid],
            issued_ms: self.records.now_ms(),
            expires_ms: crate::login::expiry(self, None),
            audit: self.records.rng.u128().to_be_bytes(),
            parent_audit: None,
            application_credential: None,
            trust: None,
            access_key: None,
        };
        Ok(self.issue(payload).await?)
    }
}
