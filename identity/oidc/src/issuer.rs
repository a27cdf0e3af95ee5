//! The issuers that the operator allows, with their cached signing keys.
//!
//! Any client can send a token with an unknown key, so all requests share one fetch, and fetches are rate-limited. A request
//! waits for the next fetch instead of failing, so that a new key works as soon as it is published.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use http_client::Trust;
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use url::Url;

use super::fetch::{self, Failure};
use super::jwt::{Jwt, WebClaims};
use super::keys::KeySet;
use crate::Error;

const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
const FETCH_INTERVAL: Duration = Duration::from_secs(1);
/// Waiting requests stay admitted, so more of them would crowd out the tokens of other issuers.
const WAITING_MAX: usize = 64;
/// How long a key that the issuer has withdrawn may still be accepted.
const KEYS_FRESH: Duration = Duration::from_secs(300);
/// The same while the issuer is unreachable.
const KEYS_USABLE: Duration = Duration::from_secs(3600);

/// An OpenID Connect issuer from which keys may be fetched.
#[derive(Clone, Debug, Default)]
pub struct IssuerOptions {
    /// The `iss` claim of its tokens.
    pub url: String,
    /// The CAs of its certificate; the system's by default.
    pub ca_file: Option<PathBuf>,
    /// Where its keys are; discovered by default.
    pub jwks_url: Option<String>,
    /// A bearer token for fetching the keys, as Kubernetes requires. It is read for each fetch, since such tokens are rotated.
    pub token_file: Option<PathBuf>,
}

/// The issuers whose tokens can assume IAM roles.
#[derive(Default)]
pub struct Issuers(Vec<Arc<Issuer>>);

pub(super) struct Issuer {
    url: String,
    source: Source,
    tls: Option<Trust>,
    token_file: Option<PathBuf>,
    state: Mutex<State>,
    waiting: Semaphore,
}

pub(super) enum Source {
    Discovery(Url),
    Keys(Url),
}

type Fetch = Shared<BoxFuture<'static, Option<Arc<KeySet>>>>;

#[derive(Default)]
struct State {
    keys: Option<(Arc<KeySet>, Instant)>,
    running: Option<Fetch>,
    next_fetch: Option<Instant>,
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

impl Issuers {
    /// Fails when a URL is not safe, or a CA file cannot be read.
    pub fn new(options: &[IssuerOptions]) -> Result<Self, String> {
        let mut issuers = Self::default();
        for (number, options) in (1..).zip(options) {
            if issuers.find(&options.url).is_some() {
                return Err(format!("entry {number} repeats the url of an earlier one"));
            }
            let issuer = Issuer::new(options).map_err(|error| format!("entry {number}: {error}"))?;
            issuers.0.push(Arc::new(issuer));
        }
        Ok(issuers)
    }

    /// Checks a token's issuer, signature and lifetime. The caller checks its audience.
    pub async fn verify(&self, token: &str, now_ms: u64) -> Result<WebClaims, Error> {
        let token = Jwt::parse(token)?;
        let issuer = self.find(&token.claims.iss).ok_or(Error::Invalid(
            "The token's issuer is not allowed. Ask the operator to add it to proxy.oidc_issuers.",
        ))?;
        token.claims.check_time(now_ms)?;
        issuer.verify(&token).await?;
        Ok(token.claims)
    }

    fn find(&self, url: &str) -> Option<&Arc<Issuer>> {
        self.0.iter().find(|issuer| issuer.url == url)
    }
}

pub(super) fn discovery_url(issuer: &str) -> Result<Url, Failure> {
    if issuer.contains(['?', '#']) {
        return Err("url must have no query or fragment".into());
    }
    fetch::secure_url(&format!(
        "{}/.well-known/openid-configuration",
        issuer.trim_end_matches('/')
    ))
}

impl Issuer {
    fn new(options: &IssuerOptions) -> Result<Self, Failure> {
        let discovery = discovery_url(&options.url)?;
        let source = match &options.jwks_url {
            Some(url) => Source::Keys(fetch::secure_url(url)?),
            None => Source::Discovery(discovery),
        };
        let (Source::Keys(url) | Source::Discovery(url)) = &source;
        let tls = (url.scheme() == "https").then(|| Trust::load(options.ca_file.as_deref()));
        let tls = tls.transpose().map_err(|error| format!("ca_file: {error}"))?;
        Ok(Self {
            token_file: options.token_file.clone(),
            ..Self::at(&options.url, source, tls)
        })
    }

    pub(super) fn at(url: &str, source: Source, tls: Option<Trust>) -> Self {
        Self {
            url: url.to_owned(),
            source,
            tls,
            token_file: None,
            state: Mutex::default(),
            waiting: Semaphore::new(WAITING_MAX),
        }
    }

    pub(super) async fn verify(self: &Arc<Self>, token: &Jwt<'_>) -> Result<(), Error> {
        let cached = self.state.lock().keys.clone();
        let age = cached.and_then(|(keys, fetched)| keys.verifies(token).then(|| fetched.elapsed()));
        if age.is_some_and(|age| age < KEYS_FRESH) {
            return Ok(());
        }
        let fetched = match self.waiting.try_acquire() {
            Ok(_permit) => self.refresh().await,
            Err(_) => None,
        };
        match fetched {
            Some(keys) if keys.verifies(token) => Ok(()),
            Some(_) => Err(Error::Invalid(
                "None of the issuer's keys verifies the token's signature.",
            )),
            None if age.is_some_and(|age| age < KEYS_USABLE) => Ok(()),
            None => Err(Error::Unreachable(
                "The issuer's signing keys could not be fetched. Try again; the server's log has the cause.",
            )),
        }
    }

    fn refresh(self: &Arc<Self>) -> Fetch {
        let mut state = self.state.lock();
        let start = state.next_fetch.unwrap_or_else(Instant::now);
        let running = state.running.get_or_insert_with(|| {
            let task = tokio::spawn(self.clone().fetch_at(start));
            task.map(|keys| keys.ok().flatten()).boxed().shared()
        });
        running.clone()
    }

    async fn fetch_at(self: Arc<Self>, start: Instant) -> Option<Arc<KeySet>> {
        tokio::time::sleep_until(start).await;
        let keys = tokio::time::timeout(FETCH_TIMEOUT, self.fetch())
            .await
            .unwrap_or_else(|_| Err("the issuer did not respond in time".into()))
            .inspect_err(|error| tracing::warn!(issuer = self.url, %error, "cannot fetch OpenID Connect signing keys"))
            .ok()
            .map(Arc::new);
        let result = if keys.is_some() { "ok" } else { "failed" };
        metrics::counter!("halo_oidc_key_fetches_total", "result" => result).increment(1);
        let mut state = self.state.lock();
        state.running = None;
        state.next_fetch = Some(Instant::now() + FETCH_INTERVAL);
        state.keys = Some((keys.clone()?, Instant::now()));
        keys
    }

    pub(super) async fn fetch(&self) -> Result<KeySet, Failure> {
        let url = match &self.source {
            Source::Keys(url) => url.clone(),
            Source::Discovery(url) => self.discover(url).await?,
        };
        fetch::json(&url, self.tls.as_ref(), self.token_file.as_deref()).await
    }

    async fn discover(&self, url: &Url) -> Result<Url, Failure> {
        let document: Discovery = fetch::json(url, self.tls.as_ref(), self.token_file.as_deref()).await?;
        if document.issuer != self.url {
            return Err("the discovery document names another issuer".into());
        }
        let keys = fetch::secure_url(&document.jwks_uri)?;
        if keys.origin() != url.origin() {
            return Err(format!("the keys are on another host or port: to allow that, set jwks_url to {keys}").into());
        }
        Ok(keys)
    }
}
