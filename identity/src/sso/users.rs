//! Keeps a user's row and groups as the provider's newest token says.
//!
//! ```text
//! id     = first 32 hex digits of BLAKE3 of the JSON [domain, issuer, subject]
//! "_sso" = { "issued_ms", "until_ms", "groups" }, in the user's row
//! ```

use std::collections::BTreeSet;

use oidc::WebClaims;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{DISABLED, Grant, Provider, Rule, Sso, SsoError};
use crate::model::{Document, Mark, User};
use crate::records::Records;
use crate::rights::{self, Actor};
use crate::row::{GROUPS, MEMBERS, USERS};
use crate::{IdentityError, names};

/// Marks the users and groups of a provider.
pub(crate) const FIELD: &str = "_sso";
const NAME_CHARS_MAX: usize = 100;

/// What the newest token said.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LastLogin {
    issued_ms: u64,
    /// From then on the user counts as disabled.
    pub(crate) until_ms: u64,
    /// A membership in another rule's group, as an interrupted login can leave, does not count.
    pub(crate) groups: BTreeSet<String>,
}

/// What a login with a token would do.
#[derive(Serialize, Deserialize)]
pub struct Explanation {
    /// The provider's name.
    pub provider: String,
    /// The user's id.
    pub user: String,
    /// All claims of the token.
    pub claims: Value,
    /// The rules that apply.
    pub rules: Vec<Rule>,
    /// The user's roles, also those that no rule gives.
    pub grants: BTreeSet<Grant>,
    /// When the user's sessions and keys would stop working.
    pub until_ms: u64,
    /// Why the login would be refused.
    pub refusal: Option<String>,
}

impl LastLogin {
    fn of(provider: &Provider, claims: &WebClaims) -> Result<Self, oidc::Error> {
        let issued_ms = claims
            .issued_ms()
            .ok_or(oidc::Error::Invalid("The token has no iat claim."))?;
        let is_left_out = |rule: &Rule| {
            claims.find(&format!("_claim_names.{}", rule.claim)).is_some()
                || rule.claim == "groups" && claims.find("hasgroups").is_some()
        };
        if provider.rules.iter().any(is_left_out) {
            return Err(oidc::Error::Invalid(
                "The provider left your groups out, because they are too many. It should send only those that Halo needs.",
            ));
        }
        let matching = provider.rules.iter().filter(|rule| rule.matches(claims));
        let groups = BTreeSet::from_iter(matching.map(|rule| rule.group.clone()));
        let until_ms = if groups.is_empty() {
            0
        } else {
            issued_ms + provider.settings.access_s * 1000
        };
        Ok(Self {
            issued_ms,
            until_ms,
            groups,
        })
    }

    /// Whether the user could still log in with the same claims, and did so recently enough.
    pub(crate) async fn is_valid(&self, records: &Records) -> Result<bool, IdentityError> {
        for group in &self.groups {
            if records.recent::<Mark>(GROUPS, group).await?.is_some() {
                return Ok(records.now_ms() < self.until_ms);
            }
        }
        Ok(false)
    }

    /// An older token that is still valid must not bring back a group.
    fn unless_older(self, stored: Option<Self>) -> Self {
        stored
            .filter(|stored| stored.issued_ms > self.issued_ms)
            .unwrap_or(self)
    }

    /// A program may have asked for a token without some scope. That must not take the user's keys away.
    fn check_complete(&self, provider: &Provider, claims: &WebClaims) -> Result<(), oidc::Error> {
        match provider
            .rules
            .iter()
            .any(|rule| self.groups.contains(&rule.group) && claims.find(&rule.claim).is_none())
        {
            true => Err(oidc::Error::Invalid(
                "The token lacks a claim, such as groups, that your last login had. Request a token with it, or log in to the console to give up its roles.",
            )),
            false => Ok(()),
        }
    }

    fn check(&self, now_ms: u64) -> Result<(), SsoError> {
        match self.until_ms {
            0 => Err(SsoError::Denied(
                "None of your groups has access to this cluster. Ask an administrator for access.",
            )),
            until_ms if until_ms <= now_ms => Err(oidc::Error::Expired.into()),
            _ => Ok(()),
        }
    }
}

fn user_id(provider: &Provider, claims: &WebClaims) -> String {
    let name = json!([provider.domain, claims.iss, claims.sub]).to_string();
    blake3::hash(name.as_bytes()).to_hex()[..32].to_owned()
}

impl Sso {
    /// For a bearer token.
    pub(super) async fn check_complete(&self, provider: &Provider, claims: &WebClaims) -> Result<(), SsoError> {
        let row = self.records.peek::<User>(USERS, &user_id(provider, claims)).await?;
        Ok(row
            .and_then(|row| row.sso)
            .map_or(Ok(()), |last| last.check_complete(provider, claims))?)
    }

    /// Creates or updates the user, and returns the id.
    pub(super) async fn admit(&self, provider: Provider, claims: WebClaims) -> Result<String, SsoError> {
        let (records, login) = (self.records.clone(), LastLogin::of(&provider, &claims)?);
        rights::usable_domain(&records, &provider.domain)
            .await?
            .ok_or(DISABLED)?;
        if login.groups.is_empty() {
            let found = BTreeSet::from_iter(
                provider
                    .rules
                    .iter()
                    .map(|rule| (&rule.claim, claims.values(&rule.claim))),
            );
            let found = format!("{found:?}");
            tracing::info!(provider = provider.name, subject = ?claims.sub, "a login matches no rule: {found:.1000}");
        }
        // A client that disconnects must not leave only some groups changed.
        let admitted = tokio::spawn(async move {
            let attempt = || update(&records, &provider, &claims, login.clone());
            let newest = ledger::retry_or(|| IdentityError::Busy, attempt).await?;
            newest.check(records.now_ms())?;
            // The user's own token must be good too, even if a newer one decides the groups.
            login.check(records.now_ms())?;
            Ok::<_, SsoError>((
                user_id(&provider, &claims),
                provider.own_project(|group| newest.groups.contains(group)),
            ))
        });
        let (user, own) = admitted.await.map_err(|_| IdentityError::Busy)??;
        if let Some(own) = own {
            Box::pin(self.create_own_project(&user, &own)).await?;
        }
        Ok(user)
    }

    /// Says what a login with this token would do, and changes nothing.
    ///
    /// # Errors
    /// When the token is not valid.
    pub async fn explain(&self, token: &str) -> Result<Explanation, SsoError> {
        let (records, (mut provider, claims)) = (&self.records, self.verify(None, token).await?);
        let (user, own) = (user_id(&provider, &claims), LastLogin::of(&provider, &claims)?);
        let row = records.peek::<User>(USERS, &user).await?;
        let is_enabled = row.as_ref().is_none_or(|row| row.enabled)
            && rights::usable_domain(records, &provider.domain).await?.is_some();
        let login = own.clone().unless_older(row.and_then(|row| row.sso));
        let verdict = if is_enabled {
            self.check_complete(&provider, &claims)
                .await
                .and(login.check(records.now_ms()))
                .and(own.check(records.now_ms()))
        } else {
            Err(DISABLED)
        };

        let mut others = rights::assigned_to(records, &user).await?;
        others.retain(|one| {
            !provider
                .rules
                .iter()
                .any(|rule| one.actor == Actor::Group(rule.group.clone()))
        });
        let mut grants = BTreeSet::from_iter(self.describe(others).await?);
        provider.rules.retain(|rule| login.groups.contains(&rule.group));
        for rule in &provider.rules {
            grants.extend(self.grants(rule).await?);
        }
        grants.retain(|_| verdict.is_ok());
        Ok(Explanation {
            provider: provider.name,
            user,
            claims: claims.all,
            rules: provider.rules,
            grants,
            until_ms: login.until_ms,
            refusal: verdict.err().map(|error| error.to_string()),
        })
    }
}

/// The row is written last, and only if it is unchanged: of two concurrent logins, one sets the groups again.
async fn update(
    records: &Records,
    provider: &Provider,
    claims: &WebClaims,
    login: LastLogin,
) -> Result<Option<LastLogin>, IdentityError> {
    let id = user_id(provider, claims);
    let (version, mut row) = match records.get::<Value>(USERS, &id).await? {
        Some((version, row)) => (Some(version), row),
        None if login.groups.is_empty() => return Ok(Some(login)),
        None => (None, new_user(records, provider, claims, &id).await?),
    };
    let stored = LastLogin::deserialize(&row[FIELD]).ok();
    let login = login.unless_older(stored.clone());
    if !set_groups(records, &id, &login.groups).await? && stored.as_ref() == Some(&login) {
        return Ok(Some(login));
    }
    row[FIELD] = json!(login);
    match records.note(USERS, &id, version, Some(&row)).await {
        Err(IdentityError::Taken) => return Ok(None),
        written => written?,
    };
    records.settle().await;
    Ok(Some(login))
}

/// The name only tells people who it is. It ends with the provider's, so that no log or policy confuses it with a local one.
async fn new_user(
    records: &Records,
    provider: &Provider,
    claims: &WebClaims,
    id: &str,
) -> Result<Value, IdentityError> {
    let given = ["preferred_username", "email", "sub"]
        .into_iter()
        .flat_map(|claim| claims.values(claim))
        .find(|text| !text.is_empty());
    let plain = |letter: char| {
        if letter.is_alphanumeric() || "@.-+".contains(letter) {
            letter
        } else {
            '_'
        }
    };
    let given = String::from_iter(given.unwrap_or_default().chars().take(NAME_CHARS_MAX).map(plain));
    let mut name = format!("{given}@{}", provider.name);
    match names::take(records, USERS, &provider.domain, &name, id).await {
        Err(IdentityError::Taken) => {
            name = format!("{given}={id:.8}@{}", provider.name);
            names::take(records, USERS, &provider.domain, &name, id).await?;
        }
        taken => taken?,
    }
    // A deleted user returns with the same id, and must not get its old tokens back.
    let now_ms = records.now_ms();
    Ok(json!({ "name": name, "domain_id": provider.domain, "enabled": true, "options": {}, "_tokens_from_ms": now_ms }))
}

/// Returns whether anything changed. Groups that belong to no rule keep their members.
async fn set_groups(records: &Records, user: &str, wanted: &BTreeSet<String>) -> Result<bool, IdentityError> {
    let (prefix, mut missing, mut has_left) = (format!("{user}/"), wanted.clone(), false);
    for (key, _) in records.list::<Mark>(MEMBERS, &prefix).await? {
        let group = &key[prefix.len()..];
        if !missing.remove(group) && is_of_rule(records, group).await? {
            records.remove(MEMBERS, &key).await?;
            has_left = true;
        }
    }
    for group in &missing {
        records.put(MEMBERS, &format!("{prefix}{group}"), &Mark {}).await?;
    }
    Ok(has_left || !missing.is_empty())
}

/// Whether only logins decide on a group's members. That of a revoked rule is gone.
pub async fn is_of_rule(records: &Records, group: &str) -> Result<bool, IdentityError> {
    let row = records.peek::<Document>(GROUPS, group).await?;
    Ok(row.is_none_or(|row| row.contains_key(FIELD)))
}
