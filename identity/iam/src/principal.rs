//! An authenticated caller.

use std::sync::Arc;

use access_policy::{AccountNumber, Identity, IdentityKind, Policy, Requester};
use audit::Actor;
use identity::token::{ProjectRef, TokenContext};
use zeroize::Zeroizing;

use crate::session::Session;

/// Who makes a request, with all of their policies. It holds no secret.
#[derive(Clone, Debug)]
pub struct Principal {
    /// What authorization needs.
    pub identity: Identity,
    /// The project's id, which is the account's canonical id.
    pub project: String,
    /// The project's name.
    pub display_name: String,
    /// The project's number in ARNs.
    pub account: AccountNumber,
    /// The Keystone user and roles behind a token or a plain key.
    pub token: Option<Arc<TokenContext>>,
    /// Set for temporary credentials.
    pub session: Option<Session>,
}

impl Principal {
    pub(crate) fn new(project: &ProjectRef, account: AccountNumber, identity: Identity) -> Self {
        Self {
            identity: Identity {
                account_id: project.id.clone(),
                account_number: Some(account),
                ..identity
            },
            project: project.id.clone(),
            display_name: project.name.clone(),
            account,
            token: None,
            session: None,
        }
    }

    pub(crate) fn root(project: &ProjectRef, account: AccountNumber) -> Self {
        let identity = Identity {
            kind: IdentityKind::Root,
            arn: format!("arn:aws:iam::{account}:root"),
            unique_id: account.to_string(),
            ..Identity::default()
        };
        Self::new(project, account, identity)
    }

    /// The caller as [`access_policy::authorize`] takes it.
    #[must_use]
    pub fn requester(&self) -> Requester<'_> {
        Requester::Identity(&self.identity)
    }

    /// The Keystone user and roles, if any.
    #[must_use]
    pub fn token(&self) -> Option<&Arc<TokenContext>> {
        self.token.as_ref()
    }

    /// Whether it acts as the account's root: a root key, or a manager of the project.
    #[must_use]
    pub fn is_root(&self) -> bool {
        matches!(self.identity.kind, IdentityKind::Root)
    }

    /// The ARN that GetCallerIdentity returns.
    #[must_use]
    pub fn caller_arn(&self) -> String {
        match &self.identity.kind {
            IdentityKind::RoleSession { session_name } => {
                format!(
                    "arn:aws:sts::{}:assumed-role/{}/{session_name}",
                    self.account, self.identity.name
                )
            }
            _ => self.identity.arn.clone(),
        }
    }

    /// The ids of the project and the user, which are never reused, and the key's date, because a project's own key has no user.
    #[must_use]
    pub fn holder(&self) -> String {
        let user = self.actor().user.unwrap_or_default();
        let created_ms = self.identity.key_created_ms.unwrap_or_default();
        format!("{}/{user}/{created_ms}", self.project)
    }

    /// The caller as the audit log names it.
    #[must_use]
    pub fn actor(&self) -> Actor {
        match &self.token {
            Some(token) => token.actor(),
            None => Actor {
                user: Some(self.identity.unique_id.clone()),
                project: Some(self.project.clone()),
                arn: Some(self.caller_arn()),
                ..Actor::default()
            },
        }
    }
}

/// An access key's secret, and who signs with it.
pub struct Credential {
    /// The secret key.
    pub secret: Zeroizing<String>,
    /// Its holder.
    pub principal: Arc<Principal>,
}

impl std::fmt::Debug for Credential {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credential")
            .field("principal", &self.principal)
            .finish_non_exhaustive()
    }
}

/// A role, ready to be assumed.
#[derive(Debug)]
pub struct Role {
    /// A session of the role, with an empty session name.
    pub principal: Principal,
    /// Who may assume it.
    pub trust: Arc<Policy>,
    /// The longest session, in seconds.
    pub max_session_s: u32,
}
