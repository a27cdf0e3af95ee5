//! The providers that the operator has added.
//!
//! ```text
//! table "sso-providers"   key = name   value = { "name", "domain", "settings", "secret", "endpoints", "rules" }, in row format 2
//! ```

use oidc::{ClientOptions, Endpoints};
use serde::{Deserialize, Serialize};
use serde_json::json;
use zeroize::Zeroizing;

use super::{PROVIDERS_MAX, Rule, Sso, SsoError};
use crate::model::Document;
use crate::row::DOMAINS;
use crate::seal::Sealed;
use crate::{IdentityError, names};

pub(super) const TABLE: &str = "sso-providers";
const NAME_BYTES_MAX: usize = 40;
const ACCESS_S_MAX: u64 = 366 * 86_400;

/// What the operator chooses.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ProviderSettings {
    /// Halo's registration there.
    #[serde(flatten)]
    pub client: ClientOptions,
    /// What the login page calls it.
    pub label: String,
    /// For how long after a login the user's sessions and keys work.
    pub access_s: u64,
}

/// A provider's row.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Provider {
    /// Its name in URLs and commands.
    pub name: String,
    /// The id of the domain of its users and groups.
    pub domain: String,
    /// The operator's settings.
    pub settings: ProviderSettings,
    /// Who may log in.
    pub rules: Vec<Rule>,
    /// Encrypted.
    secret: Option<String>,
    pub(super) endpoints: Endpoints,
}

fn check(name: &str, settings: &ProviderSettings, others: &[Provider]) -> Result<(), &'static str> {
    let is_plain = name
        .bytes()
        .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    let has_issuer = |other: &Provider| other.settings.client.issuer == settings.client.issuer;
    Err(if !is_plain || !(1..=NAME_BYTES_MAX).contains(&name.len()) {
        "a provider's name has 1 to 40 lower-case letters, digits and '-'"
    } else if name == crate::DEFAULT_DOMAIN {
        "that is the id of the local users' domain: choose another name"
    } else if settings.client.client_id.is_empty() || !(1..=60).contains(&settings.label.chars().count()) {
        "a provider needs a client id, and a label of at most 60 characters"
    } else if !(60..=ACCESS_S_MAX).contains(&settings.access_s) {
        "access must last between a minute and 366 days"
    } else if others.iter().any(|other| other.name != name && has_issuer(other)) {
        "another provider has this issuer: see `halo admin sso list`, and change it with --replace"
    } else if others.iter().any(|other| {
        other.name == name && (!has_issuer(other) || other.settings.client.client_id != settings.client.client_id)
    }) {
        "users' identities depend on the issuer and the client id, so these cannot change: remove the provider first"
    } else if others.iter().filter(|other| other.name != name).count() >= PROVIDERS_MAX {
        "a cluster has at most 20 providers: remove one"
    } else {
        return Ok(());
    })
}

fn unknown(name: &str) -> IdentityError {
    IdentityError::NotFound("identity provider", format!("{name:.NAME_BYTES_MAX$}"))
}

impl Sso {
    /// All providers, from this process's copy.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn providers(&self) -> Result<Vec<Provider>, IdentityError> {
        let rows = self.records.scan(TABLE, "").await?;
        Ok(rows.into_iter().map(|(_, provider)| provider).collect())
    }

    pub(super) async fn provider(&self, name: &str) -> Result<Provider, IdentityError> {
        if name.len() > NAME_BYTES_MAX {
            return Err(unknown(name));
        }
        self.records.recent(TABLE, name).await?.ok_or_else(|| unknown(name))
    }

    pub(super) async fn provider_to_change(&self, name: &str) -> Result<(u64, Provider), IdentityError> {
        let found = self.records.get::<Provider>(TABLE, name).await?;
        if found.is_none() {
            // An earlier removal may not have settled yet.
            self.records.settle().await;
        }
        found.ok_or_else(|| unknown(name))
    }

    /// Adds a provider and its domain, or replaces its settings. Its rules and users stay.
    ///
    /// # Errors
    /// [`SsoError::Settings`], also when its discovery fails.
    pub async fn set_provider(
        &self,
        name: &str,
        settings: ProviderSettings,
        secret: Option<&str>,
        replace: bool,
    ) -> Result<Provider, SsoError> {
        let (records, refused) = (&self.records, |why: &str| SsoError::Settings(why.to_owned()));
        check(name, &settings, &self.providers().await?).map_err(refused)?;
        let (version, old) = records.get::<Provider>(TABLE, name).await?.unzip();
        let (domain, rules) = old.map_or_else(|| (records.new_id(), Vec::new()), |old| (old.domain, old.rules));
        let lacks_domain = records.get::<Document>(DOMAINS, &domain).await?.is_none();
        if !lacks_domain && !replace {
            return Err(refused("the name exists: pass --replace to change it"));
        }
        let discovered = settings.client.discover().await;
        let endpoints = discovered.map_err(|error| {
            refused(&format!(
                "cannot use the provider: {error}. Its URL must be the `iss` of its tokens, without /.well-known"
            ))
        })?;
        if lacks_domain {
            match names::take(records, DOMAINS, "", name, &domain).await {
                Err(IdentityError::Taken) => {
                    return Err(refused("a domain has this name: choose another, or delete that domain"));
                }
                taken => taken?,
            }
        }
        let secret = secret.map(|secret| {
            self.sealer
                .seal(&*records.rng, &format!("{TABLE}/{name}"), secret)
                .to_text()
        });
        let provider = Provider {
            name: name.to_owned(),
            domain,
            settings,
            rules,
            secret,
            endpoints,
        };
        records.note(TABLE, name, version, Some(&provider)).await?;
        if lacks_domain {
            let row =
                json!({ "name": name, "description": "Single sign-on", "enabled": true, "tags": [], "options": {} });
            records.insert(DOMAINS, &provider.domain, &row).await?;
        }
        records.settle().await;
        Ok(provider)
    }

    /// Removes a provider and disables its domain, which ends its users' sessions and keys.
    ///
    /// # Errors
    /// When there is none, or the cluster does not respond; may be repeated.
    pub async fn remove_provider(&self, name: &str) -> Result<(), IdentityError> {
        let (records, (_, provider)) = (&self.records, self.provider_to_change(name).await?);
        if let Some((version, mut row)) = records.get::<Document>(DOMAINS, &provider.domain).await? {
            row.insert("enabled".into(), json!(false));
            row.insert("_tokens_from_ms".into(), json!(records.now_ms() + 1));
            records.replace(DOMAINS, &provider.domain, version, &row).await?;
        }
        records.remove(TABLE, name).await?;
        records.settle().await;
        Ok(())
    }

    pub(super) fn secret(&self, provider: &Provider) -> Result<Option<Zeroizing<String>>, IdentityError> {
        let what = format!("{TABLE}/{}", provider.name);
        let open = |text: &str| {
            let opened = Sealed::from_text(text).and_then(|sealed| self.sealer.open(&what, &sealed));
            opened.ok_or(IdentityError::Unreadable {
                what,
                why: "its secret is encrypted with another key",
            })
        };
        provider.secret.as_deref().map(open).transpose()
    }
}
