//! Halo as a provider's client: the authorization code flow with PKCE (RFC 7636), and bearer tokens.

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::{Request, StatusCode, header};
use http_client::Trust;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use url::Url;
use url::form_urlencoded::{Serializer, byte_serialize};

use crate::Error;
use crate::fetch::{self, Failure};
use crate::issuer::{Issuer, Source, discovery_url};
use crate::jwt::{Jwt, WebClaims};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Anybody can start an exchange, and a provider may hang.
const EXCHANGES_MAX: usize = 32;
/// Far above a token's limit, so that a user with thousands of groups is told the cause.
const TOKENS_BYTES_MAX: usize = 1 << 20;
const UNREACHABLE: Error =
    Error::Unreachable("The identity provider did not respond properly. Try again; the server's log has the cause.");

/// Halo's registration at a provider.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientOptions {
    /// The `iss` claim of its tokens.
    pub issuer: String,
    /// Halo's id there.
    pub client_id: String,
    /// The CAs of its certificate, as PEM; the system's by default.
    pub ca: Option<String>,
    /// Requested in addition to `openid`, `profile` and `email`.
    pub scopes: Vec<String>,
    /// Accepted in bearer tokens in addition to the client id.
    pub audiences: Vec<String>,
}

/// What Halo needs of a discovery document.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Endpoints {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
}

/// The values of one login, which its end must match.
#[derive(Serialize, Deserialize)]
pub struct Flow {
    /// Where the provider sends the browser back to.
    pub redirect_uri: String,
    /// Random; it returns with the code.
    pub state: String,
    /// Random; it returns in the ID token.
    pub nonce: String,
    /// Random and secret, of at least 43 characters.
    pub verifier: String,
}

/// A provider, with its cached keys.
pub struct Client {
    options: ClientOptions,
    authorization: Url,
    token: Url,
    has_basic_auth: bool,
    tls: Option<Trust>,
    issuer: Arc<Issuer>,
    exchanges: Semaphore,
}

impl ClientOptions {
    /// Reads the provider's discovery document.
    ///
    /// # Errors
    /// With a sentence for the operator.
    pub async fn discover(&self) -> Result<Endpoints, Failure> {
        let (url, tls) = (discovery_url(&self.issuer)?, self.trust()?);
        let fetched = timeout(TIMEOUT, fetch::json::<Endpoints>(&url, tls.as_ref(), None)).await;
        let endpoints = fetched.map_err(|_| "it did not respond in time")??;
        if endpoints.issuer != self.issuer {
            return Err(format!(
                "it calls itself {:?}, and the issuer must be exactly that",
                endpoints.issuer
            )
            .into());
        }
        let client = Client::new(self, &endpoints)?;
        let keys = timeout(TIMEOUT, client.issuer.fetch()).await?;
        keys.map_err(|error| format!("cannot read its signing keys: {error}"))?;
        Ok(endpoints)
    }

    fn trust(&self) -> Result<Option<Trust>, Failure> {
        Ok(match (fetch::secure_url(&self.issuer)?.scheme(), &self.ca) {
            ("https", Some(pem)) => Some(Trust::from_pem(pem.as_bytes())?),
            ("https", None) => Some(Trust::load(None)?),
            _ => None,
        })
    }
}

impl Client {
    /// It sends nothing yet.
    ///
    /// # Errors
    /// When a URL or the CA cannot be used.
    pub fn new(options: &ClientOptions, endpoints: &Endpoints) -> Result<Self, Failure> {
        let tls = options.trust()?;
        let checked = |text: &str| match fetch::secure_url(text)? {
            url if (url.scheme() == "https") == tls.is_some() => Ok(url),
            url => Err(Failure::from(format!("{url} has another scheme than the issuer"))),
        };
        let keys = Source::Keys(checked(&endpoints.jwks_uri)?);
        let methods = &endpoints.token_endpoint_auth_methods_supported;
        Ok(Self {
            authorization: checked(&endpoints.authorization_endpoint)?,
            token: checked(&endpoints.token_endpoint)?,
            // Providers disagree on how a secret is encoded in the header.
            has_basic_auth: !methods.iter().any(|name| name == "client_secret_post"),
            issuer: Arc::new(Issuer::at(&options.issuer, keys, tls.clone())),
            options: options.clone(),
            exchanges: Semaphore::new(EXCHANGES_MAX),
            tls,
        })
    }

    /// Where the browser logs in. With `prompt`, the provider is to ask even if the user has a session there.
    #[must_use]
    pub fn authorization_url(&self, flow: &Flow, prompt: bool) -> String {
        let scopes = format!("openid profile email {}", self.options.scopes.join(" "));
        let challenge = URL_SAFE_NO_PAD.encode(digest(&SHA256, flow.verifier.as_bytes()));
        // Google does not define `login`.
        let again = if self.options.issuer == "https://accounts.google.com" {
            "select_account"
        } else {
            "login"
        };
        let mut url = self.authorization.clone();
        url.query_pairs_mut()
            .extend_pairs([
                ("response_type", "code"),
                ("client_id", &self.options.client_id),
                ("redirect_uri", &flow.redirect_uri),
                ("scope", scopes.trim_end()),
                ("state", &flow.state),
                ("nonce", &flow.nonce),
                ("code_challenge", &challenge),
                ("code_challenge_method", "S256"),
            ])
            .extend_pairs(prompt.then_some(("prompt", again)));
        url.into()
    }

    /// Exchanges a code for an ID token, and verifies that. The caller has checked the state.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn redeem(&self, flow: &Flow, code: &str, secret: Option<&str>, now_ms: u64) -> Result<WebClaims, Error> {
        let exchanged = timeout(TIMEOUT, async {
            let _permit = self.exchanges.acquire().await;
            self.exchange(flow, code, secret).await
        })
        .await;
        let token = exchanged.unwrap_or_else(|late| Err(late.into())).map_err(|error| {
            tracing::warn!(issuer = self.options.issuer, %error, "cannot exchange a code for an ID token");
            UNREACHABLE
        })?;
        let (claims, id) = (self.verify(&token?, now_ms).await?, &self.options.client_id);
        if !claims.aud.contains(id) || claims.azp.as_ref().is_some_and(|party| party != id) {
            return Err(Error::Invalid("The ID token is for another client."));
        }
        if claims.values("nonce") != [flow.nonce.as_str()] {
            return Err(Error::Invalid(
                "The ID token's nonce is that of another login. Log in again.",
            ));
        }
        Ok(claims)
    }

    /// The inner error is a refusal by the provider.
    async fn exchange(&self, flow: &Flow, code: &str, secret: Option<&str>) -> Result<Result<String, Error>, Failure> {
        let id = self.options.client_id.as_str();
        let mut request = Request::post("/").header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &flow.redirect_uri),
            ("code_verifier", &flow.verifier),
        ];
        match secret {
            Some(secret) if self.has_basic_auth => {
                let pair = [id, secret].map(|part| String::from_iter(byte_serialize(part.as_bytes())));
                request = request.header(
                    header::AUTHORIZATION,
                    format!("Basic {}", STANDARD.encode(pair.join(":"))),
                );
            }
            Some(secret) => form.extend([("client_id", id), ("client_secret", secret)]),
            None => form.push(("client_id", id)),
        }
        let body = Serializer::new(String::new()).extend_pairs(form).finish();
        let (status, body) = fetch::send(&self.token, self.tls.as_ref(), request, body, TOKENS_BYTES_MAX).await?;
        let document: Value = serde_json::from_slice(&body).unwrap_or_default();
        if let (StatusCode::OK, Some(token)) = (status, document["id_token"].as_str()) {
            return Ok(Ok(token.to_owned()));
        }
        let said = format!("{} {}", document["error"], document["error_description"]);
        let said = secret
            .filter(|secret| !secret.is_empty())
            .map_or(said.clone(), |secret| said.replace(secret, "…"));
        let why = match document["error"].as_str() {
            Some("invalid_grant") => "The login has expired or was already used. Log in again.",
            Some("invalid_client" | "unauthorized_client") => {
                "The identity provider refused Halo's client id or secret. Ask an administrator to renew them."
            }
            _ => return Err(format!("no ID token, with status {status}: {said:.300}").into()),
        };
        tracing::info!(issuer = self.options.issuer, "the provider refused a code: {said:.300}");
        Ok(Err(Error::Invalid(why)))
    }

    /// Verifies an ID token, or an access token that is a JWT.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn verify(&self, token: &str, now_ms: u64) -> Result<WebClaims, Error> {
        let (token, options) = (Jwt::parse(token)?, &self.options);
        let claims = &token.claims;
        if claims.iss != options.issuer {
            return Err(Error::Invalid("The token is from another issuer."));
        }
        if !claims
            .aud
            .iter()
            .any(|id| *id == options.client_id || options.audiences.contains(id))
        {
            return Err(Error::Invalid(
                "The token is for another audience. Its aud claim must name Halo's client.",
            ));
        }
        if claims.find("events").is_some() {
            return Err(Error::Invalid(
                "The token reports an event, such as a logout. Send an ID token or an access token.",
            ));
        }
        claims.check_time(now_ms)?;
        self.issuer.verify(&token).await?;
        Ok(token.claims)
    }
}
