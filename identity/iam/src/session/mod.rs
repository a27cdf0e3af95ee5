//! Temporary credentials. Every request looks up the session's role and key, so a session follows their changes.

mod claims;
mod token;

use std::sync::{Arc, Weak};

use access_policy::{IdentityKind, Policy, PolicyKind, equal_ignoring_case};
use identity::registry::COMPUTED_MAX;
use identity::{Directory, IdentityError};
use tokio::time::Instant;
use zeroize::Zeroizing;

pub use claims::{AssumedRole, Claims, ParentKey, Session, Subject};
pub use token::Issued;
use token::TokenKey;

use crate::resolve::{Weighted, weighted};
use crate::{Credential, Iam, Principal, Role};

/// How the access keys of sessions begin.
pub const ACCESS_KEY_PREFIX: &str = "ASIA";

/// Why a session token is refused.
#[derive(Debug, thiserror::Error)]
pub enum SessionError {
    /// This cluster did not issue it with this access key.
    #[error("the session token is not valid")]
    Invalid,
    /// Its lifetime is over.
    #[error("the session has expired")]
    Expired,
    /// Its role, key, project or managed session policy is gone.
    #[error("the session has been revoked")]
    Revoked,
    /// The request may be retried.
    #[error(transparent)]
    Unavailable(#[from] IdentityError),
}

pub(crate) struct Sessions {
    key: TokenKey,
    by_access_key: Weighted<String, Arc<Cached>>,
}

/// The part of a session that never changes.
struct Opened {
    token: String,
    claims: Claims,
    secret: Zeroizing<String>,
    policy: Option<Arc<Policy>>,
}

struct Cached {
    opened: Arc<Opened>,
    parent: Parent,
    credential: Arc<Credential>,
}

/// What a cached session was built from. It is current while lookups return that same allocation; an expiry of its own
/// would add to theirs, and outlast [`Iam::settle`].
enum Parent {
    Key(Weak<Credential>),
    Role(Weak<Role>),
    /// When the user's roles were read.
    User(Instant),
}

impl Sessions {
    pub(crate) fn new(directory: &Directory) -> Self {
        Self {
            key: TokenKey(directory.derive_key("halo sts session token v1")),
            by_access_key: weighted(),
        }
    }

    fn open(&self, access_key: &str, token: &str) -> Option<Arc<Opened>> {
        let (claims, secret) = self.key.open(access_key, token)?;
        let policy = match &claims.subject {
            Subject::Role(AssumedRole { policy: Some(text), .. }) => {
                Some(Policy::parse(text, PolicyKind::Identity).ok()?)
            }
            _ => None,
        };
        Some(Arc::new(Opened {
            token: token.to_owned(),
            claims,
            secret,
            policy: policy.map(|policy| Arc::new(policy.named("session policy"))),
        }))
    }
}

impl Iam {
    /// Creates credentials for claims that the caller has authorized. `None` if they do not fit into a token.
    #[must_use]
    pub fn issue_session(&self, claims: &Claims) -> Option<Issued> {
        let mut random = [0; 32];
        self.records().draw(&mut random);
        self.sessions.key.issue(claims, &random)
    }

    /// The secret and the current permissions of a session.
    ///
    /// # Errors
    /// See [`SessionError`].
    pub async fn session(&self, access_key: &str, token: &str) -> Result<Arc<Credential>, SessionError> {
        // The comparison need not take constant time: a token is useless without its secret.
        let cached = self.sessions.by_access_key.get(access_key).map(|(_, cached)| cached);
        let cached = cached.filter(|cached| cached.opened.token == token);
        let opened = match &cached {
            Some(cached) => cached.opened.clone(),
            None => self.sessions.open(access_key, token).ok_or(SessionError::Invalid)?,
        };
        if self.records().now_ms() >= opened.claims.session.expires_ms {
            return Err(SessionError::Expired);
        }
        let (parent, mut principal) = match &opened.claims.subject {
            Subject::Key(parent) => {
                let key = self.parent_key(parent).await?;
                if let Some(cached) = cached
                    && matches!(&cached.parent, Parent::Key(old) if old.as_ptr() == Arc::as_ptr(&key))
                {
                    return Ok(cached.credential.clone());
                }
                (Parent::Key(Arc::downgrade(&key)), Principal::clone(&key.principal))
            }
            Subject::User { project, user } => {
                if let Some(cached) = cached
                    && matches!(cached.parent, Parent::User(read) if read.elapsed() < COMPUTED_MAX)
                {
                    return Ok(cached.credential.clone());
                }
                let read = Instant::now();
                if self
                    .directory
                    .sso()
                    .has_ended(user, opened.claims.session.issued_ms)
                    .await?
                {
                    return Err(SessionError::Revoked);
                }
                let principal = self
                    .of_keystone_user(project, user)
                    .await?
                    .ok_or(SessionError::Revoked)?;
                (Parent::User(read), Principal::clone(&principal))
            }
            Subject::Role(assumed) => {
                if let Some(parent) = &opened.claims.session.parent_key {
                    self.parent_key(parent).await?;
                }
                let role = self
                    .role(assumed.account, &assumed.name)
                    .await?
                    .ok_or(SessionError::Revoked)?;
                if let Some(cached) = cached
                    && matches!(&cached.parent, Parent::Role(old) if old.as_ptr() == Arc::as_ptr(&role))
                {
                    return Ok(cached.credential.clone());
                }
                (
                    Parent::Role(Arc::downgrade(&role)),
                    self.role_session(&role, assumed, &opened).await?,
                )
            }
        };
        principal.session = Some(opened.claims.session.clone());
        let credential = Arc::new(Credential {
            secret: opened.secret.clone(),
            principal: Arc::new(principal),
        });
        let bytes = token.len() + credential.principal.identity.policy_bytes();
        let cached = Cached {
            opened,
            parent,
            credential: credential.clone(),
        };
        self.sessions
            .by_access_key
            .insert(access_key.to_owned(), (bytes, Arc::new(cached)));
        Ok(credential)
    }

    /// A key with a scope begins no session, so one that was narrowed since ends its sessions too.
    async fn parent_key(&self, parent: &ParentKey) -> Result<Arc<Credential>, SessionError> {
        let key = self.credential(&parent.access_key).await?;
        key.filter(|key| parent.has_secret(&key.secret) && key.principal.identity.scope.is_none())
            .ok_or(SessionError::Revoked)
    }

    async fn role_session(
        &self,
        role: &Role,
        assumed: &AssumedRole,
        opened: &Opened,
    ) -> Result<Principal, SessionError> {
        if role.principal.identity.unique_id != assumed.id {
            return Err(SessionError::Revoked);
        }
        let mut principal = Principal::clone(&role.principal);
        let mut policies = Vec::from_iter(opened.policy.clone());
        for (arn, id) in &assumed.managed_policies {
            // Going on without a deleted policy would drop its Deny statements.
            let found = self.managed_policy(&principal.project, arn).await?;
            let (_, policy) = found
                .filter(|(current, _)| current == id)
                .ok_or(SessionError::Revoked)?;
            policies.push(policy);
        }
        let identity = &mut principal.identity;
        identity.session_policies = (!policies.is_empty()).then_some(policies);
        identity.kind = IdentityKind::RoleSession {
            session_name: assumed.session_name.clone(),
        };
        for tag in assumed.tags.iter().chain(&opened.claims.session.transitive_tags) {
            identity.tags.retain(|(key, _)| !equal_ignoring_case(key, &tag.0));
            identity.tags.push(tag.clone());
        }
        Ok(principal)
    }
}
