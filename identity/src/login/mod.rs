//! Authenticates a login request and issues a token.
//!
//! ```text
//! methods --each authenticates a user--> Proven --requested or default scope--> payload --records--> token
//! ```
//! A token obtained with another token expires with it. A delegated token (application credential, trust, EC2 signature) cannot
//! obtain further tokens, so a stolen token cannot be exchanged for more access.
//!
//! Knows: methods, scopes, lockout and expiry rules. Must not know: HTTP.

mod error;
mod guess;
mod ldap;
mod new_password;
mod password;
mod request;
mod strangers;
mod totp;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::ControlFlow::{Break, Continue};

use futures::future::BoxFuture;
use serde_json::Value;

use crate::error::IdentityError;
use crate::model::{AccessKeyRow, ApplicationCredential, End, PayloadScope, Project, TokenPayload, Trust, User};
use crate::names;
use crate::row::{APPLICATION_CREDENTIALS, DOMAINS, PROJECTS, TRUSTS, USERS};
use crate::service::{Identity, IssuedToken};
use crate::token::AuthMethod;

pub use error::{LoginError, PASSCODE_REQUIRED, PASSWORD_EXPIRED, PASSWORD_MUST_CHANGE};
use guess::Guess;
pub(crate) use guess::Turns;
pub use new_password::Setter;
use request::{ApplicationCredentialProof, AuthRequest, DomainName, Named, RequestedScope, UserName};
pub(crate) use strangers::Strangers;
#[cfg(feature = "testing")]
pub(crate) use totp::passcode;

/// Somebody who proved who they are.
struct Proven {
    user: String,
    row: User,
    methods: BTreeSet<AuthMethod>,
    /// The new token may not live longer, milliseconds since the Unix epoch.
    ends_ms: Option<u64>,
    /// The audit id of the first token of the chain.
    parent_audit: Option<[u8; 16]>,
    application_credential: Option<(String, ApplicationCredential)>,
}

impl Identity {
    /// Judges a request for a token (the body of `POST /v3/auth/tokens`) and makes the token it asks for. `from` is whose
    /// address it came from, the same for all addresses of one customer: wrong passwords are counted by it.
    ///
    /// # Errors
    /// [`LoginError`].
    pub fn log_in<'a>(
        &'a self,
        request: &'a Value,
        from: Option<IpAddr>,
    ) -> BoxFuture<'a, Result<IssuedToken, LoginError>> {
        Box::pin(async move { authenticate(self, &AuthRequest::parse(request)?, from).await })
    }

    /// A token for whoever signed with an access key, whose row is given; the caller has checked the signature.
    ///
    /// # Errors
    /// [`LoginError::Unproven`] for a project's own key, made by an operator: it has no user to make a token for.
    pub async fn log_in_by_key(&self, access_key: &str, row: &AccessKeyRow) -> Result<IssuedToken, LoginError> {
        let user = row.user.as_deref().filter(|_| row.scope.is_none());
        let user = user.ok_or(LoginError::Unproven)?;
        let payload = TokenPayload {
            user: user.to_owned(),
            scope: PayloadScope::Project(row.project.clone()),
            methods: vec![AuthMethod::Ec2credential],
            issued_ms: self.records.now_ms(),
            expires_ms: expiry(self, row.expires_ms),
            audit: self.records.rng.u128().to_be_bytes(),
            parent_audit: None,
            application_credential: row.application_credential.clone(),
            trust: row.trust.clone(),
            access_key: Some(access_key.to_owned()),
        };
        Ok(self.issue(payload).await?)
    }
}

async fn authenticate(
    identity: &Identity,
    request: &AuthRequest<'_>,
    from: Option<IpAddr>,
) -> Result<IssuedToken, LoginError> {
    let proven = prove(identity, request, from).await?;
    let explicit = request.scope()?;
    if proven.application_credential.is_some() && explicit.is_some() {
        return Err(LoginError::Unusable("Application credentials cannot request a scope."));
    }
    let mut payload = TokenPayload {
        user: proven.user.clone(),
        scope: PayloadScope::Unscoped,
        methods: proven.methods.iter().copied().collect(),
        issued_ms: identity.records.now_ms(),
        expires_ms: expiry(identity, proven.ends_ms),
        audit: identity.records.rng.u128().to_be_bytes(),
        parent_audit: proven.parent_audit,
        application_credential: None,
        trust: None,
        access_key: None,
    };
    match (proven.application_credential, explicit) {
        (Some((id, row)), _) => {
            payload.scope = PayloadScope::Project(row.project);
            payload.application_credential = Some(id);
        }
        (None, Some(RequestedScope::Trust(id))) => return through_trust(identity, payload, &id).await,
        (None, Some(wish)) => payload.scope = resolve(identity, wish).await?,
        (None, None) => {
            if let Some(project) = proven.row.default_project_id {
                let scoped = TokenPayload {
                    scope: PayloadScope::Project(project),
                    ..payload.clone()
                };
                // A default project that is gone, disabled, or without a role is no reason to refuse.
                match identity.issue(scoped).await {
                    Err(crate::token::TokenError::Invalid) => {}
                    other => return Ok(other?),
                }
            }
        }
    }
    Ok(identity.issue(payload).await?)
}

pub(crate) fn expiry(identity: &Identity, bound: Option<u64>) -> u64 {
    let token_ms = identity.options.token_s.saturating_mul(1000);
    let full = identity.records.now_ms().saturating_add(token_ms);
    bound.map_or(full, |bound| bound.min(full))
}

/// Every method named must prove the same user, and the user's rules be met: only then failures are forgotten.
async fn prove(identity: &Identity, request: &AuthRequest<'_>, from: Option<IpAddr>) -> Result<Proven, LoginError> {
    let mut guess = None;
    let proven = prove_each(identity, request, from, &mut guess).await;
    Guess::end(guess, proven.is_ok()).await?;
    proven
}

async fn prove_each<'a>(
    identity: &'a Identity,
    request: &AuthRequest<'_>,
    from: Option<IpAddr>,
    guess: &mut Option<Guess<'a>>,
) -> Result<Proven, LoginError> {
    let methods = request.methods()?;
    let mut proven: Option<Proven> = None;
    for method in &methods {
        let one = match method {
            AuthMethod::Password => password::prove(identity, from, guess, request.password()?).await?,
            AuthMethod::Totp => totp::prove(identity, guess, request.totp()?, methods.len() == 1).await?,
            AuthMethod::Token => by_token(identity, request.token()?).await?,
            AuthMethod::ApplicationCredential => {
                by_application_credential(identity, from, request.application_credential()?).await?
            }
            AuthMethod::Ec2credential | AuthMethod::Openid => return Err(LoginError::Unproven),
        };
        proven = Some(match proven {
            None => one,
            Some(before) => together(before, one)?,
        });
    }
    let proven = proven.ok_or(LoginError::Unproven)?;
    let with_passcode = BTreeSet::from([AuthMethod::Password, AuthMethod::Totp]);
    if enough_factors(&proven.row, &proven.methods) {
        Ok(proven)
    } else if methods.contains(&AuthMethod::Password) && enough_factors(&proven.row, &with_passcode) {
        Err(LoginError::Unusable(PASSCODE_REQUIRED))
    } else {
        Err(LoginError::Unproven)
    }
}

fn together(a: Proven, b: Proven) -> Result<Proven, LoginError> {
    if a.user != b.user || a.application_credential.is_some() || b.application_credential.is_some() {
        return Err(LoginError::Unproven);
    }
    Ok(Proven {
        methods: a.methods.union(&b.methods).copied().collect(),
        ends_ms: a.ends_ms.into_iter().chain(b.ends_ms).min(),
        parent_audit: a.parent_audit.or(b.parent_audit),
        ..a
    })
}

/// Whether the user's own rules about several factors are met. An application credential is a factor of its own kind; six
/// digits are a second factor, and alone only enough where a rule says so.
fn enough_factors(row: &User, methods: &BTreeSet<AuthMethod>) -> bool {
    let rules = row.options.multi_factor_auth_rules.as_deref().unwrap_or_default();
    if methods.contains(&AuthMethod::ApplicationCredential) {
        return true;
    }
    if row.options.multi_factor_auth_enabled != Some(true) || rules.is_empty() {
        return methods.iter().any(|method| *method != AuthMethod::Totp);
    }
    let used = |name: &String| methods.iter().any(|method| method.name() == name);
    rules.iter().any(|rule| !rule.is_empty() && rule.iter().all(used))
}

async fn by_token(identity: &Identity, token: &str) -> Result<Proven, LoginError> {
    let payload = identity.open(token, 0).await?;
    identity.context(&payload).await?;
    if payload.application_credential.is_some() || payload.trust.is_some() || payload.access_key.is_some() {
        return Err(LoginError::Forbidden(
            "You are not authorized to perform the requested action: a delegated token cannot create further tokens."
                .into(),
        ));
    }
    let (user, row) = user_by_id(identity, &payload.user).await?.ok_or(LoginError::Unproven)?;
    let mut methods: BTreeSet<AuthMethod> = payload.methods.iter().copied().collect();
    methods.insert(AuthMethod::Token);
    Ok(Proven {
        user,
        row,
        methods,
        ends_ms: Some(payload.expires_ms),
        parent_audit: Some(payload.parent_audit.unwrap_or(payload.audit)),
        application_credential: None,
    })
}

async fn by_application_credential(
    identity: &Identity,
    from: Option<IpAddr>,
    proof: &ApplicationCredentialProof,
) -> Result<Proven, LoginError> {
    let records = &identity.records;
    let id = match (&proof.id, &proof.name, &proof.user) {
        (Some(id), _, _) => Some(id.clone()),
        (None, Some(name), Some(user)) => match find_user(identity, user).await? {
            Some((user, _)) => names::find(records, APPLICATION_CREDENTIALS, &user, name).await?,
            None => None,
        },
        _ => {
            return Err(LoginError::Malformed(
                "Expecting to find id, or name and user, in application_credential.".into(),
            ));
        }
    };
    let row = match &id {
        Some(id) => {
            records
                .peek::<ApplicationCredential>(APPLICATION_CREDENTIALS, id)
                .await?
        }
        None => None,
    };
    let hash = row.as_ref().map(|row| row.secret_hash.as_str());
    let owner = id.as_deref().unwrap_or_default();
    let right = identity.judge_secret(from, owner, &proof.secret, hash).await?;
    let (Some(id), Some(row), true) = (id, row, right) else {
        return Err(LoginError::Unproven);
    };
    if row.end.is_over(records.now_ms()) {
        return Err(LoginError::Unproven);
    }
    let (user, user_row) = user_by_id(identity, &row.user).await?.ok_or(LoginError::Unproven)?;
    Ok(Proven {
        user,
        row: user_row,
        methods: BTreeSet::from([AuthMethod::ApplicationCredential]),
        ends_ms: row.end.ms(),
        parent_audit: None,
        application_credential: Some((id, row)),
    })
}

/// The scope somebody asked for. What is not there is not told apart from what is not theirs.
async fn resolve(identity: &Identity, wish: RequestedScope) -> Result<PayloadScope, LoginError> {
    Ok(match wish {
        RequestedScope::Unscoped => PayloadScope::Unscoped,
        RequestedScope::System => PayloadScope::System,
        RequestedScope::Domain(domain) => {
            let id = find_domain(identity, &domain).await?;
            PayloadScope::Domain(id.ok_or(LoginError::Unproven)?)
        }
        RequestedScope::Project(project) => {
            let id = find_project(identity, &project).await?;
            PayloadScope::Project(id.ok_or(LoginError::Unproven)?)
        }
        RequestedScope::Trust(_) => return Err(LoginError::Unproven),
    })
}

/// A token through a trust: its user is the trustor when the trust impersonates.
async fn through_trust(identity: &Identity, mut payload: TokenPayload, id: &str) -> Result<IssuedToken, LoginError> {
    let found = identity.records.get::<Trust>(TRUSTS, id).await?;
    let (version, trust) = found.ok_or(LoginError::Unproven)?;
    if trust.trustee != payload.user {
        return Err(LoginError::Forbidden(
            "You are not authorized to perform the requested action: the user is not the trustee.".into(),
        ));
    }
    let expires_ms = payload.expires_ms;
    let count_use = |(version, mut trust): (_, Trust)| async move {
        if trust.deleted_ms.is_some() || trust.end.is_over(identity.records.now_ms()) {
            return Err(LoginError::Unproven);
        }
        let Some(left) = trust.remaining_uses else {
            return Ok(Break(trust));
        };
        trust.remaining_uses = Some(left.checked_sub(1).ok_or(LoginError::Unproven)?);
        if left == 1 {
            // It ends with its last token, and makes room for others then.
            trust.end = trust.end.earlier(End::at_us(Some(expires_ms.saturating_mul(1000))));
        }
        match identity.records.replace(TRUSTS, id, version, &trust).await {
            Ok(()) => Ok(Break(trust)),
            Err(IdentityError::Taken) => {
                let again = identity.records.get::<Trust>(TRUSTS, id).await?;
                again.map(Continue).ok_or(LoginError::Unproven)
            }
            Err(other) => Err(other.into()),
        }
    };
    let trust = ledger::retry_from((version, trust), || LoginError::Contended, count_use).await?;
    if trust.impersonation {
        payload.user = trust.trustor;
    }
    payload.scope = trust.project.map_or(PayloadScope::Unscoped, PayloadScope::Project);
    payload.trust = Some(id.to_owned());
    payload.expires_ms = expires_ms.min(trust.end.ms().unwrap_or(u64::MAX));
    Ok(identity.issue(payload).await?)
}

async fn user_by_id(identity: &Identity, id: &str) -> Result<Option<(String, User)>, LoginError> {
    let row = identity.records.peek::<User>(USERS, id).await?;
    Ok(row.map(|row| (id.to_owned(), row)))
}

async fn find_user(identity: &Identity, user: &UserName) -> Result<Option<(String, User)>, LoginError> {
    let id = match (&user.id, &user.name, &user.domain) {
        (Some(id), _, _) => Some(id.clone()),
        (None, Some(name), Some(domain)) => match find_domain(identity, domain).await? {
            Some(domain) => names::find(&identity.records, USERS, &domain, name).await?,
            None => None,
        },
        (None, Some(_), None) => {
            return Err(LoginError::Malformed(
                "Expecting to find domain in user. The server could not comply with the request since it is either \
                 malformed or otherwise incorrect. The client is assumed to be in error."
                    .into(),
            ));
        }
        (None, None, _) => return Err(LoginError::Malformed("Expecting to find id or name in user.".into())),
    };
    match id {
        Some(id) => user_by_id(identity, &id).await,
        None => Ok(None),
    }
}

async fn find_domain(identity: &Identity, domain: &DomainName) -> Result<Option<String>, LoginError> {
    match (&domain.id, &domain.name) {
        (Some(id), _) => Ok(Some(id.clone())),
        (None, Some(name)) => Ok(names::find(&identity.records, DOMAINS, "", name).await?),
        (None, None) => Err(LoginError::Malformed("Expecting to find id or name in domain.".into())),
    }
}

async fn find_project(identity: &Identity, project: &Named) -> Result<Option<String>, LoginError> {
    match (&project.id, &project.name, &project.domain) {
        (Some(id), _, _) => Ok(identity
            .records
            .peek::<Project>(PROJECTS, id)
            .await?
            .map(|_| id.clone())),
        (None, Some(name), Some(domain)) => match find_domain(identity, domain).await? {
            Some(domain) => Ok(names::find(&identity.records, PROJECTS, &domain, name).await?),
            None => Ok(None),
        },
        (None, Some(_), None) => Err(LoginError::Malformed("Expecting to find domain in project.".into())),
        (None, None, _) => Err(LoginError::Malformed("Expecting to find id or name in project.".into())),
    }
}
