//! Single sign-on with OpenID Connect.
//!
//! ```text
//! code or bearer token --provider's keys--> claims --rules--> groups --their assignments--> roles
//! ```
//! A provider has a domain of its own, so its names cannot be those of local users. Its users and groups are ordinary rows:
//! only a login needs the provider, and tokens, keys and roles work as for any user.

mod login;
mod own_project;
mod providers;
mod rules;
mod users;

use std::sync::Arc;

use oidc::{Client, WebClaims};
use quick_cache::sync::Cache;

pub use oidc::ClientOptions;
pub use providers::{Provider, ProviderSettings};
pub use rules::{Grant, Rule};
pub use users::{Explanation, is_of_rule};
pub(crate) use users::{FIELD, LastLogin};

use crate::records::Records;
use crate::seal::Sealer;
use crate::sign_up::SignUp;
use crate::token::TokenError;
use crate::{IdentityError, LoginError};

const PROVIDERS_MAX: usize = 20;

/// Why a login, or a change of a provider, has failed.
#[derive(Debug, thiserror::Error)]
pub enum SsoError {
    /// The token or code is not accepted.
    #[error(transparent)]
    Token(#[from] oidc::Error),
    /// The provider knows the user, who has no access here.
    #[error("{0}")]
    Denied(&'static str),
    /// The operator's settings cannot be used.
    #[error("{0}")]
    Settings(String),
    /// Something does not exist, or the cluster does not respond.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

const DISABLED: SsoError = SsoError::Denied("Your account is disabled. Ask an administrator for access.");

impl From<TokenError> for SsoError {
    fn from(error: TokenError) -> Self {
        match error {
            TokenError::Invalid => DISABLED,
            TokenError::Unavailable(cause) => cause.into(),
        }
    }
}

impl From<SsoError> for LoginError {
    fn from(error: SsoError) -> Self {
        match error {
            SsoError::Token(oidc::Error::Invalid(why)) | SsoError::Denied(why) => Self::Unusable(why),
            SsoError::Token(oidc::Error::Expired) => Self::Unusable("The token has expired."),
            SsoError::Token(oidc::Error::Unreachable(_)) | SsoError::Settings(_) => Self::Contended,
            SsoError::Identity(cause) => cause.into(),
        }
    }
}

impl SsoError {
    /// Whether the same request may succeed later.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        matches!(
            self,
            Self::Token(oidc::Error::Unreachable(_)) | Self::Identity(IdentityError::Store(_) | IdentityError::Busy)
        )
    }
}

/// The providers of a cluster.
pub struct Sso {
    records: Arc<Records>,
    sealer: Arc<Sealer>,
    pub(crate) sign_up: SignUp,
    /// By name, with the row that each was made from.
    clients: Cache<String, (Arc<Provider>, Arc<Client>)>,
}

impl Sso {
    pub(crate) fn new(records: Arc<Records>, sealer: Arc<Sealer>) -> Self {
        Self {
            sign_up: SignUp::new(records.clone()),
            records,
            sealer,
            clients: Cache::new(4 * PROVIDERS_MAX),
        }
    }

    fn client(&self, provider: &Provider) -> Result<Arc<Client>, SsoError> {
        if let Some((_, client)) = self
            .clients
            .get(&provider.name)
            .filter(|(known, _)| **known == *provider)
        {
            return Ok(client);
        }
        let client = Client::new(&provider.settings.client, &provider.endpoints);
        let client = Arc::new(client.map_err(|error| SsoError::Settings(error.to_string()))?);
        self.clients
            .insert(provider.name.clone(), (Arc::new(provider.clone()), client.clone()));
        Ok(client)
    }

    /// Without a name, the token's issuer selects the provider.
    async fn verify(&self, name: Option<&str>, token: &str) -> Result<(Provider, WebClaims), SsoError> {
        let provider = match name {
            Some(name) => self.provider(name).await?,
            None => {
                let (issuer, all) = (oidc::unverified_issuer(token)?, self.providers().await?);
                let found = all
                    .into_iter()
                    .find(|provider| provider.settings.client.issuer == issuer);
                found.ok_or(oidc::Error::Invalid(
                    "The token's issuer is not set up for single sign-on.",
                ))?
            }
        };
        let claims = self.client(&provider)?.verify(token, self.records.now_ms()).await?;
        Ok((provider, claims))
    }
}
