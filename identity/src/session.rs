//! Browser sessions: a login that is renewed while it is used, and issues short-lived tokens for the user's scopes.
//!
//! ```text
//! sealed session = the form of an unscoped token (`token/sealed.rs`, version 1), under another key:
//! key            = BLAKE3 key derivation (context "halo console session v1") of the token key
//! issued_ms      the login; a later password change or disabling ends the session
//! expires_ms     the only field that a renewal changes
//! audit          shared by all renewals and their tokens, so one revocation ends them all
//! ```
//! Because the keys differ, no API accepts a session as a token, and a token cannot be renewed as a session.

use std::collections::BTreeSet;

use zeroize::Zeroizing;

use crate::error::IdentityError;
pub use crate::model::PayloadScope as ScopeId;
use crate::model::{Mark, TokenPayload, User};
use crate::rights::{self, Place};
use crate::row::{DEFAULT_DOMAIN, DOMAINS, PROJECTS, USERS};
use crate::token::{AuthMethod, ProjectRef, Scope, TokenContext, TokenError, sealed};
use crate::{Identity, IssuedToken, names};

/// No session lasts longer, whatever a process is configured with. A logout is remembered for as long.
pub const SESSION_MS_MAX: u64 = 30 * 86_400_000;
/// A session's token serves one request. This covers the difference between the clocks of two processes.
const TOKEN_MS: u64 = 900_000;

/// A user's login.
#[derive(Clone, Debug)]
pub struct Session(TokenPayload);

impl Session {
    /// The same in every renewal.
    #[must_use]
    pub fn id(&self) -> [u8; 16] {
        self.0.audit
    }

    /// When the user logged in.
    #[must_use]
    pub fn started_ms(&self) -> u64 {
        self.0.issued_ms
    }

    /// When it expires unless it is renewed.
    #[must_use]
    pub fn expires_ms(&self) -> u64 {
        self.0.expires_ms
    }
}

/// Where a session's user can work.
#[derive(Clone, Debug)]
pub struct Profile {
    /// False for a user from an LDAP directory or single sign-on.
    pub is_local: bool,
    /// For single sign-on: when the user's keys stop working, unless the user logs in again.
    pub access_until_ms: Option<u64>,
    /// The projects in which the user has a role, by name.
    pub projects: Vec<ProjectRef>,
    /// The id of one of them.
    pub default_project: Option<String>,
    /// The system and the domains on which the user has a role.
    pub wider_scopes: Vec<ScopeId>,
}

fn session_key(token_key: &[u8; 32]) -> Zeroizing<[u8; 32]> {
    Zeroizing::new(blake3::derive_key("halo console session v1", token_key))
}

impl Identity {
    /// Starts a session with the unscoped token of a login with a password or single sign-on.
    ///
    /// # Errors
    /// [`TokenError::Invalid`] for any other token.
    pub async fn start_session(&self, token: &str) -> Result<Session, TokenError> {
        let payload = self.open(token, TOKEN_MS).await?;
        let is_login = payload
            .methods
            .iter()
            .any(|method| matches!(method, AuthMethod::Password | AuthMethod::Openid))
            && payload.parent_audit.is_none();
        if !is_login || payload.scope != ScopeId::Unscoped || payload.trust.is_some() {
            return Err(TokenError::Invalid);
        }
        Ok(Session(payload))
    }

    /// The text that every process accepts for the session until `expires_ms`.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn seal_session(&self, session: &Session, expires_ms: u64) -> Result<String, IdentityError> {
        let payload = TokenPayload {
            expires_ms: expires_ms.min(session.started_ms().saturating_add(SESSION_MS_MAX)),
            ..session.0.clone()
        };
        let (id, key) = self.keys.newest().await?;
        Ok(sealed::seal(&*self.records.rng, id, &session_key(&key), &payload))
    }

    /// Opens a sealed session that has neither expired nor ended.
    ///
    /// # Errors
    /// [`TokenError`].
    pub async fn open_session(&self, text: &str) -> Result<Session, TokenError> {
        let envelope = sealed::parse(text).ok_or(TokenError::Invalid)?;
        let key = self.keys.find(envelope.key_id).await.map_err(TokenError::Unavailable)?;
        let payload = key.and_then(|key| envelope.open(&session_key(&key)));
        let payload = payload.filter(|payload| payload.expires_ms > self.records.now_ms());
        let session = Session(payload.ok_or(TokenError::Invalid)?);
        self.session_user(&session).await?;
        Ok(session)
    }

    /// The session's user. Its expiry is not checked, so that a running request can finish.
    ///
    /// # Errors
    /// [`TokenError::Invalid`] after a logout, a new password, or disabling the user.
    pub async fn session_user(&self, session: &Session) -> Result<TokenContext, TokenError> {
        self.check_not_revoked(&session.0).await?;
        self.context(&session.0).await
    }

    /// A token for one request; `None` if the user has no role on the scope.
    ///
    /// # Errors
    /// As [`Self::session_user`].
    pub async fn session_token(&self, session: &Session, scope: ScopeId) -> Result<Option<IssuedToken>, TokenError> {
        let payload = TokenPayload {
            scope,
            expires_ms: self.records.now_ms().saturating_add(TOKEN_MS),
            ..session.0.clone()
        };
        let issued = self.issue(payload).await;
        // Checked afterwards, because `issue` dates its token after any password change.
        self.session_user(session).await?;
        match issued {
            Err(TokenError::Invalid) => Ok(None),
            other => other.map(Some),
        }
    }

    /// Ends a session with all its renewals. Returns when no process accepts it any more.
    ///
    /// # Errors
    /// When the cluster does not respond; may be repeated.
    pub async fn end_session(&self, session: &Session) -> Result<(), IdentityError> {
        let longest = TokenPayload {
            expires_ms: session.started_ms().saturating_add(SESSION_MS_MAX),
            ..session.0.clone()
        };
        self.revoke(&longest).await
    }

    /// Reads the user's scopes from this process's copy of the records.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn profile(&self, session: &Session) -> Result<Profile, IdentityError> {
        let (records, user) = (&self.records, &session.0.user);
        let assigned = rights::assigned_to(records, user).await?;
        let mut places: BTreeSet<Place> = assigned.iter().map(|one| one.place.clone()).collect();
        if assigned.iter().any(|one| one.inherited) {
            let all = records.scan::<Mark>(PROJECTS, "").await?;
            places.extend(all.into_iter().map(|(id, _)| Place::Project(id)));
        }
        let (mut projects, mut wider_scopes) = (Vec::new(), Vec::new());
        for place in places {
            match place {
                Place::System => wider_scopes.push(ScopeId::System),
                Place::Domain(id) => wider_scopes.push(ScopeId::Domain(id)),
                Place::Project(id) => {
                    let Some(found) = rights::usable_project(records, &id).await? else {
                        continue;
                    };
                    let scope = Scope::Project(found.project.clone());
                    if assigned.iter().any(|one| rights::counts_for(one, &scope, &found.above)) {
                        projects.push(found.project);
                    }
                }
            }
        }
        projects.sort_by_cached_key(|project| project.name.to_lowercase());
        let row = records.peek::<User>(USERS, user).await?;
        let row = row.ok_or_else(|| IdentityError::NotFound("user", user.clone()))?;
        Ok(Profile {
            is_local: row.ldap_id.is_none() && row.sso.is_none(),
            access_until_ms: row.sso.map(|login| login.until_ms),
            default_project: row
                .default_project_id
                .filter(|id| projects.iter().any(|one| one.id == *id)),
            projects,
            wider_scopes,
        })
    }

    /// The id of a user in the named domain, or else in the default one.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn user_id(&self, domain: Option<&str>, name: &str) -> Result<Option<String>, IdentityError> {
        let domain = match domain {
            Some(domain) => names::find(&self.records, DOMAINS, "", domain).await?,
            None => Some(DEFAULT_DOMAIN.to_owned()),
        };
        let Some(domain) = domain else { return Ok(None) };
        names::find(&self.records, USERS, &domain, name).await
    }
}
